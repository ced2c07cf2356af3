//! Schedule of gratuitous ARP and NDP announcements: a burst when a VIP is installed, then periodic ones.
//!
//! ```text
//!   VIP installed    50 ms        1 s           5 s         every interval, at a phase of its own
//!        |            |            |             |            |           |           |
//!   IPv4: request    request      request       request      request     request     ...
//!         request to the router, in each round until it has answered
//!         reply      reply        reply         reply        reply       reply
//!   IPv6: advert     advert       advert        advert       advert      advert      ...
//! ```
//!
//! While VIPs are being installed, only their first frames are sent. Nothing is sent for a VIP after its removal. A frame waits for the
//! [budget](crate::model::arp_budget) of its interface and for the [socket](crate::vip::rate_limiter), and the most urgent goes first.
//! The interval of periodic announcements grows with the number of VIPs. They are sent in batches.

use crate::model::arp_budget::{ArpBudget, Permit, Purpose};
use crate::model::config::ArpInterval;
use crate::model::interface::AnnouncedVip;
use crate::vip::rate_limiter::RateLimiter;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;
use types::address::{Family, Vip};
use types::state_machine::{StateMachine, Time};

/// Times of the rounds of a burst, counted from the first frame.
const BURST_OFFSETS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(50), Duration::from_secs(1), Duration::from_secs(5)];

/// Average spacing of the periodic frames of all VIPs. Hosts refresh old ARP and NDP entries themselves; periodic announcements
/// are for those that do not, and every host on the segment has to process them.
pub const PERIODIC_SPACING: Duration = Duration::from_millis(300);

/// The same where the user has set their interval.
const CONFIGURED_PERIODIC_SPACING: Duration = Duration::from_millis(10);

/// Periodic frames are sent at multiples of this duration, so that they wake every host on the segment once a second and not once
/// per frame.
const PERIODIC_BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The same for a configured interval, unless the longer one delays an announcement by a hundredth of that at most.
const SHORT_BATCH_INTERVAL: Duration = Duration::from_millis(200);

/// Type of frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    /// Gratuitous ARP request.
    Request,
    /// Gratuitous ARP reply.
    Reply,
    /// ARP request for this router with the VIP as sender, because some routers ignore gratuitous ARP.
    RouterArpRequest(Ipv4Addr),
    /// Unsolicited neighbor advertisement.
    Advertisement,
}

/// Input of [`AnnounceSchedule`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Complete set of VIPs to announce.
    VipsChanged(Announcements),
    /// The gateways, by interface index.
    RoutersChanged(BTreeMap<u32, Ipv4Addr>),
    /// An ARP reply to a VIP was received.
    ReplyReceived {
        /// Index of the interface.
        index: u32,
        /// Its sender.
        from: Ipv4Addr,
        /// Its target.
        vip: Vip,
    },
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
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send one frame.
    Send {
        /// VIP to announce.
        announced_vip: AnnouncedVip,
        /// Type of the frame.
        frame_kind: FrameKind,
        /// From the ARP budget.
        permit: Permit,
    },
}

/// Announcement schedule of all VIPs on this node.
#[derive(Debug)]
pub struct AnnounceSchedule {
    interval: ArpInterval,
    budget: ArpBudget,
    rate_limiter: RateLimiter,
    routers: BTreeMap<u32, Ipv4Addr>,
    /// By interface index. Each has a budget, and must not wait for another.
    interfaces: BTreeMap<(u32, Family), InterfaceSchedule>,
    only_first_frames: bool,
    next_number: SequenceNumber,
}

/// Sequence number of a VIP, which determines its phase.
type SequenceNumber = u64;

/// Urgency of a frame, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    First,
    FirstToRouter,
    /// The first frame of a later burst.
    FirstAgain,
    Burst,
    Periodic,
}

/// The VIPs of one family on one interface.
#[derive(Debug, Default)]
struct InterfaceSchedule {
    vips: BTreeMap<Vip, VipProgress>,
    queues: BTreeMap<Priority, Queue>,
}

/// The VIPs whose next frame has one priority.
#[derive(Debug, Default)]
struct Queue {
    by_due_time: BTreeSet<(Time, Vip)>,
    /// Until then the budget has no room for them.
    blocked_until: Time,
}

/// Progress of one VIP.
#[derive(Debug)]
struct VipProgress {
    announced_vip: AnnouncedVip,
    number: SequenceNumber,
    is_first_burst: bool,
    round: usize,
    next_frame: FrameKind,
    due: Time,
    /// Time of the first frame; the burst is scheduled relative to it.
    started_at: Time,
    /// The router that has answered since the burst began.
    answered_by: Option<Ipv4Addr>,
}

impl InterfaceSchedule {
    fn insert(&mut self, progress: VipProgress) {
        let vip = progress.announced_vip.vip;
        self.queues.entry(progress.priority()).or_default().by_due_time.insert((progress.due, vip));
        self.vips.insert(vip, progress);
    }

    fn remove(&mut self, vip: Vip) -> Option<VipProgress> {
        let progress = self.vips.remove(&vip)?;
        self.queues.get_mut(&progress.priority())?.by_due_time.remove(&(progress.due, vip));
        Some(progress)
    }

    /// Begins another burst for a VIP that has had a frame.
    fn restart_burst(&mut self, vip: Vip, now: Time) {
        let Some(mut progress) = self.remove(vip) else { return };
        if progress.priority() != Priority::First {
            progress = VipProgress::new(progress.announced_vip, progress.number, now);
            progress.is_first_burst = false;
        }
        self.insert(progress);
    }

    /// Records the answer of the `router` to the request of `vip`.
    fn on_router_reply(&mut self, now: Time, vip: Vip, router: Ipv4Addr) {
        let is_waiting = |progress: &VipProgress| {
            progress.priority() == Priority::Periodic && progress.answered_by != Some(router)
        };
        let Some(progress) = self.vips.get_mut(&vip) else { return };
        let was_waiting = is_waiting(progress);
        progress.answered_by = Some(router);
        if was_waiting {
            // The router is new, or was away. It must not wait for the periodic turn of each other VIP.
            let waiting = self.vips.iter().filter(|(_, progress)| is_waiting(progress));
            for vip in Vec::from_iter(waiting.map(|(vip, _)| *vip)) {
                self.restart_burst(vip, now);
            }
        }
    }

    fn purpose(&self, priority: Priority, interval: ArpInterval) -> Purpose {
        match priority {
            Priority::First | Priority::FirstToRouter => Purpose::FirstAnnouncement,
            Priority::FirstAgain | Priority::Burst => {
                let at_rest =
                    self.queues.get(&Priority::Periodic).map_or(0, |queue| queue.by_due_time.len());
                Purpose::Repeat { moving: self.vips.len().saturating_sub(at_rest) }
            }
            Priority::Periodic if interval.is_configured => Purpose::Configured,
            Priority::Periodic => Purpose::Repeat { moving: 0 },
        }
    }
}

/// The next frame of a queue. They are ordered by urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueHead {
    priority: Priority,
    due: Time,
    index: u32,
    vip: Vip,
}

impl AnnounceSchedule {
    /// Creates an empty schedule with the interval of periodic announcements.
    #[must_use]
    pub fn new(interval: ArpInterval, budget: ArpBudget) -> Self {
        Self {
            interval,
            budget,
            rate_limiter: RateLimiter::default(),
            routers: BTreeMap::new(),
            interfaces: BTreeMap::new(),
            only_first_frames: false,
            next_number: 0,
        }
    }

    fn set_vips(&mut self, now: Time, announced_vips: BTreeSet<AnnouncedVip>) {
        let wanted = BTreeSet::from_iter(
            announced_vips.iter().map(|announced| (announced.vip, announced.index)),
        );
        self.interfaces.retain(|(index, _), interface| {
            let removed = interface.vips.keys().filter(|vip| !wanted.contains(&(**vip, *index)));
            for vip in Vec::from_iter(removed.copied()) {
                interface.remove(vip);
            }
            !interface.vips.is_empty()
        });
        for announced_vip in announced_vips {
            let vip = announced_vip.vip;
            let interface = self.interfaces.entry((announced_vip.index, vip.family())).or_default();
            match interface.vips.get_mut(&vip) {
                Some(progress) if progress.announced_vip == announced_vip => continue,
                Some(progress) => {
                    progress.announced_vip = announced_vip;
                    interface.restart_burst(vip, now);
                }
                None => {
                    interface.insert(VipProgress::new(announced_vip, self.next_number, now));
                    self.next_number = self.next_number.wrapping_add(1);
                }
            }
            // The budget has grown.
            interface.queues.values_mut().for_each(|queue| queue.blocked_until = now);
        }
    }

    /// Returns the interval of periodic announcements, increased for many VIPs.
    fn periodic_interval(&self) -> Duration {
        let frames = self.interfaces.iter().map(|((_, family), interface)| match family {
            Family::V4 => interface.vips.len() * 2,
            Family::V6 => interface.vips.len(),
        });
        let frames = u32::try_from(frames.sum::<usize>()).unwrap_or(u32::MAX);
        let spacing = if self.interval.is_configured {
            CONFIGURED_PERIODIC_SPACING
        } else {
            PERIODIC_SPACING
        };
        self.interval.duration.max(spacing.saturating_mul(frames))
    }

    fn queue_heads(&self) -> impl Iterator<Item = QueueHead> {
        let heads = self.interfaces.iter().flat_map(|(&(index, _), interface)| {
            interface.queues.iter().filter_map(move |(&priority, queue)| {
                let &(due, vip) = queue.by_due_time.first()?;
                Some(QueueHead { priority, due: due.max(queue.blocked_until), index, vip })
            })
        });
        heads.filter(|head| !self.only_first_frames || head.priority == Priority::First)
    }

    /// Returns the budget that its frames are taken from.
    #[must_use]
    pub const fn budget(&self) -> &ArpBudget {
        &self.budget
    }

    /// Returns all frames that are due, as far as the budget and the rate limit permit.
    fn send_due_frames(&mut self, now: Time) -> Vec<Output> {
        let mut outputs = Vec::new();
        let interval = self.periodic_interval();
        while self.rate_limiter.available_at() <= now {
            let next = self.queue_heads().filter(|head| head.due <= now).min();
            let Some(QueueHead { priority, index, vip, .. }) = next else { break };
            let Some(interface) = self.interfaces.get_mut(&(index, vip.family())) else { break };
            let purpose = interface.purpose(priority, self.interval);
            let permit = match self.budget.on_interface(index).take(now, vip.family(), purpose) {
                Ok(permit) => permit,
                Err(retry_at) => {
                    interface.queues.entry(priority).or_default().blocked_until = retry_at;
                    continue;
                }
            };
            self.rate_limiter.try_acquire(now);
            let Some(mut progress) = interface.remove(vip) else { break };
            let router = self.routers.get(&index).copied().filter(|_| vip.family() == Family::V4);
            // Under a cap the second frame may come many seconds later. Every router learns from the request to it, and since that
            // is a broadcast, so do most hosts.
            let frame_kind = match (priority, router.filter(|_| self.budget.has_cap())) {
                (Priority::First, Some(router)) => FrameKind::RouterArpRequest(router),
                (Priority::FirstToRouter, Some(_)) => FrameKind::Request,
                _ => progress.next_frame,
            };
            let announced_vip = progress.announced_vip.clone();
            outputs.push(Output::Send { announced_vip, frame_kind, permit });
            progress.advance(now, interval, router);
            interface.insert(progress);
        }
        outputs
    }

    /// Returns when the frame of `head` is sent: a periodic one waits for its batch.
    fn send_time(&self, head: QueueHead) -> Time {
        if head.priority != Priority::Periodic {
            return head.due;
        }
        let interval = self.periodic_interval();
        let is_short = self.interval.is_configured && interval < PERIODIC_BATCH_INTERVAL * 100;
        let batch_interval = if is_short { SHORT_BATCH_INTERVAL } else { PERIODIC_BATCH_INTERVAL };
        // At most one interval, so that no announcement is skipped.
        round_up(head.due, batch_interval.min(interval))
    }
}

impl VipProgress {
    const fn new(announced_vip: AnnouncedVip, number: SequenceNumber, now: Time) -> Self {
        Self {
            next_frame: first_frame(&announced_vip),
            announced_vip,
            number,
            is_first_burst: true,
            round: 0,
            due: now,
            started_at: now,
            answered_by: None,
        }
    }

    const fn priority(&self) -> Priority {
        match (self.round, self.next_frame) {
            (0, FrameKind::Request | FrameKind::Advertisement) if self.is_first_burst => {
                Priority::First
            }
            (0, FrameKind::Request | FrameKind::Advertisement) => Priority::FirstAgain,
            (0, FrameKind::RouterArpRequest(_)) if self.is_first_burst => Priority::FirstToRouter,
            (round, _) if round < BURST_OFFSETS.len() => Priority::Burst,
            _ => Priority::Periodic,
        }
    }

    /// Schedules the frame after the one sent at `now`.
    fn advance(&mut self, now: Time, interval: Duration, router: Option<Ipv4Addr>) {
        if self.round == 0 && self.next_frame == first_frame(&self.announced_vip) {
            self.started_at = now;
        }
        let following_frame = match (self.next_frame, router) {
            (FrameKind::Request, Some(router)) if self.answered_by != Some(router) => {
                Some(FrameKind::RouterArpRequest(router))
            }
            (FrameKind::Request | FrameKind::RouterArpRequest(_), _) => Some(FrameKind::Reply),
            (FrameKind::Reply | FrameKind::Advertisement, _) => None,
        };
        if let Some(following_frame) = following_frame {
            self.next_frame = following_frame;
            return;
        }
        self.next_frame = first_frame(&self.announced_vip);
        self.round = self.round.saturating_add(1);
        // Of several rounds that have waited for the budget, one is enough.
        while BURST_OFFSETS
            .get(self.round + 1)
            .is_some_and(|offset| self.started_at + *offset <= now)
        {
            self.round += 1;
        }
        self.due = match BURST_OFFSETS.get(self.round) {
            Some(offset) => self.started_at + *offset,
            None if self.round == BURST_OFFSETS.len() => now + phase_offset(interval, self.number),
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

impl StateMachine for AnnounceSchedule {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        match input {
            Input::VipsChanged(Announcements { vips, more_follow }) => {
                self.only_first_frames = more_follow;
                self.set_vips(now, vips);
                return self.send_due_frames(now);
            }
            Input::RoutersChanged(routers) => self.routers = routers,
            Input::ReplyReceived { index, from, vip } => {
                if self.routers.get(&index) == Some(&from)
                    && let Some(interface) = self.interfaces.get_mut(&(index, vip.family()))
                {
                    interface.on_router_reply(now, vip, from);
                }
            }
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        self.send_due_frames(now)
    }

    fn next_timeout(&self) -> Option<Time> {
        let due = self.queue_heads().map(|head| self.send_time(head)).min()?;
        Some(due.max(self.rate_limiter.available_at()))
    }
}

#[cfg(test)]
mod tests;
