//! The Services, and what the kernels of nodes and routers have, at one moment. No program is asked
//! for its own opinion.

use super::cluster::Cluster;
use super::config::Pool;
use super::network::{RouterName, is_vip};
use super::objects::{Manifest, Nodes, Objects};
use crate::dhcp::fixture::shell;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Event, Service};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use tests::cluster::service::{allocated, reported};
use tests::e2e_hosts::{NODES, number_of};
use tests::l2_cluster::objects::NAMESPACE;
use types::annotations::{ANNOUNCED_BY_POOL, REFUSED_ADDRESSES};

const POOL_CONDITION: &str = "kube-vip.io/Pool";
const SHOW_NODE: &str =
    "ip -oneline address; ip -4 route show table all; ip -6 route show table all";
const SHOW_ROUTES: &str =
    "ip -4 -oneline route show proto bird; ip -6 -oneline route show proto bird";

#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) objects: Objects,
    /// Those of type LoadBalancer.
    pub(super) services: Vec<SeenService>,
    /// Those of another type, and those that should be gone.
    pub(super) other_services: Vec<Service>,
    /// The nodes and interfaces that have an address.
    pub(super) holders: BTreeMap<IpAddr, Vec<(&'static str, String)>>,
    pub(super) next_hops: BTreeMap<(RouterName, IpAddr), Nodes>,
    /// The gateways in the routing tables of kube-vip, by node.
    pub(super) gateways: BTreeMap<&'static str, BTreeSet<IpAddr>>,
}

#[derive(Debug)]
pub(super) struct SeenService {
    pub(super) name: String,
    pub(super) manifest: Manifest,
    pub(super) object: Service,
    /// The addresses in its annotation.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) status: Vec<IpAddr>,
    /// The reasons of its Warning Events.
    pub(super) warnings: BTreeSet<String>,
}

/// What says where and how a Service is announced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decider {
    Settings,
    Pool(String),
    /// No node announces it.
    Nothing,
}

impl SeenService {
    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        self.object.annotations().get(key).map(String::as_str)
    }

    pub(super) fn addresses_in(&self, key: &str) -> Vec<IpAddr> {
        self.annotation(key).unwrap_or_default().split(',').flat_map(str::parse).collect()
    }

    pub(super) fn address_in_spec(&self) -> Option<IpAddr> {
        self.object.spec.as_ref()?.load_balancer_ip.as_ref()?.parse().ok()
    }

    /// Returns what follows the last colon in the message of a condition.
    pub(super) fn condition(&self, kind: &str) -> Option<&str> {
        let conditions = self.object.status.as_ref()?.conditions.as_ref()?;
        let condition = conditions.iter().find(|condition| condition.type_ == kind)?;
        Some(condition.message.rsplit_once(": ")?.1)
    }

    pub(super) fn has_right_status(&self) -> bool {
        BTreeSet::from_iter(&self.status) == BTreeSet::from_iter(&self.addresses)
    }

    pub(super) fn shares_with(&self, other: &Self) -> bool {
        self.name != other.name && self.addresses.iter().any(|ip| other.addresses.contains(ip))
    }

    /// Returns the pool that the status names, with those of its addresses that are still there.
    fn pool_record(&self) -> Option<(&str, Vec<IpAddr>)> {
        let (pool, list) = self.condition(POOL_CONDITION)?.split_once('=')?;
        let recorded = list.split(',').flat_map(str::parse);
        Some((pool, recorded.filter(|address| self.status.contains(address)).collect()))
    }
}

impl Snapshot {
    pub(super) async fn take(cluster: &Cluster) -> Result<Self> {
        let mut snapshot = Self {
            objects: cluster.objects.clone(),
            services: Vec::new(),
            other_services: Vec::new(),
            holders: BTreeMap::new(),
            next_hops: BTreeMap::new(),
            gateways: BTreeMap::new(),
        };
        snapshot.read_services(cluster).await?;
        for node in NODES {
            snapshot.read_node(node, &shell(&cluster.segment, node, SHOW_NODE).await?);
        }
        for router in RouterName::ALL {
            snapshot
                .read_routes(router, &shell(&cluster.segment, router.host(), SHOW_ROUTES).await?)?;
        }
        Ok(snapshot)
    }

    async fn read_services(&mut self, cluster: &Cluster) -> Result<()> {
        let api = &cluster.segment.api;
        let events: Api<Event> = Api::namespaced(api.client.clone(), NAMESPACE);
        let events = events.list(&ListParams::default().fields("type=Warning")).await?.items;
        let others = ListParams::default().fields("metadata.name!=kubernetes");
        for mut object in api.services(NAMESPACE).list(&others).await? {
            object.metadata.managed_fields = None;
            let name = object.name_any();
            let manifest = self.objects.services.get(&name);
            let Some(manifest) = manifest.filter(|manifest| manifest.is_load_balancer) else {
                self.other_services.push(object);
                continue;
            };
            let own = events.iter().filter(|event| event.involved_object.uid == object.uid());
            self.services.push(SeenService {
                name,
                manifest: manifest.clone(),
                addresses: allocated(&object),
                status: reported(&object),
                warnings: own.filter_map(|event| event.reason.clone()).collect(),
                object,
            });
        }
        Ok(())
    }

    fn read_node(&mut self, node: &'static str, shown: &str) {
        let gateways = self.gateways.entry(node).or_default();
        for line in shown.lines() {
            match line.split_whitespace().collect::<Vec<_>>().as_slice() {
                [_, interface, "inet" | "inet6", prefix, ..] => {
                    if let Some(address) = parse_vip(prefix) {
                        self.holders
                            .entry(address)
                            .or_default()
                            .push((node, (*interface).to_owned()));
                    }
                }
                ["default", "via", gateway, "dev", _, "table", table, ..]
                    if table.starts_with("2119") =>
                {
                    gateways.extend(gateway.parse::<IpAddr>());
                }
                _ => {}
            }
        }
    }

    fn read_routes(&mut self, router: RouterName, shown: &str) -> Result<()> {
        for line in shown.lines() {
            let prefix = line.split(' ').next().unwrap_or_default();
            let address = parse_vip(prefix).with_context(|| format!("an unknown route: {line}"))?;
            let mut nodes = Nodes::new();
            for node in NODES {
                // All addresses of a node end with its number, also the link-local one.
                let number = number_of(node)?;
                if line.contains(&format!("{number} dev eth0")) {
                    nodes.insert(node);
                }
            }
            self.next_hops.insert((router, address), nodes);
        }
        Ok(())
    }

    pub(super) fn service(&self, name: &str) -> Option<&SeenService> {
        self.services.iter().find(|service| service.name == name)
    }

    /// Returns the nodes that have `address` on an interface.
    pub(super) fn owners(&self, address: IpAddr) -> Nodes {
        self.holders.get(&address).into_iter().flatten().map(|(node, _)| *node).collect()
    }

    pub(super) fn routed_to(&self, router: RouterName, address: IpAddr) -> Nodes {
        self.next_hops.get(&(router, address)).cloned().unwrap_or_default()
    }

    /// Returns the Services that want an address of `service` on the same port.
    pub(super) fn rivals(&self, service: &SeenService) -> Vec<&SeenService> {
        let is_rival = |other: &&SeenService| {
            let mut addresses = other.addresses.iter().chain(&other.status);
            other.name != service.name
                && other.manifest.port == service.manifest.port
                && addresses.any(|address| service.addresses.contains(address))
        };
        self.services.iter().filter(is_rival).collect()
    }

    /// Of two rivals, the one with the status has the address.
    pub(super) fn is_refused(&self, service: &SeenService) -> bool {
        let has_lost = !self.rivals(service).is_empty() && !service.has_right_status();
        has_lost || service.annotation(REFUSED_ADDRESSES).is_some()
    }

    /// Returns whether `service` would be served if it had no rival.
    pub(super) fn could_be_served(&self, service: &SeenService) -> bool {
        service.annotation(REFUSED_ADDRESSES).is_none() && self.decider(service) != Decider::Nothing
    }

    /// Returns the pool, or the global key, that says how `address` is announced.
    pub(super) fn deciding_pool(&self, address: IpAddr) -> Option<&str> {
        let config = &self.objects.config;
        for (pool, recorded) in self.services.iter().filter_map(SeenService::pool_record) {
            let is_in_one_pool = recorded.iter().all(|ip| {
                config.pool_of(*ip).is_some()
                    && config.announcing_pool_of(*ip) == config.announcing_pool_of(address)
            });
            // The pool that addresses have left goes on announcing them while it exists.
            if recorded.contains(&address) && !is_in_one_pool && config.pools.contains_key(pool) {
                return Some(pool);
            }
        }
        config.pool_of(address)
    }

    /// The same, but only a pool with announcement fields.
    pub(super) fn announcing_pool(&self, address: IpAddr) -> Option<&str> {
        let name = self.deciding_pool(address)?;
        self.objects.config.pools.get(name)?.says_where_or_how().then_some(name)
    }

    pub(super) fn decider(&self, service: &SeenService) -> Decider {
        let addresses = &service.addresses;
        let pools: BTreeSet<_> = addresses.iter().map(|ip| self.announcing_pool(*ip)).collect();
        let marked = service.addresses_in(ANNOUNCED_BY_POOL);
        let has_lost_pool = |ip: &IpAddr| marked.contains(ip) && self.deciding_pool(*ip).is_none();
        if pools.len() > 1 || addresses.iter().any(has_lost_pool) {
            return Decider::Nothing;
        }
        match pools.first() {
            Some(Some(name)) => Decider::Pool((*name).to_owned()),
            _ => Decider::Settings,
        }
    }

    /// Returns the fields by which `service` is announced. The default settings are an empty pool.
    pub(super) fn rules(&self, service: &SeenService) -> Pool {
        let Decider::Pool(name) = self.decider(service) else { return Pool::default() };
        self.objects.config.pools.get(&name).cloned().unwrap_or_default()
    }

    /// Returns whether `service` is announced, given pods and a candidate.
    pub(super) fn is_served(&self, service: &SeenService) -> bool {
        !service.addresses.is_empty()
            && !self.is_refused(service)
            && self.decider(service) != Decider::Nothing
    }

    pub(super) fn served(&self) -> impl Iterator<Item = &SeenService> {
        self.services.iter().filter(|service| self.is_served(service))
    }

    /// Returns `service` and the served ones that move with it, because addresses connect them.
    pub(super) fn group_of<'a>(&'a self, service: &'a SeenService) -> Vec<&'a SeenService> {
        let mut group = vec![service];
        while let Some(next) = self.served().find(|other| {
            group.iter().all(|member| member.name != other.name)
                && group.iter().any(|member| member.shares_with(other))
        }) {
            group.push(next);
        }
        group
    }

    pub(super) fn has_pods(&self, service: &SeenService) -> bool {
        !self.objects.endpoints_of(service.manifest.app).serving().is_empty()
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Objects { config, endpoints, nodes, .. } = &self.objects;
        for (key, value) in config.data() {
            writeln!(f, "{key}: {value}")?;
        }
        writeln!(f, "{endpoints:?}\n{nodes:?}\n{:?}\n{:?}", self.holders, self.next_hops)?;
        for service in &self.services {
            writeln!(f, "{} {:?}", serde_json::json!(service.object), service.warnings)?;
        }
        Ok(())
    }
}

/// Returns the address of a Service in `text`, which may have a prefix length.
pub(super) fn parse_vip(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok().filter(|address| is_vip(*address))
}
