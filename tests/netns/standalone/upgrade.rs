//! Raft peers are rolled from the last released version to this one and back, one after the other.

use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tests::cluster::{LATER, SOON, wait};
use tests::dhcp_servers::{DhcpServer, resolve};
use tests::e2e_hosts::{NODES, ipv6};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::VipOwner;
use tests::local::binary;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::released::{self, LONGEST_GAP, LONGEST_OVERLAP};
use tests::segment::reachability::Reach;

/// Replaces the process on `node` by `program`, and waits until all peers have one leader and one owner on record.
async fn replace(peers: &mut Peers, node: &str, program: &Path) -> Result<String> {
    peers.program = program.to_owned();
    peers.replace(node).await?;
    agreed_owner(peers).await
}

async fn agreed_owner(peers: &Peers) -> Result<String> {
    wait::answer("one leader and one owner on record", SOON, || async {
        let mut views = Vec::new();
        for node in NODES {
            let raft = peers.status(node, "a status", |_| true).await?.raft;
            views.push(raft.and_then(|raft| raft.leader.zip(raft.recorded_owner)));
        }
        views.dedup();
        match views.as_slice() {
            [Some((_, owner))] => Ok(owner.clone()),
            _ => anyhow::bail!("{views:?}"),
        }
    })
    .await
}

#[tokio::test]
async fn static_addresses_survive_upgrade_and_rollback_with_key() -> Result<()> {
    let old = released::folder(released::LAST).await?.join("kube-vip");
    let mut peers = Peers::make(3).await?;
    let _backend = serve(&peers.lan, "router", 8001, "a").await?;
    std::fs::write(peers.path("key"), "a secret that all peers of this test share\n")?;
    let more = format!(
        "helloKeyFile: {}\nloadBalancers: [{{port: 80, backends: [{{address: 198.18.0.1, port: 8001}}]}}]\n",
        peers.path("key").display()
    );
    peers.program = old.clone();
    let vips = [VIP, ipv6(100)];
    for node in NODES {
        let both = format!("'{},{}'", vips[0], vips[1]);
        peers.start(node, &(peers.peer_file(node).replace(&VIP.to_string(), &both) + &more))?;
    }
    let watch = Watch::start(&peers.lan, &vips).await?;
    agreed_owner(&peers).await?;
    for program in [binary("kube-vip")?, old] {
        for node in NODES {
            let mark = watch.mark();
            replace(&mut peers, node, &program).await?;
            peers.recorded(&NODES, &watch.steady(Duration::from_millis(500)).await?).await?;
            let verdict = watch.since(&mark);
            let what = format!("{node} runs {}: {}", program.display(), verdict.told());
            ensure!(verdict.gap() < LONGEST_GAP && verdict.overlap < LONGEST_OVERLAP, "{what}");
            ensure!(verdict.moves <= 1, "{what}");
            Session::open(&peers.lan, SocketAddr::new(VIP, 80)).await?.echo().await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn leased_address_survives_upgrade_and_rollback() -> Result<()> {
    let old = released::folder(released::LAST).await?.join("kube-vip");
    let mut peers = Peers::make(3).await?;
    let server = DhcpServer::dnsmasq(&peers.lan, 100..=120, "--no-ping").await?;
    peers.use_router_for_dns()?;
    peers.program = old.clone();
    for node in NODES {
        let file = peers.peer_file(node);
        peers.start(
            node,
            &file.replace(&format!("vip: {VIP}"), "address: api.dhcp.test\nddns: true"),
        )?;
    }
    let address = wait::answer("the name in DNS", LATER, || async {
        resolve(&peers.lan, "api").await?.pop().ok_or_else(|| anyhow::anyhow!(peers.last_lines()))
    })
    .await?;
    let mut ping = Reach::ping(&peers.lan, address)?;
    ping.first_answer(LATER).await?;
    // Each peer has to know the address before it can be handed to it.
    let knows = |status: &announcer_core::status::Status| {
        serde_json::to_string(status).is_ok_and(|text| text.contains(&address.to_string()))
    };
    for program in [binary("kube-vip")?, old] {
        for node in NODES {
            for other in NODES {
                peers.status(other, "the leased address", knows).await?;
            }
            replace(&mut peers, node, &program).await?;
            Reach::ping(&peers.lan, address)?.first_answer(SOON).await?;
            assert_eq!(resolve(&peers.lan, "api").await?, [address]);
        }
    }
    ensure!(ping.worst(0) < LONGEST_GAP, "{:?}", ping.gaps());
    let log = server.log().join("\n");
    ensure!(["RELEASE", "DECLINE", "NAK"].iter().all(|word| !log.contains(word)), "{log}");
    let acknowledged = server.count(&["DHCPACK"]);
    ensure!(
        acknowledged > 2 && server.count(&["DHCPACK", &address.to_string()]) == acknowledged,
        "{log}"
    );
    Ok(())
}
