//! Internet checksum (RFC 1071), as IPv4, UDP and ICMPv6 use it.

/// Returns the one's complement sum over `parts`, of which all but the last must have an even length. Over received
/// data that includes its checksum, the result is `0xffff` if the data is intact.
pub fn internet_checksum(parts: &[&[u8]]) -> u16 {
    // At most 64 KiB are summed in 16-bit words, so 32 bits do not overflow.
    let total = parts.iter().flat_map(|part| part.chunks(2)).fold(0_u32, |total, word| {
        let word = match *word {
            [high, low] => u16::from_be_bytes([high, low]),
            [high] => u16::from_be_bytes([high, 0]),
            _ => 0,
        };
        total.wrapping_add(u32::from(word))
    });
    let folded = (total & 0xffff) + (total >> 16);
    let folded = (folded & 0xffff) + (folded >> 16);
    u16::try_from(folded).unwrap_or(0)
}
