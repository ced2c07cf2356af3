//! Asks routers to forward the ports in the plan.

pub(crate) mod status;

use announcer_core::host_network::HostNetwork;
use announcer_core::port_mapping::PlannedMappings;
use announcer_core::state::Event;
use shared::clock::Clock;
use shared::tasks::AbortOnDrop;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Starts the task. Returns the sender for its part of the plan.
pub(crate) fn start(
    _: Clock,
    _: &watch::Receiver<Arc<HostNetwork>>,
    _: &mpsc::Sender<Event>,
) -> (watch::Sender<Arc<PlannedMappings>>, AbortOnDrop<()>) {
    (watch::Sender::default(), AbortOnDrop::spawn(std::future::pending()))
}
