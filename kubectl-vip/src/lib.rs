//! A plugin for kubectl that says whether Services work, and why not.
//!
//! ```text
//!  API server, pods --gather--> Facts --chain--> a chain of links for each Service --> status, explain
//! ```
//!
//! `facts` and `chain` are pure. Only `drill`, `cleanup` and `uninstall` write to the cluster.

mod args;
mod chain;
mod cleanup;
mod doctor;
mod drill;
mod explain;
mod facts;
mod gather;
mod help;
mod kubeconfig;
mod output;
mod router_config;
mod status;
#[cfg(test)]
mod tests;

use args::{Args, Command};
use cloud_provider::commands::Invocation;
use shared::cli::{self, print_stderr};
use std::process::ExitCode;

/// What users type before a command.
const PROGRAM_NAME: &str = "kubectl vip";

/// Runs the command that `arguments` name, and returns the exit status.
pub async fn run(arguments: Vec<String>, environment: &[(String, String)]) -> ExitCode {
    let mut arguments = args::command_first(arguments);
    if arguments.is_empty() {
        arguments.push("help".to_owned());
    }
    // A Service may be called "help".
    let is_operand = |position: usize, word: &str| word == "help" && position > 0;
    let words = arguments.iter().map(String::as_str).enumerate();
    let words: Vec<&str> = words
        .filter(|(position, word)| !is_operand(*position, word))
        .map(|numbered| numbered.1)
        .collect();
    if let Some(exit_code) = cli::handle_help(&help::PROGRAM, &words) {
        return exit_code;
    }
    if let Some(code) = cli::handle_version(&arguments, "kubectl-vip", env!("CARGO_PKG_VERSION")) {
        return code;
    }
    let (args, command) = match args::parse(&arguments, environment) {
        Ok(parsed) => parsed,
        Err(error) => return cli::exit_with_usage_error(&error),
    };
    let ended = match command {
        Command::Cleanup { dry_run } => cleanup::run(&args, dry_run).await,
        Command::Uninstall { is_confirmed } => cleanup::uninstall::run(&args, is_confirmed).await,
        Command::Status => status::run(&args).await,
        Command::Explain(options) => explain::run(&args, &options).await,
        Command::Doctor(options) => doctor::run(&args, &options).await,
        Command::Drill(options) => drill::run(&args, &options).await,
        Command::RouterConfig(options) => router_config::run(&args, &options).await,
        Command::OfProvider(command, rest) => run_provider_command(&args, command, &rest).await,
    };
    ended.unwrap_or_else(|message| {
        print_stderr(&output::line(&message));
        ExitCode::FAILURE
    })
}

async fn run_provider_command(
    args: &Args<'_>,
    command: &cloud_provider::commands::Command,
    arguments: &[String],
) -> Result<ExitCode, String> {
    let running = (command.run)(Invocation {
        program: PROGRAM_NAME,
        arguments,
        environment: args.environment,
        kubeconfigs: Some(&args.kubeconfigs),
    });
    let Some(limit) = args.request_timeout else { return Ok(running.await) };
    let ended = tokio::time::timeout(limit, running).await;
    ended.map_err(|_| format!("the API server does not respond within {limit:?}"))
}
