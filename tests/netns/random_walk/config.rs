//! The ConfigMap as the administrator means it, and what it says about an address by the manual.

use super::network::RouterName;
use ipnet::{IpAddrRange, Ipv4AddrRange, Ipv6AddrRange};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::IpAddr;

pub(super) const GLOBAL_KEY: &str = "range-global";

/// Label selectors of the form `key=value`. One of them has to match.
pub(super) type Selectors = &'static [&'static str];

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Pool {
    pub(super) addresses: &'static str,
    pub(super) auto_assign: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) services: Option<Selectors>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) announce: Option<Mode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) nodes: Option<Selectors>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) preferred_nodes: Option<Selectors>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) peers: Option<&'static [RouterName]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) interface: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gateway: Option<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Mode {
    Layer2,
    Bgp,
    Both,
    None,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Peer {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) nodes: Option<Selectors>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) communities: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hold_time: Option<u16>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Config {
    pub(super) global: &'static str,
    /// By their names, without `pool-`.
    pub(super) pools: BTreeMap<String, Pool>,
    pub(super) peers: BTreeMap<RouterName, Peer>,
}

impl Pool {
    pub(super) const fn says_where_or_how(&self) -> bool {
        self.announce.is_some()
            || self.nodes.is_some()
            || self.preferred_nodes.is_some()
            || self.peers.is_some()
            || self.interface.is_some()
            || self.gateway.is_some()
    }

    pub(super) fn mode(&self) -> Mode {
        self.announce.unwrap_or(Mode::Layer2)
    }

    pub(super) fn is_layer2(&self) -> bool {
        matches!(self.mode(), Mode::Layer2 | Mode::Both)
    }

    pub(super) fn gateways(&self) -> Vec<IpAddr> {
        let entries = self.gateway.unwrap_or_default().split(',');
        entries.filter_map(|entry| entry.split_once('/')?.0.trim().parse().ok()).collect()
    }
}

impl Config {
    /// Returns the `data` of the ConfigMap. JSON is YAML, too.
    pub(super) fn data(&self) -> BTreeMap<String, String> {
        let mut data = BTreeMap::new();
        if !self.global.is_empty() {
            data.insert(GLOBAL_KEY.to_owned(), self.global.to_owned());
        }
        for (name, pool) in &self.pools {
            data.insert(format!("pool-{name}"), json!(pool).to_string());
        }
        for (router, peer) in &self.peers {
            let mut fields = json!({"address": router.address(), "as": 65_000, "local-as": 65_001});
            tests::cluster::merge(&mut fields, &json!(peer));
            data.insert(format!("peer-{}", router.peer()), fields.to_string());
        }
        data
    }

    /// Returns the name of the pool that has `address`, or [`GLOBAL_KEY`].
    pub(super) fn pool_of(&self, address: IpAddr) -> Option<&str> {
        let named = self.pools.iter().find(|(_, pool)| expand(pool.addresses).contains(&address));
        if let Some((name, _)) = named {
            return Some(name);
        }
        expand(self.global).contains(&address).then_some(GLOBAL_KEY)
    }

    /// The same, but only a pool with announcement fields.
    pub(super) fn announcing_pool_of(&self, address: IpAddr) -> Option<&str> {
        let name = self.pool_of(address)?;
        self.pools.get(name)?.says_where_or_how().then_some(name)
    }

    /// Returns the addresses of a pool, or of [`GLOBAL_KEY`].
    pub(super) fn addresses_of(&self, name: &str) -> Vec<IpAddr> {
        let text = self.pools.get(name).map_or(self.global, |pool| pool.addresses);
        let mut addresses = expand(text);
        addresses.retain(|address| self.pool_of(*address) == Some(name));
        addresses
    }

    /// Returns the peers that get the routes of `pool`.
    pub(super) fn peers_of(&self, pool: &Pool) -> BTreeMap<RouterName, &Peer> {
        let is_routed = matches!(pool.mode(), Mode::Bgp | Mode::Both);
        let is_named = |router| pool.peers.is_none_or(|names| names.contains(router));
        let peers = self.peers.iter().filter(|(router, _)| is_routed && is_named(*router));
        peers.map(|(router, peer)| (*router, peer)).collect()
    }
}

/// Returns whether `selectors` select an object with `labels`. Without selectors all are selected.
pub(super) fn selects(selectors: Option<Selectors>, labels: &BTreeMap<&str, &str>) -> bool {
    let has = |(key, value)| labels.get(key) == Some(&value);
    selectors.is_none_or(|list| list.iter().filter_map(|text| text.split_once('=')).any(has))
}

/// Returns each address of a list of ranges and single addresses.
pub(super) fn expand(text: &str) -> Vec<IpAddr> {
    text.split(',').filter_map(parse_range).flatten().collect()
}

fn parse_range(text: &str) -> Option<IpAddrRange> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse().ok()?, last.parse().ok()?) {
        (IpAddr::V4(first), IpAddr::V4(last)) => Some(Ipv4AddrRange::new(first, last).into()),
        (IpAddr::V6(first), IpAddr::V6(last)) => Some(Ipv6AddrRange::new(first, last).into()),
        _ => None,
    }
}
