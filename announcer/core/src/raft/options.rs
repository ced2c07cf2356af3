//! Options of hosts outside a cluster.

use crate::model::options::parse_port;
use crate::raft::Peer;
use types::define_settings;
use types::kubernetes::NodeName;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        LOCAL_PEER {
            flag: "localPeer", variable: "vip_localpeer",
            kind: Object,
            value_name: "PEER",
            help: "This host as a raft peer, written id:address:port. A file may use the keys id, address and port instead. With raft peers, kube-vip does not use Kubernetes.",
        }
        REMOTE_PEERS {
            flag: "remotePeers", variable: "vip_peers", aliases: &["vip_remotepeers"],
            kind: Object,
            value_name: "PEERS",
            help: "The other raft peers, each as id:address:port, comma-separated; in a file also as a list.",
        }
        VIPS {
            keys: &["vips"],
            kind: Object,
            help: "List of VIPs that each elect their own owner; use it instead of vip. Their keys are in docs/reference/standalone.md.",
        }
        SINGLE_NODE: bool {
            flag: "singleNode", variable: "vip_singlenode", aliases: &["s"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Own the VIP without peers and without Kubernetes. The environment variable is ignored unless a peer or a load balancer is configured.",
        }
        START_AS_LEADER: bool {
            flag: "startAsLeader", variable: "vip_startleader", aliases: &["l"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Prefer this peer when all start together; the others wait a second for it.",
        }
        DISABLE_VIP: bool {
            flag: "disableVIP", aliases: &["d"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Never own the VIP: only run the load balancers, and vote as a raft peer.",
        }
    ];
}

/// Parses `id:address:port`. An IPv6 address may stand in brackets.
pub fn parse_peer(text: &str) -> Result<Peer, String> {
    let parts = text.split_once(':').and_then(|(id, rest)| Some((id, rest.rsplit_once(':')?)));
    let (id, (host, port)) = parts.ok_or_else(|| format!("{text:?} is not id:address:port"))?;
    Ok(Peer { id: parse_id(id)?, host: host.parse()?, port: parse_port(port)? })
}

/// Parses the ID of a peer, which is free text, into a name that fits into a hello.
pub fn parse_id(text: &str) -> Result<NodeName, String> {
    let id: String = text.to_lowercase().split_whitespace().collect::<Vec<_>>().join("-");
    let id = id.escape_default().to_string();
    if (1..=253).contains(&id.len()) {
        Ok(NodeName(id))
    } else {
        Err(format!("{text:?} is not an id of 1 to 253 characters"))
    }
}
