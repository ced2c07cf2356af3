//! Keeps the tables of [`announcer_core::ping_replies`] installed.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::net::nftables::pairs::TablePairs;
use announcer_core::ping_replies::{
    ADDRESS_SET, LIFETIME, PingReplies, RENEW_INTERVAL, TABLE_SUFFIX,
};
use announcer_core::planner::RestartRoutes;
use announcer_core::wire::nftables::{Batch, TableKind};
use shared::signals;
use std::io;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use types::address::Family;

/// Removes the tables when it is stopped, unless routes stay.
pub(crate) const TASK: &str = "ping replies";
/// Interval at which the tables are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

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
    let mut tables = spawn_blocking(move || Tables::inherit(&instance)).await?;
    loop {
        let needs_checks =
            tables.installed != PingReplies::default() || replies_rx.borrow().is_none();
        tokio::select! {
            Ok(()) = replies_rx.changed() => {}
            () = sleep(CHECK_INTERVAL), if needs_checks => {}
            () = signals::wait_for_shutdown(&mut stop_rx) => break,
        }
        let replies = replies_rx.borrow_and_update().clone();
        tables = spawn_blocking(move || match replies {
            Some(replies) => tables.updated(replies),
            None => tables.with_inherited_renewed(),
        })
        .await?;
    }
    if !*routes_stay_rx.borrow() {
        spawn_blocking(move || tables.pairs.remove_all(TABLE_SUFFIX)).await?;
    }
    Ok(())
}

struct Tables {
    pairs: TablePairs,
    installed: PingReplies,
    renew_at: Instant,
    /// The kernel has refused a table, which is tried again at the next renewal.
    has_failed: bool,
}

impl Tables {
    fn inherit(instance: &str) -> Self {
        let mut pairs = TablePairs::new(TASK, TableKind::PingA, TableKind::PingB, instance);
        if let Err(error) = pairs.inherit() {
            tracing::debug!(%error, "cannot list the tables for ping replies of the previous process");
        }
        Self {
            pairs,
            installed: PingReplies::default(),
            renew_at: Instant::now(),
            has_failed: false,
        }
    }

    /// Routes may be kept while the API server is away.
    fn with_inherited_renewed(self) -> Self {
        for table in self.pairs.outdated() {
            if let Err(error) = table.renew_set_if_expiring(ADDRESS_SET, RENEW_INTERVAL, LIFETIME) {
                tracing::debug!(error = %io::Error::from(error), "failed to renew the ping replies of the previous process, retrying");
            }
        }
        self
    }

    fn updated(mut self, replies: PingReplies) -> Self {
        let is_due = Instant::now() >= self.renew_at;
        if is_due {
            self.renew_at = Instant::now() + RENEW_INTERVAL;
        }
        self.pairs.verify(TABLE_SUFFIX);
        let mut error = None;
        for family in [Family::V4, Family::V6] {
            if let Err(failure) = self.update_family(family, &replies, is_due) {
                error = Some(failure);
            }
        }
        if let Some(error) = &error
            && !self.has_failed
        {
            tracing::warn!(%error, "failed to install the nftables table for ping replies, routed addresses answer no ping");
        }
        self.has_failed = error.is_some() || (self.has_failed && !is_due);
        self.installed = replies;
        self
    }

    fn update_family(
        &mut self,
        family: Family,
        replies: &PingReplies,
        is_due: bool,
    ) -> io::Result<()> {
        let Some(receiver) = replies.receiver(family) else {
            self.pairs.retire(TABLE_SUFFIX, family.into());
            self.pairs.remove_outdated(TABLE_SUFFIX, family.into());
            return Ok(());
        };
        if !is_due {
            match self.pairs.current(TABLE_SUFFIX, family.into()) {
                Some(table) if self.installed.receiver(family) == Some(receiver) => {
                    let steps = replies.change_steps(table.name(), family, &self.installed);
                    if Batch::packed(steps).all(|batch| table.change(&batch).is_ok()) {
                        return Ok(());
                    }
                }
                None if self.has_failed => return Ok(()),
                Some(_) | None => {}
            }
        }
        let spare = self.pairs.spare(TABLE_SUFFIX, family.into())?;
        let name = spare.name().clone();
        self.pairs.install(spare, || Batch::packed(replies.install_steps(&name, receiver)))?;
        self.pairs.remove_outdated(TABLE_SUFFIX, family.into());
        Ok(())
    }
}
