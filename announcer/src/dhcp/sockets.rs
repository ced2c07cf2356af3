//! Packet sockets of the DHCP clients: one for each interface, open only while a client waits for frames.

use crate::net::packet_socket::bpf::{
    ICMPV6, JUMP_IF_ANY_BIT, JUMP_IF_EQUAL, LOAD_HALF, LOAD_OCTET, LOAD_WORD,
    NEIGHBOR_ADVERTISEMENT, NEIGHBOR_SOLICITATION, PACKET_OUTGOING, PACKET_TYPE, RETURN, SNAP_LEN,
    UDP, VLAN_ID_MASK, VLAN_TAG, VLAN_TAG_PRESENT,
};
use crate::net::packet_socket::{PacketSocket, ReceiveFrameError};
use announcer_core::dhcp::frames::{CLIENT_PORT_V4, CLIENT_PORT_V6, Incoming, link_local_address};
use announcer_core::dhcp::leases::{Input, Leases};
use announcer_core::dhcp::plan::ParentInterface;
use announcer_core::model::arp_budget::Permit;
use announcer_core::wire::ethernet::EtherType;
use announcer_core::wire::ndp::solicited_node_address;
use socket2::{Domain, SockFilter, Socket, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::task::Poll;
use tokio::io::unix::AsyncFd;
use types::address::{Family, MacAddress};
use types::log_once::LogOnce;

/// Frames that are read from a socket at a time; a flood must not keep leases from expiring.
const MAX_FRAMES_PER_READ: usize = 512;

struct Listener {
    socket: AsyncFd<PacketSocket>,
    /// Joins `groups`: network cards and switches pass on neighbor solicitations only to members.
    membership: Option<Socket>,
    groups: BTreeSet<Ipv6Addr>,
}

impl Listener {
    fn open(index: u32) -> io::Result<Self> {
        let socket = PacketSocket::listen(index, &bpf_program(), &[])
            .map_err(io::Error::other)?
            .into_async_fd()?;
        Ok(Self {
            socket,
            membership: Socket::new(Domain::IPV6, Type::DGRAM, None).ok(),
            groups: BTreeSet::new(),
        })
    }

    /// A group that the kernel has no memory for is joined when others are left.
    fn set_groups(&mut self, index: u32, mut groups: BTreeSet<Ipv6Addr>) {
        let Some(socket) = &self.membership else { return };
        self.groups
            .difference(&groups)
            .for_each(|group| drop(socket.leave_multicast_v6(group, index)));
        groups.retain(|group| {
            self.groups.contains(group) || socket.join_multicast_v6(group, index).is_ok()
        });
        self.groups = groups;
    }
}

/// All sockets.
#[derive(Default)]
pub(super) struct Sockets {
    listeners: BTreeMap<u32, Listener>,
    sender: Option<PacketSocket>,
    /// The last read stopped before a queue was empty.
    has_more: bool,
    errors: LogOnce<String>,
}

impl Sockets {
    /// Opens and closes sockets as the leases need them.
    pub(super) fn sync(&mut self, leases: &Leases) {
        let mut wanted: BTreeMap<u32, BTreeSet<Ipv6Addr>> = BTreeMap::new();
        for (mac, lease) in leases.all().iter().filter(|(_, lease)| lease.is_listening()) {
            let Ok(parent) = &lease.wanted().parent else { continue };
            let has_ipv6 = lease.wanted().spec.families.contains(&Family::V6);
            wanted
                .entry(parent.index)
                .or_default()
                .extend(has_ipv6.then(|| solicited_node_address(link_local_address(*mac))));
        }
        let (mut known, mut errors) = (std::mem::take(&mut self.listeners), Vec::new());
        for (index, groups) in wanted {
            match known.remove(&index).map_or_else(|| Listener::open(index), Ok) {
                Ok(listener) => {
                    self.listeners.entry(index).or_insert(listener).set_groups(index, groups)
                }
                Err(error) => errors.push(error.to_string()),
            }
        }
        for error in self.errors.update(errors) {
            tracing::warn!(%error, "cannot receive DHCP messages, retrying");
        }
    }

    /// Waits until a frame is queued.
    pub(super) async fn wait_until_readable(&self) {
        std::future::poll_fn(|context| {
            for listener in self.listeners.values() {
                if let Poll::Ready(Ok(mut guard)) = listener.socket.poll_read_ready(context) {
                    guard.clear_ready();
                    return Poll::Ready(());
                }
            }
            if self.has_more { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Returns the queued frames. A socket that fails is closed, and opened again by [`Self::sync`].
    pub(super) fn receive(&mut self) -> Vec<Input> {
        let (mut inputs, mut buffer) = (Vec::new(), [0; SNAP_LEN as usize]);
        self.has_more = false;
        self.listeners.retain(|index, listener| {
            for _ in 0..MAX_FRAMES_PER_READ {
                let frame = match listener.socket.get_ref().receive(&mut buffer) {
                    Ok(Some(frame)) => buffer.get(..frame.length),
                    Ok(None) => return true,
                    Err(ReceiveFrameError::InterfaceDown { .. }) => None,
                    Err(ReceiveFrameError::Failed { .. }) => return false,
                };
                inputs.extend(
                    frame
                        .and_then(Incoming::decode)
                        .map(|incoming| Input::Received(*index, incoming)),
                );
            }
            self.has_more = true;
            true
        });
        inputs
    }

    /// Sends a message to servers. One that fails is like one that is lost: the client repeats it.
    pub(super) fn send(&mut self, index: u32, frame: &[u8]) {
        if let Some(Err(error)) = self.sender(index).map(|sender| sender.send_on(index, frame)) {
            tracing::debug!(%error, "failed to send for DHCP lease");
        }
    }

    /// Sends ARP or NDP. Returns whether the frame has left.
    pub(super) fn send_neighbor(&mut self, frame: &[u8], permit: Permit) -> bool {
        let Some(sender) = self.sender(permit.index()) else { return false };
        let sent = sender.send_neighbor(frame, permit);
        sent.inspect_err(|error| tracing::debug!(%error, "failed to send for DHCP lease")).is_ok()
    }

    /// Returns the socket that sends on all interfaces.
    fn sender(&mut self, index: u32) -> Option<&PacketSocket> {
        self.sender = self.sender.take().or_else(|| PacketSocket::open(index).ok());
        self.sender.as_ref()
    }
}

/// Returns the hosts that the kernel's ARP table has on `parent`.
pub(super) fn read_arp_table(parent: &ParentInterface) -> Vec<(IpAddr, MacAddress)> {
    let table = std::fs::read_to_string("/proc/net/arp").unwrap_or_default();
    let mut entries = Vec::new();
    for row in table.lines() {
        if let [ip, _, _, mac, _, interface] = Vec::from_iter(row.split_whitespace())[..]
            && interface == parent.name
            && let (Ok(ip), Some(mac)) = (ip.parse(), MacAddress::parse(mac))
            // A host that has not answered has an entry, too.
            && mac != MacAddress::new([0; 6])
        {
            entries.push((ip, mac));
        }
    }
    entries
}

/// Returns the socket filter for received ARP, NDP and messages to DHCP clients, to any hardware address and without a VLAN.
fn bpf_program() -> [SockFilter; 24] {
    // A jump counts the instructions to skip; the last two accept and drop the frame.
    let instruction = SockFilter::new;
    [
        instruction(LOAD_WORD, 0, 0, PACKET_TYPE),
        instruction(JUMP_IF_EQUAL, 21, 0, PACKET_OUTGOING),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG_PRESENT),
        instruction(JUMP_IF_EQUAL, 2, 0, 0),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG),
        instruction(JUMP_IF_ANY_BIT, 17, 0, VLAN_ID_MASK),
        instruction(LOAD_HALF, 0, 0, 12),
        instruction(JUMP_IF_EQUAL, 14, 0, EtherType::ARP.0.into()),
        instruction(JUMP_IF_EQUAL, 5, 0, EtherType::IPV6.0.into()),
        instruction(JUMP_IF_EQUAL, 0, 13, EtherType::IPV4.0.into()),
        // IPv4, without options.
        instruction(LOAD_OCTET, 0, 0, 23),
        instruction(JUMP_IF_EQUAL, 0, 11, UDP),
        instruction(LOAD_HALF, 0, 0, 36),
        instruction(JUMP_IF_EQUAL, 8, 9, CLIENT_PORT_V4.into()),
        // IPv6, without extension headers.
        instruction(LOAD_OCTET, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 0, 2, UDP),
        instruction(LOAD_HALF, 0, 0, 56),
        instruction(JUMP_IF_EQUAL, 4, 5, CLIENT_PORT_V6.into()),
        instruction(JUMP_IF_EQUAL, 0, 4, ICMPV6),
        instruction(LOAD_OCTET, 0, 0, 54),
        instruction(JUMP_IF_EQUAL, 1, 0, NEIGHBOR_SOLICITATION),
        instruction(JUMP_IF_EQUAL, 0, 1, NEIGHBOR_ADVERTISEMENT),
        instruction(RETURN, 0, 0, SNAP_LEN),
        instruction(RETURN, 0, 0, 0),
    ]
}
