//! Compares the allocator with a simple one that tries every address of the pool in turn.

use crate::tests::cluster::{IpamFixture, pools_seen, port, service};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::address::Family;
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, TrafficPolicy};

/// The contents of a ConfigMap before formatting.
#[derive(Debug, Clone)]
struct PoolConfig {
    /// First and last number of the entries, of the global pool and of the one for `lab`.
    elements: [Vec<(Family, u8, u8)>; 2],
    descending: bool,
    /// Whether sharing is allowed, globally and for `lab`.
    shares: [bool; 2],
}

#[derive(Debug, Clone)]
enum Step {
    Create(Box<Service>),
    Delete(u8),
}

fn pool_config() -> impl Strategy<Value = PoolConfig> {
    let family = prop_oneof![3 => Just(Family::V4), 2 => Just(Family::V6)];
    let element =
        (family, 0..12_u8, 0..4_u8).prop_map(|(family, first, more)| (family, first, first + more));
    let elements = proptest::collection::vec(element, 1..4);
    (elements.clone(), elements, any::<bool>(), any::<[bool; 2]>()).prop_map(
        |(global, lab, descending, shares)| PoolConfig {
            elements: [global, lab],
            descending,
            shares,
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let policy = prop_oneof![
        3 => Just(FamilyPolicy::SingleStack),
        1 => Just(FamilyPolicy::PreferDualStack),
        1 => Just(FamilyPolicy::RequireDualStack),
    ];
    let ports = proptest::collection::btree_set(80..84_u16, 0..3);
    let create = (0..12_u8, any::<[bool; 3]>(), policy, ports).prop_map(
        |(name, [lab, six, local], policy, ports)| {
            let order = if six { [Family::V6, Family::V4] } else { [Family::V4, Family::V6] };
            let families =
                if policy == FamilyPolicy::SingleStack { &order[..1] } else { &order[..] };
            Step::Create(Box::new(Service {
                families: families.to_vec(),
                family_policy: policy,
                traffic_policy: if local { TrafficPolicy::Local } else { TrafficPolicy::Cluster },
                ports: ports.into_iter().map(port).collect(),
                ..service(if lab { "lab" } else { "shop" }, &format!("s{name}"))
            }))
        },
    );
    prop_oneof![4 => create, 1 => (0..12_u8).prop_map(Step::Delete)]
}

/// IPv4 addresses start at 10.0.0.250, so that a boundary of a /24 lies in the middle.
fn address(family: Family, number: u8) -> IpAddr {
    match family {
        Family::V4 => IpAddr::V4(Ipv4Addr::from(0x0a00_00fa + u32::from(number))),
        Family::V6 => {
            IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1 + u16::from(number)))
        }
    }
}

fn data(pool_config: &PoolConfig) -> BTreeMap<String, String> {
    let value = |elements: &[(Family, u8, u8)]| {
        let range = |(family, first, last): &(Family, u8, u8)| {
            format!("{}-{}", address(*family, *first), address(*family, *last))
        };
        elements.iter().map(range).collect::<Vec<_>>().join(",")
    };
    let order = if pool_config.descending { "desc" } else { "asc" };
    BTreeMap::from([
        ("range-global".to_owned(), value(&pool_config.elements[0])),
        ("cidr-lab".to_owned(), value(&pool_config.elements[1])),
        ("search-order".to_owned(), order.to_owned()),
        ("allow-share-global".to_owned(), pool_config.shares[0].to_string()),
        ("allow-share-lab".to_owned(), pool_config.shares[1].to_string()),
    ])
}

/// The Services with an address.
#[derive(Default)]
struct NaiveAllocator {
    given: BTreeMap<ServiceKey, (Service, Vec<IpAddr>)>,
}

impl NaiveAllocator {
    /// Returns the addresses for `requester`, or `None` if it is refused.
    fn allocate(&self, pool_config: &PoolConfig, requester: &Service) -> Option<Vec<IpAddr>> {
        let lab = &*requester.key.namespace == "lab";
        let elements = &pool_config.elements[usize::from(lab)];
        let pool = |family| {
            let mut all: Vec<_> = elements
                .iter()
                .filter(|element| element.0 == family)
                .flat_map(|(_, first, last)| {
                    let is_individual = first == last;
                    (*first..=*last).map(move |number| (address(family, number), is_individual))
                })
                .filter(|(ip, is_individual)| {
                    *is_individual
                        || !matches!(ip, IpAddr::V4(four) if matches!(four.octets()[3], 0 | 255))
                })
                .map(|(ip, _)| ip)
                .collect();
            all.sort();
            if pool_config.descending {
                all.reverse();
            }
            all
        };
        let shares = pool_config.shares[usize::from(lab)];
        let pick = |family| {
            let all = pool(family);
            let shared = all
                .iter()
                .find(|ip| shares && family == Family::V4 && self.shareable(**ip, requester, lab));
            shared.or_else(|| all.iter().find(|ip| self.holders(**ip).next().is_none())).copied()
        };
        let is_there = |family: &&Family| elements.iter().any(|element| element.0 == **family);
        let given: Vec<_> = requester.families.iter().filter_map(|family| pick(*family)).collect();
        let enough = match requester.family_policy {
            FamilyPolicy::SingleStack => given.len() == 1,
            FamilyPolicy::PreferDualStack => !given.is_empty(),
            FamilyPolicy::RequireDualStack => {
                given.len() == 2 && requester.families.iter().filter(is_there).count() == 2
            }
        };
        enough.then_some(given)
    }

    /// Gives the Services with `PreferDualStack` and one address the other family, if it is free now.
    fn add_missing_families(&mut self, pool_config: &PoolConfig) {
        for (key, (mut waiting, ips)) in self.given.clone() {
            if waiting.family_policy != FamilyPolicy::PreferDualStack || ips.len() > 1 {
                continue;
            }
            waiting.families.retain(|family| *family != Family::of(ips[0]));
            let added = self.allocate(pool_config, &waiting).unwrap_or_default();
            self.given.get_mut(&key).unwrap().1.extend(added);
        }
    }

    fn holders(&self, ip: IpAddr) -> impl Iterator<Item = &Service> {
        self.given.values().filter(move |(_, ips)| ips.contains(&ip)).map(|(service, _)| service)
    }

    fn shareable(&self, ip: IpAddr, requester: &Service, private: bool) -> bool {
        let can_share = |service: &Service| {
            service.traffic_policy == TrafficPolicy::Cluster && !service.ports.is_empty()
        };
        let fits = |holder: &Service| {
            can_share(holder)
                && (!private || holder.key.namespace == requester.key.namespace)
                && holder.ports.iter().all(|port| !requester.ports.contains(port))
        };
        can_share(requester) && self.holders(ip).next().is_some() && self.holders(ip).all(fits)
    }
}

proptest! {
    #![proptest_config(property_cases::slow(500))]

    #[test]
    fn allocation_agrees_with_a_linear_search(
        pool_config in pool_config(),
        steps in proptest::collection::vec(step(), 1..60),
    ) {
        let mut fixture = IpamFixture::with_pools(&[]);
        fixture.ipam.apply(pools_seen(&data(&pool_config).iter().map(|(key, value)| (key.as_str(), value.as_str())).collect::<Vec<_>>()));
        let mut naive_allocator = NaiveAllocator::default();
        for step in steps {
            match step {
                Step::Create(requester) if !fixture.cluster.services.contains_key(&requester.key) => {
                    let expected = naive_allocator.allocate(&pool_config, &requester);
                    let key = fixture.store((*requester).clone());
                    fixture.settle();
                    let given: Vec<IpAddr> = fixture.addresses(&key).split(',').filter_map(|ip| ip.parse().ok()).collect();
                    prop_assert_eq!(&given, &expected.clone().unwrap_or_default(), "{:?}", requester);
                    match expected {
                        Some(ips) => drop(naive_allocator.given.insert(key, (*requester, ips))),
                        // A refused Service is deleted, so that both allocators have the same state.
                        None => fixture.edit(&key, |service| service.deleting = true),
                    }
                }
                Step::Delete(name) => {
                    for key in ["lab", "shop"].map(|namespace| ServiceKey::new(namespace, format!("s{name}"))) {
                        if naive_allocator.given.remove(&key).is_some() {
                            fixture.edit(&key, |service| service.deleting = true);
                        }
                    }
                    fixture.settle();
                    naive_allocator.add_missing_families(&pool_config);
                }
                Step::Create(_) => {}
            }
        }
    }
}
