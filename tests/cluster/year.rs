//! What happens to a kubeadm cluster in a year: each control plane is replaced in the order of Cluster API, then come an upgrade and new
//! certificates. Static pods announce the API and a Service. Each step may cost a client only what
//! docs/guides/cluster-api-kubespray.md says.

mod client;

use anyhow::{Context, Result, ensure};
use client::Client;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{SYSTEM, apply};
use tests::control_planes::ControlPlanes;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::local::ScratchFile;
use tests::process::{kubectl, output};
use tests::segment::address_history::only_holder;
use tests::segment::echo_clients::{ECHO, EchoClients};

const SERVICE: IpAddr = ipv4(140);
/// A Lease is renewed every second, and a client needs a moment to watch again after a reset.
const MAX_WATCH_SILENCE: Duration = Duration::from_secs(3);
/// The address leaves an API server that does not answer after 3.5 s (docs/reference/withdrawals.md).
const MAX_WATCH_SILENCE_WITHOUT_SERVER: Duration = Duration::from_secs(5);
/// While etcd elects a leader, no API server has anything to tell.
const MAX_WATCH_SILENCE_WITHOUT_ETCD: Duration = Duration::from_secs(10);

struct Year {
    control_planes: ControlPlanes,
    client: Client,
    /// Open connections to the Service, by the node on which they began. Each step adds one.
    connections: BTreeMap<String, EchoClients>,
    violations: Vec<String>,
}

impl Year {
    /// Runs the `commands` of the test cluster's script, and checks what the client saw.
    async fn step(&mut self, name: &str, commands: &[String]) -> Result<()> {
        self.step_with_silence(name, commands, MAX_WATCH_SILENCE).await
    }

    #[expect(clippy::print_stdout, reason = "the costs are the result")]
    async fn step_with_silence(
        &mut self,
        name: &str,
        commands: &[String],
        max_watch_silence: Duration,
    ) -> Result<()> {
        let bed = &self.control_planes.cluster.bed;
        for command in commands {
            bed.script(&Vec::from_iter(command.split(' ')))
                .await
                .with_context(|| name.to_owned())?;
        }
        let cost = self.client.await_recovery().await.with_context(|| name.to_owned())?;
        println!("{name:<32}{cost}");
        if cost.failed > 0 || cost.watch_silence > max_watch_silence {
            self.violations.push(format!("{name}: {cost}"));
        }
        for (node, connections) in &mut self.connections {
            if let Err(error) = connections.ensure_kept(name).await {
                self.violations.push(format!("connections that began on {node}: {error:#}"));
                *connections = EchoClients::default();
            }
        }
        let owner = only_holder(bed, SERVICE).await?;
        self.connections.entry(owner).or_default().open(bed, CLIENT, &[SERVICE], 1).await
    }

    async fn replace(&mut self, old: &str, new: &str) -> Result<()> {
        self.step(&format!("{new} joins"), &[format!("manifest {new}"), format!("join {new}")])
            .await?;
        self.control_planes.settled().await?;
        self.step(
            &format!("{old} is drained"),
            &[format!("exec admin kubectl drain {old} --ignore-daemonsets")],
        )
        .await?;
        self.step_with_silence(
            &format!("{old} leaves etcd"),
            &[format!("leave-etcd {old}")],
            MAX_WATCH_SILENCE_WITHOUT_ETCD,
        )
        .await?;
        self.step(
            &format!("the Node {old} is deleted"),
            &[format!("exec admin kubectl delete node {old}")],
        )
        .await?;
        // Only its kernel knows how they were translated, so they end with it.
        self.connections.remove(old);
        self.step(&format!("{old} is switched off"), &[format!("wipe {old}")]).await
    }

    /// The test cluster has one version. Another variable makes kubeadm replace the static pods as a new version does.
    async fn upgrade(&mut self, members: &[String]) -> Result<()> {
        let config =
            output(kubectl(&["-n", SYSTEM, "get", "configmap/kubeadm-config", "-o", "yaml"]))
                .await?;
        ensure!(config.contains("\"400\""), "GOGC is not set: {config}");
        apply(ScratchFile::with(&config.replace("\"400\"", "\"300\""))?.path()).await?;
        for node in members {
            let upgrade = format!(
                "exec {node} kubeadm upgrade node phase control-plane --patches /etc/kubernetes/patches"
            );
            let server = self.control_planes.process(node, "kube-apiserver")?;
            self.step_with_silence(
                &format!("kubeadm upgrades {node}"),
                &[upgrade],
                MAX_WATCH_SILENCE_WITHOUT_ETCD,
            )
            .await?;
            ensure!(
                self.control_planes.process(node, "kube-apiserver")? != server,
                "kubeadm has replaced nothing"
            );
            self.step(&format!("kube-vip is updated on {node}"), &[format!("upgrade {node}")])
                .await?;
            self.control_planes.settled().await?;
        }
        Ok(())
    }

    async fn renew_certificates(&mut self, node: &str) -> Result<()> {
        let commands = [
            format!("exec {node} kubeadm certs renew all"),
            format!("apiserver stop {node}"),
            format!("apiserver start {node}"),
        ];
        let name = format!("{node} gets new certificates");
        self.step_with_silence(&name, &commands, MAX_WATCH_SILENCE_WITHOUT_SERVER).await?;
        self.control_planes.settled().await
    }
}

/// The backend is outside the cluster, so that no step takes a pod away.
async fn create_service(backend: IpAddr) -> Result<()> {
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "echo"},
            "spec": {"type": "LoadBalancer", "loadBalancerIP": SERVICE, "ports": [{"port": ECHO}]},
        },
        {
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": "echo", "labels": {"kubernetes.io/service-name": "echo"}},
            "endpoints": [{"addresses": [backend]}], "ports": [{"port": ECHO}],
        },
    ]});
    apply(ScratchFile::with(&objects.to_string())?.path()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_and_watches_outlast_a_year() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let first_members = control_planes.members().await?;
    ensure!(std::env::var_os("BED_SERVICES").is_some(), "run `make soak PART=year`");
    create_service(client::BACKEND).await?;
    let client = Client::start(&control_planes.cluster.bed, SERVICE)?;
    client.await_recovery().await?;
    let mut spare = control_planes.others().await?.pop().context("no spare machine")?;
    let mut year =
        Year { control_planes, client, connections: BTreeMap::new(), violations: Vec::new() };

    year.step("nothing happens", &[]).await?;
    for old in first_members {
        year.replace(&old, &spare).await?;
        spare = old;
    }
    let members = year.control_planes.members().await?;
    year.upgrade(&members).await?;
    for node in &members {
        year.renew_certificates(node).await?;
    }
    ensure!(year.violations.is_empty(), "{:#?}", year.violations);
    Ok(())
}
