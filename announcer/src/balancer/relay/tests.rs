//! One turn of a direction, between sockets on loopback.

use super::*;
use nix::poll::{PollFd, PollFlags, poll};
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

/// More than two reads of [`BULK_THRESHOLD`], and less than the first window of a connection.
const DATA: usize = 40_000;
const TIMEOUT_MS: u16 = 10_000;

/// Returns an endpoint that is writable, and its peer.
fn connected() -> (Endpoint, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    peer.set_nodelay(true).unwrap();
    let socket = Socket::from(listener.accept().unwrap().0);
    socket.set_nonblocking(true).unwrap();
    (Endpoint { ready: EpollFlags::EPOLLOUT, ..Endpoint::new(socket, 0) }, peer)
}

struct Fixture {
    relay: Relay,
    buffers: Buffers,
    from: Endpoint,
    to: Endpoint,
    sender: TcpStream,
    _receiver: TcpStream,
}

impl Fixture {
    fn with_pipes(count: usize) -> Self {
        let ((from, sender), (to, _receiver)) = (connected(), connected());
        to.socket.set_send_buffer_size(4 * DATA).unwrap();
        let relay = Relay { is_bulk: true, ..Relay::default() };
        Self { relay, buffers: Buffers::new(PipeBudget(count)), from, to, sender, _receiver }
    }

    fn stalled(self) -> Self {
        while self.to.socket.send(&self.buffers.bytes).is_ok() {}
        // So that a late ACK makes no room.
        self.to.socket.set_send_buffer_size(0).unwrap();
        self
    }

    /// Lets `length` bytes arrive, and returns how many one turn reads.
    fn turn(&mut self, length: usize) -> usize {
        self.sender.write_all(&vec![0; length]).unwrap();
        let mut buffer = vec![std::mem::MaybeUninit::uninit(); length];
        let deadline = Instant::now() + Duration::from_millis(TIMEOUT_MS.into());
        poll(&mut [PollFd::new(self.from.socket.as_fd(), PollFlags::POLLIN)], TIMEOUT_MS).unwrap();
        while self.from.socket.peek(&mut buffer).unwrap() < length {
            assert!(Instant::now() < deadline, "the data has not arrived");
        }
        self.from.ready |= EpollFlags::EPOLLIN;
        self.relay.run(&mut self.from, &mut self.to, &mut self.buffers, true).try_into().unwrap()
    }
}

#[test]
fn send_buffer_limits_a_splice_only_when_pipes_are_scarce() {
    assert_eq!(Fixture::with_pipes(2).stalled().turn(DATA), DATA);
    let mut scarce = Fixture::with_pipes(1).stalled();
    assert_eq!(scarce.turn(DATA), READ_AHEAD);
    assert!(scarce.buffers.pipes.take().is_some());
}

#[test]
fn small_reads_do_not_shorten_a_turn() {
    assert_eq!(Fixture::with_pipes(0).turn(DATA), DATA);
}

#[test]
fn socket_is_uncorked_after_a_turn() {
    for mut fixture in [Fixture::with_pipes(2), Fixture::with_pipes(2).stalled()] {
        fixture.turn(DATA);
        assert!(!fixture.to.socket.tcp_cork().unwrap());
    }
}

#[test]
fn small_messages_after_bulk_data_are_copied_again() {
    let mut fixture = Fixture::with_pipes(2);
    let is_bulk = [100, DATA, 100, 100, 100, 100, 20_000].map(|length| {
        assert_eq!(fixture.turn(length), length);
        fixture.relay.is_bulk
    });
    assert_eq!(is_bulk, [true, true, true, true, true, false, true]);
}
