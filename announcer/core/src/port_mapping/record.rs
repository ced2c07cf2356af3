//! Port mappings, and what routers answer to them. The cloud provider reads their record, too, so that is in `types`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use types::annotations::UPNP_ALLOW_OTHER_PORT;
use types::kubernetes::ServiceKey;
pub use types::port_mapping_record::{
    DEFAULT_LEASE_SECONDS, Grant, MAX_MAPPINGS_PER_SERVICE, MappingKey, Method, format_record,
    lease_seconds, parse_record,
};

/// What to ask of the router for one port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MappingSpec {
    /// UID of the cluster; empty if it is unknown.
    pub cluster: String,
    /// Service with the port.
    pub service: ServiceKey,
    /// Requested lease; 0: permanent.
    pub lease_seconds: u32,
    /// Another external port is accepted.
    pub allow_other_port: bool,
    /// What the Service records, perhaps from a previous owner.
    pub recorded: Option<Grant>,
    /// The mapping is to be removed.
    pub remove: bool,
}

/// Outcomes of the mappings for which the router was asked.
pub type Outcomes = BTreeMap<MappingKey, Outcome>;

/// State of a mapping after the last attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Outcome {
    /// The mapping, while its lease runs.
    pub grant: Option<Grant>,
    /// Last external address that the router has told, public or not.
    pub external_address: Option<Ipv4Addr>,
    /// Why the last attempt failed.
    pub problem: Option<Problem>,
    /// Its removal is finished, or was given up because of `problem`.
    pub removed: bool,
}

/// Reason why a port is not reachable through the router. It holds no text of the router.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Problem {
    /// No valid answer.
    #[error("no router answers by PCP, NAT-PMP or UPnP: enable one of them on the router")]
    NoAnswer,
    /// The external port is in use, for this host if that is known.
    #[error(
        "the router keeps this port for {}: free it there, use another port, or set the annotation {UPNP_ALLOW_OTHER_PORT}",
        .0.map_or_else(|| "another use".to_owned(), |host| host.to_string())
    )]
    PortTaken(Option<Ipv4Addr>),
    /// The rules of the router forbid it.
    #[error(
        "the router does not allow the mapping: permit port sharing for this address and port \
         there (FRITZ!Box: independent port sharing of the device; miniupnpd: an \"allow\" rule)"
    )]
    NotAllowed,
    /// An IPv6 pinhole for a well-known port was refused.
    #[error(
        "the router opens no IPv6 port below 1024 by UPnP: use a higher port, or enable PCP on the router"
    )]
    LowPinholePort,
    /// The IPv6 firewall accepts no pinholes.
    #[error("the router allows no IPv6 pinholes: allow them in its firewall settings")]
    PinholesDisabled,
    /// The external address is missing or not public.
    #[error("the router has no public address: it is behind another NAT, or not connected")]
    NoPublicAddress,
    /// The mapping is missing when it is read back.
    #[error(
        "the router reports success but does not keep the mapping: forward the port there by hand"
    )]
    NotKept,
    /// The table of the router is full.
    #[error("the router has no room for more mappings: delete unused ones there")]
    TableFull,
    /// The transport protocol is not supported.
    #[error("the router cannot forward this transport protocol")]
    ProtocolUnsupported,
    /// Any other error code.
    #[error("the router answers with {} error {}: see its log", .0.name(), .1)]
    Refused(Method, u16),
}

/// Returns `false` for addresses that the Internet cannot reach: private ones, those of a carrier-grade NAT (RFC 6598)
/// or DS-Lite (RFC 6333), and other reserved ones.
#[must_use]
pub const fn is_public(ip: Ipv4Addr) -> bool {
    let is_reserved = matches!(
        ip.octets(),
        [0 | 224.., ..] | [100, 64..=127, ..] | [192, 0, 0, _] | [198, 18 | 19, ..]
    );
    !(is_reserved || ip.is_private() || ip.is_loopback() || ip.is_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_behind_another_nat_are_not_public() {
        let public = |text: &str| is_public(text.parse().unwrap());
        let others = ["0.0.0.0", "10.0.0.1", "100.64.0.1", "192.0.0.2", "127.0.0.1", "224.0.0.1"];
        assert_eq!(others.map(public), [false; 6]);
        assert_eq!(["11.0.0.1", "100.128.0.1"].map(public), [true; 2]);
    }
}
