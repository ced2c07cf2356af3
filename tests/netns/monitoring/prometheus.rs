//! Prometheus on a host of a segment. It finds the pods as in a cluster: by scrape.yaml and the API server.

use super::{files, promtool};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tests::cluster::wait;
use tests::e2e_hosts::CLIENT;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::lan::Lan;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;

/// How long it may take to start.
const START: Duration = Duration::from_secs(20);
const URL: &str = "http://127.0.0.1:9090";

/// A running Prometheus; it ends with this value.
pub(crate) struct Prometheus {
    lan: Lan,
    running: Running,
    _gate: ApiUplink,
    _folder: ScratchFolder,
}

impl Prometheus {
    pub(crate) async fn start(segment: &BareSegment) -> Result<Self> {
        let program = promtool::program("prometheus").await?;
        let folder = ScratchFolder::new()?;
        let config = config(segment.api.admin())?;
        std::fs::write(folder.join("prometheus.yml"), config.to_string())?;
        let gate = ApiUplink::open(segment, CLIENT, segment.api.address())?;
        let mut command = segment.on(CLIENT, "setpriv");
        command.args(["--pdeathsig", "KILL", "--", &program]).args(["--log.level", "warn"]);
        command.args(["--web.listen-address", "127.0.0.1:9090"]);
        command.arg("--config.file").arg(folder.join("prometheus.yml"));
        command.arg("--storage.tsdb.path").arg(folder.join("data"));
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let lan = Lan::clone(segment);
        let running = Running::start(command)?;
        let prometheus = Self { lan, running, _gate: gate, _folder: folder };
        let ready = wait::answer("Prometheus", START, || prometheus.get("/-/ready", "")).await;
        ready.with_context(|| prometheus.last_lines())?;
        Ok(prometheus)
    }

    pub(crate) fn last_lines(&self) -> String {
        self.running.last_lines()
    }

    async fn get(&self, path: &str, query: &str) -> Result<String> {
        let mut command = self.lan.on(CLIENT, "curl");
        command.args([
            "--silent",
            "--show-error",
            "--fail-with-body",
            "--noproxy",
            "*",
            "--max-time",
            "5",
        ]);
        command.args([
            "--get",
            "--data-urlencode",
            &format!("query={query}"),
            &format!("{URL}{path}"),
        ]);
        output(command).await
    }

    /// The rows that `query` has now.
    pub(crate) async fn query(&self, query: &str) -> Result<Vec<Value>> {
        let answer: Value = serde_json::from_str(&self.get("/api/v1/query", query).await?)?;
        ensure!(answer["status"] == "success", "{answer}");
        Ok(answer["data"]["result"].as_array().cloned().unwrap_or_default())
    }

    /// The summaries of all alerts whose condition holds, also of those that wait before they fire.
    pub(crate) async fn alert_summaries(&self) -> Result<Vec<String>> {
        let answer: Value = serde_json::from_str(&self.get("/api/v1/alerts", "").await?)?;
        let alerts = answer["data"]["alerts"].as_array().context("no list of alerts")?;
        let summary = |alert: &Value| alert["annotations"]["summary"].as_str().map(str::to_owned);
        alerts.iter().map(|alert| summary(alert).context("no summary")).collect()
    }
}

/// rules.yaml and scrape.yaml, with an API server outside of a cluster.
fn config(kubeconfig: &Path) -> Result<Value> {
    let mut scrape = files::documents("scrape.yaml")?.remove(0);
    scrape["scrape_configs"][0]["kubernetes_sd_configs"][0]["kubeconfig_file"] = json!(kubeconfig);
    Ok(json!({
        "global": {"scrape_interval": "500ms", "scrape_timeout": "500ms", "evaluation_interval": "500ms"},
        "rule_files": [files::path("rules.yaml").canonicalize()?],
        "scrape_configs": scrape["scrape_configs"],
    }))
}
