//! Runs the scans of conntrack that [`announcer_core::udp_flows`] asks for.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::net::conntrack::Conntrack;
use announcer_core::udp_flows::planning::UdpAddresses;
use announcer_core::udp_flows::scan::{Findings, Scan};
use announcer_core::udp_flows::schedule::{Input, ScanSchedule};
use shared::clock::{Clock, sleep_until};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use types::log_once::LogOnce;
use types::state_machine::StateMachine;

/// Time limit for reading the entries. That is enough for a million in each family.
const SCAN_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    if !context.config.planner.services {
        return;
    }
    // Until the host is known a plan has no Services, and all would look new afterwards.
    let planned_rx = daemon.watch_plan_part(|plan, state| {
        let is_complete = !plan.incomplete && state.common.network.is_synced();
        is_complete.then(|| Arc::clone(&plan.features.udp_addresses))
    });
    daemon.spawn_fallible("UDP flows", run(context.clock, planned_rx));
}

async fn run(
    clock: Clock,
    mut planned_rx: watch::Receiver<Option<Arc<UdpAddresses>>>,
) -> anyhow::Result<()> {
    let mut schedule = ScanSchedule::default();
    let mut logged_errors = LogOnce::new();
    loop {
        let next_timeout = schedule.next_timeout().map(|time| clock.instant(time));
        tokio::select! {
            changed = planned_rx.changed() => {
                changed?;
                if let Some(planned) = planned_rx.borrow_and_update().clone() {
                    schedule.handle_input(clock.now(), Input::AddressesPlanned(planned));
                }
            }
            () = sleep_until(next_timeout) => {}
        }
        for scan in schedule.handle_timeout(clock.now()) {
            let result = spawn_blocking(|| delete_stale_entries(scan)).await?;
            for error in logged_errors.update(result.as_ref().err().map(ToString::to_string)) {
                tracing::warn!(%error, "failed to delete conntrack entries, UDP flows that are older than their Service may not reach its pods");
            }
            schedule.handle_input(clock.now(), Input::ScanEnded(result.ok()));
        }
    }
}

fn delete_stale_entries(mut scan: Scan) -> io::Result<Findings> {
    let mut conntrack = Conntrack::default();
    let deadline = Instant::now() + SCAN_TIMEOUT;
    let scanned = conntrack.read(scan.wanted_entries(), deadline, |entry| scan.observe(entry));
    let (stale, findings) = scan.finish();
    conntrack.delete(&stale)?;
    if !stale.is_empty() {
        tracing::info!(
            count = stale.len(),
            "deleted conntrack entries of untranslated UDP flows to new ports of Services"
        );
    }
    scanned.map(|()| findings)
}
