//! Batches log items: a thousand at a time become one line for each kind, at most once a second.
//!
//! ```text
//!   item         50 ms later      item, item, item          a second after the last lines
//!      |-- batch --| lines           |----------- batch -------------| lines
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use types::state_machine::{StateMachine, Time};

/// Time to wait for more items after the first one.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// Shortest time between two sets of lines.
const MIN_LINE_INTERVAL: Duration = Duration::from_secs(1);
/// Limit of lines at a time; the others follow with the next set.
const MAX_LINES: usize = 5;
/// Limit of names in one line.
const MAX_NAMES: usize = 3;

/// An item to log, of the kind `K`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogItem<K> {
    /// Items of one kind share a line.
    pub kind: K,
    /// Name of the affected object.
    pub name: String,
    /// Number of affected addresses.
    pub addresses: usize,
    /// Duration of the operation; zero if there is none.
    pub duration: Duration,
}

/// All items of one kind since the last line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine<K> {
    /// Kind of the items.
    pub kind: K,
    /// Number of items.
    pub count: usize,
    /// Total number of affected addresses.
    pub addresses: usize,
    /// Longest duration.
    pub duration: Option<Duration>,
    /// Names of the affected objects.
    pub names: NameList,
}

/// The first names, and the number of further ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NameList {
    first: Vec<String>,
    more: usize,
}

impl NameList {
    fn push(&mut self, name: String) {
        if self.first.len() < MAX_NAMES {
            self.first.push(name);
        } else {
            self.more = self.more.saturating_add(1);
        }
    }
}

impl fmt::Display for NameList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.first.join(", "))?;
        if self.more > 0 {
            write!(f, " and {} more", self.more)?;
        }
        Ok(())
    }
}

/// Items that were not logged yet.
#[derive(Debug, Clone)]
pub struct LogBatcher<K> {
    pending: BTreeMap<K, LogLine<K>>,
    /// Time of the next lines.
    due: Option<Time>,
    logged_at: Option<Time>,
}

impl<K> Default for LogBatcher<K> {
    fn default() -> Self {
        Self { pending: BTreeMap::new(), due: None, logged_at: None }
    }
}

impl<K: Ord> LogBatcher<K> {
    /// Returns all remaining lines, even if they are not due.
    pub fn drain(&mut self) -> Vec<LogLine<K>> {
        self.due = None;
        std::mem::take(&mut self.pending).into_values().collect()
    }
}

impl<K: Ord + Clone> StateMachine for LogBatcher<K> {
    type Input = LogItem<K>;
    type Output = LogLine<K>;

    fn handle_input(&mut self, now: Time, input: LogItem<K>) -> Vec<LogLine<K>> {
        let LogItem { kind, name, addresses, duration } = input;
        let line = self.pending.entry(kind.clone()).or_insert_with(|| LogLine {
            kind,
            count: 0,
            addresses: 0,
            duration: None,
            names: NameList::default(),
        });
        line.count = line.count.saturating_add(1);
        line.addresses = line.addresses.saturating_add(addresses);
        line.duration = line.duration.max(Some(duration).filter(|duration| !duration.is_zero()));
        line.names.push(name);
        let earliest = self.logged_at.map_or(Time::START, |at| at + MIN_LINE_INTERVAL);
        self.due.get_or_insert_with(|| earliest.max(now + BATCH_DELAY));
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<LogLine<K>> {
        if self.due.is_none_or(|due| now < due) {
            return Vec::new();
        }
        let kinds: Vec<K> = self.pending.keys().take(MAX_LINES).cloned().collect();
        let lines = kinds.iter().filter_map(|kind| self.pending.remove(kind)).collect();
        self.logged_at = Some(now);
        self.due = (!self.pending.is_empty()).then_some(now + MIN_LINE_INTERVAL);
        lines
    }

    fn next_timeout(&self) -> Option<Time> {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Time {
        Time::at(Duration::from_millis(millis))
    }

    fn log(batcher: &mut LogBatcher<&'static str>, millis: u64, kind: &'static str, name: &str) {
        let duration = Duration::from_millis(100);
        let item = LogItem { kind, name: name.to_owned(), addresses: 2, duration };
        assert_eq!(batcher.handle_input(at(millis), item), []);
    }

    /// Returns all lines until `millis`, each with its time.
    fn logged(batcher: &mut LogBatcher<&'static str>, millis: u64) -> Vec<(u64, String)> {
        let mut logged = Vec::new();
        while let Some(due) = batcher.next_timeout().filter(|due| *due <= at(millis)) {
            let when = u64::try_from(due.since_start().as_millis()).unwrap();
            logged.extend(
                batcher
                    .handle_timeout(due)
                    .into_iter()
                    .map(|line| (when, format!("{} {}: {}", line.count, line.kind, line.names))),
            );
        }
        logged
    }

    #[test]
    fn single_item_is_logged_soon_with_its_name() {
        let mut batcher = LogBatcher::default();
        log(&mut batcher, 10_000, "taken", "vip:192.0.2.1");
        assert_eq!(logged(&mut batcher, 20_000), [(10_050, "1 taken: vip:192.0.2.1".to_owned())]);
        assert_eq!(batcher.next_timeout(), None, "nothing is left to tell");
    }

    #[test]
    fn burst_of_a_thousand_is_one_line_for_each_kind() {
        let mut batcher = LogBatcher::default();
        for number in 0..1_000 {
            log(&mut batcher, 10_000 + number / 50, "taken", &format!("c{number}"));
            log(&mut batcher, 10_000 + number / 50, "lost", &format!("d{number}"));
        }
        let lines = logged(&mut batcher, 20_000);
        let expected =
            ["1000 lost: d0, d1, d2 and 997 more", "1000 taken: c0, c1, c2 and 997 more"];
        assert_eq!(lines, expected.map(|line| (10_050, line.to_owned())));
    }

    #[test]
    fn constant_items_are_logged_once_a_second() {
        let mut batcher = LogBatcher::default();
        let mut lines = Vec::new();
        for millis in 10_000..20_000 {
            log(&mut batcher, millis, "taken", "c");
            lines.extend(logged(&mut batcher, millis));
        }
        let times: Vec<_> = lines.iter().map(|(when, _)| *when).collect();
        assert_eq!(times[..3], [10_050, 11_050, 12_050]);
        assert!(lines.len() <= 11, "{lines:?}");
    }

    #[test]
    fn many_kinds_are_logged_in_turn() {
        let mut batcher = LogBatcher::default();
        let kinds = ["a", "b", "c", "d", "e", "f", "g"];
        kinds.into_iter().for_each(|kind| log(&mut batcher, 10_000, kind, "x"));
        let when: Vec<_> = logged(&mut batcher, 20_000).iter().map(|(when, _)| *when).collect();
        assert_eq!(when, [10_050, 10_050, 10_050, 10_050, 10_050, 11_050, 11_050]);
    }

    #[test]
    fn drain_returns_everything_at_once() {
        let mut batcher = LogBatcher::default();
        let kinds = ["a", "b", "c", "d", "e", "f", "g"];
        kinds.into_iter().for_each(|kind| log(&mut batcher, 10_000, kind, "x"));
        assert_eq!(batcher.drain().len(), 7);
        assert_eq!((batcher.next_timeout(), batcher.drain().len()), (None, 0));
    }

    #[test]
    fn line_sums_addresses_and_has_longest_duration() {
        let mut batcher = LogBatcher::default();
        for duration in [0, 120, 80] {
            let duration = Duration::from_millis(duration);
            let name = "c".to_owned();
            batcher.handle_input(at(0), LogItem { kind: "taken", name, addresses: 3, duration });
        }
        let line = batcher.handle_timeout(at(50)).remove(0);
        assert_eq!((line.addresses, line.duration), (9, Some(Duration::from_millis(120))));
    }
}
