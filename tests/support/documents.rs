//! What the documents tell people to type: every command in their blocks of code.

use crate::local::root;
use anyhow::{Context, Result};
use std::fs;

/// Where each command is run: `command | place`, a line each.
pub const TABLE: &str = "tests/golden/documentation/commands.txt";
/// What a place begins with that is none.
pub const NOT_RUN: &str = "not run: ";
/// What stands before a command where a document shows its answer, too.
const TYPED: &str = "$ ";

/// A command of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// What is typed, in one line and without its comment.
    pub text: String,
    /// Whether [`TABLE`] says that no test runs it.
    pub not_run: bool,
}

/// All commands of the document `page`, a path from the top of the workspace, in their order.
///
/// # Errors
/// It cannot be read.
pub fn commands(page: &str) -> Result<Vec<Command>> {
    marked_commands(&read(page)?)
}

/// The commands of the section of `page` that has the second-level heading `title`.
///
/// # Errors
/// It cannot be read, or has no such section.
pub fn commands_of_section(page: &str, title: &str) -> Result<Vec<Command>> {
    let text = read(page)?;
    let section = section_of(&text, title);
    marked_commands(section.with_context(|| format!("{page} has no section {title:?}"))?)
}

fn read(page: &str) -> Result<String> {
    fs::read_to_string(root().join(page)).with_context(|| format!("cannot read {page}"))
}

fn section_of<'a>(text: &'a str, title: &str) -> Option<&'a str> {
    text.split("\n## ").find_map(|section| section.strip_prefix(title)?.strip_prefix('\n'))
}

fn marked_commands(text: &str) -> Result<Vec<Command>> {
    let table = read(TABLE)?;
    let command =
        |text| Command { not_run: table.contains(&format!("\n{text} | {NOT_RUN}")), text };
    Ok(commands_in(text).into_iter().map(command).collect())
}

/// The commands of a text: each line of a block that is indented by four blanks or fenced, with those that follow a `\`. A
/// block of another language than the shell's has none, and where `$ ` stands before what is typed, the other lines are what is
/// printed.
fn commands_in(text: &str) -> Vec<String> {
    let (mut commands, mut written) = (Vec::new(), String::new());
    let (mut fenced, mut foreign, mut shows) = (false, false, false);
    for line in text.lines() {
        let trimmed = line.trim();
        let typed = trimmed.strip_prefix(TYPED);
        let in_block = fenced || line.starts_with("    ") || trimmed.is_empty();
        shows = in_block && (shows || typed.is_some());
        if let Some(language) = trimmed.strip_prefix("```") {
            fenced = !fenced;
            foreign = fenced && !matches!(language, "" | "sh");
        } else if foreign || shows && typed.is_none() && written.is_empty() || trimmed.is_empty() {
        } else if fenced || line.starts_with("    ") {
            written.push_str(typed.unwrap_or(trimmed));
            if !written.ends_with('\\') {
                commands.extend(command(&std::mem::take(&mut written)));
            }
        }
    }
    commands
}

/// What is typed where `written` stands; nothing if that is a comment only.
fn command(written: &str) -> Option<String> {
    let typed = written.split(" # ").next().filter(|typed| !typed.starts_with("# "))?;
    Some(typed.replace('\\', " ").split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_split_into_lines_and_continuations_joined() {
        let text = "Words.\n\n    first  --flag   # why\n    second \\\n      --more   # and\n\n```sh\nthird\n```\n";
        assert_eq!(commands_in(text), ["first --flag", "second --more", "third"]);
    }

    #[test]
    fn non_shell_block_has_no_commands() {
        assert_eq!(commands_in("```frr\nrouter bgp 65000\n```\n\n    first\n"), ["first"]);
    }

    #[test]
    fn section_ends_at_the_next_heading_of_its_level() {
        let text = "# Page\n\n## Helm charts\nno\n## Helm\nfirst\n### More\nsecond\n## Other\nno\n";
        assert_eq!(section_of(text, "Helm"), Some("first\n### More\nsecond"));
        assert_eq!(section_of(text, "More"), None);
    }

    #[test]
    fn shown_output_is_no_command() {
        let text = "Words.\n\n    $ first\n    A  B\n\n    c  d\n    $ second \\\n      --more\n    e\n\nWords.\n\n    third\n";
        assert_eq!(commands_in(text), ["first", "second --more", "third"]);
    }
}
