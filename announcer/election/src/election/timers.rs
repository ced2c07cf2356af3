//! Timers of the election as a whole. Members, groups and probes have their own deadlines.

use types::state_machine::Time;

/// Kind of a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timer {
    /// Next evaluation of groups without new input.
    Evaluation,
    /// Next step of a handover (E29).
    Handover,
    /// Next check of the balance between nodes (E30).
    Rebalance,
    /// Next probe of witnesses by an owner that may be cut off (E32).
    IsolationProbe,
    /// End of the pause in which a delayed process only receives (E7).
    CatchUp,
    /// End of the time in which a delayed process lets its turns pass (E7).
    Grace,
    /// Next announcement of all owned groups, because the network may not know of them (E55).
    Announce,
    /// Next removal of an address that a rival has, too (E57).
    Yield,
}

impl Timer {
    const ALL: [Self; 8] = [
        Self::Evaluation,
        Self::Handover,
        Self::Rebalance,
        Self::IsolationProbe,
        Self::CatchUp,
        Self::Grace,
        Self::Announce,
        Self::Yield,
    ];
}

/// Deadline of each timer. One that has expired stays so until it is set or stopped.
#[derive(Debug, Clone, Default)]
pub(super) struct TimerTable([Option<Time>; Timer::ALL.len()]);

impl TimerTable {
    pub(super) fn set(&mut self, timer: Timer, at: Time) {
        self.replace(timer, Some(at));
    }

    pub(super) fn stop(&mut self, timer: Timer) {
        self.replace(timer, None);
    }

    /// Sets `timer` to `at`, unless it expires earlier.
    pub(super) fn set_no_later(&mut self, timer: Timer, at: Time) {
        self.set(timer, self.get(timer).map_or(at, |deadline| deadline.min(at)));
    }

    fn replace(&mut self, timer: Timer, deadline: Option<Time>) {
        if let Some(slot) = self.0.get_mut(timer as usize) {
            *slot = deadline;
        }
    }

    pub(super) fn get(&self, timer: Timer) -> Option<Time> {
        *self.0.get(timer as usize)?
    }

    pub(super) fn is_running(&self, timer: Timer, now: Time) -> bool {
        self.get(timer).is_some_and(|at| now < at)
    }

    pub(super) fn is_expired(&self, timer: Timer, now: Time) -> bool {
        self.get(timer).is_some_and(|at| now >= at)
    }

    /// Returns the earliest deadline of the timers that `is_active` returns true for.
    pub(super) fn next(&self, is_active: impl Fn(Timer) -> bool) -> Option<Time> {
        let active = Timer::ALL.into_iter().filter(|timer| is_active(*timer));
        active.filter_map(|timer| self.get(timer)).min()
    }
}
