//! Promises about change: a Service loses an address, or its announcement, only to a step that gives
//! a reason for that.

use super::cluster::Cluster;
use super::promises::Violations;
use super::promises::allocation::unmet_request;
use super::snapshot::{Decider, Snapshot};
use super::steps::{Edit, Step};
use super::time_of_day;
use futures::StreamExt;
use k8s_openapi::api::core::v1::Service;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, ResourceExt};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tests::cluster::service::{allocated, reported};
use tests::l2_cluster::objects::NAMESPACE;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::task::JoinSet;
use types::annotations::POOL;

/// Follows every version of every Service, and the steps since the last check.
pub(super) struct History {
    /// Names of Services, each with an address that it has lost.
    loss_rx: UnboundedReceiver<(String, String)>,
    /// Services whose request was edited.
    edited: BTreeSet<String>,
    replaced: BTreeSet<String>,
    /// Pools that were deleted, renamed, or left to the default settings.
    dissolved_pools: BTreeSet<String>,
    has_config_changed: bool,
    _watch: JoinSet<()>,
}

impl History {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let (loss_tx, loss_rx) = mpsc::unbounded_channel();
        let mut watch = JoinSet::new();
        watch.spawn(watch_losses(cluster.segment.api.services(NAMESPACE), loss_tx));
        Self {
            loss_rx,
            edited: BTreeSet::new(),
            replaced: BTreeSet::new(),
            dissolved_pools: BTreeSet::new(),
            has_config_changed: false,
            _watch: watch,
        }
    }

    pub(super) fn note(&mut self, step: &Step) {
        match step {
            Step::Create(name, _)
            | Step::Edit(
                name,
                Edit::LoadBalancer(_)
                | Edit::Families(..)
                | Edit::Port(_)
                | Edit::Fixed(_)
                | Edit::Annotation(POOL, _),
            ) => drop(self.edited.insert(name.clone())),
            Step::Replace(name) => drop(self.replaced.insert(name.clone())),
            Step::Pool(_, Some(pool)) if pool.says_where_or_how() => self.has_config_changed = true,
            Step::Pool(name, _) | Step::RenamePool(name, _) => {
                self.dissolved_pools.insert(name.clone());
                self.has_config_changed = true;
            }
            Step::GlobalRange(_)
            | Step::Typo(..)
            | Step::DeleteConfigMap
            | Step::Edit(_, Edit::Label(..)) => self.has_config_changed = true,
            _ => {}
        }
    }

    /// Judges what has happened between two checks.
    pub(super) fn check(&mut self, before: &Snapshot, after: &Snapshot) -> Violations {
        let mut found = Violations::new();
        while let Ok((name, text)) = self.loss_rx.try_recv() {
            if !self.may_lose_address(before, &name) {
                found.insert(format!("address of {name}"), text);
            }
        }
        for old in before.served().filter(|old| !self.may_lose_address(before, &old.name)) {
            if let Decider::Pool(pool) = before.decider(old)
                && !self.dissolved_pools.contains(&pool)
                && after
                    .service(&old.name)
                    .is_some_and(|new| after.decider(new) == Decider::Nothing)
            {
                let text =
                    format!("{:?} is not announced any more, and {pool} exists", old.addresses);
                found.insert(format!("announcement of {}", old.name), text);
            }
        }
        self.edited.clear();
        self.replaced.clear();
        self.dissolved_pools.clear();
        self.has_config_changed = false;
        found
    }

    fn may_lose_address(&self, before: &Snapshot, name: &str) -> bool {
        let Some(service) = before.service(name) else { return true };
        let is_waiting = unmet_request(before, service).is_some_and(|unmet| unmet.may_move);
        // A replaced Service gets its address again only from a pool that has it and admits it.
        let is_at_risk = self.has_config_changed || unmet_request(before, service).is_some();
        self.edited.contains(name) || is_waiting || (self.replaced.contains(name) && is_at_risk)
    }
}

async fn watch_losses(services: Api<Service>, loss_tx: UnboundedSender<(String, String)>) {
    let mut last: BTreeMap<(String, &str), Vec<IpAddr>> = BTreeMap::new();
    let watch = watcher(services, watcher::Config::default()).default_backoff();
    let mut versions = watch.applied_objects().boxed();
    while let Some(version) = versions.next().await {
        let Ok(service) = version else { continue };
        if service.metadata.deletion_timestamp.is_some() {
            continue;
        }
        for (field, new) in [("annotation", allocated(&service)), ("status", reported(&service))] {
            // A replaced Service lacks the annotation for a moment.
            if field == "annotation" && new.is_empty() {
                continue;
            }
            let old = last.insert((service.name_any(), field), new.clone()).unwrap_or_default();
            if old.iter().any(|address| !new.contains(address)) {
                let text = format!("at {} its {field} went from {old:?} to {new:?}", time_of_day());
                // The walk has ended if nobody listens.
                drop(loss_tx.send((service.name_any(), text)));
            }
        }
    }
}
