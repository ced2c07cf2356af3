//! The health of a real API server, as it is asked on a node of the control plane: at 127.0.0.1, for the name that every
//! API server has in its certificate.

use announcer::health;
use announcer_core::model::state::health::{HealthEvent, ServerHealth};
use announcer_core::planner::state::Event;
use anyhow::{Context, Result, bail, ensure};
use shared::clock::Clock;
use shared::kube_client::local_api_server::LocalApiServer;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{KubeClientOptions, ServerOverrides, connect_lazily};
use shared::tasks::AbortOnDrop;
use tests::api_server::Bare;
use tests::cluster::{LATER, wait};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Who asks, and what is told.
struct Asking {
    local: LocalApiServer,
    events_rx: mpsc::Receiver<Event>,
    _following: AbortOnDrop<()>,
}

impl Asking {
    /// Asks `bare` until this is dropped; it is healthy already.
    async fn of(bare: &Bare) -> Result<Self> {
        let reach = ServerOverrides { local_port: Some(bare.address().port()), address: None };
        let named = Some(bare.admin().to_owned());
        let kubeconfigs =
            KubeClientOptions { explicit: named, server: reach, ..KubeClientOptions::default() };
        let connection = connect_lazily(&kubeconfigs, &ApiRequestMetrics::default());
        let local = connection.local.context("no local API server")?;
        let (events_tx, events_rx) = mpsc::channel(8);
        let following = health::run_api_server_probe(local.clone(), Clock::start(), events_tx);
        let mut asking =
            Self { local, events_rx, _following: AbortOnDrop::spawn("test", following) };
        ensure!(
            asking.told().await?.is_serving(),
            "the first thing that is told is that it is ill"
        );
        Ok(asking)
    }

    async fn told(&mut self) -> Result<ServerHealth> {
        loop {
            match timeout(LATER, self.events_rx.recv()).await.context("nothing is told")? {
                Some(Event::Health(HealthEvent::ServerHealthChanged(serving))) => {
                    return Ok(serving);
                }
                Some(Event::Health(HealthEvent::ReasonChanged(..))) => {}
                other => bail!("{other:?}"),
            }
        }
    }

    /// Waits until it serves, or does not.
    async fn until_it_serves(&mut self, serves: bool) -> Result<()> {
        while self.told().await?.is_serving() != serves {}
        Ok(())
    }
}

#[tokio::test]
async fn paused_api_server_is_unhealthy_until_resumed() -> Result<()> {
    let bare = Bare::start_own().await?;
    let mut asking = Asking::of(&bare).await?;
    bare.api_server()?.signal("STOP").await?;
    asking.until_it_serves(false).await?;
    bare.api_server()?.signal("CONT").await?;
    asking.until_it_serves(true).await?;
    Ok(())
}

#[tokio::test]
async fn api_server_without_etcd_is_healthy() -> Result<()> {
    let bare = Bare::start_own().await?;
    let mut asking = Asking::of(&bare).await?;
    bare.etcd()?.signal("STOP").await?;
    wait::answer("an API server that misses its etcd", LATER, || async {
        let status = asking.local.get("/readyz/etcd").await?;
        ensure!(status.is_server_error(), "{status}");
        Ok(())
    })
    .await?;
    let status = asking.local.get("/readyz?exclude=etcd&exclude=etcd-readiness").await?;
    bare.etcd()?.signal("CONT").await?;
    assert_eq!(status.as_u16(), 200);
    while let Ok(event) = asking.events_rx.try_recv() {
        // It may be late: what asks etcd holds it up.
        ensure!(
            matches!(&event, Event::Health(HealthEvent::ServerHealthChanged(serving)) if serving.is_serving()),
            "{event:?}"
        );
    }
    Ok(())
}
