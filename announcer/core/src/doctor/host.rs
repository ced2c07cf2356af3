//! This host: settings, rights of the process, interfaces and kernel parameters.

use super::routes::{
    check_ipv6_default_route, check_prefixes, has_pool_gateway, only_routed_vips, own_addresses,
};
use super::{Facts, Finding, Sysctls, announced_vips};
use crate::model::host_network::IPVS_INTERFACE;
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName};
use crate::model::problems::{NODE_ADDRESS_REMEDY, NodeError};
use crate::model::state::State;
use crate::planner::Plan;
use std::collections::BTreeSet;
use types::address::{Family, Vip};
use types::node_status::candidates::CandidatesStatus;
use types::text::short_list;

pub(super) fn findings(
    facts: &Facts,
    plan: &Plan,
    candidates: &[CandidatesStatus],
) -> Vec<Finding> {
    let warnings = facts.setting_warnings.iter().map(|warning| {
        Finding::warning(
            "settings",
            warning,
            "kube-vip may not do what was intended",
            "correct or remove the setting",
        )
    });
    let mut findings: Vec<_> = warnings.collect();
    findings.extend(check_capabilities(facts, plan));
    // The errors that are left out here have findings of their own.
    let errors = plan.report.node_errors.iter().filter(|error| {
        !matches!(
            error,
            NodeError::NodeUnknown(_)
                | NodeError::VipIsNodeAddress(_)
                | NodeError::ForeignControlPlaneAddress(..)
        )
    });
    findings.extend(errors.map(node_error_finding));
    let state = &facts.planner.state().common;
    let of_other_nodes = candidates.iter().filter(|entry| !entry.includes(&facts.config.node.0));
    let of_other_nodes: BTreeSet<_> = of_other_nodes.flat_map(|entry| &entry.addresses).collect();
    for (interface, mut vips) in announced_vips(plan) {
        let is_down = state.network.interface(interface).is_none_or(|interface| !interface.carrier);
        let uses_arp = facts.config.arp || !vips.is_empty();
        if uses_arp && !is_down {
            let addresses = short_list(own_addresses(state, interface).map(|address| {
                let HostAddress { ip, prefix_len, .. } = address;
                format!("{ip}/{prefix_len}")
            }));
            let message =
                format!("{interface} is up and has a carrier; its addresses: {addresses}");
            findings.push(Finding::ok("interface", message));
        }
        findings.extend(check_foreign_vips(state, interface, &vips));
        // This node needs nothing for an address that it never announces, as of another rack.
        vips.retain(|vip| !of_other_nodes.contains(&vip.ip()));
        findings.extend(check_prefixes(state, interface, &vips));
        findings.extend(check_ipv6_default_route(facts, interface, &vips));
        if uses_arp {
            findings.extend(check_arp_parameters(facts, interface));
        }
        findings.extend(check_reverse_path_filter(facts, interface, &vips));
        findings.extend(check_ip_forwarding(facts, interface, &vips));
        findings.extend(check_ipv6_enabled(facts, interface, &vips));
    }
    if let Some(uplink) = state.network.uplink() {
        findings.extend(check_ipv6_default_route(facts, uplink, &only_routed_vips(plan)));
    }
    findings
}

fn check_capabilities(facts: &Facts, plan: &Plan) -> Option<Finding> {
    let capabilities = facts.capabilities?;
    let has_layer2_vips = announced_vips(plan).values().any(|vips| !vips.is_empty());
    let needs_raw = facts.config.arp || facts.hellos || has_layer2_vips;
    let missing: Vec<_> = [
        ("NET_ADMIN", capabilities.net_admin, "add addresses and routes"),
        ("NET_RAW", capabilities.net_raw || !needs_raw, "send and receive ARP, NDP and hellos"),
    ]
    .into_iter()
    .filter(|(_, has, _)| !has)
    .collect();
    if missing.is_empty() {
        return Some(Finding::ok("capabilities", "this process has the capabilities it needs"));
    }
    let names: Vec<_> = missing.iter().map(|(name, ..)| *name).collect();
    let effects: Vec<_> = missing.iter().map(|(.., effect)| *effect).collect();
    Some(Finding::fails(
        "capabilities",
        format!("missing capabilities: {}", names.join(", ")),
        format!("kube-vip cannot {}, and this report is incomplete", effects.join(", nor ")),
        "run kube-vip as root, or list the capabilities in securityContext.capabilities.add of the pod",
    ))
}

fn node_error_finding(error: &NodeError) -> Finding {
    let remedy = match error {
        NodeError::ForeignControlPlaneAddress(..) => "remove the address".to_owned(),
        NodeError::RequestedInterfaceUnusable(cause) => node_error_finding(cause).remedy,
        NodeError::TenantPoolsMissing(_) => {
            "name the ConfigMap that the cloud provider reads, and give each namespace a pool there"
                .to_owned()
        }
        NodeError::AddressesWithheld(remedy) => remedy.clone(),
        NodeError::InterfaceDown(name) => {
            format!(
                "ip link set {name} up; check the cable, the switch port, and the members of a bridge or bond"
            )
        }
        NodeError::NoDefaultRoute | NodeError::InterfaceMissing(_) => {
            "set vip_interface to an interface that \"ip link\" shows".to_owned()
        }
        NodeError::RequestedInterfaceMissing(name) => {
            format!("correct the annotation of the Services, or give this node an interface {name}")
        }
        NodeError::PoolInterfaceMissing { pool, .. } => {
            format!("compare the key pool-{pool} with what \"ip link\" shows")
        }
        NodeError::InterfaceWithoutMac(_) => {
            "announce on an Ethernet interface (vip_interface), or by BGP".to_owned()
        }
        NodeError::LabelTooLong(_) => "shorten the name of the Service".to_owned(),
        NodeError::NodeUnknown(_) => "set vip_nodename".to_owned(),
        NodeError::VipIsNodeAddress(_) => NODE_ADDRESS_REMEDY.to_owned(),
        NodeError::NoControlPlaneAddress(_) => {
            "correct the setting \"address\", or the resolver of this host".to_owned()
        }
        NodeError::ControlPlaneAddressIsLocal(_) => {
            "set \"address\" to an address that no host has".to_owned()
        }
        NodeError::VipOfOtherInterface { belongs_to, .. } => format!("announce it on {belongs_to}"),
        NodeError::NoElectionInterface(_) => "set vip_servicesinterface".to_owned(),
        NodeError::NoRouterId(_) => "correct bgp_routerinterface, or set bgp_routerid".to_owned(),
        NodeError::WaitingForPeers(prefix, _) => {
            format!("correct the annotations {prefix}/... of this Node")
        }
        NodeError::WaitingForMetalPeers(_) | NodeError::CloudAssignmentFailed(..) => {
            "check the URL and the key of the cloud API".to_owned()
        }
    };
    if error.is_blocking() {
        let effect = "this node is not ready, and does not announce some or all of its VIPs";
        Finding::fails("interface", error.to_string(), effect, remedy)
    } else {
        Finding::warning(
            "interface",
            error.to_string(),
            "this node stays ready, but this feature or address does not work as configured",
            remedy,
        )
    }
}

/// Finds addresses that another program has added to this host: it answers for them although it does not own them.
fn check_foreign_vips(
    state: &State,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Option<Finding> {
    let is_vip = |address: &&HostAddress| {
        address.owner == AddressOwner::OtherProgram && vips.iter().any(|vip| vip.ip() == address.ip)
    };
    // A former owner keeps a VIP on `lo` for IPVS.
    let has_ipvs = state.network.has_ipvs();
    let is_for_ipvs = |address: &HostAddress| {
        address.interface.0 == IPVS_INTERFACE
            || has_ipvs && address.interface.0 == "lo" && address.is_temporary
    };
    let foreign =
        state.network.addresses().iter().filter(is_vip).filter(|address| !is_for_ipvs(address));
    let foreign: Vec<_> = foreign
        .map(|address| format!("{}/{} on {}", address.ip, address.prefix_len, address.interface))
        .collect();
    let first = foreign.first()?;
    Some(Finding::fails(
        "address",
        format!(
            "another program has added addresses that kube-vip announces on {interface}: {}",
            short_list(&foreign)
        ),
        "this host answers for these addresses even when another node owns them",
        format!(
            "stop that program (keepalived, the original kube-vip), then remove what it left: ip address del {}",
            first.replace(" on ", " dev ")
        ),
    ))
}

/// Checks which addresses the kernel answers ARP requests for.
fn check_arp_parameters(facts: &Facts, interface: &InterfaceName) -> Option<Finding> {
    let state = &facts.planner.state().common;
    let arp_ignore = facts.sysctls.ipv4_maximum(interface, "arp_ignore")?;
    let has_ipvs = state.network.has_ipvs();
    Some(match arp_ignore {
        0 if has_ipvs => Finding::fails(
            "strictARP",
            format!(
                "kube-proxy runs in mode ipvs without strictARP: arp_ignore is 0 on {interface}"
            ),
            "every node answers ARP for every address of a Service, and clients reach any of them",
            "set ipvs.strictARP: true in the configuration of kube-proxy (ConfigMap kube-proxy in kube-system), and \
             restart kube-proxy on all nodes",
        ),
        2 | 8 => Finding::fails(
            "arpIgnore",
            format!("net.ipv4.conf.{{all,{interface}}}.arp_ignore is {arp_ignore}"),
            "the kernel does not answer ARP for addresses without a subnet, which all VIPs are",
            "set arp_ignore to 0, or to 1 with kube-proxy in mode ipvs (sysctl, /etc/sysctl.d)",
        ),
        _ if has_ipvs
            && facts
                .sysctls
                .ipv4_maximum(interface, "arp_announce")
                .is_some_and(|value| value < 2) =>
        {
            Finding::warning(
                "strictARP",
                format!("kube-proxy runs in mode ipvs, and arp_announce is below 2 on {interface}"),
                "ARP requests of this node may carry a VIP as source, which draws its traffic away from the owner",
                "set ipvs.strictARP: true in the configuration of kube-proxy",
            )
        }
        _ => {
            Finding::ok("arpIgnore", format!("the kernel answers ARP for addresses of {interface}"))
        }
    })
}

/// Finds strict reverse path filtering (RFC 3704) where packets of remote clients do not arrive on the interface that
/// leads back to them.
fn check_reverse_path_filter(
    facts: &Facts,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Option<Finding> {
    let is_strict = facts.sysctls.ipv4_maximum(interface, "rp_filter") == Some(1);
    let state = &facts.planner.state().common;
    // The gateway of a pool gives its addresses a route back through this interface.
    let needs_default_route =
        vips.iter().any(|vip| vip.family() == Family::V4 && !has_pool_gateway(state, *vip));
    if !is_strict || !needs_default_route || state.network.default_interface() == Some(interface) {
        return None;
    }
    Some(Finding::warning(
        "rpFilter",
        format!(
            "rp_filter is strict (1) on {interface}, and the default route does not use {interface}"
        ),
        "packets of clients behind a router are dropped, unless a routing rule sends return \
         traffic through this interface",
        format!(
            "sysctl -w {}=2 (loose), and keep it in /etc/sysctl.d",
            Sysctls::name("ipv4", interface, "rp_filter")
        ),
    ))
}

/// Checks that the kernel forwards packets, which it has to do between clients and pods.
fn check_ip_forwarding(
    facts: &Facts,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Vec<Finding> {
    if !facts.config.services {
        return Vec::new();
    }
    // Linux forwards IPv4 by the parameter of the interface that a packet arrives on, and IPv6 by that of `all`.
    let each = [
        (Family::V4, "ipv4", interface.0.as_str(), "net.ipv4.ip_forward"),
        (Family::V6, "ipv6", "all", "net.ipv6.conf.all.forwarding"),
    ];
    let is_needed = |family: Family| {
        family == Family::V4 && vips.is_empty() || vips.iter().any(|vip| vip.family() == family)
    };
    let checked = each.into_iter().filter(|(family, ..)| is_needed(*family));
    let findings = checked.filter_map(|(family, directory, place, parameter)| {
        let forwards = facts.sysctls.get(directory, place, "forwarding")? != 0;
        Some(if forwards {
            Finding::ok("forwarding", format!("the kernel forwards {family} packets to pods"))
        } else {
            Finding::fails(
                "forwarding",
                format!("the kernel does not forward {family} packets that arrive on {interface}"),
                "connections to Services end at this node and reach no pod",
                forwarding_remedy(facts, interface, family, parameter),
            )
        })
    });
    findings.collect()
}

fn forwarding_remedy(
    facts: &Facts,
    interface: &InterfaceName,
    family: Family,
    parameter: &str,
) -> String {
    // With 0 a network manager reads the advertisements, and the kernel must not do it as well.
    if family == Family::V6 && facts.sysctls.get("ipv6", &interface.0, "accept_ra") == Some(1) {
        let accept_ra = Sysctls::name("ipv6", interface, "accept_ra");
        return format!(
            "sysctl -w {accept_ra}=2 {parameter}=1, and keep both in /etc/sysctl.d; with accept_ra=1, forwarding \
             removes the default route"
        );
    }
    format!("sysctl -w {parameter}=1, and keep it in /etc/sysctl.d")
}

fn check_ipv6_enabled(
    facts: &Facts,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Option<Finding> {
    // A kernel without IPv6 has none of its parameters.
    let is_disabled = match facts.sysctls.get("ipv6", &interface.0, "disable_ipv6") {
        Some(value) => value != 0,
        None => !facts.sysctls.0.is_empty(),
    };
    let vips: Vec<_> = vips.iter().filter(|vip| vip.family() == Family::V6).collect();
    if vips.is_empty() || !is_disabled {
        return None;
    }
    Some(Finding::fails(
        "ipv6",
        format!("IPv6 is disabled on {interface}"),
        format!("this node cannot announce {}", short_list(vips)),
        format!(
            "sysctl -w {}=0, or boot without ipv6.disable=1",
            Sysctls::name("ipv6", interface, "disable_ipv6")
        ),
    ))
}
