//! An rtnetlink socket that sends one request at a time and reads its response.

use crate::net::rtnetlink::{Link, decode_link};
use crate::pool_networks::requests::Request;
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::netlink::{NLMSG_DONE, NLMSG_ERROR, RawMessage, RawMessages, errno};
use rtnetlink::sys::Socket;
use rtnetlink::sys::protocols::NETLINK_ROUTE;
use std::cell::Cell;
use std::io;

/// The largest datagram of a dump.
const RECEIVE_BUFFER_LEN: usize = 32 << 10;
/// The errors by which the kernel says that an interface, address, route, rule or table does not exist.
const NOT_FOUND: [i32; 4] = [libc::ENODEV, libc::EADDRNOTAVAIL, libc::ESRCH, libc::ENOENT];

pub(super) struct RouteSocket {
    socket: Socket,
    sequence: Cell<u32>,
}

impl RouteSocket {
    pub(super) fn open() -> io::Result<Self> {
        let socket = Socket::new(NETLINK_ROUTE)?;
        // The kernel answers while a request is sent, and continues a dump while it is read. So there is nothing to wait for.
        socket.set_non_blocking(true)?;
        // Kernels before 4.20 lack this, and ignore the filters of dumps. Callers filter, too.
        let _ = socket.set_netlink_get_strict_chk(true);
        Ok(Self { socket, sequence: Cell::new(0) })
    }

    pub(super) fn change(&self, request: &Request) -> io::Result<()> {
        self.exchange(request, |_| {})
    }

    /// Adds something that may exist already.
    pub(super) fn add(&self, request: &Request) -> io::Result<()> {
        ignore_errors(self.change(request), &[libc::EEXIST])
    }

    /// Deletes something that may be gone already.
    pub(super) fn delete(&self, request: &Request) -> io::Result<()> {
        ignore_errors(self.change(request), &NOT_FOUND)
    }

    /// Returns the objects that `decode` accepts.
    pub(super) fn list<T>(
        &self,
        request: &Request,
        decode: fn(&RawMessage<'_>) -> Option<T>,
    ) -> io::Result<Vec<T>> {
        let mut objects: Vec<T> = Vec::new();
        let result = self.exchange(request, |message| objects.extend(decode(message)));
        ignore_errors(result, &NOT_FOUND)?;
        Ok(objects)
    }

    pub(super) fn link(&self, name: &InterfaceName) -> io::Result<Option<Link>> {
        Ok(self.list(&Request::get_link(name), decode_link)?.pop())
    }

    fn exchange(
        &self,
        request: &Request,
        mut on_object: impl FnMut(&RawMessage<'_>),
    ) -> io::Result<()> {
        let sequence = self.sequence.get().wrapping_add(1);
        self.sequence.set(sequence);
        self.socket.send(&request.encode(sequence), 0)?;
        let mut datagram: Vec<u8> = Vec::with_capacity(RECEIVE_BUFFER_LEN);
        loop {
            datagram.clear();
            self.socket.recv(&mut datagram, 0)?;
            let messages = RawMessages::new(&datagram).flatten();
            for message in messages.filter(|message| message.sequence == sequence) {
                if matches!(message.message_type, NLMSG_DONE | NLMSG_ERROR) {
                    return final_result(message.body);
                }
                on_object(&message);
            }
        }
    }
}

fn final_result(body: &[u8]) -> io::Result<()> {
    match errno(body) {
        Some(number) if number > 0 => Err(io::Error::from_raw_os_error(number)),
        _ => Ok(()),
    }
}

fn ignore_errors(result: io::Result<()>, harmless: &[i32]) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error().is_some_and(|number| harmless.contains(&number)) => {
            Ok(())
        }
        result => result,
    }
}
