//! A hash over everything that the elections of a run do. It shows that a refactoring has changed nothing, so it takes
//! values only, never the names of types or fields.

use super::{Circumstances, Run};
use announcer_core::election::{Output, frame};
use announcer_core::model::vip_groups::{OwnedGroup, Ownership};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Plays `seed` and returns its hash. Seeds take turns at Leases, raft and restarts.
#[must_use]
pub fn output_hash(seed: u64) -> u64 {
    let circumstances = match seed % 3 {
        0 => Circumstances::USUAL,
        1 => Circumstances::STANDALONE,
        _ => Circumstances::RESTARTS,
    };
    let mut run = Run { hasher: Some(DefaultHasher::new()), ..Run::new(seed, circumstances, None) };
    // A violation ends the run, and the hash with it.
    let _ = run.play_all();
    run.hasher.map_or(0, |hasher| hasher.finish())
}

impl Run {
    pub(super) fn hash_output(&mut self, who: usize, output: &Output) {
        let Some(hasher) = &mut self.hasher else { return };
        (self.now, who, std::mem::discriminant(output)).hash(hasher);
        match output {
            Output::SendHello { hello, to } => (frame::encode(hello, None).ok(), to).hash(hasher),
            Output::SendProbe { ip, to, .. } => (ip, to).hash(hasher),
            Output::SendPing { from, ip, to, ttl } => (from, ip, to, ttl).hash(hasher),
            Output::Report(event) => event.hash(hasher),
        }
    }

    pub(super) fn hash_ownership(&mut self, who: usize, revision: u64, ownership: &Ownership) {
        let Some(hasher) = &mut self.hasher else { return };
        let Ownership {
            groups,
            settled,
            incomplete,
            shutdown,
            draining,
            healthier_nodes,
            without_successor,
        } = ownership;
        (self.now, who, revision, settled, incomplete, *shutdown as u8).hash(hasher);
        (draining, healthier_nodes, without_successor).hash(hasher);
        for group in groups.values() {
            let OwnedGroup { name, epoch, since, owner_lost_at, reason, vips, announce_generation } =
                group;
            (name, epoch, since, owner_lost_at, reason, vips, announce_generation).hash(hasher);
        }
    }
}
