//! GoBGP: a daemon with an API, asked by `gobgp`.

use super::path::Path;
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use announcer_core::bgp::routes::family_of;
use announcer_core::model::bgp_peer::{DEFAULT_HOLD_TIME, PeerConfig, PeerName};
use anyhow::{Context, Result};
use ipnet::IpNet;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::process::Command;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::community::{Community, LargeCommunity};
use types::bgp::peer_options::PeerDistance;

pub(super) fn start(
    on: impl Fn(&str) -> Command,
    folder: &ScratchFolder,
    config: &str,
) -> Result<Running> {
    let file = folder.join("gobgpd.json");
    std::fs::write(&file, config)?;
    let mut command = on("setpriv");
    command
        .args(["--pdeathsig", "KILL", "--", "gobgpd", "--pprof-disable", "--config-type", "json"])
        .arg("--config-file")
        .arg(&file)
        .arg(format!("--api-hosts={}", socket(folder)));
    Running::start(command).context("Debian package gobgpd")
}

fn socket(folder: &ScratchFolder) -> String {
    format!("unix://{}", folder.join("gobgpd.sock").display())
}

/// The configuration for these peers.
pub(super) fn config(peers: &[PeerConfig]) -> Result<String> {
    let own = peers.first().context("a router without peers")?;
    let neighbors: Vec<_> = peers.iter().map(neighbor).collect();
    let config = json!({
        "global": {"config": {"as": own.local_as.0, "router-id": own.router_id.to_string(), "port": 179}},
        "neighbors": neighbors,
    });
    Ok(config.to_string())
}

fn neighbor(peer: &PeerConfig) -> Value {
    let mut config = json!({"peer-as": peer.options.peer_as.map(|asn| asn.0)});
    match &peer.name {
        PeerName::Address(address) => config["neighbor-address"] = json!(address),
        PeerName::Interface(link) => config["neighbor-interface"] = json!(link),
    }
    if let Some(password) = &peer.options.password {
        config["auth-password"] = json!(password.clear_text());
    }
    let families = peer.families.iter().map(|family| {
        json!({
            "config": {"afi-safi-name": format!("{}-unicast", called(*family))},
            "mp-graceful-restart": {"config": {"enabled": true}},
        })
    });
    let families: Vec<_> = families.collect();
    let (multihop, security) = match peer.options.distance {
        PeerDistance::Direct => (json!({}), json!({})),
        PeerDistance::Multihop(hops) => (json!({"enabled": true, "multihop-ttl": hops}), json!({})),
        PeerDistance::TtlSecurity(hops) => {
            (json!({}), json!({"enabled": true, "ttl-min": 255 - (hops - 1)}))
        }
    };
    let pace = json!({
        "hold-time": peer.hold_time.unwrap_or(DEFAULT_HOLD_TIME).as_secs(),
        "keepalive-interval": peer.keepalive.as_secs(),
        "connect-retry": 1,
        "idle-hold-time-after-reset": 1,
    });
    json!({
        "config": config,
        "timers": {"config": pace},
        "ebgp-multihop": {"config": multihop},
        "ttl-security": {"config": security},
        "graceful-restart": {"config": {"enabled": true, "restart-time": 20}},
        "afi-safis": families,
    })
}

const fn called(family: Family) -> &'static str {
    match family {
        Family::V4 => "ipv4",
        Family::V6 => "ipv6",
    }
}

pub(super) async fn ask(folder: &ScratchFolder, words: &[&str]) -> Result<String> {
    let mut command = Command::new("gobgp");
    command.args(["--target", &socket(folder)]).args(words);
    output(command).await
}

/// Its table, or what it has of one prefix: paths by prefix.
async fn table(folder: &ScratchFolder, family: Family, prefix: Option<IpNet>) -> Result<Value> {
    let prefix = prefix.map(|prefix| prefix.to_string());
    let mut words = vec!["--json", "global", "rib", "-a", called(family)];
    words.extend(prefix.as_deref());
    let answer = ask(folder, &words).await?;
    serde_json::from_str(&answer).with_context(|| format!("gobgp says {answer}"))
}

pub(super) async fn prefixes(folder: &ScratchFolder, family: Family) -> Result<BTreeSet<IpNet>> {
    let table = table(folder, family, None).await?;
    let prefixes = table.as_object().into_iter().flatten();
    prefixes.map(|(prefix, _)| Ok(prefix.parse()?)).collect()
}

pub(super) async fn paths(folder: &ScratchFolder, prefix: IpNet) -> Result<Vec<Path>> {
    let table = table(folder, family_of(&prefix), Some(prefix)).await?;
    table[prefix.to_string()].as_array().into_iter().flatten().map(path).collect()
}

/// Attributes stand under the numbers that IANA gave them.
fn path(path: &Value) -> Result<Path> {
    let mut read = Path::default();
    for attribute in path["attrs"].as_array().context("a path has no attributes")? {
        let number =
            |key: &str| attribute[key].as_u64().and_then(|value| u32::try_from(value).ok());
        let all = |key: &str| attribute[key].as_array().into_iter().flatten();
        match attribute["type"].as_u64() {
            Some(2) => {
                let segments = all("as_paths").filter_map(|segment| segment["asns"].as_array());
                let numbers = segments.flatten().filter_map(Value::as_u64);
                read.as_path = numbers
                    .map(|number| Ok(AsNumber(number.try_into()?)))
                    .collect::<Result<_>>()?;
            }
            Some(3 | 14) => {
                let hop = attribute["nexthop"].as_str().context("a next hop without address")?;
                read.next_hops.insert(hop.parse()?);
            }
            Some(4) => read.med = number("metric"),
            Some(5) => read.local_preference = number("value"),
            Some(8) => {
                let numbers = all("communities").filter_map(Value::as_u64);
                read.communities = numbers
                    .map(|number| Ok(Community(number.try_into()?)))
                    .collect::<Result<_>>()?;
            }
            Some(16) => {
                read.extended_communities = all("value").map(extended).collect::<Result<_>>()?
            }
            Some(32) => read.large_communities = all("value").map(large).collect::<Result<_>>()?,
            _ => {}
        }
    }
    Ok(read)
}

fn extended(community: &Value) -> Result<types::bgp::community::ExtendedCommunity> {
    let kind = if community["subtype"] == 2 { "rt" } else { "soo" };
    let value = community["value"].as_str().context("an extended community without value")?;
    Ok(format!("{kind}:{value}").parse()?)
}

fn large(community: &Value) -> Result<LargeCommunity> {
    let part = |key: &str| Ok::<_, anyhow::Error>(community[key].as_u64().unwrap_or(0).try_into()?);
    Ok(LargeCommunity([part("ASN")?, part("LocalData1")?, part("LocalData2")?]))
}
