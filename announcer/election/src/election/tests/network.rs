//! A simulated network of a few nodes without delay or loss, in steps of a millisecond. Bad networks are tested by the
//! simulation.

use crate::election::{
    ElectionEvent, ElectionOptions, ElectionPolicy, HelloElection, Input, Output,
};
use crate::model::hello::{BootId, GroupId, GroupName, Sender};
use crate::model::interface_input::{DesiredState, InstalledGroups, InterfaceState};
use crate::model::recorded_owners::RecordedOwners;
use crate::model::vip_groups::{EligibleNodes, ShutdownProgress, VipGroup, VipGroups};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, Role};
use types::state_machine::{StateMachine, Time};

pub(super) const MS: Duration = Duration::from_millis(1);
const INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct Node {
    pub(super) election: HelloElection,
    pub(super) mac: MacAddress,
    pub(super) is_running: bool,
    /// The process gets no processor time until then. Its kernel receives meanwhile.
    pub(super) starved_until: Time,
    pub(super) is_plugged: bool,
    /// The kernel answers for the installed addresses although the process has ended.
    pub(super) kernel_answers: bool,
    pub(super) installed_vips: BTreeSet<Vip>,
    installed_groups: InstalledGroups,
    pub(super) events: Vec<ElectionEvent>,
    /// Number of hellos that it has sent.
    pub(super) hellos: usize,
    desired: DesiredState,
}

#[expect(clippy::struct_excessive_bools, reason = "faults that can be combined")]
pub(super) struct SimulatedNetwork {
    pub(super) nodes: Vec<Node>,
    pub(super) now: Time,
    /// Multicast hellos arrive.
    pub(super) multicast: bool,
    /// The hellos of all owners are lost.
    pub(super) drops_owner_hellos: bool,
    /// The switch answers probes to all hosts itself, and passes none on.
    pub(super) suppresses_arp: bool,
    /// No node has a fence.
    pub(super) is_unfenced: bool,
    /// Until then no election learns that its addresses are installed or removed.
    pub(super) installs_paused_until: Time,
    /// What the Leases say; `None` without an API server.
    recorded_owners: Option<Arc<RecordedOwners>>,
    /// Number of ARP probes of all nodes.
    pub(super) probes: usize,
    /// Number of forged hellos.
    pub(super) forged_hellos: u64,
}

pub(super) fn default_group_id() -> GroupId {
    GroupId::from(&GroupName("lease:kube-system/plndr-svcs-lock".to_owned()))
}

fn vip_groups(role: Role, vips: &[&str]) -> VipGroups {
    let vips = vips.iter().map(|vip| vip.parse().unwrap()).collect();
    let name = GroupName("lease:kube-system/plndr-svcs-lock".to_owned());
    let services = BTreeSet::new();
    let nodes = EligibleNodes::All;
    let preferred_nodes = Arc::default();
    VipGroups::from([(
        default_group_id(),
        Arc::new(VipGroup { name, vips, nodes, preferred_nodes, services, role, routed: false }),
    )])
}

impl SimulatedNetwork {
    /// Creates nodes that want one group with the address 192.0.2.7.
    pub(super) fn with_nodes(count: u8) -> Self {
        Self::with_role(count, Role::Services, true)
    }

    /// Creates nodes that want one group with this `role`, with or without an API server.
    pub(super) fn with_role(count: u8, role: Role, has_api: bool) -> Self {
        let groups = vip_groups(role, &["192.0.2.7"]);
        let nodes = (0..count).map(|number| Node::new(number, &groups)).collect();
        let mut network = Self {
            nodes,
            now: Time::START,
            multicast: true,
            drops_owner_hellos: false,
            suppresses_arp: false,
            is_unfenced: false,
            installs_paused_until: Time::START,
            recorded_owners: has_api.then(Arc::default),
            probes: 0,
            forged_hellos: 0,
        };
        for number in 0..network.nodes.len() {
            network.start(number);
        }
        network
    }

    /// Restarts the process of a node as another instance.
    pub(super) fn restart_as_instance(&mut self, number: u8, instance: &str) {
        let sender = Sender { node: NodeName(format!("n{number}")), instance: instance.to_owned() };
        self.restart_as(number, sender);
    }

    pub(super) fn restart_as(&mut self, number: u8, sender: Sender) {
        let index = usize::from(number);
        self.nodes[index].election = HelloElection::new(options(number, sender));
        self.start(index);
    }

    /// Creates nodes with two processes each, which differ in the address that they want for the same group: 192.0.2.7 and
    /// 192.0.2.8. Which of them has the plain instance name differs from node to node.
    pub(super) fn with_process_pairs(nodes: u8) -> Self {
        let mut network = Self::with_nodes(nodes * 2);
        for number in 0..nodes * 2 {
            let (node, process) = (number / 2, number % 2);
            let instance = if (node + process) % 2 == 0 { "svc" } else { "svc+2" };
            let index = usize::from(number);
            network.nodes[index].mac = MacAddress::new([2, 0, 0, 0, 0, node]);
            let vip = ["192.0.2.7", "192.0.2.8"][usize::from(process)];
            network.nodes[index].desired.groups = Arc::new(vip_groups(Role::Services, &[vip]));
            let node = NodeName(format!("n{node}"));
            network.restart_as(number, Sender { node, instance: instance.to_owned() });
        }
        network
    }

    fn start(&mut self, number: usize) {
        let now = self.now;
        let node = &mut self.nodes[number];
        let (mac, desired) = (node.mac, node.desired.clone());
        let interface =
            InterfaceState { carrier: true, mac: Some(mac), ..InterfaceState::default() };
        let recorded_owners = self.recorded_owners.clone().map(Input::LeasesChanged);
        for input in [Input::InterfaceChanged(interface), Input::DesiredState(desired)]
            .into_iter()
            .chain(recorded_owners)
        {
            node.election.handle_input(now, input);
        }
    }

    /// Makes a node one on which kube-vip does not run, with these addresses; the others know the first one from the API.
    pub(super) fn make_plain_host(&mut self, number: usize, addresses: &[&str]) {
        let node = &mut self.nodes[number];
        (node.is_running, node.kernel_answers) = (false, true);
        node.installed_vips = addresses.iter().map(|address| address.parse().unwrap()).collect();
        let first = addresses[0].parse().unwrap();
        let now = self.now;
        for node in &mut self.nodes {
            let nodes = BTreeSet::from([first]);
            let state = InterfaceState {
                carrier: true,
                mac: Some(node.mac),
                nodes,
                ..InterfaceState::default()
            };
            node.election.handle_input(now, Input::InterfaceChanged(state));
        }
    }

    /// Restarts the process of a node; its kernel keeps the installed addresses.
    pub(super) fn restart(&mut self, number: u8) {
        let index = usize::from(number);
        let restarted = Node::new(number, &self.nodes[index].desired.groups);
        let node = &mut self.nodes[index];
        node.election = restarted.election;
        node.installed_groups = InstalledGroups::default();
        node.is_running = true;
        self.start(index);
    }

    /// Ends the process of a node that was asked to shut down. Its kernel goes on answering.
    pub(super) fn end_process(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        assert_eq!(node.election.ownership().shutdown, ShutdownProgress::LeftToKernel);
        (node.is_running, node.kernel_answers) = (false, true);
    }

    /// Starts a process that takes back what the one before it left to the kernel.
    pub(super) fn start_after(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        let sender = node.election.options.sender.clone();
        let defaults = options(0, sender);
        node.election = HelloElection::new(ElectionOptions {
            process_start: BootId(1_000),
            left_to_kernel: node.installed_vips.clone(),
            ..defaults
        });
        node.installed_groups = InstalledGroups::default();
        node.desired.shutting_down = false;
        node.is_running = true;
        self.start(number);
    }

    pub(super) fn set_desired(&mut self, number: usize, change: impl FnOnce(&mut DesiredState)) {
        let now = self.now;
        let node = &mut self.nodes[number];
        change(&mut node.desired);
        let desired = node.desired.clone();
        node.election.handle_input(now, Input::DesiredState(desired));
    }

    /// Makes the group one that is reached by routes, for this node.
    pub(super) fn set_routed(&mut self, number: usize) {
        self.set_desired(number, |desired| {
            let groups = Arc::make_mut(&mut desired.groups);
            groups.values_mut().for_each(|group| Arc::make_mut(group).routed = true);
        });
    }

    pub(super) fn run(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            self.now = self.now + MS;
            for number in 0..self.nodes.len() {
                self.run_node(number);
            }
        }
    }

    fn run_node(&mut self, number: usize) {
        let (now, unfenced) = (self.now, self.is_unfenced);
        let node = &mut self.nodes[number];
        if !node.is_running
            || now < node.starved_until
            || node.election.next_timeout().is_none_or(|at| at > now)
        {
            return;
        }
        let outputs = node.election.handle_timeout(now);
        let ownership = node.election.ownership();
        if ownership.settled {
            node.installed_vips =
                ownership.groups.values().flat_map(|owned| owned.vips.iter().copied()).collect();
        }
        let installed_groups: BTreeSet<GroupId> = ownership
            .groups
            .iter()
            .filter(|(_, owned)| !owned.vips.is_empty())
            .map(|(id, _)| *id)
            .collect();
        let installed_groups = InstalledGroups {
            complete: installed_groups.clone(),
            present: installed_groups,
            unfenced,
            must_hand_over: false,
            answers_for_all_services: false,
        };
        if installed_groups != node.installed_groups && now >= self.installs_paused_until {
            node.installed_groups = installed_groups.clone();
            node.election.handle_input(now, Input::InstalledGroups(installed_groups));
        }
        for output in outputs {
            self.deliver(number, output);
        }
    }

    fn deliver(&mut self, from: usize, output: Output) {
        let (now, mac) = (self.now, self.nodes[from].mac);
        match output {
            Output::Report(event) => self.nodes[from].events.push(event),
            Output::SendHello { hello, to } => {
                self.nodes[from].hellos += 1;
                for node in self.receivers(from, to) {
                    node.election.handle_input(
                        now,
                        Input::HelloReceived {
                            hello: hello.clone(),
                            mac,
                            is_unicast: to.is_some(),
                        },
                    );
                }
            }
            Output::SendPing { .. } => panic!("these nodes have no address to ping from"),
            Output::SendProbe { ip, to, .. } => {
                self.probes += 1;
                let vip = Vip::new(ip).unwrap();
                let is_plugged = self.nodes[from].is_plugged;
                let answers = self.nodes.iter().enumerate().filter(|(number, node)| {
                    *number != from
                        && is_plugged
                        && node.is_plugged
                        && (node.is_running || node.kernel_answers)
                        && node.installed_vips.contains(&vip)
                        && to.is_none_or(|to| to == node.mac)
                });
                let answers: Vec<_> = answers.map(|(_, node)| node.mac).collect();
                let is_unicast = to.is_some();
                let arrives = is_unicast || !self.suppresses_arp;
                for node in self.receivers(from, to).filter(|_| arrives) {
                    node.election.handle_input(now, Input::ProbeReceived { ip, mac, is_unicast });
                }
                for mac in answers {
                    let answer = Input::NeighborReceived { ip, mac, gratuitous: false };
                    self.nodes[from].election.handle_input(now, answer);
                }
            }
        }
    }

    fn receivers(
        &mut self,
        from: usize,
        to: Option<MacAddress>,
    ) -> impl Iterator<Item = &mut Node> {
        let drops_hello =
            self.drops_owner_hellos && !self.nodes[from].election.ownership().groups.is_empty();
        let is_plugged =
            self.nodes[from].is_plugged && (self.multicast || to.is_some()) && !drops_hello;
        self.nodes.iter_mut().enumerate().filter_map(move |(number, node)| {
            let receives = number != from && is_plugged && node.is_plugged && node.is_running;
            (receives && to.is_none_or(|to| to == node.mac)).then_some(node)
        })
    }

    /// Returns the owners of the group.
    pub(super) fn owners(&self) -> Vec<usize> {
        let is_owner = |node: &Node| {
            node.is_running && node.election.ownership().groups.contains_key(&default_group_id())
        };
        (0..self.nodes.len()).filter(|number| is_owner(&self.nodes[*number])).collect()
    }

    pub(super) fn owner(&self) -> usize {
        match self.owners().as_slice() {
            [owner] => *owner,
            owners => panic!("not one owner at {:?}: {owners:?}", self.now),
        }
    }
}

fn options(number: u8, sender: Sender) -> ElectionOptions {
    ElectionOptions {
        sender,
        process_start: BootId(u64::from(number)),
        interval: INTERVAL,
        fence_time: Duration::from_millis(500),
        rebalance: false,
        left_to_kernel: BTreeSet::new(),
        take_back_by: None,
        policy: ElectionPolicy::default(),
    }
}

impl Node {
    fn new(number: u8, groups: &VipGroups) -> Self {
        let sender = Sender { node: NodeName(format!("n{number}")), instance: "svc".to_owned() };
        let election = HelloElection::new(options(number, sender));
        Self {
            election,
            mac: MacAddress::new([2, 0, 0, 0, 0, number]),
            is_running: true,
            starved_until: Time::START,
            is_plugged: true,
            kernel_answers: false,
            installed_vips: BTreeSet::new(),
            installed_groups: InstalledGroups::default(),
            events: Vec::new(),
            hellos: 0,
            desired: DesiredState {
                groups: Arc::new(groups.clone()),
                candidate_groups: crate::model::hello::CandidateGroups {
                    services: Some(default_group_id()),
                    control_plane: None,
                },
                ..DesiredState::default()
            },
        }
    }
}
