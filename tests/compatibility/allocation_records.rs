//! Each part of the annotation `kube-vip.io/allocation`. After an upgrade, another spelling or another hash would look like an edit of the Service.

use crate::facts::Facts;
use crate::objects::add_service;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use tests::api_server::Bare;
use tests::cluster::SOON;
use tests::cluster::service::NewService;
use tests::local::cloud_provider;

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
        let with_record = |now: &Service| {
            let record = now.annotations().get("kube-vip.io/allocation")?;
            record.contains(part).then(|| now.clone())
        };
        let served = service.becomes(part, SOON, with_record).await;
        add_service(&mut facts, &served.with_context(|| provider.last_lines())?)?;
    }
    facts.settle()
}
