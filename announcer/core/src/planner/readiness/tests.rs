use super::*;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::InterfaceName;
use crate::model::problems::NodeError;
use crate::model::state::cluster::ClusterEvent;
use crate::model::state::ownership::OwnershipEvent;
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use crate::planner::state::{Event, PlannerState};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::state_machine::Time;

fn interface() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

fn vips(count: u8) -> BTreeSet<Vip> {
    (1..=count).map(|number| format!("192.0.2.{number}").parse().unwrap()).collect()
}

fn ownership(settled: bool, vips: BTreeSet<Vip>) -> Event {
    let name = GroupName("vip:192.0.2.1".to_owned());
    let id = GroupId::from(&name);
    let owned = OwnedGroup {
        name,
        epoch: Epoch(1),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips,
        announce_generation: 0,
    };
    let groups = BTreeMap::from([(id, owned)]);
    let ownership = Ownership { groups, settled, ..Ownership::default() };
    Event::Ownership(OwnershipEvent::OwnershipChanged(BTreeMap::from([(interface(), ownership)])))
}

fn placed(vips: BTreeSet<Vip>) -> Event {
    Event::Ownership(OwnershipEvent::AnnouncedVipsChanged(
        vips.into_iter().map(|vip| (interface(), vip)).collect(),
    ))
}

fn listed() -> PlannerState {
    let mut state = PlannerState::default();
    for event in [
        Event::Cluster(ClusterEvent::ServicesSynced),
        Event::Cluster(ClusterEvent::EndpointSlicesSynced),
        Event::Cluster(ClusterEvent::NodesSynced),
        Event::Network(NetworkEvent::InterfacesSynced),
    ] {
        state.apply(event);
    }
    state
}

fn wanted() -> Plan {
    let mut plan = Plan::default();
    plan.election.vip_groups.insert(interface(), Arc::default());
    plan
}

fn readiness(state: &PlannerState, plan: &Plan) -> String {
    not_ready_reason(&state.common, plan).unwrap_or_else(|| "ready".to_owned())
}

#[test]
fn pending_lists_are_named() {
    let mut state = PlannerState::default();
    state.apply(Event::Cluster(ClusterEvent::ServicesSynced));
    state.apply(Event::Network(NetworkEvent::InterfacesSynced));
    let reason = readiness(&state, &Plan::default());
    assert_eq!(reason, "initial sync not finished: EndpointSlices, Nodes");
}

#[test]
fn unsettled_interface_is_named() {
    let mut state = listed();
    let sentence = "still discovering nodes on eth0";
    assert_eq!(readiness(&state, &wanted()), sentence, "nothing was heard of it at all");
    state.apply(ownership(false, BTreeSet::new()));
    assert_eq!(readiness(&state, &wanted()), sentence);
    state.apply(ownership(true, BTreeSet::new()));
    assert_eq!(readiness(&state, &wanted()), "ready");
}

#[test]
fn pending_dns_lookup_blocks_readiness() {
    let mut state = listed();
    let name = GroupName("control-plane:kube-system/plndr-cp-lock#api.example".to_owned());
    let takes = BTreeMap::from([(Role::ControlPlane, name)]);
    let mut plan = Plan::default();
    plan.election.candidate_for = takes;
    assert_eq!(readiness(&state, &plan), "resolving the DNS name of the control plane");
    state.apply(Event::ControlPlaneAddressesResolved(BTreeSet::new()));
    assert_eq!(readiness(&state, &plan), "ready");
}

#[test]
fn uninstalled_owned_address_blocks_readiness() {
    let mut state = listed();
    state.apply(ownership(true, vips(5)));
    state.apply(placed(vips(1)));
    assert_eq!(
        readiness(&state, &wanted()),
        "VIPs not configured yet: 192.0.2.2 on eth0, 192.0.2.3 on eth0, 192.0.2.4 on eth0, and 1 more"
    );
    state.apply(placed(vips(5)));
    assert_eq!(readiness(&state, &wanted()), "ready");
}

#[test]
fn interface_error_blocks_readiness_but_label_error_does_not() {
    let state = listed();
    let complain = |complaint| {
        let mut plan = Plan::default();
        plan.report.node_errors.insert(complaint);
        plan
    };
    let reason = readiness(&state, &complain(NodeError::InterfaceMissing("eth7".to_owned())));
    assert!(reason.contains("eth7 not found"), "{reason}");
    for harmless in [
        NodeError::LabelTooLong("default/web".to_owned()),
        NodeError::RequestedInterfaceMissing("eth7".to_owned()),
    ] {
        assert_eq!(not_ready_reason(&state.common, &complain(harmless)), None);
    }
}
