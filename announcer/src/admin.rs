//! Health, readiness and status endpoints of the process.

pub mod address_metrics;
pub mod role_metrics;
pub mod routed_addresses;
mod summary;

use crate::admin::address_metrics::AddressMetrics;
use crate::admin::routed_addresses::RoutedScope;
use crate::context::Context;
use crate::daemon::{Daemon, Endpoints, StatusPart};
use crate::election::{ElectionReports, ElectionRequest};
use crate::heartbeat::{Heartbeat, STALL_TIMEOUT};
use crate::{commands, kernel_features};
use announcer_core::election::address_ownership::AddressOwnership;
use announcer_core::election::report::ElectionReport;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::hello::Sender;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface_input::{
    InstalledByInterface, InterfaceInput, InterfaceInputs,
};
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::WithheldVips;
use announcer_core::status::{ServiceReport, StatusContext, node_status};
use anyhow::Context as _;
use shared::cli::OutputFormat;
use shared::clock::Clock;
use shared::http_admin::{self, AddressFilter, Handlers, MetricsUpdate, StatusHandler};
use shared::log;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::timeout;
use types::node_status::{CACHE_TTL, Status};
use types::state_machine::Time;

/// Starts the HTTP servers with all that features have registered, and the task for SIGUSR1.
pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    hello_requests_tx: mpsc::Sender<ElectionRequest>,
) -> anyhow::Result<()> {
    summary::register(context, daemon);
    role_metrics::register(daemon.registry(), &context.config);
    let config = context.config.planner.clone();
    let Endpoints { mut registry, status_parts, pages, heartbeats } =
        std::mem::take(&mut daemon.endpoints);
    let collector = StatusCollector {
        sender: context.config.hello.sender.clone(),
        clock: context.clock,
        hello_requests_tx,
        service_requests_tx: context.report_requests_tx.clone(),
        interfaces_rx: context.interfaces.subscribe(),
        ownership_rx: context.ownership.subscribe(),
        installed_rx: context.installed.subscribe(),
        withheld_rx: daemon.watch_plan_part(|plan, _| plan.report.withheld_vips.clone()),
        routed_scope_rx: daemon
            .watch_plan_part(move |plan, state| RoutedScope::of_plan(plan, &state.common, &config)),
        cache: Mutex::default(),
        address_metrics: AddressMetrics::register(&mut registry),
        addresses_updated_at: Mutex::default(),
        status_parts,
    };
    let own_addresses = own_address_filter(
        context.network.subscribe(),
        context.control_plane.subscribe(),
        context.standalone_vip_filter(),
    );
    let handlers =
        http_handlers(heartbeats, context.not_ready.subscribe(), collector, pages, own_addresses);
    daemon.spawn(
        "SIGUSR1",
        dump_on_signal(handlers.status_handlers.clone())
            .context("cannot install signal handlers")?,
    );
    if let Some(address) = context.config.probes_address {
        daemon.spawn("probe server", http_admin::serve_probes(address, handlers.clone()));
    }
    if let Some(address) = context.config.http_address {
        daemon.spawn("HTTP server", http_admin::serve(address, Arc::new(registry), handlers));
    }
    Ok(())
}

/// Checks the times since the last progress of threads and loops.
fn check_heartbeat_ages(
    ages: impl IntoIterator<Item = (&'static str, Duration)>,
) -> Result<(), String> {
    let stuck = ages.into_iter().filter(|(_, age)| *age >= STALL_TIMEOUT);
    let stuck: Vec<_> =
        stuck.map(|(name, age)| format!("{name} stuck for {} s", age.as_secs())).collect();
    if stuck.is_empty() { Ok(()) } else { Err(stuck.join("; ")) }
}

/// Returns the handlers of the HTTP endpoints. `not_ready_rx` holds the reason why the node is not ready, if it is not.
fn http_handlers(
    heartbeats: Vec<(&'static str, Heartbeat)>,
    not_ready_rx: watch::Receiver<Option<String>>,
    collector: StatusCollector,
    mut pages: BTreeMap<&'static str, StatusHandler>,
    is_own_address: AddressFilter,
) -> Handlers {
    let ready = move || not_ready_rx.borrow().clone().map_or(Ok(()), Err);
    let collector = Arc::new(collector);
    let for_metrics = Arc::clone(&collector);
    let metrics_update: MetricsUpdate = Arc::new(move || {
        let collector = Arc::clone(&for_metrics);
        Box::pin(async move { collector.update_address_metrics().await })
    });
    let status: StatusHandler = Arc::new(move |_client| {
        let collector = Arc::clone(&collector);
        Box::pin(async move { collector.cached_status_json().await })
    });
    pages.insert("/status", status);
    Handlers {
        live: Arc::new(move || {
            check_heartbeat_ages(
                heartbeats.iter().map(|(name, heartbeat)| (*name, heartbeat.age())),
            )
        }),
        ready: Arc::new(ready),
        status_handlers: pages,
        metrics_update: Some(metrics_update),
        is_own_address,
    }
}

/// Returns the filter for the addresses on which status and metrics answer: those of this host and of a cluster's control
/// plane. Clients of a Service or of a standalone VIP may reach every port that this host listens on.
fn own_address_filter(
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    control_plane_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    is_standalone_vip: AddressFilter,
) -> AddressFilter {
    Arc::new(move |ip| {
        if is_standalone_vip(ip) {
            return false;
        }
        let is_control_plane =
            control_plane_rx.borrow().as_ref().is_some_and(|vips| vips.contains(&ip));
        is_control_plane
            || network_rx
                .borrow()
                .addresses()
                .iter()
                .any(|address| address.ip == ip && !address.may_be_vip())
    })
}

/// Timeout for each part that is queried.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// Collects the status from the hello thread and the controller loop, with a timeout of one second each.
struct StatusCollector {
    /// Name of this node and instance.
    sender: Sender,
    /// The clock of all state machines.
    clock: Clock,
    /// Requests to the hello thread.
    hello_requests_tx: mpsc::Sender<ElectionRequest>,
    /// Requests to the controller loop for what it knows of Services.
    service_requests_tx: mpsc::Sender<oneshot::Sender<ServiceReport>>,
    /// Interfaces and the VIP groups that this node is a candidate for.
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    /// VIP groups that this node owns.
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    /// VIPs configured on interfaces.
    installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    withheld_rx: watch::Receiver<WithheldVips>,
    routed_scope_rx: watch::Receiver<RoutedScope>,
    /// The cached answer and its time.
    cache: Mutex<Option<(Time, String)>>,
    /// Metrics of single addresses.
    address_metrics: AddressMetrics,
    /// Time of their last update.
    addresses_updated_at: Mutex<Option<Time>>,
    status_parts: Vec<StatusPart>,
}

impl StatusCollector {
    /// Returns the current status as JSON.
    ///
    /// # Errors
    /// The status cannot be serialized.
    async fn cached_status_json(&self) -> Result<String, String> {
        // Concurrent requests wait here and get the same answer.
        let mut cache = self.cache.lock().await;
        if let Some((at, answer)) = cache.as_ref()
            && self.clock.now().since(*at) < CACHE_TTL
        {
            return Ok(answer.clone());
        }
        let status = self.collect().await;
        let answer = serde_json::to_string(&status).map_err(|error| error.to_string())?;
        *cache = Some((self.clock.now(), answer.clone()));
        Ok(answer)
    }

    async fn collect(&self) -> Status {
        let (reports, services) = tokio::join!(
            query(&self.hello_requests_tx, ElectionRequest::Reports),
            self.request_service_report()
        );
        let mut notes = Vec::new();
        let reports = reports.unwrap_or_else(|| {
            let reason = if self.hello_requests_tx.is_closed() {
                "hellos are off (vip_hello_interval=0)"
            } else {
                "the hello thread does not answer"
            };
            notes.push(format!("{reason}: showing only what this node owns"));
            self.owned_reports()
        });
        let services = services.unwrap_or_else(|| {
            notes.push("the controller loop does not answer: Services are not shown".to_owned());
            ServiceReport::default()
        });
        let installed = self.installed_rx.borrow();
        let installed = installed
            .iter()
            .map(|(interface, installed_here)| (interface.clone(), installed_here.vips.clone()));
        notes.extend(
            kernel_features::missing().into_iter().filter_map(KernelFeature::cost_sentence),
        );
        let context = StatusContext { installed_vips: installed.collect(), services, notes };
        let mut status = node_status(&self.sender, self.clock.now(), &reports, context);
        self.status_parts.iter().for_each(|part| part(&mut status));
        status
    }

    async fn request_service_report(&self) -> Option<ServiceReport> {
        query(&self.service_requests_tx, std::convert::identity).await
    }

    /// Brings the metrics of single addresses up to date.
    async fn update_address_metrics(&self) {
        // Concurrent requests wait here and get the same metrics.
        let mut updated_at = self.addresses_updated_at.lock().await;
        if updated_at.is_some_and(|at| self.clock.now().since(at) < CACHE_TTL) {
            return;
        }
        // Without hellos only the owner is known.
        let unowned = query(&self.hello_requests_tx, ElectionRequest::UnownedGroups).await;
        let unowned = unowned.unwrap_or_default();
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        let interfaces = Arc::clone(&self.interfaces_rx.borrow());
        // Most nodes own nothing and miss nothing; the controller loop of those is not asked.
        let is_concerned = unowned.values().any(|groups| !groups.is_empty())
            || ownership.values().any(|owned| !owned.groups.is_empty());
        let services = if is_concerned { self.request_service_report().await } else { None };
        let services = services.unwrap_or_default();
        let mut addresses =
            AddressOwnership::new(&interfaces, &ownership, &unowned, &services.by_vip);
        addresses.add_withheld(&self.withheld_rx.borrow());
        self.address_metrics.set(addresses);
        let routed = self.routed_scope_rx.borrow().addresses(&services, &self.withheld_rx.borrow());
        self.address_metrics.set_routed(routed);
        *updated_at = Some(self.clock.now());
    }

    /// Returns reports made of what this node owns, without a request to the hello thread.
    fn owned_reports(&self) -> ElectionReports {
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        let interfaces = Arc::clone(&self.interfaces_rx.borrow());
        let report = |(name, input): (&_, &InterfaceInput)| {
            let owned = ownership.get(name).cloned().unwrap_or_default();
            (
                Clone::clone(name),
                ElectionReport::from_ownership(&self.sender, &input.desired, &owned),
            )
        };
        interfaces.iter().map(report).collect()
    }
}

/// Sends a request and returns the answer, or `None` after the timeout.
async fn query<R, T>(
    requests_tx: &mpsc::Sender<R>,
    request_for: impl FnOnce(oneshot::Sender<T>) -> R,
) -> Option<T> {
    let request = async {
        let (reply_tx, reply_rx) = oneshot::channel();
        requests_tx.send(request_for(reply_tx)).await.ok()?;
        reply_rx.await.ok()
    };
    timeout(QUERY_TIMEOUT, request).await.ok().flatten()
}

/// Writes the output of every status handler on each signal; the future never ends.
///
/// The signal is SIGUSR1, as in kube-vip. The text goes to standard output, where the log limits do not apply.
///
/// # Errors
/// The signal handler cannot be installed.
fn dump_on_signal(
    handlers: BTreeMap<&'static str, StatusHandler>,
) -> io::Result<impl Future<Output = ()> + Send + 'static> {
    let mut signals = signal(SignalKind::user_defined1())?;
    Ok(async move {
        while signals.recv().await.is_some() {
            for command in commands::queries() {
                let Some(handler) = handlers.get(command.path().as_str()) else { continue };
                let answer = handler(None).await;
                let text = answer.and_then(|answer| {
                    command.format(&answer, OutputFormat::Text).map_err(|error| error.to_string())
                });
                let text = text.unwrap_or_else(|error| error);
                log::write_lines(
                    log::Stream::Output,
                    &format!("{}:\n{}", command.name, text.trim_end()),
                );
            }
        }
    })
}

#[cfg(test)]
mod tests;
