//! What was read from a cluster, reduced to what the rules need. Whatever could not be read is
//! `None` or missing, and has a note.

pub(crate) mod answers;
pub(crate) mod service;

use crate::facts::answers::Answers;
use crate::facts::service::{Endpoints, ServiceFacts};
use cloud_provider::commands::installation::pods::{Pod, Workload};
use ipam::report::check_config_map::validate;
use ipam::report::findings::Finding;
use ipam::report::pools_report::Report;
use ipam::report::snapshot::Snapshot;
use ipam::state::event::Event;
use k8s_openapi::api::coordination::v1::Lease;
use shared::convert::reserved_addresses::control_plane_vips;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{NodeHealth, ObjectKey, ServiceKey};
use types::node_summary::NodeSummary;
use types::placement::known_pools::KnownPools;
use types::pools::Pools;
use types::spelling::most_similar;
use types::text::short_list;

/// The names that the manifests and the chart give the ConfigMap.
const USUAL_CONFIG_MAPS: [&str; 2] = ["kubevip", "kube-vip-cloud-provider"];
/// Seconds for which a Lease counts as held after it has run out: this machine's clock may be wrong.
const LEASE_GRACE_SECONDS: i64 = 10;

/// The state of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// Those of both programs; `None` if the pods could not be listed.
    pub(crate) workloads: Option<Vec<Workload>>,
    pub(crate) provider: Provider,
    pub(crate) pools: PoolFacts,
    /// The Services in question, by key.
    pub(crate) services: Vec<ServiceFacts>,
    /// Whether the user may list no Services at all.
    pub(crate) are_services_unread: bool,
    /// Empty if they cannot be read.
    pub(crate) endpoints: BTreeMap<ServiceKey, Endpoints>,
    pub(crate) nodes: BTreeMap<String, NodeHealth>,
    /// Of the pods that were asked.
    pub(crate) answers: BTreeMap<ObjectKey, Answers>,
    /// The holder of the usual Lease for Services, which need not run in a pod.
    pub(crate) announcer_leader: Option<String>,
    /// The Leases of the control plane that are held.
    pub(crate) control_plane_leases: Vec<HeldLease>,
    /// What could not be read.
    pub(crate) notes: Vec<String>,
}

impl Facts {
    pub(crate) fn announcers(&self) -> impl Iterator<Item = &Workload> + Clone {
        self.workloads.iter().flatten().filter(|workload| workload.container.is_announcer)
    }

    pub(crate) fn providers(&self) -> impl Iterator<Item = &Workload> + Clone {
        self.workloads.iter().flatten().filter(|workload| !workload.container.is_announcer)
    }

    /// Returns whether Kubernetes has `node` as NotReady.
    pub(crate) fn is_lost(&self, node: &str) -> bool {
        self.nodes.get(node) == Some(&NodeHealth::FAILING)
    }

    /// Returns why `pod` does not work, as the words after its node; `None` if it is ready.
    pub(crate) fn fault_of(&self, pod: &Pod) -> Option<String> {
        if let Some(reason) = &pod.stopped {
            return Some(reason.clone());
        }
        if self.is_lost(&pod.node) {
            return Some("the Node is not ready".to_owned());
        }
        // Its own answer is newer than the pod's condition, and a static pod has no probe.
        match self.answers.get(&pod.key).and_then(|answers| answers.ready.as_ref()) {
            Some(Ok(())) => None,
            Some(Err(reason)) => Some(format!("not ready: {reason}")),
            None if pod.is_ready => None,
            None => Some("not ready: see the log of the pod".to_owned()),
        }
    }

    /// Returns the faults of the pods of `workload`, each with the nodes that have it.
    pub(crate) fn faults_of<'a>(&self, workload: &'a Workload) -> BTreeMap<String, Vec<&'a str>> {
        let mut faults: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for pod in &workload.pods {
            if let Some(fault) = self.fault_of(pod) {
                faults.entry(fault).or_default().push(pod.place());
            }
        }
        faults
    }

    /// Returns what the pods of `workload` have said of themselves.
    pub(crate) fn summaries_of<'a>(
        &'a self,
        workload: &'a Workload,
    ) -> impl Iterator<Item = (&'a Pod, &'a NodeSummary)> {
        workload
            .pods
            .iter()
            .filter_map(|pod| Some((pod, self.answers.get(&pod.key)?.summary.as_ref()?)))
    }

    /// Returns the nodes of `workload` that hear none of their ready neighbors, each with its warning.
    pub(crate) fn nodes_without_hellos<'a>(
        &'a self,
        workload: &'a Workload,
    ) -> Vec<(&'a str, String)> {
        let mut nodes = Vec::new();
        for (pod, summary) in self.summaries_of(workload) {
            let mut neighbors = workload
                .pods
                .iter()
                .filter(|other| summary.unheard_neighbors.contains(&other.node));
            if self.fault_of(pod).is_none() && neighbors.any(|other| self.fault_of(other).is_none())
            {
                let port = summary.hello_port;
                let message = format!(
                    "no hellos of other nodes arrive, so a failover takes seconds: allow UDP to 224.0.0.190 port {port}, and see kubectl vip doctor"
                );
                nodes.push((pod.node.as_str(), message));
            }
        }
        nodes
    }

    /// Returns sentences that name the pods of `workload` which were asked in vain.
    pub(crate) fn silences_of(&self, workload: &Workload) -> Vec<String> {
        let mut silences: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for pod in &workload.pods {
            if let Some(why) =
                self.answers.get(&pod.key).and_then(|answers| answers.silence.as_deref())
            {
                silences.entry(why).or_default().push(&pod.node);
            }
        }
        let sentence = |(why, nodes)| format!("no answer from {}: {why}", short_list(nodes));
        silences.into_iter().map(sentence).collect()
    }
}

/// How the cloud provider is installed.
#[derive(Debug, Default)]
pub(crate) struct Provider {
    /// Its StatefulSet or Deployment, as `Deployment kube-system/name`, even without pods.
    pub(crate) workload: Option<String>,
    /// The class that it serves; `None`: Services without one.
    pub(crate) class: Option<String>,
    /// The classes that all providers of the cluster serve.
    pub(crate) all_classes: BTreeSet<Option<String>>,
    pub(crate) has_cloud: bool,
    /// The holder of its usual Lease, which need not run in a pod.
    pub(crate) leader: Option<String>,
}

/// The ConfigMap, and what the rules of the cloud provider make of it.
#[derive(Debug)]
pub(crate) struct PoolFacts {
    pub(crate) key: ObjectKey,
    pub(crate) state: ConfigMapState,
    pub(crate) pools: Pools,
    /// The same as a node sees them.
    pub(crate) known: KnownPools,
    /// What `check` says about its keys and values.
    pub(crate) findings: Vec<Finding>,
    /// What `pools` says; `None` unless the ConfigMap and all Services were read.
    pub(crate) report: Option<Report>,
    /// ConfigMaps that may be meant; looked for only if this one has no pool.
    pub(crate) similar: Vec<ObjectKey>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConfigMapState {
    Unread,
    Missing,
    Exists,
}

impl Default for PoolFacts {
    fn default() -> Self {
        Self::new(Snapshot::default(), false)
    }
}

impl PoolFacts {
    /// Applies the rules of the cloud provider to `snapshot`.
    pub(crate) fn new(snapshot: Snapshot, has_all_services: bool) -> Self {
        let state = match snapshot.live_pools() {
            Some(_) => ConfigMapState::Exists,
            None if snapshot.events.contains(&Event::PoolsChanged(None)) => ConfigMapState::Missing,
            None => ConfigMapState::Unread,
        };
        // Without the Services: each of them gets its own row.
        let surroundings = Snapshot {
            namespaces: snapshot.namespaces.clone(),
            has_cloud: snapshot.has_cloud,
            ..Snapshot::default()
        };
        let data = snapshot.live_pools();
        let key = snapshot.config_map.clone();
        let pools = Pools::parse(data.unwrap_or(&BTreeMap::new()));
        let is_complete = has_all_services && state != ConfigMapState::Unread;
        Self {
            key: key.unwrap_or_else(|| ObjectKey::new("kube-system", "kubevip")),
            state,
            known: snapshot.known_pools(&pools),
            pools,
            findings: data.map(|data| validate(data, Some(surroundings))).unwrap_or_default(),
            report: is_complete.then(|| Report::from_snapshot(snapshot)),
            similar: Vec::new(),
        }
    }

    pub(crate) fn has_no_pool(&self) -> bool {
        self.state != ConfigMapState::Unread
            && self.pools.valid().next().is_none()
            && self.pools.faults().next().is_none()
    }

    /// Keeps those of the `existing` ConfigMaps whose name is nearly or wholly the one in use.
    pub(crate) fn find_similar(&mut self, existing: impl IntoIterator<Item = ObjectKey>) {
        let names = [&*self.key.name].into_iter().chain(USUAL_CONFIG_MAPS);
        let is_similar = |other: &ObjectKey| most_similar(&other.name, names.clone()).is_some();
        self.similar =
            existing.into_iter().filter(|other| *other != self.key && is_similar(other)).collect();
    }

    /// Says that the ConfigMap is missing or has no pool, and what to do.
    pub(crate) fn no_pool_message(&self) -> String {
        let ObjectKey { namespace, name } = &self.key;
        let is_missing = self.state == ConfigMapState::Missing;
        let fault = if is_missing { "does not exist" } else { "has no address pool" };
        let remedy = if !self.similar.is_empty() {
            let similar = short_list(&self.similar);
            format!("nothing reads {similar}, so put its pools into {name} in {namespace}")
        } else if is_missing {
            format!(
                "create it, as with kubectl -n {namespace} create configmap {name} \
                 --from-literal range-global=FIRST-LAST"
            )
        } else {
            "add the key range-global or cidr-global".to_owned()
        };
        format!("the ConfigMap {} {fault}: {remedy}", self.key)
    }
}

/// A Lease that somebody renews.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HeldLease {
    pub(crate) holder: String,
    /// Those of the control plane, if it is its Lease.
    pub(crate) addresses: BTreeSet<Vip>,
}

impl HeldLease {
    /// Returns `None` unless `lease` is held at `now`, in Unix seconds.
    pub(crate) fn new(lease: &Lease, now: i64) -> Option<Self> {
        let spec = lease.spec.as_ref()?;
        let holder = spec.holder_identity.clone().filter(|holder| !holder.is_empty())?;
        let duration = i64::from(spec.lease_duration_seconds?) + LEASE_GRACE_SECONDS;
        let age = now.saturating_sub(spec.renew_time.as_ref()?.0.as_second());
        (age <= duration).then(|| Self { holder, addresses: control_plane_vips(lease) })
    }
}
