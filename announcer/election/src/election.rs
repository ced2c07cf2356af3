//! Election of VIP owners on one Ethernet segment, based on the hellos of its members.
//!
//! An owner sends a hello every interval. The next member in rank takes a VIP group over when its owner has been silent
//! for three of the owner's own intervals and the owner's kernel does not answer either. Every takeover raises the
//! epoch of the group, and the higher epoch wins where two owners meet. The Kubernetes API is not needed for any of
//! this. States, timers and the rules that comments cite by number are in docs/development/election.md.
//!
//! [`StateMachine::handle_input`] only records input; all decisions are made in [`StateMachine::handle_timeout`]. So a delayed process handles
//! everything that is queued for it before it sends anything or takes over.

pub mod address_ownership;
mod address_probe;
pub mod by_lease;
mod connectivity;
mod failure_detector;
pub mod fence_time;
mod former_owner;
pub mod frame;
mod frame_loss;
mod group_index;
mod handover;
mod heard;
mod hello_budget;
mod kernel_probe;
mod lease_conflicts;
mod lease_view;
mod members;
mod node_macs;
pub mod options;
mod other_clusters;
mod owner;
mod peer_vips;
mod preferred_nodes;
mod provisional;
mod ranking;
mod rebalance;
mod receive;
mod regrouping;
pub mod report;
pub mod request_limit;
mod restart;
mod rivals;
mod takeover;
mod timers;
mod transmit;
mod unheard;
pub mod unicast;
mod witnesses;

pub use address_probe::NOBODY;

use crate::election::address_probe::AddressProbes;
use crate::election::connectivity::SegmentConnectivity;
use crate::election::group_index::GroupIndex;
use crate::election::kernel_probe::KernelProbe;
use crate::election::members::{Member, Members};
use crate::election::node_macs::NodeMacs;
use crate::election::owner::PublishedGroup;
use crate::election::peer_vips::{FIRST_CLAIM_DELAY, Successors};
use crate::election::provisional::Provisional;
use crate::election::receive::ObservedOwner;
use crate::election::regrouping::Regrouping;
use crate::election::restart::Restart;
use crate::election::rivals::Duplicates;
use crate::election::timers::{Timer, TimerTable};
use crate::election::transmit::HelloQueue;
use crate::election::unheard::UnheardMembers;
use crate::election::witnesses::Witnesses;
use crate::model::arp_budget::{ArpBudget, Permit};
use crate::model::heard_members::HeardMembers;
use crate::model::hello::{BootId, Epoch, GroupId, Hello, Sender, SenderId};
use crate::model::interface_input::{DesiredState, InstalledGroups, InterfaceState};
use crate::model::recorded_owners::RecordedOwners;
use crate::model::vip_groups::{OwnedGroup, Ownership, ShutdownProgress, TakeoverReason};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::Role;
use types::state_machine::{StateMachine, Time};

/// State machine of the election on one interface. Call `handle_timeout` at once and whenever its next timeout has
/// passed, after handing over all input that has arrived.
#[derive(Debug, Clone)]
pub struct HelloElection {
    options: ElectionOptions,
    our_id: SenderId,
    desired: DesiredState,
    interface: InterfaceState,
    budget: ArpBudget,
    recorded_owners: Option<Arc<RecordedOwners>>,
    installed: InstalledGroups,
    members: Members,
    groups: BTreeMap<GroupId, GroupState>,
    index: GroupIndex,
    connectivity: SegmentConnectivity,
    witnesses: Witnesses,
    node_macs: NodeMacs,
    /// Hosts of other clusters whose hellos are ignored, because they have a name of ours.
    namesakes: BTreeSet<MacAddress>,
    kernel_probes: BTreeMap<SenderId, KernelProbe>,
    address_probes: AddressProbes,
    duplicates: Duplicates,
    regrouping: Regrouping,
    unheard: UnheardMembers,
    hello_queue: HelloQueue,
    restart: Restart,
    heard_members: Arc<HeardMembers>,
    ownership: Ownership,
    /// Incremented with every change of `ownership`.
    revision: u64,
    /// Hello interval of this node as an owner, after it was raised for the number of senders.
    raised_interval: Duration,
    timers: TimerTable,
    flags: Flags,
    times: RememberedTimes,
    events: Vec<ElectionEvent>,
}

/// Notes of one step for a later one.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a note by itself")]
struct Flags {
    /// Input has arrived that may change an owner.
    needs_evaluation: bool,
    /// The addresses of a group may have changed.
    vips_changed: bool,
    /// Which groups are owned may have changed, or anything else that is published of them.
    owned_changed: bool,
    /// An owned group may have to be handed over, or is being.
    may_hand_over: bool,
    /// Wanted addresses may be neither free nor probed.
    needs_address_check: bool,
    /// This node has the first rank for a group that another node owns.
    has_first_rank: bool,
}

/// Times that are compared with, and are no timers.
#[derive(Debug, Clone, Default)]
struct RememberedTimes {
    /// Time of the last `handle_timeout`.
    last_timeout_at: Time,
    /// Result of `earliest_timer`, which takes a look at all members; updated with every change of state.
    next_timeout: Option<Time>,
    /// Time at which `handle_timeout` is called unless this process is delayed.
    expected_timeout: Option<Time>,
    /// Time since which addresses are known to be free and not published.
    found_free_at: Option<Time>,
    /// Time since which this node is an owner that none of the live members receives.
    unheard_since: Option<Time>,
    /// Time at which a check of a VIP of peers passed after one had failed.
    checks_recovered_at: BTreeMap<GroupId, Time>,
}

impl HelloElection {
    /// Creates the state machine; nothing has been received yet.
    #[must_use]
    pub fn new(options: ElectionOptions) -> Self {
        let mut election = Self {
            our_id: options.sender.id(),
            restart: Restart::new(options.left_to_kernel.clone()),
            options,
            desired: DesiredState::default(),
            interface: InterfaceState::default(),
            budget: ArpBudget::default(),
            recorded_owners: None,
            installed: InstalledGroups::default(),
            members: Members::default(),
            groups: BTreeMap::new(),
            index: GroupIndex::default(),
            connectivity: SegmentConnectivity::default(),
            witnesses: Witnesses::default(),
            node_macs: NodeMacs::default(),
            namesakes: BTreeSet::new(),
            kernel_probes: BTreeMap::new(),
            address_probes: AddressProbes::default(),
            duplicates: Duplicates::new(),
            regrouping: Regrouping::default(),
            unheard: UnheardMembers::default(),
            hello_queue: HelloQueue::default(),
            heard_members: Arc::default(),
            ownership: Ownership::default(),
            revision: 0,
            raised_interval: Duration::ZERO,
            timers: TimerTable::default(),
            flags: Flags::default(),
            times: RememberedTimes::default(),
            events: Vec::new(),
        };
        election.timers.set(Timer::Rebalance, Time::START);
        election.timers.set(Timer::IsolationProbe, Time::START);
        election.times.next_timeout = election.earliest_timer();
        election
    }

    /// Lets probes count against the `budget` that the other senders on the interface use.
    pub fn share_budget(&mut self, budget: ArpBudget) {
        self.budget = budget;
    }

    /// Replaces [`ElectionOptions::fence_time`].
    pub const fn set_fence_time(&mut self, fence_time: Duration) {
        self.options.fence_time = fence_time;
    }

    /// Groups that this node owns, and their addresses.
    #[must_use]
    pub const fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    /// Revision of [`Self::ownership`]. Comparing it is cheaper than comparing a thousand addresses.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns whether this process was delayed and has to catch up with its input first. Until then it must not renew
    /// or announce anything based on its old state.
    #[must_use]
    pub fn is_catching_up(&self, now: Time) -> bool {
        self.timers.is_running(Timer::CatchUp, now)
    }

    /// Returns the number of other members that own a group, and so send hellos often.
    #[must_use]
    pub fn owner_count(&self) -> usize {
        self.members.all().filter(|member| member.has_claims()).count()
    }

    /// Sends a hello at the next timeout, even if none is due.
    pub fn queue_hello(&mut self) {
        self.hello_queue.mark_urgent();
        self.times.next_timeout = self.earliest_timer();
    }

    /// Asks all members for a hello at the next timeout, unless they were just asked.
    pub fn request_hellos(&mut self, now: Time) {
        self.hello_queue.request_hellos(now, self.request_interval());
        self.times.next_timeout = self.earliest_timer();
    }

    /// Asks the member at `mac` alone for a hello at the next timeout.
    pub fn request_hello_from(&mut self, mac: MacAddress) {
        // A process that shuts down requests nothing: only a goodbye says that it does.
        if !self.desired.shutting_down {
            self.hello_queue.request_hello_from(mac);
        }
        self.times.next_timeout = self.earliest_timer();
    }

    fn group_mut(&mut self, group_id: GroupId) -> &mut GroupState {
        self.groups.entry(group_id).or_default()
    }

    fn held(&self, group_id: GroupId) -> Option<&OwnerState> {
        self.groups.get(&group_id)?.held()
    }

    fn held_mut(&mut self, group_id: GroupId) -> Option<&mut OwnerState> {
        let held = self.groups.get_mut(&group_id)?.held_mut()?;
        self.flags.owned_changed = true;
        Some(held)
    }

    fn owned_groups(&self) -> BTreeSet<GroupId> {
        self.index.owned.clone()
    }

    /// Returns whether this node neither owns nor is releasing a group.
    fn owns_nothing(&self) -> bool {
        self.index.owned.is_empty() && self.index.releasing.is_empty()
    }

    fn is_candidate(&self, member: &Member, role: Role) -> bool {
        member.is_candidate(&self.options.sender, &self.desired, role)
    }

    fn is_settled(&self, now: Time) -> bool {
        self.connectivity.is_settled(now) && !self.is_catching_up(now)
    }

    fn can_send(&self) -> bool {
        self.connectivity.has_carrier()
            && !self.hello_queue.has_sent_goodbye()
            && !self.restart.is_waiting()
    }

    /// Detects that this process was delayed: silent members may have sent hellos meanwhile (E7).
    fn start_grace_if_timer_late(&mut self, now: Time) {
        let delay = self.times.expected_timeout.map_or(Duration::ZERO, |at| now.since(at));
        if delay > self.options.interval {
            self.timers.set(Timer::Grace, now + self.options.interval);
        }
        if delay > fence_time::max_delay(self.options.interval) {
            self.connectivity.on_delay(now);
            self.count_answers_of_kernel(now);
            self.timers.set(Timer::CatchUp, now + self.options.interval);
        }
    }

    /// Updates the published ownership and its revision.
    fn update_ownership(&mut self, now: Time) {
        let settled = self.is_settled(now) && !self.restart.is_waiting();
        let incomplete = self.desired.incomplete;
        let shutdown = if self.desired.shutting_down && self.has_released_all() {
            ShutdownProgress::Released
        } else if self.is_ready_to_restart(now) && self.is_restarting(now) {
            ShutdownProgress::LeftToKernel
        } else {
            ShutdownProgress::Unfinished
        };
        let healthier_nodes = self.healthier_nodes(now);
        let draining = self.draining_groups();
        let vips_changed = std::mem::take(&mut self.flags.vips_changed);
        let owned_changed = std::mem::take(&mut self.flags.owned_changed) || vips_changed;
        let Self { groups, desired, ownership, regrouping, .. } = self;
        let published = (ownership.settled, ownership.incomplete, ownership.shutdown);
        let mut has_changed = published != (settled, incomplete, shutdown)
            || ownership.healthier_nodes != healthier_nodes
            || ownership.draining != draining;
        (ownership.settled, ownership.incomplete, ownership.shutdown) =
            (settled, incomplete, shutdown);
        (ownership.healthier_nodes, ownership.draining) = (healthier_nodes, draining);
        let held = groups.iter().filter_map(|(id, state)| {
            let held = state.held()?;
            let wanted = desired.groups.get(id).map(AsRef::as_ref);
            let group = PublishedGroup::new(wanted, regrouping.with_leaving_vips(*id))?;
            Some((*id, held, state.owner_lost_at, group))
        });
        // Hardly ever has anything changed, and there may be a thousand groups, or a thousand addresses in one.
        let is_published = || {
            let mut held = held.clone();
            held.clone().count() == ownership.groups.len()
                && held.all(|(id, held, owner_lost_at, group)| {
                    ownership.groups.get(&id).is_some_and(|owned| {
                        owned.owner_lost_at == owner_lost_at
                            && held.is_published(owned, group, vips_changed)
                    })
                })
        };
        debug_assert!(owned_changed || is_published(), "a change of an owned group was not noted");
        if owned_changed && !is_published() {
            let updated = held.map(|(id, held, owner_lost_at, group)| {
                (id, OwnedGroup { owner_lost_at, ..held.to_owned_group(group) })
            });
            ownership.groups = updated.collect();
            has_changed = true;
        }
        self.revision = self.revision.wrapping_add(u64::from(has_changed));
    }

    /// Returns whether this node owns nothing any more and the goodbye was sent, where there is carrier.
    fn has_released_all(&self) -> bool {
        let is_notified = self.hello_queue.has_sent_goodbye() || !self.connectivity.has_carrier();
        self.owns_nothing() && is_notified
    }

    /// Returns the earliest time at which anything is due.
    fn earliest_timer(&self) -> Option<Time> {
        let now = self.times.last_timeout_at;
        if self.is_catching_up(now) {
            return self.timers.get(Timer::CatchUp);
        }
        if self.flags.needs_evaluation {
            return Some(now);
        }
        let is_settled = self.is_settled(now);
        let next_timer = self.timers.next(|timer| match timer {
            Timer::Evaluation | Timer::Handover | Timer::Announce | Timer::Yield => is_settled,
            Timer::Rebalance => is_settled && self.options.rebalance && !self.desired.shutting_down,
            Timer::IsolationProbe => self.may_be_isolated(now),
            // `CatchUp` is handled above, and nothing is due when `Grace` ends.
            Timer::CatchUp | Timer::Grace => false,
        });
        let settled = is_settled.then_some([
            self.address_probes.next_probe_at(),
            self.unheard.next_round_at(),
            self.kernel_probes.values().filter_map(KernelProbe::next_probe_at).min(),
            self.members.next_suspect_or_silent_at(now),
        ]);
        let next_hello = Some(self.hello_queue.next_hello_at(now)).filter(|_| self.can_send());
        let independent = [
            next_timer,
            next_hello,
            self.witnesses.next_probe_at(),
            self.node_macs.next_probe_at().filter(|_| self.can_send()),
            self.connectivity.next_change(now),
            self.index.releasing.values().min().copied(),
            self.restart.next_timeout(),
            self.options.take_back_by.filter(|at| self.restart.is_waiting() && *at > now),
        ];
        settled.into_iter().flatten().chain(independent).flatten().min()
    }
}

impl StateMachine for HelloElection {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        let on_time = self.times.expected_timeout.is_none_or(|at| now <= at);
        match input {
            Input::DesiredState(desired) => self.set_desired_state(now, desired),
            Input::InterfaceChanged(interface) => self.on_interface_change(now, interface),
            Input::HelloReceived { hello, mac, is_unicast } => {
                self.on_hello(now, hello, mac, is_unicast)
            }
            Input::NeighborReceived { ip, mac, gratuitous } => {
                self.on_neighbor(now, ip, mac, gratuitous);
            }
            Input::EchoReceived { ip, mac } => self.on_echo(now, ip, mac),
            Input::ProbeReceived { ip, mac, is_unicast } => self.on_probe(now, ip, mac, is_unicast),
            Input::FrameReceived(mac) => self.on_other_frame(now, mac),
            Input::LeasesChanged(recorded_owners) => self.on_recorded_owners(now, recorded_owners),
            Input::InstalledGroups(installed) => {
                self.installed = installed;
                self.flags.needs_evaluation = true;
            }
        }
        self.times.next_timeout = self.earliest_timer();
        if on_time {
            // The input may have postponed the next timeout; waiting for the later one is no delay.
            self.times.expected_timeout = self.next_timeout().map(|at| at.max(now));
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.start_grace_if_timer_late(now);
        self.check_isolation(now);
        self.check_one_way_loss(now);
        if !self.is_catching_up(now) {
            self.finish_releases(now);
            self.yield_duplicates(now);
            let mut kernel_probes = Vec::new();
            self.probe_suspects(now, &mut kernel_probes);
            if !self.take_back_groups(now) {
                self.evaluate_groups(now);
            }
            self.confirm_by_witness(now);
            self.run_handovers(now);
            self.poll_address_probes(now, &mut outputs);
            self.announce_again_if_due(now);
            self.call_unheard_members(now);
            self.probe_witness(now, &mut outputs);
            self.send_due_hellos(now, &mut outputs);
            // The request for hellos has to arrive first: it tells the owner what the probe is for (E59).
            outputs.append(&mut kernel_probes);
        }
        self.update_ownership(now);
        outputs.extend(self.events.drain(..).map(Output::Report));
        self.count_address_conflicts(&outputs);
        self.times.last_timeout_at = now;
        self.times.next_timeout = self.earliest_timer();
        self.times.expected_timeout = self.next_timeout();
        outputs
    }

    fn next_timeout(&self) -> Option<Time> {
        self.times.next_timeout
    }
}

/// Options of the hello election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElectionOptions {
    /// This process, as others name it.
    pub sender: Sender,
    /// Random number of this process, new with each start.
    pub process_start: BootId,
    /// Time between two hellos of an owner (`vip_hello_interval`).
    pub interval: Duration,
    /// Time for which the kernel keeps answering when the process has stopped, until the fence closes.
    pub fence_time: Duration,
    /// Spreads groups evenly over the nodes by planned handovers (`svc_election`).
    pub rebalance: bool,
    /// Addresses on this interface that the kernel answers for since the process before this one ended.
    pub left_to_kernel: BTreeSet<Vip>,
    /// When it is about to stop answering for them, if that is known.
    pub take_back_by: Option<Time>,
    /// Rules for a process with a load balancer, in a cloud, or outside a cluster.
    pub policy: ElectionPolicy,
}

/// Rules of the election that differ for a process with a load balancer, in a cloud, or outside a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a rule by itself")]
pub struct ElectionPolicy {
    /// The control-plane address is handed over at shutdown, never left to the kernel: what answers on it ends with this
    /// process.
    pub hand_over_at_shutdown: bool,
    /// Time after the start in which a group without owner is left to other nodes, one of which is preferred.
    pub first_claim_delay: Duration,
    /// A valid record keeps a group with its holder if no hello of that node is known. All peers of a raft group are meant to
    /// be on one segment, so hellos are filtered then.
    pub respect_unheard_holder: bool,
    /// Hellos of candidates for another control-plane group count as frames of any host. IDs of peers are free text, so other
    /// groups on the segment have the same ones.
    pub ignore_other_groups: bool,
    /// Hellos may not pass, and a takeover by mistake moves an address away from its owner. So the control-plane address
    /// waits for the first view of the records, and an owner that hears no member yields to a newer record.
    pub record_takes_precedence: bool,
    /// A failing node leaves groups without owner to other nodes: as an owner it may never hear of a healthier one.
    pub failing_node_defers: bool,
    /// The other nodes are few, and get hellos by unicast where multicast does not pass ([`unicast`]).
    pub unicast_to_peers: bool,
}

impl ElectionPolicy {
    /// Returns the rules outside a cluster. A peer that is not `preferred` (`startAsLeader`) waits a second for one that is.
    #[must_use]
    pub const fn standalone(preferred: bool) -> Self {
        Self {
            hand_over_at_shutdown: true,
            first_claim_delay: if preferred { Duration::ZERO } else { FIRST_CLAIM_DELAY },
            respect_unheard_holder: true,
            ignore_other_groups: true,
            record_takes_precedence: false,
            failing_node_defers: false,
            unicast_to_peers: true,
        }
    }
}

/// Input of the election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Groups that this node may own on this interface; replaces the previous set.
    DesiredState(DesiredState),
    /// State of the interface.
    InterfaceChanged(InterfaceState),
    /// A hello was received.
    HelloReceived {
        /// The decoded hello.
        hello: Hello,
        /// Ethernet source address.
        mac: MacAddress,
        /// Whether it was sent to this host alone.
        is_unicast: bool,
    },
    /// An ARP message with `ip` as its sender, or a neighbor advertisement for it, was received.
    NeighborReceived {
        /// IP address.
        ip: IpAddr,
        /// Hardware address that answers for it.
        mac: MacAddress,
        /// Sent unsolicited, as an announcement.
        gratuitous: bool,
    },
    /// The reply to a ping was received.
    EchoReceived {
        /// Its source.
        ip: IpAddr,
        /// Ethernet source address.
        mac: MacAddress,
    },
    /// An ARP probe, or a neighbor solicitation without a source address, was received.
    ProbeReceived {
        /// Address that is asked for.
        ip: IpAddr,
        /// Ethernet source address.
        mac: MacAddress,
        /// Whether it was sent to this host alone.
        is_unicast: bool,
    },
    /// Any other frame of another host was received; its source address.
    FrameReceived(MacAddress),
    /// Owners according to the Leases; replaces the previous view.
    LeasesChanged(Arc<RecordedOwners>),
    /// Groups whose addresses are installed.
    InstalledGroups(InstalledGroups),
}

/// Action requested by the election. Owned groups are no output but a set: [`HelloElection::ownership`].
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send this hello.
    SendHello {
        /// The hello.
        hello: Hello,
        /// Destination hardware address; `None` for multicast.
        to: Option<MacAddress>,
    },
    /// Send an ARP probe or a neighbor solicitation without a source address (RFC 5227 section 2.1.1, RFC 4861 section
    /// 7.2.2).
    SendProbe {
        /// Address to ask for.
        ip: IpAddr,
        /// Destination hardware address; `None` for broadcast or multicast.
        to: Option<MacAddress>,
        /// From the ARP budget.
        permit: Permit,
    },
    /// Send an ICMP echo request.
    SendPing {
        /// An address of this node.
        from: IpAddr,
        /// Destination address.
        ip: IpAddr,
        /// Destination hardware address.
        to: MacAddress,
        /// Hop limit.
        ttl: u8,
    },
    /// Log this event, and emit Kubernetes Events for it.
    Report(ElectionEvent),
}

/// Election event for the log, Kubernetes Events and metrics.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ElectionEvent {
    /// This node took over a group.
    TakenOver {
        /// The group.
        group_id: GroupId,
        /// Reason of the takeover.
        reason: TakeoverReason,
        /// Time since the last hello of the previous owner; zero if it was not silent.
        owner_silence: Duration,
    },
    /// This node stopped owning a group.
    Released {
        /// The group.
        group_id: GroupId,
        /// Reason of the release.
        reason: ReleaseReason,
    },
    /// A host that is no member answers for a wanted address. The address is not installed until it stops.
    AddressConflict {
        /// The address.
        ip: IpAddr,
        /// Hardware address of that host.
        mac: MacAddress,
        /// It keeps answering probes, so the address is left to it. Otherwise it was heard once, and the address is defended.
        is_confirmed: bool,
    },
    /// Another host uses the name of this node; its hardware address.
    DuplicateNodeName(MacAddress),
    /// The hello interval was raised because of the number of senders; the new interval.
    HelloIntervalRaised(Duration),
    /// The Lease holder of the group is alive, but cannot be reached on this segment.
    NetworkSplit(GroupId),
    /// Number of hellos of a member that were lost.
    HellosLost(u64),
    /// A member has a wanted address in another group. The address is not installed until that member removes it.
    AddressInOtherGroup {
        /// The address.
        ip: IpAddr,
        /// Hardware address of that member.
        mac: MacAddress,
    },
}

/// Reason why this node stopped owning a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReleaseReason {
    /// Handed over to this member.
    HandedOver(Sender),
    /// This member claims the group with a higher epoch.
    HigherEpoch(Sender),
    /// The interface has no carrier.
    NoCarrier,
    /// Nothing is received on the segment any more, or nobody receives this node.
    Isolated,
    /// Another host uses the name of this node.
    DuplicateNodeName,
    /// The Lease names another holder, which takes precedence.
    LeaseHeldElsewhere,
    /// The group is not wanted on this node any more.
    NotNeeded,
    /// The process is shutting down, and no other member has taken the group.
    ShutDown,
    /// This node may not own the group any more, and no other member has taken it.
    NotEligible,
}

impl ReleaseReason {
    /// All values of [`ReleaseReason::label`].
    pub const LABELS: [&'static str; 8] = [
        "given",
        "outranked",
        "no_carrier",
        "isolated",
        "duplicate_name",
        "recorded",
        "not_wanted",
        "left",
    ];

    /// Label value for metrics and JSON.
    #[must_use]
    pub const fn label(&self) -> &'static str {
        match self {
            Self::HandedOver(_) => "given",
            Self::HigherEpoch(_) => "outranked",
            Self::NoCarrier => "no_carrier",
            Self::Isolated => "isolated",
            Self::DuplicateNodeName => "duplicate_name",
            Self::LeaseHeldElsewhere => "recorded",
            Self::NotNeeded => "not_wanted",
            Self::ShutDown | Self::NotEligible => "left",
        }
    }

    /// Returns whether members are told of the release; there is no way to tell them without a working interface.
    const fn notifies_members(&self) -> bool {
        !matches!(self, Self::NoCarrier | Self::Isolated)
    }
}

impl fmt::Display for ReleaseReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HandedOver(to) => write!(f, "handed over to {to}"),
            Self::HigherEpoch(by) => write!(f, "{by} claims it with a higher epoch"),
            Self::NoCarrier => f.write_str("interface has no carrier"),
            Self::Isolated => f.write_str("no other host answers on the network"),
            Self::DuplicateNodeName => f.write_str("duplicate node name on the network"),
            Self::LeaseHeldElsewhere => f.write_str("Lease has another holder"),
            Self::NotNeeded => f.write_str("not needed on this node any more"),
            Self::ShutDown => f.write_str("kube-vip is shutting down, no successor"),
            Self::NotEligible => f.write_str("this node is no longer eligible, no successor"),
        }
    }
}

/// Own state of one VIP group, beside the statements of members.
#[derive(Debug, Clone, Default)]
struct GroupState {
    /// Highest epoch received for this group.
    highest_epoch: Epoch,
    /// Role of this node for the group.
    our_role: OurRole,
    /// Released last because the Lease named another holder.
    yielded_to_lease: bool,
    /// Time since which the Lease names another holder although this node owns the group.
    lease_mismatch_since: Option<Time>,
    /// Time until which the group is left to the member that its owner offered it to.
    reserved_until: Time,
    /// Time since which the group has no owner, and the reason a takeover would have.
    unowned_since: Option<(Time, TakeoverReason)>,
    /// Last owner seen, if it is another member.
    observed_owner: Option<ObservedOwner>,
    /// Time of the last hello of the previous owner, if that fell silent.
    owner_lost_at: Option<Time>,
}

/// Role of this node for a group.
#[derive(Debug, Clone, Default)]
enum OurRole {
    /// Not the owner.
    #[default]
    NotOwner,
    /// Owner.
    Owner(Box<OwnerState>),
    /// Owner until now; the addresses are being removed from the interface.
    Releasing {
        /// Epoch of the ended ownership.
        epoch: Epoch,
    },
}

/// State of a group that this node owns.
#[derive(Debug, Clone)]
struct OwnerState {
    epoch: Epoch,
    since: Time,
    reason: TakeoverReason,
    /// Addresses that no other host answers for.
    free_vips: BTreeSet<Vip>,
    /// All addresses are on the interface.
    all_installed: bool,
    /// Incremented when all addresses have to be announced again.
    announce_generation: u32,
    /// Whether to announce all addresses again when the next one is found free.
    announces_when_free: bool,
    /// Epoch of the last release by another member.
    last_release_epoch: Epoch,
    handover: Option<Handover>,
    /// Earliest time of the next handover attempt.
    next_handover_at: Time,
    /// When the API server of this owner, or of the previous one, last stalled. Set only if the previous
    /// owner handed over because of a stall (E43).
    last_stall_at: Option<Time>,
    /// Until then a candidate that does not accept may not have seen the group yet (E59).
    repeats_offers_until: Time,
    /// Earliest time of the next defense against an announcement of an unknown host.
    next_defense_at: Time,
    /// Last time that another host was heard with one of the addresses.
    contested_at: Option<Time>,
    /// Set until the ownership is confirmed.
    provisional: Option<Provisional>,
    /// Time until which the addresses wait for a record that names this node.
    awaits_record_until: Option<Time>,
    /// Peers or preferred nodes that should have the group instead of this one.
    successors: Successors,
}

/// Running handover of a group.
#[derive(Debug, Clone)]
struct Handover {
    to: Sender,
    /// Timeout, after which the next candidate is asked.
    until: Time,
    /// `to` has accepted.
    accepted: bool,
    /// Candidates that did not accept.
    already_asked: BTreeSet<SenderId>,
    /// Action when no candidate accepts.
    on_refusal: OnRefusal,
}

/// Action when no candidate accepts a handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OnRefusal {
    /// Stay the owner.
    Keep,
    /// Release the group.
    Release,
}

impl GroupState {
    /// Returns whether this node neither owns the group nor is releasing it.
    const fn is_idle(&self) -> bool {
        matches!(self.our_role, OurRole::NotOwner)
    }

    fn held(&self) -> Option<&OwnerState> {
        match &self.our_role {
            OurRole::Owner(held) => Some(held),
            _ => None,
        }
    }

    fn held_mut(&mut self) -> Option<&mut OwnerState> {
        match &mut self.our_role {
            OurRole::Owner(held) => Some(held),
            _ => None,
        }
    }

    /// Ends the ownership. Returns the epoch, or `None` if this node was not the owner.
    fn end_ownership(&mut self) -> Option<Epoch> {
        let mut epoch = self.held()?.epoch;
        if epoch == Epoch::PROVISIONAL {
            // An owner announces its addresses again once for each epoch in which "released" is said.
            self.highest_epoch = self.highest_epoch.next();
            epoch = self.highest_epoch;
        }
        self.our_role = OurRole::Releasing { epoch };
        Some(epoch)
    }
}

#[cfg(test)]
mod tests;
