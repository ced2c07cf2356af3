use super::*;
use crate::model::interface::InterfaceName;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::address::MacAddress;

const INTERVAL: Duration = Duration::from_secs(3);

const ROUTER: Ipv4Addr = Ipv4Addr::new(10, 255, 255, 254);

fn configured(duration: Duration) -> AnnounceSchedule {
    AnnounceSchedule::new(ArpInterval { duration, is_configured: true }, ArpBudget::default())
}

/// Returns a schedule with the default interval.
fn behind_router(cap: Option<usize>) -> AnnounceSchedule {
    let interval = ArpInterval { duration: INTERVAL, is_configured: false };
    let mut schedule = AnnounceSchedule::new(interval, ArpBudget::new(cap));
    schedule.handle_input(at(0), Input::RoutersChanged([(2, ROUTER)].into()));
    schedule
}

fn announced_vip(ip: IpAddr) -> AnnouncedVip {
    AnnouncedVip {
        vip: types::address::Vip::new(ip).unwrap(),
        interface: InterfaceName("eth0".to_owned()),
        index: 2,
        mac: MacAddress::new([2, 0, 0, 0, 0, 1]),
        announce_generation: 0,
    }
}

fn ipv4_vip(number: u32) -> AnnouncedVip {
    announced_vip(Ipv4Addr::from_bits(0x0a00_0001 + number).into())
}

fn ipv6_vip(number: u128) -> AnnouncedVip {
    announced_vip(Ipv6Addr::from_bits((0xfd00 << 112) + 1 + number).into())
}

fn at(millis: u64) -> Time {
    Time::at(Duration::from_millis(millis))
}

fn vips_changed(announced_vips: impl IntoIterator<Item = AnnouncedVip>) -> Input {
    Input::VipsChanged(Announcements {
        vips: announced_vips.into_iter().collect(),
        more_follow: false,
    })
}

/// Frames sent, with their times.
type Sent = Vec<(Time, AnnouncedVip, FrameKind)>;

fn record(sent: &mut Sent, now: Time, outputs: Vec<Output>) {
    sent.extend(
        outputs
            .into_iter()
            .map(|Output::Send { announced_vip, frame_kind, .. }| (now, announced_vip, frame_kind)),
    );
}

/// Handles every timeout before `end`.
fn run(schedule: &mut AnnounceSchedule, sent: &mut Sent, end: Time) {
    while let Some(deadline) = schedule.next_timeout().filter(|deadline| *deadline < end) {
        let outputs = schedule.handle_timeout(deadline);
        assert!(
            schedule.next_timeout() > Some(deadline),
            "a deadline that moves nothing: {deadline:?}"
        );
        record(sent, deadline, outputs);
    }
}

#[test]
fn new_vip_is_announced_at_0_ms_50_ms_1_s_and_5_s() {
    use FrameKind::{Reply, Request};
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    record(&mut sent, at(100), schedule.handle_input(at(100), vips_changed([ipv4_vip(0)])));
    run(&mut schedule, &mut sent, at(5_101));
    let moments: Vec<_> = sent.iter().map(|(time, _, frame_kind)| (*time, *frame_kind)).collect();
    let expected = [100, 150, 1_100, 5_100].map(|ms| [(at(ms), Request), (at(ms), Reply)]).concat();
    assert_eq!(moments[..8], expected);
}

/// Plays a minute in which `count` VIPs are announced, and the router answers from `router_back_at` on.
fn announce_for_a_minute(count: u32, cap: Option<usize>, router_back_at: Time) -> Sent {
    let (mut schedule, mut sent, mut now) = (behind_router(cap), Sent::new(), at(0));
    let mut outputs = schedule.handle_input(now, vips_changed((0..count).map(ipv4_vip)));
    while now < at(60_000) {
        for Output::Send { announced_vip, frame_kind, .. } in &outputs {
            if *frame_kind == FrameKind::RouterArpRequest(ROUTER) && now >= router_back_at {
                let reply = Input::ReplyReceived { index: 2, from: ROUTER, vip: announced_vip.vip };
                schedule.handle_input(now, reply);
            }
        }
        record(&mut sent, now, outputs);
        now = schedule.next_timeout().unwrap();
        outputs = schedule.handle_timeout(now);
    }
    sent
}

fn router_requests(sent: &Sent, since: Time) -> Vec<Time> {
    let requests = sent.iter().filter(|(.., kind)| *kind == FrameKind::RouterArpRequest(ROUTER));
    requests.map(|(time, ..)| *time).filter(|time| *time >= since).collect()
}

fn most_in_a_second(sent: &Sent, since: Time) -> usize {
    let before = |end: Time| sent.partition_point(|(time, ..)| *time < end);
    let starts = sent.iter().map(|(time, ..)| *time).filter(|time| *time >= since);
    starts.map(|start| before(start + Duration::from_secs(1)) - before(start)).max().unwrap()
}

#[test]
fn router_is_asked_once_per_vip_after_first_frames() {
    let sent = announce_for_a_minute(1_000, None, at(0));
    let requests = router_requests(&sent, at(0));
    assert_eq!(requests.len(), 1_000);
    assert!(sent[..1_000].iter().all(|(.., frame_kind)| *frame_kind == FrameKind::Request));
    assert!(sent[999].0 < at(160) && requests[999] < at(400), "{:?}", requests[999]);
}

#[test]
fn router_that_was_away_is_asked_until_it_answers() {
    for (count, back_at) in [(1, 700), (1, 30_000), (100, 700), (100, 30_000)] {
        let sent = announce_for_a_minute(count, None, at(back_at));
        let is_heard = |time: &Time, kind: &FrameKind| {
            *time >= at(back_at) && *kind == FrameKind::RouterArpRequest(ROUTER)
        };
        let told = sent.iter().filter(|(time, _, kind)| is_heard(time, kind));
        assert_eq!(BTreeSet::from_iter(told.map(|(_, vip, _)| vip)).len(), count as usize);
        let requests = router_requests(&sent, at(back_at));
        assert!(requests.last() <= Some(&at(back_at + 4_000)), "{count}: {:?}", requests.last());
    }
}

#[test]
fn hundred_vips_stay_within_the_budget_while_they_move_and_at_rest() {
    let sent = announce_for_a_minute(100, None, at(0));
    assert_eq!(most_in_a_second(&sent, at(0)), 204);
    assert_eq!(most_in_a_second(&sent, at(10_000)), 4);
}

#[test]
fn hundred_vips_are_announced_within_12_s_under_a_cap_of_12() {
    let sent = announce_for_a_minute(100, Some(12), at(0));
    assert_eq!(most_in_a_second(&sent, at(0)), 9);
    assert_eq!(BTreeSet::from_iter(sent[..100].iter().map(|(_, vip, _)| vip)).len(), 100);
    assert!(router_requests(&sent, at(0))[99] < at(12_000), "{:?}", sent[99].0);
}

#[test]
fn ipv6_vip_is_advertised_on_same_schedule() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    record(&mut sent, at(0), schedule.handle_input(at(0), vips_changed([ipv6_vip(0)])));
    run(&mut schedule, &mut sent, at(5_000));
    assert!(sent.iter().all(|(_, _, frame_kind)| *frame_kind == FrameKind::Advertisement));
    assert_eq!(sent.iter().map(|(time, ..)| *time).collect::<Vec<_>>(), [at(0), at(50), at(1_000)]);
}

#[test]
fn periodic_announcements_keep_their_interval() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    record(
        &mut sent,
        at(0),
        schedule.handle_input(at(0), vips_changed([ipv4_vip(1), ipv4_vip(0)])),
    );
    run(&mut schedule, &mut sent, at(100_000));
    for number in [0, 1] {
        let periodic: Vec<_> = sent
            .iter()
            .filter(|(time, vip, frame_kind)| {
                *time > at(5_000) && *vip == ipv4_vip(number) && *frame_kind == FrameKind::Request
            })
            .map(|(time, ..)| *time)
            .collect();
        assert!(periodic.len() >= 30, "{periodic:?}");
        assert!(periodic[0].since(at(5_000)) <= INTERVAL);
        assert!(periodic.windows(2).all(|pair| pair[1].since(pair[0]) == INTERVAL), "{periodic:?}");
    }
}

#[test]
fn removed_vip_is_not_announced_any_more() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed([ipv4_vip(0), ipv4_vip(1)]));
    record(&mut sent, at(10), schedule.handle_input(at(10), vips_changed([ipv4_vip(1)])));
    run(&mut schedule, &mut sent, at(20_000));
    assert!(sent.iter().all(|(_, vip, _)| *vip == ipv4_vip(1)));
    assert!(sent.len() > 10);
    schedule.handle_input(at(20_000), vips_changed([]));
    assert_eq!(schedule.next_timeout(), None);
    assert!(schedule.interfaces.is_empty());
}

#[test]
fn returning_vip_is_announced_at_once() {
    let mut schedule = configured(INTERVAL);
    schedule.handle_input(at(0), vips_changed([ipv4_vip(0)]));
    schedule.handle_input(at(10), vips_changed([]));
    assert_eq!(schedule.handle_input(at(20), vips_changed([ipv4_vip(0)])).len(), 2);
}

#[test]
fn unchanged_set_sends_nothing() {
    let mut schedule = configured(INTERVAL);
    schedule.handle_input(at(0), vips_changed([ipv4_vip(0)]));
    assert_eq!(schedule.handle_input(at(10), vips_changed([ipv4_vip(0)])), []);
}

#[test]
fn waking_before_the_deadline_changes_nothing() {
    let mut schedule = configured(INTERVAL);
    schedule.handle_input(at(0), vips_changed([ipv4_vip(0)]));
    let deadline = schedule.next_timeout();
    assert_eq!(schedule.handle_timeout(at(49)), []);
    assert_eq!(schedule.next_timeout(), deadline);
}

#[test]
fn first_frames_of_all_vips_precede_second_frames() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    record(&mut sent, at(0), schedule.handle_input(at(0), vips_changed((0..600).map(ipv4_vip))));
    run(&mut schedule, &mut sent, at(1_000));
    assert!(sent[..600].iter().all(|(_, _, frame_kind)| *frame_kind == FrameKind::Request));
    let announced: BTreeSet<_> = sent[..600].iter().map(|(_, vip, _)| vip).collect();
    assert_eq!(announced.len(), 600);
    assert!(sent[599].0 < at(100), "{:?}", sent[599].0);
}

#[test]
fn new_vip_precedes_periodic_frames_of_ten_thousand() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed((0..10_000).map(ipv4_vip)));
    run(&mut schedule, &mut sent, at(30_000));
    let announced_vips = (0..10_000).map(ipv4_vip).chain([ipv6_vip(0)]);
    record(&mut sent, at(30_000), schedule.handle_input(at(30_000), vips_changed(announced_vips)));
    run(&mut schedule, &mut sent, at(30_002));
    let first = sent.iter().find(|(_, vip, _)| *vip == ipv6_vip(0)).map(|(time, ..)| *time);
    assert!(first.is_some_and(|time| time <= at(30_001)), "{first:?}");
}

#[test]
fn frames_stay_under_5000_per_second_and_are_spread() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    let announced_vips = (0..3_000).map(ipv4_vip).chain((0..1_000).map(ipv6_vip));
    record(&mut sent, at(0), schedule.handle_input(at(0), vips_changed(announced_vips)));
    run(&mut schedule, &mut sent, at(40_000));
    let within = |start: Time, length: u64| {
        let end = start + Duration::from_millis(length);
        sent.partition_point(|(time, ..)| *time < end)
            - sent.partition_point(|(time, ..)| *time < start)
    };
    assert!(sent.iter().map(|(start, ..)| within(*start, 1_000)).max() <= Some(5_000));
    // About 100 frames in each second, without bursts.
    let seconds = (20_000..39_000).step_by(100).map(|start| within(at(start), 1_000));
    let (fewest, most) = (seconds.clone().min().unwrap(), seconds.max().unwrap());
    assert!(most <= 150, "{most}");
    assert!(fewest >= 50, "{fewest}");
}

#[test]
fn period_stretches_above_100_frames_per_second() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed((0..10_000).map(ipv4_vip)));
    run(&mut schedule, &mut sent, at(60_000));
    let frames = sent.iter().filter(|(time, ..)| *time >= at(40_000)).count();
    assert!((1_900..=2_100).contains(&frames), "{frames} in 20 s");
}

#[test]
fn periodic_frames_are_batched_five_times_a_second() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed((0..1_000).map(ipv4_vip)));
    run(&mut schedule, &mut sent, at(60_000));
    let periodic: Vec<Time> =
        sent.iter().map(|(time, ..)| *time).filter(|time| *time >= at(40_000)).collect();
    let moments: BTreeSet<Time> = periodic.iter().copied().collect();
    assert_eq!(moments.len(), 100, "in 20 s");
    assert!((1_900..=2_100).contains(&periodic.len()), "{} frames in 20 s", periodic.len());
    let most = moments.iter().map(|moment| periodic.iter().filter(|time| *time == moment).count());
    assert!(most.max() <= Some(40), "spread over all of them");
}

#[test]
fn periodic_frames_of_ten_thousand_are_batched_once_a_second() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed((0..10_000).map(ipv4_vip)));
    run(&mut schedule, &mut Sent::new(), at(100_000));
    run(&mut schedule, &mut sent, at(300_000));
    assert_eq!(BTreeSet::from_iter(sent.iter().map(|(time, ..)| time)).len(), 200, "in 200 s");
    assert_eq!(BTreeSet::from_iter(sent.iter().map(|(_, vip, _)| vip)).len(), 10_000);
}

#[test]
fn batching_skips_no_announcement_of_a_short_interval() {
    let mut schedule = configured(Duration::from_millis(130));
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed([ipv6_vip(0)]));
    run(&mut schedule, &mut sent, at(36_000));
    let rounds = sent.iter().filter(|(time, ..)| *time >= at(10_000)).count();
    assert!((199..=201).contains(&rounds), "{rounds} in 26 s");
}

#[test]
fn missed_rounds_are_skipped() {
    let mut schedule = configured(INTERVAL);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed([ipv6_vip(0)]));
    run(&mut schedule, &mut sent, at(20_000));
    assert_eq!(schedule.handle_timeout(at(90_000)).len(), 1);
    assert!(schedule.next_timeout().is_some_and(|next| next > at(90_000) && next <= at(93_000)));
}

#[test]
fn interval_of_zero_does_not_loop() {
    let mut schedule = configured(Duration::ZERO);
    let mut sent = Sent::new();
    schedule.handle_input(at(0), vips_changed([ipv4_vip(0)]));
    run(&mut schedule, &mut sent, at(6_000));
    assert!(sent.len() <= 5_000, "{}", sent.len());
}

#[test]
fn no_vip_is_announced_again_while_more_are_being_installed() {
    let (mut schedule, mut sent) = (configured(Duration::from_secs(3)), Sent::new());
    for (millis, count, more_follow) in [(0, 10, true), (2_000, 20, true), (4_000, 30, false)] {
        run(&mut schedule, &mut sent, at(millis));
        let vips = (0..count).map(ipv4_vip).collect();
        let input = Input::VipsChanged(Announcements { vips, more_follow });
        record(&mut sent, at(millis), schedule.handle_input(at(millis), input));
    }
    let first: BTreeSet<_> = sent[..30].iter().map(|(_, vip, _)| vip).collect();
    assert_eq!(first.len(), 30);
    assert!(sent.len() >= 60, "the bursts follow: {} frames", sent.len());
}
