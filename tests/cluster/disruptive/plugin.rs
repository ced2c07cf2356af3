//! `kubectl vip` on a real cluster: the commands of its page, and drills.

use anyhow::{Result, ensure};
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tests::cluster::{Cluster, LATER, wait};
use tests::documents::commands;
use tests::e2e_hosts::CLIENT;
use tests::failover::e2e::ClusterScenario;
use tests::lan::netns_socket;
use tests::local::kubectl_with_plugin;
use tests::process::{Running, kubectl, output, run};
use tokio::process::Command;
use tokio::time::timeout;
use types::annotations::IGNORE_SERVICE_SECURITY;

const POOL: &str = "198.18.0.146/32,fd98:18::1146/128";

fn plugin(scene: &ClusterScenario, line: &str) -> Result<Command> {
    let words = format!("vip -n {} {line}", scene.workspace.name);
    kubectl_with_plugin(&words.split(' ').collect::<Vec<_>>())
}

async fn ensure_no_cordon() -> Result<()> {
    let nodes = output(kubectl(&["get", "nodes"])).await?;
    ensure!(!nodes.contains("SchedulingDisabled"), "{nodes}");
    Ok(())
}

/// Returns the owner once the Service has a whole chain and accepts connections.
async fn await_whole_chain(cluster: &Cluster, scene: &ClusterScenario) -> Result<String> {
    let owner = cluster.owner_on_a_worker().await?;
    cluster.settled().await?;
    wait::answer("a whole chain", LATER, || async {
        let text = output(plugin(scene, "explain web")?).await?;
        ensure!(
            text.contains(&format!("owner        {owner}; ")) && !text.contains("unknown"),
            "{text}"
        );
        Ok(())
    })
    .await?;
    Ok(owner)
}

async fn await_line(drill: &mut Running, words: &str) -> Result<()> {
    drill.line(0, |line| line.contains(words).then_some(()), words, LATER).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubelet_is_closed_at_the_address_of_a_service_and_explain_says_why() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene = ClusterScenario::set(&cluster, "plugin-ports", POOL).await?;
    let owner = await_whole_chain(&cluster, &scene).await?;
    let kubelet: SocketAddr = "198.18.0.146:10250".parse()?;
    let connect =
        || timeout(Duration::from_secs(1), netns_socket::connect(&cluster.bed, CLIENT, kubelet));
    ensure!(connect().await.is_err(), "the kubelet answers");
    wait::answer("the port filter in the explanation", LATER, || async {
        let text = output(plugin(&scene, "explain web")?).await?;
        let names_filter = text.contains(&format!("the port filter on {owner} has dropped"));
        ensure!(names_filter && text.contains(IGNORE_SERVICE_SECURITY), "{text}");
        Ok(())
    })
    .await?;

    let annotation = format!("{IGNORE_SERVICE_SECURITY}=true");
    output(kubectl(&["-n", &scene.workspace.name, "annotate", "service/web", &annotation])).await?;
    wait::answer("the kubelet", LATER, || async { connect().await?.map(drop) }).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documented_commands_show_a_healthy_cluster() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene = ClusterScenario::set(&cluster, "plugin", POOL).await?;
    await_whole_chain(&cluster, &scene).await?;
    let typed = commands("docs/reference/kubectl-vip.md")?;
    let typed: Vec<_> =
        typed.iter().filter_map(|it| it.text.strip_prefix("kubectl vip ")).collect();
    ensure!(typed.len() == 4, "{typed:?}");
    for line in typed.into_iter().filter(|line| !line.starts_with("drill")) {
        let text = output(plugin(&scene, line)?).await?;
        let expected = if line == "doctor" { "3 nodes: 0 failures" } else { "198.18.0.146" };
        ensure!(text.contains(expected), "{line}: {text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drill_measures_a_cordon_and_always_undoes_it() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene = ClusterScenario::set(&cluster, "drill", POOL).await?;
    let owner = await_whole_chain(&cluster, &scene).await?;
    let unanswered = run(plugin(&scene, "drill web")?).await?;
    for words in [
        "198.18.0.146 ",
        "kubectl --context=",
        &format!(" uncordon {owner}"),
        "nothing was changed",
    ] {
        ensure!(unanswered.stderr.contains(words), "{unanswered:?}");
    }

    let result: Value =
        serde_json::from_str(&output(plugin(&scene, "drill web --yes -o json")?).await?)?;
    ensure!(result["from"] == *owner && result["to"].is_string(), "{result}");
    ensure!(result["heldConnections"]["survived"] == 20, "{result}");
    ensure_no_cordon().await?;

    await_whole_chain(&cluster, &scene).await?;
    let mut drill = Running::start(plugin(&scene, "drill web --yes")?)?;
    await_line(&mut drill, "Cordoned").await?;
    drill.signal("INT").await?;
    ensure!(drill.ended(LATER).await?.code() == Some(1), "{}", drill.last_lines());
    ensure_no_cordon().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pulled_cable_is_measured_by_a_drill_and_named_by_status() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene = ClusterScenario::set(&cluster, "watched", POOL).await?;
    let owner = await_whole_chain(&cluster, &scene).await?;
    let mut drill = Running::start(plugin(&scene, "drill web --watch")?)?;
    await_line(&mut drill, "Pull its cable now").await?;
    let cable = cluster.bed.cut(&owner).await?;
    let status = run(plugin(&scene, "status")?).await?;
    ensure!(status.stdout.contains(&format!("no answer from {owner}")), "{status:?}");
    ensure!(status.status.code() == Some(1), "{status:?}");
    for words in
        [&format!("has moved from {owner} to"), " ms; ", "0 of 20 open connections survived"]
    {
        await_line(&mut drill, words).await?;
    }
    ensure!(drill.ended(LATER).await?.success(), "{}", drill.last_lines());
    cable.mend();
    ensure_no_cordon().await
}
