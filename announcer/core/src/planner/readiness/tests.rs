use super::*;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::interface::InterfaceName;
use crate::model::problems::NodeError;
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use crate::planner::state::Event;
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
    let claims = BTreeMap::from([(id, owned)]);
    let ownership = Ownership { groups: claims, settled, ..Ownership::default() };
    Event::OwnershipChanged(BTreeMap::from([(interface(), ownership)]))
}

fn placed(vips: BTreeSet<Vip>) -> Event {
    Event::AnnouncedVipsChanged(vips.into_iter().map(|vip| (interface(), vip)).collect())
}

fn listed() -> ClusterState {
    let mut world = ClusterState::default();
    for event in [
        Event::ServicesSynced,
        Event::EndpointSlicesSynced,
        Event::NodesSynced,
        Event::InterfacesSynced,
    ] {
        world.apply(event);
    }
    world
}

fn wanted() -> Plan {
    Plan { vip_groups: BTreeMap::from([(interface(), Arc::default())]), ..Plan::default() }
}

fn said(world: &ClusterState, plan: &Plan) -> String {
    not_ready_reason(world, plan).unwrap_or_else(|| "ready".to_owned())
}

#[test]
fn the_lists_that_have_not_arrived_are_named() {
    let mut world = ClusterState::default();
    world.apply(Event::ServicesSynced);
    world.apply(Event::InterfacesSynced);
    let said = said(&world, &Plan::default());
    assert_eq!(said, "initial sync not finished: EndpointSlices, Nodes");
}

#[test]
fn a_link_on_which_not_enough_was_heard_is_named() {
    let mut world = listed();
    let sentence = "still discovering nodes on eth0";
    assert_eq!(said(&world, &wanted()), sentence, "nothing was heard of it at all");
    world.apply(ownership(false, BTreeSet::new()));
    assert_eq!(said(&world, &wanted()), sentence);
    world.apply(ownership(true, BTreeSet::new()));
    assert_eq!(said(&world, &wanted()), "ready");
}

#[test]
fn a_name_that_was_never_looked_up_is_waited_for() {
    let mut world = listed();
    let name = GroupName("control-plane:kube-system/plndr-cp-lock#api.example".to_owned());
    let takes = BTreeMap::from([(Role::ControlPlane, name)]);
    let plan = Plan { candidate_for: takes, ..Plan::default() };
    assert_eq!(said(&world, &plan), "resolving the DNS name of the control plane");
    world.apply(Event::ControlPlaneAddressesResolved(BTreeSet::new()));
    assert_eq!(said(&world, &plan), "ready");
}

#[test]
fn every_owned_address_has_to_be_on_its_link() {
    let mut world = listed();
    world.apply(ownership(true, vips(5)));
    world.apply(placed(vips(1)));
    assert_eq!(
        said(&world, &wanted()),
        "VIPs not configured yet: 192.0.2.2 on eth0, 192.0.2.3 on eth0, 192.0.2.4 on eth0, and 1 more"
    );
    world.apply(placed(vips(5)));
    assert_eq!(said(&world, &wanted()), "ready");
}

#[test]
fn a_link_that_cannot_carry_anything_is_a_hindrance_and_a_label_is_not() {
    let world = listed();
    let complain = |complaint| Plan { node_errors: BTreeSet::from([complaint]), ..Plan::default() };
    let said = said(&world, &complain(NodeError::InterfaceMissing("eth7".to_owned())));
    assert!(said.contains("eth7 not found"), "{said}");
    for harmless in [
        NodeError::LabelTooLong("default/web".to_owned()),
        NodeError::RequestedInterfaceMissing("eth7".to_owned()),
    ] {
        assert_eq!(not_ready_reason(&world, &complain(harmless)), None);
    }
}
