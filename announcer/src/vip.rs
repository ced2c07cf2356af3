//! VIPs on interfaces: addresses and gratuitous ARP. Its nftables thread runs fence, port filter and forwarding, which an address
//! waits for.

mod address_order;
mod conntrack_flush;
pub mod gratuitous_arp;
mod host_addresses;
pub mod manager;
mod tables;
mod takeover_timer;

use crate::config::DaemonConfig;
use crate::context::Context;
use crate::daemon::Daemon;
use crate::fence::PreviousFences;
use crate::forwarding::{ForwarderChannels, ForwardingMetrics, ForwardingTables};
use crate::heartbeat::{Heartbeat, STALL_TIMEOUT};
use crate::net::link_monitor::LinkMonitorMetrics;
use crate::port_filter;
use crate::vip::manager::{VipManagerConfig, VipManagerInputs, VipManagerOutputs, VipMetrics};
use announcer_core::election::frame::BOOT_ID_OFFSET;
use announcer_core::fence::scope::{Layer2Plan, has_layer2_group};
use announcer_core::fence::table::HelloMatch;
use announcer_core::planner::Plan;
use shared::tasks::send_if_changed;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Removes the addresses when it is stopped, except those that are left to the kernel.
pub(crate) const TASK: &str = "vips";

/// What the election needs of the tables in the kernel.
pub(crate) struct InheritedState {
    /// What the process before this one has left.
    pub(crate) previous: PreviousFences,
    /// Channels to the forwarding tables, if connections are kept.
    pub(crate) forwarding: Option<ForwarderChannels>,
}

/// Starts the VIP thread. Returns what the election has to know of the kernel.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) -> anyhow::Result<InheritedState> {
    let (config, instance) = (&context.config, &context.config.hello.sender.instance);
    let links = LinkMonitorMetrics::register(daemon.registry());
    let metrics = VipMetrics::register(daemon.registry(), links);
    let heartbeat = Heartbeat::new(context.clock, STALL_TIMEOUT);
    daemon.endpoints.heartbeats.push(("VIP thread", heartbeat.clone()));
    // In any mode, a pool may have Services announced on the segment.
    let has_fences = config.planner.hellos && (config.planner.arp || config.planner.services);
    let previous = if has_fences {
        PreviousFences::read(instance, context.clock.now())
    } else {
        PreviousFences::default()
    };
    let fence_time =
        follow_fence_time(context.latest_config_rx.clone(), context.fence_time.clone());
    daemon.spawn("fence time", fence_time);
    let forwarding_metrics = ForwardingMetrics::register(daemon.registry());
    let (tables, forwarding) = ForwardingTables::start(
        instance,
        config.keeps_connections(),
        context.clock,
        forwarding_metrics,
        context.rings.clone(),
    )
    .unzip();
    let own_hello =
        HelloMatch { port: config.hello.port, boot: context.boot_id, boot_offset: BOOT_ID_OFFSET };
    let announces = config.mode.standalone().is_none_or(|standalone| standalone.announces);
    let manager_config = VipManagerConfig {
        instance: instance.clone(),
        arp: config.planner.arp,
        loopback_is_global: config.lo_global_scope,
        own_hello: has_fences.then_some(own_hello),
        dsr_port: config.dsr_port(),
        tables_wait: manager::TABLES_WAIT,
        lease_duration: config.election.settings.duration,
        fence_time_rx: context.fence_time.subscribe(),
        previous: previous.clone(),
        announce_interval: announces.then_some(config.arp_interval),
        arp_budget: context.arp_budget.clone(),
        election_heartbeat: context.election_heartbeat.clone(),
        heartbeat,
    };
    if config.planner.bgp.is_some() && !config.planner.arp {
        let still_routed_tx = context.still_routed.clone();
        daemon.add_plan_sink(move |plan, state| {
            let undecided =
                state.common.control_plane.as_ref().filter(|_| !plan.routing.withdraw_stale_routes);
            send_if_changed(&still_routed_tx, undecided.cloned().unwrap_or_default());
        });
    }
    let inputs = VipManagerInputs {
        still_routed_rx: context.still_routed.subscribe(),
        ownership_rx: context.ownership.subscribe(),
        port_rules_rx: daemon.watch_plan_part(|plan, _| {
            (!plan.incomplete).then(|| Arc::clone(&plan.kernel.traffic_rules))
        }),
        // Before the routed VIPs, so that a kept address never looks like one of those.
        layer2_rx: daemon.watch_plan_part(|plan, _| layer2_plan(plan)),
        routed_vips_rx: daemon.watch_plan_part(|plan, _| Arc::clone(&plan.kernel.routed_vips)),
        inherited_rx: context.inherited.subscribe(),
        control_plane_rx: context.control_plane.subscribe(),
        forwarding: tables,
        shutdown_rx: daemon.stop_signal(TASK),
    };
    let outputs = VipManagerOutputs {
        installed_tx: context.installed.clone(),
        network_tx: context.network.clone(),
        port_filter_tx: port_filter::report::register(daemon),
    };
    daemon.supervise(TASK, manager::start(manager_config, metrics, inputs, outputs)?);
    Ok(InheritedState { previous, forwarding })
}

/// A reload may bring the first load balancer, or remove the last. The task never ends.
async fn follow_fence_time(
    mut config_rx: watch::Receiver<Arc<DaemonConfig>>,
    fence_time_tx: watch::Sender<Duration>,
) {
    while config_rx.changed().await.is_ok() {
        fence_time_tx.send_replace(config_rx.borrow_and_update().fence_timeout());
    }
    std::future::pending().await
}

fn layer2_plan(plan: &Plan) -> Layer2Plan {
    let in_layer2 = plan.election.vip_groups.iter().filter(|(_, groups)| has_layer2_group(groups));
    Layer2Plan {
        interfaces: in_layer2.map(|(interface, _)| interface.clone()).collect(),
        kept_vips: plan.kernel.kept_vips.clone(),
    }
}
