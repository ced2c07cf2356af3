//! Whether the route of a Service reaches a router: that takes an established session with one of its peers, on
//! which the prefix can be sent.

use crate::bgp::named_peers::is_for_this_node;
use crate::bgp::pool_rules::recipients;
use crate::bgp::routes::covering_prefixes;
use crate::bgp::update::encode::NotAdvertisedReason;
use crate::model::affected::Affected;
use crate::model::bgp_peer::PeerName;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use types::address::{Family, Vip};
use types::kubernetes::NodeName;
use types::pools::Recipients;
use types::reason::Reason;
use types::text::short_list;

/// A session that this node should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionResult {
    /// The NAME of its key `peer-NAME`; `None` for a peer of the settings.
    pub key_name: Option<String>,
    /// `None` unless it is established.
    pub delivery: Option<Delivery>,
    /// The peer and why it is not, if that is known.
    pub failure: Option<String>,
}

/// Which routes a peer gets in an established session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The peer.
    pub peer: PeerName,
    /// The negotiated address families.
    pub families: BTreeSet<Family>,
    /// Without one, this node does not offer IPv6.
    pub has_ipv6_next_hop: bool,
    /// Prefixes of these families that cannot be sent.
    pub unsent: BTreeMap<IpNet, NotAdvertisedReason>,
    /// The peer keeps the routes while this process restarts.
    pub graceful_restart: bool,
}

impl Delivery {
    /// Returns why the peer gets no route to `vip`.
    fn obstacle(&self, vip: Vip) -> Option<String> {
        let family = vip.family();
        let cause = if self.families.contains(&family) {
            covering_prefixes(vip.ip().into())
                .find_map(|prefix| self.unsent.get(&prefix))?
                .to_string()
        } else if family == Family::V6 && !self.has_ipv6_next_hop {
            "the node has no IPv6 address towards it: add one, or set a next hop".to_owned()
        } else {
            format!("it has not enabled {family}: activate that address family for this neighbor")
        };
        Some(format!("the route to {vip} is not sent to BGP peer {}: {cause}", self.peer))
    }
}

/// What is known of the sessions of this node and of others.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownSessions {
    /// `None` without a BGP speaker.
    own: Option<Vec<SessionResult>>,
    /// The settings enable BGP, so no peer at all means that they are not known yet.
    expects_peers: bool,
    /// Other nodes whose hellos say that they have all the sessions that they need.
    confirmed_nodes: BTreeSet<NodeName>,
    /// Other nodes whose hellos say that they lack one.
    nodes_without_session: BTreeSet<NodeName>,
}

impl KnownSessions {
    pub(crate) fn new(config: &Config) -> Self {
        Self { expects_peers: config.bgp.is_some(), ..Self::default() }
    }

    pub(crate) fn set_own(&mut self, sessions: Vec<SessionResult>) -> Affected {
        Affected::by_replacing(&mut self.own, Some(sessions), |_, _| Affected::Everything)
    }

    pub(crate) fn set_confirmed_nodes(&mut self, nodes: BTreeSet<NodeName>) -> Affected {
        let own = self.own.as_deref().unwrap_or_default();
        // The sessions of other nodes matter only while this node lacks one. Otherwise a failover must not
        // cause all Services to be planned again.
        let lacks_session = own.iter().any(|session| session.delivery.is_none())
            || (own.is_empty() && self.expects_peers);
        Affected::by_replacing(&mut self.confirmed_nodes, nodes, |_, _| {
            if lacks_session { Affected::Everything } else { Affected::Nothing }
        })
    }

    pub(crate) fn set_nodes_without_session(&mut self, nodes: BTreeSet<NodeName>) -> Affected {
        Affected::by_replacing(&mut self.nodes_without_session, nodes, |_, _| Affected::Everything)
    }

    /// Returns whether the other `node` lacks a session, while this one has all of its own.
    pub(crate) fn is_missing_only_on(&self, node: &NodeName) -> bool {
        self.nodes_without_session.contains(node)
            && self.own.iter().flatten().all(|session| session.delivery.is_some())
    }

    /// Returns whether there are routers, and all of them keep our routes while this process restarts.
    pub(crate) fn all_keep_routes(&self) -> bool {
        let mut established =
            self.own.iter().flatten().filter_map(|session| session.delivery.as_ref()).peekable();
        established.peek().is_some() && established.all(|delivery| delivery.graceful_restart)
    }

    /// Returns why no router gets the route to `vip`, although this node has these `established` sessions for it.
    fn unsent_route(
        &self,
        eligible: &EligibleService<'_>,
        vip: Vip,
        established: &[&Delivery],
        state: &State,
        config: &Config,
    ) -> Option<String> {
        // Routers have the same families for all nodes, as a rule. But the addresses of this node say nothing about others.
        let speaks_for_others = vip.family() == Family::V4
            || established.iter().any(|delivery| delivery.has_ipv6_next_hop);
        let is_relevant = speaks_for_others || eligible.nodes_for(vip).may_serve(&config.node);
        if is_relevant && established.iter().all(|delivery| delivery.obstacle(vip).is_some()) {
            return Some(format!("node {}: {}", config.node, established.first()?.obstacle(vip)?));
        }
        // Hellos do not say which pool lacks a session, so they count only if all pools have the same peers.
        if eligible.has_owner()
            || self.nodes_without_session.is_empty()
            || state.cluster.pools.announced().any(|pool| !pool.announcement.peers.is_empty())
        {
            return None;
        }
        let EligibleNodes::Only(nodes) = eligible.nodes_for(vip) else { return None };
        if nodes.is_empty() || nodes.keys().any(|node| !self.nodes_without_session.contains(node)) {
            return None;
        }
        Some(format!(
            "the nodes that can serve it ({}) have no BGP session: \"kubectl vip status\" shows why",
            short_list(nodes.keys())
        ))
    }

    /// Returns why no router has the route to a Service that is reached by BGP alone. It is for the node that speaks for the
    /// Service: its owner, or else the owner of the default group.
    pub(crate) fn missing_route(
        &self,
        eligible: &EligibleService<'_>,
        state: &State,
        config: &Config,
    ) -> Option<ServiceWarning> {
        let announcement = eligible.announcement();
        if !announcement.bgp || announcement.layer2 || announcement.routing_table {
            return None;
        }
        let recipients =
            recipients(announcement.pool.as_ref().map(|pool| &pool.announcement), config);
        let is_recipient = |name: &str| recipients.iter().any(|some| some.includes(name));
        let is_for_settings = recipients.contains(&Recipients::Settings);
        let mut sessions =
            self.own.as_ref()?.iter().filter(|session| {
                session.key_name.as_deref().map_or(is_for_settings, is_recipient)
            });
        let established: Vec<&Delivery> =
            sessions.clone().filter_map(|session| session.delivery.as_ref()).collect();
        if !established.is_empty() {
            let unsent = |vip| self.unsent_route(eligible, vip, &established, state, config);
            return eligible.vips().find_map(unsent).map(ServiceWarning::NotAnnounced);
        }
        let peers: Vec<_> =
            state.cluster.pools.peers().filter(|peer| is_recipient(&peer.name)).collect();
        let has_peer_here =
            is_for_settings || peers.iter().any(|peer| is_for_this_node(peer, state, config));
        if !has_peer_here {
            // Other nodes have these peers, and this one cannot tell how their sessions are.
            if !eligible.has_owner() && !peers.is_empty() {
                return None;
            }
            let contribution = &eligible.contribution;
            let mut warnings =
                contribution.request_warnings.iter().chain(&contribution.local_warnings);
            return warnings.find(|warning| warning.reason() == Reason::NoBGPPeer).cloned();
        }
        let may_serve = |node| eligible.vips().all(|vip| eligible.nodes_for(vip).may_serve(node));
        if !eligible.has_owner() && self.confirmed_nodes.iter().any(may_serve) {
            return None;
        }
        let detail = sessions.find_map(|session| session.failure.as_deref());
        Some(ServiceWarning::NotAnnounced(format!(
            "node {} has no BGP session for its route: {}",
            config.node,
            detail.unwrap_or("\"kube-vip bgp\" there shows the state of each peer")
        )))
    }
}
