//! Probes that show whether the network carries the packets of direct server return. Both kinds have a source address that is not
//! their sender's. One that stays unanswered counts as dropped if its receiver is known to run: by a plain probe that is sent beside the
//! repetition, or by its DSR hellos.

use crate::dsr::Route;
use crate::dsr::message::NodeId;
use crate::dsr::peers::Peers;
use crate::model::segment_size::{is_large_segment, members_beyond_small_segment};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::address::{Family, Vip};
use types::state_machine::Time;

/// Shortest interval of the probes of one path.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The same for each path there is, so that many paths cause no more than 50 probes a second.
const INTERVAL_PER_PATH: Duration = Duration::from_millis(20);
/// Time after which an unanswered probe is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Added to it for each node beyond a small segment. So the repetitions to late nodes do not grow with their number.
const RETRY_DELAY_PER_NODE: Duration = Duration::from_millis(10);
/// Repetitions at that delay; later ones have the interval.
const MAX_RETRIES: u8 = 10;
/// Probes in a row that have to be dropped.
const MIN_FAILURES: u8 = 5;

/// What is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Path {
    /// Packets of a client from this node to another one.
    ToNode(NodeId, Family),
    /// Answers of this node, which have the VIP as their source.
    FromVip(Vip),
}

#[derive(Debug, Clone)]
struct PathState {
    /// Even; that of the plain probe is the next number.
    token: u64,
    is_open: Option<bool>,
    sent_at: Time,
    due_at: Time,
    is_plain_answered: bool,
    unanswered: u8,
    failures: u8,
}

/// The state of all paths.
#[derive(Debug, Clone)]
pub(super) struct Probes {
    paths: BTreeMap<Path, PathState>,
    last_token: u64,
    /// Counts probes, to choose their receivers in turns.
    turn: usize,
}

/// Returns the address that stands for a client; it is reserved for documentation (RFC 5737, RFC 3849).
pub(super) const fn client(family: Family) -> IpAddr {
    match family {
        Family::V4 => IpAddr::V4(Ipv4Addr::new(203, 0, 113, 190)),
        Family::V6 => IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0xbe)),
    }
}

impl Probes {
    /// Tokens follow from `random`, so that replies to another process do not count.
    pub(super) const fn new(random: u64) -> Self {
        Self { paths: BTreeMap::new(), last_token: random & !1, turn: 0 }
    }

    /// Returns whether the network carries `path`; `None` if that is not known yet.
    pub(super) fn is_open(&self, path: Path) -> Option<bool> {
        self.paths.get(&path)?.is_open
    }

    /// Makes `wanted` all that is probed.
    pub(super) fn set_paths(&mut self, now: Time, wanted: &BTreeSet<Path>) {
        self.paths.retain(|path, _| wanted.contains(path));
        for path in wanted {
            self.paths.entry(*path).or_insert_with(|| {
                self.last_token = self.last_token.wrapping_add(2);
                let token = self.last_token;
                PathState {
                    token,
                    is_open: None,
                    sent_at: now,
                    due_at: now,
                    is_plain_answered: false,
                    unanswered: 0,
                    failures: 0,
                }
            });
        }
    }

    /// Probes at once where nothing is known, because there is a new receiver.
    pub(super) fn retry_unknown(&mut self, now: Time, peers: &Peers) {
        let is_large = is_large_segment(peers.count());
        for state in self.paths.values_mut().filter(|state| state.is_open.is_none()) {
            // Where many nodes come back at once, each would repeat the probes to all that came before it.
            if is_large && state.unanswered > 0 {
                continue;
            }
            (state.due_at, state.unanswered) = (now, 0);
        }
    }

    /// Handles a reply. Returns whether a result has changed.
    pub(super) fn on_reply(&mut self, now: Time, token: u64) -> bool {
        let interval = self.interval();
        let Some(state) = self.paths.values_mut().find(|state| state.token == token & !1) else {
            return false;
        };
        if token != state.token {
            state.is_plain_answered = true;
            return false;
        }
        (state.due_at, state.unanswered, state.failures) = (now + interval, 0, 0);
        state.is_open.replace(true) != Some(true)
    }

    /// Counts the probes that were dropped. Returns whether a result has changed.
    pub(super) fn count_failures(&mut self, now: Time, peers: &Peers) -> bool {
        let mut has_changed = false;
        for (path, state) in self.paths.iter_mut().filter(|(_, state)| now >= state.due_at) {
            let is_heard = |node| peers.get(node).is_some_and(|peer| peer.heard_at > state.sent_at);
            let is_running = matches!(*path, Path::ToNode(node, _) if is_heard(node));
            if (std::mem::take(&mut state.is_plain_answered) || is_running) && state.unanswered > 0
            {
                state.failures = state.failures.saturating_add(1);
                has_changed |=
                    state.failures >= MIN_FAILURES && state.is_open.replace(false) != Some(false);
            }
        }
        has_changed
    }

    /// Returns the tokens and routes of the probes that are due. `vips` are the destinations of clients.
    pub(super) fn take_due(
        &mut self,
        now: Time,
        peers: &Peers,
        vips: &BTreeSet<Vip>,
    ) -> Vec<(u64, Route)> {
        let (interval, mut probes) = (self.interval(), Vec::new());
        let retry_delay = RETRY_DELAY
            + RETRY_DELAY_PER_NODE.saturating_mul(members_beyond_small_segment(peers.count()));
        for (path, state) in self.paths.iter_mut().filter(|(_, state)| now >= state.due_at) {
            self.turn = self.turn.wrapping_add(1);
            let (receiver, source, destination) = match *path {
                Path::ToNode(node, family) => {
                    let vip = vips.iter().find(|vip| vip.family() == family);
                    (peers.get(node), client(family), vip.map(|vip| vip.ip()))
                }
                Path::FromVip(vip) => {
                    let turn = self.turn.checked_rem(peers.reachable().count()).unwrap_or(0);
                    let witness = peers.reachable().nth(turn).map(|(_, peer)| peer);
                    (witness, vip.ip(), Some(client(vip.family())))
                }
            };
            (state.sent_at, state.due_at) = (now, now + interval);
            let Some((receiver, destination)) = receiver.zip(destination) else { continue };
            probes.push((state.token, Route::Probe { mac: receiver.mac, source, destination }));
            if state.unanswered > 0 {
                probes.push((state.token | 1, Route::To(receiver.mac)));
            }
            if state.unanswered < MAX_RETRIES {
                (state.due_at, state.unanswered) =
                    (now + retry_delay, state.unanswered.saturating_add(1));
            }
        }
        probes
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.paths.values().map(|state| state.due_at).min()
    }

    fn interval(&self) -> Duration {
        let count = u32::try_from(self.paths.len()).unwrap_or(u32::MAX);
        PROBE_INTERVAL.max(INTERVAL_PER_PATH.saturating_mul(count))
    }
}
