//! A stand-in for the API server: it keeps Services, versions them, and refuses a write for any version but the
//! current.

use crate::reconcile::reconcile;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::known_service::annotated_vips;
use crate::state::plan::Plan;
use crate::state::service_write::{Edit, ServiceWrite};
use std::collections::BTreeMap;
use types::address::Family;
use types::allocation::{AllocationOptions, MetalLbAnnotation};
use types::kubernetes::{Ingress, ResourceVersion, Service, ServiceKey, ServicePort, ServiceType};
use types::labels::Labels;
use types::ready::{Problem, Ready};
use types::reason::Reason;

/// The stored Services.
#[derive(Debug, Clone, Default)]
pub(super) struct FakeApiServer {
    pub(super) services: BTreeMap<ServiceKey, Service>,
    versions: u64,
}

impl FakeApiServer {
    /// Stores `service` with a new resourceVersion, and a new UID if it is new. Removes it if it is being deleted and
    /// has no finalizer.
    pub(super) fn store(&mut self, mut service: Service) -> Event {
        self.versions += 1;
        service.version = ResourceVersion(self.versions.to_string());
        if !self.services.contains_key(&service.key) {
            service.uid = format!("uid-{}", self.versions);
        }
        if service.deleting && service.finalizers.is_empty() {
            self.services.remove(&service.key);
            return Event::ServiceDeleted(service.key);
        }
        self.services.insert(service.key.clone(), service.clone());
        Event::ServiceUpdated(service)
    }

    /// Changes a Service as a user would.
    pub(super) fn edit(&mut self, key: &ServiceKey, edit: impl FnOnce(&mut Service)) -> Event {
        let mut service = self.services[key].clone();
        edit(&mut service);
        // A manager loses the fields that another one changes.
        let before = &self.services[key];
        let by_provider = &mut service.options.by_provider;
        by_provider.annotation &= service.loadbalancer_ips == before.loadbalancer_ips;
        by_provider.load_balancer_ip &= service.load_balancer_ip == before.load_balancer_ip;
        by_provider.record &= service.options.allocation_record == before.options.allocation_record;
        self.store(service)
    }

    /// Applies `write`. Returns `None` if it is rejected because the Service has changed.
    pub(super) fn write(&mut self, key: &ServiceKey, write: &ServiceWrite) -> Option<Event> {
        let stored = self.services.get(key)?;
        if stored.version != write.version || stored.uid != write.uid {
            return None;
        }
        let mut service = stored.clone();
        apply_write(write, &mut service);
        Some(self.store(service))
    }
}

/// Applies the changes of `write` to `service`.
pub(super) fn apply_write(write: &ServiceWrite, service: &mut Service) {
    let (annotation, spec) = (service.loadbalancer_ips.clone(), service.load_balancer_ip.clone());
    edit_text(&write.annotation, &mut service.loadbalancer_ips);
    edit_text(&write.load_balancer_ip, &mut service.load_balancer_ip);
    // A manager gets only the fields whose value it changes.
    if service.loadbalancer_ips != annotation {
        service.options.by_provider.annotation = service.loadbalancer_ips.is_some();
    }
    if service.load_balancer_ip != spec {
        service.options.by_provider.load_balancer_ip = service.load_balancer_ip.is_some();
        service.options.applied.same_load_balancer_ip = false;
    }
    let mut record = service.options.allocation_record.take().map(String::from);
    edit_text(&write.record, &mut record);
    if write.record != Edit::Keep {
        service.options.by_provider.record = record.is_some();
    }
    service.options.allocation_record = record.map(String::into_boxed_str);
    edit_text(&write.interface, &mut service.interface);
    if write.allocated_from != Edit::Keep || write.allocated_for != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.allocated_from, &mut options.allocated_from);
        edit_text(&write.allocated_for, &mut options.allocated_for);
    }
    if write.pool_mark != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.pool_mark, &mut options.announced_by_pool);
    }
    if write.refused_addresses != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.refused_addresses, &mut options.refused_addresses);
    }
    match write.label {
        Edit::Keep => {}
        Edit::Set(_) => service.is_managed = true,
        Edit::Remove => service.is_managed = false,
    }
    match write.fence {
        Edit::Keep => {}
        Edit::Set(_) => service.has_fence = true,
        Edit::Remove => service.has_fence = false,
    }
    if let Some(finalizers) = &write.finalizers {
        service.finalizers.clone_from(finalizers);
    }
}

fn edit_text(edit: &Edit<String>, field: &mut Option<String>) {
    match edit {
        Edit::Keep => {}
        Edit::Set(text) => *field = Some(text.clone()),
        Edit::Remove => *field = None,
    }
}

/// The state under test, and a cluster whose changes it receives at once.
#[derive(Debug, Default)]
pub(super) struct IpamFixture {
    pub(super) ipam: IpamState,
    pub(super) cluster: FakeApiServer,
}

impl IpamFixture {
    /// Returns a state that has listed an empty cluster with these pools.
    pub(super) fn with_pools(pools: &[(&str, &str)]) -> Self {
        let mut fixture = Self::default();
        mark_all_listed(&mut fixture.ipam);
        fixture.ipam.apply(pools_seen(pools));
        fixture
    }

    pub(super) fn store(&mut self, service: Service) -> ServiceKey {
        let key = service.key.clone();
        let event = self.cluster.store(service);
        self.ipam.apply(event);
        key
    }

    pub(super) fn edit(&mut self, key: &ServiceKey, edit: impl FnOnce(&mut Service)) {
        let event = self.cluster.edit(key, edit);
        self.ipam.apply(event);
    }

    pub(super) fn plan(&mut self) -> Plan {
        reconcile(&mut self.ipam).clone()
    }

    /// Applies all planned writes until the plan has none.
    pub(super) fn settle(&mut self) -> Plan {
        for _ in 0..100 {
            let plan = self.plan();
            if plan.writes.is_empty() {
                return plan;
            }
            for (key, write) in &plan.writes {
                let event = self.cluster.write(key, write).expect("nobody else writes");
                self.ipam.apply(event);
            }
        }
        panic!("it never settles: {:#?}", self.plan());
    }

    /// Creates a Service, applies all writes, and returns its addresses.
    pub(super) fn serve(&mut self, service: Service) -> &str {
        let key = self.store(service);
        self.settle();
        self.addresses(&key)
    }

    /// Writes the status as the owner of the Service does, and returns the addresses that follow from it.
    pub(super) fn report(&mut self, key: &ServiceKey, ready: Ready) -> &str {
        self.edit(key, |service| {
            let vips = annotated_vips(service).into_iter().filter(|_| ready.is_true());
            service.ingress = vips
                .map(|vip| Ingress { ip: vip.ip(), is_vip: true, ports: Default::default() })
                .collect();
            service.conditions.get_or_insert_default().set_ready(Some(ready));
        });
        self.settle();
        self.addresses(key)
    }

    /// Replaces the state by one that has only listed the cluster.
    pub(super) fn restart(&mut self, pools: &[(&str, &str)]) {
        self.ipam = IpamState::default();
        for service in self.cluster.services.values() {
            self.ipam.apply(Event::ServiceUpdated(service.clone()));
        }
        mark_all_listed(&mut self.ipam);
        self.ipam.apply(pools_seen(pools));
    }

    pub(super) fn service(&self, key: &ServiceKey) -> &Service {
        &self.cluster.services[key]
    }

    /// Returns the annotation of a Service, or an empty string.
    pub(super) fn addresses(&self, key: &ServiceKey) -> &str {
        self.service(key).loadbalancer_ips.as_deref().unwrap_or_default()
    }
}

/// Marks all lists as complete.
pub(super) fn mark_all_listed(ipam: &mut IpamState) {
    ipam.apply(Event::ServicesSynced);
    ipam.apply(Event::ReservedAddressesSynced);
}

/// Returns the event for a ConfigMap with these pools.
pub(super) fn pools_seen(pools: &[(&str, &str)]) -> Event {
    Event::PoolsChanged(Some(
        pools.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
    ))
}

/// Returns a new LoadBalancer Service on TCP port 80.
pub(super) fn service(namespace: &str, name: &str) -> Service {
    Service {
        key: ServiceKey::new(namespace, name),
        uid: String::new(),
        version: ResourceVersion::default(),
        kind: ServiceType::LoadBalancer,
        load_balancer_class: None,
        loadbalancer_ips: None,
        load_balancer_ip: None,
        interface: None,
        options: Default::default(),
        ignored: false,
        is_managed: false,
        has_fence: false,
        finalizers: Vec::new(),
        families: Vec::new(),
        family_policy: types::kubernetes::FamilyPolicy::SingleStack,
        traffic_policy: types::kubernetes::TrafficPolicy::Cluster,
        ports: vec![port(80)],
        ingress: Vec::new(),
        proxy_ingress: Box::default(),
        lacks_ip_mode: false,
        created: 0,
        conditions: None,
        exceeded_limit: None,
        deleting: false,
    }
}

/// Returns the reason for which a Service is refused.
pub(super) fn reason(plan: &Plan, key: &ServiceKey) -> Option<Reason> {
    plan.refusals.get(key).map(|refusal| refusal.reason)
}

/// Returns a TCP port.
pub(super) fn port(number: u16) -> ServicePort {
    ServicePort { protocol: types::kubernetes::Protocol::Tcp, port: number }
}

/// Returns a new Service with this annotation.
pub(super) fn annotated(namespace: &str, name: &str, text: &str) -> Service {
    Service { loadbalancer_ips: Some(text.to_owned()), ..service(namespace, name) }
}

/// Returns the annotations about pools and sharing, to change them.
pub(super) fn allocation(service: &mut Service) -> &mut AllocationOptions {
    service.options.allocation.get_or_insert_default().as_mut()
}

pub(super) fn metallb(name: &str, value: &str) -> MetalLbAnnotation {
    MetalLbAnnotation { name: format!("metallb.io/{name}"), value: value.to_owned() }
}

pub(super) fn with_label(mut service: Service, name: &str, value: &str) -> Service {
    service.options.labels = Labels::new([(name, value)]);
    service
}

pub(super) fn dual_stack(service: Service) -> Service {
    let family_policy = types::kubernetes::FamilyPolicy::RequireDualStack;
    Service { families: vec![Family::V4, Family::V6], family_policy, ..service }
}

/// Does what `kubectl replace` does: only the identity and the status stay.
pub(super) fn replace(service: &mut Service, manifest: Service) {
    *service = Service { uid: service.uid.clone(), ingress: service.ingress.clone(), ..manifest };
}

pub(super) fn outside_subnets() -> Ready {
    Ready::WithWarning(Box::new(Problem::new(Reason::OutsideSubnets, "")))
}
