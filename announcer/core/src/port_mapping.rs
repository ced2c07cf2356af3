//! Asks a router to forward ports, by PCP, NAT-PMP or UPnP.
//!
//! ```text
//!   client: what is due, by which method -> discovery: finds the router  -> Request -> driver -> Reply
//!                                        -> attempt:   maps or removes one port
//! ```
//!
//! [`pcp`], [`nat_pmp`], [`ssdp`] and [`igd`] are the wire formats.

mod attempt;
pub mod client;
mod discovery;
pub mod igd;
pub mod nat_pmp;
pub mod options;
pub mod pcp;
pub mod plan;
pub(crate) mod planning;
pub mod record;
pub(crate) mod removal;
pub mod ssdp;

use ipnet::IpNet;
use std::net::IpAddr;
use types::kubernetes::Protocol;

/// UDP port of PCP and NAT-PMP servers.
pub const SERVER_PORT: u16 = 5351;

/// The network of one interface, in one address family.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    /// Gateway of the default route.
    pub gateway: Option<IpAddr>,
    /// Subnets of the interface.
    pub subnets: Vec<IpNet>,
}

impl Link {
    fn contains(&self, ip: IpAddr) -> bool {
        self.gateway == Some(ip) || self.subnets.iter().any(|subnet| subnet.contains(&ip))
    }
}

/// An exchange that the driver makes. It ends with one [`Reply`], within a bounded time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Send a datagram to [`SERVER_PORT`], and repeat it until an answer passes [`is_pcp_or_nat_pmp_answer`].
    Datagram {
        /// The VIP to send from.
        source: IpAddr,
        /// The router.
        server: IpAddr,
        /// PCP or NAT-PMP message.
        payload: Vec<u8>,
    },
    /// Make one [`ssdp::Search`].
    Search,
    /// Make an HTTP request, without following redirects.
    Http {
        /// The VIP to connect from; `None`: the address of the node.
        source: Option<IpAddr>,
        /// Where to send it.
        url: igd::Url,
        /// What to POST; `None`: GET.
        call: Option<igd::Call>,
    },
    /// Read the hardware address of this neighbor from the kernel.
    Neighbor(IpAddr),
}

/// Result of a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// Nothing in time, or an error of the network.
    None,
    /// A datagram, the body of an HTTP response, or a hardware address.
    Data(Vec<u8>),
    /// Devices that have answered a search.
    Devices(Vec<ssdp::Device>),
}

impl Reply {
    fn data(&self) -> &[u8] {
        if let Self::Data(data) = self { data } else { &[] }
    }
}

/// Returns whether the datagram `answer` belongs to `request`, and not to an earlier one from the same port.
#[must_use]
pub fn is_pcp_or_nat_pmp_answer(request: &[u8], answer: &[u8]) -> bool {
    // Both protocols have "unsupported version" in the same place (RFC 6887 section 9).
    matches!(answer, [_, 128..=255, _, 1, ..])
        || pcp::is_answer(request, answer)
        || nat_pmp::is_answer(request, answer)
}

fn octets<const N: usize>(message: &[u8], offset: usize) -> Option<[u8; N]> {
    message.get(offset..)?.first_chunk().copied()
}

const fn protocol_number(protocol: Protocol) -> u8 {
    match protocol {
        Protocol::Tcp => 6,
        Protocol::Udp => 17,
        Protocol::Sctp => 132,
    }
}

#[cfg(test)]
mod tests;
