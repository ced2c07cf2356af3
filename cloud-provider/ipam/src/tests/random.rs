//! Random changes, delays and lost writes: no two Services ever collide on an address.

use crate::reconcile::reconcile;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::refusal::Refusal;
use crate::state::service_write::ServiceWrite;
use crate::tests::cluster::{FakeApiServer, pools_seen, service};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use types::address::{AddressRequest, Family};
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, ServiceType};
use types::reason::Reason;

/// A random step. Numbers are taken modulo the number of choices.
#[derive(Debug, Clone)]
enum Step {
    Create {
        name: u8,
        requested: RequestedAddress,
        port: u16,
        policy: FamilyPolicy,
    },
    Touch(u8),
    RemoveAnnotation(u8),
    RemoveBoth(u8),
    ChangeType(u8),
    Delete(u8),
    ChangePools(u8),
    /// The watch delivers the oldest pending event.
    Deliver,
    /// A plan is made, and all its writes are sent.
    Plan,
    /// A sent write arrives. It may arrive again later.
    WriteArrives(usize),
    /// A sent write is lost.
    WriteLost(usize),
    /// The watch delivers all pending events, without a new plan.
    DeliverAll,
    /// All events are delivered and all writes applied.
    Settle,
    /// The program restarts and loses its state and the writes in flight.
    Restart,
}

#[derive(Debug, Clone)]
enum RequestedAddress {
    Nothing,
    Annotation(u8),
    Spec(u8),
}

fn step() -> impl Strategy<Value = Step> {
    let requested = prop_oneof![
        3 => Just(RequestedAddress::Nothing),
        1 => (0..6_u8).prop_map(RequestedAddress::Annotation),
        1 => (0..6_u8).prop_map(RequestedAddress::Spec),
    ];
    let policy = prop_oneof![
        2 => Just(FamilyPolicy::SingleStack),
        1 => Just(FamilyPolicy::PreferDualStack),
        1 => Just(FamilyPolicy::RequireDualStack),
    ];
    prop_oneof![
        6 => (0..4_u8, requested, prop_oneof![Just(80_u16), Just(443)], policy)
            .prop_map(|(name, requested, port, policy)| Step::Create { name, requested, port, policy }),
        2 => (0..4_u8).prop_map(Step::Touch),
        1 => (0..4_u8).prop_map(Step::RemoveAnnotation),
        1 => (0..4_u8).prop_map(Step::RemoveBoth),
        2 => (0..4_u8).prop_map(Step::ChangeType),
        2 => (0..4_u8).prop_map(Step::Delete),
        1 => (0..4_u8).prop_map(Step::ChangePools),
        8 => Just(Step::Deliver),
        8 => Just(Step::Plan),
        8 => any::<usize>().prop_map(Step::WriteArrives),
        2 => any::<usize>().prop_map(Step::WriteLost),
        4 => Just(Step::DeliverAll),
        2 => Just(Step::Settle),
        1 => Just(Step::Restart),
    ]
}

#[derive(Default)]
struct Simulation {
    cluster: FakeApiServer,
    pools: u8,
    ipam: IpamState,
    undelivered: VecDeque<Event>,
    in_flight: Vec<(ServiceKey, Box<ServiceWrite>)>,
}

impl Simulation {
    fn apply_step(&mut self, step: Step) {
        match step {
            Step::Create { name, requested, port, policy } => {
                let ports = vec![crate::tests::cluster::port(port)];
                let families = match policy {
                    FamilyPolicy::SingleStack => vec![Family::V4],
                    FamilyPolicy::PreferDualStack | FamilyPolicy::RequireDualStack => {
                        vec![Family::V4, Family::V6]
                    }
                };
                self.create(
                    &requested,
                    Service {
                        ports,
                        families,
                        family_policy: policy,
                        ..service("shop", &key(name).name)
                    },
                );
            }
            Step::Touch(name) => self.edit(name, |service| service.ignored = !service.ignored),
            Step::RemoveAnnotation(name) => {
                self.edit(name, |service| service.loadbalancer_ips = None)
            }
            Step::RemoveBoth(name) => self.edit(name, |service| {
                service.loadbalancer_ips = None;
                service.load_balancer_ip = None;
            }),
            Step::ChangeType(name) => self.edit(name, |service| {
                service.kind = match service.kind {
                    ServiceType::LoadBalancer => ServiceType::Other,
                    ServiceType::Other => ServiceType::LoadBalancer,
                };
            }),
            Step::Delete(name) => self.edit(name, |service| service.deleting = true),
            Step::ChangePools(pools) => {
                self.pools = pools;
                self.undelivered.push_back(pools_event(pools));
            }
            Step::Deliver => {
                if let Some(event) = self.undelivered.pop_front() {
                    self.ipam.apply(event);
                }
            }
            Step::Plan => {
                let writes = reconcile(&mut self.ipam).writes.clone();
                self.in_flight.extend(writes);
            }
            Step::WriteArrives(at) => self.deliver_write(at),
            Step::WriteLost(at) if !self.in_flight.is_empty() => {
                self.in_flight.swap_remove(at % self.in_flight.len());
            }
            Step::WriteLost(_) => {}
            Step::DeliverAll => self.deliver_all(),
            Step::Settle => self.settle(),
            Step::Restart => self.restart(),
        }
    }

    fn deliver_all(&mut self) {
        self.undelivered.drain(..).for_each(|event| self.ipam.apply(event));
    }

    fn create(&mut self, requested: &RequestedAddress, mut created: Service) {
        if self.cluster.services.contains_key(&created.key) {
            return;
        }
        let address = |last: &u8| Some(format!("10.0.0.{}", last + 1));
        match requested {
            RequestedAddress::Nothing => {}
            RequestedAddress::Annotation(last) => created.loadbalancer_ips = address(last),
            RequestedAddress::Spec(last) => created.load_balancer_ip = address(last),
        }
        let event = self.cluster.store(created);
        self.undelivered.push_back(event);
    }

    fn edit(&mut self, name: u8, edit: impl FnOnce(&mut Service)) {
        if self.cluster.services.contains_key(&key(name)) {
            let event = self.cluster.edit(&key(name), edit);
            self.undelivered.push_back(event);
        }
    }

    fn deliver_write(&mut self, at: usize) {
        if self.in_flight.is_empty() {
            return;
        }
        let (key, write) = &self.in_flight[at % self.in_flight.len()];
        let event = self.cluster.write(key, write);
        self.undelivered.extend(event);
    }

    fn restart(&mut self) {
        self.ipam = IpamState::after_unclean_handover(None);
        self.undelivered =
            self.cluster.services.values().cloned().map(Event::ServiceUpdated).collect();
        self.undelivered.extend([
            Event::ServicesSynced,
            Event::ReservedAddressesSynced,
            pools_event(self.pools),
        ]);
        self.in_flight.clear();
    }

    /// Delivers all events and applies all writes, until the plan has no more.
    fn settle(&mut self) {
        for _ in 0..100 {
            self.deliver_all();
            let writes = reconcile(&mut self.ipam).writes.clone();
            if writes.is_empty() {
                return;
            }
            for (key, write) in &writes {
                let event = self.cluster.write(key, write).expect("nobody else writes");
                self.undelivered.push_back(event);
            }
        }
        panic!("it never comes to rest: {:#?}", reconcile(&mut self.ipam));
    }

    /// Returns two managed Services with the same address and port.
    fn collision(&self) -> Option<(&Service, &Service)> {
        let given: Vec<_> =
            self.cluster.services.values().filter(|service| service.is_managed).collect();
        let pairs = given
            .iter()
            .enumerate()
            .flat_map(|(at, one)| given[..at].iter().map(move |other| (*one, *other)));
        let mut colliding = pairs.filter(|(one, other)| {
            one.ports == other.ports && !annotated(one).is_disjoint(&annotated(other))
        });
        colliding.next()
    }

    fn check_settled(&mut self) -> Result<(), TestCaseError> {
        let refusals = reconcile(&mut self.ipam).refusals.clone();
        for (key, service) in &self.cluster.services {
            let wants = service.kind == ServiceType::LoadBalancer && !service.deleting;
            let served = service.is_managed && !annotated(service).is_empty();
            prop_assert_eq!(wants, served || refusals.contains_key(key), "{:?}", service);
            prop_assert!(!service.deleting && (wants || !service.is_managed), "{:?}", service);
        }
        self.check_exhausted(&refusals)
    }

    /// Checks that no free address would fit a Service refused as `Exhausted`.
    fn check_exhausted(
        &self,
        refusals: &BTreeMap<ServiceKey, Refusal>,
    ) -> Result<(), TestCaseError> {
        let visible_addresses: BTreeSet<_> =
            self.cluster.services.values().flat_map(visible_addresses).collect();
        for (key, _) in refusals.iter().filter(|(_, refusal)| refusal.reason == Reason::Exhausted) {
            let end = POOL_ENDS[usize::from(self.pools)].unwrap();
            let full = |prefix: &str| {
                (1..=end).all(|last| {
                    visible_addresses.contains(&format!("{prefix}{last}").parse().unwrap())
                })
            };
            let (four, six) = (full("10.0.0."), full("2001:db8::"));
            let is_justified = match self.cluster.services[key].family_policy {
                FamilyPolicy::SingleStack => four,
                FamilyPolicy::PreferDualStack => four && six,
                FamilyPolicy::RequireDualStack => four || six,
            };
            prop_assert!(is_justified, "{key} was refused, though there is an address for it");
        }
        Ok(())
    }
}

/// The pools to choose from, by the last octet of their last address; `None`: no ConfigMap.
const POOL_ENDS: [Option<u8>; 4] = [Some(2), None, Some(4), Some(1)];

fn pools_event(pools: u8) -> Event {
    match POOL_ENDS[usize::from(pools)] {
        Some(end) => pools_seen(&[(
            "range-global",
            &format!("10.0.0.1-10.0.0.{end},2001:db8::1-2001:db8::{end}"),
        )]),
        None => Event::PoolsChanged(None),
    }
}

fn key(name: u8) -> ServiceKey {
    ServiceKey::new("shop", format!("s{name}"))
}

fn annotated(service: &Service) -> BTreeSet<AddressRequest> {
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    types::address::parse_address_list(text).unwrap().into_iter().collect()
}

/// Returns all addresses in the fields of a Service.
fn visible_addresses(service: &Service) -> Vec<AddressRequest> {
    let spec = service.load_balancer_ip.as_deref().map(|ip| ip.parse().unwrap());
    annotated(service).into_iter().chain(spec).collect()
}

proptest! {
    #![proptest_config(property_cases::slow(2_000))]

    #[test]
    fn no_two_services_ever_collide_on_an_address(steps in proptest::collection::vec(step(), 1..120)) {
        let mut simulation = Simulation::default();
        simulation.restart();
        for step in steps {
            simulation.apply_step(step);
            prop_assert!(simulation.collision().is_none(), "{:?}", simulation.collision());
        }
        simulation.settle();
        prop_assert!(simulation.collision().is_none(), "{:?}", simulation.collision());
        simulation.check_settled()?;
    }
}
