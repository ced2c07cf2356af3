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
