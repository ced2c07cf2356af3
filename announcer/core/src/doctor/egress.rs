//! Egress: what the running process reports.

use super::{Facts, Finding};
use types::node_status::features::EgressStatus;

const CHECK: &str = "egress";

pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    facts.status.iter().flat_map(|status| &status.egress).flat_map(of_service).collect()
}

fn of_service(status: &EgressStatus) -> Vec<Finding> {
    let service = &status.service;
    let working = status.addresses.iter().filter_map(|address| {
        let (pods, ports, percent) =
            (status.pods.len(), address.ports.as_ref()?, address.usage * 100.0);
        let from = format!("{}, ports {ports}, {percent:.0} % in use", address.address);
        Some(Finding::ok(CHECK, format!("{service}: {pods} pods on this node connect from {from}")))
    });
    working.collect()
}
