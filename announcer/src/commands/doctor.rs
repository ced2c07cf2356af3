//! `kube-vip doctor`: looks for what would keep an address from answering, with the settings of `kube-vip manager`.

mod cloud;
mod host;
mod kubernetes;

use crate::commands::doctor::kubernetes::{
    ClusterFacts, find_foreign_nodes, read_cluster, request_api_facts,
};
use crate::config::control_plane::NOTHING_TO_DO;
use crate::config::flags::{DOCTOR_FLAGS, STRICT};
use crate::config::options::SETTINGS;
use crate::config::{
    ConfigErrors, DaemonConfig, Environment, LoadedFiles, ParsedConfig, other_options,
    query_addresses,
};
use crate::election::observer::observe_segment;
use crate::instance_lock::running_instance;
use crate::k8s::node_name::correct_node_name;
use crate::net::link_monitor::list_vips;
use announcer_core::doctor::{
    Facts, Finding, Level, SegmentFacts, announced_vips, diagnose, diagnose_running,
};
use announcer_core::election::frame::HelloKey;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::state::State;
use announcer_core::planner::{Plan, plan};
use futures::future::{OptionFuture, join_all};
use prometheus_client::registry::Registry;
use serde::Serialize;
use shared::cli::{
    OUTPUT_FLAG, OutputFormat, exit_with_usage_error, handle_version, print_stdout, to_json,
};
use shared::clock::Clock;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{self, KubeConnection};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use types::settings::Setting;
use types::text::printable;

/// Limit of a sentence of a finding, in bytes.
const MAX_SENTENCE_LEN: usize = 1_024;
/// Name of the subcommand.
pub(super) const NAME: &str = "doctor";

/// The JSON output.
#[derive(Debug, Serialize)]
struct Report<'a> {
    node: &'a str,
    instance: &'a str,
    failures: usize,
    warnings: usize,
    findings: &'a [Finding],
}

/// The findings about one instance on one node.
struct Diagnosis {
    node: String,
    instance: String,
    findings: Vec<Finding>,
}

/// The parsed command line.
struct Arguments {
    config: Result<DaemonConfig, ConfigErrors>,
    files: LoadedFiles,
    /// Where the process may answer.
    addresses: Vec<SocketAddr>,
    output: OutputFormat,
    strict: bool,
}

/// Returns all options: those of `kube-vip manager`, and its own.
#[must_use]
pub fn options() -> Vec<Setting> {
    SETTINGS.iter().chain(DOCTOR_FLAGS).copied().collect()
}

/// Looks at this node and its cluster, and prints the findings.
pub async fn run(arguments: &[String], env: impl FnOnce() -> Environment) -> ExitCode {
    let program = format!("kube-vip {NAME}");
    if let Some(answer) = handle_version(arguments, &program, env!("CARGO_PKG_VERSION")) {
        return answer;
    }
    let Arguments { config, files, addresses, output, strict } = parse(arguments, &env());
    let diagnosis = match config {
        Ok(daemon_config) => Ok(diagnose_node(daemon_config, files, &addresses).await),
        Err(errors) if errors.0 == [NOTHING_TO_DO] => {
            diagnose_processes(&addresses).await.ok_or(errors)
        }
        Err(errors) => Err(errors),
    };
    let Diagnosis { node, instance, findings } = match diagnosis {
        Ok(diagnosis) => diagnosis,
        Err(errors) => return exit_with_usage_error(&errors),
    };
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    let (failures, warnings) = (count(Level::Fails), count(Level::Warning));
    let text = match output {
        OutputFormat::Text => render(&findings),
        OutputFormat::Json => to_json(&Report {
            node: &node,
            instance: &instance,
            failures,
            warnings,
            findings: &findings,
        }),
    };
    let printed = print_stdout(&text);
    if failures > 0 || strict && warnings > 0 { ExitCode::FAILURE } else { printed }
}

/// Parses the options as `kube-vip manager` does.
fn parse(arguments: &[String], env: &Environment) -> Arguments {
    let all_options: Vec<Setting> = options().into_iter().chain(other_options().copied()).collect();
    let mut parsed = ParsedConfig::parse(&all_options, arguments, env);
    let (output, strict) = (parsed.options.get(&OUTPUT_FLAG), parsed.options.get(&STRICT));
    let addresses = query_addresses(&mut parsed.options);
    let files = parsed.load_files();
    Arguments { config: parsed.daemon_config, files, addresses, output, strict }
}

async fn diagnose_node(
    daemon_config: DaemonConfig,
    files: LoadedFiles,
    addresses: &[SocketAddr],
) -> Diagnosis {
    let facts = gather_facts(daemon_config, files, addresses).await;
    let findings = diagnose(&facts);
    Diagnosis { node: facts.config.node.0, instance: facts.sender.instance, findings }
}

/// Without settings, only the processes that answer at `addresses` can be checked. Returns `None` if there is none.
async fn diagnose_processes(addresses: &[SocketAddr]) -> Option<Diagnosis> {
    let answers = join_all(addresses.iter().copied().map(host::query_any_process)).await;
    let processes = Vec::from_iter(answers.into_iter().flatten());
    let first = processes.first()?;
    let node = first.status.as_ref().map(|status| status.node.clone()).unwrap_or_default();
    Some(Diagnosis {
        node,
        instance: first.instance.clone(),
        findings: diagnose_running(&processes),
    })
}

/// Collects all facts. Every part has a timeout: four seconds for the cluster and for the cloud, three for each other.
async fn gather_facts(
    mut daemon_config: DaemonConfig,
    files: LoadedFiles,
    addresses: &[SocketAddr],
) -> Facts {
    let requests = ApiRequestMetrics::register(&mut Registry::default());
    let connect = || kube_client::connect_lazily(&daemon_config.kubeconfig_search, &requests);
    let connection = daemon_config.mode.standalone().is_none().then(connect);
    if let Some(connection) = &connection {
        correct_node_name(&connection.client, &mut daemon_config, list_vips()).await;
    }
    let running =
        running_instance(&daemon_config.hello.sender.instance, daemon_config.scope_hash());
    if let Some(name) = &running {
        daemon_config.set_instance(name);
    }
    let (process, answer) =
        host::query_process_state(&daemon_config.hello.sender, addresses, running.is_some()).await;
    let (cluster, api) = tokio::join!(
        read_cluster(&daemon_config, connection.as_ref(), answer.is_some()),
        OptionFuture::from(
            connection
                .as_ref()
                .map(|connection| request_api_facts(&daemon_config, &connection.client))
        ),
    );
    let ClusterFacts { planner, unread_lists, has_unread_nodes } = cluster;
    let (address, status) = answer.unzip();
    let plan = plan(planner.state(), &daemon_config.planner);
    let key = files.hello_key.map(Arc::new);
    let (segments, missing_features, cloud, bgp_sessions) = tokio::join!(
        observe_segments(&daemon_config, &plan, &planner.state().common, key),
        host::missing_features(&daemon_config, &plan),
        cloud::ask_cloud(&daemon_config, connection.as_ref(), &plan),
        OptionFuture::from(address.map(host::query_bgp)),
    );
    let foreign_nodes = match connection.as_ref().filter(|_| has_unread_nodes) {
        Some(KubeConnection { client, .. }) => {
            find_foreign_nodes(client, &planner, segments.values()).await
        }
        None => BTreeSet::new(),
    };
    Facts {
        sysctls: host::sysctls(plan.election.vip_groups.keys()),
        capabilities: host::capabilities(),
        programs: host::other_programs(),
        hellos: daemon_config.hello.interval.is_some(),
        hello_port: daemon_config.hello.port,
        sender: daemon_config.hello.sender,
        setting_warnings: daemon_config.warnings,
        config: daemon_config.planner,
        planner,
        unread_lists,
        has_unread_nodes,
        foreign_nodes,
        missing_features,
        status,
        bgp_sessions: bgp_sessions.unwrap_or_default(),
        process,
        api,
        segments,
        cloud,
    }
}

/// Listens on every interface that the plan uses and that has a carrier, all at the same time.
async fn observe_segments(
    daemon_config: &DaemonConfig,
    plan: &Plan,
    state: &State,
    key: Option<Arc<HelloKey>>,
) -> BTreeMap<InterfaceName, SegmentFacts> {
    let vips = announced_vips(plan);
    let usable = vips.iter().filter_map(|(name, vips)| {
        let interface = state.network.interface(name)?;
        (interface.carrier && interface.mac.is_some()).then_some((interface, vips))
    });
    let (budget, clock) = (ArpBudget::new(daemon_config.arp_max_rate), Clock::start());
    budget.set_links(state.network.links());
    let observed = usable.map(|(interface, vips)| {
        let (hellos, budget) = ((daemon_config.hello.port, key.clone()), budget.clone());
        async move {
            let facts = observe_segment(interface, hellos, vips, budget, clock).await;
            (interface.name.clone(), facts)
        }
    });
    join_all(observed).await.into_iter().collect()
}

/// Returns the findings as text: a line each, and effect and remedy below those that need one.
fn render(findings: &[Finding]) -> String {
    let mut text = String::new();
    for finding in findings {
        let level = match finding.level {
            Level::Fails => "FAILS",
            Level::Warning => "warning",
            Level::Ok => "ok",
        };
        text.push_str(&format!("{level:<7}   {}\n", printable(&finding.message, MAX_SENTENCE_LEN)));
        for (name, sentence) in [("effect", &finding.effect), ("remedy", &finding.remedy)] {
            if !sentence.is_empty() {
                let sentence = printable(sentence, MAX_SENTENCE_LEN);
                text.push_str(&format!("{:10}{name}: {sentence}\n", ""));
            }
        }
    }
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    let noun =
        |count: usize, one: &str| format!("{count} {one}{}", if count == 1 { "" } else { "s" });
    let (failures, warnings) = (count(Level::Fails), count(Level::Warning));
    text + &format!("\n{}, {}\n", noun(failures, "failure"), noun(warnings, "warning"))
}

#[cfg(test)]
mod tests;
