//! Fences of all interfaces: installed before the first address, renewed, and installed again when somebody removes them.
//!
//! Each hello that leaves opens the fence, by a rule in [`announcer_core::fence::table`].

use crate::fence::{ChangeFenceError, Fence, InstallFenceError, Opening, split_addresses};
use crate::kernel_features;
use crate::net::nftables::InstanceTables;
use announcer_core::fence::table::{self, HelloMatch, Layout, WithoutEgress};
use announcer_core::fence::{FenceRole, WantedFence, WantedFences};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::lifetime::Lifetime;
use announcer_core::model::vip_groups::RESTART_TIME;
use announcer_core::wire::nftables::TableKind;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Entries are renewed this long before they would shorten the lifetime of an address.
const RENEW_LEAD: Duration = Duration::from_secs(2);

/// Time for which a fence is held open without hellos. That is renewed once a second.
const HOLD_OPEN_TIME: Duration = Duration::from_secs(4);

/// Metrics of the fences.
#[derive(Debug, Clone, Default)]
pub struct FenceMetrics(Family<FenceLabels, Gauge>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FenceLabels {
    interface: String,
}

impl FenceMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "fence_installed",
            "1 if the kernel has the fence of an interface, 0 if it cannot be installed",
            metrics.0.clone(),
        );
        metrics
    }

    /// Records whether `interface` has its fence.
    pub fn set(&self, interface: &InterfaceName, installed: bool) {
        let labels = FenceLabels { interface: interface.0.clone() };
        self.0.get_or_create(&labels).set(installed.into());
    }

    fn remove(&self, interface: &InterfaceName) {
        self.0.remove(&FenceLabels { interface: interface.0.clone() });
    }
}

/// The addresses behind a fence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FencedAddresses {
    pub(crate) addresses: Arc<BTreeSet<IpAddr>>,
    /// None of their entries expires before this.
    pub(crate) until: Instant,
}

/// A fence that this process has installed.
#[derive(Debug)]
struct InstalledFence {
    fence: Fence,
    /// Kernel index of its interface.
    index: u32,
    /// Time for which a hello opens it.
    timeout: Duration,
    entries: FencedAddresses,
    /// Number of checks that found it closed; `None` once it has been open.
    closed_checks: Option<u32>,
}

/// All fences of this process.
#[derive(Debug)]
pub(crate) struct FenceManager {
    tables: InstanceTables,
    /// How fences recognise our hellos; without hellos there are no fences.
    own_hello: Option<HelloMatch>,
    timeout_rx: watch::Receiver<Duration>,
    /// `None` where installing has failed; that is tried again with the next check.
    installed: BTreeMap<InterfaceName, Option<InstalledFence>>,
    /// Interfaces on which no hello opens a fence, with their kernel index.
    blind: BTreeMap<InterfaceName, u32>,
    /// Interfaces on which the kernel still answers for the process before this one.
    left_open: BTreeSet<InterfaceName>,
    started_at: Instant,
    /// No address that was behind a fence of this process, or of the one before, has a lifetime beyond this.
    addresses_expire_by: Instant,
    /// Whether the fences of a previous process have been replaced or removed.
    cleaned_up: bool,
    metrics: FenceMetrics,
}

impl FenceManager {
    pub(crate) fn new(
        instance: String,
        own_hello: Option<HelloMatch>,
        timeout_rx: watch::Receiver<Duration>,
        left_open: BTreeSet<InterfaceName>,
        inherited_lifetime: Duration,
        metrics: FenceMetrics,
    ) -> Self {
        Self {
            tables: InstanceTables::new(TableKind::Fence, instance),
            own_hello,
            timeout_rx,
            installed: BTreeMap::new(),
            blind: BTreeMap::new(),
            left_open,
            started_at: Instant::now(),
            addresses_expire_by: Instant::now() + inherited_lifetime,
            cleaned_up: false,
            metrics,
        }
    }

    /// Makes the fences match `wanted`.
    pub(crate) fn sync(&mut self, wanted: &WantedFences) {
        for (interface, installed) in
            self.installed.extract_if(.., |interface, _| !wanted.contains_key(interface))
        {
            self.metrics.remove(&interface);
            uninstall(installed);
        }
        self.blind.retain(|interface, index| {
            wanted.get(interface).is_some_and(|fence| fence.index == *index)
        });
        self.addresses_expire_by = Instant::now() + self.time_until_addresses_expire();
        if let Some(hello) = self.own_hello {
            wanted.iter().for_each(|(interface, wanted)| self.sync_one(interface, wanted, &hello));
        }
        self.hold_open(wanted);
        // Remove stale fences only now, when new ones cover the addresses that a previous process left
        // behind.
        if !std::mem::replace(&mut self.cleaned_up, true) {
            self.uninstall_stale();
        }
    }

    fn hold_open(&self, wanted: &WantedFences) {
        for (interface, _) in
            wanted.iter().filter(|(_, fence)| fence.role == FenceRole::KeepsInherited)
        {
            let Some(Some(InstalledFence { fence, .. })) = self.installed.get(interface) else {
                continue;
            };
            if let Err(error) = fence.table.change(&table::reopen_batch(
                fence.table.name(),
                &fence.layout,
                HOLD_OPEN_TIME,
            )) {
                tracing::warn!(%interface, %error, "failed to hold the nftables fence open, retrying");
            }
        }
    }

    /// Returns how long the kernel may keep an address that is not renewed any more. Fewer addresses get shorter lifetimes, but
    /// keep their long ones until they are renewed.
    pub(crate) fn time_until_addresses_expire(&self) -> Duration {
        let counts = self.installed.values().flatten().map(|fence| fence.entries.addresses.len());
        let timeout = Lifetime::long(counts.max().unwrap_or_default()).fence_entry_timeout();
        timeout.max(self.addresses_expire_by.saturating_duration_since(Instant::now()))
    }

    fn sync_one(&mut self, interface: &InterfaceName, wanted: &WantedFence, hello: &HelloMatch) {
        if wanted.role == FenceRole::Undecided && self.left_open.contains(interface) {
            return;
        }
        // Where this node still owns something, the new fence begins open, so that the kernel never stops answering.
        let mut begins_open = self.left_open.remove(interface) && wanted.role != FenceRole::Standby;
        match self.installed.get_mut(interface) {
            Some(None) => return,
            Some(Some(old))
                if old.index == wanted.index
                    && old.fence.layout == layout(wanted)
                    && old.timeout == *self.timeout_rx.borrow() =>
            {
                let Err(error) = old.update(&wanted.addresses, self.addresses_expire_by) else {
                    return;
                };
                tracing::warn!(%error, "failed to update nftables fence, reinstalling it");
            }
            Some(Some(old)) => {
                begins_open = old.index == wanted.index && old.fence.is_open().unwrap_or(false)
            }
            None => {}
        }
        let is_possible = !self.blind.contains_key(interface) && kernel_features::has_fence();
        let installed =
            is_possible.then(|| self.install(interface, wanted, hello, begins_open)).flatten();
        self.metrics.set(interface, installed.is_some());
        self.installed.insert(interface.clone(), installed);
    }

    fn install(
        &mut self,
        interface: &InterfaceName,
        wanted: &WantedFence,
        hello: &HelloMatch,
        begins_open: bool,
    ) -> Option<InstalledFence> {
        let now = Instant::now();
        let timeout = entry_timeout(wanted.addresses.len(), self.addresses_expire_by, now);
        let addresses = Vec::from_iter(wanted.addresses.iter().copied());
        let opening = Opening { hello: *hello, timeout: *self.timeout_rx.borrow(), begins_open };
        let fence = self.tables.install(
            &interface.0,
            |name| Fence::install(name, layout(wanted), &opening, &addresses, timeout),
            |error, cause| {
                tracing::warn!(%error, cause, "nftables fence unavailable, using short address lifetimes");
            },
        )?;
        let entries =
            FencedAddresses { addresses: Arc::clone(&wanted.addresses), until: now + timeout };
        Some(InstalledFence {
            fence,
            index: wanted.index,
            timeout: opening.timeout,
            entries,
            closed_checks: Some(0),
        })
    }

    /// Installs fences again that somebody has removed or that could not be installed, and renews their entries. Has to be called
    /// once a second.
    pub(crate) fn verify_and_repair(&mut self, wanted: &WantedFences) {
        self.installed.retain(|_, slot| {
            slot.as_ref().is_some_and(|installed| installed.fence.table.verify("fence"))
        });
        if !self.left_open.is_empty() && self.started_at.elapsed() > RESTART_TIME {
            self.left_open.clear();
            self.cleaned_up = false;
        }
        self.sync(wanted);
    }

    /// Removes new fences that do not open although this process sends hellos as an owner: they would silence its VIPs for
    /// ever. Has to be called once a second while hellos are sent.
    pub(crate) fn remove_unopened(&mut self, wanted: &WantedFences) {
        // Longer than the time between two hellos, which is a third of the timeout at most.
        let max_checks = u32::try_from(self.timeout_rx.borrow().as_secs() / 3)
            .unwrap_or(u32::MAX)
            .saturating_add(2);
        let sends_hellos = |fence: &WantedFence| fence.role == FenceRole::Owner && fence.carrier;
        for (interface, _) in wanted.iter().filter(|(_, fence)| sends_hellos(fence)) {
            let Some(slot) = self.installed.get_mut(interface) else { continue };
            let Some(InstalledFence { fence, index, .. }) =
                slot.take_if(|installed| installed.count_closed_check() >= max_checks)
            else {
                continue;
            };
            tracing::warn!(
                %interface,
                "nftables fence does not recognise hellos, removing it and using short address lifetimes"
            );
            self.metrics.set(interface, false);
            match fence.uninstall() {
                Ok(()) => drop(self.blind.insert(interface.clone(), index)),
                // The fence will be installed again and found closed again, which retries the removal.
                Err(error) => tracing::warn!(%error, "failed to remove nftables fence, retrying"),
            }
        }
    }

    /// Returns the addresses behind each fence; `None` for interfaces that should have one and have none.
    pub(crate) fn fenced(&self) -> BTreeMap<InterfaceName, Option<FencedAddresses>> {
        let entries = |slot: &Option<InstalledFence>| Some(slot.as_ref()?.entries.clone());
        self.installed.iter().map(|(interface, slot)| (interface.clone(), entries(slot))).collect()
    }

    /// Leaves the fences of `restarting` interfaces open, and the addresses behind them to the kernel, with entries that last
    /// for `timeout`. Removes all others, also those of a previous process.
    pub(crate) fn shut_down(&mut self, restarting: &BTreeSet<InterfaceName>, timeout: Duration) {
        // Nothing is awaited any more that the process before this one has left.
        self.left_open.clear();
        for (interface, installed) in std::mem::take(&mut self.installed) {
            match installed {
                Some(installed) if restarting.contains(&interface) => {
                    match installed.leave_open(timeout) {
                        Ok(()) => drop(self.left_open.insert(interface)),
                        Err(error) => tracing::warn!(
                            %interface, %error,
                            "cannot keep VIPs on this node during the restart, another node takes over"
                        ),
                    }
                }
                installed => uninstall(installed),
            }
        }
        self.uninstall_stale();
    }

    /// Removes fences of a previous process that this one does not use.
    fn uninstall_stale(&self) {
        let installed = self
            .installed
            .iter()
            .filter_map(|(interface, slot)| slot.as_ref().and(Some(interface)));
        self.tables.remove_stale(installed.chain(&self.left_open));
    }
}

impl InstalledFence {
    /// Makes the entries those of `wanted`, and renews all when it is time.
    fn update(
        &mut self,
        wanted: &Arc<BTreeSet<IpAddr>>,
        addresses_expire_by: Instant,
    ) -> Result<(), ChangeFenceError> {
        let now = Instant::now();
        let needed = Lifetime::long(wanted.len()).fence_entry_timeout() + RENEW_LEAD;
        let is_due = self.entries.until <= now + needed;
        // A new entry must not end before the others.
        let timeout = entry_timeout(wanted.len(), addresses_expire_by.max(self.entries.until), now);
        let known = &self.entries.addresses;
        if !is_due && Arc::ptr_eq(known, wanted) {
            return Ok(());
        }
        let new: Vec<_> =
            wanted.iter().copied().filter(|ip| is_due || !known.contains(ip)).collect();
        let gone: Vec<_> = known.difference(wanted).copied().collect();
        self.fence.add_addresses(&new, timeout)?;
        self.fence.remove_addresses(&gone)?;
        let until = if is_due { now + timeout } else { self.entries.until };
        self.entries = FencedAddresses { addresses: Arc::clone(wanted), until };
        Ok(())
    }

    /// Returns how many checks have found it closed, unless it has ever been open.
    fn count_closed_check(&mut self) -> u32 {
        self.closed_checks = self.closed_checks.and_then(|count| match self.fence.is_open() {
            Ok(true) => None,
            Ok(false) => Some(count.saturating_add(1)),
            // A table that is gone is installed again.
            Err(_) => Some(count),
        });
        self.closed_checks.unwrap_or_default()
    }

    /// Leaves the fence open while this process restarts.
    fn leave_open(self, lifetime: Duration) -> Result<(), InstallFenceError> {
        let (name, layout) = (self.fence.table.name().clone(), self.fence.layout);
        let addresses = Vec::from_iter(self.entries.addresses.iter().copied());
        let (first, more) = split_addresses(&addresses);
        let batch = table::leave_open_batch(&name, &layout, RESTART_TIME, first, lifetime);
        Fence::create(name, layout, batch, more, lifetime).map(drop)
    }
}

/// Returns the timeout of one of `count` entries: until its renewal an address may get its whole lifetime. It ends no sooner than
/// `earliest_end`.
fn entry_timeout(count: usize, earliest_end: Instant, now: Instant) -> Duration {
    let lifetime = Lifetime::long(count);
    let timeout = lifetime.fence_entry_timeout() + lifetime.renew_interval + RENEW_LEAD;
    timeout.max(earliest_end.saturating_duration_since(now))
}

fn layout(wanted: &WantedFence) -> Layout {
    let WantedFence { index, ipv4, ipv6, .. } = *wanted;
    let lacks_egress = kernel_features::is_known_missing(KernelFeature::EgressHook);
    Layout {
        others: wanted.others.iter().map(|other| other.0.clone()).collect(),
        without_egress: lacks_egress.then_some(WithoutEgress { index, ipv4, ipv6 }),
        can_close: kernel_features::has(KernelFeature::SetDeletion),
    }
}

fn uninstall(installed: Option<InstalledFence>) {
    if let Some(Err(error)) = installed.map(|installed| installed.fence.uninstall()) {
        tracing::warn!(%error, "failed to remove nftables fence, it is replaced at next start");
    }
}
