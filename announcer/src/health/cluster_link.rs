//! Runs the check of this node's link to its cluster ([`announcer_core::health::cluster_link`]).

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::access::AccessReporter;
use announcer_core::health::access::{CheckResult, LINK_SCHEDULE};
use announcer_core::health::cluster_link;
use announcer_core::model::state::health::Need;
use shared::tasks::send_if_changed;
use tokio::sync::watch;

pub(super) fn start(context: &Context, daemon: &mut Daemon) {
    if context.cluster.is_none() {
        return;
    }
    let config = context.config.planner.clone();
    let (result_tx, result_rx) = watch::channel(CheckResult::Passed);
    daemon.add_plan_sink(move |_, state| {
        send_if_changed(&result_tx, cluster_link::check(&state.common, &config));
    });
    let reporter = AccessReporter::new(Need::ClusterLink, LINK_SCHEDULE, &context.events_tx);
    daemon.spawn("cluster link check", reporter.follow(result_rx));
}
