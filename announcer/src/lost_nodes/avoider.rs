//! Drives the checks of endpoints, and gives the kernel the rules that follow from them.

use crate::k8s::view::ViewState;
use crate::lost_nodes::kube_proxy::{MarkReceiver, ViewComparison};
use crate::lost_nodes::pods::KnownPods;
use crate::lost_nodes::reporter::Reporter;
use crate::lost_nodes::tables::{Tables, translated_connections};
use crate::net::handshake;
use announcer_core::lost_nodes::avoidance::{Avoidance, Avoided};
use announcer_core::lost_nodes::blame::Blame;
use announcer_core::lost_nodes::checks::{EndpointChecks, ROUND_INTERVAL};
use announcer_core::lost_nodes::detector::Reachability;
use announcer_core::lost_nodes::planning::LostNodesPlan;
use announcer_core::lost_nodes::redirects::RedirectedAddresses;
use announcer_core::lost_nodes::table::RuleKind;
use announcer_core::model::handshake::Handshake;
use futures::future::join_all;
use shared::clock::{Clock, sleep_until};
use shared::tasks::send_if_changed;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use types::state_machine::Time;

/// Time between two comparisons with the view of kube-proxy, while an endpoint is lost.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// The inputs and outputs of the task.
pub(super) struct Avoider {
    pub(super) clock: Clock,
    pub(super) plan_rx: watch::Receiver<LostNodesPlan>,
    pub(super) mark_rx: MarkReceiver,
    pub(super) reachability_rx: watch::Receiver<Reachability>,
    pub(super) pods_rx: watch::Receiver<KnownPods>,
    pub(super) view: ViewState,
    pub(super) comparison: ViewComparison,
    pub(super) flows_waiting_tx: watch::Sender<bool>,
    pub(super) reporter: Reporter,
}

/// What the task remembers.
#[derive(Default)]
struct Memory {
    plan: LostNodesPlan,
    checks: EndpointChecks,
    avoidance: Avoidance,
    redirected: RedirectedAddresses,
    has_inherited_redirects: bool,
    blame: Blame,
    /// As of the last update of `checks`. A newer value would blame a node in the moment of its return.
    reaches_majority: bool,
    review_at: Option<Time>,
}

impl Memory {
    fn next_timeout(&self) -> Option<Time> {
        let timeouts = [self.checks.next_timeout(), self.avoidance.next_timeout(), self.review_at];
        timeouts.into_iter().flatten().min()
    }
}

impl Avoider {
    /// Runs for ever. The kernel may take seconds, so the tables of `instance` are changed on another thread.
    pub(super) async fn run(mut self, instance: String) -> anyhow::Result<()> {
        let mut tables = spawn_blocking(move || Tables::new(&instance)).await?;
        let mut memory = Memory::default();
        // A task of its own, so that a round goes on while this one waits for the kernel.
        let mut rounds = JoinSet::new();
        loop {
            let timeout = memory.next_timeout().map(|time| self.clock.instant(time));
            tokio::select! {
                Ok(()) = self.plan_rx.changed() => self.update_checks(&mut memory),
                Ok(()) = self.reachability_rx.changed() => self.update_checks(&mut memory),
                Some(results) = rounds.join_next() => {
                    memory.checks.finish_round(self.clock.now(), &results?);
                }
                Ok(()) = self.mark_rx.changed() => {}
                Ok(()) = self.pods_rx.changed() => {}
                () = sleep_until(timeout) => {}
                () = sleep_until(tables.next_timeout()) => {}
            }
            let now = self.clock.now();
            let confirmed = self.view.last_confirmation();
            let confirmed_at = confirmed.map_or(Time::START, |confirmed| {
                Time::at(now.since_start().saturating_sub(confirmed.at.elapsed()))
            });
            memory.checks.confirm_view(confirmed_at);
            let nodes = self.reachability_rx.borrow().target_count + 1;
            let targets = memory.checks.start_round(now, nodes);
            if !targets.is_empty() {
                rounds.spawn(run_round(targets));
            }

            self.inherit_redirects(&mut memory).await?;
            let (mut avoided, reassigned) = self.decide(now, &mut memory);
            let is_view_outdated = self.comparison.is_outdated(!avoided.rules.is_empty()).await;
            let mark = *self.mark_rx.borrow_and_update();
            if is_view_outdated || mark.is_err() {
                avoided = Avoided::default();
            }
            let nodes = std::mem::take(&mut avoided.nodes);
            let sync = move || {
                tables.sync(avoided, mark.unwrap_or_default());
                tables.end_redirected_connections(&reassigned);
                tables
            };
            tables = spawn_blocking(sync).await?;
            send_if_changed(&self.flows_waiting_tx, tables.has_waiting_flows());

            self.reporter.update(&nodes, tables.problem(), is_view_outdated);
            let at_fault = memory.blame.update(now, &nodes, memory.reaches_majority, confirmed_at);
            if memory.plan.writes_events {
                self.reporter.write_events(&at_fault);
            }
        }
    }

    fn update_checks(&mut self, memory: &mut Memory) {
        memory.plan = self.plan_rx.borrow_and_update().clone();
        let reachability = self.reachability_rx.borrow_and_update();
        memory.checks.update(self.clock.now(), &memory.plan, &reachability.suspects);
        memory.reaches_majority = reachability.reaches_majority;
    }

    /// Looks once for the connections that an earlier process has redirected, as soon as the controllers are known.
    async fn inherit_redirects(&self, memory: &mut Memory) -> anyhow::Result<()> {
        if memory.has_inherited_redirects || !self.pods_rx.borrow().is_listed {
            return Ok(());
        }
        memory.has_inherited_redirects = true;
        let sources = self.pods_rx.borrow().addresses.sources(&memory.plan.controllers);
        let translated = spawn_blocking(move || translated_connections(&sources)).await?;
        for (destination, answering) in translated {
            memory.redirected.inherit(destination, answering, &self.pods_rx.borrow().addresses);
        }
        Ok(())
    }

    /// Returns what the kernel should do, and the addresses whose redirected connections have to end.
    fn decide(&mut self, now: Time, memory: &mut Memory) -> (Avoided, BTreeSet<IpAddr>) {
        let known = self.pods_rx.borrow_and_update();
        let reassigned = memory.redirected.take_reassigned(&known.addresses);
        // With newer slices than Pods, an address may have another owner than it seems.
        let is_behind = self.view.is_open() && !*known.is_open.borrow();
        let pods = if known.is_listed && !is_behind { Some(&known.addresses) } else { None };
        let avoided = memory.avoidance.update(now, &memory.plan, &memory.checks, pods);
        for ((ip, _), rule) in &avoided.rules {
            if rule.kind == RuleKind::Redirect {
                memory.redirected.insert(*ip, &known.addresses);
            }
        }
        memory.review_at = None;
        if memory.checks.has_failures() || !avoided.rules.is_empty() {
            memory.review_at = Some(now + REVIEW_INTERVAL);
        }
        (avoided, reassigned)
    }
}

async fn run_round(targets: BTreeSet<SocketAddr>) -> BTreeMap<SocketAddr, Handshake> {
    let attempts = targets.iter().map(|target| handshake::attempt(*target, ROUND_INTERVAL));
    let results = join_all(attempts).await;
    targets.into_iter().zip(results).collect()
}
