//! The transactions that bring the table from one content to the next. They touch only the addresses that differ.

use crate::model::interface::InterfaceName;
use crate::model::traffic_rules::RestrictedPorts;
use crate::port_filter::FilterRules;
use crate::port_filter::table::{FAMILIES, FamilyParts, UPLINKS, empty_batch};
use crate::wire::nftables::rule::{Rule, saddr};
use crate::wire::nftables::{
    Batch, Element, KeyType, Set, TableFamily, TableName, joined_ranges, protocol_number,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, Vip};
use types::hash::hash64;
use types::kubernetes::{Protocol, ServicePort};

/// Limit of the elements in one step, which has to fit into a transaction.
const MAX_ELEMENTS_PER_STEP: usize = 1_000;

/// Returns the steps from `before` to `after`, for [`Batch::packed`]. New addresses last for `lifetime`.
///
/// No step closes what both leave open, or opens what both close. They are made one by one, because all together can take tens of megabytes.
pub fn steps<'a>(
    name: &'a TableName,
    before: &'a FilterRules,
    after: &'a FilterRules,
    lifetime: Duration,
) -> impl Iterator<Item = Batch> {
    let change = Change { name, before, after, lifetime };
    let restricted = changed_vips(&before.restricted_ports, &after.restricted_ports);
    let guarded = changed_vips(&before.open_ports, &after.open_ports);
    std::iter::once(change.add_uplinks())
        .chain(restricted.into_iter().flat_map(move |vip| change.of_restricted_ports(vip)))
        .chain(FAMILIES.into_iter().flat_map(move |parts| change.of_open_ports(parts, &guarded)))
        .chain(FAMILIES.into_iter().flat_map(move |parts| change.of_unconfirmed(parts)))
        .chain([change.remove_uplinks()])
}

/// Returns the steps that let all addresses of `rules` last for `lifetime`, for [`Batch::packed`].
#[must_use]
pub fn renewals(name: &TableName, rules: &FilterRules, lifetime: Duration) -> Vec<Batch> {
    let mut steps = Vec::new();
    for parts in FAMILIES {
        let of_family = |vip: &Vip| (vip.family() == parts.family).then(|| vip.ip());
        let guarded = Vec::from_iter(rules.open_ports.keys().filter_map(of_family));
        let restricted = Vec::from_iter(rules.restricted_ports.keys().filter_map(of_family));
        let unconfirmed = Vec::from_iter(rules.unconfirmed.iter().filter_map(of_family));
        for (set, addresses) in [
            (&parts.guarded, guarded),
            (&parts.restricted, restricted),
            (&parts.unconfirmed, unconfirmed),
        ] {
            for chunk in addresses.chunks(MAX_ELEMENTS_PER_STEP) {
                steps.push(empty_batch(name).renew_addresses(set.name, chunk, lifetime));
            }
        }
    }
    steps
}

/// Opens all ports of `addresses` in the filter of another process; missing ones are no error.
#[must_use]
pub fn release_addresses(family: TableFamily, name: &TableName, addresses: &[IpAddr]) -> Batch {
    let mut batch = Batch::new(family, name.table());
    for parts in FAMILIES {
        let of_family = addresses.iter().copied().filter(|ip| Family::of(*ip) == parts.family);
        let elements = Vec::from_iter(of_family.map(Element::from_address));
        batch = batch.delete_elements_if_present(&parts.guarded, &elements);
    }
    batch
}

fn changed_vips<V: PartialEq>(before: &BTreeMap<Vip, V>, after: &BTreeMap<Vip, V>) -> Vec<Vip> {
    let removed = before.keys().filter(|vip| !after.contains_key(vip));
    let differing = after.iter().filter(|(vip, value)| before.get(vip) != Some(value));
    removed.chain(differing.map(|(vip, _)| vip)).copied().collect()
}

#[derive(Clone, Copy)]
struct Change<'a> {
    name: &'a TableName,
    before: &'a FilterRules,
    after: &'a FilterRules,
    lifetime: Duration,
}

impl<'a> Change<'a> {
    fn batch(self) -> Batch {
        empty_batch(self.name)
    }

    fn add_uplinks(self) -> Batch {
        let new = self.after.uplinks.difference(&self.before.uplinks);
        self.batch().add_elements(&UPLINKS, &name_elements(new), None)
    }

    fn remove_uplinks(self) -> Batch {
        let former = self.before.uplinks.difference(&self.after.uplinks);
        self.batch().delete_elements(&UPLINKS, &name_elements(former))
    }

    /// An address is guarded only while its ports are in the table.
    fn of_open_ports(
        self,
        parts: &'static FamilyParts,
        changed: &[Vip],
    ) -> impl Iterator<Item = Batch> + use<'a> {
        let mut vips = changed.to_vec();
        vips.retain(|vip| vip.family() == parts.family);
        let (before, after) = (self.before, self.after);
        let add_ports = in_chunks(ports_only_in(after, before, vips.clone()))
            .map(move |ports| self.batch().add_elements(&parts.allowed, &ports, None));
        let guard = in_chunks(guarded_only_in(after, before, vips.clone()))
            .map(move |new| self.batch().add_elements(&parts.guarded, &new, Some(self.lifetime)));
        // They may have expired while this process was paused.
        let release = in_chunks(guarded_only_in(before, after, vips.clone()))
            .map(move |former| self.batch().delete_elements_if_present(&parts.guarded, &former));
        let remove_ports = in_chunks(ports_only_in(before, after, vips))
            .map(move |ports| self.batch().delete_elements(&parts.allowed, &ports));
        add_ports.chain(guard).chain(release).chain(remove_ports)
    }

    fn of_unconfirmed(self, parts: &'static FamilyParts) -> impl Iterator<Item = Batch> + use<'a> {
        let only_in = |rules: &'a FilterRules, other: &'a FilterRules| {
            let vips = rules.unconfirmed.difference(&other.unconfirmed);
            let of_family = vips.filter(|vip| vip.family() == parts.family);
            in_chunks(of_family.map(|vip| Element::from_address(vip.ip())))
        };
        let add = only_in(self.after, self.before).map(move |new| {
            self.batch().add_elements(&parts.unconfirmed, &new, Some(self.lifetime))
        });
        let remove = only_in(self.before, self.after).map(move |former| {
            self.batch().delete_elements_if_present(&parts.unconfirmed, &former)
        });
        add.chain(remove)
    }

    /// Chains never change: this adds new ones, points the ports to them, and deletes the former ones.
    fn of_restricted_ports(self, vip: Vip) -> Vec<Batch> {
        let parts = FamilyParts::of(vip.family());
        let (old, new) = (ClientChains::of(vip, self.before), ClientChains::of(vip, self.after));
        let mut steps = Vec::new();
        for (chain, restricted) in new.only_here(&old) {
            steps.push(self.add_chain(parts, chain, restricted));
        }
        let mut ports: BTreeSet<_> = old.by_port.keys().chain(new.by_port.keys()).collect();
        ports.retain(|port| old.by_port.get(port) != new.by_port.get(port));
        for ports in in_chunks(ports.into_iter().copied()) {
            let former = Vec::from_iter(old.gotos(&ports).into_iter().map(|(port, _)| port));
            let step = self
                .batch()
                .delete_elements(&parts.clients, &former)
                .add_gotos(&parts.clients, &new.gotos(&ports))
                .delete_elements(&parts.reset, &old.resets(&ports))
                .add_elements(&parts.reset, &new.resets(&ports), None);
            steps.push(step);
        }
        let address = [Element::from_address(vip.ip())];
        if old.by_name.is_empty() {
            steps.push(self.batch().add_elements(&parts.restricted, &address, Some(self.lifetime)));
        } else if new.by_name.is_empty() {
            steps.push(self.batch().delete_elements_if_present(&parts.restricted, &address));
        }
        for (chain, _) in old.only_here(&new) {
            steps.push(self.batch().delete_chain(chain).delete_set(chain));
        }
        steps
    }

    fn add_chain(self, parts: &FamilyParts, chain: &str, restricted: &RestrictedPorts) -> Batch {
        let ranges = Set::permanent(chain, 0, KeyType::address(parts.family));
        let rules = [
            parts.rule().in_set(saddr(parts.family), &ranges).accept(),
            Rule::new().goto(parts.outside_chain),
        ];
        self.batch()
            .add_interval_set(&ranges)
            .add_intervals(&ranges, &joined_ranges(parts.family, &restricted.clients))
            .add_chain(chain)
            .add_rules(chain, rules)
    }
}

fn name_elements<'a>(names: impl Iterator<Item = &'a InterfaceName>) -> Vec<Element> {
    names.map(|name| Element::from_interface_name(&name.0)).collect()
}

/// Returns those of `vips` that `rules` guard, and `other` do not.
fn guarded_only_in<'a>(
    rules: &'a FilterRules,
    other: &'a FilterRules,
    vips: Vec<Vip>,
) -> impl Iterator<Item = Element> {
    vips.into_iter()
        .filter(|vip| rules.open_ports.contains_key(vip) && !other.open_ports.contains_key(vip))
        .map(|vip| Element::from_address(vip.ip()))
}

/// Returns the ports of `vips` that `rules` list, and `other` do not.
fn ports_only_in<'a>(
    rules: &'a FilterRules,
    other: &'a FilterRules,
    vips: Vec<Vip>,
) -> impl Iterator<Item = Element> {
    vips.into_iter().flat_map(|vip| {
        let ports = rules.open_ports.get(&vip).into_iter().flat_map(|ports| ports.iter());
        let other_ports = other.open_ports.get(&vip);
        ports
            .filter(move |port| other_ports.is_none_or(|ports| !ports.contains(port)))
            .map(move |port| Element::with_service_port(vip.ip(), *port))
    })
}

fn in_chunks<T>(mut items: impl Iterator<Item = T>) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        let chunk: Vec<T> = items.by_ref().take(MAX_ELEMENTS_PER_STEP).collect();
        if chunk.is_empty() { None } else { Some(chunk) }
    })
}

/// The chains that judge the clients of one address. Each has a set of ranges with the same name.
struct ClientChains<'a> {
    vip: Vip,
    by_name: BTreeMap<String, &'a RestrictedPorts>,
    by_port: BTreeMap<ServicePort, String>,
}

impl<'a> ClientChains<'a> {
    fn of(vip: Vip, rules: &'a FilterRules) -> Self {
        let mut chains = Self { vip, by_name: BTreeMap::new(), by_port: BTreeMap::new() };
        for restricted in rules.restricted_ports.get(&vip).into_iter().flatten() {
            let Some(first_port) = restricted.ports.first() else { continue };
            let name = chain_name(vip, *first_port, restricted);
            chains.by_port.extend(restricted.ports.iter().map(|port| (*port, name.clone())));
            chains.by_name.insert(name, restricted);
        }
        chains
    }

    /// Returns the chains that `other` lacks.
    fn only_here(&self, other: &Self) -> impl Iterator<Item = (&String, &&'a RestrictedPorts)> {
        self.by_name.iter().filter(|(name, _)| !other.by_name.contains_key(*name))
    }

    /// Returns the entries of the map for those of `ports` that have a chain.
    fn gotos(&self, ports: &[ServicePort]) -> Vec<(Element, &str)> {
        let mut entries = Vec::new();
        for port in ports {
            if let Some(chain) = self.by_port.get(port) {
                entries.push((Element::with_service_port(self.vip.ip(), *port), chain.as_str()));
            }
        }
        entries
    }

    /// Returns those of `ports` whose clients get a reset.
    fn resets(&self, ports: &[ServicePort]) -> Vec<Element> {
        let mut elements = Vec::new();
        for port in ports.iter().filter(|port| port.protocol == Protocol::Tcp) {
            let restricted = self.by_port.get(port).and_then(|chain| self.by_name.get(chain));
            if restricted.is_some_and(|restricted| restricted.clients.is_empty()) {
                elements.push(Element::with_service_port(self.vip.ip(), *port));
            }
        }
        elements
    }
}

/// Other ranges give another name. Address and port belong to one Service, so no tenant can make up the name of another's chain.
fn chain_name(vip: Vip, port: ServicePort, restricted: &RestrictedPorts) -> String {
    let ranges = Vec::from_iter(restricted.clients.iter().map(ToString::to_string));
    let hash = hash64(ranges.join(",").as_bytes());
    let (protocol, port) = (protocol_number(port.protocol), port.port);
    format!("clients_{vip}_{protocol}_{port}_{hash:016x}").replace(':', "_")
}
