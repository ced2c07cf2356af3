//! The life of a lease with each server: obtained, published in DNS, moved, renewed, released.

use crate::dhcp::fixture::{
    BOTH, IPV4, confirmed, expose, leased, record, renewed, served_at, shell, start, succeeds,
};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::dhcp_servers::{DhcpServer, resolve};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::l2_cluster::BareSegment;
use tests::segment::carrying;
use tests::segment::echo_clients::EchoClients;

async fn published(segment: &BareSegment, addresses: &[IpAddr]) -> Result<()> {
    wait::answer(&format!("{addresses:?} in DNS"), SOON, || async {
        let found = resolve(segment, "web").await?;
        ensure!(found == addresses, "{found:?}");
        Ok(())
    })
    .await
}

async fn life_of_a_lease(
    segment: &BareSegment,
    server: &DhcpServer,
    has_dns: bool,
    has_short_leases: bool,
) -> Result<()> {
    let service = expose(segment, "web", BOTH, &[("loadbalancerHostname", "web")]).await?;
    let addresses = leased(&service, 2).await?;
    let lease = record(&service).await?;
    let (mac, macvlan) = (lease.mac.to_string(), lease.macvlan);
    let mut owner = String::new();
    for address in &addresses {
        owner = served_at(segment, *address, &mac).await?;
    }
    for node in NODES {
        let shown = format!("ip -brief link show {macvlan}");
        let test = if node == owner {
            format!("{shown} | grep ' UP .*{mac}'")
        } else {
            format!("! {shown}")
        };
        succeeds(segment, node, &test).await?;
    }
    if has_dns {
        published(segment, &addresses).await?;
    }
    let cable = segment.cut(&owner).await?;
    for address in &addresses {
        assert_ne!(served_at(segment, *address, &mac).await?, owner);
    }
    if has_short_leases {
        confirmed(&service).await?;
        renewed(&service).await?;
    } else {
        server.logs(&["DHCPACK", &mac], 2).await?;
        server.logs(&["DHCPCONFIRM"], 1).await?;
    }
    cable.mend();
    if has_dns {
        published(segment, &addresses).await?;
    }
    assert_eq!(leased(&service, 2).await?, addresses);
    assert_eq!(service.events("AwaitsDHCP").await?, []);
    assert_eq!(server.count(&["release", &mac]) + server.count(&["decline", &mac]), 0);
    service.delete().await?;
    server.logs(&["release", &mac], 2).await?;
    for node in NODES {
        succeeds(segment, node, "! { ip link; nft list tables; } | grep -e ' vip-' -e macs")
            .await?;
    }
    if has_dns {
        published(segment, &[]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn dnsmasq_lease_works_with_port_filter() -> Result<()> {
    let segment = start(&[]).await?;
    life_of_a_lease(&segment, &DhcpServer::dnsmasq(&segment, 100..=120, "").await?, true, false)
        .await
}

#[tokio::test]
async fn kea_lease_works_with_bind() -> Result<()> {
    let segment = start(&[]).await?;
    life_of_a_lease(&segment, &DhcpServer::kea(&segment).await?, true, true).await
}

#[tokio::test]
async fn isc_dhcpd_lease_works_with_per_service_election() -> Result<()> {
    let segment = start(&[("svc_election", "true")]).await?;
    life_of_a_lease(&segment, &DhcpServer::isc(&segment).await?, false, true).await
}

#[tokio::test]
async fn connections_to_leased_addresses_survive_restart_and_cordon() -> Result<()> {
    let mut segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let service = segment.expose_with_echo("web", BOTH, segment.nodes()).await?;
    let addresses = leased(&service, 2).await?;
    let mac = record(&service).await?.mac.to_string();
    segment.translate_like_kube_proxy(&addresses).await?;
    served_at(&segment, addresses[0], &mac).await?;
    let owner = served_at(&segment, addresses[1], &mac).await?;
    let mut clients = EchoClients::default();
    clients.open(&segment, CLIENT, &addresses, 5).await?;
    // People save their ruleset and load it again.
    shell(
        &segment,
        &owner,
        "nft list table netdev kube-vip.macs-svc/eth0 | tee /dev/stderr | nft --check --file -",
    )
    .await?;

    segment.announcer(&owner)?.signal("TERM").await?;
    segment.announcer(&owner)?.ended(SOON).await?;
    shell(&segment, &owner, "! { ip link; nft list tables; } | grep -e ' vip-' -e macs").await?;
    clients.ensure_kept("the end of the process").await?;
    segment.start_announcer(&owner, &[])?;
    for address in &addresses {
        // By announcements, without being asked.
        succeeds(&segment, CLIENT, &format!("ip neighbour show {address} | grep {mac}")).await?;
        assert_eq!(served_at(&segment, *address, &mac).await?, owner);
    }
    clients.ensure_kept("a restart").await?;

    segment.set_cordoned(&owner, true).await?;
    succeeds(&segment, &owner, "! ip link show up | grep ' vip-'").await?;
    assert_ne!(served_at(&segment, addresses[0], &mac).await?, owner);
    clients.ensure_kept("a cordon").await?;
    assert_eq!(server.count(&["DHCPRELEASE"]), 0);
    Ok(())
}

#[tokio::test]
async fn many_leases_move_together_with_pinging_server() -> Result<()> {
    const COUNT: usize = 20;
    let segment = start(&[]).await?;
    let server = DhcpServer::isc(&segment).await?;
    let mut services = Vec::new();
    for number in 0..COUNT {
        services.push(expose(&segment, &format!("web{number}"), IPV4, &[]).await?);
    }
    let mut addresses = Vec::new();
    for service in &services {
        addresses.extend(service.addresses_within(LATER).await?);
    }
    assert_eq!(addresses.iter().collect::<BTreeSet<_>>().len(), COUNT);
    let owner = carrying(&segment, addresses[0]).await?.pop_first().unwrap();
    let _cable = segment.cut(&owner).await?;
    for (service, address) in services.iter().zip(&addresses) {
        assert_ne!(
            served_at(&segment, *address, &record(service).await?.mac.to_string()).await?,
            owner
        );
    }
    futures::future::try_join_all(services.iter().map(renewed)).await?;
    for service in &services {
        assert_eq!(service.events("AwaitsDHCP").await?, []);
    }
    assert_eq!(server.count(&["DHCPRELEASE"]) + server.count(&["abandon"]), 0);
    Ok(())
}
