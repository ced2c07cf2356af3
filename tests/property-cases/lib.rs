//! How many cases a slow property test plays. `PROPTEST_CASES` cannot say that, because it gives all tests the same number.

use proptest::test_runner::Config;

/// Returns the settings of a test that plays `count` cases with `PROPERTY_CASES=all`, as in CI, and otherwise the first tenth of them.
#[must_use]
pub fn slow(count: u32) -> Config {
    if std::env::var("PROPERTY_CASES").is_ok_and(|value| value == "all") {
        Config::with_cases(count)
    } else {
        Config::with_cases(count.div_ceil(10))
    }
}
