//! State machine of a BFD session (RFC 5880 section 6.2).
//!
//! ```text
//!                             +--+
//!                             |  | UP, ADMIN DOWN, TIMER
//!                             |  V
//!                     DOWN  +------+  INIT
//!              +------------|      |------------+
//!              |            | DOWN |            |
//!              |  +-------->|      |<--------+  |
//!              |  |         +------+         |  |
//!              |  |                          |  |
//!              |  |               ADMIN DOWN,|  |
//!              |  |ADMIN DOWN,          DOWN,|  |
//!              |  |TIMER                TIMER|  |
//!              V  |                          |  V
//!            +------+                      +------+
//!       +----|      |                      |      |----+
//!   DOWN|    | INIT |--------------------->|  UP  |    |INIT, UP
//!       +--->|      | INIT, UP             |      |<---+
//!            +------+                      +------+
//! ```
//!
//! Until it is up, a session sends one packet per second; changes are sent immediately.

use crate::bfd::packet::{BfdPacket, BfdState, Diagnostic, Discriminator, PollFlag};
use std::time::Duration;
use types::bgp::peer_options::Bfd;
use types::hash::hash64;
use types::state_machine::{StateMachine, Time};

/// Minimum interval between packets while a session is not up (RFC 5880 section 6.8.3).
const SLOW_TX_INTERVAL: Duration = Duration::from_secs(1);

/// Input of a [`BfdFsm`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BfdInput {
    /// The session is no longer needed: shut it down.
    Shutdown,
    /// A packet was received from the peer.
    Received(BfdPacket),
}

/// Output of a [`BfdFsm`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BfdOutput {
    /// Send this packet to the peer.
    Send(BfdPacket),
    /// The state of the path has changed.
    PathChanged(PathState),
}

/// State of the path to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PathState {
    /// Unknown: no packet was ever received, or the peer is administratively down. This is no reason to close a BGP
    /// session or not to open one (RFC 5882 section 4.2).
    #[default]
    Unknown,
    /// Packets arrive in both directions.
    Up,
    /// The path was up and is down now.
    Down(Diagnostic),
}

/// Last packet received from the peer.
#[derive(Debug, Clone, Copy)]
struct LastReceived {
    packet: BfdPacket,
    at: Time,
}

/// Last packet that was sent because it was due or its contents had changed.
#[derive(Debug, Clone, Copy)]
struct LastSent {
    packet: BfdPacket,
    at: Time,
    /// Jitter: part of the interval until the next packet, in thousandths.
    interval_permille: u32,
}

/// State machine of one BFD session.
#[derive(Debug, Clone)]
pub struct BfdFsm {
    settings: Bfd,
    my_discriminator: Discriminator,
    state: BfdState,
    diagnostic: Diagnostic,
    path: PathState,
    /// `None` if no packet arrived within the detection time.
    last_received: Option<LastReceived>,
    last_sent: Option<LastSent>,
    /// Whether a Poll Sequence is active: the peer has not yet confirmed our new transmit interval.
    poll_active: bool,
    /// Time until which the peer is informed that the session is administratively down.
    shutdown_deadline: Option<Time>,
    jitter_seed: u64,
}

impl BfdFsm {
    /// Creates a session, which sends its first packet at the first `handle_timeout`. `my_discriminator` must be unique on this
    /// host; `seed` should differ between sessions, so that they do not send at the same time.
    #[must_use]
    pub const fn new(settings: Bfd, my_discriminator: Discriminator, seed: u64) -> Self {
        Self {
            settings,
            my_discriminator,
            state: BfdState::Down,
            diagnostic: Diagnostic::NONE,
            path: PathState::Unknown,
            last_received: None,
            last_sent: None,
            poll_active: false,
            shutdown_deadline: None,
            jitter_seed: seed,
        }
    }

    /// Discriminator of this session.
    #[must_use]
    pub const fn my_discriminator(&self) -> Discriminator {
        self.my_discriminator
    }

    /// Returns whether the session was shut down and the peer was informed, so that it can be dropped.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.state == BfdState::AdminDown && self.shutdown_deadline.is_none()
    }

    /// Returns the detection time: the negotiated interval of the peer, multiplied by its detection multiplier (section
    /// 6.8.4).
    fn detection_time(&self, packet: &BfdPacket) -> Duration {
        self.settings.receive.max(packet.desired_min_tx).saturating_mul(packet.multiplier.into())
    }

    /// Returns the time at which the detection time expires.
    fn detection_deadline(&self) -> Option<Time> {
        self.last_received
            .map(|last_received| last_received.at + self.detection_time(&last_received.packet))
    }

    /// Returns the current Desired Min TX Interval.
    fn tx_interval(&self) -> Duration {
        match self.state {
            BfdState::Up => self.settings.transmit,
            _ => self.settings.transmit.max(SLOW_TX_INTERVAL),
        }
    }

    /// Returns the time of the next periodic packet (section 6.8.7).
    fn next_tx(&self) -> Option<Time> {
        let Some(last_sent) = self.last_sent else { return Some(Time::START) };
        if self.is_closed() {
            return None;
        }
        let mut interval = self.tx_interval();
        if let Some(LastReceived { packet, .. }) = &self.last_received {
            let demand_active =
                packet.demand && packet.state == BfdState::Up && self.state == BfdState::Up;
            if packet.required_min_rx.is_zero() || demand_active && !self.poll_active {
                return None;
            }
            interval = interval.max(packet.required_min_rx);
        }
        Some(last_sent.at + interval.saturating_mul(last_sent.interval_permille) / 1000)
    }

    /// Returns the next interval in thousandths of the configured one: 750 to 1000, or at most 900 with a detection multiplier of 1 (section
    /// 6.8.7).
    fn next_jitter_permille(&mut self) -> u32 {
        self.jitter_seed = self.jitter_seed.wrapping_add(1);
        let max = if self.settings.multiplier.get() == 1 { 900 } else { 1000 };
        let random = hash64(&self.jitter_seed.to_be_bytes()) % (max - 750 + 1);
        u32::try_from(random).unwrap_or_default().saturating_add(750)
    }

    fn set_state(&mut self, state: BfdState, diagnostic: Diagnostic) {
        let previous_interval = self.tx_interval();
        self.path = match (self.state, state) {
            (_, BfdState::Up) => PathState::Up,
            (_, BfdState::AdminDown) => PathState::Unknown,
            (BfdState::Up, _) => PathState::Down(diagnostic),
            _ => self.path,
        };
        (self.state, self.diagnostic) = (state, diagnostic);
        // Every packet carries the interval, too, and nothing waits for the reply. So it does not matter which change
        // is confirmed.
        self.poll_active |= self.last_received.is_some() && self.tx_interval() != previous_interval;
    }

    /// Processes a received packet (section 6.8.6) and returns whether it requests a reply.
    fn on_packet(&mut self, at: Time, packet: BfdPacket) -> bool {
        self.last_received = Some(LastReceived { packet, at });
        self.poll_active &= packet.poll_flag != PollFlag::Final;
        match (self.state, packet.state) {
            (BfdState::AdminDown, _) => return false,
            (BfdState::Down, BfdState::Down) => self.set_state(BfdState::Init, Diagnostic::NONE),
            (BfdState::Down, BfdState::Init) | (BfdState::Init, BfdState::Init | BfdState::Up) => {
                self.set_state(BfdState::Up, Diagnostic::NONE);
            }
            (BfdState::Init | BfdState::Up, BfdState::AdminDown)
            | (BfdState::Up, BfdState::Down) => {
                self.set_state(BfdState::Down, Diagnostic::NEIGHBOR_SIGNALED_DOWN);
            }
            _ => {}
        }
        if packet.state == BfdState::AdminDown {
            self.path = PathState::Unknown;
        }
        packet.poll_flag == PollFlag::Poll
    }

    /// Processes the expiry of the detection time.
    fn on_detection_timeout(&mut self) {
        self.last_received = None;
        self.poll_active = false;
        if matches!(self.state, BfdState::Init | BfdState::Up) {
            self.set_state(BfdState::Down, Diagnostic::DETECTION_TIME_EXPIRED);
        }
    }

    fn packet(&self, poll_flag: PollFlag) -> BfdPacket {
        BfdPacket {
            diagnostic: self.diagnostic,
            state: self.state,
            poll_flag,
            demand: false,
            multiplier: self.settings.multiplier.get(),
            my_discriminator: self.my_discriminator,
            your_discriminator: self
                .last_received
                .map(|last_received| last_received.packet.my_discriminator),
            desired_min_tx: self.tx_interval(),
            required_min_rx: self.settings.receive,
        }
    }

    /// Returns the outputs after an event: a packet if one is due, if its contents have changed, or if
    /// `reply_requested`, and the state of the path if it differs from `previous_path`.
    fn collect_outputs(
        &mut self,
        now: Time,
        previous_path: PathState,
        reply_requested: bool,
    ) -> Vec<BfdOutput> {
        let mut outputs = Vec::new();
        let contents = self.packet(PollFlag::Unset);
        let has_changed = self.last_sent.is_none_or(|last_sent| last_sent.packet != contents);
        let is_due = self.next_tx().is_some_and(|at| at <= now);
        if !self.is_closed() && (has_changed || is_due) {
            self.last_sent = Some(LastSent {
                packet: contents,
                at: now,
                interval_permille: self.next_jitter_permille(),
            });
        }
        if reply_requested {
            outputs.push(BfdOutput::Send(self.packet(PollFlag::Final)));
        } else if !self.is_closed() && (has_changed || is_due) {
            let poll_flag = if self.poll_active { PollFlag::Poll } else { PollFlag::Unset };
            outputs.push(BfdOutput::Send(self.packet(poll_flag)));
        }
        if self.path != previous_path {
            outputs.push(BfdOutput::PathChanged(self.path));
        }
        outputs
    }
}

impl StateMachine for BfdFsm {
    type Input = BfdInput;
    type Output = BfdOutput;

    fn handle_input(&mut self, now: Time, input: BfdInput) -> Vec<BfdOutput> {
        let previous_path = self.path;
        let mut reply_requested = false;
        match input {
            BfdInput::Shutdown if self.state != BfdState::AdminDown => {
                // A peer that missed all these packets has detected the silence by then (section 6.8.16). A peer that
                // never sent anything need not be informed.
                let shutdown_time =
                    SLOW_TX_INTERVAL.saturating_mul(self.settings.multiplier.get().into());
                self.shutdown_deadline = self.last_received.map(|_| now + shutdown_time);
                self.set_state(BfdState::AdminDown, Diagnostic::ADMINISTRATIVELY_DOWN);
            }
            BfdInput::Shutdown => {}
            BfdInput::Received(packet) => reply_requested = self.on_packet(now, packet),
        }
        self.collect_outputs(now, previous_path, reply_requested)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<BfdOutput> {
        let previous_path = self.path;
        if self.detection_deadline().is_some_and(|at| at <= now) {
            self.on_detection_timeout();
        }
        if self.shutdown_deadline.is_some_and(|at| at <= now) {
            self.shutdown_deadline = None;
        }
        self.collect_outputs(now, previous_path, false)
    }

    fn next_timeout(&self) -> Option<Time> {
        [self.detection_deadline(), self.next_tx(), self.shutdown_deadline]
            .into_iter()
            .flatten()
            .min()
    }
}

#[cfg(test)]
mod tests;
