//! Parameters of BGP sessions, from the configuration and the addresses of this node.

use crate::bgp::named_peers::NamedPeers;
use crate::bgp::routes::{Routes, family_of};
use crate::model::affected::Affected;
use crate::model::bgp_peer::{
    NextHopMode, NextHops, NodePeers, PeerConfig, PeerName, PeerSpec, RouterId, UpdateSource,
};
use crate::model::config::{BgpDefaults, Config, PeerSource, RouterIdSource};
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName};
use crate::model::problems::NodeError;
use crate::model::state::State;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::address::Family;
use types::hash::hash64;
use types::kubernetes::NodeName;

/// Peers that this node reads from its annotations, or from the API of its cloud.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiscoveredPeers {
    /// The last that were read. They stay in use during an error.
    peers: Option<NodePeers>,
    /// Why none can be read now.
    error: Option<String>,
}

impl DiscoveredPeers {
    pub(crate) fn apply(&mut self, read: Result<NodePeers, String>) -> Affected {
        match read {
            Ok(peers) => *self = Self { peers: Some(peers), error: None },
            Err(error) => self.error = Some(error),
        }
        Affected::NODE
    }
}

/// Returns the peers of the settings in the configured order; none while required information is missing.
pub(crate) fn plan_peers(
    discovered: &DiscoveredPeers,
    state: &State,
    config: &Config,
    node_errors: &mut BTreeSet<NodeError>,
) -> Vec<PeerConfig> {
    let Some(bgp) = &config.bgp else { return Vec::new() };
    let local_addresses = LocalAddresses::new(state);
    let (bgp, specs) = match &bgp.peers {
        PeerSource::Configured(specs) => (bgp.defaults(), specs),
        PeerSource::Annotations(_) | PeerSource::MetalApi => {
            node_errors.extend(missing_peers_error(&bgp.peers, discovered));
            let Some(of_node) = &discovered.peers else { return Vec::new() };
            let router_id = match (&bgp.router_id, of_node.source) {
                (RouterIdSource::Auto, IpAddr::V4(ip)) => RouterIdSource::Configured(RouterId(ip)),
                (configured, _) => configured.clone(),
            };
            let source = UpdateSource { address: Some(of_node.source), interface: None };
            let local_as = of_node.local_as;
            (BgpDefaults { local_as, source, router_id, ..bgp.defaults() }, &of_node.peers)
        }
    };
    let router_id = match local_addresses.router_id(&bgp.router_id, config) {
        Ok(router_id) => router_id,
        Err(error) => {
            node_errors.insert(error);
            return Vec::new();
        }
    };
    specs.iter().map(|spec| local_addresses.peer_config(spec, &bgp, router_id)).collect()
}

/// Keeps the parameters of the `running` sessions where new addresses of this host make no difference to `routes`. Any change
/// of them resets the session.
pub(crate) fn keep_running_sessions(
    planned: &mut [PeerConfig],
    running: &[PeerConfig],
    routes: &Routes,
    named: &NamedPeers,
    state: &State,
) {
    for new in planned {
        let Some(old) = running.iter().find(|old| old.name == new.name) else { continue };
        let with_old_next_hops =
            PeerConfig { next_hops: old.next_hops, families: old.families.clone(), ..new.clone() };
        // It is reset for another reason.
        if !with_old_next_hops.is_same_session(old) {
            continue;
        }
        let routes = named.routes_of(&new.name).unwrap_or(routes);
        let needs_reset = [Family::V4, Family::V6].into_iter().any(|family| {
            !is_same_path(old.next_hops.for_family(family), new.next_hops.for_family(family), state)
                && routes.keys().any(|prefix| family_of(prefix) == family)
        });
        if !needs_reset {
            *new = with_old_next_hops;
        }
    }
}

/// Returns whether two next hops are equal, or both are addresses of one interface.
fn is_same_path(old: Option<IpAddr>, new: Option<IpAddr>, state: &State) -> bool {
    if old == new {
        return true;
    }
    let addresses = state.network.other_addresses();
    let old = addresses.iter().find(|address| Some(address.ip) == old);
    let new = addresses.iter().find(|address| Some(address.ip) == new);
    match (old, new) {
        (Some(old), Some(new)) => old.interface == new.interface,
        _ => false,
    }
}

fn missing_peers_error(source: &PeerSource, discovered: &DiscoveredPeers) -> Option<NodeError> {
    match source {
        PeerSource::Annotations(prefix) => {
            Some(NodeError::WaitingForPeers(prefix.clone(), discovered.error.clone()?))
        }
        // An outage of the API must not make nodes unready whose sessions work.
        PeerSource::MetalApi if discovered.peers.is_none() => {
            Some(NodeError::WaitingForMetalPeers(discovered.error.clone()?))
        }
        PeerSource::MetalApi | PeerSource::Configured(_) => None,
    }
}

/// Addresses of this node that other hosts can reach, without temporary ones; those with a subnet come first.
pub(super) struct LocalAddresses<'a> {
    state: &'a State,
    addresses: Vec<&'a HostAddress>,
}

impl<'a> LocalAddresses<'a> {
    pub(super) fn new(state: &'a State) -> Self {
        let addresses = state.network.other_addresses().iter();
        let addresses = addresses.filter(|address| {
            address.owner == AddressOwner::OtherProgram
                && !address.is_link_local()
                && !address.ip.is_loopback()
                && !address.is_temporary
        });
        let (host_addresses, subnet_addresses): (Vec<_>, Vec<_>) =
            addresses.partition(|address| address.is_host_prefix());
        Self { state, addresses: [subnet_addresses, host_addresses].concat() }
    }

    /// Returns the router ID, or an error if the configured interface has no IPv4 address.
    pub(super) fn router_id(
        &self,
        source: &RouterIdSource,
        config: &Config,
    ) -> Result<RouterId, NodeError> {
        match source {
            RouterIdSource::Configured(id) => Ok(*id),
            RouterIdSource::Interface(interface) => match self.ipv4_on(interface) {
                Some(address) => Ok(RouterId(address)),
                None => Err(NodeError::NoRouterId(interface.to_string())),
            },
            RouterIdSource::Auto => {
                let address = self
                    .state
                    .network
                    .default_interface()
                    .and_then(|interface| self.ipv4_on(interface));
                Ok(RouterId(address.unwrap_or_else(|| router_id_from_name(&config.node))))
            }
        }
    }

    pub(super) fn peer_config(
        &self,
        spec: &PeerSpec,
        bgp: &BgpDefaults,
        router_id: RouterId,
    ) -> PeerConfig {
        let session_family = match &spec.name {
            PeerName::Address(address) => Family::of(*address),
            PeerName::Interface(_) => Family::V6,
        };
        // The source address is set once for the peers of both address families.
        let address = bgp.source.address.filter(|ip| Family::of(*ip) == session_family);
        let source = UpdateSource { address, ..bgp.source.clone() };
        let NextHops { v4, v6 } = match spec.next_hops {
            NextHopMode::Fixed(fixed) => fixed,
            NextHopMode::Auto | NextHopMode::Explicit(_) => self.next_hops(spec, &source),
        };
        // The next hop of the session's own family is the session address.
        let mut next_hops = match session_family {
            Family::V4 => NextHops { v4: None, v6 },
            Family::V6 => NextHops { v4, v6: None },
        };
        if let NextHopMode::Explicit(NextHops { v4, v6 }) = spec.next_hops {
            next_hops = NextHops { v4: v4.or(next_hops.v4), v6: v6.or(next_hops.v6) };
        }
        // IPv4 routes can use an IPv6 session if the peer supports it (RFC 8950), but not vice versa.
        let v6 = session_family == Family::V6 || next_hops.v6.is_some();
        let families = std::iter::once(Family::V4).chain(v6.then_some(Family::V6));
        PeerConfig {
            name: spec.name.clone(),
            options: spec.options.clone(),
            local_as: bgp.local_as,
            router_id,
            update_source: source,
            families: families.collect(),
            next_hops,
            hold_time: bgp.hold_time,
            keepalive: bgp.keepalive,
            is_off_link: self.is_off_link(&spec.name),
        }
    }

    fn is_off_link(&self, peer: &PeerName) -> bool {
        let PeerName::Address(peer) = peer else { return false };
        let is_link_local = match peer {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        if is_link_local || peer.is_loopback() {
            return false;
        }
        !self.state.network.other_addresses().iter().any(|local| {
            IpNet::new(local.ip, local.prefix_len).is_ok_and(|subnet| subnet.contains(peer))
        })
    }

    /// Returns the addresses of the interface that sessions with the peer will most likely use.
    fn next_hops(&self, spec: &PeerSpec, source: &UpdateSource) -> NextHops {
        let reaches_peer = |local: &&&HostAddress| match (source, &spec.name) {
            (UpdateSource { interface: Some(name), .. }, _) => local.interface.0 == *name,
            (UpdateSource { address: Some(address), .. }, _) => local.ip == *address,
            (_, PeerName::Address(peer)) => {
                IpNet::new(local.ip, local.prefix_len).is_ok_and(|subnet| subnet.contains(peer))
            }
            // An unnumbered link has no subnet.
            (_, PeerName::Interface(_)) => false,
        };
        if let PeerName::Interface(_) = spec.name {
            return NextHops::default();
        }
        let interface = self.addresses.iter().find(reaches_peer).map(|address| &address.interface);
        let Some(interface) = interface.or(self.state.network.uplink()) else {
            return NextHops::default();
        };
        NextHops { v4: self.ipv4_on(interface), v6: self.ipv6_on(interface) }
    }

    fn ipv4_on(&self, interface: &InterfaceName) -> Option<Ipv4Addr> {
        self.addresses_on(interface)
            .find_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None })
    }

    fn ipv6_on(&self, interface: &InterfaceName) -> Option<Ipv6Addr> {
        self.addresses_on(interface)
            .find_map(|ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None })
    }

    fn addresses_on(&self, interface: &InterfaceName) -> impl Iterator<Item = IpAddr> {
        self.addresses
            .iter()
            .filter(move |address| address.interface == *interface)
            .map(|address| address.ip)
    }
}

/// Returns a router ID for a node without an IPv4 address.
///
/// Any value but zero is valid if no other node uses it (RFC 6286 section 2.1). Older routers accept unicast addresses only
/// (RFC 4271 section 6.2).
pub(crate) fn router_id_from_name(node: &NodeName) -> Ipv4Addr {
    let [a, b, c, d, ..] = hash64(node.0.as_bytes()).to_be_bytes();
    let first = match a | 1 {
        127 | 255 => 126,
        multicast @ 224.. => multicast & 0x7f,
        unicast => unicast,
    };
    Ipv4Addr::new(first, b, c, d)
}
