//! What follows from the checks for the health and the readiness of this node.

use super::bgp::config_for_all_nodes;
use super::control_plane::control_plane_config;
use super::report_of;
use super::{config, start, state_after};
use crate::model::config::{Config, OwnershipMode};
use crate::model::needs::{CloudAccess, assess};
use crate::model::proxy_readiness::ProxyHealth;
use crate::model::state::health::{CREDENTIALS_REFUSED, HealthEvent, Need, ServerHealth};
use crate::planner::plan;
use crate::planner::readiness::not_ready_reason;
use crate::planner::state::{Event, PlannerState};
use types::kubernetes::{Access, NodeHealthByRole};
use types::placement::known_pools::KnownPools;

fn checked(events: impl IntoIterator<Item = HealthEvent>) -> PlannerState {
    state_after(start().into_iter().chain(events.into_iter().map(Event::Health)).collect())
}

#[test]
fn node_without_kube_proxy_lacks_nothing() {
    let plan = plan(&checked([]), &config());
    assert_eq!(plan.election.health, NodeHealthByRole::default());
    assert_eq!(plan.report.failed_checks, []);
}

#[test]
fn failed_check_is_in_readiness_and_status_with_its_reason() {
    let config = Config { arp: false, ..control_plane_config() };
    for (need, failure) in [
        (Need::ApiServer, HealthEvent::ServerHealthChanged(ServerHealth::Down)),
        (Need::Etcd, HealthEvent::AccessChanged(Need::Etcd, Access::Lost)),
        (Need::Credentials, HealthEvent::AccessChanged(Need::Credentials, Access::Lost)),
        (Need::Ports, HealthEvent::AccessChanged(Need::Ports, Access::Lost)),
        (Need::HealthUrl, HealthEvent::ControlPlaneHealthChecked(false)),
        (Need::Api, HealthEvent::AccessChanged(Need::Api, Access::Lost)),
        (Need::KubeProxy, HealthEvent::KubeProxyHealthChanged(ProxyHealth::Failing)),
    ] {
        let state = checked([
            HealthEvent::ServerHealthChanged(ServerHealth::Healthy),
            HealthEvent::ReasonChanged(need, "status 500".to_owned()),
            failure,
        ]);
        let expected = format!("failed check of {}: status 500", need.name());
        let reason = not_ready_reason(&state.common, &plan(&state, &config)).unwrap();
        assert!(reason.contains(&expected), "{reason}");
        assert!(report_of(&state, &config).notes.contains(&expected));
    }
}

#[test]
fn failed_check_has_the_remedy_of_what_is_missing() {
    for (need, remedy) in [
        (Need::ClusterLink, "check the cable"),
        (Need::BgpSession, "kube-vip bgp"),
        (Need::Api, "check the API servers"),
    ] {
        let state = checked([HealthEvent::AccessChanged(need, Access::Lost)]);
        let [problem] = report_of(&state, &config()).problems.try_into().unwrap();
        assert!(problem.remedy.contains(remedy), "{problem:?}");
    }
}

#[test]
fn refused_credentials_are_named_with_their_remedy() {
    for need in [Need::Credentials, Need::Api] {
        let state = checked([
            HealthEvent::ServerHealthChanged(ServerHealth::Healthy),
            HealthEvent::ReasonChanged(need, CREDENTIALS_REFUSED.to_owned()),
            HealthEvent::AccessChanged(need, Access::Lost),
        ]);
        let [check] =
            plan(&state, &control_plane_config()).report.failed_checks.try_into().unwrap();
        assert!(check.to_string().contains("credentials of kube-vip are refused"), "{check}");
        assert!(!check.to_string().contains("etcd"), "{check}");
        assert!(check.problem().remedy.contains("renew the certificate"), "{check:?}");
    }
}

#[test]
fn server_that_hangs_does_not_rank_above_nodes_that_lack_the_same() {
    let role = types::kubernetes::Role::ControlPlane;
    for need in [Need::Credentials, Need::Ports, Need::ClusterLink, Need::BgpSession] {
        let health = |server, access| {
            let state = checked([
                HealthEvent::ServerHealthChanged(server),
                HealthEvent::AccessChanged(need, access),
            ]);
            plan(&state, &control_plane_config()).election.health
        };
        let hanging = health(ServerHealth::Unresponsive, Access::Lost);
        let answering = health(ServerHealth::Healthy, Access::Lost);
        assert_eq!(hanging.control_plane_access, answering.control_plane_access, "{need:?}");
        assert!(hanging.yields_to(answering, role));
        // A server that is only slow keeps the address, and one that hangs confirms nothing.
        assert!(!health(ServerHealth::Slow, Access::Lost).yields_to(answering, role));
        let unconfirmed = health(ServerHealth::Unresponsive, Access::Confirmed);
        assert_eq!(unconfirmed.control_plane_access, Access::Unsure);
    }
}

#[test]
fn node_with_peers_is_not_ready_before_its_sessions_are_checked() {
    let config = config_for_all_nodes();
    let reason = |state: PlannerState| not_ready_reason(&state.common, &plan(&state, &config));
    assert_eq!(reason(checked([])).as_deref(), Some("connecting to the BGP peers"));
    let established = HealthEvent::AccessChanged(Need::FirstSessions, Access::Confirmed);
    assert_eq!(reason(checked([established])), None);
}

#[test]
fn etcd_counts_only_for_a_control_plane_whose_server_answers() {
    for (server, expected) in
        [(ServerHealth::Healthy, Access::Lost), (ServerHealth::Unresponsive, Access::Unsure)]
    {
        let state = checked([
            HealthEvent::ServerHealthChanged(server),
            HealthEvent::AccessChanged(Need::Etcd, Access::Lost),
            HealthEvent::AccessChanged(Need::Api, Access::Confirmed),
        ]);
        let health = plan(&state, &control_plane_config()).election.health;
        assert_eq!(health.control_plane_access, expected);
        assert_eq!(health.services_access, Access::Confirmed);
    }
}

#[test]
fn link_to_the_cluster_counts_for_both_roles_and_confirms_nothing() {
    for (others, link, expected) in [
        (Some(Access::Confirmed), Access::Lost, Access::Lost),
        (Some(Access::Confirmed), Access::Unsure, Access::Unsure),
        (Some(Access::Confirmed), Access::Confirmed, Access::Confirmed),
        (None, Access::Confirmed, Access::Unsure),
    ] {
        let mut events = vec![
            HealthEvent::ServerHealthChanged(ServerHealth::Healthy),
            HealthEvent::AccessChanged(Need::ClusterLink, link),
        ];
        for need in [Need::Api, Need::Etcd] {
            events.extend(others.map(|access| HealthEvent::AccessChanged(need, access)));
        }
        let health = plan(&checked(events), &control_plane_config()).election.health;
        assert_eq!((health.services_access, health.control_plane_access), (expected, expected));
    }
}

#[test]
fn closed_port_yields_the_control_plane_only_to_a_node_where_it_is_open() {
    let health = |server, ports| {
        let state = checked([
            HealthEvent::ServerHealthChanged(server),
            HealthEvent::AccessChanged(Need::Etcd, Access::Confirmed),
            HealthEvent::AccessChanged(Need::Ports, ports),
        ]);
        plan(&state, &control_plane_config()).election.health
    };
    let role = types::kubernetes::Role::ControlPlane;
    let closed = health(ServerHealth::Healthy, Access::Lost);
    assert!(closed.yields_to(health(ServerHealth::Healthy, Access::Confirmed), role));
    assert!(!closed.yields_to(health(ServerHealth::Healthy, Access::Unsure), role));
    assert!(!closed.yields_to(closed, role));
    // A port that is closed everywhere must not keep the address on a dead API server.
    assert!(health(ServerHealth::Down, Access::Lost).yields_to(closed, role));
}

#[test]
fn node_without_bgp_session_yields_only_elected_addresses() {
    let state = checked([
        HealthEvent::ServerHealthChanged(ServerHealth::Healthy),
        HealthEvent::AccessChanged(Need::Api, Access::Confirmed),
        HealthEvent::AccessChanged(Need::BgpSession, Access::Lost),
    ]);
    let config =
        Config { arp: false, ownership_mode: OwnershipMode::AllNodes, ..control_plane_config() };
    let health = plan(&state, &config).election.health;
    assert_eq!(health.control_plane_access, Access::Lost);
    assert_eq!(health.ignoring_bgp().services_access, Access::Confirmed);
}

#[test]
fn lost_session_of_a_pool_counts_only_for_routed_services() {
    let state = checked([
        HealthEvent::ServerHealthChanged(ServerHealth::Healthy),
        HealthEvent::AccessChanged(Need::Etcd, Access::Confirmed),
        HealthEvent::AccessChanged(Need::Api, Access::Confirmed),
        HealthEvent::AccessChanged(Need::PoolSessions, Access::Lost),
    ]);
    let health = plan(&state, &control_plane_config()).election.health;
    assert_eq!(health.services_access, Access::Lost);
    assert_eq!(health.ignoring_bgp().services_access, Access::Confirmed);
    assert_eq!(health.control_plane_access, Access::Confirmed);
}

#[test]
fn lost_bgp_session_does_not_count_for_a_layer2_pool() {
    let pool = "{addresses: 198.51.100.0/28, announce: layer2}";
    let config = Config { arp: false, ..config() };
    for (api, for_routes) in [
        (Access::Confirmed, Access::Lost),
        (Access::Unsure, Access::Unsure),
        (Access::Lost, Access::Lost),
    ] {
        let mut state = checked([
            HealthEvent::AccessChanged(Need::Api, api),
            HealthEvent::AccessChanged(Need::BgpSession, Access::Lost),
        ]);
        state.common.cluster.pools =
            KnownPools::from_data(&[("pool-lan".to_owned(), pool.to_owned())].into());
        let health = assess(&state.common, &config, CloudAccess::Works).health;
        assert_eq!(health.services_access, for_routes);
        assert_eq!(health.ignoring_bgp().services_access, api);
    }
}

#[test]
fn excluded_node_keeps_its_routes_beside_a_node_that_no_router_peers_with() {
    let config = Config { arp: false, ownership_mode: OwnershipMode::AllNodes, ..config() };
    let health = |session| {
        let state = checked([
            HealthEvent::AccessChanged(Need::Api, Access::Confirmed),
            HealthEvent::AccessChanged(Need::BgpSession, session),
        ]);
        plan(&state, &config).election.health
    };
    let role = types::kubernetes::Role::Services;
    let mut excluded = health(Access::Confirmed);
    excluded.services = types::kubernetes::NodeHealth::EXCLUDED;
    assert!(excluded.yields_to(health(Access::Confirmed), role));
    assert!(!excluded.yields_to(health(Access::Lost), role));
    // The node without a session keeps its routes, too, so that they are there when it gets one.
    assert!(!health(Access::Lost).ignoring_bgp().yields_to(health(Access::Confirmed), role));
}

#[test]
fn kube_proxy_that_failed_and_is_removed_leaves_the_pod_ready() {
    let state = checked(
        [ProxyHealth::Failing, ProxyHealth::Silent].map(HealthEvent::KubeProxyHealthChanged),
    );
    let failed = plan(&state, &config()).report.failed_checks;
    assert!(matches!(&failed[..], [check] if !check.is_blocking), "{failed:?}");
}
