//! Watches the ConfigMap with the pools and BGP peers. Older roles do not allow that, which is no error until a Service needs it.

use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use kube::Client;
use shared::watch::config_map::{ConfigMapUpdate, read_config_map, watch_config_map};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::kubernetes::ObjectKey;

/// Time between reads while RBAC denies them and no Service needs them. A watch is renewed about as often.
const FORBIDDEN_RETRY_DELAY: Duration = Duration::from_secs(300);
/// How long all Services wait for a ConfigMap whose reads fail. Without a wait, one failure during a restart would take the
/// addresses of pools off this node.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between those reads.
const FAILED_RETRY_DELAY: Duration = Duration::from_secs(1);

/// What the watch of Services has seen so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SeenServices {
    /// The initial list is complete.
    pub(super) is_listed: bool,
    /// A Service had the mark of a pool with announcement fields.
    pub(super) has_mark: bool,
}

/// Sends each version of the ConfigMap `key`. With `is_required`, a missing right is an error from the start.
pub(super) async fn watch_pools(
    client: Client,
    key: ObjectKey,
    is_required: bool,
    services_rx: watch::Receiver<SeenServices>,
    events_tx: mpsc::Sender<Event>,
) {
    if !is_required {
        wait_until_allowed_or_needed(
            || read_config_map(client.clone(), &key),
            services_rx,
            &events_tx,
        )
        .await;
    }
    watch_config_map(client, key, |update| Some(pools_event(update)), events_tx).await;
}

/// Sends what `read` returns. Unlike a watch, it neither warns nor retries quickly when RBAC denies access.
async fn wait_until_allowed_or_needed<F: Future<Output = Option<ConfigMapUpdate>>>(
    read: impl Fn() -> F,
    mut services_rx: watch::Receiver<SeenServices>,
    events_tx: &mpsc::Sender<Event>,
) {
    // In this order the ConfigMap is at least as new as the marks on the Services. And a refusal is real: an API server that
    // has just started refuses everything, including that list.
    if services_rx.wait_for(|seen| seen.is_listed).await.is_err() {
        return;
    }
    let mut was_forbidden = false;
    loop {
        let event = if let Ok(update) = timeout(READ_TIMEOUT, read_until_answered(&read)).await {
            was_forbidden = update == ConfigMapUpdate::Forbidden;
            pools_event(update)
        } else {
            // Services without a mark go on as under an older role. The watch retries, and logs the error.
            Event::Cluster(ClusterEvent::PoolsForbidden)
        };
        if events_tx.send(event).await.is_err() || !was_forbidden {
            return;
        }
        if timeout(FORBIDDEN_RETRY_DELAY, services_rx.wait_for(|seen| seen.has_mark)).await.is_ok()
        {
            return;
        }
    }
}

async fn read_until_answered<F: Future<Output = Option<ConfigMapUpdate>>>(
    read: &impl Fn() -> F,
) -> ConfigMapUpdate {
    loop {
        if let Some(update) = read().await {
            return update;
        }
        sleep(FAILED_RETRY_DELAY).await;
    }
}

fn pools_event(update: ConfigMapUpdate) -> Event {
    Event::Cluster(match update {
        ConfigMapUpdate::Data(data) => ClusterEvent::PoolsChanged(data),
        ConfigMapUpdate::Forbidden => ClusterEvent::PoolsForbidden,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::sync::atomic::{AtomicBool, Ordering};

    async fn first_event<F: Future<Output = Option<ConfigMapUpdate>>>(
        read: impl Fn() -> F,
    ) -> Event {
        let listed = SeenServices { is_listed: true, has_mark: false };
        let (_services_tx, services_rx) = watch::channel(listed);
        let (events_tx, mut events_rx) = mpsc::channel(8);
        wait_until_allowed_or_needed(read, services_rx, &events_tx).await;
        events_rx.try_recv().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn services_stop_waiting_for_reads_that_fail_or_hang() {
        let unreadable = Event::Cluster(ClusterEvent::PoolsForbidden);
        assert_eq!(first_event(|| std::future::ready(None)).await, unreadable);
        assert_eq!(first_event(std::future::pending).await, unreadable);
    }

    #[tokio::test(start_paused = true)]
    async fn one_failed_read_withholds_nothing() {
        let has_failed = AtomicBool::new(false);
        let read = || {
            let is_retry = has_failed.swap(true, Ordering::Relaxed);
            std::future::ready(is_retry.then_some(ConfigMapUpdate::Data(None)))
        };
        assert_eq!(first_event(read).await, Event::Cluster(ClusterEvent::PoolsChanged(None)));
    }

    #[tokio::test]
    async fn forbidden_config_map_is_read_once_until_a_service_needs_it() {
        let (services_tx, services_rx) = watch::channel(SeenServices::default());
        let (events_tx, mut events_rx) = mpsc::channel(8);
        let read = || std::future::ready(Some(ConfigMapUpdate::Forbidden));
        let mut waiting = Box::pin(wait_until_allowed_or_needed(read, services_rx, &events_tx));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(events_rx.try_recv().is_err(), "read before the Services");

        services_tx.send_modify(|seen| seen.is_listed = true);
        assert!(waiting.as_mut().now_or_never().is_none());
        assert_eq!(events_rx.try_recv(), Ok(Event::Cluster(ClusterEvent::PoolsForbidden)));
        assert!(events_rx.try_recv().is_err(), "read again");

        services_tx.send_modify(|seen| seen.has_mark = true);
        assert!(waiting.now_or_never().is_some());
    }
}
