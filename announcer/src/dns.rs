//! Resolves the DNS names of the control plane and of Services periodically, and reports their addresses.

use crate::config::Mode;
use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::dns::{DnsChange, DnsEvent, DnsTracker, LookupResult, Output, WantedNames};
use announcer_core::model::config::{Config, ControlPlaneAddress, DnsMode};
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use shared::clock::{self, Clock};
use shared::resolver::{self, Resolve, SystemResolver};
use tokio::sync::{mpsc, watch};
use types::state_machine::{StateMachine, Time};

/// Starts the lookups of a process in a cluster.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let Mode::Cluster = context.config.mode else { return };
    let (config, clock) = (&context.config.planner, context.clock);
    let events_tx = || context.events_tx.clone();
    if let Some(control_plane) = &config.control_plane {
        let addresses = control_plane.addresses.clone();
        daemon.spawn(
            "control-plane names",
            resolve_control_plane(addresses, config.into(), clock, SystemResolver, events_tx()),
        );
    }
    if config.services {
        let names_rx = daemon.watch_plan_part(|plan, _| plan.features.dns_names.clone());
        daemon.spawn(
            "Service names",
            resolve_service_names(config.dns_mode, names_rx, clock, SystemResolver, events_tx()),
        );
    }
}

/// How the names of the control plane are resolved.
#[derive(Debug, Clone, Copy)]
pub struct ControlPlaneLookups {
    /// The addresses of a name that count.
    pub mode: DnsMode,
    /// A DHCP server publishes the name, so its client has to learn of failures.
    pub is_leased: bool,
}

impl From<&Config> for ControlPlaneLookups {
    fn from(config: &Config) -> Self {
        Self { mode: config.dns_mode, is_leased: config.dhcp.ddns }
    }
}

/// Sends the control plane's addresses as [`Event::ControlPlaneAddressesResolved`] whenever they change: literal addresses
/// at once, and an empty set only after all lookups have failed. Ends when the receiver is dropped.
pub async fn resolve_control_plane(
    addresses: Vec<ControlPlaneAddress>,
    ControlPlaneLookups { mode, is_leased }: ControlPlaneLookups,
    clock: Clock,
    resolver: impl Resolve,
    events_tx: mpsc::Sender<Event>,
) {
    let tracker = DnsTracker::for_control_plane(&addresses, mode);
    let events = |tracker: &DnsTracker, now| {
        let addresses = tracker.addresses(now);
        let is_known = !addresses.is_empty() || tracker.is_resolved();
        let mut events = Vec::new();
        if is_known {
            events.push(Event::ControlPlaneAddressesResolved(addresses));
        }
        if is_leased {
            events.push(Event::Feature(FeatureEvent::ControlPlaneNameMissing(
                tracker.has_failed_name(),
            )));
        }
        events
    };
    // Its names never change.
    let (_names_tx, names_rx) = watch::channel(WantedNames::default());
    run_tracker(tracker, names_rx, events, clock, resolver, events_tx).await;
}

/// Sends the addresses of the latest names in `names_rx` as [`FeatureEvent::ServiceNames`] whenever they change. Ends when
/// the receiver is dropped.
pub async fn resolve_service_names(
    mode: DnsMode,
    names_rx: watch::Receiver<WantedNames>,
    clock: Clock,
    resolver: impl Resolve,
    events_tx: mpsc::Sender<Event>,
) {
    let events = |tracker: &DnsTracker, _| {
        vec![Event::Feature(FeatureEvent::ServiceNames(tracker.resolved_names()))]
    };
    let tracker = DnsTracker::for_services(mode);
    run_tracker(tracker, names_rx, events, clock, resolver, events_tx).await;
}

/// Does the lookups of `tracker`, and sends each of its `events` whenever that has changed.
async fn run_tracker(
    mut tracker: DnsTracker,
    mut names_rx: watch::Receiver<WantedNames>,
    events: impl Fn(&DnsTracker, Time) -> Vec<Event>,
    clock: Clock,
    resolver: impl Resolve,
    events_tx: mpsc::Sender<Event>,
) {
    let mut reported = Vec::new();
    let mut lookups = FuturesUnordered::new();
    let mut outputs = tracker.handle_timeout(clock.now());
    loop {
        for output in outputs {
            match output {
                Output::LookUp(name) => lookups.push(look_up(&resolver, name)),
                Output::Report(event) => log_event(&event),
            }
        }
        let latest = events(&tracker, clock.now());
        for event in latest.iter().filter(|event| !reported.contains(*event)) {
            if events_tx.send(event.clone()).await.is_err() {
                return;
            }
        }
        reported = latest;
        let deadline = tracker.next_timeout().map(|time| clock.instant(time));
        outputs = tokio::select! {
            Some(answer) = lookups.next() => tracker.handle_input(clock.now(), answer),
            () = clock::sleep_until(deadline) => tracker.handle_timeout(clock.now()),
            Ok(()) = names_rx.changed() => {
                tracker.set_names(&names_rx.borrow_and_update());
                Vec::new()
            }
            () = events_tx.closed() => return,
        };
    }
}

async fn look_up(resolver: &impl Resolve, name: String) -> LookupResult {
    let result = resolver::resolve_with_timeout(resolver, &name, resolver::LOOKUP_TIMEOUT).await;
    LookupResult { name, result: result.map_err(|error| error.to_string()) }
}

fn log_event(event: &DnsEvent) {
    match event.change {
        DnsChange::Resolved { .. } => tracing::info!("{event}"),
        DnsChange::LookupError { .. } => tracing::warn!("{event}"),
    }
}

#[cfg(test)]
mod tests;
