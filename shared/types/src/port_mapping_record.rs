//! The annotation that records the port mappings of a Service, and their lease. The next owner reads both, and so does the cloud provider.

use crate::address::Vip;
use crate::kubernetes::{Protocol, ServicePort};
use crate::port_mapping::PortMappingOptions;
use crate::settings::parse_go_duration;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

/// Lease of a Service that requests none, or an invalid one.
pub const DEFAULT_LEASE_SECONDS: u32 = 3600;

/// Shorter leases are raised to this, so that an annotation cannot keep the router busy.
const MIN_LEASE_SECONDS: u32 = 5;

/// Ten years, as in kube-vip.
const MAX_LEASE_SECONDS: u32 = 10 * 365 * 86_400;

/// Limit of the mappings of one Service, and so of the size of its annotation.
pub const MAX_MAPPINGS_PER_SERVICE: usize = 256;

/// Returns the requested lease, 0 for a permanent one; `None` if the annotation is invalid.
#[must_use]
pub fn lease_seconds(options: &PortMappingOptions) -> Option<u32> {
    let Some(text) = &options.lease else { return Some(DEFAULT_LEASE_SECONDS) };
    let lease = parse_go_duration(text).ok()?;
    let seconds =
        u32::try_from(lease.as_secs()).ok().filter(|seconds| *seconds <= MAX_LEASE_SECONDS)?;
    Some(if lease.is_zero() { 0 } else { seconds.max(MIN_LEASE_SECONDS) })
}

/// Returns the valid entries of the record. Any user who can edit the Service can write them.
#[must_use]
pub fn parse_record(record: &str) -> BTreeMap<MappingKey, Grant> {
    // Mappings that are being removed are recorded beside those that replace them.
    record.split(',').filter_map(parse_entry).take(2 * MAX_MAPPINGS_PER_SERVICE).collect()
}

/// Unknown words at the end are ignored, so that later versions can add some.
fn parse_entry(text: &str) -> Option<(MappingKey, Grant)> {
    let mut words = text.split_whitespace();
    let key = MappingKey::parse(words.next()?)?;
    let name = words.next()?;
    let method = Method::ALL.into_iter().find(|method| method.name() == name)?;
    let mut grant = Grant::new(method, words.next()?.parse().ok().filter(|port| *port != 0)?);
    for word in words {
        grant.permanent |= word == "permanent";
        if let Some(id) = word.strip_prefix("pinhole=") {
            grant.pinhole = id.parse().ok();
        }
    }
    Some((key, grant))
}

/// Returns the value of [`crate::annotations::PORT_MAPPINGS`], such as `192.0.2.10:80/TCP PCP 80`.
#[must_use]
pub fn format_record(grants: &BTreeMap<MappingKey, Grant>) -> String {
    let entries = grants.iter().map(|(key, grant)| {
        let permanent = if grant.permanent { " permanent" } else { "" };
        let pinhole = grant.pinhole.map(|id| format!(" pinhole={id}")).unwrap_or_default();
        format!("{key} {} {}{permanent}{pinhole}", grant.method.name(), grant.external_port)
    });
    entries.collect::<Vec<_>>().join(", ")
}

/// Destination of a port mapping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MappingKey {
    /// Address of the Service.
    pub vip: Vip,
    /// Port of the Service.
    pub port: ServicePort,
}

impl MappingKey {
    /// Parses a text such as `192.0.2.10:80/TCP`. Port 0 is invalid: it means all ports to a router.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (address, name) = text.split_once('/')?;
        let address = address.parse::<SocketAddr>().ok().filter(|address| address.port() != 0)?;
        let protocol = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp]
            .into_iter()
            .find(|protocol| protocol.to_string() == name)?;
        Some(Self {
            vip: Vip::new(address.ip()).ok()?,
            port: ServicePort { protocol, port: address.port() },
        })
    }
}

impl fmt::Display for MappingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", SocketAddr::new(self.vip.ip(), self.port.port), self.port.protocol)
    }
}

/// Protocol by which a router is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Method {
    /// RFC 6887.
    Pcp,
    /// RFC 6886.
    NatPmp,
    /// UPnP Internet Gateway Device, version 2 or 1.
    Upnp,
}

impl Method {
    /// All methods in the order of preference.
    pub const ALL: [Self; 3] = [Self::Pcp, Self::NatPmp, Self::Upnp];

    /// Returns the name in texts and in [`crate::annotations::PORT_MAPPINGS`].
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pcp => "PCP",
            Self::NatPmp => "NAT-PMP",
            Self::Upnp => "UPnP",
        }
    }
}

/// A mapping that the router has made, with all that another node needs to renew or remove it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    /// Protocol that it was made by.
    pub method: Method,
    /// Port on the external address.
    pub external_port: u16,
    /// It is permanent because the router keeps no limited lease.
    pub permanent: bool,
    /// ID of a UPnP pinhole.
    pub pinhole: Option<u16>,
}

impl Grant {
    /// Creates a grant with the requested lease.
    #[must_use]
    pub const fn new(method: Method, external_port: u16) -> Self {
        Self { method, external_port, permanent: false, pinhole: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_are_go_durations_within_limits() {
        let lease = |text: &str| {
            lease_seconds(&PortMappingOptions {
                lease: Some(text.to_owned()),
                ..Default::default()
            })
        };
        assert_eq!(["30s", "0", "0s", "1ms", "1h30m"].map(lease), [30, 0, 0, 5, 5400].map(Some));
        assert_eq!(["soon", "-1h", "90000h", "60"].map(lease), [None; 4]);
        assert_eq!(lease_seconds(&PortMappingOptions::default()), Some(3600));
    }

    #[test]
    fn record_round_trips_without_invalid_entries() {
        let valid = "192.0.2.1:80/TCP UPnP 81 permanent, 192.0.2.1:53/UDP NAT-PMP 53, [2001:db8::1]:8443/TCP UPnP 8443 pinhole=7";
        let record = format!("192.0.2.1:0/TCP PCP 1,,192.0.2.1:1/TCP PCP 0, text, {valid} later=1");
        assert_eq!(format_record(&parse_record(&record)), valid);
    }
}
