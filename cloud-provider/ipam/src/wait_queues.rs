//! Queues of Services that wait for a free address, so that one free address does not cause all of them to be
//! reconciled.
//!
//! ```text
//!   an address becomes free           --> the first Service of each queue is reconciled
//!   it gets an address                --> the next one in its queue is reconciled
//!   it is refused for the same reason --> so would be all behind it, and nothing more is done
//! ```

use std::collections::{BTreeMap, BTreeSet};
use types::address::Family;
use types::kubernetes::{ServiceKey, ServicePort};

/// The missing resource that a Service waits for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shortage {
    /// The ConfigMap key of the pool.
    pub(crate) pool: String,
    /// The address families without a free address.
    pub(crate) families: Vec<Family>,
    /// The ports that are not free on any address; empty for a Service that does not share addresses.
    pub(crate) ports: Vec<ServicePort>,
}

/// One queue per shortage, ordered by Service key.
#[derive(Debug, Clone, Default)]
pub(crate) struct WaitQueues {
    queues: BTreeMap<Shortage, BTreeSet<ServiceKey>>,
    shortages: BTreeMap<ServiceKey, Shortage>,
}

impl WaitQueues {
    /// Moves `key` to the queue of `shortage`, or removes it from all queues. Returns the first Service of the queue
    /// that it left.
    pub(crate) fn set_shortage(
        &mut self,
        key: &ServiceKey,
        shortage: Option<Shortage>,
    ) -> Option<ServiceKey> {
        if self.shortages.get(key) == shortage.as_ref() {
            return None;
        }
        let next =
            self.shortages.remove(key).and_then(|previous| self.remove_from_queue(key, &previous));
        if let Some(shortage) = shortage {
            self.queues.entry(shortage.clone()).or_default().insert(key.clone());
            self.shortages.insert(key.clone(), shortage);
        }
        next
    }

    fn remove_from_queue(&mut self, key: &ServiceKey, previous: &Shortage) -> Option<ServiceKey> {
        let queue = self.queues.get_mut(previous)?;
        queue.remove(key);
        let next = queue.first().cloned();
        if next.is_none() {
            self.queues.remove(previous);
        }
        next
    }

    /// Returns the first Service of every queue.
    pub(crate) fn next_in_line(&self) -> impl Iterator<Item = &ServiceKey> {
        self.queues.values().filter_map(BTreeSet::first)
    }
}
