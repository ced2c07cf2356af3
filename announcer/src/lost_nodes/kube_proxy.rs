//! Asks the kube-proxy of this host for its mode, its masquerade mark, and the age of its view.

use crate::k8s::view::ViewState;
use crate::net::kube_proxy::KubeProxy;
use announcer_core::lost_nodes::kube_proxy::{MarkMemory, last_change, masquerade_mark};
use announcer_core::lost_nodes::report::OffReason;
use announcer_core::lost_nodes::view_age::ViewAge;
use kube::Client;
use shared::clock::Clock;
use shared::tasks::send_if_changed;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

const QUERY_INTERVAL: Duration = Duration::from_secs(10);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for the metrics, and for the API server. New rules wait for them, so it is short.
const COMPARISON_TIMEOUT: Duration = Duration::from_millis(300);

/// The mark, or why there is none.
pub(super) type MarkReceiver = watch::Receiver<Result<u32, OffReason>>;

/// Keeps the latest answer in `mark_tx`; never returns.
pub(super) async fn watch_mark(proxy: KubeProxy, mark_tx: watch::Sender<Result<u32, OffReason>>) {
    let started_at = Instant::now();
    let mut memory = MarkMemory::default();
    loop {
        let mark = timeout(QUERY_TIMEOUT, query(&proxy)).await.unwrap_or(Err(OffReason::NoProxy));
        if memory.is_replaced_by(&mark, started_at.elapsed()) {
            send_if_changed(&mark_tx, mark);
        }
        sleep(QUERY_INTERVAL).await;
    }
}

async fn query(proxy: &KubeProxy) -> Result<u32, OffReason> {
    let mode = proxy.page("/proxyMode").await.ok_or(OffReason::NoProxy)?;
    masquerade_mark(&mode, &proxy.page("/configz").await.unwrap_or_default())
}

/// Asks kube-proxy and the API server what [`ViewAge`] needs.
pub(super) struct ViewComparison {
    pub(super) clock: Clock,
    pub(super) view: ViewState,
    pub(super) client: Client,
    pub(super) proxy: KubeProxy,
    pub(super) age: ViewAge,
}

impl ViewComparison {
    /// Returns whether this process has rules for lost nodes, and kube-proxy has seen a change that they may
    /// lack. Without such rules kube-proxy is not asked.
    pub(super) async fn is_outdated(&mut self, has_rules: bool) -> bool {
        if !has_rules {
            self.age.forget_proxy();
            return false;
        }
        let unix_time = UNIX_EPOCH.elapsed().unwrap_or_default();
        if self.age.should_ask(self.clock.now(), unix_time, self.confirmed_at()) {
            let metrics =
                timeout(COMPARISON_TIMEOUT, self.proxy.page("/metrics")).await.unwrap_or(None);
            self.age.record_answer(
                self.clock.now(),
                unix_time,
                metrics.as_deref().and_then(last_change),
            );
            // kube-proxy may only have learned of an old change late, as when its watch has hung on the lost
            // node. If our watches are open and the API server answers, our view counts as current.
            if self.age.lags_behind_proxy(self.confirmed_at())
                && self.view.is_open()
                && let Ok(Ok(_)) =
                    timeout(COMPARISON_TIMEOUT, self.client.apiserver_version()).await
            {
                self.view.confirm();
            }
        }
        self.age.is_outdated(self.clock.now(), self.confirmed_at())
    }

    /// Returns the Unix time at which the view was last known to be current; zero if it never was.
    fn confirmed_at(&self) -> Duration {
        let time =
            self.view.last_confirmation().map_or(UNIX_EPOCH, |confirmed| confirmed.wall_time);
        time.duration_since(UNIX_EPOCH).unwrap_or_default()
    }
}
