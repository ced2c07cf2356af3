//! A route must not take the address of a host in the subnet of the nodes.

use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use tests::e2e_hosts::{ipv4, ipv6};
use tests::lan::JUDGE;
use tests::lan::faults::ArpProxy;
use tests::process::output;
use tests::routed_segment::{ROUTER, RoutedSegment, start_frr};
use tests::routers::Router;
use tests::wait::LATER;

const FREE: IpAddr = ipv4(100);
const TAKEN: IpAddr = ipv4(101);

/// Starts the announcers, and waits until [`FREE`] has `next_hops` and [`TAKEN`] is refused.
async fn only_the_free_address_is_routed(
    lab: &mut RoutedSegment,
    next_hops: usize,
) -> Result<Router> {
    let router = start_frr(&lab.segment, "").await?;
    let free = lab.segment.expose("free", &[FREE], lab.segment.nodes()).await?;
    let taken = lab.segment.expose("taken", &[TAKEN], lab.segment.nodes()).await?;
    lab.start_all()?;
    taken.event("AddressConflict", LATER).await.with_context(|| lab.segment.last_lines())?;
    ensure!(free.addresses().await? == [FREE]);
    lab.await_next_hops(FREE, next_hops).await?;
    ensure!(router.paths(TAKEN.into()).await?.is_empty(), "{TAKEN} has a route");
    ensure!(free.events("AddressConflict").await?.is_empty(), "{FREE} counts as in use");
    Ok(router)
}

async fn host_keeps_its_address_until_it_has_gone(
    mut lab: RoutedSegment,
    next_hops: usize,
) -> Result<()> {
    lab.segment.ip(JUDGE, &format!("address add {TAKEN}/24 dev eth0\n")).await?;
    // Many hosts reply to no ping.
    let mut sysctl = lab.segment.on(JUDGE, "sysctl");
    sysctl.args(["-qw", "net.ipv4.icmp_echo_ignore_all=1"]);
    output(sysctl).await?;
    let _router = only_the_free_address_is_routed(&mut lab, next_hops).await?;
    lab.segment.ip(JUDGE, &format!("address del {TAKEN}/24 dev eth0\n")).await?;
    lab.await_next_hops(TAKEN, next_hops).await
}

#[tokio::test]
async fn no_node_has_a_route_to_the_address_of_a_host() -> Result<()> {
    host_keeps_its_address_until_it_has_gone(RoutedSegment::make(2).await?, 2).await
}

#[tokio::test]
async fn owner_has_no_route_to_the_address_of_a_host() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.set("vip_leaderelection", "true");
    host_keeps_its_address_until_it_has_gone(lab, 1).await
}

#[tokio::test]
async fn proxy_arp_router_blocks_only_the_address_of_a_live_host() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    lab.segment.add_pod("foreign", ROUTER, [TAKEN, ipv6(101)]).await?;
    let mac = lab.segment.mac(ROUTER).await?;
    let _free = lab.segment.answer_arp(ArpProxy::Router, "n1", FREE, &mac).await?;
    let _taken = lab.segment.answer_arp(ArpProxy::Router, "n1", TAKEN, &mac).await?;
    only_the_free_address_is_routed(&mut lab, 1).await.map(drop)
}

#[tokio::test]
async fn answering_switch_blocks_only_the_address_of_a_live_host() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    lab.segment.ip(JUDGE, &format!("address add {TAKEN}/24 dev eth0\n")).await?;
    let (gone, live) = ("02:00:00:00:09:99", lab.segment.mac(JUDGE).await?);
    let _free = lab.segment.answer_arp(ArpProxy::Switch, "n1", FREE, gone).await?;
    let _taken = lab.segment.answer_arp(ArpProxy::Switch, "n1", TAKEN, &live).await?;
    only_the_free_address_is_routed(&mut lab, 1).await.map(drop)
}

#[tokio::test]
async fn routing_table_gets_no_ipv6_address_of_a_host_and_answers_of_nodes_do_not_count()
-> Result<()> {
    let (free_ipv6, taken) = (ipv6(100), ipv6(101));
    let mut lab = RoutedSegment::make(2).await?;
    lab.set("bgp_enable", "false");
    lab.set("vip_routingtable", "true");
    lab.segment.ip(JUDGE, &format!("address add {taken}/64 dev eth0 nodad\n")).await?;
    lab.start_all()?;
    let refused = lab.segment.expose("taken", &[taken], lab.segment.nodes()).await?;
    refused.event("AddressConflict", LATER).await.with_context(|| lab.segment.last_lines())?;

    // As kube-proxy in mode ipvs has an address of `externalIPs`.
    for node in lab.segment.nodes() {
        let lines =
            format!("link add kube-ipvs0 type bridge\naddress add {FREE}/32 dev kube-ipvs0\n");
        lab.segment.ip(node, &lines).await?;
    }
    let service = lab.segment.expose("free", &[FREE, free_ipv6], lab.segment.nodes()).await?;
    ensure!(service.addresses().await? == [FREE, free_ipv6]);
    for node in lab.segment.nodes() {
        let routes = tests::wait::answer("the route", LATER, || async {
            let mut command = lab.segment.on(node, "ip");
            command.args(["-6", "route", "show", "table", "198"]);
            let routes = output(command).await?;
            ensure!(routes.contains(&free_ipv6.to_string()), "{node} has {routes}");
            Ok(routes)
        })
        .await?;
        ensure!(!routes.contains(&taken.to_string()), "{node} has {routes}");
    }
    Ok(())
}
