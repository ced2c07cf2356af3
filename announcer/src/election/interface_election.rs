//! The election on one interface: its state machine and its socket.

use crate::election::forwarder::ForwarderDriver;
use crate::election::frame_codec::{DecodedFrame, FrameSource, HelloCodec, encode_request};
use crate::election::metrics::HelloMetrics;
use crate::election::socket::HelloSocket;
use crate::net::packet_socket::SendFrameError;
use announcer_core::election::frame::headers::HelloFrame;
use announcer_core::election::report::ElectionReport;
use announcer_core::election::request_limit::RequestLimit;
use announcer_core::election::unicast::UnicastPeers;
use announcer_core::election::{ElectionEvent, ElectionOptions, HelloElection, Input, Output};
use announcer_core::forwarding;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::hello::GroupId;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{
    DesiredState, InstalledGroups, InterfaceInput, InterfaceState,
};
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::Ownership;
use shared::clock::Clock;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use types::address::MacAddress;
use types::address::Vip;
use types::state_machine::{StateMachine, Time};

/// Pause before opening a failed socket is retried.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// How long the socket of an unused interface stays open after the last release, which is sent three times.
const LINGER_TIME: Duration = Duration::from_secs(2);
/// Shortest time between two log lines about invalid hellos.
const INVALID_HELLO_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Time without a failure to send after which the next one is logged again.
const SEND_FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// An interface that carries VIPs, or has carried them. Its state machine is kept: if hellos were numbered from one
/// again, others would ignore them as old.
pub(super) struct InterfaceElection {
    name: InterfaceName,
    election: HelloElection,
    /// `None` if connections are not kept when their VIP moves.
    forwarding: Option<ForwarderDriver>,
    /// `None` in a cluster.
    unicast: Option<UnicastPeers>,
    budget: ArpBudget,
    interface_input: InterfaceInput,
    socket: Option<HelloSocket>,
    request_limit: RequestLimit,
    /// Earliest time to open a socket.
    open_at: Time,
    /// When an unused interface is closed; `None` if it is in use.
    closes_at: Option<Time>,
    /// Outputs of the state machine that are not yet executed.
    outputs: Vec<Output>,
    logged: LoggedErrors,
}

/// Errors that were logged already.
#[derive(Debug, Default)]
struct LoggedErrors {
    open_failed: bool,
    send_failed_at: Option<Time>,
    invalid_hello_at: Option<Time>,
}

impl InterfaceElection {
    pub(super) fn new(
        name: InterfaceName,
        settings: ElectionOptions,
        interface_input: &InterfaceInput,
        forwarding: Option<ForwarderDriver>,
    ) -> Self {
        let initial = InterfaceInput {
            index: interface_input.index,
            forwarding: Default::default(),
            ip: None,
            state: InterfaceState::default(),
            desired: DesiredState::default(),
        };
        Self {
            name,
            unicast: settings.policy.unicast_to_peers.then(UnicastPeers::default),
            election: HelloElection::new(settings),
            forwarding,
            budget: ArpBudget::default(),
            interface_input: initial,
            socket: None,
            request_limit: RequestLimit::default(),
            open_at: Time::START,
            closes_at: None,
            outputs: Vec::new(),
            logged: LoggedErrors::default(),
        }
    }

    pub(super) const fn socket(&self) -> Option<&HelloSocket> {
        self.socket.as_ref()
    }

    /// Returns the owned groups; `None` if the interface is unused and everything was released.
    pub(super) fn ownership(&self) -> Option<&Ownership> {
        (!self.is_idle()).then(|| self.election.ownership())
    }

    /// Returns a number that changes whenever the ownership does.
    pub(super) fn revision(&self) -> Option<u64> {
        (!self.is_idle()).then(|| self.election.revision())
    }

    /// Returns the number of other owners on the segment.
    pub(super) fn owner_count(&self) -> usize {
        if self.is_idle() { 0 } else { self.election.owner_count() }
    }

    /// Returns what is heard of other members.
    pub(super) fn heard_members(&self) -> Option<&Arc<HeardMembers>> {
        (!self.is_idle()).then(|| self.election.heard_members())
    }

    /// Returns the state of the election for the status command.
    pub(super) fn report(&self, now: Time) -> Option<ElectionReport> {
        let forwarding = self
            .forwarding
            .as_ref()
            .map(|forwarding| forwarding.forwarder.report())
            .unwrap_or_default();
        (!self.is_idle()).then(|| ElectionReport { forwarding, ..self.election.report(now) })
    }

    /// Returns the VIP groups that have no owner.
    pub(super) fn unowned_groups(&self, now: Time) -> Option<BTreeSet<GroupId>> {
        (!self.is_idle()).then(|| self.election.unowned_groups(now))
    }

    /// Returns those of `vips` that another node owns.
    pub(super) fn vips_of_other_nodes(&self, now: Time, vips: &BTreeSet<Vip>) -> BTreeSet<Vip> {
        if self.is_idle() { BTreeSet::new() } else { self.election.vips_of_other_nodes(now, vips) }
    }

    /// Returns whether ownership must not be acted on because this process was late.
    pub(super) fn is_suspended(&self, now: Time) -> bool {
        !self.is_idle() && self.election.is_catching_up(now)
    }

    const fn is_idle(&self) -> bool {
        self.closes_at.is_some() && self.socket.is_none()
    }

    /// Returns when the socket or the state machine needs attention next.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        if self.is_idle() {
            return None;
        }
        let reopen_at = self.socket.is_none().then_some(self.open_at);
        let forwarding_at =
            self.forwarding.as_ref().and_then(|forwarding| forwarding.forwarder.next_timeout());
        [self.election.next_timeout(), forwarding_at, reopen_at, self.closes_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Updates the state of the interface.
    pub(super) fn update(
        &mut self,
        now: Time,
        interface_input: &InterfaceInput,
        budget: &ArpBudget,
    ) {
        self.budget = budget.on_interface(interface_input.index);
        self.election.share_budget(self.budget.clone());
        if let Some(driver) = &mut self.forwarding {
            driver.forwarder.share_budget(self.budget.clone());
        }
        let was_unused = self.closes_at.take().is_some();
        let previous = std::mem::replace(&mut self.interface_input, interface_input.clone());
        if previous.index != interface_input.index {
            self.socket = None;
            self.open_at = now;
        }
        if previous.desired != interface_input.desired {
            self.handle_input(now, Input::DesiredState(interface_input.desired.clone()));
        }
        if let Some(driver) = &mut self.forwarding
            && (was_unused || previous.forwarding != interface_input.forwarding)
        {
            driver.handle_input(
                now,
                forwarding::Input::PlanChanged(interface_input.forwarding.clone()),
            );
        }
        if let Some(peers) = &mut self.unicast {
            peers.set_addresses(&interface_input.state.nodes);
        }
        if previous.state != interface_input.state || self.socket.is_none() {
            self.update_link_state(now);
        }
    }

    /// Releases everything because the interface is not used any more. `leaving`: the whole process shuts down.
    pub(super) fn deactivate(&mut self, now: Time, leaving: bool) {
        self.closes_at = self.closes_at.or(Some(now + LINGER_TIME));
        let previous = &self.interface_input.desired;
        let desired =
            DesiredState { groups: Arc::default(), shutting_down: leaving, ..previous.clone() };
        if *previous != desired {
            self.interface_input.desired = desired.clone();
            self.handle_input(now, Input::DesiredState(desired));
        }
    }

    /// Opens the socket if there is none, and closes it when an unused interface has nothing left to do.
    pub(super) fn maintain_socket(&mut self, now: Time, codec: &HelloCodec, clock: Clock) {
        if let Some(closes_at) = self.closes_at
            && now >= closes_at
        {
            if self.election.ownership().groups.is_empty() {
                self.close(now);
                self.forwarding.iter().for_each(ForwarderDriver::withdraw_rules);
            }
            self.closes_at = Some(now + LINGER_TIME);
        }
        if self.socket.is_some() || self.is_idle() || now < self.open_at {
            return;
        }
        match HelloSocket::open(self.interface_input.index, codec.port, clock) {
            Ok(socket) => {
                self.socket = Some(socket);
                self.logged.open_failed = false;
                self.update_link_state(now);
            }
            Err(error) => {
                self.open_at = now + REOPEN_DELAY;
                if !std::mem::replace(&mut self.logged.open_failed, true) {
                    let cause = std::error::Error::source(&error).map(ToString::to_string);
                    tracing::error!(
                        interface = %self.name, %error, cause,
                        "cannot open packet socket for hellos, retrying"
                    );
                }
            }
        }
    }

    /// Passes all received frames to the state machine, each with the time at which the kernel received it.
    pub(super) fn receive(&mut self, now: Time, codec: &HelloCodec, metrics: &HelloMetrics) {
        let Self {
            name,
            election,
            forwarding,
            unicast,
            socket,
            outputs,
            logged,
            request_limit,
            ..
        } = self;
        let Some(socket) = socket else { return };
        let result = socket.receive_queued(|at, frame| {
            let input = match codec.decode(frame) {
                DecodedFrame::Input(input) => input,
                DecodedFrame::InvalidHello(mac, reason) => {
                    metrics.invalid_hellos.inc();
                    if logged.invalid_hello_at.is_none_or(|previous| at.since(previous) >= INVALID_HELLO_LOG_INTERVAL) {
                        logged.invalid_hello_at = Some(at);
                        tracing::warn!(interface = %name, %mac, reason = reason, "dropped invalid hello");
                    }
                    Input::FrameReceived(mac)
                }
                DecodedFrame::InvalidMessage(mac) => {
                    metrics.invalid_messages.inc();
                    Input::FrameReceived(mac)
                }
                DecodedFrame::NotEthernet => return,
            };
            metrics.count_received(&input);
            if !matches!(input, Input::HelloReceived { .. }) {
                request_limit.on_frame();
            }
            if let Some(driver) = forwarding {
                driver.handle_frame(at, &input);
            }
            if unicast.as_mut().is_some_and(|peers| note_peer(peers, at, &input, frame, codec)) {
                election.queue_hello();
            }
            outputs.extend(election.handle_input(at, input));
        });
        if let Err(error) = result {
            tracing::warn!(interface = %name, %error, "packet socket failed, reopening");
            self.close(now);
        }
    }

    /// Runs the timeouts that are due.
    pub(super) fn handle_timeout(&mut self, now: Time) {
        if self.is_idle() {
            return;
        }
        // Forwarding may want a hello to be sent, and has to follow a takeover before that is published.
        self.poll_forwarding(now);
        if self.election.next_timeout().is_some_and(|at| at <= now) {
            self.outputs.extend(self.election.handle_timeout(now));
            self.poll_forwarding(now);
        }
    }

    fn poll_forwarding(&mut self, now: Time) {
        if let Some(driver) = &mut self.forwarding {
            self.outputs.extend(driver.poll(now, &mut self.election));
        }
    }

    /// Executes the outputs of the state machine, and returns its events.
    pub(super) fn execute_outputs(
        &mut self,
        now: Time,
        clock: Clock,
        codec: &HelloCodec,
        metrics: &HelloMetrics,
    ) -> Vec<ElectionEvent> {
        let mut events = Vec::new();
        let mut outputs = std::mem::take(&mut self.outputs);
        if let Some(peers) = &mut self.unicast {
            outputs = peers.add_copies(now, &self.budget, outputs);
        }
        let has_probes = outputs.iter().any(|output| matches!(output, Output::SendProbe { .. }));
        for mut output in outputs {
            if let (Output::SendHello { hello, to }, Some(driver)) =
                (&mut output, &mut self.forwarding)
            {
                driver.forwarder.add_advert_to_hello(now, hello, to.is_none());
            }
            match output {
                Output::Report(event) => events.push(event),
                output => self.send(now, output, codec, metrics),
            }
        }
        if has_probes {
            self.budget.mark_sent(now, clock.now());
        }
        if let Some(socket) = &mut self.socket
            && let Err(error) = socket.drop_requests(self.request_limit.is_reached(now))
        {
            tracing::debug!(interface = %self.name, %error, "failed to change the socket filter, retrying");
        }
        events
    }

    fn send(&mut self, now: Time, output: Output, codec: &HelloCodec, metrics: &HelloMetrics) {
        let (Some(socket), Some(source)) = (&self.socket, self.frame_source()) else { return };
        let request = self.request_for_peer(&output, source.mac);
        let Some(frame) = request.or_else(|| codec.encode(&output, source)) else { return };
        if let Output::SendProbe { permit, .. } = output {
            self.request_limit.on_probe(now);
            match socket.send_neighbor(&frame, permit) {
                Ok(()) => metrics.count_probe(),
                Err(error) => self.note_send_error(now, &error, metrics),
            }
            return;
        }
        let opened = match &output {
            Output::SendHello { hello, .. } if hello.owned_count > 0 => {
                socket.keep_fence_open(hello.process_start)
            }
            _ => Ok(()),
        };
        let mut sent = socket.send(&frame).and(opened);
        // A network may drop multicast by the IP address, too. The frame above is the only one in a cluster, and to an IPv6 peer.
        if let (Output::SendHello { hello, to: Some(mac) }, Some(peers)) = (&output, &self.unicast)
        {
            let to_peer = |ip| codec.encode_hello(hello, Some(*mac), ip, source);
            for frame in peers.addresses_at(*mac).filter_map(to_peer) {
                sent = sent.and(socket.send(&frame));
            }
        }
        match sent {
            Ok(()) => metrics.count_sent(&output),
            // Not retried: the next hello follows soon.
            Err(error) => self.note_send_error(now, &error, metrics),
        }
    }

    fn note_send_error(&mut self, now: Time, error: &SendFrameError, metrics: &HelloMetrics) {
        metrics.send_errors.inc();
        // A filter that drops hellos lets probes pass, so a success does not end the failure.
        let before = self.logged.send_failed_at.replace(now);
        if before.is_none_or(|at| now.since(at) >= SEND_FAILURE_PAUSE) {
            tracing::warn!(interface = %self.name, %error, "failed to send hello");
        }
    }

    /// Returns the frame that is sent instead of a probe for the address of a peer, which may be booting (E53).
    fn request_for_peer(&self, output: &Output, mac: MacAddress) -> Option<Vec<u8>> {
        let InterfaceInput { state, forwarding, .. } = &self.interface_input;
        match output {
            Output::SendProbe { ip, to, .. }
                if self.unicast.is_some() && state.nodes.contains(ip) =>
            {
                encode_request(*ip, *to, mac, forwarding.addresses)
            }
            _ => None,
        }
    }

    fn frame_source(&self) -> Option<FrameSource> {
        let mac: MacAddress = self.interface_input.state.mac?;
        Some(FrameSource { mac, ip: self.interface_input.ip.unwrap_or(Ipv4Addr::UNSPECIFIED) })
    }

    pub(super) const fn set_fence_time(&mut self, fence_time: Duration) {
        self.election.set_fence_time(fence_time);
    }

    /// Passes on which groups are installed.
    pub(super) fn update_installed(&mut self, now: Time, installed: InstalledGroups) {
        self.handle_input(now, Input::InstalledGroups(installed));
    }

    /// Passes on what the Leases say.
    pub(super) fn update_leases(&mut self, now: Time, lease_view: Arc<RecordedOwners>) {
        self.handle_input(now, Input::LeasesChanged(lease_view));
    }

    fn close(&mut self, now: Time) {
        self.socket = None;
        self.open_at = now + REOPEN_DELAY;
        self.update_link_state(now);
    }

    /// Without a socket nothing is received, which is reported as no carrier.
    fn update_link_state(&mut self, now: Time) {
        let carrier = self.interface_input.state.carrier && self.socket.is_some();
        let state = InterfaceState { carrier, ..self.interface_input.state.clone() };
        self.handle_input(now, Input::InterfaceChanged(state));
    }

    fn handle_input(&mut self, now: Time, input: Input) {
        self.outputs.extend(self.election.handle_input(now, input));
    }
}

/// Tells `peers` what the `frame` with this `input` shows of them. Returns whether one has become reachable.
fn note_peer(
    peers: &mut UnicastPeers,
    at: Time,
    input: &Input,
    frame: &[u8],
    codec: &HelloCodec,
) -> bool {
    match input {
        Input::NeighborReceived { ip, mac, .. } => peers.on_neighbor(*ip, *mac),
        Input::HelloReceived { hello, mac, is_unicast } => {
            let Ok((headers, _)) = HelloFrame::decode(frame, codec.port) else { return false };
            let is_new = peers.on_neighbor(headers.source_ip.into(), *mac);
            peers.on_hello(at, hello, *mac, !is_unicast);
            is_new
        }
        _ => false,
    }
}
