//! Writes the subnets of this node to a Lease, and watches those of the other nodes, where nodes are in several subnets.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::k8s::lease_owner::LeaseOwner;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::model::subnets::{KnownSubnets, NodeSubnets, Probers};
use announcer_core::planner::state::Event;
use announcer_core::subnets::planning::{MAX_SUBNETS, SubnetPlan, plan_subnets};
use announcer_core::subnets::{SubnetLease, SubnetLeases};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::PostParams;
use kube::runtime::watcher;
use shared::clock::{Clock, sleep_until};
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use shared::tasks::AbortOnDrop;
use shared::watch::{WatchUpdate, watch_objects};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use types::annotations::SUBNETS;
use types::kubernetes::NodeName;
use types::log_once::LogOnce;

/// Capacity of the queue of updates; the watch waits while it is full.
const UPDATE_QUEUE: usize = 256;
/// Bytes of the annotation. A Lease with more is ignored.
const MAX_ANNOTATION_LEN: usize = 128 * MAX_SUBNETS;

/// A change of a subnet Lease, with its name.
type Update = WatchUpdate<(String, SubnetLease)>;

/// Starts the task, in a cluster whose Services are elected by hellos.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let config = context.config.planner.clone();
    let Some(cluster) = &context.cluster else { return };
    if !config.services || !config.hellos {
        return;
    }
    let task = SubnetTask {
        api: Api::namespaced(cluster.client.clone(), &config.services_lease.namespace),
        // With a hyphen it would be taken for the Lease that lists the groups of a node.
        name_prefix: format!("{}.subnets.", config.services_lease.name),
        node: config.node.clone(),
        clock: context.clock,
        events_tx: context.events_tx.clone(),
        write_errors: LogOnce::new(),
        lease_owner: context.lease_owner.clone(),
    };
    let plan_rx = daemon.watch_plan_part(move |plan, state| {
        plan_subnets(&plan.election.vip_groups, &state.common, &config)
    });
    // No watch runs yet, so the queue has room.
    let _ = context.events_tx.try_send(Event::Cluster(ClusterEvent::SubnetsAwaited));
    daemon.spawn("subnets", task.run(plan_rx));
}

struct SubnetTask {
    api: Api<Lease>,
    /// The name of a Lease is this and the name of its node.
    name_prefix: String,
    node: NodeName,
    clock: Clock,
    events_tx: mpsc::Sender<Event>,
    write_errors: LogOnce<String>,
    lease_owner: LeaseOwner,
}

impl SubnetTask {
    async fn run(mut self, mut plan_rx: watch::Receiver<SubnetPlan>) {
        loop {
            let plan = plan_rx.borrow_and_update().clone();
            match plan {
                SubnetPlan::Undecided => {}
                SubnetPlan::Off => self.report(KnownSubnets::default()).await,
                SubnetPlan::Exchange(_) => {
                    self.exchange(&mut plan_rx).await;
                    continue;
                }
            }
            if plan_rx.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Writes and watches Leases for as long as the plan says so.
    async fn exchange(&mut self, plan_rx: &mut watch::Receiver<SubnetPlan>) {
        let (updates_tx, mut updates_rx) = mpsc::channel(UPDATE_QUEUE);
        let _watch = AbortOnDrop::spawn("subnet watch", watch_leases(self.api.clone(), updates_tx));
        let mut leases = SubnetLeases::new(self.node.clone(), self.clock.now());
        let mut list_deadline = Some(Instant::now() + REQUEST_TIMEOUT);
        loop {
            let plan = plan_rx.borrow_and_update().clone();
            let SubnetPlan::Exchange(own) = plan else { return };
            if let Some(known) = leases.known_subnets(&own) {
                list_deadline = None;
                self.report(known).await;
            } else if own.is_for_probes && list_deadline.is_some() {
                // No VIP group depends on the subnets, so routes need not wait for the list.
                self.report(KnownSubnets::default().with_probers(Probers::Unknown)).await;
            }
            let next_write = leases.next_write(&own).map(|time| self.clock.instant(time));
            tokio::select! {
                Some(update) = updates_rx.recv() => {
                    self.apply(update, &mut leases);
                    while let Ok(update) = updates_rx.try_recv() {
                        self.apply(update, &mut leases);
                    }
                }
                Ok(()) = plan_rx.changed() => {}
                () = sleep_until(next_write) => {
                    self.publish(&own.published, &mut leases).await;
                }
                () = sleep_until(list_deadline) => {
                    list_deadline = None;
                    tracing::warn!("cannot list the subnets of other nodes, so this node may announce their addresses: allow list and watch on leases");
                    self.report(KnownSubnets::default()).await;
                }
            }
        }
    }

    fn apply(&self, update: Update, leases: &mut SubnetLeases) {
        match update {
            WatchUpdate::Applied((name, lease)) => {
                if let Some(node) = self.node_of(&name) {
                    leases.on_lease(self.clock.now(), node, lease);
                }
            }
            WatchUpdate::Deleted(key) => {
                if let Some(node) = self.node_of(&key.name) {
                    leases.on_deleted(&node);
                }
            }
            WatchUpdate::Synced => leases.on_synced(),
            WatchUpdate::Forbidden => {}
        }
    }

    /// Returns the node of a Lease; `None` if it belongs to another installation of kube-vip.
    fn node_of(&self, lease_name: &str) -> Option<NodeName> {
        let node = lease_name.strip_prefix(self.name_prefix.as_str())?;
        Some(NodeName(node.to_owned()))
    }

    async fn report(&self, known: KnownSubnets) {
        // The receiver is dropped at shutdown.
        let _ = self.events_tx.send(Event::Cluster(ClusterEvent::SubnetsChanged(known))).await;
    }

    async fn publish(&mut self, subnets: &NodeSubnets, leases: &mut SubnetLeases) {
        let name = format!("{}{}", self.name_prefix, self.node);
        let error = self.write(&name, subnets).await.err();
        leases.on_write(self.clock.now());
        if error.as_ref().is_none_or(is_forbidden) {
            leases.on_write_answered();
        }
        let error = error.map(|error| explain(&*error));
        for error in self.write_errors.update(error) {
            tracing::warn!(lease = %name, %error, "failed to publish the subnets of this node, trying again");
        }
    }

    async fn write(&mut self, name: &str, subnets: &NodeSubnets) -> anyhow::Result<()> {
        let known = timeout(REQUEST_TIMEOUT, self.api.get_opt(name)).await??;
        let exists = known.is_some();
        let mut lease = known.unwrap_or_default();
        lease.metadata.name = Some(name.to_owned());
        renew(&mut lease, &self.node, subnets)?;
        self.lease_owner.add_to(&mut lease);
        let params = PostParams::default();
        if exists {
            let result = timeout(REQUEST_TIMEOUT, self.api.replace(name, &params, &lease)).await?;
            if matches!(&result, Err(kube::Error::Api(status)) if status.code == 403) {
                self.lease_owner.on_forbidden();
            }
            result?;
        } else {
            timeout(REQUEST_TIMEOUT, self.api.create(&params, &lease)).await??;
        }
        Ok(())
    }
}

fn is_forbidden(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<kube::Error>(), Some(kube::Error::Api(status)) if status.code == 403)
}

async fn watch_leases(api: Api<Lease>, updates_tx: mpsc::Sender<Update>) {
    let selector = watcher::Config::default().labels(SUBNETS);
    watch_objects(api, selector, parse, Some, updates_tx).await;
}

fn renew(lease: &mut Lease, node: &NodeName, subnets: &NodeSubnets) -> serde_json::Result<()> {
    let text = serde_json::to_string(subnets)?;
    lease.metadata.annotations.get_or_insert_default().insert(SUBNETS.to_owned(), text);
    lease.metadata.labels.get_or_insert_default().insert(SUBNETS.to_owned(), "true".to_owned());
    let spec = lease.spec.get_or_insert_default();
    spec.holder_identity = Some(node.0.clone());
    spec.renew_time = Some(MicroTime(Timestamp::now()));
    Ok(())
}

fn parse(lease: Lease) -> Option<(String, SubnetLease)> {
    let text = lease.metadata.annotations.as_ref()?.get(SUBNETS)?;
    if text.len() > MAX_ANNOTATION_LEN {
        return None;
    }
    let subnets: NodeSubnets = serde_json::from_str(text).ok()?;
    let renewed = lease.spec?.renew_time?.0;
    // A renewal in the future comes from a clock that is ahead.
    let seconds = u64::try_from(Timestamp::now().as_second() - renewed.as_second()).unwrap_or(0);
    let parsed = SubnetLease {
        subnets: Arc::new(subnets),
        version: lease.metadata.resource_version.unwrap_or_default(),
        age: Duration::from_secs(seconds),
    };
    Some((lease.metadata.name?, parsed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use announcer_core::model::interface::InterfaceName;
    use announcer_core::subnets::planning::OwnSubnets;
    use serde_json::json;
    use shared::testing::mock_client;
    use std::collections::BTreeSet;

    fn start_exchange(
        client: kube::Client,
        is_for_probes: bool,
    ) -> (mpsc::Receiver<Event>, AbortOnDrop<()>) {
        let (events_tx, events_rx) = mpsc::channel(8);
        let task = SubnetTask {
            lease_owner: LeaseOwner::default(),
            api: Api::namespaced(client, "kube-system"),
            name_prefix: "lock.subnets.".to_owned(),
            node: NodeName("n1".to_owned()),
            clock: Clock::start(),
            events_tx,
            write_errors: LogOnce::new(),
        };
        let own = OwnSubnets {
            published: Arc::default(),
            in_use: BTreeSet::new(),
            waits_for_others: false,
            is_for_probes,
        };
        let run = async move {
            let (_plan_tx, plan_rx) = watch::channel(SubnetPlan::Exchange(own));
            task.run(plan_rx).await;
        };
        (events_rx, AbortOnDrop::spawn("test", run))
    }

    #[tokio::test(start_paused = true)]
    async fn routes_do_not_wait_for_the_list_and_probers_are_not_unknown_for_good() {
        let (client, _silent_server) = mock_client();
        let started = Instant::now();
        let (mut events_rx, _task) = start_exchange(client, true);
        let with = |probers| {
            let known = KnownSubnets::default().with_probers(probers);
            Some(Event::Cluster(ClusterEvent::SubnetsChanged(known)))
        };
        assert_eq!(events_rx.recv().await, with(Probers::Unknown));
        assert_eq!(started.elapsed(), Duration::ZERO);
        assert_eq!(events_rx.recv().await, with(Probers::default()));
    }

    #[tokio::test(start_paused = true)]
    async fn planner_gets_an_answer_whatever_becomes_of_the_requests() {
        let failure = |code: u16| json!({"kind": "Status", "status": "Failure", "code": code});
        let list = json!({"metadata": {"resourceVersion": "1"}, "items": []});
        for (code, body) in [(403, failure(403)), (500, failure(500)), (200, list)] {
            let (client, mut server) = mock_client();
            let (mut events_rx, _task) = start_exchange(client, false);
            // All later requests stay without a response.
            server.next_request().await.respond(code, &body);
            let event = timeout(REQUEST_TIMEOUT * 2, events_rx.recv()).await.unwrap();
            assert!(
                matches!(event, Some(Event::Cluster(ClusterEvent::SubnetsChanged(_)))),
                "{code}"
            );
        }
    }

    #[test]
    fn written_lease_is_read_back_and_an_invalid_one_is_ignored() {
        let subnet = (InterfaceName("eth0".to_owned()), "192.0.2.0/24".parse().unwrap());
        let subnets = NodeSubnets { default: None, subnets: vec![subnet] };
        let mut lease = Lease::default();
        lease.metadata.name = Some("lock.subnets.n1".to_owned());
        renew(&mut lease, &NodeName("n1".to_owned()), &subnets).unwrap();
        assert_eq!(*parse(lease.clone()).unwrap().1.subnets, subnets);
        let annotations = lease.metadata.annotations.as_mut().unwrap();
        annotations.insert(SUBNETS.to_owned(), "{".to_owned());
        assert!(parse(lease).is_none());
    }
}
