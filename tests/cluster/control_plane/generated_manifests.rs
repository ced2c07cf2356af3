//! What the generator prints runs as it was printed, for a table of settings.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tests::cluster::{LATER, SYSTEM, apply, wait};
use tests::control_planes::ControlPlanes;
use tests::documents::commands;
use tests::e2e_hosts::VIPS;
use tests::local::ScratchFile;
use tests::process::{kubectl, output, put_back};
use tests::segment::carrying;
use tokio::process::Command;

/// Static pods. The address is nobody else's; keys lie where they are said to.
const PODS: [&str; 7] = [
    "--interface eth0 --vip 198.18.0.150 --arp --leaderElection",
    "--interface eth0 --address 198.18.0.150,fd98:18::150 --controlplane --services --arp --leaderElection",
    "--services",
    "--address 198.18.0.150 --k8sConfigPath /etc/kubernetes/super-admin.conf",
    "--address 198.18.0.150 --helloKeyFile /etc/kubernetes/kube-vip/key",
    "--address 198.18.0.150 --helloKeyFile /etc/kube-vip/key",
    "--interface eth0 --serviceInterface auto --address 198.18.0.150 --controlplane --services --servicesElection \
     --servicesLeaseName svcs --leaseName cp --leaseDuration 15 --leaseRenewDuration 10 --leaseRetry 2 \
     --prometheusHTTPServer 127.0.0.1:9000 --helloInterval 10ms --helloPort 2120 --instanceName one --lbClassName own \
     --lbClassOnly --disableServiceUpdates --enableNodeLabeling --onlyAllowTrafficServicePorts \
     --preserveVipOnLeadershipLoss --loseLeadership --loseLeadershiptTimeoutSeconds 5 --allowInterfaceNotUp \
     --autodetectcp --log 4",
];

/// What kubectl applies, by kind and name; the static pods stay beside it, so each is of an instance of its own.
const APPLIED: [(&str, &str, &str); 4] = [
    (
        "daemonset",
        "kube-vip-ds",
        "--interface eth0 --address 198.18.0.150 --inCluster --taint --controlplane --services --arp --leaderElection",
    ),
    (
        "daemonset",
        "kube-vip-cp-ds",
        "--address 198.18.0.150 --taint --k8sConfigPath /etc/kubernetes/admin.conf --instanceName other \
         --prometheusHTTPServer :2114",
    ),
    (
        "daemonset",
        "kube-vip-cp-ds",
        "--address 198.18.0.150 --taint --inCluster --helloKeyFile /etc/kube-vip/key --instanceName other \
         --prometheusHTTPServer :2114",
    ),
    (
        "pod",
        "kube-vip",
        "--address 198.18.0.150 --inCluster --instanceName other --prometheusHTTPServer :2114",
    ),
];

/// Writes a key where the settings name one, as people would.
const KEYS: &str = "for folder in /etc/kubernetes/kube-vip /etc/kube-vip; do \
                    mkdir -p $folder; echo 0123456789abcdef0123456789abcdef >$folder/key; done";

fn words<'a>(first: &[&'a str], flags: &'a str) -> Vec<&'a str> {
    first.iter().copied().chain(flags.split_whitespace()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn generated_static_pods_become_ready() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let bed = &control_planes.cluster.bed;
    // The owner keeps its pod: kubelets report the others through its VIP.
    let owners = carrying(bed, VIPS[0]).await?;
    let mut nodes = control_planes.members().await?;
    nodes.retain(|node| !owners.contains(node));
    ensure!(nodes.len() == 2, "{owners:?} have the VIP");
    let _at_first = super::pod_and_daemonset::as_at_first(&nodes);
    let try_pods = async |(node, pods): (&String, &[&'static str])| {
        bed.script(&["exec", node, "bash", "-c", KEYS]).await?;
        for &flags in pods {
            control_planes.replace_pod(node, &words(&[], flags)).await.context(flags)?;
        }
        anyhow::Ok(())
    };
    let shares = PODS.chunks(PODS.len().div_ceil(nodes.len()));
    try_join_all(nodes.iter().zip(shares).map(try_pods)).await.map(drop)
}

/// Makes the Secret that a DaemonSet reads its key from, as docs/guides/hello-key.md has it.
async fn make_hello_key() -> Result<()> {
    let all = commands("docs/guides/hello-key.md")?;
    let command =
        all.iter().find(|command| command.text.contains("create secret")).context("no Secret")?;
    let mut bash = Command::new("bash");
    bash.args(["-euo", "pipefail", "-c", &command.text]);
    output(bash).await.map(drop)
}

/// Waits until what was applied works. A pod by itself has no probe that would say so, and is asked.
async fn await_applied(kind: &str, name: &str) -> Result<()> {
    let object = format!("{kind}/{name}");
    if kind == "daemonset" {
        let ready = ["-n", SYSTEM, "rollout", "status", &object, "--timeout=90s"];
        return output(kubectl(&ready)).await.map(drop);
    }
    wait::answer(&format!("an answer of {object}"), LATER, || async {
        let ask = ["-n", SYSTEM, "exec", &object, "--", "/kube-vip", "status"];
        output(kubectl(&ask)).await.map(drop)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn generated_kubectl_manifests_work() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let bed = &control_planes.cluster.bed;
    let node = control_planes.members().await?.pop().context("there is no control plane")?;
    make_hello_key().await?;
    let _no_key = super::pod_and_daemonset::Finally(|| {
        put_back("kubectl", &["-n", SYSTEM, "delete", "secret", "kube-vip-hello-key"]);
    });
    for (form, name, flags) in APPLIED {
        let mut texts = Vec::new();
        // Rights are asked for where the pod has an identity of its own.
        let rights = flags.contains("--inCluster").then_some("rbac");
        for kind in rights.into_iter().chain([form]) {
            texts.push(bed.script(&words(&["kube-vip", &node, "manifest", kind], flags)).await?);
        }
        let file = ScratchFile::with(&texts.join("\n---\n"))?;
        let path = file.path().to_string_lossy().into_owned();
        let _gone = super::pod_and_daemonset::Finally(|| {
            put_back("kubectl", &["delete", "--wait", "-f", &path])
        });
        apply(file.path()).await?;
        await_applied(form, name).await.with_context(|| flags)?;
    }
    Ok(())
}
