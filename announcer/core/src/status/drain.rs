//! Where the addresses of a node would go if it was drained, for `kube-vip status --simulate-drain`. The answer is the
//! ranking of the running election, as its status reports it.

use crate::election::report::NoSuccessorReason;
use serde::Serialize;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::kubernetes::{NodeHealth, Role};
use types::node_status::{RoutedAddressStatus, Status, VipGroupStatus};

/// Addresses of a node, and where each would go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SimulatedDrain {
    /// The node that would be drained.
    pub drained: String,
    /// The node whose process was asked.
    pub node: String,
    /// The addresses, in the order of the status.
    pub addresses: Vec<DrainedAddress>,
    /// Information that is missing, with the reason.
    pub notes: Vec<String>,
}

/// Address that the node owns, or announces beside others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DrainedAddress {
    /// The address.
    pub address: IpAddr,
    /// Services with this address, as `namespace/name`; none for the control plane.
    pub services: Vec<String>,
    /// Services or control plane.
    pub role: Role,
    /// Interface of its VIP group; `None` for an address that is reached by routes alone.
    pub interface: Option<String>,
    /// Name of its VIP group.
    pub group: Option<String>,
    /// Next owner, or the first of the nodes that go on announcing it.
    pub next: Option<String>,
    /// When it moves; `None` if it goes nowhere, or other nodes announce it already.
    pub when: Option<MoveTime>,
    /// The same as a sentence, or why there is no next owner.
    pub why: String,
}

/// Step of a drain at which an address moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MoveTime {
    /// As soon as the node is cordoned.
    Cordoned,
    /// When kube-vip on the node stops: a cordon is no reason to move it.
    Stopped,
}

/// The node is not known to the process that was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {node:?} is not known to kube-vip on {asked}, which knows {known}; ask a node of the same network"
)]
pub struct UnknownNodeError {
    node: String,
    asked: String,
    known: String,
}

impl SimulatedDrain {
    /// Returns where the addresses of `node` would go.
    ///
    /// # Errors
    /// [`UnknownNodeError`]: no interface and no list of nodes has it, so that nothing can be said.
    pub fn new(status: &Status, node: &str) -> Result<Self, UnknownNodeError> {
        let members = status.members.iter().map(|member| member.node.as_str());
        let routed = status
            .routed
            .iter()
            .flat_map(|address| address.nodes.iter().map(|announcer| announcer.node.as_str()));
        let owners = status.groups.iter().filter_map(|group| group.owner.as_deref());
        let known: BTreeSet<&str> =
            members.chain(routed).chain(owners).chain([status.node.as_str()]).collect();
        // Of many nodes that announce an address only the first are listed.
        let all_listed =
            status.routed.iter().all(|address| address.nodes.len() == address.node_count);
        if !known.contains(node) && all_listed {
            return Err(UnknownNodeError {
                node: node.to_owned(),
                asked: status.node.clone(),
                known: known.into_iter().collect::<Vec<_>>().join(", "),
            });
        }
        let owned = status.groups.iter().filter(|group| group.owner.as_deref() == Some(node));
        let owned = owned
            .flat_map(|group| owned_addresses(group, node, is_only_candidate(status, group, node)));
        let routed = status.routed.iter().filter_map(|address| routed_address(address, node));
        Ok(Self {
            drained: node.to_owned(),
            node: status.node.clone(),
            addresses: owned.chain(routed).collect(),
            notes: status.notes.clone(),
        })
    }
}

/// Returns whether the pool or the subnet of `group` allows no running node but `node`, wherever its pods are.
fn is_only_candidate(status: &Status, group: &VipGroupStatus, node: &str) -> bool {
    let Some(first) = group.addresses.first() else { return false };
    let entry = status.candidates.iter().find(|entry| entry.addresses.contains(&first.address));
    let Some(candidates) = entry.and_then(|entry| entry.nodes.as_ref()) else { return false };
    let heard = status.members.iter().filter(|member| !member.silent).map(|member| &member.node);
    !heard.chain([&status.node]).any(|other| other != node && candidates.contains(other))
}

/// Returns the addresses of a VIP group that `node` owns.
fn owned_addresses<'a>(
    group: &'a VipGroupStatus,
    node: &'a str,
    is_only_candidate: bool,
) -> impl Iterator<Item = DrainedAddress> {
    let when = group.next.as_ref().map(|_| move_time(group));
    let why = match when {
        Some(MoveTime::Cordoned) => format!("as soon as {node} is cordoned"),
        Some(MoveTime::Stopped) => stopped_reason(group, node),
        None if is_only_candidate => {
            format!("no other candidate of its pool or subnet is heard on {}", group.interface)
        }
        None => no_next_reason(group, node),
    };
    group.addresses.iter().map(move |address| DrainedAddress {
        address: address.address,
        services: address.services.clone(),
        role: group.role,
        interface: Some(group.interface.clone()),
        group: Some(group.group.clone()),
        next: group.next.clone(),
        when,
        why: why.clone(),
    })
}

/// Returns when the group moves to its next owner: a cordoned node hands Services over to a healthy one at once.
fn move_time(group: &VipGroupStatus) -> MoveTime {
    let healthy = group.role.health_word(NodeHealth::HEALTHY);
    match group.role {
        Role::Services if group.next_health.as_deref() == Some(healthy) => MoveTime::Cordoned,
        Role::Services | Role::ControlPlane => MoveTime::Stopped,
    }
}

fn stopped_reason(group: &VipGroupStatus, node: &str) -> String {
    let stops = format!("when kube-vip on {node} stops");
    match (group.role, &group.next, &group.next_health) {
        (Role::Services, Some(next), Some(health)) => {
            format!("{stops}: {next} is {health}, so a cordon alone does not move it")
        }
        (Role::ControlPlane, ..) => format!("{stops}: a cordon does not move the control plane"),
        _ => stops,
    }
}

fn no_next_reason(group: &VipGroupStatus, node: &str) -> String {
    let reason = group.no_next.as_deref();
    let is = |expected: NoSuccessorReason| reason == Some(expected.label());
    if is(NoSuccessorReason::NoMember) {
        format!("no other node is heard on {}", group.interface)
    } else if is(NoSuccessorReason::NoCandidate) {
        format!(
            "the other nodes on {} announce other addresses: they have another cluster, instance_name or Lease name",
            group.interface
        )
    } else if is(NoSuccessorReason::NoEndpoint) && group.role == Role::Services {
        format!(
            "no node but {node} has a ready pod of this Service, which externalTrafficPolicy \
             Local needs; the VIP follows the pods when they start elsewhere"
        )
    } else if is(NoSuccessorReason::LeaseDecides) {
        "hellos are off (vip_hello_interval=0): the next owner is the node that acquires the Lease"
            .to_owned()
    } else {
        "no other node can take it".to_owned()
    }
}

/// Returns a routed address that `node` announces, with the healthiest of the others; `None` if it does not announce it.
fn routed_address(routed: &RoutedAddressStatus, node: &str) -> Option<DrainedAddress> {
    let is_listed = routed.nodes.iter().any(|announcer| announcer.node == node);
    let all_listed = routed.nodes.len() == routed.node_count;
    if routed.node_count > 0 && all_listed && !is_listed {
        return None;
    }
    let others: Vec<&str> = routed
        .nodes
        .iter()
        .map(|announcer| announcer.node.as_str())
        .filter(|other| *other != node)
        .collect();
    let unlisted = routed.node_count.saturating_sub(1).saturating_sub(others.len());
    let why = match (others.as_slice(), unlisted) {
        ([], _) if routed.node_count == 0 => {
            "the other nodes are not known, because listing Nodes is not allowed".to_owned()
        }
        ([], _) => format!("no node but {node} can serve it"),
        ([other], 0) => format!("{other} goes on announcing it"),
        (others, 0) => format!("{} go on announcing it", others.join(", ")),
        (others, more) => format!("{} and {more} more go on announcing it", others.join(", ")),
    };
    Some(DrainedAddress {
        address: routed.address,
        services: routed.services.clone(),
        role: Role::Services,
        interface: None,
        group: None,
        next: others.first().map(|name| (*name).to_owned()),
        when: None,
        why,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// What n1 answers: `groups` and `routed`, and hellos of n2 and n3.
    fn status(groups: &[Value], routed: &[Value]) -> Status {
        let member = |node: &str| {
            json!({
                "node": node, "instance": "svc", "interface": "eth0", "heardSeconds": 0.1, "intervalSeconds": 1.0,
                "health": "healthy", "owned": 0, "silent": false,
            })
        };
        let answer = json!({
            "node": "n1", "instance": "svc", "interfaces": [], "groups": groups, "members": [member("n2"), member("n3")],
            "services": [], "routed": routed, "notes": [],
        });
        serde_json::from_value(answer).unwrap()
    }

    /// A group that n1 owns, with the fields of `more` beside or instead of the usual ones.
    fn group(address: &str, more: &Value) -> Value {
        let mut group = json!({
            "group": format!("vip:{address}"), "interface": "eth0", "role": "services", "owner": "n1", "ours": true,
            "addresses": [{"address": address, "services": ["default/web"], "here": true}], "ownerSilent": false,
            "sinceSeconds": 1.0, "cause": null, "why": null, "next": null, "epoch": 1,
        });
        let (Some(fields), Some(more)) = (group.as_object_mut(), more.as_object()) else {
            panic!("not an object")
        };
        fields.extend(more.clone());
        group
    }

    fn drained(groups: &[Value], routed: &[Value], node: &str) -> Vec<DrainedAddress> {
        SimulatedDrain::new(&status(groups, routed), node).unwrap().addresses
    }

    #[test]
    fn cordon_moves_services_only_to_healthy_node() {
        let to = |health: &str| json!({"next": "n2", "nextHealth": health});
        let control_plane = json!({"role": "controlPlane", "next": "n3", "nextHealth": "healthy"});
        let groups = [
            group("192.0.2.1", &to("healthy")),
            group("192.0.2.2", &to("excluded")),
            group("192.0.2.3", &control_plane),
            group("192.0.2.4", &json!({"owner": "n2", "ours": false, "next": "n3"})),
        ];
        let found = drained(&groups, &[], "n1");
        let moves: Vec<_> = found.iter().map(|moved| (moved.next.as_deref(), moved.when)).collect();
        let expected = [
            (Some("n2"), Some(MoveTime::Cordoned)),
            (Some("n2"), Some(MoveTime::Stopped)),
            (Some("n3"), Some(MoveTime::Stopped)),
        ];
        assert_eq!(moves, expected);
        assert!(found[1].why.contains("n2 is excluded"), "{found:?}");
        assert_eq!(drained(&groups, &[], "n3"), []);
    }

    #[test]
    fn last_candidate_of_a_pool_is_not_blamed_on_pods() {
        let mut status = status(&[group("192.0.2.1", &json!({"noNext": "noEndpoint"}))], &[]);
        let entry = json!({"addresses": ["192.0.2.1"], "nodes": ["n1", "n4"], "preferredNodes": [], "lacking": {}});
        status.candidates.push(serde_json::from_value(entry).unwrap());
        let found = SimulatedDrain::new(&status, "n1").unwrap().addresses;
        assert!(found[0].why.contains("no other candidate"), "{found:?}");
    }

    #[test]
    fn address_without_successor_has_reason() {
        for (label, part) in [
            ("noNode", "no other node is heard on eth0"),
            ("noCandidate", "announce other addresses"),
            ("noEndpoint", "externalTrafficPolicy Local"),
            ("lease", "the node that acquires the Lease"),
            ("of a later version", "no other node can take it"),
        ] {
            let found = drained(&[group("192.0.2.1", &json!({"noNext": label}))], &[], "n1");
            assert_eq!((found[0].next.as_deref(), found[0].when), (None, None));
            assert!(found[0].why.contains(part), "{found:?}");
        }
    }

    #[test]
    fn routed_address_stays_with_the_other_nodes() {
        let routed = |names: &[&str], count: usize| {
            let nodes: Vec<_> =
                names.iter().map(|node| json!({"node": node, "health": "healthy"})).collect();
            json!({"address": "203.0.113.7", "services": ["default/web"], "nodes": nodes, "nodeCount": count})
        };
        for (address, why) in [
            (routed(&["n1", "n2"], 2), "n2 goes on announcing it"),
            (routed(&["n1", "n2", "n3"], 3), "n2, n3 go on announcing it"),
            (routed(&["n2", "n3"], 9), "n2, n3 and 6 more go on announcing it"),
            (routed(&["n1"], 1), "no node but n1 can serve it"),
            (routed(&[], 0), "the other nodes are not known, because listing Nodes is not allowed"),
        ] {
            assert_eq!(drained(&[], &[address], "n1")[0].why, why);
        }
        assert_eq!(drained(&[], &[routed(&["n2"], 1)], "n1"), [], "n1 does not announce it");
    }

    #[test]
    fn unknown_node_error_lists_known_nodes() {
        let error = SimulatedDrain::new(&status(&[], &[]), "n9").unwrap_err().to_string();
        assert!(error.contains("\"n9\"") && error.contains("n1, n2, n3"), "{error}");
    }
}
