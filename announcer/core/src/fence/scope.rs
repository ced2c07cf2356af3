//! Which of our addresses belong behind a fence: those that are announced on a segment.
//!
//! An address that is reached by routes stays outside. Nodes have it without owning anything, so their fences are closed, and would
//! drop the ARP requests that the kernel sends from that address.

use crate::fence::{WantedFence, WantedFences};
use crate::model::interface::{InterfaceName, InterfaceVip};
use crate::model::vip_groups::{OwnershipByInterface, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// What the plan says about layer 2, beside what is owned.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Layer2Plan {
    /// Interfaces with a layer 2 group. A standby has its fence there, too, so that a takeover does not wait for one.
    pub interfaces: BTreeSet<InterfaceName>,
    /// Layer 2 addresses that stay without a group until their port mappings are removed.
    pub kept_vips: BTreeSet<InterfaceVip>,
}

/// Returns whether any of `groups` is announced on the segment.
#[must_use]
pub fn has_layer2_group(groups: &VipGroups) -> bool {
    groups.values().any(|group| !group.routed)
}

/// Our layer 2 addresses, and the interfaces for them.
#[derive(Debug)]
pub struct FenceScope {
    /// The process announces by ARP where no pool says otherwise.
    is_arp_default: bool,
    addresses: BTreeMap<InterfaceName, Arc<BTreeSet<IpAddr>>>,
}

impl FenceScope {
    /// Begins with the addresses that are `inherited` in the fences of a previous process.
    #[must_use]
    pub fn new(is_arp_default: bool, inherited: &BTreeSet<(InterfaceName, IpAddr)>) -> Self {
        let mut addresses: BTreeMap<InterfaceName, Arc<BTreeSet<IpAddr>>> = BTreeMap::new();
        for (interface, ip) in inherited {
            Arc::make_mut(addresses.entry(interface.clone()).or_default()).insert(*ip);
        }
        Self { is_arp_default, addresses }
    }

    /// Returns whether `interface` has layer 2 addresses, or may get some.
    #[must_use]
    pub fn has_interface(&self, interface: &InterfaceName) -> bool {
        self.is_arp_default || self.addresses.contains_key(interface)
    }

    /// Returns whether `ip` is a layer 2 address on `interface`.
    #[must_use]
    pub fn has_address(&self, interface: &InterfaceName, ip: IpAddr) -> bool {
        self.addresses.get(interface).is_some_and(|addresses| addresses.contains(&ip))
    }

    /// Returns the part of `all` that belongs behind fences, and remembers it. `attached` are the addresses that the plan wants
    /// installed without an announcement.
    pub fn update(
        &mut self,
        all: &WantedFences,
        ownership: &OwnershipByInterface,
        attached: &BTreeSet<InterfaceVip>,
        plan: &Layer2Plan,
    ) -> WantedFences {
        let mut fences = WantedFences::new();
        for (interface, fence) in all {
            let mut routed = self.presumed_routed(interface, fence);
            routed.extend(addresses_on(interface, attached));
            // While the mode of a pool changes, an address may be attached and still owned. Then the fence is needed.
            let groups =
                ownership.get(interface).into_iter().flat_map(|owned| owned.groups.values());
            let owned = groups.flat_map(|group| &group.vips).map(|vip| vip.ip());
            for ip in owned.chain(addresses_on(interface, &plan.kept_vips)) {
                routed.remove(&ip);
            }
            let mut fence = fence.clone();
            if !routed.is_empty() {
                fence.addresses = Arc::new(fence.addresses.difference(&routed).copied().collect());
            }
            if self.is_arp_default
                || plan.interfaces.contains(interface)
                || !fence.addresses.is_empty()
            {
                fences.insert(interface.clone(), fence);
            }
        }
        self.addresses.clear();
        for (interface, fence) in &fences {
            self.addresses.insert(interface.clone(), Arc::clone(&fence.addresses));
        }
        fences
    }

    /// Returns the addresses that count as routed unless they are owned. One that was behind a fence stays there until it is
    /// removed, because another node may own it by now.
    fn presumed_routed(&self, interface: &InterfaceName, fence: &WantedFence) -> BTreeSet<IpAddr> {
        if self.is_arp_default {
            return BTreeSet::new();
        }
        fence.addresses.iter().copied().filter(|ip| !self.has_address(interface, *ip)).collect()
    }
}

fn addresses_on(
    interface: &InterfaceName,
    vips: &BTreeSet<InterfaceVip>,
) -> impl Iterator<Item = IpAddr> {
    vips.iter()
        .filter(move |address| address.interface == *interface)
        .map(|address| address.vip.ip())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fence::FenceRole;
    use crate::model::hello::{Epoch, GroupId, GroupName};
    use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
    use types::address::Vip;
    use types::state_machine::Time;

    fn eth0() -> InterfaceName {
        InterfaceName("eth0".to_owned())
    }

    fn vip(host: u8) -> Vip {
        Vip::new(IpAddr::from([192, 0, 2, host])).unwrap()
    }

    fn on_eth0(hosts: &[u8]) -> BTreeSet<InterfaceVip> {
        hosts.iter().map(|host| InterfaceVip { interface: eth0(), vip: vip(*host) }).collect()
    }

    /// Returns which of the installed addresses 1 and 2 are behind the fence; `None` if there is no fence.
    fn fenced(
        scope: &mut FenceScope,
        owned: &[u8],
        attached: &[u8],
        plan: &Layer2Plan,
    ) -> Option<Vec<u8>> {
        let fence = WantedFence {
            index: 2,
            carrier: true,
            role: FenceRole::Owner,
            addresses: Arc::new([vip(1).ip(), vip(2).ip()].into()),
            others: Vec::new(),
            ipv4: None,
            ipv6: None,
        };
        let group = OwnedGroup {
            name: GroupName("pool".to_owned()),
            epoch: Epoch(1),
            since: Time::START,
            owner_lost_at: None,
            reason: TakeoverReason::Unowned,
            vips: owned.iter().copied().map(vip).collect(),
            announce_generation: 0,
        };
        let ownership = Ownership { groups: [(GroupId(1), group)].into(), ..Ownership::default() };
        let ownership = BTreeMap::from([(eth0(), ownership)]);
        let all = BTreeMap::from([(eth0(), fence)]);
        let fences = scope.update(&all, &ownership, &on_eth0(attached), plan);
        let addresses = &fences.get(&eth0())?.addresses;
        Some((1..=2).filter(|host| addresses.contains(&vip(*host).ip())).collect())
    }

    #[test]
    fn only_layer2_addresses_are_fenced_in_either_mode() {
        for is_arp_default in [true, false] {
            let mut scope = FenceScope::new(is_arp_default, &BTreeSet::new());
            let mut plan = Layer2Plan::default();
            assert_eq!(fenced(&mut scope, &[1], &[2], &plan), Some(vec![1]));
            assert_eq!(fenced(&mut scope, &[], &[2], &plan), Some(vec![1]), "not removed yet");
            assert_eq!(fenced(&mut scope, &[1], &[1, 2], &plan), Some(vec![1]), "still owned");
            plan.kept_vips = on_eth0(&[1]);
            assert_eq!(fenced(&mut scope, &[], &[1, 2], &plan), Some(vec![1]), "kept");
        }
    }

    #[test]
    fn routed_process_has_a_fence_only_beside_a_layer2_group() {
        let mut scope = FenceScope::new(false, &BTreeSet::new());
        let with_group = Layer2Plan { interfaces: [eth0()].into(), ..Layer2Plan::default() };
        assert_eq!(fenced(&mut scope, &[], &[2], &with_group), Some(Vec::new()));
        assert_eq!(fenced(&mut scope, &[], &[2], &Layer2Plan::default()), None);
    }

    #[test]
    fn address_of_a_previous_process_stays_fenced_until_it_is_routed() {
        let mut scope = FenceScope::new(false, &BTreeSet::from([(eth0(), vip(1).ip())]));
        let plan = Layer2Plan::default();
        assert_eq!(fenced(&mut scope, &[], &[], &plan), Some(vec![1]));
        assert_eq!(fenced(&mut scope, &[], &[1], &plan), None);
    }
}
