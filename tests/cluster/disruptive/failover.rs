//! One node has an address at a time. The owner goes, in several ways, and the address stays with the cluster.

use anyhow::{Result, ensure};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::cluster::programs::ANNOUNCER;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{ANNOUNCER_LEASE, Cluster, LATER, SOON, wait};
use tests::process::{kubectl, output};
use tests::segment::capture::Capture;
use tests::segment::frame::Message;
use tests::segment::reachability::Reach;
use tests::segment::{answering, carrying, curl};
use tests::stats::written;

/// A Service with an address that answers; no pod behind it runs on `off`.
async fn reachable(workspace: &Workspace, off: &str) -> Result<(TestService, IpAddr, Reach)> {
    workspace.start_backend_off("web", 2, off).await?;
    let service = workspace.expose("web").await?;
    let address = service.address().await?;
    let mut reach = Reach::start(&workspace.cluster.bed, address, 80)?;
    reach.first_answer(SOON).await?;
    Ok((service, address, reach))
}

/// Waits until the node that holds the Lease is the only one that has `address`, and answers for it.
async fn await_one_owner(cluster: &Cluster, address: IpAddr) -> Result<String> {
    let owner = wait::answer(&format!("one owner of {address}"), LATER, || async {
        let owner = cluster.owner().await?;
        let nodes = carrying(&cluster.bed, address).await?;
        ensure!(
            nodes == BTreeSet::from([owner.clone()]),
            "{owner} holds the Lease, {nodes:?} have the address"
        );
        Ok(owner)
    })
    .await?;
    assert_eq!(answering(&cluster.bed, address).await?, BTreeSet::from([owner.clone()]));
    assert!(curl(&cluster.bed, address, 80).await?.starts_with(GREETING));
    Ok(owner)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_announces_and_no_other_answers() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let workspace = Workspace::with_backend(&cluster, "one-node").await?;
    let _pool = cluster
        .pool(&format!("cidr-{}", workspace.name), "198.18.0.108/31,fd98:18::108/127")
        .await?;
    let capture = Capture::start(&cluster.bed).await?;
    let dual = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let service = workspace.create(NewService::called("web").with(&dual)).await?;
    let owner = cluster.owner().await?;
    let mac = cluster.bed.mac(&owner).await?;
    for address in service.addresses().await? {
        let what = format!("an announcement of {address}");
        let frame = capture.first(|frame| frame.announces(address), &what, SOON).await?;
        assert_eq!(frame.mac(), mac, "{address} is announced by another node than {owner}");
        if let Message::Advertisement { overrides, .. } = frame.message {
            assert!(
                overrides,
                "the advertisement of {address} would not replace what neighbors know"
            );
        }
        assert_eq!(
            carrying(&cluster.bed, address).await?,
            BTreeSet::from([owner.clone()]),
            "{address}"
        );
        if address.is_ipv4() {
            assert_eq!(
                answering(&cluster.bed, address).await?,
                BTreeSet::from([owner.clone()]),
                "{address}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cable_pull_moves_address_without_duplicate_on_return() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let owner = cluster.owner_on_a_worker().await?;
    let workspace = Workspace::empty(&cluster, "cable").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.136/32").await?;
    let (service, address, reach) = reachable(&workspace, &owner).await?;
    let old_mac = cluster.bed.mac(&owner).await?;
    let mark = reach.mark();
    let cable = cluster.bed.cut(&owner).await?;
    let next = cluster.next_owner(&owner).await?;
    Reach::start(&cluster.bed, address, 80)?.first_answer(LATER).await?;
    // It may be too short to be seen.
    println!("{owner} was cut off; {next} answers; silence: {}", written(reach.worst(mark)));
    assert_eq!(answering(&cluster.bed, address).await?, BTreeSet::from([next.clone()]));
    let capture = Capture::start(&cluster.bed).await?;
    cable.mend();
    cluster.await_renewals(ANNOUNCER_LEASE, 3).await?;
    assert_eq!(await_one_owner(&cluster, address).await?, next);
    let relapse = capture
        .frames()
        .into_iter()
        .find(|frame| frame.announces(address) && frame.mac() == old_mac);
    assert_eq!(relapse, None, "{owner} announced an address that {next} has");
    assert_eq!(service.addresses().await?, [address]);
    wait::answer(&format!("the announcer on {owner}"), LATER, || cluster.await_announcers())
        .await?;
    cluster.await_proxies().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_survives_exit_of_owner_process() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let workspace = Workspace::empty(&cluster, "process").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.137/32").await?;
    let (service, address, mut reach) = reachable(&workspace, "").await?;
    let owner = cluster.owner().await?;
    cluster.bed.kill(&owner, "kube-vip", "KILL").await?;
    // Whoever leads now: the process that the kubelet starts in its place, or another node's.
    cluster.await_renewals(ANNOUNCER_LEASE, 3).await?;
    let next = await_one_owner(&cluster, address).await?;
    println!(
        "the process on {owner} was killed; {next} owns the address; gaps: {:?}",
        reach.gaps()
    );
    Reach::start(&cluster.bed, address, 80)?.first_answer(SOON).await?;
    assert_eq!(service.addresses().await?, [address]);
    reach.first_answer(SOON).await?;
    cluster.await_announcers().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_survive_daemon_set_rollout() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let workspace = Workspace::empty(&cluster, "rolled").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.138/32").await?;
    let (service, address, reach) = reachable(&workspace, "").await?;
    let set = format!("daemonset/{ANNOUNCER}");
    output(kubectl(&["-n", "kube-system", "rollout", "restart", &set])).await?;
    output(kubectl(&["-n", "kube-system", "rollout", "status", &set, "--timeout=120s"])).await?;
    cluster.await_announcers().await?;
    let owner = await_one_owner(&cluster, address).await?;
    let gaps: Vec<_> = reach.gaps().iter().map(|gap| written(gap.length())).collect();
    println!("every announcer was replaced; {owner} owns the address; gaps: {gaps:?}");
    assert_eq!(service.addresses().await?, [address]);
    Ok(())
}
