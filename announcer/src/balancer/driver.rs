//! Makes listeners, redirects, pools and health checks match the settings, and tells the workers where to accept.

use crate::balancer::firewall::FirewallCheck;
use crate::balancer::health_check::{CheckTarget, Checker};
use crate::balancer::listener::Listener;
use crate::balancer::metrics::BalancerMetrics;
use crate::balancer::names::{ResolvedNames, resolve_names};
use crate::balancer::pipes::PipeBudget;
use crate::balancer::pool::{SharedPool, log_backend_state};
use crate::balancer::redirect::RedirectTables;
use crate::balancer::status::PublishedBalancer;
use crate::balancer::worker::{Command, Workers};
use crate::balancer::{BalancerInputs, BalancerSettings};
use announcer_core::balancer::listeners::{
    Binding, ListenerEnvironment, ListenerPlan, plan_listeners,
};
use announcer_core::balancer::redirect::Redirect;
use announcer_core::balancer::{Frontend, LoadBalancerConfig, Protocol, firewall};
use anyhow::Context;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use shared::clock::Clock;
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::MissedTickBehavior;
use types::address::{Family, Host};
use types::log_once::LogOnce;
use types::node_status::problem::{NodeProblem, ProblemKind};

/// Time after which failed sockets and tables are tried again, and finished drains are noticed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Limit of worker threads.
const MAX_WORKERS: usize = 8;
/// Limit of open files that is asked for; the default of `fs.nr_open`.
const WANTED_FILES: libc::rlim_t = 1 << 20;
/// Open files that are kept for everything but connections and pipes.
const RESERVED_FILES: u64 = 256;

/// The driver of all load balancers.
pub(super) struct Driver {
    clock: Clock,
    metrics: BalancerMetrics,
    inputs: BalancerInputs,
    /// The settings in effect. New ones wait for the first lookup of their names.
    settings: BalancerSettings,
    names_tx: watch::Sender<BTreeSet<String>>,
    resolved_rx: watch::Receiver<ResolvedNames>,
    _resolver: AbortOnDrop<()>,
    local_addresses: BTreeSet<IpAddr>,
    /// The VIPs that this host has.
    local_vips: BTreeSet<IpAddr>,
    ports_in_use: BTreeSet<Frontend>,
    balancers: BTreeMap<Frontend, Balancer>,
    redirects: RedirectTables,
    firewall: FirewallCheck,
    /// Started with the first load balancer.
    workers: Option<Workers>,
    /// Number of connections that the limit of open files allows.
    connection_budget: u32,
    /// The listeners that the workers wait on.
    served: Vec<u32>,
    last_listener_id: u32,
    health_changed: Arc<Notify>,
    published_tx: watch::Sender<Vec<PublishedBalancer>>,
    /// Listener, name, state and problems of what was published last.
    published: Vec<(Vec<SocketAddr>, String, bool, Vec<NodeProblem>)>,
    logged_problems: LogOnce<(Frontend, String)>,
    logged_file_limit: LogOnce<u64>,
}

/// One load balancer.
struct Balancer {
    pool: Arc<SharedPool>,
    plan: ListenerPlan,
    listeners: BTreeMap<Binding, BoundListener>,
    checks: BTreeMap<SocketAddr, (CheckTarget, AbortOnDrop<()>)>,
    has_backend: bool,
    problems: Vec<NodeProblem>,
}

struct BoundListener {
    listener: Arc<Listener>,
    is_listening: bool,
}

impl Driver {
    pub(super) fn new(
        instance: &str,
        clock: Clock,
        metrics: BalancerMetrics,
        inputs: BalancerInputs,
        published_tx: watch::Sender<Vec<PublishedBalancer>>,
    ) -> anyhow::Result<Self> {
        let (names_tx, names_rx) = watch::channel(BTreeSet::new());
        let (resolved_tx, resolved_rx) = watch::channel(ResolvedNames::new());
        Ok(Self {
            clock,
            metrics,
            inputs,
            settings: BalancerSettings::default(),
            names_tx,
            resolved_rx,
            _resolver: AbortOnDrop::spawn("backend names", resolve_names(names_rx, resolved_tx)),
            local_addresses: BTreeSet::new(),
            local_vips: BTreeSet::new(),
            ports_in_use: BTreeSet::new(),
            balancers: BTreeMap::new(),
            redirects: RedirectTables::new(instance),
            firewall: FirewallCheck::new(instance),
            workers: None,
            connection_budget: 0,
            served: Vec::new(),
            last_listener_id: 0,
            health_changed: Arc::default(),
            published_tx,
            published: Vec::new(),
            logged_problems: LogOnce::new(),
            logged_file_limit: LogOnce::new(),
        })
    }

    /// Runs until `shutdown_rx` resolves.
    pub(super) async fn run(
        mut self,
        mut shutdown_rx: watch::Receiver<bool>,
    ) -> anyhow::Result<()> {
        let mut retries = tokio::time::interval(RETRY_INTERVAL);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.inputs.network_rx.mark_changed();
        loop {
            tokio::select! {
                Ok(()) = self.inputs.network_rx.changed() => {
                    let network = Arc::clone(&self.inputs.network_rx.borrow_and_update());
                    self.local_addresses = network.addresses().iter().map(|address| address.ip).collect();
                    self.reset_connections_of_lost_vips().await?;
                }
                Ok(()) = self.inputs.settings_rx.changed() => {}
                Ok(()) = self.inputs.vips_rx.changed() => {}
                Ok(()) = self.inputs.api_servers_rx.changed() => {}
                Ok(()) = self.resolved_rx.changed() => {}
                () = self.health_changed.notified() => {}
                _ = retries.tick() => {}
                _ = shutdown_rx.changed() => return self.execute_on_workers(Command::ResetAll).await,
            }
            anyhow::ensure!(
                !self.workers.as_ref().is_some_and(Workers::has_failed),
                "a worker of the load balancer failed"
            );
            self.adopt_settings();
            self.sync().await?;
        }
    }

    async fn execute_on_workers(&self, command: Command) -> anyhow::Result<()> {
        match &self.workers {
            Some(workers) => workers.execute(command).await,
            None => Ok(()),
        }
    }

    async fn reset_connections_of_lost_vips(&mut self) -> anyhow::Result<()> {
        let lost: BTreeSet<_> =
            self.local_vips.difference(&self.local_addresses).copied().collect();
        self.local_vips.retain(|vip| !lost.contains(vip));
        if lost.is_empty() {
            Ok(())
        } else {
            self.execute_on_workers(Command::ResetConnectionsTo(lost)).await
        }
    }

    /// Takes the latest settings once all their names were looked up: which ports may be bound depends on the answers.
    fn adopt_settings(&mut self) {
        let names_of = |settings: &BalancerSettings| -> BTreeSet<String> {
            let backends =
                settings.load_balancers.iter().flat_map(|config| config.backends.names());
            let peers = settings.peers.iter().filter(|_| !settings.load_balancers.is_empty());
            backends.chain(peers.filter_map(Host::name)).map(str::to_owned).collect()
        };
        let latest = self.inputs.settings_rx.borrow_and_update().clone();
        let mut names = names_of(&latest);
        if names.iter().all(|name| self.resolved_rx.borrow().contains_key(name)) {
            if latest != self.settings {
                self.ports_in_use.retain(|frontend| {
                    latest.load_balancers.iter().any(|lb| lb.frontend == *frontend)
                });
            }
            self.settings = latest;
        }
        names.extend(names_of(&self.settings));
        send_if_changed(&self.names_tx, names);
    }

    async fn sync(&mut self) -> anyhow::Result<()> {
        let vips = self.inputs.vips_rx.borrow().clone();
        let is_known =
            self.inputs.network_rx.borrow().is_synced() && !self.local_addresses.is_empty();
        let Some(vips) = vips.filter(|_| is_known) else { return Ok(()) };
        self.local_vips.extend(vips.intersection(&self.local_addresses));
        if self.workers.is_none() && !self.settings.load_balancers.is_empty() {
            self.start_workers()?;
        }
        self.warn_of_file_limit();
        let bound = self
            .balancers
            .iter()
            .filter(|(_, balancer)| !balancer.listeners.is_empty() && !balancer.is_redirected());
        let around = ListenerEnvironment {
            bound: bound.map(|(frontend, _)| *frontend).collect(),
            vips,
            local_addresses: self.local_addresses.clone(),
            peers: self.settings.peers.clone(),
            resolved: self.resolved_rx.borrow().clone(),
            api_servers: self.inputs.api_servers_rx.borrow().clone(),
            ports_in_use: self.ports_in_use.clone(),
        };
        let mut gone = std::mem::take(&mut self.balancers);
        let configs = self.settings.load_balancers.clone();
        for (config, plan) in configs.iter().zip(plan_listeners(&configs, &around)) {
            let new = || Balancer::new(SharedPool::new(config.clone(), self.metrics.clone()));
            let mut balancer = gone.remove(&config.frontend).unwrap_or_else(new);
            self.update_pool(&mut balancer, config, plan, &around.resolved);
            self.balancers.insert(config.frontend, balancer);
        }
        for (frontend, balancer) in gone {
            tracing::info!(listener = %frontend, "load balancer removed, its connections stay open");
            balancer.pool.remove_metrics();
        }
        // A socket has to be closed before another one takes its port.
        self.balancers.values_mut().for_each(Balancer::drop_unwanted_listeners);
        self.update_workers().await?;
        self.open_listeners(!around.vips.is_empty());
        self.update_workers().await?;
        let has_redirects = self.sync_redirects();
        self.check_firewall(&around.vips, has_redirects);
        self.publish();
        Ok(())
    }

    fn start_workers(&mut self) -> anyhow::Result<()> {
        let count = std::thread::available_parallelism().map_or(1, usize::from).min(MAX_WORKERS);
        let files = raise_file_limit();
        let pipes = PipeBudget::of_this_host(files);
        let for_connections = files.saturating_sub(RESERVED_FILES + pipes.files()).max(files / 4);
        self.connection_budget = u32::try_from(for_connections / 2).unwrap_or(u32::MAX);
        let workers = Workers::start(count, self.clock, pipes);
        self.workers = Some(workers.context("cannot start the workers of the load balancer")?);
        Ok(())
    }

    /// Returns the sum of `maxConnections`.
    fn wanted_connections(&self) -> u64 {
        self.settings.load_balancers.iter().map(|config| u64::from(config.max_connections)).sum()
    }

    fn warn_of_file_limit(&mut self) {
        let wanted = self.wanted_connections();
        let short = (u64::from(self.connection_budget) < wanted).then_some(wanted);
        for wanted in self.logged_file_limit.update(short) {
            tracing::warn!(
                wanted,
                possible = self.connection_budget,
                "the limit of open files allows fewer connections than maxConnections; raise it with ulimit -n or LimitNOFILE"
            );
        }
    }

    fn update_pool(
        &self,
        balancer: &mut Balancer,
        config: &LoadBalancerConfig,
        plan: ListenerPlan,
        resolved: &ResolvedNames,
    ) {
        let (now, listener) = (self.clock.now(), config.frontend);
        // Each load balancer has its own share of the open files, so that a flood on one port leaves the
        // others alone.
        let wanted = self.wanted_connections();
        let part =
            u64::from(self.connection_budget) * u64::from(config.max_connections) / wanted.max(1);
        let max_connections =
            config.max_connections.min(u32::try_from(part).unwrap_or(u32::MAX).max(1));
        let limited = LoadBalancerConfig { max_connections, ..config.clone() };
        let has_backend = balancer.pool.change(now, |pool| {
            pool.update(now, limited, &plan.backends);
            pool.has_usable_backend()
        });
        for backend in
            plan.backends.keys().filter(|backend| !balancer.plan.backends.contains_key(backend))
        {
            tracing::info!(%listener, %backend, "backend added");
        }
        for backend in
            balancer.plan.backends.keys().filter(|backend| !plan.backends.contains_key(backend))
        {
            tracing::info!(%listener, %backend, "backend removed");
        }
        match (std::mem::replace(&mut balancer.has_backend, has_backend), has_backend) {
            (true, false) => {
                tracing::warn!(%listener, "no backend is healthy, not accepting connections")
            }
            (false, true) => tracing::info!(%listener, "accepting connections again"),
            _ => {}
        }
        let mut running = std::mem::take(&mut balancer.checks);
        for backend in plan.backends.keys() {
            let has_address = |name: &&str| {
                resolved.get(*name).is_some_and(|addresses| addresses.contains(&backend.ip()))
            };
            let name = config.backends.names().find(has_address);
            let Some(target) = CheckTarget::new(config, *backend, name) else { continue };
            let check = running.remove(backend).filter(|(known, _)| *known == target);
            let start = || (target.clone(), self.spawn_check(&balancer.pool, *backend, target));
            balancer.checks.insert(*backend, check.unwrap_or_else(start));
        }
        balancer.problems = plan
            .problems
            .iter()
            .map(|it| NodeProblem::new(ProblemKind::LoadBalancer, it.to_string()))
            .collect();
        balancer.plan = plan;
    }

    fn spawn_check(
        &self,
        pool: &Arc<SharedPool>,
        backend: SocketAddr,
        target: CheckTarget,
    ) -> AbortOnDrop<()> {
        let (pool, clock, changed) =
            (Arc::clone(pool), self.clock, Arc::clone(&self.health_changed));
        AbortOnDrop::spawn("backend health check", async move {
            let (mut checker, listener) = (Checker::new(target), pool.frontend);
            loop {
                let result = checker.next_result().await;
                let error = result.clone().err();
                let (state, is_passing_changed) = {
                    let rules = &mut pool.lock().rules;
                    let was_passing = rules.has_passing_backend();
                    let state = rules.record_check(clock.now(), backend, result);
                    (state, was_passing != rules.has_passing_backend())
                };
                if let Some(state) = state {
                    log_backend_state(listener, backend, state, error.as_deref());
                }
                if state.is_some() || is_passing_changed {
                    changed.notify_one();
                }
            }
        })
    }

    fn open_listeners(&mut self, has_vip: bool) {
        for (frontend, balancer) in &mut self.balancers {
            for binding in balancer.plan.bindings.clone() {
                let Err(error) = balancer.open_listener(binding, &mut self.last_listener_id) else {
                    continue;
                };
                let is_redirected = matches!(binding, Binding::Redirected(_));
                if error.kind() == io::ErrorKind::AddrInUse && has_vip && !is_redirected {
                    // Never try to bind this port again: kube-vip could take it while the other program
                    // restarts.
                    tracing::warn!(
                        listener = %frontend,
                        "another program has this port, the load balancer serves it on the VIP only"
                    );
                    self.ports_in_use.insert(*frontend);
                    self.health_changed.notify_one();
                } else {
                    balancer.problems.push(NodeProblem::new(
                        ProblemKind::LoadBalancer,
                        format!("cannot listen: {error}"),
                    ));
                }
            }
        }
    }

    /// Tells the workers the listeners that accept, and then lets the kernel refuse connections to the others.
    async fn update_workers(&mut self) -> anyhow::Result<()> {
        let served = self.balancers.values().flat_map(|balancer| {
            let is_served =
                balancer.has_backend || balancer.pool.frontend.protocol == Protocol::Udp;
            balancer.listeners.values().filter(move |bound| bound.is_listening && is_served)
        });
        let served: Vec<_> = served.map(|bound| Arc::clone(&bound.listener)).collect();
        if !served.iter().map(|listener| &listener.id).eq(&self.served) {
            self.served = served.iter().map(|listener| listener.id).collect();
            self.execute_on_workers(Command::Listen(served)).await?;
        }
        for bound in
            self.balancers.values_mut().flat_map(|balancer| balancer.listeners.values_mut())
        {
            if bound.is_listening && !self.served.contains(&bound.listener.id) {
                bound.is_listening = bound.listener.set_listening(false).is_err();
            }
        }
        Ok(())
    }

    /// Returns whether they are installed.
    fn sync_redirects(&mut self) -> bool {
        let wanted = self.balancers.values().flat_map(Balancer::redirects).collect();
        if let Err(error) = self.redirects.sync(&wanted, &self.local_vips) {
            for balancer in self.balancers.values_mut().filter(|balancer| balancer.is_redirected())
            {
                balancer.problems.push(NodeProblem::new(
                    ProblemKind::LoadBalancer,
                    format!("cannot install the nftables rule for its port: {error}"),
                ));
            }
            return false;
        }
        true
    }

    fn check_firewall(&mut self, vips: &BTreeSet<IpAddr>, has_redirects: bool) {
        let ports =
            self.balancers.values().flat_map(|balancer| balancer.vip_port_mappings(vips)).collect();
        let accepting = self.balancers.iter().filter(|(_, balancer)| {
            balancer.can_serve() && (has_redirects || !balancer.is_redirected())
        });
        let served = accepting
            .flat_map(|(frontend, _)| {
                self.local_vips.iter().map(|vip| (*frontend, Family::of(*vip)))
            })
            .collect();
        let blocked = self.firewall.detect_blocked_frontends(&ports, &served, self.clock.now());
        for (frontend, balancer) in
            self.balancers.iter_mut().filter(|(frontend, _)| blocked.contains(frontend))
        {
            balancer.problems.push(firewall::blocked_port_problem(*frontend));
        }
    }

    fn publish(&mut self) {
        let problems = self.balancers.iter().flat_map(|(frontend, balancer)| {
            balancer.problems.iter().map(|problem| (*frontend, problem.to_string()))
        });
        for (listener, problem) in self.logged_problems.update(problems) {
            tracing::warn!(%listener, problem, "problem of a load balancer");
        }
        let all: Vec<_> = self.balancers.values().map(Balancer::published).collect();
        let summary = |published: &PublishedBalancer| {
            let name = published.pool.lock().rules.config().name.clone();
            (published.listeners.clone(), name, published.accepting, published.problems.clone())
        };
        let summaries: Vec<_> = all.iter().map(summary).collect();
        if summaries != self.published {
            let shown = all.iter().zip(&summaries);
            self.metrics.set_accepting(shown.map(|(published, (_, name, ..))| {
                (published.pool.frontend, name.as_str(), published.accepting)
            }));
            self.published = summaries;
        }
        self.published_tx.send_replace(all);
    }
}

impl Balancer {
    fn new(pool: SharedPool) -> Self {
        Self {
            pool: Arc::new(pool),
            plan: ListenerPlan::default(),
            listeners: BTreeMap::new(),
            checks: BTreeMap::new(),
            has_backend: true,
            problems: Vec::new(),
        }
    }

    fn drop_unwanted_listeners(&mut self) {
        self.listeners.retain(|binding, _| self.plan.bindings.contains(binding));
    }

    /// Binds the socket if it is missing, and lets it listen if there is a backend.
    fn open_listener(&mut self, binding: Binding, last_id: &mut u32) -> io::Result<()> {
        let mut bound = match self.listeners.remove(&binding) {
            Some(bound) => bound,
            None => {
                *last_id = last_id.wrapping_add(1);
                let listener = Listener::bind(*last_id, binding, Arc::clone(&self.pool))?;
                let name = self.pool.lock().rules.config().name.clone();
                tracing::info!(listener = %self.pool.frontend, name, address = %listener.address, "load balancer listens");
                BoundListener { listener: Arc::new(listener), is_listening: false }
            }
        };
        if !bound.is_listening && (self.has_backend || self.pool.frontend.protocol == Protocol::Udp)
        {
            bound.listener.set_listening(true)?;
            bound.is_listening = true;
        }
        self.listeners.insert(binding, bound);
        Ok(())
    }

    fn is_redirected(&self) -> bool {
        self.plan.bindings.iter().any(|binding| matches!(binding, Binding::Redirected(_)))
    }

    fn can_serve(&self) -> bool {
        self.has_backend && self.listeners.values().any(|bound| bound.is_listening)
    }

    fn redirects(&self) -> Vec<Redirect> {
        let is_wanted = self.has_backend || !self.plan.falls_back_to_local_server;
        if is_wanted && self.is_redirected() {
            self.vip_port_mappings(&BTreeSet::new())
        } else {
            Vec::new()
        }
    }

    /// Returns its port on each VIP that it listens on, with the port of that socket.
    fn vip_port_mappings(&self, vips: &BTreeSet<IpAddr>) -> Vec<Redirect> {
        let Frontend { protocol, port } = self.pool.frontend;
        let ports = self.listeners.iter().flat_map(|(binding, bound)| {
            let vips = match binding {
                Binding::AllAddresses => vips.clone(),
                Binding::Vip(vip) | Binding::Redirected(vip) => [*vip].into(),
            };
            vips.into_iter().map(move |vip| Redirect {
                protocol: protocol.number(),
                from: SocketAddr::new(vip, port),
                to_port: bound.listener.address.port(),
            })
        });
        ports.collect()
    }

    fn published(&self) -> PublishedBalancer {
        PublishedBalancer {
            pool: Arc::clone(&self.pool),
            listeners: self.listeners.values().map(|bound| bound.listener.address).collect(),
            redirected: self.is_redirected(),
            accepting: self.can_serve(),
            problems: self.problems.clone(),
        }
    }
}

/// Raises the limit of open files as far as this process may, and returns it.
fn raise_file_limit() -> u64 {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((1_024, 1_024));
    let is_set = |limit: &libc::rlim_t| {
        *limit > soft && setrlimit(Resource::RLIMIT_NOFILE, *limit, hard.max(*limit)).is_ok()
    };
    // Raising the hard limit needs CAP_SYS_RESOURCE.
    let limit = [WANTED_FILES, hard.min(WANTED_FILES)].into_iter().find(is_set).unwrap_or(soft);
    u32::try_from(limit).unwrap_or(u32::MAX).into()
}
