//! Reads nested objects of a configuration file: keys in any case, and every fault with its path.
//!
//! A key needs no more than being read: that makes it known, a suggestion for misspelt ones, and a row of `--dry-run`.

use serde_json::Value;
use std::fmt::Display;
use types::settings::{NestedValue, ParsedSettings, Setting, SettingSource, whole_number};
use types::spelling::unknown_key_message;

/// The fields of one object that were not read yet.
pub(super) struct Fields<'a> {
    /// Where the object stands, such as `loadBalancers[0]`.
    path: String,
    /// ` in FILE`, or nothing.
    file: String,
    entries: Vec<(String, Value)>,
    /// The keys that were asked for.
    known: Vec<String>,
    /// Takes errors and warnings.
    pub(super) options: &'a mut ParsedSettings,
}

/// Returns the value of a `setting` that is written as an object or a list of them, with its name and file for messages.
pub(super) fn nested_value(
    options: &mut ParsedSettings,
    setting: &Setting,
) -> Option<(Value, Place)> {
    let (source, text) = options.source_and_value(setting)?;
    let value = serde_json::from_str(text)
        .ok()
        .filter(|value: &Value| value.is_object() || value.is_array())?;
    let place = match source {
        SettingSource::File { path, key } => {
            Place { path: key.clone(), file: format!(" in {path}") }
        }
        other => Place { path: other.to_string(), file: String::new() },
    };
    Some((value, place))
}

/// Where a value stands.
#[derive(Debug, Clone)]
pub(super) struct Place {
    path: String,
    file: String,
}

impl Place {
    /// Reads `value` as an object; `None` if it is none. Keys that `read` leaves are unknown.
    pub(super) fn read<T>(
        self,
        options: &mut ParsedSettings,
        value: Value,
        read: impl FnOnce(&mut Fields<'_>) -> Option<T>,
    ) -> Option<T> {
        let Self { path, file } = self;
        let Value::Object(entries) = value else {
            options.errors.push(format!("{path}{file}: expected keys with values"));
            return None;
        };
        let mut fields = Fields {
            path,
            file,
            entries: entries.into_iter().collect(),
            known: Vec::new(),
            options,
        };
        let result = read(&mut fields);
        for (key, _) in std::mem::take(&mut fields.entries) {
            let message = unknown_key_message(&key, fields.known.iter().map(String::as_str));
            fields.options.unknown_keys.push(format!("{}: {message}", fields.name(&key)));
        }
        result
    }

    /// Reads `value` as a list of objects; those with faults are left out.
    pub(super) fn read_list<T>(
        self,
        options: &mut ParsedSettings,
        value: Value,
        mut read: impl FnMut(&mut Fields<'_>) -> Option<T>,
    ) -> Vec<T> {
        let items = match value {
            Value::Array(items) => items,
            Value::Object(entries) if entries.is_empty() => Vec::new(),
            _ => {
                options.errors.push(format!(
                    "{}{}: expected a list, with a hyphen before each item",
                    self.path, self.file
                ));
                Vec::new()
            }
        };
        let read_item = |(index, item)| {
            let place = Self { path: format!("{}[{index}]", self.path), file: self.file.clone() };
            place.read(options, item, &mut read)
        };
        items.into_iter().enumerate().filter_map(read_item).collect()
    }
}

impl Fields<'_> {
    /// Returns the name of this object, or of its `key`, for messages.
    pub(super) fn name(&self, key: &str) -> String {
        let dot = if key.is_empty() { "" } else { "." };
        format!("{}{dot}{}{}", self.path, key.escape_debug(), self.file)
    }

    pub(super) fn add_error(&mut self, key: &str, message: &str) {
        self.options.errors.push(format!("{}: {message}", self.name(key)));
    }

    pub(super) fn warn(&mut self, key: &str, message: &str) {
        self.options.warnings.push(format!("{}: {message}", self.name(key)));
    }

    /// Removes `key`, and returns it as written with its value.
    fn take(&mut self, key: &str) -> Option<(String, Value)> {
        self.known.push(key.to_owned());
        let has_key = |(name, _): &mut (String, Value)| name.eq_ignore_ascii_case(key);
        let mut found: Vec<_> = self.entries.extract_if(.., has_key).collect();
        if let [(first, _), (second, _), ..] = found.as_slice() {
            self.add_error(first, &format!("same setting as {second:?}, keep one of them"));
        }
        found.pop()
    }

    /// Returns whether `key` has a value. The original kube-vip printed what was not set as `null` or `""`.
    pub(super) fn has(&self, key: &str) -> bool {
        self.entries.iter().any(|(name, value)| name.eq_ignore_ascii_case(key) && is_set(value))
    }

    /// Returns the value of `key`; `None` if it is not set, or invalid, which is an error.
    pub(super) fn take_parsed<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let (written, value) = self.take(key).filter(|(_, value)| is_set(value))?;
        self.record(key, Some(shown_value(&value)));
        let parsed = match value {
            Value::String(text) => parse(text.trim()),
            Value::Array(_) | Value::Object(_) => Err("expected a string or a number".to_owned()),
            other => parse(&other.to_string()),
        };
        parsed.inspect_err(|error| self.add_error(&written, error)).ok()
    }

    /// The same for a text in which every character counts, also white space at its ends. It is not shown: it may have a password.
    pub(super) fn take_verbatim<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        let (written, value) = self.take(key).filter(|(_, value)| is_set(value))?;
        self.record(key, None);
        let text = value.as_str().ok_or_else(|| "expected a text; put it in quotes".to_owned());
        text.and_then(parse).inspect_err(|error| self.add_error(&written, error)).ok()
    }

    fn record(&mut self, key: &str, text: Option<String>) {
        let source = self.file.strip_prefix(" in ").unwrap_or(&self.path);
        let (key, source) = (format!("{}.{key}", self.path), Some(source.to_owned()));
        self.options.nested_values.push(NestedValue { key, text, source });
    }

    /// Has `--dry-run` show the `value` in effect for `key`: instead of what was written, or as its default.
    pub(super) fn show(&mut self, key: &str, value: impl Display) {
        let (key, text) = (format!("{}.{key}", self.path), Some(value.to_string()));
        let values = &mut self.options.nested_values;
        // Those of this object are the last ones.
        let mut own = values
            .iter()
            .enumerate()
            .rev()
            .take_while(|(_, read)| read.key.starts_with(&self.path));
        let index = own.find(|(_, read)| read.key == key).map(|(index, _)| index);
        let read = index.map(|index| values.remove(index));
        values.push(NestedValue { key, text, source: read.and_then(|read| read.source) });
    }

    /// Has `--dry-run` show `setting` as the value and source of `key`, instead of what was written there.
    pub(super) fn show_override(&mut self, key: &str, setting: &Setting) {
        let Some((source, text)) = self.options.source_and_value(setting) else { return };
        let (source, text) = (Some(source.to_string()), Some(text.to_owned()));
        let key = format!("{}.{key}", self.path);
        let replaced = key.to_ascii_lowercase();
        self.options.nested_values.retain(|read| {
            let written = read.key.to_ascii_lowercase();
            let rest = written.strip_prefix(replaced.as_str());
            !rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('['))
        });
        self.options.nested_values.push(NestedValue { key, text, source });
    }

    /// As [`Self::take_parsed`], and a missing value is an error, too.
    pub(super) fn require<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        if !self.has(key) {
            self.add_error(key, "a value is required");
        }
        self.take_parsed(key, parse)
    }

    /// Replaces `target` by the value of `key`, if that is set.
    pub(super) fn update<T>(
        &mut self,
        target: &mut T,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) {
        if let Some(value) = self.take_parsed(key, parse) {
            *target = value;
        }
    }

    /// Returns the nested value of `key` with its place.
    pub(super) fn take_value_with_place(&mut self, key: &str) -> Option<(Value, Place)> {
        let (written, value) = self.take(key).filter(|(_, value)| is_set(value))?;
        // Objects record their keys when they are read.
        let items = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
        if !items.iter().any(Value::is_object) {
            self.record(key, Some(shown_value(&value)));
        }
        Some((value, Place { path: format!("{}.{written}", self.path), file: self.file.clone() }))
    }

    /// Warns about `key`, which older versions of the original kube-vip accepted and ignored, unless it has the value that they printed for "not set".
    pub(super) fn warn_if_set(&mut self, key: &str) {
        if let Some((key, _)) = self.take(key).filter(|(_, value)| is_set(value) && *value != 0) {
            self.warn(&key, "it has no effect, and never had one");
        }
        // It is no suggestion.
        self.known.pop();
    }
}

/// Returns `value` without the quotes of a string.
pub(super) fn shown_value(value: &Value) -> String {
    value.as_str().map_or_else(|| whole_number(&value.to_string()).to_owned(), str::to_owned)
}

fn is_set(value: &Value) -> bool {
    !value.is_null() && *value != ""
}
