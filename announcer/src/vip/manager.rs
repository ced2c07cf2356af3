//! Installs the VIPs that this node owns in the kernel, and removes them.
//!
//! One thread ([`start`]) does it: ownership comes in; addresses and announcements follow; the installed VIPs are
//! reported back. Fences and other tables are left to the module `tables`. [`announcer_core::vip`] decides which addresses
//! stay, for how long, and whose sockets are reset.

use crate::fence::PreviousFences;
use crate::fence::manager::{FenceManager, FenceMetrics};
use crate::forwarding::ipvs::LoopbackVips;
use crate::forwarding::{ForwardingTables, RulesByInterface};
use crate::heartbeat::Heartbeat;
use crate::net::addresses::{AddressClient, AddressMark, ChangeAddressError};
use crate::net::link_monitor::{self, LinkMonitorMetrics};
use crate::net::strict_arp::{StrictArpCheck, has_ipvs_without_strict_arp};
use crate::net::tcp_sockets;
use crate::port_filter::PortFilter;
use crate::port_filter::report::PortFilterReport;
use crate::timer::Ticker;
use crate::vip::address_order::AddressOrder;
use crate::vip::conntrack_flush::ConntrackFlusher;
use crate::vip::gratuitous_arp::{AnnounceMetrics, Announcer};
use crate::vip::host_addresses::HostAddresses;
use crate::vip::tables::{InstalledTables, TableManager, WantedTables};
use crate::vip::takeover_timer::TakeoverTimer;
use announcer_core::fence::scope::{FenceScope, Layer2Plan};
use announcer_core::fence::table::HelloMatch;
use announcer_core::fence::{FenceRole, WantedFences, wanted_fences};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::config::ArpInterval;
use announcer_core::model::host_network::{HostNetwork, NetworkEvent};
use announcer_core::model::inherited_vips::InheritedByInterface;
use announcer_core::model::interface::{self, InterfaceAddress, InterfaceName, InterfaceVip};
use announcer_core::model::interface_input::InstalledByInterface;
use announcer_core::model::lifetime::Lifetime;
use announcer_core::model::traffic_rules::TrafficRules;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::port_filter::added_vips;
use announcer_core::vip::announce_schedule::{AnnounceSchedule, Announcements};
use announcer_core::vip::lifetimes::{Lifetimes, Protection};
use announcer_core::vip::renewals::{LifetimeTracker, ROUND_INTERVAL};
use announcer_core::vip::resets::is_reset_before_removal;
use announcer_core::vip::wanted::{self, WantedVips};
use anyhow::Context;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use shared::clock::sleep_until;
use shared::signals;
use shared::tasks::{self, AbortOnDrop, ThreadEnd, spawn_thread};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};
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
    /// Where fences are needed, beside owned addresses.
    pub layer2_rx: watch::Receiver<Layer2Plan>,
    /// Port rules of all these VIPs.
    pub port_rules_rx: watch::Receiver<LatestPortRules>,
    /// What becomes of the VIPs of the process before this one, until the Services are read.
    pub inherited_rx: watch::Receiver<InheritedByInterface>,
    /// Addresses that routers may still send here. Those of the control plane stay without being renewed.
    pub still_routed_rx: watch::Receiver<BTreeSet<Vip>>,
    /// The control-plane addresses, whose connections end in sockets of this host.
    pub control_plane_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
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
    /// The state of the port filter.
    pub port_filter_tx: watch::Sender<PortFilterReport>,
}

/// Options of the thread.
#[derive(Debug, Clone)]
pub struct VipManagerConfig {
    /// The instance name; addresses and nftables tables are marked with it.
    pub instance: String,
    /// Whether addresses are announced by ARP where no pool says otherwise.
    pub arp: bool,
    /// Whether addresses on `lo` get global scope (`vip_interfaceloglobal`).
    pub loopback_is_global: bool,
    /// How the fence recognises hellos of this process; `None` if hellos are disabled and the Lease alone decides.
    pub own_hello: Option<HelloMatch>,
    /// Port of the messages of direct server return.
    pub dsr_port: u16,
    /// Time for which a new address waits for its tables, unless its owner was lost.
    pub tables_wait: Duration,
    /// Duration of a Lease.
    pub lease_duration: Duration,
    /// How long the kernel answers for a process that has stopped sending hellos.
    pub fence_time_rx: watch::Receiver<Duration>,
    /// What the process before this one has left.
    pub previous: PreviousFences,
    /// Interval of the periodic announcements; `None`: VIPs are never announced.
    pub announce_interval: Option<ArpInterval>,
    /// The budget for announcements.
    pub arp_budget: ArpBudget,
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
    expired: Counter,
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
        let expired = Counter::default();
        registry.register(
            "addresses_expired",
            "Owned addresses that the kernel removed because they were not renewed in time",
            expired.clone(),
        );
        Self { frames, links, fences: FenceMetrics::register(registry), first_frame, expired }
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
) -> anyhow::Result<ThreadEnd<anyhow::Result<()>>> {
    spawn_thread("vips", || run_vip_manager(config, metrics, inputs, outputs))
        .context("cannot start the VIP thread")
}

async fn run_vip_manager(
    mut config: VipManagerConfig,
    metrics: VipMetrics,
    inputs: VipManagerInputs,
    outputs: VipManagerOutputs,
) -> anyhow::Result<()> {
    let mark = AddressMark::for_instance(&config.instance);
    let addresses = AddressClient::open(mark).context("cannot open a netlink socket")?;
    let (events_tx, events_rx) = mpsc::channel(INTERFACE_EVENT_QUEUE);
    let VipManagerOutputs { installed_tx, network_tx, port_filter_tx } = outputs;
    let network_rx = network_tx.subscribe();
    let address_order = AddressOrder::new(mark, metrics.links.clone());
    let _link_monitor = AbortOnDrop::spawn(
        "link monitor",
        link_monitor::run_link_monitor(mark, events_tx, network_tx, metrics.links),
    );
    let (announced_tx, announced_rx) = watch::channel(Announcements::default());
    let takeover_timer = TakeoverTimer::new(metrics.first_frame);
    let election_heartbeat = config.election_heartbeat.clone();
    let clock = election_heartbeat.clock();
    let may_announce = move || election_heartbeat.is_fresh();
    let pending_takeovers = takeover_timer.clone();
    let on_sent =
        move |announced: &_| pending_takeovers.observe_first_frame(announced, clock.now());
    let gateway_of = move |interface: &_| first_ipv4(&network_rx.borrow().gateways(interface));
    let _announcer = config.announce_interval.map(|interval| {
        let schedule = AnnounceSchedule::new(interval, config.arp_budget.clone());
        let announcer = Announcer::new(schedule, clock, metrics.frames);
        AbortOnDrop::spawn(
            "announcer",
            announcer.run(announced_rx, may_announce, on_sent, gateway_of),
        )
    });
    let own_hello = config.own_hello;
    let lifetimes = Lifetimes::new(own_hello.is_some(), config.lease_duration);
    let PreviousFences { left_to_kernel, addresses: inherited, expire_in, .. } =
        std::mem::take(&mut config.previous);
    let (instance, left_open) = (config.instance.clone(), left_to_kernel.into_keys().collect());
    let forwarding_rx = inputs.forwarding.as_ref().map(ForwardingTables::subscribe);
    let tables = TableManager {
        port_filter: PortFilter::new(&instance, config.dsr_port, port_filter_tx),
        has_probed_filter: false,
        fences: FenceManager::new(
            instance,
            own_hello,
            config.fence_time_rx.clone(),
            left_open,
            expire_in,
            metrics.fences,
        ),
        forwarding: inputs.forwarding,
        election_heartbeat: config.election_heartbeat.clone(),
    };
    let (wanted_tables_tx, wanted_tables_rx) = watch::channel(Arc::default());
    let tables_rx = tables.start(wanted_tables_rx)?;
    let loopback_vips = LoopbackVips::new(&addresses);
    let addresses =
        if config.loopback_is_global { addresses } else { addresses.with_host_scope_on_loopback() };
    let manager = VipManager {
        fence_scope: FenceScope::new(config.arp, &inherited),
        config,
        addresses,
        wanted_tables_tx,
        tables_rx,
        tables: InstalledTables::default(),
        are_tables_new: false,
        flusher: ConntrackFlusher::start(),
        waiting: BTreeMap::new(),
        leaving_fence: BTreeMap::new(),
        forwarding_rx,
        loopback_vips,
        needs_fence: own_hello.is_some(),
        lifetimes,
        expired: metrics.expired,
        lifetime_tracker: LifetimeTracker::default(),
        are_renewals_stale: true,
        is_round_interrupted: false,
        events_rx,
        needs_sync: false,
        host: HostAddresses::default(),
        address_order,
        wanted: WantedVips::default(),
        takeover_timer,
        routed_vips_rx: inputs.routed_vips_rx,
        ownership_rx: inputs.ownership_rx,
        layer2_rx: inputs.layer2_rx,
        inherited_rx: inputs.inherited_rx,
        control_plane_rx: inputs.control_plane_rx,
        still_routed_rx: inputs.still_routed_rx,
        port_rules_rx: inputs.port_rules_rx,
        announced_tx,
        installed_tx,
        shutting_down: false,
        strict_arp_check: StrictArpCheck::default(),
        in_sync: false,
        logged_errors: LogOnce::new(),
    };
    manager.run(inputs.shutdown_rx).await
}

fn first_ipv4(addresses: &BTreeSet<IpAddr>) -> Option<Ipv4Addr> {
    addresses.iter().find_map(|address| match address {
        IpAddr::V4(address) => Some(*address),
        IpAddr::V6(_) => None,
    })
}

/// Time for which an address whose owner was lost waits for its fence.
const TAKEOVER_WAIT: Duration = Duration::from_millis(25);
/// The same for any other address. Its former owner mostly still answers, or has connections that need the forwarding table.
pub const TABLES_WAIT: Duration = Duration::from_millis(500);
/// Timeout of a netlink request, so that a lost response does not stop the loop.
const NETLINK_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which an interrupted round of renewals goes on. A short lifetime does not last for two rounds that are left out.
const ROUND_RESUME_DELAY: Duration = Duration::from_millis(20);
/// Errors that are logged per batch.
const MAX_LOGGED_ERRORS: usize = 5;
/// Addresses that are added before the first of them is announced.
const VIP_BATCH_SIZE: usize = 256;
/// Reports of what is installed while addresses are added; each takes time for all of them.
const MAX_REPORTS: usize = 8;

/// The VIP manager: installs owned addresses with a lifetime, behind a fence, and announces each as soon as it is
/// installed.
///
/// ```text
///   ownership (election) ------+
///   routed VIPs (plan) --------+
///   port rules (plan) ---------+--> request: tell the nftables thread all addresses, also those to come
///   addresses (kernel) --------+    remove:  remove addresses
///   tables (nftables thread) --+    add:     add addresses whose tables are there or late; announce each at once
///                                   publish: report what is installed
///                                   order:   move IPv4 addresses behind those of the host
/// ```
///
/// Runs on a thread of its own: the kernel may take a third of a second to add a thousand IPv6 addresses, and neither
/// hellos nor the API must wait for that.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact by itself")]
pub(crate) struct VipManager {
    config: VipManagerConfig,
    addresses: AddressClient,
    wanted_tables_tx: watch::Sender<Arc<WantedTables>>,
    tables_rx: watch::Receiver<InstalledTables>,
    /// The latest value of that channel.
    tables: InstalledTables,
    are_tables_new: bool,
    flusher: ConntrackFlusher,
    /// Addresses that are to be added.
    waiting: BTreeMap<InterfaceAddress, Waiting>,
    /// Addresses that were taken out of a fence, with that revision. An older report may still list them.
    leaving_fence: BTreeMap<(InterfaceName, IpAddr), u64>,
    forwarding_rx: Option<watch::Receiver<RulesByInterface>>,
    loopback_vips: LoopbackVips,
    needs_fence: bool,
    fence_scope: FenceScope,
    lifetimes: Lifetimes,
    expired: Counter,
    lifetime_tracker: LifetimeTracker,
    /// Addresses or their fences may have changed since it got them.
    are_renewals_stale: bool,
    /// The last round of renewals has left some that were due.
    is_round_interrupted: bool,
    events_rx: mpsc::Receiver<NetworkEvent>,
    /// Events or tables were taken over after the last comparison with the kernel.
    needs_sync: bool,
    host: HostAddresses,
    address_order: AddressOrder,
    wanted: WantedVips,
    takeover_timer: TakeoverTimer,
    routed_vips_rx: watch::Receiver<Arc<BTreeSet<InterfaceVip>>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    layer2_rx: watch::Receiver<Layer2Plan>,
    port_rules_rx: watch::Receiver<LatestPortRules>,
    inherited_rx: watch::Receiver<InheritedByInterface>,
    control_plane_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    still_routed_rx: watch::Receiver<BTreeSet<Vip>>,
    announced_tx: watch::Sender<Announcements>,
    installed_tx: watch::Sender<Arc<InstalledByInterface>>,
    shutting_down: bool,
    strict_arp_check: StrictArpCheck,
    /// Whether the last comparison found the kernel as it should be.
    in_sync: bool,
    /// Errors of the last batch.
    logged_errors: LogOnce<String>,
}

/// What an address waits for before it is added.
#[derive(Debug, Clone, Copy)]
struct Waiting {
    /// The first revision of the tables that has it.
    revision: u64,
    /// Its Service asks for a flush. That has no deadline, because it would end new connections if it came late.
    needs_flush: bool,
    /// Until then other addresses are not announced again. `None` once adding it has failed.
    expected_by: Option<Instant>,
    /// When it is added without the tables.
    deadline: Instant,
}

impl Waiting {
    fn is_over(&self, tables_revision: u64, flushed_revision: u64, now: Instant) -> bool {
        let is_flushed = !self.needs_flush || flushed_revision >= self.revision;
        is_flushed && (tables_revision >= self.revision || now >= self.deadline)
    }
}

impl VipManager {
    /// Runs until `shutdown_rx` is true and all our addresses are removed.
    async fn run(mut self, mut shutdown_rx: watch::Receiver<bool>) -> anyhow::Result<()> {
        let mut tick = Ticker::new(self.config.heartbeat.clock(), ROUND_INTERVAL)?;
        let mut next_deadline = None;
        loop {
            self.config.heartbeat.beat();
            if std::mem::take(&mut self.is_round_interrupted) {
                tick.reset_after(ROUND_RESUME_DELAY);
            }
            if std::mem::take(&mut self.are_tables_new) && self.has_late_fence() {
                // With a short lifetime an address cannot stay while the process restarts.
                self.are_renewals_stale = true;
                tick.reset_after(Duration::ZERO);
            }
            tokio::select! {
                event = self.events_rx.recv() => match event {
                    Some(event) => self.apply_event(event),
                    None => return Ok(()),
                },
                changed = self.ownership_rx.changed() => if changed.is_err() { return Ok(()) },
                changed = self.port_rules_rx.changed() => if changed.is_err() { return Ok(()) },
                Ok(()) = self.routed_vips_rx.changed() => {}
                Ok(()) = self.layer2_rx.changed() => {}
                Ok(()) = self.inherited_rx.changed() => {}
                Ok(()) = self.still_routed_rx.changed() => {}
                changed = self.tables_rx.changed() => {
                    changed.context("the nftables thread failed")?;
                    if !self.read_tables() { continue }
                }
                changed = self.flusher.changed() => changed.context("the flush of conntrack entries failed")?,
                () = sleep_until(next_deadline) => {}
                () = std::future::ready(()), if self.needs_sync => {}
                () = tick.tick() => if !self.renew().await { continue },
                () = signals::wait_for_shutdown(&mut shutdown_rx), if !self.shutting_down => self.shutting_down = true,
            }
            let started_at = Instant::now();
            self.sync().await;
            let deadlines = self.waiting.values().map(|waiting| waiting.deadline);
            next_deadline = deadlines.filter(|deadline| *deadline > started_at).min();
            if self.shutting_down && self.has_only_vips_that_stay() {
                self.uninstall_tables().await;
                return Ok(());
            }
        }
    }

    fn apply_event(&mut self, event: NetworkEvent) {
        self.address_order.observe(&event);
        self.host.apply(event);
    }

    /// Applies the events that the link monitor has queued. Returns whether there was one.
    fn apply_queued_events(&mut self) -> bool {
        let mut has_applied = false;
        while let Ok(event) = self.events_rx.try_recv() {
            self.apply_event(event);
            has_applied = true;
        }
        has_applied
    }

    /// Takes the latest report of the nftables thread.
    fn take_tables(&mut self) {
        let latest = self.tables_rx.borrow_and_update();
        self.are_tables_new |= *latest != self.tables;
        self.tables = latest.clone();
    }

    /// Takes the latest report of the nftables thread, and returns whether the addresses have to be compared again.
    fn read_tables(&mut self) -> bool {
        let reported = |manager: &Self| (manager.unfenced_interfaces(), manager.tables.can_restart);
        let before = reported(self);
        self.take_tables();
        !self.waiting.is_empty() || reported(self) != before
    }

    /// Returns whether an address was added before the fence that its interface has now.
    fn has_late_fence(&self) -> bool {
        let has_fence =
            |interface: &_| self.tables.fences.get(interface).is_some_and(Option::is_some);
        self.unfenced_interfaces().iter().any(has_fence)
    }

    /// Returns the lifetime that `address` may get now.
    fn lifetime(&self, address: &InterfaceAddress, now: Instant) -> Lifetime {
        self.lifetimes.of(self.protection(address, now))
    }

    fn protection(&self, address: &InterfaceAddress, now: Instant) -> Protection {
        if !self.fence_scope.has_address(&address.interface, address.ip) {
            return Protection::Routed;
        }
        let is_leaving = || {
            let since = self.leaving_fence.get(&(address.interface.clone(), address.ip));
            since.is_some_and(|revision| *revision > self.tables.revision)
        };
        match self.tables.fence_of(&address.interface, address.ip) {
            Some(fence) if self.leaving_fence.is_empty() || !is_leaving() => Protection::Fenced {
                count: fence.addresses.len(),
                remaining: fence.until.saturating_duration_since(now.into_std()),
            },
            _ => Protection::Unfenced,
        }
    }

    /// Splits `addresses` into batches of one lifetime each, the shortest first.
    fn batches_by_lifetime(
        &self,
        addresses: Vec<InterfaceAddress>,
    ) -> Vec<(Lifetime, Vec<InterfaceAddress>)> {
        let (now, mut by_lifetime) = (Instant::now(), BTreeMap::<_, Vec<_>>::new());
        for address in addresses {
            by_lifetime.entry(self.lifetime(&address, now)).or_default().push(address);
        }
        let batches = by_lifetime.iter().flat_map(|(lifetime, addresses)| {
            addresses.chunks(VIP_BATCH_SIZE).map(|batch| (*lifetime, batch.to_vec()))
        });
        batches.collect()
    }

    /// Returns the interfaces that should have a fence and have none, or have an address that it did not cover in time.
    fn unfenced_interfaces(&self) -> BTreeSet<InterfaceName> {
        let missing =
            self.tables.fences.iter().filter(|(_, fence)| fence.is_none()).map(|(name, _)| name);
        let late = self.lifetime_tracker.interfaces_with(self.lifetimes.unfenced);
        let late =
            self.host.network().interfaces().filter(|interface| late.contains(&interface.index));
        missing
            .chain(late.map(|interface| &interface.name))
            .filter(|_| self.needs_fence)
            .cloned()
            .collect()
    }

    /// Returns what this node owns; at shutdown only what stays installed while the process restarts.
    fn ownership(&mut self) -> Arc<OwnershipByInterface> {
        let ownership = Arc::clone(&self.ownership_rx.borrow_and_update());
        if self.shutting_down { wanted::left_to_kernel(ownership) } else { ownership }
    }

    /// Returns our addresses in the kernel.
    fn installed(&self) -> impl Iterator<Item = (&InterfaceName, IpAddr)> {
        self.host.network().our_addresses().map(|address| (&address.interface, address.ip))
    }

    /// Returns whether no interface has an address of ours that has to be removed before the process ends; false until
    /// all interfaces are listed.
    fn has_only_vips_that_stay(&mut self) -> bool {
        let left = self.ownership();
        self.host.network().is_synced() && self.wanted.may_all_stay(&left, self.installed())
    }

    /// Removes fences and the port filter, except where addresses stay while the process restarts.
    async fn uninstall_tables(&mut self) {
        let ownership = self.ownership();
        let interfaces = wanted_fences(&ownership, &BTreeSet::new(), self.host.network());
        let fences = self.update_fence_scope(&interfaces, &ownership);
        let service_vips =
            added_vips(&BTreeSet::new(), self.wanted.control_plane(), self.host.network());
        let restarting = self.wanted.restarting_interfaces(&ownership);
        self.wanted_tables_tx.send_modify(|wanted| {
            let wanted = Arc::make_mut(wanted);
            wanted.interfaces = interfaces;
            wanted.fences = fences;
            wanted.service_vips = service_vips;
            wanted.restarting = Some(restarting);
        });
        while self.tables_rx.changed().await.is_ok() {}
    }

    /// Makes the kernel match what is owned.
    async fn sync(&mut self) {
        self.apply_queued_events();
        self.needs_sync = false;
        if !self.host.network().is_synced() {
            return;
        }
        // Read the inherited addresses before the ownership: an address that is no longer inherited may have
        // become owned.
        let inherited = self.inherited_rx.borrow_and_update().clone();
        let ownership = self.ownership();
        let inputs = wanted::Inputs {
            routed: Arc::clone(&self.routed_vips_rx.borrow_and_update()),
            inherited,
            control_plane: self.control_plane_rx.borrow().clone().unwrap_or_default(),
            still_routed: self.still_routed_rx.borrow().clone(),
            shutting_down: self.shutting_down,
            can_restart: self.tables.can_restart,
        };
        self.wanted.update(inputs, &ownership);
        self.takeover_timer.update(&ownership);
        let wanted = self.wanted.all(&ownership, self.installed());
        self.are_renewals_stale = true;
        self.lifetimes.set_address_count(wanted.len());
        let network = self.host.network();
        let index_of = |name: &_| network.interface(name).map(|interface| interface.index);
        let changes = interface::diff_addresses(&wanted, network.addresses(), index_of);
        self.in_sync = changes.to_remove.is_empty() && changes.to_add.is_empty();
        self.count_expired(&changes.to_add);
        self.count_expired(&self.missing_while_unsettled(&ownership));
        self.request_tables(&ownership, &wanted, changes.to_add);

        self.remove_vips(&changes.to_remove).await;
        self.config.heartbeat.beat();
        self.add_vips(&ownership).await;
        self.publish(&ownership, self.are_more_to_add());
        self.restore_address_order(&ownership).await;
    }

    /// Moves the VIPs that are ahead of an address of the host behind it. They stay installed all the
    /// time, so they are not announced again.
    async fn restore_address_order(&mut self, ownership: &OwnershipByInterface) {
        let has_vips_ahead = timeout(NETLINK_TIMEOUT, self.address_order.refresh()).await;
        if self.shutting_down || has_vips_ahead != Ok(true) {
            return;
        }
        // A move renews the lifetime, so what a previous process has left waits until it is owned.
        let mut ahead = self.renewable(ownership);
        ahead.retain(|address| self.address_order.is_ahead(address));
        if ahead.is_empty() {
            return;
        }
        self.address_order.keep_connections(&ahead).await;
        let started_at = Instant::now();
        for (lifetime, batch) in self.batches_by_lifetime(ahead) {
            // Moving thousands of addresses takes seconds. Takeovers and renewals come first; the next round
            // moves the rest.
            if !self.may_renew() || started_at.elapsed() >= ROUND_INTERVAL / 2 {
                return;
            }
            let now = self.config.election_heartbeat.now();
            let moved = self.addresses.move_to_end(&batch, lifetime.valid);
            let Ok(errors) = timeout(NETLINK_TIMEOUT, moved).await else {
                return tracing::warn!(
                    "moving VIPs behind the address of the host timed out, retrying"
                );
            };
            // An address whose move has failed is missing now, and is added again like any other.
            self.log_errors(&errors);
            for address in &batch {
                self.address_order.forget(address);
                self.lifetime_tracker.mark_renewed(address, now, lifetime);
            }
            tracing::info!(count = batch.len(), "moved VIPs behind the address of the host");
            self.config.heartbeat.beat();
        }
    }

    /// Returns our addresses that are owned, routed or inherited.
    fn renewable(&self, ownership: &OwnershipByInterface) -> Vec<InterfaceAddress> {
        let (is_renewed, network) = (self.wanted.renewed(ownership), self.host.network());
        let mut renewable = Vec::new();
        for address in network.our_addresses() {
            if address.is_host_prefix()
                && is_renewed(&address.interface, address.ip)
                && let Some(interface) = network.interface(&address.interface)
            {
                renewable.push(InterfaceAddress {
                    interface: address.interface.clone(),
                    index: interface.index,
                    ip: address.ip,
                    prefix_len: address.prefix_len,
                });
            }
        }
        renewable
    }

    /// Has to be checked for each batch: a late renewal would restore an address that has expired.
    fn may_renew(&self) -> bool {
        self.config.election_heartbeat.is_fresh()
            && !self.ownership_rx.has_changed().unwrap_or(true)
    }

    /// Returns the owned addresses that are missing where the election is not settled, as after a pause.
    /// They are added only later, when their lifetimes are forgotten.
    fn missing_while_unsettled(&self, ownership: &OwnershipByInterface) -> Vec<InterfaceAddress> {
        let network = self.host.network();
        let mut owned = BTreeSet::new();
        for (interface, unsettled) in ownership.iter().filter(|(_, it)| !it.settled) {
            let vips = unsettled.groups.values().flat_map(|group| &group.vips);
            owned.extend(vips.map(|vip| InterfaceVip { interface: interface.clone(), vip: *vip }));
        }
        if owned.is_empty() {
            return Vec::new();
        }
        let index_of = |name: &_| network.interface(name).map(|interface| interface.index);
        interface::diff_addresses(&owned, network.addresses(), index_of).to_add
    }

    fn count_expired(&mut self, missing: &[InterfaceAddress]) {
        let now = self.config.election_heartbeat.now();
        let expired: Vec<_> = missing
            .iter()
            .filter(|address| self.lifetime_tracker.take_expired(address, now))
            .collect();
        self.report_expired(&expired);
    }

    fn report_expired(&self, expired: &[&InterfaceAddress]) {
        let Some(first) = expired.first() else { return };
        let count = expired.len();
        self.expired.inc_by(count as u64);
        tracing::warn!(count, first = %first.ip, "VIPs expired before they were renewed, adding them again; check whether kube-vip is short of CPU time");
    }

    /// Tells the nftables thread what is installed and `wanted`, and lets the addresses `to_add` wait for it.
    fn request_tables(
        &mut self,
        ownership: &OwnershipByInterface,
        wanted: &BTreeSet<InterfaceVip>,
        to_add: Vec<InterfaceAddress>,
    ) {
        let before = Arc::clone(&self.wanted_tables_tx.borrow());
        let port_rules = self.port_rules_rx.borrow_and_update().clone();
        let (revision, rules) =
            (before.revision.saturating_add(1), port_rules.clone().unwrap_or_default());
        let (known, now) = (std::mem::take(&mut self.waiting), Instant::now());
        let has_new = to_add.iter().any(|address| !known.contains_key(address));
        for address in to_add {
            let Ok(vip) = Vip::new(address.ip) else { continue };
            let waiting = known.get(&address).copied().unwrap_or_else(|| {
                let needs_flush = rules.flush_conntrack.contains(&vip);
                let is_urgent = self.takeover_timer.is_pending(&address.interface, vip)
                    && !self.is_forwarded(&address.interface, vip);
                let wait = if is_urgent { TAKEOVER_WAIT } else { self.config.tables_wait };
                Waiting {
                    revision,
                    needs_flush,
                    expected_by: Some(now + self.config.tables_wait),
                    deadline: now + wait,
                }
            });
            self.waiting.insert(address, waiting);
        }
        let to_flush = self.waiting.iter().filter(|(_, waiting)| waiting.needs_flush);
        let to_flush = to_flush.map(|(address, waiting)| (address.clone(), waiting.revision));
        self.flusher.request(to_flush.collect());
        let interfaces = wanted_fences(ownership, wanted, self.host.network());
        let fences = self.update_fence_scope(&interfaces, ownership);
        let service_vips = added_vips(wanted, self.wanted.control_plane(), self.host.network());
        if has_new
            || before.revision == 0
            || before.interfaces != interfaces
            || before.fences != fences
            || before.port_rules != port_rules
            || before.service_vips != service_vips
        {
            self.record_addresses_leaving_fence(&before.fences, &fences, revision);
            let tables = WantedTables {
                revision,
                interfaces,
                fences,
                port_rules,
                service_vips,
                restarting: None,
            };
            self.wanted_tables_tx.send_replace(Arc::new(tables));
        }
    }

    /// Returns the part of `interfaces` that belongs behind fences.
    fn update_fence_scope(
        &mut self,
        interfaces: &WantedFences,
        ownership: &OwnershipByInterface,
    ) -> WantedFences {
        let plan = self.layer2_rx.borrow_and_update().clone();
        let mut fences =
            self.fence_scope.update(interfaces, ownership, self.wanted.routed(), &plan);
        for name in self.wanted.interfaces_with_inherited_vips() {
            if let Some(fence) = fences.get_mut(name).filter(|fence| fence.role != FenceRole::Owner)
            {
                fence.role = FenceRole::KeepsInherited;
            }
        }
        fences
    }

    fn record_addresses_leaving_fence(
        &mut self,
        before: &WantedFences,
        after: &WantedFences,
        revision: u64,
    ) {
        self.leaving_fence.retain(|_, since| *since > self.tables.revision);
        for (interface, old) in before {
            let new = after.get(interface).filter(|fence| fence.index == old.index);
            let gone = old
                .addresses
                .iter()
                .filter(|ip| new.is_none_or(|fence| !fence.addresses.contains(ip)));
            self.leaving_fence.extend(gone.map(|ip| ((interface.clone(), *ip), revision)));
        }
    }

    /// Returns whether a former owner may still serve connections to `vip`. One packet without the forwarding table would reset them.
    fn is_forwarded(&self, interface: &InterfaceName, vip: Vip) -> bool {
        let rules = self
            .forwarding_rx
            .as_ref()
            .and_then(|rules_rx| rules_rx.borrow().get(interface).cloned());
        rules.is_some_and(|rules| rules.next_hops.values().any(|vips| vips.contains(&vip)))
    }

    /// The resets need the address as their source, so they come before its removal.
    async fn reset_connections(&self, removes: &[InterfaceAddress]) {
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        let mut addresses: BTreeSet<IpAddr> = removes.iter().map(|address| address.ip).collect();
        addresses
            .retain(|ip| is_reset_before_removal(*ip, self.wanted.control_plane(), &ownership));
        if !addresses.is_empty() {
            tcp_sockets::reset_connections(addresses).await;
        }
    }

    /// An address that is not ours any more must not be announced again.
    fn stop_announcing(&self, removes: &[InterfaceAddress]) {
        let removed: BTreeSet<_> =
            removes.iter().map(|address| (&address.interface, address.ip)).collect();
        self.announced_tx.send_if_modified(|Announcements { vips: announced, .. }| {
            let before = announced.len();
            announced.retain(|announced_vip| {
                !removed.contains(&(&announced_vip.interface, announced_vip.vip.ip()))
            });
            announced.len() < before
        });
    }

    async fn remove_vips(&mut self, removes: &[InterfaceAddress]) {
        if removes.is_empty() {
            return;
        }
        self.stop_announcing(removes);
        self.reset_connections(removes).await;
        self.keep_former_vips_local().await;
        match timeout(NETLINK_TIMEOUT, self.addresses.remove(removes)).await {
            Ok(errors) if errors.is_empty() => {
                for address in removes {
                    self.host.mark_removed(address);
                    self.address_order.forget(address);
                }
            }
            Ok(errors) => self.log_errors(&errors),
            Err(_) => tracing::warn!("removing VIPs timed out, retrying"),
        }
    }

    async fn keep_former_vips_local(&mut self) {
        if let Some(rules_rx) = &self.forwarding_rx {
            self.loopback_vips.sync(rules_rx, self.host.network()).await;
        }
    }

    /// Adds the addresses that have waited enough.
    async fn add_vips(&mut self, ownership: &OwnershipByInterface) {
        // A process that was suspended has missed events and must not act on old ones.
        if !self.config.election_heartbeat.is_fresh() {
            return;
        }
        self.take_tables();
        let now = Instant::now();
        let (tables_revision, flushed_revision) =
            (self.tables.revision, self.flusher.flushed_revision());
        let ready = self
            .waiting
            .iter()
            .filter(|(_, waiting)| waiting.is_over(tables_revision, flushed_revision, now));
        let ready: Vec<_> = ready.map(|(address, _)| address.clone()).collect();
        let count = ready.len().div_ceil(VIP_BATCH_SIZE);
        let mut renewed_at = now;
        for (number, addresses) in ready.chunks(VIP_BATCH_SIZE).enumerate() {
            if self.add_batch(addresses).await.is_err() {
                return tracing::warn!("adding VIPs timed out, retrying");
            }
            // Adding thousands of addresses takes seconds. The first ones may have been added before their
            // fence was installed, and so with a short lifetime.
            if self.tables_rx.has_changed().unwrap_or(false) {
                self.take_tables();
                self.needs_sync = true;
            }
            if renewed_at.elapsed() >= ROUND_INTERVAL {
                renewed_at = Instant::now();
                self.renew_lifetimes(ownership).await;
            }
            self.config.heartbeat.beat();
            // Drain the events of the link monitor: while their queue is full it waits, and its netlink
            // socket overruns.
            self.needs_sync |= self.apply_queued_events();
            if self.ownership_rx.has_changed().unwrap_or(true) {
                // The remaining addresses may not be owned any more, and the added ones must not be announced.
                return;
            }
            if number % count.div_ceil(MAX_REPORTS) == 0 && number + 1 < count {
                self.publish(ownership, true);
            }
            tokio::task::yield_now().await;
        }
    }

    async fn add_batch(&mut self, addresses: &[InterfaceAddress]) -> Result<(), Elapsed> {
        for (lifetime, batch) in self.batches_by_lifetime(addresses.to_vec()) {
            let now = self.config.election_heartbeat.now();
            let errors =
                timeout(NETLINK_TIMEOUT, self.addresses.add_all(&batch, lifetime.valid)).await?;
            if !errors.is_empty() {
                // One failed address does not hold up the others.
                self.log_errors(&errors);
                for address in batch {
                    self.waiting.entry(address).and_modify(|waiting| waiting.expected_by = None);
                }
                continue;
            }
            for address in &batch {
                self.waiting.remove(address);
                self.lifetime_tracker.mark_renewed(address, now, lifetime);
                self.host.mark_installed(address);
                self.address_order.forget(address);
            }
        }
        Ok(())
    }

    /// Returns whether addresses are about to be added: a change of ownership has interrupted that, or their tables are on the way.
    fn are_more_to_add(&self) -> bool {
        let now = Instant::now();
        let is_interrupted = self.ownership_rx.has_changed().unwrap_or(false);
        let is_new = |waiting: &Waiting| waiting.expected_by.is_some_and(|at| now < at);
        !self.waiting.is_empty() && is_interrupted || self.waiting.values().any(is_new)
    }

    /// Logs new errors; one that repeats is logged once.
    fn log_errors(&mut self, errors: &[ChangeAddressError]) {
        let current_errors = errors.iter().map(ToString::to_string);
        for error in self.logged_errors.update(current_errors).take(MAX_LOGGED_ERRORS) {
            tracing::warn!(%error, "failed to configure VIP, retrying");
        }
    }

    /// Publishes which VIPs can be announced and which are installed, and whether more are being added.
    fn publish(&mut self, ownership: &OwnershipByInterface, more_follow: bool) {
        let (vips, mut installed) =
            self.wanted.installed_state.announceable_and_installed(ownership, self.host.network());
        let unfenced = self.unfenced_interfaces();
        for (interface, vips) in &mut installed {
            vips.groups.unfenced = unfenced.contains(interface);
            vips.groups.answers_for_all_services =
                has_ipvs_without_strict_arp(interface, self.host.network());
            vips.groups.must_hand_over = self.needs_fence && !self.tables.can_restart;
        }
        self.wanted.installed_state.prune(ownership, &installed);
        tasks::send_if_changed(&self.announced_tx, Announcements { vips, more_follow });
        tasks::send_if_changed(&self.installed_tx, Arc::new(installed));
    }

    /// Renews lifetimes. Returns whether the addresses have to be compared again: with ten thousand of them that takes too
    /// long to do it every second for nothing.
    async fn renew(&mut self) -> bool {
        if !self.host.network().is_synced() || self.shutting_down {
            return true;
        }
        let unfenced = self.unfenced_interfaces();
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        self.renew_lifetimes(&ownership).await;
        self.address_order.start_round();
        self.restore_address_order(&ownership).await;
        self.keep_former_vips_local().await;
        let in_layer2 = ownership.keys().filter(|name| self.fence_scope.has_interface(name));
        self.strict_arp_check.run(in_layer2, self.host.network());
        !self.in_sync || self.unfenced_interfaces() != unfenced
    }

    async fn renew_lifetimes(&mut self, ownership: &OwnershipByInterface) {
        if std::mem::take(&mut self.are_renewals_stale) {
            let addresses = self.renewable(ownership);
            let (mut tracker, now) = (std::mem::take(&mut self.lifetime_tracker), Instant::now());
            tracker.set_addresses(addresses, |address| self.lifetime(address, now));
            self.lifetime_tracker = tracker;
        }
        let due = self.lifetime_tracker.due_renewals(self.config.election_heartbeat.now());
        for (lifetime, batch) in self.batches_by_lifetime(due) {
            if !self.may_renew() {
                self.is_round_interrupted = true;
                return;
            }
            let now = self.config.election_heartbeat.now();
            match timeout(NETLINK_TIMEOUT, self.addresses.renew(&batch, lifetime.valid)).await {
                Ok(errors) if errors.is_empty() => {
                    let late: Vec<_> = batch
                        .iter()
                        .filter(|address| self.lifetime_tracker.is_renewal_late(address, now))
                        .collect();
                    self.report_expired(&late);
                    batch.iter().for_each(|address| {
                        self.lifetime_tracker.mark_renewed(address, now, lifetime)
                    });
                }
                Ok(errors) => self.log_errors(&errors),
                Err(_) => tracing::warn!("renewing the lifetime of VIPs timed out, retrying"),
            }
            self.config.heartbeat.beat();
            tokio::task::yield_now().await;
        }
    }
}
