//! Nodes that the cloud refuses, in networks without hellos: nobody hears of their health.

use crate::cloud::fixture::{drop_hellos, logs};
use anyhow::{Context, Result, ensure};
use simulation::cloud::double::{API_KEY, Double};
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::net::IpAddr;
use std::time::Duration;
use tests::cloud_api::{CloudServer, ready_file, serve_for_peers};
use tests::l2_cluster::BareSegment;
use tests::peers::{Peers, VIP, VIP_V4};
use tests::scratch::ScratchFolder;

const GIVING_UP: &str = "cloud refuses this node, giving the address up";
const ASSIGNED: &str = "cloud has assigned the address to this node";
/// Longer than a turn of each node.
const TURNS: Duration = Duration::from_secs(60);

#[tokio::test]
async fn node_in_another_region_detaches_nothing_and_gives_the_service_up() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    other_region(&mut segment).await.with_context(|| segment.last_lines())
}

async fn other_region(segment: &mut BareSegment) -> Result<()> {
    let _no_hellos = drop_hellos(segment).await?;
    let mut double = CloudDouble::new(Cloud::Vultr, &["former", "n1", "n2"], [VIP_V4]);
    double.elsewhere.push("n1".to_owned());
    let (server, folder) = (CloudServer::on_router(segment, double)?, ScratchFolder::new()?);
    let path = folder.join("api.yaml");
    std::fs::write(&path, ready_file(Cloud::Vultr, &server.origin)? + "allowHTTP: true\n")?;
    std::fs::write(folder.join("token"), API_KEY)?;
    let settings = [("vip_cloud_api_file", path.to_str().context("the path is not UTF-8")?)];
    let web = segment.expose("web", &[VIP], segment.nodes()).await?;
    segment.start_announcer("n1", &settings)?;
    let warning = web.event("CloudAssignmentFailed", TURNS).await?.message.unwrap_or_default();
    ensure!(warning.contains("/region = fra, but this node requires ams"), "{warning}");
    logs(segment.announcer("n1")?, GIVING_UP).await?;
    ensure!(server.state().writes().is_empty(), "{:?}", server.state().writes());

    segment.start_announcer("n2", &settings)?;
    ensure!(server.assigned(VIP_V4, "former", TURNS).await? == "n2");
    ensure!(web.addresses().await? == [IpAddr::from(VIP_V4)]);
    ensure!(server.state().writes() == ["POST detach", "POST attach"]);
    ensure!(!segment.addresses("n1").await?.contains(&VIP));
    Ok(())
}

#[tokio::test]
async fn peers_that_are_all_refused_take_turns_until_one_is_accepted() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    take_turns(&mut peers).await.with_context(|| peers.last_lines())
}

async fn take_turns(peers: &mut Peers) -> Result<()> {
    let _no_hellos = drop_hellos(&peers.lan).await?;
    let (server, line) = serve_for_peers(peers, Cloud::Hetzner, [])?;
    let file = ready_file(Cloud::Hetzner, &server.origin)?;
    std::fs::write(peers.path("api.yaml"), file + "maxRetryDelay: 15s\n")?;
    let nodes = peers.lan.nodes().to_vec();
    server.state().double.refused.clone_from(&nodes);
    peers.start_all(&line)?;
    for node in &nodes {
        let gives_up = |line: &str| line.contains(GIVING_UP).then_some(());
        peers.process(node)?.line(0, gives_up, GIVING_UP, TURNS).await?;
    }
    ensure!(server.state().double.server_of(VIP_V4).as_deref() == Some("n10"));

    server.state().double.refused.retain(|node| node != "n2");
    ensure!(server.assigned(VIP_V4, "n10", TURNS).await? == "n2");
    peers.logs("n2", &[ASSIGNED]).await?;
    peers.recorded(&["n1", "n2", "n3"], "n2").await?;
    let is_healthy = |status: &types::node_status::Status| {
        status.interfaces.iter().all(|interface| interface.health == "healthy")
    };
    peers.status("n2", "its health", is_healthy).await.map(drop)
}

#[tokio::test]
async fn doctor_asks_the_cloud_and_moves_nothing() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(1).await?;
    let (server, line) = serve_for_peers(&mut peers, Cloud::DigitalOcean, [])?;
    // Only started peers see the name and the authority of the double with TLS.
    let plain = CloudServer::on_router(&peers.lan, server.state().double.clone())?;
    let file = ready_file(Cloud::DigitalOcean, &plain.origin)?;
    std::fs::write(peers.path("api.yaml"), file + "allowHTTP: true\n")?;
    for (vip, node, expected) in [
        (VIP.to_string(), "n1", format!("ok        the cloud API knows this node, and {VIP}")),
        (
            "198.18.0.101".to_owned(),
            "n1",
            "FAILS     the cloud API cannot move 198.18.0.101".to_owned(),
        ),
        (VIP.to_string(), "n7", "FAILS     the cloud API cannot be used".to_owned()),
    ] {
        let host = format!("vip: {vip}\ninterface: eth0\nsingleNode: true\nvip_nodename: {node}\n");
        peers.write("n1", &(host + &line))?;
        let ended = peers.doctor("n1").await?;
        ensure!(ended.stdout.contains(&expected), "{ended:?}");
    }
    ensure!(plain.state().writes().is_empty());
    Ok(())
}
