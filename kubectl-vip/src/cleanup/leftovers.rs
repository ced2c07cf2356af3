//! What the programs leave on Services and in Leases, and how it is told from what belongs to others.

use crate::facts::service::ServiceFacts;
use ipam::report::ready_condition::SERVICES_LEASE;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use serde_json::{Map, Value, json};
use std::net::IpAddr;
use types::annotations::{
    ALLOCATED_FROM, ALLOCATION, CLEANUP_FINALIZER, CLUSTER, CONTROL_PLANE_ADDRESS, EPOCH, FENCE,
    FIELD_MANAGER, LOADBALANCER_IPS, OWNED, PROBLEM, RENEWED, SUBNETS, VIP_HOST,
};
use types::kubernetes::{ObjectKey, Service};
use types::ready::{Problem, Ready};
use types::reason::Reason;

/// The merge patches that clean one Service.
pub(super) struct Leftovers {
    pub(super) key: ObjectKey,
    /// The addresses that leave its status.
    pub(super) addresses: Vec<IpAddr>,
    /// Empty if `metadata` stays as it is.
    pub(super) metadata: Map<String, Value>,
    /// Whether `spec.loadBalancerIP` goes. The next load balancer would take it for a request.
    pub(super) removes_spec_address: bool,
    /// Empty if `status` stays as it is.
    pub(super) status: Map<String, Value>,
}

impl Leftovers {
    /// Returns `None` for a Service that is clean, or was never ours.
    pub(super) fn of_service(object: &Value) -> Option<Self> {
        let facts = ServiceFacts::with_writers(object.clone()).ok()?;
        let service = &facts.service;
        let items = |path| object.pointer(path).and_then(Value::as_array).into_iter().flatten();
        let is_own_condition = |condition: &&Value| {
            condition
                .get("type")
                .and_then(Value::as_str)
                .is_some_and(|name| name.starts_with("kube-vip.io/"))
        };
        let (own_conditions, other_conditions): (Vec<_>, Vec<_>) =
            items("/status/conditions").partition(is_own_condition);
        let has_written = |path| {
            items("/metadata/managedFields").any(|entry| {
                entry.get("manager") == Some(&json!(FIELD_MANAGER)) && entry.pointer(path).is_some()
            })
        };
        // A copy that was given the class of another load balancer has our label and annotations, too.
        let is_marked = service.load_balancer_class.is_none()
            && service.is_managed
            && service.loadbalancer_ips.is_some();
        if own_conditions.is_empty() && !has_written("/fieldsV1") && !is_marked {
            return None;
        }

        let mut addresses = facts.published();
        let own_addresses = facts.addresses();
        let has_foreign_address = !facts.host_names.is_empty()
            || addresses.iter().any(|address| !own_addresses.contains(address));
        let is_taken_over = has_foreign_address && !facts.other_writers.is_empty();
        let mut status = Map::new();
        // After a move back, another load balancer may serve the same address.
        if !facts.other_writers.is_empty()
            && !has_written("/fieldsV1/f:status/f:loadBalancer/f:ingress")
        {
            addresses.clear();
        }
        if !addresses.is_empty() {
            status.insert("loadBalancer".to_owned(), json!({"ingress": null}));
        }
        if !own_conditions.is_empty() {
            status.insert("conditions".to_owned(), json!(other_conditions));
        }

        let mut metadata = Map::new();
        // All load balancers use this one name. The cloud provider also takes over one that it finds.
        let is_provided = service.is_managed || service.node_pool().is_some();
        let is_own_finalizer =
            has_written("/fieldsV1/f:metadata/f:finalizers") || (is_provided && !is_taken_over);
        let others =
            Vec::from_iter(service.finalizers.iter().filter(|name| *name != CLEANUP_FINALIZER));
        if is_own_finalizer && others.len() < service.finalizers.len() {
            metadata.insert("finalizers".to_owned(), json!(others));
        }
        let annotations = annotation_changes(object, service);
        if !annotations.is_empty() {
            metadata.insert("annotations".to_owned(), Value::Object(annotations));
        }
        let removes_spec_address =
            service.has_spec_of_provider() && service.load_balancer_ip.is_some();
        if metadata.is_empty() && status.is_empty() && !removes_spec_address {
            return None;
        }
        Some(Self { key: service.key.clone(), addresses, metadata, removes_spec_address, status })
    }
}

/// The annotations that stay give the Service its address again after a new installation.
fn annotation_changes(object: &Value, service: &Service) -> Map<String, Value> {
    let present = object.pointer("/metadata/annotations").unwrap_or(&Value::Null);
    let mut changes = Map::new();
    for name in [VIP_HOST, PROBLEM, FENCE] {
        if present.get(name).is_some() {
            changes.insert(name.to_owned(), Value::Null);
        }
    }
    // A tool may have removed the annotation, so that only the spec has the address.
    if present.get(LOADBALANCER_IPS).is_none() && service.has_spec_of_provider() {
        changes.insert(LOADBALANCER_IPS.to_owned(), json!(service.load_balancer_ip));
    }
    // Only the status says that a Service has the addresses of nodes.
    if let Some(on_nodes) = service.node_pool()
        && present.get(ALLOCATED_FROM).and_then(Value::as_str) != Some(&on_nodes.pool)
    {
        changes.insert(ALLOCATED_FROM.to_owned(), json!(on_nodes.pool));
    }
    changes.extend(served_record(service).map(|text| (ALLOCATION.to_owned(), json!(text))));
    // Without the statuses, the record decides between two Services with one address and port.
    let reason = service.ready().and_then(Ready::problem).and_then(Problem::known_reason);
    let requested = service.requested_addresses().unwrap_or_default();
    let mut vips = requested.iter().filter_map(|address| address.vip());
    if matches!(reason, Some(Reason::AddressTaken | Reason::StaticConflict))
        && vips.all(|vip| service.has_in_allocation_record(vip))
    {
        changes.insert(ALLOCATION.to_owned(), Value::Null);
    }
    changes
}

/// Returns the new allocation record of a Service that would look like a new copy without its status.
fn served_record(service: &Service) -> Option<String> {
    let before = service.allocation_record().filter(|_| !service.ingress.is_empty())?;
    let mut record = before.clone();
    if !service.options.by_provider.annotation {
        record.served_uid = Some(service.uid.clone());
    }
    // The check of a copy without pods stays open. The next nodes would report on its address as on a new one.
    if record.marks_unchecked_copy() && service.outside_pools().is_none() {
        record.awaits_check = false;
    }
    if record == before { None } else { record.format() }
}

/// Returns whether `lease` is of the cloud provider, or of kube-vip for Services.
pub(super) fn is_lease_for_services(lease: &Lease) -> bool {
    let (name, annotations) = (lease.name_any(), lease.annotations());
    if name == "plndr-cp-lock" || annotations.contains_key(CONTROL_PLANE_ADDRESS) {
        return false;
    }
    // Settings can change the names.
    name.starts_with("kube-vip-cloud-controller")
        || name.starts_with(SERVICES_LEASE)
        || [EPOCH, CLUSTER, OWNED, RENEWED, SUBNETS]
            .iter()
            .any(|key| annotations.contains_key(*key))
}
