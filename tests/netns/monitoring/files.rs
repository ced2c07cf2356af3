//! The files in manifests/monitoring/, read as their users read them.

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use tests::local::{program, root};
use tests::process::run;

/// The path of `file`.
pub(crate) fn path(file: &str) -> PathBuf {
    root().join("manifests/monitoring").join(file)
}

fn read(file: &str) -> Result<String> {
    std::fs::read_to_string(path(file)).with_context(|| format!("cannot read {file}"))
}

/// The documents in a YAML file.
pub(crate) fn documents(file: &str) -> Result<Vec<Value>> {
    Ok(serde_saphyr::from_multiple(&read(file)?)?)
}

/// The alerts of rules.yaml.
pub(crate) fn rules() -> Result<Vec<Value>> {
    documents("rules.yaml")?[0]["groups"][0]["rules"].as_array().cloned().context("no rules")
}

/// A row of the tables of metrics, which are generated from the programs.
pub(crate) struct Metric {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) labels: String,
}

pub(crate) fn documented_metrics() -> Result<Vec<Metric>> {
    let page = std::fs::read_to_string(root().join("docs/reference/metrics.md"))?.replace('`', "");
    let metric = |row: &str| {
        let mut cells = row.split('|').skip(1).map(|cell| cell.trim().to_owned());
        Some(Metric { name: cells.next()?, kind: cells.next()?, labels: cells.next()? })
    };
    Ok(page.lines().filter(|line| line.starts_with("| kube_vip_")).filter_map(metric).collect())
}

pub(crate) fn guide() -> Result<String> {
    Ok(std::fs::read_to_string(root().join("docs/guides/monitoring.md"))?)
}

/// The rows, and the panels that are in none.
pub(crate) fn top_panels() -> Result<Vec<Value>> {
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")?)?;
    let panels = dashboard["panels"].as_array().context("no panels")?;
    ensure!(!panels.is_empty(), "no panels");
    Ok(panels.clone())
}

/// All panels, also those in rows.
pub(crate) fn panels() -> Result<Vec<Value>> {
    let mut panels = Vec::new();
    for panel in top_panels()? {
        match panel["panels"].as_array() {
            Some(in_row) => panels.extend(in_row.iter().cloned()),
            None => panels.push(panel),
        }
    }
    Ok(panels)
}

/// The first query of the panel with this `title`.
pub(crate) fn panel_query(title: &str) -> Result<String> {
    let found = panel_queries("5m")?.into_iter().find(|(of_panel, _)| of_panel == title);
    Ok(found.with_context(|| format!("no panel {title}"))?.1)
}

/// The title and query of each panel, with the interval that Grafana would insert.
pub(crate) fn panel_queries(interval: &str) -> Result<Vec<(String, String)>> {
    let mut queries = Vec::new();
    for panel in panels()? {
        let title = panel["title"].as_str().context("a panel without title")?;
        let targets = panel["targets"].as_array().with_context(|| format!("{title}: no query"))?;
        for target in targets {
            let query = target["expr"].as_str().with_context(|| format!("{title}: no query"))?;
            queries.push((title.to_owned(), query.replace("$__rate_interval", interval)));
        }
    }
    Ok(queries)
}

#[test]
fn dashboard_works_with_any_data_source_and_job_name() -> Result<()> {
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")?)?;
    let variable = &dashboard["templating"]["list"][0];
    assert_eq!(
        (&variable["name"], &variable["type"]),
        (&"datasource".into(), &"datasource".into())
    );
    for panel in panels()? {
        let title = &panel["title"];
        let targets = panel["targets"].as_array().into_iter().flatten();
        for source in targets.chain([&panel]).map(|target| &target["datasource"]["uid"]) {
            assert_eq!(source, "${datasource}", "{title}");
        }
        assert!(panel["fieldConfig"]["defaults"]["unit"].is_string(), "{title} has no unit");
        assert!(panel["description"].as_str().is_some_and(|text| !text.is_empty()), "{title}");
    }
    for (title, query) in panel_queries("5m")? {
        assert!(!query.contains("job=") && !query.contains('$'), "{title}: {query}");
    }
    Ok(())
}

#[test]
fn guide_lists_each_alert_with_its_severity_and_wait() -> Result<()> {
    let guide = guide()?;
    for rule in rules()? {
        let name = rule["alert"].as_str().context("no name")?;
        let severity = rule["labels"]["severity"].as_str().context("no severity")?;
        let wait = rule["for"].as_str().map_or("at once".to_owned(), |time| {
            format!("after {}", time.replace('m', " min").replace('h', " h"))
        });
        let row = format!("| `{name}` <br> {severity}, {wait} |");
        ensure!(guide.contains(&row), "the guide lacks {row}");
    }
    Ok(())
}

/// The plugin finds the pods of the manifests and of Helm. `kube-vip` itself is at hand only on a host outside a cluster.
#[tokio::test]
async fn each_alert_names_a_command_that_works_with_any_installation() -> Result<()> {
    let mut subcommands = BTreeSet::new();
    for rule in rules()? {
        let (name, text) = (&rule["alert"], &rule["annotations"]["description"]);
        let text = text.as_str().context("no description")?;
        let commands: Vec<_> = text.split('"').skip(1).step_by(2).collect();
        for command in &commands {
            match command.split(' ').collect::<Vec<_>>()[..] {
                ["kubectl", "vip", word, ..] => {
                    subcommands.insert(("kubectl-vip", word.to_owned()))
                }
                ["kube-vip", word] if text.contains("outside a cluster") => {
                    subcommands.insert(("kube-vip", word.to_owned()))
                }
                _ => bail!("{name} names {command:?}"),
            };
        }
        // Raft runs only outside a cluster; the other two mostly do.
        let query = rule["expr"].to_string();
        if ["_raft_", "_balancer_", "_config_file_"].iter().any(|part| query.contains(part)) {
            ensure!(commands.contains(&"kube-vip status"), "{name} lacks kube-vip status");
        }
        let names_plugin = commands.iter().any(|command| command.starts_with("kubectl vip "));
        ensure!(names_plugin || query.contains("_raft_"), "{name} names no command of the plugin");
    }
    for (name, word) in subcommands {
        let mut command = program(name)?;
        command.args([&word, "--help"]);
        let ended = run(command).await?;
        ensure!(ended.status.success() && ended.stderr.is_empty(), "{name}: {}", ended.stderr);
    }
    Ok(())
}

#[test]
fn prometheus_rule_matches_rules_file() -> Result<()> {
    let (_, rules) = read("rules.yaml")?
        .split_once('\n')
        .map(|(a, b)| (a.to_owned(), b.to_owned()))
        .context("empty")?;
    let rules: String = rules.lines().map(|line| format!("  {line}\n")).collect();
    let old = read("operator.yaml")?;
    let (before, _) = old.split_once("  groups:\n").context("no PrometheusRule")?;
    let expected = format!("{before}{rules}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path("operator.yaml"), &expected)?;
    } else {
        ensure!(
            old == expected,
            "run UPDATE=1 cargo test --workspace --test netns prometheus_rule"
        );
    }
    let rule = documents("operator.yaml")?.pop().context("empty")?;
    assert_eq!(rule["spec"]["groups"], documents("rules.yaml")?[0]["groups"]);
    Ok(())
}

#[test]
fn pod_monitor_selects_the_pods_of_the_manifests() -> Result<()> {
    let monitor = documents("operator.yaml")?.remove(0);
    let labels = monitor["spec"]["selector"]["matchLabels"].as_object().context("no labels")?;
    // With a port it would leave out pods that declare none.
    assert!(monitor["spec"]["podMetricsEndpoints"][0]["port"].is_null());
    for (file, kind) in [("announcer.yaml", "DaemonSet"), ("cloud-provider.yaml", "StatefulSet")] {
        let text = std::fs::read_to_string(root().join("manifests").join(file))?;
        let objects: Vec<Value> = serde_saphyr::from_multiple(&text)?;
        let workload =
            objects.iter().find(|object| object["kind"] == kind).context("no workload")?;
        assert_eq!(workload["metadata"]["namespace"], monitor["metadata"]["namespace"]);
        let template = &workload["spec"]["template"];
        for (name, value) in labels {
            assert_eq!(&template["metadata"]["labels"][name], value, "{file}");
        }
        let annotations = &template["metadata"]["annotations"];
        assert_eq!(annotations["prometheus.io/scrape"], "true", "{file}");
        assert!(annotations["prometheus.io/port"].is_string(), "{file}");
    }
    Ok(())
}

/// A chart can read only its own folder, and a link would break when the chart is copied.
#[test]
fn charts_have_copies_of_the_alerts_and_the_dashboard() -> Result<()> {
    for (chart, file) in [
        ("kube-vip", "rules.yaml"),
        ("kube-vip", "dashboard.json"),
        ("kube-vip-cloud-provider", "rules.yaml"),
    ] {
        let copy = root().join(format!("manifests/charts/{chart}/files/{file}"));
        if std::env::var_os("UPDATE").is_some() {
            std::fs::copy(path(file), &copy)?;
        }
        ensure!(
            std::fs::read_to_string(copy)? == read(file)?,
            "run UPDATE=1 cargo test --workspace --test netns monitoring::files"
        );
    }
    Ok(())
}
