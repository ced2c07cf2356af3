//! How long what must not last may last: each bound with its reason.

use super::Run;
use super::api::LEASE;
use super::scenario::ms;
use announcer_core::election::fence_time::short_fence_time;
use announcer_core::model::arp_budget::BUDGET_WINDOW;
use announcer_core::model::vip_groups::RESTART_TIME;
use announcer_core::vip::announce_schedule::PERIODIC_SPACING;
use std::time::Duration;

/// Time between two looks at the segment: what is measured is known no finer.
pub(super) const SAMPLE_INTERVAL: Duration = ms(5);
/// The longest deadline: where hellos are lost, or where a judgement was wrong before.
const DEADLINE: Duration = ms(2_000);
/// How long an answer by ARP defers a claim, after the fence.
const DEFERRAL: Duration = ms(1_000);
/// How long a stranger's answer counts: so long after it has gone its address may be left alone.
pub(super) const STRANGER: Duration = ms(5_100);
/// Statements that are in every hello for sure; an owner of more tells them in turns.
const STATEMENTS: usize = 40;
/// How long a node claims nothing after it has heard its own name from elsewhere.
pub(super) const DUPLICATE_NAME_HOLD: Duration = ms(3_000);
/// Claims that are moved on purpose in a second.
pub(super) const PLANNED_MOVES: usize = 20;
/// Invariant 9: how long a preferred node is a healthy candidate before it gets a claim (E58).
pub(super) const PREFERRED_NODE_DELAY: Duration = ms(60_000);
/// Once faults end, there is one owner within this (invariant 4).
pub(super) const CONVERGED: Duration = ms(2_000);
/// The longest pause between the announcements of a new owner.
const BURST_PAUSE: Duration = ms(4_000);
/// Where only one multicast hello in none arrives, members that hear one another by unicast alone: the one who is not
/// heard has to notice that first, and that takes a deadline.
const UNICAST: Duration = DEADLINE;
/// Invariant 1: the processes of both restart, so there is none that could announce.
pub(super) const OVERLAP_BOTH_RESTARTING: Duration = RESTART_TIME;
/// Invariant 2 for the one fault of an owner, where the only other node hears nobody else: the Lease has to lapse.
pub(super) const GAP_WITHOUT_WITNESS: Duration = LEASE.saturating_add(ms(3_000));

impl Run {
    /// From the sending of a frame until its receiver has acted on it.
    fn delivery(&self) -> Duration {
        ms(1) + self.scene.jitter + self.scene.lateness * 2
    }

    /// The longest that it takes to place or remove all addresses of a claim, behind those of others.
    fn placing(&self) -> Duration {
        let addresses: usize = self.claims.iter().map(|claim| claim.vips.len()).sum();
        let addresses = u32::try_from(addresses).unwrap_or(u32::MAX);
        (self.scene.placing + Duration::from_micros(20)) * addresses.saturating_add(1)
    }

    /// Hellos until one has arrived for sure: all of them where nothing is lost, and where something is, so many that
    /// all are lost once in 10^9 times.
    pub(super) fn hellos_needed(&self) -> u32 {
        match self.loss {
            0 => 1,
            1..=10 => 5,
            11..=50 => 8,
            51..=150 => 12,
            _ => 18,
        }
    }

    /// The longest fence time of any node.
    pub(super) fn fence_time(&self) -> Duration {
        self.nodes.iter().map(|node| node.fence_time).max().unwrap_or_default()
    }

    fn interval_of(&self, who: usize) -> Duration {
        let process = self.nodes.get(who).and_then(|node| node.process.as_ref());
        process.map(|process| process.spoken).unwrap_or_default()
    }

    /// Invariant 1: two that run and hear each other both answer: one interval, until the later of the two has spoken,
    /// its way, and the removal of what was answered for.
    pub(super) fn overlap_heard(&self, one: usize, other: usize, by_multicast: bool) -> Duration {
        self.overlap_at(self.interval_of(one).max(self.interval_of(other)), by_multicast)
    }

    /// The same where the longer of their intervals is this.
    pub(super) fn overlap_at(&self, interval: Duration, by_multicast: bool) -> Duration {
        let turns = u32::try_from(self.claims.len().div_ceil(STATEMENTS)).unwrap_or(1).max(1);
        let said = interval * turns * self.hellos_needed();
        let known = if by_multicast { Duration::ZERO } else { UNICAST };
        known + said + self.delivery() * 2 + self.placing() + SAMPLE_INTERVAL * 2
    }

    /// Invariant 1: one of the two is dead or stands still: its fence.
    pub(super) fn overlap_paused(&self) -> Duration {
        self.fence_time() + self.delivery() * 2 + self.placing() + SAMPLE_INTERVAL * 2
    }

    /// Invariant 1: the process of one of the two restarts, and its kernel answers until it hears an announcement. Those are
    /// further apart with many addresses, and may wait for the budget.
    ///
    /// The time counts from the last announcement that was lost on its way to that kernel. A bound
    /// on the whole overlap would have to allow for so many losses that nothing could exceed it.
    pub(super) fn overlap_restarting(&self) -> Duration {
        let addresses: usize = self.claims.iter().map(|claim| claim.vips.len()).sum();
        let frames = u32::try_from(addresses * 2).unwrap_or(u32::MAX);
        let pause = BURST_PAUSE.max(PERIODIC_SPACING * frames) + BUDGET_WINDOW;
        (self.overlap_paused().saturating_sub(self.fence_time()) + ms(500) + pause)
            .min(RESTART_TIME)
    }

    /// The same where its kernel is asked first: what is on its way when the fence closes.
    pub(super) fn overlap_asked(&self) -> Duration {
        ms(40) + self.delivery() * 2 + self.placing() + SAMPLE_INTERVAL * 2
    }

    /// Invariant 2, whatever happened before: the longest deadline; an answer that defers, which switches may give for
    /// a dead owner; the steps of all ranks; the wait of somebody who was just plugged in for the first foreign frame,
    /// which a member sends once a second at least.
    pub(super) fn gap(&self) -> Duration {
        let ranks = u32::try_from(self.scene.nodes).unwrap_or(u32::MAX);
        let longest = self.scene.intervals.iter().max().copied().unwrap_or_default();
        DEADLINE
            + short_fence_time(longest)
            + DEFERRAL
            + step(longest) * ranks
            + ms(1_000)
            + longest * self.hellos_needed()
            + self.placing()
            + self.delivery() * 4
    }

    /// What that grows by while the kernel of a silent owner lives: the others wait for its whole fence time.
    pub(super) fn wait_for_living_kernel(&self) -> Duration {
        let longest = self.scene.intervals.iter().max().copied().unwrap_or_default();
        self.fence_time().saturating_sub(short_fence_time(longest))
    }

    /// The gap where the Lease has to lapse first.
    pub(super) fn gap_by_lease(&self) -> Duration {
        self.gap() + LEASE
    }

    /// Invariant 2 for one owner that falls silent, with its kernel, on a segment where nothing is lost: three
    /// intervals, two steps, and the placing.
    pub(super) fn gap_after_silence(&self) -> Duration {
        let interval = self.scene.intervals.first().copied().unwrap_or_default();
        interval * 3
            + step(interval) * 2
            + self.delivery() * 2
            + self.placing()
            + SAMPLE_INTERVAL * 2
    }

    /// The same where the first three ranks are lost with the owner: the next three wait for a hello of theirs, ask the
    /// owner's kernel, and wait for their turn.
    pub(super) fn gap_after_rack(&self) -> Duration {
        let interval = self.scene.intervals.first().copied().unwrap_or_default();
        self.gap_after_silence() + interval + ms(60) + step(interval) * 4
    }

    /// The same where the kernel goes on until the fence: it is asked every interval, three times 10 ms apart.
    pub(super) fn gap_after_fence(&self) -> Duration {
        let interval = self.scene.intervals.first().copied().unwrap_or_default();
        interval * 2 + ms(40) + self.delivery() * 4 + self.placing() + SAMPLE_INTERVAL * 2
    }

    /// The same for an owner that leaves on purpose.
    pub(super) fn gap_planned(&self) -> Duration {
        ms(50) + self.delivery() * 2 + self.placing() + SAMPLE_INTERVAL * 2
    }
}

/// One step between two ranks.
fn step(interval: Duration) -> Duration {
    interval * 2 / 5
}
