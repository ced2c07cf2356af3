//! Whatever a peer says by BFD, its session goes on: it never wakes twice for the same thing, and says no more than was due or asked.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

use announcer_core::bfd::packet::{BfdPacket, Discriminator, PACKET_LENGTH};
use announcer_core::bfd::session::{BfdFsm, BfdInput};
use libfuzzer_sys::fuzz_target;
use std::num::{NonZeroU8, NonZeroU32};
use std::time::Duration;
use types::bgp::peer_options::Bfd;
use types::state_machine::{StateMachine, Time};

const SETTINGS: Bfd = Bfd {
    transmit: Duration::from_millis(50),
    receive: Duration::from_millis(50),
    multiplier: NonZeroU8::new(3).unwrap(),
};

fuzz_target!(|octets: &[u8]| {
    let mut session = BfdFsm::new(SETTINGS, Discriminator(NonZeroU32::MIN), 1);
    let mut now = Time::START;
    // Each packet comes after a time that stands before it.
    for chunk in octets.chunks(PACKET_LENGTH + 1) {
        let Some((pause, packet)) = chunk.split_first() else { return };
        now = now + Duration::from_millis(u64::from(*pause) * 4);
        if session.next_timeout().is_some_and(|at| at <= now) {
            assert!(session.handle_timeout(now).len() <= 2);
            assert!(session.next_timeout().is_none_or(|at| at > now));
        }
        if let Ok(packet) = BfdPacket::decode(packet) {
            assert!(session.handle_input(now, BfdInput::Received(packet)).len() <= 2);
        }
    }
});
