//! Services that are restored from a backup, or copied.

use super::cluster::{
    IpamFixture, allocation, annotated, dual_stack, outside_subnets, pools_seen, port, reason,
    service,
};
use crate::state::event::Event;
use crate::state::known_service::annotated_vips;
use crate::state::plan::Plan;
use types::kubernetes::{Ingress, Service, ServiceKey};
use types::ready::{Problem, Ready, occupied_message};
use types::reason::Reason;
use types::status_conditions::{AddressFinding, OutsidePools};

const POOLS: &[(&str, &str)] = &[("range-global", "10.0.0.1-10.0.0.9")];
const TEST_POOLS: &[(&str, &str)] = &[("range-global", "10.9.0.1-10.9.0.9")];

/// Returns what Velero or `kubectl get -o yaml` make of `original`, once it is served.
fn backup(fixture: &mut IpamFixture, original: Service) -> Service {
    let key = fixture.store(original);
    fixture.settle();
    let mut copy = fixture.service(&key).clone();
    copy.options.by_provider = Default::default();
    copy
}

#[test]
fn copy_beside_its_original_gets_another_address() {
    for (is_applied, is_unseen) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut fixture = IpamFixture::with_pools(POOLS);
        let mut copy = Service {
            key: ServiceKey::new("a-copy", "web"),
            ..backup(&mut fixture, service("shop", "web"))
        };
        copy.options.applied.annotation = is_applied;
        copy.options.applied.load_balancer_ip = is_applied;
        let key = fixture.store(copy.clone());
        if is_unseen {
            fixture.restart(POOLS);
        }
        for _ in 0..2 {
            assert_eq!(fixture.settle(), Plan::default());
            assert_eq!(
                (fixture.addresses(&ServiceKey::new("shop", "web")), fixture.addresses(&key)),
                ("10.0.0.1", "10.0.0.9")
            );
            fixture.edit(&key, |applied_again| {
                *applied_again = Service { uid: applied_again.uid.clone(), ..copy.clone() }
            });
        }
    }
}

#[test]
fn only_an_address_that_a_provider_chose_is_replaced_in_another_network() {
    let mut old = IpamFixture::with_pools(POOLS);
    let mut new = IpamFixture::with_pools(&[("range-global", "10.9.0.1-10.9.0.9")]);
    assert_eq!(new.serve(backup(&mut old, service("shop", "web"))), "10.0.0.1");
    new.restart(&[("range-global", "10.9.0.1-10.9.0.9")]);
    assert_eq!(new.report(&ServiceKey::new("shop", "web"), outside_subnets()), "10.9.0.9");
    let fixed = backup(&mut old, annotated("shop", "fixed", "10.0.0.7"));
    assert_eq!(new.serve(fixed.clone()), "10.0.0.7");
    assert_eq!(new.report(&fixed.key, outside_subnets()), "10.0.0.7");
    let second = old.store(Service { key: ServiceKey::new("staging", "fixed"), ..fixed });
    assert_eq!(reason(&old.settle(), &second), Some(Reason::StaticConflict));
}

#[test]
fn whole_backup_keeps_every_address_in_any_order() {
    let mut old = IpamFixture::with_pools(POOLS);
    let sharing = |name, number| {
        let mut sharing = Service { ports: vec![port(number)], ..service("shop", name) };
        allocation(&mut sharing).sharing_key = Some("dns".to_owned());
        sharing
    };
    let originals = [
        service("shop", "z"),
        annotated("shop", "fixed", "10.0.0.2"),
        sharing("y", 53),
        sharing("x", 853),
    ];
    let saved = originals.map(|original| backup(&mut old, original));
    // Each number is one order of the Services and the ConfigMap, which is `None`.
    for mut order in 0..120 {
        let mut objects: Vec<_> = saved.iter().map(Some).chain([None]).collect();
        let mut new = IpamFixture::with_pools(&[]);
        new.ipam.apply(Event::PoolsChanged(None));
        for left in (1..=objects.len()).rev() {
            match objects.remove(order % left) {
                Some(copy) => drop(new.store(copy.clone())),
                None => new.ipam.apply(pools_seen(POOLS)),
            }
            order /= left;
            new.settle();
        }
        assert_eq!(new.plan(), Plan::default());
        // Once it is accepted, it is like any other Service.
        new.ipam.apply(pools_seen(&[("range-global", "10.9.0.1-10.9.0.9")]));
        for copy in &saved {
            new.edit(&copy.key, |_| {});
            new.settle();
            assert_eq!(new.addresses(&copy.key), old.addresses(&copy.key));
        }
    }
}

#[test]
fn label_and_record_that_a_controller_removes_are_written_again_only_once() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let key = backup(&mut fixture, annotated("shop", "web", "10.0.0.7")).key;
    for expected in [1, 0] {
        fixture.edit(&key, |service| {
            service.is_managed = false;
            service.options.allocation_record = None;
        });
        assert_eq!(fixture.plan().writes.len(), expected);
        fixture.settle();
    }
}

#[test]
fn edited_copy_gets_what_it_asks_for_and_one_for_another_port_shares_the_address() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let saved = backup(&mut fixture, service("shop", "web"));
    let other_port =
        Service { key: ServiceKey::new("shop", "admin"), ports: vec![port(8080)], ..saved.clone() };
    assert_eq!(fixture.serve(other_port), "10.0.0.1");
    let mut asking = Service { key: ServiceKey::new("shop", "gateway"), ..saved };
    asking.options.external_ips = ["10.0.0.5".parse().unwrap()].into();
    assert_eq!(fixture.serve(asking), "10.0.0.5");
}

#[test]
fn restored_address_outside_the_pools_stays_once_it_has_worked() {
    let saved = backup(&mut IpamFixture::with_pools(POOLS), service("shop", "web"));
    let mut new = IpamFixture::with_pools(&[("range-global", "10.0.0.2-10.0.0.9")]);
    new.serve(saved.clone());
    assert_eq!(new.report(&saved.key, Ready::Announced), "10.0.0.1");
    assert_eq!(new.report(&saved.key, outside_subnets()), "10.0.0.1");
}

#[test]
fn copy_is_checked_although_the_nodes_write_first_or_it_is_applied_again() {
    for is_applied in [false, true] {
        let mut saved = backup(&mut IpamFixture::with_pools(POOLS), service("shop", "web"));
        saved.options.applied.record = is_applied;
        let mut new = IpamFixture::with_pools(&[("range-global", "10.9.0.1-10.9.0.9")]);
        let key = new.store(saved);
        assert_eq!(new.plan().writes.is_empty(), is_applied);
        assert_eq!(new.report(&key, outside_subnets()), "10.9.0.9");
    }
}

#[test]
fn pinned_address_and_one_that_was_served_before_a_cleanup_are_not_replaced() {
    for part in [";request=present", ";served=uid-1"] {
        let mut saved = backup(&mut IpamFixture::with_pools(POOLS), service("shop", "web"));
        saved.options.allocation_record =
            Some(format!("addresses=10.0.0.1;from=pool{part}").into());
        let mut new = IpamFixture::default();
        let key = new.store(saved);
        new.restart(&[("range-global", "10.9.0.1-10.9.0.9")]);
        assert_eq!(new.report(&key, outside_subnets()), "10.0.0.1", "{part}");
    }
}

/// What a node writes about the address of a copy.
#[derive(Debug, Clone, Copy)]
enum Report {
    Finding(AddressFinding),
    Occupied,
}

const ROUTED: Report = Report::Finding(AddressFinding::Routed);
const REPORTS: [Report; 3] =
    [ROUTED, Report::Finding(AddressFinding::OutsideSubnets), Report::Occupied];

fn write_report(fixture: &mut IpamFixture, key: &ServiceKey, report: Report, has_pods: bool) {
    fixture.edit(key, |service| {
        let vips = Vec::from_iter(annotated_vips(service));
        let conditions = service.conditions.get_or_insert_default();
        let refusal =
            |reason, text: &str| Ready::NotAnnounced(Box::new(Problem::new(reason, text)));
        let Report::Finding(finding) = report else {
            let reason = if has_pods { Reason::AddressConflict } else { Reason::NoAddress };
            return conditions.set_ready(Some(refusal(reason, &occupied_message(vips[0]))));
        };
        service.ingress = vec![Ingress { ip: vips[0].ip(), is_vip: true, ports: vec![] }];
        conditions.outside_pools = Some(Box::new(OutsidePools { finding, vips }));
        let ready = if has_pods { Ready::Announced } else { refusal(Reason::NoEndpoints, "") };
        conditions.set_ready(Some(ready));
    });
}

fn backup_of_web() -> Service {
    backup(&mut IpamFixture::with_pools(POOLS), service("shop", "web"))
}

#[test]
fn copy_loses_an_address_of_no_pool_by_each_report_with_or_without_pods_or_a_restart() {
    for report in REPORTS {
        for (has_pods, restarts) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut test = IpamFixture::with_pools(TEST_POOLS);
            let key = test.store(backup_of_web());
            test.settle();
            assert_eq!(test.addresses(&key), "10.0.0.1", "without a report");
            write_report(&mut test, &key, report, has_pods);
            if restarts {
                test.restart(TEST_POOLS);
            }
            test.settle();
            assert_eq!(test.addresses(&key), "10.9.0.9", "{report:?} {has_pods} {restarts}");
        }
    }
}

#[test]
fn copy_keeps_its_address_in_a_recovery_and_where_a_user_has_chosen_it() {
    let with_record = |text: &str| {
        let mut saved = backup_of_web();
        saved.options.allocation_record = Some(text.into());
        saved
    };
    let of_namespace = [POOLS[0], ("range-shop", "10.9.0.1-10.9.0.9")];
    let cases = [
        ("the same pools", backup_of_web(), POOLS),
        ("its namespace has got a pool since", backup_of_web(), &of_namespace),
        ("no pools", backup_of_web(), &[]),
        ("fixed", with_record("addresses=10.0.0.1"), TEST_POOLS),
        ("pinned", with_record("addresses=10.0.0.1;from=pool;request=present"), TEST_POOLS),
        ("moved by Helm 3", with_record("addresses=10.0.0.1;request=removed"), TEST_POOLS),
    ];
    for (case, saved, pools) in cases {
        for report in REPORTS {
            let mut new = IpamFixture::with_pools(pools);
            let key = new.store(saved.clone());
            new.settle();
            write_report(&mut new, &key, report, true);
            assert_eq!(reason(&new.settle(), &key), None, "{case}, {report:?}");
            assert_eq!(new.addresses(&key), "10.0.0.1", "{case}, {report:?}");
        }
    }
}

#[test]
fn pool_that_comes_later_renumbers_no_copy_that_works() {
    let mut new = IpamFixture::with_pools(&[]);
    let key = new.store(backup_of_web());
    write_report(&mut new, &key, ROUTED, true);
    new.settle();
    new.ipam.apply(pools_seen(TEST_POOLS));
    new.settle();
    new.restart(TEST_POOLS);
    new.settle();
    assert_eq!(new.addresses(&key), "10.0.0.1");
}

#[test]
fn original_and_a_reservation_at_a_cloud_are_not_renumbered_by_a_report() {
    let mut old = IpamFixture::with_pools(POOLS);
    let key = backup(&mut old, service("shop", "web")).key;
    write_report(&mut old, &key, ROUTED, true);
    old.restart(TEST_POOLS);
    old.settle();
    assert_eq!(old.addresses(&key), "10.0.0.1");

    let mut metal = IpamFixture::with_pools(TEST_POOLS);
    metal.ipam = metal.ipam.with_cloud();
    metal.store(backup_of_web());
    write_report(&mut metal, &key, ROUTED, true);
    metal.settle();
    assert_eq!(metal.addresses(&key), "10.0.0.1");
}

#[test]
fn copy_is_not_announced_while_it_waits_for_a_full_pool() {
    let full = &[("range-global", "10.9.0.1")];
    for (later_pools, expected) in [(TEST_POOLS, "10.9.0.9"), (POOLS, "10.0.0.1")] {
        let mut test = IpamFixture::with_pools(full);
        test.serve(service("shop", "first"));
        let key = test.store(backup_of_web());
        write_report(&mut test, &key, ROUTED, true);
        assert_eq!(reason(&test.settle(), &key), Some(Reason::Exhausted));
        assert_eq!(test.service(&key).refused_addresses(), Some("10.0.0.1"));

        test.edit(&key, |service| service.conditions = None);
        test.report(&key, Ready::NotAnnounced(Box::new(Problem::new(Reason::NotAllowed, ""))));
        test.restart(full);
        test.settle();
        assert_eq!(test.service(&key).refused_addresses(), Some("10.0.0.1"));

        test.ipam.apply(pools_seen(later_pools));
        test.settle();
        assert_eq!(test.addresses(&key), expected);
        assert_eq!(test.service(&key).refused_addresses(), None);
    }
}

#[test]
fn typing_error_in_the_pool_takes_no_address_from_a_copy() {
    let mut new = IpamFixture::with_pools(&[
        ("range-global", "10.0.0.1-10.0.0.x"),
        ("range-lab", "10.9.0.1"),
    ]);
    let key = new.store(backup_of_web());
    write_report(&mut new, &key, ROUTED, true);
    assert_eq!(reason(&new.settle(), &key), Some(Reason::PoolSyntax));
    assert_eq!(new.service(&key).refused_addresses(), None);
    new.ipam.apply(pools_seen(POOLS));
    new.settle();
    assert_eq!(new.addresses(&key), "10.0.0.1");
}

#[test]
fn dual_stack_copy_keeps_the_address_that_a_pool_here_has() {
    let mut old = IpamFixture::with_pools(&[("range-global", "10.0.0.1-10.0.0.9,fd00::1")]);
    let mut new = IpamFixture::with_pools(&[("range-global", "10.9.0.1-10.9.0.9,fd00::1-fd00::9")]);
    let key = new.store(backup(&mut old, dual_stack(service("shop", "web"))));
    write_report(&mut new, &key, ROUTED, true);
    new.settle();
    assert_eq!(new.addresses(&key), "10.9.0.9,fd00::1");
}
