//! The conditions for an address outside the pools, and for a subnet that is missing or deprecated. `conditions.rs` reads the recording.

use crate::conditions::{add_parsed_parts, conditions_of};
use crate::facts::{Facts, recording, write};
use crate::host::on;
use crate::objects::READY;
use anyhow::Result;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use std::collections::BTreeMap;
use tests::cluster::LATER;
use tests::cluster::service::TestService;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;

const OUTSIDE_POOLS: &str = "kube-vip.io/OutsidePools";

/// Returns `service` as soon as it has all `wanted` conditions, each a type and a reason.
async fn await_conditions(service: &TestService, wanted: &[(&str, &str)]) -> Result<Service> {
    let with_all = |now: &Service| {
        let conditions = now.status.as_ref()?.conditions.as_ref()?;
        for (kind, reason) in wanted {
            conditions.iter().find(|it| it.type_ == *kind && it.reason == *reason)?;
        }
        Some(now.clone())
    };
    service.becomes(&format!("the conditions {wanted:?}"), LATER, with_all).await
}

/// Creates a Service as from a backup of another cluster: a provider has chosen its address, and no pool here has that.
async fn restore(segment: &BareSegment, name: &str) -> Result<TestService> {
    segment.api.set_pools(&json!({"cidr-global": "198.18.0.112/29"})).await?;
    let record = "addresses=203.0.113.7;from=pool";
    let change = json!({"metadata": {"annotations": {"kube-vip.io/allocation": record}}});
    segment.expose_with(name, &["203.0.113.7".parse()?], segment.nodes(), &change).await
}

async fn in_layer_2() -> Result<Vec<Service>> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    on(&segment, "n1", "ip", "address add 2001:db8:a::11/64 dev eth0 nodad").await?;
    for (node, host) in [("n1", 11), ("n2", 12)] {
        let deprecated =
            format!("2001:db8:b::{host}/64 dev eth0 nodad valid_lft 900 preferred_lft 0");
        on(&segment, node, "ip", &format!("address add {deprecated}")).await?;
    }
    let outside = restore(&segment, "outside-subnets").await?;
    let old = segment.expose("old-prefix", &["2001:db8:b::100".parse()?], segment.nodes()).await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let addresses = [ipv4(100), "2001:db8:a::100".parse()?];
    let away = segment.expose_with("away", &addresses, &["n2".to_owned()], &local).await?;
    segment.start_announcers(&[])?;
    let both = [(READY, "OutsideSubnets"), (OUTSIDE_POOLS, "OutsideSubnets")];
    Ok(vec![
        await_conditions(&outside, &both).await?,
        await_conditions(&old, &[(READY, "PrefixDeprecated")]).await?,
        await_conditions(&away, &[(READY, "OwnerLacksSubnet")]).await?,
    ])
}

async fn with_routes() -> Result<Service> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let routed = restore(&segment, "routed").await?;
    segment.start_announcers(&[("vip_arp", "false"), ("vip_routingtable", "true")])?;
    await_conditions(&routed, &[(READY, "Announced"), (OUTSIDE_POOLS, "Routed")]).await
}

#[tokio::test]
async fn conditions_about_pools_and_subnets_match_recording() -> Result<()> {
    let mut services = in_layer_2().await?;
    services.push(with_routes().await?);
    let mut facts = Facts::about("subnet-conditions");
    let mut stored = BTreeMap::new();
    for service in services {
        let (name, conditions) = (service.name_any(), conditions_of(&service));
        add_parsed_parts(&mut facts, &format!("Service {name}"), &conditions);
        stored.insert(name, conditions);
    }
    if recording() {
        write("subnet-conditions.json", &serde_json::to_string_pretty(&stored)?)?;
    }
    facts.settle()
}
