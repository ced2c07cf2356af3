//! docs/guides/migrate-from-kube-vip.md, typed as it stands, on what `kube-vip manifest` and the manifest of kube-vip's cloud provider
//! make. No pod starts here; that both programs work in such pods is tested in tests/cluster/disruptive/upstream_manifests.rs.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use tests::api_server::Bare;
use tests::cluster::SYSTEM;
use tests::documents::{commands, commands_of_section};
use tests::local::{ScratchFile, root};
use tests::process::output;
use tests::scratch::ScratchFolder;
use tokio::process::Command;

const PAGE: &str = "docs/guides/migrate-from-kube-vip.md";
/// The directory that the document takes for granted on control planes.
const KUBERNETES: &str = "/etc/kubernetes/";
const OLD_IMAGE: &str = "registry.example.com/kube-vip/kube-vip:v1.2.3";
const NEW_IMAGE: &str = concat!("localhost/kube-vip:v", env!("CARGO_PKG_VERSION"));
const STATIC_POD: &str = "apiVersion: v1
kind: Pod
metadata:
  name: kube-vip
  namespace: kube-system
spec:
  containers:
  - args:
    - manager
    env:
    - name: address
      value: 192.0.2.40
    image: registry.example.com/kube-vip/kube-vip:v1.2.3
    imagePullPolicy: IfNotPresent
    name: kube-vip
  hostNetwork: true
";

fn workload(kind: &str, name: &str, labels: &Value, container: &str, image: &str) -> Value {
    let containers = json!([{"name": container, "image": image}]);
    json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": {"name": name, "namespace": SYSTEM},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": containers}},
        },
    })
}

/// What kube-vip's own manifests have made.
fn workloads() -> Value {
    let provider = "kube-vip-cloud-provider";
    let labels = json!({"app": "kube-vip", "component": provider});
    let image = "registry.example.com/kube-vip/kube-vip-cloud-provider:v0.0.12";
    let deployment = workload("Deployment", provider, &labels, provider, image);
    let labels = json!({"app.kubernetes.io/name": "kube-vip-ds"});
    let daemon_set = workload("DaemonSet", "kube-vip-ds", &labels, "kube-vip", OLD_IMAGE);
    json!({"apiVersion": "v1", "kind": "List", "items": [deployment, daemon_set]})
}

/// Checks that the workload that `command` names has the image that it names: `... set image KIND/NAME CONTAINER=IMAGE`.
async fn check_image(bare: &Bare, command: &str) -> Result<()> {
    let Some((_, words)) = command.split_once(" set image ") else { return Ok(()) };
    let (workload, change) = words.split_once(' ').context("no image")?;
    let (_, image) = change.split_once('=').context("no container")?;
    let query = "jsonpath={.spec.template.spec.containers[0].image}";
    let found = output(bare.kubectl(&["-n", SYSTEM, "get", workload, "--output", query])).await?;
    ensure!(found == image, "{workload} has {found}");
    Ok(())
}

#[tokio::test]
async fn migration_commands_change_images_and_replace_manifests() -> Result<()> {
    let bare = Bare::start().await?;
    // The API server starts with our manifest, for its permissions.
    let ours = ["-n", SYSTEM, "delete", "statefulset", "kube-vip-cloud-provider"];
    output(bare.kubectl(&ours)).await?;
    bare.apply(ScratchFile::with(&workloads().to_string())?.path()).await?;
    let folder = ScratchFolder::new()?;
    fs::create_dir(folder.join("manifests"))?;
    let static_pod = folder.join("manifests/kube-vip.yaml");
    fs::write(&static_pod, STATIC_POD)?;
    let here = format!("{}/", folder.path().display());
    let kubectl = bare.kubectl(&[]).as_std().get_program().to_owned();
    let programs = Path::new(&kubectl).parent().context("kubectl is nowhere")?;
    let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
    // These need releases of Helm, so apiserver::charts runs them.
    let of_helm = commands_of_section(PAGE, "Helm")?;
    for command in &commands(PAGE)? {
        if command.not_run || of_helm.contains(command) {
            continue;
        }
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &command.text.replace(KUBERNETES, &here)]);
        bash.env("PATH", &path).env("KUBECONFIG", bare.admin()).current_dir(root());
        output(bash).await.with_context(|| command.text.clone())?;
        check_image(&bare, &command.text).await?;
    }
    assert_eq!(fs::read_to_string(&static_pod)?, STATIC_POD.replace(OLD_IMAGE, NEW_IMAGE));
    let query = ["-n", SYSTEM, "get", "deployments,statefulsets,daemonsets", "--output", "name"];
    let left = output(bare.kubectl(&query)).await?;
    let expected = ["daemonset.apps/kube-vip-ds", "statefulset.apps/kube-vip-cloud-provider"];
    let mut left: Vec<_> = left.lines().collect();
    left.sort_unstable();
    assert_eq!(left, expected);
    Ok(())
}
