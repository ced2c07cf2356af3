//! Reads the objects to import from files.

use super::Source;
use crate::commands::check::InputFile;
use crate::commands::check::service_choices::read_service;
use crate::commands::yaml_limits::{exceeds_limit, parse_within_limits};
use ipam::metallb_import::Messages;
use ipam::report::snapshot::Snapshot;
use ipam::state::event::Event;
use serde_json::Value;
use types::address::Family;
use types::text::with_copy_and_paste_fault;

/// Returns the objects of all `files`. `class` is the one that the provider serves.
pub(super) fn read(
    files: &[InputFile],
    class: Option<String>,
    messages: &mut Messages,
) -> Result<Source, String> {
    let mut objects = Vec::new();
    for file in files {
        let documents = parse_yaml(&file.text)
            .map_err(|fault| format!("cannot read {}: {fault}", file.name))?;
        for document in documents {
            add_objects(document, &mut objects);
        }
    }
    let mut events = Vec::new();
    for object in &objects {
        if object.get("kind").and_then(Value::as_str) != Some("Service") {
            continue;
        }
        match read_service(object, Family::V4) {
            Ok(service) => events.push(Event::ServiceUpdated(service)),
            Err(error) => {
                let name = object.pointer("/metadata/name").and_then(Value::as_str);
                messages.warn(format!("Service {} is not checked: {error}", name.unwrap_or("")));
            }
        }
    }
    Ok(Source { objects, snapshot: Snapshot { class, events, ..Snapshot::default() } })
}

/// Adds `document`, or its items if it is a list.
fn add_objects(mut document: Value, objects: &mut Vec<Value>) {
    if let Some(items) = document.get_mut("items").map(Value::take) {
        add_objects(items, objects);
    } else if let Value::Array(items) = document {
        for item in items {
            add_objects(item, objects);
        }
    } else {
        objects.push(document);
    }
}

/// Parses YAML documents. An error names only the line, because the words of the parser may quote a password.
pub(super) fn parse_yaml(text: &str) -> Result<Vec<Value>, String> {
    let error = match parse_within_limits(text) {
        Ok(documents) => return Ok(documents),
        Err(error) => error,
    };
    if exceeds_limit(&error) {
        return Err("it has too many values, aliases or levels of nesting".to_owned());
    }
    let error = match error.without_snippet().location() {
        Some(location) => format!("line {} is not valid YAML", location.line()),
        None => "it is not valid YAML".to_owned(),
    };
    Err(with_copy_and_paste_fault(error, text))
}
