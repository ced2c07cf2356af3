//! When the lifetimes of addresses are renewed; an address that is not renewed expires. A round costs what is due in it.

use crate::model::interface::InterfaceAddress;
use crate::model::lifetime::{Lifetime, RENEWALS_PER_SECOND};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::state_machine::Time;

/// Lower limit for the renewals in one round; the kernel takes a third of a millisecond for each IPv6 address.
const MIN_RENEWALS: usize = 100;
/// Number of rounds over which the renewals of long lifetimes are spread that are due together.
const ROUNDS: u32 = 5;
/// Addresses that take their turn together, once in as many rounds.
const EARLY_RENEWALS: usize = (RENEWALS_PER_SECOND * ROUNDS) as usize;
/// Interval of the rounds.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Lifetimes of addresses in the kernel.
#[derive(Debug, Default)]
pub struct LifetimeTracker {
    renewals: BTreeMap<Arc<InterfaceAddress>, Renewal>,
    by_due_time: BTreeSet<(Time, Arc<InterfaceAddress>)>,
    /// Number of addresses by the lifetime that they were given last, and by interface index.
    counts: BTreeMap<(Lifetime, u32), usize>,
}

#[derive(Debug, Clone, Copy)]
struct Renewal {
    /// Time and lifetime of the last one; `None` if another process made it.
    last: Option<(Time, Lifetime)>,
    interval: Duration,
}

impl Renewal {
    fn due_at(self) -> Time {
        self.last.map_or(Time::START, |(at, _)| at + self.interval)
    }

    fn has_ended(self, now: Time) -> bool {
        let Some((at, lifetime)) = self.last else { return false };
        // The time of a renewal is taken before the request, and the kernel may remove an address 20 ms early.
        now.since(at).saturating_add(Duration::from_millis(20)) >= lifetime.valid
    }
}

impl LifetimeTracker {
    /// Records that the address got `lifetime` at `now`.
    pub fn mark_renewed(&mut self, address: &InterfaceAddress, now: Time, lifetime: Lifetime) {
        self.remove(address);
        let renewal = Renewal { last: Some((now, lifetime)), interval: lifetime.renew_interval };
        self.insert(address.clone(), renewal);
    }

    /// Forgets a missing address. Returns whether its lifetime had ended.
    pub fn take_expired(&mut self, address: &InterfaceAddress, now: Time) -> bool {
        self.remove(address).is_some_and(|renewal| renewal.has_ended(now))
    }

    /// Returns whether a renewal at `now` comes after the lifetime has ended. It then adds the address again, which is never seen to
    /// be missing. A lifetime of a single round always ends at its renewal, and does not count.
    #[must_use]
    pub fn is_renewal_late(&self, address: &InterfaceAddress, now: Time) -> bool {
        let Some(renewal) = self.renewals.get(address) else { return false };
        let Some((_, lifetime)) = renewal.last else { return false };
        lifetime.valid > ROUND_INTERVAL && renewal.has_ended(now)
    }

    /// Returns the indexes of the interfaces on which an address was last given `lifetime`.
    #[must_use]
    pub fn interfaces_with(&self, lifetime: Lifetime) -> BTreeSet<u32> {
        let counts = self.counts.range((lifetime, 0)..=(lifetime, u32::MAX));
        counts.map(|((_, index), _)| *index).collect()
    }

    /// Replaces the addresses to renew. `lifetime` is what one would get now: if that is shorter than its last, it is due sooner.
    /// One whose fence came late is due at once.
    pub fn set_addresses(
        &mut self,
        addresses: Vec<InterfaceAddress>,
        lifetime: impl Fn(&InterfaceAddress) -> Lifetime,
    ) {
        let before = std::mem::take(self).renewals;
        for address in addresses {
            let last = before.get(&address).and_then(|renewal| renewal.last);
            let wanted = lifetime(&address);
            let interval = match last.map_or(wanted, |(_, given)| given) {
                Lifetime::UNFENCED if wanted > Lifetime::UNFENCED => Duration::ZERO,
                given => given.renew_interval.min(wanted.renew_interval),
            };
            self.remove(&address);
            self.insert(address, Renewal { last, interval });
        }
    }

    /// Returns the addresses to renew in this round. Of those that can wait, at most a fifth of all are returned at a time, so
    /// that the kernel is not busy for long. Many addresses that were added together take turns before they are due.
    #[must_use]
    pub fn due_renewals(&self, now: Time) -> Vec<InterfaceAddress> {
        // A round that comes a little early must not leave an address to the next one.
        let now = now + ROUND_INTERVAL / 2;
        let max_renewals = (self.renewals.len() / ROUNDS as usize).max(MIN_RENEWALS);
        let (mut urgent, mut others) = (Vec::new(), Vec::new());
        let has_paused = self.has_paused(now);
        for (place, (due_at, address)) in self.by_due_time.iter().enumerate() {
            // Early renewals cost least in a batch, and beside others that are made anyway.
            let is_turn = has_paused || !others.is_empty();
            if *due_at > now && (!is_turn || place >= EARLY_RENEWALS) {
                break;
            }
            let Some(Renewal { last, interval }) = self.renewals.get(address) else { continue };
            let may_be_early =
                last.is_some_and(|(at, _)| now.since(at) >= Lifetime::FENCED.renew_interval);
            if *due_at <= now && *interval <= ROUND_INTERVAL * ROUNDS {
                urgent.push(address);
            } else if (*due_at <= now || may_be_early) && others.len() < max_renewals {
                others.push(address);
            }
        }
        urgent.into_iter().chain(others).map(|address| InterfaceAddress::clone(address)).collect()
    }

    /// Returns whether the address that is due last was renewed [`ROUNDS`] rounds ago or earlier.
    fn has_paused(&self, now: Time) -> bool {
        let newest =
            self.by_due_time.last().and_then(|(_, address)| self.renewals.get(address)?.last);
        newest.is_none_or(|(at, _)| now.since(at) >= ROUND_INTERVAL * ROUNDS)
    }

    fn insert(&mut self, address: InterfaceAddress, renewal: Renewal) {
        if let Some((_, lifetime)) = renewal.last {
            let count = self.counts.entry((lifetime, address.index)).or_default();
            *count = count.saturating_add(1);
        }
        let address = Arc::new(address);
        self.by_due_time.insert((renewal.due_at(), Arc::clone(&address)));
        self.renewals.insert(address, renewal);
    }

    fn remove(&mut self, address: &InterfaceAddress) -> Option<Renewal> {
        let (address, renewal) = self.renewals.remove_entry(address)?;
        if let Some((_, lifetime)) = renewal.last {
            let key = (lifetime, address.index);
            let others = self.counts.remove(&key).unwrap_or_default().saturating_sub(1);
            self.counts.extend((others > 0).then_some((key, others)));
        }
        self.by_due_time.remove(&(renewal.due_at(), address));
        Some(renewal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::interface::InterfaceName;
    use std::net::Ipv4Addr;

    fn address(number: u32) -> InterfaceAddress {
        InterfaceAddress {
            interface: InterfaceName("eth0".to_owned()),
            index: 2,
            ip: Ipv4Addr::from(0x0a00_0000 + number).into(),
            prefix_len: 32,
        }
    }

    fn at(seconds: u64) -> Time {
        Time::at(Duration::from_secs(seconds))
    }

    #[test]
    fn address_is_due_after_interval_or_at_once_if_unknown() {
        let mut tracker = LifetimeTracker::default();
        tracker.mark_renewed(&address(1), at(5), Lifetime::FENCED);
        tracker.set_addresses(vec![address(1), address(2)], |_| Lifetime::FENCED);
        assert_eq!(tracker.due_renewals(at(10)), [address(2)]);
        assert_eq!(tracker.due_renewals(at(25)), [address(2), address(1)]);
    }

    #[test]
    fn only_long_lifetimes_are_renewed_over_several_rounds() {
        for (lifetime, expected) in [(Lifetime::FENCED, MIN_RENEWALS), (Lifetime::UNFENCED, 256)] {
            let mut tracker = LifetimeTracker::default();
            (0..256).for_each(|number| tracker.mark_renewed(&address(number), at(0), lifetime));
            let a_little_early = Time::at(lifetime.renew_interval - Duration::from_millis(5));
            assert_eq!(tracker.due_renewals(a_little_early).len(), expected);
        }
    }

    #[test]
    fn address_is_due_soon_if_old_or_new_lifetime_is_short() {
        for (given, wanted) in
            [(Lifetime::UNFENCED, Lifetime::FENCED), (Lifetime::long(10_000), Lifetime::UNFENCED)]
        {
            let mut tracker = LifetimeTracker::default();
            tracker.mark_renewed(&address(1), Time::START, given);
            tracker.set_addresses(vec![address(1)], |_| wanted);
            assert_eq!(tracker.due_renewals(Time::at(ROUND_INTERVAL)), [address(1)]);
        }
    }

    #[test]
    fn address_is_due_at_once_when_its_fence_has_come() {
        for (wanted, due) in [(Lifetime::FENCED, 1), (Lifetime::UNFENCED, 0)] {
            let mut tracker = LifetimeTracker::default();
            tracker.mark_renewed(&address(1), at(5), Lifetime::UNFENCED);
            tracker.set_addresses(vec![address(1)], |_| wanted);
            assert_eq!(tracker.due_renewals(at(5)).len(), due);
        }
    }

    #[test]
    fn address_that_is_not_wanted_any_more_is_not_renewed() {
        let mut tracker = LifetimeTracker::default();
        tracker.mark_renewed(&address(1), at(0), Lifetime::UNFENCED);
        assert_eq!(tracker.interfaces_with(Lifetime::UNFENCED), [2].into());
        tracker.set_addresses(Vec::new(), |_| Lifetime::UNFENCED);
        assert_eq!(tracker.due_renewals(at(100)), []);
        assert_eq!(tracker.interfaces_with(Lifetime::UNFENCED), [].into());
    }

    #[test]
    fn missing_address_counts_as_expired_only_after_lifetime() {
        for (seconds, has_expired) in [(2, false), (3, true)] {
            let mut tracker = LifetimeTracker::default();
            tracker.mark_renewed(&address(1), Time::START, Lifetime::UNFENCED);
            assert_eq!(tracker.is_renewal_late(&address(1), at(seconds)), has_expired);
            assert_eq!(tracker.take_expired(&address(1), at(seconds)), has_expired);
            assert!(!tracker.take_expired(&address(1), at(seconds)), "it counts once");
        }
    }

    #[test]
    fn ten_thousand_addresses_take_fifty_renewals_every_five_seconds_and_none_expires() {
        let (mut tracker, lifetime) = (LifetimeTracker::default(), Lifetime::long(10_000));
        let mut renewed_at: BTreeMap<_, _> =
            (0..10_000).map(|number| (address(number), 0)).collect();
        renewed_at.keys().for_each(|address| tracker.mark_renewed(address, at(0), lifetime));
        let (mut busy_rounds, mut used_rounds) = (Vec::new(), 0);
        for second in 1..=4_000 {
            let due = tracker.due_renewals(at(second));
            busy_rounds.extend((due.len() > 50).then_some(due.len()));
            used_rounds += u32::from(!due.is_empty());
            for address in due {
                tracker.mark_renewed(&address, at(second), lifetime);
                let last = renewed_at.insert(address, second).unwrap();
                assert!(second - last <= lifetime.renew_interval.as_secs(), "{last} to {second}");
            }
        }
        assert!(renewed_at.values().all(|last| *last >= 3_000));
        assert!(used_rounds <= 4_000 / 5, "{used_rounds}");
        // The turns of the first 20 s are made up for once in each interval.
        assert!(
            busy_rounds.len() <= 4 && busy_rounds.iter().all(|due| *due <= 200),
            "{busy_rounds:?}"
        );
    }
}
