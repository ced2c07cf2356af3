//! Builds the status of a process from the reports of its elections and of its planner.

pub mod candidates;
pub mod drain;

use crate::election::report::{ElectionReport, GroupReport, MemberReport};
use crate::model::hello::Sender;
use crate::model::interface::InterfaceName;
use crate::model::vip_groups::TakeoverReason;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::ServiceKey;
use types::node_status::candidates::CandidatesStatus;
use types::node_status::features::DhcpLeaseStatus;
use types::node_status::problem::NodeProblem;
use types::node_status::{
    AddressStatus, InterfaceStatus, KeptConnections, MemberStatus, RoutedAddressStatus,
    ServiceStatus, Status, VipGroupStatus,
};
use types::state_machine::Time;

/// What the planner knows of Services.
#[derive(Debug, Clone, Default)]
pub struct ServiceReport {
    /// Services that request each address.
    pub by_vip: BTreeMap<Vip, BTreeSet<ServiceKey>>,
    /// All Services, by namespace and name.
    pub services: Vec<ServiceStatus>,
    /// Addresses that several nodes announce at the same time.
    pub routed: Vec<RoutedAddressStatus>,
    /// Pools and candidates of addresses.
    pub candidates: Vec<CandidatesStatus>,
    /// By interface, the nodes that are known to be on another segment.
    pub remote_nodes: BTreeMap<String, BTreeSet<String>>,
    /// DHCP leases.
    pub dhcp_leases: Vec<DhcpLeaseStatus>,
    /// The failed checks of this node. Each has a note, too.
    pub problems: Vec<NodeProblem>,
    /// The Services that should be announced and are not, by their problem.
    pub not_announced: BTreeMap<NodeProblem, Vec<ServiceKey>>,
    /// Problems of this node that keep it from announcing some Services.
    pub notes: Vec<String>,
}

/// Information that is not part of the election reports.
#[derive(Debug, Clone, Default)]
pub struct StatusContext {
    /// Installed VIPs of each interface.
    pub installed_vips: BTreeMap<InterfaceName, BTreeSet<Vip>>,
    /// Report of the planner.
    pub services: ServiceReport,
    /// Information that is missing, with the reason.
    pub notes: Vec<String>,
}

/// Creates the status of this process at `now`.
#[must_use]
pub fn node_status(
    this_process: &Sender,
    now: Time,
    reports: &BTreeMap<InterfaceName, ElectionReport>,
    context: StatusContext,
) -> Status {
    let interfaces = reports.iter().map(|(name, report)| InterfaceStatus {
        interface: name.0.clone(),
        settled: report.settled,
        health: report.health.to_string(),
        interval_seconds: report.interval.as_secs_f64(),
        owned: report.groups.iter().filter(|group| group.ours).count(),
        unfenced: report.unfenced,
        bond_failover_ms: u64::try_from(report.bond_failover_time.as_millis()).unwrap_or(u64::MAX),
    });
    let mut groups: Vec<_> = reports
        .iter()
        .flat_map(|(name, report)| {
            report.groups.iter().map(|group| group_status(group, now, name, report, &context))
        })
        .collect();
    groups.sort_by(|a, b| (&a.interface, &a.group).cmp(&(&b.interface, &b.group)));
    let mut members: Vec<_> = reports
        .iter()
        .flat_map(|(name, report)| {
            report.members.iter().map(|member| member_status(member, now, name))
        })
        .collect();
    members.sort_by(|a, b| {
        (&a.interface, &a.node, &a.instance).cmp(&(&b.interface, &b.node, &b.instance))
    });
    let kept =
        reports.iter().flat_map(|(name, report)| kept_connections(this_process, name, report));
    let failures = reports.iter().filter_map(|(name, report)| {
        let failure = report.forwarding.failure.as_ref()?;
        Some(format!("connections end when a VIP on {name} moves: {failure}"))
    });
    Status {
        node: this_process.node.0.clone(),
        instance: this_process.instance.clone(),
        interfaces: interfaces.collect(),
        groups,
        members,
        services: context.services.services,
        routed: context.services.routed,
        kept_connections: kept.collect(),
        candidates: context.services.candidates,
        remote_nodes: context.services.remote_nodes,
        dhcp_leases: context.services.dhcp_leases,
        dsr: Vec::new(),
        egress: Vec::new(),
        dropped_packets: Vec::new(),
        lost_nodes: None,
        load_balancers: Vec::new(),
        raft: None,
        notes: [context.notes, context.services.notes, failures.collect()].concat(),
        problems: context.services.problems,
    }
}

fn kept_connections(
    this_process: &Sender,
    interface: &InterfaceName,
    report: &ElectionReport,
) -> Vec<KeptConnections> {
    let here = report
        .forwarding
        .here
        .iter()
        .map(|(vip, count)| (&this_process.node, Some(vip.ip()), count));
    let elsewhere = report.forwarding.elsewhere.iter().map(|(node, count)| (node, None, count));
    let all = here.chain(elsewhere).map(|(node, address, count)| KeptConnections {
        node: node.0.clone(),
        interface: interface.0.clone(),
        address,
        connections: *count,
    });
    all.collect()
}

fn group_status(
    group: &GroupReport,
    now: Time,
    interface: &InterfaceName,
    report: &ElectionReport,
    context: &StatusContext,
) -> VipGroupStatus {
    let installed_vips = context.installed_vips.get(interface);
    let address = |vip: &Vip| {
        let services = context.services.by_vip.get(vip).into_iter().flatten();
        AddressStatus {
            address: vip.ip(),
            services: services.map(ToString::to_string).collect(),
            here: installed_vips.is_some_and(|installed| installed.contains(vip)),
        }
    };
    let owner = group.owner.as_ref();
    let silent = report.members.iter().filter(|member| member.silent).map(|member| &member.sender);
    VipGroupStatus {
        group: group.name.0.clone(),
        name: None,
        interface: interface.0.clone(),
        role: group.role,
        routed: group.routed,
        addresses: group.vips.iter().map(address).collect(),
        owner: owner.map(|sender| sender.node.0.clone()),
        ours: group.ours,
        owner_silent: owner.is_some_and(|owner| silent.into_iter().any(|sender| sender == owner)),
        since_seconds: group.since.map(|since| now.since(since).as_secs_f64()),
        cause: group.reason.as_ref().map(TakeoverReason::label).map(str::to_owned),
        why: group.reason.as_ref().map(TakeoverReason::to_string),
        next: group.next_owner.as_ref().map(|sender| sender.node.0.clone()),
        next_health: group.next_health.map(|health| group.role.health_word(health).to_owned()),
        no_next: group.no_successor.map(|reason| reason.label().to_owned()),
        epoch: group.epoch.0,
    }
}

fn member_status(member: &MemberReport, now: Time, interface: &InterfaceName) -> MemberStatus {
    MemberStatus {
        node: member.sender.node.0.clone(),
        instance: member.sender.instance.clone(),
        interface: interface.0.clone(),
        heard_seconds: now.since(member.last_hello_at).as_secs_f64(),
        interval_seconds: member.interval.as_secs_f64(),
        health: member.health.to_string(),
        owned: member.owned_count,
        silent: member.silent,
        loss_percent: member.loss_percent,
    }
}
