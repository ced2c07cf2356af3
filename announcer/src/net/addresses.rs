//! Adds and removes addresses on interfaces, over rtnetlink.
//!
//! An address of ours is a host prefix (/32 or /128) that
//! - has our mark in `IFA_PROTO` and in its metric, so that a later process finds what an earlier one left behind;
//! - has a lifetime: it expires if it is not renewed, also after a crash;
//! - is deprecated from the start (preferred lifetime 0), so that this node never uses it as the source address of a
//!   new connection (RFC 6724 section 5 rule 3);
//! - skips duplicate address detection (`IFA_F_NODAD`) for IPv6: it must work at once, and the election has already
//!   decided who owns it;
//! - has no prefix route: the kernel's local route is all that a host prefix needs.
//!
//! Success does not mean that an address is present: that is reported by [`crate::net::link_monitor`].

use announcer_core::model::interface::InterfaceAddress;
use futures::StreamExt;
use rtnetlink::AddressMessageBuilder;
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkMessage,
    NetlinkPayload,
};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::address::{
    AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, AddressScope, CacheInfo,
};
use rtnetlink::proto::ConnectionHandle;
use rtnetlink::sys::{SocketAddr, protocols::NETLINK_ROUTE};
use shared::tasks::AbortOnDrop;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

/// The mark on our addresses: the kernel's `IFA_PROTO`, a number from 0 to 255 (Linux 5.18 and later).
///
/// The kernel itself uses 1 to 3 (loopback, router advertisement, link-local), routing daemons use numbers below 200.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressMark(pub u8);

impl AddressMark {
    /// Returns the mark as a metric of the address (`IFA_RT_PRIORITY`), which kernels keep since Linux 4.18. DHCP clients set
    /// small metrics, too, so it begins with the hello port. It has no effect, because the address has no prefix route.
    #[must_use]
    pub fn metric(self) -> u32 {
        2_119_000 + u32::from(self.0)
    }

    /// The value of addresses that belong to no instance.
    pub const NONE: Self = Self(0);
    /// The mark of the instance for Services: 248, the protocol number of kube-vip's routes.
    pub const SERVICES: Self = Self(248);
    /// The mark of the instance for the control plane.
    pub const CONTROL_PLANE: Self = Self(249);

    /// Returns the mark of `instance`, so that several instances on a node leave each other's addresses alone. A custom
    /// name gets a number from 100 to 199.
    #[must_use]
    pub fn for_instance(instance: &str) -> Self {
        match instance {
            "svc" => Self::SERVICES,
            "cp" => Self::CONTROL_PLANE,
            other => {
                let number = types::hash::hash64(other.as_bytes()) % 100;
                Self(u8::try_from(number).unwrap_or_default().saturating_add(100))
            }
        }
    }
}

/// The copy of a VIP has a peer address in this /24, by which the kernel tells it from the VIP. The
/// last octet is the mark: with the same peer, the copies of two instances would be deleted together.
const COPY_PEER_PREFIX: [u8; 3] = [169, 254, 22];

/// Returns whether an address with this `peer` is a copy that [`AddressClient::move_to_end`] adds.
pub(crate) fn is_peer_of_copy(peer: IpAddr) -> bool {
    matches!(peer, IpAddr::V4(peer) if peer.octets().starts_with(&COPY_PEER_PREFIX))
}

/// The loopback interface.
const LOOPBACK: &str = "lo";
/// Requests in one datagram. After each system call that adds IPv4 addresses, a kernel thread checks the lifetimes of all. Many more
/// would hold up hellos: a kernel without preemption needs half a millisecond for each, beside 10,000 others.
const REQUESTS_PER_DATAGRAM: usize = 16;

/// Changes the addresses of this network namespace.
#[derive(Debug, Clone)]
pub struct AddressClient {
    handle: ConnectionHandle<RouteNetlinkMessage>,
    _connection: Arc<AbortOnDrop<()>>,
    mark: AddressMark,
    loopback_scope: AddressScope,
}

/// Error when an address is added, renewed or removed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeAddressError {
    /// The address was not added or renewed.
    #[error("cannot add {ip}/{length} to interface {interface}: {}", error_hint(.source))]
    Add {
        /// The interface name.
        interface: String,
        /// The address.
        ip: IpAddr,
        /// Its prefix length.
        length: u8,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// The address was not removed.
    #[error("cannot remove {ip}/{length} from interface {interface}: {}", error_hint(.source))]
    Remove {
        /// The interface name.
        interface: String,
        /// The address.
        ip: IpAddr,
        /// Its prefix length.
        length: u8,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

impl AddressClient {
    /// Opens a client that marks the addresses that it adds with `mark`.
    ///
    /// # Errors
    /// The netlink socket cannot be opened.
    pub fn open(mark: AddressMark) -> io::Result<Self> {
        let (mut connection, handle, _) = rtnetlink::proto::new_connection(NETLINK_ROUTE)?;
        connection.set_forward_ack(true);
        let _connection = Arc::new(AbortOnDrop::spawn("netlink", connection));
        Ok(Self { handle, _connection, mark, loopback_scope: AddressScope::Universe })
    }

    /// Returns a client on the same socket that sets no mark.
    #[must_use]
    pub fn without_mark(&self) -> Self {
        Self { mark: AddressMark::NONE, ..self.clone() }
    }

    /// Gives addresses on `lo` the scope `host`, as kube-vip does.
    #[must_use]
    pub fn with_host_scope_on_loopback(self) -> Self {
        Self { loopback_scope: AddressScope::Host, ..self }
    }

    /// Adds all of `adds`, to expire after `valid`. An address that exists already counts as added.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not added, in the order of `adds`; empty on success.
    pub async fn add_all(
        &self,
        adds: &[InterfaceAddress],
        valid: Duration,
    ) -> Vec<ChangeAddressError> {
        self.add_or_renew(adds, valid, NLM_F_EXCL).await
    }

    /// Sets the lifetime of all `addresses` to `valid` from now. One that has expired in the meantime is added again,
    /// so the caller has to know that it is still wanted.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not renewed, in the order of `addresses`.
    pub async fn renew(
        &self,
        addresses: &[InterfaceAddress],
        valid: Duration,
    ) -> Vec<ChangeAddressError> {
        self.add_or_renew(addresses, valid, NLM_F_REPLACE).await
    }

    async fn add_or_renew(
        &self,
        addresses: &[InterfaceAddress],
        valid: Duration,
        flags: u16,
    ) -> Vec<ChangeAddressError> {
        let request =
            |address: &_| RouteNetlinkMessage::NewAddress(self.new_address_message(address, valid));
        let failures = self.request_each(addresses, NLM_F_CREATE | flags, request).await;
        (failures.into_iter())
            .filter(|(_, error)| error.raw_os_error() != Some(libc::EEXIST))
            .map(|(address, source)| ChangeAddressError::Add {
                interface: address.interface.0.clone(),
                ip: address.ip,
                length: address.prefix_len,
                source,
            })
            .collect()
    }

    /// Removes all of `removes`. An address that does not exist, or whose interface is gone, counts as removed.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not removed, in the order of `removes`.
    pub async fn remove(&self, removes: &[InterfaceAddress]) -> Vec<ChangeAddressError> {
        let request = |address: &_| RouteNetlinkMessage::DelAddress(address_message(address));
        let failures = self.request_each(removes, 0, request).await;
        (failures.into_iter())
            .filter(|(_, error)| {
                !matches!(error.raw_os_error(), Some(libc::EADDRNOTAVAIL | libc::ENODEV))
            })
            .map(|(address, source)| ChangeAddressError::Remove {
                interface: address.interface.0.clone(),
                ip: address.ip,
                length: address.prefix_len,
                source,
            })
            .collect()
    }

    /// Puts the IPv4 `addresses` behind the other primary addresses of their interfaces, to expire
    /// after `valid`. As with [`Self::renew`], the caller has to know that they are still wanted.
    ///
    /// The kernel cannot move an address, so each is removed and added. Meanwhile a copy keeps it
    /// local: no packet is refused, and routes with that source stay. All four requests are in one
    /// datagram, so no copy is left when this process is killed.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not added again.
    pub async fn move_to_end(
        &self,
        addresses: &[InterfaceAddress],
        valid: Duration,
    ) -> Vec<ChangeAddressError> {
        use RouteNetlinkMessage::{DelAddress, NewAddress};
        let mut errors = Vec::new();
        for address in addresses {
            let add = self.new_address_message(address, valid);
            let remove = address_message(address);
            let requests = [
                (NewAddress(self.for_copy(add.clone())), NLM_F_CREATE | NLM_F_EXCL),
                (DelAddress(remove.clone()), 0),
                (NewAddress(add), NLM_F_CREATE | NLM_F_EXCL),
                (DelAddress(self.for_copy(remove)), 0),
            ];
            // A network manager may remove both in between; only the addition has to succeed.
            if let Some(Err(source)) = self.request_all(requests).await.into_iter().nth(2) {
                errors.push(ChangeAddressError::Add {
                    interface: address.interface.0.clone(),
                    ip: address.ip,
                    length: address.prefix_len,
                    source,
                });
            }
        }
        errors
    }

    /// Changes a message about a VIP into one about its copy.
    fn for_copy(&self, mut message: AddressMessage) -> AddressMessage {
        let [first, second, third] = COPY_PEER_PREFIX;
        for attribute in &mut message.attributes {
            if let AddressAttribute::Address(peer) = attribute {
                *peer = Ipv4Addr::new(first, second, third, self.mark.0).into();
            }
        }
        message
    }

    /// Sends `requests` with their flags in one datagram, and returns the result of each.
    async fn request_all(
        &self,
        requests: impl IntoIterator<Item = (RouteNetlinkMessage, u16)>,
    ) -> Vec<io::Result<()>> {
        let mut messages = Vec::new();
        for (request, flags) in requests {
            let mut message = NetlinkMessage::from(request);
            message.header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
            messages.push(message);
        }
        let count = messages.len();
        let responses = self.handle.request_batch(messages, SocketAddr::new(0, 0));
        let mut responses = futures::stream::iter(responses).flatten();
        let mut results = Vec::new();
        // The kernel answers each request in turn, also after one has failed.
        for _ in 0..count {
            results.push(match responses.next().await.map(|response| response.payload) {
                Some(NetlinkPayload::Error(answer)) if answer.code.is_none() => Ok(()),
                Some(NetlinkPayload::Error(answer)) => Err(answer.to_io()),
                _ => Err(io::Error::other("no response on the netlink socket")),
            });
        }
        results
    }

    /// Sends a `request` for each of `addresses`, and returns those that have failed.
    async fn request_each<'a>(
        &self,
        addresses: &'a [InterfaceAddress],
        flags: u16,
        request: impl Fn(&InterfaceAddress) -> RouteNetlinkMessage,
    ) -> Vec<(&'a InterfaceAddress, io::Error)> {
        let mut failures = Vec::new();
        for batch in addresses.chunks(REQUESTS_PER_DATAGRAM) {
            let requests = Vec::from_iter(batch.iter().map(|address| (request(address), flags)));
            for (address, result) in batch.iter().zip(self.request_all(requests).await) {
                failures.extend(result.err().map(|error| (address, error)));
            }
        }
        failures
    }

    /// Builds the message for an address with our scope, mark, lifetime and flags.
    fn new_address_message(&self, address: &InterfaceAddress, valid: Duration) -> AddressMessage {
        let mut message = address_message(address);
        if address.interface.0 == LOOPBACK {
            message.header.scope = self.loopback_scope;
        }
        let mut lifetime = CacheInfo::default();
        lifetime.ifa_preferred = 0;
        lifetime.ifa_valid = u32::try_from(valid.as_secs()).unwrap_or(u32::MAX).max(1);
        message.attributes.push(AddressAttribute::CacheInfo(lifetime));
        message.attributes.push(AddressAttribute::Protocol(self.mark.0.into()));
        message.attributes.push(AddressAttribute::RoutePriority(self.mark.metric()));
        message.header.flags = AddressHeaderFlags::Nodad;
        message
            .attributes
            .push(AddressAttribute::Flags(AddressFlags::Nodad | AddressFlags::Noprefixroute));
        message
    }
}

/// Builds the message that identifies an address.
fn address_message(address: &InterfaceAddress) -> AddressMessage {
    let &InterfaceAddress { index, ip, prefix_len: length, .. } = address;
    match ip {
        IpAddr::V4(ip) => {
            AddressMessageBuilder::<Ipv4Addr>::new().index(index).address(ip, length).build()
        }
        IpAddr::V6(ip) => {
            AddressMessageBuilder::<Ipv6Addr>::new().index(index).address(ip, length).build()
        }
    }
}

/// Converts to the kernel's error, if it is one.
pub(crate) fn rtnetlink_io_error(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(answer) => answer.to_io(),
        other => io::Error::other(other.to_string()),
    }
}

/// Returns what the operator can do about the error.
fn error_hint(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EPERM) => "the process needs CAP_NET_ADMIN",
        Some(libc::ENODEV) => "the interface is gone",
        Some(libc::EACCES | libc::EOPNOTSUPP) => {
            "this address family is disabled on the interface (sysctl disable_ipv6)"
        }
        _ => "retrying",
    }
}
