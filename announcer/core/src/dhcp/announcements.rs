//! Tells neighbors that VIPs have lost the hardware address of their lease, and are at that of the
//! node.

use crate::dhcp::plan::ParentInterface;
use crate::model::arp_budget::{ArpBudget, Permit, Purpose};
use std::collections::BTreeMap;
use std::time::Duration;
use types::address::Vip;
use types::state_machine::Time;

/// Announcements of each VIP, and the time between them.
const ROUNDS: u32 = 3;
const INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
struct Progress {
    sent: u32,
    next_at: Time,
}

/// The VIPs that still have to be announced.
#[derive(Debug, Default)]
pub struct MacAnnouncements {
    pending: BTreeMap<(ParentInterface, Vip), Progress>,
}

impl MacAnnouncements {
    /// Begins to announce `vip`.
    pub fn add(&mut self, now: Time, parent: &ParentInterface, vip: Vip) {
        self.pending.insert((parent.clone(), vip), Progress { sent: 0, next_at: now });
    }

    /// Ends the announcements of the VIPs for which `is_owned` returns false.
    pub fn retain(&mut self, is_owned: impl Fn(&ParentInterface, Vip) -> bool) {
        self.pending.retain(|(parent, vip), _| is_owned(parent, *vip));
    }

    /// Returns the announcements to send now, as far as the budget permits.
    pub fn take_due(
        &mut self,
        now: Time,
        budget: &ArpBudget,
    ) -> Vec<(ParentInterface, Vip, Permit)> {
        let moving = self.pending.len();
        let mut due = Vec::from_iter(self.pending.iter_mut().filter(|(_, one)| one.next_at <= now));
        // Every address gets its first announcement before any gets a second one.
        due.sort_by_key(|(_, progress)| progress.sent);
        let mut announcements = Vec::new();
        for ((parent, vip), progress) in due {
            let purpose = if progress.sent == 0 {
                Purpose::FirstAnnouncement
            } else {
                Purpose::Repeat { moving }
            };
            match budget.on_interface(parent.index).take(now, vip.family(), purpose) {
                Ok(permit) => {
                    announcements.push((parent.clone(), *vip, permit));
                    progress.sent += 1;
                    progress.next_at = now + INTERVAL;
                }
                Err(retry_at) => progress.next_at = retry_at,
            }
        }
        self.pending.retain(|_, progress| progress.sent < ROUNDS);
        announcements
    }

    /// Returns whether a VIP has not been announced at all yet.
    #[must_use]
    pub fn has_unannounced(&self) -> bool {
        self.pending.values().any(|progress| progress.sent == 0)
    }

    /// Returns when the next announcement is due.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        self.pending.values().map(|progress| progress.next_at).min()
    }
}
