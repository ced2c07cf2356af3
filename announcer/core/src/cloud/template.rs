//! Placeholders such as `{address}` in the URLs, headers, bodies and conditions of a cloud API file.

use serde_json::Value;
use std::collections::BTreeMap;
use types::cloud_request::{HeaderPart, escape_for_url};

/// Values of placeholders, by name.
pub(super) type Variables = BTreeMap<String, String>;

/// Begins a placeholder that names a file with a secret.
pub(super) const SECRET_PREFIX: &str = "secret:";
/// Ends a placeholder that becomes a number in a JSON body.
pub(super) const NUMBER_SUFFIX: &str = ":number";
/// The placeholder for `spec.providerID` of this Node.
pub(super) const PROVIDER_ID: &str = "providerID";

/// Splits `text` into pairs of literal text and the placeholder after it; the last pair has none. Braces around anything
/// that is not a name are literal.
pub(super) fn split_at_placeholders(text: &str) -> Vec<(&str, Option<&str>)> {
    let is_name = |name: &&str| {
        name.starts_with(|character: char| character.is_ascii_alphabetic())
            && name
                .chars()
                .all(|character| character.is_ascii_alphanumeric() || "_-.:".contains(character))
    };
    let (mut parts, mut start) = (Vec::new(), 0);
    for (open, _) in text.match_indices('{') {
        let name = text.get(open + 1..).and_then(|rest| rest.split_once('}')).map(|parts| parts.0);
        if let Some(name) = name.filter(is_name) {
            parts.push((text.get(start..open).unwrap_or_default(), Some(name)));
            start = open + name.len() + 2;
        }
    }
    parts.push((text.get(start..).unwrap_or_default(), None));
    parts
}

/// Returns the names of the placeholders in `text`.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    split_at_placeholders(text).into_iter().filter_map(|(_, name)| name)
}

/// Returns the name in `text` if all of it is a placeholder that becomes a number.
pub(super) fn number_placeholder(text: &str) -> Option<&str> {
    match split_at_placeholders(text).as_slice() {
        [("", Some(name)), ("", None)] => name.strip_suffix(NUMBER_SUFFIX),
        _ => None,
    }
}

fn variable_value<'a>(variables: &'a Variables, name: &str) -> Result<&'a str, String> {
    variables.get(name).map(String::as_str).ok_or_else(|| match name {
        PROVIDER_ID => "{providerID} is not known: this Node has no spec.providerID, and vip_provider_id is not set".to_owned(),
        _ => format!("{{{name}}} is not known"),
    })
}

fn fill(
    text: &str,
    variables: &Variables,
    escape: fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::new();
    for (literal, name) in split_at_placeholders(text) {
        filled.push_str(literal);
        if let Some(name) = name {
            let escaped = escape(variable_value(variables, name)?);
            filled.push_str(&escaped.map_err(|error| format!("{{{name}}}: {error}"))?);
        }
    }
    Ok(filled)
}

/// Replaces the placeholders in `text` by their values as they are.
pub(super) fn fill_text(text: &str, variables: &Variables) -> Result<String, String> {
    fill(text, variables, |value| Ok(value.to_owned()))
}

/// Replaces the placeholders in `url` by their escaped values.
pub(super) fn fill_url(url: &str, variables: &Variables) -> Result<String, String> {
    fill(url, variables, escape_for_url)
}

/// Replaces the placeholders in the value of a header, except those of secrets.
pub(super) fn fill_header(text: &str, variables: &Variables) -> Result<Vec<HeaderPart>, String> {
    let mut parts = Vec::new();
    for (literal, name) in split_at_placeholders(text) {
        parts.push(HeaderPart::Text(literal.to_owned()));
        let Some(name) = name else { continue };
        parts.push(match name.strip_prefix(SECRET_PREFIX) {
            Some(secret) => HeaderPart::Secret(secret.to_owned()),
            None => HeaderPart::Text(variable_value(variables, name)?.to_owned()),
        });
    }
    Ok(parts)
}

/// Replaces the placeholders in the strings of `body`. The values are escaped when the body is serialized.
pub(super) fn fill_json(body: &mut Value, variables: &Variables) -> Result<(), String> {
    match body {
        Value::String(text) => {
            *body = match number_placeholder(text) {
                Some(name) => {
                    let value = variable_value(variables, name)?;
                    let number = value
                        .parse::<u64>()
                        .map_err(|_| format!("{{{name}}}: {value:?} is not a number"))?;
                    number.into()
                }
                None => fill_text(text, variables)?.into(),
            };
            Ok(())
        }
        Value::Array(items) => items.iter_mut().try_for_each(|item| fill_json(item, variables)),
        Value::Object(fields) => {
            fields.values_mut().try_for_each(|item| fill_json(item, variables))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
    }
}
