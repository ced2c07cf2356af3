//! Lets the hello thread sleep until a frame, a timeout or a message of another thread, with one call of poll(2).
//!
//! The thread has no runtime. It wakes twenty times a second with cold caches, and would spend a fifth of its time in the code of one.

use crate::timer::TimerDescriptor;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::eventfd::{EfdFlags, EventFd};
use shared::clock::Clock;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use types::state_machine::Time;

/// Why a wait has ended; of several reasons, the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wakeup {
    /// The future of [`Waiter::poll`] has to be polled again.
    Future,
    /// A socket is readable, or a signal has interrupted the wait.
    Socket,
    Timeout,
}

#[derive(Debug)]
struct WakeDescriptor(EventFd);

impl Wake for WakeDescriptor {
    fn wake(self: Arc<Self>) {
        // It fails only if the counter is full, and then the thread wakes anyway.
        let _ = self.0.write(1);
    }
}

#[derive(Debug)]
pub(super) struct Waiter {
    woken: Arc<WakeDescriptor>,
    /// Unlike the timeout of poll(2), it is exact, and runs on while the process is stopped.
    timer: TimerDescriptor,
}

impl Waiter {
    /// Fails if the process has no more file descriptors.
    pub(super) fn new(clock: Clock) -> io::Result<Self> {
        let woken = EventFd::from_flags(EfdFlags::EFD_NONBLOCK | EfdFlags::EFD_CLOEXEC)?;
        Ok(Self { woken: Arc::new(WakeDescriptor(woken)), timer: TimerDescriptor::new(clock)? })
    }

    /// Polls a future that needs no runtime, such as that of a channel.
    pub(super) fn poll<F: Future>(&self, future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.woken))))
    }

    pub(super) fn wait<'a>(
        &'a self,
        sockets: impl Iterator<Item = BorrowedFd<'a>>,
        until: Time,
    ) -> io::Result<Wakeup> {
        self.timer.set(until)?;
        let all = [self.woken.0.as_fd(), self.timer.as_fd()].into_iter().chain(sockets);
        let mut polled = Vec::from_iter(all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
        let ready_count = match poll(&mut polled, PollTimeout::NONE) {
            Err(Errno::EINTR) => return Ok(Wakeup::Socket),
            result => result?,
        };
        let is_ready = |place: usize| polled.get(place).and_then(PollFd::any) == Some(true);
        if is_ready(0) {
            self.woken.0.read()?;
            return Ok(Wakeup::Future);
        }
        Ok(if ready_count == 1 && is_ready(1) { Wakeup::Timeout } else { Wakeup::Socket })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixDatagram;
    use std::pin::pin;
    use std::time::Duration;
    use tokio::sync::oneshot;

    const NEVER: Duration = Duration::from_secs(3_600);

    #[test]
    fn timeout_is_never_early_and_ends_only_one_wait() {
        let clock = Clock::start();
        let waiter = Waiter::new(clock).unwrap();
        for _ in 0..3 {
            let until = clock.now() + Duration::from_millis(20);
            assert_eq!(waiter.wait(std::iter::empty(), until).unwrap(), Wakeup::Timeout);
            assert!(clock.now() >= until);
        }
    }

    #[test]
    fn message_comes_before_a_frame_and_an_unread_frame_ends_every_wait() {
        let clock = Clock::start();
        let waiter = Waiter::new(clock).unwrap();
        let (socket, peer) = UnixDatagram::pair().unwrap();
        let wait = || waiter.wait([socket.as_fd()].into_iter(), clock.now() + NEVER).unwrap();
        let (message_tx, message_rx) = oneshot::channel();
        let mut message_rx = pin!(message_rx);
        assert!(waiter.poll(message_rx.as_mut()).is_pending());

        peer.send(b"frame").unwrap();
        message_tx.send(7).unwrap();

        assert_eq!(wait(), Wakeup::Future);
        assert_eq!(waiter.poll(message_rx), Poll::Ready(Ok(7)));
        assert_eq!([wait(), wait()], [Wakeup::Socket; 2]);
    }
}
