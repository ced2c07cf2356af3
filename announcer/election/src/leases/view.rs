//! Groups of this node and the Leases that record them.

use crate::leases::tracked_lease::{HolderKind, LeaseChange, ObservedLease, TrackedLease};
use crate::leases::{LeaseSnapshot, LeaseWatchEvent};
use crate::model::config::ElectionConfig;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::recorded_owners::{
    GroupHolder, NEVER_EXPIRES, RecordedOwner, RecordedOwners, lease_path,
};
use crate::model::vip_groups::{Ownership, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{NodeName, ObjectKey, Role, ServiceKey};
use types::state_machine::Time;

/// Groups of this node on all its interfaces.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeGroups {
    /// Groups that this node may own, and their Services.
    pub candidates: BTreeMap<GroupName, BTreeSet<ServiceKey>>,
    /// Groups of the control plane, and their addresses.
    pub control_plane: BTreeMap<GroupName, BTreeSet<Vip>>,
    /// Groups that this node owns, and their epochs.
    pub owned: BTreeMap<GroupName, Epoch>,
    /// Some groups are reached by routes: other nodes may own them without being heard here.
    pub routed: bool,
    /// `owned` is complete. Before that, no Lease of a previous process is released.
    pub settled: bool,
}

impl NodeGroups {
    /// Merges the groups and the ownership of all interfaces.
    #[must_use]
    pub fn from_interfaces<'a>(
        interfaces: impl IntoIterator<Item = (&'a VipGroups, &'a Ownership)>,
    ) -> Self {
        let mut node_groups = Self::default();
        let mut settled = None;
        for (vip_groups, ownership) in interfaces {
            for vip_group in vip_groups.values() {
                let services = node_groups.candidates.entry(vip_group.name.clone()).or_default();
                services.extend(vip_group.services.iter().cloned());
                node_groups.routed |= vip_group.routed;
                if vip_group.role == Role::ControlPlane {
                    let vips = node_groups.control_plane.entry(vip_group.name.clone()).or_default();
                    vips.extend(&vip_group.vips);
                }
            }
            for owned in ownership.groups.values() {
                let epoch = node_groups.owned.entry(owned.name.clone()).or_default();
                *epoch = owned.epoch.max(*epoch);
            }
            settled = Some(settled.unwrap_or(true) && ownership.settled && !ownership.incomplete);
        }
        node_groups.settled = settled.unwrap_or(false);
        node_groups
    }
}

/// Returns the Lease that records this group only: the default group on the default interface has one, and so has the
/// control plane. All others are listed in the Lease of their owner.
pub(crate) fn dedicated_lease(
    group_name: &GroupName,
    services_lease: &ObjectKey,
) -> Option<ObjectKey> {
    let is_configured =
        |lease: &ObjectKey| lease == services_lease || group_name.0.starts_with("control-plane:");
    legacy_lease(group_name).filter(|lease| is_configured(lease) && !group_name.0.contains('@'))
}

/// Returns the Lease by which legacy kube-vip nodes elect an owner for this group, on any interface.
pub(super) fn legacy_lease(group_name: &GroupName) -> Option<ObjectKey> {
    let lease_id = lease_path(group_name)?.split(['@', '#']).next()?;
    let (namespace, lease_object) = lease_id.split_once('/')?;
    Some(ObjectKey::new(namespace, lease_object))
}

/// Prefix of the Lease by which legacy kube-vip nodes elect the owner of a Service, in the namespace of the Service;
/// the name of the Service follows.
const LEGACY_LEASE_PREFIX: &str = "kubevip-";

/// Returns whether a Lease with this name has to be watched; `lease` is the one for Services.
#[must_use]
pub fn is_watched(key: &ObjectKey, lease: &ObjectKey) -> bool {
    is_node_lease(key, lease) || key.name.starts_with(LEGACY_LEASE_PREFIX)
}

/// Returns whether the Lease lists the groups of a node: its name is that of the Lease for Services, a hyphen, and the
/// name of the node.
pub(super) fn is_node_lease(key: &ObjectKey, lease: &ObjectKey) -> bool {
    let suffix = key.name.strip_prefix(&*lease.name);
    key.namespace == lease.namespace && suffix.is_some_and(|suffix| suffix.starts_with('-'))
}

/// A watched Lease.
#[derive(Debug, Clone)]
pub(crate) struct WatchedLease {
    observed: ObservedLease,
    changed_at: Time,
}

/// Watched Leases, which this node never writes: those of other nodes, and those by which legacy kube-vip nodes elect an
/// owner for a single Service.
#[derive(Debug, Clone, Default)]
pub(super) struct WatchedLeases {
    nodes: BTreeMap<ObjectKey, WatchedLease>,
    services: BTreeMap<ServiceKey, WatchedLease>,
    /// All existing Leases were reported, or the watch is forbidden.
    pub(super) is_synced: bool,
    /// Time of the last watch event.
    last_event_at: Time,
}

impl WatchedLeases {
    pub(super) fn on_event(
        &mut self,
        now: Time,
        event: LeaseWatchEvent,
        config: &ElectionConfig,
        own_lease: &ObjectKey,
    ) -> LeaseChange {
        self.last_event_at = now;
        // Now that the watch is known to work, the Lease of a legacy kube-vip node may turn out to have expired.
        let watch_change =
            if self.services.is_empty() { LeaseChange::Unchanged } else { LeaseChange::Renewed };
        watch_change.max(match event {
            LeaseWatchEvent::Updated(key, snapshot) if key != *own_lease => {
                self.on_updated(now, key, snapshot, config)
            }
            LeaseWatchEvent::Updated(..) => LeaseChange::Unchanged,
            LeaseWatchEvent::Deleted(key) => self.on_deleted(&key),
            LeaseWatchEvent::Synced | LeaseWatchEvent::Forbidden => {
                self.is_synced = true;
                LeaseChange::Changed
            }
        })
    }

    fn on_updated(
        &mut self,
        now: Time,
        key: ObjectKey,
        snapshot: LeaseSnapshot,
        config: &ElectionConfig,
    ) -> LeaseChange {
        let observed = ObservedLease::from(snapshot);
        if is_node_lease(&key, &config.lease) {
            return match observed.owned {
                Some(_) => record_change(&mut self.nodes, now, key, observed),
                None => self.on_deleted(&key),
            };
        }
        let Some(name) = key.name.strip_prefix(LEGACY_LEASE_PREFIX) else {
            return LeaseChange::Unchanged;
        };
        match observed.record.holder {
            Some(_) => {
                let service = ServiceKey::new(key.namespace.clone(), name);
                record_change(&mut self.services, now, service, observed)
            }
            None => self.on_deleted(&key),
        }
    }

    fn on_deleted(&mut self, key: &ObjectKey) -> LeaseChange {
        let service = key.name.strip_prefix(LEGACY_LEASE_PREFIX);
        let service = service.map(|name| ServiceKey::new(key.namespace.clone(), name));
        let service_lease = service.and_then(|service| self.services.remove(&service));
        let known = self.nodes.remove(key).or(service_lease).is_some();
        if known { LeaseChange::Changed } else { LeaseChange::Unchanged }
    }

    /// Returns the Leases of other nodes.
    fn nodes(&self) -> impl Iterator<Item = &WatchedLease> {
        self.nodes.values()
    }

    /// Returns the legacy kube-vip node that holds the Lease of `service`, unless it has expired. That is certain only
    /// if the watch has reported anything since: while it was broken, the Lease may have been renewed.
    fn legacy_holder(&self, service: &ServiceKey, config: &ElectionConfig) -> Option<&str> {
        let WatchedLease { observed, changed_at } = self.services.get(service)?;
        let (HolderKind::LegacyKubeVip(peer) | HolderKind::HelloNode(peer)) =
            observed.holder_kind(&config.settings.identity)
        else {
            return None;
        };
        let expiry = observed.expiry(*changed_at, config.settings.duration);
        (self.last_event_at < expiry).then_some(peer)
    }

    /// Returns whether a legacy kube-vip node is not known to have let a Lease of a Service expire.
    pub(super) fn has_legacy_holder(&self, config: &ElectionConfig) -> bool {
        self.services.keys().any(|service| self.legacy_holder(service, config).is_some())
    }

    /// Forgets the holders of Leases of Services, which may be renewed unnoticed from now on.
    pub(super) fn forget_legacy_holders(&mut self) {
        self.services.clear();
    }

    /// Continues at `now` after a pause of the watch, in which hellos have proved as much as renewals of the Leases.
    pub(super) fn restart_node_expiry(&mut self, now: Time) {
        self.nodes.values_mut().for_each(|lease| lease.changed_at = now);
    }

    /// Forgets all Leases after the end of the watch.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

fn record_change<K: Ord>(
    watched_leases: &mut BTreeMap<K, WatchedLease>,
    now: Time,
    key: K,
    observed: ObservedLease,
) -> LeaseChange {
    let known = watched_leases.get(&key).map(|watched| &watched.observed);
    let change = match known {
        Some(known) if known.record.version == observed.record.version => {
            return LeaseChange::Unchanged;
        }
        Some(known) if known.differs_only_in_version(&observed) => LeaseChange::Renewed,
        _ => LeaseChange::Changed,
    };
    watched_leases.insert(key, WatchedLease { observed, changed_at: now });
    change
}

/// All known Leases, from which one view of the owners is merged.
pub(super) struct LeaseSources<'a> {
    /// The watch is paused: hellos decide, and what is recorded of other nodes may be old.
    pub(super) is_paused: bool,
    pub(super) config: &'a ElectionConfig,
    pub(super) own_lease: &'a ObjectKey,
    pub(super) node_groups: &'a NodeGroups,
    pub(super) leases: &'a BTreeMap<ObjectKey, TrackedLease>,
    pub(super) watched_leases: &'a WatchedLeases,
}

impl LeaseSources<'_> {
    /// Returns the owners of all groups.
    pub(super) fn recorded_owners(&self) -> RecordedOwners {
        let mut owners = RecordedOwners::new();
        self.add_listed_groups(&mut owners);
        // A legacy kube-vip node that holds the Lease for Services announces all of them, but not the control plane.
        let for_services = [&self.config.lease].into_iter().chain(&self.config.shared_legacy_lease);
        let default_group = for_services
            .filter_map(|lease| self.owner_of_group(lease))
            .find(RecordedOwner::is_held_by_legacy_node);
        for (name, services) in &self.node_groups.candidates {
            let default_group = default_group
                .clone()
                .filter(|_| !self.node_groups.control_plane.contains_key(name));
            let new_record = default_group.or_else(|| match legacy_lease(name) {
                Some(group) => self.owner_of_group(&group),
                None => services.iter().find_map(|service| self.legacy_owner(service)),
            });
            let is_dedicated = dedicated_lease(name, &self.config.lease).is_some();
            let is_relevant =
                |by_lease: &RecordedOwner| is_dedicated || by_lease.is_held_by_legacy_node();
            owners.extend(new_record.filter(is_relevant).map(|owner| (GroupId::from(name), owner)));
        }
        self.add_orphaned_groups(&mut owners);
        owners
    }

    /// Adds the groups that nodes list in their Leases. If two nodes list the same group, the higher epoch wins; with
    /// equal epochs, the later expiry.
    fn add_listed_groups(&self, owners: &mut RecordedOwners) {
        let settings = &self.config.settings;
        let own_groups = self.leases.get(self.own_lease);
        let own_groups = own_groups
            .and_then(|tracked| Some((tracked.observed.as_ref()?, tracked.expires_at(settings))));
        let other_groups = self
            .watched_leases
            .nodes()
            .map(|watched| {
                (&watched.observed, watched.observed.expiry(watched.changed_at, settings.duration))
            })
            .map(|(observed, expiry)| {
                (observed, if self.is_paused { NEVER_EXPIRES } else { expiry })
            });
        for (observed, expires_at) in own_groups.into_iter().chain(other_groups) {
            let node = match observed.holder_kind(&settings.identity) {
                HolderKind::ThisNode => &settings.identity,
                HolderKind::HelloNode(node) => node,
                HolderKind::Unheld | HolderKind::LegacyKubeVip(_) => continue,
            };
            for (group_id, epoch) in observed.owned.iter().flat_map(|listing| listing.iter()) {
                let holder = GroupHolder::HelloNode { node: NodeName(node.to_owned()), epoch };
                let owner = RecordedOwner { holder, expires_at };
                match owners.get(&group_id) {
                    Some(known)
                        if (known.holder.epoch(), known.expires_at)
                            >= (Some(epoch), expires_at) => {}
                    _ => drop(owners.insert(group_id, owner)),
                }
            }
        }
    }

    /// Adds groups that are not wanted any more, as long as this node holds their Leases.
    fn add_orphaned_groups(&self, owners: &mut RecordedOwners) {
        for (lease, tracked) in self
            .leases
            .iter()
            .filter(|(lease, tracked)| *lease != self.own_lease && !tracked.is_read_only())
        {
            let id = GroupId::from(&GroupName(format!("lease:{lease}")));
            if let (false, Some(owner)) = (owners.contains_key(&id), self.owner_by_lease(tracked)) {
                owners.insert(id, owner);
            }
        }
    }

    /// Returns the owner according to the Lease of a group.
    fn owner_by_lease(&self, tracked: &TrackedLease) -> Option<RecordedOwner> {
        let observed = tracked.observed.as_ref()?;
        let hello_node = |node: &str| GroupHolder::HelloNode {
            node: NodeName(node.to_owned()),
            epoch: observed.epoch.unwrap_or_default(),
        };
        let holder = match observed.holder_kind(&self.config.settings.identity) {
            HolderKind::ThisNode => hello_node(&self.config.settings.identity),
            HolderKind::HelloNode(node) => hello_node(node),
            HolderKind::LegacyKubeVip(peer) => GroupHolder::LegacyKubeVip(peer.to_owned()),
            HolderKind::Unheld => GroupHolder::Released { epoch: observed.epoch? },
        };
        Some(RecordedOwner { holder, expires_at: tracked.expires_at(&self.config.settings) })
    }

    fn owner_of_group(&self, lease: &ObjectKey) -> Option<RecordedOwner> {
        let tracked = self.leases.get(lease).filter(|_| lease != self.own_lease)?;
        let counts =
            !tracked.is_read_only() || tracked.may_be_held_by_other_node(&self.config.settings);
        self.owner_by_lease(tracked).filter(|_| counts)
    }

    /// Returns the legacy kube-vip node that was elected for a single Service.
    fn legacy_owner(&self, service: &ServiceKey) -> Option<RecordedOwner> {
        let peer = self.watched_leases.legacy_holder(service, self.config)?;
        Some(RecordedOwner {
            holder: GroupHolder::LegacyKubeVip(peer.to_owned()),
            expires_at: NEVER_EXPIRES,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hello::GroupId;
    use crate::model::vip_groups::{EligibleNodes, OwnedGroup, TakeoverReason, VipGroup};
    use std::sync::Arc;
    use types::state_machine::Time;

    fn name(text: &str) -> GroupName {
        GroupName(text.to_owned())
    }

    fn vip_groups(names: &[&str]) -> VipGroups {
        let each = names.iter().map(|text| {
            let services = BTreeSet::from([ServiceKey::new("default", *text)]);
            let vips = BTreeSet::new();
            let vip_group = VipGroup {
                name: name(text),
                vips,
                nodes: EligibleNodes::All,
                preferred_nodes: Arc::default(),
                services,
                role: Role::Services,
                routed: false,
            };
            (GroupId::from(&name(text)), Arc::new(vip_group))
        });
        each.collect()
    }

    fn owning(text: &str, epoch: u64) -> Ownership {
        let owned = OwnedGroup {
            name: name(text),
            epoch: Epoch(epoch),
            since: Time::START,
            owner_lost_at: None,
            reason: TakeoverReason::Unowned,
            vips: BTreeSet::new(),
            announce_generation: 0,
        };
        let groups = BTreeMap::from([(GroupId::from(&name(text)), owned)]);
        Ownership { groups, settled: true, ..Ownership::default() }
    }

    #[test]
    fn default_and_control_plane_groups_have_dedicated_lease() {
        let dedicated_lease =
            |name: &_| dedicated_lease(name, &ObjectKey::new("kube-system", "plndr-svcs-lock"));
        assert_eq!(dedicated_lease(&name("lease:kube-system/kube-scheduler")), None);
        let lease = dedicated_lease(&name("lease:kube-system/plndr-svcs-lock"));
        assert_eq!(lease, Some(ObjectKey::new("kube-system", "plndr-svcs-lock")));
        assert_eq!(dedicated_lease(&name("lease:kube-system/plndr-svcs-lock@eth1")), None);
        assert_eq!(dedicated_lease(&name("lease:kube-system/plndr-svcs-lock@10.0.0.0/8")), None);
        assert_eq!(dedicated_lease(&name("vip:198.51.100.8")), None);
        let elsewhere = legacy_lease(&name("lease:kube-system/plndr-svcs-lock@10.0.0.0/8"));
        assert_eq!(elsewhere, lease, "peers know nothing of links");
        assert_eq!(dedicated_lease(&name("lease:kube-system/plndr-svcs-lock#1a2b3c4d")), lease);
        let plane =
            dedicated_lease(&name("control-plane:kube-system/plndr-cp-lock#api.example.com"));
        assert_eq!(plane, Some(ObjectKey::new("kube-system", "plndr-cp-lock")));
    }

    #[test]
    fn only_control_plane_group_records_addresses() {
        let vips: BTreeSet<Vip> =
            ["192.0.2.40", "2001:db8::40"].map(|text| text.parse().unwrap()).into();
        let mut both = vip_groups(&["a", "control-plane:kube-system/plndr-cp-lock"]);
        for vip_group in both.values_mut().map(Arc::make_mut) {
            vip_group.vips = vips.clone();
            if vip_group.name.0 != "a" {
                vip_group.role = Role::ControlPlane;
            }
        }
        let node_groups = NodeGroups::from_interfaces([(&both, &Ownership::default())]);
        let expected = BTreeMap::from([(name("control-plane:kube-system/plndr-cp-lock"), vips)]);
        assert_eq!(node_groups.control_plane, expected);
        assert_eq!(node_groups.candidates.len(), 2);
    }

    #[test]
    fn interfaces_are_merged_and_settled_when_all_are() {
        let (candidates, other) = (vip_groups(&["a", "b"]), vip_groups(&["b", "c"]));
        let unsettled = Ownership::default();
        let node_groups =
            NodeGroups::from_interfaces([(&candidates, &owning("b", 3)), (&other, &unsettled)]);
        assert_eq!(
            node_groups.candidates.keys().map(|name| name.0.as_str()).collect::<String>(),
            "abc"
        );
        assert_eq!(node_groups.owned, BTreeMap::from([(name("b"), Epoch(3))]));
        assert!(!node_groups.settled);
        assert!(NodeGroups::from_interfaces([(&candidates, &owning("b", 3))]).settled);
        assert!(!NodeGroups::from_interfaces([]).settled, "nothing is known of no link");
    }
}
