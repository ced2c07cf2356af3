//! Services as the controllers of gateways and the tools for backups write them.

use anyhow::{Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::local::{ScratchFile, cloud_provider, program, root};
use tests::process::{Ended, output, run};
use tests::wait::{self, LATER};

async fn apply(bare: &Bare, service: &Value, flag: &str) -> Result<Ended> {
    let file = ScratchFile::with(&service.to_string())?;
    run(bare.kubectl(&["apply", flag, "-f", &file.path().to_string_lossy()])).await
}

#[tokio::test]
async fn policy_refuses_ports_of_the_nodes_on_new_external_ips() -> Result<()> {
    let bare = Bare::start().await?;
    let service = |name: &str, port: u16, addresses: &[&str]| json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": port}], "externalIPs": addresses}});
    let (one, two) = (&["192.0.2.1"][..], &["192.0.2.1", "192.0.2.2"][..]);
    for older in [service("git", 22, one), service("inner", 6443, &[]), service("web", 80, one)] {
        ensure!(apply(&bare, &older, "--dry-run=none").await?.status.success());
    }
    output(bare.kubectl(&[
        "apply",
        "-f",
        &root().join("manifests/ports-policy.yaml").to_string_lossy(),
    ]))
    .await?;
    for refused in [
        service("new", 6443, one),
        service("inner", 6443, one),
        service("web", 6443, one),
        service("git", 22, two),
    ] {
        wait::answer("the refusal by the policy", LATER, || async {
            let said = apply(&bare, &refused, "--dry-run=server").await?.stderr;
            ensure!(said.contains("the nodes need port"), "{refused}: {said}");
            Ok(())
        })
        .await?;
    }
    let mut relabelled = service("git", 22, one);
    tests::cluster::merge(&mut relabelled, &json!({"metadata": {"labels": {"team": "tools"}}}));
    for allowed in
        [service("new", 443, one), service("new", 6443, &[]), service("web", 80, two), relabelled]
    {
        let ended = apply(&bare, &allowed, "--dry-run=server").await?;
        ensure!(ended.status.success(), "{ended:?}");
    }
    let balancer = bare.create("default", NewService::called("balancer")).await?;
    balancer.change(&json!({"spec": {"ports": [{"port": 22}]}})).await
}

#[tokio::test]
async fn policy_admits_port_22_in_each_way_that_its_refusal_names() -> Result<()> {
    let bare = Bare::start().await?;
    let shipped = std::fs::read_to_string(root().join("manifests/ports-policy.yaml"))?;
    let edited = ScratchFile::with(&shipped.replacen("      []\n", "      ['192.0.2.9']\n", 1))?;
    for version in tests::released::versions() {
        let stored = root().join("tests/compatibility").join(version).join("ports-policy.yaml");
        if stored.exists() {
            bare.apply(&stored).await?;
        }
    }
    bare.apply(edited.path()).await?;
    let ssh =
        |addresses: &[&str]| json!({"spec": {"ports": [{"port": 22}], "externalIPs": addresses}});
    wait::answer("the refusal by the new policy", LATER, || async {
        let mut service =
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "git"}});
        tests::cluster::merge(&mut service, &ssh(&["192.0.2.1"]));
        let said = apply(&bare, &service, "--dry-run=server").await?.stderr;
        ensure!(said.contains("allowedExternalIPs"), "{said}");
        // The last stored policy refuses in the same words, and allows no address.
        tests::cluster::merge(&mut service, &ssh(&["192.0.2.9"]));
        let allowed = apply(&bare, &service, "--dry-run=server").await?;
        ensure!(allowed.status.success(), "{allowed:?}");
        Ok(())
    })
    .await?;
    bare.create("default", NewService::called("allowed").with(&ssh(&["192.0.2.9"]))).await?;
    let annotated =
        NewService::called("annotated").annotated("kube-vip.io/loadbalancerIPs", "192.0.2.8");
    bare.create("default", annotated.port(22)).await?;

    let mixed = NewService::called("mixed").with(&ssh(&["192.0.2.9", "192.0.2.1"]));
    let refusal = bare.create("default", mixed).await.map(drop);
    ensure!(format!("{refusal:?}").contains("the nodes need port 22"), "{refusal:?}");
    Ok(())
}

#[tokio::test]
async fn applied_copy_gets_another_address_and_status_names_who_lists_a_foreign_one() -> Result<()>
{
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"range-global": "192.0.2.200-192.0.2.209"})).await?;
    let _provider = cloud_provider(bare.provider())?;
    let web = bare.create("default", NewService::called("web")).await?;
    web.allocated(LATER).await?;
    let saved = web.now().await?;
    web.change(&json!({"metadata": {"labels": {"implementation": null}}})).await?;
    let copy = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "copy", "labels": saved.labels(), "annotations": saved.annotations(), "finalizers": saved.finalizers()},
        "spec": {"type": "LoadBalancer", "loadBalancerIP": "192.0.2.200", "ports": [{"port": 80}]},
    });
    ensure!(apply(&bare, &copy, "--dry-run=none").await?.status.success());
    output(bare.kubectl(&[
        "wait",
        "service/copy",
        "--for=jsonpath={.spec.loadBalancerIP}=192.0.2.209",
    ]))
    .await?;

    let spec = json!({"spec": {"type": "ClusterIP", "externalIPs": ["192.0.2.200"]}});
    bare.create("kube-public", NewService::called("inner").with(&spec))
        .await?
        .event("ExternalIPsUnsafe", LATER)
        .await?;
    let mut status = program("kubectl-vip")?;
    status.arg("status").env("KUBECONFIG", bare.admin());
    let text = run(status).await?.stdout;
    ensure!(text.contains("kube-public/inner: spec.externalIPs has 192.0.2.200, which belongs to Service default/web"), "{text}");
    ensure!(
        !web.now().await?.labels().contains_key("implementation"),
        "the label was written again"
    );
    Ok(())
}
