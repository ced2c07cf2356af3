//! The thread that places addresses: one after the other, each in its own time, and says what has come of it.

use super::network::Said;
use super::{Run, SimEvent};
use announcer_core::election::Input;
use announcer_core::model::interface_input::InstalledGroups;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// Addresses are renewed this often.
const RENEWAL: Duration = Duration::from_secs(20);
/// Pauses between the announcements of an address, as the program makes them; the last of these repeats. Each is one frame, as
/// for IPv6.
const AGAIN: [Duration; 4] = [
    Duration::from_millis(50),
    Duration::from_millis(950),
    Duration::from_secs(4),
    ANNOUNCED_EVERY,
];
/// Time between announcements of an address that has been there for long.
const ANNOUNCED_EVERY: Duration = Duration::from_secs(3);
/// Stands for an announcement that is not repeated.
const ONCE: usize = usize::MAX;

impl Run {
    /// Whether the kernel of a node would answer for an address now, if it were asked.
    pub(super) fn answers_for(&self, who: usize, ip: IpAddr) -> bool {
        self.nodes.get(who).is_some_and(|node| node.kernel.has(ip)) && self.lets_answer(who)
    }

    /// Whether a node's kernel is up, and its fence lets it answer.
    pub(super) fn lets_answer(&self, who: usize) -> bool {
        self.nodes.get(who).is_some_and(|node| {
            let live = node.kernel.live_until > node.clock(self.now);
            node.is_up() && (live || !self.circumstances.fences)
        })
    }

    /// What is owned has changed: the thread looks soon.
    pub(super) fn look_at_addresses(&mut self, who: usize) {
        let delay = Duration::from_micros(20) + self.rng.time(self.scene.placing);
        let Some(process) = self.nodes.get_mut(who).and_then(|node| node.process.as_mut()) else {
            return;
        };
        if self.circumstances.places && !process.placing {
            process.placing = true;
            let life = process.life;
            self.plan(delay, SimEvent::Places(who, life));
        }
    }

    /// What is to be on the interface of a node, and for which claim.
    fn wanted_addresses(&self, who: usize) -> BTreeMap<IpAddr, usize> {
        let process = self.nodes.get(who).and_then(|node| node.process.as_ref());
        let Some(process) = process else { return BTreeMap::new() };
        let owned =
            self.claims.iter().enumerate().filter_map(|(number, claim)| {
                Some((number, process.published.groups.get(&claim.id)?))
            });
        owned
            .flat_map(|(number, group)| group.vips.iter().map(move |vip| (vip.ip(), number)))
            .collect()
    }

    /// The thread does one thing: takes an address away, or places one. On an interface that is not settled it leaves alone
    /// what an earlier life has placed, and places nothing.
    pub(super) fn place(&mut self, who: usize, life: u64) {
        let now = self.now;
        let wanted = self.wanted_addresses(who);
        let adopted = self.nodes.get_mut(who).filter(|node| node.runs(now) && node.lives == life);
        let adopted = adopted.map(|node| node.kernel.adopt(|ip| wanted.contains_key(&ip), life));
        for ip in adopted.into_iter().flatten() {
            // As if it were new: another node may have it, too.
            self.announce(who, life, ip, 0);
        }
        let Some(node) = self.nodes.get_mut(who).filter(|node| node.runs(now)) else { return };
        let clock = node.clock(now);
        let Some(process) = node.process.as_mut().filter(|process| process.life == life) else {
            return;
        };
        let settled = process.published.settled;
        let surplus = node
            .kernel
            .addresses()
            .find(|(ip, address)| !wanted.contains_key(ip) && (settled || address.life == life));
        let missing = wanted.iter().find(|(ip, _)| settled && !node.kernel.has(**ip));
        if let Some((ip, address)) = surplus {
            node.kernel.remove(ip);
            if node.kernel.addresses().all(|(_, other)| other.claim != address.claim) {
                self.judge.has_no_more(who, address.claim);
            }
            self.note(|| format!("n{who} has {ip} of c{} no more", address.claim));
        } else if let Some((ip, claim)) = missing.map(|(ip, claim)| (*ip, *claim)) {
            node.kernel.add(ip, claim, life, clock);
            self.note(|| format!("n{who} has {ip} of c{claim}"));
            self.announce(who, life, ip, 0);
        } else {
            process.placing = false;
            self.announce_afresh(who, life, &wanted);
            return self.report_placed(who);
        }
        self.judge.kernels_changed = true;
        let delay = Duration::from_micros(20) + self.rng.time(self.scene.placing);
        self.plan(delay, SimEvent::Places(who, life));
        self.report_placed(who);
    }

    /// Everything of claims that are to be announced afresh.
    fn announce_afresh(&mut self, who: usize, life: u64, wanted: &BTreeMap<IpAddr, usize>) {
        let mut afresh = BTreeSet::new();
        if let Some(process) = self.nodes.get_mut(who).and_then(|node| node.process.as_mut()) {
            for (number, claim) in self.claims.iter().enumerate() {
                let Some(owned) = process.published.groups.get(&claim.id) else {
                    process.announced.remove(&number);
                    continue;
                };
                let before = process.announced.insert(number, owned.announce_generation);
                if before.is_some_and(|before| before != owned.announce_generation) {
                    afresh.insert(number);
                }
            }
        }
        for (ip, _) in wanted.iter().filter(|(_, claim)| afresh.contains(claim)) {
            self.announce(who, life, *ip, ONCE);
            // The program begins anew with the pauses; here the later announcements keep their times.
            self.plan(AGAIN[0], SimEvent::Announces(who, life, *ip, ONCE));
        }
    }

    /// Tells the segment where an address is, and again later; the fence keeps that back for a silent process.
    pub(super) fn announce(&mut self, who: usize, life: u64, ip: IpAddr, times: usize) {
        let now = self.now;
        let node = self.nodes.get(who).filter(|node| node.lives == life && node.process.is_some());
        let Some(node) = node.filter(|node| node.kernel.has(ip)) else { return };
        // The schedule goes on after a pause of the process, as the real one does.
        if node.runs(now) && self.lets_answer(who) {
            self.send(who, None, Said::Announcement(ip));
        }
        let delay = AGAIN.get(times).or(AGAIN.last()).filter(|_| times != ONCE);
        if let Some(delay) = delay {
            self.plan(*delay, SimEvent::Announces(who, life, ip, times + 1));
        }
    }

    /// Tells the machine what is on the interface.
    pub(super) fn report_placed(&mut self, who: usize) {
        let Some(node) = self.nodes.get_mut(who) else { return };
        let Some(process) = &mut node.process else { return };
        let life = process.life;
        let ours = node.kernel.addresses().filter(|(_, address)| address.life == life);
        let any = ours.filter_map(|(_, address)| Some(self.claims.get(address.claim)?.id));
        let owned = process.published.groups.iter().filter(|(_, group)| !group.vips.is_empty());
        let whole =
            owned.filter(|(_, group)| group.vips.iter().all(|vip| node.kernel.has(vip.ip())));
        let placed = InstalledGroups {
            complete: whole.map(|(id, _)| *id).collect(),
            present: any.collect(),
            unfenced: false,
            must_hand_over: false,
        };
        if placed != process.placed {
            process.placed = placed.clone();
            process.tell(Input::InstalledGroups(placed));
            let delay = Duration::from_micros(10) + self.rng.time(self.scene.lateness);
            self.plan(delay, SimEvent::Looks(who, life));
        }
    }

    /// Renews what is wanted, and lets expire what nobody renews.
    pub(super) fn renew(&mut self, who: usize) {
        let now = self.now;
        let wanted = self.wanted_addresses(who).into_keys().collect();
        let Some(node) = self.nodes.get_mut(who) else { return };
        let clock = node.clock(now);
        if node.runs(now) {
            node.kernel.renew(&wanted, clock);
        }
        if node.kernel.expire(clock) {
            self.judge.kernels_changed = true;
            self.look_at_addresses(who);
        }
        self.plan(RENEWAL, SimEvent::Renews(who));
    }
}
