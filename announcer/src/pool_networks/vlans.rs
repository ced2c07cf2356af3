//! Creates and deletes VLAN interfaces. Ours are in link groups of their own; no other interface is changed or deleted.

use crate::net::rtnetlink::decode_link;
use crate::pool_networks::requests::Request;
use crate::pool_networks::responses::decode_configured_address;
use crate::pool_networks::socket::RouteSocket;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vlan::Vlan;
use announcer_core::pool_networks::plan::{NetworkPlan, VlanSource};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use types::hash::hash64;

/// First link groups of the VLANs of pools and of `svc_vlans`; the low 24 bits stand for the instance.
const FIRST_POOL_GROUP: u32 = 0x6c00_0000;
const FIRST_SETTING_GROUP: u32 = 0x6d00_0000;

/// The VLAN interfaces of this instance.
#[derive(Debug)]
pub(super) struct Vlans {
    pool_group: u32,
    setting_group: u32,
    /// Interfaces to look at when the plan does not have them.
    known: BTreeSet<InterfaceName>,
    /// Those that a previous process has made for pools. They count only when all pools are known.
    inherited: BTreeSet<InterfaceName>,
}

impl Vlans {
    pub(super) fn new(instance: &str) -> Self {
        let instance_bits = u32::try_from(hash64(instance.as_bytes()) >> 40).unwrap_or_default();
        Self {
            pool_group: FIRST_POOL_GROUP | instance_bits,
            setting_group: FIRST_SETTING_GROUP | instance_bits,
            known: BTreeSet::new(),
            inherited: BTreeSet::new(),
        }
    }

    pub(super) fn inherit(&mut self, socket: &RouteSocket) -> io::Result<()> {
        for link in socket.list(&Request::list_vlans(), decode_link)? {
            if link.group == self.pool_group {
                self.inherited.insert(link.name);
            } else if link.group == self.setting_group {
                self.known.insert(link.name);
            }
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.known.is_empty() && self.inherited.is_empty()
    }

    const fn is_ours(&self, group: u32) -> bool {
        group == self.pool_group || group == self.setting_group
    }

    pub(super) fn create_wanted(
        &mut self,
        socket: &RouteSocket,
        plan: &NetworkPlan,
    ) -> BTreeMap<InterfaceName, String> {
        let mut problems = BTreeMap::new();
        for (vlan, source) in &plan.vlans {
            self.known.insert(vlan.name());
            if let Err(error) = self.create(socket, vlan, *source) {
                problems.insert(vlan.name(), failure_message(vlan, &error));
            }
        }
        problems
    }

    /// Creates the interface unless it exists, and sets it up if it is ours.
    fn create(&self, socket: &RouteSocket, vlan: &Vlan, source: VlanSource) -> io::Result<()> {
        let Some(parent) = socket.link(&vlan.parent)? else { return Ok(()) };
        let name = vlan.name();
        let group = match source {
            VlanSource::Pool => self.pool_group,
            VlanSource::Setting => self.setting_group,
        };
        let mut link = socket.link(&name)?;
        if link.is_none() {
            // Another instance may be faster.
            socket.add(&Request::add_vlan(vlan, parent.index, group))?;
            link = socket.link(&name)?;
            if link.as_ref().is_some_and(|link| link.group == group) {
                tracing::info!(interface = %name, "created VLAN interface");
            }
        }
        let Some(link) = link else {
            return Err(io::Error::other(
                "this VLAN has an interface with another name; name that interface instead of the VLAN",
            ));
        };
        if link.vlan != Some((parent.index, vlan.id)) {
            return Err(io::Error::other("another interface has its name; rename that interface"));
        }
        // The kernel refuses to set a VLAN up while its parent is down.
        if self.is_ours(link.group) && parent.is_up && (!link.is_up || link.group != group) {
            socket.change(&Request::set_up(link.index, group))?;
        }
        Ok(())
    }

    pub(super) fn delete_unwanted(
        &mut self,
        socket: &RouteSocket,
        plan: &NetworkPlan,
    ) -> io::Result<()> {
        if plan.knows_all_pools {
            self.known.append(&mut self.inherited);
        }
        let wanted: BTreeSet<InterfaceName> = plan.vlans.keys().map(Vlan::name).collect();
        for name in &self.known - &wanted {
            if let Some(link) = socket.link(&name)?
                && self.is_ours(link.group)
            {
                // It waits for our VIPs to go, and stays while another instance or the administrator uses it.
                let with_address =
                    socket.list(&Request::list_addresses(link.index), decode_configured_address)?;
                if link.has_master || with_address.contains(&link.index) {
                    continue;
                }
                socket.delete(&Request::delete_link(link.index))?;
                tracing::info!(interface = %name, "deleted VLAN interface");
            }
            self.known.remove(&name);
        }
        Ok(())
    }
}

fn failure_message(vlan: &Vlan, error: &io::Error) -> String {
    let remedy = match error.raw_os_error() {
        Some(libc::EOPNOTSUPP) => "; load the kernel module 8021q",
        Some(libc::EPERM) => "; give kube-vip the capability NET_ADMIN",
        _ => "",
    };
    format!("cannot create the VLAN interface {}: {error}{remedy}", vlan.name())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With other numbers, no version would delete the interfaces that another has created.
    #[test]
    fn link_groups_are_those_of_release_0_4_0() {
        let vlans = Vlans::new("svc");
        assert_eq!(vlans.pool_group, 0x6cf0_7640);
        assert_eq!(vlans.setting_group, 0x6df0_7640);
    }
}
