//! Which nodes may announce an address, wherever its pods are: those that its pool selects, and that are in its subnet.

use crate::model::config::Config;
use crate::model::state::State;
use types::labels::{Labels, Selector};

/// Returns whether the `nodes` of a pool or peer include this node; `None` while its Node is unknown. No selectors mean all nodes.
#[must_use]
pub fn selects_this_node(selectors: &[Selector], state: &State, config: &Config) -> Option<bool> {
    if selectors.is_empty() {
        return Some(true);
    }
    let node = state.cluster.node(&config.node)?;
    Some(any_matches(selectors, &node.labels))
}

fn any_matches(selectors: &[Selector], labels: &Labels) -> bool {
    selectors.iter().any(|selector| selector.matches(labels))
}
