//! Source of VIP ownership: the hello election or, where hellos are disabled, the Lease alone.
//!
//! ```text
//!   hellos     hello thread ---> ownership ---> Lease sync (Leases follow)
//!   peers      hello thread ---> ownership ---> raft (the log follows)
//!   no hellos  Lease election ---> ownership
//! ```

use crate::cluster_id::{ClusterIdState, ClusterIdTask};
use crate::config::DaemonConfig;
use crate::election::metrics::HelloMetrics;
use crate::election::{self, ElectionRequest, HelloConfig, OwnershipEvent};
use crate::forwarding::ForwarderChannels;
use crate::heartbeat::Heartbeat;
use crate::leases;
use crate::metrics::AllMetrics;
use crate::raft::{RaftOptions, RaftTask, RecordChannels};
use announcer_core::election::ReleaseReason;
use announcer_core::election::by_lease::{LeadershipTerm, ownership_events, ownership_of_leader};
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::hello::BootId;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{InstalledByInterface, InterfaceInputs};
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::{Ownership, OwnershipByInterface};
use announcer_core::planner::state::Event;
use shared::clock::Clock;
use shared::leader_election::{LeaderElection, Leadership};
use shared::tasks::AbortOnDrop;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;
use types::address::Vip;
use types::kubernetes::NodeName;

/// Ownership events that can be queued; more are dropped.
const OWNERSHIP_EVENT_QUEUE: usize = 8_192;
/// How often the leader checks that its Lease is still valid.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Handles of a running election.
pub(crate) struct OwnershipSource {
    /// Resolves when the thread or task of the election ends, which is an error.
    pub(crate) ended: oneshot::Receiver<()>,
    /// Requests the state of the election; there is no reply where the Lease alone decides.
    pub(crate) status_requests: mpsc::Sender<ElectionRequest>,
    /// Takeovers, releases and conflicts, for the log and Events.
    pub(crate) events_rx: mpsc::Receiver<OwnershipEvent>,
    /// The task that writes the Leases or the raft log; `lease_shutdown_tx` asks it to release them.
    pub(crate) lease_sync: AbortOnDrop<()>,
    pub(crate) lease_shutdown_tx: watch::Sender<bool>,
    /// Owners according to the Leases or the raft log; none where the Lease alone decides.
    pub(crate) records_rx: watch::Receiver<Option<Arc<RecordedOwners>>>,
    /// What is heard of other members; nothing where the Lease alone decides.
    heard_rx: watch::Receiver<Arc<HeardMembers>>,
    cluster_id_tx: watch::Sender<ClusterIdState>,
}

impl OwnershipSource {
    /// Returns the task that tells the planner whose hellos arrive; it never ends.
    pub(crate) fn report_heard_nodes(
        &self,
        events_tx: mpsc::Sender<Event>,
    ) -> impl Future<Output = ()> + use<> {
        let mut heard_rx = self.heard_rx.clone();
        async move {
            loop {
                let nodes = heard_rx.borrow_and_update().nodes.clone();
                if events_tx.send(Event::HeardNodesChanged(nodes)).await.is_err()
                    || heard_rx.changed().await.is_err()
                {
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Returns the task that identifies the cluster.
    pub(crate) fn cluster_id_task(
        &self,
        client: &kube::Client,
        options: &DaemonConfig,
    ) -> ClusterIdTask {
        ClusterIdTask::new(
            client.clone(),
            options.election.clone(),
            self.heard_rx.clone(),
            self.cluster_id_tx.clone(),
        )
    }
}

/// Where owners are recorded.
pub(crate) enum OwnerRecord {
    /// In Leases, by this client.
    Leases(kube::Client),
    /// In the raft log of the peers.
    Raft(RaftOptions),
}

/// Inputs and outputs of both kinds of election.
pub(crate) struct OwnershipChannels {
    pub(crate) clock: Clock,
    pub(crate) heartbeat: Heartbeat,
    pub(crate) interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    pub(crate) installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    pub(crate) ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    /// VIPs that the kernel still answers for since the process before this one ended.
    pub(crate) left_to_kernel: BTreeMap<InterfaceName, BTreeSet<Vip>>,
    /// Channels to the forwarding tables, if connections are kept.
    pub(crate) forwarding: Option<ForwarderChannels>,
}

/// Starts the hello election; the record follows it.
///
/// # Errors
/// The thread cannot be started.
pub(crate) fn start_hello_election(
    options: &DaemonConfig,
    hello: HelloConfig,
    boot_id: BootId,
    record: OwnerRecord,
    channels: OwnershipChannels,
    all_metrics: &AllMetrics,
) -> anyhow::Result<OwnershipSource> {
    let OwnershipChannels {
        clock,
        heartbeat,
        interfaces_rx,
        installed_rx,
        ownership_tx,
        left_to_kernel,
        forwarding,
    } = channels;
    let (lease_shutdown_tx, shutdown_rx) = watch::channel(false);
    let (lease_view_tx, lease_view_rx) = watch::channel(None);
    let records_rx = lease_view_rx.clone();
    let (heard_tx, heard_rx) = watch::channel(Arc::default());
    let cluster_id_tx = watch::Sender::default();
    let ownership_rx = ownership_tx.subscribe();
    let lease_sync = match record {
        OwnerRecord::Leases(client) => {
            let inputs = leases::LeaseSyncInputs {
                interfaces_rx: interfaces_rx.clone(),
                ownership_rx,
                heard_rx: heard_rx.clone(),
                cluster_id_rx: cluster_id_tx.subscribe(),
                shutdown_rx,
            };
            let control_plane = options.config.control_plane.as_ref();
            let settings = leases::LeaseSyncConfig {
                election: options.election.clone(),
                control_plane_annotations: control_plane
                    .map(|it| it.lease_annotations.clone())
                    .unwrap_or_default(),
            };
            let metrics = all_metrics.lease_sync.clone();
            AbortOnDrop::spawn(leases::run_lease_sync(
                client,
                settings,
                clock,
                metrics,
                inputs,
                lease_view_tx,
            ))
        }
        OwnerRecord::Raft(raft) => {
            let channels = RecordChannels { ownership_rx, view_tx: lease_view_tx, shutdown_rx };
            AbortOnDrop::spawn(
                RaftTask::new(options.config.node.clone(), clock, raft, channels)?.run(),
            )
        }
    };
    let (events_tx, events_rx) = mpsc::channel(OWNERSHIP_EVENT_QUEUE);
    let sender = options.hello.sender.clone();
    let metrics = all_metrics.hellos.clone();
    let (ended, status_requests) = election::start(
        election::HelloThreadConfig {
            sender,
            boot_id,
            hello,
            left_to_kernel,
            forwarding,
            clock,
            heartbeat,
            metrics,
        },
        election::HelloThreadInputs { interfaces_rx, installed_rx, lease_view_rx },
        election::HelloThreadOutputs { ownership_tx, heard_tx, events_tx },
    )?;
    Ok(OwnershipSource {
        ended,
        status_requests,
        events_rx,
        lease_sync,
        lease_shutdown_tx,
        records_rx,
        heard_rx,
        cluster_id_tx,
    })
}

/// Starts an election by Lease alone, as client-go does it.
pub(crate) fn start_lease_election(
    options: &DaemonConfig,
    client: kube::Client,
    channels: OwnershipChannels,
    all_metrics: &AllMetrics,
) -> OwnershipSource {
    let OwnershipChannels { clock, heartbeat, interfaces_rx, ownership_tx, .. } = channels;
    let config = &options.election;
    let (election, leadership_rx) =
        LeaderElection::new(client, config.lease.clone(), config.settings.clone(), clock);
    let (lease_shutdown_tx, shutdown_rx) = watch::channel(false);
    let lease_sync = AbortOnDrop::spawn(election.run(shutdown_rx));
    let (ended_tx, ended) = oneshot::channel();
    let (events_tx, events_rx) = mpsc::channel(OWNERSHIP_EVENT_QUEUE);
    let (status_requests, _) = mpsc::channel(1);
    let node = options.config.node.clone();
    let metrics = all_metrics.hellos.clone();
    let lease_follower = LeaseFollower {
        node,
        clock,
        heartbeat,
        interfaces_rx,
        leadership_rx,
        ownership_tx,
        events_tx,
        metrics,
    };
    tokio::spawn(async move {
        lease_follower.run().await;
        // At process exit there may be no receiver any more.
        let _ = ended_tx.send(());
    });
    OwnershipSource {
        ended,
        status_requests,
        events_rx,
        lease_sync,
        lease_shutdown_tx,
        records_rx: watch::channel(None).1,
        heard_rx: watch::channel(Arc::default()).1,
        cluster_id_tx: watch::Sender::default(),
    }
}

/// Derives ownership of VIPs from leadership.
struct LeaseFollower {
    node: NodeName,
    clock: Clock,
    heartbeat: Heartbeat,
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    leadership_rx: watch::Receiver<Leadership>,
    ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    events_tx: mpsc::Sender<OwnershipEvent>,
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
        let owned = interfaces.iter().map(|(link, interface)| {
            let wanted = &interface.desired;
            let term = term.filter(|_| interface.state.carrier);
            (
                link.clone(),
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
        for link in before.keys().chain(owned.keys()).collect::<BTreeSet<_>>() {
            let reason = match interfaces.get(link) {
                None => ReleaseReason::NotNeeded,
                Some(interface) if interface.desired.shutting_down => ReleaseReason::ShutDown,
                Some(interface) if !interface.state.carrier => ReleaseReason::NoCarrier,
                Some(_) if !is_leader => ReleaseReason::LeaseHeldElsewhere,
                Some(_) => ReleaseReason::NotNeeded,
            };
            let ownership_on =
                |all: &OwnershipByInterface| all.get(link).unwrap_or(&not_owned).clone();
            for event in ownership_events(&ownership_on(&before), &ownership_on(owned), &reason) {
                self.metrics.count_event(&event);
                let _ = self.events_tx.try_send(OwnershipEvent { link: link.clone(), event });
            }
        }
    }
}
