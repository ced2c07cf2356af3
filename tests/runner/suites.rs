//! Which tests a run selects, and in which queue and order they run. tests/suites.txt has the rules, and says how they are read.

use crate::catalog::Test;
use anyhow::{Context, Result, bail, ensure};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tier {
    Test,
    Extended,
    Variant,
    /// Each of the three above.
    Every,
    Soak,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queue {
    Lint,
    Idle,
    Lab,
    Heavy,
    Cluster,
    ClusterShared,
    ControlPlanes,
    Quiet,
}

impl Queue {
    const ALL: [Self; 8] = [
        Self::Lint,
        Self::Idle,
        Self::Lab,
        Self::Heavy,
        Self::Cluster,
        Self::ClusterShared,
        Self::ControlPlanes,
        Self::Quiet,
    ];

    /// As in tests/suites.txt.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Lint => "lint",
            Self::Idle => "idle",
            Self::Lab => "lab",
            Self::Heavy => "heavy",
            Self::Cluster => "cluster",
            Self::ClusterShared => "cluster-shared",
            Self::ControlPlanes => "control-planes",
            Self::Quiet => "quiet",
        }
    }

    pub(crate) const fn part(self) -> Part {
        match self {
            Self::Lint => Part::Lints,
            Self::Idle | Self::Lab | Self::Heavy | Self::Quiet => Part::Labs,
            Self::Cluster | Self::ClusterShared | Self::ControlPlanes => Part::Clusters,
        }
    }
}

/// The queues that one machine runs, where a run is divided. Each queue is in one part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Lints,
    Labs,
    Clusters,
}

pub(crate) enum Selection {
    Tier(Tier),
    /// The tiers `test` and `extended`, which a change has to pass.
    All,
    /// The tests of the tier `test` that need nothing but Rust.
    Check,
    /// The tests with one of these texts in their name.
    Names(Vec<String>),
}

impl Selection {
    /// The name of its logs.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Tier(Tier::Extended) => "test-extended",
            Self::Tier(Tier::Variant) => "variants",
            Self::Tier(_) => "test",
            Self::All => "all",
            Self::Check => "check",
            Self::Names(_) => "selected",
        }
    }

    /// Returns whether tests/build.sh has compiled all tests of `tier` for this selection.
    const fn has_compiled(&self, tier: Tier) -> bool {
        match self {
            Self::Tier(Tier::Test) | Self::Check => matches!(tier, Tier::Test | Tier::Every),
            Self::Tier(_) | Self::All | Self::Names(_) => true,
        }
    }

    fn includes(&self, job: &Job) -> bool {
        let name = &job.test.name;
        match self {
            Self::Tier(tier) => job.tier == *tier || job.tier == Tier::Every,
            Self::All => matches!(job.tier, Tier::Test | Tier::Extended | Tier::Every),
            Self::Check => job.tier == Tier::Test && job.needs.is_empty(),
            // Those of the soak may need another kind of cluster, so a part of a name does not select them.
            Self::Names(names) if job.tier == Tier::Soak => names.contains(name),
            Self::Names(names) => names.iter().any(|part| name.contains(part)),
        }
    }
}

/// A test, and what the rules say about it.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    pub(crate) test: Test,
    pub(crate) queue: Queue,
    pub(crate) needs: Vec<String>,
    tier: Tier,
    /// The number of its first rule.
    position: usize,
}

struct Rule {
    tier: Tier,
    queue: Queue,
    pattern: String,
    needs: Vec<String>,
}

impl Rule {
    fn parse(line: &str) -> Result<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let [tier, queue, pattern, needs @ ..] = words.as_slice() else {
            bail!("a rule has a tier, a queue and a pattern");
        };
        let tier = match *tier {
            "test" => Tier::Test,
            "extended" => Tier::Extended,
            "variant" => Tier::Variant,
            "every" => Tier::Every,
            "soak" => Tier::Soak,
            other => bail!("there is no tier {other}"),
        };
        let known = Queue::ALL.into_iter().find(|known| known.name() == *queue);
        let queue = known.with_context(|| format!("there is no queue {queue}"))?;
        let needs = needs.iter().map(ToString::to_string).collect();
        Ok(Self { tier, queue, pattern: (*pattern).to_owned(), needs })
    }

    fn matches(&self, test: &Test) -> bool {
        let (start, middle) = self.pattern.split_once('*').unwrap_or((&self.pattern, ""));
        test.name.strip_prefix(start).is_some_and(|rest| rest.contains(middle))
    }
}

pub(crate) struct Suites {
    rules: Vec<Rule>,
}

impl Suites {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let lines = text.lines().map(str::trim);
        let rules = lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .map(|line| Rule::parse(line).with_context(|| format!("tests/suites.txt: {line}")));
        Ok(Self { rules: rules.collect::<Result<_>>()? })
    }

    /// The selected tests, in the order in which they start.
    pub(crate) fn select(&self, tests: Vec<Test>, selection: &Selection) -> Result<Vec<Job>> {
        // After a test is renamed it would change its tier unnoticed.
        for rule in self.rules.iter().filter(|rule| selection.has_compiled(rule.tier)) {
            let is_used = tests.iter().any(|test| rule.matches(test));
            ensure!(is_used, "tests/suites.txt: {} matches no test", rule.pattern);
        }
        let mut jobs = tests.into_iter().map(|test| self.job(test)).collect::<Result<Vec<_>>>()?;
        jobs.retain(|job| selection.includes(job));
        jobs.sort_by_key(|job| job.position);
        if let Selection::Names(names) = selection {
            // A whole name selects that test alone, although a longer one may begin with it.
            let (whole, parts): (Vec<_>, Vec<_>) =
                names.iter().partition(|name| jobs.iter().any(|job| job.test.name == **name));
            jobs.retain(|job| {
                let name = &job.test.name;
                whole.contains(&name) || parts.iter().any(|part| name.contains(*part))
            });
            for name in names {
                let selects = jobs.iter().any(|job| job.test.name.contains(name));
                ensure!(
                    selects,
                    "\"{name}\" selects no test; `tests/test.sh --list ::` lists them"
                );
            }
        }
        Ok(jobs)
    }

    fn job(&self, test: Test) -> Result<Job> {
        let first = self.rules.iter().enumerate().find(|(_, rule)| rule.matches(&test));
        let (position, first) =
            first.with_context(|| format!("tests/suites.txt has no rule for {}", test.name))?;
        // General needs first: to somebody without root it is no help that a server is missing, too.
        let matching = self.rules.iter().rev().filter(|rule| rule.matches(&test));
        let needs = matching.flat_map(|rule| rule.needs.clone()).collect();
        Ok(Job { test, queue: first.queue, needs, tier: first.tier, position })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = "
        # comment
        soak     lab   netns::*old
        extended heavy netns::vm   vm
        variant  lab   netns::bird
        every    lab   netns::slow
        test     lab   netns::     root
        test     idle  *";
    const NAMES: [&str; 6] =
        ["ipam::a", "netns::a", "netns::a_old", "netns::bird", "netns::slow", "netns::vm"];

    fn select(rules: &str, selection: &Selection) -> Result<Vec<Job>> {
        let test = |name: &str| Test { name: name.into(), command: Vec::new(), folder: ".".into() };
        Suites::parse(rules)?.select(NAMES.map(test).to_vec(), selection)
    }

    fn names(selection: &Selection) -> Vec<String> {
        select(RULES, selection).unwrap().into_iter().map(|job| job.test.name).collect()
    }

    #[test]
    fn first_matching_rule_sets_tier_and_order() {
        assert_eq!(names(&Selection::Tier(Tier::Test)), ["netns::slow", "netns::a", "ipam::a"]);
        assert_eq!(names(&Selection::Tier(Tier::Extended)), ["netns::vm", "netns::slow"]);
        assert_eq!(names(&Selection::Tier(Tier::Variant)), ["netns::bird", "netns::slow"]);
        assert_eq!(names(&Selection::All), ["netns::vm", "netns::slow", "netns::a", "ipam::a"]);
        assert_eq!(names(&Selection::Check), ["ipam::a"]);
    }

    #[test]
    fn needs_are_those_of_all_matching_rules() {
        let jobs = select(RULES, &Selection::Names(vec!["vm".into()])).unwrap();
        assert_eq!(jobs[0].needs, ["root", "vm"]);
    }

    #[test]
    fn soak_test_is_selected_only_by_its_whole_name() {
        assert_eq!(names(&Selection::Names(vec!["netns::a".into()])), ["netns::a"]);
        assert_eq!(names(&Selection::Names(vec!["netns::a_old".into()])), ["netns::a_old"]);
    }

    #[test]
    fn name_that_selects_no_test_is_an_error_beside_one_that_does() {
        let selection = Selection::Names(vec!["ipam".into(), "segmnet".into()]);
        let error = select(RULES, &selection).unwrap_err().to_string();
        assert!(error.contains("\"segmnet\" selects no test"), "{error}");
    }

    #[test]
    fn every_rule_is_checked_by_a_tier_that_compiles_its_tests() {
        for (tier, expected) in [
            ("test", [true, true]),
            ("every", [true, true]),
            ("variant", [false, true]),
            ("extended", [false, true]),
            ("soak", [false, true]),
        ] {
            let rules = format!("{tier} lab gone::\ntest lab *");
            let fails = |run: Tier| select(&rules, &Selection::Tier(run)).is_err();
            assert_eq!([fails(Tier::Test), fails(Tier::Extended)], expected, "{tier}");
        }
    }

    #[test]
    fn rule_that_matches_no_test_is_an_error() {
        let error = select("test lab gone::\ntest lab *", &Selection::Check).unwrap_err();
        assert!(error.to_string().contains("gone:: matches no test"), "{error}");
    }
}
