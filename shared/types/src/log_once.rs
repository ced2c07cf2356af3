//! Keeps repeated attempts from logging the same problem again and again.

use std::collections::BTreeSet;

/// The problems that exist now. Each is logged once, and again only after it was gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOnce<T> {
    logged: BTreeSet<T>,
}

impl<T> Default for LogOnce<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> LogOnce<T> {
    /// Creates a log without problems.
    #[must_use]
    pub const fn new() -> Self {
        Self { logged: BTreeSet::new() }
    }
}

impl<T: Ord> LogOnce<T> {
    /// Replaces the problems by `current`, and returns those that have to be logged because they are new.
    pub fn update(&mut self, current: impl IntoIterator<Item = T>) -> impl Iterator<Item = &T> {
        let before = std::mem::replace(&mut self.logged, current.into_iter().collect());
        self.logged.iter().filter(move |problem| !before.contains(problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_is_new_once_and_again_after_it_was_gone() {
        let mut log = LogOnce::new();
        let mut new = |current: &[&'static str]| -> Vec<&str> {
            log.update(current.iter().copied()).copied().collect()
        };
        assert_eq!(new(&["b", "a", "b"]), ["a", "b"]);
        assert_eq!(new(&["a", "b", "c"]), ["c"]);
        assert_eq!(new(&["c"]), [""; 0]);
        assert_eq!(new(&["a"]), ["a"]);
    }
}
