//! Peers outside a cluster: the raft group keeps the record of the owner.
//!
//! The rules that write and read records are the real ones. Of raft itself this is what they see: one log, which a peer can
//! write and read only after it has reached a majority for the time of an election.

use super::scenario::{FaultPlan, Scenario, ms};
use super::{Run, SimEvent};
use announcer_core::election::Input;
use announcer_core::raft::{self, OwnerRecords, RecordSync};
use std::time::Duration;
use types::kubernetes::Role;
use types::state_machine::StateMachine;

/// Time between two heartbeats of the leader, which carry what is committed.
const HEARTBEAT: Duration = ms(200);
/// The longest election timeout.
const ELECTION: Duration = ms(1_000);
/// Faults that need a cluster: the health of a Node, an edit of a Service, a Lease of kube-vip's.
const CLUSTER_FAULTS: [usize; 3] = [21, 22, 24];

/// The replicated log.
#[derive(Debug, Default)]
pub(super) struct Log {
    index: u64,
    records: OwnerRecords,
}

/// What a process has of the raft group.
#[derive(Debug)]
pub(super) struct Member {
    sync: RecordSync,
    /// Since when it reaches a majority.
    connected_since: Option<Duration>,
}

impl Member {
    pub(super) const fn new(sync: RecordSync) -> Self {
        Self { sync, connected_since: None }
    }
}

impl Scenario {
    /// The same scene outside a cluster: one VIP group, which is never spread.
    pub(super) fn without_cluster(mut self) -> Self {
        if self.plot == FaultPlan::Even {
            self.plot = FaultPlan::Calm;
        }
        (self.role, self.claims, self.spread) = (Role::ControlPlane, 1, false);
        for (kind, liking) in self.likings.iter_mut().enumerate() {
            *liking *= usize::from(!CLUSTER_FAULTS.contains(&kind));
        }
        self
    }
}

impl Run {
    fn reaches_majority(&self, who: usize) -> bool {
        let works = |peer: usize| {
            self.nodes.get(peer).is_some_and(|node| node.is_up() && node.api && node.runs(self.now))
        };
        let is_reached = |peer: &usize| {
            let both_ways = self.network.is_clear(who, *peer) && self.network.is_clear(*peer, who);
            works(*peer) && (*peer == who || both_ways)
        };
        let peers = self.scene.nodes;
        who < peers
            && !self.api.away
            && works(who)
            && (0..peers).filter(is_reached).count() * 2 > peers
    }

    /// Whether any peer can write to the log.
    pub(super) fn has_majority(&self) -> bool {
        (0..self.scene.nodes).any(|who| self.reaches_majority(who))
    }

    /// A peer writes what it owns, and reads what is committed. Writes without a majority are lost.
    pub(super) fn replicate(&mut self, who: usize, life: u64) {
        let (now, reaches) = (self.now, self.reaches_majority(who));
        let Some(node) = self.nodes.get_mut(who).filter(|node| node.lives == life) else { return };
        self.queue.plan(now + HEARTBEAT, SimEvent::Records(who, life));
        let (clock, runs) = (node.clock(now), node.runs(now));
        let Some(process) = node.process.as_mut().filter(|_| runs) else { return };
        let time = process.time(clock);
        let member = &mut process.raft;
        member.connected_since = reaches.then(|| member.connected_since.unwrap_or(now));
        let owned = process.published.groups.iter().map(|(id, owned)| (*id, owned.epoch));
        let mut writes =
            member.sync.handle_input(time, raft::Input::OwnershipChanged(owned.collect()));
        writes.extend(member.sync.handle_timeout(time));
        if member.connected_since.is_none_or(|since| now < since + ELECTION) {
            return;
        }
        for output in writes {
            if let raft::Output::Write(write) = output {
                self.log.index += 1;
                self.log.records.apply(self.log.index, write);
            }
        }
        let committed = raft::Input::RecordsChanged(self.log.records.clone());
        for output in member.sync.handle_input(time, committed) {
            if let raft::Output::Publish(view) = output {
                self.api.mirror(&self.claims, &view, now);
                process.tell(Input::LeasesChanged(view.into()));
            }
        }
        self.step(who);
    }
}
