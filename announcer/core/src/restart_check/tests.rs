use crate::model::handshake::Handshake::{self, Accepted, Refused, Unanswered};
use crate::model::hello::GroupId;
use crate::restart_check::checker::{Checker, Input, ROUND_INTERVAL, RoundResult, StartRound};
use crate::restart_check::planning::{RestartCheck, Targets};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::{StateMachine, Time};

const GROUP: GroupId = GroupId(7);

fn target(text: &str) -> BTreeSet<SocketAddr> {
    BTreeSet::from([text.parse().unwrap()])
}

fn service_targets() -> Targets {
    Targets {
        on_owner: target("10.244.1.2:8080"),
        on_this_node: target("10.244.2.2:8080"),
        proxy: target("192.0.2.11:31000"),
    }
}

fn plan(checker: &mut Checker, now: Time, owner: &str, targets: Targets) {
    let check = RestartCheck { owner: NodeName(owner.to_owned()), targets };
    checker.handle_input(now, Input::ChecksPlanned([(GROUP, check)].into()));
}

/// Plays one round for each letter of `on_owner`: accepted, refused or unanswered. Returns the
/// time of the first round after which the group is unserved.
fn play(
    checker: &mut Checker,
    on_owner: &str,
    on_this_node: Handshake,
    proxy: Handshake,
) -> Option<Duration> {
    for letter in on_owner.chars() {
        let Some(now) = checker.next_timeout() else { panic!("no round is due") };
        let [StartRound { targets, .. }] = &checker.handle_timeout(now)[..] else { panic!() };
        let answer = |list: &BTreeSet<_>, result| if list.is_empty() { Refused } else { result };
        let result = RoundResult {
            on_owner: match letter {
                'a' => Accepted,
                'r' => Refused,
                _ => Unanswered,
            },
            on_this_node: answer(&targets.on_this_node, on_this_node),
            proxy: answer(&targets.proxy, proxy),
        };
        checker.handle_input(now, Input::RoundEnded(GROUP, result));
        if !checker.unserved_groups().is_empty() {
            return Some(now.since_start());
        }
    }
    None
}

fn unserved_after(on_owner: &str, on_this_node: Handshake, proxy: Handshake) -> Option<Duration> {
    let mut checker = Checker::default();
    plan(&mut checker, Time::START, "n1", service_targets());
    play(&mut checker, on_owner, on_this_node, proxy)
}

#[test]
fn reboot_is_noticed_after_four_failed_rounds() {
    assert_eq!(unserved_after("rrrr", Accepted, Refused), Some(ROUND_INTERVAL * 3));
    assert_eq!(unserved_after("aarrrr", Accepted, Unanswered), Some(ROUND_INTERVAL * 5));
}

#[test]
fn pod_that_vanishes_counts_once_it_has_answered() {
    assert_eq!(unserved_after("auuuu", Accepted, Refused), Some(ROUND_INTERVAL * 4));
    assert_eq!(unserved_after("ruuu", Accepted, Refused), Some(ROUND_INTERVAL * 3));
}

#[test]
fn lost_handshakes_during_an_upgrade_of_kube_proxy_move_nothing() {
    assert_eq!(unserved_after(&"auuu".repeat(40), Accepted, Refused), None);
}

#[test]
fn network_policy_that_drops_the_handshakes_moves_nothing() {
    assert_eq!(unserved_after(&"u".repeat(150), Accepted, Refused), None);
}

#[test]
fn port_on_which_no_pod_listens_moves_nothing() {
    assert_eq!(unserved_after(&"r".repeat(150), Refused, Refused), None);
    assert_eq!(unserved_after(&"r".repeat(150), Unanswered, Refused), None);
}

#[test]
fn failed_pod_beside_a_running_kube_proxy_waits_for_the_next_process() {
    for good_rounds in [0, 60] {
        let rounds = "a".repeat(good_rounds) + &"r".repeat(60);
        let expected = ROUND_INTERVAL * u32::try_from(good_rounds + 49).unwrap();
        assert_eq!(unserved_after(&rounds, Accepted, Accepted), Some(expected));
    }
}

#[test]
fn node_that_reaches_nothing_on_the_owner_takes_nothing() {
    assert_eq!(unserved_after(&format!("a{}", "u".repeat(150)), Accepted, Unanswered), None);
}

#[test]
fn new_pod_behind_a_filter_is_no_failure() {
    let mut checker = Checker::default();
    plan(&mut checker, Time::START, "n1", service_targets());
    play(&mut checker, "a", Accepted, Refused);
    let new_pod = Targets { on_owner: target("10.244.1.3:8080"), ..service_targets() };
    plan(&mut checker, Time::START, "n1", new_pod);
    assert_eq!(play(&mut checker, &"u".repeat(150), Accepted, Refused), None);
}

#[test]
fn pod_that_leaves_the_endpoints_is_a_failure() {
    let mut checker = Checker::default();
    plan(&mut checker, Time::START, "n1", service_targets());
    play(&mut checker, "a", Accepted, Refused);
    let no_pod = Targets { on_owner: BTreeSet::new(), ..service_targets() };
    plan(&mut checker, Time::START, "n1", no_pod);
    assert_eq!(play(&mut checker, "rrrr", Accepted, Refused), Some(ROUND_INTERVAL * 4));
}

#[test]
fn only_the_owner_is_asked_while_it_serves() {
    let mut checker = Checker::default();
    plan(&mut checker, Time::START, "n1", service_targets());
    play(&mut checker, "ra", Accepted, Accepted);
    let rounds = checker.handle_timeout(checker.next_timeout().unwrap());
    let targets = Targets { on_owner: service_targets().on_owner, ..Targets::default() };
    assert_eq!(rounds, [StartRound { group: GROUP, targets }]);
    assert_eq!(checker.next_timeout(), None, "one round at a time");
}

#[test]
fn failures_count_for_one_owner_and_one_restart() {
    let mut checker = Checker::default();
    plan(&mut checker, Time::START, "n1", service_targets());
    let now = Time::at(play(&mut checker, "rrrr", Accepted, Refused).unwrap());
    plan(&mut checker, now, "n1", Targets { proxy: BTreeSet::new(), ..service_targets() });
    assert_eq!(checker.unserved_groups(), [(GROUP, NodeName("n1".to_owned()))].into());
    plan(&mut checker, now, "n3", service_targets());
    assert_eq!(play(&mut checker, "rrr", Accepted, Refused), None);
    checker.handle_input(now, Input::ChecksPlanned([].into()));
    assert_eq!(checker.next_timeout(), None, "nothing is sent at rest");
}
