//! How the interfaces of this host are stacked: VLANs and macvlans on their parents, bridges and bonds on their ports.

use crate::model::interface::Interface;
use crate::model::interface_input::LowerLinks;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::MacAddress;

/// All interfaces, by index.
pub type Links = BTreeMap<u32, KernelInterface>;

/// An interface as the kernel reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KernelInterface {
    /// Name, index, hardware address and carrier.
    pub interface: Interface,
    /// What it is.
    pub kind: InterfaceKind,
    /// It is set up (`IFF_UP`), with or without carrier.
    pub is_up: bool,
    /// Index of the bridge, bond or VRF that it belongs to.
    pub master: Option<u32>,
    /// What that bridge or bond says of it.
    pub port: PortState,
}

/// Kinds of interfaces (`IFLA_INFO_KIND`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InterfaceKind {
    /// Hardware, which reports no kind.
    Card,
    /// A bond.
    Bond(BondMonitor),
    /// A bridge.
    Bridge,
    /// A VLAN on the interface with this index.
    ChildOf(u32),
    /// A macvlan or ipvlan on the interface with this index.
    MacvlanOf(u32),
    /// An interface to a pod or virtual machine on this host: veth, netkit, tap.
    Virtual,
    /// Any other.
    Other,
}

/// State of a port of a bridge or bond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PortState {
    /// Its master sends nothing on it: it is a backup, has failed, or does not forward under spanning tree.
    pub is_blocked: bool,
    /// The hardware address that it had before it joined a bond.
    pub permanent_mac: Option<MacAddress>,
}

/// The options by which a bond finds a failed cable, with their names in Linux. An interval of zero turns its monitor off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BondMonitor {
    /// Interval at which the carrier is checked.
    pub miimon: Duration,
    /// Time for which a card without carrier stays in use.
    pub downdelay: Duration,
    /// Interval of ARP requests.
    pub arp_interval: Duration,
    /// Intervals without an answer after which a card has failed.
    pub arp_missed_max: u8,
}

/// Limit of the wait for a bond. With a slower one clients are better off on another node.
const MAX_BOND_FAILOVER_TIME: Duration = Duration::from_secs(5);

impl BondMonitor {
    fn failover_time(self) -> Duration {
        if self.miimon.is_zero() {
            // The kernel allows half an interval more, and looks only once in each.
            self.arp_interval.saturating_mul(u32::from(self.arp_missed_max) + 2)
        } else {
            self.miimon.saturating_add(self.downdelay)
        }
    }
}

/// Returns what the election needs to know of the interface `index` and the links below it.
#[must_use]
pub fn lower_links(links: &Links, index: u32) -> LowerLinks {
    let mut lower = LowerLinks::default();
    for link in stack(links, index, |_| true) {
        lower.has_bridge |= link.kind == InterfaceKind::Bridge;
        let InterfaceKind::Bond(monitor) = link.kind else { continue };
        let cards = directly_below(links, link);
        lower.macs.extend(cards.iter().filter_map(|card| card.interface.mac));
        // While balance-alb swaps the addresses of two cards, one address is on neither.
        lower.macs.extend(cards.iter().filter_map(|card| card.port.permanent_mac));
        // Cards without carrier count: the time is needed just when one has lost it.
        if cards.len() > 1 {
            let time = monitor.failover_time().min(MAX_BOND_FAILOVER_TIME);
            lower.bond_failover_time = lower.bond_failover_time.max(time);
        }
    }
    for link in stack(links, index, |link| !link.port.is_blocked) {
        // A bond goes on using a card without carrier, and the switch can be told only when that ends.
        let is_used = link.interface.carrier || is_in_bond(links, link);
        if is_used && directly_below(links, link).is_empty() {
            lower.active_ports.insert(link.interface.index);
        }
    }
    lower
}

/// Returns how long a bond at or below `index` may need to bring its carrier back; `None` if no bond has a cable to change to.
#[must_use]
pub fn carrier_recovery_time(links: &Links, index: u32) -> Option<Duration> {
    let has_cable = stack(links, index, |link| link.is_up)
        .into_iter()
        .filter(|link| link.interface.index != index)
        .any(|link| link.interface.carrier && is_in_bond(links, link));
    let time = lower_links(links, index).bond_failover_time;
    (has_cable && !time.is_zero()).then_some(time)
}

/// Returns whether the host itself may be on a segment with `link`, unlike with those that come and go with pods and DHCP
/// leases. `has_subnet` says whether it has an address with a subnet.
pub(crate) fn is_host_link(links: &Links, link: &KernelInterface, has_subnet: bool) -> bool {
    match link.kind {
        // Linux answers ARP on them even without an address.
        InterfaceKind::Card | InterfaceKind::Bond(_) => link.is_up,
        // A bridge of pods alone may take its hardware address from one of their ports.
        InterfaceKind::Bridge => !directly_below(links, link).is_empty(),
        InterfaceKind::ChildOf(_)
        | InterfaceKind::MacvlanOf(_)
        | InterfaceKind::Virtual
        | InterfaceKind::Other => has_subnet || is_in_bond(links, link),
    }
}

/// Returns whether what arrives on `link` comes from other hosts, by a cable or through a VPN, and not from pods of this one.
#[must_use]
pub fn leads_to_other_hosts(links: &Links, link: &KernelInterface) -> bool {
    match link.kind {
        InterfaceKind::Card => link.interface.name.0 != "lo",
        InterfaceKind::Bond(_) | InterfaceKind::ChildOf(_) | InterfaceKind::MacvlanOf(_) => true,
        InterfaceKind::Bridge => !directly_below(links, link).is_empty(),
        // WireGuard, tun and PPP have no hardware address, unlike the interfaces to pods.
        InterfaceKind::Virtual | InterfaceKind::Other => link.interface.mac.is_none(),
    }
}

fn is_in_bond(links: &Links, link: &KernelInterface) -> bool {
    let master = link.master.and_then(|index| links.get(&index));
    master.is_some_and(|master| matches!(master.kind, InterfaceKind::Bond(_)))
}

/// Returns the interface `index` and those below it, as far down as `is_followed` accepts them.
fn stack(
    links: &Links,
    index: u32,
    is_followed: impl Fn(&KernelInterface) -> bool,
) -> Vec<&KernelInterface> {
    let mut found = Vec::new();
    // The kernel allows no loop, but a copy that is updated link by link may have one for a moment.
    let mut seen = BTreeSet::new();
    let mut pending = Vec::from_iter(links.get(&index));
    while let Some(link) = pending.pop() {
        if is_followed(link) && seen.insert(link.interface.index) {
            found.push(link);
            pending.extend(directly_below(links, link));
        }
    }
    found
}

/// Returns the next links on the way from `link` to the cables.
fn directly_below<'a>(links: &'a Links, link: &KernelInterface) -> Vec<&'a KernelInterface> {
    let index = link.interface.index;
    let ports = links.values().filter(|port| port.master == Some(index));
    match link.kind {
        InterfaceKind::ChildOf(parent) | InterfaceKind::MacvlanOf(parent) => {
            Vec::from_iter(links.get(&parent))
        }
        InterfaceKind::Bond(_) => ports.collect(),
        InterfaceKind::Bridge => {
            let (virtual_ports, uplinks): (Vec<&KernelInterface>, Vec<_>) =
                ports.partition(|port| port.kind == InterfaceKind::Virtual);
            if !uplinks.is_empty() {
                return uplinks;
            }
            // The card of a node in a container is a veth, too. Unlike those of guests, it is older than the bridge.
            virtual_ports.into_iter().filter(|port| port.interface.index < index).collect()
        }
        InterfaceKind::Card | InterfaceKind::Virtual | InterfaceKind::Other => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
