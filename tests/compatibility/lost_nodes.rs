//! What an announcer installs and reports while another node is lost. The next process finds the tables by their names.

use crate::facts::Facts;
use crate::host::{on, page, told};
use anyhow::{Result, ensure};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, PostParams};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lost_nodes::{await_all_answering, await_avoided, mock_proxy_pages};

/// Creates a Service with an endpoint of each family on both nodes, and waits for its status.
async fn expose(segment: &BareSegment, name: &str, vips: &[IpAddr], change: &Value) -> Result<()> {
    let slices: Api<EndpointSlice> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    for (family, [first, second]) in [("IPv4", [11, 12].map(ipv4)), ("IPv6", [11, 12].map(ipv6))] {
        let slice = serde_json::from_value(json!({
            "metadata": {"generateName": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": family,
            "endpoints": [
                {"addresses": [first], "nodeName": "n1"},
                {"addresses": [second], "nodeName": "n2"},
            ],
            "ports": [{"port": 80}],
        }))?;
        slices.create(&PostParams::default(), &slice).await?;
    }
    segment.create_service(name, vips, change).await?.addresses_within(LATER).await.map(drop)
}

#[tokio::test]
async fn tables_and_reports_of_a_lost_node_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let _proxies = mock_proxy_pages(&segment)?;
    segment.start_announcer("n1", &[])?;
    let opt_out = json!({"metadata": {"annotations": {"kube-vip.io/avoid-lost-nodes": "false"}}});
    // It comes first, so that n1 has seen all of it when it has rules for the other.
    expose(&segment, "opted-out", &[ipv4(101)], &opt_out).await?;
    expose(&segment, "web", &[ipv4(100), ipv6(100)], &json!({})).await?;
    await_all_answering(&segment, "n1").await?;
    let _fault = segment.detach("n2").await?;
    await_avoided(&segment, "n1", "n2").await?;

    let mut facts = Facts::about("lost-nodes");
    let lines = wait::answer("a table with a VIP for each family", SOON, || async {
        let tables = on(&segment, "n1", "nft", "list tables").await?;
        let mut lines = Vec::new();
        for table in tables.lines().filter(|table| table.contains("lost")) {
            let rules = on(&segment, "n1", "nft", &format!("list {table}")).await?;
            let mut vips = vec![ipv4(100), ipv4(101), ipv6(100)];
            vips.retain(|vip| rules.contains(&format!("{vip} timeout")));
            ensure!(!vips.is_empty(), "{rules}");
            // A table is replaced by one with the other letter.
            let table = table.replace(".a-", ".<a or b>-").replace(".b-", ".<a or b>-");
            lines.push(format!("{table} has {vips:?}"));
        }
        ensure!(lines.len() == 2, "{tables}");
        Ok(lines)
    });
    facts.extend(lines.await?);
    facts.add_fields("status.lostNodes", &told(&segment, "n1", "status").await?["lostNodes"]);
    facts.add_metrics_of("node", &page(&segment, "n1", "/metrics").await?);
    facts.settle()
}
