//! Turns BGP peers and their BFD profiles into keys `peer-NAME`.

use super::fields::Fields;
use super::messages::Messages;
use super::resources::Resources;
use super::selectors::Selectors;
use super::yaml::Mapping;
use std::collections::BTreeMap;
use types::pools::{NamedPeer, PASSWORD_SECRET, PEER_PREFIX};
use types::settings::parse_go_duration;

/// The API server adds it to every peer.
const DEFAULT_PORT: u64 = 179;

/// Our fields of a BFD profile, with their values.
type BfdProfile = [(&'static str, Option<u64>); 3];

/// Returns the keys of the peers that can be carried over.
pub(super) fn convert(resources: &Resources, messages: &mut Messages) -> BTreeMap<String, String> {
    let mut profiles = BTreeMap::new();
    for (name, profile) in &resources.bfd_profiles {
        profiles.insert(name.as_str(), read_bfd_profile(profile.fields(messages)));
    }
    let mut data = BTreeMap::new();
    for (name, peer) in &resources.peers {
        let mut fields = peer.fields(messages);
        match convert_peer(name, &mut fields, &profiles) {
            Ok(value) => {
                data.insert(format!("{PEER_PREFIX}{name}"), value);
                fields.finish();
            }
            Err(cause) => fields.warn(&format!("the peer is left out: {cause}")),
        }
    }
    data
}

fn read_bfd_profile(mut fields: Fields<'_>) -> BfdProfile {
    let profile = [
        ("bfd-receive-interval", fields.number("receiveInterval")),
        ("bfd-transmit-interval", fields.number("transmitInterval")),
        ("bfd-detect-multiplier", fields.number("detectMultiplier")),
    ];
    fields.finish();
    profile
}

/// Returns the value of the key, or why there is none.
fn convert_peer(
    name: &str,
    fields: &mut Fields<'_>,
    profiles: &BTreeMap<&str, BfdProfile>,
) -> Result<String, String> {
    // Outside the VRF, its address may belong to another router.
    if let Some(vrf) = fields.word("vrf") {
        return Err(format!("it has vrf {vrf}, and kube-vip opens no session in a VRF"));
    }
    let mut peer = Mapping::default();
    let address = fields.word("peerAddress");
    let has_address = address.is_some();
    peer.text("address", address);
    peer.text("interface", fields.word("interface"));
    add_as_numbers(&mut peer, fields, has_address)?;
    peer.list("nodes", &Selectors::read(fields, "nodeSelectors").texts());
    peer.text("source", fields.word("sourceAddress"));
    peer.text("router-id", fields.word("routerID"));
    peer.number("port", fields.number("peerPort").filter(|port| *port != DEFAULT_PORT));
    add_timers(&mut peer, fields);
    if fields.boolean("ebgpMultiHop") == Some(true) {
        peer.plain("multihop", true);
    }
    add_bfd(&mut peer, fields, profiles);
    if fields.discard_passwords() {
        peer.text("password-file", Some(name.to_owned()));
        fields.warn(&format!(
            "the password is not copied; put it into the Secret {PASSWORD_SECRET} under the key {name}"
        ));
    }
    // kube-vip offers both to every peer.
    fields.take("enableGracefulRestart");
    fields.take("dualStackAddressFamily");

    let value = peer.into_text();
    NamedPeer::parse(name, &value)?;
    Ok(value)
}

fn add_as_numbers(
    peer: &mut Mapping,
    fields: &mut Fields<'_>,
    has_address: bool,
) -> Result<(), String> {
    let router_as = fields.number("myASN");
    let local_as = fields.number("localASN").or(router_as);
    if local_as.is_none() {
        return Err("myASN is missing; add the AS number of the nodes".to_owned());
    }
    let mut peer_as = fields.number("peerASN");
    match fields.word("dynamicASN").as_deref() {
        Some("internal") => peer_as = local_as,
        Some(_) if has_address => {
            return Err(
                "kube-vip needs the AS number of a peer with an address; replace dynamicASN by peerASN"
                    .to_owned(),
            );
        }
        _ => {}
    }
    peer.number("as", peer_as);
    peer.number("local-as", local_as);
    Ok(())
}

fn add_timers(peer: &mut Mapping, fields: &mut Fields<'_>) {
    let mut hold_time = seconds(fields, "holdTime");
    let keepalive = seconds(fields, "keepaliveTime");
    // As in MetalLB.
    if hold_time.is_none() {
        hold_time = keepalive.map(|interval| interval.saturating_mul(3));
    }
    peer.number("hold-time", hold_time);
    peer.number("keepalive", keepalive);
}

/// Returns whole seconds. MetalLB has stored `0s` for timers that were not set.
fn seconds(fields: &mut Fields<'_>, name: &str) -> Option<u64> {
    let Ok(time) = parse_go_duration(&fields.word(name)?) else {
        fields.error(&format!("{name} is not a duration; write for example 90s"));
        return None;
    };
    if time.is_zero() {
        return None;
    }
    Some(time.as_secs().max(1))
}

fn add_bfd(peer: &mut Mapping, fields: &mut Fields<'_>, profiles: &BTreeMap<&str, BfdProfile>) {
    let Some(name) = fields.word("bfdProfile") else { return };
    peer.plain("bfd", true);
    let Some(profile) = profiles.get(name.as_str()) else {
        fields.warn(&format!("bfdProfile {name} does not exist, so BFD gets the default timers"));
        return;
    };
    for (field, value) in *profile {
        peer.number(field, value);
    }
}
