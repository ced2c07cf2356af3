//! What marks a UDP datagram as a message of direct server return. The format is in docs/development/dsr-protocol.md.

use crate::wire::nftables::rule::{Rule, th, ttl};
use types::address::Family;

/// First bytes of each message.
pub const MAGIC: [u8; 8] = *b"kvip-dsr";
/// TTL of all messages: they have not passed a router.
pub const TTL: u8 = 255;

/// Continues `rule`, which matches packets of `family`, so that it matches only messages. Those are sent from and to `port`.
#[must_use]
pub fn is_message(rule: Rule, family: Family, port: u16) -> Rule {
    rule.udp_ports(port, port).eq(ttl(family), [TTL]).eq(th(8, 8), MAGIC)
}
