//! TCP handshakes as a check of whether something serves.

/// Result of the handshakes with a list of targets. The best of them is the highest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handshake {
    /// There was no answer in time, or an ICMP error, as filters send them.
    Unanswered,
    /// A kernel has answered with a reset, or there is no target.
    Refused,
    /// A server listens.
    Accepted,
}
