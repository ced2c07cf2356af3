//! Netlink messages (netlink(7)): what rtnetlink and netfilter have in common.
//!
//! A message is `struct nlmsghdr` (netlink(7)), a header of its subsystem and attributes. The header of netfilter is
//! `struct nfgenmsg` (linux/netfilter/nfnetlink.h):
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |            length, headers included, in host order            |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |      type, in host order      |     flags, in host order      |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                   sequence, in host order                     |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                     port (0: the kernel)                      |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |    family     |  version (0)  |  resource id, network order   |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                        attributes ...
//! ```
//!
//! An attribute is `struct nlattr`; its value may be attributes again. Numbers in values are in network order for
//! netfilter, and in host order for rtnetlink:
//!
//! ```text
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  length, these 4 included     |N|     type, in host order     |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                 value, padded to 4 octets ...
//! ```

/// Length of `nlmsghdr` in bytes.
pub(crate) const NLMSGHDR_LENGTH: usize = 16;
/// Length of `nfgenmsg`, which follows it, in bytes.
pub(crate) const NFGENMSG_LENGTH: usize = 4;

/// `NLM_F_REQUEST`.
pub const NLM_F_REQUEST: u16 = 0x1;
/// `NLM_F_ACK`: acknowledge also on success.
pub(crate) const NLM_F_ACK: u16 = 0x4;
/// `NLM_F_DUMP`: list all objects.
pub const NLM_F_DUMP: u16 = 0x300;

/// `NLMSG_ERROR`: an acknowledgement or an error.
pub const NLMSG_ERROR: u16 = 2;
/// `NLMSG_DONE`: the end of a dump.
pub const NLMSG_DONE: u16 = 3;

/// Encodes one message: `nlmsghdr`, the `header` of the subsystem, then `attributes`.
#[must_use]
pub fn encode_message(
    message_type: u16,
    flags: u16,
    sequence: u32,
    header: &[u8],
    attributes: &[u8],
) -> Vec<u8> {
    // Requests are limited by the socket buffer, far below 4 GiB.
    let length = NLMSGHDR_LENGTH.saturating_add(header.len()).saturating_add(attributes.len());
    let length = u32::try_from(length).unwrap_or(u32::MAX);
    let mut octets = Vec::new();
    octets.extend(length.to_ne_bytes());
    octets.extend(message_type.to_ne_bytes());
    octets.extend(flags.to_ne_bytes());
    octets.extend(sequence.to_ne_bytes());
    octets.extend([0; 4]);
    octets.extend(header);
    octets.extend(attributes);
    octets
}

/// Encodes `nfgenmsg` for a request about `family` (`NFPROTO_*`).
pub(crate) const fn nfgenmsg(family: u8) -> [u8; NFGENMSG_LENGTH] {
    [family, 0, 0, 0]
}

/// Type bit for nested attributes (`NLA_F_NESTED`).
const NLA_F_NESTED: u16 = 0x8000;
/// Bits of the type field without flags (`NLA_TYPE_MASK`).
const NLA_TYPE_MASK: u16 = 0x3fff;
/// Length of the attribute header in bytes.
const ATTRIBUTE_HEADER_LENGTH: usize = 4;

/// Encoded attributes, in the order in which they are sent.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Attributes(Vec<u8>);

impl Attributes {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    /// Appends an attribute with a binary value.
    pub(crate) fn bytes(mut self, attribute_type: u16, value: &[u8]) -> Self {
        // Names have at most 255 bytes and lists are split before 64 KiB, so the length fits.
        let length =
            u16::try_from(ATTRIBUTE_HEADER_LENGTH.saturating_add(value.len())).unwrap_or(u16::MAX);
        self.0.extend(length.to_ne_bytes());
        self.0.extend(attribute_type.to_ne_bytes());
        self.0.extend(value);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    /// Appends a NUL-terminated string.
    pub(crate) fn string(self, attribute_type: u16, string: &str) -> Self {
        let mut value = string.as_bytes().to_vec();
        value.push(0);
        self.bytes(attribute_type, &value)
    }

    /// Appends a 32-bit number.
    pub(crate) fn be32(self, attribute_type: u16, value: u32) -> Self {
        self.bytes(attribute_type, &value.to_be_bytes())
    }

    /// Appends a 64-bit number.
    pub(crate) fn be64(self, attribute_type: u16, value: u64) -> Self {
        self.bytes(attribute_type, &value.to_be_bytes())
    }

    /// Appends nested attributes.
    pub(crate) fn nested(self, attribute_type: u16, inner: Self) -> Self {
        self.bytes(attribute_type | NLA_F_NESTED, &inner.0)
    }

    /// Appends nested attributes that are already encoded.
    pub(crate) fn nested_bytes(self, attribute_type: u16, inner: &[u8]) -> Self {
        self.bytes(attribute_type | NLA_F_NESTED, inner)
    }

    /// The encoded attributes.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Iterator over received attributes: type and value of each.
///
/// Ends after the first malformed attribute, for which it returns the offset as an error.
#[derive(Debug)]
pub struct AttributeIter<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> AttributeIter<'a> {
    /// Creates an iterator over encoded attributes.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, offset: 0 }
    }
}

impl<'a> Iterator for AttributeIter<'a> {
    type Item = Result<(u16, &'a [u8]), usize>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = self.bytes.get(self.offset..).filter(|rest| !rest.is_empty())?;
        let start = self.offset;
        self.offset = self.bytes.len();
        let Some(&[l0, l1, t0, t1]) = rest.first_chunk::<ATTRIBUTE_HEADER_LENGTH>() else {
            return Some(Err(start));
        };
        let length = usize::from(u16::from_ne_bytes([l0, l1]));
        let Some(value) = rest.get(ATTRIBUTE_HEADER_LENGTH..length) else {
            return Some(Err(start));
        };
        self.offset = start.saturating_add(length.next_multiple_of(4));
        Some(Ok((u16::from_ne_bytes([t0, t1]) & NLA_TYPE_MASK, value)))
    }
}

/// Returns the value of the attribute that the types in `path` lead to, the outermost first.
pub(crate) fn nested_attribute<'a>(attributes: &'a [u8], path: &[u16]) -> Option<&'a [u8]> {
    path.iter().try_fold(attributes, |attributes, wanted| {
        let found = AttributeIter::new(attributes).flatten().find(|(kind, _)| kind == wanted);
        found.map(|(_, value)| value)
    })
}

/// Parses a NUL-terminated string; invalid UTF-8 is replaced.
pub(crate) fn parse_string(value: &[u8]) -> String {
    let octets: Vec<u8> = value.iter().copied().take_while(|octet| *octet != 0).collect();
    String::from_utf8_lossy(&octets).into_owned()
}

/// One netlink message from the kernel.
///
/// An acknowledgement or error (`struct nlmsgerr`, netlink(7)) follows the 16 bytes of `nlmsghdr`:
///
/// ```text
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |    0, or the negative error number, in host order             |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |    the request that it answers, complete in case of an error ...
/// ```
#[derive(Debug, Clone, Copy)]
pub struct RawMessage<'a> {
    /// `nlmsg_type`.
    pub message_type: u16,
    /// `nlmsg_flags`.
    pub flags: u16,
    /// Sequence number of the request that is answered.
    pub sequence: u32,
    /// Everything behind `nlmsghdr`.
    pub body: &'a [u8],
    /// Offset of the message in the datagram.
    pub offset: usize,
}

/// Iterator over the messages of a datagram. Ends after the first malformed one, for which it returns the offset as an
/// error.
#[derive(Debug)]
pub struct RawMessages<'a> {
    datagram: &'a [u8],
    offset: usize,
}

impl<'a> RawMessages<'a> {
    /// Creates an iterator over the messages of `datagram`.
    #[must_use]
    pub const fn new(datagram: &'a [u8]) -> Self {
        Self { datagram, offset: 0 }
    }

    /// Ends the iteration.
    pub(crate) const fn skip_to_end(&mut self) {
        self.offset = self.datagram.len();
    }
}

impl<'a> Iterator for RawMessages<'a> {
    type Item = Result<RawMessage<'a>, usize>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = self.datagram.get(self.offset..).filter(|rest| !rest.is_empty())?;
        let offset = self.offset;
        let Some((length, message)) = parse_message(rest, offset) else {
            self.skip_to_end();
            return Some(Err(offset));
        };
        self.offset = offset.saturating_add(length.next_multiple_of(4));
        Some(Ok(message))
    }
}

/// Parses the first message of `rest` and returns its length, too. The copy of the request in an error may be
/// truncated.
fn parse_message(rest: &[u8], offset: usize) -> Option<(usize, RawMessage<'_>)> {
    let header = rest.first_chunk::<NLMSGHDR_LENGTH>()?;
    let [l0, l1, l2, l3, t0, t1, f0, f1, s0, s1, s2, s3, ..] = *header;
    let length = usize::try_from(u32::from_ne_bytes([l0, l1, l2, l3])).unwrap_or(usize::MAX);
    let message_type = u16::from_ne_bytes([t0, t1]);
    let body_end = if message_type == NLMSG_ERROR { length.min(rest.len()) } else { length };
    let body = rest.get(NLMSGHDR_LENGTH..body_end)?;
    let sequence = u32::from_ne_bytes([s0, s1, s2, s3]);
    let flags = u16::from_ne_bytes([f0, f1]);
    Some((body_end, RawMessage { message_type, flags, sequence, body, offset }))
}

/// Returns the error number (errno(3)) in the body of an `NLMSG_ERROR` message; 0 for an acknowledgement.
#[must_use]
pub fn errno(body: &[u8]) -> Option<i32> {
    Some(i32::from_ne_bytes(*body.first_chunk()?).saturating_neg())
}

#[cfg(any(test, feature = "for-tests"))]
pub mod recording;
