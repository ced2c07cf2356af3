//! The send queue of a TCP socket.

#![allow(unsafe_code, reason = "neither socket2 nor nix wraps SIOCOUTQ")]

use std::os::fd::{AsFd, AsRawFd};

/// Returns the number of bytes that were written to `socket` and that its peer has not acknowledged (tcp(7)); 0 if the kernel does not
/// tell.
pub(crate) fn unacknowledged_bytes(socket: &impl AsFd) -> u32 {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is borrowed, and this request writes one int.
    unsafe { libc::ioctl(socket.as_fd().as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    bytes.try_into().unwrap_or(0)
}
