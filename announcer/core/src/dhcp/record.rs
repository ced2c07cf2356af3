//! The annotation that takes a lease to the next node.

use crate::dhcp::plan::ClientSpec;
use std::collections::BTreeMap;
use std::fmt;
use types::address::{Family, MacAddress, Vip};

/// Longest identifier of a server: a DUID (RFC 8415 section 11.1).
pub const MAX_SERVER_ID_LENGTH: usize = 130;

/// A leased address with its times, in Unix seconds. They are zero once the lease has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedAddress {
    /// The address.
    pub address: Vip,
    /// Server identifier: an IPv4 address or a DUID.
    pub server_id: Vec<u8>,
    /// T1.
    pub renew_at: u64,
    /// T2.
    pub rebind_at: u64,
    /// End of the lease.
    pub expires_at: u64,
}

impl RecordedAddress {
    /// Returns the entry of an address whose lease has ended.
    #[must_use]
    pub const fn ended(address: Vip) -> Self {
        Self { address, server_id: Vec::new(), renew_at: 0, rebind_at: 0, expires_at: 0 }
    }
}

/// Value of [`DHCP_LEASE`](types::annotations::DHCP_LEASE): `KEY=VALUE` separated by spaces. Unknown keys are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DhcpLeaseRecord {
    /// Number of changes; tells which of two records is newer without a common clock.
    pub revision: u32,
    /// [`ClientSpec::mac`]; a record of another one does not count.
    pub mac: MacAddress,
    /// [`ClientSpec::macvlan`].
    pub macvlan: String,
    /// [`ClientSpec::client_name`], which stays when the host name is changed.
    pub client_name: Option<String>,
    /// [`ClientSpec::is_known_by_mac`], which stays as the first lease had it.
    pub is_known_by_mac: bool,
    /// [`ClientSpec::network`] when the server last answered; `None` in a record that 0.2.0 has stored.
    pub network: Option<String>,
    /// Unix time before which no node asks again for an address that was lost; zero if none was.
    pub retry_at: u64,
    /// The current or last address of each family; boxed, because a B-tree node has room for eleven.
    pub addresses: BTreeMap<Family, Box<RecordedAddress>>,
}

impl DhcpLeaseRecord {
    /// Returns the record of a client that never had a lease.
    #[must_use]
    pub fn empty(spec: &ClientSpec) -> Self {
        let (macvlan, client_name) = (spec.macvlan.clone(), spec.client_name.clone());
        Self {
            revision: 0,
            mac: spec.mac,
            macvlan,
            client_name,
            is_known_by_mac: spec.is_known_by_mac,
            network: Some(spec.network.clone()),
            retry_at: 0,
            addresses: BTreeMap::new(),
        }
    }

    /// Returns whether it was made for another [`ClientSpec::network`] than that of `spec`.
    #[must_use]
    pub fn names_other_network(&self, spec: &ClientSpec) -> bool {
        self.network.as_ref().is_some_and(|network| *network != spec.network)
    }

    /// Parses the annotation; `None` if it is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let values = |key: &'static str| {
            text.split_whitespace()
                .filter_map(move |field| field.strip_prefix(key)?.strip_prefix('='))
        };
        let addresses = values("lease").map(|text| {
            parse_address(text).map(|recorded| (recorded.address.family(), Box::new(recorded)))
        });
        Some(Self {
            revision: values("revision")
                .next()?
                .parse()
                .ok()
                .filter(|revision| *revision < u32::MAX)?,
            mac: MacAddress::parse(values("mac").next()?)?,
            macvlan: values("interface").next()?.to_owned(),
            client_name: values("client")
                .next()
                .filter(|name| (2..=253).contains(&name.len()))
                .map(str::to_owned),
            is_known_by_mac: values("client-id").any(|value| value == "none"),
            network: values("network").next().map(str::to_owned),
            retry_at: values("retry").next().map_or(Ok(0), str::parse).ok()?,
            addresses: addresses.collect::<Option<_>>()?,
        })
    }
}

impl fmt::Display for DhcpLeaseRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision={} mac={} interface={}", self.revision, self.mac, self.macvlan)?;
        if let Some(name) = &self.client_name {
            write!(f, " client={name}")?;
        }
        if self.is_known_by_mac {
            f.write_str(" client-id=none")?;
        }
        if let Some(network) = &self.network {
            write!(f, " network={network}")?;
        }
        if self.retry_at > 0 {
            write!(f, " retry={}", self.retry_at)?;
        }
        for recorded in self.addresses.values() {
            write!(f, " lease={},", recorded.address)?;
            recorded.server_id.iter().try_for_each(|octet| write!(f, "{octet:02x}"))?;
            write!(f, ",{},{},{}", recorded.renew_at, recorded.rebind_at, recorded.expires_at)?;
        }
        Ok(())
    }
}

fn parse_address(text: &str) -> Option<RecordedAddress> {
    let mut fields = text.split(',');
    let address = fields.next()?.parse().ok()?;
    let hex = fields.next().filter(|hex| hex.len() <= 2 * MAX_SERVER_ID_LENGTH)?;
    let octets =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok());
    let mut time = || fields.next()?.parse().ok();
    let (renew_at, rebind_at, expires_at) = (time()?, time()?, time()?);
    Some(RecordedAddress {
        address,
        server_id: octets.collect::<Option<_>>()?,
        renew_at,
        rebind_at,
        expires_at,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: &str = "revision=3 mac=02:00:00:00:00:01 interface=vip-1 client=web client-id=none network=eth1 \
                          retry=5 lease=192.0.2.7,c0000201,10,20,30 \
                          lease=2001:db8::7,,0,0,0";

    #[test]
    fn record_round_trips_without_unknown_keys() {
        assert_eq!(
            DhcpLeaseRecord::parse(&format!(" later=1 {RECORD}\n")).unwrap().to_string(),
            RECORD
        );
    }

    #[test]
    fn damaged_record_is_rejected() {
        for (good, bad) in [
            ("c0000201", "c00"),
            ("c0000201", "aäa"),
            (",30", ""),
            ("192.0.2.7", "0.0.0.0"),
            ("=3", "=-3"),
        ] {
            assert_eq!(DhcpLeaseRecord::parse(&RECORD.replace(good, bad)), None, "{bad}");
        }
    }

    #[test]
    fn hardware_addresses_parse_in_common_notations() {
        for text in ["00:00:6c:0a:0b:ff", "00-00-6C-0A-0B-FF", "0000.6c0a.0bff"] {
            assert_eq!(MacAddress::parse(text), Some(MacAddress::new([0, 0, 0x6c, 10, 11, 255])));
        }
        for text in ["", "00:00:6c:0a:0b", "00:00:6c:0a:0b:ff:00", "+0:00:6c:0a:0b:ff"] {
            assert_eq!(MacAddress::parse(text), None, "{text}");
        }
    }
}
