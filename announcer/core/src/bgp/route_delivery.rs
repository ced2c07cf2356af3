//! Whether the route of a Service reaches a router: that takes an established session with one of its peers.

use crate::bgp::named_peers::is_for_this_node;
use crate::bgp::pool_rules::{NO_PEER_REASON, Recipients, recipients};
use crate::model::affected::Affected;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use std::collections::BTreeSet;
use types::kubernetes::NodeName;

/// A session that this node should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionResult {
    /// The NAME of its key `peer-NAME`; `None` for a peer of the settings.
    pub key_name: Option<String>,
    /// Whether it is established.
    pub is_established: bool,
    /// The peer and why it is not, if that is known.
    pub failure: Option<String>,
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
        // Only then do other nodes count. Elsewhere a failover must not plan all Services again.
        let lacks_session = own.iter().any(|session| !session.is_established)
            || (own.is_empty() && self.expects_peers);
        Affected::by_replacing(&mut self.confirmed_nodes, nodes, |_, _| {
            if lacks_session { Affected::Everything } else { Affected::Nothing }
        })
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
        if sessions.clone().any(|session| session.is_established) {
            return None;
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
            return warnings.find(|warning| warning.reason() == NO_PEER_REASON).cloned();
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
