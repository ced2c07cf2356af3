//! UDP flows: all datagrams of one client address and port go to the same backend, through a socket of their own.

use crate::balancer::listener::{Listener, canonical};
use crate::balancer::pool::Assignment;
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg,
};
use slab::Slab;
use socket2::{Domain, Socket, Type};
use std::collections::HashMap;
use std::io::{self, IoSlice, IoSliceMut, Read};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Weak};
use types::state_machine::Time;

/// Datagrams of one socket before others have their turn.
const DATAGRAMS_PER_TURN: usize = 32;

/// What tells flows apart, with addresses as the listener reports them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct FlowKey {
    listener: u32,
    client: SocketAddr,
    local_ip: IpAddr,
}

#[derive(Debug)]
struct Flow {
    key: FlowKey,
    listener: Weak<Listener>,
    socket: Socket,
    assignment: Assignment,
    active_at: Time,
}

/// All flows of a worker.
#[derive(Debug, Default)]
pub(super) struct Flows {
    flows: Slab<Flow>,
    by_key: HashMap<FlowKey, usize>,
}

impl Flows {
    pub(super) fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    /// Passes the datagrams that wait at `listener` to backends. `register` adds the socket of a new flow to epoll.
    pub(super) fn forward_requests(
        &mut self,
        now: Time,
        listener: &Arc<Listener>,
        buffer: &mut [u8],
        register: impl Fn(&Socket, usize) -> io::Result<()>,
    ) {
        for _ in 0..DATAGRAMS_PER_TURN {
            let Some((length, key)) = receive(listener, buffer) else { return };
            let known = self.by_key.get(&key).copied();
            let Some(index) = known.or_else(|| self.open(now, listener, key, &register)) else {
                continue;
            };
            let Some(flow) = self.flows.get_mut(index) else { continue };
            flow.active_at = now;
            match flow.socket.send(buffer.get(..length).unwrap_or_default()) {
                Ok(sent) => drop(flow.assignment.metrics.sent.inc_by(sent as u64)),
                Err(error) => self.handle_error(now, index, &error),
            }
        }
    }

    fn open(
        &mut self,
        now: Time,
        listener: &Arc<Listener>,
        key: FlowKey,
        register: impl Fn(&Socket, usize) -> io::Result<()>,
    ) -> Option<usize> {
        let assignment = listener.pool.assign_backend(now, canonical(key.client))?;
        let entry = self.flows.vacant_entry();
        let index = entry.key();
        let domain = Domain::for_address(assignment.backend);
        let socket = Socket::new(domain, Type::DGRAM.nonblocking(), None).and_then(|socket| {
            socket.connect(&assignment.backend.into())?;
            register(&socket, index).map(|()| socket)
        });
        let socket = socket.inspect_err(|_| assignment.record_failure(now)).ok()?;
        let listener = Arc::downgrade(listener);
        entry.insert(Flow { key, listener, socket, assignment, active_at: now });
        self.by_key.insert(key, index);
        Some(index)
    }

    /// Passes the answers that wait at the socket of a flow to its client.
    pub(super) fn forward_answers(&mut self, now: Time, index: usize, buffer: &mut [u8]) {
        let Some(flow) = self.flows.get_mut(index) else { return };
        let Some(listener) = flow.listener.upgrade() else { return self.close(index) };
        for _ in 0..DATAGRAMS_PER_TURN {
            match (&flow.socket).read(buffer) {
                Ok(length) => {
                    flow.active_at = now;
                    flow.assignment.metrics.received.inc_by(length as u64);
                    send(&listener, flow.key, buffer.get(..length).unwrap_or_default());
                }
                Err(error) => return self.handle_error(now, index, &error),
            }
        }
    }

    /// Ends a flow whose backend cannot be reached, so that the next datagram goes to another. Other errors lose one datagram.
    fn handle_error(&mut self, now: Time, index: usize, error: &io::Error) {
        use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
        if matches!(error.kind(), ConnectionRefused | HostUnreachable | NetworkUnreachable) {
            self.flows.get(index).inspect(|flow| flow.assignment.record_failure(now));
            self.close(index);
        }
    }

    fn close(&mut self, index: usize) {
        if let Some(flow) = self.flows.try_remove(index) {
            self.by_key.remove(&flow.key);
        }
    }

    /// Ends flows that are idle or drained, or whose backend is down.
    pub(super) fn close_ended_flows(&mut self, now: Time) {
        self.flows.retain(|_, Flow { key, listener, assignment, active_at, .. }| {
            let is_over = assignment.is_idle(now, *active_at)
                || listener.strong_count() == 0
                || assignment.is_drained(now)
                || assignment.pool.lock().rules.is_down(assignment.backend);
            if is_over {
                self.by_key.remove(key);
            }
            !is_over
        });
    }
}

/// Receives a datagram, and returns its length and flow.
fn receive(listener: &Listener, buffer: &mut [u8]) -> Option<(usize, FlowKey)> {
    let mut control = nix::cmsg_space!(libc::in6_pktinfo);
    let (fd, mut parts) = (listener.socket.as_raw_fd(), [IoSliceMut::new(buffer)]);
    let message =
        recvmsg::<SockaddrStorage>(fd, &mut parts, Some(&mut control), MsgFlags::empty()).ok()?;
    let source = message.address?;
    let ipv4 = source.as_sockaddr_in().map(|address| SocketAddr::from(*address));
    let client =
        ipv4.or_else(|| source.as_sockaddr_in6().map(|address| SocketAddr::from(*address)))?;
    let local_ip = message.cmsgs().ok()?.find_map(|control| match control {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            Some(Ipv4Addr::from(info.ipi_addr.s_addr.to_ne_bytes()).into())
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => Some(IpAddr::from(info.ipi6_addr.s6_addr)),
        _ => None,
    })?;
    Some((message.bytes, FlowKey { listener: listener.id, client, local_ip }))
}

/// Sends a datagram to the client of a flow, from the address that it has asked.
fn send(listener: &Listener, key: FlowKey, data: &[u8]) {
    let client = SockaddrStorage::from(key.client);
    let send_with = |control: ControlMessage<'_>| {
        let fd = listener.socket.as_raw_fd();
        sendmsg(fd, &[IoSlice::new(data)], &[control], MsgFlags::empty(), Some(&client))
    };
    // A datagram that cannot be sent is lost, as on any link.
    let _ = match key.local_ip {
        IpAddr::V4(ip) => send_with(ControlMessage::Ipv4PacketInfo(&libc::in_pktinfo {
            ipi_ifindex: 0,
            ipi_spec_dst: libc::in_addr { s_addr: u32::from_ne_bytes(ip.octets()) },
            ipi_addr: libc::in_addr { s_addr: 0 },
        })),
        IpAddr::V6(ip) => send_with(ControlMessage::Ipv6PacketInfo(&libc::in6_pktinfo {
            ipi6_addr: libc::in6_addr { s6_addr: ip.octets() },
            ipi6_ifindex: 0,
        })),
    };
}
