//! Rounds of TCP handshakes, and when they show that a restarting owner has stopped serving.
//!
//! A takeover from a node without a process moves all its addresses on the interface, and ends
//! their connections. So neither a filter nor the broken pod of one tenant may look like a reboot.

use crate::model::handshake::Handshake;
use crate::model::heard_members::OwnersByGroup;
use crate::model::hello::GroupId;
use crate::restart_check::planning::{RestartCheck, RestartChecks, Targets};
use std::collections::BTreeMap;
use std::time::Duration;
use types::state_machine::{StateMachine, Time};

/// Time between two rounds, and for the answers of one.
pub const ROUND_INTERVAL: Duration = Duration::from_millis(200);
/// Failed rounds in a row after which the owner does not serve. Fewer may be lost packets.
const FAILED_ROUNDS: u32 = 4;
/// The same while kube-proxy of the owner runs. The node is not shutting down then, and its next
/// process gets ten seconds to hand over the failed Service alone.
const FAILED_ROUNDS_BESIDE_PROXY: u32 = 50;

/// Results of one round, for the lists of [`Targets`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoundResult {
    /// Of what serves on the owner.
    pub on_owner: Handshake,
    /// Of what would serve on this node.
    pub on_this_node: Handshake,
    /// Of kube-proxy on the owner.
    pub proxy: Handshake,
}

/// Input of the checker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The complete set of checks.
    ChecksPlanned(RestartChecks),
    /// The round for this group has ended.
    RoundEnded(GroupId, RoundResult),
}

/// Action requested by the checker: try a handshake with each target, for [`ROUND_INTERVAL`] at
/// most, and pass the result back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartRound {
    /// The group.
    pub group: GroupId,
    /// What to try.
    pub targets: Targets,
}

/// State machine of all checks of this node.
#[derive(Debug, Clone, Default)]
pub struct Checker {
    checks: BTreeMap<GroupId, RunningCheck>,
}

#[derive(Debug, Clone)]
struct RunningCheck {
    planned: RestartCheck,
    next_round_at: Time,
    is_awaiting_result: bool,
    /// One of the targets on the owner has answered, so no filter is in the way.
    was_reached: bool,
    failed_rounds: u32,
    is_unserved: bool,
}

impl Checker {
    /// Returns the groups that this node should take from their restarting owners.
    #[must_use]
    pub fn unserved_groups(&self) -> OwnersByGroup {
        let unserved = self.checks.iter().filter(|(_, check)| check.is_unserved);
        unserved.map(|(id, check)| (*id, check.planned.owner.clone())).collect()
    }

    fn replace_checks(&mut self, now: Time, planned: RestartChecks) {
        let mut before = std::mem::take(&mut self.checks);
        for (id, planned) in planned {
            let check = match before.remove(&id) {
                Some(known) if known.planned.owner == planned.owner => {
                    // A new pod may be behind a filter that the old one was not.
                    let mut new_targets = planned.targets.on_owner.iter();
                    let was_reached = known.was_reached
                        && new_targets.all(|new| known.planned.targets.on_owner.contains(new));
                    RunningCheck { planned, was_reached, ..known }
                }
                _ => RunningCheck::new(now, planned),
            };
            self.checks.insert(id, check);
        }
    }
}

impl RunningCheck {
    const fn new(now: Time, planned: RestartCheck) -> Self {
        Self {
            planned,
            next_round_at: now,
            is_awaiting_result: false,
            was_reached: false,
            failed_rounds: 0,
            is_unserved: false,
        }
    }

    /// Returns what the next round tries. While the owner serves, nothing else matters.
    fn next_targets(&self) -> Targets {
        let targets = &self.planned.targets;
        if self.failed_rounds == 0 {
            return Targets { on_owner: targets.on_owner.clone(), ..Targets::default() };
        }
        targets.clone()
    }

    fn record(&mut self, result: RoundResult) {
        self.is_awaiting_result = false;
        if result.on_owner != Handshake::Unanswered && !self.planned.targets.on_owner.is_empty() {
            self.was_reached = true;
        }
        // A network policy may drop the handshakes of nodes, and admit those of clients.
        let has_failed = result.on_owner != Handshake::Accepted && self.was_reached;
        self.failed_rounds = if has_failed { self.failed_rounds.saturating_add(1) } else { 0 };
        // At a reboot kube-proxy ends with the pods.
        let needed = if result.proxy == Handshake::Accepted {
            FAILED_ROUNDS_BESIDE_PROXY
        } else {
            FAILED_ROUNDS
        };
        // If the owner's own address is silent, too, the fault may be on this side: its kernel is
        // probed on the link of the VIP, which need not be the link to the cluster.
        let is_cut_off =
            result.on_owner == Handshake::Unanswered && result.proxy == Handshake::Unanswered;
        // A port on which nothing listens anywhere is no fault of the owner.
        let is_served_here = result.on_this_node == Handshake::Accepted;
        self.is_unserved = self.failed_rounds >= needed && !is_cut_off && is_served_here;
    }
}

impl StateMachine for Checker {
    type Input = Input;
    type Output = StartRound;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<StartRound> {
        match input {
            Input::ChecksPlanned(planned) => self.replace_checks(now, planned),
            Input::RoundEnded(group, result) => {
                if let Some(check) = self.checks.get_mut(&group)
                    && check.is_awaiting_result
                {
                    check.record(result);
                }
            }
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<StartRound> {
        let mut rounds = Vec::new();
        for (group, check) in &mut self.checks {
            if !check.is_awaiting_result && now >= check.next_round_at {
                check.is_awaiting_result = true;
                check.next_round_at = now + ROUND_INTERVAL;
                rounds.push(StartRound { group: *group, targets: check.next_targets() });
            }
        }
        rounds
    }

    fn next_timeout(&self) -> Option<Time> {
        let idle = self.checks.values().filter(|check| !check.is_awaiting_result);
        idle.map(|check| check.next_round_at).min()
    }
}
