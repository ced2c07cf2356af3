//! Announces VIPs by gratuitous ARP and unsolicited neighbor advertisements, as scheduled by
//! [`announcer_core::vip::announce_schedule`].
//!
//! One task that always works with the latest set of VIPs. A frame that cannot be sent is not queued, because the
//! schedule repeats each announcement soon enough.

use crate::net::packet_socket::{
    OpenPacketSocketError, PacketSocket, ReceiveFrameError, SendFrameError,
};
use announcer_core::dhcp::mac_translation::ANNOUNCEMENT_PRIORITY;
use announcer_core::model::arp_budget::Permit;
use announcer_core::model::interface::{AnnouncedVip, InterfaceName};
use announcer_core::vip::announce_schedule::{
    AnnounceSchedule, Announcements, FrameKind, Input, Output,
};
use announcer_core::wire::arp::{ArpMessage, MESSAGE_LENGTH};
use announcer_core::wire::ndp::unsolicited_advertisement;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family as Labelled;
use prometheus_client::registry::Registry;
use shared::clock::{self, Clock};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use tokio::sync::watch;
use types::address::{Family, MacAddress, Vip};
use types::state_machine::StateMachine;

/// Metrics of the announcements.
#[derive(Debug, Clone)]
pub struct AnnounceMetrics {
    frames_sent: Labelled<FamilyLabel, Counter>,
    send_errors: Labelled<FamilyLabel, Counter>,
    suppressed: Counter,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FamilyLabel {
    family: &'static str,
}

impl FamilyLabel {
    const V4: Self = Self { family: "ipv4" };
    const V6: Self = Self { family: "ipv6" };

    const fn for_vip(announced_vip: &AnnouncedVip) -> Self {
        match announced_vip.vip.family() {
            Family::V4 => Self::V4,
            Family::V6 => Self::V6,
        }
    }
}

impl AnnounceMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            frames_sent: Labelled::default(),
            send_errors: Labelled::default(),
            suppressed: Counter::default(),
        };
        // Zero from the start, so that the first event shows as an increase.
        for label in [FamilyLabel::V4, FamilyLabel::V6] {
            drop(metrics.frames_sent.get_or_create(&label));
            drop(metrics.send_errors.get_or_create(&label));
        }
        registry.register(
            "announcement_frames",
            "Gratuitous ARP messages and unsolicited neighbor advertisements sent",
            metrics.frames_sent.clone(),
        );
        registry.register(
            "announcement_send_errors",
            "Announcements that could not be sent; each is repeated at its next scheduled time",
            metrics.send_errors.clone(),
        );
        registry.register(
            "announcements_withheld",
            "Announcements suppressed because this node was not sure that it still owns the address",
            metrics.suppressed.clone(),
        );
        metrics
    }

    /// Returns the number of frames sent for the address family of `announced_vip`.
    #[must_use]
    pub fn frames_sent(&self, announced_vip: &AnnouncedVip) -> u64 {
        self.frames_sent.get_or_create(&FamilyLabel::for_vip(announced_vip)).get()
    }

    /// Returns the number of announcements that `may_announce` suppressed.
    #[must_use]
    pub fn suppressed(&self) -> u64 {
        self.suppressed.get()
    }

    /// Returns the number of frames for the address family of `announced_vip` that could not be sent.
    #[must_use]
    pub fn send_errors(&self, announced_vip: &AnnouncedVip) -> u64 {
        self.send_errors.get_or_create(&FamilyLabel::for_vip(announced_vip)).get()
    }
}

/// Replies that are read from a socket at a time; its buffer holds fewer.
const MAX_REPLIES_PER_READ: usize = 1_024;

/// Sends what a schedule asks for.
#[derive(Debug)]
pub struct Announcer {
    schedule: AnnounceSchedule,
    clock: Clock,
    sender: AnnounceSender,
}

impl Announcer {
    /// Creates it. All users of the schedule's budget need the same `clock`.
    #[must_use]
    pub const fn new(schedule: AnnounceSchedule, clock: Clock, metrics: AnnounceMetrics) -> Self {
        let sender = AnnounceSender { sockets: BTreeMap::new(), failing: BTreeMap::new(), metrics };
        Self { schedule, clock, sender }
    }

    /// Announces the VIPs in `announced_vips`, until its sender is dropped. Only the latest set counts; a VIP that is not in it is
    /// not announced any more.
    ///
    /// `may_announce` is called before each frame. If it returns false the frame is skipped and the schedule goes on: a
    /// process that was suspended must not announce VIPs that it may have lost, until it has caught up. `on_sent` is called
    /// after each frame that was sent. `gateway_of` returns the gateway of an interface.
    pub async fn run(
        self,
        mut announced_vips: watch::Receiver<Announcements>,
        may_announce: impl Fn() -> bool + Send + 'static,
        on_sent: impl Fn(&AnnouncedVip) + Send + 'static,
        gateway_of: impl Fn(&InterfaceName) -> Option<Ipv4Addr> + Send + 'static,
    ) {
        let Self { mut schedule, clock, mut sender } = self;
        let mut interfaces = BTreeMap::new();
        announced_vips.mark_changed();
        loop {
            let next_frame_due = schedule.next_timeout().map(|deadline| clock.instant(deadline));
            // VIPs first: one that was just removed must not be announced again because its time has come.
            let latest = tokio::select! {
                biased;
                changed = announced_vips.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    Some(announced_vips.borrow_and_update().clone())
                }
                () = clock::sleep_until(next_frame_due) => None,
            };
            if let Some(latest) = &latest {
                sender.retain_sockets(&latest.vips);
                interfaces.clear();
                for vip in &latest.vips {
                    interfaces.entry(vip.index).or_insert_with(|| vip.interface.clone());
                }
            }
            let routers =
                interfaces.iter().filter_map(|(index, name)| Some((*index, gateway_of(name)?)));
            schedule.handle_input(clock.now(), Input::RoutersChanged(routers.collect()));
            // Replies matter only before the next frame, so they need not wake this task.
            for reply in sender.read_replies() {
                schedule.handle_input(clock.now(), reply);
            }
            let now = clock.now();
            let outputs = match latest {
                Some(latest) => schedule.handle_input(now, Input::VipsChanged(latest)),
                None => schedule.handle_timeout(now),
            };
            for Output::Send { announced_vip, frame_kind, permit } in outputs {
                let frame = encode_announcement(&announced_vip, frame_kind);
                if !may_announce() {
                    sender.metrics.suppressed.inc();
                } else if sender.send(&announced_vip, &frame, permit) {
                    on_sent(&announced_vip);
                }
            }
            schedule.budget().mark_sent(now, clock.now());
        }
    }
}

/// Sends frames on one socket per interface, and logs an error once for all VIPs of an interface.
#[derive(Debug)]
struct AnnounceSender {
    sockets: BTreeMap<u32, PacketSocket>,
    failing: BTreeMap<(u32, AnnounceFailure), BTreeSet<AnnouncedVip>>,
    metrics: AnnounceMetrics,
}

/// Kinds of errors that are logged separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AnnounceFailure {
    NoSocket,
    InterfaceDown,
    QueueFull,
    InterfaceGone,
    Refused,
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum AnnounceError {
    Open(#[from] OpenPacketSocketError),
    Send(#[from] SendFrameError),
}

impl AnnounceError {
    const fn kind(&self) -> AnnounceFailure {
        match self {
            Self::Open(_) => AnnounceFailure::NoSocket,
            Self::Send(SendFrameError::InterfaceDown { .. }) => AnnounceFailure::InterfaceDown,
            Self::Send(SendFrameError::QueueFull { .. }) => AnnounceFailure::QueueFull,
            Self::Send(SendFrameError::InterfaceGone { .. }) => AnnounceFailure::InterfaceGone,
            Self::Send(SendFrameError::Refused { .. }) => AnnounceFailure::Refused,
        }
    }
}

impl AnnounceSender {
    /// Drops sockets and errors of VIPs that are not announced any more.
    fn retain_sockets(&mut self, announced_vips: &BTreeSet<AnnouncedVip>) {
        let used_indexes: BTreeSet<u32> =
            announced_vips.iter().map(|announced_vip| announced_vip.index).collect();
        self.sockets.retain(|index, _| used_indexes.contains(index));
        self.failing.retain(|_, failing| {
            failing.retain(|announced_vip| announced_vips.contains(announced_vip));
            !failing.is_empty()
        });
    }

    /// Returns the ARP replies that have arrived since the last call.
    fn read_replies(&self) -> Vec<Input> {
        let (mut replies, mut buffer) = (Vec::new(), [0; MESSAGE_LENGTH]);
        for (&index, socket) in &self.sockets {
            for _ in 0..MAX_REPLIES_PER_READ {
                let length = match socket.receive(&mut buffer) {
                    Ok(Some(received)) => received.length,
                    Err(ReceiveFrameError::InterfaceDown { .. }) => continue,
                    // Without its reply the router is asked again.
                    Ok(None) | Err(ReceiveFrameError::Failed { .. }) => break,
                };
                if let Ok(message) = ArpMessage::decode(buffer.get(..length).unwrap_or_default())
                    && let Ok(vip) = Vip::new(message.target_ip.into())
                {
                    replies.push(Input::ReplyReceived { index, from: message.sender_ip, vip });
                }
            }
        }
        replies
    }

    /// Sends a frame. Returns whether that succeeded.
    fn send(&mut self, announced_vip: &AnnouncedVip, frame: &[u8], permit: Permit) -> bool {
        let label = FamilyLabel::for_vip(announced_vip);
        let sent = self.try_send(announced_vip, frame, permit);
        match &sent {
            Ok(()) => {
                self.metrics.frames_sent.get_or_create(&label).inc();
                self.log_recovery(announced_vip);
            }
            Err(error) => {
                self.metrics.send_errors.get_or_create(&label).inc();
                self.log_failure(announced_vip, error);
            }
        }
        sent.is_ok()
    }

    fn try_send(
        &mut self,
        announced_vip: &AnnouncedVip,
        frame: &[u8],
        permit: Permit,
    ) -> Result<(), AnnounceError> {
        let socket = match self.sockets.entry(announced_vip.index) {
            std::collections::btree_map::Entry::Occupied(open) => open.into_mut(),
            std::collections::btree_map::Entry::Vacant(entry) => entry.insert(
                PacketSocket::open_for_arp_replies(announced_vip.index)?
                    .with_priority(ANNOUNCEMENT_PRIORITY)?,
            ),
        };
        Ok(socket.send_neighbor(frame, permit)?)
    }

    /// Logs each kind of error once per interface, until all VIPs on it work again.
    fn log_failure(&mut self, announced_vip: &AnnouncedVip, error: &AnnounceError) {
        let failing = self.failing.entry((announced_vip.index, error.kind())).or_default();
        if failing.is_empty() {
            let (vip, interface) = (announced_vip.vip, &announced_vip.interface);
            let cause = std::error::Error::source(error).map(ToString::to_string);
            tracing::warn!(%interface, %vip, %error, cause, "failed to announce VIP, retrying");
        }
        failing.insert(announced_vip.clone());
    }

    fn log_recovery(&mut self, announced_vip: &AnnouncedVip) {
        self.failing.retain(|_, failing| {
            let last = failing.remove(announced_vip) && failing.is_empty();
            if last {
                tracing::info!(interface = %announced_vip.interface, "announcing VIPs works again");
            }
            !last
        });
    }
}

/// Builds the frame of an announcement; IPv6 has only one kind.
fn encode_announcement(announced_vip: &AnnouncedVip, announcement: FrameKind) -> Vec<u8> {
    let vip = match announced_vip.vip.ip() {
        IpAddr::V4(vip) => vip,
        IpAddr::V6(vip) => return unsolicited_advertisement(vip, announced_vip.mac).to_vec(),
    };
    let message = match announcement {
        FrameKind::RouterArpRequest(router) => ArpMessage::request(router, vip, announced_vip.mac),
        FrameKind::Reply => ArpMessage::gratuitous_reply(vip, announced_vip.mac),
        _ => ArpMessage::gratuitous_request(vip, announced_vip.mac),
    };
    message.frame(MacAddress::BROADCAST).to_vec()
}
