//! Annotations of a Service about egress. Three of those of the original kube-vip do not mean what their names say, and keep their effect.

use crate::annotations::{
    ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6, EGRESS, EGRESS_ALLOWED_NETWORKS, EGRESS_DENIED_NETWORKS,
    EGRESS_DESTINATION_PORTS, EGRESS_DETECT_API_SERVER, EGRESS_IPV6, EGRESS_NO_INTERNAL_TRAFFIC,
    EGRESS_PORTS, EGRESS_SOURCE_PORTS, EGRESS_STRICT,
};
use crate::port::{Protocol, ServicePort};
use crate::settings::parse_go_bool;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The annotations that announcers write.
pub const WRITTEN: [&str; 3] = [EGRESS_PORTS, ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6];

/// Annotations of a Service about egress.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EgressOptions {
    /// `None` unless [`EGRESS`] is `true`, or mistyped on a strict Service.
    pub request: Option<EgressRequest>,
    /// Why the address of the Service cannot be used.
    pub error: Option<String>,
    /// Those of [`WRITTEN`] that it has.
    pub written: BTreeMap<String, String>,
}

/// Which connections of its pods a Service wants to give its address.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is an annotation by itself")]
pub struct EgressRequest {
    /// Those that cannot have it are dropped.
    pub is_strict: bool,
    /// IPv4 is left alone.
    pub is_ipv6_only: bool,
    /// Also those to pods, Services and nodes.
    pub includes_internal: bool,
    /// Never those to the API servers.
    pub excludes_api_servers: bool,
    /// Only those to these networks, if there are any.
    pub allowed_networks: Vec<IpNet>,
    /// Not those to these networks.
    pub denied_networks: Vec<IpNet>,
    /// Only those to these ports, if there are any.
    pub destination_ports: Vec<ServicePort>,
    /// Limits only which earlier connections `flush-conntrack` ends.
    pub source_ports: Vec<ServicePort>,
}

impl EgressOptions {
    /// Reads the annotations; `None` if the Service has nothing to do with egress.
    #[must_use]
    pub fn parse(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let text = |name: &str| annotations.get(name).map_or("", |text| text.trim());
        let written = WRITTEN.iter().filter_map(|name| annotations.get_key_value(*name));
        let written = written.map(|(name, value)| (name.clone(), value.clone())).collect();
        let value = annotations.get(EGRESS).map_or("", String::as_str);
        let (request, error) = match value {
            "" | "false" => (None, None),
            _ => {
                let (request, error) = EgressRequest::parse(text);
                let is_true = value == "true";
                let invalid = (!is_true).then(|| neither_true_nor_false(EGRESS));
                (Some(request).filter(|request| is_true || request.is_strict), invalid.or(error))
            }
        };
        Some(Self { request, error, written }).filter(|options| *options != Self::default())
    }
}

impl EgressRequest {
    /// Returns the request without its invalid lists, and the first error.
    fn parse<'a>(text: impl Fn(&str) -> &'a str) -> (Self, Option<String>) {
        let strict = Some(text(EGRESS_STRICT)).filter(|text| !text.is_empty());
        let strict = strict.map_or(Ok(false), parse_go_bool);
        let mut errors =
            Vec::from_iter(strict.is_err().then(|| neither_true_nor_false(EGRESS_STRICT)));
        let [allowed_networks, denied_networks] = [EGRESS_ALLOWED_NETWORKS, EGRESS_DENIED_NETWORKS]
            .map(|name| or_empty(name, parse_networks(text(name)), &mut errors));
        let [destination_ports, source_ports] = [EGRESS_DESTINATION_PORTS, EGRESS_SOURCE_PORTS]
            .map(|name| or_empty(name, parse_list(text(name), parse_port, "tcp:443"), &mut errors));
        let request = Self {
            is_strict: strict != Ok(false),
            is_ipv6_only: text(EGRESS_IPV6) == "true",
            includes_internal: !matches!(text(EGRESS_NO_INTERNAL_TRAFFIC), "" | "false"),
            excludes_api_servers: !text(EGRESS_DETECT_API_SERVER).is_empty(),
            allowed_networks,
            denied_networks,
            destination_ports,
            source_ports,
        };
        (request, errors.into_iter().next())
    }
}

fn or_empty<T>(name: &str, list: Result<Vec<T>, String>, errors: &mut Vec<String>) -> Vec<T> {
    list.map_err(|error| errors.push(format!("{name}: {error}"))).unwrap_or_default()
}

fn neither_true_nor_false(name: &str) -> String {
    format!("{name} is neither \"true\" nor \"false\"")
}

/// Parses networks and single addresses, separated by commas or white space.
///
/// # Errors
/// Names the first element that is neither.
pub fn parse_networks(text: &str) -> Result<Vec<IpNet>, String> {
    let parse = |text: &str| text.parse().ok().or(text.parse::<IpAddr>().ok().map(IpNet::from));
    parse_list(text, |text| parse(text).map(|network: IpNet| network.trunc()), "192.0.2.0/24")
}

fn parse_list<T>(
    text: &str,
    parse: impl Fn(&str) -> Option<T>,
    example: &str,
) -> Result<Vec<T>, String> {
    let elements = text.split(|c: char| c == ',' || c.is_whitespace());
    let parse = |text| parse(text).ok_or_else(|| format!("{text:?} is not of the form {example}"));
    elements.filter(|text| !text.is_empty()).map(parse).collect()
}

fn parse_port(text: &str) -> Option<ServicePort> {
    let (protocol, port) = text.split_once(':').unwrap_or(("tcp", text));
    let mut known = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter();
    let protocol = known.find(|known| known.to_string().eq_ignore_ascii_case(protocol))?;
    Some(ServicePort { protocol, port: port.parse().ok().filter(|port| *port > 0)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(annotations: &[(&str, &str)]) -> Option<EgressOptions> {
        let all = [(EGRESS, "true")].iter().chain(annotations);
        EgressOptions::parse(&all.map(|(name, text)| ((*name).into(), (*text).into())).collect())
    }

    fn request(annotations: &[(&str, &str)]) -> EgressRequest {
        parse(annotations).unwrap().request.unwrap()
    }

    #[test]
    fn only_true_requests_egress() {
        assert_eq!(request(&[]), EgressRequest::default());
        assert_eq!(parse(&[(EGRESS, "false"), (EGRESS_STRICT, "true")]), None);
        let other = parse(&[(EGRESS, "True")]).unwrap();
        assert_eq!((other.request, other.error), (None, Some(neither_true_nor_false(EGRESS))));
    }

    #[test]
    fn switches_have_the_meaning_of_the_original() {
        assert!(request(&[(EGRESS_NO_INTERNAL_TRAFFIC, "yes")]).includes_internal);
        assert!(!request(&[(EGRESS_NO_INTERNAL_TRAFFIC, "false")]).includes_internal);
        assert!(request(&[(EGRESS_DETECT_API_SERVER, "false")]).excludes_api_servers);
    }

    #[test]
    fn lists_may_have_blanks_addresses_and_ports_without_protocol() {
        let request = request(&[
            (EGRESS_DENIED_NETWORKS, " 192.0.2.9/24, 2001:db8::1,\n"),
            (EGRESS_DESTINATION_PORTS, "UDP:53, 443"),
        ]);
        let networks: Vec<_> = request.denied_networks.iter().map(IpNet::to_string).collect();
        assert_eq!(networks, ["192.0.2.0/24", "2001:db8::1/128"]);
        let ports = request.destination_ports.iter().map(|port| (port.protocol, port.port));
        assert!(ports.eq([(Protocol::Udp, 53), (Protocol::Tcp, 443)]));
    }

    #[test]
    fn invalid_value_is_named_and_keeps_a_service_strict() {
        for (name, text) in [
            (EGRESS_ALLOWED_NETWORKS, "192.0.2.0/33"),
            (EGRESS_SOURCE_PORTS, "icmp:1"),
            (EGRESS_DESTINATION_PORTS, "tcp:0"),
            (EGRESS_STRICT, "yes"),
            (EGRESS, "True"),
        ] {
            let options = parse(&[(EGRESS_STRICT, "true"), (name, text)]).unwrap();
            assert!(options.error.unwrap().starts_with(name));
            assert_eq!(
                options.request,
                Some(EgressRequest { is_strict: true, ..Default::default() })
            );
        }
    }
}
