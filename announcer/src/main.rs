//! `kube-vip`: makes addresses of Services and of the control plane reachable from this node.

use announcer::commands::manifest::GeneratedManifest;
use announcer::commands::{Action, Command, completion, doctor, dry_run, help, manifest, sample};
use announcer::config::cloud::CloudFiles;
use announcer::config::file::ConfigFile;
use announcer::config::{ConfigErrors, Environment, ParsedConfig, bgp, standalone};
use announcer::reload::ConfigSources;
use announcer::{app, config, memory_lock};
use shared::cli::{
    environment_variables, exit_with_unknown_command, exit_with_usage_error, handle_help,
    handle_version, help_text, host_name, print_stderr, print_stdout,
};
use std::process::ExitCode;
use tokio::runtime::Builder;

fn main() -> ExitCode {
    shared::resolver::disable_nss_modules();
    // Hellos and VIPs must never be late and have their own threads. A second worker here would only add wake-ups.
    let runtime = match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print_stderr(&format!("cannot start: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let status = runtime.block_on(run_command());
    // The process must not wait for a DNS server that does not answer.
    runtime.shutdown_background();
    shared::log::flush();
    status
}

async fn run_command() -> ExitCode {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    // Old guides name the program, which is the entry point of the image now: `docker run IMAGE /kube-vip sample manifest`.
    if arguments.first().is_some_and(|first| first == "/kube-vip") {
        arguments.remove(0);
    }
    let (name, rest) = match arguments.split_first() {
        Some((name, rest)) => (name.as_str(), rest),
        None => return exit_with_usage_error(&help_text(&help::PROGRAM)),
    };
    let words: Vec<&str> = arguments.iter().map(|word| Command::current_name(word)).collect();
    if let Some(answer) = handle_help(&help::PROGRAM, &words) {
        return answer;
    }
    let action = Command::by_name(name).map(|command| command.action);
    // These answer `--version` with their own name.
    match action {
        Some(Action::Query(query)) => return query.run(rest, &environment_variables()).await,
        Some(Action::Diagnose) => {
            let (arguments, has_c) = standalone::start_arguments(rest);
            // For manager, -c is the name of a ConfigMap.
            let is_file = |file: ConfigFile| file.text.is_ok() || file.path.contains('/');
            let is_start = has_c && ConfigFile::load(&arguments, &[]).is_some_and(is_file);
            let arguments = if is_start { &arguments } else { rest };
            let env =
                || Environment { is_start, file_of_start: is_start, ..read_environment(arguments) };
            return doctor::run(arguments, || read_daemon_environment(arguments, env())).await;
        }
        _ => {}
    }
    let version = env!("CARGO_PKG_VERSION");
    if let Some(answer) = handle_version(&arguments, "kube-vip", version) {
        return answer;
    }
    match action {
        Some(Action::Announce) if name == "start" => {
            let (arguments, file_of_start) = standalone::start_arguments(rest);
            let env = Environment { is_start: true, file_of_start, ..read_environment(&arguments) };
            run_daemon(arguments, env).await
        }
        Some(Action::Announce) => run_daemon(rest.to_vec(), read_environment(rest)).await,
        Some(Action::PrintManifest) => {
            print_manifest(manifest::generate(name, rest, &read_environment(rest)))
        }
        Some(Action::PrintSample) => print_manifest(sample::generate(rest, &read_environment(&[]))),
        Some(Action::PrintCompletion) => match completion::script(rest) {
            Ok(text) => print_stdout(&text),
            Err(error) => exit_with_usage_error(&error),
        },
        Some(Action::Query(_) | Action::Diagnose | Action::PrintHelpOrVersion) | None => {
            exit_with_unknown_command(&help::PROGRAM, name)
        }
    }
}

fn print_manifest(generated: Result<GeneratedManifest, ConfigErrors>) -> ExitCode {
    match generated {
        Ok(printed) => {
            for warning in &printed.warnings {
                print_stderr(warning);
            }
            print_stdout(&printed.yaml)
        }
        Err(error) => exit_with_usage_error(&error),
    }
}

fn read_environment(arguments: &[String]) -> Environment {
    let environment = environment_variables();
    Environment {
        config_file: ConfigFile::load(arguments, &environment),
        is_start: false,
        file_of_start: false,
        variables: environment,
        host_name: host_name(),
        pod_namespace: shared::kube_client::pod_namespace(),
        bgp_password: None,
        cloud_files: None,
    }
}

/// Returns the environment of commands that use the options of the daemon, which may name files with secrets.
fn read_daemon_environment(arguments: &[String], env: Environment) -> Environment {
    let cloud_files = Some(CloudFiles::read(arguments, &env));
    Environment { bgp_password: bgp::read_password_file(arguments, &env), cloud_files, ..env }
}

async fn run_daemon(arguments: Vec<String>, env: Environment) -> ExitCode {
    let env = read_daemon_environment(&arguments, env);
    let mut parsed_config = ParsedConfig::parse(&config::all_options(), &arguments, &env);
    let loaded_files = parsed_config.load_files();
    if parsed_config.daemon_config.is_err() {
        parsed_config.warnings.iter().for_each(|warning| print_stderr(warning));
    }
    if let Some(output) = parsed_config.dry_run {
        return dry_run::print(&parsed_config, output);
    }
    let daemon_config = match parsed_config.daemon_config {
        Ok(daemon_config) => daemon_config,
        Err(error) => return exit_with_usage_error(&error),
    };
    let locked = memory_lock::lock_program();
    shared::log::start(
        daemon_config.log_level,
        daemon_config.log_format,
        shared::log::LogRateLimit::Limited,
    );
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "starting kube-vip");
    if let Err(error) = locked {
        tracing::info!(
            %error,
            "program is not locked in memory, so VIPs may move when memory is short; it needs the capability IPC_LOCK"
        );
    }
    daemon_config.warnings.iter().for_each(|warning| shared::log::warn_unlimited(warning));
    daemon_config.notes.iter().for_each(|note| tracing::info!("{note}"));
    if daemon_config.hello_key.is_none()
        && daemon_config.planner.hellos
        && daemon_config.mode.standalone().is_none()
    {
        tracing::info!(
            "hellos are not signed, so any host on the segment can take part in the election; see vip_hello_key"
        );
    }
    match app::run(daemon_config, loaded_files, ConfigSources { arguments, env }).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => exit_with_usage_error(&format!("{error:#}")),
    }
}
