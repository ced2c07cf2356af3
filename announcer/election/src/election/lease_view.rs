//! What the Lease of a group allows and forbids. Outside a cluster the record in the raft log takes its place.

use crate::election::members::Members;
use crate::election::ranking::{health_for_group, rendezvous_hash};
use crate::election::{ElectionOptions, GroupState, HelloElection};
use crate::model::hello::{GroupId, Sender};
use crate::model::interface_input::DesiredState;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use types::kubernetes::{NodeName, Role};
use types::state_machine::Time;

/// Read-only view of the Lease of one group at one moment.
#[derive(Clone, Copy)]
pub(super) struct LeaseView<'a> {
    options: &'a ElectionOptions,
    desired: &'a DesiredState,
    members: &'a Members,
    /// `None` before the Leases were read.
    records: Option<&'a RecordedOwners>,
    state: Option<&'a GroupState>,
    now: Time,
    group_id: GroupId,
}

impl HelloElection {
    pub(super) fn lease(&self, now: Time, group_id: GroupId) -> LeaseView<'_> {
        let Self { options, desired, members, .. } = self;
        let (records, state) = (self.recorded_owners.as_deref(), self.groups.get(&group_id));
        LeaseView { options, desired, members, records, state, now, group_id }
    }
}

impl<'a> LeaseView<'a> {
    pub(super) fn record(self) -> Option<&'a RecordedOwner> {
        self.records?.get(&self.group_id)
    }

    fn valid_record(self) -> Option<&'a RecordedOwner> {
        self.record().filter(|record| self.now < record.expires_at)
    }

    /// Returns the holder, if it is a node that sends hellos and the Lease has not expired.
    pub(super) fn valid_holder(self) -> Option<&'a NodeName> {
        match &self.valid_record()?.holder {
            GroupHolder::HelloNode { node, .. } => Some(node),
            GroupHolder::LegacyKubeVip(_) | GroupHolder::Released { .. } => None,
        }
    }

    pub(super) fn is_ours(self) -> bool {
        self.valid_holder() == Some(&self.options.sender.node)
    }

    /// Returns whether the Lease names this node, expired or not.
    pub(super) fn names_this_node(self) -> bool {
        let holder = self.record().map(|record| &record.holder);
        matches!(holder, Some(GroupHolder::HelloNode { node, .. }) if *node == self.options.sender.node)
    }

    /// Returns whether the Lease names another node, and has not expired.
    pub(super) fn is_held_by_other(self) -> bool {
        let is_held =
            |record: &RecordedOwner| !matches!(record.holder, GroupHolder::Released { .. });
        self.valid_record().is_some_and(is_held) && !self.is_ours()
    }

    /// Returns the node that the Lease names, expired or not, if that sends hellos and none of them is known here.
    pub(super) fn unheard_holder(self) -> Option<&'a NodeName> {
        let GroupHolder::HelloNode { node, .. } = &self.record()?.holder else { return None };
        self.members.is_on_other_segment(&self.options.sender, node).then_some(node)
    }

    /// Returns whether the Lease names such a node, and has expired.
    pub(super) fn has_lapsed_unheard(self) -> bool {
        self.unheard_holder().is_some() && self.valid_record().is_none()
    }

    fn group(self) -> Option<&'a VipGroup> {
        self.desired.groups.get(&self.group_id).map(AsRef::as_ref)
    }

    /// Returns whether the Lease allows a takeover although no member is heard; `None` before the Leases were read (E17).
    pub(super) fn allows_takeover(self) -> Option<bool> {
        self.records.map(|_| self.valid_record().is_none() || self.is_ours())
    }

    /// Returns the time until which the Lease blocks a takeover.
    pub(super) fn blocked_until(self) -> Option<Time> {
        let record = self.valid_record()?;
        let is_blocked = match &record.holder {
            // E36
            GroupHolder::LegacyKubeVip(_) => true,
            GroupHolder::Released { .. } => false,
            GroupHolder::HelloNode { node, .. } => {
                // E38
                let has_yielded = self.state.is_some_and(|state| state.yielded_to_lease)
                    && !self.members.has_live(self.now);
                // E44
                let is_filtered = self.options.policy.respect_unheard_holder
                    && self.members.is_on_other_segment(&self.options.sender, node);
                !self.is_ours()
                    && self.unhealthy_remote_owner().is_none()
                    && (has_yielded || is_filtered || self.is_arbiter_with(node))
            }
        };
        is_blocked.then_some(record.expires_at)
    }

    /// Returns whether the Lease lets an isolated owner keep the group: it still names this node, or does not contradict
    /// a takeover that was made because it had expired (E32). The control-plane address is kept unless the Lease names
    /// another holder: while no API server is reachable, nothing can be read and no other host may be there (E42).
    pub(super) fn confirms_ownership(self) -> bool {
        let held = self.state.and_then(GroupState::held);
        if self.group().is_some_and(|group| group.role == Role::ControlPlane) {
            self.allows_takeover() != Some(false)
        } else if held.is_some_and(|held| held.reason == TakeoverReason::LeaseExpired) {
            self.allows_takeover() == Some(true)
        } else {
            self.is_ours()
        }
    }

    /// Returns whether only the Lease can decide between this node and `node`: the group is reached by routes, so one
    /// owner is enough for all segments, and `node` is on another one (E39).
    pub(super) fn is_arbiter_with(self, node: &NodeName) -> bool {
        self.group().is_some_and(|group| group.routed)
            && self.members.is_on_other_segment(&self.options.sender, node)
    }

    /// Returns whether this node keeps the group although the Leases name `node`, on another segment, with the same
    /// epoch: both have taken it over at once. If the group has a Lease of its own, the first write wins. If each node
    /// lists it in its own Lease, the higher rendezvous hash wins, which spreads such groups as evenly as ranks do (E39).
    pub(super) fn wins_tie(self, node: &NodeName) -> bool {
        let is_listed = self.desired.candidate_groups.services != Some(self.group_id)
            && self.group().is_some_and(|group| group.role == Role::Services);
        // Both nodes have to get the same result, whatever number their processes have.
        let hash = |node: &NodeName| {
            let instance = self.options.sender.instance_name().to_owned();
            rendezvous_hash(self.group_id, Sender { node: node.clone(), instance }.id())
        };
        self.is_arbiter_with(node) && is_listed && hash(&self.options.sender.node) > hash(node)
    }

    /// Returns the node that the group is to be taken from: it is not heard on this segment, and less healthy than this
    /// node according to the API (E40).
    pub(super) fn unhealthy_remote_owner(self) -> Option<&'a NodeName> {
        let node = self.valid_holder()?;
        let their_health = self.desired.unhealthy_nodes.get(node)?;
        let group = self.group().filter(|group| group.role == Role::Services)?;
        let their_health = group.nodes.health_of(node)?.max(*their_health);
        let our_health = health_for_group(group, &self.options.sender.node, self.desired.health)?;
        let should_hand_over = group.role.should_hand_over(their_health, our_health);
        (should_hand_over && self.is_arbiter_with(node)).then_some(node)
    }
}
