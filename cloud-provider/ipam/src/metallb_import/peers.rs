//! Turns BGP peers and their BFD profiles into keys `peer-NAME`.

use super::fields::Fields;
use super::messages::Messages;
use super::resources::{Resources, labels_of};
use super::selectors::Selectors;
use super::speakers::Speakers;
use super::yaml::Mapping;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;
use types::labels::{Labels, Selector};
use types::pools::{NamedPeer, PASSWORD_SECRET, PeerAddress};
use types::settings::parse_go_duration;

/// The API server adds it to every peer.
const DEFAULT_PORT: u64 = 179;
/// Seconds of hold time in MetalLB's native mode. Ours is shorter, and a router may refuse that.
const NATIVE_HOLD_TIME: u64 = 90;
/// The same with FRR.
const FRR_HOLD_TIME: u64 = 180;

/// Our fields of a BFD profile, with their values.
type BfdProfile = [(&'static str, Option<u64>); 3];

/// A peer that is carried over.
pub(super) struct Peer {
    /// Kind and name, for messages.
    pub(super) subject: String,
    /// The value of its key.
    pub(super) value: String,
    pub(super) parsed: NamedPeer,
    /// The only family of the routes that MetalLB sends to it; `None`: both.
    pub(super) only_family: Option<Family>,
}

/// Returns the peers that can be carried over, ordered by name.
pub(super) fn convert(
    resources: &Resources,
    speakers: &Speakers,
    messages: &mut Messages,
) -> Vec<Peer> {
    let mut profiles = BTreeMap::new();
    for (name, profile) in &resources.bfd_profiles {
        profiles.insert(name.as_str(), read_bfd_profile(profile.fields(messages)));
    }
    let mut peers = Vec::new();
    for (name, resource) in &resources.peers {
        let mut fields = resource.fields(messages);
        let is_dual_stack = fields.boolean("dualStackAddressFamily") == Some(true);
        match convert_peer(name, &mut fields, &profiles, speakers) {
            Ok((value, parsed)) => {
                let only_family = match parsed.address {
                    PeerAddress::Ip(address) if !is_dual_stack => Some(Family::of(address)),
                    _ => None,
                };
                peers.push(Peer { subject: resource.subject.clone(), value, parsed, only_family });
                fields.finish();
            }
            Err(cause) => fields.warn(&format!("the peer is left out: {cause}")),
        }
    }
    report_second_sessions(&peers, resources, messages);
    peers
}

/// A node has one session with a router, whatever its source address or port. The first key by name gets it.
fn report_second_sessions(peers: &[Peer], resources: &Resources, messages: &mut Messages) {
    let nodes: Vec<Labels> = resources.nodes.iter().map(labels_of).collect();
    let mut earlier: Vec<(&Peer, BTreeSet<usize>)> = Vec::new();
    for peer in peers {
        let selected = selected_nodes(&peer.parsed.nodes, &nodes);
        let first = earlier.iter().find(|(other, selected_by_other)| {
            if other.parsed.address != peer.parsed.address {
                return false;
            }
            // Without Nodes in the input, every combination of labels may exist.
            if nodes.is_empty() {
                return may_select_one_node(&other.parsed.nodes, &peer.parsed.nodes);
            }
            !selected.is_disjoint(selected_by_other)
        });
        if let Some((first, _)) = first {
            messages.warn(format!(
                "{}: it is ignored on nodes that also have {}, because a node has one session with a router; \
                 there, pools whose peers name only {} get no route",
                peer.subject, first.subject, peer.parsed.name
            ));
        }
        earlier.push((peer, selected));
    }
}

/// Returns the positions of the `nodes` that match one of `selectors`; all if there is none.
fn selected_nodes(selectors: &[Selector], nodes: &[Labels]) -> BTreeSet<usize> {
    let mut selected = BTreeSet::new();
    for (position, labels) in nodes.iter().enumerate() {
        if selectors.is_empty() || selectors.iter().any(|selector| selector.matches(labels)) {
            selected.insert(position);
        }
    }
    selected
}

fn may_select_one_node(first: &[Selector], second: &[Selector]) -> bool {
    if first.is_empty() || second.is_empty() {
        return true;
    }
    first.iter().any(|one| second.iter().any(|other| one.overlaps(other)))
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

/// Returns the value of the key and what it says, or why there is none.
fn convert_peer(
    name: &str,
    fields: &mut Fields<'_>,
    profiles: &BTreeMap<&str, BfdProfile>,
    speakers: &Speakers,
) -> Result<(String, NamedPeer), String> {
    // Outside the VRF, its address may belong to another router.
    if let Some(vrf) = fields.word("vrf") {
        return Err(format!("it has vrf {vrf}, and kube-vip opens no session in a VRF"));
    }
    let mut peer = Mapping::default();
    let address = fields.word("peerAddress");
    let bfd_profile = fields.word("bfdProfile");
    // The native implementation has neither BFD nor unnumbered peers.
    let uses_frr = speakers.use_frr || bfd_profile.is_some() || address.is_none();
    peer.text("address", address.clone());
    peer.text("interface", fields.word("interface"));
    let is_external = add_as_numbers(&mut peer, fields, address.is_some())?;
    peer.list("nodes", &speakers.restrict(Selectors::read(fields, "nodeSelectors").texts()));
    peer.text("source", fields.word("sourceAddress"));
    peer.text("router-id", fields.word("routerID"));
    peer.number("port", fields.number("peerPort").filter(|port| *port != DEFAULT_PORT));
    add_timers(&mut peer, fields, if uses_frr { FRR_HOLD_TIME } else { NATIVE_HOLD_TIME });
    // The native implementation does not limit the TTL, so it needs no ebgpMultiHop. Without BFD,
    // `multihop` does no harm to a neighbor.
    let may_be_distant =
        !uses_frr && is_external && !address.is_some_and(|text| is_loopback(&text));
    if fields.boolean("ebgpMultiHop") == Some(true) || may_be_distant {
        peer.plain("multihop", true);
    }
    // Without BFD, kube-vip offers it to every peer.
    if fields.boolean("enableGracefulRestart") == Some(true) && bfd_profile.is_some() {
        fields.warn(
            "enableGracefulRestart is not carried over, because kube-vip has no graceful restart with BFD; remove bfd to keep it",
        );
    }
    if let Some(profile) = bfd_profile {
        add_bfd(&mut peer, &profile, fields, profiles);
    }
    if fields.discard_passwords() {
        peer.text("password-file", Some(name.to_owned()));
        fields.warn(&format!(
            "the password is not copied; put it into the Secret {PASSWORD_SECRET} under the key {name}"
        ));
    }
    let value = peer.into_text();
    let parsed = NamedPeer::parse(name, &value)?;
    Ok((value, parsed))
}

fn is_loopback(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns whether the peer is in another AS than the nodes.
fn add_as_numbers(
    peer: &mut Mapping,
    fields: &mut Fields<'_>,
    has_address: bool,
) -> Result<bool, String> {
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
    Ok(peer_as != local_as)
}

fn add_timers(peer: &mut Mapping, fields: &mut Fields<'_>, default_hold_time: u64) {
    let mut hold_time = seconds(fields, "holdTime");
    let keepalive = seconds(fields, "keepaliveTime");
    // As in MetalLB.
    if hold_time.is_none() {
        hold_time = keepalive.map(|interval| interval.saturating_mul(3));
    }
    peer.plain("hold-time", hold_time.unwrap_or(default_hold_time));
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

fn add_bfd(
    peer: &mut Mapping,
    name: &str,
    fields: &mut Fields<'_>,
    profiles: &BTreeMap<&str, BfdProfile>,
) {
    peer.plain("bfd", true);
    let Some(profile) = profiles.get(name) else {
        fields.warn(&format!("bfdProfile {name} does not exist, so BFD gets the default timers"));
        return;
    };
    for (field, value) in *profile {
        peer.number(field, value);
    }
}
