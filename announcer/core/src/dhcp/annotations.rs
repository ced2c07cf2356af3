//! The annotations of one Service about DHCP: the client that they describe, and which of them this program has written. A value
//! that a user has set is never changed; a tool that applies the manifest again would report a conflict.

use crate::dhcp::plan::{ClientSpec, DEFAULT_NETWORK};
use crate::dhcp::record::{DhcpLeaseRecord, RecordedAddress};
use crate::model::eligible_service::AnnotationChanges;
use crate::model::interface::InterfaceName;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::{AddressRequest, Family, MacAddress, is_dns_subdomain, parse_address_list};
use types::annotations::{
    DHCP_LEASE, HOSTNAME, HWADDR, MACVLAN_NAME, REQUESTED_IP, RP_FILTER, SERVICE_INTERFACE,
};
use types::dhcp::{DhcpAnnotations, derived_mac};
use types::hash::hash64;
use types::kubernetes::Service;

/// Longest host name that fits into one option 81.
const MAX_HOSTNAME_LENGTH: usize = 250;

/// Beginnings of interface names that the node or its pod network may need later, so that they must stay free.
const RESERVED_NAMES: [&str; 20] = [
    "antrea",
    "bond",
    "br-",
    "cali",
    "cilium",
    "cni",
    "docker",
    "eno",
    "enp",
    "ens",
    "eth",
    "flannel",
    "kube-bridge",
    "kube-ipvs",
    "nodelocaldns",
    "ovn",
    "tunl",
    "vxlan",
    "wg",
    "wireguard",
];

/// Who has set an annotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Author {
    #[default]
    Nobody,
    User,
    ThisProgram,
}

/// What this program has written on a Service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Written {
    /// Its record, unless that came with a copy of another Service, whose lease may have been released.
    pub(super) record: Option<Arc<DhcpLeaseRecord>>,
    pub(super) hwaddr: Author,
    pub(super) requested_ip: Author,
    /// The host name by which it has joined the lease of another Service.
    pub(super) joined_as: Option<String>,
    /// The Service was replaced by a manifest without these annotations, and they are known from before.
    pub(super) is_lost: bool,
}

impl Written {
    pub(super) fn read(service: &Service) -> Self {
        let Some(annotations) = &service.options.dhcp else { return Self::default() };
        let text = annotations.record.as_deref().unwrap_or_default();
        let value = |key| text.split_whitespace().find_map(|field| field.strip_prefix(key));
        let record = DhcpLeaseRecord::parse(text).filter(|_| value("uid=") == Some(&service.uid));
        let author =
            |name: &str, current: &Option<String>, recorded: Option<String>, by_default| {
                let is_listed = value("written=").map_or(by_default, |names| {
                    names.split(',').any(|listed| listed == short_name(name))
                });
                match current {
                    None => Author::Nobody,
                    Some(_) if is_listed && *current == recorded => Author::ThisProgram,
                    Some(_) => Author::User,
                }
            };
        // A value of this program that was copied into a manifest is the user's from then on.
        let (applied, recorded) = (service.options.applied, record.as_ref());
        let mac = recorded.filter(|_| !applied.hwaddr).map(|record| record.mac.to_string());
        let addresses = recorded.filter(|_| !applied.requested_ip).and_then(address_list);
        // Services still have records that 0.2.0 has stored, without the list `written=`.
        let is_derived =
            record.as_ref().is_some_and(|record| record.mac == derived_mac(&service.uid));
        Self {
            hwaddr: author(HWADDR, &annotations.hwaddr, mac, is_derived),
            requested_ip: author(REQUESTED_IP, &annotations.requested_ip, addresses, true),
            record: record.map(Arc::new),
            joined_as: value("joined=").map(str::to_owned),
            is_lost: false,
        }
    }

    /// Takes what was `known` of `service` if its record is gone.
    pub(super) fn restore(&mut self, known: &Self, service: &Service) {
        let has_record =
            service.options.dhcp.as_ref().is_some_and(|annotations| annotations.record.is_some());
        if has_record || known.record.is_none() {
            return;
        }
        (self.record, self.joined_as, self.is_lost) =
            (known.record.clone(), known.joined_as.clone(), true);
        if (self.hwaddr, known.hwaddr) == (Author::Nobody, Author::ThisProgram) {
            self.hwaddr = known.hwaddr;
        }
    }

    /// Returns the changes that bring the Service `uid` to `record`, if it has an older or incomplete one. If tenants `are_isolated`, a hardware
    /// address that is not derived from the Service would count as a choice of the tenant.
    pub(super) fn changes_for(
        &self,
        uid: &str,
        record: &DhcpLeaseRecord,
        joined_as: Option<&String>,
        are_isolated: bool,
    ) -> Option<AnnotationChanges> {
        let own = self.record.as_ref().filter(|own| own.mac == record.mac && !self.is_lost);
        let hwaddr =
            (!are_isolated || record.mac == derived_mac(uid)).then(|| record.mac.to_string());
        // Without these, a Service of a shared lease would not keep it when the others leave or are renamed.
        let lacks_hwaddr = self.hwaddr == Author::Nobody && hwaddr.is_some();
        let lacks_name = joined_as.is_some() && self.joined_as.is_none();
        let is_incomplete = (lacks_hwaddr || lacks_name) && own.is_some_and(|own| **own == *record);
        if own.map_or(0, |own| own.revision) >= record.revision && !is_incomplete {
            return None;
        }
        let values = [
            (HWADDR, self.hwaddr, hwaddr),
            (REQUESTED_IP, self.requested_ip, address_list(record)),
        ];
        let ours = values.into_iter().filter(|(_, author, value)| match author {
            Author::Nobody => value.is_some(),
            Author::User => false,
            Author::ThisProgram => true,
        });
        let mut changes: AnnotationChanges = ours.map(|(name, _, value)| (name, value)).collect();
        let set = changes.iter().filter(|(_, value)| value.is_some());
        let names: Vec<_> = set.map(|(name, _)| short_name(name)).collect();
        let joined = joined_as.map(|name| format!(" joined={name}")).unwrap_or_default();
        changes.insert(
            DHCP_LEASE,
            Some(format!("uid={uid} {record} written={}{joined}", names.join(","))),
        );
        Some(changes)
    }

    /// Returns the changes that remove all of it.
    pub(super) fn removal(&self) -> AnnotationChanges {
        let ours = [(HWADDR, self.hwaddr), (REQUESTED_IP, self.requested_ip)];
        let ours = ours.into_iter().filter(|(_, author)| *author == Author::ThisProgram);
        let record = self.record.as_ref().map(|_| DHCP_LEASE);
        ours.map(|(name, _)| name).chain(record).map(|name| (name, None)).collect()
    }
}

fn short_name(annotation: &str) -> &str {
    annotation.rsplit_once('/').map_or(annotation, |(_, name)| name)
}

fn address_list(record: &DhcpLeaseRecord) -> Option<String> {
    let addresses = record.addresses.values().map(|recorded| recorded.address.to_string());
    addresses.reduce(|list, next| format!("{list},{next}"))
}

/// Returns the host name as client identifier, which has two octets at least (RFC 2132 section 9.14).
pub(super) fn client_name(hostname: Option<&String>) -> Option<String> {
    hostname.filter(|name| name.len() >= 2).cloned()
}

/// Returns the client that `annotations` describe, or what is wrong with them.
pub(super) fn parse_client(
    service: &Service,
    families: BTreeSet<Family>,
    annotations: DhcpAnnotations,
    written: &Written,
) -> Result<ClientSpec, String> {
    let uid = service.uid.as_str();
    let invalid =
        |name: &str, value: &str, valid: &str| format!("{name} is {value:?}, use {valid}");
    let macvlan = annotations.macvlan_name.unwrap_or_else(|| default_macvlan(uid));
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    if macvlan.len() > 15 || !macvlan.chars().all(is_allowed) || macvlan.starts_with(['-', '.']) {
        return Err(invalid(
            MACVLAN_NAME,
            &macvlan,
            "at most 15 letters, digits, dashes, underscores and dots",
        ));
    }
    if RESERVED_NAMES.iter().any(|reserved| macvlan.starts_with(reserved)) {
        return Err(invalid(
            MACVLAN_NAME,
            &macvlan,
            "a name that no other program needs, such as vip-web",
        ));
    }
    let mut spec = ClientSpec::new(uid, macvlan, families);
    if let Some(text) = &annotations.hwaddr {
        let mac = MacAddress::parse(text)
            .ok_or_else(|| invalid(HWADDR, text, "the form 02:00:00:12:34:56"))?;
        if !mac.is_unicast() {
            return Err(invalid(HWADDR, text, "an address that is neither multicast nor zero"));
        }
        (spec.mac, spec.is_mac_preset) = (mac, mac != derived_mac(uid));
    }
    if let Some(text) = &annotations.hostname {
        let name = text.strip_suffix('.').unwrap_or(text);
        if name.len() > MAX_HOSTNAME_LENGTH
            || !is_dns_subdomain(&name.to_ascii_lowercase().replace('_', "x"))
        {
            return Err(invalid(HOSTNAME, text, "a host name of letters, digits, dashes and dots"));
        }
        spec.hostname = Some(name.to_owned());
    }
    if let Some(text) = &annotations.requested_ip {
        let requested = parse_address_list(text)
            .map_err(|_| invalid(REQUESTED_IP, text, "one address for each family"))?;
        spec.requested = requested.into_iter().filter_map(AddressRequest::vip).take(2).collect();
    }
    if let Some(text) = &annotations.rp_filter {
        spec.rp_filter = text
            .parse()
            .ok()
            .filter(|mode| *mode <= 2)
            .ok_or_else(|| invalid(RP_FILTER, text, "0, 1 or 2"))?;
    }
    spec.record = written.record.clone().filter(|record| record.mac == spec.mac);
    spec.replaces_lease = written.record.is_some() && spec.record.is_none();
    (spec.client_name, spec.is_known_by_mac) = match &spec.record {
        Some(record) => (record.client_name.clone(), record.is_known_by_mac),
        None => {
            let name = client_name(annotations.hostname.as_ref());
            let is_known_by_mac =
                spec.is_mac_preset && name.is_none() && annotations.node_mac != Some(true);
            (name, is_known_by_mac)
        }
    };
    let interface =
        service.interface.as_deref().map(str::trim).filter(|name| !["", "auto"].contains(name));
    spec.network = match interface.map(str::parse::<InterfaceName>) {
        None => DEFAULT_NETWORK.to_owned(),
        Some(Ok(name)) => name.0,
        // A mistake must not move the lease.
        Some(Err(error)) => spec
            .record
            .as_ref()
            .and_then(|record| record.network.clone())
            .ok_or_else(|| format!("{SERVICE_INTERFACE}: {error}"))?,
    };
    (spec.broadcast, spec.uses_node_mac) =
        (annotations.broadcast, annotations.node_mac == Some(true));
    // kube-vip leaves no record. Its status, which users cannot write, shows that the addresses were this Service's.
    let reported = spec
        .requested
        .iter()
        .filter(|vip| service.ingress.iter().any(|ingress| ingress.ip == vip.ip()));
    let addresses: BTreeMap<_, _> =
        reported.map(|vip| (vip.family(), Box::new(RecordedAddress::ended(*vip)))).collect();
    if written.record.is_none() && !addresses.is_empty() {
        spec.record =
            Some(Arc::new(DhcpLeaseRecord { addresses, ..DhcpLeaseRecord::empty(&spec) }));
    }
    spec.service_uids = vec![uid.to_owned()];
    Ok(spec)
}

/// Returns the name that kube-vip gives the macvlan interface of the Service with this UID.
#[must_use]
pub fn default_macvlan(uid: &str) -> String {
    "vip-".chars().chain(uid.chars().filter(char::is_ascii_alphanumeric).take(8)).collect()
}

/// Returns the name for the interface of a lease whose own is refused. It is longer than those derived from a UID.
#[must_use]
pub fn spare_macvlan(mac: MacAddress) -> String {
    format!("vip-{:010x}", hash64(&mac.octets()) >> 24)
}
