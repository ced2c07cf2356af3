//! Where the addresses of a node would go if it was drained, for `kube-vip status --simulate-drain`. The answer is the
//! ranking of the running election, as its status reports it.

use crate::election::report::NoSuccessorReason;
use crate::status::{RoutedAddressStatus, Status, VipGroupStatus};
use serde::Serialize;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::kubernetes::{NodeHealth, Role};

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
    pub link: Option<String>,
    /// Name of its VIP group.
    pub claim: Option<String>,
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
        let routed = status.routed.iter().flat_map(|it| it.nodes.iter().map(|it| it.node.as_str()));
        let owners = status.claims.iter().filter_map(|claim| claim.owner.as_deref());
        let known: BTreeSet<&str> =
            members.chain(routed).chain(owners).chain([status.node.as_str()]).collect();
        // Of many nodes that announce an address only the first are listed.
        let all_listed = status.routed.iter().all(|it| it.nodes.len() == it.node_count);
        if !known.contains(node) && all_listed {
            return Err(UnknownNodeError {
                node: node.to_owned(),
                asked: status.node.clone(),
                known: known.into_iter().collect::<Vec<_>>().join(", "),
            });
        }
        let owned = status.claims.iter().filter(|claim| claim.owner.as_deref() == Some(node));
        let owned = owned.flat_map(|claim| owned_addresses(claim, node));
        let routed = status.routed.iter().filter_map(|address| routed_address(address, node));
        Ok(Self {
            drained: node.to_owned(),
            node: status.node.clone(),
            addresses: owned.chain(routed).collect(),
            notes: status.notes.clone(),
        })
    }
}

/// Returns the addresses of a VIP group that `node` owns.
fn owned_addresses<'a>(
    claim: &'a VipGroupStatus,
    node: &'a str,
) -> impl Iterator<Item = DrainedAddress> {
    let when = claim.next.as_ref().map(|_| move_time(claim));
    let why = match when {
        Some(MoveTime::Cordoned) => format!("as soon as {node} is cordoned"),
        Some(MoveTime::Stopped) => stopped_reason(claim, node),
        None => no_next_reason(claim, node),
    };
    claim.addresses.iter().map(move |address| DrainedAddress {
        address: address.address,
        services: address.services.clone(),
        role: claim.role,
        link: Some(claim.link.clone()),
        claim: Some(claim.claim.clone()),
        next: claim.next.clone(),
        when,
        why: why.clone(),
    })
}

/// Returns when the group moves to its next owner: a cordoned node hands Services over to a healthy one at once.
fn move_time(claim: &VipGroupStatus) -> MoveTime {
    let healthy = claim.role.health_word(NodeHealth::HEALTHY);
    match claim.role {
        Role::Services if claim.next_standing.as_deref() == Some(healthy) => MoveTime::Cordoned,
        Role::Services | Role::ControlPlane => MoveTime::Stopped,
    }
}

fn stopped_reason(claim: &VipGroupStatus, node: &str) -> String {
    let stops = format!("when kube-vip on {node} stops");
    match (claim.role, &claim.next, &claim.next_standing) {
        (Role::Services, Some(next), Some(standing)) => {
            format!("{stops}: {next} is {standing}, so a cordon alone does not move it")
        }
        (Role::ControlPlane, ..) => format!("{stops}: a cordon does not move the control plane"),
        _ => stops,
    }
}

fn no_next_reason(claim: &VipGroupStatus, node: &str) -> String {
    let reason = claim.no_next.as_deref();
    let is = |expected: NoSuccessorReason| reason == Some(expected.label());
    if is(NoSuccessorReason::NoMember) {
        format!("no other node is heard on {}", claim.link)
    } else if is(NoSuccessorReason::NoCandidate) {
        format!(
            "the other nodes on {} announce other addresses: they have another cluster, instance_name or Lease name",
            claim.link
        )
    } else if is(NoSuccessorReason::NoEndpoint) && claim.role == Role::Services {
        format!(
            "no node but {node} has a ready pod of it, which externalTrafficPolicy Local needs; it follows the pods when \
             they start elsewhere"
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
    let is_listed = routed.nodes.iter().any(|it| it.node == node);
    let all_listed = routed.nodes.len() == routed.node_count;
    if routed.node_count > 0 && all_listed && !is_listed {
        return None;
    }
    let others: Vec<&str> =
        routed.nodes.iter().map(|it| it.node.as_str()).filter(|other| *other != node).collect();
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
        link: None,
        claim: None,
        next: others.first().map(|name| (*name).to_owned()),
        when: None,
        why,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// What n1 answers: `claims` and `routed`, and hellos of n2 and n3.
    fn status(claims: &[Value], routed: &[Value]) -> Status {
        let member = |node: &str| {
            json!({
                "node": node, "instance": "svc", "link": "eth0", "heardSeconds": 0.1, "intervalSeconds": 1.0,
                "standing": "fit", "owned": 0, "silent": false,
            })
        };
        let answer = json!({
            "node": "n1", "instance": "svc", "links": [], "claims": claims, "members": [member("n2"), member("n3")],
            "services": [], "routed": routed, "notes": [],
        });
        serde_json::from_value(answer).unwrap()
    }

    /// A group that n1 owns, with the fields of `more` beside or instead of the usual ones.
    fn claim(address: &str, more: &Value) -> Value {
        let mut claim = json!({
            "claim": format!("vip:{address}"), "link": "eth0", "role": "services", "owner": "n1", "ours": true,
            "addresses": [{"address": address, "services": ["default/web"], "here": true}], "ownerSilent": false,
            "sinceSeconds": 1.0, "cause": null, "why": null, "next": null, "epoch": 1,
        });
        let (Some(fields), Some(more)) = (claim.as_object_mut(), more.as_object()) else {
            panic!("not an object")
        };
        fields.extend(more.clone());
        claim
    }

    fn drained(claims: &[Value], routed: &[Value], node: &str) -> Vec<DrainedAddress> {
        SimulatedDrain::new(&status(claims, routed), node).unwrap().addresses
    }

    #[test]
    fn services_move_with_the_cordon_only_to_a_healthy_node() {
        let to = |standing: &str| json!({"next": "n2", "nextStanding": standing});
        let control_plane = json!({"role": "controlPlane", "next": "n3", "nextStanding": "fit"});
        let claims = [
            claim("192.0.2.1", &to("fit")),
            claim("192.0.2.2", &to("spared")),
            claim("192.0.2.3", &control_plane),
            claim("192.0.2.4", &json!({"owner": "n2", "ours": false, "next": "n3"})),
        ];
        let found = drained(&claims, &[], "n1");
        let moves: Vec<_> = found.iter().map(|it| (it.next.as_deref(), it.when)).collect();
        let expected = [
            (Some("n2"), Some(MoveTime::Cordoned)),
            (Some("n2"), Some(MoveTime::Stopped)),
            (Some("n3"), Some(MoveTime::Stopped)),
        ];
        assert_eq!(moves, expected);
        assert!(found[1].why.contains("n2 is spared"), "{found:?}");
        assert_eq!(drained(&claims, &[], "n3"), []);
    }

    #[test]
    fn an_address_that_goes_nowhere_has_the_reason() {
        for (label, part) in [
            ("noNode", "no other node is heard on eth0"),
            ("noCandidate", "announce other addresses"),
            ("noEndpoint", "externalTrafficPolicy Local"),
            ("lease", "the node that acquires the Lease"),
            ("of a later version", "no other node can take it"),
        ] {
            let found = drained(&[claim("192.0.2.1", &json!({"noNext": label}))], &[], "n1");
            assert_eq!((found[0].next.as_deref(), found[0].when), (None, None));
            assert!(found[0].why.contains(part), "{found:?}");
        }
    }

    #[test]
    fn a_routed_address_stays_with_the_other_nodes() {
        let routed = |names: &[&str], count: usize| {
            let nodes: Vec<_> =
                names.iter().map(|node| json!({"node": node, "standing": "fit"})).collect();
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
    fn an_unknown_node_is_an_error_that_names_the_known_ones() {
        let error = SimulatedDrain::new(&status(&[], &[]), "n9").unwrap_err().to_string();
        assert!(error.contains("\"n9\"") && error.contains("n1, n2, n3"), "{error}");
    }
}
