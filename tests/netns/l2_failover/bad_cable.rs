//! The link of the owner loses frames on their way to it, as a bad cable or a full queue does.

use super::health::{await_note, await_owner};
use super::pauses::ensure_no_takeover;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Event;
use kube::api::{Api, ListParams};
use serde_json::json;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;

/// Every fourth hello of each standby. That is a heavy loss, and makes no node seem silent.
const LOSS: &str =
    "iifname p-n2 oifname p-n1 meta pkttype multicast meta l4proto udp numgen inc mod 4 0 drop
    iifname p-n3 oifname p-n1 meta pkttype multicast meta l4proto udp numgen inc mod 4 0 drop\n";

/// Starts the owner n1, and two standbys.
async fn start_nodes(segment: &mut BareSegment) -> Result<()> {
    segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    for node in ["n1", "n2", "n3"] {
        segment.start_announcer(node, &[])?;
        await_owner(segment, ipv4(100), "n1").await?;
    }
    Ok(())
}

/// Waits for the note and the Event that name both ends of the path.
async fn await_report(segment: &BareSegment) -> Result<()> {
    await_note(segment, "n1", "many frames from n2, n3 to n1 are lost").await?;
    let events: Api<Event> = Api::all(segment.api.client.clone());
    wait::answer("the Event", LATER, || async {
        let warnings =
            events.list(&ListParams::default().fields("reason=PacketLoss,type=Warning")).await?;
        let messages = Vec::from_iter(warnings.into_iter().filter_map(|event| event.message));
        ensure!(
            !messages.is_empty() && messages.iter().all(|text| text.contains("to n1 are lost")),
            "{messages:?}"
        );
        Ok(())
    })
    .await
}

/// Checks that the owner has noticed the loss from both standbys, and that neither has taken over.
async fn ensure_loss_without_takeover(segment: &mut BareSegment) -> Result<()> {
    let members = segment.status_of("n1").await?.members;
    ensure!(members.iter().filter(|member| member.loss_percent >= 10).count() == 2, "{members:?}");
    ensure_no_takeover(segment, "n2")?;
    ensure_no_takeover(segment, "n3")
}

#[tokio::test]
async fn loss_is_reported_with_both_ends_and_moves_nothing() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    start_nodes(&mut segment).await?;
    let _fault = segment.drop_frames(LOSS).await?;

    await_report(&segment).await?;
    ensure_loss_without_takeover(&mut segment).await?;

    // What the Event advises.
    for node in ["n3", "n1"] {
        segment.change_node(node, &json!({"spec": {"unschedulable": true}})).await?;
    }
    await_owner(&segment, ipv4(100), "n2").await
}
