//! Labels of this Node that list the Services it announces, in the format of kube-vip.

use crate::model::eligible_service::EligibleService;
use crate::model::problems::NodeError;
use crate::planner::placement::groups::PlannedGroups;
use crate::planner::plan::LabelChanges;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Vip;
use types::annotations::{HAS_IP_LABEL, SERVICE_PROVIDED_LABEL};
use types::kubernetes::ServiceKey;

/// Maximum length of a label value and of the name after the slash.
const MAX_LABEL_LEN: usize = 63;

/// Label for a Service that this node announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServiceLabel {
    /// `name.namespace`, which follows the slash.
    name: String,
    value: String,
}

/// Returns the labels for those of the `announced` Services that this node announces.
pub(crate) fn service_labels(
    announced: &[EligibleService<'_>],
    inputs: &Inputs<'_>,
) -> BTreeMap<ServiceKey, ServiceLabel> {
    let Inputs { state, config, .. } = inputs;
    let served = announced.iter().filter(|eligible| {
        config.label_node && !state.shutting_down && eligible.is_served_here(state, config)
    });
    let label = |eligible: &EligibleService<'_>| {
        let key = &eligible.service.key;
        let name = format!("{}.{}", key.name, key.namespace);
        (key.clone(), ServiceLabel { name, value: label_value(eligible.vips()) })
    };
    served.map(label).collect()
}

/// Returns the labels to change so that the Node has `service_labels`; none until the Node is known.
pub(crate) fn label_changes(
    service_labels: &BTreeMap<ServiceKey, ServiceLabel>,
    node_errors: &mut BTreeSet<NodeError>,
    inputs: &Inputs<'_>,
) -> LabelChanges {
    let Inputs { state, config, .. } = inputs;
    let Some(node) = state.cluster.node(&config.node).filter(|_| config.label_node) else {
        return LabelChanges::new();
    };
    let mut expected = BTreeMap::new();
    for (service, ServiceLabel { name, value }) in service_labels {
        if name.len() > MAX_LABEL_LEN {
            node_errors.insert(NodeError::LabelTooLong(service.to_string()));
        } else {
            expected.insert(format!("{SERVICE_PROVIDED_LABEL}/{name}"), value);
        }
    }
    let mut changes = LabelChanges::new();
    // Labels of a previous process may still be right: keep them until ownership is known.
    if state.ownership.is_settled() || state.shutting_down {
        let stale = node.service_labels.keys().filter(|label| !expected.contains_key(*label));
        let stale = stale.filter(|label| *label != HAS_IP_LABEL);
        changes.extend(stale.map(|label| (label.clone(), None)));
    }
    let wrong = expected
        .into_iter()
        .filter(|(label, value)| node.service_labels.get(label) != Some(*value));
    changes.extend(wrong.map(|(label, value)| (label, Some(value.clone()))));
    changes
}

/// Returns the change of the label for the control-plane address; none while it is right. Without Services, Nodes are not
/// watched, and the label is always in the plan: it is written at the start and when the owner changes.
pub(crate) fn control_plane_label(
    vip_groups: &PlannedGroups,
    inputs: &Inputs<'_>,
) -> Option<(String, Option<String>)> {
    let Inputs { state, config, .. } = inputs;
    if !config.label_node || config.control_plane.is_none() {
        return None;
    }
    let group = vip_groups.control_plane.as_ref().filter(|_| !state.shutting_down);
    let owned = group.and_then(|(interface, id)| state.ownership.owned_group(interface, *id));
    let expected = owned.map(|group| label_value(group.vips.iter().copied()));
    // Until ownership is known, the label of a previous process may still be right.
    if expected.is_none() && !state.ownership.is_settled() && !state.shutting_down {
        return None;
    }
    let is_right = config.services
        && state.cluster.node(&config.node)?.service_labels.get(HAS_IP_LABEL) == expected.as_ref();
    (!is_right).then(|| (HAS_IP_LABEL.to_owned(), expected))
}

/// Encodes addresses as a label value: IPv6 without colons, `_` as separator, as many as fit.
fn label_value(vips: impl Iterator<Item = Vip>) -> String {
    let mut value = String::new();
    for vip in vips {
        let text = match vip.ip() {
            IpAddr::V4(four) => four.to_string(),
            IpAddr::V6(six) => format!("{:032x}", u128::from(six)),
        };
        let separator = if value.is_empty() { "" } else { "_" };
        if value.len() + separator.len() + text.len() <= MAX_LABEL_LEN {
            value = value + separator + &text;
        }
    }
    value
}
