//! Layer 2 and routed VIPs on one interface.

use super::*;
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::hello::{BootId, CandidateGroups, GroupName, HelloKind};
use crate::model::vip_groups::{EligibleNodes, VipGroup};
use std::net::Ipv4Addr;
use types::kubernetes::{NodeHealthByRole, NodeName, Role};

const DEFAULT_GROUP: GroupId = GroupId(1);
const POOL_GROUP: GroupId = GroupId(2);
const SECOND: Duration = Duration::from_secs(1);
/// These two share a bucket.
const LAYER2: &str = "192.0.2.100";
const ROUTED: &str = "198.51.100.100";
const OTHER_NODE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 12);

fn vips(texts: &[&str]) -> BTreeSet<Vip> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn sender(node: &str) -> Sender {
    Sender { node: NodeName(node.to_owned()), instance: "svc".to_owned() }
}

fn group(addresses: &[&str], routed: bool) -> Arc<VipGroup> {
    Arc::new(VipGroup {
        name: GroupName("services".to_owned()),
        vips: vips(addresses),
        nodes: EligibleNodes::All,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::Services,
        routed,
    })
}

fn start(is_routed_process: bool, routed: &str, inherited: &ForwardingRules) -> Forwarder {
    let groups =
        [(DEFAULT_GROUP, group(&[], is_routed_process)), (POOL_GROUP, group(&[LAYER2], false))];
    let mut plan = ForwardingPlan {
        addresses: NodeAddresses { v4: Some(Ipv4Addr::new(192, 0, 2, 11)), v6: None },
        default_group: Some(DEFAULT_GROUP),
        groups: Arc::new(groups.into()),
        ..ForwardingPlan::default()
    };
    Arc::make_mut(&mut plan.traffic_rules).routed.insert(routed.parse().unwrap(), true);
    let mut forwarder = Forwarder::new(Time::START, sender("n1"), SECOND, inherited);
    forwarder.handle_input(Time::START, Input::PlanChanged(plan));
    forwarder
}

/// Returns the hello of another node, which announces [`ROUTED`] and has given `former` away.
fn hello(former: &[&str]) -> Hello {
    let advert = ForwardingAdvert {
        addresses: NodeAddresses { v4: Some(OTHER_NODE), v6: None },
        former: VipBuckets::from_vips(&vips(former)),
        serving: VipBuckets::from_vips(&vips(&[ROUTED])),
        ..ForwardingAdvert::default()
    };
    Hello {
        sender: sender("n2"),
        process_start: BootId(1),
        sequence: 1,
        interval: SECOND,
        health: NodeHealthByRole::default(),
        candidate_groups: CandidateGroups { services: Some(DEFAULT_GROUP), control_plane: None },
        kind: HelloKind::Regular,
        macs: Vec::new(),
        recent_senders: Vec::new(),
        owned_count: 0,
        statements: Vec::new(),
        answer_time: Duration::from_millis(500),
        forwarding: Some(Box::new(advert)),
        candidacies: Vec::new(),
        fence_yields: false,
    }
}

fn assert_forwarded(owned: &[GroupId], former: &[&str], expected: &[&str]) {
    for is_routed_process in [false, true] {
        let mut forwarder = start(is_routed_process, ROUTED, &ForwardingRules::default());
        let now = Time::at(SECOND);
        forwarder.handle_input(now, Input::OwnershipChanged(owned.iter().copied().collect()));
        forwarder.handle_hello(now, &hello(former), MacAddress::new([2, 0, 0, 0, 0, 2]));
        forwarder.handle_timeout(now);
        let rules = forwarder.rules().unwrap();
        assert_eq!(rules.reach, Reach::Mixed(vips(&[ROUTED])));
        assert_eq!(rules.next_hops, BTreeMap::from([(IpAddr::V4(OTHER_NODE), vips(expected))]));
    }
}

#[test]
fn owner_forwards_a_layer2_vip_only_while_it_has_a_former_owner() {
    assert_forwarded(&[POOL_GROUP], &[], &[ROUTED]);
    assert_forwarded(&[POOL_GROUP], &[LAYER2], &[LAYER2, ROUTED]);
}

#[test]
fn other_members_of_a_routed_ring_pass_a_layer2_vip_on() {
    assert_forwarded(&[], &[], &[LAYER2, ROUTED]);
}

#[test]
fn inherited_layer2_rules_stay_until_the_election_has_settled() {
    let next_hops = BTreeMap::from([(IpAddr::V4(OTHER_NODE), vips(&[LAYER2]))]);
    let inherited = ForwardingRules { next_hops, ..ForwardingRules::default() };
    let mut forwarder = start(false, "198.51.100.1", &inherited);
    forwarder.handle_timeout(Time::at(SECOND));
    assert_eq!(forwarder.rules().unwrap().next_hops, inherited.next_hops);
    assert!(forwarder.wanted_buckets().1.contains(LAYER2.parse().unwrap()));
}

#[test]
fn former_owner_stays_one_until_a_vip_of_its_group_is_installed() {
    let mut forwarder = start(false, "198.51.100.1", &ForwardingRules::default());
    forwarder.handle_input(Time::START, Input::OwnershipChanged([POOL_GROUP].into()));
    forwarder.handle_input(Time::START, Input::InstalledVipsChanged(BTreeSet::new()));
    forwarder.handle_input(Time::START, Input::VipsGiven(vips(&[LAYER2])));
    forwarder.handle_timeout(Time::at(SECOND * 3));
    assert!(forwarder.ring_state().has_former);

    forwarder.handle_input(Time::at(SECOND * 3), Input::InstalledVipsChanged(vips(&[LAYER2])));
    forwarder.handle_timeout(Time::at(SECOND * 4));
    assert!(!forwarder.ring_state().has_former);
}

#[test]
fn resets_wait_for_one_second_after_a_takeover() {
    let mut forwarder = start(false, "198.51.100.1", &ForwardingRules::default());
    forwarder.handle_input(Time::START, Input::OwnershipChanged([POOL_GROUP].into()));
    forwarder
        .handle_input(Time::at(SECOND), Input::GroupTaken(POOL_GROUP, Time::at(SECOND * 9 / 10)));
    forwarder.handle_timeout(Time::at(SECOND));
    assert_eq!(forwarder.rules().unwrap().awaiting_former_owner, vips(&[LAYER2]));

    assert_eq!(forwarder.next_timeout(), Some(Time::at(SECOND * 2)));
    forwarder.handle_timeout(Time::at(SECOND * 2));
    assert!(!forwarder.rules().unwrap().has_family(Family::V4));
}
