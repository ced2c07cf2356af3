//! BFD control packets (RFC 5880 section 4.1).
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |Vers |  Diag   |Sta|P|F|C|A|D|M|  Detect Mult  |    Length     |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                       My Discriminator                        |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                      Your Discriminator                       |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                    Desired Min TX Interval                    |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                   Required Min RX Interval                    |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                 Required Min Echo RX Interval                 |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```

use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

/// Length in bytes of a packet without authentication.
pub const PACKET_LENGTH: usize = 24;

const VERSION: u8 = 1;
const POLL: u8 = 0x20;
const FINAL: u8 = 0x10;
const AUTHENTICATED: u8 = 0x04;
const DEMAND: u8 = 0x02;
const MULTIPOINT: u8 = 0x01;

/// Discriminator: the number by which one end identifies a session; never zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Discriminator(pub NonZeroU32);

/// Session state at one end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BfdState {
    /// Administratively down, which says nothing about the path.
    AdminDown,
    /// No packets from the peer, or the peer receives none.
    Down,
    /// Packets from the peer arrive, but it has not confirmed that it receives ours.
    Init,
    /// Both ends receive each other's packets.
    Up,
}

/// Reason for the last change of the session state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Diagnostic(pub u8);

impl Diagnostic {
    /// No diagnostic.
    pub const NONE: Self = Self(0);
    /// No packet arrived within the detection time.
    pub const DETECTION_TIME_EXPIRED: Self = Self(1);
    /// The peer reported that its session is down.
    pub const NEIGHBOR_SIGNALED_DOWN: Self = Self(3);
    /// The session was shut down on purpose.
    pub const ADMINISTRATIVELY_DOWN: Self = Self(7);
}

/// Texts of RFC 5880 section 4.1.
impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            0 => "no diagnostic",
            1 => "control detection time expired",
            2 => "echo function failed",
            3 => "neighbor signaled session down",
            4 => "forwarding plane reset",
            5 => "path down",
            6 => "concatenated path down",
            7 => "administratively down",
            8 => "reverse concatenated path down",
            other => return write!(f, "diagnostic {other}"),
        })
    }
}

/// Poll (P) and Final (F) bits of a Poll Sequence, by which both ends confirm changed parameters (RFC 5880 section
/// 6.5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PollFlag {
    /// Neither bit is set.
    Unset,
    /// The sender requests a reply.
    Poll,
    /// Reply to a poll.
    Final,
}

/// BFD control packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BfdPacket {
    /// Reason for the state of the sender.
    pub diagnostic: Diagnostic,
    /// Session state of the sender.
    pub state: BfdState,
    /// Poll and Final bits.
    pub poll_flag: PollFlag,
    /// Demand mode: the sender wants no periodic packets while both ends are up.
    pub demand: bool,
    /// Detection multiplier: number of missed packets after which the sender counts as down; never zero.
    pub multiplier: u8,
    /// Discriminator of the sender ("My Discriminator").
    pub my_discriminator: Discriminator,
    /// Discriminator of the receiver, if the sender knows it ("Your Discriminator").
    pub your_discriminator: Option<Discriminator>,
    /// Desired Min TX Interval, with a resolution of one microsecond.
    pub desired_min_tx: Duration,
    /// Required Min RX Interval; zero: the sender wants no periodic packets.
    pub required_min_rx: Duration,
}

/// Error of [`BfdPacket::decode`]. Such packets are dropped (RFC 5880 section 6.8.6).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeBfdError {
    /// The packet is truncated, or its length field is wrong.
    #[error("BFD packet has invalid length {length_field}, expected {PACKET_LENGTH} to {octets}")]
    Length {
        /// Bytes received.
        octets: usize,
        /// Length field.
        length_field: u8,
    },
    /// Another version of the protocol.
    #[error("BFD packet has unsupported version {version}, expected {VERSION}")]
    Version {
        /// Version received.
        version: u8,
    },
    /// The packet has an authentication section, which is not supported.
    #[error(
        "BFD packet is authenticated, which is not supported; disable authentication for this session on the peer"
    )]
    Authenticated,
    /// The multipoint bit is set, or both Poll and Final.
    #[error("BFD packet has an invalid combination of flags: {bits:#010b}")]
    InvalidFlags {
        /// Byte that holds the flags.
        bits: u8,
    },
    /// The detection multiplier is zero.
    #[error("BFD packet has a detection multiplier of zero")]
    Multiplier,
    /// A required discriminator is zero.
    #[error("BFD packet lacks a discriminator (offset {offset})")]
    Discriminator {
        /// Offset of the discriminator.
        offset: usize,
    },
}

impl BfdPacket {
    /// Encodes the UDP payload.
    #[must_use]
    pub fn encode(&self) -> [u8; PACKET_LENGTH] {
        let state: u8 = match self.state {
            BfdState::AdminDown => 0,
            BfdState::Down => 1,
            BfdState::Init => 2,
            BfdState::Up => 3,
        };
        let poll_flag = match self.poll_flag {
            PollFlag::Unset => 0,
            PollFlag::Poll => POLL,
            PollFlag::Final => FINAL,
        };
        let demand = if self.demand { DEMAND } else { 0 };
        let your_discriminator =
            self.your_discriminator.map_or(0, |your_discriminator| your_discriminator.0.get());
        let first = [
            VERSION << 5 | self.diagnostic.0 & 0x1f,
            state << 6 | poll_flag | demand,
            self.multiplier,
            24,
        ];
        let numbers = [
            self.my_discriminator.0.get(),
            your_discriminator,
            micros(self.desired_min_tx),
            micros(self.required_min_rx),
            0,
        ];
        let mut octets = [0; PACKET_LENGTH];
        let encoded = first.into_iter().chain(numbers.into_iter().flat_map(u32::to_be_bytes));
        octets.iter_mut().zip(encoded).for_each(|(place, octet)| *place = octet);
        octets
    }

    /// Parses a UDP payload; bytes behind the packet are ignored.
    ///
    /// # Errors
    /// [`DecodeBfdError`]: the packet must be dropped.
    pub fn decode(octets: &[u8]) -> Result<Self, DecodeBfdError> {
        let length = octets.get(3).copied().unwrap_or_default();
        let short = DecodeBfdError::Length { octets: octets.len(), length_field: length };
        let Some(packet) = octets.first_chunk::<PACKET_LENGTH>() else { return Err(short) };
        if usize::from(length) < PACKET_LENGTH || usize::from(length) > octets.len() {
            return Err(short);
        }
        let [first, bits, multiplier, _, numbers @ ..] = *packet;
        if first >> 5 != VERSION {
            return Err(DecodeBfdError::Version { version: first >> 5 });
        }
        if bits & AUTHENTICATED != 0 {
            return Err(DecodeBfdError::Authenticated);
        }
        let poll_flag = match bits & (POLL | FINAL | MULTIPOINT) {
            0 => PollFlag::Unset,
            POLL => PollFlag::Poll,
            FINAL => PollFlag::Final,
            _ => return Err(DecodeBfdError::InvalidFlags { bits }),
        };
        if multiplier == 0 {
            return Err(DecodeBfdError::Multiplier);
        }
        let state = match bits >> 6 {
            0 => BfdState::AdminDown,
            1 => BfdState::Down,
            2 => BfdState::Init,
            _ => BfdState::Up,
        };
        let [my_discriminator, your_discriminator, desired_min_tx, required_min_rx, _] =
            to_u32s(numbers);
        let my_discriminator =
            NonZeroU32::new(my_discriminator).ok_or(DecodeBfdError::Discriminator { offset: 4 })?;
        let your_discriminator = NonZeroU32::new(your_discriminator);
        // A peer in these states has received our packets, so it must know our discriminator.
        if your_discriminator.is_none() && matches!(state, BfdState::Init | BfdState::Up) {
            return Err(DecodeBfdError::Discriminator { offset: 8 });
        }
        Ok(Self {
            diagnostic: Diagnostic(first & 0x1f),
            state,
            poll_flag,
            demand: bits & DEMAND != 0,
            multiplier,
            my_discriminator: Discriminator(my_discriminator),
            your_discriminator: your_discriminator.map(Discriminator),
            desired_min_tx: Duration::from_micros(desired_min_tx.into()),
            required_min_rx: Duration::from_micros(required_min_rx.into()),
        })
    }
}

/// Intervals above 71 minutes do not fit and are sent as the maximum.
fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

fn to_u32s(octets: [u8; 20]) -> [u32; 5] {
    let mut numbers = [0; 5];
    let (chunks, _) = octets.as_chunks();
    numbers.iter_mut().zip(chunks).for_each(|(word, chunk)| *word = u32::from_be_bytes(*chunk));
    numbers
}

/// UDP port for single-hop sessions (RFC 5881 section 4).
pub const SINGLE_HOP_PORT: u16 = 3784;
/// UDP port for multihop sessions (RFC 5883 section 5).
pub const MULTIHOP_PORT: u16 = 4784;
/// Source ports; a session keeps the same one (RFC 5881 section 4).
pub const SOURCE_PORTS: std::ops::RangeInclusive<u16> = 49152..=65535;
/// TTL or hop limit of sent packets. Single-hop packets must arrive with the same value (RFC 5881 section 5).
pub const TTL: u8 = 255;

#[cfg(test)]
mod tests;
