//! Commands of `kube-vip`. `--help`, dispatch and shell completion use the same list.

pub mod completion;
pub mod doctor;
pub mod dry_run;
pub mod manifest;
pub mod sample;
pub mod status;

use crate::commands::status::QueryCommand;
use crate::config::flags::{DAEMON_FLAGS, MANIFEST_FLAGS};
use crate::config::options::{SETTINGS, STANDALONE_SETTINGS};
use types::settings::{Setting, help_table};

/// A command.
#[derive(Debug, Clone, Copy)]
pub struct Command {
    /// Name on the command line.
    pub name: &'static str,
    /// Names in older versions of kube-vip, which are not documented.
    pub aliases: &'static [&'static str],
    /// Values of its first argument.
    pub kinds: &'static [&'static str],
    /// Description for `--help` and shell completion.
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

/// All commands, in the order of `--help`.
pub const COMMANDS: &[Command] = &[
    Command {
        name: "manager",
        aliases: &["service"],
        kinds: &[],
        about: "run kube-vip",
        options: || with_settings(DAEMON_FLAGS),
        action: Action::Announce,
    },
    Command {
        name: "start",
        aliases: &[],
        kinds: &[],
        about: "the same, and -c FILE names the configuration file",
        options: || with_settings(DAEMON_FLAGS),
        action: Action::Announce,
    },
    Command {
        name: status::STATUS.name,
        aliases: &[],
        kinds: &[],
        about: "print the owner of each VIP, as seen by the process on this host",
        options: status::STATUS.options,
        action: Action::Query(status::STATUS),
    },
    Command {
        name: status::BGP.name,
        aliases: &[],
        kinds: &[],
        about: "print BGP sessions and advertised routes",
        options: status::BGP.options,
        action: Action::Query(status::BGP),
    },
    Command {
        name: doctor::NAME,
        aliases: &[],
        kinds: &[],
        about: "print what would keep a VIP from answering, and the remedy",
        options: doctor::options,
        action: Action::Diagnose,
    },
    Command {
        name: "manifest",
        aliases: &[],
        kinds: &["pod", "daemonset", "rbac"],
        about: "print a static pod, a DaemonSet, or their RBAC rules",
        options: || with_settings(MANIFEST_FLAGS),
        action: Action::PrintManifest,
    },
    Command {
        name: "kubeadm",
        aliases: &[],
        kinds: &["init", "join"],
        about: "print a static pod for a kubeadm control-plane node",
        options: || with_settings(MANIFEST_FLAGS),
        action: Action::PrintManifest,
    },
    Command {
        name: "sample",
        aliases: &[],
        kinds: &["config", "manifest"],
        about: "print a configuration file for peers without a cluster, or its static pod",
        options: sample::options,
        action: Action::PrintSample,
    },
    Command {
        name: "completion",
        aliases: &[],
        kinds: completion::SHELLS,
        about: "print a shell completion script",
        options: Vec::new,
        action: Action::PrintCompletion,
    },
    Command {
        name: "version",
        aliases: &[],
        kinds: &[],
        about: "print the version",
        options: Vec::new,
        action: Action::PrintHelpOrVersion,
    },
    Command {
        name: "help",
        aliases: &[],
        kinds: &[],
        about: "print all commands and options",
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

    /// Returns the command line for `--help`, such as `kube-vip kubeadm init|join`.
    fn usage(&self) -> String {
        format!("kube-vip {} {}", self.name, self.kinds.join("|")).trim_end().to_owned()
    }
}

/// Returns the commands that query the process on this host.
pub fn queries() -> impl Iterator<Item = QueryCommand> + Send {
    COMMANDS.iter().filter_map(|command| match command.action {
        Action::Query(query) => Some(query),
        _ => None,
    })
}

/// Returns the text of `--help`.
#[must_use]
pub fn help() -> String {
    let width = COMMANDS.iter().map(|command| command.usage().len()).max().unwrap_or_default();
    let line = |command: &Command| format!("  {:<width$}   {}\n", command.usage(), command.about);
    let commands: String = COMMANDS.iter().map(line).collect();
    format!(
        "kube-vip announces the addresses of LoadBalancer Services and of the control plane from this node.\n\n\
         {commands}\n\
         Options, as flag or environment variable (a flag wins); docs/reference/kube-vip.md has the keys of a configuration file:\n{}\n\
         Options of peers without a cluster, and of load balancers:\n{}\n\
         Flags of manager only:\n{}\nFlags of manifest and kubeadm only:\n{}",
        help_table(SETTINGS),
        help_table(STANDALONE_SETTINGS),
        help_table(DAEMON_FLAGS),
        help_table(MANIFEST_FLAGS)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn help_has_every_command_and_names_are_unique() {
        let help = help();
        let mut names = BTreeSet::new();
        for command in COMMANDS {
            assert!(help.contains(&format!("\n  {} ", command.usage())), "{}", command.name);
            for name in std::iter::once(&command.name).chain(command.aliases) {
                assert!(names.insert(name), "{name} is listed twice");
                assert_eq!(Command::by_name(name).map(|found| found.name), Some(command.name));
            }
        }
    }
}
