//! The conditions in the status of a Service. They say who had an address or the group of a DNS name
//! first, which Nodes have taken its address for their own, which pool announces it, whether its
//! addresses are those of the control plane or of the nodes, and what nodes have found of addresses that
//! no pool has. Both programs have to agree on that on all nodes, also after a restart. They are not
//! annotations, because users can edit those.
//! One more is for users: [`crate::ready`].

use crate::address::Vip;
use crate::ingress::Ingress;
use crate::message_formats::{
    DNS_GROUP, NODE_ADDRESSES, ON_CONTROL_PLANE, OUTSIDE_POOLS, POOL, SHARED_ADDRESS,
    USED_AS_NODE_ADDRESS,
};
use crate::port::{ServicePort, format_port_list, parse_port_list};
use crate::ready::{READY, Ready};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strum::{EnumString, IntoStaticStr};

/// What the cloud provider has written for a Service of a pool with `addresses: nodes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePoolRecord {
    /// The key of the pool without `pool-`.
    pub pool: String,
    /// The ports that it has on the nodes. They stay its own while no node is listed.
    pub ports: Vec<ServicePort>,
    /// `status.loadBalancer.ingress`. It is kept here because these addresses are no VIPs, and no
    /// rule about the VIPs in a status may apply to them.
    pub ingress: Vec<Ingress>,
}

impl NodePoolRecord {
    fn parse(text: &str) -> Option<Self> {
        let (pool, ports) = text.split_once('=')?;
        let ports = parse_port_list(ports).collect();
        Some(Self { pool: pool.to_owned(), ports, ingress: Vec::new() })
    }
}

/// The pool by whose fields addresses of a Service were last announced.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PoolRecord {
    /// Its key without `pool-`.
    pub pool: String,
    /// The addresses; at least one.
    pub vips: Vec<Vip>,
}

impl PoolRecord {
    /// Creates a record, unless there are no `vips`.
    #[must_use]
    pub fn new(pool: &str, vips: Vec<Vip>) -> Option<Self> {
        if vips.is_empty() {
            return None;
        }
        Some(Self { pool: pool.to_owned(), vips })
    }

    fn parse(text: &str) -> Option<Self> {
        let (pool, list) = text.split_once('=')?;
        Self::new(pool, list.split(',').flat_map(str::parse).collect())
    }
}

/// What a node has found when it wrote addresses into the status that a cloud provider has chosen, and that
/// are in no pool here. A copy of a Service loses them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsidePools {
    /// The reason of the condition.
    pub finding: AddressFinding,
    /// The addresses; at least one.
    pub vips: Vec<Vip>,
}

/// Why an address should not be used without a pool. Other versions read the name of the variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, EnumString, IntoStaticStr)]
pub enum AddressFinding {
    /// Routes or a cloud bring its traffic here, and no probe shows whether another cluster has it.
    Routed,
    /// It is announced by ARP or NDP, and is in no subnet of the nodes.
    OutsideSubnets,
}

impl OutsidePools {
    fn parse(condition: &Value) -> Option<Self> {
        let finding = condition.get("reason")?.as_str()?.parse().ok()?;
        let (_, list) = condition.get("message")?.as_str()?.rsplit_once(": ")?;
        let vips: Vec<Vip> = list.split(',').flat_map(str::parse).collect();
        if vips.is_empty() { None } else { Some(Self { finding, vips }) }
    }

    fn message(&self) -> String {
        let finding = match self.finding {
            AddressFinding::Routed => "are routed",
            AddressFinding::OutsideSubnets => "are in no subnet of the nodes",
        };
        let list: Vec<String> = self.vips.iter().map(ToString::to_string).collect();
        format!("these addresses are in no pool of this cluster, and {finding}: {}", list.join(","))
    }
}

/// `status.conditions` of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StatusConditions {
    /// Addresses that another Service had first.
    pub shared: Vec<Vip>,
    /// DNS name whose group it has. Other namespaces may get other addresses of that name.
    pub dns_group: Option<String>,
    /// Names of Nodes that have reported one of its addresses as their own, although it was only a VIP there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub used_by_nodes: Vec<(String, Vip)>,
    /// Its pool, if that has announcement fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolRecord>,
    /// Its addresses that belong to the control plane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub control_plane: Vec<Vip>,
    /// Its pool, if that has the addresses of nodes; boxed because few Services have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_pool: Option<Box<NodePoolRecord>>,
    /// Its addresses that no pool has; boxed because few Services have any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside_pools: Option<Box<OutsidePools>>,
    /// Whether it is announced; changed by [`Self::set_ready`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Ready>,
    /// `lastTransitionTime` of that condition; `None` for the time of the write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_since: Option<Box<str>>,
    /// [`crate::annotations::PROBLEM`] does not agree with that condition, as after `kubectl replace`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_wrong_annotation: bool,
    /// Conditions of other programs, kept because a patch replaces the whole list.
    pub others: Vec<Value>,
}

impl StatusConditions {
    /// Reads the list; `None` if it is empty.
    #[must_use]
    pub fn parse(mut others: Vec<Value>) -> Option<Self> {
        let condition = remove_condition(&mut others, READY);
        let ready = condition.as_ref().map(Ready::parse);
        let ready_since = condition
            .and_then(|condition| Some(condition.get("lastTransitionTime")?.as_str()?.into()));
        let outside_pools = remove_condition(&mut others, OUTSIDE_POOLS)
            .and_then(|condition| OutsidePools::parse(&condition));
        let mut take = |kind: &str| {
            let condition = remove_condition(&mut others, kind)?;
            Some(condition.get("message")?.as_str()?.rsplit_once(": ")?.1.to_owned())
        };
        let shared =
            take(SHARED_ADDRESS).unwrap_or_default().split(',').flat_map(str::parse).collect();
        let dns_group = take(DNS_GROUP);
        let pairs = take(USED_AS_NODE_ADDRESS).unwrap_or_default();
        let used_by_nodes = pairs.split(',').filter_map(parse_node_and_address).collect();
        let pool = take(POOL).and_then(|text| PoolRecord::parse(&text));
        let control_plane =
            take(ON_CONTROL_PLANE).unwrap_or_default().split(',').flat_map(str::parse).collect();
        let node_pool = take(NODE_ADDRESSES).and_then(|text| NodePoolRecord::parse(&text));
        // Nearly every Service has only our conditions, and would keep the memory of the list.
        others.shrink_to_fit();
        let conditions = Self {
            shared,
            dns_group,
            used_by_nodes,
            pool,
            control_plane,
            node_pool: node_pool.map(Box::new),
            outside_pools: outside_pools.map(Box::new),
            ready,
            ready_since,
            has_wrong_annotation: false,
            others,
        };
        (conditions != Self::default()).then_some(conditions)
    }

    /// Replaces the condition `kube-vip.io/Ready`. It keeps its time if only reason or message change.
    pub fn set_ready(&mut self, ready: Option<Ready>) {
        if self.ready.as_ref().map(Ready::is_true) != ready.as_ref().map(Ready::is_true) {
            self.ready_since = None;
        }
        self.ready = ready;
        self.has_wrong_annotation = false;
    }

    /// Returns the value of [`crate::annotations::PROBLEM`] that goes with these conditions.
    #[must_use]
    pub fn problem_annotation(&self) -> Option<String> {
        self.ready.as_ref()?.annotation()
    }

    /// Returns the list; `now` is in the format of RFC 3339.
    #[must_use]
    pub fn to_json(&self, now: &str) -> Value {
        let condition = |kind: &str, reason: &str, message: String| json!({"type": kind, "status": "True", "reason": reason, "message": message, "lastTransitionTime": now});
        let list: Vec<String> = self.shared.iter().map(ToString::to_string).collect();
        let shared = (!list.is_empty()).then(|| {
            let text = "another Service had it first and decides where it is announced";
            condition(SHARED_ADDRESS, "NotFirst", format!("{text}: {}", list.join(",")))
        });
        let dns_group = self.dns_group.as_ref().map(|name| {
            condition(DNS_GROUP, "First", format!("its VIP group is named after: {name}"))
        });
        let pairs: Vec<String> =
            self.used_by_nodes.iter().map(|(node, vip)| format!("{node}={vip}")).collect();
        let used_by_nodes = (!pairs.is_empty()).then(|| {
            let text = "the Service keeps an address that these Nodes have reported as their own";
            condition(
                USED_AS_NODE_ADDRESS,
                "ChosenByKubelet",
                format!("{text}: {}", pairs.join(",")),
            )
        });
        let pool = self.pool.as_ref().map(|record| {
            let text = "the announcement fields of this pool apply to the addresses";
            let list: Vec<String> = record.vips.iter().map(ToString::to_string).collect();
            condition(
                POOL,
                "AnnouncedByPool",
                format!("{text}: {}={}", record.pool, list.join(",")),
            )
        });
        let list: Vec<String> = self.control_plane.iter().map(ToString::to_string).collect();
        let control_plane = (!list.is_empty()).then(|| {
            let text = "the election of the control plane alone moves this address";
            condition(ON_CONTROL_PLANE, "Shared", format!("{text}: {}", list.join(",")))
        });
        let node_pool = self.node_pool.as_ref().map(|record| {
            let text = "this pool gives it these ports on the addresses of nodes";
            let ports = format_port_list(&record.ports);
            condition(NODE_ADDRESSES, "PoolOfNodes", format!("{text}: {}={ports}", record.pool))
        });
        let outside_pools = self
            .outside_pools
            .as_ref()
            .map(|outside| condition(OUTSIDE_POOLS, outside.finding.into(), outside.message()));
        let since = self.ready_since.as_deref().unwrap_or(now);
        let ready = self.ready.as_ref().map(|ready| ready.to_json(since));
        let ours = [
            shared,
            dns_group,
            used_by_nodes,
            pool,
            control_plane,
            node_pool,
            outside_pools,
            ready,
        ];
        self.others.iter().cloned().chain(ours.into_iter().flatten()).collect()
    }
}

fn remove_condition(conditions: &mut Vec<Value>, kind: &str) -> Option<Value> {
    let is_of_kind = |condition: &Value| condition.get("type").is_some_and(|name| name == kind);
    Some(conditions.remove(conditions.iter().position(is_of_kind)?))
}

fn parse_node_and_address(pair: &str) -> Option<(String, Vip)> {
    let (node, address) = pair.split_once('=')?;
    Some((node.to_owned(), address.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason::Reason;

    #[test]
    fn conditions_survive_a_round_trip_beside_foreign_ones() {
        let shared: Vec<Vip> =
            ["192.0.2.1", "2001:db8::1"].map(|text| text.parse().unwrap()).into();
        let conditions = StatusConditions {
            pool: PoolRecord::new("lan-2.a", shared.clone()),
            control_plane: shared.clone(),
            outside_pools: Some(Box::new(OutsidePools {
                finding: AddressFinding::Routed,
                vips: shared.clone(),
            })),
            node_pool: NodePoolRecord::parse("hosts=80/TCP,443/UDP").map(Box::new),
            shared,
            dns_group: Some("a.example".to_owned()),
            used_by_nodes: ["n1=192.0.2.1", "n2.example=2001:db8::1"]
                .map(|pair| parse_node_and_address(pair).unwrap())
                .into(),
            ready: Some(Ready::Announced),
            ready_since: Some("2025-01-01T00:00:00Z".into()),
            has_wrong_annotation: false,
            others: vec![json!({"type": "Other"})],
        };
        let written = conditions.to_json("2026-01-01T00:00:00Z");
        assert_eq!(
            written[1]["message"],
            "another Service had it first and decides where it is announced: 192.0.2.1,2001:db8::1"
        );
        assert_eq!(StatusConditions::parse(written.as_array().unwrap().clone()), Some(conditions));
        assert_eq!(StatusConditions::default().to_json(""), json!([]));
    }

    #[test]
    fn time_of_ready_changes_only_with_its_status() {
        let ready = Some(Ready::from_provider(Reason::NoPool, "add one"));
        let mut conditions =
            StatusConditions { ready, ready_since: Some("then".into()), ..Default::default() };
        conditions.set_ready(Some(Ready::from_provider(Reason::Exhausted, "add addresses")));
        assert_eq!(conditions.to_json("now")[0]["lastTransitionTime"], "then");
        conditions.set_ready(Some(Ready::Announced));
        assert_eq!(conditions.to_json("now")[0]["lastTransitionTime"], "now");
    }
}
