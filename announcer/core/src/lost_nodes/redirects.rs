//! Where a connection from an ingress controller to a lost pod goes.
//!
//! Tenants can write any address into an EndpointSlice. So a slice counts only for the addresses that the kubelet has given to
//! pods of its own namespace.

use crate::lost_nodes::backends::{BackendService, BackendServices, Controllers};
use crate::lost_nodes::choice::{Choice, Locality, PortEndpoint};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use types::kubernetes::{NodeName, ObjectKey, ServiceKey};

/// A pod that is not in the host's network and has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pod {
    /// Where it runs.
    pub node: NodeName,
    /// `status.podIPs`.
    pub ips: Vec<IpAddr>,
}

/// All such pods, and whose each address is.
#[derive(Debug, Clone, Default)]
pub struct PodAddresses {
    pods: BTreeMap<ObjectKey, Pod>,
    by_ip: BTreeMap<IpAddr, Vec<ObjectKey>>,
}

impl PodAddresses {
    /// Replaces the pod `key`, or with `None` removes it. Returns whether that is a change.
    pub fn update(&mut self, key: ObjectKey, pod: Option<Pod>) -> bool {
        if self.pods.get(&key) == pod.as_ref() {
            return false;
        }
        for ip in self.pods.remove(&key).into_iter().flat_map(|known| known.ips) {
            let holders = self.by_ip.entry(ip).or_default();
            holders.retain(|holder| *holder != key);
            if holders.is_empty() {
                self.by_ip.remove(&ip);
            }
        }
        if let Some(pod) = pod {
            for ip in &pod.ips {
                self.by_ip.entry(*ip).or_default().push(key.clone());
            }
            self.pods.insert(key, pod);
        }
        true
    }

    /// Returns the pods that have `ip` in their status. After a reboot an old pod and a new one may.
    pub(crate) fn holders(&self, ip: IpAddr) -> &[ObjectKey] {
        self.by_ip.get(&ip).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the pod that alone has `ip`, if it is in the namespace of `service`.
    fn pod_of(&self, service: &ServiceKey, ip: IpAddr) -> Option<&Pod> {
        match self.holders(ip) {
            [only] if only.namespace == service.namespace => self.pods.get(only),
            _ => None,
        }
    }

    /// Returns the addresses of the controllers' pods on this node.
    #[must_use]
    pub fn sources(&self, controllers: &Controllers) -> BTreeSet<IpAddr> {
        let endpoints = controllers.local_endpoints.iter();
        let of_pods = endpoints.filter(|(service, ip)| self.pod_of(service, *ip).is_some());
        of_pods.map(|(_, ip)| *ip).collect()
    }

    fn confirms(&self, service: &ServiceKey, endpoint: &PortEndpoint) -> bool {
        let pod = self.pod_of(service, endpoint.address.ip());
        pod.is_some_and(|pod| Some(&pod.node) == endpoint.node.as_ref())
    }
}

/// What could take the place of one endpoint.
#[derive(Debug)]
pub(crate) struct Redirect<'a> {
    /// The first Service that has it.
    pub(crate) service: &'a ServiceKey,
    /// `live` has the endpoints that all its Services share. `lost` is empty unless it is lost.
    pub(crate) choice: Choice<'a>,
}

/// Returns a redirect for each lost endpoint of `backends`, and for those in `installed`.
pub(crate) fn find<'a>(
    backends: &'a BackendServices,
    pods: &PodAddresses,
    installed: &BTreeSet<SocketAddr>,
    is_lost: impl Fn(&ServiceKey, &PortEndpoint) -> bool,
) -> BTreeMap<SocketAddr, Redirect<'a>> {
    let mut ports = Vec::new();
    let mut wanted = installed.clone();
    for (key, service) in backends {
        let BackendService::Redirected(lists) = service.as_ref() else { continue };
        for endpoints in lists {
            // Controllers do not follow topology hints.
            let mut choice = Choice::new(endpoints, Locality::default(), |one| is_lost(key, one));
            choice.live.retain(|live| pods.pod_of(key, live.ip()).is_some());
            let confirmed = choice.lost.iter().filter(|one| pods.confirms(key, one));
            wanted.extend(confirmed.map(|one| one.address));
            ports.push((key, endpoints, choice));
        }
    }
    let mut redirects: BTreeMap<SocketAddr, Redirect<'a>> = BTreeMap::new();
    for (key, endpoints, choice) in ports {
        for endpoint in endpoints {
            if !wanted.contains(&endpoint.address) || !pods.confirms(key, endpoint) {
                continue;
            }
            let first = || Redirect {
                service: key,
                choice: Choice { live: choice.live.clone(), lost: Vec::new() },
            };
            let redirect = redirects.entry(endpoint.address).or_insert_with(first);
            // A packet does not say for which Service it is, so the other pod has to be in all of them.
            redirect.choice.live.retain(|address| choice.live.contains(address));
            if choice.lost.contains(&endpoint) {
                redirect.choice.lost.push(endpoint);
            }
        }
    }
    for (key, service) in backends {
        if let BackendService::LeftAlone { addresses, ports } = service.as_ref() {
            redirects.retain(|address, redirect| {
                let is_listed =
                    addresses.contains(&address.ip()) && ports.contains(&address.port());
                !is_listed || redirect.service.namespace != key.namespace
            });
        }
    }
    redirects
}

/// Limit of the addresses that [`RedirectedAddresses`] remembers.
const MAX_REMEMBERED: usize = 4_096;

/// The pods whose addresses have been redirected. A controller keeps such a connection, and would use it for the next pod with
/// that address, which may be another tenant's.
#[derive(Debug, Default)]
pub struct RedirectedAddresses(BTreeMap<IpAddr, ObjectKey>);

impl RedirectedAddresses {
    /// Remembers who has `ip` now.
    pub fn insert(&mut self, ip: IpAddr, pods: &PodAddresses) {
        if let [holder] = pods.holders(ip) {
            self.remember(ip, holder);
        }
    }

    /// Remembers a connection of a controller to `ip` that the pod at `answering` has. An earlier process may have redirected it.
    /// If `ip` is a cluster IP instead, no pod ever gets it.
    pub fn inherit(&mut self, ip: IpAddr, answering: IpAddr, pods: &PodAddresses) {
        let Some(target) = pods.holders(answering).first() else { return };
        match pods.holders(ip) {
            [holder] if holder.namespace == target.namespace => self.remember(ip, holder),
            // The lost pod is gone, so any pod with its address is another one.
            _ => self.remember(ip, target),
        }
    }

    fn remember(&mut self, ip: IpAddr, holder: &ObjectKey) {
        if self.0.len() >= MAX_REMEMBERED && !self.0.contains_key(&ip) {
            self.0.pop_first();
        }
        self.0.insert(ip, holder.clone());
    }

    /// Removes and returns the addresses that another pod has got. Their redirected connections have to end.
    pub fn take_reassigned(&mut self, pods: &PodAddresses) -> BTreeSet<IpAddr> {
        let is_reassigned = |ip: &IpAddr, former: &mut ObjectKey| {
            pods.holders(*ip).iter().any(|holder| holder != former)
        };
        self.0.extract_if(.., is_reassigned).map(|(ip, _)| ip).collect()
    }
}
