//! Keeps the routing rules, routes and interface settings of the networks with a gateway.

use crate::net::rtnetlink::Link;
use crate::pool_networks::requests::Request;
use crate::pool_networks::responses::{decode_foreign_gateway, decode_route, decode_rule};
use crate::pool_networks::socket::RouteSocket;
use crate::pool_networks::tables::{GatewayRules, GatewayTables};
use announcer_core::model::interface::InterfaceName;
use announcer_core::pool_networks::plan::{GatewayNetwork, NetworkPlan, NetworkProblems};
use announcer_core::pool_networks::routing::{
    KernelRouting, MAX_NETWORKS, Numbering, RP_FILTER_LOOSE, Route, RoutingRule,
};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use types::address::Family;

/// The networks with a gateway of this instance.
#[derive(Debug)]
pub(super) struct Gateways {
    numbering: Numbering,
    tables: GatewayTables,
    networks: BTreeMap<u32, GatewayNetwork>,
    /// Numbers for which the kernel may have something. That is removed when no network has the number.
    used: BTreeSet<u32>,
    /// Those of a previous process. They count only when all pools are known.
    inherited: BTreeSet<u32>,
    /// Interfaces that were prepared for IPv4, each with the `rp_filter` to restore.
    prepared: BTreeMap<InterfaceName, Option<u32>>,
}

impl Gateways {
    pub(super) fn new(instance: &str, mask: u32) -> Self {
        Self {
            numbering: Numbering::new(instance, mask),
            tables: GatewayTables::find(instance),
            networks: BTreeMap::new(),
            used: BTreeSet::new(),
            inherited: BTreeSet::new(),
            prepared: BTreeMap::new(),
        }
    }

    pub(super) fn inherit(&mut self, socket: &RouteSocket) -> io::Result<()> {
        let kernel = read_routing(socket)?;
        for number in 1..=MAX_NETWORKS {
            let rules = self.numbering.installed_rules(number, &kernel);
            if !rules.is_empty() || self.tables.has(number) {
                self.inherited.insert(number);
            }
            for name in ipv4_interfaces(&rules) {
                let former =
                    socket.link(name)?.and_then(|link| kernel.former_rp_filter(link.index));
                self.prepared.insert(name.clone(), former);
            }
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.used.is_empty() && self.inherited.is_empty() && self.prepared.is_empty()
    }

    pub(super) fn sync(
        &mut self,
        socket: &RouteSocket,
        plan: &NetworkPlan,
    ) -> io::Result<NetworkProblems> {
        let mut problems = NetworkProblems::default();
        if self.is_empty() && plan.gateways.is_empty() {
            return Ok(problems);
        }
        let kernel = read_routing(socket)?;
        self.networks = self.numbering.assign(plan.gateways.keys(), &self.networks, &kernel);
        for (network, prefixes) in &plan.gateways {
            if let Err(cause) = self.install(socket, &kernel, network, plan) {
                let interface = network.interface.clone();
                let message =
                    format!("cannot route return traffic to the gateway on {interface}: {cause}");
                problems.messages.insert(interface, message);
                // The installation may have succeeded for one family.
                problems.unrouted.extend(self.unrouted(network, prefixes, &read_routing(socket)?));
            }
            if plan.has_egress {
                problems.unused_gateways.extend(unused_gateways(socket, network)?);
            }
        }
        if plan.knows_all_pools {
            self.used.append(&mut self.inherited);
        }
        for number in self.used.clone() {
            if !self.networks.contains_key(&number) {
                self.tables.remove(number);
                self.set_routes(socket, &kernel, number, &[])?;
                self.set_rules(socket, &kernel, number, &[])?;
                self.used.remove(&number);
            }
        }
        self.restore_unused_interfaces(socket)?;
        Ok(problems)
    }

    pub(super) fn check_tables(&mut self) {
        self.tables.check();
    }

    fn number_of(&self, network: &GatewayNetwork) -> Option<u32> {
        self.networks.iter().find(|(_, other)| *other == network).map(|(number, _)| *number)
    }

    /// Returns those of `prefixes` whose answers do not reach the gateway of their family.
    fn unrouted(
        &self,
        network: &GatewayNetwork,
        prefixes: &[IpNet],
        kernel: &KernelRouting,
    ) -> Vec<IpNet> {
        let mut unrouted: Vec<IpNet> = Vec::new();
        for gateway in network.gateways.iter().map(IpNet::addr) {
            let family = Family::of(gateway);
            let works = self.number_of(network).is_some_and(|number| {
                self.tables.is_installed(number, family)
                    && self.numbering.is_routed(number, gateway, kernel)
            });
            if !works {
                unrouted
                    .extend(prefixes.iter().filter(|prefix| Family::of(prefix.addr()) == family));
            }
        }
        unrouted
    }

    /// Installs what is missing for `network`. The error says what to do.
    fn install(
        &mut self,
        socket: &RouteSocket,
        kernel: &KernelRouting,
        network: &GatewayNetwork,
        plan: &NetworkPlan,
    ) -> Result<(), String> {
        let Some(number) = self.number_of(network) else {
            return Err(format!(
                "a node can have {MAX_NETWORKS} networks with a gateway; use the field nodes to spread the pools over other nodes"
            ));
        };
        self.used.insert(number);
        // IPv4 comes first, and works also if the kernel then refuses IPv6. So the tables are installed in any case.
        let routed = self.install_routing(socket, kernel, number, network, plan);
        let rules = GatewayRules {
            network: network.clone(),
            prefixes: plan.gateways.get(network).cloned().unwrap_or_default(),
            mark: self.numbering.mark(number),
        };
        if let Err(error) = self.tables.set(number, &rules) {
            return Err(format!(
                "cannot install the nftables table ({error}); load the kernel modules nf_tables and nft_ct"
            ));
        }
        routed.map_err(|error| {
            format!(
                "the kernel refuses a route or rule ({error}); check the gateway of the pool, and that its address family is enabled on the interface"
            )
        })
    }

    fn install_routing(
        &mut self,
        socket: &RouteSocket,
        kernel: &KernelRouting,
        number: u32,
        network: &GatewayNetwork,
        plan: &NetworkPlan,
    ) -> io::Result<()> {
        let with_rules =
            self.set_rules(socket, kernel, number, &self.numbering.rules(number, network));
        // An interface that is missing or down has no routes, and the planner reports it.
        let Some(link) = socket.link(&network.interface)?.filter(|link| link.is_up) else {
            return with_rules;
        };
        let mut former_rp_filter = None;
        if network.has_family(Family::V4) {
            if plan.without_ipv4.contains(&link.name) {
                socket.add(&Request::add_placeholder(link.index))?;
            }
            former_rp_filter = self.loosen_rp_filter(socket, kernel, &link)?;
        }
        let routes = self.numbering.routes(number, network, link.index, former_rp_filter);
        self.set_routes(socket, kernel, number, &routes)?;
        with_rules
    }

    /// Lets `link` accept clients that the main table reaches by another interface. Returns the value to restore.
    fn loosen_rp_filter(
        &mut self,
        socket: &RouteSocket,
        kernel: &KernelRouting,
        link: &Link,
    ) -> io::Result<Option<u32>> {
        let former = self.prepared.entry(link.name.clone()).or_default();
        if link.rp_filter.is_some_and(|value| value < RP_FILTER_LOOSE) {
            *former = link.rp_filter;
            socket.change(&Request::set_rp_filter(link.index, RP_FILTER_LOOSE))?;
        } else if former.is_none() {
            *former = kernel.former_rp_filter(link.index);
        }
        Ok(*former)
    }

    fn set_rules(
        &self,
        socket: &RouteSocket,
        kernel: &KernelRouting,
        number: u32,
        wanted: &[RoutingRule],
    ) -> io::Result<()> {
        let installed = self.numbering.installed_rules(number, kernel);
        for rule in wanted.iter().filter(|rule| !installed.contains(rule)) {
            socket.add(&Request::add_rule(rule))?;
        }
        for rule in installed.iter().filter(|rule| !wanted.contains(rule)) {
            socket.delete(&Request::delete_rule(rule))?;
        }
        Ok(())
    }

    fn set_routes(
        &self,
        socket: &RouteSocket,
        kernel: &KernelRouting,
        number: u32,
        wanted: &[Route],
    ) -> io::Result<()> {
        for route in wanted.iter().filter(|route| !kernel.routes.contains(route)) {
            socket.change(&Request::replace_route(route))?;
        }
        for route in &kernel.routes {
            if route.table == self.numbering.table(number) && !wanted.contains(route) {
                socket.delete(&Request::delete_route(route))?;
            }
        }
        Ok(())
    }

    fn restore_unused_interfaces(&mut self, socket: &RouteSocket) -> io::Result<()> {
        for (name, former_rp_filter) in self.prepared.clone() {
            let mut networks = self.networks.values();
            if networks.any(|network| network.interface == name && network.has_family(Family::V4)) {
                continue;
            }
            // Another instance, or a network of the previous process, may still need it.
            let rules = read_routing(socket)?.rules;
            if ipv4_interfaces(&rules).any(|other| *other == name) {
                continue;
            }
            if let Some(link) = socket.link(&name)? {
                socket.delete(&Request::delete_placeholder(link.index))?;
                if let Some(value) = former_rp_filter {
                    socket.change(&Request::set_rp_filter(link.index, value))?;
                }
            }
            self.prepared.remove(&name);
        }
        Ok(())
    }
}

/// Returns the interfaces that have an IPv4 gateway according to `rules`.
fn ipv4_interfaces(rules: &[RoutingRule]) -> impl Iterator<Item = &InterfaceName> {
    let ipv4 = rules.iter().filter(|rule| rule.family == Family::V4);
    ipv4.filter_map(|rule| rule.interface.as_ref())
}

fn unused_gateways(socket: &RouteSocket, network: &GatewayNetwork) -> io::Result<Vec<IpAddr>> {
    let mut unused = Vec::new();
    let Some(link) = socket.link(&network.interface)? else { return Ok(unused) };
    for gateway in network.gateways.iter().map(IpNet::addr) {
        let request = Request::list_interface_routes(Family::of(gateway), link.index);
        if !socket.list(&request, decode_foreign_gateway)?.contains(&gateway) {
            unused.push(gateway);
        }
    }
    Ok(unused)
}

fn read_routing(socket: &RouteSocket) -> io::Result<KernelRouting> {
    let rules = match socket.list(&Request::list_rules(), decode_rule) {
        // The kernel has no policy routing. That is reported when it refuses a rule.
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => Vec::new(),
        result => result?,
    };
    let mut routes = Vec::new();
    for rule in rules.iter().filter(|rule| rule.interface.is_none()) {
        let listed = socket.list(&Request::list_routes(rule.family, rule.table), decode_route)?;
        routes.extend(listed.into_iter().filter(|route| route.table == rule.table));
    }
    Ok(KernelRouting { rules, routes })
}
