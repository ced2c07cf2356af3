//! Commands of `kube-vip`. Dispatch and shell completion use the same list; [`help`] has a page for each.

pub mod completion;
pub mod doctor;
pub mod dry_run;
pub mod help;
pub mod manifest;
pub mod sample;
pub mod status;

use crate::commands::status::QueryCommand;
use crate::config::flags::{DAEMON_FLAGS, MANIFEST_FLAGS};
use crate::config::options::{SETTINGS, STANDALONE_SETTINGS};
use types::settings::Setting;

/// A command.
#[derive(Debug, Clone, Copy)]
pub struct Command {
    /// Name on the command line.
    pub name: &'static str,
    /// Names in older versions of the original kube-vip, which are not documented.
    pub aliases: &'static [&'static str],
    /// Values of its first argument.
    pub kinds: &'static [&'static str],
    /// Description for shell completion.
    pub about: &'static str,
    /// Returns its options.
    pub options: fn() -> Vec<Setting>,
    /// What it does.
    pub action: Action,
}

/// What a command does.
#[derive(Debug, Clone, Copy)]
pub enum Action {
    /// Announces VIPs until it is stopped.
    Announce,
    /// Queries the process on this host.
    Query(QueryCommand),
    /// Looks for what would keep a VIP from answering.
    Diagnose,
    /// Prints a manifest.
    PrintManifest,
    /// Prints a sample for hosts outside a cluster.
    PrintSample,
    /// Prints a shell completion script.
    PrintCompletion,
    /// Prints the help or the version, as `--help` and `--version` do with any command.
    PrintHelpOrVersion,
}

/// All commands.
pub const COMMANDS: &[Command] = &[
    Command {
        name: "manager",
        aliases: &["service"],
        kinds: &[],
        about: help::MANAGER.summary,
        options: || with_settings(DAEMON_FLAGS),
        action: Action::Announce,
    },
    Command {
        name: "start",
        aliases: &[],
        kinds: &[],
        about: help::START.summary,
        options: || with_settings(DAEMON_FLAGS),
        action: Action::Announce,
    },
    Command {
        name: status::STATUS.name,
        aliases: &[],
        kinds: &[],
        about: help::STATUS.summary,
        options: status::STATUS.options,
        action: Action::Query(status::STATUS),
    },
    Command {
        name: status::BGP.name,
        aliases: &[],
        kinds: &[],
        about: help::BGP.summary,
        options: status::BGP.options,
        action: Action::Query(status::BGP),
    },
    Command {
        name: doctor::NAME,
        aliases: &[],
        kinds: &[],
        about: help::DOCTOR.summary,
        options: doctor::options,
        action: Action::Diagnose,
    },
    Command {
        name: "manifest",
        aliases: &[],
        kinds: manifest::MANIFEST_KINDS,
        about: help::MANIFEST.summary,
        options: || with_settings(MANIFEST_FLAGS),
        action: Action::PrintManifest,
    },
    Command {
        name: "kubeadm",
        aliases: &[],
        kinds: manifest::KUBEADM_KINDS,
        about: help::KUBEADM.summary,
        options: || with_settings(MANIFEST_FLAGS),
        action: Action::PrintManifest,
    },
    Command {
        name: "sample",
        aliases: &[],
        kinds: sample::KINDS,
        about: help::SAMPLE.summary,
        options: sample::options,
        action: Action::PrintSample,
    },
    Command {
        name: "completion",
        aliases: &[],
        kinds: completion::SHELLS,
        about: help::COMPLETION.summary,
        options: Vec::new,
        action: Action::PrintCompletion,
    },
    Command {
        name: "version",
        aliases: &[],
        kinds: &[],
        about: help::VERSION.summary,
        options: Vec::new,
        action: Action::PrintHelpOrVersion,
    },
    Command {
        name: "help",
        aliases: &[],
        kinds: &[],
        about: help::HELP.summary,
        options: Vec::new,
        action: Action::PrintHelpOrVersion,
    },
];

/// Returns the general options, followed by `flags`.
fn with_settings(flags: &[Setting]) -> Vec<Setting> {
    SETTINGS.iter().chain(STANDALONE_SETTINGS).chain(flags).copied().collect()
}

impl Command {
    /// Returns the command called `name`.
    #[must_use]
    pub fn by_name(name: &str) -> Option<&'static Self> {
        COMMANDS.iter().find(|command| command.name == name || command.aliases.contains(&name))
    }

    /// Returns the name of the command if `word` is an old name of one, else `word`.
    #[must_use]
    pub fn current_name(word: &str) -> &str {
        Self::by_name(word).map_or(word, |command| command.name)
    }
}

/// Returns the commands that query the process on this host.
pub fn queries() -> impl Iterator<Item = QueryCommand> + Send {
    COMMANDS.iter().filter_map(|command| match command.action {
        Action::Query(query) => Some(query),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn command_names_are_unique() {
        let mut names = BTreeSet::new();
        for command in COMMANDS {
            for name in std::iter::once(&command.name).chain(command.aliases) {
                assert!(names.insert(name), "{name} is listed twice");
                assert_eq!(Command::by_name(name).map(|found| found.name), Some(command.name));
            }
        }
    }
}
