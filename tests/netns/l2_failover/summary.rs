//! What a node says at `/summary`, from which `kubectl vip status` has its warnings.

use super::health::{CONTROL_PLANE, await_owner};
use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Event;
use kube::api::{Api, ListParams};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::wait::{self, LATER};
use types::node_summary::NodeSummary;

pub(crate) async fn await_summary(
    segment: &BareSegment,
    is_expected: impl Fn(&NodeSummary) -> bool,
) -> Result<()> {
    wait::answer("the summary of n1", LATER, || async {
        let page =
            shell(segment, "n1", "curl -sS --fail --noproxy '*' 127.0.0.1:2112/summary").await?;
        ensure!(is_expected(&serde_json::from_str(&page)?), "{page}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn node_reports_a_silent_neighbor_and_missing_pools_while_that_lasts() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let settings = [("tenant_isolation", "true")];
    segment.start_announcer("n1", &settings)?;
    await_summary(&segment, |summary| {
        summary.unheard_neighbors.contains("n2")
            && summary.warnings.concat().contains("kube-system/kubevip")
            && summary.services.as_ref().is_some_and(|settings| settings.tenant_isolation)
    })
    .await?;
    let events: Api<Event> = Api::all(segment.api.client.clone());
    wait::answer("the Event and the gauge", LATER, || async {
        ensure!(
            !events
                .list(&ListParams::default().fields("reason=TenantsNotIsolated"))
                .await?
                .items
                .is_empty()
        );
        ensure!(segment.metrics_of("n1").await?.contains("kube_vip_tenant_pools_missing 1"));
        Ok(())
    })
    .await?;

    segment.start_announcer("n2", &settings)?;
    segment.api.set_pools(&serde_json::json!({"range-global": "198.18.0.100"})).await?;
    await_summary(&segment, |summary| {
        summary.unheard_neighbors.is_empty() && summary.warnings.is_empty()
    })
    .await
}

#[tokio::test]
async fn control_plane_address_of_another_program_is_named_and_left_alone() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.ip("n1", "address add 198.18.0.200/32 dev eth0 preferred_lft 0").await?;
    // Hosts behind a load balancer with direct routing have it there, which is no fault.
    segment.ip("n2", "address add 198.18.0.200/32 dev lo").await?;
    segment.start_announcers(&CONTROL_PLANE)?;
    let command = "ip address del 198.18.0.200/32 dev eth0";
    let remedy = format!("\"{command}\" on n1");
    await_summary(&segment, |summary| summary.warnings.concat().contains(&remedy)).await?;
    let events: Api<Event> = Api::all(segment.api.client.clone());
    wait::answer("a Warning for n1 alone", LATER, || async {
        let selector =
            ListParams::default().fields("reason=ForeignControlPlaneAddress,type=Warning");
        let messages = Vec::from_iter(
            events.list(&selector).await?.into_iter().filter_map(|event| event.message),
        );
        ensure!(messages.len() == 1 && messages.concat().contains(&remedy), "{messages:?}");
        Ok(())
    })
    .await?;

    segment.ip("n2", "address del 198.18.0.200/32 dev lo").await?;
    shell(&segment, "n1", command).await?;
    await_summary(&segment, |summary| summary.warnings.is_empty()).await?;
    segment.announcer("n1")?.signal("TERM").await?;
    await_owner(&segment, ipv4(200), "n2").await
}
