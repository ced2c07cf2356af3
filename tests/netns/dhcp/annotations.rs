//! The annotations of kube-vip, and what is refused.

use crate::dhcp::fixture::{
    BOTH, IPV4, annotated, expose, leased, record, served_at, shell, start, succeeds, warns,
};
use anyhow::Result;
use serde_json::json;
use tests::dhcp_servers::{DhcpServer, resolve};
use tests::e2e_hosts::{NODES, ipv4};
use tests::l2_cluster::BareSegment;

#[tokio::test]
async fn upstream_lease_is_kept_and_shared_until_last_service_goes() -> Result<()> {
    const MAC: &str = "00:00:6c:12:34:56";
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping --log-dhcp").await?;
    // As kube-vip asks: from a macvlan interface, with the bare host name as client identifier.
    let old_client = format!(
        "ip link add old link eth0 address {MAC} up type macvlan && \
         busybox udhcpc -i old -s /bin/true -fnq -r 198.18.0.117 -x hostname:shop -x 61:73686f70 && ip link delete old"
    );
    shell(&segment, "n1", &old_client).await?;
    let annotations = [
        ("hwaddr", MAC),
        ("loadbalancerHostname", "shop"),
        ("macvlanName", "shared0"),
        ("rp_filter", "2"),
        ("dhcp-broadcast", "true"),
    ];
    let first = expose(&segment, "first", IPV4, &annotations).await?;
    first.change(&annotated(&[("requestedIP", "198.18.0.117")])).await?;
    first.change_status(&json!({"loadBalancer": {"ingress": [{"ip": "198.18.0.117"}]}})).await?;
    // One that names the leased address, to share it.
    segment
        .create_service("static", &[ipv4(117)], &json!({"spec": {"ports": [{"port": 82}]}}))
        .await?;
    segment.start_announcers(&[])?;
    record(&first).await?;
    let named =
        expose(&segment, "named", IPV4, &[("loadbalancerIPs", "mail.dhcp.test"), ("ddns", "true")])
            .await?;
    let in_spec = json!({"metadata": {"annotations": {"kube-vip.io/loadbalancerIPs": ""}}, "spec": {"loadBalancerIP": "0.0.0.0"}});
    let in_spec = segment.expose_with("in-spec", IPV4, segment.nodes(), &in_spec).await?;
    assert_eq!(leased(&first, 1).await?, [ipv4(117)]);
    assert_eq!(leased(&named, 1).await?, resolve(&segment, "mail").await?);
    let address = in_spec.address().await?;
    let written = in_spec.now().await?.metadata.annotations.unwrap();
    assert_eq!(written["kube-vip.io/requestedIP"], address.to_string());
    let owner = served_at(&segment, address, &written["kube-vip.io/hwaddr"]).await?;
    assert_eq!(
        shell(&segment, &owner, "sysctl -n net.ipv4.conf.shared0.rp_filter").await?.trim(),
        "2"
    );
    assert!(server.count(&["broadcast response"]) > 0);

    first.change(&annotated(&[("loadbalancerHostname", "store")])).await?;
    server.logs(&["DHCPACK", "198.18.0.117", "store"], 1).await?;
    let mut sharing = annotated(&[("macvlanName", "shared0")]);
    sharing["spec"] = json!({"ports": [{"port": 81}]});
    let second = segment.expose_with("second", IPV4, segment.nodes(), &sharing).await?;
    assert_eq!(
        (second.address().await?, record(&second).await?.mac.to_string().as_str()),
        (ipv4(117), MAC)
    );
    first.delete().await?;
    second.change(&json!({"spec": {"ports": [{"port": 80}]}})).await?;
    named.delete().await?;
    server.logs(&["DHCPRELEASE"], 1).await?;
    served_at(&segment, ipv4(117), MAC).await?;
    assert_eq!(server.count(&["DHCPRELEASE", MAC]), 0);
    second.delete().await?;
    server.logs(&["DHCPRELEASE", MAC], 1).await
}

#[tokio::test]
async fn foreign_interface_names_and_macs_are_refused_and_untouched() -> Result<()> {
    let segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let mut cases = vec![
        ("macvlanName", "theirs".to_owned(), "another program"),
        ("macvlanName", "lo".to_owned(), "another program"),
        ("macvlanName", "cni0".to_owned(), "no other program needs"),
        ("macvlanName", "sixteen-letters0".to_owned(), "at most 15"),
        ("hwaddr", "01:00:5e:00:00:01".to_owned(), "multicast"),
        ("hwaddr", segment.mac("router").await?, "has the hardware address"),
    ];
    for node in NODES {
        shell(&segment, node, "ip link add theirs link eth0 type macvlan").await?;
        cases.push(("hwaddr", segment.mac(node).await?, "has the hardware address"));
    }
    for (number, (name, value, text)) in cases.iter().enumerate() {
        let service = expose(&segment, &format!("web{number}"), IPV4, &[(name, value)]).await?;
        warns(&service, "DHCPRefused", text).await?;
        service.delete().await?;
    }
    for node in NODES {
        succeeds(
            &segment,
            node,
            "! ip link | grep ' vip-' && ip link show theirs | grep 'DOWN.*group default'",
        )
        .await?;
    }
    assert_eq!(server.count(&["DHCPDISCOVER"]), 0);
    Ok(())
}

#[tokio::test]
async fn refused_second_mac_yields_event_with_workaround() -> Result<()> {
    let segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let filter = "table bridge one_mac { chain guard { type filter hook prerouting priority 0; @ll,48,32 != 0x02000000 drop; }; }";
    shell(&segment, "lan", &format!("nft '{filter}'")).await?;
    let service = expose(&segment, "web", BOTH, &[]).await?;
    warns(&service, "AwaitsDHCP", "kube-vip.io/dhcp-node-mac").await?;
    service.change(&annotated(&[("dhcp-node-mac", "true")])).await?;
    let other = expose(&segment, "other", IPV4, &[("dhcp-node-mac", "true")]).await?;
    let addresses = leased(&service, 2).await?;
    assert_ne!(leased(&other, 1).await?[0], addresses[0]);
    let owner = served_at(&segment, addresses[1], "02:00:00:00:").await?;
    let _cable = segment.cut(&owner).await?;
    let next = served_at(&segment, addresses[0], "02:00:00:00:").await?;
    server.logs(&["DHCPACK", &addresses[0].to_string(), &segment.mac(&next).await?], 1).await
}
