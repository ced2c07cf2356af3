//! Command-line commands. They read the cluster once and never write to it.
//!
//! ```text
//!   pools   cluster --> Snapshot --> Report --> tables or JSON
//!   check   files, cluster --> Snapshot --> findings --> text or JSON
//!   import  files or cluster --> objects of MetalLB --> ConfigMap, warnings
//! ```

pub mod check;
pub mod help;
pub mod import;
pub mod pools;
mod reservations;
mod yaml_limits;

use crate::config;
use crate::config::{CLUSTER_SETTINGS, ClusterOptions, SETTINGS};
use futures::future::LocalBoxFuture;
use shared::cli;
use shared::cli::{OUTPUT_FLAG, OutputFormat, print_stderr};
use std::process::ExitCode;
use types::settings::{ParsedSettings, Setting, unknown_variables};

/// All commands. Each has a page in [`help`].
const COMMANDS: [&Command; 3] = [&pools::COMMAND, &check::COMMAND, &import::COMMAND];

/// Runs the command that the first argument names. Returns `None` if it names none.
pub async fn run_command(
    arguments: &[String],
    environment: &[(String, String)],
) -> Option<ExitCode> {
    let (name, rest) = arguments.split_first()?;
    let command = COMMANDS.iter().find(|command| command.name == name)?;
    let program = format!("kube-vip-cloud-provider {name}");
    if let Some(exit_code) = cli::handle_version(rest, &program, env!("CARGO_PKG_VERSION")) {
        return Some(exit_code);
    }
    Some((command.run)(rest, environment).await)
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
    /// Runs it with its arguments and the environment, and returns the exit status.
    pub run: RunCommand,
}

/// Function that runs a command.
pub type RunCommand =
    for<'a> fn(&'a [String], &'a [(String, String)]) -> LocalBoxFuture<'a, ExitCode>;

/// All errors in the arguments of a command, one per line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid arguments for kube-vip-cloud-provider {command}:\n  {}\nsee --help for all flags", .faults.join("\n  "))]
pub(crate) struct UsageError {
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
        arguments: &[String],
        environment: &[(String, String)],
        parse_own_flags: impl FnOnce(&mut ParsedSettings, OutputFormat, ClusterOptions) -> T,
    ) -> Result<T, UsageError> {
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
        let cluster_options = config::cluster_options(&mut parsed_settings);
        let result = parse_own_flags(&mut parsed_settings, output, cluster_options);
        parsed_settings.warnings.iter().for_each(|warning| print_stderr(warning));
        if parsed_settings.errors.is_empty() {
            return Ok(result);
        }
        Err(UsageError { command: self.name, faults: parsed_settings.errors })
    }
}

#[cfg(test)]
mod golden;
