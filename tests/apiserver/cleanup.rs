//! `kubectl vip cleanup` and `make uninstall` against a real API server.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::api_server::Bare;
use tests::cluster::SYSTEM;
use tests::cluster::service::NewService;
use tests::local::{binary, cloud_provider, program, root};
use tests::process::{Ended, output, run};
use tests::scratch::ScratchFolder;
use tests::wait::LATER;
use tokio::process::Command;
use types::annotations::{CLEANUP_FINALIZER, LOADBALANCER_IPS};

async fn cleanup(bare: &Bare, flags: &[&str]) -> Result<Ended> {
    let mut command = program("kubectl-vip")?;
    command.arg("cleanup").args(flags).env("KUBECONFIG", bare.admin());
    run(command).await
}

/// Runs `line` in the repository, with kubectl and the programs in the PATH.
async fn shell(bare: &Bare, line: &str) -> Result<Ended> {
    let folders = [bare.program("kubectl"), binary("kubectl-vip")?]
        .map(|path| path.with_file_name("").display().to_string());
    let mut command = Command::new("sh");
    command.args(["-ec", line]).current_dir(root()).env("KUBECONFIG", bare.admin());
    command.env("PATH", format!("{}:{}", folders.join(":"), std::env::var("PATH")?));
    run(command).await
}

#[tokio::test]
async fn cleanup_waits_for_the_programs_and_removes_only_what_is_ours() -> Result<()> {
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"range-global": "192.0.2.200-192.0.2.209"})).await?;
    let mut provider = cloud_provider(bare.provider())?;
    let web = bare
        .create(
            "default",
            NewService::called("web")
                .with(&json!({"metadata": {"finalizers": ["example.com/dns"]}})),
        )
        .await?;
    let addresses = web.allocated(LATER).await?;
    let condition = |kind| json!({"type": kind, "status": "True", "reason": "Announced", "message": "", "lastTransitionTime": "2025-01-01T00:00:00Z"});
    let status = json!({"loadBalancer": {"ingress": [{"ip": addresses.first()}]}, "conditions": [condition("kube-vip.io/Ready"), condition("Other")]});
    let patch = json!({"status": status}).to_string();
    output(bare.kubectl(&[
        "patch",
        "service/web",
        "--subresource=status",
        "--field-manager=kube-vip",
        "--type=merge",
        "-p",
        &patch,
    ]))
    .await?;
    let moved_back = bare.create("default", NewService::called("moved-back")).await?;
    let kept = moved_back.allocated(LATER).await?;
    moved_back.change_status(&json!({"loadBalancer": {"ingress": [{"ip": kept.first()}]}})).await?;
    let of_other = json!({"metadata": {"finalizers": [CLEANUP_FINALIZER], "labels": {"implementation": "kube-vip"}}, "spec": {"loadBalancerClass": "example.com/other"}});
    let other = bare
        .create(
            "default",
            NewService::called("other").annotated(LOADBALANCER_IPS, "203.0.113.9").with(&of_other),
        )
        .await?;
    other.change_status(&json!({"loadBalancer": {"ingress": [{"ip": "203.0.113.9"}]}})).await?;
    let annotations = json!({"kube-vip.io/address": "192.0.2.75", "kube-vip.io/epoch": "1"});
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "api", "annotations": annotations}});
    ensure!(shell(&bare, &format!("echo '{lease}' | kubectl create -f -")).await?.status.success());
    let before = (web.now().await?, other.now().await?);

    let refused = cleanup(&bare, &[]).await?;
    ensure!(!refused.status.success() && refused.stderr.contains("still runs"), "{refused:?}");
    provider.signal("TERM").await?;
    provider.ended(LATER).await?;
    let planned = cleanup(&bare, &["--dry-run"]).await?.stdout;
    ensure!(
        planned.contains("default/web: 192.0.2.200") && web.now().await? == before.0,
        "{planned}"
    );

    for expected in
        ["Cleaned 2 Services, and deleted 1 Lease.", "Cleaned 0 Services, and deleted 0 Leases."]
    {
        let ended = cleanup(&bare, &[]).await?;
        ensure!(ended.status.success() && ended.stdout.contains(expected), "{ended:?}");
    }
    let after = web.now().await?;
    assert_eq!(
        json!(after.status),
        json!({"loadBalancer": {}, "conditions": [condition("Other")]})
    );
    assert_eq!(
        (after.finalizers(), after.annotations()),
        (&["example.com/dns".to_owned()][..], before.0.annotations())
    );
    assert_eq!(other.now().await?, before.1);
    assert_eq!(after.spec.and_then(|spec| spec.load_balancer_ip), None);
    ensure!(planned.contains("reserved at a cloud"), "{planned}");
    assert_eq!(moved_back.addresses().await?, kept);
    Ok(())
}

#[tokio::test]
async fn uninstall_asks_on_a_terminal_and_leaves_the_control_plane_its_account() -> Result<()> {
    let bare = Bare::start().await?;
    let flags = "--controlplane --address 192.0.2.75";
    // The first is as k3s.sh prints it. Printed again, it needs the second.
    for account in ["kube-vip-cp", "kube-vip"] {
        let ended = shell(&bare, &format!("set -x
            kubectl apply -k manifests
            kube-vip manifest rbac {flags} | kubectl apply -f -
            kube-vip manifest daemonset --taint {flags} | sed 's/AccountName: kube-vip/AccountName: {account}/' | kubectl apply -f -
            echo n | script -qc 'make uninstall' /dev/null | grep 'Uninstall kube-vip'
            kubectl -n kube-system get daemonset/kube-vip-ds
            echo y | script -qec 'make uninstall' /dev/null
            make uninstall </dev/null
            test $(kubectl -n kube-system get daemonsets,statefulsets -o name) = daemonset.apps/kube-vip-cp-ds
            kubectl -n kube-system get serviceaccount/kube-vip serviceaccount/kube-vip-cp
            kubectl -n kube-system auth can-i update leases --as system:serviceaccount:kube-system:{account}")).await?;
        ensure!(ended.status.success(), "{}{}", ended.stdout, ended.stderr);
        ensure!(ended.stdout.contains("its roles stay"), "{}", ended.stdout);
    }
    let with_name_of_original = format!("kubectl -n kube-system delete daemonset/kube-vip-cp-ds
        kube-vip manifest daemonset --taint {flags} | sed s/kube-vip-cp-ds/kube-vip-ds/ | kubectl apply -f -
        make uninstall </dev/null
        kubectl -n kube-system get daemonset/kube-vip-ds");
    let ended = shell(&bare, &with_name_of_original).await?;
    ensure!(ended.status.success(), "{}{}", ended.stdout, ended.stderr);
    Ok(())
}

#[tokio::test]
async fn no_kuberc_makes_uninstall_skip_a_step() -> Result<()> {
    let bare = Bare::start_own().await?;
    for (option, default) in [("interactive", "true"), ("dry-run", "server")] {
        let defaults =
            json!([{"command": "delete", "options": [{"name": option, "default": default}]}]);
        let kuberc = json!({"apiVersion": "kubectl.config.k8s.io/v1beta1", "kind": "Preference", "defaults": defaults});
        let home = ScratchFolder::new()?;
        std::fs::create_dir(home.join(".kube"))?;
        std::fs::write(home.join(".kube/kuberc"), kuberc.to_string())?;
        let line = format!(
            "export HOME={}
            kubectl apply -k manifests >&2
            kubectl delete -n kube-system daemonset/kube-vip-ds </dev/null >&2
            kubectl -n kube-system get daemonset/kube-vip-ds >&2
            make uninstall </dev/null >&2
            kubectl get -k manifests --ignore-not-found",
            home.path().display()
        );
        let ended = shell(&bare, &line).await?;
        ensure!(ended.status.success() && ended.stdout.is_empty(), "{option}: {ended:?}");
    }
    Ok(())
}

async fn create_pod(bare: &Bare, namespace: &str, metadata: Value, spec: Value) -> Result<()> {
    let pod = serde_json::from_value(json!({"metadata": metadata, "spec": spec}))?;
    let pods: Api<Pod> = Api::namespaced(bare.client.clone(), namespace);
    pods.create(&PostParams::default(), &pod).await?;
    Ok(())
}

fn pod_spec(image: &str, args: &[&str]) -> Value {
    let container = json!({"name": image, "image": image, "args": args});
    json!({"serviceAccountName": "kube-vip", "hostNetwork": true, "containers": [container]})
}

#[tokio::test]
async fn uninstall_leaves_the_account_of_control_plane_pods_that_are_not_replaced_yet() -> Result<()>
{
    let bare = Bare::start_own().await?;
    ensure!(shell(&bare, "kubectl apply -k manifests").await?.status.success());
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "kube-vip-cp-ds", "uid": "1"});
    let metadata = json!({"name": "old", "ownerReferences": [owner]});
    create_pod(&bare, SYSTEM, metadata, pod_spec("kube-vip", &["manager", "--controlplane"]))
        .await?;
    let ended = shell(
        &bare,
        "make uninstall </dev/null; kubectl -n kube-system get serviceaccount/kube-vip",
    )
    .await?;
    ensure!(ended.status.success(), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn programs_of_the_original_are_found_beside_ours() -> Result<()> {
    let bare = Bare::start_own().await?;
    let accounts = "kubectl apply -k manifests; kubectl -n default create serviceaccount kube-vip";
    ensure!(shell(&bare, accounts).await?.status.success());
    let ours = json!({"app.kubernetes.io/part-of": "kube-vip"});
    let announcer = pod_spec("kube-vip", &["manager", "--services"]);
    let provider = pod_spec("kube-vip-cloud-provider", &[]);
    let pods = [
        (SYSTEM, "our-announcer", &ours, &announcer),
        (SYSTEM, "our-provider", &ours, &provider),
        (SYSTEM, "from-manifest", &json!({"pod-template-hash": "1"}), &provider),
        ("default", "from-chart", &json!({"app.kubernetes.io/name": "kube-vip"}), &announcer),
    ];
    for (namespace, name, labels, spec) in pods {
        create_pod(&bare, namespace, json!({"name": name, "labels": labels}), spec.clone()).await?;
    }
    let planned = cleanup(&bare, &["--dry-run"]).await?.stdout;
    for (namespace, name, ..) in pods {
        ensure!(planned.contains(&format!("running: Pod {namespace}/{name}")), "{name}: {planned}");
    }
    Ok(())
}
