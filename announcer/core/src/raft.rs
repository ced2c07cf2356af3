//! Rules of the raft group, which takes the place of the Lease outside a cluster: it records the owner of the VIP, and decides
//! where hellos do not pass.
//!
//! ```text
//!   election -- owned here --> RecordSync -- write --> raft log --> OwnerRecords, on every peer
//!      ^                        |      ^                                 |
//!      +--- recorded owners ----+      +---------------------------------+
//! ```
//!
//! The raft leader only orders the writes. It need not be the owner.

pub mod options;

use crate::model::hello::{Epoch, GroupId};
use crate::model::peer_vip::MAX_PEER_VIPS;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use types::address::Host;
use types::kubernetes::NodeName;
use types::state_machine::{StateMachine, Time};

/// Time between two writes of the owner.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a record holds after it was seen to change. It outlasts the election of a new raft leader.
pub const RECORD_LIFETIME: Duration = Duration::from_secs(5);
/// The same for a record that was there when this process started: its owner may have been gone for long.
const FIRST_SIGHT_LIFETIME: Duration = Duration::from_secs(2);
/// Limit of records: one for each VIP group, and two while its address is being changed.
const MAX_RECORDS: usize = 2 * MAX_PEER_VIPS;

/// A member of the raft group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Its name, which is the node name in its hellos.
    pub id: NodeName,
    /// Its address or DNS name.
    pub host: Host,
    /// Its TCP port.
    pub port: u16,
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.id, self.host.with_port(self.port))
    }
}

/// The members of the raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftConfig {
    /// This process.
    pub local: Peer,
    /// The others; never empty.
    pub remote: Vec<Peer>,
}

/// Entry of the raft log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordWrite {
    /// The VIP group.
    pub group: GroupId,
    /// The peer that writes.
    pub node: NodeName,
    /// Epoch of its ownership.
    pub epoch: Epoch,
    /// The ownership has ended.
    pub released: bool,
}

/// The replicated state: the last accepted write of each VIP group, with its index in the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerRecords(Vec<(u64, RecordWrite)>);

impl OwnerRecords {
    /// Applies the entry at `index` of the log. The epoch never goes back, and of two peers with the same epoch the first wins.
    pub fn apply(&mut self, index: u64, write: RecordWrite) {
        let is_accepted = self.get(write.group).is_none_or(|known| {
            write.epoch > known.epoch
                || write.epoch == known.epoch && write.node == known.node && !known.released
        });
        if is_accepted {
            self.0.retain(|(_, known)| known.group != write.group);
            self.0.drain(..self.0.len().saturating_sub(MAX_RECORDS - 1));
            self.0.push((index, write));
        }
    }

    /// Returns the last accepted write of `group`.
    #[must_use]
    pub fn get(&self, group: GroupId) -> Option<&RecordWrite> {
        self.0.iter().map(|(_, write)| write).find(|write| write.group == group)
    }

    /// Returns the last accepted write of any group.
    #[must_use]
    pub fn latest(&self) -> Option<&RecordWrite> {
        self.0.last().map(|(_, write)| write)
    }
}

/// Input of [`RecordSync`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The groups that this peer owns, with their epochs.
    OwnershipChanged(BTreeMap<GroupId, Epoch>),
    /// The replicated state as far as it is committed.
    RecordsChanged(OwnerRecords),
}

/// Output of [`RecordSync`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send this to the leader, once: the next renewal repeats it.
    Write(RecordWrite),
    /// Pass this view to the election.
    Publish(RecordedOwners),
}

/// Writes the ownership of this peer to the raft log, and reads that of the others from it.
#[derive(Debug, Clone)]
pub struct RecordSync {
    node: NodeName,
    owned: BTreeMap<GroupId, Epoch>,
    renew_at: Time,
    /// Log index and expiry of each record.
    seen: BTreeMap<GroupId, (u64, Time)>,
}

impl RecordSync {
    /// Creates the sync of the peer `node`.
    #[must_use]
    pub const fn new(node: NodeName) -> Self {
        Self { node, owned: BTreeMap::new(), renew_at: Time::START, seen: BTreeMap::new() }
    }

    fn write(&self, group: GroupId, epoch: Epoch, released: bool) -> Output {
        Output::Write(RecordWrite { group, node: self.node.clone(), epoch, released })
    }

    fn update_recorded_owners(&mut self, now: Time, records: OwnerRecords) -> RecordedOwners {
        let before = std::mem::take(&mut self.seen);
        let mut view = RecordedOwners::new();
        for (index, RecordWrite { group, node, epoch, released }) in records.0 {
            let expires_at = match before.get(&group) {
                Some((known, expires_at)) if *known == index => *expires_at,
                Some(_) => now + RECORD_LIFETIME,
                None => now + FIRST_SIGHT_LIFETIME,
            };
            self.seen.insert(group, (index, expires_at));
            let holder = if released {
                GroupHolder::Released { epoch }
            } else {
                GroupHolder::HelloNode { node, epoch }
            };
            view.insert(group, RecordedOwner { holder, expires_at });
        }
        view
    }
}

impl StateMachine for RecordSync {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        match input {
            Input::OwnershipChanged(owned) if owned == self.owned => Vec::new(),
            Input::OwnershipChanged(owned) => {
                let before = std::mem::replace(&mut self.owned, owned);
                let lost = before.iter().filter(|(group, _)| !self.owned.contains_key(group));
                let mut outputs: Vec<_> =
                    lost.map(|(group, epoch)| self.write(*group, *epoch, true)).collect();
                self.renew_at = now;
                outputs.extend(self.handle_timeout(now));
                outputs
            }
            Input::RecordsChanged(records) => {
                vec![Output::Publish(self.update_recorded_owners(now, records))]
            }
        }
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        if now < self.renew_at {
            return Vec::new();
        }
        self.renew_at = now + RENEW_INTERVAL;
        self.owned.iter().map(|(group, epoch)| self.write(*group, *epoch, false)).collect()
    }

    fn next_timeout(&self) -> Option<Time> {
        (!self.owned.is_empty()).then_some(self.renew_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(7);

    fn write(node: &str, epoch: u64, released: bool) -> RecordWrite {
        RecordWrite { group: GROUP, node: NodeName(node.to_owned()), epoch: Epoch(epoch), released }
    }

    fn at(seconds: u64) -> Time {
        Time::at(Duration::from_secs(seconds))
    }

    #[test]
    fn epoch_never_decreases_and_first_writer_wins_tie() {
        let mut records = OwnerRecords::default();
        let steps = [
            (write("a", 2, false), write("a", 2, false)),
            (write("b", 2, false), write("a", 2, false)),
            (write("b", 2, true), write("a", 2, false)),
            (write("b", 1, false), write("a", 2, false)),
            (write("a", 2, true), write("a", 2, true)),
            (write("a", 2, false), write("a", 2, true)),
            (write("b", 3, false), write("b", 3, false)),
        ];
        for (index, (written, expected)) in (1..).zip(steps) {
            records.apply(index, written);
            assert_eq!(records.get(GROUP), Some(&expected), "entry {index}");
        }
    }

    #[test]
    fn oldest_of_too_many_records_is_dropped() {
        let mut records = OwnerRecords::default();
        for index in 0..40 {
            records.apply(index, RecordWrite { group: GroupId(index), ..write("a", 1, false) });
        }
        assert_eq!(records.0.len(), MAX_RECORDS);
        assert_eq!(records.latest().map(|record| record.group), Some(GroupId(39)));
    }

    #[test]
    fn owner_writes_at_once_each_second_and_on_release() {
        let mut sync = RecordSync::new(NodeName("a".to_owned()));
        let owned = Input::OwnershipChanged([(GROUP, Epoch(4))].into());
        let renewal = [Output::Write(write("a", 4, false))];
        assert_eq!(sync.handle_input(at(10), owned.clone()), renewal);
        assert_eq!(sync.handle_input(at(10), owned), []);
        assert_eq!(sync.next_timeout(), Some(at(11)));
        assert_eq!(sync.handle_timeout(at(11)), renewal);
        let released = sync.handle_input(at(11), Input::OwnershipChanged(BTreeMap::new()));
        assert_eq!(released, [Output::Write(write("a", 4, true))]);
        assert_eq!(sync.next_timeout(), None);
    }

    #[test]
    fn record_expires_by_local_clock_unless_renewed() {
        let mut sync = RecordSync::new(NodeName("b".to_owned()));
        let mut records = OwnerRecords::default();
        let mut expiry = |now, records: &OwnerRecords| match sync
            .handle_input(now, Input::RecordsChanged(records.clone()))
            .as_slice()
        {
            [Output::Publish(view)] => view[&GROUP].expires_at,
            other => panic!("{other:?}"),
        };
        records.apply(1, write("a", 1, false));
        assert_eq!(expiry(at(10), &records), at(12));
        records.apply(2, write("a", 1, false));
        assert_eq!(expiry(at(11), &records), at(16));
        records.apply(3, write("c", 1, false));
        assert_eq!(expiry(at(15), &records), at(16), "a refused write renews nothing");
    }
}
