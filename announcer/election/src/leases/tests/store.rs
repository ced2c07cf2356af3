//! A simulated API server for Leases, and a Lease sync that talks to it without delay.

use crate::leases::view::NodeGroups;
use crate::leases::{Input, LeaseAnnotations, LeaseSnapshot, LeaseSync, Output};
use crate::model::config::ElectionConfig;
use crate::model::hello::{Epoch, GroupName};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{ObjectKey, ResourceVersion};
use types::leader_election::{HolderUpdate, LeaseRecord, LeaseSettings};
use types::state_machine::{StateMachine, Time};

pub(super) const DEFAULT_GROUP: &str = "lease:kube-system/plndr-svcs-lock";

pub(super) fn at(millis: u64) -> Time {
    Time::at(Duration::from_millis(millis))
}

pub(super) fn default_lease() -> ObjectKey {
    ObjectKey::new("kube-system", "plndr-svcs-lock")
}

pub(super) fn node_lease(node: &str) -> ObjectKey {
    ObjectKey::new("kube-system", format!("plndr-svcs-lock-{node}"))
}

pub(super) fn lease_sync(node: &str) -> LeaseSync {
    LeaseSync::new(election_config(node))
}

pub(super) fn election_config(node: &str) -> ElectionConfig {
    let settings = LeaseSettings {
        identity: node.to_owned(),
        duration: Duration::from_secs(5),
        renew_deadline: Duration::from_secs(3),
        retry_period: Duration::from_secs(1),
    };
    ElectionConfig { lease: default_lease(), shared_legacy_lease: None, settings }
}

/// Returns the groups of a node that may own `known` and owns `owned` with these epochs.
pub(super) fn node_groups(known: &[&str], owned: &[(&str, u64)]) -> NodeGroups {
    let name = |text: &str| GroupName(text.to_owned());
    NodeGroups {
        candidates: known.iter().map(|text| (name(text), Default::default())).collect(),
        control_plane: BTreeMap::new(),
        routed: false,
        owned: owned.iter().map(|(text, epoch)| (name(text), Epoch(*epoch))).collect(),
        settled: true,
    }
}

pub(super) fn lease_held_by(holder: &str, seconds: u64) -> LeaseSnapshot {
    LeaseSnapshot {
        record: LeaseRecord {
            holder: Some(holder.to_owned()).filter(|holder| !holder.is_empty()),
            duration: Duration::from_secs(seconds),
            version: ResourceVersion::default(),
            transitions: 0,
        },
        epoch: None,
        owned: None,
        address: None,
        sends_hellos: false,
    }
}

/// An accepted write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) at: Time,
    pub(super) lease: ObjectKey,
    holder: Option<String>,
    pub(super) annotations: LeaseAnnotations,
}

/// Annotations that a simulated admission webhook removes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RemovedAnnotations {
    pub(super) epoch: bool,
    pub(super) address: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedLeases {
    pub(super) leases: BTreeMap<ObjectKey, LeaseSnapshot>,
    pub(super) writes: Vec<Write>,
    pub(super) reads: usize,
    pub(super) removed_annotations: RemovedAnnotations,
    versions: u64,
}

impl SimulatedLeases {
    /// Writes a Lease as another client.
    pub(super) fn write_as_other(&mut self, key: ObjectKey, mut snapshot: LeaseSnapshot) {
        self.versions += 1;
        snapshot.record.version = ResourceVersion(self.versions.to_string());
        self.leases.insert(key, snapshot);
    }

    /// Executes a request of `node`.
    pub(super) fn execute(&mut self, now: Time, node: &str, output: Output) -> Input {
        let (lease, version, holder, duration, transitions, annotations) = match output {
            Output::Read(lease) => {
                self.reads += 1;
                let snapshot = self.leases.get(&lease).cloned();
                return Input::Read(lease, snapshot);
            }
            Output::Create { lease, duration, annotations } => {
                (lease, None, HolderUpdate::Acquired, duration, 0, annotations)
            }
            Output::Replace { lease, version, holder, duration, transitions, annotations } => {
                (lease, Some(version), holder, duration, transitions, annotations)
            }
        };
        let existing = self.leases.get(&lease).cloned();
        if existing.as_ref().map(|snapshot| &snapshot.record.version) != version.as_ref() {
            return match existing {
                None => Input::Read(lease, None),
                Some(_) => Input::Conflict(lease),
            };
        }
        let mut snapshot = existing.unwrap_or_else(|| lease_held_by("", 0));
        let released = holder == HolderUpdate::Released;
        snapshot.record.holder = (!released).then(|| node.to_owned());
        snapshot.record.duration = if released { Duration::from_secs(1) } else { duration };
        snapshot.record.transitions = transitions;
        snapshot.sends_hellos = true;
        match &annotations {
            LeaseAnnotations::Epoch(epoch) => snapshot.epoch = Some(epoch.to_string()),
            LeaseAnnotations::ControlPlane { epoch, address } => {
                snapshot.epoch = Some(epoch.to_string());
                snapshot.address = Some(address.clone());
            }
            LeaseAnnotations::Owned(text) => snapshot.owned = Some(text.clone()),
        }
        snapshot.epoch = snapshot.epoch.filter(|_| !self.removed_annotations.epoch);
        snapshot.address = snapshot.address.filter(|_| !self.removed_annotations.address);
        let holder = snapshot.record.holder.clone();
        self.writes.push(Write { at: now, lease: lease.clone(), holder, annotations });
        self.write_as_other(lease.clone(), snapshot);
        Input::Written(lease.clone(), self.leases[&lease].clone())
    }
}

/// A Lease sync, and the API server it talks to.
pub(super) struct LeaseSimulation {
    pub(super) store: SimulatedLeases,
    node: &'static str,
    pub(super) sync: LeaseSync,
    now: Time,
    /// The API server does not answer.
    pub(super) is_unreachable: bool,
    /// A Lease that the RBAC role does not allow.
    pub(super) forbidden: Option<ObjectKey>,
    /// Number of denied requests.
    pub(super) denials: usize,
}

impl LeaseSimulation {
    /// Creates the Lease sync of `node` with this store.
    pub(super) fn new(node: &'static str, store: SimulatedLeases) -> Self {
        let sync = lease_sync(node);
        Self {
            store,
            node,
            sync,
            now: Time::START,
            is_unreachable: false,
            forbidden: None,
            denials: 0,
        }
    }

    pub(super) fn with_groups(mut self, node_groups: NodeGroups) -> Self {
        self.set_groups(node_groups);
        self
    }

    pub(super) fn set_groups(&mut self, node_groups: NodeGroups) {
        self.handle_input(Input::NodeGroups(Arc::new(node_groups)));
    }

    /// Handles an input and all requests that follow from it.
    pub(super) fn handle_input(&mut self, input: Input) {
        let outputs = self.sync.handle_input(self.now, input);
        self.execute_all(outputs);
    }

    fn execute_all(&mut self, outputs: Vec<Output>) {
        let mut outputs: std::collections::VecDeque<_> = outputs.into();
        let mut steps = 0;
        while let Some(output) = outputs.pop_front() {
            steps += 1;
            assert!(steps < 100, "it goes round in circles: {output:?}");
            let forbidden = self.forbidden.as_ref() == Some(lease_of(&output));
            let input = if forbidden {
                self.denials += 1;
                Input::Denied(lease_of(&output).clone())
            } else if self.is_unreachable {
                Input::Failed(lease_of(&output).clone())
            } else {
                self.store.execute(self.now, self.node, output)
            };
            outputs.extend(self.sync.handle_input(self.now, input));
        }
    }

    /// Advances the time to `until`, and calls `handle_timeout` at every timeout.
    pub(super) fn run(&mut self, until: Time) {
        while let Some(next) = self.sync.next_timeout().filter(|next| *next <= until) {
            assert!(next > self.now || self.sync.next_timeout() != Some(self.now), "it spins");
            self.now = self.now.max(next);
            let outputs = self.sync.handle_timeout(self.now);
            self.execute_all(outputs);
            assert!(
                self.sync.next_timeout().is_none_or(|due| due > self.now),
                "woken, it has nothing more to do now"
            );
        }
        self.now = until;
    }

    /// Returns the writes since `from`.
    pub(super) fn writes(&self, from: Time) -> Vec<&Write> {
        self.store.writes.iter().filter(|write| write.at >= from).collect()
    }
}

pub(super) fn lease_of(output: &Output) -> &ObjectKey {
    match output {
        Output::Read(lease) | Output::Create { lease, .. } | Output::Replace { lease, .. } => lease,
    }
}
