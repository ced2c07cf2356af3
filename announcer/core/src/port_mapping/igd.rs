//! UPnP Internet Gateway Device: its description and the SOAP calls of its services (UPnP Device Architecture 1.1,
//! sections 2.3 and 3.2).

use http::Uri;
use roxmltree::{Document, Node, ParsingOptions};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::str::FromStr;
use types::address::Family;

/// Limit of the size of a description or response.
pub const MAX_DOCUMENT_LEN: usize = 64 * 1024;
const MAX_XML_NODES: u32 = 8192;
/// Limit of the services that are tried on one device.
const MAX_SERVICES: usize = 4;

pub(super) const IP_CONNECTION_2: &str = "urn:schemas-upnp-org:service:WANIPConnection:2";
/// Services for IPv4 in the order of preference.
pub(super) const CONNECTION_SERVICES: [&str; 3] = [
    IP_CONNECTION_2,
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
];
pub(super) const FIREWALL_SERVICE: &str = "urn:schemas-upnp-org:service:WANIPv6FirewallControl:1";

/// An HTTP URL with an IP address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url {
    /// Address and port.
    pub server: SocketAddr,
    /// Path and query.
    pub path: String,
}

impl Url {
    /// Parses an absolute URL; `None` for other schemes and for host names.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let uri = Uri::from_str(text).ok().filter(|uri| uri.scheme_str() == Some("http"))?;
        let ip = uri.host()?.trim_matches(['[', ']']).parse().ok()?;
        let server = SocketAddr::new(ip, uri.port_u16().unwrap_or(80));
        Some(Self { server, path: uri.path_and_query()?.to_string() })
    }

    /// Resolves `reference`. The result is on the same host: of a URL that names another one, only the path counts.
    fn join(&self, reference: &str) -> Option<Self> {
        let same_host = Self::parse(reference).filter(|url| url.server.ip() == self.server.ip());
        let uri = if reference.starts_with('/') || reference.contains("://") {
            Uri::from_str(reference)
        } else {
            let folder = self.path.rsplit_once('/').map_or("", |(folder, _)| folder);
            Uri::from_str(&format!("{folder}/{reference}"))
        };
        same_host.or_else(|| {
            Some(Self { server: self.server, path: uri.ok()?.path_and_query()?.to_string() })
        })
    }
}

/// A service of a gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlService {
    pub(super) service_type: &'static str,
    /// Where calls go.
    pub url: Url,
}

/// Returns the services for `family` in the description from `location`, the preferred first.
#[must_use]
pub fn parse_control_services(
    description: &[u8],
    location: &Url,
    family: Family,
) -> Vec<ControlService> {
    let text = String::from_utf8_lossy(description);
    let Some(document) = parse_xml(&text) else { return Vec::new() };
    let base = text_of(document.root(), "URLBase").and_then(Url::parse);
    let base = base.filter(|url| url.server.ip() == location.server.ip());
    let types: &[_] = if family == Family::V4 { &CONNECTION_SERVICES } else { &[FIREWALL_SERVICE] };
    let mut services = Vec::new();
    for &service_type in types {
        let named = document.descendants().filter(|node| {
            node.has_tag_name("serviceType") && node.text().map(str::trim) == Some(service_type)
        });
        for control in
            named.take(MAX_SERVICES).filter_map(|node| text_of(node.parent()?, "controlURL"))
        {
            // URLBase may be wrong, so the location is tried as well.
            let urls = base.iter().chain([location]).filter_map(|base| base.join(control));
            services.extend(urls.map(|url| ControlService { service_type, url }));
        }
    }
    services.dedup();
    services.truncate(MAX_SERVICES);
    services
}

/// Parses a document without a DTD, and so without entities of its own.
fn parse_xml(text: &str) -> Option<Document<'_>> {
    let options = ParsingOptions {
        allow_dtd: false,
        nodes_limit: MAX_XML_NODES,
        ..ParsingOptions::default()
    };
    let text = text.trim_matches(|letter: char| letter.is_whitespace() || letter == '\0');
    Document::parse_with_options(text, options).ok()
}

fn text_of<'a>(parent: Node<'a, '_>, name: &str) -> Option<&'a str> {
    parent.descendants().find(|node| node.has_tag_name(name))?.text().map(str::trim)
}

/// A SOAP request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// Value of the header `SOAPAction`.
    pub action: String,
    /// The envelope.
    pub body: String,
}

/// Names and values of arguments, in the order of the specification, on which some routers depend.
pub(super) type Arguments<'a> = [(&'static str, &'a dyn Display)];

impl Call {
    pub(super) fn new(service_type: &str, action: &str, arguments: &Arguments<'_>) -> Self {
        let elements = arguments.iter().map(|(name, value)| {
            let text =
                value.to_string().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            format!("<{name}>{text}</{name}>")
        });
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>\
             <u:{action} xmlns:u=\"{service_type}\">{}</u:{action}></s:Body></s:Envelope>\r\n",
            elements.collect::<String>()
        );
        Self { action: format!("\"{service_type}#{action}\""), body }
    }
}

/// Result of a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Success, with the output arguments.
    Values(BTreeMap<String, String>),
    /// A UPnP error code.
    Error(u16),
    /// Nothing, or no SOAP response.
    Missing,
}

impl Answer {
    /// Decodes the body of an HTTP response.
    #[must_use]
    pub fn decode(body: &[u8]) -> Self {
        let text = String::from_utf8_lossy(body);
        let Some(document) = parse_xml(&text) else { return Self::Missing };
        if let Some(code) = text_of(document.root(), "errorCode") {
            return code.parse().map_or(Self::Missing, Self::Error);
        }
        let value = |node: Node<'_, '_>| {
            (node.tag_name().name().to_owned(), node.text().unwrap_or_default().trim().to_owned())
        };
        let response =
            document.descendants().find(|node| node.tag_name().name().ends_with("Response"));
        response.map_or(Self::Missing, |response| {
            Self::Values(response.children().filter(Node::is_element).map(value).collect())
        })
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let Self::Values(values) = self else { return None };
        values.get(name).map(String::as_str)
    }

    pub(super) fn get<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    pub(super) fn is_false(&self, name: &str) -> bool {
        matches!(self.text(name), Some("0" | "false" | "no"))
    }
}
