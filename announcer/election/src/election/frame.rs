//! Wire format of hellos, by which the nodes on a segment agree on the owner of each VIP group.
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                     Magic: "kube-vip" ...                     |
//! +                                                               +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Version (1)  |CPA|SvA|B F E S|    Health     |     Kind      |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                                                               |
//! +                            Boot ID                            +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                                                               |
//! +                           Sequence                            +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                   Interval, in milliseconds                   |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                   Number of VIP groups owned                  |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                                                               |
//! +                Candidate for: group of Services               +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                                                               |
//! +           Candidate for: group of the control plane           +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |Node name len. |Instance length|   MACs (16)   | Members (64)  |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Statements   |Statement len. |       Node name ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Instance name ...  MACs (6 bytes each) ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Members (8 bytes each) ...  Statements (25 bytes each) ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                 Answer time, in milliseconds                  |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Type (1)     |  Length (62)  |  Forwarding, if any ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Type (2)     |    Length     |  Candidacies, if any ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Fields of later versions ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  HMAC-SHA256 over all before it, 32 bytes, if S is set        |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//!
//! Statement: VIP group ID, epoch, successor (8 bytes each; the successor is zero if there is none) and state (1 byte):
//! 1 taking over, 2 owner, 3 handing over to the successor, 4 released, 5 not the owner, knows the epoch.
//! Kind: 0 regular, 1 solicit (all members reply at once), 2 goodbye.
//! ```
//!
//! A later version may only append to a statement or to the message, or assign a meaning to an unused number; older
//! versions skip what they do not know. An incompatible format would have another magic. The type 3 is reserved: nodes of
//! 0.8.0 send a field with it, which nobody acts on.

mod candidacies;
mod forwarding;
pub mod headers;

use crate::model::hello::{
    BootId, CandidateGroups, Epoch, GroupId, Hello, HelloKind, ReportedState, STATEMENTS_PER_HELLO,
    Sender, SenderId, Statement,
};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::{Access, NodeHealth, NodeHealthByRole, NodeName};

/// First bytes of a hello, readable in a hex dump.
pub const MAGIC: [u8; 8] = *b"kube-vip";

/// Offset of the boot ID in the UDP payload of a hello.
pub const BOOT_ID_OFFSET: u8 = 12;

/// Maximum length of a hello in bytes; with its headers it fits the MTU of every Ethernet interface, also through a tunnel.
pub const MAX_HELLO_LENGTH: usize = 1_200;

/// Maximum number of hardware addresses in a hello.
pub const MAX_MACS: usize = 16;

/// Maximum number of members in a hello; fewer where names and statements leave less room, but never none.
pub const MAX_MEMBERS: usize = 64;

const VERSION: u8 = 1;
/// Flag: the hello ends with a signature.
const SIGNED_FLAG: u8 = 1;
/// Flag that every hello has. While a node of 0.8.0 hears one without it, that node gives Services with egress no group of their own.
const EGRESS_FLAG: u8 = 2;
/// Flag: [`Hello::fence_yields`].
const FENCE_FLAG: u8 = 4;
/// Flag: [`NodeHealthByRole::lacks_only_bgp`].
const ONLY_BGP_FLAG: u8 = 8;
/// Position among the flags of the two bits of [`NodeHealthByRole::services_access`].
const SERVICES_ACCESS_SHIFT: u8 = 4;
/// The same for [`NodeHealthByRole::control_plane_access`].
const CONTROL_PLANE_ACCESS_SHIFT: u8 = 6;
/// Length in bytes of the fixed part, before the first name.
const FIXED_LENGTH: usize = 58;
/// Length of the answer time in bytes, behind the statements.
const ANSWER_TIME_LENGTH: usize = 4;
/// Length of a statement in bytes.
const STATEMENT_LENGTH: u8 = 25;
/// Maximum length of a node name (RFC 1123 subdomain, as in Kubernetes), and of an instance name.
const MAX_NODE_NAME: usize = 253;
const MAX_INSTANCE_NAME: usize = 63;

// Decoder for hellos.

const FLAGS_OFFSET: usize = 9;
const COUNTS_OFFSET: usize = 52;

/// Error of [`decode`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeHelloError {
    /// The hello is truncated.
    #[error("hello is truncated at offset {offset}, in its {part}")]
    Short {
        /// Part that is incomplete.
        part: &'static str,
        /// Bytes received.
        offset: usize,
    },
    /// The payload is not a hello.
    #[error("not a hello: it does not start with \"kube-vip\"")]
    Magic,
    /// Version 0 does not exist.
    #[error("hello has invalid version 0")]
    Version,
    /// This node has a key, but the hello is not signed.
    #[error("hello is not signed; configure the same key on all nodes, or none")]
    Unsigned,
    /// The signature is invalid: another key, or the hello was modified.
    #[error("hello has an invalid signature; configure the same key on all nodes")]
    Signature,
    /// A list has too many elements, or its elements are too short.
    #[error("hello has an invalid number of {of}: {found} (offset {offset})")]
    Count {
        /// Kind of element.
        of: &'static str,
        /// Offset of the number.
        offset: usize,
        /// Number received.
        found: u8,
    },
    /// A name is empty or not printable.
    #[error("{part} name in the hello is empty or not printable ASCII (offset {offset})")]
    Name {
        /// Owner of the name: node or instance.
        part: &'static str,
        /// Offset of the name.
        offset: usize,
    },
}

/// Parses a UDP payload. With a `key`, the hello must have a valid signature; without one, a signature is ignored.
///
/// Statements whose kind is not known to this version are skipped. Boot ID and sequence are not checked here: the
/// caller rejects old and repeated hellos by them.
///
/// # Errors
/// [`DecodeHelloError`]: the whole hello must be ignored.
pub fn decode(octets: &[u8], key: Option<&HelloKey>) -> Result<Hello, DecodeHelloError> {
    let body = verify_signature(octets, key)?;
    let mut reader = ByteReader::new(body);
    let [.., flags]: [u8; FLAGS_OFFSET + 1] = reader.take("header")?;
    let [health, kind] = reader.take("header")?;
    let boot = BootId(u64::from_be_bytes(reader.take("header")?));
    let sequence = u64::from_be_bytes(reader.take("header")?);
    let interval = u32::from_be_bytes(reader.take("header")?);
    let owned = u32::from_be_bytes(reader.take("header")?);
    let services = parse_group_id(reader.take("header")?);
    let candidate_groups =
        CandidateGroups { services, control_plane: parse_group_id(reader.take("header")?) };
    let counts = reader.take("header")?;
    let [node, instance, macs, recent_senders, statements, statement_length] = counts;
    check_counts(counts)?;
    let node = parse_name("node", reader.offset(), reader.take_slice("node name", node)?)?;
    let instance =
        parse_name("instance", reader.offset(), reader.take_slice("instance name", instance)?)?;
    let macs = (0..macs)
        .map(|_| reader.take("hardware addresses").map(MacAddress::new))
        .collect::<Result<_, _>>()?;
    let recent_senders = (0..recent_senders)
        .map(|_| reader.take("members").map(|id| SenderId(u64::from_be_bytes(id))))
        .collect::<Result<_, _>>()?;
    let mut parsed_statements = Vec::new();
    for _ in 0..statements {
        let mut statement_reader =
            ByteReader::new(reader.take_slice("statements", statement_length)?);
        parsed_statements.extend(parse_statement(&mut statement_reader)?);
    }
    let answer_time = u32::from_be_bytes(reader.take("answer time")?);
    let advert = reader
        .take_field(forwarding::TYPE)
        .and_then(|mut value| forwarding::decode(&mut value).ok());
    let listed =
        reader.take_field(candidacies::TYPE).map(|mut value| candidacies::decode(&mut value));
    Ok(Hello {
        sender: Sender { node: NodeName(node), instance },
        process_start: boot,
        sequence,
        interval: Duration::from_millis(interval.into()),
        health: parse_health(health, flags),
        candidate_groups,
        kind: kind_from_u8(kind),
        macs,
        recent_senders,
        owned_count: owned,
        statements: parsed_statements,
        answer_time: Duration::from_millis(answer_time.into()),
        forwarding: advert.map(Box::new),
        candidacies: listed.unwrap_or_default(),
        fence_yields: flags & FENCE_FLAG != 0,
    })
}

/// Parses a group ID; zero means none.
fn parse_group_id(octets: [u8; 8]) -> Option<GroupId> {
    Some(GroupId(u64::from_be_bytes(octets))).filter(|group| group.0 != 0)
}

/// Splits the byte: control plane in the upper four bits, Services in the lower four.
const fn parse_health(octet: u8, flags: u8) -> NodeHealthByRole {
    NodeHealthByRole {
        services: NodeHealth(octet & 0x0f),
        control_plane: NodeHealth(octet >> 4),
        services_access: parse_access(flags >> SERVICES_ACCESS_SHIFT),
        control_plane_access: parse_access(flags >> CONTROL_PLANE_ACCESS_SHIFT),
        lacks_only_bgp: flags & ONLY_BGP_FLAG != 0,
    }
}

const fn parse_access(bits: u8) -> Access {
    match bits & 0b11 {
        1 => Access::Confirmed,
        2 => Access::Lost,
        _ => Access::Unsure,
    }
}

/// Returns the hello without its signature, after checking the signature if there is a `key`.
fn verify_signature<'a>(
    octets: &'a [u8],
    key: Option<&HelloKey>,
) -> Result<&'a [u8], DecodeHelloError> {
    let mut reader = ByteReader::new(octets);
    if reader.take("magic")? != MAGIC {
        return Err(DecodeHelloError::Magic);
    }
    let [version, flags] = reader.take("header")?;
    if version == 0 {
        return Err(DecodeHelloError::Version);
    }
    if flags & SIGNED_FLAG == 0 {
        return if key.is_some() { Err(DecodeHelloError::Unsigned) } else { Ok(octets) };
    }
    let Some((body, tag)) = octets.split_last_chunk::<SIGNATURE_LENGTH>() else {
        return Err(DecodeHelloError::Short { part: "signature", offset: octets.len() });
    };
    match key {
        Some(key) if !key.verify(body, tag) => Err(DecodeHelloError::Signature),
        _ => Ok(body),
    }
}

fn check_counts(counts: [u8; 6]) -> Result<(), DecodeHelloError> {
    let [node, instance, macs, recent_senders, _, statement_length] = counts;
    let limit = [
        ("bytes in the node name", node, MAX_NODE_NAME),
        ("bytes in the instance name", instance, MAX_INSTANCE_NAME),
        ("hardware addresses", macs, MAX_MACS),
        ("members", recent_senders, MAX_MEMBERS),
    ];
    for ((of, found, limit), offset) in limit.into_iter().zip(COUNTS_OFFSET..) {
        if usize::from(found) > limit {
            return Err(DecodeHelloError::Count { of, offset, found });
        }
    }
    if statement_length < STATEMENT_LENGTH {
        let of = "bytes per statement";
        return Err(DecodeHelloError::Count {
            of,
            offset: COUNTS_OFFSET + 5,
            found: statement_length,
        });
    }
    Ok(())
}

fn parse_name(
    part: &'static str,
    offset: usize,
    octets: &[u8],
) -> Result<String, DecodeHelloError> {
    let readable = !octets.is_empty() && octets.iter().all(u8::is_ascii_graphic);
    let text = std::str::from_utf8(octets).ok().filter(|_| readable);
    text.map(str::to_owned).ok_or(DecodeHelloError::Name { part, offset })
}

/// Parses a statement; `None` where its kind is not known.
fn parse_statement(reader: &mut ByteReader<'_>) -> Result<Option<Statement>, DecodeHelloError> {
    let group = GroupId(u64::from_be_bytes(reader.take("statements")?));
    let epoch = Epoch(u64::from_be_bytes(reader.take("statements")?));
    let successor = SenderId(u64::from_be_bytes(reader.take("statements")?));
    let [state] = reader.take("statements")?;
    let state = match state {
        1 => ReportedState::Acquiring,
        2 => ReportedState::Owned,
        3 => ReportedState::HandingOver(successor),
        4 => ReportedState::Released,
        5 => ReportedState::NotOwned,
        _ => return Ok(None),
    };
    Ok(Some(Statement { group, epoch, state }))
}

const fn kind_from_u8(number: u8) -> HelloKind {
    match number {
        1 => HelloKind::Solicit,
        2 => HelloKind::Goodbye,
        _ => HelloKind::Regular,
    }
}

// Encoder for hellos.

/// Error of [`encode`] and [`check_sender`]: a name cannot be encoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid {part} name {name:?}: it must have 1 to {most} printable ASCII characters and no spaces"
)]
pub struct EncodeHelloError {
    /// Owner of the name: node or instance.
    pub part: &'static str,
    /// The name.
    pub name: String,
    /// Maximum length.
    pub most: usize,
}

/// Encodes the UDP payload for `hello`, signed if there is a `key`; at most [`MAX_HELLO_LENGTH`] bytes.
///
/// [`STATEMENTS_PER_HELLO`] statements always fit. Further ones, and everything beyond [`MAX_MACS`] and
/// [`MAX_MEMBERS`], are left out: an incomplete hello is better than none. An interval below one millisecond is rounded
/// up.
///
/// # Errors
/// [`EncodeHelloError`] for an invalid node or instance name.
pub fn encode(hello: &Hello, key: Option<&HelloKey>) -> Result<Vec<u8>, EncodeHelloError> {
    let [node, instance] = check_names(&hello.sender)?;
    let macs = hello.macs.get(..MAX_MACS).unwrap_or(&hello.macs);
    let statements = hello.statements.get(..STATEMENTS_PER_HELLO).unwrap_or(&hello.statements);
    let mut fields = hello.forwarding.as_deref().map(forwarding::encode).unwrap_or_default();
    fields.extend(candidacies::encode(&hello.candidacies));
    let other_lengths =
        [node.len(), instance.len(), macs.len() * 6, statements.len() * 25, fields.len()];
    let recent_senders = hello
        .recent_senders
        .get(..max_recent_senders(other_lengths))
        .unwrap_or(&hello.recent_senders);

    let mut octets = Vec::with_capacity(MAX_HELLO_LENGTH);
    octets.extend(MAGIC);
    let flags = if key.is_some() { SIGNED_FLAG } else { 0 };
    let flags = flags | EGRESS_FLAG;
    let flags = flags | if hello.fence_yields { FENCE_FLAG } else { 0 };
    let flags = flags | access_flags(hello.health);
    octets.extend([VERSION, flags, health_to_u8(hello.health), kind_to_u8(hello.kind)]);
    octets.extend(hello.process_start.0.to_be_bytes());
    octets.extend(hello.sequence.to_be_bytes());
    octets.extend(to_milliseconds(hello.interval).to_be_bytes());
    octets.extend(hello.owned_count.to_be_bytes());
    let candidate_groups = [hello.candidate_groups.services, hello.candidate_groups.control_plane];
    octets.extend(
        candidate_groups.into_iter().flat_map(|group| group.map_or(0, |id| id.0).to_be_bytes()),
    );
    let lengths = [node.len(), instance.len(), macs.len(), recent_senders.len(), statements.len()];
    // All lengths are bounded above.
    octets.extend(lengths.map(|length| u8::try_from(length).unwrap_or(u8::MAX)));
    octets.push(STATEMENT_LENGTH);
    octets.extend(node);
    octets.extend(instance);
    octets.extend(macs.iter().flat_map(|mac| mac.octets()));
    octets.extend(recent_senders.iter().flat_map(|sender| sender.0.to_be_bytes()));
    octets.extend(statements.iter().flat_map(encode_statement));
    octets.extend(to_milliseconds(hello.answer_time).to_be_bytes());
    octets.extend(fields);
    if let Some(key) = key {
        let tag = key.sign(&octets);
        octets.extend(tag);
    }
    Ok(octets)
}

/// Checks that hellos of `sender` can be encoded. To be called once, before the first hello.
///
/// # Errors
/// [`EncodeHelloError`] for an invalid node or instance name.
pub fn check_sender(sender: &Sender) -> Result<(), EncodeHelloError> {
    check_names(sender).map(drop)
}

fn check_names(sender: &Sender) -> Result<[&[u8]; 2], EncodeHelloError> {
    let node = check_name("node", &sender.node.0, MAX_NODE_NAME)?;
    Ok([node, check_name("instance", &sender.instance, MAX_INSTANCE_NAME)?])
}

/// Returns how many members fit beside variable parts of these lengths in bytes.
fn max_recent_senders(other_lengths: [usize; 5]) -> usize {
    let always = FIXED_LENGTH + ANSWER_TIME_LENGTH + SIGNATURE_LENGTH;
    let used = other_lengths.into_iter().fold(always, usize::saturating_add);
    (MAX_HELLO_LENGTH.saturating_sub(used) / 8).min(MAX_MEMBERS)
}

fn check_name<'a>(
    part: &'static str,
    name: &'a str,
    most: usize,
) -> Result<&'a [u8], EncodeHelloError> {
    let octets = name.as_bytes();
    let fits = (1..=most).contains(&octets.len()) && octets.iter().all(u8::is_ascii_graphic);
    fits.then_some(octets).ok_or_else(|| EncodeHelloError { part, name: name.to_owned(), most })
}

/// Encodes type, length and value of a field; nothing if the value is empty.
fn encode_field(kind: u8, value: &[u8]) -> Vec<u8> {
    match u8::try_from(value.len()) {
        Ok(length @ 1..) => [&[kind, length], value].concat(),
        _ => Vec::new(),
    }
}

fn encode_statement(statement: &Statement) -> impl Iterator<Item = u8> + use<> {
    let (number, successor) = match statement.state {
        ReportedState::Acquiring => (1, 0),
        ReportedState::Owned => (2, 0),
        ReportedState::HandingOver(SenderId(successor)) => (3, successor),
        ReportedState::Released => (4, 0),
        ReportedState::NotOwned => (5, 0),
    };
    let numbers = [statement.group.0, statement.epoch.0, successor];
    numbers.into_iter().flat_map(u64::to_be_bytes).chain([number])
}

const fn kind_to_u8(kind: HelloKind) -> u8 {
    match kind {
        HelloKind::Regular => 0,
        HelloKind::Solicit => 1,
        HelloKind::Goodbye => 2,
    }
}

/// Control plane in the upper four bits, Services in the lower four; a larger value is sent as the worst one, 15.
fn health_to_u8(standings: NodeHealthByRole) -> u8 {
    let nibble = |health: u8| health.min(0x0f);
    nibble(standings.control_plane.0) << 4 | nibble(standings.services.0)
}

fn access_flags(health: NodeHealthByRole) -> u8 {
    let bits = |access: Access| match access {
        Access::Unsure => 0_u8,
        Access::Confirmed => 1,
        Access::Lost => 2,
    };
    let only_bgp = if health.lacks_only_bgp { ONLY_BGP_FLAG } else { 0 };
    only_bgp
        | (bits(health.services_access) << SERVICES_ACCESS_SHIFT)
        | (bits(health.control_plane_access) << CONTROL_PLANE_ACCESS_SHIFT)
}

/// Rounds up, because zero has a meaning of its own.
fn to_milliseconds(interval: Duration) -> u32 {
    u32::try_from(interval.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX)
}

// Key shared by all nodes on a segment, and the signature of hellos (HMAC-SHA256, RFC 2104 and FIPS 180-4).

/// Length of a signature in bytes.
const SIGNATURE_LENGTH: usize = 32;

/// Shared key. `Debug` does not print it.
#[derive(Clone)]
pub struct HelloKey(Hmac<Sha256>);

/// Error of [`HelloKey::new`]: the key is too short.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "key of {length} bytes is too short, use at least {} (for example from `openssl rand -hex 32`)",
    HelloKey::MIN_LENGTH
)]
pub struct ShortKeyError {
    /// Length of the key in bytes.
    pub length: usize,
}

impl HelloKey {
    /// Minimum length in bytes.
    pub const MIN_LENGTH: usize = 16;

    /// Creates a key from the contents of a file; trailing line breaks are ignored.
    ///
    /// # Errors
    /// [`ShortKeyError`] for fewer than [`HelloKey::MIN_LENGTH`] bytes.
    pub fn new(octets: &[u8]) -> Result<Self, ShortKeyError> {
        let ends = octets.iter().rev().take_while(|octet| matches!(octet, b'\n' | b'\r')).count();
        let length = octets.len().saturating_sub(ends);
        let short = ShortKeyError { length };
        let octets = octets.get(..length).filter(|_| length >= Self::MIN_LENGTH).ok_or(short)?;
        // HMAC accepts keys of any length, so this error does not occur.
        Hmac::new_from_slice(octets).map(Self).map_err(|_| ShortKeyError { length })
    }

    /// Returns a secret for another `purpose`, which tells nothing about this key. No hello begins like the signed text.
    #[must_use]
    pub fn derive(&self, purpose: &str) -> [u8; SIGNATURE_LENGTH] {
        self.sign(format!("derived key: {purpose}").as_bytes())
    }

    /// Returns the signature of `octets`.
    fn sign(&self, octets: &[u8]) -> [u8; SIGNATURE_LENGTH] {
        let mut mac = self.0.clone();
        mac.update(octets);
        mac.finalize().into_bytes().into()
    }

    /// Verifies the `signature` of `octets` in constant time.
    fn verify(&self, octets: &[u8], signature: &[u8; SIGNATURE_LENGTH]) -> bool {
        let mut mac = self.0.clone();
        mac.update(octets);
        mac.verify_slice(signature).is_ok()
    }
}

impl fmt::Debug for HelloKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

// Cursor over received bytes.

/// Reads bytes from the front and counts them.
pub(crate) struct ByteReader<'a> {
    total: usize,
    rest: &'a [u8],
}

impl<'a> ByteReader<'a> {
    const fn new(octets: &'a [u8]) -> Self {
        Self { total: octets.len(), rest: octets }
    }

    /// Number of bytes read.
    const fn offset(&self) -> usize {
        self.total.saturating_sub(self.rest.len())
    }

    /// Reads `N` bytes, which belong to `part`.
    fn take<const N: usize>(&mut self, part: &'static str) -> Result<[u8; N], DecodeHelloError> {
        let (taken, rest) =
            self.rest.split_first_chunk::<N>().ok_or_else(|| self.truncation_error(part))?;
        self.rest = rest;
        Ok(*taken)
    }

    /// Reads `count` bytes, which belong to `part`.
    fn take_slice(&mut self, part: &'static str, count: u8) -> Result<&'a [u8], DecodeHelloError> {
        let (taken, rest) =
            self.rest.split_at_checked(count.into()).ok_or_else(|| self.truncation_error(part))?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads type, length and value if the next field has the type `kind`, and returns a reader of the value.
    fn take_field(&mut self, kind: u8) -> Option<Self> {
        let ([found, length], rest) = self.rest.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked((*length).into()).filter(|_| *found == kind)?;
        self.rest = rest;
        Some(Self::new(value))
    }

    const fn truncation_error(&self, part: &'static str) -> DecodeHelloError {
        DecodeHelloError::Short { part, offset: self.total }
    }
}

#[cfg(test)]
mod tests;
