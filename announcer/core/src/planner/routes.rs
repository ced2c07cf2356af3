//! Routes to VIPs served by this node, for BGP and for the kernel table, and the VIPs that need an interface for this.
//!
//! ```text
//!   Services served here ------------+--> BGP routes, unless they are drained
//!   control-plane addresses ---------+--> routes in the kernel table
//!        configured on an interface first, while the local API server is healthy
//! ```
//!
//! If healthier nodes serve the same VIP, its route is first advertised with GRACEFUL_SHUTDOWN (RFC 8326), so that
//! routers with another path switch over, and withdrawn afterwards (`route_withdrawal.rs`).

use crate::bgp::routes::Routes;
use crate::model::bgp_peer::{
    NextHopMode, NextHops, PeerConfig, PeerName, PeerSpec, RouterId, UpdateSource,
};
use crate::model::config::{BgpConfig, Config, OwnershipMode, PeerSource, RouterIdSource};
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName, InterfaceVip};
use crate::model::problems::NodeError;
use crate::model::vip_groups::{EligibleNodes, OwnedGroup};
use crate::planner::groups::PlannedGroups;
use crate::planner::service_eligibility::EligibleService;
use crate::planner::state::ClusterState;
use crate::planner::{Plan, control_plane};
use ipnet::IpNet;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use types::address::{Family, Vip};
use types::bgp::Attributes;
use types::bgp::community::Community;
use types::hash::hash64;
use types::kubernetes::{NodeHealth, NodeName, Role};

/// Properties of the route to a VIP or prefix.
#[derive(Debug, Clone, Default)]
pub(crate) struct PlannedRoute {
    attributes: Attributes,
    /// Namespace of its Services; `None` for the control plane.
    namespace: Option<Arc<str>>,
    /// The route is to be withdrawn, because healthier nodes serve the VIP.
    draining: bool,
}

impl PlannedRoute {
    /// Merges the attributes of another Service with the same VIP: the first value wins, communities are combined.
    fn merge_same_vip(&mut self, other: &Self) {
        self.attributes = std::mem::take(&mut self.attributes).with_defaults(&other.attributes);
        self.draining &= other.draining;
    }

    /// Merges the attributes of another VIP with the same prefix. A changed next hop and BLACKHOLE apply only if both
    /// VIPs request them.
    fn merge_same_prefix(&mut self, other: &Self) {
        let (ours, theirs) = (&self.attributes, &other.attributes);
        let next_hop = ours.next_hop.filter(|_| ours.next_hop == theirs.next_hop);
        let has_blackhole = |it: &Attributes| it.communities.contains(&Community::BLACKHOLE);
        let both_blackhole = has_blackhole(ours) && has_blackhole(theirs);
        self.merge_same_vip(other);
        self.attributes.next_hop = next_hop;
        if !both_blackhole {
            self.attributes.communities.remove(&Community::BLACKHOLE);
        }
    }

    /// Merges the attributes of another namespace with the same prefix: only those stay that both request. One community of a
    /// tenant could otherwise take the whole prefix off the network.
    fn merge_other_namespace(&mut self, other: &Self) {
        fn common<T: Copy + PartialEq + Default>(ours: T, theirs: T) -> T {
            if ours == theirs { ours } else { T::default() }
        }
        let (ours, theirs) = (&self.attributes, &other.attributes);
        self.attributes = Attributes {
            next_hop: common(ours.next_hop, theirs.next_hop),
            local_preference: common(ours.local_preference, theirs.local_preference),
            med: common(ours.med, theirs.med),
            prepend: common(ours.prepend, theirs.prepend),
            communities: &ours.communities & &theirs.communities,
            extended_communities: &ours.extended_communities & &theirs.extended_communities,
            large_communities: &ours.large_communities & &theirs.large_communities,
        };
        self.draining &= other.draining;
    }
}

/// Routes to Services, and what they need on this node.
#[derive(Debug, Default)]
pub(super) struct ServiceRoutes {
    by_vip: BTreeMap<Vip, PlannedRoute>,
    /// What is advertised of them by BGP.
    advertised: AdvertisedRoutes,
    /// VIPs with a route in the kernel table.
    table_vips: BTreeSet<Vip>,
    /// VIPs to configure on an interface.
    attached_vips: BTreeSet<Vip>,
}

impl ServiceRoutes {
    /// Returns the routes to those of the `announced` Services that this node serves.
    pub(super) fn new(
        announced: &[EligibleService<'_>],
        state: &ClusterState,
        config: &Config,
    ) -> Self {
        let mut routes = Self::default();
        let attaches_vips = attaches_vips(config);
        for eligible in announced.iter().filter(|it| is_served_here(it, state, config)) {
            let draining = should_drain(eligible, state, config);
            if config.routing_table.is_some() && !draining {
                routes.table_vips.extend(eligible.own_vips());
            }
            if attaches_vips {
                routes.attached_vips.extend(eligible.own_vips());
            }
            if config.bgp.is_none() {
                continue;
            }
            let requested = eligible.service.options.bgp_attributes.as_deref();
            for vip in eligible.own_vips() {
                let attributes = requested.map(|requested| requested.for_family(vip.family()));
                let namespace = Some(Arc::clone(&eligible.service.key.namespace));
                let route = PlannedRoute {
                    attributes: attributes.unwrap_or_default(),
                    namespace,
                    draining,
                };
                match routes.by_vip.entry(vip) {
                    Entry::Vacant(vacant) => drop(vacant.insert(route)),
                    Entry::Occupied(mut occupied) => occupied.get_mut().merge_same_vip(&route),
                }
            }
        }
        routes
    }

    /// Replaces the routes to `vips` by those in `new`.
    pub(super) fn replace(&mut self, vips: &BTreeSet<Vip>, new: Self, config: &Config) {
        let changed: BTreeSet<Vip> = vips.iter().chain(new.by_vip.keys()).copied().collect();
        for vip in vips {
            self.by_vip.remove(vip);
            self.table_vips.remove(vip);
            self.attached_vips.remove(vip);
        }
        self.by_vip.extend(new.by_vip);
        self.table_vips.extend(new.table_vips);
        self.attached_vips.extend(new.attached_vips);
        let Some(bgp) = &config.bgp else { return };
        let prefixes: BTreeSet<IpNet> =
            changed.into_iter().map(|vip| bgp.aggregates.prefix_for(vip)).collect();
        for prefix in prefixes {
            self.advertised.set(prefix, self.in_prefix(prefix, bgp));
        }
    }

    /// Returns the routes to VIPs that are advertised as `prefix`.
    fn in_prefix(&self, prefix: IpNet, bgp: &BgpConfig) -> BTreeMap<Vip, PlannedRoute> {
        let is_host = prefix.prefix_len() == prefix.max_prefix_len();
        if let Some(vip) = Vip::new(prefix.addr()).ok().filter(|_| is_host) {
            return self.by_vip.get(&vip).map(|route| (vip, route.clone())).into_iter().collect();
        }
        let inside =
            self.by_vip.iter().filter(|(vip, _)| bgp.aggregates.prefix_for(**vip) == prefix);
        inside.map(|(vip, route)| (*vip, route.clone())).collect()
    }

    /// Adds the BGP routes to `plan`, one for each prefix, with those to `control_plane`.
    pub(super) fn add_bgp_routes(&self, control_plane: &[Vip], config: &Config, plan: &mut Plan) {
        let Some(bgp) = &config.bgp else { return };
        let mut advertised = self.advertised.clone();
        for prefix in control_plane.iter().map(|vip| bgp.aggregates.prefix_for(*vip)) {
            let mut inside = self.in_prefix(prefix, bgp);
            let more =
                control_plane.iter().filter(|vip| bgp.aggregates.prefix_for(**vip) == prefix);
            inside.extend(more.map(|vip| (*vip, PlannedRoute::default())));
            advertised.set(prefix, inside);
        }
        plan.routes = advertised.routes;
        plan.draining_routes = advertised.draining;
    }

    /// Adds the VIPs that need an interface or a route in the kernel table to `plan`.
    pub(super) fn add_interface_vips(
        &self,
        state: &ClusterState,
        config: &Config,
        plan: &mut Plan,
    ) {
        let interface = config.services_interface.as_ref();
        if config.routing_table.is_some() {
            let vips = self.table_vips.iter().copied();
            add_interface_vips(
                &mut plan.table_routes,
                &mut plan.node_errors,
                interface,
                state,
                vips,
            );
        }
        if attaches_vips(config) {
            let vips = self.attached_vips.iter().copied();
            add_interface_vips(
                &mut plan.routed_vips,
                &mut plan.node_errors,
                interface,
                state,
                vips,
            );
        }
    }
}

/// BGP routes, one for each prefix.
#[derive(Debug, Clone, Default)]
struct AdvertisedRoutes {
    routes: Routes,
    draining: BTreeSet<IpNet>,
}

impl AdvertisedRoutes {
    /// Sets the route to `prefix`, merged from those to the VIPs `inside`.
    fn set(&mut self, prefix: IpNet, inside: BTreeMap<Vip, PlannedRoute>) {
        let mut by_namespace: BTreeMap<_, PlannedRoute> = BTreeMap::new();
        for route in inside.into_values() {
            let known = by_namespace.entry(route.namespace.clone());
            known.and_modify(|known| known.merge_same_prefix(&route)).or_insert(route);
        }
        let mut inside = by_namespace.into_values();
        self.draining.remove(&prefix);
        let Some(mut route) = inside.next() else {
            self.routes.remove(&prefix);
            return;
        };
        inside.for_each(|other| route.merge_other_namespace(&other));
        let PlannedRoute { mut attributes, draining, .. } = route;
        // During shutdown, the BGP sessions mark all their routes themselves.
        if draining {
            attributes = attributes.with_graceful_shutdown();
            self.draining.insert(prefix);
        }
        // Most routes have equal attributes: neighbors share them.
        let neighbor = self.routes.range(..prefix).next_back().map(|(_, known)| known);
        let shared = neighbor.filter(|known| ***known == attributes).cloned();
        self.routes.insert(prefix, shared.unwrap_or_else(|| Arc::new(attributes)));
    }
}

/// Returns `true` if this program configures Service VIPs that are not announced by ARP.
fn attaches_vips(config: &Config) -> bool {
    config.cloud || config.bgp.as_ref().is_some_and(|bgp| bgp.attach_vips && !config.arp)
}

/// Adds what the control-plane addresses need to `plan`. Returns those to advertise by BGP.
pub(super) fn add_control_plane(
    vip_groups: &PlannedGroups,
    state: &ClusterState,
    config: &Config,
    plan: &mut Plan,
) -> Vec<Vip> {
    let Some(control_plane) = &config.control_plane else { return Vec::new() };
    let is_routed = config.bgp.is_some() || config.routing_table.is_some() || config.cloud;
    if !is_routed || !control_plane::is_served_here(vip_groups, state, config) {
        return Vec::new();
    }
    let interface = match interface(control_plane.interface.as_ref(), state) {
        Ok(interface) => interface,
        Err(error) => {
            plan.node_errors.insert(error);
            return Vec::new();
        }
    };
    let vips = state.control_plane_addresses().into_iter().flatten();
    let vips: Vec<_> = vips.filter(|vip| !control_plane::is_own_address(**vip, state)).collect();
    let interface_vip = |vip: &Vip| InterfaceVip { interface: interface.clone(), vip: *vip };
    if !config.arp {
        plan.routed_vips.extend(vips.iter().copied().map(interface_vip));
    }
    // Connections that arrive before the address is configured would be rejected.
    let configured = vips.into_iter().filter(|vip| state.has_host_address(interface, vip.ip()));
    let configured: Vec<Vip> = configured.copied().collect();
    if config.routing_table.is_some() {
        plan.table_routes.extend(configured.iter().map(interface_vip));
    }
    configured
}

/// Returns `true` if routes may be missing because ownership or the health of the local API server is not known yet.
pub(super) fn routes_incomplete(state: &ClusterState, config: &Config) -> bool {
    let announces_routes = config.bgp.is_some() || config.routing_table.is_some();
    let elected = config.services && config.ownership_mode != OwnershipMode::AllNodes;
    announces_routes
        && (elected && !state.ownership_settled()
            || control_plane::routes_incomplete(state, config))
}

/// Returns the interface `named`, or that of the default route.
fn interface<'a>(
    named: Option<&'a InterfaceName>,
    state: &'a ClusterState,
) -> Result<&'a InterfaceName, NodeError> {
    let name = named.or(state.default_interface()).ok_or(NodeError::NoDefaultRoute)?;
    let exists = state.interface(name).is_some();
    exists.then_some(name).ok_or_else(|| NodeError::InterfaceMissing(name.0.clone()))
}

/// Adds `vips` on the interface `named`, or on that of the default route, to `interface_vips`.
fn add_interface_vips(
    interface_vips: &mut BTreeSet<InterfaceVip>,
    node_errors: &mut BTreeSet<NodeError>,
    named: Option<&InterfaceName>,
    state: &ClusterState,
    vips: impl Iterator<Item = Vip>,
) {
    match interface(named, state) {
        Ok(interface) => interface_vips
            .extend(vips.map(|vip| InterfaceVip { interface: interface.clone(), vip })),
        Err(error) => drop(node_errors.insert(error)),
    }
}

// Parameters of BGP sessions, from the configuration and the addresses of this node.

/// Returns the peers in the configured order; none while required information is missing.
pub(super) fn peers(
    state: &ClusterState,
    config: &Config,
    node_errors: &mut BTreeSet<NodeError>,
) -> Vec<PeerConfig> {
    let Some(bgp) = &config.bgp else { return Vec::new() };
    let local_addresses = LocalAddresses::new(state);
    let (bgp, specs) = match &bgp.peers {
        PeerSource::Configured(specs) => (bgp.clone(), specs),
        PeerSource::Annotations(_) | PeerSource::MetalApi => {
            node_errors.extend(missing_peers_error(&bgp.peers, state));
            let Some(of_node) = state.node_peers() else { return Vec::new() };
            let router_id = match (&bgp.router_id, of_node.source) {
                (RouterIdSource::Auto, IpAddr::V4(ip)) => RouterIdSource::Configured(RouterId(ip)),
                (configured, _) => configured.clone(),
            };
            let source = UpdateSource { address: Some(of_node.source), interface: None };
            let local_as = of_node.local_as;
            (BgpConfig { local_as, source, router_id, ..bgp.clone() }, &of_node.peers)
        }
    };
    let Some(router_id) = local_addresses.router_id(&bgp.router_id, config) else {
        node_errors.insert(NodeError::NoRouterId);
        return Vec::new();
    };
    specs.iter().map(|it| local_addresses.peer(it, &bgp, router_id)).collect()
}

fn missing_peers_error(source: &PeerSource, state: &ClusterState) -> Option<NodeError> {
    match source {
        PeerSource::Annotations(prefix) => {
            Some(NodeError::WaitingForPeers(prefix.clone(), state.peers_error()?.to_owned()))
        }
        // An outage of the API must not make nodes unready whose sessions work.
        PeerSource::MetalApi if state.node_peers().is_none() => {
            Some(NodeError::WaitingForMetalPeers(state.peers_error()?.to_owned()))
        }
        PeerSource::MetalApi | PeerSource::Configured(_) => None,
    }
}

/// Addresses of this node that other hosts can reach, without temporary ones; those with a subnet come first.
struct LocalAddresses<'a> {
    state: &'a ClusterState,
    addresses: Vec<&'a HostAddress>,
}

/// Returns a router ID for a node without an IPv4 address.
///
/// Any value but zero is valid if no other node uses it (RFC 6286 section 2.1). Older routers accept unicast addresses only
/// (RFC 4271 section 6.2).
pub(super) fn router_id_from_name(node: &NodeName) -> Ipv4Addr {
    let [a, b, c, d, ..] = hash64(node.0.as_bytes()).to_be_bytes();
    let first = match a | 1 {
        127 | 255 => 126,
        multicast @ 224.. => multicast & 0x7f,
        unicast => unicast,
    };
    Ipv4Addr::new(first, b, c, d)
}

impl<'a> LocalAddresses<'a> {
    fn new(state: &'a ClusterState) -> Self {
        let addresses = state.addresses().iter();
        let addresses = addresses.filter(|it| {
            it.owner == AddressOwner::OtherProgram && is_beyond_link(it.ip) && !it.is_temporary
        });
        let (host_addresses, subnet_addresses): (Vec<_>, Vec<_>) =
            addresses.partition(|it| it.is_host_prefix());
        Self { state, addresses: [subnet_addresses, host_addresses].concat() }
    }

    /// Returns the router ID; `None` if the configured interface has no IPv4 address.
    fn router_id(&self, source: &RouterIdSource, config: &Config) -> Option<RouterId> {
        match source {
            RouterIdSource::Configured(id) => Some(*id),
            RouterIdSource::Interface(interface) => self.ipv4_on(interface).map(RouterId),
            RouterIdSource::Auto => {
                let address = self
                    .state
                    .last_default_interface()
                    .and_then(|interface| self.ipv4_on(interface));
                Some(RouterId(address.unwrap_or_else(|| router_id_from_name(&config.node))))
            }
        }
    }

    fn peer(&self, spec: &PeerSpec, bgp: &BgpConfig, router_id: RouterId) -> PeerConfig {
        let session_family = match &spec.name {
            PeerName::Address(address) => Family::of(*address),
            PeerName::Interface(_) => Family::V6,
        };
        // The source address is set once for the peers of both address families.
        let address = bgp.source.address.filter(|it| Family::of(*it) == session_family);
        let source = UpdateSource { address, ..bgp.source.clone() };
        let NextHops { v4, v6 } = match spec.next_hops {
            NextHopMode::Fixed(fixed) => fixed,
            NextHopMode::Auto | NextHopMode::Explicit(_) => self.next_hops(spec, &source),
        };
        // The next hop of the session's own family is the session address.
        let mut next_hops = match session_family {
            Family::V4 => NextHops { v4: None, v6 },
            Family::V6 => NextHops { v4, v6: None },
        };
        if let NextHopMode::Explicit(NextHops { v4, v6 }) = spec.next_hops {
            next_hops = NextHops { v4: v4.or(next_hops.v4), v6: v6.or(next_hops.v6) };
        }
        // IPv4 routes can use an IPv6 session if the peer supports it (RFC 8950), but not vice versa.
        let v6 = session_family == Family::V6 || next_hops.v6.is_some();
        let families = std::iter::once(Family::V4).chain(v6.then_some(Family::V6));
        PeerConfig {
            name: spec.name.clone(),
            options: spec.options.clone(),
            local_as: bgp.local_as,
            router_id,
            update_source: source,
            families: families.collect(),
            next_hops,
            hold_time: bgp.hold_time,
            keepalive: bgp.keepalive,
        }
    }

    /// Returns the addresses of the interface that sessions with the peer will most likely use.
    fn next_hops(&self, spec: &PeerSpec, source: &UpdateSource) -> NextHops {
        let reaches_peer = |it: &&&HostAddress| match (source, &spec.name) {
            (UpdateSource { interface: Some(name), .. }, _) => it.interface.0 == *name,
            (UpdateSource { address: Some(address), .. }, _) => it.ip == *address,
            (_, PeerName::Address(peer)) => {
                IpNet::new(it.ip, it.prefix_len).is_ok_and(|subnet| subnet.contains(peer))
            }
            // An unnumbered link has no subnet.
            (_, PeerName::Interface(_)) => false,
        };
        if let PeerName::Interface(_) = spec.name {
            return NextHops::default();
        }
        let interface = self.addresses.iter().find(reaches_peer).map(|it| &it.interface);
        let Some(interface) = interface.or(self.state.last_default_interface()) else {
            return NextHops::default();
        };
        NextHops { v4: self.ipv4_on(interface), v6: self.ipv6_on(interface) }
    }

    fn ipv4_on(&self, interface: &InterfaceName) -> Option<Ipv4Addr> {
        self.addresses_on(interface)
            .find_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
    }

    fn ipv6_on(&self, interface: &InterfaceName) -> Option<Ipv6Addr> {
        self.addresses_on(interface)
            .find_map(|ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None })
    }

    fn addresses_on(&self, interface: &InterfaceName) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(move |it| it.interface == *interface).map(|it| it.ip)
    }
}

/// Returns `true` if hosts beyond the local link can reach `ip`.
const fn is_beyond_link(ip: IpAddr) -> bool {
    let link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !link_local && !ip.is_loopback()
}

// Decides which Services this node serves: those it owns, or without election those it may serve.

/// Returns the VIP group of a Service if this node owns it and announces all VIPs of the Service.
pub(super) fn owned_group<'a>(
    eligible: &EligibleService<'_>,
    state: &'a ClusterState,
    config: &Config,
) -> Option<&'a OwnedGroup> {
    let (interface, id) = eligible.group.as_ref()?;
    let owned_group = state.owned_group(interface, *id)?;
    let is_announced = |vip| owned_group.vips.contains(&vip) && state.is_announced(interface, vip);
    let is_complete = !config.arp || eligible.vips().all(is_announced);
    is_complete.then_some(owned_group)
}

/// Returns `true` if traffic to the Service should reach this node.
pub(super) fn is_served_here(
    eligible: &EligibleService<'_>,
    state: &ClusterState,
    config: &Config,
) -> bool {
    match config.ownership_mode {
        OwnershipMode::AllNodes => may_serve(&eligible.eligible_nodes, &config.node),
        OwnershipMode::Single | OwnershipMode::PerService => {
            owned_group(eligible, state, config).is_some() || is_draining(eligible, state)
        }
    }
}

/// Returns `true` if routes of the Service to this node should be withdrawn: a healthier node may serve it, or with
/// election another node owns it now.
pub(super) fn should_drain(
    eligible: &EligibleService<'_>,
    state: &ClusterState,
    config: &Config,
) -> bool {
    match config.ownership_mode {
        OwnershipMode::AllNodes => state
            .healthier_nodes(Role::Services)
            .any(|healthier| may_serve(&eligible.eligible_nodes, healthier)),
        OwnershipMode::Single | OwnershipMode::PerService => is_draining(eligible, state),
    }
}

fn is_draining(eligible: &EligibleService<'_>, state: &ClusterState) -> bool {
    eligible.group.as_ref().is_some_and(|(interface, id)| state.is_draining(interface, *id))
}

/// Returns `true` if `node` may serve without election. With externalTrafficPolicy Local it needs a ready endpoint; one
/// with only terminating endpoints counts if no other node has a better one.
pub(super) fn may_serve(nodes: &EligibleNodes, node: &NodeName) -> bool {
    match nodes {
        EligibleNodes::All => true,
        EligibleNodes::Only(nodes) => nodes.get(node).is_some_and(|health| {
            *health == NodeHealth::HEALTHY || nodes.values().all(|other| *other >= *health)
        }),
    }
}
