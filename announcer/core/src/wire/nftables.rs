//! The part of nftables (nf_tables over netlink) that the tables of this program need: encoder for requests, decoder
//! for responses.
//!
//! A batch is one transaction, which the kernel applies as a whole or not at all. It is sent in one datagram:
//!
//! ```text
//! +-------------+---------+---------+-----+---------+-----------+
//! | BATCH_BEGIN | request | request | ... | request | BATCH_END |
//! +-------------+---------+---------+-----+---------+-----------+
//! ```
//!
//! The layout of messages and attributes is documented in `netlink.rs`; the resource id is 0.
//!
//! Names and numbers are those of linux/netfilter/nf_tables.h. Attributes have the same order as in messages of `nft`,
//! so that tests can compare both.

pub mod queries;

use crate::wire::netlink::{
    Attributes, NLM_F_ACK, NLM_F_REQUEST, encode_message, nested_attribute,
};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::address::{Family, MacAddress};

/// Family of a table (`NFPROTO_*`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum TableFamily {
    /// Hooks of IPv4.
    Ip = 2,
    /// Hooks of ARP.
    Arp = 3,
    /// Hooks of a single network device.
    #[default]
    Netdev = 5,
    /// Hooks of IPv6.
    Ip6 = 10,
}

impl From<Family> for TableFamily {
    fn from(family: Family) -> Self {
        match family {
            Family::V4 => Self::Ip,
            Family::V6 => Self::Ip6,
        }
    }
}

/// `NFT_OBJECT_COUNTER`.
const NFT_OBJECT_COUNTER: u32 = 1;
/// `NFNL_SUBSYS_NFTABLES`, the high byte of a message type.
const NFNL_SUBSYS_NFTABLES: u8 = 10;

/// `NLM_F_CREATE`.
const NLM_F_CREATE: u16 = 0x400;
/// `NLM_F_APPEND`.
const NLM_F_APPEND: u16 = 0x800;

/// `enum nf_tables_msg_types`, as far as it is used here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NftMessageType {
    NewTable = 0,
    GetTable = 1,
    DeleteTable = 2,
    NewChain = 3,
    GetChain = 4,
    NewRule = 6,
    NewSet = 9,
    NewElements = 12,
    GetElements = 13,
    DeleteElements = 14,
    NewObject = 18,
    GetObject = 19,
}

impl NftMessageType {
    const fn message_type(self) -> u16 {
        u16::from_be_bytes([NFNL_SUBSYS_NFTABLES, self as u8])
    }
}

/// Attributes of a table.
mod table {

    pub(crate) const NAME: u16 = 1;
    pub(crate) const FLAGS: u16 = 2;
    pub(crate) const HANDLE: u16 = 4;
}

/// Attributes of a chain.
mod chain {

    pub(crate) const TABLE: u16 = 1;
    pub(crate) const NAME: u16 = 3;
    pub(crate) const HOOK: u16 = 4;
    pub(crate) const POLICY: u16 = 5;
    pub(crate) const USE: u16 = 6;
    pub(crate) const TYPE: u16 = 7;
}

/// Attributes of a stateful object, such as a counter.
mod object {

    pub(crate) const TABLE: u16 = 1;
    pub(crate) const NAME: u16 = 2;
    pub(crate) const TYPE: u16 = 3;
    pub(crate) const DATA: u16 = 4;
}

/// Attributes of a list of elements.
mod elements {

    pub(crate) const TABLE: u16 = 1;
    pub(crate) const SET: u16 = 2;
    pub(crate) const LIST: u16 = 3;
}

// Batches: changes that the kernel applies in one transaction.

/// `NFNL_MSG_BATCH_BEGIN` and `NFNL_MSG_BATCH_END`.
const NFNL_MSG_BATCH_BEGIN: u16 = 16;
const NFNL_MSG_BATCH_END: u16 = 17;
/// Maximum number of elements in one message: each has up to 40 bytes, and the list must fit into one attribute (64
/// KiB).
const MAX_ELEMENTS_PER_MESSAGE: usize = 1_000;

/// Hook of a chain (`enum nf_dev_hooks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hook {
    /// Received frames, right after the driver.
    Ingress = 0,
    /// Frames to be sent, before the queue of the device (Linux 5.16 and later).
    Egress = 1,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Request {
    family: TableFamily,
    kind: NftMessageType,
    flags: u16,
    attributes: Attributes,
}

/// Numbers of rules, by family and name of their chain.
pub type RuleCounts = BTreeMap<(TableFamily, String), u32>;

/// Transaction. Requests are added for one family, by default `netdev`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batch {
    family: TableFamily,
    requests: Vec<Request>,
}

impl Batch {
    /// Creates an empty transaction.
    #[must_use]
    pub const fn new(family: TableFamily) -> Self {
        Self { family, requests: Vec::new() }
    }

    /// Adds a table; no effect if it exists.
    #[must_use]
    pub fn add_table(self, name: &str) -> Self {
        let attributes = Attributes::default().string(table::NAME, name).be32(table::FLAGS, 0);
        self.push_request(NftMessageType::NewTable, 0, attributes)
    }

    /// Deletes a table; a missing one is no error.
    #[must_use]
    pub fn delete_table_if_present(self, name: &str) -> Self {
        self.add_table(name).delete_table(name)
    }

    /// Appends the requests of `other`, which may be of another family.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.requests.extend(other.requests);
        self
    }

    /// Deletes the table with all its contents; the batch fails with ENOENT if there is no such table.
    #[must_use]
    pub fn delete_table(self, name: &str) -> Self {
        self.push_request(
            NftMessageType::DeleteTable,
            0,
            Attributes::default().string(table::NAME, name),
        )
    }

    /// Deletes the table with this handle; otherwise like [`Batch::delete_table`].
    #[must_use]
    pub fn delete_table_by_handle(self, handle: u64) -> Self {
        self.push_request(
            NftMessageType::DeleteTable,
            0,
            Attributes::default().be64(table::HANDLE, handle),
        )
    }

    /// Adds `set` to `table`. `lifetime` is that of elements that rules add; `None` for other sets.
    #[must_use]
    pub fn add_set(
        self,
        table: &str,
        set: &Set<impl AsRef<str>>,
        lifetime: Option<Duration>,
    ) -> Self {
        // NFT_SET_EVAL allows rules to add elements, NFT_SET_TIMEOUT allows elements to expire.
        let (eval, timeout) = (0x20, 0x10);
        let (key_type, key_length) = set.key.type_and_length();
        let flags = match set.lifetime {
            ElementLifetime::SharedTimeout { .. } => eval | timeout,
            ElementLifetime::TimeoutPerElement => timeout,
            ElementLifetime::Permanent => 0,
        };
        let named =
            Attributes::default().string(1, table).string(2, set.name.as_ref()).be32(3, flags);
        let keyed = named.be32(4, key_type).be32(5, key_length).be32(10, set.id);
        let timed = match (set.lifetime, lifetime) {
            (ElementLifetime::SharedTimeout { size }, Some(lifetime)) => keyed
                .nested(9, Attributes::default().be32(1, size))
                .be64(11, to_milliseconds(lifetime)),
            _ => keyed,
        };
        self.push_request(
            NftMessageType::NewSet,
            NLM_F_CREATE,
            timed.bytes(13, &set.key.userdata()),
        )
    }

    /// Adds `map`, whose values are hardware addresses, with `entries` that expire after `lifetime`.
    pub(crate) fn add_mac_map(
        self,
        table: &str,
        map: &Set,
        entries: &[(Element, MacAddress)],
        lifetime: Duration,
    ) -> Self {
        let named = || Attributes::default().string(1, table).string(2, map.name);
        let (key_type, key_length) = map.key.type_and_length();
        // Integers of six bytes.
        let (data_type, data_length) = (4, 6);
        // NFT_SET_MAP and NFT_SET_TIMEOUT.
        let typed = named()
            .be32(3, 0x8 | 0x10)
            .be32(4, key_type)
            .be32(5, key_length)
            .be32(6, data_type)
            .be32(7, data_length);
        let batch = self.push_request(
            NftMessageType::NewSet,
            NLM_F_CREATE,
            typed.be32(10, map.id).bytes(13, &map.key.mac_map_userdata()),
        );
        let value = |octets: &[u8]| Attributes::default().bytes(1, octets);
        entries.chunks(MAX_ELEMENTS_PER_MESSAGE / 2).fold(batch, |batch, chunk| {
            let list = chunk.iter().fold(Attributes::default(), |list, (Element(key), mac)| {
                let entry = Attributes::default().be64(4, to_milliseconds(lifetime));
                list.nested(
                    NFTA_LIST_ELEM,
                    entry.nested(1, value(key)).nested(2, value(&mac.octets())),
                )
            });
            batch.push_request(
                NftMessageType::NewElements,
                NLM_F_CREATE,
                named().be32(4, map.id).nested(3, list),
            )
        })
    }

    /// Adds the chain `name`, which filters all frames of `device` in one direction; its policy is accept.
    #[must_use]
    pub fn add_chain(self, table: &str, name: &str, hook: Hook, device: &str) -> Self {
        // Priority 0 is "filter" in `nft`; policy 1 is NF_ACCEPT.
        let hook = Attributes::default().be32(1, hook as u32).be32(2, 0).string(3, device);
        let named = Attributes::default().string(chain::TABLE, table).string(chain::NAME, name);
        let typed = named.string(chain::TYPE, "filter").be32(chain::POLICY, 1);
        self.push_request(NftMessageType::NewChain, NLM_F_CREATE, typed.nested(chain::HOOK, hook))
    }

    /// Adds a chain that rules go to.
    pub(crate) fn add_regular_chain(self, table: &str, name: &str) -> Self {
        let named = Attributes::default().string(chain::TABLE, table).string(chain::NAME, name);
        self.push_request(NftMessageType::NewChain, NLM_F_CREATE, named)
    }

    /// Adds a chain that filters all received IP packets before they are routed; its policy is accept.
    pub(crate) fn add_prerouting_chain(self, table: &str, name: &str, priority: i32) -> Self {
        // Hook 0 is NF_INET_PRE_ROUTING.
        self.add_ip_chain(table, name, "filter", 0, priority)
    }

    /// Adds a chain that translates addresses at `hook` (`enum nf_inet_hooks`).
    pub(crate) fn add_nat_chain(self, table: &str, name: &str, hook: u32, priority: i32) -> Self {
        self.add_ip_chain(table, name, "nat", hook, priority)
    }

    pub(crate) fn add_ip_chain(
        self,
        table: &str,
        name: &str,
        kind: &str,
        hook: u32,
        priority: i32,
    ) -> Self {
        let hook = Attributes::default().be32(1, hook).be32(2, priority.cast_unsigned());
        let named = Attributes::default().string(chain::TABLE, table).string(chain::NAME, name);
        let typed = named.string(chain::TYPE, kind).be32(chain::POLICY, 1);
        self.push_request(NftMessageType::NewChain, NLM_F_CREATE, typed.nested(chain::HOOK, hook))
    }

    /// Adds a named counter.
    pub(crate) fn add_counter(self, table: &str, name: &str) -> Self {
        let named = Attributes::default().string(object::TABLE, table).string(object::NAME, name);
        let counter = named
            .be32(object::TYPE, NFT_OBJECT_COUNTER)
            .nested(object::DATA, Attributes::default());
        self.push_request(NftMessageType::NewObject, NLM_F_CREATE, counter)
    }

    /// Appends a rule to `chain`.
    #[must_use]
    pub fn add_rule(self, table: &str, chain: &str, expressions: &[Expression]) -> Self {
        let named = Attributes::default().string(1, table).string(2, chain);
        let attributes = named.nested(4, encode_expressions(expressions));
        self.push_request(NftMessageType::NewRule, NLM_F_CREATE | NLM_F_APPEND, attributes)
    }

    /// Adds `elements` to `set`, each with the lifetime `time`, or without expiry if it is `None`.
    ///
    /// Before Linux 6.12, an element that exists keeps its old lifetime.
    #[must_use]
    pub fn add_elements(
        self,
        table: &str,
        set: &Set<impl AsRef<str>>,
        elements: &[Element],
        lifetime: Option<Duration>,
    ) -> Self {
        elements.chunks(MAX_ELEMENTS_PER_MESSAGE).fold(self, |batch, chunk| {
            let named =
                Attributes::default().string(1, table).string(2, set.name.as_ref()).be32(4, set.id);
            batch.push_request(
                NftMessageType::NewElements,
                NLM_F_CREATE,
                named.nested(3, encode_elements(chunk, lifetime)),
            )
        })
    }

    /// Deletes `elements` from `set`; the batch fails with ENOENT if one of them does not exist.
    #[must_use]
    pub fn delete_elements(self, table: &str, set: &Set, elements: &[Element]) -> Self {
        elements.chunks(MAX_ELEMENTS_PER_MESSAGE).fold(self, |batch, chunk| {
            let named = Attributes::default().string(1, table).string(2, set.name);
            batch.push_request(
                NftMessageType::DeleteElements,
                0,
                named.nested(3, encode_elements(chunk, None)),
            )
        })
    }

    /// Deletes all elements of `set`.
    pub(crate) fn flush_set(self, table: &str, set: &Set) -> Self {
        let named = Attributes::default().string(1, table).string(2, set.name);
        self.push_request(NftMessageType::DeleteElements, 0, named)
    }

    /// Returns the number of rules that it adds to each chain, by family and name.
    #[must_use]
    pub fn rule_counts(&self) -> RuleCounts {
        let mut counts = RuleCounts::new();
        for request in self.requests.iter().filter(|it| it.kind == NftMessageType::NewRule) {
            let name = nested_attribute(request.attributes.as_bytes(), &[2]).unwrap_or_default();
            let name = String::from_utf8_lossy(name).trim_end_matches('\0').to_owned();
            let count = counts.entry((request.family, name)).or_default();
            *count = count.saturating_add(1);
        }
        counts
    }

    /// Returns whether there are no requests.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Sequence number of the acknowledgement for the whole batch, if it is encoded with `first`.
    #[must_use]
    pub fn last_sequence(&self, first_sequence: u32) -> u32 {
        first_sequence.wrapping_add(u32::try_from(self.requests.len()).unwrap_or(u32::MAX))
    }

    /// Encodes the datagram. BATCH_BEGIN has the sequence number `first`, the requests follow. Only the last request
    /// asks for an acknowledgement; errors are reported for every request.
    #[must_use]
    pub fn encode(&self, first_sequence: u32) -> Vec<u8> {
        let mut octets = self.encode_check(first_sequence);
        let sequence = self.last_sequence(first_sequence).wrapping_add(1);
        octets.extend(batch_marker(NFNL_MSG_BATCH_END, sequence));
        octets
    }

    /// The same without BATCH_END, as `nft --check` sends it: the kernel answers every request, and applies none.
    #[must_use]
    pub fn encode_check(&self, first_sequence: u32) -> Vec<u8> {
        let mut octets = batch_marker(NFNL_MSG_BATCH_BEGIN, first_sequence);
        let last = self.last_sequence(first_sequence);
        let mut sequence = first_sequence;
        for request in &self.requests {
            sequence = sequence.wrapping_add(1);
            let ack = if sequence == last { NLM_F_ACK } else { 0 };
            let (kind, flags) = (request.kind.message_type(), NLM_F_REQUEST | request.flags | ack);
            let attributes = request.attributes.as_bytes();
            octets.extend(encode_message(
                kind,
                flags,
                sequence,
                &[request.family as u8, 0, 0, 0],
                attributes,
            ));
        }
        octets
    }

    fn push_request(mut self, kind: NftMessageType, flags: u16, attributes: Attributes) -> Self {
        self.requests.push(Request { family: self.family, kind, flags, attributes });
        self
    }
}

fn batch_marker(kind: u16, sequence: u32) -> Vec<u8> {
    let [high, low] = u16::from(NFNL_SUBSYS_NFTABLES).to_be_bytes();
    encode_message(kind, NLM_F_REQUEST, sequence, &[0, 0, high, low], &[])
}

/// Encodes `elements` as the value of `NFTA_SET_ELEM_LIST_ELEMENTS`, numbered like `nft` does.
fn encode_elements(elements: &[Element], lifetime: Option<Duration>) -> Attributes {
    (1..).zip(elements).fold(Attributes::default(), |encoded, (number, Element(octets))| {
        let value = Attributes::default().bytes(1, octets);
        let timed = lifetime.map_or_else(Attributes::default, |lifetime| {
            Attributes::default().be64(4, to_milliseconds(lifetime))
        });
        encoded.nested(number, timed.nested(1, value))
    })
}

/// Converts to milliseconds; at least 1, because 0 means no expiry.
fn to_milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX).max(1)
}

// Expressions, of which rules consist (`enum nft_*_attributes` of linux/netfilter/nf_tables.h).
//
// Expressions are evaluated in order. Each one loads data into the shared register, at its start or at an offset, or
// tests the data; if a test fails, the rule does not match.

/// Register that all expressions share (`NFT_REG_1`, 16 bytes; the next one is adjacent).
const NFT_REG_1: u32 = 1;
/// The same register, numbered in units of 4 bytes (`NFT_REG32_00`).
const NFT_REG32_00: u32 = 8;
/// `NFT_REG_VERDICT`.
const NFT_REG_VERDICT: u32 = 0;

/// `NFTA_LIST_ELEM`.
const NFTA_LIST_ELEM: u16 = 1;
/// `NFTA_EXPR_NAME` and `NFTA_EXPR_DATA`.
const NFTA_EXPR_NAME: u16 = 1;
const NFTA_EXPR_DATA: u16 = 2;

/// Metadata of a packet (`enum nft_meta_keys`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaKey {
    /// EtherType, two bytes.
    Protocol = 1,
    /// Priority, as the sending socket has it; four bytes in host order.
    Priority = 2,
    /// Index of the input interface, four bytes in host order.
    InputInterface = 4,
    /// Index of the output interface, four bytes in host order.
    OutputInterface = 5,
    /// Hardware type of the input interface, two bytes in host order.
    InputType = 8,
    /// Protocol of the transport header, behind all IPv6 extension headers; one byte.
    Transport = 16,
    /// Whether the frame is for this host, for another one, or for many; one byte.
    PacketType = 19,
}

/// Base for offsets into a packet (`enum nft_payload_bases`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderBase {
    /// Start of the Ethernet header.
    Link = 0,
    /// Start of the network header.
    Network = 1,
    /// Start of the transport header, behind all IPv6 extension headers.
    Transport = 2,
}

/// Expression of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expression {
    /// Loads metadata.
    MetaKey(MetaKey),
    /// Loads `length` bytes of the packet; does not match if the packet is shorter.
    Payload {
        /// Header that `offset` is relative to.
        base: HeaderBase,
        /// Offset of the first byte.
        offset: u8,
        /// Number of bytes, at most 16.
        length: u8,
    },
    /// Loads `length` bytes of an IPv6 extension header; does not match if there is no such header.
    ExtensionHeader {
        /// Type of the header, as in the Next Header field before it.
        header: u8,
        /// Offset of the first byte in the header.
        offset: u8,
        /// Number of bytes, at most 16.
        length: u8,
    },
    /// Executes `load`, but stores the data at `offset` in the register, behind data that was loaded before.
    AtRegisterOffset {
        /// Offset in bytes, a multiple of 4; data of less than 4 bytes occupies 4.
        offset: u32,
        /// Expression that loads the data.
        load: Box<Self>,
    },
    /// Loads this data, at most 16 bytes.
    Immediate(Vec<u8>),
    /// Applies a bit mask of the same length to the loaded data.
    Mask(Vec<u8>),
    /// Matches if the loaded data is equal to this.
    Equal(Vec<u8>),
    /// Matches if the loaded data differs from this.
    NotEqual(Vec<u8>),
    /// Matches if the loaded data is in the set.
    InSet(&'static Set),
    /// Matches if the loaded data is not in the set.
    NotInSet(&'static Set),
    /// Adds the loaded data to the set, or restarts the lifetime of that element.
    Update(&'static Set),
    /// Removes the loaded data from the set.
    Remove(&'static Set),
    /// Matches if the loaded data is in the set of this name.
    InNamedSet(String),
    /// Matches if the loaded byte is less than this.
    Less(u8),
    /// Matches if the loaded byte is greater than this.
    Greater(u8),
    /// Loads the state of the tracked connection, four bytes in host order with one bit set.
    ConntrackState,
    /// Loads the destination port that the client of the tracked connection has used.
    ConntrackClientPort,
    /// Loads the port that the tracked connection is translated to.
    ConntrackServerPort,
    /// Writes the loaded data into the packet.
    Write {
        /// Header that `offset` is relative to.
        base: HeaderBase,
        /// Offset of the first byte.
        offset: u8,
        /// Number of bytes.
        length: u8,
        /// Whether the checksum of the transport header is updated as for a field of its pseudo header. No other is updated.
        in_pseudo_header: bool,
    },
    /// Writes the loaded byte into the network header.
    WriteHeaderByte {
        /// Offset of the byte; it has to be even if there is a checksum.
        offset: u8,
        /// Offset of the checksum of the header, which is updated.
        checksum: Option<u8>,
    },
    /// Replaces the loaded data by its value in the map; does not match if there is none.
    LookUp(&'static Set),
    /// Writes the loaded hardware address into the packet.
    WriteMac {
        /// Header that the offsets are relative to.
        base: HeaderBase,
        /// Offset of the address.
        offset: u8,
        /// Offset of a checksum, which is updated.
        checksum: Option<u8>,
    },
    /// Sets metadata to the loaded data.
    SetMeta(MetaKey),
    /// Matches the packets beyond this number a second.
    OverRate(u32),
    /// Counts the packet in the counter of this name.
    Count(String),
    /// Sends a copy of the packet to the loaded address, on the interface whose index was loaded at offset 16.
    Duplicate,
    /// Loads the route type of the destination address (`RTN_*`), four bytes in host order.
    DestinationType,
    /// Translates the destination to the loaded address, and to the port that was loaded at offset 16.
    Dnat(TableFamily),
    /// Continues in the chain of this name, and does not return.
    Goto(String),
    /// Drops the packet, and answers with a TCP reset.
    RejectWithReset,
    /// Drops the packet.
    Drop,
    /// Accepts the packet; no further rule of this chain is evaluated.
    Accept,
}

/// Matches IP packets of `protocol` to `destination`.
pub(crate) fn match_destination(protocol: u8, destination: SocketAddr) -> Vec<Expression> {
    let Element(address) = Element::from_address(destination.ip());
    vec![
        destination_address(Family::of(destination.ip())),
        Expression::Equal(address),
        Expression::MetaKey(MetaKey::Transport),
        Expression::Equal(vec![protocol]),
        payload(HeaderBase::Transport, 2, 2),
        Expression::Equal(destination.port().to_be_bytes().to_vec()),
    ]
}

pub(crate) const fn destination_address(family: Family) -> Expression {
    match family {
        Family::V4 => payload(HeaderBase::Network, 16, 4),
        Family::V6 => payload(HeaderBase::Network, 24, 16),
    }
}

pub(crate) const fn payload(base: HeaderBase, offset: u8, length: u8) -> Expression {
    Expression::Payload { base, offset, length }
}

/// Encodes the expressions of a rule as the value of `NFTA_RULE_EXPRESSIONS`.
fn encode_expressions(expressions: &[Expression]) -> Attributes {
    expressions.iter().fold(Attributes::default(), |encoded, expression| {
        let (name, data) = expression.encode();
        let nested =
            Attributes::default().string(NFTA_EXPR_NAME, name).nested(NFTA_EXPR_DATA, data);
        encoded.nested(NFTA_LIST_ELEM, nested)
    })
}

impl Expression {
    /// Returns the kernel's name of the expression, and its attributes.
    fn encode(&self) -> (&'static str, Attributes) {
        self.encode_with_register(NFT_REG_1)
    }

    /// Like [`Self::encode`], with `register` as the destination of loads.
    fn encode_with_register(&self, register: u32) -> (&'static str, Attributes) {
        let empty = Attributes::default();
        match self {
            Self::MetaKey(key) => ("meta", empty.be32(2, *key as u32).be32(1, register)),
            Self::Payload { base, offset, length } => {
                let attributes = empty.be32(1, register).be32(2, *base as u32);
                ("payload", attributes.be32(3, u32::from(*offset)).be32(4, u32::from(*length)))
            }
            Self::ExtensionHeader { header, offset, length } => {
                let attributes = empty.be32(1, register).bytes(2, &[*header]);
                let attributes = attributes.be32(3, u32::from(*offset)).be32(4, u32::from(*length));
                // Operation 0 is NFT_EXTHDR_OP_IPV6; no flags.
                ("exthdr", attributes.be32(6, 0).be32(5, 0))
            }
            Self::AtRegisterOffset { offset, load } => {
                load.encode_with_register(register_at(*offset))
            }
            Self::Immediate(octets) => {
                let value = Attributes::default().bytes(1, octets);
                ("immediate", empty.be32(1, register).nested(2, value))
            }
            Self::Mask(mask) => ("bitwise", encode_bitwise(mask)),
            // NFT_CMP_EQ and NFT_CMP_NEQ.
            Self::Equal(octets) => ("cmp", encode_cmp(0, octets)),
            Self::NotEqual(octets) => ("cmp", encode_cmp(1, octets)),
            Self::InSet(set) => ("lookup", encode_lookup(set)),
            // NFT_LOOKUP_F_INV.
            Self::NotInSet(set) => ("lookup", encode_lookup(set).be32(5, 1)),
            // NFT_DYNSET_OP_UPDATE and NFT_DYNSET_OP_DELETE.
            Self::Update(set) => ("dynset", encode_dynset(1, set)),
            Self::Remove(set) => ("dynset", encode_dynset(2, set)),
            Self::InNamedSet(name) => ("lookup", empty.be32(2, NFT_REG_1).string(1, name)),
            // NFT_CMP_LT and NFT_CMP_GT.
            Self::Less(octet) => ("cmp", encode_cmp(2, &[*octet])),
            Self::Greater(octet) => ("cmp", encode_cmp(4, &[*octet])),
            // Key 0 is NFT_CT_STATE.
            Self::ConntrackState => ("ct", empty.be32(2, 0).be32(1, register)),
            // NFT_CT_PROTO_DST of the original direction, and NFT_CT_PROTO_SRC of the reply.
            Self::ConntrackClientPort => ("ct", empty.be32(2, 12).be32(1, register).bytes(3, &[0])),
            Self::ConntrackServerPort => ("ct", empty.be32(2, 11).be32(1, register).bytes(3, &[1])),
            Self::Write { base, offset, length, in_pseudo_header } => {
                let write = encode_write(*base, *offset, u32::from(*length), None);
                // NFT_PAYLOAD_L4CSUM_PSEUDOHDR.
                ("payload", write.be32(8, u32::from(*in_pseudo_header)))
            }
            Self::WriteHeaderByte { offset, checksum } => {
                ("payload", encode_write(HeaderBase::Network, *offset, 1, *checksum))
            }
            Self::WriteMac { base, offset, checksum } => {
                ("payload", encode_write(*base, *offset, 6, *checksum))
            }
            Self::LookUp(map) => ("lookup", encode_lookup(map).be32(3, NFT_REG_1)),
            Self::SetMeta(key) => ("meta", empty.be32(2, *key as u32).be32(3, NFT_REG_1)),
            Self::OverRate(rate) => {
                let per_second = empty.be64(1, u64::from(*rate)).be64(2, 1).be32(3, rate / 2);
                // NFT_LIMIT_PKTS and NFT_LIMIT_F_INV.
                ("limit", per_second.be32(4, 0).be32(5, 1))
            }
            Self::Count(name) => ("objref", empty.be32(1, NFT_OBJECT_COUNTER).string(2, name)),
            Self::Duplicate => ("dup", empty.be32(1, NFT_REG_1).be32(2, register_at(16))),
            // NFT_FIB_RESULT_ADDRTYPE and NFTA_FIB_F_DADDR.
            Self::DestinationType => ("fib", empty.be32(1, register).be32(2, 3).be32(3, 2)),
            Self::Dnat(family) => {
                // NFT_NAT_DNAT and NF_NAT_RANGE_PROTO_SPECIFIED.
                let address = empty.be32(1, 1).be32(2, *family as u32).be32(3, NFT_REG_1);
                ("nat", address.be32(5, register_at(16)).be32(7, 2))
            }
            // NFT_GOTO.
            Self::Goto(chain) => ("immediate", encode_verdict(-4, Some(chain))),
            // NFT_REJECT_TCP_RST.
            Self::RejectWithReset => ("reject", empty.be32(1, 1)),
            // NF_DROP and NF_ACCEPT.
            Self::Drop => ("immediate", encode_verdict(0, None)),
            Self::Accept => ("immediate", encode_verdict(1, None)),
        }
    }
}

/// Returns the register at this offset in bytes, numbered like `nft` does.
const fn register_at(offset: u32) -> u32 {
    if offset.is_multiple_of(16) {
        NFT_REG_1.saturating_add(offset / 16)
    } else {
        NFT_REG32_00.saturating_add(offset / 4)
    }
}

fn encode_write(base: HeaderBase, offset: u8, length: u32, checksum: Option<u8>) -> Attributes {
    let source = Attributes::default().be32(5, NFT_REG_1).be32(2, base as u32);
    let place = source.be32(3, offset.into()).be32(4, length);
    // NFT_PAYLOAD_CSUM_NONE or NFT_PAYLOAD_CSUM_INET.
    place.be32(6, checksum.is_some().into()).be32(7, checksum.unwrap_or(0).into())
}

fn encode_cmp(operation: u32, octets: &[u8]) -> Attributes {
    let value = Attributes::default().bytes(1, octets);
    Attributes::default().be32(1, NFT_REG_1).be32(2, operation).nested(3, value)
}

/// Operation 0 is NFT_BITWISE_MASK_XOR, here with an XOR value of zero.
fn encode_bitwise(mask: &[u8]) -> Attributes {
    let length = u32::try_from(mask.len()).unwrap_or(u32::MAX);
    let registers = Attributes::default().be32(1, NFT_REG_1).be32(2, NFT_REG_1);
    let attributes = registers.be32(6, 0).be32(3, length);
    let attributes = attributes.nested(4, Attributes::default().bytes(1, mask));
    attributes.nested(5, Attributes::default().bytes(1, &vec![0; mask.len()]))
}

fn encode_verdict(code: i32, chain: Option<&str>) -> Attributes {
    let mut code = Attributes::default().be32(1, code.cast_unsigned());
    if let Some(chain) = chain {
        code = code.string(2, chain);
    }
    Attributes::default().be32(1, NFT_REG_VERDICT).nested(2, Attributes::default().nested(2, code))
}

fn encode_dynset(operation: u32, set: &Set) -> Attributes {
    let operation = Attributes::default().be32(4, NFT_REG_1).be32(3, operation);
    operation.string(1, set.name).be32(2, set.id)
}

fn encode_lookup(set: &Set) -> Attributes {
    Attributes::default().be32(2, NFT_REG_1).string(1, set.name).be32(4, set.id)
}

// Sets, which rules look up and update.

/// Key type of a set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyType {
    /// Interface indexes, in host order.
    InterfaceIndex,
    /// Hardware addresses.
    Mac,
    /// IPv4 addresses.
    Ipv4,
    /// IPv6 addresses.
    Ipv6,
    /// IPv6 addresses that `nft` takes for numbers, because not all its versions have a name for the field that they are in.
    RawIpv6,
    /// IPv4 addresses with protocol (`inet_proto` in `nft`) and port.
    Ipv4Port,
    /// IPv6 addresses with protocol and port.
    Ipv6Port,
}

impl KeyType {
    /// Returns the type number that `nft` uses, and the length in bytes. A concatenated type has six bits of the number
    /// and a multiple of four bytes for each part.
    const fn type_and_length(self) -> (u32, u32) {
        match self {
            Self::InterfaceIndex => (20, 4),
            Self::Mac => (9, 6),
            Self::Ipv4 => (7, 4),
            Self::Ipv6 => (8, 16),
            Self::RawIpv6 => (4, 16),
            Self::Ipv4Port => (7 << 12 | 12 << 6 | 13, 12),
            Self::Ipv6Port => (8 << 12 | 12 << 6 | 13, 24),
        }
    }

    /// User data that makes `nft list` print `typeof ip saddr : @ll,48,48`. It has no names for the fields that the values are
    /// written to, and would not read its own listing again with the type `ether_addr`.
    fn mac_map_userdata(self) -> Vec<u8> {
        let source_address = if self == Self::Ipv4 { [12, 11] } else { [13, 8] };
        let value = typeof_payload(4, &[0, 0, 1, 48, 48]);
        [userdata_numbers(&[2, 2]), typeof_payload(3, &source_address), value].concat()
    }

    /// User data that only `nft list` evaluates: the byte order of keys (0 for concatenations, 1 for host order, 2 for
    /// network order) as type, length and a number in host order; for concatenations also that the key is one.
    fn userdata(self) -> Vec<u8> {
        let (byte_order, more): (u32, &[u8]) = match self {
            Self::RawIpv6 => {
                return [userdata_numbers(&[2]), typeof_payload(3, &[0, 0, 3, 64, 128])].concat();
            }
            Self::InterfaceIndex => (1, &[]),
            Self::Mac | Self::Ipv4 | Self::Ipv6 => (2, &[]),
            Self::Ipv4Port | Self::Ipv6Port => (0, &[3, 8]),
        };
        let mut userdata = vec![0, 4];
        userdata.extend(byte_order.to_ne_bytes());
        userdata.extend(more);
        if !more.is_empty() {
            userdata.extend([0, 4]);
            userdata.extend(13_u32.to_ne_bytes());
            userdata.extend([1, 0]);
        }
        userdata
    }
}

/// Encodes numbers as user data of the types 0, 1 and so on.
fn userdata_numbers(values: &[u32]) -> Vec<u8> {
    let entry = |(kind, value): (u8, &u32)| [kind, 4].into_iter().chain(value.to_ne_bytes());
    (0..).zip(values).flat_map(entry).collect()
}

/// Encodes `typeof` for the key (`kind` 3) or the value (4) of a set. `fields` are protocol and field, or zeros and then header,
/// offset and length.
fn typeof_payload(kind: u8, fields: &[u32]) -> Vec<u8> {
    let nested = |kind, inner: Vec<u8>| {
        [vec![kind, u8::try_from(inner.len()).unwrap_or_default()], inner].concat()
    };
    // 7 is a payload expression.
    nested(kind, [userdata_numbers(&[7]), nested(1, userdata_numbers(fields))].concat())
}

/// Set of a table.
#[derive(Debug, PartialEq, Eq)]
pub struct Set<Name = &'static str> {
    /// Name of the set in its table.
    pub name: Name,
    /// ID by which other requests of the same batch refer to the set.
    pub id: u32,
    /// Key type.
    pub key: KeyType,
    /// Lifetime of its elements.
    pub lifetime: ElementLifetime,
}

/// Lifetime of the elements of a set; it also determines if rules or batches add them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElementLifetime {
    /// Rules add elements, which all have the same lifetime.
    SharedTimeout {
        /// Maximum number of elements.
        size: u32,
    },
    /// Batches add elements, each with a lifetime of its own.
    TimeoutPerElement,
    /// Batches add elements, which do not expire.
    Permanent,
}

/// Element of a set, encoded for its [`KeyType`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Element(pub(crate) Vec<u8>);

impl Element {
    /// Creates an element from an address.
    #[must_use]
    pub fn from_address(ip: IpAddr) -> Self {
        Self(match ip {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        })
    }

    /// Creates an element from the index of an interface.
    #[must_use]
    pub fn from_interface_index(index: u32) -> Self {
        Self(index.to_ne_bytes().to_vec())
    }

    /// Creates an element from address, protocol number and port, each padded to a multiple of four bytes.
    #[must_use]
    pub fn with_port(ip: IpAddr, protocol: u8, with_port: u16) -> Self {
        let Self(mut octets) = Self::from_address(ip);
        let [high, low] = with_port.to_be_bytes();
        octets.extend([protocol, 0, 0, 0, high, low, 0, 0]);
        Self(octets)
    }
}

// Names of our nftables tables.

/// Purpose of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableKind {
    /// [`self_fencing`].
    Fence,
    /// [`port_filter`].
    PortFilter,
    /// [`forwarding`].
    ForwardingA,
    /// The same; the two replace each other in turns.
    ForwardingB,
    /// [`mac_translation`].
    MacTranslation,
    /// [`redirect`].
    Redirect,
    /// [`connection_counters`].
    ConnectionCounters,
}

impl TableKind {
    /// Common prefix of the names of all such tables; no prefix is the start of another.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Fence => "kube-vip-",
            Self::PortFilter => "kube-vip.ports-",
            Self::MacTranslation => "kube-vip.macs-",
            // 0.2.0 has "kube-vip.redirect-", and cannot replace a table that has no owner.
            Self::Redirect => "kube-vip.nat-",
            Self::ConnectionCounters => "kube-vip.counters-",
            Self::ForwardingA => "kube-vip.forward.a-",
            Self::ForwardingB => "kube-vip.forward.b-",
        }
    }
}

/// Separates instance and interface; it cannot occur in interface names.
const SEPARATOR: char = '/';
/// Maximum length of a table name and of an interface name in the kernel, without the NUL.
const MAX_TABLE_NAME: usize = 255;
const MAX_INTERFACE_NAME: usize = 15;

/// Name of a table, unique for its kind, the instance of this program and the interface, so that two instances on a
/// node do not touch each other's tables.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    pub(crate) table: String,
    pub(crate) interface: String,
}

/// Error of [`TableName::new`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TableNameError {
    /// Not a valid interface name.
    #[error("{0:?} is not a valid interface name")]
    Interface(String),
    /// The instance name is empty, too long, or contains a NUL.
    #[error("instance name {0:?} cannot be used in an nftables table name")]
    Instance(String),
}

impl TableName {
    /// Creates the name of the table of `instance` on `link`.
    ///
    /// # Errors
    /// [`TableNameError`] if the kernel would reject the name.
    pub fn new(kind: TableKind, instance: &str, interface: &str) -> Result<Self, TableNameError> {
        let is_invalid = |c: char| c == SEPARATOR || c == '\0' || c.is_whitespace();
        if interface.is_empty()
            || interface.len() > MAX_INTERFACE_NAME
            || interface.contains(is_invalid)
        {
            return Err(TableNameError::Interface(interface.to_owned()));
        }
        let table = format!("{}{instance}{SEPARATOR}{interface}", kind.prefix());
        if instance.is_empty() || table.len() > MAX_TABLE_NAME || instance.contains('\0') {
            return Err(TableNameError::Instance(instance.to_owned()));
        }
        Ok(Self { table, interface: interface.to_owned() })
    }

    /// Parses the name of an existing table; `None` if it belongs to another instance or program, or has another
    /// purpose.
    #[must_use]
    pub fn parse(kind: TableKind, instance: &str, table: &str) -> Option<Self> {
        let rest = table.strip_prefix(kind.prefix())?.strip_prefix(instance)?;
        Self::new(kind, instance, rest.strip_prefix(SEPARATOR)?).ok()
    }

    /// Name of the table.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Interface that the table is attached to.
    #[must_use]
    pub fn interface(&self) -> &str {
        &self.interface
    }
}

impl Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.table)
    }
}

#[cfg(test)]
mod tests;
