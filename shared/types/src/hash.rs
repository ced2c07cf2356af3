//! A hash that all nodes and versions agree on.

/// FNV-1a, finished with the mixing function of SplitMix64, so that each octet affects all bits. Not
/// cryptographic: without a key, any host on the segment can claim any group anyway.
#[must_use]
pub fn hash64(bytes: &[u8]) -> u64 {
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    mix64(hash)
}

/// The mixing function of SplitMix64 (Steele, Lea and Flood 2014).
#[must_use]
pub const fn mix64(hash: u64) -> u64 {
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}
