//! Decides when the tables of one interface are renewed, and when those that the kernel has refused are tried again.

use announcer_core::wire::nftables::TableFamily;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use types::backoff::Backoff;

/// Pauses after the second refusal and later ones. Each attempt may have the kernel start `modprobe`.
const RETRY_PAUSES: Backoff =
    Backoff { first: Duration::from_secs(2), max: Duration::from_secs(30) };
/// Time without a refusal after which the pauses begin anew. Not at the first success: the rules that a feature falls back to may be
/// accepted, and lead it to the refused ones again.
const CALM_TIME: Duration = Duration::from_secs(60);

/// Returns the time that a table always has left, which a restart of the process may take. So it is renewed after a third of `lifetime`.
pub(super) fn least_remaining(lifetime: Duration) -> Duration {
    lifetime.saturating_sub(lifetime / 3)
}

/// What a table needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    /// The rules are new.
    Change,
    Renew,
    /// The kernel does not have it.
    Install,
}

#[derive(Debug)]
enum TableState {
    /// With the time at which its first element expires.
    Installed(Option<Instant>),
    /// With the error.
    Refused(String),
}

/// The tables that are wanted.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    tables: BTreeMap<TableFamily, TableState>,
    /// Time of the last refusal, and the number of those before it.
    refusals: Option<(Instant, u32)>,
}

impl Schedule {
    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Returns the error of the first table that is refused.
    pub(super) fn error(&self) -> Option<&str> {
        self.tables.values().find_map(|state| match state {
            TableState::Refused(error) => Some(error.as_str()),
            TableState::Installed(_) => None,
        })
    }

    pub(super) fn is_refused(&self, family: TableFamily) -> bool {
        matches!(self.tables.get(&family), Some(TableState::Refused(_)))
    }

    /// Returns what a check has to do. `lifetime` is what a renewal would give.
    pub(super) fn due_work(
        &self,
        now: Instant,
        lifetime: Option<Duration>,
        is_intact: impl Fn(TableFamily) -> bool,
    ) -> BTreeMap<TableFamily, Work> {
        let needed_until = lifetime.map(|lifetime| now + least_remaining(lifetime));
        let mut due = BTreeMap::new();
        for (family, state) in &self.tables {
            let work = match state {
                TableState::Refused(_) if self.is_retry_due(now) => Work::Install,
                TableState::Installed(_) if !is_intact(*family) => Work::Install,
                TableState::Installed(expires_at) if *expires_at < needed_until => Work::Renew,
                TableState::Refused(_) | TableState::Installed(_) => continue,
            };
            due.insert(*family, work);
        }
        due
    }

    /// The first retry is made at the next check.
    fn is_retry_due(&self, now: Instant) -> bool {
        let Some((refused_at, earlier)) = self.refusals else { return true };
        earlier.checked_sub(1).is_none_or(|count| now >= refused_at + RETRY_PAUSES.delay(count))
    }

    pub(super) fn on_installed(&mut self, family: TableFamily, expires_at: Option<Instant>) {
        self.tables.insert(family, TableState::Installed(expires_at));
    }

    /// Notes that `work` was done in place, and that the elements which it has written last until `expires_at`.
    pub(super) fn on_changed(
        &mut self,
        family: TableFamily,
        work: Work,
        expires_at: Option<Instant>,
    ) {
        if let Some(TableState::Installed(earliest)) = self.tables.get_mut(&family) {
            *earliest = if work == Work::Renew { expires_at } else { expires_at.min(*earliest) };
        }
    }

    pub(super) fn on_refused(&mut self, family: TableFamily, error: String) {
        self.tables.insert(family, TableState::Refused(error));
    }

    /// Counts one attempt in which tables were refused.
    pub(super) fn delay_retry(&mut self, now: Instant) {
        let recent = self.refusals.filter(|(refused_at, _)| now < *refused_at + CALM_TIME);
        self.refusals = Some((now, recent.map_or(0, |(_, earlier)| earlier.saturating_add(1))));
    }

    /// Lets the tables of all `families` wait for the retry of the one that is refused.
    pub(super) fn refuse_all(&mut self, families: impl Iterator<Item = TableFamily>) {
        let Some(error) = self.error().map(str::to_owned) else { return };
        for family in families {
            self.on_refused(family, error.clone());
        }
    }

    pub(super) fn forget(&mut self, family: TableFamily) {
        self.tables.remove(&family);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V4: TableFamily = TableFamily::Ip;
    const V6: TableFamily = TableFamily::Ip6;
    const LIFETIME: Option<Duration> = Some(Duration::from_secs(90));

    fn after(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    fn due(schedule: &Schedule, now: Instant) -> Vec<(TableFamily, Work)> {
        Vec::from_iter(schedule.due_work(now, LIFETIME, |_| true))
    }

    fn refuse(schedule: &mut Schedule, family: TableFamily, now: Instant) {
        schedule.on_refused(family, "refused".to_owned());
        schedule.delay_retry(now);
    }

    #[test]
    fn table_is_renewed_after_a_third_of_its_lifetime_whatever_has_changed() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        schedule.on_installed(V4, Some(after(start, 90)));
        schedule.on_changed(V4, Work::Change, Some(after(start, 110)));
        assert_eq!(due(&schedule, after(start, 30)), []);
        assert_eq!(due(&schedule, after(start, 31)), [(V4, Work::Renew)]);
        schedule.on_changed(V4, Work::Renew, Some(after(start, 121)));
        assert_eq!(due(&schedule, after(start, 61)), []);
    }

    #[test]
    fn longer_lifetime_is_given_at_the_next_check() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        schedule.on_installed(V4, Some(after(start, 30)));
        assert_eq!(due(&schedule, start), [(V4, Work::Renew)]);
    }

    #[test]
    fn table_without_lifetime_is_never_renewed() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        schedule.on_installed(V4, None);
        assert!(schedule.due_work(after(start, 100_000), None, |_| true).is_empty());
    }

    #[test]
    fn refused_table_is_retried_at_the_next_check_and_then_ever_more_seldom() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        refuse(&mut schedule, V4, start);
        let mut retries = Vec::new();
        for second in 1..=100 {
            if !due(&schedule, after(start, second)).is_empty() {
                retries.push(second);
                refuse(&mut schedule, V4, after(start, second));
            }
        }
        assert_eq!(retries, [1, 3, 7, 15, 31, 61, 91]);
    }

    #[test]
    fn removed_table_does_not_wait_for_the_retry_of_another_family() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        schedule.on_installed(V4, Some(after(start, 90)));
        refuse(&mut schedule, V6, start);
        refuse(&mut schedule, V6, start);
        let work = schedule.due_work(start, LIFETIME, |_| false);
        assert_eq!(Vec::from_iter(work), [(V4, Work::Install)]);
    }

    #[test]
    fn pauses_begin_anew_only_after_a_minute_without_refusal() {
        let (start, mut schedule) = (Instant::now(), Schedule::default());
        refuse(&mut schedule, V4, start);
        schedule.on_installed(V4, None);
        refuse(&mut schedule, V4, after(start, 2));
        assert_eq!(due(&schedule, after(start, 3)), []);
        refuse(&mut schedule, V4, after(start, 62));
        assert_eq!(due(&schedule, after(start, 62)), [(V4, Work::Install)]);
    }
}
