//! Situations in which avoiding a node would be worse than not avoiding it.

use super::fixture::{Lab, PORT, WEB, names, ready};
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::e2e_hosts::CLIENT;
use tests::l2_cluster::api_uplink::Way;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::netns_socket;
use tests::lost_nodes::await_avoided;
use tests::wait::{self, LATER, SOON};
use tokio::net::UdpSocket;
use tokio::time::timeout;

async fn await_outdated_view(lab: &Lab) -> Result<()> {
    wait::answer("n1 to find its view outdated", LATER, || async {
        let status = lab.segment.status_of("n1").await?.lost_nodes.context("no lostNodes")?;
        ensure!(status.is_view_outdated && status.avoided.is_empty(), "{status:?}");
        Ok(())
    })
    .await
}

/// Replaces the pods of `web`, and goes on changing another Service until kube-vip has noticed that it lags.
async fn replace_pods_unseen(lab: &Lab) -> Result<()> {
    lab.set_endpoints(NAMESPACE, "web", &ready(&["b1", "b2"])).await?;
    let changes = async {
        // A change in the first half second after the cut might be one that kube-vip has seen.
        for pods in [["a1"], ["a2"]].iter().cycle() {
            lab.set_endpoints(NAMESPACE, "other", &ready(pods)).await?;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    tokio::select! {
        result = changes => result,
        result = await_outdated_view(lab) => result,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_stay_without_an_api_server_until_kube_proxy_knows_better() -> Result<()> {
    let lab = Lab::with_web(&["b1", "b2"]).await?;
    let _fault = lab.segment.detach("n3").await?;
    await_avoided(&lab.segment, "n1", "n3").await?;
    // Its watches hang without an error.
    lab.segment.api_way("n1", Way::Silent).await?;
    assert_eq!(lab.pods_at(WEB).await?, names(&["a1", "a2"]));

    replace_pods_unseen(&lab).await?;
    lab.await_rules(&[]).await?;
    lab.await_pods(WEB, &["b1", "b2"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_view_makes_no_rules() -> Result<()> {
    let mut lab = Lab::with_web(&["b1", "b2"]).await?;
    lab.segment.api_way("n1", Way::Refused).await?;
    // Pings are the clock here: the next change comes more than a second after the last one that kube-vip has seen.
    lab.filter("n2", "pings", "icmp type echo-request counter").await?;
    lab.await_count("n2", "pings", 5).await?;
    lab.set_endpoints(NAMESPACE, "web", &ready(&["b1", "b2"])).await?;
    lab.await_pods(WEB, &["b1", "b2"]).await?;

    let _fault = lab.segment.detach("n3").await?;
    await_outdated_view(&lab).await?;
    assert_eq!(lab.pods_at(WEB).await?, names(&["b1", "b2"]));
    assert_eq!(lab.count_losses()?, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_whose_firewall_drops_pings_keeps_its_connections() -> Result<()> {
    let mut lab = Lab::with_web(&[]).await?;
    lab.filter("n2", "firewall", "icmp type echo-request drop").await?;
    wait::answer("n1 to distrust the pings to n2", LATER, || async {
        let status = lab.segment.status_of("n1").await?.lost_nodes.context("no lostNodes")?;
        ensure!(status.uncovered == ["n2"], "{status:?}");
        Ok(())
    })
    .await?;
    assert_eq!(lab.count_losses()?, 0);

    // Without the kubelet's port only the pod can show that its node runs.
    let rules = "tcp dport 10250 counter drop; icmp type echo-request drop";
    lab.filter("n3", "firewall", rules).await?;
    lab.await_count("n3", "firewall", 3).await?;
    lab.await_rules(&[]).await?;
    assert_eq!(lab.pods_at(WEB).await?, names(&["a1", "a2", "a3"]));
    Ok(())
}

/// Returns the pod that answers the next datagram.
async fn ask(flow: &UdpSocket) -> Result<String> {
    flow.send(b"?").await?;
    let mut name = Vec::<u8>::with_capacity(64);
    timeout(Duration::from_millis(500), flow.recv_buf(&mut name)).await??;
    Ok(String::from_utf8(name)?.trim().to_owned())
}

async fn open_flow_to(lab: &Lab, pod: &str) -> Result<UdpSocket> {
    wait::answer(&format!("a flow to {pod}"), SOON, || async {
        let bind = || Ok(std::net::UdpSocket::bind("0.0.0.0:0")?);
        let socket = netns_socket::on_host(&lab.segment, CLIENT, bind)?;
        socket.connect((WEB, PORT))?;
        socket.set_nonblocking(true)?;
        let flow = UdpSocket::from_std(socket)?;
        ensure!(ask(&flow).await? == pod, "another pod answers");
        Ok(flow)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn udp_session_outlives_a_pause_and_leaves_a_node_that_stays_away() -> Result<()> {
    let lab = Lab::with_web(&[]).await?;
    let flow = open_flow_to(&lab, "a3").await?;
    let pause = lab.segment.detach("n3").await?;
    lab.await_rules(&[WEB]).await?;
    // This takes longer than the first cleanup of conntrack waits.
    assert!(ask(&flow).await.is_err(), "another pod has the flow");
    pause.mend();
    lab.await_rules(&[]).await?;
    assert_eq!(wait::answer("an answer", SOON, || ask(&flow)).await?, "a3");

    let _loss = lab.segment.detach("n3").await?;
    assert_ne!(wait::answer("an answer", SOON, || ask(&flow)).await?, "a3");
    Ok(())
}
