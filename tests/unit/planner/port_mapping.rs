//! Port mappings in the words of the case files.

use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::port_mapping::plan::PlannedMappings;
use announcer_core::port_mapping::record::{Grant, MappingKey, Method, Outcome, Problem};
use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddrV4;

/// Answer of the router.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Answer {
    Forwards(SocketAddrV4),
    Taken,
    Removed,
}

pub(crate) fn event(answers: BTreeMap<String, Answer>) -> Result<Event> {
    let outcomes = answers.into_iter().map(|(key, answer)| {
        let key = MappingKey::parse(&key).with_context(|| format!("{key} is no port of a VIP"))?;
        let mut outcome = Outcome::default();
        match answer {
            Answer::Forwards(external) => {
                outcome.grant = Some(Grant::new(Method::Pcp, external.port()));
                outcome.external_address = Some(*external.ip());
            }
            Answer::Taken => outcome.problem = Some(Problem::PortTaken(None)),
            Answer::Removed => outcome.removed = true,
        }
        Ok((key, outcome))
    });
    Ok(Event::Feature(FeatureEvent::PortMapping(outcomes.collect::<Result<_>>()?)))
}

pub(crate) fn readable(mappings: &PlannedMappings) -> Value {
    let here = mappings.iter().filter(|(_, mapping)| mapping.interface.is_some());
    here.map(|(key, mapping)| match mapping.spec.remove {
        true => (key.to_string(), "remove".to_owned()),
        false => (key.to_string(), format!("{}s", mapping.spec.lease_seconds)),
    })
    .collect()
}
