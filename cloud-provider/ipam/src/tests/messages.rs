//! The messages of refusals.

use crate::reconcile::reconcile;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::tests::cluster::{IpamFixture, allocation, annotated, metallb, pools_seen, service};
use types::address::Family;
use types::kubernetes::{FamilyPolicy, ObjectKey, Service};

/// Returns the refusal of `requester` after `holders` have been assigned addresses.
fn refusal(pools: &[(&str, &str)], holders: &[Service], requester: Service) -> String {
    let mut fixture = IpamFixture::with_pools(pools);
    for holder in holders {
        fixture.store(holder.clone());
    }
    fixture.settle();
    let key = fixture.store(requester);
    fixture.plan().refusals[&key].to_string()
}

fn dual(policy: FamilyPolicy) -> Service {
    Service {
        families: vec![Family::V4, Family::V6],
        family_policy: policy,
        ..service("shop", "web")
    }
}

#[test]
fn refusal_names_the_missing_pool_keys() {
    assert_eq!(
        refusal(&[("cidr-lab", "10.0.0.0/24")], &[], service("shop", "web")),
        "NoPool: there is no address pool for namespace shop: add cidr-shop, range-shop, cidr-global or range-global to the ConfigMap with the address pools"
    );
}

#[test]
fn refusal_names_the_config_map() {
    let config_map = Some(ObjectKey::new("kube-system", "kube-vip-cloud-provider"));
    let mut ipam = IpamState::new(None).with_config_map(config_map);
    let waiting = service("shop", "web");
    let key = waiting.key.clone();
    let events = [
        Event::ServiceUpdated(waiting),
        Event::ServicesSynced,
        Event::ReservedAddressesSynced,
        Event::PoolsChanged(None),
    ];
    events.into_iter().for_each(|event| ipam.apply(event));
    let message = reconcile(&mut ipam).refusals[&key].to_string();
    let end = "to the ConfigMap kube-system/kube-vip-cloud-provider. That ConfigMap does not exist: create it in that namespace";
    assert!(message.ends_with(end), "{message}");
}

#[test]
fn refusal_names_the_full_pool_and_its_size() {
    let pools = [("range-global", "10.0.0.254-10.0.1.1,2001:db8::1")];
    let holders = [dual(FamilyPolicy::RequireDualStack), service("shop", "other")];
    assert_eq!(
        refusal(&pools, &holders, service("shop", "late")),
        "Exhausted: range-global has 2 of 2 IPv4 addresses in use: add addresses to it, or delete a Service that uses one"
    );
    let requester =
        Service { key: service("shop", "late").key, ..dual(FamilyPolicy::PreferDualStack) };
    assert_eq!(
        refusal(&pools, &holders, requester),
        "Exhausted: range-global has 2 of 2 IPv4 and 1 of 1 IPv6 addresses in use: add addresses to it, or delete a Service that uses one"
    );
}

#[test]
fn refusal_explains_a_pool_of_network_addresses() {
    assert_eq!(
        refusal(&[("range-global", "10.0.0.255-10.0.1.0")], &[], service("shop", "web")),
        "Exhausted: range-global has no usable address, since addresses ending in .0 or .255 are assigned only if listed individually: add other addresses"
    );
}

#[test]
fn refusal_names_the_invalid_pool_entry() {
    assert_eq!(
        refusal(&[("cidr-global", "10.0.0.0/24, 10.1.0.0/33")], &[], service("shop", "web")),
        "PoolSyntax: cidr-global: invalid entry \"10.1.0.0/33\": \"33\" is not a prefix length from 0 to 32"
    );
    assert_eq!(
        refusal(&[("cidr-shop", " , "), ("cidr-global", "10.0.0.1")], &[], service("shop", "web")),
        "PoolEmpty: cidr-shop is empty: add addresses, for example 192.0.2.0/24, or remove the key so that the next pool is used"
    );
}

#[test]
fn refusal_names_the_missing_family() {
    let pools = [("cidr-global", "10.0.0.0/24")];
    assert_eq!(
        refusal(&pools, &[], dual(FamilyPolicy::RequireDualStack)),
        "DualStackPoolMissing: RequireDualStack needs IPv4 and IPv6 addresses in one pool, but cidr-global has IPv4 only: add the other family to cidr-global, or set ipFamilyPolicy to PreferDualStack"
    );
    assert_eq!(
        refusal(&pools, &[], Service { families: vec![Family::V6], ..service("shop", "web") }),
        "FamilyUnavailable: cidr-global has no IPv6 addresses: add some to it, or change spec.ipFamilies of the Service"
    );
}

#[test]
fn refusal_explains_invalid_requested_addresses() {
    assert_eq!(
        refusal(&[], &[], annotated("shop", "web", "lb.example,10.0.0.256")),
        "StaticInvalid: invalid annotation kube-vip.io/loadbalancerIPs \"lb.example,10.0.0.256\": \"10.0.0.256\" is not an IP address; write addresses separated by commas, or remove it"
    );
    let four = Service { families: vec![Family::V4], ..service("shop", "web") };
    assert_eq!(
        refusal(&[], &[], Service { load_balancer_ip: Some("2001:db8::1".to_owned()), ..four }),
        "StaticInvalid: spec.loadBalancerIP requests 2001:db8::1, but the Service has IPv4 only: remove that address or add IPv6 to spec.ipFamilies"
    );
}

#[test]
fn refusal_names_the_conflicting_service() {
    assert_eq!(
        refusal(&[], &[annotated("lab", "dns", "10.0.0.1")], annotated("shop", "web", "10.0.0.1")),
        r#"StaticConflict: 10.0.0.1 port 80/TCP is used by Service lab/dns: use another address or port, or remove it from that Service. For another address from the pool, run: kubectl patch service web -n shop -p '{"metadata":{"annotations":{"kube-vip.io/loadbalancerIPs":null}},"spec":{"loadBalancerIP":null}}'"#
    );
}

#[test]
fn command_for_another_address_removes_every_request_that_would_bring_the_old_one_back() {
    let mut fixture = IpamFixture::with_pools(&[("pool-old", "addresses: 10.0.0.1")]);
    let mut web = service("shop", "web");
    allocation(&mut web).pool = Some("old".to_owned());
    allocation(&mut web).metallb_ips = Some(metallb("loadBalancerIPs", "10.0.0.1"));
    web.options.external_ips = ["10.0.0.1".parse().unwrap()].into();
    let key = fixture.store(web);
    fixture.settle();
    fixture.ipam.apply(pools_seen(&[("pool-new", "addresses: 10.9.0.1")]));
    let message = &fixture.settle().outside_pool[&key];
    let (_, patch) = message.split_once(" run: kubectl patch service web -n shop -p ").unwrap();
    let expected = serde_json::json!({
        "metadata": {"annotations": {
            "kube-vip.io/loadbalancerIPs": null, "kube-vip.io/pool": null, "metallb.io/loadBalancerIPs": null,
        }},
        "spec": {"externalIPs": null, "loadBalancerIP": null},
    });
    assert_eq!(patch, format!("'{expected}'"));
}
