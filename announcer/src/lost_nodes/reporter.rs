//! Tells the log, the metric, the status and Kubernetes which nodes are avoided.

use crate::lost_nodes::metrics::LostNodeMetrics;
use shared::events::{EventRecorder, EventRequest, Severity, Subject};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use tokio::sync::watch;
use types::kubernetes::NodeName;

const EVENT_REASON: &str = "NodeAvoided";

/// What the kernel does.
#[derive(Debug, Clone, Default)]
pub(super) struct Applied {
    pub(super) avoided_since: BTreeMap<NodeName, Instant>,
    pub(super) problem: Option<String>,
}

/// Reports each change once.
pub(super) struct Reporter {
    recorder: EventRecorder,
    metrics: LostNodeMetrics,
    applied_tx: watch::Sender<Applied>,
    /// The avoided nodes that have their Event.
    with_event: BTreeSet<NodeName>,
}

impl Reporter {
    pub(super) fn new(recorder: EventRecorder, metrics: LostNodeMetrics) -> Self {
        Self {
            recorder,
            metrics,
            applied_tx: watch::Sender::default(),
            with_event: BTreeSet::new(),
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Applied> {
        self.applied_tx.subscribe()
    }

    /// Reports that `nodes` are avoided, or the `problem` that prevents it.
    pub(super) fn update(
        &mut self,
        nodes: &BTreeSet<NodeName>,
        problem: Option<&str>,
        writes_events: bool,
    ) {
        let mut before = self.applied_tx.borrow().clone();
        let mut avoided_since = BTreeMap::new();
        if problem.is_none() {
            for node in nodes {
                let since = before.avoided_since.remove(node).unwrap_or_else(|| self.begin(node));
                avoided_since.insert(node.clone(), since);
            }
        } else if before.problem.is_none() {
            tracing::warn!(
                error = problem,
                "cannot install the nftables rules that avoid a lost node; load the kernel modules nft_nat, nft_chain_nat and nft_numgen"
            );
        }
        for node in before.avoided_since.keys() {
            tracing::info!(lost_node = %node, "node is no longer avoided");
            self.metrics.end(&node.0);
            self.with_event.remove(node);
        }
        // If the lost node was the one that writes Events, its successor may be chosen after the rules were installed.
        for node in avoided_since.keys() {
            if writes_events && self.with_event.insert(node.clone()) {
                self.recorder.record(event(node));
            }
        }
        self.applied_tx
            .send_replace(Applied { avoided_since, problem: problem.map(str::to_owned) });
    }

    fn begin(&self, node: &NodeName) -> Instant {
        tracing::warn!(lost_node = %node, "node does not answer pings, its pods get no new connections");
        self.metrics.begin(&node.0);
        Instant::now()
    }
}

fn event(node: &NodeName) -> EventRequest {
    EventRequest {
        subject: Subject::Node { name: node.clone(), topic: EVENT_REASON.to_owned() },
        severity: Severity::Warning,
        reason: EVENT_REASON.to_owned(),
        message: format!(
            "{node} does not answer pings, so new connections to LoadBalancer addresses go to pods on other nodes. \
             Check the node and its network"
        ),
    }
}
