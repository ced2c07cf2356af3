//! Chooses addresses for a Service from a pool, and parses the addresses that a Service requests.

use crate::decide::node_pools::{check_node_ports, has_inherited_node};
use crate::decide::tenants::{are_isolated, tenant_refusal};
use crate::state::IpamState;
use crate::state::free_addresses::{PoolState, Reserver};
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::pool_choice::{
    candidate_pools, invalid_pool_refusal, list_names, possible_fault, usable_names,
};
use crate::state::port_ranges::PortRanges;
use crate::state::refusal::{Refusal, RefusalWithShortage};
use crate::state::request::pool_request;
use crate::state::sharing_keys::{local_pods, sharing_key};
use crate::state::sorted_vec_set::SortedVecSet;
use crate::state::wait_queues::Shortage;
use std::collections::BTreeMap;
use types::address::{
    AddressRequest, AddressSource, Family, Vip, parse_address_list, parse_address_sources,
};
use types::annotations::{LOADBALANCER_IPS, POOL};
use types::hash::hash64;
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, TrafficPolicy};
use types::pools::{
    Pool, Pools, SearchOrder, Supply, number_from_address, pool_name, vip_from_number,
};
use types::reason::Reason;
use types::text::short_list;

/// The Service that needs addresses.
#[derive(Debug, Clone, Copy)]
struct Requester<'a> {
    /// The Service.
    service: &'a Service,
    /// The addresses that it already holds. They are preferred if the pool allows them, so that a repeated decision
    /// has the same result.
    held: &'a SortedVecSet<Vip>,
    /// The addresses that it can share by its key.
    joinable: &'a [Vip],
}

/// The addresses for a Service.
#[derive(Debug, Clone)]
pub(crate) struct Allocation {
    pub(crate) addresses: Vec<AddressRequest>,
    /// The key of the pool that addresses were taken from; `None` if the Service has requested all of them.
    pub(crate) pool: Option<String>,
}

impl Allocation {
    pub(crate) fn requested(addresses: &[AddressRequest]) -> Self {
        Self { addresses: addresses.to_vec(), pool: None }
    }

    /// Returns the choice of a pool with the addresses of nodes, which the Service does not hold.
    pub(crate) fn on_nodes(pool: &Pool) -> Self {
        Self { addresses: Vec::new(), pool: Some(pool.key.clone()) }
    }

    /// Returns the name of the pool, if it has the addresses of nodes.
    pub(crate) fn node_pool(&self) -> Option<&str> {
        pool_name(self.pool.as_deref().filter(|_| self.addresses.is_empty())?)
    }
}

/// What one pool has for a Service.
struct Offer<'a> {
    pool: &'a Pool,
    addresses: Vec<AddressRequest>,
    /// The wanted families that the pool does not have.
    unavailable: Vec<Family>,
    /// The wanted families without a free address.
    exhausted: Vec<Family>,
}

impl Offer<'_> {
    fn to_allocation(&self, fixed: &[AddressRequest]) -> Allocation {
        Allocation {
            addresses: [fixed, self.addresses.as_slice()].concat(),
            pool: Some(self.pool.key.clone()),
        }
    }
}

/// Pools are tried group by group. As in MetalLB, `PreferDualStack` takes one family from an earlier group rather than both
/// from a later one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PoolGroup {
    HasItsNodes,
    HasHeldAddress,
    HasJoinableAddress,
    NamedWithRules,
    NamedForAll,
    Unnamed,
}

impl PoolGroup {
    fn of(pool: &Pool, requester: Requester<'_>) -> Self {
        let rules = &pool.rules;
        if requester.held.iter().any(|vip| pool.covers(*vip)) {
            Self::HasHeldAddress
        } else if requester.joinable.iter().any(|vip| pool.covers(*vip)) {
            Self::HasJoinableAddress
        } else if pool.name().is_none() {
            Self::Unnamed
        } else if rules.priority.is_none()
            && rules.namespaces.is_empty()
            && rules.services.is_empty()
        {
            Self::NamedForAll
        } else {
            Self::NamedWithRules
        }
    }
}

/// Returns `fixed` and an address for each wanted family that is missing there. The new addresses are from one pool.
pub(crate) fn allocate(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    fixed: &[AddressRequest],
) -> Result<Allocation, RefusalWithShortage> {
    let service = &known.service;
    let mut candidates =
        candidate_pools(pools, &ipam.automatic_pools, service, requested_vips(fixed).next())?;
    // An address from DHCP is in no pool. Nodes would not announce it together with an address from a pool
    // that has announcement settings, so skip those pools.
    if fixed.iter().any(|address| address.vip().is_none()) {
        candidates.retain(|pool| pool.announcement.is_none());
    }
    candidates.retain(|pool| pool.node_pool.is_none());
    allocate_from(ipam, known, pools, fixed, candidates)
}

/// Like [`allocate`] for a Service that gets all its addresses anew, which may be those of nodes.
pub(crate) fn allocate_from_any_pool(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
) -> Result<Allocation, RefusalWithShortage> {
    let candidates = candidate_pools(pools, &ipam.automatic_pools, &known.service, None)?;
    allocate_from(ipam, known, pools, &[], candidates)
}

fn allocate_from(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    fixed: &[AddressRequest],
    candidates: Vec<&Pool>,
) -> Result<Allocation, RefusalWithShortage> {
    let service = &known.service;
    let joinable = joinable_addresses(ipam, known);
    let requester = Requester { service, held: &known.held, joinable: &joinable };
    let mut groups: BTreeMap<PoolGroup, Vec<&Pool>> = BTreeMap::new();
    for pool in candidates {
        let group = if has_inherited_node(ipam, service, pool) {
            PoolGroup::HasItsNodes
        } else {
            PoolGroup::of(pool, requester)
        };
        groups.entry(group).or_default().push(pool);
    }
    // A copy takes from the far end of the pool. The near end has the addresses of the Services that
    // are restored after it, and each of them would take that of the next. One that its user is moving
    // to another address is not being restored.
    let is_restored = known.is_unchecked_copy()
        && requested_vips(fixed).all(|vip| service.has_in_allocation_record(vip));
    let order = match (is_restored, pools.options.order) {
        (false, order) => order,
        (true, SearchOrder::Ascending) => SearchOrder::Descending,
        (true, SearchOrder::Descending) => SearchOrder::Ascending,
    };
    let (mut incomplete, mut refused_by_nodes) = (Vec::new(), None);
    for group in groups.into_values() {
        for pool in group {
            if pool.node_pool.is_some() {
                match check_node_ports(ipam, service, pool) {
                    Ok(()) => return Ok(Allocation::on_nodes(pool)),
                    Err(refusal) => refused_by_nodes = refused_by_nodes.or(Some(refusal)),
                }
                continue;
            }
            let offer = offer_of_pool(ipam, requester, pool, fixed, order);
            if offer.unavailable.is_empty() && offer.exhausted.is_empty() {
                return Ok(offer.to_allocation(fixed));
            }
            incomplete.push(offer);
        }
        if service.family_policy == FamilyPolicy::PreferDualStack
            && let Some(offer) = best_single_family(service, &incomplete)
        {
            return Ok(offer.to_allocation(fixed));
        }
    }
    match refused_by_nodes {
        Some(refusal) if incomplete.is_empty() => Err(refusal.into()),
        _ => Err(refusal_for_offers(ipam, pools, service, &incomplete)),
    }
}

fn offer_of_pool<'a>(
    ipam: &IpamState,
    requester: Requester<'_>,
    pool: &'a Pool,
    fixed: &[AddressRequest],
    order: SearchOrder,
) -> Offer<'a> {
    let mut offer =
        Offer { pool, addresses: Vec::new(), unavailable: Vec::new(), exhausted: Vec::new() };
    for family in wanted_families(requester.service, pool) {
        if fixed.iter().any(|request| request.family() == family) {
            continue;
        }
        match pool.supply(family) {
            Supply::Nothing => offer.unavailable.push(family),
            Supply::AskDhcp => offer.addresses.push(AddressRequest::Dhcp(family)),
            Supply::Addresses(_) => match pick_address(ipam, requester, pool, family, order) {
                Some(vip) => offer.addresses.push(AddressRequest::Vip(vip)),
                None => offer.exhausted.push(family),
            },
        }
    }
    offer
}

/// Returns the first offer with the first family of the Service, else the first with the other one.
fn best_single_family<'a>(service: &Service, offers: &'a [Offer<'a>]) -> Option<&'a Offer<'a>> {
    let first = service.families.first().copied().unwrap_or(Family::V4);
    let with_first =
        offers.iter().find(|offer| offer.addresses.iter().any(|address| address.family() == first));
    with_first.or_else(|| offers.iter().find(|offer| !offer.addresses.is_empty()))
}

/// Returns the address families that the Service should have, in the order of its addresses.
pub(crate) fn wanted_families(service: &Service, pool: &Pool) -> Vec<Family> {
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
) -> Option<Vip> {
    if let Some(vip) = previously_held(ipam, requester, pool, family) {
        return Some(vip);
    }
    if let Some(vip) =
        requester.joinable.iter().find(|vip| vip.family() == family && pool.covers(**vip))
    {
        return Some(*vip);
    }
    let pick = |is_wanted: &dyn Fn(Vip) -> bool| {
        pick_new_address(ipam, requester, pool, family, order, is_wanted)
    };
    // A router may still forward to the address of a Service that has gone, so such an address comes last.
    pick(&|vip| !ipam.left_mappings.may_expose(&requester.service.key, vip))
        .or_else(|| pick(&|_| true))
}

/// Returns an address of `pool` that `is_wanted`: one to share, or a free one.
fn pick_new_address(
    ipam: &IpamState,
    requester: Requester<'_>,
    pool: &Pool,
    family: Family,
    order: SearchOrder,
    is_wanted: &dyn Fn(Vip) -> bool,
) -> Option<Vip> {
    let free = ipam.in_use.free_addresses().next_free(&pool.key, family, order, is_wanted);
    // With a sharing key, prefer a free address: no other Service there uses the ports that the next Service
    // with this key needs.
    if family == Family::V6 || (free.is_some() && sharing_key(requester.service).is_some()) {
        return free;
    }
    find_shareable_address(ipam, requester, pool, order, is_wanted).or(free)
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
    let shares = family == Family::V4 && may_share_address(ipam, requester.service);
    let of_family = requester.held.iter().copied().filter(|vip| vip.family() == family);
    of_family.filter(|vip| pool.contains(*vip)).find(|vip| {
        is_only_holder(*vip) || (shares && can_join_holders(ipam, requester, pool, *vip))
    })
}

/// The field in which a Service requests addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressField<'a> {
    Annotation,
    Spec,
    /// The annotation of MetalLB with this name.
    MetalLb(&'a str),
}

impl AddressField<'_> {
    fn name(self) -> String {
        match self {
            Self::Annotation => format!("annotation {LOADBALANCER_IPS}"),
            Self::MetalLb(name) => format!("annotation {name}"),
            Self::Spec => "spec.loadBalancerIP".to_owned(),
        }
    }
}

/// Parses the addresses that a Service requests in a field. Keeps their order and drops duplicates; a blank text has
/// none. DNS names in the annotation are left out.
pub(crate) fn parse_requested_addresses(
    service: &Service,
    text: &str,
    source: AddressField<'_>,
) -> Result<Vec<AddressRequest>, Refusal> {
    let field = source.name();
    let listed = match source {
        AddressField::Annotation => parse_address_sources(text)
            .map(|listed| listed.iter().filter_map(AddressSource::request).collect()),
        AddressField::Spec | AddressField::MetalLb(_) => parse_address_list(text),
    };
    let requests: Vec<AddressRequest> = listed.map_err(|fault| {
        let message = format!(
            "invalid {field} {text:?}: {fault}; write addresses separated by commas, or remove it"
        );
        Refusal::new(Reason::StaticInvalid, message)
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
    Err(Refusal::new(Reason::StaticInvalid, message))
}

/// Returns why none of `offers` is enough.
fn refusal_for_offers(
    ipam: &IpamState,
    pools: &Pools,
    service: &Service,
    offers: &[Offer<'_>],
) -> RefusalWithShortage {
    let Some(first) = offers.first() else { return no_pool_refusal(ipam, pools, service).into() };
    let needs_both = service.family_policy == FamilyPolicy::RequireDualStack;
    // The pools in which a freed address would help.
    let mut full: Vec<_> = offers.iter().filter(|offer| !offer.exhausted.is_empty()).collect();
    if needs_both {
        full.retain(|offer| offer.unavailable.is_empty());
    }
    let mut refusal = match full.as_slice() {
        [] if needs_both => dual_stack_missing_refusal(first.pool),
        [] => family_unavailable_refusal(first.pool, &first.unavailable),
        [only] => exhausted_refusal(only.pool, &only.exhausted, ipam),
        several => {
            let keys = short_list(several.iter().map(|offer| &offer.pool.key));
            let message = format!(
                "all pools for the Service are full ({keys}): add addresses to one, or delete a Service that uses one"
            );
            Refusal::new(Reason::Exhausted, message)
        }
    };
    let occupied = ipam.reserved.get(&Reserver::OtherHost).into_iter().flatten();
    let occupied: Vec<_> =
        occupied.filter(|vip| full.iter().any(|offer| offer.pool.contains(**vip))).collect();
    if !occupied.is_empty() {
        refusal.message =
            format!("{}. Other hosts answer for {}", refusal.message, short_list(occupied));
    }
    let is_automatic = pool_request(service).is_none() && !first.pool.is_private();
    if is_automatic && let Some(error) = possible_fault(pools, service) {
        refusal.message = format!("{}. Another pool is invalid: {error}", refusal.message);
    }
    if full.is_empty() {
        return refusal.into();
    }
    RefusalWithShortage { refusal, shortage: Some(Box::new(shortage(ipam, service, &full))) }
}

fn shortage(ipam: &IpamState, service: &Service, full: &[&Offer<'_>]) -> Shortage {
    let missing: Vec<_> = full.iter().map(|offer| (&offer.pool.key, &offer.exhausted)).collect();
    let mut shortage = Shortage {
        group: ipam.sharing_group(service),
        pools: hash64(format!("{missing:?}").as_bytes()),
        ..Shortage::default()
    };
    if shortage.group.is_some() {
        shortage.local_pods = local_pods(service);
    }
    if shortage.group.is_some() || may_share_address(ipam, service) {
        shortage.ports.clone_from(&service.ports);
    }
    shortage
}

fn no_pool_refusal(ipam: &IpamState, pools: &Pools, service: &Service) -> Refusal {
    if let Some(error) = possible_fault(pools, service) {
        return invalid_pool_refusal(error);
    }
    let namespace = &service.key.namespace;
    let config_map =
        ipam.config_map().map_or_else(|| "with the address pools".to_owned(), ToString::to_string);
    let usable = usable_names(pools, service);
    let message = if !usable.is_empty() {
        format!(
            "no pool gives the Service an address automatically: set the annotation {POOL} to a pool that it may use ({})",
            list_names(&usable)
        )
    } else if pools.has_named() {
        format!(
            "no pool admits a Service of namespace {namespace} with these labels: add one to the ConfigMap {config_map}, \
             or change the fields namespaces and services of a pool"
        )
    } else {
        format!(
            "there is no address pool for namespace {namespace}: add cidr-{namespace}, range-{namespace}, \
             cidr-global or range-global to the ConfigMap {config_map}"
        )
    };
    Refusal::new(Reason::NoPool, message + &ipam.hints.for_namespace(namespace))
}

/// Says why `pool` has no address that can be assigned, as the words after "since".
pub(crate) const fn why_unusable(pool: &Pool) -> &'static str {
    if pool.is_cut {
        "its addresses belong to named pools"
    } else {
        "addresses ending in .0 or .255 are assigned only if listed individually"
    }
}

fn family_unavailable_refusal(pool: &Pool, wanted: &[Family]) -> Refusal {
    let (key, wanted) = (&pool.key, join_families(wanted, " or "));
    let message = format!(
        "{key} has no {wanted} addresses: add some to it, or change spec.ipFamilies of the Service"
    );
    Refusal::new(Reason::FamilyUnavailable, message)
}

fn dual_stack_missing_refusal(pool: &Pool) -> Refusal {
    let key = &pool.key;
    let has = join_families(&pool.families().collect::<Vec<_>>(), " and ");
    let message = format!(
        "RequireDualStack needs IPv4 and IPv6 addresses in one pool, but {key} has {has} only: \
         add the other family to {key}, or set ipFamilyPolicy to PreferDualStack"
    );
    Refusal::new(Reason::DualStackPoolMissing, message)
}

fn exhausted_refusal(pool: &Pool, exhausted_families: &[Family], ipam: &IpamState) -> Refusal {
    let (key, free_addresses) = (&pool.key, ipam.in_use.free_addresses());
    let states: Vec<_> =
        exhausted_families.iter().filter_map(|family| free_addresses.state(key, *family)).collect();
    if states.iter().all(|state| state.size == 0) {
        let message = format!(
            "{key} has no usable address, since {}: add other addresses",
            why_unusable(pool)
        );
        return Refusal::new(Reason::Exhausted, message);
    }
    let count = |state: &PoolState| {
        format!("{} of {} {}", state.size.min(state.used), state.size, state.family)
    };
    let counts = states.iter().map(count).collect::<Vec<_>>().join(" and ");
    let reserved = states.iter().map(|state| state.reserved).fold(0, u128::saturating_add);
    let reserved_note = match reserved {
        0 => String::new(),
        reserved if ipam.reserved.contains_key(&Reserver::OtherHost) => {
            format!(", {reserved} of them by hosts")
        }
        reserved => format!(", {reserved} of them by nodes and the control plane"),
    };
    let message = format!(
        "{key} has {counts} addresses in use{reserved_note}: add addresses to it, or delete a Service that uses one"
    );
    Refusal::new(Reason::Exhausted, message)
}

fn join_families(families: &[Family], between: &str) -> String {
    families.iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
}

// Sharing of one address by several Services, if the ConfigMap or a sharing key allows it and their ports do not collide.

/// Returns the addresses of other Services with the same sharing key that the Service can have, too.
fn joinable_addresses(ipam: &IpamState, known: &KnownService) -> Vec<Vip> {
    let service = &known.service;
    let Some(group) = ipam.sharing_group(service) else { return Vec::new() };
    let mut addresses = ipam.sharing_keys.addresses(&group);
    addresses.retain(|vip| can_join_by_key(ipam, service, *vip));
    // Those that it holds come first, so that a repeated decision has the same result.
    addresses.sort_by_key(|vip| !known.held.contains(vip));
    addresses
}

fn can_join_by_key(ipam: &IpamState, service: &Service, vip: Vip) -> bool {
    let has_family = service.families.is_empty() || service.families.contains(&vip.family());
    let holders = ipam.in_use.holders(vip).filter(|holder| **holder != service.key);
    let mut others = holders.filter_map(|holder| ipam.services.get(holder)).peekable();
    has_family
        && others.peek().is_some()
        && others.all(|other| can_share_by_key(ipam, service, &other.service, vip.family()))
        && ipam.in_use.reserver(vip).is_none()
        && tenant_refusal(ipam, service, vip).is_none()
}

fn can_share_by_key(ipam: &IpamState, service: &Service, other: &Service, family: Family) -> bool {
    // A Service without ports uses the whole address.
    let ports_collide = service.ports.is_empty()
        || other.ports.is_empty()
        || other.ports.iter().any(|port| service.ports.contains(port));
    if ports_collide || are_isolated(ipam, service, other) || !ipam.is_managed(other) {
        return false;
    }
    if sharing_key(service) == sharing_key(other) {
        return local_pods(service) == local_pods(other);
    }
    // The ConfigMap may have let a Service without the key join the address.
    family == Family::V4 && may_share_address(ipam, service) && may_share_address(ipam, other)
}

/// Returns whether `service` may share an address with others. With `externalTrafficPolicy: Local` the Services
/// could need different nodes, and a Service without ports uses the whole address.
fn may_share_address(ipam: &IpamState, service: &Service) -> bool {
    let allowed = ipam
        .pools
        .as_ref()
        .is_some_and(|pools| pools.options.allows_sharing(&service.key.namespace));
    allowed && can_share(service)
}

/// Returns the first address of `pool`, in `order`, that other Services hold and `requester` can share.
fn find_shareable_address(
    ipam: &IpamState,
    requester: Requester<'_>,
    pool: &Pool,
    order: SearchOrder,
    is_wanted: &dyn Fn(Vip) -> bool,
) -> Option<Vip> {
    let Supply::Addresses(set) = pool.supply(Family::V4) else { return None };
    let ports = ipam.ports.as_ref().filter(|_| may_share_address(ipam, requester.service))?;
    let search = SharedAddressSearch { requester, pool, ports, order, is_wanted };
    // In one order with the addresses that are listed individually.
    let ranges = set.all_ranges();
    let mut ranges: Vec<_> = ranges.iter().map(|span| (*span.start(), *span.end())).collect();
    if order == SearchOrder::Descending {
        ranges.reverse();
    }
    ranges.into_iter().find_map(|(first, last)| find_shareable_in_range(ipam, &search, first, last))
}

fn find_shareable_in_range(
    ipam: &IpamState,
    search: &SharedAddressSearch<'_>,
    mut first: u128,
    mut last: u128,
) -> Option<Vip> {
    while first <= last {
        let (from, to) = (vip_from_number(Family::V4, first)?, vip_from_number(Family::V4, last)?);
        let mut held = ipam.in_use.held_in_range(from, to);
        let candidate = match search.order {
            SearchOrder::Ascending => held.next(),
            SearchOrder::Descending => held.next_back(),
        }?;
        let at = number_from_address(candidate.ip());
        let range = search.ports.used_range(at, &search.requester.service.ports);
        if range.is_none()
            && (search.is_wanted)(candidate)
            && can_join_holders(ipam, search.requester, search.pool, candidate)
        {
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
fn can_join_holders(ipam: &IpamState, requester: Requester<'_>, pool: &Pool, vip: Vip) -> bool {
    let service = requester.service;
    let can_join = |holder: &ServiceKey| {
        let Some(known) = ipam.services.get(holder) else { return false };
        let other = &known.service;
        let pool_allows = !pool.is_private() || other.key.namespace == service.key.namespace;
        let ports_differ = other.ports.iter().all(|port| !service.ports.contains(port));
        let may_share = pool_allows && !are_isolated(ipam, service, other);
        may_share && ports_differ && ipam.is_managed(other) && can_share(other)
    };
    let mut others = ipam.in_use.holders(vip).filter(|holder| **holder != service.key);
    pool.contains(vip) && ipam.in_use.reserver(vip).is_none() && others.all(can_join)
}

/// The parameters of a search for an address to share.
struct SharedAddressSearch<'a> {
    requester: Requester<'a>,
    pool: &'a Pool,
    ports: &'a PortRanges,
    order: SearchOrder,
    is_wanted: &'a dyn Fn(Vip) -> bool,
}

fn can_share(service: &Service) -> bool {
    service.traffic_policy == TrafficPolicy::Cluster && !service.ports.is_empty()
}
