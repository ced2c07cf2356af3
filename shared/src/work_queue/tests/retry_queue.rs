use crate::work_queue::*;
use proptest::prelude::*;
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeSet;

const PAUSE: Duration = Duration::from_secs(1);

thread_local! {
    /// Number of comparisons and clones; shows any iteration over all entries.
    static STEPS: Cell<u64> = const { Cell::new(0) };
}

fn count_step() {
    STEPS.with(|operations| operations.set(operations.get() + 1));
}

/// Number that counts its comparisons and clones.
#[derive(Debug)]
struct Counted(u32);

impl Clone for Counted {
    fn clone(&self) -> Self {
        count_step();
        Self(self.0)
    }
}

impl PartialEq for Counted {
    fn eq(&self, other: &Self) -> bool {
        count_step();
        self.0 == other.0
    }
}

impl Eq for Counted {}

impl Ord for Counted {
    fn cmp(&self, other: &Self) -> Ordering {
        count_step();
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Counted {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Writes `total` changes, sixteen at a time. Each fails once and is removed after its success.
fn steps_for(total: u32) -> u64 {
    STEPS.with(|counter| counter.set(0));
    let mut now = Instant::now();
    let mut queue = RetryQueue::new();
    let mut accepted = 0;
    for number in 0..total {
        queue.set(Counted(number), Some(Counted(0)), now);
    }
    while accepted < total {
        let sent: Vec<_> = (0..16).map_while(|_| queue.start_next(now)).collect();
        if sent.is_empty() {
            now += PAUSE;
        }
        for (key, change) in sent {
            let decide = |failures| {
                if failures == 0 { RetryDecision::RetryAfter(PAUSE) } else { RetryDecision::Done }
            };
            queue.handle_response(&key, &change, now, decide);
            if queue.pending(&key).is_none() {
                queue.set(key, None, now);
                accepted += 1;
            }
        }
    }
    assert_eq!((queue.unsent(), queue.next_due(), queue.keys().count()), (0, None, 0));
    STEPS.with(Cell::get)
}

#[test]
fn n_writes_cost_n_log_n_steps() {
    for total in [100, 1_000, 10_000, 40_000_u32] {
        let operations = steps_for(total);
        let bound = 25 * u64::from(total) * u64::from(total.ilog2());
        assert!(operations < bound, "{total} writes took {operations} steps, more than {bound}");
    }
}

#[derive(Debug, Clone)]
enum Operation {
    Set(u8, Option<u8>),
    Send,
    Answer(RetryDecision),
    Wait(Duration),
}

fn operations() -> impl Strategy<Value = Operation> {
    prop_oneof![
        (0..4_u8, proptest::option::of(0..3_u8))
            .prop_map(|(key, change)| Operation::Set(key, change)),
        Just(Operation::Send),
        Just(Operation::Answer(RetryDecision::Done)),
        Just(Operation::Answer(RetryDecision::RetryAfter(PAUSE))),
        (0..1500_u64).prop_map(|passed| Operation::Wait(Duration::from_millis(passed))),
    ]
}

/// Reference implementation that searches all entries each time.
#[derive(Debug, Default)]
struct ReferenceQueue {
    desired: BTreeMap<u8, u8>,
    sent_once: BTreeSet<u8>,
    done: BTreeSet<u8>,
    delayed: BTreeMap<u8, Instant>,
    in_progress: Vec<(u8, u8)>,
}

impl ReferenceQueue {
    fn set(&mut self, key: u8, change: Option<u8>) {
        if self.desired.get(&key) != change.as_ref() {
            self.done.remove(&key);
            self.sent_once.remove(&key);
            self.delayed.remove(&key);
            self.desired.remove(&key);
            self.desired.extend(change.map(|change| (key, change)));
        }
    }

    fn sendable(&self, now: Instant) -> BTreeMap<u8, u8> {
        let is_blocked = |key: &u8| {
            self.done.contains(key)
                || self.delayed.get(key).is_some_and(|until| *until > now)
                || self.in_progress.iter().any(|(sent, _)| sent == key)
        };
        self.desired
            .iter()
            .filter(|(key, _)| !is_blocked(key))
            .map(|(key, change)| (*key, *change))
            .collect()
    }

    /// Number of desired changes that were never sent and do not wait for another change of the same key.
    fn unsent(&self) -> usize {
        let is_unsent = |key: &&u8| {
            !self.sent_once.contains(*key) && !self.in_progress.iter().any(|(sent, _)| sent == *key)
        };
        self.desired.keys().filter(is_unsent).count()
    }

    fn handle_response(&mut self, key: u8, change: u8, now: Instant, decision: RetryDecision) {
        if self.desired.get(&key) == Some(&change) {
            self.sent_once.insert(key);
            match decision {
                RetryDecision::Done => drop(self.done.insert(key)),
                RetryDecision::RetryAfter(pause) => drop(self.delayed.insert(key, now + pause)),
            }
        }
    }
}

proptest! {
    /// For random sequences of changes, requests, responses and delays: only permitted changes are sent, none
    /// is forgotten, and no key has two requests in progress.
    #[test]
    fn queue_agrees_with_naive_model(
        operations in proptest::collection::vec(operations(), 1..80)
    ) {
        let (mut queue, mut reference) = (RetryQueue::new(), ReferenceQueue::default());
        let mut now = Instant::now();
        for operation in operations {
            match operation {
                Operation::Set(key, change) => {
                    queue.set(key, change, now);
                    reference.set(key, change);
                }
                Operation::Send => {
                    let sendable = reference.sendable(now);
                    let sent = queue.start_next(now);
                    prop_assert_eq!(sent.is_some(), !sendable.is_empty());
                    if let Some((key, change)) = sent {
                        prop_assert_eq!(sendable.get(&key), Some(&change));
                        reference.in_progress.push((key, change));
                        reference.sent_once.insert(key);
                    }
                }
                Operation::Answer(decision) => {
                    let Some((key, change)) = reference.in_progress.pop() else { continue };
                    queue.handle_response(&key, &change, now, |_| decision);
                    reference.handle_response(key, change, now, decision);
                }
                Operation::Wait(time) => now += time,
            }
            for key in 0..4 {
                let open = reference.desired.get(&key).filter(|_| !reference.done.contains(&key));
                prop_assert_eq!(queue.pending(&key), open);
            }
            prop_assert_eq!(queue.unsent(), reference.unsent());
            let due = queue.next_due().is_some_and(|due| due <= now);
            prop_assert_eq!(due, !reference.sendable(now).is_empty());
        }
    }
}

#[test]
fn failure_count_resets_for_next_change() {
    let mut now = Instant::now();
    let mut queue = RetryQueue::new();
    let mut failure_counts = Vec::new();
    queue.set("web", Some(1), now);
    for change in [1, 1, 1, 2, 2] {
        queue.set("web", Some(change), now);
        let (key, sent) = queue.start_next(now).unwrap();
        queue.handle_response(&key, &sent, now, |failures| {
            failure_counts.push(failures);
            RetryDecision::RetryAfter(PAUSE)
        });
        now += PAUSE;
    }
    assert_eq!(failure_counts, [0, 1, 2, 0, 1]);
}
