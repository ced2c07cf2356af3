//! Keeps the tables of [`announcer_core::dhcp::mac_translation`] installed. Without one, leased VIPs are announced with the
//! hardware address of the node.

use crate::kernel_features;
use crate::net::nftables::{InstanceTables, NftablesTable, is_bridge};
use crate::net::packet_socket::PacketSocket;
use announcer_core::dhcp::frames::announcement;
use announcer_core::dhcp::leases::Leases;
use announcer_core::dhcp::mac_translation::{self, MacTranslations};
use announcer_core::dhcp::plan::ParentInterface;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;
use types::address::Vip;
use types::log_once::LogOnce;
use types::state_machine::Time;

/// Entries expire, so that a crashed process leaves nothing that has an effect.
const ENTRY_LIFETIME: Duration = Duration::from_secs(65);
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);
/// Interval at which it is checked that no other program has removed a table.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Rounds of announcements when a VIP loses the hardware address of its lease, and the time between them.
const ANNOUNCE_ROUNDS: u32 = 3;
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(50);

/// The tables of all interfaces.
pub(super) struct TranslationTables {
    instance: InstanceTables,
    /// By the name of their interface, and their family.
    tables: BTreeMap<(String, TableFamily), NftablesTable>,
    /// VIPs whose neighbors know a hardware address that is not accepted any more, with the rounds of announcements that are left.
    outdated: BTreeMap<ParentInterface, (BTreeSet<Vip>, u32)>,
    announce_at: Time,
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
            outdated: BTreeMap::new(),
            announce_at: Time::START,
            check_at: Time::START,
            installed: BTreeMap::new(),
            refresh_at: Time::START,
            errors: LogOnce::new(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        let check_at = (!self.installed.is_empty()).then_some(self.check_at);
        check_at.into_iter().chain((!self.outdated.is_empty()).then_some(self.announce_at)).min()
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
        let unused = self.tables.extract_if(.., |(name, _), _| !is_wanted(name));
        let mut results: Vec<_> =
            unused.map(|(_, table)| Ok(table.remove(Batch::default())?)).collect();
        results.extend(wanted.iter().map(|(parent, macs)| self.install(parent, macs)));
        let errors = results.into_iter().filter_map(|result| Some(result.err()?.to_string()));
        for error in self.errors.update(errors) {
            tracing::warn!(%error, "failed to install nftables table for the MAC addresses of DHCP leases");
        }
        for (parent, before) in &self.installed {
            let is_same =
                |vip, mac| wanted.get(parent).and_then(|macs| macs.announced.get(vip)) == Some(mac);
            for (vip, _) in before.announced.iter().filter(|(vip, mac)| !is_same(vip, mac)) {
                let (vips, rounds) = self.outdated.entry(parent.clone()).or_default();
                vips.insert(*vip);
                *rounds = ANNOUNCE_ROUNDS;
            }
        }
        (self.installed, self.refresh_at) = (wanted, now + REFRESH_INTERVAL);
    }

    /// Announces the VIPs that have lost the hardware address of their lease, and that this node still owns. Clients would else wait
    /// for the next periodic announcement.
    pub(super) fn announce_outdated(&mut self, ownership: &OwnershipByInterface, now: Time) {
        if now < self.announce_at {
            return;
        }
        self.announce_at = now + ANNOUNCE_INTERVAL;
        self.outdated.retain(|parent, (vips, rounds)| {
            let Some(owned) = ownership.get(&InterfaceName(parent.name.clone())) else {
                return false;
            };
            vips.retain(|vip| owned.groups.values().any(|group| group.vips.contains(vip)));
            if !vips.is_empty()
                && let Ok(socket) = PacketSocket::open(parent.index)
            {
                vips.iter().for_each(|vip| drop(socket.send(&announcement(vip.ip(), parent.mac))));
            }
            *rounds -= 1;
            *rounds > 0 && !vips.is_empty()
        });
    }

    fn install(
        &mut self,
        parent: &ParentInterface,
        translations: &MacTranslations,
    ) -> io::Result<()> {
        let name = self.instance.name(&parent.name).map_err(io::Error::other)?;
        let has_egress_hook = kernel_features::has(KernelFeature::MacTranslation);
        let batch =
            mac_translation::install_batch(&name, translations, ENTRY_LIFETIME, has_egress_hook);
        self.install_table(TableFamily::Netdev, &name, batch)?;
        if is_bridge(&parent.name) {
            let batch = mac_translation::install_bridge_batch(
                &name,
                translations,
                parent.mac,
                ENTRY_LIFETIME,
            );
            self.install_table(TableFamily::Bridge, &name, batch)?;
        }
        Ok(())
    }

    fn install_table(
        &mut self,
        family: TableFamily,
        name: &TableName,
        batch: Batch,
    ) -> io::Result<()> {
        match self.tables.entry((name.interface().to_owned(), family)) {
            Entry::Occupied(mut table) => table.get_mut().install([batch])?,
            Entry::Vacant(vacant) => {
                _ = vacant.insert(NftablesTable::create(family, name.clone(), [batch])?)
            }
        }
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
            for _ in 0..ANNOUNCE_ROUNDS {
                frames.iter().for_each(|frame| drop(socket.send(frame)));
                tokio::time::sleep(ANNOUNCE_INTERVAL).await;
            }
        }
        self.sync(BTreeMap::new(), now);
    }
}
