//! The report of `kube-vip-cloud-provider pools`: pool usage, address holders and waiting Services.

use crate::cloud::audit::unused_addresses;
use crate::cloud::listing::Listing;
use crate::reconcile::reconcile;
use crate::report::snapshot::Snapshot;
use crate::state::IpamState;
use crate::state::free_addresses::PoolState;
use crate::state::known_service::{KnownService, is_only_external};
use crate::state::service_write::{Edit, ServiceWrite};
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use types::address::{Family, Vip};
use types::kubernetes::{ServiceKey, ServicePort};
use types::pools::{ParsePoolsError, Pools, Supply};
use types::reason::Reason;

/// Message for a Service that waits for the cloud.
const PENDING_RESERVATION: &str = "will get an address from Equinix Metal: if this takes more than a minute, see its Events, \
                                   and check that kube-vip-cloud-provider is running";

/// Message for a Service whose status lacks the addresses of nodes.
const PENDING_NODES: &str = "will get the addresses of nodes: if this takes more than a few seconds, check that \
                             kube-vip-cloud-provider is running, and may patch services/status";

/// The output of `kube-vip-cloud-provider pools`. The JSON form is documented in docs/reference/json.md.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The valid pools, with one entry per address family, ordered by key.
    pub pools: Vec<PoolCount>,
    /// The valid pools with the addresses of nodes, ordered by key.
    #[serde(rename = "nodePools", skip_serializing_if = "Vec::is_empty")]
    pub node_pools: Vec<NodePoolUse>,
    /// The invalid pools.
    pub faults: Vec<PoolFault>,
    /// All addresses held by Services, and those of nodes and the control plane that are in a pool, in order.
    pub addresses: Vec<HeldAddress>,
    /// The Services that have no address, or not the one that they request, ordered by key.
    pub waiting: Vec<WaitingService>,
    /// The warning of each Service whose `spec.externalIPs` does harm.
    #[serde(skip)]
    pub unsafe_external_ips: BTreeMap<ServiceKey, String>,
    /// Services without a pool get an address from Equinix Metal.
    #[serde(skip)]
    pub has_cloud: bool,
    /// The reservations of this cluster there, in order; `None` if they were not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservations: Option<Vec<CloudReservation>>,
}

/// A pool with the addresses of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodePoolUse {
    /// The ConfigMap key.
    pub pool: String,
    /// The ports that Services may take.
    pub ports: Vec<String>,
    /// The Services that have some, ordered by key.
    pub services: Vec<Holder>,
}

/// An address that is reserved at Equinix Metal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CloudReservation {
    /// The address.
    pub address: Vip,
    /// Whether a Service, a node or the control plane has it, or the Service that it was made for waits for it.
    pub used: bool,
}

/// One address family of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolCount {
    /// The ConfigMap key.
    pub pool: String,
    /// The address family.
    pub family: Family,
    /// The key that takes precedence for the same namespaces, so that this pool is unused.
    #[serde(rename = "hiddenBy")]
    pub shadowed_by: Option<String>,
    /// Whether a DHCP server assigns the addresses. Then there are no counts.
    pub dhcp: bool,
    /// The fields that say where and how it is announced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub announcement: Option<String>,
    /// The usage.
    #[serde(flatten)]
    pub counts: Option<PoolUsage>,
}

/// Usage of a pool, in addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct PoolUsage {
    /// Assignable addresses.
    pub size: AddressCount,
    /// Addresses in use.
    pub used: AddressCount,
    /// Addresses in use by nodes and the control plane.
    pub reserved: AddressCount,
    /// Free addresses.
    pub free: AddressCount,
}

impl From<&PoolState> for PoolUsage {
    fn from(state: &PoolState) -> Self {
        Self {
            size: AddressCount(state.size),
            used: AddressCount(state.used),
            reserved: AddressCount(state.reserved),
            free: AddressCount(state.free()),
        }
    }
}

/// An invalid pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolFault {
    /// The ConfigMap key.
    pub pool: String,
    /// The error, without the key.
    pub message: String,
}

/// An address and its holders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HeldAddress {
    /// The address.
    pub address: Vip,
    /// The keys of the pools that contain it. Usually one, and none for an address that the user has chosen.
    pub pools: Vec<String>,
    /// The Services that hold it, ordered by key.
    pub services: Vec<Holder>,
    /// The nodes and parts of the control plane that it belongs to.
    pub reservers: Vec<String>,
}

/// A Service that holds an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Holder {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its ports.
    pub ports: Vec<ServicePort>,
}

/// A Service that waits for an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct WaitingService {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The reason of its Warning Event, or `Pending` if an address will be assigned next.
    pub reason: Reason,
    /// Cause and possible action.
    pub message: String,
}

impl Report {
    /// Creates the report of a snapshot. Addresses that are not assigned yet do not count as held.
    #[must_use]
    pub fn from_snapshot(snapshot: Snapshot) -> Self {
        Self::with_reservations(snapshot, None)
    }

    /// The same with what is `reserved` at Equinix Metal, if that and the Services were read.
    #[must_use]
    pub fn with_reservations(snapshot: Snapshot, reserved: Option<Listing>) -> Self {
        let has_cloud = snapshot.has_cloud;
        let mut ipam = snapshot.into_state(None);
        let reservations = reserved.map(|listing| {
            let unused = unused_addresses(&listing, &ipam);
            let reservation =
                |address| CloudReservation { address, used: !unused.contains(&address) };
            listing.addresses().collect::<BTreeSet<_>>().into_iter().map(reservation).collect()
        });
        Self {
            has_cloud,
            reservations,
            pools: pool_counts(&ipam),
            node_pools: node_pool_uses(&ipam),
            faults: ipam.pool_faults().map(pool_fault).collect(),
            addresses: held_addresses(&ipam),
            waiting: plan_and_list_waiting(&mut ipam),
            unsafe_external_ips: ipam.plan.unsafe_external_ips,
        }
    }
}

/// Returns the managed Services that neither have an address nor request a certain one.
pub(crate) fn services_without_address(ipam: &IpamState) -> Vec<ServiceKey> {
    let has_no_address = |known: &KnownService| {
        let service = &known.service;
        let requests_address = service.address_sources().map_or(true, |named| !named.is_empty());
        known.held.iter().all(|vip| is_only_external(known, *vip))
            && service.node_pool().is_none()
            && !requests_address
            && ipam.is_managed(service)
            && !service.deleting
    };
    let services_without_address = ipam.services.iter().filter(|(_, known)| has_no_address(known));
    services_without_address.map(|(key, _)| key.clone()).collect()
}

fn pool_counts(ipam: &IpamState) -> Vec<PoolCount> {
    let Some(pools) = &ipam.pools else { return Vec::new() };
    let of = |pool: &str, family, counts: Option<PoolUsage>| PoolCount {
        shadowed_by: pools.shadowed_by(pool),
        pool: pool.to_owned(),
        family,
        dhcp: counts.is_none(),
        announcement: describe_announcement(pools, pool),
        counts,
    };
    let counted =
        ipam.pool_states().map(|state| of(&state.key, state.family, Some((&state).into())));
    let uses_dhcp = pools.valid().flat_map(|pool| {
        let uses_dhcp = |family: &Family| *pool.supply(*family) == Supply::AskDhcp;
        [Family::V4, Family::V6]
            .into_iter()
            .filter(uses_dhcp)
            .map(|family| of(&pool.key, family, None))
    });
    let mut counts: Vec<_> = counted.chain(uses_dhcp).collect();
    counts.sort_by(|one, other| (&one.pool, one.family).cmp(&(&other.pool, other.family)));
    counts
}

fn node_pool_uses(ipam: &IpamState) -> Vec<NodePoolUse> {
    let mut uses = Vec::new();
    for pool in ipam.pools.iter().flat_map(Pools::valid_named) {
        let Some(nodes) = &pool.node_pool else { continue };
        let services = ipam.services.iter().filter_map(|(key, known)| {
            let own = known.service.node_pool().filter(|it| pool.name() == Some(&it.pool))?;
            let (namespace, name) = key.clone().into();
            Some(Holder { namespace, name, ports: own.ports.clone() })
        });
        let (pool, ports) = (pool.key.clone(), nodes.describe_ports());
        uses.push(NodePoolUse { pool, ports, services: services.collect() });
    }
    uses
}

fn held_addresses(ipam: &IpamState) -> Vec<HeldAddress> {
    let mut holders: BTreeMap<Vip, Vec<Holder>> = BTreeMap::new();
    for (key, known) in &ipam.services {
        for vip in &known.held {
            let ports = known.service.ports.clone();
            let (namespace, name) = key.clone().into();
            holders.entry(*vip).or_default().push(Holder { namespace, name, ports });
        }
    }
    let mut reservers: BTreeMap<Vip, Vec<String>> = BTreeMap::new();
    for (reserver, addresses) in &ipam.reserved {
        for vip in addresses {
            reservers.entry(*vip).or_default().push(reserver.to_string());
        }
    }
    let all: BTreeSet<Vip> = holders.keys().chain(reservers.keys()).copied().collect();
    let entry = |address: Vip| HeldAddress {
        address,
        pools: pools_containing(ipam, address),
        services: holders.remove(&address).unwrap_or_default(),
        reservers: reservers.remove(&address).unwrap_or_default(),
    };
    let entries = all.into_iter().map(entry);
    // The addresses of nodes are listed only if they are in a pool, or a Service uses them, too.
    entries.filter(|entry| !entry.pools.is_empty() || !entry.services.is_empty()).collect()
}

/// Returns the keys of the pools that contain `vip`.
fn pools_containing(ipam: &IpamState, vip: Vip) -> Vec<String> {
    let pools = ipam.pools.iter().flat_map(Pools::valid).filter(|pool| pool.covers(vip));
    pools.map(|pool| pool.key.clone()).collect()
}

fn plan_and_list_waiting(ipam: &mut IpamState) -> Vec<WaitingService> {
    let services_without_address: BTreeSet<_> =
        services_without_address(ipam).into_iter().collect();
    let has_cloud = ipam.cloud.is_some();
    reconcile(ipam);
    let plan = &ipam.plan;
    let refused = plan
        .refusals
        .iter()
        .map(|(key, refusal)| waiting_service(key, refusal.reason, refusal.message.clone()));
    let accepted = services_without_address.iter().filter(|key| !plan.refusals.contains_key(*key));
    let pending = accepted.filter_map(|key| {
        let from_pool = plan.writes.get(key).and_then(|write| pending_assignment_message(write));
        let on_nodes = ipam.node_ports.members.contains_key(key).then_some(PENDING_NODES);
        let other = on_nodes.or(has_cloud.then_some(PENDING_RESERVATION));
        let message = from_pool.or(other.map(str::to_owned))?;
        Some(waiting_service(key, Reason::Pending, message))
    });
    let mut all: Vec<_> = refused.chain(pending).collect();
    all.sort_by(|one, other| (&one.namespace, &one.name).cmp(&(&other.namespace, &other.name)));
    all
}

fn describe_announcement(pools: &Pools, key: &str) -> Option<String> {
    let pool = pools.get(key)?.as_ref().ok()?;
    Some(pool.announcement.as_ref()?.describe())
}

fn waiting_service(key: &ServiceKey, reason: Reason, message: String) -> WaitingService {
    let (namespace, name) = key.clone().into();
    WaitingService { namespace, name, reason, message }
}

/// Returns the message for a pending write; `None` if it assigns no address.
fn pending_assignment_message(write: &ServiceWrite) -> Option<String> {
    let Edit::Set(addresses) = &write.annotation else { return None };
    Some(format!(
        "will get {addresses}: if this takes more than a few seconds, check that kube-vip-cloud-provider is running"
    ))
}

fn pool_fault(error: &ParsePoolsError) -> PoolFault {
    let (pool, message) = match error {
        ParsePoolsError::Empty { key } => (key, "is empty".to_owned()),
        ParsePoolsError::Named { key, fault } => (key, fault.clone()),
        ParsePoolsError::Element { key, element, fault } => {
            (key, format!("invalid entry {element:?}: {fault}"))
        }
    };
    PoolFault { pool: pool.clone(), message }
}

// Formatting of numbers of addresses, which can be too large to read and too large for a JSON number.

/// The largest number written as a JSON number. Readers may round larger ones to a double (RFC 8259, section 6).
const MAX_JSON_NUMBER: u128 = 1 << 53;
/// Text output shows smaller numbers in full, which includes all IPv4 pools.
const FULL_TEXT_LIMIT: u128 = 10_000_000_000;

/// A number of addresses.
///
/// As text, large numbers are powers of two, like prefix lengths: `2^64`, or `~2^64` if it is not exact. As JSON, it
/// is a number up to 2^53, and a string of digits above.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressCount(pub u128);

impl fmt::Display for AddressCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.0;
        if number < FULL_TEXT_LIMIT {
            return f.pad(&number.to_string());
        }
        if number.is_power_of_two() {
            return f.pad(&format!("2^{}", number.ilog2()));
        }
        let exponent = log2(number);
        let text = format!("{exponent:.1}");
        f.pad(&format!("~2^{}", text.strip_suffix(".0").unwrap_or(&text)))
    }
}

#[expect(clippy::cast_precision_loss, reason = "only one decimal place is printed")]
fn log2(number: u128) -> f64 {
    (number as f64).log2()
}

impl Serialize for AddressCount {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match u64::try_from(self.0) {
            Ok(number) if self.0 <= MAX_JSON_NUMBER => serializer.serialize_u64(number),
            _ => serializer.collect_str(&self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_is_shown_as_digits_or_a_power_of_two() {
        for (number, text) in [
            (0, "0"),
            (1 << 32, "4294967296"),
            (9_999_999_999, "9999999999"),
            (1 << 34, "2^34"),
            (1 << 64, "2^64"),
            ((1 << 64) - 2, "~2^64"),
            ((1 << 64) + 1, "~2^64"),
            (3 << 64, "~2^65.6"),
            (u128::MAX, "~2^128"),
        ] {
            assert_eq!(AddressCount(number).to_string(), text);
        }
    }

    #[test]
    fn count_is_a_json_number_while_exact() {
        for (number, json) in [
            (14, "14"),
            (1 << 53, "9007199254740992"),
            ((1 << 53) + 1, "\"9007199254740993\""),
            (1 << 64, "\"18446744073709551616\""),
        ] {
            assert_eq!(serde_json::to_string(&AddressCount(number)).unwrap(), json);
        }
    }
}
