//! MetalLB's speaker with the same objects, built from its Go module.

use super::{ACCOUNT, SERVICES};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use tests::cluster::wait;
use tests::l2_cluster::BareSegment;
use tests::local::root;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tokio::process::Command;

const NAMESPACE: &str = "metallb-system";
const MODULE: &str = "go.universe.tf/metallb";
/// Longest wait until it has announced all Services.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(300);
/// Its own Pod, which it reads, and the pool of all addresses that the Services have in their status.
const OBJECTS: &str = r#"
{"apiVersion": "v1", "kind": "List", "items": [
  {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "metallb-system"}},
  {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "speaker", "namespace": "metallb-system"},
   "spec": {"containers": [{"name": "speaker", "image": "speaker"}]}},
  {"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool", "metadata": {"name": "all", "namespace": "metallb-system"},
   "spec": {"addresses": ["10.200.0.0/16"]}},
  {"apiVersion": "metallb.io/v1beta1", "kind": "L2Advertisement", "metadata": {"name": "all", "namespace": "metallb-system"}}
]}"#;

/// A running speaker.
pub(super) struct Speaker {
    running: Running,
    /// The key of its members, and its objects.
    _files: ScratchFolder,
}

impl Speaker {
    /// Starts it on `node` with the account of the announcers, whose requests are counted, and waits until it announces
    /// all Services.
    pub(super) async fn start(segment: &BareSegment, node: &str) -> Result<Self> {
        let mut build = Command::new(root().join("tools/program.sh"));
        build.arg("speaker");
        let program = PathBuf::from(output(build).await?.trim());
        let files = ScratchFolder::new()?;
        std::fs::write(files.join("objects.json"), OBJECTS)?;
        std::fs::write(files.join("secretkey"), "members of this benchmark alone")?;
        prepare(segment, &definitions(&program).await?, &files.join("objects.json")).await?;
        let addresses = segment.addresses(node).await?;
        let is_own = |ip: &&IpAddr| ip.is_ipv4() && !ip.is_loopback();
        let address = addresses.iter().find(is_own).context("the node has no address")?.to_string();
        let mut command = segment.on(node, "setpriv");
        command
            .args(["--pdeathsig", "KILL", "--"])
            .arg(program)
            .args(["--port=9120", "--log-level=info"])
            .env_clear()
            .env("KUBECONFIG", segment.api.announcer())
            .env("METALLB_NAMESPACE", NAMESPACE)
            .env("METALLB_NODE_NAME", node)
            .env("METALLB_POD_NAME", "speaker")
            .env("METALLB_HOST", &address)
            .env("METALLB_ML_BIND_ADDR", &address)
            .env("METALLB_ML_LABELS", "app=metallb,component=speaker")
            .env("METALLB_ML_SECRET_KEY_PATH", files.path());
        let mut speaker = Self { running: Running::start(command)?, _files: files };
        let is_announcement =
            |line: &str| line.contains(r#""event":"serviceAnnounced""#).then_some(());
        // The first one separately: it fails at once if the speaker ends.
        speaker.running.line(0, is_announcement, "an announcement", ANNOUNCE_TIMEOUT).await?;
        wait::answer("all Services announced by MetalLB", ANNOUNCE_TIMEOUT, || async {
            let lines = speaker.running.lines();
            let announced = lines.iter().filter_map(|line| is_announcement(line)).count();
            ensure!(announced >= SERVICES as usize, "{announced} of {SERVICES}");
            Ok(())
        })
        .await
        .with_context(|| speaker.running.last_lines())?;
        Ok(speaker)
    }

    pub(super) fn pid(&self) -> Result<u32> {
        self.running.pid()
    }
}

/// The definitions of its resources, from the module that `program` was built from.
async fn definitions(program: &std::path::Path) -> Result<PathBuf> {
    let folder = program.parent().and_then(|folder| folder.file_name()).unwrap_or_default();
    let folder = folder.to_string_lossy();
    let version = folder.strip_prefix("speaker-").context("the speaker has no version")?;
    let mut download = Command::new("go");
    download.args(["mod", "download", "-json", &format!("{MODULE}@{version}")]).current_dir("/");
    let module: Value = serde_json::from_str(&output(download).await?)?;
    let folder = module.get("Dir").and_then(Value::as_str).context("Go says no folder")?;
    Ok(PathBuf::from(folder).join("config/crd/bases"))
}

async fn prepare(
    segment: &BareSegment,
    definitions: &std::path::Path,
    objects: &std::path::Path,
) -> Result<()> {
    let (definitions, objects) = (definitions.to_string_lossy(), objects.to_string_lossy());
    let account = format!("--serviceaccount=kube-system:{ACCOUNT}");
    let commands: [&[&str]; 5] = [
        &["create", "namespace", NAMESPACE],
        &["create", "clusterrolebinding", "metallb", "--clusterrole=cluster-admin", &account],
        &["apply", "--server-side", "--filename", &definitions],
        &["wait", "--for=condition=Established", "crd", "--all", "--timeout=60s"],
        &["create", "--filename", &objects],
    ];
    for command in commands {
        output(segment.api.kubectl(command)).await?;
    }
    Ok(())
}
