//! What a version of the ConfigMap does to the announcement of the addresses that Services have.

use crate::report::announcing_nodes::AnnouncingNodes;
use crate::report::findings::{Finding, Rule, join_affected};
use crate::report::snapshot::Snapshot;
use crate::state::known_service::requested_vips;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::annotations::ANNOUNCED_BY_POOL;
use types::kubernetes::{Service, ServiceKey, TrafficPolicy};
use types::placement::known_pools::{KnownPools, Obstacle};
use types::placement::place;
use types::placement::settings::Modes;
use types::pools::{ALLOW_FEATURES_PREFIX, AnnounceMode, NAMED_POOL_PREFIX, Pool, Pools};
use types::tenants::{check_address, forbidden_features};

/// The findings about announcements, and the Services that they name.
#[derive(Debug, Default)]
pub(crate) struct AnnouncementFindings {
    pub(crate) findings: Vec<Finding>,
    /// Other findings leave these out, so that none says the opposite.
    pub(crate) services: BTreeSet<ServiceKey>,
}

/// What happens to a Service. Those with the same effect share a finding.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Effect {
    rule: Rule,
    key: Option<String>,
    /// The words between the number of Services and their names.
    outcome: String,
    /// The words after their names.
    detail: String,
}

/// Why a Service is not announced.
struct Cause {
    key: Option<String>,
    /// The reason, and what to do.
    text: String,
}

/// Returns the effect of the ConfigMap with `data` on the Services in `snapshot`.
pub(crate) fn check_announcements(
    data: &BTreeMap<String, String>,
    snapshot: &Snapshot,
) -> AnnouncementFindings {
    let pools = Pools::parse(data);
    let after = Version::new(&pools, snapshot);
    let live_pools = snapshot.live_pools().filter(|live| *live != data).map(Pools::parse);
    let before = live_pools.as_ref().map(|pools| Version::new(pools, snapshot));

    let mut result = AnnouncementFindings::default();
    let mut by_effect: BTreeMap<Effect, Vec<String>> = BTreeMap::new();
    for service in snapshot.services() {
        let Some(subject) = Subject::new(service, snapshot) else { continue };
        let Some((effect, vips)) = effect_on(&subject, before.as_ref(), &after) else { continue };
        let addresses: Vec<String> = vips.iter().map(ToString::to_string).collect();
        let name = format!("{} {}", service.key, addresses.join(" and "));
        by_effect.entry(effect).or_default().push(name);
        result.services.insert(service.key.clone());
    }
    for (Effect { rule, key, outcome, detail }, names) in by_effect {
        let count = match names.len() {
            1 => "1 Service".to_owned(),
            count => format!("{count} Services"),
        };
        let message = format!("{count} {outcome} ({}){detail}", join_affected(&names));
        result.findings.push(Finding { rule, key, message });
    }
    result
}

/// A Service that kube-vip is meant to announce.
struct Subject<'a> {
    service: &'a Service,
    vips: Vec<Vip>,
    by_settings: Modes,
    /// The controller of its class chooses its addresses.
    is_followed: bool,
}

impl<'a> Subject<'a> {
    fn new(service: &'a Service, snapshot: &Snapshot) -> Option<Self> {
        let announcers = &snapshot.installation.announcers;
        let settings = announcers.iter().find(|settings| settings.serves(service));
        // No pool decides about the control-plane address.
        if !snapshot.is_for_kube_vip(service) || !service.control_plane_vips().is_empty() {
            return None;
        }
        let is_followed = settings.is_some_and(|settings| settings.follows(service));
        let mut vips: Vec<Vip> =
            requested_vips(&service.requested_addresses().unwrap_or_default()).collect();
        let is_from_status =
            vips.is_empty() && settings.is_some_and(|settings| settings.leaves_status);
        if is_followed
            || is_from_status
            || (!service.dns_names().is_empty() && !service.uses_ddns())
        {
            vips = service.ingress.iter().flat_map(|entry| Vip::new(entry.ip)).collect();
        }
        // With unknown settings, only what fails in every mode is an error.
        let by_settings = match settings {
            Some(settings) if !settings.is_guess => settings.modes,
            _ => Modes { layer2: true, bgp: true, ..Modes::default() },
        };
        Some(Self { service, vips, by_settings, is_followed })
    }
}

/// Returns the effect on `subject`, and those of its addresses that it is about. `before` is the live
/// version, if that is known and differs.
fn effect_on(
    subject: &Subject<'_>,
    before: Option<&Version<'_>>,
    after: &Version<'_>,
) -> Option<(Effect, Vec<Vip>)> {
    let service = subject.service;
    let mut vips = subject.vips.clone();
    let first = *vips.first()?;
    let former_pool = before.and_then(|before| before.announcing_pool(first));
    if let Some(Cause { key, text }) = after.why_not_announced(subject, former_pool) {
        let was_announced = before.map(|before| before.why_not_announced(subject, None).is_none());
        let is_in_status = vips.iter().any(|vip| service.has_in_status(*vip));
        let (rule, outcome) = match was_announced {
            Some(true) => (Rule::NotAnnounced, "will not be announced"),
            // A request that was never met is the fault of the Service, which any tenant can write.
            _ if !is_in_status => return None,
            None => (Rule::NotAnnounced, "will not be announced"),
            // An edit that has nothing to do with it must not fail for it.
            Some(false) => (Rule::StillNotAnnounced, "will not be announced, as before"),
        };
        let detail = format!(", because {text}");
        return Some((Effect { rule, key, outcome: outcome.to_owned(), detail }, vips));
    }
    if vips.iter().any(|vip| after.known.invalid_pool_of(*vip).is_some()) {
        return None;
    }
    let pool = after.announcing_pool(first);
    if let Some(pool) = pool.filter(|pool| is_left_to_others(pool))
        && let Some(before) = before
        && service.has_in_status(first)
        && !former_pool.is_some_and(is_left_to_others)
    {
        // Who writes that into the pool that has the address already means it.
        let (rule, detail) = if before.known.name_of(first) == pool.name() {
            (
                Rule::PoolChanged,
                ", because the pool has \"announce: none\": another program has to do that",
            )
        } else {
            (
                Rule::NotAnnounced,
                ", because the pool takes over the address and has \"announce: none\": choose another mode, or add that field in a second edit",
            )
        };
        let outcome = "will not be announced".to_owned();
        return Some((
            Effect { rule, key: Some(pool.key.clone()), outcome, detail: detail.to_owned() },
            vips,
        ));
    }
    if let Some(pool) = pool
        && vips.iter().any(|vip| !pool.covers(*vip))
    {
        vips.retain(|vip| !pool.covers(*vip));
        let effect = Effect {
            rule: Rule::AddressKept,
            key: Some(pool.key.clone()),
            outcome: "will keep an address outside the pool".to_owned(),
            detail: ", and the pool goes on announcing it: remove the Service's annotation and spec.loadBalancerIP in one edit to assign another one".to_owned(),
        };
        return Some((effect, vips));
    }
    // Who edits the fields of a pool knows that its addresses follow them.
    let former_pool = former_pool?;
    if after.known.name_of(first) == former_pool.name() {
        return None;
    }
    let successor = pool.map_or("the default settings of kube-vip", |pool| &pool.key);
    let effect = Effect {
        rule: Rule::PoolChanged,
        key: Some(former_pool.key.clone()),
        outcome: format!("will be announced by {successor} instead"),
        detail: ": if that is not intended, keep the addresses in this pool".to_owned(),
    };
    Some((effect, vips))
}

fn is_left_to_others(pool: &Pool) -> bool {
    pool.announcement.as_ref().is_some_and(|fields| fields.announce == Some(AnnounceMode::None))
}

/// One version of the ConfigMap in a cluster.
struct Version<'a> {
    pools: &'a Pools,
    known: KnownPools,
    nodes: Option<AnnouncingNodes<'a>>,
    snapshot: &'a Snapshot,
}

impl<'a> Version<'a> {
    fn new(pools: &'a Pools, snapshot: &'a Snapshot) -> Self {
        Self {
            pools,
            known: snapshot.known_pools(pools),
            nodes: AnnouncingNodes::new(pools, snapshot),
            snapshot,
        }
    }

    /// Returns the valid pool that keeps or has `vip`, if it has announcement fields.
    fn announcing_pool(&self, vip: Vip) -> Option<&'a Pool> {
        self.pools.named(&self.known.of(vip)?.name)?.as_ref().ok()
    }

    /// Returns why `subject` is not announced. `former_pool` has announced it so far.
    fn why_not_announced(
        &self,
        subject: &Subject<'_>,
        former_pool: Option<&Pool>,
    ) -> Option<Cause> {
        let Subject { service, vips, .. } = subject;
        if let Some(text) = self.isolation_refusal(service, vips) {
            return Some(Cause { key: None, text });
        }
        if subject.is_followed && vips.iter().any(|vip| !self.known.admits_address(service, *vip)) {
            let text = "lb_classes_from_status announces only addresses in a pool for the Service: keep them in such a pool";
            return Some(Cause { key: None, text: text.to_owned() });
        }
        let (pool, text) = match place(service, vips, &self.known, subject.by_settings) {
            // Running nodes may have the last valid form of the pool, and its error is reported anyway.
            Err(Obstacle::PoolUnknown(vip)) if self.known.invalid_pool_of(vip).is_some() => {
                return None;
            }
            // The cloud provider is about to remove the mark.
            Err(Obstacle::PoolUnknown(vip)) if self.pools.leaves_to_defaults_for(service, vip) => {
                return None;
            }
            Err(Obstacle::PoolUnknown(_)) => {
                return Some(self.why_withheld(service, vips, former_pool));
            }
            Err(Obstacle::SeveralPools { pool, .. }) => (
                pool,
                "only one of the addresses is in this pool, and the status records no pool that can keep both: put them into one pool",
            ),
            Err(Obstacle::OtherNamespace { pool, .. }) => (
                pool,
                "the pool is not for that namespace, and the address is not in the status yet: add the namespace to the field namespaces",
            ),
            Ok(placement) => {
                let is_local = service.traffic_policy == TrafficPolicy::Local;
                let with_pods =
                    self.snapshot.nodes_with_pods.get(&service.key).filter(|_| is_local);
                (
                    placement.pool?.name.as_str(),
                    self.nodes.as_ref()?.why_none(placement, with_pods)?,
                )
            }
        };
        Some(Cause { key: Some(format!("{NAMED_POOL_PREFIX}{pool}")), text: text.to_owned() })
    }

    fn isolation_refusal(&self, service: &Service, vips: &[Vip]) -> Option<String> {
        if !self.snapshot.installation.tenant_isolation {
            return None;
        }
        if vips.iter().any(|vip| check_address(service, *vip, self.pools).is_err()) {
            return Some("tenant_isolation allows only addresses in a pool for the namespace: keep them in such a pool, or first give each Service another address".to_owned());
        }
        let feature = forbidden_features(service, self.pools).next()?;
        Some(format!(
            "tenant_isolation does not allow the namespace the feature {feature}: add it to {ALLOW_FEATURES_PREFIX}<namespace>"
        ))
    }

    fn why_withheld(&self, service: &Service, vips: &[Vip], former_pool: Option<&Pool>) -> Cause {
        let recorded = service.pool_record().map(|record| record.pool.as_str());
        let name = recorded.or_else(|| former_pool?.name());
        let is_recorded = |vip: &Vip| service.recorded_vips().any(|recorded| recorded == *vip);
        let why = if name.is_some_and(|name| self.pools.named(name).is_none()) {
            "the ConfigMap does not have this key: restore it"
        } else if vips.iter().all(is_recorded) {
            "the address has left the pool and is its gateway now: choose another gateway"
        } else {
            "the address is in no pool, and the status does not record its pool: keep the address in the pool"
        };
        Cause {
            key: name.map(|name| format!("{NAMED_POOL_PREFIX}{name}")),
            text: format!(
                "{why}, or first give each Service another address. Without the annotation {ANNOUNCED_BY_POOL} the default settings would announce it"
            ),
        }
    }
}
