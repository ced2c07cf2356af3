//! Finds kube-proxy in mode ipvs without strictARP: it puts the addresses of all Services on every node, and then the kernel
//! of every node answers ARP for them, or names them as the sender of its own ARP requests.

use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceName;
use std::fs;

/// Logs one warning for the process where kube-proxy needs `strictARP`.
#[derive(Debug, Default)]
pub(crate) struct StrictArpCheck {
    is_logged: bool,
}

impl StrictArpCheck {
    /// Checks the interfaces that carry VIPs.
    pub(crate) fn run<'a>(
        &mut self,
        mut interfaces: impl Iterator<Item = &'a InterfaceName> + Clone,
        network: &HostNetwork,
    ) {
        if self.is_logged || !network.has_ipvs() {
            return;
        }
        if let Some(interface) = interfaces
            .clone()
            .find(|interface| read_effective_sysctl(interface, "arp_ignore") == Some(0))
        {
            self.is_logged = true;
            tracing::warn!(
                %interface,
                "kube-proxy runs in mode ipvs without strictARP, every node answers for every Service; set ipvs.strictARP: true \
                 in its configuration and restart it on all nodes"
            );
        } else if let Some(interface) = interfaces.find(|interface| {
            matches!(read_effective_sysctl(interface, "arp_announce"), Some(0 | 1))
        }) {
            self.is_logged = true;
            tracing::warn!(
                %interface,
                "kube-proxy runs in mode ipvs without arp_announce=2, ARP requests of a former owner draw clients back to it; \
                 set ipvs.strictARP: true in its configuration and restart it on all nodes"
            );
        }
    }
}

/// Returns whether kube-proxy runs in mode ipvs, and `interface` answers ARP only for its own addresses.
pub(crate) fn has_ipvs_with_strict_arp(interface: &InterfaceName, network: &HostNetwork) -> bool {
    network.has_ipvs() && matches!(read_effective_sysctl(interface, "arp_ignore"), Some(1 | 2))
}

/// Returns whether kube-proxy runs in mode ipvs, and `interface` answers ARP for the addresses of all Services.
pub(crate) fn has_ipvs_without_strict_arp(
    interface: &InterfaceName,
    network: &HostNetwork,
) -> bool {
    network.has_ipvs() && !has_ipvs_with_strict_arp(interface, network)
}

/// Returns the value that applies to `interface`: the higher one of its own and that of `all`.
fn read_effective_sysctl(interface: &InterfaceName, parameter: &str) -> Option<u8> {
    let read = |name: &str| {
        let path = format!("/proc/sys/net/ipv4/conf/{name}/{parameter}");
        fs::read_to_string(path).ok()?.trim().parse().ok()
    };
    read("all").max(read(&interface.0))
}
