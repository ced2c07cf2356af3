//! This process as a member of the raft group: openraft, and the rules that make up for keeping nothing on disk.
//!
//! A member that starts may have voted in its former life. So it neither votes nor stands for election until a leader has spoken,
//! or two election timeouts have passed: by then every election that its lost vote was part of has ended.

use crate::raft::link::{Link, Links};
use crate::raft::problems::PeerProblems;
use crate::raft::store::{RaftTypes, Store};
use crate::raft::wire::{Encryption, Envelope, Request, Response};
use announcer_core::raft::{OwnerRecords, Peer, RaftConfig, RecordWrite};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{Config, EntryPayload, LogId, Raft, ServerState, SnapshotPolicy, Vote};
use shared::tasks::AbortOnDrop;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use types::hash::hash64;
use types::kubernetes::NodeName;

/// Time between two heartbeats of the leader, in milliseconds.
const HEARTBEAT_INTERVAL_MS: u64 = 200;
/// Longest election timeout, in milliseconds; the shortest is half of it.
const ELECTION_TIMEOUT_MS: u64 = 1_000;
/// Time after its start in which a member does not vote, unless a leader speaks.
pub(super) const ABSTENTION_TIME: Duration = Duration::from_millis(2 * ELECTION_TIMEOUT_MS);
/// Entries after which the log is replaced by a snapshot; also the limit of entries in one message.
pub(super) const SNAPSHOT_ENTRIES: u64 = 64;
/// Limit of terms and log indexes in requests, far from an overflow.
const MAX_NUMBER: u64 = 1 << 60;

/// A running member.
pub(super) struct Member {
    pub(super) config: RaftConfig,
    pub(super) encryption: Option<Encryption>,
    pub(super) problems: PeerProblems,
    raft: Raft<RaftTypes>,
    store: Store,
    links: Links,
    may_vote_tx: watch::Sender<bool>,
    diverged: Notify,
    _tasks: Vec<AbortOnDrop<()>>,
}

pub(super) fn raft_id(name: &NodeName) -> u64 {
    hash64(name.0.as_bytes())
}

impl Member {
    /// Starts a member with an empty log, which sends what is committed to `records_tx`.
    pub(super) async fn start(
        config: RaftConfig,
        encryption: Option<Encryption>,
        problems: PeerProblems,
        records_tx: watch::Sender<OwnerRecords>,
    ) -> anyhow::Result<Self> {
        let start_link = |peer: &Peer| {
            let from = config.local.id.clone();
            let (link, task) =
                Link::start(from, peer.clone(), encryption.clone(), problems.clone());
            ((raft_id(&peer.id), link), task)
        };
        let (links, mut tasks): (_, Vec<_>) = config.remote.iter().map(start_link).unzip();
        let (links, id) = (Links(links), raft_id(&config.local.id));
        let store = Store::new(links.0.keys().copied().chain([id]).collect(), records_tx);
        let settings = Config {
            cluster_name: "kube-vip".to_owned(),
            election_timeout_min: ELECTION_TIMEOUT_MS / 2,
            election_timeout_max: ELECTION_TIMEOUT_MS,
            heartbeat_interval: HEARTBEAT_INTERVAL_MS,
            install_snapshot_timeout: ELECTION_TIMEOUT_MS,
            max_payload_entries: SNAPSHOT_ENTRIES,
            replication_lag_threshold: SNAPSHOT_ENTRIES * 2,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_ENTRIES),
            snapshot_max_chunk_size: 0,
            max_in_snapshot_log_to_keep: 8,
            purge_batch_size: 1,
            enable_tick: true,
            enable_heartbeat: true,
            enable_elect: false,
            // `Config::default` would link a command-line parser.
            #[expect(deprecated, reason = "the field has to be given")]
            send_snapshot_timeout: 0,
        };
        let raft =
            Raft::new(id, Arc::new(settings), links.clone(), store.clone(), store.clone()).await?;
        let may_vote_tx = watch::Sender::new(false);
        tasks.push(AbortOnDrop::spawn(
            "raft abstention",
            enable_voting_after_wait(raft.clone(), may_vote_tx.clone()),
        ));
        let diverged = Notify::new();
        Ok(Self {
            config,
            encryption,
            problems,
            raft,
            store,
            links,
            may_vote_tx,
            diverged,
            _tasks: tasks,
        })
    }

    /// Returns all peers, this one first.
    pub(super) fn peers(&self) -> impl Iterator<Item = &Peer> {
        std::iter::once(&self.config.local).chain(&self.config.remote)
    }

    /// Returns the leader, unless it is known to lack a majority, and the term.
    pub(super) fn leader_and_term(&self) -> (Option<&Peer>, u64) {
        let metrics_rx = self.raft.metrics();
        let metrics = metrics_rx.borrow();
        let lacks_majority = metrics.state == ServerState::Leader
            && metrics.millis_since_quorum_ack.is_none_or(|age| age > 2 * ELECTION_TIMEOUT_MS);
        let leader = metrics.current_leader.filter(|_| !lacks_majority);
        (self.peers().find(|peer| Some(raft_id(&peer.id)) == leader), metrics.current_term)
    }

    /// Has the leader append `write`. Without one it is dropped, or the log would grow for as long as the majority is gone.
    pub(super) async fn write(&self, write: RecordWrite) {
        let Some(leader) = self.leader_and_term().0 else { return };
        match self.links.0.get(&raft_id(&leader.id)) {
            Some(link) => link.notify(Request::Write(write)),
            None => drop(self.raft.client_write_ff(write).await),
        }
    }

    /// Answers a request of another peer.
    pub(super) async fn answer(&self, Envelope { from, request }: Envelope) -> Response {
        if !self.config.remote.iter().any(|peer| peer.id == from) {
            let from: String = from.0.escape_debug().take(64).collect();
            self.problems.report(&from, "it is not in remotePeers of this host");
            return Response::Refused("this peer is not in its remotePeers".to_owned());
        }
        if !is_well_formed(&request, &from) {
            return Response::Refused("the request is malformed".to_owned());
        }
        let response = match request {
            Request::Vote(_) if !*self.may_vote_tx.borrow() => None,
            Request::Vote(request) => self.raft.vote(request).await.ok().map(Response::Vote),
            Request::Append(request) => self.append(request).await.map(Response::Append),
            Request::Snapshot { vote, last_log_id, .. }
                if self.has_diverged(&vote, last_log_id.as_slice()) =>
            {
                None
            }
            Request::Snapshot { vote, last_log_id, records } => {
                let snapshot = self.store.snapshot(last_log_id, records);
                let installed = self.raft.install_full_snapshot(vote, snapshot).await;
                installed.ok().map(|response| Response::Snapshot(response.vote))
            }
            Request::Write(write) => {
                if self.leader_and_term().0 == Some(&self.config.local) {
                    self.write(write).await;
                }
                Some(Response::Write)
            }
        };
        response.unwrap_or(Response::Later)
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<RaftTypes>,
    ) -> Option<AppendEntriesResponse<u64>> {
        if self.has_diverged(&request.vote, &log_ids(&request)) {
            return None;
        }
        let response = self.raft.append_entries(request).await.ok()?;
        if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
            self.may_vote_tx.send_if_modified(|may_vote| !std::mem::replace(may_vote, true));
        }
        Some(response)
    }

    fn has_diverged(&self, vote: &Vote<u64>, log_ids: &[LogId<u64>]) -> bool {
        let has_diverged = self.store.has_diverged_from(vote, log_ids);
        if has_diverged {
            self.diverged.notify_one();
        }
        has_diverged
    }

    /// Waits until this member has to be replaced by one with an empty log.
    pub(super) async fn wait_until_restart_needed(&self) {
        let mut metrics_rx = self.raft.metrics();
        tokio::select! {
            () = self.diverged.notified() => {
                tracing::info!("the other peers have restarted, replacing the raft log by that of their leader");
            }
            _ = metrics_rx.wait_for(|metrics| metrics.running_state.is_err()) => {
                tracing::warn!("raft has stopped, starting it again");
            }
        }
    }

    pub(super) async fn shut_down(&self) {
        // It may have failed already.
        let _ = self.raft.shutdown().await;
    }
}

async fn enable_voting_after_wait(raft: Raft<RaftTypes>, may_vote_tx: watch::Sender<bool>) {
    let _ = tokio::time::timeout(
        ABSTENTION_TIME,
        may_vote_tx.subscribe().wait_for(|may_vote| *may_vote),
    )
    .await;
    may_vote_tx.send_replace(true);
    raft.runtime_config().elect(true);
}

fn log_ids(request: &AppendEntriesRequest<RaftTypes>) -> Vec<LogId<u64>> {
    request
        .prev_log_id
        .into_iter()
        .chain(request.entries.iter().map(|entry| entry.log_id))
        .collect()
}

/// Checks what openraft takes for granted of its peers.
fn is_well_formed(request: &Request, from: &NodeName) -> bool {
    let is_own = |vote: &Vote<u64>| {
        vote.leader_id.node_id == raft_id(from) && vote.leader_id.term < MAX_NUMBER
    };
    let is_of_leader = |vote: &Vote<u64>, ids: &[LogId<u64>]| {
        let is_valid = |id: &LogId<u64>| {
            id.leader_id <= vote.leader_id
                && id.index < MAX_NUMBER
                && (id.index == 0) == (id.leader_id.term == 0)
        };
        is_own(vote)
            && vote.committed
            && ids.iter().all(is_valid)
            && ids.is_sorted_by(|a, b| a < b && a.index + 1 == b.index)
    };
    match request {
        Request::Vote(request) => is_own(&request.vote) && !request.vote.committed,
        Request::Append(request) => {
            let ids = log_ids(request);
            // The first entry names the members. Each peer has its own, so it is never appended.
            let is_in_place = |entry: &openraft::Entry<RaftTypes>| {
                matches!(entry.payload, EntryPayload::Membership(_))
                    == (entry.log_id == LogId::default())
            };
            is_of_leader(&request.vote, &ids)
                && request.entries.iter().all(is_in_place)
                && (request.prev_log_id.is_some() || ids.first().is_none_or(|id| id.index == 0))
        }
        Request::Snapshot { vote, last_log_id, .. } => {
            last_log_id.is_some() && is_of_leader(vote, last_log_id.as_slice())
        }
        Request::Write(write) => write.node == *from && write.epoch.0 < MAX_NUMBER,
    }
}
