//! The chain of a Service: each thing that has to be right before a client gets an answer.
//!
//! A link has up to three sources: the objects of the cluster, what the nodes answer, and the
//! condition of the Service. The first two also work for the original kube-vip, and where no program may write.

mod allocation;
mod announcement;
mod port_filter;

use crate::facts::Facts;
use crate::facts::answers::{BgpStatus, NodeStatus};
use crate::facts::service::ServiceFacts;
use crate::output::Level;
use cloud_provider::commands::installation::pods::Workload;
use ipam::report::pools_report::WaitingService;
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use types::address::Vip;
use types::node_status::ServiceStatus;
use types::node_status::problem::ServiceCause;
use types::placement::settings::ServiceSettings;
use types::placement::{Placement, place};
use types::pools::Pool;
use types::ready::Ready;
use types::reason::Reason;
use types::renumbering::with_command;
use types::text::short_list;

/// The links, in the order of the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LinkName {
    Service,
    Pool,
    Address,
    Candidates,
    Owner,
    Routes,
    Endpoints,
    Status,
}

impl LinkName {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::Pool => "pool",
            Self::Address => "address",
            Self::Candidates => "candidates",
            Self::Owner => "owner",
            Self::Routes => "routes",
            Self::Endpoints => "endpoints",
            Self::Status => "status",
        }
    }

    /// Returns the link that the reason of a Warning Event is about.
    const fn of_reason(reason: Reason) -> Self {
        match reason {
            Reason::UnknownAnnotation
            | Reason::LimitExceeded
            | Reason::TooManySourceRanges
            | Reason::InterfaceInvalid => Self::Service,
            Reason::NoPool
            | Reason::UnknownPool
            | Reason::PoolEmpty
            | Reason::PoolSyntax
            | Reason::FamilyUnavailable
            | Reason::DualStackPoolMissing
            | Reason::Exhausted
            | Reason::OutsidePool => Self::Pool,
            Reason::StaticInvalid
            | Reason::StaticConflict
            | Reason::NotAllowed
            | Reason::CloudRequestFailed
            | Reason::RequestNotMet
            | Reason::AddressReplaced
            | Reason::ExternalIPsUnsafe
            | Reason::AddressConflict
            | Reason::AddressInvalid
            | Reason::AddressTaken
            | Reason::AddressShared
            | Reason::AwaitsDHCP
            | Reason::DHCPRefused
            | Reason::NameNotResolved => Self::Address,
            Reason::NodeUnknown | Reason::InterfaceIgnored | Reason::NoNodes => Self::Candidates,
            Reason::OutsideSubnets
            | Reason::PrefixDeprecated
            | Reason::OwnerLacksSubnet
            | Reason::NoDefaultRoute
            | Reason::NoBGPPeer
            | Reason::RouteIgnored
            | Reason::NoCommonNode
            | Reason::GatewayNotUsed
            | Reason::CloudAssignmentFailed
            | Reason::NetworkSetupFailed => Self::Routes,
            Reason::ConnectionRefused | Reason::NoEndpoints => Self::Endpoints,
            // NoAddress, NotAnnounced, NoAnnouncer and AnnouncerStopped have many causes. At the
            // end of the chain they leave the first place to the link that knows which.
            Reason::UpdateRejected
            | Reason::UpdateTimedOut
            | Reason::UpdateUndone
            | Reason::NoAnnouncer
            | Reason::AnnouncerStopped
            | Reason::NoAddress
            | Reason::NotAnnounced
            | Reason::DSRUnavailable
            | Reason::EgressUnavailable
            | Reason::EgressNetworkUnknown
            | Reason::EgressPortsExhausted
            | Reason::StatusRejected
            | Reason::LeaseNameIgnored
            | Reason::PortMappingIgnored
            | Reason::PortMappingFailed
            | Reason::FeatureUnsupported
            | Reason::ConnectionsNotKept
            | Reason::EgressNeedsRoute
            | Reason::WrongType
            | Reason::WrongClass
            | Reason::WrongNamespace
            | Reason::Ignored
            | Reason::Deleting
            | Reason::NoProvider
            | Reason::MissingRights
            | Reason::Pending
            | Reason::NoOwner
            | Reason::OwnerLost
            | Reason::NotInStatus
            | Reason::AddressAllocated
            | Reason::AddressMoved
            | Reason::VIPUsedAsNodeAddress
            | Reason::ForeignControlPlaneAddress
            | Reason::NodeAvoided
            | Reason::NoHellos
            | Reason::TenantsNotIsolated
            | Reason::PacketLoss
            | Reason::BGPPeerUnusable
            | Reason::BGPSessionEstablished
            | Reason::BGPSessionEnded
            | Reason::BGPSessionFailed
            | Reason::BGPSessionWithoutGrace
            | Reason::BGPRoutesUntold
            | Reason::BGPRoutesUncounted
            | Reason::BGPRoutesMalformed
            | Reason::PoolsAccepted
            | Reason::InvalidPool
            | Reason::InvalidOption
            | Reason::UnknownPeer
            | Reason::UnknownKey => Self::Status,
        }
    }

    /// Returns the link and the reason for a `cause` in `/status`.
    fn of_cause(cause: ServiceCause) -> (Self, Reason) {
        match cause {
            ServiceCause::Class => (Self::Service, Reason::WrongClass),
            ServiceCause::Ignored | ServiceCause::Deleting => (Self::Service, Reason::Ignored),
            ServiceCause::LimitExceeded => (Self::Service, Reason::LimitExceeded),
            ServiceCause::InterfaceInvalid => (Self::Service, Reason::InterfaceInvalid),
            ServiceCause::AddressInvalid => (Self::Address, Reason::AddressInvalid),
            ServiceCause::AddressTaken => (Self::Address, Reason::AddressTaken),
            ServiceCause::NotAllowed => (Self::Address, Reason::NotAllowed),
            ServiceCause::NoEndpoints => (Self::Endpoints, Reason::NoEndpoints),
            ServiceCause::Interface
            | ServiceCause::NoCandidate
            | ServiceCause::PoolUnknown
            | ServiceCause::ModeUnsupported
            | ServiceCause::NotReady
            | ServiceCause::Starting => (Self::Candidates, Reason::NotAnnounced),
            ServiceCause::NoAddress
            | ServiceCause::Dhcp
            | ServiceCause::NameNotResolved
            | ServiceCause::Unknown => (Self::Address, Reason::NoAddress),
        }
    }
}

/// One link of a chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Link {
    pub(crate) level: Level,
    /// The name of a [`Reason`], or of one that only a later version has. `None` if nothing is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// What was found, and if it is wrong what to do.
    pub(crate) message: String,
    /// What other sources say.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) details: Vec<String>,
}

impl Link {
    pub(crate) fn new(
        level: Level,
        reason: impl Into<Option<Reason>>,
        message: impl Into<String>,
    ) -> Self {
        Self {
            level,
            reason: reason.into().as_ref().map(Reason::to_string),
            message: message.into(),
            details: Vec::new(),
        }
    }

    pub(crate) fn is(&self, reason: Reason) -> bool {
        self.reason.as_deref() == Some(reason.as_str())
    }

    fn ok(message: impl Into<String>) -> Self {
        Self::new(Level::Ok, None, message)
    }

    fn skipped(message: impl Into<String>) -> Self {
        Self::new(Level::Skipped, None, message)
    }

    fn unknown(message: impl Into<String>) -> Self {
        Self::new(Level::Unknown, None, message)
    }

    fn fails(reason: Reason, message: impl Into<String>) -> Self {
        Self::new(Level::Fails, reason, message)
    }

    /// Adds a problem from another source. The worse one comes first.
    fn add(&mut self, mut other: Self) {
        if other.level > self.level {
            std::mem::swap(self, &mut other);
        }
        let says_more = other.level == self.level && other.message.contains(&self.message);
        // Each program words an invalid address in its own way.
        let is_invalid =
            |link: &Self| link.is(Reason::AddressInvalid) || link.is(Reason::StaticInvalid);
        let is_known = (is_invalid(self) && is_invalid(&other))
            || [&self.message]
                .into_iter()
                .chain(&self.details)
                .any(|known| known.contains(&other.message));
        if says_more {
            self.message = other.message;
        } else if other.level.is_wrong() && !is_known {
            self.details.push(other.message);
        }
        self.details.append(&mut other.details);
    }
}

/// The chain of one Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Chain {
    pub(crate) addresses: Vec<IpAddr>,
    /// The key of the pool of its first address.
    pub(crate) pool: Option<String>,
    /// `None` also where all nodes announce it.
    pub(crate) owner: Option<String>,
    /// It is left to another program on purpose, or is being deleted.
    pub(crate) is_left_alone: bool,
    pub(crate) links: BTreeMap<LinkName, Link>,
}

impl Chain {
    /// Returns the first link that fails, else the first with a warning.
    pub(crate) fn first_broken(&self) -> Option<(LinkName, &Link)> {
        let with = |level| self.links.iter().find(|(_, link)| link.level == level);
        let (name, link) = with(Level::Fails).or_else(|| with(Level::Warning))?;
        Some((*name, link))
    }

    pub(crate) fn fails(&self) -> bool {
        self.links.values().any(|link| link.level == Level::Fails)
    }

    pub(crate) fn add(&mut self, name: LinkName, link: Link) {
        match self.links.get_mut(&name) {
            Some(known) => known.add(link),
            None => drop(self.links.insert(name, link)),
        }
    }
}

/// A workload with what all Services need to know of its pods.
struct Health<'a> {
    workload: &'a Workload,
    ready: Vec<&'a str>,
    /// A sentence for each fault of its pods.
    faults: Vec<String>,
}

/// The facts, indexed: a chain costs the same with any number of Services and nodes.
pub(crate) struct Diagnosis<'a> {
    facts: &'a Facts,
    /// Those that serve Services.
    announcers: Vec<(Health<'a>, &'a ServiceSettings)>,
    providers: Vec<Health<'a>>,
    waiting: HashMap<(&'a str, &'a str), &'a WaitingService>,
    /// The answers of those announcers, each with its node.
    statuses: Vec<(&'a str, &'a NodeStatus)>,
    sessions: Vec<(&'a str, &'a BgpStatus)>,
    /// Whether each of them that runs has told its sessions.
    has_all_sessions: bool,
    /// The nodes that have said that they have each address.
    holders: HashMap<IpAddr, Vec<&'a str>>,
    /// The warning of each node that hears no other.
    without_hellos: HashMap<&'a str, String>,
}

/// A Service, with what several links need.
struct Subject<'a> {
    facts: &'a ServiceFacts,
    addresses: Vec<IpAddr>,
    pool: Option<&'a Pool>,
    placement: Placement<'a>,
    /// The announcers that serve it.
    announcers: Vec<&'a (Health<'a>, &'a ServiceSettings)>,
    /// Why the cloud provider gives it no address.
    waiting: Option<&'a WaitingService>,
}

impl Subject<'_> {
    /// Returns the link for a refusal of the cloud provider. A refused edit takes no address away.
    fn refusal_link(&self, mut link: Link) -> Link {
        let published = self.facts.published();
        let has_its_addresses = self.addresses.iter().all(|address| published.contains(address));
        if has_its_addresses && self.facts.service.ready().is_some_and(Ready::is_true) {
            link.level = Level::Warning;
        }
        link
    }

    /// Returns whether the controller of its class chooses its addresses, and writes its status.
    fn is_followed(&self) -> bool {
        self.announcers.iter().any(|(_, settings)| settings.follows(&self.facts.service))
    }
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn new(facts: &'a Facts) -> Self {
        let health = |workload: &'a Workload| {
            let faults = facts.faults_of(workload).into_iter();
            let ready = workload.pods.iter().filter(|pod| facts.fault_of(pod).is_none());
            Health {
                workload,
                ready: ready.map(|pod| pod.place()).collect(),
                faults: faults.map(|(fault, on)| format!("{}: {fault}", short_list(on))).collect(),
            }
        };
        let serving = facts.announcers().filter(|workload| workload.services.is_some());
        let pods = serving.clone().flat_map(|workload| &workload.pods);
        let answers =
            pods.clone().filter_map(|pod| Some((&*pod.node, facts.answers.get(&pod.key)?)));
        let sessions: Vec<_> = answers
            .clone()
            .filter_map(|(node, answer)| Some((node, answer.bgp.as_ref()?)))
            .collect();
        let running = pods.filter(|pod| pod.stopped.is_none() && !facts.is_lost(&pod.node));
        let waiting = facts.pools.report.iter().flat_map(|report| &report.waiting);
        let mut holders: HashMap<IpAddr, Vec<&str>> = HashMap::new();
        for (node, answer) in answers.clone() {
            for address in answer.summary.iter().flat_map(|summary| &summary.addresses) {
                holders.entry(*address).or_default().push(node);
            }
        }
        let without_hellos =
            serving.clone().flat_map(|workload| facts.nodes_without_hellos(workload)).collect();
        Self {
            facts,
            holders,
            without_hellos,
            announcers: serving
                .filter_map(|workload| Some((health(workload), workload.services.as_ref()?)))
                .collect(),
            providers: facts.providers().map(health).collect(),
            waiting: waiting
                .map(|service| ((service.namespace.as_str(), service.name.as_str()), service))
                .collect(),
            statuses: answers
                .filter_map(|(node, answer)| Some((node, answer.status.as_ref()?)))
                .collect(),
            has_all_sessions: !sessions.is_empty() && sessions.len() == running.count(),
            sessions,
        }
    }

    pub(crate) fn chain(&self, service: &ServiceFacts) -> Chain {
        let subject = self.subject(service);
        let mut chain = Chain {
            addresses: subject.addresses.clone(),
            pool: subject.pool.map(|pool| pool.key.clone()),
            owner: None,
            is_left_alone: false,
            links: BTreeMap::new(),
        };
        allocation::add_service(self, &subject, &mut chain);
        // The other links would describe what is not meant to happen.
        if chain.fails() {
            return chain;
        }
        allocation::add_pool(self, &subject, &mut chain);
        allocation::add_address(self, &subject, &mut chain);
        announcement::add_candidates(self, &subject, &mut chain);
        // Before the owner: a Service without endpoints rightly has none.
        announcement::add_endpoints(self, &subject, &mut chain);
        if let Some(refusal) = self.refusal_of_nodes(&subject) {
            let (name, reason) = LinkName::of_cause(refusal.cause.unwrap_or(ServiceCause::Unknown));
            chain.add(name, Link::fails(reason, refusal.why.clone().unwrap_or_default()));
        }
        add_findings_of_doctor(service, &mut chain);
        let problem = service.service.ready().and_then(link_of_condition);
        let (early, late) = match problem {
            // Where endpoints cannot be read, the owner or the routes would be blamed for their lack.
            Some((name, link)) if name < LinkName::Owner || name == LinkName::Endpoints => {
                (Some((name, link)), None)
            }
            other => (None, other),
        };
        early.into_iter().for_each(|(name, link)| chain.add(name, link));
        announcement::add_owner(self, &subject, &mut chain);
        announcement::add_routes(self, &subject, &mut chain);
        announcement::add_status(&subject, &mut chain);
        late.into_iter().for_each(|(name, link)| chain.add(name, link));
        port_filter::add_dropped_packets(self, &subject, &mut chain);
        chain
    }

    fn subject(&'a self, facts: &'a ServiceFacts) -> Subject<'a> {
        let service = &facts.service;
        let announcers: Vec<_> =
            self.announcers.iter().filter(|(_, settings)| settings.serves(service)).collect();
        let mut addresses = facts.addresses();
        // With these settings kube-vip announces the addresses that another controller writes into the
        // status.
        if addresses.is_empty() && announcers.iter().any(|(_, settings)| settings.leaves_status)
            || announcers.iter().any(|(_, settings)| settings.follows(service))
        {
            addresses = facts.published();
        }
        let pools = &self.facts.pools.pools;
        let known = &self.facts.pools.known;
        let vips: Vec<Vip> = addresses.iter().copied().flat_map(Vip::new).collect();
        let by_settings = announcers
            .iter()
            .map(|(_, settings)| settings.modes)
            .max_by_key(|modes| modes.bgp)
            .unwrap_or_default();
        // Running nodes may still have a pool that is gone or invalid. They report an obstacle themselves.
        let placement = place(service, &vips, known, by_settings)
            .unwrap_or(Placement { pool: None, by_settings });
        let pool = vips.first().and_then(|vip| match known.name_of(*vip) {
            Some(name) => pools.named(name)?.as_ref().ok(),
            None => pools.containing(*vip).next(),
        });
        let pool = match service.node_pool() {
            Some(record) => pools.named(&record.pool).and_then(|pool| pool.as_ref().ok()),
            None => pool,
        };
        let waiting = self.waiting.get(&(&*service.key.namespace, &*service.key.name)).copied();
        // Without a provider nobody refuses an address that the user has chosen.
        let waiting = waiting.filter(|_| addresses.is_empty() || self.has_provider());
        Subject { facts, addresses, pool, placement, announcers, waiting }
    }

    /// Returns whether a cloud provider is installed, or may be.
    fn has_provider(&self) -> bool {
        let Facts { provider, workloads, .. } = self.facts;
        let is_seen = provider.workload.is_some() || provider.leader.is_some();
        is_seen || workloads.is_none() || !self.providers.is_empty()
    }

    /// Returns why the nodes do not announce the Service, if all that have answered agree.
    fn refusal_of_nodes(&self, subject: &Subject<'_>) -> Option<&'a ServiceStatus> {
        let service = &subject.facts.service;
        let key = service.key.to_string();
        let reports = self.statuses.iter().filter_map(|(_, status)| status.services.get(&key));
        // What is not a refusal is in the condition, which has its own link.
        if reports.clone().any(|report| !report.is_refused()) {
            return None;
        }
        let works_elsewhere = match subject.facts.service.ready() {
            Some(condition) => condition.is_true(),
            None => service
                .options
                .vip_host
                .as_ref()
                .is_some_and(|owner| self.statuses.iter().all(|(node, _)| node != owner)),
        };
        let says_something =
            |report: &&ServiceStatus| match report.cause.unwrap_or(ServiceCause::Unknown) {
                // These causes may apply only to the node that was asked, or to one of several DaemonSets.
                ServiceCause::Interface
                | ServiceCause::Starting
                | ServiceCause::AddressTaken
                | ServiceCause::Class => !works_elsewhere,
                // Earlier links of the chain explain these causes in more detail.
                ServiceCause::NoAddress | ServiceCause::Ignored => false,
                _ => true,
            };
        reports
            .filter(says_something)
            .min_by_key(|report| report.cause == Some(ServiceCause::Class))
    }
}

fn link_of_condition(ready: &Ready) -> Option<(LinkName, Link)> {
    let problem = ready.problem()?;
    let level = if ready.is_true() { Level::Warning } else { Level::Fails };
    let reason = problem.known_reason();
    let name = reason.map_or(LinkName::Status, LinkName::of_reason);
    Some((
        name,
        Link { reason: Some(problem.reason.clone()), ..Link::new(level, None, problem.text()) },
    ))
}

/// Adds what only `kube-vip doctor` knows: a missing route, who else has the address, and a foreign subnet if there is no condition.
fn add_findings_of_doctor(service: &ServiceFacts, chain: &mut Chain) {
    for finding in &service.findings {
        let level = if finding.level == "fails" { Level::Fails } else { Level::Warning };
        let (name, reason) = match finding.check.as_str() {
            "subnet" => (LinkName::Routes, Reason::OutsideSubnets),
            "prefix" => (LinkName::Routes, Reason::PrefixDeprecated),
            "defaultRoute" => (LinkName::Routes, Reason::NoDefaultRoute),
            "conflict" => (LinkName::Address, Reason::AddressConflict),
            _ => (LinkName::Routes, Reason::NotAnnounced),
        };
        let mut message = format!("{}: {}", finding.message, finding.remedy);
        // A condition has the command already.
        let has_condition = chain.links.get(&name).is_some_and(|link| link.is(reason));
        if reason == Reason::OutsideSubnets && !has_condition {
            message = with_command(&message, &service.service, None);
        }
        chain.add(name, Link::new(level, reason, message));
    }
}
