//! Outside a cluster: tells the planner the peers and the VIPs of the configuration, as its file is now.

use crate::config::{DaemonConfig, Mode};
use crate::context::Context;
use crate::daemon::Daemon;
use crate::dns::resolve_control_plane;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use shared::clock::Clock;
use shared::resolver::SystemResolver;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use types::address::Host;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    if let Mode::Standalone(_) = context.config.mode {
        daemon.spawn(
            "peers and VIPs",
            report_peers_and_vips(
                context.latest_config_rx.clone(),
                context.clock,
                context.events_tx.clone(),
            ),
        );
    }
}

/// Runs until the controller ends.
pub(crate) async fn report_peers_and_vips(
    mut config_rx: watch::Receiver<Arc<DaemonConfig>>,
    clock: Clock,
    events_tx: mpsc::Sender<Event>,
) {
    let (mut vips, mut _resolver) = (None, None);
    // The name of the Lease is part of the name of the group, so a change would move the VIP.
    let lease =
        config_rx.borrow().planner.control_plane.as_ref().map(|config| config.lease.clone());
    loop {
        let config = Arc::clone(&config_rx.borrow_and_update());
        let Mode::Standalone(standalone) = &config.mode else { return };
        let mut peers = BTreeMap::from([(config.planner.node.clone(), Vec::new())]);
        peers.extend(standalone.remote_peers.iter().map(|peer| match peer.host {
            Host::Address(ip) => (peer.id.clone(), vec![ip]),
            Host::Name(_) => (peer.id.clone(), Vec::new()),
        }));
        let _ = events_tx.send(Event::Cluster(ClusterEvent::PeersConfigured(peers))).await;
        let mut control_plane = config.planner.control_plane.clone();
        if let (Some(control_plane), Some(lease)) = (&mut control_plane, &lease) {
            control_plane.lease.clone_from(lease);
        }
        let latest = Some((control_plane.clone(), standalone.addresses.clone()));
        if latest != vips {
            (vips, _resolver) = (latest, None);
            let _ = events_tx.send(Event::ControlPlaneConfigured(control_plane)).await;
            // Load balancers need the VIPs also where this process never owns them.
            let (addresses, mode) = (standalone.addresses.clone(), config.planner.dns_mode);
            let resolver =
                resolve_control_plane(addresses, mode, clock, SystemResolver, events_tx.clone());
            _resolver = Some(AbortOnDrop::spawn("names of VIPs", resolver));
        }
        if config_rx.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
