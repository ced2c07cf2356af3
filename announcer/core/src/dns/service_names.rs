//! DNS names that Services request instead of addresses.
//!
//! ```text
//!   annotations -> Plan::dns_names -> lookups -> Event::ServiceNamesResolved -> addresses of the Services
//! ```
//!
//! Each node looks the names up by itself, so answers may differ for a moment. What a Service gets of an answer follows
//! from its status, which all nodes know. As long as a name gives it nothing, it keeps the addresses in its status: they do
//! not go because a DNS server is away, not even when this process is started again meanwhile.

use crate::dns::{LookupError, ResolvedNames, choose_addresses};
use crate::model::config::DnsMode;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use types::address::{AddressRequest, AddressSource, Vip};
use types::kubernetes::{Service, ServiceKey};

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

    /// Takes over the names of a Service that was added or changed.
    pub(crate) fn update_service(&mut self, service: &Service) {
        let names = service.dns_names();
        if names.is_empty() || service.uses_ddns() {
            self.by_service.remove(&service.key);
        } else {
            self.by_service.insert(service.key.clone(), names.into());
        }
    }

    /// Forgets a Service that was deleted.
    pub(crate) fn remove_service(&mut self, key: &ServiceKey) {
        self.by_service.remove(key);
    }

    /// Replaces the results of all lookups.
    pub(crate) fn set_resolved(&mut self, resolved: ResolvedNames) {
        self.resolved = resolved;
    }

    /// Returns the results of all lookups.
    pub(crate) const fn resolved(&self) -> &ResolvedNames {
        &self.resolved
    }

    /// Returns the names of each Service that has any.
    pub(crate) fn by_service(&self) -> impl Iterator<Item = (&ServiceKey, &[String])> {
        self.by_service.iter().map(|(key, names)| (key, names.as_ref()))
    }

    /// Returns the names of a Service.
    pub(crate) fn of_service(&self, key: &ServiceKey) -> &[String] {
        self.by_service.get(key).map(Box::as_ref).unwrap_or_default()
    }

    /// Returns the Services with a name that has another result in `resolved`.
    pub(crate) fn services_affected_by(
        &self,
        resolved: &ResolvedNames,
    ) -> impl Iterator<Item = &ServiceKey> {
        let is_changed = move |name: &String| self.resolved.get(name) != resolved.get(name);
        let affected =
            self.by_service.iter().filter(move |(_, names)| names.iter().any(is_changed));
        affected.map(|(key, _)| key)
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
                    let Ok(mut answer) = self.answer(service, name) else {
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
            addresses.extend(last_known.map(AddressRequest::Vip).filter(|it| taken.insert(*it)));
        }
        addresses
    }

    /// Returns the first name of `service` that gives it no address.
    pub(crate) fn unresolved(&self, service: &Service) -> Option<UnresolvedName> {
        self.of_service(&service.key).iter().find_map(|name| {
            let error = self.answer(service, name).err()?;
            Some(UnresolvedName { name: name.clone(), error })
        })
    }

    /// Returns the addresses of `name` that `service` may have; at least one.
    ///
    /// # Errors
    /// Why there is none; `None` until the name is looked up.
    fn answer(&self, service: &Service, name: &str) -> Result<BTreeSet<Vip>, Option<LookupError>> {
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

fn has_family(service: &Service, vip: Vip) -> bool {
    service.families.is_empty() || service.families.contains(&vip.family())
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
