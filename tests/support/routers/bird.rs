//! BIRD 2: one daemon, asked by `birdc`, which answers in text alone.

use super::path::{Path, as_path, words};
use crate::process::{Running, run};
use crate::scratch::ScratchFolder;
use announcer_core::bgp::routes::family_of;
use announcer_core::model::bgp_peer::{DEFAULT_HOLD_TIME, PeerConfig, PeerName};
use anyhow::{Context, Result, ensure};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::net::IpAddr;
use tokio::process::Command;
use types::address::Family;
use types::bgp::peer_options::PeerDistance;

/// What it always needs: links.
const DEVICE: &str = "protocol device { scan time 1; }\n";
/// The kernel's table, with all paths of equal cost.
const KERNEL: &str = "protocol kernel { ipv4 { import none; export all; }; merge paths on; }
protocol kernel { ipv6 { import none; export all; }; merge paths on; }
";

pub(super) fn start(
    on: impl Fn(&str) -> Command,
    folder: &ScratchFolder,
    config: &str,
) -> Result<Running> {
    let device = if config.contains("protocol device") { "" } else { DEVICE };
    std::fs::write(folder.join("bird.conf"), format!("log stderr all;\n{device}{config}"))?;
    let mut command = on("setpriv");
    command.args(["--pdeathsig", "KILL", "--", "bird", "-f", "-c"]).arg(folder.join("bird.conf"));
    command.arg("-s").arg(folder.join("bird.ctl")).arg("-P").arg(folder.join("bird.pid"));
    Running::start(command).context("Debian package bird2")
}

/// The configuration for these peers.
pub(super) fn config(peers: &[PeerConfig]) -> Result<String> {
    let own = peers.first().context("a router without peers")?;
    let mut text = format!("{KERNEL}router id {};\n", own.router_id);
    for (peer, number) in peers.iter().zip(1..) {
        if let Some(bfd) = peer.options.bfd {
            let (receive, transmit) = (bfd.receive.as_millis(), bfd.transmit.as_millis());
            let pace = format!(
                "{{ min rx interval {receive} ms; min tx interval {transmit} ms; multiplier {}; }}",
                bfd.multiplier
            );
            writeln!(text, "protocol bfd {{ interface \"*\" {pace}; multihop {pace}; }}")?;
        }
        describe(&mut text, peer, number)?;
    }
    Ok(text)
}

fn describe(text: &mut String, peer: &PeerConfig, number: usize) -> Result<()> {
    let asn = peer.options.peer_as.map_or_else(|| "external".to_owned(), |asn| format!("as {asn}"));
    writeln!(text, "protocol bgp peer{number} {{\n  local as {};", peer.local_as)?;
    match &peer.name {
        PeerName::Address(address) => writeln!(text, "  neighbor {address} {asn};")?,
        // Whoever is there: its address is seen when it connects.
        PeerName::Interface(link) => {
            writeln!(text, "  neighbor range fe80::/10 {asn};\n  interface \"{link}\";")?;
        }
    }
    writeln!(text, "  hold time {};", peer.hold_time.unwrap_or(DEFAULT_HOLD_TIME).as_secs())?;
    writeln!(text, "  connect delay time 1; connect retry time 1; error wait time 1, 2;")?;
    if let Some(password) = &peer.options.password {
        writeln!(text, "  password \"{}\";", password.clear_text())?;
    }
    match peer.options.distance {
        PeerDistance::Direct => {}
        PeerDistance::Multihop(hops) => writeln!(text, "  multihop {hops};")?,
        PeerDistance::TtlSecurity(1) => writeln!(text, "  ttl security on;")?,
        PeerDistance::TtlSecurity(hops) => writeln!(text, "  multihop {hops}; ttl security on;")?,
    }
    if let Some(role) = peer.options.role {
        writeln!(text, "  local role {role}; require roles;")?;
    }
    if peer.options.bfd.is_some() {
        writeln!(text, "  bfd on;")?;
    }
    for family in &peer.families {
        writeln!(text, "  {} {{ import all; export none;", called(*family))?;
        if *family == Family::V4 {
            writeln!(text, "    extended next hop on;")?;
        }
        writeln!(text, "  }};")?;
    }
    writeln!(text, "}}")?;
    Ok(())
}

const fn called(family: Family) -> &'static str {
    match family {
        Family::V4 => "ipv4",
        Family::V6 => "ipv6",
    }
}

const fn table(family: Family) -> &'static str {
    match family {
        Family::V4 => "master4",
        Family::V6 => "master6",
    }
}

async fn ask(folder: &ScratchFolder, question: &str) -> Result<String> {
    let mut command = Command::new("birdc");
    command.arg("-s").arg(folder.join("bird.ctl")).args(question.split_whitespace());
    let ended = run(command).await?;
    // It fails where there is nothing to show.
    let answered = ended.status.success() || ended.stdout.contains("Network not found");
    ensure!(answered, "birdc to {question:?}: {}{}", ended.stdout, ended.stderr);
    Ok(ended.stdout)
}

pub(super) async fn prefixes(folder: &ScratchFolder, family: Family) -> Result<BTreeSet<IpNet>> {
    let answer = ask(folder, &format!("show route table {}", table(family))).await?;
    // A line of a route begins with its prefix; of further paths, with spaces.
    let firsts = answer.lines().filter_map(|line| line.split(' ').next());
    Ok(firsts.filter_map(|word| word.parse().ok()).collect())
}

/// `10 of 10 routes for 10 networks in table master4`
pub(super) async fn count(folder: &ScratchFolder, family: Family) -> Result<usize> {
    let answer = ask(folder, &format!("show route table {} count", table(family))).await?;
    let number = answer.lines().find_map(|line| line.split_once(" of ")?.0.trim().parse().ok());
    number.with_context(|| format!("BIRD counts {answer:?}"))
}

pub(super) async fn paths(folder: &ScratchFolder, prefix: IpNet) -> Result<Vec<Path>> {
    let table = table(family_of(&prefix));
    let answer = ask(folder, &format!("show route {prefix} table {table} all")).await?;
    // Each path begins with a line that tells its kind.
    answer.split("Type: BGP").skip(1).map(path).collect()
}

fn path(shown: &str) -> Result<Path> {
    let value = |name: &str| {
        let name = format!("BGP.{name}:");
        shown.lines().find_map(|line| line.trim().strip_prefix(&name)).unwrap_or_default().trim()
    };
    // (65000,100) (rt, 65000, 100)
    let communities = |name: &str| {
        let text = value(name).replace(", ", ":").replace(',', ":");
        text.replace(['(', ')'], "")
    };
    Ok(Path {
        next_hops: words::<IpAddr, _>(value("next_hop"))?,
        as_path: as_path(value("as_path"))?,
        med: words::<_, Vec<_>>(value("med"))?.first().copied(),
        local_preference: words::<_, Vec<_>>(value("local_pref"))?.first().copied(),
        communities: words(&communities("community"))?,
        extended_communities: words(&communities("ext_community"))?,
        large_communities: words(&communities("large_community"))?,
    })
}

pub(super) async fn bfd_is_up(folder: &ScratchFolder) -> Result<bool> {
    let sessions = ask(folder, "show bfd sessions").await?;
    Ok(sessions.lines().any(|line| line.split_whitespace().any(|word| word == "Up")))
}
