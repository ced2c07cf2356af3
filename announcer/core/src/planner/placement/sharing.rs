//! Decides which Services may have a common address, and where it is announced: where the Service that had it first would be
//! alone. So a Service never moves or removes the address of another namespace, and never changes a group that others are in.

use crate::model::announcement::Announcement;
use crate::model::config::{Config, OwnershipMode};
use crate::model::eligible_service::{GroupIdentity, GroupKey, Placement};
use crate::model::vip_groups::EligibleNodes;
use crate::planner::admission::control_plane_services::is_control_plane_address;
use crate::planner::placement::groups::{default_group_key, requested_lease};
use crate::planner::placement::subnet_choice::{SubnetChooser, SubnetRequest};
use crate::planner::state::{Inputs, PlannerState};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::annotations::{LEASE_NAME, SERVICE_INTERFACE};
use types::kubernetes::{Service, ServiceKey, ServicePort, TrafficPolicy};
use types::node_status::problem::NodeProblem;
use types::placement::known_pools::AnnouncedPool;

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
    /// Its addresses are those of the control plane. So are those of Services with a common one.
    is_on_control_plane: bool,
    /// Another controller writes its status, which therefore does not show that it had an address first.
    is_followed: bool,
    /// The pool of all its addresses, if that has announcement fields. So Services with a common address have the same.
    pool: Option<&'a Arc<AnnouncedPool>>,
}

impl<'a> Requester<'a> {
    pub(super) fn new(
        service: &'a Service,
        vips: Vec<Vip>,
        nodes: Option<EligibleNodes>,
        all: &'a PlannerState,
    ) -> Self {
        let features = &all.features;
        let has_egress = service.wants_egress();
        let pool = vips.first().and_then(|vip| all.common.cluster.pools.of(*vip));
        let leased_interfaces = features.leased_interfaces(&service.key, &vips);
        let is_on_control_plane =
            vips.iter().any(|vip| is_control_plane_address(*vip, service, &all.common));
        Self {
            service,
            vips,
            is_on_control_plane,
            is_followed: all.common.cluster.is_followed(service),
            dns_name: features.dns_name(&service.key),
            leased_interfaces,
            nodes,
            has_egress,
            pool,
        }
    }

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
            self.is_followed,
            !service.shared_addresses().is_empty(),
            // A backup and `kubectl vip cleanup` keep the record, but not the status.
            !service.has_in_status(vip) && !service.has_in_allocation_record(vip),
            service.created,
            self.key(),
        )
    }

    /// Returns whether its status has `vip` with all its ports.
    fn has_ports_on(&self, vip: Vip) -> bool {
        let Some(entry) = self.service.ingress.iter().find(|entry| entry.ip == vip.ip()) else {
            return false;
        };
        let reported: BTreeSet<_> = entry.ports.iter().collect();
        self.service.ports.iter().all(|port| reported.contains(port))
    }

    /// Returns its rank for the ports of `vip`; the lowest gets them. A Service that works keeps them, whatever its age.
    ///
    /// `listed` are the ports of `vip` in the statuses that nodes have written.
    fn port_rank(&self, vip: Vip, listed: &BTreeSet<ServicePort>) -> impl Ord + use<'a> {
        // Other controllers list no ports in the status, and leave an address there that was refused.
        let has_ports = if self.is_followed {
            !self.service.ports.iter().any(|port| listed.contains(port))
        } else {
            self.has_ports_on(vip)
        };
        let has_address = self.service.has_in_status(vip);
        // A Service without endpoints may still have a status that 0.2.0 has stored, while another one is served on its port.
        let may_be_outdated = has_ports && self.nodes.is_none();
        (!has_ports, !has_address, self.is_followed, may_be_outdated, self.rank(vip))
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
    // A sorted list instead of a map of lists: most addresses have one Service, and need no allocation.
    let mut requests: Vec<(Vip, &'b Requester<'a>)> = Vec::new();
    for requester in requesters {
        requests.extend(requester.vips.iter().map(|vip| (*vip, requester)));
    }
    requests.sort_by_key(|(vip, _)| *vip);
    let mut shared = Vec::new();
    for same_vip in requests.chunk_by(|(one, _), (other, _)| one == other) {
        if let [(vip, _), _, ..] = same_vip {
            let users = same_vip.iter().map(|(_, requester)| *requester).collect();
            shared.push((*vip, users));
        }
    }
    shared
}

/// Returns the Services that cannot have an address beside another one, with details. Who has it on that port keeps it. If
/// tenants are isolated, a namespace has an address on all ports.
pub(super) fn conflicts<'a>(
    requesters: &[Requester<'a>],
    is_isolated: bool,
) -> BTreeMap<&'a ServiceKey, NodeProblem> {
    let mut shared = shared_addresses(requesters);
    for (vip, rivals) in &mut shared {
        let ours = rivals.iter().filter(|rival| !rival.is_followed);
        let entries = ours.flat_map(|rival| &rival.service.ingress).filter(|it| it.ip == vip.ip());
        let listed = entries.flat_map(|entry| entry.ports.iter().copied()).collect();
        rivals.sort_by_cached_key(|rival| rival.port_rank(*vip, &listed));
        // The namespace that had the address first keeps it, even if its ports have changed.
        if is_isolated && let Some(first) = first_user(*vip, rivals) {
            rivals.sort_by_key(|rival| !rival.is_in_namespace_of(first));
        }
    }
    let mut refused = BTreeMap::new();
    // First refuse the Services that lose an address to one that already uses it, so that they do not keep
    // other Services from their remaining addresses.
    for only_in_use in [true, false] {
        for (vip, rivals) in &shared {
            let mut users = AddressUsers::default();
            for rival in rivals {
                if refused.contains_key(rival.key()) {
                    continue;
                }
                if let Some(problem) = users.conflict(*vip, rival, is_isolated) {
                    refused.insert(rival.key(), problem);
                } else if !only_in_use || rival.service.has_in_status(*vip) {
                    users.add(rival);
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

    fn conflict(&self, vip: Vip, rival: &Requester<'_>, is_isolated: bool) -> Option<NodeProblem> {
        let first = self.first?;
        if is_isolated && first.namespace != rival.key().namespace {
            return Some(NodeProblem::not_announced(
                format!("{vip} is already used in another namespace"),
                "use another address",
            ));
        }
        for port in rival.service.ports.iter() {
            if let Some(other) = self.by_port.get(port) {
                return Some(NodeProblem::not_announced(
                    format!(
                        "{vip}, {} port {} is already used by Service {other}",
                        port.protocol, port.port
                    ),
                    "use another address or port",
                ));
            }
        }
        None
    }
}

/// The Service that had a shared address first.
struct First<'a, 'b> {
    requester: &'b Requester<'a>,
    /// A Service of its namespace with this address has endpoints.
    is_announced: bool,
}

/// Services of one namespace that are connected by its addresses, and so move together.
struct Unit<'a, 'b> {
    members: Vec<&'b Requester<'a>>,
    /// The member whose annotations count.
    leader: &'b Requester<'a>,
    /// A Service of another namespace whose address a member uses.
    host: Option<&'a ServiceKey>,
}

/// Units by the lowest key of their members.
type Units<'a, 'b> = BTreeMap<&'a ServiceKey, Unit<'a, 'b>>;

impl<'a, 'b> Unit<'a, 'b> {
    fn has_egress(&self) -> bool {
        self.members.iter().any(|member| member.has_egress)
    }

    fn announcement(&self, config: &Config) -> Announcement {
        if self.leader.is_on_control_plane {
            return Announcement::of_control_plane();
        }
        Announcement::resolve(config, self.leader.pool, self.has_egress())
    }

    /// Returns whether it has a group of its own.
    fn moves_alone(&self, config: &Config) -> bool {
        let is_local =
            self.members.iter().any(|member| member.service.traffic_policy == TrafficPolicy::Local);
        // Its pods decide the node, so it cannot be in a group with others.
        if is_local || self.has_egress() {
            return true;
        }
        let service = self.leader.service;
        // A Lease name is a request to move with others, and goes before an election for each Service.
        if named_group(service, config).is_some() {
            return false;
        }
        self.announcement(config).ownership == OwnershipMode::PerService
            || service.options.dedicated_owner
    }

    /// Returns its rank for the group of the DNS name `name`; the lowest gets it. A new Service must not rename, and so move,
    /// the group of one that is announced.
    fn dns_group_rank(&self, name: &str) -> impl Ord + use<'a, 'b> {
        let has_group = self
            .members
            .iter()
            .any(|member| member.service.dns_group().is_some_and(|group| group == name));
        let has_address = self.members.iter().any(|member| !member.service.ingress.is_empty());
        (!has_group, !has_address, self.leader.service.created, self.leader.key())
    }

    /// Returns what decides the subnet of its owner.
    fn subnet_request<'r>(&'r self, announcement: &'r Announcement) -> SubnetRequest<'r> {
        let members = self.members.iter().map(|member| (&member.vips[..], member.nodes.as_ref()));
        SubnetRequest {
            announcement,
            interface: self.requested_interface(),
            leader_vips: &self.leader.vips,
            members: members.collect(),
        }
    }

    /// Returns the interface that it asks for.
    fn requested_interface(&self) -> Option<&'a str> {
        let annotated = self.leader.service.interface.as_deref();
        let mut leased = self.members.iter().flat_map(|member| &member.leased_interfaces);
        let Some((_, of_lease)) = leased.find(|(vip, _)| self.leader.vips.contains(vip)) else {
            return annotated;
        };
        // A leased address belongs on the network of its server, whichever Service has asked there.
        if of_lease.is_some() {
            return *of_lease;
        }
        // "auto" finds that network by its subnet. Any other name could lead away from it.
        annotated.filter(|name| name.trim() == "auto")
    }
}

/// The group of a unit, and how that is announced.
#[derive(Clone)]
struct UnitGroup {
    key: GroupKey,
    announcement: Announcement,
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
    subnets: &mut SubnetChooser<'_, '_>,
    inputs: &Inputs<'_>,
) -> Vec<Result<Placement, NodeProblem>> {
    let mut sharing = Sharing::new(requesters);
    let units = sharing.units(requesters);
    let mut groups = sharing.groups_by_unit(&units, subnets, inputs.config);
    sharing.follow_hosts(&units, &mut groups);
    requesters
        .iter()
        .map(|requester| sharing.placement(requester, &units, &groups, inputs))
        .collect()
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

    /// Sorts `requesters` into units.
    fn units(&mut self, requesters: &'b [Requester<'a>]) -> Units<'a, 'b> {
        let mut units: Units<'a, 'b> = BTreeMap::new();
        for requester in requesters {
            let key = self.unit_of.find(&requester.key());
            let unit = units.entry(key).or_insert(Unit {
                members: Vec::new(),
                leader: requester,
                host: None,
            });
            unit.members.push(requester);
            if self.leader_rank(requester) < self.leader_rank(unit.leader) {
                unit.leader = requester;
            }
            if unit.host.is_none()
                && let Some((_, first)) = self.firsts_in_other_namespaces(requester).next()
            {
                unit.host = Some(first.requester.key());
            }
        }
        units
    }

    /// Returns the rank of `member` in its unit; the lowest leads. One that has joined an address must not move it, even if it
    /// is older.
    fn leader_rank(&self, member: &Requester<'a>) -> impl Ord + use<'a, 'b> {
        let has_joined = self.vips_others_had_first(member).next().is_some();
        (has_joined, member.service.created, member.key())
    }

    /// Returns the group that each unit asks for.
    fn groups_by_unit(
        &self,
        units: &Units<'a, 'b>,
        subnets: &mut SubnetChooser<'_, '_>,
        config: &Config,
    ) -> BTreeMap<&'a ServiceKey, UnitGroup> {
        let dns_holders = dns_group_holders(units, config);
        let mut groups = BTreeMap::new();
        for (key, unit) in units {
            let announcement = unit.announcement(config);
            // All nodes announce it, or none. The owner of the default group only writes its status.
            if !announcement.has_owner() {
                groups.insert(*key, UnitGroup { key: default_group_key(config), announcement });
                continue;
            }
            let interface = subnets.choose(&unit.subnet_request(&announcement));
            let identity = if unit.moves_alone(config) {
                self.own_identity(unit, &dns_holders)
            } else {
                named_group(unit.leader.service, config)
            };
            let (_, default_identity) = default_group_key(config);
            let group_key = (interface, identity.unwrap_or(default_identity));
            groups.insert(*key, UnitGroup { key: group_key, announcement });
        }
        groups
    }

    /// Returns what the group of a unit that moves alone is named after; `None` if it has only addresses of other namespaces.
    fn own_identity(
        &self,
        unit: &Unit<'a, 'b>,
        dns_holders: &BTreeMap<&str, &Unit<'a, 'b>>,
    ) -> Option<GroupIdentity> {
        // Nodes may see different addresses of a name for a moment, and still must agree on the group.
        if let Some(name) = unit.leader.dns_name
            && let Some(holder) = dns_holders.get(name.as_str())
            && holder.leader.is_in_namespace_of(unit.leader)
            && holder.leader.pool == unit.leader.pool
        {
            return Some(GroupIdentity::DnsName(name.clone()));
        }
        // An address of another namespace may be the name of a group of that namespace.
        let vips = unit.members.iter().flat_map(|member| member.vips.iter().copied());
        let lowest = vips.filter(|vip| self.belongs_to_namespace_of(*vip, unit.leader)).min()?;
        Some(GroupIdentity::Address(lowest))
    }

    fn belongs_to_namespace_of(&self, vip: Vip, user: &Requester<'a>) -> bool {
        self.firsts.get(&vip).is_none_or(|first| first.requester.is_in_namespace_of(user))
    }

    /// Moves each unit that uses an address of another namespace into the group of that address, which has only one owner.
    fn follow_hosts(
        &self,
        units: &Units<'a, 'b>,
        groups: &mut BTreeMap<&'a ServiceKey, UnitGroup>,
    ) {
        // A host may have a host itself, and they may form a cycle.
        for _ in 0..MAX_CHAIN_LEN {
            for (key, unit) in units {
                let Some(host) = unit.host else { continue };
                if let Some(group) = groups.get(self.unit_of.root(host)).cloned() {
                    groups.insert(*key, group);
                }
            }
        }
    }

    /// Returns the placement of `requester`, or why it has none.
    fn placement(
        &self,
        requester: &Requester<'a>,
        units: &Units<'a, 'b>,
        groups: &BTreeMap<&'a ServiceKey, UnitGroup>,
        inputs: &Inputs<'_>,
    ) -> Result<Placement, NodeProblem> {
        let unit_key = self.unit_of.root(requester.key());
        let group = groups.get(unit_key).cloned().unwrap_or_else(|| UnitGroup {
            key: default_group_key(inputs.config),
            announcement: Announcement::by_settings(inputs.config),
        });

        let mut of_other_namespaces = Vec::new();
        let mut announced_for_others = Vec::new();
        for (vip, first) in self.firsts_in_other_namespaces(requester) {
            let host = first.requester.key();
            // A Service is in one group, and must not join two groups of other namespaces into one.
            if groups.get(self.unit_of.root(host)).is_none_or(|of_host| of_host.key != group.key) {
                return Err(NodeProblem::not_announced(
                    format!(
                        "cannot share {vip} with Service {host}, because this Service's other addresses are in another VIP group"
                    ),
                    "use another address",
                ));
            }
            of_other_namespaces.push(vip);
            if first.is_announced {
                announced_for_others.push(vip);
            }
        }

        let mut ignored = None;
        if let Some((vip, first)) = self.vips_others_had_first(requester).next()
            && let Some(annotation) = ignored_annotation(requester, &group, inputs)
        {
            ignored = Some(format!(
                "{annotation}: Service {} had {vip} first, and decides where it is announced",
                first.requester.key()
            ));
        }
        Ok(Placement {
            group: group.key,
            announcement: group.announcement,
            // Its pods must not move the address of another namespace.
            restricts_nodes: units.get(unit_key).is_some_and(|unit| unit.host.is_none()),
            shared: self.vips_others_had_first(requester).map(|(vip, _)| vip).collect(),
            of_other_namespaces,
            announced_for_others,
            ignored,
        })
    }
}

/// Returns for each DNS name the unit whose namespace has the group of that name. Namespaces may get different addresses of one
/// name, and must not move each other's.
fn dns_group_holders<'a, 'b, 'u>(
    units: &'u Units<'a, 'b>,
    config: &Config,
) -> BTreeMap<&'a str, &'u Unit<'a, 'b>> {
    let mut holders: BTreeMap<&str, &Unit<'a, 'b>> = BTreeMap::new();
    for unit in units.values() {
        let Some(name) = unit.leader.dns_name else { continue };
        // Its group is named after something else.
        if unit.host.is_some() || !unit.moves_alone(config) {
            continue;
        }
        let holder = holders.entry(name.as_str()).or_insert(unit);
        if unit.dns_group_rank(name) < holder.dns_group_rank(name) {
            *holder = unit;
        }
    }
    holders
}

/// Returns the group that the annotation of `service` names, if that can be used.
fn named_group(service: &Service, config: &Config) -> Option<GroupIdentity> {
    let Ok(Some(lease)) = requested_lease(service) else { return None };
    // A Service must not compete for the Lease of the control plane.
    if let Some(control_plane) = &config.control_plane
        && control_plane.lease == lease
    {
        return None;
    }
    Some(GroupIdentity::Lease(lease))
}

/// Returns the annotation by which `requester` asks for another place than `group`.
fn ignored_annotation(
    requester: &Requester<'_>,
    group: &UnitGroup,
    inputs: &Inputs<'_>,
) -> Option<&'static str> {
    let Inputs { config, resolver, .. } = inputs;
    let (interface, identity) = &group.key;
    let requested = resolver.requested_interface(
        &group.announcement,
        requester.service.interface.as_deref(),
        &requester.vips,
    );
    if let Some(name) = requested.requested_name()
        && interface.requested_name() != Some(name)
    {
        return Some(SERVICE_INTERFACE);
    }
    // Without an election a Lease name has no effect on any Service.
    if !group.announcement.has_owner() {
        return None;
    }
    if named_group(requester.service, config)? != *identity {
        return Some(LEASE_NAME);
    }
    None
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
        let one = self.find(one);
        let other = self.find(other);
        match one.cmp(&other) {
            Ordering::Less => {
                self.0.insert(other, one);
            }
            Ordering::Greater => {
                self.0.insert(one, other);
            }
            Ordering::Equal => {}
        }
    }

    /// Like [`Self::find`]; quick for an element that was found since the last union.
    fn root(&self, key: K) -> K {
        let mut root = key;
        while let Some(lower) = self.0.get(&root) {
            root = lower.clone();
        }
        root
    }

    /// Returns the lowest element of the set that contains `key`.
    fn find(&mut self, key: &K) -> K {
        let mut visited = Vec::new();
        let mut root = key.clone();
        while let Some(lower) = self.0.get(&root) {
            visited.push(root);
            root = lower.clone();
        }
        // The next search for any of them takes one step.
        for key in visited {
            self.0.insert(key, root.clone());
        }
        root
    }
}

#[cfg(test)]
mod tests;
