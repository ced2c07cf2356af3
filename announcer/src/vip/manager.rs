//! Installs the VIPs that this node owns in the kernel, and removes them.
//!
//! Everything runs on one thread ([`start`]): ownership comes in; addresses, fences and announcements follow; the
//! installed VIPs are reported back.

use crate::heartbeat::Heartbeat;
use crate::net::addresses::{AddressClient, AddressMark, ChangeAddressError, Lifetime};
use crate::net::forwarding::ForwardingTables;
use crate::net::link_monitor::LinkMonitorMetrics;
use crate::net::port_filter::PortFilterManager;
use crate::net::self_fencing::{FenceManager, FenceMetrics};
use crate::net::strict_arp::StrictArpCheck;
use crate::net::{conntrack, link_monitor};
use crate::vip::gratuitous_arp::{AnnounceMetrics, run_announcer};
use crate::vip::host_addresses::HostAddresses;
use crate::vip::state::{InstalledState, LifetimeTracker, RoutedVips, TakeoverTimer};
use announcer_core::election::InstalledByInterface;
use announcer_core::host_network::HostNetwork;
use announcer_core::interface;
use announcer_core::interface::{InterfaceAddress, InterfaceName};
use announcer_core::planner::node::TrafficRules;
use announcer_core::state::Event;
use announcer_core::vip_groups::{
    AnnouncedVip, InterfaceVip, OwnershipByInterface, ShutdownProgress,
};
use anyhow::Context;
use futures::future::OptionFuture;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use protocols::nftables::self_fencing::HelloMatch;
use shared::signals;
use shared::tasks;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::address::Vip;
use types::log_once::LogOnce;

/// Port rules of the VIPs; `None` until they are known.
pub type LatestPortRules = Option<Arc<TrafficRules>>;

/// Inputs of the thread.
#[derive(Debug)]
pub struct VipManagerInputs {
    /// The VIP groups that this node owns.
    pub ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    /// VIPs to install without announcing them, because routers send traffic for them here.
    pub routed_vips_rx: watch::Receiver<Arc<BTreeSet<InterfaceVip>>>,
    /// Port rules of all these VIPs.
    pub port_rules_rx: watch::Receiver<LatestPortRules>,
    /// Tables that keep connections when their VIP moves, unless that is off.
    pub forwarding: Option<ForwardingTables>,
    /// Becomes true at shutdown.
    pub shutdown_rx: watch::Receiver<bool>,
}

/// Outputs of the thread.
#[derive(Debug)]
pub struct VipManagerOutputs {
    /// The installed VIPs.
    pub installed_tx: watch::Sender<Arc<InstalledByInterface>>,
    /// The network configuration of this host, from the link monitor that runs on this thread.
    pub network_tx: watch::Sender<Arc<HostNetwork>>,
}

/// Options of the thread.
#[derive(Debug, Clone)]
pub struct VipManagerConfig {
    /// The instance name; addresses and nftables tables are marked with it.
    pub instance: String,
    /// Whether ownership is decided per segment (ARP mode). Otherwise no other node waits for the addresses of a dead
    /// process to expire.
    pub arp: bool,
    /// Whether addresses on `lo` get global scope (`vip_interfaceloglobal`).
    pub loopback_is_global: bool,
    /// How the fence recognises hellos of this process; `None` if hellos are disabled and the Lease alone decides.
    pub own_hello: Option<HelloMatch>,
    /// Duration of a Lease.
    pub lease_duration: Duration,
    /// How long the kernel answers for a process that has stopped sending hellos.
    pub fence_timeout: Duration,
    /// Interfaces on which the kernel still answers for the process before this one.
    pub left_to_kernel: BTreeSet<InterfaceName>,
    /// Interval of the periodic announcements; `None`: VIPs are never announced.
    pub announce_interval: Option<Duration>,
    /// Heartbeat of the thread that decides on ownership.
    pub election_heartbeat: Heartbeat,
    /// Heartbeat of this thread.
    pub heartbeat: Heartbeat,
}

/// Metrics of the VIP thread.
#[derive(Debug, Clone)]
pub struct VipMetrics {
    /// Metrics of the announcements.
    pub frames: AnnounceMetrics,
    /// Metrics of the link monitor.
    pub links: LinkMonitorMetrics,
    /// Metrics of the fences.
    pub fences: FenceMetrics,
    first_frame: Histogram,
}

impl VipMetrics {
    /// Creates and registers the metrics; those of the link monitor are passed as `links`.
    #[must_use]
    pub fn register(registry: &mut Registry, links: LinkMonitorMetrics) -> Self {
        let frames = AnnounceMetrics::register(registry);
        let first_frame = Histogram::new(FIRST_FRAME_BUCKETS);
        registry.register_with_unit(
            "first_frame",
            "Time from the last hello of a failed owner to the first announcement of each of its addresses",
            Unit::Seconds,
            first_frame.clone(),
        );
        Self { frames, links, fences: FenceMetrics::register(registry), first_frame }
    }
}

/// Histogram buckets for `first_frame`, in seconds.
const FIRST_FRAME_BUCKETS: [f64; 11] = [0.02, 0.035, 0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 1.0, 2.0, 5.0];

/// Capacity of the event queue; the link monitor waits while it is full.
const INTERFACE_EVENT_QUEUE: usize = 4_096;

/// Starts the thread. It installs what is owned, reports what is installed, and ends after a shutdown request when
/// all VIPs are removed. The returned receiver then gets the result; its sender is dropped if the thread panics.
///
/// # Errors
/// The thread cannot be started.
pub fn start(
    config: VipManagerConfig,
    metrics: VipMetrics,
    inputs: VipManagerInputs,
    outputs: VipManagerOutputs,
) -> anyhow::Result<oneshot::Receiver<anyhow::Result<()>>> {
    let (ended_tx, ended_rx) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot create the runtime of the VIP thread")?;
    let body = move || {
        let result = runtime.block_on(run_vip_manager(config, metrics, inputs, outputs));
        // At process exit there may be no receiver any more.
        let _ = ended_tx.send(result);
    };
    std::thread::Builder::new()
        .name("vips".to_owned())
        .spawn(body)
        .context("cannot start the VIP thread")?;
    Ok(ended_rx)
}

async fn run_vip_manager(
    config: VipManagerConfig,
    metrics: VipMetrics,
    inputs: VipManagerInputs,
    outputs: VipManagerOutputs,
) -> anyhow::Result<()> {
    let mark = AddressMark::for_instance(&config.instance);
    let (connection, handle, _) =
        rtnetlink::new_connection().context("cannot open a netlink socket")?;
    let _netlink = AbortOnDrop::spawn(connection);
    let (events_tx, events_rx) = mpsc::channel(INTERFACE_EVENT_QUEUE);
    let VipManagerOutputs { installed_tx, network_tx } = outputs;
    let network_rx = network_tx.subscribe();
    let _link_monitor = AbortOnDrop::spawn(link_monitor::run_link_monitor(
        mark,
        events_tx,
        network_tx,
        metrics.links,
    ));
    let (announced_tx, announced_rx) = watch::channel(BTreeSet::new());
    let takeover_timer = TakeoverTimer::new(metrics.first_frame);
    let (election_heartbeat, clock) =
        (config.election_heartbeat.clone(), config.election_heartbeat.clone());
    let may_announce = move || election_heartbeat.is_fresh();
    let pending_takeovers = takeover_timer.clone();
    let on_sent = move |claim: &_| pending_takeovers.observe_first_frame(claim, clock.now());
    let gateway_of = move |link: &_| first_ipv4(network_rx.borrow().gateways(link)?);
    let _announcer = config.announce_interval.map(|interval| {
        let frames = metrics.frames;
        AbortOnDrop::spawn(run_announcer(
            announced_rx,
            interval,
            may_announce,
            on_sent,
            gateway_of,
            frames,
        ))
    });
    let own_hello = config.own_hello.filter(|_| config.arp);
    let unfenced_lifetime = match own_hello {
        _ if !config.arp => Lifetime::FENCED,
        Some(_) => Lifetime::UNFENCED,
        None => Lifetime::for_lease(config.lease_duration),
    };
    let instance = config.instance.clone();
    let port_filters = PortFilterManager::new(instance.clone());
    let fences = FenceManager::new(
        instance,
        own_hello,
        config.fence_timeout,
        unfenced_lifetime,
        config.left_to_kernel.clone(),
        metrics.fences,
    );
    let addresses = AddressClient::new(handle, mark);
    let addresses =
        if config.loopback_is_global { addresses } else { addresses.with_host_scope_on_loopback() };
    let manager = VipManager {
        config,
        addresses,
        fences,
        port_filters,
        forwarding: inputs.forwarding,
        lifetime_tracker: LifetimeTracker::default(),
        host: HostAddresses::default(),
        installed_state: InstalledState::default(),
        takeover_timer,
        routed_vips: RoutedVips::new(inputs.routed_vips_rx),
        ownership_rx: inputs.ownership_rx,
        port_rules_rx: inputs.port_rules_rx,
        announced_tx,
        installed_tx,
        shutting_down: false,
        cleaned_up: false,
        strict_arp_check: StrictArpCheck::default(),
        in_sync: false,
        logged_errors: LogOnce::new(),
    };
    manager.run(events_rx, inputs.shutdown_rx).await;
    Ok(())
}

fn first_ipv4(addresses: &BTreeSet<IpAddr>) -> Option<Ipv4Addr> {
    addresses.iter().find_map(|address| match address {
        IpAddr::V4(address) => Some(*address),
        IpAddr::V6(_) => None,
    })
}

// The VIP manager: installs owned addresses with a lifetime, behind a fence, and announces each as soon as it is
// installed.
//
// ```text
//   ownership (election) ------+
//   routed VIPs (plan) --------+
//   port rules (plan) ---------+--> port filter: close ports that no Service has
//   addresses (kernel) --------+    remove:  remove addresses, then their fence entries
//                                   add:     add fence entries, then addresses; announce each at once
//                                   publish: report what is installed
// ```
//
// Runs on a thread of its own: the kernel may take a third of a second to add a thousand IPv6 addresses, and neither
// hellos nor the API must wait for that.

/// How often lifetimes are renewed, fences and port filters checked, and failed changes retried.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of a netlink request, so that a lost response does not stop the loop.
const NETLINK_TIMEOUT: Duration = Duration::from_secs(5);
/// Errors that are logged per batch.
const MAX_LOGGED_ERRORS: usize = 5;
/// Addresses that are added before the first of them is announced.
const VIP_BATCH_SIZE: usize = 256;

/// Owner of all VIPs on the interfaces of this node.
pub(crate) struct VipManager {
    config: VipManagerConfig,
    addresses: AddressClient,
    fences: FenceManager,
    port_filters: PortFilterManager,
    forwarding: Option<ForwardingTables>,
    lifetime_tracker: LifetimeTracker,
    host: HostAddresses,
    installed_state: InstalledState,
    takeover_timer: TakeoverTimer,
    routed_vips: RoutedVips,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    port_rules_rx: watch::Receiver<LatestPortRules>,
    announced_tx: watch::Sender<BTreeSet<AnnouncedVip>>,
    installed_tx: watch::Sender<Arc<InstalledByInterface>>,
    shutting_down: bool,
    /// Whether fences of a previous process have been replaced or removed.
    cleaned_up: bool,
    strict_arp_check: StrictArpCheck,
    /// Whether the last comparison found the kernel as it should be.
    in_sync: bool,
    /// Errors of the last batch.
    logged_errors: LogOnce<String>,
}

impl VipManager {
    /// Runs until `shutdown_rx` is true and all our addresses are removed.
    async fn run(
        mut self,
        mut events_rx: mpsc::Receiver<Event>,
        mut shutdown_rx: watch::Receiver<bool>,
    ) {
        let mut tick = interval(CHECK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.config.heartbeat.beat();
            tokio::select! {
                event = events_rx.recv() => match event {
                    Some(event) => self.apply_events(event, &mut events_rx),
                    None => return,
                },
                changed = self.ownership_rx.changed() => if changed.is_err() { return },
                changed = self.port_rules_rx.changed() => if changed.is_err() { return },
                () = self.routed_vips.changed() => {}
                Some(()) = OptionFuture::from(self.forwarding.as_mut().map(ForwardingTables::run)) => {}
                _ = tick.tick() => if !self.renew_and_verify().await { continue },
                () = signals::wait_for_shutdown(&mut shutdown_rx), if !self.shutting_down => self.shutting_down = true,
            }
            self.sync().await;
            if self.shutting_down && self.has_only_vips_that_stay() {
                return self.uninstall_tables();
            }
        }
    }

    fn apply_events(&mut self, first: Event, events_rx: &mut mpsc::Receiver<Event>) {
        let mut next = Some(first);
        while let Some(event) = next {
            if let Event::InterfaceRemoved(name) = &event {
                self.fences.forget_interface(name);
                self.port_filters.forget_interface(name);
            }
            self.host.apply(event);
            next = events_rx.try_recv().ok();
        }
    }

    /// Returns what this node owns; at shutdown only what stays installed while the process restarts.
    fn ownership(&mut self) -> Arc<OwnershipByInterface> {
        let mut ownership = Arc::clone(&self.ownership_rx.borrow_and_update());
        if self.shutting_down {
            Arc::make_mut(&mut ownership)
                .retain(|_, it| it.shutdown == ShutdownProgress::LeftToKernel);
        }
        ownership
    }

    /// Returns whether no interface has an address of ours that has to be removed before the process ends; false until
    /// all interfaces are listed.
    fn has_only_vips_that_stay(&mut self) -> bool {
        let staying = self.ownership();
        let network = self.host.network();
        network.is_synced() && network.our_addresses().all(|it| staying.contains_key(&it.interface))
    }

    /// Removes fences and port filters, except where addresses stay while the process restarts.
    fn uninstall_tables(&mut self) {
        let restarting: BTreeSet<InterfaceName> = self.ownership().keys().cloned().collect();
        self.fences.shut_down(&restarting, self.host.network());
        self.port_filters.uninstall_all(&restarting);
    }

    /// Makes the kernel match what is owned.
    async fn sync(&mut self) {
        if !self.host.network().is_synced() {
            return;
        }
        let ownership = self.ownership();
        // The rules were published before this ownership, and have to be in place before its addresses.
        if let Some(forwarding) = &mut self.forwarding {
            forwarding.sync();
        }
        self.fences.take_back(&ownership, self.host.network());
        if !std::mem::replace(&mut self.cleaned_up, true) {
            // First fence the addresses that a previous process left behind, then remove its unused fences.
            let left_behind = self.host.network().our_addresses();
            let links: BTreeSet<InterfaceName> =
                left_behind.map(|address| address.interface.clone()).collect();
            self.fences.ensure_installed(links.iter(), self.host.network());
            self.fences.uninstall_stale();
        }
        self.installed_state.update(&ownership);
        self.routed_vips.update(self.shutting_down);
        self.takeover_timer.update(&ownership);
        // Before any address is added: the first hello after a takeover has to find the fence in place.
        self.fences.ensure_installed(ownership.keys(), self.host.network());
        let wanted = self.wanted(&ownership);
        self.sync_port_filters(&wanted);
        let network = self.host.network();
        let index_of = |name: &_| network.interface(name).map(|link| link.index);
        let changes = interface::diff_addresses(&wanted, network.addresses(), index_of);
        self.in_sync = changes.to_remove.is_empty() && changes.to_add.is_empty();
        self.remove_vips(&changes.to_remove).await;
        self.config.heartbeat.beat();
        self.add_vips(&changes.to_add, &ownership).await;
        self.publish(&ownership);
    }

    /// Closes ports before an address is added, and keeps them closed until it is removed.
    fn sync_port_filters(&mut self, wanted: &BTreeSet<InterfaceVip>) {
        let Some(port_rules) = self.port_rules_rx.borrow_and_update().clone() else { return };
        let our_addresses = self.host.network().our_addresses();
        let installed = our_addresses.filter_map(|it| Some((&it.interface, Vip::new(it.ip).ok()?)));
        let wanted = wanted.iter().map(|it| (&it.interface, it.vip));
        self.port_filters.sync(installed.chain(wanted), &port_rules, self.host.network());
    }

    /// Addresses that should be installed: those that are owned or routed and, where the election has not settled yet,
    /// those that a previous process left behind.
    fn wanted(&self, ownership: &OwnershipByInterface) -> BTreeSet<InterfaceVip> {
        let is_settled = |link: &InterfaceName| {
            self.shutting_down || ownership.get(link).is_some_and(|it| it.settled)
        };
        let owned = ownership.iter().filter(|(link, _)| is_settled(link)).flat_map(|(link, it)| {
            let vips = it.groups.values().flat_map(|group| group.vips.iter());
            vips.map(|vip| InterfaceVip { interface: link.clone(), vip: *vip })
        });
        let installed = self.host.network().our_addresses();
        let left_behind = installed.filter(|it| !is_settled(&it.interface)).filter_map(|it| {
            let vip = Vip::new(it.ip).ok()?;
            let released = self.installed_state.was_released(&it.interface, vip, ownership)
                || self.routed_vips.was_released(&it.interface, vip);
            (!released).then(|| InterfaceVip { interface: it.interface.clone(), vip })
        });
        owned.chain(left_behind).chain(self.routed_vips.wanted().cloned()).collect()
    }

    async fn remove_vips(&mut self, removes: &[InterfaceAddress]) {
        if removes.is_empty() {
            return;
        }
        // Stop announcing first: an address that is not ours any more must not be announced again.
        let removed: BTreeSet<_> = removes.iter().map(|it| (&it.interface, it.ip)).collect();
        self.announced_tx.send_if_modified(|announced| {
            let before = announced.len();
            announced.retain(|announced_vip| {
                !removed.contains(&(&announced_vip.interface, announced_vip.vip.ip()))
            });
            announced.len() < before
        });
        match timeout(NETLINK_TIMEOUT, self.addresses.remove(removes)).await {
            Ok(errors) if errors.is_empty() => {
                for it in removes {
                    self.host.mark_removed(it);
                }
                self.fences.remove_addresses(removes);
            }
            Ok(errors) => self.log_errors(&errors),
            Err(_) => tracing::warn!("removing VIPs timed out, retrying"),
        }
    }

    async fn add_vips(&mut self, adds: &[InterfaceAddress], ownership: &OwnershipByInterface) {
        // A process that was suspended has missed events and must not act on old ones.
        if adds.is_empty() || !self.config.election_heartbeat.is_fresh() {
            return;
        }
        let port_rules = self.port_rules_rx.borrow().clone().unwrap_or_default();
        let needs_flush = |it: &InterfaceAddress| {
            Vip::new(it.ip).is_ok_and(|vip| port_rules.flush_conntrack.contains(&vip))
        };
        let (to_flush, others): (Vec<_>, Vec<_>) = adds.iter().cloned().partition(needs_flush);
        // Flushing conntrack takes time; addresses that do not need it come first.
        if self.install(&others, ownership).await && !to_flush.is_empty() {
            conntrack::flush_conntrack(&to_flush);
            if self.config.election_heartbeat.is_fresh()
                && !self.ownership_rx.has_changed().unwrap_or(true)
            {
                self.install(&to_flush, ownership).await;
            }
        }
    }

    /// Adds addresses. Returns whether all of them are installed and still wanted.
    async fn install(
        &mut self,
        adds: &[InterfaceAddress],
        ownership: &OwnershipByInterface,
    ) -> bool {
        let lifetimes = self.fences.protect(adds, self.host.network());
        let mut all_installed = true;
        for batch in adds.chunks(VIP_BATCH_SIZE) {
            let lifetime = lifetimes.shortest(batch);
            match timeout(NETLINK_TIMEOUT, self.addresses.add(batch, lifetime.valid)).await {
                Ok(errors) if errors.is_empty() => self.mark_installed(batch),
                // One failed address does not hold up the others.
                Ok(errors) => {
                    self.log_errors(&errors);
                    all_installed = false;
                }
                Err(_) => {
                    tracing::warn!("adding VIPs timed out, retrying");
                    return false;
                }
            }
            self.config.heartbeat.beat();
            if self.ownership_rx.has_changed().unwrap_or(true) {
                // The remaining addresses may not be owned any more, and the added ones must not be announced.
                return false;
            }
            self.publish(ownership);
            tokio::task::yield_now().await;
        }
        all_installed
    }

    /// Logs new errors; one that repeats is logged once.
    fn log_errors(&mut self, errors: &[ChangeAddressError]) {
        let current_errors = errors.iter().map(ToString::to_string);
        for error in self.logged_errors.update(current_errors).take(MAX_LOGGED_ERRORS) {
            tracing::warn!(%error, "failed to configure VIP, retrying");
        }
    }

    fn mark_installed(&mut self, addresses: &[InterfaceAddress]) {
        for address in addresses {
            self.lifetime_tracker.mark_renewed(address, self.config.election_heartbeat.now());
            self.host.mark_installed(address);
        }
    }

    /// Publishes which VIPs can be announced and which are installed.
    fn publish(&mut self, ownership: &OwnershipByInterface) {
        let (announced, mut installed) =
            self.installed_state.announceable_and_installed(ownership, self.host.network());
        let unfenced = self.fences.unfenced_interfaces();
        for (link, vips) in &mut installed {
            vips.groups.unfenced = unfenced.contains(link);
        }
        self.installed_state.prune(ownership, &installed);
        tasks::send_if_changed(&self.announced_tx, announced);
        tasks::send_if_changed(&self.installed_tx, Arc::new(installed));
    }

    /// Renews lifetimes, and checks fences and port filters. Returns whether the addresses have to be compared again:
    /// with ten thousand of them that takes too long to do it every second for nothing.
    async fn renew_and_verify(&mut self) -> bool {
        if !self.host.network().is_synced() || self.shutting_down {
            return true;
        }
        let unfenced = self.fences.unfenced_interfaces();
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        self.fences.repair(ownership.keys(), self.host.network());
        let port_filters_installed = self.port_filters.verify();
        if self.config.arp {
            self.strict_arp_check.run(ownership.keys(), self.host.network());
        }
        if self.config.election_heartbeat.is_fresh() {
            self.remove_unopened_fences(&ownership);
            self.renew_lifetimes(&ownership).await;
        }
        !self.in_sync || !port_filters_installed || self.fences.unfenced_interfaces() != unfenced
    }

    fn remove_unopened_fences(&mut self, ownership: &OwnershipByInterface) {
        let is_owning = |link: &&InterfaceName| {
            ownership.get(*link).is_some_and(|it| it.settled && !it.groups.is_empty())
                && self.host.network().interface(link).is_some_and(|it| it.carrier)
        };
        self.fences.remove_unopened(ownership.keys().filter(is_owning));
    }

    async fn renew_lifetimes(&mut self, ownership: &OwnershipByInterface) {
        let routed_vips = |link: &InterfaceName, vip| self.routed_vips.contains(link, vip);
        let our_addresses =
            self.installed_state.renewable(ownership, routed_vips, self.host.network());
        let due = self.lifetime_tracker.due(
            our_addresses,
            self.config.election_heartbeat.now(),
            |link| self.fences.lifetime(link),
        );
        for batch in due.chunks(VIP_BATCH_SIZE) {
            // Checked for each batch: a late renewal would restore an address that has expired.
            if !self.config.election_heartbeat.is_fresh()
                || self.ownership_rx.has_changed().unwrap_or(true)
            {
                return;
            }
            let lifetimes = self.fences.protect(batch, self.host.network());
            let lifetime: Lifetime = lifetimes.shortest(batch);
            match timeout(NETLINK_TIMEOUT, self.addresses.renew(batch, lifetime.valid)).await {
                Ok(errors) if errors.is_empty() => {
                    let now = self.config.election_heartbeat.now();
                    batch.iter().for_each(|it| self.lifetime_tracker.mark_renewed(it, now));
                }
                Ok(errors) => self.log_errors(&errors),
                Err(_) => tracing::warn!("renewing the lifetime of VIPs timed out, retrying"),
            }
            self.config.heartbeat.beat();
            tokio::task::yield_now().await;
        }
    }
}
