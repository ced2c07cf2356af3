//! Parses the options that a BGP peer has both in the ConfigMap and in `bgp_peers`.

use crate::bgp::peer_options::{
    BGP_PORT, Bfd, BgpRole, MULTIHOP_DISTANCE, PeerDistance, PeerOptions,
};
use crate::bgp::service_annotations::{parse_communities, parse_prepend};
use crate::bgp::{AsNumber, Attributes};
use crate::pools::fields::{KnownFields, duration, parse_bool, scalar};
use crate::settings::parse_go_bool;
use serde_json::{Map, Value};
use std::num::NonZeroU8;
use std::time::Duration;

/// The names of the options that flags and the ConfigMap share. Case, hyphens and underscores make no difference.
pub const PEER_OPTIONS: [&str; 14] = [
    "as",
    "port",
    "multihop",
    "ttl-security",
    "graceful-notification",
    "role",
    "communities",
    "local-preference",
    "med",
    "prepend",
    "bfd",
    "bfd-receive-interval",
    "bfd-transmit-interval",
    "bfd-detect-multiplier",
];

/// The defaults of BFD, as in the original kube-vip.
const DEFAULT_BFD: Bfd = Bfd {
    transmit: Duration::from_millis(300),
    receive: Duration::from_millis(300),
    multiplier: NonZeroU8::MIN.saturating_add(2),
};

/// Where the options are written. Flags take all values that the original kube-vip takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    ConfigMap,
    Flags,
}

/// Parses the options of a peer in flags. `text_of` returns the value for one of [`PEER_OPTIONS`].
///
/// # Errors
/// The first invalid option.
pub fn parse_peer_options<'a>(
    text_of: impl Fn(&str) -> Option<&'a str>,
) -> Result<PeerOptions, String> {
    let mut written = Map::new();
    for name in PEER_OPTIONS {
        written.extend(text_of(name).map(|text| (name.to_owned(), Value::from(text))));
    }
    // `read_peer_options` limits the number of communities, but that limit is meant only for the ConfigMap.
    written.remove("communities");
    let fields = KnownFields::new(&written, &PEER_OPTIONS, &[])?;
    let mut options = read_peer_options(&fields, Source::Flags).map_err(|mut error| {
        // Keep values out of the error: if the peer has a field too many or too few, any of them may be the
        // password.
        for value in written.values() {
            error = error.replace(&format!(": {value} "), ": the value ");
        }
        error
    })?;
    if let Some(text) = text_of("communities") {
        parse_communities(&mut options.attributes, text)?;
    }
    Ok(options)
}

pub(super) fn read_peer_options(
    fields: &KnownFields<'_>,
    source: Source,
) -> Result<PeerOptions, String> {
    // In flags, 0 stands for any AS.
    let lowest_as = u32::from(source == Source::ConfigMap);
    Ok(PeerOptions {
        peer_as: fields
            .number("as", lowest_as..=u32::MAX)?
            .filter(|number| *number > 0)
            .map(AsNumber),
        port: fields.number("port", 1..=u16::MAX)?.unwrap_or(BGP_PORT),
        password: None,
        distance: read_distance(fields, source)?,
        bfd: read_bfd(fields, source)?,
        graceful_notification: read_switch(fields, "graceful-notification", source)?
            .unwrap_or_default(),
        role: fields.get("role", parse_role)?,
        attributes: read_attributes(fields)?,
    })
}

fn read_switch(
    fields: &KnownFields<'_>,
    name: &str,
    source: Source,
) -> Result<Option<bool>, String> {
    fields.get(name, |value| match parse_go_bool(value.as_str().unwrap_or_default()) {
        Ok(is_on) if source == Source::Flags => Ok(is_on),
        _ => parse_bool(value),
    })
}

fn read_distance(fields: &KnownFields<'_>, source: Source) -> Result<PeerDistance, String> {
    let is_multihop = read_switch(fields, "multihop", source)?.unwrap_or_default();
    match (is_multihop, fields.number("ttl-security", 1..=u8::MAX)?) {
        (false, None) => Ok(PeerDistance::Direct),
        (true, None) => Ok(MULTIHOP_DISTANCE),
        (false, Some(hops)) => Ok(PeerDistance::TtlSecurity(hops)),
        (true, Some(_)) => {
            Err("ttl-security: it conflicts with multihop; remove multihop".to_owned())
        }
    }
}

fn read_bfd(fields: &KnownFields<'_>, source: Source) -> Result<Option<Bfd>, String> {
    let transmit =
        fields.get("bfd-transmit-interval", |value| parse_bfd_interval(value, source))?;
    let receive = fields.get("bfd-receive-interval", |value| parse_bfd_interval(value, source))?;
    let multiplier = fields.number("bfd-detect-multiplier", NonZeroU8::MIN..=NonZeroU8::MAX)?;
    // A BFD timer has no effect without BFD, so in the ConfigMap it enables BFD unless `bfd` is false.
    let has_timer = transmit.is_some() || receive.is_some() || multiplier.is_some();
    if !read_switch(fields, "bfd", source)?.unwrap_or(has_timer && source == Source::ConfigMap) {
        return Ok(None);
    }
    Ok(Some(Bfd {
        transmit: transmit.unwrap_or(DEFAULT_BFD.transmit),
        receive: receive.unwrap_or(DEFAULT_BFD.receive),
        multiplier: multiplier.unwrap_or(DEFAULT_BFD.multiplier),
    }))
}

fn read_attributes(fields: &KnownFields<'_>) -> Result<Attributes, String> {
    let prepend =
        fields.get("prepend", |value| parse_prepend(&scalar(value).unwrap_or_default()))?;
    Ok(Attributes {
        med: fields.number("med", 0..=u32::MAX)?,
        prepend: prepend.unwrap_or_default(),
        ..fields.bgp_attributes()?
    })
}

fn parse_bfd_interval(value: &Value, source: Source) -> Result<Duration, String> {
    let longest = if source == Source::Flags { u128::from(u32::MAX) } else { 60_000 };
    match duration(value, Duration::from_millis) {
        // Threads are not scheduled reliably below 10 ms.
        Some(interval) if (10..=longest).contains(&interval.as_millis()) => Ok(interval),
        _ => Err(format!("{value} is not 10 to {longest} milliseconds")),
    }
}

/// A node advertises only its own routes, so it is never a provider.
fn parse_role(value: &Value) -> Result<BgpRole, String> {
    match scalar(value).unwrap_or_default().as_str() {
        "customer" => Ok(BgpRole::CUSTOMER),
        "rs-client" => Ok(BgpRole::ROUTE_SERVER_CLIENT),
        _ => Err(format!("{value} is neither customer nor rs-client")),
    }
}
