//! Peers with several VIPs and a load balancer: their status, metrics and hellos, and the backend that `algorithm: source` chooses.

use crate::datagrams::{Datagrams, KEY};
use crate::facts::{Facts, recording};
use crate::host::{page, told};
use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};
use std::net::SocketAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::local::binary;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::run;

const NODES: [&str; 2] = ["n1", "n2"];
const BACKEND_PORTS: [u16; 5] = [8001, 8002, 8003, 8004, 8005];
const VIPS: &str = "vips:
- {name: web, address: 198.18.0.100, preferredPeer: n1, preemptDelay: 1s}
- {name: dns, address: '198.18.0.101,fd98:18::101', preferredPeer: n2, preemptDelay: 1s}";

/// Adds the status of n1, once each VIP is on record at its preferred peer and all backends are up.
async fn add_status(facts: &mut Facts, peers: &Peers) -> Result<()> {
    let mut status = wait::answer("both VIPs at their preferred peers", LATER, || async {
        let metrics = page(&peers.lan, "n1", "/metrics").await?;
        let is_up = |line: &&str| line.contains("backend_up{") && line.ends_with(" 1");
        ensure!(metrics.lines().filter(is_up).count() == BACKEND_PORTS.len(), "{metrics}");
        let status = told(&peers.lan, "n1", "status").await?;
        let expected = json!({"198.18.0.100": "n1", "198.18.0.101": "n2"});
        ensure!(status["raft"]["recordedOwners"] == expected, "{status}");
        ensure!(status["raft"]["leader"].is_string(), "{status}");
        Ok(status)
    })
    .await?;
    // Both depend on which peer has started first.
    status["raft"]["leader"] = json!("one of both");
    status["raft"]["problems"].as_array_mut().into_iter().for_each(Vec::clear);
    facts.add_fields("status.raft", &status["raft"]);
    facts.add_fields("status.loadBalancers", &status["loadBalancers"]);
    for group in status["groups"].as_array().into_iter().flatten() {
        facts.add(format!("the entry {} is the group {}", group["name"], group["group"]));
    }
    Ok(())
}

/// Adds what each peer says of itself for each VIP.
async fn add_candidacies(facts: &mut Facts, datagrams: &Datagrams) -> Result<()> {
    for node in NODES {
        let candidacies = wait::answer("a hello with candidacies", SOON, || async {
            let last = datagrams.hellos()?.into_iter().rfind(|hello| hello.sender.node.0 == node);
            let candidacies = last.map(|hello| hello.candidacies).unwrap_or_default();
            ensure!(candidacies.len() == 2, "{candidacies:?}");
            ensure!(candidacies.iter().any(|candidacy| candidacy.is_preferred), "{candidacies:?}");
            Ok(candidacies)
        });
        for candidacy in candidacies.await? {
            let (group, is_preferred) = (candidacy.group, candidacy.is_preferred);
            facts.add(format!("{node} is a candidate for {group}, preferred: {is_preferred}"));
        }
    }
    Ok(())
}

/// Adds the names of the fields that `doctor` prints. What it finds depends on the machine.
async fn add_doctor(facts: &mut Facts, peers: &Peers) -> Result<()> {
    let mut doctor = peers.lan.on("n1", &binary("kube-vip")?.to_string_lossy());
    doctor.args(["doctor", "-o", "json", "-c"]).arg(peers.path("n1.yaml"));
    let report: Map<String, Value> = serde_json::from_str(&run(doctor).await?.stdout)?;
    for (field, value) in report {
        facts.add(format!("doctor.{field}"));
        let of_entry = value[0].as_object().into_iter().flat_map(Map::keys);
        facts.extend(of_entry.map(|inner| format!("doctor.{field}[].{inner}")));
    }
    Ok(())
}

#[tokio::test]
async fn peers_with_several_vips_match_recording() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(NODES.len()).await?;
    let mut servers = Vec::new();
    for port in BACKEND_PORTS {
        servers.push(serve(&peers.lan, "router", port, &port.to_string()).await?);
    }
    let backends = BACKEND_PORTS.map(|port| json!({"address": "198.18.0.1", "port": port}));
    let balancer = json!({"name": "web", "port": 80, "vip": "web", "algorithm": "source", "backends": backends});
    let key = peers.path("key");
    std::fs::write(&key, KEY)?;
    let more = format!("helloKeyFile: {}\nloadBalancers: [{balancer}]\n", key.display());
    let datagrams = Datagrams::capture(&peers.lan, "n1").await?;
    for node in NODES {
        peers
            .start(node, &(peers.peer_file(node).replace(&format!("vip: {VIP}"), VIPS) + &more))?;
    }

    let mut facts = Facts::about("peers");
    add_status(&mut facts, &peers).await?;
    add_candidacies(&mut facts, &datagrams).await?;
    for client in ["client", "judge", "router", "n2"] {
        let session = Session::open_from(&peers.lan, client, SocketAddr::new(VIP, 80)).await?;
        let source = session.stream.local_addr()?.ip();
        facts.add(format!("{source} gets the backend on port {}", session.backend));
    }
    let metrics = page(&peers.lan, "n1", "/metrics").await?;
    for feature in ["balancer", "raft", "config_file"] {
        facts.add_metrics_of(feature, &metrics);
    }
    add_doctor(&mut facts, &peers).await?;
    if recording() {
        datagrams.record_hellos("peers")?;
    }
    facts.settle()
}
