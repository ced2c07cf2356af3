use crate::bgp::fsm::{
    ConnectionId, DesiredRoutes, PeerFsm, PeerInput, PeerOutput, PreviousSpeaker, SessionEvent,
    SessionSettings,
};
use crate::bgp::message::{BgpMessage, KEEPALIVE, MessageReader, Negotiated};
use crate::bgp::notification::Notification;
use crate::bgp::open::{Capability, GracefulRestart, Open};
use crate::bgp::routes::Routes;
use crate::bgp::session_status::SessionState;
use crate::bgp::update::decode::ReceivedUpdate;
use crate::bgp::update::encode::{LocalAddresses, encode_updates};
use crate::model::bgp_peer::{NextHops, PeerConfig, PeerName, RouterId, UpdateSource};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use types::address::Family;
use types::bgp::peer_options::PeerOptions;
use types::bgp::{AsNumber, Attributes};
use types::state_machine::{StateMachine, Time};

/// Settings for a node in AS 65000 and a router in AS 65001.
pub(super) fn settings() -> SessionSettings {
    let address = Ipv4Addr::new(192, 0, 2, 1);
    SessionSettings {
        peer: PeerConfig {
            name: PeerName::Address(address.into()),
            options: PeerOptions { peer_as: Some(AsNumber(65001)), ..PeerOptions::default() },
            local_as: AsNumber(65000),
            router_id: RouterId(Ipv4Addr::new(10, 0, 0, 2)),
            update_source: UpdateSource::default(),
            families: BTreeSet::from([Family::V4, Family::V6]),
            next_hops: NextHops::default(),
            hold_time: Some(Duration::from_secs(30)),
            keepalive: Duration::from_secs(10),
            is_off_link: false,
        },
        graceful_restart: Some(Duration::from_secs(120)),
        previous_speaker: PreviousSpeaker::Absent,
        prefix_limit: 10,
        seed: 1,
    }
}

/// OPEN of that router, with all capabilities.
pub(super) fn routers_open() -> Open {
    Open {
        asn: AsNumber(65001),
        hold_time: Duration::from_secs(90),
        router_id: RouterId(Ipv4Addr::new(10, 0, 0, 1)),
        families: BTreeSet::from([Family::V4, Family::V6]),
        capabilities: BTreeSet::from([
            Capability::RouteRefresh,
            Capability::EnhancedRouteRefresh,
            Capability::FourOctetAs,
        ]),
        roles: [].into(),
        graceful_restart: None,
    }
}

/// OPEN of a router that keeps routes during a restart, and after a NOTIFICATION if both sides want that.
pub(super) fn open_with_graceful_restart() -> Open {
    let restart = GracefulRestart { notification_support: true, ..GracefulRestart::default() };
    Open { graceful_restart: Some(restart), ..routers_open() }
}

pub(super) fn routes(prefixes: &[&str]) -> Arc<Routes> {
    let told = prefixes.iter().map(|prefix| (prefix.parse().unwrap(), Attributes::default()));
    Arc::new(crate::bgp::routes::collect_routes(told))
}

pub(super) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Session under test and a simulated router.
pub(super) struct SessionHarness {
    pub(super) session: PeerFsm,
    pub(super) now: Time,
    /// Outputs of the session that no test has read yet.
    pub(super) outputs: Vec<PeerOutput>,
    readers: BTreeMap<ConnectionId, MessageReader>,
}

impl SessionHarness {
    pub(super) fn new(settings: SessionSettings) -> Self {
        let session = PeerFsm::new(settings);
        Self { session, now: Time::START, outputs: Vec::new(), readers: BTreeMap::new() }
    }

    /// Creates an established session that has advertised `prefixes`.
    pub(super) fn established(
        settings: SessionSettings,
        open: &Open,
        prefixes: &[&str],
    ) -> (Self, ConnectionId) {
        let mut harness = Self::new(settings);
        harness.set_routes(prefixes);
        let connection = harness.connect();
        harness.establish(connection, open);
        assert_eq!(harness.session.status().current_state, SessionState::Established);
        harness.outputs.clear();
        (harness, connection)
    }

    /// Replaces the routes to be advertised.
    pub(super) fn set_routes(&mut self, prefixes: &[&str]) {
        self.handle_input(PeerInput::DesiredRoutes(DesiredRoutes {
            routes: routes(prefixes),
            complete: true,
        }));
    }

    pub(super) fn handle_input(&mut self, input: PeerInput) {
        let outputs = self.session.handle_input(self.now, input);
        self.outputs.extend(outputs);
    }

    /// Advances the clock, and calls `handle_timeout` when it is due.
    pub(super) fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.session.next_timeout().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            let outputs = self.session.handle_timeout(self.now);
            self.outputs.extend(outputs);
        }
        self.now = end;
    }

    /// Waits for a connection attempt of the session, and accepts it.
    pub(super) fn connect(&mut self) -> ConnectionId {
        self.advance(Duration::ZERO);
        let asked = self.outputs.iter().rev().find_map(|output| match output {
            PeerOutput::Connect(connection) => Some(*connection),
            _ => None,
        });
        let connection = asked.expect("the session does not connect");
        self.accept(connection);
        connection
    }

    pub(super) fn accept(&mut self, connection: ConnectionId) {
        let local = LocalAddresses { v4: Some(Ipv4Addr::new(192, 0, 2, 2)), ..Default::default() };
        self.handle_input(PeerInput::Connected { connection, local });
    }

    /// Sends `open` and a KEEPALIVE from the router, and reads all messages of the session.
    pub(super) fn establish(&mut self, connection: ConnectionId, open: &Open) {
        self.send(connection, &open.encode());
        self.send(connection, &KEEPALIVE);
        self.read_all(connection);
    }

    pub(super) fn send(&mut self, connection: ConnectionId, octets: &[u8]) {
        self.handle_input(PeerInput::Received { connection, octets: octets.to_vec() });
    }

    /// Reads all messages on this connection, without a reply, and returns them.
    pub(super) fn read_all(&mut self, connection: ConnectionId) -> Vec<BgpMessage> {
        let mut taken = Vec::new();
        loop {
            let messages = self.written_messages(connection);
            if messages.is_empty() {
                return taken;
            }
            taken.extend(messages);
            self.handle_input(PeerInput::Written(connection));
        }
    }

    /// Returns the messages that the session currently writes, and removes them from `outputs`.
    pub(super) fn written_messages(&mut self, on: ConnectionId) -> Vec<BgpMessage> {
        let reader = self.readers.entry(on).or_default();
        let mut messages = Vec::new();
        self.outputs.retain(|output| match output {
            PeerOutput::Write { connection, octets } if *connection == on => {
                let mut octets = octets.as_slice();
                while let Some(message) = reader.next_message(&mut octets).expect("no BGP") {
                    messages.push(message);
                }
                false
            }
            _ => true,
        });
        messages
    }

    /// Returns the NOTIFICATION that was sent when the session closed a connection.
    pub(super) fn closing_notification(&self, on: ConnectionId) -> Option<Notification> {
        let closed = self.outputs.iter().find_map(|output| match output {
            PeerOutput::Close { connection, last_message: last } if *connection == on => {
                Some(last.clone())
            }
            _ => None,
        });
        let Some(last) = closed else { panic!("{on:?} is not closed") };
        let octets = last?;
        match MessageReader::default().next_message(&mut octets.as_slice()) {
            Ok(Some(BgpMessage::Notification(notification))) => Some(notification),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn events(&self) -> Vec<&SessionEvent> {
        let told = self.outputs.iter().filter_map(|output| match output {
            PeerOutput::Event(events) => Some(events),
            _ => None,
        });
        told.collect()
    }

    pub(super) fn stopped(&self) -> bool {
        self.outputs.contains(&PeerOutput::Stopped)
    }
}

/// Returns the UPDATE messages among `messages`.
pub(super) fn updates(messages: Vec<BgpMessage>) -> Vec<ReceivedUpdate> {
    let updates = messages.into_iter().filter_map(|message| match message {
        BgpMessage::Update(update) => Some(update),
        _ => None,
    });
    updates.collect()
}

/// Encodes an UPDATE of the router that advertises `prefixes`.
pub(super) fn encode_advertisements(prefixes: &[&str]) -> Vec<u8> {
    let negotiated = Negotiated::from_opens(&routers_open(), &routers_open());
    let local = LocalAddresses { v4: Some(Ipv4Addr::new(192, 0, 2, 1)), ..Default::default() };
    let routes = routes(prefixes);
    let changes = routes.iter().map(|(prefix, attributes)| (prefix, Some(&**attributes)));
    encode_updates(changes, &negotiated, &local).messages.concat()
}
