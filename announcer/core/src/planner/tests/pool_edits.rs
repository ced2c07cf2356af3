//! What the planner does before the ConfigMap is read, and after its edits.

use crate::model::affected::Affected;
use crate::model::state::cluster::ClusterEvent;
use crate::planner::state::{Event, PlannerState};
use crate::planner::tests::service;

fn edit(state: &mut PlannerState, keys: &[(&str, &str)]) -> Affected {
    let data = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    state.apply(Event::Cluster(ClusterEvent::PoolsChanged(Some(data.collect()))))
}

/// An incomplete plan removes no address that the previous process has left.
#[test]
fn plans_wait_for_the_first_answer_only() {
    let waits =
        |state: &PlannerState| state.common.pending_lists().any(|list| list == "address pools");
    for answer in [ClusterEvent::PoolsForbidden, ClusterEvent::PoolsChanged(None)] {
        let mut state = PlannerState::default();
        state.apply(Event::Cluster(ClusterEvent::PoolsRequested));
        assert!(waits(&state));
        state.apply(Event::Cluster(answer));
        for repeated in [ClusterEvent::PoolsRequested, ClusterEvent::PoolsForbidden] {
            assert_eq!(state.apply(Event::Cluster(repeated)), Affected::Nothing);
        }
        assert!(!waits(&state));
    }
}

#[test]
fn edit_affects_only_the_services_of_its_pool() {
    let mut state = PlannerState::default();
    let web = service("web", "192.0.2.1");
    state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(web.clone())));
    state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service("mail", "192.0.2.2"))));
    let other = ("pool-b", "{addresses: 192.0.2.2, interface: eth1}");
    edit(&mut state, &[("pool-a", "{addresses: 192.0.2.1, interface: eth1}"), other]);
    let edited = ("pool-a", "{addresses: 192.0.2.1, interface: eth2}");
    assert_eq!(edit(&mut state, &[edited, other]), Affected::services([web.key]));
    assert_eq!(edit(&mut state, &[("pool-a", "{"), other]), Affected::NODE);
}

#[test]
fn new_peer_affects_no_service_outside_the_pools() {
    let mut state = PlannerState::default();
    let web = service("web", "192.0.2.1");
    state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(web.clone())));
    state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service("mail", "192.0.2.2"))));
    let pool = ("pool-a", "{addresses: 192.0.2.1, announce: bgp}");
    edit(&mut state, &[pool]);
    let peer = ("peer-a", "{address: gateway, as: 64501}");
    assert_eq!(edit(&mut state, &[pool, peer]), Affected::services([web.key]));
}

#[test]
fn peer_stays_until_its_key_is_removed() {
    let mut state = PlannerState::default();
    edit(&mut state, &[("peer-a", "{address: gateway, as: 64501}")]);
    edit(&mut state, &[("peer-a", "{address: gatewy, as: 64501}")]);
    state.apply(Event::Cluster(ClusterEvent::PoolsChanged(None)));
    assert_eq!(state.common.cluster.pools.peers().count(), 1);
    edit(&mut state, &[]);
    assert_eq!(state.common.cluster.pools.peers().count(), 0);
}
