//! What the announcer tells Services: a real API server takes address and node in one write of the status.

use announcer::k8s::service_status::StatusPatch;
use announcer_core::model::hello::Epoch;
use announcer_core::planner::{StatusUpdate, VipHost};
use anyhow::{Context, Result};
use kube::ResourceExt;
use shared::clock::Clock;
use shared::leader_election::Leadership;
use shared::service_writer::{ServiceWriter, WriteResult};
use shared::work_queue::VersionedPatch;
use tests::api_server::Bare;
use tests::cluster::client_of;
use tests::cluster::service::{NewService, TestService};
use tests::local::root;
use tests::process::output;
use tokio::sync::watch;
use types::annotations::VIP_HOST;
use types::kubernetes::{Ingress, NodeName, Protocol, ResourceVersion, ServiceKey, ServicePort};

/// Tells `service` that `n1` announces it under 192.0.2.7, with the rights of the announcer's account.
async fn told(bare: &Bare, service: &TestService) -> Result<WriteResult> {
    let ports = vec![ServicePort { protocol: Protocol::Tcp, port: 80 }];
    let write = StatusUpdate {
        conditions: None,
        version: ResourceVersion(service.made.resource_version().context("no version")?),
        ingress: Some(vec![Ingress { ip: "192.0.2.7".parse()?, is_vip: true, ports }]),
        annotations: Default::default(),
        vip_host: Some(VipHost { node: NodeName("n1".to_owned()), epoch: Epoch(1) }),
    };
    let key = ServiceKey::new(service.namespace.as_str(), service.name.as_str());
    let report = StatusPatch(write);
    let (_leadership_tx, leadership_rx) = watch::channel(Leadership::permanent());
    let client = client_of(bare.announcer()).await?;
    let writer = ServiceWriter::new(client, Clock::start(), leadership_rx);
    Ok(writer.patch(&key, report.version(), report.part(), report.merge_patch()).await)
}

/// Whether it shows both, and nothing else of it has changed.
async fn shows_both(service: &TestService) -> Result<()> {
    let now = service.now().await?;
    assert_eq!(now.annotations().get(VIP_HOST).map(String::as_str), Some("n1"));
    let ingress = now.status.unwrap_or_default().load_balancer.unwrap_or_default().ingress;
    let addresses: Vec<_> = ingress.unwrap_or_default().into_iter().map(|entry| entry.ip).collect();
    assert_eq!(addresses, [Some("192.0.2.7".to_owned())]);
    assert_eq!(now.spec, service.made.spec);
    Ok(())
}

#[tokio::test]
async fn address_and_node_are_reported_with_manifest_rbac() -> Result<()> {
    let bare = Bare::start().await?;
    bare.apply(&root().join("manifests/announcer.yaml")).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    assert_eq!(told(&bare, &web).await?, WriteResult::Written);
    shows_both(&web).await?;
    assert_eq!(told(&bare, &web).await?, WriteResult::Conflict, "the version is another now");
    Ok(())
}

#[tokio::test]
async fn address_and_node_are_reported_with_upstream_rbac() -> Result<()> {
    let bare = Bare::start().await?;
    let role = ["create", "clusterrole", "kube-vip", "--verb=get,list,watch,update"];
    let resources = ["--resource=services,services/status"];
    output(bare.kubectl(&[&role[..], &resources].concat())).await?;
    let binding = ["create", "clusterrolebinding", "kube-vip", "--clusterrole=kube-vip"];
    let subject = ["--serviceaccount=kube-system:kube-vip"];
    output(bare.kubectl(&[&binding[..], &subject].concat())).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    assert_eq!(told(&bare, &web).await?, WriteResult::Written);
    shows_both(&web).await
}
