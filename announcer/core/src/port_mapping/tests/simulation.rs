//! Seeded runs with lost messages, restarts of the router, edits, and moves between nodes.

use super::bench::{Bench, foreign, spec};
use super::router::Leases;
use crate::port_mapping::record::{MappingSpec, Method, Problem};

const SEEDS: u64 = 1_000;
/// Another host has this external port.
const TAKEN: u16 = 400;
const LONGEST_LEASE: u64 = 600;

fn disturb(bench: &mut Bench) {
    match bench.random(6) {
        0 => bench.move_to_other_node(),
        1 => {
            bench.router.booted_at = bench.router.now;
            bench.router.table.retain(|port, _| *port == TAKEN);
        }
        2 => bench.loss_percent = [0, 10, 30, 100][bench.random(4) as usize],
        _ => {
            let key = format!("192.0.2.10:{}/TCP", 100 + 100 * bench.random(4));
            let lease_seconds = (60 + bench.random(LONGEST_LEASE - 60)) as u32;
            let (remove, allow_other_port) = (bench.random(3) == 0, bench.random(2) == 0);
            bench.set(&key, MappingSpec { lease_seconds, allow_other_port, remove, ..spec() });
        }
    }
}

fn assert_wanted_ports_are_open(bench: &Bench, seed: u64) {
    let outcomes = bench.client.outcomes();
    for (key, spec) in bench.specs.iter().filter(|(_, it)| !it.remove) {
        let outcome = outcomes.get(key).copied();
        if key.port.port == TAKEN && !spec.allow_other_port {
            assert!(
                outcome.is_none_or(|it| matches!(it.problem, Some(Problem::PortTaken(_)))),
                "seed {seed}: {outcome:?}"
            );
            continue;
        }
        let grant = outcome.map_or(spec.recorded, |it| it.grant);
        let entry = grant.and_then(|it| bench.router.table.get(&it.external_port));
        assert_eq!(entry.map(|it| it.port), Some(key.port.port), "seed {seed}: {bench:?}");
    }
}

#[test]
fn after_faults_the_router_has_what_is_wanted_and_nothing_else() {
    for seed in 0..SEEDS {
        let methods =
            Method::ALL.into_iter().zip([1, 2, 4]).filter(|(_, bit)| (1 + seed % 7) & bit != 0);
        let mut bench = Bench::new(&methods.map(|(method, _)| method).collect::<Vec<_>>());
        bench.seed = seed;
        bench.router.leases =
            [Leases::Any, Leases::OnlyLimited, Leases::OnlyPermanent, Leases::DropsLimited(0)]
                [bench.random(4) as usize];
        bench.router.table.insert(TAKEN, foreign());
        for _ in 0..30 {
            disturb(&mut bench);
            let limit = [1, 5, 100][bench.random(3) as usize];
            let seconds = bench.random(limit);
            bench.run(seconds);
        }
        bench.loss_percent = 0;
        bench.run(2 * LONGEST_LEASE);
        for _ in 0..100 {
            if bench.random(30) == 0 {
                bench.move_to_other_node();
            }
            bench.run(5);
            assert_wanted_ports_are_open(&bench, seed);
        }
        let granted: Vec<_> = bench.client.outcomes().values().filter_map(|it| it.grant).collect();
        for (key, spec) in bench.specs.clone() {
            bench.set(&key.to_string(), MappingSpec { remove: true, ..spec });
        }
        bench.run(15);
        assert!(bench.client.outcomes().values().all(|it| it.removed), "seed {seed}: {bench:?}");
        assert_eq!(bench.router.table.remove(&TAKEN), Some(foreign()), "seed {seed}");
        // A permanent mapping stays if its answer was lost, or the router was away for all of its removal.
        for (port, entry) in &bench.router.table {
            assert!(
                entry.expires_at == u64::MAX && granted.iter().all(|it| it.external_port != *port),
                "seed {seed}: {bench:?}"
            );
        }
        assert_eq!(bench.run(10_000), [""; 0], "seed {seed}");
    }
}
