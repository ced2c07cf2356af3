//! The TCP and UDP load balancer.
//!
//! ```text
//!   settings, VIPs, API servers, DNS --> driver thread --> sockets, nftables redirects, health checks
//!                                             |  shared pools: health, counts, choice of a backend
//!   client --> listener --> worker threads ---+--> backend
//! ```
//!
//! The rules are in [`announcer_core::balancer`]. Nothing here runs on the thread of the controller loop, whose delays would look
//! like backends that hang.

mod connection;
mod driver;
mod firewall;
mod health_check;
mod listener;
pub mod metrics;
mod names;
mod pool;
mod redirect;
mod relay;
pub(crate) mod status;
mod tables;
mod udp;
mod worker;

use crate::balancer::driver::Driver;
use crate::balancer::metrics::BalancerMetrics;
use crate::balancer::status::PublishedBalancer;
use announcer_core::balancer::{LoadBalancerConfig, LoadBalancerStatus};
use announcer_core::model::host_network::HostNetwork;
use anyhow::Context;
use shared::clock::Clock;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::{oneshot, watch};
use types::address::Host;

/// What is configured.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BalancerSettings {
    /// The load balancers.
    pub load_balancers: Vec<LoadBalancerConfig>,
    /// All raft peers, this one included.
    pub peers: Vec<Host>,
}

/// Inputs of the load balancer.
#[derive(Debug)]
pub(crate) struct BalancerInputs {
    pub(crate) settings_rx: watch::Receiver<BalancerSettings>,
    /// The VIPs, wherever they are now; `None` until they are known.
    pub(crate) vips_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    pub(crate) api_servers_rx: watch::Receiver<Vec<SocketAddr>>,
    pub(crate) network_rx: watch::Receiver<Arc<HostNetwork>>,
}

/// Handle of the driver thread.
#[derive(Debug)]
pub(crate) struct BalancerHandle {
    observer: BalancerObserver,
    shutdown_tx: Option<oneshot::Sender<()>>,
    ended_rx: oneshot::Receiver<anyhow::Result<()>>,
}

/// Reads the state of the load balancers.
#[derive(Debug, Clone)]
pub struct BalancerObserver(watch::Receiver<Vec<PublishedBalancer>>);

impl BalancerHandle {
    /// Starts the driver thread; it starts the workers when there is something to listen on.
    pub(crate) fn start(
        instance: String,
        clock: Clock,
        metrics: BalancerMetrics,
        inputs: BalancerInputs,
    ) -> anyhow::Result<Self> {
        let (published_tx, published_rx) = watch::channel(Vec::new());
        let ((shutdown_tx, shutdown_rx), (ended_tx, ended_rx)) =
            (oneshot::channel(), oneshot::channel());
        let run = async move {
            Driver::new(&instance, clock, metrics, inputs, published_tx)?.run(shutdown_rx).await
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let thread = std::thread::Builder::new().name("balancer".to_owned());
        runtime
            .and_then(|it| thread.spawn(move || drop(ended_tx.send(it.block_on(run)))))
            .context("cannot start the thread of the load balancer")?;
        Ok(Self {
            observer: BalancerObserver(published_rx),
            shutdown_tx: Some(shutdown_tx),
            ended_rx,
        })
    }

    pub(crate) fn observer(&self) -> BalancerObserver {
        self.observer.clone()
    }

    /// Waits until the thread has ended.
    pub(crate) async fn ended(&mut self) -> anyhow::Result<()> {
        (&mut self.ended_rx).await.context("the thread of the load balancer failed")?
    }

    /// Resets all connections, so that their clients connect to the next owner of the VIP at once.
    pub(crate) async fn shut_down(&mut self) -> anyhow::Result<()> {
        self.shutdown_tx = None;
        self.ended().await
    }
}

impl BalancerObserver {
    /// Returns the current state of all load balancers.
    pub(crate) fn statuses(&self) -> Vec<LoadBalancerStatus> {
        self.0.borrow().iter().map(PublishedBalancer::status).collect()
    }

    /// Returns `false` if there are load balancers and none takes connections.
    pub(crate) fn can_serve(&mut self) -> bool {
        let all = self.0.borrow_and_update();
        all.is_empty() || all.iter().any(|it| it.accepting)
    }

    /// Waits for a change of listeners or backends; forever after the driver has ended.
    pub(crate) async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}
