//! The send queue of a TCP socket.

#![allow(unsafe_code, reason = "neither socket2 nor nix wraps SIOCOUTQ")]

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use socket2::Socket;
use std::io;
use std::os::fd::{AsFd, AsRawFd};

/// Returns the number of bytes that were written to `socket` and that its peer has not acknowledged (tcp(7)); 0 if the kernel does not
/// tell.
pub(crate) fn unacknowledged_bytes(socket: &impl AsFd) -> u32 {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is borrowed, and this request writes one int.
    unsafe { libc::ioctl(socket.as_fd().as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    bytes.try_into().unwrap_or(0)
}

/// Estimates the number of bytes that `socket` takes without blocking. After 0, epoll reports when it is writable again.
pub(crate) fn free_bytes(socket: &Socket) -> io::Result<usize> {
    let size = socket.send_buffer_size()?;
    // An eighth is left for the kernel's overhead.
    let free = (size - size / 8).saturating_sub(unacknowledged_bytes(socket) as usize);
    // TCP is writable while a third of the buffer is free. It reports that again only if a poll or a write has found it full.
    let mut request = [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)];
    let is_full = free < size / 5 && poll(&mut request, PollTimeout::ZERO) == Ok(0);
    Ok(if is_full { 0 } else { free.max(1) })
}
