//! The BGP peers, and the nodes of each pool and peer, for the output of `check`.

use ipam::report::announcing_nodes::{AnnouncingNodes, NodeNames};
use serde::Serialize;
use shared::cli::format_table;
use types::pools::{PEER_PREFIX, PeerAddress, Pools};

/// Most names of nodes for one pool or peer in JSON.
const MAX_NAMES_IN_JSON: usize = 100;
/// Most names in a cell of a table.
const MAX_NAMES_IN_TEXT: usize = 5;

/// Some nodes. The JSON form is documented in docs/reference/json.md.
#[derive(Debug, Serialize)]
pub(super) struct NodeList {
    count: usize,
    /// The first of them.
    names: Vec<String>,
}

impl NodeList {
    pub(super) fn new(nodes: &NodeNames<'_>) -> Self {
        let names = nodes.iter().take(MAX_NAMES_IN_JSON).map(ToString::to_string).collect();
        Self { count: nodes.len(), names }
    }

    /// Returns the text for a table: `n1,n2`, or `n1,n2,n3,n4,n5 and 7 more`.
    pub(super) fn cell(&self) -> String {
        let shown = self.names.get(..MAX_NAMES_IN_TEXT).unwrap_or(&self.names).join(",");
        match self.count.saturating_sub(MAX_NAMES_IN_TEXT) {
            _ if self.count == 0 => "(none)".to_owned(),
            0 => shown,
            more => format!("{shown} and {more} more"),
        }
    }
}

/// A valid BGP peer. The JSON form is documented in docs/reference/json.md.
#[derive(Debug, Serialize)]
pub(super) struct ParsedPeer {
    /// The ConfigMap key.
    peer: String,
    address: String,
    #[serde(rename = "as")]
    peer_as: Option<u32>,
    /// `None` if the nodes were not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<NodeList>,
}

/// Returns the valid peers, ordered by key.
pub(super) fn parse_peers(pools: &Pools, nodes: Option<&AnnouncingNodes<'_>>) -> Vec<ParsedPeer> {
    let mut parsed = Vec::new();
    for (name, peer) in pools.peers() {
        let Ok(peer) = peer else { continue };
        parsed.push(ParsedPeer {
            peer: format!("{PEER_PREFIX}{name}"),
            address: match &peer.address {
                PeerAddress::Ip(address) => address.to_string(),
                PeerAddress::Gateway => "gateway".to_owned(),
                PeerAddress::Interface(name) => format!("interface {name}"),
            },
            peer_as: peer.options.peer_as.map(|number| number.0),
            nodes: nodes.map(|nodes| NodeList::new(&nodes.selected(&peer.nodes))),
        });
    }
    parsed
}

/// Returns the table of `peers`, if there are any.
pub(super) fn peer_table(peers: &[ParsedPeer]) -> Option<String> {
    let last_column = if peers.first()?.nodes.is_some() { "NODES" } else { "" };
    let row = |peer: &ParsedPeer| {
        [
            peer.peer.clone(),
            peer.address.clone(),
            peer.peer_as.map_or_else(|| "(any)".to_owned(), |number| number.to_string()),
            peer.nodes.as_ref().map(NodeList::cell).unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = peers.iter().map(row).collect();
    Some(format_table(["PEER", "ADDRESS", "AS", last_column], &rows))
}
