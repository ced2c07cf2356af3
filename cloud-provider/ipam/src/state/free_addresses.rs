//! The free addresses of each pool. They are updated with every address that is assigned or released, so that the
//! next free one is found without a search.

use crate::state::sorted_vec_set::SortedVecSet;
use rangemap::RangeInclusiveSet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use types::address::{Family, Vip};
use types::kubernetes::ServiceKey;
use types::pools::{
    AddressSet, Pools, SearchOrder, Supply, is_assigned_only_individually, number_from_address,
    vip_from_number,
};

/// Usage of one pool in one address family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolState {
    /// The ConfigMap key.
    pub key: String,
    /// The address family.
    pub family: Family,
    /// Number of assignable addresses; `u128::MAX` if there are more.
    pub size: u128,
    /// Number of addresses in use by Services, nodes and the control plane.
    pub used: u128,
    /// Number of addresses in use by nodes and the control plane.
    pub reserved: u128,
}

impl PoolState {
    /// Returns the number of free addresses.
    #[must_use]
    pub const fn free(&self) -> u128 {
        self.size.saturating_sub(self.used)
    }
}

/// The free addresses of all pools, one list for each pool and address family.
#[derive(Debug, Clone, Default)]
pub(crate) struct FreeAddresses {
    free_lists: Vec<PoolFreeList>,
    index_by_pool: BTreeMap<(String, Family), usize>,
    v4: Vec<PoolRange>,
    v6: Vec<PoolRange>,
}

/// A range of addresses that all belong to the same pools.
#[derive(Debug, Clone)]
struct PoolRange {
    first: u128,
    last: u128,
    free_lists: Vec<usize>,
}

#[derive(Debug, Clone)]
struct PoolFreeList {
    key: String,
    set: AddressSet,
    size: u128,
    used: u128,
    reserved: u128,
    /// Free addresses that are not listed individually, as ranges. Each range starts with an assignable address, so
    /// that the first one is found at once. Addresses ending in .0 or .255 can be inside a range, but are not
    /// assigned.
    ranges: RangeInclusiveSet<u128>,
    /// Free addresses that are listed individually.
    individual: BTreeSet<u128>,
}

impl FreeAddresses {
    /// Creates the lists of `pools`, with all addresses free.
    fn from_pools(pools: &Pools) -> Self {
        let mut free_addresses = Self::default();
        for pool in pools.valid() {
            for family in [Family::V4, Family::V6] {
                if let Supply::Addresses(set) = pool.supply(family) {
                    free_addresses
                        .index_by_pool
                        .insert((pool.key.clone(), family), free_addresses.free_lists.len());
                    free_addresses.free_lists.push(PoolFreeList::new(&pool.key, set));
                }
            }
        }
        free_addresses.v4 = pool_ranges(&free_addresses.free_lists, Family::V4);
        free_addresses.v6 = pool_ranges(&free_addresses.free_lists, Family::V6);
        free_addresses
    }

    /// Marks the free address `vip` as in use.
    fn mark_used(&mut self, vip: Vip) {
        self.update_pools_with(vip, PoolFreeList::mark_used);
    }

    /// Marks the address `vip`, which was in use, as free.
    fn mark_free(&mut self, vip: Vip) {
        self.update_pools_with(vip, PoolFreeList::mark_free);
    }

    /// Counts `vip` as an address of a node or the control plane, or with `belongs: false` not any more.
    fn set_reserved(&mut self, vip: Vip, is_reserved: bool) {
        self.update_pools_with(vip, |free_list, _| {
            free_list.reserved = match is_reserved {
                true => free_list.reserved.saturating_add(1),
                false => free_list.reserved.saturating_sub(1),
            };
        });
    }

    /// Returns the first free address of this pool and family in `order` that `is_wanted`. Takes O(log n) for n addresses
    /// in use and a step for each unwanted one, independent of the size of the pool.
    pub(crate) fn next_free(
        &self,
        pool: &str,
        family: Family,
        order: SearchOrder,
        is_wanted: impl Fn(Vip) -> bool,
    ) -> Option<Vip> {
        self.free_list(pool, family)?.next_free(order, is_wanted)
    }

    /// Returns the usage of a pool; `None` if it has no addresses of this family.
    pub(crate) fn state(&self, pool: &str, family: Family) -> Option<PoolState> {
        self.free_list(pool, family).map(PoolFreeList::state)
    }

    /// Returns the usage of all pools.
    pub(crate) fn states(&self) -> impl Iterator<Item = PoolState> {
        self.free_lists.iter().map(PoolFreeList::state)
    }

    /// Returns each pair of overlapping pools once, with their first common address.
    pub(crate) fn overlaps(&self) -> impl Iterator<Item = (&str, &str, Vip)> {
        let mut seen = BTreeSet::new();
        let pool_ranges = [(Family::V4, &self.v4), (Family::V6, &self.v6)];
        let of_family = pool_ranges.into_iter().flat_map(|(family, pool_ranges)| {
            pool_ranges.iter().map(move |pool_range| (family, pool_range))
        });
        let pairs = of_family.flat_map(|(family, pool_range)| {
            overlapping_pairs(&pool_range.free_lists)
                .map(move |(one, other)| (family, pool_range.first, one, other))
        });
        pairs.filter_map(move |(family, first, one, other)| {
            let keys = (&*self.free_lists.get(one)?.key, &*self.free_lists.get(other)?.key);
            let vip = vip_from_number(family, first)?;
            seen.insert((one, other)).then_some((keys.0, keys.1, vip))
        })
    }

    fn free_list(&self, pool: &str, family: Family) -> Option<&PoolFreeList> {
        self.free_lists.get(*self.index_by_pool.get(&(pool.to_owned(), family))?)
    }

    fn update_pools_with(&mut self, vip: Vip, change: impl Fn(&mut PoolFreeList, u128)) {
        let pool_ranges = match vip.family() {
            Family::V4 => &self.v4,
            Family::V6 => &self.v6,
        };
        let number = number_from_address(vip.ip());
        let at = pool_ranges.partition_point(|pool_range| pool_range.last < number);
        let Some(pool_range) = pool_ranges.get(at).filter(|pool_range| pool_range.first <= number)
        else {
            return;
        };
        for free_list in &pool_range.free_lists {
            if let Some(free_list) =
                self.free_lists.get_mut(*free_list).filter(|list| list.set.contains(vip))
            {
                change(free_list, number);
            }
        }
    }
}

impl PoolFreeList {
    fn new(key: &str, set: &AddressSet) -> Self {
        let family = set.family();
        let mut ranges = RangeInclusiveSet::new();
        for range in set.ranges() {
            let first = first_assignable(family, *range.start());
            if first <= *range.end() {
                ranges.insert(first..=*range.end());
            }
        }
        let individual = set.individual().flat_map(Clone::clone).collect();
        Self {
            key: key.to_owned(),
            set: set.clone(),
            size: set.size(),
            used: 0,
            reserved: 0,
            ranges,
            individual,
        }
    }

    fn mark_used(&mut self, number: u128) {
        self.used = self.used.saturating_add(1);
        if !self.individual.remove(&number) {
            // Remove the following .0 and .255 as well, so that the next range starts with an assignable address.
            let next_start = number
                .checked_add(1)
                .map(|following| first_assignable(self.set.family(), following));
            let last = next_start.map_or(u128::MAX, |next_start| next_start.saturating_sub(1));
            self.ranges.remove(number..=last);
        }
    }

    fn mark_free(&mut self, number: u128) {
        self.used = self.used.saturating_sub(1);
        if is_assigned_only_individually(self.set.family(), number) {
            self.individual.insert(number);
        } else {
            self.ranges.insert(number..=number);
        }
    }

    fn next_free(&self, order: SearchOrder, is_wanted: impl Fn(Vip) -> bool) -> Option<Vip> {
        let family = self.set.family();
        let wanted = |number| vip_from_number(family, number).filter(|vip| is_wanted(*vip));
        let in_ranges = self.ranges.iter().flat_map(Clone::clone);
        let mut in_ranges = in_ranges
            .filter(|number| !is_assigned_only_individually(family, *number))
            .filter_map(wanted);
        let mut individual = self.individual.iter().copied().filter_map(wanted);
        match order {
            SearchOrder::Ascending => in_ranges.next().into_iter().chain(individual.next()).min(),
            SearchOrder::Descending => {
                in_ranges.next_back().into_iter().chain(individual.next_back()).max()
            }
        }
    }

    fn state(&self) -> PoolState {
        PoolState {
            key: self.key.clone(),
            family: self.set.family(),
            size: self.size,
            used: self.used,
            reserved: self.reserved,
        }
    }
}

/// Returns the lowest assignable address from `number` on. It skips at most two addresses, .255 and .0.
fn first_assignable(family: Family, number: u128) -> u128 {
    let mut first = number;
    while is_assigned_only_individually(family, first) {
        first = first.saturating_add(1);
    }
    first
}

/// Splits the addresses of all pools of `family` into ranges, wherever a pool starts or ends.
fn pool_ranges(free_lists: &[PoolFreeList], family: Family) -> Vec<PoolRange> {
    // The first address of a range of a pool (true), or the first one behind it (false).
    let mut edges = Vec::new();
    for (index, free_list) in
        free_lists.iter().enumerate().filter(|(_, list)| list.set.family() == family)
    {
        for range in free_list.set.all_ranges().iter() {
            edges.push((*range.start(), true, index));
            if let Some(next_start) = range.end().checked_add(1) {
                edges.push((next_start, false, index));
            }
        }
    }
    edges.sort_unstable();
    let mut pool_ranges = Vec::new();
    let mut open = BTreeSet::new();
    let mut edges = edges.into_iter().peekable();
    while let Some((at, begins, index)) = edges.next() {
        if begins {
            open.insert(index)
        } else {
            open.remove(&index)
        };
        let last = match edges.peek() {
            Some((next, _, _)) if *next == at => continue,
            Some((next, _, _)) => next.saturating_sub(1),
            None => u128::MAX,
        };
        if !open.is_empty() {
            pool_ranges.push(PoolRange {
                first: at,
                last,
                free_lists: open.iter().copied().collect(),
            });
        }
    }
    pool_ranges
}

fn overlapping_pairs(free_lists: &[usize]) -> impl Iterator<Item = (usize, usize)> {
    free_lists.iter().enumerate().flat_map(|(at, one)| {
        free_lists.iter().skip(at.saturating_add(1)).map(move |other| (*one, *other))
    })
}

// The addresses in use in the whole cluster, and their holders.

/// All addresses that are held by Services or reserved, with their holders, and the free addresses of the pools.
#[derive(Debug, Clone, Default)]
pub(crate) struct AddressUsage {
    holders: BTreeMap<Vip, SortedVecSet<ServiceKey>>,
    reservers: BTreeMap<Vip, SortedVecSet<Reserver>>,
    free_addresses: FreeAddresses,
}

impl AddressUsage {
    /// Adds the Service `key` to the holders of `vip`.
    pub(crate) fn hold(&mut self, vip: Vip, key: &ServiceKey) {
        if self.is_free(vip) {
            self.free_addresses.mark_used(vip);
        }
        self.holders.entry(vip).or_default().insert(key.clone());
    }

    /// Removes the Service `key` from the holders of `vip`. Returns whether the address is free now.
    pub(crate) fn release(&mut self, vip: Vip, key: &ServiceKey) -> bool {
        remove_holder(&mut self.holders, vip, key) && self.free_if_unused(vip)
    }

    /// Adds `reserver` to the owners of the reserved address `vip`.
    pub(crate) fn reserve(&mut self, vip: Vip, reserver: &Reserver) {
        if self.is_free(vip) {
            self.free_addresses.mark_used(vip);
        }
        let reservers = self.reservers.entry(vip).or_default();
        if reservers.is_empty() {
            self.free_addresses.set_reserved(vip, true);
        }
        reservers.insert(reserver.clone());
    }

    /// Removes `reserver` from the owners of the reserved address `vip`. Returns whether the address is free now.
    pub(crate) fn unreserve(&mut self, vip: Vip, reserver: &Reserver) -> bool {
        if !remove_holder(&mut self.reservers, vip, reserver) {
            return false;
        }
        self.free_addresses.set_reserved(vip, false);
        self.free_if_unused(vip)
    }

    /// Replaces the pools and calculates their free addresses.
    pub(crate) fn set_pools(&mut self, pools: &Pools) {
        self.free_addresses = FreeAddresses::from_pools(pools);
        let unique: BTreeSet<_> = self.holders.keys().chain(self.reservers.keys()).collect();
        unique.into_iter().for_each(|vip| self.free_addresses.mark_used(*vip));
        self.reservers.keys().for_each(|vip| self.free_addresses.set_reserved(*vip, true));
    }

    /// Returns the Services that hold `vip`, ordered by key.
    pub(crate) fn holders(&self, vip: Vip) -> impl Iterator<Item = &ServiceKey> {
        self.holders.get(&vip).into_iter().flatten()
    }

    /// Returns the node or the part of the control plane that `vip` belongs to; the first if there are several.
    pub(crate) fn reserver(&self, vip: Vip) -> Option<&Reserver> {
        self.reservers(vip).next()
    }

    /// Returns all nodes and parts of the control plane that have `vip`.
    pub(crate) fn reservers(&self, vip: Vip) -> impl Iterator<Item = &Reserver> {
        self.reservers.get(&vip).into_iter().flatten()
    }

    /// Returns the addresses held by Services from `first` to `last`, both included, in order.
    pub(crate) fn held_in_range(
        &self,
        first: Vip,
        last: Vip,
    ) -> impl DoubleEndedIterator<Item = Vip> {
        let range = (first <= last).then(|| self.holders.range(first..=last));
        range.into_iter().flatten().map(|(vip, _)| *vip)
    }

    /// Returns the free addresses of the pools.
    pub(crate) const fn free_addresses(&self) -> &FreeAddresses {
        &self.free_addresses
    }

    fn is_free(&self, vip: Vip) -> bool {
        !self.holders.contains_key(&vip) && !self.reservers.contains_key(&vip)
    }

    fn free_if_unused(&mut self, vip: Vip) -> bool {
        let free = self.is_free(vip);
        if free {
            self.free_addresses.mark_free(vip);
        }
        free
    }
}

/// Removes `one` from the holders of `vip`. Returns whether it was the last one.
fn remove_holder<T: Ord>(all: &mut BTreeMap<Vip, SortedVecSet<T>>, vip: Vip, one: &T) -> bool {
    let Some(holders_of_vip) = all.get_mut(&vip) else { return false };
    holders_of_vip.remove(one);
    let is_empty = holders_of_vip.is_empty();
    if is_empty {
        all.remove(&vip);
    }
    is_empty
}

/// The owner of reserved addresses, which are not assigned to Services.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Reserver {
    /// The node with this name, from its status.
    Node(String),
    /// The API servers, from the EndpointSlice of `default/kubernetes` with this name.
    ApiServers(String),
    /// `controlPlaneEndpoint` in the ConfigMap `kube-system/kubeadm-config`.
    ControlPlaneEndpoint,
    /// The VIP of the control plane, from the annotation of its Lease.
    ControlPlaneVip,
    /// A host that has answered for a newly chosen address. Services may still request it.
    OtherHost,
}

impl Reserver {
    pub(crate) const fn is_control_plane(&self) -> bool {
        matches!(self, Self::ControlPlaneVip | Self::ControlPlaneEndpoint)
    }
}

impl fmt::Display for Reserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(name) => write!(f, "node {name}"),
            Self::ApiServers(_) => f.write_str("an API server"),
            Self::ControlPlaneEndpoint => f.write_str("the control plane (controlPlaneEndpoint)"),
            Self::ControlPlaneVip => f.write_str("the control plane (its VIP)"),
            Self::OtherHost => f.write_str("another host"),
        }
    }
}

#[cfg(test)]
mod tests;
