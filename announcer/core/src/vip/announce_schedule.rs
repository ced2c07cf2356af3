//! Schedule of gratuitous ARP and NDP announcements: a burst when a VIP is installed, then periodic ones.
//!
//! ```text
//!   VIP installed    50 ms        1 s           5 s         every interval, at a phase of its own
//!        |            |            |             |            |           |           |
//!   IPv4: request    request      request       request      request     request     ...
//!         reply      reply        reply         reply        reply       reply
//!         request to the router
//!   IPv6: advert     advert       advert        advert       advert      advert      ...
//! ```
//!
//! While VIPs are being installed, only their first frames are sent. Nothing is sent for a VIP after its removal. All VIPs share one rate limit ([`crate::vip::rate_limiter`]). When it is reached, the first
//! frames of new VIPs are sent before the rest of their bursts, and both before periodic announcements. Those use at
//! most a fiftieth of the limit, so their interval grows with the number of VIPs, and they are sent in batches of a
//! fifth of a second, or of a second where that interval is long.

use crate::model::interface::AnnouncedVip;
use crate::vip::rate_limiter::RateLimiter;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::Family;
use types::state_machine::{StateMachine, Time};

/// Times of the rounds of a burst, counted from the first frame.
const BURST_OFFSETS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(50), Duration::from_secs(1), Duration::from_secs(5)];

/// Minimum spacing of periodic frames: 100 frames/s for all VIPs together. Hosts refresh old ARP and NDP entries
/// themselves; periodic announcements are for those that do not, and every host on the segment has to process them.
const PERIODIC_SPACING: Duration = Duration::from_millis(10);

/// Periodic frames are sent at multiples of this duration, so that they wake every host on the segment five times a
/// second and not once per frame.
const PERIODIC_BATCH_INTERVAL: Duration = Duration::from_millis(200);

/// The same where it delays an announcement by a hundredth of its interval at most.
const LONG_BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Type of frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    /// Gratuitous ARP request.
    Request,
    /// Gratuitous ARP reply.
    Reply,
    /// ARP request for the router with the VIP as sender. Sent once, for routers that ignore gratuitous ARP.
    RouterArpRequest,
    /// Unsolicited neighbor advertisement.
    Advertisement,
}

/// Input of [`AnnounceSchedule`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Complete set of VIPs to announce.
    VipsChanged(Announcements),
}

/// What is to be announced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Announcements {
    /// The VIPs that are installed.
    pub vips: BTreeSet<AnnouncedVip>,
    /// More are being installed. Each gets its first frame before any gets another.
    pub more_follow: bool,
}

/// Output of [`AnnounceSchedule`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send one frame.
    Send {
        /// VIP to announce.
        announced_vip: AnnouncedVip,
        /// Type of the frame.
        frame_kind: FrameKind,
    },
}

/// Announcement schedule of all VIPs on this node.
#[derive(Debug)]
pub struct AnnounceSchedule {
    interval: Duration,
    rate_limiter: RateLimiter,
    numbers: BTreeMap<AnnouncedVip, SequenceNumber>,
    progress_by_number: BTreeMap<SequenceNumber, VipProgress>,
    queues: Queues,
    next_number: SequenceNumber,
    /// Number of frames that announce every VIP once.
    frames_per_round: u32,
}

/// Sequence number of a VIP, which also determines its phase.
type SequenceNumber = u64;

/// Progress of one VIP.
#[derive(Debug)]
struct VipProgress {
    announced_vip: AnnouncedVip,
    round: usize,
    next_frame: FrameKind,
    due: Time,
    /// Time of the first frame; the burst is scheduled relative to it.
    started_at: Time,
}

/// VIPs by the time of their next frame, most urgent queue first.
#[derive(Debug, Default)]
struct Queues {
    first_frames: BTreeSet<(Time, SequenceNumber)>,
    burst_frames: BTreeSet<(Time, SequenceNumber)>,
    periodic_frames: BTreeSet<(Time, SequenceNumber)>,
    /// The other two queues wait.
    only_first_frames: bool,
}

impl Queues {
    fn queue_for(&mut self, progress: &VipProgress) -> &mut BTreeSet<(Time, SequenceNumber)> {
        match progress.round {
            0 if progress.next_frame == first_frame(&progress.announced_vip) => {
                &mut self.first_frames
            }
            round if round < BURST_OFFSETS.len() => &mut self.burst_frames,
            _ => &mut self.periodic_frames,
        }
    }

    fn next_due(&self, now: Time) -> Option<SequenceNumber> {
        let heads = [&self.first_frames, &self.burst_frames, &self.periodic_frames]
            .into_iter()
            .take(self.open_queue_count())
            .filter_map(BTreeSet::first);
        heads.filter(|(due, _)| *due <= now).map(|(_, number)| *number).next()
    }

    /// Returns the time of the next frame; periodic ones are sent at multiples of `batch_interval`.
    fn next_send_time(&self, batch_interval: Duration) -> Option<Time> {
        let head = |queue: &BTreeSet<(Time, SequenceNumber)>| queue.first().map(|(due, _)| *due);
        let periodic_frames = head(&self.periodic_frames).map(|due| round_up(due, batch_interval));
        [head(&self.first_frames), head(&self.burst_frames), periodic_frames]
            .into_iter()
            .take(self.open_queue_count())
            .flatten()
            .min()
    }

    const fn open_queue_count(&self) -> usize {
        if self.only_first_frames { 1 } else { 3 }
    }
}

impl AnnounceSchedule {
    /// Creates an empty schedule with the interval of periodic announcements (`vip_arpRate`).
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            rate_limiter: RateLimiter::default(),
            numbers: BTreeMap::new(),
            progress_by_number: BTreeMap::new(),
            queues: Queues::default(),
            next_number: 0,
            frames_per_round: 0,
        }
    }

    fn remove(&mut self, announced_vip: &AnnouncedVip) {
        let progress = self
            .numbers
            .remove(announced_vip)
            .and_then(|number| Some((number, self.progress_by_number.remove(&number)?)));
        if let Some((number, progress)) = progress {
            self.queues.queue_for(&progress).remove(&(progress.due, number));
            self.frames_per_round =
                self.frames_per_round.saturating_sub(frames_per_round(announced_vip));
        }
    }

    fn add(&mut self, announced_vip: AnnouncedVip, now: Time) {
        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        let next_frame = first_frame(&announced_vip);
        let progress = VipProgress {
            announced_vip: announced_vip.clone(),
            round: 0,
            next_frame,
            due: now,
            started_at: now,
        };
        self.queues.queue_for(&progress).insert((now, number));
        self.frames_per_round =
            self.frames_per_round.saturating_add(frames_per_round(&announced_vip));
        self.numbers.insert(announced_vip, number);
        self.progress_by_number.insert(number, progress);
    }

    /// Returns the interval of periodic announcements, increased if so many VIPs would exceed their share of the rate
    /// limit.
    fn periodic_interval(&self) -> Duration {
        self.interval.max(PERIODIC_SPACING.saturating_mul(self.frames_per_round))
    }

    /// Returns all frames that are due, as far as the rate limit permits.
    fn send_due_frames(&mut self, now: Time) -> Vec<Output> {
        let mut outputs = Vec::new();
        let interval = self.periodic_interval();
        while let Some(number) = self.queues.next_due(now) {
            if !self.rate_limiter.try_acquire(now) {
                break;
            }
            let Some(mut progress) = self.progress_by_number.remove(&number) else { break };
            self.queues.queue_for(&progress).remove(&(progress.due, number));
            outputs.push(Output::Send {
                announced_vip: progress.announced_vip.clone(),
                frame_kind: progress.next_frame,
            });
            progress.advance(now, interval, number);
            self.queues.queue_for(&progress).insert((progress.due, number));
            self.progress_by_number.insert(number, progress);
        }
        outputs
    }
}

impl VipProgress {
    /// Schedules the frame after the one sent at `now`.
    fn advance(&mut self, now: Time, interval: Duration, number: SequenceNumber) {
        if self.round == 0 && self.next_frame == first_frame(&self.announced_vip) {
            self.started_at = now;
        }
        let following_frame = match self.next_frame {
            FrameKind::Request => Some(FrameKind::Reply),
            FrameKind::Reply if self.round == 0 => Some(FrameKind::RouterArpRequest),
            _ => None,
        };
        if let Some(following_frame) = following_frame {
            self.next_frame = following_frame;
            return;
        }
        self.next_frame = first_frame(&self.announced_vip);
        self.round = self.round.saturating_add(1);
        self.due = match BURST_OFFSETS.get(self.round) {
            Some(offset) => self.started_at + *offset,
            None if self.round == BURST_OFFSETS.len() => self.due + phase_offset(interval, number),
            None => next_multiple_after(self.due, now, interval),
        };
    }
}

/// Returns the first time after `now` that is a multiple of `interval` after `due`; missed announcements are skipped.
fn next_multiple_after(due: Time, now: Time, interval: Duration) -> Time {
    let missed = now.since(due).as_nanos() / interval.as_nanos().max(1);
    let steps = u32::try_from(missed).unwrap_or(u32::MAX).saturating_add(1);
    due + interval.saturating_mul(steps)
}

/// Rounds `time` up to a multiple of `step`.
fn round_up(time: Time, step: Duration) -> Time {
    let step = step.as_nanos().max(1);
    let nanos = time.since_start().as_nanos().div_ceil(step).saturating_mul(step);
    Time::at(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}

/// Returns a fraction of the interval, so that VIPs installed together are not announced together. Multiples of the
/// golden ratio are evenly distributed for any number of VIPs.
fn phase_offset(interval: Duration, number: SequenceNumber) -> Duration {
    let part = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    let nanos = interval.as_nanos().saturating_mul(u128::from(part)) >> 32;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

const fn first_frame(announced_vip: &AnnouncedVip) -> FrameKind {
    match announced_vip.vip.family() {
        Family::V4 => FrameKind::Request,
        Family::V6 => FrameKind::Advertisement,
    }
}

/// Returns the number of frames that announce `announced_vip` once, except for the first time.
const fn frames_per_round(announced_vip: &AnnouncedVip) -> u32 {
    match announced_vip.vip.family() {
        Family::V4 => 2,
        Family::V6 => 1,
    }
}

impl StateMachine for AnnounceSchedule {
    type Input = Input;
    type Output = Output;

    fn handle_input(
        &mut self,
        now: Time,
        Input::VipsChanged(Announcements { vips: announced_vips, more_follow }): Input,
    ) -> Vec<Output> {
        self.queues.only_first_frames = more_follow;
        let removed: Vec<AnnouncedVip> = self
            .numbers
            .keys()
            .filter(|announced_vip| !announced_vips.contains(announced_vip))
            .cloned()
            .collect();
        removed.iter().for_each(|announced_vip| self.remove(announced_vip));
        for announced_vip in announced_vips {
            if !self.numbers.contains_key(&announced_vip) {
                self.add(announced_vip, now);
            }
        }
        self.send_due_frames(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        self.send_due_frames(now)
    }

    fn next_timeout(&self) -> Option<Time> {
        let batch_interval = match self.periodic_interval() {
            interval if interval >= LONG_BATCH_INTERVAL * 100 => LONG_BATCH_INTERVAL,
            // At most one interval, so that no announcement is skipped.
            interval => PERIODIC_BATCH_INTERVAL.min(interval),
        };
        self.queues
            .next_send_time(batch_interval)
            .map(|due| due.max(self.rate_limiter.available_at()))
    }
}

#[cfg(test)]
mod tests;
