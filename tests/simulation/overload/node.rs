//! A node of the overloaded segment: its kernel, and a process that reads frames as the hello thread does.

use super::Requests;
use crate::rng::Rng;
use announcer_core::election::fence_time::fence_time;
use announcer_core::election::{ElectionOptions, ElectionPolicy, HelloElection, Input, Output};
use announcer_core::model::hello::{BootId, Hello, HelloKind, Sender};
use announcer_core::model::interface_input::{DesiredState, InstalledGroups, InterfaceState};
use announcer_core::model::recorded_owners::RecordedOwners;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::NodeName;
use types::state_machine::{StateMachine, Time};

const INTERVAL: Duration = Duration::from_millis(50);
/// Frames that wait in the socket; more are lost.
const SOCKET_LEN: usize = 4_000;
/// The hello thread reads so many frames at most before it looks at its timers.
const MAX_FRAMES_PER_READ: usize = 4_096;
/// With so many other owners the hello thread lets frames queue up, for [`BATCH_PAUSE`] at most.
const MIN_OWNERS_FOR_BATCHES: usize = 8;
const BATCH_PAUSE: Duration = Duration::from_millis(25);
/// Two busy nodes may take a group without owner at once. Within this time one of them has given it up.
const CONTEST_TIME: Duration = Duration::from_millis(500);
/// Linux grants a CPU limit in ten periods a second.
const PERIODS_PER_SECOND: usize = 10;
const PERIOD: Duration = Duration::from_millis(100);

pub(super) fn name_of(who: usize) -> NodeName {
    NodeName(format!("n{who}"))
}

fn mac_of(who: usize) -> MacAddress {
    let [high, low] = u16::try_from(who).unwrap_or(u16::MAX).to_be_bytes();
    MacAddress::new([2, 0, 0, 0, high, low])
}

fn node_at(mac: MacAddress) -> usize {
    let [.., high, low] = mac.octets();
    usize::from(u16::from_be_bytes([high, low]))
}

pub(super) struct Frame {
    pub(super) from: usize,
    /// `None` for all nodes.
    pub(super) to: Option<usize>,
    input: Input,
}

/// The CPU time of a process, in frames that it reads or sends. As under a CPU limit, it stands still when it has used up a period's.
pub(super) struct Cpu {
    per_period: usize,
    used_in_period: usize,
    period_ends_at: Time,
    pub(super) used: usize,
}

impl Cpu {
    pub(super) const fn set_limit(&mut self, frames_per_second: usize) {
        self.per_period = frames_per_second.div_ceil(PERIODS_PER_SECOND);
    }

    fn is_available(&mut self, now: Time) -> bool {
        if now >= self.period_ends_at {
            self.period_ends_at = self.period_ends_at + PERIOD;
            self.used_in_period = self.used_in_period.saturating_sub(self.per_period);
        }
        self.used_in_period < self.per_period
    }

    const fn count_frame(&mut self) {
        self.used_in_period += 1;
        self.used += 1;
    }
}

fn new_election(
    who: usize,
    desired: &DesiredState,
    leases: &Arc<RecordedOwners>,
    rng: &mut Rng,
) -> HelloElection {
    let mut election = HelloElection::new(ElectionOptions {
        sender: Sender { node: name_of(who), instance: "svc".to_owned() },
        process_start: BootId(rng.next()),
        interval: INTERVAL,
        fence_time: fence_time(INTERVAL),
        rebalance: true,
        take_back_by: None,
        left_to_kernel: BTreeSet::new(),
        policy: ElectionPolicy::default(),
    });
    election.handle_input(Time::START, Input::DesiredState(desired.clone()));
    election.handle_input(Time::START, Input::LeasesChanged(Arc::clone(leases)));
    election
}

pub(super) struct Node {
    who: usize,
    election: HelloElection,
    desired: DesiredState,
    leases: Arc<RecordedOwners>,
    requests: Requests,
    pub(super) cpu: Cpu,
    pub(super) has_carrier: bool,
    /// Each frame with the time of its arrival.
    socket: VecDeque<(Time, Rc<Frame>)>,
    /// Frames that were read since the last look at the timers.
    frames_read: usize,
    sleeps_until: Time,
    /// These two are for [`Requests::Unlimited`].
    last_hello: Option<Hello>,
    next_request_at: Time,
    /// The revision of the ownership that `vips` follows.
    revision: u64,
    /// Addresses on the interface, and since when.
    pub(super) vips: BTreeMap<Vip, Time>,
    /// Number of addresses that have left it after [`CONTEST_TIME`], except for a lost carrier.
    pub(super) lost_vips: usize,
    fence_closes_at: Time,
}

impl Node {
    pub(super) fn new(
        who: usize,
        desired: &DesiredState,
        leases: &Arc<RecordedOwners>,
        requests: Requests,
        rng: &mut Rng,
    ) -> Self {
        let period_ends_at = Time::at(rng.time(PERIOD));
        let mut node = Self {
            who,
            election: new_election(who, desired, leases, rng),
            desired: desired.clone(),
            leases: Arc::clone(leases),
            requests,
            cpu: Cpu { per_period: usize::MAX, used_in_period: 0, period_ends_at, used: 0 },
            has_carrier: false,
            socket: VecDeque::new(),
            frames_read: 0,
            sleeps_until: Time::START,
            last_hello: None,
            next_request_at: Time::START,
            revision: 0,
            vips: BTreeMap::new(),
            lost_vips: 0,
            fence_closes_at: Time::START,
        };
        node.set_carrier(Time::START, true);
        node
    }

    pub(super) fn set_carrier(&mut self, now: Time, carrier: bool) {
        if carrier == self.has_carrier {
            return;
        }
        self.has_carrier = carrier;
        self.vips.clear();
        self.socket.clear();
        let mac = Some(mac_of(self.who));
        let state = InterfaceState { carrier, mac, ..InterfaceState::default() };
        self.election.handle_input(now, Input::InterfaceChanged(state));
    }

    /// Ends the process. The next one knows nothing, and begins with the carrier.
    pub(super) fn power_off(&mut self, now: Time, rng: &mut Rng) {
        self.set_carrier(now, false);
        self.election = new_election(self.who, &self.desired, &self.leases, rng);
    }

    /// A node that drains routes still sends hellos like an owner (E31).
    pub(super) fn is_owner(&self) -> bool {
        !self.vips.is_empty() || !self.election.ownership().draining.is_empty()
    }

    pub(super) fn send_hello_early(&mut self) {
        self.election.queue_hello();
        self.sleeps_until = Time::START;
    }

    /// The kernel receives a frame, and answers probes whatever the process does.
    pub(super) fn receive(&mut self, now: Time, frame: &Rc<Frame>, sent: &mut Vec<Frame>) {
        if !self.has_carrier || frame.from == self.who {
            return;
        }
        if let Input::ProbeReceived { ip, .. } = frame.input
            && now < self.fence_closes_at
            && self.vips.keys().any(|vip| vip.ip() == ip)
        {
            let input = Input::NeighborReceived { ip, mac: mac_of(self.who), gratuitous: false };
            sent.push(Frame { from: self.who, to: Some(frame.from), input });
        }
        if self.socket.len() < SOCKET_LEN {
            self.socket.push_back((now, Rc::clone(frame)));
        }
    }

    /// Reads the queued frames, and then runs the timeouts, as far as the CPU time goes.
    pub(super) fn run_process(&mut self, now: Time, sent: &mut Vec<Frame>) {
        if !self.cpu.is_available(now) || now < self.sleeps_until {
            return;
        }
        while self.frames_read < MAX_FRAMES_PER_READ
            && let Some((arrived_at, frame)) = self.socket.pop_front()
        {
            self.frames_read += 1;
            self.read_frame(arrived_at, &frame, sent);
            if !self.cpu.is_available(now) {
                return;
            }
        }
        self.frames_read = 0;
        if self.election.next_timeout().is_some_and(|at| at <= now) {
            for output in self.election.handle_timeout(now) {
                self.execute(now, output, sent);
            }
            self.install(now, sent);
        }
        if self.election.owner_count() >= MIN_OWNERS_FOR_BATCHES {
            let latest = now + BATCH_PAUSE;
            self.sleeps_until = self.election.next_timeout().map_or(latest, |at| at.min(latest));
        }
    }

    fn read_frame(&mut self, arrived_at: Time, frame: &Frame, sent: &mut Vec<Frame>) {
        self.cpu.count_frame();
        self.election.handle_input(arrived_at, frame.input.clone());
        if let Input::HelloReceived { hello, .. } = &frame.input
            && hello.kind == HelloKind::Solicit
        {
            self.repeat_last_hello(HelloKind::Regular, Some(frame.from), sent);
        }
    }

    fn execute(&mut self, now: Time, output: Output, sent: &mut Vec<Frame>) {
        let mac = mac_of(self.who);
        match output {
            Output::SendHello { hello, to } => {
                if self.requests == Requests::Unlimited {
                    self.last_hello = Some(hello.clone());
                    // The repeated hellos take its place.
                    if to.is_some() {
                        return;
                    }
                }
                if hello.owned_count > 0 {
                    self.fence_closes_at = now + fence_time(INTERVAL);
                }
                self.send_hello(hello, to.map(node_at), sent);
            }
            Output::SendProbe { ip, to, .. } => {
                let input = Input::ProbeReceived { ip, mac, is_unicast: to.is_some() };
                self.send(to.map(node_at), input, sent);
                if to.is_some() && now >= self.next_request_at {
                    self.next_request_at = now + INTERVAL;
                    self.repeat_last_hello(HelloKind::Solicit, None, sent);
                }
            }
            Output::SendPing { .. } | Output::Report(_) => {}
        }
    }

    /// Sends the requests and answers of [`Requests::Unlimited`]; otherwise there is no last hello.
    fn repeat_last_hello(&mut self, kind: HelloKind, to: Option<usize>, sent: &mut Vec<Frame>) {
        if let Some(hello) = self.last_hello.clone() {
            self.send_hello(Hello { kind, ..hello }, to, sent);
        }
    }

    fn send_hello(&mut self, hello: Hello, to: Option<usize>, sent: &mut Vec<Frame>) {
        let input = Input::HelloReceived { hello, mac: mac_of(self.who), is_unicast: to.is_some() };
        self.send(to, input, sent);
    }

    /// Puts the owned addresses onto the interface, and announces the new ones once.
    fn install(&mut self, now: Time, sent: &mut Vec<Frame>) {
        if self.revision == self.election.revision() {
            return;
        }
        self.revision = self.election.revision();
        let groups = &self.election.ownership().groups;
        let (mut vips, mut complete) = (BTreeSet::<Vip>::new(), BTreeSet::new());
        for (id, owned) in groups {
            let routed = self.desired.groups.get(id).filter(|wanted| wanted.routed);
            let installed = routed.map_or(&owned.vips, |wanted| &wanted.vips);
            vips.extend(installed);
            complete.extend((!installed.is_empty()).then_some(*id));
        }
        let installed =
            InstalledGroups { present: complete.clone(), complete, ..InstalledGroups::default() };
        self.election.handle_input(now, Input::InstalledGroups(installed));
        for (_, since) in self.vips.extract_if(.., |vip, _| !vips.contains(vip)) {
            self.lost_vips += usize::from(now.since(since) > CONTEST_TIME);
        }
        for vip in vips {
            if let Entry::Vacant(entry) = self.vips.entry(vip) {
                entry.insert(now);
                let (ip, mac) = (vip.ip(), mac_of(self.who));
                self.send(None, Input::NeighborReceived { ip, mac, gratuitous: true }, sent);
            }
        }
    }

    fn send(&mut self, to: Option<usize>, input: Input, sent: &mut Vec<Frame>) {
        self.cpu.count_frame();
        if self.has_carrier {
            sent.push(Frame { from: self.who, to, input });
        }
    }
}
