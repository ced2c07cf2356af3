//! Direct server return: what the probes of the running process have shown, and Services that it may harm.

use super::{Facts, Finding};
use crate::dsr::planning::unmet_requirement;
use std::collections::BTreeSet;
use types::annotations::DSR;
use types::kubernetes::Protocol;
use types::text::short_list;

pub(super) const CHECK: &str = "dsr";
pub(super) const EFFECT: &str = "some nodes with pods get no DSR traffic";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    if let Some(requirement) = unmet_requirement(&facts.config).filter(|_| facts.config.dsr) {
        let message = format!("svc_dsr has no effect: {requirement}");
        return vec![Finding::warning(CHECK, message, EFFECT, "change that, or remove svc_dsr")];
    }
    let addresses = facts.status.iter().flat_map(|status| &status.dsr);
    let mut findings = Vec::new();
    let nodes = addresses.flat_map(|address| &address.shares).map(|share| &share.node);
    let nodes: BTreeSet<_> = nodes.collect();
    if !nodes.is_empty() {
        let message = format!("the network carries direct server return to {}", short_list(nodes));
        findings.push(Finding::ok(CHECK, message));
    }
    findings.extend(check_udp_services(facts));
    findings
}

/// The ring keeps only TCP connections with their pods. A datagram does not show whether its flow is new, so it follows the hash.
fn check_udp_services(facts: &Facts) -> Option<Finding> {
    if unmet_requirement(&facts.config).is_some() {
        return None;
    }
    let mut with_udp = Vec::new();
    for service in facts.planner.state().common.cluster.services() {
        let has_udp = service.ports.iter().any(|port| port.protocol == Protocol::Udp);
        if has_udp && service.wants_dsr(facts.config.dsr) {
            with_udp.push(&service.key);
        }
    }
    if with_udp.is_empty() {
        return None;
    }
    Some(Finding::warning(
        CHECK,
        format!("direct server return is on for the UDP ports of {}", short_list(with_udp)),
        "when a pod is added or removed, some UDP flows move from healthy pods to other nodes",
        format!(
            "if flows have sessions, as with WireGuard or SIP, annotate the Service with {DSR}=false"
        ),
    ))
}
