//! A pool on a second network, on which the node has no address.
//!
//! ```text
//!   pod --- n1 --eth0------- router     the default route; it does not know the remote addresses
//!             \--to-client-- client     the gateway of the pool; it connects from addresses of a remote network
//! ```

use crate::dhcp::fixture::{shell, succeeds};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket;
use tests::segment::echo_clients::ECHO;
use tokio::net::TcpListener;

pub(crate) const VIPS: [&str; 2] = ["203.0.113.100", "2001:db8:2::100"];
const POD_PORT: u16 = 8;
pub(crate) const POOL: &str = "addresses: 203.0.113.96/28, 2001:db8:2::100/124
interface: to-client
gateway: 203.0.113.1/24, 2001:db8:2::1/64";

pub(crate) const CLIENT_SETUP: &str = "set -e
    ip address add 203.0.113.1/24 dev to-n1
    ip address add 2001:db8:2::1/64 dev to-n1 nodad
    ip address add 198.51.100.7/32 dev to-n1
    ip address add 2001:db8:7::7/128 dev to-n1 nodad";
/// The kernel accepts an IPv6 source a moment after it was added.
pub(crate) const CLIENT_ROUTES: &str = "set -e
    ip route replace 203.0.113.100 dev to-n1 src 198.51.100.7
    ip route replace 2001:db8:2::100 dev to-n1 src 2001:db8:7::7";
/// Strict reverse-path tests, as with Tailscale and firewalld.
const NODE_SETUP: &str = "set -e
    sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.to-client.rp_filter=1 net.ipv4.conf.all.src_valid_mark=1
    nft 'table inet host {
      chain services { type nat hook prerouting priority dstnat
        ip daddr 203.0.113.100 tcp dport 8 dnat ip to 10.244.1.2
        ip6 daddr 2001:db8:2::100 tcp dport 8 dnat ip6 to fd00:244::2
      }
      chain reverse_path { type filter hook prerouting priority 10
        icmpv6 type nd-neighbor-solicit accept
        meta nfproto ipv6 fib saddr . mark . iif oif missing drop
      }
    }'";
/// Prints all that a gateway needs in the kernel. Tables have two names, which they get in turns.
const SHOW: &str = "for family in -4 -6; do
      ip $family rule | grep fwmark
      ip $family route show table all | grep 'table 2119'
    done
    nft list tables | grep -c kube-vip.gateway
    ip address show dev to-client | grep -c 169.254.21.19
    sysctl -n net.ipv4.conf.to-client.rp_filter";
const NOTHING: [&str; 3] = ["0", "0", "1"];
/// What a network manager and a firewall do when they are reloaded.
const DAMAGE: &str = "set -e
    table=$(ip rule | awk '$1 == \"2119:\" { print $7 }')
    for family in -4 -6; do
      ip $family route del default table $table
      ip $family rule del priority 2118
      ip $family rule del priority 2119
    done
    ip address del 169.254.21.19/32 dev to-client
    sysctl -qw net.ipv4.conf.to-client.rp_filter=1
    nft list tables | grep kube-vip.gateway | sed 's/^/delete /' | nft -f -";

async fn second_network() -> Result<(BareSegment, TcpListener)> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.connect("n1", "client").await?;
    segment.add_pod("pod", "n1", ["10.244.1.2".parse()?, "fd00:244::2".parse()?]).await?;
    shell(&segment, "client", CLIENT_SETUP).await?;
    succeeds(&segment, "client", CLIENT_ROUTES).await?;
    shell(&segment, "n1", NODE_SETUP).await?;
    let everywhere = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), POD_PORT);
    let server = netns_socket::listen(&segment, "pod", everywhere)?;
    Ok((segment, server))
}

/// Returns the part of the Service with the ports of the pod and of the node itself.
fn ports() -> Value {
    json!({"spec": {"ports": [{"name": "pod", "port": POD_PORT}, {"name": "node", "port": ECHO}]}})
}

/// Waits until the pod and the node itself answer at all `vips`.
async fn await_answers(segment: &BareSegment, vips: &[IpAddr]) -> Result<()> {
    for vip in vips {
        for port in [POD_PORT, ECHO] {
            let target = SocketAddr::new(*vip, port);
            let connect = || netns_socket::connect(segment, "client", target);
            wait::answer(&format!("an answer from {target}"), LATER, connect).await?;
        }
    }
    Ok(())
}

async fn await_kernel(segment: &BareSegment, what: &str, expected: &[&str]) -> Result<()> {
    wait::answer(what, SOON, || async {
        let shown = shell(segment, "n1", SHOW).await?;
        anyhow::ensure!(shown.lines().collect::<Vec<_>>() == expected, "{shown}");
        Ok(())
    })
    .await
}

/// After an uninstall, no rule may go on changing marks.
fn assert_rules_expire(ruleset: &str) {
    let ours = ruleset.split("table ").filter(|table| table.contains("kube-vip.gateway"));
    let tables: Vec<_> = ours.collect();
    assert_eq!(tables.len(), 2, "{ruleset}");
    for table in tables {
        assert!(table.contains("expires"), "{table}");
        assert_eq!(table.matches("mark set").count(), table.matches("@active").count(), "{table}");
    }
}

#[tokio::test]
async fn return_traffic_leaves_by_the_gateway_until_the_pool_is_removed() -> Result<()> {
    let (mut segment, _server) = second_network().await?;
    let vips: [IpAddr; 2] = [VIPS[0].parse()?, VIPS[1].parse()?];
    segment.api.set_pools(&json!({"pool-dmz": POOL})).await?;
    segment.start_announcers(&[])?;
    let service = segment.expose_with("web", &vips, segment.nodes(), &ports()).await?;
    await_answers(&segment, &vips).await?;
    service.event("ConnectionsNotKept", LATER).await?;
    let shown = shell(&segment, "n1", SHOW).await?;
    let installed: Vec<_> = shown.lines().collect();

    shell(&segment, "n1", DAMAGE).await?;
    await_kernel(&segment, "the repair", &installed).await?;
    await_answers(&segment, &vips).await.context("after the repair")?;

    // Without the ConfigMap the next process cannot tell whether the pool is gone.
    service.delete().await?;
    segment.announcer("n1")?.signal("TERM").await?;
    segment.announcer("n1")?.ended(LATER).await?;
    assert_rules_expire(&shell(&segment, "n1", "nft list ruleset").await?);
    segment.api.set_pools(&json!(null)).await?;
    segment.start_announcers(&[])?;
    let other = segment.expose("other", &[ipv4(100)], segment.nodes()).await?;
    other.address().await?;
    assert_eq!(shell(&segment, "n1", SHOW).await?, shown);

    segment.api.set_pools(&json!({"range-global": "198.18.0.100-198.18.0.110"})).await?;
    await_kernel(&segment, "the removal", &NOTHING).await
}

/// The client is a second router on the segment of the nodes. The judge stands for a pod on another node.
#[tokio::test]
async fn answers_from_other_nodes_leave_by_a_gateway_on_the_default_interface() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    shell(&segment, "client", &CLIENT_SETUP.replace("to-n1", "eth0")).await?;
    succeeds(&segment, "client", &CLIENT_ROUTES.replace("to-n1", "eth0")).await?;
    let node_setup = format!(
        "set -e
        sysctl -qw net.ipv4.conf.all.rp_filter=1 net.ipv4.conf.all.src_valid_mark=1
        nft 'table inet host {{
          chain services {{ type nat hook prerouting priority dstnat
            ip daddr 203.0.113.100 tcp dport 8 dnat ip to {}
            ip6 daddr 2001:db8:2::100 tcp dport 8 dnat ip6 to {}
          }}
          chain sources {{ type nat hook postrouting priority srcnat
            ct status dnat masquerade
          }}
        }}'",
        ipv4(251),
        ipv6(251)
    );
    shell(&segment, "n1", &node_setup).await?;
    let everywhere = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), POD_PORT);
    let _server = netns_socket::listen(&segment, "judge", everywhere)?;

    let pool = POOL.replace("interface: to-client\n", "");
    segment.api.set_pools(&json!({"pool-dmz": pool})).await?;
    segment.start_announcers(&[])?;
    let vips: [IpAddr; 2] = [VIPS[0].parse()?, VIPS[1].parse()?];
    segment.expose_with("web", &vips, segment.nodes(), &ports()).await?;
    await_answers(&segment, &vips).await
}
