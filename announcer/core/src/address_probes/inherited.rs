//! Addresses of Services that the process before this one has left in the kernel, while the API server does not answer.
//!
//! Without the Services there is no election for them. Pods and kube-proxy go on serving, so each address stays until another
//! host is heard with it. Nothing is announced.

use crate::address_probes::{AddressProbes, ProbeOptions, Question};
use crate::model::arp_budget::ArpBudget;
use crate::model::inherited_vips::InheritedVips;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Vip;
use types::state_machine::Time;

/// Time in which a process usually reads the Services.
const START_DELAY: Duration = Duration::from_secs(2);
/// Time that the election gets once the Services are read. It waits for the Leases, which may be as slow.
const ELECTION_TIME: Duration = Duration::from_secs(15);
const PROBE_OPTIONS: ProbeOptions =
    ProbeOptions { interval: Duration::from_millis(100), repeat_after: None };

/// Decides on the inherited addresses of one interface.
#[derive(Debug)]
pub struct Inheritance {
    index: u32,
    vips: InheritedVips,
    probes: AddressProbes,
    starts_at: Time,
    has_started: bool,
    /// Set once the Services are read.
    ends_at: Option<Time>,
}

impl Inheritance {
    /// Begins with `vips` on the interface with the kernel's `index`. `open_until` is set if its fence is open.
    #[must_use]
    pub fn new(
        now: Time,
        index: u32,
        vips: BTreeSet<Vip>,
        open_until: Option<Time>,
        budget: ArpBudget,
    ) -> Self {
        let starts_at = open_until.into_iter().fold(now + START_DELAY, Time::min);
        let mut probes = AddressProbes::new(PROBE_OPTIONS, budget);
        // Behind a closed fence another node may have taken them while no process listened.
        if open_until.is_none() {
            probes.set_wanted(starts_at, vips.iter().map(|vip| (*vip, index)));
        }
        let vips = InheritedVips { kept: vips, lost: BTreeSet::new() };
        Self { index, vips, probes, starts_at, has_started: false, ends_at: None }
    }

    /// Handles that another host has named `vip` as its own.
    pub fn on_other_host(&mut self, now: Time, vip: Vip) {
        self.probes.on_answer(now, self.index, vip);
        if self.vips.kept.remove(&vip) {
            self.vips.lost.insert(vip);
        }
    }

    /// Leaves these `vips` to the election.
    pub fn leave_to_election(&mut self, vips: impl Iterator<Item = Vip>) {
        for vip in vips {
            self.vips.kept.remove(&vip);
        }
    }

    /// Handles that the Services are read, and that this node may own the addresses `eligible`.
    pub fn on_services(&mut self, now: Time, eligible: &BTreeSet<Vip>) {
        let time = if self.has_started { ELECTION_TIME } else { Duration::ZERO };
        self.ends_at.get_or_insert(now + time);
        self.vips.lost.extend(self.vips.kept.extract_if(.., |vip| !eligible.contains(vip)));
    }

    /// Does what is due. `send` sends a probe, and returns whether it has left.
    pub fn poll(&mut self, now: Time, send: impl FnMut(Vip, Question) -> bool) {
        if self.ends_at.is_some_and(|at| now >= at) {
            self.vips.kept.clear();
            return;
        }
        self.probes.send_due(now, send);
        self.has_started = now >= self.starts_at && self.probes.next_timeout().is_none();
    }

    /// Returns the decision; `None` while the kernel stays as it was left.
    #[must_use]
    pub fn vips(&self) -> Option<&InheritedVips> {
        self.has_started.then_some(&self.vips)
    }

    /// Returns whether no address is left to decide on.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.vips.kept.is_empty()
    }

    /// Returns when [`Self::poll`] has to be called next.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        if self.has_started {
            return self.ends_at;
        }
        self.probes.next_timeout().or(Some(self.starts_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vip(host: u8) -> Vip {
        Vip::new([192, 0, 2, host].into()).unwrap()
    }

    fn inheritance(is_fence_open: bool) -> Inheritance {
        Inheritance::new(
            Time::START,
            2,
            [vip(1), vip(2)].into(),
            is_fence_open.then_some(Time::START + ELECTION_TIME),
            ArpBudget::default(),
        )
    }

    /// Runs all timeouts, and returns the number of probes.
    fn run(inheritance: &mut Inheritance) -> usize {
        let mut probes = 0;
        while let Some(now) = inheritance.next_timeout().filter(|_| !inheritance.is_over()) {
            inheritance.poll(now, |_, _| {
                probes += 1;
                true
            });
        }
        probes
    }

    #[test]
    fn usual_restart_changes_nothing() {
        let mut inheritance = inheritance(false);
        inheritance.on_services(Time::START, &[vip(1)].into());
        assert_eq!(run(&mut inheritance), 0);
        assert_eq!(inheritance.vips(), None);
    }

    #[test]
    fn only_the_address_of_another_host_is_lost() {
        for (is_fence_open, probes) in [(true, 0), (false, 3)] {
            let mut inheritance = inheritance(is_fence_open);
            inheritance.on_other_host(Time::START, vip(1));
            assert_eq!(run(&mut inheritance), probes);
            let expected = InheritedVips { kept: [vip(2)].into(), lost: [vip(1)].into() };
            assert_eq!(inheritance.vips(), Some(&expected));
        }
    }

    #[test]
    fn address_without_a_service_goes_at_once_and_others_wait_for_the_election() {
        let mut inheritance = inheritance(true);
        run(&mut inheritance);
        inheritance.on_services(Time::START + START_DELAY, &[vip(2)].into());
        assert_eq!(inheritance.vips().unwrap().kept, [vip(2)].into());
        run(&mut inheritance);
        assert!(inheritance.is_over());
    }
}
