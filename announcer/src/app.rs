//! Wiring: creates all parts in their start order and hands them to the controller loop.

mod cluster;
pub(crate) mod standalone;

use crate::admin::{self, OptionalStatus, STALL_TIMEOUT, StatusCollector, Watchdogs};
use crate::app::cluster::Cluster;
use crate::app::standalone::ConfigFollower;
use crate::balancer::{BalancerHandle, BalancerInputs, BalancerSettings};
use crate::bgp::{self, Advertisements, SpeakerHandle};
use crate::cloud::{CloudChannels, CloudHandle, metal_bgp};
use crate::config::{DaemonConfig, LoadedFiles};
use crate::controller::{Controller, ControllerInputs, ControllerTasks, PlanSinks};
use crate::dhcp::DhcpHandle;
use crate::election::address_metrics::AddressMetrics;
use crate::election::reporter::OwnershipReporter;
use crate::election::{self, HelloConfig};
use crate::fence::PreviousFences;
use crate::forwarding::ForwardingTables;
use crate::heartbeat::Heartbeat;
use crate::instance_lock::InstanceLock;
use crate::k8s::service_status::StatusPatch;
use crate::metrics::AllMetrics;
use crate::net::link_monitor;
use crate::ownership_source::{self, OwnerRecord, OwnershipChannels, OwnershipSource};
use crate::port_mapping;
use crate::raft::RaftOptions;
use crate::reload::{ConfigSources, Reloader};
use crate::routing_table::RouteSyncHandle;
use crate::service_warnings::WarningReporter;
use crate::vip::manager::{self, LatestPortRules};
use announcer_core::cloud::Recorder;
use announcer_core::election::ElectionPolicy;
use announcer_core::election::frame::HelloKey;
use announcer_core::forwarding::JOIN_TIME;
use announcer_core::model::bgp_peer::BGP_PORT;
use announcer_core::model::config::{Config, OwnershipMode};
use announcer_core::model::hello::Sender;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceVip;
use announcer_core::model::interface_input::{InstalledByInterface, InterfaceInputs};
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::Planner;
use announcer_core::planner::node::LabelChanges;
use announcer_core::planner::state::Event;
use announcer_core::planner::unannounced::WantedProbes;
use announcer_core::port_mapping::plan::PlannedMappings;
use announcer_core::raft::RaftConfig;
use announcer_core::status::ServiceReport;
use anyhow::Context;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use shared::events::EventRecorder;
use shared::http_admin::{self, Handlers};
use shared::signals;
use shared::tasks::AbortOnDrop;
use shared::work_queue::PatchQueue;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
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

/// Runs until SIGTERM or SIGINT. `loaded_files` are the files that `daemon_config` names, `sources` what it was made of.
///
/// # Errors
/// No cluster configuration is found, or an essential task has ended.
pub async fn run(
    mut daemon_config: DaemonConfig,
    loaded_files: LoadedFiles,
    sources: ConfigSources,
) -> anyhow::Result<()> {
    let mut shutdown_rx = signals::shutdown_signal().context("cannot install signal handlers")?;
    let mut registry = Registry::default();
    let all_metrics = AllMetrics::register(&mut registry, &daemon_config);
    let mut background_tasks = Vec::new();
    let mut optional = OptionalStatus::default();
    let config_rx =
        follow_config(&daemon_config, sources, &all_metrics, &mut optional, &mut background_tasks)?;
    let Some(_instance_lock) = lock_instance(&mut daemon_config, &mut shutdown_rx).await? else {
        return Ok(());
    };
    let clock = Clock::start();
    let (events_tx, events_rx) = mpsc::channel(EVENT_QUEUE);
    let cluster = Cluster::connect(&mut daemon_config, &all_metrics).await?;
    let record = match &cluster {
        Some(cluster) => OwnerRecord::Leases(cluster.lease_client(&daemon_config)),
        None => {
            let (raft_tx, raft_rx) = watch::channel(None);
            let (config_rx, events_tx) = (config_rx.clone(), events_tx.clone());
            let follower = ConfigFollower { config_rx, raft_tx, events_tx, clock };
            background_tasks.push(AbortOnDrop::spawn(follower.run()));
            raft_record(raft_rx, &loaded_files, &all_metrics, &mut optional)
        }
    };
    let recorder = match &cluster {
        Some(cluster) => {
            cluster.start_recorder(&daemon_config, &all_metrics, &mut background_tasks)
        }
        None => EventRecorder::without_writer(all_metrics.events.clone()),
    };
    let (senders, plan_receivers) = plan_channels();
    let threads = Threads::start(
        &daemon_config,
        loaded_files.hello_key,
        record,
        clock,
        &all_metrics,
        plan_receivers,
    )?;
    let speaker_metrics = (all_metrics.bgp.clone(), all_metrics.bfd.clone());
    let start_speaker = |it| SpeakerHandle::start(it, clock, speaker_metrics, recorder.clone());
    let speaker = speaker_options(&daemon_config.config).map(start_speaker).transpose()?;
    let balancer = runs_balancer(&daemon_config).then(|| {
        let (settings_rx, task) = follow_balancer_settings(config_rx);
        background_tasks.push(task);
        let inputs = balancer_inputs(settings_rx, &senders, cluster.as_ref(), &threads);
        let instance = daemon_config.hello.sender.instance.clone();
        BalancerHandle::start(instance, clock, all_metrics.balancer.clone(), inputs)
    });
    let balancer = balancer.transpose()?;
    optional.balancers = balancer.as_ref().map(BalancerHandle::observer);
    match (&cluster, &balancer) {
        (Some(cluster), _) => background_tasks.extend(cluster.spawn_tasks(
            &daemon_config,
            &threads,
            loaded_files.health_client,
            clock,
            (&events_tx, &senders),
        )),
        (None, Some(balancer)) => background_tasks.push(AbortOnDrop::spawn(
            standalone::report_health(balancer.observer(), events_tx.clone()),
        )),
        (None, None) => {}
    }
    let mut parts = StartedParts {
        threads,
        senders,
        recorder,
        speaker,
        balancer,
        cloud: None,
        cluster,
        background_tasks,
    };
    parts.start_cloud(&daemon_config, clock, &all_metrics, &events_tx)?;
    optional.cloud_notes_rx = parts.cloud.as_ref().map(|it| it.notes_rx.clone());
    let admin = (registry, all_metrics, optional);
    run_controller(daemon_config, clock, parts, admin, (events_tx, events_rx), shutdown_rx).await
}

/// The parts that run before the controller does.
struct StartedParts {
    threads: Threads,
    senders: PlanSenders,
    recorder: EventRecorder,
    speaker: Option<SpeakerHandle>,
    balancer: Option<BalancerHandle>,
    cloud: Option<CloudHandle>,
    cluster: Option<Cluster>,
    background_tasks: Vec<AbortOnDrop<()>>,
}

impl StartedParts {
    /// Starts the tasks that use the API of a cloud or run the notify command, as far as they are configured.
    fn start_cloud(
        &mut self,
        daemon_config: &DaemonConfig,
        clock: Clock,
        all_metrics: &AllMetrics,
        events_tx: &mpsc::Sender<Event>,
    ) -> anyhow::Result<()> {
        let (config, node) = (&daemon_config.cloud, &daemon_config.config.node);
        let (provider_id_tx, provider_id_rx) = watch::channel(config.provider_id.clone());
        let cluster = self.cluster.as_ref().filter(|_| config.needs_node_provider_id());
        self.background_tasks
            .extend(cluster.map(|it| it.spawn_provider_id_reader(node.clone(), provider_id_tx)));
        self.background_tasks.extend(metal_bgp::start(
            config,
            node,
            clock,
            &all_metrics.cloud,
            events_tx,
        )?);
        let channels = CloudChannels {
            interfaces_rx: self.senders.interfaces_tx.subscribe(),
            ownership_rx: self.threads.ownership_rx.clone(),
            recorder: owner_recorder(daemon_config),
            records_rx: self.threads.ownership_source.records_rx.clone(),
            provider_id_rx,
            events_tx: events_tx.clone(),
        };
        self.cloud = CloudHandle::start(config, node, clock, all_metrics.cloud.clone(), channels)?;
        Ok(())
    }
}

/// Starts the HTTP servers and what only the plan drives, and runs the controller until the shutdown.
async fn run_controller(
    daemon_config: DaemonConfig,
    clock: Clock,
    parts: StartedParts,
    (registry, all_metrics, optional): (Registry, AllMetrics, OptionalStatus),
    (events_tx, events_rx): (mpsc::Sender<Event>, mpsc::Receiver<Event>),
    shutdown_rx: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let StartedParts {
        threads,
        senders,
        recorder,
        speaker,
        balancer,
        cloud,
        cluster,
        mut background_tasks,
    } = parts;
    let heartbeat = Heartbeat::new(clock, STALL_TIMEOUT);
    let (unready_tx, unready_rx) = watch::channel(Some("starting".to_owned()));
    let (status_requests_tx, status_requests_rx) = mpsc::channel(STATUS_REQUEST_QUEUE);
    let sender = daemon_config.hello.sender.clone();
    let interfaces_rx = senders.interfaces_tx.subscribe();
    let collector = threads.status_collector(
        sender,
        clock,
        status_requests_tx,
        interfaces_rx,
        (all_metrics.addresses, optional),
    );
    let bgp_status = bgp::status_provider(speaker.as_ref());
    let own_addresses =
        admin::own_addresses(threads.network_rx.clone(), senders.balancer_vips_tx.subscribe());
    let handlers = admin::http_handlers(
        threads.watchdogs(&heartbeat),
        unready_rx,
        collector,
        bgp_status,
        own_addresses,
    );
    let dump = admin::dump_on_signal(handlers.status_handlers.clone())
        .context("cannot install signal handlers")?;
    let _http_servers = spawn_http_servers(&daemon_config, registry, handlers);
    let (port_mappings_tx, mapper) = port_mapping::start(clock, &threads.network_rx, &events_tx);
    let features = FeatureSinks {
        advertisements_tx: speaker
            .as_ref()
            .map(|it| it.advertisements_tx.clone())
            .unwrap_or_default(),
        port_mappings_tx,
        dhcp: threads.start_dhcp(&daemon_config, &events_tx)?,
        routes: RouteSyncHandle::start(daemon_config.config.routing_table),
        status_patches: cluster.map(|it| it.status_patches(clock)),
    };
    let network_changes = link_monitor::forward_changes(threads.network_rx.clone(), events_tx);
    background_tasks.extend([
        AbortOnDrop::spawn(network_changes),
        AbortOnDrop::spawn(dump),
        mapper,
    ]);
    let mut controller = Controller {
        ownership_reporter: OwnershipReporter::new(
            daemon_config.config.node.clone(),
            clock,
            recorder.clone(),
        ),
        hands_over_at_shutdown: election_policy(&daemon_config).hand_over_at_shutdown,
        planner: planner(daemon_config),
        clock,
        sinks: plan_sinks(senders, features, recorder),
        not_ready_tx: unready_tx,
        heartbeat,
        metrics: all_metrics.controller,
    };
    let (inputs, tasks) = threads.into_inputs_and_tasks(
        (events_rx, shutdown_rx, status_requests_rx),
        background_tasks,
        (speaker, balancer, cloud),
    );
    controller.run(inputs, tasks).await
}

/// Returns the raft group as the record of owners, and makes it a part of the status.
fn raft_record(
    config_rx: watch::Receiver<Option<RaftConfig>>,
    loaded_files: &LoadedFiles,
    all_metrics: &AllMetrics,
    optional: &mut OptionalStatus,
) -> OwnerRecord {
    let (status_tx, status_rx) = watch::channel(None);
    optional.raft_rx = Some(status_rx);
    let (key, metrics) = (loaded_files.hello_key.clone(), all_metrics.raft.clone());
    OwnerRecord::Raft(RaftOptions { config_rx, key, status_tx, metrics })
}

fn balancer_inputs(
    settings_rx: watch::Receiver<BalancerSettings>,
    senders: &PlanSenders,
    cluster: Option<&Cluster>,
    threads: &Threads,
) -> BalancerInputs {
    BalancerInputs {
        settings_rx,
        vips_rx: senders.balancer_vips_tx.subscribe(),
        api_servers_rx: cluster.map_or_else(|| watch::channel(Vec::new()).1, Cluster::api_servers),
        network_rx: threads.network_rx.clone(),
    }
}

/// Returns whether the process has a load balancer, or may get one by a reload.
const fn runs_balancer(daemon_config: &DaemonConfig) -> bool {
    daemon_config.standalone.is_some() || !daemon_config.load_balancers.is_empty()
}

/// Returns the configuration in use. It follows the file where that has peers or load balancers.
fn follow_config(
    daemon_config: &DaemonConfig,
    sources: ConfigSources,
    all_metrics: &AllMetrics,
    optional: &mut OptionalStatus,
    background_tasks: &mut Vec<AbortOnDrop<()>>,
) -> anyhow::Result<watch::Receiver<Arc<DaemonConfig>>> {
    let (config_tx, config_rx) = watch::channel(Arc::new(daemon_config.clone()));
    if runs_balancer(daemon_config) {
        let (note_tx, note_rx) = watch::channel(None);
        let reloader =
            Reloader { sources, config_tx, note_tx, metrics: all_metrics.reload.clone() };
        background_tasks.push(AbortOnDrop::spawn(
            reloader.into_task().context("cannot install signal handlers")?,
        ));
        optional.reload_note_rx = Some(note_rx);
    }
    Ok(config_rx)
}

/// Returns the settings of the load balancer, and the task that keeps them up to date.
fn follow_balancer_settings(
    mut config_rx: watch::Receiver<Arc<DaemonConfig>>,
) -> (watch::Receiver<BalancerSettings>, AbortOnDrop<()>) {
    let (settings_tx, settings_rx) = watch::channel(BalancerSettings::default());
    config_rx.mark_changed();
    let task = AbortOnDrop::spawn(async move {
        while config_rx.changed().await.is_ok() {
            let config = Arc::clone(&config_rx.borrow_and_update());
            let peers = config
                .standalone
                .iter()
                .flat_map(|it| it.peers())
                .map(|it| it.host.clone())
                .collect();
            settings_tx.send_replace(BalancerSettings {
                load_balancers: config.load_balancers.clone(),
                peers,
            });
        }
    });
    (settings_rx, task)
}

fn election_policy(daemon_config: &DaemonConfig) -> ElectionPolicy {
    let policy = match &daemon_config.standalone {
        Some(it) => ElectionPolicy::standalone(it.start_as_leader || it.remote_peers.is_empty()),
        None => ElectionPolicy {
            hand_over_at_shutdown: runs_balancer(daemon_config),
            ..ElectionPolicy::default()
        },
    };
    ElectionPolicy { in_cloud: owner_recorder(daemon_config) != Recorder::None, ..policy }
}

/// Returns what tells a node in a cloud whether another one owns an address.
fn owner_recorder(daemon_config: &DaemonConfig) -> Recorder {
    match &daemon_config.standalone {
        _ if !daemon_config.config.cloud => Recorder::None,
        Some(standalone) if standalone.remote_peers.is_empty() => Recorder::None,
        Some(standalone) if standalone.remote_peers.len() == 1 => Recorder::RaftOfTwo,
        Some(_) => Recorder::Raft,
        None if daemon_config.hello.interval.is_some() => Recorder::Leases,
        None => Recorder::None,
    }
}

fn planner(daemon_config: DaemonConfig) -> Planner {
    let waits_for_rules = daemon_config.keeps_connections() && !daemon_config.config.arp;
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

/// Senders for everything that applies the plan and is started with a receiver.
#[derive(Default)]
struct PlanSenders {
    interfaces_tx: watch::Sender<Arc<InterfaceInputs>>,
    placements_tx: watch::Sender<Arc<BTreeSet<InterfaceVip>>>,
    traffic_tx: watch::Sender<LatestPortRules>,
    labels_tx: watch::Sender<LabelChanges>,
    dns_names_tx: watch::Sender<Vec<String>>,
    probes_tx: watch::Sender<WantedProbes>,
    balancer_vips_tx: watch::Sender<Option<BTreeSet<IpAddr>>>,
}

fn plan_channels() -> (PlanSenders, PlanReceivers) {
    let senders = PlanSenders::default();
    let receivers = PlanReceivers {
        interfaces_rx: senders.interfaces_tx.subscribe(),
        placements_rx: senders.placements_tx.subscribe(),
        traffic_rx: senders.traffic_tx.subscribe(),
    };
    (senders, receivers)
}

/// What features return for their part of the plan.
struct FeatureSinks {
    advertisements_tx: watch::Sender<Arc<Advertisements>>,
    port_mappings_tx: watch::Sender<Arc<PlannedMappings>>,
    dhcp: DhcpHandle,
    routes: RouteSyncHandle,
    status_patches: Option<PatchQueue<StatusPatch>>,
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
        record: OwnerRecord,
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
        let previous = hello
            .as_ref()
            .filter(|_| daemon_config.config.arp)
            .map(|_| PreviousFences::read(instance))
            .unwrap_or_default();
        let left_to_kernel = previous.left_to_kernel.clone();
        let vip_options = manager::VipManagerConfig {
            instance: daemon_config.hello.sender.instance.clone(),
            arp: daemon_config.config.arp,
            loopback_is_global: daemon_config.lo_global_scope,
            own_hello: hello.as_ref().map(|hello| election::fence_match(hello, boot_id)),
            lease_duration: daemon_config.election.settings.duration,
            fence_timeout: hello.as_ref().map_or(MIN_FENCE_TIME, |hello| hello.fence_timeout),
            previous,
            announce_interval: Some(daemon_config.arp_interval.0)
                .filter(|_| daemon_config.standalone.as_ref().is_none_or(|it| it.announces)),
            election_heartbeat: hello_heartbeat.clone(),
            heartbeat: vips_heartbeat.clone(),
        };
        let metrics = all_metrics.forwarding.clone();
        let (forwarding_tables, forwarding) =
            ForwardingTables::start(instance, daemon_config.keeps_connections(), clock, metrics)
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
            clock,
            heartbeat: hello_heartbeat.clone(),
            interfaces_rx,
            installed_rx: installed_rx.clone(),
            ownership_tx,
            left_to_kernel,
            forwarding,
        };
        let ownership_source = match (hello, record) {
            (Some(hello), record) => ownership_source::start_hello_election(
                daemon_config,
                hello,
                boot_id,
                record,
                channels,
                all_metrics,
            )?,
            (None, OwnerRecord::Leases(client)) => {
                ownership_source::start_lease_election(daemon_config, client, channels, all_metrics)
            }
            (None, OwnerRecord::Raft(_)) => anyhow::bail!("hellos cannot be off outside a cluster"),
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
        (speaker, balancer, cloud): (
            Option<SpeakerHandle>,
            Option<BalancerHandle>,
            Option<CloudHandle>,
        ),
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
            balancer,
            cloud,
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
        (address_metrics, optional): (AddressMetrics, OptionalStatus),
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
            optional,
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

fn plan_sinks(senders: PlanSenders, features: FeatureSinks, recorder: EventRecorder) -> PlanSinks {
    PlanSinks {
        interfaces_tx: senders.interfaces_tx,
        routed_vips_tx: senders.placements_tx,
        advertisements_tx: features.advertisements_tx,
        routes: features.routes,
        dhcp: features.dhcp,
        port_rules_tx: senders.traffic_tx,
        dns_names_tx: senders.dns_names_tx,
        probes_tx: senders.probes_tx,
        port_mappings_tx: features.port_mappings_tx,
        status_patches: features.status_patches,
        balancer_vips_tx: senders.balancer_vips_tx,
        labels_tx: senders.labels_tx,
        service_warnings: WarningReporter::new(recorder),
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
        policy: election_policy(daemon_config),
    })
}
