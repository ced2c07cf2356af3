//! Other programs of the node and the cluster: those that announce addresses, network plugins and network managers.

use super::{Facts, Finding, announced_vips};
use crate::dhcp::services::spare_macvlan;
use crate::model::host_network::CILIUM_INTERFACE;
use crate::model::interface::InterfaceName;
use crate::model::problems::NODE_ADDRESS_REMEDY;
use crate::planner::Plan;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::text::short_list;

pub(super) fn findings(facts: &Facts, plan: &Plan) -> Vec<Finding> {
    let mut findings = check_other_announcers(facts);
    findings.extend(check_vips_as_node_address(facts));
    findings.extend(check_leases_behind_bpf(facts, plan));
    findings.extend(check_managed_macvlans(facts, plan));
    findings.extend(check_masquerading_to_vip(facts, plan));
    findings
}

fn check_other_announcers(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    let has_metallb = facts.api.as_ref().is_some_and(|api| api.has_metallb);
    if has_metallb && facts.config.services && facts.config.class.accept_unset {
        findings.push(Finding::warning(
            "otherProgram",
            "MetalLB is installed in this cluster (API group metallb.io), and kube-vip announces Services without a class",
            "both may announce one address from different nodes",
            "set lb_class_only, or give MetalLB a class of its own (--lb-class)",
        ));
    }
    let programs = facts.programs.iter().map(|program| {
        Finding::warning(
            "otherProgram",
            format!("{program} runs on this host"),
            "if both programs announce the same address, two hosts answer for it",
            format!("make sure that no address of kube-vip is in the configuration of {program}"),
        )
    });
    findings.extend(programs);
    findings
}

fn has_interface(facts: &Facts, name: &str) -> bool {
    facts.planner.state().common.network.interface(&InterfaceName(name.to_owned())).is_some()
}

/// The kernel lists a new IPv6 address first, and several programs take the first one for that of the
/// node. Talos takes the lowest.
fn check_vips_as_node_address(facts: &Facts) -> Vec<Finding> {
    let state = &facts.planner.state().common;
    let control_plane = state.control_plane.iter().flatten().copied();
    let vips = facts.planner.state().services_by_vip().into_keys().chain(control_plane);
    let mut vips: BTreeSet<IpAddr> = vips.map(|vip| vip.ip()).collect();
    vips.extend(state.cluster.addresses.control_plane());
    let listed = facts.api.iter().flat_map(|api| &api.node_addresses);
    // A Service that asks for the real address of the node is refused; the node is not at fault.
    let taken = listed.filter(|(ip, _)| vips.contains(ip) && !state.network.has_own_address(**ip));
    let findings = taken.map(|(vip, field)| {
        let finding = Finding::fails(
            "nodeAddress",
            format!("Node {} has the VIP {vip} as its own address, in {field}", facts.config.node),
            "traffic for this node and its pods goes to whichever node has the VIP",
            format!("{NODE_ADDRESS_REMEDY}. Let the CNI plugin use that address (Calico: kubernetes-internal-ip)"),
        );
        Finding { addresses: vec![*vip], ..finding }
    });
    findings.collect()
}

fn check_leases_behind_bpf(facts: &Facts, plan: &Plan) -> Option<Finding> {
    let plugin = facts.planner.state().common.network.bpf_plugin()?;
    plan.features.dhcp.leases.values().any(|lease| !lease.spec.uses_node_mac).then(|| {
        Finding::warning(
            "networkPlugin",
            format!("{plugin} runs here, and addresses from DHCP have MAC addresses of their own"),
            "before Linux 6.15, pods on the node that has such an address drop its packets",
            "set dhcp_node_mac=true",
        )
    })
}

/// kube-vip gives its macvlan interfaces no address, not even a link-local one.
fn check_managed_macvlans(facts: &Facts, plan: &Plan) -> Option<Finding> {
    let network = &facts.planner.state().common.network;
    let addresses = network.addresses();
    let names = plan.features.dhcp.leases.iter().filter_map(|(mac, lease)| {
        [lease.spec.macvlan.clone(), spare_macvlan(*mac)].into_iter().find_map(|name| {
            let interface = network.interface(&InterfaceName(name))?;
            (interface.mac == Some(*mac)).then_some(&interface.name.0)
        })
    });
    let managed: Vec<_> = names
        .filter(|name| addresses.iter().any(|address| address.interface.0 == **name))
        .collect();
    (!managed.is_empty()).then(|| {
        Finding::warning(
            "networkManager",
            format!(
                "another program configures the interfaces of DHCP leases: {}",
                short_list(managed)
            ),
            "its DHCP client asks with the MAC address of the lease, and gets no answer",
            "exclude these interfaces from that program: Unmanaged=yes for systemd-networkd, \
             unmanaged-devices for NetworkManager",
        )
    })
}

/// For masquerading in BPF, Cilium prefers any public address of an interface to a private one.
fn check_masquerading_to_vip(facts: &Facts, plan: &Plan) -> Option<Finding> {
    let is_public = |ip| matches!(ip, IpAddr::V4(ip) if crate::port_mapping::record::is_public(ip));
    let addresses = facts.planner.state().common.network.addresses();
    let has_public = |name| {
        addresses.iter().any(|address| {
            address.interface == name && !address.may_be_vip() && is_public(address.ip)
        })
    };
    let private = announced_vips(plan).into_iter().filter(|(name, _)| !has_public((*name).clone()));
    let vips: Vec<_> =
        private.flat_map(|(_, vips)| vips).filter(|vip| is_public(vip.ip())).collect();
    (has_interface(facts, CILIUM_INTERFACE) && !vips.is_empty()).then(|| {
        Finding::warning(
            "networkPlugin",
            format!("Cilium runs here, and an interface with private addresses gets public VIPs: {}", short_list(&vips)),
            "with bpf.masquerade, pods connect from the VIP, and lose those connections when it moves",
            "set bpf.masquerade=false, or announce these addresses by BGP",
        ).about(&vips)
    })
}
