//! Parses the value of `bgp_peers`: a list of peers, each with its options.

use crate::model::bgp_peer::{NextHopMode, NextHops, PeerName, PeerSpec};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use types::bgp::Password;
use types::bgp::service_annotations::parse_next_hops;
use types::pools::peer_options::{PEER_OPTIONS, parse_peer_options};
use types::spelling::plain;

/// Options of one peer by the result of [`normalize_key`].
pub type PeerFields = BTreeMap<String, String>;

/// Keys of the BFD options, in the order of the short form.
const BFD_FIELDS: [&str; 4] =
    ["bfd", "bfdreceiveinterval", "bfdtransmitinterval", "bfddetectmultiplier"];
/// The options beside [`PEER_OPTIONS`].
const PEER_FIELDS: [&str; 7] =
    ["address", "interface", "password", "next-hop", "mpbgp_nexthop", "mpbgp_ipv4", "mpbgp_ipv6"];

/// Returns the peer that `fields` describe, with next hops from `defaults` if it has none.
///
/// # Errors
/// A message about the first invalid option. It never quotes values: with a field too many or too few, the password is
/// in the place of another one.
fn parse_peer(fields: &PeerFields, defaults: &PeerFields) -> Result<PeerSpec, String> {
    let known = [&PEER_FIELDS[..], &PEER_OPTIONS].concat();
    if !fields.keys().all(|key| known.iter().any(|name| plain(name) == *key)) {
        return Err(format!(
            "unknown option; use one of {}. Timers and the local AS have flags of their own, such as bgp_hold_time and bgp_as",
            known.join(", ")
        ));
    }
    let fields = PeerFieldReader { fields, defaults };
    let name = match (fields.text("address"), fields.text("interface")) {
        (Some(_), None) => PeerName::Address(fields.required("address")?),
        (None, Some(interface)) => PeerName::Interface(interface.to_owned()),
        _ => return Err("an address is required, or unnumbered: and an interface".to_owned()),
    };
    let mut options = parse_peer_options(|name| fields.text(&plain(name)))?;
    if options.peer_as.is_none() && matches!(name, PeerName::Address(_)) {
        return Err(format!("the AS number of {name} is missing; write {name}:AS"));
    }
    options.password = fields.text("password").map(|text| Password::from(text.to_owned()));
    Ok(PeerSpec { name, options, next_hops: fields.next_hop_mode()? })
}

/// Returns the next hops in `defaults`, for a peer without its own.
///
/// # Errors
/// The options are invalid.
pub fn default_next_hops(defaults: &PeerFields) -> Result<NextHopMode, String> {
    PeerFieldReader { fields: defaults, defaults }.next_hop_mode()
}

struct PeerFieldReader<'a> {
    fields: &'a PeerFields,
    defaults: &'a PeerFields,
}

impl PeerFieldReader<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        let fields = self.fields.get(name).filter(|text| !text.is_empty());
        fields.or_else(|| self.defaults.get(name)).map(String::as_str)
    }

    fn parsed<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>, String> {
        let parse = |text: &str| text.parse().map_err(|error| format!("{name}: {error}"));
        self.text(name).map(parse).transpose()
    }

    fn required<T: FromStr<Err: Display>>(&self, name: &str) -> Result<T, String> {
        self.parsed(name)?.ok_or_else(|| format!("{name} is missing"))
    }

    fn next_hop_mode(&self) -> Result<NextHopMode, String> {
        if let Some(text) = self.text("nexthop") {
            let addresses = parse_next_hops(text).map_err(|error| format!("next_hop: {error}"))?;
            return Ok(NextHopMode::Explicit(addresses.into_values().collect()));
        }
        match self.text("mpbgpnexthop") {
            None | Some("auto_sourceip" | "auto_sourceif") => Ok(NextHopMode::Auto),
            Some("fixed") => {
                let fixed =
                    NextHops { v4: self.parsed("mpbgpipv4")?, v6: self.parsed("mpbgpipv6")? };
                let is_empty = fixed == NextHops::default();
                let message = "mpbgp_nexthop=fixed: set mpbgp_ipv4 or mpbgp_ipv6";
                if is_empty { Err(message.to_owned()) } else { Ok(NextHopMode::Fixed(fixed)) }
            }
            Some(_) => {
                Err("mpbgp_nexthop is not one of fixed, auto_sourceip and auto_sourceif".to_owned())
            }
        }
    }
}

// Parses lists of BGP peers: kube-vip's short form, or a JSON list like the one in its configuration file.
//
// ```text
//   192.0.2.1:65000:password:true:179:mpbgp_nexthop=fixed;mpbgp_ipv6=2001:db8::1:true;300;300;3
//   address   AS    password |    port  options                                  BFD: rx, tx (ms), multiplier
//                            multihop
//   [2001:db8::2]:65000      unnumbered:eth0:65000      192.0.2.1:65000:::179:communities=[65000:100 no-export];med=10
// ```

/// Names of the leading fields of the short form, in their order; options and BFD follow.
const LEADING_FIELDS: [&str; 5] = ["address", "as", "password", "multihop", "port"];
/// Prefix of an unnumbered peer.
const UNNUMBERED_PREFIX: &str = "unnumbered:";

/// Parses all peers in `text`; peers without next hops get those in `defaults`.
///
/// # Errors
/// A message for each invalid peer, without its password.
pub fn parse_peers(text: &str, defaults: &PeerFields) -> Result<Vec<PeerSpec>, String> {
    let mut peers: Vec<PeerSpec> = Vec::new();
    let mut errors = Vec::new();
    for (peer_fields, number) in split_peers(text)?.into_iter().zip(1..) {
        let known = |peer: &PeerSpec| peers.iter().any(|known| known.name == peer.name);
        match peer_fields.and_then(|peer_fields| parse_peer(&peer_fields, defaults)) {
            Ok(peer) if known(&peer) => errors.push(format!("{} is listed twice", peer.name)),
            Ok(peer) => peers.push(peer),
            Err(error) => errors.push(format!("peer {number}: {error}")),
        }
    }
    match (errors.is_empty(), peers.is_empty()) {
        (true, false) => Ok(peers),
        (true, true) => Err("no peer is listed; write address:AS".to_owned()),
        (false, _) => Err(errors.join("; ")),
    }
}

/// Returns whether the peers in `text` contain a password.
pub fn contains_password(text: &str) -> bool {
    // An invalid list may contain a password anywhere.
    let Ok(peers) = split_peers(text) else { return true };
    let has_password = |peer_fields: Result<PeerFields, String>| {
        peer_fields.map_or(true, |peer_fields| {
            peer_fields.get("password").is_some_and(|text| !text.is_empty())
        })
    };
    peers.into_iter().any(has_password)
}

/// Splits `text` into peers and parses the fields of each.
fn split_peers(text: &str) -> Result<Vec<Result<PeerFields, String>>, String> {
    if text.trim_start().starts_with("[{") {
        let list: Vec<Map<String, Value>> =
            serde_json::from_str(text).map_err(|_| "not a JSON list of objects".to_owned())?;
        return Ok(list.into_iter().map(from_json).collect());
    }
    let each = split_outside_brackets(text, ',')
        .into_iter()
        .map(str::trim)
        .filter(|text| !text.is_empty());
    Ok(each.map(from_short_form).collect())
}

fn from_json(peer: Map<String, Value>) -> Result<PeerFields, String> {
    let text = |(name, value): (String, Value)| {
        let text = match value {
            Value::String(text) => text,
            Value::Null => String::new(),
            Value::Array(parts) => {
                let texts = parts.iter().map(|part| part.as_str());
                texts
                    .collect::<Option<Vec<_>>>()
                    .ok_or_else(|| invalid_field_message(&name))?
                    .join(" ")
            }
            Value::Bool(_) | Value::Number(_) => value.to_string(),
            Value::Object(_) => return Err(invalid_field_message(&name)),
        };
        Ok((normalize_key(&name), text))
    };
    peer.into_iter().map(text).collect()
}

fn invalid_field_message(name: &str) -> String {
    format!("{name}: expected a string, a number or a list of strings")
}

fn from_short_form(text: &str) -> Result<PeerFields, String> {
    let mut peer_fields = PeerFields::new();
    let rest = match text.strip_prefix(UNNUMBERED_PREFIX) {
        Some(rest) => {
            let (interface, rest) = rest.split_once(':').unwrap_or((rest, ""));
            peer_fields.insert("interface".to_owned(), interface.to_owned());
            format!(":{rest}")
        }
        None => match text.strip_prefix('[') {
            Some(ipv6) => {
                let (address, rest) = ipv6.split_once(']').ok_or("\"]\" is missing")?;
                peer_fields.insert("address".to_owned(), address.to_owned());
                rest.to_owned()
            }
            None => text.to_owned(),
        },
    };
    let mut fields = split_outside_brackets(&rest, ':').into_iter();
    for (name, field) in LEADING_FIELDS.iter().zip(fields.by_ref()) {
        // kube-vip before 1.2 writes options after a slash.
        let (field, options) = match field.split_once('/') {
            Some((field, options)) if *name == "multihop" => (field, options),
            _ => (field, ""),
        };
        if !field.is_empty() {
            peer_fields.insert((*name).to_owned(), field.to_owned());
        }
        add_options(&mut peer_fields, options)?;
    }
    add_options(&mut peer_fields, fields.next().unwrap_or_default())?;
    let bfd: Vec<&str> = fields.next().unwrap_or_default().split(';').collect();
    if bfd.len() == BFD_FIELDS.len() {
        let each = BFD_FIELDS.iter().zip(bfd).filter(|(_, text)| !text.is_empty());
        peer_fields.extend(each.map(|(name, text)| ((*name).to_owned(), text.to_owned())));
    } else if bfd != [""] {
        return Err("BFD needs four parts, such as true;300;300;3".to_owned());
    }
    if fields.next().is_some() {
        return Err("more than seven fields".to_owned());
    }
    Ok(peer_fields)
}

/// Parses semicolon-separated options, each as `name=value`.
fn add_options(peer_fields: &mut PeerFields, options: &str) -> Result<(), String> {
    for option in options.split(';').filter(|option| !option.is_empty()) {
        let (name, value) =
            option.split_once('=').ok_or("an option without a value; write name=value")?;
        peer_fields.insert(normalize_key(name), value.trim_matches(['[', ']']).to_owned());
    }
    Ok(())
}

/// Splits `text` at `separator`, except within brackets after `=`.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let (mut parts, mut start, mut in_brackets, mut previous) = (Vec::new(), 0, false, separator);
    for (index, character) in text.char_indices() {
        match character {
            '[' if previous == '=' => in_brackets = true,
            ']' => in_brackets = false,
            character if character == separator && !in_brackets => {
                parts.push(text.get(start..index).unwrap_or_default());
                start = index + character.len_utf8();
            }
            _ => {}
        }
        previous = character;
    }
    parts.push(text.get(start..).unwrap_or_default());
    parts
}

/// Returns `name` as a key of [`PeerFields`].
pub fn normalize_key(name: &str) -> String {
    let key = plain(name);
    match key.as_str() {
        // The names in manifests of the original kube-vip. The manual documents `local_pref`, too.
        "bfdenabled" => "bfd".to_owned(),
        "localpref" => "localpreference".to_owned(),
        _ => key,
    }
}

#[cfg(test)]
mod tests;
