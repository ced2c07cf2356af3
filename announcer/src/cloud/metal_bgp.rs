//! Gives the planner the BGP peers that the API of Equinix Metal has for this node.

use crate::cloud::CloudMetrics;
use crate::config::cloud::{ApiConfig, CloudConfig};
use announcer_core::cloud::metal_bgp::MetalBgp;
use announcer_core::planner::state::Event;
use shared::clock::{Clock, sleep_until};
use shared::cloud_client::CloudClient;
use shared::tasks::AbortOnDrop;
use tokio::sync::mpsc;
use types::kubernetes::NodeName;
use types::state_machine::StateMachine;

/// Starts the task; `None` unless the peers come from Equinix Metal.
///
/// # Errors
/// The HTTP client cannot be created.
pub(crate) fn start(
    config: &CloudConfig,
    node: &NodeName,
    clock: Clock,
    metrics: &CloudMetrics,
    events_tx: &mpsc::Sender<Event>,
) -> anyhow::Result<Option<AbortOnDrop<()>>> {
    let metal = match &config.api {
        Some(ApiConfig::Metal(metal)) if metal.bgp => metal,
        _ => return Ok(None),
    };
    let client = CloudClient::new(metal.key.clone(), metrics.requests.clone())
        .map_err(anyhow::Error::msg)?;
    let machine = MetalBgp::new(metal.node(node), metal.local_as, metal.bgp_password.clone());
    Ok(Some(AbortOnDrop::spawn(run(machine, client, clock, events_tx.clone()))))
}

async fn run(
    mut machine: MetalBgp,
    client: CloudClient,
    clock: Clock,
    events_tx: mpsc::Sender<Event>,
) {
    let mut event = Some(Event::NodePeersUnavailable("no response yet".to_owned()));
    let (mut request, mut reported, mut has_peers) = (None, None, false);
    loop {
        if let Some(event) = event.take()
            && events_tx.send(event).await.is_err()
        {
            return;
        }
        request = match request {
            Some(request) => {
                let reply = client.send(&request).await;
                machine.handle_input(clock.now(), reply).pop()
            }
            None => {
                sleep_until(machine.next_timeout().map(|time| clock.instant(time))).await;
                machine.handle_timeout(clock.now()).pop()
            }
        };
        if machine.peers() == reported.as_ref() {
            continue;
        }
        reported = machine.peers().cloned();
        event = match reported.clone() {
            Some(Ok(peers)) => {
                has_peers = true;
                Some(Event::NodePeersRead(peers))
            }
            Some(Err(error)) if has_peers => {
                tracing::warn!(
                    error,
                    "cannot read BGP peers from the Equinix Metal API, keeping the known ones"
                );
                None
            }
            Some(Err(error)) => Some(Event::NodePeersUnavailable(error)),
            None => None,
        };
    }
}
