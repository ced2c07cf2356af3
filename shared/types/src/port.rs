//! Ports of Services.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Transport protocol of a port.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub enum Protocol {
    /// TCP, the default.
    #[default]
    #[serde(rename = "TCP")]
    Tcp,
    /// UDP.
    #[serde(rename = "UDP")]
    Udp,
    /// SCTP.
    #[serde(rename = "SCTP")]
    Sctp,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "TCP",
            Self::Udp => "UDP",
            Self::Sctp => "SCTP",
        })
    }
}

/// Port of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServicePort {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Port number.
    pub port: u16,
}

impl ServicePort {
    /// Returns the TCP port `port`.
    #[must_use]
    pub const fn tcp(port: u16) -> Self {
        Self { protocol: Protocol::Tcp, port }
    }
}

/// As kubectl prints it: `443/TCP`.
impl fmt::Display for ServicePort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.protocol)
    }
}

impl FromStr for ServicePort {
    type Err = String;

    /// Parses `443/TCP`; the protocol in any case.
    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("{text:?} is not a port, such as 53/UDP");
        let (number, protocol) = text.split_once('/').ok_or_else(invalid)?;
        let protocol = match protocol.to_uppercase().as_str() {
            "TCP" => Protocol::Tcp,
            "UDP" => Protocol::Udp,
            "SCTP" => Protocol::Sctp,
            _ => return Err(invalid()),
        };
        let port = number.parse().ok().filter(|port| *port > 0).ok_or_else(invalid)?;
        Ok(Self { protocol, port })
    }
}

/// Returns `ports` separated by commas, as [`parse_port_list`] reads them.
pub fn format_port_list<'a>(ports: impl IntoIterator<Item = &'a ServicePort>) -> String {
    ports.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Returns the valid ports in a list that one of the programs has written.
pub fn parse_port_list(text: &str) -> impl Iterator<Item = ServicePort> {
    text.split(',').flat_map(str::parse)
}
