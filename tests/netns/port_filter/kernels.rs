//! Kernels that lack a part of what the filter uses.

use super::{SSH, VIPS, await_answer, await_dropped};
use anyhow::{Result, ensure};
use serde_json::json;
use tests::e2e_hosts::CLIENT;
use tests::kernels::without;
use tests::l2_cluster::BareSegment;
use tests::peers::backends::serve;
use tests::process::run;
use tests::wait::LATER;

const NO_FILTER: &str = "there is no port filter";

async fn segment_without(features: &str) -> Result<BareSegment> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.wrapper = without(features)?;
    Ok(segment)
}

async fn doctor(segment: &BareSegment, settings: &[(&str, &str)]) -> Result<String> {
    Ok(run(segment.subcommand("n1", "doctor", settings)?).await?.stdout)
}

#[tokio::test]
async fn address_is_announced_unfiltered_without_nftables_or_conntrack() -> Result<()> {
    for features in ["netfilter", "ct"] {
        let mut segment = segment_without(features).await?;
        let _sshd = serve(&segment, "n1", SSH, "sshd").await?;
        segment.start_announcers(&[])?;
        segment.expose("web", &VIPS, segment.nodes()).await?.addresses_within(LATER).await?;
        await_answer(&segment, CLIENT, (VIPS[0], SSH).into(), "sshd").await?;
        let found = doctor(&segment, &[]).await?;
        ensure!(found.matches(NO_FILTER).count() == 1, "without {features}: {found}");
    }
    Ok(())
}

#[tokio::test]
async fn node_with_nothing_to_filter_misses_nothing() -> Result<()> {
    let mut segment = segment_without("ct").await?;
    let settings = [("enable_service_security", "false")];
    segment.start_announcers(&settings)?;
    segment.expose("web", &VIPS, segment.nodes()).await?.addresses_within(LATER).await?;
    let found = doctor(&segment, &settings).await?;
    let notes = segment.status_of("n1").await?.notes.join("\n");
    ensure!(!found.contains(NO_FILTER) && !notes.contains(NO_FILTER), "{found}\n{notes}");
    Ok(())
}

#[tokio::test]
async fn kernel_without_counters_and_resets_drops_all_the_same() -> Result<()> {
    const PORT: u16 = 90;
    let mut segment = segment_without("counter,reject").await?;
    let _sshd = serve(&segment, "n1", SSH, "sshd").await?;
    let _db = serve(&segment, "n1", PORT, "db").await?;
    segment.start_announcers(&[])?;
    let spec = json!({"ports": [{"port": PORT}], "loadBalancerSourceRanges": ["198.18.0.0/24"]});
    let service = segment.expose_with("db", &VIPS, segment.nodes(), &json!({"spec": spec})).await?;
    await_answer(&segment, CLIENT, (VIPS[0], PORT).into(), "db").await?;
    await_dropped(&segment, (VIPS[0], SSH).into()).await?;
    await_dropped(&segment, (VIPS[1], PORT).into()).await?;
    let found = doctor(&segment, &[]).await?;
    ensure!(found.contains("the port filter does not count what it drops"), "{found}");

    // The silence was that of the filter.
    service.change(&json!({"spec": {"loadBalancerSourceRanges": null}})).await?;
    await_answer(&segment, CLIENT, (VIPS[1], PORT).into(), "db").await
}
