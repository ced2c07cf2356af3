//! Each part of the annotation `kube-vip.io/allocation`. After an upgrade, another spelling or another hash would look like an edit of the Service.

use crate::facts::Facts;
use crate::objects::add_service;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use tests::api_server::Bare;
use tests::cluster::SOON;
use tests::cluster::service::{NewService, TestService};
use tests::local::{ScratchFile, cloud_provider, program};
use tests::process::output;

const RECORD: &str = "kube-vip.io/allocation";

/// Returns the Services in the order of their creation, each with the part that its record is to show.
fn services() -> [(NewService, &'static str); 8] {
    let requesting = |name: &str, address: &str| {
        NewService::called(name).annotated("kube-vip.io/loadbalancerIPs", address)
    };
    let dual_stack = json!({"spec": {"ipFamilyPolicy": "PreferDualStack"}});
    let labels = json!({"metadata": {"labels": {"tier": "public", "team": "shop"}}});
    let external = json!({"spec": {"externalIPs": ["198.51.100.20"]}});
    let other_spec = json!({"spec": {"loadBalancerIP": "198.51.100.24"}});
    [
        (NewService::called("from-pool").with(&dual_stack), "from=pool"),
        (NewService::called("labelled").with(&labels), "labels="),
        (NewService::called("sharing").annotated("kube-vip.io/sharing-key", "mail"), "key="),
        (NewService::called("external").with(&external), "from=externalIPs"),
        (requesting("fixed", "198.51.100.21"), "addresses="),
        (requesting("only-ipv4", "198.51.100.22").with(&dual_stack), "without=IPv6"),
        (requesting("only-ipv6", "2001:db8:51::1e").with(&dual_stack), "without=IPv4"),
        (requesting("fields-disagree", "198.51.100.23").with(&other_spec), "spec=ignored"),
    ]
}

/// Returns `service` as soon as its record has `part`.
async fn await_part(service: &TestService, part: &str) -> Result<Service> {
    let with_part = |now: &Service| {
        let record = now.annotations().get(RECORD)?;
        record.contains(part).then(|| now.clone())
    };
    service.becomes(part, SOON, with_part).await
}

#[tokio::test]
async fn allocation_records_match_recording() -> Result<()> {
    let bare = Bare::start().await?;
    let pools = json!({
        "pool-lan": "addresses: 198.51.100.16/28, 2001:db8:51::10/124",
        "pool-public": "{addresses: 203.0.113.96/28, services: [tier=public]}",
    });
    bare.set_pools(&pools).await?;
    let provider = cloud_provider(bare.provider())?;
    let mut facts = Facts::about("allocation-records");
    for (wanted, part) in services() {
        let service = bare.create("default", wanted).await?;
        let served = await_part(&service, part).await;
        add_service(&mut facts, &served.with_context(|| provider.last_lines())?)?;
    }
    facts.settle()
}

/// Applies a manifest of the Service `web` with this `spec.loadBalancerIP`, or without that field.
async fn apply_web(bare: &Bare, request: Option<&str>) -> Result<TestService> {
    let mut manifest = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    });
    if let Some(address) = request {
        manifest["spec"]["loadBalancerIP"] = json!(address);
    }
    bare.apply(ScratchFile::with(&manifest.to_string())?.path()).await?;
    let services = bare.services("default");
    let made = services.get("web").await?;
    Ok(TestService::new(services, &made))
}

#[tokio::test]
async fn records_of_requests_and_copies_match_recording() -> Result<()> {
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"range-global": "198.51.100.16-198.51.100.20"})).await?;
    let mut provider = cloud_provider(bare.provider())?;
    let mut facts = Facts::about("request-records");
    let mut add_record = |history: &str, service: Service| {
        let record = service.annotations()[RECORD].replace(&service.uid().unwrap(), "<UID>");
        facts.add(format!("{history}: {record}"));
    };

    // No pool has the address, and no node says whether it can work. So the check stays open.
    let web = apply_web(&bare, Some("203.0.113.7")).await?;
    add_record("requested", await_part(&web, "request=present").await?);
    apply_web(&bare, None).await?;
    add_record("request removed", await_part(&web, "request=removed;check=pending").await?);

    provider.signal("TERM").await?;
    provider.ended(SOON).await?;
    let backup = NewService::called("restored")
        .annotated("kube-vip.io/loadbalancerIPs", "198.51.100.18")
        .annotated(RECORD, "addresses=198.51.100.18;from=pool")
        .with(&json!({"metadata": {"labels": {"implementation": "kube-vip"}}}));
    let restored = bare.create("default", backup).await?;
    restored
        .change_status(&json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.18"}]}}))
        .await?;
    let mut cleanup = program("kubectl-vip")?;
    cleanup.arg("cleanup").env("KUBECONFIG", bare.admin());
    output(cleanup).await?;
    add_record("restored, and cleaned up", await_part(&restored, "served=").await?);
    facts.settle()
}
