//! Lost nodes: what the running process reports.

use super::{Facts, Finding};
use types::node_status::features::LostNodesStatus;
use types::text::short_list;

const CHECK: &str = "lostNodes";
const REDIRECT_CHECK: &str = "lostBackends";
const EFFECT: &str = "the pods of a lost node get connections until Kubernetes notices the loss";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let Some(status) = facts.status.as_ref().and_then(|status| status.lost_nodes.as_ref()) else {
        return Vec::new();
    };
    let mut findings = of_status(status);
    findings.extend(of_redirects(status));
    findings
}

pub(super) fn redirect_warning(cause: &str, remedy: &str) -> Finding {
    let effect = "the ingress controller connects to the pods of a lost node until Kubernetes notices the loss";
    Finding::warning(
        REDIRECT_CHECK,
        format!("svc_avoid_lost_backends has no effect: {cause}"),
        effect,
        remedy,
    )
}

fn of_redirects(status: &LostNodesStatus) -> Vec<Finding> {
    let Some(redirects) = &status.redirects else { return Vec::new() };
    if let Some(reason) = &status.off {
        return vec![redirect_warning(
            reason,
            "change that, or give the controller retries instead",
        )];
    }
    let mut findings = Vec::new();
    if !redirects.controller_pods.is_empty() {
        let pods = short_list(&redirects.controller_pods);
        let message =
            format!("connections to lost pods are redirected for the controllers at {pods}");
        findings.push(Finding::ok(REDIRECT_CHECK, message));
    }
    findings
}

fn of_status(status: &LostNodesStatus) -> Vec<Finding> {
    // Another proxy, or none, is a choice and no fault.
    if let Some(reason) = &status.off {
        let message = format!(
            "avoidance of lost nodes is off: {reason}; Kubernetes notices a loss after its node-monitor-grace-period"
        );
        return vec![Finding::ok(CHECK, message)];
    }
    let mut findings = Vec::new();
    if !status.answering.is_empty() {
        let message = format!("nodes that answer pings: {}", short_list(&status.answering));
        findings.push(Finding::ok(CHECK, message));
    }
    if !status.uncovered.is_empty() {
        let message = format!("no reliable answer to pings from {}", short_list(&status.uncovered));
        let remedy = "allow ICMP echo between the nodes, without a rate limit; after a start, wait a second for each node";
        findings.push(Finding::warning(CHECK, message, EFFECT, remedy));
    }
    for avoided in &status.avoided {
        let message = if avoided.answers_pings {
            format!("pods on {} answer no TCP handshake", avoided.node)
        } else {
            format!("{} has stopped answering pings", avoided.node)
        };
        let effect = "its pods get no new connections to LoadBalancer addresses";
        findings.push(Finding::warning(CHECK, message, effect, "check that node and its network"));
    }
    if status.is_view_outdated {
        let message = "a node is lost, and kube-proxy has newer endpoints than kube-vip";
        let remedy = "restore the access of kube-vip to the API server";
        findings.push(Finding::warning(CHECK, message, EFFECT, remedy));
    }
    if let Some(problem) = &status.problem {
        let message = format!("cannot install the nftables rules: {problem}");
        let remedy = "load the kernel modules nft_nat, nft_chain_nat and nft_numgen";
        findings.push(Finding::warning(CHECK, message, EFFECT, remedy));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Level;

    #[test]
    fn being_off_is_no_fault_and_an_uncovered_node_is() {
        let off = LostNodesStatus { off: Some("no proxy".to_owned()), ..Default::default() };
        let uncovered = LostNodesStatus { uncovered: vec!["n3".to_owned()], ..Default::default() };
        for (status, level, text) in
            [(off, Level::Ok, "off: no proxy"), (uncovered, Level::Warning, "n3")]
        {
            let findings = of_status(&status);
            assert_eq!((findings.len(), findings[0].level), (1, level));
            assert!(findings[0].message.contains(text), "{findings:?}");
        }
    }
}
