//! Invariant 7: the ARP frames of a node stay within its budget, and so do its NDP frames.

use super::Run;
use super::scenario::ms;
use announcer_core::model::arp_budget::BASE_FRAMES;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

/// The most frames in a second for an address that comes to a node: two announcements, and its probes. Those are three, or up to
/// twelve while a former owner answers and frames are lost. Runs with a limit at the switch check the usual case exactly.
const FRAMES_PER_ADDRESS: usize = 14;
/// Time in which the repeats end.
const MOVE_TIME: Duration = ms(15_000);

/// The frames of the last second, IPv4 first.
#[derive(Debug, Default)]
pub(super) struct RecentFrames([VecDeque<Duration>; 2]);

impl RecentFrames {
    /// Counts a frame about `ip`, and returns how many of its family there are.
    fn count(&mut self, now: Duration, ip: IpAddr) -> usize {
        let [ipv4, ipv6] = &mut self.0;
        let frames = if ip.is_ipv4() { ipv4 } else { ipv6 };
        while frames.pop_front_if(|at| *at + ms(1_000) <= now).is_some() {}
        frames.push_back(now);
        frames.len()
    }

    fn within_second(&self, now: Duration, ip: IpAddr) -> usize {
        let [ipv4, ipv6] = &self.0;
        let frames = if ip.is_ipv4() { ipv4 } else { ipv6 };
        frames.iter().filter(|at| now < **at + ms(1_000)).count()
    }
}

impl Run {
    /// Checks a frame that the process of a node sends.
    pub(super) fn check_budget(&mut self, who: usize, ip: IpAddr) {
        let Some(node) = self.nodes.get_mut(who) else { return };
        let now = node.clock(self.now);
        let Some(process) = &mut node.process else { return };
        let count = process.recent_frames.count(now, ip);
        if count <= BASE_FRAMES {
            return;
        }
        process.moved.retain(|_, (at, _)| now < *at + MOVE_TIME);
        let moved: usize = process.moved.values().map(|(_, addresses)| addresses).sum();
        if count > BASE_FRAMES + FRAMES_PER_ADDRESS * moved {
            self.wrong(format!(
                "n{who} sends {count} frames in a second while {moved} addresses move"
            ));
        }
    }

    /// Lets the switch inspect a frame of a node's process or kernel.
    pub(super) fn inspect(&mut self, who: usize, ip: IpAddr) {
        let other_nodes = self.scene.nodes.saturating_sub(1);
        let (Some(limit), Some(node)) = (self.scene.port_limit, self.nodes.get_mut(who)) else {
            return;
        };
        let count = node.recent_frames.count(self.now, ip);
        // As the reference says, the first probes of a pause are answered on top of what the process has sent.
        let clock = node.clock(self.now);
        let paused = node.process.as_ref().filter(|process| self.now < process.paused_until);
        let are_first_answers = self.scene.arp_cap.is_some()
            && paused.is_some_and(|process| {
                count <= process.recent_frames.within_second(clock, ip) + other_nodes
            });
        if count > limit && !are_first_answers {
            self.wrong(format!("the switch shuts the port of n{who}: {count} frames in a second"));
        }
    }
}
