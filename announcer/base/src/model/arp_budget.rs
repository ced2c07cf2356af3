//! The budget for the ARP frames of an interface, and another one for its NDP frames (E54).
//!
//! A switch with ARP inspection shuts a port that sends more than 15 ARP frames in a second, and storm control drops broadcasts. So
//! whoever wants to send a frame asks here first. A node sends 12 in any second, two more for each address that moves to it, and three
//! more for each that is new.
//!
//! Packet sockets refuse ARP and NDP without a [`Permit`], and only the budget can make one.

use crate::model::links::{InterfaceKind, Links};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use types::address::Family;
use types::state_machine::Time;

/// Time for which a frame counts. It is more than a second because a frame leaves some time after it was permitted.
pub const BUDGET_WINDOW: Duration = Duration::from_millis(1_050);
/// Frames in a window while no address moves.
pub const BASE_FRAMES: usize = 12;
/// Smallest cap with which frames of each purpose are still sent.
pub const MIN_CAP: usize = 10;
/// Further frames for each address that moves.
const FRAMES_PER_MOVING_ADDRESS: usize = 2;
/// The share of the base for announcements.
const BASE_ANNOUNCEMENTS: usize = 4;
/// The share of the base for probes that can wait.
const BASE_CHECKS: usize = 6;
/// Frames that probes which can wait leave to those that cannot.
const FAILOVER_RESERVE: usize = 3;
/// Frames of a cap that are left to the kernel, which answers and asks by itself.
const KERNEL_RESERVE: usize = 2;

/// Why a frame is sent. That decides how much of the budget it may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A probe that a failover waits for.
    Failover,
    /// Any other probe of a host.
    Check,
    /// A probe of an address that waits to be installed. It takes three, and a few more while its former owner answers.
    /// Also an answer that a DHCPv6 server needs in order to grant an address.
    NewAddress,
    /// The first announcement of an address on this node, or its first request to the router.
    FirstAnnouncement,
    /// A later announcement or probe of an address.
    Repeat {
        /// Number of addresses that are moving to this node.
        moving: usize,
    },
    /// A periodic announcement at the interval that the user has set.
    Configured,
}

/// The right to send one frame at once. It cannot be copied, and sending uses it up.
#[derive(Debug, PartialEq, Eq)]
pub struct Permit {
    index: u32,
    family: Family,
}

impl Permit {
    /// Returns the kernel's index of the interface on which the frame leaves.
    #[must_use]
    pub const fn index(&self) -> u32 {
        self.index
    }

    /// Returns whether it is for ARP or for NDP.
    #[must_use]
    pub const fn family(&self) -> Family {
        self.family
    }

    /// Lets the frame leave on the macvlan `index`, whose parent has counted it.
    #[must_use]
    pub const fn on_macvlan(self, index: u32) -> Self {
        Self { index, ..self }
    }
}

/// The budget of one interface. Clones count together, because several threads send.
#[derive(Debug, Clone, Default)]
pub struct ArpBudget {
    shared: Arc<Mutex<Shared>>,
    /// Zero until [`Self::on_interface`] is called. No interface has that index, so nothing can be
    /// sent then.
    index: u32,
    cap: Option<usize>,
}

/// What all clones have in common.
#[derive(Debug, Default)]
struct Shared {
    /// By interface index.
    windows: BTreeMap<(u32, Family), Window>,
    /// The parent of each macvlan and ipvlan.
    parents: BTreeMap<u32, u32>,
}

impl Shared {
    /// Returns the interface that counts the frames of the interface `index`.
    fn counting_index(&self, index: u32) -> u32 {
        self.parents.get(&index).copied().unwrap_or(index)
    }
}

impl ArpBudget {
    /// Creates the budgets of a process. `cap` limits the frames in any second, however many addresses move (`vip_arp_max_rate`).
    #[must_use]
    pub fn new(cap: Option<usize>) -> Self {
        Self { cap, ..Self::default() }
    }

    /// Returns the budget of the interface with the kernel's `index`.
    #[must_use]
    pub fn on_interface(&self, index: u32) -> Self {
        Self { index, ..self.clone() }
    }

    /// Lets the frames of the macvlans among `links` count for their parents: the switch sees them
    /// on the same port.
    pub fn set_links(&self, links: &Links) {
        let mut parents = BTreeMap::new();
        for (index, link) in links {
            if let InterfaceKind::MacvlanOf(parent) = link.kind {
                parents.insert(*index, parent);
            }
        }
        self.lock().parents = parents;
    }

    /// Returns whether `vip_arp_max_rate` is set.
    #[must_use]
    pub const fn has_cap(&self) -> bool {
        self.cap.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a frame if it may be sent at `now`.
    ///
    /// # Errors
    /// The frame must not be sent. The error is the time at which it is worth asking again.
    pub fn take(&self, now: Time, family: Family, purpose: Purpose) -> Result<Permit, Time> {
        let mut shared = self.lock();
        let key = (shared.counting_index(self.index), family);
        if !shared.windows.contains_key(&key) {
            // An interface that is made anew gets another index.
            shared.windows.retain(|_, window| window.all.back().is_some_and(|until| now < *until));
        }
        shared.windows.entry(key).or_default().take(now, purpose, self.cap)?;
        Ok(Permit { index: self.index, family })
    }

    /// Under a cap, holds back all frames that no failover waits for, so that the kernel can have the whole cap. Returns the time
    /// until which earlier frames count.
    pub fn leave_to_kernel(&self, now: Time) -> Time {
        if !self.has_cap() {
            return Time::START;
        }
        let mut shared = self.lock();
        let index = shared.counting_index(self.index);
        let mut free_at = now;
        for family in [Family::V4, Family::V6] {
            let window = shared.windows.entry((index, family)).or_default();
            window.held_until = now + BUDGET_WINDOW * 2;
            free_at = free_at.max(window.all.back().copied().unwrap_or(now));
        }
        free_at
    }

    /// Records that the frames which were permitted since `permitted_at` have left by `now`, and counts them from then on. A busy
    /// node sends late, and these frames would otherwise be in one second with those of the next window.
    pub fn mark_sent(&self, permitted_at: Time, now: Time) {
        for window in self.lock().windows.values_mut() {
            for frames in [&mut window.all, &mut window.probes, &mut window.announcements] {
                let newest_first = frames.iter_mut().rev();
                for until in
                    newest_first.take_while(|until| **until >= permitted_at + BUDGET_WINDOW)
                {
                    *until = Time::max(*until, now + BUDGET_WINDOW);
                }
            }
        }
    }
}

/// The frames that still count, each by the time until which it does.
#[derive(Debug, Default)]
struct Window {
    all: VecDeque<Time>,
    probes: VecDeque<Time>,
    announcements: VecDeque<Time>,
    /// Until then the first frame of an address waits for the cap, and what is less urgent must not take its place.
    reserved_until: Time,
    /// Until then the cap is left to the kernel.
    held_until: Time,
}

impl Window {
    fn take(&mut self, now: Time, purpose: Purpose, cap: Option<usize>) -> Result<(), Time> {
        for frames in [&mut self.all, &mut self.probes, &mut self.announcements] {
            while frames.pop_front_if(|until| *until <= now).is_some() {}
        }
        let until = now + BUDGET_WINDOW;
        if !self.has_room(purpose) || cap.is_some_and(|cap| !self.is_below_cap(now, purpose, cap)) {
            let retry_at = self.all.front().copied().unwrap_or(until);
            if purpose == Purpose::FirstAnnouncement {
                self.reserved_until = retry_at + BUDGET_WINDOW / 10;
            }
            return Err(retry_at);
        }
        self.all.push_back(until);
        match purpose {
            Purpose::Failover | Purpose::Check => self.probes.push_back(until),
            Purpose::NewAddress | Purpose::FirstAnnouncement | Purpose::Repeat { .. } => {
                self.announcements.push_back(until);
            }
            Purpose::Configured => {}
        }
        Ok(())
    }

    fn has_room(&self, purpose: Purpose) -> bool {
        let (probes, announcements) = (self.probes.len(), self.announcements.len());
        // The frames of further addresses come on top of the base, so a large move does not hold up the next failover.
        let of_base = probes + announcements.min(BASE_ANNOUNCEMENTS + FRAMES_PER_MOVING_ADDRESS);
        match purpose {
            Purpose::Failover => of_base < BASE_FRAMES,
            Purpose::Check => probes < BASE_CHECKS && of_base + FAILOVER_RESERVE < BASE_FRAMES,
            Purpose::Repeat { moving } => {
                let share = BASE_ANNOUNCEMENTS + FRAMES_PER_MOVING_ADDRESS * moving;
                announcements + probes.saturating_sub(BASE_CHECKS) < share
            }
            Purpose::NewAddress | Purpose::FirstAnnouncement | Purpose::Configured => true,
        }
    }

    fn is_below_cap(&self, now: Time, purpose: Purpose, cap: usize) -> bool {
        let reserve = match purpose {
            Purpose::Failover => 0,
            _ if now < self.held_until => return false,
            Purpose::FirstAnnouncement => 1,
            _ if now < self.reserved_until => return false,
            Purpose::NewAddress => 1,
            Purpose::Check | Purpose::Repeat { .. } | Purpose::Configured => FAILOVER_RESERVE,
        };
        self.all.len() + reserve + KERNEL_RESERVE < cap
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::interface::{Interface, InterfaceName};
    use crate::model::links::{KernelInterface, PortState};

    /// Returns how many of 1,000 frames are permitted.
    fn use_up(budget: &ArpBudget, now: Time, purpose: Purpose) -> usize {
        (0..1_000).filter(|_| budget.take(now, Family::V4, purpose).is_ok()).count()
    }

    #[test]
    fn base_is_shared_in_any_order_and_has_a_reserve_for_failovers() {
        let mut purposes = [Purpose::Failover, Purpose::Check, Purpose::Repeat { moving: 1 }];
        for order in 0..6 {
            purposes.swap(order % 2, 2);
            let budget = ArpBudget::default();
            let counts = purposes.map(|purpose| use_up(&budget, Time::START, purpose));
            assert_eq!(counts.iter().sum::<usize>(), BASE_FRAMES, "{purposes:?}");
        }
        let budget = ArpBudget::default();
        assert_eq!(use_up(&budget, Time::START, Purpose::Repeat { moving: 100 }), 204);
        assert_eq!(use_up(&budget, Time::START, Purpose::Check), 3);
        assert_eq!(use_up(&budget, Time::START, Purpose::Failover), FAILOVER_RESERVE);
    }

    #[test]
    fn frames_that_leave_late_count_from_then() {
        let budget = ArpBudget::default();
        let [permitted_at, sent_at] =
            [100, 400].map(|millis| Time::at(Duration::from_millis(millis)));
        assert_eq!(use_up(&budget, Time::START, Purpose::Check), BASE_CHECKS);
        let late = use_up(&budget, permitted_at, Purpose::Failover);
        budget.mark_sent(permitted_at, sent_at);
        assert_eq!(use_up(&budget, permitted_at + BUDGET_WINDOW, Purpose::Failover), BASE_CHECKS);
        assert_eq!(use_up(&budget, sent_at + BUDGET_WINDOW, Purpose::Failover), late);
    }

    #[test]
    fn each_interface_and_family_has_its_own_budget() {
        let (budget, now) = (ArpBudget::default(), Time::START);
        use_up(&budget.on_interface(2), now, Purpose::Failover);
        let take = |index, family| budget.on_interface(index).take(now, family, Purpose::Failover);
        for (index, family) in [(3, Family::V4), (2, Family::V6)] {
            assert_eq!(take(index, family), Ok(Permit { index, family }));
        }
        assert_eq!(take(2, Family::V4), Err(now + BUDGET_WINDOW));
    }

    #[test]
    fn macvlan_shares_the_budget_of_its_parent_and_a_vlan_has_its_own() {
        let [parent, macvlan, vlan] = [2, 3, 4];
        let link = |index, kind| {
            let name = InterfaceName(format!("link{index}"));
            let interface = Interface { name, index, mac: None, carrier: true };
            let port = PortState::default();
            (index, KernelInterface { interface, kind, is_up: true, master: None, port })
        };
        let (budget, now) = (ArpBudget::default(), Time::START);
        budget.set_links(&Links::from([
            link(macvlan, InterfaceKind::MacvlanOf(parent)),
            link(vlan, InterfaceKind::ChildOf(parent)),
        ]));
        let permit = budget.on_interface(macvlan).take(now, Family::V4, Purpose::Failover);
        assert_eq!(permit.map(|permit| permit.index()), Ok(macvlan));
        let left = |index| use_up(&budget.on_interface(index), now, Purpose::Failover);
        assert_eq!([parent, macvlan, vlan].map(left), [BASE_FRAMES - 1, 0, BASE_FRAMES]);
    }

    #[test]
    fn first_announcements_that_wait_for_the_cap_come_before_repeats() {
        let budget = ArpBudget::new(Some(12));
        assert_eq!(use_up(&budget, Time::START, Purpose::FirstAnnouncement), 9);
        let later = Time::START + BUDGET_WINDOW;
        assert_eq!(use_up(&budget, later, Purpose::Repeat { moving: 100 }), 0);
        assert_eq!(use_up(&budget, later, Purpose::FirstAnnouncement), 9);
        assert_eq!(use_up(&budget, later, Purpose::Failover), 1);
    }
}
