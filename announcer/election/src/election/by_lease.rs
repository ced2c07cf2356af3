//! Ownership without hellos (`vip_hello_interval=0`): the leader, elected by a Lease as in client-go, owns everything.

use crate::election::{ElectionEvent, ReleaseReason};
use crate::model::hello::{Epoch, GroupId};
use crate::model::vip_groups::{
    OwnedGroup, Ownership, ShutdownProgress, TakeoverReason, VipGroups,
};
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Uninterrupted leadership of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipTerm {
    /// Number of the term.
    pub number: u64,
    /// Time at which it began.
    pub since: Time,
}

/// Returns what `node` owns of these groups: as the leader everything it is eligible for, otherwise nothing. A process
/// that is `shutting_down` owns nothing (E47).
#[must_use]
pub fn ownership_of_leader(
    node: &NodeName,
    groups: &VipGroups,
    term: Option<LeadershipTerm>,
    shutting_down: bool,
) -> Ownership {
    let owned_groups = |term: LeadershipTerm| {
        let eligible = groups.iter().filter(|(_, group)| group.nodes.health_of(node).is_some());
        eligible.map(move |(id, group)| {
            let owned_group = OwnedGroup {
                name: group.name.clone(),
                epoch: Epoch(term.number),
                since: term.since,
                owner_lost_at: None,
                reason: TakeoverReason::LeaseExpired,
                vips: group.l2_vips().clone(),
                announce_generation: 0,
            };
            (*id, owned_group)
        })
    };
    let groups = term.filter(|_| !shutting_down).into_iter().flat_map(owned_groups).collect();
    let shutdown =
        if shutting_down { ShutdownProgress::Released } else { ShutdownProgress::Unfinished };
    Ownership { groups, settled: true, shutdown, ..Ownership::default() }
}

/// Returns the events between the ownership `before` and `after`; `reason` is the reason for all releases.
#[must_use]
pub fn ownership_events(
    before: &Ownership,
    after: &Ownership,
    reason: &ReleaseReason,
) -> Vec<ElectionEvent> {
    let is_new = |(id, owned): &(&GroupId, &OwnedGroup)| {
        before.groups.get(id).is_none_or(|known| known.epoch != owned.epoch)
    };
    let taken_over =
        after.groups.iter().filter(is_new).map(|(id, owned)| ElectionEvent::TakenOver {
            group_id: *id,
            reason: owned.reason.clone(),
            owner_silence: Duration::ZERO,
        });
    let released = before.groups.keys().filter(|id| !after.groups.contains_key(id));
    let released =
        released.map(|id| ElectionEvent::Released { group_id: *id, reason: reason.clone() });
    taken_over.chain(released).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hello::{GroupId, GroupName};
    use crate::model::vip_groups::{EligibleNodes, VipGroup};
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;
    use types::kubernetes::{NodeHealth, Role};

    fn groups() -> VipGroups {
        let vips = BTreeSet::from(["198.51.100.8".parse().unwrap()]);
        let elsewhere = BTreeMap::from([(NodeName("n2".to_owned()), NodeHealth::HEALTHY)]);
        let each = [
            ("everywhere", EligibleNodes::All),
            ("elsewhere", EligibleNodes::Only(Arc::new(elsewhere))),
        ];
        let each = each.map(|(name, nodes)| {
            let name = GroupName(name.to_owned());
            let id = GroupId::from(&name);
            (
                id,
                Arc::new(VipGroup {
                    name,
                    vips: vips.clone(),
                    nodes,
                    preferred_nodes: Arc::default(),
                    services: BTreeSet::new(),
                    role: Role::Services,
                    routed: false,
                }),
            )
        });
        each.into()
    }

    fn ownership(term: Option<LeadershipTerm>, leaving: bool) -> Ownership {
        ownership_of_leader(&NodeName("n1".to_owned()), &groups(), term, leaving)
    }

    const TERM: LeadershipTerm = LeadershipTerm { number: 3, since: Time::START };

    #[test]
    fn leader_owns_all_eligible_groups() {
        let leader = ownership(Some(TERM), false);
        let owned: Vec<_> = leader.groups.values().collect();
        assert_eq!(owned.len(), 1);
        assert_eq!((owned[0].name.0.as_str(), owned[0].epoch), ("everywhere", Epoch(3)));
        assert_eq!(owned[0].vips.len(), 1);
        assert!(leader.settled);
        assert_eq!(leader.shutdown, ShutdownProgress::Unfinished);
    }

    #[test]
    fn each_change_is_one_event() {
        let (leads, follows) = (ownership(Some(TERM), false), ownership(None, false));
        let id = *leads.groups.keys().next().unwrap();
        let taken_over = ElectionEvent::TakenOver {
            group_id: id,
            reason: TakeoverReason::LeaseExpired,
            owner_silence: Duration::ZERO,
        };
        let released =
            ElectionEvent::Released { group_id: id, reason: ReleaseReason::LeaseHeldElsewhere };
        assert_eq!(
            ownership_events(&follows, &leads, &ReleaseReason::LeaseHeldElsewhere),
            std::slice::from_ref(&taken_over)
        );
        assert_eq!(
            ownership_events(&leads, &follows, &ReleaseReason::LeaseHeldElsewhere),
            [released]
        );
        assert_eq!(ownership_events(&leads, &leads, &ReleaseReason::LeaseHeldElsewhere), []);
        let again = ownership(Some(LeadershipTerm { number: 4, ..TERM }), false);
        assert_eq!(
            ownership_events(&leads, &again, &ReleaseReason::LeaseHeldElsewhere),
            [taken_over]
        );
    }

    #[test]
    fn follower_or_leaving_leader_owns_nothing() {
        let nothing = Ownership { settled: true, ..Ownership::default() };
        assert_eq!(ownership(None, false), nothing);
        assert_eq!(
            ownership(Some(TERM), true),
            Ownership { shutdown: ShutdownProgress::Released, ..nothing }
        );
    }
}
