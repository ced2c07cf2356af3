//! Which Services share a DHCP lease, and whose options it has. Every node comes to the same result.

use crate::dhcp::annotations::{Author, Written, client_name, default_macvlan};
use crate::dhcp::plan::ClientSpec;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::MacAddress;
use types::annotations::{HOSTNAME, HWADDR, MACVLAN_NAME};
use types::dhcp::derived_mac;
use types::kubernetes::ServiceKey;

/// Limit of leases of Services; each is an interface on the node that holds it.
pub const MAX_LEASES: usize = 1_000;

/// What one Service asks for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Request {
    pub(super) uid: String,
    pub(super) created: i64,
    /// Its status, which users cannot write, confirms an address of its record.
    pub(super) is_confirmed: bool,
    pub(super) has_macvlan_name: bool,
    /// What is wrong with annotations that were replaced by those of its running lease.
    pub(super) ignored: Option<String>,
    pub(super) written: Written,
    /// The client that it would have by itself, or what is wrong with its annotations; `None` if the Service is ignored.
    pub(super) spec: Option<Result<Arc<ClientSpec>, String>>,
}

/// How well a Service and the lease that it has fit together. The first decides on the options of a shared lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Established,
    /// It has the interface of another Service with its host name.
    JoinedByName,
    /// It has the interface of another Service that went on with its `hwaddr`.
    JoinedByMac,
    NewOrEdited,
}

impl Request {
    /// Returns the name by which it shares a lease without an interface name.
    pub(super) fn shared_name<'a>(&self, spec: &'a ClientSpec) -> Option<&'a String> {
        spec.hostname.as_ref().filter(|_| !self.has_macvlan_name)
    }

    fn standing(&self, spec: &ClientSpec) -> Standing {
        match spec.record.as_ref().filter(|record| !record.names_other_network(spec)) {
            Some(record) if record.macvlan == spec.macvlan => Standing::Established,
            Some(_) if self.shared_name(spec).is_some() => Standing::JoinedByName,
            Some(_) if self.written.hwaddr == Author::User => Standing::JoinedByMac,
            _ => Standing::NewOrEdited,
        }
    }
}

/// A lease and the Services that share it, the one that decides first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SharedLease {
    pub(crate) spec: Arc<ClientSpec>,
    pub(crate) services: Vec<ServiceKey>,
}

/// The leases that follow from all requests.
#[derive(Debug, Clone, Default)]
pub(super) struct Assignment {
    pub(super) leases: BTreeMap<MacAddress, SharedLease>,
    pub(super) by_service: BTreeMap<ServiceKey, Result<MacAddress, String>>,
}

/// Gives each request a lease. Services with the same interface name share one, and so do those with the same host name and no
/// interface name: kube-vip sends that as client identifier. If tenants are isolated, only within a namespace.
pub(super) fn assign_leases(
    requests: &BTreeMap<ServiceKey, Request>,
    control_plane: Option<&ClientSpec>,
    is_isolated: bool,
) -> Assignment {
    let mut assignment = Assignment::default();
    let mut valid = Vec::new();
    for (key, request) in requests {
        match &request.spec {
            Some(Ok(spec)) => valid.push((key, request, spec)),
            Some(Err(error)) => drop(assignment.by_service.insert(key.clone(), Err(error.clone()))),
            None => {}
        }
    }
    sort_by_precedence(&mut valid);
    let (mut by_macvlan, mut by_hostname, mut client_names) =
        (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    client_names.extend(control_plane.and_then(|spec| spec.client_name.clone()));
    let macs: BTreeSet<MacAddress> = valid.iter().map(|(.., spec)| spec.mac).collect();
    for (key, request, spec) in valid {
        let same_name = request.shared_name(spec).and_then(|name| {
            // It stays in its lease when the Service that decides is renamed.
            let own_mac = request.written.record.as_ref().map_or(&spec.mac, |record| &record.mac);
            let own = assignment.leases.get(own_mac).map(|lease| &lease.spec);
            if own.is_some_and(|own| {
                [&own.hostname, &own.client_name, &request.written.joined_as]
                    .contains(&&Some(name.clone()))
            }) {
                return Some(own_mac);
            }
            let is_name_taken =
                spec.client_name.as_ref().is_some_and(|name| client_names.contains(name));
            by_hostname.get(name).filter(|_| {
                request.standing(spec) == Standing::NewOrEdited || own.is_some() || is_name_taken
            })
        });
        // The Services that it has left go on with its `hwaddr`. To refuse it for that would take its reservation.
        let is_left_behind = |first: &ServiceKey| {
            requests.get(first).is_some_and(|first| {
                first.written.hwaddr == Author::ThisProgram && derived_mac(&first.uid) != spec.mac
            })
        };
        let same_mac =
            assignment.leases.get(&spec.mac).filter(|_| request.written.hwaddr == Author::User);
        let same_mac = same_mac
            .and_then(|lease| lease.services.first())
            .is_some_and(is_left_behind)
            .then_some(&spec.mac);
        let shared = by_macvlan
            .get(&spec.macvlan)
            .or(same_name)
            .or(same_mac)
            .and_then(|mac| assignment.leases.get_mut(mac));
        let result = match shared {
            Some(lease)
                if is_isolated
                    && lease.services.iter().any(|other| other.namespace != key.namespace) =>
            {
                let has_same_macvlan = by_macvlan.contains_key(&spec.macvlan);
                Err(tenant_conflict(spec, has_same_macvlan, same_name.is_some()))
            }
            Some(lease) => {
                // A lease without an interface name takes this one. Else a later Service with that name would draw this one away.
                let is_unnamed =
                    |key| requests.get(key).is_some_and(|other| !other.has_macvlan_name);
                if request.has_macvlan_name
                    && spec.record.is_some()
                    && control_plane.is_none_or(|other| other.macvlan != spec.macvlan)
                    && lease.spec.hostname.is_some()
                    && lease.services.iter().all(is_unnamed)
                {
                    Arc::make_mut(&mut lease.spec).macvlan.clone_from(&spec.macvlan);
                    by_macvlan.insert(&spec.macvlan, lease.spec.mac);
                }
                Ok(lease.join(key, spec))
            }
            None => {
                let has_left = assignment.leases.contains_key(&spec.mac)
                    && request.written.hwaddr != Author::User
                    && !is_isolated;
                let is_free = |mac| !assignment.leases.contains_key(&mac) && !macs.contains(&mac);
                let mut own = if has_left {
                    new_client(&request.uid, spec, is_free)
                } else {
                    Arc::clone(spec)
                };
                assignment.check_new_lease(&own, control_plane).map(|()| {
                    let mac = own.mac;
                    by_macvlan.insert(&spec.macvlan, mac);
                    by_hostname.extend(spec.hostname.as_ref().map(|name| (name, mac)));
                    if own.client_name.clone().is_some_and(|name| !client_names.insert(name)) {
                        Arc::make_mut(&mut own).client_name = None;
                    }
                    assignment
                        .leases
                        .insert(mac, SharedLease { spec: own, services: vec![key.clone()] });
                    mac
                })
            }
        };
        assignment.by_service.insert(key.clone(), result);
    }
    assignment
}

/// A lease that runs is not taken by a Service that comes later, is edited, or has a copy of its annotations.
fn sort_by_precedence(valid: &mut [(&ServiceKey, &Request, &Arc<ClientSpec>)]) {
    valid.sort_by_cached_key(|(_, request, spec)| {
        let has_no_identity = spec.record.is_none() && !spec.is_mac_preset;
        let standing = request.standing(spec);
        let is_own = [spec.macvlan == default_macvlan(&request.uid), !spec.is_mac_preset];
        let is_chosen = is_own.map(|is_own| !(is_own && standing == Standing::Established));
        (
            standing,
            !request.is_confirmed,
            is_chosen,
            spec.record.is_none(),
            has_no_identity,
            request.created,
        )
    });
}

/// Returns the client of a Service that has left a shared lease. The hardware address stays with that lease, even if it is the one
/// derived from this `uid`.
fn new_client(
    uid: &str,
    spec: &ClientSpec,
    is_free: impl Fn(MacAddress) -> bool,
) -> Arc<ClientSpec> {
    let spare = (1..=MAX_LEASES).map(|number| derived_mac(&format!("{uid}/{number}")));
    let mac = std::iter::once(derived_mac(uid))
        .chain(spare)
        .find(|mac| is_free(*mac))
        .unwrap_or(spec.mac);
    Arc::new(ClientSpec {
        mac,
        is_mac_preset: mac != derived_mac(uid),
        client_name: client_name(spec.hostname.as_ref()),
        is_known_by_mac: false,
        requested: Vec::new(),
        record: None,
        ..spec.clone()
    })
}

impl SharedLease {
    fn join(&mut self, key: &ServiceKey, other: &ClientSpec) -> MacAddress {
        let spec = Arc::make_mut(&mut self.spec);
        self.services.push(key.clone());
        spec.service_uids.extend_from_slice(&other.service_uids);
        spec.families.extend(&other.families);
        spec.mac
    }
}

impl Assignment {
    /// Checks that there can be one more lease, for `spec`.
    fn check_new_lease(
        &self,
        spec: &ClientSpec,
        control_plane: Option<&ClientSpec>,
    ) -> Result<(), String> {
        if let Some(other) = self.leases.get(&spec.mac).and_then(|lease| lease.services.first()) {
            Err(format!(
                "Service {other} has the hardware address {}; remove {HWADDR}, or give both the same {MACVLAN_NAME} to share the lease",
                spec.mac
            ))
        } else if let Some(conflict) = control_plane_conflict(spec, control_plane) {
            Err(conflict)
        } else if self.leases.len() >= MAX_LEASES {
            Err(format!(
                "Services have {MAX_LEASES} leases already, which is the limit; use an address pool"
            ))
        } else {
            Ok(())
        }
    }
}

fn conflict_message(holder: &str, what: &str, value: &str, annotation: &str) -> String {
    format!(
        "{holder} already has the {what} {value}; choose another with the annotation {annotation}"
    )
}

/// Says what `spec` has in common with the lease of another tenant.
fn tenant_conflict(spec: &ClientSpec, has_same_macvlan: bool, has_same_name: bool) -> String {
    let holder = "a Service of another namespace";
    if has_same_macvlan {
        return conflict_message(holder, "interface name", &spec.macvlan, MACVLAN_NAME);
    }
    if has_same_name && let Some(name) = &spec.hostname {
        return conflict_message(holder, "host name", name, HOSTNAME);
    }
    conflict_message(holder, "MAC address", &spec.mac.to_string(), HWADDR)
}

/// Says what `spec` has in common with the lease of the control plane; `None` if nothing.
fn control_plane_conflict(spec: &ClientSpec, control_plane: Option<&ClientSpec>) -> Option<String> {
    let other = control_plane?;
    let holder = "the control plane";
    if other.mac == spec.mac {
        return Some(conflict_message(holder, "MAC address", &spec.mac.to_string(), HWADDR));
    }
    if other.macvlan == spec.macvlan {
        return Some(conflict_message(holder, "interface name", &spec.macvlan, MACVLAN_NAME));
    }
    let name = short_hostname(spec)?;
    if short_hostname(other)? == name {
        return Some(conflict_message(holder, "host name", &name, HOSTNAME));
    }
    None
}

fn short_hostname(spec: &ClientSpec) -> Option<String> {
    spec.hostname.as_ref()?.split('.').next().map(str::to_lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(uid: &str, macvlan: &str, hostname: &str) -> ClientSpec {
        let hostname = Some(hostname.to_owned());
        ClientSpec { hostname, ..ClientSpec::new(uid, macvlan.to_owned(), BTreeSet::new()) }
    }

    fn request(spec: ClientSpec) -> Request {
        Request { spec: Some(Ok(Arc::new(spec))), ..Request::default() }
    }

    #[test]
    fn refusal_names_the_value_that_is_taken() {
        let control_plane = client("1", "vip-api", "api.example.com");
        let same_mac = format!("control plane already has the MAC address {};", control_plane.mac);
        let cases = [
            (client("1", "vip-web", "web"), same_mac.as_str()),
            (client("3", "vip-api", "web"), "plane already has the interface name vip-api;"),
            (client("3", "vip-web", "API"), "plane already has the host name api;"),
            (client("3", "vip-dns", "web"), "namespace already has the interface name vip-dns;"),
            (client("3", "vip-web", "dns"), "namespace already has the host name dns;"),
        ];
        for (spec, expected) in cases {
            let web = ServiceKey::new("shop", "web");
            let requests = BTreeMap::from([
                (ServiceKey::new("lab", "dns"), request(client("2", "vip-dns", "dns"))),
                (web.clone(), request(spec)),
            ]);
            let assignment = assign_leases(&requests, Some(&control_plane), true);
            let message = assignment.by_service[&web].as_ref().unwrap_err();
            assert!(message.contains(expected), "{message}");
        }
    }
}
