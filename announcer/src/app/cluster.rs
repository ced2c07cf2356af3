//! In a cluster: the connection to the API server, and the tasks that use it.

use crate::app::{PlanSenders, Threads};
use crate::config::DaemonConfig;
use crate::k8s::nodes::NodeScope;
use crate::k8s::service_status::StatusPatch;
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use crate::k8s::watch::watch_cluster;
use crate::k8s::{node_labels, node_name, provider_id};
use crate::metrics::AllMetrics;
use crate::{address_probes, dns, health};
use announcer_core::model::config::{Config, PeerSource};
use announcer_core::planner::state::Event;
use shared::clock::Clock;
use shared::events::EventRecorder;
use shared::kube_client::local_api_server::{HealthClient, LocalApiServer};
use shared::kube_client::{self, KubeConnection};
use shared::resolver::SystemResolver;
use shared::service_writer::ServiceWriter;
use shared::tasks::AbortOnDrop;
use shared::work_queue::PatchQueue;
use std::net::SocketAddr;
use tokio::sync::{mpsc, watch};
use types::kubernetes::NodeName;

/// The connection to the cluster.
pub(super) struct Cluster(KubeConnection);

impl Cluster {
    /// Connects to the API server, and corrects the name of this node; `None` outside a cluster. With a control-plane VIP it does
    /// not wait for a server: the VIP is needed before any runs.
    pub(super) async fn connect(
        daemon_config: &mut DaemonConfig,
        all_metrics: &AllMetrics,
    ) -> anyhow::Result<Option<Self>> {
        if daemon_config.standalone.is_some() {
            return Ok(None);
        }
        let (kubeconfigs, requests) = (&daemon_config.kubeconfig_search, &all_metrics.requests);
        let mut connection = match daemon_config.config.control_plane {
            Some(_) => kube_client::connect_lazily(kubeconfigs, requests),
            None => kube_client::connect(kubeconfigs, requests).await?,
        };
        if !daemon_config.load_balancers.is_empty() {
            // The load balancer needs their addresses even where the client does not.
            connection.servers.get_or_insert_default();
        }
        node_name::correct_node_name(&connection.client, daemon_config).await;
        Ok(Some(Self(connection)))
    }

    /// Returns the client that writes Leases. Where the control-plane VIP depends on a Lease alone, it is a client of the
    /// API server on this host: an owner whose API server fails cannot renew, and the VIP moves to a node whose API server
    /// works.
    pub(super) fn lease_client(&self, daemon_config: &DaemonConfig) -> kube::Client {
        let lease_decides =
            daemon_config.hello.interval.is_none() && !daemon_config.config.services;
        let local = self.0.local.as_ref().filter(|_| lease_decides);
        local.map_or_else(|| self.0.client.clone(), LocalApiServer::client)
    }

    /// Returns the addresses of the ready API servers, which list themselves in the EndpointSlice `default/kubernetes`.
    pub(super) fn api_servers(&self) -> watch::Receiver<Vec<SocketAddr>> {
        self.0.servers.clone().unwrap_or_default().subscribe()
    }

    /// Starts the task that writes Events.
    pub(super) fn start_recorder(
        &self,
        daemon_config: &DaemonConfig,
        all_metrics: &AllMetrics,
        background_tasks: &mut Vec<AbortOnDrop<()>>,
    ) -> EventRecorder {
        let (node, metrics) = (&daemon_config.config.node.0, all_metrics.events.clone());
        let (recorder, writer) =
            EventRecorder::new(self.0.client.clone(), "kube-vip", node, metrics);
        background_tasks.push(AbortOnDrop::spawn(writer));
        recorder
    }

    /// Starts the watches, the probes of this host, and the task that writes the labels of our Node.
    pub(super) fn spawn_tasks(
        &self,
        daemon_config: &DaemonConfig,
        threads: &Threads,
        health_client: Option<HealthClient>,
        clock: Clock,
        (events_tx, senders): (&mpsc::Sender<Event>, &PlanSenders),
    ) -> Vec<AbortOnDrop<()>> {
        let (KubeConnection { client, servers, local }, config) = (&self.0, &daemon_config.config);
        let cluster_id = threads.ownership_source.cluster_id_task(client, daemon_config);
        let nodes = (
            NodeScope::for_config(config),
            UnwatchedAddresses::new(client, config, threads.installed_rx.clone()),
        );
        let mut tasks =
            watch_cluster(client, daemon_config, nodes, servers.clone(), cluster_id, events_tx);
        tasks.push(AbortOnDrop::spawn(address_probes::run(
            senders.probes_tx.subscribe(),
            events_tx.clone(),
        )));
        let channels = (events_tx, senders.dns_names_tx.subscribe());
        tasks.extend(spawn_host_probes(
            daemon_config,
            health_client,
            local.clone(),
            clock,
            channels,
        ));
        tasks.extend(spawn_peer_watch(client, config, events_tx));
        tasks.push(AbortOnDrop::spawn(
            threads.ownership_source.report_heard_nodes(events_tx.clone()),
        ));
        let labeler = node_labels::run_node_labeler(
            client.clone(),
            config.node.clone(),
            senders.labels_tx.subscribe(),
        );
        tasks.push(AbortOnDrop::spawn(labeler));
        tasks
    }

    /// Starts the task that reads `spec.providerID` of `node`.
    pub(super) fn spawn_provider_id_reader(
        &self,
        node: NodeName,
        provider_id_tx: watch::Sender<Option<String>>,
    ) -> AbortOnDrop<()> {
        AbortOnDrop::spawn(provider_id::read_provider_id(
            self.0.client.clone(),
            node,
            provider_id_tx,
        ))
    }

    /// Returns the writer of Service statuses. Ownership is settled by the election, and every write carries the resourceVersion
    /// that it was decided on.
    pub(super) fn status_patches(self, clock: Clock) -> PatchQueue<StatusPatch> {
        PatchQueue::new(ServiceWriter::without_leadership(self.0.client, clock))
    }
}

/// Starts the probes of this host: DNS names and kube-proxy for Services; DNS names and API server health for the control
/// plane.
fn spawn_host_probes(
    daemon_config: &DaemonConfig,
    health_client: Option<HealthClient>,
    local: Option<LocalApiServer>,
    clock: Clock,
    (events_tx, dns_names_rx): (&mpsc::Sender<Event>, watch::Receiver<Vec<String>>),
) -> Vec<AbortOnDrop<()>> {
    let mut background_tasks = Vec::new();
    let dns_mode = daemon_config.config.dns_mode;
    if let Some(config) = &daemon_config.config.control_plane {
        let names = dns::resolve_control_plane(
            config.clone(),
            dns_mode,
            clock,
            SystemResolver,
            events_tx.clone(),
        );
        let health =
            local.map(|server| health::run_api_server_probe(server, clock, events_tx.clone()));
        let health_probe = daemon_config.health_check.clone().zip(health_client);
        let health_probe = health_probe.map(|(it, http_client)| {
            health::run_control_plane_check(it, http_client, events_tx.clone())
        });
        background_tasks.extend(
            std::iter::once(AbortOnDrop::spawn(names)).chain(health.map(AbortOnDrop::spawn)),
        );
        background_tasks.extend(health_probe.map(AbortOnDrop::spawn));
    }
    if daemon_config.config.services {
        background_tasks.push(AbortOnDrop::spawn(health::run_kube_proxy_probe(
            health::KUBE_PROXY_HEALTHZ,
            health::KUBE_PROXY_PROBE_INTERVAL,
            events_tx.clone(),
        )));
        background_tasks.push(AbortOnDrop::spawn(dns::resolve_service_names(
            dns_mode,
            dns_names_rx,
            clock,
            SystemResolver,
            events_tx.clone(),
        )));
    }
    background_tasks
}

/// Starts the watch for BGP peers in annotations of our Node, if they are configured there.
fn spawn_peer_watch(
    client: &kube::Client,
    config: &Config,
    events_tx: &mpsc::Sender<Event>,
) -> Option<AbortOnDrop<()>> {
    let PeerSource::Annotations(prefix) = &config.bgp.as_ref()?.peers else { return None };
    let (client, events_tx) = (client.clone(), events_tx.clone());
    Some(AbortOnDrop::spawn(crate::k8s::watch::watch_bgp_peers(
        client,
        config.node.clone(),
        prefix.clone(),
        events_tx,
    )))
}
