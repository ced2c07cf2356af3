//! Adj-RIB-Out (RFC 4271 section 3.2): the routes that were advertised to a peer, and the next changes to send.
//!
//! There is no queue of messages. Whenever the peer can receive more, the next batch is computed from the difference
//! between advertised and desired routes; so a slow peer never gets outdated routes. Without changes, nothing is
//! compared.

use crate::bgp::fsm::DesiredRoutes;
use crate::bgp::message::{Negotiated, RefreshSubtype, RouteRefresh};
use crate::bgp::open::Capability;
use crate::bgp::routes::{Routes, family_of};
use crate::bgp::update::encode::{LocalAddresses, NotAdvertisedReason, encode_updates, end_of_rib};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::Family;
use types::bgp::Attributes;
use types::state_machine::Time;

/// Maximum number of changes in one batch: about 100 KiB if they share attributes.
const MAX_CHANGES_PER_BATCH: usize = 16_384;

/// Routes advertised in one session.
#[derive(Debug)]
pub(super) struct AdjRibOut {
    negotiated: Negotiated,
    local: LocalAddresses,
    routes: BTreeMap<IpNet, RibEntry>,
    /// Routes that cannot be advertised to this peer.
    not_advertised: BTreeMap<IpNet, NotAdvertisedReason>,
    /// Whether advertised and desired routes may differ.
    changed: bool,
    /// Families for which End-of-RIB was not sent yet.
    end_of_rib_pending: BTreeSet<Family>,
    refreshes: RouteRefreshQueue,
}

/// Advertised route.
#[derive(Debug)]
struct RibEntry {
    attributes: Arc<Attributes>,
    /// The peer has requested this route again.
    resend: bool,
}

/// Batch of messages.
#[derive(Debug, Default)]
pub(super) struct MessageBatch {
    /// Encoded messages.
    pub(super) octets: Vec<u8>,
    /// Number of UPDATE messages.
    pub(super) updates: u64,
    /// Number of ROUTE-REFRESH messages.
    pub(super) refreshes: u64,
}

impl MessageBatch {
    fn push_update(&mut self, message: &[u8]) {
        self.octets.extend(message);
        self.updates += 1;
    }
}

impl AdjRibOut {
    /// Creates an empty Adj-RIB-Out for a new session.
    pub(super) fn new(negotiated: Negotiated, local: LocalAddresses) -> Self {
        Self {
            local,
            routes: BTreeMap::new(),
            not_advertised: BTreeMap::new(),
            changed: true,
            end_of_rib_pending: negotiated.families.clone(),
            refreshes: RouteRefreshQueue::default(),
            negotiated,
        }
    }

    /// Notes that the desired routes may have changed.
    pub(super) const fn mark_changed(&mut self) {
        self.changed = true;
    }

    /// Schedules a repetition of all routes of `family`, on request of the peer.
    pub(super) fn request_refresh(&mut self, family: Family) {
        if self.negotiated.families.contains(&family) {
            self.refreshes.request(family);
        }
    }

    /// Returns the next batch; it is empty if the peer has all `desired` routes.
    pub(super) fn next_batch(&mut self, now: Time, desired: &DesiredRoutes) -> MessageBatch {
        let mut batch = MessageBatch::default();
        self.begin_refresh(now, &mut batch);
        if self.changed {
            self.add_changes(&desired.routes, &mut batch);
        }
        if !self.changed {
            if desired.complete {
                let families = std::mem::take(&mut self.end_of_rib_pending);
                families.into_iter().for_each(|family| batch.push_update(&end_of_rib(family)));
            }
            self.end_refresh(&mut batch);
        }
        batch
    }

    /// Returns the time at which a route refresh can begin.
    pub(super) fn next_refresh(&self) -> Option<Time> {
        self.refreshes.next_refresh(self.can_refresh())
    }

    /// Returns whether End-of-RIB was sent for each family.
    pub(super) fn is_end_of_rib_sent(&self) -> bool {
        self.end_of_rib_pending.is_empty()
    }

    /// Returns the routes that the peer has.
    pub(super) fn routes(&self) -> impl Iterator<Item = (IpNet, &Attributes)> {
        let has = |prefix: &IpNet| !self.not_advertised.contains_key(prefix);
        let advertised = self.routes.iter().filter(move |(prefix, _)| has(prefix));
        advertised.map(|(prefix, route)| (*prefix, &*route.attributes))
    }

    /// Number of prefixes that the peer has.
    pub(super) fn count(&self) -> usize {
        self.routes.len().saturating_sub(self.not_advertised.len())
    }

    /// Routes that cannot be advertised to the peer, with the reason.
    pub(super) const fn not_advertised(&self) -> &BTreeMap<IpNet, NotAdvertisedReason> {
        &self.not_advertised
    }

    /// Adds the next changes to `batch`. Advertisements come first, so that a route that replaces others is there
    /// before they are withdrawn.
    fn add_changes(&mut self, desired: &Routes, batch: &mut MessageBatch) {
        let different = || differences(&self.routes, desired);
        let announced = different().filter(|(_, attributes)| attributes.is_some());
        let withdrawn = different().filter(|(_, attributes)| attributes.is_none());
        let changes: Vec<_> = announced.chain(withdrawn).take(MAX_CHANGES_PER_BATCH).collect();
        self.changed = changes.len() == MAX_CHANGES_PER_BATCH;
        let each = changes.iter().map(|(prefix, attributes)| (prefix, attributes.map(Arc::as_ref)));
        let updates = encode_updates(each, &self.negotiated, &self.local);
        updates.messages.iter().for_each(|message| batch.push_update(message));
        self.record_sent(changes);
        self.not_advertised.extend(updates.not_advertised);
    }

    fn record_sent(&mut self, changes: Vec<(IpNet, Option<&Arc<Attributes>>)>) {
        for (prefix, attributes) in changes {
            self.not_advertised.remove(&prefix);
            match attributes {
                Some(attributes) => {
                    let route = RibEntry { attributes: Arc::clone(attributes), resend: false };
                    self.routes.insert(prefix, route);
                }
                None => drop(self.routes.remove(&prefix)),
            }
        }
    }
}

/// Returns the prefixes to be advertised, with their attributes, and those to be withdrawn. Both maps are iterated
/// once, in parallel.
fn differences<'a>(
    advertised: &BTreeMap<IpNet, RibEntry>,
    desired: &'a Routes,
) -> impl Iterator<Item = (IpNet, Option<&'a Arc<Attributes>>)> {
    let (mut advertised, mut desired) = (advertised.iter().peekable(), desired.iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let next_desired = desired.peek().map(|(prefix, _)| **prefix);
            if let Some((withdrawn, _)) =
                advertised.next_if(|(prefix, _)| next_desired.is_none_or(|next| **prefix < next))
            {
                return Some((*withdrawn, None));
            }
            let (prefix, attributes) = desired.next()?;
            let current = advertised.next_if(|(current, _)| *current == prefix);
            if current.is_none_or(|(_, route)| route.resend || route.attributes != *attributes) {
                return Some((*prefix, Some(attributes)));
            }
        }
    })
}

/// Minimum interval between two refreshes, so that a peer cannot keep this node busy with requests.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Pending and active route refreshes: all routes of a family are sent again on request (RFC 2918), with markers for begin
/// and end (RFC 7313).
#[derive(Debug, Default)]
pub(crate) struct RouteRefreshQueue {
    /// Families requested since the last refresh began.
    requested: BTreeSet<Family>,
    /// Families that are being sent, to a peer that expects a marker at the end.
    active: BTreeSet<Family>,
    /// Time at which the next refresh may begin.
    next_allowed: Time,
}

impl RouteRefreshQueue {
    fn request(&mut self, family: Family) {
        self.requested.insert(family);
    }

    /// Returns the time at which the next refresh begins; `is_allowed`: whether it may begin now.
    fn next_refresh(&self, is_allowed: bool) -> Option<Time> {
        (is_allowed && !self.requested.is_empty()).then_some(self.next_allowed)
    }
}

impl AdjRibOut {
    fn is_enhanced(&self) -> bool {
        self.negotiated.capabilities.contains(&Capability::EnhancedRouteRefresh)
    }

    /// Refreshes with markers must not overlap, and must not begin before End-of-RIB was sent (RFC 7313 section 4).
    fn can_refresh(&self) -> bool {
        self.refreshes.active.is_empty()
            && (self.end_of_rib_pending.is_empty() || !self.is_enhanced())
    }

    fn begin_refresh(&mut self, now: Time, batch: &mut MessageBatch) {
        if self.next_refresh().is_none_or(|next_refresh| now < next_refresh) {
            return;
        }
        let families = std::mem::take(&mut self.refreshes.requested);
        self.refreshes.next_allowed = now + MIN_REFRESH_INTERVAL;
        self.changed = true;
        for (prefix, route) in &mut self.routes {
            route.resend |= families.contains(&family_of(prefix));
        }
        if self.is_enhanced() {
            families.iter().for_each(|family| batch.push_marker(*family, RefreshSubtype::Begin));
            self.refreshes.active = families;
        }
    }

    /// Called when all routes have been sent.
    fn end_refresh(&mut self, batch: &mut MessageBatch) {
        let families = std::mem::take(&mut self.refreshes.active);
        families.into_iter().for_each(|family| batch.push_marker(family, RefreshSubtype::End));
    }
}

impl MessageBatch {
    fn push_marker(&mut self, family: Family, refresh: RefreshSubtype) {
        self.octets.extend(RouteRefresh { family, subtype: refresh }.encode());
        self.refreshes += 1;
    }
}

#[cfg(test)]
mod tests;
