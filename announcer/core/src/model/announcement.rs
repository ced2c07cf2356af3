//! How the addresses of a Service are announced. Rules about Services read this, and not the mode of the process.

use crate::model::config::{Config, OwnershipMode};

/// How the addresses of Services that move together are announced.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the ways can be combined")]
pub(crate) struct Announcement {
    /// The owner answers ARP and NDP for them.
    pub(crate) layer2: bool,
    /// They are advertised to BGP peers.
    pub(crate) bgp: bool,
    /// They get a route in the kernel table.
    pub(crate) routing_table: bool,
    /// A cloud routes them to the owner.
    pub(crate) cloud: bool,
    /// How many nodes announce them.
    pub(crate) ownership: OwnershipMode,
}

impl Announcement {
    /// Returns how Services are announced, of which one at least may have egress.
    pub(crate) fn resolve(config: &Config, has_egress: bool) -> Self {
        let mut announcement = Self {
            layer2: config.arp,
            bgp: config.bgp.is_some(),
            routing_table: config.routing_table.is_some(),
            cloud: config.routed_by_cloud,
            ownership: config.ownership_mode,
        };
        // Egress needs one owner even with ECMP: the owner forwards return traffic by port.
        if has_egress && config.hellos {
            announcement.ownership = OwnershipMode::PerService;
        }
        announcement
    }

    /// Returns whether one node is elected for them.
    pub(crate) fn has_owner(&self) -> bool {
        self.ownership != OwnershipMode::AllNodes
    }

    /// Returns whether they are reached by routes alone.
    pub(crate) const fn is_routed(&self) -> bool {
        !self.layer2
    }
}
