//! Beside the real kube-proxy, in both of its modes that need no other kernel.

use super::{SSH, VIPS, await_answer, await_dropped, ensure_dropped};
use crate::lost_nodes::fixture::{BGP, Lab, POD_PORT, PORT, addresses_of, ready};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr};
use tests::cluster::merge;
use tests::cluster::service::{NewService, TestService};
use tests::e2e_hosts::{CLIENT, NODES, ipv4};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lost_nodes::nft;
use tests::peers::backends::{Session, serve};
use tests::routed_segment::{self, route_through_first_node, start_frr};
use tests::wait::{self, LATER};
use types::annotations::{IGNORE_SERVICE_SECURITY, SOURCE_RANGES};

/// A second client on the segment.
const OTHER_CLIENT: &str = "n3";
/// The range that has only that one.
const ITS_RANGE: &str = "198.18.0.13/32";

async fn start(mode: &str, settings: &[(&str, &str)]) -> Result<Lab> {
    let segment = BareSegment::with_slow_hellos(NODES.len()).await?;
    Lab::start_on(segment, mode, &["a1", "b1"], settings).await
}

/// Creates a Service on `port` whose pod is a1, and waits for its status.
async fn expose(
    lab: &Lab,
    name: &str,
    (addresses, port): (&[IpAddr], u16),
    change: &Value,
) -> Result<TestService> {
    lab.set_endpoints(NAMESPACE, name, &ready(&["a1"])).await?;
    let mut object = json!({"spec": {"ports": [{"name": "tcp", "port": port}]}});
    merge(&mut object, change);
    let service = lab.segment.create_service(name, addresses, &object).await?;
    service.addresses_within(LATER).await?;
    Ok(service)
}

async fn only_the_ports_of_services_are_open(mode: &str) -> Result<()> {
    let lab = start(mode, &[]).await?;
    let lan = &lab.segment;
    let _sshd = serve(lan, "n1", SSH, "sshd").await?;
    let web = expose(&lab, "web", (&VIPS, PORT), &json!({})).await?;
    let ports = web.now().await?.spec.and_then(|spec| spec.ports).unwrap_or_default();
    let node_port = ports.first().and_then(|port| port.node_port).context("no node port")?;
    let node_port = u16::try_from(node_port)?;
    for vip in VIPS {
        await_answer(lan, CLIENT, (vip, PORT).into(), "a1").await?;
        await_dropped(lan, (vip, SSH).into()).await?;
        ensure_dropped(lan, CLIENT, (vip, node_port).into()).await?;
        ensure_dropped(lan, "b1", (vip, SSH).into()).await?;
    }
    await_answer(lan, CLIENT, (ipv4(11), SSH).into(), "sshd").await?;
    await_answer(lan, CLIENT, (ipv4(11), node_port).into(), "a1").await?;
    wait::answer("the count of dropped packets", LATER, || async {
        let counter = format!(
            "kube_vip_port_filter_dropped_packets_total{{address=\"{}\",reason=\"closed_port\"}} ",
            VIPS[0]
        );
        let metrics = lan.metrics_of("n1").await?;
        let count = metrics.lines().find_map(|line| line.strip_prefix(&counter));
        ensure!(count.context("no counter")?.parse::<u64>()? >= 3, "{count:?}");
        Ok(())
    })
    .await?;

    lab.set_endpoints(NAMESPACE, "mail", &ready(&["b1"])).await?;
    let spec = json!({"type": "ClusterIP", "externalIPs": [VIPS[0]], "ports": [{"name": "tcp", "port": 25}]});
    lan.api.create(NAMESPACE, NewService::called("mail").with(&json!({"spec": spec}))).await?;
    await_answer(lan, CLIENT, (VIPS[0], 25).into(), "b1").await?;

    web.change(&json!({"metadata": {"annotations": {IGNORE_SERVICE_SECURITY: "true"}}})).await?;
    for vip in VIPS {
        await_answer(lan, CLIENT, (vip, SSH).into(), "sshd").await?;
    }
    Ok(())
}

#[tokio::test]
async fn only_the_ports_of_services_are_open_in_mode_iptables() -> Result<()> {
    only_the_ports_of_services_are_open("iptables").await
}

#[tokio::test]
async fn only_the_ports_of_services_are_open_in_mode_nftables() -> Result<()> {
    only_the_ports_of_services_are_open("nftables").await
}

/// Checks the three cases in which kube-proxy alone admits every client, on a node that announces `vips`.
async fn ensure_source_ranges_hold(lab: &Lab, vips: [IpAddr; 2]) -> Result<()> {
    let lan = &lab.segment;
    let [of_field, of_annotation, of_chart] = [PORT, PORT + 1, PORT + 2];
    let field = json!({"spec": {"loadBalancerSourceRanges": [ITS_RANGE]}});
    let db = expose(lab, "db", (&vips, of_field), &field).await?;
    let annotation = json!({"metadata": {"annotations": {SOURCE_RANGES: ITS_RANGE}}});
    expose(lab, "annotated", (&vips, of_annotation), &annotation).await?;
    let everybody = json!({"spec": {"loadBalancerSourceRanges": ["0.0.0.0/0"]}});
    expose(lab, "chart", (&vips, of_chart), &everybody).await?;
    for vip in vips {
        await_answer(lan, CLIENT, (vip, of_chart).into(), "a1").await?;
    }
    // As the plugin portmap does for a hostPort, after kube-proxy has left a client alone.
    let to_pod = SocketAddr::new(addresses_of("b1")?[0], POD_PORT);
    let rule = format!("ip daddr {} tcp dport {of_field} dnat to {to_pod}", vips[0]);
    let chain = format!("chain ports {{ type nat hook prerouting priority -90; {rule}; }}");
    nft(lan, "n1", &format!("table ip host_ports {{ {chain}; }}")).await?;

    for port in [of_field, of_annotation] {
        await_answer(lan, OTHER_CLIENT, (vips[0], port).into(), "a1").await?;
        ensure_dropped(lan, CLIENT, (vips[0], port).into()).await?;
        let refused = Session::open(lan, (vips[1], port).into()).await.map(drop);
        ensure!(format!("{refused:?}").contains("refused"), "{refused:?}");
    }
    // kube-proxy judges pods, and does not read the annotation.
    await_answer(lan, "b1", (vips[0], of_annotation).into(), "a1").await?;

    db.change(&json!({"spec": {"loadBalancerSourceRanges": [ITS_RANGE, "::/0"]}})).await?;
    await_answer(lan, CLIENT, (vips[1], of_field).into(), "a1").await?;
    ensure_dropped(lan, CLIENT, (vips[0], of_field).into()).await
}

#[tokio::test]
async fn source_ranges_hold_in_layer_2_also_without_the_setting() -> Result<()> {
    let lab = start("iptables", &[("enable_service_security", "false")]).await?;
    ensure_source_ranges_hold(&lab, VIPS).await?;
    let _sshd = serve(&lab.segment, "n1", SSH, "sshd").await?;
    await_answer(&lab.segment, CLIENT, (VIPS[0], SSH).into(), "sshd").await
}

#[tokio::test]
async fn source_ranges_hold_with_bgp() -> Result<()> {
    let lab = start("nftables", &BGP).await?;
    let _router = start_frr(&lab.segment, "").await?;
    route_through_first_node(&lab.segment).await?;
    let route = format!("route add {} via {}\n", routed_segment::VIP, ipv4(11));
    lab.segment.ip(OTHER_CLIENT, &route).await?;
    ensure_source_ranges_hold(&lab, routed_segment::VIPS).await
}
