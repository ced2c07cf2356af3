//! What Warnings and `doctor` say in the network of a home: a router that deprecates its prefix,
//! nodes with a /128, a lost default route, and Wi-Fi beside the cable.

use crate::dhcp::fixture::shell;
use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde::Deserialize;
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::ipv6_router::{Ipv6Router, Prefix};
use tests::l2_cluster::BareSegment;
use tests::process::run;
use tests::segment::address_history::only_holder;
use tests::segment::echo_clients::{connect, round_trip};
use tests::segment::reachability::Reach;
use types::annotations::PROBLEM;

const OLD: &str = "2001:db8:a::";
const NEW: &str = "2001:db8:b::";

fn vip_in(prefix: &str) -> Result<IpAddr> {
    Ok(format!("{prefix}100").parse()?)
}

#[derive(Debug, Deserialize)]
struct Finding {
    level: String,
    check: String,
    #[serde(default)]
    remedy: String,
    addresses: Vec<IpAddr>,
}

#[derive(Deserialize)]
struct Report {
    findings: Vec<Finding>,
}

/// Returns the problems that `doctor` on `node` finds with one of these `checks`.
async fn problems(segment: &BareSegment, node: &str, checks: &[&str]) -> Result<Vec<Finding>> {
    let mut command = segment.subcommand(node, "doctor", &[])?;
    command.args(["-o", "json"]);
    let ended = run(command).await?;
    let report: Report =
        serde_json::from_str(&ended.stdout).with_context(|| format!("{ended:?}"))?;
    let mut findings = report.findings;
    findings.retain(|finding| finding.level != "ok" && checks.contains(&finding.check.as_str()));
    Ok(findings)
}

/// Returns the one problem among `checks`, which has to be about `vip`.
async fn only_problem(
    segment: &BareSegment,
    node: &str,
    checks: &[&str],
    vip: IpAddr,
) -> Result<Finding> {
    let mut found = problems(segment, node, checks).await?;
    ensure!(found.len() == 1 && found.iter().all(|it| it.addresses == [vip]), "{found:#?}");
    found.pop().context("no finding")
}

async fn ensure_no_problem(segment: &BareSegment, node: &str, checks: &[&str]) -> Result<()> {
    let found = problems(segment, node, checks).await?;
    ensure!(found.is_empty(), "{found:#?}");
    Ok(())
}

/// Runs the `sysctl` command that `finding` advises on `node`.
async fn follow_remedy(segment: &BareSegment, node: &str, finding: &Finding) -> Result<()> {
    let (_, rest) = finding.remedy.split_once("sysctl -w ").context("it names no command")?;
    let setting = rest.split([' ', ',']).next().context("it names no setting")?;
    shell(segment, node, &format!("sysctl -w {setting}")).await.map(drop)
}

#[tokio::test]
async fn deprecated_prefix_warns_and_withdraws_nothing() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    shell(&segment, "n1", "sysctl -qw net.ipv6.conf.eth0.use_tempaddr=2").await?;
    let mut router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
    let old_privacy_address =
        format!("address add {OLD}7/64 dev eth0 valid_lft 900 preferred_lft 0\n");
    segment.ip("n1", &old_privacy_address).await?;
    segment.start_announcers(&[])?;
    let vips = [ipv4(100), vip_in(OLD)?];
    let web = segment.expose_with_echo("web", &vips, segment.nodes()).await?;
    web.addresses_within(LATER).await?;
    web.await_no_problem(LATER).await?;
    ensure_no_problem(&segment, "n1", &["subnet", "prefix"]).await?;
    let mut streams = Vec::new();
    for vip in vips {
        streams
            .push(wait::answer("a connection", LATER, || connect(&segment, "client", vip)).await?);
    }

    router.advertise(&[Prefix::deprecated(OLD), Prefix::preferred(NEW)]).await?;
    let problem = web.becomes("a problem", LATER, |now| now.annotations().get(PROBLEM).cloned());
    let problem = problem.await?;
    ensure!(problem.contains("PrefixDeprecated") && problem.contains(OLD), "{problem}");
    let finding = only_problem(&segment, "n1", &["subnet", "prefix"], vip_in(OLD)?).await?;
    ensure!(finding.check == "prefix" && finding.level == "warning", "{finding:?}");
    for stream in &mut streams {
        round_trip(stream).await?;
    }
    ensure!(web.addresses().await? == vips, "the status has changed");

    // The router had only lost its uplink.
    router.advertise(&[Prefix::preferred(OLD)]).await?;
    web.await_no_problem(LATER).await?;
    for stream in &mut streams {
        round_trip(stream).await?;
    }
    Ok(())
}

#[tokio::test]
async fn node_with_a_host_address_knows_its_prefix_by_the_route() -> Result<()> {
    const BY_HAND: &str = "2001:db8:c::";
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let prefixes = [Prefix::preferred(OLD).without_slaac()];
    let _router = Ipv6Router::start(&segment, &prefixes).await?;
    let addresses = format!(
        "address add {OLD}1000/128 dev eth0 valid_lft 900 preferred_lft 900\n\
         address add {BY_HAND}1/64 dev eth0 preferred_lft 0\n"
    );
    segment.ip("n1", &addresses).await?;
    segment.start_announcers(&[])?;
    let outside = segment.expose_with_echo("outside", &[vip_in(NEW)?], segment.nodes()).await?;
    for (name, prefix) in [("by-route", OLD), ("by-permanent-address", BY_HAND)] {
        let service = segment.expose_with_echo(name, &[vip_in(prefix)?], segment.nodes()).await?;
        service.addresses_within(LATER).await?;
        service.await_no_problem(LATER).await?;
    }
    Reach::ping(&segment, vip_in(OLD)?)?.first_answer(LATER).await?;
    outside.event("OutsideSubnets", LATER).await?;
    only_problem(&segment, "n1", &["subnet", "prefix"], vip_in(NEW)?).await?;

    segment.ip("n1", &format!("route add {NEW}/64 dev eth0\n")).await?;
    outside.await_no_problem(LATER).await
}

#[tokio::test]
async fn doctor_names_the_default_route_that_forwarding_has_removed() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.add_beyond("far").await?;
    shell(&segment, "n1", "ip -6 route flush exact ::/0").await?;
    let _router = Ipv6Router::start(&segment, &[Prefix::preferred(OLD)]).await?;
    let forward = "sysctl -qw net.ipv6.conf.eth0.accept_ra=1 net.ipv6.conf.all.forwarding=1";
    shell(&segment, "n1", forward).await?;
    segment.start_announcers(&[])?;
    let vip = vip_in(OLD)?;
    segment.expose_with_echo("web", &[vip], segment.nodes()).await?;
    Reach::ping(&segment, vip)?.first_answer(LATER).await?;
    let way_back = shell(&segment, "n1", "ip -6 route get fd98:19:1::2").await;
    ensure!(way_back.is_err(), "the node can answer the far client: {way_back:?}");

    let finding = only_problem(&segment, "n1", &["defaultRoute"], vip).await?;
    follow_remedy(&segment, "n1", &finding).await?;
    Reach::ping_from(&segment, "far", vip)?.first_answer(LATER).await?;
    ensure_no_problem(&segment, "n1", &["defaultRoute"]).await
}

#[tokio::test]
async fn doctor_names_the_second_interface_of_the_owner_and_still_finds_a_conflict() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    for (node, number) in [("n1", 21), ("n2", 22)] {
        let namespace = segment.namespace(node);
        let port = format!(
            "link add wifi-{node} type veth peer name wlan0 netns {namespace}\nlink set wifi-{node} master br0 up\n"
        );
        segment.ip("lan", &port).await?;
        shell(
            &segment,
            node,
            "sysctl -qw net.ipv4.conf.all.rp_filter=2 net.ipv4.conf.all.arp_ignore=0",
        )
        .await?;
        let address =
            format!("link set wlan0 up\naddress add {}/24 dev wlan0 metric 600\n", ipv4(number));
        segment.ip(node, &address).await?;
    }
    segment.start_announcers(&[])?;
    let vip = ipv4(100);
    segment.expose_with_echo("web", &[vip], segment.nodes()).await?.addresses_within(LATER).await?;
    segment.settled().await?;
    let owner = only_holder(&segment, vip).await?;
    let standby = if owner == "n1" { "n2" } else { "n1" };

    let finding = only_problem(&segment, standby, &["conflict"], vip).await?;
    ensure!(finding.remedy.contains("second interface"), "{finding:?}");
    follow_remedy(&segment, &owner, &finding).await?;
    ensure_no_problem(&segment, standby, &["conflict"]).await?;
    round_trip(&mut connect(&segment, "client", vip).await?).await?;

    segment.ip("judge", &format!("address add {vip}/32 dev eth0\n")).await?;
    let conflict = only_problem(&segment, standby, &["conflict"], vip).await?;
    ensure!(conflict.level == "fails" && conflict.remedy.contains("find the host"), "{conflict:?}");
    Ok(())
}
