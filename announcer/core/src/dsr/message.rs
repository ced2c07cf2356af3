//! Messages between nodes: DSR hellos, probes and their replies. The format is in docs/development/dsr-protocol.md.

use crate::dsr::plan::MAX_ADDRESSES;
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::hello::{BootId, GroupId};
use crate::model::port_blocks::{Block, MAX_ANSWERED_ADDRESSES};
use crate::model::state::health::KubeProxyHealth;
use crate::wire::dsr::MAGIC;
use crate::wire::nftables::Element;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::address::Vip;
use types::hash::hash64;
use types::kubernetes::{NodeHealth, NodeName};

/// Limit of the address IDs in a DSR hello.
pub(super) const MAX_OFFERS: usize = MAX_ADDRESSES + MAX_ANSWERED_ADDRESSES;
const SIGNATURE_LENGTH: usize = 32;

/// Secret that signs messages.
pub type Key = [u8; 32];

/// Hash of the name of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeId(pub u64);

impl NodeId {
    /// Returns that of `node`.
    #[must_use]
    pub fn new(node: &NodeName) -> Self {
        Self(hash64(node.0.as_bytes()))
    }
}

/// Hash of one address of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressId(pub u32);

impl AddressId {
    /// Returns that of `vip` of the Service with `uid`, which its user cannot choose.
    #[must_use]
    pub fn new(uid: &str, vip: Vip) -> Self {
        let hash = hash64(&[uid.as_bytes(), &Element::from_address(vip.ip()).0].concat());
        let [.., a, b, c, d] = hash.to_be_bytes();
        Self(u32::from_be_bytes([a, b, c, d]))
    }
}

/// Returns what tells the processes that announce the same Services from all others on the segment.
#[must_use]
pub fn cluster_id(default_group: GroupId, instance_name: &str) -> u64 {
    hash64(&[&default_group.0.to_be_bytes(), instance_name.as_bytes()].concat())
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// [`cluster_id`] of the sender.
    pub cluster: u64,
    /// The sender.
    pub node: NodeId,
    /// What it says.
    pub body: Body,
}

/// Kind and contents of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// To all nodes.
    Hello(DsrHello),
    /// Asks for a reply with this token.
    Probe(u64),
    /// The probe with this token has arrived.
    ProbeReply(u64),
    /// Asks for a reply with this token, if the receiver passes the answers to this block of this address to the sender.
    AnswerProbe(u64, AddressId, Block),
}

/// What a node says of itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DsrHello {
    /// Random number of the process.
    pub boot: BootId,
    /// Counts its DSR hellos.
    pub sequence: u64,
    /// Longest time until the next one.
    pub interval: Duration,
    /// Its part in direct server return.
    pub state: SenderState,
    /// Its health for Services.
    pub health: NodeHealth,
    /// Where to send packets.
    pub addresses: NodeAddresses,
    /// The addresses that it is ready for, and those with egress that it owns.
    pub offers: BTreeSet<AddressId>,
    /// Health of its kube-proxy.
    pub kube_proxy: KubeProxyHealth,
}

/// The part of a node in direct server return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SenderState {
    /// It has no connections.
    Idle = 0,
    /// It may have some, so others have to notice its loss.
    Serving = 1,
    /// Its process has restarted: what the one before has said still holds.
    Restarting = 2,
    /// Its kernel has refused the tables. It answers no probes.
    Unable = 3,
    /// It has no such Service any more, and this is its last DSR hello.
    Leaving = 4,
}

/// Error of [`Message::decode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// It is truncated, has another magic, or is of a later version.
    #[error("unknown format")]
    Format,
    /// This node has a key, and the message is not signed with that.
    #[error("invalid signature; configure the same key on all nodes")]
    Signature,
}

impl Message {
    /// Encodes the UDP payload, signed if there is a `key`.
    #[must_use]
    pub fn encode(&self, key: Option<&Key>) -> Vec<u8> {
        let (kind, body) = match &self.body {
            Body::Hello(hello) => (1, hello.encode()),
            Body::Probe(token) => (2, token.to_be_bytes().to_vec()),
            Body::ProbeReply(token) => (3, token.to_be_bytes().to_vec()),
            Body::AnswerProbe(token, id, block) => (
                4,
                [&token.to_be_bytes()[..], &id.0.to_be_bytes(), &block.first().to_be_bytes()]
                    .concat(),
            ),
        };
        let ids = [self.cluster, self.node.0].map(u64::to_be_bytes).concat();
        let mut octets = [MAGIC.as_slice(), &ids, &[kind], &body].concat();
        if let Some(signer) = key.and_then(|key| signer(key, &octets)) {
            octets.extend(signer.finalize().into_bytes());
        }
        octets
    }

    /// Decodes a UDP payload. Without a `key`, a signature is ignored.
    ///
    /// # Errors
    /// The message has to be ignored.
    pub fn decode(mut octets: &[u8], key: Option<&Key>) -> Result<Self, DecodeError> {
        if let Some(key) = key {
            let is_valid = |(signed, signature): &(&[u8], &[u8; SIGNATURE_LENGTH])| {
                signer(key, signed).is_some_and(|signer| signer.verify_slice(*signature).is_ok())
            };
            octets = octets.split_last_chunk().filter(is_valid).ok_or(DecodeError::Signature)?.0;
        }
        Self::parse(&mut octets).ok_or(DecodeError::Format)
    }

    fn parse(rest: &mut &[u8]) -> Option<Self> {
        take(rest).filter(|magic| *magic == MAGIC)?;
        let cluster = u64::from_be_bytes(take(rest)?);
        let node = NodeId(u64::from_be_bytes(take(rest)?));
        let body = match take(rest)? {
            [1] => Body::Hello(DsrHello::parse(rest)?),
            [2] => Body::Probe(u64::from_be_bytes(take(rest)?)),
            [3] => Body::ProbeReply(u64::from_be_bytes(take(rest)?)),
            [4] => Body::AnswerProbe(
                u64::from_be_bytes(take(rest)?),
                AddressId(u32::from_be_bytes(take(rest)?)),
                Block::of(u16::from_be_bytes(take(rest)?)),
            ),
            _ => return None,
        };
        Some(Self { cluster, node, body })
    }
}

impl DsrHello {
    fn encode(&self) -> Vec<u8> {
        let offers: Vec<_> = self.offers.iter().take(MAX_OFFERS).collect();
        let mut octets = [self.boot.0, self.sequence].map(u64::to_be_bytes).concat();
        octets.extend(u16::try_from(self.interval.as_millis()).unwrap_or(u16::MAX).to_be_bytes());
        octets.extend([self.state as u8, self.health.0]);
        octets.extend(self.addresses.encode());
        octets.extend(u16::try_from(offers.len()).unwrap_or_default().to_be_bytes());
        octets.extend(offers.iter().flat_map(|id| id.0.to_be_bytes()));
        octets.push(self.kube_proxy as u8);
        octets
    }

    fn parse(rest: &mut &[u8]) -> Option<Self> {
        use SenderState::{Idle, Leaving, Restarting, Serving, Unable};
        let boot = BootId(u64::from_be_bytes(take(rest)?));
        let sequence = u64::from_be_bytes(take(rest)?);
        let interval = Duration::from_millis(u16::from_be_bytes(take(rest)?).into());
        let [state, health] = take(rest)?;
        let mut known = [Idle, Serving, Restarting, Leaving].into_iter();
        let state = known.find(|known| *known as u8 == state).unwrap_or(Unable);
        let (v4, v6) = (Ipv4Addr::from(take::<4>(rest)?), Ipv6Addr::from(take::<16>(rest)?));
        let count = u16::from_be_bytes(take(rest)?);
        let offers = (0..count).map(|_| take(rest).map(u32::from_be_bytes).map(AddressId));
        let offers = offers.collect::<Option<_>>()?;
        let kube_proxy = match take(rest)? {
            [1] => KubeProxyHealth::Healthy,
            [2] => KubeProxyHealth::Failing,
            _ => KubeProxyHealth::Unknown,
        };
        Some(Self {
            boot,
            sequence,
            interval,
            state,
            health: NodeHealth(health),
            addresses: NodeAddresses::received(v4, v6),
            offers,
            kube_proxy,
        })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*taken)
}

fn signer(key: &Key, octets: &[u8]) -> Option<Hmac<Sha256>> {
    Some(Hmac::<Sha256>::new_from_slice(key).ok()?.chain_update(octets))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn hello(offers: u32) -> Message {
        let hello = DsrHello {
            boot: BootId(3),
            sequence: 4,
            interval: Duration::from_millis(50),
            state: SenderState::Serving,
            health: NodeHealth::EXCLUDED,
            addresses: NodeAddresses { v4: Some([192, 0, 2, 11].into()), v6: None },
            offers: (0..offers).map(|number| AddressId(number + 5)).collect(),
            kube_proxy: KubeProxyHealth::Healthy,
        };
        Message { cluster: 1, node: NodeId(2), body: Body::Hello(hello) }
    }

    #[test]
    fn hello_has_the_documented_layout() {
        let hex: String =
            hello(1).encode(None).iter().map(|octet| format!("{octet:02x}")).collect();
        let expected = "6b7669702d647372 0000000000000001 0000000000000002 01 0000000000000003 0000000000000004 0032 01 01 \
                        c000020b 00000000000000000000000000000000 0001 00000005 01";
        assert_eq!(hex, expected.replace(' ', ""));
    }

    #[test]
    fn longest_hello_fits_and_needs_the_right_key() {
        let (message, key) = (hello(256), [7; 32]);
        let octets = message.encode(Some(&key));
        assert!(octets.len() <= 1_200);
        assert_eq!(Message::decode(&octets, Some(&key)), Ok(message.clone()));
        assert_eq!(Message::decode(&octets, None), Ok(message.clone()));
        assert_eq!(Message::decode(&octets, Some(&[8; 32])), Err(DecodeError::Signature));
        assert_eq!(Message::decode(&message.encode(None), Some(&key)), Err(DecodeError::Signature));
    }

    #[test]
    fn health_of_kube_proxy_is_the_last_byte_and_a_later_value_is_unknown() {
        use KubeProxyHealth::{Failing, Healthy, Unknown};
        for (octet, health) in [(0, Unknown), (1, Healthy), (2, Failing), (3, Unknown)] {
            let mut message = hello(1);
            let Body::Hello(body) = &mut message.body else { panic!("no hello") };
            body.kube_proxy = health;
            let mut octets = message.encode(None);
            assert_eq!(octets.pop(), Some(octet % 3));
            octets.push(octet);
            assert_eq!(Message::decode(&octets, None), Ok(message));
        }
    }

    proptest! {
        #[test]
        fn truncated_hello_is_refused_and_a_changed_one_does_not_panic(at in 0..76_usize, octet: u8) {
            let mut octets = hello(2).encode(None);
            prop_assert_eq!(Message::decode(&octets[..at], None), Err(DecodeError::Format));
            octets[at] = octet;
            let _ = Message::decode(&octets, None);
        }
    }
}
