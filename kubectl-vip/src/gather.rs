//! Reads the [`Facts`]: all lists at once, then a bounded number of pods. No request is made per
//! Service.

use crate::args::{Args, ServiceName};
use crate::facts::answers::Answers;
use crate::facts::service::{Endpoints, ServiceFacts};
use crate::facts::{Facts, HeldLease, PoolFacts, Provider};
use crate::kubeconfig::default_namespace;
use cloud_provider::commands::api::{Api, RequestError, all_objects, objects_in};
use cloud_provider::commands::installation::pods::{Pod, Right, Workload};
use cloud_provider::commands::installation::{Installation, SYSTEM_NAMESPACE, Search};
use cloud_provider::commands::pools::list_reserved_addresses;
use cloud_provider::commands::running_provider;
use cloud_provider::config::ClusterOptions;
use futures::future::{OptionFuture, join_all};
use ipam::report::snapshot::Snapshot;
use ipam::state::event::Event;
use ipam::state::free_addresses::Reserver;
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::{Value, json};
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::convert::{NodeObject, convert_node};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout;
use types::address::Vip;
use types::kubernetes::{ObjectKey, ServiceType};
use types::ready::Ready;
use types::reason::Reason;
use types::spelling::did_you_mean;
use types::text::short_list;

const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";
/// Most pods that are asked. Each knows all Services, and a cluster may have a thousand.
const MAX_ASKED_PODS: usize = 16;
/// Most workloads whose rights are checked.
const MAX_REVIEWED_WORKLOADS: usize = 8;

/// What the facts are for.
#[derive(Debug)]
pub(crate) enum Subject {
    /// The Services of this namespace, or of all.
    Services(Option<String>),
    Service(Box<ServiceFacts>),
}

#[derive(Deserialize)]
struct Named {
    metadata: Name,
}

#[derive(Deserialize)]
struct Name {
    #[serde(default)]
    namespace: String,
    name: String,
}

/// Returns the value, or adds a note that `what` cannot be read.
fn noted<T>(read: Result<T, RequestError>, what: &str, notes: &mut Vec<String>) -> Option<T> {
    read.map_err(|error| notes.push(format!("cannot read {what}: {error}"))).ok()
}

/// Reads the cluster. Fails only if the API server does not answer, or not this user.
pub(crate) async fn gather(api: &Api, args: &Args<'_>, subject: Subject) -> Result<Facts, String> {
    let (single, namespace) = match subject {
        Subject::Services(namespace) => (None, namespace),
        Subject::Service(service) => (Some(*service), None),
    };
    let mut facts = Facts::default();
    let programs = async {
        let installation = Installation::discover(api, Search::Fast).await;
        (read_allocation(api, args, &installation, single.as_ref()).await, installation)
    };
    let (
        services,
        nodes,
        ((allocation, provider, notes), installation),
        announcer_leader,
        endpoints,
    ) = tokio::join!(
        api.list::<ServiceObject>(all_objects::<v1::Service>(), ""),
        api.list::<NodeObject>(all_objects::<v1::Node>(), ""),
        programs,
        held_lease(api, ObjectKey::new(SYSTEM_NAMESPACE, "plndr-svcs-lock")),
        list_endpoints(api, single.as_ref(), namespace.as_deref()),
    );
    if let Err(RequestError::Failed(why) | RequestError::Refused(why)) = &services {
        return Err(format!("cannot list the Services: {why}"));
    }
    let mut services = noted(services, "the Services of all namespaces", &mut facts.notes);
    let has_all_services = services.is_some();
    if !has_all_services && single.is_none() {
        let own = objects_in::<v1::Service>(
            namespace.as_ref().unwrap_or(&default_namespace(&args.kubeconfigs)),
        );
        services = noted(api.list(own, "").await, "the Services", &mut facts.notes);
        facts.are_services_unread = services.is_none();
    }
    facts.announcer_leader = announcer_leader.map(|lease| lease.holder);
    facts.provider = provider;
    facts.notes.extend(notes);
    let Allocation { mut snapshot, control_plane_leases } = allocation;
    facts.control_plane_leases = control_plane_leases;
    if let (Some(name), Some(all)) = (&namespace, &snapshot.namespaces)
        && !all.contains(name)
    {
        let names: Vec<&str> = all.iter().map(String::as_str).collect();
        return Err(format!("there is no namespace {name}{}", did_you_mean(name, &names)));
    }
    for node in noted(nodes, "the Nodes", &mut facts.notes).unwrap_or_default() {
        add_node(node, &mut facts, &mut snapshot);
    }
    let workloads = installation.workloads(|node| facts.is_lost(node));
    facts.workloads = noted(workloads, "the pods of kube-vip", &mut facts.notes);
    let listed = services.into_iter().flatten().map(ServiceFacts::new);
    let is_single = single.is_some();
    if let Some(single) = single {
        let key = single.service.key.clone();
        // The list is from a cache, and may be older.
        let others = listed.filter(|other| other.service.key != key).map(|other| other.service);
        snapshot.events.extend(others.chain([single.service.clone()]).map(Event::ServiceUpdated));
        facts.services.push(single);
    } else {
        add_services(listed, namespace.as_deref(), &mut facts, &mut snapshot);
    }
    if let Some(mut endpoints) = noted(endpoints, "the endpoints", &mut facts.notes) {
        for listed in &facts.services {
            endpoints.entry(listed.service.key.clone()).or_default();
        }
        facts.endpoints = endpoints;
    }
    let allocate = tokio::task::spawn_blocking(move || PoolFacts::new(snapshot, has_all_services));
    facts.pools = allocate.await.map_err(|error| error.to_string())?;
    look_closer(api, &mut facts, is_single).await;
    Ok(facts)
}

fn add_node(object: NodeObject, facts: &mut Facts, snapshot: &mut Snapshot) {
    let addresses = object.addresses("InternalIP").chain(object.addresses("ExternalIP"));
    let addresses = addresses.filter_map(|address| Vip::new(address).ok()).collect();
    let node = convert_node(object);
    let reserver = Reserver::Node(node.name.0.clone());
    snapshot.events.push(Event::ReservedAddressesChanged(reserver, addresses));
    facts.nodes.insert(node.name.0, node.health);
}

fn add_services(
    listed: impl Iterator<Item = ServiceFacts>,
    namespace: Option<&str>,
    facts: &mut Facts,
    snapshot: &mut Snapshot,
) {
    for service in listed {
        snapshot.events.push(Event::ServiceUpdated(service.service.clone()));
        let is_asked_for = namespace.is_none_or(|name| *name == *service.service.key.namespace);
        if is_asked_for && service.service.kind == ServiceType::LoadBalancer {
            facts.services.push(service);
        }
    }
    facts.services.sort_by(|one, other| one.service.key.cmp(&other.service.key));
}

/// What the cloud provider reads, but for Services and Nodes.
struct Allocation {
    snapshot: Snapshot,
    control_plane_leases: Vec<HeldLease>,
}

/// Chooses the cloud provider, of several that for `service`, and reads what it reads.
async fn read_allocation(
    api: &Api,
    args: &Args<'_>,
    installation: &Installation,
    service: Option<&ServiceFacts>,
) -> (Allocation, Provider, Vec<String>) {
    let mut notes = Vec::new();
    let workloads = installation.providers().map_err(|note| notes.push(note)).unwrap_or_default();
    let given = ClusterOptions::from_environment(args.environment);
    let class = service.map_or(&given.class, |facts| &facts.service.load_balancer_class);
    let chosen = running_provider::choose(&workloads, &given, class.as_deref());
    let classes = workloads.chunks(1).filter_map(|one| running_provider::choose(one, &given, None));
    let mut all_classes: BTreeSet<_> = classes.map(|(_, options)| options.class).collect();
    let (workload, options) =
        chosen.map_or((None, given.clone()), |(found, options)| (Some(found), options));
    all_classes.insert(options.class.clone());

    let leases = &options.control_plane_leases;
    let (config_map, reserved, namespaces, leader, control_plane_leases) = tokio::join!(
        api.get::<ConfigMap>(
            objects_in::<ConfigMap>(&options.pools.namespace),
            &options.pools.name
        ),
        timeout(api.timeout, list_reserved_addresses(api.client.clone(), leases)),
        api.list_metadata::<Named>(all_objects::<v1::Namespace>()),
        held_lease(api, ObjectKey::new(SYSTEM_NAMESPACE, "kube-vip-cloud-controller")),
        join_all(leases.iter().map(|key| held_lease(api, key.clone()))),
    );
    let data = match config_map {
        Err(RequestError::NotFound(_)) => Ok(None),
        other => other.map(|object| Some(object.data.unwrap_or_default())),
    };
    let data = noted(data, &format!("the ConfigMap {}", options.pools), &mut notes);
    let mut events = Vec::new();
    let mut names = None;
    // Reserved addresses and namespaces matter only together with the pools. If the ConfigMap could not be
    // read, errors in reading them are not reported.
    if let Some(data) = data {
        let (addresses, unread) = reserved.unwrap_or_default();
        events = addresses;
        events.push(Event::PoolsChanged(data));
        notes.extend(unread);
        names = noted(namespaces, "the namespaces", &mut notes);
    }
    let mut snapshot = Snapshot {
        class: options.class.clone(),
        config_map: Some(options.pools),
        events,
        namespaces: names.map(|all| all.into_iter().map(|object| object.metadata.name).collect()),
        has_cloud: options.has_cloud,
        ..Snapshot::default()
    };
    let isolates =
        workload.and_then(|found| found.container.switch("tenant-isolation", "tenant_isolation"));
    snapshot.installation.tenant_isolation = isolates.unwrap_or_default();
    let provider = Provider {
        workload: workload.map(ToString::to_string),
        class: options.class,
        all_classes,
        has_cloud: options.has_cloud,
        leader: leader.map(|lease| lease.holder),
    };
    let control_plane_leases = control_plane_leases.into_iter().flatten().collect();
    (Allocation { snapshot, control_plane_leases }, provider, notes)
}

/// A Lease is only further evidence, so one that cannot be read needs no note.
async fn held_lease(api: &Api, key: ObjectKey) -> Option<HeldLease> {
    let lease = api.get(objects_in::<Lease>(&key.namespace), &key.name).await.ok()?;
    HeldLease::new(&lease, Timestamp::now().as_second())
}

/// Returns the endpoints of the `single` Service, else of all in `namespace` or in the cluster.
async fn list_endpoints(
    api: &Api,
    single: Option<&ServiceFacts>,
    namespace: Option<&str>,
) -> Result<BTreeMap<ObjectKey, Endpoints>, RequestError> {
    let key = single.map(|facts| &facts.service.key);
    let namespace = key.map(|key| &*key.namespace).or(namespace);
    let slices = namespace.map_or_else(all_objects::<EndpointSlice>, objects_in::<EndpointSlice>);
    let selector = key.map(|key| format!("{SERVICE_NAME_LABEL}={}", key.name)).unwrap_or_default();
    let mut by_service: BTreeMap<ObjectKey, Vec<EndpointSlice>> = BTreeMap::new();
    for slice in api.list::<EndpointSlice>(slices, &selector).await? {
        if let (Some(namespace), Some(name)) =
            (slice.namespace(), slice.labels().get(SERVICE_NAME_LABEL))
        {
            by_service.entry(ObjectKey::new(namespace, name.as_str())).or_default().push(slice);
        }
    }
    Ok(by_service.into_iter().map(|(key, slices)| (key, Endpoints::new(&slices))).collect())
}

/// Reads what depends on the lists: the answers of pods, their rights, and similar ConfigMaps.
async fn look_closer(api: &Api, facts: &mut Facts, is_single: bool) {
    let questions = questions(facts, is_single);
    let reviewed = facts.workloads.iter().flatten().take(MAX_REVIEWED_WORKLOADS);
    // Where all Services name their addresses, nobody looks for the pools.
    let needs_pools = facts.provider.workload.is_some()
        || facts.services.iter().any(|service| service.addresses().is_empty());
    let lacks_pools = needs_pools && facts.pools.has_no_pool();
    let (answers, denied, config_maps) = tokio::join!(
        join_all(questions.iter().map(|question| ask(api, question))),
        join_all(reviewed.map(|workload| denied_rights(api, workload, &facts.pools.key))),
        OptionFuture::from(
            lacks_pools.then(|| api.list_metadata::<Named>(all_objects::<v1::ConfigMap>()))
        ),
    );
    let keys: Vec<_> = questions.iter().map(|question| question.pod.key.clone()).collect();
    let mut forbidden = None;
    for (key, answer) in keys.into_iter().zip(answers) {
        match answer {
            Ok(answers) => drop(facts.answers.insert(key, answers)),
            Err(error) => forbidden = Some(error),
        }
    }
    for workload in facts.workloads.iter_mut().flatten() {
        workload.use_reported_settings(|pod| facts.answers.get(pod)?.summary.as_ref());
    }
    noted(forbidden.map_or(Ok(()), Err), "the state of the nodes", &mut facts.notes);
    let denied: Result<Vec<_>, _> = denied.into_iter().collect();
    let denied = noted(denied, "the rights of both programs", &mut facts.notes);
    for (workload, denied) in facts.workloads.iter_mut().flatten().zip(denied.unwrap_or_default()) {
        workload.denied = denied;
    }
    let config_maps =
        config_maps.and_then(|read| noted(read, "other ConfigMaps", &mut facts.notes));
    let names = config_maps.into_iter().flatten().map(|object| object.metadata);
    facts.pools.find_similar(names.map(|name| ObjectKey::new(name.namespace, name.name)));
}

/// What one pod is asked besides `/readyz`.
#[derive(Debug)]
pub(crate) struct Question<'a> {
    pub(crate) pod: &'a Pod,
    port: u16,
    pub(crate) status: bool,
    bgp: bool,
}

/// Chooses the pods to ask: owners, some that are not ready, those beside endpoints, and others.
pub(crate) fn questions(facts: &Facts, is_single: bool) -> Vec<Question<'_>> {
    let owners: BTreeSet<&str> = facts
        .services
        .iter()
        .filter_map(|facts| facts.service.options.vip_host.as_deref())
        .collect();
    let has_few_owners = owners.len() <= MAX_ASKED_PODS / 2;
    let has_peers = facts.pools.pools.peers().next().is_some();
    let mut ranked = Vec::new();
    for workload in facts.announcers() {
        let running =
            workload.pods.iter().filter(|pod| pod.stopped.is_none() && !facts.is_lost(&pod.node));
        let mut seen = [0, 0];
        for pod in running {
            let [ready, not_ready] = &mut seen;
            let alike = if pod.is_ready { ready } else { not_ready };
            *alike += 1;
            let is_owner = owners.contains(pod.node.as_str());
            let has_endpoint = is_single
                && facts.endpoints.values().any(|endpoints| endpoints.nodes.contains(&pod.node));
            // Only `MAX_ASKED_PODS` pods are asked. Owners come first if they are few. Next come two ready
            // and two unready pods of each workload, so that many owners cannot take all places.
            let rank = (!(is_owner && has_few_owners), *alike > 2, !is_owner, !has_endpoint);
            ranked.extend(pod.http_port.map(|port| (rank, workload, pod, port)));
        }
    }
    ranked.sort_by_key(|(rank, ..)| *rank);
    // `/status` lists all Services, so it is large, and their Ready conditions usually say enough. It is
    // needed for a Service without that condition, or with the reason NotAnnounced: only the nodes know of an
    // owner that still leaves its address to another program.
    let needs_nodes = facts.services.iter().any(|facts| match facts.service.ready() {
        Some(Ready::NotAnnounced(problem)) => problem.is(Reason::NotAnnounced),
        ready => ready.is_none(),
    });
    let mut asked_for_status = Vec::new();
    let mut questions = Vec::new();
    for ((is_no_owner, ..), workload, pod, port) in ranked.into_iter().take(MAX_ASKED_PODS) {
        let serves = workload.services.is_some();
        let is_wanted = (serves && needs_nodes) || workload.control_plane_address().is_some();
        // An owner is not ready while another host has one of its addresses.
        let knows_services = pod.is_ready || !is_no_owner;
        // Ask two pods of each workload, since one may not answer.
        let asked = asked_for_status.iter().filter(|name| **name == &workload.name).count();
        let status = (is_single && serves) || (is_wanted && knows_services && asked < 2);
        if status {
            asked_for_status.push(&workload.name);
        }
        let bgp = workload.may_use_bgp() || (serves && has_peers);
        questions.push(Question { pod, port, status, bgp });
    }
    questions
}

/// Fails only if the user may not ask pods.
async fn ask(api: &Api, question: &Question<'_>) -> Result<Answers, RequestError> {
    let (key, port) = (&question.pod.key, question.port);
    let (summary, ready, status, bgp) = tokio::join!(
        api.ask_pod(key, port, "summary"),
        api.ask_pod_for_text(key, port, "readyz"),
        OptionFuture::from(question.status.then(|| api.ask_pod(key, port, "status"))),
        OptionFuture::from(question.bgp.then(|| api.ask_pod(key, port, "bgp"))),
    );
    if let Err(error @ RequestError::Forbidden(_)) = ready {
        return Err(error);
    }
    let (status, bgp) = (status.transpose(), bgp.transpose());
    let error = ready.as_ref().err().or(status.as_ref().err()).or(bgp.as_ref().err());
    let silence = error.map(|error| match ready {
        Ok(_) => error.to_string(),
        Err(_) => format!(
            "{error}; the API server has to reach TCP port {port} of the nodes, \
             so open it in their firewall"
        ),
    });
    Ok(Answers {
        silence,
        summary: summary.ok(),
        ready: ready.ok().map(|answer| answer.map(drop)),
        status: status.ok().flatten(),
        bgp: bgp.ok().flatten(),
    })
}

/// Asks the API server what the account of `workload` may not do. A process that has lost a right
/// stays ready for as long as its watches last.
async fn denied_rights(
    api: &Api,
    workload: &Workload,
    pools: &ObjectKey,
) -> Result<Vec<Right>, RequestError> {
    let Some(ObjectKey { namespace, name }) = &workload.account else { return Ok(Vec::new()) };
    let is_denied = async |verb: &str, right: &Right| {
        let (resource, subresource) =
            right.resource.split_once('/').unwrap_or((right.resource, ""));
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
            "user": format!("system:serviceaccount:{namespace}:{name}"),
            "groups": ["system:authenticated", "system:serviceaccounts", format!("system:serviceaccounts:{namespace}")],
            "resourceAttributes": {
                "verb": verb, "resource": resource, "subresource": subresource,
                "namespace": right.namespace, "name": right.name,
            },
        }});
        let answer = api.create(all_objects::<SubjectAccessReview>(), &review).await?;
        Ok::<_, RequestError>(answer.pointer("/status/allowed") == Some(&Value::Bool(false)))
    };
    let review = async |right: Right| {
        if !is_denied(right.verb, &right).await? {
            return Ok(None);
        }
        // The roles of the original allow only updates, which both programs then use.
        if right.verb == "patch" && !is_denied("update", &right).await? {
            return Ok(None);
        }
        Ok(Some(right))
    };
    let reviews = join_all(workload.needed_rights(pools).into_iter().map(review)).await;
    reviews.into_iter().filter_map(Result::transpose).collect()
}

/// Reads the Service that the user has named. The error suggests others.
pub(crate) async fn find_service(
    api: &Api,
    args: &Args<'_>,
    wanted: &ServiceName,
) -> Result<ServiceFacts, String> {
    let name = wanted.name.as_str();
    let list = async || {
        let all = api.list_metadata::<Named>(all_objects::<v1::Service>()).await?;
        Ok::<Vec<Name>, RequestError>(all.into_iter().map(|object| object.metadata).collect())
    };
    let namespaces_in = |all: &[Name]| -> Vec<String> {
        all.iter()
            .filter(|listed| listed.name == name)
            .map(|listed| listed.namespace.clone())
            .collect()
    };
    let mut namespace = wanted.namespace.clone();
    if namespace.is_none() && args.all_namespaces {
        let all = list().await.map_err(|error| format!("cannot list the Services: {error}"))?;
        let mut found = namespaces_in(&all);
        if found.len() > 1 {
            let found = short_list(found);
            return Err(format!(
                "the namespaces {found} have a Service {name}: choose one with -n"
            ));
        }
        namespace = Some(found.pop().ok_or_else(|| format!("no namespace has a Service {name}"))?);
    }
    let namespace = namespace.or_else(|| args.namespace.clone());
    let key =
        ObjectKey::new(namespace.unwrap_or_else(|| default_namespace(&args.kubeconfigs)), name);
    match read_service(api, &key).await {
        Err(RequestError::NotFound(_)) => {
            let all = list().await.unwrap_or_default();
            let beside = all.iter().filter(|listed| *listed.namespace == *key.namespace);
            let names: Vec<&str> = beside.map(|listed| listed.name.as_str()).collect();
            let hint = match namespaces_in(&all).first() {
                Some(other) => format!(" (did you mean {other}/{name}?)"),
                None => did_you_mean(name, &names),
            };
            Err(format!("there is no Service {key}{hint}"))
        }
        other => other.map_err(|error| format!("cannot read the Service {key}: {error}")),
    }
}

pub(crate) async fn read_service(api: &Api, key: &ObjectKey) -> Result<ServiceFacts, RequestError> {
    let object = api.get(objects_in::<v1::Service>(&key.namespace), &key.name).await?;
    ServiceFacts::with_writers(object).map_err(|error| RequestError::Failed(error.to_string()))
}
