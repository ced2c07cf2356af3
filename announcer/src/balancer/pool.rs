//! The backend pool of one load balancer as the driver and all workers share it, with its metrics.

use crate::balancer::metrics::{BackendMetrics, BalancerMetrics};
use announcer_core::balancer::pool::{BackendPool, FlowOutcome, Refusal};
use announcer_core::balancer::{Frontend, LoadBalancerConfig, Protocol, ProxyProtocol};
use prometheus_client::metrics::counter::Counter;
use shared::log::CONNECTION_TARGET;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use types::node_status::features::BackendState;
use types::state_machine::Time;

/// Shortest time between two log lines about refused connections.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// A pool. It lives as long as its load balancer or any of its connections.
#[derive(Debug)]
pub(super) struct SharedPool {
    pub(super) frontend: Frontend,
    state: Mutex<PoolState>,
    /// Connections may have to be closed; workers read it without the lock.
    is_draining: AtomicBool,
    refused: BTreeMap<Refusal, Counter>,
    metrics: BalancerMetrics,
}

/// What the lock protects.
#[derive(Debug)]
pub(super) struct PoolState {
    pub(super) rules: BackendPool,
    backend_metrics: BTreeMap<SocketAddr, Arc<BackendMetrics>>,
    next_refusal_log: Time,
}

/// Settings that a connection keeps from its start.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionSettings {
    pub(super) connect_timeout: Duration,
    pub(super) idle_timeout: Option<Duration>,
    pub(super) proxy_protocol: Option<ProxyProtocol>,
    pub(super) splice: bool,
    is_logged: bool,
}

/// Why a connection or flow has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Closed,
    /// One of its sides has failed.
    Reset,
    Idle,
    /// Its client is to move to another backend.
    Drained,
    /// No backend could be reached.
    NoBackend,
    /// This host has lost the VIP, or the load balancer ends.
    Stopped,
}

impl Ending {
    const fn label(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Reset => "reset",
            Self::Idle => "idle",
            Self::Drained => "drained",
            Self::NoBackend => Refusal::NoBackend.label(),
            Self::Stopped => "stopped",
        }
    }
}

/// Logs that a backend has changed its state.
pub(super) fn log_backend_state(
    listener: Frontend,
    backend: SocketAddr,
    state: BackendState,
    error: Option<&str>,
) {
    match state {
        BackendState::Up => tracing::info!(%listener, %backend, "backend is up"),
        _ => tracing::warn!(%listener, %backend, error, "backend is down"),
    }
}

impl SharedPool {
    pub(super) fn new(config: LoadBalancerConfig, metrics: BalancerMetrics) -> Self {
        let frontend = config.frontend;
        let state = PoolState {
            rules: BackendPool::new(config),
            backend_metrics: BTreeMap::new(),
            next_refusal_log: Time::START,
        };
        Self {
            frontend,
            state: Mutex::new(state),
            is_draining: AtomicBool::new(false),
            refused: Refusal::ALL
                .map(|reason| (reason, metrics.refused_counter(frontend, reason)))
                .into(),
            metrics,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the pool, and brings metrics and drains up to date.
    pub(super) fn change<T>(&self, now: Time, change: impl FnOnce(&mut BackendPool) -> T) -> T {
        let PoolState { rules, backend_metrics, .. } = &mut *self.lock();
        let result = change(rules);
        self.is_draining.store(rules.expire_drains(now), Ordering::Relaxed);
        let mut gone = std::mem::take(backend_metrics);
        for backend in rules.backend_statuses() {
            let new = || Arc::new(self.metrics.backend(self.frontend, backend.address));
            let metrics = gone.remove(&backend.address).unwrap_or_else(new);
            metrics.up.set((backend.state == BackendState::Up).into());
            backend_metrics.insert(backend.address, metrics);
        }
        gone.into_keys().for_each(|address| self.metrics.remove_backend(self.frontend, address));
        result
    }

    /// Removes the metrics of a load balancer that is not configured any more.
    pub(super) fn remove_metrics(&self) {
        self.metrics.remove_listener(self.frontend);
        for address in self.lock().backend_metrics.keys() {
            self.metrics.remove_backend(self.frontend, *address);
        }
    }

    /// Gives a new connection of `client` a backend; `None` if it is refused.
    pub(super) fn assign_backend(
        self: &Arc<Self>,
        now: Time,
        client: SocketAddr,
    ) -> Option<Assignment> {
        let mut state = self.lock();
        let chosen = state.rules.admit(client.ip()).and_then(|()| {
            let chosen = state.choose(now, client.ip(), &[]);
            if chosen.is_none() {
                state.rules.release_client(client.ip());
            }
            chosen.ok_or(Refusal::NoBackend)
        });
        let LoadBalancerConfig {
            connect_timeout,
            idle_timeout,
            proxy_protocol,
            splice,
            log_connections: is_logged,
            ..
        } = *state.rules.config();
        let (backend, metrics) = match chosen {
            Ok(chosen) => chosen,
            Err(reason) => {
                let has_warned = self.record_refusal(state, now, client, reason);
                // A UDP client without a flow is refused anew with each datagram.
                if is_logged && (has_warned || self.frontend.protocol == Protocol::Tcp) {
                    let (listener, end) = (self.frontend, reason.label());
                    tracing::info!(target: CONNECTION_TARGET, %listener, %client, end, "connection ended");
                }
                return None;
            }
        };
        Some(Assignment {
            pool: Arc::clone(self),
            client,
            backend,
            metrics,
            settings: ConnectionSettings {
                connect_timeout,
                idle_timeout,
                proxy_protocol,
                splice,
                is_logged,
            },
            opened_at: now,
            tried: Vec::new(),
            sent: 0,
            received: 0,
            ending: None,
        })
    }

    /// Counts a refusal, and warns of it unless that was done a short time ago. Returns whether it has warned.
    fn record_refusal(
        &self,
        mut state: MutexGuard<'_, PoolState>,
        now: Time,
        client: SocketAddr,
        reason: Refusal,
    ) -> bool {
        self.refused.get(&reason).map(Counter::inc);
        if now < state.next_refusal_log {
            return false;
        }
        state.next_refusal_log = now + REFUSAL_LOG_INTERVAL;
        let (connections, limit) =
            (state.rules.connections(), state.rules.config().max_connections);
        drop(state);
        tracing::warn!(
            listener = %self.frontend, %client, reason = reason.label(), connections, limit,
            "load balancer refuses connections, see metric balancer_refused_connections"
        );
        true
    }
}

impl PoolState {
    fn choose(
        &mut self,
        now: Time,
        client: IpAddr,
        tried: &[SocketAddr],
    ) -> Option<(SocketAddr, Arc<BackendMetrics>)> {
        let backend = self.rules.acquire_backend(now, client, tried)?;
        let metrics = self.backend_metrics.get(&backend).cloned().unwrap_or_default();
        metrics.open.inc();
        metrics.opened.inc();
        Some((backend, metrics))
    }
}

/// The place of a connection or UDP flow in its pool; dropping it frees that.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) pool: Arc<SharedPool>,
    pub(super) client: SocketAddr,
    pub(super) backend: SocketAddr,
    pub(super) metrics: Arc<BackendMetrics>,
    pub(super) settings: ConnectionSettings,
    pub(super) opened_at: Time,
    tried: Vec<SocketAddr>,
    /// Bytes from the client, and to it.
    sent: u64,
    received: u64,
    /// Why it is about to end, where that is known before.
    pub(super) ending: Option<Ending>,
}

impl Assignment {
    /// Counts bytes from the client, and bytes from the backend.
    pub(super) fn count_bytes(&mut self, sent: u64, received: u64) {
        if sent > 0 {
            self.sent = self.sent.saturating_add(sent);
            self.metrics.sent.inc_by(sent);
        }
        if received > 0 {
            self.received = self.received.saturating_add(received);
            self.metrics.received.inc_by(received);
        }
    }

    /// Logs the end if `logConnections` asks for that. `ending` counts unless a reason is known already.
    pub(super) fn log_end(&self, now: Time, ending: Ending) {
        if self.settings.is_logged {
            tracing::info!(
                target: CONNECTION_TARGET,
                listener = %self.pool.frontend, client = %self.client, backend = %self.backend,
                milliseconds = u64::try_from(now.since(self.opened_at).as_millis()).unwrap_or(u64::MAX),
                sent = self.sent, received = self.received, end = self.ending.unwrap_or(ending).label(),
                "connection ended"
            );
        }
    }

    /// Tells the passive health check what has become of a UDP flow.
    pub(super) fn record_flow(&self, now: Time, outcome: FlowOutcome) {
        let change = self.pool.lock().rules.record_flow(now, self.backend, outcome);
        if let Some((state, error)) = change {
            // The driver clears this flag when nothing is left to close.
            self.pool.is_draining.store(true, Ordering::Relaxed);
            log_backend_state(self.pool.frontend, self.backend, state, error);
        }
    }

    /// Records that the backend could not be reached.
    pub(super) fn record_failure(&self, now: Time) {
        self.metrics.connect_errors.inc();
        self.pool.lock().rules.record_connect_failure(now, self.backend);
    }

    /// Changes to another backend after a failed attempt to connect. Returns `false` if there is none, or no retry is left.
    pub(super) fn switch_to_next_backend(&mut self, now: Time) -> bool {
        self.record_failure(now);
        self.tried.push(self.backend);
        let mut state = self.pool.lock();
        let may_retry = self.tried.len() <= state.rules.config().retries.into();
        let Some((backend, metrics)) =
            may_retry.then(|| state.choose(now, self.client.ip(), &self.tried)).flatten()
        else {
            self.pool.record_refusal(state, now, self.client, Refusal::NoBackend);
            self.ending = Some(Ending::NoBackend);
            return false;
        };
        state.rules.release_backend(self.backend);
        self.metrics.open.dec();
        (self.backend, self.metrics) = (backend, metrics);
        true
    }

    /// Returns whether the connection has to be closed to move its client to another backend, and counts that.
    pub(super) fn is_drained(&mut self, now: Time) -> bool {
        let is_drained = self.pool.is_draining.load(Ordering::Relaxed)
            && self.pool.lock().rules.should_close(now, self.backend, self.opened_at);
        if is_drained {
            self.metrics.drained.inc();
            self.ending = Some(Ending::Drained);
        }
        is_drained
    }

    /// Returns whether the idle timeout has passed since `active_at`.
    pub(super) fn is_idle(&self, now: Time, active_at: Time) -> bool {
        self.settings.idle_timeout.is_some_and(|timeout| now.since(active_at) >= timeout)
    }
}

impl Drop for Assignment {
    fn drop(&mut self) {
        self.metrics.open.dec();
        let rules = &mut self.pool.lock().rules;
        rules.release_backend(self.backend);
        rules.release_client(self.client.ip());
    }
}
