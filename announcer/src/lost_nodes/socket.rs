//! Raw ICMP sockets. The kernel routes what they send, so pings also reach nodes in other subnets.

use crate::net::packet_socket::bpf::{JUMP_IF_EQUAL, LOAD_OCTET, LOAD_WORD, RETURN, SNAP_LEN};
use announcer_core::lost_nodes::detector::Ping;
use announcer_core::wire::echo;
use socket2::{Domain, Protocol, SockAddr, SockFilter, SockRef, Socket, Type};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use types::address::Family;

/// Replies that are read at a time; a flood must not hold up other tasks.
const MAX_REPLIES_PER_READ: usize = 1_024;

/// A socket for each family, opened with its first ping.
pub(super) struct PingSockets {
    /// `UdpSocket` has a safe `recv_from`, which works for raw sockets, too.
    sockets: BTreeMap<Family, UdpSocket>,
    /// Identifier and sequence number of the pings of this process.
    tag: u32,
}

impl PingSockets {
    pub(super) fn new() -> Self {
        Self { sockets: BTreeMap::new(), tag: RandomState::new().hash_one(()) as u32 }
    }

    /// Sends `ping`. A failure counts like a missing reply: the route to a lost node may be gone.
    pub(super) fn send(&mut self, ping: Ping) {
        if let Err(error) = self.try_send(ping) {
            tracing::debug!(address = %ping.to, %error, "failed to ping node");
        }
    }

    fn try_send(&mut self, ping: Ping) -> io::Result<usize> {
        let family = Family::of(ping.to);
        let socket = match self.sockets.entry(family) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(open(family, self.tag)?),
        };
        let request = echo::request_without_ip_header(family, self.tag);
        let to = SockAddr::from(SocketAddr::new(ping.to, 0));
        let flags = if ping.confirms_neighbor { libc::MSG_CONFIRM } else { 0 };
        SockRef::from(&*socket).send_to_with_flags(&request, &to, flags)
    }

    /// Returns the senders of the queued replies.
    pub(super) fn receive(&self) -> Vec<IpAddr> {
        let mut senders = Vec::new();
        for socket in self.sockets.values() {
            for _ in 0..MAX_REPLIES_PER_READ {
                // The filter has checked the contents.
                let Ok((_, sender)) = socket.recv_from(&mut [0; 64]) else { break };
                senders.push(sender.ip());
            }
        }
        senders
    }
}

/// Opens a socket that receives only the echo replies with `tag`.
fn open(family: Family, tag: u32) -> io::Result<UdpSocket> {
    // Only with IPv4 does the filter see the IP header.
    let (domain, protocol, icmp_offset, reply_type) = match family {
        Family::V4 => (Domain::IPV4, Protocol::ICMPV4, 20, 0),
        Family::V6 => (Domain::IPV6, Protocol::ICMPV6, 0, 129),
    };
    let socket = Socket::new(domain, Type::RAW, Some(protocol))?;
    socket.attach_filter(&[
        SockFilter::new(LOAD_OCTET, 0, 0, icmp_offset),
        SockFilter::new(JUMP_IF_EQUAL, 0, 3, reply_type),
        SockFilter::new(LOAD_WORD, 0, 0, icmp_offset + 4),
        SockFilter::new(JUMP_IF_EQUAL, 0, 1, tag),
        SockFilter::new(RETURN, 0, 0, SNAP_LEN),
        SockFilter::new(RETURN, 0, 0, 0),
    ])?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}
