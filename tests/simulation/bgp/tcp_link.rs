//! Connections between two speakers: octets arrive in order, late, and cut anywhere.

use super::{Run, Side, SimEvent};
use announcer_core::bgp::fsm::ConnectionId;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long anything takes from one end to the other, at most.
const MAX_DELAY: Duration = Duration::from_millis(20);
/// How long a speaker may take to read what has come, at most.
const SLOW: Duration = Duration::from_secs(4);

/// One end of the connection with that number.
pub(super) type End = (u64, Side);

/// What lies between the two.
#[derive(Debug, Default)]
pub(super) struct Cable {
    /// Connections that were asked for.
    pub(super) dialled: u64,
    /// What speakers call the ends that they have.
    pub(super) names: BTreeMap<End, ConnectionId>,
    /// When the last of what is under way to an end arrives.
    latest: BTreeMap<End, Duration>,
    /// Until when nothing gets through.
    pub(super) cut_until: Duration,
}

/// What is on its way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Load {
    /// The wish to connect.
    Wish,
    /// That the wish was granted.
    Grant,
    /// What was written.
    Octets(Vec<u8>),
    /// That there is no other end any more.
    End,
}

/// The other end.
pub(super) const fn opposite((number, side): End) -> End {
    (number, side.other())
}

impl Run {
    /// Begins a connection from `side`, which calls it `name`.
    pub(super) fn dial(&mut self, side: Side, name: ConnectionId) {
        self.cable.dialled += 1;
        let end = (self.cable.dialled, side);
        self.cable.names.insert(end, name);
        self.send(opposite(end), Load::Wish);
    }

    /// The end that `side` calls so.
    pub(super) fn end(&self, side: Side, name: ConnectionId) -> Option<End> {
        let mut ends = self.cable.names.iter();
        ends.find(|((_, of), called)| *of == side && **called == name).map(|(end, _)| *end)
    }

    /// Sends something to an end, behind everything else.
    pub(super) fn send(&mut self, to: End, load: Load) {
        let way = self.rng.time(MAX_DELAY);
        let at = self.now.max(self.cable.cut_until) + way;
        let latest = self.cable.latest.entry(to).or_default();
        *latest = at.max(*latest);
        self.queue.plan(*latest, SimEvent::Arrives(to, load));
    }

    /// Sends octets in several pieces, and says when the kernel has taken them all.
    pub(super) fn write(&mut self, from: End, octets: &[u8]) {
        let piece = self.rng.between(1, 4096);
        for octets in octets.chunks(piece) {
            self.send(opposite(from), Load::Octets(octets.to_vec()));
        }
        // What is short the kernel takes at once.
        let slow = octets.len() > 100 && self.rng.one_in(5);
        let time = self.rng.time(if slow { SLOW } else { MAX_DELAY });
        self.queue.plan(self.now + time, SimEvent::Taken(from));
    }

    /// Whoever is at the other end of what `side` had will notice, though not always by being told.
    pub(super) fn drop_all(&mut self, side: Side) {
        let gone = self.cable.names.extract_if(.., |(_, of), _| *of == side);
        for (end, _) in gone.collect::<Vec<_>>() {
            if !self.rng.one_in(4) {
                self.send(opposite(end), Load::End);
            }
        }
    }

    pub(super) fn break_all(&mut self) {
        let ends: Vec<_> = self.cable.names.keys().copied().collect();
        ends.into_iter().for_each(|end| self.send(end, Load::End));
    }
}
