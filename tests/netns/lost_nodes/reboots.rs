//! A node answers pings while its pod is gone.

use super::fixture::{Lab, POD_PORT, WEB, names};
use anyhow::{Context, Result, ensure};
use tests::lost_nodes::{await_avoided, nft};
use tests::peers::backends::serve;
use tests::wait::{self, LATER};

/// Starts kube-vip on n3, and waits until n1 hears it.
async fn start_on_n3(lab: &mut Lab) -> Result<()> {
    lab.segment.start_announcer("n3", &[])?;
    wait::answer("the hellos of n3", LATER, || async {
        let status = serde_json::to_value(lab.segment.status_of("n1").await?)?;
        let members = status.get("members").map(ToString::to_string).unwrap_or_default();
        ensure!(members.contains(r#""n3""#), "{status}");
        lab.segment.status_of("n3").await.map(drop)
    })
    .await
}

async fn stop_on_n3(lab: &mut Lab) -> Result<()> {
    let process = lab.segment.announcer("n3")?;
    process.signal("TERM").await?;
    process.ended(LATER).await.map(drop)
}

async fn await_silence_of(lab: &Lab, seconds: f64) -> Result<()> {
    wait::answer("a loss as long as a reboot", LATER, || async {
        let status = lab.segment.status_of("n1").await?.lost_nodes.context("no lostNodes")?;
        ensure!(status.avoided.iter().any(|node| node.since_seconds > seconds), "{status:?}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pod_of_a_booted_node_gets_connections_only_when_it_listens() -> Result<()> {
    let mut lab = Lab::with_web(&[]).await?;
    let crash = lab.segment.detach("n3").await?;
    lab.servers.get_mut("a3").context("no a3")?.kill().await?;
    await_silence_of(&lab, 4.0).await?;
    lab.filter("a3", "handshakes", &format!("tcp dport {POD_PORT} counter")).await?;
    crash.mend();
    lab.await_count("a3", "handshakes", 4).await?;
    assert_eq!(lab.pods_at(WEB).await?, names(&["a1", "a2"]));
    assert_eq!(lab.count_losses()?, 1);

    let _server = serve(&lab.segment, "a3", POD_PORT, "a3").await?;
    lab.await_pods(WEB, &["a1", "a2", "a3"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_of_kube_vip_avoids_only_a_pod_that_has_ended_with_it() -> Result<()> {
    let mut lab = Lab::with_web(&[]).await?;
    start_on_n3(&mut lab).await?;
    lab.filter("a3", "admission", &format!("tcp dport {POD_PORT} counter drop")).await?;
    stop_on_n3(&mut lab).await?;
    lab.await_count("a3", "admission", 6).await?;
    assert_eq!(lab.count_losses()?, 0);

    nft(&lab.segment, "a3", "delete table inet admission").await?;
    lab.servers.get_mut("a3").context("no a3")?.kill().await?;
    await_avoided(&lab.segment, "n1", "n3").await?;
    assert_eq!(lab.pods_at(WEB).await?, names(&["a1", "a2"]));
    Ok(())
}
