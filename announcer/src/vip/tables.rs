//! The nftables thread: fences, the port filter and forwarding tables.
//!
//! ```text
//!   VIP thread --WantedTables, numbered--> nftables thread --InstalledTables, with that number--> VIP thread
//! ```
//!
//! A request to nftables waits for the transactions of other programs, and for modules to load: for seconds on a busy host. The
//! VIP thread therefore makes none. It gives an address a short lifetime until this thread reports it behind a fence.

use crate::fence::manager::{FenceManager, FencedAddresses};
use crate::forwarding::ForwardingTables;
use crate::heartbeat::Heartbeat;
use crate::kernel_features;
use crate::port_filter::PortFilter;
use crate::table_keeper::CHECK_INTERVAL;
use crate::timer::Ticker;
use announcer_core::fence::WantedFences;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::lifetime::Lifetime;
use announcer_core::model::traffic_rules::TrafficRules;
use announcer_core::port_filter::FilterRules;
use anyhow::Context;
use futures::future::OptionFuture;
use shared::tasks::{send_if_changed, spawn_thread};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::address::Vip;

/// What the VIP thread needs in the kernel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct WantedTables {
    /// Grows with every change; 0 until the interfaces are known.
    pub(super) revision: u64,
    /// All interfaces with all our addresses.
    pub(super) interfaces: WantedFences,
    /// The part of them that is announced on a segment.
    pub(super) fences: WantedFences,
    /// `None` until they are known.
    pub(super) port_rules: Option<Arc<TrafficRules>>,
    /// The addresses that this node has for Services, or is about to add.
    pub(super) service_vips: BTreeSet<Vip>,
    /// Set at the end: the interfaces whose addresses stay while the process restarts.
    pub(super) restarting: Option<BTreeSet<InterfaceName>>,
}

/// What the kernel has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct InstalledTables {
    /// The revision whose tables are installed, as far as that is possible.
    pub(super) revision: u64,
    /// `None` for an interface that should have a fence and has none.
    pub(super) fences: BTreeMap<InterfaceName, Option<FencedAddresses>>,
    /// Whether the kernel can answer for a process that restarts.
    pub(super) can_restart: bool,
}

impl InstalledTables {
    /// Returns the fence that `ip` on `interface` is behind.
    pub(super) fn fence_of(
        &self,
        interface: &InterfaceName,
        ip: IpAddr,
    ) -> Option<&FencedAddresses> {
        self.fences.get(interface)?.as_ref().filter(|fence| fence.addresses.contains(&ip))
    }
}

/// Owner of all tables of the VIPs.
pub(super) struct TableManager {
    pub(super) fences: FenceManager,
    pub(super) port_filter: PortFilter,
    /// The kernel was asked whether it can have that.
    pub(super) has_probed_filter: bool,
    pub(super) forwarding: Option<ForwardingTables>,
    pub(super) election_heartbeat: Heartbeat,
}

impl TableManager {
    /// Starts the thread. It ends after [`WantedTables::restarting`], or with the sender, and then closes the returned channel.
    pub(super) fn start(
        self,
        wanted_rx: watch::Receiver<Arc<WantedTables>>,
    ) -> anyhow::Result<watch::Receiver<InstalledTables>> {
        let (installed_tx, installed_rx) = watch::channel(InstalledTables::default());
        spawn_thread("nftables", || self.run(wanted_rx, installed_tx))
            .context("cannot start the nftables thread")?;
        Ok(installed_rx)
    }

    async fn run(
        mut self,
        mut wanted_rx: watch::Receiver<Arc<WantedTables>>,
        installed_tx: watch::Sender<InstalledTables>,
    ) {
        let mut tick = match Ticker::new(self.election_heartbeat.clock(), CHECK_INTERVAL) {
            Ok(tick) => tick,
            Err(error) => {
                return tracing::error!(%error, "cannot create the timer for nftables, stopping");
            }
        };
        let (mut wanted, mut installed) =
            (Arc::new(WantedTables::default()), InstalledTables::default());
        self.port_filter.inherit();
        loop {
            tokio::select! {
                biased;
                changed = wanted_rx.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let latest = Arc::clone(&wanted_rx.borrow_and_update());
                    self.sync(&latest);
                    wanted = latest;
                }
                () = tick.tick(), if wanted.revision > 0 => self.verify_and_repair(&wanted),
                Some(()) = OptionFuture::from(self.forwarding.as_mut().map(ForwardingTables::run)) => {}
            }
            if let Some(restarting) = &wanted.restarting {
                let filter_timeout = self.filter_timeout(&wanted);
                self.fences.shut_down(restarting, self.fences.time_until_addresses_expire());
                let has_addresses = !wanted.service_vips.is_empty();
                return self.port_filter.shut_down(has_addresses, filter_timeout);
            }
            if installed.revision == 0 && self.forwarding.is_some() {
                // Loads the modules now, and not during the first handover.
                tokio::task::spawn_blocking(|| kernel_features::has(KernelFeature::Duplication));
            }
            installed.revision = wanted.revision;
            installed.fences = self.fences.fenced();
            installed.can_restart = installed.fences.values().any(Option::is_some)
                && kernel_features::has(KernelFeature::SetDeletion);
            send_if_changed(&installed_tx, installed.clone());
        }
    }

    fn sync(&mut self, wanted: &WantedTables) {
        // The rules were published before the ownership that this follows from, and have to be in place before its addresses.
        if let Some(forwarding) = &mut self.forwarding {
            forwarding.sync();
        }
        self.fences.sync(&wanted.fences);
        self.sync_port_filter(wanted);
    }

    fn sync_port_filter(&mut self, wanted: &WantedTables) {
        let Some(port_rules) = &wanted.port_rules else { return };
        let none = FilterRules::default();
        let before = self.port_filter.rules().unwrap_or(&none);
        let rules = FilterRules::new(wanted.service_vips.iter().copied(), port_rules, before);
        self.port_filter.set_rules(rules, self.filter_timeout(wanted));
        if !self.has_probed_filter && port_rules.needs_port_filter() {
            self.has_probed_filter = true;
            // Loads the modules now, and not during the first takeover.
            tokio::task::spawn_blocking(kernel_features::has_port_filter);
        }
    }

    /// Returns the time after which all addresses have expired if this process ends now, also those behind no fence.
    fn filter_timeout(&self, wanted: &WantedTables) -> Duration {
        let count = wanted.interfaces.values().map(|interface| interface.addresses.len()).sum();
        Lifetime::long(count).fence_entry_timeout().max(self.fences.time_until_addresses_expire())
    }

    fn verify_and_repair(&mut self, wanted: &WantedTables) {
        self.fences.verify_and_repair(&wanted.fences);
        if self.election_heartbeat.is_fresh() {
            self.fences.remove_unopened(&wanted.fences);
        }
        let has_addresses = !wanted.service_vips.is_empty();
        self.port_filter.maintain(has_addresses, self.filter_timeout(wanted));
    }
}
