//! The links up to the address: whether the Service is ours, its pool, and the cloud provider.

use crate::chain::{Chain, Diagnosis, Link, LinkName, Subject};
use crate::facts::{ConfigMapState, PoolFacts};
use crate::output::Level;
use ipam::report::findings::{Finding, Rule};
use types::annotations::{IGNORE, LOADBALANCER_IPS};
use types::kubernetes::{Service, ServiceType};
use types::placement::settings::ServiceSettings;
use types::reason::Reason;
use types::text::short_list;

/// Most keys of the ConfigMap that are suspected of being misspelt.
const MAX_SUSPECTED_KEYS: usize = 3;

pub(super) fn add_service(diagnosis: &Diagnosis<'_>, subject: &Subject<'_>, chain: &mut Chain) {
    let service = &subject.facts.service;
    let link = if service.kind != ServiceType::LoadBalancer {
        Link::fails(
            Reason::WrongType,
            "kube-vip serves only the type LoadBalancer: set spec.type to that",
        )
    } else if service.deleting {
        chain.is_left_alone = true;
        Link::fails(Reason::Deleting, "it is being deleted: if it stays, look at its finalizers")
    } else if service.ignored || service.options.is_cloud_control_plane {
        chain.is_left_alone = true;
        let name = if service.ignored { IGNORE } else { "that disables MetalLB's pools" };
        Link::fails(
            Reason::Ignored,
            format!("it has the annotation {name}: remove it to have it announced"),
        )
    } else if let Some(link) = not_served(diagnosis, subject) {
        // Another load balancer serves it, or nobody.
        chain.is_left_alone = !service.ingress.is_empty() || !subject.facts.host_names.is_empty();
        link
    } else {
        Link::ok(format!("type LoadBalancer, ports {}", short_list(&service.ports)))
    };
    chain.add(LinkName::Service, link);
    // The condition has room for only one problem.
    if let Some(message) = &service.options.misspelt_annotation {
        chain.add(
            LinkName::Service,
            Link::new(Level::Warning, Reason::UnknownAnnotation, &**message),
        );
    }
}

/// Says why no announcer is meant to serve the Service; `None` if one is.
fn not_served(diagnosis: &Diagnosis<'_>, subject: &Subject<'_>) -> Option<Link> {
    let service = &subject.facts.service;
    if !subject.announcers.is_empty() {
        return None;
    }
    let class = service.load_balancer_class.as_deref();
    let by_default = ServiceSettings::default();
    let mut all: Vec<_> = diagnosis.announcers.iter().map(|(_, settings)| *settings).collect();
    if all.is_empty() {
        // No pod tells its settings. What the programs have written shows whose Service it is.
        let is_marked =
            subject.facts.service.ready().is_some() || service.options.vip_host.is_some();
        let has_our_class = by_default.class.accepts(class)
            || diagnosis.facts.provider.all_classes.contains(&service.load_balancer_class);
        let is_served_by_other =
            !service.ingress.is_empty() || !subject.facts.host_names.is_empty();
        let provider = &diagnosis.facts.provider;
        let is_refused =
            subject.waiting.is_some() && (provider.workload.is_some() || provider.leader.is_some());
        if is_marked || is_refused || service.is_managed || (has_our_class && !is_served_by_other) {
            return None;
        }
        if has_our_class {
            let message =
                "another program has given it its address, and no kube-vip for Services was found";
            return Some(Link::fails(Reason::NoAnnouncer, message));
        }
        all.push(&by_default);
    }
    if let Some(settings) = all.iter().find(|settings| settings.class.accepts(class)) {
        let namespace = &settings.namespace;
        let message =
            format!("kube-vip serves only the namespace {namespace}: remove svc_namespace");
        return Some(Link::fails(Reason::WrongNamespace, message));
    }
    // The class that both programs serve, if there is one.
    let provided = diagnosis.facts.provider.all_classes.iter().map(Option::as_deref);
    let mut common =
        provided.filter(|class| all.iter().any(|settings| settings.class.accepts(*class)));
    let right = common.next().unwrap_or(all.first().map(|settings| settings.class.name.as_str()));
    Some(Link::fails(Reason::WrongClass, wrong_class_message("kube-vip", service, right)))
}

fn wrong_class_message(program: &str, service: &Service, right: Option<&str>) -> String {
    let what = match &service.load_balancer_class {
        Some(class) => format!("the loadBalancerClass {class}"),
        None => "Services without a loadBalancerClass".to_owned(),
    };
    let how = right.map_or("without a class".to_owned(), |class| format!("with the class {class}"));
    format!("{program} does not serve {what}: delete the Service, and create it {how}")
}

pub(super) fn add_pool(diagnosis: &Diagnosis<'_>, subject: &Subject<'_>, chain: &mut Chain) {
    let facts = &diagnosis.facts.pools;
    let key = &facts.key;
    let refusal =
        subject.waiting.filter(|waiting| LinkName::of_reason(waiting.reason) == LinkName::Pool);
    let link = if let Some(refusal) = refusal {
        subject.refusal_link(match refusal.reason {
            Reason::NoPool => no_pool(facts, &refusal.message),
            reason if facts.state == ConfigMapState::Missing => {
                Link::fails(reason, facts.no_pool_message())
            }
            reason => Link::fails(reason, &*refusal.message),
        })
    } else if let Some(pool) = subject.pool {
        Link::ok(format!("{} in the ConfigMap {key}", pool.key))
    } else if facts.state == ConfigMapState::Unread {
        Link::unknown(format!("the ConfigMap {key} cannot be read"))
    } else if !subject.addresses.is_empty() || subject.facts.has_dynamic_address() {
        Link::skipped(format!("its address is from no pool of the ConfigMap {key}"))
    } else if subject.waiting.is_some_and(|waiting| waiting.reason == Reason::Pending) {
        Link::ok(format!("there is an address for it, by the ConfigMap {key}"))
    } else {
        Link::skipped("none is chosen")
    };
    chain.add(LinkName::Pool, link);
}

/// Says why there is no pool: the ConfigMap is missing, is empty, or has a key that is nearly right.
fn no_pool(facts: &PoolFacts, refusal: &str) -> Link {
    let message = if facts.has_no_pool() { facts.no_pool_message() } else { refusal.to_owned() };
    let findings = facts.findings.iter();
    let suspects = findings
        .filter(|finding| matches!(finding.rule, Rule::KeyUnknown | Rule::NamespaceUnknown));
    // The provider names a similar key itself, if it finds one.
    let is_new = |finding: &&Finding| finding.key.as_ref().is_none_or(|key| !message.contains(key));
    let suspects: Vec<_> = suspects
        .filter(is_new)
        .take(MAX_SUSPECTED_KEYS)
        .map(|finding| format!("; key {finding}"))
        .collect();
    Link::fails(Reason::NoPool, message + &suspects.concat())
}

pub(super) fn add_address(diagnosis: &Diagnosis<'_>, subject: &Subject<'_>, chain: &mut Chain) {
    let service = &subject.facts.service;
    let is_refusal =
        |reason: Reason| reason != Reason::Pending && LinkName::of_reason(reason) != LinkName::Pool;
    let link =
        if let Some(refusal) = subject.waiting.filter(|waiting| is_refusal(waiting.reason)) {
            subject.refusal_link(Link::fails(refusal.reason, &*refusal.message))
        } else if let Err(error) = service.address_sources() {
            Link::fails(
                Reason::AddressInvalid,
                format!("{error}: correct the annotation {LOADBALANCER_IPS}"),
            )
        } else if !subject.addresses.is_empty() {
            Link::ok(short_list(&subject.addresses))
        } else if subject.is_followed() {
            Link::fails(
                Reason::NoAddress,
                "the controller of its class has written none into its status",
            )
        } else if subject.facts.has_dynamic_address() {
            // The link that knows why comes later, or adds to this one.
            Link::unknown("it is to come from DHCP or DNS, and is not in the status")
        } else if let Some(link) = provider_fault(diagnosis, service) {
            link
        } else if chain.fails() {
            Link::skipped("it has none")
        } else if subject.facts.service.ready().is_some_and(|ready| {
            ready.problem().is_none_or(|problem| !problem.is(Reason::NoAddress))
        }) {
            Link::skipped("it has none yet")
        } else {
            let message = "it has none yet: if this lasts, read the log of kube-vip-cloud-provider";
            Link::fails(Reason::NoAddress, message)
        };
    chain.add(LinkName::Address, link);
    if let Some(report) = &diagnosis.facts.pools.report
        && let Some(warning) = report.unsafe_external_ips.get(&service.key)
    {
        chain.add(LinkName::Address, Link::new(Level::Warning, Reason::ExternalIPsUnsafe, warning));
    }
}

/// Says why no cloud provider gives `service` an address; `None` if one should.
fn provider_fault(diagnosis: &Diagnosis<'_>, service: &Service) -> Option<Link> {
    let provider = &diagnosis.facts.provider;
    // Without the pods nothing is known.
    diagnosis.facts.workloads.as_ref()?;
    let fails = |message| Some(Link::fails(Reason::NoProvider, message));
    if diagnosis.providers.is_empty() {
        return match (&provider.workload, &provider.leader) {
            (Some(workload), _) => fails(format!(
                "kube-vip-cloud-provider does not run: the {workload} has no pod; scale it up, or \
                 see why with kubectl describe"
            )),
            (None, Some(_)) => None,
            (None, None) => fails(format!(
                "kube-vip-cloud-provider is not installed: apply manifests/cloud-provider.yaml, or \
                 choose an address with the annotation {LOADBALANCER_IPS}"
            )),
        };
    }
    if provider.workload.is_some() && !provider.all_classes.contains(&service.load_balancer_class) {
        let right = provider.class.as_deref();
        let message = wrong_class_message("kube-vip-cloud-provider", service, right);
        return Some(Link::fails(Reason::WrongClass, message));
    }
    let mut providers = diagnosis.providers.iter();
    if let Some(message) = providers.clone().find_map(|health| health.workload.denied_message()) {
        return Some(Link::fails(Reason::MissingRights, message));
    }
    if providers.clone().any(|health| !health.ready.is_empty()) {
        return None;
    }
    let faults = providers.next()?.faults.join("; ");
    fails(format!("no pod of kube-vip-cloud-provider is ready; {faults}"))
}
