//! MetalLB's speaker, built from its Go module, as a process on a node.

use crate::lan::Lan;
use crate::local::root;
use crate::process::output;
use crate::scratch::ScratchFolder;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// Where MetalLB runs.
pub const NAMESPACE: &str = "metallb-system";
const MODULE: &str = "go.universe.tf/metallb";

/// Returns the path of the program `name`, which is compiled once.
pub async fn build(name: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tools/program.sh"));
    script.arg(name);
    Ok(PathBuf::from(output(script).await?.trim()))
}

/// Creates its own Pod, which it reads, and a pool with `addresses`. Returns the program.
pub async fn prepare(kubectl: impl Fn(&[&str]) -> Command, addresses: &str) -> Result<PathBuf> {
    let program = build("speaker").await?;
    let object = |version, kind, name, spec| json!({"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec});
    let pod = json!({"serviceAccountName": "speaker", "schedulerName": "none", "containers": [{"name": "speaker", "image": "speaker"}]});
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        object("v1", "Pod", "speaker", pod),
        object("metallb.io/v1beta1", "IPAddressPool", "all", json!({"addresses": [addresses]})),
        object("metallb.io/v1beta1", "L2Advertisement", "all", json!({})),
    ]});
    let files = ScratchFolder::new()?;
    let (definitions, file) = (definitions(&program).await?, files.join("objects.json"));
    std::fs::write(&file, objects.to_string())?;
    let commands: [&[&str]; 5] = [
        &["create", "namespace", NAMESPACE],
        &["create", "serviceaccount", "speaker", "--namespace", NAMESPACE],
        &["apply", "--server-side", "--filename", &definitions.to_string_lossy()],
        &["wait", "--for=condition=Established", "crd", "--all", "--timeout=60s"],
        &["create", "--filename", &file.to_string_lossy()],
    ];
    for command in commands {
        output(kubectl(command)).await?;
    }
    Ok(program)
}

/// Removes those objects.
pub async fn remove(kubectl: impl Fn(&[&str]) -> Command) -> Result<()> {
    output(kubectl(&["delete", "namespace", NAMESPACE])).await.map(drop)
}

/// Returns the command that runs it on `node`. Without more variables it takes all nodes to be alive.
pub fn command(lan: &Lan, node: &str, program: &Path, kubeconfig: &Path) -> Command {
    let mut command = lan.on(node, "setpriv");
    command
        .args(["--pdeathsig", "KILL", "--"])
        .arg(program)
        .args(["--port=9120", "--log-level=info"])
        .env_clear()
        .env("KUBECONFIG", kubeconfig)
        .env("METALLB_NAMESPACE", NAMESPACE)
        .env("METALLB_NODE_NAME", node)
        .env("METALLB_POD_NAME", "speaker");
    command
}

/// The definitions of its resources, from the module that `program` was built from.
async fn definitions(program: &Path) -> Result<PathBuf> {
    let folder = program.parent().and_then(|folder| folder.file_name()).unwrap_or_default();
    let folder = folder.to_string_lossy();
    let version = folder.strip_prefix("speaker-").context("the speaker has no version")?;
    let mut download = Command::new("go");
    download.args(["mod", "download", "-json", &format!("{MODULE}@v{version}")]).current_dir("/");
    let module: Value = serde_json::from_str(&output(download).await?)?;
    let folder = module.get("Dir").and_then(Value::as_str).context("Go says no folder")?;
    Ok(PathBuf::from(folder).join("config/crd/bases"))
}
