mod choice;
mod passive;

use super::*;
use crate::balancer::{Backends, Frontend, Protocol};
use proptest::prelude::*;

const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(198, 51, 100, 1));

fn backend(number: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, u8::try_from(number).unwrap()], 6443))
}

fn at(seconds: u64) -> Time {
    Time::at(Duration::from_secs(seconds))
}

/// A pool whose backends are all up, and its open connections.
struct Harness {
    pool: BackendPool,
    open: Vec<(SocketAddr, Time)>,
}

impl Harness {
    fn new(weights: &[u16], change: impl FnOnce(&mut LoadBalancerConfig)) -> Self {
        let frontend = Frontend { protocol: Protocol::Tcp, port: 8443 };
        let mut config =
            LoadBalancerConfig::new("lb".to_owned(), frontend, Backends::Configured(Vec::new()));
        change(&mut config);
        let mut harness = Self { pool: BackendPool::new(config), open: Vec::new() };
        harness.set_weights(at(0), weights);
        (0..weights.len()).for_each(|number| harness.set_health(at(0), number, true));
        harness
    }

    fn set_weights(&mut self, now: Time, weights: &[u16]) {
        self.set_roles(now, weights.iter().map(|weight| BackendRole { weight: *weight, tier: 0 }));
    }

    fn set_tiers(&mut self, tiers: &[u16]) {
        self.set_roles(at(0), tiers.iter().map(|tier| BackendRole { weight: 1, tier: *tier }));
    }

    fn set_roles(&mut self, now: Time, roles: impl Iterator<Item = BackendRole>) {
        let roles = roles.enumerate().map(|(number, role)| (backend(number), role));
        self.pool.update(now, self.pool.config().clone(), &roles.collect());
    }

    fn set_health(&mut self, now: Time, number: usize, is_up: bool) {
        for _ in 0..2 {
            let result = if is_up { Ok(()) } else { Err("refused".to_owned()) };
            self.pool.record_check(now, backend(number), result);
        }
    }

    fn connect(&mut self, now: Time, count: usize) {
        for _ in 0..count {
            self.pool.admit(CLIENT).unwrap();
            self.open.push((self.pool.acquire_backend(now, CLIENT, &[]).unwrap(), now));
        }
    }

    /// Closes what the drains ask for, and returns the number.
    fn drain(&mut self, now: Time) -> usize {
        let before = self.open.len();
        let Self { pool, open } = self;
        pool.expire_drains(now);
        open.retain(|(address, opened_at)| {
            let close = pool.should_close(now, *address, *opened_at);
            if close {
                pool.release_backend(*address);
                pool.release_client(CLIENT);
            }
            !close
        });
        before - self.open.len()
    }

    fn counts(&self) -> Vec<u32> {
        self.pool.backend_statuses().iter().map(|status| status.connections).collect()
    }

    /// Returns how many of `count` short connections each backend gets.
    fn short_connections(&mut self, now: Time, count: usize) -> Vec<usize> {
        let mut got = vec![0; self.counts().len()];
        for _ in 0..count {
            let address = self.pool.acquire_backend(now, CLIENT, &[]).unwrap();
            self.pool.release_backend(address);
            let number = (0..got.len()).find(|index| backend(*index) == address).unwrap();
            got[number] += 1;
        }
        got
    }
}

#[test]
fn failed_check_is_forgotten_when_a_reload_turns_checks_off() {
    let mut pool = Harness::new(&[1], |_| {}).pool;
    pool.record_check(at(1), backend(0), Err("refused".to_owned()));
    assert!(pool.has_usable_backend());
    assert!(!pool.has_passing_backend());

    let mut config = pool.config().clone();
    config.health_check.kind = CheckKind::None;
    let roles = BTreeMap::from([(backend(0), BackendRole { weight: 1, tier: 0 })]);
    pool.update(at(2), config, &roles);

    assert!(pool.has_passing_backend());
}

#[test]
fn both_algorithms_follow_weights() {
    for algorithm in [Algorithm::LeastConnections, Algorithm::RoundRobin] {
        let mut harness = Harness::new(&[1, 3, 0], |config| config.algorithm = algorithm);
        assert_eq!(harness.short_connections(at(1), 400), [100, 300, 0], "{algorithm:?}");
        harness.connect(at(1), 400);
        assert_eq!(harness.counts(), [100, 300, 0], "{algorithm:?}");
    }
}

#[test]
fn only_least_connections_refills_recovered_backend() {
    for (algorithm, expected) in
        [(Algorithm::LeastConnections, [10, 10]), (Algorithm::RoundRobin, [15, 5])]
    {
        let mut harness = Harness::new(&[1, 1], |config| config.algorithm = algorithm);
        harness.set_health(at(1), 1, false);
        harness.connect(at(1), 10);
        harness.set_health(at(2), 1, true);
        harness.connect(at(2), 10);
        assert_eq!(harness.counts(), expected, "{algorithm:?}");
    }
}

#[test]
fn first_check_decides_then_rise_and_fall_apply() {
    let mut harness =
        Harness::new(&[], |config| (config.health_check.rise, config.health_check.fall) = (3, 2));
    harness.set_weights(at(0), &[1]);
    assert!(harness.pool.has_usable_backend());
    let changes =
        [false, true, true, false, true, true, true, false, true, false, false].map(|ok| {
            harness.pool.record_check(at(1), backend(0), ok.then_some(()).ok_or_else(String::new))
        });
    let changed: Vec<_> =
        (0..).zip(changes).filter_map(|(at, change)| Some((at, change?))).collect();
    assert_eq!(changed, [(0, BackendState::Down), (6, BackendState::Up), (10, BackendState::Down)]);
    assert_eq!(
        (harness.pool.has_usable_backend(), harness.pool.acquire_backend(at(1), CLIENT, &[])),
        (false, None)
    );
}

#[test]
fn unchecked_or_just_failed_backend_is_chosen_last() {
    let mut harness = Harness::new(&[1, 1], |_| {});
    harness.set_weights(at(1), &[1, 1, 1]);
    harness.pool.record_connect_failure(at(1), backend(0));
    assert_eq!(harness.short_connections(at(1), 10), [0, 10, 0]);
    assert_eq!(harness.short_connections(at(2), 10), [5, 5, 0]);
    assert_eq!(harness.pool.acquire_backend(at(1), CLIENT, &[backend(1)]), Some(backend(2)));
    assert_eq!(
        harness.pool.acquire_backend(at(1), CLIENT, &[backend(1), backend(2)]),
        Some(backend(0))
    );
    assert_eq!(harness.pool.acquire_backend(at(1), CLIENT, &[0, 1, 2].map(backend)), None);
}

#[test]
fn slow_start_grows_weight_of_recovered_backend() {
    let mut harness = Harness::new(&[1, 1], |config| config.slow_start = Duration::from_secs(40));
    harness.set_health(at(100), 1, false);
    harness.set_health(at(100), 1, true);
    assert_eq!(harness.short_connections(at(110), 500), [400, 100]);
    assert_eq!(harness.short_connections(at(140), 500), [250, 250]);
}

#[test]
fn flooding_client_leaves_room_for_others() {
    let flood = |pool: &mut BackendPool, last: u8| {
        let client = IpAddr::from([198, 51, 100, last]);
        (0..)
            .map(|count| (count, pool.admit(client)))
            .find_map(|(count, admission)| Some((count, admission.err()?)))
    };
    let mut pool = Harness::new(&[1], |config| config.max_connections = 64).pool;
    let admitted = [1, 2, 3].map(|last| flood(&mut pool, last).unwrap());
    assert_eq!(admitted, [32, 16, 8].map(|count| (count, Refusal::ClientLimit)));
    let limits = |config: &mut LoadBalancerConfig| {
        (config.max_connections, config.max_connections_per_client) = (64, Some(40));
    };
    let mut pool = Harness::new(&[1], limits).pool;
    assert_eq!(flood(&mut pool, 1), Some((40, Refusal::ClientLimit)));
    assert_eq!(flood(&mut pool, 2), Some((24, Refusal::Limit)));
    pool.release_client(CLIENT);
    assert_eq!(pool.admit(CLIENT), Ok(()));
}

fn draining(weights: &[u16]) -> Harness {
    Harness::new(weights, |config| config.drain_time = Some(Duration::from_secs(10)))
}

#[test]
fn leaving_backend_is_drained_evenly() {
    for remove in [false, true] {
        let mut harness = draining(&[1, 1, 1]);
        harness.connect(at(1), 90);
        if remove {
            harness.set_weights(at(10), &[1, 1])
        } else {
            harness.set_health(at(10), 2, false)
        }
        for second in 11..=20 {
            assert_eq!(harness.drain(at(second)), 3, "second {second}");
            harness.connect(at(second), 3);
        }
        assert_eq!(harness.counts()[..2], [45, 45]);
        assert_eq!(harness.counts().len(), if remove { 2 } else { 3 });
        assert!(!harness.pool.expire_drains(at(30)));
    }
}

#[test]
fn recovered_backend_regains_share_evenly() {
    let mut harness = draining(&[1, 1, 1]);
    harness.set_health(at(1), 2, false);
    harness.connect(at(1), 120);
    harness.set_health(at(10), 2, true);
    for second in 11..=20 {
        assert_eq!(harness.drain(at(second)), 4, "second {second}");
        harness.connect(at(second), 4);
    }
    assert_eq!((harness.counts(), harness.drain(at(21))), (vec![40, 40, 40], 0));
}

#[test]
fn recovered_backend_regains_share_after_slow_start() {
    let times = |config: &mut LoadBalancerConfig| {
        (config.slow_start, config.drain_time) =
            (Duration::from_secs(60), Some(Duration::from_secs(3)));
    };
    let mut harness = Harness::new(&[1, 1], times);
    harness.set_health(at(100), 1, false);
    harness.connect(at(100), 60);
    harness.set_health(at(100), 1, true);
    let closed = (101..170).map(|second| {
        let closed = harness.drain(at(second));
        harness.connect(at(second), closed);
        closed
    });
    assert_eq!(closed.sum::<usize>(), 30);
    assert_eq!(harness.counts(), [30, 30]);
}

#[test]
fn clients_that_stay_away_cause_no_further_closes() {
    let mut harness = draining(&[1, 1]);
    harness.set_health(at(1), 1, false);
    harness.connect(at(1), 100);
    harness.set_health(at(10), 1, true);
    assert_eq!((11..30).map(|second| harness.drain(at(second))).sum::<usize>(), 50);
}

#[test]
fn draining_needs_drain_time_and_healthy_backend() {
    let mut without_time = Harness::new(&[1, 1], |_| {});
    without_time.connect(at(1), 10);
    without_time.set_weights(at(2), &[1]);
    assert_eq!((without_time.drain(at(1_000)), without_time.counts()), (0, vec![5, 5]));
    let mut all_down = draining(&[1, 1]);
    all_down.connect(at(1), 10);
    (0..2).for_each(|number| all_down.set_health(at(2), number, false));
    assert_eq!(all_down.drain(at(12)), 0);
}

proptest! {
    #[test]
    fn connection_counts_stay_correct_for_any_steps(steps in prop::collection::vec((0..5_u8, 0..4_usize), 0..200)) {
        let mut harness = draining(&[1, 2, 3, 1]);
        for (second, (step, number)) in (1..).zip(steps) {
            let now = at(second);
            match step {
                0 => harness.set_health(now, number, false),
                1 => harness.set_health(now, number, true),
                2 => harness.set_weights(now, &[2, 0, 1, 5][..=number]),
                3 if harness.pool.has_usable_backend() => harness.connect(now, 7),
                _ => drop(harness.drain(now)),
            }
            for status in harness.pool.backend_statuses() {
                let open = harness.open.iter().filter(|(address, _)| *address == status.address);
                prop_assert_eq!(open.count(), status.connections as usize);
            }
            prop_assert_eq!(harness.counts().iter().sum::<u32>(), harness.pool.connections());
        }
    }
}
