//! Connection of this node to the segment: carrier, and received frames of other hosts.

use std::time::Duration;
use types::state_machine::Time;

/// Time to listen before the first takeover: three hellos at the default interval.
const LISTEN_TIME: Duration = Duration::from_millis(150);
/// Wait for the first frame of any other host, before the segment is considered empty.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for answers to our first hello, where this node does not wait for a first frame.
const FIRST_ANSWER_TIME: Duration = Duration::from_millis(30);
/// Time without any received frame after which probes are sent.
const ISOLATION_PROBE_AFTER: Duration = Duration::from_secs(1);
/// Time without any received frame after which this node is isolated. An older witness proves nothing.
pub(super) const ISOLATED_AFTER: Duration = Duration::from_millis(1_500);
/// Pause without ownership after another host used the name of this node.
const NAME_CONFLICT_PAUSE: Duration = Duration::from_secs(3);

/// Age of the last sign that this node is received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WitnessStatus {
    /// A witness was heard recently.
    Confirmed,
    /// Hosts have to be asked.
    ProbeDue,
    /// The time for their answers is over.
    TimedOut,
}

/// Connection of this node to the segment.
#[derive(Debug, Clone, Default)]
pub(super) struct SegmentConnectivity {
    /// Time since which there is carrier.
    carrier_since: Option<Time>,
    /// End of the listening time; `None` before the first frame of another host.
    listen_until: Option<Time>,
    /// Time of the last frame of another host.
    last_frame_at: Option<Time>,
    /// Last time that a witness was heard.
    last_witness_at: Option<Time>,
    name_conflict_until: Time,
    isolation_deferred_until: Time,
    has_received: bool,
    isolated: bool,
    /// Do not wait for a first frame: the control-plane address is wanted, and other hosts may be waiting for it before
    /// they send anything.
    urgent: bool,
    /// Time for which a bond below the interface may be silent while it changes its cable.
    pub(super) bond_failover_time: Duration,
}

impl SegmentConnectivity {
    /// Records that the interface has carrier from `now` on.
    pub(super) fn on_carrier_up(&mut self, now: Time) {
        self.carrier_since = Some(now);
        self.listen_until = None;
        self.last_witness_at = None;
        self.isolated = false;
        self.last_frame_at = None;
    }

    pub(super) const fn set_urgent(&mut self, urgent: bool) {
        self.urgent = urgent;
    }

    pub(super) fn on_carrier_down(&mut self) {
        self.carrier_since = None;
        self.listen_until = None;
    }

    pub(super) const fn has_carrier(&self) -> bool {
        self.carrier_since.is_some()
    }

    /// Records a frame of another host. Returns whether it is the first one after a silence.
    pub(super) fn on_frame(&mut self, now: Time) -> bool {
        self.has_received = true;
        self.last_frame_at = Some(now);
        let is_first = self.has_carrier() && (self.listen_until.is_none() || self.isolated);
        if is_first {
            let until = match self.carrier_since {
                Some(carrier_since) if self.urgent && !self.isolated => {
                    (carrier_since + LISTEN_TIME).max(now + FIRST_ANSWER_TIME)
                }
                _ => now + LISTEN_TIME,
            };
            self.isolated = false;
            self.listen_until = Some(until);
        }
        is_first
    }

    /// Records that this process was delayed. It has asked no witness meanwhile, so they get their time from `now` on.
    pub(super) fn on_delay(&mut self, now: Time) {
        self.isolation_deferred_until =
            now + self.isolated_after().saturating_sub(ISOLATION_PROBE_AFTER);
    }

    /// Time of the last frame of another host.
    pub(super) const fn last_frame_at(&self) -> Option<Time> {
        self.last_frame_at
    }

    /// Records a witness: an ARP or NDP message, or a hello of a member that receives this node (E16).
    pub(super) fn on_witness(&mut self, now: Time) {
        self.last_witness_at = Some(now);
    }

    pub(super) fn on_name_conflict(&mut self, now: Time) -> bool {
        let is_first = now >= self.name_conflict_until;
        self.name_conflict_until = now + NAME_CONFLICT_PAUSE;
        is_first
    }

    /// Returns whether a witness was heard at or after `since`.
    pub(super) fn has_witness_since(&self, since: Time) -> bool {
        self.last_witness_at.is_some_and(|at| at >= since)
    }

    /// Returns whether enough was received to own anything.
    pub(super) fn is_settled(&self, now: Time) -> bool {
        self.settled_at().is_some_and(|at| now >= at) && now >= self.name_conflict_until
    }

    /// Returns the time at which the listening time ends or has ended (E8).
    pub(super) fn settled_at(&self) -> Option<Time> {
        let carrier_since = self.carrier_since?;
        if self.isolated {
            return None;
        }
        let listen_time = if self.urgent { LISTEN_TIME } else { FIRST_FRAME_TIMEOUT };
        Some(self.listen_until.unwrap_or(carrier_since + listen_time))
    }

    /// Returns the time at which the listening time began.
    pub(super) fn listening_since(&self) -> Time {
        self.carrier_since.unwrap_or_default()
    }

    /// Returns whether other hosts have to be probed because nothing was received for long.
    pub(super) fn needs_probe(&self, now: Time) -> bool {
        self.has_received
            && self.last_frame_at.is_some_and(|at| now.since(at) >= ISOLATION_PROBE_AFTER)
    }

    fn isolated_after(&self) -> Duration {
        ISOLATED_AFTER + self.bond_failover_time
    }

    /// Returns whether this node is isolated: nothing is received in spite of probes.
    pub(super) fn is_timed_out(&self, now: Time) -> bool {
        self.has_received && self.isolated_at().is_some_and(|at| now >= at)
    }

    fn isolated_at(&self) -> Option<Time> {
        Some((self.last_frame_at? + self.isolated_after()).max(self.isolation_deferred_until))
    }

    /// Returns whether a host has shown recently that it receives this node. Time before `since` does not count.
    pub(super) fn witness_status(&self, now: Time, since: Time) -> WitnessStatus {
        let time = now.since(self.last_witness_at.unwrap_or_default().max(since));
        if time >= self.isolated_after() {
            WitnessStatus::TimedOut
        } else if time >= ISOLATION_PROBE_AFTER {
            WitnessStatus::ProbeDue
        } else {
            WitnessStatus::Confirmed
        }
    }

    /// Lets the next takeover wait for a new sign that this node is received.
    pub(super) const fn forget_witnesses(&mut self) {
        self.last_witness_at = None;
    }

    /// Blocks takeovers until the next frame arrives.
    pub(super) fn set_isolated(&mut self) {
        self.isolated = true;
    }

    /// Returns the next time at which any of this changes without input.
    pub(super) fn next_change(&self, now: Time) -> Option<Time> {
        let settled = self.settled_at().map(|at| at.max(self.name_conflict_until));
        let needs_probe = self.last_frame_at.map(|at| at + ISOLATION_PROBE_AFTER);
        let isolated_at = self.isolated_at();
        [settled, needs_probe, isolated_at].into_iter().flatten().filter(|at| *at > now).min()
    }
}
