//! Queries for tables and chains, and the decoder for all responses of the kernel.

use crate::wire::netlink::{
    AttributeIter, Attributes, NFGENMSG_LENGTH, NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR,
    RawMessage, RawMessages, encode_message, errno, nested_attribute,
};
use crate::wire::nftables::{NftMessageType, TableFamily, chain, elements, object, table};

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

/// Encodes a request for the table `name`. The kernel responds with [`ResponseBody::Table`], or [`ResponseBody::Error`] and ENOENT.
#[must_use]
pub fn get_table_request(family: TableFamily, name: &str, sequence: u32) -> Vec<u8> {
    encode_query(
        family,
        NftMessageType::GetTable,
        0,
        sequence,
        &Attributes::default().string(table::NAME, name),
    )
}

/// Encodes a request for all tables of `family`. The kernel responds with [`ResponseBody::Table`] for each, then
/// [`ResponseBody::End`].
#[must_use]
pub fn dump_tables_request(family: TableFamily, sequence: u32) -> Vec<u8> {
    encode_query(family, NftMessageType::GetTable, NLM_F_DUMP, sequence, &Attributes::default())
}

/// Encodes a request for one chain of a table. The kernel responds with [`ResponseBody::Chain`], or [`ResponseBody::Error`] and
/// ENOENT.
#[must_use]
pub fn get_chain_request(family: TableFamily, table: &str, name: &str, sequence: u32) -> Vec<u8> {
    let named = Attributes::default().string(chain::TABLE, table).string(chain::NAME, name);
    encode_query(family, NftMessageType::GetChain, 0, sequence, &named)
}

/// Encodes a request for all elements of a set. The kernel responds with [`ResponseBody::Elements`] for each part of them,
/// then [`ResponseBody::End`].
#[must_use]
pub fn dump_elements_request(
    family: TableFamily,
    table: &str,
    set: &str,
    sequence: u32,
) -> Vec<u8> {
    let named = Attributes::default().string(elements::TABLE, table).string(elements::SET, set);
    encode_query(family, NftMessageType::GetElements, NLM_F_DUMP, sequence, &named)
}

/// Encodes a request for all counters of a table. The kernel responds with [`ResponseBody::Counter`] for each, then
/// [`ResponseBody::End`]; also if there is no such table.
#[must_use]
pub fn dump_counters_request(family: TableFamily, table: &str, sequence: u32) -> Vec<u8> {
    let named = Attributes::default().string(object::TABLE, table);
    encode_query(family, NftMessageType::GetObject, NLM_F_DUMP, sequence, &named)
}

fn encode_query(
    family: TableFamily,
    kind: NftMessageType,
    flags: u16,
    sequence: u32,
    attributes: &Attributes,
) -> Vec<u8> {
    let start = [family as u8, 0, 0, 0];
    encode_message(
        kind.message_type(),
        NLM_F_REQUEST | flags,
        sequence,
        &start,
        attributes.as_bytes(),
    )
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
            .and_then(|it| Ok(NftResponse { sequence: it.sequence, body: parse_body(&it)? }));
        if response.is_err() {
            self.0.end();
        }
        Some(response)
    }
}

fn parse_body(message: &RawMessage<'_>) -> Result<ResponseBody, DecodeNftError> {
    let RawMessage { message_type: kind, body, offset, .. } = *message;
    Ok(match kind {
        NLMSG_ERROR => match errno(body).ok_or(DecodeNftError::Length { offset })? {
            0 => ResponseBody::Ack,
            errno => ResponseBody::Error { errno },
        },
        NLMSG_DONE => ResponseBody::End,
        kind if kind == NftMessageType::NewTable.message_type() => parse_table(body, offset)?,
        kind if kind == NftMessageType::NewChain.message_type() => parse_chain(body, offset)?,
        kind if kind == NftMessageType::NewElements.message_type() => {
            ResponseBody::Elements { keys: parse_elements(body, offset)? }
        }
        kind if kind == NftMessageType::NewObject.message_type() => parse_counter(body, offset)?,
        kind => ResponseBody::Other { kind },
    })
}

fn parse_table(body: &[u8], offset: usize) -> Result<ResponseBody, DecodeNftError> {
    let (mut name, mut handle) = (None, None);
    for attribute in attributes(body, offset)? {
        let (kind, value) = attribute.map_err(|_| DecodeNftError::Attribute { offset })?;
        match kind {
            table::NAME => name = Some(parse_string(value)),
            table::HANDLE => handle = Some(u64::from_be_bytes(fixed_size(value, offset)?)),
            _ => {}
        }
    }
    let missing = |what| DecodeNftError::MissingAttribute { offset, what };
    let name = name.ok_or_else(|| missing("name"))?;
    Ok(ResponseBody::Table { name, handle: handle.ok_or_else(|| missing("number"))? })
}

fn parse_chain(body: &[u8], offset: usize) -> Result<ResponseBody, DecodeNftError> {
    let mut rules = None;
    for attribute in attributes(body, offset)? {
        let (kind, value) = attribute.map_err(|_| DecodeNftError::Attribute { offset })?;
        if kind == chain::USE {
            rules = Some(u32::from_be_bytes(fixed_size(value, offset)?));
        }
    }
    let rules =
        rules.ok_or(DecodeNftError::MissingAttribute { offset, what: "number of rules" })?;
    Ok(ResponseBody::Chain { rules })
}

fn parse_counter(body: &[u8], offset: usize) -> Result<ResponseBody, DecodeNftError> {
    let (mut name, mut packets) = (None, None);
    for attribute in attributes(body, offset)? {
        let (kind, value) = attribute.map_err(|_| DecodeNftError::Attribute { offset })?;
        match kind {
            object::NAME => name = Some(parse_string(value)),
            // NFTA_COUNTER_PACKETS.
            object::DATA => packets = nested_attribute(value, &[2]),
            _ => {}
        }
    }
    let missing = |what| DecodeNftError::MissingAttribute { offset, what };
    let packets = fixed_size(packets.ok_or_else(|| missing("number of packets"))?, offset)?;
    Ok(ResponseBody::Counter {
        name: name.ok_or_else(|| missing("name"))?,
        packets: u64::from_be_bytes(packets),
    })
}

fn parse_elements(body: &[u8], offset: usize) -> Result<Vec<Vec<u8>>, DecodeNftError> {
    let mut keys = Vec::new();
    for attribute in attributes(body, offset)? {
        let (kind, value) = attribute.map_err(|_| DecodeNftError::Attribute { offset })?;
        if kind == elements::LIST {
            let elements = AttributeIter::new(value).filter_map(Result::ok);
            keys.extend(elements.filter_map(|(_, element)| parse_key(element)));
        }
    }
    Ok(keys)
}

/// Returns the key of an element, which is nested as data in the element's first attribute.
fn parse_key(element: &[u8]) -> Option<Vec<u8>> {
    nested_attribute(element, &[1, 1]).map(<[u8]>::to_vec)
}

/// Returns the attributes behind `nfgenmsg`.
fn attributes(body: &[u8], offset: usize) -> Result<AttributeIter<'_>, DecodeNftError> {
    let attributes = body.get(NFGENMSG_LENGTH..).ok_or(DecodeNftError::Length { offset })?;
    Ok(AttributeIter::new(attributes))
}

fn fixed_size<const N: usize>(value: &[u8], offset: usize) -> Result<[u8; N], DecodeNftError> {
    value.try_into().map_err(|_| DecodeNftError::Attribute { offset })
}

/// Parses a NUL-terminated string; invalid UTF-8 is replaced.
fn parse_string(value: &[u8]) -> String {
    let octets: Vec<u8> = value.iter().copied().take_while(|octet| *octet != 0).collect();
    String::from_utf8_lossy(&octets).into_owned()
}

#[cfg(test)]
mod tests;
