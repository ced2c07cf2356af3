//! Runs egress ([`announcer_core::egress`]).
//!
//! ```text
//!   plan, confirmed ports, Pods, Nodes, ServiceCIDRs --> egress thread --> nftables, conntrack
//! ```
//!
//! The thread starts with the first Service that asks for it, and the objects are read only while there is one. Tables stay when the
//! process ends, so that a restart changes nothing.

pub mod metrics;
mod objects;
pub(crate) mod status;
mod tables;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::egress::metrics::EgressMetrics;
use crate::egress::objects::{ObjectReader, Objects};
use crate::egress::tables::EgressTables;
use announcer_core::egress::plan::EgressPlan;
use announcer_core::egress::report::{EgressStatus, NodeReport};
use announcer_core::egress::{Facts, Translator};
use announcer_core::model::config::Config;
use announcer_core::model::port_blocks::AnswerState;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use anyhow::Context as _;
use futures::FutureExt;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{send_if_changed, spawn_thread};
use std::sync::Arc;
use tokio::sync::watch;

/// The latest plan; `None` until the Services are known, and during a shutdown.
type PlanReceiver = watch::Receiver<Option<Arc<EgressPlan>>>;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let metrics = EgressMetrics::register(daemon.registry());
    let config = &context.config.planner;
    let Some(connection) = context.cluster.as_ref().filter(|_| config.services) else { return };
    let plan_rx = daemon.watch_plan_part(|plan, state| {
        let is_complete = !plan.incomplete && state.common.network.is_synced();
        (is_complete && !state.common.shutting_down).then(|| Arc::clone(&plan.egress))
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
    daemon.add_status_part(move |status| status.egress.clone_from(&shown_rx.borrow().statuses));
    let page = move || {
        let json = serde_json::to_string(&covered_rx.borrow().covered_pods);
        std::future::ready(json.map_err(|error| error.to_string())).boxed()
    };
    daemon.endpoints.pages.insert("/egress", Arc::new(page));
    let driver = Driver {
        clock: context.clock,
        config: config.clone(),
        plan_rx,
        objects_rx,
        answers_rx: context.answers.subscribe(),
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
    /// UIDs of the pods whose rules the kernel has.
    covered_pods: Vec<String>,
}

/// Gives the translator its facts, and the kernel its rules.
struct Driver {
    clock: Clock,
    config: Config,
    plan_rx: PlanReceiver,
    objects_rx: watch::Receiver<Option<Objects>>,
    answers_rx: watch::Receiver<AnswerState>,
    report_tx: watch::Sender<NodeReport>,
    shown_tx: watch::Sender<Shown>,
    metrics: EgressMetrics,
}

impl Driver {
    /// Starts the thread if a Service asks for it, or there are tables to remove. Ends only if it has failed.
    async fn run_when_needed(mut self, tables: EgressTables) -> anyhow::Result<()> {
        let is_needed =
            |plan: &Arc<EgressPlan>| tables.has_inherited() || !plan.services.is_empty();
        self.plan_rx.wait_for(|plan| plan.as_ref().is_some_and(is_needed)).await?;
        spawn_thread("egress", || self.run(tables))?.await.context("its thread has panicked")
    }

    async fn run(mut self, mut tables: EgressTables) {
        let (mut facts, mut translator) = (Facts::default(), None);
        loop {
            let mut timeout = None;
            if self.read_inputs(&mut facts) {
                let translator = translator.get_or_insert_with(|| {
                    let (node, config) = (self.config.node.clone(), self.config.egress.clone());
                    Translator::new(self.clock.now(), node, config, tables.has_inherited())
                });
                self.step(translator, &mut tables, &mut facts);
                let next = translator.next_timeout().map(|time| self.clock.instant(time));
                timeout = next.into_iter().chain(tables.next_timeout().map(Into::into)).min();
            }
            tokio::select! {
                changed = self.plan_rx.changed() => if changed.is_err() { return },
                Ok(()) = self.objects_rx.changed() => {}
                Ok(()) = self.answers_rx.changed() => {}
                () = sleep_until(timeout) => {}
            }
        }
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
        (facts.plan, facts.pods, facts.networks) = (plan, objects.pods, objects.networks);
        true
    }

    fn step(&self, translator: &mut Translator, tables: &mut EgressTables, facts: &mut Facts) {
        let mut outcome = translator.update(self.clock.now(), facts);
        if let Some(rules) = &outcome.rules {
            facts.install_error = tables.sync(rules);
            tables.count(facts.plan.addresses.keys().copied(), &mut facts.usage);
            outcome.reports = translator.update(self.clock.now(), facts).reports;
        }
        let is_installed = outcome.rules.is_some() && facts.install_error.is_none();
        let covered = outcome.reports.iter().filter(|_| is_installed);
        let mut shown = Shown {
            statuses: outcome.reports.iter().map(|report| report.status()).collect(),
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
