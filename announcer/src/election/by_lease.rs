//! Ownership where hellos are off: the holder of the Lease, elected as in client-go, owns everything.

use crate::context::{Context, InterfaceEvent};
use crate::daemon::Daemon;
use crate::election::metrics::HelloMetrics;
use crate::heartbeat::Heartbeat;
use announcer_core::election::ReleaseReason;
use announcer_core::election::by_lease::{LeadershipTerm, ownership_events, ownership_of_leader};
use announcer_core::model::interface_input::InterfaceInputs;
use announcer_core::model::vip_groups::{Ownership, OwnershipByInterface};
use anyhow::Context as _;
use shared::clock::Clock;
use shared::kube_client::local_api_server::LocalApiServer;
use shared::leader_election::{LeaderElection, Leadership};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use types::kubernetes::NodeName;

/// How often the leader checks that its Lease is still valid.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Releases the Lease when it is stopped.
pub(crate) const TASK: &str = "Lease election";

pub(super) fn start(
    context: &Context,
    daemon: &mut Daemon,
    metrics: HelloMetrics,
) -> anyhow::Result<()> {
    let cluster = context.cluster.as_ref().context("hellos cannot be off outside a cluster")?;
    let (config, lease) = (&context.config.planner, &context.config.election);
    // The owner of the control-plane address cannot renew once its own API server fails, and one whose API server works takes over.
    let local = cluster.local.as_ref().filter(|_| !config.services);
    let client = local.map_or_else(|| cluster.client.clone(), LocalApiServer::client);
    let (election, leadership_rx) =
        LeaderElection::new(client, lease.lease.clone(), lease.settings.clone(), context.clock);
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn(TASK, election.run(stop_rx));
    let follower = LeaseFollower {
        node: config.node.clone(),
        clock: context.clock,
        heartbeat: context.election_heartbeat.clone(),
        interfaces_rx: context.interfaces.subscribe(),
        leadership_rx,
        ownership_tx: context.ownership.clone(),
        events_tx: context.election_events_tx.clone(),
        metrics,
    };
    daemon.spawn("ownership by Lease", follower.run());
    Ok(())
}

/// Derives ownership of VIPs from leadership.
struct LeaseFollower {
    node: NodeName,
    clock: Clock,
    heartbeat: Heartbeat,
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    leadership_rx: watch::Receiver<Leadership>,
    ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    events_tx: mpsc::Sender<InterfaceEvent>,
    metrics: HelloMetrics,
}

impl LeaseFollower {
    /// Runs until the election or the controller ends.
    async fn run(mut self) {
        let mut ticks = tokio::time::interval(LEADER_CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut term: Option<LeadershipTerm> = None;
        loop {
            let leadership = *self.leadership_rx.borrow_and_update();
            let now = self.clock.now();
            let is_leader = leadership.leads(now);
            let new_term = || LeadershipTerm { number: leadership.term(), since: now };
            term = match term {
                Some(before) if is_leader && before.number == leadership.term() => Some(before),
                _ => is_leader.then(new_term),
            };
            self.publish(term);
            // Safe in every state: without a valid Lease nothing is owned, so no address is renewed.
            self.heartbeat.beat();
            tokio::select! {
                changed = self.interfaces_rx.changed() => if changed.is_err() { return },
                changed = self.leadership_rx.changed() => if changed.is_err() { return },
                _ = ticks.tick() => {}
            }
        }
    }

    fn publish(&mut self, term: Option<LeadershipTerm>) {
        let interfaces = Arc::clone(&self.interfaces_rx.borrow_and_update());
        let owned = interfaces.iter().map(|(interface, input)| {
            let wanted = &input.desired;
            let term = term.filter(|_| input.state.carrier);
            (
                interface.clone(),
                ownership_of_leader(&self.node, &wanted.groups, term, wanted.shutting_down),
            )
        });
        let owned: OwnershipByInterface = owned.collect();
        if **self.ownership_tx.borrow() != owned {
            self.report_changes(&owned, &interfaces, term.is_some());
            self.ownership_tx.send_replace(Arc::new(owned));
        }
    }

    /// Events that do not fit into the queue are dropped, but counted.
    fn report_changes(
        &self,
        owned: &OwnershipByInterface,
        interfaces: &InterfaceInputs,
        is_leader: bool,
    ) {
        let before = self.ownership_tx.borrow();
        let not_owned = Ownership::default();
        for interface in before.keys().chain(owned.keys()).collect::<BTreeSet<_>>() {
            let reason = match interfaces.get(interface) {
                None => ReleaseReason::NotNeeded,
                Some(input) if input.desired.shutting_down => ReleaseReason::ShutDown,
                Some(input) if !input.state.carrier => ReleaseReason::NoCarrier,
                Some(_) if !is_leader => ReleaseReason::LeaseHeldElsewhere,
                Some(_) => ReleaseReason::NotNeeded,
            };
            let ownership_on =
                |all: &OwnershipByInterface| all.get(interface).unwrap_or(&not_owned).clone();
            for event in ownership_events(&ownership_on(&before), &ownership_on(owned), &reason) {
                self.metrics.count_event(&event);
                let _ =
                    self.events_tx.try_send(InterfaceEvent { interface: interface.clone(), event });
            }
        }
    }
}
