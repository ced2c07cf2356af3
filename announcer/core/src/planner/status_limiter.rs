//! Limits the rate of status updates. A move of a thousand Services changes a thousand annotations and no address; those
//! wait for their turn. Addresses, which clients wait for, are written at once.

use crate::planner::StatusUpdate;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::kubernetes::ServiceKey;
use types::state_machine::Time;

/// Updates per second that only change the announcing node.
const HOST_UPDATES_PER_SECOND: f64 = 50.0;
/// Pause until the limit is checked again.
const REFILL_INTERVAL: Duration = Duration::from_millis(200);

/// Token bucket for updates that only change the announcing node.
#[derive(Debug)]
pub(super) struct StatusLimiter {
    tokens: f64,
    refilled_at: Time,
    /// Services whose update has its token. It is planned until it is written.
    allowed: BTreeSet<ServiceKey>,
    has_waiting: bool,
}

impl Default for StatusLimiter {
    fn default() -> Self {
        Self {
            tokens: HOST_UPDATES_PER_SECOND,
            refilled_at: Time::START,
            allowed: BTreeSet::new(),
            has_waiting: false,
        }
    }
}

impl StatusLimiter {
    /// Removes the updates that have to wait at `now`.
    pub(super) fn limit(&mut self, updates: &mut BTreeMap<ServiceKey, StatusUpdate>, now: Time) {
        let refill = now.since(self.refilled_at).as_secs_f64() * HOST_UPDATES_PER_SECOND;
        self.tokens = (self.tokens + refill).min(HOST_UPDATES_PER_SECOND);
        self.refilled_at = now;
        self.has_waiting = false;
        self.allowed.retain(|key| updates.contains_key(key));
        updates.retain(|key, update| update.ingress.is_some() || self.take_token(key));
    }

    fn take_token(&mut self, key: &ServiceKey) -> bool {
        if self.allowed.contains(key) {
            return true;
        }
        let allowed = self.tokens >= 1.0;
        if allowed {
            self.tokens -= 1.0;
            self.allowed.insert(key.clone());
        }
        self.has_waiting |= !allowed;
        allowed
    }

    /// Returns when more updates are allowed; `None` if none has to wait.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.has_waiting.then(|| self.refilled_at + REFILL_INTERVAL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::VipHost;
    use types::hello_message::Epoch;
    use types::kubernetes::{Ingress, NodeName, ResourceVersion};

    fn at(millis: u64) -> Time {
        Time::at(Duration::from_millis(millis))
    }

    #[test]
    fn updates_of_the_node_alone_are_limited_and_addresses_are_not() {
        let vip_host = Some(VipHost { node: NodeName("n1".to_owned()), epoch: Epoch(2) });
        let update = StatusUpdate {
            version: ResourceVersion::default(),
            ingress: None,
            vip_host,
            ..StatusUpdate::default()
        };
        let moved: BTreeMap<_, _> = (0..1_000)
            .map(|number| (ServiceKey::new("shop", format!("web-{number:03}")), update.clone()))
            .collect();
        let mut limiter = StatusLimiter::default();
        let mut allowed = |mut updates: BTreeMap<_, _>, now| {
            limiter.limit(&mut updates, now);
            (updates.len(), limiter.next_timeout())
        };
        assert_eq!(allowed(moved.clone(), at(0)), (50, Some(at(200))));
        let again = allowed(moved.clone(), at(1));
        assert_eq!(again, (50, Some(at(201))), "the same, until they are written");
        assert_eq!(allowed(moved.clone(), at(1_001)), (100, Some(at(1_201))));
        let ingress = Ingress { ip: "2001:db8::1".parse().unwrap(), is_vip: true, ports: vec![] };
        let placed = moved.into_iter().map(|(key, update)| {
            (key, StatusUpdate { ingress: Some(vec![ingress.clone()]), ..update })
        });
        assert_eq!(allowed(placed.collect(), at(1_001)), (1_000, None));
    }
}
