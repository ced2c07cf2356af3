//! The raft group of peers outside a cluster. It records the owner of the VIP as a Lease does in a cluster
//! ([`announcer_core::raft`]).
//!
//! Nothing is written to disk, and the members are always those of this peer's configuration: the record is renewed every second,
//! so a peer that restarts has lost nothing but its vote.

mod link;
mod member;
mod problems;
mod server;
pub(crate) mod status;
mod store;
mod wire;

use crate::config::Mode;
use crate::context::Context;
use crate::daemon::Daemon;
use crate::raft::member::Member;
use crate::raft::problems::PeerProblems;
use crate::raft::wire::Encryption;
use announcer_core::election::frame::HelloKey;
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::raft::{Input, Output, OwnerRecords, RaftConfig, RecordSync};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::clock::{Clock, sleep_until};
use shared::http_admin::AddressFilter;
use shared::signals::wait_for_shutdown;
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::kubernetes::NodeName;
use types::node_status::features::RaftStatus;
use types::state_machine::StateMachine;

/// Time between two updates of the status.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
/// Time in which the last write leaves before the process ends.
const LAST_WRITE_TIME: Duration = Duration::from_millis(50);

/// Metrics of the raft group.
#[derive(Debug, Clone, Default)]
pub struct RaftMetrics {
    has_leader: Gauge,
    term: Gauge,
}

impl RaftMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let help = "1 if a majority of the peers follows a raft leader; only outside a cluster";
        registry.register("raft_has_leader", help, metrics.has_leader.clone());
        registry.register(
            "raft_term",
            "Raft term; it grows with each election",
            metrics.term.clone(),
        );
        metrics
    }
}

/// Records the release of the VIP when it is stopped.
pub(crate) const TASK: &str = "raft";

/// Starts the task, outside a cluster.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) -> anyhow::Result<()> {
    let metrics = RaftMetrics::register(daemon.registry());
    let Mode::Standalone(_) = context.config.mode else { return Ok(()) };
    let config_rx =
        daemon.watch_derived("raft peers", context.latest_config_rx.clone(), |config| {
            config.mode.standalone()?.raft()
        });
    let (status_tx, status_rx) = watch::channel(None);
    let records_rx = context.records.subscribe();
    daemon.add_status_part(move |status| {
        status.raft.clone_from(&status_rx.borrow());
        status::add_recorded_owners(status, records_rx.borrow().as_deref());
    });
    let options = RaftOptions {
        config_rx,
        key: context.files.hello_key.clone(),
        is_vip: context.standalone_vip_filter(),
        status_tx,
        metrics,
    };
    let channels = RecordChannels {
        ownership_rx: context.ownership.subscribe(),
        view_tx: context.records.clone(),
        shutdown_rx: daemon.stop_signal(TASK),
    };
    daemon.spawn(
        TASK,
        RaftTask::new(context.config.planner.node.clone(), context.clock, options, channels)?.run(),
    );
    Ok(())
}

/// Settings of the raft task, and where it reports.
pub(crate) struct RaftOptions {
    /// The peers; `None` while this process is alone.
    pub(crate) config_rx: watch::Receiver<Option<RaftConfig>>,
    pub(crate) key: Option<HelloKey>,
    /// Tells the addresses at which no peer is expected.
    pub(crate) is_vip: AddressFilter,
    pub(crate) status_tx: watch::Sender<Option<RaftStatus>>,
    pub(crate) metrics: RaftMetrics,
}

/// Channels between the raft task and the election.
pub(crate) struct RecordChannels {
    pub(crate) ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    pub(crate) view_tx: watch::Sender<Option<Arc<RecordedOwners>>>,
    pub(crate) shutdown_rx: watch::Receiver<bool>,
}

/// The raft task.
pub(crate) struct RaftTask {
    options: RaftOptions,
    channels: RecordChannels,
    clock: Clock,
    encryption: Option<Encryption>,
    sync: RecordSync,
    problems: PeerProblems,
    /// The leader that was logged last.
    leader: Option<String>,
}

/// Why a member has ended.
enum End {
    /// It is started again, with an empty log.
    Restart,
    Shutdown,
}

impl RaftTask {
    /// Creates the task of the peer `node`.
    ///
    /// # Errors
    /// TLS cannot be set up.
    pub(crate) fn new(
        node: NodeName,
        clock: Clock,
        options: RaftOptions,
        channels: RecordChannels,
    ) -> anyhow::Result<Self> {
        let encryption = options.key.as_ref().map(Encryption::new).transpose()?;
        let (sync, problems) = (RecordSync::new(node), PeerProblems::default());
        Ok(Self { options, channels, clock, encryption, sync, problems, leader: None })
    }

    /// Runs until shutdown.
    pub(crate) async fn run(mut self) {
        loop {
            let config = self.options.config_rx.borrow_and_update().clone();
            let end = match config {
                Some(config) => self.run_member(config).await,
                None => self.run_alone().await,
            };
            if let End::Shutdown = end {
                return;
            }
        }
    }

    async fn run_alone(&mut self) -> End {
        self.options.status_tx.send_replace(None);
        self.options.metrics.has_leader.set(0);
        // The term tells alerts that there is a group which could have a leader.
        self.options.metrics.term.set(0);
        self.channels.view_tx.send_replace(None);
        tokio::select! {
            Ok(()) = self.options.config_rx.changed() => End::Restart,
            () = wait_for_shutdown(&mut self.channels.shutdown_rx) => End::Shutdown,
        }
    }

    async fn run_member(&mut self, config: RaftConfig) -> End {
        let (records_tx, mut records_rx) = watch::channel(OwnerRecords::default());
        let started =
            Member::start(config, self.encryption.clone(), self.problems.clone(), records_tx);
        let member = match started.await {
            Ok(member) => Arc::new(member),
            Err(error) => {
                tracing::error!(%error, "cannot start raft, hellos alone decide which peer owns the VIP");
                return self.run_alone().await;
            }
        };
        let serve = server::serve(Arc::clone(&member), Arc::clone(&self.options.is_vip));
        let mut server = AbortOnDrop::spawn("raft server", serve);
        let mut status_ticks = tokio::time::interval(STATUS_INTERVAL);
        status_ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        self.channels.ownership_rx.mark_changed();
        let end = loop {
            let timeout = self.sync.next_timeout().map(|time| self.clock.instant(time));
            let outputs = tokio::select! {
                biased;
                Ok(()) = self.channels.ownership_rx.changed() => {
                    let ownership = Arc::clone(&self.channels.ownership_rx.borrow_and_update());
                    let owned = ownership.values().flat_map(|owned| &owned.groups);
                    let owned = owned.map(|(id, group)| (*id, group.epoch)).collect();
                    self.sync.handle_input(self.clock.now(), Input::OwnershipChanged(owned))
                }
                () = wait_for_shutdown(&mut self.channels.shutdown_rx) => {
                    tokio::time::sleep(LAST_WRITE_TIME).await;
                    break End::Shutdown;
                }
                Ok(()) = self.options.config_rx.changed() => break End::Restart,
                () = member.wait_until_restart_needed() => break End::Restart,
                _ = server.join() => break End::Restart,
                () = sleep_until(timeout) => self.sync.handle_timeout(self.clock.now()),
                _ = status_ticks.tick() => {
                    self.publish_status(&member, &records_rx.borrow());
                    continue;
                }
                Ok(()) = records_rx.changed() => {
                    let records = records_rx.borrow_and_update().clone();
                    self.sync.handle_input(self.clock.now(), Input::RecordsChanged(records))
                }
            };
            for output in outputs {
                match output {
                    Output::Write(write) => member.write(write).await,
                    // Publish even an unchanged view: it tells a provisional owner that the log can be
                    // written.
                    Output::Publish(view) => {
                        self.channels.view_tx.send_replace(Some(Arc::new(view)));
                    }
                }
            }
        };
        drop(server);
        member.shut_down().await;
        end
    }

    fn publish_status(&mut self, member: &Member, records: &OwnerRecords) {
        let (leader, term) = member.leader_and_term();
        let leader = leader.map(|peer| peer.id.0.clone());
        if leader != self.leader {
            match &leader {
                Some(leader) => tracing::info!(leader, term, "raft leader elected"),
                None => tracing::warn!(
                    "no raft leader: a majority of the peers is missing or electing one; if this \
                     lasts, check that the peers run and reach each other"
                ),
            }
            self.leader.clone_from(&leader);
        }
        self.options.metrics.has_leader.set(leader.is_some().into());
        self.options.metrics.term.set(term.try_into().unwrap_or(i64::MAX));
        let status = RaftStatus {
            leader,
            term,
            recorded_owner: records
                .latest()
                .filter(|record| !record.released)
                .map(|record| record.node.0.clone()),
            recorded_owners: BTreeMap::new(),
            encrypted: self.encryption.is_some(),
            peers: member.peers().map(ToString::to_string).collect(),
            problems: self.problems.current(),
        };
        send_if_changed(&self.options.status_tx, Some(status));
    }
}

#[cfg(test)]
mod tests;
