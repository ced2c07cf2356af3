//! Gives [`announcer_core::address_probes::inherited`] its sockets, and tells the VIP thread what it decides.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::election::observer::ProbeSocket;
use crate::fence::PreviousFences;
use announcer_core::address_probes::inherited::Inheritance;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::inherited_vips::{InheritedByInterface, InheritedVips};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vip_groups::{OwnershipByInterface, VipGroups};
use futures::future::join_all;
use shared::clock::{Clock, sleep_until};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use types::address::Vip;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// The planned groups; `None` until the Services are read.
type KnownGroups = Option<BTreeMap<InterfaceName, Arc<VipGroups>>>;

pub(crate) fn start(context: &Context, daemon: &mut Daemon, previous: &PreviousFences) {
    if !context.config.planner.services || previous.addresses.is_empty() {
        return;
    }
    let (groups_tx, groups_rx) = watch::channel(None);
    daemon.add_plan_sink(move |plan, state| {
        if groups_tx.is_closed() {
            // Otherwise the old groups would stay in memory.
            groups_tx.send_replace(None);
        } else if !plan.incomplete && state.common.network.is_synced() {
            groups_tx.send_replace(Some(plan.election.vip_groups.clone()));
        }
    });
    let driver = Driver {
        node: context.config.planner.node.clone(),
        clock: context.clock,
        budget: context.arp_budget.clone(),
        network_rx: context.network.subscribe(),
        ownership_rx: context.ownership.subscribe(),
        control_plane_rx: context.control_plane.subscribe(),
        groups_rx,
        inherited_tx: context.inherited.clone(),
    };
    let mut by_interface: BTreeMap<InterfaceName, BTreeSet<Vip>> = BTreeMap::new();
    for (interface, ip) in &previous.addresses {
        by_interface.entry(interface.clone()).or_default().extend(Vip::new(*ip));
    }
    let all = join_all(by_interface.into_iter().map(|(name, vips)| {
        let open_until = previous.left_to_kernel.contains_key(&name).then_some(previous.open_until);
        driver.clone().run(name, vips, open_until)
    }));
    daemon.spawn("inherited VIPs", async move {
        all.await;
        std::future::pending().await
    });
}

#[derive(Clone)]
struct Driver {
    node: NodeName,
    clock: Clock,
    budget: ArpBudget,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    control_plane_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    groups_rx: watch::Receiver<KnownGroups>,
    inherited_tx: watch::Sender<InheritedByInterface>,
}

impl Driver {
    async fn run(mut self, name: InterfaceName, vips: BTreeSet<Vip>, open_until: Option<Time>) {
        if let Err(error) = self.keep(&name, vips, open_until).await {
            tracing::warn!(interface = %name, %error, "cannot keep the VIPs of the previous process until the Services are read");
            self.inherited_tx.send_if_modified(|all| all.remove(&name).is_some());
        }
    }

    async fn keep(
        &mut self,
        name: &InterfaceName,
        vips: BTreeSet<Vip>,
        open_until: Option<Time>,
    ) -> anyhow::Result<()> {
        let interface =
            self.network_rx.wait_for(|network| network.is_synced()).await?.interface(name).cloned();
        let Some(interface) = interface else { return Ok(()) };
        let Some(mac) = interface.mac else { return Ok(()) };
        let mut socket = ProbeSocket::open(interface.index, self.clock)?;
        let mut inheritance = Inheritance::new(
            self.clock.now(),
            interface.index,
            vips,
            open_until,
            self.budget.clone(),
        );
        while !inheritance.is_over() {
            let timeout = inheritance.next_timeout().map(|time| self.clock.instant(time));
            tokio::select! {
                () = poll_fn(|context| socket.poll_readable(context)) => {}
                Ok(()) = self.groups_rx.changed() => {}
                Ok(()) = self.ownership_rx.changed() => {}
                Ok(()) = self.control_plane_rx.changed() => {}
                () = sleep_until(timeout) => {}
            }
            self.read_inputs(name, &mut inheritance);
            let now = self.clock.now();
            for vip in socket.receive_answers()? {
                inheritance.on_other_host(now, vip);
            }
            inheritance.poll(now, |vip, question| socket.ask(vip, mac, question).is_ok());
            if let Some(vips) = inheritance.vips() {
                self.publish(name, vips);
            }
        }
        Ok(())
    }

    fn read_inputs(&self, name: &InterfaceName, inheritance: &mut Inheritance) {
        // Its election needs no API server, and would leave it to this node for as long as the kernel answers.
        let control_plane = self.control_plane_rx.borrow().clone().unwrap_or_default();
        inheritance.leave_to_election(control_plane.into_iter().flat_map(Vip::new));
        if let Some(ownership) = self.ownership_rx.borrow().get(name) {
            inheritance.leave_to_election(
                ownership.groups.values().flat_map(|group| &group.vips).copied(),
            );
        }
        if let Some(by_interface) = &*self.groups_rx.borrow() {
            let groups = by_interface.get(name).into_iter().flat_map(|groups| groups.values());
            let eligible = groups.filter(|group| group.nodes.health_of(&self.node).is_some());
            inheritance.on_services(
                self.clock.now(),
                &eligible.flat_map(|group| group.l2_vips()).copied().collect(),
            );
        }
    }

    fn publish(&self, name: &InterfaceName, vips: &InheritedVips) {
        if !self.inherited_tx.borrow().contains_key(name) {
            tracing::info!(interface = %name, count = vips.kept.len(), "keeping the VIPs of the previous process until the Services are read");
        }
        if self.inherited_tx.borrow().get(name) != Some(vips) {
            self.inherited_tx.send_modify(|all| drop(all.insert(name.clone(), vips.clone())));
        }
    }
}
