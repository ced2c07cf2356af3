//! Asks the kube-proxy of this host for its mode and its masquerade mark.

use announcer_core::lost_nodes::kube_proxy::masquerade_mark;
use announcer_core::lost_nodes::report::OffReason;
use shared::http_admin::http_get;
use shared::tasks::send_if_changed;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// Port of its default `metricsBindAddress`.
const METRICS_PORT: u16 = 10_249;
const QUERY_INTERVAL: Duration = Duration::from_secs(10);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which an answer is believed. The rules of kube-proxy stay while it restarts.
const ANSWER_TTL: Duration = Duration::from_secs(60);

/// The mark, or why there is none.
pub(super) type MarkReceiver = watch::Receiver<Result<u32, OffReason>>;

/// Keeps the latest answer in `mark_tx`; never returns.
pub(super) async fn watch_mark(mark_tx: watch::Sender<Result<u32, OffReason>>) {
    let mut answered_at = Instant::now();
    loop {
        let mark = timeout(QUERY_TIMEOUT, query()).await.unwrap_or(Err(OffReason::NoProxy));
        let has_answered = mark != Err(OffReason::NoProxy);
        if has_answered {
            answered_at = Instant::now();
        }
        if has_answered || answered_at.elapsed() > ANSWER_TTL {
            send_if_changed(&mark_tx, mark);
        }
        sleep(QUERY_INTERVAL).await;
    }
}

async fn query() -> Result<u32, OffReason> {
    for ip in [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
        let address = SocketAddr::new(ip, METRICS_PORT);
        let Ok(mode) = http_get(address, "/proxyMode").await else { continue };
        let config = http_get(address, "/configz").await.unwrap_or_default();
        return masquerade_mark(&mode, &config);
    }
    Err(OffReason::NoProxy)
}
