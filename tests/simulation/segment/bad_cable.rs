//! Invariant 10: a bad cable is reported for its own paths alone, and a standby behind it takes nothing.

use super::Run;
use super::network::{ALL, EVERYTHING, Fault, only};
use super::scenario::{Scenario, ms};
use crate::Violation;
use std::collections::BTreeSet;

/// Seconds for which the loss lasts.
const SECONDS: u32 = 60;

impl Scenario {
    /// A few nodes with the default interval and a gateway.
    pub(super) fn with_three_nodes_or_more(mut self) -> Self {
        self.nodes = self.nodes.max(3);
        self.intervals = vec![ms(50)];
        self.gateway = true;
        self.with_standby()
    }
}

impl Run {
    pub(super) fn play_bad_cable(&mut self) -> Result<(), Violation> {
        let owner = self.only_owner()?;
        let standby = (owner + self.rng.between(1, self.scene.nodes - 1)) % self.scene.nodes;
        let moves = self.outcome.moves;
        match self.rng.between(0, 3) {
            0 => {
                self.loss = 50 + self.rng.next() % 251;
                self.reported_paths()?;
                self.expect(
                    self.outcome.moves.given == moves.given,
                    "a loss that all have causes a handover".to_owned(),
                )
            }
            1 => {
                self.damage_cable(owner, 300);
                let paths = self.reported_paths()?;
                self.expect(
                    !paths.is_empty() && paths.iter().all(|ends| ends.contains(&owner)),
                    format!("n{owner} has the bad cable, and {paths:?} are reported"),
                )
            }
            _ => {
                let loss = 300 + self.rng.next() % 551;
                self.damage_cable(standby, loss);
                let paths = self.reported_paths()?;
                self.expect(
                    paths.iter().all(|ends| ends.contains(&standby)),
                    format!("n{standby} has the bad cable, and {paths:?} are reported"),
                )?;
                let has_stayed = self.judge.owners(0) & only(owner) != 0
                    && self.outcome.moves.silence == moves.silence;
                self.expect(
                    has_stayed,
                    format!("n{standby} loses {loss} of 1,000 frames, and takes c0"),
                )
            }
        }
    }

    /// Lets the cable of `who` lose so many frames in a thousand, in one direction or in both.
    fn damage_cable(&mut self, who: usize, loss: u64) {
        let directions = self.rng.between(0, 3);
        self.note(|| format!("FAULT n{who} loses {loss}, directions {directions}"));
        if directions != 0 {
            self.network.begin(Fault::new(only(who), ALL, EVERYTHING, loss));
        }
        if directions != 1 {
            self.network.begin(Fault::new(ALL, only(who), EVERYTHING, loss));
        }
    }

    /// Plays the time of the loss, and returns sender and receiver of each path that is reported meanwhile.
    fn reported_paths(&mut self) -> Result<BTreeSet<[usize; 2]>, Violation> {
        let mut paths = BTreeSet::new();
        for _ in 0..SECONDS {
            self.play(self.now + ms(1_000))?;
            for (receiver, node) in self.nodes.iter().enumerate() {
                let Some(process) = &node.process else { continue };
                let senders = self.nodes.iter().take(self.scene.nodes).enumerate();
                let lossy = senders.filter(|(_, other)| process.reports_loss_from(&other.name));
                paths.extend(lossy.map(|(sender, _)| [sender, receiver]));
            }
        }
        Ok(paths)
    }

    pub(super) fn expect(&self, holds: bool, otherwise: String) -> Result<(), Violation> {
        if holds { Ok(()) } else { Err(self.violation(otherwise)) }
    }
}
