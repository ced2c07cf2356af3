//! Services that are restored from another cluster, and what the nodes report of addresses outside the pools.

use super::expected::annotated;
use super::server::Server;
use super::user_actions::blank;
use crate::rng::Rng;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};
use types::ready::{Problem, Ready};
use types::reason::Reason;
use types::status_conditions::{AddressFinding, OutsidePools};

/// Addresses in no pool and in no subnet of the nodes. Users ask for them, too.
const OUTSIDE_SUBNETS: &str = "10.0.4.";
/// The pool of another cluster, which is routed.
const ROUTED: &str = "10.0.5.";

/// Creates a Service with an address that the provider of another cluster has chosen.
pub(super) fn restore_copy(server: &mut Server, rng: &mut Rng) {
    // The first by name, so that it is edited, too.
    let key = ServiceKey::new("shop", format!("copy{}", server.services().len()));
    let address = format!("10.0.{}.{}", rng.between(2, 5), rng.between(1, 3));
    let mut copy = blank(key);
    copy.is_managed = true;
    copy.options.allocation_record = Some(format!("addresses={address};from=pool").into());
    copy.load_balancer_ip = Some(address.clone());
    copy.loadbalancer_ips = Some(address);
    server.store(copy);
}

/// Returns whether nodes announce an address of that other cluster, which only a copy can have.
pub(super) fn is_routed_copy(service: &Service) -> bool {
    let Some(record) = service.allocation_record() else { return false };
    // An address that is not in the record is one that a user has fixed since, and the reference lets it stay.
    let is_copied = |vip: &Vip| record.has(*vip) && annotated(service).contains(vip);
    record.is_chosen_by_provider() && vips_in_status(service, ROUTED).iter().any(is_copied)
}

/// Gives `after` the conditions that go with its new status.
pub(super) fn write_report(before: &Service, after: &mut Service) {
    if before.ingress == after.ingress {
        return;
    }
    let outside = vips_in_status(after, OUTSIDE_SUBNETS);
    let ready = if after.ingress.is_empty() {
        None
    } else if outside.is_empty() {
        Some(Ready::Announced)
    } else {
        Some(Ready::WithWarning(Box::new(Problem::new(Reason::OutsideSubnets, ""))))
    };
    let mut report = OutsidePools { finding: AddressFinding::OutsideSubnets, vips: outside };
    if report.vips.is_empty() {
        report =
            OutsidePools { finding: AddressFinding::Routed, vips: vips_in_status(after, ROUTED) };
    }
    let is_chosen = after.allocation_record().is_some_and(|it| it.is_chosen_by_provider());
    let conditions = after.conditions.get_or_insert_default();
    conditions.set_ready(ready);
    conditions.outside_pools = (is_chosen && !report.vips.is_empty()).then(|| Box::new(report));
}

fn vips_in_status(service: &Service, prefix: &str) -> Vec<Vip> {
    let vips = service.ingress.iter().flat_map(|entry| Vip::new(entry.ip));
    vips.filter(|vip| vip.to_string().starts_with(prefix)).collect()
}
