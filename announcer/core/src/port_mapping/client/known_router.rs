//! What is known of the router for one method, and when it is searched for again.

use crate::port_mapping::discovery::{Router, Server};
use std::net::Ipv4Addr;
use std::time::Duration;
use types::backoff::Backoff;
use types::state_machine::Time;

/// Interval of the searches that show a restart, another router or another external address.
const CHECK_INTERVAL: Duration = Duration::from_secs(120);
/// Pause after a search without a result. The first is longer than the searches of the other methods take.
const SEARCH_RETRY: Backoff =
    Backoff { first: Duration::from_secs(10), max: Duration::from_secs(60) };
/// Keeps a hundred refused ports from causing a hundred searches.
const MIN_SEARCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct KnownRouter {
    /// The router that was found last, and when.
    last: Option<(Router, Time)>,
    failed_searches: u32,
    pub(super) search_at: Time,
    pub(super) external_address: Option<Ipv4Addr>,
    told_no_address: bool,
}

impl KnownRouter {
    pub(super) fn last_server(&self) -> Option<&Server> {
        self.last.as_ref().map(|(router, _)| &router.server)
    }

    /// Returns the server if the last search has found it.
    pub(super) fn server(&self) -> Option<&Server> {
        self.last_server().filter(|_| self.failed_searches == 0)
    }

    /// Takes the result of a search. Returns `true` if the router may have lost mappings.
    pub(super) fn record_search_result(&mut self, found: Option<Router>, now: Time) -> bool {
        let Some(router) = found else {
            self.search_at = now + SEARCH_RETRY.delay(self.failed_searches);
            self.failed_searches = self.failed_searches.saturating_add(1);
            return false;
        };
        let was_away = std::mem::take(&mut self.failed_searches) > 0;
        let has_lost_state = self
            .last
            .as_ref()
            .is_some_and(|(last, at)| router.has_lost_state(last, now.since(*at)));
        self.set_external_address(router.external_address);
        (self.last, self.search_at) = (Some((router, now)), now + CHECK_INTERVAL);
        was_away || has_lost_state
    }

    /// Keeps the known address through errors, and through one answer without an address, as during a reconnect.
    pub(super) fn set_external_address(&mut self, reported: Option<Ipv4Addr>) {
        let Some(reported) = reported else { return };
        let is_repeated = std::mem::replace(&mut self.told_no_address, reported.is_unspecified());
        if !reported.is_unspecified() || is_repeated || self.external_address.is_none() {
            self.external_address = Some(reported);
        }
    }

    /// Takes note of a failed call: a router that has restarted may listen elsewhere.
    pub(super) fn schedule_early_search(&mut self) {
        if let Some((_, found_at)) = self.last
            && self.failed_searches == 0
        {
            self.search_at = self.search_at.min(found_at + MIN_SEARCH_INTERVAL);
        }
    }
}
