//! The list `vips` of a host outside a cluster, and the prefix lengths of VIPs.

use crate::config::control_plane::{ADDRESS, parse_addresses};
use crate::config::fields::{Fields, nested_value};
use crate::config::health_check::read_health_check;
use crate::config::standalone::{StandaloneConfig, is_set};
use announcer_core::balancer::options::{parse_duration, parse_name, parse_optional_duration};
use announcer_core::balancer::{CheckKind, HealthCheck};
use announcer_core::model::config::ControlPlaneAddress;
use announcer_core::model::peer_vip::{MAX_PEER_VIPS, PeerVip, PreferredPeer};
use announcer_core::raft::options::{VIPS, parse_id};
use announcer_core::vip::options::VIP_SUBNET;
use announcer_core::vip::subnets::PrefixLengths;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU8;
use std::path::PathBuf;
use std::time::Duration;
use types::address::Vip;
use types::settings::{ParsedSettings, parse_as, parse_from_str};

/// Time for which a preferred peer has to be healthy, unless the file names another.
const DEFAULT_PREEMPT_DELAY: Duration = Duration::from_secs(10);
/// Default interval of a check by a command, which costs more than one by a socket.
const COMMAND_INTERVAL: Duration = Duration::from_secs(1);
/// Its default timeout.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);

/// The health check of a VIP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VipCheck {
    /// What is checked.
    pub subject: CheckSubject,
    /// How, and how often.
    pub settings: HealthCheck,
}

/// What the check of a VIP asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CheckSubject {
    /// A server, as a load balancer checks a backend.
    Server(SocketAddr),
    /// A command, which has to end with status 0.
    Command {
        /// Path or name of the program.
        program: PathBuf,
        /// Its arguments. They may hold a password, and are never shown.
        arguments: Vec<String>,
    },
}

/// An entry of the list.
struct Entry {
    vip: PeerVip,
    prefix_lengths: BTreeMap<Vip, u8>,
    check: Option<VipCheck>,
}

/// Adds the VIPs to `config`, which has the peers: those of `vips`, or else the one of `vip`.
pub(super) fn add_to(config: &mut StandaloneConfig, options: &mut ParsedSettings) {
    if !is_set(options, &VIPS) {
        config.addresses = options.configured(&ADDRESS).unwrap_or_default();
        config.vips = vec![PeerVip::default()];
        return;
    }
    if options.text(&ADDRESS).is_some() {
        let message = "vips: vip (address) is set, too; make it an entry of vips";
        options.errors.push(message.to_owned());
    }
    let Some((value, place)) = nested_value(options, &VIPS) else {
        let error = "expected a list whose entries have a name and an address";
        options.parse_value(&VIPS, |_| Err::<(), _>(error));
        return;
    };
    let entries = place.read_list(options, value, |fields| read_entry(fields, config));
    if entries.len() > MAX_PEER_VIPS {
        options.errors.push(format!("vips: there are more than {MAX_PEER_VIPS}"));
    }
    for Entry { vip, prefix_lengths, check } in entries {
        if config.vips.iter().any(|known| known.name == vip.name) {
            options.errors.push(format!("vips: two of them have the name {:?}", vip.name));
        }
        for address in &vip.addresses {
            if config.addresses.contains(&ControlPlaneAddress::Vip(*address)) {
                options.errors.push(format!("vips: two of them have the address {address}"));
            }
            config.addresses.push(ControlPlaneAddress::Vip(*address));
        }
        config.prefix_lengths.extend(prefix_lengths);
        config.checks.extend(check.map(|check| (vip.name.clone(), check)));
        config.vips.push(vip);
    }
}

fn read_entry(fields: &mut Fields<'_>, config: &StandaloneConfig) -> Option<Entry> {
    let name = fields.require("name", parse_name);
    let addresses = fields.require("address", parse_literal_addresses);
    let interface = fields.take_parsed("interface", parse_from_str);
    let preferred = read_preferred_peer(fields, config);
    let check = fields.take_value_with_place("healthCheck");
    let check = check.and_then(|(value, place)| place.read(fields.options, value, read_check));
    let (addresses, prefix_lengths) = addresses?;
    let vip = PeerVip { name: name?, addresses, interface, preferred };
    Some(Entry { vip, prefix_lengths, check })
}

fn parse_literal_addresses(text: &str) -> Result<(BTreeSet<Vip>, BTreeMap<Vip, u8>), String> {
    let (addresses, prefix_lengths) = parse_addresses(text)?;
    let literal = |address| match address {
        ControlPlaneAddress::Vip(vip) => Ok(vip),
        ControlPlaneAddress::Dns(name) => {
            Err(format!("{name:?} is not an IP address; only vip takes a DNS name"))
        }
    };
    Ok((addresses.into_iter().map(literal).collect::<Result<_, _>>()?, prefix_lengths))
}

fn read_preferred_peer(
    fields: &mut Fields<'_>,
    config: &StandaloneConfig,
) -> Option<PreferredPeer> {
    if fields.has("preemptDelay") && !fields.has("preferredPeer") {
        fields.add_error("preemptDelay", "it needs preferredPeer");
    }
    let delay = fields.take_parsed("preemptDelay", parse_optional_duration);
    let id = fields.take_parsed("preferredPeer", |text| {
        let id = parse_id(text)?;
        let ids: Vec<_> = config.peers().map(|peer| peer.id.0.as_str()).collect();
        if config.remote_peers.is_empty() || ids.contains(&id.0.as_str()) {
            return Ok(id);
        }
        Err(format!("{text:?} is not the id of a peer: {}", ids.join(", ")))
    })?;
    let delay = delay.map_or(DEFAULT_PREEMPT_DELAY, Option::unwrap_or_default);
    fields.show("preemptDelay", format!("{delay:?}"));
    Some(PreferredPeer { id, delay })
}

fn read_check(fields: &mut Fields<'_>) -> Option<VipCheck> {
    if let Some((command, _)) = fields.take_value_with_place("command") {
        return read_command_check(fields, &command);
    }
    let ip = fields.take_parsed("address", |text| parse_as::<IpAddr>(text, "an IP address"));
    let has_port = fields.has("port");
    let settings = read_health_check(fields, false);
    if settings.kind == CheckKind::None {
        return None;
    }
    if !has_port {
        fields.add_error("port", "a value is required, or a command");
    }
    let address = SocketAddr::new(ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), settings.port?);
    fields.show("address", address.ip());
    Some(VipCheck { subject: CheckSubject::Server(address), settings })
}

fn read_command_check(fields: &mut Fields<'_>, command: &Value) -> Option<VipCheck> {
    fields.take_parsed("type", |text| match text.eq_ignore_ascii_case("command") {
        true => Ok(()),
        false => Err("a check has either a command or a type".to_owned()),
    });
    let mut settings = HealthCheck::new(CheckKind::Connect);
    (settings.interval, settings.timeout) = (COMMAND_INTERVAL, COMMAND_TIMEOUT);
    fields.update(&mut settings.interval, "interval", parse_duration);
    fields.update(&mut settings.timeout, "timeout", parse_duration);
    for (count, key) in [(&mut settings.rise, "rise"), (&mut settings.fall, "fall")] {
        fields.update(count, key, |text| {
            parse_as(text, "a number from 1 to 255").map(NonZeroU8::get)
        });
    }
    let words = command_words(command).inspect_err(|error| fields.add_error("command", error));
    let mut words = words.ok()?.into_iter();
    let (program, arguments): (_, Vec<_>) = (words.next()?, words.collect());
    let hidden = if arguments.is_empty() { "" } else { " (arguments hidden)" };
    fields.show("command", format!("{program}{hidden}"));
    fields.show("interval", format!("{:?}", settings.interval));
    fields.show("timeout", format!("{:?}", settings.timeout));
    fields.show("rise", settings.rise);
    fields.show("fall", settings.fall);
    let subject = CheckSubject::Command { program: program.into(), arguments };
    Some(VipCheck { subject, settings })
}

/// Returns the program and its arguments: the items of a list, or the words of a text.
fn command_words(command: &Value) -> Result<Vec<String>, &'static str> {
    let word = |item: &Value| match item {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(item.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    let words: Option<Vec<String>> = match command {
        Value::Array(items) => items.iter().map(word).collect(),
        Value::String(text) if text.contains(['\'', '"', '|', '&', ';', '<', '>', '$', '`']) => {
            return Err("no shell reads it; write a list, such as [sh, -c, 'TEXT']");
        }
        other => word(other).map(|text| text.split_whitespace().map(str::to_owned).collect()),
    };
    words.filter(|words| !words.is_empty()).ok_or("expected a program and its arguments")
}

/// Returns the entry that a load balancer names.
pub(super) fn find(standalone: Option<&StandaloneConfig>, name: &str) -> Result<PeerVip, String> {
    let mut vips = standalone.into_iter().flat_map(|standalone| &standalone.vips);
    let found = vips.find(|vip| vip.name == name && !vip.addresses.is_empty());
    found.cloned().ok_or_else(|| format!("{name:?} is not the name of an entry of vips"))
}

/// Returns the prefix lengths of all VIPs. They have an effect only with `arp`, or in a layer 2 pool.
pub(super) fn prefix_lengths(
    options: &mut ParsedSettings,
    standalone: Option<&StandaloneConfig>,
    arp: bool,
) -> PrefixLengths {
    let mut lengths = options.configured(&VIP_SUBNET).unwrap_or_default();
    // A faulty address is reported where the addresses are read.
    let of_address = options.text(&ADDRESS).and_then(|text| parse_addresses(text).ok());
    lengths.by_address = of_address.map(|(_, lengths)| lengths).unwrap_or_default();
    lengths.by_address.extend(standalone.into_iter().flat_map(|config| &config.prefix_lengths));
    if !arp && !lengths.is_empty() {
        let message = "vip_subnet has no effect on a VIP that is announced without ARP, and neither has a prefix length behind an \
                       address: such a VIP is announced as a /32 or /128; bgp_aggregate advertises subnets by BGP";
        options.warnings.push(message.to_owned());
    }
    lengths
}

#[cfg(test)]
mod tests;
