//! Drives the [`Forwarder`] of an interface on the hello thread: its messages are a part of hellos.

use crate::election::HelloThreadConfig;
use crate::forwarding::{ForwarderChannels, RulesByInterface};
use announcer_core::election::{self, HelloElection};
use announcer_core::forwarding::{Forwarder, Input, Output, TableState};
use announcer_core::model::forwarding_advert::{RingRequest, RingState};
use announcer_core::model::interface::InterfaceName;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use types::address::{Family, Vip};
use types::state_machine::{StateMachine, Time};

/// What the kernel reports, and what direct server return asks for.
#[derive(Clone)]
pub(super) struct ForwarderInputs {
    tables_rx: watch::Receiver<BTreeMap<InterfaceName, TableState>>,
    connections_rx: watch::Receiver<Arc<BTreeMap<Vip, u32>>>,
    requests_rx: watch::Receiver<BTreeMap<InterfaceName, Arc<RingRequest>>>,
}

impl ForwarderInputs {
    /// Without `channels` nothing ever changes.
    pub(super) fn new(channels: Option<&ForwarderChannels>) -> Self {
        match channels {
            Some(channels) => Self {
                tables_rx: channels.tables_rx.clone(),
                connections_rx: channels.connections_rx.clone(),
                requests_rx: channels.rings.requests.subscribe(),
            },
            None => Self {
                tables_rx: watch::channel(BTreeMap::new()).1,
                connections_rx: watch::channel(Arc::default()).1,
                requests_rx: watch::channel(BTreeMap::new()).1,
            },
        }
    }

    /// Waits for a change.
    pub(super) async fn next(&mut self) {
        tokio::select! {
            Ok(()) = self.tables_rx.changed() => {}
            Ok(()) = self.connections_rx.changed() => {}
            Ok(()) = self.requests_rx.changed() => {}
            else => std::future::pending().await,
        }
    }
}

/// The state machine of one interface, with its channels.
pub(super) struct ForwarderDriver {
    pub(super) forwarder: Forwarder,
    interface: InterfaceName,
    rules_tx: watch::Sender<RulesByInterface>,
    ring_states_tx: watch::Sender<BTreeMap<InterfaceName, RingState>>,
    inputs: ForwarderInputs,
    /// The request that the state machine knows.
    request: Option<Arc<RingRequest>>,
    /// Revision of the ownership that the state machine knows.
    revision: Option<u64>,
    /// Time of the latest takeover that the forwarder knows of.
    last_takeover_at: Time,
    /// The rules that were published last need a table.
    has_tables: bool,
    outputs: Vec<Output>,
}

impl ForwarderDriver {
    /// Returns `None` if connections are not kept.
    pub(super) fn new(interface: &InterfaceName, config: &mut HelloThreadConfig) -> Option<Self> {
        let channels = config.forwarding.as_mut()?;
        let inherited = channels.inherited.remove(interface).unwrap_or_default();
        let mut inputs = ForwarderInputs::new(Some(channels));
        inputs.requests_rx.mark_changed();
        Some(Self {
            forwarder: Forwarder::new(
                config.clock.now(),
                config.sender.clone(),
                config.hello.interval,
                &inherited,
            ),
            interface: interface.clone(),
            rules_tx: channels.rules_tx.clone(),
            ring_states_tx: channels.rings.states.clone(),
            request: None,
            inputs,
            revision: None,
            last_takeover_at: Time::START,
            has_tables: false,
            outputs: Vec::new(),
        })
    }

    pub(super) fn handle_input(&mut self, now: Time, input: Input) {
        self.outputs.extend(self.forwarder.handle_input(now, input));
    }

    /// Passes on what concerns forwarding of a frame that was received `at`.
    pub(super) fn handle_frame(&mut self, at: Time, frame: &election::Input) {
        match frame {
            election::Input::HelloReceived { hello, mac, .. } => {
                self.forwarder.handle_hello(at, hello, *mac)
            }
            election::Input::NeighborReceived { ip, .. } => {
                self.handle_input(at, Input::NeighborReceived(*ip))
            }
            _ => {}
        }
    }

    /// Brings the rules up to date with `election` and the kernel, and publishes them. Returns probes to send.
    pub(super) fn poll(
        &mut self,
        now: Time,
        election: &mut HelloElection,
    ) -> Vec<election::Output> {
        let had_request = self.request.is_some();
        self.read_inputs(now, election);
        let given = election.take_given_vips();
        if !given.is_empty() {
            self.handle_input(now, Input::VipsGiven(given));
        }
        if self.forwarder.next_timeout().is_some_and(|at| at <= now) {
            self.outputs.extend(self.forwarder.handle_timeout(now));
            let has_family =
                |family| self.forwarder.rules().is_some_and(|rules| rules.has_family(family));
            self.has_tables = has_family(Family::V4) || has_family(Family::V6);
            self.rules_tx.send_if_modified(|published| {
                self.forwarder.rules().is_some_and(|rules| {
                    published.insert(self.interface.clone(), Arc::clone(rules)).as_ref()
                        != Some(rules)
                })
            });
        }
        if self.request.is_some() || had_request {
            self.publish_ring_state();
        }
        let mut probes = Vec::new();
        for output in self.outputs.drain(..) {
            match output {
                Output::SendHello => election.queue_hello(),
                Output::RequestHellos => election.request_hellos(now),
                Output::RequestHelloFrom(mac) => election.request_hello_from(mac),
                Output::SendProbe { ip, to, permit } => {
                    probes.push(election::Output::SendProbe { ip, to, permit })
                }
                Output::Report(reason) => tracing::warn!(
                    interface = %self.interface, %reason,
                    "cannot keep connections when their VIP moves"
                ),
            }
        }
        probes
    }

    /// Has the tables of an interface removed that is not used any more.
    pub(super) fn withdraw_rules(&self) {
        self.rules_tx.send_if_modified(|published| published.remove(&self.interface).is_some());
    }

    fn publish_ring_state(&self) {
        let state = self.request.as_ref().map(|_| self.forwarder.ring_state());
        self.ring_states_tx.send_if_modified(|published| {
            if published.get(&self.interface) == state.as_ref() {
                return false;
            }
            published.remove(&self.interface);
            published.extend(state.map(|state| (self.interface.clone(), state)));
            true
        });
    }

    fn read_inputs(&mut self, now: Time, election: &HelloElection) {
        if has_changed(&self.inputs.requests_rx) {
            let request = self.inputs.requests_rx.borrow_and_update().get(&self.interface).cloned();
            if request != self.request {
                self.handle_input(now, Input::RequestChanged(request.clone().unwrap_or_default()));
            }
            self.request = request;
        }
        let ownership = election.ownership();
        if ownership.settled
            && self.revision.replace(election.revision()) != Some(election.revision())
        {
            self.handle_input(
                now,
                Input::OwnershipChanged(ownership.groups.keys().copied().collect()),
            );
            let vips = ownership.groups.values().flat_map(|group| &group.vips);
            self.handle_input(now, Input::InstalledVipsChanged(vips.copied().collect()));
            for (id, group) in &ownership.groups {
                if let Some(silent_since) = group.owner_lost_at
                    && group.since > self.last_takeover_at
                {
                    self.handle_input(now, Input::GroupTaken(*id, silent_since));
                }
            }
            self.last_takeover_at = ownership
                .groups
                .values()
                .map(|group| group.since)
                .fold(self.last_takeover_at, Time::max);
        }
        // While there are tables, the time of their last reading changes without a notification.
        if self.has_tables || has_changed(&self.inputs.tables_rx) {
            let table = self.inputs.tables_rx.borrow_and_update().get(&self.interface).cloned();
            if let Some(table) = table {
                self.handle_input(now, Input::TableChanged(table));
            }
        }
        if has_changed(&self.inputs.connections_rx) {
            let connections = Arc::clone(&self.inputs.connections_rx.borrow_and_update());
            self.handle_input(now, Input::ConnectionsCounted(connections));
        }
    }
}

fn has_changed<T>(receiver: &watch::Receiver<T>) -> bool {
    receiver.has_changed().unwrap_or(false)
}
