//! What this node owns and announces, and what it has found out by probing addresses.

use crate::model::affected::{Affected, changed_keys};
use crate::model::hello::GroupId;
use crate::model::interface::{Interface, InterfaceName};
use crate::model::vip_groups::{OwnedGroup, Ownership, OwnershipByInterface, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeName, Role};

/// Addresses to probe by ARP or NDP.
pub type WantedProbes = BTreeMap<Vip, WantedProbe>;
/// For those of them that were probed: whether a host answers.
pub type ProbeResults = BTreeMap<Vip, bool>;

/// How an address is probed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedProbe {
    /// The interface of its subnet.
    pub interface: Interface,
    /// Which answers count.
    pub checks: AnswerChecks,
}

/// What tells the answer of another host from other answers. By default every answer counts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AnswerChecks {
    /// An address of this node in the subnet. Without one it cannot ping, so the answer of a proxy counts, too.
    pub source: Option<IpAddr>,
    /// The gateways on the interface, in the family of the address. They may answer by proxy.
    pub gateways: Vec<IpAddr>,
    /// The answers of nodes of this cluster do not count.
    pub ignores_nodes: bool,
}

/// A change of what this node owns, or knows of other hosts with its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnershipEvent {
    /// Complete set of VIP groups that this node owns, by interface.
    OwnershipChanged(BTreeMap<InterfaceName, Ownership>),
    /// Complete set of VIPs that are installed on an interface and announced.
    AnnouncedVipsChanged(BTreeSet<(InterfaceName, Vip)>),
    /// Another host keeps answering for an address of a group that this node owns.
    AddressConflictConfirmed(Vip),
    /// Another host has sent a frame with an address that this node announces.
    AddressDisputed(Vip),
    /// Complete set of the results of the probes that the plan asks for.
    AddressesProbed(ProbeResults),
}

/// Ownership of this node on all interfaces.
#[derive(Debug, Clone, Default)]
pub struct NodeOwnership {
    /// What this node owns.
    pub by_interface: OwnershipByInterface,
    announced_vips: BTreeSet<(InterfaceName, Vip)>,
    /// Owned addresses that another host keeps answering for.
    conflicts: BTreeSet<Vip>,
    /// Announced addresses that another host has used, until it no longer answers for them.
    disputed: BTreeSet<Vip>,
    probe_results: ProbeResults,
}

impl NodeOwnership {
    /// Applies an event, and returns what has to be planned again.
    pub fn apply(&mut self, event: OwnershipEvent) -> Affected {
        match event {
            OwnershipEvent::OwnershipChanged(ownership) => {
                Affected::by_replacing(&mut self.by_interface, ownership, |known, new| {
                    changed_vips(known, new).map_or(Affected::Everything, Affected::vips)
                })
            }
            OwnershipEvent::AnnouncedVipsChanged(vips) => {
                self.disputed.retain(|vip| vips.iter().any(|(_, announced)| announced == vip));
                Affected::by_replacing(&mut self.announced_vips, vips, |known, new| {
                    Affected::vips(known.symmetric_difference(new).map(|(_, vip)| *vip))
                })
            }
            OwnershipEvent::AddressConflictConfirmed(vip) => {
                self.conflicts.insert(vip);
                Affected::vips([vip])
            }
            OwnershipEvent::AddressDisputed(vip) => {
                self.disputed.insert(vip);
                Affected::vips([vip])
            }
            OwnershipEvent::AddressesProbed(results) => {
                self.disputed.retain(|vip| results.get(vip) != Some(&false));
                Affected::by_replacing(&mut self.probe_results, results, |known, new| {
                    Affected::vips(changed_keys(known, new).copied())
                })
            }
        }
    }

    /// Returns `true` if another host was found to answer for `vip` while this node probed it.
    pub fn has_conflict(&self, vip: Vip) -> bool {
        self.conflicts.contains(&vip)
    }

    /// Returns whether another host has used `vip` while this node announces it.
    pub fn is_disputed(&self, vip: Vip) -> bool {
        self.disputed.contains(&vip)
    }

    /// Returns whether another host answers for `vip`; `None` if it was not probed.
    pub fn probe_result(&self, vip: Vip) -> Option<bool> {
        self.probe_results.get(&vip).copied()
    }

    /// Forgets the conflicts of addresses that this node does not probe any more; `groups` are those of the last plan.
    pub fn forget_ended_conflicts(&mut self, groups: &BTreeMap<InterfaceName, Arc<VipGroups>>) {
        let is_probed = |vip: &Vip| {
            self.by_interface.iter().any(|(interface, ownership)| {
                let is_wanted = |id| {
                    groups
                        .get(interface)
                        .and_then(|groups| groups.get(id))
                        .is_some_and(|group| group.vips.contains(vip))
                };
                ownership
                    .groups
                    .iter()
                    .any(|(id, owned)| is_wanted(id) && !owned.vips.contains(vip))
            })
        };
        self.conflicts.retain(is_probed);
    }

    /// Returns the number of VIPs that are installed and announced.
    #[must_use]
    pub fn announced_vip_count(&self) -> usize {
        self.announced_vips.len()
    }

    /// Returns the state of the VIP `group` if this node owns it on `interface`.
    #[must_use]
    pub fn owned_group(&self, interface: &InterfaceName, group: GroupId) -> Option<&OwnedGroup> {
        self.by_interface.get(interface)?.groups.get(&group)
    }

    /// Returns `true` if another node took over `group` from this one and routers may still send its traffic here.
    #[must_use]
    pub fn is_draining(&self, interface: &InterfaceName, group: GroupId) -> bool {
        self.by_interface
            .get(interface)
            .is_some_and(|ownership| ownership.draining.contains(&group))
    }

    /// Returns the nodes that are so much healthier in `role` that this node should stop serving.
    pub fn healthier_nodes(&self, role: Role) -> impl Iterator<Item = &NodeName> {
        self.by_interface
            .values()
            .filter_map(move |ownership| ownership.healthier_nodes.get(&role))
            .flatten()
    }

    /// Returns `true` if the elections on all interfaces are settled, so this node owns nothing else.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        !self.by_interface.is_empty()
            && self
                .by_interface
                .values()
                .all(|ownership| ownership.settled && !ownership.incomplete)
    }

    /// Returns `true` if `vip` is installed on `interface` and announced there.
    #[must_use]
    pub fn is_announced(&self, interface: &InterfaceName, vip: Vip) -> bool {
        self.announced_vips.contains(&(interface.clone(), vip))
    }
}

/// Returns the addresses that were added to or removed from owned groups; `None` if there are other differences.
fn changed_vips(
    before: &BTreeMap<InterfaceName, Ownership>,
    after: &BTreeMap<InterfaceName, Ownership>,
) -> Option<BTreeSet<Vip>> {
    let mut changed = BTreeSet::new();
    if !before.keys().eq(after.keys()) {
        return None;
    }
    for (before, after) in before.values().zip(after.values()) {
        let is_same = before.groups.keys().eq(after.groups.keys())
            && before.settled == after.settled
            && before.incomplete == after.incomplete
            && before.draining == after.draining
            && before.healthier_nodes == after.healthier_nodes;
        if !is_same {
            return None;
        }
        for (before, after) in before.groups.values().zip(after.groups.values()) {
            if before.epoch != after.epoch {
                return None;
            }
            changed.extend(before.vips.symmetric_difference(&after.vips));
        }
    }
    Some(changed)
}
