//! The passive health check of UDP backends, which judges by what becomes of the flows of clients.
//!
//! It is only a guess: a request may be one that no server answers. So a backend that is down comes last and is never out, and
//! each interval it gets one new flow as a trial.

use super::BackendPool;
use crate::balancer::CheckKind;
use std::net::SocketAddr;
use types::node_status::features::BackendState;
use types::state_machine::Time;

/// What has become of a flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlowOutcome {
    /// The backend has sent a datagram.
    Answered,
    /// It has sent none within the timeout of the check.
    Unanswered {
        /// Time of the first request.
        since: Time,
    },
    /// ICMP says that nothing listens there, or there is no route.
    Unreachable,
}

/// Why a backend is down; the lesser fault first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    Silent,
    Unreachable,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PassiveHealth {
    /// The fault, and the time of the next trial.
    down: Option<(Fault, Time)>,
    went_down_at: Time,
    answered_at: Option<Time>,
    refused_at: Option<Time>,
    /// Flows in a row without an answer.
    unanswered: u8,
}

impl PassiveHealth {
    pub(super) const fn is_down(&self) -> bool {
        self.down.is_some()
    }

    /// Returns whether it is down, and was up when a flow was opened at `opened_at`. Later flows are the trials that bring it back.
    pub(super) fn went_down_after(&self, opened_at: Time) -> bool {
        self.is_down() && opened_at <= self.went_down_at
    }

    /// Returns what speaks against a new flow; nothing while a trial is due.
    pub(super) fn fault(&self, now: Time) -> Option<Fault> {
        self.down.filter(|(_, trial_at)| now < *trial_at).map(|(fault, _)| fault)
    }

    pub(super) fn why_down(&self) -> Option<&'static str> {
        self.down.map(|(fault, _)| match fault {
            Fault::Silent => "new flows get no answer",
            Fault::Unreachable => "its UDP port is unreachable",
        })
    }

    pub(super) const fn record_trial(&mut self, next_at: Time) {
        if let Some((_, trial_at)) = &mut self.down {
            *trial_at = next_at;
        }
    }
}

impl BackendPool {
    /// Records what has become of a flow. Returns the new state of the backend if it has changed, and why it is down.
    pub fn record_flow(
        &mut self,
        now: Time,
        address: SocketAddr,
        outcome: FlowOutcome,
    ) -> Option<(BackendState, Option<&'static str>)> {
        let check = &self.config.health_check;
        let backend =
            self.backends.get_mut(&address).filter(|_| check.kind == CheckKind::Passive)?;
        let health = &mut backend.passive;
        let was_down = health.is_down();
        let down = |fault| Some((fault, now + check.interval));
        match outcome {
            FlowOutcome::Answered => {
                self.has_seen_answer = true;
                *health = PassiveHealth { answered_at: Some(now), ..PassiveHealth::default() };
            }
            FlowOutcome::Unreachable => {
                (health.down, health.refused_at) = (down(Fault::Unreachable), Some(now))
            }
            // For a protocol without answers, a trial that is not refused is a success. Older flows may only have missed the
            // error, because a host sends few of them.
            FlowOutcome::Unanswered { since } if !self.has_seen_answer => {
                health.down.take_if(|_| health.refused_at < Some(since));
            }
            FlowOutcome::Unanswered { since } if health.answered_at >= Some(since) => {}
            FlowOutcome::Unanswered { .. } => {
                health.unanswered = health.unanswered.saturating_add(1);
                if health.unanswered >= check.fall && !was_down {
                    health.down = down(Fault::Silent);
                }
            }
        }
        if health.is_down() == was_down {
            return None;
        }
        let why_down = health.why_down();
        let state = if was_down {
            backend.came_back_at = Some(now);
            BackendState::Up
        } else {
            health.went_down_at = now;
            BackendState::Down
        };
        self.plan_drains(now);
        Some((state, why_down))
    }

    /// Returns whether the passive check has `address` down, and another backend up.
    #[must_use]
    pub fn has_better_backend(&self, address: SocketAddr) -> bool {
        self.backends.get(&address).is_some_and(|backend| backend.passive.is_down())
            && self.healthy_tier().is_some()
    }
}
