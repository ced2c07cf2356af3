//! Leases that record the owners of VIP groups: for users, for legacy kube-vip nodes, and as the last resort of the
//! election.
//!
//! ```text
//!                   groups owned here                     written by
//!   election --------------------------> LeaseSync -----> NAME                   default group, control plane: its owner
//!      ^                                 |   ^            NAME-NODE              all other groups: their node
//!      |   owners according to Leases    |   |
//!      +---------------------------------+   +----------- read only: kubevip-SERVICE, of legacy kube-vip nodes,
//!                                                                   and Leases that Services name
//! ```
//!
//! Only the configuration decides which Leases are written. A Service may name any, also that of the scheduler.
//!
//! The election decides about ownership, and the Lease is written afterwards, at once if the epoch is higher than the
//! recorded one. Every write carries the resourceVersion it was decided on, so of two writers one is refused and reads
//! again. A Lease whose holder sends no hellos belongs to a legacy kube-vip node, which knows Leases only: it is not
//! written until it has expired by the rules of client-go.
//!
//! While hellos tell who owns what, Leases are hardly read and node Leases seldom renewed: with a thousand nodes, each
//! request of one is a thousand requests for the API server, and each write to a watched Lease a thousand events.

pub mod options;
pub mod tracked_lease;
pub mod view;

use crate::leases::tracked_lease::{
    CHECK_INTERVAL, Goal, LeaseChange, LeaseContent, LeaseKind, LeaseRequestKind, TrackedLease,
    WantedRecord, lease_contents,
};
use crate::leases::view::{
    LeaseSources, NodeGroups, WatchedLeases, dedicated_lease, is_node_lease, legacy_lease,
};
use crate::model::config::ElectionConfig;
use crate::model::heard_members::HeardMembers;
use crate::model::hello::{Epoch, GroupId};
use crate::model::recorded_owners::{RecordedOwners, is_named_by_lease};
use crate::model::vip_groups::ROUTED_RESTART_TIME;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{ObjectKey, ResourceVersion};
use types::leader_election::{HolderUpdate, LeaseRecord};
use types::state_machine::{StateMachine, Time};

/// Time between two renewals of the Lease of a node while hellos tell that it is alive. The Lease then lasts so much
/// longer than others, for those who know Leases only.
const NODE_RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// Time for which Leases of legacy kube-vip nodes are looked for, at first and after an address conflict.
const LEGACY_SEARCH_TIME: Duration = Duration::from_secs(10);

/// State machine that writes the ownership of this node into Leases, and reads the ownership of others from them. Call
/// `handle_timeout` at once.
#[derive(Debug, Clone)]
pub struct LeaseSync {
    config: ElectionConfig,
    /// Lease of this node, which lists the groups without a Lease of their own.
    own_lease: ObjectKey,
    node_groups: Option<Arc<NodeGroups>>,
    is_shutting_down: bool,
    /// The process ends, and stays the owner of its groups.
    is_restarting: bool,
    /// See [`Input::EtcdLost`].
    lapsing_lease: Option<ObjectKey>,
    contents: BTreeMap<ObjectKey, LeaseContent>,
    /// Leases to keep track of; others are kept only until they are released.
    wanted: BTreeSet<ObjectKey>,
    leases: BTreeMap<ObjectKey, TrackedLease>,
    others: WatchedLeases,
    watch_scope: WatchScope,
    /// End of the search for Leases of legacy kube-vip nodes; `None` if no group is listed in a Lease of a node.
    legacy_search_until: Option<Time>,
    next_scope_update: Option<Time>,
    heard: Arc<HeardMembers>,
    /// Hellos decide about every group, whichever node fails.
    hellos_suffice: bool,
    /// Earliest time of the next read that only confirms what hellos tell: all Leases share one.
    next_check_at: Time,
    /// Earliest time of the next renewal: all Leases share one write in each retry period.
    next_renewal_at: Time,
    recorded_owners: Option<Arc<RecordedOwners>>,
    pending_change: LeaseChange,
    owners_updated_at: Time,
}

impl LeaseSync {
    /// Creates the Lease sync; no Lease is known yet. `config` names the Lease for Services. The Lease of a node has
    /// the same name, followed by a hyphen and the name of the node.
    #[must_use]
    pub fn new(config: ElectionConfig) -> Self {
        let name = format!("{}-{}", config.lease.name, config.settings.identity);
        Self {
            own_lease: ObjectKey::new(config.lease.namespace.clone(), name),
            wanted: BTreeSet::from([config.lease.clone()]),
            leases: BTreeMap::from([(config.lease.clone(), TrackedLease::new(LeaseKind::Group))]),
            config,
            node_groups: None,
            is_shutting_down: false,
            is_restarting: false,
            lapsing_lease: None,
            contents: BTreeMap::new(),
            others: WatchedLeases::default(),
            watch_scope: WatchScope::Nothing,
            legacy_search_until: None,
            next_scope_update: None,
            heard: Arc::default(),
            hellos_suffice: false,
            next_check_at: Time::START,
            next_renewal_at: Time::START,
            recorded_owners: None,
            pending_change: LeaseChange::Unchanged,
            owners_updated_at: Time::START,
        }
    }

    /// Returns the owners according to the Leases; `None` until every relevant Lease has been read once.
    #[must_use]
    pub const fn recorded_owners(&self) -> Option<&Arc<RecordedOwners>> {
        self.recorded_owners.as_ref()
    }

    /// Returns which Leases have to be watched.
    #[must_use]
    pub const fn watch_scope(&self) -> WatchScope {
        self.watch_scope
    }

    /// Returns whether some groups are listed in Leases of nodes.
    fn has_listed_groups(&self) -> bool {
        let is_listed = |node_groups: &Arc<NodeGroups>| {
            node_groups
                .candidates
                .keys()
                .any(|name| dedicated_lease(name, &self.config.lease).is_none())
        };
        self.node_groups.as_ref().filter(|_| !self.is_shutting_down).is_some_and(is_listed)
    }

    /// Updates the watch scope and the renewal rate.
    fn update_reliance_on_leases(&mut self, now: Time) {
        let hellos_suffice = self.heard.has_witnesses
            && self.node_groups.as_ref().is_some_and(|groups| !groups.routed);
        let did_suffice = std::mem::replace(&mut self.hellos_suffice, hellos_suffice);
        if did_suffice
            && !hellos_suffice
            && let Some(own_lease) = self.leases.get_mut(&self.own_lease)
        {
            own_lease.hasten_renewal(now);
        }
        let scope = self.needed_watch_scope(now);
        let before = std::mem::replace(&mut self.watch_scope, scope);
        if before == scope {
            return;
        }
        self.pending_change = LeaseChange::Changed;
        if before == WatchScope::Nothing {
            self.others.restart_node_expiry(now);
        } else if scope == WatchScope::Nothing {
            self.others.forget_legacy_holders();
        }
    }

    fn needed_watch_scope(&mut self, now: Time) -> WatchScope {
        self.next_scope_update = None;
        if !self.has_listed_groups() {
            self.legacy_search_until = None;
            self.others.clear();
            return WatchScope::Nothing;
        }
        let search_until = *self.legacy_search_until.get_or_insert(now + LEGACY_SEARCH_TIME);
        self.next_scope_update = Some(search_until).filter(|until| *until > now);
        if self.next_scope_update.is_some()
            || !self.others.is_synced
            || self.others.has_legacy_holder(&self.config)
        {
            WatchScope::AllNamespaces
        } else if self.hellos_suffice {
            WatchScope::Nothing
        } else {
            WatchScope::OwnNamespace
        }
    }

    fn set_heard_members(&mut self, now: Time, heard: Arc<HeardMembers>) {
        let has_new_conflict = heard.address_conflicts != self.heard.address_conflicts;
        if has_new_conflict && self.legacy_search_until.is_some() {
            self.legacy_search_until = Some(now + LEGACY_SEARCH_TIME);
        }
        if has_new_conflict {
            self.leases.values_mut().for_each(TrackedLease::mark_read_only_outdated);
        }
        self.heard = heard;
        self.update_heard_owners(now);
    }

    /// Passes on to the Lease of each group whether its owner is heard.
    fn update_heard_owners(&mut self, now: Time) {
        let candidates = self.node_groups.iter().flat_map(|groups| groups.candidates.keys());
        let heard = candidates
            .filter(|name| is_named_by_lease(name))
            .filter(|name| self.heard.owned_groups.contains(&GroupId::from(*name)));
        let heard: BTreeSet<ObjectKey> =
            heard.filter_map(|name| dedicated_lease(name, &self.config.lease)).collect();
        for (lease, lease_state) in &mut self.leases {
            let is_heard = heard.contains(lease);
            let change = lease_state.set_owner_heard(now, is_heard, &self.config.settings);
            self.pending_change = self.pending_change.max(change);
        }
    }

    /// Returns the Leases that this node keeps track of, each with whether it owns a group in it.
    pub fn tracked_leases(&self) -> impl Iterator<Item = (&ObjectKey, bool)> {
        let owned = self
            .node_groups
            .iter()
            .filter(|_| !self.is_shutting_down)
            .flat_map(|groups| groups.owned.keys());
        let named: BTreeSet<ObjectKey> =
            owned.filter(|name| !name.0.contains('@')).filter_map(legacy_lease).collect();
        self.leases
            .keys()
            .map(move |lease| (lease, self.contents.contains_key(lease) || named.contains(lease)))
    }

    /// Returns whether the process is shutting down and every held Lease is released, given up, or extended for a restart.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        if self.is_restarting {
            let mut held =
                self.contents.keys().filter_map(|lease| self.leases.get(lease)?.observed.as_ref());
            return held.all(|observed| observed.record.duration >= ROUTED_RESTART_TIME);
        }
        let is_done = |lease_state: &TrackedLease| {
            !lease_state.is_busy()
                && lease_state.next_request(&self.config.settings, Goal::ReleaseNow).is_none()
        };
        self.is_shutting_down && self.leases.values().all(is_done)
    }

    fn set_node_groups(&mut self, now: Time, node_groups: Arc<NodeGroups>) {
        if self.is_shutting_down {
            return;
        }
        let before = std::mem::replace(
            &mut self.contents,
            lease_contents(&node_groups, &self.config.lease, &self.own_lease),
        );
        for (lease, lease_state) in &mut self.leases {
            if before.get(lease) != self.contents.get(lease) {
                lease_state.mark_changed();
            }
        }
        let names = || node_groups.candidates.keys().chain(node_groups.owned.keys());
        let services_lease = &self.config.lease;
        let dedicated = names().filter_map(|name| dedicated_lease(name, services_lease));
        self.wanted = dedicated.chain([services_lease.clone()]).collect();
        for lease in &self.wanted {
            let tracked = self
                .leases
                .entry(lease.clone())
                .or_insert_with(|| TrackedLease::new(LeaseKind::Group));
            if tracked.is_read_only() {
                *tracked = TrackedLease::new(LeaseKind::Group);
            }
        }
        // No kube-vip holds the Lease of a kubelet, although its holder looks like one.
        let may_be_of_group = |lease: &ObjectKey| {
            !is_node_lease(lease, services_lease) && &*lease.namespace != "kube-node-lease"
        };
        for lease in names().filter_map(legacy_lease).filter(may_be_of_group) {
            self.leases.entry(lease.clone()).or_insert_with(|| TrackedLease::new(LeaseKind::Named));
            self.wanted.insert(lease);
        }
        if names().any(|name| dedicated_lease(name, services_lease).is_none()) {
            self.leases
                .entry(self.own_lease.clone())
                .or_insert_with(|| TrackedLease::new(LeaseKind::Node));
            self.wanted.insert(self.own_lease.clone());
        }
        self.remove_unwanted_leases();
        self.node_groups = Some(node_groups);
        self.update_heard_owners(now);
        self.pending_change = LeaseChange::Changed;
    }

    fn remove_unwanted_leases(&mut self) {
        let us = self.config.settings.identity.as_str();
        let wanted = &self.wanted;
        let must_keep = |lease_state: &TrackedLease| {
            lease_state.is_busy() || lease_state.is_held_by(us) && !lease_state.is_read_only()
        };
        self.leases.retain(|lease, lease_state| wanted.contains(lease) || must_keep(lease_state));
    }

    fn goal_for(&self, lease: &ObjectKey) -> Goal<'_> {
        if let Some(content) = self.contents.get(lease) {
            let should_lapse = self.lapsing_lease.as_ref() == Some(lease);
            return if should_lapse { Goal::Observe } else { Goal::Hold(content) };
        }
        match &self.node_groups {
            _ if self.is_shutting_down => Goal::ReleaseNow,
            Some(node_groups) if node_groups.settled => Goal::ReleaseOnRead,
            _ => Goal::Observe,
        }
    }

    /// Returns the time between two renewals of any Leases: the retry period, but short enough to renew all of them
    /// within the renew deadline.
    fn renewal_spacing(&self) -> Duration {
        let settings = &self.config.settings;
        let lease_count = u32::try_from(self.contents.len()).unwrap_or(u32::MAX).max(1);
        settings.retry_period.min(settings.renew_deadline / lease_count)
    }

    /// Returns whether this Lease is renewed at the slow rate.
    fn is_renewed_seldom(&self, lease: &ObjectKey) -> bool {
        *lease == self.own_lease && self.hellos_suffice
    }

    /// Returns the duration to write into a Lease.
    fn lease_duration(&self, lease: &ObjectKey) -> Duration {
        if self.is_restarting {
            return self.config.settings.duration.max(ROUTED_RESTART_TIME);
        }
        let extension =
            if self.is_renewed_seldom(lease) { NODE_RENEWAL_INTERVAL } else { Duration::ZERO };
        self.config.settings.duration + extension
    }

    /// Returns the time until the next renewal of a Lease that was just written with this duration.
    fn renewal_interval(&self, lease: &ObjectKey, duration: Duration) -> Duration {
        if duration >= self.lease_duration(lease) && self.is_renewed_seldom(lease) {
            NODE_RENEWAL_INTERVAL
        } else {
            self.renewal_spacing()
        }
    }

    /// Returns the next request of all Leases, and its time.
    fn next_request(&self) -> Option<(Time, &ObjectKey, LeaseRequestKind)> {
        let steps = self.leases.iter().filter_map(|(lease, lease_state)| {
            let (at, step) =
                lease_state.next_request(&self.config.settings, self.goal_for(lease))?;
            let paced_at = match step {
                LeaseRequestKind::Renew if !self.is_restarting => at.max(self.next_renewal_at),
                LeaseRequestKind::Check => at.max(self.next_check_at),
                _ => at,
            };
            // Among Leases that wait for the shared renewal, the one that has waited longest is first.
            Some(((paced_at, at), lease, step))
        });
        let ((at, _), lease, step) = steps.min_by_key(|(order, ..)| *order)?;
        Some((at, lease, step))
    }

    /// Sends all requests that are due.
    fn send_due_requests(&mut self, now: Time) -> Vec<Output> {
        self.update_reliance_on_leases(now);
        let mut outputs = Vec::new();
        while let Some((at, lease, step)) = self.next_request()
            && at <= now
        {
            let lease = lease.clone();
            let Some(mut lease_state) = self.leases.remove(&lease) else { break };
            let settings = &self.config.settings;
            outputs.push(lease_state.start_request(
                now,
                lease.clone(),
                settings,
                step,
                WantedRecord { goal: self.goal_for(&lease), duration: self.lease_duration(&lease) },
            ));
            match step {
                LeaseRequestKind::Read => {}
                LeaseRequestKind::Check => self.next_check_at = now + CHECK_INTERVAL,
                _ => self.next_renewal_at = now + self.renewal_spacing(),
            }
            self.leases.insert(lease, lease_state);
        }
        self.update_owners_if_due(now);
        outputs
    }

    /// Returns the time of the next update of the recorded owners: at once after a change, once in a retry period after
    /// renewals.
    fn next_owners_update(&self) -> Option<Time> {
        match self.pending_change {
            LeaseChange::Unchanged => None,
            LeaseChange::Renewed => {
                Some(self.owners_updated_at + self.config.settings.retry_period)
            }
            LeaseChange::Changed => Some(Time::START),
        }
    }

    fn update_owners_if_due(&mut self, now: Time) {
        if self.recorded_owners.is_none() && !self.is_initial_read_done()
            || self.next_owners_update().is_none_or(|at| now < at)
        {
            return;
        }
        self.pending_change = LeaseChange::Unchanged;
        self.owners_updated_at = now;
        let Some(node_groups) = &self.node_groups else { return };
        let sources = LeaseSources {
            is_paused: self.watch_scope == WatchScope::Nothing,
            config: &self.config,
            own_lease: &self.own_lease,
            node_groups,
            leases: &self.leases,
            watched_leases: &self.others,
        };
        let new_owners = sources.recorded_owners();
        if self.recorded_owners.as_deref() != Some(&new_owners) {
            self.recorded_owners = Some(Arc::new(new_owners));
        }
    }

    /// Returns whether every relevant Lease has been read, as far as the RBAC role allows it. The Lease for Services is
    /// required.
    fn is_initial_read_done(&self) -> bool {
        self.node_groups.is_some()
            && self.leases.get(&self.config.lease).is_some_and(TrackedLease::was_read)
            && self.leases.values().all(TrackedLease::was_tried)
            && (!self.has_listed_groups() || self.others.is_synced)
    }

    /// Applies the answer to a request for `lease`.
    fn on_answer(
        &mut self,
        lease: &ObjectKey,
        answer: impl FnOnce(&Self, &mut TrackedLease) -> LeaseChange,
    ) {
        let Some(mut lease_state) = self.leases.remove(lease) else { return };
        let change = answer(self, &mut lease_state);
        self.leases.insert(lease.clone(), lease_state);
        self.pending_change = self.pending_change.max(change);
        self.remove_unwanted_leases();
    }
}

impl StateMachine for LeaseSync {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        match input {
            Input::NodeGroups(node_groups) => self.set_node_groups(now, node_groups),
            Input::EtcdLost(lease) => self.lapsing_lease = lease,
            Input::HeardMembers(heard) => self.set_heard_members(now, heard),
            Input::Read(lease, seen) => self.on_answer(&lease, |this, lease_state| {
                lease_state.on_read(now, seen.map(Into::into), &this.config.settings)
            }),
            Input::Written(lease, seen) => self.on_answer(&lease, |this, lease_state| {
                let interval = this.renewal_interval(&lease, seen.record.duration);
                let content = this.contents.get(&lease);
                lease_state.on_written(now, seen.into(), &this.config.settings, content, interval)
            }),
            Input::Conflict(lease) => self.on_answer(&lease, |this, lease_state| {
                lease_state.on_conflict(now, &this.config.settings);
                LeaseChange::Unchanged
            }),
            Input::Failed(lease) => self.on_answer(&lease, |this, lease_state| {
                lease_state.on_failure(now, &this.config.settings);
                if this.is_shutting_down {
                    lease_state.give_up();
                }
                LeaseChange::Unchanged
            }),
            Input::Denied(lease) => self.on_answer(&lease, |this, lease_state| {
                lease_state.on_denied(now, &this.config.settings);
                if this.is_shutting_down {
                    lease_state.give_up();
                }
                LeaseChange::Unchanged
            }),
            Input::WatchEvent(watched) if self.watch_scope != WatchScope::Nothing => {
                let change = self.others.on_event(now, watched, &self.config, &self.own_lease);
                self.pending_change = self.pending_change.max(change);
            }
            Input::WatchEvent(_) => {}
            Input::RestartRequested => {
                self.is_restarting = true;
                self.leases.values_mut().for_each(|lease| lease.hasten_renewal(now));
            }
            Input::ShutdownRequested => {
                self.is_shutting_down = true;
                self.contents.clear();
            }
        }
        self.send_due_requests(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        self.send_due_requests(now)
    }

    fn next_timeout(&self) -> Option<Time> {
        let next_owners_update =
            self.next_owners_update().filter(|_| self.recorded_owners.is_some());
        let timeouts =
            [self.next_request().map(|(at, ..)| at), next_owners_update, self.next_scope_update];
        timeouts.into_iter().flatten().min()
    }
}

/// Leases to watch, in addition to those that are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchScope {
    /// None: hellos tell all there is to know.
    Nothing,
    /// Those in the namespace of the Lease for Services: the Leases of nodes.
    OwnNamespace,
    /// Those of legacy kube-vip nodes as well, which are in the namespaces of Services.
    AllNamespaces,
}

/// The fields of a Lease that matter here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseSnapshot {
    /// Fields that every leader election with client-go uses.
    pub record: LeaseRecord,
    /// Text of [`types::annotations::EPOCH`].
    pub epoch: Option<String>,
    /// Text of [`types::annotations::OWNED`].
    pub owned: Option<String>,
    /// Text of [`types::annotations::CONTROL_PLANE_ADDRESS`].
    pub address: Option<String>,
    /// The last writer sends hellos: [`types::annotations::RENEWED`] equals `renewTime`. Legacy kube-vip nodes keep
    /// annotations and write their own `renewTime`.
    pub sends_hellos: bool,
}

/// Input of the Lease sync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The Lease of the control plane, while the API server of this host lacks etcd. Other servers could renew it, but
    /// it has to expire: only then does the original kube-vip take the address, or a node that hears no hellos.
    EtcdLost(Option<ObjectKey>),
    /// Groups of this node; replaces the previous set.
    NodeGroups(Arc<NodeGroups>),
    /// What is heard of other members.
    HeardMembers(Arc<HeardMembers>),
    /// Answer to a read; `None` if the Lease does not exist.
    Read(ObjectKey, Option<LeaseSnapshot>),
    /// Answer to an accepted write, with the new state.
    Written(ObjectKey, LeaseSnapshot),
    /// The write was refused because the Lease has changed.
    Conflict(ObjectKey),
    /// No answer, or an error that says nothing about the Lease.
    Failed(ObjectKey),
    /// The RBAC role does not allow the request.
    Denied(ObjectKey),
    /// Event of the Lease watch.
    WatchEvent(LeaseWatchEvent),
    /// The process restarts and keeps its routes: extend all held Leases, since nodes of other segments know nothing else.
    RestartRequested,
    /// The process is shutting down and owns nothing any more: release all held Leases.
    ShutdownRequested,
}

/// Event of the Lease watch. Any event proves that the watch works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseWatchEvent {
    /// State of a Lease.
    Updated(ObjectKey, LeaseSnapshot),
    /// The Lease was deleted, or does not matter any more.
    Deleted(ObjectKey),
    /// All existing Leases were reported.
    Synced,
    /// The RBAC role does not allow the watch.
    Forbidden,
}

/// Request to the API server. There is one at a time for each Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Read the Lease.
    Read(ObjectKey),
    /// Create the Lease with this node as its holder.
    Create {
        /// The Lease.
        lease: ObjectKey,
        /// Its duration.
        duration: Duration,
        /// Annotations to write.
        annotations: LeaseAnnotations,
    },
    /// Replace the Lease, if its version has not changed.
    Replace {
        /// The Lease.
        lease: ObjectKey,
        /// The resourceVersion this was decided on.
        version: ResourceVersion,
        /// This node, or none.
        holder: HolderUpdate,
        /// New duration, unless it is released.
        duration: Duration,
        /// New value of `leaseTransitions`.
        transitions: i32,
        /// Annotations to write.
        annotations: LeaseAnnotations,
    },
}

/// Annotations of a Lease, in addition to the fields that client-go writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseAnnotations {
    /// Epoch of the group of this Lease ([`types::annotations::EPOCH`]).
    Epoch(Epoch),
    /// Epoch and addresses, for the Lease of the control plane ([`types::annotations::CONTROL_PLANE_ADDRESS`]). The
    /// addresses stay when the Lease is released, so that no Service gets them meanwhile.
    ControlPlane {
        /// Epoch of the group.
        epoch: Epoch,
        /// Comma-separated addresses.
        address: String,
    },
    /// Groups owned by the node ([`types::annotations::OWNED`]).
    Owned(String),
}

#[cfg(test)]
mod tests;
