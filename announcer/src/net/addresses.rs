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
use futures::future::join_all;
use rtnetlink::packet_route::address::{
    AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, AddressScope, CacheInfo,
};
use rtnetlink::{AddressMessageBuilder, Handle};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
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

/// The loopback interface.
const LOOPBACK: &str = "lo";
/// Requests that are sent before the first response is read; limits memory, not speed.
const MAX_PENDING_REQUESTS: usize = 1_024;

/// Whether an address is added or renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AddMode {
    Add,
    Renew,
}

/// Changes the addresses of this network namespace.
#[derive(Debug, Clone)]
pub struct AddressClient {
    handle: Handle,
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
    /// Creates a client that uses `handle` and marks the addresses that it adds with `mark`.
    #[must_use]
    pub const fn new(handle: Handle, mark: AddressMark) -> Self {
        Self { handle, mark, loopback_scope: AddressScope::Universe }
    }

    /// Gives addresses on `lo` the scope `host`, as kube-vip does.
    #[must_use]
    pub fn with_host_scope_on_loopback(self) -> Self {
        Self { loopback_scope: AddressScope::Host, ..self }
    }

    /// Adds all of `adds`, to expire after `valid`. An address that exists already counts as added.
    ///
    /// Requests are pipelined: the next is sent before the response to the last is read.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not added, in the order of `adds`; empty on success.
    pub async fn add_all(
        &self,
        adds: &[InterfaceAddress],
        valid: Duration,
    ) -> Vec<ChangeAddressError> {
        self.add_or_renew(adds, valid, AddMode::Add).await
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
        self.add_or_renew(addresses, valid, AddMode::Renew).await
    }

    async fn add_or_renew(
        &self,
        addresses: &[InterfaceAddress],
        valid: Duration,
        mode: AddMode,
    ) -> Vec<ChangeAddressError> {
        let mut errors = Vec::new();
        for batch in addresses.chunks(MAX_PENDING_REQUESTS) {
            errors.extend(
                join_all(batch.iter().map(|address| self.add_or_renew_one(address, valid, mode)))
                    .await
                    .into_iter()
                    .flatten(),
            );
        }
        errors
    }

    /// Removes all of `removes`. An address that does not exist, or whose interface is gone, counts as removed.
    ///
    /// # Errors
    /// One [`ChangeAddressError`] for each address that was not removed, in the order of `removes`.
    pub async fn remove(&self, removes: &[InterfaceAddress]) -> Vec<ChangeAddressError> {
        let mut errors = Vec::new();
        for batch in removes.chunks(MAX_PENDING_REQUESTS) {
            errors.extend(
                join_all(batch.iter().map(|address| self.remove_one(address)))
                    .await
                    .into_iter()
                    .flatten(),
            );
        }
        errors
    }

    async fn add_or_renew_one(
        &self,
        address: &InterfaceAddress,
        valid: Duration,
        mode: AddMode,
    ) -> Option<ChangeAddressError> {
        let InterfaceAddress { interface, index, ip, prefix_len: length } = address;
        let mut request = self.handle.address().add(*index, *ip, *length);
        if mode == AddMode::Renew {
            request = request.replace();
        }
        if interface.0 == LOOPBACK {
            request.message_mut().header.scope = self.loopback_scope;
        }
        self.set_attributes(request.message_mut(), valid);
        match request.execute().await.map_err(rtnetlink_io_error) {
            Ok(()) => None,
            Err(error) if error.raw_os_error() == Some(libc::EEXIST) => None,
            Err(source) => Some(ChangeAddressError::Add {
                interface: interface.0.clone(),
                ip: *ip,
                length: *length,
                source,
            }),
        }
    }

    /// Sets mark, lifetime and flags of a new address.
    fn set_attributes(&self, message: &mut AddressMessage, valid: Duration) {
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
    }

    async fn remove_one(&self, address: &InterfaceAddress) -> Option<ChangeAddressError> {
        let InterfaceAddress { interface, index, ip, prefix_len: length } = address;
        match self
            .handle
            .address()
            .del(existing_address_message(*index, *ip, *length))
            .execute()
            .await
            .map_err(rtnetlink_io_error)
        {
            Ok(()) => None,
            Err(error)
                if matches!(error.raw_os_error(), Some(libc::EADDRNOTAVAIL | libc::ENODEV)) =>
            {
                None
            }
            Err(source) => Some(ChangeAddressError::Remove {
                interface: interface.0.clone(),
                ip: *ip,
                length: *length,
                source,
            }),
        }
    }
}

/// Builds the message that identifies an existing address.
fn existing_address_message(index: u32, ip: IpAddr, length: u8) -> AddressMessage {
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
