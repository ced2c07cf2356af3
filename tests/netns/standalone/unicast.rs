//! Peers on a segment that drops multicast.

use crate::standalone::upgrade::settled_owner;
use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::time::Duration;
use tests::cluster::SOON;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::VipOwner;
use tests::local::binary;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::released;
use tests::segment::address_history::AddressRecorder;

const ALL: [&str; 3] = ["n1", "n2", "n3"];

#[tokio::test]
async fn vip_follows_backends_and_fails_over_without_multicast() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let _filter = peers.lan.drop_ipv4_multicast().await?;
    let mut backends = std::collections::BTreeMap::new();
    for node in ALL {
        backends.insert(node, serve(&peers.lan, node, 8001, node).await?);
    }
    peers
        .start_all("loadBalancers: [{port: 80, backends: [{address: 127.0.0.1, port: 8001}]}]\n")?;
    let mut watch = Watch::start(&peers.lan, &[VIP]).await?;
    let first = watch.steady(Duration::from_secs(1)).await?;
    backends.remove(first.as_str());
    let second = watch.next_owner(&first, SOON).await?;
    assert_eq!(Session::open(&peers.lan, SocketAddr::new(VIP, 80)).await?.backend, second);
    let verdict = pull(&mut peers, &mut watch, Cut::Cable).await?.verdict;
    println!("without multicast: {}", verdict.told());
    ensure!(verdict.moves == 1, "{}", verdict.told());
    // Without hellos the next owner would have waited for the record to expire, and would say `lapsed`.
    let status = peers.status(&watch.owner().await?, "a status", |_| true).await?;
    let causes: Vec<_> = status.groups.iter().map(|group| group.cause.as_deref()).collect();
    assert_eq!(causes, [Some("silence")]);
    Ok(())
}

#[tokio::test]
async fn upgrade_without_multicast_keeps_one_owner() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    let _filter = peers.lan.drop_ipv4_multicast().await?;
    peers.program = released::folder(released::last()).await?.join("kube-vip");
    peers.start_all("")?;
    let mut owner = settled_owner(&peers, &[VIP]).await?;
    peers.program = binary("kube-vip")?;
    // Each version gets to be a standby beside an owner of the other.
    let first_owner = owner.clone();
    let mut order: Vec<_> = ALL.into_iter().filter(|node| *node != owner).collect();
    order.insert(1, &first_owner);
    for node in order {
        let max_moves = usize::from(node == owner);
        let recorder = AddressRecorder::start(&peers.lan, &[VIP]).await?;
        peers.replace(node).await?;
        owner = settled_owner(&peers, &[VIP]).await?;
        for history in recorder.finish().await? {
            println!("{node} is upgraded: {history:?}");
            history.ensure_served(max_moves)?;
        }
    }
    Ok(())
}
