//! Standard output that text from a cluster or a file cannot steer.

use std::process::ExitCode;
use types::text::printable;

/// Prints text, JSON or YAML without characters that command a terminal.
#[must_use]
pub fn print_escaped(text: &str) -> ExitCode {
    shared::cli::print_stdout(&escape(text))
}

/// Replaces each control character but the line feed by `\uXXXX`, which means the same in a string
/// of JSON or YAML. JSON itself escapes only those below the space.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut buffer = [0; 4];
    for letter in text.chars() {
        let encoded: &str = letter.encode_utf8(&mut buffer);
        if matches!(letter, '\n' | ' '..='~') || printable(encoded, usize::MAX) == encoded {
            escaped.push(letter);
        } else {
            escaped.push_str(&format!("\\u{:04x}", u32::from(letter)));
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_meaning_without_control_characters() {
        let text = "\u{e4}\u{1b}[2J\u{9b}2J\u{7f}\u{202e}";
        let escaped = escape(&serde_json::to_string(text).unwrap());
        assert_eq!(escaped, "\"\u{e4}\\u001b[2J\\u009b2J\\u007f\\u202e\"");
        assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), text);
    }
}
