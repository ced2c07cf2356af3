//! Model of an election that always agrees: a group stays with its owner while that may have it, and an address is installed only
//! when no other node has it. The real one is simulated in [`crate::segment`].

use crate::edits::NODES;
use crate::edits::node::Node;
use crate::rng::Rng;
use announcer_core::model::hello::{Epoch, GroupId};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vip_groups::{OwnedGroup, OwnershipByInterface, TakeoverReason};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::NodeName;
use types::state_machine::Time;

#[derive(Default)]
pub(super) struct Election {
    owners: BTreeMap<(InterfaceName, GroupId), (usize, Epoch)>,
    told: [OwnershipByInterface; NODES],
    takeovers: u64,
}

impl Election {
    /// Forgets what the last process on `node` has owned.
    pub(super) fn forget(&mut self, node: usize) {
        self.told[node].clear();
        self.owners.retain(|_, (owner, _)| *owner != node);
    }

    /// Returns the ownership of the nodes for which it has changed.
    pub(super) fn elect(
        &mut self,
        nodes: &[Option<Node>],
        rng: &mut Rng,
    ) -> Vec<(usize, OwnershipByInterface)> {
        let running =
            || nodes.iter().enumerate().filter_map(|(index, node)| Some((index, node.as_ref()?)));
        let mut candidates: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, node) in running() {
            let name = NodeName(node.name().to_owned());
            for (interface, groups) in &node.plan.election.vip_groups {
                for (id, _) in
                    groups.iter().filter(|(_, group)| group.nodes.health_of(&name).is_some())
                {
                    candidates.entry((interface.clone(), *id)).or_default().push(index);
                }
            }
        }
        self.owners.retain(|group, (owner, _)| {
            candidates.get(group).is_some_and(|nodes| nodes.contains(owner))
        });
        for (group, nodes) in candidates {
            self.owners.entry(group).or_insert_with(|| {
                self.takeovers += 1;
                (nodes[rng.between(0, nodes.len() - 1)], Epoch(self.takeovers))
            });
        }
        let mut holders: BTreeMap<Vip, usize> = running()
            .flat_map(|(index, node)| node.addresses().map(move |(_, vip)| (vip, index)))
            .collect();
        let mut changed = Vec::new();
        for (index, node) in running() {
            let ownership = self.ownership_of(index, node, &mut holders);
            if ownership != self.told[index] {
                self.told[index].clone_from(&ownership);
                changed.push((index, ownership));
            }
        }
        changed
    }

    fn ownership_of(
        &self,
        index: usize,
        node: &Node,
        holders: &mut BTreeMap<Vip, usize>,
    ) -> OwnershipByInterface {
        let mut all = OwnershipByInterface::new();
        for (interface, groups) in &node.plan.election.vip_groups {
            let ownership = all.entry(interface.clone()).or_default();
            ownership.settled = true;
            for (id, group) in groups.iter() {
                let Some(&(_, epoch)) =
                    self.owners.get(&(interface.clone(), *id)).filter(|(owner, _)| *owner == index)
                else {
                    continue;
                };
                let vips: BTreeSet<Vip> = group
                    .vips
                    .iter()
                    .copied()
                    .filter(|vip| *holders.entry(*vip).or_insert(index) == index)
                    .collect();
                let (name, since, reason) =
                    (group.name.clone(), Time::START, TakeoverReason::Unowned);
                ownership.groups.insert(
                    *id,
                    OwnedGroup {
                        name,
                        epoch,
                        since,
                        owner_lost_at: None,
                        reason,
                        vips,
                        announce_generation: 0,
                    },
                );
            }
        }
        all
    }
}

pub(super) fn describe(ownership: &OwnershipByInterface) -> String {
    let groups = ownership.values().flat_map(|owned| owned.groups.values());
    let texts = groups.map(|group| {
        format!("{} {:?}", group.name.0, Vec::from_iter(group.vips.iter().map(|vip| vip.ip())))
    });
    texts.collect::<Vec<_>>().join("; ")
}
