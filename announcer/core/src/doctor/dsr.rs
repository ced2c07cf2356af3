//! Direct server return: what the probes of the running process have shown.

use super::{Facts, Finding};
use crate::dsr::planning::unmet_requirement;
use std::collections::{BTreeMap, BTreeSet};
use types::text::short_list;

const CHECK: &str = "dsr";
const EFFECT: &str = "some nodes with pods get no DSR traffic";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    if let Some(requirement) = unmet_requirement(&facts.config).filter(|_| facts.config.dsr) {
        let message = format!("svc_dsr has no effect: {requirement}");
        return vec![Finding::warning(CHECK, message, EFFECT, "change that, or remove svc_dsr")];
    }
    let addresses = facts.status.iter().flat_map(|status| &status.dsr);
    let mut services_by_problem: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for address in addresses.clone() {
        for problem in &address.problems {
            services_by_problem.entry(problem).or_default().insert(&address.service);
        }
    }
    let warning = |(problem, services): (&str, _)| {
        let (cause, remedy) =
            problem.split_once("; ").unwrap_or((problem, "see \"kube-vip status\" on that node"));
        let message = format!("direct server return of {}: {cause}", short_list(services));
        Finding::warning(CHECK, message, EFFECT, remedy)
    };
    let mut findings: Vec<_> = services_by_problem.into_iter().map(warning).collect();
    let nodes = addresses.flat_map(|address| &address.shares).map(|share| &share.node);
    let nodes: BTreeSet<_> = nodes.collect();
    if !nodes.is_empty() {
        let message = format!("the network carries direct server return to {}", short_list(nodes));
        findings.push(Finding::ok(CHECK, message));
    }
    findings
}
