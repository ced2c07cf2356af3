//! Asks the other programs of the node after a signal, for [`announcer_core::health::stop_cause`].

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::probe_api_server;
use crate::net::handshake;
use crate::net::kube_proxy::KubeProxy;
use announcer_core::health::api_server::{Input, ProbeResponse};
use announcer_core::health::stop_cause::{
    ExpectedPrograms, NodeState, OBSERVATION_TIME, Program, StopCause, is_shutdown_certain,
};
use announcer_core::model::handshake::Handshake;
use announcer_core::model::lifetime::Lifetime;
use announcer_core::model::proxy_readiness::ProxyHealth;
use announcer_core::model::vip_groups::RESTART_TIME;
use announcer_core::planner::Plan;
use announcer_core::planner::state::{Event, PlannerState, RestartScope};
use kube::Client;
use kube::api::ListParams;
use kube::core::{ObjectList, Request};
use shared::convert::{NodeObject, convert_node};
use shared::kube_client::local_api_server::LocalApiServer;
use shared::signals;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use types::kubernetes::{NodeHealth, NodeName};

/// Default address of the kubelet's health endpoint.
const KUBELET_HEALTHZ: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 10_248);
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
const NODE_READ_INTERVAL: Duration = Duration::from_millis(500);

/// What the planner knows of this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct KnownNode {
    /// It has addresses or routes that a restart would keep, or whose connections a reboot ends.
    is_announcing: bool,
    programs: BTreeSet<Program>,
    /// Its Node is not ready.
    is_failing: bool,
}

/// Finds out why the process ends.
struct Observer {
    known_rx: watch::Receiver<KnownNode>,
    /// This node may have connections of addresses that it does not announce.
    keeps_connections_rx: watch::Receiver<bool>,
    proxy: KubeProxy,
    server: Option<LocalApiServer>,
    node: NodeReader,
}

/// Asks for the Node after the signal. The watch may be late, and ends with the handover.
#[derive(Clone)]
struct NodeReader {
    /// `None` outside a cluster.
    client: Option<Client>,
    name: NodeName,
    /// An answer has shown a Node that is not ready.
    has_seen_failing: Arc<AtomicBool>,
}

impl NodeReader {
    async fn read(&self) -> NodeState {
        let Some(client) = &self.client else { return NodeState::Ready };
        let read = timeout(OBSERVATION_TIME, node_state(client, &self.name)).await;
        let state = read.ok().flatten().unwrap_or(NodeState::Ready);
        self.has_seen_failing.fetch_or(state != NodeState::Ready, Ordering::Relaxed);
        state
    }

    async fn keep_reading(&self) -> Infallible {
        loop {
            self.read().await;
            sleep(NODE_READ_INTERVAL).await;
        }
    }
}

/// Finds out whether a node that seems to shut down really does.
pub(crate) struct ShutdownCheck {
    known_rx: watch::Receiver<KnownNode>,
    node: NodeReader,
}

impl ShutdownCheck {
    /// Returns whether it does, once that is known for a signal at `signal_at`.
    pub(crate) async fn confirm(self, signal_at: std::time::Instant) -> bool {
        tokio::select! {
            is_certain = self.await_verdict(signal_at) => is_certain,
            // The kubelet may report its shutdown to another API server, after that of this host has ended.
            never = self.node.keep_reading() => match never {},
        }
    }

    async fn await_verdict(&self, signal_at: std::time::Instant) -> bool {
        loop {
            let is_node_ready = !self.known_rx.borrow().is_failing
                && !self.node.has_seen_failing.load(Ordering::Relaxed);
            let does_kubelet_answer = !answering_kubelet().await.is_empty();
            match is_shutdown_certain(is_node_ready, does_kubelet_answer, signal_at.elapsed()) {
                Some(is_certain) => return is_certain,
                None => sleep(ROUND_INTERVAL).await,
            }
        }
    }
}

/// Passes the signal on once its cause is known. The value tells the planner that cause, if it matters.
pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    mut signal_rx: watch::Receiver<bool>,
) -> (oneshot::Receiver<Option<Event>>, ShutdownCheck) {
    let config = &context.config;
    let restart_time = config.graceful_restart_time.filter(|_| context.cluster.is_some());
    let address_lasts = Lifetime::FENCED.valid.saturating_sub(Lifetime::FENCED.renew_interval);
    let scope = RestartScope {
        has_control_plane: !config.election_policy().hand_over_at_shutdown
            && restart_time <= Some(address_lasts),
        has_elected_groups: config.planner.hellos && restart_time >= Some(RESTART_TIME),
    };
    let server = context.cluster.as_ref().and_then(|cluster| cluster.local.clone());
    let server = server.filter(|_| config.planner.control_plane.is_some());
    let client = context.cluster.as_ref().map(|cluster| cluster.client.clone());
    // Outside a cluster a process that ends hands its addresses over.
    let is_in_cluster = client.is_some();
    let has_services = is_in_cluster && config.planner.services;
    let node = config.planner.node.clone();
    let own_name = node.clone();
    let known_rx = daemon.watch_plan_part(move |plan, state| {
        let keeps_routes = restart_time.is_some() && has_routes(plan);
        let routes_services = has_services && has_routes(plan);
        let keeps_addresses = is_in_cluster && state.common.ownership.announced_vip_count() > 0;
        let own_node = state.common.cluster.node(&own_name);
        KnownNode {
            is_announcing: keeps_routes || routes_services || keeps_addresses,
            programs: known_programs(state),
            is_failing: own_node.is_some_and(|node| node.health >= NodeHealth::FAILING),
        }
    });
    let node = NodeReader { client, name: node, has_seen_failing: Arc::default() };
    let check = ShutdownCheck { known_rx: known_rx.clone(), node: node.clone() };
    let mut observer = Observer {
        known_rx,
        keeps_connections_rx: context.rings.keeps_connections.subscribe(),
        proxy: context.kube_proxy.clone(),
        server,
        node,
    };
    let (stop_tx, stop_rx) = oneshot::channel();
    daemon.spawn("stop cause", async move {
        // In a reboot a program may have ended before the signal arrives here.
        let seen = tokio::select! {
            // An answer of the kubelet counts also if the signal has arrived in the same moment.
            biased;
            seen = observer.kubelet_at_first_client() => seen,
            () = signals::wait_for_shutdown(&mut signal_rx) => BTreeSet::new(),
        };
        signals::wait_for_shutdown(&mut signal_rx).await;
        let cause = observer.find_cause(seen).await;
        let _ = stop_tx.send(match cause {
            StopCause::Restart => restart_time.map(|_| Event::RestartConfirmed(scope)),
            StopCause::NodeShutdown => Some(Event::NodeShutdownDetected),
            StopCause::Unknown => None,
        });
        std::future::pending().await
    });
    (stop_rx, check)
}

fn has_routes(plan: &Plan) -> bool {
    plan.bgp_routes().any(|routes| !routes.is_empty()) || !plan.routing.table_routes.is_empty()
}

fn known_programs(state: &PlannerState) -> BTreeSet<Program> {
    let health = &state.common.health;
    let mut programs = BTreeSet::new();
    if matches!(health.kube_proxy, ProxyHealth::Serving | ProxyHealth::Failing) {
        programs.insert(Program::KubeProxy);
    }
    if health.server.is_serving() {
        programs.insert(Program::ApiServer);
    }
    programs
}

impl Observer {
    /// Returns whether the cause matters to any client. Otherwise the process ends at once.
    fn has_clients(&self) -> bool {
        self.known_rx.borrow().is_announcing || *self.keeps_connections_rx.borrow()
    }

    async fn kubelet_at_first_client(&mut self) -> BTreeSet<Program> {
        while !self.has_clients() {
            tokio::select! {
                Ok(()) = self.known_rx.changed() => {}
                Ok(()) = self.keeps_connections_rx.changed() => {}
                else => break,
            }
        }
        answering_kubelet().await
    }

    /// `expected` are the programs that were seen before the signal.
    async fn find_cause(&self, mut expected: BTreeSet<Program>) -> StopCause {
        let known = self.known_rx.borrow().clone();
        let has_kubelet = expected.contains(&Program::Kubelet);
        let mut cause = StopCause::Unknown;
        if self.has_clients() {
            expected.extend(known.programs);
            let observed =
                observe_programs(ExpectedPrograms(expected), &self.proxy, self.server.as_ref());
            // If the Node tells already, clients need not wait for the observation.
            let asks_first = known.is_failing && has_kubelet;
            cause = tokio::select! {
                cause = observed => cause,
                NodeState::ShuttingDown = self.node.read(), if asks_first => StopCause::NodeShutdown,
            };
        }
        if cause.depends_on_node(has_kubelet) {
            cause = cause.with_node(self.node.read().await);
        }
        cause
    }
}

async fn observe_programs(
    mut expected: ExpectedPrograms,
    proxy: &KubeProxy,
    server: Option<&LocalApiServer>,
) -> StopCause {
    let signal_at = Instant::now();
    loop {
        let answering = answering_programs(proxy, server).await;
        match expected.record(signal_at.elapsed(), &answering) {
            Some(StopCause::Restart) => {
                tracing::info!(
                    ?answering,
                    "other programs of this node go on, so only kube-vip stops"
                );
                return StopCause::Restart;
            }
            Some(StopCause::Unknown) => return StopCause::Unknown,
            Some(StopCause::NodeShutdown) => {
                tracing::info!(expected = ?expected.0, ?answering, "node may be shutting down, leaving addresses to other nodes");
                return StopCause::NodeShutdown;
            }
            None => sleep(ROUND_INTERVAL).await,
        }
    }
}

async fn node_state(client: &Client, name: &NodeName) -> Option<NodeState> {
    // The role allows to list Nodes, but not to get one.
    let only_this = ListParams::default().fields(&format!("metadata.name={name}"));
    let text =
        client.request_text(Request::new("/api/v1/nodes").list(&only_this).ok()?).await.ok()?;
    let node = serde_json::from_str::<ObjectList<NodeObject>>(&text).ok()?.items.pop()?;
    Some(NodeState::new(convert_node(node).health, &text))
}

async fn answering_kubelet() -> BTreeSet<Program> {
    let answer = handshake::attempt(KUBELET_HEALTHZ, OBSERVATION_TIME).await;
    BTreeSet::from_iter((answer == Handshake::Accepted).then_some(Program::Kubelet))
}

async fn answering_programs(
    proxy: &KubeProxy,
    server: Option<&LocalApiServer>,
) -> BTreeSet<Program> {
    let mut answering = answering_kubelet().await;
    if proxy.is_listening().await {
        answering.insert(Program::KubeProxy);
    }
    if let Some(server) = server
        && does_server_go_on(server).await
    {
        answering.insert(Program::ApiServer);
    }
    answering
}

/// An API server may listen for long after SIGTERM, but says at once that it is not ready. A slow one is only busy.
async fn does_server_go_on(server: &LocalApiServer) -> bool {
    // Try twice: the first probe may fail only because it has reused a stale connection.
    for _ in 0..2 {
        let Ok((result, _)) = timeout(OBSERVATION_TIME, probe_api_server(server)).await else {
            return true;
        };
        if matches!(result, Input::Answered(ProbeResponse::Good | ProbeResponse::Refused)) {
            return true;
        }
    }
    false
}
