//! A node: its power, its cable, its clock, and what its kernel answers for.

use super::arp_limit::RecentFrames;
use super::network::mac_of;
use super::process::Process;
use announcer_core::election::fence_time::short_fence_time;
use announcer_core::model::vip_groups::RESTART_TIME;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{Access, NodeHealth, NodeName};

/// A node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: NodeName,
    pub(super) mac: MacAddress,
    pub(super) interval: Duration,
    /// How long the fence lets the kernel answer for a silent process.
    pub(super) fence_time: Duration,
    pub(super) power: Power,
    pub(super) carrier: bool,
    /// Whether the API server can be reached from here.
    pub(super) api: bool,
    /// What its checks of the API or etcd say.
    pub(super) access: Access,
    pub(super) standing: NodeHealth,
    /// What the switch has seen of its ARP and NDP.
    pub(super) recent_frames: RecentFrames,
    /// How far its clock is behind, because the whole machine stood still.
    pub(super) behind: Duration,
    /// How many processes there have been.
    pub(super) lives: u64,
    pub(super) process: Option<Process>,
    pub(super) kernel: Kernel,
}

/// Whether the machine runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Power {
    On,
    Off,
    /// All of it stands still since then, and whether its clock does too.
    Frozen(Duration, bool),
}

impl Node {
    pub(super) fn new(host: usize, name: NodeName, interval: Duration) -> Self {
        Self {
            name,
            mac: mac_of(host),
            interval,
            fence_time: short_fence_time(interval),
            power: Power::Off,
            carrier: true,
            api: true,
            access: Access::Unsure,
            recent_frames: RecentFrames::default(),
            standing: NodeHealth::HEALTHY,
            behind: Duration::ZERO,
            lives: 0,
            process: None,
            kernel: Kernel::default(),
        }
    }

    /// The time by its own clock.
    pub(super) fn clock(&self, now: Duration) -> Duration {
        now.saturating_sub(self.behind)
    }

    /// Whether frames get into its kernel.
    pub(super) fn is_up(&self) -> bool {
        self.power == Power::On && self.carrier
    }

    /// Whether its process runs right now.
    pub(super) fn runs(&self, now: Duration) -> bool {
        self.power == Power::On
            && self.process.as_ref().is_some_and(|process| process.paused_until <= now)
    }
}

/// What the kernel has.
#[derive(Debug, Default)]
pub(super) struct Kernel {
    addresses: BTreeMap<IpAddr, Address>,
    /// Until then, by the node's clock, the fence lets it answer.
    pub(super) live_until: Duration,
    /// Whether it answers for a process that restarts: until another host is heard with one of the addresses.
    pub(super) left_open: bool,
    /// From then on the same holds for a process that is silent; `None` for a fence that does not yield.
    pub(super) yields_at: Option<Duration>,
}

/// An address on the interface.
#[derive(Debug, Clone, Copy)]
pub(super) struct Address {
    /// Which claim it belongs to.
    pub(super) claim: usize,
    /// Which process put it there.
    pub(super) life: u64,
    /// When it goes by itself.
    until: Duration,
}

impl Kernel {
    pub(super) fn add(&mut self, ip: IpAddr, claim: usize, life: u64, until: Duration) {
        self.addresses.insert(ip, Address { claim, life, until });
    }

    /// Makes all wanted addresses those of this process.
    pub(super) fn adopt(&mut self, is_wanted: impl Fn(IpAddr) -> bool, life: u64) {
        for (_, address) in self.addresses.iter_mut().filter(|(ip, _)| is_wanted(**ip)) {
            address.life = life;
        }
    }

    pub(super) fn remove(&mut self, ip: IpAddr) -> bool {
        self.addresses.remove(&ip).is_some()
    }

    pub(super) fn has(&self, ip: IpAddr) -> bool {
        self.addresses.contains_key(&ip)
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = (IpAddr, Address)> {
        self.addresses.iter().map(|(ip, address)| (*ip, *address))
    }

    /// The machine has lost its memory.
    pub(super) fn forget(&mut self) {
        self.addresses.clear();
        self.live_until = Duration::ZERO;
        self.left_open = false;
    }

    /// The process ends, and the next one takes back what is here.
    pub(super) fn leave_open(&mut self, clock: Duration) {
        self.live_until = clock + RESTART_TIME;
        self.left_open = true;
    }

    /// Another host says that it has this address.
    pub(super) fn hear(&mut self, ip: IpAddr, is_announcement: bool, clock: Duration) {
        let yields =
            self.left_open || is_announcement && self.yields_at.is_some_and(|at| clock >= at);
        if yields && self.has(ip) {
            self.live_until = Duration::ZERO;
        }
    }

    /// Addresses that it answers for although no process says hello.
    pub(super) fn left_to_it(&self, clock: Duration) -> BTreeSet<Vip> {
        let live = self.addresses.keys().filter(|_| self.live_until > clock);
        live.filter_map(|ip| Vip::new(*ip).ok()).collect()
    }

    /// Addresses that nobody has renewed go; whether there were any.
    pub(super) fn expire(&mut self, clock: Duration) -> bool {
        let before = self.addresses.len();
        self.addresses.retain(|_, address| address.until > clock);
        self.addresses.len() < before
    }

    /// Lets the addresses that are renewed last `until` then.
    pub(super) fn renew(&mut self, is_renewed: impl Fn(IpAddr) -> bool, until: Duration) {
        for (ip, address) in &mut self.addresses {
            if is_renewed(*ip) {
                address.until = until;
            }
        }
    }
}
