//! Servers that are away, forget, refuse, or give addresses that are in use.

use crate::dhcp::fixture::{
    BOTH, IPV4, IPV6, confirmed, expose, leased, record, renewed, served_at, shell, start,
    succeeds, warns,
};
use anyhow::Result;
use serde_json::json;
use std::time::UNIX_EPOCH;
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::local::binary;
use tests::segment::carrying;

#[tokio::test]
async fn address_stays_until_expiry_and_returns_after_server_reset() -> Result<()> {
    let segment = start(&[]).await?;
    let server = DhcpServer::kea(&segment).await?;
    // Not the first ones of the pools, which an empty table would give anyway.
    let service =
        expose(&segment, "web", BOTH, &[("requestedIP", "198.18.0.111, fd98:18::d:111")]).await?;
    let addresses = leased(&service, 2).await?;
    assert_eq!(addresses, [ipv4(111), "fd98:18::d:111".parse()?]);
    renewed(&service).await?;
    let lease = record(&service).await?;
    let owner = served_at(&segment, addresses[0], &lease.mac.to_string()).await?;
    server.stop().await?;
    warns(&service, "AwaitsDHCP", "has not renewed").await?;
    for address in &addresses {
        assert_eq!(served_at(&segment, *address, &lease.mac.to_string()).await?, owner);
    }
    let status =
        shell(&segment, &owner, &format!("{} status", binary("kube-vip")?.display())).await?;
    assert!(status.contains("LEASED UNTIL") && status.contains("has not renewed"), "{status}");
    leased(&service, 0).await?;
    assert!(
        lease
            .addresses
            .values()
            .all(|leased| leased.expires_at <= UNIX_EPOCH.elapsed().unwrap().as_secs())
    );
    succeeds(&segment, &owner, "! ip address | grep '[.:]111/'").await?;
    warns(&service, "AwaitsDHCP", "has expired").await?;
    let _server = DhcpServer::kea(&segment).await?;
    assert_eq!(leased(&service, 2).await?, addresses);
    Ok(())
}

#[tokio::test]
async fn status_follows_server_reset_and_pool_change() -> Result<()> {
    const SOON_RENEWED: &str = "--dhcp-option=option:T1,5 --dhcp-option=option:T2,3000";
    let segment = start(&[("svc_election", "true")]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, SOON_RENEWED).await?;
    let service = expose(&segment, "web", IPV4, &[]).await?;
    let addresses = leased(&service, 1).await?;
    // dnsmasq refuses the renewal of a lease that it has forgotten, and ignores a confirmation.
    confirmed(&service).await?;
    server.stop().await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, SOON_RENEWED).await?;
    warns(&service, "AwaitsDHCP", "NAK").await?;
    server.logs(&["DHCPACK"], 2).await?;
    assert_eq!(leased(&service, 1).await?, addresses);
    renewed(&service).await?;
    server.stop().await?;
    let _server =
        DhcpServer::dnsmasq(&segment, 130..=130, "--no-ping --dhcp-authoritative").await?;
    leased(&service, 0).await?;
    assert_eq!(leased(&service, 1).await?, [ipv4(130)]);
    assert_eq!(carrying(&segment, addresses[0]).await?, [].into());
    Ok(())
}

#[tokio::test]
async fn used_addresses_are_declined_and_empty_pool_is_reported() -> Result<()> {
    let segment = start(&[]).await?;
    shell(&segment, CLIENT, "ip address add fd98:18::d:100/64 dev eth0 nodad").await?;
    // Without endpoints: nobody answers for it.
    segment.create_service("static", &[ipv4(90)], &json!({})).await?;
    let reserved = "--dhcp-host=id:host,198.18.0.250 --dhcp-host=id:node,198.18.0.12 --dhcp-host=id:service,198.18.0.90";
    let server = DhcpServer::dnsmasq(&segment, 100..=120, &format!("--no-ping {reserved}")).await?;
    let client = segment.mac(CLIENT).await?;
    let mut services = Vec::new();
    for (name, user) in
        [("host", client.as_str()), ("node", "a node"), ("service", "another Service")]
    {
        services
            .push((expose(&segment, name, IPV4, &[("loadbalancerHostname", name)]).await?, user));
    }
    let six = expose(&segment, "six", IPV6, &[("requestedIP", "fd98:18::d:100")]).await?;
    warns(&six, "AwaitsDHCP", &format!("declined fd98:18::d:100, which host {client}")).await?;
    for (service, user) in services {
        warns(&service, "AwaitsDHCP", user).await?;
        assert!((ipv4(100)..=ipv4(120)).contains(&leased(&service, 1).await?[0]));
    }
    assert_eq!(server.count(&["DHCPDECLINE", "198.18.0."]), 3);
    server.stop().await?;
    let _server =
        DhcpServer::dnsmasq(&segment, 130..=130, "--dhcp-host=other,[fd98:18::d:130]").await?;
    warns(
        &expose(&segment, "late", IPV6, &[]).await?,
        "AwaitsDHCP",
        "pool of the DHCP server is empty",
    )
    .await
}

#[tokio::test]
async fn lease_renews_without_endpoints_after_crash_or_link_removal() -> Result<()> {
    let mut segment = start(&[]).await?;
    let _server = DhcpServer::kea(&segment).await?;
    let service = segment.create_service("web", IPV4, &json!({})).await?;
    renewed(&service).await?;
    segment.start_announcers(&[])?;
    segment.set_endpoints("web", segment.nodes()).await?;
    let (address, lease) = (service.address().await?, record(&service).await?);
    let owner = served_at(&segment, address, &lease.mac.to_string()).await?;
    shell(&segment, &owner, &format!("ip link delete {}", lease.macvlan)).await?;
    succeeds(&segment, &owner, &format!("ip link show up | grep {}", lease.macvlan)).await?;
    renewed(&service).await?;
    assert_eq!(service.events("AwaitsDHCP").await?, []);
    Ok(())
}
