//! The pages of `--help`: which page a command line asks for, and its layout at a given width.

use crate::settings::{Setting, ValueKind};
use crate::spelling::did_you_mean;

/// Longer lines are hard to read, however wide the terminal is.
pub const MAX_WIDTH: usize = 100;
/// With fewer columns most lines would hold a single word.
const MIN_WIDTH: usize = 40;
/// Indentation of an entry under a heading.
const ENTRY_INDENT: &str = "  ";
/// Indentation of what continues or describes an entry.
const DETAIL_INDENT: &str = "      ";
/// Ends a line of a shell command that goes on in the next one.
const CONTINUATION: &str = " \\";

/// The help of a program or of one of its commands.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Name of the program or command, one word.
    pub name: &'static str,
    /// What it does: the first line of the page, and its entry in the list of commands. No full stop.
    pub summary: &'static str,
    /// Paragraphs that follow the summary.
    pub description: &'static [&'static str],
    /// Forms of the command line.
    pub usage: &'static [&'static str],
    /// The pages of its subcommands.
    pub commands: &'static [Self],
    /// Examples.
    pub examples: &'static [Example],
    /// Returns its options.
    pub options: fn() -> Vec<OptionGroup>,
    /// Paragraphs at the end, such as exit statuses and where to read on.
    pub notes: &'static [&'static str],
}

/// A command line that can be pasted into a shell.
#[derive(Debug, Clone, Copy)]
pub struct Example {
    /// What it achieves.
    pub purpose: &'static str,
    /// The command line. It is wrapped at any space, so it must have no quoted ones.
    pub command: &'static str,
}

impl Example {
    /// Returns the words between the name of the program and a redirection.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let words = self.command.split(' ').skip(1);
        words.take_while(|word| *word != ">").map(str::to_owned).collect()
    }
}

/// Options under one heading.
#[derive(Debug, Clone)]
pub struct OptionGroup {
    /// The heading.
    pub heading: &'static str,
    /// The options.
    pub settings: Vec<Setting>,
}

impl OptionGroup {
    /// Returns a group of `settings`.
    #[must_use]
    pub fn new(heading: &'static str, settings: &[Setting]) -> Self {
        Self { heading, settings: settings.to_vec() }
    }
}

/// What a command line asks to be explained.
#[derive(Debug)]
pub struct HelpRequest<'a> {
    /// The page of the last command that was recognised.
    pub page: &'a Page,
    /// A word that follows that command, and is none of its subcommands.
    pub unknown_command: Option<&'a str>,
}

impl Page {
    /// What a definition does not name.
    pub const EMPTY: Self = Self {
        name: "",
        summary: "",
        description: &[],
        usage: &[],
        commands: &[],
        examples: &[],
        options: Vec::new,
        notes: &[],
    };

    /// Returns the help that the `arguments` of this program ask for, if any.
    #[must_use]
    pub fn help_request<'a>(&'a self, arguments: &[&'a str]) -> Option<HelpRequest<'a>> {
        // The last one counts, so that `help --help` explains the command `help`.
        let position =
            arguments.iter().rposition(|word| matches!(*word, "-h" | "--help" | "help"))?;
        let mut words = arguments.to_vec();
        words.remove(position);

        let mut page = self;
        for word in words {
            if word.starts_with('-') || page.commands.is_empty() {
                break;
            }
            match page.commands.iter().find(|command| command.name == word) {
                Some(command) => page = command,
                None => return Some(HelpRequest { page, unknown_command: Some(word) }),
            }
        }
        Some(HelpRequest { page, unknown_command: None })
    }

    /// Returns the message for `word`, which is none of the subcommands.
    #[must_use]
    pub fn unknown_command_message(&self, word: &str) -> String {
        let names: Vec<&str> = self.commands.iter().map(|command| command.name).collect();
        let suggestion = did_you_mean(word, &names);
        if suggestion.is_empty() && word.starts_with('-') {
            return format!("unknown command {word:?}: options come after the command");
        }
        format!("unknown command {word:?}{suggestion}")
    }

    /// Returns this page and those of all commands below it.
    #[must_use]
    pub fn all_pages(&self) -> Vec<Self> {
        let mut pages = vec![*self];
        for command in self.commands {
            pages.extend(command.all_pages());
        }
        pages
    }

    /// Returns the text for a terminal with this many `columns`.
    #[must_use]
    pub fn render(&self, columns: usize) -> String {
        let width = columns.clamp(MIN_WIDTH, MAX_WIDTH);
        let mut blocks = vec![wrap(&format!("{}.", self.summary), "", "", width)];
        for paragraph in self.description {
            blocks.push(wrap(paragraph, "", "", width));
        }
        let usage: Vec<String> =
            self.usage.iter().map(|form| wrap(form, ENTRY_INDENT, DETAIL_INDENT, width)).collect();
        blocks.push(format!("Usage:\n{}", usage.join("\n")));
        if !self.commands.is_empty() {
            blocks.push(render_commands(self.commands, width));
        }
        if !self.examples.is_empty() {
            blocks.push(render_examples(self.examples, width));
        }
        for group in self.option_groups() {
            let options: Vec<String> =
                group.settings.iter().map(|setting| render_option(setting, width)).collect();
            blocks.push(format!("{}:\n{}", group.heading, options.join("\n\n")));
        }
        for paragraph in self.notes {
            blocks.push(wrap(paragraph, "", "", width));
        }
        blocks.join("\n\n") + "\n"
    }

    /// Returns the options. Those without effect come last, because nobody has to read about them.
    fn option_groups(&self) -> Vec<OptionGroup> {
        let mut groups = (self.options)();
        let mut without_effect: Vec<Setting> = Vec::new();
        for group in &mut groups {
            without_effect.extend(group.settings.iter().filter(|setting| !setting.has_effect()));
            group.settings.retain(Setting::has_effect);
        }
        groups.push(OptionGroup::new("Accepted for compatibility", &without_effect));
        groups.retain(|group| !group.settings.is_empty());
        groups
    }
}

fn render_commands(commands: &[Page], width: usize) -> String {
    let name_width = commands.iter().map(|command| command.name.len()).max().unwrap_or_default();
    let mut entries = Vec::new();
    for command in commands {
        let name = format!("{ENTRY_INDENT}{:<name_width$}   ", command.name);
        entries.push(wrap(command.summary, &name, &" ".repeat(name.len()), width));
    }
    format!("Commands:\n{}", entries.join("\n"))
}

fn render_examples(examples: &[Example], width: usize) -> String {
    let comment = format!("{ENTRY_INDENT}# ");
    let command_width = width.saturating_sub(CONTINUATION.len());
    let mut entries = Vec::new();
    for example in examples {
        let purpose = wrap(example.purpose, &comment, &comment, width);
        let command = wrap(example.command, ENTRY_INDENT, DETAIL_INDENT, command_width);
        let command = command.replace('\n', &format!("{CONTINUATION}\n"));
        entries.push(format!("{purpose}\n{command}"));
    }
    format!("Examples:\n{}", entries.join("\n\n"))
}

fn render_option(setting: &Setting, width: usize) -> String {
    let mut lines = vec![
        wrap(&option_title(setting), ENTRY_INDENT, DETAIL_INDENT, width),
        wrap(setting.help, DETAIL_INDENT, DETAIL_INDENT, width),
    ];
    let mut details = Vec::new();
    // Without a flag the variable is the title.
    if !setting.flag.is_empty() && !setting.variable.is_empty() {
        details.push(format!("[env: {}]", setting.variable));
    }
    if !setting.default.is_empty() {
        details.push(format!("[default: {}]", setting.default));
    }
    if !details.is_empty() {
        lines.push(wrap(&details.join(" "), DETAIL_INDENT, DETAIL_INDENT, width));
    }
    lines.join("\n")
}

/// Returns how the option is written: as a flag, else as a variable, else as a key.
fn option_title(setting: &Setting) -> String {
    let is_switch = setting.kind == ValueKind::Bool;
    if !setting.flag.is_empty() {
        let flag = setting.flag_with_short_form();
        return if is_switch { flag } else { format!("{flag} {}", setting.value_name) };
    }
    if !setting.variable.is_empty() {
        let value = if is_switch { "true|false" } else { setting.value_name };
        return format!("{}={value} (environment variable)", setting.variable);
    }
    format!("{} (key in the configuration file)", setting.key())
}

/// Breaks `text` into lines of at most `width` columns. The first begins with `first_prefix`, the others with `prefix`. A word
/// that fits no line stays whole, so that a name can be copied and searched for.
fn wrap(text: &str, first_prefix: &str, prefix: &str, width: usize) -> String {
    let mut words = text.split_whitespace();
    let mut lines = Vec::new();
    let mut line = format!("{first_prefix}{}", words.next().unwrap_or_default());
    for word in words {
        let longer_line = format!("{line} {word}");
        if longer_line.chars().count() <= width {
            line = longer_line;
        } else {
            lines.push(line);
            line = format!("{prefix}{word}");
        }
    }
    lines.push(line);
    lines.join("\n")
}

#[cfg(test)]
mod tests;
