//! Families and names of our tables.

use std::fmt::{self, Display};
use types::address::Family;

/// Family of a table (`NFPROTO_*`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum TableFamily {
    /// Hooks of both IPv4 and IPv6.
    Inet = 1,
    /// Hooks of IPv4.
    Ip = 2,
    /// Hooks of ARP.
    Arp = 3,
    /// Hooks of a single network device.
    #[default]
    Netdev = 5,
    /// Hooks of bridges.
    Bridge = 7,
    /// Hooks of IPv6.
    Ip6 = 10,
}

impl From<Family> for TableFamily {
    fn from(family: Family) -> Self {
        match family {
            Family::V4 => Self::Ip,
            Family::V6 => Self::Ip6,
        }
    }
}

impl TableFamily {
    /// Returns the address family of a table that is for only one.
    #[must_use]
    pub const fn address_family(self) -> Option<Family> {
        match self {
            Self::Ip => Some(Family::V4),
            Self::Ip6 => Some(Family::V6),
            Self::Inet | Self::Arp | Self::Netdev | Self::Bridge => None,
        }
    }
}

/// Purpose of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::VariantArray)]
pub enum TableKind {
    /// Built by `announcer_core::fence::table`.
    Fence,
    /// Built by `announcer_core::port_filter::table`.
    PortFilterA,
    /// The same; the two replace each other in turns.
    PortFilterB,
    /// The port filter of 0.8.0, one for each interface. It outlasts that process, and has to be removed.
    InterfaceFilter,
    /// Built by `announcer_core::ping_replies`.
    PingA,
    /// The same; the two replace each other in turns.
    PingB,
    /// Built by `announcer_core::forwarding::table`.
    ForwardingA,
    /// The same; the two replace each other in turns.
    ForwardingB,
    /// Built by `announcer_core::dsr::table`.
    SteeringA,
    /// The same; the two replace each other in turns.
    SteeringB,
    /// Built by `announcer_core::egress::table`.
    EgressA,
    /// The same; the two replace each other in turns.
    EgressB,
    /// Built by `announcer_core::pool_networks::table`.
    GatewayA,
    /// The same; the two replace each other in turns.
    GatewayB,
    /// Built by `announcer_core::lost_nodes::table`.
    LostNodesA,
    /// The same; the two replace each other in turns.
    LostNodesB,
    /// Built by `announcer_core::loop_filter`.
    LoopFilter,
    /// Built by `announcer_core::shutdown_resets::table`.
    ShutdownResets,
    /// Built by `announcer_core::dhcp::mac_translation`.
    MacTranslation,
    /// Built by `announcer_core::balancer::redirect`.
    Redirect,
    /// Built by `announcer_core::balancer::connection_counters`.
    ConnectionCounters,
}

impl TableKind {
    /// Returns the families in which there may be such tables.
    #[must_use]
    pub const fn families(self) -> &'static [TableFamily] {
        match self {
            Self::Fence => &[TableFamily::Netdev, TableFamily::Arp, TableFamily::Ip6],
            Self::PortFilterA | Self::PortFilterB => &[TableFamily::Inet],
            Self::InterfaceFilter => &[TableFamily::Netdev],
            Self::SteeringA | Self::SteeringB => {
                &[TableFamily::Netdev, TableFamily::Ip, TableFamily::Ip6]
            }
            Self::MacTranslation => &[TableFamily::Netdev, TableFamily::Bridge],
            Self::ForwardingA
            | Self::ForwardingB
            | Self::EgressA
            | Self::EgressB
            | Self::GatewayA
            | Self::GatewayB
            | Self::LostNodesA
            | Self::LostNodesB
            | Self::LoopFilter
            | Self::PingA
            | Self::PingB
            | Self::ShutdownResets
            | Self::Redirect
            | Self::ConnectionCounters => &[TableFamily::Ip, TableFamily::Ip6],
        }
    }

    /// Returns the first of them. A fence has its addresses there.
    #[must_use]
    pub fn main_family(self) -> TableFamily {
        self.families().first().copied().unwrap_or_default()
    }

    /// Common prefix of the names of all such tables; no prefix is the start of another.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Fence => "kube-vip-",
            Self::PortFilterA => "kube-vip.ports.a-",
            Self::PortFilterB => "kube-vip.ports.b-",
            Self::InterfaceFilter => "kube-vip.ports-",
            Self::PingA => "kube-vip.ping.a-",
            Self::PingB => "kube-vip.ping.b-",
            Self::MacTranslation => "kube-vip.macs-",
            Self::LoopFilter => "kube-vip.loops-",
            Self::ShutdownResets => "kube-vip.resets-",
            // In an upgrade or a rollback, the next process finds the table of the last release by this name.
            Self::Redirect => "kube-vip.nat-",
            Self::ConnectionCounters => "kube-vip.counters-",
            Self::SteeringA => "kube-vip.dsr.a-",
            Self::SteeringB => "kube-vip.dsr.b-",
            Self::EgressA => "kube-vip.egress.a-",
            Self::EgressB => "kube-vip.egress.b-",
            Self::GatewayA => "kube-vip.gateway.a-",
            Self::GatewayB => "kube-vip.gateway.b-",
            Self::LostNodesA => "kube-vip.lost.a-",
            Self::LostNodesB => "kube-vip.lost.b-",
            Self::ForwardingA => "kube-vip.forward.a-",
            Self::ForwardingB => "kube-vip.forward.b-",
        }
    }
}

/// Separates instance and interface; it cannot occur in interface names.
const SEPARATOR: char = '/';
/// Maximum length of a table name and of an interface name in the kernel, without the NUL.
const MAX_TABLE_NAME: usize = 255;
const MAX_INTERFACE_NAME: usize = 15;

/// Name of a table, unique for its kind, the instance of this program and the interface, so that two instances on a
/// node do not touch each other's tables.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    /// The name in the kernel.
    pub table: String,
    /// The interface that it is for.
    pub interface: String,
}

/// Error of [`TableName::new`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TableNameError {
    /// Not a valid interface name.
    #[error("{0:?} is not a valid interface name")]
    Interface(String),
    /// The instance name is empty, too long, or contains a NUL.
    #[error("instance name {0:?} cannot be used in an nftables table name")]
    Instance(String),
}

impl TableName {
    /// Creates the name of the table of `instance` on `interface`.
    ///
    /// # Errors
    /// [`TableNameError`] if the kernel would reject the name.
    pub fn new(kind: TableKind, instance: &str, interface: &str) -> Result<Self, TableNameError> {
        let is_invalid = |c: char| c == SEPARATOR || c == '\0' || c.is_whitespace();
        if interface.is_empty()
            || interface.len() > MAX_INTERFACE_NAME
            || interface.contains(is_invalid)
        {
            return Err(TableNameError::Interface(interface.to_owned()));
        }
        let table = format!("{}{instance}{SEPARATOR}{interface}", kind.prefix());
        if instance.is_empty() || table.len() > MAX_TABLE_NAME || instance.contains('\0') {
            return Err(TableNameError::Instance(instance.to_owned()));
        }
        Ok(Self { table, interface: interface.to_owned() })
    }

    /// Parses the name of an existing table; `None` if it belongs to another instance or program, or is of another
    /// kind.
    #[must_use]
    pub fn parse(kind: TableKind, instance: &str, table: &str) -> Option<Self> {
        let rest = table.strip_prefix(kind.prefix())?.strip_prefix(instance)?;
        Self::new(kind, instance, rest.strip_prefix(SEPARATOR)?).ok()
    }

    /// Returns the instance name in the name of an existing table; `None` if it belongs to another program, or is of another kind.
    #[must_use]
    pub fn instance_of(kind: TableKind, table: &str) -> Option<&str> {
        let (instance, _) = table.strip_prefix(kind.prefix())?.rsplit_once(SEPARATOR)?;
        Some(instance)
    }

    /// Name of the table.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Interface that the table is attached to.
    #[must_use]
    pub fn interface(&self) -> &str {
        &self.interface
    }
}

impl Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.table)
    }
}

#[cfg(test)]
mod tests;
