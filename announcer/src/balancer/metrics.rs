//! Metrics of the load balancer, by listener and backend.

use announcer_core::balancer::Frontend;
use announcer_core::balancer::pool::Refusal;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::net::SocketAddr;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NameLabels {
    listener: String,
    name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RefusalLabels {
    listener: String,
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BackendLabels {
    listener: String,
    backend: String,
}

/// Metrics of all load balancers.
#[derive(Debug, Clone, Default)]
pub struct BalancerMetrics {
    accepting: Family<NameLabels, Gauge>,
    refused: Family<RefusalLabels, Counter>,
    up: Family<BackendLabels, Gauge>,
    open: Family<BackendLabels, Gauge>,
    opened: Family<BackendLabels, Counter>,
    connect_errors: Family<BackendLabels, Counter>,
    drained: Family<BackendLabels, Counter>,
    sent: Family<BackendLabels, Counter>,
    received: Family<BackendLabels, Counter>,
}

impl BalancerMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let all = Self::default();
        let registry = registry.sub_registry_with_prefix("balancer");
        let help = "1 if the load balancer listens and has a healthy backend";
        registry.register("accepting", help, all.accepting.clone());
        let help =
            "Connections that were accepted and reset, by reason: limit, client_limit, no_backend";
        registry.register("refused_connections", help, all.refused.clone());
        registry.register("backend_up", "1 if the backend is healthy", all.up.clone());
        registry.register("open_connections", "Open connections or UDP flows", all.open.clone());
        for (name, help, family) in [
            ("connections", "Connections or UDP flows given to the backend", &all.opened),
            ("connect_errors", "Failed attempts to connect to the backend", &all.connect_errors),
            (
                "drained_connections",
                "Connections closed to move them to another backend",
                &all.drained,
            ),
            ("sent_bytes", "Bytes from clients to the backend", &all.sent),
            ("received_bytes", "Bytes from the backend to clients", &all.received),
        ] {
            registry.register(name, help, family.clone());
        }
        all
    }

    /// Replaces the load balancers that are shown: listener, name, and whether it takes connections.
    pub fn set_accepting<'a>(&self, all: impl IntoIterator<Item = (Frontend, &'a str, bool)>) {
        self.accepting.clear();
        for (frontend, name, accepting) in all {
            // The encoder writes label values as they are.
            let name = name.replace('\\', "\\\\").replace('"', "\\\"");
            let labels = NameLabels { listener: frontend.to_string(), name };
            self.accepting.get_or_create(&labels).set(accepting.into());
        }
    }

    /// Returns the counter of connections to `frontend` that were refused for `reason`.
    #[must_use]
    pub fn refused_counter(&self, frontend: Frontend, reason: Refusal) -> Counter {
        let labels = RefusalLabels { listener: frontend.to_string(), reason: reason.label() };
        self.refused.get_or_create(&labels).clone()
    }

    /// Removes the counters of a listener that is gone.
    pub(super) fn remove_listener(&self, frontend: Frontend) {
        for reason in Refusal::ALL.map(Refusal::label) {
            self.refused.remove(&RefusalLabels { listener: frontend.to_string(), reason });
        }
    }

    /// Returns the metrics of a backend.
    #[must_use]
    pub fn backend(&self, frontend: Frontend, address: SocketAddr) -> BackendMetrics {
        let labels = backend_labels(frontend, address);
        BackendMetrics {
            up: self.up.get_or_create_owned(&labels),
            open: self.open.get_or_create_owned(&labels),
            opened: self.opened.get_or_create_owned(&labels),
            connect_errors: self.connect_errors.get_or_create_owned(&labels),
            drained: self.drained.get_or_create_owned(&labels),
            sent: self.sent.get_or_create_owned(&labels),
            received: self.received.get_or_create_owned(&labels),
        }
    }

    /// Removes the metrics of a backend that is gone.
    pub(super) fn remove_backend(&self, frontend: Frontend, address: SocketAddr) {
        let labels = backend_labels(frontend, address);
        for gauges in [&self.up, &self.open] {
            gauges.remove(&labels);
        }
        for counters in
            [&self.opened, &self.connect_errors, &self.drained, &self.sent, &self.received]
        {
            counters.remove(&labels);
        }
    }
}

fn backend_labels(frontend: Frontend, address: SocketAddr) -> BackendLabels {
    BackendLabels { listener: frontend.to_string(), backend: address.to_string() }
}

/// Metrics of one backend, which its connections update without a lookup.
#[derive(Debug, Default)]
pub struct BackendMetrics {
    pub(super) up: Gauge,
    pub(super) open: Gauge,
    pub(super) opened: Counter,
    pub(super) connect_errors: Counter,
    pub(super) drained: Counter,
    pub(super) sent: Counter,
    pub(super) received: Counter,
}
