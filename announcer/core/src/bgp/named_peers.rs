//! Sessions with the peers that the keys `peer-NAME` of the ConfigMap describe.

use crate::bgp::peers::LocalAddresses;
use crate::bgp::pool_rules::needed_peers;
use crate::bgp::routes::{AdvertisedRoutes, Routes};
use crate::model::affected::Affected;
use crate::model::bgp_peer::{NextHopMode, PeerConfig, PeerName, PeerSpec, RouterId, UpdateSource};
use crate::model::candidates::selects_this_node;
use crate::model::config::{BgpDefaults, Config, RouterIdSource};
use crate::model::interface::InterfaceName;
use crate::model::state::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::bgp::Password;
use types::pools::{NamedPeer, PeerAddress, PeerSource};

/// The password in each file, or why there is none, by the name of the file.
pub type PasswordFiles = BTreeMap<String, Result<Password, String>>;

/// The part of the plan about the keys that select this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NamedPeers {
    /// The sessions that come from keys.
    pub sessions: BTreeMap<PeerName, NamedSession>,
    /// Names of the files to read passwords from.
    pub password_files: BTreeSet<String>,
    /// What is wrong with a peer on this node, by the NAME of its key.
    pub problems: BTreeMap<String, String>,
    /// For each pool that only keys get the routes of: their NAMEs. One of them needs a session.
    pub(super) names_by_pool: BTreeMap<String, BTreeSet<String>>,
    /// Router ID of the sessions whose keys have none.
    pub(crate) default_router_id: Option<RouterId>,
}

impl NamedPeers {
    /// Returns the routes for `peer`; `None` if it is a peer of the settings.
    pub(super) fn routes_of(&self, peer: &PeerName) -> Option<&Routes> {
        self.sessions.get(peer).map(|session| session.advertised.routes.as_ref())
    }
}

/// A session that comes from a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedSession {
    /// The NAME of the key.
    pub name: String,
    /// All routes that the peer gets.
    pub advertised: AdvertisedRoutes,
}

/// What is known of the password files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Passwords {
    /// They stay in use during an error, so that a Secret that is being replaced ends no session.
    last_valid: BTreeMap<String, Password>,
    errors: BTreeMap<String, String>,
}

impl Passwords {
    pub(crate) fn apply(&mut self, files: PasswordFiles) -> Affected {
        self.last_valid.retain(|file, _| files.contains_key(file));
        self.errors.clear();
        for (file, read) in files {
            match read {
                Ok(password) => {
                    self.last_valid.insert(file, password);
                }
                Err(error) => {
                    self.errors.insert(file, error);
                }
            }
        }
        Affected::NODE
    }

    fn problem(&self, file: &str) -> Option<String> {
        let error = self.errors.get(file)?;
        let effect = if self.last_valid.contains_key(file) {
            "using the last password until kube-vip restarts"
        } else {
            "session not started"
        };
        Some(format!(
            "{effect}: {error}; put the password into the entry {file} of the Secret kube-vip-bgp"
        ))
    }
}

/// Adds the sessions of the keys that select this node to `peers`, which has those of the settings. They have no routes yet.
pub(crate) fn plan_sessions(
    peers: &mut Vec<PeerConfig>,
    passwords: &Passwords,
    state: &State,
    config: &Config,
) -> NamedPeers {
    let mut plan =
        NamedPeers { names_by_pool: needed_peers(state, config), ..NamedPeers::default() };
    // Includes keys that wait for a password: a second key must not connect to their router without it.
    let mut names_by_router: BTreeMap<PeerName, &str> = BTreeMap::new();
    for peer in state.cluster.pools.peers().filter(|peer| is_for_this_node(peer, state, config)) {
        plan.password_files.extend(peer.password_file.clone());
        let session = session_without_password(peer, state, config)
            .and_then(|session| refuse_second_session(session, peers, &names_by_router));
        let mut session = match session {
            Ok(session) => session,
            Err(problem) => {
                plan.problems.insert(peer.name.clone(), problem);
                continue;
            }
        };
        names_by_router.insert(session.name.clone(), &peer.name);
        if let Some(file) = &peer.password_file {
            if let Some(problem) = passwords.problem(file) {
                plan.problems.insert(peer.name.clone(), problem);
            }
            let Some(password) = passwords.last_valid.get(file) else { continue };
            session.options.password = Some(password.clone());
        }
        if peer.router_id.is_none() {
            plan.default_router_id = Some(session.router_id);
        }
        let named =
            NamedSession { name: peer.name.clone(), advertised: AdvertisedRoutes::default() };
        plan.sessions.insert(session.name.clone(), named);
        peers.push(session);
    }
    plan
}

/// Returns whether `peer` selects this node.
pub(super) fn is_for_this_node(peer: &NamedPeer, state: &State, config: &Config) -> bool {
    selects_this_node(&peer.nodes, state, config) == Some(true)
}

/// A router has one session with a node. The settings come first, then the keys by name.
fn refuse_second_session(
    session: PeerConfig,
    planned: &[PeerConfig],
    names_by_router: &BTreeMap<PeerName, &str>,
) -> Result<PeerConfig, String> {
    let router = &session.name;
    if let Some(first) = names_by_router.get(router) {
        return Err(format!(
            "ignored, because peer-{first} also connects this node to {router}; give the two keys different nodes"
        ));
    }
    if planned.iter().any(|other| other.name == *router) {
        return Err(format!(
            "ignored, because the settings of kube-vip also have the peer {router}; remove it in one place"
        ));
    }
    Ok(session)
}

fn session_without_password(
    peer: &NamedPeer,
    state: &State,
    config: &Config,
) -> Result<PeerConfig, String> {
    let mut local = local_settings(peer, &config.bgp_defaults);
    let name = match &peer.address {
        PeerAddress::Ip(address) => PeerName::Address(*address),
        PeerAddress::Interface(interface) => PeerName::Interface(interface.clone()),
        PeerAddress::Gateway => {
            let (interface, gateway) = default_gateway(&local.source, state).ok_or(
                "session not started: no default gateway found; add a default route, or give the peer an IP address",
            )?;
            // The kernel cannot tell which interface a link-local address is on.
            if matches!(gateway, IpAddr::V6(ip) if ip.is_unicast_link_local()) {
                local.source.interface = Some(interface.0);
            }
            PeerName::Address(gateway)
        }
    };
    let next_hops = if peer.next_hops.is_empty() {
        NextHopMode::Auto
    } else {
        NextHopMode::Explicit(peer.next_hops.iter().copied().collect())
    };
    let spec = PeerSpec { name, options: peer.options.clone(), next_hops };
    let addresses = LocalAddresses::new(state);
    let router_id =
        addresses.router_id(&local.router_id, config).map_err(|error| error.to_string())?;
    Ok(addresses.peer_config(&spec, &local, router_id))
}

/// Returns a gateway of the default route that fits `source`, with its interface. IPv4 comes first.
fn default_gateway(source: &UpdateSource, state: &State) -> Option<(InterfaceName, IpAddr)> {
    let interface = match &source.interface {
        Some(name) => InterfaceName(name.clone()),
        None => state.network.uplink()?.clone(),
    };
    let fits =
        |gateway: &IpAddr| source.address.is_none_or(|own| own.is_ipv4() == gateway.is_ipv4());
    let gateway = state.network.gateways(&interface).into_iter().find(fits)?;
    Some((interface, gateway))
}

/// Returns `defaults` with what the key says about this node's end of the session.
fn local_settings(peer: &NamedPeer, defaults: &BgpDefaults) -> BgpDefaults {
    let router_id = match peer.router_id {
        Some(id) => RouterIdSource::Configured(RouterId(id)),
        None => defaults.router_id.clone(),
    };
    let source = match &peer.source {
        Some(PeerSource::Address(ip)) => UpdateSource { address: Some(*ip), interface: None },
        Some(PeerSource::Interface(name)) => {
            UpdateSource { address: None, interface: Some(name.clone()) }
        }
        None => defaults.source.clone(),
    };
    BgpDefaults {
        local_as: peer.local_as.unwrap_or(defaults.local_as),
        router_id,
        source,
        hold_time: peer.hold_time.or(defaults.hold_time),
        keepalive: peer.keepalive.unwrap_or(defaults.keepalive),
    }
}
