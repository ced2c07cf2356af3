//! Judges what `kube-vip doctor` has seen: facts about this node, its segments and its cluster in, findings out. Each
//! finding says what is wrong, its effect, and what to do.

mod bgp;
mod cloud;
mod cluster;
mod dsr;
mod egress;
mod host;
mod kernel;
mod lost_nodes;
mod other_programs;
mod process;
mod reported;
mod routes;
mod segment;

pub use bgp::BgpSessionFacts;

use crate::cloud::Observation;
use crate::kernel_features::KernelFeature;
use crate::model::config::Config;
use crate::model::hello::Sender;
use crate::model::interface::InterfaceName;
use crate::planner::{Plan, Planner, plan};
use serde::Serialize;
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use types::address::{MacAddress, Vip};
use types::cloud_request::Failure;
use types::kubernetes::NodeName;
use types::node_status::Status;

/// What was seen.
#[derive(Debug)]
pub struct Facts {
    /// The settings, as `kube-vip manager` uses them.
    pub config: Config,
    /// Warnings about settings.
    pub setting_warnings: Vec<String>,
    /// Name of this node and instance in hellos.
    pub sender: Sender,
    /// Whether hellos are sent; without them the Lease decides.
    pub hellos: bool,
    /// UDP port of hellos.
    pub hello_port: u16,
    /// The cluster and the interfaces of this host, as the planner of a running process would know them.
    pub planner: Planner,
    /// Objects of the cluster that could not be listed.
    pub unread_lists: Vec<&'static str>,
    /// The cluster is large, and the planner knows only this Node and some others.
    pub has_unread_nodes: bool,
    /// In such a cluster, the nodes that answer for an address and were found not to be among its Nodes.
    pub foreign_nodes: BTreeSet<NodeName>,
    /// Capabilities of this process; `None` if they cannot be read.
    pub capabilities: Option<Capabilities>,
    /// Kernel parameters.
    pub sysctls: Sysctls,
    /// What these settings use and the kernel lacks; `None` if it did not answer in time.
    pub missing_features: Option<Vec<KernelFeature>>,
    /// The process on this host.
    pub process: ProcessState,
    /// Its status, if it answers.
    pub status: Option<Status>,
    /// The BGP sessions of the running process.
    pub bgp_sessions: Vec<BgpSessionFacts>,
    /// The API server; `None` outside a cluster.
    pub api: Option<ApiFacts>,
    /// What was heard on each interface.
    pub segments: BTreeMap<InterfaceName, SegmentFacts>,
    /// Other programs on this host that announce addresses.
    pub programs: BTreeSet<String>,
    /// What the API of the cloud said; `None` if none is configured.
    pub cloud: Option<CloudFacts>,
}

/// What the API of a cloud said.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CloudFacts {
    /// Why it cannot be used, such as a rejected key or a server that is not found.
    pub error: Option<String>,
    /// What it says about each address that was asked for.
    pub addresses: BTreeMap<Vip, Result<Observation, String>>,
    /// The look that failed for a reason that is not its address. No more were sent.
    pub failed_look: Option<Failure>,
    /// Whether any request was sent.
    pub was_asked: bool,
    /// Number of addresses for which the time did not suffice.
    pub unchecked: usize,
}

/// Capabilities that announcing needs (capabilities(7)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    /// `CAP_NET_ADMIN`: addresses, routes, nftables.
    pub net_admin: bool,
    /// `CAP_NET_RAW`: ARP, NDP and hellos.
    pub net_raw: bool,
}

impl Capabilities {
    /// Reads the set `CapEff` of `/proc/self/status`.
    #[must_use]
    pub fn parse(status: &str) -> Option<Self> {
        let set = status.lines().find_map(|line| line.strip_prefix("CapEff:"))?;
        let set = u64::from_str_radix(set.trim(), 16).ok()?;
        // CAP_NET_ADMIN is 12 and CAP_NET_RAW 13 (linux/capability.h).
        Some(Self { net_admin: set & (1 << 12) != 0, net_raw: set & (1 << 13) != 0 })
    }
}

/// Kernel parameters below `/proc/sys/net`, such as `ipv4/conf/eth0/arp_ignore`; those that could not be read are missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sysctls(pub BTreeMap<String, i64>);

impl Sysctls {
    /// Parameters that are read for an interface, and for `all`.
    pub const INTERFACE_SYSCTLS: [&'static str; 7] = [
        "ipv4/conf/{}/arp_announce",
        "ipv4/conf/{}/arp_ignore",
        "ipv4/conf/{}/forwarding",
        "ipv4/conf/{}/rp_filter",
        "ipv6/conf/{}/accept_ra",
        "ipv6/conf/{}/disable_ipv6",
        "ipv6/conf/{}/forwarding",
    ];

    fn get(&self, family: &str, interface: &str, name: &str) -> Option<i64> {
        self.0.get(&format!("{family}/conf/{interface}/{name}")).copied()
    }

    /// Returns the name of a parameter of `interface` as sysctl(8) takes it: the dot in the name of
    /// a VLAN becomes a slash.
    fn name(family: &str, interface: &InterfaceName, name: &str) -> String {
        format!("net.{family}.conf.{}.{name}", interface.0.replace('.', "/"))
    }

    /// Returns the IPv4 parameter that applies to `interface`: the higher one of its own and that of `all`.
    fn ipv4_maximum(&self, interface: &InterfaceName, name: &str) -> Option<i64> {
        self.get("ipv4", "all", name).max(self.get("ipv4", &interface.0, name))
    }
}

/// The kube-vip process on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessState {
    /// It answers, and is ready.
    Ready,
    /// It runs and cannot be asked, because `prometheus_server` is empty.
    NotAsked,
    /// It answers, and says why it is not ready.
    NotReady(String),
    /// It runs and does not answer; the reason.
    Silent(String),
    /// Another node or instance answers at the address of metrics; its name, and that address.
    Other(String, SocketAddr),
    /// None runs.
    NotRunning,
}

/// What the API server said.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiFacts {
    /// Why it cannot be used.
    pub error: Option<String>,
    /// Rights that the manifests grant and this identity does not have.
    pub denied: BTreeSet<Permission>,
    /// The cluster has MetalLB's API.
    pub has_metallb: bool,
    /// This Node is cordoned.
    pub is_cordoned: bool,
    /// Addresses that this Node names as its own, each with the field or annotation.
    pub node_addresses: BTreeMap<IpAddr, String>,
}

/// Right to use a resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// API group; empty for the core group.
    pub group: String,
    /// Resource with its subresource, such as `services/status`.
    pub resource: String,
    /// Verb, such as `patch`.
    pub verb: String,
    /// Namespace; `None` for the whole cluster.
    pub namespace: Option<String>,
    /// Name of the object; `None` for all.
    pub name: Option<String>,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        self.name.iter().try_for_each(|name| write!(f, " {name}"))?;
        self.namespace.as_ref().map_or(Ok(()), |namespace| write!(f, " in {namespace}"))
    }
}

/// What was heard on an interface within some seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SegmentFacts {
    /// Why nothing could be heard.
    pub error: Option<String>,
    /// Processes that sent hellos, with the hardware addresses that they answer from.
    pub members: BTreeMap<Sender, BTreeSet<MacAddress>>,
    /// Hosts whose hellos were refused, with the reason.
    pub refused: BTreeMap<MacAddress, String>,
    /// Addresses that were asked for.
    pub probed: BTreeSet<Vip>,
    /// Hardware addresses that answered for each.
    pub answers: BTreeMap<IpAddr, BTreeSet<MacAddress>>,
}

/// Severity of a finding, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Keeps an address from answering, for all clients or for some.
    Fails,
    /// May do so, or makes a failover slower.
    Warning,
    /// Was checked and is as it should be.
    Ok,
}

/// Result of one check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// Severity.
    pub level: Level,
    /// Name of the check; the same in all versions.
    pub check: &'static str,
    /// What was found.
    pub message: String,
    /// What follows from it; empty if nothing is wrong.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub effect: String,
    /// What to do; empty if nothing is wrong.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
    /// The VIPs that a fault is about, by which `kubectl vip explain` selects the findings of a Service.
    pub addresses: Vec<IpAddr>,
}

impl Finding {
    fn ok(check: &'static str, message: impl Into<String>) -> Self {
        let (effect, remedy) = (String::new(), String::new());
        Self {
            level: Level::Ok,
            check,
            message: message.into(),
            effect,
            remedy,
            addresses: Vec::new(),
        }
    }

    fn fails(
        check: &'static str,
        message: impl Into<String>,
        effect: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        let (message, effect, remedy) = (message.into(), effect.into(), remedy.into());
        Self { level: Level::Fails, check, message, effect, remedy, addresses: Vec::new() }
    }

    fn warning(
        check: &'static str,
        message: impl Into<String>,
        effect: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { level: Level::Warning, ..Self::fails(check, message, effect, remedy) }
    }

    fn about(self, vips: &[impl Borrow<Vip>]) -> Self {
        Self { addresses: vips.iter().map(|vip| vip.borrow().ip()).collect(), ..self }
    }
}

/// Returns all findings, the worst first.
#[must_use]
pub fn diagnose(facts: &Facts) -> Vec<Finding> {
    let plan = plan(facts.planner.state(), &facts.config);
    let candidates = cluster::candidates(facts);
    let mut findings = host::findings(facts, &plan, &candidates);
    findings.extend(kernel::findings(facts));
    findings.extend(cloud::findings(facts));
    findings.extend(process::findings(facts));
    findings.extend(reported::findings(facts));
    findings.extend(dsr::findings(facts));
    findings.extend(egress::findings(facts));
    findings.extend(lost_nodes::findings(facts));
    findings.extend(facts.api.iter().flat_map(|api| cluster::findings(facts, api, &candidates)));
    findings.extend(other_programs::findings(facts, &plan));
    findings.extend(segment::findings(facts, &plan, &candidates));
    findings.sort_by_key(|finding| finding.level);
    findings
}

/// What a process says of itself.
#[derive(Debug)]
pub struct RunningProcess {
    /// Whether it is ready.
    pub state: ProcessState,
    /// Its instance name.
    pub instance: String,
    /// Its status, unless it is silent.
    pub status: Option<Status>,
    /// Its BGP sessions.
    pub bgp_sessions: Vec<BgpSessionFacts>,
}

/// Returns the findings about `processes` whose settings are unknown, the worst first.
#[must_use]
pub fn diagnose_running(processes: &[RunningProcess]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for RunningProcess { state, instance, status, bgp_sessions } in processes {
        let mut of_process = vec![process::check_process(state, instance)];
        of_process.extend(process::status_findings(status.as_ref(), bgp_sessions));
        of_process.extend(status.iter().flat_map(reported::status_findings));
        if processes.len() > 1 {
            for finding in &mut of_process {
                finding.message = format!("instance {instance}: {}", finding.message);
            }
        }
        findings.extend(of_process);
    }
    findings.push(Finding::ok(
        "settings",
        "without settings, only the running process was checked; with its flags, doctor also checks the node, the segment and the cluster",
    ));
    findings.sort_by_key(|finding| finding.level);
    findings
}

/// Returns the addresses that the plan announces on each interface by ARP and NDP.
#[must_use]
pub fn announced_vips(plan: &Plan) -> BTreeMap<&InterfaceName, BTreeSet<Vip>> {
    let vips = plan.election.vip_groups.iter().map(|(interface, groups)| {
        (interface, groups.values().flat_map(|group| group.l2_vips()).copied().collect())
    });
    vips.collect()
}

#[cfg(test)]
mod tests;
