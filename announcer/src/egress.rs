//! Runs egress ([`announcer_core::egress`]).
//!
//! ```text
//!   plan, confirmed ports, Pods, Nodes, ServiceCIDRs --> egress thread --> nftables, conntrack
//! ```
//!
//! The thread starts with the first Service that asks for it, and the objects are read only while there is one. Tables stay when the
//! process ends, and the next one renews them until it has read the cluster, so that a restart changes nothing.

mod connections;
pub mod metrics;
mod objects;
pub(crate) mod status;
mod tables;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::egress::connections::Connections;
use crate::egress::metrics::EgressMetrics;
use crate::egress::objects::{ObjectReader, Objects};
use crate::egress::tables::EgressTables;
use announcer_core::egress::plan::EgressPlan;
use announcer_core::egress::pods::{LocalPod, listed_uids};
use announcer_core::egress::reconcile::Reconciler;
use announcer_core::egress::report::NodeReport;
use announcer_core::egress::{Facts, Outcome, Translator};
use announcer_core::model::config::Config;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::port_blocks::AnswerState;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use anyhow::Context as _;
use futures::FutureExt;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{send_if_changed, spawn_thread};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use types::node_status::features::EgressStatus;
use types::node_status::problem::NodeProblem;

/// The latest plan; `None` until the Services are known, and during a shutdown.
type PlanReceiver = watch::Receiver<Option<Arc<EgressPlan>>>;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let metrics = EgressMetrics::register(daemon.registry());
    let config = &context.config.planner;
    let Some(connection) = context.cluster.as_ref().filter(|_| config.services) else { return };
    let plan_rx = daemon.watch_plan_part(|plan, state| {
        let is_complete = !plan.incomplete && state.common.network.is_synced();
        (is_complete && !state.common.shutting_down).then(|| Arc::clone(&plan.features.egress))
    });
    let (objects_tx, objects_rx) = watch::channel(None);
    let reader = ObjectReader {
        client: connection.client.clone(),
        node: config.node.clone(),
        namespace: context.config.services_namespace.clone(),
    };
    daemon.spawn("egress watches", reader.run(plan_rx.clone(), objects_tx));
    let (report_tx, report_rx) = watch::channel(NodeReport::default());
    let to_event = |report: &_| Event::Feature(FeatureEvent::Egress(Clone::clone(report)));
    daemon.spawn("egress reports", context.report_changes(report_rx, to_event));
    let (shown_tx, shown_rx) = watch::channel(Shown::default());
    let covered_rx = shown_rx.clone();
    daemon.add_status_part(move |status| {
        let shown = shown_rx.borrow();
        status.egress.clone_from(&shown.statuses);
        status.add_problems(shown.problems.clone());
    });
    let page = move |client: Option<IpAddr>| {
        let json = serde_json::to_string(&listed_uids(&covered_rx.borrow().covered_pods, client));
        std::future::ready(json.map_err(|error| error.to_string())).boxed()
    };
    daemon.endpoints.pages.insert("/egress", Arc::new(page));
    let driver = Driver {
        clock: context.clock,
        config: config.clone(),
        plan_rx,
        objects_rx,
        answers_rx: context.answers.subscribe(),
        network_rx: context.network.subscribe(),
        report_tx,
        shown_tx,
        metrics,
    };
    let sender = context.config.hello.sender.clone();
    daemon.spawn_fallible("egress", async move {
        let removes_original = driver.config.egress.removes_original_tables;
        let find = move || EgressTables::find(&sender, removes_original);
        driver.run_when_needed(tokio::task::spawn_blocking(find).await?).await
    });
}

/// What the HTTP endpoints show.
#[derive(Debug, Default, PartialEq)]
struct Shown {
    statuses: Vec<EgressStatus>,
    problems: Vec<NodeProblem>,
    /// The pods whose rules the kernel has.
    covered_pods: Vec<LocalPod>,
}

/// Gives the translator its facts, and the kernel its rules.
struct Driver {
    clock: Clock,
    config: Config,
    plan_rx: PlanReceiver,
    objects_rx: watch::Receiver<Option<Objects>>,
    answers_rx: watch::Receiver<AnswerState>,
    /// Read at each step, of which there is one a second. It changes with every VIP, so it wakes nobody.
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    report_tx: watch::Sender<NodeReport>,
    shown_tx: watch::Sender<Shown>,
    metrics: EgressMetrics,
}

impl Driver {
    /// Starts the thread if a Service asks for it, or there are inherited tables. Ends only if it has failed.
    async fn run_when_needed(mut self, tables: EgressTables) -> anyhow::Result<()> {
        // Inherited tables cannot wait for a plan: the API server may be away for longer than they last.
        if !tables.has_inherited() {
            let is_needed = |plan: &Arc<EgressPlan>| !plan.services.is_empty();
            self.plan_rx.wait_for(|plan| plan.as_ref().is_some_and(is_needed)).await?;
        }
        spawn_thread("egress", || self.run(tables))?.await.context("its thread has panicked")
    }

    async fn run(mut self, mut tables: EgressTables) {
        let reconciler = Reconciler::new(self.config.node.clone(), tables.inherited_pods());
        let mut connections = Connections::new(reconciler, self.clock);
        let mut facts = Facts::default();
        let mut translator = None;
        loop {
            let timeout = if self.read_inputs(&mut facts) {
                let translator = translator.get_or_insert_with(|| self.new_translator(&tables));
                let for_kernel = self.step(translator, &mut tables, &mut connections, &mut facts);
                let next = translator.next_timeout().map(|time| self.clock.instant(time));
                next.into_iter().chain(for_kernel.map(tokio::time::Instant::from_std)).min()
            } else {
                tables.renew_inherited().map(tokio::time::Instant::from_std)
            };
            tokio::select! {
                changed = self.plan_rx.changed() => if changed.is_err() { return },
                Ok(()) = self.objects_rx.changed() => {}
                Ok(()) = self.answers_rx.changed() => {}
                () = sleep_until(timeout) => {}
            }
        }
    }

    fn new_translator(&self, tables: &EgressTables) -> Translator {
        let node = self.config.node.clone();
        Translator::new(self.clock.now(), node, self.config.egress.clone(), tables.has_inherited())
    }

    /// Returns false if some are missing.
    fn read_inputs(&mut self, facts: &mut Facts) -> bool {
        facts.answers = self.answers_rx.borrow_and_update().clone();
        let objects = self.objects_rx.borrow_and_update().clone();
        let Some(plan) = self.plan_rx.borrow_and_update().clone() else { return false };
        let Some(objects) = objects.or_else(|| plan.services.is_empty().then(Objects::default))
        else {
            return false;
        };
        facts.host = Arc::clone(&self.network_rx.borrow());
        facts.strict_rp_filter = interfaces_with_strict_rp_filter(&plan);
        facts.plan = plan;
        facts.pods = objects.pods;
        facts.networks = objects.networks;
        true
    }

    /// Brings the kernel and the reports up to date. Returns when the kernel needs the next step.
    fn step(
        &self,
        translator: &mut Translator,
        tables: &mut EgressTables,
        connections: &mut Connections,
        facts: &mut Facts,
    ) -> Option<Instant> {
        let outcome = translator.update(self.clock.now(), facts);
        let Some(rules) = &outcome.rules else {
            self.publish(&outcome, facts);
            return tables.renew_inherited();
        };
        // The tables come first, or the next packet of a deleted entry would get the old source again.
        facts.install_error = tables.sync(rules);
        connections.note_new_connections(tables.take_new_connections());
        connections.reconcile(rules, facts, || tables.check_if_due());
        let counted = translator.update(self.clock.now(), facts);
        self.publish(&counted, facts);
        // The count, or the time that it took, may have changed the rules.
        if counted.rules != outcome.rules {
            return Some(Instant::now());
        }
        let pass_at = connections.next_timeout().map(|time| self.clock.instant(time).into_std());
        tables.next_timeout().into_iter().chain(pass_at).min()
    }

    fn publish(&self, outcome: &Outcome, facts: &Facts) {
        let is_installed = outcome.rules.is_some() && facts.install_error.is_none();
        let covered = outcome.reports.iter().filter(|_| is_installed);
        let mut shown = Shown {
            statuses: outcome.reports.iter().map(|report| report.status()).collect(),
            problems: outcome.reports.iter().flat_map(|report| report.node_problems()).collect(),
            covered_pods: covered.flat_map(|report| report.covered_pods()).cloned().collect(),
        };
        shown.statuses.sort_by(|one, other| one.service.cmp(&other.service));
        if *self.shown_tx.borrow() != shown {
            self.metrics.set(&shown.statuses);
            self.shown_tx.send_replace(shown);
        }
        send_if_changed(&self.report_tx, NodeReport::new(&outcome.reports, &facts.usage));
    }
}

fn interfaces_with_strict_rp_filter(plan: &EgressPlan) -> BTreeSet<InterfaceName> {
    let mut interfaces: BTreeSet<_> =
        plan.addresses.values().map(|address| address.answers.interface.clone()).collect();
    // The kernel uses the higher of the two values.
    interfaces.retain(|interface| rp_filter("all").max(rp_filter(&interface.0)) == Some(1));
    interfaces
}

fn rp_filter(interface: &str) -> Option<u8> {
    let path = format!("/proc/sys/net/ipv4/conf/{interface}/rp_filter");
    std::fs::read_to_string(path).ok()?.trim().parse().ok()
}
