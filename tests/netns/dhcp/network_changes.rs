//! Leases on a network that gets another router or another IPv6 prefix. They last for hours, so no renewal helps.

use crate::dhcp::fixture::{BOTH, IPV4, IPV6, expose, leased, record, served_at, shell, start};
use anyhow::{Result, ensure};
use ipnet::IpNet;
use std::net::IpAddr;
use tests::cluster::service::{TestService, reported};
use tests::cluster::{LATER, wait};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::CLIENT;
use tests::ipv6_router::{Ipv6Router, Prefix};
use tests::l2_cluster::BareSegment;
use tests::lan::Lan;
use tests::segment::carrying;
use tests::segment::echo_clients::EchoClients;

const OLD: &str = "2001:db8:a::";
const NEW: &str = "2001:db8:b::";
/// As on a home router, dnsmasq gives IPv6 addresses in each prefix that the router has, also in the segment's ULA prefix.
const HOME_RANGES: &str = "--no-ping --dhcp-authoritative --dhcp-range=198.18.0.100,198.18.0.120,12h \
                           --dhcp-range=::1000,::1fff,constructor:eth0,64,12h";
const NEW_SUBNET: &str = "198.18.7.0/24";
const NEW_RANGE: &str = "--no-ping --dhcp-range=198.18.7.100,198.18.7.120,12h";
/// The hosts with the last numbers of their addresses.
const HOSTS: [(&str, u8); 5] = [("router", 1), (CLIENT, 250), ("n1", 11), ("n2", 12), ("n3", 13)];

async fn add_new_subnet(segment: &BareSegment) -> Result<()> {
    for (host, number) in HOSTS {
        segment.ip(host, &format!("address add 198.18.7.{number}/24 dev eth0\n")).await?;
    }
    Ok(())
}

async fn remove_old_subnet(segment: &BareSegment) -> Result<()> {
    for node in segment.nodes() {
        segment.ip(node, "route replace default via 198.18.7.1\n").await?;
    }
    for (host, number) in HOSTS {
        segment.ip(host, &format!("address flush dev eth0 to 198.18.0.{number}/32\n")).await?;
    }
    Ok(())
}

async fn kill_announcers(segment: &mut BareSegment) -> Result<()> {
    for node in segment.nodes().to_vec() {
        segment.announcer(&node)?.kill().await?;
    }
    Ok(())
}

/// Waits until no node carries `address`.
async fn given_up(lan: &Lan, address: IpAddr) -> Result<()> {
    wait::answer(&format!("the end of {address}"), LATER, || async {
        ensure!(carrying(lan, address).await?.is_empty(), "it is still announced");
        Ok(())
    })
    .await
}

/// Waits until `service` has an address in `subnet` that answers the client, and the nodes have settled.
async fn served_in(segment: &BareSegment, service: &TestService, subnet: &str) -> Result<IpAddr> {
    let subnet: IpNet = subnet.parse()?;
    let address = service
        .becomes(&format!("an address in {subnet}"), LATER, |service| {
            reported(service).into_iter().find(|address| subnet.contains(address))
        })
        .await?;
    served_at(segment, address, &record(service).await?.mac.to_string()).await?;
    segment.settled().await?;
    Ok(address)
}

#[tokio::test]
async fn dhcpv6_lease_outlasts_a_lost_uplink_and_follows_a_new_prefix() -> Result<()> {
    let segment = start(&[]).await?;
    let mut router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
    let server = DhcpServer::dnsmasq_with_ranges(&segment, HOME_RANGES).await?;
    // A lease that changes its holder is confirmed, which the counts below would show.
    segment.settled().await?;
    let web = segment.expose_with_echo("web", BOTH, segment.nodes()).await?;
    let ipv4 = served_in(&segment, &web, "198.18.0.0/24").await?;
    let old = served_in(&segment, &web, &format!("{OLD}/64")).await?;
    let mut clients = EchoClients::default();
    clients.open(&segment, CLIENT, &[ipv4], 10).await?;
    let mac = record(&web).await?.mac.to_string();
    let ipv4_requests = server.count(&["DHCPREQUEST", "198.18.0."]);

    for node in segment.nodes() {
        shell(&segment, node, "sysctl -w net.ipv6.conf.eth0.use_tempaddr=2").await?;
    }
    router.advertise(&[Prefix::deprecated(OLD)]).await?;
    // A new lease takes longer than a confirmation would, and shows what the server gives now.
    let later = expose(&segment, "later", IPV6, &[]).await?;
    let unique_local = served_in(&segment, &later, "fd98:18::/64").await?;
    router.advertise(&[Prefix::preferred(OLD)]).await?;
    assert_eq!(server.count(&["DHCPCONFIRM", &mac]), 0);

    router.advertise(&[Prefix::preferred(OLD), Prefix::preferred(NEW)]).await?;
    server.logs(&["DHCPRENEW", &mac], 1).await?;
    assert_eq!(leased(&web, 2).await?, [ipv4, old]);

    router.advertise(&[Prefix::deprecated(OLD), Prefix::preferred(NEW)]).await?;
    let new = served_in(&segment, &web, &format!("{NEW}/64")).await?;
    assert_eq!(leased(&web, 2).await?, [ipv4, new]);
    assert_eq!(leased(&later, 1).await?, [unique_local]);
    assert_eq!(server.count(&["DHCPREQUEST", "198.18.0."]), ipv4_requests);
    clients.ensure_kept("the changes of the prefix").await
}

#[tokio::test]
async fn nak_of_a_new_router_counts_once_the_old_subnet_is_gone() -> Result<()> {
    let mut segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    segment.settled().await?;
    let web = expose(&segment, "web", IPV4, &[]).await?;
    let old = served_in(&segment, &web, "198.18.0.0/24").await?;
    let lease = record(&web).await?;
    server.stop().await?;

    // The identifier of a server is its address, so the next one is another server.
    segment.ip("router", "address del 198.18.0.1/24 dev eth0\n").await?;
    let options = format!("{NEW_RANGE} --dhcp-authoritative");
    let server = DhcpServer::dnsmasq_with_ranges(&segment, &options).await?;
    add_new_subnet(&segment).await?;
    // It refuses the last question of a round, and then the first one of the next.
    server.logs(&["DHCPNAK", "wrong server-ID"], 1).await?;
    let refusals = server.count(&["DHCPNAK", "wrong network"]);
    server.logs(&["DHCPNAK", "wrong network"], refusals + 1).await?;
    assert_eq!(record(&web).await?, lease);
    assert_eq!(server.count(&["DHCPDISCOVER"]), 0);

    kill_announcers(&mut segment).await?;
    remove_old_subnet(&segment).await?;
    segment.start_announcers(&[])?;
    served_in(&segment, &web, NEW_SUBNET).await?;
    given_up(&segment, old).await
}

mod variants {
    use super::*;
    use crate::dhcp::fixture::warns;
    use anyhow::Context;
    use tests::dhcp_servers::resolve;
    use tests::e2e_hosts::NODES;
    use tests::peers::{Peers, VIP};

    const NAME: &str = "api.dhcp.test";

    /// Waits until [`NAME`] has an address in `network` that one node carries.
    async fn published_in(lan: &Lan, network: &str) -> Result<IpAddr> {
        wait::answer(&format!("the name in {network}"), LATER, || async {
            let found = resolve(lan, "api").await?;
            let address = found.iter().find(|ip| ip.to_string().starts_with(network));
            let address = *address.with_context(|| format!("it has {found:?}"))?;
            ensure!(carrying(lan, address).await?.len() == 1, "{address} has no single owner");
            Ok(address)
        })
        .await
    }

    /// Changes the prefix, and waits until only the new address of [`NAME`] is announced.
    async fn name_follows_a_new_prefix(lan: &Lan, router: &mut Ipv6Router) -> Result<()> {
        let old = published_in(lan, OLD).await?;
        lan.settled().await?;
        router.advertise(&[Prefix::deprecated(OLD), Prefix::preferred(NEW)]).await?;
        published_in(lan, NEW).await?;
        given_up(lan, old).await
    }

    #[tokio::test]
    async fn lease_outlasts_a_restart_without_uplink_and_follows_over_the_next() -> Result<()> {
        const SETTINGS: &[(&str, &str)] = &[("svc_election", "true")];
        let mut segment = start(SETTINGS).await?;
        let mut router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
        let server = DhcpServer::dnsmasq_with_ranges(&segment, HOME_RANGES).await?;
        let web = expose(&segment, "web", BOTH, &[]).await?;
        let ipv4 = served_in(&segment, &web, "198.18.0.0/24").await?;
        let old = served_in(&segment, &web, &format!("{OLD}/64")).await?;

        router.advertise(&[Prefix::deprecated(OLD)]).await?;
        kill_announcers(&mut segment).await?;
        let acknowledged = server.count(&["DHCPACK"]);
        segment.start_announcers(SETTINGS)?;
        // The second confirmation of the IPv4 lease comes seconds after the start of both clients.
        server.logs(&["DHCPACK"], acknowledged + 2).await?;
        assert_eq!(leased(&web, 2).await?, [ipv4, old]);

        kill_announcers(&mut segment).await?;
        router.advertise(&[Prefix::deprecated(OLD), Prefix::preferred(NEW)]).await?;
        segment.start_announcers(SETTINGS)?;
        let new = served_in(&segment, &web, &format!("{NEW}/64")).await?;
        assert_eq!(leased(&web, 2).await?, [ipv4, new]);
        Ok(())
    }

    #[tokio::test]
    async fn lease_follows_a_late_server_that_is_not_authoritative() -> Result<()> {
        let segment = start(&[]).await?;
        let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
        let web = expose(&segment, "web", IPV4, &[]).await?;
        served_in(&segment, &web, "198.18.0.0/24").await?;
        server.stop().await?;
        add_new_subnet(&segment).await?;
        remove_old_subnet(&segment).await?;
        warns(&web, "AwaitsDHCP", "no DHCP server confirms or replaces it").await?;
        let server = DhcpServer::dnsmasq_with_ranges(&segment, NEW_RANGE).await?;
        served_in(&segment, &web, NEW_SUBNET).await?;
        assert_eq!(server.count(&["DHCPNAK"]), 0);
        Ok(())
    }

    #[tokio::test]
    async fn lease_follows_a_prefix_that_the_nodes_know_only_as_a_route() -> Result<()> {
        let segment = start(&[]).await?;
        let [old, new] = [OLD, NEW].map(|network| Prefix::preferred(network).without_slaac());
        let mut router = Ipv6Router::start(&segment, &[old]).await?;
        let _server = DhcpServer::dnsmasq_with_ranges(&segment, HOME_RANGES).await?;
        let web = expose(&segment, "web", IPV6, &[]).await?;
        served_in(&segment, &web, &format!("{OLD}/64")).await?;
        router.advertise(&[Prefix::deprecated(OLD).without_slaac(), new]).await?;
        served_in(&segment, &web, &format!("{NEW}/64")).await.map(drop)
    }

    #[tokio::test]
    async fn lease_leaves_a_deprecated_prefix_that_its_server_still_renews() -> Result<()> {
        // Without an address, this Service would lose its group, and the lease its holder.
        let segment = start(&[("svc_election", "true")]).await?;
        let mut router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
        // The router keeps an address in the old prefix, so dnsmasq goes on serving that.
        segment.ip("router", &format!("address add {OLD}2/64 dev eth0 nodad\n")).await?;
        let ranges = format!(
            "--dhcp-range={OLD}1000,{OLD}1fff,64,24h --dhcp-range={NEW}1000,{NEW}1fff,64,12h"
        );
        let server = DhcpServer::dnsmasq_with_ranges(&segment, &ranges).await?;
        let web = expose(&segment, "web", IPV6, &[]).await?;
        served_in(&segment, &web, &format!("{OLD}/64")).await?;
        router.advertise(&[Prefix::deprecated(OLD), Prefix::preferred(NEW)]).await?;
        served_in(&segment, &web, &format!("{NEW}/64")).await?;
        assert!(server.count(&["DHCPRENEW"]) > 0);
        Ok(())
    }

    #[tokio::test]
    async fn control_plane_address_follows_a_new_prefix() -> Result<()> {
        let mut segment = BareSegment::with_slow_hellos(3).await?;
        segment.use_router_for_dns()?;
        let mut router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
        let _server = DhcpServer::dnsmasq_with_ranges(&segment, HOME_RANGES).await?;
        segment.start_announcers(&[
            ("cp_enable", "true"),
            ("svc_enable", "false"),
            ("address", NAME),
            ("vip_ddns", "true"),
            ("dns_mode", "ipv6"),
        ])?;
        name_follows_a_new_prefix(&segment, &mut router).await
    }

    #[tokio::test]
    async fn address_of_standalone_hosts_follows_a_new_prefix() -> Result<()> {
        let mut peers = Peers::with_slow_hellos(3).await?;
        peers.use_router_for_dns()?;
        let mut router = Ipv6Router::start(&peers.lan, &[Prefix::preferred(OLD)]).await?;
        let _server = DhcpServer::dnsmasq_with_ranges(&peers.lan, HOME_RANGES).await?;
        let leased = format!("address: {NAME}\nddns: true\ndnsMode: ipv6");
        for node in NODES {
            let file = peers.peer_file(node).replace(&format!("vip: {VIP}"), &leased);
            peers.start(node, &file)?;
        }
        name_follows_a_new_prefix(&peers.lan, &mut router).await
    }
}
