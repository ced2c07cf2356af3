//! Network interfaces and their addresses, as reported by the kernel.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;
use types::address::{Family, MacAddress, Vip};

/// Address that stays on an interface with the gateway of a pool, because the kernel deletes the IPv4 routes of an interface with
/// its last IPv4 address. All nodes have the same, so it is no address of a node.
pub const PLACEHOLDER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(169, 254, 21, 19));

/// Name of a network interface, such as `eth0`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct InterfaceName(pub String);

/// Longest name of an interface in octets (`IFNAMSIZ` of Linux without the terminating zero).
const MAX_INTERFACE_NAME_LEN: usize = 15;

/// Error for a text that is not the name of a network interface.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not the name of an interface: use at most 15 octets, no spaces, slashes, commas or colons, and no \
     leading dash"
)]
pub struct InvalidInterfaceNameError(String);

impl FromStr for InterfaceName {
    type Err = InvalidInterfaceNameError;

    /// Accepts the names that Linux accepts (`dev_valid_name`), except lists and what looks like a flag.
    fn from_str(text: &str) -> Result<Self, InvalidInterfaceNameError> {
        let is_forbidden =
            |letter: char| letter.is_whitespace() || matches!(letter, '/' | ':' | ',');
        let is_valid = (1..=MAX_INTERFACE_NAME_LEN).contains(&text.len())
            && !text.contains(is_forbidden)
            && !text.starts_with('-')
            && !matches!(text, "." | "..");
        is_valid
            .then(|| Self(text.to_owned()))
            .ok_or_else(|| InvalidInterfaceNameError(text.to_owned()))
    }
}

impl fmt::Display for InterfaceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A network interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interface {
    /// Name of the interface.
    pub name: InterfaceName,
    /// Kernel index; an interface that is created again gets another one.
    pub index: u32,
    /// Hardware address, for an Ethernet interface.
    pub mac: Option<MacAddress>,
    /// The interface is up and has carrier (`IFF_UP` and `IFF_LOWER_UP`).
    pub carrier: bool,
}

/// Program that added an address, according to the protocol number that the kernel stores with it (`IFA_PROTO`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressOwner {
    /// This program, now or in a previous process.
    ThisProgram,
    /// Any other program; such an address is never changed.
    OtherProgram,
}

/// An address of an interface.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostAddress {
    /// Interface with the address.
    pub interface: InterfaceName,
    /// IP address.
    pub ip: IpAddr,
    /// Prefix length; 32 or 128 for our addresses.
    pub prefix_len: u8,
    /// Program that added it.
    pub owner: AddressOwner,
    /// Not to be used for new connections: temporary (RFC 8981) or deprecated (RFC 4862 section 5.5.4).
    pub is_temporary: bool,
    /// It has no lifetime.
    pub is_permanent: bool,
}

impl HostAddress {
    /// Returns whether it looks like the address of a Service: ours, that of another instance, or kube-proxy's copy of one.
    #[must_use]
    pub fn may_be_vip(&self) -> bool {
        let is_marked = self.owner == AddressOwner::ThisProgram || self.is_temporary;
        self.is_host_prefix() && (is_marked || self.interface.0 == "kube-ipvs0")
    }

    /// Returns whether it is valid on its link only.
    #[must_use]
    pub const fn is_link_local(&self) -> bool {
        match self.ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        }
    }

    /// Returns whether it puts the host into a subnet other than the link-local one.
    #[must_use]
    pub const fn has_subnet(&self) -> bool {
        !self.is_host_prefix() && !self.is_link_local()
    }

    /// Returns its subnet, if it [has one](Self::has_subnet).
    #[must_use]
    pub fn subnet(&self) -> Option<ipnet::IpNet> {
        let subnet = ipnet::IpNet::new(self.ip, self.prefix_len).ok()?;
        self.has_subnet().then(|| subnet.trunc())
    }

    /// Returns whether the prefix contains this address only, as for all our addresses.
    #[must_use]
    pub const fn is_host_prefix(&self) -> bool {
        matches!((self.ip, self.prefix_len), (IpAddr::V4(_), 32) | (IpAddr::V6(_), 128))
    }
}

/// An address to add or remove, with the parameters the kernel needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InterfaceAddress {
    /// Name of the interface, for logs.
    pub interface: InterfaceName,
    /// Kernel index of the interface.
    pub index: u32,
    /// IP address.
    pub ip: IpAddr,
    /// Prefix length.
    pub prefix_len: u8,
}

/// Changes that turn the installed addresses into the wanted ones, sorted by interface and address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressDiff {
    /// Wanted addresses that are not installed.
    pub to_add: Vec<InterfaceAddress>,
    /// Our addresses that are not wanted any more.
    pub to_remove: Vec<InterfaceAddress>,
}

/// Compares the `wanted` VIPs with the addresses that are `present`.
///
/// An address that is already installed is not added, whichever program did it, because the kernel would refuse it. For
/// IPv4 that applies to the host prefix only; the kernel keeps an IPv6 address once for each interface, with any prefix
/// length. Addresses of other programs are never removed. Interfaces that `index_of` does not know are ignored: their
/// addresses are gone with them.
pub fn diff_addresses<'a>(
    wanted: &BTreeSet<InterfaceVip>,
    present: impl IntoIterator<Item = &'a HostAddress>,
    index_of: impl Fn(&InterfaceName) -> Option<u32>,
) -> AddressDiff {
    let mut installed = BTreeSet::new();
    let mut unwanted = BTreeSet::new();
    for address in present {
        let host_prefix = host_prefix_len(address.ip);
        let is_installed_vip = is_wanted(wanted, address) && address.prefix_len == host_prefix;
        if address.owner == AddressOwner::ThisProgram && !is_installed_vip {
            unwanted.insert(address);
        } else if address.prefix_len == host_prefix || address.ip.is_ipv6() {
            installed.insert((&address.interface, address.ip));
        }
    }
    let interface_address = |interface: &InterfaceName, ip: IpAddr, prefix_len: u8| {
        index_of(interface).map(|index| InterfaceAddress {
            interface: interface.clone(),
            index,
            ip,
            prefix_len,
        })
    };
    let missing = wanted.iter().filter(|vip| !installed.contains(&(&vip.interface, vip.vip.ip())));
    AddressDiff {
        to_add: missing
            .filter_map(|vip| {
                interface_address(&vip.interface, vip.vip.ip(), host_prefix_len(vip.vip.ip()))
            })
            .collect(),
        to_remove: unwanted
            .into_iter()
            .filter_map(|address| {
                interface_address(&address.interface, address.ip, address.prefix_len)
            })
            .collect(),
    }
}

fn is_wanted(wanted: &BTreeSet<InterfaceVip>, address: &HostAddress) -> bool {
    types::address::Vip::new(address.ip).is_ok_and(|vip| {
        wanted.contains(&InterfaceVip { interface: address.interface.clone(), vip })
    })
}

/// Returns the length of a prefix that contains one address only.
const fn host_prefix_len(ip: IpAddr) -> u8 {
    match Family::of(ip) {
        Family::V4 => 32,
        Family::V6 => 128,
    }
}

/// VIP to install on an interface, as a host prefix (/32 or /128) marked as ours.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InterfaceVip {
    /// Interface to install it on.
    pub interface: InterfaceName,
    /// Address to install.
    pub vip: Vip,
}

/// VIP on an interface that is announced to its segment with this hardware address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AnnouncedVip {
    /// Announced address.
    pub vip: Vip,
    /// Interface it is announced on.
    pub interface: InterfaceName,
    /// Kernel index of that interface.
    pub index: u32,
    /// Hardware address in the announcements.
    pub mac: MacAddress,
    /// Incremented when it has to be announced again, as if it were new.
    pub announce_generation: u32,
}

#[cfg(test)]
mod tests;
