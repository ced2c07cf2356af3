//! Labels of an object, and label selectors in the syntax of `kubectl --selector`.

use crate::address::is_dns_subdomain;
use crate::limits::MAX_LABELS_LEN;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// Longest value of a label, and longest name after the prefix.
const MAX_WORD_LEN: usize = 63;
/// Bytes of all labels of a Node. Node Feature Discovery alone sets more than a Service may have.
const MAX_NODE_LABELS_LEN: usize = 65_536;

/// The labels of an object. Every Service has some, so they are stored as one text: `app=web,tier=public`. `None` stands for
/// more than [`MAX_LABELS_LEN`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Labels(Option<Box<str>>);

impl Default for Labels {
    fn default() -> Self {
        Self(Some(Box::default()))
    }
}

impl Labels {
    /// Stores these names and values. The API server allows neither `,` nor `=` in them.
    pub fn new<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        Self::with_limit(labels, MAX_LABELS_LEN)
    }

    /// Stores the labels of a Node, which may be longer than those of a Service.
    pub fn of_node<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        Self::with_limit(labels, MAX_NODE_LABELS_LEN)
    }

    fn with_limit<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>, limit: usize) -> Self {
        let sorted: BTreeMap<&str, &str> = labels.into_iter().collect();
        let pairs: Vec<_> = sorted.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let text = pairs.join(",");
        if text.len() > limit {
            return Self(None);
        }
        Self(Some(text.into_boxed_str()))
    }

    /// Returns the names and values, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.as_deref().unwrap_or_default().split(',').filter_map(|pair| pair.split_once('='))
    }

    /// Returns the value of the label `name`.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// Returns whether the object has no labels.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.as_deref() == Some("")
    }

    /// Returns whether the labels were too long to be stored.
    #[must_use]
    pub const fn exceed_limit(&self) -> bool {
        self.0.is_none()
    }
}

/// A label selector: requirements that all have to be met.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Selector(Vec<Requirement>);

impl Selector {
    /// Returns whether it selects an object with `labels`.
    #[must_use]
    pub fn matches(&self, labels: &Labels) -> bool {
        // Unknown labels must not pass `!name` or `name!=value`.
        !labels.exceed_limit() && self.0.iter().all(|requirement| requirement.matches(labels))
    }

    /// Returns whether some labels would match both this selector and `other`.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let all = || self.0.iter().chain(&other.0);
        all().all(|requirement| {
            let of_label: Vec<_> = all().filter(|one| one.name == requirement.name).collect();
            let is_allowed = |value: Option<&str>| of_label.iter().all(|one| one.allows(value));
            let mut examples = of_label.iter().flat_map(|one| one.operator.examples());
            is_allowed(None) || examples.any(|value| is_allowed(Some(&value)))
        })
    }

    /// Returns the names of the labels that it reads.
    pub fn label_names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|requirement| requirement.name.as_str())
    }

    /// Returns a label that every selected object has, with its possible values. Selectors can be indexed by it.
    #[must_use]
    pub fn required_label(&self) -> Option<(&str, &BTreeSet<String>)> {
        self.0.iter().find_map(|requirement| match &requirement.operator {
            Operator::In(values) => Some((requirement.name.as_str(), values)),
            _ => None,
        })
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut requirements = Vec::new();
        for part in join_value_lists(text.split(',')) {
            requirements.push(Requirement::parse(part.trim())?);
        }
        Ok(Self(requirements))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requirements: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&requirements.join(","))
    }
}

/// Joins those `parts` again that were split at a comma between parentheses, as in `zone in (a,b)`.
pub(crate) fn join_value_lists<'a>(parts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    let mut is_open = false;
    for part in parts {
        if is_open && let Some(last) = joined.last_mut() {
            last.push(',');
            last.push_str(part);
        } else {
            joined.push(part.to_owned());
        }
        if let Some(parenthesis) = part.chars().rfind(|letter| matches!(letter, '(' | ')')) {
            is_open = parenthesis == '(';
        }
    }
    joined
}

/// A condition on one label.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Requirement {
    name: String,
    operator: Operator,
}

impl Requirement {
    fn parse(text: &str) -> Result<Self, String> {
        if let Some(name) = text.strip_prefix('!') {
            return Ok(Self { name: parse_name(name.trim())?, operator: Operator::DoesNotExist });
        }
        let ends_name = |letter: char| letter.is_whitespace() || "=!<>(:".contains(letter);
        let (name, rest) = text.split_at(text.find(ends_name).unwrap_or(text.len()));
        Ok(Self { name: parse_name(name)?, operator: Operator::parse(rest.trim())? })
    }

    fn matches(&self, labels: &Labels) -> bool {
        self.allows(labels.get(&self.name))
    }

    /// Returns whether the label may have `value`, or be missing.
    fn allows(&self, value: Option<&str>) -> bool {
        let Some(value) = value else {
            return matches!(self.operator, Operator::DoesNotExist | Operator::NotIn(_));
        };
        match &self.operator {
            Operator::Exists => true,
            Operator::DoesNotExist => false,
            Operator::In(values) => values.contains(value),
            Operator::NotIn(values) => !values.contains(value),
            Operator::Above(bound) => value.parse::<u64>().is_ok_and(|number| number > *bound),
            Operator::Below(bound) => value.parse::<u64>().is_ok_and(|number| number < *bound),
        }
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        let list = |values: &BTreeSet<String>| values.iter().cloned().collect::<Vec<_>>().join(",");
        match &self.operator {
            Operator::Exists => f.write_str(name),
            Operator::DoesNotExist => write!(f, "!{name}"),
            Operator::In(values) if values.len() == 1 => write!(f, "{name}={}", list(values)),
            Operator::In(values) => write!(f, "{name} in ({})", list(values)),
            Operator::NotIn(values) if values.len() == 1 => write!(f, "{name}!={}", list(values)),
            Operator::NotIn(values) => write!(f, "{name} notin ({})", list(values)),
            Operator::Above(bound) => write!(f, "{name}>{bound}"),
            Operator::Below(bound) => write!(f, "{name}<{bound}"),
        }
    }
}

/// `=` and `!=` are `in` and `notin` with one value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Operator {
    Exists,
    DoesNotExist,
    In(BTreeSet<String>),
    NotIn(BTreeSet<String>),
    Above(u64),
    Below(u64),
}

impl Operator {
    /// Returns values that it allows. A value that suits several operators is looked for among these.
    fn examples(&self) -> Vec<String> {
        match self {
            Self::In(values) => values.iter().cloned().collect(),
            Self::Above(bound) => vec![bound.saturating_add(1).to_string()],
            Self::Below(bound) => vec![bound.saturating_sub(1).to_string()],
            // No selector can list this value.
            Self::Exists | Self::NotIn(_) => vec!["*".to_owned()],
            Self::DoesNotExist => Vec::new(),
        }
    }

    /// Parses what follows the name of the label.
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            Ok(Self::Exists)
        } else if let Some(value) = text.strip_prefix("==").or_else(|| text.strip_prefix('=')) {
            Ok(Self::In(BTreeSet::from([parse_value(value)?])))
        } else if let Some(value) = text.strip_prefix("!=") {
            Ok(Self::NotIn(BTreeSet::from([parse_value(value)?])))
        } else if let Some(list) = text.strip_prefix("in") {
            parse_values(list).map(Self::In)
        } else if let Some(list) = text.strip_prefix("notin") {
            parse_values(list).map(Self::NotIn)
        } else if let Some(number) = text.strip_prefix('>') {
            parse_number(number).map(Self::Above)
        } else if let Some(number) = text.strip_prefix('<') {
            parse_number(number).map(Self::Below)
        } else {
            Err(format!("{text:?} does not begin with =, !=, in or notin"))
        }
    }
}

fn parse_name(text: &str) -> Result<String, String> {
    let is_valid = match text.split_once('/') {
        Some((prefix, name)) => is_dns_subdomain(prefix) && is_word(name),
        None => is_word(text),
    };
    if !is_valid {
        return Err(format!("{text:?} is not a valid label name"));
    }
    Ok(text.to_owned())
}

fn parse_value(text: &str) -> Result<String, String> {
    let text = text.trim();
    if text.is_empty() || is_word(text) {
        return Ok(text.to_owned());
    }
    Err(format!("{text:?} is not a valid label value"))
}

fn parse_values(text: &str) -> Result<BTreeSet<String>, String> {
    let Some(list) = text.trim().strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) else {
        return Err("the values after in or notin are not in parentheses".to_owned());
    };
    list.split(',').map(parse_value).collect()
}

fn parse_number(text: &str) -> Result<u64, String> {
    let text = text.trim();
    text.parse().map_err(|_| format!("{text:?} is not a whole number"))
}

/// Returns whether `text` can be the value of a label, or its name after the prefix.
fn is_word(text: &str) -> bool {
    let is_alphanumeric = |letter: char| letter.is_ascii_alphanumeric();
    text.len() <= MAX_WORD_LEN
        && text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(|letter| is_alphanumeric(letter) || "-_.".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::{Labels, MAX_LABELS_LEN, Selector};

    #[test]
    fn selectors_overlap_unless_they_contradict_on_a_label() {
        for (one, other, expected) in [
            ("rack=a", "rack=b", false),
            ("rack=a", "zone=b", true),
            ("edge,rack=a", "edge,rack in (a,b)", true),
            ("edge=true,rack=a", "edge=true,rack!=a", false),
            ("rack", "!rack", false),
            ("rack", "rack!=a", true),
            ("rack!=a", "!rack", true),
            ("row>3", "row<4", false),
            ("row>3", "row<5", true),
        ] {
            let [one, other] = [one, other].map(|text| text.parse::<Selector>().unwrap());
            assert_eq!(one.overlaps(&other), expected, "{one} and {other}");
            assert_eq!(other.overlaps(&one), expected, "{other} and {one}");
        }
    }
    use proptest::{prop_assert_eq, proptest};

    #[test]
    fn selector_matches_as_in_kubernetes() {
        let labels = Labels::new([("tier", "public"), ("example.com/rack", "7"), ("edge", "")]);
        for (text, expected) in [
            ("tier=public", true),
            (" tier == public ", true),
            ("tier=pub", false),
            ("tier!=public", false),
            ("zone!=a", true),
            ("tier in (internal, public),edge", true),
            ("tier in(internal,public),zone", false),
            ("tier notin (internal,public)", false),
            ("zone notin (a)", true),
            ("edge=", true),
            ("zone=", false),
            ("!edge", false),
            ("! zone", true),
            ("example.com/rack>6,example.com/rack<8", true),
            ("example.com/rack>7", false),
            ("tier<1", false),
        ] {
            assert_eq!(text.parse::<Selector>().unwrap().matches(&labels), expected, "{text}");
        }
    }

    #[test]
    fn wrong_selector_is_refused() {
        for text in [
            "", "a,", "=b", "a: b", "a=b c", "a===b", "!a=b", "a in b", "a in (b", "a>b", "a/b/c",
            "a=*",
        ] {
            assert!(text.parse::<Selector>().is_err(), "{text}");
        }
    }

    #[test]
    fn labels_past_the_limit_match_no_selector() {
        let selector: Selector = "!internal".parse().unwrap();
        let value = "x".repeat(MAX_LABELS_LEN - 2);
        assert!(selector.matches(&Labels::new([("a", value.as_str())])));
        assert!(!selector.matches(&Labels::new([("ab", value.as_str())])));
    }

    proptest! {
        #[test]
        fn printed_selector_is_parsed_to_the_same(text in "[ab!]([ab1=!<>(), \u{e4}]| in | notin ){0,6}") {
            if let Ok(selector) = text.parse::<Selector>() {
                let printed = selector.to_string();
                prop_assert_eq!(printed.parse::<Selector>(), Ok(selector));
            }
        }
    }
}
