//! Lists the Services whose Ready condition reports a problem, sorted by severity, for the metric `service_problem`.
//! The condition may come from a node or from the cloud provider.
//! The alerts in manifests/monitoring/rules.yaml follow [`Impact`], which a test checks for each reason.

use crate::state::IpamState;
use std::collections::BTreeMap;
use types::kubernetes::ServiceKey;
use types::ready::Problem;
use types::reason::Impact;

/// Limit of the Services that are listed, so that a large outage does not create a series for each.
pub const MAX_LISTED_SERVICES: usize = 100;
/// Stands for a reason that is no name. Any program with the right to write the status may have written it.
const MALFORMED_REASON: &str = "Unknown";

/// The Services of this provider whose condition has a problem.
#[derive(Debug, Default)]
pub struct ServiceProblems {
    impacts: BTreeMap<ServiceKey, Impact>,
    /// The order depends on nothing but the Services, so each leader lists the same ones.
    reasons: BTreeMap<(Impact, ServiceKey), String>,
}

impl ServiceProblems {
    /// Takes note of a Service that has changed, or was deleted.
    pub fn update(&mut self, ipam: &IpamState, key: &ServiceKey) {
        if let Some(impact) = self.impacts.remove(key) {
            self.reasons.remove(&(impact, key.clone()));
        }
        let Some(problem) = problem_of(ipam, key) else { return };
        // A later version may know a further reason. It alerts, so that no outage is missed during an upgrade.
        let impact = problem.known_reason().map_or(Impact::ClientsFail, Impact::of);
        self.impacts.insert(key.clone(), impact);
        self.reasons.insert((impact, key.clone()), reason_name(problem).to_owned());
    }

    /// Returns the number of all of them.
    #[must_use]
    pub fn total(&self) -> usize {
        self.reasons.len()
    }

    /// Returns up to [`MAX_LISTED_SERVICES`] with their reasons: the worst first, then by namespace and name.
    pub fn listed(&self) -> impl Iterator<Item = (&ServiceKey, &str)> {
        let all = self.reasons.iter().map(|((_, key), reason)| (key, reason.as_str()));
        all.take(MAX_LISTED_SERVICES)
    }
}

fn problem_of<'a>(ipam: &'a IpamState, key: &ServiceKey) -> Option<&'a Problem> {
    let service = &ipam.services.get(key)?.service;
    // These are not ours to announce, and may keep a condition from the time when they were.
    if !ipam.is_managed(service) || service.ignored || service.deleting {
        return None;
    }
    service.ready()?.problem()
}

fn reason_name(problem: &Problem) -> &str {
    let reason = &problem.reason;
    let is_name = !reason.is_empty() && reason.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_name { reason } else { MALFORMED_REASON }
}
