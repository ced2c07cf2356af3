use super::*;
use crate::cloud::notifier::{Input, Notifier, NotifyState};
use types::state_machine::StateMachine;

const MASTER: NotifyState = NotifyState::Master(Epoch(1));

#[test]
fn commands_for_one_address_are_serial_and_end_current() {
    let mut notifier = Notifier::default();
    assert_eq!(
        notifier.handle_input(at(0), Input::ClaimsChanged(claims_of([1]))),
        [(vip(1), MASTER)]
    );
    assert_eq!(notifier.handle_input(at(1), Input::ClaimsChanged(claims_of([]))), []);
    assert_eq!(
        notifier.handle_input(at(2), Input::Ended(vip(1), Ok(()))),
        [(vip(1), NotifyState::Backup)]
    );
    assert_eq!(notifier.handle_input(at(3), Input::ClaimsChanged(claims_of([1]))), []);
    assert_eq!(notifier.handle_input(at(4), Input::Ended(vip(1), Ok(()))), [(vip(1), MASTER)]);
    assert!(!notifier.assignments()[&vip(1)].is_assigned);
    assert_eq!(notifier.handle_input(at(5), Input::Ended(vip(1), Ok(()))), []);
    assert!(notifier.assignments()[&vip(1)].is_assigned && !notifier.has_unfinished_commands());
}

#[test]
fn running_commands_are_limited_to_four() {
    let mut notifier = Notifier::default();
    assert_eq!(notifier.handle_input(at(0), Input::ClaimsChanged(claims_of(1..9))).len(), 4);
    assert_eq!(notifier.handle_input(at(1), Input::Ended(vip(2), Ok(()))), [(vip(5), MASTER)]);
}

#[test]
fn master_is_retried_forever_and_backup_twice() {
    let mut notifier = Notifier::default();
    let count_runs = |notifier: &mut Notifier, claims| {
        let (mut now, mut runs) = (at(0), 0);
        let mut started = notifier.handle_input(now, Input::ClaimsChanged(claims));
        while !started.is_empty() && runs < 20 {
            runs += 1;
            notifier.handle_input(now, Input::Ended(vip(1), Err("exit status: 1".to_owned())));
            now = notifier.next_timeout().unwrap_or(now);
            started = if runs < 20 { notifier.handle_timeout(now) } else { Vec::new() };
        }
        runs
    };
    assert_eq!(count_runs(&mut notifier, claims_of([1])), 20);
    assert_eq!(count_runs(&mut notifier, claims_of([])), 3);
    assert!(!notifier.has_unfinished_commands());
}
