//! Addresses of this host as the VIP manager needs them: it knows what it has just changed before the link monitor
//! reports it.

use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{AddressOwner, HostAddress, InterfaceAddress};

/// The network configuration according to the link monitor, and the addresses that this process has installed.
#[derive(Debug, Default)]
pub(super) struct HostAddresses {
    network: HostNetwork,
}

impl HostAddresses {
    /// Applies an event of the link monitor.
    pub(super) fn apply(&mut self, event: NetworkEvent) {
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
    use announcer_core::model::interface::InterfaceName;

    fn vip(interface: &str) -> InterfaceAddress {
        let interface = InterfaceName(interface.to_owned());
        InterfaceAddress { interface, index: 2, ip: "192.0.2.1".parse().unwrap(), prefix_len: 32 }
    }

    fn owners(host: &HostAddresses) -> Vec<AddressOwner> {
        host.network().addresses().iter().map(|address| address.owner).collect()
    }

    #[test]
    fn removed_address_is_gone_before_link_monitor_reports_it() {
        let mut host = HostAddresses::default();
        host.mark_installed(&vip("eth0"));
        host.mark_removed(&vip("eth0"));
        assert_eq!(owners(&host), []);
    }
}
