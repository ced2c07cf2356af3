//! VIPs of peers outside a cluster: what a peer says of itself for each, and when their owner makes way for another peer.
//!
//! Peers often check the same servers. When those stall, each peer notices that and the recovery at another moment, and is the
//! healthiest for a short time. A move would end all connections and gain nothing, so a difference has to last.

use crate::election::HelloElection;
use crate::election::handover::HANDOVER_RETRY_DELAY;
use crate::election::members::Member;
use crate::model::hello::{BootId, Candidacy, GroupId, Hello, SenderId};
use crate::model::peer_vip::PeerVipState;
use crate::model::vip_groups::VipGroup;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::state_machine::Time;

/// Time after its start in which a peer leaves a group without owner to a preferred one.
pub(super) const FIRST_CLAIM_DELAY: Duration = Duration::from_secs(1);
/// Time after a recovery in which further failed checks count as flapping. At least one offer falls into it, so checks that fail
/// in step with the offers cannot keep a group on an unhealthy owner.
const FLAPPING_TIME: Duration = HANDOVER_RETRY_DELAY.saturating_mul(2);

/// Processes that should have a group instead of its owner: why, and since when without interruption.
pub(super) type Successors = BTreeMap<(SenderId, BootId, Advantage), Time>;

/// Reason why a peer should have a group instead of its owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Advantage {
    Healthier,
    Preferred,
}

impl HelloElection {
    /// Returns what the hellos of this node list (E50).
    pub(super) fn candidacies(&self) -> Vec<Candidacy> {
        let all = self.desired.peer_vips.iter().map(|(group_id, vip)| Candidacy {
            group: *group_id,
            health: vip.health,
            is_preferred: vip.is_preferred,
        });
        let implied = Candidacy::implied(self.desired.candidate_groups, self.desired.health);
        if all.clone().eq(implied) { Vec::new() } else { all.collect() }
    }

    /// Returns whether the sender of `hello` is a candidate for any VIP of this peer (E50).
    pub(super) fn shares_peer_vip(&self, hello: &Hello) -> bool {
        let listed = hello.candidacies.iter().map(|candidacy| candidacy.group);
        let mut groups = listed.chain(hello.candidate_groups.control_plane);
        groups.any(|group_id| self.desired.peer_vips.contains_key(&group_id))
    }

    /// Returns the time after the start in which this node leaves a group without owner to others (E44, E52).
    pub(super) fn first_claim_delay(&self, group_id: GroupId) -> Duration {
        match self.desired.peer_vips.get(&group_id) {
            Some(vip) if vip.is_preferred => Duration::ZERO,
            Some(vip) if vip.preempt_delay.is_some() => FIRST_CLAIM_DELAY,
            _ => self.options.policy.first_claim_delay,
        }
    }

    /// Notes the groups whose checks were failing `before`, and pass again without this peer having become unhealthy.
    pub(super) fn note_recovered_checks(
        &mut self,
        now: Time,
        before: &BTreeMap<GroupId, PeerVipState>,
    ) {
        let recovered_at = &mut self.times.checks_recovered_at;
        recovered_at.retain(|_, at| now.since(*at) < FLAPPING_TIME);
        for (group_id, vip) in &self.desired.peer_vips {
            let was_failing = before.get(group_id).is_some_and(|vip| vip.is_failing);
            if was_failing && !vip.is_failing && vip.health.is_healthy() {
                recovered_at.insert(*group_id, now);
            }
        }
    }

    /// Returns whether this peer leaves a group with the `owner` that offers it: it may be about to notice the same fault (E51).
    pub(super) fn declines_offer(&self, now: Time, group_id: GroupId, owner: &Member) -> bool {
        let Some(vip) = self.desired.peer_vips.get(&group_id) else { return false };
        if owner.shutting_down {
            return false;
        }
        // The owner may have withdrawn an offer that this peer declined, and still serve.
        if owner.is_silent(now) {
            return true;
        }
        let recovered_at = self.times.checks_recovered_at.get(&group_id);
        let is_flapping = recovered_at.is_some_and(|at| now.since(*at) < FLAPPING_TIME);
        vip.is_failing && !is_flapping
    }

    /// Notes which peers should have an owned group, and returns those for which that has lasted long enough (E51, E52).
    /// `None` in a cluster.
    pub(super) fn update_successors(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
    ) -> Option<BTreeSet<SenderId>> {
        let ours = self.desired.peer_vips.get(&group_id)?;
        let before = &self.held(group_id)?.successors;
        let (mut successors, mut due) = (Successors::new(), BTreeSet::new());
        for (member, theirs) in self.ranking(now, group_id, group).candidates() {
            let is_healthier = group.role.should_hand_over(ours.health, theirs.health);
            // Files may differ while they are edited: two peers that both are preferred leave the group where it is.
            let is_preferred =
                theirs.is_preferred.0 && !ours.is_preferred && theirs.health.is_healthy();
            let delays = [
                (Advantage::Healthier, is_healthier.then_some(ours.handover_delay)),
                (Advantage::Preferred, ours.preempt_delay.filter(|_| is_preferred)),
            ];
            for (advantage, delay) in delays {
                let Some(delay) = delay else { continue };
                let key = (member.id, member.process_start, advantage);
                let since = before.get(&key).copied().unwrap_or(now);
                successors.insert(key, since);
                due.extend((now.since(since) >= delay).then_some(member.id));
            }
        }
        self.held_mut(group_id)?.successors = successors;
        Some(due)
    }
}
