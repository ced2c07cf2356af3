//! What it means for this node that a BGP session is not established.

use crate::bgp::named_peers::NamedPeers;
use crate::model::bgp_peer::PeerName;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node_status::problem::{NodeProblem, ProblemKind};

/// Why a new process is not ready while it lacks a session. A rollout would otherwise take the next node
/// out while this one has no routes yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstSessionWait {
    /// A session is not established yet.
    Connecting,
    /// A router has refused the hold time, and may refuse this node for a while because of that.
    HoldTimeRefused,
}

impl FirstSessionWait {
    /// Returns `None` if no session is `missing`. The peers in `refusing` have refused the hold time.
    #[must_use]
    pub fn new(missing: &BTreeSet<PeerName>, refusing: &BTreeSet<PeerName>) -> Option<Self> {
        if missing.is_empty() {
            None
        } else if missing.is_disjoint(refusing) {
            Some(Self::Connecting)
        } else {
            Some(Self::HoldTimeRefused)
        }
    }

    /// Returns the time after which the process is ready without the session.
    #[must_use]
    pub const fn limit(self) -> Duration {
        match self {
            // Three attempts. Routers often peer with only some nodes, and the others must not hold up a rollout.
            Self::Connecting => Duration::from_secs(5),
            // BIRD refuses a node for one to five minutes after an error.
            Self::HoldTimeRefused => Duration::from_mins(6),
        }
    }

    /// Returns the text for `/readyz`.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Connecting => "not all are established yet",
            Self::HoldTimeRefused => {
                "a router has refused the hold time, so set hold-time or bgp_hold_time to its minimum"
            }
        }
    }
}

/// The sessions that this node should have with peers of the ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WantedSessions {
    /// The NAME of the key of each session.
    names: BTreeMap<PeerName, String>,
    problems: BTreeMap<String, String>,
    names_by_pool: BTreeMap<String, BTreeSet<String>>,
}

impl WantedSessions {
    /// Copies them from the plan.
    #[must_use]
    pub fn new(plan: &NamedPeers) -> Self {
        let mut names = BTreeMap::new();
        for (peer, session) in &plan.sessions {
            names.insert(peer.clone(), session.name.clone());
        }
        Self { names, problems: plan.problems.clone(), names_by_pool: plan.names_by_pool.clone() }
    }

    /// Returns whether any pool is reached only by such sessions.
    #[must_use]
    pub fn are_needed(&self) -> bool {
        !self.names_by_pool.is_empty()
    }

    /// Returns how many of the `established` sessions are with peers of the settings.
    #[must_use]
    pub fn count_of_settings(&self, established: &BTreeSet<PeerName>) -> usize {
        established.iter().filter(|peer| !self.names.contains_key(*peer)).count()
    }

    /// Returns the first pool that none of the `established` sessions is for.
    #[must_use]
    pub fn pool_without_session(&self, established: &BTreeSet<PeerName>) -> Option<&str> {
        for (pool, names) in &self.names_by_pool {
            let mut working = established.iter().filter_map(|peer| self.names.get(peer));
            if !working.any(|name| names.contains(name)) {
                return Some(pool.as_str());
            }
        }
        None
    }

    /// Returns a note for the status about each key with a problem or without a session.
    #[must_use]
    pub fn notes(&self, established: &BTreeSet<PeerName>) -> Vec<NodeProblem> {
        let mut notes = Vec::new();
        for (name, problem) in &self.problems {
            notes.push(NodeProblem::new(
                ProblemKind::BgpPeer,
                format!("BGP peer {name}: {problem}"),
            ));
        }
        for (peer, name) in &self.names {
            if !established.contains(peer) {
                notes.push(NodeProblem::new(
                    ProblemKind::BgpPeer,
                    format!("BGP peer {name}: no session with {peer}"),
                ));
            }
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bgp::named_peers::{Passwords, plan_sessions};
    use crate::model::config::Config;
    use crate::model::state::State;
    use std::net::IpAddr;
    use types::kubernetes::NodeName;
    use types::placement::known_pools::KnownPools;

    fn wanted(pool_fields: &str) -> WantedSessions {
        let pool = format!("{{addresses: 203.0.113.0/28, {pool_fields}}}");
        let data = [
            ("pool-public", pool.as_str()),
            ("peer-a", "{address: 192.0.2.1, as: 64501}"),
            ("peer-b", "{address: 192.0.2.2, as: 64501}"),
            ("peer-c", "{address: gateway, as: 64501}"),
        ];
        let data = BTreeMap::from(data.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let mut state = State::default();
        state.cluster.pools = KnownPools::from_data(&data);
        let config = Config::new(NodeName("n1".to_owned()));
        WantedSessions::new(&plan_sessions(&mut Vec::new(), &Passwords::default(), &state, &config))
    }

    fn session_with(host: u8) -> BTreeSet<PeerName> {
        BTreeSet::from([PeerName::Address(IpAddr::from([192, 0, 2, host]))])
    }

    #[test]
    fn routed_pool_needs_a_session_with_one_of_its_own_peers() {
        for (fields, expected) in [
            ("announce: bgp", None),
            ("announce: bgp, peers: [a, b]", None),
            ("announce: bgp, peers: [b]", Some("public")),
            ("announce: bgp, peers: [c]", Some("public")),
            ("announce: both, peers: [b]", None),
        ] {
            assert_eq!(wanted(fields).pool_without_session(&session_with(1)), expected, "{fields}");
        }
    }

    #[test]
    fn only_a_missing_router_that_refused_the_hold_time_is_awaited_for_long() {
        let refusing = session_with(1);
        assert_eq!(FirstSessionWait::new(&BTreeSet::new(), &refusing), None);
        assert_eq!(
            FirstSessionWait::new(&session_with(2), &refusing),
            Some(FirstSessionWait::Connecting)
        );
        assert_eq!(
            FirstSessionWait::new(&session_with(1), &refusing),
            Some(FirstSessionWait::HoldTimeRefused)
        );
    }

    #[test]
    fn session_of_a_key_does_not_count_for_the_settings() {
        assert_eq!(wanted("announce: bgp").count_of_settings(&session_with(1)), 0);
        assert_eq!(wanted("announce: bgp").count_of_settings(&session_with(9)), 1);
    }

    #[test]
    fn each_key_without_a_session_has_a_note() {
        let notes = wanted("announce: bgp").notes(&session_with(1));
        assert_eq!(notes.len(), 2, "{notes:?}");
        assert!(notes[0].cause.starts_with("BGP peer c: session not started"), "{notes:?}");
        assert_eq!(notes[1].cause, "BGP peer b: no session with 192.0.2.2");
    }
}
