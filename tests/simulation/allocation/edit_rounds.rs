//! The same edits with and without a leading provider.
//!
//! Each round copies the cluster. A provider watches one copy, and the next one starts on the other copy
//! after the edits. Both must end with the same Services, and each edit must have taken effect or have
//! a Warning. Nothing fails here: [`super::run`] has the faults. [`run_with_reports`] adds what the
//! rules for an address that no user asks for depend on.

use super::expected::{
    addresses_in, annotated, collide, has_warning, named, pool_of, shown, unmet_request,
};
use super::restores::{is_routed_copy, restore_copy, write_report};
use super::server::{Change, PoolData, Server};
use super::user_actions::blank;
use crate::Violation;
use crate::rng::Rng;
use ipam::reconcile::reconcile;
use ipam::state::IpamState;
use ipam::state::event::Event;
use ipam::state::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::{Family, Vip};
use types::allocation::{AllocationOptions, MetalLbAnnotation};
use types::kubernetes::{
    FamilyPolicy, Ingress, Protocol, ResourceVersion, Service, ServiceKey, ServicePort,
};
use types::labels::Labels;
use types::ready::Ready;

const SERVICES: usize = 5;
const ROUNDS: usize = 8;
/// Most passes of provider and announcer until nothing changes.
const MAX_PASSES: usize = 50;

/// What a user does to one Service.
#[derive(Debug, Clone)]
enum UserEdit {
    Annotation(Option<String>),
    Spec(Option<String>),
    BothFields(Option<String>, Option<String>),
    MetalLbAddress(String),
    Pool(Option<String>),
    Families(FamilyPolicy),
    Tier(&'static str),
    SharingKey(Option<String>),
    Port(u16),
    /// `kubectl replace` with a manifest that names this pool, and no address.
    Replace(Option<String>),
}

impl UserEdit {
    fn random(rng: &mut Rng) -> Self {
        let pool =
            ["public", "inner", "manual"].get(rng.between(0, 3)).map(|&name| name.to_owned());
        match rng.between(0, 14) {
            0 | 1 => Self::Annotation(Some(some_address(rng))),
            2 | 3 => Self::Spec(Some(some_address(rng))),
            4 if rng.one_in(2) => Self::Annotation(None),
            4 => Self::BothFields(None, None),
            5 => Self::BothFields(Some(some_address(rng)), Some(some_address(rng))),
            6 => Self::MetalLbAddress(some_address(rng)),
            7 => Self::Pool(pool),
            8 => Self::Families(FamilyPolicy::SingleStack),
            9 => Self::Families(FamilyPolicy::PreferDualStack),
            10 => Self::Families(FamilyPolicy::RequireDualStack),
            11 => Self::Tier(if rng.one_in(2) { "public" } else { "inner" }),
            12 => Self::SharingKey((!rng.one_in(3)).then(|| "dns".to_owned())),
            13 => Self::Port(if rng.one_in(2) { 80 } else { 443 }),
            _ => Self::Replace(pool),
        }
    }

    fn apply(&self, service: &mut Service) {
        match self.clone() {
            Self::Annotation(text) => service.loadbalancer_ips = text,
            Self::Spec(text) => service.load_balancer_ip = text,
            Self::BothFields(annotation, spec) => {
                service.loadbalancer_ips = annotation;
                service.load_balancer_ip = spec;
            }
            Self::MetalLbAddress(value) => {
                let name = "metallb.io/loadBalancerIPs".to_owned();
                options(service).metallb_ips = Some(MetalLbAnnotation { name, value });
            }
            Self::Pool(pool) => options(service).pool = pool,
            Self::Families(policy) => {
                service.family_policy = policy;
                service.families = vec![Family::V4];
                if policy != FamilyPolicy::SingleStack {
                    service.families.push(Family::V6);
                }
            }
            Self::Tier(tier) => service.options.labels = Labels::new([("tier", tier)]),
            Self::SharingKey(key) => options(service).sharing_key = key,
            Self::Port(port) => service.ports = vec![ServicePort { protocol: Protocol::Tcp, port }],
            Self::Replace(pool) => {
                let before = std::mem::replace(service, blank(service.key.clone()));
                service.uid = before.uid;
                service.ingress = before.ingress;
                service.ports = before.ports;
                service.families = before.families;
                service.family_policy = before.family_policy;
                service.options.labels = before.options.labels;
                options(service).pool = pool;
            }
        }
        if let Self::Spec(spec) | Self::BothFields(_, spec) = self {
            let applied = &mut service.options.applied;
            applied.same_load_balancer_ip = applied.service && spec.is_some();
        }
    }

    const fn erases_addresses(&self) -> bool {
        matches!(self, Self::Annotation(None) | Self::BothFields(None, _) | Self::Replace(_))
    }

    /// Whether nothing but a refusal excuses the provider, on a Service that had no Warning before.
    const fn is_never_ignored(&self) -> bool {
        matches!(self, Self::Annotation(Some(_)) | Self::Spec(_))
    }
}

fn options(service: &mut Service) -> &mut AllocationOptions {
    service.options.allocation.get_or_insert_default()
}

/// Returns an address of one of the pools, or outside them.
fn some_address(rng: &mut Rng) -> String {
    format!("10.0.{}.{}", rng.between(1, 4), rng.between(1, 3))
}

fn pools(has_ipv6: bool) -> PoolData {
    let pool = |name: &str, number: u8, rules: &str| {
        let ipv6 = format!(", 2001:db8:{number}::1-2001:db8:{number}::2");
        let ipv6 = if has_ipv6 { ipv6.as_str() } else { "" };
        (
            format!("pool-{name}"),
            format!("addresses: 10.0.{number}.1-10.0.{number}.3{ipv6}\n{rules}"),
        )
    };
    PoolData::from([
        pool("public", 1, "services: [tier=public]"),
        pool("inner", 2, ""),
        pool("manual", 3, "auto-assign: false"),
    ])
}

/// An API server and the provider that leads.
#[derive(Clone)]
struct Cluster {
    server: Server,
    provider: IpamState,
    /// The revision up to which the provider has watched.
    position: usize,
    /// Whether nodes write conditions, and some Services are applied or restored.
    has_reports: bool,
}

impl Cluster {
    /// Starts a provider that knows nothing but what is stored.
    fn start(server: Server, has_reports: bool) -> Self {
        let (provider, position) = (server.listed_by_new_provider(), server.revision());
        Self { server, provider, position, has_reports }
    }

    /// Lets provider and announcer work until neither has anything to write.
    fn settle(&mut self) -> Result<Plan, String> {
        for _ in 0..MAX_PASSES {
            for change in self.server.since(self.position) {
                self.provider.apply(match change.clone() {
                    Change::Service(service) => Event::ServiceUpdated(service),
                    Change::Gone(key) => Event::ServiceDeleted(key),
                    Change::Pools(data) => Event::PoolsChanged(data),
                });
            }
            self.position = self.server.revision();
            let plan = reconcile(&mut self.provider).clone();
            for (key, write) in &plan.writes {
                self.server.write(key, write, false);
            }
            if plan.writes.is_empty() {
                self.announce(&plan);
                if self.position == self.server.revision() {
                    return Ok(plan);
                }
            }
        }
        Err(format!("the writes never end: {:?}", reconcile(&mut self.provider)))
    }

    /// Writes the statuses, and the refusals of `plan`. Of two Services on one address and port, the first keeps it.
    fn announce(&mut self, plan: &Plan) {
        for mut service in self.server.services().clone().into_values() {
            let mut vips = annotated(&service);
            vips.retain(|vip| !service.was_refused(*vip));
            for other in self.server.services().values().filter(|other| other.key != service.key) {
                let has_port = |entry: &&Ingress| entry.ports == service.ports;
                for entry in other.ingress.iter().filter(has_port) {
                    vips.retain(|vip| vip.ip() != entry.ip);
                }
                vips.retain(|vip| !is_preferred(other, &service, *vip));
            }
            let entry = |ip| Ingress { ip, is_vip: true, ports: service.ports.clone() };
            let ingress: Vec<_> = vips.iter().map(|vip| entry(vip.ip())).collect();
            let before = service.clone();
            service.ingress = ingress;
            if self.has_reports {
                write_report(&before, &mut service);
            }
            write_refusal(&mut service, plan);
            if service != before {
                self.server.store(service);
            }
        }
    }
}

/// Gives a Service without an address in its status the condition that the provider writes.
fn write_refusal(service: &mut Service, plan: &Plan) {
    let refusal = plan.refusals.get(&service.key).filter(|_| service.ingress.is_empty());
    if let Some(refusal) = refusal {
        let ready = Ready::from_provider(refusal.reason, "");
        service.conditions.get_or_insert_default().set_ready(Some(ready));
    } else if service.ready().is_some_and(Ready::is_from_provider) {
        service.conditions = None;
    }
}

/// Returns whether nodes give `vip` to `other` rather than to `service`, because only its allocation record has it.
fn is_preferred(other: &Service, service: &Service, vip: Vip) -> bool {
    if service.has_in_status(vip) || service.has_in_allocation_record(vip) {
        return false;
    }
    collide(other, service)
        && named(other).contains(&vip)
        && other.has_in_allocation_record(vip)
        && !other.was_refused(vip)
}

type Edits = BTreeMap<ServiceKey, UserEdit>;

/// Plays the rounds that `seed` stands for.
///
/// # Errors
/// The two copies differ, or an edit was passed over in silence.
pub fn run(seed: u64) -> Result<(), Violation> {
    play(&mut Rng::new(seed), false).map_err(|sentence| Violation {
        seed,
        at: Duration::ZERO,
        sentence,
    })
}

/// The same with reports of the nodes, applied manifests, removed requests and restored Services.
///
/// # Errors
/// As there, or a copy keeps the address of another cluster.
pub fn run_with_reports(seed: u64) -> Result<(), Violation> {
    play(&mut Rng::new(seed), true).map_err(|sentence| Violation {
        seed,
        at: Duration::ZERO,
        sentence,
    })
}

fn play(rng: &mut Rng, has_reports: bool) -> Result<(), String> {
    let mut server = Server::default();
    server.store_pools(Some(pools(!rng.one_in(3))));
    for number in 0..SERVICES {
        let mut service = blank(ServiceKey::new("shop", format!("s{number}")));
        for _ in 0..rng.between(0, 2) {
            UserEdit::random(rng).apply(&mut service);
        }
        service.options.applied.service = has_reports && rng.one_in(2);
        server.store(service);
    }
    let mut cluster = Cluster::start(server, has_reports);
    for round in 0..ROUNDS {
        play_round(&mut cluster, rng).map_err(|wrong| format!("round {round}: {wrong}"))?;
    }
    Ok(())
}

fn play_round(watched: &mut Cluster, rng: &mut Rng) -> Result<(), String> {
    // A provider has to see a copy arrive, as the reference says.
    if watched.has_reports && rng.one_in(3) {
        watched.settle()?;
        restore_copy(&mut watched.server, rng);
    }
    let plan_before = watched.settle()?;
    let before = watched.server.services().clone();
    if let Some(service) = before.values().find(|service| is_routed_copy(service)) {
        return Err(format!("a copy takes the traffic of another cluster: {service:?}"));
    }
    let mut edits = choose_edits(&before, rng);
    if watched.has_reports {
        for edit in edits.values_mut().filter(|_| rng.one_in(3)) {
            *edit = match edit {
                UserEdit::Annotation(_) | UserEdit::Pool(_) => UserEdit::Annotation(None),
                UserEdit::Spec(_) | UserEdit::Families(_) => UserEdit::Spec(None),
                _ => UserEdit::BothFields(None, None),
            };
        }
    }
    // If an edit erases the record of an address that is not in the status, no object has it any more.
    let keeps_record =
        |edit: &UserEdit| watched.has_reports && !matches!(edit, UserEdit::Replace(_));
    edits.retain(|key, edit| {
        !edit.erases_addresses() || keeps_record(edit) || before.get(key).is_some_and(is_announced)
    });
    for (key, edit) in &edits {
        let Some(mut service) = before.get(key).cloned() else { continue };
        edit.apply(&mut service);
        watched.server.store(service);
    }
    if rng.one_in(8) {
        watched.server.store_pools(Some(pools(true)));
    }
    let is_comparable = !has_rivals(&watched.server);
    let mut restarted = Cluster::start(watched.server.clone(), watched.has_reports);
    let plan = watched.settle()?;
    let restarted_plan = restarted.settle()?;
    // What a key asks for depends on the others, and its Warning on whether they have moved yet.
    let has_moved_partner = watched.server.services().values().any(|service| {
        sharing_key(service).is_some()
            && before.get(&service.key).map(annotated) != Some(annotated(service))
    });
    for (key, before) in &before {
        let Some(service) = watched.server.services().get(key) else { continue };
        let Some(other) = restarted.server.services().get(key) else { continue };
        let mut wrong = unmet_request(service).filter(|_| !has_warning(&plan, key));
        let is_about_key = sharing_key(service).is_some() || was_chosen_for_a_key(before);
        if let Some(edit) = edits.get(key) {
            let was_content = !has_warning(&plan_before, key);
            wrong = wrong.or(ignored_edit(edit, before, was_content, watched, &plan));
            if !(is_about_key && has_moved_partner) {
                if !has_warning(&plan, key) && has_ignored_key(edit, before, watched, &plan) {
                    wrong = Some("shares no address, without a Warning");
                }
                if is_comparable && has_warning(&plan, key) != has_warning(&restarted_plan, key) {
                    wrong = Some("has a Warning from only one of the providers");
                }
            }
        }
        if is_comparable && comparable(service) != comparable(other) {
            wrong = Some("depends on whether a provider saw the edits");
        }
        if let Some(wrong) = wrong {
            return Err(format!(
                "{key} {wrong} after {edits:?}\nbefore: {before:?}\nwatched: {service:?}\n{plan:?}\n\
                 restarted: {other:?}\n{restarted_plan:?}"
            ));
        }
    }
    Ok(())
}

/// Returns whether two Services ask for an address that neither has. Either may be served first.
fn has_rivals(server: &Server) -> bool {
    let mut requested = BTreeSet::new();
    server.services().values().any(|service| {
        let of_metallb = service.options.allocation.as_ref().and_then(|it| it.metallb_ips.as_ref());
        let mut vips = shown(service);
        vips.extend(addresses_in(of_metallb.map(|annotation| annotation.value.as_str())));
        vips.into_iter().any(|vip| !service.has_in_status(vip) && !requested.insert(vip))
    })
}

/// Returns `service` without its version, and without the former request, which a replacement erases.
fn comparable(service: &Service) -> Service {
    let mut service = Service { version: ResourceVersion::default(), ..service.clone() };
    options(&mut service).allocated_for = None;
    // They follow from the status and from the Warnings, which are compared by themselves.
    service.conditions = None;
    service
}

/// Returns edits of one to three Services, or of two that swap their addresses or pools.
fn choose_edits(services: &BTreeMap<ServiceKey, Service>, rng: &mut Rng) -> Edits {
    let mut chosen = Vec::new();
    for _ in 0..rng.between(1, 3) {
        chosen.extend(services.values().nth(rng.between(0, SERVICES.saturating_sub(1))));
    }
    let swap: fn(&Service) -> UserEdit = match rng.between(0, 2) {
        0 => |other| UserEdit::Annotation(other.loadbalancer_ips.clone()),
        1 => |other| UserEdit::Spec(annotated(other).first().map(ToString::to_string)),
        _ => |other| UserEdit::Pool(pool_of(other).map(str::to_owned)),
    };
    match chosen.as_slice() {
        [one, other] if rng.one_in(2) => {
            Edits::from([(one.key.clone(), swap(other)), (other.key.clone(), swap(one))])
        }
        _ => chosen.iter().map(|service| (service.key.clone(), UserEdit::random(rng))).collect(),
    }
}

/// Returns what is wrong with the result of `edit`, as far as the Service alone does not show it.
fn ignored_edit(
    edit: &UserEdit,
    before: &Service,
    was_content: bool,
    cluster: &Cluster,
    plan: &Plan,
) -> Option<&'static str> {
    let key = &before.key;
    let service = cluster.server.services().get(key)?;
    if plan.refusals.contains_key(key) {
        return None;
    }
    let others = || cluster.server.services().values().filter(|other| other.key != *key);
    let shares = |other: &Service| !annotated(other).is_disjoint(&annotated(service));
    if others().any(|it| shares(it) && collide(it, service) && !plan.refusals.contains_key(&it.key))
    {
        return Some("collides with another Service");
    }
    let mut edited = before.clone();
    edit.apply(&mut edited);
    if was_content && edit.is_never_ignored() {
        let asked = match edit {
            UserEdit::Spec(_) => &edited.load_balancer_ip,
            _ => &edited.loadbalancer_ips,
        };
        let has = |text: &str| text.parse().is_ok_and(|vip| annotated(service).contains(&vip));
        if !asked.iter().flat_map(|list| list.split(',')).all(has) {
            return Some("has not moved, although nothing is in the way");
        }
    }
    let is_public = pool_of(service) == Some("public");
    if matches!(edit, UserEdit::Tier("inner")) && is_public && !has_warning(plan, key) {
        return Some("is still public, without a Warning");
    }
    None
}

/// Returns whether `edit` has given the Service a key, and it shares no address with others that have it.
fn has_ignored_key(edit: &UserEdit, before: &Service, cluster: &Cluster, plan: &Plan) -> bool {
    // Back at the key that its address was chosen for, it has had its Warning.
    if !matches!(edit, UserEdit::SharingKey(Some(_))) || was_chosen_for_a_key(before) {
        return false;
    }
    // As the reference says, a fixed address that still waits takes precedence over the key, without a Warning.
    let accepted = before.allocation_record().unwrap_or_default();
    let is_waiting = |vip: &Vip| !accepted.has(*vip);
    let has_edited_spec = !accepted.ignores_spec
        && addresses_in(before.load_balancer_ip.as_deref()).iter().any(is_waiting);
    if annotated(before).iter().any(is_waiting) || has_edited_spec {
        return false;
    }
    let Some(service) = cluster.server.services().get(&before.key) else { return false };
    let mut partners: Vec<_> = cluster.server.services().values().collect();
    partners.retain(|other| other.key != service.key && sharing_key(other).is_some());
    let has_ipv4 = |it: &Service| annotated(it).iter().any(|vip| vip.family() == Family::V4);
    has_ipv4(service)
        && partners.iter().any(|other| has_ipv4(other) && !plan.refusals.contains_key(&other.key))
        && partners.iter().all(|other| annotated(other).is_disjoint(&annotated(service)))
}

fn sharing_key(service: &Service) -> Option<&String> {
    service.options.allocation.as_ref()?.sharing_key.as_ref()
}

fn is_announced(service: &Service) -> bool {
    // An address in `spec.loadBalancerIP` is reserved for the Service, too.
    !annotated(service).is_empty() && shown(service).iter().all(|vip| service.has_in_status(*vip))
}

fn was_chosen_for_a_key(service: &Service) -> bool {
    service.allocation_record().is_some_and(|record| record.sharing_key.is_some())
}
