//! Routes to advertise by BGP: one for each prefix, merged from what the Services inside request.
//!
//! If healthier nodes serve the same VIP, its route is first advertised with GRACEFUL_SHUTDOWN (RFC 8326), so that routers with
//! another path switch over; the planner withdraws it afterwards.

use crate::bgp::aggregates::Aggregates;
use crate::bgp::named_peers::NamedPeers;
use crate::bgp::pool_rules;
use crate::model::bgp_peer::PeerConfig;
use crate::model::config::Config;
use crate::model::eligible_service::{Contribution, EligibleService};
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use ipnet::IpNet;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::{Family, Vip};
use types::bgp::Attributes;
use types::bgp::community::Community;
use types::kubernetes::TrafficPolicy;
use types::placement::known_pools::AnnouncedPool;
use types::pools::{PoolAnnouncement, Recipients};
use types::reason::Reason;

/// All routes to advertise to a peer; others are withdrawn.
pub type Routes = BTreeMap<IpNet, Arc<Attributes>>;

/// Collects routes. Consecutive prefixes with equal attributes share one allocation; prefixes must not repeat.
pub fn collect_routes(prefixes: impl IntoIterator<Item = (IpNet, Attributes)>) -> Routes {
    let mut shared = Arc::new(Attributes::default());
    let prefixes = prefixes.into_iter().map(|(prefix, attributes)| {
        if *shared != attributes {
            shared = Arc::new(attributes);
        }
        (prefix, Arc::clone(&shared))
    });
    prefixes.collect()
}

/// Address family of a prefix.
#[must_use]
pub const fn family_of(prefix: &IpNet) -> Family {
    match prefix {
        IpNet::V4(_) => Family::V4,
        IpNet::V6(_) => Family::V6,
    }
}

/// Properties of the route to a VIP or prefix.
#[derive(Debug, Clone, Default)]
struct PlannedRoute {
    /// What is advertised: the VIP alone, or an aggregate.
    prefix: IpNet,
    /// The VIP alone is advertised beside an aggregate, which may also lead to nodes that do not serve it.
    needs_host_route: bool,
    /// The VIP is in an aggregate, and not every node can serve it.
    is_bound_to_nodes: bool,
    attributes: Attributes,
    /// Namespace of its Services; `None` for the control plane.
    namespace: Option<Arc<str>>,
    /// The route is to be withdrawn, because healthier nodes serve the VIP.
    draining: bool,
}

impl PlannedRoute {
    /// Returns the prefixes that are advertised for `vip`.
    fn prefixes(&self, vip: Vip) -> impl Iterator<Item = IpNet> + use<> {
        let host = self.needs_host_route.then(|| IpNet::from(vip.ip()));
        std::iter::once(self.prefix).chain(host)
    }

    /// Merges the attributes of another Service with the same VIP: the first value wins, communities are combined.
    fn merge_same_vip(&mut self, other: &Self) {
        self.attributes = std::mem::take(&mut self.attributes).with_defaults(&other.attributes);
        self.draining &= other.draining;
    }

    /// Merges another Service with the same VIP. A node serves the VIP only if it serves both.
    fn add_service(&mut self, other: &Self) {
        self.merge_same_vip(other);
        self.is_bound_to_nodes |= other.is_bound_to_nodes;
    }

    /// Merges the attributes of another VIP with the same prefix. A changed next hop and BLACKHOLE apply only if both
    /// VIPs request them.
    fn merge_same_prefix(&mut self, other: &Self) {
        let (ours, theirs) = (&self.attributes, &other.attributes);
        let next_hop = ours.next_hop.filter(|_| ours.next_hop == theirs.next_hop);
        let has_blackhole =
            |attributes: &Attributes| attributes.communities.contains(&Community::BLACKHOLE);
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

/// Routes to the Services that this node serves. They are divided by recipients before they are aggregated, so that an
/// address has no effect on peers that do not get it.
#[derive(Debug, Default)]
pub(crate) struct ServiceRoutes {
    tables: BTreeMap<Recipients, RouteTable>,
    aggregates: Aggregates,
}

impl ServiceRoutes {
    /// Replaces the routes to `vips` by those to the `announced` Services that this node serves.
    pub(crate) fn replace(
        &mut self,
        vips: &BTreeSet<Vip>,
        announced: &[EligibleService<'_>],
        state: &State,
        config: &Config,
    ) {
        let mut new: BTreeMap<Recipients, BTreeMap<Vip, PlannedRoute>> = BTreeMap::new();
        self.aggregates.remove(vips);
        for eligible in announced.iter().filter(|eligible| eligible.announcement().bgp) {
            for recipients in pool_rules::recipients(pool_of(eligible), config) {
                let routes = new.entry(recipients.clone()).or_default();
                add_routes(routes, &mut self.aggregates, eligible, &recipients, state, config);
                self.tables.entry(recipients).or_default();
            }
        }
        let changed = self.aggregates.finish(state);
        for (recipients, table) in &mut self.tables {
            let mut routes = new.remove(recipients).unwrap_or_default();
            // The other addresses of these aggregates may gain or lose their host route.
            for prefix in &changed {
                let others = table.by_vip.iter().filter(|(vip, route)| {
                    route.is_bound_to_nodes && prefix.contains(&vip.ip()) && !vips.contains(vip)
                });
                for (vip, route) in others {
                    routes.entry(*vip).or_insert_with(|| route.clone());
                }
            }
            for (vip, route) in &mut routes {
                // Where the pods are does not count: the aggregate would reach the node of a new pod before
                // its kube-proxy has the rule.
                route.needs_host_route =
                    route.is_bound_to_nodes && !self.aggregates.leads_to_owner(*vip, route.prefix);
            }
            table.replace(vips, routes);
        }
        self.tables.retain(|_, table| !table.by_vip.is_empty());
    }

    /// Returns the routes for the peers of the settings. Only these peers get routes to `control_plane`.
    pub(crate) fn with_control_plane(
        &self,
        control_plane: &[Vip],
        config: &Config,
    ) -> AdvertisedRoutes {
        let Some(bgp) = &config.bgp else { return AdvertisedRoutes::default() };
        let empty = RouteTable::default();
        let table = self.tables.get(&Recipients::Settings).unwrap_or(&empty);
        let mut advertised = table.advertised.clone();
        for prefix in control_plane.iter().map(|vip| bgp.aggregates.prefix_for(*vip)) {
            let mut inside = table.routes_in_prefix(prefix);
            let more =
                control_plane.iter().filter(|vip| bgp.aggregates.prefix_for(**vip) == prefix);
            inside
                .extend(more.map(|vip| (*vip, PlannedRoute { prefix, ..PlannedRoute::default() })));
            advertised.set_merged_route(prefix, inside);
        }
        advertised
    }

    /// Gives the sessions of `peers` their routes.
    pub(crate) fn add_to_named_peers(&self, peers: &mut NamedPeers) {
        for session in peers.sessions.values_mut() {
            for (recipients, table) in &self.tables {
                if recipients.includes(&session.name) {
                    let mut routes = Routes::clone(&table.advertised.routes);
                    Arc::make_mut(&mut session.advertised.routes).append(&mut routes);
                    session.advertised.draining.extend(&table.advertised.draining);
                }
            }
        }
    }
}

fn pool_of<'a>(eligible: &'a EligibleService<'_>) -> Option<&'a PoolAnnouncement> {
    eligible.announcement().pool.as_ref().map(|pool| &pool.announcement)
}

/// Adds the addresses of `eligible` that this node serves to the `routes` for `recipients`, and all its
/// addresses to their `aggregates`.
fn add_routes(
    routes: &mut BTreeMap<Vip, PlannedRoute>,
    aggregates: &mut Aggregates,
    eligible: &EligibleService<'_>,
    recipients: &Recipients,
    state: &State,
    config: &Config,
) {
    let pool = eligible.announcement().pool.as_deref();
    let annotations = eligible.service.options.bgp_attributes.as_deref();
    // With egress, only the owner of the address knows which pod a reply packet is for.
    let is_bound_to_nodes =
        eligible.service.traffic_policy == TrafficPolicy::Local || eligible.service.wants_egress();
    for vip in eligible.own_vips() {
        let prefix = advertised_prefix(vip, pool, recipients, config);
        let is_aggregated = prefix != IpNet::from(vip.ip());
        if is_aggregated {
            aggregates.add(prefix, vip, eligible);
        }
        if !eligible.is_routed_here(vip, state, config) {
            continue;
        }
        let requested = annotations.map(|annotations| annotations.for_family(vip.family()));
        let route = PlannedRoute {
            prefix,
            needs_host_route: false,
            is_bound_to_nodes: is_aggregated && is_bound_to_nodes,
            attributes: pool_rules::attributes(pool_of(eligible), requested.unwrap_or_default()),
            namespace: Some(Arc::clone(&eligible.service.key.namespace)),
            draining: eligible.should_drain(vip, state),
        };
        routes.entry(vip).and_modify(|known| known.add_service(&route)).or_insert(route);
    }
}

fn advertised_prefix(
    vip: Vip,
    pool: Option<&AnnouncedPool>,
    recipients: &Recipients,
    config: &Config,
) -> IpNet {
    if let Some(prefix) = pool.and_then(|pool| pool_rules::aggregate(pool, vip)) {
        return prefix;
    }
    match (&config.bgp, recipients) {
        // `bgp_aggregate` may cover the control plane and other pools, so peers of the ConfigMap do not get it.
        (Some(bgp), Recipients::Settings) => bgp.aggregates.prefix_for(vip),
        _ => IpNet::from(vip.ip()),
    }
}

/// Routes with the same recipients.
#[derive(Debug, Default)]
struct RouteTable {
    by_vip: BTreeMap<Vip, PlannedRoute>,
    advertised: AdvertisedRoutes,
}

impl RouteTable {
    /// Replaces the routes to `vips` by `new`.
    fn replace(&mut self, vips: &BTreeSet<Vip>, new: BTreeMap<Vip, PlannedRoute>) {
        let mut prefixes: BTreeSet<IpNet> =
            new.iter().flat_map(|(vip, route)| route.prefixes(*vip)).collect();
        for vip in vips.iter().chain(new.keys()) {
            if let Some(old) = self.by_vip.remove(vip) {
                prefixes.extend(old.prefixes(*vip));
            }
        }
        self.by_vip.extend(new);
        for prefix in prefixes {
            let inside = self.routes_in_prefix(prefix);
            self.advertised.set_merged_route(prefix, inside);
        }
    }

    /// Returns the routes to VIPs that are advertised as `prefix`.
    fn routes_in_prefix(&self, prefix: IpNet) -> BTreeMap<Vip, PlannedRoute> {
        let is_host = prefix.prefix_len() == prefix.max_prefix_len();
        let candidates = match Vip::new(prefix.addr()) {
            Ok(vip) if is_host => self.by_vip.range(vip..=vip),
            _ => self.by_vip.range::<Vip, _>(..),
        };
        let inside =
            candidates.filter(|(vip, route)| route.prefixes(**vip).any(|own| own == prefix));
        inside.map(|(vip, route)| (*vip, route.clone())).collect()
    }
}

/// Returns all prefixes that contain `address`, the longest first.
pub fn covering_prefixes(address: IpNet) -> impl Iterator<Item = IpNet> {
    std::iter::successors(Some(address), IpNet::supernet)
}

/// Returns the warnings about invalid annotations of a Service for its routes.
pub(crate) fn contribution(eligible: &EligibleService<'_>) -> Contribution {
    let uses_bgp = eligible.announcement().bgp;
    let requested = eligible.service.options.bgp_attributes.iter().filter(|_| uses_bgp);
    let warning = |error| ServiceWarning::OfFeature {
        reason: Reason::RouteIgnored,
        message: format!("ignoring {error}"),
    };
    Contribution {
        request_warnings: requested
            .flat_map(|attributes| &attributes.errors)
            .map(warning)
            .collect(),
        ..Contribution::default()
    }
}

/// BGP routes, one for each prefix.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AdvertisedRoutes {
    /// The routes.
    pub routes: Arc<Routes>,
    /// Those that are about to be withdrawn.
    pub(crate) draining: BTreeSet<IpNet>,
}

impl AdvertisedRoutes {
    /// Sets the route to `prefix`, merged from those to the VIPs `inside`.
    fn set_merged_route(&mut self, prefix: IpNet, inside: BTreeMap<Vip, PlannedRoute>) {
        let mut by_namespace: BTreeMap<_, PlannedRoute> = BTreeMap::new();
        for route in inside.into_values() {
            let known = by_namespace.entry(route.namespace.clone());
            known.and_modify(|known| known.merge_same_prefix(&route)).or_insert(route);
        }
        let mut inside = by_namespace.into_values();
        self.draining.remove(&prefix);
        let Some(mut route) = inside.next() else {
            Arc::make_mut(&mut self.routes).remove(&prefix);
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
        Arc::make_mut(&mut self.routes)
            .insert(prefix, shared.unwrap_or_else(|| Arc::new(attributes)));
    }
}

/// Returns `routes` with the default attributes of `peer`.
#[must_use]
pub fn with_peer_defaults<'a>(routes: &'a Routes, peer: &PeerConfig) -> Cow<'a, Routes> {
    let defaults = &peer.options.attributes;
    if *defaults == Attributes::default() {
        return Cow::Borrowed(routes);
    }
    let completed = routes
        .iter()
        .map(|(prefix, own)| (*prefix, Attributes::clone(own).with_defaults(defaults)));
    Cow::Owned(collect_routes(completed))
}
