//! Provisional ownership. A node that hears nobody cannot tell whether the owner is lost or it is cut off itself. It answers,
//! in case there are clients on its side, but claims the group in an epoch that loses against every other one: in hellos, in
//! Leases and in the raft log. So its return takes nothing from an owner.

use crate::election::{GroupState, HelloElection};
use crate::model::hello::GroupId;
use crate::model::vip_groups::TakeoverReason;
use std::time::Duration;
use types::state_machine::Time;

/// Time after the first witness in which an owner that is still there is heard.
pub(super) const CONFIRMATION_TIME: Duration = Duration::from_secs(1);
/// A view of the records within this time after the takeover shows that they could be read and written all along.
const PROMPT_VIEW_TIME: Duration = Duration::from_millis(1_500);
/// Time for an owner to renew its record, and for that to be seen here, after the records could not be read.
const RENEWAL_WAIT: Duration = Duration::from_secs(3);

/// State of an ownership that is not confirmed yet (E48).
#[derive(Debug, Clone)]
pub(super) struct Provisional {
    /// The record names a node of which no hello is known, so its silence proves nothing.
    needs_record: bool,
    /// Time from which on a witness and no other owner were heard.
    witnessed_at: Option<Time>,
    /// Time from which on the records could be read, and named no other owner.
    unrecorded_since: Option<Time>,
}

impl HelloElection {
    /// Returns the state of a provisional ownership that begins now.
    pub(super) fn new_provisional(&self, now: Time, group_id: GroupId) -> Provisional {
        let needs_record = self.lease(now, group_id).unheard_holder().is_some();
        Provisional { needs_record, witnessed_at: None, unrecorded_since: None }
    }

    /// Confirms groups for which no other owner was heard although the segment works (E49).
    pub(super) fn confirm_by_witness(&mut self, now: Time) {
        let wait = CONFIRMATION_TIME.max(self.options.interval * 3);
        let mut confirmed = Vec::new();
        self.index.provisional.retain(|group_id| {
            let held = self.groups.get(group_id).and_then(GroupState::held);
            held.is_some_and(|held| held.provisional.is_some())
        });
        for group_id in &self.index.provisional {
            let Some(held) = self.groups.get_mut(group_id).and_then(GroupState::held_mut) else {
                continue;
            };
            let Some(provisional) = held.provisional.as_mut() else { continue };
            if provisional.needs_record {
                continue;
            }
            provisional.witnessed_at.take_if(|at| held.contested_at >= Some(*at));
            let alone_since = held.contested_at.unwrap_or_default().max(held.since);
            match provisional.witnessed_at {
                Some(at) if now.since(at) >= wait => confirmed.push(*group_id),
                None if self.connectivity.has_witness_since(alone_since) => {
                    provisional.witnessed_at = Some(now);
                    self.hello_queue.request_hellos(now, wait);
                }
                _ => {}
            }
        }
        for group_id in confirmed {
            self.bump_epoch(group_id);
        }
    }

    /// Confirms a group whose probes have just ended, if a prompt view came before. Waiting for the next one would leave the
    /// addresses on all nodes that have taken the group at once (E49).
    pub(super) fn confirm_after_probes(&mut self, now: Time, group_id: GroupId) {
        let Some(held) = self.held(group_id) else { return };
        let viewed_at = held.provisional.as_ref().and_then(|state| state.unrecorded_since);
        if viewed_at.is_some() && now.since(held.since) < PROMPT_VIEW_TIME {
            self.confirm_by_record(now, group_id);
        }
    }

    /// Confirms a group if the view of the records that has just arrived names this node, or no other one (E49).
    pub(super) fn confirm_by_record(&mut self, now: Time, group_id: GroupId) {
        let lease = self.lease(now, group_id);
        let (is_ours, is_held_by_other) = (lease.is_ours(), lease.is_held_by_other());
        let has_addresses =
            self.desired.groups.get(&group_id).is_some_and(|group| !group.l2_vips().is_empty());
        let is_cloud = self.options.policy.record_takes_precedence;
        let Some(held) = self.held_mut(group_id) else { return };
        let Some(provisional) = held.provisional.as_mut() else { return };
        if is_held_by_other {
            provisional.unrecorded_since = None;
            return;
        }
        let since = *provisional.unrecorded_since.get_or_insert(now);
        // Without a witness the probes may have reached nobody, and a prompt view may be the first after the return.
        let may_be_back = has_addresses && !is_cloud && held.reason == TakeoverReason::LeaseExpired;
        let is_prompt = since.since(held.since) < PROMPT_VIEW_TIME && !may_be_back;
        let is_lapsed = is_prompt || now.since(since) >= RENEWAL_WAIT;
        // A record also expires while nobody can write it. Its holder then still answers for the addresses.
        let may_be_answered = has_addresses && held.free_vips.is_empty();
        if is_ours || is_lapsed && !may_be_answered {
            self.bump_epoch(group_id);
        }
    }
}
