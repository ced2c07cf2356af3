//! Turns address pools into keys `pool-NAME`. The names stay, because annotations of Services use them.

use super::advertisements::Advertisements;
use super::announcement::add_announcement;
use super::fields::{Fields, is_empty};
use super::messages::Messages;
use super::resources::{Resource, Resources};
use super::selectors::Selectors;
use super::yaml::Mapping;
use serde_json::Value;
use std::collections::BTreeMap;
use types::address::Family;
use types::pools::{NAMED_POOL_PREFIX, PoolEntry, parse_pool_entry};

/// An entry in the addresses of a pool.
struct Range {
    family: Family,
    first: u128,
    last: u128,
}

/// Returns the keys of all pools.
pub(super) fn convert(
    resources: &Resources,
    advertisements: &Advertisements<'_>,
    messages: &mut Messages,
) -> BTreeMap<String, String> {
    let mut data = BTreeMap::new();
    for (name, resource) in &resources.pools {
        let mut fields = resource.fields(messages);
        let mut pool = Mapping::default();
        let ranges = add_addresses(&mut pool, &mut fields);
        let is_automatic = fields.boolean("autoAssign") != Some(false);
        let allocation = fields.take("serviceAllocation");
        let allocation_fields = fields.nested("serviceAllocation", &allocation);
        add_allocation(&mut pool, is_automatic, allocation_fields, resources);
        if is_automatic && loses_its_rank(&allocation, resources) {
            fields.warn(
                "MetalLB tries a pool with serviceAllocation before those without, even if it restricts nothing; \
                 give the pool a priority to keep that",
            );
        }
        let families = ranges.iter().map(|range| range.family).collect();
        add_announcement(&mut pool, name, &families, advertisements, &mut fields);
        fields.finish();
        data.insert(format!("{NAMED_POOL_PREFIX}{name}"), pool.into_text());
    }
    data
}

/// Returns the valid entries. The check of the whole ConfigMap reports the others.
fn add_addresses(pool: &mut Mapping, fields: &mut Fields<'_>) -> Vec<Range> {
    let mut entries = fields.texts("addresses");
    let mut ranges = Vec::new();
    for entry in &mut entries {
        *entry = entry.split('-').map(str::trim).collect::<Vec<_>>().join("-");
        if let Ok(PoolEntry::Range { family, first, last }) = parse_pool_entry(entry, false) {
            ranges.push(Range { family, first, last });
        }
    }
    pool.list("addresses", &entries);
    if fields.boolean("avoidBuggyIPs") != Some(true) && ranges.iter().any(has_skipped_address) {
        fields.warn(
            "kube-vip chooses no address that ends in .0 or .255, as with avoidBuggyIPs; Services that have one keep it",
        );
    }
    if !is_ascending(&ranges, Family::V4) || !is_ascending(&ranges, Family::V6) {
        fields.warn(
            "MetalLB uses the addresses in their written order, kube-vip takes the lowest free one; \
             to keep the order, move the later ranges to a pool with a higher number in priority",
        );
    }
    ranges
}

/// Returns whether `range` has an address that ends in .0 or .255. Such an address alone is assigned.
fn has_skipped_address(range: &Range) -> bool {
    let Range { family: Family::V4, first, last } = *range else { return false };
    let next_255 = first | 0xff;
    first < last && (first.is_multiple_of(256) || next_255 <= last)
}

fn is_ascending(ranges: &[Range], family: Family) -> bool {
    ranges.iter().filter(|range| range.family == family).is_sorted_by_key(|range| range.first)
}

/// Returns whether a pool with this `serviceAllocation` no longer comes before another automatic pool.
fn loses_its_rank(allocation: &Value, resources: &Resources) -> bool {
    let is_plain = |other: &Resource| {
        other.get("serviceAllocation").is_null() && other.get("autoAssign") != &Value::Bool(false)
    };
    allocation.is_object() && is_empty(allocation) && resources.pools.values().any(is_plain)
}

/// `is_automatic` is the value of `autoAssign`.
fn add_allocation(
    pool: &mut Mapping,
    is_automatic: bool,
    mut fields: Fields<'_>,
    resources: &Resources,
) {
    let namespaces = read_namespaces(&mut fields, resources);
    // An empty list would offer the pool to every namespace.
    if !is_automatic || namespaces.is_none() {
        pool.plain("auto-assign", false);
    }
    pool.list("namespaces", &namespaces.unwrap_or_default());
    pool.list("services", &Selectors::read(&mut fields, "serviceSelectors").texts());
    pool.number("priority", fields.number("priority"));
    fields.finish();
}

/// Returns the namespaces that may use the pool; empty: all, and `None`: no known one. The provider may not read Namespaces, so selectors become names.
fn read_namespaces(fields: &mut Fields<'_>, resources: &Resources) -> Option<Vec<String>> {
    let mut names = fields.texts("namespaces");
    let selectors = Selectors::read(fields, "namespaceSelectors");
    if selectors.is_empty() {
        return Some(names);
    }
    if selectors.selects_all() {
        return Some(Vec::new());
    }
    for (name, labels) in &resources.namespaces {
        if selectors.matches(labels) && !names.contains(name) {
            names.push(name.clone());
        }
    }
    if names.is_empty() {
        fields.warn(
            "namespaceSelectors matches no Namespace of the input, so the pool gets auto-assign: false, and any Service may ask for it; \
             write namespaces: [NAME] instead",
        );
        return None;
    }
    fields.warn(
        "namespaceSelectors is replaced by the Namespaces of the input that match it; add any others to namespaces",
    );
    Some(names)
}
