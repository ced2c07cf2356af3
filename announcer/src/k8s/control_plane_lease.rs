//! Reads the Lease of the control plane. It is renewed every second, so no node watches it.

use announcer_core::model::config::Config;
use announcer_core::model::reserved_addresses::{ControlPlaneRecord, ReservedAddressEvent};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::placement::groups::CONTROL_PLANE_LEASE;
use announcer_core::planner::state::Event;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use shared::convert::reserved_addresses::{control_plane_ports, control_plane_vips};
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::address::Vip;
use types::kubernetes::{NodeName, ObjectKey};

/// Shortest time between two reads.
pub(super) const READ_INTERVAL: Duration = Duration::from_secs(5);

/// That Lease, and what this process needs of it.
#[derive(Debug, Clone)]
pub(crate) struct ControlPlaneLease {
    key: ObjectKey,
    /// Another process announces the control plane.
    needs_addresses: bool,
    /// Services may have its addresses.
    needs_record: bool,
}

impl ControlPlaneLease {
    /// Returns `None` if a process with `config` needs nothing of it.
    pub(crate) fn new(config: &Config) -> Option<Self> {
        let own = config.control_plane.as_ref().map(|control_plane| control_plane.lease.clone());
        let by_default =
            || ObjectKey::new(config.services_lease.namespace.clone(), CONTROL_PLANE_LEASE);
        let lease = Self {
            needs_addresses: own.is_none(),
            needs_record: config.control_plane_sharing.is_some(),
            key: own
                .or_else(|| config.named_control_plane_lease.clone())
                .unwrap_or_else(by_default),
        };
        (lease.needs_addresses || lease.needs_record).then_some(lease)
    }

    /// Reads it once, and returns the events for the planner.
    pub(super) async fn read(&self, client: &Client) -> anyhow::Result<Vec<Event>> {
        let api: Api<Lease> = Api::namespaced(client.clone(), &self.key.namespace);
        let lease = timeout(REQUEST_TIMEOUT, api.get_opt(&self.key.name)).await??;
        let mut events = Vec::new();
        if self.needs_record {
            let record = lease.as_ref().map(record).unwrap_or_default();
            events.push(ReservedAddressEvent::ControlPlaneRecordRead(record));
        }
        if self.needs_addresses {
            let addresses = lease.iter().flat_map(control_plane_vips).map(Vip::ip);
            events.push(ReservedAddressEvent::ControlPlaneLeaseRead(addresses.collect()));
        }
        // The ports have to be known whenever the addresses are.
        if lease.is_none() {
            events.reverse();
        }
        Ok(events.into_iter().map(|event| Event::Cluster(ClusterEvent::Reserved(event))).collect())
    }

    /// Reads it regularly while `is_needed_rx` says so, which it does on one node.
    pub(crate) async fn follow(
        self,
        client: Client,
        mut is_needed_rx: watch::Receiver<bool>,
        events_tx: mpsc::Sender<Event>,
    ) {
        let mut has_warned = false;
        while is_needed_rx.wait_for(|is_needed| *is_needed).await.is_ok() {
            let events = self.read(&client).await.unwrap_or_else(|error| {
                tracing::debug!(
                    error = explain(&*error),
                    "failed to read the control plane's Lease"
                );
                Vec::new()
            });
            if !has_warned && events.iter().any(lacks_addresses) {
                has_warned = true;
                tracing::warn!(
                    lease = %self.key,
                    "this Lease has no control-plane address, so a Service that asks for it is treated like any other: \
                     set vip_leasename to the name that kube-vip on the control planes uses"
                );
            }
            for event in events {
                // The receiver is dropped at shutdown.
                let _ = events_tx.send(event).await;
            }
            sleep(READ_INTERVAL).await;
        }
    }
}

fn lacks_addresses(event: &Event) -> bool {
    matches!(
        event,
        Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::ControlPlaneLeaseRead(addresses)))
            if addresses.is_empty()
    )
}

fn record(lease: &Lease) -> ControlPlaneRecord {
    let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.clone());
    ControlPlaneRecord {
        owner: holder.filter(|holder| !holder.is_empty()).map(NodeName),
        ports: control_plane_ports(lease),
    }
}
