//! The thread that places addresses: one after the other, each in its own time, and says what has come of it.

use super::network::{GATEWAY_IPV4, Said};
use super::{Run, SimEvent};
use announcer_core::election::Input;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::config::ArpInterval;
use announcer_core::model::interface::{AnnouncedVip, InterfaceName};
use announcer_core::model::interface_input::InstalledGroups;
use announcer_core::vip::announce_schedule::{
    self, AnnounceSchedule, Announcements, FrameKind, Output,
};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use types::address::Vip;
use types::state_machine::{StateMachine, Time};

/// Addresses are renewed this often.
const RENEWAL: Duration = Duration::from_secs(20);

/// The real schedule of announcements.
#[derive(Debug)]
pub(super) struct Announcer {
    schedule: AnnounceSchedule,
    /// When it will be woken.
    alarm: Option<Duration>,
}

impl Announcer {
    pub(super) fn new(interval: Duration, budget: ArpBudget, has_gateway: bool) -> Self {
        let interval = ArpInterval { duration: interval, is_configured: false };
        let mut schedule = AnnounceSchedule::new(interval, budget);
        let routers = has_gateway.then_some((0, GATEWAY_IPV4)).into_iter().collect();
        schedule.handle_input(Time::START, announce_schedule::Input::RoutersChanged(routers));
        Self { schedule, alarm: None }
    }

    pub(super) fn on_router_reply(&mut self, now: Time, ip: IpAddr) {
        let Ok(vip) = Vip::new(ip) else { return };
        let reply = announce_schedule::Input::ReplyReceived { index: 0, from: GATEWAY_IPV4, vip };
        self.schedule.handle_input(now, reply);
    }
}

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
        let Some(node) = self.nodes.get_mut(who).filter(|node| node.runs(now)) else { return };
        let clock = node.clock(now);
        let Some(process) = node.process.as_mut().filter(|process| process.life == life) else {
            return;
        };
        node.kernel.adopt(|ip| wanted.contains_key(&ip), life);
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
        } else {
            process.placing = false;
            self.update_announced(who, false);
            return self.report_placed(who);
        }
        self.update_announced(who, true);
        self.judge.kernels_changed = true;
        let delay = Duration::from_micros(20) + self.rng.time(self.scene.placing);
        self.plan(delay, SimEvent::Places(who, life));
        self.report_placed(who);
    }

    /// Tells the schedule what is owned and on the interface.
    fn update_announced(&mut self, who: usize, more_follow: bool) {
        let Some(node) = self.nodes.get(who) else { return };
        let Some(process) = &node.process else { return };
        let groups = process.published.groups.values().filter(|_| process.published.settled);
        let vips = groups.flat_map(|group| {
            group.vips.iter().filter(|vip| node.kernel.has(vip.ip())).map(|vip| AnnouncedVip {
                vip: *vip,
                interface: InterfaceName(String::new()),
                index: 0,
                mac: node.mac,
                announce_generation: group.announce_generation,
            })
        });
        self.announce(who, Some(Announcements { vips: vips.collect(), more_follow }));
    }

    pub(super) fn announce_if_due(&mut self, who: usize) {
        let now = self.now;
        let node = self.nodes.get_mut(who).filter(|node| node.runs(now));
        let Some(process) = node.and_then(|node| node.process.as_mut()) else { return };
        if process.announcer.alarm.take_if(|alarm| *alarm <= now).is_some() {
            self.announce(who, None);
        }
    }

    /// Sends what is due, after the addresses have become `latest`; the fence keeps that back for a silent process.
    fn announce(&mut self, who: usize, latest: Option<Announcements>) {
        let Some(node) = self.nodes.get_mut(who) else { return };
        let clock = node.clock(self.now);
        let Some(process) = &mut node.process else { return };
        let time = process.time(clock);
        let Announcer { schedule, alarm } = &mut process.announcer;
        let outputs = match latest {
            Some(latest) => {
                schedule.handle_input(time, announce_schedule::Input::VipsChanged(latest))
            }
            None => schedule.handle_timeout(time),
        };
        if let Some(at) = schedule.next_timeout().map(|due| self.now + due.since(time))
            && alarm.is_none_or(|alarm| at < alarm)
        {
            *alarm = Some(at);
            self.queue.plan(at, SimEvent::Announces(who));
        }
        for Output::Send { announced_vip, frame_kind, .. } in outputs {
            let ip = announced_vip.vip.ip();
            self.note(|| format!("n{who} announces {ip} {frame_kind:?}"));
            self.check_budget(who, ip);
            let said = match frame_kind {
                FrameKind::RouterArpRequest(_) => Said::RouterRequest(ip),
                _ => Said::Announcement(ip),
            };
            if self.lets_answer(who) {
                self.send(who, None, said);
            }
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
            answers_for_all_services: false,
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
