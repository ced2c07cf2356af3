//! Whatever comes in as an ARP message is refused, or written again octet for octet.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

use announcer_core::wire::arp::{ArpMessage, MESSAGE_LENGTH};
use announcer_core::wire::ethernet::{HEADER_LENGTH, Header};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| {
    let Ok((header, payload)) = Header::decode(octets) else { return };
    if let Ok(message) = ArpMessage::decode(payload) {
        let frame = message.frame(header.destination);
        assert_eq!(frame[HEADER_LENGTH..], payload[..MESSAGE_LENGTH]);
    }
});
