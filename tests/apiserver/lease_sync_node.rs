//! Nodes without links, told what they own, that record it; and everything that is ever written on a Lease.

use announcer::k8s::cluster_id::ClusterIdState;
use announcer::leases::{self, LeaseMetrics, LeaseSyncConfig, LeaseSyncInputs, LeaseView};
use announcer_core::model::config::ElectionConfig;
use announcer_core::model::hello::{Epoch, GroupId, GroupName};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{
    DesiredState, InterfaceInput, InterfaceInputs, InterfaceState,
};
use announcer_core::model::recorded_owners::{GroupHolder, RecordedOwner};
use announcer_core::model::vip_groups::{
    EligibleNodes, OwnedGroup, Ownership, OwnershipByInterface, TakeoverReason, VipGroup, VipGroups,
};
use anyhow::{Context, Result};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::runtime::watcher::{self, Event, watcher};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{self, KubeClientOptions};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tests::api_server::Bare;
use tests::cluster::{LATER, SYSTEM};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use types::kubernetes::{NodeName, ObjectKey, Role, ServiceKey};
use types::leader_election::LeaseSettings;
use types::state_machine::Time;

/// A node that records.
pub(crate) struct Recorder {
    known: Vec<(String, Option<ServiceKey>)>,
    ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    leave_tx: watch::Sender<bool>,
    records_rx: watch::Receiver<LeaseView>,
    links_tx: watch::Sender<Arc<InterfaceInputs>>,
    registry: Registry,
    task: JoinHandle<()>,
}

/// What is recorded where `node` owns something.
pub(crate) fn ours(node: &str, epoch: u64) -> GroupHolder {
    GroupHolder::HelloNode { node: NodeName(node.to_owned()), epoch: Epoch(epoch) }
}

fn name(text: &str) -> GroupName {
    GroupName(text.to_owned())
}

fn link() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

impl Recorder {
    /// `node`, which knows these claims and owns none.
    pub(crate) async fn start(node: &str, bare: &Bare, known: &[&str]) -> Result<Self> {
        let known = known.iter().map(|claim| ((*claim).to_owned(), None)).collect();
        Self::start_with(node, bare, known).await
    }

    /// The same, with a Service behind some of them.
    pub(crate) async fn start_with(
        node: &str,
        bare: &Bare,
        known: Vec<(String, Option<ServiceKey>)>,
    ) -> Result<Self> {
        Self::start_with_duration(node, bare, known, Duration::from_secs(5)).await
    }

    /// The same, with Leases that last for `duration`.
    pub(crate) async fn start_with_duration(
        node: &str,
        bare: &Bare,
        known: Vec<(String, Option<ServiceKey>)>,
        duration: Duration,
    ) -> Result<Self> {
        let mut registry = Registry::default();
        let requests = ApiRequestMetrics::register(&mut registry);
        let metrics = LeaseMetrics::register(&mut registry, node);
        let kubeconfigs = KubeClientOptions {
            explicit: Some(bare.admin().to_owned()),
            ..KubeClientOptions::default()
        };
        let connection = kube_client::connect(&kubeconfigs, &requests).await?;
        let (links_tx, links_rx) = watch::channel(Arc::new(links(&known)));
        let (ownership_tx, ownership_rx) = watch::channel(Arc::default());
        let (records_tx, records_rx) = watch::channel(None);
        let (leave_tx, leave_rx) = watch::channel(false);
        let settings = LeaseSettings {
            identity: node.to_owned(),
            duration,
            renew_deadline: Duration::from_secs(3),
            retry_period: Duration::from_secs(1),
        };
        let election = ElectionConfig {
            lease: ObjectKey::new(SYSTEM, "plndr-svcs-lock"),
            shared_legacy_lease: None,
            settings,
        };
        let inputs = LeaseSyncInputs {
            lease_owner: Default::default(),
            etcd_lost_rx: tokio::sync::watch::channel(None).1,
            interfaces_rx: links_rx,
            ownership_rx,
            heard_rx: watch::channel(Arc::default()).1,
            cluster_id_rx: watch::channel(ClusterIdState::default()).1,
            shutdown_rx: leave_rx,
        };
        let clock = Clock::start();
        let rack = ("example.com/rack".to_owned(), "7".to_owned());
        let settings = LeaseSyncConfig { election, control_plane_annotations: [rack].into() };
        let keep =
            leases::run_lease_sync(connection.client, settings, clock, metrics, inputs, records_tx);
        let task = tokio::spawn(keep);
        let recorder = Self { known, ownership_tx, leave_tx, records_rx, links_tx, registry, task };
        recorder.owns(&[]);
        Ok(recorder)
    }

    /// From now on it owns exactly these, each in its epoch.
    pub(crate) fn owns(&self, claims: &[(&str, u64)]) {
        let owned = claims.iter().map(|(text, epoch)| {
            let owned = OwnedGroup {
                name: name(text),
                epoch: Epoch(*epoch),
                since: Time::START,
                owner_lost_at: None,
                reason: TakeoverReason::Unowned,
                vips: BTreeSet::new(),
                announce_generation: 0,
            };
            (GroupId::from(&name(text)), owned)
        });
        let ownership =
            Ownership { groups: owned.collect(), settled: true, ..Ownership::default() };
        self.ownership_tx.send_replace(Arc::new(BTreeMap::from([(link(), ownership)])));
    }

    /// From now on it owns all that it knows, in this epoch.
    pub(crate) fn owns_all(&self, epoch: u64) {
        let all: Vec<_> = self.known.iter().map(|(claim, _)| (claim.as_str(), epoch)).collect();
        self.owns(&all);
    }

    /// From now on the control plane has these addresses, and nothing else is known of.
    pub(crate) fn control_plane(&self, claim: &str, addresses: &[&str]) -> Result<()> {
        let mut facts = links(&[(claim.to_owned(), None)]);
        let here = facts.get_mut(&link()).context("the link")?;
        let claims = Arc::make_mut(&mut here.desired.groups);
        let candidacy = claims.get_mut(&GroupId::from(&name(claim))).context("the claim")?;
        let candidacy = Arc::make_mut(candidacy);
        candidacy.role = Role::ControlPlane;
        candidacy.vips = addresses.iter().map(|text| text.parse()).collect::<Result<_, _>>()?;
        self.links_tx.send_replace(Arc::new(facts));
        Ok(())
    }

    /// Waits until what is recorded about `claim` is `as_wanted`; `None`: nothing is.
    pub(crate) async fn sees(
        &mut self,
        claim: &str,
        as_wanted: impl Fn(Option<&RecordedOwner>) -> bool,
    ) -> Result<()> {
        let id = GroupId::from(&name(claim));
        let content = |records: &LeaseView| {
            records.as_ref().is_some_and(|records| as_wanted(records.get(&id)))
        };
        let seen = timeout(LATER, self.records_rx.wait_for(content)).await.map(drop);
        let last = self.records_rx.borrow().as_ref().and_then(|all| all.get(&id).cloned());
        seen.with_context(|| format!("what is recorded about {claim} stays {last:?}"))
    }

    /// Asks it to leave, and waits until it has.
    pub(crate) async fn leave(self) -> Result<()> {
        self.leave_tx.send_replace(true);
        Ok(timeout(LATER, self.task).await.context("it does not leave")??)
    }

    /// Ends it where it stands.
    pub(crate) fn kill(self) {
        self.task.abort();
    }

    /// Requests so far: those that look, and those that write.
    pub(crate) fn requests(&self) -> Result<(u64, u64)> {
        let mut text = String::new();
        encode(&mut text, &self.registry)?;
        let counted = text.lines().filter_map(|line| {
            let (labels, count) = line.strip_prefix("api_requests_total{")?.rsplit_once(' ')?;
            Some((labels.contains("create") || labels.contains("update"), count.parse().ok()?))
        });
        let counted: Vec<(bool, u64)> = counted.collect();
        let sum =
            |writes| counted.iter().filter(|entry| entry.0 == writes).map(|entry| entry.1).sum();
        Ok((sum(false), sum(true)))
    }
}

fn links(known: &[(String, Option<ServiceKey>)]) -> InterfaceInputs {
    let candidacies = known.iter().map(|(text, service)| {
        let candidacy = VipGroup {
            name: name(text),
            vips: BTreeSet::new(),
            nodes: EligibleNodes::All,
            preferred_nodes: Arc::default(),
            services: service.iter().cloned().collect(),
            role: Role::Services,
            routed: false,
        };
        (GroupId::from(&name(text)), Arc::new(candidacy))
    });
    let claims = Arc::new(candidacies.collect::<VipGroups>());
    let wanted = DesiredState { groups: claims, ..DesiredState::default() };
    let facts = InterfaceInput {
        index: 1,
        forwarding: Default::default(),
        ip: None,
        state: InterfaceState::default(),
        desired: wanted,
    };
    BTreeMap::from([(link(), facts)])
}

/// All that is ever written on some Leases, in order.
pub(crate) struct History {
    stream: BoxStream<'static, watcher::Result<Event<Lease>>>,
    seen: Vec<Lease>,
}

impl History {
    /// Of the Leases that `selected` selects, from now on.
    pub(crate) async fn of(api: Api<Lease>, selected: watcher::Config) -> Result<Self> {
        let mut stream = watcher(api, selected).boxed();
        let mut seen = Vec::new();
        loop {
            match timeout(LATER, stream.try_next()).await?? {
                Some(Event::InitApply(lease)) => seen.push(lease),
                Some(Event::InitDone) => return Ok(Self { stream, seen }),
                _ => {}
            }
        }
    }

    /// Waits for the next version that is `found`.
    pub(crate) async fn until(
        &mut self,
        what: &str,
        mut found: impl FnMut(&Lease) -> bool,
    ) -> Result<Lease> {
        let search = async {
            loop {
                let event = self.stream.try_next().await?.context("the watch ended")?;
                let (Event::Apply(lease) | Event::InitApply(lease)) = event else { continue };
                self.seen.push(lease.clone());
                if found(&lease) {
                    return Ok(lease);
                }
            }
        };
        let found: Result<Lease> = timeout(LATER, search)
            .await
            .unwrap_or_else(|_| Err(anyhow::anyhow!("waited {LATER:?} in vain")));
        found.with_context(|| format!("for {what}; last seen: {:?}", self.seen.last()))
    }

    /// All versions so far.
    pub(crate) fn seen(&self) -> &[Lease] {
        &self.seen
    }
}
