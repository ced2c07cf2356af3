//! Two BGP speakers, each of which announces and keeps a table of what the other does, while connections break at any moment
//! and processes crash, restart and are reconfigured.
//!
//! ```text
//!  seed --> Rng --> delays, breaks, cuts, crashes, slow readers, requests for a refresh
//!                          |
//!        Session <-- octets, cut anywhere --> Session
//!           |                                    |
//!         Table                                Table
//! ```
//!
//! What must hold: once nothing fails any more, each table is exactly what the other side wants to be known; and a route that is
//! wanted all the time never leaves the table, as long as its speaker restarts gracefully.

mod driver;
mod endpoint;
mod speaker;
mod table;
mod tcp_link;

use super::Violation;
use super::event_queue::EventQueue;
use super::rng::Rng;
use announcer_core::bgp::fsm::{
    PeerFsm, PeerInput, PreviousSpeaker, ShutdownReason, ShutdownRequest,
};
use announcer_core::bgp::message::{RefreshSubtype, RouteRefresh};
use announcer_core::bgp::session_status::SessionState;
use endpoint::{Both, Side};
use speaker::{Speaker, lasting};
use std::collections::BTreeMap;
use std::time::Duration;
use tcp_link::{Cable, End, Load, opposite};
use types::address::Family;

/// Faults stop after this long.
const FAULT_PERIOD: Duration = Duration::from_secs(120);
/// After that all is well within this: a connection that is dead is noticed, and the next attempt is made.
const QUIET_PERIOD: Duration = Duration::from_secs(60);

/// What is different from a usual run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Circumstances {
    /// Whether a speaker that restarts knows that its first routes are not all.
    pub defers_end_of_rib: bool,
}

impl Circumstances {
    /// As it should be.
    pub const USUAL: Self = Self { defers_end_of_rib: true };
}

/// What a run was like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Outcome {
    /// How often a session was established, on both sides together.
    pub sessions: u64,
    /// How often it ended because the peer had connected anew.
    pub renewed: u64,
    /// Connections that were asked for.
    pub connections: u64,
}

impl Outcome {
    /// Both together.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self {
            sessions: self.sessions + other.sessions,
            renewed: self.renewed + other.renewed,
            connections: self.connections + other.connections,
        }
    }
}

/// Something that happens at a moment.
#[derive(Debug, Clone, PartialEq, Eq)]
enum SimEvent {
    /// A session's deadline may have come.
    Wakes(Side),
    /// A speaker begins a session.
    Starts(Side, PreviousSpeaker),
    /// It learns of everything that is wanted.
    Knows(Side),
    /// Something else is wanted.
    Changes(Side),
    /// Its process is killed.
    Crashes(Side),
    /// It gets other settings.
    Reconfigures(Side),
    /// It asks the other for all routes once more.
    Asks(Side),
    /// Nothing gets through for so long.
    Cut(Duration),
    /// All connections break.
    Breaks,
    /// Something arrives at one end of a connection.
    Arrives(End, Load),
    /// All that was written there is gone.
    Taken(End),
}

struct Run {
    seed: u64,
    now: Duration,
    circumstances: Circumstances,
    /// Whether routes are kept while their speaker restarts.
    graceful: bool,
    queue: EventQueue<SimEvent>,
    rng: Rng,
    cable: Cable,
    speakers: Both<Speaker>,
    outcome: Outcome,
    trace: Vec<String>,
}

/// Plays the run that `seed` stands for.
///
/// # Errors
/// Something happened that must not.
pub fn run(seed: u64, circumstances: Circumstances) -> Result<Outcome, Violation> {
    tell(seed, circumstances).1
}

/// The same, with its story.
pub fn tell(seed: u64, circumstances: Circumstances) -> (Vec<String>, Result<Outcome, Violation>) {
    let mut run = Run {
        seed,
        now: Duration::ZERO,
        circumstances,
        graceful: !seed.is_multiple_of(4),
        queue: EventQueue::default(),
        rng: Rng::new(seed),
        cable: Cable::default(),
        speakers: Both { left: Speaker::new(), right: Speaker::new() },
        outcome: Outcome::default(),
        trace: Vec::new(),
    };
    run.make_plans();
    let result = run.play(FAULT_PERIOD + QUIET_PERIOD).and_then(|()| run.check_peace());
    run.outcome.connections = run.cable.dialled;
    (run.trace, result.map(|()| run.outcome))
}

impl Run {
    fn make_plans(&mut self) {
        for side in Side::BOTH {
            let start = self.rng.time(Duration::from_secs(2));
            self.queue.plan(start, SimEvent::Starts(side, PreviousSpeaker::Absent));
            for _ in 0..self.rng.between(1, 30) {
                let at = self.rng.time(FAULT_PERIOD);
                self.queue.plan(at, SimEvent::Changes(side));
            }
            for _ in 0..self.rng.between(0, 5) {
                let what = match self.rng.between(0, 4) {
                    0 => SimEvent::Crashes(side),
                    1 => SimEvent::Reconfigures(side),
                    2 => SimEvent::Asks(side),
                    3 => SimEvent::Cut(self.rng.time(Duration::from_secs(20))),
                    _ => SimEvent::Breaks,
                };
                let at = self.rng.time(FAULT_PERIOD);
                self.queue.plan(at, what);
            }
        }
    }

    fn play(&mut self, until: Duration) -> Result<(), Violation> {
        while let Some((at, what)) = self.queue.next(until) {
            self.now = at;
            self.happens(what)?;
            self.check_continuity()?;
        }
        self.now = until;
        Ok(())
    }

    fn happens(&mut self, what: SimEvent) -> Result<(), Violation> {
        match what {
            SimEvent::Wakes(side) => return self.wake(side),
            SimEvent::Starts(side, predecessor) => return self.start(side, predecessor),
            SimEvent::Knows(side) => return self.know(side),
            SimEvent::Changes(side) => {
                self.speakers[side].change(&mut self.rng);
                return self.want(side);
            }
            SimEvent::Reconfigures(side) => {
                let farewell = ShutdownReason::Reconfigured;
                return self.hand(
                    side,
                    PeerInput::Shutdown(ShutdownRequest {
                        reason: farewell,
                        drain: Duration::ZERO,
                    }),
                );
            }
            SimEvent::Arrives(end, load) => return self.arrive(end, load),
            SimEvent::Taken(end) => return self.taken(end),
            SimEvent::Crashes(side) => self.crash(side),
            SimEvent::Asks(side) => self.ask(side),
            SimEvent::Cut(long) => {
                self.note(format!("the cable is out for {long:?}"));
                self.cable.cut_until = self.now + long;
            }
            SimEvent::Breaks => {
                self.note("all connections break".to_owned());
                self.break_all();
            }
        }
        Ok(())
    }

    /// No session ever asks: it believes nothing anyway.
    fn ask(&mut self, side: Side) {
        let Some(standing) = self.speakers[side].standing else { return };
        let Some(end) = self.end(side, standing) else { return };
        self.note(format!("{side:?} asks for everything once more"));
        for family in [Family::V4, Family::V6] {
            let request = RouteRefresh { family, subtype: RefreshSubtype::Request };
            self.send(opposite(end), Load::Octets(request.encode()));
        }
    }

    /// A route that is wanted all the time stays where it has arrived once.
    fn check_continuity(&mut self) -> Result<(), Violation> {
        for side in Side::BOTH {
            let speaker = &mut self.speakers[side];
            if !speaker.table.take_changed() {
                continue;
            }
            let whole = lasting().all(|prefix| speaker.table.has(&prefix));
            let lost = std::mem::replace(&mut speaker.was_whole, whole) && !whole;
            if lost && self.graceful {
                return Err(self.violation(format!("{side:?} lost a route that was always wanted")));
            }
        }
        Ok(())
    }

    /// Each table is what the other side wants.
    fn check_peace(&self) -> Result<(), Violation> {
        for side in Side::BOTH {
            let speaker = &self.speakers[side];
            let report = speaker.session.as_ref().map(PeerFsm::status);
            if report
                .as_ref()
                .is_none_or(|report| report.current_state != SessionState::Established)
            {
                return Err(self.violation(format!("{side:?} has no session: {report:?}")));
            }
            let wanted = &self.speakers[side.other()].versions;
            let wanted: BTreeMap<_, _> =
                wanted.iter().map(|(prefix, med)| (*prefix, (*med, true))).collect();
            let has = speaker.table.versions();
            if has != wanted {
                return Err(self.violation(format!("{side:?} has {has:?}, not {wanted:?}")));
            }
        }
        Ok(())
    }

    fn violation(&self, sentence: String) -> Violation {
        Violation { seed: self.seed, at: self.now, sentence }
    }

    fn note(&mut self, sentence: String) {
        self.trace.push(format!("{:>9.3} s  {sentence}", self.now.as_secs_f64()));
    }
}
