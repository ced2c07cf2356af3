//! Bidirectional Forwarding Detection (RFC 5880).

pub mod packet;
pub mod session;
