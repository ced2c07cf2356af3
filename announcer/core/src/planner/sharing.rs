//! Decides which Services may have a common address, and where it is announced: where the Service that had it first would be
//! alone. So a Service never moves or removes the address of another namespace, and never changes a group that others are in.

use crate::model::config::{Config, OwnershipMode};
use crate::model::eligible_service::{GroupIdentity, GroupKey, Placement};
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::vip_groups::EligibleNodes;
use crate::planner::groups::{default_group_key, requested_lease};
use crate::planner::state::PlannerState;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::annotations::{LEASE_NAME, SERVICE_INTERFACE};
use types::kubernetes::{Service, ServiceKey, ServicePort, TrafficPolicy};

/// Longest chain of namespaces that each use an address of the next.
const MAX_CHAIN_LEN: usize = 4;

/// A Service that may have its addresses, as far as it alone is concerned.
pub(super) struct Requester<'a> {
    pub(super) service: &'a Service,
    pub(super) vips: Vec<Vip>,
    /// The first of its DNS names in alphabetical order.
    pub(super) dns_name: Option<&'a String>,
    /// Its leased addresses, each with the interface that its lease requests.
    leased_interfaces: Vec<(Vip, Option<&'a str>)>,
    /// Nodes that may announce it; `None` without endpoints. It has its addresses all the same.
    pub(super) nodes: Option<EligibleNodes>,
    /// It needs an owner of its own for egress.
    has_egress: bool,
}

impl<'a> Requester<'a> {
    pub(super) fn new(
        service: &'a Service,
        vips: Vec<Vip>,
        nodes: Option<EligibleNodes>,
        all: &'a PlannerState,
    ) -> Self {
        let (features, has_egress) = (&all.features, all.common.cluster.places_for_egress(service));
        let leased_interfaces = features.leased_interfaces(&service.key, &vips);
        Self {
            service,
            vips,
            dns_name: features.dns_name(&service.key),
            leased_interfaces,
            nodes,
            has_egress,
        }
    }
}

impl<'a> Requester<'a> {
    const fn key(&self) -> &'a ServiceKey {
        &self.service.key
    }

    fn is_in_namespace_of(&self, other: &Self) -> bool {
        self.key().namespace == other.key().namespace
    }

    /// Returns its rank for `vip`; the lowest had it first. One that is known to have come later to any address stays behind,
    /// also when a DNS name takes both to a new one.
    fn rank(&self, vip: Vip) -> impl Ord + use<'a> {
        let service = self.service;
        (
            !service.is_first_holder_of(vip),
            !service.shared_addresses().is_empty(),
            service.created,
            self.key(),
        )
    }

    /// Returns whether its status has `vip` with all its ports.
    fn has_ports_on(&self, vip: Vip) -> bool {
        self.service.ingress.iter().find(|entry| entry.ip == vip.ip()).is_some_and(|entry| {
            let reported: BTreeSet<_> = entry.ports.iter().collect();
            self.service.ports.iter().all(|port| reported.contains(port))
        })
    }
}

/// Returns which of `users` had `vip` first. A namespace that has it in a status keeps it, also if that Service came later than
/// one that is gone or still waits.
fn first_user<'a, 'b>(vip: Vip, users: &[&'b Requester<'a>]) -> Option<&'b Requester<'a>> {
    let holder =
        users.iter().min_by_key(|user| (!user.service.has_in_status(vip), user.rank(vip)))?;
    users
        .iter()
        .copied()
        .filter(|user| user.is_in_namespace_of(holder))
        .min_by_key(|user| user.rank(vip))
}

/// Returns the addresses that several Services request, with these Services.
fn shared_addresses<'a, 'b>(requesters: &'b [Requester<'a>]) -> Vec<(Vip, Vec<&'b Requester<'a>>)> {
    let mut all: Vec<_> = requesters
        .iter()
        .flat_map(|requester| requester.vips.iter().map(move |vip| (*vip, requester)))
        .collect();
    all.sort_by_key(|(vip, _)| *vip);
    let shared = all.chunk_by(|one, other| one.0 == other.0).filter_map(|same| match same {
        [(vip, _), _, ..] => Some((*vip, same.iter().map(|(_, requester)| *requester).collect())),
        _ => None,
    });
    shared.collect()
}

/// Returns the Services that cannot have an address beside another one, with details. Who has it on that port keeps it. If
/// tenants are isolated, a namespace has an address on all ports.
pub(super) fn conflicts<'a>(
    requesters: &[Requester<'a>],
    is_isolated: bool,
) -> BTreeMap<&'a ServiceKey, String> {
    let mut shared = shared_addresses(requesters);
    for (vip, rivals) in &mut shared {
        rivals.sort_by_cached_key(|rival| {
            // Up to 0.2.0, a Service without endpoints kept its status while another one was served on its port.
            let is_reported = rival.service.has_in_status(*vip);
            let has_ports = rival.has_ports_on(*vip);
            (!has_ports, !is_reported, has_ports && rival.nodes.is_none(), rival.rank(*vip))
        });
        if let Some(first) = first_user(*vip, rivals).filter(|_| is_isolated) {
            rivals.sort_by_key(|rival| !rival.is_in_namespace_of(first));
        }
    }
    let mut refused = BTreeMap::new();
    // Those that lose to an address in use go first, so that they keep nobody from another one.
    for only_in_use in [true, false] {
        for (vip, rivals) in &shared {
            let mut users = AddressUsers::default();
            for rival in rivals {
                if refused.contains_key(rival.key()) {
                    continue;
                }
                match users.conflict(*vip, rival, is_isolated) {
                    Some(detail) => drop(refused.insert(rival.key(), detail)),
                    None if only_in_use && !rival.service.has_in_status(*vip) => {}
                    None => users.add(rival),
                }
            }
        }
    }
    refused
}

/// Services that have one address.
#[derive(Default)]
struct AddressUsers<'a> {
    first: Option<&'a ServiceKey>,
    by_port: BTreeMap<ServicePort, &'a ServiceKey>,
}

impl<'a> AddressUsers<'a> {
    fn add(&mut self, user: &Requester<'a>) {
        self.first.get_or_insert(user.key());
        self.by_port.extend(user.service.ports.iter().map(|port| (*port, user.key())));
    }

    fn conflict(&self, vip: Vip, rival: &Requester<'_>, is_isolated: bool) -> Option<String> {
        if is_isolated && self.first?.namespace != rival.key().namespace {
            return Some(format!(
                "{vip} is already used in another namespace, use another address"
            ));
        }
        rival.service.ports.iter().find_map(|port| {
            let other = self.by_port.get(port)?;
            Some(format!(
                "{vip}, {} port {} is already used by Service {other}, use another address or port",
                port.protocol, port.port
            ))
        })
    }
}

/// The Service that had a shared address first.
struct First<'a, 'b> {
    requester: &'b Requester<'a>,
    /// A Service of its namespace with this address has endpoints.
    is_announced: bool,
}

/// Services of one namespace that are connected by its addresses, and so move together.
#[derive(Default)]
struct Unit<'a, 'b> {
    members: Vec<&'b Requester<'a>>,
    /// A Service of another namespace whose address a member uses.
    host: Option<&'a ServiceKey>,
}

/// Who had which address first, and which Services move together.
struct Sharing<'a, 'b> {
    firsts: BTreeMap<Vip, First<'a, 'b>>,
    /// The lowest key of a unit stands for it.
    unit_of: UnionFind<&'a ServiceKey>,
}

/// Returns the placement of each of `requesters`, or why it has none.
pub(super) fn placements(
    requesters: &[Requester<'_>],
    resolver: &InterfaceResolver<'_>,
    config: &Config,
) -> Vec<Result<Placement, String>> {
    let mut sharing = Sharing::new(requesters);
    let mut units: BTreeMap<&ServiceKey, Unit<'_, '_>> = BTreeMap::new();
    for requester in requesters {
        let unit = units.entry(sharing.unit_of.find(&requester.key())).or_default();
        unit.members.push(requester);
        unit.host = unit.host.or_else(|| {
            sharing
                .firsts_in_other_namespaces(requester)
                .next()
                .map(|(_, first)| first.requester.key())
        });
    }
    let mut groups = sharing.group_keys_by_unit(&units, resolver, config);
    for _ in 0..MAX_CHAIN_LEN {
        for (key, host) in units.iter().filter_map(|(key, unit)| Some((*key, unit.host?))) {
            let of_host = groups.get(sharing.unit_of.find(&host)).cloned();
            groups.extend(of_host.map(|group| (key, group)));
        }
    }
    let placement = |requester: &Requester<'_>| {
        let unit = sharing.unit_of.root(requester.key());
        let group = groups.get(unit).cloned().unwrap_or_else(|| default_group_key(config));
        let is_elsewhere = |host: &First<'_, '_>| {
            groups.get(sharing.unit_of.root(host.requester.key())) != Some(&group)
        };
        if let Some((vip, host)) =
            sharing.firsts_in_other_namespaces(requester).find(|(_, host)| is_elsewhere(host))
        {
            return Err(format!(
                "cannot share {vip} with Service {}, because this Service's other addresses are in \
                 another VIP group: use another address",
                host.requester.key()
            ));
        }
        let mut shared = sharing.vips_others_had_first(requester).peekable();
        let ignored = shared.peek().and_then(|(vip, first)| {
            let annotation = ignored_annotation(requester, &group, resolver, config)?;
            Some(format!(
                "{annotation}: Service {} had {vip} first, and decides where it is announced",
                first.requester.key()
            ))
        });
        let announced_for_others =
            sharing.firsts_in_other_namespaces(requester).filter(|(_, host)| host.is_announced);
        Ok(Placement {
            restricts_nodes: units.get(unit).is_some_and(|unit| unit.host.is_none()),
            shared: shared.map(|(vip, _)| vip).collect(),
            of_other_namespaces: sharing
                .firsts_in_other_namespaces(requester)
                .map(|(vip, _)| vip)
                .collect(),
            announced_for_others: announced_for_others.map(|(vip, _)| vip).collect(),
            ignored,
            group,
        })
    };
    requesters.iter().map(placement).collect()
}

impl<'a, 'b> Sharing<'a, 'b> {
    fn new(requesters: &'b [Requester<'a>]) -> Self {
        let mut sharing = Self { firsts: BTreeMap::new(), unit_of: UnionFind::new() };
        for (vip, users) in shared_addresses(requesters) {
            let Some(requester) = first_user(vip, &users) else { continue };
            let mut is_announced = false;
            for user in users.iter().filter(|user| user.is_in_namespace_of(requester)) {
                sharing.unit_of.union(&user.key(), &requester.key());
                is_announced |= user.nodes.is_some();
            }
            sharing.firsts.insert(vip, First { requester, is_announced });
        }
        sharing
    }

    /// Returns the addresses of `requester` that another Service had first.
    fn vips_others_had_first(
        &self,
        requester: &Requester<'_>,
    ) -> impl Iterator<Item = (Vip, &First<'a, 'b>)> {
        let firsts = requester.vips.iter().filter_map(|vip| Some((*vip, self.firsts.get(vip)?)));
        firsts.filter(|(_, first)| first.requester.key() != requester.key())
    }

    /// Returns those of them that belong to another namespace.
    fn firsts_in_other_namespaces(
        &self,
        requester: &Requester<'_>,
    ) -> impl Iterator<Item = (Vip, &First<'a, 'b>)> {
        self.vips_others_had_first(requester)
            .filter(|(_, first)| first.requester.key().namespace != requester.key().namespace)
    }

    /// Returns the group that each unit asks for.
    fn group_keys_by_unit(
        &self,
        units: &BTreeMap<&'a ServiceKey, Unit<'a, 'b>>,
        resolver: &InterfaceResolver<'_>,
        config: &Config,
    ) -> BTreeMap<&'a ServiceKey, GroupKey> {
        let led = units.iter().filter_map(|(key, unit)| {
            let rank = |member: &&&Requester<'a>| {
                (
                    self.vips_others_had_first(member).next().is_some(),
                    member.service.created,
                    member.key(),
                )
            };
            Some((*key, unit, *unit.members.iter().min_by_key(rank)?))
        });
        // The pods of a Local Service decide the node, so it cannot be in a group with others.
        let is_local = |unit: &Unit<'_, '_>| {
            unit.members.iter().any(|member| member.service.traffic_policy == TrafficPolicy::Local)
        };
        let has_egress = |unit: &Unit<'_, '_>| unit.members.iter().any(|member| member.has_egress);
        let moves_alone = |unit: &Unit<'_, '_>, leader: &Requester<'_>| {
            let asks = config.ownership_mode == OwnershipMode::PerService
                || leader.service.options.dedicated_owner;
            is_local(unit)
                || has_egress(unit)
                || asks && named_group(leader.service, config).is_none()
        };
        // Namespaces may get different addresses of one name. Only one of them has the group of that name.
        let mut by_name = BTreeMap::new();
        for (_, unit, leader) in
            led.clone().filter(|(_, unit, leader)| unit.host.is_none() && moves_alone(unit, leader))
        {
            let Some(name) = leader.dns_name else { continue };
            let services = || unit.members.iter().map(|member| member.service);
            let has_group = services().any(|service| service.dns_group() == Some(name));
            let rank = (
                !has_group,
                services().all(|service| service.ingress.is_empty()),
                leader.service.created,
                leader.key(),
            );
            by_name.entry(name).and_modify(|known| *known = rank.min(*known)).or_insert(rank);
        }
        let group = |unit: &Unit<'a, 'b>, leader: &Requester<'a>| {
            let is_own = |vip: &&Vip| {
                self.firsts.get(vip).is_none_or(|first| first.requester.is_in_namespace_of(leader))
            };
            let lowest = unit.members.iter().flat_map(|member| &member.vips).filter(is_own).min();
            let name = leader.dns_name.filter(|name| {
                by_name
                    .get(name)
                    .is_some_and(|(.., first)| first.namespace == leader.key().namespace)
            });
            let identity = match moves_alone(unit, leader) {
                true => name
                    .cloned()
                    .map(GroupIdentity::DnsName)
                    .or(lowest.copied().map(GroupIdentity::Address)),
                false => named_group(leader.service, config),
            };
            let (_, default) = default_group_key(config);
            // A leased address belongs on the network of its server, whichever Service has asked there.
            let own = leader.service.interface.as_deref();
            let mut leased = unit.members.iter().flat_map(|member| &member.leased_interfaces);
            let leased = leased.find(|(vip, _)| leader.vips.contains(vip));
            let by_subnet = own.filter(|name| name.trim() == "auto");
            let interface = leased.map_or(own, |(_, name)| name.or(by_subnet));
            (resolver.requested_interface(interface, &leader.vips), identity.unwrap_or(default))
        };
        let is_elected = config.ownership_mode != OwnershipMode::AllNodes;
        led.map(|(key, unit, leader)| {
            // Its answers have to arrive at a node that knows where they belong.
            let is_elected = is_elected || config.hellos && has_egress(unit);
            (key, if is_elected { group(unit, leader) } else { default_group_key(config) })
        })
        .collect()
    }
}

/// Returns the group that the annotation of `service` names, if that can be used.
fn named_group(service: &Service, config: &Config) -> Option<GroupIdentity> {
    let lease = requested_lease(service).ok()??;
    let is_control_plane =
        config.control_plane.as_ref().is_some_and(|control_plane| control_plane.lease == lease);
    (!is_control_plane).then_some(GroupIdentity::Lease(lease))
}

/// Returns the annotation by which `requester` asks for another place than `group`.
fn ignored_annotation(
    requester: &Requester<'_>,
    group: &GroupKey,
    resolver: &InterfaceResolver<'_>,
    config: &Config,
) -> Option<&'static str> {
    let (interface, identity) = group;
    let requested =
        resolver.requested_interface(requester.service.interface.as_deref(), &requester.vips);
    if matches!(requested, InterfaceChoice::Named(_)) && requested != *interface {
        return Some(SERVICE_INTERFACE);
    }
    let is_elected = config.ownership_mode != OwnershipMode::AllNodes;
    named_group(requester.service, config)
        .filter(|named| is_elected && named != identity)
        .map(|_| LEASE_NAME)
}

/// Disjoint sets (union-find); each is represented by its lowest element.
#[derive(Debug)]
struct UnionFind<K>(BTreeMap<K, K>);

impl<K: Ord + Clone> UnionFind<K> {
    /// Creates an empty structure, in which every element is a set of its own.
    const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Merges the sets of both elements.
    fn union(&mut self, one: &K, other: &K) {
        let (one, other) = (self.find(one), self.find(other));
        if one != other {
            let (low, high) = if one < other { (one, other) } else { (other, one) };
            self.0.insert(high, low);
        }
    }

    /// Like [`Self::find`]; quick for an element that was found since the last union.
    fn root(&self, key: K) -> K {
        std::iter::successors(Some(&key), |child| self.0.get(child)).last().unwrap_or(&key).clone()
    }

    /// Returns the lowest element of the set that contains `key`.
    fn find(&mut self, key: &K) -> K {
        let mut visited = Vec::new();
        let mut root = key.clone();
        while let Some(lower) = self.0.get(&root) {
            visited.push(std::mem::replace(&mut root, lower.clone()));
        }
        for key in visited {
            self.0.insert(key, root.clone());
        }
        root
    }
}

#[cfg(test)]
mod tests;
