//! What a process does with the addresses and tables that another instance name has left on its node.

use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::lan::netns_socket::connect;
use tests::lost_nodes::nft;
use tests::segment::{answering, forget};
use tests::wait::{self, SOON};
use tokio::time::timeout;

const NODE: &str = "n1";
const API: [IpAddr; 2] = [ipv4(200), ipv6(200)];
const WEB: [IpAddr; 2] = [ipv4(100), ipv6(100)];
/// The node listens there, and no Service has that port.
const ECHO_PORT: u16 = 7;
/// The metrics by which the default names mark their addresses.
const MARK_OF_SVC: &str = "metric 2119248";
const MARK_OF_CP: &str = "metric 2119249";

const fn control_plane(services: &'static str) -> [(&'static str, &'static str); 3] {
    [("cp_enable", "true"), ("svc_enable", services), ("address", "198.18.0.200,fd98:18::200")]
}

/// Waits until a client without a neighbor entry reaches the node at `addresses`. What a process leaves lasts longer than that.
async fn await_reachable(segment: &BareSegment, addresses: [IpAddr; 2]) -> Result<()> {
    for address in addresses {
        wait::answer(&format!("a connection to {address}"), SOON, || async {
            forget(segment, address).await?;
            let connection = connect(segment, CLIENT, SocketAddr::new(address, ECHO_PORT));
            timeout(Duration::from_secs(1), connection).await??;
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Checks that the control-plane addresses are in the fence of `instance` alone, and have its `mark`.
async fn check_api_is_with(segment: &BareSegment, instance: &str, mark: &str) -> Result<()> {
    for address in API {
        let shown = shell(segment, NODE, &format!("ip address show to {address}")).await?;
        ensure!(shown.contains(mark), "{address} lacks {mark}: {shown}");
    }
    let ruleset = nft(segment, NODE, "list ruleset netdev").await?;
    let mut fences = Vec::new();
    for table in ruleset.split("table netdev ") {
        if table.contains(&API[0].to_string()) {
            fences.extend(table.split_whitespace().next());
        }
    }
    ensure!(fences == [format!("kube-vip-{instance}/eth0")], "{ruleset}");
    Ok(())
}

async fn await_api_with(segment: &BareSegment, instance: &str, mark: &str) -> Result<()> {
    let what = format!("{instance} to have the control-plane addresses");
    wait::answer(&what, SOON, || check_api_is_with(segment, instance, mark)).await?;
    await_reachable(segment, API).await
}

/// Gives the node an API server of its own.
fn open_api_server(segment: &BareSegment) -> Result<ApiUplink> {
    ApiUplink::open_at(segment, NODE, (Ipv4Addr::LOCALHOST, 6443).into(), segment.api.address())
}

/// Ends a process for the control plane as an update does. It leaves its addresses to the kernel only while it is healthy.
async fn end_in_order(segment: &mut BareSegment, place: &str) -> Result<()> {
    let process = segment.announcer(place)?;
    let is_healthy = |line: &str| line.contains("API server on this host is healthy").then_some(());
    process.line(0, is_healthy, "a healthy API server", SOON).await?;
    process.signal("TERM").await?;
    ensure!(process.ended(SOON).await?.success(), "{}", process.last_lines());
    Ok(())
}

#[tokio::test]
async fn control_plane_address_answers_after_services_are_added_and_taken_away() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _api_server = open_api_server(&segment)?;
    segment.start_announcer(NODE, &control_plane("false"))?;
    await_api_with(&segment, "cp", MARK_OF_CP).await?;

    end_in_order(&mut segment, NODE).await?;
    check_api_is_with(&segment, "cp", MARK_OF_CP).await?;
    segment.start_announcer(NODE, &control_plane("true"))?;
    await_api_with(&segment, "svc", MARK_OF_SVC).await?;

    // The fence of a killed process closes sooner than that of one that restarts.
    segment.announcer(NODE)?.kill().await?;
    wait::answer("the fence to close", SOON, || async {
        ensure!(answering(&segment, API[0]).await?.is_empty(), "it is open");
        Ok(())
    })
    .await?;
    segment.start_announcer(NODE, &control_plane("false"))?;
    await_api_with(&segment, "cp", MARK_OF_CP).await
}

#[tokio::test]
async fn renamed_daemon_set_takes_its_addresses_and_leaves_those_of_the_static_pod() -> Result<()> {
    const STATIC_POD: &str = "n1/cp";
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _api_server = open_api_server(&segment)?;
    segment.expose_with_echo("web", &WEB, segment.nodes()).await?;
    segment.start_announcer(STATIC_POD, &control_plane("false"))?;
    segment.start_announcer(NODE, &[("instance_name", "first")])?;
    await_api_with(&segment, "cp", MARK_OF_CP).await?;
    wait::answer("the port filter", SOON, || async {
        let filter = nft(&segment, NODE, "list table inet kube-vip.ports.a-first/all").await?;
        ensure!(WEB.iter().all(|address| filter.contains(&address.to_string())), "{filter}");
        Ok(())
    })
    .await?;

    // The port filter of a killed process lasts longer than this test.
    segment.announcer(STATIC_POD)?.signal("STOP").await?;
    segment.announcer(NODE)?.kill().await?;
    segment.start_announcer(NODE, &[("instance_name", "second")])?;
    await_reachable(&segment, WEB).await?;
    check_api_is_with(&segment, "cp", MARK_OF_CP).await?;
    segment.announcer(STATIC_POD)?.signal("CONT").await?;
    await_reachable(&segment, API).await?;

    end_in_order(&mut segment, STATIC_POD).await?;
    segment.announcer(NODE)?.kill().await?;
    segment.start_announcer(NODE, &[])?;
    let has_taken = |line: &str| line.contains("took VIPs from an ended process").then_some(());
    segment.announcer(NODE)?.line(0, has_taken, "that it has taken its addresses", SOON).await?;
    check_api_is_with(&segment, "cp", MARK_OF_CP).await?;
    await_reachable(&segment, WEB).await
}
