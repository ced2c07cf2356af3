//! A route must not take the address of a host in the subnet of the nodes.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DeleteParams};
use std::net::{IpAddr, Ipv4Addr};
use tests::cluster::service::NewService;
use tests::cluster::{ANNOUNCER_LEASE, SYSTEM};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::JUDGE;
use tests::lan::faults::ArpProxy;
use tests::lan::settled::LastingFault;
use tests::process::output;
use tests::released;
use tests::routed_segment::{ROUTER, RoutedSegment, VIP, start_frr};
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

/// n2 lacks the subnet, so it has the route and answers ping before n1 has ended its probes.
async fn node_without_the_subnet_does_not_count_as_a_host(mut lab: RoutedSegment) -> Result<()> {
    lab.segment.ip("n1", "address add 198.19.9.11/24 dev eth0\n").await?;
    let on_router =
        format!("address add 198.19.9.1/24 dev eth0\nroute add {FREE_IN_RACK} via {}\n", ipv4(12));
    lab.segment.ip(ROUTER, &on_router).await?;
    let mac = lab.segment.mac(ROUTER).await?;
    let _proxy = lab.segment.answer_arp(ArpProxy::Router, "n1", FREE_IN_RACK, &mac).await?;
    lab.start("n1")?;
    let outside = lab.segment.expose("outside", &[VIP], lab.segment.nodes()).await?;
    ensure!(outside.addresses_within(LATER).await? == [VIP]);
    lab.start("n2")?;
    lab.segment.settled().await?;

    let free = lab.segment.expose("free", &[FREE_IN_RACK], lab.segment.nodes()).await?;
    ensure!(free.addresses().await.with_context(|| lab.segment.last_lines())? == [FREE_IN_RACK]);
    ensure!(free.events("AddressConflict").await?.is_empty(), "{FREE_IN_RACK} counts as in use");
    Ok(())
}

#[tokio::test]
async fn proxy_arp_router_does_not_make_another_node_count_as_a_host() -> Result<()> {
    node_without_the_subnet_does_not_count_as_a_host(RoutedSegment::make(2).await?).await
}

#[tokio::test]
async fn proxy_arp_router_does_not_make_an_attached_address_count_as_a_host() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.set("bgp_attach_ip_to_interface", "true");
    node_without_the_subnet_does_not_count_as_a_host(lab).await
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

/// The judge stands for a node that runs kube-proxy and no kube-vip.
#[tokio::test]
async fn external_ip_that_kube_proxy_has_on_every_node_is_no_conflict() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    let lines = format!("link add kube-ipvs0 type bridge\naddress add {FREE}/32 dev kube-ipvs0\n");
    for host in ["n1", "n2", JUDGE] {
        lab.segment.ip(host, &lines).await?;
    }
    lab.start_all()?;
    let external = serde_json::json!({"spec": {"externalIPs": [FREE]}});
    let service = lab.segment.expose_with("web", &[FREE], lab.segment.nodes(), &external).await?;
    ensure!(service.addresses().await? == [FREE]);

    let lister = NewService::called("lister")
        .with(&serde_json::json!({"spec": {"type": "ClusterIP", "externalIPs": [TAKEN]}}));
    lab.segment.api.create(NAMESPACE, lister).await?;
    lab.segment.ip(JUDGE, &format!("address add {TAKEN}/32 dev kube-ipvs0\n")).await?;
    let service = lab.segment.expose("beside", &[TAKEN], lab.segment.nodes()).await?;
    ensure!(service.addresses().await? == [TAKEN]);
    Ok(())
}

const FREE_IN_RACK: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 19, 9, 100));
const TAKEN_IN_RACK: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 19, 9, 101));

/// Moves n2 into a second rack, beside a host with [`TAKEN_IN_RACK`].
///
/// ```text
///   n1 --- 198.18.0.0/24 --- router --- 198.19.9.0/24 ---+--- n2
///                                                        +--- judge
/// ```
async fn make_two_racks() -> Result<RoutedSegment> {
    let lab = RoutedSegment::make(2).await?;
    let segment = &lab.segment;
    segment.connect("n2", ROUTER).await?;
    segment.connect(JUDGE, ROUTER).await?;
    let switch = format!(
        "link add rack type bridge\nlink set to-n2 master rack\nlink set to-{JUDGE} master rack\n\
         address add 198.19.9.1/24 dev rack\nlink set rack up\n"
    );
    segment.ip(ROUTER, &switch).await?;
    segment.ip(JUDGE, &format!("address add {TAKEN_IN_RACK}/24 dev to-router\n")).await?;
    let moved = "address flush dev eth0\nlink set eth0 down\nlink set eth0 name unused\n\
                 link set to-router down\nlink set to-router name eth0\nlink set eth0 up\n\
                 address add 198.19.9.12/24 dev eth0\nroute add default via 198.19.9.1\n";
    segment.ip("n2", moved).await?;
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    nodes.delete("n2", &DeleteParams::default()).await?;
    segment.add_node_object("n2").await?;
    Ok(lab)
}

/// Starts the announcer on `node`, with the router's address in its rack, and waits for its session.
async fn start_in_rack(lab: &mut RoutedSegment, node: &str) -> Result<()> {
    if node == "n2" {
        lab.set("bgp_peers", "198.19.9.1:65000");
    }
    lab.start(node)?;
    lab.set("bgp_peers", "198.18.0.1:65000");
    lab.await_log(node, "BGP session established").await
}

/// Starts n1 first, so that it writes the statuses.
async fn start_racks_in_order(lab: &mut RoutedSegment) -> Result<(Router, LastingFault)> {
    // As on a split segment, the nodes never hear each other, so a signal must not wait for that.
    let split = lab.segment.begin_fault().await?;
    let router = start_frr(&lab.segment, " neighbor 198.19.9.12 peer-group nodes").await?;
    start_in_rack(lab, "n1").await?;
    let outside = lab.segment.expose("outside", &[VIP], lab.segment.nodes()).await?;
    ensure!(outside.addresses_within(LATER).await? == [VIP]);
    start_in_rack(lab, "n2").await?;
    Ok((router, split))
}

async fn await_subnets_of_second_rack(lab: &RoutedSegment) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(lab.segment.api.client.clone(), SYSTEM);
    let name = format!("{ANNOUNCER_LEASE}.subnets.n2");
    tests::wait::answer("the subnets of n2", LATER, || async { Ok(leases.get(&name).await?) })
        .await
        .map(drop)
        .with_context(|| lab.segment.last_lines())
}

/// Starts both nodes, and waits until n2 has published its subnet.
async fn start_racks(lab: &mut RoutedSegment) -> Result<(Router, LastingFault)> {
    let started = start_racks_in_order(lab).await?;
    await_subnets_of_second_rack(lab).await?;
    Ok(started)
}

async fn host_in_other_rack_keeps_its_address(
    mut lab: RoutedSegment,
    next_hops: usize,
) -> Result<()> {
    let (router, _split) = start_racks(&mut lab).await?;
    let taken = lab.segment.expose("taken", &[TAKEN_IN_RACK], lab.segment.nodes()).await?;
    taken.event("AddressConflict", LATER).await.with_context(|| lab.segment.last_lines())?;
    let free = lab.segment.expose("free", &[FREE_IN_RACK], lab.segment.nodes()).await?;
    ensure!(free.addresses().await? == [FREE_IN_RACK]);
    lab.await_next_hops(FREE_IN_RACK, next_hops).await?;
    ensure!(router.paths(TAKEN_IN_RACK.into()).await?.is_empty(), "{TAKEN_IN_RACK} has a route");
    ensure!(free.events("AddressConflict").await?.is_empty(), "{FREE_IN_RACK} counts as in use");

    lab.update("n1").await?;
    lab.await_next_hops(FREE_IN_RACK, next_hops).await?;
    ensure!(router.paths(TAKEN_IN_RACK.into()).await?.is_empty(), "the restart has added a route");

    lab.segment.ip(JUDGE, &format!("address del {TAKEN_IN_RACK}/24 dev to-router\n")).await?;
    lab.await_next_hops(TAKEN_IN_RACK, next_hops).await?;
    taken.await_no_problem(LATER).await
}

#[tokio::test]
async fn no_node_has_a_route_to_the_address_of_a_host_in_another_rack() -> Result<()> {
    host_in_other_rack_keeps_its_address(make_two_racks().await?, 2).await
}

#[tokio::test]
async fn owner_has_no_route_to_the_address_of_a_host_in_another_rack() -> Result<()> {
    let mut lab = make_two_racks().await?;
    lab.set("vip_leaderelection", "true");
    host_in_other_rack_keeps_its_address(lab, 1).await
}

#[tokio::test]
async fn address_in_a_rack_without_a_running_node_gets_its_route() -> Result<()> {
    let mut lab = make_two_racks().await?;
    let (_router, _split) = start_racks(&mut lab).await?;
    lab.segment.announcer("n2")?.signal("KILL").await?;
    let free = lab.segment.expose("free", &[FREE_IN_RACK], lab.segment.nodes()).await?;
    // The Lease of n2 expires with the fifth renewal of n1 at the latest.
    ensure!(free.addresses_within(LATER * 2).await? == [FREE_IN_RACK]);
    lab.await_next_hops(FREE_IN_RACK, 1).await
}

#[tokio::test]
async fn racks_route_old_and_new_addresses_in_a_roll_from_the_last_release_and_back() -> Result<()>
{
    let old = Some(released::folder(released::last()).await?.join("kube-vip"));
    let mut lab = make_two_racks().await?;
    lab.segment.program.clone_from(&old);
    let (_router, _split) = start_racks_in_order(&mut lab).await?;
    let mut routed = vec![VIP];
    let steps = [
        ("n2", None, LATER),
        ("n1", None, LATER),
        // The rack loses its only prober, so n1 waits until the Lease of that has expired.
        ("n2", old.clone(), LATER * 2),
        ("n1", old, LATER),
    ];
    for (number, (node, program, deadline)) in (110..).zip(steps) {
        lab.stop(node).await?;
        lab.segment.program = program;
        start_in_rack(&mut lab, node).await?;
        for address in [ipv4(number), IpAddr::from([198, 19, 9, number])] {
            let name = format!("web-{}", routed.len());
            let service = lab.segment.expose(&name, &[address], lab.segment.nodes()).await?;
            let reported = service.addresses_within(deadline).await;
            ensure!(reported.with_context(|| lab.segment.last_lines())? == [address]);
            ensure!(service.events("AddressConflict").await?.is_empty(), "{address} is in use");
            routed.push(address);
        }
        for address in &routed {
            lab.await_next_hops(*address, 2).await?;
        }
    }
    Ok(())
}
