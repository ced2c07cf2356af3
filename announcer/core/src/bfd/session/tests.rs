use super::*;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroU32};

const FAST: Bfd = Bfd {
    transmit: Duration::from_millis(50),
    receive: Duration::from_millis(50),
    multiplier: NonZeroU8::new(3).unwrap(),
};
/// Latency of the link.
const LATENCY: Duration = Duration::from_micros(300);
/// Longer than any session needs to come up at one packet per second.
const SETTLE_TIME: Duration = Duration::from_secs(10);

const fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn new_session(settings: Bfd, own: u32, seed: u64) -> BfdFsm {
    BfdFsm::new(settings, Discriminator(NonZeroU32::new(own).unwrap()), seed)
}

/// Decides whether the link drops a packet; the number is the sending end.
type Fault = Box<dyn FnMut(usize, &BfdPacket) -> bool>;

/// Two sessions on a simulated link, with a simulated clock.
struct SimulatedLink {
    sessions: [BfdFsm; 2],
    now: Time,
    in_flight: BTreeMap<(Time, u64), (usize, BfdPacket)>,
    drops_packet: Fault,
    sent: Vec<(Time, usize, BfdPacket)>,
    path_changes: [Vec<(Time, PathState)>; 2],
}

impl SimulatedLink {
    fn new(settings: [Bfd; 2], seed: u64) -> Self {
        Self {
            sessions: [new_session(settings[0], 1, seed), new_session(settings[1], 2, !seed)],
            now: Time::START,
            in_flight: BTreeMap::new(),
            drops_packet: Box::new(|_, _| false),
            sent: Vec::new(),
            path_changes: Default::default(),
        }
    }

    /// Creates two sessions that do not receive each other's packets.
    fn disconnected(seed: u64) -> Self {
        let mut pair = Self::new([FAST; 2], seed);
        pair.drops_packet = Box::new(|_, _| true);
        pair
    }

    fn up(seed: u64) -> Self {
        let mut pair = Self::new([FAST; 2], seed);
        pair.run(SETTLE_TIME);
        assert_eq!(pair.paths(), [PathState::Up; 2], "seed {seed}");
        pair
    }

    fn handle_input(&mut self, end: usize, input: BfdInput) {
        let outputs = self.sessions[end].handle_input(self.now, input);
        self.apply_outputs(end, outputs);
    }

    fn apply_outputs(&mut self, end: usize, outputs: Vec<BfdOutput>) {
        for output in outputs {
            match output {
                BfdOutput::PathChanged(path) => self.path_changes[end].push((self.now, path)),
                BfdOutput::Send(packet) => {
                    self.sent.push((self.now, end, packet));
                    if !(self.drops_packet)(end, &packet) {
                        let order = u64::try_from(self.sent.len()).unwrap();
                        self.in_flight.insert((self.now + LATENCY, order), (1 - end, packet));
                    }
                }
            }
        }
    }

    fn run(&mut self, time: Duration) {
        let until = self.now + time;
        loop {
            let arrives = self.in_flight.first_key_value().map(|((at, _), _)| *at);
            let wakes = self.sessions.iter().filter_map(StateMachine::next_timeout).min();
            let next = arrives.into_iter().chain(wakes).min().filter(|at| *at <= until);
            let Some(next) = next else { break };
            self.now = self.now.max(next);
            // Packets that have arrived are processed before timeouts.
            if arrives == Some(next) {
                let (_, (end, packet)) = self.in_flight.pop_first().unwrap();
                self.handle_input(end, BfdInput::Received(packet));
                continue;
            }
            for end in 0..2 {
                let outputs = self.sessions[end].handle_timeout(self.now);
                self.apply_outputs(end, outputs);
            }
        }
        self.now = until;
    }

    fn paths(&self) -> [PathState; 2] {
        [0, 1]
            .map(|end| self.path_changes[end].last().map_or(PathState::Unknown, |(_, path)| *path))
    }

    /// Returns the intervals between packets that one end has sent since `from`.
    fn intervals(&self, end: usize, from: Time) -> Vec<Duration> {
        let sent =
            self.sent.iter().filter(|(at, new_session, _)| *new_session == end && *at >= from);
        let times: Vec<_> = sent.map(|(at, ..)| *at).collect();
        times.windows(2).map(|pair| pair[1].since(pair[0])).collect()
    }
}

#[test]
fn connected_sessions_come_up_and_stay_up() {
    for seed in 0..200 {
        let mut pair = SimulatedLink::up(seed);
        assert!(pair.path_changes[0][0].0.since_start() < ms(5), "what is new is said at once");
        pair.run(ms(60_000));
        assert_eq!(pair.path_changes.each_ref().map(Vec::len), [1, 1], "seed {seed}");
    }
}

#[test]
fn unanswered_session_sends_one_packet_per_second() {
    let mut pair = SimulatedLink::disconnected(7);
    pair.run(ms(60_000));
    let intervals = pair.intervals(0, Time::START);
    assert!(
        intervals.len() >= 59
            && intervals.iter().all(|interval| (ms(750)..=ms(1000)).contains(interval))
    );
    assert!(pair.path_changes[0].is_empty(), "nothing is known of the path");
}

#[test]
fn packets_use_negotiated_interval_with_jitter() {
    let slow = Bfd { receive: ms(120), ..FAST };
    let mut pair = SimulatedLink::new([FAST, slow], 1);
    pair.run(SETTLE_TIME);
    let from = pair.now;
    pair.run(SETTLE_TIME);
    let (to_slow, to_fast) = (pair.intervals(0, from), pair.intervals(1, from));
    assert!(to_slow.iter().all(|interval| (ms(90)..=ms(120)).contains(interval)), "{to_slow:?}");
    assert!(
        to_fast.iter().all(|interval| (Duration::from_micros(37_500)..=ms(50)).contains(interval))
    );
    assert!(to_fast.windows(2).any(|pair| pair[0] != pair[1]));
}

#[test]
fn multiplier_of_one_shortens_intervals_by_a_tenth() {
    let strict = Bfd { multiplier: NonZeroU8::MIN, ..FAST };
    let mut pair = SimulatedLink::new([strict; 2], 1);
    pair.run(SETTLE_TIME);
    let from = pair.now;
    pair.run(SETTLE_TIME);
    assert!(pair.intervals(0, from).iter().all(|interval| *interval <= ms(45)));
    assert_eq!(pair.path_changes[0].len(), 1);
}

#[test]
fn silence_is_detected_after_the_detection_time() {
    for seed in 0..200 {
        let mut pair = SimulatedLink::up(seed);
        pair.drops_packet = Box::new(|end, _| end == 1);
        let cut = pair.now;
        pair.run(ms(1_000));
        let (at, path) = pair.path_changes[0][1];
        assert_eq!(path, PathState::Down(Diagnostic::DETECTION_TIME_EXPIRED));
        assert!((ms(100)..ms(151)).contains(&at.since(cut)), "seed {seed}: {:?}", at.since(cut));
        // The other end still receives packets, and learns from them that its own are lost.
        let (told_at, path) = pair.path_changes[1][1];
        assert_eq!(
            (told_at, path),
            (at + LATENCY, PathState::Down(Diagnostic::NEIGHBOR_SIGNALED_DOWN))
        );
    }
}

#[test]
fn two_lost_packets_in_a_row_do_not_end_a_session() {
    let mut pair = SimulatedLink::up(3);
    let mut count = [0, 0];
    pair.drops_packet = Box::new(move |end, _| {
        count[end] += 1;
        count[end] % 3 != 0
    });
    pair.run(ms(60_000));
    assert_eq!(pair.paths(), [PathState::Up; 2]);
    assert_eq!(pair.path_changes.each_ref().map(Vec::len), [1, 1]);
}

#[test]
fn sessions_come_up_again_after_packet_loss() {
    let mut falls = 0;
    for seed in 0..300_u64 {
        let mut pair = SimulatedLink::new([FAST; 2], seed);
        let mut drawn = seed << 32;
        pair.drops_packet = Box::new(move |_, _| {
            drawn += 1;
            hash64(&drawn.to_be_bytes()) % 100 < 40
        });
        pair.run(ms(30_000));
        falls += pair.path_changes[0].len() / 2;
        pair.drops_packet = Box::new(|_, _| false);
        pair.run(SETTLE_TIME);
        assert_eq!(pair.paths(), [PathState::Up; 2], "seed {seed}");
    }
    assert!(falls > 300, "{falls} falls: hardly anything was lost");
}

#[test]
fn peer_admin_down_makes_path_unknown() {
    let mut pair = SimulatedLink::up(5);
    pair.handle_input(1, BfdInput::Shutdown);
    pair.run(SETTLE_TIME);
    assert_eq!(pair.path_changes[0][1..], [(pair.path_changes[0][1].0, PathState::Unknown)]);
    assert!(pair.sessions[1].is_closed());
    let shutdown_packets =
        pair.sent.iter().filter(|(.., packet)| packet.state == BfdState::AdminDown);
    assert!((3..=5).contains(&shutdown_packets.count()), "one of them may be lost");
    pair.sessions[1] = new_session(FAST, 77, 5);
    pair.run(SETTLE_TIME);
    assert_eq!(pair.paths(), [PathState::Up; 2]);
}

#[test]
fn shutdown_is_not_sent_to_silent_peer() {
    let mut pair = SimulatedLink::disconnected(5);
    pair.run(SETTLE_TIME);
    let before = pair.sent.len();
    pair.handle_input(0, BfdInput::Shutdown);
    assert!(pair.sessions[0].is_closed() && pair.sent.len() == before);
}

#[test]
fn poll_is_repeated_until_answered() {
    let mut pair = SimulatedLink::new([FAST; 2], 9);
    pair.drops_packet = Box::new(|_, packet| packet.poll_flag == PollFlag::Final);
    pair.run(SETTLE_TIME);
    let polls = |pair: &SimulatedLink, from| {
        let since = pair.sent.iter().filter(|(at, new_session, _)| *new_session == 0 && *at > from);
        since.map(|(.., packet)| packet.poll_flag).filter(|turn| *turn == PollFlag::Poll).count()
    };
    assert!(polls(&pair, Time::START) > 100);
    pair.drops_packet = Box::new(|_, _| false);
    pair.run(ms(100));
    let from = pair.now;
    pair.run(SETTLE_TIME);
    assert_eq!(polls(&pair, from), 0);
}

#[test]
fn demand_mode_peer_gets_only_poll_replies() {
    let mut pair = SimulatedLink::up(2);
    let theirs = pair.sent.iter().rev().find(|(_, new_session, _)| *new_session == 1).unwrap().2;
    let demand = BfdPacket { demand: true, ..theirs };
    pair.drops_packet = Box::new(|_, _| true);
    let before = pair.sent.len();
    for _ in 0..20 {
        pair.run(ms(40));
        pair.handle_input(0, BfdInput::Received(demand));
    }
    let said = |pair: &SimulatedLink| {
        pair.sent[before..].iter().filter(|(_, new_session, _)| *new_session == 0).count()
    };
    assert!(said(&pair) <= 1, "{}", said(&pair));
    let sent = said(&pair);
    pair.handle_input(0, BfdInput::Received(BfdPacket { poll_flag: PollFlag::Poll, ..demand }));
    assert_eq!(said(&pair), sent + 1);
    assert_eq!(pair.sent.last().unwrap().2.poll_flag, PollFlag::Final);
}

proptest! {
    #[test]
    fn random_packets_cause_bounded_outputs_and_timeouts(
        said in prop::collection::vec((0..1_000_u64, prop::array::uniform24(any::<u8>())), 0..100),
    ) {
        let mut session = new_session(FAST, 1, 1);
        let mut now = Time::START;
        for (pause, mut octets) in said {
            now = now + ms(pause);
            if session.next_timeout().is_some_and(|at| at <= now) {
                prop_assert!(session.handle_timeout(now).len() <= 2);
                prop_assert!(session.next_timeout().is_none_or(|at| at > now));
            }
            (octets[0], octets[3]) = (0x20, 24);
            if let Ok(packet) = BfdPacket::decode(&octets) {
                prop_assert!(session.handle_input(now, BfdInput::Received(packet)).len() <= 2);
            }
        }
    }
}
