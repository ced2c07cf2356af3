//! Compares owned VIP groups with the addresses in the kernel: which can be announced, which are installed in whole or
//! in part.

use crate::net::addresses::Lifetime;
use announcer_core::model::hello::{Epoch, GroupId};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::{
    AnnouncedVip, HostAddress, InterfaceAddress, InterfaceName, InterfaceVip,
};
use announcer_core::model::interface_input::{InstalledByInterface, InstalledGroups};
use announcer_core::model::vip_groups::OwnershipByInterface;
use prometheus_client::metrics::histogram::Histogram;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use types::address::Vip;
use types::state_machine::Time;

/// Remembers the addresses of each group until the last of them is removed from the interface.
#[derive(Debug, Default)]
pub(super) struct InstalledState {
    vips: BTreeMap<InterfaceName, BTreeMap<GroupId, BTreeSet<Vip>>>,
}

impl InstalledState {
    /// Adds the groups that are owned now; earlier ones are remembered.
    pub(super) fn update(&mut self, ownership: &OwnershipByInterface) {
        for (interface, owned) in ownership {
            let known = self.vips.entry(interface.clone()).or_default();
            for (id, group) in &owned.groups {
                known.entry(*id).or_default().extend(group.vips.iter().copied());
            }
        }
    }

    /// Returns whether this process has owned `vip` and does not any more.
    pub(super) fn was_released(
        &self,
        interface: &InterfaceName,
        vip: Vip,
        ownership: &OwnershipByInterface,
    ) -> bool {
        let owned = ownership
            .get(interface)
            .is_some_and(|owned| owned.groups.values().any(|group| group.vips.contains(&vip)));
        let known = self
            .vips
            .get(interface)
            .is_some_and(|groups| groups.values().any(|vips| vips.contains(&vip)));
        known && !owned
    }

    /// Returns the VIPs that can be announced, and what is installed.
    pub(super) fn announceable_and_installed(
        &self,
        ownership: &OwnershipByInterface,
        network: &HostNetwork,
    ) -> (BTreeSet<AnnouncedVip>, InstalledByInterface) {
        let present: HashSet<(&InterfaceName, IpAddr)> =
            network.addresses().iter().map(|address| (&address.interface, address.ip)).collect();
        let has = |interface, vip: &Vip| present.contains(&(interface, vip.ip()));
        let mut announced = BTreeSet::new();
        let mut installed = InstalledByInterface::new();
        for (name, owned) in ownership {
            let on_interface = installed.entry(name.clone()).or_default();
            let Some(interface) = network.interface(name) else { continue };
            for (id, group) in &owned.groups {
                let present_vips: Vec<Vip> =
                    group.vips.iter().filter(|vip| has(name, vip)).copied().collect();
                if !group.vips.is_empty() && present_vips.len() == group.vips.len() {
                    on_interface.groups.complete.insert(*id);
                }
                on_interface.vips.extend(present_vips.iter().copied());
                let Some(mac) = interface.mac.filter(|_| owned.settled) else { continue };
                announced.extend(present_vips.into_iter().map(|vip| AnnouncedVip {
                    vip,
                    interface: name.clone(),
                    index: interface.index,
                    mac,
                    announce_generation: group.announce_generation,
                }));
            }
        }
        for (name, known) in &self.vips {
            let partial = known.iter().filter(|(_, vips)| vips.iter().any(|vip| has(name, vip)));
            let partial: InstalledGroups = InstalledGroups {
                present: partial.map(|(id, _)| *id).collect(),
                ..InstalledGroups::default()
            };
            installed.entry(name.clone()).or_default().groups.present = partial.present;
        }
        (announced, installed)
    }

    /// Returns our addresses that are owned or routed; these are renewed.
    pub(super) fn renewable(
        &self,
        ownership: &OwnershipByInterface,
        is_routed: impl Fn(&InterfaceName, Vip) -> bool,
        network: &HostNetwork,
    ) -> Vec<InterfaceAddress> {
        let owned: HashSet<(&InterfaceName, IpAddr)> = ownership
            .iter()
            .flat_map(|(interface, owned)| {
                let vips = owned.groups.values().flat_map(|group| group.vips.iter());
                vips.map(move |vip| (interface, vip.ip()))
            })
            .collect();
        let owned = |address: &&HostAddress| {
            let is_routed =
                || Vip::new(address.ip).is_ok_and(|vip| is_routed(&address.interface, vip));
            let wanted = owned.contains(&(&address.interface, address.ip)) || is_routed();
            address.is_host_prefix() && wanted
        };
        let ours = network.our_addresses().filter(owned);
        ours.filter_map(|address| {
            let index = network.interface(&address.interface)?.index;
            Some(InterfaceAddress {
                interface: address.interface.clone(),
                index,
                ip: address.ip,
                prefix_len: address.prefix_len,
            })
        })
        .collect()
    }

    /// Forgets groups that are neither owned nor installed.
    pub(super) fn prune(
        &mut self,
        ownership: &OwnershipByInterface,
        installed: &InstalledByInterface,
    ) {
        for (interface, groups) in &mut self.vips {
            let owned = ownership.get(interface);
            let on_interface = installed.get(interface);
            groups.retain(|id, _| {
                owned.is_some_and(|owned| owned.groups.contains_key(id))
                    || on_interface.is_some_and(|installed| installed.groups.present.contains(id))
            });
        }
    }
}

/// VIPs that the plan wants installed, and those that it has wanted since the start of this process.
///
/// VIPs that routers send traffic for: the plan wants them installed, and they are not announced by ARP or NDP.
#[derive(Debug)]
pub(super) struct RoutedVips {
    routed_vips_rx: watch::Receiver<Arc<BTreeSet<InterfaceVip>>>,
    current: Arc<BTreeSet<InterfaceVip>>,
    previous: BTreeSet<InterfaceVip>,
}

impl RoutedVips {
    pub(super) fn new(routed_vips_rx: watch::Receiver<Arc<BTreeSet<InterfaceVip>>>) -> Self {
        Self { routed_vips_rx, current: Arc::default(), previous: BTreeSet::new() }
    }

    /// Waits for a change; forever if the sender is dropped.
    pub(super) async fn changed(&mut self) {
        if self.routed_vips_rx.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Reads the latest set; it is empty when this process shuts down.
    pub(super) fn update(&mut self, shutting_down: bool) {
        let latest = Arc::clone(&self.routed_vips_rx.borrow_and_update());
        let current = if shutting_down { Arc::default() } else { latest };
        if current != self.current {
            self.previous.extend(self.current.iter().cloned());
            self.current = current;
        }
    }

    pub(super) fn wanted(&self) -> impl Iterator<Item = &InterfaceVip> {
        self.current.iter()
    }

    pub(super) fn contains(&self, interface: &InterfaceName, vip: Vip) -> bool {
        self.current.contains(&InterfaceVip { interface: interface.clone(), vip })
    }

    /// Returns whether the VIP was wanted before and is not any more. Addresses of a previous process do not count:
    /// they may be wanted again in a moment, and packets are on their way to them.
    pub(super) fn was_released(&self, interface: &InterfaceName, vip: Vip) -> bool {
        let routed_vip = InterfaceVip { interface: interface.clone(), vip };
        self.previous.contains(&routed_vip) && !self.current.contains(&routed_vip)
    }
}

/// Lower limit for the renewals in one round; the kernel takes a third of a millisecond for each IPv6 address.
const MIN_RENEWALS: usize = 100;
/// Number of rounds over which the renewals of long lifetimes are spread.
const ROUNDS: u32 = 5;
/// Interval of the rounds.
pub(super) const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Lifetimes of addresses in the kernel, and when to renew them; an address that is not renewed expires.
#[derive(Debug, Default)]
pub(super) struct LifetimeTracker {
    /// Its time and the lifetime that it gave, by interface index and address.
    renewals: HashMap<(u32, IpAddr), (Time, Lifetime)>,
}

impl LifetimeTracker {
    /// Records that the address got `lifetime` at `now`.
    pub(super) fn mark_renewed(
        &mut self,
        address: &InterfaceAddress,
        now: Time,
        lifetime: Lifetime,
    ) {
        self.renewals.insert((address.index, address.ip), (now, lifetime));
    }

    /// Forgets a missing address. Returns whether its lifetime had ended.
    pub(super) fn take_expired(&mut self, address: &InterfaceAddress, now: Time) -> bool {
        // The time of a renewal is taken before the request, and the kernel may remove an address 20 ms early.
        let has_ended = |(at, lifetime): (Time, Lifetime)| {
            now.since(at).saturating_add(Duration::from_millis(20)) >= lifetime.valid
        };
        self.renewals.remove(&(address.index, address.ip)).is_some_and(has_ended)
    }

    /// Returns the indexes of the interfaces on which an address was last given `lifetime`.
    pub(super) fn interfaces_with(&self, lifetime: Lifetime) -> BTreeSet<u32> {
        let with = self.renewals.iter().filter(|(_, (_, given))| *given == lifetime);
        with.map(|((index, _), _)| *index).collect()
    }

    /// Returns those of `addresses` that are due, the oldest renewal first. Of those that can wait, at most a fifth of all
    /// are returned at a time, so that the kernel is not busy for long. Addresses that are not passed are forgotten.
    pub(super) fn select_due_renewals(
        &mut self,
        addresses: Vec<InterfaceAddress>,
        now: Time,
        lifetime: impl Fn(&InterfaceAddress) -> Lifetime,
    ) -> Vec<InterfaceAddress> {
        let before = std::mem::take(&mut self.renewals);
        self.renewals.reserve(before.len());
        let max_renewals = (addresses.len() / ROUNDS as usize).max(MIN_RENEWALS);
        let (mut urgent, mut due) = (Vec::new(), Vec::new());
        for address in addresses {
            let key = (address.index, address.ip);
            let last = before.get(&key).copied();
            self.renewals.extend(last.map(|last| (key, last)));
            let wanted = lifetime(&address).renew_interval;
            let interval = last.map_or(wanted, |(_, given)| given.renew_interval.min(wanted));
            // A round that comes a little early must not leave the address to the next one.
            let is_due = |at| now.since(at).saturating_add(ROUND_INTERVAL / 2) >= interval;
            if last.is_none_or(|(at, _)| is_due(at)) {
                let can_wait = interval > ROUND_INTERVAL * ROUNDS;
                if can_wait { &mut due } else { &mut urgent }
                    .push((last.map(|(at, _)| at), address));
            }
        }
        urgent.sort_by_key(|(last, _)| *last);
        due.sort_by_key(|(last, _)| *last);
        urgent
            .into_iter()
            .chain(due.into_iter().take(max_renewals))
            .map(|(_, address)| address)
            .collect()
    }
}

/// Measures how long addresses of a failed owner are not announced: from its last hello to our first frame. The VIP
/// manager reports takeovers, the announcer reports frames.
#[derive(Debug, Clone)]
pub(super) struct TakeoverTimer {
    first_frame: Histogram,
    pending: Arc<Mutex<BTreeMap<InterfaceName, PendingTakeovers>>>,
}

/// Takeovers on one interface.
#[derive(Debug, Default)]
struct PendingTakeovers {
    /// Known VIP groups, with their epoch.
    known_epochs: BTreeMap<GroupId, Epoch>,
    /// Addresses not announced yet, with the time of the last hello of their owner.
    lost_at: BTreeMap<Vip, Time>,
}

impl TakeoverTimer {
    /// Creates a timer that records into `first_frame`.
    pub(super) fn new(first_frame: Histogram) -> Self {
        Self { first_frame, pending: Arc::default() }
    }

    /// Reads which groups are owned now. An address that is added to a group later was not lost with the owner.
    pub(super) fn update(&self, ownership: &OwnershipByInterface) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.retain(|interface, _| ownership.contains_key(interface));
        for (interface, owned) in ownership {
            if !pending.contains_key(interface) {
                pending.insert(interface.clone(), PendingTakeovers::default());
            }
            let Some(PendingTakeovers { known_epochs, lost_at }) = pending.get_mut(interface)
            else {
                continue;
            };
            known_epochs.retain(|id, _| owned.groups.contains_key(id));
            for (id, group) in &owned.groups {
                if known_epochs.insert(*id, group.epoch) == Some(group.epoch) {
                    continue;
                }
                for vip in &group.vips {
                    match group.owner_lost_at {
                        Some(at) => drop(lost_at.insert(*vip, at)),
                        None => drop(lost_at.remove(vip)),
                    }
                }
            }
        }
    }

    /// Returns whether the owner of `vip` on `interface` was lost, and it has not been announced since.
    pub(super) fn is_pending(&self, interface: &InterfaceName, vip: Vip) -> bool {
        let pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        pending.get(interface).is_some_and(|losses| losses.lost_at.contains_key(&vip))
    }

    /// Records that a frame for `announced` was sent at `now`.
    pub(super) fn observe_first_frame(&self, announced: &AnnouncedVip, now: Time) {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let lost_at = pending
            .get_mut(&announced.interface)
            .and_then(|losses| losses.lost_at.remove(&announced.vip));
        if let Some(at) = lost_at {
            self.first_frame.observe(Duration::as_secs_f64(&now.since(at)));
        }
    }
}

#[cfg(test)]
mod tests;
