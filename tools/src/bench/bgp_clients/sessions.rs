//! The session of each program with the router.

use crate::compared::announcers::Announcers;
use crate::compared::{Program, Settings, layer2, metallb};
use anyhow::Result;
use serde_json::json;
use tests::cluster::{Cluster, apply_object, merge};
use tests::process::{kubectl, output};
use tests::speaker::NAMESPACE;

pub(super) const POOL: &str = "192.0.2.0/24";

/// How the session with the router differs from the defaults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Session {
    Default,
    ShortHoldTime,
    /// Of our program alone. MetalLB has it only with FRR on the nodes.
    Bfd,
    Multihop,
}

/// Creates MetalLB's pool.
pub(super) async fn prepare(cluster: &Cluster) -> Result<()> {
    metallb::prepare(cluster, POOL).await?;
    output(kubectl(&["delete", "l2advertisements", "--all", "--namespace", NAMESPACE])).await?;
    let metadata = json!({"name": "all", "namespace": NAMESPACE});
    apply_object(&json!({"apiVersion": "metallb.io/v1beta1", "kind": "BGPAdvertisement", "metadata": metadata})).await
}

/// Starts `program` on all nodes, with the router as its peer.
pub(super) async fn start(
    cluster: &Cluster,
    program: Program,
    session: Session,
) -> Result<Announcers<'_>> {
    let settings = if program == Program::Original {
        settings_of_original(session).await?
    } else {
        write_peers(session).await?;
        // Our DaemonSet is the same for both modes: the pool says that its addresses are routed.
        program.settings(&layer2::FLAGS).await?
    };
    let mut announcers = Announcers::new(cluster, program, settings).await?;
    for node in cluster.bed.nodes() {
        announcers.start(node).await?;
    }
    Ok(announcers)
}

/// Without `svc_election`: with BGP the original follows the policy Local anyway, and an election would leave one next hop.
async fn settings_of_original(session: Session) -> Result<Settings> {
    let options = if session == Session::Multihop { "::true" } else { "" };
    let peers = format!("--bgppeers=198.18.0.1:65000{options}");
    let flags = ["--interface=lo", "--bgp", "--localAS=65001", &peers];
    let mut settings = Program::Original.settings(&flags).await?;
    // It prints none of these, although the nodes of a DaemonSet each need a router ID of their own.
    let mut set = |name: &str, value: &str| settings.insert(name.to_owned(), value.to_owned());
    set("bgp_routerinterface", "eth0");
    if session == Session::ShortHoldTime {
        set("bgp_hold_time", "3");
        set("bgp_keepalive_interval", "1");
    }
    Ok(settings)
}

/// Writes the peer for our program and for the speaker.
async fn write_peers(session: Session) -> Result<()> {
    let mut ours = json!({"address": "198.18.0.1", "as": 65_000, "local-as": 65_001});
    let mut theirs = json!({"peerAddress": "198.18.0.1", "peerASN": 65_000, "myASN": 65_001});
    match session {
        Session::Default => {}
        Session::ShortHoldTime => {
            merge(&mut ours, &json!({"hold-time": 3}));
            merge(&mut theirs, &json!({"holdTime": "3s"}));
        }
        Session::Bfd => merge(&mut ours, &json!({"bfd": true})),
        Session::Multihop => merge(&mut ours, &json!({"multihop": true})),
    }
    let pool = json!({"addresses": POOL, "announce": "bgp"});
    apply_object(&json!({"apiVersion": "v1", "kind": "List", "items": [{
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip", "namespace": "kube-system"},
        "data": {"pool-routed": pool.to_string(), "peer-router": ours.to_string()},
    }, {
        "apiVersion": "metallb.io/v1beta2", "kind": "BGPPeer", "metadata": {"name": "router", "namespace": NAMESPACE},
        "spec": theirs,
    }]})).await
}
