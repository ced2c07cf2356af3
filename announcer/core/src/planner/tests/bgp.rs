//! Properties of BGP routes, for random events. Single cases are in tests/unit/planner/cases.

use super::*;
use crate::bgp::peers::router_id_from_name;
use crate::model::bgp_peer::{NextHopMode, NextHops, PeerName, PeerSpec, UpdateSource};
use crate::model::config::{Aggregates, BgpConfig, OwnershipMode, PeerSource, RouterIdSource};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress};
use crate::model::state::ownership::OwnershipEvent;
use crate::model::vip_groups::Ownership;
use std::net::IpAddr;
use std::time::Duration;
use types::bgp::AsNumber;
use types::bgp::peer_options::PeerOptions;
use types::hash::hash64;
use types::kubernetes::Role;

/// Configuration in which every node announces what it may serve to one router.
pub(in crate::planner) fn config_for_all_nodes() -> Config {
    let peer = PeerSpec {
        name: PeerName::Address("192.0.2.254".parse().unwrap()),
        options: PeerOptions { peer_as: Some(AsNumber(65001)), ..PeerOptions::default() },
        next_hops: NextHopMode::Auto,
    };
    let bgp = BgpConfig {
        local_as: AsNumber(65000),
        router_id: RouterIdSource::Auto,
        peers: PeerSource::Configured(vec![peer]),
        source: UpdateSource::default(),
        hold_time: Some(Duration::from_secs(30)),
        keepalive: Duration::from_secs(10),
        listen: false,
        aggregates: Aggregates::default(),
    };
    Config { arp: false, bgp: Some(bgp), ownership_mode: OwnershipMode::AllNodes, ..config() }
}

fn prefixes(plan: &Plan) -> BTreeSet<ipnet::IpNet> {
    plan.routing.routes.keys().copied().collect()
}

/// State of a node with `addresses` on its interface; the flag marks temporary ones.
fn state_with_addresses(addresses: &[(&str, bool)]) -> PlannerState {
    let mut state = PlannerState::default();
    let name = InterfaceName("eth0".to_owned());
    state.apply(Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(name.clone()))));
    for (ip, is_temporary) in addresses {
        let (interface, ip): (_, IpAddr) = (name.clone(), ip.parse().unwrap());
        let length = if ip.is_ipv4() { 24 } else { 64 };
        let address = HostAddress {
            interface,
            ip,
            prefix_len: length,
            owner: AddressOwner::OtherProgram,
            is_temporary: *is_temporary,
            is_permanent: false,
        };
        state.apply(Event::Network(NetworkEvent::AddressUpdated(address)));
    }
    state.apply(Event::Network(NetworkEvent::InterfacesSynced));
    state
}

/// Returns the session with `peer` for the given next hops and source address.
fn session(
    state: &PlannerState,
    peer: &str,
    next_hops: NextHopMode,
    source: Option<&str>,
) -> PeerConfig {
    let mut config = config_for_all_nodes();
    let bgp = config.bgp.as_mut().unwrap();
    bgp.source.address = source.map(|ip| ip.parse().unwrap());
    let PeerSource::Configured(peers) = &mut bgp.peers else { panic!("{:?}", bgp.peers) };
    peers[0].name = PeerName::Address(peer.parse().unwrap());
    peers[0].next_hops = next_hops;
    plan(state, &config).routing.peers.remove(0)
}

#[test]
fn source_address_is_used_for_peers_of_its_family() {
    let state = state_with_addresses(&[("192.0.2.11", false), ("2001:db8::11", false)]);
    let source_of =
        |peer| session(&state, peer, NextHopMode::Auto, Some("192.0.2.11")).update_source.address;
    assert_eq!(source_of("192.0.2.254"), Some("192.0.2.11".parse().unwrap()));
    assert_eq!(source_of("2001:db8::254"), None);
}

#[test]
fn peer_outside_all_subnets_is_off_link_and_a_new_subnet_resets_nothing() {
    let state = state_with_addresses(&[("192.0.2.11", false), ("2001:db8::11", false)]);
    let with = |state, peer| session(state, peer, NextHopMode::Auto, None);
    for peer in ["192.0.2.254", "2001:db8::254", "fe80::1", "169.254.0.1", "127.0.0.1"] {
        assert!(!with(&state, peer).is_off_link, "{peer}");
    }
    assert!(with(&state, "2001:db8:1::1").is_off_link);
    let before = with(&state, "198.51.100.1");
    let addresses = [("192.0.2.11", false), ("2001:db8::11", false), ("198.51.100.11", false)];
    let state = state_with_addresses(&addresses);
    let after = session(&state, "198.51.100.1", NextHopMode::Auto, None);
    assert!(before.is_off_link && !after.is_off_link);
    assert!(after.is_same_session(&before));
}

#[test]
fn explicit_next_hops_also_apply_to_session_family() {
    let state = state_with_addresses(&[("192.0.2.11", false), ("2001:db8::11", false)]);
    let requested = NextHops { v4: "192.0.2.9".parse().ok(), v6: None };
    let next_hops =
        session(&state, "192.0.2.254", NextHopMode::Explicit(requested), None).next_hops;
    assert_eq!(next_hops, NextHops { v6: "2001:db8::11".parse().ok(), ..requested });
}

#[test]
fn temporary_address_is_no_next_hop() {
    let state = state_with_addresses(&[
        ("192.0.2.11", false),
        ("2001:db8::1", true),
        ("2001:db8::2", false),
    ]);
    let next_hops = session(&state, "192.0.2.254", NextHopMode::Auto, None).next_hops;
    assert_eq!(next_hops.v6, Some("2001:db8::2".parse().unwrap()));
}

#[test]
fn missing_default_route_changes_no_session() {
    let mut state = state_with_addresses(&[("192.0.2.11", false), ("2001:db8::11", false)]);
    let remote_session =
        |state: &PlannerState| session(state, "198.51.100.1", NextHopMode::Auto, None);
    let before = remote_session(&state);
    assert!(before.next_hops.v6.is_some());
    state.apply(Event::Network(NetworkEvent::DefaultInterfaceChanged(None)));
    assert_eq!(remote_session(&state), before);
}

#[test]
fn router_id_made_from_a_name_is_a_unicast_address() {
    for number in 0..2_000 {
        let id = router_id_from_name(&NodeName(format!("node{number}")));
        let [first, ..] = id.octets();
        assert!(matches!(first, 1..=126 | 128..=223), "{id}");
    }
    // Routers see no other ID after an upgrade where the old one was valid.
    let id = router_id_from_name(&NodeName("node1".to_owned()));
    let [first, rest @ ..] = hash64(b"node1").to_be_bytes();
    assert_eq!(id.octets()[1..], rest[..3]);
    assert!(first | 1 == id.octets()[0] || !matches!(first | 1, 1..=126 | 128..=223));
}

proptest! {
    #![proptest_config(property_cases::slow(256))]

    #[test]
    fn all_nodes_together_announce_every_requested_vip(events in events()) {
        let state = state_after(events);
        let requested_vips: BTreeSet<Vip> = {
            let elected = plan(&state, &Config { ownership_mode: OwnershipMode::PerService, ..config_for_all_nodes() });
            groups(&elected).flat_map(|group| group.vips.iter().copied()).collect()
        };
        let mut announced = BTreeSet::new();
        for node in ["n1", "n2"] {
            let here = Config { node: NodeName(node.to_owned()), ..config_for_all_nodes() };
            let plan = plan(&state, &here);
            announced.extend(prefixes(&plan));
            // Those with egress are left to their owner.
            announced.extend(groups(&plan).flat_map(|group| &group.vips).map(|vip| Aggregates::default().prefix_for(*vip)));
        }
        // Other nodes may have endpoints that these two lack; only requested VIPs are announced.
        let host_routes: BTreeSet<_> = requested_vips.iter().map(|vip| Aggregates::default().prefix_for(*vip)).collect();
        if state.common.network.default_interface().is_some_and(|name| state.common.network.interface(name).is_some_and(|interface| interface.mac.is_some())) {
            prop_assert_eq!(announced, host_routes);
        }
    }

    #[test]
    fn routed_vips_are_not_announced_by_arp(events in events()) {
        let plan = plan(&state_after(events), &config_for_all_nodes());
        for group in groups(&plan) {
            prop_assert!(group.l2_vips().is_empty());
        }
    }

    #[test]
    fn shutdown_keeps_routes_until_sessions_are_closed(events in events()) {
        let mut state = state_after(events);
        let before = plan(&state, &config_for_all_nodes());
        state.apply(Event::ShutdownRequested);
        let leaving = plan(&state, &config_for_all_nodes());
        prop_assert_eq!((leaving.routing.peers, leaving.routing.routes), (before.routing.peers, before.routing.routes));
        prop_assert_eq!(leaving.kernel.routed_vips, before.kernel.routed_vips);
    }

    #[test]
    fn routes_are_drained_before_they_are_withdrawn(events in events()) {
        let mut planner = Planner::new(config_for_all_nodes());
        let state = state_after(events.clone());
        let before = prefixes(&plan_after(&mut planner, 0, events.into_iter().chain([unrelated()])));
        let better = NodeName("n2".to_owned());
        let there = prefixes(&plan(&state, &Config { node: better.clone(), ..config_for_all_nodes() }));
        let better = BTreeSet::from([better]);
        let healthier_nodes = BTreeMap::from([(Role::Services, better)]);
        let here = Ownership { healthier_nodes, ..Ownership::default() };
        let interface = InterfaceName("eth0".to_owned());
        let healthier = Event::Ownership(OwnershipEvent::OwnershipChanged(BTreeMap::from([(interface, here)])));
        let draining = plan_after(&mut planner, 10, [healthier, unrelated()]);
        prop_assert_eq!(&prefixes(&draining), &before);
        let is_draining = |prefix| draining.routing.routes.get(prefix).is_some_and(|route| **route == route.with_graceful_shutdown());
        prop_assert!(draining.routing.draining_routes.iter().all(is_draining));
        let after = prefixes(&plan_after(&mut planner, 12, [unrelated()]));
        prop_assert_eq!(&before - &after, draining.routing.draining_routes);
        prop_assert!(before.difference(&after).all(|prefix| there.contains(prefix)));
    }
}
