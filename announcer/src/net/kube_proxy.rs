//! Client of the health and metrics ports of kube-proxy.

use crate::net::handshake;
use announcer_core::health::kube_proxy::Answer;
use announcer_core::model::handshake::Handshake;
use announcer_core::model::proxy_readiness::LOOPBACK;
use futures::future::join_all;
use shared::http_admin::{HttpGetError, http_get};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

// Ports of kube-proxy's default `healthzBindAddress` and `metricsBindAddress`.
pub(crate) const HEALTH_PORT: u16 = 10_256;
const METRICS_PORT: u16 = 10_249;
/// Long enough that a pause of 3 s in kube-proxy does not fail three checks in a row: its rules go on serving
/// traffic meanwhile.
const CHECK_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Behind a firewall that drops the handshakes with other nodes, the first routes wait for this time.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(500);

/// Asks kube-proxy at each address where it may listen.
#[derive(Debug, Clone)]
pub(crate) struct KubeProxy {
    pub(crate) addresses: watch::Sender<Vec<IpAddr>>,
}

impl Default for KubeProxy {
    fn default() -> Self {
        Self { addresses: watch::Sender::new(LOOPBACK.into()) }
    }
}

impl KubeProxy {
    /// Returns a page of its metrics port.
    pub(crate) async fn page(&self, path: &str) -> Option<String> {
        self.get(METRICS_PORT, path).await?.ok()
    }

    pub(crate) async fn is_listening(&self) -> bool {
        let addresses = self.addresses.borrow().clone();
        listens_on_any(&addresses).await
    }

    /// Returns the answer, and the reason if it is a failure.
    pub(crate) async fn check_health(&self, port: u16) -> (Answer, String) {
        match timeout(CHECK_TIMEOUT, self.get(port, "/healthz")).await {
            Ok(Some(Ok(_))) => (Answer::Good, String::new()),
            Ok(Some(Err(error @ HttpGetError::ErrorStatus { .. }))) => {
                (Answer::Bad, error.to_string())
            }
            _ => (Answer::Missing, "it does not answer".to_owned()),
        }
    }

    /// Returns `None` if nothing listens.
    async fn get(&self, port: u16, path: &str) -> Option<Result<String, HttpGetError>> {
        let addresses = self.addresses.borrow().clone();
        for ip in addresses {
            match http_get(SocketAddr::new(ip, port), path).await {
                Err(HttpGetError::ConnectFailed { .. }) => {}
                result => return Some(result),
            }
        }
        None
    }
}

pub(crate) async fn listens_on_any(addresses: &[IpAddr]) -> bool {
    let targets = addresses.iter().map(|ip| SocketAddr::new(*ip, HEALTH_PORT));
    let answers =
        join_all(targets.map(|target| handshake::attempt(target, HANDSHAKE_TIMEOUT))).await;
    answers.contains(&Handshake::Accepted)
}

#[cfg(test)]
mod tests;
