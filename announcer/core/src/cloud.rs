//! Addresses that a cloud routes to one server, and moves on request. The owner of a VIP has it assigned to its server.
//!
//! ```text
//!   ownership --> Claims --+--> Mover <--> CloudApi: Equinix Metal, or a file of requests
//!                          +--> Notifier: a command on the host
//!                                   |
//!                              Assignments --> planner: status and warnings of Services
//! ```

pub mod api_file;
pub mod metal;
pub mod metal_bgp;
pub mod mover;
pub mod notifier;
pub mod options;
pub mod planning;
pub mod refusals;
mod template;

use crate::model::hello::{Epoch, GroupId};
use crate::model::interface_input::InterfaceInputs;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::{EligibleNodes, OwnershipByInterface, TakeoverReason};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;
use types::address::Vip;
use types::cloud_request::Request;
use types::kubernetes::{NodeName, Role};
use types::state_machine::Time;

/// Ownership of one address by this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    /// Epoch of its group.
    pub epoch: Epoch,
    /// Services or control plane.
    pub role: Role,
    /// Time until which the Lease or the raft log names this node as the owner: `Time::START` if they do not, `None` with
    /// [`OwnerStore::None`].
    pub recorded_until: Option<Time>,
    /// The address must not be moved before the record names this node. A node that cannot reach the API server or its
    /// peers sees the record of a healthy owner expire, and takes over, too.
    pub needs_record: bool,
    /// Its group, if another node could take that.
    pub movable_group: Option<GroupId>,
    /// A healthy node has handed this group of Services over, as it does to spread the load.
    pub is_from_healthy_owner: bool,
}

impl Claim {
    /// Returns whether the record names another owner, has expired, or is unknown.
    fn lacks_record(&self, now: Time) -> bool {
        self.recorded_until.is_some_and(|until| now >= until)
    }
}

/// What records the owners beside the hellos.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnerStore {
    /// Nothing that matters here: there is no other node, ARP moves the addresses, or the Lease is the election itself.
    None,
    /// The raft log of two peers. A takeover cannot wait for it, because one of them is no majority.
    RaftOfTwo,
    /// The raft log of more peers.
    Raft,
    /// Leases.
    Leases,
}

/// The addresses that this node owns.
pub type Claims = BTreeMap<Vip, Claim>;

/// Returns the addresses of the groups that `node` owns.
#[must_use]
pub fn claims(
    node: &NodeName,
    interfaces: &InterfaceInputs,
    ownership: &OwnershipByInterface,
    store: OwnerStore,
    records: Option<&RecordedOwners>,
) -> Claims {
    let mut claims = Claims::new();
    for (interface, ownership) in ownership {
        let Some(input) = interfaces.get(interface) else { continue };
        for (id, owned) in &ownership.groups {
            let Some(group) = input.desired.groups.get(id) else { continue };
            let is_ours = |record: &&RecordedOwner| matches!(&record.holder, GroupHolder::HelloNode { node: holder, .. } if holder == node);
            let record = records.and_then(|records| records.get(id)).filter(is_ours);
            let recorded_until = record.map_or(Time::START, |record| record.expires_at);
            let is_unheard = matches!(
                owned.reason,
                TakeoverReason::Unowned | TakeoverReason::Regrouped | TakeoverReason::LeaseExpired
            );
            let can_wait = match store {
                OwnerStore::None | OwnerStore::RaftOfTwo => false,
                OwnerStore::Raft => true,
                // `kubeadm init` needs the address before it grants access to Leases.
                OwnerStore::Leases => records.is_some() || group.role == Role::Services,
            };
            let has_other_node = match &group.nodes {
                EligibleNodes::All | EligibleNodes::Preferred(_) => !input.desired.is_single_node,
                EligibleNodes::Only(nodes) => nodes.keys().any(|other| other != node),
            };
            let claim = Claim {
                movable_group: (store != OwnerStore::None && has_other_node).then_some(*id),
                is_from_healthy_owner: group.role == Role::Services
                    && matches!(&owned.reason, TakeoverReason::HandedOver(from) if !input.desired.unhealthy_nodes.contains_key(from)),
                epoch: owned.epoch,
                role: group.role,
                recorded_until: (store != OwnerStore::None).then_some(recorded_until),
                needs_record: is_unheard && can_wait,
            };
            let vips = if group.routed { &group.vips } else { &owned.vips };
            claims.extend(vips.iter().map(|vip| (*vip, claim)));
        }
    }
    claims
}

/// State of an owned address in the cloud.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment {
    /// It was assigned to this node when that was last checked.
    pub is_assigned: bool,
    /// Why it cannot be assigned or checked.
    pub problem: Option<String>,
}

/// The state of all owned addresses.
pub type Assignments = BTreeMap<Vip, Assignment>;

/// What a response says about one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// It is assigned to this node.
    Assigned,
    /// The cloud is still moving it.
    Moving,
    /// It is not on this page of the list.
    NextPage,
    /// It is assigned to another server or to none. These requests, in order, assign it to this node.
    NotAssigned(Vec<Request>),
    /// It is not assigned to this node and cannot be, for this reason; such as another region.
    Impossible(String),
}

/// Time limits of the [`mover::Mover`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Longest pause after a failure.
    pub max_retry_delay: Duration,
    /// Time after which an address that is still moving is reported as a problem.
    pub move_timeout: Duration,
    /// Longest time between two checks of an assigned address.
    pub recheck_interval: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_retry_delay: Duration::from_secs(30),
            move_timeout: Duration::from_secs(600),
            recheck_interval: Duration::from_secs(60),
        }
    }
}

/// The requests of one cloud, and the meaning of its responses. Every error is a message for the operator.
pub trait CloudApi: Debug + Send {
    /// Returns the next request that finds out what moves need, such as the ID of this server; `None` once all is known.
    ///
    /// # Errors
    /// The request cannot be built.
    fn prepare(&self) -> Result<Option<Request>, String>;

    /// Reads the response to that request.
    ///
    /// # Errors
    /// It does not have what is needed.
    fn read_prepare_response(&mut self, body: &Value) -> Result<(), String>;

    /// Returns the request that shows where `vip` is. It changes nothing. Pages are counted from 1.
    ///
    /// # Errors
    /// The request cannot be built.
    fn look(&self, vip: Vip, page: u32) -> Result<Request, String>;

    /// Reads the response to that request.
    ///
    /// # Errors
    /// The cloud does not have the address, or it must not be moved.
    fn read_lookup(&self, vip: Vip, page: u32, body: &Value) -> Result<Observation, String>;

    /// Takes `spec.providerID` of this Node.
    fn set_provider_id(&mut self, _provider_id: &str) {}
}

#[cfg(test)]
mod tests;
