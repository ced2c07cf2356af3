//! Rule tests of promtool, made from scrapes.

use super::files;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use tests::local::{ScratchFile, root};
use tests::process::output;
use tokio::process::Command;

/// Returns the path of a program of Prometheus, which is fetched if it is not there.
pub(crate) async fn program(name: &str) -> Result<String> {
    let mut command = Command::new(root().join("tools/program.sh"));
    command.arg(name);
    Ok(output(command).await?.trim().to_owned())
}

/// Runs promtool; it fails if promtool does.
pub(crate) async fn run(arguments: &[&OsStr]) -> Result<()> {
    let mut command = Command::new(program("promtool").await?);
    command.args(arguments);
    let ended = tests::process::run(command).await?;
    ensure!(ended.status.success(), "promtool: {}{}", ended.stdout, ended.stderr);
    Ok(())
}

/// The value of each series at one time.
pub(crate) type Scrape = BTreeMap<String, String>;

/// Returns the samples of `exposition`, with the labels that Prometheus adds for the scraped `instance`.
pub(crate) fn samples(exposition: &str, instance: &str) -> Scrape {
    let target = format!("job=\"kube-vip\",instance=\"{instance}\"");
    let lines = exposition.lines().filter(|line| !line.starts_with('#'));
    let samples = lines.filter_map(|line| {
        let (series, value) = line.rsplit_once(' ')?;
        let series = match series.split_once('{') {
            Some((name, labels)) => format!("{name}{{{target},{labels}"),
            None => format!("{series}{{{target}}}"),
        };
        Some((series, value.to_owned()))
    });
    samples.collect()
}

fn expression_test(query: &str, minute: usize, samples: &Value) -> Value {
    json!({"expr": query, "eval_time": format!("{minute}m"), "exp_samples": samples})
}

/// Scrapes, each of which stands for some minutes.
#[derive(Default)]
pub(crate) struct Timeline(Vec<(usize, Scrape)>);

impl Timeline {
    pub(crate) fn add(&mut self, minutes: usize, scrape: Scrape) {
        self.0.push((minutes, scrape));
    }

    /// Checks which alerts fire in the given minutes; their names are without `KubeVip`.
    pub(crate) async fn check_firing(&self, expected: &[(usize, &[&str])]) -> Result<()> {
        let firing = expected.iter().map(|(minute, names)| {
            let sample = |name: &&str| json!({"labels": format!("{{alertname=\"KubeVip{name}\"}}"), "value": 1});
            json!({
                "expr": "group by (alertname) (ALERTS{alertstate=\"firing\"})",
                "eval_time": format!("{minute}m"),
                "exp_samples": names.iter().map(sample).collect::<Vec<_>>(),
            })
        });
        self.check(firing.collect()).await
    }

    /// Checks whether the queries of panels have data in that minute.
    pub(crate) async fn check_data(
        &self,
        queries: &[(String, String)],
        minute: usize,
        has_data: bool,
    ) -> Result<()> {
        let samples = if has_data { json!([{"labels": "{}", "value": 1}]) } else { json!([]) };
        let tests = queries
            .iter()
            .map(|(_, query)| expression_test(&format!("group({query})"), minute, &samples));
        self.check(tests.collect()).await
    }

    /// Checks the labels of all series that `query` has in that minute; each has the value 1.
    pub(crate) async fn check_series(
        &self,
        query: &str,
        minute: usize,
        labels: &[String],
    ) -> Result<()> {
        let samples: Vec<_> =
            labels.iter().map(|labels| json!({"labels": labels, "value": 1})).collect();
        self.check(vec![expression_test(query, minute, &json!(samples))]).await
    }

    /// Checks the only value of each query in that minute.
    pub(crate) async fn check_values(
        &self,
        expected: &[(String, usize)],
        minute: usize,
    ) -> Result<()> {
        let tests = expected.iter().map(|(query, value)| {
            expression_test(query, minute, &json!([{"labels": "{}", "value": value}]))
        });
        self.check(tests.collect()).await
    }

    async fn check(&self, expression_tests: Vec<Value>) -> Result<()> {
        ensure!(!expression_tests.is_empty(), "nothing to check");
        let all: BTreeSet<&String> = self.0.iter().flat_map(|(_, scrape)| scrape.keys()).collect();
        let series = all.into_iter().map(|series| {
            let values = self.0.iter().flat_map(|(minutes, scrape)| {
                // Prometheus marks a series as stale as soon as a scrape lacks it.
                std::iter::repeat_n(scrape.get(series).map_or("stale", String::as_str), *minutes)
            });
            json!({"series": series, "values": values.collect::<Vec<_>>().join(" ")})
        });
        let test: Value = json!({
            "rule_files": [files::path("rules.yaml").canonicalize().context("no rules")?],
            "evaluation_interval": "1m",
            "tests": [{
                "interval": "1m",
                "input_series": series.collect::<Vec<_>>(),
                "promql_expr_test": expression_tests,
            }],
        });
        let file = ScratchFile::with(&test.to_string())?;
        run(&["test".as_ref(), "rules".as_ref(), file.path().as_os_str()]).await
    }
}
