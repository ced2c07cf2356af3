//! Bidirectional Forwarding Detection (RFC 5880), on a segment (RFC 5881) or across routers (RFC 5883).
//!
//! Asynchronous mode only, without echo, authentication, or demand mode of our own.

pub mod packet;
pub mod session;
