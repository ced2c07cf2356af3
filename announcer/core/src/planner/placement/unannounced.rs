//! New addresses that no election probes: those without an owner, and those that only routes lead to. kube-proxy, or the route,
//! would take the traffic for a host that has one. So the node that writes the status probes them first, and the routes wait.
//!
//! Probes pass no router. So the prober of a subnet brings its routed addresses into the status too, and nodes elsewhere wait for it.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, ProbedBy};
use crate::model::interface::Interface;
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::state::State;
use crate::model::state::ownership::{AnswerChecks, WantedProbe, WantedProbes};
use crate::model::subnets::{Probers, SubnetScope};
use crate::planner::features::Features;
use crate::planner::placement::ClassifiedServices;
use crate::planner::state::{Inputs, PlannerState};
use ipnet::IpNet;
use std::collections::BTreeSet;
use types::address::{Family, Vip};
use types::kubernetes::{NodeName, Service};
use types::ready::Ready;

const fn needs_probes(announcement: &Announcement) -> bool {
    announcement.layer2 || announcement.is_routed_without_probe()
}

/// Sets [`EligibleService::unconfirmed_vips`] and [`EligibleService::probed_by`]. Nodes that do not probe learn from the status that
/// an address is free.
pub(super) fn set_unconfirmed_vips(classified: &mut ClassifiedServices<'_>, inputs: &Inputs<'_>) {
    // Without the status, nothing shows that a Service has had the address for years.
    if !inputs.config.update_status {
        return;
    }
    let rule = ProbeRule::new(classified, inputs);
    for eligible in &mut classified.announced {
        if eligible.announcement().is_routed_without_probe() {
            eligible.unconfirmed_vips = rule.unconfirmed_vips(eligible);
        }
    }
    for eligible in classified.announced.iter_mut().chain(&mut classified.without_endpoints) {
        if eligible.announcement().is_routed_without_probe() {
            eligible.probed_by = rule.probed_by(eligible);
        }
    }
}

/// Returns whether other nodes wait for this one to probe an address of `service`.
pub(crate) fn is_prober_for(service: &Service, all: &PlannerState, config: &Config) -> bool {
    let probers = all.common.cluster.subnets.probers();
    let mut vips = all.vips_of(service).into_iter();
    vips.any(|vip| !service.has_in_status(vip) && probers.of(vip) == Some(&config.node))
}

/// Returns a new routed address of `eligible` for which the prober of another subnet has found another host to answer.
pub(crate) fn vip_occupied_in_other_subnet(eligible: &EligibleService<'_>) -> Option<Vip> {
    if eligible.probed_by != ProbedBy::OtherSubnet {
        return None;
    }
    let vip = eligible.service.ready()?.occupied_address()?;
    eligible.unconfirmed_vips.contains(&vip).then_some(vip)
}

/// Returns a new routed address of `eligible` for which this node has found another host to answer.
pub(crate) fn occupied_routed_vip(eligible: &EligibleService<'_>, state: &State) -> Option<Vip> {
    let mut unconfirmed = eligible.unconfirmed_vips.iter().copied();
    unconfirmed.find(|vip| state.ownership.probe_result(*vip) == Some(true))
}

/// Returns whether the condition of `eligible` says that another host answers for one of its addresses. It names only the first,
/// so the other new ones may belong to that host, too.
fn is_found_in_use(eligible: &EligibleService<'_>) -> bool {
    let occupied = eligible.service.ready().and_then(Ready::occupied_address);
    occupied.is_some_and(|vip| eligible.vips.contains(&vip))
}

/// Decides which addresses need a probe.
pub(crate) struct ProbeRule<'a> {
    /// Addresses that are in the status of a Service that may have them.
    reported: BTreeSet<Vip>,
    resolver: &'a InterfaceResolver<'a>,
    state: &'a State,
    features: &'a Features,
    this_node: &'a NodeName,
    /// Otherwise the default group has one owner in the whole cluster.
    has_owner_per_segment: bool,
}

impl<'a> ProbeRule<'a> {
    pub(crate) fn new(classified: &ClassifiedServices<'_>, inputs: &'a Inputs<'a>) -> Self {
        let Inputs { all, state, config, resolver } = inputs;
        let reported = classified.admitted().flat_map(|eligible| {
            eligible.vips().filter(|vip| eligible.service.has_in_status(*vip))
        });
        Self {
            reported: reported.collect(),
            resolver,
            state,
            features: &all.features,
            this_node: &config.node,
            has_owner_per_segment: config.hellos && Announcement::by_settings(config).layer2,
        }
    }

    /// Returns the addresses of `eligible` that need a probe.
    pub(crate) fn wanted_probes(&self, eligible: &EligibleService<'_>) -> WantedProbes {
        let mut wanted = WantedProbes::new();
        if !needs_probes(eligible.announcement()) || eligible.probed_by == ProbedBy::OtherSubnet {
            return wanted;
        }
        for vip in self.new_vips(eligible) {
            let Some(interface) = self.resolver.interface_of_subnet(vip) else { continue };
            if interface.carrier && !self.state.ownership.is_announced(&interface.name, vip) {
                let checks = self.answer_checks(eligible, vip, interface);
                wanted.insert(vip, WantedProbe { interface: interface.clone(), checks });
            }
        }
        wanted
    }

    /// Returns the addresses of `eligible` that are in no status. A DHCP client has probed those that it has leased.
    fn new_vips(&self, eligible: &EligibleService<'_>) -> Vec<Vip> {
        let is_leased = |vip: Vip| self.features.is_leased(&eligible.service.key, vip);
        let mut vips: Vec<_> = eligible
            .vips()
            .filter(|vip| !self.reported.contains(vip) && !is_leased(*vip))
            .collect();
        // In mode ipvs every node answers for an external IP from the start, also one that sends no hellos.
        if !eligible.announcement().layer2 && self.state.network.has_ipvs() {
            vips.retain(|vip| self.state.cluster.external_ports.ports_at(*vip).next().is_none());
        }
        vips
    }

    fn answer_checks(
        &self,
        eligible: &EligibleService<'_>,
        vip: Vip,
        interface: &Interface,
    ) -> AnswerChecks {
        let network = &self.state.network;
        let source = network.other_addresses().iter().find(|address| {
            address.interface == interface.name
                && address.subnet().is_some_and(|subnet| subnet.contains(&vip.ip()))
        });
        let mut gateways = Vec::from_iter(network.gateways(&interface.name));
        gateways.retain(|gateway| Family::of(*gateway) == vip.family());
        AnswerChecks {
            source: source.map(|address| address.ip),
            gateways,
            // Nodes answer for a routed address that kube-proxy's mode ipvs or `bgp_attach_ip_to_interface` has given them.
            ignores_nodes: !eligible.announcement().layer2,
        }
    }

    /// Returns the new addresses of `eligible` that are in a subnet of the nodes, and that this node has not found to be free.
    fn unconfirmed_vips(&self, eligible: &EligibleService<'_>) -> Vec<Vip> {
        let wanted = self.wanted_probes(eligible);
        let mut vips = self.new_vips(eligible);
        vips.retain(|vip| {
            if wanted.contains_key(vip) {
                return self.state.ownership.probe_result(*vip) != Some(false);
            }
            if self.is_left_to_prober(eligible, *vip) {
                return true;
            }
            // Another segment may probe it. Without a prober an owner must not wait, because only it writes the status.
            !eligible.has_owner()
                && !self.resolver.is_on_link(vip.ip())
                && (self.state.cluster.subnets.contains(*vip) || is_found_in_use(eligible))
        });
        vips
    }

    /// Returns who probes for `eligible`. Its first new address with a prober decides, so that the probers of several subnets
    /// take turns, and do not each write a conflict of their own.
    fn probed_by(&self, eligible: &EligibleService<'_>) -> ProbedBy {
        for vip in self.new_vips(eligible) {
            let prober = self.state.cluster.subnets.probers().of(vip);
            if prober == Some(self.this_node) || self.is_last_node_on_segment(vip) {
                return ProbedBy::ThisNode;
            }
            if self.is_left_to_prober(eligible, vip) {
                return ProbedBy::OtherSubnet;
            }
            // A writer in the subnet finds the same as the prober, so it need not depend on that node.
            if prober.is_some() {
                return ProbedBy::StatusWriter;
            }
        }
        ProbedBy::StatusWriter
    }

    /// Returns the new addresses of `eligible` that only the prober of another subnet may bring into the status.
    pub(crate) fn vips_left_to_probers(&self, eligible: &EligibleService<'_>) -> Vec<Vip> {
        if !eligible.announcement().is_routed_without_probe() {
            return Vec::new();
        }
        let mut vips = self.new_vips(eligible);
        vips.retain(|vip| self.is_left_to_prober(eligible, *vip));
        vips
    }

    fn is_left_to_prober(&self, eligible: &EligibleService<'_>, vip: Vip) -> bool {
        let subnets = &self.state.cluster.subnets;
        let has_prober = match subnets.probers() {
            // A process that starts does not wait for the Leases, and must not undo what a prober has found.
            Probers::Unknown => is_found_in_use(eligible),
            Probers::BySubnet(_) => {
                subnets.probers().of(vip).is_some_and(|node| node != self.this_node)
            }
        };
        has_prober && !self.resolver.is_on_link(vip.ip())
    }

    /// Returns whether the owner of the default group on another segment writes the status of `eligible`. Only that one can
    /// probe the addresses, and hears whether they have an owner.
    pub(crate) fn is_left_to_other_segment(&self, eligible: &EligibleService<'_>) -> bool {
        if !needs_probes(eligible.announcement()) {
            return false;
        }
        // If each segment has one of the addresses, they must not both wait.
        if eligible.vips().any(|vip| self.resolver.is_on_link(vip.ip())) {
            return false;
        }
        let is_live = |subnet| self.state.cluster.subnets.is_live(subnet, &SubnetScope::Default);
        eligible.vips().filter_map(|vip| self.segment_of_unheard_nodes(vip)).any(is_live)
    }

    /// Returns whether other segments leave `vip` to this one, whose other nodes are down. It then has no owner of the default group.
    fn is_last_node_on_segment(&self, vip: Vip) -> bool {
        self.segment_of_unheard_nodes(vip).is_some() && self.resolver.is_on_link(vip.ip())
    }

    /// Returns the subnet of `vip` if it has enough nodes for an owner of the default group, and this node hears none of them.
    fn segment_of_unheard_nodes(&self, vip: Vip) -> Option<IpNet> {
        let cluster = &self.state.cluster;
        if !self.has_owner_per_segment || cluster.subnets.is_empty() {
            return None;
        }
        let scope = SubnetScope::Default;
        let subnet = cluster.subnets.subnet_of_some_nodes(vip, &scope)?;
        let nodes = cluster.subnets.nodes_in(subnet, &scope);
        let is_heard_here =
            self.resolver.interface(&InterfaceChoice::Default).is_ok_and(|interface| {
                nodes.iter().any(|node| cluster.is_heard_on(node, &interface.name))
            });
        // A node that is alone on its segment leaves the default group to the holder of the Lease (E38).
        (nodes.len() > 1 && !is_heard_here).then_some(subnet)
    }

    /// Returns an address of `eligible` for which another host answers.
    pub(crate) fn address_in_use(&self, eligible: &EligibleService<'_>) -> Option<Vip> {
        self.wanted_probes(eligible)
            .into_keys()
            .find(|vip| self.state.ownership.probe_result(*vip) == Some(true))
    }
}
