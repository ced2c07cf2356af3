//! A Service that has its addresses: where it is announced, whether by this node, and what features add to it.

use crate::model::announcement::Announcement;
use crate::model::candidates::Candidates;
use crate::model::config::Config;
use crate::model::hello::GroupId;
use crate::model::interface::InterfaceName;
use crate::model::interface_resolver::InterfaceChoice;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::vip_groups::{EligibleNodes, OwnedGroup};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Ingress, ObjectKey, Role, Service};

/// Service that has its addresses.
pub struct EligibleService<'a> {
    /// The Service.
    pub service: &'a Service,
    /// Its addresses, without those that are not leased yet; at least one.
    pub vips: Vec<Vip>,
    /// Nodes that may announce it as far as its pods are concerned.
    pub eligible_nodes: EligibleNodes,
    /// Nodes that its pool and its subnet allow; `None` if it has neither to say so.
    pub candidates: Option<Arc<Candidates>>,
    /// Without an election, the candidates that serve all Services of an address. Only these have a route to it.
    pub common_nodes: BTreeMap<Vip, Arc<EligibleNodes>>,
    /// Its addresses that get no route to this node yet, because kube-proxy is not ready for them.
    pub waiting_vips: Vec<Vip>,
    /// Its new addresses that get no route yet, because a host in their subnet may have them.
    pub unconfirmed_vips: Vec<Vip>,
    /// Who probes its new addresses.
    pub probed_by: ProbedBy,
    /// Where it is announced.
    pub placement: Placement,
    /// Its VIP group, if there is an election and an interface for it.
    pub group: Option<(InterfaceName, GroupId)>,
    /// What all features add to it.
    pub contribution: Contribution,
}

impl EligibleService<'_> {
    /// Returns its addresses.
    pub fn vips(&self) -> impl Iterator<Item = Vip> {
        self.vips.iter().copied()
    }

    /// Returns whether its endpoints let any node serve it.
    pub fn has_endpoints(&self) -> bool {
        !matches!(&self.eligible_nodes, EligibleNodes::Only(nodes) if nodes.is_empty())
    }

    /// Returns how it is announced.
    pub const fn announcement(&self) -> &Announcement {
        &self.placement.announcement
    }

    /// Returns whether one node is elected for it.
    pub fn has_owner(&self) -> bool {
        self.announcement().has_owner()
    }

    /// Returns whether every node that may serve it has a route to it.
    pub fn is_ecmp(&self) -> bool {
        !self.has_owner() && self.announcement().is_announced()
    }

    /// Returns the addresses whose routes and packet filter it has a say in.
    pub fn own_vips(&self) -> impl Iterator<Item = Vip> {
        self.vips().filter(|vip| !self.placement.announced_for_others.contains(vip))
    }

    /// Returns the VIP group of the Service if this node owns it.
    pub fn owned_group<'s>(&self, state: &'s State) -> Option<&'s OwnedGroup> {
        let (interface, id) = self.group.as_ref()?;
        state.ownership.owned_group(interface, *id)
    }

    /// Returns whether this node owns the Service, and has done all that clients need to reach it.
    pub fn is_fully_announced(&self, state: &State) -> bool {
        let (Some((interface, _)), Some(owned)) = (&self.group, self.owned_group(state)) else {
            return false;
        };
        // An interface without IPv6 never gets that address; a warning says so.
        let is_done = |vip: Vip| {
            owned.vips.contains(&vip)
                && (state.ownership.is_announced(interface, vip)
                    || vip.ip().is_ipv6() && !state.network.has_ipv6(interface))
        };
        (!self.announcement().layer2 || self.vips().all(is_done))
            && !self.contribution.is_unreachable
            && self.unconfirmed_vips.is_empty()
    }

    /// Returns the VIP group of the Service if this node owns it and announces all VIPs of the Service.
    pub fn fully_announced_group<'s>(&self, state: &'s State) -> Option<&'s OwnedGroup> {
        let (interface, _) = self.group.as_ref()?;
        let owned_group = self.owned_group(state)?;
        let is_announced =
            |vip| owned_group.vips.contains(&vip) && state.ownership.is_announced(interface, vip);
        let is_complete = !self.announcement().layer2 || self.vips().all(is_announced);
        is_complete.then_some(owned_group)
    }

    /// Returns the nodes that may have a route to its address `vip` where no owner is elected.
    pub fn nodes_for(&self, vip: Vip) -> &EligibleNodes {
        self.common_nodes.get(&vip).map_or(&self.eligible_nodes, Arc::as_ref)
    }

    /// Returns `true` if traffic to any address of the Service should reach this node.
    pub fn is_served_here(&self, state: &State, config: &Config) -> bool {
        self.vips().any(|vip| self.is_routed_here(vip, state, config))
    }

    /// Returns `true` if traffic to its address `vip` should reach this node.
    pub fn is_routed_here(&self, vip: Vip, state: &State, config: &Config) -> bool {
        if self.unconfirmed_vips.contains(&vip) {
            return false;
        }
        if self.has_owner() {
            return self.fully_announced_group(state).is_some() || self.is_draining(state);
        }
        self.announcement().is_announced()
            && self.nodes_for(vip).may_serve(&config.node)
            && !self.waiting_vips.contains(&vip)
    }

    /// Returns `true` if the route of `vip` to this node should be withdrawn: a healthier node may serve it, or with
    /// election another node owns it now.
    pub fn should_drain(&self, vip: Vip, state: &State) -> bool {
        if self.has_owner() {
            return self.is_draining(state);
        }
        let nodes = self.nodes_for(vip);
        state.ownership.healthier_nodes(Role::Services).any(|healthier| nodes.may_serve(healthier))
    }

    fn is_draining(&self, state: &State) -> bool {
        self.group
            .as_ref()
            .is_some_and(|(interface, id)| state.ownership.is_draining(interface, *id))
    }
}

/// Who probes the new addresses of a Service, and brings them into its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbedBy {
    /// The node that writes its status anyway.
    StatusWriter,
    /// This node, as the prober of their subnet.
    ThisNode,
    /// The prober of a subnet that this node is not in.
    OtherSubnet,
}

/// Where and how a Service is announced.
pub struct Placement {
    /// The VIP group.
    pub group: GroupKey,
    /// How the addresses are announced.
    pub announcement: Announcement,
    /// Its pods decide which nodes may own the group. Not if it follows another namespace.
    pub restricts_nodes: bool,
    /// Its addresses that another Service had first.
    pub shared: Vec<Vip>,
    /// Those of them that belong to another namespace.
    pub of_other_namespaces: Vec<Vip>,
    /// Those of these that are announced for that namespace.
    pub announced_for_others: Vec<Vip>,
    /// Its annotation that has no effect there, with the reason.
    pub ignored: Option<String>,
}

/// A group and its interface: one group on two interfaces is two VIP groups.
pub type GroupKey = (InterfaceChoice, GroupIdentity);

/// Subject that a VIP group is named after.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupIdentity {
    /// Services of a group, named by a Lease.
    Lease(ObjectKey),
    /// Services named by a DNS name. Nodes may see different addresses of it for a moment, and still must agree on one owner:
    /// two would overwrite each other's status.
    DnsName(String),
    /// Services that share addresses, named by the lowest one.
    Address(Vip),
}

/// Values of annotations by name; `None` removes one.
pub type AnnotationChanges = BTreeMap<&'static str, Option<String>>;

/// What a feature adds to a Service.
#[derive(Debug, Default)]
pub struct Contribution {
    /// Entries of the status behind those of its VIPs, once these are announced.
    pub ingress: Vec<Ingress>,
    /// Annotations that are written with them.
    pub annotations: AnnotationChanges,
    /// Clients cannot reach it yet, so the status waits.
    pub is_unreachable: bool,
    /// The warning that says why, unless that is only a matter of time.
    pub obstacle: Option<ServiceWarning>,
    /// VIPs that cannot be used, and leave the status.
    pub unusable_vips: Vec<Vip>,
    /// What it asks for and does not get. All nodes know that, and the owner of the default group reports it.
    pub request_warnings: Vec<ServiceWarning>,
    /// What only this node knows, and reports.
    pub local_warnings: Vec<ServiceWarning>,
}

impl Contribution {
    /// Returns the sum of both.
    pub fn and(mut self, other: Self) -> Self {
        self.ingress.extend(other.ingress);
        self.annotations.extend(other.annotations);
        self.is_unreachable |= other.is_unreachable;
        self.obstacle = self.obstacle.or(other.obstacle);
        self.unusable_vips.extend(other.unusable_vips);
        self.request_warnings.extend(other.request_warnings);
        self.local_warnings.extend(other.local_warnings);
        self
    }
}
