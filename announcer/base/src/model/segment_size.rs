//! The size from which on nodes ask each other less. On a small segment the quickest answer counts. On a large one, frames that each
//! node sends to each other one would overload all of them.

/// Most nodes of a small segment.
const SMALL_SEGMENT_NODES: usize = 12;

/// Returns by how many nodes a segment is larger than a small one, if a node knows so many `others` on it.
#[must_use]
pub fn members_beyond_small_segment(others: usize) -> u32 {
    u32::try_from(others.saturating_sub(SMALL_SEGMENT_NODES - 1)).unwrap_or(u32::MAX)
}

/// Returns whether a node that knows so many `others` is on a large segment.
#[must_use]
pub const fn is_large_segment(others: usize) -> bool {
    others >= SMALL_SEGMENT_NODES
}
