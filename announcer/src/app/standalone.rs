//! Outside a cluster: gives the planner and raft what the API server gives them in one.

use crate::balancer::BalancerObserver;
use crate::config::DaemonConfig;
use crate::config::standalone::StandaloneConfig;
use crate::dns;
use announcer_core::health::api_server::ApiServerHealth;
use announcer_core::model::config::ControlPlaneConfig;
use announcer_core::planner::state::Event;
use announcer_core::raft::RaftConfig;
use shared::clock::Clock;
use shared::resolver::SystemResolver;
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::mpsc::error::SendError;
use tokio::sync::{mpsc, watch};
use types::address::Host;
use types::kubernetes::{Node, NodeHealth, NodeName};

/// Follows the configuration: its VIPs and its peers.
pub(crate) struct ConfigFollower {
    pub(crate) config_rx: watch::Receiver<Arc<DaemonConfig>>,
    pub(crate) raft_tx: watch::Sender<Option<RaftConfig>>,
    pub(crate) events_tx: mpsc::Sender<Event>,
    pub(crate) clock: Clock,
}

impl ConfigFollower {
    /// Runs until the controller ends.
    pub(crate) async fn run(self) {
        let _ = self.follow().await;
    }

    async fn follow(mut self) -> Result<(), SendError<Event>> {
        let (mut nodes, mut vips, mut _resolver) = (BTreeSet::new(), None, None);
        let at_start = Arc::clone(&self.config_rx.borrow());
        let lease = at_start.config.control_plane.as_ref().map(|it| &it.lease);
        loop {
            let config = Arc::clone(&self.config_rx.borrow_and_update());
            let Some(standalone) = &config.standalone else { return Ok(()) };
            send_if_changed(&self.raft_tx, standalone.raft());
            nodes = self.send_peers(&config.config.node, standalone, nodes).await?;
            // Keep the Lease name from the start: it is part of the group name, so a change would move the VIP.
            let control_plane = config
                .config
                .control_plane
                .clone()
                .map(|it| ControlPlaneConfig { lease: lease.unwrap_or(&it.lease).clone(), ..it });
            let latest = Some((control_plane.clone(), standalone.addresses.clone()));
            if latest != vips {
                vips = latest;
                _resolver = None;
                self.events_tx.send(Event::ControlPlaneConfigured(control_plane)).await?;
                _resolver = Some(self.resolve_vips(&config, standalone));
            }
            if self.config_rx.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Reports the peers as Nodes: they are asked as witnesses, and a single one waits for none. Returns their names.
    async fn send_peers(
        &self,
        own: &NodeName,
        standalone: &StandaloneConfig,
        before: BTreeSet<NodeName>,
    ) -> Result<BTreeSet<NodeName>, SendError<Event>> {
        let mut peers = BTreeMap::from([(own.clone(), Vec::new())]);
        peers.extend(standalone.remote_peers.iter().map(|peer| match peer.host {
            Host::Address(ip) => (peer.id.clone(), vec![ip]),
            Host::Name(_) => (peer.id.clone(), Vec::new()),
        }));
        let names: BTreeSet<_> = peers.keys().cloned().collect();
        let updated = peers.into_iter().map(|(name, addresses)| {
            Event::NodeUpdated(Node {
                name,
                health: NodeHealth::HEALTHY,
                service_labels: BTreeMap::new(),
                addresses,
            })
        });
        let deleted = before.difference(&names).cloned().map(Event::NodeDeleted);
        for event in updated.chain(deleted).chain([Event::NodesSynced]).collect::<Vec<_>>() {
            self.events_tx.send(event).await?;
        }
        Ok(names)
    }

    /// Starts to resolve the VIPs. Load balancers need them also where this process never owns them.
    fn resolve_vips(
        &self,
        config: &DaemonConfig,
        standalone: &StandaloneConfig,
    ) -> AbortOnDrop<()> {
        let vips = ControlPlaneConfig {
            interface: None,
            addresses: standalone.addresses.clone(),
            port: 0,
            lease: config.election.lease.clone(),
            lease_annotations: BTreeMap::new(),
            leader_election: true,
        };
        let (mode, events_tx) = (config.config.dns_mode, self.events_tx.clone());
        AbortOnDrop::spawn(dns::resolve_control_plane(
            vips,
            mode,
            self.clock,
            SystemResolver,
            events_tx,
        ))
    }
}

/// Reports this peer as failing while none of its load balancers takes connections, so that a peer where one does gets the VIP.
pub(super) async fn report_health(mut balancers: BalancerObserver, events_tx: mpsc::Sender<Event>) {
    let mut reported = None;
    loop {
        let health =
            if balancers.can_serve() { ApiServerHealth::Healthy } else { ApiServerHealth::Down };
        if reported.replace(health) != Some(health)
            && events_tx.send(Event::ApiServerHealthChanged(health)).await.is_err()
        {
            return;
        }
        balancers.changed().await;
    }
}
