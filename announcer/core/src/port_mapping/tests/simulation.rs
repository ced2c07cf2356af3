//! Seeded runs with lost messages, restarts of the router, edits, and moves between nodes.

use super::harness::{Harness, foreign, spec};
use super::router::Leases;
use crate::port_mapping::record::{MappingSpec, Method, Problem};

const SEEDS: u32 = 1_000;
/// Another host has this external port.
const TAKEN: u16 = 400;
const LONGEST_LEASE: u64 = 600;

fn disturb(harness: &mut Harness) {
    match harness.random(6) {
        0 => harness.move_to_other_node(),
        1 => {
            harness.router.booted_at = harness.router.now;
            harness.router.table.retain(|port, _| *port == TAKEN);
        }
        2 => harness.loss_percent = [0, 10, 30, 100][harness.random(4) as usize],
        _ => {
            let key = format!("192.0.2.10:{}/TCP", 100 + 100 * harness.random(4));
            let lease_seconds = (60 + harness.random(LONGEST_LEASE - 60)) as u32;
            let (remove, allow_other_port) = (harness.random(3) == 0, harness.random(2) == 0);
            harness.set(&key, MappingSpec { lease_seconds, allow_other_port, remove, ..spec() });
        }
    }
}

fn assert_wanted_ports_are_open(harness: &Harness, seed: u64) {
    let outcomes = harness.client.outcomes();
    for (key, spec) in harness.specs.iter().filter(|(_, spec)| !spec.remove) {
        let outcome = outcomes.get(key).copied();
        if key.port.port == TAKEN && !spec.allow_other_port {
            assert!(
                outcome
                    .is_none_or(|outcome| matches!(outcome.problem, Some(Problem::PortTaken(_)))),
                "seed {seed}: {outcome:?}"
            );
            continue;
        }
        let grant = outcome.map_or(spec.recorded, |outcome| outcome.grant);
        let entry = grant.and_then(|grant| harness.router.table.get(&grant.external_port));
        assert_eq!(entry.map(|entry| entry.port), Some(key.port.port), "seed {seed}: {harness:?}");
    }
}

#[test]
fn router_has_exactly_wanted_mappings_after_faults() {
    for seed in 0..u64::from(property_cases::slow(SEEDS).cases) {
        let methods =
            Method::ALL.into_iter().zip([1, 2, 4]).filter(|(_, bit)| (1 + seed % 7) & bit != 0);
        let mut harness = Harness::new(&methods.map(|(method, _)| method).collect::<Vec<_>>());
        harness.seed = seed;
        harness.router.leases =
            [Leases::Any, Leases::OnlyLimited, Leases::OnlyPermanent, Leases::DropsLimited(0)]
                [harness.random(4) as usize];
        harness.router.table.insert(TAKEN, foreign());
        for _ in 0..30 {
            disturb(&mut harness);
            let limit = [1, 5, 100][harness.random(3) as usize];
            let seconds = harness.random(limit);
            harness.run(seconds);
        }
        harness.loss_percent = 0;
        harness.run(2 * LONGEST_LEASE);
        for _ in 0..100 {
            if harness.random(30) == 0 {
                harness.move_to_other_node();
            }
            harness.run(5);
            assert_wanted_ports_are_open(&harness, seed);
        }
        let granted: Vec<_> =
            harness.client.outcomes().values().filter_map(|outcome| outcome.grant).collect();
        for (key, spec) in harness.specs.clone() {
            harness.set(&key.to_string(), MappingSpec { remove: true, ..spec });
        }
        harness.run(15);
        assert!(
            harness.client.outcomes().values().all(|outcome| outcome.removed),
            "seed {seed}: {harness:?}"
        );
        assert_eq!(harness.router.table.remove(&TAKEN), Some(foreign()), "seed {seed}");
        // A permanent mapping stays if its answer was lost, or the router was away for all of its removal.
        for (port, entry) in &harness.router.table {
            assert!(
                entry.expires_at == u64::MAX
                    && granted.iter().all(|grant| grant.external_port != *port),
                "seed {seed}: {harness:?}"
            );
        }
        assert_eq!(harness.run(10_000), [""; 0], "seed {seed}");
    }
}
