use super::*;
use std::net::Ipv4Addr;

const INDEX: u32 = 2;
const OPTIONS: ProbeOptions = ProbeOptions {
    interval: Duration::from_millis(100),
    repeat_after: Some(Duration::from_secs(3)),
};

fn vip(number: u32) -> Vip {
    Vip::new(Ipv4Addr::from_bits(0xc612_0001 + number).into()).unwrap()
}

fn at(millis: u64) -> Time {
    Time::at(Duration::from_millis(millis))
}

fn start(count: u32, cap: Option<usize>) -> AddressProbes {
    let mut probes = AddressProbes::new(OPTIONS, ArpBudget::new(cap));
    probes.set_wanted(Time::START, (0..count).map(|number| (vip(number), INDEX)));
    probes
}

/// Returns the probes that are sent until `end`. Hosts answer for the addresses below `in_use`.
fn run(probes: &mut AddressProbes, end: Time, in_use: u32) -> Vec<(Time, Vip)> {
    let mut sent = Vec::new();
    while let Some(now) = probes.next_timeout().filter(|now| *now <= end) {
        let before = sent.len();
        probes.send_due(now, |vip, _| {
            sent.push((now, vip));
            true
        });
        for (_, asked) in sent[before..].iter().filter(|(_, asked)| *asked < vip(in_use)) {
            probes.on_answer(now, INDEX, *asked);
        }
    }
    sent
}

fn busiest_second(sent: &[(Time, Vip)]) -> usize {
    let second_from = |(index, (start, _)): (usize, &(Time, Vip))| {
        sent[index..].partition_point(|(at, _)| at.since(*start) <= Duration::from_secs(1))
    };
    sent.iter().enumerate().map(second_from).max().unwrap()
}

#[test]
fn address_is_free_after_three_unanswered_probes() {
    let mut probes = start(1, None);
    assert_eq!(run(&mut probes, at(299), 0), [0, 100, 200].map(|millis| (at(millis), vip(0))));
    assert_eq!(probes.results(), ProbeResults::new());
    run(&mut probes, at(300), 0);
    probes.on_answer(at(400), INDEX, vip(0));
    assert_eq!(probes.results(), [(vip(0), false)].into());
    assert_eq!(probes.interfaces(), [].into());
}

#[test]
fn probes_that_the_cap_withholds_do_not_count() {
    let mut probes = start(10, Some(12));
    let sent = run(&mut probes, at(60_000), 0);
    assert_eq!((sent.len(), busiest_second(&sent)), (30, 6));
    assert_eq!(probes.results(), (0..10).map(|number| (vip(number), false)).collect());
}

#[test]
fn probes_under_a_cap_leave_room_for_a_failover() {
    let mut probes = start(300, Some(12));
    let (now, _) = *run(&mut probes, at(10_000), 0).last().unwrap();
    let budget = probes.budget.on_interface(INDEX);
    for _ in 0..3 {
        assert!(budget.take(now, types::address::Family::V4, Purpose::Failover).is_ok());
    }
}

#[test]
fn probes_that_the_interface_refuses_do_not_count() {
    let mut probes = start(1, None);
    for _ in 0..10 {
        probes.send_due(probes.next_timeout().unwrap(), |_, _| false);
    }
    assert_eq!(probes.results(), ProbeResults::new());
    assert_eq!(run(&mut probes, at(60_000), 0).len(), 3);
}

#[test]
fn bursts_are_limited_without_a_cap() {
    let sent = run(&mut start(500, None), at(60_000), 0);
    assert_eq!(sent.len(), 1_500);
    assert_eq!(sent.chunk_by(|one, other| one.0 == other.0).map(<[_]>::len).max(), Some(200));
}

#[test]
fn addresses_in_use_take_turns_and_do_not_hold_up_a_new_one() {
    let mut probes = start(60, None);
    run(&mut probes, at(2_000), 60);
    let sent = run(&mut probes, at(14_000), 60);
    assert_eq!(busiest_second(&sent), 6);
    assert_eq!(BTreeSet::from_iter(sent.iter().map(|(_, vip)| *vip)).len(), 60);

    probes.set_wanted(at(14_000), (0..=60).map(|number| (vip(number), INDEX)));
    run(&mut probes, at(14_300), 60);
    assert_eq!(probes.results().get(&vip(60)), Some(&false));
    run(&mut probes, at(60_000), 0);
    assert_eq!(probes.results(), (0..=60).map(|number| (vip(number), false)).collect());
}

#[test]
fn answer_on_another_interface_does_not_count() {
    let mut probes = start(1, None);
    probes.on_answer(Time::START, INDEX + 1, vip(0));
    assert_eq!(probes.results(), ProbeResults::new());
}

const OWN: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 1, 11));
const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 1, 1));
const GATEWAY_MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 1]);
const HOST_MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 2]);

/// Who answers for the one address that is probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Neighbor {
    Host,
    Node,
    ProxyRouter,
    Switch,
    /// Something replies to a ping of it.
    Echo,
}

fn checks() -> AnswerChecks {
    AnswerChecks { source: Some(OWN), gateways: vec![GATEWAY], ignores_nodes: true }
}

fn start_with(vip: Vip, checks: AnswerChecks) -> AddressProbes {
    let mut probes = start(0, None);
    probes.set_wanted_with_checks(Time::START, [(vip, INDEX, checks)]);
    probes
}

fn answer(probes: &mut AddressProbes, now: Time, vip: Vip, question: &Question, who: Neighbor) {
    let mac = match (question, who) {
        (Question::Ping { .. }, Neighbor::Echo) => return probes.on_echo(now, INDEX, vip),
        (Question::ToAll(_), Neighbor::ProxyRouter) => GATEWAY_MAC,
        (Question::ToAll(_), Neighbor::Host | Neighbor::Node | Neighbor::Switch)
        | (Question::ToNobody(_), Neighbor::Switch) => HOST_MAC,
        _ => return,
    };
    let answer = Answer { ip: vip.ip(), mac, is_from_node: who == Neighbor::Node };
    probes.on_unchecked_answer(now, INDEX, answer);
}

/// Returns the result at `end`, and the number of frames until then.
fn run_beside(
    probes: &mut AddressProbes,
    end: Time,
    neighbors: &[Neighbor],
) -> (Option<bool>, usize) {
    let mut count = 0;
    while let Some(now) = probes.next_timeout().filter(|now| *now <= end) {
        let mut sent = Vec::new();
        probes.send_due(now, |vip, question| {
            sent.push((vip, question));
            true
        });
        count += sent.len();
        for (vip, question) in sent {
            if let Question::ForGateway { gateway, .. } = question {
                let answer = Answer { ip: gateway, mac: GATEWAY_MAC, is_from_node: false };
                probes.on_unchecked_answer(now, INDEX, answer);
            }
            for who in neighbors {
                answer(probes, now, vip, &question, *who);
            }
        }
    }
    (probes.results().into_values().next(), count)
}

#[test]
fn answer_of_a_proxy_counts_only_with_a_reply_to_a_ping() {
    use Neighbor::{Echo, Host, Node, ProxyRouter, Switch};
    let cases: [(&[Neighbor], bool); 8] = [
        (&[], false),
        (&[Host], true),
        (&[Node], false),
        (&[ProxyRouter], false),
        (&[ProxyRouter, Echo], true),
        (&[ProxyRouter, Host], true),
        (&[Switch], false),
        (&[Switch, Echo], true),
    ];
    for (neighbors, is_in_use) in cases {
        let mut probes = start_with(vip(0), checks());
        for end in [at(1_000), at(60_000)] {
            assert_eq!(run_beside(&mut probes, end, neighbors).0, Some(is_in_use), "{neighbors:?}");
        }
        assert_eq!(run_beside(&mut probes, at(70_000), &[]).0, Some(false), "{neighbors:?}");
    }
}

#[test]
fn answer_counts_at_once_where_it_cannot_or_need_not_be_checked() {
    let cases = [
        (vip(0), AnswerChecks { source: None, ..checks() }),
        (Vip::new(GATEWAY).unwrap(), checks()),
    ];
    for (vip, checks) in cases {
        let mut probes = start_with(vip, checks);
        assert_eq!(run_beside(&mut probes, at(1_000), &[Neighbor::ProxyRouter]), (Some(true), 1));
    }
}

#[test]
fn answer_of_a_node_counts_unless_nodes_are_ignored() {
    let mut probes = start_with(vip(0), AnswerChecks { ignores_nodes: false, ..checks() });
    assert_eq!(run_beside(&mut probes, at(1_000), &[Neighbor::Node]).0, Some(true));
}

#[test]
fn host_that_was_checked_once_costs_one_probe_each_time() {
    let mut probes = start_with(vip(0), checks());
    run_beside(&mut probes, at(1_000), &[Neighbor::Host]);
    assert_eq!(run_beside(&mut probes, at(31_000), &[Neighbor::Host]), (Some(true), 10));
}
