//! Asks the other programs of the node after a signal, for [`announcer_core::health::stop_cause`].

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::probe_api_server;
use crate::net::handshake;
use crate::net::kube_proxy::KubeProxy;
use announcer_core::health::api_server::{Input, ProbeResponse};
use announcer_core::health::stop_cause::{ExpectedPrograms, OBSERVATION_TIME, Program, StopCause};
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
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use types::kubernetes::{NodeHealth, NodeName};

/// Default address of the kubelet's health endpoint.
const KUBELET_HEALTHZ: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 10_248);
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// What the kubelet writes into the condition Ready in a graceful node shutdown.
const SHUTDOWN_MESSAGE: &str = "node is shutting down";

/// The programs that the planner knows of; `None` while this node has no address or route to keep.
type KnownPrograms = Option<BTreeSet<Program>>;

/// Passes the signal on once its cause is known. The value tells the planner that cause, if it matters.
pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    mut signal_rx: watch::Receiver<bool>,
) -> oneshot::Receiver<Option<Event>> {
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
    let mut known_rx = daemon.watch_plan_part(move |plan, state| {
        let keeps_routes = restart_time.is_some() && has_routes(plan);
        let keeps_addresses = is_in_cluster && state.common.ownership.announced_vip_count() > 0;
        (keeps_routes || keeps_addresses).then(|| known_programs(state))
    });
    let node = config.planner.node.clone();
    let proxy = context.kube_proxy.clone();
    let (stop_tx, stop_rx) = oneshot::channel();
    daemon.spawn("stop cause", async move {
        // In a reboot a program may have ended before the signal arrives here.
        let mut expected = tokio::select! {
            seen = kubelet_at_first_address(&mut known_rx) => seen,
            () = signals::wait_for_shutdown(&mut signal_rx) => BTreeSet::new(),
        };
        signals::wait_for_shutdown(&mut signal_rx).await;
        let known = known_rx.borrow().clone();
        expected.extend(known.iter().flatten());
        let has_kubelet = expected.contains(&Program::Kubelet);
        let mut cause = StopCause::Unknown;
        if known.is_some() {
            cause = observe_programs(ExpectedPrograms(expected), &proxy, server.as_ref()).await;
        }
        if (cause == StopCause::Restart || has_kubelet && cause == StopCause::Unknown)
            && let Some(client) = client
        {
            let read = timeout(OBSERVATION_TIME, cause_by_node(client, &node)).await;
            cause = read.ok().flatten().unwrap_or(cause);
        }
        let _ = stop_tx.send(match cause {
            StopCause::Restart => restart_time.map(|_| Event::RestartConfirmed(scope)),
            StopCause::NodeShutdown => Some(Event::NodeShutdownDetected),
            StopCause::Unknown => None,
        });
        std::future::pending().await
    });
    stop_rx
}

fn has_routes(plan: &Plan) -> bool {
    plan.bgp_routes().any(|routes| !routes.is_empty()) || !plan.table_routes.is_empty()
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

async fn kubelet_at_first_address(
    known_rx: &mut watch::Receiver<KnownPrograms>,
) -> BTreeSet<Program> {
    drop(known_rx.wait_for(Option::is_some).await);
    answering_kubelet().await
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

/// In a graceful shutdown the kubelet may stop this pod long before the others. It reports the Node as not ready first.
async fn cause_by_node(client: Client, name: &NodeName) -> Option<StopCause> {
    // The role allows to list Nodes, but not to get one.
    let only_this = ListParams::default().fields(&format!("metadata.name={name}"));
    let text =
        client.request_text(Request::new("/api/v1/nodes").list(&only_this).ok()?).await.ok()?;
    let node = serde_json::from_str::<ObjectList<NodeObject>>(&text).ok()?.items.pop()?;
    if convert_node(node).health < NodeHealth::FAILING {
        return None;
    }
    // "Not ready" alone does not prove a shutdown: a Node is also not ready before its network plugin is
    // installed, for example.
    Some(if text.contains(SHUTDOWN_MESSAGE) { StopCause::NodeShutdown } else { StopCause::Unknown })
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
