//! What a run prints and records.

use crate::process::Outcome;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Tests that pass faster are only counted: there are more than a thousand.
const MIN_PRINTED_TIME: Duration = Duration::from_secs(1);
/// Of the log of a test that has failed.
const PRINTED_LINES: usize = 100;
/// A warning that repeats must not push the failures out of the last lines.
const SUMMARISED_WARNINGS: usize = 5;

pub(crate) struct Report {
    /// A test that cannot run on this machine fails the run.
    requires_all: bool,
    started: Instant,
    outcomes: RefCell<Vec<(String, Outcome)>>,
    /// The number of tests that cannot run, by cause and remedy.
    skipped: BTreeMap<String, usize>,
    kernel_warnings: RefCell<Vec<String>>,
}

impl Report {
    pub(crate) fn new(requires_all: bool) -> Self {
        Self {
            requires_all,
            started: Instant::now(),
            outcomes: RefCell::default(),
            skipped: BTreeMap::new(),
            kernel_warnings: RefCell::default(),
        }
    }

    /// Prints `warnings` now, and again in the summary.
    pub(crate) fn add_kernel_warnings(&self, warnings: Vec<String>) {
        for warning in warnings {
            self.say(&format!("kernel: {warning}"));
            self.kernel_warnings.borrow_mut().push(warning);
        }
    }

    pub(crate) fn skip(&mut self, remedy: &str) {
        *self.skipped.entry(remedy.to_owned()).or_default() += 1;
    }

    /// Prints a line of progress, after the seconds since the first test.
    pub(crate) fn say(&self, text: &str) {
        println!("{:4}s  {text}", self.started.elapsed().as_secs());
    }

    pub(crate) fn add(&self, name: &str, outcome: Outcome) {
        if !outcome.has_passed || outcome.time >= MIN_PRINTED_TIME {
            self.say(&format!(
                "{:6} {:5.1} s  {name}",
                result(&outcome),
                outcome.time.as_secs_f64()
            ));
        }
        if !outcome.has_passed {
            let log = std::fs::read(&outcome.log).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            for line in log.lines().skip(log.lines().count().saturating_sub(PRINTED_LINES)) {
                println!("    | {line}");
            }
        }
        self.outcomes.borrow_mut().push((name.to_owned(), outcome));
    }

    /// A table of all tests that ran, the longest first.
    pub(crate) fn times(&self) -> String {
        let mut outcomes = self.outcomes.borrow_mut();
        outcomes.sort_by_key(|(_, outcome)| Reverse(outcome.time));
        let mut table = "seconds\tprocessor seconds\tresult\ttest\n".to_owned();
        for (name, outcome) in outcomes.iter() {
            let time = outcome.time.as_secs_f64();
            let processor_time = outcome.processor_time.as_secs_f64();
            table += &format!("{time:.2}\t{processor_time:.2}\t{}\t{name}\n", result(outcome));
        }
        table
    }

    fn passed(&self) -> usize {
        self.outcomes.borrow().iter().filter(|(_, outcome)| outcome.has_passed).count()
    }

    /// `planned` is the number of tests that were to run. A run in which none could has shown nothing.
    pub(crate) fn is_success(&self, planned: usize) -> bool {
        if self.requires_all && !self.skipped.is_empty() {
            return false;
        }
        planned > 0 && self.passed() == planned
    }

    /// The last lines of a run. `command` runs a test by its name, with the same build.
    pub(crate) fn summary(&self, planned: usize, command: &str) -> String {
        let outcomes = self.outcomes.borrow();
        let failed = outcomes.len() - self.passed();
        let mut text = String::new();
        for warning in self.kernel_warnings.borrow().iter().take(SUMMARISED_WARNINGS) {
            text += &format!("\nThe kernel has logged this, which fails no test:\n  {warning}\n");
        }
        if failed > 0 {
            text += "\nThese tests failed; each command repeats one of them:\n";
        }
        for (name, outcome) in outcomes.iter().filter(|(_, outcome)| !outcome.has_passed) {
            text += &format!("  {command} {name}\n      log: {}\n", outcome.log.display());
            // Of a run in CI, often only these last lines are kept.
            let log = std::fs::read(&outcome.log).unwrap_or_default();
            for line in error_lines(&String::from_utf8_lossy(&log)) {
                text += &format!("      | {line:.300}\n");
            }
        }
        let mut skipped = self.skipped.clone();
        if outcomes.len() < planned {
            skipped.insert("the run was interrupted".to_owned(), planned - outcomes.len());
        }
        if !skipped.is_empty() {
            text += "\nTests that did not run:\n";
        }
        for (remedy, count) in &skipped {
            text += &format!("{count:6}  {remedy}\n");
        }
        if self.requires_all && !self.skipped.is_empty() {
            text += "With REQUIRE_ALL=1 that is a failure.\n";
        }
        let skipped: usize = skipped.values().sum();
        text + &format!("\ntest: {} passed, {failed} failed, {skipped} skipped\n", self.passed())
    }
}

/// The beginning of the first error or panic in the log of a test.
fn error_lines(log: &str) -> impl Iterator<Item = &str> {
    log.lines()
        .skip_while(|line| !line.starts_with("Error") && !line.contains("panicked at"))
        .take(4)
}

const fn result(outcome: &Outcome) -> &'static str {
    if outcome.has_passed { "ok" } else { "FAILED" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(has_passed: bool) -> Outcome {
        let time = Duration::ZERO;
        Outcome { has_passed, time, processor_time: time, log: "none.log".into() }
    }

    #[test]
    fn each_failure_is_listed_with_its_command() {
        let report = Report::new(false);
        for (name, has_passed) in [("a::one", false), ("a::two", true), ("b::three", false)] {
            report.add(name, outcome(has_passed));
        }
        let summary = report.summary(3, "tests/test.sh");
        let commands: Vec<_> = summary.lines().filter(|line| line.contains("test.sh")).collect();
        assert_eq!(commands, ["  tests/test.sh a::one", "  tests/test.sh b::three"]);
        assert!(summary.ends_with("test: 1 passed, 2 failed, 0 skipped\n"), "{summary}");
        assert!(!report.is_success(3));
    }

    #[test]
    fn tests_that_cannot_run_are_counted_and_fail_only_if_all_are_required() {
        for requires_all in [false, true] {
            let mut report = Report::new(requires_all);
            report.add("a::one", outcome(true));
            report.skip("not root; use sudo");
            report.skip("not root; use sudo");
            assert!(report.summary(1, "tests/test.sh").contains("2  not root; use sudo"));
            assert_eq!(report.is_success(1), !requires_all);
        }
    }

    #[test]
    fn warning_of_the_kernel_is_shown_and_fails_nothing() {
        let report = Report::new(true);
        report.add("a::one", outcome(true));
        report.add_kernel_warnings(vec!["WARNING: at net/netfilter".to_owned()]);
        assert!(report.summary(1, "tests/test.sh").contains("WARNING: at net/netfilter"));
        assert!(report.is_success(1));
    }

    #[test]
    fn interrupted_or_empty_run_is_no_success() {
        let report = Report::new(false);
        assert!(!report.is_success(0));
        report.add("a::one", outcome(true));
        assert!(!report.is_success(2));
        assert!(report.summary(2, "tests/test.sh").contains("1  the run was interrupted"));
    }
}
