//! Command-line commands. They read the cluster once and never write to it.
//!
//! ```text
//!   pools   cluster --> Snapshot --> Report --> tables or JSON
//!   check   files, cluster --> Snapshot --> findings --> text or JSON
//!   import  files or cluster --> objects of MetalLB --> ConfigMap, warnings
//! ```

pub mod api;
pub mod check;
pub mod containers;
pub mod help;
pub mod import;
pub mod installation;
pub mod output;
pub mod pools;
mod reservations;
pub mod running_provider;
mod yaml_limits;

use crate::config;
use crate::config::{CLUSTER_SETTINGS, ClusterOptions, SETTINGS};
use futures::future::LocalBoxFuture;
use shared::cli;
use shared::cli::{OUTPUT_FLAG, OutputFormat, print_stderr};
use shared::kube_client::KubeClientOptions;
use std::process::ExitCode;
use types::settings::{ParsedSettings, Setting, unknown_variables};

const PROGRAM_NAME: &str = "kube-vip-cloud-provider";

/// All commands. Each has a page in [`help`].
pub const COMMANDS: [&Command; 3] = [&pools::COMMAND, &check::COMMAND, &import::COMMAND];

/// Runs the command that the first argument names. Returns `None` if it names none.
pub async fn run_command(
    arguments: &[String],
    environment: &[(String, String)],
) -> Option<ExitCode> {
    let (name, rest) = arguments.split_first()?;
    let command = COMMANDS.iter().find(|command| command.name == name)?;
    let program = PROGRAM_NAME;
    let title = format!("{program} {name}");
    if let Some(exit_code) = cli::handle_version(rest, &title, env!("CARGO_PKG_VERSION")) {
        return Some(exit_code);
    }
    let invocation = Invocation { program, arguments: rest, environment, kubeconfigs: None };
    Some((command.run)(invocation).await)
}

/// How a command was started: by the cloud provider, or by the plugin for kubectl.
#[derive(Debug, Clone, Copy)]
pub struct Invocation<'a> {
    /// What was typed before the name of the command.
    pub program: &'static str,
    /// What was typed after it.
    pub arguments: &'a [String],
    /// The environment variables.
    pub environment: &'a [(String, String)],
    /// The way to the cluster, if the caller has its own flags for that.
    pub kubeconfigs: Option<&'a KubeClientOptions>,
}

/// A command and its flags.
#[derive(Debug)]
pub struct Command {
    /// Name on the command line.
    pub name: &'static str,
    /// A word that has to follow the name.
    pub operand: Option<&'static str>,
    /// The flags that only this command has.
    pub settings: &'static [Setting],
    /// Runs it, and returns the exit status.
    pub run: RunCommand,
}

/// Function that runs a command.
pub type RunCommand = for<'a> fn(Invocation<'a>) -> LocalBoxFuture<'a, ExitCode>;

/// All errors in the arguments of a command, one per line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid arguments for {program} {command}:\n  {}\nsee --help for all flags", .faults.join("\n  "))]
pub(crate) struct UsageError {
    program: &'static str,
    command: &'static str,
    faults: Vec<String>,
}

impl Command {
    /// Returns the flags of this command, followed by the common settings that select the cluster.
    #[must_use]
    pub fn all_settings(&self) -> Vec<Setting> {
        [self.settings, &CLUSTER_SETTINGS].concat()
    }

    /// Parses the arguments and the environment. `parse_own_flags` reads the flags of this command and builds the result.
    fn parse<T>(
        &self,
        invocation: Invocation<'_>,
        parse_own_flags: impl FnOnce(&mut ParsedSettings, OutputFormat, ClusterOptions) -> T,
    ) -> Result<T, UsageError> {
        let Invocation { program, arguments, environment, kubeconfigs } = invocation;
        let settings = self.all_settings();
        let mut parsed_settings = ParsedSettings::parse(&settings, arguments, environment);
        let mut words = std::mem::take(&mut parsed_settings.positional).into_iter();
        if let Some(operand) = self.operand
            && words.next().as_deref() != Some(operand)
        {
            parsed_settings.errors.push(format!("write {operand} after {}", self.name));
        }
        for argument in words {
            parsed_settings.errors.push(format!("unknown argument {argument:?}"));
        }
        for name in unknown_variables(SETTINGS, environment, &["KUBEVIP_"]) {
            parsed_settings.warnings.push(format!("unknown environment variable {name}"));
        }
        let output = parsed_settings.get(&OUTPUT_FLAG);
        let mut cluster_options = config::cluster_options(&mut parsed_settings);
        if let Some(kubeconfigs) = kubeconfigs {
            cluster_options.kubeconfigs = kubeconfigs.clone();
        }
        cluster_options.kubeconfigs.is_interactive = true;
        let result = parse_own_flags(&mut parsed_settings, output, cluster_options);
        parsed_settings.warnings.iter().for_each(|warning| print_stderr(warning));
        if parsed_settings.errors.is_empty() {
            return Ok(result);
        }
        Err(UsageError { program, command: self.name, faults: parsed_settings.errors })
    }
}

#[cfg(test)]
mod golden;
