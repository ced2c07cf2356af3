//! Turns address pools into keys `pool-NAME`. The names stay, because annotations of Services use them.

use super::advertisements::Advertisements;
use super::announcement::add_announcement;
use super::fields::Fields;
use super::messages::Messages;
use super::resources::Resources;
use super::selectors::Selectors;
use super::yaml::Mapping;
use std::collections::BTreeMap;
use types::address::Family;
use types::pools::{NAMED_POOL_PREFIX, PoolEntry, parse_pool_entry};

/// Returns the keys of all pools.
pub(super) fn convert(
    resources: &Resources,
    advertisements: &Advertisements,
    messages: &mut Messages,
) -> BTreeMap<String, String> {
    let mut data = BTreeMap::new();
    for (name, resource) in &resources.pools {
        let mut fields = resource.fields(messages);
        let mut pool = Mapping::default();
        add_addresses(&mut pool, &mut fields);
        let allocation = fields.take("serviceAllocation");
        add_allocation(&mut pool, fields.nested("serviceAllocation", &allocation), resources);
        add_announcement(&mut pool, name, advertisements, &mut fields);
        fields.finish();
        data.insert(format!("{NAMED_POOL_PREFIX}{name}"), pool.into_text());
    }
    data
}

fn add_addresses(pool: &mut Mapping, fields: &mut Fields<'_>) {
    let mut entries = fields.texts("addresses");
    for entry in &mut entries {
        *entry = entry.split('-').map(str::trim).collect::<Vec<_>>().join("-");
    }
    pool.list("addresses", &entries);
    if fields.boolean("autoAssign") == Some(false) {
        pool.plain("auto-assign", false);
    }
    if fields.boolean("avoidBuggyIPs") != Some(true)
        && entries.iter().any(|entry| has_skipped_address(entry))
    {
        fields.warn(
            "kube-vip chooses no address that ends in .0 or .255, as with avoidBuggyIPs; Services that have one keep it",
        );
    }
}

/// Returns whether `entry` is a range with an address that ends in .0 or .255. Such an address alone is assigned.
fn has_skipped_address(entry: &str) -> bool {
    let Ok(PoolEntry::Range { family: Family::V4, first, last }) = parse_pool_entry(entry, false)
    else {
        return false;
    };
    let next_255 = first | 0xff;
    first < last && (first.is_multiple_of(256) || next_255 <= last)
}

fn add_allocation(pool: &mut Mapping, mut fields: Fields<'_>, resources: &Resources) {
    pool.list("namespaces", &read_namespaces(&mut fields, resources));
    pool.list("services", &Selectors::read(&mut fields, "serviceSelectors").texts());
    pool.number("priority", fields.number("priority"));
    fields.finish();
}

/// Returns the namespaces that may use the pool; empty: all. The provider may not read Namespaces, so selectors become names.
fn read_namespaces(fields: &mut Fields<'_>, resources: &Resources) -> Vec<String> {
    let mut names = fields.texts("namespaces");
    let selectors = Selectors::read(fields, "namespaceSelectors");
    if selectors.is_empty() {
        return names;
    }
    if selectors.selects_all() {
        return Vec::new();
    }
    for (name, labels) in &resources.namespaces {
        if selectors.matches(labels) && !names.contains(name) {
            names.push(name.clone());
        }
    }
    if names.is_empty() {
        fields.warn(
            "namespaceSelectors matches no Namespace of the input, so the pool is open to all; add namespaces: [NAME] to restrict it",
        );
    } else {
        fields.warn(
            "namespaceSelectors is replaced by the Namespaces of the input that match it; add any others to namespaces",
        );
    }
    names
}
