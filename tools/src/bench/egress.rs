//! Egress on the cluster: the addresses that a server sees, a lost owner, a rollout, the time until a pod is covered, and throughput
//! beside the masquerading of the network plugin.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::Pod as PodObject;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, Patch, PatchParams};
use kube::runtime::watcher;
use serde_json::json;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, SOON, wait};
use tests::e2e_hosts::{NODES, ipv4, node_of, number_of};
use tests::egress::{Flow, Pod, SERVER, SERVER_IPS, Server, owner};
use tests::lan::remote_hosts::Beyond;
use tests::process::{kubectl, output};
use tests::stats::percentile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const POOL: &str = "198.18.0.147/32";
const PODS_PER_NODE: i32 = 10;
const CONNECTIONS: usize = 10_000;
const KEPT: usize = 600;
const ROUNDS: usize = 20;
/// The label by which the Service selects pods.
const LABEL: &str = "egress";

struct Scene {
    server: Server,
    address: IpAddr,
    pods: Vec<Pod>,
    /// A pod on each node that the Service does not select.
    others: Vec<Pod>,
    workspace: Workspace,
}

pub(crate) async fn measure(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let workspace = Workspace::empty(cluster, "egress").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), POOL).await?;
    let _host = Beyond::make(&cluster.bed, SERVER, 1).await?;
    let wanted = NewService::called("mail")
        .annotated("kube-vip.io/egress", "true")
        .with(&json!({"spec": {"selector": {LABEL: "on"}, "externalTrafficPolicy": "Local"}}));
    let service = workspace.create(wanted).await?;
    service.change(&json!({"spec": {"selector": {"app": null}}})).await?;
    let start = async |node, value, replicas| {
        let name = format!("{value}-{node}");
        let pod = json!({"metadata": {"labels": {LABEL: value}}, "spec": {"nodeName": node}});
        workspace.start_backend_from(&name, replicas, &pod).await?;
        workspace.pod_networks(&name).await
    };
    let pods = try_join_all(NODES.map(|node| start(node, "on", PODS_PER_NODE))).await?.concat();
    let others = try_join_all(NODES.map(|node| start(node, "off", 1))).await?.concat();
    let (server, address) = (Server::listen(&cluster.bed, SERVER, 443)?, service.address().await?);
    let scene = Scene { server, address, pods, others, workspace };
    for pod in &scene.pods {
        scene.server.await_source(pod, SERVER_IPS[0], address).await?;
    }
    report.add(scene.throughput().await?);
    report.add(scene.delays().await?);
    report.add(scene.sources().await?);
    report.add(scene.faults().await?);
    Ok(())
}

impl Scene {
    async fn open(&self, pod: &Pod) -> Result<Flow> {
        self.server.open(pod, SERVER_IPS[0]).await
    }

    async fn owner(&self) -> Result<&'static str> {
        owner(&self.workspace.cluster.bed, self.address, &NODES).await
    }

    async fn sources(&self) -> Result<Table> {
        let (mut foreign, mut translated) = (0_u32, 0_u32);
        for pod in self.pods.iter().cycle().take(CONNECTIONS) {
            let Flow { source, pod, mut server, .. } = self.open(pod).await?;
            foreign += u32::from(source.ip() != self.address);
            // The pod closes first, as clients do.
            drop(pod);
            server.read_to_end(&mut Vec::new()).await?;
        }
        for pod in &self.others {
            translated += u32::from(node_of(self.open(pod).await?.source.ip()) != Some(&pod.node));
        }
        let title =
            format!("Egress: {CONNECTIONS} connections of {} pods on three nodes", self.pods.len());
        let mut table = Table::new(title, &["count"]);
        table.bounded_line(
            "with another address than the Service's",
            Unit::Count,
            &[foreign.into()],
            1.0,
        );
        table.bounded_line(
            "other pods without their node's",
            Unit::Count,
            &[translated.into()],
            1.0,
        );
        Ok(table)
    }

    async fn faults(&self) -> Result<Table> {
        let cluster = &self.workspace.cluster;
        let mut flows = Vec::new();
        for pod in self.pods.iter().cycle().take(KEPT) {
            flows.push(self.open(pod).await?);
        }
        output(kubectl(&["-n", "kube-system", "rollout", "restart", "daemonset/kube-vip-ds"]))
            .await?;
        let mut foreign = 0_u32;
        let connect = async {
            for pod in self.pods.iter().cycle() {
                foreign += u32::from(
                    !self.open(pod).await.is_ok_and(|flow| flow.source.ip() == self.address),
                );
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            rolled = cluster.await_announcers() => rolled?,
            () = connect => {}
        }
        let by_rollout = broken(&mut flows).await;
        let lost = self.owner().await?;
        flows.retain(|flow| flow.node != lost);
        let cable = cluster.bed.cut(lost).await?;
        let by_cable = broken(&mut flows).await;
        cable.mend();
        let mut table = Table::new(
            format!("Egress: {KEPT} open connections; the server speaks first"),
            &["count"],
        );
        table.bounded_line("broken by a rollout of kube-vip", Unit::Count, &[by_rollout], 1.0);
        table.bounded_line(
            "new ones meanwhile that failed or had another address",
            Unit::Count,
            &[foreign.into()],
            1.0,
        );
        table.bounded_line(
            "the owner's cable is pulled: broken, of other nodes' pods",
            Unit::Count,
            &[by_cable],
            1.0,
        );
        Ok(table)
    }

    async fn delays(&self) -> Result<Table> {
        let owner = self.owner().await?;
        let pod = self.others.iter().rfind(|pod| pod.node != owner).context("no other node")?;
        let mut table = Table::new(
            "Egress: from the EndpointSlice to a connection with the address",
            &["worst", "median"],
        );
        let neighbors: Vec<_> = self.pods.iter().filter(|other| other.node == pod.node).collect();
        for (what, value) in [("a further pod of a node", "on"), ("the first pod of a node", "off")]
        {
            try_join_all(neighbors.iter().map(|pod| self.label(pod, value))).await?;
            let mut times = Vec::new();
            for _ in 0..ROUNDS {
                times.push(self.delay(pod).await?);
            }
            let values =
                [100, 50].map(|percent| Unit::Milliseconds.of(percentile(&times, percent)));
            table.bounded_line(what, Unit::Milliseconds, &values, 100.0);
        }
        try_join_all(neighbors.iter().map(|pod| self.label(pod, "on"))).await?;
        for pod in neighbors {
            self.server.await_source(pod, SERVER_IPS[0], self.address).await?;
        }
        Ok(table)
    }

    async fn label(&self, pod: &Pod, value: &str) -> Result<()> {
        let pods: Api<PodObject> =
            Api::namespaced(self.workspace.cluster.client.clone(), &self.workspace.name);
        let patch = Patch::Merge(json!({"metadata": {"labels": {LABEL: value}}}));
        Ok(pods.patch(&pod.name, &PatchParams::default(), &patch).await.map(drop)?)
    }

    /// Has the Service select `pod` for a moment.
    async fn delay(&self, pod: &Pod) -> Result<Duration> {
        let number = number_of(&pod.node)?;
        self.server.await_source(pod, SERVER_IPS[0], ipv4(number)).await?;
        // Until the node's ports are given back, if this was its last pod.
        sleep(Duration::from_millis(500)).await;
        let slices: Api<EndpointSlice> =
            Api::namespaced(self.workspace.cluster.client.clone(), &self.workspace.name);
        let has_pod = |slice: Option<&EndpointSlice>| {
            let targets =
                slice.iter().flat_map(|slice| &slice.endpoints).flat_map(|one| &one.target_ref);
            targets.into_iter().any(|target| target.name.as_ref() == Some(&pod.name))
        };
        let listed = async {
            wait::objects(slices, watcher::Config::default(), "the pod in a slice", SOON, has_pod)
                .await?;
            anyhow::Ok(Instant::now())
        };
        let covered = async {
            // Until the watch stands.
            sleep(Duration::from_millis(200)).await;
            self.label(pod, "on").await?;
            while self.open(pod).await?.source.ip() != self.address {
                sleep(Duration::from_millis(2)).await;
            }
            anyhow::Ok(Instant::now())
        };
        let (listed, covered) =
            timeout(SOON, async { tokio::try_join!(listed, covered) }).await??;
        self.label(pod, "off").await?;
        Ok(covered.saturating_duration_since(listed))
    }

    async fn throughput(&self) -> Result<Table> {
        let owner = self.owner().await?;
        let mut table = Table::new(
            "Egress: throughput of one connection, by that with masquerading",
            &["ratio"],
        );
        for (place, is_on_owner) in [("the owner", true), ("another node", false)] {
            let is_there = |pod: &&Pod| (pod.node == owner) == is_on_owner;
            let pods = self.pods.iter().rfind(is_there).zip(self.others.iter().rfind(is_there));
            let (ours, plain) = pods.context("no pod")?;
            for direction in ["upload", "download"] {
                let ratio = self.compare([ours, plain], direction == "upload").await?;
                table.line_of_at_least(
                    format!("{direction} of a pod on {place}"),
                    Unit::Percent,
                    &[ratio * 100.0],
                    95.0,
                );
            }
        }
        Ok(table)
    }

    /// Returns the throughput of the first of `pods` by that of the second. They take turns, because the speed of the machine varies.
    async fn compare(&self, pods: [&Pod; 2], is_upload: bool) -> Result<f64> {
        let mut bytes = [0.0; 2];
        for _ in 0..ROUNDS {
            for (sum, pod) in bytes.iter_mut().zip(pods) {
                let Flow { pod, server, .. } = self.open(pod).await?;
                let (from, to) = if is_upload { (pod, server) } else { (server, pod) };
                *sum += transfer(from, to).await?;
            }
        }
        let [first, second] = bytes;
        Ok(first / second)
    }
}

/// Returns the number of `flows` that do not work.
async fn broken(flows: &mut [Flow]) -> f64 {
    let results = join_all(flows.iter_mut().map(Flow::check)).await;
    results.iter().map(|result| f64::from(u8::from(result.is_err()))).sum()
}

/// Returns the bytes that arrive in a quarter of a second.
async fn transfer(mut from: TcpStream, mut to: TcpStream) -> Result<f64> {
    let (zeros, mut buffer, mut bytes) = (vec![0; 1 << 18], vec![0; 1 << 18], 0.0);
    let send = async { while from.write_all(&zeros).await.is_ok() {} };
    let receive = async {
        while let Ok(length @ 1..) = to.read(&mut buffer).await {
            bytes += f64::from(u32::try_from(length).unwrap_or(0));
        }
    };
    let ended = timeout(Duration::from_millis(250), async { tokio::join!(send, receive) }).await;
    ended.err().map(|_| bytes).context("the connection has ended")
}
