//! One of the two: a session, what it wants to be known, and what it knows of the other.

use super::table::{Reader, Table};
use super::{Run, Side, SimEvent, Violation};
use crate::rng::Rng;
use announcer_core::bgp::fsm::{
    ConnectionId, DesiredRoutes, PeerFsm, PeerInput, PreviousSpeaker, SessionSettings,
};
use announcer_core::bgp::routes::collect_routes;
use announcer_core::model::bgp_peer::{NextHops, PeerConfig, PeerName, RouterId, UpdateSource};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use types::address::Family;
use types::bgp::peer_options::PeerOptions;
use types::bgp::{AsNumber, Attributes};

/// Of each family, so many prefixes are wanted all the time, and as many now and then.
const PREFIXES: u8 = 6;

/// One of the two.
#[derive(Debug)]
pub(super) struct Speaker {
    pub(super) session: Option<PeerFsm>,
    /// When this session began: its clock.
    pub(super) born: Duration,
    /// When it is to be woken.
    pub(super) wakes: Option<Duration>,
    /// Connections that the other side has made.
    pub(super) accepted: u64,
    /// Connections that have not taken all that was written.
    pub(super) writing: BTreeSet<ConnectionId>,
    pub(super) readers: BTreeMap<ConnectionId, Reader>,
    /// The connection on which the session stands.
    pub(super) standing: Option<ConnectionId>,
    pub(super) versions: BTreeMap<IpNet, u32>,
    /// Whether it knows everything that is wanted.
    pub(super) knows_all: bool,
    /// What the other side has said.
    pub(super) table: Table,
    /// Whether that was ever all that is wanted all the time.
    pub(super) was_whole: bool,
}

/// Prefixes, the lasting ones first.
fn prefixes() -> impl Iterator<Item = IpNet> {
    (0..2 * PREFIXES).flat_map(|number| {
        let v4 = Ipv4Addr::new(198, 51, 100, number);
        let v6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, number.into());
        [IpNet::from(std::net::IpAddr::from(v4)), IpNet::from(std::net::IpAddr::from(v6))]
    })
}

/// Prefixes that are wanted all the time.
pub(super) fn lasting() -> impl Iterator<Item = IpNet> {
    prefixes().take(usize::from(PREFIXES) * 2)
}

impl Speaker {
    pub(super) fn new() -> Self {
        Self {
            session: None,
            born: Duration::ZERO,
            wakes: None,
            accepted: 0,
            writing: BTreeSet::new(),
            readers: BTreeMap::new(),
            standing: None,
            versions: lasting().map(|prefix| (prefix, 0)).collect(),
            knows_all: true,
            table: Table::default(),
            was_whole: false,
        }
    }

    /// Something else is wanted from now on.
    pub(super) fn change(&mut self, rng: &mut Rng) {
        let drawn = rng.between(0, prefixes().count() - 1);
        let Some(prefix) = prefixes().nth(drawn) else { return };
        let lasts = lasting().any(|other| other == prefix);
        if !lasts && rng.one_in(2) {
            self.versions.remove(&prefix);
        } else {
            *self.versions.entry(prefix).or_default() += 1;
        }
    }

    /// What it wants to be known, as far as it knows; versions stand where routers read them.
    fn wanted(&self, defers_end_of_rib: bool) -> DesiredRoutes {
        let known = |prefix| self.knows_all || lasting().step_by(2).any(|other| other == prefix);
        let told = self.versions.iter().filter(|(prefix, _)| known(**prefix));
        let told = told.map(|(prefix, version)| {
            (*prefix, Attributes { med: Some(*version), ..Attributes::default() })
        });
        let complete = self.knows_all || !defers_end_of_rib;
        DesiredRoutes { routes: Arc::new(collect_routes(told)), complete }
    }
}

impl Run {
    pub(super) fn start(&mut self, side: Side, before: PreviousSpeaker) -> Result<(), Violation> {
        self.note(format!("{side:?} starts after {before:?}"));
        let settings = self.settings(side, before);
        let speaker = &mut self.speakers[side];
        speaker.session = Some(PeerFsm::new(settings));
        speaker.born = self.now;
        speaker.wakes = None;
        speaker.writing.clear();
        speaker.readers.clear();
        self.want(side)
    }

    fn settings(&mut self, side: Side, predecessor: PreviousSpeaker) -> SessionSettings {
        // Of one AS, or of two; with two identifiers, or one.
        let internal = self.seed.is_multiple_of(3);
        let alike = self.seed.is_multiple_of(5) && !internal;
        let asn = |side: Side| AsNumber(65000 + if internal { 0 } else { side.number().into() });
        let last = if alike { 9 } else { side.number() };
        SessionSettings {
            peer: PeerConfig {
                name: PeerName::Address(Ipv4Addr::new(192, 0, 2, side.other().number()).into()),
                options: PeerOptions { peer_as: Some(asn(side.other())), ..PeerOptions::default() },
                local_as: asn(side),
                router_id: RouterId(Ipv4Addr::new(10, 0, 0, last)),
                update_source: UpdateSource::default(),
                families: BTreeSet::from([Family::V4, Family::V6]),
                next_hops: NextHops::default(),
                hold_time: Some(Duration::from_secs(9)),
                keepalive: Duration::from_secs(3),
                is_off_link: false,
            },
            graceful_restart: self.graceful.then_some(Duration::from_secs(120)),
            previous_speaker: predecessor,
            prefix_limit: 100,
            seed: self.rng.next(),
        }
    }

    /// The speaker learns what else is wanted.
    pub(super) fn know(&mut self, side: Side) -> Result<(), Violation> {
        self.speakers[side].knows_all = true;
        self.want(side)
    }

    pub(super) fn want(&mut self, side: Side) -> Result<(), Violation> {
        let wanted = self.speakers[side].wanted(self.circumstances.defers_end_of_rib);
        self.hand(side, PeerInput::DesiredRoutes(wanted))
    }

    pub(super) fn crash(&mut self, side: Side) {
        let speaker = &mut self.speakers[side];
        if speaker.session.take().is_none() {
            return;
        }
        speaker.knows_all = false;
        speaker.table = Table::default();
        speaker.was_whole = false;
        speaker.standing = None;
        self.note(format!("{side:?} crashes"));
        self.drop_all(side);
        let down = self.rng.time(Duration::from_secs(5));
        self.queue.plan(self.now + down, SimEvent::Starts(side, PreviousSpeaker::Crashed));
        let learns = down + self.rng.time(Duration::from_secs(5));
        self.queue.plan(self.now + learns, SimEvent::Knows(side));
    }
}
