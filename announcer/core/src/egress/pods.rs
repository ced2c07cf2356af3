//! Which pods on this node a Service gives its address. Tenants can write EndpointSlices, but not the addresses in the status of a Pod.

use crate::egress::report::Problem;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::kubernetes::{NodeName, ObjectKey, ServiceKey};
use types::text::short_list;

/// A pod on this node that has not ended, and has addresses of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalPod {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its addresses.
    pub ips: Vec<IpAddr>,
    /// An init container that asks `/egress` is running.
    pub is_waiting: bool,
}

/// All of them.
pub type LocalPods = BTreeMap<ObjectKey, LocalPod>;

/// Returns the UIDs of the `covered` pods that `/egress` lists for a client; `None` is one on this host, which sees all.
///
/// After a reboot a pod has a new address before its status says so. Only the address that it asks from shows whether it has a rule.
#[must_use]
pub fn listed_uids(covered: &[LocalPod], client: Option<IpAddr>) -> Vec<&str> {
    let listed = covered.iter().filter(|pod| client.is_none_or(|ip| pod.ips.contains(&ip)));
    listed.map(|pod| pod.uid.as_str()).collect()
}

/// Gives each pod to the first Service that asks for it.
pub(super) struct Selection<'a> {
    /// Two pods have an address while the status of one that has ended is not written yet.
    by_address: BTreeMap<IpAddr, Vec<(&'a ObjectKey, &'a LocalPod)>>,
    services: BTreeMap<&'a ObjectKey, &'a ServiceKey>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(pods: &'a LocalPods) -> Self {
        let mut by_address: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key, pod) in pods {
            pod.ips.iter().for_each(|ip| by_address.entry(*ip).or_default().push((key, pod)));
        }
        Self { by_address, services: BTreeMap::new() }
    }

    /// Returns the pods that `service` gets for the addresses of its `endpoints`, and why it gets no others.
    pub(super) fn select(
        &mut self,
        service: &'a ServiceKey,
        endpoints: &BTreeSet<IpAddr>,
        node: &NodeName,
    ) -> (Vec<&'a LocalPod>, Vec<Problem>) {
        let (mut pods, mut foreign) = (BTreeMap::new(), Vec::<&IpAddr>::new());
        let holders = |ip| self.by_address.get(ip).map_or(&[][..], Vec::as_slice);
        let is_own = |ip| holders(ip).iter().all(|(key, _)| key.namespace == service.namespace);
        for ip in endpoints {
            let own = holders(ip).iter().filter(|(_, pod)| pod.ips.iter().all(is_own));
            foreign.extend(own.clone().next().is_none().then_some(ip));
            pods.extend(own.copied());
        }
        let mut taken: BTreeMap<_, Vec<_>> = BTreeMap::new();
        pods.retain(|key, pod| {
            let first = *self.services.entry(key).or_insert(service);
            if first != service {
                taken.entry(first).or_default().push(&pod.name);
            }
            first == service
        });
        let taken = taken
            .into_iter()
            .map(|(older, names)| Problem::Taken(short_list(names), older.clone()));
        let foreign =
            (!foreign.is_empty()).then(|| Problem::NoPods(short_list(foreign), node.clone()));
        (pods.into_values().collect(), taken.chain(foreign).collect())
    }
}
