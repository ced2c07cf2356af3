//! Selects the interface of a Service. The choice follows the configuration and the subnets, not the interface names of
//! this node where possible, because all nodes on a segment must derive the same VIP groups.

use crate::model::announcement::Announcement;
use crate::model::candidates::selects_this_node;
use crate::model::config::Config;
use crate::model::interface::{Interface, InterfaceName};
use crate::model::problems::NodeError;
use crate::model::state::State;
use crate::model::subnets::SubnetScope;
use crate::model::vlan::vlan_interface_name;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::placement::known_pools::AnnouncedPool;
use types::pools::PoolInterface;

/// Interface selection of a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum InterfaceChoice {
    /// The interface for Services.
    Default,
    /// The interface that the Service requests.
    Named(InterfaceName),
    /// The interface that has this subnet.
    Subnet(IpNet),
    /// The interface of a pool with announcement fields. The inner selection counts as far as the pool leaves the interface open.
    Pool(Arc<AnnouncedPool>, Box<Self>),
    /// The inner selection, for addresses that only nodes with this subnet on these interfaces may announce.
    InSubnet(Box<Self>, IpNet, SubnetScope),
}

impl InterfaceChoice {
    /// Returns the pool whose addresses have this selection.
    pub fn pool(&self) -> Option<&AnnouncedPool> {
        match self {
            Self::Pool(pool, _) => Some(pool.as_ref()),
            Self::InSubnet(inner, ..) => inner.pool(),
            Self::Default | Self::Named(_) | Self::Subnet(_) => None,
        }
    }

    /// Returns the subnet that candidates need, and on which of their interfaces.
    pub const fn required_subnet(&self) -> Option<(IpNet, &SubnetScope)> {
        match self {
            Self::InSubnet(_, subnet, scope) => Some((*subnet, scope)),
            _ => None,
        }
    }

    /// Returns the interface that a Service has requested by its name.
    pub fn requested_name(&self) -> Option<&InterfaceName> {
        match self {
            Self::Named(name) => Some(name),
            Self::Pool(_, inner) | Self::InSubnet(inner, ..) => inner.requested_name(),
            Self::Default | Self::Subnet(_) => None,
        }
    }
}

/// Suffix of the name of a group that belongs to a pool, or is not on the interface for Services.
impl fmt::Display for InterfaceChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => Ok(()),
            Self::Named(interface) => write!(f, "@{interface}"),
            Self::Subnet(subnet) => write!(f, "@{subnet}"),
            // Not its fields: nodes see an edit at different times, and must agree on the name meanwhile.
            Self::Pool(pool, inner) => write!(f, "@pool:{}{inner}", pool.name),
            // Chosen by subnet, the inner selection differs between nodes with and without the subnet.
            Self::InSubnet(inner, subnet, scope) => match inner.pool() {
                Some(pool) if *scope == SubnetScope::Any || preferred_by_subnet(pool).is_some() => {
                    write!(f, "@pool:{}@auto:{subnet}", pool.name)
                }
                None if *scope == SubnetScope::Any => write!(f, "@auto:{subnet}"),
                Some(_) | None => write!(f, "{inner}@in:{subnet}"),
            },
        }
    }
}

/// Finds interfaces of this node that VIPs can be announced on.
pub struct InterfaceResolver<'a> {
    state: &'a State,
    config: &'a Config,
    /// The interfaces that have each subnet.
    subnets: BTreeMap<IpNet, Vec<&'a InterfaceName>>,
}

impl<'a> InterfaceResolver<'a> {
    /// Creates a resolver for the interfaces that the host has in `state`.
    pub fn new(state: &'a State, config: &'a Config) -> Self {
        let mut subnets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for address in
            state.network.other_addresses().iter().chain(state.network.missing_addresses())
        {
            let is_usable = |interface: &Interface| interface.mac.is_some();
            if address.has_subnet()
                && state.network.interface(&address.interface).is_some_and(is_usable)
                && let Ok(subnet) = IpNet::new(address.ip, address.prefix_len)
            {
                subnets.entry(subnet.trunc()).or_default().push(&address.interface);
            }
        }
        Self { state, config, subnets }
    }

    /// Returns the selection for a Service with this `annotation`. All its addresses use the subnet of the first that has one, so both address
    /// families stay together.
    pub fn requested_interface(
        &self,
        announcement: &Announcement,
        annotation: Option<&str>,
        vips: &[Vip],
    ) -> InterfaceChoice {
        let choice = match announcement.pool_with_interface() {
            Some(pool) => match &pool.announcement.interface {
                Some(PoolInterface::Auto) => self.choice_by_subnet(vips, &[]),
                Some(PoolInterface::PreferSubnet(names)) => self.choice_by_subnet(vips, names),
                Some(PoolInterface::FirstOf(_)) | None => InterfaceChoice::Default,
            },
            None if announcement.layer2 => self.choice_by_annotation(annotation, vips),
            None => InterfaceChoice::Default,
        };
        match &announcement.pool {
            Some(pool) => InterfaceChoice::Pool(Arc::clone(pool), Box::new(choice)),
            None => choice,
        }
    }

    /// Like [`Self::requested_interface`], and keeps addresses apart whose subnet only some nodes have: they need another owner
    /// than the rest. The first such address decides for all.
    pub fn choice_for_group(
        &self,
        announcement: &Announcement,
        annotation: Option<&str>,
        vips: &[Vip],
    ) -> InterfaceChoice {
        let choice = self.requested_interface(announcement, annotation, vips);
        let known = &self.state.cluster.subnets;
        if known.is_empty() || !announcement.prefers_own_subnet() {
            return choice;
        }
        let scope = self.subnet_scope(announcement, annotation, &choice);
        for vip in vips {
            if let Some(subnet) = known.subnet_of_some_nodes(*vip, &scope) {
                return self.choice_in_subnet(announcement, annotation, *vip, subnet, scope);
            }
        }
        choice
    }

    /// Returns the selection for addresses that follow `vip` to the nodes that have its `subnet`.
    pub fn choice_in_subnet(
        &self,
        announcement: &Announcement,
        annotation: Option<&str>,
        vip: Vip,
        subnet: IpNet,
        scope: SubnetScope,
    ) -> InterfaceChoice {
        let inner = self.requested_interface(announcement, annotation, &[vip]);
        InterfaceChoice::InSubnet(Box::new(inner), subnet, scope)
    }

    /// Returns the interfaces that other nodes would use where this one has made `choice`.
    fn subnet_scope(
        &self,
        announcement: &Announcement,
        annotation: Option<&str>,
        choice: &InterfaceChoice,
    ) -> SubnetScope {
        if let Some(pool) = announcement.pool_with_interface() {
            return match (&pool.announcement.interface, pool.announcement.vlan) {
                (
                    Some(PoolInterface::FirstOf(names) | PoolInterface::PreferSubnet(names)),
                    None,
                ) if !names.is_empty() => {
                    SubnetScope::Named(names.iter().cloned().map(InterfaceName).collect())
                }
                (Some(PoolInterface::FirstOf(names)), Some(id)) => {
                    let parents = names.iter().cloned().map(InterfaceName);
                    SubnetScope::Named(parents.map(|name| vlan_interface_name(&name, id)).collect())
                }
                // The name of the interface differs from node to node.
                _ => SubnetScope::Any,
            };
        }
        if let Some(name) = choice.requested_name() {
            return SubnetScope::Named(vec![name.clone()]);
        }
        match annotation.map(str::trim) {
            Some("auto") => SubnetScope::Any,
            None | Some("") if self.config.interface_by_subnet => SubnetScope::Any,
            _ => SubnetScope::Default,
        }
    }

    /// Only the subnets of the interfaces `names` count; without names, all.
    fn choice_by_subnet(&self, vips: &[Vip], names: &[String]) -> InterfaceChoice {
        let subnet = vips.iter().find_map(|vip| self.smallest_subnet(*vip, names));
        subnet.map_or(InterfaceChoice::Default, InterfaceChoice::Subnet)
    }

    fn choice_by_annotation(&self, annotation: Option<&str>, vips: &[Vip]) -> InterfaceChoice {
        match annotation.map(str::trim) {
            Some("auto") => self.choice_by_subnet(vips, &[]),
            None | Some("") if self.config.interface_by_subnet => self.choice_by_subnet(vips, &[]),
            None | Some("") => InterfaceChoice::Default,
            Some(name) => self.choice_for_name(InterfaceName(name.to_owned())),
        }
    }

    fn choice_for_name(&self, interface: InterfaceName) -> InterfaceChoice {
        let is_default = self.config.services_interface.as_ref() == Some(&interface);
        if is_default { InterfaceChoice::Default } else { InterfaceChoice::Named(interface) }
    }

    /// Returns `true` if `ip` is in a subnet of this node.
    pub fn is_on_link(&self, ip: IpAddr) -> bool {
        self.subnets.keys().any(|subnet| subnet.contains(&ip))
    }

    /// Returns the interface on which `vip` is a neighbor.
    pub fn interface_of_subnet(&self, vip: Vip) -> Option<&'a Interface> {
        self.state.network.interface(self.name_with_subnet(self.smallest_subnet(vip, &[])?, &[])?)
    }

    /// Returns the smallest subnet that contains `vip`, on one of the interfaces `names`; without names, on any.
    fn smallest_subnet(&self, vip: Vip, names: &[String]) -> Option<IpNet> {
        let containing = self.subnets.keys().copied().filter(|subnet| {
            subnet.contains(&vip.ip()) && self.name_with_subnet(*subnet, names).is_some()
        });
        containing.max_by_key(IpNet::prefix_len)
    }

    /// Returns the first of the interfaces `names` that has `subnet`; without names, of all.
    fn name_with_subnet(&self, subnet: IpNet, names: &[String]) -> Option<&'a InterfaceName> {
        let interfaces = self.subnets.get(&subnet)?;
        if names.is_empty() {
            return interfaces.first().copied();
        }
        names.iter().find_map(|name| interfaces.iter().copied().find(|own| own.0 == *name))
    }

    /// Returns the interface of this node for a selection.
    ///
    /// # Errors
    /// Why nothing can be announced there.
    pub fn interface(&self, choice: &InterfaceChoice) -> Result<&'a Interface, NodeError> {
        let (name, missing): (_, fn(String) -> NodeError) = match choice {
            InterfaceChoice::Default if !self.config.arp => return self.election_interface(),
            InterfaceChoice::Default => {
                let name = self
                    .config
                    .services_interface
                    .as_ref()
                    .or(self.state.network.default_interface());
                (name.ok_or(NodeError::NoDefaultRoute)?, NodeError::InterfaceMissing)
            }
            InterfaceChoice::InSubnet(inner, ..) => return self.interface(inner),
            InterfaceChoice::Pool(pool, inner) => return self.interface_in_pool(pool, inner),
            InterfaceChoice::Named(name) => (name, NodeError::RequestedInterfaceMissing),
            InterfaceChoice::Subnet(subnet) => {
                let interface = self.name_with_subnet(*subnet, &[]);
                (interface.ok_or(NodeError::NoDefaultRoute)?, NodeError::InterfaceMissing)
            }
        };
        self.usable_interface(name, missing)
    }

    fn interface_in_pool(
        &self,
        pool: &Arc<AnnouncedPool>,
        inner: &InterfaceChoice,
    ) -> Result<&'a Interface, NodeError> {
        if Announcement::resolve(self.config, Some(pool), false).pool_with_interface().is_none() {
            return self.interface(inner);
        }
        if is_by_subnet(pool) {
            // The interface for Services must not stand in: it is on another network.
            return match inner {
                InterfaceChoice::Subnet(subnet) if self.subnets.contains_key(subnet) => {
                    self.interface(inner)
                }
                _ => Err(pool_interface_missing(pool)),
            };
        }
        if let Some(names) = preferred_by_subnet(pool)
            && let InterfaceChoice::Subnet(subnet) = inner
            && let Some(name) = self.name_with_subnet(*subnet, names)
        {
            return self.usable_interface(name, NodeError::InterfaceMissing);
        }
        let parent = self.pool_parent(pool)?;
        let Some(id) = pool.announcement.vlan else { return Ok(parent) };
        let vlan = self.state.network.interface(&vlan_interface_name(&parent.name, id));
        vlan.ok_or_else(|| pool_interface_missing(pool))
    }

    /// Returns the interface of `pool`; if it has a VLAN, the one below that.
    ///
    /// # Errors
    /// This node has no such Ethernet interface.
    pub fn pool_parent(&self, pool: &AnnouncedPool) -> Result<&'a Interface, NodeError> {
        let name = match &pool.announcement.interface {
            None => return self.interface(&InterfaceChoice::Default),
            Some(PoolInterface::PreferSubnet(names)) if names.is_empty() => {
                return self.interface(&InterfaceChoice::Default);
            }
            Some(PoolInterface::Auto) => self.name_by_subnet_of(pool).cloned(),
            // Also one that is down: the next in the list may be on another network on this node.
            Some(PoolInterface::FirstOf(names) | PoolInterface::PreferSubnet(names)) => {
                let mut names = names.iter().cloned().map(InterfaceName);
                names.find(|name| self.state.network.interface(name).is_some())
            }
        };
        let name = name.ok_or_else(|| pool_interface_missing(pool))?;
        self.usable_interface(&name, NodeError::InterfaceMissing)
    }

    /// Returns the interface with the smallest subnet that has addresses of `pool`.
    fn name_by_subnet_of(&self, pool: &AnnouncedPool) -> Option<&'a InterfaceName> {
        let has_addresses =
            |subnet: &&IpNet| pool.prefixes.iter().any(|prefix| subnet.contains(&prefix.addr()));
        let subnet =
            self.subnets.keys().filter(has_addresses).max_by_key(|subnet| subnet.prefix_len())?;
        self.name_with_subnet(*subnet, &[])
    }

    /// Returns whether a problem with the interface of `choice` concerns this node. A pool need not be on all nodes.
    pub fn is_expected_here(&self, choice: &InterfaceChoice) -> bool {
        let Some(pool) = choice.pool() else { return true };
        if is_by_subnet(pool) && self.interface(choice).is_err() {
            return false;
        }
        selects_this_node(&pool.announcement.nodes, self.state, self.config) == Some(true)
    }

    /// Returns the interface of a Service that has no address yet, and so no subnet to choose one by.
    ///
    /// # Errors
    /// This node has no such Ethernet interface.
    pub fn interface_without_address(
        &self,
        requested: Option<&str>,
    ) -> Result<&'a Interface, NodeError> {
        match requested.map(str::trim) {
            None | Some("" | "auto") => self.interface(&InterfaceChoice::Default),
            Some(name) => self.interface(&InterfaceChoice::Named(InterfaceName(name.to_owned()))),
        }
    }

    /// Returns the interface for the election of VIPs that are reached by routes: the one for Services, or a working
    /// uplink if the former is not an Ethernet interface (such as `lo`).
    ///
    /// # Errors
    /// There is no such interface.
    pub fn election_interface(&self) -> Result<&'a Interface, NodeError> {
        let name = self.config.services_interface.as_ref();
        let interfaces = name.into_iter().chain(self.state.network.uplink());
        let mut interfaces = interfaces.filter_map(|name| self.state.network.interface(name));
        let ethernet = interfaces.find(|interface| interface.mac.is_some());
        ethernet.ok_or_else(|| NodeError::NoElectionInterface(name.map(ToString::to_string)))
    }

    /// Returns the interface for the control-plane address: `named`, or that of the default route.
    ///
    /// # Errors
    /// Why nothing can be announced there.
    pub fn control_plane_interface(
        &self,
        named: Option<&'a InterfaceName>,
    ) -> Result<&'a Interface, NodeError> {
        let name =
            named.or(self.state.network.default_interface()).ok_or(NodeError::NoDefaultRoute)?;
        self.usable_interface(name, NodeError::InterfaceMissing)
    }

    fn usable_interface(
        &self,
        name: &InterfaceName,
        missing: fn(String) -> NodeError,
    ) -> Result<&'a Interface, NodeError> {
        let InterfaceName(text) = name;
        let interface = self.state.network.interface(name).ok_or_else(|| missing(text.clone()))?;
        if interface.mac.is_none() {
            return Err(NodeError::InterfaceWithoutMac(text.clone()));
        }
        Ok(interface)
    }
}

/// Returns whether `pool` has `interface: auto`.
pub const fn is_by_subnet(pool: &AnnouncedPool) -> bool {
    matches!(pool.announcement.interface, Some(PoolInterface::Auto))
}

/// Returns the names after `prefer-subnet`, if `pool` has that.
fn preferred_by_subnet(pool: &AnnouncedPool) -> Option<&[String]> {
    match &pool.announcement.interface {
        Some(PoolInterface::PreferSubnet(names)) => Some(names),
        _ => None,
    }
}

fn pool_interface_missing(pool: &AnnouncedPool) -> NodeError {
    NodeError::PoolInterfaceMissing { pool: pool.name.clone(), interface: describe_interface(pool) }
}

/// Returns the interface of `pool` as a part of a sentence.
pub fn describe_interface(pool: &AnnouncedPool) -> String {
    let parent = match &pool.announcement.interface {
        None => "the interface for Services".to_owned(),
        Some(PoolInterface::Auto) => "an interface in the subnet of the address".to_owned(),
        Some(PoolInterface::PreferSubnet(names)) if names.is_empty() => {
            "an interface in the subnet of the address or the interface for Services".to_owned()
        }
        Some(PoolInterface::FirstOf(names) | PoolInterface::PreferSubnet(names)) => {
            format!("the interface {}", names.join(" or "))
        }
    };
    match pool.announcement.vlan {
        Some(id) => format!("VLAN {id} on {parent}"),
        None => parent,
    }
}
