//! The valid pools of a ConfigMap as the provider understands them, for the output of `check`.

use super::nodes::NodeList;
use ipam::report::announcing_nodes::AnnouncingNodes;
use serde::Serialize;
use shared::cli::format_table;
use types::address::Family;
use types::pools::{NODES, Pool, PoolAnnouncement, Pools, Supply, vip_from_number};

/// A valid pool. The JSON form is documented in docs/reference/json.md.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ParsedPool {
    /// The ConfigMap key.
    pub(super) pool: String,
    addresses: Vec<String>,
    auto_assign: bool,
    namespaces: Vec<String>,
    services: Vec<String>,
    priority: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    announcement: Option<String>,
    /// The nodes that may announce it; `None` if the nodes were not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<NodeList>,
    /// Those of them that come first; `None` also if the pool prefers none.
    #[serde(skip_serializing_if = "Option::is_none")]
    preferred_nodes: Option<NodeList>,
}

/// Returns the valid pools, ordered by key.
pub(super) fn parse_pools(pools: &Pools, nodes: Option<&AnnouncingNodes<'_>>) -> Vec<ParsedPool> {
    let by_settings = PoolAnnouncement::default();
    let mut parsed = Vec::new();
    for pool in pools.valid() {
        let announcement = pool.announcement.as_ref().unwrap_or(&by_settings);
        let announcing = nodes.map(|nodes| match &pool.node_pool {
            Some(node_pool) => nodes.of_node_pool(node_pool),
            None => nodes.of_pool(pool),
        });
        let mut preferred = None;
        if let Some((nodes, announcing)) = nodes.zip(announcing.as_ref())
            && !announcement.preferred_nodes.is_empty()
        {
            preferred = Some(&nodes.selected(&announcement.preferred_nodes) & announcing);
        }
        parsed.push(ParsedPool {
            pool: pool.key.clone(),
            addresses: match &pool.node_pool {
                Some(_) => vec![NODES.to_owned()],
                None => pool.families().flat_map(|family| ranges(pool, family)).collect(),
            },
            auto_assign: pool.rules.auto_assign && pools.shadowed_by(&pool.key).is_none(),
            namespaces: namespaces(pool),
            services: pool.rules.services.iter().map(ToString::to_string).collect(),
            priority: pool.rules.priority,
            announcement: pool.announcement.as_ref().map(PoolAnnouncement::describe),
            nodes: announcing.as_ref().map(NodeList::new),
            preferred_nodes: preferred.as_ref().map(NodeList::new),
        });
    }
    parsed
}

fn namespaces(pool: &Pool) -> Vec<String> {
    if pool.is_private()
        && let Some((_, namespace)) = pool.key.split_once('-')
    {
        return vec![namespace.to_owned()];
    }
    pool.rules.namespaces.iter().cloned().collect()
}

/// Returns ranges instead of the entries as written, because they show what named pools have cut out.
fn ranges(pool: &Pool, family: Family) -> Vec<String> {
    let all_ranges = match pool.supply(family) {
        Supply::Nothing => return Vec::new(),
        Supply::AskDhcp => return vec![format!("DHCP ({family})")],
        Supply::Addresses(set) => set.all_ranges(),
    };
    let mut texts = Vec::new();
    for range in all_ranges.iter() {
        let Some(first) = vip_from_number(family, *range.start()) else { continue };
        let Some(last) = vip_from_number(family, *range.end()) else { continue };
        if first == last {
            texts.push(first.to_string());
        } else {
            texts.push(format!("{first}-{last}"));
        }
    }
    texts
}

pub(super) fn pool_table(pools: &[ParsedPool]) -> String {
    let rows: Vec<_> = pools.iter().map(pool_row).collect();
    format_table(["POOL", "AUTO-ASSIGN", "PRIORITY", "NAMESPACES", "SERVICES", "ADDRESSES"], &rows)
}

/// Returns the table of the pools with announcement fields, if there are any.
pub(super) fn announcement_table(pools: &[ParsedPool]) -> Option<String> {
    let rows: Vec<_> = pools
        .iter()
        .filter_map(|pool| Some([pool.pool.clone(), pool.announcement.clone()?]))
        .collect();
    if rows.is_empty() {
        return None;
    }
    Some(format_table(["POOL", "ANNOUNCEMENT"], &rows))
}

/// Returns the table of the nodes that may announce each pool, if the nodes were read.
pub(super) fn node_table(pools: &[ParsedPool]) -> Option<String> {
    let mut rows = Vec::new();
    for pool in pools {
        let preferred = pool.preferred_nodes.as_ref().map(NodeList::cell).unwrap_or_default();
        rows.push([pool.pool.clone(), pool.nodes.as_ref()?.cell(), preferred]);
    }
    let has_preferred = pools.iter().any(|pool| pool.preferred_nodes.is_some());
    let last_column = if has_preferred { "PREFERRED" } else { "" };
    Some(format_table(["POOL", "NODES", last_column], &rows))
}

fn pool_row(pool: &ParsedPool) -> [String; 6] {
    [
        pool.pool.clone(),
        pool.auto_assign.to_string(),
        pool.priority.map_or_else(|| "-".to_owned(), |priority| priority.to_string()),
        join_or(&pool.namespaces, ",", "(all)"),
        join_or(&pool.services, " or ", "(all)"),
        join_or(&pool.addresses, ",", "(none)"),
    ]
}

fn join_or(items: &[String], separator: &str, if_empty: &str) -> String {
    if items.is_empty() { if_empty.to_owned() } else { items.join(separator) }
}
