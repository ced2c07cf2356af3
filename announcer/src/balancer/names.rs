//! Addresses of the DNS names of backends and peers.

use futures::StreamExt;
use shared::resolver::{SystemResolver, resolve_with_timeout};
use shared::tasks::send_if_changed;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::watch;

/// Time from one round of lookups to the next, and the timeout of each.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(3);
/// Lookups at the same time; each takes a thread.
const MAX_LOOKUPS: usize = 16;
/// Limit of addresses of one name.
const MAX_ADDRESSES: usize = 64;

/// Addresses of each name that was looked up; none if it has never had one.
pub(super) type ResolvedNames = BTreeMap<String, BTreeSet<IpAddr>>;

/// Keeps `resolved_tx` up to date for the names in `names_rx`. A name keeps its addresses while lookups fail: the DNS server may
/// run behind this load balancer.
pub(super) async fn resolve_names(
    mut names_rx: watch::Receiver<BTreeSet<String>>,
    resolved_tx: watch::Sender<ResolvedNames>,
) {
    loop {
        let names = names_rx.borrow_and_update().clone();
        let look_up = |name: String| async move {
            let answer = resolve_with_timeout(&SystemResolver, &name, LOOKUP_INTERVAL).await;
            (name, answer)
        };
        let answers = futures::stream::iter(names).map(look_up).buffer_unordered(MAX_LOOKUPS);
        let answers: Vec<_> = answers.collect().await;
        let addresses = |(name, answer): (String, std::io::Result<Vec<IpAddr>>)| {
            let known = || resolved_tx.borrow().get(&name).cloned().unwrap_or_default();
            let addresses = answer.map_or_else(|_| known(), usable_addresses);
            (name, addresses)
        };
        let resolved: ResolvedNames = answers.into_iter().map(addresses).collect();
        let has_names = !resolved.is_empty();
        send_if_changed(&resolved_tx, resolved);
        tokio::select! {
            changed = names_rx.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(LOOKUP_INTERVAL), if has_names => {}
        }
    }
}

/// Returns the same addresses whatever the order of the answer. DNS filters answer with 0.0.0.0, which would lead to this host.
fn usable_addresses(answer: Vec<IpAddr>) -> BTreeSet<IpAddr> {
    let all: BTreeSet<_> = answer.into_iter().map(|ip| ip.to_canonical()).collect();
    all.into_iter().filter(|ip| !ip.is_unspecified()).take(MAX_ADDRESSES).collect()
}
