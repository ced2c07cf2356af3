//! What an announcer answers at `/readyz`, `/status` and `/bgp`.

use ipnet::IpNet;
use serde::Deserialize;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use types::node_status::candidates::CandidatesStatus;
use types::node_status::features::DroppedPackets;
use types::node_status::{AddressStatus, RoutedAddressStatus, ServiceStatus, VipGroupStatus};
use types::node_summary::NodeSummary;

/// The answers of one pod; `None` where it was not asked, or did not answer.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// The error says why it is not ready.
    pub(crate) ready: Option<Result<(), String>>,
    pub(crate) status: Option<NodeStatus>,
    pub(crate) bgp: Option<BgpStatus>,
    pub(crate) summary: Option<NodeSummary>,
    /// Why an answer is missing.
    pub(crate) silence: Option<String>,
}

/// `/status`, indexed.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "StatusJson")]
pub(crate) struct NodeStatus {
    pub(crate) groups: Vec<VipGroupStatus>,
    /// By `namespace/name`.
    pub(crate) services: HashMap<String, ServiceStatus>,
    pub(crate) routed: HashMap<IpAddr, RoutedAddressStatus>,
    pub(crate) dropped_packets: HashMap<IpAddr, DroppedPackets>,
    candidates: Vec<CandidatesStatus>,
    /// Positions in `groups` and in [`VipGroupStatus::addresses`].
    positions: HashMap<IpAddr, (usize, usize)>,
}

/// The parts of [`types::node_status::Status`] in use. The rest is skipped, because it may be large.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StatusJson {
    groups: Vec<VipGroupStatus>,
    services: Vec<ServiceStatus>,
    routed: Vec<RoutedAddressStatus>,
    dropped_packets: Vec<DroppedPackets>,
    candidates: Vec<CandidatesStatus>,
}

impl From<StatusJson> for NodeStatus {
    fn from(json: StatusJson) -> Self {
        let mut positions = HashMap::new();
        for (index, group) in json.groups.iter().enumerate() {
            let addresses = group.addresses.iter().enumerate();
            positions.extend(addresses.map(|(position, entry)| (entry.address, (index, position))));
        }
        Self {
            groups: json.groups,
            services: json
                .services
                .into_iter()
                .map(|status| (status.service.clone(), status))
                .collect(),
            routed: json.routed.into_iter().map(|routed| (routed.address, routed)).collect(),
            dropped_packets: json.dropped_packets.into_iter().map(|it| (it.address, it)).collect(),
            candidates: json.candidates,
            positions,
        }
    }
}

impl NodeStatus {
    pub(crate) fn group_of(&self, address: IpAddr) -> Option<(&VipGroupStatus, &AddressStatus)> {
        let (index, position) = self.positions.get(&address)?;
        let group = self.groups.get(*index)?;
        Some((group, group.addresses.get(*position)?))
    }

    /// Returns `None` if every node is a candidate.
    pub(crate) fn candidates_of(&self, address: IpAddr) -> Option<&CandidatesStatus> {
        self.candidates.iter().find(|candidates| {
            candidates.nodes.is_some() && candidates.addresses.contains(&address)
        })
    }
}

/// `/bgp`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct BgpStatus {
    pub(crate) peers: Vec<Session>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Session {
    pub(crate) peer: String,
    state: String,
    last_error: Option<LastError>,
    routes: Routes,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LastError {
    why: String,
}

/// Advertised prefixes: those of single addresses, and the few shorter ones.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "Vec<Route>")]
struct Routes {
    hosts: HashSet<IpAddr>,
    aggregates: Vec<IpNet>,
}

#[derive(Deserialize)]
struct Route {
    prefix: IpNet,
}

impl From<Vec<Route>> for Routes {
    fn from(all: Vec<Route>) -> Self {
        let mut routes = Self::default();
        for Route { prefix } in all {
            if prefix.prefix_len() == prefix.max_prefix_len() {
                routes.hosts.insert(prefix.addr());
            } else {
                routes.aggregates.push(prefix);
            }
        }
        routes
    }
}

impl Session {
    /// Returns why it is not established; `None` if it is.
    pub(crate) fn fault(&self) -> Option<&str> {
        let why = self.last_error.as_ref().map_or(&self.state, |error| &error.why);
        (self.state != "Established").then_some(why)
    }

    pub(crate) fn advertises(&self, address: IpAddr) -> bool {
        self.routes.hosts.contains(&address)
            || self.routes.aggregates.iter().any(|prefix| prefix.contains(&address))
    }
}
