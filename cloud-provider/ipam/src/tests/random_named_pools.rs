//! Named pools and sharing keys under random edits, delays, restarts and late writes. The rules of the pools are written out
//! here, so that the allocator is not checked by its own code.

use crate::reconcile::reconcile;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::request::pool_request;
use crate::state::service_write::ServiceWrite;
use crate::state::sharing_keys::sharing_key;
use crate::tests::cluster::{
    FakeApiServer, allocation, metallb, pools_seen, port, service, with_label,
};
use proptest::prelude::*;
use std::collections::VecDeque;
use types::kubernetes::{Service, ServiceKey};
use types::reason::Reason;

const POOLS: &[(&str, &str)] = &[
    ("pool-shop", "{addresses: 10.0.0.1, namespaces: [shop]}"),
    ("pool-gold", "{addresses: 10.0.0.2, services: [tier=gold]}"),
    ("pool-manual", "{addresses: 10.0.0.3, auto-assign: false}"),
    ("range-global", "10.0.0.1-10.0.0.4"),
];
/// The only address of each pool, and how to request that pool.
const ADDRESSES: [(&str, Option<&str>); 4] = [
    ("10.0.0.1", Some("shop")),
    ("10.0.0.2", Some("gold")),
    ("10.0.0.3", Some("manual")),
    ("10.0.0.4", None),
];

fn admits(service: &Service, address: &str) -> bool {
    match address {
        "10.0.0.1" => &*service.key.namespace == "shop",
        "10.0.0.2" => service.options.labels.get("tier") == Some("gold"),
        _ => true,
    }
}

fn candidates(service: &Service) -> Vec<&'static str> {
    let mut candidates = Vec::new();
    for (address, pool) in ADDRESSES {
        let is_wanted = match pool_request(service) {
            Some(request) => pool == Some(request.name),
            None => pool != Some("manual"),
        };
        if is_wanted && admits(service, address) {
            candidates.push(address);
        }
    }
    candidates
}

fn has_fixed_address(service: &Service) -> bool {
    service.key.name.starts_with("fixed")
}

fn may_share_by_key(one: &Service, other: &Service) -> bool {
    one.ports != other.ports && sharing_key(one).is_some() && sharing_key(one) == sharing_key(other)
}

fn names_address(service: &Service, address: &str) -> bool {
    let of_metallb = crate::state::request::metallb_ips(service);
    service.loadbalancer_ips.as_deref() == Some(address)
        || of_metallb.is_some_and(|ips| ips.value == address)
}

/// A random step. Positions of Services and writes are taken modulo their number.
#[derive(Debug, Clone)]
enum Step {
    Create(Box<Service>),
    RequestPool(usize, usize),
    Delete(usize),
    Deliver,
    Plan,
    WriteArrives(usize),
    Settle,
    /// The writes of the former leader may still arrive.
    Restart,
}

prop_compose! {
    fn new_service()(
        namespace in prop::sample::select(vec!["shop", "lab"]),
        number in 0..4_u8,
        tier in prop::sample::select(vec!["gold", "plain"]),
        key in prop::sample::select(vec![None, Some("a"), Some("a"), Some("b")]),
        port_number in 80..83_u16,
        kind in 0..8_u8,
        target in 0..4_usize,
    ) -> Service {
        let name = if kind < 2 { format!("fixed{number}") } else { format!("s{number}") };
        let mut new = with_label(service(namespace, &name), "tier", tier);
        new.ports = vec![port(port_number)];
        allocation(&mut new).sharing_key = key.map(str::to_owned);
        let (address, pool) = ADDRESSES[target];
        match kind {
            0 => new.loadbalancer_ips = Some(address.to_owned()),
            1 => allocation(&mut new).metallb_ips = Some(metallb("loadBalancerIPs", address)),
            2..=4 => allocation(&mut new).pool = pool.map(str::to_owned),
            _ => {}
        }
        new
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => new_service().prop_map(|service| Step::Create(Box::new(service))),
        3 => (any::<usize>(), 0..4_usize).prop_map(|(at, pool)| Step::RequestPool(at, pool)),
        3 => any::<usize>().prop_map(Step::Delete),
        12 => Just(Step::Deliver),
        8 => Just(Step::Plan),
        8 => any::<usize>().prop_map(Step::WriteArrives),
        2 => Just(Step::Settle),
        1 => Just(Step::Restart),
    ]
}

#[derive(Default)]
struct Simulation {
    cluster: FakeApiServer,
    ipam: IpamState,
    undelivered: VecDeque<Event>,
    in_flight: Vec<(ServiceKey, Box<ServiceWrite>)>,
}

impl Simulation {
    fn apply_step(&mut self, step: Step) {
        match step {
            Step::Create(service) => {
                if !self.cluster.services.contains_key(&service.key) {
                    self.undelivered.push_back(self.cluster.store(*service));
                }
            }
            Step::RequestPool(at, pool) => self.edit(at, |service| {
                if !has_fixed_address(service) {
                    allocation(service).pool = ADDRESSES[pool].1.map(str::to_owned);
                }
            }),
            Step::Delete(at) => self.edit(at, |service| service.deleting = true),
            Step::Deliver => {
                if let Some(event) = self.undelivered.pop_front() {
                    self.ipam.apply(event);
                }
            }
            Step::Plan => self.in_flight.extend(reconcile(&mut self.ipam).writes.clone()),
            Step::WriteArrives(at) => {
                if let Some(at) = at.checked_rem(self.in_flight.len()) {
                    let (key, write) = self.in_flight.swap_remove(at);
                    self.write(&key, &write);
                }
            }
            Step::Settle => self.settle(),
            Step::Restart => {
                self.ipam = IpamState::after_unclean_handover(None).awaiting_pools();
                self.undelivered =
                    self.cluster.services.values().cloned().map(Event::ServiceUpdated).collect();
                self.undelivered.extend([
                    Event::ServicesSynced,
                    Event::ReservedAddressesSynced,
                    pools_seen(POOLS),
                ]);
            }
        }
    }

    fn edit(&mut self, at: usize, edit: impl FnOnce(&mut Service)) {
        let Some(at) = at.checked_rem(self.cluster.services.len()) else { return };
        let key = self.cluster.services.keys().nth(at).unwrap().clone();
        self.undelivered.push_back(self.cluster.edit(&key, edit));
    }

    /// Applies a write, and checks the address that the Service then has.
    fn write(&mut self, key: &ServiceKey, write: &ServiceWrite) {
        self.undelivered.extend(self.cluster.write(key, write));
        let Some(one) = self.cluster.services.get(key).filter(|one| one.is_managed) else { return };
        assert!(admits(one, one.loadbalancer_ips.as_deref().unwrap()), "{one:?}");
        for other in self.cluster.services.values().filter(|other| other.key != *key) {
            if other.is_managed && other.loadbalancer_ips == one.loadbalancer_ips {
                assert_ne!(one.ports, other.ports, "{one:?} {other:?}");
                let is_requested = has_fixed_address(one) || has_fixed_address(other);
                assert!(is_requested || may_share_by_key(one, other), "{one:?} {other:?}");
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..100 {
            while let Some(event) = self.undelivered.pop_front() {
                self.ipam.apply(event);
            }
            let writes = reconcile(&mut self.ipam).writes.clone();
            if writes.is_empty() {
                return self.check_settled();
            }
            for (key, write) in &writes {
                self.write(key, write);
            }
        }
        panic!("it never settles: {:#?}", reconcile(&mut self.ipam));
    }

    /// Checks that each Service is in the pool that it requests, and waits only if no address fits.
    fn check_settled(&self) {
        for service in self.cluster.services.values() {
            let Some(refusal) = self.ipam.current_plan().refusals.get(&service.key) else {
                let is_in_pool =
                    candidates(service).iter().any(|address| names_address(service, address));
                assert!(
                    service.is_managed && (is_in_pool || pool_request(service).is_none()),
                    "{service:?}"
                );
                continue;
            };
            if refusal.reason != Reason::Exhausted {
                assert!(has_fixed_address(service) || candidates(service).is_empty(), "{refusal}");
                continue;
            }
            for address in candidates(service) {
                let blocks = |other: &Service| {
                    names_address(other, address)
                        && admits(other, address)
                        && !may_share_by_key(service, other)
                };
                assert!(self.cluster.services.values().any(blocks), "{address} fits {service:?}");
            }
        }
    }
}

proptest! {
    #![proptest_config(property_cases::slow(500))]

    #[test]
    fn no_address_is_given_twice_or_against_its_pool(steps in proptest::collection::vec(step(), 1..150)) {
        let mut simulation = Simulation::default();
        simulation.apply_step(Step::Restart);
        for step in steps {
            simulation.apply_step(step);
        }
        simulation.settle();
    }
}
