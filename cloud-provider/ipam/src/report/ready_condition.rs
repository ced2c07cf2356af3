//! The provider's part of the condition `kube-vip.io/Ready`: its refusals, and that no node does anything. Whatever a node knows
//! takes precedence. For a Service with the addresses of nodes the provider alone writes it, together with them.

use crate::decide::control_plane_address::awaits_control_plane_address;
use crate::decide::node_addresses::{NodeStatus, node_status};
use crate::state::IpamState;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::kubernetes::{Ingress, ResourceVersion, Service, ServiceKey, ServiceType};
use types::ready::{Problem, Ready};
use types::reason::Reason;
use types::state_machine::Time;
use types::status_conditions::StatusConditions;

/// Name of the Lease that a node renews while any announces Services, unless `svc_leasename` is set.
pub const SERVICES_LEASE: &str = "plndr-svcs-lock";
/// Time between two reads of that Lease.
pub const LEASE_READ_INTERVAL: Duration = Duration::from_secs(20);
/// Reads in a row without a renewal after which no node seems to run. A restart of the only one is shorter.
const MAX_UNRENEWED_READS: u32 = 3;
/// Time that nodes get for a Service. They report their own reasons after ten seconds.
const NODE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time that they get to give a Service the control-plane address, before its refusal is reported.
const CONTROL_PLANE_TIMEOUT: Duration = Duration::from_secs(3);
/// Nodes that have written another status within this time may only be busy.
const BUSY_TIME: Duration = Duration::from_secs(3);
/// Limit of the further wait for busy nodes.
const BUSY_TIMEOUT: Duration = Duration::from_secs(285);

/// New conditions of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadyWrite {
    /// The resourceVersion that they were decided for.
    pub version: ResourceVersion,
    /// The whole list.
    pub conditions: StatusConditions,
    /// New value of `status.loadBalancer.ingress`; `None`: unchanged.
    pub ingress: Option<Vec<Ingress>>,
}

/// What the Lease for Services says of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Announcers {
    /// It was not seen to be renewed. It may be left from an installation that now uses another name.
    #[default]
    Unknown,
    Running,
    Stopped,
}

/// The condition that a Service should have.
struct Wanted {
    /// `None`: it should have none.
    ready: Option<Ready>,
    /// A node will probably write it first.
    waits_for_nodes: bool,
}

/// Decides the conditions that the provider writes.
#[derive(Debug, Default)]
pub struct ReadyConditions {
    announcers: Announcers,
    lease_version: Option<String>,
    unrenewed_reads: u32,
    /// Until when each Service waits for the nodes or its pods. It is overdue if it is not in `queue`.
    waiting_until: BTreeMap<ServiceKey, Time>,
    queue: BTreeSet<(Time, ServiceKey)>,
    /// For Services whose address write is rejected, the first such error. Each write of the condition
    /// leads to another attempt, so a text that varies must not lead to another write.
    rejections: BTreeMap<ServiceKey, Ready>,
    node_writes: u64,
    last_node_write_at: Option<Time>,
}

impl ReadyConditions {
    /// Takes note of a Service that was planned again, or deleted.
    pub fn update(&mut self, ipam: &IpamState, key: &ServiceKey, now: Time) {
        if !ipam.plan.writes.contains_key(key) {
            self.rejections.remove(key);
        }
        match self.waiting_time(ipam, key) {
            None => {
                if let Some(until) = self.waiting_until.remove(key) {
                    self.queue.remove(&(until, key.clone()));
                }
            }
            Some(time) if !self.waiting_until.contains_key(key) => {
                self.waiting_until.insert(key.clone(), now + time);
                self.queue.insert((now + time, key.clone()));
            }
            Some(_) => {}
        }
    }

    /// Returns how long the problem of the Service `key` is not reported; `None` if it has none that may pass.
    fn waiting_time(&self, ipam: &IpamState, key: &ServiceKey) -> Option<Duration> {
        if let Some(status) = node_status(ipam, &ipam.services.get(key)?.service) {
            return status.ready?.problem().map(|_| NODE_TIMEOUT);
        }
        let (service, wanted) = self.wanted(ipam, key)?;
        if !wanted.waits_for_nodes || service.ready() == wanted.ready.as_ref() {
            return None;
        }
        Some(if awaits_control_plane_address(ipam, key) {
            CONTROL_PLANE_TIMEOUT
        } else {
            NODE_TIMEOUT
        })
    }

    fn is_waiting(&self, key: &ServiceKey) -> bool {
        self.waiting_until.get(key).is_some_and(|until| self.queue.contains(&(*until, key.clone())))
    }

    /// Returns whether the refusal of the Service `key` gets no Event yet, because a node may end it.
    #[must_use]
    pub fn holds_back_refusal(&self, ipam: &IpamState, key: &ServiceKey) -> bool {
        self.is_waiting(key) && awaits_control_plane_address(ipam, key)
    }

    /// Takes note that the API server rejects the planned write of the Service `key`.
    pub fn observe_rejection(&mut self, key: &ServiceKey, reason: Reason, message: &str) {
        self.rejections.entry(key.clone()).or_insert_with(|| Ready::from_provider(reason, message));
    }

    /// Returns whether the Service `key` still needs a write, and one was rejected.
    #[must_use]
    pub fn is_rejected(&self, key: &ServiceKey) -> bool {
        self.rejections.contains_key(key)
    }

    /// Takes note of what nodes have written. Returns whether that affects all Services.
    pub fn observe_nodes(&mut self, ipam: &IpamState, now: Time) -> bool {
        if ipam.node_writes == self.node_writes {
            return false;
        }
        self.node_writes = ipam.node_writes;
        self.last_node_write_at = Some(now);
        // They run after all, perhaps with another Lease.
        self.announcers == Announcers::Stopped && self.set_announcers(Announcers::Unknown)
    }

    /// Takes note of a read of the Lease; `None` if it has failed. Returns whether that affects all Services.
    pub fn observe_lease(&mut self, version: Option<String>) -> bool {
        // Nodes cannot renew it while the API server is away.
        let Some(version) = version else {
            self.unrenewed_reads = 0;
            return false;
        };
        let Some(before) = self.lease_version.replace(version) else { return false };
        if self.lease_version.as_ref() != Some(&before) {
            self.unrenewed_reads = 0;
            return self.set_announcers(Announcers::Running);
        }
        self.unrenewed_reads = self.unrenewed_reads.saturating_add(1);
        self.announcers == Announcers::Running
            && self.unrenewed_reads >= MAX_UNRENEWED_READS
            && self.set_announcers(Announcers::Stopped)
    }

    /// Returns whether that is a change.
    fn set_announcers(&mut self, announcers: Announcers) -> bool {
        std::mem::replace(&mut self.announcers, announcers) != announcers
    }

    /// Returns when [`Self::pop_overdue`] has a Service.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Time> {
        let (until, _) = self.queue.first()?;
        let busy_until = self.last_node_write_at.map_or(Time::START, |time| time + BUSY_TIME);
        Some((*until).max(busy_until).min(*until + BUSY_TIMEOUT))
    }

    /// Returns a Service that has waited long enough for the nodes.
    pub fn pop_overdue(&mut self, now: Time) -> Option<ServiceKey> {
        self.next_timeout().filter(|due_at| *due_at <= now)?;
        self.queue.pop_first().map(|(_, key)| key)
    }

    /// Returns the write that the Service `key` needs now.
    #[must_use]
    pub fn write(&self, ipam: &IpamState, key: &ServiceKey) -> Option<ReadyWrite> {
        // Two writes for one version would conflict, and addresses come first.
        if ipam.plan.writes.contains_key(key) && !self.rejections.contains_key(key) {
            return None;
        }
        let service = &ipam.services.get(key)?.service;
        if let Some(status) = node_status(ipam, service) {
            return node_status_write(service, status);
        }
        let (service, ready) = self.due(ipam, key)?;
        if service.has_ready(ready.as_ref()) {
            return None;
        }
        let mut conditions = service.conditions.as_deref().cloned().unwrap_or_default();
        conditions.set_ready(ready);
        Some(ReadyWrite { version: service.version.clone(), conditions, ingress: None })
    }

    /// Returns the Warning for a Service that no node attends to. It does not depend on the right to write the status.
    #[must_use]
    pub fn warning(&self, ipam: &IpamState, key: &ServiceKey) -> Option<Problem> {
        let ready = match node_status(ipam, &ipam.services.get(key)?.service) {
            Some(status) => status.ready.filter(|_| !self.is_waiting(key)),
            None => self.due(ipam, key)?.1,
        };
        let problem = ready?.problem()?.clone();
        let reasons =
            [Reason::NoAnnouncer, Reason::AnnouncerStopped, Reason::NoEndpoints, Reason::NoNodes];
        reasons.contains(&problem.known_reason()?).then_some(problem)
    }

    fn due<'a>(
        &self,
        ipam: &'a IpamState,
        key: &ServiceKey,
    ) -> Option<(&'a Service, Option<Ready>)> {
        let (service, wanted) = self.wanted(ipam, key)?;
        let is_overdue = self.waiting_until.contains_key(key) && !self.is_waiting(key);
        if wanted.waits_for_nodes && !is_overdue && service.ready() != wanted.ready.as_ref() {
            return None;
        }
        Some((service, wanted.ready))
    }

    /// Returns `None` if the condition is left to others.
    fn wanted<'a>(&self, ipam: &'a IpamState, key: &ServiceKey) -> Option<(&'a Service, Wanted)> {
        let service = &ipam.services.get(key)?.service;
        let now = |ready| Some((service, Wanted { ready, waits_for_nodes: false }));
        let later = |ready| Some((service, Wanted { ready, waits_for_nodes: true }));
        let present = service.ready();
        let is_own = present.is_some_and(Ready::is_from_provider);
        if service.deleting {
            return None;
        }
        if !ipam.is_managed(service) {
            // A load balancer of another class may have another provider.
            return if is_own && service.kind == ServiceType::Other { later(None) } else { None };
        }
        if service.ignored {
            return if is_own { later(None) } else { None };
        }
        if !service.ingress.is_empty() {
            // Another program announces what is only allocated.
            let is_announced =
                present.is_some_and(|ready| ready.is_true() && *ready != Ready::Allocated);
            let says_stopped = present
                .and_then(Ready::problem)
                .is_some_and(|problem| problem.is(Reason::AnnouncerStopped));
            return match self.announcers {
                Announcers::Stopped if is_announced => now(Some(announcer_stopped())),
                Announcers::Stopped | Announcers::Unknown if says_stopped => now(present.cloned()),
                // The original kube-vip writes the status, and leaves the condition.
                _ if is_own => later(None),
                _ => None,
            };
        }
        if !is_own && present.is_some_and(|ready| !ready.is_true() && !ready.only_lacks_address()) {
            return None;
        }
        if let Some(refusal) = ipam.plan.refusals.get(key) {
            let ready = Some(Ready::from_provider(refusal.reason, &refusal.message));
            return if awaits_control_plane_address(ipam, key) { later(ready) } else { now(ready) };
        }
        if let Some(rejection) = self.rejections.get(key) {
            return now(Some(rejection.clone()));
        }
        if service.address_sources().is_ok_and(|sources| !sources.is_empty()) {
            return later(Some(no_announcer()));
        }
        if is_own { later(None) } else { None }
    }
}

/// Returns the write that gives `service` the `status`, unless it has that.
fn node_status_write(service: &Service, status: NodeStatus) -> Option<ReadyWrite> {
    let NodeStatus { record, ready } = status;
    if service.node_pool() == record.as_ref() && service.has_ready(ready.as_ref()) {
        return None;
    }
    let ingress = record.as_ref().map(|record| record.ingress.clone()).unwrap_or_default();
    let known = service.conditions.as_deref().cloned().unwrap_or_default();
    // What nodes have recorded was about the addresses that it had before.
    let mut conditions = StatusConditions {
        node_pool: record.map(Box::new),
        ready: known.ready,
        ready_since: known.ready_since,
        others: known.others,
        ..StatusConditions::default()
    };
    conditions.set_ready(ready);
    Some(ReadyWrite { version: service.version.clone(), conditions, ingress: Some(ingress) })
}

fn no_announcer() -> Ready {
    Ready::from_provider(
        Reason::NoAnnouncer,
        "no node has announced it or said why not: check that the pods of kube-vip run, are ready, have their roles and \
         serve its class; \"kubectl vip status\" shows that",
    )
}

fn announcer_stopped() -> Ready {
    let message = format!(
        "kube-vip seems to have stopped on all nodes, because none has renewed the Lease {SERVICES_LEASE} for a minute: \
         check that its pods run and are ready; \"kubectl vip status\" shows that"
    );
    Ready::from_provider(Reason::AnnouncerStopped, &message)
}
