//! Keeps routes to the subnets of owned VIPs in the main table ([`announcer_core::vip::subnets`]).

use crate::context::Context;
use crate::daemon::Daemon;
use crate::net::addresses::AddressMark;
use crate::net::rtnetlink::SUBNET_ROUTE_PROTOCOL;
use crate::routing_table::{WantedRoutes, sync_routes};
use announcer_core::model::config::{RouteType, RoutingTable};
use shared::tasks::send_if_changed;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The main table.
const TABLE: RoutingTable = RoutingTable {
    id: 254,
    protocol: SUBNET_ROUTE_PROTOCOL,
    route_type: RouteType::UNICAST,
    clean_up: true,
};

/// Lifetime of IPv6 routes; that of VIPs. IPv4 has none: its routes go with their source address.
const LIFETIME: Duration = Duration::from_secs(60);

/// Removes the routes when it is stopped.
pub(crate) const TASK: &str = "subnet routes";

/// Starts the tasks. They also remove what a process with other settings has left.
pub(super) fn start(context: &Context, daemon: &mut Daemon) {
    let planner = &context.config.planner;
    // Without ARP, only a layer 2 pool can need such a route.
    let may_need_routes =
        planner.arp || planner.services && !context.config.prefix_lengths.is_empty();
    let (wanted_tx, wanted_rx) = watch::channel(Arc::<WantedRoutes>::default());
    let (mut ownership_rx, mut network_rx) =
        (context.ownership.subscribe(), context.network.subscribe());
    let mut config_rx = context.latest_config_rx.clone();
    daemon.spawn("subnets of VIPs", async move {
        let mut complete = !may_need_routes;
        loop {
            let ownership = Arc::clone(&ownership_rx.borrow_and_update());
            let network = Arc::clone(&network_rx.borrow_and_update());
            let config = Arc::clone(&config_rx.borrow_and_update());
            complete |= ownership.values().any(|owned| owned.settled && !owned.incomplete);
            let sources = config.prefix_lengths.missing_routes(&ownership, &network);
            let prefixes = sources.keys().copied().collect();
            let wanted = Arc::new(WantedRoutes { prefixes, sources, complete });
            if wanted.prefixes.is_empty() {
                send_if_changed(&wanted_tx, wanted);
            } else {
                // An address may have gone and come back meanwhile, and the kernel drops its route without a message.
                wanted_tx.send_replace(wanted);
            }
            tokio::select! {
                Ok(()) = ownership_rx.changed() => {}
                Ok(()) = network_rx.changed(), if !config.prefix_lengths.is_empty() => {}
                Ok(()) = config_rx.changed() => {}
                else => std::future::pending().await,
            }
        }
    });
    // So high that every other route to the same subnet comes first.
    let metric = AddressMark::for_instance(&context.config.hello.sender.instance).metric();
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn_fallible(
        TASK,
        sync_routes(TABLE, Some(metric), LIFETIME, wanted_rx, stop_rx, BTreeSet::new),
    );
}
