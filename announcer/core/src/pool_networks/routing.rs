//! Marks, routing rules and routes of the networks with a gateway.
//!
//! ```text
//!   2118: from all fwmark 0x1010/0x1070 iif eth1 lookup main
//!   2119: from all fwmark 0x1010/0x1070 lookup 2119…1
//!
//!   table 2119…1: 203.0.113.0/24 dev eth1
//!                 default via 203.0.113.1 dev eth1 onlink
//! ```
//!
//! Each network has a number, which gives its mark and the last digit of its table. The five digits before that stand for the
//! instance. So the rules tell the next process which number a network had, and other instances which marks are taken.

use crate::model::interface::InterfaceName;
use crate::pool_networks::plan::GatewayNetwork;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::net::IpAddr;
use types::address::Family;
use types::hash::hash64;

/// Limit of the networks with a gateway on one node: three bits of the mark have their number, which is never 0.
pub const MAX_NETWORKS: u32 = 7;
/// The value of `rp_filter` that overrides a strict `all`: the kernel takes the higher one.
pub const RP_FILTER_LOOSE: u32 = 2;

/// Both rules come after those of Cilium (up to 112), and before those of Tailscale (5210).
const INTERFACE_RULE_PRIORITY: u32 = 2118;
const TABLE_RULE_PRIORITY: u32 = 2119;
const MAIN_TABLE: u32 = 254;
const FIRST_TABLE: u32 = 2_119_000_000;
/// The metric of a route is this plus the former `rp_filter` of its interface, so that any later process can restore that.
const BASE_METRIC: u32 = 100;

/// Some bits of the mark of a packet or connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The values of those bits.
    pub value: u32,
    /// Which bits they are.
    pub mask: u32,
}

/// A routing rule for marked packets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoutingRule {
    /// Its family.
    pub family: Family,
    /// `iif`.
    pub interface: Option<InterfaceName>,
    /// The table to look up.
    pub table: u32,
    /// `fwmark`.
    pub mark: Mark,
    /// `suppress_prefixlength 0`.
    pub skips_default_route: bool,
}

impl RoutingRule {
    /// Returns its priority.
    #[must_use]
    pub const fn priority(&self) -> u32 {
        if self.interface.is_some() { INTERFACE_RULE_PRIORITY } else { TABLE_RULE_PRIORITY }
    }
}

/// A route in the table of a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    /// Its table.
    pub table: u32,
    /// Where it leads.
    pub target: RouteTarget,
    /// Index of its interface.
    pub interface_index: u32,
    /// Its metric.
    pub metric: u32,
}

/// Where a route leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteTarget {
    /// To the hosts of this subnet, directly.
    Subnet(IpNet),
    /// To all others, through this gateway.
    DefaultVia(IpAddr),
}

/// The rules with our priorities that the kernel has, of any instance, and the routes in their tables.
#[derive(Debug, Clone, Default)]
pub struct KernelRouting {
    /// The rules.
    pub rules: Vec<RoutingRule>,
    /// The routes.
    pub routes: Vec<Route>,
}

impl KernelRouting {
    /// Returns the strict or disabled `rp_filter` that an interface had before any instance made it loose.
    #[must_use]
    pub fn former_rp_filter(&self, interface_index: u32) -> Option<u32> {
        let routes = self.routes.iter().filter(|route| route.interface_index == interface_index);
        let mut recorded = routes.filter_map(|route| route.metric.checked_sub(BASE_METRIC));
        recorded.find(|value| *value < RP_FILTER_LOOSE)
    }
}

/// How well a number suits a network; the best comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Current,
    SameGateway,
    SameInterface,
    Unused,
    OfFormerNetwork,
}

/// The marks and tables of one instance.
#[derive(Debug, Clone, Copy)]
pub struct Numbering {
    first_table: u32,
    mask: u32,
}

impl Numbering {
    /// Creates that of `instance`, which may use the four bits of `mask`.
    #[must_use]
    pub fn new(instance: &str, mask: u32) -> Self {
        let digits = u32::try_from(hash64(instance.as_bytes()) % 100_000).unwrap_or_default();
        Self { first_table: FIRST_TABLE + digits * 10, mask }
    }

    /// Returns the routing table of the network with `number`.
    #[must_use]
    pub const fn table(self, number: u32) -> u32 {
        self.first_table + number
    }

    /// Returns the mark of the network with `number`. No bit is free of all other programs, so a mark has at least two: the
    /// highest of the mask, and the number in the others.
    #[must_use]
    pub fn mark(self, number: u32) -> Mark {
        let pattern = 0b1000 | number;
        let bits = (0..u32::BITS).map(|place| 1_u32 << place).filter(|bit| self.mask & bit != 0);
        let mut value = 0;
        for (place, bit) in bits.enumerate() {
            if (pattern >> place) & 1 == 1 {
                value |= bit;
            }
        }
        Mark { value, mask: self.mask }
    }

    /// Returns the rules of `network`, in the order in which they are added.
    #[must_use]
    pub fn rules(self, number: u32, network: &GatewayNetwork) -> Vec<RoutingRule> {
        let mark = self.mark(number);
        let mut rules = Vec::new();
        for gateway in &network.gateways {
            let family = Family::of(gateway.addr());
            rules.push(RoutingRule {
                family,
                interface: None,
                table: self.table(number),
                mark,
                skips_default_route: false,
            });
            // The reverse-path test of an answer is a lookup from this interface. With `src_valid_mark` it has the mark, and
            // must still find the pod.
            let interface = Some(network.interface.clone());
            // An answer from another node would match this rule, too, and must not leave by the node's default gateway.
            let skips_default_route = network.carries_node_traffic;
            rules.push(RoutingRule {
                family,
                interface,
                table: MAIN_TABLE,
                mark,
                skips_default_route,
            });
        }
        rules
    }

    /// Returns the routes of `network`, in the order in which they are added.
    #[must_use]
    pub fn routes(
        self,
        number: u32,
        network: &GatewayNetwork,
        interface_index: u32,
        former_rp_filter: Option<u32>,
    ) -> Vec<Route> {
        let table = self.table(number);
        let metric = BASE_METRIC + former_rp_filter.unwrap_or(RP_FILTER_LOOSE);
        let route = |target| Route { table, target, interface_index, metric };
        let mut routes = Vec::new();
        for gateway in &network.gateways {
            // A subnet of all addresses and the default route would replace each other.
            if gateway.prefix_len() > 0 {
                routes.push(route(RouteTarget::Subnet(gateway.trunc())));
            }
            routes.push(route(RouteTarget::DefaultVia(gateway.addr())));
        }
        routes
    }

    /// Returns the rules that this instance has for `number`, also with another mask, in the order in which they are deleted.
    #[must_use]
    pub fn installed_rules(self, number: u32, kernel: &KernelRouting) -> Vec<RoutingRule> {
        let table = self.table(number);
        let to_table: Vec<_> = kernel.rules.iter().filter(|rule| rule.table == table).collect();
        let mut rules = Vec::new();
        for rule in kernel.rules.iter().filter(|rule| rule.interface.is_some()) {
            if owning_table(rule.mark, kernel) == Some(table) {
                rules.push(rule.clone());
            }
        }
        rules.extend(to_table.into_iter().cloned());
        rules
    }

    /// Returns whether the kernel sends packets with the mark of `number` to `gateway`.
    #[must_use]
    pub fn is_routed(self, number: u32, gateway: IpAddr, kernel: &KernelRouting) -> bool {
        // It has only the routes of tables that a rule leads to.
        let table = self.table(number);
        let target = RouteTarget::DefaultVia(gateway);
        kernel.routes.iter().any(|route| route.table == table && route.target == target)
    }

    /// Gives each of the `wanted` networks a number, as far as there are any. Open connections have the mark, so a network keeps
    /// its `current` number, or that which it had in the previous process.
    pub fn assign<'a>(
        self,
        wanted: impl Iterator<Item = &'a GatewayNetwork>,
        current: &BTreeMap<u32, GatewayNetwork>,
        kernel: &KernelRouting,
    ) -> BTreeMap<u32, GatewayNetwork> {
        let mut choices = Vec::new();
        for network in wanted {
            for number in 1..=MAX_NETWORKS {
                let owner = owning_table(self.mark(number), kernel);
                if owner.is_some_and(|table| table != self.table(number)) {
                    continue;
                }
                if current.get(&number) == Some(network) {
                    choices.push((Fit::Current, network, number));
                } else {
                    choices.push((self.fit(number, network, kernel), network, number));
                }
            }
        }
        choices.sort_unstable();
        let mut assigned: BTreeMap<u32, GatewayNetwork> = BTreeMap::new();
        for (_, network, number) in choices {
            if assigned.values().all(|other| other != network) {
                assigned.entry(number).or_insert_with(|| network.clone());
            }
        }
        assigned
    }

    fn fit(self, number: u32, network: &GatewayNetwork, kernel: &KernelRouting) -> Fit {
        let rules = self.installed_rules(number, kernel);
        if rules.is_empty() {
            return Fit::Unused;
        }
        if rules.iter().all(|rule| rule.interface.as_ref() != Some(&network.interface)) {
            return Fit::OfFormerNetwork;
        }
        let has_route = |gateway: &IpNet| self.is_routed(number, gateway.addr(), kernel);
        if network.gateways.iter().all(has_route) { Fit::SameGateway } else { Fit::SameInterface }
    }
}

/// Returns the table that `mark` belongs to. If two instances have taken it at the same time, the lower table keeps it.
fn owning_table(mark: Mark, kernel: &KernelRouting) -> Option<u32> {
    let rules = kernel.rules.iter().filter(|rule| rule.mark == mark && rule.interface.is_none());
    rules.map(|rule| rule.table).min()
}
