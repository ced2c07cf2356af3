//! Keeps the tables of [`announcer_core::dhcp::mac_translation`] installed. Without one, leased VIPs are announced with the
//! hardware address of the node.

use crate::dhcp::sockets::Sockets;
use crate::kernel_features;
use crate::net::nftables::{InstanceTables, NftablesTable, is_bridge};
use announcer_core::dhcp::announcements::MacAnnouncements;
use announcer_core::dhcp::frames::announcement;
use announcer_core::dhcp::leases::Leases;
use announcer_core::dhcp::mac_translation::{self, MacTranslations};
use announcer_core::dhcp::plan::ParentInterface;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use shared::clock::Clock;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::time::Duration;
use types::log_once::LogOnce;
use types::state_machine::Time;

/// Entries expire, so that a crashed process leaves nothing that has an effect.
const ENTRY_LIFETIME: Duration = Duration::from_secs(65);
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);
/// Interval at which it is checked that no other program has removed a table.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest time for which a shutdown waits for the ARP budget, so that each VIP gets a first
/// announcement.
const MAX_ANNOUNCE_TIME: Duration = Duration::from_millis(1_500);
/// The same for the repeats.
const MAX_REPEAT_TIME: Duration = Duration::from_millis(200);
/// Time for which frames to the hardware address of a lease are still accepted after the last
/// announcement.
const LAST_FRAMES_TIME: Duration = Duration::from_millis(50);

/// The tables of all interfaces.
pub(super) struct TranslationTables {
    instance: InstanceTables,
    /// By the name of their interface, and their family.
    tables: BTreeMap<(String, TableFamily), NftablesTable>,
    /// VIPs whose neighbors know a hardware address that is not accepted any more.
    outdated: MacAnnouncements,
    budget: ArpBudget,
    installed: BTreeMap<ParentInterface, MacTranslations>,
    refresh_at: Time,
    check_at: Time,
    errors: LogOnce<String>,
}

impl TranslationTables {
    /// Removes the tables that a crashed process has left.
    pub(super) fn new(instance: String, budget: ArpBudget) -> Self {
        let instance = InstanceTables::new(TableKind::MacTranslation, instance);
        instance.remove_stale([]);
        Self {
            instance,
            tables: BTreeMap::new(),
            outdated: MacAnnouncements::default(),
            budget,
            check_at: Time::START,
            installed: BTreeMap::new(),
            refresh_at: Time::START,
            errors: LogOnce::new(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        let check_at = (!self.installed.is_empty()).then_some(self.check_at);
        check_at.into_iter().chain(self.outdated.next_timeout()).min()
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
                self.outdated.add(now, parent, *vip);
            }
        }
        (self.installed, self.refresh_at) = (wanted, now + REFRESH_INTERVAL);
    }

    /// Announces the VIPs that have lost the hardware address of their lease, and that this node still owns. Clients would else wait
    /// for the next periodic announcement.
    pub(super) fn announce_outdated(
        &mut self,
        ownership: &OwnershipByInterface,
        sockets: &mut Sockets,
        now: Time,
    ) {
        self.outdated.retain(|parent, vip| {
            let owned = ownership.get(&InterfaceName(parent.name.clone()));
            owned.is_some_and(|owned| owned.groups.values().any(|group| group.vips.contains(&vip)))
        });
        self.send_announcements(sockets, now);
    }

    fn send_announcements(&mut self, sockets: &mut Sockets, now: Time) {
        for (parent, vip, permit) in self.outdated.take_due(now, &self.budget) {
            sockets.send_neighbor(&announcement(vip.ip(), parent.mac), permit);
        }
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
    pub(super) async fn shut_down(&mut self, leases: &Leases, sockets: &mut Sockets, clock: Clock) {
        let start = clock.now();
        let mut accepting = self.installed.clone();
        accepting.values_mut().for_each(|macs| macs.announced.clear());
        self.sync(accepting, start);
        self.outdated = MacAnnouncements::default();
        for wanted in leases.all().values().map(|lease| lease.wanted()) {
            if let Ok(parent) = &wanted.parent
                && self.installed.contains_key(parent)
            {
                wanted.announced.iter().for_each(|vip| self.outdated.add(start, parent, *vip));
            }
        }
        if self.outdated.has_unannounced() {
            self.announce_last_time(sockets, clock).await;
        }
        self.sync(BTreeMap::new(), start);
    }

    async fn announce_last_time(&mut self, sockets: &mut Sockets, clock: Clock) {
        let start = clock.now();
        while let Some(due_at) = self.outdated.next_timeout() {
            let limit =
                if self.outdated.has_unannounced() { MAX_ANNOUNCE_TIME } else { MAX_REPEAT_TIME };
            if due_at > start + limit {
                break;
            }
            tokio::time::sleep_until(clock.instant(due_at)).await;
            self.send_announcements(sockets, clock.now());
        }
        tokio::time::sleep(LAST_FRAMES_TIME).await;
    }
}
