//! Tells a node that kube-vip has left from one on which it restarts: its hellos stay away for longer.

use crate::model::heard_members::HeardNodes;
use crate::model::vip_groups::RESTART_TIME;
use std::collections::{BTreeMap, BTreeSet};
use types::kubernetes::NodeName;
use types::state_machine::Time;

#[derive(Debug, Clone, Default)]
pub(crate) struct Departures {
    heard: BTreeSet<NodeName>,
    /// Silent nodes, with the end of the wait for their next process.
    awaited: BTreeMap<NodeName, Time>,
}

impl Departures {
    pub(crate) fn observe(&mut self, heard: &HeardNodes, now: Time) {
        let before = std::mem::replace(&mut self.heard, heard.keys().cloned().collect());
        self.awaited.extend(before.into_iter().map(|node| (node, now + RESTART_TIME)));
        self.awaited.retain(|node, _| !heard.contains_key(node));
    }

    /// Returns the nodes whose wait has just ended.
    pub(crate) fn take_due(&mut self, now: Time) -> Vec<NodeName> {
        self.awaited.extract_if(.., |_, until| now >= *until).map(|(node, _)| node).collect()
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.awaited.values().min().copied()
    }
}
