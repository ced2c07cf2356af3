//! What carries out what a session wants, and hands it what arrives.

use super::tcp_link::{End, Load, opposite};
use super::{Run, Side, SimEvent, Violation};
use announcer_core::bgp::fsm::{
    ConnectionId, PeerFsm, PeerInput, PeerOutput, PreviousSpeaker, SessionEvent,
};
use announcer_core::bgp::notification::ErrorCode;
use announcer_core::bgp::session_status::CloseReason;
use announcer_core::bgp::update::encode::LocalAddresses;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::state_machine::{StateMachine, Time};

/// How late a process may wake that has to share its processor.
const LATE: Duration = Duration::from_secs(2);

impl Run {
    pub(super) fn hand(&mut self, side: Side, input: PeerInput) -> Result<(), Violation> {
        let about = match &input {
            PeerInput::Received { connection, .. } => Some(*connection),
            _ => None,
        };
        let outputs = self.with(side, |session, time| session.handle_input(time, input));
        self.act(side, about, outputs)
    }

    pub(super) fn wake(&mut self, side: Side) -> Result<(), Violation> {
        if self.speakers[side].wakes.take_if(|at| *at == self.now).is_none() {
            return Ok(());
        }
        let outputs = self.with(side, |session, time| match session.next_timeout() {
            Some(at) if at <= time => session.handle_timeout(time),
            _ => Vec::new(),
        });
        self.act(side, None, outputs)
    }

    /// Does something with the session of `side`, if it has one, by its own clock.
    fn with(
        &mut self,
        side: Side,
        act: impl FnOnce(&mut PeerFsm, Time) -> Vec<PeerOutput>,
    ) -> Vec<PeerOutput> {
        let speaker = &mut self.speakers[side];
        let time = Time::at(self.now.saturating_sub(speaker.born));
        speaker.session.as_mut().map_or_else(Vec::new, |session| act(session, time))
    }

    /// Carries out what a session wants; `about`: the connection on which something was just read.
    fn act(
        &mut self,
        side: Side,
        about: Option<ConnectionId>,
        outputs: Vec<PeerOutput>,
    ) -> Result<(), Violation> {
        for output in outputs {
            match output {
                PeerOutput::Connect(name) => self.dial(side, name),
                PeerOutput::Write { connection, octets } => {
                    if !self.speakers[side].writing.insert(connection) {
                        return Err(self.violation(format!("{side:?} writes twice at a time")));
                    }
                    if let Some(from) = self.end(side, connection) {
                        self.write(from, &octets);
                    }
                }
                PeerOutput::Close { connection, last_message: last } => {
                    self.hang_up(side, connection, last)
                }
                PeerOutput::Event(news) => self.hear(side, about, &news),
                PeerOutput::Stopped => {
                    self.speakers[side].session = None;
                    let next = SimEvent::Starts(side, PreviousSpeaker::Reconfigured);
                    let pause = self.rng.time(Duration::from_secs(1));
                    self.queue.plan(self.now + pause, next);
                }
            }
        }
        self.set_alarm(side);
        Ok(())
    }

    /// Sees to it that the session is woken when it wants, or a little later.
    fn set_alarm(&mut self, side: Side) {
        let speaker = &mut self.speakers[side];
        let Some(next) = speaker.session.as_ref().and_then(StateMachine::next_timeout) else {
            return;
        };
        let due = self.now.max(speaker.born + next.since_start());
        if speaker.wakes.is_none_or(|at| due < at) {
            let late = if self.rng.one_in(50) { self.rng.time(LATE) } else { Duration::ZERO };
            speaker.wakes = Some(due + late);
            self.queue.plan(due + late, SimEvent::Wakes(side));
        }
    }

    fn hang_up(&mut self, side: Side, name: ConnectionId, last: Option<Vec<u8>>) {
        let Some(end) = self.end(side, name) else { return };
        if let Some(octets) = last {
            self.send(opposite(end), Load::Octets(octets));
        }
        self.send(opposite(end), Load::End);
        self.cable.names.remove(&end);
    }

    /// People at `side` are told something: what it means for the routes that its neighbor has told.
    fn hear(&mut self, side: Side, about: Option<ConnectionId>, news: &SessionEvent) {
        self.note(format!("{side:?}: {news:?}"));
        let speaker = &mut self.speakers[side];
        match news {
            SessionEvent::Established(_) => {
                speaker.standing = about;
                self.outcome.sessions += 1;
                let reader = about.and_then(|connection| speaker.readers.get(&connection));
                if let Some(open) = reader.and_then(|reader| reader.open.as_ref()) {
                    speaker.table.established(open);
                }
            }
            SessionEvent::Closed(ending) => {
                speaker.standing = None;
                self.outcome.renewed += u64::from(*ending == CloseReason::PeerReconnected);
                let said = match ending {
                    CloseReason::NotificationSent(notification)
                    | CloseReason::NotificationReceived(notification) => Some(notification),
                    _ => None,
                };
                // Whoever gets other settings keeps that to itself.
                let cause = said.map(|notification| notification.error_code);
                let unsaid = cause.is_none_or(|code| code == ErrorCode::OTHER_CONFIGURATION_CHANGE);
                speaker.table.ended(self.graceful && unsaid);
                // A neighbor that is silent for so long is taken for dead, and its routes are not missed.
                speaker.was_whole &= cause != Some(ErrorCode::HOLD_TIMER_EXPIRED);
            }
            _ => {}
        }
    }

    /// Something has arrived at an end.
    pub(super) fn arrive(&mut self, end: End, load: Load) -> Result<(), Violation> {
        let (_, side) = end;
        match (load, self.cable.names.get(&end).copied()) {
            (Load::Wish, _) if self.speakers[side].session.is_none() => {
                // Refused, or lost.
                if !self.rng.one_in(4) {
                    self.send(opposite(end), Load::End);
                }
                Ok(())
            }
            (Load::Wish, _) => {
                self.speakers[side].accepted += 1;
                let name = ConnectionId::Incoming(self.speakers[side].accepted);
                self.cable.names.insert(end, name);
                self.send(opposite(end), Load::Grant);
                self.connect(side, name)
            }
            (Load::Grant, Some(name)) => self.connect(side, name),
            (Load::Octets(octets), Some(name)) => self.read(side, name, octets),
            (Load::End, Some(name)) => {
                self.cable.names.remove(&end);
                let error = "connection reset by peer".to_owned();
                self.hand(side, PeerInput::ConnectionLost { connection: name, error })
            }
            (Load::Grant | Load::Octets(_), None) => {
                self.send(opposite(end), Load::End);
                Ok(())
            }
            (Load::End, None) => Ok(()),
        }
    }

    /// The kernel has taken all that was written at an end.
    pub(super) fn taken(&mut self, end: End) -> Result<(), Violation> {
        let Some(name) = self.cable.names.get(&end).copied() else { return Ok(()) };
        self.speakers[end.1].writing.remove(&name);
        self.hand(end.1, PeerInput::Written(name))
    }

    fn connect(&mut self, side: Side, connection: ConnectionId) -> Result<(), Violation> {
        let last = side.number();
        let local = LocalAddresses {
            v4: Some(Ipv4Addr::new(192, 0, 2, last)),
            v6: Some(Ipv6Addr::new(0x2001, 0xdb8, 0, 1, 0, 0, 0, last.into())),
            link_local: None,
        };
        self.hand(side, PeerInput::Connected { connection, local })
    }

    fn read(&mut self, side: Side, name: ConnectionId, octets: Vec<u8>) -> Result<(), Violation> {
        let speaker = &mut self.speakers[side];
        let reader = speaker.readers.entry(name).or_default();
        let read = speaker.table.read(reader, &octets);
        read.map_err(|wrong| self.violation(format!("{:?} {wrong}", side.other())))?;
        self.hand(side, PeerInput::Received { connection: name, octets })
    }
}
