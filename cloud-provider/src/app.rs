//! Starts the parts of the program, runs one term per leadership, and shuts down.

use crate::config::Config;
use crate::controller::{TermContext, run_while_leader};
use crate::metrics::Metrics;
use crate::original_provider;
use anyhow::Context;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use shared::cloud_client::CloudClient;
use shared::events::EventRecorder;
use shared::http_admin::Handlers;
use shared::leader_election::{LeaderElection, Leadership};
use shared::tasks::AbortOnDrop;
use shared::{free_memory, http_admin, kube_client, signals};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Longest wait for the Lease to be released at shutdown.
const LEASE_RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs until a termination signal arrives.
///
/// # Errors
/// The cluster cannot be reached, or leader election has failed.
pub async fn run(config: Config, host: &str) -> anyhow::Result<()> {
    let mut shutdown_rx =
        signals::shutdown_signal().context("failed to install signal handlers")?;
    let mut registry = Registry::default();
    let metrics = Metrics::register(&mut registry);
    let client = kube_client::connect(&config.kubeconfigs, &metrics.requests).await?.client;
    let clock = Clock::start();
    let (ready_tx, ready_rx) = watch::channel(false);
    let (recorder, event_writer) =
        EventRecorder::new(client.clone(), "kube-vip-cloud-provider", host, metrics.events.clone());
    let _event_writer = AbortOnDrop::spawn("Event writer", event_writer);
    let _free_memory = AbortOnDrop::spawn("free memory", free_memory::return_periodically());
    let (resign_tx, resign_rx) = watch::channel(false);
    let Election { leadership_rx, access_rx, task: mut election } =
        start_election(&config, client.clone(), clock, resign_rx);
    let handlers = readiness(leadership_rx.clone(), access_rx, ready_rx);
    let _admin = config.admin.map(|address| {
        AbortOnDrop::spawn("HTTP server", http_admin::serve(address, Arc::new(registry), handlers))
    });
    let cloud_client = config
        .metal
        .as_ref()
        .map(|metal| CloudClient::new(metal.key.clone(), metrics.cloud_requests.clone()));
    let cloud_client = cloud_client.transpose().map_err(anyhow::Error::msg)?;
    let context = TermContext { client, cloud_client, clock, recorder, metrics, ready_tx };
    let mut all_writes_confirmed = true;
    while !*shutdown_rx.borrow() {
        let mut next_term = leadership_rx.clone();
        tokio::select! {
            claimed = next_term.wait_for(Leadership::was_leader) => {
                claimed.context("leader election ended")?;
            }
            () = signals::wait_for_shutdown(&mut shutdown_rx) => break,
            result = election.join() => return result.context("leader election failed"),
        }
        context.metrics.leader.set(1);
        all_writes_confirmed =
            run_while_leader(&context, &config, leadership_rx.clone(), shutdown_rx.clone()).await;
        context.metrics.leader.set(0);
        context.metrics.clear_ipam_gauges();
        context.ready_tx.send_replace(false);
    }
    if !all_writes_confirmed {
        // A write may still arrive at the API server. The Lease is left to expire, which tells the next leader to
        // fence.
        return Ok(());
    }
    // No write is in flight any more, so the next leader may start at once.
    resign_tx.send_replace(true);
    if timeout(LEASE_RELEASE_TIMEOUT, election.join()).await.is_err() {
        tracing::warn!("timed out releasing the Lease; the next leader starts when it expires");
    }
    Ok(())
}

struct Election {
    leadership_rx: watch::Receiver<Leadership>,
    /// Why this process cannot use the Lease.
    access_rx: watch::Receiver<Result<(), String>>,
    task: AbortOnDrop<()>,
}

/// Starts leader election. With `--leader-elect=false` this process is the leader from the start.
fn start_election(
    config: &Config,
    client: kube::Client,
    clock: Clock,
    mut resign_rx: watch::Receiver<bool>,
) -> Election {
    match &config.lease {
        Some((key, settings)) => {
            let (original_lacks_rbac_tx, original_lacks_rbac_rx) = watch::channel(false);
            let rights = original_provider::detect_missing_update_right(
                client.clone(),
                original_lacks_rbac_tx,
            );
            let (election, leadership_rx) =
                LeaderElection::new(client, key.clone(), settings.clone(), clock);
            let election = election
                .with_may_depose(original_provider::depose_predicate(original_lacks_rbac_rx));
            let access_rx = election.watch_access();
            let election = async move {
                let _rights = AbortOnDrop::spawn("rights of the original", rights);
                election.run(resign_rx).await;
            };
            Election { leadership_rx, access_rx, task: AbortOnDrop::spawn("election", election) }
        }
        None => {
            let (leadership_tx, leadership_rx) = watch::channel(Leadership::permanent());
            let waiting = AbortOnDrop::spawn("hold leadership", async move {
                signals::wait_for_shutdown(&mut resign_rx).await;
                drop(leadership_tx);
            });
            Election { leadership_rx, access_rx: watch::channel(Ok(())).1, task: waiting }
        }
    }
}

/// A standby is ready once it has read the Lease, a leader once it has listed all addresses in use.
fn readiness(
    leadership_rx: watch::Receiver<Leadership>,
    access_rx: watch::Receiver<Result<(), String>>,
    ready_rx: watch::Receiver<bool>,
) -> Handlers {
    Handlers::with_readiness(move || {
        if let Err(error) = &*access_rx.borrow() {
            return Err(format!(
                "cannot use the Lease: {error}. It needs a Role in the namespace of the Lease; outside kube-system, install the Helm chart"
            ));
        }
        if leadership_rx.borrow().was_leader() && !*ready_rx.borrow() {
            return Err("initial list from the API server is not complete".to_owned());
        }
        Ok(())
    })
}
