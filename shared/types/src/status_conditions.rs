//! The condition in the status of a Service that says which of its addresses another Service had first. All nodes have to
//! agree on that, also after a restart. An annotation would not do: whoever may edit the Service could remove it.

use crate::address::Vip;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Type of the condition.
pub const SHARED_ADDRESS: &str = "kube-vip.io/SharedAddress";
/// Beginning of its message; the addresses follow, separated by commas.
const MESSAGE: &str = "another Service had it first and decides where it is announced: ";

/// `status.conditions` of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StatusConditions {
    /// Addresses that another Service had first.
    pub shared: Vec<Vip>,
    /// Conditions of other programs, kept because a patch replaces the whole list.
    pub others: Vec<Value>,
}

impl StatusConditions {
    /// Reads the list; `None` if it is empty.
    #[must_use]
    pub fn parse(conditions: Vec<Value>) -> Option<Self> {
        let text = |it: &Value, field| it.get(field)?.as_str().map(str::to_owned);
        let (ours, others): (Vec<_>, Vec<_>) = conditions
            .into_iter()
            .partition(|it| text(it, "type").as_deref() == Some(SHARED_ADDRESS));
        let message = ours.first().and_then(|it| text(it, "message")).unwrap_or_default();
        let (_, list) = message.rsplit_once(": ").unwrap_or_default();
        let shared = list.split(',').flat_map(str::parse).collect();
        Some(Self { shared, others }).filter(|it| *it != Self::default())
    }

    /// Returns the list; `now` is in the format of RFC 3339.
    #[must_use]
    pub fn to_json(&self, now: &str) -> Value {
        let list: Vec<String> = self.shared.iter().map(ToString::to_string).collect();
        let ours = json!({
            "type": SHARED_ADDRESS,
            "status": "True",
            "reason": "NotFirst",
            "message": format!("{MESSAGE}{}", list.join(",")),
            "lastTransitionTime": now,
        });
        self.others.iter().cloned().chain((!list.is_empty()).then_some(ours)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_with_the_conditions_of_others() {
        let shared = ["192.0.2.1", "2001:db8::1"].map(|it| it.parse().unwrap()).into();
        let conditions = StatusConditions { shared, others: vec![json!({"type": "Other"})] };
        let written = conditions.to_json("2026-01-01T00:00:00Z");
        assert_eq!(
            written[1]["message"],
            "another Service had it first and decides where it is announced: 192.0.2.1,2001:db8::1"
        );
        assert_eq!(StatusConditions::parse(written.as_array().unwrap().clone()), Some(conditions));
        assert_eq!(StatusConditions::default().to_json(""), json!([]));
    }
}
