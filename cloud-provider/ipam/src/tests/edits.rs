//! Changes by the user of Services that have addresses, and of pools in use.

use crate::state::event::Event;
use crate::state::plan::Plan;
use crate::tests::cluster::{
    IpamFixture, annotated, dual_stack, pools_seen, reason, replace, service,
};
use types::address::Family;
use types::kubernetes::{FamilyPolicy, Service};
use types::ready::Ready;
use types::reason::Reason;

const POOL: &[(&str, &str)] = &[("cidr-global", "10.0.0.8/29,2001:db8::8/125")];

#[test]
fn edited_annotation_moves_service_and_frees_old_address() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.edit(&key, |service| service.loadbalancer_ips = Some("192.0.2.7".to_owned()));
    assert_eq!(fixture.settle(), Plan::default());
    assert_eq!(fixture.service(&key).load_balancer_ip.as_deref(), Some("192.0.2.7"));
    let other = fixture.store(service("shop", "other"));
    fixture.settle();
    assert_eq!(fixture.addresses(&other), "10.0.0.8");
}

#[test]
fn edited_spec_moves_service_and_frees_old_address() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.edit(&key, |service| service.load_balancer_ip = Some("10.0.0.12".to_owned()));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.12");
    let other = fixture.store(service("shop", "other"));
    fixture.settle();
    assert_eq!(fixture.addresses(&other), "10.0.0.8");
}

#[test]
fn edited_spec_moves_one_address_of_a_list_only() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(Service {
        families: vec![Family::V4, Family::V6],
        family_policy: FamilyPolicy::RequireDualStack,
        ..service("shop", "web")
    });
    fixture.settle();
    fixture.edit(&key, |service| service.load_balancer_ip = Some("10.0.0.12".to_owned()));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.12,2001:db8::8");
}

#[test]
fn spec_edit_is_refused_until_the_address_is_free() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let holder = fixture.store(annotated("shop", "holder", "10.0.0.12"));
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.edit(&key, |service| service.load_balancer_ip = Some("10.0.0.12".to_owned()));
    let plan = fixture.settle();
    assert_eq!(
        (reason(&plan, &key), fixture.addresses(&key)),
        (Some(Reason::StaticConflict), "10.0.0.8")
    );
    fixture.edit(&holder, |service| service.deleting = true);
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.12");
}

#[test]
fn fields_that_always_differed_stay_unchanged() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let spec = Some("192.0.2.8".to_owned());
    let key = fixture
        .store(Service { load_balancer_ip: spec.clone(), ..annotated("shop", "web", "192.0.2.7") });
    fixture.settle();
    fixture.edit(&key, |service| service.loadbalancer_ips = Some("192.0.2.9".to_owned()));
    assert!(fixture.settle().unmet_requests[&key].contains("disagree"));
    assert_eq!(fixture.addresses(&key), "192.0.2.9");
    assert_eq!(fixture.service(&key).load_balancer_ip, spec);
}

#[test]
fn service_that_becomes_dual_stack_is_given_the_other_family() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(Service { families: vec![Family::V4], ..service("shop", "web") });
    fixture.settle();
    fixture.edit(&key, |service| {
        service.families.push(Family::V6);
        service.family_policy = FamilyPolicy::RequireDualStack;
    });
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.8,2001:db8::8");
    fixture.edit(&key, |service| {
        service.families.pop();
        service.family_policy = FamilyPolicy::SingleStack;
    });
    assert_eq!(fixture.settle(), Plan::default());
    assert_eq!(fixture.addresses(&key), "10.0.0.8");
}

#[test]
fn shrunk_pool_keeps_addresses_and_warns() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let keys = ["a", "b"].map(|name| fixture.store(service("shop", name)));
    fixture.settle();
    fixture.ipam.apply(pools_seen(&[("cidr-global", "10.0.0.9")]));
    let plan = fixture.settle();
    assert_eq!(
        plan.outside_pool.into_iter().collect::<Vec<_>>(),
        [(
            keys[0].clone(),
            r#"the Service keeps 10.0.0.8, no longer in cidr-global. For another address from the pool, run: kubectl patch service a -n shop -p '{"metadata":{"annotations":{"kube-vip.io/loadbalancerIPs":null}},"spec":{"loadBalancerIP":null}}'"#.to_owned()
        )]
    );
    assert_eq!(fixture.addresses(&keys[0]), "10.0.0.8");
    fixture.ipam.apply(Event::PoolsChanged(None));
    assert_eq!(fixture.plan().outside_pool.len(), 2);
    fixture.edit(&keys[0], |service| service.deleting = true);
    fixture.ipam.apply(pools_seen(POOL));
    assert_eq!(fixture.settle(), Plan::default());
}

#[test]
fn invalid_pool_value_keeps_addresses() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.ipam.apply(pools_seen(&[("cidr-global", "10.0.0.8/")]));
    assert_eq!(fixture.settle(), Plan::default());
    assert_eq!(fixture.addresses(&key), "10.0.0.8");
}

#[test]
fn namespace_interface_is_the_default() {
    let pools = [POOL[0], ("interface-global", "eth1"), ("interface-lab", "")];
    let mut fixture = IpamFixture::with_pools(&pools);
    let keys = [
        service("shop", "a"),
        Service { interface: Some("eth7".to_owned()), ..service("shop", "b") },
        service("lab", "c"),
        annotated("shop", "d", "192.0.2.7"),
    ]
    .map(|service| fixture.store(service));
    fixture.settle();
    let named = keys.each_ref().map(|key| fixture.service(key).interface.clone());
    assert_eq!(named, [Some("eth1".to_owned()), Some("eth7".to_owned()), None, None]);
    for key in &keys {
        fixture.edit(key, |service| service.kind = types::kubernetes::ServiceType::Other);
    }
    fixture.settle();
    let left = keys.each_ref().map(|key| fixture.service(key).interface.clone());
    assert_eq!(left, [None, Some("eth7".to_owned()), None, None]);
}

#[test]
fn replaced_service_gets_its_address_back_before_a_waiting_one() {
    let mut fixture = IpamFixture::with_pools(&[("range-global", "10.0.0.8")]);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    let waiting = fixture.store(service("shop", "a-waiting"));
    fixture.settle();
    fixture.edit(&key, |stored| {
        *stored = Service { uid: stored.uid.clone(), ..service("shop", "web") }
    });
    fixture.settle();
    assert_eq!([fixture.addresses(&key), fixture.addresses(&waiting)], ["10.0.0.8", ""]);
}

#[test]
fn applied_empty_interface_is_filled_from_the_pool() {
    let mut fixture = IpamFixture::with_pools(&[POOL[0], ("interface-global", "eth1")]);
    let mut applied = Service { interface: Some(String::new()), ..service("shop", "web") };
    applied.options.applied.interface = true;
    let key = fixture.store(applied);
    fixture.settle();
    assert_eq!(fixture.service(&key).interface.as_deref(), Some("eth1"));
}

#[test]
fn applied_annotation_with_a_lost_family_stays_and_is_refused() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let mut applied = annotated("shop", "web", "10.0.0.8,2001:db8::8");
    (applied.families, applied.options.applied.annotation) = (vec![Family::V4, Family::V6], true);
    let key = fixture.store(applied);
    fixture.settle();
    fixture.edit(&key, |service| service.families.truncate(1));
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::StaticInvalid));
    assert_eq!(fixture.addresses(&key), "10.0.0.8,2001:db8::8");
}

#[test]
fn replaced_service_keeps_its_address_while_it_waits_for_the_other_family() {
    let mut fixture = IpamFixture::with_pools(&[("range-global", "10.0.0.8")]);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.report(&key, Ready::Announced);
    let manifest = dual_stack(service("shop", "web"));
    fixture.edit(&key, |stored| replace(stored, manifest));
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::DualStackPoolMissing));
    assert_eq!(fixture.addresses(&key), "10.0.0.8");
}
