//! Reads reserved addresses that would cost too much to watch: those on the Lease of the control plane, which is renewed every
//! few seconds, and in a large cluster those of Nodes. They are read at the start, and again when this node has announced a new
//! address: only then can it matter.

use crate::k8s::control_plane_lease::{ControlPlaneLease, READ_INTERVAL};
use crate::k8s::nodes::{AddressesByNode, node_addresses};
use announcer_core::model::config::Config;
use announcer_core::model::interface_input::InstalledByInterface;
use announcer_core::model::reserved_addresses::ReservedAddressEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use kube::api::ListParams;
use kube::{Api, Client};
use shared::convert::NodeObject;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use shared::watch::ObjectList;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::address::Vip;

/// Shortest time between two lists of all Nodes.
const NODE_LIST_INTERVAL: Duration = Duration::from_secs(60);

/// Reader of these addresses.
#[derive(Clone)]
pub struct UnwatchedAddresses {
    /// Client of the API server.
    pub(super) client: Client,
    /// The Lease of the control plane, if this process needs anything of it.
    pub(super) control_plane_lease: Option<ControlPlaneLease>,
    /// The addresses that this node announces.
    pub(super) installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
}

impl UnwatchedAddresses {
    /// Creates the reader for a process with `config`.
    #[must_use]
    pub fn new(
        client: &Client,
        config: &Config,
        installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    ) -> Self {
        Self {
            client: client.clone(),
            control_plane_lease: ControlPlaneLease::new(config),
            installed_rx,
        }
    }

    /// Reads them once, with those of Nodes if `lists_nodes`. Returns whether that has worked.
    pub(super) async fn read_and_report(
        &self,
        lists_nodes: bool,
        events_tx: &mpsc::Sender<Event>,
    ) -> bool {
        let lease = self.read_lease().await;
        let nodes = if lists_nodes {
            self.list_nodes().await.map(|event| vec![event])
        } else {
            Ok(Vec::new())
        };
        let mut has_worked = true;
        for result in [lease, nodes] {
            match result {
                Ok(events) => {
                    for event in events {
                        // The receiver is dropped at shutdown.
                        let _ = events_tx.send(event).await;
                    }
                }
                Err(error) => {
                    tracing::debug!(error = explain(&*error), "failed to read reserved addresses");
                    has_worked &= matches!(error.downcast_ref(), Some(kube::Error::Api(status)) if status.code == 403);
                }
            }
        }
        has_worked
    }

    /// Reads them again whenever it matters, and until it works; never returns.
    pub(super) async fn reread_on_new_addresses(
        mut self,
        lists_nodes: bool,
        mut has_worked: bool,
        events_tx: &mpsc::Sender<Event>,
    ) {
        let mut announced = BTreeSet::new();
        loop {
            while has_worked && !self.has_new_address(&mut announced) {
                if self.installed_rx.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
            has_worked = self.read_and_report(lists_nodes, events_tx).await;
            sleep(if lists_nodes || !has_worked { NODE_LIST_INTERVAL } else { READ_INTERVAL })
                .await;
        }
    }

    fn has_new_address(&mut self, announced: &mut BTreeSet<Vip>) -> bool {
        let installed = Arc::clone(&self.installed_rx.borrow_and_update());
        let before = std::mem::replace(
            announced,
            installed.values().flat_map(|installed| installed.vips.iter().copied()).collect(),
        );
        !announced.is_subset(&before)
    }

    async fn read_lease(&self) -> anyhow::Result<Vec<Event>> {
        match &self.control_plane_lease {
            Some(lease) => lease.read(&self.client).await,
            None => Ok(Vec::new()),
        }
    }

    async fn list_nodes(&self) -> anyhow::Result<Event> {
        let mut list =
            ObjectList::new(Api::<NodeObject>::all(self.client.clone()), ListParams::default());
        let mut by_node = AddressesByNode::default();
        while let Some(node) = timeout(REQUEST_TIMEOUT, list.next()).await?? {
            by_node.0.insert(node.metadata.name.clone().unwrap_or_default(), node_addresses(&node));
        }
        Ok(Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(
            by_node.all(),
        ))))
    }
}
