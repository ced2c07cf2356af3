//! All DHCP leases that a node knows. The holder of a lease runs its clients and makes a record of each change; the other
//! nodes read the record, and know from it which addresses they may take over, and for how long.
//!
//! ```text
//!   holder:  hardware address is free -> interface is up -> clients -> record -> annotation
//!   others:  annotation -> record -> addresses, until they expire
//! ```

use crate::dhcp::client::{self, AddressUser, Client, DECLINE_PAUSE, Lease, Problem, Start};
use crate::dhcp::frames::{Incoming, Outgoing, link_local_address};
use crate::dhcp::plan::{
    ClientSpec, DhcpPlan, LeaseProblem, LeaseStatus, LeaseStatuses, ParentInterface, WantedLease,
};
use crate::dhcp::record::{DhcpLeaseRecord, RecordedAddress};
use crate::dhcp::{Reply, Server, ServerMessage, duid, v4};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::annotations::{DHCP_NODE_MAC, HWADDR};
use types::hash::hash64;
use types::state_machine::{StateMachine, Time};

/// Leases that begin at once. More, each within a second of the last, wait 1 to 10 s (RFC 2131 section 4.4.1).
const MAX_IMMEDIATE_STARTS: u32 = 10;
/// Time for which hosts may show that they have a preset hardware address.
const MAC_CHECK_TIME: Duration = Duration::from_millis(200);
/// Time until a hardware address that was in use is checked again.
const MAC_RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Input of [`Leases`].
#[derive(Debug, Clone)]
pub enum Input {
    /// There is a new plan.
    Planned(Arc<DhcpPlan>),
    /// The interface of an active lease can send, or why it cannot.
    InterfaceChanged(MacAddress, Result<(), String>),
    /// A frame has arrived on the interface with this index.
    Received(u32, Incoming),
    /// The election has found that this host keeps answering for an address.
    ConflictFound(IpAddr, MacAddress),
}

/// Output of [`Leases`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a frame for this lease.
    Send(MacAddress, Outgoing),
    /// Probe all known hosts on this interface; their answers show which hardware addresses are in use.
    ProbeHosts(ParentInterface),
}

/// What this node does for a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    /// Another node holds it.
    Standby,
    /// Hosts are probed from this time on; the last check found this one with the hardware address.
    AwaitsMacCheck(Time, Option<IpAddr>),
    /// Until this time, a host may show that it has the hardware address.
    ChecksMac(Time),
    /// The interface is not up, with the error if there is one.
    AwaitsInterface(Option<String>),
    /// Its clients run.
    Running,
    /// Its Services are gone. It is kept until its clients have told the server.
    Releasing,
}

/// A lease and its clients.
#[derive(Debug)]
pub struct DhcpLease {
    wanted: WantedLease,
    phase: Phase,
    record: Arc<DhcpLeaseRecord>,
    is_own_record: bool,
    /// The addresses that may be used, with times of this process.
    running: Vec<Lease>,
    clients: Vec<(Family, Client)>,
}

/// Converts between the time of this process and Unix time, in which records are written.
#[derive(Debug, Clone, Copy, Default)]
struct UnixClock {
    /// Unix time of [`Time::START`].
    start: Duration,
}

impl UnixClock {
    fn to_unix_seconds(self, time: Time) -> u64 {
        (time + self.start).since_start().as_secs()
    }

    fn time_from_unix_seconds(self, seconds: u64) -> Time {
        Time::at(
            Duration::from_secs(seconds)
                .saturating_sub(self.start)
                .min(Duration::from_secs(u32::MAX.into())),
        )
    }

    fn lease_to_record(self, lease: &Lease) -> RecordedAddress {
        let [renew_at, rebind_at, expires_at] = [lease.renew_at, lease.rebind_at, lease.expires_at]
            .map(|time| self.to_unix_seconds(time));
        RecordedAddress {
            address: lease.address,
            server_id: lease.server.id.clone(),
            renew_at,
            rebind_at,
            expires_at,
        }
    }

    fn lease_from_record(self, recorded: &RecordedAddress) -> Lease {
        let [renew_at, rebind_at, expires_at] =
            [recorded.renew_at, recorded.rebind_at, recorded.expires_at]
                .map(|seconds| self.time_from_unix_seconds(seconds));
        let server = Server { id: recorded.server_id.clone(), next_hop: MacAddress::BROADCAST };
        Lease { address: recorded.address, server, renew_at, rebind_at, expires_at }
    }
}

impl DhcpLease {
    fn new(wanted: WantedLease) -> Self {
        let record = Arc::new(DhcpLeaseRecord::empty(&wanted.spec));
        Self {
            wanted,
            phase: Phase::Standby,
            record,
            is_own_record: false,
            running: Vec::new(),
            clients: Vec::new(),
        }
    }

    /// Returns what the plan says, or said last.
    #[must_use]
    pub const fn wanted(&self) -> &WantedLease {
        &self.wanted
    }

    /// Returns the addresses that may be used.
    pub fn addresses(&self) -> impl Iterator<Item = Vip> {
        self.running.iter().map(|lease| lease.address)
    }

    /// Returns whether its interface has to be up.
    #[must_use]
    pub const fn is_active(&self) -> bool {
        matches!(self.phase, Phase::AwaitsInterface(_) | Phase::Running | Phase::Releasing)
    }

    /// Returns whether received frames matter.
    #[must_use]
    pub fn is_listening(&self) -> bool {
        matches!(self.phase, Phase::ChecksMac(_))
            || self.clients.iter().any(|(_, client)| client.is_listening())
    }

    /// Returns the hardware address in its frames.
    #[must_use]
    pub fn source_mac(&self) -> MacAddress {
        match &self.wanted.parent {
            Ok(parent) if self.wanted.spec.uses_node_mac => parent.mac,
            _ => self.wanted.spec.mac,
        }
    }

    fn is_on_interface(&self, index: u32) -> bool {
        self.wanted.parent.as_ref().is_ok_and(|parent| parent.index == index)
    }

    fn has_address(&self, ip: IpAddr) -> bool {
        self.running.iter().any(|lease| lease.address.ip() == ip)
    }

    fn is_probing(&self, ip: IpAddr) -> bool {
        self.clients.iter().any(|(_, client)| client.probed_address().map(Vip::ip) == Some(ip))
    }

    fn update(&mut self, now: Time, wanted: &WantedLease, clock: UnixClock) {
        let (old, new) = (&self.wanted.spec, &wanted.spec);
        let is_renamed = old.hostname != new.hostname;
        let is_same_client =
            (&old.families, &old.client_name, old.uses_node_mac, &old.macvlan, &self.wanted.parent)
                == (
                    &new.families,
                    &new.client_name,
                    new.uses_node_mac,
                    &new.macvlan,
                    &wanted.parent,
                );
        if self.phase == Phase::Releasing || !wanted.is_holder && new.is_control_plane() {
            *self = Self::new(wanted.clone());
        } else if is_renamed || !is_same_client || !wanted.is_holder {
            (self.phase, self.clients) = (Phase::Standby, Vec::new());
        }
        self.wanted.clone_from(wanted);
        if let Some(record) = new
            .record
            .as_ref()
            .filter(|record| record.revision >= self.record.revision && **record != self.record)
        {
            self.read_record(record, clock);
        }
        self.running.retain(|lease| {
            now < lease.expires_at && new.families.contains(&lease.address.family())
        });
        if is_renamed {
            // Only a renewal tells a DHCPv6 server the name.
            self.running.iter_mut().for_each(|lease| lease.renew_at = now);
        }
        if self.phase == Phase::Standby && wanted.is_holder {
            self.phase = match &wanted.parent {
                Err(error) => Phase::AwaitsInterface(Some(error.clone())),
                Ok(_) if new.is_mac_preset && !new.uses_node_mac => {
                    Phase::AwaitsMacCheck(now, None)
                }
                Ok(_) => Phase::AwaitsInterface(None),
            };
        }
    }

    /// Takes over the record of another node. Clients that run know better; they do not answer with a record at once, or two
    /// holders on a split network would overwrite each other without a pause.
    fn read_record(&mut self, record: &Arc<DhcpLeaseRecord>, clock: UnixClock) {
        if self.phase == Phase::Running {
            Arc::make_mut(&mut self.record).revision = record.revision;
            return;
        }
        (self.record, self.is_own_record) = (record.clone(), false);
        self.running =
            record.addresses.values().map(|recorded| clock.lease_from_record(recorded)).collect();
    }

    fn start_clients(&mut self, at: Time, attempts: u32, seed: u64) {
        let spec = &self.wanted.spec;
        let clients = spec.families.iter().map(|family| {
            let running = self.running.iter().find(|lease| lease.address.family() == *family);
            let requested = spec.requested.iter().copied().find(|vip| vip.family() == *family);
            let start = match (running, self.record.addresses.get(family), requested) {
                (Some(lease), ..) => Start::Running(lease.clone()),
                (None, Some(ended), _) => Start::Ended(ended.address),
                (None, None, Some(address)) if spec.is_control_plane() => Start::InUse(address),
                (None, None, requested) => Start::New(requested),
            };
            (*family, Client::new(*family, start, at, attempts, seed))
        });
        (self.clients, self.phase) = (clients.collect(), Phase::Running);
        self.clients.shrink_to_fit();
    }

    /// Passes an input, or else the time, to the client of `family`, and records what has become of its lease.
    fn run_client(
        &mut self,
        now: Time,
        family: Family,
        input: Option<client::Input>,
        clock: UnixClock,
    ) -> Vec<Output> {
        let Some((_, client)) =
            self.clients.iter_mut().find(|(client_family, _)| *client_family == family)
        else {
            return Vec::new();
        };
        let is_refused = |client: &Client| {
            matches!(client.problem(), Some(Problem::Nak(..))) && client.last_address().is_some()
        };
        let before = (client.lease().cloned(), is_refused(client));
        client.set_announced(self.wanted.announced.iter().any(|vip| vip.family() == family));
        let frames = match input {
            Some(input) => client.handle_input(now, input),
            None => client.handle_timeout(now),
        };
        if before != (client.lease().cloned(), is_refused(client)) {
            self.running.retain(|lease| lease.address.family() != family);
            self.running.extend(client.lease().cloned());
            self.running.shrink_to_fit();
            // The next client may run on another node: without its address, a Service has another owner.
            let pause = if client.last_address().is_some() {
                Duration::from_secs(1)
            } else {
                DECLINE_PAUSE
            };
            let retry_at =
                if client.lease().is_some() { 0 } else { clock.to_unix_seconds(now + pause) + 1 };
            let recorded = client
                .lease()
                .map(|lease| clock.lease_to_record(lease))
                .or_else(|| client.last_address().map(RecordedAddress::ended));
            let mut addresses = self.record.addresses.clone();
            addresses.remove(&family);
            addresses.extend(recorded.map(|recorded| (family, Box::new(recorded))));
            let revision = self.record.revision.saturating_add(1).min(u32::MAX - 1);
            self.record = Arc::new(DhcpLeaseRecord {
                revision,
                retry_at,
                addresses,
                ..DhcpLeaseRecord::empty(&self.wanted.spec)
            });
            self.is_own_record = true;
        }
        frames.into_iter().map(|frame| Output::Send(self.wanted.spec.mac, frame)).collect()
    }

    fn run_all_clients(
        &mut self,
        now: Time,
        input: Option<&client::Input>,
        clock: UnixClock,
    ) -> Vec<Output> {
        [Family::V4, Family::V6]
            .into_iter()
            .flat_map(|family| self.run_client(now, family, input.cloned(), clock))
            .collect()
    }

    fn is_addressee(&self, message: &ServerMessage) -> bool {
        let spec = &self.wanted.spec;
        let client_id =
            || if message.family == Family::V4 { v4::client_id(spec) } else { duid(spec.mac) };
        self.clients
            .iter()
            .any(|(family, client)| *family == message.family && client.xid() == Some(message.xid))
            && message.client_mac.is_none_or(|mac| mac == self.source_mac())
            && message.client_id.as_ref().is_none_or(|id| *id == client_id())
    }

    /// Handles that the host `mac` has `ip`. Returns what that means to a client.
    fn on_neighbor(
        &mut self,
        now: Time,
        ip: IpAddr,
        mac: MacAddress,
        plan: &DhcpPlan,
    ) -> Option<client::Input> {
        let spec = &self.wanted.spec;
        if mac == spec.mac && matches!(self.phase, Phase::ChecksMac(_)) {
            // The former holder, which may be a kube-vip, has these with good reason.
            let is_own = self.record.addresses.values().any(|recorded| recorded.address.ip() == ip)
                || ip == link_local_address(mac);
            if !is_own || plan.hosts.contains(&ip) {
                self.phase = Phase::AwaitsMacCheck(now + MAC_RECHECK_INTERVAL, Some(ip));
            }
        }
        let input = if mac == spec.mac {
            client::Input::AnnouncedByPeer
        } else {
            client::Input::ProbeAnswered(mac)
        };
        self.is_probing(ip).then_some(input)
    }

    fn next_timeout(&self) -> Option<Time> {
        let phase = match self.phase {
            Phase::AwaitsMacCheck(at, _) | Phase::ChecksMac(at) => Some(at),
            Phase::Releasing if !self.is_listening() => Some(Time::START),
            _ => None,
        };
        let clients = self.clients.iter().filter_map(|(_, client)| client.next_timeout());
        clients.chain(self.running.iter().map(|lease| lease.expires_at)).chain(phase).min()
    }

    fn status(&self) -> LeaseStatus {
        let spec = &self.wanted.spec;
        let problem = match &self.phase {
            Phase::AwaitsMacCheck(_, Some(host)) => Some(LeaseProblem::Refused(format!(
                "host {host} has the hardware address {}, change or remove {HWADDR}",
                spec.mac
            ))),
            Phase::AwaitsInterface(Some(error)) => Some(LeaseProblem::Refused(error.clone())),
            _ => {
                let problems = self.clients.iter().filter_map(|(family, client)| {
                    Some(problem_message(client.problem()?, *family, spec))
                });
                problems.reduce(|one, other| format!("{one}; {other}")).map(LeaseProblem::Waiting)
            }
        };
        let mut addresses: Vec<Vip> = self.addresses().collect();
        addresses.sort();
        LeaseStatus {
            addresses,
            record: self.record.clone(),
            is_writer: self.is_own_record || self.wanted.is_holder,
            problem,
        }
    }
}

fn problem_message(problem: &Problem, family: Family, spec: &ClientSpec) -> String {
    let request = if family == Family::V4 { "0.0.0.0" } else { "::" };
    match problem {
        Problem::NoAnswer if spec.uses_node_mac => format!(
            "{request}: no DHCP server offers an address, still trying; check that one runs, that its pool is not empty, and \
             that it tells clients apart by their identifier"
        ),
        Problem::NoAnswer => format!(
            "{request}: no DHCP server answers {}, still trying; check that one runs and that its pool is not empty; where the \
             network refuses a second MAC address (Wi-Fi, vSphere, clouds), set dhcp_node_mac or {DHCP_NODE_MAC}",
            spec.mac
        ),
        Problem::PoolEmpty => {
            format!("{request}: the pool of the DHCP server is empty, still trying; enlarge it")
        }
        Problem::Nak(address, text) => {
            format!("the DHCP server refused {address} (NAK {text:?}), asking again")
        }
        Problem::Conflict(address, user) => {
            let user = match user {
                AddressUser::Host(mac) => format!("host {mac}"),
                AddressUser::Node => "a node or gateway".to_owned(),
                AddressUser::Vip => "another Service or the control plane".to_owned(),
            };
            format!(
                "declined {address}, which {user} has; asking again, take it out of the pool of the DHCP server"
            )
        }
        Problem::Unusable(why) => {
            format!("{request}: ignoring the answer of the DHCP server: {why}")
        }
        Problem::NotRenewed(address) => {
            format!("the DHCP server has not renewed the lease of {address}, check that it runs")
        }
        Problem::Expired(address) => format!(
            "the DHCP lease of {address} has expired, asking again; check that the server runs"
        ),
    }
}

/// All leases of a node.
#[derive(Debug, Default)]
pub struct Leases {
    plan: Arc<DhcpPlan>,
    by_mac: BTreeMap<MacAddress, DhcpLease>,
    clock: UnixClock,
    attempts_until_problem: u32,
    random: u64,
    /// The last start of clients, and how many followed each other closely.
    recent_starts: (Time, u32),
    next_mac_check_at: Time,
}

impl Leases {
    /// Creates the state without leases. The arguments are those of [`Client::new`].
    #[must_use]
    pub fn new(attempts_until_problem: u32, seed: u64) -> Self {
        Self { attempts_until_problem, random: seed, ..Self::default() }
    }

    /// Tells the Unix time at `now`; it may jump. Leases that this node has obtained keep their length, those of other nodes
    /// are read again: a host without a battery learns the time after its start.
    pub fn set_unix_time(&mut self, now: Time, unix_time: Duration) {
        let start = unix_time.saturating_sub(now.since_start());
        let has_jumped = start.abs_diff(self.clock.start) > Duration::from_secs(1);
        self.clock.start = start;
        for lease in self
            .by_mac
            .values_mut()
            .filter(|lease| has_jumped && !lease.is_own_record && lease.clients.is_empty())
        {
            lease.read_record(&lease.record.clone(), self.clock);
            lease.running.retain(|running| now < running.expires_at);
        }
    }

    /// Returns all leases, also those that are being released.
    #[must_use]
    pub const fn all(&self) -> &BTreeMap<MacAddress, DhcpLease> {
        &self.by_mac
    }

    /// Returns the status of all leases of the plan.
    #[must_use]
    pub fn statuses(&self) -> LeaseStatuses {
        self.by_mac
            .iter()
            .filter(|(_, lease)| lease.phase != Phase::Releasing)
            .map(|(mac, lease)| (*mac, lease.status()))
            .collect()
    }

    fn set_plan(&mut self, now: Time, plan: Arc<DhcpPlan>) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.by_mac.retain(|mac, lease| {
            if plan.leases.contains_key(mac) || lease.phase == Phase::Releasing {
                return true;
            }
            let spec = &lease.wanted.spec;
            let is_gone = !spec.is_control_plane()
                && !spec.service_uids.iter().any(|uid| plan.service_uids.contains(uid));
            // Not the holder alone: endpoints often go just before their Service, and the lease is then between two nodes.
            let releases = is_gone
                && (lease.wanted.is_holder || lease.is_own_record)
                && lease.wanted.parent.is_ok();
            if releases {
                if lease.clients.is_empty() && (lease.is_own_record || lease.is_active()) {
                    lease.start_clients(now, 0, self.random);
                }
                lease.wanted.announced.clear();
                outputs.extend(lease.run_all_clients(
                    now,
                    Some(&client::Input::Removed),
                    self.clock,
                ));
                lease.phase = Phase::Releasing;
            }
            releases && !lease.clients.is_empty()
        });
        for (mac, wanted) in &plan.leases {
            let lease = self.by_mac.entry(*mac).or_insert_with(|| DhcpLease::new(wanted.clone()));
            lease.update(now, wanted, self.clock);
            // Anybody who may edit a Service can write a record.
            if lease.clients.is_empty() {
                lease.running.retain(|running| !plan.hosts.contains(&running.address.ip()));
            }
        }
        self.plan = plan;
        outputs
    }

    fn on_interface_result(&mut self, now: Time, mac: MacAddress, result: Result<(), String>) {
        let Some(lease) = self.by_mac.get_mut(&mac) else { return };
        match (&lease.phase, result) {
            (Phase::AwaitsInterface(_), Ok(())) => {
                let (last, count) = self.recent_starts;
                let count = if now.since(last) < Duration::from_secs(1) {
                    count.saturating_add(1)
                } else {
                    1
                };
                self.recent_starts = (now, count);
                self.random = hash64(&self.random.to_be_bytes());
                let retry_at = self
                    .clock
                    .time_from_unix_seconds(lease.record.retry_at)
                    .min(now + DECLINE_PAUSE);
                let delay =
                    if count > MAX_IMMEDIATE_STARTS { 1_000 + self.random % 9_000 } else { 0 };
                lease.start_clients(
                    retry_at.max(now + Duration::from_millis(delay)),
                    self.attempts_until_problem,
                    self.random,
                );
            }
            (Phase::AwaitsInterface(_) | Phase::Running, Err(error)) => {
                (lease.phase, lease.clients) = (Phase::AwaitsInterface(Some(error)), Vec::new());
            }
            _ => {}
        }
    }

    /// Returns who has `address`, apart from the lease `mac`.
    fn user_of(&self, address: Vip, mac: MacAddress) -> Option<AddressUser> {
        let ip = address.ip();
        if self.plan.hosts.contains(&ip) {
            return Some(AddressUser::Node);
        }
        let lease = self.by_mac.get(&mac)?;
        let spec = &lease.wanted.spec;
        // Services may name the leased address of another one, to share it.
        let was_own = lease.record.addresses.values().any(|recorded| recorded.address == address)
            || spec.is_control_plane() && spec.requested.contains(&address);
        let mut others = self.by_mac.iter().filter(|(other, _)| **other != mac);
        let is_leased = others.any(|(_, other)| other.has_address(ip) || other.is_probing(ip));
        (is_leased || !was_own && self.plan.static_vips.contains(&address))
            .then_some(AddressUser::Vip)
    }

    fn receive_message(
        &mut self,
        now: Time,
        index: u32,
        message: ServerMessage,
    ) -> Option<Vec<Output>> {
        let (&mac, lease) = self
            .by_mac
            .iter()
            .find(|(_, lease)| lease.is_on_interface(index) && lease.is_addressee(&message))?;
        let (reply, user) = match message.reply {
            // The server takes this client for the node. To request and decline that would end the node's own lease.
            Reply::Offer { address, .. }
                if lease.wanted.spec.uses_node_mac && self.plan.hosts.contains(&address.ip()) =>
            {
                (
                    Reply::Unusable(
                        "it offers the address of a node; have it tell clients apart by their identifier",
                    ),
                    None,
                )
            }
            Reply::Ack(grant) => (Reply::Ack(grant), self.user_of(grant.address, mac)),
            reply => (reply, None),
        };
        let input = client::Input::Replied(message.server, reply, user);
        Some(self.by_mac.get_mut(&mac)?.run_client(now, message.family, Some(input), self.clock))
    }

    fn receive(&mut self, now: Time, index: u32, frame: Incoming) -> Vec<Output> {
        let leases = self
            .by_mac
            .iter_mut()
            .filter(|(_, lease)| lease.is_listening() && lease.is_on_interface(index));
        match frame {
            Incoming::Message(message) => {
                self.receive_message(now, index, message).unwrap_or_default()
            }
            Incoming::Neighbor(ip, mac) => {
                let outputs = leases.filter_map(|(_, lease)| {
                    let input = lease.on_neighbor(now, ip, mac, &self.plan)?;
                    Some(lease.run_client(now, Family::of(ip), Some(input), self.clock))
                });
                outputs.flatten().collect()
            }
            Incoming::Solicitation { target, from, mac } => {
                let asked = leases.filter(|(own, lease)| {
                    lease.is_active() && link_local_address(**own) == target
                });
                asked
                    .map(|(own, _)| Output::Send(*own, Outgoing::Advertisement { to: from, mac }))
                    .collect()
            }
        }
    }
}

impl StateMachine for Leases {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        match input {
            Input::Planned(plan) => self.set_plan(now, plan),
            Input::InterfaceChanged(mac, result) => {
                self.on_interface_result(now, mac, result);
                Vec::new()
            }
            Input::Received(index, frame) => self.receive(now, index, frame),
            Input::ConflictFound(ip, mac) => {
                // For the control-plane address, the election reports other nodes as well.
                let is_affected = |lease: &DhcpLease| {
                    lease.has_address(ip)
                        && lease.wanted.spec.mac != mac
                        && !lease.wanted.spec.is_control_plane()
                };
                let affected = self.by_mac.values_mut().filter(|lease| is_affected(lease));
                affected
                    .flat_map(|lease| {
                        lease.run_client(
                            now,
                            Family::of(ip),
                            Some(client::Input::ConflictFound(mac)),
                            self.clock,
                        )
                    })
                    .collect()
            }
        }
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        self.by_mac.retain(|_, lease| lease.phase != Phase::Releasing || lease.is_listening());
        let (mut outputs, next_check_at) = (Vec::new(), self.next_mac_check_at);
        for lease in self
            .by_mac
            .values_mut()
            .filter(|lease| lease.next_timeout().is_some_and(|due| due <= now))
        {
            outputs.extend(lease.run_all_clients(now, None, self.clock));
            lease.running.retain(|running| now < running.expires_at);
            match (&mut lease.phase, &lease.wanted.parent) {
                // Leases that come one after the other share a round of probes.
                (Phase::AwaitsMacCheck(at, _), _) if now < next_check_at => {
                    *at = next_check_at.max(*at)
                }
                (Phase::AwaitsMacCheck(at, _), Ok(parent)) if *at <= now => {
                    let probe = Output::ProbeHosts(parent.clone());
                    outputs.extend((!outputs.contains(&probe)).then_some(probe));
                    lease.phase = Phase::ChecksMac(now + MAC_CHECK_TIME);
                    self.next_mac_check_at = now + Duration::from_secs(1);
                }
                (Phase::ChecksMac(until), _) if *until <= now => {
                    lease.phase = Phase::AwaitsInterface(None)
                }
                _ => {}
            }
        }
        outputs
    }

    fn next_timeout(&self) -> Option<Time> {
        self.by_mac.values().filter_map(DhcpLease::next_timeout).min()
    }
}
