use crate::vip::state::*;

fn address(number: u8) -> InterfaceAddress {
    InterfaceAddress {
        interface: InterfaceName("eth0".to_owned()),
        index: 2,
        ip: IpAddr::from([192, 0, 2, number]),
        prefix_len: 32,
    }
}

#[test]
fn address_is_due_after_interval_or_at_once_if_unknown() {
    let mut tracker = LifetimeTracker::default();
    let at = |seconds| Time::at(Duration::from_secs(seconds));
    tracker.mark_renewed(&address(1), at(5), Lifetime::FENCED);
    let due = |tracker: &mut LifetimeTracker, seconds| {
        tracker.select_due_renewals(vec![address(1), address(2)], at(seconds), |_| Lifetime::FENCED)
    };
    assert_eq!(due(&mut tracker, 10), [address(2)]);
    assert_eq!(due(&mut tracker, 25), [address(2), address(1)]);
}

#[test]
fn only_long_lifetimes_are_renewed_over_several_rounds() {
    let all: Vec<_> = (0..=255).map(address).collect();
    for (lifetime, expected) in [(Lifetime::FENCED, MIN_RENEWALS), (Lifetime::UNFENCED, all.len())]
    {
        let mut tracker = LifetimeTracker::default();
        all.iter().for_each(|address| tracker.mark_renewed(address, Time::START, lifetime));
        let a_little_early = Time::at(lifetime.renew_interval - Duration::from_millis(5));
        assert_eq!(
            tracker.select_due_renewals(all.clone(), a_little_early, |_| lifetime).len(),
            expected
        );
    }
}

#[test]
fn address_is_due_soon_if_old_or_new_lifetime_is_short() {
    for (given, wanted) in
        [(Lifetime::UNFENCED, Lifetime::FENCED), (Lifetime::FENCED, Lifetime::UNFENCED)]
    {
        let mut tracker = LifetimeTracker::default();
        tracker.mark_renewed(&address(1), Time::START, given);
        assert_eq!(
            tracker.select_due_renewals(vec![address(1)], Time::at(ROUND_INTERVAL), |_| wanted),
            [address(1)]
        );
    }
}

#[test]
fn missing_address_counts_as_expired_only_after_lifetime() {
    for (seconds, has_expired) in [(2, false), (3, true)] {
        let (mut tracker, now) =
            (LifetimeTracker::default(), Time::at(Duration::from_secs(seconds)));
        tracker.mark_renewed(&address(1), Time::START, Lifetime::UNFENCED);
        assert_eq!(tracker.take_expired(&address(1), now), has_expired);
        assert!(!tracker.take_expired(&address(1), now), "it counts once");
    }
}

#[test]
fn address_expires_before_its_fence_entry() {
    let valid = |seconds| {
        Lifetime::behind_fence(Duration::from_secs(seconds))
            .map(|lifetime| lifetime.valid.as_secs())
    };
    assert_eq!(
        [87, 65, 30, 9, 8, 0].map(valid),
        [Some(60), Some(60), Some(25), Some(4), None, None]
    );
}
