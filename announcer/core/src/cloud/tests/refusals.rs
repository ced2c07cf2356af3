use super::*;
use crate::cloud::mover::{Input, Mover};
use crate::cloud::planning::CloudState;
use crate::model::needs::assess;
use crate::model::state::State;
use crate::planner::tests::config;
use types::cloud_request::{Method, Reply, Response};
use types::kubernetes::{NodeHealth, NodeHealthByRole};
use types::state_machine::StateMachine;

const GROUP: GroupId = GroupId(7);

/// A mover, and a cloud that answers at once.
struct Fixture {
    mover: Mover,
    now: Time,
    /// Addresses that are assigned to this node; 1 to 3 exist.
    assigned: Vec<u8>,
    region: &'static str,
    /// Addresses that are in another region in any case.
    foreign: Vec<u8>,
    /// An accepted move assigns address 1.
    assigns_first: bool,
    look_status: u16,
    claim: Claim,
    move_status: u16,
    moves: usize,
}

impl Fixture {
    fn new(move_status: u16) -> Self {
        let mut file = file();
        file["look"]["possible"] = json!({"/region": "fra"});
        let mover = Mover::new(Box::new(cloud_of(&file, "n1")), Limits::default(), u16::MAX);
        Self {
            mover,
            now: at(0),
            assigned: Vec::new(),
            region: "fra",
            foreign: Vec::new(),
            assigns_first: false,
            look_status: 200,
            claim: CLAIM,
            move_status,
            moves: 0,
        }
    }

    fn own(&mut self, vips: &[u8], movable_group: Option<GroupId>) {
        let claims = vips.iter().map(|last| (vip(*last), Claim { movable_group, ..self.claim }));
        let sent = self.mover.handle_input(self.now, Input::ClaimsChanged(claims.collect()));
        self.answer(sent);
    }

    fn answer(&mut self, mut sent: Vec<(types::cloud_request::RequestId, Request)>) {
        while let Some((id, request)) = sent.pop() {
            let item = |last| {
                let server = if self.assigned.contains(&last) { "n1" } else { "n2" };
                let region = if self.foreign.contains(&last) { "sin" } else { self.region };
                json!({"id": last, "ip": vip(last).to_string(), "server": server, "region": region})
            };
            let body = json!({"ips": [item(1), item(2), item(3)]}).to_string();
            self.moves += usize::from(request.method != Method::Get);
            let status =
                if request.method == Method::Get { self.look_status } else { self.move_status };
            self.assigned
                .extend((self.assigns_first && request.method == Method::Put).then_some(1));
            let reply = Reply::Response(Response { status, body, retry_after: None });
            sent.extend(self.mover.handle_input(self.now, Input::Replied(id, reply)));
        }
    }

    fn run_until(&mut self, millis: u64) {
        while let Some(due) = self.mover.next_timeout().filter(|due| *due <= at(millis)) {
            self.now = self.now.max(due);
            let sent = self.mover.handle_timeout(self.now);
            self.answer(sent);
        }
        self.now = at(millis);
    }

    fn has_given_up(&self) -> bool {
        self.mover.refusals().given_up.contains_key(&GROUP)
    }

    /// Owns `vips` until the group is given up, and returns the seconds for which it is left to others.
    fn take_turn(&mut self, vips: &[u8]) -> u64 {
        let seconds = |fixture: &Self| fixture.now.since_start().as_secs();
        self.own(vips, Some(GROUP));
        self.run_until((seconds(self) + 3) * 1_000);
        assert!(self.has_given_up());
        self.own(&[], None);
        let (start, end) = (self.now, self.mover.next_timeout().unwrap());
        self.run_until((end.since_start().as_secs() + 1) * 1_000);
        assert!(!self.has_given_up());
        end.since(start).as_secs().next_multiple_of(10)
    }

    /// Checks that the group is not given up in the next `seconds`.
    fn assert_keeps(&mut self, seconds: u64, case: &str) {
        let start = self.now.since_start().as_secs();
        for second in start + 1..=start + seconds {
            self.run_until(second * 1_000);
            assert!(!self.has_given_up(), "{case}, at {second} s");
        }
    }

    /// Tells the mover that the group has another owner until `millis`, or with `None` that it has changed.
    fn check_group(&mut self, millis: Option<u64>) {
        let unchanged = millis.map(|millis| (GROUP, at(millis))).into_iter().collect();
        let sent = self.mover.handle_input(self.now, Input::GivenUpGroupsChecked(unchanged));
        self.answer(sent);
    }

    fn health(&self) -> NodeHealthByRole {
        let state = CloudState {
            refusals: self.mover.refusals().clone(),
            assignments: self.mover.assignments(),
            ..CloudState::default()
        };
        assess(&State::default(), &config(), state.access()).health
    }
}

#[test]
fn refused_group_is_given_up_after_three_attempts_for_thirty_seconds() {
    let mut fixture = Fixture::new(403);
    fixture.own(&[1], Some(GROUP));
    fixture.run_until(1_000);
    assert!(!fixture.has_given_up());
    fixture.run_until(2_000);
    assert_eq!((fixture.has_given_up(), fixture.moves), (true, 3));
    fixture.own(&[], None);
    fixture.run_until(31_000);
    assert!(fixture.has_given_up());
    fixture.run_until(32_000);
    assert!(!fixture.has_given_up());
}

#[test]
fn pause_doubles_up_to_ten_minutes_until_the_group_works() {
    let mut fixture = Fixture::new(403);
    assert_eq!([(); 7].map(|()| fixture.take_turn(&[1])), [30, 60, 120, 240, 480, 600, 600]);
    fixture.assigned.push(1);
    fixture.own(&[1], Some(GROUP));
    fixture.own(&[], None);
    fixture.assigned.clear();
    assert_eq!(fixture.take_turn(&[1]), 30);
}

#[test]
fn group_is_left_to_its_new_owner_until_that_is_lost_or_the_group_changes() {
    for is_changed in [false, true] {
        let mut fixture = Fixture::new(403);
        fixture.own(&[1], Some(GROUP));
        fixture.run_until(2_000);
        fixture.own(&[], None);
        fixture.check_group(Some(8_000_000));
        fixture.run_until(7_999_000);
        assert!(fixture.has_given_up());
        if is_changed {
            fixture.check_group(None);
        } else {
            fixture.run_until(8_000_000);
        }
        assert!(!fixture.has_given_up());
    }
}

#[test]
fn health_is_lowered_only_for_an_address_that_worked_elsewhere_while_none_works_here() {
    for (case, is_from_healthy_owner, is_edited, gets_address, expected) in [
        ("spread", true, false, false, NodeHealth::EXCLUDED),
        ("new or released", false, false, false, NodeHealth::HEALTHY),
        ("edited after it was spread", true, true, false, NodeHealth::HEALTHY),
        ("another address works", true, false, true, NodeHealth::HEALTHY),
    ] {
        let claim = Claim { is_from_healthy_owner, ..CLAIM };
        let mut fixture = Fixture { claim, assigned: vec![2], ..Fixture::new(422) };
        if is_edited {
            fixture.own(&[2], Some(GROUP));
        }
        fixture.own(&[1], Some(GROUP));
        fixture.run_until(2_000);
        fixture.own(if gets_address { &[2] } else { &[] }, Some(GroupId(8)));
        assert!(fixture.has_given_up(), "{case}");
        assert_eq!(fixture.health(), NodeHealthByRole::services(expected), "{case}");
        fixture.check_group(None);
        assert_eq!(fixture.health(), NodeHealthByRole::default(), "{case}");
    }
}

#[test]
fn address_with_passing_failures_keeps_the_group_until_the_move_timeout() {
    for status in [204, 423, 429, 500] {
        let mut fixture = Fixture { foreign: vec![2, 3], ..Fixture::new(status) };
        fixture.own(&[1, 2, 3], Some(GROUP));
        fixture.assert_keeps(599, &status.to_string());
        let has_given_up = (600..700).any(|second| {
            fixture.run_until(second * 1_000);
            fixture.has_given_up()
        });
        assert!(has_given_up, "{status}");
    }
}

#[test]
fn mostly_refused_group_is_given_up_once_unless_a_move_has_succeeded() {
    let mut fixture = Fixture { assigned: vec![1], ..Fixture::new(403) };
    assert_eq!(fixture.take_turn(&[1, 2, 3]), 30);
    fixture.own(&[1, 2, 3], Some(GROUP));
    fixture.assert_keeps(8_000, "no other node has kept it");

    let mut fixture = Fixture { foreign: vec![2, 3], assigns_first: true, ..Fixture::new(204) };
    fixture.own(&[1, 2, 3], Some(GROUP));
    fixture.assert_keeps(1_000, "this node can move addresses");
    assert!(fixture.mover.assignments()[&vip(1)].is_assigned);
}

#[test]
fn rejected_looks_give_up_services_once_and_the_control_plane_never() {
    for look_status in [401, 403] {
        let claim = Claim { role: Role::ControlPlane, ..CLAIM };
        let mut fixture = Fixture { look_status, claim, ..Fixture::new(204) };
        fixture.own(&[1], Some(GROUP));
        fixture.assert_keeps(1_000, "control plane");

        let mut fixture = Fixture { look_status, ..Fixture::new(204) };
        assert_eq!(fixture.take_turn(&[1]), 30);
        fixture.own(&[1], Some(GROUP));
        fixture.assert_keeps(1_000, "second turn");

        let mut fixture = Fixture { assigned: vec![1], ..Fixture::new(204) };
        fixture.own(&[1], Some(GROUP));
        fixture.look_status = look_status;
        fixture.assert_keeps(1_000, "seen as assigned");
    }
}

#[test]
fn address_of_another_region_is_given_up_without_being_detached() {
    let mut fixture = Fixture { region: "ams", ..Fixture::new(204) };
    fixture.own(&[1], Some(GROUP));
    fixture.run_until(2_000);
    assert_eq!(fixture.moves, 0);
    assert_eq!(
        fixture.mover.refusals().given_up[&GROUP].problem,
        "the address has /region = ams, but this node requires fra"
    );
}

#[test]
fn moves_without_effect_count_as_refusals_after_the_move_timeout() {
    let mut fixture = Fixture::new(204);
    fixture.own(&[1], Some(GROUP));
    fixture.run_until(600_000);
    assert!(!fixture.has_given_up());
    fixture.run_until(750_000);
    assert!(fixture.has_given_up());
}

#[test]
fn group_stays_if_giving_it_up_would_not_help() {
    for (case, status, vips, group) in [
        ("another address works", 422, &[1, 3][..], Some(GROUP)),
        ("there is no other node", 422, &[1], None),
        ("the cloud does not know the address", 422, &[9], Some(GROUP)),
        ("conflict", 409, &[1], Some(GROUP)),
        ("locked", 423, &[1], Some(GROUP)),
        ("rate limit", 429, &[1], Some(GROUP)),
        ("server error", 500, &[1], Some(GROUP)),
    ] {
        let mut fixture = Fixture { assigned: vec![3], ..Fixture::new(status) };
        fixture.own(vips, group);
        fixture.run_until(20_000);
        assert_eq!(*fixture.mover.refusals(), Default::default(), "{case}");
        assert!(fixture.mover.assignments()[&vip(vips[0])].problem.is_some(), "{case}");
    }
}

#[test]
fn cloud_that_stays_busy_is_asked_ever_more_slowly() {
    let mut fixture = Fixture::new(423);
    fixture.own(&[1, 2, 3], Some(GROUP));
    fixture.run_until(300_000);
    let before = std::mem::take(&mut fixture.moves);
    fixture.run_until(600_000);
    assert!(before < 45 && fixture.moves == 10, "{before}, {}", fixture.moves);
}
