//! Keeps the tables of [`announcer_core::loop_filter`] installed.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::net::nftables::{NftablesTable, remove_stale_tables, remove_table};
use announcer_core::bgp::routes::Routes;
use announcer_core::loop_filter::{LoopFilter, RENEW_INTERVAL};
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::wire::nftables::{TableKind, TableName};
use ipnet::IpNet;
use shared::signals;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};
use types::address::Family;

/// Removes the tables when it is stopped.
pub(crate) const TASK: &str = "loop filter";
/// Pause between two updates. The tables are replaced as a whole, and no client waits for them.
const UPDATE_PAUSE: Duration = Duration::from_secs(1);

/// The routes of this node.
#[derive(Default, PartialEq)]
struct Announced {
    by_bgp: Vec<Arc<Routes>>,
    in_table: Vec<IpNet>,
    peers: Vec<PeerName>,
}

impl Announced {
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
    daemon.spawn(TASK, run(instance, announced_rx, context.network.subscribe(), stop_rx));
}

async fn run(
    instance: String,
    mut announced_rx: watch::Receiver<Announced>,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    mut stop_rx: watch::Receiver<bool>,
) {
    let mut tables =
        Tables { instance, installed: None, renew_at: Instant::now(), has_warned: false };
    loop {
        let filter = announced_rx.borrow_and_update().filter(&network_rx.borrow());
        tables.update(filter).await;
        let changed = async {
            sleep(UPDATE_PAUSE).await;
            announced_rx.changed().await
        };
        tokio::select! {
            Ok(()) = changed => {}
            () = sleep_until(tables.renew_at) => {}
            () = signals::wait_for_shutdown(&mut stop_rx) => break,
        }
    }
    tables.update(LoopFilter::default()).await;
}

struct Tables {
    instance: String,
    /// `None` while those of a previous process may be there.
    installed: Option<LoopFilter>,
    renew_at: Instant,
    has_warned: bool,
}

impl Tables {
    async fn update(&mut self, filter: LoopFilter) {
        let is_empty = filter == LoopFilter::default();
        let is_due = Instant::now() >= self.renew_at;
        if is_due {
            self.renew_at = Instant::now() + RENEW_INTERVAL;
        }
        if self.installed.as_ref() == Some(&filter) && (is_empty || !is_due) {
            return;
        }
        self.installed = Some(filter.clone());
        let instance = self.instance.clone();
        if let Ok(Err(error)) = spawn_blocking(move || install(&instance, &filter)).await
            && !is_empty
            && !self.has_warned
        {
            tracing::warn!(%error, "failed to install the loop filter, packets to closed ports may circle between this node and its router");
            self.has_warned = true;
        }
    }
}

fn install(instance: &str, filter: &LoopFilter) -> io::Result<()> {
    if *filter == LoopFilter::default() {
        return remove_stale_tables(TableKind::LoopFilter, instance, &[]).map(drop);
    }
    let name = TableName::new(TableKind::LoopFilter, instance, "all").map_err(io::Error::other)?;
    for family in [Family::V4, Family::V6] {
        let batches = filter.install_batches(name.table(), family);
        if batches.is_empty() {
            remove_table(family.into(), name.table())?;
        } else {
            NftablesTable::create(family.into(), name.clone(), batches)?;
        }
    }
    Ok(())
}
