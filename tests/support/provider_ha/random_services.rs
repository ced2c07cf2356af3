//! Services that come, change and go by chance, many at a time.

use super::Replicas;
use super::named_pools::{self, CLOSED_ADDRESS, NAMED};
use crate::api_server::Bare;
use crate::cluster::merge;
use crate::cluster::service::{NewService, TestService};
use anyhow::Result;
use futures::future::try_join_all;
use kube::api::DeleteParams;
use serde_json::{Value, json};
use simulation::rng::Rng;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::annotations::{LOADBALANCER_IPS, POOL, SHARING_KEY};

/// A namespace with fewer addresses than there are Services, most of the time: one that was given back is given away
/// again at once.
pub(super) const TIGHT: &str = "tight";
/// A namespace whose Services share addresses by port.
pub(super) const SHARED: &str = "shared";
/// Services that stand at a time.
const FEWEST: usize = 14;
const MOST: usize = 55;
/// What happens at once.
const BURST: (usize, usize) = (11, 27);

/// The ConfigMap.
pub(super) fn pools() -> Value {
    let mut data = json!({
        "cidr-tight": "198.51.100.16/28,2001:db8:51::10/125",
        "cidr-shared": "198.51.100.40/30",
        "allow-share-shared": "true",
    });
    merge(&mut data, &named_pools::keys());
    data
}

/// The addresses of the first of these pools.
pub(super) fn tight_v4() -> Vec<IpAddr> {
    (16..32).map(|last| Ipv4Addr::new(198, 51, 100, last).into()).collect()
}

/// Those of its other family.
pub(super) fn tight_v6() -> Vec<IpAddr> {
    (0x10..0x18).map(|last| Ipv6Addr::new(0x2001, 0xdb8, 0x51, 0, 0, 0, 0, last).into()).collect()
}

/// Those that are shared.
pub(super) fn shared() -> Vec<IpAddr> {
    (40..44).map(|last| Ipv4Addr::new(198, 51, 100, last).into()).collect()
}

/// What a user does.
#[derive(Debug, Clone)]
enum ServiceChange {
    Create(&'static str, NewService),
    Delete,
    /// To ClusterIP: its address has to come back.
    ChangeType,
    /// The same, and it is deleted at once.
    ChangeTypeAndDelete,
    /// To an address that nobody else has.
    Move(String),
    RemoveAnnotation,
}

impl ServiceChange {
    /// What becomes of `before`, as far as it is to be looked at again.
    async fn happen(self, bare: &Bare, before: Option<TestService>) -> Result<Option<TestService>> {
        let annotation =
            |value: Value| json!({"metadata": {"annotations": {LOADBALANCER_IPS: value}}});
        let Some(service) = before else {
            let Self::Create(namespace, wanted) = self else { return Ok(None) };
            return bare.create(namespace, wanted).await.map(Some);
        };
        if let Self::ChangeType | Self::ChangeTypeAndDelete = self {
            service.change(&json!({"spec": {"type": "ClusterIP"}})).await?;
        }
        match self {
            Self::Delete | Self::ChangeTypeAndDelete => {
                let services = bare.services(&service.namespace);
                services.delete(&service.name, &DeleteParams::default()).await?;
                return Ok(None);
            }
            Self::Create(..) | Self::ChangeType => return Ok(None),
            Self::Move(address) => service.change(&annotation(json!(address))).await?,
            Self::RemoveAnnotation => service.change(&annotation(Value::Null)).await?,
        }
        Ok(Some(service))
    }
}

impl Replicas {
    /// Much happens at once.
    pub(super) async fn burst(&mut self, rng: &mut Rng) -> Result<()> {
        let mut deeds = Vec::new();
        for _ in 0..rng.between(BURST.0, BURST.1) {
            let standing = self.services.len();
            let deed = match rng.next() % 12 {
                _ if standing < FEWEST => self.creation(rng),
                _ if standing > MOST => ServiceChange::Delete,
                0..=4 => self.creation(rng),
                5..=7 => ServiceChange::Delete,
                8 => ServiceChange::ChangeType,
                9 => ServiceChange::ChangeTypeAndDelete,
                10 => self.moving(),
                _ => ServiceChange::RemoveAnnotation,
            };
            if let ServiceChange::Create(..) = deed {
                deeds.push((deed, None));
                continue;
            }
            let chosen = self.services.swap_remove(rng.between(0, standing.saturating_sub(1)));
            // A move leads out of all pools, which contradicts the request for a named one.
            let can_move = is_of_ipv4(&chosen) && chosen.namespace != NAMED;
            let fits = !matches!(deed, ServiceChange::Move(_)) || can_move;
            deeds.push((if fits { deed } else { ServiceChange::RemoveAnnotation }, Some(chosen)));
        }
        let bare = &self.bare;
        let happening = deeds.into_iter().map(|(deed, chosen)| deed.happen(bare, chosen));
        let left = try_join_all(happening).await?;
        self.services.extend(left.into_iter().flatten());
        Ok(())
    }

    /// A new Service, of one of these kinds.
    fn creation(&mut self, rng: &mut Rng) -> ServiceChange {
        self.number += 1;
        let wanted = NewService::called(&format!("web-{}", self.number));
        let (namespace, wanted) = match rng.next() % 11 {
            0..=2 => (TIGHT, wanted.with(&of(&["IPv4"], "SingleStack"))),
            3 => (TIGHT, wanted.with(&of(&["IPv6"], "SingleStack"))),
            4 => (TIGHT, wanted.with(&of(&["IPv4", "IPv6"], "RequireDualStack"))),
            5 => {
                let address = Ipv4Addr::new(198, 51, 100, 16 + (rng.next() % 16) as u8);
                let wanted = wanted.annotated(LOADBALANCER_IPS, &address.to_string());
                (TIGHT, wanted.with(&of(&["IPv4"], "SingleStack")))
            }
            6..=7 => (SHARED, sharing(wanted, rng)),
            _ => (NAMED, of_named_pool(wanted, rng)),
        };
        ServiceChange::Create(namespace, wanted)
    }

    fn moving(&mut self) -> ServiceChange {
        self.number += 1;
        ServiceChange::Move(format!("198.18.{}.{}", self.number / 250 % 250, self.number % 250 + 1))
    }
}

fn is_of_ipv4(service: &TestService) -> bool {
    let families = service.made.spec.as_ref().and_then(|spec| spec.ip_families.as_deref());
    families.is_some_and(|families| families == ["IPv4"])
}

fn of(families: &[&str], policy: &str) -> Value {
    json!({"spec": {"ipFamilies": families, "ipFamilyPolicy": policy}})
}

/// With or without the label that a pool selects, a sharing key, and a request that may have to be refused.
fn of_named_pool(wanted: NewService, rng: &mut Rng) -> NewService {
    let mut wanted = sharing(wanted, rng);
    if rng.one_in(2) {
        wanted = wanted.with(&json!({"metadata": {"labels": {"tier": "gold"}}}));
    }
    if !rng.one_in(3) {
        let key = if rng.one_in(3) { "a" } else { "b" };
        wanted = wanted.annotated(SHARING_KEY, key);
    }
    match rng.next() % 10 {
        0..=1 => wanted.annotated(POOL, "manual"),
        2 => wanted.annotated(POOL, "gold"),
        3 => wanted.annotated(POOL, "closed"),
        4 => wanted.annotated(LOADBALANCER_IPS, CLOSED_ADDRESS),
        _ => wanted,
    }
}

/// On one of three ports, and now and then for those nodes alone that have an endpoint.
fn sharing(wanted: NewService, rng: &mut Rng) -> NewService {
    let (protocol, port) = match rng.next() % 3 {
        0 => ("TCP", 80),
        1 => ("UDP", 80),
        _ => ("TCP", 443),
    };
    let policy = if rng.one_in(6) { "Local" } else { "Cluster" };
    let ports = json!([{"protocol": protocol, "port": port}]);
    wanted.with(&json!({"spec": {"ports": ports, "externalTrafficPolicy": policy}}))
}
