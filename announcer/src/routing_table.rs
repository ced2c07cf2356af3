//! Keeps routes to VIPs in a kernel routing table that routing daemons on this node read, over rtnetlink.
//!
//! ```text
//!   plan ----> wanted routes ----------------------+
//!   kernel --> our routes in the table ------------+--> remove unwanted routes, add missing ones
//!   kernel --> a route of ours was removed, or an interface changed: compare again
//! ```
//!
//! Our routes are all in the table that have our protocol number (`rtm_protocol`), whichever process added them. No
//! others are touched, except by `former_instance`. Correct routes are left as they are, so that daemons see only real changes.
//!
//! IPv6 routes have a lifetime and are renewed, so they go when no process follows this one. IPv4 has nothing like it:
//! routes outside the main table outlive their source address, and those that go with the last address of their
//! interface go without a message to daemons.

mod former_instance;
pub(crate) mod subnets;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::kept_routes::KeptRoutes;
use crate::net::addresses::rtnetlink_io_error;
use crate::net::rtnetlink::group_mask;
use announcer_core::model::config::{RouteType, RoutingTable};
use announcer_core::model::interface::InterfaceVip;
use announcer_core::model::vip_groups::RESTART_TIME;
use anyhow::Context as _;
use futures::future::ready;
use futures::{StreamExt, TryStreamExt, stream};
use ipnet::IpNet;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope,
    RouteType as KernelRouteType,
};
use rtnetlink::sys::protocols::NETLINK_ROUTE;
use rtnetlink::sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};
use rtnetlink::{Handle, RouteMessageBuilder};
use shared::signals;
use shared::tasks::AbortOnDrop;
use socket2::{SockFilter, SockRef};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use types::log_once::LogOnce;

/// Pause before a failed change is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often the table is compared even without a change.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// How often an IPv6 route is renewed within its lifetime.
const RENEWALS_PER_LIFETIME: u32 = 3;
/// How often routes to subnets are renewed.
const SUBNET_RENEW_INTERVAL: Duration = Duration::from_secs(20);
/// Timeout of a comparison, so that a lost response does not stop the loop.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
/// Wait after the last route was removed: daemons have to withdraw it, and routers to select another path.
const WITHDRAW_DELAY: Duration = Duration::from_secs(1);

/// The routes that are needed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WantedRoutes {
    /// Destinations, each with the kernel's interface index.
    pub prefixes: BTreeSet<(IpNet, u32)>,
    /// For those that lead to the subnet of a VIP, that VIP.
    pub sources: BTreeMap<(IpNet, u32), IpAddr>,
    /// Whether the set is complete. Until all lists have arrived it is not, and no route is removed.
    pub complete: bool,
}

/// Removes the routes that other nodes serve when it is stopped, and waits until routers have been told.
pub(crate) const TASK: &str = "routing table";

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    subnets::start(context, daemon);
    let Some(table) = context.config.planner.routing_table else { return };
    let wanted_rx = daemon.watch_plan_part(|plan, state| {
        let with_index = |route: &InterfaceVip| {
            Some((route.vip.ip().into(), state.common.network.interface(&route.interface)?.index))
        };
        let prefixes = plan.routing.table_routes.iter().filter_map(with_index).collect();
        Arc::new(WantedRoutes {
            prefixes,
            sources: BTreeMap::new(),
            complete: plan.routing.withdraw_stale_routes,
        })
    });
    let kept_routes = KeptRoutes::new(context, daemon);
    let stop_rx = daemon.stop_signal(TASK);
    // With a shorter lifetime, a busy node could lose routes while this process runs.
    let lifetime = context.config.graceful_restart_time.unwrap_or_default().max(RESTART_TIME);
    daemon.spawn_fallible(TASK, async move {
        let kept = move || kept_routes.in_kernel(table.route_type);
        run_route_sync(table, lifetime, wanted_rx.clone(), stop_rx, kept).await?;
        if !wanted_rx.borrow().prefixes.is_empty() {
            sleep(WITHDRAW_DELAY).await;
        }
        Ok(())
    });
}

/// Keeps routes to `wanted_rx` in `table` until shutdown is requested. Then it removes our routes, except those to the
/// prefixes that `kept` returns. IPv6 routes expire `lifetime` after their last renewal.
///
/// # Errors
/// The netlink socket cannot be opened, or fails.
pub async fn run_route_sync(
    table: RoutingTable,
    lifetime: Duration,
    wanted_rx: watch::Receiver<Arc<WantedRoutes>>,
    shutdown_rx: watch::Receiver<bool>,
    kept: impl Fn() -> BTreeSet<IpNet>,
) -> anyhow::Result<()> {
    sync_routes(table, None, lifetime, wanted_rx, shutdown_rx, kept).await
}

/// The same. With a `metric` the routes are on-link ones in a table that is shared, and only those with that metric are ours.
/// Each comparison replaces them, which renews their lifetime and their source.
async fn sync_routes(
    table: RoutingTable,
    metric: Option<u32>,
    lifetime: Duration,
    mut wanted_rx: watch::Receiver<Arc<WantedRoutes>>,
    mut shutdown_rx: watch::Receiver<bool>,
    kept: impl Fn() -> BTreeSet<IpNet>,
) -> anyhow::Result<()> {
    let socket_error = "cannot open a netlink socket for the routing table";
    // Before Linux 4.20 the kernel cannot filter, and lists all routes.
    let (connection, handle, _) = rtnetlink::new_connection_with_strict_check()
        .or_else(|_| rtnetlink::new_connection())
        .context(socket_error)?;
    let _netlink = AbortOnDrop::spawn("netlink", connection);
    let mut route_events = RouteEvents::subscribe(table.protocol).context(socket_error)?;
    let mut route_sync = RouteSync::new(table, metric, lifetime, handle);
    let interval = if metric.is_some() { SUBNET_RENEW_INTERVAL } else { RESYNC_INTERVAL };
    let mut shutting_down = false;
    loop {
        let wanted_routes = if shutting_down {
            // The next process gets a whole lifetime to start.
            route_sync.renew_at = None;
            let kept_prefixes = kept();
            let mut prefixes = wanted_rx.borrow().prefixes.clone();
            prefixes.retain(|(prefix, _)| kept_prefixes.contains(prefix));
            Arc::new(WantedRoutes { prefixes, complete: true, ..WantedRoutes::default() })
        } else {
            Arc::clone(&wanted_rx.borrow_and_update())
        };
        let is_synced =
            timeout(SYNC_TIMEOUT, route_sync.sync(&wanted_routes)).await.unwrap_or_else(|_| {
                tracing::warn!("netlink request for routes timed out, retrying");
                false
            });
        if shutting_down && is_synced {
            return Ok(());
        }
        // A shared table may be large, and most nodes never have a route in it.
        let is_idle = metric.is_some() && is_synced && wanted_routes.prefixes.is_empty();
        let pause = match route_sync.renew_at {
            Some(at) => interval.min(at.saturating_duration_since(Instant::now())),
            None => interval,
        };
        tokio::select! {
            changed = wanted_rx.changed(), if !shutting_down => shutting_down = changed.is_err(),
            changed = route_events.next(), if !is_idle => changed.context("the netlink socket for routes has failed")?,
            () = sleep(if is_synced { pause } else { RETRY_DELAY }), if !is_idle => {}
            () = signals::wait_for_shutdown(&mut shutdown_rx), if !shutting_down => shutting_down = true,
        }
    }
}

const LOAD_HALF: u16 = 0x28;
const LOAD_OCTET: u16 = 0x30;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
/// Offsets of the type of a message (`nlmsg_type`), and of the protocol of a route behind the header (`rtm_protocol`).
const TYPE_OFFSET: u32 = 4;
const PROTOCOL_OFFSET: u32 = 21;
/// Larger than any of these messages.
const RECEIVE_BUFFER_LEN: usize = 32 << 10;

/// A netlink socket that receives changes.
///
/// Reports when the routing table has to be compared again: a route of ours was removed, or an interface has changed,
/// which adds and removes routes silently.
pub(crate) struct RouteEvents {
    socket: TokioSocket,
    buffer: Vec<u8>,
}

impl RouteEvents {
    /// Opens a socket for routes with `protocol` only: a routing daemon may change a million others per minute.
    fn subscribe(protocol: u8) -> io::Result<Self> {
        let mut socket = TokioSocket::new(NETLINK_ROUTE)?;
        // Bound last, so that no message is queued that has not passed the filter.
        SockRef::from(socket.socket_ref()).attach_filter(&bpf_program(protocol))?;
        let groups =
            group_mask(&[libc::RTNLGRP_LINK, libc::RTNLGRP_IPV4_ROUTE, libc::RTNLGRP_IPV6_ROUTE]);
        socket.socket_mut().bind(&SocketAddr::new(0, groups))?;
        Ok(Self { socket, buffer: Vec::with_capacity(RECEIVE_BUFFER_LEN) })
    }

    /// Waits for the next change of any kind. Cancel safe.
    async fn next(&mut self) -> io::Result<()> {
        self.buffer.clear();
        match self.socket.recv_from(&mut self.buffer).await {
            Ok(_) => Ok(()),
            // The socket overran, so something has changed.
            Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// A classic BPF program. It drops new routes, because most of them are our own.
fn bpf_program(protocol: u8) -> [SockFilter; 7] {
    // The program loads numbers in network byte order; these are in that of the host.
    let message_type = |number: u16| u32::from(number.to_be());
    [
        SockFilter::new(LOAD_HALF, 0, 0, TYPE_OFFSET),
        SockFilter::new(JUMP_IF_EQUAL, 4, 0, message_type(libc::RTM_NEWROUTE)),
        SockFilter::new(JUMP_IF_EQUAL, 0, 2, message_type(libc::RTM_DELROUTE)),
        SockFilter::new(LOAD_OCTET, 0, 0, PROTOCOL_OFFSET),
        SockFilter::new(JUMP_IF_EQUAL, 0, 1, protocol.into()),
        SockFilter::new(RETURN, 0, 0, u32::MAX),
        SockFilter::new(RETURN, 0, 0, 0),
    ]
}

/// Requests that are sent before the first response is read; limits memory, not speed.
const MAX_PENDING_REQUESTS: usize = 1_024;
/// Errors that are logged per comparison.
const MAX_LOGGED_ERRORS: usize = 5;

/// A route in the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct KernelRoute {
    prefix: IpNet,
    kind: RouteType,
    interface_index: Option<u32>,
}

impl KernelRoute {
    /// Returns whether it gets a lifetime.
    fn expires(&self) -> bool {
        self.kind.can_expire(self.prefix)
    }
}

/// Synchronises one routing table.
pub(crate) struct RouteSync {
    table: RoutingTable,
    metric: Option<u32>,
    /// Lifetime of the routes that expire.
    lifetime: Duration,
    /// Time of their next renewal; with `None`, the next comparison renews those that it finds.
    renew_at: Option<Instant>,
    handle: Handle,
    /// All routes that were wanted since the start of this process.
    ever_wanted: BTreeSet<KernelRoute>,
    readd_detector: ReaddDetector<KernelRoute>,
    /// Errors of the last comparison.
    logged_errors: LogOnce<String>,
}

impl RouteSync {
    const fn new(
        table: RoutingTable,
        metric: Option<u32>,
        lifetime: Duration,
        handle: Handle,
    ) -> Self {
        Self {
            table,
            metric,
            lifetime,
            renew_at: None,
            handle,
            ever_wanted: BTreeSet::new(),
            readd_detector: ReaddDetector::new(),
            logged_errors: LogOnce::new(),
        }
    }

    /// Adds missing routes and removes unwanted ones. Returns whether the table is correct.
    async fn sync(&mut self, wanted_routes: &WantedRoutes) -> bool {
        let wanted: BTreeSet<_> = wanted_routes
            .prefixes
            .iter()
            .map(|(prefix, interface_index)| self.wanted_route(*prefix, *interface_index))
            .collect();
        let mut current_errors = BTreeSet::new();
        match self.list_routes().await {
            Ok(present) => {
                self.ever_wanted.extend(&wanted);
                wanted.iter().for_each(|route| self.readd_detector.forget(route));
                let unwanted = self.routes_to_remove(&present, &wanted, wanted_routes.complete);
                let is_renewed = self.metric.is_some();
                let adds = wanted.iter().filter(|route| is_renewed || !present.contains_key(route));
                let adds: Vec<_> = adds.copied().collect();
                // Removed first, because the kernel has one route per prefix, not one per interface.
                let remaining = self.remove(unwanted.values().cloned().collect()).await;
                if remaining.is_empty() {
                    self.readd_detector.record_removed(unwanted.into_keys(), Instant::now());
                }
                current_errors.extend(remaining);
                current_errors.extend(self.add_wanted(adds, is_renewed, wanted_routes).await);
                if !is_renewed {
                    current_errors.extend(self.renew(&present, &wanted, wanted_routes).await);
                }
            }
            Err(error) => drop(current_errors.insert(format!("cannot list routes: {error}"))),
        }
        let is_correct = current_errors.is_empty();
        for error in self.logged_errors.update(current_errors).take(MAX_LOGGED_ERRORS) {
            tracing::warn!(%error, table = self.table.id, "failed to update routing table, retrying");
        }
        is_correct
    }

    /// Adds `routes`, or with `is_renewed` replaces them. Returns an error text for each that is still missing.
    async fn add_wanted(
        &self,
        routes: Vec<KernelRoute>,
        is_renewed: bool,
        wanted_routes: &WantedRoutes,
    ) -> Vec<String> {
        if routes.is_empty() {
            return Vec::new();
        }
        // After an error such a route makes the addition fail, which is logged and retried.
        let left_behind = self.prefixes_of_former_instance().await.unwrap_or_default();
        let (mut replaced, mut added) = (Vec::new(), Vec::new());
        for route in &routes {
            let message = self.new_route_message(route, wanted_routes);
            if is_renewed || left_behind.contains(&route.prefix) {
                replaced.push(message);
            } else {
                added.push(message);
            }
        }
        let mut errors = self.add(added, false).await;
        errors.extend(self.add(replaced, true).await);
        errors
    }

    /// Renews the lifetimes of routes, if that is due. Returns an error text for each that was not renewed.
    async fn renew(
        &mut self,
        present: &BTreeMap<KernelRoute, RouteMessage>,
        wanted: &BTreeSet<KernelRoute>,
        wanted_routes: &WantedRoutes,
    ) -> Vec<String> {
        let now = Instant::now();
        if self.renew_at.is_some_and(|at| now < at) {
            return Vec::new();
        }
        let mut renewals = Vec::new();
        for route in present.keys().filter(|route| route.expires()) {
            // The routes of a previous process must last until the API server has said which are needed.
            if wanted.contains(route) || !wanted_routes.complete {
                renewals.push(self.new_route_message(route, wanted_routes));
            }
        }
        if renewals.is_empty() && !wanted.iter().any(KernelRoute::expires) {
            self.renew_at = None;
            return Vec::new();
        }
        let errors = self.add(renewals, true).await;
        if errors.is_empty() {
            self.renew_at = Some(now + self.lifetime / RENEWALS_PER_LIFETIME);
        }
        errors
    }

    /// Returns those of the routes in the table that have to be removed.
    fn routes_to_remove(
        &mut self,
        present: &BTreeMap<KernelRoute, RouteMessage>,
        wanted: &BTreeSet<KernelRoute>,
        complete: bool,
    ) -> BTreeMap<KernelRoute, RouteMessage> {
        let is_unwanted = |route: &KernelRoute| {
            !wanted.contains(route)
                && complete
                && (self.table.clean_up || self.ever_wanted.contains(route))
        };
        let unwanted = present.iter().filter(|(route, _)| is_unwanted(route));
        let unwanted = unwanted.map(|(route, message)| (*route, message.clone()));
        let now = Instant::now();
        let (readded, to_remove): (BTreeMap<_, _>, BTreeMap<_, _>) =
            unwanted.partition(|(route, _)| self.readd_detector.was_readded_by_other(route, now));
        if let Some(route) = readded.keys().next()
            && self.readd_detector.should_warn()
        {
            let RoutingTable { id, protocol, .. } = self.table;
            tracing::warn!(
                table = id, protocol, example = %route.prefix,
                "another process adds routes to our routing table with our protocol number; they are removed once a \
                 minute: give each process its own vip_routingprotocol"
            );
        }
        to_remove
    }

    fn wanted_route(&self, prefix: IpNet, interface_index: u32) -> KernelRoute {
        let kind = self.table.route_type;
        KernelRoute {
            prefix,
            kind,
            interface_index: kind.has_interface().then_some(interface_index),
        }
    }

    /// Returns all our routes in the table, each with the message of the kernel.
    async fn list_routes(&self) -> io::Result<BTreeMap<KernelRoute, RouteMessage>> {
        let mut present = BTreeMap::new();
        for family in [AddressFamily::Inet, AddressFamily::Inet6] {
            let mut dump_request = RouteMessage::default();
            dump_request.header.address_family = family;
            dump_request.header.protocol = RouteProtocol::from(self.table.protocol);
            dump_request.attributes.push(RouteAttribute::Table(self.table.id));
            let listed =
                self.handle.route().get(dump_request).execute().map_err(rtnetlink_io_error);
            match listed.try_collect::<Vec<_>>().await {
                Ok(messages) => {
                    let ours = messages.into_iter();
                    present.extend(
                        ours.filter_map(|message| Some((self.decode_route(&message)?, message))),
                    );
                }
                // An empty table does not exist.
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(present)
    }

    /// Decodes a message of the kernel; `None` if it is not about a route of ours.
    fn decode_route(&self, message: &RouteMessage) -> Option<KernelRoute> {
        let header = &message.header;
        let (mut table, mut interface_index) = (u32::from(header.table), None);
        let mut address: IpAddr = match header.address_family {
            AddressFamily::Inet => Ipv4Addr::UNSPECIFIED.into(),
            AddressFamily::Inet6 => Ipv6Addr::UNSPECIFIED.into(),
            _ => return None,
        };
        for attribute in &message.attributes {
            match attribute {
                RouteAttribute::Table(id) => table = *id,
                RouteAttribute::Oif(index) => interface_index = Some(*index),
                RouteAttribute::Destination(RouteAddress::Inet(ip)) => address = (*ip).into(),
                RouteAttribute::Destination(RouteAddress::Inet6(ip)) => address = (*ip).into(),
                _ => {}
            }
        }
        let has_metric = |metric| message.attributes.contains(&RouteAttribute::Priority(metric));
        let is_ours = table == self.table.id
            && u8::from(header.protocol) == self.table.protocol
            && self.metric.is_none_or(has_metric);
        let prefix = IpNet::new(address, header.destination_prefix_length).ok()?;
        let kind = RouteType(header.kind.into());
        // For routes that drop packets, IPv6 reports the loopback interface.
        let interface_index = interface_index.filter(|_| kind.has_interface());
        is_ours.then_some(KernelRoute { prefix, kind, interface_index })
    }

    /// Builds the message that adds `route`.
    fn new_route_message(&self, route: &KernelRoute, wanted_routes: &WantedRoutes) -> RouteMessage {
        let KernelRoute { prefix, kind, interface_index } = route;
        let mut message = match prefix {
            IpNet::V4(prefix) => RouteMessageBuilder::<Ipv4Addr>::new()
                .destination_prefix(prefix.network(), prefix.prefix_len())
                .build(),
            IpNet::V6(prefix) => RouteMessageBuilder::<Ipv6Addr>::new()
                .destination_prefix(prefix.network(), prefix.prefix_len())
                .build(),
        };
        message.header.table = RouteHeader::RT_TABLE_UNSPEC;
        message.header.protocol = RouteProtocol::from(self.table.protocol);
        message.header.kind = KernelRouteType::from(kind.0);
        if message.header.kind == KernelRouteType::Local {
            message.header.scope = RouteScope::Host;
        }
        if let Some(metric) = self.metric {
            message.header.scope = RouteScope::Link;
            message.attributes.push(RouteAttribute::Priority(metric));
        }
        // A route to a subnet must not outlive its VIP, however this process ends.
        let source = interface_index.and_then(|index| wanted_routes.sources.get(&(*prefix, index)));
        if let Some(IpAddr::V4(ip)) = source {
            message.attributes.push(RouteAttribute::PrefSource(RouteAddress::Inet(*ip)));
        }
        if route.expires() {
            let seconds = u32::try_from(self.lifetime.as_secs()).unwrap_or(u32::MAX);
            message.attributes.push(RouteAttribute::Expires(seconds));
        }
        message.attributes.push(RouteAttribute::Table(self.table.id));
        message.attributes.extend(interface_index.map(RouteAttribute::Oif));
        message
    }

    /// Adds routes, with `replace` in place of existing ones. Returns an error text for each that was not added.
    async fn add(&self, routes: Vec<RouteMessage>, replace: bool) -> Vec<String> {
        send_pipelined(routes.into_iter().map(|message| async move {
            let to = self.decode_route(&message)?.prefix;
            let request = self.handle.route().add(message);
            let request = if replace { request.replace() } else { request };
            let error = request.execute().await.err().map(rtnetlink_io_error)?;
            Some(format!("cannot add the route to {to}: {error}{}", route_error_hint(&error)))
        }))
        .await
    }

    /// Removes routes. Returns an error text for each that is still there.
    async fn remove(&self, routes: Vec<RouteMessage>) -> Vec<String> {
        send_pipelined(routes.into_iter().map(|message| async move {
            let to = self.decode_route(&message)?.prefix;
            let error =
                self.handle.route().del(message).execute().await.err().map(rtnetlink_io_error)?;
            let is_gone = matches!(error.raw_os_error(), Some(libc::ESRCH | libc::ENODEV));
            (!is_gone).then(|| format!("cannot remove the route to {to}: {error}"))
        }))
        .await
    }
}

/// Sends `requests` without waiting for each response, and returns the errors.
async fn send_pipelined(
    requests: impl Iterator<Item = impl Future<Output = Option<String>>>,
) -> Vec<String> {
    stream::iter(requests).buffer_unordered(MAX_PENDING_REQUESTS).filter_map(ready).collect().await
}

/// Returns what the operator can do about the error.
fn route_error_hint(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EPERM) => "; the process needs CAP_NET_ADMIN",
        Some(libc::EEXIST) => {
            "; another process has added a route to it, which is kept: remove that route, or use another table"
        }
        Some(libc::ENETDOWN | libc::ENODEV) => "; its interface is down",
        _ => "",
    }
}

/// Routes that were removed because they are not wanted, with the time.
///
/// Detects another process that adds routes with our protocol number: both would remove each other's routes forever.
#[derive(Debug)]
pub(crate) struct ReaddDetector<R> {
    removed: BTreeMap<R, Instant>,
    warned: bool,
}

impl<R: Ord + Clone> ReaddDetector<R> {
    const fn new() -> Self {
        Self { removed: BTreeMap::new(), warned: false }
    }

    /// Records routes that were removed at `now`.
    fn record_removed(&mut self, routes: impl IntoIterator<Item = R>, now: Instant) {
        self.removed.retain(|_, at| now.duration_since(*at) < RESYNC_INTERVAL);
        self.removed.extend(routes.into_iter().map(|route| (route, now)));
    }

    /// Forgets a route that is wanted, and so was added by us.
    fn forget(&mut self, route: &R) {
        self.removed.remove(route);
    }

    /// Returns whether the unwanted `route` was removed a short time ago: another process has added it again, and it is
    /// kept for now.
    fn was_readded_by_other(&self, route: &R, now: Instant) -> bool {
        self.removed.get(route).is_some_and(|at| now.duration_since(*at) < RESYNC_INTERVAL)
    }

    /// Returns whether to log a warning; true only once.
    const fn should_warn(&mut self) -> bool {
        !std::mem::replace(&mut self.warned, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn readded_route_is_kept_for_a_minute() {
        let started = Instant::now();
        let after = |seconds| started + Duration::from_secs(seconds);
        let mut detector = ReaddDetector::new();
        detector.record_removed(["a", "b"], after(0));
        assert!(
            detector.was_readded_by_other(&"a", after(1))
                && detector.was_readded_by_other(&"a", after(59))
        );
        assert!(
            !detector.was_readded_by_other(&"c", after(1))
                && !detector.was_readded_by_other(&"a", after(60))
        );
        detector.forget(&"b");
        assert!(!detector.was_readded_by_other(&"b", after(1)), "we have");
        assert!(detector.should_warn() && !detector.should_warn());
    }
}
