//! When the next pass over conntrack is made.
//!
//! A pass costs the kernel time for every entry of the node, also for those that have nothing to do with egress. So passes follow what
//! can change their result, and are otherwise so seldom that they cost a fixed part of a processor.

use std::time::Duration;
use types::state_machine::Time;

/// Shortest time from the start of one pass to that of the next.
const PASS_INTERVAL: Duration = Duration::from_secs(5);
/// While nothing happens, that time is so many times the processor time of a pass.
const IDLE_FACTOR: u32 = 200;
/// Limit of that. Connections that have ended are noticed only by a pass.
const MAX_IDLE_INTERVAL: Duration = Duration::from_secs(300);
/// New connections that cannot exhaust the ports of a node by themselves: half of the smallest range.
const FEW_CONNECTIONS: u64 = 128;

/// A pass that has ended.
#[derive(Debug, Clone, Copy)]
pub struct FinishedPass {
    /// Its start.
    pub started_at: Time,
    /// Its end.
    pub ended_at: Time,
    /// Unlike the time between the two, this does not grow when the machine is busy.
    pub processor_time: Duration,
    /// It has failed, deleted entries, or counted other ports than the pass before it.
    pub has_news: bool,
}

/// The last pass, and what has happened since.
#[derive(Debug, Default)]
pub struct PassSchedule {
    /// `None` if the next one is due at once.
    last: Option<FinishedPass>,
    has_changed: bool,
    new_connections: u64,
}

impl PassSchedule {
    /// Has the next pass made at once.
    pub const fn request_pass(&mut self) {
        self.last = None;
    }

    /// Records something that may change the result of a pass, but is not urgent.
    pub const fn note_change(&mut self) {
        self.has_changed = true;
    }

    /// Records that pods with egress have opened `count` connections.
    pub const fn note_new_connections(&mut self, count: u64) {
        self.new_connections = self.new_connections.saturating_add(count);
    }

    /// Records a pass.
    pub fn finish_pass(&mut self, pass: FinishedPass) {
        *self = Self { last: Some(pass), ..Self::default() };
    }

    /// Returns when the next one is due.
    #[must_use]
    pub fn next_pass_at(&self) -> Time {
        let Some(last) = self.last else { return Time::START };
        // Reading a huge table takes at most half of the time.
        let shortest = PASS_INTERVAL.max(last.ended_at.since(last.started_at).saturating_mul(2));
        if last.has_news || self.has_changed || self.new_connections >= FEW_CONNECTIONS {
            return last.started_at + shortest;
        }
        let idle = last.processor_time.saturating_mul(IDLE_FACTOR).min(MAX_IDLE_INTERVAL);
        last.started_at + idle.max(shortest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the schedule after a pass at the start that took these milliseconds.
    fn after_pass(elapsed: u64, processor_time: u64, has_news: bool) -> PassSchedule {
        let mut schedule = PassSchedule::default();
        schedule.finish_pass(FinishedPass {
            started_at: Time::START,
            ended_at: Time::START + Duration::from_millis(elapsed),
            processor_time: Duration::from_millis(processor_time),
            has_news,
        });
        schedule
    }

    fn seconds(schedule: &PassSchedule) -> u64 {
        schedule.next_pass_at().since_start().as_secs()
    }

    #[test]
    fn idle_node_reads_a_large_table_seldom() {
        let pauses = [5, 350, 10_000].map(|time| seconds(&after_pass(time, time, false)));
        assert_eq!(pauses, [5, 70, 300]);
    }

    #[test]
    fn small_table_on_a_busy_machine_is_read_as_often_as_ever() {
        assert_eq!(seconds(&after_pass(2_000, 5, false)), 5);
    }

    #[test]
    fn many_new_connections_bring_the_next_pass_forward() {
        let mut schedule = after_pass(350, 350, false);
        schedule.note_new_connections(100);
        assert_eq!(seconds(&schedule), 70);
        schedule.note_new_connections(28);
        assert_eq!(seconds(&schedule), 5);
    }

    #[test]
    fn change_and_news_bring_it_forward_but_passes_take_at_most_half_of_the_time() {
        let mut schedule = after_pass(350, 350, false);
        schedule.note_change();
        assert_eq!(seconds(&schedule), 5);
        assert_eq!(seconds(&after_pass(350, 350, true)), 5);
        assert_eq!(seconds(&after_pass(4_000, 4_000, true)), 8);
        schedule.request_pass();
        assert_eq!(seconds(&schedule), 0);
    }
}
