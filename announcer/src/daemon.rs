//! The supervisor. It owns the tasks of all features, and takes their registrations: metrics, parts of the plan, parts of the
//! status, and heartbeats.

use crate::heartbeat::Heartbeat;
use announcer_core::planner::Plan;
use announcer_core::planner::state::PlannerState;
use anyhow::Context;
use futures::FutureExt;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use shared::http_admin::StatusHandler;
use shared::tasks::{ThreadEnd, send_if_changed, with_task_span};
use std::collections::{BTreeMap, HashMap};
use tokio::sync::watch;
use tokio::task::{AbortHandle, Id, JoinSet};
use types::node_status::Status;

type PlanSink = Box<dyn FnMut(&Plan, &PlannerState)>;
/// Adds what a feature knows to the status.
pub(crate) type StatusPart = Box<dyn Fn(&mut Status) + Send + Sync>;

/// What features have registered for the HTTP endpoints.
pub(crate) struct Endpoints {
    /// Features register their metrics also while they are off, so that `/metrics` is the same everywhere.
    pub(crate) registry: Registry,
    pub(crate) status_parts: Vec<StatusPart>,
    /// Pages beside `/status`, by path.
    pub(crate) pages: BTreeMap<&'static str, StatusHandler>,
    /// Threads and loops that the process cannot do without, for `/livez`.
    pub(crate) heartbeats: Vec<(&'static str, Heartbeat)>,
}

impl Default for Endpoints {
    fn default() -> Self {
        let registry = Registry::with_prefix("kube_vip");
        Self { registry, status_parts: Vec::new(), pages: BTreeMap::new(), heartbeats: Vec::new() }
    }
}

/// Owner of all tasks; dropping it aborts them. A task that ends before it is stopped ends the process.
#[derive(Default)]
pub struct Daemon {
    pub(crate) endpoints: Endpoints,
    /// Name of this node in metrics: as configured, also where the cluster calls it otherwise.
    pub(crate) node_label: String,
    tasks: JoinSet<anyhow::Result<()>>,
    running: HashMap<Id, (&'static str, AbortHandle)>,
    /// Of tasks that have ended while another one was stopped.
    results: BTreeMap<&'static str, anyhow::Result<()>>,
    stop_signals: BTreeMap<&'static str, watch::Sender<bool>>,
    plan_sinks: Vec<PlanSink>,
}

impl Daemon {
    /// Creates a supervisor without tasks for the process on `node`.
    #[must_use]
    pub fn new(node: &str) -> Self {
        let mut daemon = Self { node_label: node.to_owned(), ..Self::default() };
        let build = Info::new(vec![
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("node", node.to_owned()),
        ]);
        daemon.registry().register("build", "Version and node of this program", build);
        shared::log::register_metrics(daemon.registry());
        daemon
    }

    /// Returns the registry of metrics.
    pub const fn registry(&mut self) -> &mut Registry {
        &mut self.endpoints.registry
    }

    /// Starts a task.
    pub(crate) fn spawn(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.spawn_fallible(name, task.map(Ok));
    }

    /// Starts a task that may end with an error.
    pub(crate) fn spawn_fallible(
        &mut self,
        name: &'static str,
        task: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) {
        let handle = self.tasks.spawn(with_task_span(name, task));
        self.running.insert(handle.id(), (name, handle));
    }

    /// Supervises a thread like a task.
    pub(crate) fn supervise(&mut self, name: &'static str, thread: ThreadEnd<anyhow::Result<()>>) {
        self.spawn_fallible(name, async { thread.await.context("its thread has panicked")? });
    }

    /// Returns the signal by which [`Self::stop`] asks the task `name` to end.
    pub(crate) fn stop_signal(&mut self, name: &'static str) -> watch::Receiver<bool> {
        self.stop_signals.entry(name).or_default().subscribe()
    }

    /// Starts a task that keeps `select` of the values of `source_rx` in the returned channel.
    pub(crate) fn watch_derived<S: Send + Sync + 'static, T: PartialEq + Send + Sync + 'static>(
        &mut self,
        name: &'static str,
        mut source_rx: watch::Receiver<S>,
        select: impl Fn(&S) -> T + Send + 'static,
    ) -> watch::Receiver<T> {
        let (selected_tx, mut selected_rx) = watch::channel(select(&source_rx.borrow_and_update()));
        selected_rx.mark_changed();
        self.spawn(name, async move {
            while source_rx.changed().await.is_ok() {
                send_if_changed(&selected_tx, select(&source_rx.borrow_and_update()));
            }
            std::future::pending().await
        });
        selected_rx
    }

    /// Returns a channel with the part that `select` reads from each plan; it wakes only for changes.
    pub(crate) fn watch_plan_part<T: Default + PartialEq + 'static>(
        &mut self,
        select: impl Fn(&Plan, &PlannerState) -> T + 'static,
    ) -> watch::Receiver<T> {
        let (part_tx, part_rx) = watch::channel(T::default());
        self.add_plan_sink(move |plan, state| send_if_changed(&part_tx, select(plan, state)));
        part_rx
    }

    /// Calls `sink` with each plan.
    pub(crate) fn add_plan_sink(&mut self, sink: impl FnMut(&Plan, &PlannerState) + 'static) {
        self.plan_sinks.push(Box::new(sink));
    }

    /// Lets `part` complete each status.
    pub(crate) fn add_status_part(&mut self, part: impl Fn(&mut Status) + Send + Sync + 'static) {
        self.endpoints.status_parts.push(Box::new(part));
    }

    /// Gives each feature its part of `plan`, in the order of their registrations.
    pub(crate) fn send_plan_to_sinks(&mut self, plan: &Plan, state: &PlannerState) {
        self.plan_sinks.iter_mut().for_each(|sink| sink(plan, state));
    }

    /// Waits until any task ends, and returns why.
    pub(crate) async fn wait_for_failure(&mut self) -> anyhow::Error {
        match self.join_next_task().await {
            (name, Ok(())) => anyhow::anyhow!("task {name:?} stopped"),
            (name, Err(error)) => error.context(format!("task {name:?} failed")),
        }
    }

    /// Asks the task `name` to end, if it runs, and waits for that.
    pub(crate) async fn stop(&mut self, name: &'static str) -> anyhow::Result<()> {
        self.stop_signals.entry(name).or_default().send_replace(true);
        while self.running.values().any(|(running, _)| *running == name) {
            let (ended, result) = self.join_next_task().await;
            self.results.insert(ended, result);
        }
        self.results.remove(name).unwrap_or(Ok(()))
    }

    /// Ends the task `name` wherever it is, if it runs.
    pub(crate) fn abort(&self, name: &str) {
        let named = self.running.values().filter(|(running, _)| *running == name);
        named.for_each(|(_, handle)| handle.abort());
    }

    async fn join_next_task(&mut self) -> (&'static str, anyhow::Result<()>) {
        let (id, result) = match self.tasks.join_next_with_id().await {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => (panic.id(), Err(panic.into())),
            None => std::future::pending().await,
        };
        (self.running.remove(&id).map(|(name, _)| name).unwrap_or_default(), result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared::signals::wait_for_shutdown;

    #[tokio::test]
    async fn aborted_task_is_dropped_and_others_go_on() {
        let mut daemon = Daemon::default();
        let (stuck_tx, stuck_rx) = tokio::sync::oneshot::channel::<()>();
        let (other_tx, other_rx) = watch::channel(());
        daemon.spawn("stuck", std::future::pending().map(move |()| drop(stuck_tx)));
        daemon.spawn("other", std::future::pending().map(move |()| drop(other_rx)));
        daemon.abort("stuck");
        assert!(stuck_rx.await.is_err());
        assert!(!other_tx.is_closed());
    }
    use shared::tasks::spawn_thread;

    #[tokio::test]
    async fn failure_names_the_task_or_thread_that_has_ended() {
        let mut daemon = Daemon::default();
        daemon.spawn("healthy", std::future::pending());
        daemon.spawn("watch", async {});
        assert_eq!(daemon.wait_for_failure().await.to_string(), r#"task "watch" stopped"#);
        daemon.supervise(
            "vips",
            spawn_thread("vips", || async { anyhow::bail!("no socket") }).unwrap(),
        );
        assert_eq!(
            format!("{:#}", daemon.wait_for_failure().await),
            r#"task "vips" failed: no socket"#
        );
    }

    #[tokio::test]
    async fn stop_waits_for_its_task_alone() {
        let mut daemon = Daemon::default();
        let mut stop_rx = daemon.stop_signal("bgp");
        daemon.spawn("other", async {});
        daemon.spawn_fallible("bgp", async move {
            wait_for_shutdown(&mut stop_rx).await;
            anyhow::bail!("routes are left")
        });
        assert!(daemon.stop("never started").await.is_ok());
        assert_eq!(daemon.stop("bgp").await.unwrap_err().to_string(), "routes are left");
    }

    #[test]
    fn part_of_the_plan_wakes_its_receiver_only_for_changes() {
        let (mut daemon, state) = (Daemon::default(), PlannerState::default());
        let names_rx = daemon.watch_plan_part(|plan, _| plan.features.dns_names.clone());
        daemon.send_plan_to_sinks(&Plan { incomplete: true, ..Plan::default() }, &state);
        assert!(!names_rx.has_changed().unwrap());
        let mut plan = Plan::default();
        plan.features.dns_names = std::iter::once("a.example".to_owned()).collect();
        daemon.send_plan_to_sinks(&plan, &state);
        assert!(names_rx.has_changed().unwrap());
    }
}
