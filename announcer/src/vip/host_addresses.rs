//! Addresses of this host as the VIP manager needs them: it knows what it has just changed before the link monitor
//! reports it.

use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{
    AddressOwner, HostAddress, InterfaceAddress, InterfaceName,
};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The network configuration according to the link monitor, and the addresses that this process has installed.
#[derive(Debug, Default)]
pub(super) struct HostAddresses {
    network: HostNetwork,
    /// Addresses in the fences that a previous process left. Version 0.2.0 had no mark on kernels before 5.18.
    inherited: BTreeSet<(InterfaceName, IpAddr)>,
}

impl HostAddresses {
    pub(super) fn new(inherited: BTreeSet<(InterfaceName, IpAddr)>) -> Self {
        Self { network: HostNetwork::default(), inherited }
    }

    /// Applies an event of the link monitor.
    pub(super) fn apply(&mut self, mut event: NetworkEvent) {
        match &mut event {
            NetworkEvent::AddressUpdated(address)
                if !self.network.is_synced()
                    && address.is_host_prefix()
                    && address.is_temporary
                    && self.inherited.contains(&(address.interface.clone(), address.ip)) =>
            {
                address.owner = AddressOwner::ThisProgram;
            }
            NetworkEvent::InterfacesSynced => self.inherited.clear(),
            _ => {}
        }
        self.network.apply(event);
    }

    /// Records that the kernel has accepted `address` from this process. The link monitor may report it before or after
    /// this.
    pub(super) fn mark_installed(&mut self, address: &InterfaceAddress) {
        self.apply(NetworkEvent::AddressUpdated(our_address(address)));
    }

    /// Records that the kernel has removed `address` for this process.
    pub(super) fn mark_removed(&mut self, address: &InterfaceAddress) {
        self.apply(NetworkEvent::AddressRemoved(our_address(address)));
    }

    /// Returns all interfaces and addresses.
    pub(super) const fn network(&self) -> &HostNetwork {
        &self.network
    }
}

fn our_address(address: &InterfaceAddress) -> HostAddress {
    let InterfaceAddress { interface, ip, prefix_len, .. } = address.clone();
    let owner = AddressOwner::ThisProgram;
    HostAddress { interface, ip, prefix_len, owner, is_temporary: false, is_permanent: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vip(interface: &str) -> InterfaceAddress {
        let interface = InterfaceName(interface.to_owned());
        InterfaceAddress { interface, index: 2, ip: "192.0.2.1".parse().unwrap(), prefix_len: 32 }
    }

    /// The address without a mark.
    fn unmarked() -> HostAddress {
        HostAddress { owner: AddressOwner::OtherProgram, ..our_address(&vip("eth0")) }
    }

    fn owners(host: &HostAddresses) -> Vec<AddressOwner> {
        host.network().addresses().iter().map(|address| address.owner).collect()
    }

    #[test]
    fn unmarked_address_in_previous_fence_is_ours() {
        let deprecated =
            || NetworkEvent::AddressUpdated(HostAddress { is_temporary: true, ..unmarked() });
        let inheriting = || HostAddresses::new([(vip("eth0").interface, vip("eth0").ip)].into());
        let after = |mut host: HostAddresses, events: Vec<NetworkEvent>| {
            events.into_iter().for_each(|event| host.apply(event));
            owners(&host)
        };
        assert_eq!(after(inheriting(), vec![deprecated()]), [AddressOwner::ThisProgram]);
        let foreign = [AddressOwner::OtherProgram];
        assert_eq!(after(HostAddresses::default(), vec![deprecated()]), foreign);
        assert_eq!(after(inheriting(), vec![NetworkEvent::AddressUpdated(unmarked())]), foreign);
        assert_eq!(
            after(inheriting(), vec![NetworkEvent::InterfacesSynced, deprecated()]),
            foreign
        );
    }

    #[test]
    fn removed_address_is_gone_before_link_monitor_reports_it() {
        let mut host = HostAddresses::default();
        host.mark_installed(&vip("eth0"));
        host.mark_removed(&vip("eth0"));
        assert_eq!(owners(&host), []);
    }
}
