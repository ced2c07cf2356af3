//! Reads the configuration file.

use crate::config::process::{CONFIG_FILE, HTTP_ADDRESS};
use crate::config::{Environment, standalone};
use announcer_core::vip::options::ARP;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, UserMessageFormatter};
use shared::limited_read::read_text;
use std::fmt;
use std::fs::File;
use types::settings::{FileValue, ParsedSettings, Setting, is_known_key, unknown_setting_message};
use types::text::{copy_and_paste_fault, with_copy_and_paste_fault};

/// Maximum size of a configuration file in bytes.
const MAX_FILE_SIZE: u64 = 1 << 20;

/// A configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFile {
    /// Path of the file.
    pub path: String,
    /// Contents, or the error from reading it.
    pub text: Result<String, String>,
}

impl ConfigFile {
    /// Reads the file that `arguments` or, failing that, `environment` name, if any.
    #[must_use]
    pub fn load(arguments: &[String], environment: &[(String, String)]) -> Option<Self> {
        let options = ParsedSettings::parse(&super::all_options(), arguments, environment);
        Some(Self::read(options.text(&CONFIG_FILE)?.to_owned()))
    }

    /// Reads the file at `path`.
    #[must_use]
    pub fn read(path: String) -> Self {
        let text = File::open(&path).and_then(|file| read_text(file, MAX_FILE_SIZE));
        Self { path, text: text.map_err(|error| error.to_string()) }
    }
}

/// What kind of configuration file there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileFormat {
    /// None, or one that cannot be read.
    Missing,
    /// It has no keys.
    Empty,
    /// That of the original kube-vip 0.1 to 0.3.
    First,
    /// That of later versions.
    Current,
}

/// Adds the options in `file` that neither a flag nor a variable sets.
pub(super) fn apply_config_file(
    options: &mut ParsedSettings,
    table: &[Setting],
    file: &ConfigFile,
    env: &Environment,
) -> FileFormat {
    let path = &file.path;
    let entries = match file.text.clone().and_then(|text| parse_entries(path, &text, env)) {
        Ok(entries) => entries,
        Err(error) => {
            options.file_unreadable = true;
            options.errors.push(format!("cannot read configuration file {path}: {error}"));
            return FileFormat::Missing;
        }
    };
    if entries.is_empty() {
        return FileFormat::Empty;
    }
    let is_first_format = standalone::is_first_format(&entries, env);
    let flattened = entries.into_iter().flat_map(|(key, value)| flatten_object(table, key, value));
    if is_first_format {
        merge_first_format(options, table, path, flattened);
        FileFormat::First
    } else {
        options.merge_file(table, path, flattened);
        FileFormat::Current
    }
}

/// Keys that the original kube-vip 0.1 to 0.3 printed and never used outside a cluster.
const ALWAYS_IGNORED: [&str; 2] = ["addPeersAsBackends", "enableLoadBalancer"];
/// Keys of those versions that later ones do not have.
const FORMER_KEYS: [&str; 3] = ["BGPConfig.IPv6", "BGPConfig.NextHop", "Peers"];
/// Begins a key that only holds YAML anchors, as in Compose files.
const ANCHOR_PREFIX: &str = "x-";

/// Adds a file of the original kube-vip 0.1 to 0.3. Those versions passed over unknown keys, and printed all others, with zero for "not set".
fn merge_first_format(
    options: &mut ParsedSettings,
    table: &[Setting],
    path: &str,
    entries: impl Iterator<Item = (String, FileValue)>,
) {
    let mut used = Vec::new();
    for (key, value) in entries {
        let is_one_of = |keys: &[&str]| keys.iter().any(|name| name.eq_ignore_ascii_case(&key));
        let is_zero = match &value {
            FileValue::Plain(text) => ["", "0", "false"].contains(&text.as_str()),
            other => *other == FileValue::Unset,
        };
        let turns_off =
            |setting: &Setting| setting.default == "true" && is_known_key(&[*setting], &key);
        let zero_counts = is_known_key(&[ARP.setting, HTTP_ADDRESS.setting], &key)
            || key.to_lowercase().starts_with("hello")
            || table.iter().any(turns_off);
        let shown = key.escape_debug();
        if is_one_of(&ALWAYS_IGNORED) {
            options
                .warnings
                .push(format!("{shown} in {path}: it has no effect, and never had one"));
        } else if is_known_key(table, &key) {
            used.extend((!is_zero || zero_counts).then_some((key, value)));
        } else if is_one_of(&FORMER_KEYS) {
            options
                .warnings
                .extend((!is_zero).then(|| format!("{shown} in {path}: it has no effect")));
        } else if !key.starts_with(ANCHOR_PREFIX) {
            let message = unknown_setting_message(table, &key);
            options.unknown_keys.push(format!("{shown} in {path}: {message}"));
        }
    }
    // Drop deprecation warnings: in this file format the old key names are correct.
    let warnings = options.warnings.len();
    options.merge_file(table, path, used);
    options.warnings.truncate(warnings);
}

/// Returns `key` with its value. An object whose fields are options is flattened into `KEY.FIELD` entries.
fn flatten_object(table: &[Setting], key: String, value: Value) -> Vec<(String, FileValue)> {
    let prefix = format!("{key}.");
    let is_nested_key = |name: &&str| {
        name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(&prefix))
    };
    let mut names = table.iter().flat_map(|setting| setting.keys);
    match value {
        Value::Object(fields) if names.any(is_nested_key) => {
            let fields = fields.into_iter().map(|(name, value)| (format!("{key}.{name}"), value));
            fields.flat_map(|(key, value)| flatten_object(table, key, value)).collect()
        }
        value => vec![(key, to_file_value(&value))],
    }
}

fn parse_entries(
    path: &str,
    text: &str,
    env: &Environment,
) -> Result<Vec<(String, Value)>, String> {
    // Unlike YAML, JSON allows a key twice in one object, and the files of users may have that.
    let is_json = path.to_lowercase().ends_with(".json");
    let duplicates = if is_json { DuplicateKeyPolicy::LastWins } else { DuplicateKeyPolicy::Error };
    let OrderedMap(entries) = parse_yaml(text, duplicates)?;
    if entries.is_empty() && env.file_of_start {
        return Err("it has no keys; kube-vip sample config prints a file".to_owned());
    }
    Ok(entries)
}

/// Parses YAML, of which JSON is a part.
fn parse_yaml(text: &str, duplicates: DuplicateKeyPolicy) -> Result<OrderedMap, String> {
    // Otherwise more than 32 lines of comments before a list are an error.
    let options = serde_saphyr::options! { emit_comments: false, duplicate_keys: duplicates };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let error = error.without_snippet().render_with_formatter(&UserMessageFormatter);
        with_copy_and_paste_fault(error, text)
    })
}

/// Parses another file that is one object, in YAML or JSON; `null` if it has no keys.
pub(super) fn parse_object(text: &str) -> Result<Value, String> {
    let OrderedMap(entries) = parse_yaml(text, DuplicateKeyPolicy::Error)?;
    // YAML takes a no-break space in the indentation for a part of the key.
    if let Some(fault) = entries.iter().find_map(|(key, _)| copy_and_paste_fault(text, key)) {
        return Err(format!("not valid YAML; {fault}"));
    }
    Ok(if entries.is_empty() { Value::Null } else { Value::Object(entries.into_iter().collect()) })
}

/// The entries of an object in file order; duplicate keys are kept.
struct OrderedMap(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for OrderedMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OrderedMapVisitor)
    }
}

struct OrderedMapVisitor;

impl<'de> Visitor<'de> for OrderedMapVisitor {
    type Value = OrderedMap;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a mapping of options")
    }

    /// An empty file.
    fn visit_unit<E>(self) -> Result<OrderedMap, E> {
        Ok(OrderedMap(Vec::new()))
    }

    /// The usual message quotes the text, which is a secret if the wrong file was named.
    fn visit_str<E: serde::de::Error>(self, _text: &str) -> Result<OrderedMap, E> {
        Err(E::invalid_type(serde::de::Unexpected::Other("plain text"), &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<OrderedMap, A::Error> {
        let mut pairs = Vec::new();
        while let Some((key, value)) = map.next_entry()? {
            pairs.push((key, value));
        }
        Ok(OrderedMap(pairs))
    }
}

fn to_file_value(value: &Value) -> FileValue {
    let join = |values: &Vec<Value>| values.iter().map(to_scalar).collect::<Option<Vec<_>>>();
    match value {
        Value::Null => Some(FileValue::Unset),
        Value::Array(values) => join(values).map(|texts| FileValue::Plain(texts.join(","))),
        one => to_scalar(one).map(FileValue::Plain),
    }
    .unwrap_or_else(|| FileValue::Nested(value.to_string()))
}

fn to_scalar(value: &Value) -> Option<String> {
    match value {
        Value::Bool(value) => Some(value.to_string()),
        Value::Number(value) => Some(value.to_string()),
        Value::String(value) => Some(value.clone()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests;
