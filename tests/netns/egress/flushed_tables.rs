//! The tables of egress, and those of DSR and forwarding that it builds on, come back after another program has flushed them.

use crate::dhcp::fixture::{annotated, succeeds};
use crate::egress::fixture::{Scene, VIPS};
use anyhow::Result;
use tests::dsr::await_shares;
use tests::e2e_hosts::NODES;

#[tokio::test]
async fn each_table_gets_its_rules_back_before_its_renewal() -> Result<()> {
    let (scene, service, pods) = Scene::start(&[]).await?;
    let segment = &scene.segment;
    segment.translate_like_kube_proxy(&VIPS).await?;
    segment.set_endpoints("mail", &NODES.map(str::to_owned)).await?;
    service.change(&annotated(&[("dsr", "true")])).await?;
    let owner = scene.owner(&NODES).await?;
    await_shares(segment, owner, "default/mail", &NODES).await?;

    for (family, prefix, rule) in [
        ("ip", "kube-vip.forward.", "goto unknown"),
        ("netdev", "kube-vip.dsr.", "goto steer4"),
        ("ip", "kube-vip.egress.", "snat"),
    ] {
        // A command with this fails until exactly one table of the pair is there.
        let table = format!("$(nft list tables {family} | grep -F {prefix})");
        // Tables are renewed every 30 s anyway. That may mend the first flush, but comes too late for the second.
        for _ in 0..2 {
            succeeds(segment, owner, &format!("nft flush {table}")).await?;
            succeeds(segment, owner, &format!("nft list {table} | grep '{rule}'")).await?;
        }
    }
    scene.await_covered(&pods).await
}
