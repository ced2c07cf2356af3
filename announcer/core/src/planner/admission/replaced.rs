//! Services that were replaced by their manifest (`kubectl replace`), which lacks the address that the cloud provider has written.
//! They keep it until the cloud provider has written again: it is their user's intent neither to lose it nor to release its lease.
//! A process that starts in between does not know what they had, and leaves their status and the record of their lease alone.

use crate::model::state::cluster::{Cluster, ClusterEvent};
use crate::planner::plan::StatusUpdate;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::{AddressRequest, AddressSource};
use types::annotations::DHCP_LEASE;
use types::kubernetes::{Service, ServiceKey};
use types::state_machine::Time;

/// Time for the cloud provider, which is enough to elect another leader.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(60);
/// The same for an address that this process knows. Where an operator keeps removing it, the cloud provider writes only once a
/// minute.
const KNOWN_ADDRESS_TIMEOUT: Duration = Duration::from_secs(90);

/// The Services that wait, as they are in the API server, with the end of that time.
#[derive(Debug, Default)]
pub(crate) struct ReplacedServices {
    waiting: BTreeMap<ServiceKey, (Service, Time)>,
    /// Those that were replaced before this process saw them.
    unknown: BTreeSet<ServiceKey>,
    /// The end of their time, which begins with the first Service that is listed.
    unknown_until: Option<Time>,
}

/// Returns whether the status of `service` has an address whose request, or whose lease and owner, its annotations lack.
fn looks_replaced(service: &Service) -> bool {
    let is_dhcp = |source: &_| matches!(source, AddressSource::Request(AddressRequest::Dhcp(_)));
    let has_record = service.options.dhcp.as_ref().is_some_and(|dhcp| dhcp.record.is_some());
    let is_bare = !has_record && service.options.vip_host.is_none();
    !service.ingress.is_empty()
        && service.address_sources().is_ok_and(|sources| {
            sources.is_empty() || is_bare && (service.uses_ddns() || sources.iter().any(is_dhcp))
        })
}

/// Returns whether `service` lacks addresses that it had as `known`, and requests no others.
fn has_lost_addresses(known: &Service, service: &Service) -> bool {
    if service.loadbalancer_ips.is_some() {
        return false;
    }
    if service.load_balancer_ip.is_none() {
        return known.loadbalancer_ips.is_some() || known.load_balancer_ip.is_some();
    }
    // The spec has only the first address of the annotation.
    known.loadbalancer_ips.is_some() && service.load_balancer_ip == known.load_balancer_ip
}

impl ReplacedServices {
    /// Gives the Service of `event` the address that it has in `cluster`, if it was replaced.
    pub(crate) fn restore_address(
        &mut self,
        event: &mut ClusterEvent,
        cluster: &Cluster,
        now: Time,
    ) {
        let Some(key) = event.service_key() else { return };
        let deadline = self.waiting.remove(key).map(|(_, deadline)| deadline);
        let was_unknown = self.unknown.remove(key);
        let unknown_until = *self.unknown_until.get_or_insert(now + ADDRESS_TIMEOUT);
        let ClusterEvent::ServiceUpdated(service) = event else { return };
        let known = cluster.service(&service.key).filter(|known| known.uid == service.uid);
        if (was_unknown || known.is_none()) && now < unknown_until && looks_replaced(service) {
            self.unknown.insert(service.key.clone());
        }
        let Some(known) = known else { return };
        let has_lost_label = known.is_managed && !service.is_managed;
        // An operator may leave the label alone. The cloud provider writes an address from a pool into the spec, too,
        // except where MetalLB would refuse that after a move back: beside its annotation, and with two families.
        let has_metallb_ips =
            known.options.allocation.as_ref().is_some_and(|options| options.metallb_ips.is_some());
        let may_lack_spec = has_metallb_ips || known.families.len() > 1;
        let may_be_from_pool =
            known.is_managed && (known.load_balancer_ip.is_some() || may_lack_spec);
        let awaits_provider = has_lost_label || may_be_from_pool || deadline.is_some();
        if awaits_provider && has_lost_addresses(known, service) {
            let deadline = deadline.unwrap_or(now + KNOWN_ADDRESS_TIMEOUT);
            self.waiting.insert(service.key.clone(), (service.clone(), deadline));
            service.loadbalancer_ips.clone_from(&known.loadbalancer_ips);
            service.load_balancer_ip.clone_from(&known.load_balancer_ip);
            // The pool may name one.
            service.interface = service.interface.take().or_else(|| known.interface.clone());
            // Without its mark, the default settings would announce an address that was withheld.
            if let Some(mark) = known.pool_mark() {
                let options = service.options.allocation.get_or_insert_default();
                options.announced_by_pool = Some(mark.to_owned());
            }
        }
    }

    /// Drops the `updates` that take the status or the record from a Service that was replaced before this process saw it.
    pub(crate) fn hold_back_removals(
        &mut self,
        updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
        refused: &BTreeSet<ServiceKey>,
        now: Time,
    ) {
        if self.unknown_until.is_some_and(|until| until <= now) {
            self.unknown.clear();
        }
        let removes = |update: &StatusUpdate| match update.annotations.get(DHCP_LEASE) {
            Some(record) => record.is_none(),
            None => update.ingress.as_ref().is_some_and(Vec::is_empty),
        };
        for key in self.unknown.difference(refused) {
            if updates.get(key).is_some_and(removes) {
                updates.remove(key);
            }
        }
    }

    /// Returns the Services that have waited in vain.
    pub(crate) fn take_expired(&mut self, now: Time) -> Vec<Service> {
        let expired = self.waiting.extract_if(.., |_, (_, deadline)| *deadline <= now);
        expired.map(|(_, (service, _))| service).collect()
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        let unknown_until = self.unknown_until.filter(|_| !self.unknown.is_empty());
        self.waiting.values().map(|(_, deadline)| *deadline).chain(unknown_until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::tests::service;
    use types::kubernetes::Ingress;

    /// Returns whether the status of a Service that requests `addresses` may be emptied `seconds` after it was first seen.
    fn may_empty_status(addresses: &str, owner: Option<&str>, seconds: u64) -> bool {
        let mut service = service("web", addresses);
        service.ingress = vec![Ingress { ip: [192, 0, 2, 7].into(), is_vip: true, ports: vec![] }];
        service.options.vip_host = owner.map(str::to_owned);
        let update = StatusUpdate { ingress: Some(vec![]), ..StatusUpdate::unchanged(&service) };
        let mut updates = BTreeMap::from([(service.key.clone(), update)]);
        let mut replaced = ReplacedServices::default();
        let mut event = ClusterEvent::ServiceUpdated(service);
        replaced.restore_address(&mut event, &Cluster::default(), Time::START);
        replaced.hold_back_removals(
            &mut updates,
            &BTreeSet::new(),
            Time::at(Duration::from_secs(seconds)),
        );
        assert_eq!(replaced.next_timeout().is_some(), updates.is_empty());
        !updates.is_empty()
    }

    #[test]
    fn leased_service_replaced_before_the_start_keeps_its_status_for_a_minute() {
        assert!(!may_empty_status("0.0.0.0", None, 59));
        assert!(may_empty_status("0.0.0.0", None, 60));
    }

    #[test]
    fn static_or_edited_service_loses_its_status_at_once() {
        assert!(may_empty_status("192.0.2.7", None, 0));
        assert!(may_empty_status("0.0.0.0", Some("n1"), 0));
    }
}
