//! Facts about this host: the running process, kernel parameters, capabilities and other programs.

use crate::bgp::status::{BfdStatus, BgpStatus};
use crate::config::DaemonConfig;
use crate::instance_lock::lock_names;
use crate::kernel_features;
use announcer_core::doctor::{
    BgpSessionFacts, Capabilities, ProcessState, RunningProcess, Sysctls,
};
use announcer_core::fence::scope::has_layer2_group;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::hello::Sender;
use announcer_core::model::interface::InterfaceName;
use announcer_core::planner::Plan;
use shared::http_admin::{HttpGetError, http_get};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;
use types::node_status::Status;

/// Programs that announce addresses, by the name of their process.
const OTHER_PROGRAMS: [(&str, &str); 2] =
    [("keepalived", "keepalived"), ("speaker", "the speaker of MetalLB")];
/// Time limit for the kernel to answer; it may load modules, or wait for the transaction of another program.
const KERNEL_TIMEOUT: Duration = Duration::from_secs(3);

/// Looks for the process of `sender` at `addresses`. Returns whether it is ready, and its address and status. If it answers at
/// none, the first address says why.
pub(super) async fn query_process_state(
    sender: &Sender,
    addresses: &[SocketAddr],
    is_running: bool,
) -> (ProcessState, Option<(SocketAddr, Status)>) {
    let mut first_state = None;
    for address in addresses {
        let (state, status) = query_address(sender, *address, is_running).await;
        if let Some(status) = status {
            return (state, Some((*address, status)));
        }
        first_state.get_or_insert(state);
    }
    let unasked = if is_running { ProcessState::NotAsked } else { ProcessState::NotRunning };
    (first_state.unwrap_or(unasked), None)
}

/// Returns what the process at `address` says of itself, if there is one.
pub(super) async fn query_any_process(address: SocketAddr) -> Option<RunningProcess> {
    let status: Status = match http_get(address, "/status").await {
        Ok(answer) => serde_json::from_str(&answer).ok()?,
        // The kernel accepts connections for a process that is stuck. Its lock tells it from another program.
        Err(error @ HttpGetError::TimedOut { .. }) => {
            let instance = lock_names().ok()?.pop_first()?;
            let state = ProcessState::Silent(error.to_string());
            return Some(RunningProcess {
                state,
                instance,
                status: None,
                bgp_sessions: Vec::new(),
            });
        }
        Err(_) => return None,
    };
    let (state, bgp_sessions) = tokio::join!(query_readiness(address), query_bgp(address));
    Some(RunningProcess {
        state,
        instance: status.instance.clone(),
        status: Some(status),
        bgp_sessions,
    })
}

async fn query_readiness(address: SocketAddr) -> ProcessState {
    match http_get(address, "/readyz").await {
        Ok(_) => ProcessState::Ready,
        Err(HttpGetError::ErrorStatus { message, .. }) => ProcessState::NotReady(message),
        Err(error) => ProcessState::Silent(error.to_string()),
    }
}

async fn query_address(
    sender: &Sender,
    address: SocketAddr,
    is_running: bool,
) -> (ProcessState, Option<Status>) {
    let answer = match http_get(address, "/status").await {
        Ok(answer) => answer,
        Err(error) if is_running => return (ProcessState::Silent(error.to_string()), None),
        Err(HttpGetError::ConnectFailed { .. }) => return (ProcessState::NotRunning, None),
        Err(_) => String::new(),
    };
    let other = match serde_json::from_str::<Status>(&answer) {
        Ok(status) if status.instance != sender.instance => {
            format!("kube-vip with instance_name {}", status.instance)
        }
        Ok(status) if status.node != sender.node.0 => {
            format!("kube-vip with vip_nodename {}", status.node)
        }
        Ok(status) => return (query_readiness(address).await, Some(status)),
        Err(_) => "another program".to_owned(),
    };
    (ProcessState::Other(other, address), None)
}

/// Asks the running process for its BGP sessions.
pub(super) async fn query_bgp(address: SocketAddr) -> Vec<BgpSessionFacts> {
    let answer = http_get(address, "/bgp").await.unwrap_or_default();
    let Ok(status) = serde_json::from_str::<BgpStatus>(&answer) else { return Vec::new() };
    let mut sessions = Vec::new();
    for peer in status.peers {
        let is_established = peer.is_established();
        let failure =
            peer.last_error.map_or(format!("its state is {}", peer.state), |error| error.reason);
        sessions.push(BgpSessionFacts {
            peer: peer.peer,
            failure: if is_established { None } else { Some(failure) },
            sent: peer.routes.len(),
            unsent: peer.unadvertised_prefixes,
            is_bfd_up: peer.bfd.map(|bfd| bfd == BfdStatus::Up),
        });
    }
    sessions
}

/// Reads the kernel parameters of `interfaces`, and those that are for all.
pub(super) fn sysctls<'a>(interfaces: impl Iterator<Item = &'a InterfaceName>) -> Sysctls {
    let mut sysctls = BTreeMap::new();
    for interface in interfaces.map(|name| name.0.as_str()).chain(["all"]) {
        for name in Sysctls::INTERFACE_SYSCTLS {
            let name = name.replace("{}", interface);
            let text = fs::read_to_string(format!("/proc/sys/net/{name}")).unwrap_or_default();
            if let Ok(value) = text.trim().parse() {
                sysctls.insert(name, value);
            }
        }
    }
    Sysctls(sysctls)
}

pub(super) fn capabilities() -> Option<Capabilities> {
    Capabilities::parse(&fs::read_to_string("/proc/self/status").ok()?)
}

/// Returns the other programs that run here. A pod without `hostPID` sees only itself.
pub(super) fn other_programs() -> BTreeSet<String> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let names = processes.filter_map(|entry| fs::read_to_string(entry.path().join("comm")).ok());
    let known = names.filter_map(|name| {
        OTHER_PROGRAMS
            .iter()
            .find(|(process, _)| *process == name.trim())
            .map(|(_, program)| *program)
    });
    known.map(str::to_owned).collect()
}

/// Returns the features that the settings and the plan use, and the kernel lacks; `None` if it does not answer in time.
pub(super) async fn missing_features(
    daemon_config: &DaemonConfig,
    plan: &Plan,
) -> Option<Vec<KernelFeature>> {
    use KernelFeature::{Counters, Duplication, MacTranslation, Redirects, SetDeletion};
    let config = &daemon_config.planner;
    let uses_arp =
        config.arp || plan.election.vip_groups.values().any(|groups| has_layer2_group(groups));
    let has_fence = uses_arp && daemon_config.hello.interval.is_some();
    let has_balancer = !daemon_config.load_balancers.is_empty();
    let will_filter = config.services && config.port_filter && config.arp;
    let has_filter = will_filter || plan.kernel.traffic_rules.needs_port_filter();
    let used = [
        (
            plan.features.dhcp.leases.values().any(|lease| !lease.spec.uses_node_mac),
            &[MacTranslation][..],
        ),
        (daemon_config.keeps_connections(), &[Duplication]),
        (config.dsr || !plan.features.dsr.is_empty(), &[KernelFeature::Steering]),
        (has_balancer, &[Redirects, KernelFeature::RouteTypes, Counters]),
    ];
    let used: Vec<_> = used
        .iter()
        .filter(|(is_used, _)| *is_used)
        .flat_map(|(_, features)| features.to_vec())
        .collect();
    let ask = tokio::task::spawn_blocking(move || {
        let restart = (has_fence && kernel_features::has_fence()).then_some(SetDeletion);
        for feature in used.into_iter().chain(restart) {
            kernel_features::has(feature);
        }
        if has_filter {
            kernel_features::has_port_filter();
        }
        kernel_features::missing()
    });
    timeout(KERNEL_TIMEOUT, ask).await.ok()?.ok()
}
