//! The load balancers in `kube-vip status`.

use crate::balancer::pool::SharedPool;
use shared::cli::format_table;
use std::net::SocketAddr;
use std::sync::Arc;
use types::node_status::Status;
use types::node_status::features::{BackendStatus, LoadBalancerStatus};
use types::node_status::problem::NodeProblem;

/// What the driver publishes of a load balancer; the counts are read from the pool when somebody asks.
#[derive(Debug, Clone)]
pub(super) struct PublishedBalancer {
    pub(super) pool: Arc<SharedPool>,
    pub(super) listeners: Vec<SocketAddr>,
    pub(super) redirected: bool,
    pub(super) accepting: bool,
    pub(super) problems: Vec<NodeProblem>,
}

impl PublishedBalancer {
    pub(super) fn add_to(&self, status: &mut Status) {
        let pool = &self.pool.lock().rules;
        let config = pool.config();
        status.add_problems(
            self.problems.iter().map(|problem| problem.clone().about(&config.frontend)),
        );
        status.load_balancers.push(LoadBalancerStatus {
            name: config.name.clone(),
            protocol: config.frontend.protocol,
            port: config.frontend.port,
            listeners: self.listeners.clone(),
            redirected: self.redirected,
            accepting: self.accepting,
            connections: pool.connections(),
            max_connections: config.max_connections,
            backends: pool.backend_statuses(),
            problems: self.problems.iter().map(ToString::to_string).collect(),
        });
    }
}

/// Returns the tables of load balancers and of their backends; nothing without load balancers.
pub(crate) fn render(balancers: &[LoadBalancerStatus]) -> Vec<String> {
    if balancers.is_empty() {
        return Vec::new();
    }
    let rows: Vec<_> = balancers.iter().map(balancer_row).collect();
    let problems = if balancers.iter().any(|balancer| !balancer.problems.is_empty()) {
        "PROBLEMS"
    } else {
        ""
    };
    let head = ["LOAD BALANCER", "PORT", "LISTENS ON", "STATE", "CONNECTIONS", problems];
    let backends = balancers
        .iter()
        .flat_map(|balancer| balancer.backends.iter().map(move |one| backend_row(balancer, one)));
    let backends: Vec<_> = backends.collect();
    let notes = if backends.iter().all(|[.., note]| note.is_empty()) { "" } else { "NOTE" };
    let backend_head = ["BACKEND", "OF PORT", "STATE", "WEIGHT", "CONNECTIONS", notes];
    vec![format_table(head, &rows), format_table(backend_head, &backends)]
}

fn format_port(balancer: &LoadBalancerStatus) -> String {
    format!("{}/{}", balancer.port, balancer.protocol)
}

fn balancer_row(balancer: &LoadBalancerStatus) -> [String; 6] {
    let listeners: Vec<_> = balancer.listeners.iter().map(ToString::to_string).collect();
    let listeners = match (listeners.is_empty(), balancer.redirected) {
        (true, _) => "-".to_owned(),
        (false, true) => format!("{} (by nftables)", listeners.join(",")),
        (false, false) => listeners.join(","),
    };
    [
        balancer.name.clone(),
        format_port(balancer),
        listeners,
        if balancer.accepting { "accepting" } else { "not accepting" }.to_owned(),
        format!("{} of {}", balancer.connections, balancer.max_connections),
        balancer.problems.join("; "),
    ]
}

fn backend_row(balancer: &LoadBalancerStatus, backend: &BackendStatus) -> [String; 6] {
    let notes = [backend.backup.then_some("backup"), backend.draining.then_some("draining")];
    let notes = notes.into_iter().flatten().chain(backend.why.as_deref());
    [
        backend.address.to_string(),
        format_port(balancer),
        backend.state.to_string(),
        backend.weight.to_string(),
        backend.connections.to_string(),
        notes.collect::<Vec<_>>().join("; "),
    ]
}
