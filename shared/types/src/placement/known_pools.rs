//! What a node knows of the named pools and BGP peers in the ConfigMap.
//!
//! A pool is found by the address, never by what a tenant wrote. The mark of the cloud provider ([`ANNOUNCED_BY_POOL`]) only
//! withholds an address whose pool is not known here, which the default settings could announce on the wrong network.
//! An address that has left its pool is found by the status of its Service.

use crate::address::Vip;
use crate::annotations::ANNOUNCED_BY_POOL;
use crate::kubernetes::{ObjectKey, Service, ServiceKey};
use crate::labels::Selector;
use crate::node_status::problem::NodeProblem;
use crate::placement::kept_addresses::KeptAddresses;
use crate::pools::{
    NAMED_POOL_PREFIX, NamedPeer, ParsePoolsError, PoolAnnouncement, PoolRules, Pools, pool_name,
};
use crate::renumbering::{command_differs, with_command};
use crate::tenants::REQUEST_ANOTHER;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A pool with announcement fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AnnouncedPool {
    /// Its key without `pool-`.
    pub name: String,
    /// Where and how.
    pub announcement: PoolAnnouncement,
    /// Its addresses, without those that it only keeps ([`KnownPools::prefixes_of`]).
    pub prefixes: Vec<IpNet>,
}

/// Why no node announces the addresses of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Obstacle<'a> {
    /// The address is from a pool with announcement fields, which is gone or cannot be read.
    PoolUnknown(Vip),
    /// The `pool` of `vip` is not for the namespace.
    OtherNamespace { vip: Vip, pool: &'a str },
    /// The `pool` of `vip` has announcement fields, and lacks the `other` address.
    SeveralPools { vip: Vip, pool: &'a str, other: Vip },
}

/// The last valid form of such a pool.
#[derive(Debug, Clone)]
struct ValidPool {
    pool: Arc<AnnouncedPool>,
    rules: PoolRules,
}

/// The last answer of the API server about the ConfigMap.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Answer {
    #[default]
    NotYet,
    Forbidden,
    Missing,
    Found,
}

/// The last valid form of each pool and peer.
#[derive(Debug, Clone, Default)]
pub struct KnownPools {
    answer: Answer,
    has_read_a_version: bool,
    /// The last version of the ConfigMap that existed.
    latest: Arc<Pools>,
    /// The last version without an invalid pool.
    last_valid: Arc<Pools>,
    by_name: BTreeMap<String, ValidPool>,
    /// Names of the pools that are invalid in `latest`.
    invalid: Vec<String>,
    peers: BTreeMap<String, NamedPeer>,
    /// Keys of the pools and peers that have been invalid since this process first read the ConfigMap.
    /// Only these make it unready: if a later edit made all nodes unready, the next rollout would
    /// replace them all at once.
    invalid_from_start: BTreeSet<String>,
    kept: KeptAddresses,
    /// Marked addresses whose pool this node has seen lose its fields. They must not go unannounced until the cloud provider
    /// has removed the mark.
    outdated_marks: BTreeMap<ServiceKey, BTreeSet<Vip>>,
}

impl KnownPools {
    /// Returns what a node knows that has read only this version of the ConfigMap.
    #[must_use]
    pub fn from_data(data: &BTreeMap<String, String>) -> Self {
        let mut pools = Self::default();
        pools.update(Some(Arc::new(Pools::parse(data))), std::iter::empty());
        pools
    }

    /// Takes over a new version of the ConfigMap. If it is deleted (`None`), all pools and peers stay.
    pub fn update<'a>(
        &mut self,
        latest: Option<Arc<Pools>>,
        services: impl Iterator<Item = &'a Service> + Clone,
    ) {
        let Some(latest) = latest else {
            self.answer = Answer::Missing;
            return;
        };
        self.outdated_marks = self.marks_outdated_by(&latest, services.clone());
        self.kept = KeptAddresses::default();
        for service in services {
            self.kept.insert(service, &latest);
        }
        self.update_pools(&latest);
        self.update_peers(&latest);
        if latest.faults().next().is_none() {
            self.last_valid = Arc::clone(&latest);
        }
        self.latest = latest;
        self.answer = Answer::Found;
        let mut invalid: BTreeSet<String> =
            self.faults().map(|fault| fault.key().to_owned()).collect();
        if self.has_read_a_version {
            invalid.retain(|key| self.invalid_from_start.contains(key));
        }
        self.invalid_from_start = invalid;
        self.has_read_a_version = true;
    }

    fn marks_outdated_by<'a>(
        &self,
        latest: &Pools,
        services: impl Iterator<Item = &'a Service>,
    ) -> BTreeMap<ServiceKey, BTreeSet<Vip>> {
        let mut outdated: BTreeMap<ServiceKey, BTreeSet<Vip>> = BTreeMap::new();
        for service in services {
            for vip in service.marked_vips() {
                // The mark of an address that is withheld may come from a still newer version.
                if !self.is_withheld(service, vip) && latest.leaves_to_defaults_for(service, vip) {
                    outdated.entry(service.key.clone()).or_default().insert(vip);
                }
            }
        }
        outdated
    }

    fn update_pools(&mut self, latest: &Pools) {
        let mut before = std::mem::take(&mut self.by_name);
        let mut prefixes = latest.named_prefixes();
        self.invalid.clear();
        for (name, parsed) in latest.all_named() {
            let Ok(parsed) = parsed else {
                self.invalid.push(name.to_owned());
                self.by_name.extend(before.remove_entry(name));
                continue;
            };
            let Some(announcement) = parsed.announcement.clone() else { continue };
            let prefixes = prefixes.remove(parsed.key.as_str()).unwrap_or_default();
            let pool = Arc::new(AnnouncedPool { name: name.to_owned(), announcement, prefixes });
            self.by_name.insert(name.to_owned(), ValidPool { pool, rules: parsed.rules.clone() });
        }
    }

    fn update_peers(&mut self, latest: &Pools) {
        let mut before = std::mem::take(&mut self.peers);
        for (name, parsed) in latest.peers() {
            if let Ok(peer) = parsed {
                self.peers.insert(name.to_owned(), peer.clone());
            } else {
                self.peers.extend(before.remove_entry(name));
            }
        }
    }

    /// Notes that RBAC denies access. What was read before stays in use. Returns whether that is new.
    pub fn set_forbidden(&mut self) -> bool {
        if self.has_answer() {
            return false;
        }
        self.answer = Answer::Forbidden;
        true
    }

    /// Takes over the change of a Service from `before` to `after`; `None` if it does not exist.
    pub fn update_service(&mut self, before: Option<&Service>, after: Option<&Service>) {
        if let Some(before) = before {
            // A new mark counts again.
            if before.pool_mark() != after.and_then(Service::pool_mark) {
                self.outdated_marks.remove(&before.key);
            }
            self.kept.remove(before);
        }
        if let Some(after) = after {
            self.kept.insert(after, &self.latest);
        }
    }

    /// Returns the pool of `vip`, if that has announcement fields.
    #[must_use]
    pub fn of(&self, vip: Vip) -> Option<&Arc<AnnouncedPool>> {
        self.valid_pool_of(vip).map(|valid| &valid.pool)
    }

    fn valid_pool_of(&self, vip: Vip) -> Option<&ValidPool> {
        if let Some(name) = self.kept.pool_of(vip) {
            return self.by_name.get(name);
        }
        // A valid pool wins over the earlier form of an invalid one.
        if let Some(Ok(pool)) = self.latest.named_covering(vip) {
            return self.by_name.get(pool.name()?);
        }
        let mut earlier = self.invalid.iter().filter_map(|name| self.by_name.get(name));
        earlier.find(|valid| valid.pool.prefixes.iter().any(|prefix| prefix.contains(&vip.ip())))
    }

    /// Returns the last version of the ConfigMap that existed; one without pools if none was read.
    #[must_use]
    pub fn latest(&self) -> &Pools {
        &self.latest
    }

    /// Returns `message` about a dead address of `service`, and the command that gives it another.
    #[must_use]
    pub fn with_command(&self, message: &str, service: &Service) -> String {
        with_command(message, service, Some(&self.latest))
    }

    /// Returns whether `vip` is in a pool for `service`. A typing error in a pool changes nothing.
    pub fn admits_address(&self, service: &Service, vip: Vip) -> bool {
        let before_the_error = || self.last_valid.admits_address(service, vip);
        self.latest.admits_address(service, vip).or_else(before_the_error).unwrap_or(false)
    }

    /// Returns the name of the named pool of `vip`, whatever fields it has.
    #[must_use]
    pub fn name_of(&self, vip: Vip) -> Option<&str> {
        if let Some(pool) = self.of(vip) {
            return Some(pool.name.as_str());
        }
        match self.latest.named_covering(vip)? {
            Ok(pool) => pool.name(),
            Err(error) => pool_name(error.key()),
        }
    }

    /// Returns the pools with announcement fields, ordered by name.
    pub fn announced(&self) -> impl Iterator<Item = &Arc<AnnouncedPool>> {
        self.by_name.values().map(|valid| &valid.pool)
    }

    /// Returns all addresses that `pool` announces: its own, and those that it keeps.
    #[must_use]
    pub fn prefixes_of(&self, pool: &AnnouncedPool) -> Vec<IpNet> {
        let mut kept: Vec<IpNet> =
            self.kept.of_pool(&pool.name).map(|vip| vip.ip().into()).collect();
        kept.retain(|address| !pool.prefixes.iter().any(|prefix| prefix.contains(address)));
        let mut prefixes = pool.prefixes.clone();
        prefixes.extend(IpNet::aggregate(&kept));
        prefixes
    }

    /// Returns the errors of the invalid named pools and peers.
    pub fn faults(&self) -> impl Iterator<Item = &ParsePoolsError> {
        let of_pools = self.latest.all_named().filter_map(|(_, pool)| pool.as_ref().err());
        of_pools.chain(self.latest.peer_faults())
    }

    /// Returns the names and errors of the peers that have been invalid since this process started.
    pub fn peers_invalid_from_start(&self) -> impl Iterator<Item = (&str, &ParsePoolsError)> {
        let invalid =
            self.latest.peers().filter_map(|(name, peer)| Some((name, peer.as_ref().err()?)));
        invalid.filter(|(_, error)| self.invalid_from_start.contains(error.key()))
    }

    /// Returns the BGP peers of all nodes, ordered by name.
    pub fn peers(&self) -> impl Iterator<Item = &NamedPeer> {
        self.peers.values()
    }

    /// Returns the node selectors of all pools and peers.
    pub fn node_selectors(&self) -> impl Iterator<Item = &Selector> {
        let announcements = self.announced().map(|pool| &pool.announcement);
        let of_pools =
            announcements.flat_map(|fields| fields.nodes.iter().chain(&fields.preferred_nodes));
        of_pools.chain(self.peers().flat_map(|peer| &peer.nodes))
    }

    /// Returns whether the API server has answered, if only with a refusal.
    pub fn has_answer(&self) -> bool {
        self.answer != Answer::NotYet
    }

    /// Returns whether the ConfigMap was read, or is known not to exist.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self.answer, Answer::Missing | Answer::Found)
    }

    /// Returns whether [`Self::announced`] is sure to have all pools, so that what belongs to no pool can be removed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.answer == Answer::Found
            && self.invalid.iter().all(|name| self.by_name.contains_key(name))
    }

    /// Says what `obstacle` means for `service`, and what to do. `config_map` has the pools.
    #[must_use]
    pub fn explain(
        &self,
        obstacle: Obstacle<'_>,
        service: &Service,
        config_map: &ObjectKey,
    ) -> NodeProblem {
        match obstacle {
            Obstacle::PoolUnknown(vip) => self.withheld_problem(service, vip, config_map),
            Obstacle::OtherNamespace { vip, pool } => NodeProblem::not_announced(
                format!(
                    "{vip} is in {NAMED_POOL_PREFIX}{pool}, which is not for namespace {}",
                    service.key.namespace
                ),
                REQUEST_ANOTHER,
            ),
            Obstacle::SeveralPools { vip, pool, other } => NodeProblem::not_announced(
                format!(
                    "{vip} is announced as {NAMED_POOL_PREFIX}{pool} says, and {other} is not in that pool"
                ),
                "use addresses of one pool, or two Services",
            ),
        }
    }

    /// Returns why this process withholds an address of `service` that one with the last valid pools
    /// would announce. A rollout must not replace those. An address that was never in the status
    /// is no loss.
    pub fn lost_by_restart(&self, service: &Service, config_map: &ObjectKey) -> Option<String> {
        let mut in_status = service.marked_vips().filter(|vip| service.has_in_status(*vip));
        let vip = in_status.find(|vip| self.is_withheld(service, *vip))?;
        match self.answer {
            Answer::Found => {
                let error = self.invalid_pool_of(vip)?;
                self.invalid_from_start.contains(error.key()).then(|| format!("correct {error}"))
            }
            _ if self.has_read_a_version => None,
            // Many clusters have no ConfigMap, and a mark alone proves no pool.
            _ if service.pool_record().is_none() => None,
            Answer::Missing => Some(format!("restore the ConfigMap {config_map}")),
            Answer::NotYet | Answer::Forbidden => {
                Some(format!("let kube-vip list and watch the ConfigMap {config_map}"))
            }
        }
    }

    /// Returns the error of the invalid pool that has or keeps `vip`, or may be meant to have it.
    #[must_use]
    pub fn invalid_pool_of(&self, vip: Vip) -> Option<&ParsePoolsError> {
        if let Some(name) = self.kept.pool_of(vip) {
            return self.latest.named(name)?.as_ref().err();
        }
        if let Some(pool) = self.latest.named_covering(vip) {
            return pool.as_ref().err();
        }
        if !self.latest.has_unreadable_addresses() {
            return None;
        }
        self.latest.all_named().find_map(|(_, pool)| pool.as_ref().err())
    }

    /// Returns whether `vip` of `service` has to be planned again after the change from `before`.
    pub fn differs_for(&self, before: &Self, service: &Service, vip: Vip) -> bool {
        // The reason for withholding may be another one now.
        self.is_withheld(service, vip)
            || before.is_withheld(service, vip)
            || self.of(vip) != before.of(vip)
            // A pool may have gained or lost its BGP peer.
            || (self.of(vip).is_some() && self.peers != before.peers)
            || self.refusing_pool(service, vip) != before.refusing_pool(service, vip)
            || command_differs(service, &before.latest, &self.latest)
            || (may_be_reported_outside_pools(service, vip)
                && (self.latest.covers(vip), self.latest.is_empty())
                    != (before.latest.covers(vip), before.latest.is_empty()))
    }

    pub(super) fn is_withheld(&self, service: &Service, vip: Vip) -> bool {
        let is_marked = service.marked_vips().any(|marked| marked == vip);
        if !is_marked || self.of(vip).is_some() {
            return false;
        }
        // The pool that keeps it has lost its fields.
        if self.kept.pool_of(vip).is_some() && self.latest.leaves_to_defaults_for(service, vip) {
            return false;
        }
        self.outdated_marks.get(&service.key).is_none_or(|outdated| !outdated.contains(&vip))
    }

    /// Returns the name of the pool of `vip`, if that is not for the namespace of `service`.
    pub(super) fn refusing_pool(&self, service: &Service, vip: Vip) -> Option<&str> {
        let valid = self.valid_pool_of(vip)?;
        // As in the cloud provider, an edit of `namespaces` takes no address away. Tenants cannot write the status.
        if valid.rules.admits_namespace(&service.key.namespace) || service.has_in_status(vip) {
            return None;
        }
        Some(valid.pool.name.as_str())
    }

    fn withheld_problem(&self, service: &Service, vip: Vip, config_map: &ObjectKey) -> NodeProblem {
        let or_defaults =
            format!("or remove the annotation {ANNOUNCED_BY_POOL} to use the default settings");
        let (cause, remedy) = match (self.answer, self.invalid_pool_of(vip), service.pool_record()) {
            (Answer::NotYet | Answer::Forbidden, ..) => (
                format!("kube-vip cannot read the ConfigMap {config_map}"),
                "ask the administrator to grant list and watch on that ConfigMap, or to check the log of kube-vip".to_owned(),
            ),
            (Answer::Missing, ..) => (
                format!("the ConfigMap {config_map} does not exist"),
                "restore it, or give kube-vip the KUBEVIP_NAMESPACE and KUBEVIP_CONFIG_MAP of the cloud provider".to_owned(),
            ),
            (Answer::Found, Some(error), _) => (
                "that pool is invalid".to_owned(),
                format!("ask the administrator to correct {error}"),
            ),
            (Answer::Found, None, Some(record)) if self.latest.named(&record.pool).is_none() => (
                format!("the ConfigMap {config_map} has no key {NAMED_POOL_PREFIX}{} any more", record.pool),
                self.with_command(&format!("restore that key, {or_defaults}"), service),
            ),
            (Answer::Found, None, _) => (
                format!("no pool of the ConfigMap {config_map} has it now"),
                self.with_command(&format!("add it to its pool again, {or_defaults}"), service),
            ),
        };
        let cause = format!("{vip} is from a pool with announcement fields, but {cause}");
        NodeProblem::not_announced(cause, remedy)
    }
}

/// Returns whether `service` has the condition `kube-vip.io/OutsidePools`, or may get it for `vip`.
fn may_be_reported_outside_pools(service: &Service, vip: Vip) -> bool {
    service.outside_pools().is_some()
        || (!service.has_in_status(vip) && service.has_in_allocation_record(vip))
}
