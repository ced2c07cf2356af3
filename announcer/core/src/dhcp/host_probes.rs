//! Probes the known hosts of an interface, whose answers show whether one has a preset hardware
//! address.

use crate::model::arp_budget::{ArpBudget, Permit, Purpose};
use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use types::address::Family;
use types::state_machine::Time;

/// Limit of the hosts in one round.
const MAX_PROBED_HOSTS: usize = 512;
/// Time for which a host may answer.
const ANSWER_TIME: Duration = Duration::from_millis(200);
/// Pause after a probe that the interface did not take.
const SEND_RETRY_DELAY: Duration = Duration::from_secs(1);

/// One round of probes.
#[derive(Debug)]
pub(super) struct HostProbes {
    waiting: VecDeque<IpAddr>,
    /// Time of the next probe or, if none waits, of the end.
    next_at: Time,
}

impl HostProbes {
    /// Begins a round without hosts.
    pub(super) fn new(now: Time) -> Self {
        Self { waiting: VecDeque::new(), next_at: now + ANSWER_TIME }
    }

    /// Adds hosts, which are probed from `now` on.
    pub(super) fn add(&mut self, now: Time, hosts: impl IntoIterator<Item = IpAddr>) {
        for host in hosts {
            if self.waiting.len() < MAX_PROBED_HOSTS && !self.waiting.contains(&host) {
                self.waiting.push_back(host);
                self.next_at = now;
            }
        }
    }

    /// Takes hosts out of the round whose hardware addresses are known without a probe.
    pub(super) fn skip(&mut self, known: &BTreeSet<IpAddr>) {
        self.waiting.retain(|host| !known.contains(host));
    }

    /// Handles that the probe of `host` has not left.
    pub(super) fn repeat(&mut self, now: Time, host: IpAddr) {
        self.waiting.push_back(host);
        self.next_at = now + SEND_RETRY_DELAY;
    }

    /// Returns the hosts to probe now, as far as the budget permits.
    pub(super) fn take_due(&mut self, now: Time, budget: &ArpBudget) -> Vec<(IpAddr, Permit)> {
        let mut due = Vec::new();
        if now < self.next_at || self.waiting.is_empty() {
            return due;
        }
        self.next_at = now + ANSWER_TIME;
        // Each family has a budget of its own, so one host that has to wait does not stop the
        // others.
        for host in std::mem::take(&mut self.waiting) {
            match budget.take(now, Family::of(host), Purpose::Check) {
                Ok(permit) => due.push((host, permit)),
                Err(retry_at) => {
                    self.waiting.push_back(host);
                    self.next_at = retry_at;
                }
            }
        }
        due
    }

    /// Returns whether all hosts were probed, and have had the time to answer.
    pub(super) fn has_ended(&self, now: Time) -> bool {
        self.waiting.is_empty() && now >= self.next_at
    }

    pub(super) const fn next_timeout(&self) -> Time {
        self.next_at
    }
}
