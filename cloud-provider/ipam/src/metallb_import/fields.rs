//! Reads the fields of an object one by one. Those that are left at the end are reported, so none is dropped silently, not even
//! one of a later MetalLB.

use super::messages::Messages;
use serde_json::{Map, Value};

/// The fields of a mapping that have not been read yet.
pub(super) struct Fields<'a> {
    /// What messages begin with, such as `BGPPeer router`.
    subject: String,
    unread: Map<String, Value>,
    messages: &'a mut Messages,
}

impl<'a> Fields<'a> {
    pub(super) fn new(subject: &str, value: &Value, messages: &'a mut Messages) -> Self {
        if !value.is_object() && !value.is_null() {
            messages.error(format!(
                "{subject}: a mapping of fields is expected; check the indentation"
            ));
        }
        let unread = value.as_object().cloned().unwrap_or_default();
        Self { subject: subject.to_owned(), unread, messages }
    }

    /// Returns the fields of `value`, which was in the field `name`.
    pub(super) fn nested(&mut self, name: &str, value: &Value) -> Fields<'_> {
        Fields::new(&format!("{}: {name}", self.subject), value, self.messages)
    }

    pub(super) fn warn(&mut self, message: &str) {
        self.messages.warn(format!("{}: {message}", self.subject));
    }

    pub(super) fn error(&mut self, message: &str) {
        self.messages.error(format!("{}: {message}", self.subject));
    }

    /// Returns the value of `name`; null if there is none.
    pub(super) fn take(&mut self, name: &str) -> Value {
        let wanted = normalized(name);
        let key = self.unread.keys().find(|key| normalized(key) == wanted).cloned();
        key.and_then(|key| self.unread.remove(&key)).unwrap_or_default()
    }

    /// Discards all fields with a password or a reference to one. Returns whether there was any.
    pub(super) fn discard_passwords(&mut self) -> bool {
        let has_password =
            self.unread.iter().any(|(name, value)| is_password(name) && !is_empty(value));
        self.unread.retain(|name, _| !is_password(name));
        has_password
    }

    /// Returns a text without blanks. One with blanks is not passed on: YAML may have joined the line of a password to it.
    pub(super) fn word(&mut self, name: &str) -> Option<String> {
        let value = self.take(name);
        if is_empty(&value) {
            return None;
        }
        let word = scalar(&value).filter(|text| !text.contains(char::is_whitespace));
        if word.is_none() {
            self.error(&format!("{name} is not a single value; check the indentation"));
        }
        word
    }

    /// Returns a whole number. As in MetalLB, 0 stands for none.
    pub(super) fn number(&mut self, name: &str) -> Option<u64> {
        let number = self.word(name)?.parse().ok();
        if number.is_none() {
            self.error(&format!("{name} is not a whole number"));
        }
        number
    }

    pub(super) fn boolean(&mut self, name: &str) -> Option<bool> {
        let value = self.take(name);
        if !value.is_boolean() && !value.is_null() {
            self.error(&format!("{name} is not a boolean; write true or false without quotes"));
        }
        value.as_bool()
    }

    pub(super) fn list(&mut self, name: &str) -> Vec<Value> {
        match self.take(name) {
            Value::Array(items) => items,
            Value::Null => Vec::new(),
            _ => {
                self.error(&format!("{name} is not a list; begin each entry with \"- \""));
                Vec::new()
            }
        }
    }

    /// Returns a list of single values.
    pub(super) fn texts(&mut self, name: &str) -> Vec<String> {
        let texts: Option<Vec<String>> = self.list(name).iter().map(scalar).collect();
        if texts.is_none() {
            self.error(&format!("{name} has an empty or nested entry; write one value in each"));
        }
        texts.unwrap_or_default()
    }

    /// Returns a mapping of names to single values. A missing value is an empty one, as for the API server.
    pub(super) fn pairs(&mut self, name: &str) -> Vec<(String, String)> {
        let value = self.take(name);
        let entries = self.nested(name, &value).unread;
        entries.into_iter().map(|(key, value)| (key, scalar(&value).unwrap_or_default())).collect()
    }

    /// Reports the fields that were not read.
    pub(super) fn finish(self) {
        self.finish_with("is not carried over, because kube-vip has no such setting");
    }

    /// The same with another `explanation` after the name of each field.
    pub(super) fn finish_with(mut self, explanation: &str) {
        for (name, value) in std::mem::take(&mut self.unread) {
            // The API server adds such defaults, and they ask for nothing.
            if is_empty(&value) {
                continue;
            }
            let shown = if is_password(&name) { "password" } else { name.as_str() };
            self.warn(&format!("{shown} {explanation}"));
        }
    }
}

/// Returns the text at the JSON `pointer`; empty if there is none.
pub(super) fn text_at<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the list at the JSON `pointer`; empty if there is none.
pub(super) fn items_at<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

/// The legacy ConfigMap has the fields of the resources in another spelling: `my-asn` for `myASN`.
fn normalized(name: &str) -> String {
    name.replace('-', "").to_lowercase()
}

/// Without a blank after the colon, the password is part of the field's name.
fn is_password(name: &str) -> bool {
    normalized(name).starts_with("password")
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.trim().to_owned()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Returns whether MetalLB treats `value` like a missing one.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(is_set) => !*is_set,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
    }
}
