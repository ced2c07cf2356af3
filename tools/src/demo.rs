//! `make demo`: from `kubectl expose --type=LoadBalancer` to an address that answers, and address and connections outlive a cable.

#![allow(clippy::print_stdout, reason = "a story is told on standard output")]

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use serde_json::json;
use std::net::IpAddr;
use std::process::ExitCode;
use std::time::Duration;
use tests::cluster::programs::MANIFESTS;
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{ANNOUNCER_LEASE, Cluster};
use tests::demo_output::{Story, told};
use tests::dsr::{
    NAMED_ECHO, await_shares, count, ensure_kept, include_control_plane, local_service, open,
};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::local::{kubectl_with_plugin, root};
use tests::lost_nodes::recovery::{PROOF_TIME, pull_cable};
use tests::lost_nodes::{await_all_answering, await_pod_of_each_node};
use tests::segment::capture::Capture;
use tests::segment::reachability::Reach;
use tests::segment::{answering, curl};
use tests::service_timeline::{Stages, TimelineRecorder};
use tests::stats::written;

const POOL: &str = "range-global=198.18.0.200-198.18.0.220";
const NAME: &str = "web";
const PAGE: &str = "echo I am $HOSTNAME >/tmp/index.html && exec httpd -f -p 8080 -h /tmp";
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> ExitCode {
    told(tell()).await
}

async fn tell() -> Result<()> {
    let story = Story::begin();
    let cluster = Cluster::connect().await?;
    story.chapter("A cluster without a cloud");
    println!("{}", story.kubectl(&["get", "nodes"]).await?);
    install(&story, &cluster).await?;
    let address = expose(&story, &cluster).await?;
    show_the_status(&story).await?;
    pull_the_cable(&story, &cluster, address).await?;
    share_the_address(&story, &cluster).await?;
    say_goodbye(&story, &cluster, address).await?;
    println!("\nThat was {}. The cluster is taken down now.", written(story.length()));
    Ok(())
}

async fn install(story: &Story, cluster: &Cluster) -> Result<()> {
    story.chapter("Two programs move in");
    for file in MANIFESTS {
        let path = root().join("manifests").join(file);
        story
            .run_as(
                &format!("kubectl apply -f manifests/{file}"),
                &["apply", "-f", &path.to_string_lossy()],
            )
            .await?;
    }
    cluster.await_cloud_provider().await?;
    cluster.await_announcers().await?;
    println!(
        "{}",
        story
            .kubectl(&[
                "-n",
                "kube-system",
                "get",
                "pods",
                "-l",
                "app.kubernetes.io/part-of=kube-vip"
            ])
            .await?
    );
    story
        .run(&["-n", "kube-system", "create", "configmap", "kubevip", "--from-literal", POOL])
        .await
}

async fn expose(story: &Story, cluster: &Cluster) -> Result<IpAddr> {
    story.chapter("A Service gets an address");
    let image = "--image=busybox:bed";
    story
        .run(&["create", "deployment", NAME, image, "--replicas=0", "--", "sh", "-c", PAGE])
        .await?;
    let spread = json!({"spec": {"template": {"spec": {"topologySpreadConstraints": [{
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": NAME}},
    }]}}}});
    let shown = format!("kubectl patch deployment {NAME} --patch ...   # a pod on each node");
    story.run_as(&shown, &["patch", "deployment", NAME, "--patch", &spread.to_string()]).await?;
    story.run(&["scale", "deployment", NAME, "--replicas=3"]).await?;
    story.run(&["rollout", "status", "deployment", NAME, "--timeout=60s"]).await?;
    let capture = Capture::start(&cluster.bed).await?;
    let lookout = TimelineRecorder::start(cluster, "default", NAME).await?;
    let expose =
        ["expose", "deployment", NAME, "--port=80", "--target-port=8080", "--type=LoadBalancer"];
    story.run(&expose).await?;
    let stages = lookout.stages(&capture, STEP_TIMEOUT).await?;
    println!("\n{}", story.kubectl(&["get", "service", NAME]).await?);
    let mut reach = Reach::start(&cluster.bed, stages.address, 80)?;
    let answered = reach.first_answer(STEP_TIMEOUT).await?;
    show(&stages, answered);
    println!("\nA host on the same network asks:\n$ curl http://{}/", stages.address);
    print!("{}", curl(&cluster.bed, stages.address, 80).await?);
    Ok(stages.address)
}

fn show(stages: &Stages, answered: Duration) {
    let row = |what: &str, at| println!("  {what:<44} {:>8}", written(stages.after_creation(at)));
    println!("After the Service was created:");
    row("it was given an address", stages.allocated);
    row("the address was announced on the wire (ARP)", stages.announced);
    row("its status said EXTERNAL-IP", stages.in_status);
    row("a client got its first answer (kube-proxy)", answered);
}

async fn show_the_status(story: &Story) -> Result<()> {
    story.chapter("All of it on one screen");
    println!("$ kubectl vip status");
    // Straight to the terminal, with its colours.
    let status = kubectl_with_plugin(&["vip", "status"])?.status().await?;
    ensure!(status.success(), "kubectl vip status has found something wrong");
    Ok(())
}

async fn pull_the_cable(story: &Story, cluster: &Cluster, address: IpAddr) -> Result<()> {
    story.chapter("Somebody pulls a cable");
    let first = cluster.owner().await?;
    let owner = cluster.owner_on_a_worker().await?;
    if first != owner {
        println!(
            "{first} answered for {address}. It runs the API server, too, so the address was handed to {owner} first."
        );
    }
    await_pod_of_each_node(&cluster.bed, address).await?;
    for node in NODES {
        await_all_answering(&cluster.bed, node).await?;
    }
    println!("{owner} answers for {address}, and has one of the three pods.");
    println!("Its cable is pulled now, and a client opens 100 connections a second.");
    let (recovery, cable) = pull_cable(&cluster.bed, &owner, address, PROOF_TIME).await?;
    let next =
        cluster.await_holder(ANNOUNCER_LEASE, |holder| holder != owner, STEP_TIMEOUT).await?;
    println!("{next} answers now, and avoids the pod on {owner}.");
    println!(
        "{} connections failed. After {}, all worked.",
        recovery.failed,
        written(recovery.after)
    );
    println!("What Kubernetes knows so far:");
    println!("{}", story.kubectl(&["get", "node", &owner]).await?);
    cable.mend();
    println!("The cable is back in {owner}. Who answers for {address} on the network?");
    let nodes = answering(&cluster.bed, address).await?;
    println!("Only {}.", nodes.into_iter().collect::<Vec<_>>().join(" and "));
    Ok(())
}

async fn share_the_address(story: &Story, cluster: &Cluster) -> Result<()> {
    story.chapter("One address on all nodes: direct server return");
    let (workspace, bed) = (Workspace::empty(cluster, "shop").await?, &cluster.bed);
    include_control_plane(true).await?;
    try_join_all(NODES.map(|node| workspace.place_pods(node, 1, 0))).await?;
    println!(
        "A Service with a pod on each node, externalTrafficPolicy Local, and kube-vip.io/dsr: \"true\"."
    );
    let wanted =
        NewService::called(NAME).annotated("kube-vip.io/dsr", "true").with(&local_service());
    let address = workspace.create(wanted).await?.address().await?;
    let service = format!("{}/{NAME}", workspace.name);
    try_join_all(NODES.map(|node| await_shares(bed, node, &service, &NODES))).await?;
    let connections = open(bed, CLIENT, (address, NAMED_ECHO).into(), 90).await?;
    println!("A client opens {} connections to {address}:", connections.len());
    for (node, count) in count(connections.iter().map(|connection| &connection.node)) {
        println!("  {count:>3} are served by the pod on {node}");
    }
    let owner = answering(bed, address).await?.into_iter().next().context("no owner")?;
    let lost = if owner == "n1" { "n2" } else { &owner };
    println!("{owner} answers for the address. The cable of {lost} is pulled now.");
    let cable = bed.cut(lost).await?;
    let mut others: Vec<_> =
        connections.into_iter().filter(|connection| connection.node != lost).collect();
    ensure_kept(&mut others, "the cable was pulled").await?;
    println!("All {} connections to the pods on the other two nodes go on.", others.len());
    cable.mend();
    include_control_plane(false).await
}

async fn say_goodbye(story: &Story, cluster: &Cluster, address: IpAddr) -> Result<()> {
    story.chapter("The Service goes, and so does its address");
    story.run(&["delete", "service", NAME]).await?;
    let carrying = tests::segment::carrying(&cluster.bed, address)
        .await
        .context("cannot look at the nodes")?;
    match carrying.len() {
        0 => println!("No node has {address} any more."),
        _ => println!("{address} is still on {carrying:?}."),
    }
    story.run(&["delete", "deployment", NAME, "--wait=false"]).await
}
