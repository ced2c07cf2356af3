//! The backends of one load balancer: their health, which of them gets the next connection, the limits of connections,
//! and which connections are closed to move them (draining).

mod passive;

pub use passive::FlowOutcome;

use crate::balancer::{Algorithm, BackendRole, CheckKind, LoadBalancerConfig};
use passive::PassiveHealth;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::hash::hash64;
use types::node_status::features::{BackendState, BackendStatus};
use types::state_machine::Time;

/// Time after a failed connection in which a backend is only used if there is no other. Without it a dead backend, which
/// has the fewest connections, would get all new ones until its check fails.
const AVOID_TIME: Duration = Duration::from_secs(1);
/// Steps in which a weight grows during a slow start.
const WEIGHT_STEPS: u64 = 64;

/// Why a client gets no connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Refusal {
    /// The load balancer has as many connections as it may have.
    Limit,
    /// The client has as many connections as it may have.
    ClientLimit,
    /// No backend is healthy, or none could be connected to.
    NoBackend,
}

impl Refusal {
    /// All values.
    pub const ALL: [Self; 3] = [Self::Limit, Self::ClientLimit, Self::NoBackend];

    /// Label value for metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::ClientLimit => "client_limit",
            Self::NoBackend => "no_backend",
        }
    }
}

/// Backends and connection counts of one load balancer.
#[derive(Debug, Clone)]
pub struct BackendPool {
    config: LoadBalancerConfig,
    backends: BTreeMap<SocketAddr, Backend>,
    clients: BTreeMap<IpAddr, u32>,
    connections: u32,
    /// A backend has answered a UDP flow. Until then silence is no fault: some protocols have no answers.
    has_seen_answer: bool,
}

#[derive(Debug, Clone)]
struct Backend {
    weight: u16,
    tier: u16,
    /// What active checks say.
    state: BackendState,
    passive: PassiveHealth,
    /// Results in a row that contradict `state`.
    contrary_results: u8,
    why_down: Option<String>,
    /// Start of the slow start.
    came_back_at: Option<Time>,
    avoid_until: Time,
    connections: u32,
    /// Credit of the smooth weighted round robin: grows by the weight in each round, and is spent when it is chosen.
    credit: i64,
    drain: Option<Drain>,
}

/// Plan to bring the connections of a backend down to its share, evenly from `since` on.
#[derive(Debug, Clone, Copy)]
struct Drain {
    since: Time,
    /// Connections over its share at that time.
    excess: u32,
    /// Connections of all backends at that time. Clients that do not come back must not make the share smaller.
    total: u32,
}

impl Backend {
    const fn is_usable(&self) -> bool {
        self.weight > 0 && matches!(self.state, BackendState::Up | BackendState::Unchecked)
    }

    const fn is_up(&self) -> bool {
        self.weight > 0 && matches!(self.state, BackendState::Up) && !self.passive.is_down()
    }

    /// Returns its weight in steps, of which it has only some during a slow start.
    fn effective_weight(&self, now: Time, slow_start: Duration) -> u64 {
        let elapsed = self.came_back_at.map_or(slow_start, |at| now.since(at));
        u64::from(self.weight) * scale_by_elapsed(WEIGHT_STEPS, elapsed, slow_start).max(1)
    }
}

/// A backend that may get a connection, with its address and its effective weight.
type Candidate<'a> = (SocketAddr, u64, &'a mut Backend);

/// Chooses by smooth weighted round robin.
fn choose_in_turns<'a>(
    candidates: impl Iterator<Item = Candidate<'a>>,
) -> Option<(SocketAddr, &'a mut Backend)> {
    let mut total = 0;
    let mut chosen: Option<(SocketAddr, &mut Backend)> = None;
    for (address, weight, backend) in candidates {
        backend.credit = backend.credit.saturating_add(weight.cast_signed());
        total += weight.cast_signed();
        if chosen.as_ref().is_none_or(|(_, leader)| leader.credit < backend.credit) {
            chosen = Some((address, backend));
        }
    }
    let (address, backend) = chosen?;
    backend.credit = backend.credit.saturating_sub(total);
    Some((address, backend))
}

fn choose_by_affinity<'a>(
    client: IpAddr,
    candidates: impl Iterator<Item = Candidate<'a>>,
) -> Option<(SocketAddr, &'a mut Backend)> {
    let scored = candidates.map(|(address, weight, backend)| {
        (affinity_score(client, address, weight), address, backend)
    });
    let (_, address, backend) = scored.max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some((address, backend))
}

/// Returns how much `client` prefers `backend`; the highest score wins (weighted rendezvous hashing). It depends on nothing else, so
/// all peers agree, and a backend that comes or goes moves only its own clients. A change would move clients during an upgrade.
fn affinity_score(client: IpAddr, backend: SocketAddr, weight: u64) -> f64 {
    let octets = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let key = [&octets(client)[..], &octets(backend.ip()), &backend.port().to_be_bytes()].concat();
    // Uniform between 0 and 1, without these two.
    let uniform = ((hash64(&key) >> 12) as f64 + 0.5) / (1_u64 << 52) as f64;
    weight as f64 / -uniform.ln()
}

/// Returns the part of `whole` that `elapsed` is of `time`, rounded down; all of it after that time.
fn scale_by_elapsed(whole: u64, elapsed: Duration, time: Duration) -> u64 {
    if elapsed >= time {
        return whole;
    }
    u64::try_from(u128::from(whole) * elapsed.as_nanos() / time.as_nanos()).unwrap_or(whole)
}

impl BackendPool {
    /// Creates a pool without backends.
    #[must_use]
    pub const fn new(config: LoadBalancerConfig) -> Self {
        Self {
            config,
            backends: BTreeMap::new(),
            clients: BTreeMap::new(),
            connections: 0,
            has_seen_answer: false,
        }
    }

    /// The settings.
    #[must_use]
    pub const fn config(&self) -> &LoadBalancerConfig {
        &self.config
    }

    /// Number of connections.
    #[must_use]
    pub const fn connections(&self) -> u32 {
        self.connections
    }

    /// Replaces the settings, and the backends with their roles. Those that stay keep their health and connections.
    pub fn update(
        &mut self,
        now: Time,
        config: LoadBalancerConfig,
        roles: &BTreeMap<SocketAddr, BackendRole>,
    ) {
        let before = self.usable_weights();
        let is_checked = config.health_check.kind.is_active();
        let first_state = if is_checked { BackendState::Unchecked } else { BackendState::Up };
        let came_back_at = (!before.is_empty()).then_some(now);
        self.config = config;
        for (address, &BackendRole { weight, tier }) in roles {
            let backend = self.backends.entry(*address).or_insert(Backend {
                weight,
                tier,
                state: BackendState::Removed,
                passive: PassiveHealth::default(),
                contrary_results: 0,
                why_down: None,
                came_back_at,
                avoid_until: Time::START,
                connections: 0,
                credit: 0,
                drain: None,
            });
            (backend.weight, backend.tier) = (weight, tier);
            if self.config.health_check.kind != CheckKind::Passive {
                backend.passive = PassiveHealth::default();
            }
            if backend.state == BackendState::Removed || !is_checked {
                (backend.state, backend.why_down) = (first_state, None);
                backend.contrary_results = 0;
            }
        }
        self.backends.retain(|address, backend| {
            if !roles.contains_key(address) {
                backend.state = BackendState::Removed;
            }
            backend.state != BackendState::Removed || backend.connections > 0
        });
        if self.usable_weights() != before {
            self.plan_drains(now);
        }
    }

    /// Records the result of a health check. Returns the new state of the backend if it has changed.
    pub fn record_check(
        &mut self,
        now: Time,
        address: SocketAddr,
        result: Result<(), String>,
    ) -> Option<BackendState> {
        let check = &self.config.health_check;
        let backend = self.backends.get_mut(&address)?;
        let (state, needed) = match result {
            Ok(()) => (BackendState::Up, check.rise),
            Err(_) => (BackendState::Down, check.fall),
        };
        if backend.state == state || backend.state == BackendState::Removed {
            backend.contrary_results = 0;
            return None;
        }
        backend.contrary_results = backend.contrary_results.saturating_add(1);
        if backend.contrary_results < needed && backend.state != BackendState::Unchecked {
            return None;
        }
        if backend.state == BackendState::Down {
            backend.came_back_at = Some(now);
        }
        (backend.state, backend.contrary_results, backend.why_down) = (state, 0, result.err());
        self.plan_drains(now);
        Some(state)
    }

    /// Returns whether any backend takes connections.
    #[must_use]
    pub fn has_usable_backend(&self) -> bool {
        self.backends.values().any(Backend::is_usable)
    }

    /// Returns whether a backend that takes connections has not failed its last check.
    #[must_use]
    pub fn has_passing_backend(&self) -> bool {
        self.backends.values().any(|backend| backend.is_usable() && backend.contrary_results == 0)
    }

    /// Tells whether `client` may have another connection.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn check_limits(&self, client: IpAddr) -> Result<(), Refusal> {
        let free = self.config.max_connections.saturating_sub(self.connections);
        if free == 0 {
            return Err(Refusal::Limit);
        }
        // One client gets half of all, the next one half of the rest, and so on.
        let limit = self.config.max_connections_per_client.unwrap_or(free).max(1);
        let count = self.clients.get(&client).copied().unwrap_or(0);
        if count < limit { Ok(()) } else { Err(Refusal::ClientLimit) }
    }

    /// Counts a connection of `client`, unless that exceeds a limit.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn admit(&mut self, client: IpAddr) -> Result<(), Refusal> {
        self.check_limits(client)?;
        *self.clients.entry(client).or_default() += 1;
        self.connections += 1;
        Ok(())
    }

    /// Forgets a connection of `client` that [`Self::admit`] has counted.
    pub fn release_client(&mut self, client: IpAddr) {
        self.connections = self.connections.saturating_sub(1);
        if let Entry::Occupied(mut count) = self.clients.entry(client) {
            *count.get_mut() = count.get().saturating_sub(1);
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    /// Chooses a backend for `client` other than those `tried`, and counts a connection to it.
    pub fn acquire_backend(
        &mut self,
        now: Time,
        client: IpAddr,
        tried: &[SocketAddr],
    ) -> Option<SocketAddr> {
        let LoadBalancerConfig { slow_start, algorithm, .. } = self.config;
        // A failed attempt to connect is no reason to use a backup: it may be a second writer of a database.
        let usable = self.backends.values().filter(|backend| backend.is_usable());
        let (_, tier) = usable.map(|backend| (backend.passive.fault(now), backend.tier)).min()?;
        // The backends with the lowest rank are the candidates.
        let rank = |address: &SocketAddr, backend: &Backend| {
            (backend.is_usable() && backend.tier == tier && !tried.contains(address)).then(|| {
                let by_connections = algorithm == Algorithm::LeastConnections;
                let connections = if by_connections { backend.connections } else { 0 };
                let load =
                    (u64::from(connections) << 24) / backend.effective_weight(now, slow_start);
                let is_unchecked = backend.state == BackendState::Unchecked;
                (backend.passive.fault(now), now < backend.avoid_until, is_unchecked, load)
            })
        };
        let best =
            self.backends.iter().filter_map(|(address, backend)| rank(address, backend)).min()?;
        let candidates = self
            .backends
            .iter_mut()
            .filter(|(address, backend)| rank(address, backend) == Some(best))
            .map(|(address, backend)| {
                (*address, backend.effective_weight(now, slow_start), backend)
            });
        let (address, backend) = match algorithm {
            Algorithm::Source => choose_by_affinity(client, candidates),
            Algorithm::LeastConnections | Algorithm::RoundRobin => choose_in_turns(candidates),
        }?;
        backend.connections = backend.connections.saturating_add(1);
        backend.passive.record_trial(now + self.config.health_check.interval);
        Some(address)
    }

    /// Records that a connection to `address` could not be made.
    pub fn record_connect_failure(&mut self, now: Time, address: SocketAddr) {
        if let Some(backend) = self.backends.get_mut(&address) {
            backend.avoid_until = now + AVOID_TIME;
        }
    }

    /// Forgets a connection to `address` that [`Self::acquire_backend`] has counted.
    pub fn release_backend(&mut self, address: SocketAddr) {
        if let Entry::Occupied(mut entry) = self.backends.entry(address) {
            let backend = entry.get_mut();
            backend.connections = backend.connections.saturating_sub(1);
            if backend.connections == 0 && backend.state == BackendState::Removed {
                entry.remove();
            }
        }
    }

    /// Returns whether the active checks of the backend at `address` fail.
    #[must_use]
    pub fn is_down(&self, address: SocketAddr) -> bool {
        self.backends.get(&address).is_some_and(|backend| backend.state == BackendState::Down)
    }

    /// Returns the state of all backends.
    #[must_use]
    pub fn backend_statuses(&self) -> Vec<BackendStatus> {
        let status = |(address, backend): (&SocketAddr, &Backend)| BackendStatus {
            address: *address,
            weight: backend.weight,
            backup: backend.tier > 0,
            state: match backend.state {
                BackendState::Up if backend.passive.is_down() => BackendState::Down,
                state => state,
            },
            why: backend.why_down.clone().or_else(|| backend.passive.why_down().map(str::to_owned)),
            connections: backend.connections,
            draining: backend.drain.is_some(),
        };
        self.backends.iter().map(status).collect()
    }

    // Draining. A client with a long connection, such as one of HTTP/2, only moves when that is closed.

    fn usable_weights(&self) -> Vec<(SocketAddr, u16, u16, BackendState)> {
        let usable = self.backends.iter().filter(|(_, backend)| backend.is_usable());
        usable
            .map(|(address, backend)| (*address, backend.weight, backend.tier, backend.state))
            .collect()
    }

    /// Returns the lowest tier with a backend that is known to be healthy.
    fn healthy_tier(&self) -> Option<u16> {
        self.backends.values().filter(|backend| backend.is_up()).map(|backend| backend.tier).min()
    }

    /// Returns whether the connections of `backend` that were opened by `opened_at` have to be closed at once, be there another one
    /// for their clients or not.
    fn is_shut_out(&self, backend: &Backend, opened_at: Time) -> bool {
        let is_down =
            backend.state == BackendState::Down || backend.passive.went_down_after(opened_at);
        self.config.close_on_down && is_down
            || self.config.close_on_failback
                && self.healthy_tier().is_some_and(|tier| tier < backend.tier)
    }

    /// Returns the number of `total` connections that `backend` should have; `None` while no backend is known to be healthy:
    /// a closed connection would find no better one.
    fn fair_connection_share(&self, backend: &Backend, total: u32) -> Option<u32> {
        let tier = self.healthy_tier()?;
        let serving = self.backends.values().filter(|other| other.is_up() && other.tier == tier);
        let weights: u64 = serving.map(|other| u64::from(other.weight)).sum();
        let is_in_use = backend.is_usable() && !backend.passive.is_down() && backend.tier <= tier;
        if is_in_use && self.config.algorithm == Algorithm::Source {
            // With source hashing, the clients of closed connections would come back to the same backend.
            return Some(total);
        }
        let weight = if is_in_use { u64::from(backend.weight) } else { 0 };
        let share = (weights > 0).then(|| (u64::from(total) * weight).div_ceil(weights))?;
        Some(u32::try_from(share).unwrap_or(total))
    }

    /// Plans the drains anew after the usable backends have changed.
    fn plan_drains(&mut self, now: Time) {
        let total = self.connections;
        // During a slow start, clients that connect again would return to where they were.
        let starts = self
            .backends
            .values()
            .filter(|backend| backend.is_usable())
            .filter_map(|backend| backend.came_back_at);
        let at_full_weight = starts.map(|at| at + self.config.slow_start).fold(now, Time::max);
        let drain = |backend: &Backend| {
            let share = self.config.drain_time.and(self.fair_connection_share(backend, total))?;
            let excess = backend.connections.checked_sub(share).filter(|excess| *excess > 0)?;
            // A backend that has gone keeps its deadline, however often others come and go.
            let running = backend.drain.filter(|_| share == 0);
            let since = if share == 0 { now } else { at_full_weight };
            Some(running.unwrap_or(Drain { since, excess, total }))
        };
        let drains: Vec<_> = self.backends.values().map(drain).collect();
        self.backends.values_mut().zip(drains).for_each(|(backend, drain)| backend.drain = drain);
    }

    /// Returns the number of connections that `backend` may have now, if it is being drained.
    fn drain_limit(&self, now: Time, backend: &Backend) -> Option<u32> {
        let (drain, time) =
            backend.drain.filter(|drain| drain.since <= now).zip(self.config.drain_time)?;
        let due = scale_by_elapsed(drain.excess.into(), now.since(drain.since), time);
        let remaining = drain.excess.saturating_sub(u32::try_from(due).unwrap_or(u32::MAX));
        let share = self.fair_connection_share(backend, drain.total.max(self.connections))?;
        Some(share.saturating_add(remaining))
    }

    /// Returns whether a connection to `address` that was opened at `opened_at` has to be closed now. Release it before
    /// asking for the next one.
    #[must_use]
    pub fn should_close(&self, now: Time, address: SocketAddr, opened_at: Time) -> bool {
        self.backends.get(&address).is_some_and(|backend| {
            let is_due = |drain: Drain| opened_at <= drain.since || !backend.is_usable();
            self.is_shut_out(backend, opened_at)
                || backend.drain.is_some_and(is_due)
                    && self
                        .drain_limit(now, backend)
                        .is_some_and(|limit| backend.connections > limit)
        })
    }

    /// Ends the drains that are over. Returns whether connections may still have to be closed.
    pub fn expire_drains(&mut self, now: Time) -> bool {
        /// Time after a drain in which its last connections are closed.
        const GRACE: Duration = Duration::from_secs(2);
        let time = self.config.drain_time;
        let mut is_draining = false;
        for backend in self.backends.values_mut() {
            backend.drain.take_if(|drain| time.is_none_or(|time| now > drain.since + time + GRACE));
            is_draining |= backend.drain.is_some();
        }
        let has_to_close =
            |backend: &Backend| backend.connections > 0 && self.is_shut_out(backend, Time::START);
        is_draining || self.backends.values().any(has_to_close)
    }
}

#[cfg(test)]
mod tests;
