//! Egress: the pods of a Service connect from its address.
//!
//! ```text
//!   pod --> its node: source = VIP, port of this node's block --> server
//!               ^                                                   |
//!               +------------ owner of the VIP, by port <-----------+
//! ```
//!
//! Each node translates its own pods, and only it has the state of their connections. So they outlive the owner. An owner that alone has
//! pods needs no block, and nothing of the network. The steering tables of direct server return pass the answers on.

pub mod connections;
pub mod networks;
pub mod options;
pub mod plan;
pub mod planning;
pub mod pods;
pub mod record;
pub mod report;
pub mod rules;
pub mod table;

use crate::egress::connections::UsageByVip;
use crate::egress::networks::{FoundNetworks, InternalNetworks};
use crate::egress::plan::{EgressPlan, EgressService, Ports};
use crate::egress::pods::{LocalPod, LocalPods, Selection};
use crate::egress::report::{Problem, ServiceReport};
use crate::egress::rules::{EgressRules, Translation};
use crate::model::config::EgressConfig;
use crate::model::port_blocks::{AnswerState, Block};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, Vip};
use types::kubernetes::{NodeName, ServiceKey};
use types::state_machine::Time;
use types::text::short_list;

/// Time for which ports stay in use without confirmation, so that no connection gets the address of the node during a takeover.
const GRACE_TIME: Duration = Duration::from_secs(5);
/// Longest time for which the tables of the process before this one stay, while some pods would lose their address.
const MAX_RESTART_TIME: Duration = Duration::from_secs(10);
/// Time for which a problem has to last before it is reported.
const PROBLEM_DELAY: Duration = Duration::from_secs(5);
/// Part of the ports from which on the kernel may find no free one: it tries about 240.
const EXHAUSTED: f64 = 0.95;

/// What the rules of this node follow from.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// What the planner says.
    pub plan: Arc<EgressPlan>,
    /// The pods on this node; `None` if the role does not allow reading them.
    pub pods: Option<Arc<LocalPods>>,
    /// The networks of the cluster.
    pub networks: FoundNetworks,
    /// Whether answers arrive.
    pub answers: AnswerState,
    /// The last count of connections.
    pub usage: UsageByVip,
    /// Why the kernel has refused the last rules.
    pub install_error: Option<String>,
}

/// Decides what this node translates.
#[derive(Debug, Clone)]
pub struct Translator {
    node: NodeName,
    config: EgressConfig,
    /// End of the time in which inherited tables may stay.
    restart_until: Option<Time>,
    /// The ports in use, and for unconfirmed ones until when.
    ports: BTreeMap<Vip, (Ports, Option<Time>)>,
    problems_since: BTreeMap<(ServiceKey, Problem), Time>,
    updated_at: Time,
}

/// Result of [`Translator::update`].
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Outcome {
    /// The rules for the kernel; `None` while inherited ones have to stay.
    pub rules: Option<EgressRules>,
    /// The state of each Service.
    pub reports: Vec<ServiceReport>,
}

impl Translator {
    /// Creates it for a process that has just read all [`Facts`].
    #[must_use]
    pub fn new(
        now: Time,
        node: NodeName,
        config: EgressConfig,
        has_inherited_tables: bool,
    ) -> Self {
        let restart_until = has_inherited_tables.then(|| now + MAX_RESTART_TIME);
        let (ports, problems_since) = Default::default();
        Self { node, config, restart_until, ports, problems_since, updated_at: now }
    }

    /// Has to be called whenever `facts` have changed, and at [`Self::next_timeout`].
    pub fn update(&mut self, now: Time, facts: &Facts) -> Outcome {
        self.updated_at = now;
        self.update_ports(now, facts);
        let no_pods = LocalPods::new();
        let mut selection = Selection::new(facts.pods.as_deref().unwrap_or(&no_pods));
        let mut by_age: Vec<_> = facts.plan.services.iter().collect();
        by_age.sort_by_key(|(_, service)| service.created);
        let (mut rules, mut reports) = (EgressRules::guarding(&facts.plan), Vec::new());
        for (key, service) in by_age {
            let (pods, mut problems) = selection.select(key, &service.local, &self.node);
            if facts.pods.is_none() {
                problems =
                    Vec::from_iter((!service.local.is_empty()).then_some(Problem::PodsForbidden));
            }
            let mut report = ServiceReport::new(key.clone(), &pods, problems);
            for family in [Family::V4, Family::V6] {
                rules.translations.extend(self.translation(
                    service,
                    family,
                    &pods,
                    facts,
                    &mut report,
                ));
            }
            for vip in &service.vips {
                self.add_address(*vip, facts, &mut report);
            }
            reports.push(report);
        }
        let is_pending =
            |problem: &Problem| matches!(problem, Problem::NoAnswers(..) | Problem::PodsForbidden);
        let is_pending = reports.iter().flat_map(|report| &report.problems).any(is_pending);
        self.restart_until.take_if(|until| !is_pending || now >= *until);
        self.keep_lasting_problems(now, &mut reports);
        Outcome { rules: self.restart_until.is_none().then_some(rules), reports }
    }

    /// Returns when the outcome changes by itself.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        let problems = self.problems_since.values().map(|since| *since + PROBLEM_DELAY);
        let all = self.ports.values().filter_map(|(_, until)| *until).chain(self.restart_until);
        all.chain(problems).filter(|at| *at > self.updated_at).min()
    }

    fn update_ports(&mut self, now: Time, facts: &Facts) {
        let mut before = std::mem::take(&mut self.ports);
        for (vip, address) in &facts.plan.addresses {
            if !address.pods.contains_key(&self.node) {
                continue;
            }
            let is_confirmed = |ports: &Ports| match ports {
                _ if address.answers.is_owner => true,
                Ports::All => false,
                Ports::Range(range) => {
                    facts.answers.confirmed.get(vip) == Some(&Block::of(*range.start()))
                }
            };
            let confirmed = address.own_ports.clone().filter(is_confirmed);
            let former = before.remove(vip).and_then(|(ports, until)| {
                let until = until.unwrap_or(now + GRACE_TIME);
                (now < until).then_some((ports, Some(until)))
            });
            self.ports
                .extend(confirmed.map(|ports| (ports, None)).or(former).map(|one| (*vip, one)));
        }
    }

    /// Returns what becomes of the connections of `pods` in `family`, unless nothing.
    fn translation(
        &self,
        service: &EgressService,
        family: Family,
        pods: &[&LocalPod],
        facts: &Facts,
        report: &mut ServiceReport,
    ) -> Option<Translation> {
        let request = &service.request;
        let vip = service.vips.iter().copied().find(|vip| vip.family() == family);
        let ips = pods.iter().flat_map(|pod| &pod.ips).filter(|ip| Family::of(**ip) == family);
        let ips: Vec<_> = ips.copied().collect();
        let is_left_alone = request.is_ipv6_only && family == Family::V4;
        if ips.is_empty() || is_left_alone || vip.is_none() && !request.is_strict {
            return None;
        }
        let internal = InternalNetworks::new(family, &ips, &facts.networks, &self.config);
        let excludes_internal = !request.includes_internal || self.config.always_excludes_internal;
        let unknown = internal.unknown.iter().filter(|_| excludes_internal);
        report.problems.extend(unknown.map(|kind| Problem::NetworkUnknown(*kind, family)));
        let ports = vip.and_then(|vip| Some((vip, self.ports.get(&vip)?.0.clone())));
        if let Some(vip) = vip.filter(|_| ports.is_none()) {
            let names = short_list(pods.iter().map(|pod| &pod.name));
            report.problems.push(Problem::NoAnswers(vip, self.node.clone(), names));
        }
        let is_usable = internal.is_usable() || !excludes_internal;
        report.is_covered &= vip.is_none() || is_usable && ports.is_some();
        (is_usable && (ports.is_some() || request.is_strict)).then(|| {
            let internal = excludes_internal.then_some(&internal);
            Translation::new(family, ips, ports, service, internal, &facts.plan.cluster)
        })
    }

    /// Adds what is known of `vip` to the `report` of one of its Services.
    fn add_address(&self, vip: Vip, facts: &Facts, report: &mut ServiceReport) {
        let Some(address) = facts.plan.addresses.get(&vip) else { return };
        let ports = self.ports.get(&vip).map(|(ports, _)| ports.clone());
        let usage = facts.usage.get(&vip).filter(|_| ports.is_some());
        let fullest = usage.and_then(|usage| usage.fullest);
        if let Some((server, _)) = fullest.filter(|(_, part)| *part >= EXHAUSTED) {
            report.problems.push(Problem::Exhausted(vip, self.node.clone(), server));
        }
        if let Some(error) = facts.install_error.as_ref().filter(|_| !report.pods.is_empty()) {
            report.problems.push(Problem::TablesRefused(self.node.clone(), error.clone()));
        }
        let answers = &address.answers;
        let is_unserved = |node: &NodeName| {
            *node != self.node
                && (!answers.holders.contains_key(node) || facts.answers.unheard.contains(node))
        };
        let unserved = address.pods.iter().filter(|(node, _)| is_unserved(node));
        let pods =
            unserved.flat_map(|(node, ips)| ips.iter().map(move |ip| format!("{ip} on {node}")));
        let pods = short_list(pods);
        if answers.is_owner && facts.answers.refused.contains(&vip) {
            report.problems.push(Problem::LimitExceeded);
        } else if answers.is_owner && !pods.is_empty() {
            report.problems.push(Problem::NodesUnserved(vip, pods));
        }
        report.add_address(vip, ports, fullest.map_or(0.0, |(_, part)| part), &answers.holders);
    }

    fn keep_lasting_problems(&mut self, now: Time, reports: &mut [ServiceReport]) {
        let known = std::mem::take(&mut self.problems_since);
        for report in reports {
            report.problems.retain(|problem| {
                let key = (report.key.clone(), problem.clone());
                let since = known.get(&key).copied().unwrap_or(now);
                let is_due =
                    now >= since + PROBLEM_DELAY || matches!(problem, Problem::Exhausted(..));
                self.problems_since.insert(key, since).is_none() && is_due
            });
        }
    }
}

#[cfg(test)]
mod tests;
