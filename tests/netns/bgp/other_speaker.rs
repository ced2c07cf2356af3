//! Other programs on the node connect to the same router: BIRD, as a network plugin does, a second kube-vip, and checks of the port.

use super::fixture::{await_not_ready, one, told};
use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use std::net::{IpAddr, Ipv4Addr};
use tests::process::run;
use tests::routed_segment::ROUTER;
use tests::routed_segment::{RoutedSegment, VIP, start_frr};
use tests::routers::{Program, Router};

const POD: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 244, 1, 2));
const HINT: &str = "use the routing table mode";

async fn start_plugin(lab: &RoutedSegment) -> Result<Router> {
    let config = format!(
        "protocol static {{ ipv4; route {POD}/32 blackhole; }}
         protocol bgp {{ local as 65001; neighbor 198.18.0.1 as 65000; graceful restart; debug {{ states }};
           connect delay time 1; connect retry time 1; error wait time 1, 2; ipv4 {{ import none; export all; }}; }}"
    );
    Router::configured(Program::Bird, |program| lab.segment.on("n1", program), &config).await
}

#[tokio::test]
async fn earlier_session_of_another_program_stays_and_is_named() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    let web = lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    let mut plugin = start_plugin(&lab).await?;
    lab.await_next_hops(POD, 1).await?;
    let before = plugin.process().lines();

    lab.start("n1")?;
    await_not_ready(&web, HINT).await?;
    let doctor = run(lab.segment.subcommand("n1", "doctor", &[])?).await?.stdout;
    ensure!(Vec::from_iter(doctor.split_whitespace()).join(" ").contains(HINT), "{doctor}");
    assert_eq!(plugin.process().lines(), before);
    Ok(())
}

async fn ensure_later_program_gets_the_session(restart_time: &str) -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let router = start_frr(&lab.segment, "").await?;
    lab.set("bgp_graceful_restart_time", restart_time);
    lab.start("n1")?;
    lab.await_log("n1", "BGP session established").await?;

    let _plugin = start_plugin(&lab).await?;
    lab.await_log("n1", HINT).await?;
    told(&router, &POD.to_string(), one).await?;
    Ok(())
}

#[tokio::test]
async fn later_program_gets_the_session_that_the_router_has_ended_for_it() -> Result<()> {
    ensure_later_program_gets_the_session("30").await
}

/// Without graceful restart the router keeps our session.
#[tokio::test]
async fn later_program_gets_the_session_although_the_router_refuses_it() -> Result<()> {
    ensure_later_program_gets_the_session("0").await
}

#[tokio::test]
async fn checks_of_the_routers_port_cost_no_route() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    lab.start("n1")?;
    lab.await_next_hops(VIP, 1).await?;
    let curl = "curl -s --noproxy '*' -m 2 198.18.0.1:179 >/dev/null || true";
    let telnet = "bash -c 'exec 3</dev/tcp/198.18.0.1/179 && sleep 3'";
    for check in [telnet, curl, curl] {
        let seen = lab.segment.announcer("n1")?.lines().len();
        shell(&lab.segment, "n1", check).await?;
        let route = shell(&lab.segment, ROUTER, &format!("ip route show {VIP}")).await?;
        ensure!(route.contains("via"), "no route after {check}");
        // FRR ends our session for any new connection.
        let is_established = |line: &str| line.contains("BGP session established").then_some(());
        lab.segment
            .announcer("n1")?
            .line(seen, is_established, "the next session", tests::cluster::LATER)
            .await?;
    }
    let log = lab.segment.announcer("n1")?.lines().concat();
    ensure!(!log.contains(HINT), "{log}");
    Ok(())
}

#[tokio::test]
async fn process_of_the_control_plane_gets_the_session_in_either_order() -> Result<()> {
    for order in [["n1", "n1/cp"], ["n1/cp", "n1"]] {
        let mut lab = RoutedSegment::make(1).await?;
        let service = "192.0.2.8".parse()?;
        lab.segment.expose("web", &[service], lab.segment.nodes()).await?;
        let _router = start_frr(&lab.segment, "").await?;
        let for_services = lab.settings.clone();
        for place in order {
            lab.settings.clone_from(&for_services);
            if place == "n1/cp" {
                lab.set_control_plane();
                lab.set("svc_enable", "true");
            }
            lab.start(place)?;
            lab.await_next_hops(service, 1).await?;
        }
        lab.await_log("n1", HINT).await?;
        lab.await_next_hops(VIP, 1).await?;
        lab.await_next_hops(service, 1).await?;
        let log = lab.segment.announcer("n1/cp")?.lines().concat();
        ensure!(!log.contains(HINT), "{log}");
    }
    Ok(())
}

#[tokio::test]
async fn patch_of_the_guide_keeps_the_daemonset_off_control_planes() -> Result<()> {
    let guide = include_str!("../../../docs/guides/bgp-flags.md");
    let command = guide.lines().find(|line| line.contains("patch daemonset")).unwrap_or_default();
    let patch = command.split('\'').nth(1).unwrap_or_default();
    let api = tests::api_server::Bare::start_own().await?;
    api.apply(&tests::local::root().join("manifests/announcer.yaml")).await?;
    let ended = run(api.kubectl(&[
        "-n=kube-system",
        "patch",
        "daemonset/kube-vip-ds",
        "-p",
        patch,
        "-o=jsonpath={..nodeSelectorTerms..operator}",
    ]))
    .await?;
    ensure!(ended.stdout == "DoesNotExist", "{ended:?}");
    Ok(())
}
