//! DHCPv4 (RFC 2131) and DHCPv6 (RFC 8415) for VIPs. Both have the same conversation in different words, so there is one
//! client and two encodings.
//!
//! - [`client`]: state machine for one address
//! - [`leases`]: all leases that a node knows: which clients run, and what moves to the next node
//! - [`subnets`]: what the subnets of an interface say about a lease
//! - [`frames`]: Ethernet frames that clients send and receive

mod annotations;
pub mod announcements;
mod assignment;
pub mod client;
pub mod frames;
mod host_probes;
pub mod leases;
pub mod mac_translation;
pub mod options;
pub mod plan;
pub(crate) mod planning;
pub mod record;
pub mod services;
pub mod subnets;
mod v4;
mod v6;

use std::time::Duration;
use types::address::{Family, MacAddress, Vip};

/// Shortest lease that is accepted: every renewal is written to the API server.
const MIN_LEASE_SECONDS: u32 = 10;
/// Characters of a server's message that are shown.
const MAX_TEXT_LENGTH: usize = 100;

/// Purpose of a message of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageKind {
    /// DHCPDISCOVER, Solicit.
    Discover,
    /// DHCPREQUEST for an offer, Request.
    Request,
    /// DHCPREQUEST in INIT-REBOOT, Confirm.
    Confirm,
    /// DHCPREQUEST in RENEWING, Renew.
    Renew,
    /// DHCPREQUEST in REBINDING, Rebind.
    Rebind,
    /// DHCPDECLINE, Decline.
    Decline,
    /// DHCPRELEASE, Release.
    Release,
}

/// A DHCP server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// Server identifier: an IPv4 address or a DUID.
    pub id: Vec<u8>,
    /// Where its frames come from, which may be a relay; the broadcast address until one was received.
    pub next_hop: MacAddress,
}

/// Message of the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientMessage {
    /// DHCPv4 or DHCPv6.
    pub family: Family,
    /// Its purpose.
    pub kind: MessageKind,
    /// Transaction ID; 24 bits for DHCPv6.
    pub xid: u32,
    /// Time since the exchange began.
    pub elapsed: Duration,
    /// The address in question.
    pub address: Option<Vip>,
    /// The server, unless the message is for all.
    pub server: Option<Server>,
}

/// Message of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerMessage {
    /// DHCPv4 or DHCPv6.
    pub family: Family,
    /// Transaction ID.
    pub xid: u32,
    /// `chaddr` of DHCPv4.
    pub client_mac: Option<MacAddress>,
    /// Client identifier, which DHCPv4 servers need not repeat (RFC 6842).
    pub client_id: Option<Vec<u8>>,
    /// The sender.
    pub server: Server,
    /// What it says.
    pub reply: Reply,
    /// The same for other addresses that a DHCPv6 server gives, one of each prefix.
    pub alternatives: Vec<Reply>,
    /// Longest pause between two Solicits that a DHCPv6 server asks for (`SOL_MAX_RT`).
    pub max_solicit_interval: Option<Duration>,
}

impl ServerMessage {
    /// Returns what it says of the best address that the client wants, or else of the best one of all.
    fn reply_for(&self, is_wanted: impl Fn(Vip) -> bool) -> Reply {
        let has_wanted_address = |reply: &&Reply| match reply {
            Reply::Offer { address, .. } | Reply::Ack(Grant { address, .. }) => is_wanted(*address),
            _ => false,
        };
        let mut replies = std::iter::once(&self.reply).chain(&self.alternatives);
        replies.find(has_wanted_address).unwrap_or(&self.reply).clone()
    }
}

/// What a server says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// DHCPOFFER, Advertise.
    Offer {
        /// The offered address.
        address: Vip,
        /// The highest one wins; 255 is taken at once.
        preference: u8,
    },
    /// DHCPACK, Reply with an address.
    Ack(Grant),
    /// Reply without an address: the answer to Confirm, Release and Decline.
    Success,
    /// DHCPNAK, NotOnLink, or a lifetime of zero; with the server's text.
    Nak(String),
    /// NoAddrsAvail.
    NoAddresses,
    /// NoBinding.
    NoBinding,
    /// A lease that cannot be used, and why.
    Unusable(&'static str),
}

/// An address and its times, counted from the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    /// The address.
    pub address: Vip,
    /// Time until it is renewed.
    pub t1: Duration,
    /// Time until all servers are asked.
    pub t2: Duration,
    /// Time until it ends. "Infinity" is read as the 136 years that it is as a number.
    pub valid: Duration,
    /// Its preferred lifetime is zero: a DHCPv6 server is giving up its prefix.
    pub is_deprecated: bool,
}

impl Reply {
    /// Returns the acknowledgement of `address` for `valid` seconds. A T1 or T2 that is zero or out of order is replaced by
    /// its default.
    fn ack(address: Vip, valid: u32, t1: u32, t2: u32, default_t1: u32, default_t2: u32) -> Self {
        if valid < MIN_LEASE_SECONDS {
            return Self::Unusable("its lease time is under 10 s");
        }
        let earliest = MIN_LEASE_SECONDS / 2;
        let t2 = if (1..valid).contains(&t2) { t2 } else { default_t2 }.max(earliest);
        let t1 = if (1..=t2).contains(&t1) { t1 } else { default_t1.min(t2) }.max(earliest);
        let [t1, t2, valid] = [t1, t2, valid].map(|seconds| Duration::from_secs(seconds.into()));
        Self::Ack(Grant { address, t1, t2, valid, is_deprecated: false })
    }

    /// Returns a refusal. Its text goes into Events and onto terminals, so only printable ASCII is kept.
    fn nak(text: &[u8]) -> Self {
        let printable = text.iter().filter(|byte| (b' '..=b'~').contains(byte));
        Self::Nak(printable.take(MAX_TEXT_LENGTH).map(|byte| char::from(*byte)).collect())
    }
}

/// Returns the DUID of a client: type DUID-LL, Ethernet (RFC 8415 section 11.4).
fn duid(mac: MacAddress) -> Vec<u8> {
    [&[0, 3, 0, 1], mac.octets().as_slice()].concat()
}

/// Returns what a server of `family` knows the client by, unless that is its hardware address.
fn client_id(spec: &plan::ClientSpec, family: Family) -> Option<Vec<u8>> {
    if family == Family::V4 { v4::client_id(spec) } else { Some(duid(spec.mac)) }
}

/// IAID of the only identity association of a client.
const IAID: u32 = 1;

/// Encodes a name for the Client FQDN options. One label is a partial name, which the server completes (RFC 4702 section
/// 2.3).
fn encode_name(name: &str) -> Vec<u8> {
    let labels = name
        .split('.')
        .flat_map(|label| u8::try_from(label.len()).into_iter().chain(label.bytes()));
    labels.chain(name.contains('.').then_some(0)).collect()
}

#[cfg(test)]
mod tests;
