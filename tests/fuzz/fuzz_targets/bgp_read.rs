//! Whatever a peer sends is read or refused, and as the same however the stream is cut.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

use announcer_core::bgp::message::{BgpMessage, KEEPALIVE, MessageError, MessageReader};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| {
    check(octets);
    check(&framed(octets));
});

fn check(stream: &[u8]) {
    let whole = read(stream, stream.len().max(1));
    assert_eq!(whole, read(stream, 1));
    assert_eq!(whole, read(stream, 19));
}

/// Each part of `octets` behind a header that fits it, or nothing would ever get past one. A part begins with its type and
/// its length.
fn framed(mut octets: &[u8]) -> Vec<u8> {
    let mut stream = Vec::new();
    while let [kind, length, rest @ ..] = octets {
        let (body, rest) = rest.split_at(usize::from(*length).min(rest.len()));
        stream.extend(&KEEPALIVE[..16]);
        stream.extend((19 + body.len() as u16).to_be_bytes());
        stream.push(kind % 5 + 1);
        stream.extend(body);
        octets = rest;
    }
    stream
}

fn read(stream: &[u8], piece: usize) -> (Vec<BgpMessage>, Result<(), MessageError>) {
    let (mut framer, mut messages) = (MessageReader::default(), Vec::new());
    for mut piece in stream.chunks(piece) {
        loop {
            match framer.next_message(&mut piece) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(error) => {
                    // What it is told can be written and read, too.
                    let answer = error.notification.encode();
                    assert!(matches!(
                        MessageReader::default().next_message(&mut answer.as_slice()),
                        Ok(Some(BgpMessage::Notification(_)))
                    ));
                    return (messages, Err(error));
                }
            }
        }
        assert!(piece.is_empty());
    }
    (messages, Ok(()))
}
