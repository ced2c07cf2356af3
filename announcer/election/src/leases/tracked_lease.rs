//! A Lease that this node reads, and may write: its last known state, the pending request, and the next one.

use crate::leases::view::{NodeGroups, dedicated_lease};
use crate::leases::{LeaseAnnotations, LeaseSnapshot, Output};
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::recorded_owners::NEVER_EXPIRES;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::{AddressRequest, Vip, format_address_list, is_dns_subdomain};
use types::kubernetes::ObjectKey;
use types::leader_election::{HolderUpdate, LeaseRecord, LeaseSettings, with_jitter};
use types::state_machine::Time;

/// Shortest time between two writes of one Lease; changes in between are written together.
const MIN_WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two reads that only confirm what hellos tell.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// Time between two requests that the RBAC role denies, after the first ones: roles change rarely.
const DENIED_INTERVAL: Duration = Duration::from_secs(60);
/// Number of denied requests with the usual delay. An API server that has just started denies everything for some
/// seconds, until it has loaded the roles.
const FAST_DENIED_RETRIES: u32 = 16;

/// Kind of Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaseKind {
    /// Lease of a group that any node may own; read regularly.
    Group,
    /// Lease of this node; no other node writes it.
    Node,
    /// Lease that Services name for their group. It is never written, and read while a legacy kube-vip node or an earlier
    /// release, which elect by it, may hold it.
    Named,
}

/// Wanted state of a Lease.
#[derive(Debug, Clone, Copy)]
pub(super) enum Goal<'a> {
    /// Held by this node, with this content.
    Hold(&'a LeaseContent),
    /// Held by another node. If this node still holds it at the next read, it is released.
    ReleaseOnRead,
    /// Not known yet: only read it.
    Observe,
    /// Released at once if this node holds it, and not read otherwise.
    ReleaseNow,
}

/// What a request writes into a Lease, if it is a write.
pub(super) struct WantedRecord<'a> {
    pub(super) goal: Goal<'a>,
    pub(super) duration: Duration,
}

/// Next request for a Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LeaseRequestKind {
    Read,
    /// Read although the owner is heard.
    Check,
    /// Write a change.
    WriteChange,
    /// Write the same state again, before the Lease expires.
    Renew,
    Release,
}

/// Difference between two observations of a Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LeaseChange {
    Unchanged,
    /// Renewed without another change.
    Renewed,
    /// Changed.
    Changed,
}

/// State of the local copy of a Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freshness {
    /// Never read.
    Never,
    /// Written by another client since: it has to be read before the next write.
    Outdated,
    Fresh,
}

/// Part of the wanted content that the last write contained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WrittenContent {
    Incomplete,
    Complete,
    /// All of it, but the answer lacked some: another component, such as an admission webhook, removes it.
    Stripped,
}

/// A Lease, its pending request and its timers.
#[derive(Debug, Clone)]
pub(super) struct TrackedLease {
    kind: LeaseKind,
    pub(super) observed: Option<ObservedLease>,
    freshness: Freshness,
    /// Time at which the last change was observed.
    changed_at: Time,
    /// Time at which the last answered read was sent.
    read_at: Time,
    /// Time at which our last accepted write was sent.
    renewed_at: Option<Time>,
    /// Time at which the pending request was sent.
    request_sent_at: Option<Time>,
    /// Time at which the next read was scheduled, and its time unless the owner is heard.
    scheduled_at: Time,
    next_read_at: Time,
    /// Earliest time of the next renewal.
    next_renewal_at: Time,
    /// Earliest time of the next write of a change.
    next_write_at: Time,
    written_content: WrittenContent,
    attempts: u32,
    /// Consecutive requests that the RBAC role denied.
    denials: u32,
    had_conflict: bool,
    given_up: bool,
    /// Another node is heard that claims the group.
    is_owner_heard: bool,
}

impl TrackedLease {
    pub(super) const fn new(kind: LeaseKind) -> Self {
        Self {
            kind,
            observed: None,
            freshness: Freshness::Never,
            changed_at: Time::START,
            read_at: Time::START,
            renewed_at: None,
            request_sent_at: None,
            scheduled_at: Time::START,
            next_read_at: Time::START,
            next_renewal_at: Time::START,
            next_write_at: Time::START,
            written_content: WrittenContent::Incomplete,
            attempts: 0,
            denials: 0,
            had_conflict: false,
            given_up: false,
            is_owner_heard: false,
        }
    }

    fn holder_kind(&self, us: &str) -> HolderKind<'_> {
        self.observed.as_ref().map_or(HolderKind::Unheld, |observed| observed.holder_kind(us))
    }

    pub(super) fn is_held_by(&self, us: &str) -> bool {
        self.holder_kind(us) == HolderKind::ThisNode
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.kind == LeaseKind::Named
    }

    /// Returns whether another node may be using it for an election. Kubernetes' own programs add a random suffix to the name
    /// of their host, after an underscore.
    pub(super) fn may_be_held_by_other_node(&self, settings: &LeaseSettings) -> bool {
        let (HolderKind::HelloNode(holder) | HolderKind::LegacyKubeVip(holder)) =
            self.holder_kind(&settings.identity)
        else {
            return false;
        };
        is_dns_subdomain(&holder.to_lowercase()) && self.read_at < self.expiry(settings)
    }

    /// Reads a Lease again that is not read regularly.
    pub(super) fn mark_read_only_outdated(&mut self) {
        if self.is_read_only() && self.was_read() {
            self.freshness = Freshness::Outdated;
        }
    }

    /// Returns whether it was ever read.
    pub(super) fn was_read(&self) -> bool {
        self.freshness != Freshness::Never
    }

    /// Returns whether a read was at least tried: the RBAC role may forbid it.
    pub(super) fn was_tried(&self) -> bool {
        self.attempts > 0
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.request_sent_at.is_some()
    }

    /// Returns the next request and its time; `None` while a request is pending.
    pub(super) fn next_request(
        &self,
        settings: &LeaseSettings,
        goal: Goal<'_>,
    ) -> Option<(Time, LeaseRequestKind)> {
        if self.is_busy() {
            return None;
        }
        if self.is_read_only() {
            let may_change =
                self.freshness != Freshness::Fresh || self.may_be_held_by_other_node(settings);
            return (may_change && !matches!(goal, Goal::ReleaseNow))
                .then_some((self.next_read_at, LeaseRequestKind::Read));
        }
        let holder_kind = self.holder_kind(&settings.identity);
        if let Goal::ReleaseNow = goal {
            return match holder_kind {
                HolderKind::ThisNode if !self.given_up && self.freshness != Freshness::Fresh => {
                    Some((Time::START, LeaseRequestKind::Read))
                }
                HolderKind::ThisNode if !self.given_up => {
                    Some((Time::START, LeaseRequestKind::Release))
                }
                _ => None,
            };
        }
        if self.freshness != Freshness::Fresh {
            return Some((self.next_read_at, LeaseRequestKind::Read));
        }
        match (goal, holder_kind) {
            // Content that was removed is written again with each renewal only.
            (Goal::Hold(content), HolderKind::ThisNode)
                if self.written_content != WrittenContent::Stripped
                    && self.needs_write(content) =>
            {
                Some((self.next_write_at, LeaseRequestKind::WriteChange))
            }
            (Goal::Hold(content), HolderKind::ThisNode) => {
                let loss_written_at = self
                    .renewed_at
                    .filter(|_| {
                        self.observed
                            .as_ref()
                            .is_some_and(|observed| content.has_lost_group(observed))
                    })
                    .map(|sent| sent + settings.retry_period);
                let at = loss_written_at.into_iter().chain([self.next_renewal_at]).min()?;
                Some((at, LeaseRequestKind::Renew))
            }
            (Goal::Hold(_), HolderKind::Unheld) => {
                Some((self.next_write_at, LeaseRequestKind::WriteChange))
            }
            (Goal::Hold(_), _) if self.kind == LeaseKind::Node => {
                Some((self.next_write_at, LeaseRequestKind::WriteChange))
            }
            (Goal::Hold(content), HolderKind::HelloNode(_)) if self.has_outdated_epoch(content) => {
                Some((self.next_write_at, LeaseRequestKind::WriteChange))
            }
            (Goal::Hold(_), HolderKind::HelloNode(_) | HolderKind::LegacyKubeVip(_)) => {
                let expiry = self.expiry(settings);
                let takeover = (expiry.max(self.next_write_at), LeaseRequestKind::WriteChange);
                Some(if self.next_read_at < expiry {
                    (self.next_read_at, LeaseRequestKind::Read)
                } else {
                    takeover
                })
            }
            (Goal::ReleaseOnRead, HolderKind::ThisNode) => {
                Some((self.next_read_at, LeaseRequestKind::Release))
            }
            (_, HolderKind::HelloNode(_)) if self.is_owner_heard => {
                let delay = with_jitter(CHECK_INTERVAL, &settings.identity, self.attempts);
                (self.kind == LeaseKind::Group)
                    .then_some((self.scheduled_at + delay, LeaseRequestKind::Check))
            }
            _ => (self.kind == LeaseKind::Group)
                .then_some((self.next_read_at, LeaseRequestKind::Read)),
        }
    }

    /// Sets whether another node is heard that claims the group. Until it falls silent, its hellos prove as much as
    /// renewals of the Lease.
    pub(super) fn set_owner_heard(
        &mut self,
        now: Time,
        is_heard: bool,
        settings: &LeaseSettings,
    ) -> LeaseChange {
        let has_changed = std::mem::replace(&mut self.is_owner_heard, is_heard) != is_heard;
        if !has_changed || !matches!(self.holder_kind(&settings.identity), HolderKind::HelloNode(_))
        {
            return LeaseChange::Unchanged;
        }
        if !is_heard {
            self.changed_at = now;
            self.schedule_read(now, settings);
        }
        LeaseChange::Changed
    }

    /// Renews the Lease at `at` or earlier.
    pub(super) fn hasten_renewal(&mut self, at: Time) {
        self.next_renewal_at = self.next_renewal_at.min(at);
    }

    fn has_outdated_epoch(&self, content: &LeaseContent) -> bool {
        self.observed.as_ref().is_none_or(|observed| content.has_newer_epoch(observed))
    }

    /// Returns whether the holder has something to write.
    fn needs_write(&self, content: &LeaseContent) -> bool {
        let is_corrected =
            self.observed.as_ref().is_some_and(|observed| content.address_differs(observed));
        is_corrected || self.has_outdated_epoch(content)
    }

    /// Marks the wanted content as changed.
    pub(super) const fn mark_changed(&mut self) {
        self.written_content = WrittenContent::Incomplete;
    }

    fn expiry(&self, settings: &LeaseSettings) -> Time {
        let expiry = |observed: &ObservedLease| observed.expiry(self.changed_at, settings.duration);
        self.observed.as_ref().map_or(self.changed_at, expiry)
    }

    /// Returns the time at which the ownership expires for those who rely on the Lease.
    pub(super) fn expires_at(&self, settings: &LeaseSettings) -> Time {
        let expiry = self.expiry(settings);
        match self.holder_kind(&settings.identity) {
            // Other nodes start counting after our write was sent; ours has to end a little earlier than theirs.
            HolderKind::ThisNode => self.renewed_at.map_or(self.changed_at, |sent| {
                let written = self
                    .observed
                    .as_ref()
                    .map_or(settings.duration, |observed| observed.record.duration);
                let shortened = written.saturating_sub(settings.retry_period);
                sent + shortened.max(settings.renew_deadline)
            }),
            HolderKind::HelloNode(_) if self.is_owner_heard => NEVER_EXPIRES,
            // It may have been renewed since; only a later read can tell.
            HolderKind::LegacyKubeVip(_) if self.read_at < expiry => NEVER_EXPIRES,
            _ => expiry,
        }
    }

    /// Starts a request and returns it.
    pub(super) fn start_request(
        &mut self,
        now: Time,
        lease: ObjectKey,
        settings: &LeaseSettings,
        request_kind: LeaseRequestKind,
        wanted: WantedRecord<'_>,
    ) -> Output {
        let WantedRecord { goal, duration } = wanted;
        self.request_sent_at = Some(now);
        if matches!(request_kind, LeaseRequestKind::Read | LeaseRequestKind::Check) {
            return Output::Read(lease);
        }
        self.next_write_at = now + MIN_WRITE_INTERVAL;
        self.written_content = WrittenContent::Complete;
        let annotations = match goal {
            Goal::Hold(content) => content.annotations(self.observed.as_ref()),
            _ if self.kind == LeaseKind::Node => LeaseAnnotations::Owned(String::new()),
            _ => LeaseAnnotations::Epoch(
                self.observed.as_ref().and_then(|observed| observed.epoch).unwrap_or_default(),
            ),
        };
        let Some(observed) = &self.observed else {
            return Output::Create { lease, duration, annotations };
        };
        let (version, transitions) = (observed.record.version.clone(), observed.record.transitions);
        let (holder, transitions) = match (request_kind, observed.holder_kind(&settings.identity)) {
            (LeaseRequestKind::Release, _) => (HolderUpdate::Released, transitions),
            (_, HolderKind::ThisNode) => (HolderUpdate::Renewed, transitions),
            _ => (HolderUpdate::Acquired, transitions.saturating_add(1)),
        };
        Output::Replace { lease, version, holder, duration, transitions, annotations }
    }

    /// Handles the answer to a read; `None` if the Lease does not exist.
    pub(super) fn on_read(
        &mut self,
        now: Time,
        observed: Option<ObservedLease>,
        settings: &LeaseSettings,
    ) -> LeaseChange {
        let sent = self.request_sent_at.take().unwrap_or(now);
        let is_legacy =
            matches!(self.holder_kind(&settings.identity), HolderKind::LegacyKubeVip(_));
        let was_waiting =
            (is_legacy || self.is_read_only()) && self.read_at < self.expiry(settings);
        let change = match observed {
            Some(observed) => self.observe(now, observed),
            None if self.was_read() && self.observed.is_none() => LeaseChange::Unchanged,
            None => {
                self.observed = None;
                LeaseChange::Changed
            }
        };
        (self.freshness, self.read_at, self.denials) = (Freshness::Fresh, sent, 0);
        self.next_renewal_at = now;
        self.schedule_read(now, settings);
        let has_expired = was_waiting && self.read_at >= self.expiry(settings);
        if has_expired { LeaseChange::Changed } else { change }
    }

    /// Handles the answer to a write that contained `content`; the next renewal is due after `renewal_interval`.
    pub(super) fn on_written(
        &mut self,
        now: Time,
        observed: ObservedLease,
        settings: &LeaseSettings,
        content: Option<&LeaseContent>,
        renewal_interval: Duration,
    ) -> LeaseChange {
        let sent = self.request_sent_at.take().unwrap_or(now);
        let change = self.observe(now, observed);
        self.renewed_at =
            (self.holder_kind(&settings.identity) == HolderKind::ThisNode).then_some(sent);
        (self.freshness, self.had_conflict, self.denials) = (Freshness::Fresh, false, 0);
        if self.written_content == WrittenContent::Complete
            && content.is_some_and(|content| self.needs_write(content))
        {
            self.written_content = WrittenContent::Stripped;
        }
        self.next_renewal_at = sent + renewal_interval;
        self.schedule_read(now, settings);
        change
    }

    /// Handles a write conflict: reads the Lease again, at once the first time, then after a delay.
    pub(super) fn on_conflict(&mut self, now: Time, settings: &LeaseSettings) {
        self.request_sent_at = None;
        self.freshness = Freshness::Outdated;
        self.schedule_read(now, settings);
        if !std::mem::replace(&mut self.had_conflict, true) {
            self.next_read_at = now;
        }
    }

    /// Handles a request without an answer: repeated a retry period after it was sent, which has often passed already.
    pub(super) fn on_failure(&mut self, now: Time, settings: &LeaseSettings) {
        let sent = self.request_sent_at.take().unwrap_or(now);
        let next_try_at = now.max(sent + settings.retry_period);
        (self.next_renewal_at, self.next_write_at) = (next_try_at, next_try_at);
        self.schedule_read(now, settings);
    }

    /// Handles a request that the RBAC role denied.
    pub(super) fn on_denied(&mut self, now: Time, settings: &LeaseSettings) {
        self.denials = self.denials.saturating_add(1);
        self.on_failure(now, settings);
        if self.denials >= FAST_DENIED_RETRIES {
            let next_try_at = now + with_jitter(DENIED_INTERVAL, &settings.identity, self.attempts);
            (self.next_renewal_at, self.next_write_at) = (next_try_at, next_try_at);
            self.next_read_at = next_try_at;
        }
    }

    /// Stops all requests because the process is about to end.
    pub(super) const fn give_up(&mut self) {
        self.given_up = true;
    }

    fn observe(&mut self, now: Time, observed: ObservedLease) -> LeaseChange {
        let change = match &self.observed {
            Some(known) if known.record.version == observed.record.version => {
                LeaseChange::Unchanged
            }
            Some(known) if known.differs_only_in_version(&observed) => LeaseChange::Renewed,
            _ => LeaseChange::Changed,
        };
        if change != LeaseChange::Unchanged {
            self.changed_at = now;
        }
        self.observed = Some(observed);
        change
    }

    /// Schedules the next read: after the retry period, but as soon as a Lease expires that this node waits for.
    fn schedule_read(&mut self, now: Time, settings: &LeaseSettings) {
        self.attempts = self.attempts.wrapping_add(1);
        self.scheduled_at = now;
        let retry_at = now + with_jitter(settings.retry_period, &settings.identity, self.attempts);
        let expiry = self.expiry(settings);
        self.next_read_at = if expiry > now { expiry.min(retry_at) } else { retry_at };
    }
}

/// Parsed content of a Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ObservedLease {
    pub(super) record: LeaseRecord,
    sends_hellos: bool,
    pub(super) epoch: Option<Epoch>,
    pub(super) owned: Option<OwnedGroupList>,
    address: Option<String>,
}

/// Holder of a Lease, seen from this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HolderKind<'a> {
    Unheld,
    ThisNode,
    /// Another node that sends hellos.
    HelloNode(&'a str),
    /// A legacy kube-vip node, which knows Leases only.
    LegacyKubeVip(&'a str),
}

impl From<LeaseSnapshot> for ObservedLease {
    fn from(snapshot: LeaseSnapshot) -> Self {
        Self {
            record: snapshot.record,
            sends_hellos: snapshot.sends_hellos,
            epoch: snapshot.epoch.and_then(|text| text.parse().ok()).map(Epoch),
            owned: snapshot.owned.map(OwnedGroupList::parse),
            address: snapshot.address,
        }
    }
}

impl ObservedLease {
    /// Returns the holder. A Lease with our name was written by this process or a previous one: there is one on each
    /// node.
    pub(super) fn holder_kind(&self, us: &str) -> HolderKind<'_> {
        match self.record.holder.as_deref() {
            None => HolderKind::Unheld,
            Some(holder) if holder == us => HolderKind::ThisNode,
            Some(holder) if self.sends_hellos => HolderKind::HelloNode(holder),
            Some(holder) => HolderKind::LegacyKubeVip(holder),
        }
    }

    /// Returns the expiry of a Lease that was last seen to change at `changed_at`; `default_duration` is the duration
    /// for a holder that wrote none. A Lease without holder has expired.
    pub(super) fn expiry(&self, changed_at: Time, default_duration: Duration) -> Time {
        let duration = self.record.duration;
        match self.record.holder {
            None => changed_at,
            Some(_) if duration.is_zero() => changed_at + default_duration,
            Some(_) => changed_at + duration,
        }
    }

    /// Returns whether `other` is equal except for its resourceVersion.
    pub(super) fn differs_only_in_version(&self, other: &Self) -> bool {
        let with_same_version = Self {
            record: LeaseRecord { version: other.record.version.clone(), ..self.record.clone() },
            ..self.clone()
        };
        with_same_version == *other
    }
}

/// Wanted content of a Lease that this node holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LeaseContent {
    /// Epoch of one group.
    Epoch(Epoch),
    /// Epoch and addresses of the control plane's group.
    ControlPlane(Epoch, String),
    /// All groups without a Lease of their own.
    Owned(BTreeMap<GroupName, Epoch>, OwnedGroupList),
}

impl LeaseContent {
    /// Returns whether it has a higher epoch than `observed`, or a group that `observed` lacks.
    fn has_newer_epoch(&self, observed: &ObservedLease) -> bool {
        match (self, &observed.owned) {
            (Self::Epoch(epoch) | Self::ControlPlane(epoch, _), _) => {
                observed.epoch.is_none_or(|recorded| recorded < *epoch)
            }
            (Self::Owned(_, group_list), Some(recorded)) => group_list.has_newer_epoch(recorded),
            (Self::Owned(..), None) => true,
        }
    }

    /// Returns whether it differs from `observed` without a higher epoch: only the holder of the Lease may write that.
    fn address_differs(&self, observed: &ObservedLease) -> bool {
        matches!(self, Self::ControlPlane(_, addresses) if observed.address.as_ref() != Some(addresses))
    }

    /// Returns whether `observed` lists a group that this node has lost since.
    fn has_lost_group(&self, observed: &ObservedLease) -> bool {
        match (self, &observed.owned) {
            (Self::Owned(_, group_list), Some(recorded)) => {
                group_list.text != recorded.text
                    && recorded.iter().any(|(group_id, _)| group_list.epoch(group_id).is_none())
            }
            _ => false,
        }
    }

    /// Returns the annotations for a Lease with the current content `observed`; epochs never decrease.
    fn annotations(&self, observed: Option<&ObservedLease>) -> LeaseAnnotations {
        let recorded = observed.and_then(|observed| observed.epoch).unwrap_or_default();
        match self {
            Self::Epoch(epoch) => LeaseAnnotations::Epoch(recorded.max(*epoch)),
            Self::ControlPlane(epoch, addresses) => LeaseAnnotations::ControlPlane {
                epoch: recorded.max(*epoch),
                address: addresses.clone(),
            },
            Self::Owned(groups, group_list) => LeaseAnnotations::Owned(
                match observed.and_then(|observed| observed.owned.as_ref()) {
                    None => group_list.text().to_owned(),
                    Some(before) => OwnedGroupList::from_groups(name_epoch_pairs(groups), before)
                        .text()
                        .to_owned(),
                },
            ),
        }
    }
}

/// Returns the wanted content of every Lease that this node has to hold; `own_lease` is the Lease of this node.
pub(super) fn lease_contents(
    groups: &NodeGroups,
    services_lease: &ObjectKey,
    own_lease: &ObjectKey,
) -> BTreeMap<ObjectKey, LeaseContent> {
    let mut contents = BTreeMap::new();
    let mut groups_without_lease = BTreeMap::new();
    for (name, epoch) in &groups.owned {
        let control_plane = groups.control_plane.get(name);
        match (dedicated_lease(name, services_lease), control_plane) {
            (Some(lease), None) => drop(contents.insert(lease, LeaseContent::Epoch(*epoch))),
            (Some(lease), Some(vips)) => {
                drop(contents.insert(lease, LeaseContent::ControlPlane(*epoch, format_vips(vips))));
            }
            (None, _) => drop(groups_without_lease.insert(name.clone(), *epoch)),
        }
    }
    if !groups_without_lease.is_empty() {
        let group_list = OwnedGroupList::from_groups(
            name_epoch_pairs(&groups_without_lease),
            &OwnedGroupList::default(),
        );
        contents.insert(own_lease.clone(), LeaseContent::Owned(groups_without_lease, group_list));
    }
    contents
}

/// Formats addresses for [`types::annotations::CONTROL_PLANE_ADDRESS`].
fn format_vips(vips: &BTreeSet<Vip>) -> String {
    format_address_list(&vips.iter().copied().map(AddressRequest::Vip).collect::<Vec<_>>())
}

fn name_epoch_pairs(
    groups: &BTreeMap<GroupName, Epoch>,
) -> impl Iterator<Item = (&GroupName, Epoch)> {
    groups.iter().map(|(name, epoch)| (name, *epoch))
}

/// Longest text in octets. All annotations of an object together are limited to 256 KiB; groups that do not fit are not
/// recorded.
const MAX_ANNOTATION_LEN: usize = 200 * 1024;

/// Owned groups with their epochs, and as the text in the Lease of their node: `vip:198.51.100.8=3 vip:2001:db8::8=1`.
/// Two lists are equal if their texts are.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct OwnedGroupList {
    text: String,
    epochs: BTreeMap<GroupId, Epoch>,
}

impl OwnedGroupList {
    /// Lists `groups` in their order, up to the longest text. No epoch is lower than the one in `previous`.
    fn from_groups<'a>(
        groups: impl IntoIterator<Item = (&'a GroupName, Epoch)>,
        previous: &Self,
    ) -> Self {
        let mut group_list = Self::default();
        for (name, epoch) in groups {
            let id = GroupId::from(name);
            let epoch = previous.epoch(id).map_or(epoch, |previous| previous.max(epoch));
            let entry = format!("{name}={epoch}");
            // A name with a space could not be parsed again.
            if name.0.contains(char::is_whitespace)
                || group_list.text.len() + entry.len() >= MAX_ANNOTATION_LEN
            {
                continue;
            }
            if !group_list.text.is_empty() {
                group_list.text.push(' ');
            }
            group_list.text.push_str(&entry);
            group_list.epochs.insert(id, epoch);
        }
        group_list
    }

    /// Parses a list; invalid entries are skipped.
    fn parse(text: String) -> Self {
        let entries = text.split_whitespace().filter_map(|entry| {
            let (name, epoch) = entry.rsplit_once('=')?;
            let name = GroupName(name.to_owned());
            Some((GroupId::from(&name), Epoch(epoch.parse().ok()?)))
        });
        let epochs = entries.collect();
        Self { text, epochs }
    }

    fn text(&self) -> &str {
        &self.text
    }

    fn epoch(&self, group_id: GroupId) -> Option<Epoch> {
        self.epochs.get(&group_id).copied()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (GroupId, Epoch)> {
        self.epochs.iter().map(|(group_id, epoch)| (*group_id, *epoch))
    }

    /// Returns whether it has a group that `other` lacks, or has with a lower epoch.
    fn has_newer_epoch(&self, other: &Self) -> bool {
        self.text != other.text
            && self
                .iter()
                .any(|(group_id, epoch)| other.epoch(group_id).is_none_or(|known| known < epoch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn group_list(groups: &[(&str, u64)]) -> OwnedGroupList {
        let groups: Vec<_> =
            groups.iter().map(|(name, epoch)| (GroupName((*name).to_owned()), *epoch)).collect();
        OwnedGroupList::from_groups(
            groups.iter().map(|(name, epoch)| (name, Epoch(*epoch))),
            &OwnedGroupList::default(),
        )
    }

    #[test]
    fn group_list_text_is_readable() {
        let owned = group_list(&[("vip:198.51.100.8", 3), ("lease:kube-system/a@eth1", 1)]);
        assert_eq!(owned.text(), "vip:198.51.100.8=3 lease:kube-system/a@eth1=1");
    }

    #[test]
    fn group_list_fits_ten_thousand_and_is_capped() {
        let names: Vec<_> =
            (0..20_000).map(|n| GroupName(format!("vip:10.1.{}.{}", n / 256, n % 256))).collect();
        let all = OwnedGroupList::from_groups(
            names.iter().map(|name| (name, Epoch(1))),
            &OwnedGroupList::default(),
        );
        assert!(all.text().len() <= MAX_ANNOTATION_LEN);
        assert!(all.iter().count() >= 10_000, "{}", all.iter().count());
    }

    #[test]
    fn listed_epoch_never_decreases() {
        let previous = group_list(&[("a", 5), ("b", 2)]);
        let groups = [(GroupName("a".to_owned()), Epoch(4)), (GroupName("b".to_owned()), Epoch(3))];
        let now = OwnedGroupList::from_groups(
            groups.iter().map(|(name, epoch)| (name, *epoch)),
            &previous,
        );
        assert_eq!(now.text(), "a=5 b=3");
    }

    #[test]
    fn list_is_newer_only_with_new_group_or_higher_epoch() {
        let previous = group_list(&[("a", 5), ("b", 2)]);
        assert!(group_list(&[("a", 6)]).has_newer_epoch(&previous));
        assert!(group_list(&[("c", 1)]).has_newer_epoch(&previous));
        assert!(!group_list(&[("a", 5)]).has_newer_epoch(&previous));
        assert!(!group_list(&[("b", 1), ("a", 5)]).has_newer_epoch(&previous));
    }

    proptest! {
        #[test]
        fn group_list_round_trips(groups in prop::collection::btree_map("[a-z:@/.=0-9]{1,20}", any::<u64>(), 0..20)) {
            let groups: Vec<_> = groups.into_iter().map(|(name, epoch)| (GroupName(name), Epoch(epoch))).collect();
            let written = OwnedGroupList::from_groups(groups.iter().map(|(name, epoch)| (name, *epoch)), &OwnedGroupList::default());
            prop_assert_eq!(OwnedGroupList::parse(written.text().to_owned()), written);
        }

        #[test]
        fn group_list_parses_any_text(text in ".{0,200}") {
            OwnedGroupList::parse(text);
        }
    }
}
