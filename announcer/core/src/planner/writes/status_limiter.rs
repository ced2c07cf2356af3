//! Limits the rate of status updates. A move of a thousand Services changes a thousand annotations and no address; those
//! wait for their turn. Addresses, which clients wait for, are written at once.

use crate::planner::plan::StatusUpdate;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::kubernetes::{ResourceVersion, ServiceKey};
use types::state_machine::Time;

/// Updates per second that only change the announcing node.
const HOST_UPDATES_PER_SECOND: f64 = 50.0;
/// Pause until the limit is checked again.
const REFILL_INTERVAL: Duration = Duration::from_millis(200);
/// Lower limit of the time between the plans that follow a burst of updates, for each of them. A plan takes time for all.
const PLAN_INTERVAL_PER_UPDATE: Duration = Duration::from_micros(200);

/// Token bucket for updates that only change the announcing node.
#[derive(Debug)]
pub(crate) struct StatusLimiter {
    tokens: f64,
    refilled_at: Time,
    /// Services whose update has its token. It is planned until it is written.
    allowed: BTreeSet<ServiceKey>,
    has_waiting: bool,
    /// Time between plans for the most updates that were unwritten at a time in this burst.
    burst_interval: Duration,
}

impl Default for StatusLimiter {
    fn default() -> Self {
        Self {
            tokens: HOST_UPDATES_PER_SECOND,
            refilled_at: Time::START,
            allowed: BTreeSet::new(),
            has_waiting: false,
            burst_interval: Duration::ZERO,
        }
    }
}

impl StatusLimiter {
    /// Removes the updates that have to wait at `now`.
    pub(crate) fn limit(&mut self, updates: &mut BTreeMap<ServiceKey, StatusUpdate>, now: Time) {
        let refill = now.since(self.refilled_at).as_secs_f64() * HOST_UPDATES_PER_SECOND;
        let max_tokens = HOST_UPDATES_PER_SECOND * self.burst_interval.as_secs_f64().max(1.0);
        self.tokens = (self.tokens + refill).min(max_tokens);
        let count = u32::try_from(updates.len()).unwrap_or(u32::MAX);
        let interval = PLAN_INTERVAL_PER_UPDATE * count;
        // A few updates may be refused for ever.
        let has_ended = interval < REFILL_INTERVAL / 10;
        self.burst_interval = if has_ended { interval } else { self.burst_interval.max(interval) };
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
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.has_waiting.then(|| self.refilled_at + REFILL_INTERVAL.max(self.burst_interval))
    }

    /// Returns how long the plan after a written update should wait at least.
    pub(crate) const fn burst_interval(&self) -> Duration {
        self.burst_interval
    }
}

/// Changes of the addresses in the status of one Service that are written within [`REWRITE_PERIOD`].
const MAX_REWRITES: usize = 10;
const REWRITE_PERIOD: Duration = Duration::from_secs(10);

/// Limits how often the addresses of one Service are written. Nodes can disagree on whether a DHCP lease runs, because of their
/// clocks or their versions, and would undo each other's status as fast as the API server answers.
#[derive(Debug, Default)]
pub(crate) struct RewriteLimiter {
    /// End of the period, and the versions that were to be changed in it.
    recent: BTreeMap<ServiceKey, (Time, BTreeSet<ResourceVersion>)>,
}

impl RewriteLimiter {
    /// Removes the updates that have to wait, of the Services that `applies` to.
    pub(crate) fn limit(
        &mut self,
        updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
        applies: impl Fn(&ServiceKey) -> bool,
        now: Time,
    ) {
        self.recent.retain(|_, (until, _)| now < *until);
        updates.retain(|key, update| {
            if update.ingress.is_none() || !applies(key) {
                return true;
            }
            let (_, versions) =
                self.recent.entry(key.clone()).or_insert((now + REWRITE_PERIOD, BTreeSet::new()));
            versions.insert(update.version.clone());
            versions.len() <= MAX_REWRITES
        });
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.recent
            .values()
            .filter(|(_, writes)| writes.len() > MAX_REWRITES)
            .map(|(until, _)| *until)
            .min()
    }
}

/// Time after which the status of a refused Service is removed again.
const REMOVAL_PERIOD: Duration = Duration::from_secs(600);

/// Removes the status of a refused Service once. During a migration its owner may be the original kube-vip, which does not refuse
/// it, and writes it again.
#[derive(Debug, Default)]
pub(crate) struct RemovalLimiter {
    /// Services whose removal is planned.
    started: BTreeSet<ServiceKey>,
    /// Services whose status was removed, with the time until which it is left alone.
    removed: BTreeMap<ServiceKey, Time>,
    next_timeout: Option<Time>,
}

impl RemovalLimiter {
    /// Removes the updates that have to wait, of the `refused` Services.
    pub(crate) fn limit(
        &mut self,
        updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
        refused: &BTreeSet<ServiceKey>,
        now: Time,
    ) {
        let removes = |update: &StatusUpdate| update.ingress.is_some();
        let planned =
            updates.iter().filter(|(key, update)| removes(update) && refused.contains(key));
        let planned: BTreeSet<ServiceKey> = planned.map(|(key, _)| key.clone()).collect();
        self.removed.extend(
            self.started.difference(&planned).map(|key| (key.clone(), now + REMOVAL_PERIOD)),
        );
        self.removed.retain(|key, until| now < *until && refused.contains(key));
        let (waiting, started) =
            planned.into_iter().partition(|key| self.removed.contains_key(key));
        self.started = started;
        updates.retain(|key, _| !waiting.contains(key));
        self.next_timeout = waiting.iter().filter_map(|key| self.removed.get(key)).min().copied();
    }

    pub(crate) const fn next_timeout(&self) -> Option<Time> {
        self.next_timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hello::Epoch;
    use crate::planner::VipHost;
    use types::kubernetes::{Ingress, NodeName, ResourceVersion};

    fn at(millis: u64) -> Time {
        Time::at(Duration::from_millis(millis))
    }

    #[test]
    fn contested_status_is_rewritten_ten_times_in_ten_seconds() {
        let mut limiter = RewriteLimiter::default();
        let mut written = |version: u32, now| {
            let version = ResourceVersion(version.to_string());
            let update =
                StatusUpdate { version, ingress: Some(Vec::new()), ..StatusUpdate::default() };
            let mut updates = BTreeMap::from([(ServiceKey::new("shop", "web"), update)]);
            limiter.limit(&mut updates, |_| true, now);
            (updates.len(), limiter.next_timeout())
        };
        let end = Time::at(REWRITE_PERIOD);
        assert!((0..10).all(|version| written(version, Time::START) == (1, None)));
        assert_eq!(written(10, Time::START), (0, Some(end)));
        assert_eq!(written(10, end), (1, None));
    }

    #[test]
    fn status_restored_by_old_release_stays_for_ten_minutes() {
        let (mut limiter, key) = (RemovalLimiter::default(), ServiceKey::new("shop", "web"));
        let mut is_removed = |has_status: bool, now| {
            let removal = StatusUpdate { ingress: Some(Vec::new()), ..StatusUpdate::default() };
            let mut updates = has_status.then(|| (key.clone(), removal)).into_iter().collect();
            limiter.limit(&mut updates, &BTreeSet::from([key.clone()]), now);
            !updates.is_empty()
        };
        assert!(
            is_removed(true, at(0)) && is_removed(true, at(1)),
            "until the write has succeeded"
        );
        assert!(!is_removed(false, at(2)));
        assert!(!is_removed(true, at(3)) && !is_removed(true, at(600_001)));
        assert!(is_removed(true, at(600_002)));
    }

    #[test]
    fn ten_thousand_host_updates_take_as_few_plans_as_a_thousand() {
        let plans_and_seconds = |count: u32| {
            let update =
                |number| (ServiceKey::new("shop", format!("{number}")), StatusUpdate::default());
            let mut unwritten: BTreeMap<_, _> = (0..count).map(update).collect();
            let (mut limiter, mut now, mut plans) = (StatusLimiter::default(), Time::START, 0);
            loop {
                let mut allowed = unwritten.clone();
                limiter.limit(&mut allowed, now);
                unwritten.retain(|key, _| !allowed.contains_key(key));
                plans += 1;
                let Some(next) = limiter.next_timeout() else {
                    return (plans, now.since_start().as_secs());
                };
                now = next;
            }
        };
        let [(few, _), (many, seconds)] = [1_000, 10_000].map(plans_and_seconds);
        assert!(many <= few + 20, "{few} and {many} plans");
        assert!((198..=204).contains(&seconds), "50 a second: {seconds} s");
    }

    #[test]
    fn host_updates_are_limited_and_address_updates_are_not() {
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
