//! `--help`, `--version`, usage errors, and the identity of the process.

mod terminal;

use crate::log;
use serde::Serialize;
use std::fmt::Display;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;
use types::define_settings;
use types::help::{MAX_WIDTH, Page};
use types::text::printable;

/// Prints the help of `program` that `arguments` ask for; returns `None` if they ask for none.
#[must_use]
pub fn handle_help(program: &Page, arguments: &[&str]) -> Option<ExitCode> {
    let request = program.help_request(arguments)?;
    let status = print_stdout(&help_text(request.page));
    // After the page, so that it does not scroll out of sight.
    if let Some(word) = request.unknown_command {
        print_stderr(&format!("\n{}", request.page.unknown_command_message(word)));
    }
    Some(status)
}

/// Returns the text of `page`, wrapped to the terminal.
#[must_use]
pub fn help_text(page: &Page) -> String {
    page.render(terminal::columns().unwrap_or(MAX_WIDTH))
}

/// Handles `--version` and `version`; returns `None` if neither was given.
#[must_use]
pub fn handle_version(arguments: &[String], program: &str, version: &str) -> Option<ExitCode> {
    let has_flag = arguments.iter().any(|argument| argument == "--version");
    if has_flag || arguments.first().is_some_and(|first| first == "version") {
        return Some(print_stdout(&format!("{program} {version}\n")));
    }
    None
}

/// Prints that `word` is no command of `program`, and returns exit status 2.
#[must_use]
pub fn exit_with_unknown_command(program: &Page, word: &str) -> ExitCode {
    let message = program.unknown_command_message(word);
    exit_with_usage_error(&format!("{message}; see {} --help", program.name))
}

/// Prints `text` to standard output and returns the exit status.
#[must_use]
pub fn print_stdout(text: &str) -> ExitCode {
    match std::io::stdout().write_all(text.as_bytes()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Prints a usage error to standard error and returns exit status 2.
#[must_use]
pub fn exit_with_usage_error(error: &dyn Display) -> ExitCode {
    print_stderr(error);
    ExitCode::from(2)
}

/// Prints `message` to standard error.
pub fn print_stderr(message: &dyn Display) {
    log::write_lines(log::Stream::Error, &message.to_string());
}

/// Variables that may hold a secret. No child process gets them.
pub const SECRET_VARIABLES: [&str; 5] =
    ["bgp_peerpass", "bgp_peers", "PACKET_AUTH_TOKEN", "PACKET_API_KEY", "METAL_API_KEY"];

/// The environment variables whose name and value are valid UTF-8.
#[must_use]
pub fn environment_variables() -> Vec<(String, String)> {
    let pairs = std::env::vars_os();
    pairs
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// The host name of the kernel; empty when it cannot be read.
#[must_use]
pub fn host_name() -> String {
    let read = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    read.trim().to_owned()
}

/// Returns `host` with a random suffix, the identity of this process in a Lease, as client-go programs build
/// it. Two processes on one host, or the same one before and after a restart, never share an identity.
#[must_use]
pub fn unique_name(host: &str) -> String {
    let random = RandomState::new().build_hasher().finish();
    format!("{host}_{random:016x}")
}

/// Output format of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// JSON for scripts.
    Json,
}

define_settings! {
    pub const OUTPUT_FLAG: OutputFormat {
        flag: "output", aliases: &["o"],
        default: "text", parser: OutputFormat::parse,
        value_name: "FORMAT",
        help: "Output format: text or json.",
    }
}

impl OutputFormat {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err(format!("{text:?} is not an output format, use text or json")),
        }
    }
}

/// Formats `value` as indented JSON, with fields in the order of their declaration.
#[must_use]
pub fn to_json(value: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(value);
    text.map_or_else(|error| error.to_string(), |text| text + "\n")
}

/// Number of spaces between two columns.
const COLUMN_SPACING: usize = 3;
/// Limit of a cell in bytes.
const MAX_CELL_LEN: usize = 1_024;
/// Limit of the width of a column: a longer cell does not move the other rows.
const MAX_COLUMN_WIDTH: usize = 200;

/// Formats `rows` under a header. Each column is as wide as its widest cell; lines have no trailing spaces.
#[must_use]
pub fn format_table<const COLUMNS: usize>(
    header: [&str; COLUMNS],
    rows: &[[String; COLUMNS]],
) -> String {
    let rows: Vec<_> =
        rows.iter().map(|row| row.each_ref().map(|cell| printable(cell, MAX_CELL_LEN))).collect();
    let mut widths = header.map(|cell| cell.chars().count());
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count()).min(MAX_COLUMN_WIDTH);
        }
    }
    let mut text = String::new();
    let header = header.map(Into::into);
    for row in std::iter::once(&header).chain(&rows) {
        let cells = row.iter().zip(widths);
        let line: String =
            cells.map(|(cell, width)| format!("{cell:<width$}{:COLUMN_SPACING$}", "")).collect();
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Formats a duration in its two largest units, such as `3m12s`.
#[must_use]
pub fn format_duration(seconds: f64) -> String {
    let duration = Duration::try_from_secs_f64(seconds).unwrap_or_default();
    let total_seconds = duration.as_secs();
    let (days, hours) = (total_seconds / 86_400, total_seconds / 3_600 % 24);
    let (minutes, rest) = (total_seconds / 60 % 60, total_seconds % 60);
    match (days, hours, minutes, rest) {
        (0, 0, 0, 0) => format!("{}ms", duration.as_millis()),
        (0, 0, 0, _) => format!("{rest}s"),
        (0, 0, ..) => format!("{minutes}m{rest}s"),
        (0, ..) => format!("{hours}h{minutes}m"),
        _ => format!("{days}d{hours}h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [["cidr-global", "1"], ["a", ""], ["é", "22"]].map(|row| row.map(str::to_owned));
        let expected = "\
POOL          SIZE
cidr-global   1
a
é             22
";
        assert_eq!(format_table(["POOL", "SIZE"], &rows), expected);
    }

    #[test]
    fn cell_is_limited_to_one_short_line() {
        let rows =
            [["a\nb\u{1b}".to_owned(), "1".to_owned()], ["x".repeat(250_000), "2".to_owned()]];
        let table = format_table(["NAME", "SIZE"], &rows);
        assert_eq!(table.lines().map(str::len).collect::<Vec<_>>(), [207, 204, 1_027]);
        assert!(table.contains("a\\nb\\u{1b} "));
    }

    #[test]
    fn durations_show_their_two_largest_units() {
        let each = [
            (0.0004, "0ms"),
            (0.75, "750ms"),
            (59.9, "59s"),
            (60.0, "1m0s"),
            (3_599.0, "59m59s"),
            (7_260.0, "2h1m"),
            (200_000.0, "2d7h"),
            (f64::NAN, "0ms"),
        ];
        for (seconds, expected) in each {
            assert_eq!(format_duration(seconds), expected);
        }
    }
}
