//! Queries for tables and chains, and the decoder for all responses of the kernel.

use crate::wire::netlink::{
    AttributeIter, Attributes, NFGENMSG_LENGTH, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR,
    RawMessage, RawMessages, encode_message, errno, nested_attribute, nfgenmsg, parse_string,
};
use crate::wire::nftables::table::TableFamily;
use crate::wire::nftables::uapi::*;
use std::time::Duration;

/// One message from the kernel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NftResponse {
    /// Sequence number of the request that is answered.
    pub sequence: u32,
    /// Contents of the message.
    pub body: ResponseBody,
}

/// Contents of a message from the kernel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResponseBody {
    /// The request succeeded; the batch may still fail because of another request.
    Ack,
    /// The request failed.
    Error {
        /// Error number (errno(3)).
        errno: i32,
    },
    /// A table.
    Table {
        /// Name of the table.
        name: String,
        /// Unique number of the table, which is never reused.
        handle: u64,
    },
    /// A chain.
    Chain {
        /// Number of rules in the chain.
        rules: u32,
    },
    /// Some elements of a set.
    Elements {
        /// Their keys.
        keys: Vec<Vec<u8>>,
        /// The packets that each has counted, in the same order; empty if they have no counters.
        packets: Vec<u64>,
        /// Time until the last of them expires; zero if none does.
        expire_in: Duration,
    },
    /// A named counter.
    Counter {
        /// Name of the counter.
        name: String,
        /// Number of packets.
        packets: u64,
    },
    /// End of a dump.
    End,
    /// Any other message.
    Other {
        /// `nlmsg_type`.
        kind: u16,
    },
}

/// Malformed message from the kernel.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeNftError {
    /// The message is truncated, or its length field is too small.
    #[error("netlink message at offset {offset} has an invalid length")]
    Length {
        /// Offset of the message in the datagram.
        offset: usize,
    },
    /// An attribute is truncated, or has the wrong length for its type.
    #[error("netlink message at offset {offset} has an invalid attribute")]
    Attribute {
        /// Offset of the message in the datagram.
        offset: usize,
    },
    /// A required attribute is missing.
    #[error("netlink message at offset {offset} lacks its {what}")]
    MissingAttribute {
        /// Offset of the message in the datagram.
        offset: usize,
        /// Name of the attribute.
        what: &'static str,
    },
}

/// A request that changes nothing. A dump is answered with any number of messages and [`ResponseBody::End`], any other query with
/// one message, or with ENOENT.
#[derive(Debug, Clone, Copy)]
pub enum Query<'a> {
    /// The table of this name: [`ResponseBody::Table`].
    Table(&'a str),
    /// Dump of all tables: [`ResponseBody::Table`].
    Tables,
    /// A chain, by the names of table and chain: [`ResponseBody::Chain`].
    Chain(&'a str, &'a str),
    /// Dump of a set, by the names of table and set: [`ResponseBody::Elements`].
    Elements(&'a str, &'a str),
    /// Dump of the counters of a table, empty if there is no such table: [`ResponseBody::Counter`].
    Counters(&'a str),
}

impl Query<'_> {
    /// Returns whether it is a dump.
    #[must_use]
    pub const fn is_dump(self) -> bool {
        !matches!(self, Self::Table(_) | Self::Chain(..))
    }

    /// Encodes the request.
    #[must_use]
    pub fn encode(self, family: TableFamily, sequence: u32) -> Vec<u8> {
        let empty = Attributes::new();
        let (message, attributes) = match self {
            Self::Table(table) => (NFT_MSG_GETTABLE, empty.string(NFTA_TABLE_NAME, table)),
            Self::Tables => (NFT_MSG_GETTABLE, empty),
            Self::Chain(table, chain) => (
                NFT_MSG_GETCHAIN,
                empty.string(NFTA_CHAIN_TABLE, table).string(NFTA_CHAIN_NAME, chain),
            ),
            Self::Elements(table, set) => (
                NFT_MSG_GETSETELEM,
                empty.string(NFTA_SET_ELEM_LIST_TABLE, table).string(NFTA_SET_ELEM_LIST_SET, set),
            ),
            Self::Counters(table) => (NFT_MSG_GETOBJ, empty.string(NFTA_OBJ_TABLE, table)),
        };
        let flags = if self.is_dump() { NLM_F_REQUEST | NLM_F_DUMP } else { NLM_F_REQUEST };
        let header = nfgenmsg(family as u8);
        encode_message(message_type(message), flags, sequence, &header, attributes.as_bytes())
    }
}

/// Iterator over the messages of one datagram; ends after the first malformed one.
///
/// The receive buffer may have truncated the copy of the request in an error; such an error is still valid.
#[derive(Debug)]
pub struct NftResponses<'a>(RawMessages<'a>);

impl<'a> NftResponses<'a> {
    /// Creates an iterator over the messages of `datagram`.
    #[must_use]
    pub const fn new(datagram: &'a [u8]) -> Self {
        Self(RawMessages::new(datagram))
    }
}

impl Iterator for NftResponses<'_> {
    type Item = Result<NftResponse, DecodeNftError>;

    fn next(&mut self) -> Option<Self::Item> {
        let message = self.0.next()?.map_err(|offset| DecodeNftError::Length { offset });
        let response = message
            .and_then(|raw| Ok(NftResponse { sequence: raw.sequence, body: parse_body(&raw)? }));
        if response.is_err() {
            self.0.skip_to_end();
        }
        Some(response)
    }
}

fn parse_body(message: &RawMessage<'_>) -> Result<ResponseBody, DecodeNftError> {
    let RawMessage { message_type: kind, body, offset, .. } = *message;
    let required = |path: &[u16], what| {
        nested_attribute(validated_attributes(body, offset)?, path)
            .ok_or(DecodeNftError::MissingAttribute { offset, what })
    };
    Ok(match kind {
        NLMSG_ERROR => match errno(body).ok_or(DecodeNftError::Length { offset })? {
            0 => ResponseBody::Ack,
            errno => ResponseBody::Error { errno },
        },
        NLMSG_DONE => ResponseBody::End,
        _ if kind == message_type(NFT_MSG_NEWTABLE) => {
            let name = parse_string(required(&[NFTA_TABLE_NAME], "name")?);
            let handle = required(&[NFTA_TABLE_HANDLE], "number")?;
            ResponseBody::Table { name, handle: u64::from_be_bytes(fixed_size(handle, offset)?) }
        }
        _ if kind == message_type(NFT_MSG_NEWCHAIN) => {
            let rules = required(&[NFTA_CHAIN_USE], "number of rules")?;
            ResponseBody::Chain { rules: u32::from_be_bytes(fixed_size(rules, offset)?) }
        }
        _ if kind == message_type(NFT_MSG_NEWSETELEM) => {
            let list = nested_attribute(
                validated_attributes(body, offset)?,
                &[NFTA_SET_ELEM_LIST_ELEMENTS],
            );
            let of_each = |path: &'static [u16]| {
                let elements = AttributeIter::new(list.unwrap_or_default()).flatten();
                elements.filter_map(move |(_, element)| nested_attribute(element, path))
            };
            let numbers = |path| {
                of_each(path).filter_map(|bytes| Some(u64::from_be_bytes(bytes.try_into().ok()?)))
            };
            let millis = numbers(&[NFTA_SET_ELEM_EXPIRATION]);
            ResponseBody::Elements {
                keys: of_each(&[NFTA_SET_ELEM_KEY, NFTA_DATA_VALUE]).map(<[u8]>::to_vec).collect(),
                packets: numbers(&[NFTA_SET_ELEM_EXPR, NFTA_EXPR_DATA, NFTA_COUNTER_PACKETS])
                    .collect(),
                expire_in: Duration::from_millis(millis.max().unwrap_or_default()),
            }
        }
        _ if kind == message_type(NFT_MSG_NEWOBJ) => {
            let packets = required(&[NFTA_OBJ_DATA, NFTA_COUNTER_PACKETS], "number of packets")?;
            let packets = u64::from_be_bytes(fixed_size(packets, offset)?);
            let name = parse_string(required(&[NFTA_OBJ_NAME], "name")?);
            ResponseBody::Counter { name, packets }
        }
        _ => ResponseBody::Other { kind },
    })
}

/// Returns the attributes behind `nfgenmsg`, if none of them is truncated.
fn validated_attributes(body: &[u8], offset: usize) -> Result<&[u8], DecodeNftError> {
    let attributes = body.get(NFGENMSG_LENGTH..).ok_or(DecodeNftError::Length { offset })?;
    let is_valid = AttributeIter::new(attributes).all(|attribute| attribute.is_ok());
    is_valid.then_some(attributes).ok_or(DecodeNftError::Attribute { offset })
}

fn fixed_size<const N: usize>(value: &[u8], offset: usize) -> Result<[u8; N], DecodeNftError> {
    value.try_into().map_err(|_| DecodeNftError::Attribute { offset })
}

#[cfg(test)]
mod tests;
