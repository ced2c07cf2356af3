//! Health, readiness and status endpoints of the process.

use crate::balancer::BalancerObserver;
use crate::election::address_metrics::AddressMetrics;
use crate::election::{ElectionReports, ElectionRequest};
use crate::heartbeat::Heartbeat;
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
use announcer_core::raft::RaftStatus;
use announcer_core::status::{ServiceReport, Status, StatusContext};
use shared::cli::OutputFormat;
use shared::clock::Clock;
use shared::http_admin::{AddressFilter, Handlers, MetricsUpdate, StatusHandler};
use shared::log;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::timeout;
use types::state_machine::Time;

/// A thread or loop that reports no progress for this time counts as stuck; each wakes at least once a second.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Watchdogs of the threads and loops that the process cannot do without.
#[derive(Debug, Clone)]
pub struct Watchdogs {
    /// Hello thread.
    pub hello_thread: Heartbeat,
    /// VIP thread.
    pub vip_thread: Heartbeat,
    /// Controller loop.
    pub controller: Heartbeat,
}

impl Watchdogs {
    /// Checks that none of them is stuck.
    ///
    /// # Errors
    /// A message that names the stuck ones.
    pub fn check(&self) -> Result<(), String> {
        let Self { hello_thread, vip_thread, controller } = self;
        check_ages([hello_thread, vip_thread, controller].map(Heartbeat::age))
    }
}

/// Checks the times since the last progress of the hello thread, the VIP thread and the controller loop.
fn check_ages(ages: [Duration; 3]) -> Result<(), String> {
    let names = ["hello thread", "VIP thread", "controller loop"];
    let stuck = names.into_iter().zip(ages).filter(|(_, age)| *age >= STALL_TIMEOUT);
    let stuck: Vec<_> =
        stuck.map(|(name, age)| format!("{name} stuck for {} s", age.as_secs())).collect();
    if stuck.is_empty() { Ok(()) } else { Err(stuck.join("; ")) }
}

/// Returns the handlers of the HTTP endpoints. `unready_rx` holds the reason why the node is not ready, if it is not.
#[must_use]
pub fn http_handlers(
    watchdogs: Watchdogs,
    unready_rx: watch::Receiver<Option<String>>,
    collector: StatusCollector,
    bgp: StatusHandler,
    shows_all_pages: AddressFilter,
) -> Handlers {
    let ready = move || unready_rx.borrow().clone().map_or(Ok(()), Err);
    let collector = Arc::new(collector);
    let for_metrics = Arc::clone(&collector);
    let metrics_update: MetricsUpdate = Arc::new(move || {
        let collector = Arc::clone(&for_metrics);
        Box::pin(async move { collector.update_address_metrics().await })
    });
    let status: StatusHandler = Arc::new(move || {
        let collector = Arc::clone(&collector);
        Box::pin(async move { collector.status().await })
    });
    Handlers {
        live: Arc::new(move || watchdogs.check()),
        ready: Arc::new(ready),
        status_handlers: [("/status", status), ("/bgp", bgp)].into(),
        metrics_update: Some(metrics_update),
        shows_all_pages,
    }
}

/// Returns the filter for the addresses on which status and metrics answer: those of this host and of the control plane. Clients
/// of a Service reach every port that this host listens on.
#[must_use]
pub fn own_addresses(
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    control_plane_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
) -> AddressFilter {
    Arc::new(move |ip| {
        let is_control_plane =
            control_plane_rx.borrow().as_ref().is_some_and(|it| it.contains(&ip));
        is_control_plane
            || network_rx.borrow().addresses().iter().any(|it| it.ip == ip && !it.may_be_vip())
    })
}

// Collects the status from the hello thread and the controller loop, with a timeout of one second each.

/// Timeout for each part that is queried.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum age of a cached answer, so that frequent requests do not load the hello thread.
const CACHE_TTL: Duration = Duration::from_millis(200);

/// Collects the status of the process.
#[derive(Debug)]
pub struct StatusCollector {
    /// Name of this node and instance.
    pub sender: Sender,
    /// The clock of all state machines.
    pub clock: Clock,
    /// Requests to the hello thread.
    pub hello_requests_tx: mpsc::Sender<ElectionRequest>,
    /// Requests to the controller loop for what it knows of Services.
    pub service_requests_tx: mpsc::Sender<oneshot::Sender<ServiceReport>>,
    /// Interfaces and the VIP groups that this node is a candidate for.
    pub interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    /// VIP groups that this node owns.
    pub ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    /// VIPs configured on interfaces.
    pub installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    /// The cached answer and its time.
    pub cache: Mutex<Option<(Time, String)>>,
    /// Metrics of single addresses.
    pub address_metrics: AddressMetrics,
    /// Time of their last update.
    pub addresses_updated_at: Mutex<Option<Time>>,
    /// Parts that not every process has.
    pub optional: OptionalStatus,
}

/// Sources of those parts of the status that not every process has.
#[derive(Debug, Default)]
pub struct OptionalStatus {
    pub(crate) balancers: Option<BalancerObserver>,
    pub(crate) raft_rx: Option<watch::Receiver<Option<RaftStatus>>>,
    /// What is wrong with the configuration file.
    pub(crate) reload_note_rx: Option<watch::Receiver<Option<String>>>,
    /// Addresses that the cloud has not assigned to this node, and why.
    pub(crate) cloud_notes_rx: Option<watch::Receiver<Vec<String>>>,
}

impl StatusCollector {
    /// Returns the current status as JSON.
    ///
    /// # Errors
    /// The status cannot be serialized.
    pub async fn status(&self) -> Result<String, String> {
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
        let (reports, services) =
            tokio::join!(query(&self.hello_requests_tx, ElectionRequest::Reports), self.services());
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
            .map(|(link, installed_here)| (link.clone(), installed_here.vips.clone()));
        let OptionalStatus { balancers, raft_rx, reload_note_rx, cloud_notes_rx } = &self.optional;
        notes.extend(cloud_notes_rx.iter().flat_map(|it| it.borrow().clone()));
        notes.extend(reload_note_rx.as_ref().and_then(|it| it.borrow().clone()));
        notes.extend(
            kernel_features::missing().into_iter().filter_map(KernelFeature::cost_sentence),
        );
        let context = StatusContext { installed_vips: installed.collect(), services, notes };
        Status {
            load_balancers: balancers.as_ref().map(BalancerObserver::statuses).unwrap_or_default(),
            raft: raft_rx.as_ref().and_then(|it| it.borrow().clone()),
            ..Status::new(&self.sender, self.clock.now(), &reports, context)
        }
    }

    async fn services(&self) -> Option<ServiceReport> {
        query(&self.service_requests_tx, std::convert::identity).await
    }

    /// Brings the metrics of single addresses up to date.
    pub async fn update_address_metrics(&self) {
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
            || ownership.values().any(|it| !it.groups.is_empty());
        let services = if is_concerned { self.services().await } else { None };
        self.address_metrics.set(AddressOwnership::new(
            &interfaces,
            &ownership,
            &unowned,
            &services.unwrap_or_default().by_vip,
        ));
        *updated_at = Some(self.clock.now());
    }

    /// Returns reports made of what this node owns, without a request to the hello thread.
    fn owned_reports(&self) -> ElectionReports {
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        let links = Arc::clone(&self.interfaces_rx.borrow());
        let report = |(name, interface_state): (&_, &InterfaceInput)| {
            let owned = ownership.get(name).cloned().unwrap_or_default();
            (
                Clone::clone(name),
                ElectionReport::from_ownership(&self.sender, &interface_state.desired, &owned),
            )
        };
        links.iter().map(report).collect()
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

// SIGUSR1 writes the complete status to standard output, as in kube-vip; the log limits do not apply.

/// Writes the output of every status provider on each signal; the future never ends.
///
/// # Errors
/// The signal handler cannot be installed.
pub fn dump_on_signal(
    providers: BTreeMap<&'static str, StatusHandler>,
) -> io::Result<impl Future<Output = ()> + Send + 'static> {
    let mut signals = signal(SignalKind::user_defined1())?;
    Ok(async move {
        while signals.recv().await.is_some() {
            for command in commands::queries() {
                let Some(provider) = providers.get(command.path().as_str()) else { continue };
                let answer = provider().await;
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
