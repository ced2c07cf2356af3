//! Assigns Services to the VIP groups that this node is a candidate for.

use crate::cluster_id::group_name_suffix;
use crate::dhcp::planning::HolderGroup;
use crate::model::announcement::Announcement;
use crate::model::candidates::Candidates;
use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, GroupIdentity, GroupKey};
use crate::model::hello::{GroupId, GroupName};
use crate::model::interface::{Interface, InterfaceName};
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::peer_vip::PeerVipState;
use crate::model::problems::NodeError;
use crate::model::state::State;
use crate::model::vip_groups::{EligibleNodes, VipGroup, VipGroups};
use crate::planner::placement::eligible_nodes;
use crate::planner::state::Inputs;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Vip, is_dns_label};
use types::kubernetes::{
    NodeHealth, NodeName, ObjectKey, Role, Service, ServiceKey, TrafficPolicy,
};

/// VIP groups that this node is a candidate for.
#[derive(Debug, Default)]
pub(crate) struct PlannedGroups {
    /// Groups by interface.
    pub(crate) by_interface: BTreeMap<InterfaceName, Arc<VipGroups>>,
    /// Names of the groups that stand for all of them, even without a usable interface.
    pub(crate) candidate_for: BTreeMap<Role, GroupName>,
    /// Group of the control-plane address.
    pub(crate) control_plane: Option<(InterfaceName, GroupId)>,
    /// Outside a cluster, the group of each VIP in the order of the configuration.
    pub(crate) peer_vips: Vec<(GroupId, PeerVipState)>,
    /// Interfaces that the configuration needs, whatever Services request.
    pub(crate) required: BTreeSet<InterfaceName>,
    /// Gateways of the pools whose groups are on an interface.
    pub(crate) pool_gateways: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    /// Problems of interfaces.
    pub(crate) node_errors: BTreeSet<NodeError>,
}

impl PlannedGroups {
    /// Returns the name of an interface that the configuration needs, and records its problems.
    pub(super) fn record_interface(
        &mut self,
        interface: Result<&Interface, NodeError>,
    ) -> Option<InterfaceName> {
        match interface {
            Ok(Interface { name: interface_name, carrier, .. }) => {
                if !carrier {
                    self.node_errors.insert(NodeError::InterfaceDown(interface_name.0.clone()));
                }
                self.required.insert(interface_name.clone());
                Some(interface_name.clone())
            }
            Err(error) => {
                self.node_errors.insert(error);
                None
            }
        }
    }

    /// The same for an interface that only Services request. Its problems must not make the node unready.
    fn record_requested_interface(
        &mut self,
        interface: Result<&Interface, NodeError>,
    ) -> Option<InterfaceName> {
        let mut recorded = Self::default();
        let name = recorded.record_interface(interface);
        for error in recorded.node_errors {
            if error.is_blocking() {
                self.node_errors.insert(NodeError::RequestedInterfaceUnusable(Box::new(error)));
            } else {
                self.node_errors.insert(error);
            }
        }
        name
    }

    /// Adds the group whose owner holds the DHCP leases without an address on the interface `name`: the owner of the default group
    /// may lack it.
    pub(crate) fn add_for_dhcp(&mut self, name: &str, inputs: &Inputs<'_>) -> HolderGroup {
        let Inputs { state, config, resolver, .. } = inputs;
        let announcement = Announcement::by_settings(config);
        let choice = resolver.requested_interface(&announcement, Some(name), &[]);
        if choice == InterfaceChoice::Default || !announcement.has_owner() {
            return HolderGroup::Unspecified;
        }
        let Ok(interface) = resolver.interface(&choice) else {
            return HolderGroup::InterfaceMissing;
        };
        // Nodes of the last release elect the holder of the leases under this name, too. With another there would be two.
        let ObjectKey { namespace, name } = &config.services_lease;
        let identity =
            GroupIdentity::Lease(ObjectKey::new(Arc::clone(namespace), format!("{name}/dhcp")));
        let group = empty_group(group_name(&choice, &identity, state), announcement.is_routed());
        let id = self.add(interface.name.clone(), group);
        HolderGroup::Group(interface.name.clone(), id)
    }

    /// Adds a group.
    pub(crate) fn add(&mut self, interface: InterfaceName, group: VipGroup) -> GroupId {
        let id = GroupId::from(&group.name);
        let groups = self.by_interface.entry(interface).or_default();
        Arc::make_mut(groups).insert(id, Arc::new(group));
        id
    }
}

/// Returns the group of all Services without a group of their own, if it has a usable interface. It exists even when
/// empty: its owner writes the statuses that no other owner writes.
pub(crate) fn default_group(inputs: &Inputs<'_>) -> Option<(InterfaceName, GroupId)> {
    let Inputs { state, config, resolver, .. } = inputs;
    let interface = resolver.interface(&InterfaceChoice::Default).ok()?;
    Some((interface.name.clone(), PlacedGroup::default_group(state, config).id))
}

/// Returns whether this node owns that group.
pub(crate) fn owns_default_group(inputs: &Inputs<'_>) -> bool {
    let group = default_group(inputs);
    group
        .is_some_and(|(interface, id)| inputs.state.ownership.owned_group(&interface, id).is_some())
}

pub(super) fn default_group_key(config: &Config) -> GroupKey {
    (InterfaceChoice::Default, GroupIdentity::Lease(config.services_lease.clone()))
}

/// VIP groups of Services. They are kept between plans, so that a changed Service does not cost a look at all others.
#[derive(Debug, Default)]
pub(crate) struct ServiceGroups {
    by_choice: BTreeMap<InterfaceChoice, Arc<VipGroups>>,
    members: BTreeMap<ServiceKey, Member>,
    /// Members that only some nodes may announce.
    restricted: BTreeSet<(GroupId, ServiceKey)>,
    /// Candidates for the groups of pools and subnets. When they change, all their Services are planned again.
    candidates: BTreeMap<InterfaceChoice, Arc<Candidates>>,
}

/// Membership of a Service in a group.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Member {
    group: Arc<PlacedGroup>,
    vips: Vec<Vip>,
    is_restricted: bool,
}

/// Name of a group and its interface.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PlacedGroup {
    choice: InterfaceChoice,
    name: GroupName,
    id: GroupId,
    routed: bool,
}

impl PlacedGroup {
    fn new(key: GroupKey, announcement: &Announcement, state: &State) -> Self {
        let (choice, identity) = key;
        let name = group_name(&choice, &identity, state);
        Self { choice, id: GroupId::from(&name), name, routed: announcement.is_routed() }
    }

    fn default_group(state: &State, config: &Config) -> Self {
        Self::new(default_group_key(config), &Announcement::by_settings(config), state)
    }
}

impl ServiceGroups {
    /// Replaces the memberships of `services` by those of the ones that are `announced`, and tells these their groups.
    pub(crate) fn update(
        &mut self,
        services: &BTreeSet<ServiceKey>,
        announced: &mut [EligibleService<'_>],
        inputs: &Inputs<'_>,
    ) {
        let Inputs { state, config, resolver, .. } = inputs;
        let default_group = Arc::new(PlacedGroup::default_group(state, config));
        // It exists without Services, too: its owner writes the statuses that no other owner writes.
        if self.by_choice.is_empty() {
            self.group_mut(&default_group);
        }
        let mut placed_groups: BTreeMap<GroupKey, Arc<PlacedGroup>> = BTreeMap::new();
        let mut members = BTreeMap::new();
        let mut new_candidates = BTreeMap::new();
        for eligible in announced.iter_mut().filter(|eligible| eligible.has_owner()) {
            let new = |key: &GroupKey| {
                Arc::new(PlacedGroup::new(key.clone(), eligible.announcement(), state))
            };
            let key = eligible.placement.group.clone();
            let group = placed_groups.entry(key).or_insert_with_key(new).clone();
            let interface = resolver.interface(&group.choice).ok();
            eligible.group = interface.map(|interface| (interface.name.clone(), group.id));
            if let Some(candidates) = &eligible.candidates {
                new_candidates.insert(group.choice.clone(), Arc::clone(candidates));
            }
            // A Service that follows another namespace has no say in the owner.
            let is_restricted =
                eligible.placement.restricts_nodes && eligible.eligible_nodes != EligibleNodes::All;
            let member = Member { group, vips: eligible.vips().collect(), is_restricted };
            members.insert(eligible.service.key.clone(), member);
        }
        for (choice, candidates) in new_candidates {
            // Equal candidates are kept, so that a new group shares them with the older ones.
            if self.candidates.get(&choice) != Some(&candidates) {
                self.candidates.insert(choice, candidates);
            }
        }
        self.replace_members(services, members, &default_group, state);
        // Candidates change without any membership, as by an edit of a BGP peer.
        for group in placed_groups.values() {
            if self.candidates.contains_key(&group.choice) {
                self.update_nodes(group, &default_group, state);
            }
        }
    }

    fn replace_members(
        &mut self,
        services: &BTreeSet<ServiceKey>,
        members: BTreeMap<ServiceKey, Member>,
        default_group: &PlacedGroup,
        state: &State,
    ) {
        let mut changed_groups: BTreeSet<Arc<PlacedGroup>> = BTreeSet::new();
        for key in services {
            let Some(known) = self.members.get(key) else { continue };
            // An unchanged group stays shared with the last plan, and is not copied.
            if members.get(key) == Some(known) {
                continue;
            }
            let Some(Member { group, vips, .. }) = self.members.remove(key) else { continue };
            let vip_group = self.group_mut(&group);
            vip_group.services.remove(key);
            for vip in &vips {
                vip_group.vips.remove(vip);
            }
            self.restricted.remove(&(group.id, key.clone()));
            changed_groups.insert(group);
        }
        for (key, member) in members {
            let is_known = self.members.contains_key(&key);
            // Its endpoints may have moved, even if its membership is the same.
            if member.is_restricted {
                self.restricted.insert((member.group.id, key.clone()));
                changed_groups.insert(Arc::clone(&member.group));
            }
            // A Service that has left may have shared addresses with others of its group.
            if !is_known || changed_groups.contains(&member.group) {
                let vip_group = self.group_mut(&member.group);
                vip_group.vips.extend(&member.vips);
                vip_group.services.insert(key.clone());
            }
            if !is_known {
                self.members.insert(key, member);
            }
        }
        for group in &changed_groups {
            self.update_nodes(group, default_group, state);
        }
    }

    /// Returns the group, which is created if it is missing.
    fn group_mut(&mut self, group: &PlacedGroup) -> &mut VipGroup {
        let groups = self.by_choice.entry(group.choice.clone()).or_default();
        let vip_group = Arc::make_mut(groups)
            .entry(group.id)
            .or_insert_with(|| Arc::new(empty_group(group.name.clone(), group.routed)));
        Arc::make_mut(vip_group)
    }

    /// Computes which nodes may own `group`. Removes it if it is empty.
    fn update_nodes(&mut self, group: &PlacedGroup, default_group: &PlacedGroup, state: &State) {
        let first = (group.id, ServiceKey::new("", ""));
        let restricted = self.restricted.range(first..).take_while(|(id, _)| *id == group.id);
        let services = restricted.filter_map(|(_, key)| state.cluster.service(key));
        let of_members = services.filter_map(|service| eligible_nodes(service, state));
        let (nodes, preferred_nodes) = match self.candidates.get(&group.choice) {
            Some(candidates) => {
                (common_candidates(of_members, candidates), Arc::clone(&candidates.preferred))
            }
            None => (common_nodes(of_members), Arc::default()),
        };
        let groups = self.by_choice.get(&group.choice);
        let Some(known) = groups.and_then(|groups| groups.get(&group.id)) else { return };
        if !known.services.is_empty() || group == default_group {
            // Changing a group copies it.
            if known.nodes != nodes || known.preferred_nodes != preferred_nodes {
                let vip_group = self.group_mut(group);
                vip_group.nodes = nodes;
                vip_group.preferred_nodes = preferred_nodes;
            }
            return;
        }
        if let Entry::Occupied(mut on_interface) = self.by_choice.entry(group.choice.clone()) {
            Arc::make_mut(on_interface.get_mut()).remove(&group.id);
            if on_interface.get().is_empty() {
                on_interface.remove();
                self.candidates.remove(&group.choice);
            }
        }
    }

    /// Returns the group of a Service, whose owner also holds its DHCP lease.
    pub(crate) fn group_of(
        &self,
        service: &ServiceKey,
        resolver: &InterfaceResolver<'_>,
    ) -> HolderGroup {
        let Some(member) = self.members.get(service) else { return HolderGroup::Unspecified };
        match resolver.interface(&member.group.choice) {
            Ok(interface) => HolderGroup::Group(interface.name.clone(), member.group.id),
            Err(_) => HolderGroup::InterfaceMissing,
        }
    }

    /// Returns all groups that have a usable interface.
    pub(crate) fn to_planned_groups(&self, inputs: &Inputs<'_>) -> PlannedGroups {
        let Inputs { state, config, resolver, .. } = inputs;
        let mut planned = PlannedGroups::default();
        let default_group = PlacedGroup::default_group(state, config);
        planned.candidate_for.insert(Role::Services, default_group.name);
        for (choice, groups) in &self.by_choice {
            let interface = match choice {
                InterfaceChoice::Default => planned.record_interface(resolver.interface(choice)),
                // The groups stay in the plan: this node may have to hand one over, or have pods that use its address.
                _ if !resolver.is_expected_here(choice) => {
                    resolver.interface(choice).ok().map(|interface| interface.name.clone())
                }
                _ => planned.record_requested_interface(resolver.interface(choice)),
            };
            let Some(interface) = interface else { continue };
            // Routed groups are elected on the interface for Services, wherever the gateway is.
            if let Some(pool) = choice.pool()
                && groups.values().any(|group| !group.routed)
            {
                for gateway in &pool.announcement.gateways {
                    planned
                        .pool_gateways
                        .entry(interface.clone())
                        .or_default()
                        .insert(gateway.addr());
                }
            }
            match planned.by_interface.entry(interface) {
                Entry::Vacant(vacant) => {
                    vacant.insert(Arc::clone(groups));
                }
                // Several choices can lead to one interface, such as its name and its subnet.
                Entry::Occupied(mut known) => {
                    let more = groups.iter().map(|(id, group)| (*id, Arc::clone(group)));
                    Arc::make_mut(known.get_mut()).extend(more);
                }
            }
        }
        planned
    }
}

fn empty_group(name: GroupName, routed: bool) -> VipGroup {
    VipGroup {
        name,
        vips: BTreeSet::new(),
        nodes: EligibleNodes::All,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::Services,
        routed,
    }
}

/// Returns the name of a group. It includes the interface unless that is the default one, and the cluster, because
/// other clusters on the segment use the same Lease names. An address is unique in both respects.
fn group_name(choice: &InterfaceChoice, identity: &GroupIdentity, state: &State) -> GroupName {
    let cluster = group_name_suffix(state.cluster.uid());
    GroupName(match identity {
        GroupIdentity::Lease(lease) => format!("lease:{lease}{choice}{cluster}"),
        GroupIdentity::DnsName(name) => format!("dns:{name}"),
        GroupIdentity::Address(vip) => format!("vip:{vip}"),
    })
}

/// Like [`common_nodes`], among `candidates` alone. There may be none.
fn common_candidates(
    all: impl Iterator<Item = EligibleNodes>,
    candidates: &Candidates,
) -> EligibleNodes {
    // A node that has pods of all members and is no candidate must not hide the candidates that have some.
    let restricted = all.map(|nodes| match nodes {
        EligibleNodes::Only(_) => candidates.restrict(nodes),
        EligibleNodes::All | EligibleNodes::Preferred(_) => nodes,
    });
    candidates.restrict(common_nodes(restricted))
}

/// Returns the nodes that may own all members; if there is none, those that may own at least one.
fn common_nodes(all: impl Iterator<Item = EligibleNodes>) -> EligibleNodes {
    let mut required = Vec::new();
    let mut preferred = BTreeSet::new();
    for member_nodes in all {
        match member_nodes {
            EligibleNodes::All => {}
            EligibleNodes::Only(nodes) => required.push(Arc::unwrap_or_clone(nodes)),
            EligibleNodes::Preferred(nodes) => preferred.extend(nodes),
        }
    }
    // A preference counts only if no member needs a pod on the owner.
    if required.is_empty() {
        if preferred.is_empty() {
            return EligibleNodes::All;
        }
        return EligibleNodes::Preferred(preferred);
    }
    let common = nodes_in_all(&required);
    if common.is_empty() {
        // An owner that serves some members is better than none. The others get a warning.
        return EligibleNodes::Only(Arc::new(nodes_in_any(&required)));
    }
    EligibleNodes::Only(Arc::new(common))
}

/// Returns the nodes that all `members` have, each with its worst health: it has to serve them all.
fn nodes_in_all(members: &[BTreeMap<NodeName, NodeHealth>]) -> BTreeMap<NodeName, NodeHealth> {
    let Some((first, others)) = members.split_first() else { return BTreeMap::new() };
    let mut common = first.clone();
    for nodes in others {
        common.retain(|node, _| nodes.contains_key(node));
        for (node, health) in nodes {
            if let Some(worst) = common.get_mut(node) {
                *worst = (*worst).max(*health);
            }
        }
    }
    common
}

/// Returns the nodes that any of `members` has, each with its best health.
fn nodes_in_any(members: &[BTreeMap<NodeName, NodeHealth>]) -> BTreeMap<NodeName, NodeHealth> {
    let mut any: BTreeMap<NodeName, NodeHealth> = BTreeMap::new();
    for (node, health) in members.iter().flatten() {
        let best = any.entry(node.clone()).or_insert(*health);
        *best = (*best).min(*health);
    }
    any
}

/// Default name of the Lease of the control-plane address (`vip_leasename`).
pub const CONTROL_PLANE_LEASE: &str = "plndr-cp-lock";

/// Returns the group requested by the annotation of a Service: `name` in its own namespace, or `namespace/name`.
///
/// # Errors
/// Why the request is ignored.
pub(crate) fn requested_lease(service: &Service) -> Result<Option<ObjectKey>, String> {
    let Some(text) = service.options.lease_name.as_deref() else { return Ok(None) };
    let (namespace, name) = text.split_once('/').unwrap_or((&service.key.namespace, text));
    if name == CONTROL_PLANE_LEASE {
        return Err(format!("{text:?} is the Lease of the control plane, use another name"));
    }
    if !is_dns_label(namespace) || name.len() > 253 || !name.split('.').all(is_dns_label) {
        return Err(format!("invalid Lease name {text:?}, use NAME or NAMESPACE/NAME"));
    }
    if service.traffic_policy == TrafficPolicy::Local {
        return Err(
            "not possible with externalTrafficPolicy Local, which needs a serving pod on the announcing node, remove \
             one of the two"
                .to_owned(),
        );
    }
    Ok(Some(ObjectKey::new(namespace, name)))
}
