//! FRR: daemons that talk to each other and to `vtysh` through sockets in one folder.

use super::path::{Path, as_path, words};
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use announcer_core::bgp::routes::family_of;
use announcer_core::model::bgp_peer::{DEFAULT_HOLD_TIME, PeerConfig, PeerName};
use anyhow::{Context, Result};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt::Write;
use tokio::process::Command;
use types::address::Family;
use types::bgp::peer_options::PeerDistance;

/// Starts zebra and `daemons`. Each takes what it understands of `config`, and says what it does not.
///
/// # Errors
/// The folder cannot be written, or the process does not start.
pub fn start_daemons(
    on: impl Fn(&str) -> Command,
    folder: &ScratchFolder,
    config: &str,
    daemons: &[&str],
) -> Result<Running> {
    std::fs::write(folder.join("frr.conf"), config)?;
    let mut command = on("setpriv");
    command
        .args(["--pdeathsig", "KILL", "--", "env", "--chdir"])
        .arg(folder.path())
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/setup/isolated.sh"))
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/support/routers/frr.sh"))
        .args(daemons);
    Running::start(command)
}

/// Starts a router, with BFD if `config` asks for it.
pub(super) fn start(
    on: impl Fn(&str) -> Command,
    folder: &ScratchFolder,
    config: &str,
) -> Result<Running> {
    let bfd = config.lines().any(|line| line.contains(" bfd "));
    start_daemons(on, folder, config, if bfd { &["bfdd", "bgpd"] } else { &["bgpd"] })
}

/// The configuration for these peers.
pub(super) fn config(peers: &[PeerConfig]) -> Result<String> {
    let own = peers.first().context("a router without peers")?;
    let mut text = format!(
        "hostname frr\nrouter bgp {}\n bgp router-id {}\n no bgp ebgp-requires-policy\n \
         no bgp default ipv4-unicast\n bgp bestpath as-path multipath-relax\n",
        own.local_as, own.router_id
    );
    for peer in peers {
        describe(&mut text, peer)?;
    }
    for (family, words) in [(Family::V4, "ipv4 unicast"), (Family::V6, "ipv6 unicast")] {
        writeln!(text, " address-family {words}")?;
        for peer in peers.iter().filter(|peer| peer.families.contains(&family)) {
            writeln!(text, "  neighbor {} activate", peer.name)?;
        }
        writeln!(text, " exit-address-family")?;
    }
    Ok(text)
}

fn describe(text: &mut String, peer: &PeerConfig) -> Result<()> {
    let asn = peer.options.peer_as.map_or_else(|| "external".to_owned(), |asn| asn.to_string());
    let interface = if matches!(peer.name, PeerName::Interface(_)) { "interface " } else { "" };
    let mut say = |words: &str| writeln!(text, " neighbor {} {words}", peer.name);
    say(&format!("{interface}remote-as {asn}"))?;
    say(&format!(
        "timers {} {}",
        peer.keepalive.as_secs(),
        peer.hold_time.unwrap_or(DEFAULT_HOLD_TIME).as_secs()
    ))?;
    say("timers connect 1")?;
    say("capability extended-nexthop")?;
    if let Some(password) = &peer.options.password {
        say(&format!("password {}", password.clear_text()))?;
    }
    match peer.options.distance {
        PeerDistance::Direct => {}
        PeerDistance::Multihop(hops) => say(&format!("ebgp-multihop {hops}"))?,
        PeerDistance::TtlSecurity(hops) => say(&format!("ttl-security hops {hops}"))?,
    }
    if let Some(role) = peer.options.role {
        say(&format!("local-role {role} strict-mode"))?;
    }
    if let Some(bfd) = peer.options.bfd {
        let (receive, transmit) = (bfd.receive.as_millis(), bfd.transmit.as_millis());
        say(&format!("bfd {} {receive} {transmit}", bfd.multiplier))?;
    }
    Ok(())
}

/// What `vtysh` prints as JSON.
async fn ask(folder: &ScratchFolder, question: &str) -> Result<Value> {
    let mut command = Command::new("vtysh");
    command.arg("--vty_socket").arg(folder.path()).args(["-c", question]);
    let answer = output(command).await?;
    serde_json::from_str(&answer).with_context(|| format!("vtysh to {question:?}: {answer}"))
}

const fn called(family: Family) -> &'static str {
    match family {
        Family::V4 => "ipv4",
        Family::V6 => "ipv6",
    }
}

pub(super) async fn prefixes(folder: &ScratchFolder, family: Family) -> Result<BTreeSet<IpNet>> {
    let table = ask(folder, &format!("show bgp {} unicast json", called(family))).await?;
    let routes = table["routes"].as_object().context("FRR's table has no routes")?;
    routes.keys().map(|prefix| Ok(prefix.parse()?)).collect()
}

pub(super) async fn paths(folder: &ScratchFolder, prefix: IpNet) -> Result<Vec<Path>> {
    let question = format!("show bgp {} unicast {prefix} json", called(family_of(&prefix)));
    let entry = ask(folder, &question).await?;
    entry["paths"].as_array().into_iter().flatten().map(path).collect()
}

fn path(path: &Value) -> Result<Path> {
    let text = |key: &str| path[key]["string"].as_str().unwrap_or_default().to_lowercase();
    let next_hops = path["nexthops"].as_array().context("a path has no next hops")?;
    let next_hops = next_hops.iter().map(|hop| Ok(hop["ip"].as_str().unwrap_or("").parse()?));
    Ok(Path {
        next_hops: next_hops.collect::<Result<_>>()?,
        as_path: as_path(&text("aspath"))?,
        med: path["metric"].as_u64().map(u32::try_from).transpose()?,
        local_preference: path["locPrf"].as_u64().map(u32::try_from).transpose()?,
        communities: words(&text("community"))?,
        extended_communities: words(&text("extendedCommunity"))?,
        large_communities: words(&text("largeCommunity"))?,
    })
}

pub(super) async fn bfd_is_up(folder: &ScratchFolder) -> Result<bool> {
    // FRR 10 heeds a failure only if it is later than the start of the BGP session, and counts whole seconds (FRRouting/frr 17344).
    let neighbors = ask(folder, "show bgp neighbors json").await?;
    let is_new = |neighbor: &Value| neighbor["bgpTimerUpMsec"] == 0;
    if neighbors.as_object().is_some_and(|neighbors| neighbors.values().any(is_new)) {
        return Ok(false);
    }
    let peers = ask(folder, "show bfd peers json").await?;
    let mut peers = peers.as_array().into_iter().flatten();
    Ok(peers.any(|peer| peer["status"] == "up"))
}
