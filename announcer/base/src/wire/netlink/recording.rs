//! Recorded messages of `nft` and `conntrack`, as test data.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests call it")]

/// Parses a recording: hexadecimal bytes, with comment lines.
pub fn parse_recording(text: &str) -> Vec<u8> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let octets = lines.flat_map(str::split_whitespace);
    octets.map(|octet| u8::from_str_radix(octet, 16).unwrap()).collect()
}

/// Splits a batch into messages, as hexadecimal strings. The ACK flag is cleared, because `nft` requests an
/// acknowledgement for every message or for none, and this package for the last one.
pub fn split_messages(batch: &[u8]) -> Vec<String> {
    let mut rest = batch;
    let mut all = Vec::new();
    while let Some((length, _)) = rest.split_first_chunk::<4>() {
        let length = usize::try_from(u32::from_le_bytes(*length)).unwrap();
        let mut message = rest[..length].to_vec();
        message[6] &= !0x4;
        all.push(message.iter().map(|octet| format!("{octet:02x}")).collect());
        rest = &rest[length..];
    }
    all
}
