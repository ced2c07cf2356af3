//! Lost nodes: what the running process reports.

use super::{Facts, Finding};
use crate::lost_nodes::report::LostNodesStatus;
use types::text::short_list;

const CHECK: &str = "lostNodes";
const EFFECT: &str = "the pods of a lost node get connections until Kubernetes notices the loss";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    facts.status.iter().flat_map(|status| &status.lost_nodes).flat_map(of_status).collect()
}

fn of_status(status: &LostNodesStatus) -> Vec<Finding> {
    // Another proxy, or none, is a choice and no fault.
    if let Some(reason) = &status.off {
        return vec![Finding::ok(CHECK, format!("avoidance of lost nodes is off: {reason}"))];
    }
    let mut findings = Vec::new();
    if !status.answering.is_empty() {
        let message = format!("nodes that answer pings: {}", short_list(&status.answering));
        findings.push(Finding::ok(CHECK, message));
    }
    if !status.uncovered.is_empty() {
        let message = format!("no answer to pings yet from {}", short_list(&status.uncovered));
        let remedy =
            "allow ICMP echo between the nodes; after a start, wait a second for each node";
        findings.push(Finding::warning(CHECK, message, EFFECT, remedy));
    }
    for avoided in &status.avoided {
        let message = format!("{} has stopped answering pings", avoided.node);
        let effect = "its pods get no new connections to LoadBalancer addresses";
        findings.push(Finding::warning(CHECK, message, effect, "check that node and its network"));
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
            assert!(findings[0].message.ends_with(text), "{findings:?}");
        }
    }
}
