//! Leases while their Services, their server and their nodes change, where it takes a kernel to see it.

use crate::dhcp::fixture::{
    BOTH, IPV4, IPV6, annotated, expose, leased, record, served_at, shell, start, succeeds, warns,
};
use crate::port_mapping::fixture::{ENABLED, Home, PUBLIC, await_record};
use announcer_core::port_mapping::record::Method;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::service::TestService;
use tests::cluster::{SOON, wait};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::segment::curl;

#[tokio::test]
async fn address_left_by_upstream_or_by_another_instance_name_is_kept() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let server = DhcpServer::dnsmasq(
        &segment,
        100..=120,
        "--no-ping --dhcp-host=00:00:6c:00:00:01,198.18.0.117",
    )
    .await?;
    let old = expose(
        &segment,
        "old",
        IPV4,
        &[("hwaddr", "00:00:6c:00:00:01"), ("requestedIP", "198.18.0.117")],
    )
    .await?;
    old.change_status(&json!({"loadBalancer": {"ingress": [{"ip": "198.18.0.117"}]}})).await?;
    shell(&segment, "n1", "ip address add 198.18.0.117/32 dev eth0").await?;
    segment.start_announcers(&[])?;
    let web = expose(&segment, "web", IPV4, &[("macvlanName", "web0")]).await?;
    let (address, mac) = (web.address().await?, record(&web).await?.mac.to_string());
    served_at(&segment, ipv4(117), "00:00:6c:00:00:01").await?;
    // The second one is killed, and leaves its interfaces.
    segment.announcer("n1")?.signal("TERM").await?;
    segment.announcer("n1")?.ended(SOON).await?;
    for name in ["second", "third"] {
        let acknowledged = server.count(&["DHCPACK"]);
        segment.start_announcers(&[("instance_name", name)])?;
        server.logs(&["DHCPACK"], acknowledged + 2).await?;
        if name == "second" {
            served_at(&segment, address, &mac).await?;
        }
    }
    assert_eq!([leased(&old, 1).await?, leased(&web, 1).await?], [[ipv4(117)], [address]]);
    assert_eq!(server.count(&["DHCPDECLINE"]), 0);
    Ok(())
}

async fn rename_interface(service: &TestService, name: &str) -> Result<()> {
    service.change(&annotated(&[("macvlanName", name)])).await?;
    // The record changes with the server's acknowledgement.
    wait::answer("a record with the new name", SOON, || async {
        ensure!(record(service).await?.macvlan == name);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn lease_is_renewed_when_the_kernel_refuses_its_new_interface_name() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.start_announcers(&[])?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    let (address, mac) = (web.address().await?, record(&web).await?.mac.to_string());
    for name in ["lo", "web0", "default"] {
        rename_interface(&web, name).await?;
        served_at(&segment, address, &mac).await?;
    }
    // The killed process leaves its interface, and a fence that keeps the address silent until it expires.
    segment.announcer("n1")?.kill().await?;
    web.change(&annotated(&[("macvlanName", "web0")])).await?;
    segment.start_announcers(&[("instance_name", "second")])?;
    succeeds(&segment, "n1", "ip link show web0 && ! ip link | grep ' vip-'").await?;
    assert_eq!(server.leases()?, [address]);
    Ok(())
}

#[tokio::test]
async fn lease_with_a_refused_interface_name_is_confirmed_by_the_next_owner() -> Result<()> {
    let mut segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    let (address, mac) = (web.address().await?, record(&web).await?.mac.to_string());
    rename_interface(&web, "lo").await?;
    let owner = served_at(&segment, address, &mac).await?;
    let acknowledged = server.count(&["DHCPACK"]);
    segment.announcer(&owner)?.kill().await?;
    server.logs(&["DHCPACK"], acknowledged + 2).await?;
    assert_ne!(served_at(&segment, address, &mac).await?, owner);
    assert_eq!(server.leases()?, [address]);
    Ok(())
}

#[tokio::test]
async fn port_mapping_follows_a_reservation_and_another_hwaddr() -> Result<()> {
    const OPTIONS: &str = "--no-ping --dhcp-authoritative --dhcp-option=option:T1,5";
    let mut home = Home::make(1).await?;
    home.start_router(Method::Upnp, true).await?;
    let server = DhcpServer::dnsmasq(&home.segment, 100..=100, OPTIONS).await?;
    home.segment.start_announcers(&ENABLED)?;
    let web = home.expose("web", IPV4, &[80], json!({})).await?;
    await_record(&web, "198.18.0.100:80/TCP UPnP 80").await?;
    server.stop().await?;
    let mac = record(&web).await?.mac;
    let reserved = format!(
        "{OPTIONS} --dhcp-host={mac},198.18.0.60 --dhcp-host=02:00:00:00:07:07,198.18.0.61"
    );
    let server = DhcpServer::dnsmasq(&home.segment, 130..=130, &reserved).await?;
    await_record(&web, "198.18.0.60:80/TCP UPnP 80").await?;
    web.change(&annotated(&[("hwaddr", "02:00:00:00:07:07")])).await?;
    await_record(&web, "198.18.0.61:80/TCP UPnP 80").await?;
    assert_eq!(home.fetch(PUBLIC, 80).await?, "n1");
    assert_eq!(server.leases()?, [ipv4(61)]);
    assert_eq!(
        [web.events("DHCPRefused").await?, web.events("PortMappingFailed").await?],
        [[], []]
    );
    Ok(())
}

#[tokio::test]
async fn client_learns_the_mac_of_the_node_when_a_leased_address_becomes_static() -> Result<()> {
    let segment = start(&[("vip_arpRate", "60000")]).await?;
    let _server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    let (address, mac) = (web.address().await?, record(&web).await?.mac.to_string());
    let owner = served_at(&segment, address, &mac).await?;
    web.change(&annotated(&[("loadbalancerIPs", &address.to_string())])).await?;
    // The client sends nothing, so only an announcement changes its entry.
    succeeds(
        &segment,
        CLIENT,
        &format!("ip neighbour show {address} | grep {}", segment.mac(&owner).await?),
    )
    .await
    .map(drop)
}

#[tokio::test]
async fn bridge_with_netfilter_tracks_connections_to_a_leased_address() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let _server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    for number in 1..=2 {
        let bridge = format!(
            "ip address flush dev eth0 && ip link add lan address 02:00:00:00:01:0{number} type bridge nf_call_iptables 1 && \
             ip link set eth0 master lan && ip link set lan up && ip address add 198.18.0.1{number}/24 dev lan && \
             nft 'table ip seen {{ chain input {{ type filter hook input priority 0; tcp dport 80 ct state established counter; }}; }}'"
        );
        shell(&segment, &format!("n{number}"), &bridge).await?;
    }
    segment.start_announcers(&[("vip_interface", "lan")])?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    let (address, mac) = (web.address().await?, record(&web).await?.mac.to_string());
    let first = served_at(&segment, address, &mac).await?;
    segment.set_cordoned(&first, true).await?;
    let next = wait::answer("the next owner at the MAC address of the lease", SOON, || async {
        let node = served_at(&segment, address, &mac).await?;
        ensure!(node != first);
        Ok(node)
    });
    let next = next.await?;
    let count = "nft list table ip seen";
    let before = shell(&segment, &next, count).await?;
    curl(&segment, address, 80).await?;
    assert_ne!(shell(&segment, &next, count).await?, before);
    Ok(())
}

/// Connects `node` to the router by `eth1`, and starts a server for both networks.
async fn serve_second_network(segment: &BareSegment, node: &str) -> Result<DhcpServer> {
    let cable = format!(
        "ip link add eth1 type veth peer name eth1 netns {} && ip address add 198.18.1.1/24 dev eth1 && ip link set eth1 up",
        segment.namespace(node)
    );
    shell(segment, "router", &cable).await?;
    shell(segment, node, "ip link set eth1 up").await?;
    DhcpServer::dnsmasq(
        segment,
        100..=100,
        "--no-ping --interface=eth1 --dhcp-range=198.18.1.100,198.18.1.100,1h",
    )
    .await
}

#[tokio::test]
async fn shared_address_stays_on_the_interface_of_a_lease_without_pods() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _server = serve_second_network(&segment, "n1").await?;
    segment.start_announcers(&[])?;
    let web = expose(&segment, "web", IPV4, &[("serviceInterface", "eth1")]).await?;
    let address = web.address().await?;
    let port = json!({"spec": {"ports": [{"port": 82}]}});
    segment.expose_with("second", &[address], segment.nodes(), &port).await?.address().await?;
    segment.set_endpoints("web", &[]).await?;
    // One watch brings all endpoints in order, so this address shows that the change above is applied.
    expose(&segment, "later", &[ipv4(50)], &[]).await?;
    served_at(&segment, ipv4(50), &segment.mac("n1").await?).await?;
    let line = format!("ip -oneline address show to {address} | cut -d ' ' -f 2");
    assert_eq!(shell(&segment, "n1", &line).await?.trim(), "eth1");
    Ok(())
}

#[tokio::test]
async fn lease_follows_its_service_to_an_interface_that_the_default_owner_lacks() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let server = serve_second_network(&segment, "n2").await?;
    segment.start_announcer("n1", &[])?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    assert_eq!(web.address().await?, ipv4(100));
    segment.start_announcer("n2", &[])?;
    web.change(&annotated(&[("serviceInterface", "eth1")])).await?;
    succeeds(&segment, "router", "curl --noproxy 198.18.1.100 --max-time 1 http://198.18.1.100/")
        .await?;
    server.logs(&["DHCPRELEASE", "198.18.0.100"], 1).await?;
    assert_eq!(server.leases()?, leased(&web, 1).await?);
    Ok(())
}

#[tokio::test]
async fn dhcpv6_address_is_global_unless_another_is_requested() -> Result<()> {
    let segment = start(&[]).await?;
    shell(&segment, "router", "ip address add 2001:db8:1::1/64 dev eth0 nodad").await?;
    let _server = DhcpServer::dnsmasq(
        &segment,
        100..=120,
        "--dhcp-range=2001:db8:1::100,2001:db8:1::120,64,1h",
    )
    .await?;
    let plain = expose(&segment, "plain", IPV6, &[]).await?;
    let asking = expose(&segment, "asking", IPV6, &[("requestedIP", "fd98:18::d:111")]).await?;
    assert!(plain.address().await?.to_string().starts_with("2001:db8:1::"));
    assert_eq!(asking.address().await?.to_string(), "fd98:18::d:111");
    Ok(())
}

#[tokio::test]
async fn missing_dhcpv6_server_is_reported_without_advice_on_mac_addresses() -> Result<()> {
    let segment = start(&[]).await?;
    let _server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    shell(&segment, "router", "nft 'table ip6 firewall { chain input { type filter hook input priority 0; udp dport 547 drop; }; }'").await?;
    let web = expose(&segment, "web", BOTH, &[]).await?;
    warns(
        &web,
        "AwaitsDHCP",
        "IPv6: no DHCP server answers, still trying; check that one runs for IPv6",
    )
    .await
}
