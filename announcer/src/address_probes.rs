//! Asks by ARP and NDP for addresses that no node announces, before they go into the status of a Service.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::election::observer::probe_addresses;
use announcer_core::model::state::ownership::{OwnershipEvent, ProbeResults, WantedProbes};
use announcer_core::planner::state::Event;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// Time after which addresses that a host answered for are probed again.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let wanted_rx = daemon.watch_plan_part(|plan, _| std::mem::take(&mut plan.probes));
    daemon.spawn("address probes", run(wanted_rx, context.events_tx.clone()));
}

/// Probes the wanted addresses and reports the results, until a channel is closed.
async fn run(mut wanted_rx: watch::Receiver<WantedProbes>, events_tx: mpsc::Sender<Event>) {
    let (mut results, mut reported) = (ProbeResults::new(), ProbeResults::new());
    let (mut to_repeat, mut repeat_at) = (BTreeSet::new(), Instant::now());
    loop {
        let wanted = wanted_rx.borrow_and_update().clone();
        results.retain(|vip, _| wanted.contains_key(vip));
        if results != reported {
            reported = results.clone();
            if events_tx
                .send(Event::Ownership(OwnershipEvent::AddressesProbed(results.clone())))
                .await
                .is_err()
            {
                return;
            }
        }
        let due =
            wanted.iter().filter(|(vip, _)| !results.contains_key(vip) || to_repeat.contains(*vip));
        if let Some((_, interface)) = due.clone().next() {
            let vips =
                due.filter(|(_, probed_on)| *probed_on == interface).map(|(vip, _)| *vip).collect();
            let probed = probe_addresses(interface, &vips).await;
            to_repeat.retain(|vip| !probed.contains_key(vip));
            results.extend(probed);
            continue;
        }
        let in_use = || results.iter().filter(|(_, answers)| **answers).map(|(vip, _)| *vip);
        tokio::select! {
            changed = wanted_rx.changed() => if changed.is_err() { return },
            () = sleep_until(repeat_at), if in_use().next().is_some() => {
                (to_repeat, repeat_at) = (in_use().collect(), Instant::now() + RETRY_INTERVAL);
            }
        }
    }
}
