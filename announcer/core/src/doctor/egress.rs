//! Egress: what the running process reports.

use super::{Facts, Finding};
use crate::egress::report::EgressStatus;

const CHECK: &str = "egress";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    facts.status.iter().flat_map(|status| &status.egress).flat_map(of_service).collect()
}

fn of_service(status: &EgressStatus) -> Vec<Finding> {
    let service = &status.service;
    let problems = status.problems.iter().map(|problem| {
        let (cause, remedy) =
            problem.split_once("; ").unwrap_or((problem, "see the Events of the Service"));
        let effect =
            "some outgoing connections of the Service's pods fail, or have the wrong source IP";
        Finding::warning(CHECK, format!("{service}: {cause}"), effect, remedy)
    });
    let working = status.addresses.iter().filter_map(|address| {
        let (pods, ports, percent) =
            (status.pods.len(), address.ports.as_ref()?, address.usage * 100.0);
        let from = format!("{}, ports {ports}, {percent:.0} % in use", address.address);
        Some(Finding::ok(CHECK, format!("{service}: {pods} pods on this node connect from {from}")))
    });
    problems.chain(working).collect()
}
