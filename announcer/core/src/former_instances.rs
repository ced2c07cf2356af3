//! Takes the addresses that this process owns from ended processes with another instance name.
//!
//! A process inherits only what has its own name, and that name changes: with `--services`, with `instance_name`, or when two
//! processes start in another order. What the earlier process has left then works against the owner:
//!
//! | left behind | effect on an address that this process owns |
//! | --- | --- |
//! | its entry in a fence | no hello opens that fence, so it drops ARP and NDP |
//! | its entry in a port filter | ports stay closed that this process would open |
//! | the address, with the mark of that name | this process neither renews it, nor removes it at a handover |
//!
//! All other addresses stay as they are: the process may only be restarting, and finds them again.

use crate::model::host_network::HostNetwork;
use crate::model::interface::{InterfaceAddress, InterfaceName};
use crate::model::vip_groups::{OwnershipByInterface, ShutdownProgress};
use crate::wire::nftables::{TableKind, TableName};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A fence or a port filter of another instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherTable {
    /// What it is.
    pub kind: TableKind,
    /// The instance name in its name.
    pub instance: String,
    /// Its name.
    pub name: TableName,
    /// Addresses in it.
    pub addresses: BTreeSet<IpAddr>,
}

/// What has to be removed, in the order of the fields: an address must not stay without its fence or its port filter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// Addresses with another mark. The VIP thread adds them again as its own, and announces them.
    pub addresses: Vec<InterfaceAddress>,
    /// Tables, each with only the addresses that have to leave it.
    pub entries: Vec<OtherTable>,
    /// A running process has an owned address in a table. It may end without removing it.
    pub awaits_running_process: bool,
}

/// Returns the addresses that this process may take from others.
#[must_use]
pub fn owned_addresses(ownership: &OwnershipByInterface) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    for owned in ownership.values() {
        // Otherwise the VIP thread would not add an address again.
        if owned.settled && owned.shutdown == ShutdownProgress::Unfinished {
            let vips = owned.groups.values().flat_map(|group| &group.vips);
            addresses.extend(vips.map(|vip| vip.ip()));
        }
    }
    addresses
}

/// Finds the `owned` addresses in the `tables` of the instances that are not `running`.
///
/// The interface of a table does not matter, because a fence also covers the other interfaces on its network.
#[must_use]
pub fn find_leftovers(
    owned: &BTreeSet<IpAddr>,
    tables: Vec<OtherTable>,
    running: &BTreeSet<String>,
    network: &HostNetwork,
) -> Leftovers {
    // A process relies on its tables as long as it runs, above all while it is paused.
    let mut in_use = BTreeSet::new();
    for table in tables.iter().filter(|table| running.contains(&table.instance)) {
        in_use.extend(table.addresses.intersection(owned).copied());
    }
    let mut entries = Vec::new();
    for mut table in tables {
        table.addresses.retain(|ip| owned.contains(ip) && !in_use.contains(ip));
        if !table.addresses.is_empty() {
            entries.push(table);
        }
    }
    Leftovers {
        addresses: installed_addresses(&entries, network),
        entries,
        awaits_running_process: !in_use.is_empty(),
    }
}

/// Returns the addresses of `tables` that their processes have left on the interfaces.
fn installed_addresses(tables: &[OtherTable], network: &HostNetwork) -> Vec<InterfaceAddress> {
    let mut installed = Vec::new();
    for address in network.other_addresses() {
        // An address without a lifetime is that of an administrator, or of the original kube-vip.
        if !address.may_be_vip() || address.is_permanent {
            continue;
        }
        let InterfaceName(name) = &address.interface;
        let has_address = |table: &OtherTable| {
            table.name.interface() == name && table.addresses.contains(&address.ip)
        };
        if tables.iter().any(has_address)
            && let Some(interface) = network.interface(&address.interface)
        {
            installed.push(InterfaceAddress {
                interface: address.interface.clone(),
                index: interface.index,
                ip: address.ip,
                prefix_len: address.prefix_len,
            });
        }
    }
    installed
}

#[cfg(test)]
mod tests;
