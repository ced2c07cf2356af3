//! Addresses to which a router may still forward ports, although the Service that asked for that has left them. Its owner
//! removes the mappings only if it runs at that moment, and no object shows whether it has. The next Service would be public.

use std::collections::BTreeMap;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};
use types::port_mapping_record::{DEFAULT_LEASE_SECONDS, lease_seconds, parse_record};
use types::state_machine::Time;

/// Limit of the addresses that are remembered. Any user who can edit a Service can write its record.
const MAX_ADDRESSES: usize = 1_024;
/// Limit of the Services that are remembered for one address.
const MAX_SERVICES_PER_ADDRESS: usize = 16;
/// Routers raise shorter leases to this (RFC 6887 section 15).
const SHORTEST_GRANTED_LEASE: Duration = Duration::from_secs(120);

/// When mappings end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    At(Time),
    Never,
}

/// The mappings that may be left at one address.
#[derive(Debug, Clone)]
struct Left {
    /// The Services that had them.
    services: Vec<ServiceKey>,
    end: End,
}

/// All such addresses.
#[derive(Debug, Clone)]
pub(crate) struct LeftMappings {
    by_vip: BTreeMap<Vip, Left>,
    now: Time,
}

impl Default for LeftMappings {
    fn default() -> Self {
        Self { by_vip: BTreeMap::new(), now: Time::START }
    }
}

impl LeftMappings {
    pub(crate) const fn set_time(&mut self, now: Time) {
        self.now = now;
    }

    /// Takes note that `service` has left `vip`, if it records mappings to that address.
    pub(crate) fn on_release(&mut self, service: &Service, vip: Vip) {
        let Some(end) = self.end_of_mappings(service, vip) else { return };
        self.by_vip.retain(|_, left| left.end > End::At(self.now));
        let left = self.by_vip.entry(vip).or_insert(Left { services: Vec::new(), end });
        left.end = left.end.max(end);
        if !left.services.contains(&service.key) && left.services.len() < MAX_SERVICES_PER_ADDRESS {
            left.services.push(service.key.clone());
        }
        if self.by_vip.len() > MAX_ADDRESSES
            && let Some((&first_to_end, _)) = self.by_vip.iter().min_by_key(|(_, left)| left.end)
        {
            self.by_vip.remove(&first_to_end);
        }
    }

    /// Returns whether mappings of another Service than `service` may lead to `vip`. One of the same name is that Service again.
    pub(crate) fn may_expose(&self, service: &ServiceKey, vip: Vip) -> bool {
        let Some(left) = self.by_vip.get(&vip) else { return false };
        left.end > End::At(self.now) && !left.services.contains(service)
    }

    /// Returns when the mappings of `service` to `vip` end if they have just been renewed; `None` if it records none.
    fn end_of_mappings(&self, service: &Service, vip: Vip) -> Option<End> {
        let options = service.options.port_mapping.as_ref()?;
        let mut grants = parse_record(&options.record);
        grants.retain(|key, _| key.vip == vip);
        if grants.is_empty() {
            return None;
        }
        let seconds = lease_seconds(options).unwrap_or(DEFAULT_LEASE_SECONDS);
        if seconds == 0 || grants.values().any(|grant| grant.permanent) {
            return Some(End::Never);
        }
        Some(End::At(self.now + Duration::from_secs(seconds.into()).max(SHORTEST_GRANTED_LEASE)))
    }
}
