//! Label selectors of Kubernetes objects, turned into the syntax of kubectl.

use super::fields::Fields;
use serde_json::Value;
use types::labels::{Labels, Selector};

/// A list of selectors, which are alternatives.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Selectors {
    with_conditions: Vec<Selector>,
    /// One has no condition, and so selects everything. Our syntax cannot say that.
    selects_all: bool,
}

impl Selectors {
    /// Reads the list in the field `name`.
    pub(super) fn read(fields: &mut Fields<'_>, name: &str) -> Self {
        let mut selectors = Self::default();
        for value in fields.list(name) {
            selectors.add(fields.nested(name, &value));
        }
        selectors
    }

    /// Adds the selector with these `fields`.
    pub(super) fn add(&mut self, mut fields: Fields<'_>) {
        let mut conditions = Vec::new();
        for (name, value) in fields.pairs("matchLabels") {
            conditions.push(format!("{name}={value}"));
        }
        for expression in fields.list("matchExpressions") {
            conditions.extend(read_expression(&mut fields, &expression));
        }
        if conditions.is_empty() {
            self.selects_all = true;
        } else {
            match conditions.join(",").parse::<Selector>() {
                Ok(selector) => self.with_conditions.push(selector),
                Err(fault) => fields.error(&fault),
            }
        }
        fields.finish_with(
            "is not a field of a selector, so it restricts nothing; if it is a label, indent it under matchLabels",
        );
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.selects_all && self.with_conditions.is_empty()
    }

    pub(super) const fn selects_all(&self) -> bool {
        self.selects_all
    }

    /// Returns whether one of them selects `labels`.
    pub(super) fn matches(&self, labels: &Labels) -> bool {
        self.selects_all || self.with_conditions.iter().any(|selector| selector.matches(labels))
    }

    /// Returns the entries for a field such as `nodes`; none if there is no restriction.
    pub(super) fn texts(&self) -> Vec<String> {
        if self.selects_all {
            return Vec::new();
        }
        self.with_conditions.iter().map(ToString::to_string).collect()
    }
}

fn read_expression(selector: &mut Fields<'_>, expression: &Value) -> Option<String> {
    let mut fields = selector.nested("matchExpressions", expression);
    let key = fields.word("key").unwrap_or_default();
    let operator = fields.word("operator").unwrap_or_default();
    let values = fields.texts("values");
    let condition = match operator.to_lowercase().as_str() {
        "in" if !values.is_empty() => format!("{key} in ({})", values.join(",")),
        "notin" if !values.is_empty() => format!("{key} notin ({})", values.join(",")),
        // Only a node affinity has these two.
        "gt" if values.len() == 1 => format!("{key}>{}", values.concat()),
        "lt" if values.len() == 1 => format!("{key}<{}", values.concat()),
        "exists" => key,
        "doesnotexist" => format!("!{key}"),
        _ => {
            fields.error(&format!(
                "the condition for {key:?} is invalid; use In or NotIn with values, Exists or DoesNotExist"
            ));
            return None;
        }
    };
    fields.finish();
    Some(condition)
}
