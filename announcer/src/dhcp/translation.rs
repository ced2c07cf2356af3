//! Keeps the tables of [`announcer_core::dhcp::mac_translation`] installed. Without one, leased VIPs are announced with the
//! hardware address of the node.

use crate::dhcp::sockets::Sockets;
use crate::kernel_features;
use crate::net::nftables::is_bridge;
use crate::table_keeper::{TableKeeper, TableRules};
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
use std::time::{Duration, Instant};
use types::state_machine::Time;

/// Entries expire, so that a crashed process leaves nothing that has an effect.
const ENTRY_LIFETIME: Duration = Duration::from_secs(65);
/// Longest time for which a shutdown waits for the ARP budget, so that each VIP gets a first
/// announcement.
const MAX_ANNOUNCE_TIME: Duration = Duration::from_millis(1_500);
/// The same for the repeats.
const MAX_REPEAT_TIME: Duration = Duration::from_millis(200);
/// Time for which frames to the hardware address of a lease are still accepted after the last
/// announcement.
const LAST_FRAMES_TIME: Duration = Duration::from_millis(50);

/// What the tables of one interface translate.
#[derive(Clone, PartialEq)]
struct TranslationRules {
    parent: ParentInterface,
    translations: MacTranslations,
}

impl TableRules for TranslationRules {
    const FEATURE: &str = "MAC translation";
    const WITHOUT_TABLE: &str = "leased addresses are announced with the MAC address of the node";
    const KINDS: [TableKind; 2] = [TableKind::MacTranslation; 2];

    fn needs_table(&self, family: TableFamily) -> bool {
        family == TableFamily::Netdev || is_bridge(&self.parent.name)
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(ENTRY_LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let (macs, lifetime) = (&self.translations, ENTRY_LIFETIME);
        if family == TableFamily::Bridge {
            let node_mac = self.parent.mac;
            return vec![mac_translation::install_bridge_batch(name, macs, node_mac, lifetime)];
        }
        let has_egress_hook = kernel_features::has(KernelFeature::MacTranslation);
        vec![mac_translation::install_batch(name, macs, lifetime, has_egress_hook)]
    }
}

/// The tables of all interfaces.
pub(super) struct TranslationTables {
    keeper: TableKeeper<TranslationRules>,
    /// VIPs whose neighbors know a hardware address that is not accepted any more.
    outdated: MacAnnouncements,
    budget: ArpBudget,
    installed: BTreeMap<ParentInterface, MacTranslations>,
}

impl TranslationTables {
    /// Removes the tables that a crashed process has left.
    pub(super) fn new(instance: &str, budget: ArpBudget) -> Self {
        Self {
            keeper: TableKeeper::without_inherited(instance),
            outdated: MacAnnouncements::default(),
            budget,
            installed: BTreeMap::new(),
        }
    }

    /// Returns when the next announcement is due.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.outdated.next_timeout()
    }

    pub(super) fn next_check(&self) -> Option<Instant> {
        self.keeper.next_check()
    }

    pub(super) fn sync(&mut self, wanted: BTreeMap<ParentInterface, MacTranslations>, now: Time) {
        self.keeper.check_if_due();
        if wanted == self.installed {
            return;
        }
        self.keeper.retain(|name| wanted.keys().any(|parent| parent.name == name));
        for (parent, translations) in wanted.clone() {
            let rules = TranslationRules { parent, translations };
            self.keeper.set(&rules.parent.name, &rules);
        }
        for (parent, before) in &self.installed {
            let is_same =
                |vip, mac| wanted.get(parent).and_then(|macs| macs.announced.get(vip)) == Some(mac);
            for (vip, _) in before.announced.iter().filter(|(vip, mac)| !is_same(vip, mac)) {
                self.outdated.add(now, parent, *vip);
            }
        }
        self.installed = wanted;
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
