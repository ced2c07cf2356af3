//! What all features may use: clock, configuration, the connection to the cluster, and the channels between them. It is made
//! before any feature starts, so none needs a handle of another.

use crate::config::{DaemonConfig, LoadedFiles};
use crate::daemon::Daemon;
use crate::heartbeat::Heartbeat;
use crate::k8s::cluster_id::ClusterIdState;
use crate::k8s::lease_owner::LeaseOwner;
use crate::k8s::view::ViewState;
use crate::net::kube_proxy::KubeProxy;
use announcer_core::balancer::Frontend;
use announcer_core::election::ElectionEvent;
use announcer_core::election::fence_time::{max_delay, short_fence_time};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::model::forwarding_advert::{RingRequest, RingState};
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::hello::BootId;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::inherited_vips::InheritedByInterface;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{InstalledByInterface, InterfaceInputs};
use announcer_core::model::port_blocks::AnswerState;
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::state::Event;
use announcer_core::status::ServiceReport;
use shared::clock::Clock;
use shared::events::{EventMetrics, EventRecorder};
use shared::http_admin::AddressFilter;
use shared::kube_client::KubeConnection;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use types::address::MacAddress;
use types::address::Vip;

/// Capacity of the event queue; watchers wait while it is full.
const EVENT_QUEUE: usize = 4096;
/// Events of the election that can be queued; more are dropped.
const ELECTION_EVENT_QUEUE: usize = 8_192;
/// Capacity of the queue of status requests.
const REPORT_REQUEST_QUEUE: usize = 8;
/// Address conflicts that wait for a receiver; more replace the oldest.
const CONFLICT_QUEUE: usize = 256;

/// An event of the election for the log, Events and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InterfaceEvent {
    /// The interface.
    pub interface: InterfaceName,
    /// The event.
    pub event: ElectionEvent,
}

/// Shared by all features. Each channel has one writer, which its comment names.
pub(crate) struct Context {
    pub(crate) clock: Clock,
    /// Random number that distinguishes this process from earlier ones and from others of the same name.
    pub(crate) boot_id: BootId,
    /// The configuration at the start.
    pub(crate) config: DaemonConfig,
    /// The configuration as its file is now, where the process follows that.
    pub(crate) latest_config_rx: watch::Receiver<Arc<DaemonConfig>>,
    pub(crate) files: LoadedFiles,
    /// `None` outside a cluster.
    pub(crate) cluster: Option<KubeConnection>,
    /// Writes Kubernetes Events.
    pub(crate) recorder: EventRecorder,
    /// Of what decides on ownership. Nobody acts on its decisions while it is late.
    pub(crate) election_heartbeat: Heartbeat,
    /// Asked before each ARP or NDP frame.
    pub(crate) arp_budget: ArpBudget,
    /// To the planner.
    pub(crate) events_tx: mpsc::Sender<Event>,
    /// To the controller, for the log and Events.
    pub(crate) election_events_tx: mpsc::Sender<InterfaceEvent>,
    /// To the controller, which answers with what it knows of Services.
    pub(crate) report_requests_tx: mpsc::Sender<oneshot::Sender<ServiceReport>>,
    /// From the controller: why this node is not ready; `None` when it is.
    pub(crate) not_ready: watch::Sender<Option<String>>,
    /// The BGP peers with an established session.
    pub(crate) bgp_sessions: watch::Sender<BTreeSet<PeerName>>,
    /// From the controller: an owned address, and the host that keeps answering for it.
    pub(crate) conflicts: broadcast::Sender<(IpAddr, MacAddress)>,
    /// From the controller: interfaces, each with the VIP groups that this node is a candidate for.
    pub(crate) interfaces: watch::Sender<Arc<InterfaceInputs>>,
    /// From the controller: the control-plane addresses; `None` until they are known.
    pub(crate) control_plane: watch::Sender<Option<BTreeSet<IpAddr>>>,
    /// From the election: the VIP groups that this node owns.
    pub(crate) ownership: watch::Sender<Arc<OwnershipByInterface>>,
    /// From the election: what is heard of other members.
    pub(crate) heard: watch::Sender<Arc<HeardMembers>>,
    /// From the Leases or the raft log: the owners that they name; `None` until they were read.
    pub(crate) records: watch::Sender<Option<Arc<RecordedOwners>>>,
    /// From the VIP thread: the VIPs on interfaces.
    pub(crate) installed: watch::Sender<Arc<InstalledByInterface>>,
    /// From the VIP thread: interfaces, addresses and default routes.
    pub(crate) network: watch::Sender<Arc<HostNetwork>>,
    /// To the VIP thread: what becomes of the VIPs of the process before this one.
    pub(crate) inherited: watch::Sender<InheritedByInterface>,
    /// To the VIP thread: addresses that routers may still send here while this process starts, or after it has ended.
    pub(crate) still_routed: watch::Sender<BTreeSet<Vip>>,
    /// How long the kernel answers without hellos. A reload may change it.
    pub(crate) fence_time: watch::Sender<Duration>,
    /// From the watch of Nodes.
    pub(crate) lease_owner: LeaseOwner,
    pub(crate) rings: RingChannels,
    /// From direct server return: whether the answers to connections of egress arrive.
    pub(crate) answers: watch::Sender<AnswerState>,
    /// From the load balancer: those that take no connections, or whose checks fail.
    pub(crate) unhealthy_balancers: watch::Sender<UnhealthyBalancers>,
    /// From the watch of Services: the identity of the cluster.
    pub(crate) cluster_id: watch::Sender<ClusterIdState>,
    /// From the watches and the check of the API: how current Services and EndpointSlices are.
    pub(crate) view: ViewState,
    /// Asks kube-proxy. Its watcher says where.
    pub(crate) kube_proxy: KubeProxy,
}

/// Channels of the rings that keep connections, which the hello thread runs.
#[derive(Debug, Clone, Default)]
pub struct RingChannels {
    /// Written by DSR.
    pub(crate) requests: watch::Sender<BTreeMap<InterfaceName, Arc<RingRequest>>>,
    /// Written by the hello thread, for the interfaces with a request.
    pub(crate) states: watch::Sender<BTreeMap<InterfaceName, RingState>>,
    /// Written by the nftables thread: this node is in a ring as a former owner, or with a share of DSR.
    pub(crate) keeps_connections: watch::Sender<bool>,
}

/// The controller's ends of the queues.
pub(crate) struct Queues {
    pub(crate) events_rx: mpsc::Receiver<Event>,
    pub(crate) election_events_rx: mpsc::Receiver<InterfaceEvent>,
    pub(crate) report_requests_rx: mpsc::Receiver<oneshot::Sender<ServiceReport>>,
}

/// The load balancers that do not work well.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct UnhealthyBalancers {
    /// They take no connections.
    pub(crate) refusing: BTreeSet<Frontend>,
    /// None of their backends has passed its last check.
    pub(crate) failing: BTreeSet<Frontend>,
}

impl Context {
    /// Returns a filter for the VIPs of a host outside a cluster. Their clients may be the public, so what listens on all
    /// addresses has to tell them from the host's own.
    pub(crate) fn standalone_vip_filter(&self) -> AddressFilter {
        if self.config.mode.standalone().is_none() {
            return Arc::new(|_| false);
        }
        let (vips_rx, network_rx) = (self.control_plane.subscribe(), self.network.subscribe());
        Arc::new(move |ip| {
            let is_configured = vips_rx.borrow().as_ref().is_some_and(|vips| vips.contains(&ip));
            is_configured && !network_rx.borrow().has_regular_address(ip)
        })
    }

    /// Creates all channels, and starts the task that writes Events.
    pub(crate) fn new(
        config: DaemonConfig,
        latest_config_rx: watch::Receiver<Arc<DaemonConfig>>,
        files: LoadedFiles,
        cluster: Option<KubeConnection>,
        daemon: &mut Daemon,
    ) -> (Self, Queues) {
        let clock = Clock::start();
        let metrics = EventMetrics::register(daemon.registry());
        let recorder = match &cluster {
            Some(cluster) => {
                let (recorder, writer) = EventRecorder::new(
                    cluster.client.clone(),
                    "kube-vip",
                    &config.planner.node.0,
                    metrics,
                );
                daemon.spawn("Event writer", writer);
                recorder
            }
            None => EventRecorder::without_writer(metrics),
        };
        let (events_tx, events_rx) = mpsc::channel(EVENT_QUEUE);
        let (election_events_tx, election_events_rx) = mpsc::channel(ELECTION_EVENT_QUEUE);
        let (report_requests_tx, report_requests_rx) = mpsc::channel(REPORT_REQUEST_QUEUE);
        let max_age = config.hello.interval.map_or(short_fence_time(Duration::ZERO), max_delay);
        let context = Self {
            clock,
            // The standard library seeds each of these from the random number generator of the system.
            boot_id: BootId(RandomState::new().hash_one(())),
            arp_budget: ArpBudget::new(config.arp_max_rate),
            inherited: watch::Sender::default(),
            still_routed: watch::Sender::default(),
            fence_time: watch::Sender::new(config.fence_timeout()),
            config,
            latest_config_rx,
            files,
            cluster,
            recorder,
            election_heartbeat: Heartbeat::new(clock, max_age),
            events_tx,
            election_events_tx,
            report_requests_tx,
            bgp_sessions: watch::Sender::new(BTreeSet::new()),
            not_ready: watch::Sender::new(Some("starting".to_owned())),
            conflicts: broadcast::Sender::new(CONFLICT_QUEUE),
            interfaces: watch::Sender::default(),
            control_plane: watch::Sender::default(),
            ownership: watch::Sender::default(),
            heard: watch::Sender::default(),
            records: watch::Sender::default(),
            installed: watch::Sender::default(),
            network: watch::Sender::default(),
            lease_owner: LeaseOwner::default(),
            rings: RingChannels::default(),
            answers: watch::Sender::default(),
            unhealthy_balancers: watch::Sender::default(),
            cluster_id: watch::Sender::default(),
            view: ViewState::default(),
            kube_proxy: KubeProxy::default(),
        };
        (context, Queues { events_rx, election_events_rx, report_requests_rx })
    }

    /// Returns the task that tells the planner the latest value of `values_rx`, so that its sender never waits. It never ends.
    pub(crate) fn report_changes<T: Send + Sync + 'static>(
        &self,
        mut values_rx: watch::Receiver<T>,
        to_event: fn(&T) -> Event,
    ) -> impl Future<Output = ()> + Send + use<T> {
        let events_tx = self.events_tx.clone();
        async move {
            while values_rx.changed().await.is_ok() {
                let event = to_event(&values_rx.borrow_and_update());
                let _ = events_tx.send(event).await;
            }
            std::future::pending().await
        }
    }
}
