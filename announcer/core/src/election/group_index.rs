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
    /// The wanted addresses on the segment, sorted.
    by_vip: Vec<(Vip, GroupId)>,
}

impl GroupIndex {
    pub(super) fn set_wanted(&mut self, groups: &VipGroups) {
        let vips =
            groups.iter().flat_map(|(id, group)| group.l2_vips().iter().map(|vip| (*vip, *id)));
        self.by_vip = vips.collect();
        self.by_vip.sort_unstable();
    }

    /// Returns the wanted groups that have `vip`.
    pub(super) fn groups_of(&self, vip: Vip) -> impl Iterator<Item = GroupId> {
        let first = self.by_vip.partition_point(|(other, _)| *other < vip);
        let from_first = self.by_vip.iter().skip(first);
        from_first.map_while(move |(other, id)| (*other == vip).then_some(*id))
    }
}
