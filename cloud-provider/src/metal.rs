//! Sends the requests of [`Reservations`] to Equinix Metal during one term of leadership, and logs its reports.

use crate::metrics::Metrics;
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use ipam::cloud::reservations::{Report, ReservationConfig, Reservations};
use ipam::state::IpamState;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use shared::clock::{Clock, sleep_until};
use shared::cloud_client::CloudClient;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use shared::leader_election::Leadership;
use shared::tasks::AbortOnDrop;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::backoff::Backoff;
use types::cloud_request::Reply;
use types::log_once::LogOnce;
use types::metal::Reservation;

/// Pauses between attempts to read the UID of the cluster.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(500), max: Duration::from_secs(30) };

/// The reservations of a term and their open request, which ends with this value.
pub(crate) struct MetalDriver {
    reservations: Reservations,
    client: CloudClient,
    clock: Clock,
    leadership_rx: watch::Receiver<Leadership>,
    open: Option<BoxFuture<'static, Reply>>,
    cluster_rx: mpsc::Receiver<Result<String, String>>,
    _cluster_reader: AbortOnDrop<()>,
}

impl MetalDriver {
    /// Creates the driver of a term that begins now.
    pub(crate) fn new(
        config: ReservationConfig,
        client: CloudClient,
        kube_client: Client,
        clock: Clock,
        leadership_rx: watch::Receiver<Leadership>,
    ) -> Self {
        let (cluster_tx, cluster_rx) = mpsc::channel(1);
        Self {
            reservations: Reservations::new(config, clock.now()),
            client,
            clock,
            leadership_rx,
            open: None,
            cluster_rx,
            _cluster_reader: AbortOnDrop::spawn(
                "cluster UID",
                read_cluster_uid(kube_client, cluster_tx),
            ),
        }
    }

    /// Waits until [`Self::advance`] has something to do. Cancelling it loses nothing.
    pub(crate) async fn process_next_event(&mut self) {
        let next_timeout = self.reservations.next_timeout().map(|time| self.clock.instant(time));
        tokio::select! {
            Some(reply) = OptionFuture::from(self.open.as_mut()) => {
                self.open = None;
                self.reservations.handle_reply(self.clock.now(), &reply);
            }
            Some(uid) = self.cluster_rx.recv() => self.reservations.set_cluster_uid(uid),
            () = sleep_until(next_timeout) => {}
        }
    }

    /// Updates the plan of `ipam`, and starts the next request.
    pub(crate) fn advance(&mut self, ipam: &mut IpamState, metrics: &Metrics) {
        if let Some(request) = self.reservations.advance(self.clock.now(), ipam) {
            let (client, clock, leadership_rx) =
                (self.client.clone(), self.clock, self.leadership_rx.clone());
            let send = async move {
                // Check leadership again: the process may have been paused, and a new leader may send the same request.
                if !leadership_rx.borrow().leads(clock.now()) {
                    return Reply::NotSent("this process is not the leader any more".to_owned());
                }
                client.send(&request).await
            };
            self.open = Some(send.boxed());
        }
        self.reservations.take_reports().into_iter().for_each(log_report);
        let (all, unused) = self.reservations.total_and_unused_counts();
        metrics.set_reservations(all, unused);
    }
}

fn log_report(report: Report) {
    let address = |reservation: &Reservation| {
        reservation.block.map(|block| tracing::field::display(block.addr()))
    };
    match report {
        Report::Reserved(service, reservation) => {
            tracing::info!(%service, address = address(&reservation), id = reservation.id, "reserved an address")
        }
        Report::Released(reservation) => {
            tracing::info!(
                address = address(&reservation),
                id = reservation.id,
                "released a reservation"
            )
        }
        Report::Unused(reservation, true) => {
            tracing::warn!(
                address = address(&reservation),
                id = reservation.id,
                "reservation belongs to no Service, releasing it in 30 s"
            );
        }
        Report::Unused(reservation, false) => tracing::warn!(
            address = address(&reservation),
            id = reservation.id,
            "reservation belongs to no Service and costs money; delete it, or set --free-unused-reservations"
        ),
        Report::Audited(reservations, unused) => {
            tracing::info!(reservations, unused, "audited the reservations of this cluster")
        }
        Report::Failed(error) => tracing::warn!(error, "Equinix Metal request failed"),
    }
}

/// Returns the UID of the namespace `kube-system`, which identifies the cluster in tags.
pub(crate) async fn cluster_uid(client: Client) -> Result<String, String> {
    let namespaces: Api<Namespace> = Api::all(client);
    let reason = match timeout(REQUEST_TIMEOUT, namespaces.get_metadata("kube-system")).await {
        Ok(Ok(namespace)) => return Ok(namespace.metadata.uid.unwrap_or_default()),
        Ok(Err(kube::Error::Api(status))) if status.code == 403 => {
            "the role has no get on it; apply manifests/metal/rbac.yaml".to_owned()
        }
        Ok(Err(error)) => explain(&error),
        Err(_) => "no response".to_owned(),
    };
    Err(format!(
        "cannot read the namespace kube-system, whose UID is in the tags of reservations: {reason}"
    ))
}

/// Sends the UID of the cluster, and the errors until it is read.
async fn read_cluster_uid(client: Client, cluster_tx: mpsc::Sender<Result<String, String>>) {
    let mut errors = LogOnce::new();
    for attempt in 0.. {
        let error = match cluster_uid(client.clone()).await {
            Ok(uid) => {
                // The receiver is dropped at the end of the term.
                let _ = cluster_tx.send(Ok(uid)).await;
                return;
            }
            Err(error) => error,
        };
        for error in errors.update([error.clone()]) {
            tracing::error!(error, "cannot use Equinix Metal, retrying");
        }
        let _ = cluster_tx.send(Err(error)).await;
        sleep(BACKOFF.delay(attempt)).await;
    }
}
