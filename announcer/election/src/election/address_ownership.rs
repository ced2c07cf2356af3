//! Ownership of single addresses, for metrics: those that this node owns, and those that no node owns.

use crate::model::hello::GroupId;
use crate::model::interface::InterfaceName;
use crate::model::interface_input::InterfaceInputs;
use crate::model::vip_groups::OwnershipByInterface;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::ServiceKey;
use types::state_machine::Time;

/// Maximum number of addresses without owner that are listed. All nodes list the same ones, so that a large outage does not
/// create a series for each address on each node.
const MAX_UNOWNED: usize = 100;

/// VIP groups without owner, by interface.
pub type UnownedGroups = BTreeMap<InterfaceName, BTreeSet<GroupId>>;

/// An address on an interface.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WantedAddress {
    /// The address.
    pub vip: Vip,
    /// Interface that it belongs to.
    pub interface: InterfaceName,
    /// Services with this address; empty for the control plane.
    pub services: BTreeSet<ServiceKey>,
}

/// Addresses that this node owns, and those that no node owns.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AddressOwnership {
    /// Addresses that this node owns, with the time of the takeover.
    pub owned: Vec<(WantedAddress, Time)>,
    /// Addresses that have no owner as far as this node knows; the first 100.
    pub unowned: Vec<WantedAddress>,
}

impl AddressOwnership {
    /// Combines what this node may own, what it owns, and `unowned_groups`. `services_by_vip` has the Services of each
    /// address.
    #[must_use]
    pub fn new(
        interfaces: &InterfaceInputs,
        ownership: &OwnershipByInterface,
        unowned_groups: &UnownedGroups,
        services_by_vip: &BTreeMap<Vip, BTreeSet<ServiceKey>>,
    ) -> Self {
        let (mut owned, mut unowned) = (Vec::new(), Vec::new());
        for (interface, input) in interfaces {
            let wanted = |vip: Vip| WantedAddress {
                vip,
                interface: interface.clone(),
                services: services_by_vip.get(&vip).cloned().unwrap_or_default(),
            };
            for (id, group) in input.desired.groups.iter() {
                let owned_group =
                    ownership.get(interface).and_then(|ownership| ownership.groups.get(id));
                if let Some(owned_group) = owned_group {
                    // Another host answers for the others, or they are still being probed.
                    let is_ours = |vip: &Vip| group.routed || owned_group.vips.contains(vip);
                    let (ours, others): (Vec<Vip>, Vec<Vip>) =
                        group.vips.iter().copied().partition(|vip| is_ours(vip));
                    owned.extend(ours.into_iter().map(|vip| (wanted(vip), owned_group.since)));
                    unowned.extend(others.into_iter().map(wanted));
                } else if unowned_groups.get(interface).is_some_and(|groups| groups.contains(id)) {
                    unowned.extend(group.vips.iter().copied().map(wanted));
                }
            }
        }
        unowned.sort();
        unowned.truncate(MAX_UNOWNED);
        Self { owned, unowned }
    }

    /// Adds addresses that are in no election, with their Services. They have no interface.
    pub fn add_withheld(&mut self, withheld: &BTreeMap<Vip, BTreeSet<ServiceKey>>) {
        for (vip, services) in withheld {
            let interface = InterfaceName(String::new());
            self.unowned.push(WantedAddress { vip: *vip, interface, services: services.clone() });
        }
        self.unowned.sort();
        self.unowned.truncate(MAX_UNOWNED);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::hello::{Epoch, GroupName};
    use crate::model::interface_input::{DesiredState, InterfaceInput, InterfaceState};
    use crate::model::vip_groups::{
        EligibleNodes, OwnedGroup, Ownership, TakeoverReason, VipGroup,
    };
    use std::sync::Arc;
    use types::kubernetes::Role;

    fn eth0() -> InterfaceName {
        InterfaceName("eth0".to_owned())
    }

    fn group(name: &str, vips: &[&str]) -> (GroupId, VipGroup) {
        let name = GroupName(name.to_owned());
        let vips = vips.iter().map(|vip| vip.parse().unwrap()).collect();
        let group = VipGroup {
            name: name.clone(),
            vips,
            nodes: EligibleNodes::All,
            preferred_nodes: Arc::default(),
            services: BTreeSet::new(),
            role: Role::Services,
            routed: false,
        };
        (GroupId::from(&name), group)
    }

    fn interfaces(groups: impl IntoIterator<Item = (GroupId, VipGroup)>) -> InterfaceInputs {
        let groups = groups.into_iter().map(|(id, group)| (id, Arc::new(group)));
        let groups = Arc::new(groups.collect());
        let desired = DesiredState { groups, ..DesiredState::default() };
        [(
            eth0(),
            InterfaceInput {
                index: 2,
                forwarding: Default::default(),
                ip: None,
                state: InterfaceState::default(),
                desired,
            },
        )]
        .into()
    }

    fn addresses<'a>(listed: impl IntoIterator<Item = &'a WantedAddress>) -> Vec<String> {
        listed.into_iter().map(|address| address.vip.ip().to_string()).collect()
    }

    #[test]
    fn address_in_conflict_is_unowned() {
        let (id, group) = group("ours", &["192.0.2.1", "192.0.2.2"]);
        let owned = OwnedGroup {
            name: group.name.clone(),
            epoch: Epoch(1),
            since: Time::START,
            owner_lost_at: None,
            reason: TakeoverReason::Unowned,
            vips: ["192.0.2.1".parse().unwrap()].into(),
            announce_generation: 0,
        };
        let ownership = Ownership { groups: [(id, owned)].into(), ..Ownership::default() };
        let interfaces = interfaces([(id, group)]);
        let found = AddressOwnership::new(
            &interfaces,
            &[(eth0(), ownership)].into(),
            &UnownedGroups::new(),
            &BTreeMap::new(),
        );
        assert_eq!(addresses(found.owned.iter().map(|(address, _)| address)), ["192.0.2.1"]);
        assert_eq!(addresses(&found.unowned), ["192.0.2.2"]);
    }

    #[test]
    fn large_outage_lists_the_first_addresses() {
        let groups = (0..=u8::MAX)
            .map(|number| group(&format!("g{number}"), &[&format!("192.0.2.{number}")]));
        let interfaces = interfaces(groups);
        let all = interfaces[&eth0()].desired.groups.keys().copied().collect();
        let unowned = [(eth0(), all)].into();
        let found =
            AddressOwnership::new(&interfaces, &BTreeMap::new(), &unowned, &BTreeMap::new());
        assert_eq!(found.unowned.len(), MAX_UNOWNED);
        assert_eq!(addresses(&found.unowned[..2]), ["192.0.2.0", "192.0.2.1"]);
    }

    #[test]
    fn group_of_another_node_is_neither_owned_nor_unowned() {
        let interfaces = interfaces([group("theirs", &["192.0.2.1"])]);
        let none = UnownedGroups::new();
        let found = AddressOwnership::new(&interfaces, &BTreeMap::new(), &none, &BTreeMap::new());
        assert_eq!(found, AddressOwnership::default());
    }
}
