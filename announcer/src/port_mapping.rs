//! Asks routers to forward the ports in the plan: drives one [`Client`] for each interface and address family, and tells
//! the planner what the routers have answered.

mod exchange;
pub(crate) mod status;

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceName;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::port_mapping::client::{Client, Input, Output};
use announcer_core::port_mapping::plan::PlannedMappings;
use announcer_core::port_mapping::record::{Outcome, Outcomes};
use announcer_core::port_mapping::{Link, Reply};
use exchange::Exchange;
use futures::FutureExt;
use futures::future::BoxFuture;
use ipnet::IpNet;
use shared::clock::{Clock, sleep_until};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use tokio::sync::{mpsc, watch};
use types::address::Family;
use types::annotations::FORWARD_UPNP;
use types::state_machine::{StateMachine, Time};

type LinkKey = (InterfaceName, Family);

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    // Guides for the original kube-vip name only the setting, which alone forwards no port.
    if context.config.planner.port_mapping {
        tracing::info!(
            "enable_upnp is set: the router is asked to forward only the ports of Services with \
             the annotation {FORWARD_UPNP}=true"
        );
    }
    let planned_rx = daemon.watch_plan_part(|plan, _| Arc::clone(&plan.features.port_mappings));
    daemon.spawn(
        "port mappings",
        run(context.clock, planned_rx, context.network.subscribe(), context.events_tx.clone()),
    );
}

async fn run(
    clock: Clock,
    mut planned_rx: watch::Receiver<Arc<PlannedMappings>>,
    mut network_rx: watch::Receiver<Arc<HostNetwork>>,
    events_tx: mpsc::Sender<Event>,
) {
    let mut drivers: BTreeMap<LinkKey, Driver> = BTreeMap::new();
    let mut reported = Outcomes::new();
    loop {
        let next_timeout = drivers.values().filter_map(|driver| driver.client.next_timeout()).min();
        let has_changed = tokio::select! {
            // A VIP that has moved must not be used for one more request.
            biased;
            Ok(()) = planned_rx.changed() => true,
            Ok(()) = network_rx.changed(), if !drivers.is_empty() => true,
            () = handle_next_reply(&mut drivers, clock) => false,
            () = sleep_until(next_timeout.map(|time| clock.instant(time))) => false,
        };
        if has_changed {
            let planned = Arc::clone(&planned_rx.borrow_and_update());
            let network = Arc::clone(&network_rx.borrow_and_update());
            sync_drivers(&mut drivers, &planned, &network, clock.now());
        }
        for driver in drivers.values_mut() {
            let outputs = driver.client.handle_timeout(clock.now());
            driver.execute(outputs);
        }
        let outcomes: Outcomes =
            drivers.values().flat_map(|driver| driver.client.outcomes()).collect();
        if outcomes != reported {
            log_changes(&reported, &outcomes);
            reported.clone_from(&outcomes);
            if events_tx.send(Event::Feature(FeatureEvent::PortMapping(outcomes))).await.is_err() {
                return;
            }
        }
    }
}

/// A client and its open request.
struct Driver {
    client: Client,
    exchange: Exchange,
    open: Option<BoxFuture<'static, Reply>>,
}

impl Driver {
    fn handle_input(&mut self, now: Time, input: Input) {
        let outputs = self.client.handle_input(now, input);
        self.execute(outputs);
    }

    fn execute(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            self.open = match output {
                Output::Send(request) => Some(self.exchange.start(request).boxed()),
                Output::Cancel => None,
            };
        }
    }
}

/// Waits until an open request ends, and passes the reply to its client. Cancelling it loses nothing.
async fn handle_next_reply(drivers: &mut BTreeMap<LinkKey, Driver>, clock: Clock) {
    std::future::poll_fn(|context| {
        for driver in drivers.values_mut() {
            if let Some(Poll::Ready(reply)) =
                driver.open.as_mut().map(|exchange| exchange.poll_unpin(context))
            {
                driver.open = None;
                driver.handle_input(clock.now(), Input::Replied(reply));
                return Poll::Ready(());
            }
        }
        Poll::Pending
    })
    .await;
}

/// Gives each client its link and its mappings.
fn sync_drivers(
    drivers: &mut BTreeMap<LinkKey, Driver>,
    planned: &PlannedMappings,
    network: &HostNetwork,
    now: Time,
) {
    let mut by_link: BTreeMap<LinkKey, BTreeMap<_, _>> = BTreeMap::new();
    for (key, mapping) in planned {
        if let Some(interface) = &mapping.interface {
            by_link
                .entry((interface.clone(), key.vip.family()))
                .or_default()
                .insert(*key, mapping.spec.clone());
        }
    }
    drivers.retain(|link, _| by_link.contains_key(link));
    for ((name, family), specs) in by_link {
        let Some(interface) = network.interface(&name) else {
            drivers.remove(&(name, family));
            continue;
        };
        let link = gateway_and_subnets(network, &name, family);
        let new =
            || Driver { client: Client::default(), exchange: Exchange::new(family), open: None };
        let driver = drivers.entry((name, family)).or_insert_with(new);
        (driver.exchange.interface_index, driver.exchange.link) = (interface.index, link.clone());
        driver.handle_input(now, Input::Planned(link, specs));
    }
}

fn gateway_and_subnets(network: &HostNetwork, interface: &InterfaceName, family: Family) -> Link {
    let addresses = network
        .addresses()
        .iter()
        .filter(|address| !address.is_host_prefix() && address.interface == *interface);
    Link {
        gateway: network.gateways(interface).into_iter().find(|ip| Family::of(*ip) == family),
        subnets: addresses
            .filter_map(|address| IpNet::new(address.ip, address.prefix_len).ok())
            .collect(),
    }
}

fn log_changes(before: &Outcomes, after: &Outcomes) {
    for (port, outcome) in after.iter().filter(|(key, outcome)| before.get(key) != Some(outcome)) {
        match *outcome {
            Outcome { problem: Some(error), .. } => {
                tracing::warn!(%port, %error, "port mapping request failed")
            }
            Outcome { grant: Some(grant), external_address, .. } => tracing::info!(
                %port,
                method = grant.method.name(),
                external_address = external_address.map(tracing::field::display),
                external_port = grant.external_port,
                "router forwards port"
            ),
            Outcome { .. } => tracing::info!(%port, "removed port mapping"),
        }
    }
}
