//! Finds groups without a look at all of them. Each Service may be a group of its own, and every frame needs some of this.

use crate::model::hello::GroupId;
use crate::model::vip_groups::VipGroups;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::state_machine::Time;

/// The groups by the role of this node, and by their addresses.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupIndex {
    pub(super) owned: BTreeSet<GroupId>,
    /// Those of them that were taken provisionally, until they are found to be confirmed.
    pub(super) provisional: BTreeSet<GroupId>,
    /// Groups whose addresses are leaving the interface, and when they count as released anyway.
    pub(super) releasing: BTreeMap<GroupId, Time>,
    pub(super) by_vip: GroupsByVip,
}

impl GroupIndex {
    /// Returns the wanted groups that have `vip`.
    pub(super) fn groups_of(&self, vip: Vip) -> impl Iterator<Item = GroupId> {
        self.by_vip.groups_of(vip)
    }
}

/// The wanted addresses on the segment with their groups, sorted.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupsByVip(Vec<(Vip, GroupId)>);

impl GroupsByVip {
    pub(super) fn new(groups: &VipGroups) -> Self {
        let vips =
            groups.iter().flat_map(|(id, group)| group.l2_vips().iter().map(|vip| (*vip, *id)));
        let mut sorted = Vec::from_iter(vips);
        sorted.sort_unstable();
        Self(sorted)
    }

    /// Returns the groups that have `vip`.
    pub(super) fn groups_of(&self, vip: Vip) -> impl Iterator<Item = GroupId> {
        let first = self.0.partition_point(|(other, _)| *other < vip);
        let from_first = self.0.iter().skip(first);
        from_first.map_while(move |(other, id)| (*other == vip).then_some(*id))
    }

    /// Returns the addresses that are in another group than in `old`, with the old and the new one.
    pub(super) fn changes_since(&self, old: &Self) -> Vec<(Vip, GroupId, GroupId)> {
        let mut changes = Vec::new();
        // One pass over both lists: this runs with every edit, and there may be 10,000 addresses.
        let mut current = self.0.iter().peekable();
        for entry in &old.0 {
            while current.next_if(|other| *other < entry).is_some() {}
            if current.peek() == Some(&entry) {
                continue;
            }
            let (vip, from) = *entry;
            if let Some(to) = self.groups_of(vip).next() {
                changes.push((vip, from, to));
            }
        }
        changes
    }
}
