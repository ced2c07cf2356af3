//! Gives the planner the BGP peers that the API of Equinix Metal has for this node.

use crate::cloud::CloudMetrics;
use crate::config::cloud::ApiConfig;
use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::cloud::metal_bgp::MetalBgp;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use shared::clock::{Clock, sleep_until};
use shared::cloud_client::CloudClient;
use tokio::sync::mpsc;
use types::state_machine::StateMachine;

/// Starts the task, if the peers come from Equinix Metal.
pub(super) fn start(
    context: &Context,
    daemon: &mut Daemon,
    metrics: &CloudMetrics,
) -> anyhow::Result<()> {
    let metal = match &context.config.cloud.api {
        Some(ApiConfig::Metal(metal)) if metal.bgp => metal,
        _ => return Ok(()),
    };
    let client = CloudClient::new(metal.key.clone(), metrics.requests.clone())
        .map_err(anyhow::Error::msg)?;
    let machine = MetalBgp::new(
        metal.node(&context.config.planner.node),
        metal.local_as,
        metal.bgp_password.clone(),
    );
    daemon.spawn("Metal BGP peers", run(machine, client, context.clock, context.events_tx.clone()));
    Ok(())
}

async fn run(
    mut machine: MetalBgp,
    client: CloudClient,
    clock: Clock,
    events_tx: mpsc::Sender<Event>,
) {
    let mut event = Some(Event::Feature(FeatureEvent::BgpPeers(Err("no response yet".to_owned()))));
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
                Some(Event::Feature(FeatureEvent::BgpPeers(Ok(peers))))
            }
            Some(Err(error)) if has_peers => {
                tracing::warn!(
                    error,
                    "cannot read BGP peers from the Equinix Metal API, keeping the known ones"
                );
                None
            }
            Some(Err(error)) => Some(Event::Feature(FeatureEvent::BgpPeers(Err(error)))),
            None => None,
        };
    }
}
