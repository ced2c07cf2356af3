//! Reports a lasting loss of frames, which the election finds.

use crate::context::Context;
use crate::daemon::Daemon;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::events::{EventRequest, Severity, Subject};
use std::collections::BTreeSet;
use types::kubernetes::NodeName;
use types::node_status::problem::{NodeProblem, ProblemKind};
use types::reason::Reason;
use types::text::short_list;

/// Registers the metric with a sample for each node whose hellos are lost.
pub fn register_metric(registry: &mut Registry) -> Family<[(&'static str, String); 1], Gauge> {
    let metric = Family::default();
    let help = "1 while a tenth of the hellos of another node are lost; missing at other times";
    registry.register("packet_loss", help, metric.clone());
    metric
}

pub(super) fn start(context: &Context, daemon: &mut Daemon) {
    let metric = register_metric(daemon.registry());
    let node = context.config.planner.node.clone();
    let heard_rx = context.heard.subscribe();
    daemon.add_status_part(move |status| {
        if let Some(loss) = describe(&heard_rx.borrow().lossy_nodes, &node) {
            status.note_problems(vec![NodeProblem::new(
                ProblemKind::PacketLoss,
                format!("packet loss: {loss}"),
            )]);
        }
    });

    let recorder = context.recorder.clone();
    let node = context.config.planner.node.clone();
    let mut senders_rx = daemon
        .watch_derived("lossy nodes", context.heard.subscribe(), |heard| heard.lossy_nodes.clone());
    daemon.spawn("packet loss reports", async move {
        while senders_rx.changed().await.is_ok() {
            let senders = senders_rx.borrow_and_update().clone();
            metric.clear();
            for sender in &senders {
                // The name comes from the network, and the library does not escape labels.
                metric.get_or_create(&[("from_node", sender.0.replace(['"', '\\'], "_"))]).set(1);
            }
            let Some(message) = describe(&senders, &node) else { continue };
            tracing::warn!(reason = message, "packet loss");
            let subject = Subject::Node { name: node.clone(), topic: "link quality".to_owned() };
            recorder.record(EventRequest {
                subject,
                severity: Severity::Warning,
                reason: Reason::PacketLoss,
                message,
            });
        }
    });
}

fn describe(senders: &BTreeSet<NodeName>, receiver: &NodeName) -> Option<String> {
    senders.first()?;
    Some(format!(
        "many frames from {} to {receiver} are lost: look for a bad cable or a full link between them, and cordon a node behind it",
        short_list(senders.iter())
    ))
}
