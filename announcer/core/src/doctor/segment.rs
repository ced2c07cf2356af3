//! The network: who sends hellos, and who answers for the addresses.

use super::{Facts, Finding, ProcessState, SegmentFacts, announced_vips};
use crate::model::hello::Sender;
use crate::model::interface::InterfaceName;
use crate::model::neighbors::neighbors_on;
use crate::planner::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::NodeName;
use types::node_status::candidates::CandidatesStatus;
use types::text::short_list;

/// What to do if a node answers with two hardware addresses.
const SECOND_INTERFACE_REMEDY: &str = "if the second MAC address is a second interface of the owner in this network, such as \
    Wi-Fi beside the cable, run sysctl -w net.ipv4.conf.all.arp_ignore=1 on all nodes, and keep it in /etc/sysctl.d";

pub(super) fn findings(
    facts: &Facts,
    plan: &Plan,
    candidates: &[CandidatesStatus],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let vips = announced_vips(plan);
    for (interface, segment) in &facts.segments {
        if let Some(error) = &segment.error {
            findings.push(Finding::warning(
                "hellos",
                format!("cannot listen on {interface}: {error}"),
                "hellos and address conflicts were not checked on this interface",
                "run doctor with the capability NET_RAW",
            ));
            continue;
        }
        let Some(vips) = vips.get(interface) else { continue };
        if facts.hellos {
            let expected = expected_senders(facts, interface, vips, candidates);
            findings.extend(check_hellos(facts, interface, segment, &expected));
        }
        findings.extend(check_vip_owners(facts, plan, interface, segment, vips, candidates));
    }
    findings
}

/// Returns the other nodes whose hellos this one needs on `interface`, which has `vips`.
fn expected_senders<'a>(
    facts: &'a Facts,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
    candidates: &[CandidatesStatus],
) -> Vec<&'a NodeName> {
    let (state, name) = (&facts.planner.state().common, &facts.config.node);
    let mut nodes = neighbors_on(interface, state, &facts.config);
    // Only the running process knows the subnets of other nodes.
    if let Some(status) = &facts.status
        && let Some(remote) = status.remote_nodes.get(&interface.0)
    {
        nodes.retain(|node| !remote.contains(&node.name.0));
    }
    // Only candidates of the same address have to agree on its owner.
    let is_for = |entry: &CandidatesStatus, vip: &Vip| entry.addresses.contains(&vip.ip());
    let all_have_entries = vips.iter().all(|vip| candidates.iter().any(|entry| is_for(entry, vip)));
    if !vips.is_empty() && all_have_entries {
        let ours: Vec<_> = candidates
            .iter()
            .filter(|entry| entry.includes(&name.0) && vips.iter().any(|vip| is_for(entry, vip)))
            .collect();
        nodes.retain(|node| ours.iter().any(|entry| entry.includes(&node.name.0)));
    }
    nodes.into_iter().map(|node| &node.name).collect()
}

/// Checks that hellos arrive if there are `other_nodes` to send them, and only good ones.
fn check_hellos(
    facts: &Facts,
    interface: &InterfaceName,
    segment: &SegmentFacts,
    other_nodes: &[&NodeName],
) -> Vec<Finding> {
    let mut findings: Vec<Finding> = segment
        .refused
        .iter()
        .map(|(mac, reason)| {
            Finding::fails(
                "hellos",
                format!("a hello of {mac} on {interface} is refused: {reason}"),
                "this node ignores that host, so both may answer for the same addresses (split brain)",
                "use the same helloKeyFile and helloPort on all nodes",
            )
        })
        .collect();
    let own_name = segment.members.iter().filter(|(sender, _)| **sender == facts.sender);
    findings.extend(own_name.map(|(sender, macs)| {
        Finding::fails(
            "nodeName",
            format!("another host ({}) sends hellos as {sender}", short_list(macs)),
            "both give up their addresses again and again",
            "give each node its own name (vip_nodename), and each cluster its own instance_name",
        )
    }));
    let heard: BTreeSet<&NodeName> = cluster_members(facts, segment)
        .map(|(sender, _)| &sender.node)
        .filter(|name| **name != facts.config.node)
        .collect();
    if !heard.is_empty() {
        let message = format!("hellos arrive on {interface} from {}", short_list(heard));
        findings.push(Finding::ok("hellos", message));
    } else if facts.config.routed_by_cloud {
        let message = format!(
            "no hello of another node arrives on {interface}, as in most clouds; addresses move when the record of their owner expires"
        );
        findings.extend((!other_nodes.is_empty()).then(|| Finding::ok("hellos", message)));
    } else if !other_nodes.is_empty() {
        findings.push(Finding::warning(
            "hellos",
            format!(
                "no hello of another node arrives on {interface}, and the cluster has {}",
                short_list(other_nodes)
            ),
            "if kube-vip runs on those nodes, failover takes 5 s instead of 0.2 s, or two nodes answer for one address",
            format!(
                "allow UDP to 224.0.0.190 port {} in the switch, hypervisor or cloud, or set \
                 helloInterval to 0",
                facts.hello_port
            ),
        ));
    }
    findings
}

/// Returns the processes on the nodes of this cluster; all of them while its nodes are not known.
fn cluster_members<'a>(
    facts: &'a Facts,
    segment: &'a SegmentFacts,
) -> impl Iterator<Item = (&'a Sender, &'a BTreeSet<MacAddress>)> {
    let state = &facts.planner.state().common;
    let knows_all = state.cluster.nodes().next().is_some() && !facts.has_unread_nodes;
    segment.members.iter().filter(move |(sender, _)| {
        if knows_all {
            state.cluster.node(&sender.node).is_some()
        } else {
            !facts.foreign_nodes.contains(&sender.node)
        }
    })
}

/// Checks that one host answers for each address, and that it is one of ours.
fn check_vip_owners(
    facts: &Facts,
    plan: &Plan,
    interface: &InterfaceName,
    segment: &SegmentFacts,
    vips: &BTreeSet<Vip>,
    candidates: &[CandidatesStatus],
) -> Vec<Finding> {
    let state = &facts.planner.state().common;
    let own_macs: BTreeSet<MacAddress> =
        state.network.interfaces().filter_map(|interface| interface.mac).collect();
    let members: BTreeSet<MacAddress> =
        cluster_members(facts, segment).flat_map(|(_, macs)| macs).copied().collect();
    let (mut answered, mut silent) = (Vec::new(), Vec::new());
    // Group the addresses by the hosts that answer, because one host may have many of them.
    let (mut foreign, mut shared) = (VipsByHost::new(), VipsByHost::new());
    let mut maybe_second_interface = BTreeSet::new();
    for vip in vips.intersection(&segment.probed) {
        let is_here = state.network.has_host_address(interface, vip.ip());
        let macs = segment.answers.get(&vip.ip()).into_iter().flatten();
        let mut macs: BTreeSet<MacAddress> =
            macs.filter(|mac| !own_macs.contains(*mac)).copied().collect();
        // The holder of a DHCP lease may answer with its own MAC address, too, and is still one host.
        let is_of_node = |mac: &MacAddress| !is_leased_to(plan, *vip, *mac);
        if !macs.iter().all(is_of_node)
            && macs.iter().any(|mac| is_of_node(mac) && may_be_owner(facts, segment, *vip, *mac))
        {
            macs.retain(is_of_node);
        }
        // The holder of a DHCP lease answers with the MAC address of the lease, which is in no hello.
        let is_foreign = |mac: &&MacAddress| facts.hellos && !is_leased_to(plan, *vip, **mac);
        let unknown = macs.difference(&members).filter(is_foreign);
        let unknown: Vec<_> = unknown.map(|mac| describe_mac(*mac, segment)).collect();
        if !is_here && may_be_second_interface(facts, &members, *vip, &macs) {
            maybe_second_interface.insert(vip.ip());
        }
        if !unknown.is_empty() {
            foreign.entry(unknown.join(", ")).or_default().push(vip);
        } else if count_hosts(&macs, segment) + usize::from(is_here) > 1 {
            let here = is_here.then(|| "this node".to_owned()).into_iter();
            let hosts = here.chain(macs.iter().map(|mac| describe_mac(*mac, segment)));
            shared.entry(hosts.collect::<Vec<_>>().join(" and ")).or_default().push(vip);
        } else if macs.is_empty() && !is_here {
            silent.push(vip);
        } else {
            answered.push(vip);
        }
    }
    let foreign = foreign
        .iter()
        .map(|(who, vips)| foreign_host_finding(interface, who, vips, members.is_empty()));
    let mut findings: Vec<_> = foreign.collect();
    findings.extend(shared.iter().map(|(who, vips)| several_owners_finding(interface, who, vips)));
    for conflict in &mut findings {
        if conflict.addresses.iter().any(|ip| maybe_second_interface.contains(ip)) {
            conflict.remedy = format!("{SECOND_INTERFACE_REMEDY}. If not: {}", conflict.remedy);
        }
    }
    if !answered.is_empty() {
        let message =
            format!("one node answers on {interface} for each of {}", short_list(answered));
        findings.push(Finding::ok("owner", message));
    }
    let elsewhere = addresses_without_candidate_here(facts, segment, candidates);
    silent.retain(|vip| !elsewhere.contains(&vip.ip()));
    // Before kube-vip runs anywhere, nobody should answer.
    let is_expected = !members.is_empty() || facts.process != ProcessState::NotRunning;
    if is_expected && !silent.is_empty() {
        findings.push(
            Finding::fails(
                "owner",
                format!("no host answers on {interface} for {}", short_list(&silent)),
                "clients cannot reach these addresses",
                "\"kube-vip status\" shows the owner; see the log of kube-vip on that node",
            )
            .about(&silent),
        );
    }
    findings
}

/// Returns whether one of the `macs` that answer for `vip` may be another interface of its owner.
/// Linux answers ARP on every interface of a segment, and NDP only on the one with the address.
fn may_be_second_interface(
    facts: &Facts,
    members: &BTreeSet<MacAddress>,
    vip: Vip,
    macs: &BTreeSet<MacAddress>,
) -> bool {
    if vip.family() != Family::V4 || macs.len() < 2 {
        return false;
    }
    // Without hellos, any of them may be the owner's.
    !facts.hellos || (!macs.is_disjoint(members) && !macs.is_subset(members))
}

/// Returns whether `vip` is from a DHCP lease of this cluster that has the hardware address `mac`.
fn is_leased_to(plan: &Plan, vip: Vip, mac: MacAddress) -> bool {
    let Some(lease) = plan.features.dhcp.leases.get(&mac) else { return false };
    let record = lease.spec.record.as_ref();
    match record.and_then(|record| record.addresses.get(&vip.family())) {
        Some(recorded) => recorded.address == vip,
        // The lease of the control plane has no record, and asks for what DNS says.
        None => lease.spec.requested.contains(&vip),
    }
}

/// Returns whether `mac` is of the owner of `vip`; `true` where that owner or its hardware addresses are not known.
fn may_be_owner(facts: &Facts, segment: &SegmentFacts, vip: Vip, mac: MacAddress) -> bool {
    let mut groups = facts.status.iter().flat_map(|status| &status.groups);
    let group = groups.find(|group| group.addresses.iter().any(|entry| entry.address == vip.ip()));
    let Some(owner) = group.and_then(|group| group.owner.as_ref()) else { return true };
    let member = segment.members.iter().find(|(sender, _)| sender.node.0 == *owner);
    member.is_none_or(|(_, macs)| macs.contains(&mac))
}

/// Returns the addresses that have no candidate on this segment, so that nobody should answer for them here.
fn addresses_without_candidate_here(
    facts: &Facts,
    segment: &SegmentFacts,
    candidates: &[CandidatesStatus],
) -> BTreeSet<IpAddr> {
    let mut here: BTreeSet<&String> = segment.members.keys().map(|sender| &sender.node.0).collect();
    here.insert(&facts.config.node.0);
    let mut addresses = BTreeSet::new();
    for entry in candidates {
        if let Some(nodes) = &entry.nodes
            && !nodes.iter().any(|node| here.contains(node))
        {
            addresses.extend(&entry.addresses);
        }
    }
    addresses
}

/// Addresses by the hosts that answer for them.
type VipsByHost<'a> = BTreeMap<String, Vec<&'a Vip>>;

fn foreign_host_finding(
    interface: &InterfaceName,
    who: &str,
    vips: &[&Vip],
    nobody_heard: bool,
) -> Finding {
    let or_node = if nobody_heard { ", or a node whose hellos do not arrive here" } else { "" };
    Finding::fails(
        "conflict",
        format!(
            "{who} answers on {interface} for {}, but is not known as a node of this cluster",
            short_list(vips)
        ),
        "clients reach that host; kube-vip does not use an address that is already in use",
        format!(
            "find the host with this MAC address (MetalLB, keepalived, the original kube-vip, any \
             machine{or_node}), and remove the addresses there, or give kube-vip other addresses"
        ),
    )
    .about(vips)
}

fn several_owners_finding(interface: &InterfaceName, who: &str, vips: &[&Vip]) -> Finding {
    Finding::fails(
        "conflict",
        format!("{who} answer on {interface} for {}", short_list(vips)),
        "clients reach one or the other, and connections break",
        "with kube-proxy in mode ipvs set strictARP on all nodes; otherwise remove the addresses \
         from every node except the owner in \"kube-vip status\"",
    )
    .about(vips)
}

/// Returns a hardware address with the node that it belongs to, or its protocol if that is known (RFC 9568 section 7.3).
fn describe_mac(mac: MacAddress, segment: &SegmentFacts) -> String {
    let sender =
        segment.members.iter().find(|(_, macs)| macs.contains(&mac)).map(|(sender, _)| sender);
    match (mac.octets(), sender) {
        (_, Some(sender)) => format!("{} ({mac})", sender.node),
        ([0, 0, 0x5e, 0, 1 | 2, group], _) => {
            format!("{mac} (VRRP group {group}: keepalived or a router)")
        }
        _ => mac.to_string(),
    }
}

/// Returns how many hosts have these hardware addresses. A node may answer with several, as on a bond in mode balance-alb.
fn count_hosts(macs: &BTreeSet<MacAddress>, segment: &SegmentFacts) -> usize {
    let mut nodes = BTreeSet::new();
    let mut others = 0;
    for mac in macs {
        if let Some((sender, _)) = segment.members.iter().find(|(_, own)| own.contains(mac)) {
            nodes.insert(&sender.node);
        } else {
            others += 1;
        }
    }
    nodes.len() + others
}
