//! The condition `kube-vip.io/Ready` of a Service: whether it is announced, and why not. Both programs write it; the rules that
//! keep them from undoing each other's writes are in docs/development/internals/services.md.

use crate::address::Vip;
use crate::message_formats::{NO_ADDRESS_PREFIX, OCCUPIED_PREFIX, PROVIDER_PREFIX};
use crate::reason::Reason;
use crate::text::printable;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// Type of the condition.
pub const READY: &str = "kube-vip.io/Ready";
/// Time between two Events for a Warning that is still true. The API server deletes Events after an hour.
pub const WARNING_REPEAT_INTERVAL: Duration = Duration::from_mins(30);

/// With their sum, the annotation stays below the size for which all versions refuse a Service.
const MAX_MESSAGE_LEN: usize = 900;
const MAX_REASON_LEN: usize = 64;
/// `kubectl describe` cuts the lines of an annotation at 138 characters.
const ANNOTATION_WIDTH: usize = 110;

/// Value of the condition.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ready {
    /// True: the network is told of its addresses.
    Announced,
    /// True: its pool leaves that to another program.
    Allocated,
    /// True: it has the addresses of nodes, which need no announcement.
    OnNodes,
    /// True, but the Service does not get all that it asks for, or clients may not reach it.
    WithWarning(Box<Problem>),
    /// False.
    NotAnnounced(Box<Problem>),
}

/// Reason and message of a Warning.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Problem {
    /// The name of its [`Reason`]. It is text, because that of a later version has to be written back.
    pub reason: String,
    /// What is wrong, and what to do.
    pub message: String,
}

impl Problem {
    /// Creates a problem whose texts are printable and within the limits.
    #[must_use]
    pub fn new(reason: Reason, message: &str) -> Self {
        Self::from_texts(reason.as_str(), message)
    }

    /// Returns its reason; `None` if only a later version knows it.
    #[must_use]
    pub fn known_reason(&self) -> Option<Reason> {
        self.reason.parse().ok()
    }

    /// Returns whether it has this `reason`.
    #[must_use]
    pub fn is(&self, reason: Reason) -> bool {
        self.reason == reason.as_str()
    }

    fn from_texts(reason: &str, message: &str) -> Self {
        Self {
            reason: printable(reason, MAX_REASON_LEN).into_owned(),
            message: printable(message, MAX_MESSAGE_LEN).into_owned(),
        }
    }

    /// Returns the message without the name of its writer.
    #[must_use]
    pub fn text(&self) -> &str {
        self.message.strip_prefix(PROVIDER_PREFIX).unwrap_or(&self.message)
    }
}

/// Returns the message about an address of another host, which [`Ready::occupied_address`] reads.
#[must_use]
pub fn occupied_message(vip: Vip) -> String {
    format!("{}: use another address", occupied_cause(vip))
}

/// Returns the beginning of such a message, which a colon and any remedy may follow.
#[must_use]
pub fn occupied_cause(vip: Vip) -> String {
    format!("{OCCUPIED_PREFIX}{vip}")
}

impl Ready {
    /// Returns the value by which the cloud provider reports a problem.
    #[must_use]
    pub fn from_provider(reason: Reason, message: &str) -> Self {
        Self::NotAnnounced(Box::new(Problem::new(reason, &format!("{PROVIDER_PREFIX}{message}"))))
    }

    /// Returns whether the status of the condition is `True`.
    #[must_use]
    pub const fn is_true(&self) -> bool {
        !matches!(self, Self::NotAnnounced(_))
    }

    /// Returns what is wrong, if anything.
    #[must_use]
    pub const fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Announced | Self::Allocated | Self::OnNodes => None,
            Self::WithWarning(problem) | Self::NotAnnounced(problem) => Some(problem),
        }
    }

    /// Returns whether the cloud provider has written it; else a node has.
    #[must_use]
    pub fn is_from_provider(&self) -> bool {
        *self == Self::OnNodes
            || self.problem().is_some_and(|problem| problem.message.starts_with(PROVIDER_PREFIX))
    }

    /// Returns whether a node says no more than that there is no address. The cloud provider knows why.
    #[must_use]
    pub fn only_lacks_address(&self) -> bool {
        self.problem().is_some_and(|problem| problem.message.starts_with(NO_ADDRESS_PREFIX))
    }

    /// Returns the address for which a node has found another host to answer.
    #[must_use]
    pub fn occupied_address(&self) -> Option<Vip> {
        let (address, _) =
            self.problem()?.message.strip_prefix(OCCUPIED_PREFIX)?.split_once(": ")?;
        address.parse().ok()
    }

    /// Returns the value of [`crate::annotations::PROBLEM`].
    #[must_use]
    pub fn annotation(&self) -> Option<String> {
        let problem = self.problem()?;
        let mut text = format!("{}:", problem.reason);
        let mut line_len = text.len();
        let mut parts = problem.text().splitn(2, " kubectl patch ");
        let sentences = parts.next().unwrap_or_default();
        for word in sentences.split(' ') {
            if line_len + word.len() >= ANNOTATION_WIDTH {
                text.push('\n');
                line_len = 0;
            } else {
                text.push(' ');
            }
            text.push_str(word);
            line_len += word.len() + 1;
        }
        // The command has to work when it is copied from there.
        if let Some(arguments) = parts.next() {
            text.push_str("\nkubectl patch ");
            text.push_str(&arguments.replacen(" -p ", " -p \\\n", 1));
        }
        Some(text)
    }

    pub(crate) fn parse(condition: &Value) -> Self {
        let field = |name: &str| condition.get(name).and_then(Value::as_str).unwrap_or_default();
        let problem = || Box::new(Problem::from_texts(field("reason"), field("message")));
        match (field("status"), field("reason")) {
            ("True", "Announced") => Self::Announced,
            ("True", "Allocated") => Self::Allocated,
            ("True", "OnNodes") => Self::OnNodes,
            ("True", _) => Self::WithWarning(problem()),
            _ => Self::NotAnnounced(problem()),
        }
    }

    pub(crate) fn to_json(&self, since: &str) -> Value {
        let (reason, message) = match self {
            Self::Announced => ("Announced", "the network is told of its addresses"),
            Self::Allocated => ("Allocated", "its pool leaves the announcement to another program"),
            Self::OnNodes => ("OnNodes", "it has the addresses of nodes"),
            Self::WithWarning(problem) | Self::NotAnnounced(problem) => {
                (problem.reason.as_str(), problem.message.as_str())
            }
        };
        let status = if self.is_true() { "True" } else { "False" };
        json!({"type": READY, "status": status, "reason": reason, "message": message, "lastTransitionTime": since})
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::annotations::PROBLEM;
    use crate::limits::max_annotation_len;

    fn not_announced(message: &str) -> Ready {
        Ready::NotAnnounced(Box::new(Problem::new(Reason::NoAddress, message)))
    }

    #[test]
    fn every_value_is_read_as_it_was_written() {
        let hostile = format!("a\u{1b}[2J\n{}", "ä".repeat(2_000));
        for ready in [
            Ready::Announced,
            Ready::Allocated,
            Ready::OnNodes,
            Ready::WithWarning(Box::new(Problem::new(Reason::OutsideSubnets, "why"))),
            Ready::from_provider(Reason::Exhausted, &hostile),
            not_announced(&hostile),
        ] {
            assert_eq!(Ready::parse(&ready.to_json("2026-01-01T00:00:00Z")), ready);
        }
    }

    #[test]
    fn annotation_is_wrapped_and_never_gets_the_service_refused() {
        let ready =
            Ready::parse(&json!({"reason": "R".repeat(500), "message": "some words ".repeat(500)}));
        let text = ready.annotation().unwrap();
        assert!(text.len() <= max_annotation_len(PROBLEM).unwrap());
        assert!(text.lines().all(|line| line.len() <= ANNOTATION_WIDTH), "{text}");
        assert_eq!(
            Ready::from_provider(Reason::NoPool, "add one").annotation().unwrap(),
            "NoPool: add one"
        );
        assert_eq!(Ready::Announced.annotation(), None);
    }

    #[test]
    fn command_stands_on_lines_of_its_own_in_the_annotation() {
        let ready =
            not_announced("dead. For another address, run: kubectl patch service a -n b -p '{}'");
        assert_eq!(
            ready.annotation().unwrap(),
            "NoAddress: dead. For another address, run:\nkubectl patch service a -n b -p \\\n'{}'"
        );
    }

    #[test]
    fn occupied_address_is_read_only_from_the_beginning_of_a_message() {
        for text in ["192.0.2.1", "2001:db8::1", "2001:db8::"] {
            let vip = text.parse().unwrap();
            assert_eq!(not_announced(&occupied_message(vip)).occupied_address(), Some(vip));
            let quoted = format!("invalid annotation: {}", occupied_message(vip));
            assert_eq!(not_announced(&quoted).occupied_address(), None);
        }
    }
}
