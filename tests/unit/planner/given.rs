//! Translates the facts of a case into events of the program.

use super::group;
use announcer_core::bgp::named_peers::PasswordFiles;
use announcer_core::bgp::node_peers;
use announcer_core::cloud::Assignment;
use announcer_core::cloud::planning::CloudState;
use announcer_core::dns::{DnsTracker, LookupResult};
use announcer_core::model::config::{Config, PeerSource};
use announcer_core::model::external_ports::ExternalPorts;
use announcer_core::model::heard_members::HeardNodes;
use announcer_core::model::hello::{Epoch, GroupId};
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use announcer_core::model::proxy_readiness::ProxyHealth;
use announcer_core::model::reserved_addresses::{NodeAddressKind, ReservedAddressEvent};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::model::state::health::{HealthEvent, ServerHealth};
use announcer_core::model::state::ownership::OwnershipEvent;
use announcer_core::model::subnets::{KnownSubnets, NodeSubnets, Probers};
use announcer_core::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::pool_networks::plan::NetworkProblems;
use anyhow::{Context, Result, bail, ensure};
use ipnet::IpNet;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::discovery::v1 as discovery;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::convert::{self, NodeObject};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, ObjectKey, Role};
use types::state_machine::{StateMachine, Time};

/// What cannot be written as a Kubernetes object. The documentation of this test explains each.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
enum Fact {
    Endpoints(BTreeMap<String, Vec<String>>),
    Deleted(Deleted),
    Listed(Vec<List>),
    Forbidden(Vec<List>),
    Link(LinkFact),
    LinkRemoved(InterfaceName),
    DefaultRoute(Option<InterfaceName>),
    Address(AddressFact),
    Owned(BTreeMap<InterfaceName, BTreeMap<String, BTreeSet<Vip>>>),
    Discovering(InterfaceName),
    TakenOver(BTreeMap<InterfaceName, Vec<String>>),
    HealthierNodes(BTreeMap<InterfaceName, BTreeSet<NodeName>>),
    Announced(BTreeMap<InterfaceName, BTreeSet<Vip>>),
    ApiServer(ApiServer),
    KubeProxy(KubeProxy),
    ControlPlaneAddresses(BTreeSet<Vip>),
    LookedUp(BTreeMap<String, Answer>),
    NodeAddresses(BTreeMap<NodeName, Vec<IpAddr>>),
    ApiServerAddresses(BTreeSet<IpAddr>),
    ClusterIps(BTreeMap<String, Box<[IpAddr]>>),
    Heard(BTreeSet<NodeName>),
    HeardOn(HeardNodes),
    Subnets(SubnetsFact),
    Conflict(Vip),
    Probed(BTreeMap<Vip, bool>),
    Pools(Option<BTreeMap<String, String>>),
    Router(BTreeMap<String, super::port_mapping::Answer>),
    Leased(BTreeMap<String, Answer>),
    Cloud(BTreeMap<Vip, String>),
    UnusedGateways(BTreeSet<IpAddr>),
    Unrouted(Vec<IpNet>),
    Gateways(BTreeMap<InterfaceName, BTreeSet<IpAddr>>),
    Passwords(BTreeMap<String, Option<String>>),
    Shutdown(bool),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Deleted {
    kind: Kind,
    #[serde(default)]
    namespace: String,
    name: String,
}

#[derive(Deserialize)]
enum Kind {
    Service,
    EndpointSlice,
    Node,
}

#[derive(Deserialize)]
enum List {
    Services,
    EndpointSlices,
    Endpoints,
    Nodes,
    #[serde(rename = "pools")]
    Pools,
    #[serde(rename = "interfaces")]
    Interfaces,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LinkFact {
    name: InterfaceName,
    #[serde(default = "yes")]
    up: bool,
    #[serde(default = "yes")]
    ethernet: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SubnetsFact {
    /// The subnets of each node, separated by spaces.
    nodes: BTreeMap<NodeName, String>,
    #[serde(default)]
    expired: BTreeSet<IpNet>,
    #[serde(default)]
    probers: BTreeMap<IpNet, NodeName>,
    #[serde(default)]
    unlisted: bool,
}

fn subnets_event(SubnetsFact { nodes, expired, probers, unlisted }: SubnetsFact) -> Result<Event> {
    let eth0 = InterfaceName("eth0".to_owned());
    let mut live = BTreeSet::new();
    let mut by_node = BTreeMap::new();
    for (node, text) in nodes {
        let subnets: BTreeSet<IpNet> = text.split(' ').map(str::parse).collect::<Result<_, _>>()?;
        live.extend(subnets.difference(&expired).copied());
        let subnets = subnets.into_iter().map(|subnet| (eth0.clone(), subnet)).collect();
        by_node.insert(node, Arc::new(NodeSubnets { default: Some(eth0.clone()), subnets }));
    }
    let probers = if unlisted { Probers::Unknown } else { Probers::BySubnet(probers) };
    let known = KnownSubnets::new(by_node, live).with_probers(probers);
    Ok(Event::Cluster(ClusterEvent::SubnetsChanged(known)))
}

fn assignment(state: String) -> Assignment {
    let is_assigned = state == "assigned";
    Assignment { is_assigned, problem: (!is_assigned).then_some(state) }
}

const fn yes() -> bool {
    true
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddressFact {
    link: InterfaceName,
    address: IpNet,
    #[serde(default)]
    ours: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ApiServer {
    Healthy,
    Slow,
    Unresponsive,
    Down,
}

impl From<ApiServer> for ServerHealth {
    fn from(health: ApiServer) -> Self {
        match health {
            ApiServer::Healthy => Self::Healthy,
            ApiServer::Slow => Self::Slow,
            ApiServer::Unresponsive => Self::Unresponsive,
            ApiServer::Down => Self::Down,
        }
    }
}

/// Answer of a DNS or DHCP server.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Answer {
    Addresses(Vec<IpAddr>),
    Error(String),
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum KubeProxy {
    Healthy,
    Failing,
}

/// Translates facts. Remembers what the program sends as one complete set.
pub(crate) struct Given<'a> {
    config: &'a Config,
    ownership: BTreeMap<InterfaceName, Ownership>,
    services: BTreeSet<String>,
    dns_names: BTreeSet<String>,
    dns_tracker: DnsTracker,
    links: u32,
}

impl<'a> Given<'a> {
    pub(crate) const fn new(config: &'a Config) -> Self {
        Self {
            config,
            ownership: BTreeMap::new(),
            services: BTreeSet::new(),
            dns_names: BTreeSet::new(),
            dns_tracker: DnsTracker::for_services(config.dns_mode),
            links: 0,
        }
    }

    /// Returns the events that every case begins with unless it says `start: empty`.
    pub(crate) fn usual_start(&mut self) -> Result<Vec<Event>> {
        let facts = [
            json!({"link": {"name": "eth0"}}),
            json!({"defaultRoute": "eth0"}),
            json!({"heard": ["n2", "n3"]}),
            json!({"listed": ["Services", "EndpointSlices", "Nodes", "interfaces"]}),
        ];
        let events: Result<Vec<_>> = facts.iter().map(|fact| self.events(fact)).collect();
        Ok(events?.concat())
    }

    /// Returns `true` if all keys of `table` are Services of this case.
    pub(crate) fn knows_services_of(&self, table: &Value) -> bool {
        let keys = table.as_object().into_iter().flat_map(|table| table.keys());
        keys.into_iter().all(|key| self.services.contains(key))
    }

    /// Returns the events for a Kubernetes object or another fact.
    pub(crate) fn events(&mut self, entry: &Value) -> Result<Vec<Event>> {
        match entry["kind"].as_str() {
            Some("Service") => self.service(entry),
            Some("EndpointSlice") => Ok(vec![self.slice(entry)?]),
            Some("Node") => self.node(entry),
            Some(kind) => bail!("unknown kind {kind}"),
            None => self.fact(Fact::deserialize(entry)?),
        }
    }

    fn service(&mut self, object: &Value) -> Result<Vec<Event>> {
        check_fields::<core::Service>(object)?;
        let read = |object: &Value| -> Result<_> {
            Ok(convert::convert_service(ServiceObject::deserialize(object)?))
        };
        let service = read(object)?;
        ensure!(object["spec"]["type"].is_string(), "the type is missing");
        let annotations = object["metadata"]["annotations"].as_object();
        for name in annotations.into_iter().flat_map(|annotations| annotations.keys()) {
            let mut without = object.clone();
            without["metadata"]["annotations"].as_object_mut().unwrap().remove(name);
            ensure!(read(&without)? != service, "the program does not read the annotation {name}");
        }
        self.services.insert(service.key.to_string());
        let cluster_ips = convert::cluster_ips(&ServiceObject::deserialize(object)?);
        let external = ExternalPorts::of(&service, !cluster_ips.is_empty());
        let external = ClusterEvent::ExternalPortsChanged(service.key.clone(), external);
        Ok([external, ClusterEvent::for_service(service)].map(Event::Cluster).into())
    }

    fn slice(&self, object: &Value) -> Result<Event> {
        let slice =
            convert::convert_endpoint_slice(check_fields::<discovery::EndpointSlice>(object)?);
        let slice = slice.context("the label kubernetes.io/service-name is missing")?;
        let service = slice.service.to_string();
        ensure!(self.services.contains(&service), "Service {service} was not given");
        Ok(Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)))
    }

    fn node(&self, object: &Value) -> Result<Vec<Event>> {
        let read = check_fields::<core::Node>(object)?;
        let node = convert::convert_node(NodeObject::deserialize(object)?);
        let peers = self.config.bgp.as_ref().map(|bgp| &bgp.peers);
        let node_peers = match peers {
            Some(PeerSource::Annotations(prefix)) if node.name == self.config.node => {
                let annotations = read.metadata.annotations.unwrap_or_default();
                let peers = node_peers::read(prefix, &annotations);
                Some(peers.map_or_else(
                    |value| Event::Feature(FeatureEvent::BgpPeers(Err(value))),
                    |value| Event::Feature(FeatureEvent::BgpPeers(Ok(value))),
                ))
            }
            _ => None,
        };
        Ok(std::iter::once(Event::Cluster(ClusterEvent::NodeUpdated(node)))
            .chain(node_peers)
            .collect())
    }

    fn fact(&mut self, fact: Fact) -> Result<Vec<Event>> {
        Ok(vec![match fact {
            Fact::Endpoints(all) => {
                return all.iter().map(|(key, nodes)| self.endpoints(key, nodes)).collect();
            }
            Fact::Listed(lists) => return Ok(lists.iter().map(listed).collect()),
            Fact::Forbidden(lists) => return lists.iter().map(forbidden).collect(),
            Fact::Deleted(object) => self.deleted(object)?,
            Fact::Link(LinkFact { name, up, ethernet }) => {
                // A removed interface that comes back has another index.
                self.links += 1;
                let mac = ethernet.then_some(MacAddress::new([2, 0, 0, 0, 0, 1]));
                Event::Network(NetworkEvent::InterfaceUpdated(Interface {
                    name,
                    index: self.links,
                    mac,
                    carrier: up,
                }))
            }
            Fact::LinkRemoved(name) => Event::Network(NetworkEvent::InterfaceRemoved(name)),
            Fact::DefaultRoute(link) => Event::Network(NetworkEvent::DefaultInterfaceChanged(link)),
            Fact::Address(AddressFact { link, address, ours }) => {
                Event::Network(NetworkEvent::AddressUpdated(HostAddress {
                    interface: link,
                    ip: address.addr(),
                    prefix_len: address.prefix_len(),
                    owner: if ours {
                        AddressOwner::ThisProgram
                    } else {
                        AddressOwner::OtherProgram
                    },
                    is_temporary: false,
                    is_permanent: !ours,
                }))
            }
            Fact::Announced(links) => {
                let at = |(link, vips): (InterfaceName, BTreeSet<Vip>)| {
                    vips.into_iter().map(move |vip| (link.clone(), vip))
                };
                Event::Ownership(OwnershipEvent::AnnouncedVipsChanged(
                    links.into_iter().flat_map(at).collect(),
                ))
            }
            Fact::ApiServer(health) => {
                Event::Health(HealthEvent::ServerHealthChanged(health.into()))
            }
            Fact::KubeProxy(health) => Event::Health(HealthEvent::KubeProxyHealthChanged(
                if health == KubeProxy::Healthy {
                    ProxyHealth::Serving
                } else {
                    ProxyHealth::Failing
                },
            )),
            Fact::ControlPlaneAddresses(vips) => Event::ControlPlaneAddressesResolved(vips),
            Fact::Leased(answers) => super::dhcp::event(answers),
            Fact::LookedUp(answers) => self.looked_up(answers),
            Fact::NodeAddresses(by_node) => node_addresses(by_node),
            Fact::ApiServerAddresses(addresses) => Event::Cluster(ClusterEvent::Reserved(
                ReservedAddressEvent::ApiServerAddressesChanged(addresses),
            )),
            Fact::ClusterIps(all) => {
                let event = |(key, ips): (String, _)| {
                    Ok(Event::Cluster(ClusterEvent::Reserved(
                        ReservedAddressEvent::ClusterIpsChanged(parse_key(&key)?, ips),
                    )))
                };
                return all.into_iter().map(event).collect();
            }
            Fact::Heard(nodes) => heard_on_eth0(nodes),
            Fact::HeardOn(nodes) => Event::Cluster(ClusterEvent::HeardNodesChanged(nodes)),
            Fact::Subnets(subnets) => subnets_event(subnets)?,
            Fact::Probed(results) => Event::Ownership(OwnershipEvent::AddressesProbed(results)),
            Fact::Conflict(vip) => Event::Ownership(OwnershipEvent::AddressConflictConfirmed(vip)),
            Fact::Pools(data) => Event::Cluster(ClusterEvent::PoolsChanged(data)),
            Fact::UnusedGateways(gateways) => gateways_unused(gateways),
            Fact::Unrouted(prefixes) => routes_refused(prefixes),
            Fact::Cloud(states) => {
                let assignments =
                    states.into_iter().map(|(vip, state)| (vip, assignment(state))).collect();
                Event::Feature(FeatureEvent::Cloud(CloudState {
                    assignments,
                    ..CloudState::default()
                }))
            }
            Fact::Router(answers) => super::port_mapping::event(answers)?,
            Fact::Gateways(gateways) => Event::Network(NetworkEvent::GatewaysChanged(gateways)),
            Fact::Passwords(files) => passwords_read(files),
            Fact::Shutdown(asked) => {
                ensure!(asked, "a shutdown is never taken back");
                Event::ShutdownRequested
            }
            Fact::Owned(_)
            | Fact::Discovering(_)
            | Fact::TakenOver(_)
            | Fact::HealthierNodes(_) => self.election(fact),
        }])
    }

    fn deleted(&self, Deleted { kind, namespace, name }: Deleted) -> Result<Event> {
        let key = ObjectKey::new(namespace, name.as_str());
        Ok(match kind {
            Kind::Service => {
                let known = self.services.contains(&key.to_string());
                ensure!(known, "Service {key} was not given");
                Event::Cluster(ClusterEvent::ServiceDeleted(key))
            }
            Kind::EndpointSlice => Event::Cluster(ClusterEvent::EndpointSliceDeleted(key)),
            Kind::Node => Event::Cluster(ClusterEvent::NodeDeleted(NodeName(name))),
        })
    }

    fn endpoints(&self, key: &str, nodes: &[String]) -> Result<Event> {
        let (namespace, name) = key.split_once('/').context("not NAMESPACE/NAME")?;
        let endpoints: Vec<_> = nodes.iter().map(|node| json!({"nodeName": node})).collect();
        self.slice(&json!({
            "metadata": {
                "namespace": namespace,
                "name": format!("{name}-1"),
                "labels": {"kubernetes.io/service-name": name},
            },
            "endpoints": endpoints,
        }))
    }

    /// Passes answers through the state machine that does the lookups, which remembers earlier ones.
    fn looked_up(&mut self, answers: BTreeMap<String, Answer>) -> Event {
        self.dns_names.extend(answers.keys().cloned());
        self.dns_tracker.set_names(&self.dns_names.iter().cloned().collect());
        for (name, answer) in answers {
            let result = match answer {
                Answer::Addresses(addresses) => Ok(addresses),
                Answer::Error(error) => Err(error),
            };
            self.dns_tracker.handle_input(Time::START, LookupResult { name, result });
        }
        Event::Feature(FeatureEvent::ServiceNames(self.dns_tracker.resolved_names()))
    }

    /// Returns the event for a change of the leader election.
    fn election(&mut self, fact: Fact) -> Event {
        let config = self.config;
        let id = |name: &String| GroupId::from(&group::parse(name, config));
        match fact {
            Fact::Owned(links) => {
                self.ownership.values_mut().for_each(|on_link| on_link.groups.clear());
                for (link, groups) in links {
                    let groups = groups.into_iter();
                    let claims = groups.map(|(name, vips)| (id(&name), self.owned(&name, vips)));
                    let claims = claims.collect();
                    let on_link = self.settled(link);
                    (on_link.groups, on_link.settled) = (claims, true);
                }
            }
            Fact::Discovering(link) => drop(self.ownership.insert(link, Ownership::default())),
            Fact::TakenOver(links) => {
                for (link, groups) in links {
                    self.settled(link).draining = groups.iter().map(id).collect();
                }
            }
            Fact::HealthierNodes(links) => {
                for (link, nodes) in links {
                    self.settled(link).healthier_nodes =
                        [(Role::Services, nodes.clone()), (Role::ControlPlane, nodes)].into();
                }
            }
            _ => {}
        }
        Event::Ownership(OwnershipEvent::OwnershipChanged(self.ownership.clone()))
    }

    /// Returns the state of the election on `link`, which is settled unless a fact says otherwise.
    fn settled(&mut self, link: InterfaceName) -> &mut Ownership {
        let settled = || Ownership { settled: true, ..Ownership::default() };
        self.ownership.entry(link).or_insert_with(settled)
    }

    fn owned(&self, group: &str, vips: BTreeSet<Vip>) -> OwnedGroup {
        OwnedGroup {
            name: group::parse(group, self.config),
            epoch: Epoch(1),
            since: Time::START,
            owner_lost_at: None,
            reason: TakeoverReason::Unowned,
            vips,
            announce_generation: 0,
        }
    }
}

fn parse_key(text: &str) -> Result<ObjectKey> {
    let (namespace, name) = text.split_once('/').context("not NAMESPACE/NAME")?;
    Ok(ObjectKey::new(namespace, name))
}

const fn listed(list: &List) -> Event {
    match list {
        List::Services => Event::Cluster(ClusterEvent::ServicesSynced),
        List::EndpointSlices => Event::Cluster(ClusterEvent::EndpointSlicesSynced),
        List::Endpoints => Event::Cluster(ClusterEvent::EndpointsSynced),
        List::Nodes => Event::Cluster(ClusterEvent::NodesSynced),
        List::Interfaces => Event::Network(NetworkEvent::InterfacesSynced),
        List::Pools => Event::Cluster(ClusterEvent::PoolsChanged(None)),
    }
}

fn forbidden(list: &List) -> Result<Event> {
    match list {
        List::EndpointSlices => Ok(Event::Cluster(ClusterEvent::EndpointSlicesForbidden)),
        List::Nodes => Ok(Event::Cluster(ClusterEvent::NodesForbidden)),
        List::Pools => Ok(Event::Cluster(ClusterEvent::PoolsForbidden)),
        _ => bail!("the program needs these"),
    }
}

/// Parses a Kubernetes object and makes sure that it has no field which the API does not know.
fn check_fields<T: DeserializeOwned + Serialize>(object: &Value) -> Result<T> {
    let read = T::deserialize(object)?;
    match unknown(object, &serde_json::to_value(&read)?) {
        Some(field) => bail!("unknown field or value: {field}"),
        None => Ok(read),
    }
}

/// Returns the path of the first value of `written` that `read` lacks.
fn unknown(written: &Value, read: &Value) -> Option<String> {
    match (written, read) {
        (Value::Object(written), Value::Object(read)) => {
            written.iter().find_map(|(name, value)| {
                let deeper = unknown(value, read.get(name).unwrap_or(&Value::Null))?;
                Some(format!("{name}.{deeper}"))
            })
        }
        (Value::Array(written), Value::Array(read)) if written.len() == read.len() => {
            written.iter().zip(read).find_map(|(written, read)| unknown(written, read))
        }
        _ => (written != read).then(|| written.to_string()),
    }
}

fn gateways_unused(unused_gateways: BTreeSet<IpAddr>) -> Event {
    let problems = NetworkProblems { unused_gateways, ..NetworkProblems::default() };
    Event::Feature(FeatureEvent::PoolNetworks(problems))
}

fn routes_refused(unrouted: Vec<IpNet>) -> Event {
    let problems = NetworkProblems { unrouted, ..NetworkProblems::default() };
    Event::Feature(FeatureEvent::PoolNetworks(problems))
}

fn passwords_read(texts: BTreeMap<String, Option<String>>) -> Event {
    let mut files = PasswordFiles::new();
    for (name, text) in texts {
        files.insert(name, text.map(Into::into).ok_or_else(|| "no such file".to_owned()));
    }
    Event::Feature(FeatureEvent::BgpPasswords(files))
}

fn heard_on_eth0(nodes: BTreeSet<NodeName>) -> Event {
    let eth0 = BTreeSet::from([InterfaceName("eth0".to_owned())]);
    let heard = nodes.into_iter().map(|node| (node, eth0.clone())).collect();
    Event::Cluster(ClusterEvent::HeardNodesChanged(heard))
}

fn node_addresses(by_node: BTreeMap<NodeName, Vec<IpAddr>>) -> Event {
    let mut all = BTreeMap::new();
    for (node, ips) in by_node {
        all.extend(ips.into_iter().map(|ip| ((ip, node.clone()), NodeAddressKind::Primary)));
    }
    Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(all)))
}
