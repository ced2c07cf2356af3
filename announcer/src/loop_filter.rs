//! Keeps the tables of [`announcer_core::loop_filter`] installed.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::table_keeper::{CHECK_INTERVAL, TableKeeper, TableRules};
use announcer_core::bgp::routes::Routes;
use announcer_core::loop_filter::{LIFETIME, LoopFilter};
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use ipnet::IpNet;
use shared::clock::sleep_until;
use shared::signals;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Removes the tables when it is stopped.
pub(crate) const TASK: &str = "loop filter";
/// Stands for the interface in the names of the tables.
const ALL_INTERFACES: &str = "all";

impl TableRules for LoopFilter {
    const FEATURE: &str = TASK;
    const WITHOUT_TABLE: &str =
        "packets to closed ports may circle between this node and its router";
    const KINDS: [TableKind; 2] = [TableKind::LoopFilter; 2];

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.has_family(family))
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let batches = |family| Self::install_batches(self, name.table(), family);
        family.address_family().map(batches).unwrap_or_default()
    }
}

/// The routes of this node.
#[derive(Default, PartialEq)]
struct Announced {
    by_bgp: Vec<Arc<Routes>>,
    in_table: Vec<IpNet>,
    peers: Vec<PeerName>,
}

impl Announced {
    fn is_empty(&self) -> bool {
        self.in_table.is_empty() && self.by_bgp.iter().all(|routes| routes.is_empty())
    }

    fn filter(&self, network: &HostNetwork) -> LoopFilter {
        let prefixes = self.by_bgp.iter().flat_map(|routes| routes.keys()).chain(&self.in_table);
        LoopFilter::new(prefixes.copied().collect(), &self.peers, network)
    }
}

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    // The control-plane address is on an interface, so the kernel does not forward it.
    if !context.config.planner.services {
        return;
    }
    let announced_rx = daemon.watch_plan_part(|plan, _| Announced {
        by_bgp: plan.bgp_routes().cloned().collect(),
        in_table: plan.routing.table_routes.iter().map(|route| route.vip.ip().into()).collect(),
        peers: plan.routing.peers.iter().map(|peer| peer.name.clone()).collect(),
    });
    let instance = context.config.hello.sender.instance.clone();
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn_fallible(TASK, run(instance, announced_rx, context.network.subscribe(), stop_rx));
}

async fn run(
    instance: String,
    mut announced_rx: watch::Receiver<Announced>,
    mut network_rx: watch::Receiver<Arc<HostNetwork>>,
    mut stop_rx: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let mut keeper = spawn_blocking(move || TableKeeper::with_inherited(&instance)).await?;
    announced_rx.mark_changed();
    loop {
        let has_routes = !announced_rx.borrow().is_empty();
        let has_changed = tokio::select! {
            biased;
            () = signals::wait_for_shutdown(&mut stop_rx) => break,
            Ok(()) = announced_rx.changed() => true,
            Ok(()) = network_rx.changed(), if has_routes => true,
            () = sleep_until(keeper.next_check()) => false,
        };
        let filter = has_changed
            .then(|| announced_rx.borrow_and_update().filter(&network_rx.borrow_and_update()));
        let update = move || {
            if let Some(filter) = filter {
                keeper.set(ALL_INTERFACES, &filter);
            }
            keeper.check_if_due();
            keeper
        };
        keeper = spawn_blocking(update).await?;
        // The tables are replaced as a whole, and no client waits for them.
        tokio::select! {
            () = sleep(CHECK_INTERVAL) => {}
            () = signals::wait_for_shutdown(&mut stop_rx) => break,
        }
    }
    Ok(spawn_blocking(move || keeper.remove(ALL_INTERFACES)).await?)
}
