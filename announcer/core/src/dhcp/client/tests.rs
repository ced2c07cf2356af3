use super::*;
use MessageKind::*;

const HOST: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 9]);

fn at(seconds: u64) -> Time {
    Time::at(Duration::from_secs(seconds))
}

fn server(id: u8) -> Server {
    Server { id: vec![id; 4], next_hop: HOST }
}

fn address(family: Family) -> Vip {
    if family == Family::V4 { "192.0.2.7" } else { "2001:db8::7" }.parse().unwrap()
}

fn ack(family: Family) -> Reply {
    Reply::ack(address(family), 1_600, (0, 0), (800, 1_400))
}

/// A client with what it has sent, and when in seconds.
struct Fixture {
    client: Client,
    now: Time,
    sent: Vec<(f64, Outgoing)>,
}

impl Fixture {
    fn new(family: Family, start: Start) -> Self {
        let mut client = Client::new(family, start, Time::START, 3, 1);
        client.set_announced(true);
        let mut fixture = Self { client, now: Time::START, sent: Vec::new() };
        fixture.step();
        fixture
    }

    fn running(family: Family) -> Self {
        let lease = Lease {
            address: address(family),
            server: server(1),
            renew_at: at(800),
            rebind_at: at(1_400),
            expires_at: at(1_600),
        };
        Self::new(family, Start::Running(lease))
    }

    fn note(&mut self, frames: Vec<Outgoing>) {
        self.sent.extend(frames.into_iter().map(|it| (self.now.since_start().as_secs_f64(), it)));
    }

    fn step(&mut self) {
        self.now = self.client.next_timeout().unwrap();
        let frames = self.client.handle_timeout(self.now);
        self.note(frames);
    }

    fn run_until(&mut self, seconds: u64) {
        while self.client.next_timeout().is_some_and(|it| it <= at(seconds)) {
            self.step();
        }
    }

    fn input(&mut self, input: Input) {
        let frames = self.client.handle_input(self.now, input);
        self.note(frames);
    }

    fn reply(&mut self, reply: Reply) {
        self.input(Input::Replied(server(1), reply, None));
    }

    fn grant(&mut self) {
        self.reply(Reply::Offer { address: address(self.client.family), preference: 255 });
        self.reply(ack(self.client.family));
    }

    fn messages(&self, kind: MessageKind) -> Vec<(f64, &ClientMessage)> {
        let messages = self.sent.iter().filter_map(|(at, it)| {
            if let Outgoing::Message(it) = it { Some((*at, it)) } else { None }
        });
        messages.filter(|(_, it)| it.kind == kind).collect()
    }

    fn times(&self, kind: MessageKind) -> Vec<f64> {
        self.messages(kind).into_iter().map(|(at, _)| at).collect()
    }

    fn assert_pauses(&self, kind: MessageKind, expected: &[f64], jitter: impl Fn(f64) -> f64) {
        let times = self.times(kind);
        assert!(times.len() > expected.len(), "{times:?}");
        for (pair, expected) in times.windows(2).zip(expected) {
            assert!(
                (pair[1] - pair[0] - expected).abs() <= jitter(*expected) + 1e-6,
                "{kind:?} at {times:?}"
            );
        }
    }
}

#[test]
fn discover_is_repeated_with_one_transaction_id_and_reported_with_the_third() {
    let mut it = Fixture::new(Family::V4, Start::New(None));
    it.step();
    assert_eq!(it.client.problem(), None);
    it.step();
    assert_eq!(it.client.problem(), Some(&Problem::NoAnswer));
    it.run_until(300);
    it.assert_pauses(Discover, &[4., 8., 16., 32., 64., 64.], |_| 1.);
    it.grant();
    let all = [it.messages(Discover), it.messages(Request)].concat();
    assert!(
        all.iter().all(
            |(at, message)| message.xid == all[0].1.xid && message.elapsed.as_secs_f64() == *at
        )
    );
}

#[test]
fn a_lease_of_another_node_is_used_to_its_end_without_any_answer() {
    let mut it = Fixture::running(Family::V4);
    it.run_until(1_599);
    assert_eq!(it.times(Confirm).len(), 2);
    assert_eq!(it.times(Renew), [800., 1_100., 1_250., 1_325., 1_385.]);
    assert_eq!(it.times(Rebind), [1_400., 1_500., 1_560.]);
    assert!(it.client.lease().is_some() && it.times(Discover).is_empty());
    it.run_until(1_600);
    assert_eq!(it.client.lease(), None);
    it.step();
    assert_eq!(it.messages(Discover)[0].1.address, Some(address(Family::V4)));
}

#[test]
fn dhcpv6_has_the_timers_of_rfc_8415() {
    let mut it = Fixture::running(Family::V6);
    it.run_until(20_000);
    let tenth = |pause| pause / 10.;
    it.assert_pauses(Confirm, &[1., 2., 4.], tenth);
    it.assert_pauses(Renew, &[10., 20., 40., 80., 160.], tenth);
    it.assert_pauses(Rebind, &[10., 20., 40., 80.], tenth);
    it.assert_pauses(
        Discover,
        &(0..14).map(|n| f64::from(1 << n).min(3_600.)).collect::<Vec<_>>(),
        tenth,
    );
    it.reply(Reply::Offer { address: address(Family::V6), preference: 0 });
    it.run_until(21_000);
    it.assert_pauses(Request, &[1., 2., 4., 8., 16., 30., 30.], tenth);
    assert_eq!(it.times(Request).len(), 10);
    it.grant();
    it.input(Input::Removed);
    it.run_until(30_000);
    assert_eq!((it.times(Release).len(), it.client.next_timeout()), (4, None));
}

#[test]
fn the_advertisement_with_the_highest_preference_is_requested() {
    let mut it = Fixture::new(Family::V6, Start::New(None));
    for preference in [1, 9, 5] {
        it.input(Input::Replied(
            server(preference),
            Reply::Offer { address: address(Family::V6), preference },
            None,
        ));
    }
    it.step();
    assert_eq!(it.messages(Request)[0].1.server, Some(server(9)));
}

#[test]
fn no_binding_leads_to_a_request_while_the_address_stays() {
    let mut it = Fixture::running(Family::V6);
    it.run_until(800);
    it.reply(Reply::NoBinding);
    assert_eq!((it.times(Request), it.client.lease().is_some()), (vec![800.], true));
}

#[test]
fn a_server_that_never_finds_the_binding_is_not_flooded() {
    let mut it = Fixture::running(Family::V6);
    it.run_until(800);
    (0..5).for_each(|_| it.reply(Reply::NoBinding));
    assert_eq!(it.times(Request).len(), 1);
}

#[test]
fn only_the_nak_of_its_own_server_ends_a_lease() {
    let mut it = Fixture::running(Family::V4);
    it.input(Input::Replied(server(2), Reply::nak(b""), None));
    assert!(it.client.lease().is_some());
    it.reply(Reply::nak(b""));
    assert_eq!(it.client.lease(), None);
}

#[test]
fn a_new_address_is_probed_three_times_before_it_is_used() {
    let mut it = Fixture::new(Family::V4, Start::New(None));
    it.grant();
    while it.client.lease().is_none() {
        it.step();
    }
    let [.., (a, Outgoing::Probe(_)), (b, Outgoing::Probe(_)), (c, Outgoing::Probe(_))] =
        it.sent[..]
    else {
        panic!("{:?}", it.sent)
    };
    assert!(a <= 1. && [b - a, c - b].iter().all(|pause| (1.0..=2.0).contains(pause)));
    assert!((it.now.since_start().as_secs_f64() - c - 2.).abs() < 1e-6);
}

#[test]
fn conflicts_are_declined_with_a_pause_that_grows_after_ten() {
    let mut it = Fixture::new(Family::V4, Start::New(None));
    for round in 1..=11 {
        it.grant();
        it.input(Input::ProbeAnswered(HOST));
        while it.times(Discover).len() == round {
            it.step();
            assert_eq!(it.client.lease(), None);
        }
        let pause = it.times(Discover)[round] - it.times(Decline)[round - 1];
        assert_eq!(pause.round(), if round < 10 { 10. } else { 60. });
    }
}

#[test]
fn an_address_that_another_node_serves_for_this_client_is_not_declined() {
    let mut it = Fixture::new(Family::V4, Start::New(None));
    it.grant();
    it.input(Input::ProbeAnswered(HOST));
    it.input(Input::AnnouncedByPeer);
    it.run_until(100);
    assert!(it.client.lease().is_some() && it.times(Decline).is_empty());
}
