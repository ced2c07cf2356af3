//! Reads the YAML of the keys `pool-<name>` and `peer-<name>`. Errors say what to do.

use crate::bgp::Attributes;
use crate::bgp::service_annotations::parse_communities;
use crate::labels::{Selector, join_value_lists};
use crate::limits::{MAX_COMMUNITIES, MAX_POOL_DEPTH, MAX_POOL_LEN, check_limit};
use crate::settings::parse_go_duration;
use crate::spelling::{intended, plain};
use serde_json::{Map, Value};
use serde_saphyr::UserMessageFormatter;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

/// Longest name of an interface in Linux.
const MAX_INTERFACE_LEN: usize = 15;

const SELECTOR_HINT: &str =
    "write label selectors as for kubectl, such as [tier=public, \"zone in (a,b)\", \"!legacy\"]";

/// Returns the fields as they are written. `example` is a required one, for the error.
pub(super) fn parse_fields(text: &str, example: &str) -> Result<Map<String, Value>, String> {
    check_limit("the value", text.len(), "bytes", MAX_POOL_LEN)?;
    // Editors and web pages leave these, and no field can contain them.
    let text = text.replace(['\t', '\u{a0}'], " ").replace('\u{feff}', "");
    let options = serde_saphyr::options! {
        // Aliases can make a short text expand to a huge value.
        budget: serde_saphyr::budget! { max_depth: MAX_POOL_DEPTH, max_aliases: 0 },
        // Otherwise more than 32 lines of comments before a list are an error.
        emit_comments: false,
        // `no` and `on` are valid names of namespaces.
        strict_booleans: true,
        // Without quotes the selector `!legacy` is a tag, and dropping it would open the pool.
        reject_unsupported_tags: true,
    };
    match serde_saphyr::from_str_with_options::<Value>(&text, options) {
        Ok(Value::Object(fields)) => Ok(fields),
        Ok(_) => Err(format!(
            "the value has no fields; write at least {example}, with a blank after the colon"
        )),
        Err(error) => Err(yaml_fault(error.without_snippet())),
    }
}

fn yaml_fault(error: &serde_saphyr::Error) -> String {
    if matches!(error, serde_saphyr::Error::Budget { .. }) {
        return format!(
            "the value has a YAML alias or more than {MAX_POOL_DEPTH} levels of nesting; write plain values and lists"
        );
    }
    let cause = error.render_with_formatter(&UserMessageFormatter);
    format!(
        "the value is not valid YAML: {cause}; write one field on each line, and put selectors in quotes"
    )
}

/// Values by the proper names of their fields.
pub(super) struct KnownFields<'a>(BTreeMap<&'static str, &'a Value>);

impl<'a> KnownFields<'a> {
    /// Checks that each written field is one of `names`. `synonyms` are other words, with the field to suggest.
    pub(super) fn new(
        written: &'a Map<String, Value>,
        names: &[&'static str],
        synonyms: &[(&'static str, &'static str)],
    ) -> Result<Self, String> {
        let mut values = BTreeMap::new();
        for (name, value) in written {
            // An unknown field is an error, because a mistyped `namespaces` or `nodes` would lift the restriction.
            let Some(field) = names.iter().copied().find(|field| plain(field) == plain(name))
            else {
                return Err(unknown_field_fault(name, names, synonyms));
            };
            if values.insert(field, value).is_some() {
                return Err(format!("{field}: the field is set twice; remove one"));
            }
        }
        Ok(Self(values))
    }

    pub(super) fn has(&self, field: &str) -> bool {
        self.0.contains_key(field)
    }

    /// Parses `field`, if it is set. An error begins with its name.
    pub(super) fn get<T>(
        &self,
        field: &str,
        parse: impl FnOnce(&Value) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(value) = self.0.get(field).copied() else { return Ok(None) };
        parse(value).map(Some).map_err(|fault| format!("{field}: {fault}"))
    }

    /// Returns the whole number in `field`, which has to be in `range`.
    pub(super) fn number<T: FromStr + PartialOrd + Display>(
        &self,
        field: &str,
        range: RangeInclusive<T>,
    ) -> Result<Option<T>, String> {
        self.get(field, |value| match scalar(value).unwrap_or_default().parse::<T>() {
            Ok(number) if range.contains(&number) => Ok(number),
            _ => Err(format!(
                "{value} is not a whole number from {} to {}",
                range.start(),
                range.end()
            )),
        })
    }

    /// Returns `communities` and `local-preference`, which both pools and peers have.
    pub(super) fn bgp_attributes(&self) -> Result<Attributes, String> {
        let mut attributes = self.get("communities", parse_community_list)?.unwrap_or_default();
        attributes.local_preference = self.number("local-preference", 0..=u32::MAX)?;
        Ok(attributes)
    }
}

fn unknown_field_fault(
    name: &str,
    names: &[&'static str],
    synonyms: &[(&'static str, &'static str)],
) -> String {
    let mut known: Vec<_> = names.iter().map(|field| (*field, *field)).collect();
    known.extend_from_slice(synonyms);
    match intended(name, &known) {
        Some(field) => format!("unknown field {name:?} (did you mean {field}?)"),
        None => format!("unknown field {name:?}; remove it, or use one of {}", names.join(", ")),
    }
}

/// Returns a single value as text, so that quotes make no difference.
pub(super) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.trim().to_owned()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Returns the items of a list; a single value counts as a list of one. `None` if anything is nested.
pub(super) fn list_items(value: &Value) -> Option<Vec<String>> {
    match value {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => items.iter().map(scalar).collect(),
        _ => Some(vec![scalar(value)?]),
    }
}

pub(super) fn parse_bool(value: &Value) -> Result<bool, String> {
    match scalar(value).unwrap_or_default().to_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(format!("{value} is neither true nor false")),
    }
}

pub(super) fn parse_selectors(value: &Value) -> Result<Vec<Selector>, String> {
    let Some(items) = list_items(value) else {
        return Err(format!("{value} is not a list of selectors; {SELECTOR_HINT}"));
    };
    if items.is_empty() {
        return Err(
            "the list is empty; add a selector, or remove the field to allow all".to_owned()
        );
    }
    let mut selectors = Vec::new();
    // YAML splits `[zone in (a,b)]` at the comma.
    for text in join_value_lists(items.iter().map(String::as_str)) {
        match text.parse::<Selector>() {
            Ok(selector) => selectors.push(selector),
            Err(fault) => {
                return Err(format!("invalid selector {text:?}: {fault}; {SELECTOR_HINT}"));
            }
        }
    }
    Ok(selectors)
}

/// Returns the words of a list, at least one. Commas and blanks separate them, too.
pub(super) fn parse_words(value: &Value) -> Result<Vec<String>, String> {
    let Some(items) = list_items(value) else {
        return Err(format!("{value} is nested; write one value, or a list such as [a, b]"));
    };
    let text = items.join(" ").replace(',', " ");
    let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
    if words.is_empty() {
        return Err("the list is empty; add a value, or remove the field".to_owned());
    }
    Ok(words)
}

fn parse_community_list(value: &Value) -> Result<Attributes, String> {
    let words = parse_words(value)?;
    check_limit("the list", words.len(), "communities", MAX_COMMUNITIES)?;
    let mut attributes = Attributes::default();
    parse_communities(&mut attributes, &words.join(" "))?;
    Ok(attributes)
}

/// Checks that `name` can be the name of an interface.
pub(super) fn check_interface_name(name: &str) -> Result<(), String> {
    let is_valid = (1..=MAX_INTERFACE_LEN).contains(&name.len())
        && name.chars().all(|letter| letter.is_ascii_graphic() && !"/:,".contains(letter))
        && !name.starts_with('-')
        && !matches!(name, "." | "..");
    if is_valid {
        return Ok(());
    }
    Err(format!(
        "{name:?} is not an interface name; write it as \"ip link\" shows it, in at most {MAX_INTERFACE_LEN} characters"
    ))
}

/// Reads a duration such as `1m30s`, or a number that `from_number` gives its unit.
pub(super) fn duration(value: &Value, from_number: fn(u64) -> Duration) -> Option<Duration> {
    let text = scalar(value)?;
    match text.parse() {
        Ok(number) => Some(from_number(number)),
        Err(_) => parse_go_duration(&text).ok(),
    }
}
