//! Encoding of DHCPv6 messages (RFC 8415 sections 8 and 21).

use crate::dhcp::plan::ClientSpec;
use crate::dhcp::record::MAX_SERVER_ID_LENGTH;
use crate::dhcp::{
    ClientMessage, Grant, IAID, MessageKind, Reply, Server, ServerMessage, duid, encode_name,
};
use dhcproto::v6::{
    DhcpOption, DhcpOptions, IAAddr, IANA, Message, MessageType, ORO, OptionCode, Status,
    UnknownOption,
};
use dhcproto::{Decodable, Encodable};
use std::cmp::Reverse;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};

/// Client FQDN, and its flag that has the server update the AAAA record (RFC 4704 section 4).
const CLIENT_FQDN: u16 = 39;
const SERVER_UPDATES: u8 = 1;
/// Lengths of the fields in front of the options of an IA_NA and of an address.
const IA_NA_LENGTH: usize = 12;
const IA_ADDRESS_LENGTH: usize = 24;
/// Addresses of one answer that a client may choose from.
const MAX_ALTERNATIVES: usize = 8;
/// Valid seconds of `SOL_MAX_RT` (section 21.24).
const SOL_MAX_RT_RANGE: RangeInclusive<u32> = 60..=86_400;

pub(super) fn encode(message: &ClientMessage, spec: &ClientSpec) -> Option<Vec<u8>> {
    // Four messages ask for options, and may have the name (RFC 4704 section 5).
    let (message_type, asks_for_options) = match message.kind {
        MessageKind::Discover => (MessageType::Solicit, true),
        MessageKind::Request => (MessageType::Request, true),
        MessageKind::Renew => (MessageType::Renew, true),
        MessageKind::Rebind => (MessageType::Rebind, true),
        MessageKind::Confirm => (MessageType::Confirm, false),
        MessageKind::Decline => (MessageType::Decline, false),
        MessageKind::Release => (MessageType::Release, false),
    };
    let mut addresses = DhcpOptions::new();
    if let Some(IpAddr::V6(addr)) = message.address.map(Vip::ip) {
        addresses.insert(DhcpOption::IAAddr(IAAddr {
            addr,
            preferred_life: 0,
            valid_life: 0,
            opts: DhcpOptions::new(),
        }));
    }
    let mut options = vec![
        DhcpOption::ClientId(duid(spec.mac)),
        DhcpOption::IANA(IANA { id: IAID, t1: 0, t2: 0, opts: addresses }),
        DhcpOption::ElapsedTime(
            u16::try_from(message.elapsed.as_millis() / 10).unwrap_or(u16::MAX),
        ),
    ];
    options.extend(message.server.iter().map(|server| DhcpOption::ServerId(server.id.clone())));
    if asks_for_options {
        let mut requested = vec![OptionCode::SolMaxRt];
        if let Some(name) = &spec.hostname {
            let fqdn = [vec![SERVER_UPDATES], encode_name(name)].concat();
            options.push(DhcpOption::Unknown(UnknownOption::new(CLIENT_FQDN.into(), fqdn)));
            requested.push(CLIENT_FQDN.into());
        }
        options.push(DhcpOption::ORO(ORO { opts: requested }));
    }
    let [_, xid @ ..] = message.xid.to_be_bytes();
    Message::new_with_id(message_type, xid).set_opts(options.into_iter().collect()).to_vec().ok()
}

/// Returns the values of all options `wanted`.
///
/// The library is given single fields of a received message: it panics on some options that are too short, and follows nested
/// ones to any depth.
fn option_values(mut options: &[u8], wanted: OptionCode) -> impl Iterator<Item = &[u8]> {
    let all = std::iter::from_fn(move || {
        let (&[c0, c1, l0, l1], rest) = options.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked(u16::from_be_bytes([l0, l1]).into())?;
        options = rest;
        Some((OptionCode::from(u16::from_be_bytes([c0, c1])), value))
    });
    all.filter(move |(code, _)| *code == wanted).map(|(_, value)| value)
}

/// Returns what a status code among `options` means, unless it is success.
fn decode_failure_status(options: &[u8]) -> Option<Reply> {
    let (code, text) =
        option_values(options, OptionCode::StatusCode).next()?.split_first_chunk()?;
    Some(match u16::from_be_bytes(*code).into() {
        Status::Success => return None,
        Status::NoAddrsAvail => Reply::NoAddresses,
        Status::NoBinding => Reply::NoBinding,
        Status::NotOnLink => Reply::nak(text),
        _ => Reply::Unusable("the server reports a failure"),
    })
}

/// Returns what an IA_NA says, if it is ours and valid (sections 21.4 and 21.6): of the best address, and of the others that are
/// still preferred.
fn decode_association(value: &[u8]) -> Option<(Reply, Vec<Reply>)> {
    let (fields, options) = value.split_at_checked(IA_NA_LENGTH)?;
    let IANA { id, t1, t2, .. } = IANA::from_bytes(fields).ok()?;
    if id != IAID || t1 > t2 && t2 > 0 {
        return None;
    }
    if let Some(failure) = decode_failure_status(options) {
        return Some((failure, Vec::new()));
    }
    let addresses = option_values(options, OptionCode::IAAddr).filter_map(|value| {
        let (fields, options) = value.split_at_checked(IA_ADDRESS_LENGTH)?;
        let address = IAAddr::from_bytes(fields)
            .ok()
            .filter(|address| address.preferred_life <= address.valid_life)?;
        Some((address, decode_failure_status(options)))
    });
    let mut addresses: Vec<_> = addresses.collect();
    // Clients outside reach only a global address. While a network is renumbered, the old one comes with the shorter lifetimes.
    addresses.sort_by_key(|(address, failure)| {
        let IAAddr { addr, preferred_life, valid_life, .. } = *address;
        let is_global = valid_life > 0 && !addr.is_unique_local();
        Reverse((
            failure.is_none(),
            preferred_life > 0,
            is_global,
            preferred_life,
            valid_life,
            addr,
        ))
    });
    let reply = |(address, failure): &(IAAddr, Option<Reply>)| {
        failure.clone().or_else(|| decode_address(address, t1, t2))
    };
    let (best, others) = addresses.split_first()?;
    let others = others.iter().filter(|(address, _)| address.preferred_life > 0);
    Some((reply(best)?, others.take(MAX_ALTERNATIVES).filter_map(reply).collect()))
}

fn decode_address(address: &IAAddr, t1: u32, t2: u32) -> Option<Reply> {
    let IAAddr { addr, preferred_life, valid_life, .. } = *address;
    if valid_life == 0 {
        return Some(Reply::nak(b"lifetime of zero"));
    }
    let base = if preferred_life == 0 { valid_life } else { preferred_life };
    let address = Vip::new(addr.into()).ok()?;
    let mut reply = Reply::ack(address, valid_life, t1, t2, base / 2, base - base / 5);
    if let Reply::Ack(grant) = &mut reply {
        grant.is_deprecated = preferred_life == 0;
    }
    Some(reply)
}

pub(super) fn decode(octets: &[u8], next_hop: MacAddress) -> Option<ServerMessage> {
    let (header, options) = octets.split_at_checked(4)?;
    let message = Message::from_bytes(header).ok()?;
    let first = |code| option_values(options, code).next();
    let (best, others) = decode_failure_status(options)
        .map(|failure| (failure, Vec::new()))
        .or_else(|| option_values(options, OptionCode::IANA).find_map(decode_association))
        .unzip();
    let preference = first(OptionCode::Preference).and_then(<[u8]>::first).copied().unwrap_or(0);
    let to_reply = |reply: Option<Reply>| match (message.msg_type(), reply) {
        (MessageType::Advertise, Some(Reply::Ack(Grant { address, .. }))) => {
            Some(Reply::Offer { address, preference })
        }
        (MessageType::Advertise, unusable @ Some(Reply::Unusable(_))) => unusable,
        (MessageType::Advertise, _) => Some(Reply::NoAddresses),
        (MessageType::Reply, reply) => reply.or(Some(Reply::Success)),
        _ => None,
    };
    let id = first(OptionCode::ServerId).filter(|id| id.len() <= MAX_SERVER_ID_LENGTH)?.to_vec();
    let max_solicit_interval = first(OptionCode::SolMaxRt)
        .and_then(|value| value.try_into().ok().map(u32::from_be_bytes))
        .filter(|seconds| SOL_MAX_RT_RANGE.contains(seconds))
        .map(|seconds| Duration::from_secs(seconds.into()));
    Some(ServerMessage {
        family: Family::V6,
        xid: message.xid_num(),
        client_mac: None,
        client_id: Some(first(OptionCode::ClientId)?.to_vec()),
        server: Server { id, next_hop },
        reply: to_reply(best)?,
        alternatives: others.into_iter().flatten().map(Some).filter_map(to_reply).collect(),
        max_solicit_interval,
    })
}
