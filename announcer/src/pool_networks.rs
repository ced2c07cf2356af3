//! Keeps the VLAN interfaces and the gateway routing of pools in the kernel ([`announcer_core::pool_networks`]).
//!
//! The thread starts with the first such pool, or if a previous process has left something. Nothing is removed when the process
//! ends: the kernel goes on serving the VIPs until the next one is there. If none comes, the nftables tables stop marking packets.

mod gateways;
mod requests;
mod responses;
mod socket;
mod tables;
mod vlans;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::pool_networks::gateways::Gateways;
use crate::pool_networks::socket::RouteSocket;
use crate::pool_networks::vlans::Vlans;
use crate::table_keeper::CHECK_INTERVAL;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::pool_networks::plan::{NetworkPlan, NetworkProblems};
use anyhow::Context as _;
use shared::tasks::{send_if_changed, spawn_thread};
use std::io;
use tokio::sync::watch;
use types::log_once::LogOnce;

/// The latest plan; `None` until the cluster is known.
type PlanReceiver = watch::Receiver<Option<NetworkPlan>>;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let config = &context.config.planner;
    if context.cluster.is_none() || !config.services {
        return;
    }
    let mut plan_rx = daemon.watch_plan_part(|plan, _| {
        if plan.incomplete { None } else { Some(plan.features.networks.clone()) }
    });
    let (problems_tx, problems_rx) = watch::channel(NetworkProblems::default());
    let reports = context.report_changes(problems_rx, problems_event);
    daemon.spawn("pool network reports", reports);
    let instance = context.config.hello.sender.instance.clone();
    let mask = config.gateway_mark_mask;
    daemon.spawn_fallible("pool networks", async move {
        let find = move || PoolNetworks::find(&instance, mask);
        let networks = tokio::task::spawn_blocking(find).await?;
        if networks.is_empty() {
            plan_rx.wait_for(|plan| plan.as_ref().is_some_and(|plan| !plan.is_empty())).await?;
        }
        let thread = spawn_thread("networks", move || run(networks, plan_rx, problems_tx))?;
        thread.await.context("its thread has panicked")
    });
}

fn problems_event(problems: &NetworkProblems) -> Event {
    Event::Feature(FeatureEvent::PoolNetworks(problems.clone()))
}

async fn run(
    mut networks: PoolNetworks,
    mut plan_rx: PlanReceiver,
    problems_tx: watch::Sender<NetworkProblems>,
) {
    let mut logged = LogOnce::new();
    loop {
        networks.gateways.check_tables();
        let plan = plan_rx.borrow_and_update().clone();
        let mut errors: Vec<String> = Vec::new();
        if let Some(plan) = plan {
            match networks.sync(&plan) {
                Ok(problems) => {
                    errors.extend(problems.messages.values().cloned());
                    send_if_changed(&problems_tx, problems);
                }
                Err(error) => errors.push(error.to_string()),
            }
        }
        let needs_checks = !networks.is_empty() || !errors.is_empty();
        for error in logged.update(errors) {
            tracing::warn!(%error, "failed to update VLANs and gateways, retrying");
        }
        // Routes are checked, too: the kernel sends no notification when it deletes those of an interface.
        tokio::select! {
            changed = plan_rx.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(CHECK_INTERVAL), if needs_checks => {}
        }
    }
}

/// The VLANs and gateways of one instance, in the network namespace of the calling thread. Its calls wait for the kernel.
#[derive(Debug)]
pub struct PoolNetworks {
    vlans: Vlans,
    gateways: Gateways,
}

impl PoolNetworks {
    /// Takes over what previous processes of `instance` have left. `mask` has the bits of marks that it may use.
    #[must_use]
    pub fn find(instance: &str, mask: u32) -> Self {
        let mut networks =
            Self { vlans: Vlans::new(instance), gateways: Gateways::new(instance, mask) };
        if let Err(error) = networks.inherit() {
            tracing::debug!(%error, "cannot list the VLANs and gateways of the previous process");
        }
        networks
    }

    fn inherit(&mut self) -> io::Result<()> {
        let socket = RouteSocket::open()?;
        self.vlans.inherit(&socket)?;
        self.gateways.inherit(&socket)
    }

    fn is_empty(&self) -> bool {
        self.vlans.is_empty() && self.gateways.is_empty()
    }

    /// Has the kernel follow `plan`, and returns what it has refused.
    ///
    /// # Errors
    /// The kernel cannot be read, or something cannot be removed.
    pub fn sync(&mut self, plan: &NetworkPlan) -> io::Result<NetworkProblems> {
        let socket = RouteSocket::open()?;
        let vlan_problems = self.vlans.create_wanted(&socket, plan);
        let mut problems = self.gateways.sync(&socket, plan)?;
        self.vlans.delete_unwanted(&socket, plan)?;
        problems.messages.extend(vlan_problems);
        Ok(problems)
    }
}
