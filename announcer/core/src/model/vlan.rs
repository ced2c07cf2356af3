//! VLAN interfaces: their names, and which of them a Service may ask for.

use crate::model::interface::InterfaceName;
use types::hash::hash64;

/// Returns the name of the interface for VLAN `id` on `parent`: `eth0.200`, as `ip link` and kube-vip name it. Where that would be
/// too long for Linux, a hash stands for the parent.
#[must_use]
pub fn vlan_interface_name(parent: &InterfaceName, id: u16) -> InterfaceName {
    if let Ok(name) = format!("{parent}.{id}").parse() {
        return name;
    }
    InterfaceName(format!("kv{:08x}.{id}", hash64(parent.0.as_bytes()) >> 32))
}
