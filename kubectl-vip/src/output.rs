//! What all commands print alike: levels, colours, and text that cannot steer a terminal.

use crate::args::Args;
use cloud_provider::commands::output::print_escaped;
use serde::Serialize;
use shared::cli::{OutputFormat, print_stderr, print_stdout, to_json};
use std::io::IsTerminal;
use std::process::ExitCode;
use types::text::printable;

/// Limit of a message, in bytes.
const MAX_LINE_LEN: usize = 1_500;

/// The result of a check, the worst last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    Ok,
    /// Does not apply, or depends on something that has failed.
    Skipped,
    /// Could not be read.
    Unknown,
    Warning,
    Fails,
}

impl Level {
    pub(crate) fn is_wrong(self) -> bool {
        self >= Self::Warning
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Skipped => "-",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Fails => "FAILS",
        }
    }
}

/// Whether text gets colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Plain,
    Coloured,
}

impl Style {
    fn new(is_terminal: bool, environment: &[(String, String)]) -> Self {
        let refuses = |(name, value): &(String, String)| match name.as_str() {
            "NO_COLOR" => !value.is_empty(),
            "TERM" => value == "dumb",
            _ => false,
        };
        if is_terminal && !environment.iter().any(refuses) { Self::Coloured } else { Self::Plain }
    }

    /// Returns `text`, which has to be printable already, in the colour of `level`.
    pub(crate) fn paint(self, level: Level, text: &str) -> String {
        let code = match level {
            Level::Ok => 32,
            Level::Skipped | Level::Unknown => 2,
            Level::Warning => 33,
            Level::Fails => 31,
        };
        match self {
            Self::Plain => text.to_owned(),
            Self::Coloured => format!("\u{1b}[{code}m{text}\u{1b}[0m"),
        }
    }

    /// Returns a line that begins with the word for `level`.
    pub(crate) fn row(self, level: Level, text: &str) -> String {
        format!("{}   {}\n", self.paint(level, &format!("{:<7}", level.word())), line(text))
    }
}

/// Returns a line that goes on below the text of a [`Style::row`].
pub(crate) fn continued_row(text: &str) -> String {
    format!("{:10}{}\n", "", line(text))
}

/// Returns `text` as one line of limited length, without control characters.
pub(crate) fn line(text: &str) -> String {
    printable(text, MAX_LINE_LEN).into_owned()
}

/// Returns `1 pod` or `2 pods`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// The result of a command.
pub(crate) trait Report: Serialize {
    /// Returns it as text, in which all that is from the cluster is printable.
    fn text(&self, style: Style) -> String;

    fn is_well(&self) -> bool;

    /// Returns what could not be read.
    fn notes(&self) -> &[String];

    /// Prints it, and returns the exit status.
    fn print(&self, args: &Args<'_>) -> ExitCode
    where
        Self: Sized,
    {
        let style = Style::new(std::io::stdout().is_terminal(), args.environment);
        let printed = match args.output {
            OutputFormat::Text => print_stdout(&self.text(style)),
            OutputFormat::Json => print_escaped(&to_json(self)),
        };
        // Last, so that they do not scroll out of sight.
        for note in self.notes() {
            print_stderr(&line(note));
        }
        if self.is_well() { printed } else { ExitCode::FAILURE }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_terminal_gets_colours_unless_the_user_refuses_them() {
        let style = |is_terminal, name: &str, value: &str| {
            Style::new(is_terminal, &[(name.to_owned(), value.to_owned())])
        };
        assert_eq!(style(true, "NO_COLOR", ""), Style::Coloured);
        assert_eq!(style(false, "TERM", "xterm"), Style::Plain);
        assert_eq!(style(true, "NO_COLOR", "1"), Style::Plain);
        assert_eq!(style(true, "TERM", "dumb"), Style::Plain);
        let row = Style::Coloured.row(Level::Fails, "a\u{1b}[2J\nb");
        assert_eq!(row, "\u{1b}[31mFAILS  \u{1b}[0m   a\\u{1b}[2J\\nb\n");
    }
}
