//! Chooses addresses for a Service from a pool, and parses the addresses that a Service requests.

use crate::free_addresses::{FreeAddresses, PoolState};
use crate::port_ranges::PortRanges;
use crate::refusal::{Refusal, RefusalReason, RefusalWithShortage};
use crate::sorted_vec_set::SortedVecSet;
use crate::state::IpamState;
use crate::wait_queues::Shortage;
use types::address::{
    AddressRequest, AddressSource, Family, Vip, parse_address_list, parse_address_sources,
};
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, ServicePort, TrafficPolicy};
use types::pools::{
    ParsePoolsError, Pool, Pools, SearchOrder, Supply, number_from_address, vip_from_number,
};

/// The Service that needs addresses.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Requester<'a> {
    /// The Service.
    pub(crate) service: &'a Service,
    /// The addresses that it already holds. They are preferred if the pool allows them, so that a repeated decision
    /// has the same result.
    pub(crate) held: &'a SortedVecSet<Vip>,
}

/// Returns `fixed` and, for each wanted address family that is missing there, an address from the pool of the
/// namespace.
pub(crate) fn allocate(
    ipam: &IpamState,
    requester: Requester<'_>,
    pools: &Pools,
    fixed: &[AddressRequest],
) -> Result<Vec<AddressRequest>, RefusalWithShortage> {
    let pool = usable_pool(ipam, pools, &requester.service.key)?;
    let order = pools.options.order;
    let policy = requester.service.family_policy;
    let mut wanted = wanted_families(requester.service, pool);
    wanted.retain(|family| fixed.iter().all(|request| request.family() != *family));
    let available: Vec<_> =
        wanted.iter().copied().filter(|family| *pool.supply(*family) != Supply::Nothing).collect();
    if policy == FamilyPolicy::RequireDualStack && available.len() < wanted.len() {
        return Err(dual_stack_missing_refusal(pool).into());
    }
    if available.is_empty() {
        return Err(family_unavailable_refusal(pool, &wanted).into());
    }
    let mut chosen = fixed.to_vec();
    let mut exhausted_families = Vec::new();
    for family in available {
        match pick_address(ipam, requester, pool, family, order) {
            Some(address) => chosen.push(address),
            None => exhausted_families.push(family),
        }
    }
    let is_sufficient = match policy {
        FamilyPolicy::PreferDualStack => !chosen.is_empty(),
        FamilyPolicy::SingleStack | FamilyPolicy::RequireDualStack => exhausted_families.is_empty(),
    };
    if is_sufficient {
        return Ok(chosen);
    }
    let refusal = exhausted_refusal(pool, &exhausted_families, ipam.in_use.free_addresses());
    let shares = ipam.may_share_address(requester.service);
    let ports = if shares { requester.service.ports.clone() } else { Vec::new() };
    let shortage = Shortage { pool: pool.key.clone(), families: exhausted_families, ports };
    Err(RefusalWithShortage { refusal, shortage: Some(shortage) })
}

/// Returns the address families that the Service should have, in the order of its addresses.
fn wanted_families(service: &Service, pool: &Pool) -> Vec<Family> {
    let listed = &service.families;
    match service.family_policy {
        FamilyPolicy::SingleStack => {
            listed.first().copied().or_else(|| pool.families().next()).into_iter().collect()
        }
        FamilyPolicy::PreferDualStack if !listed.is_empty() => listed.clone(),
        FamilyPolicy::PreferDualStack | FamilyPolicy::RequireDualStack => {
            let rest =
                [Family::V4, Family::V6].into_iter().filter(|family| !listed.contains(family));
            listed.iter().copied().chain(rest).collect()
        }
    }
}

fn pick_address(
    ipam: &IpamState,
    requester: Requester<'_>,
    pool: &Pool,
    family: Family,
    order: SearchOrder,
) -> Option<AddressRequest> {
    let vip = match pool.supply(family) {
        Supply::Nothing => return None,
        Supply::AskDhcp => return Some(AddressRequest::Dhcp(family)),
        Supply::Addresses(_) => previously_held(ipam, requester, pool, family)
            .or_else(|| {
                (family == Family::V4)
                    .then(|| ipam.find_shareable_address(requester, pool, order))?
            })
            .or_else(|| ipam.in_use.free_addresses().next_free(&pool.key, family, order)),
    };
    vip.map(AddressRequest::Vip)
}

/// Returns an address of `pool` that the Service already holds, alone or on ports that do not collide with other
/// holders.
fn previously_held(
    ipam: &IpamState,
    requester: Requester<'_>,
    pool: &Pool,
    family: Family,
) -> Option<Vip> {
    let is_only_holder = |vip: Vip| {
        ipam.in_use.holders(vip).all(|holder| *holder == requester.service.key)
            && ipam.in_use.reserver(vip).is_none()
    };
    let shares = family == Family::V4 && ipam.may_share_address(requester.service);
    let of_family = requester.held.iter().copied().filter(|vip| vip.family() == family);
    of_family.filter(|vip| pool.contains(*vip)).find(|vip| {
        is_only_holder(*vip) || (shares && ipam.can_join_holders(requester, pool, *vip))
    })
}

/// The field in which a Service requests addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressField {
    Annotation,
    Spec,
}

impl AddressField {
    fn name(self) -> String {
        match self {
            Self::Annotation => format!("annotation {LOADBALANCER_IPS}"),
            Self::Spec => "spec.loadBalancerIP".to_owned(),
        }
    }
}

/// Parses the addresses that a Service requests in a field. Keeps their order and drops duplicates; a blank text has
/// none. DNS names in the annotation are left out.
pub(crate) fn parse_requested_addresses(
    service: &Service,
    text: &str,
    source: AddressField,
) -> Result<Vec<AddressRequest>, Refusal> {
    let field = source.name();
    let listed = match source {
        AddressField::Annotation => parse_address_sources(text)
            .map(|listed| listed.iter().filter_map(AddressSource::request).collect()),
        AddressField::Spec => parse_address_list(text),
    };
    let requests: Vec<AddressRequest> = listed.map_err(|fault| {
        let message = format!(
            "invalid {field} {text:?}: {fault}; write addresses separated by commas, or remove it"
        );
        Refusal::new(RefusalReason::StaticInvalid, message)
    })?;
    let families = &service.families;
    let wrong_family = requests
        .iter()
        .find(|request| !families.is_empty() && !families.contains(&request.family()));
    let Some(wrong_family) = wrong_family else { return Ok(requests) };
    let has = join_families(families, " and ");
    let family = wrong_family.family();
    let message = format!(
        "{field} requests {wrong_family}, but the Service has {has} only: \
         remove that address or add {family} to spec.ipFamilies"
    );
    Err(Refusal::new(RefusalReason::StaticInvalid, message))
}

fn usable_pool<'a>(
    ipam: &IpamState,
    pools: &'a Pools,
    key: &ServiceKey,
) -> Result<&'a Pool, Refusal> {
    let namespace = &key.namespace;
    match pools.for_namespace(namespace) {
        Some(Ok(pool)) => Ok(pool),
        Some(Err(error)) => Err(Refusal::new(
            match error {
                ParsePoolsError::Empty { .. } => RefusalReason::PoolEmpty,
                ParsePoolsError::Element { .. } => RefusalReason::PoolSyntax,
            },
            error.to_string(),
        )),
        None => Err(Refusal::new(
            RefusalReason::NoPool,
            format!(
                "there is no address pool for namespace {namespace}: add cidr-{namespace}, range-{namespace}, \
                 cidr-global or range-global to the ConfigMap {}",
                ipam.config_map()
                    .map_or_else(|| "with the address pools".to_owned(), ToString::to_string)
            ),
        )),
    }
}

fn family_unavailable_refusal(pool: &Pool, wanted: &[Family]) -> Refusal {
    let (key, wanted) = (&pool.key, join_families(wanted, " or "));
    let message = format!(
        "{key} has no {wanted} addresses: add some to it, or change spec.ipFamilies of the Service"
    );
    Refusal::new(RefusalReason::FamilyUnavailable, message)
}

fn dual_stack_missing_refusal(pool: &Pool) -> Refusal {
    let key = &pool.key;
    let has = join_families(&pool.families().collect::<Vec<_>>(), " and ");
    let message = format!(
        "RequireDualStack needs IPv4 and IPv6 addresses in one pool, but {key} has {has} only: \
         add the other family to {key}, or set ipFamilyPolicy to PreferDualStack"
    );
    Refusal::new(RefusalReason::DualStackPoolMissing, message)
}

fn exhausted_refusal(
    pool: &Pool,
    exhausted_families: &[Family],
    free_addresses: &FreeAddresses,
) -> Refusal {
    let key = &pool.key;
    let states: Vec<_> =
        exhausted_families.iter().filter_map(|family| free_addresses.state(key, *family)).collect();
    if states.iter().all(|state| state.size == 0) {
        let message = format!(
            "{key} has no usable address, since addresses ending in .0 or .255 are assigned only if listed \
             individually: add other addresses"
        );
        return Refusal::new(RefusalReason::Exhausted, message);
    }
    let count = |state: &PoolState| {
        format!("{} of {} {}", state.size.min(state.used), state.size, state.family)
    };
    let counts = states.iter().map(count).collect::<Vec<_>>().join(" and ");
    let reserved = states.iter().map(|state| state.reserved).fold(0, u128::saturating_add);
    let reserved_note = match reserved {
        0 => String::new(),
        reserved => format!(", {reserved} of them by nodes and the control plane"),
    };
    let message = format!(
        "{key} has {counts} addresses in use{reserved_note}: add addresses to it, or delete a Service that uses one"
    );
    Refusal::new(RefusalReason::Exhausted, message)
}

fn join_families(families: &[Family], between: &str) -> String {
    families.iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
}

// Sharing of one address by several Services, if the ConfigMap allows it and their ports do not collide.

impl IpamState {
    /// Returns whether `service` may share an address with others. With `externalTrafficPolicy: Local` the Services
    /// could need different nodes, and a Service without ports uses the whole address.
    fn may_share_address(&self, service: &Service) -> bool {
        let allowed = self
            .pools
            .as_ref()
            .is_some_and(|pools| pools.options.allows_sharing(&service.key.namespace));
        allowed && can_share(service)
    }

    /// Returns the first address of `pool`, in `order`, that other Services hold and `requester` can share.
    fn find_shareable_address(
        &self,
        requester: Requester<'_>,
        pool: &Pool,
        order: SearchOrder,
    ) -> Option<Vip> {
        let Supply::Addresses(set) = pool.supply(Family::V4) else { return None };
        let ports = self.ports.as_ref().filter(|_| self.may_share_address(requester.service))?;
        let search = SharedAddressSearch { requester, pool, ports, order };
        // In one order with the addresses that are listed individually.
        let ranges = set.all_ranges();
        let mut ranges: Vec<_> = ranges.iter().map(|span| (*span.start(), *span.end())).collect();
        if order == SearchOrder::Descending {
            ranges.reverse();
        }
        ranges
            .into_iter()
            .find_map(|(first, last)| self.find_shareable_in_range(&search, first, last))
    }

    fn find_shareable_in_range(
        &self,
        search: &SharedAddressSearch<'_>,
        mut first: u128,
        mut last: u128,
    ) -> Option<Vip> {
        while first <= last {
            let (from, to) =
                (vip_from_number(Family::V4, first)?, vip_from_number(Family::V4, last)?);
            let mut held = self.in_use.held_in_range(from, to);
            let candidate = match search.order {
                SearchOrder::Ascending => held.next(),
                SearchOrder::Descending => held.next_back(),
            }?;
            let at = number_from_address(candidate.ip());
            let range = search.ports.used_range(at, &search.requester.service.ports);
            if range.is_none() && self.can_join_holders(search.requester, search.pool, candidate) {
                return Some(candidate);
            }
            let (start, end) = range.unwrap_or((at, at));
            match search.order {
                SearchOrder::Ascending => first = end.checked_add(1)?,
                SearchOrder::Descending => last = start.checked_sub(1)?,
            }
        }
        None
    }

    /// Returns whether `requester` can share `vip` with all its holders, and `pool` contains it.
    fn can_join_holders(&self, requester: Requester<'_>, pool: &Pool, vip: Vip) -> bool {
        let service = requester.service;
        let can_join = |holder: &ServiceKey| {
            let Some(record) = self.records.get(holder) else { return false };
            let other = &record.service;
            let pool_allows = !pool.is_private() || other.key.namespace == service.key.namespace;
            let ports_differ = other.ports.iter().all(|port| !service.ports.contains(port));
            let may_share = pool_allows && !self.are_isolated(service, other);
            may_share && ports_differ && self.is_managed(other) && can_share(other)
        };
        let mut others = self.in_use.holders(vip).filter(|holder| **holder != service.key);
        pool.contains(vip) && self.in_use.reserver(vip).is_none() && others.all(can_join)
    }

    /// Starts or stops tracking ports, depending on whether the pools allow sharing.
    pub(crate) fn update_port_tracking(&mut self) {
        let wanted = self.pools.as_ref().is_some_and(|pools| pools.options.is_sharing_enabled());
        if wanted == self.ports.is_some() {
            return;
        }
        self.ports = wanted.then(PortRanges::default);
        let keys: Vec<_> = self.records.keys().cloned().collect();
        keys.iter().for_each(|key| self.add_ports(key));
    }

    /// Marks the ports of a Service as in use on every address that it holds.
    pub(crate) fn add_ports(&mut self, key: &ServiceKey) {
        let Some(record) = self.records.get(key) else { return };
        let Some(ports) = &mut self.ports else { return };
        for vip in record.held.iter().filter(|vip| vip.family() == Family::V4) {
            record
                .service
                .ports
                .iter()
                .for_each(|port| ports.insert(*port, number_from_address(vip.ip())));
        }
    }

    /// Marks the ports of a Service as free on `vip`, except those that another holder uses, too.
    pub(crate) fn remove_ports(&mut self, key: &ServiceKey, vip: Vip) {
        let Some(record) = self.records.get(key) else { return };
        let Some(ports) = self.ports.as_mut().filter(|_| vip.family() == Family::V4) else {
            return;
        };
        let others = || self.in_use.holders(vip).filter(|other| *other != key);
        let uses_port = |other: &ServiceKey, port: &ServicePort| {
            self.records.get(other).is_some_and(|record| record.service.ports.contains(port))
        };
        for port in &record.service.ports {
            if !others().any(|other| uses_port(other, port)) {
                ports.remove(*port, number_from_address(vip.ip()));
            }
        }
    }
}

/// The parameters of a search for an address to share.
struct SharedAddressSearch<'a> {
    requester: Requester<'a>,
    pool: &'a Pool,
    ports: &'a PortRanges,
    order: SearchOrder,
}

fn can_share(service: &Service) -> bool {
    service.traffic_policy == TrafficPolicy::Cluster && !service.ports.is_empty()
}
