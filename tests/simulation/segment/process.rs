//! The process on a node: the real machine, and the thread that drives it as the announcer does.
//!
//! Whatever arrives is handed over in the order of arrival, with the time at which the kernel received it; what else is
//! new comes before that or after it, with the time at which it is looked at; then the machine is woken if its time has
//! come.

use super::arp_limit::RecentFrames;
use super::network::{Frame, Hosts, Said, gateway_ip, host_of, node_ip, only};
use super::raft::Member;
use super::vips::{Announcer, VipThread};
use super::{Records, Run, SimEvent};
use announcer_core::election::unicast::UnicastPeers;
use announcer_core::election::{ElectionOptions, ElectionPolicy, HelloElection, Input, Output};
use announcer_core::fence::table::recent_time;
use announcer_core::health::access::AccessMonitor;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::forwarding_advert::NodeAddresses;
use announcer_core::model::hello::{BootId, GroupId, Hello, Sender};
use announcer_core::model::interface_input::{
    DesiredState, InstalledGroups, InterfaceState, LowerLinks,
};
use announcer_core::model::vip_groups::{Ownership, ShutdownProgress, TakeoverReason};
use announcer_core::raft::RecordSync;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::discriminant;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::kubernetes::{Access, NodeName};
use types::state_machine::{StateMachine, Time};

/// Frames that wait in the socket; more are lost.
const SOCKET: usize = 4_000;
/// A machine that wants to be woken more often than this at one moment would never let go of the processor.
const WAKES: usize = 64;

/// A process.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) machine: HelloElection,
    /// Empty in a cluster.
    unicast: UnicastPeers,
    pub(super) life: u64,
    /// When it started, by the node's clock.
    pub(super) born: Duration,
    /// Until then it stands still.
    pub(super) paused_until: Duration,
    /// Each frame with the time of its arrival.
    socket: VecDeque<(Duration, Input)>,
    /// The latest of each kind that it has not looked at.
    news: Vec<Input>,
    /// When it will be woken.
    alarm: Option<Duration>,
    /// What it owns, as everything that acts on it knows.
    pub(super) published: Ownership,
    pub(super) vip_thread: VipThread,
    /// The revision of that.
    revision: u64,
    /// What it has been told to want, last.
    pub(super) wanted: Option<DesiredState>,
    /// Which state of the API that was.
    pub(super) wanted_version: u64,
    /// What it was told about the kernel, last.
    pub(super) placed: InstalledGroups,
    /// Whether the thread that places addresses will look again.
    pub(super) placing: bool,
    pub(super) announcer: Announcer,
    budget: ArpBudget,
    pub(super) recent_frames: RecentFrames,
    /// For each ownership of a claim: when it changed last, and the number of its addresses.
    pub(super) moved: BTreeMap<(GroupId, Time), (Duration, usize)>,
    pub(super) access_monitor: AccessMonitor,
    /// Records as they were seen, and when they were last seen to change.
    pub(super) records: BTreeMap<usize, (u64, Time)>,
    /// Its part in the raft group, outside a cluster.
    pub(super) raft: Member,
    /// Time between its hellos, as its last one says.
    pub(super) spoken: Duration,
    /// Nodes of whose present process it has received a hello.
    pub(super) heard: Hosts,
    /// When it last heard each node say that it is not healthy.
    pub(super) heard_unhealthy_at: BTreeMap<usize, Duration>,
    /// Whether it is about to end.
    pub(super) leaving: bool,
}

impl Process {
    /// What its clock shows when the node's shows this.
    pub(super) fn time(&self, clock: Duration) -> Time {
        Time::at(clock.saturating_sub(self.born))
    }

    pub(super) fn reports_loss_from(&self, node: &NodeName) -> bool {
        self.machine.heard_members().lossy_nodes.contains(node)
    }

    /// Lets it know, when it next looks; what it has not looked at of the same kind is outdated.
    pub(super) fn tell(&mut self, input: Input) {
        self.news.retain(|other| discriminant(other) != discriminant(&input));
        self.news.push(input);
    }

    fn hear(&mut self, received: Duration, input: Input) {
        if self.socket.len() < SOCKET {
            self.socket.push_back((received, input));
        }
    }

    fn note_peer(&mut self, received: Time, input: &Input) {
        let is_new = match input {
            Input::NeighborReceived { ip, mac, .. } => self.unicast.on_neighbor(*ip, *mac),
            Input::HelloReceived { hello, mac, is_unicast } => {
                let is_new = self.unicast.on_neighbor(node_ip(host_of(*mac)), *mac);
                self.unicast.on_hello(received, hello, *mac, !is_unicast);
                is_new
            }
            _ => false,
        };
        if is_new {
            self.machine.queue_hello();
        }
    }

    /// Records the owned claims that have changed since they were published, or whose addresses are being probed.
    fn note_moves(&mut self, clock: Duration) {
        let Some(wanted) = &self.wanted else { return };
        for (id, owned) in &self.machine.ownership().groups {
            let addresses = wanted.groups.get(id).map_or(0, |group| group.vips.len());
            let has_changed = self.revision != self.machine.revision()
                && self.published.groups.get(id) != Some(owned);
            if has_changed || !self.published.settled || owned.vips.len() < addresses {
                self.moved.insert((*id, owned.since), (clock, addresses.max(owned.vips.len())));
            }
        }
    }

    /// The next thing to do, done; `news_first` before the frames that came earlier.
    fn next(&mut self, clock: Duration, news_first: bool) -> Option<Vec<Output>> {
        if news_first && !self.news.is_empty() {
            let input = self.news.remove(0);
            return Some(self.machine.handle_input(self.time(clock), input));
        }
        if let Some((received, input)) = self.socket.pop_front() {
            let received = self.time(received);
            self.note_peer(received, &input);
            return Some(self.machine.handle_input(received, input));
        }
        let now = self.time(clock);
        if !self.news.is_empty() {
            let input = self.news.remove(0);
            return Some(self.machine.handle_input(now, input));
        }
        let due = self.machine.next_timeout().is_some_and(|deadline| deadline <= now);
        due.then(|| self.machine.handle_timeout(now))
    }
}

impl Run {
    /// A new process on this node.
    pub(super) fn start(&mut self, who: usize) {
        let now = self.now;
        let (boot, interface) = (BootId(self.rng.next()), self.interface_of(who));
        let spread = self.scene.spread;
        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            process.heard &= !only(who);
        }
        let Some(node) = self.nodes.get_mut(who) else { return };
        node.lives += 1;
        let settings = ElectionOptions {
            sender: Sender { node: node.name.clone(), instance: "svc".to_owned() },
            process_start: boot,
            interval: node.interval,
            fence_time: node.fence_time,
            rebalance: spread,
            take_back_by: None,
            left_to_kernel: node.kernel.left_to_it(node.clock(now)),
            policy: match self.circumstances.records {
                Records::Leases => ElectionPolicy::default(),
                Records::Raft => ElectionPolicy::standalone(who == 0),
            },
        };
        let mut unicast = UnicastPeers::default();
        if settings.policy.unicast_to_peers {
            unicast.set_addresses(&interface.nodes);
        }
        let budget = ArpBudget::new(self.scene.arp_cap);
        let mut machine = HelloElection::new(settings);
        machine.share_budget(budget.clone());
        node.access = Access::Unsure;
        let mut process = Process {
            unicast,
            machine,
            life: node.lives,
            born: node.clock(now),
            paused_until: Duration::ZERO,
            socket: VecDeque::new(),
            news: Vec::new(),
            alarm: None,
            published: Ownership::default(),
            vip_thread: VipThread::default(),
            revision: 0,
            wanted: None,
            wanted_version: 0,
            placed: InstalledGroups::default(),
            placing: false,
            announcer: Announcer::new(
                self.circumstances.announcement_interval,
                budget.clone(),
                self.scene.gateway,
            ),
            budget,
            recent_frames: RecentFrames::default(),
            moved: BTreeMap::new(),
            access_monitor: AccessMonitor::new(self.scene.access_schedule()),
            records: BTreeMap::new(),
            raft: Member::new(RecordSync::new(node.name.clone())),
            spoken: node.interval,
            heard: 0,
            heard_unhealthy_at: BTreeMap::new(),
            leaving: false,
        };
        process.tell(Input::InterfaceChanged(interface));
        // Nothing is known before the API server was asked.
        let unknown = DesiredState { incomplete: true, ..DesiredState::default() };
        process.tell(Input::DesiredState(unknown));
        let life = process.life;
        node.process = Some(process);
        self.note(|| format!("n{who} starts, life {life}"));
        let delay = ms_between(&mut self.rng, 5, 300);
        self.plan(delay, SimEvent::Sync(who));
        let delay = ms_between(&mut self.rng, 5, 300);
        self.plan(delay, SimEvent::Records(who, life));
        self.report_placed(who);
        self.step(who);
    }

    /// The process ends at once; what it has placed stays in the kernel.
    pub(super) fn stop(&mut self, who: usize) {
        let Some(node) = self.nodes.get_mut(who) else { return };
        if node.process.take().is_some() {
            self.note(|| format!("n{who} ends"));
        }
        self.judge.gone(who);
    }

    /// How the process sees its interface.
    pub(super) fn interface_of(&self, who: usize) -> InterfaceState {
        let node = self.nodes.get(who);
        InterfaceState {
            carrier: node.is_some_and(|node| node.carrier),
            mac: node.map(|node| node.mac),
            gateways: self.scene.gateway.then(gateway_ip).into_iter().collect(),
            nodes: (0..self.scene.nodes).filter(|other| *other != who).map(node_ip).collect(),
            // The reply to a ping finds its way by the hardware address, so any source will do.
            ping_sources: NodeAddresses {
                v4: Some(Ipv4Addr::LOCALHOST),
                v6: Some(Ipv6Addr::LOCALHOST),
            },
            lower: LowerLinks {
                bond_failover_time: self.scene.bond_failover_time,
                has_bridge: self.scene.has_bridges,
                ..LowerLinks::default()
            },
            ..InterfaceState::default()
        }
    }

    /// A frame reaches a host.
    pub(super) fn arrive(&mut self, to: usize, frame: &Frame) {
        let now = self.now;
        let has_flag = self.has_yielding_fence(frame.from);
        let Some(node) = self.nodes.get_mut(to) else { return self.other_host_hears(to, frame) };
        if !node.is_up() {
            return;
        }
        let mac = super::network::mac_of(frame.from);
        let input = match &frame.said {
            Said::Hello(hello) => {
                // The model of the kernel decides whether the fence yields.
                let fence_yields = hello.fence_yields && has_flag;
                let hello = Hello { fence_yields, ..hello.clone() };
                Input::HelloReceived { hello, mac, is_unicast: frame.to.is_some() }
            }
            Said::Answer(ip, mac) => {
                Input::NeighborReceived { ip: *ip, mac: *mac, gratuitous: false }
            }
            Said::Announcement(ip) => Input::NeighborReceived { ip: *ip, mac, gratuitous: true },
            Said::RouterRequest(ip) => Input::NeighborReceived { ip: *ip, mac, gratuitous: false },
            Said::RouterReply(_) => {
                Input::NeighborReceived { ip: gateway_ip(), mac, gratuitous: false }
            }
            Said::Echo(ip) => Input::EchoReceived { ip: *ip, mac },
            Said::Ask(ip) => Input::ProbeReceived { ip: *ip, mac, is_unicast: frame.to.is_some() },
            Said::Ping(_) | Said::Other => Input::FrameReceived(mac),
        };
        let clock = node.clock(now);
        let own = node.mac;
        if let Some(process) = &mut node.process {
            if let Said::Hello(hello) = &frame.said {
                process.heard |= only(frame.from);
                if !hello.health.services.is_healthy() && process.paused_until <= now {
                    process.heard_unhealthy_at.insert(frame.from, now);
                }
            }
            if let Said::RouterReply(ip) = frame.said {
                process.announcer.on_router_reply(process.time(clock), ip);
                // A router that answers at last is told the other addresses that it has missed.
                let groups = process.published.groups.iter();
                process.moved.extend(
                    groups.map(|(id, owned)| ((*id, owned.since), (clock, owned.vips.len()))),
                );
            }
            process.hear(clock, input);
        }
        if let Said::Answer(ip, _) | Said::Announcement(ip) | Said::RouterRequest(ip) = &frame.said
        {
            node.kernel.hear(*ip, matches!(frame.said, Said::Announcement(_)), clock);
        }
        // The fence is for ARP and NDP only.
        if let Said::Ping(ip) = frame.said
            && (node.kernel.has(ip) || ip == node_ip(to))
        {
            self.send(to, Some(mac), Said::Echo(ip));
        }
        if let Said::Ask(ip) = frame.said
            && self.circumstances.kernels_answer
            && (self.answers_for(to, ip) || ip == node_ip(to))
        {
            self.send(to, Some(mac), Said::Answer(ip, own));
        }
        self.step(to);
    }

    /// Lets a process look at everything that is new, if it runs.
    pub(super) fn step(&mut self, who: usize) {
        let mut wakes = 0;
        let news_first = self.rng.one_in(2);
        loop {
            let now = self.now;
            let Some(node) = self.nodes.get_mut(who).filter(|node| node.runs(now)) else { return };
            let clock = node.clock(now);
            let Some(process) = &mut node.process else { return };
            if process.socket.is_empty() && process.news.is_empty() {
                wakes += 1;
            }
            let Some(outputs) = process.next(clock, news_first) else { break };
            let outputs = process.unicast.add_copies(process.time(clock), &process.budget, outputs);
            process.note_moves(clock);
            self.carry_out(who, outputs);
            if wakes > WAKES {
                return self.wrong(format!("n{who} wants to be woken at one moment for ever"));
            }
        }
        self.publish(who);
        self.set_alarm(who);
    }

    fn carry_out(&mut self, who: usize, outputs: Vec<Output>) {
        for output in outputs {
            self.hash_output(who, &output);
            match output {
                Output::SendHello { hello, to } => {
                    self.check_hello(who, &hello);
                    self.renew_fence(who, &hello);
                    self.send(who, to, Said::Hello(hello));
                }
                Output::SendProbe { ip, to, .. } => {
                    self.note(|| format!("n{who} asks for {ip} {to:?}"));
                    self.check_budget(who, ip);
                    self.send(who, to, Said::Ask(ip));
                }
                Output::SendPing { ip, to, .. } => self.send(who, Some(to), Said::Ping(ip)),
                Output::Report(news) => self.note(|| format!("n{who} tells {news:?}")),
            }
        }
    }

    /// The hello of an owner, on its way out, renews the fence.
    fn renew_fence(&mut self, who: usize, hello: &Hello) {
        let now = self.now;
        self.outcome.hellos += 1;
        let Some(node) = self.nodes.get_mut(who) else { return };
        let leaving = node.process.as_ref().is_some_and(|process| process.leaving);
        if hello.owned_count > 0 && node.carrier && !(leaving && node.kernel.left_open) {
            node.kernel.left_open = false;
            node.kernel.live_until = node.clock(now) + node.fence_time;
            let yields_at = node.clock(now) + recent_time(node.fence_time);
            node.kernel.yields_at = node.kernel.yields_at.map(|_| yields_at);
        }
        if let Some(process) = &mut node.process
            && !hello.interval.is_zero()
        {
            process.spoken = hello.interval;
        }
        if self.trace.is_some() && !(hello.statements.is_empty() && hello.owned_count == 0) {
            let said: Vec<_> =
                hello.statements.iter().take(6).map(|statement| self.said(statement)).collect();
            let (sequence, owned, wish) = (hello.sequence, hello.owned_count, hello.kind);
            self.note(|| {
                format!("n{who} hello {sequence} owns {owned} {wish:?} {}", said.join(", "))
            });
        }
    }

    fn said(&self, statement: &announcer_core::model::hello::Statement) -> String {
        let claim = self.claims.iter().position(|claim| claim.id == statement.group);
        let says = match statement.state {
            announcer_core::model::hello::ReportedState::HandingOver(id) => {
                let to = self.nodes.iter().position(|node| {
                    Sender { node: node.name.clone(), instance: "svc".to_owned() }.id() == id
                });
                format!("Gives to {to:?}")
            }
            says => format!("{says:?}"),
        };
        format!("c{} {says} in {}", claim.unwrap_or(99), statement.epoch)
    }

    /// Tells everybody on this node what it owns, if that has changed.
    fn publish(&mut self, who: usize) {
        let now = self.now;
        let Some(process) = self.nodes.get_mut(who).and_then(|node| node.process.as_mut()) else {
            return;
        };
        let revision = process.machine.revision();
        if std::mem::replace(&mut process.revision, revision) == revision
            || process.machine.ownership() == &process.published
        {
            return;
        }
        let fresh = process.machine.ownership().clone();
        let before = std::mem::replace(&mut process.published, fresh.clone());
        process.vip_thread.set_ownership(fresh.clone());
        let leaves = process.leaving && fresh.shutdown != ShutdownProgress::Unfinished;
        self.hash_ownership(who, revision, &fresh);
        for (id, owned) in &fresh.groups {
            let claim = self.claims.iter().position(|claim| claim.id == *id);
            match before.groups.get(id) {
                None => self.taken(who, claim.unwrap_or(usize::MAX), owned.epoch, &owned.reason),
                Some(known) if known.epoch != owned.epoch => {
                    self.note(|| format!("n{who} has c{claim:?} in {}", owned.epoch));
                }
                Some(_) => {}
            }
        }
        let lost: BTreeSet<_> =
            before.groups.keys().filter(|id| !fresh.groups.contains_key(id)).collect();
        for id in lost {
            let claim = self.claims.iter().position(|claim| claim.id == *id);
            self.note(|| format!("n{who} owns c{claim:?} no more"));
        }
        if before.settled != fresh.settled {
            self.note(|| format!("n{who} settled: {}", fresh.settled));
        }
        self.judge.owns(
            who,
            self.claims.iter().map(|claim| fresh.groups.contains_key(&claim.id)),
            now,
        );
        self.look_at_addresses(who);
        if leaves {
            if fresh.shutdown == ShutdownProgress::LeftToKernel
                && let Some(node) = self.nodes.get_mut(who)
            {
                let clock = node.clock(now);
                node.kernel.leave_open(clock);
            }
            self.plan(Duration::from_millis(10), SimEvent::Gone(who, self.life_of(who)));
        }
    }

    /// A node has taken a claim.
    fn taken(
        &mut self,
        who: usize,
        claim: usize,
        epoch: announcer_core::model::hello::Epoch,
        cause: &TakeoverReason,
    ) {
        self.note(|| format!("n{who} takes c{claim} in {epoch}: {cause:?}"));
        let moves = &mut self.outcome.moves;
        match cause {
            TakeoverReason::Unowned | TakeoverReason::Regrouped => moves.free += 1,
            TakeoverReason::OwnerSilent(_) => moves.silence += 1,
            TakeoverReason::HandedOver(_) => moves.given += 1,
            TakeoverReason::Released(_) => moves.released += 1,
            TakeoverReason::LeaseExpired => moves.lapsed += 1,
            TakeoverReason::Restarted => moves.restarted += 1,
        }
        self.judge_move(who, claim, cause);
    }

    /// The number of the process on a node.
    pub(super) fn life_of(&self, who: usize) -> u64 {
        self.nodes.get(who).map(|node| node.lives).unwrap_or_default()
    }

    fn set_alarm(&mut self, who: usize) {
        let now = self.now;
        let Some(node) = self.nodes.get_mut(who) else { return };
        let behind = node.behind;
        let Some(process) = &mut node.process else { return };
        let Some(deadline) = process.machine.next_timeout() else { return };
        let at = (process.born + behind + deadline.since_start()).max(now);
        if process.alarm.is_none_or(|alarm| at < alarm) {
            process.alarm = Some(at);
            let life = process.life;
            let late = self.rng.time(self.scene.lateness);
            self.queue.plan(at + late, SimEvent::Wake(who, life));
        }
    }

    /// The alarm of a process.
    pub(super) fn wake(&mut self, who: usize, life: u64) {
        let now = self.now;
        let Some(node) = self.nodes.get_mut(who) else { return };
        let runs = node.runs(now);
        let Some(process) = node.process.as_mut().filter(|process| process.life == life) else {
            return;
        };
        if runs && process.alarm.is_some_and(|alarm| alarm <= now) {
            process.alarm = None;
            self.step(who);
        }
    }

    /// A process that stood still goes on: it has slept through its alarms.
    pub(super) fn resume(&mut self, who: usize) {
        let now = self.now;
        let Some(node) = self.nodes.get_mut(who).filter(|node| node.runs(now)) else { return };
        let Some(process) = &mut node.process else { return };
        process.alarm = None;
        let late = process.placing;
        let life = process.life;
        self.note(|| format!("n{who} goes on"));
        if late {
            // Two threads: which of them is first to run again is chance.
            let delay = self.rng.time(Duration::from_millis(2));
            self.plan(delay, SimEvent::Places(who, life));
        }
        let delay = self.rng.time(Duration::from_millis(1));
        self.plan(delay, SimEvent::Looks(who, life));
        self.plan(delay, SimEvent::Announces(who));
    }
}

/// So many milliseconds.
pub(super) fn ms_between(rng: &mut crate::rng::Rng, least: usize, most: usize) -> Duration {
    Duration::from_millis(u64::try_from(rng.between(least, most)).unwrap_or_default())
}
