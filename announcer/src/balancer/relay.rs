//! Moves the bytes of one direction of a TCP connection from one socket to the other.
//!
//! ```text
//!   small messages   recv --> buffer of the worker --> send       no system call to learn that nothing is left
//!   bulk data        splice --> pipe --> splice                   never copied into this process
//! ```
//!
//! A direction holds a buffer or pipe only while its receiver is not ready, and reads nothing more until then. When pipes are scarce,
//! it splices only what the receiver has room for, which is slower but leaves the pipe empty.

use crate::balancer::pipes::{PIPE_SIZE, Pipe, PipeBudget, Pipes};
use crate::net::send_queue::free_bytes;
use nix::fcntl::{SpliceFFlags, splice};
use nix::sys::epoll::EpollFlags;
use socket2::Socket;
use std::io::{self, Read};

/// A read that brings this much is taken for bulk data, and what follows is spliced.
const BULK_THRESHOLD: usize = 16 << 10;
/// Size of a read where splice is off.
const COPY_SIZE: usize = 256 << 10;
/// Size of a read for a receiver without room. It shows whether the stream has ended.
const READ_AHEAD: usize = 1 << 10;
/// Short splices in a row that end bulk data. A single one is mostly the rest that a full pipe has left.
const SHORT_SPLICES: u8 = 4;
/// Bytes after which other connections have their turn. With short turns, receive queues grow to the limit of `net.ipv4.tcp_mem`.
const BYTES_PER_TURN: usize = 2 << 20;
/// Reads after which they have it, too.
const READS_PER_TURN: usize = 64;

/// A socket, with what epoll has reported of it and has not been used up.
#[derive(Debug)]
pub(super) struct Endpoint {
    pub(super) socket: Socket,
    /// Tells its events from those of a closed socket that had the same place.
    pub(super) serial: u32,
    pub(super) ready: EpollFlags,
    /// It has failed before its peer had closed it. The kernel tells only one call; later reads find a normal end.
    is_cut_off: bool,
}

impl Endpoint {
    pub(super) const fn new(socket: Socket, serial: u32) -> Self {
        Self { socket, serial, ready: EpollFlags::empty(), is_cut_off: false }
    }

    /// Returns whether the connection was reset or has timed out.
    pub(super) const fn has_failed(&self) -> bool {
        self.ready.contains(EpollFlags::EPOLLERR)
    }
}

/// Buffer and pipes that all connections of a worker share.
#[derive(Debug)]
pub(super) struct Buffers {
    pub(super) bytes: Box<[u8]>,
    pipes: Pipes,
}

impl Buffers {
    pub(super) fn new(budget: PipeBudget) -> Self {
        Self { bytes: vec![0; COPY_SIZE].into(), pipes: Pipes::new(budget) }
    }
}

/// Data that was read and could not be written yet.
#[derive(Debug, Default)]
enum Backlog {
    #[default]
    Empty,
    Bytes(Vec<u8>),
    Pipe(Pipe),
}

/// How far a direction has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Progress {
    /// It waits for one of its sockets.
    #[default]
    Waiting,
    /// It could go on, but other connections have their turn first.
    Yielded,
    /// The sender has closed it, and everything is written.
    Finished,
    /// One of its sockets has failed.
    Failed,
}

impl Progress {
    pub(super) const fn has_ended(self) -> bool {
        matches!(self, Self::Finished | Self::Failed)
    }
}

/// One direction of a connection.
#[derive(Debug, Default)]
pub(super) struct Relay {
    backlog: Backlog,
    is_bulk: bool,
    /// In a row.
    short_splices: u8,
    /// The end of the stream was read.
    is_at_end: bool,
    pub(super) progress: Progress,
}

impl Relay {
    /// Returns a direction that writes `header` first.
    pub(super) fn with_header(header: Vec<u8>) -> Self {
        Self { backlog: Backlog::Bytes(header), ..Self::default() }
    }

    /// Moves what can be moved now, and returns the number of bytes that were read.
    pub(super) fn run(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        buffers: &mut Buffers,
        may_splice: bool,
    ) -> u64 {
        if self.progress.has_ended() {
            return 0;
        }
        let mut count = 0;
        // The kernel splices a few pages at a time, and an ACK in between would send a partial segment.
        let is_corked =
            may_splice && self.can_send_bulk(from, to) && to.socket.set_tcp_cork(true).is_ok();
        let progress = self.transfer(from, to, buffers, may_splice, &mut count);
        if is_corked {
            // A failure of the socket is reported by epoll.
            let _ = to.socket.set_tcp_cork(false);
        }
        self.progress = progress.unwrap_or_else(|_| {
            self.discard(buffers);
            Progress::Failed
        });
        count as u64
    }

    /// Returns whether everything that was read is written.
    pub(super) const fn is_empty(&self) -> bool {
        matches!(self.backlog, Backlog::Empty)
    }

    /// Drops what is not written yet.
    pub(super) fn discard(&mut self, buffers: &mut Buffers) {
        if let Backlog::Pipe(pipe) = std::mem::take(&mut self.backlog) {
            buffers.pipes.give_back(pipe);
        }
    }

    const fn can_send_bulk(&self, from: &Endpoint, to: &Endpoint) -> bool {
        let has_data = !self.is_empty() || from.ready.contains(EpollFlags::EPOLLIN);
        self.is_bulk && has_data && to.ready.contains(EpollFlags::EPOLLOUT)
    }

    fn transfer(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        buffers: &mut Buffers,
        may_splice: bool,
        count: &mut usize,
    ) -> io::Result<Progress> {
        let mut reads = 0;
        loop {
            if !self.flush(to, buffers)? {
                return Ok(Progress::Waiting);
            }
            if self.is_at_end {
                return Ok(if from.is_cut_off { Progress::Failed } else { Progress::Finished });
            }
            if !from.ready.contains(EpollFlags::EPOLLIN) {
                return Ok(Progress::Waiting);
            }
            if reads == READS_PER_TURN || *count >= BYTES_PER_TURN {
                return Ok(Progress::Yielded);
            }
            reads += 1;
            *count += self.read(from, to, buffers, may_splice)?;
        }
    }

    /// Reads once, by splice or by copy.
    fn read(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        buffers: &mut Buffers,
        may_splice: bool,
    ) -> io::Result<usize> {
        let mut size = if may_splice { BULK_THRESHOLD } else { COPY_SIZE };
        // splice(2) does not pass urgent data.
        if may_splice && self.is_bulk && !from.ready.contains(EpollFlags::EPOLLPRI) {
            let room = if buffers.pipes.are_scarce() { free_bytes(&to.socket)? } else { PIPE_SIZE };
            if room == 0 {
                to.ready.remove(EpollFlags::EPOLLOUT);
                size = READ_AHEAD;
            } else if let Some(pipe) = buffers.pipes.take() {
                return self.splice_in(from, pipe, room.clamp(BULK_THRESHOLD, PIPE_SIZE));
            }
        }
        self.copy(from, to, buffers.bytes.get_mut(..size).unwrap_or_default())
    }

    /// Moves up to `limit` bytes into `pipe`. The end of the stream is left for [`Self::copy`] to find.
    fn splice_in(
        &mut self,
        from: &mut Endpoint,
        mut pipe: Pipe,
        limit: usize,
    ) -> io::Result<usize> {
        let result = splice_without_blocking(&from.socket, &pipe.write_end, limit);
        if let Ok(length) = result {
            pipe.length = length;
            self.short_splices =
                if length < BULK_THRESHOLD { self.short_splices.saturating_add(1) } else { 0 };
            self.is_bulk = length > 0 && self.short_splices < SHORT_SPLICES;
        }
        self.backlog = Backlog::Pipe(pipe);
        Ok(unless_blocked(result, from, EpollFlags::EPOLLIN)?.unwrap_or(0))
    }

    fn copy(
        &mut self,
        from: &mut Endpoint,
        to: &mut Endpoint,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        let result = (&from.socket).read(buffer);
        let Some(length) = unless_blocked(result, from, EpollFlags::EPOLLIN)? else { return Ok(0) };
        self.is_bulk = length == buffer.len();
        self.short_splices = 0;
        self.is_at_end = length == 0;
        // A short read has emptied the socket, unless it has stopped at urgent data or before an error.
        if !self.is_bulk && !from.ready.intersects(EpollFlags::EPOLLPRI | EpollFlags::EPOLLERR) {
            from.ready.remove(EpollFlags::EPOLLIN);
            self.is_at_end |= from.ready.contains(EpollFlags::EPOLLRDHUP);
        }
        let unsent = self.send(to, buffer.get(..length).unwrap_or_default())?;
        if !unsent.is_empty() {
            self.backlog = Backlog::Bytes(unsent.to_vec());
        }
        Ok(length)
    }

    /// Writes `data` as far as `to` takes it, and returns the rest.
    fn send<'a>(&self, to: &mut Endpoint, mut data: &'a [u8]) -> io::Result<&'a [u8]> {
        // The last data waits for the FIN that follows at once, and they leave in one segment.
        let flags = libc::MSG_NOSIGNAL | if self.is_at_end { libc::MSG_MORE } else { 0 };
        while !data.is_empty() && to.ready.contains(EpollFlags::EPOLLOUT) {
            let sent = to.socket.send_with_flags(data, flags);
            let sent = unless_blocked(sent, to, EpollFlags::EPOLLOUT)?.unwrap_or(0);
            data = data.get(sent..).unwrap_or_default();
        }
        Ok(data)
    }

    /// Writes the backlog. Returns whether it is empty now.
    fn flush(&mut self, to: &mut Endpoint, buffers: &mut Buffers) -> io::Result<bool> {
        match &mut self.backlog {
            Backlog::Empty => return Ok(true),
            Backlog::Bytes(bytes) => {
                let mut bytes = std::mem::take(bytes);
                let sent = bytes.len() - self.send(to, &bytes)?.len();
                bytes.drain(..sent);
                if !bytes.is_empty() {
                    self.backlog = Backlog::Bytes(bytes);
                    return Ok(false);
                }
            }
            Backlog::Pipe(pipe) => {
                while pipe.length > 0 {
                    if !to.ready.contains(EpollFlags::EPOLLOUT) {
                        return Ok(false);
                    }
                    let sent = splice_without_blocking(&pipe.read_end, &to.socket, pipe.length);
                    let sent = unless_blocked(sent, to, EpollFlags::EPOLLOUT)?.unwrap_or(0);
                    pipe.length = pipe.length.saturating_sub(sent);
                }
            }
        }
        self.discard(buffers);
        Ok(true)
    }
}

fn splice_without_blocking(
    from: impl std::os::fd::AsFd,
    to: impl std::os::fd::AsFd,
    length: usize,
) -> io::Result<usize> {
    Ok(splice(from, None, to, None, length, SpliceFFlags::SPLICE_F_NONBLOCK)?)
}

/// Returns `None` if a call on `endpoint` would have blocked, and forgets that it was `ready`: epoll reports when it is again. Any other
/// error marks it as failed.
fn unless_blocked(
    result: io::Result<usize>,
    endpoint: &mut Endpoint,
    ready: EpollFlags,
) -> io::Result<Option<usize>> {
    match result {
        Ok(length) => Ok(Some(length)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            endpoint.ready.remove(ready);
            Ok(None)
        }
        Err(error) => {
            endpoint.ready |= EpollFlags::EPOLLERR;
            // A reset that follows a FIN gives EPIPE.
            endpoint.is_cut_off |= error.kind() != io::ErrorKind::BrokenPipe;
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests;
