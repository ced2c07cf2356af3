//! Monitors interfaces, addresses, default routes and on-link routes (rtnetlink(7)). One monitor serves the whole process: it sends every
//! change in order to the VIP manager, and publishes the resulting picture for everybody else.
//!
//! ```text
//!  subscribe -> dump interfaces, addresses, routes -> LinksListed -> follow changes
//!      ^                                                                     |
//!      +---- overrun, or the socket failed: send events for what was missed -+
//! ```
//!
//! The subscription comes before the dump, so no change is missed between them. After an overrun the socket is
//! reopened: what is still queued in the old one is older than what was lost, and must not be taken for new.

use crate::net::addresses::AddressMark;
use crate::net::rtnetlink::{
    DefaultRoute, KernelAddress, NetlinkEvent, NextHop, OnLinkRoute, decode_message, group_mask,
};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use announcer_core::model::links::{InterfaceKind, KernelInterface, Links, carrier_recovery_time};
use announcer_core::model::on_link::OnLinkRoutes;
use announcer_core::vip::address_order::{AddressKind, ListedAddress};
use announcer_core::wire::netlink::{
    NLM_F_DUMP, NLM_F_REQUEST, NLMSG_DONE, NLMSG_ERROR, RawMessage, RawMessages, encode_message,
    errno,
};
use futures::FutureExt;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::RcvBufForce;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use rtnetlink::packet_core::{NLM_F_DUMP_INTR, NLMSG_OVERRUN};
use rtnetlink::sys::protocols::NETLINK_ROUTE;
use rtnetlink::sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};
use shared::clock;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tokio::time::Instant;
use types::address::Family;

/// Pause before a failed socket is reopened.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// Time after which changed routes are read once more. The kernel reports that an address is gone before it
/// removes the routes that depend on it, and says nothing of these.
const ROUTE_REREAD_DELAY: Duration = Duration::from_secs(1);
/// Shortest time between two pictures that differ in VIPs only, for each address in them. The next change copies
/// the picture, and its readers compare it.
const PUBLISH_INTERVAL_PER_ADDRESS: Duration = Duration::from_micros(50);

/// Metrics of the link monitor.
#[derive(Debug, Clone)]
pub struct LinkMonitorMetrics {
    overruns: Counter,
}

impl LinkMonitorMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self { overruns: Counter::default() };
        registry.register(
            "link_monitor_overruns",
            "Times that the netlink socket of the link monitor overran, and everything was listed again",
            metrics.overruns.clone(),
        );
        metrics
    }

    /// Returns the number of overruns.
    #[must_use]
    pub fn overruns(&self) -> u64 {
        self.overruns.get()
    }
}

/// The receiver of the events was dropped.
struct ReceiverDropped;

/// Why monitoring stopped.
enum MonitorExit {
    Failed(LinkMonitorError),
    ReceiverDropped,
}

impl From<LinkMonitorError> for MonitorExit {
    fn from(error: LinkMonitorError) -> Self {
        Self::Failed(error)
    }
}

impl From<ReceiverDropped> for MonitorExit {
    fn from(_: ReceiverDropped) -> Self {
        Self::ReceiverDropped
    }
}

/// Sends an event for every interface, every address and the default interface of this network namespace, then
/// [`NetworkEvent::InterfacesSynced`] once, then an event for every change, until the receiver is dropped. Addresses with `mark`
/// are ours.
///
/// Waits while the queue is full. If the kernel's own queue overruns meanwhile, everything is listed again. Readers of
/// `network_tx` are never waited for: they get the latest picture after each burst of changes.
pub async fn run_link_monitor(
    mark: AddressMark,
    events: Sender<NetworkEvent>,
    network_tx: watch::Sender<Arc<HostNetwork>>,
    metrics: LinkMonitorMetrics,
) {
    let mut monitor = LinkMonitor {
        kernel_state: KernelState::new(mark),
        events,
        network: Arc::default(),
        network_tx,
        has_urgent_change: false,
        next_publish_at: Instant::now(),
    };
    loop {
        match monitor.run_until_error().await {
            MonitorExit::ReceiverDropped => return,
            MonitorExit::Failed(LinkMonitorError::Overrun) => {
                metrics.overruns.inc();
                tracing::warn!(error = %LinkMonitorError::Overrun, "link monitor failed, restarting it");
            }
            MonitorExit::Failed(error) => {
                let cause = std::error::Error::source(&error).map(ToString::to_string);
                tracing::warn!(%error, cause, "link monitor failed, restarting it");
                tokio::time::sleep(REOPEN_DELAY).await;
            }
        }
    }
}

/// Returns the IPv4 addresses of all interfaces in the order of the kernel, which events do not
/// tell. Addresses with `mark` are ours.
pub(crate) async fn list_ipv4_addresses(
    mark: AddressMark,
) -> Result<Vec<ListedAddress>, LinkMonitorError> {
    let header = [u8::try_from(libc::AF_INET).unwrap_or_default(), 0, 0, 0, 0, 0, 0, 0];
    let dumped = DumpSocket::open_socket()?.dump(libc::RTM_GETADDR, "addresses", &header).await?;
    let mut listed = Vec::new();
    for kernel_event in dumped {
        let NetlinkEvent::AddressUpdated(address) = kernel_event else { continue };
        let IpAddr::V4(ip) = address.ip else { continue };
        let kind = if owner(&address, mark) == AddressOwner::ThisProgram {
            AddressKind::OurVip
        } else if address.temporary {
            AddressKind::OtherVip
        } else {
            AddressKind::Host
        };
        let KernelAddress { index, length: prefix_len, scope, secondary, .. } = address;
        listed.push(ListedAddress { index, ip, prefix_len, scope, is_secondary: secondary, kind });
    }
    Ok(listed)
}

/// Returns the addresses that any instance has installed on this host; none if they cannot be read.
pub(crate) async fn list_vips() -> BTreeSet<IpAddr> {
    let mut vips = BTreeSet::new();
    let Ok(mut socket) = DumpSocket::open_socket() else { return vips };
    for kernel_event in
        socket.dump(libc::RTM_GETADDR, "addresses", &[0; 8]).await.unwrap_or_default()
    {
        // VIPs are deprecated host prefixes.
        if let NetlinkEvent::AddressUpdated(KernelAddress { ip, length, temporary: true, .. }) =
            kernel_event
            && (ip.is_ipv4() || length == 128)
        {
            vips.insert(ip);
        }
    }
    vips
}

fn owner(address: &KernelAddress, mark: AddressMark) -> AddressOwner {
    // The original kube-vip uses the same mark, and its addresses have no lifetime.
    let is_marked = address.protocol == Some(mark.0) || address.metric == Some(mark.metric());
    if is_marked && !address.permanent {
        AddressOwner::ThisProgram
    } else {
        AddressOwner::OtherProgram
    }
}

struct LinkMonitor {
    kernel_state: KernelState,
    events: Sender<NetworkEvent>,
    /// What all events so far add up to.
    network: Arc<HostNetwork>,
    network_tx: watch::Sender<Arc<HostNetwork>>,
    /// Whether more than VIPs has changed since it was published.
    has_urgent_change: bool,
    /// Earliest time at which it is published otherwise.
    next_publish_at: Instant,
}

impl LinkMonitor {
    /// Lists everything and follows changes until something fails.
    async fn run_until_error(&mut self) -> MonitorExit {
        match self.list_and_follow().await {
            Ok(infallible) => match infallible {},
            Err(stopped) => stopped,
        }
    }

    async fn list_and_follow(&mut self) -> Result<std::convert::Infallible, MonitorExit> {
        let mut subscription = NetlinkSubscription::subscribe()?;
        let mut dump_socket = DumpSocket::open_socket()?;
        let state = dump_socket.dump_interfaces_and_addresses().await?;
        let new_events = self.kernel_state.replace(state);
        self.send_events(new_events).await?;
        self.send_routes(&mut dump_socket).await?;
        self.send_links_and_uplink().await?;
        if !self.network.is_synced() {
            self.send_events([NetworkEvent::InterfacesSynced]).await?;
        }
        let mut routes_stale = false;
        let mut reread_at = None;
        loop {
            // The routes are read again only after the burst of changes that affected them.
            let queued = subscription.next().now_or_never();
            let kernel_events = match queued {
                Some(kernel_events) => kernel_events?,
                None if routes_stale => {
                    routes_stale = false;
                    self.send_routes(&mut dump_socket).await?;
                    reread_at = Some(Instant::now() + ROUTE_REREAD_DELAY);
                    continue;
                }
                None => {
                    let new_events = self.kernel_state.release_carriers(Instant::now());
                    self.send_events(new_events).await?;
                    self.send_links_and_uplink().await?;
                    let release_at = self.kernel_state.held_carriers.values().min().copied();
                    let publish_at = self.publish();
                    tokio::select! {
                        () = clock::sleep_until(release_at) => continue,
                        () = clock::sleep_until(publish_at) => continue,
                        kernel_events = subscription.next() => kernel_events?,
                        () = clock::sleep_until(reread_at) => {
                            reread_at = None;
                            self.send_routes(&mut dump_socket).await?;
                            continue;
                        }
                        () = self.events.closed() => return Err(MonitorExit::ReceiverDropped),
                    }
                }
            };
            for mut kernel_event in kernel_events {
                routes_stale |= self.kernel_state.may_affect_default_routes(&kernel_event)
                    || self.kernel_state.may_affect_on_link_routes(&kernel_event);
                self.kernel_state.hold_carrier(&mut kernel_event, Instant::now());
                let new_events = self.kernel_state.apply(kernel_event);
                self.send_events(new_events).await?;
            }
            // The name of the default interface may have been unknown when its route was read.
            if !routes_stale {
                let new_events = self.kernel_state.default_interface_event();
                self.send_events(new_events).await?;
                let new_events = self.kernel_state.gateway_event();
                self.send_events(new_events).await?;
            }
        }
    }

    async fn send_routes(&mut self, dump_socket: &mut DumpSocket) -> Result<(), MonitorExit> {
        let (defaults, on_link) = dump_socket.dump_routes().await?;
        self.kernel_state.set_default_routes(defaults);
        self.kernel_state.on_link_routes = on_link;
        let new_events = self.kernel_state.route_events();
        self.send_events(new_events).await?;
        let new_events = self.kernel_state.default_interface_event();
        self.send_events(new_events).await?;
        let new_events = self.kernel_state.gateway_event();
        Ok(self.send_events(new_events).await?)
    }

    /// Sends what follows from all interfaces together, once for a burst of changes.
    async fn send_links_and_uplink(&mut self) -> Result<(), ReceiverDropped> {
        let mut events = Vec::new();
        if *self.network.links() != self.kernel_state.tables.links {
            events.push(NetworkEvent::LinksChanged(self.kernel_state.tables.links.clone()));
        }
        events.extend(self.kernel_state.uplink_event());
        self.send_events(events).await
    }

    /// Publishes the picture if it has changed. Returns when to call again, if that has to wait.
    fn publish(&mut self) -> Option<Instant> {
        let now = Instant::now();
        if Arc::ptr_eq(&self.network, &self.network_tx.borrow()) {
            return None;
        }
        if !std::mem::take(&mut self.has_urgent_change) && now < self.next_publish_at {
            return Some(self.next_publish_at);
        }
        let count = u32::try_from(self.network.addresses().len()).unwrap_or(u32::MAX);
        self.next_publish_at = now + PUBLISH_INTERVAL_PER_ADDRESS * count;
        self.network_tx.send_if_modified(|published| {
            std::mem::replace(published, Arc::clone(&self.network)) != self.network
        });
        None
    }

    async fn send_events(
        &mut self,
        events: impl IntoIterator<Item = NetworkEvent>,
    ) -> Result<(), ReceiverDropped> {
        for event in events {
            self.has_urgent_change |= !matches!(
                &event,
                NetworkEvent::AddressUpdated(address) | NetworkEvent::AddressRemoved(address)
                    if address.may_be_vip()
            );
            Arc::make_mut(&mut self.network).apply(event.clone());
            self.events.send(event).await.map_err(|_| ReceiverDropped)?;
        }
        Ok(())
    }
}

/// Copy of the kernel's interfaces and addresses, and the events for its changes.
///
/// The kernel identifies interfaces by index, events by name. An address whose interface is not known yet is kept and
/// reported as soon as the interface is; an interface that is renamed is reported as removed, with its addresses, and
/// as added again.
///
/// A bridge has a carrier as long as any port has, and the port of a pod always has. What matters is whether the bridge
/// reaches the segment: if it has uplinks, which are all ports except those to pods and virtual machines, their carrier
/// counts.
#[derive(Debug)]
pub(crate) struct KernelState {
    mark: AddressMark,
    tables: KernelTables,
    /// Bridges that were reported without carrier because their uplinks have none.
    reported_down: BTreeSet<u32>,
    /// Interfaces that count as having carrier while their bond changes its cable, and until when.
    held_carriers: BTreeMap<u32, Instant>,
    /// VIPs that have a copy while they are added again, with whether they are removed just now.
    /// They are not reported as removed, so nothing announces them again or withdraws them.
    copied: BTreeMap<(u32, IpAddr, u8), bool>,
    /// The default routes, the preferred one first; empty until they are read.
    default_routes: Vec<DefaultRoute>,
    on_link_routes: BTreeSet<OnLinkRoute>,
    reported_on_link_routes: OnLinkRoutes,
    reported_default_families: BTreeSet<Family>,
    reported_uplink: Option<InterfaceName>,
    reported_default: Option<Option<InterfaceName>>,
    reported_gateways: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
}

/// All interfaces and addresses at one time.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct KernelTables {
    links: Links,
    addresses: BTreeMap<(u32, IpAddr, u8), KernelAddress>,
}

impl KernelTables {
    /// Adds an entry of a dump; routes are ignored.
    fn insert(&mut self, kernel_event: NetlinkEvent) {
        match kernel_event {
            NetlinkEvent::InterfaceUpdated(link) => {
                self.links.insert(link.interface.index, link);
            }
            NetlinkEvent::AddressUpdated(address) => {
                // A copy stands for its VIP, which may be missing at this moment.
                self.addresses.insert(address.key(), address);
            }
            _ => {}
        }
    }
}

impl KernelState {
    /// Creates an empty copy; addresses with `mark` are ours.
    fn new(mark: AddressMark) -> Self {
        Self {
            mark,
            tables: KernelTables::default(),
            reported_down: BTreeSet::new(),
            held_carriers: BTreeMap::new(),
            copied: BTreeMap::new(),
            default_routes: Vec::new(),
            on_link_routes: BTreeSet::new(),
            reported_on_link_routes: OnLinkRoutes::new(),
            reported_default_families: BTreeSet::new(),
            reported_uplink: None,
            reported_default: None,
            reported_gateways: BTreeMap::new(),
        }
    }

    /// Applies a change that the kernel reported. Returns the events for it; none if it was known.
    fn apply(&mut self, kernel_event: NetlinkEvent) -> Vec<NetworkEvent> {
        match kernel_event {
            NetlinkEvent::InterfaceUpdated(link) => self.handle_interface_updated(link),
            NetlinkEvent::InterfaceRemoved(index) => self.handle_interface_removed(index),
            NetlinkEvent::BridgePortUpdated(index, port) => {
                if let Some(link) = self.tables.links.get_mut(&index) {
                    link.port = port;
                }
                Vec::new()
            }
            NetlinkEvent::AddressUpdated(address) if address.copy => {
                self.copied.insert(address.key(), false);
                Vec::new()
            }
            NetlinkEvent::AddressRemoved(address) if address.copy => {
                if self.copied.remove(&address.key()) == Some(true) {
                    return self.handle_address_removed(address);
                }
                Vec::new()
            }
            NetlinkEvent::AddressUpdated(address) => {
                if let Some(is_removed) = self.copied.get_mut(&address.key()) {
                    *is_removed = false;
                }
                self.handle_address_updated(address)
            }
            NetlinkEvent::AddressRemoved(address) => {
                if let Some(is_removed) = self.copied.get_mut(&address.key()) {
                    *is_removed = true;
                    return Vec::new();
                }
                self.handle_address_removed(address)
            }
            NetlinkEvent::DefaultRouteAdded(_)
            | NetlinkEvent::DefaultRouteRemoved
            | NetlinkEvent::OnLinkRouteAdded(_)
            | NetlinkEvent::OnLinkRouteRemoved(_)
            | NetlinkEvent::Other => Vec::new(),
        }
    }

    /// Takes the loss of carrier out of `kernel_event` if a bond may repair it. A bond that has to try its other cable first, by
    /// ARP or LACP, is without carrier meanwhile, and so are the interfaces above it.
    fn hold_carrier(&mut self, kernel_event: &mut NetlinkEvent, now: Instant) {
        let NetlinkEvent::InterfaceUpdated(link) = kernel_event else { return };
        let index = link.interface.index;
        let had_carrier =
            self.tables.links.get(&index).is_some_and(|known| known.interface.carrier);
        let is_lost = had_carrier && link.is_up && !link.interface.carrier;
        if is_lost && let Some(time) = carrier_recovery_time(&self.tables.links, index) {
            self.held_carriers.entry(index).or_insert(now + time);
            link.interface.carrier = true;
        } else {
            self.held_carriers.remove(&index);
        }
    }

    /// Returns the events for held carriers whose time is over, or whose bond has lost its last cable.
    fn release_carriers(&mut self, now: Instant) -> Vec<NetworkEvent> {
        let mut events = Vec::new();
        for (index, until) in std::mem::take(&mut self.held_carriers) {
            if now < until && carrier_recovery_time(&self.tables.links, index).is_some() {
                self.held_carriers.insert(index, until);
            } else if let Some(mut link) = self.tables.links.get(&index).cloned() {
                link.interface.carrier = false;
                events.extend(self.handle_interface_updated(link));
            }
        }
        events
    }

    /// Replaces everything by a new dump. Returns the events for the differences, removals first, so that a name that
    /// moved to another interface is never reported twice.
    fn replace(&mut self, listed: KernelTables) -> Vec<NetworkEvent> {
        self.held_carriers.clear();
        self.copied.clear();
        let known = self.tables.links.values().map(|known| &known.interface);
        let renamed_or_gone = |link: &&Interface| {
            listed.links.get(&link.index).is_none_or(|new| new.interface.name != link.name)
        };
        let gone: Vec<u32> = known.filter(renamed_or_gone).map(|link| link.index).collect();
        let mut events: Vec<NetworkEvent> =
            gone.into_iter().flat_map(|index| self.handle_interface_removed(index)).collect();
        let known = self.tables.addresses.iter();
        let stale = known.filter(|(key, _)| !listed.addresses.contains_key(key));
        let stale: Vec<_> = stale.map(|(_, address)| *address).collect();
        events.extend(stale.into_iter().flat_map(|address| self.handle_address_removed(address)));
        // Ports first, because the carrier of a bridge depends on them.
        let (bridges, others): (Vec<_>, Vec<_>) =
            listed.links.into_values().partition(|link| link.kind == InterfaceKind::Bridge);
        for link in others.into_iter().chain(bridges) {
            events.extend(self.handle_interface_updated(link));
        }
        for address in listed.addresses.into_values() {
            events.extend(self.handle_address_updated(address));
        }
        events
    }

    /// Replaces the default routes.
    fn set_default_routes(&mut self, mut routes: Vec<DefaultRoute>) {
        routes.sort_by_key(DefaultRoute::rank);
        self.default_routes = routes;
    }

    fn next_hops(&self) -> impl Iterator<Item = &NextHop> {
        self.default_routes.iter().flat_map(|route| &route.next_hops)
    }

    /// Returns an event if the uplink differs from the one reported last. It is the first with carrier among the best next hops
    /// that the kernel uses; a worse route gets no traffic, and may belong to a management network.
    fn uplink_event(&mut self) -> Option<NetworkEvent> {
        let mut candidates: Vec<((bool, u32), Interface)> = Vec::new();
        for route in &self.default_routes {
            let used = route.next_hops.iter().filter(|hop| !hop.is_dead);
            let links = used.filter_map(|hop| self.tables.links.get(&hop.index));
            candidates.extend(links.map(|link| (route.rank(), self.last_reported(link))));
        }
        let (_, uplink) =
            candidates.into_iter().min_by_key(|(rank, link)| (*rank, !link.carrier))?;
        if self.reported_uplink.as_ref() == Some(&uplink.name) {
            return None;
        }
        self.reported_uplink = Some(uplink.name.clone());
        Some(NetworkEvent::UplinkChanged(uplink.name))
    }

    /// Returns an event if the gateways differ from those reported last.
    fn gateway_event(&mut self) -> Option<NetworkEvent> {
        let mut gateways: BTreeMap<InterfaceName, BTreeSet<IpAddr>> = BTreeMap::new();
        for hop in self.next_hops() {
            if let (Some(name), Some(gateway)) = (self.interface_name(hop.index), hop.gateway) {
                gateways.entry(name).or_default().insert(gateway);
            }
        }
        if self.reported_gateways == gateways {
            return None;
        }
        self.reported_gateways = gateways.clone();
        Some(NetworkEvent::GatewaysChanged(gateways))
    }

    /// Returns an event if the default interface differs from the one reported last.
    fn default_interface_event(&mut self) -> Option<NetworkEvent> {
        let name = self.next_hops().next().and_then(|hop| self.interface_name(hop.index));
        if self.reported_default.as_ref() == Some(&name) {
            return None;
        }
        self.reported_default = Some(name.clone());
        Some(NetworkEvent::DefaultInterfaceChanged(name))
    }

    /// Returns whether `kernel_event` may have changed the default routes. The kernel removes IPv4 routes silently when their
    /// interface goes down or loses the address that they depend on, so a change to the interface of a next hop counts too.
    fn may_affect_default_routes(&self, kernel_event: &NetlinkEvent) -> bool {
        let has_next_hop = |index: u32| self.next_hops().any(|hop| hop.index == index);
        match kernel_event {
            NetlinkEvent::DefaultRouteAdded(_) | NetlinkEvent::DefaultRouteRemoved => true,
            NetlinkEvent::InterfaceUpdated(link) => {
                let index = link.interface.index;
                has_next_hop(index)
                    && (self.tables.links.get(&index) != Some(link)
                        || self.held_carriers.contains_key(&index))
            }
            NetlinkEvent::InterfaceRemoved(index) => has_next_hop(*index),
            NetlinkEvent::AddressRemoved(address) => {
                has_next_hop(address.index) && address.protocol != Some(self.mark.0)
            }
            NetlinkEvent::AddressUpdated(_)
            | NetlinkEvent::BridgePortUpdated(..)
            | NetlinkEvent::OnLinkRouteAdded(_)
            | NetlinkEvent::OnLinkRouteRemoved(_)
            | NetlinkEvent::Other => false,
        }
    }

    /// Returns the same for the on-link routes. Another route to the same prefix may outlast one
    /// that is removed, so they are read again, too.
    fn may_affect_on_link_routes(&self, kernel_event: &NetlinkEvent) -> bool {
        let has_route = |index: u32| self.on_link_routes.iter().any(|route| route.index == index);
        match kernel_event {
            // Network managers replace the route at each router advertisement.
            NetlinkEvent::OnLinkRouteAdded(route) => {
                self.ethernet_name(route.index).is_some() && !self.on_link_routes.contains(route)
            }
            NetlinkEvent::OnLinkRouteRemoved(route) => {
                self.ethernet_name(route.index).is_some() && self.on_link_routes.contains(route)
            }
            NetlinkEvent::InterfaceUpdated(link) => {
                let index = link.interface.index;
                has_route(index) && self.tables.links.get(&index) != Some(link)
            }
            NetlinkEvent::InterfaceRemoved(index) => has_route(*index),
            NetlinkEvent::AddressRemoved(address) => {
                has_route(address.index) && owner(address, self.mark) != AddressOwner::ThisProgram
            }
            _ => false,
        }
    }

    /// Returns events for the on-link routes and for the families with a default route, as far as
    /// they differ from those reported last.
    fn route_events(&mut self) -> Vec<NetworkEvent> {
        let mut events = Vec::new();
        let mut routes = OnLinkRoutes::new();
        for route in &self.on_link_routes {
            if let Some(name) = self.ethernet_name(route.index) {
                routes.insert((name.clone(), route.prefix));
            }
        }
        if routes != self.reported_on_link_routes {
            self.reported_on_link_routes.clone_from(&routes);
            events.push(NetworkEvent::OnLinkRoutesChanged(routes));
        }
        let families: BTreeSet<Family> =
            self.default_routes.iter().map(|route| route.family).collect();
        if families != self.reported_default_families {
            self.reported_default_families.clone_from(&families);
            events.push(NetworkEvent::DefaultRoutesChanged(families));
        }
        events
    }

    /// Returns the name of an Ethernet interface. On a tunnel, routes to remote networks have no
    /// gateway either.
    fn ethernet_name(&self, index: u32) -> Option<&InterfaceName> {
        let interface = &self.tables.links.get(&index)?.interface;
        interface.mac.map(|_| &interface.name)
    }

    fn handle_interface_updated(&mut self, link: KernelInterface) -> Vec<NetworkEvent> {
        let index = link.interface.index;
        let known = self.tables.links.get(&index);
        if known == Some(&link) {
            return Vec::new();
        }
        let same_name = known.is_some_and(|known| known.interface.name == link.interface.name);
        // Compare with what was reported: a port that only changed its master needs no event.
        let reported = known.map(|known| self.last_reported(known));
        let masters = [known.and_then(|known| known.master), link.master];
        let mut events = if same_name { Vec::new() } else { self.removal_events(index) };
        self.tables.links.insert(index, link);
        events.extend(self.interface_event(index, reported.filter(|_| same_name)));
        if !same_name {
            let kept = self.addresses_on(index);
            events.extend(kept.into_iter().map(NetworkEvent::AddressUpdated));
        }
        events.extend(self.bridge_events(masters));
        events
    }

    fn handle_interface_removed(&mut self, index: u32) -> Vec<NetworkEvent> {
        let mut events = self.removal_events(index);
        let gone = self.tables.links.remove(&index);
        self.tables.addresses.retain(|(on, ..), _| *on != index);
        self.reported_down.remove(&index);
        events.extend(self.bridge_events([gone.and_then(|gone| gone.master), None]));
        events
    }

    /// Returns an event for the interface `index` if it differs from `reported`.
    fn interface_event(&mut self, index: u32, reported: Option<Interface>) -> Option<NetworkEvent> {
        let known = self.tables.links.get(&index)?;
        let down = !self.has_uplink_carrier(known);
        if down {
            self.reported_down.insert(index)
        } else {
            self.reported_down.remove(&index)
        };
        let link = self.last_reported(self.tables.links.get(&index)?);
        (reported.as_ref() != Some(&link)).then_some(NetworkEvent::InterfaceUpdated(link))
    }

    /// Returns events for bridges whose carrier changed because of a port.
    fn bridge_events(&mut self, masters: [Option<u32>; 2]) -> Vec<NetworkEvent> {
        let mut events = Vec::new();
        for index in masters.into_iter().flatten() {
            let reported = self.tables.links.get(&index).map(|known| self.last_reported(known));
            events.extend(self.interface_event(index, reported));
        }
        events
    }

    /// Returns the interface as it was last reported.
    fn last_reported(&self, known: &KernelInterface) -> Interface {
        let down = self.reported_down.contains(&known.interface.index);
        Interface { carrier: known.interface.carrier && !down, ..known.interface.clone() }
    }

    /// Returns whether the interface reaches the segment: it is not a bridge, or a bridge without uplinks or with the
    /// carrier of one.
    fn has_uplink_carrier(&self, known: &KernelInterface) -> bool {
        let mut uplinks = self.tables.links.values().filter(|port| {
            port.master == Some(known.interface.index) && port.kind != InterfaceKind::Virtual
        });
        let any = uplinks.clone().any(|port| port.interface.carrier);
        known.kind != InterfaceKind::Bridge || any || uplinks.next().is_none()
    }

    fn interface_name(&self, index: u32) -> Option<InterfaceName> {
        self.tables.links.get(&index).map(|known| known.interface.name.clone())
    }

    /// Returns the events for an interface that was removed or renamed; none if it was not known.
    fn removal_events(&self, index: u32) -> Vec<NetworkEvent> {
        let link = self.interface_name(index).map(NetworkEvent::InterfaceRemoved);
        self.addresses_on(index).into_iter().map(NetworkEvent::AddressRemoved).chain(link).collect()
    }

    fn handle_address_updated(&mut self, address: KernelAddress) -> Vec<NetworkEvent> {
        let before = self.tables.addresses.insert(address.key(), address);
        if before == Some(address) {
            return Vec::new();
        }
        let known = before.and_then(|before| self.host_address(before));
        let current = self.host_address(address);
        if known == current {
            return Vec::new();
        }
        let owner_changed = |known: &HostAddress| {
            current.as_ref().map(|address| address.owner) != Some(known.owner)
        };
        let gone = known.filter(owner_changed).map(NetworkEvent::AddressRemoved);
        gone.into_iter().chain(current.map(NetworkEvent::AddressUpdated)).collect()
    }

    fn handle_address_removed(&mut self, address: KernelAddress) -> Vec<NetworkEvent> {
        let known = self.tables.addresses.remove(&address.key());
        let gone = known.and_then(|known| self.host_address(known));
        gone.map(NetworkEvent::AddressRemoved).into_iter().collect()
    }

    /// Returns all addresses on the interface `index`; none while its name is not known.
    fn addresses_on(&self, index: u32) -> Vec<HostAddress> {
        let first = (index, IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        let on_interface = self.tables.addresses.range(first..).map(|(_, address)| *address);
        let on_interface = on_interface.take_while(|address| address.index == index);
        on_interface.filter_map(|address| self.host_address(address)).collect()
    }

    fn host_address(&self, address: KernelAddress) -> Option<HostAddress> {
        let KernelAddress { index, ip, length, temporary: passing, .. } = address;
        let link = self.interface_name(index)?;
        let owner = owner(&address, self.mark);
        Some(HostAddress {
            interface: link,
            ip,
            prefix_len: length,
            owner,
            is_temporary: passing,
            is_permanent: address.permanent,
        })
    }
}

/// Why the link monitor has to restart.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LinkMonitorError {
    /// The receive buffer of the socket was too small for a burst of changes.
    #[error("netlink receive buffer overflowed, listing interfaces and addresses again")]
    Overrun,
    /// A socket could not be opened, or failed.
    #[error("cannot {what} the netlink socket for interfaces and addresses, reopening it")]
    Socket {
        /// The operation that failed.
        what: &'static str,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// The kernel rejected a dump request.
    #[error("the kernel refuses to list {what}; retrying")]
    DumpRejected {
        /// What was to be listed.
        what: &'static str,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// Every dump was interrupted by changes.
    #[error("{what} changed during each of {ATTEMPTS} listings; retrying")]
    DumpInterrupted {
        /// What was to be listed.
        what: &'static str,
    },
}

/// Attempts for a dump that is interrupted by changes.
const ATTEMPTS: usize = 20;

/// Size of the receive buffer; the kernel sends at most 32 KiB in a datagram.
const RECEIVE_BUFFER_LEN: usize = 64 * 1024;

/// Limit of the kernel's queue: it reports an address and a route for each VIP, and hundreds are added at a time.
const SUBSCRIPTION_BUFFER_LEN: usize = 1024 * 1024;

/// Receives changes of interfaces, addresses and routes.
pub(crate) struct NetlinkSubscription {
    socket: TokioSocket,
    buffer: Vec<u8>,
}

impl NetlinkSubscription {
    /// Opens the socket and joins the multicast groups. From then on no change is missed without an overrun.
    fn subscribe() -> Result<Self, LinkMonitorError> {
        let mut socket = open_socket()?;
        // Without CAP_NET_ADMIN the default stays, and a burst costs a new list.
        let _ = setsockopt(socket.socket_ref(), RcvBufForce, &SUBSCRIPTION_BUFFER_LEN);
        let groups = group_mask(&[
            libc::RTNLGRP_LINK,
            libc::RTNLGRP_IPV4_IFADDR,
            libc::RTNLGRP_IPV6_IFADDR,
            libc::RTNLGRP_IPV4_ROUTE,
            libc::RTNLGRP_IPV6_ROUTE,
        ]);
        let bound = socket.socket_mut().bind(&SocketAddr::new(0, groups));
        bound.map_err(|source| LinkMonitorError::Socket { what: "bind", source })?;
        Ok(Self { socket, buffer: Vec::with_capacity(RECEIVE_BUFFER_LEN) })
    }

    /// Waits for the next datagram and decodes it. Cancel safe.
    async fn next(&mut self) -> Result<Vec<NetlinkEvent>, LinkMonitorError> {
        receive_datagram(&self.socket, &mut self.buffer).await?;
        let mut kernel_events = Vec::new();
        for message in RawMessages::new(&self.buffer).flatten() {
            if message.message_type == NLMSG_OVERRUN {
                return Err(LinkMonitorError::Overrun);
            }
            match decode_message(&message) {
                Some(NetlinkEvent::Other) => {}
                Some(kernel_event) => kernel_events.push(kernel_event),
                None => tracing::warn!(
                    kind = message.message_type,
                    "ignoring truncated netlink message"
                ),
            }
        }
        Ok(kernel_events)
    }
}

/// Requests dumps.
pub(crate) struct DumpSocket {
    socket: TokioSocket,
    buffer: Vec<u8>,
    sequence: u32,
}

impl DumpSocket {
    /// Opens a socket for dump requests.
    fn open_socket() -> Result<Self, LinkMonitorError> {
        Ok(Self {
            socket: open_socket()?,
            buffer: Vec::with_capacity(RECEIVE_BUFFER_LEN),
            sequence: 0,
        })
    }

    /// Lists all interfaces and addresses.
    async fn dump_interfaces_and_addresses(&mut self) -> Result<KernelTables, LinkMonitorError> {
        let mut tables = KernelTables::default();
        // ifinfomsg and ifaddrmsg of zeros select all interfaces, and all addresses of every family.
        for (kind, what, header) in [
            (libc::RTM_GETLINK, "links", &[0; 16][..]),
            (libc::RTM_GETADDR, "addresses", &[0; 8][..]),
        ] {
            self.dump(kind, what, header)
                .await?
                .into_iter()
                .for_each(|kernel_event| tables.insert(kernel_event));
        }
        Ok(tables)
    }

    /// Lists the default routes and the on-link routes.
    async fn dump_routes(
        &mut self,
    ) -> Result<(Vec<DefaultRoute>, BTreeSet<OnLinkRoute>), LinkMonitorError> {
        let (mut defaults, mut on_link) = (Vec::new(), BTreeSet::new());
        for (family, number) in [(Family::V4, libc::AF_INET), (Family::V6, libc::AF_INET6)] {
            // rtmsg for all routes of one family; the table is checked in the responses.
            let number = u8::try_from(number).unwrap_or_default();
            let header = [number, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
            for kernel_event in self.dump(libc::RTM_GETROUTE, "routes", &header).await? {
                match kernel_event {
                    NetlinkEvent::DefaultRouteAdded(route) if route.family == family => {
                        defaults.push(route);
                    }
                    NetlinkEvent::OnLinkRouteAdded(route) => {
                        on_link.insert(route);
                    }
                    _ => {}
                }
            }
        }
        Ok((defaults, on_link))
    }

    async fn dump(
        &mut self,
        kind: u16,
        what: &'static str,
        header: &[u8],
    ) -> Result<Vec<NetlinkEvent>, LinkMonitorError> {
        for _ in 0..ATTEMPTS {
            if let Some(kernel_events) = self.try_dump(kind, what, header).await? {
                return Ok(kernel_events);
            }
        }
        Err(LinkMonitorError::DumpInterrupted { what })
    }

    /// Requests one dump; `None` if it was interrupted by a change and may be incomplete (`NLM_F_DUMP_INTR`).
    async fn try_dump(
        &mut self,
        kind: u16,
        what: &'static str,
        header: &[u8],
    ) -> Result<Option<Vec<NetlinkEvent>>, LinkMonitorError> {
        self.sequence = self.sequence.wrapping_add(1);
        let request = encode_message(kind, NLM_F_REQUEST | NLM_F_DUMP, self.sequence, header, &[]);
        let kernel = SocketAddr::new(0, 0);
        let sent = self.socket.send_to(&request, &kernel).await;
        sent.map_err(|source| LinkMonitorError::Socket { what: "write to", source })?;
        let mut kernel_events = Vec::new();
        let mut complete = true;
        loop {
            receive_datagram(&self.socket, &mut self.buffer).await?;
            for message in RawMessages::new(&self.buffer).flatten() {
                if message.sequence != self.sequence {
                    continue;
                }
                complete &= message.flags & NLM_F_DUMP_INTR == 0;
                if is_done(&message, what)? {
                    return Ok(complete.then_some(kernel_events));
                }
                kernel_events.extend(
                    decode_message(&message)
                        .filter(|kernel_event| *kernel_event != NetlinkEvent::Other),
                );
            }
        }
    }
}

/// Returns whether `message` is the last of a dump.
fn is_done(message: &RawMessage<'_>, what: &'static str) -> Result<bool, LinkMonitorError> {
    match message.message_type {
        NLMSG_DONE => Ok(true),
        NLMSG_ERROR => Err(LinkMonitorError::DumpRejected {
            what,
            source: io::Error::from_raw_os_error(errno(message.body).unwrap_or_default()),
        }),
        _ => Ok(false),
    }
}

fn open_socket() -> Result<TokioSocket, LinkMonitorError> {
    TokioSocket::new(NETLINK_ROUTE)
        .map_err(|source| LinkMonitorError::Socket { what: "open", source })
}

async fn receive_datagram(
    socket: &TokioSocket,
    buffer: &mut Vec<u8>,
) -> Result<(), LinkMonitorError> {
    buffer.clear();
    match socket.recv_from(buffer).await {
        Ok(sender) if sender.port_number() == 0 => Ok(()),
        // Any process may write to a netlink socket; only messages from the kernel are accepted.
        Ok(_) => {
            buffer.clear();
            Ok(())
        }
        Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => Err(LinkMonitorError::Overrun),
        Err(source) => Err(LinkMonitorError::Socket { what: "read", source }),
    }
}

#[cfg(test)]
mod tests;
