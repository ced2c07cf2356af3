//! Direct server return beside the real kube-proxy.

use anyhow::{Result, ensure};
use futures::future::join_all;
use serde_json::json;
use std::time::Duration;
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SOON, wait};
use tests::dsr::{NAMED_ECHO, await_shares, count, ensure_kept, local_service, open};
use tests::e2e_hosts::{ADMIN, CLIENT, NODES};
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_on_all_workers_answer_through_a_scale_up_and_within_source_ranges() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::empty(&cluster, "dsr").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.226/32").await?;
    tokio::try_join!(workspace.place_pods("n1", 1, 0), workspace.place_pods("n2", 1, 0))?;
    let wanted =
        NewService::called("web").annotated("kube-vip.io/dsr", "true").with(&local_service());
    let web = workspace.create(wanted).await?;
    let target = (web.address().await?, NAMED_ECHO).into();
    let (bed, service) = (&cluster.bed, format!("{}/web", workspace.name));
    let mut connections = Vec::new();
    // kubeadm has excluded n1 from load balancers.
    for expected in [&NODES[1..2], &NODES[1..]] {
        workspace.place_pods("n3", (expected.len() == 2).into(), 0).await?;
        for node in NODES {
            await_shares(bed, node, &service, expected).await?;
        }
        cluster.await_proxies().await?;
        let new = open(bed, CLIENT, target, 60).await?;
        assert!(count(new.iter().map(|connection| &connection.node)).keys().eq(expected));
        connections.extend(new);
    }
    wait::answer("the reason why n1 has no share", SOON, || async {
        let all = await_shares(bed, "n2", &service, &NODES[1..]).await?;
        let mut problems = all.iter().flat_map(|status| &status.problems);
        ensure!(
            problems.any(|text| text.starts_with("no DSR traffic for n1: cordoned")),
            "{all:?}"
        );
        Ok(())
    })
    .await?;
    ensure_kept(&mut connections, "a scale-up").await?;

    web.change(&json!({"spec": {"loadBalancerSourceRanges": [format!("{ADMIN}/32")]}})).await?;
    wait::answer("all nodes to refuse a client outside the source ranges", LATER, || async {
        let attempt = |_| timeout(Duration::from_secs(1), open(bed, CLIENT, target, 1));
        let attempts = join_all((0..30).map(attempt)).await;
        let served = attempts.into_iter().flatten().flatten().count();
        ensure!(served == 0, "{served} connections are served");
        Ok(())
    })
    .await?;
    let allowed = open(bed, "admin", target, 60).await?;
    assert!(count(allowed.iter().map(|connection| &connection.node)).keys().eq(&NODES[1..]));
    Ok(())
}
