use super::*;
use crate::model::interface::InterfaceName;
use crate::model::subnets::SubnetScope;

const A: &str = "192.0.2.0/24";
const B: &str = "198.51.100.0/24";

fn at(seconds: u64) -> Time {
    Time::at(Duration::from_secs(seconds))
}

fn name(text: &str) -> NodeName {
    NodeName(text.to_owned())
}

fn own(subnet: &str) -> OwnSubnets {
    let eth0 = InterfaceName("eth0".to_owned());
    let subnet: IpNet = subnet.parse().unwrap();
    let published = NodeSubnets { default: Some(eth0.clone()), subnets: vec![(eth0, subnet)] };
    OwnSubnets {
        published: Arc::new(published),
        in_use: BTreeSet::from([subnet]),
        waits_for_others: false,
        is_for_probes: false,
    }
}

fn lease(subnet: &str, version: u64, age_seconds: u64) -> SubnetLease {
    let age = Duration::from_secs(age_seconds);
    SubnetLease { subnets: own(subnet).published, version: version.to_string(), age }
}

/// The Leases as n1 in subnet A has listed them, with one of this age in subnet B.
fn listed(age_seconds: u64) -> SubnetLeases {
    let mut leases = SubnetLeases::new(name("n1"), at(0));
    leases.on_lease(at(0), name("n1"), lease(A, 0, 0));
    leases.on_lease(at(0), name("n3"), lease(B, 0, age_seconds));
    leases.on_synced();
    leases
}

fn is_b_live(leases: &SubnetLeases) -> bool {
    leases.known_subnets(&own(A)).unwrap().is_live(B.parse().unwrap(), &SubnetScope::Default)
}

#[test]
fn subnet_without_renewals_expires() {
    let mut leases = listed(0);
    for second in [15, 30, 45, 60] {
        assert!(is_b_live(&leases));
        leases.on_lease(at(second), name("n1"), lease(A, second, 0));
        // A new list repeats the Lease, and is no renewal.
        leases.on_lease(at(second), name("n3"), lease(B, 0, second));
    }
    assert!(!is_b_live(&leases));
}

#[test]
fn outage_of_api_server_expires_nothing() {
    let mut leases = listed(20);
    leases.on_lease(at(3600), name("n1"), lease(A, 1, 0));
    assert!(is_b_live(&leases));
}

#[test]
fn old_lease_counts_from_its_next_renewal_whatever_its_clock_says() {
    let mut leases = listed(3600);
    assert!(!is_b_live(&leases));
    leases.on_lease(at(10), name("n3"), lease(B, 1, 3600));
    assert!(is_b_live(&leases));
}

#[test]
fn only_renewal_in_own_subnet_spares_this_node_its_own() {
    let mut leases = listed(0);
    let due = leases.next_write(&own(A)).unwrap();
    assert!(at(15) <= due && due < at(23));
    leases.on_lease(at(5), name("n3"), lease(B, 1, 0));
    assert_eq!(leases.next_write(&own(A)), Some(due));
    leases.on_lease(at(10), name("n2"), lease(A, 2, 0));
    assert_eq!(leases.next_write(&own(A)), Some(due + Duration::from_secs(10)));
}

#[test]
fn changed_or_deleted_lease_is_written_at_once_and_retried_after_a_pause() {
    let mut leases = listed(0);
    assert_eq!(leases.next_write(&own(B)), Some(at(0)));
    leases.on_deleted(&name("n1"));
    assert_eq!(leases.next_write(&own(A)), Some(at(0)));
    leases.on_write(at(1));
    assert_eq!(leases.next_write(&own(A)), Some(at(6)));
}

#[test]
fn format_of_the_annotation_stays() {
    let text = r#"{"default":"eth0","subnets":[["eth0","192.0.2.0/24"]]}"#;
    assert_eq!(serde_json::to_string(&*own(A).published).unwrap(), text);
}

#[test]
fn node_without_the_subnet_publishes_only_after_another() {
    let waiting = OwnSubnets { waits_for_others: true, ..own(A) };
    let mut leases = SubnetLeases::new(name("n1"), at(0));
    leases.on_synced();
    assert_eq!(leases.next_write(&waiting), None);
    assert_eq!(leases.known_subnets(&waiting), Some(KnownSubnets::default()));
    leases.on_lease(at(1), name("n3"), lease(B, 1, 0));
    assert_eq!(leases.next_write(&waiting), Some(at(0)));
}

fn prober_of_b(leases: &SubnetLeases) -> Option<NodeName> {
    let known = leases.known_subnets(&OwnSubnets { is_for_probes: true, ..own(A) })?;
    known.probers().of("198.51.100.10".parse().ok()?).cloned()
}

#[test]
fn node_that_has_renewed_last_is_the_prober_until_its_lease_expires() {
    let mut leases = listed(0);
    assert_eq!(prober_of_b(&leases), Some(name("n3")));
    leases.on_lease(at(15), name("n4"), lease(B, 1, 0));
    for second in [30, 45, 60, 75] {
        assert_eq!(prober_of_b(&leases), Some(name("n4")));
        leases.on_lease(at(second), name("n1"), lease(A, second, 0));
    }
    assert_eq!(prober_of_b(&leases), None);
}

#[test]
fn there_are_no_probers_beside_layer_2() {
    assert_eq!(*listed(0).known_subnets(&own(A)).unwrap().probers(), Probers::default());
}

#[test]
fn missing_right_ends_the_wait_for_a_prober_and_an_outage_does_not() {
    let mut leases = listed(0);
    for second in 0..100 {
        leases.on_write(at(second));
    }
    for _ in 0..MAX_UNSEEN_WRITES {
        assert_eq!(prober_of_b(&leases), Some(name("n3")));
        leases.on_write_answered();
    }
    assert_eq!(prober_of_b(&leases), None);
    leases.on_lease(at(100), name("n3"), lease(B, 1, 0));
    assert_eq!(prober_of_b(&leases), Some(name("n3")));
}
