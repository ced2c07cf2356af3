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
pub mod pass_schedule;
pub mod plan;
pub mod planning;
pub mod pods;
pub mod reconcile;
pub mod record;
pub mod report;
pub mod rules;
pub mod table;

use crate::egress::connections::UsageByVip;
use crate::egress::networks::{FoundNetworks, InternalNetworks, NetworkKind, secondary_subnets};
use crate::egress::plan::{EgressAddress, EgressPlan, EgressService, Ports};
use crate::egress::pods::{LocalPod, LocalPods, Selection};
use crate::egress::record::SpareBlock;
use crate::egress::report::{Problem, ServiceReport};
use crate::egress::rules::{EgressRules, Translation};
use crate::model::config::EgressConfig;
use crate::model::host_network::HostNetwork;
use crate::model::interface::InterfaceName;
use crate::model::port_blocks::{AnswerPlan, AnswerState, Block};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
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
/// The same for an init container that waits: the kubelet reports its end late, and Pods may be listed only at intervals.
const WAITING_POD_DELAY: Duration = Duration::from_secs(30);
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
    /// The interfaces and addresses of this node.
    pub host: Arc<HostNetwork>,
    /// The interfaces of the plan that have `rp_filter=1`.
    pub strict_rp_filter: BTreeSet<InterfaceName>,
    /// Whether return traffic arrives.
    pub answers: AnswerState,
    /// The last count of connections.
    pub usage: UsageByVip,
    /// Why the kernel has refused the last rules.
    pub install_error: Option<String>,
    /// Why the last pass over the conntrack table has failed.
    pub conntrack_error: Option<String>,
}

/// Decides what this node translates.
#[derive(Debug, Clone)]
pub struct Translator {
    node: NodeName,
    config: EgressConfig,
    /// End of the time in which inherited tables may stay.
    restart_until: Option<Time>,
    ports: BTreeMap<Vip, PortsInUse>,
    problems_since: BTreeMap<(ServiceKey, Problem), Time>,
    updated_at: Time,
}

/// The source ports that new connections from one VIP get.
#[derive(Debug, Clone)]
struct PortsInUse {
    ports: Ports,
    spare: SpareBlock,
    /// `None` while they are confirmed.
    expires_at: Option<Time>,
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
        let restart_until = if has_inherited_tables { Some(now + MAX_RESTART_TIME) } else { None };
        Self {
            node,
            config,
            restart_until,
            ports: BTreeMap::new(),
            problems_since: BTreeMap::new(),
            updated_at: now,
        }
    }

    /// Has to be called whenever `facts` have changed, and at [`Self::next_timeout`].
    pub fn update(&mut self, now: Time, facts: &Facts) -> Outcome {
        self.updated_at = now;
        self.update_ports(now, facts);
        let no_pods = LocalPods::new();
        let mut selection = Selection::new(facts.pods.as_deref().unwrap_or(&no_pods));
        // A pod of two Services goes to the older one.
        let mut by_age: Vec<_> = facts.plan.services.iter().collect();
        by_age.sort_by_key(|(_, service)| service.created);
        let mut rules = EgressRules::default();
        let mut reports = Vec::new();
        for (key, service) in by_age {
            let (pods, mut problems) = selection.select(key, &service.local, &self.node);
            if facts.pods.is_none() && !service.local.is_empty() {
                // That no pod was found is only the effect.
                problems = vec![Problem::PodsForbidden];
            }
            let mut report = ServiceReport::new(key.clone(), &pods, problems);
            for family in [Family::V4, Family::V6] {
                let ips = pod_ips(&pods, family);
                rules.translations.extend(self.translation(
                    service,
                    family,
                    ips,
                    facts,
                    &mut report,
                ));
            }
            for vip in &service.vips {
                let ips = pod_ips(&pods, vip.family());
                rules.vip_by_pod.extend(ips.into_iter().map(|ip| (ip, *vip)));
                self.report_address(*vip, service, facts, &mut report);
            }
            if facts.install_error.is_none()
                && let Some(pod) = report.covered_pods().iter().find(|pod| pod.is_waiting)
            {
                let problem = Problem::PageUnreachable(pod.name.clone(), self.node.clone());
                report.problems.push(problem);
            }
            reports.push(report);
        }
        // Inherited tables serve pods that this process cannot serve yet.
        let mut problems = reports.iter().flat_map(|report| &report.problems);
        let is_pending = problems.any(Problem::may_pass_after_start);
        if !is_pending || self.restart_until.is_some_and(|until| now >= until) {
            self.restart_until = None;
        }
        self.keep_lasting_problems(now, &mut reports);
        if self.restart_until.is_some() {
            return Outcome { rules: None, reports };
        }
        Outcome { rules: Some(rules), reports }
    }

    /// Returns when the outcome changes by itself.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        let problems =
            self.problems_since.iter().map(|((_, problem), since)| *since + delay(problem));
        let ports = self.ports.values().filter_map(|in_use| in_use.expires_at);
        ports.chain(problems).chain(self.restart_until).filter(|at| *at > self.updated_at).min()
    }

    fn update_ports(&mut self, now: Time, facts: &Facts) {
        let mut before = std::mem::take(&mut self.ports);
        for (vip, address) in &facts.plan.addresses {
            if !address.pods.contains_key(&self.node) {
                continue;
            }
            let former = before.remove(vip);
            if let Some(ports) = confirmed_ports(*vip, address, &facts.answers) {
                let spare = former.map(|former| former.spare).unwrap_or_default();
                let spare = spare.avoiding(&tcp_blocks(*vip, &ports, facts));
                self.ports.insert(*vip, PortsInUse { ports, spare, expires_at: None });
            } else if let Some(mut former) = former {
                // A new owner needs a moment to confirm them.
                let expires_at = *former.expires_at.get_or_insert(now + GRACE_TIME);
                if now < expires_at {
                    self.ports.insert(*vip, former);
                }
            }
        }
    }

    /// Returns the rule for the pod addresses `ips`, or `None` if their connections are left alone.
    fn translation(
        &self,
        service: &EgressService,
        family: Family,
        ips: Vec<IpAddr>,
        facts: &Facts,
        report: &mut ServiceReport,
    ) -> Option<Translation> {
        let request = &service.request;
        if ips.is_empty() || (request.is_ipv6_only && family == Family::V4) {
            return None;
        }
        let vip = service.vips.iter().copied().find(|vip| vip.family() == family);
        // Strict egress needs a rule even without an address or ports: the one that drops.
        if vip.is_none() && !request.is_strict {
            return None;
        }
        let mut internal = None;
        if !request.includes_internal || self.config.always_excludes_internal {
            internal = Some(self.internal_networks(family, &ips, facts, report));
        }
        let is_usable = internal.as_ref().is_none_or(InternalNetworks::is_usable);
        let in_use = vip.and_then(|vip| self.ports.get(&vip));
        if let Some(vip) = vip {
            if in_use.is_none() {
                let problem = self.why_no_ports(vip, &report.pods, facts);
                report.problems.push(problem);
            }
            if in_use.is_none() || !is_usable {
                report.is_covered = false;
            }
        }
        if !is_usable || (in_use.is_none() && !request.is_strict) {
            return None;
        }
        let source = vip.zip(in_use.map(|in_use| in_use.ports.clone()));
        let mut translation =
            Translation::new(family, ips, source, service, internal.as_ref(), &facts.plan.cluster);
        if let Some(in_use) = in_use {
            translation.spare = in_use.spare;
        }
        exclude_secondary_subnets(&mut translation, service, facts);
        Some(translation)
    }

    /// Returns the networks of the cluster, and reports those that are in doubt.
    fn internal_networks(
        &self,
        family: Family,
        ips: &[IpAddr],
        facts: &Facts,
        report: &mut ServiceReport,
    ) -> InternalNetworks {
        let internal = InternalNetworks::new(family, ips, &facts.networks, &self.config);
        for kind in &internal.unknown {
            report.problems.push(Problem::NetworkUnknown(*kind, family));
        }
        // A pod may be in the network of another Node by chance.
        if !internal.unknown.contains(&NetworkKind::Pods)
            && let Some(ip) =
                ips.iter().find(|ip| facts.networks.is_ignored_for(**ip, &self.config))
        {
            report.problems.push(Problem::PodOutsideNodeCidr(*ip, self.node.clone()));
        }
        internal
    }

    /// Returns the first thing that this node lacks to use `vip`: a link, a block, or the confirmation of that.
    fn why_no_ports(&self, vip: Vip, pods: &[LocalPod], facts: &Facts) -> Problem {
        let node = self.node.clone();
        let Some(address) = facts.plan.addresses.get(&vip) else {
            return Problem::PortsNotRecorded(vip, node);
        };
        let answers = &address.answers;
        if facts.host.interface(&answers.interface).is_some_and(|interface| !interface.carrier) {
            Problem::LinkDown(vip, node, answers.interface.clone())
        } else if !address.has_owner {
            // No answer can arrive, and the network is not to blame.
            Problem::NoOwner(vip, node)
        } else if answers.holders.contains_key(&node) {
            Problem::NoAnswers(vip, node, short_list(pods.iter().map(|pod| &pod.name)))
        } else if has_free_block(answers) {
            Problem::PortsNotRecorded(vip, node)
        } else {
            Problem::NoFreePorts(vip, node, short_list(answers.holders.keys()))
        }
    }

    /// Adds what is known of `vip` to the `report` of one of its Services.
    fn report_address(
        &self,
        vip: Vip,
        service: &EgressService,
        facts: &Facts,
        report: &mut ServiceReport,
    ) {
        let Some(address) = facts.plan.addresses.get(&vip) else { return };
        let ports = self.ports.get(&vip).map(|in_use| in_use.ports.clone());
        let mut used_part = 0.0;
        if ports.is_some()
            && let Some((server, part)) = facts.usage.get(&vip).and_then(|usage| usage.fullest)
        {
            used_part = part;
            if part >= EXHAUSTED {
                report.problems.push(Problem::Exhausted(vip, self.node.clone(), server));
            }
        }
        if !report.pods.is_empty() {
            report.problems.extend(self.local_problems(vip, address, service, facts));
        }
        if address.answers.is_owner {
            report.problems.extend(self.problem_of_other_nodes(vip, address, facts));
        }
        report.add_address(vip, ports, used_part, &address.answers.holders);
    }

    /// Returns what goes wrong in the kernel of this node for the pods of `service`.
    fn local_problems(
        &self,
        vip: Vip,
        address: &EgressAddress,
        service: &EgressService,
        facts: &Facts,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        if let Some(error) = &facts.install_error {
            problems.push(Problem::TablesRefused(self.node.clone(), error.clone()));
        } else if let Some(error) = &facts.conntrack_error {
            problems.push(Problem::ConntrackFailed(self.node.clone(), error.clone()));
        }
        if let Some(server) = facts.usage.get(&vip).and_then(|usage| usage.behind_service) {
            problems.push(Problem::ServerBehindService(vip, server));
        }
        // Networks that the Service names may have routes of their own.
        let interface = &address.answers.interface;
        if service.request.allowed_networks.is_empty() && fails_rp_filter(vip, interface, facts) {
            problems.push(Problem::ReversePathFilter(vip, self.node.clone(), interface.clone()));
        }
        problems
    }

    /// Returns what the owner reports for nodes that may be unable to do so themselves.
    fn problem_of_other_nodes(
        &self,
        vip: Vip,
        address: &EgressAddress,
        facts: &Facts,
    ) -> Option<Problem> {
        if facts.answers.refused.contains(&vip) {
            return Some(Problem::LimitExceeded);
        }
        let mut unserved = Vec::new();
        for (node, ips) in &address.pods {
            // A node that is heard and has no ports names the cause itself.
            if facts.answers.unheard.contains(node) && *node != self.node {
                unserved.extend(ips.iter().map(|ip| format!("{ip} on {node}")));
            }
        }
        if unserved.is_empty() {
            return None;
        }
        Some(Problem::NodesUnserved(vip, short_list(unserved)))
    }

    /// Removes duplicates from `reports`, and problems that are so new that they may be part of a takeover.
    fn keep_lasting_problems(&mut self, now: Time, reports: &mut [ServiceReport]) {
        let known = std::mem::take(&mut self.problems_since);
        for report in reports {
            for problem in std::mem::take(&mut report.problems) {
                let key = (report.key.clone(), problem.clone());
                let since = known.get(&key).copied().unwrap_or(now);
                let is_duplicate = self.problems_since.insert(key, since).is_some();
                if !is_duplicate && now >= since + delay(&problem) {
                    report.problems.push(problem);
                }
            }
        }
    }
}

/// Returns how long `problem` has to last before it is reported.
const fn delay(problem: &Problem) -> Duration {
    match problem {
        // Ports may be free again by the next count, but connections have failed.
        Problem::Exhausted(..) => Duration::ZERO,
        Problem::PageUnreachable(..) => WAITING_POD_DELAY,
        _ => PROBLEM_DELAY,
    }
}

fn pod_ips(pods: &[&LocalPod], family: Family) -> Vec<IpAddr> {
    let ips = pods.iter().flat_map(|pod| &pod.ips).copied();
    ips.filter(|ip| Family::of(*ip) == family).collect()
}

/// Returns the planned ports of this node, if return traffic to them is known to arrive.
fn confirmed_ports(vip: Vip, address: &EgressAddress, answers: &AnswerState) -> Option<Ports> {
    let ports = address.own_ports.clone()?;
    // The owner gets return traffic directly.
    if address.answers.is_owner {
        return Some(ports);
    }
    let Ports::Range(range) = &ports else { return None };
    if answers.confirmed.get(&vip) != Some(&Block::of(*range.start())) {
        return None;
    }
    Some(ports)
}

/// Returns the blocks that had TCP connections at the last count, and the block of `ports`, which may have got some since.
fn tcp_blocks(vip: Vip, ports: &Ports, facts: &Facts) -> BTreeSet<Block> {
    let mut blocks =
        facts.usage.get(&vip).map(|usage| usage.tcp_blocks.clone()).unwrap_or_default();
    if let Ports::Range(range) = ports {
        blocks.insert(Block::of(*range.start()));
    }
    blocks
}

fn has_free_block(answers: &AnswerPlan) -> bool {
    record::free_block(&answers.holders, &answers.service_ports).is_some()
}

/// Takes the subnets from which no return traffic can be expected out of `translation`.
fn exclude_secondary_subnets(
    translation: &mut Translation,
    service: &EgressService,
    facts: &Facts,
) {
    let Some(address) = service.vips.iter().find_map(|vip| facts.plan.addresses.get(vip)) else {
        return;
    };
    for subnet in secondary_subnets(&facts.host, &address.answers.interface, translation.family) {
        let has_vip = service.vips.iter().any(|vip| subnet.contains(&vip.ip()));
        // The bridge of the pods is inside the cluster, for which there is an annotation.
        let has_pod = translation.pods.iter().any(|pod| subnet.contains(pod));
        // A network that is allowed explicitly is assumed to have a route back to the VIP.
        let is_named = service.request.allowed_networks.iter().any(|named| subnet.contains(named));
        if !has_vip && !has_pod && !is_named {
            translation.exclude(subnet);
        }
    }
}

/// Returns whether the kernel drops return traffic from servers behind the default route. It checks the path after it has undone the
/// SNAT, so a routing rule for the VIP does not help.
fn fails_rp_filter(vip: Vip, interface: &InterfaceName, facts: &Facts) -> bool {
    if vip.family() != Family::V4 || !facts.strict_rp_filter.contains(interface) {
        return false;
    }
    // A VIP outside the subnets of its interface is routed, and its traffic may arrive anywhere.
    let arrives_there = facts.host.subnets(interface).any(|subnet| subnet.contains(&vip.ip()));
    arrives_there && facts.host.uplink().is_some_and(|uplink| uplink != interface)
}

#[cfg(test)]
mod tests;
