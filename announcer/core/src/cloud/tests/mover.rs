use super::*;
use crate::cloud::mover::{Input, Mover};
use types::cloud_request::{Reply, RequestId, Response};
use types::state_machine::StateMachine;

type Sent = Vec<(RequestId, Request)>;

fn mover() -> Mover {
    Mover::new(Box::new(cloud_of(&file(), "n1")), Limits::default(), u16::MAX)
}

fn names(sent: &Sent) -> Vec<&str> {
    sent.iter().map(|(_, request)| request.name.as_str()).collect()
}

fn reply(mover: &mut Mover, now: Time, id: RequestId, status: u16, body: &Value) -> Sent {
    let retry_after = (status == 429).then_some(Duration::from_secs(20));
    mover.handle_input(
        now,
        Input::Replied(
            id,
            Reply::Response(Response { status, body: body.to_string(), retry_after }),
        ),
    )
}

/// A list with the addresses 1 to 99, all on `server`.
fn list(server: Option<&str>, state: &str) -> Value {
    let item =
        |last| json!({"id": last, "ip": vip(last).to_string(), "server": server, "state": state});
    json!({"ips": (1..100).map(item).collect::<Vec<_>>()})
}

/// Runs timeouts until there is a request, and returns it with its time.
fn next_look(mover: &mut Mover) -> (Time, RequestId) {
    loop {
        let now = mover.next_timeout().unwrap();
        let sent = mover.handle_timeout(now);
        if !sent.is_empty() {
            assert_eq!(names(&sent), ["list"]);
            return (now, sent[0].0);
        }
    }
}

#[test]
fn takeover_sends_one_look_for_all_addresses() {
    let mut mover = mover();
    assert_eq!(mover.handle_timeout(at(0)), []);
    assert_eq!(mover.next_timeout(), None, "a node that owns nothing asks nothing");
    let sent = mover.handle_input(at(5), Input::ClaimsChanged(claims_of(1..50)));
    assert_eq!(names(&sent), ["list"]);
    assert_eq!(reply(&mut mover, at(5), sent[0].0, 200, &list(Some("n1"), "")), []);
    assert!(mover.assignments().values().all(|assignment| assignment.is_assigned));
    let mut times = Vec::new();
    for _ in 0..9 {
        let (now, id) = next_look(&mut mover);
        reply(&mut mover, now, id, 200, &list(Some("n1"), ""));
        times.push(now.since_start().as_secs());
    }
    assert_eq!(times, [1, 2, 4, 8, 16, 32, 64, 124, 184]);
}

#[test]
fn open_moves_are_limited_to_eight_except_control_plane() {
    let mut mover = mover();
    let look = mover.handle_input(at(0), Input::ClaimsChanged(claims_of(1..50)));
    let moves = reply(&mut mover, at(1), look[0].0, 200, &list(Some("n2"), ""));
    assert_eq!(names(&moves), ["detach"; 8]);
    assert_eq!(names(&reply(&mut mover, at(2), moves[3].0, 404, &json!({}))), ["attach"]);
    let mut claims = claims_of(1..50);
    claims.insert(vip(60), Claim { role: Role::ControlPlane, ..CLAIM });
    assert_eq!(names(&mover.handle_input(at(3), Input::ClaimsChanged(claims))), ["list"]);
}

#[test]
fn failed_request_leads_to_look_and_lost_address_to_none() {
    let mut mover = mover();
    let look = mover.handle_input(at(0), Input::ClaimsChanged(claims_of([1, 2])));
    let moves = reply(&mut mover, at(1), look[0].0, 200, &list(Some("n2"), ""));
    mover.handle_input(at(2), Input::ClaimsChanged(claims_of([1])));
    assert_eq!(reply(&mut mover, at(3), moves[1].0, 204, &json!({})), []);
    assert_eq!(reply(&mut mover, at(3), moves[0].0, 500, &json!({"error": "sorry"})), []);
    assert_eq!(
        mover.assignments()[&vip(1)].problem.as_deref(),
        Some("request \"detach\" failed: status 500: sorry")
    );
    let (now, id) = next_look(&mut mover);
    assert_eq!(names(&reply(&mut mover, now, id, 200, &list(None, ""))), ["attach"]);
}

#[test]
fn rate_limit_pauses_all_requests() {
    let mut mover = mover();
    let look = mover.handle_input(at(0), Input::ClaimsChanged(claims_of([1])));
    reply(&mut mover, at(0), look[0].0, 429, &json!({}));
    assert_eq!(mover.handle_input(at(1000), Input::ClaimsChanged(claims_of([1, 2]))), []);
    assert_eq!(next_look(&mut mover).0, at(20_000));
}

#[test]
fn pending_move_is_not_repeated_and_times_out() {
    let mut mover = mover();
    let mut look = (at(0), mover.handle_input(at(0), Input::ClaimsChanged(claims_of([1])))[0].0);
    while mover.assignments()[&vip(1)].problem.is_none() {
        assert_eq!(reply(&mut mover, look.0, look.1, 200, &list(Some("n2"), "moving")), []);
        look = next_look(&mut mover);
    }
    assert!((at(600_000)..at(625_000)).contains(&look.0), "{:?}", look.0);
}

#[test]
fn ineffective_move_is_reported_before_retry() {
    let mut mover = mover();
    let look = mover.handle_input(at(0), Input::ClaimsChanged(claims_of([1])));
    let attach = reply(&mut mover, at(0), look[0].0, 200, &list(None, ""));
    reply(&mut mover, at(0), attach[0].0, 200, &json!({}));
    let repeated_at = loop {
        let (now, id) = next_look(&mut mover);
        if !reply(&mut mover, now, id, 200, &list(None, "")).is_empty() {
            break now;
        }
    };
    assert!(repeated_at > at(5000));
    assert!(
        mover.assignments()[&vip(1)]
            .problem
            .as_ref()
            .is_some_and(|problem| problem.contains("has accepted the move"))
    );
}

#[test]
fn owner_with_expired_lease_does_not_take_address_back() {
    let recorded = |until| {
        Input::ClaimsChanged([(vip(1), Claim { recorded_until: Some(at(until)), ..CLAIM })].into())
    };
    let mut mover = mover();
    // A takeover by hellos does not wait for the record.
    let look = mover.handle_input(at(1), recorded(0));
    reply(&mut mover, at(1), look[0].0, 200, &list(Some("n1"), ""));
    while let Some(now) = mover.next_timeout().filter(|due| *due < at(300_000)) {
        assert_eq!(mover.handle_timeout(now), []);
    }
    let (now, elsewhere) = (at(300_000), list(Some("n2"), ""));
    let look = mover.handle_input(now, recorded(305_000));
    assert_eq!(names(&reply(&mut mover, now, look[0].0, 200, &elsewhere)), ["detach"]);
}

#[test]
fn takeover_without_hellos_waits_for_lease() {
    let claims = |until| {
        let claim = Claim { recorded_until: Some(at(until)), needs_record: true, ..CLAIM };
        Input::ClaimsChanged([(vip(1), claim)].into())
    };
    let mut mover = mover();
    assert_eq!(mover.handle_input(at(1), claims(0)), []);
    while let Some(now) = mover.next_timeout().filter(|due| *due < at(20_000)) {
        assert_eq!(mover.handle_timeout(now), []);
    }
    assert!(mover.assignments()[&vip(1)].problem.as_ref().unwrap().contains("does not confirm"));
    assert_eq!(names(&mover.handle_input(at(20_000), claims(24_000))), ["list"]);
}

#[test]
fn contested_address_is_reported_and_taken_back_slowly() {
    let mut mover = mover();
    let mut look = (at(0), mover.handle_input(at(0), Input::ClaimsChanged(claims_of([1])))[0].0);
    let mut moves = 0;
    let moved_away_at = loop {
        reply(&mut mover, look.0, look.1, 200, &list(Some("n1"), ""));
        let (now, id) = next_look(&mut mover);
        let Some((attach, _)) = reply(&mut mover, now, id, 200, &list(None, "")).pop() else {
            break now;
        };
        moves += 1;
        assert!(moves <= 3);
        reply(&mut mover, now, attach, 200, &json!({}));
        look = next_look(&mut mover);
    };
    assert!(mover.assignments()[&vip(1)].problem.as_ref().unwrap().contains("keeps being moved"));
    let (now, id) = next_look(&mut mover);
    assert_eq!((moves, now.since(moved_away_at)), (3, Duration::from_secs(30)));
    assert_eq!(names(&reply(&mut mover, now, id, 200, &list(None, ""))), ["attach"]);
}
