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
pub(crate) mod health_check;
mod listener;
pub mod metrics;
mod names;
mod pipes;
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
use crate::config::standalone::StandaloneConfig;
use crate::context::{Context, UnhealthyBalancers};
use crate::daemon::Daemon;
use announcer_core::balancer::LoadBalancerConfig;
use announcer_core::model::host_network::HostNetwork;
use anyhow::Context as _;
use shared::kube_client::connector::ApiServers;
use shared::tasks::{send_if_changed, spawn_thread};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;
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

/// Resets all connections when it is stopped, so that their clients connect to the next owner of the VIP at once.
pub(crate) const TASK: &str = "balancer";

/// Starts the driver thread; it starts the workers when there is something to listen on.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) -> anyhow::Result<()> {
    let metrics = BalancerMetrics::register(daemon.registry());
    if !context.config.runs_balancer() {
        return Ok(());
    }
    let settings_rx =
        daemon.watch_derived("balancer settings", context.latest_config_rx.clone(), |config| {
            let peers = config.mode.standalone().into_iter().flat_map(StandaloneConfig::peers);
            BalancerSettings {
                load_balancers: config.load_balancers.clone(),
                peers: peers.map(|peer| peer.host.clone()).collect(),
            }
        });
    let api_servers = context.cluster.as_ref().and_then(|cluster| cluster.servers.as_ref());
    let inputs = BalancerInputs {
        settings_rx,
        vips_rx: context.control_plane.subscribe(),
        api_servers_rx: api_servers
            .map_or_else(|| watch::channel(Vec::new()).1, ApiServers::subscribe),
        network_rx: context.network.subscribe(),
    };
    let (published_tx, published_rx) = watch::channel(Vec::new());
    daemon.spawn(
        "balancer health",
        report_unhealthy(published_rx.clone(), context.unhealthy_balancers.clone()),
    );
    daemon.add_status_part(move |status| {
        published_rx
            .borrow()
            .iter()
            .for_each(|balancer: &PublishedBalancer| balancer.add_to(status));
    });
    let (instance, clock, stop_rx) =
        (context.config.hello.sender.instance.clone(), context.clock, daemon.stop_signal(TASK));
    let run = move || async move {
        Driver::new(&instance, clock, metrics, inputs, published_tx)?.run(stop_rx).await
    };
    daemon.supervise(
        TASK,
        spawn_thread(TASK, run).context("cannot start the thread of the load balancer")?,
    );
    Ok(())
}

/// Keeps `unhealthy_tx` up to date; never ends.
async fn report_unhealthy(
    mut published_rx: watch::Receiver<Vec<PublishedBalancer>>,
    unhealthy_tx: watch::Sender<UnhealthyBalancers>,
) {
    while published_rx.changed().await.is_ok() {
        let mut unhealthy = UnhealthyBalancers::default();
        for balancer in published_rx.borrow_and_update().iter() {
            if !balancer.accepting {
                unhealthy.refusing.insert(balancer.pool.frontend);
            }
            if !balancer.pool.lock().rules.has_passing_backend() {
                unhealthy.failing.insert(balancer.pool.frontend);
            }
        }
        send_if_changed(&unhealthy_tx, unhealthy);
    }
    std::future::pending().await
}
