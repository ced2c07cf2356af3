//! Reads reserved addresses that would cost too much to watch: those on the Lease of the control plane, which is renewed every
//! few seconds, and in a large cluster those of Nodes. They are read at the start, and again when this node has announced a new
//! address: only then can it matter.

use crate::k8s::nodes::{AddressesByNode, node_addresses};
use announcer_core::model::config::Config;
use announcer_core::model::interface_input::InstalledByInterface;
use announcer_core::model::reserved_addresses::ReservedAddressEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::groups::CONTROL_PLANE_LEASE;
use announcer_core::planner::state::Event;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::ListParams;
use kube::{Api, Client};
use shared::convert::NodeObject;
use shared::convert::reserved_addresses::control_plane_vips;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use shared::watch::ObjectList;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::address::Vip;
use types::kubernetes::ObjectKey;

/// Shortest time between two reads of the Lease alone, and between two lists of all Nodes.
const LEASE_INTERVAL: Duration = Duration::from_secs(5);
const NODE_LIST_INTERVAL: Duration = Duration::from_secs(60);

/// Reader of these addresses.
#[derive(Clone)]
pub struct UnwatchedAddresses {
    /// Client of the API server.
    pub(super) client: Client,
    /// The Lease of the control plane, unless this process announces that itself.
    pub(super) control_plane_lease: Option<ObjectKey>,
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
        let lease = ObjectKey::new(config.services_lease.namespace.clone(), CONTROL_PLANE_LEASE);
        Self {
            client: client.clone(),
            control_plane_lease: config.control_plane.is_none().then_some(lease),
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
        let nodes = if lists_nodes { self.list_nodes().await.map(Some) } else { Ok(None) };
        let mut has_worked = true;
        for result in [lease, nodes] {
            match result {
                // The receiver is dropped at shutdown.
                Ok(Some(event)) => drop(events_tx.send(event).await),
                Ok(None) => {}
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
            sleep(if lists_nodes || !has_worked { NODE_LIST_INTERVAL } else { LEASE_INTERVAL })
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

    async fn read_lease(&self) -> anyhow::Result<Option<Event>> {
        let Some(key) = &self.control_plane_lease else { return Ok(None) };
        let api: Api<Lease> = Api::namespaced(self.client.clone(), &key.namespace);
        let lease = timeout(REQUEST_TIMEOUT, api.get_opt(&key.name)).await??;
        let addresses = lease.iter().flat_map(control_plane_vips).map(Vip::ip);
        Ok(Some(Event::Cluster(ClusterEvent::Reserved(
            ReservedAddressEvent::ControlPlaneLeaseRead(addresses.collect()),
        ))))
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
