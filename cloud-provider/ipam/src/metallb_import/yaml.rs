//! Writes the ConfigMap and the values of its keys.

use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Display;
use types::kubernetes::ObjectKey;

/// Words that YAML parsers read as something other than text.
const SPECIAL_WORDS: [&str; 12] =
    ["null", "true", "false", "yes", "no", "on", "off", "y", "n", "nan", "inf", "infinity"];

/// The value of a key `pool-NAME` or `peer-NAME`. Fields without a value are left out.
#[derive(Default)]
pub(super) struct Mapping(Vec<String>);

impl Mapping {
    /// Adds a value that never needs quotes.
    pub(super) fn plain(&mut self, name: &str, value: impl Display) {
        self.0.push(format!("{name}: {value}\n"));
    }

    pub(super) fn number(&mut self, name: &str, value: Option<u64>) {
        if let Some(value) = value {
            self.plain(name, value);
        }
    }

    pub(super) fn text(&mut self, name: &str, value: Option<String>) {
        if let Some(value) = value {
            self.plain(name, quoted(&value));
        }
    }

    pub(super) fn list(&mut self, name: &str, items: &[String]) {
        if !items.is_empty() {
            let items: Vec<_> = items.iter().map(|item| quoted(item)).collect();
            self.plain(name, format!("[{}]", items.join(", ")));
        }
    }

    pub(super) fn into_text(self) -> String {
        self.0.concat()
    }
}

/// Returns the manifest of the ConfigMap `key` with the imported `data`.
#[must_use]
pub fn config_map_manifest(key: &ObjectKey, data: &BTreeMap<String, String>) -> String {
    let mut lines = vec![format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {}\n  namespace: {}\ndata:\n",
        quoted(&key.name),
        quoted(&key.namespace)
    )];
    for (name, value) in data {
        lines.push(format!("  {name}: |\n"));
        lines.extend(value.lines().map(|line| format!("    {line}\n")));
    }
    lines.concat()
}

/// Puts `text` in quotes, unless it is a simple name or IPv4 addresses.
fn quoted(text: &str) -> String {
    let is_simple =
        text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-./".contains(letter));
    let is_name = text.starts_with(char::is_alphabetic)
        && !SPECIAL_WORDS.contains(&text.to_lowercase().as_str());
    let is_ipv4 = text.matches('.').count() >= 3;
    if is_simple && (is_name || is_ipv4) {
        return text.to_owned();
    }
    Value::from(text).to_string()
}
