//! One process of the walk: the planner, the DHCP leases and the port-mapping clients, connected as the program connects them.

use crate::dhcp::server::address;
use crate::edits::NODES;
use crate::edits::user::Settings;
use announcer_core::dhcp::ClientMessage;
use announcer_core::dhcp::frames::Outgoing;
use announcer_core::dhcp::leases::{self, Leases};
use announcer_core::dhcp::plan::{ClientSpec, DhcpPlan, LeaseStatuses};
use announcer_core::model::config::{Config, OwnershipMode};
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::model::state::ownership::OwnershipEvent;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::planner::{Plan, Planner, StatusUpdate};
use announcer_core::port_mapping::client::{self, Client};
use announcer_core::port_mapping::record::Outcomes;
use announcer_core::port_mapping::{Link, Reply, Request};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::{self, NodeHealth, NodeName, ServiceKey};
use types::labels::Labels;
use types::state_machine::{StateMachine, Time};

const UNIX_START: Duration = Duration::from_secs(1_800_000_000);

/// The number of a network, and a family.
type LinkKey = (usize, Family);

#[expect(clippy::large_enum_variant, reason = "it is boxed as a whole")]
pub(super) enum NodeInput {
    Timeout,
    Planner(Event),
    Ownership(OwnershipByInterface),
    /// The features read the latest plan; they miss those in between.
    ReadPlan,
    Dhcp(leases::Input),
    RouterReply {
        link: LinkKey,
        number: u64,
        reply: Option<Vec<u8>>,
    },
}

pub(super) enum NodeOutput {
    WakeAt(Time),
    Planned {
        has_other_groups: bool,
    },
    Write(ServiceKey, StatusUpdate),
    Dhcp {
        network: usize,
        spec: Arc<ClientSpec>,
        mac: MacAddress,
        message: ClientMessage,
    },
    /// The request is `None` if this node lacks its source address.
    Router {
        link: LinkKey,
        number: u64,
        request: Option<Request>,
    },
}

pub(super) struct Node {
    name: NodeName,
    planner: Planner,
    pub(super) plan: Plan,
    announced: BTreeSet<(InterfaceName, Vip)>,
    leases: Leases,
    lease_plan: Arc<DhcpPlan>,
    statuses: LeaseStatuses,
    /// With the number of their open request.
    mapping_clients: BTreeMap<LinkKey, (Client, u64)>,
    requests: u64,
    outcomes: Outcomes,
    wakes_at: Option<Time>,
    outputs: Vec<NodeOutput>,
}

pub(super) fn node_name(index: usize) -> NodeName {
    NodeName(format!("n{}", index + 1))
}

fn network_of(interface: &str) -> usize {
    (interface == "eth1").into()
}

pub(super) const fn interface_index(network: usize) -> u32 {
    network as u32 + 2
}

fn network_events(index: u8) -> Vec<NetworkEvent> {
    let mut events = Vec::new();
    for network in 0..=index.min(1) {
        let name = InterfaceName(format!("eth{network}"));
        let mac = Some(MacAddress::new([2, 0, 0, 0, network, index]));
        events.push(NetworkEvent::InterfaceUpdated(Interface {
            name: name.clone(),
            index: interface_index(network.into()),
            mac,
            carrier: true,
        }));
        events.extend([(Family::V4, 24), (Family::V6, 64)].map(|(family, prefix_len)| {
            let (interface, ip) = (name.clone(), address(network, family, 11 + index));
            NetworkEvent::AddressUpdated(HostAddress {
                interface,
                ip,
                prefix_len,
                owner: AddressOwner::OtherProgram,
                is_temporary: false,
                is_permanent: false,
            })
        }));
    }
    events.extend([
        NetworkEvent::DefaultInterfaceChanged(Some(InterfaceName("eth0".to_owned()))),
        NetworkEvent::InterfacesSynced,
    ]);
    events
}

pub(super) fn node_object(index: usize, labels: Labels) -> kubernetes::Node {
    kubernetes::Node {
        name: node_name(index),
        health: NodeHealth::HEALTHY,
        service_labels: BTreeMap::new(),
        exclusion: None,
        tunnel_addresses: Vec::new(),
        labels,
        addresses: vec![address(0, Family::V4, 11 + index as u8)],
    }
}

fn node_events(own: usize) -> impl Iterator<Item = ClusterEvent> {
    let nodes =
        (0..NODES).map(|index| ClusterEvent::NodeUpdated(node_object(index, Labels::default())));
    // The first node has no eth1.
    let common_interfaces = |other: usize| {
        (0..=own.min(other).min(1)).map(|network| InterfaceName(format!("eth{network}"))).collect()
    };
    let others = (0..NODES).filter(|index| *index != own);
    let others = others.map(|index| (node_name(index), common_interfaces(index))).collect();
    nodes.chain([ClusterEvent::NodesSynced, ClusterEvent::HeardNodesChanged(others)])
}

impl Node {
    pub(super) fn new(
        index: usize,
        settings: Settings,
        listed: Vec<ClusterEvent>,
        now: Time,
        seed: u64,
    ) -> Self {
        let mut config =
            Config { port_mapping: settings.maps_ports, ..Config::new(node_name(index)) };
        config.dsr = true;
        config.dhcp.node_mac = settings.uses_node_mac;
        if settings.elects_per_service {
            config.ownership_mode = OwnershipMode::PerService;
        }
        let (mut planner, mut leases) = (Planner::new(config), Leases::new(3, seed));
        leases.set_unix_time(Time::START, UNIX_START);
        let network = network_events(index as u8).into_iter().map(Event::Network);
        for event in network.chain(node_events(index).chain(listed).map(Event::Cluster)) {
            planner.handle_input(now, event);
        }
        Self {
            name: node_name(index),
            planner,
            plan: Plan::default(),
            announced: BTreeSet::new(),
            leases,
            lease_plan: Arc::default(),
            statuses: LeaseStatuses::new(),
            mapping_clients: BTreeMap::new(),
            requests: 0,
            outcomes: Outcomes::new(),
            wakes_at: None,
            outputs: Vec::new(),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.name.0
    }

    /// Returns the VIPs on its interfaces, with the numbers of their networks.
    pub(super) fn addresses(&self) -> impl Iterator<Item = (usize, Vip)> {
        let kept = self.plan.kernel.routed_vips.iter().map(|kept| (&kept.interface, kept.vip));
        let announced = self.announced.iter().map(|(interface, vip)| (interface, *vip));
        announced.chain(kept).map(|(interface, vip)| (network_of(&interface.0), vip))
    }

    /// Returns whether it sends the answers from `vip` to the gateway of a pool.
    pub(super) fn routes_to_gateway(&self, vip: Vip) -> bool {
        let mut prefixes = self.plan.features.networks.gateways.values().flatten();
        prefixes.any(|prefix| prefix.contains(&vip.ip()))
    }

    /// Returns the addresses with direct server return, each with a node that may get a share.
    pub(super) fn dsr_shares(&self) -> Vec<(Vip, &str)> {
        let mut shares = Vec::new();
        for service in self.plan.features.dsr.values() {
            for vip in &service.vips {
                shares.extend(service.endpoints.keys().map(|node| (*vip, node.0.as_str())));
            }
        }
        shares
    }

    pub(super) fn lease_interfaces(&self) -> impl Iterator<Item = MacAddress> {
        let active = self
            .leases
            .all()
            .iter()
            .filter(|(_, lease)| lease.is_active() && !lease.wanted().spec.uses_node_mac);
        active.map(|(mac, _)| *mac)
    }

    pub(super) fn handle(&mut self, now: Time, input: NodeInput) -> Vec<NodeOutput> {
        match input {
            NodeInput::Timeout if self.wakes_at.is_some_and(|at| at <= now) => self.wakes_at = None,
            NodeInput::Timeout => {}
            NodeInput::Planner(event) => drop(self.planner.handle_input(now, event)),
            NodeInput::Ownership(ownership) => self.set_ownership(now, ownership),
            NodeInput::ReadPlan => {
                self.plan_mappings(now);
                if self.lease_plan != self.plan.features.dhcp {
                    self.lease_plan = Arc::clone(&self.plan.features.dhcp);
                    self.run_leases(
                        now,
                        Some(leases::Input::Planned(Arc::clone(&self.lease_plan))),
                    );
                }
            }
            NodeInput::Dhcp(input) => self.run_leases(now, Some(input)),
            NodeInput::RouterReply { link, number, reply } => {
                if self.mapping_clients.get(&link).is_some_and(|(_, open)| *open == number) {
                    self.run_mapping_client(
                        now,
                        link,
                        Some(client::Input::Replied(reply.map_or(Reply::None, Reply::Data))),
                    );
                }
            }
        }
        if self.leases.next_timeout().is_some_and(|due| due <= now) {
            self.run_leases(now, None);
        }
        let due = self
            .mapping_clients
            .iter()
            .filter(|(_, (client, _))| client.next_timeout().is_some_and(|due| due <= now));
        for link in due.map(|(link, _)| *link).collect::<Vec<_>>() {
            self.run_mapping_client(now, link, None);
        }
        self.run_planner(now);
        let clients = self.mapping_clients.values().map(|(client, _)| client.next_timeout());
        let due = clients
            .chain([self.planner.next_timeout(), self.leases.next_timeout()])
            .flatten()
            .min();
        if let Some(due) = due.filter(|due| self.wakes_at.is_none_or(|at| *due < at)) {
            self.wakes_at = Some(due);
            self.outputs.push(NodeOutput::WakeAt(due));
        }
        std::mem::take(&mut self.outputs)
    }

    fn set_ownership(&mut self, now: Time, ownership: OwnershipByInterface) {
        let vips = ownership.iter().flat_map(|(interface, owned)| {
            owned.groups.values().flat_map(|group| &group.vips).map(|vip| (interface.clone(), *vip))
        });
        self.announced = vips.collect();
        for event in [
            OwnershipEvent::OwnershipChanged(ownership),
            OwnershipEvent::AnnouncedVipsChanged(self.announced.clone()),
        ] {
            self.planner.handle_input(now, Event::Ownership(event));
        }
    }

    fn run_planner(&mut self, now: Time) {
        let Some(plan) = self.planner.handle_timeout(now).pop() else { return };
        let new = plan
            .writes
            .status_updates
            .iter()
            .filter(|(key, update)| self.plan.writes.status_updates.get(key) != Some(update));
        self.outputs
            .extend(new.map(|(key, update)| NodeOutput::Write(key.clone(), update.clone())));
        let has_other_groups = plan.election.vip_groups != self.plan.election.vip_groups
            || plan.kernel.routed_vips != self.plan.kernel.routed_vips;
        if has_other_groups
            || plan.features.dhcp != self.plan.features.dhcp
            || plan.features.port_mappings != self.plan.features.port_mappings
        {
            self.outputs.push(NodeOutput::Planned { has_other_groups });
        }
        let results = plan.features.probes.keys().map(|vip| (*vip, false)).collect();
        self.planner.handle_input(now, Event::Ownership(OwnershipEvent::AddressesProbed(results)));
        self.plan = plan;
    }

    fn run_leases(&mut self, now: Time, input: Option<leases::Input>) {
        let outputs = input.map(|input| self.leases.handle_input(now, input)).unwrap_or_default();
        self.send_frames(outputs);
        let outputs = self.leases.handle_timeout(now);
        self.send_frames(outputs);
        let usable = self.leases.all().iter().filter(|(_, lease)| lease.wanted().parent.is_ok());
        for mac in usable.map(|(mac, _)| *mac).collect::<Vec<_>>() {
            let outputs =
                self.leases.handle_input(now, leases::Input::InterfaceChanged(mac, Ok(())));
            self.send_frames(outputs);
        }
        let statuses = self.leases.statuses();
        if statuses != self.statuses {
            self.statuses.clone_from(&statuses);
            self.planner.handle_input(now, Event::Feature(FeatureEvent::Dhcp(statuses)));
        }
    }

    fn send_frames(&mut self, outputs: Vec<leases::Output>) {
        for output in outputs {
            if let leases::Output::Send(mac, Outgoing::Message(message)) = output
                && let Some(lease) = self.leases.all().get(&mac)
                && let Ok(parent) = &lease.wanted().parent
            {
                let (network, spec) = (network_of(&parent.name), Arc::clone(&lease.wanted().spec));
                let mac = if spec.is_known_by_mac { spec.mac } else { lease.source_mac() };
                self.outputs.push(NodeOutput::Dhcp { network, spec, mac, message });
            }
        }
    }

    fn plan_mappings(&mut self, now: Time) {
        let mut by_link: BTreeMap<LinkKey, BTreeMap<_, _>> = BTreeMap::new();
        for (key, mapping) in self.plan.features.port_mappings.iter() {
            if let Some(interface) = &mapping.interface {
                by_link
                    .entry((network_of(&interface.0), key.vip.family()))
                    .or_default()
                    .insert(*key, mapping.spec.clone());
            }
        }
        self.mapping_clients.retain(|link, _| by_link.contains_key(link));
        for ((network, family), specs) in by_link {
            self.mapping_clients.entry((network, family)).or_default();
            let link =
                Link { gateway: Some(address(network as u8, family, 1)), subnets: Vec::new() };
            self.run_mapping_client(
                now,
                (network, family),
                Some(client::Input::Planned(link, specs)),
            );
        }
        self.report_outcomes(now);
    }

    fn run_mapping_client(&mut self, now: Time, link: LinkKey, input: Option<client::Input>) {
        let addresses: Vec<_> = self.addresses().map(|(_, vip)| vip.ip()).collect();
        let Some((client, open)) = self.mapping_clients.get_mut(&link) else { return };
        let outputs = match input {
            Some(input) => client.handle_input(now, input),
            None => client.handle_timeout(now),
        };
        for output in outputs {
            self.requests += 1;
            *open = self.requests;
            if let client::Output::Send(request) = output {
                let can_send = !matches!(&request, Request::Datagram { source, .. } if !addresses.contains(source));
                self.outputs.push(NodeOutput::Router {
                    link,
                    number: *open,
                    request: can_send.then_some(request),
                });
            }
        }
        self.report_outcomes(now);
    }

    fn report_outcomes(&mut self, now: Time) {
        let outcomes: Outcomes =
            self.mapping_clients.values().flat_map(|(client, _)| client.outcomes()).collect();
        if outcomes != self.outcomes {
            self.outcomes.clone_from(&outcomes);
            self.planner.handle_input(now, Event::Feature(FeatureEvent::PortMapping(outcomes)));
        }
    }
}
