//! Assigns the owned addresses to this node in a cloud: sends the requests of the [`Mover`], runs the commands of the
//! [`Notifier`], and tells the planner the result.
//!
//! It follows the election directly, so that the first request of a takeover does not wait for a plan.

mod command;
pub(crate) mod metal_bgp;

use crate::config::cloud::ApiConfig;
use crate::context::Context;
use crate::daemon::Daemon;
use crate::k8s::provider_id::read_provider_id;
use announcer_core::cloud::mover::{self, Mover};
use announcer_core::cloud::notifier::{self, Notifier, NotifyState};
use announcer_core::cloud::planning::{CloudState, OutsideCloud};
use announcer_core::cloud::refusals::{GivenUp, Refusals};
use announcer_core::cloud::{self, Assignments, Limits, OwnerStore};
use announcer_core::model::interface_input::InterfaceInputs;
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::clock::{Clock, sleep_until};
use shared::cloud_client::{CloudClient, CloudRequestMetrics};
use shared::signals;
use shared::tasks::send_if_changed;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use types::address::Vip;
use types::cloud_request::{Reply, Request, RequestId};
use types::kubernetes::NodeName;
use types::node_status::problem::{NodeProblem, ProblemKind};
use types::state_machine::StateMachine;

/// Limit of addresses that `kube-vip status` names in its notes.
const MAX_NOTES: usize = 10;

/// Metrics of addresses in a cloud.
#[derive(Debug, Clone, Default)]
pub struct CloudMetrics {
    pub(crate) requests: CloudRequestMetrics,
    unassigned: Gauge,
    failing: Gauge,
}

impl CloudMetrics {
    /// Creates the metrics and registers them.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self { requests: CloudRequestMetrics::register(registry), ..Self::default() };
        let help = "Owned addresses that the cloud has not assigned to this node yet, or whose notify command has not succeeded";
        registry.register("cloud_addresses_unassigned", help, metrics.unassigned.clone());
        let help = "1 while this node cannot move or check addresses by the cloud API or the notify command";
        registry.register("cloud_failing", help, metrics.failing.clone());
        metrics
    }
}

/// What the task follows, and where it reports.
struct CloudChannels {
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    outside_rx: watch::Receiver<OutsideCloud>,
    store: OwnerStore,
    records_rx: watch::Receiver<Option<Arc<RecordedOwners>>>,
    /// `spec.providerID` of this Node, once it is known.
    provider_id_rx: watch::Receiver<Option<String>>,
    events_tx: mpsc::Sender<Event>,
}

/// Waits when it is stopped, until the notify command has run for all addresses that this node has given up.
pub(crate) const TASK: &str = "cloud";

/// Starts the tasks that use the API of a cloud or run the notify command, as far as they are configured.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) -> anyhow::Result<()> {
    let metrics = CloudMetrics::register(daemon.registry());
    let (config, node, clock) =
        (&context.config.cloud, &context.config.planner.node, context.clock);
    let (provider_id_tx, provider_id_rx) = watch::channel(config.provider_id.clone());
    if let Some(cluster) = context.cluster.as_ref().filter(|_| config.needs_node_provider_id()) {
        daemon.spawn(
            "provider ID",
            read_provider_id(cluster.client.clone(), node.clone(), provider_id_tx),
        );
    }
    metal_bgp::start(context, daemon, &metrics)?;
    let moving = config.api.as_ref().filter(|api| api.moves_addresses());
    let (api, secrets) = moving.map(|api| api.for_node(node)).unzip();
    let limits = match moving {
        Some(ApiConfig::File(file, _)) => file.limits,
        Some(ApiConfig::Metal(_)) | None => Limits::default(),
    };
    if api.is_none() && config.command.is_none() {
        return Ok(());
    }
    let client = secrets.map(|secret| CloudClient::new(secret.clone(), metrics.requests.clone()));
    let [high, low, ..] = RandomState::new().hash_one(node).to_be_bytes();
    let mover = api.map(|api| Mover::new(api, limits, u16::from_be_bytes([high, low])));
    let (notes_tx, notes_rx) = watch::channel((Vec::new(), Vec::new()));
    let driver = Driver {
        node: node.clone(),
        clock,
        api: mover.zip(client.transpose().map_err(anyhow::Error::msg)?),
        command: config.command.clone().map(|path| (Notifier::default(), path)),
        running: FuturesUnordered::new(),
        reported: CloudState::default(),
        reported_api_problem: None,
        notes_tx,
        metrics,
    };
    let channels = CloudChannels {
        interfaces_rx: context.interfaces.subscribe(),
        ownership_rx: context.ownership.subscribe(),
        outside_rx: daemon
            .watch_plan_part(|_, state| OutsideCloud::new(&state.common.cluster.pools)),
        store: context.config.owner_store(),
        records_rx: context.records.subscribe(),
        provider_id_rx,
        events_tx: context.events_tx.clone(),
    };
    daemon.add_status_part(move |status| {
        let (notes, problems) = notes_rx.borrow().clone();
        status.notes.extend(notes);
        status.note_problems(problems);
    });
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn(TASK, driver.run(channels, stop_rx));
    Ok(())
}

/// The end of a request or a command.
enum Completion {
    Request(RequestId, Reply),
    Command(Vip, Result<(), String>),
}

struct Driver {
    node: NodeName,
    clock: Clock,
    api: Option<(Mover, CloudClient)>,
    command: Option<(Notifier, PathBuf)>,
    running: FuturesUnordered<BoxFuture<'static, Completion>>,
    reported: CloudState,
    reported_api_problem: Option<String>,
    /// The notes and the problems for the status.
    notes_tx: watch::Sender<(Vec<String>, Vec<NodeProblem>)>,
    metrics: CloudMetrics,
}

impl Driver {
    async fn run(mut self, mut channels: CloudChannels, mut shutdown_rx: watch::Receiver<bool>) {
        let (mut is_shutting_down, mut is_unsent) = (false, false);
        let events_tx = channels.events_tx.clone();
        self.read_provider_id(&mut channels);
        self.read_claims(&mut channels);
        while !is_shutting_down
            || self.command.as_ref().is_some_and(|(notifier, _)| notifier.has_unfinished_commands())
        {
            let timeouts = [
                self.api.as_ref().and_then(|(mover, _)| mover.next_timeout()),
                self.command.as_ref().and_then(|(notifier, _)| notifier.next_timeout()),
            ];
            let next_timeout =
                timeouts.into_iter().flatten().min().map(|time| self.clock.instant(time));
            is_unsent |= self.report_assignment_changes();
            tokio::select! {
                // An address that this node has lost must not be used for one more request.
                biased;
                Ok(()) = channels.ownership_rx.changed() => self.read_claims(&mut channels),
                Ok(()) = channels.interfaces_rx.changed() => self.read_claims(&mut channels),
                Ok(()) = channels.outside_rx.changed() => self.read_claims(&mut channels),
                Ok(()) = channels.records_rx.changed() => self.read_claims(&mut channels),
                Ok(()) = channels.provider_id_rx.changed() => self.read_provider_id(&mut channels),
                () = signals::wait_for_shutdown(&mut shutdown_rx), if !is_shutting_down => is_shutting_down = true,
                Ok(permit) = events_tx.reserve(), if is_unsent => {
                    is_unsent = false;
                    permit.send(Event::Feature(FeatureEvent::Cloud(self.reported.clone())));
                }
                Some(completion) = self.running.next() => match completion {
                    Completion::Request(id, reply) => self.drive_mover(Some(mover::Input::Replied(id, reply))),
                    Completion::Command(vip, result) => self.drive_notifier(Some(notifier::Input::Ended(vip, result))),
                },
                () = sleep_until(next_timeout) => {
                    self.drive_mover(None);
                    self.drive_notifier(None);
                }
            }
        }
    }

    fn read_claims(&mut self, channels: &mut CloudChannels) {
        let interfaces = Arc::clone(&channels.interfaces_rx.borrow_and_update());
        let ownership = Arc::clone(&channels.ownership_rx.borrow_and_update());
        let records = channels.records_rx.borrow_and_update().clone();
        let claims =
            cloud::claims(&self.node, &interfaces, &ownership, channels.store, records.as_deref());
        let for_api = channels.outside_rx.borrow_and_update().claims_for_api(claims.clone());
        self.drive_mover(Some(mover::Input::ClaimsChanged(for_api)));
        let unchanged = self.api.as_ref().map(|(mover, _)| {
            mover.refusals().unchanged_groups(&self.node, &interfaces, records.as_deref())
        });
        self.drive_mover(unchanged.map(mover::Input::GivenUpGroupsChecked));
        self.drive_notifier(Some(notifier::Input::ClaimsChanged(claims)));
    }

    fn read_provider_id(&mut self, channels: &mut CloudChannels) {
        let provider_id = channels.provider_id_rx.borrow_and_update().clone();
        self.drive_mover(provider_id.map(mover::Input::ProviderIdRead));
    }

    /// Passes `input`, or a timeout, to the mover, and starts its requests.
    fn drive_mover(&mut self, input: Option<mover::Input>) {
        let Some((mover, client)) = &mut self.api else { return };
        let requests: Vec<(RequestId, Request)> = match input {
            Some(input) => mover.handle_input(self.clock.now(), input),
            None => mover.handle_timeout(self.clock.now()),
        };
        for (id, request) in requests {
            let client = client.clone();
            self.running
                .push(async move { Completion::Request(id, client.send(&request).await) }.boxed());
        }
    }

    /// Passes `input`, or a timeout, to the notifier, and starts its commands.
    fn drive_notifier(&mut self, input: Option<notifier::Input>) {
        let Some((notifier, path)) = &mut self.command else { return };
        let commands: Vec<(Vip, NotifyState)> = match input {
            Some(input) => notifier.handle_input(self.clock.now(), input),
            None => notifier.handle_timeout(self.clock.now()),
        };
        for (vip, state) in commands {
            let result = command::run(path.clone(), self.node.clone(), vip, state);
            self.running.push(result.map(move |result| Completion::Command(vip, result)).boxed());
        }
    }

    /// Returns the assignments by the API and by the command together: both have to succeed.
    fn assignments(&self) -> Assignments {
        let mut assignments =
            self.api.as_ref().map(|(mover, _)| mover.assignments()).unwrap_or_default();
        for (vip, by_command) in
            self.command.iter().flat_map(|(notifier, _)| notifier.assignments())
        {
            let both = assignments.entry(vip).or_insert_with(|| by_command.clone());
            both.is_assigned &= by_command.is_assigned;
            both.problem = both.problem.take().or(by_command.problem);
        }
        assignments
    }

    /// Updates the log, the metrics and the notes. Returns whether anything has changed.
    fn report_assignment_changes(&mut self) -> bool {
        let assignments = self.assignments();
        let api_problem =
            self.api.as_ref().and_then(|(mover, _)| mover.problem()).map(str::to_owned);
        let refusals = self.api.as_ref().map(|(mover, _)| mover.refusals().clone());
        let refusals = refusals.unwrap_or_default();
        let (before, problem_before) = (&self.reported.assignments, &self.reported_api_problem);
        if assignments == *before
            && api_problem == *problem_before
            && refusals == self.reported.refusals
        {
            return false;
        }
        if let Some(error) = api_problem.as_ref().filter(|_| api_problem != *problem_before) {
            tracing::error!(error, "cannot use the cloud API, retrying");
        }
        let mut notes = Vec::from_iter(
            api_problem.iter().map(|problem| format!("cannot use the cloud API: {problem}")),
        );
        let mut problems = self.report_given_up(&refusals);
        for (vip, assignment) in &assignments {
            if self.api.is_some()
                && assignment.is_assigned
                && before.get(vip).is_none_or(|previous| !previous.is_assigned)
            {
                tracing::info!(%vip, "cloud has assigned the address to this node");
            }
            if notes.len() + problems.len() >= MAX_NOTES || api_problem.is_some() {
                continue;
            }
            if let Some(problem) = &assignment.problem {
                problems.push(NodeProblem::new(
                    ProblemKind::CloudAssignment,
                    format!("cannot assign {vip} to this node: {problem}"),
                ));
            } else if !assignment.is_assigned {
                notes.push(format!("{vip} is being assigned to this node"));
            }
        }
        send_if_changed(&self.notes_tx, (notes, problems));
        let unassigned = assignments.values().filter(|assignment| !assignment.is_assigned).count();
        self.metrics.unassigned.set(i64::try_from(unassigned).unwrap_or(i64::MAX));
        self.metrics.failing.set(
            (api_problem.is_some()
                || !refusals.given_up.is_empty()
                || assignments.values().any(|assignment| assignment.problem.is_some()))
            .into(),
        );
        self.reported = CloudState { assignments, is_api_failing: api_problem.is_some(), refusals };
        self.reported_api_problem = api_problem;
        true
    }

    /// Logs the groups that were given up since the last report. Returns the notes about `refusals`.
    fn report_given_up(&self, refusals: &Refusals) -> Vec<NodeProblem> {
        let mut notes = Vec::new();
        for (group, GivenUp { vip, problem, .. }) in &refusals.given_up {
            if !self.reported.refusals.given_up.contains_key(group) {
                tracing::warn!(%vip, error = problem, "cloud refuses this node, giving the address up");
            }
            let cause =
                format!("cannot assign {vip} to this node, which leaves it to others: {problem}");
            notes.push(NodeProblem::new(ProblemKind::CloudAssignment, cause));
        }
        notes.truncate(MAX_NOTES);
        notes
    }
}
