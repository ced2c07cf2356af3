//! Decides when a warning about a Service is reported: when it begins, but only after ten seconds if it is usual for a moment,
//! and again on request.

use crate::model::problems::{ServiceWarning, ServiceWarnings, Warnings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::ServiceKey;
use types::state_machine::Time;

/// Time for which a Service may wait for its address, its pods or an owner without a warning.
pub const WARNING_DELAY: Duration = Duration::from_secs(10);

/// Warnings that were not reported yet.
#[derive(Debug, Default)]
pub struct WarningSchedule {
    current: Arc<Warnings>,
    due_at: BTreeMap<(ServiceKey, ServiceWarning), Time>,
    /// The same in the order of time.
    queue: BTreeSet<(Time, ServiceKey, ServiceWarning)>,
}

/// A warning to report now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DueWarning {
    /// Its Service.
    pub service: ServiceKey,
    /// UID of the Service.
    pub uid: String,
    /// The warning.
    pub warning: ServiceWarning,
}

impl WarningSchedule {
    /// Replaces all warnings by those of a plan.
    pub fn update(&mut self, now: Time, warnings: Arc<Warnings>) {
        if Arc::ptr_eq(&self.current, &warnings) {
            return;
        }
        let before = std::mem::replace(&mut self.current, warnings);
        for (service, warning) in difference(&before, &self.current) {
            if let Some(due_at) = self.due_at.remove(&(service.clone(), warning.clone())) {
                self.queue.remove(&(due_at, service.clone(), warning.clone()));
            }
        }
        for (service, warning) in difference(&self.current, &before) {
            let due_at = if warning.is_delayed() { now + WARNING_DELAY } else { now };
            self.due_at.insert((service.clone(), warning.clone()), due_at);
            self.queue.insert((due_at, service.clone(), warning.clone()));
        }
    }

    /// Makes all warnings due again at `now`. Those that have not been reported yet keep their time.
    pub fn repeat_all(&mut self, now: Time) {
        for (service, of_service) in self.current.iter() {
            for warning in &of_service.warnings {
                let due_at = *self.due_at.entry((service.clone(), warning.clone())).or_insert(now);
                self.queue.insert((due_at, service.clone(), warning.clone()));
            }
        }
    }

    /// Returns when the next warning is due.
    #[must_use]
    pub fn next_due(&self) -> Option<Time> {
        self.queue.first().map(|(due_at, ..)| *due_at)
    }

    /// Removes the next warning that is due at `now`.
    pub fn pop_due(&mut self, now: Time) -> Option<DueWarning> {
        self.next_due().filter(|due_at| *due_at <= now)?;
        let (_, service, warning) = self.queue.pop_first()?;
        self.due_at.remove(&(service.clone(), warning.clone()));
        Some(DueWarning { uid: self.current.get(&service)?.uid.clone(), service, warning })
    }
}

/// Returns the warnings of `one` that `other` does not have for the same Service.
fn difference<'a>(
    one: &'a Warnings,
    other: &'a Warnings,
) -> impl Iterator<Item = (&'a ServiceKey, &'a ServiceWarning)> {
    let mut others = other.iter().peekable();
    one.iter().flat_map(move |(key, ours)| {
        while others.next_if(|(other, _)| *other < key).is_some() {}
        let theirs = others.next_if(|(other, _)| *other == key).map(|(_, theirs)| theirs);
        let is_known = move |warning| {
            theirs.is_some_and(|known: &Arc<ServiceWarnings>| {
                Arc::ptr_eq(known, ours)
                    || known.uid == ours.uid && known.warnings.contains(warning)
            })
        };
        ours.warnings
            .iter()
            .filter(move |warning| !is_known(warning))
            .map(move |warning| (key, warning))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITING: ServiceWarning =
        ServiceWarning::NoEndpoints(types::kubernetes::TrafficPolicy::Cluster);

    fn ignored(detail: &str) -> ServiceWarning {
        ServiceWarning::lease_name_ignored(detail)
    }

    /// Returns what is reported `seconds` after the start, when the Service with this UID has `warnings`.
    fn reported(
        schedule: &mut WarningSchedule,
        seconds: u64,
        uid: &str,
        warnings: &[ServiceWarning],
    ) -> Vec<ServiceWarning> {
        let now = Time::at(Duration::from_secs(seconds));
        let of_service = ServiceWarnings { uid: uid.to_owned(), warnings: warnings.to_vec() };
        schedule
            .update(now, Arc::new([(ServiceKey::new("shop", "web"), Arc::new(of_service))].into()));
        std::iter::from_fn(|| schedule.pop_due(now)).map(|due| due.warning).collect()
    }

    #[test]
    fn warning_is_reported_once_and_transient_one_is_delayed() {
        let (schedule, all) =
            (&mut WarningSchedule::default(), [ignored("a"), ignored("b"), WAITING]);
        assert_eq!(reported(schedule, 0, "1", &all), [ignored("a"), ignored("b")]);
        assert_eq!(reported(schedule, 9, "1", &all[1..]), []);
        assert_eq!(reported(schedule, 10, "1", &all[1..]), [WAITING]);
        assert_eq!(reported(schedule, 99, "1", &all), [ignored("a")]);
        assert_eq!(schedule.next_due(), None);
    }

    #[test]
    fn repeat_has_the_warnings_that_are_still_true_and_hurries_no_new_one() {
        let schedule = &mut WarningSchedule::default();
        assert_eq!(reported(schedule, 0, "1", &[ignored("a"), ignored("b")]).len(), 2);
        assert_eq!(reported(schedule, 1_799, "1", &[ignored("b"), WAITING]), []);
        schedule.repeat_all(Time::at(Duration::from_secs(1_800)));
        assert_eq!(reported(schedule, 1_800, "1", &[ignored("b"), WAITING]), [ignored("b")]);
        assert_eq!(reported(schedule, 1_809, "1", &[ignored("b"), WAITING]), [WAITING]);
    }

    #[test]
    fn delay_restarts_after_pause_and_for_recreated_service() {
        let schedule = &mut WarningSchedule::default();
        for (seconds, uid, warnings) in
            [(0, "1", &[WAITING][..]), (5, "1", &[]), (6, "1", &[WAITING]), (15, "2", &[WAITING])]
        {
            assert_eq!(reported(schedule, seconds, uid, warnings), []);
        }
        assert_eq!(reported(schedule, 24, "2", &[WAITING]), []);
        assert_eq!(reported(schedule, 25, "2", &[WAITING]), [WAITING]);
    }
}
