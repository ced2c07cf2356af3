//! An address moves from the default group to that of a pool.

use super::network::{MS, SimulatedNetwork, default_group_id};
use super::{SECOND, three_nodes_with_owner};
use crate::model::hello::{GroupId, GroupName};
use crate::model::vip_groups::{EligibleNodes, TakeoverReason, VipGroup};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{NodeHealth, NodeName};

fn pool_group_name() -> GroupName {
    GroupName("lease:kube-system/plndr-svcs-lock@pool:dmz".to_owned())
}

fn see_pool(network: &mut SimulatedNetwork, viewer: usize, nodes: EligibleNodes) {
    network.set_desired(viewer, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        let default = Arc::make_mut(groups.get_mut(&default_group_id()).unwrap());
        let pool = VipGroup { name: pool_group_name(), nodes, ..default.clone() };
        default.vips.clear();
        groups.insert(GroupId::from(&pool.name), Arc::new(pool));
    });
}

fn holders(network: &SimulatedNetwork) -> Vec<usize> {
    (0..3).filter(|number| !network.nodes[*number].installed_vips.is_empty()).collect()
}

#[test]
fn address_stays_on_an_owner_that_is_a_candidate_of_the_pool() {
    for delay in [Duration::ZERO, SECOND * 3] {
        let (mut network, owner) = three_nodes_with_owner();
        for distance in [1, 2] {
            see_pool(&mut network, (owner + distance) % 3, EligibleNodes::All);
        }
        network.run(delay);
        see_pool(&mut network, owner, EligibleNodes::All);
        for _ in 0..2_000 {
            network.run(MS);
            assert_eq!(holders(&network), [owner]);
        }
    }
}

#[test]
fn owner_that_is_no_candidate_of_the_pool_hands_the_address_over() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    let nodes = EligibleNodes::Only(Arc::new(
        [(NodeName(format!("n{other}")), NodeHealth::HEALTHY)].into(),
    ));
    see_pool(&mut network, other, nodes.clone());
    network.run(SECOND);
    see_pool(&mut network, owner, nodes);
    for _ in 0..1_000 {
        network.run(MS);
        assert!(!holders(&network).is_empty());
    }
    assert_eq!(holders(&network), [other]);
    let groups = &network.nodes[other].election.ownership().groups;
    let reason = &groups[&GroupId::from(&pool_group_name())].reason;
    assert_eq!(*reason, TakeoverReason::HandedOver(NodeName(format!("n{owner}"))));
}
