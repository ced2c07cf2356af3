//! What went wrong with other peers lately, for the log and the status.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Time after which a problem that has not happened again is forgotten.
const PROBLEM_LIFETIME: Duration = Duration::from_secs(15);
/// Limit of remembered problems; anybody can connect to the port.
const MAX_PROBLEMS: usize = 32;

/// Problems by who has them and what they are, with the time of the last occurrence.
#[derive(Debug, Clone, Default)]
pub(super) struct PeerProblems(Arc<Mutex<BTreeMap<(String, String), Instant>>>);

impl PeerProblems {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), Instant>> {
        let mut problems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        problems.retain(|_, at| at.elapsed() < PROBLEM_LIFETIME);
        problems
    }

    /// Remembers a problem of `peer`, and logs it if it is new.
    pub(super) fn report(&self, peer: &str, problem: &str) {
        let (mut problems, key) = (self.lock(), (peer.to_owned(), problem.to_owned()));
        let has_room = problems.len() < MAX_PROBLEMS || problems.contains_key(&key);
        if has_room && problems.insert(key, Instant::now()).is_none() {
            tracing::warn!(peer, problem, "problem with a raft peer");
        }
    }

    /// Forgets the problems of `peer`.
    pub(super) fn clear(&self, peer: &str) {
        self.lock().retain(|(known, _), _| known != peer);
    }

    pub(super) fn current(&self) -> Vec<String> {
        self.lock().keys().map(|(peer, problem)| format!("peer {peer}: {problem}")).collect()
    }
}
