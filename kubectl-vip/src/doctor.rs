//! `kubectl vip doctor`: runs `kube-vip doctor` in the pod of each node, and merges the findings.

use crate::args::{Args, DoctorOptions};
use crate::facts::service::DoctorFinding;
use crate::output::{Level, Report, Style, continued_row, count, line};
use cloud_provider::commands::api::all_objects;
use cloud_provider::commands::containers::ANNOUNCER_COMMANDS;
use cloud_provider::commands::installation::pods::Pod;
use cloud_provider::commands::installation::{Installation, Search};
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1;
use serde::{Deserialize, Serialize};
use shared::cli::print_stderr;
use shared::convert::{NodeObject, convert_node};
use std::collections::{BTreeMap, BTreeSet};
use std::process::{ExitCode, Stdio};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;
use types::kubernetes::NodeHealth;
use types::text::short_list;

/// Pods that are examined at once. Each lists all Services and Nodes.
const CONCURRENT_PODS: usize = 16;
/// The longest run of `kube-vip doctor`: four seconds for the cluster, then four for a cloud.
const EXAMINATION_TIME: Duration = Duration::from_secs(8);
/// What reaching the pod may take besides, unless `--request-timeout` says otherwise.
const EXEC_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_OUTPUT_LEN: u64 = 4 << 20;

/// The output.
#[derive(Debug, Serialize)]
struct Findings {
    ok: bool,
    failures: usize,
    warnings: usize,
    /// Those that were examined, or should have been.
    nodes: BTreeSet<String>,
    findings: Vec<MergedFinding>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct MergedFinding {
    level: Level,
    check: String,
    message: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    effect: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    remedy: String,
    nodes: BTreeSet<String>,
}

/// The findings of a node, or why there are none.
type Examination = (String, Result<Vec<DoctorFinding>, String>);

pub(crate) async fn run(args: &Args<'_>, options: &DoctorOptions) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let (installation, nodes) = tokio::join!(
        Installation::discover(&api, Search::Fast),
        api.list::<NodeObject>(all_objects::<v1::Node>(), "")
    );
    let notes = nodes.as_ref().err().map(|error| format!("cannot read the Nodes: {error}"));
    let nodes = nodes.into_iter().flatten().map(convert_node);
    let lost: BTreeSet<_> =
        nodes.filter(|node| node.health == NodeHealth::FAILING).map(|node| node.name.0).collect();
    let workloads = installation
        .workloads(|node| lost.contains(node))
        .map_err(|error| format!("cannot list the pods of kube-vip: {error}"))?;

    let all = workloads
        .iter()
        .filter(|workload| workload.container.is_announcer)
        .flat_map(|workload| &workload.pods);
    let is_wanted = |pod: &&Pod| options.nodes.is_empty() || options.nodes.contains(&pod.node);
    let pods: Vec<&Pod> = all.filter(is_wanted).collect();
    if let Some(node) = options.nodes.iter().find(|node| pods.iter().all(|pod| pod.node != **node))
    {
        return Err(format!("no pod of kube-vip was found on a node {node}"));
    }
    if pods.is_empty() {
        return Err("no pod of kube-vip was found: apply manifests/announcer.yaml".to_owned());
    }
    if pods.len() > CONCURRENT_PODS {
        let pods = count(pods.len(), "pod");
        print_stderr(&format!(
            "examining {pods}, {CONCURRENT_PODS} at a time; --node chooses some"
        ));
    }
    let examine_if_running = async |pod: &Pod| {
        let findings = match &pod.stopped {
            Some(reason) => Err(reason.clone()),
            None if lost.contains(&pod.node) => Err("the Node is not ready".to_owned()),
            None => examine(args, pod).await,
        };
        (pod.place().to_owned(), findings)
    };
    let examinations = stream::iter(pods).map(examine_if_running).buffer_unordered(CONCURRENT_PODS);
    let findings = Findings::merge(examinations.collect().await, options.strict);
    Ok(Findings { notes: notes.into_iter().collect(), ..findings }.print(args))
}

/// Runs `kube-vip doctor` in `pod`. kubectl does that, since it is there wherever its plugin is.
pub(crate) async fn examine(args: &Args<'_>, pod: &Pod) -> Result<Vec<DoctorFinding>, String> {
    #[derive(Deserialize)]
    struct Answer {
        findings: Vec<DoctorFinding>,
    }
    let mut command = Command::new("kubectl");
    command.args(args.kubectl_flags()).arg("exec");
    command.arg(format!("--namespace={}", pod.key.namespace)).arg(&*pod.key.name);
    command.arg(format!("--container={}", pod.container.field("name"))).arg("--");
    command.args(doctor_command_line(pod));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| format!("cannot start kubectl: {error}"))?;
    let outputs = futures::future::join(read(child.stdout.take()), read(child.stderr.take()));
    let limit = EXAMINATION_TIME.saturating_add(args.request_timeout.unwrap_or(EXEC_TIMEOUT));
    let outputs = tokio::time::timeout(limit, outputs).await;
    let (stdout, stderr) = outputs.map_err(|_| format!("no response within {limit:?}"))?;
    // The exit status says only whether there are failures.
    let answer = serde_json::from_slice::<Answer>(&stdout).map_err(|error| {
        let said = String::from_utf8_lossy(&stderr);
        // The URL of the request has the flags of the pod, which may include a password.
        let words = said
            .split_whitespace()
            .map(|word| if word.contains("command=") { "URL" } else { word });
        let said = words.collect::<Vec<_>>().join(" ");
        let said = said.replace(&*pod.key.name, "POD");
        if said.is_empty() { format!("unexpected answer: {error}") } else { said }
    })?;
    Ok(answer.findings)
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        // Ignore a read error: the caller parses whatever has arrived before it.
        drop(pipe.take(MAX_OUTPUT_LEN).read_to_end(&mut bytes).await);
    }
    bytes
}

/// Returns the command line of the pod with `doctor` for `manager`: flags are settings, too.
fn doctor_command_line(pod: &Pod) -> Vec<&str> {
    let words: Vec<&str> = pod.container.command_line().collect();
    let program = words.first().filter(|first| first.ends_with("kube-vip")).unwrap_or(&"/kube-vip");
    let flags = words.iter().skip_while(|word| !ANNOUNCER_COMMANDS.contains(word)).skip(1);
    [program, &"doctor"].into_iter().chain(flags).chain([&"--output=json"]).copied().collect()
}

impl Findings {
    fn merge(examinations: Vec<Examination>, is_strict: bool) -> Self {
        let mut merged: BTreeMap<DoctorFinding, BTreeSet<String>> = BTreeMap::new();
        let mut nodes = BTreeSet::new();
        for (node, findings) in examinations {
            for finding in findings.unwrap_or_else(|why| vec![not_examined(&why)]) {
                merged.entry(finding).or_default().insert(node.clone());
            }
            nodes.insert(node);
        }
        let findings = merged.into_iter().map(|(finding, nodes)| {
            let DoctorFinding { level, check, message, effect, remedy, .. } = finding;
            let level = match level.as_str() {
                "ok" => Level::Ok,
                "fails" => Level::Fails,
                _ => Level::Warning,
            };
            MergedFinding { level, check, message, effect, remedy, nodes }
        });
        let mut findings: Vec<_> = findings.collect();
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.level));
        let with = |level| findings.iter().filter(|finding| finding.level == level).count();
        let (failures, warnings) = (with(Level::Fails), with(Level::Warning));
        let ok = failures == 0 && !(is_strict && warnings > 0);
        Self { ok, failures, warnings, nodes, findings, notes: Vec::new() }
    }

    fn names(&self, nodes: &BTreeSet<String>) -> String {
        if nodes.len() > 1 && *nodes == self.nodes {
            "all nodes".to_owned()
        } else {
            short_list(nodes)
        }
    }
}

fn not_examined(why: &str) -> DoctorFinding {
    DoctorFinding {
        level: "fails".to_owned(),
        check: "examined".to_owned(),
        message: format!("not examined: {why}"),
        ..DoctorFinding::default()
    }
}

impl Report for Findings {
    fn text(&self, style: Style) -> String {
        let mut text = String::new();
        // What is well but differs between nodes, such as their addresses, would fill the screen.
        let mut passed: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for finding in &self.findings {
            if finding.level == Level::Ok && finding.nodes != self.nodes {
                passed.entry(&finding.check).or_default().extend(finding.nodes.iter().cloned());
                continue;
            }
            text += &style.row(
                finding.level,
                &format!("{}: {}", self.names(&finding.nodes), finding.message),
            );
            for (name, sentence) in [("effect", &finding.effect), ("remedy", &finding.remedy)] {
                if !sentence.is_empty() {
                    text += &continued_row(&format!("{name}: {sentence}"));
                }
            }
        }
        let mut by_nodes: BTreeMap<BTreeSet<String>, Vec<&str>> = BTreeMap::new();
        for (check, nodes) in passed {
            by_nodes.entry(nodes).or_default().push(check);
        }
        for (nodes, checks) in by_nodes {
            let (nodes, checks) = (self.names(&nodes), checks.join(", "));
            text += &style.row(Level::Ok, &format!("{nodes}: further checks: {checks}"));
        }
        let (failures, warnings) =
            (count(self.failures, "failure"), count(self.warnings, "warning"));
        let summary = line(&format!("{}: {failures}, {warnings}", count(self.nodes.len(), "node")));
        format!("{text}\n{summary}\n")
    }

    fn is_well(&self) -> bool {
        self.ok
    }

    fn notes(&self) -> &[String] {
        &self.notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(level: &str, check: &str, message: &str, remedy: &str) -> DoctorFinding {
        let [level, check, message, remedy] = [level, check, message, remedy].map(str::to_owned);
        DoctorFinding { level, check, message, remedy, ..DoctorFinding::default() }
    }

    fn examined(node: &str) -> Examination {
        let findings = vec![
            finding("warning", "subnet", "no subnet of eth0 contains 10.0.0.1", "use \u{1b}[2Jone"),
            finding("ok", "api", "the API server answers", ""),
            finding("ok", "interface", &format!("eth0 has the address of {node}"), ""),
        ];
        (node.to_owned(), Ok(findings))
    }

    #[test]
    fn equal_findings_are_merged_and_warnings_fail_only_if_strict() {
        let merged = |is_strict| Findings::merge(vec![examined("n2"), examined("n1")], is_strict);
        let expected = "\
warning   all nodes: no subnet of eth0 contains 10.0.0.1
          remedy: use \\u{1b}[2Jone
ok        all nodes: the API server answers
ok        all nodes: further checks: interface

2 nodes: 0 failures, 1 warning
";
        assert_eq!(merged(false).text(Style::Plain), expected);
        assert_eq!((merged(false).ok, merged(true).ok), (true, false));
    }

    #[test]
    fn node_that_does_not_answer_is_named_first_and_fails() {
        let silent = ("n3".to_owned(), Err("no response within 13s".to_owned()));
        let merged = Findings::merge(vec![examined("n1"), examined("n2"), silent], false);
        let expected = "\
FAILS     n3: not examined: no response within 13s
warning   n1, n2: no subnet of eth0 contains 10.0.0.1
          remedy: use \\u{1b}[2Jone
ok        n1, n2: further checks: api, interface

3 nodes: 1 failure, 1 warning
";
        assert_eq!((merged.text(Style::Plain).as_str(), merged.ok), (expected, false));
    }
}
