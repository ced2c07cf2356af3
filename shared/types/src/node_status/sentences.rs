//! Reads the sentences by which versions up to 0.6.0 tell their problems, in the status and in `doctor`.

use crate::annotations::EXCLUDE_NODE_LABEL;
use crate::message_formats::{
    BEFORE_REMEDY, CLOUD_PREFIX, FAILED_CHECK_PREFIX, FIREWALL_PREFIX, PEER_PREFIX,
};
use crate::node_status::Status;
use crate::node_status::problem::{NodeProblem, ProblemKind};
use std::net::IpAddr;

const NOTE_PREFIXES: [(&str, ProblemKind); 3] = [
    (FAILED_CHECK_PREFIX, ProblemKind::FailedCheck),
    (PEER_PREFIX, ProblemKind::BgpPeer),
    (CLOUD_PREFIX, ProblemKind::CloudAssignment),
];

/// Returns the problems of a process of any version.
#[must_use]
pub fn problems_of(status: &Status) -> Vec<NodeProblem> {
    if let Some(problems) = &status.problems {
        return problems.clone();
    }
    let mut problems = Vec::new();
    for (prefix, kind) in NOTE_PREFIXES {
        let notes = status.notes.iter().filter(|note| note.starts_with(prefix));
        problems.extend(notes.map(|note| NodeProblem::new(kind, note)));
    }
    for balancer in &status.load_balancers {
        let port = format!("{}/{}", balancer.port, balancer.protocol);
        for text in &balancer.problems {
            let problem = if text.starts_with(FIREWALL_PREFIX) {
                split(ProblemKind::Firewall, text, ": ")
            } else {
                NodeProblem::new(ProblemKind::LoadBalancer, text)
            };
            problems.push(problem.about(&port));
        }
    }
    for dsr in &status.dsr {
        for text in &dsr.problems {
            let kind = if text.contains(EXCLUDE_NODE_LABEL) {
                ProblemKind::DsrExcluded
            } else {
                ProblemKind::Dsr
            };
            problems.push(split(kind, text, BEFORE_REMEDY).about(&dsr.service));
        }
    }
    for egress in &status.egress {
        problems.extend(
            egress
                .problems
                .iter()
                .map(|text| split(ProblemKind::Egress, text, BEFORE_REMEDY).about(&egress.service)),
        );
    }
    for redirects in status.lost_nodes.iter().flat_map(|lost| &lost.redirects) {
        problems.extend(
            redirects
                .problems
                .iter()
                .map(|text| split(ProblemKind::LostBackends, text, BEFORE_REMEDY)),
        );
    }
    problems
}

/// Returns the addresses in the `message` of a finding of `doctor`.
#[must_use]
pub fn addresses_in(message: &str) -> Vec<IpAddr> {
    message.split([' ', ',', ';']).filter_map(|word| word.parse().ok()).collect()
}

fn split(kind: ProblemKind, text: &str, separator: &str) -> NodeProblem {
    match text.split_once(separator) {
        Some((cause, remedy)) => NodeProblem::with_remedy(kind, cause, remedy),
        None => NodeProblem::new(kind, text),
    }
}
