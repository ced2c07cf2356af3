//! Runs the check of restarting owners ([`announcer_core::restart_check`]).

use crate::context::Context;
use crate::daemon::Daemon;
use crate::net::handshake;
use announcer_core::model::handshake::Handshake;
use announcer_core::model::heard_members::OwnersByGroup;
use announcer_core::model::hello::GroupId;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use announcer_core::restart_check::checker::{
    Checker, Input, ROUND_INTERVAL, RoundResult, StartRound,
};
use announcer_core::restart_check::planning::{RestartCheckEvent, RestartChecks};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use shared::clock::{Clock, sleep_until};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use tokio::sync::watch;
use types::state_machine::StateMachine;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    // Outside a cluster a process that ends hands its addresses over.
    if context.cluster.is_none() {
        return;
    }
    let report_owners = context.report_changes(context.heard.subscribe(), |heard| {
        to_event(RestartCheckEvent::RestartingOwners(heard.restarting_owners.clone()))
    });
    daemon.spawn("restarting owners", report_owners);

    let checks_rx = daemon.watch_plan_part(|plan, _| plan.features.restart_checks.clone());
    let (unserved_tx, unserved_rx) = watch::channel(OwnersByGroup::new());
    daemon.spawn("restart check", run(context.clock, checks_rx, unserved_tx));
    let report_unserved = context.report_changes(unserved_rx, |unserved| {
        to_event(RestartCheckEvent::UnservedGroups(unserved.clone()))
    });
    daemon.spawn("unserved groups", report_unserved);
}

const fn to_event(event: RestartCheckEvent) -> Event {
    Event::Feature(FeatureEvent::RestartCheck(event))
}

/// Runs the planned checks, and publishes which groups have failed theirs.
async fn run(
    clock: Clock,
    mut checks_rx: watch::Receiver<RestartChecks>,
    unserved_tx: watch::Sender<OwnersByGroup>,
) {
    let mut checker = Checker::default();
    let mut rounds = FuturesUnordered::new();
    loop {
        let next_timeout = checker.next_timeout().map(|time| clock.instant(time));
        tokio::select! {
            Ok(()) = checks_rx.changed() => {
                let checks = checks_rx.borrow_and_update().clone();
                checker.handle_input(clock.now(), Input::ChecksPlanned(checks));
            }
            Some((group, result)) = rounds.next() => {
                checker.handle_input(clock.now(), Input::RoundEnded(group, result));
            }
            () = sleep_until(next_timeout) => {}
        }
        rounds.extend(checker.handle_timeout(clock.now()).into_iter().map(run_round));
        let unserved = checker.unserved_groups();
        if unserved != *unserved_tx.borrow() {
            log_new_failures(&unserved_tx.borrow(), &unserved, &checks_rx.borrow());
            unserved_tx.send_replace(unserved);
        }
    }
}

fn log_new_failures(before: &OwnersByGroup, unserved: &OwnersByGroup, checks: &RestartChecks) {
    for (group, check) in checks {
        if unserved.contains_key(group) && !before.contains_key(group) {
            tracing::warn!(
                node = %check.owner, targets = ?check.targets.on_owner,
                "kube-vip is silent on the owner, and TCP handshakes with what served there fail"
            );
        }
    }
}

async fn run_round(round: StartRound) -> (GroupId, RoundResult) {
    let StartRound { group, targets } = round;
    let (on_owner, on_this_node, proxy) = tokio::join!(
        best_handshake(&targets.on_owner),
        best_handshake(&targets.on_this_node),
        best_handshake(&targets.proxy),
    );
    (group, RoundResult { on_owner, on_this_node, proxy })
}

async fn best_handshake(targets: &BTreeSet<SocketAddr>) -> Handshake {
    let attempts = targets.iter().map(|target| handshake::attempt(*target, ROUND_INTERVAL));
    let results = futures::future::join_all(attempts).await;
    results.into_iter().max().unwrap_or(Handshake::Refused)
}
