//! Identity of the cluster, which is part of the names of VIP groups: another cluster on the same segment uses the same
//! Lease names and must not be mistaken for this one.
//!
//! ```text
//!   Service default/kubernetes --- its UID, noted once ---> Lease for Services --- read ---> identity
//! ```
//!
//! The API server creates that Service anew, with another UID, whenever somebody deletes it. The note on the Lease
//! stays. If the Lease is deleted or edited, running nodes write again what they know.
//!
//! A backup tool may copy the Lease into another cluster. So the note names the UID of its Lease, and counts on no other.
//! A snapshot of etcd keeps all UIDs, and with them the identity.
//!
//! Nodes with different identities would own the same addresses. Hellos show who uses which: a node follows the Service if it
//! may not write the Lease, or has met three conflicts. Where such a node is heard after the Service was replaced, the note follows as well.

use crate::model::hello::{GroupId, GroupName};
use std::collections::BTreeSet;
use std::time::Duration;
use types::backoff::Backoff;
use types::kubernetes::{NodeName, ObjectKey, ResourceVersion};
use types::leader_election::with_jitter;
use types::state_machine::{StateMachine, Time};

/// Time between two reads of the Lease once the identity is known.
const READ_INTERVAL: Duration = Duration::from_secs(300);
/// Delays after failures while the identity is not known.
const RETRY: Backoff =
    Backoff { first: Duration::from_millis(500), max: Duration::from_millis(2_000) };
/// Longest delay before the identity is checked because another one was heard.
const CHECK_DELAY: Duration = Duration::from_millis(500);
/// How long, and how often, access has to be denied before that counts as final. An API server that is starting denies
/// for some seconds what its roles grant.
const DENIED_AFTER: (Duration, u32) = (Duration::from_secs(15), 3);
/// Conflicts after which the first note is put off.
const MAX_CONFLICTS: u32 = 2;
/// Length of the prefix of the cluster UID in group names.
const PREFIX_LEN: usize = 8;

/// Returns the end of the names of groups that a Lease is named after: `#` and the first digits of the cluster UID.
#[must_use]
pub fn group_name_suffix(uid: Option<&str>) -> String {
    let digits = uid.and_then(|uid| uid.get(..PREFIX_LEN));
    digits.map_or_else(String::new, |digits| format!("#{digits}"))
}

/// Returns whether `text` may be a UID. Group names must not contain anything else.
fn is_uid(text: &str) -> bool {
    text.len() >= PREFIX_LEN
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Identity of the cluster, as one process knows it. Call `handle_timeout` at once. There is one request at a time.
#[derive(Debug, Clone)]
pub struct ClusterIdentity {
    node: NodeName,
    services_lease: ObjectKey,
    uid: Option<String>,
    /// `uid` is noted on the Lease. Otherwise the role does not allow that, and it follows the Service.
    is_noted: bool,
    step: Step,
    /// Groups for Services that other nodes are candidates for, and the same at the last comparison with the Service.
    heard: BTreeSet<GroupId>,
    compared: BTreeSet<GroupId>,
    attempts: u32,
    failures: u32,
    conflicts: u32,
    denials: Option<(Time, u32)>,
}

/// Pending request, or the time of the next one.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Step {
    WaitUntil(Time),
    ReadLease,
    ReadService(LeaseState),
    WriteNote(String),
}

/// The Lease before a write.
#[derive(Debug, Clone, PartialEq, Eq)]
enum LeaseState {
    /// There is none.
    Missing,
    Existing(ResourceVersion),
    /// The role does not allow to read it.
    Forbidden,
}

/// The relevant part of the Lease for Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseNote {
    /// Its resourceVersion.
    pub version: ResourceVersion,
    /// Text of [`types::annotations::CLUSTER`].
    pub uid: Option<String>,
    /// UID of the Lease itself.
    pub lease_uid: Option<String>,
    /// Text of [`types::annotations::LEASE_UID`]. A new Lease gets it with its first update, and so does one that a release up to
    /// 0.3.0 has stored.
    pub noted_on: Option<String>,
}

impl LeaseNote {
    fn is_copy(&self) -> bool {
        self.noted_on.is_some() && self.noted_on != self.lease_uid
    }
}

/// Input: answers to the requests, and what is heard on the segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The Lease was read; `None` if it does not exist.
    LeaseRead(Option<LeaseNote>),
    /// The UID of the Service was read; `None` if the Service does not exist at the moment.
    ServiceRead(Option<String>),
    /// The note was written.
    Noted,
    /// The note was refused because the Lease has changed, was created, or was deleted.
    Conflict,
    /// The role does not allow the request.
    Forbidden,
    /// No answer, or another error.
    Failed,
    /// Groups for Services that other nodes are candidates for, according to their hellos.
    CandidatesHeard(BTreeSet<GroupId>),
}

/// Requests, and their result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Read the Lease for Services.
    ReadLease,
    /// Read the UID of the Service `default/kubernetes`.
    ReadService,
    /// Note the UID on the Lease for Services, without any other change.
    WriteNote {
        /// The UID.
        uid: String,
        /// The resourceVersion this was decided on; `None`: create the Lease, without a holder.
        version: Option<ResourceVersion>,
    },
    /// The cluster is identified, or differently than before.
    Identified {
        /// Its UID.
        uid: String,
        /// The UID is noted on the Lease. Otherwise the role does not allow that, and it follows the Service.
        is_noted: bool,
    },
    /// The role allows to read neither the Lease nor the Service.
    Denied,
}

impl ClusterIdentity {
    /// Creates the state machine of `node`; `services_lease` is the Lease for Services.
    #[must_use]
    pub const fn new(node: NodeName, services_lease: ObjectKey) -> Self {
        Self {
            node,
            services_lease,
            uid: None,
            is_noted: false,
            step: Step::WaitUntil(Time::START),
            heard: BTreeSet::new(),
            compared: BTreeSet::new(),
            attempts: 0,
            failures: 0,
            conflicts: 0,
            denials: None,
        }
    }

    /// Returns the UID of the cluster, if known.
    #[must_use]
    pub fn uid(&self) -> Option<&str> {
        self.uid.as_deref()
    }

    /// Returns the group of all Services in a cluster with this UID, as hellos name it.
    fn candidate_group(&self, uid: &str) -> GroupId {
        let suffix = group_name_suffix(Some(uid));
        GroupId::from(&GroupName(format!("lease:{}{suffix}", self.services_lease)))
    }

    fn is_heard(&self, uid: &str) -> bool {
        self.heard.contains(&self.candidate_group(uid))
    }

    /// Returns whether nodes with another identity are heard that were not compared with the Service yet.
    fn has_unknown_candidates(&self) -> bool {
        let Some(ours) = self.uid.as_deref().map(|uid| self.candidate_group(uid)) else {
            return false;
        };
        self.heard != self.compared && self.heard.iter().any(|heard| *heard != ours)
    }

    /// Returns whether the note `uid` was edited: other nodes use what this one knows, and none uses that.
    fn is_unconfirmed_uid_change(&self, uid: &str) -> bool {
        let ours = self.uid.as_deref().filter(|ours| self.is_noted && *ours != uid);
        ours.is_some_and(|ours| self.is_heard(ours) && !self.is_heard(uid))
    }

    fn set_uid(&mut self, uid: String, is_noted: bool) -> Vec<Output> {
        self.is_noted = is_noted;
        (self.failures, self.denials) = (0, None);
        if self.uid.as_ref() == Some(&uid) {
            return Vec::new();
        }
        self.uid = Some(uid.clone());
        vec![Output::Identified { uid, is_noted }]
    }

    fn wait(&mut self, now: Time, delay: Duration) {
        self.attempts = self.attempts.wrapping_add(1);
        self.step = Step::WaitUntil(now + with_jitter(delay, &self.node.0, self.attempts));
    }

    /// Waits for the next regular read, or a little if another identity was heard meanwhile.
    fn wait_for_next_read(&mut self, now: Time) {
        self.wait(now, if self.has_unknown_candidates() { CHECK_DELAY } else { READ_INTERVAL });
    }

    fn retry(&mut self, now: Time) {
        let delay = RETRY.delay(self.failures);
        self.failures = self.failures.saturating_add(1);
        let is_urgent = self.uid.is_none() || self.has_unknown_candidates();
        self.wait(now, if is_urgent { delay } else { READ_INTERVAL });
    }

    fn write_note(&mut self, uid: String, lease: LeaseState) -> Output {
        let version = match lease {
            LeaseState::Existing(version) => Some(version),
            LeaseState::Missing | LeaseState::Forbidden => None,
        };
        self.step = Step::WriteNote(uid.clone());
        Output::WriteNote { uid, version }
    }

    fn on_lease(&mut self, now: Time, note: Option<LeaseNote>) -> Vec<Output> {
        let (lease, noted) = match note {
            Some(note) if note.is_copy() => (LeaseState::Existing(note.version), None),
            Some(note) => (LeaseState::Existing(note.version), note.uid),
            None => (LeaseState::Missing, None),
        };
        let mut outputs = Vec::new();
        let noted = noted.filter(|uid| is_uid(uid) && !self.is_unconfirmed_uid_change(uid));
        if let Some(uid) = noted {
            outputs = self.set_uid(uid, true);
            if !self.has_unknown_candidates() {
                self.wait_for_next_read(now);
                return outputs;
            }
        } else if let Some(uid) = self.uid.clone().filter(|_| self.is_noted) {
            return vec![self.write_note(uid, lease)];
        }
        self.step = Step::ReadService(lease);
        outputs.push(Output::ReadService);
        outputs
    }

    fn on_service(&mut self, now: Time, uid: String, lease: LeaseState) -> Vec<Output> {
        self.compared = self.heard.clone();
        if lease == LeaseState::Forbidden {
            let outputs = self.set_uid(uid, false);
            self.wait_for_next_read(now);
            return outputs;
        }
        if self.is_noted && (!self.is_heard(&uid) || self.uid.as_ref() == Some(&uid)) {
            self.wait_for_next_read(now);
            return Vec::new();
        }
        vec![self.write_note(uid, lease)]
    }

    fn on_conflict(&mut self, now: Time, uid: String) -> Vec<Output> {
        self.conflicts += 1;
        if self.conflicts <= MAX_CONFLICTS {
            // Somebody else has written: read it at once.
            return self.handle_timeout(now);
        }
        // Behind a slow API server, a holder renews the Lease between each read and the write after it. No other node gets
        // a note in either, so all use the Service until one does.
        self.conflicts = 0;
        let outputs = if self.uid.is_none() { self.set_uid(uid, true) } else { Vec::new() };
        self.compared.clear();
        self.retry(now);
        outputs
    }

    fn on_forbidden(&mut self, now: Time, step: Step) -> Vec<Output> {
        if self.is_noted {
            self.compared = self.heard.clone();
            self.wait_for_next_read(now);
            return Vec::new();
        }
        let (since, count) = self.denials.unwrap_or((now, 0));
        self.denials = Some((since, count.saturating_add(1)));
        let is_final = now.since(since) >= DENIED_AFTER.0 && count >= DENIED_AFTER.1;
        match step {
            // What the role denied before, it hardly allows now.
            Step::ReadLease if is_final || self.uid.is_some() => {
                self.step = Step::ReadService(LeaseState::Forbidden);
                vec![Output::ReadService]
            }
            Step::WriteNote(uid) if is_final || self.uid.is_some() => {
                let outputs = self.set_uid(uid, false);
                self.wait_for_next_read(now);
                outputs
            }
            Step::ReadService(_) if is_final => {
                self.wait_for_next_read(now);
                vec![Output::Denied]
            }
            _ => {
                self.retry(now);
                Vec::new()
            }
        }
    }

    fn on_answer(&mut self, now: Time, input: Input) -> Vec<Output> {
        let step = std::mem::replace(&mut self.step, Step::WaitUntil(now));
        match (input, step) {
            (Input::LeaseRead(note), Step::ReadLease) => self.on_lease(now, note),
            (Input::ServiceRead(Some(uid)), Step::ReadService(lease)) => {
                self.on_service(now, uid, lease)
            }
            (Input::Noted, Step::WriteNote(uid)) => {
                let outputs = self.set_uid(uid, true);
                self.wait_for_next_read(now);
                outputs
            }
            (Input::Conflict, Step::WriteNote(uid)) => self.on_conflict(now, uid),
            (Input::Forbidden, step) => self.on_forbidden(now, step),
            _ => {
                self.retry(now);
                Vec::new()
            }
        }
    }
}

impl StateMachine for ClusterIdentity {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        let Input::CandidatesHeard(heard) = input else { return self.on_answer(now, input) };
        self.heard = heard;
        if let Step::WaitUntil(at) = self.step
            && self.has_unknown_candidates()
        {
            // All nodes hear it at once.
            let spread = with_jitter(CHECK_DELAY * 5, &self.node.0, self.attempts);
            self.step = Step::WaitUntil(at.min(now + spread.saturating_sub(CHECK_DELAY * 5)));
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        match self.step {
            Step::WaitUntil(at) if at <= now => {
                self.step = Step::ReadLease;
                vec![Output::ReadLease]
            }
            _ => Vec::new(),
        }
    }

    fn next_timeout(&self) -> Option<Time> {
        match self.step {
            Step::WaitUntil(at) => Some(at),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
