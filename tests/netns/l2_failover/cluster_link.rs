//! Nodes announce an address on a second network, and lose their link to the cluster. Their way to
//! the API server stays open, so only the link can move the address.

use super::health::{await_note, await_owner};
use super::subnets::add_common_network;
use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::l2_cluster::BareSegment;
use tests::segment::address_history::only_holder;
use tests::segment::carrying;
use types::annotations::SERVICE_INTERFACE;

const NOTE: &str = "failed check of the link to the cluster: eth0 has no carrier";

async fn has_failed_check(segment: &BareSegment, node: &str) -> Result<bool> {
    let notes = segment.status_of(node).await?.notes;
    Ok(notes.iter().any(|note| note.contains("link to the cluster")))
}

#[tokio::test]
async fn address_on_another_link_leaves_a_node_that_alone_is_cut_off() -> Result<()> {
    let address: IpAddr = "203.0.113.100".parse()?;
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    add_common_network(&segment).await?;
    let on = |name: &str| json!({"metadata": {"annotations": {SERVICE_INTERFACE: name}}});
    segment.expose_with("dmz", &[address], segment.nodes(), &on("eth1")).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, address, "n1").await?;
    for node in ["n2", "n3"] {
        segment.start_announcer(node, &[])?;
    }

    // An interface without carrier that a tenant names keeps no node from taking over. Discovery
    // never ends on it, so the segment settles before that.
    let _typo = segment.begin_fault().await?;
    for node in segment.nodes() {
        shell(&segment, node, "ip link add unused type veth peer name unused-peer").await?;
    }
    segment
        .expose_with("typo", &["203.0.113.101".parse()?], segment.nodes(), &on("unused"))
        .await?;
    for node in segment.nodes() {
        wait::answer(&format!("{node} to know the unused interface"), LATER, || async {
            let interfaces = segment.status_of(node).await?.interfaces;
            ensure!(interfaces.iter().any(|known| known.interface == "unused"), "{interfaces:?}");
            Ok(())
        })
        .await?;
    }

    let _first_cut = segment.cut("n1").await?;
    await_note(&segment, "n1", NOTE).await?;
    let owner = wait::answer("the address on another node", LATER, || async {
        let owner = only_holder(&segment, address).await?;
        ensure!(owner != "n1", "n1 has it");
        Ok(owner)
    })
    .await?;
    let standby = if owner == "n2" { "n3" } else { "n2" };
    for node in ["n2", "n3"] {
        ensure!(!has_failed_check(&segment, node).await?, "{node} counts the unused interface");
    }

    // The switch restarts, and the port of the standby is back first.
    let (standby_cut, _owner_cut) = tokio::try_join!(segment.cut(standby), segment.cut(&owner))?;
    await_note(&segment, standby, NOTE).await?;
    await_note(&segment, &owner, NOTE).await?;
    standby_cut.mend();
    wait::answer("the owner to hear that the standby is back", LATER, || async {
        let members = segment.status_of(&owner).await?.members;
        let mut heard = members.iter().filter(|member| member.interface == "eth1");
        let is_back = heard.any(|member| member.node == standby && member.health == "healthy");
        ensure!(is_back, "{members:?}");
        Ok(())
    })
    .await?;
    assert_eq!(carrying(&segment, address).await?, [owner].into());
    Ok(())
}
