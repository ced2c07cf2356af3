//! Raft peers are rolled from the last release to this one and back, one after the other.

use anyhow::{Context, Result, ensure};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use tests::cluster::{LATER, wait};
use tests::dhcp_servers::{DhcpServer, resolve};
use tests::e2e_hosts::{NODES, ipv6};
use tests::failover::vip_owner::VipOwner;
use tests::local::binary;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::released;
use tests::segment::address_history::{AddressRecorder, only_holder};

/// Replaces the process on `node` by `program`. The `vips` have to be served meanwhile, and only those of `node` may move, once.
async fn replace(peers: &mut Peers, node: &str, program: &Path, vips: &[IpAddr]) -> Result<()> {
    let was_owner = settled_owner(peers, vips).await? == node;
    let recorder = AddressRecorder::start(&peers.lan, vips).await?;
    peers.program = program.to_owned();
    peers.replace(node).await?;
    settled_owner(peers, vips).await?;
    for history in recorder.finish().await? {
        println!("{node} runs {}: {history:?}", program.display());
        history.ensure_served(usize::from(was_owner))?;
        history.ensure_always_held()?;
    }
    Ok(())
}

/// Waits until all peers may own VIPs, and have one leader and one owner on record, which alone has the `vips`. Returns that owner.
pub(super) async fn settled_owner(peers: &Peers, vips: &[IpAddr]) -> Result<String> {
    wait::answer("one leader and one owner on record", LATER, || async {
        let mut views = Vec::new();
        for node in NODES {
            let status = peers.status(node, "a status", |_| true).await?;
            let interface = status.interfaces.first().context("no interface")?;
            ensure!(interface.settled, "{node} still looks for the others");
            views.push(status.raft.and_then(|raft| raft.leader.zip(raft.recorded_owner)));
        }
        views.dedup();
        let [Some((_, owner))] = views.as_slice() else { anyhow::bail!("{views:?}") };
        for vip in vips {
            let holder = only_holder(&peers.lan, *vip).await?;
            ensure!(holder == *owner, "{holder} has {vip}, and {owner} is on record");
        }
        Ok(owner.clone())
    })
    .await
}

/// Returns the order of an upgrade in which the old version hands over to this one. A handover between two old processes
/// would test nothing of this version.
async fn owner_last(peers: &Peers, vips: &[IpAddr]) -> Result<Vec<&'static str>> {
    let owner = settled_owner(peers, vips).await?;
    let mut nodes = NODES.to_vec();
    nodes.sort_by_key(|node| *node == owner);
    Ok(nodes)
}

#[tokio::test]
async fn static_addresses_survive_upgrade_and_rollback_with_key() -> Result<()> {
    let old = released::folder(released::last()).await?.join("kube-vip");
    let mut peers = Peers::with_slow_hellos(3).await?;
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
    let upgrade = owner_last(&peers, &vips).await?;
    for (program, order) in [(binary("kube-vip")?, upgrade), (old, NODES.to_vec())] {
        for node in order {
            replace(&mut peers, node, &program, &vips).await?;
            Session::open(&peers.lan, SocketAddr::new(VIP, 80)).await?.echo().await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn leased_address_survives_upgrade_and_rollback() -> Result<()> {
    let old = released::folder(released::last()).await?.join("kube-vip");
    let mut peers = Peers::with_slow_hellos(3).await?;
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
    // Each peer has to know the address before it can be handed to it.
    let knows = |status: &types::node_status::Status| {
        serde_json::to_string(status).is_ok_and(|text| text.contains(&address.to_string()))
    };
    let upgrade = owner_last(&peers, &[address]).await?;
    for (program, order) in [(binary("kube-vip")?, upgrade), (old, NODES.to_vec())] {
        for node in order {
            for other in NODES {
                peers.status(other, "the leased address", knows).await?;
            }
            replace(&mut peers, node, &program, &[address]).await?;
            assert_eq!(resolve(&peers.lan, "api").await?, [address]);
        }
    }
    let log = server.log().join("\n");
    ensure!(["RELEASE", "DECLINE", "NAK"].iter().all(|word| !log.contains(word)), "{log}");
    let acknowledged = server.count(&["DHCPACK"]);
    ensure!(
        acknowledged > 2 && server.count(&["DHCPACK", &address.to_string()]) == acknowledged,
        "{log}"
    );
    Ok(())
}
