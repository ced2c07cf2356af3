//! Keeps the tables of [`announcer_core::dhcp::mac_translation`] installed. Without one, leased VIPs are announced with the
//! hardware address of the node.

use crate::kernel_features;
use crate::net::nftables::{InstanceTables, NftablesTable};
use crate::net::packet_socket::PacketSocket;
use announcer_core::dhcp::frames::announcement;
use announcer_core::dhcp::leases::Leases;
use announcer_core::dhcp::mac_translation::{self, MacTranslations};
use announcer_core::dhcp::plan::ParentInterface;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use types::log_once::LogOnce;
use types::state_machine::Time;

/// Entries expire, so that a crashed process leaves nothing that has an effect.
const ENTRY_LIFETIME: Duration = Duration::from_secs(65);
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);
/// Interval at which it is checked that no other program has removed a table.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Rounds of announcements at shutdown, and the time after each in which frames to the old address are still accepted.
const SHUTDOWN_ROUNDS: u32 = 3;
const SHUTDOWN_ROUND_TIME: Duration = Duration::from_millis(50);

/// The tables of all interfaces.
pub(super) struct TranslationTables {
    instance: InstanceTables,
    /// By the name of their interface.
    tables: BTreeMap<String, NftablesTable>,
    installed: BTreeMap<ParentInterface, MacTranslations>,
    refresh_at: Time,
    check_at: Time,
    errors: LogOnce<String>,
}

impl TranslationTables {
    /// Removes the tables that a crashed process has left.
    pub(super) fn new(instance: String) -> Self {
        let instance = InstanceTables::new(TableKind::MacTranslation, instance);
        instance.remove_stale([]);
        Self {
            instance,
            tables: BTreeMap::new(),
            check_at: Time::START,
            installed: BTreeMap::new(),
            refresh_at: Time::START,
            errors: LogOnce::new(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        (!self.installed.is_empty()).then_some(self.check_at)
    }

    pub(super) fn sync(&mut self, wanted: BTreeMap<ParentInterface, MacTranslations>, now: Time) {
        if now >= self.check_at {
            self.check_at = now + CHECK_INTERVAL;
            if !self.tables.values().all(|table| table.verify("MAC translation")) {
                self.refresh_at = now;
            }
        }
        if wanted == self.installed && now < self.refresh_at {
            return;
        }
        let is_wanted = |name: &str| wanted.keys().any(|parent| parent.name == name);
        let unused = self.tables.extract_if(.., |name, _| !is_wanted(name));
        let mut results: Vec<_> =
            unused.map(|(_, table)| Ok(table.remove(Batch::default())?)).collect();
        results.extend(wanted.iter().map(|(parent, macs)| self.install(&parent.name, macs)));
        let errors = results.into_iter().filter_map(|result| Some(result.err()?.to_string()));
        for error in self.errors.update(errors) {
            tracing::warn!(%error, "failed to install nftables table, leased VIPs have the MAC address of this node");
        }
        (self.installed, self.refresh_at) = (wanted, now + REFRESH_INTERVAL);
    }

    fn install(&mut self, parent: &str, translations: &MacTranslations) -> io::Result<()> {
        let name = self.instance.name(parent).map_err(io::Error::other)?;
        let has_egress_hook = kernel_features::has(KernelFeature::MacTranslation);
        let batch =
            mac_translation::install_batch(&name, translations, ENTRY_LIFETIME, has_egress_hook);
        if let Some(table) = self.tables.get_mut(parent) {
            return Ok(table.install([batch])?);
        }
        let table = NftablesTable::create(TableFamily::Netdev, name, [batch])?;
        self.tables.insert(parent.to_owned(), table);
        Ok(())
    }

    /// Tells neighbors that the VIPs are at the hardware address of the node, and removes the tables.
    pub(super) async fn shut_down(&mut self, leases: &Leases, now: Time) {
        let mut accepting = self.installed.clone();
        accepting.values_mut().for_each(|macs| macs.announced.clear());
        self.sync(accepting, now);
        for parent in self.installed.keys() {
            let Ok(socket) = PacketSocket::open(parent.index) else { continue };
            let wanted = leases.all().values().map(|lease| lease.wanted());
            let on_parent = wanted.filter(|lease| lease.parent.as_ref() == Ok(parent));
            let vips = on_parent.flat_map(|lease| &lease.announced);
            let frames: Vec<_> = vips.map(|vip| announcement(vip.ip(), parent.mac)).collect();
            for _ in 0..SHUTDOWN_ROUNDS {
                frames.iter().for_each(|frame| drop(socket.send(frame)));
                tokio::time::sleep(SHUTDOWN_ROUND_TIME).await;
            }
        }
        self.sync(BTreeMap::new(), now);
    }
}
