//! Options of a host outside a cluster, and the configuration file of the original kube-vip 0.1 to 0.3 that has them.

use crate::config::control_plane::ADDRESS;
use crate::config::fields::{Fields, nested_value};
use crate::config::services::SERVICES;
use crate::config::vips::VipCheck;
use crate::config::{Environment, parse_list_items, vips, warn_without_effect};
use announcer_core::balancer::options::LOAD_BALANCERS;
use announcer_core::election::options::{HELLO_INTERVAL, HELLO_KEY_FILE, LEADER_ELECTION};
use announcer_core::model::config::ControlPlaneAddress;
use announcer_core::model::options::parse_port;
use announcer_core::model::peer_vip::PeerVip;
use announcer_core::raft::options::{
    DISABLE_VIP, LOCAL_PEER, REMOTE_PEERS, SINGLE_NODE, START_AS_LEADER, VIPS, parse_id, parse_peer,
};
use announcer_core::raft::{Peer, RaftConfig};
use announcer_core::vip::options::ARP;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use types::address::{Host, Vip};
use types::settings::{ParsedSettings, Setting, SettingSource};

/// Port of a peer in a file that names none.
const DEFAULT_PORT: u16 = 10_000;
/// Limit of other peers.
const MAX_REMOTE_PEERS: usize = 31;

/// Settings of a process outside a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StandaloneConfig {
    /// This peer; `None` for a single node that names none.
    pub local_peer: Option<Peer>,
    /// The other peers; none for a single node.
    pub remote_peers: Vec<Peer>,
    /// This peer gets the VIP when all start together (`startAsLeader`).
    pub start_as_leader: bool,
    /// The owner sends gratuitous ARP and neighbor advertisements.
    pub announces: bool,
    /// The VIPs, also where this process never owns them (`disableVIP`).
    pub addresses: Vec<ControlPlaneAddress>,
    /// The parts of them that have an owner each: the entries of `vips`, or one for `vip`.
    pub vips: Vec<PeerVip>,
    /// The prefix lengths in `vips`.
    pub prefix_lengths: BTreeMap<Vip, u8>,
    /// The health checks in `vips`, by name.
    pub checks: BTreeMap<String, VipCheck>,
}

impl StandaloneConfig {
    /// Returns the raft group; `None` for a single node.
    #[must_use]
    pub fn raft(&self) -> Option<RaftConfig> {
        let local = self.local_peer.clone().filter(|_| !self.remote_peers.is_empty())?;
        Some(RaftConfig { local, remote: self.remote_peers.clone() })
    }

    /// Returns all peers, this one first.
    pub fn peers(&self) -> impl Iterator<Item = &Peer> {
        self.local_peer.iter().chain(&self.remote_peers)
    }
}

/// Returns the arguments of `start` as those of `manager`, and whether they name a file by `-c`, which means something else there.
#[must_use]
pub fn start_arguments(arguments: &[String]) -> (Vec<String>, bool) {
    let translate = |argument: &String| {
        let (flag, rest) = argument.split_at(argument.find('=').unwrap_or(argument.len()));
        match flag {
            "-c" | "--config" => format!("--config-file{rest}"),
            _ if flag.starts_with("-c/") || flag.starts_with("-c.") => {
                argument.replacen("-c", "--config-file=", 1)
            }
            _ => argument.clone(),
        }
    };
    let translated: Vec<_> = arguments.iter().map(translate).collect();
    let names_file = translated != arguments;
    (translated, names_file)
}

/// Returns whether the `entries` of a file are in the format of the original kube-vip 0.1 to 0.3. Its later versions know `singleNode`, and
/// ignore it; so it counts only for `start -c`.
pub(super) fn is_first_format(entries: &[(String, Value)], env: &Environment) -> bool {
    let has_content = |value: &Value| match value {
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::String(text) => !text.is_empty(),
        _ => false,
    };
    entries.iter().any(|(key, value)| {
        let is = |setting: &Setting| key.eq_ignore_ascii_case(setting.key());
        (is(&LOCAL_PEER) || is(&REMOTE_PEERS) || is(&LOAD_BALANCERS) || is(&VIPS))
            && has_content(value)
            || (is(&DISABLE_VIP) || is(&SINGLE_NODE) && env.file_of_start) && *value == true
    })
}

/// Returns whether `setting` has a value; the original kube-vip printed an empty object for none.
pub(super) fn is_set(options: &ParsedSettings, setting: &Setting) -> bool {
    options.text(setting).is_some_and(|text| text != "{}")
}

/// Returns whether `vip` or `vips` is set, be it valid or not.
pub(super) fn has_vip(options: &ParsedSettings) -> bool {
    options.text(&ADDRESS).is_some() || is_set(options, &VIPS)
}

/// Returns the settings of a host outside a cluster, or `None` if this process belongs to one.
pub(super) fn config(
    options: &mut ParsedSettings,
    env: &Environment,
    has_balancers: bool,
    is_first_format: bool,
) -> Option<StandaloneConfig> {
    let (single_node, disable_vip) = (options.get(&SINGLE_NODE), options.get(&DISABLE_VIP));
    let start_as_leader = options.get(&START_AS_LEADER);
    let has_peers = is_set(options, &LOCAL_PEER) || is_set(options, &REMOTE_PEERS);
    let is_flag =
        matches!(options.source_and_value(&SINGLE_NODE), Some((SettingSource::Flag(_), _)));
    let is_single = single_node && (is_flag || is_first_format || has_balancers);
    if !(has_peers || is_single || disable_vip)
        || options.configured(&LEADER_ELECTION) == Some(true)
        || has_peers && !env.is_start && needs_cluster(options, disable_vip)
    {
        let unused = [
            LOCAL_PEER,
            REMOTE_PEERS,
            VIPS,
            SINGLE_NODE.setting,
            START_AS_LEADER.setting,
            DISABLE_VIP.setting,
        ];
        warn_without_effect(options, &unused);
        return None;
    }
    let local_peer = local_peer(options);
    let mut remote_peers = remote_peers(options);
    if single_node && !std::mem::take(&mut remote_peers).is_empty() {
        options.warnings.push("remotePeers has no effect, because singleNode is true".to_owned());
    }
    // remotePeers may include this host, because scripts write the same list on every host.
    remote_peers.retain(|peer| Some(peer) != local_peer.as_ref());
    let mut config = StandaloneConfig {
        local_peer,
        remote_peers,
        start_as_leader,
        announces: options.configured(&ARP) != Some(false),
        addresses: Vec::new(),
        vips: Vec::new(),
        prefix_lengths: BTreeMap::new(),
        checks: BTreeMap::new(),
    };
    vips::add_to(&mut config, options);
    check_peers(options, &config);
    check_other_options(options, disable_vip, has_balancers);
    Some(config)
}

/// Returns whether the other settings cannot work with peers. The original kube-vip 0.3 wrote `vip_localpeer` into manifests for clusters, and
/// its `manager` ignored that.
fn needs_cluster(options: &mut ParsedSettings, disable_vip: bool) -> bool {
    let lacks_address = !disable_vip && !has_vip(options);
    let is_alone = !is_set(options, &REMOTE_PEERS);
    options.get(&SERVICES) || is_alone && (lacks_address || options.get(&HELLO_INTERVAL).is_none())
}

fn local_peer(options: &mut ParsedSettings) -> Option<Peer> {
    match nested_value(options, &LOCAL_PEER) {
        Some(_) if !is_set(options, &LOCAL_PEER) => None,
        Some((value, place)) => place.read(options, value, read_local_peer),
        None => options.parse_value(&LOCAL_PEER, parse_peer),
    }
}

fn remote_peers(options: &mut ParsedSettings) -> Vec<Peer> {
    match nested_value(options, &REMOTE_PEERS) {
        Some((value, place)) => place.read_list(options, value, read_peer),
        None => parse_list_items(options, &REMOTE_PEERS, parse_peer),
    }
}

fn read_local_peer(fields: &mut Fields<'_>) -> Option<Peer> {
    // The original kube-vip printed a peer that is not set like this.
    if !fields.has("id") && !fields.has("address") {
        let _ = ["id", "address", "port"].map(|key| fields.take_parsed(key, |_| Ok(())));
        return None;
    }
    read_peer(fields)
}

fn read_peer(fields: &mut Fields<'_>) -> Option<Peer> {
    let (id, host) = (fields.require("id", parse_id), fields.require("address", str::parse));
    let port = fields.take_parsed("port", parse_port).unwrap_or(DEFAULT_PORT);
    Some(Peer { id: id?, host: host?, port })
}

fn check_peers(options: &mut ParsedSettings, config: &StandaloneConfig) {
    let mut error = |message: String| options.errors.push(message);
    let (mut ids, mut sockets) = (BTreeSet::new(), BTreeSet::new());
    for peer in config.peers() {
        if !ids.insert(&peer.id) {
            error(format!("remotePeers: two peers have the id {}", peer.id));
        } else if !sockets.insert((&peer.host, peer.port)) {
            error(format!(
                "remotePeers: two peers have the address {}",
                peer.host.with_port(peer.port)
            ));
        }
    }
    if config.remote_peers.len() > MAX_REMOTE_PEERS {
        error(format!("remotePeers: more than {MAX_REMOTE_PEERS} peers; three or five are enough"));
    }
    let is_reported = options.errors.iter().any(|error| error.to_lowercase().contains("localpeer"));
    if config.local_peer.is_none() && !config.remote_peers.is_empty() && !is_reported {
        let message = "localPeer (vip_localpeer): id, address and port of this host are required beside remotePeers";
        options.errors.push(message.to_owned());
    }
    let is_vip = |peer: &&Peer| {
        config.addresses.iter().any(|address| matches!(address, ControlPlaneAddress::Vip(vip) if peer.host == Host::Address(vip.ip())))
    };
    for peer in config.peers().filter(is_vip) {
        options.warnings.push(format!(
            "vip: {} is the own address of the peer {}, and cannot move; use an address that no host has",
            peer.host, peer.id
        ));
    }
    if config.remote_peers.len() == 1 {
        let message = "two peers have no majority when one fails: the other takes over at once only if a witness answers ARP, \
                       such as the default gateway, and otherwise after 5 s";
        options.warnings.push(message.to_owned());
    }
    if !config.remote_peers.is_empty() && options.text(&HELLO_KEY_FILE).is_none() {
        let message = "peers talk in the clear, and every host that reaches them can take the VIP; set helloKeyFile \
                       (vip_hello_key) to a file with the same secret on all of them";
        options.warnings.push(message.to_owned());
    }
}

fn check_other_options(options: &mut ParsedSettings, disable_vip: bool, has_balancers: bool) {
    let has_peers = is_set(options, &REMOTE_PEERS);
    let errors = [
        (
            !disable_vip && !has_vip(options),
            "vip (vip_address): an address is required, or vips, or disableVIP",
        ),
        (
            disable_vip && !has_balancers && !has_peers,
            "nothing to do: disableVIP is set, and there is no load balancer",
        ),
        (
            options.get(&SERVICES),
            "services (svc_enable): Services need a cluster; remove it, or set enableLeaderElection instead of peers",
        ),
        (
            options.get(&HELLO_INTERVAL).is_none(),
            "helloInterval (vip_hello_interval): hellos cannot be off outside a cluster",
        ),
    ];
    options.errors.extend(
        errors.into_iter().filter(|(is_wrong, _)| *is_wrong).map(|(_, message)| message.to_owned()),
    );
}

#[cfg(test)]
mod tests;
