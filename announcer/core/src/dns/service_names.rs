//! DNS names that Services request instead of addresses.
//!
//! ```text
//!   annotations -> Plan::dns_names -> lookups -> Event::ServiceNames -> addresses of the Services
//! ```
//!
//! Each node looks the names up by itself, so answers may differ for a moment. Only the nodes that write the status of a Service do so
//! often; the others learn of a change from that status. What a Service gets of an answer follows
//! from its status, which all nodes know. As long as a name gives it nothing, it keeps the addresses in its status: they do
//! not go because a DNS server is away, not even when this process is started again meanwhile.

use crate::dns::{LookupError, ResolvedNames, WantedNames, choose_addresses};
use crate::model::affected::Affected;
use crate::model::config::{Config, DnsMode, OwnershipMode};
use crate::model::eligible_service::Contribution;
use crate::model::problems::{MissingAddress, ServiceWarning, without_remedy};
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use types::address::{AddressRequest, AddressSource, Vip};
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::{Service, ServiceKey};
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::reason::Reason;

/// DNS names of all Services, and what they resolve to.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceNames {
    mode: DnsMode,
    /// Names of each Service that has any.
    by_service: BTreeMap<ServiceKey, Box<[String]>>,
    resolved: ResolvedNames,
}

/// DNS name that gives a Service no address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnresolvedName {
    /// The name.
    pub name: String,
    /// Why not; `None` until it is looked up.
    pub error: Option<LookupError>,
}

impl ServiceNames {
    /// Creates the state without names. `mode` says which addresses of a name count.
    pub(crate) fn new(mode: DnsMode) -> Self {
        Self { mode, ..Self::default() }
    }

    /// Takes over a Service that was added or changed, or with `None` deleted.
    pub(crate) fn update_service(&mut self, key: &ServiceKey, service: Option<&Service>) {
        let names = service
            .filter(|service| !service.uses_ddns())
            .map(Service::dns_names)
            .unwrap_or_default();
        if names.is_empty() {
            self.by_service.remove(key);
        } else {
            self.by_service.insert(key.clone(), names.into());
        }
    }

    /// Replaces the results of all lookups.
    pub(crate) fn apply(&mut self, resolved: ResolvedNames) -> Affected {
        Affected::by_replacing(&mut self.resolved, resolved, |known, new| {
            let is_changed = |name: &String| known.get(name) != new.get(name);
            let affected = self.by_service.iter().filter(|(_, names)| names.iter().any(is_changed));
            Affected::services(affected.map(|(key, _)| key.clone()))
        })
    }

    /// Returns the names to resolve for the Services of `cluster` that are `in_scope`.
    pub(crate) fn wanted_names(
        &self,
        cluster: &Cluster,
        in_scope: impl Fn(&Service) -> bool,
        follows_status: impl Fn(&Service) -> bool,
    ) -> WantedNames {
        let services = self.by_service.keys().filter_map(|key| cluster.service(key));
        let leading = services.filter(|service| in_scope(service) && !follows_status(service));
        let frequent = leading.flat_map(|service| self.of_service(&service.key)).cloned().collect();
        WantedNames { frequent, all: self.names_to_look_up(cluster, in_scope) }
    }

    /// Returns the names to resolve for the Services of `cluster` that are `in_scope`, the most important first, so that all nodes
    /// resolve the same if there are too many. Namespaces take turns. In each, a new name does not take the place of one in use.
    fn names_to_look_up(
        &self,
        cluster: &Cluster,
        in_scope: impl Fn(&Service) -> bool,
    ) -> Vec<String> {
        let mut by_namespace: BTreeMap<&str, BTreeSet<(bool, &String)>> = BTreeMap::new();
        for (key, names) in &self.by_service {
            let Some(service) = cluster.service(key).filter(|service| in_scope(service)) else {
                continue;
            };
            let of_namespace = by_namespace.entry(&key.namespace).or_default();
            of_namespace.extend(names.iter().map(|name| (service.ingress.is_empty(), name)));
        }
        let turns: BTreeSet<_> =
            by_namespace.values().flat_map(|names| names.iter().enumerate()).collect();
        let mut seen = BTreeSet::new();
        turns
            .into_iter()
            .map(|(_, (_, name))| *name)
            .filter(|name| seen.insert(*name))
            .cloned()
            .collect()
    }

    /// Returns whether `name` was looked up, successfully or not.
    pub(crate) fn is_looked_up(&self, name: &str) -> bool {
        self.resolved.contains_key(name)
    }

    /// Returns the names of a Service.
    pub(crate) fn of_service(&self, key: &ServiceKey) -> &[String] {
        self.by_service.get(key).map(Box::as_ref).unwrap_or_default()
    }

    /// Returns the addresses that `sources` stand for, in their order. `reported` are those in the status of `service`; the
    /// result is the same once it stands there.
    pub(crate) fn addresses(
        &self,
        service: &Service,
        sources: &[AddressSource],
        reported: &[Vip],
    ) -> Vec<AddressRequest> {
        let mut taken: BTreeSet<AddressRequest> =
            sources.iter().filter_map(AddressSource::request).collect();
        let mut addresses = Vec::new();
        let mut all_resolved = true;
        for source in sources {
            match source {
                AddressSource::Request(request) => addresses.push(*request),
                AddressSource::DnsName(name) => {
                    let Ok(mut answer) = self.resolved_vips(service, name) else {
                        all_resolved = false;
                        continue;
                    };
                    answer.retain(|vip| !taken.contains(&AddressRequest::Vip(*vip)));
                    for vip in choose_addresses(self.mode, &answer, reported) {
                        taken.insert(AddressRequest::Vip(vip));
                        addresses.push(AddressRequest::Vip(vip));
                    }
                }
            }
        }
        if !all_resolved {
            let last_known = reported.iter().copied().filter(|vip| has_family(service, *vip));
            addresses.extend(
                last_known.map(AddressRequest::Vip).filter(|request| taken.insert(*request)),
            );
        }
        addresses
    }

    /// Returns why the names of `service` give it no address at all.
    pub(crate) fn missing_address(&self, service: &Service) -> Option<MissingAddress> {
        let unresolved = self.first_unresolved_name(service)?;
        let problem = match &unresolved.error {
            Some(error) => NodeProblem::not_announced(
                format!("{} gives the Service no address", unresolved.name),
                format!(
                    "correct the annotation {LOADBALANCER_IPS} or the records of the name; error of the last lookup: {error}"
                ),
            ),
            None => without_remedy(unresolved.to_string()),
        };
        let (label, warning) = match unresolved.error {
            Some(LookupError::InvalidVip(_)) => {
                (ServiceCause::AddressInvalid, ServiceWarning::address_invalid(&unresolved))
            }
            Some(_) => (ServiceCause::NameNotResolved, unresolved.warning()),
            None => (
                ServiceCause::NameNotResolved,
                ServiceWarning::NoAddress(format!("{unresolved}: check the resolver of the nodes")),
            ),
        };
        Some(MissingAddress { label, problem, warning, empties_status: false })
    }

    /// Returns the warning about a name that does not resolve, for a Service that has other addresses.
    pub(crate) fn contribution(&self, service: &Service) -> Contribution {
        let failed = self.first_unresolved_name(service).filter(|name| name.error.is_some());
        Contribution {
            request_warnings: failed.iter().map(UnresolvedName::warning).collect(),
            ..Contribution::default()
        }
    }

    /// Returns the first name of `service` that gives it no address.
    pub(crate) fn first_unresolved_name(&self, service: &Service) -> Option<UnresolvedName> {
        self.of_service(&service.key).iter().find_map(|name| {
            let error = self.resolved_vips(service, name).err()?;
            Some(UnresolvedName { name: name.clone(), error })
        })
    }

    /// Returns the addresses of `name` that `service` may have; at least one.
    ///
    /// # Errors
    /// Why there is none; `None` until the name is looked up.
    fn resolved_vips(
        &self,
        service: &Service,
        name: &str,
    ) -> Result<BTreeSet<Vip>, Option<LookupError>> {
        let mut answer = self.resolved.get(name).cloned().ok_or(None)?.map_err(Some)?;
        if let Some(family) = service.families.first() {
            answer.retain(|vip| has_family(service, *vip));
            if answer.is_empty() {
                return Err(Some(LookupError::NotInFamilies(*family)));
            }
        }
        Ok(answer)
    }
}

/// Returns the test whether another node owns a Service, and has written the addresses that this node finds, too.
pub(crate) fn follows_status<'a>(
    state: &'a State,
    config: &'a Config,
) -> impl Fn(&Service, &[AddressRequest]) -> bool + 'a {
    let owned = || state.ownership.by_interface.values().flat_map(|owned| owned.groups.values());
    let owned_vips =
        LazyCell::new(move || BTreeSet::from_iter(owned().flat_map(|group| &group.vips).copied()));
    // Unless each Service has a group of its own, a new address may move a Service into the group of any
    // owner.
    let may_get_any =
        config.ownership_mode != OwnershipMode::PerService && owned().next().is_some();
    move |service, requests| {
        let vips: BTreeSet<Vip> = requests.iter().filter_map(|request| request.vip()).collect();
        let is_written = !vips.is_empty() && vips == state.cluster.reported_vips(service).collect();
        let is_owner = || {
            may_get_any
                || service.options.vip_host.as_ref() == Some(&config.node.0)
                || vips.iter().any(|vip| owned_vips.contains(vip))
        };
        config.update_status && is_written && !is_owner()
    }
}

fn has_family(service: &Service, vip: Vip) -> bool {
    service.families.is_empty() || service.families.contains(&vip.family())
}

impl UnresolvedName {
    fn warning(&self) -> ServiceWarning {
        let message =
            format!("{self}; correct the annotation {LOADBALANCER_IPS} or the records of the name");
        ServiceWarning::OfFeature { reason: Reason::NameNotResolved, message }
    }
}

impl fmt::Display for UnresolvedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.error {
            Some(error) => write!(f, "cannot resolve {}: {error}", self.name),
            None => write!(f, "waiting for the addresses of {}", self.name),
        }
    }
}

#[cfg(test)]
mod tests;
