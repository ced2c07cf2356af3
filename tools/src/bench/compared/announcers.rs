//! One of the compared programs as a process in the network of each node, so that all are started and stopped alike.

use super::{Program, Settings, metallb};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, ListParams};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use tests::cluster::{Cluster, LATER, wait};
use tests::lan::Lan;
use tests::lan::settled::LastingFault;
use tests::lost_nodes::nft;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tests::speaker;
use tokio::process::Command;
use tokio::time::sleep;

/// From the end of a process to the start of the next one: a kubelet needs that long if it has the image already.
const UPDATE_PAUSE: Duration = Duration::from_secs(2);
/// A speaker repeats a failed join after a minute.
const JOIN_TIMEOUT: Duration = Duration::from_secs(90);
/// How the names of the Leases of both kube-vips begin.
const LEASE_PREFIXES: [&str; 3] = ["plndr-", "kubevip-", "kube-vip-"];

/// The processes; they end with this value.
pub(crate) struct Announcers<'a> {
    cluster: &'a Cluster,
    program: Program,
    path: PathBuf,
    settings: Settings,
    /// Has the key of the speakers' memberlist.
    key_folder: ScratchFolder,
    running: BTreeMap<String, Running>,
    _without_settling: Option<LastingFault>,
}

impl<'a> Announcers<'a> {
    /// None runs yet.
    pub(crate) async fn new(
        cluster: &'a Cluster,
        program: Program,
        settings: Settings,
    ) -> Result<Self> {
        let key_folder = ScratchFolder::new()?;
        std::fs::write(key_folder.join("secretkey"), "members of this benchmark alone")?;
        Ok(Self {
            cluster,
            program,
            path: program.path().await?,
            settings,
            key_folder,
            running: BTreeMap::new(),
            _without_settling: program.skip_settling(&cluster.bed).await?,
        })
    }

    pub(crate) async fn start(&mut self, node: &str) -> Result<()> {
        // A speaker ends if it cannot reach the API server at its start, and this cable may just have come back.
        wait::answer("the API server", LATER, || async {
            let mut ask = self.cluster.bed.on(node, "kubectl");
            ask.args(["get", "--raw=/version", "--request-timeout=2s"]);
            output(ask).await
        })
        .await?;
        self.start_at_once(node).await
    }

    async fn start_at_once(&mut self, node: &str) -> Result<()> {
        let running = Running::start(self.command(node).await?)?;
        self.running.insert(node.to_owned(), running);
        Ok(())
    }

    /// Sends SIGTERM, and waits for the end.
    pub(crate) async fn stop(&mut self, node: &str) -> Result<()> {
        let mut running = self.running.remove(node).context("no announcer runs")?;
        running.signal("TERM").await?;
        running.ended(LATER).await.map(drop)
    }

    /// Replaces the process on `node`, as the rollout of a DaemonSet does.
    pub(crate) async fn update(&mut self, node: &str) -> Result<()> {
        self.stop(node).await?;
        sleep(UPDATE_PAUSE).await;
        self.start_at_once(node).await
    }

    /// Waits until each process takes part in the choice of a layer 2 owner.
    pub(super) async fn await_candidates(&mut self) -> Result<()> {
        let lan: &Lan = &self.cluster.bed;
        for running in self.running.values_mut() {
            match self.program {
                Program::This => lan.settled().await?,
                Program::Original => await_election(running).await?,
                Program::Speaker => await_members(running, lan.nodes()).await?,
            }
        }
        Ok(())
    }

    /// No kubelet starts these processes again, so a trial in which one has ended would be unfair. That on a `lost` node may end.
    pub(crate) fn ensure_running(&mut self, lost: Option<&str>) -> Result<()> {
        for (node, running) in &mut self.running {
            ensure!(
                lost == Some(node) || running.is_running(),
                "{} has ended on {node}:\n{}",
                self.program,
                running.last_lines()
            );
        }
        Ok(())
    }

    /// Kills all, and removes what they have left for the addresses in `subnet`, so that the next trial begins as the first did.
    pub(crate) async fn remove(mut self, subnet: &str) -> Result<()> {
        self.running.clear();
        clear_nodes(&self.cluster.bed, subnet).await?;
        let client = &self.cluster.client;
        for lease in Api::<Lease>::all(client.clone()).list(&ListParams::default()).await? {
            let name = lease.name_any();
            if LEASE_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                let namespace = lease.namespace().unwrap_or_default();
                let leases = Api::<Lease>::namespaced(client.clone(), &namespace);
                leases.delete(&name, &DeleteParams::default()).await?;
            }
        }
        Ok(())
    }

    async fn command(&self, node: &str) -> Result<Command> {
        let lan: &Lan = &self.cluster.bed;
        let kubeconfig = PathBuf::from(std::env::var_os("KUBECONFIG").context("no KUBECONFIG")?);
        if self.program == Program::Speaker {
            let address = lan.addresses_on_segment(node).await?.into_iter().find(IpAddr::is_ipv4);
            let address = address.context("the node has no address")?.to_string();
            let mut command = speaker::command(lan, node, &self.path, &kubeconfig);
            command
                .env("METALLB_HOST", &address)
                .env("METALLB_ML_BIND_ADDR", &address)
                .env("METALLB_ML_LABELS", metallb::SELECTOR)
                .env("METALLB_ML_SECRET_KEY_PATH", self.key_folder.path());
            return Ok(command);
        }
        let mut command = lan.on(node, "setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(&self.path).arg("manager");
        command.envs(&self.settings).env("vip_nodename", node).env("k8s_config_file", kubeconfig);
        Ok(command)
    }
}

async fn await_election(original: &mut Running) -> Result<()> {
    let has_begun = |line: &str| line.contains("to acquire leader lease").then_some(());
    original.line(0, has_begun, "the start of an election", LATER).await
}

async fn await_members(speaker: &mut Running, nodes: &[String]) -> Result<()> {
    for node in nodes {
        let name = format!(r#""node name":"{node}""#);
        let has_joined =
            |line: &str| (line.contains("NodeJoin") && line.contains(&name)).then_some(());
        speaker.line(0, has_joined, "a speaker to join", JOIN_TIMEOUT).await?;
    }
    Ok(())
}

/// Removes the addresses in `subnet` from all nodes, and our tables, which would fence or keep connections for the next program, too.
pub(crate) async fn clear_nodes(lan: &Lan, subnet: &str) -> Result<()> {
    for node in lan.nodes() {
        lan.ip(node, &format!("address flush to {subnet}\n")).await?;
        delete_tables(lan, node, "kube-vip").await?;
    }
    Ok(())
}

/// Deletes the nftables tables on `node` whose names contain `text`.
pub(crate) async fn delete_tables(lan: &Lan, node: &str, text: &str) -> Result<()> {
    for table in nft(lan, node, "list tables").await?.lines().filter(|table| table.contains(text)) {
        nft(lan, node, &format!("delete {table}")).await?;
    }
    Ok(())
}
