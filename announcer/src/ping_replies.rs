//! Keeps the tables of [`announcer_core::ping_replies`] installed.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::table_keeper::{CHECK_INTERVAL, TableKeeper, TableRules};
use announcer_core::ping_replies::{ADDRESS_SET, LIFETIME, PingReplies, TABLE_SUFFIX};
use announcer_core::planner::RestartRoutes;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use shared::clock::sleep_until;
use shared::signals;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// Removes the tables when it is stopped, unless routes stay.
pub(crate) const TASK: &str = "ping replies";

impl TableRules for PingReplies {
    const FEATURE: &str = TASK;
    const WITHOUT_TABLE: &str = "routed addresses answer no ping";
    const KINDS: [TableKind; 2] = [TableKind::PingA, TableKind::PingB];

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.receiver(family).is_some())
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let receiver = family.address_family().and_then(|family| self.receiver(family));
        let steps = receiver.map(|receiver| self.install_steps(name, receiver));
        Batch::packed(steps.unwrap_or_default()).collect()
    }

    fn change_batches(
        &self,
        before: &Self,
        name: &TableName,
        family: TableFamily,
    ) -> Option<Vec<Batch>> {
        let family = family.address_family()?;
        if self.receiver(family) != before.receiver(family) {
            return None;
        }
        Some(Batch::packed(self.change_steps(name, family, before)).collect())
    }
}

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    // The control-plane address is on an interface.
    if !context.config.planner.services {
        return;
    }
    let node = context.config.planner.node.clone();
    let replies_rx = daemon.watch_plan_part(move |plan, state| {
        (!plan.incomplete)
            .then(|| PingReplies::new(&plan.features.ping_addresses, &node, &state.common))
    });
    let routes_stay_rx = daemon.watch_plan_part(|plan, _| {
        !plan.routing.sole_vips.is_empty()
            || plan.routing.restart_routes != RestartRoutes::default()
    });
    let instance = context.config.hello.sender.instance.clone();
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn_fallible(TASK, run(instance, replies_rx, routes_stay_rx, stop_rx));
}

/// The tables of the previous process go on until the plan is complete.
async fn run(
    instance: String,
    mut replies_rx: watch::Receiver<Option<PingReplies>>,
    routes_stay_rx: watch::Receiver<bool>,
    mut stop_rx: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let mut keeper = spawn_blocking(move || TableKeeper::with_inherited(&instance)).await?;
    loop {
        let renew_at = keeper.inherited().next().map(|_| Instant::now() + CHECK_INTERVAL);
        tokio::select! {
            Ok(()) = replies_rx.changed() => {}
            () = sleep_until(keeper.next_check().or(renew_at)) => {}
            () = signals::wait_for_shutdown(&mut stop_rx) => break,
        }
        let replies = replies_rx.borrow_and_update().clone();
        let update = move || {
            match replies {
                Some(replies) => _ = keeper.set(TABLE_SUFFIX, &replies),
                // Routes may be kept while the API server is away.
                None => keeper.renew_outdated([ADDRESS_SET], LIFETIME),
            }
            keeper.check_if_due();
            keeper
        };
        keeper = spawn_blocking(update).await?;
    }
    if !*routes_stay_rx.borrow() {
        spawn_blocking(move || keeper.remove(TABLE_SUFFIX)).await?;
    }
    Ok(())
}
