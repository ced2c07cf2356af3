//! The UPDATE message (RFC 4271 section 4.3).

pub mod attribute;
pub mod decode;
pub mod encode;
