//! Log and state machine of openraft, in memory.

use announcer_core::raft::{OwnerRecords, RecordWrite};
use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, LogState, Membership, RaftLogReader,
    RaftSnapshotBuilder, Snapshot, SnapshotMeta, StorageError, StoredMembership, Vote,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

openraft::declare_raft_types!(
    /// The types of our raft group. The ID of a peer is the hash of its name.
    pub(super) RaftTypes:
        D = RecordWrite,
        R = (),
        NodeId = u64,
        Node = EmptyNode,
        Entry = Entry<RaftTypes>,
        SnapshotData = OwnerRecords,
);

type StoreResult<T> = Result<T, StorageError<u64>>;

/// Log, vote and state machine of one member.
#[derive(Debug, Clone)]
pub(super) struct Store(Arc<Mutex<Stored>>);

#[derive(Debug)]
struct Stored {
    vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry<RaftTypes>>,
    purged: Option<LogId<u64>>,
    committed: Option<LogId<u64>>,
    applied: Option<LogId<u64>>,
    /// Never changes: other members need another store.
    membership: StoredMembership<u64, EmptyNode>,
    records_tx: watch::Sender<OwnerRecords>,
    snapshot: Option<(Option<LogId<u64>>, OwnerRecords)>,
}

impl Store {
    /// Returns a store whose first entry names `members`. `Raft::initialize` would write the same, but also vote at once.
    pub(super) fn new(members: BTreeSet<u64>, records_tx: watch::Sender<OwnerRecords>) -> Self {
        let (log_id, membership) = (LogId::default(), Membership::new(vec![members], ()));
        let first = Entry { log_id, payload: EntryPayload::Membership(membership.clone()) };
        Self(Arc::new(Mutex::new(Stored {
            vote: None,
            log: [(0, first)].into(),
            purged: None,
            committed: None,
            applied: None,
            membership: StoredMembership::new(Some(log_id), membership),
            records_tx,
            snapshot: None,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a snapshot of `records` up to `last_log_id`, with the members of this store.
    pub(super) fn snapshot(
        &self,
        last_log_id: Option<LogId<u64>>,
        records: OwnerRecords,
    ) -> Snapshot<RaftTypes> {
        let meta = SnapshotMeta {
            last_log_id,
            last_membership: self.lock().membership.clone(),
            snapshot_id: last_log_id.unwrap_or_default().to_string(),
        };
        Snapshot { meta, snapshot: Box::new(records) }
    }

    /// Returns whether a leader with `vote`, whose log has `log_ids`, lacks what is committed here. That happens where a majority
    /// has restarted, and so lost its logs, while this member was cut off.
    pub(super) fn has_diverged_from(&self, vote: &Vote<u64>, log_ids: &[LogId<u64>]) -> bool {
        let stored = self.lock();
        let is_our_leader = stored.vote.is_none_or(|ours| *vote >= ours);
        // In one log, IDs and indexes have the same order.
        let contradicts = |ours: LogId<u64>| {
            log_ids.iter().any(|theirs| theirs.index.cmp(&ours.index) != theirs.cmp(&ours))
        };
        is_our_leader && stored.committed.max(stored.applied).is_some_and(contradicts)
    }
}

impl RaftLogReader<RaftTypes> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> StoreResult<Vec<Entry<RaftTypes>>> {
        let stored = self.lock();
        Ok(stored
            .log
            .values()
            .filter(|entry| range.contains(&entry.log_id.index))
            .cloned()
            .collect())
    }
}

impl RaftLogStorage<RaftTypes> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> StoreResult<LogState<RaftTypes>> {
        let stored = self.lock();
        let last_log_id =
            stored.log.last_key_value().map(|(_, entry)| entry.log_id).or(stored.purged);
        Ok(LogState { last_purged_log_id: stored.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> StoreResult<()> {
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> StoreResult<Option<Vote<u64>>> {
        Ok(self.lock().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> StoreResult<()> {
        self.lock().committed = committed;
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<RaftTypes>) -> StoreResult<()>
    where
        I: IntoIterator<Item = Entry<RaftTypes>, IntoIter: Send> + Send,
    {
        self.lock().log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, since: LogId<u64>) -> StoreResult<()> {
        self.lock().log.retain(|index, _| *index < since.index);
        Ok(())
    }

    async fn purge(&mut self, up_to: LogId<u64>) -> StoreResult<()> {
        let mut stored = self.lock();
        stored.log.retain(|index, _| *index > up_to.index);
        stored.purged = Some(up_to);
        Ok(())
    }
}

impl RaftSnapshotBuilder<RaftTypes> for Store {
    async fn build_snapshot(&mut self) -> StoreResult<Snapshot<RaftTypes>> {
        let (applied, records) = {
            let mut stored = self.lock();
            let current = (stored.applied, stored.records_tx.borrow().clone());
            stored.snapshot.insert(current).clone()
        };
        Ok(self.snapshot(applied, records))
    }
}

impl RaftStateMachine<RaftTypes> for Store {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> StoreResult<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        let stored = self.lock();
        Ok((stored.applied, stored.applied.map(|_| stored.membership.clone()).unwrap_or_default()))
    }

    async fn apply<I>(&mut self, entries: I) -> StoreResult<Vec<()>>
    where
        I: IntoIterator<Item = Entry<RaftTypes>, IntoIter: Send> + Send,
    {
        let mut stored = self.lock();
        let apply = |Entry { log_id, payload }| {
            stored.applied = Some(log_id);
            if let EntryPayload::Normal(write) = payload {
                stored.records_tx.send_modify(|records| records.apply(log_id.index, write));
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> StoreResult<Box<OwnerRecords>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, EmptyNode>,
        records: Box<OwnerRecords>,
    ) -> StoreResult<()> {
        let mut stored = self.lock();
        stored.applied = meta.last_log_id;
        stored.snapshot = Some((meta.last_log_id, (*records).clone()));
        stored.records_tx.send_replace(*records);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> StoreResult<Option<Snapshot<RaftTypes>>> {
        let current = self.lock().snapshot.clone();
        Ok(current.map(|(last_log_id, records)| self.snapshot(last_log_id, records)))
    }
}
