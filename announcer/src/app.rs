//! Wiring: creates all parts in their start order and hands them to the controller loop.

use crate::address_metrics::AddressMetrics;
use crate::admin::{STALL_TIMEOUT, StatusCollector, Watchdogs};
use crate::bgp::{Advertisements, SpeakerHandle};
use crate::config::{DaemonConfig, LoadedFiles};
use crate::controller::{Controller, ControllerInputs, ControllerTasks, PlanSinks};
use crate::dhcp::DhcpHandle;
use crate::election::HelloConfig;
use crate::heartbeat::Heartbeat;
use crate::instance_lock::InstanceLock;
use crate::k8s::nodes::NodeScope;
use crate::k8s::watch::watch_cluster;
use crate::k8s::{node_addresses, node_labels, node_name};
use crate::metrics::AllMetrics;
use crate::net::forwarding::ForwardingTables;
use crate::net::link_monitor;
use crate::net::route_table::RouteSyncHandle;
use crate::net::self_fencing::vips_left_to_kernel;
use crate::ownership_events::OwnershipReporter;
use crate::ownership_source::{OwnershipChannels, OwnershipSource};
use crate::vip::manager;
use crate::vip::manager::LatestPortRules;
use crate::{admin, bgp, dns, election, health_probes, ownership_source, port_mapping};
use announcer_core::config::{Config, OwnershipMode, PeerSource};
use announcer_core::election::InstalledByInterface;
use announcer_core::election::InterfaceInputs;
use announcer_core::forwarding::JOIN_TIME;
use announcer_core::host_network::HostNetwork;
use announcer_core::planner::Planner;
use announcer_core::planner::node::LabelChanges;
use announcer_core::port_mapping::PlannedMappings;
use announcer_core::state::Event;
use announcer_core::status::ServiceReport;
use announcer_core::vip_groups::InterfaceVip;
use announcer_core::vip_groups::OwnershipByInterface;
use anyhow::Context;
use prometheus_client::registry::Registry;
use protocols::hello::HelloKey;
use shared::clock::Clock;
use shared::events::{EventDeduplicator, EventRecorder};
use shared::http_admin::Handlers;
use shared::kube_client::KubeConnection;
use shared::kube_client::local_api_server::{HealthClient, LocalApiServer};
use shared::resolver::SystemResolver;
use shared::service_writer::ServiceWriter;
use shared::tasks::AbortOnDrop;
use shared::work_queue::PatchQueue;
use shared::{http_admin, kube_client, signals};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use types::bgp::BGP_PORT;
use types::hello_message::Sender;
use types::log_once::LogOnce;

/// Capacity of the event queue; watchers wait while it is full.
const EVENT_QUEUE: usize = 4096;
/// Minimum time for which the kernel keeps answering for a stalled process, until the fence closes.
const MIN_FENCE_TIME: Duration = Duration::from_millis(500);
/// Minimum fence time in hello intervals.
const MIN_FENCE_HELLOS: u32 = 10;

/// BGP graceful restart time: how long routers keep the routes of this node after a crash (RFC 4724).
const GRACEFUL_RESTART_TIME: Duration = Duration::from_secs(120);

/// Capacity of the queue of status requests.
const STATUS_REQUEST_QUEUE: usize = 8;

/// Runs until SIGTERM or SIGINT. `files` are the loaded files that `daemon_config` names.
///
/// # Errors
/// No cluster configuration is found, or an essential task has ended.
pub async fn run(mut daemon_config: DaemonConfig, loaded_files: LoadedFiles) -> anyhow::Result<()> {
    let mut shutdown_rx = signals::shutdown_signal().context("cannot install signal handlers")?;
    let Some(_instance_lock) = lock_instance(&mut daemon_config, &mut shutdown_rx).await? else {
        return Ok(());
    };
    let clock = Clock::start();
    let mut registry = Registry::default();
    let all_metrics = AllMetrics::register(&mut registry, &daemon_config);
    let KubeConnection { client, servers, local } =
        connect_kube(&daemon_config, &all_metrics).await?;
    node_name::correct_node_name(&client, &mut daemon_config).await;
    let (interfaces_tx, interfaces_rx) = watch::channel(Arc::default());
    let (traffic_tx, traffic_rx) = watch::channel(None);
    let (placements_tx, placements_rx) = watch::channel(Arc::default());
    let (dns_names_tx, dns_names_rx) = watch::channel(Vec::new());
    let plan_receivers = PlanReceivers { interfaces_rx, placements_rx, traffic_rx };
    let lease_client = lease_client(&daemon_config, &client, local.as_ref());
    let threads = Threads::start(
        &daemon_config,
        loaded_files.hello_key,
        lease_client,
        clock,
        &all_metrics,
        plan_receivers,
    )?;
    let (recorder, event_writer) = EventRecorder::new(
        client.clone(),
        "kube-vip",
        &daemon_config.config.node.0,
        all_metrics.events,
    );
    let start_speaker =
        |it| SpeakerHandle::start(it, clock, (all_metrics.bgp, all_metrics.bfd), recorder.clone());
    let speaker = speaker_options(&daemon_config.config).map(start_speaker).transpose()?;

    let heartbeat = Heartbeat::new(clock, STALL_TIMEOUT);
    let (unready_tx, unready_rx) = watch::channel(Some("starting".to_owned()));
    let (status_requests_tx, status_requests_rx) = mpsc::channel(STATUS_REQUEST_QUEUE);
    let sender = daemon_config.hello.sender.clone();
    let collector = threads.status_collector(
        sender,
        clock,
        status_requests_tx,
        interfaces_tx.subscribe(),
        all_metrics.addresses,
    );
    let bgp_status = bgp::status_provider(speaker.as_ref());
    let handlers =
        admin::http_handlers(threads.watchdogs(&heartbeat), unready_rx, collector, bgp_status);
    let dump = admin::dump_on_signal(handlers.status_handlers.clone())
        .context("cannot install signal handlers")?;
    let _http_servers = spawn_http_servers(&daemon_config, registry, handlers);
    let (events_tx, events_rx) = mpsc::channel(EVENT_QUEUE);
    let node_scope = NodeScope::for_config(&daemon_config.config);
    let cluster_id = threads.ownership_source.cluster_id_task(&client, &daemon_config);
    let mut background_tasks =
        watch_cluster(&client, &daemon_config, node_scope, servers, cluster_id, &events_tx);
    background_tasks.extend(spawn_host_probes(
        &daemon_config,
        loaded_files.health_client,
        local,
        clock,
        (&events_tx, dns_names_rx),
    ));
    background_tasks.extend(spawn_peer_watch(&client, &daemon_config.config, &events_tx));
    background_tasks.extend(spawn_node_address_watch(&client, &daemon_config.config, &events_tx));
    let (port_mappings_tx, mapper) = port_mapping::start(clock, &threads.network_rx, &events_tx);
    let dhcp = threads.start_dhcp(&daemon_config, &events_tx)?;
    let network_changes = link_monitor::forward_changes(threads.network_rx.clone(), events_tx);
    let (labels_tx, labeler) = spawn_node_labeler(&client, &daemon_config.config);
    background_tasks.extend([AbortOnDrop::spawn(network_changes), AbortOnDrop::spawn(dump)]);
    background_tasks.extend([AbortOnDrop::spawn(event_writer), labeler, mapper]);
    let advertisements_tx = speaker.as_ref().map(|it| it.advertisements_tx.clone());
    let plan_senders = PlanSenders {
        interfaces_tx,
        placements_tx,
        advertisements_tx: advertisements_tx.unwrap_or_default(),
        traffic_tx,
        labels_tx,
        dns_names_tx,
        port_mappings_tx,
    };
    let node = daemon_config.config.node.clone();
    let route_sync = RouteSyncHandle::start(daemon_config.config.routing_table);
    let mut controller = Controller {
        ownership_reporter: OwnershipReporter::new(node, clock, recorder.clone()),
        planner: planner(daemon_config),
        clock,
        sinks: plan_sinks(client, clock, plan_senders, route_sync, dhcp, recorder),
        not_ready_tx: unready_tx,
        heartbeat,
        metrics: all_metrics.controller,
    };
    let (inputs, tasks) = threads.into_inputs_and_tasks(
        (events_rx, shutdown_rx, status_requests_rx),
        background_tasks,
        speaker,
    );
    controller.run(inputs, tasks).await
}

/// Returns whether connections are kept when their VIP moves. Nodes arrange that by hellos.
const fn keeps_connections(daemon_config: &DaemonConfig) -> bool {
    let config = &daemon_config.config;
    config.keep_connections && config.services && daemon_config.hello.interval.is_some()
}

fn planner(daemon_config: DaemonConfig) -> Planner {
    let waits_for_rules = keeps_connections(&daemon_config) && !daemon_config.config.arp;
    Planner::new(daemon_config.config).with_first_route_delay(waits_for_rules.then_some(JOIN_TIME))
}

/// Gives this process an instance name of its own. Returns `None` if it is shut down before it gets one.
async fn lock_instance(
    daemon_config: &mut DaemonConfig,
    shutdown_rx: &mut watch::Receiver<bool>,
) -> anyhow::Result<Option<InstanceLock>> {
    let instance = daemon_config.hello.sender.instance.clone();
    let lock = tokio::select! {
        lock = InstanceLock::acquire(&instance, daemon_config.scope_hash()) => lock?,
        () = signals::wait_for_shutdown(shutdown_rx) => return Ok(None),
    };
    daemon_config.set_instance(&lock.name);
    Ok(Some(lock))
}

/// Receivers of the plan in the hello and VIP threads: interfaces, placements and traffic rules.
struct PlanReceivers {
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    placements_rx: watch::Receiver<Arc<BTreeSet<InterfaceVip>>>,
    traffic_rx: watch::Receiver<LatestPortRules>,
}

/// Senders for everything that applies the plan.
struct PlanSenders {
    interfaces_tx: watch::Sender<Arc<InterfaceInputs>>,
    placements_tx: watch::Sender<Arc<BTreeSet<InterfaceVip>>>,
    advertisements_tx: watch::Sender<Arc<Advertisements>>,
    traffic_tx: watch::Sender<LatestPortRules>,
    labels_tx: watch::Sender<LabelChanges>,
    dns_names_tx: watch::Sender<Vec<String>>,
    port_mappings_tx: watch::Sender<Arc<PlannedMappings>>,
}

/// Returns the options of the BGP speaker, or `None` where BGP is off.
fn speaker_options(config: &Config) -> Option<bgp::SpeakerOptions> {
    let listens = config.bgp.as_ref()?.listen;
    Some(bgp::SpeakerOptions {
        node: config.node.clone(),
        listen: listens.then_some(BGP_PORT),
        graceful_restart: Some(GRACEFUL_RESTART_TIME),
    })
}

/// The ownership source and the VIP thread, with their channels.
struct Threads {
    ownership_source: OwnershipSource,
    vip_thread_ended: oneshot::Receiver<anyhow::Result<()>>,
    hello_heartbeat: Heartbeat,
    vips_heartbeat: Heartbeat,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    vips_shutdown_tx: watch::Sender<bool>,
}

impl Threads {
    fn start(
        daemon_config: &DaemonConfig,
        key: Option<HelloKey>,
        client: kube::Client,
        clock: Clock,
        all_metrics: &AllMetrics,
        plan_receivers: PlanReceivers,
    ) -> anyhow::Result<Self> {
        let PlanReceivers { interfaces_rx, placements_rx, traffic_rx } = plan_receivers;
        let hello = hello_options(daemon_config, key);
        let boot_id = election::boot_id();
        let hello_heartbeat = Heartbeat::new(
            clock,
            hello.as_ref().map_or(MIN_FENCE_TIME, |hello| hello.fence_timeout / 2),
        );
        let vips_heartbeat = Heartbeat::new(clock, STALL_TIMEOUT);
        let (ownership_tx, ownership_rx) = watch::channel(Arc::default());
        let (installed_tx, installed_rx) = watch::channel(Arc::default());
        let (network_tx, network_rx) = watch::channel(Arc::default());
        let (vips_shutdown_tx, vips_shutdown_rx) = watch::channel(false);
        let instance = &daemon_config.hello.sender.instance;
        let left_to_kernel = hello
            .as_ref()
            .filter(|_| daemon_config.config.arp)
            .map(|_| vips_left_to_kernel(instance))
            .unwrap_or_default();
        let vip_options = manager::VipManagerConfig {
            instance: daemon_config.hello.sender.instance.clone(),
            arp: daemon_config.config.arp,
            loopback_is_global: daemon_config.lo_global_scope,
            own_hello: hello.as_ref().map(|hello| election::fence_match(hello, boot_id)),
            lease_duration: daemon_config.election.settings.duration,
            fence_timeout: hello.as_ref().map_or(MIN_FENCE_TIME, |hello| hello.fence_timeout),
            left_to_kernel: left_to_kernel.keys().cloned().collect(),
            announce_interval: daemon_config.arp_interval.0,
            election_heartbeat: hello_heartbeat.clone(),
            heartbeat: vips_heartbeat.clone(),
        };
        let metrics = all_metrics.forwarding.clone();
        let (forwarding_tables, forwarding) =
            ForwardingTables::start(instance, keeps_connections(daemon_config), clock, metrics)
                .unzip();
        let ownership = ownership_rx.clone();
        let inputs = manager::VipManagerInputs {
            ownership_rx: ownership,
            routed_vips_rx: placements_rx,
            port_rules_rx: traffic_rx,
            forwarding: forwarding_tables,
            shutdown_rx: vips_shutdown_rx,
        };
        let outputs = manager::VipManagerOutputs { installed_tx, network_tx };
        let vip_thread_ended =
            manager::start(vip_options, all_metrics.vips.clone(), inputs, outputs)?;
        let channels = OwnershipChannels {
            client,
            clock,
            heartbeat: hello_heartbeat.clone(),
            interfaces_rx,
            installed_rx: installed_rx.clone(),
            ownership_tx,
            left_to_kernel,
            forwarding,
        };
        let ownership_source = match hello {
            Some(hello) => ownership_source::start_hello_election(
                daemon_config,
                hello,
                boot_id,
                channels,
                all_metrics,
            )?,
            None => ownership_source::start_lease_election(daemon_config, channels, all_metrics),
        };
        Ok(Self {
            ownership_source,
            vip_thread_ended,
            hello_heartbeat,
            vips_heartbeat,
            ownership_rx,
            installed_rx,
            network_rx,
            vips_shutdown_tx,
        })
    }

    /// Splits the threads into the inputs of the controller loop and the tasks that it supervises.
    fn into_inputs_and_tasks(
        self,
        (events_rx, shutdown_rx, status_requests_rx): (
            mpsc::Receiver<Event>,
            watch::Receiver<bool>,
            mpsc::Receiver<oneshot::Sender<ServiceReport>>,
        ),
        background_tasks: Vec<AbortOnDrop<()>>,
        speaker: Option<SpeakerHandle>,
    ) -> (ControllerInputs, ControllerTasks) {
        let inputs = ControllerInputs {
            events_rx,
            ownership_rx: self.ownership_rx,
            installed_rx: self.installed_rx,
            ownership_events_rx: self.ownership_source.events_rx,
            shutdown_rx,
            status_requests_rx,
        };
        let tasks = ControllerTasks {
            background: background_tasks,
            election_ended: self.ownership_source.ended,
            vip_thread: self.vip_thread_ended,
            vip_shutdown_tx: self.vips_shutdown_tx,
            lease_sync: self.ownership_source.lease_sync,
            lease_shutdown_tx: self.ownership_source.lease_shutdown_tx,
            bgp_speaker: speaker,
        };
        (inputs, tasks)
    }

    fn start_dhcp(
        &self,
        daemon_config: &DaemonConfig,
        events_tx: &mpsc::Sender<Event>,
    ) -> anyhow::Result<DhcpHandle> {
        let (instance, attempts) =
            (daemon_config.hello.sender.instance.clone(), daemon_config.config.dhcp.attempts);
        DhcpHandle::start(instance, attempts, self.network_rx.clone(), events_tx.clone())
    }

    /// Returns the watchdogs of both threads and of the controller loop.
    fn watchdogs(&self, main: &Heartbeat) -> Watchdogs {
        Watchdogs {
            hello_thread: self.hello_heartbeat.clone(),
            vip_thread: self.vips_heartbeat.clone(),
            controller: main.clone(),
        }
    }

    /// Returns the collector behind `/status`.
    fn status_collector(
        &self,
        sender: Sender,
        clock: Clock,
        services: mpsc::Sender<oneshot::Sender<ServiceReport>>,
        interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
        address_metrics: AddressMetrics,
    ) -> StatusCollector {
        StatusCollector {
            sender,
            clock,
            hello_requests_tx: self.ownership_source.status_requests.clone(),
            service_requests_tx: services,
            interfaces_rx,
            ownership_rx: self.ownership_rx.clone(),
            installed_rx: self.installed_rx.clone(),
            cache: Mutex::default(),
            address_metrics,
            addresses_updated_at: Mutex::default(),
        }
    }
}

/// Starts the HTTP servers for metrics, status and probes.
fn spawn_http_servers(
    daemon_config: &DaemonConfig,
    registry: Registry,
    handlers: Handlers,
) -> Vec<AbortOnDrop<()>> {
    let probes = daemon_config
        .probes_address
        .map(|address| http_admin::serve_probes(address, handlers.clone()));
    let admin = daemon_config
        .http_address
        .map(|address| http_admin::serve(address, Arc::new(registry), handlers));
    admin.map(AbortOnDrop::spawn).into_iter().chain(probes.map(AbortOnDrop::spawn)).collect()
}

/// Connects to the API server. With a control-plane VIP it does not wait for one: the VIP is needed before any API
/// server runs.
async fn connect_kube(
    daemon_config: &DaemonConfig,
    all_metrics: &AllMetrics,
) -> anyhow::Result<KubeConnection> {
    let (kubeconfigs, requests) = (&daemon_config.kubeconfig_search, &all_metrics.requests);
    if daemon_config.config.control_plane.is_some() {
        return Ok(kube_client::connect_lazily(kubeconfigs, requests));
    }
    Ok(kube_client::connect(kubeconfigs, requests).await?)
}

/// Returns the client that writes Leases. Where the control-plane VIP depends on a Lease alone, it is a client of the
/// API server on this host: an owner whose API server fails cannot renew, and the VIP moves to a node whose API server
/// works.
fn lease_client(
    daemon_config: &DaemonConfig,
    client: &kube::Client,
    local: Option<&LocalApiServer>,
) -> kube::Client {
    let lease_decides = daemon_config.hello.interval.is_none() && !daemon_config.config.services;
    local.filter(|_| lease_decides).map_or_else(|| client.clone(), LocalApiServer::client)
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
        let health = local
            .map(|server| health_probes::run_api_server_probe(server, clock, events_tx.clone()));
        let health_probe = daemon_config.health_check.clone().zip(health_client);
        let health_probe = health_probe.map(|(it, http_client)| {
            health_probes::run_control_plane_check(it, http_client, events_tx.clone())
        });
        background_tasks.extend(
            std::iter::once(AbortOnDrop::spawn(names)).chain(health.map(AbortOnDrop::spawn)),
        );
        background_tasks.extend(health_probe.map(AbortOnDrop::spawn));
    }
    if daemon_config.config.services {
        background_tasks.push(AbortOnDrop::spawn(health_probes::run_kube_proxy_probe(
            health_probes::KUBE_PROXY_HEALTHZ,
            health_probes::KUBE_PROXY_PROBE_INTERVAL,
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

/// Starts the watch for addresses of Nodes, if other controllers write the status of Services.
fn spawn_node_address_watch(
    client: &kube::Client,
    config: &Config,
    events_tx: &mpsc::Sender<Event>,
) -> Option<AbortOnDrop<()>> {
    let needed = config.services && !config.update_status;
    needed.then(|| {
        AbortOnDrop::spawn(node_addresses::watch_node_addresses(client.clone(), events_tx.clone()))
    })
}

/// Starts the task that writes the labels of our Node.
fn spawn_node_labeler(
    client: &kube::Client,
    config: &Config,
) -> (watch::Sender<LabelChanges>, AbortOnDrop<()>) {
    let (labels_tx, labels_rx) = watch::channel(LabelChanges::default());
    (
        labels_tx,
        AbortOnDrop::spawn(node_labels::run_node_labeler(
            client.clone(),
            config.node.clone(),
            labels_rx,
        )),
    )
}

fn plan_sinks(
    client: kube::Client,
    clock: Clock,
    plan_senders: PlanSenders,
    routes: RouteSyncHandle,
    dhcp: DhcpHandle,
    recorder: EventRecorder,
) -> PlanSinks {
    let PlanSenders {
        interfaces_tx,
        placements_tx,
        advertisements_tx,
        traffic_tx,
        labels_tx,
        dns_names_tx,
        port_mappings_tx,
    } = plan_senders;
    PlanSinks {
        interfaces_tx,
        routed_vips_tx: placements_tx,
        advertisements_tx,
        routes,
        dhcp,
        port_rules_tx: traffic_tx,
        dns_names_tx,
        port_mappings_tx,
        // Ownership is settled by the election, and every write carries the resourceVersion that it was decided on.
        status_patches: PatchQueue::new(ServiceWriter::without_leadership(client, clock)),
        labels_tx,
        service_warnings: EventDeduplicator::new(recorder),
        rejections: BTreeMap::new(),
        node_errors: LogOnce::new(),
    }
}

/// Returns the hello options, signed with `key`, or `None` where hellos are off.
fn hello_options(daemon_config: &DaemonConfig, key: Option<HelloKey>) -> Option<HelloConfig> {
    let interval = daemon_config.hello.interval?;
    Some(HelloConfig {
        interval,
        port: daemon_config.hello.port,
        key: key.map(Arc::new),
        fence_timeout: MIN_FENCE_TIME.max(interval.saturating_mul(MIN_FENCE_HELLOS)),
        spread: daemon_config.config.ownership_mode == OwnershipMode::PerService,
    })
}
