//! The hello election: one thread that sends and receives hellos, and decides by them which VIP groups this node owns.
//!
//! ```text
//!   interfaces, groups -----+                           +--> ownership --> VIP thread
//!   installed VIPs ---------+--> election per interface +--> events -----> controller
//!   Leases -----------------+          ^                +--> hellos, ARP and NDP probes
//!   received frames -------------------+
//! ```

pub mod by_lease;
mod forwarder;
pub mod frame_codec;
pub mod interface_election;
pub mod metrics;
pub mod observer;
pub mod socket;
mod waiter;

use crate::context::{Context, InterfaceEvent};
use crate::daemon::Daemon;
use crate::election::forwarder::{ForwarderDriver, ForwarderInputs};
use crate::election::frame_codec::HelloCodec;
use crate::election::interface_election::InterfaceElection;
use crate::election::metrics::HelloMetrics;
use crate::election::waiter::{Waiter, Wakeup};
use crate::forwarding::ForwarderChannels;
use crate::heartbeat::Heartbeat;
use crate::vip::InheritedState;
use announcer_core::election::address_ownership::UnownedGroups;
use announcer_core::election::frame::{HelloKey, check_sender};
use announcer_core::election::report::ElectionReport;
use announcer_core::election::{ElectionEvent, ElectionOptions, ElectionPolicy};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::config::OwnershipMode;
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::hello::{BootId, Sender};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{InstalledByInterface, InterfaceInputs};
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::OwnershipByInterface;
use anyhow::Context as _;
use shared::clock::Clock;
use shared::tasks::{ThreadEnd, send_if_changed, spawn_thread_without_runtime};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use types::address::Vip;
use types::state_machine::Time;

/// Reports of all interfaces, for the status command.
pub type ElectionReports = BTreeMap<InterfaceName, ElectionReport>;

/// Request to the hello thread, with where to send the answer.
#[derive(Debug)]
pub enum ElectionRequest {
    /// Reports of all interfaces.
    Reports(oneshot::Sender<ElectionReports>),
    /// VIP groups without owner. This takes so little time that it may be asked for with each scrape of the metrics.
    UnownedGroups(oneshot::Sender<UnownedGroups>),
    /// Which of these addresses another node owns.
    VipsOfOtherNodes(BTreeSet<Vip>, oneshot::Sender<BTreeSet<Vip>>),
}

/// Asks the hello thread which of `vips` another node owns. Without hellos there is no such thread, and no address is returned.
pub(crate) async fn vips_of_other_nodes(
    requests_tx: &mpsc::Sender<ElectionRequest>,
    vips: BTreeSet<Vip>,
) -> BTreeSet<Vip> {
    let ask = async {
        let (reply_tx, reply_rx) = oneshot::channel();
        requests_tx.send(ElectionRequest::VipsOfOtherNodes(vips, reply_tx)).await.ok()?;
        reply_rx.await.ok()
    };
    tokio::time::timeout(REQUEST_TIMEOUT, ask).await.ok().flatten().unwrap_or_default()
}

/// Options of hellos.
#[derive(Debug, Clone)]
pub struct HelloOptions {
    /// Interval between two hellos of an owner.
    pub interval: Duration,
    /// The UDP port.
    pub port: u16,
    /// The key that signs them.
    pub key: Option<Arc<HelloKey>>,
    /// How long the kernel answers for a process that has stopped sending hellos.
    pub fence_time_rx: watch::Receiver<Duration>,
    /// Whether VIP groups are distributed evenly over the nodes.
    pub spread: bool,
    /// Rules for a process with a load balancer, or outside a cluster.
    pub policy: ElectionPolicy,
}

/// Configuration of the hello thread.
pub struct HelloThreadConfig {
    /// Name of this node and instance.
    pub sender: Sender,
    /// Random number of this process.
    pub boot_id: BootId,
    /// Options of hellos.
    pub hello: HelloOptions,
    /// VIPs that the kernel still answers for since the process before this one ended.
    pub left_to_kernel: BTreeMap<InterfaceName, BTreeSet<Vip>>,
    /// When the kernel is about to stop answering for them.
    pub take_back_by: Option<Time>,
    /// Channels to the forwarding tables, if connections are kept when their VIP moves.
    pub forwarding: Option<ForwarderChannels>,
    /// The budget for probes.
    pub arp_budget: ArpBudget,
    /// The clock of all state machines.
    pub clock: Clock,
    /// Heartbeat of this thread.
    pub heartbeat: Heartbeat,
    /// Metrics of the election.
    pub metrics: HelloMetrics,
}

/// Inputs of the thread, beside frames.
pub struct HelloThreadInputs {
    /// Interfaces and the VIP groups wanted on them.
    pub interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    /// Installed VIPs.
    pub installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    /// What the Leases say; `None` until they were read once.
    pub lease_view_rx: watch::Receiver<Option<Arc<RecordedOwners>>>,
    /// Becomes true when the thread is to end.
    pub shutdown_rx: watch::Receiver<bool>,
}

/// Outputs of the thread, beside frames.
pub struct HelloThreadOutputs {
    /// The owned VIP groups.
    pub ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    /// What is heard of other members.
    pub heard_tx: watch::Sender<Arc<HeardMembers>>,
    /// Events of the election.
    pub events_tx: mpsc::Sender<InterfaceEvent>,
}

/// Requests that can be queued.
const REQUEST_QUEUE: usize = 8;
/// Time limit for the answer to a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The hello thread.
pub(crate) const TASK: &str = "election";

/// Starts what decides on ownership: the hello thread or, where hellos are off, the Lease alone. Returns the queue of requests to
/// the thread, which is closed if there is none.
pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    inherited: InheritedState,
) -> anyhow::Result<mpsc::Sender<ElectionRequest>> {
    let (config, metrics) = (&context.config, HelloMetrics::register(daemon.registry()));
    daemon.endpoints.heartbeats.push(("hello thread", context.election_heartbeat.clone()));
    let Some(interval) = config.hello.interval else {
        by_lease::start(context, daemon, metrics)?;
        return Ok(mpsc::channel(1).0);
    };
    let hello = HelloOptions {
        interval,
        port: config.hello.port,
        key: context.files.hello_key.clone().map(Arc::new),
        fence_time_rx: context.fence_time.subscribe(),
        spread: config.planner.ownership_mode == OwnershipMode::PerService,
        policy: config.election_policy(),
    };
    let thread_config = HelloThreadConfig {
        sender: config.hello.sender.clone(),
        boot_id: context.boot_id,
        hello,
        left_to_kernel: inherited.previous.left_to_kernel,
        take_back_by: Some(inherited.previous.open_until),
        forwarding: inherited.forwarding,
        arp_budget: context.arp_budget.clone(),
        clock: context.clock,
        heartbeat: context.election_heartbeat.clone(),
        metrics,
    };
    let inputs = HelloThreadInputs {
        interfaces_rx: context.interfaces.subscribe(),
        installed_rx: context.installed.subscribe(),
        lease_view_rx: context.records.subscribe(),
        shutdown_rx: daemon.stop_signal(TASK),
    };
    let outputs = HelloThreadOutputs {
        ownership_tx: context.ownership.clone(),
        heard_tx: context.heard.clone(),
        events_tx: context.election_events_tx.clone(),
    };
    let (thread, requests_tx) = start_thread(thread_config, inputs, outputs)?;
    daemon.spawn_fallible(TASK, async { thread.await.context("its thread has panicked") });
    Ok(requests_tx)
}

/// Starts the thread. The first value resolves when it ends, or finds its sender dropped if the thread panicked; the
/// second takes requests.
///
/// # Errors
/// The thread cannot be started, or the name of this node or instance does not fit into a hello.
pub fn start_thread(
    config: HelloThreadConfig,
    inputs: HelloThreadInputs,
    outputs: HelloThreadOutputs,
) -> anyhow::Result<(ThreadEnd<()>, mpsc::Sender<ElectionRequest>)> {
    check_sender(&config.sender)
        .context("cannot send hellos with this node name and instance name")?;
    let (requests_tx, requests_rx) = mpsc::channel(REQUEST_QUEUE);
    let waiter = Waiter::new(config.clock).context("cannot create the timer for hellos")?;
    let run = move || {
        if let Err(error) = HelloThread::new(config, outputs).run(&waiter, inputs, requests_rx) {
            tracing::error!(%error, "cannot wait for hellos, stopping");
        }
    };
    let ended_rx =
        spawn_thread_without_runtime("segment", run).context("cannot start the hello thread")?;
    Ok((ended_rx, requests_tx))
}

/// Longest sleep: the heartbeat is sent at least this often, and failed sockets are reopened.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// Shortest sleep without received frames, so that timeouts which are always due do not keep the thread busy.
const MIN_SLEEP: Duration = Duration::from_millis(1);
/// Number of owners from which on frames are read in batches. Waking up costs more than a hello does.
const MIN_OWNERS_FOR_BATCHES: usize = 8;
/// Longest pause between two batches. A wake-up with cold caches costs more than the hellos that it reads.
const MAX_BATCH_PAUSE: Duration = Duration::from_millis(25);
/// A timer that expires later than this counts as late.
const LATE_AFTER: Duration = Duration::from_millis(10);

/// What another thread has sent.
enum Message {
    End,
    Interfaces,
    Installed,
    Leases,
    Request(ElectionRequest),
    Forwarding,
}

async fn next_message(
    inputs: &mut HelloThreadInputs,
    requests: &mut mpsc::Receiver<ElectionRequest>,
    forwarding: &mut ForwarderInputs,
) -> Message {
    tokio::select! {
        biased;
        Ok(()) = inputs.shutdown_rx.changed() => Message::End,
        changed = inputs.interfaces_rx.changed() => changed.map_or(Message::End, |()| Message::Interfaces),
        changed = inputs.installed_rx.changed() => changed.map_or(Message::End, |()| Message::Installed),
        Ok(()) = inputs.lease_view_rx.changed() => Message::Leases,
        Some(request) = requests.recv() => Message::Request(request),
        () = forwarding.next() => Message::Forwarding,
    }
}

/// The hello thread: waits for frames, inputs and timeouts, and runs the election of each interface. Nothing else runs
/// on it, because it must not be late.
pub(crate) struct HelloThread {
    config: HelloThreadConfig,
    codec: HelloCodec,
    interfaces: BTreeMap<InterfaceName, InterfaceElection>,
    outputs: HelloThreadOutputs,
    /// The revision of the ownership published last, by interface.
    published: BTreeMap<InterfaceName, u64>,
    /// What was heard on each interface when that was published last.
    published_heard: Vec<Arc<HeardMembers>>,
    /// When the next timeout is due, as of the last pass.
    wake_at: Time,
}

impl HelloThread {
    fn new(config: HelloThreadConfig, outputs: HelloThreadOutputs) -> Self {
        let codec = HelloCodec { port: config.hello.port, key: config.hello.key.clone() };
        Self {
            config,
            codec,
            interfaces: BTreeMap::new(),
            outputs,
            published: BTreeMap::new(),
            published_heard: Vec::new(),
            wake_at: Time::START,
        }
    }

    /// Runs until the controller ends.
    fn run(
        mut self,
        waiter: &Waiter,
        mut inputs: HelloThreadInputs,
        mut requests: mpsc::Receiver<ElectionRequest>,
    ) -> io::Result<()> {
        inputs.interfaces_rx.mark_changed();
        inputs.lease_view_rx.mark_changed();
        let mut forwarding = ForwarderInputs::new(self.config.forwarding.as_ref());
        loop {
            let message = next_message(&mut inputs, &mut requests, &mut forwarding);
            match self.serve_until(waiter, message)? {
                Message::End => return Ok(()),
                Message::Interfaces => self.update_interfaces(&mut inputs),
                Message::Installed => self.update_installed(&mut inputs),
                Message::Leases => self.update_leases(&mut inputs),
                Message::Request(request) => self.answer(request),
                Message::Forwarding => {}
            }
            self.process_queued();
        }
    }

    /// Processes frames and timeouts until there is a `message`.
    fn serve_until(
        &mut self,
        waiter: &Waiter,
        message: impl Future<Output = Message>,
    ) -> io::Result<Message> {
        let mut message = pin!(message);
        loop {
            if let Poll::Ready(message) = waiter.poll(message.as_mut()) {
                return Ok(message);
            }
            loop {
                self.let_frames_queue_up();
                let sockets = self.interfaces.values().filter_map(InterfaceElection::socket);
                match waiter.wait(sockets.map(AsFd::as_fd), self.wake_at)? {
                    Wakeup::Future => break,
                    Wakeup::Socket => {}
                    Wakeup::Timeout => self.count_late_timer(),
                }
                self.process_queued();
            }
        }
    }

    /// Pauses on a segment with many owners, for half an interval at most. Frames have the time of their arrival, and are read
    /// before any timeout, so only answers are delayed.
    fn let_frames_queue_up(&self) {
        let owners: usize = self.interfaces.values().map(InterfaceElection::owner_count).sum();
        if owners >= MIN_OWNERS_FOR_BATCHES {
            let until_timeout = self.wake_at.since(self.config.clock.now() + MIN_SLEEP);
            std::thread::sleep(
                until_timeout.min(self.config.hello.interval / 2).min(MAX_BATCH_PAUSE),
            );
        }
    }

    /// Returns when the next timeout is due.
    fn next_timeout(&self, now: Time) -> Time {
        let deadlines = self.interfaces.values().filter_map(InterfaceElection::next_timeout);
        deadlines.fold(now + MAX_SLEEP, Time::min).max(now + MIN_SLEEP)
    }

    fn count_late_timer(&self) {
        if self.config.clock.now().since(self.wake_at) > LATE_AFTER {
            self.config.metrics.late_timers.inc();
        }
    }

    fn update_interfaces(&mut self, inputs: &mut HelloThreadInputs) {
        let now = self.config.clock.now();
        let latest = Arc::clone(&inputs.interfaces_rx.borrow_and_update());
        let leaving = latest.values().any(|input| input.desired.shutting_down);
        for (name, interface) in &mut self.interfaces {
            if !latest.contains_key(name) {
                interface.deactivate(now, leaving);
            }
        }
        for (name, input) in latest.iter() {
            if !self.interfaces.contains_key(name) {
                let forwarder = ForwarderDriver::new(name, &mut self.config);
                let mut interface = InterfaceElection::new(
                    name.clone(),
                    self.election_config(name),
                    input,
                    forwarder,
                );
                if let Some(lease_view) = inputs.lease_view_rx.borrow().clone() {
                    interface.update_leases(now, lease_view);
                }
                self.interfaces.insert(name.clone(), interface);
            }
            if let Some(interface) = self.interfaces.get_mut(name) {
                interface.update(now, input, &self.config.arp_budget);
            }
        }
    }

    fn election_config(&mut self, interface: &InterfaceName) -> ElectionOptions {
        // Only the first election on the interface takes them back.
        let left_to_kernel = self.config.left_to_kernel.remove(interface).unwrap_or_default();
        let config = &self.config;
        ElectionOptions {
            sender: config.sender.clone(),
            process_start: config.boot_id,
            interval: config.hello.interval,
            fence_time: *config.hello.fence_time_rx.borrow(),
            take_back_by: config.take_back_by,
            rebalance: config.hello.spread,
            left_to_kernel,
            policy: config.hello.policy,
        }
    }

    fn update_installed(&mut self, inputs: &mut HelloThreadInputs) {
        let now = self.config.clock.now();
        let installed = Arc::clone(&inputs.installed_rx.borrow_and_update());
        for (name, interface) in &mut self.interfaces {
            let on_interface = installed
                .get(name)
                .map(|on_interface| on_interface.groups.clone())
                .unwrap_or_default();
            interface.update_installed(now, on_interface);
        }
    }

    fn update_leases(&mut self, inputs: &mut HelloThreadInputs) {
        let now = self.config.clock.now();
        let Some(lease_view) = inputs.lease_view_rx.borrow_and_update().clone() else { return };
        for interface in self.interfaces.values_mut() {
            interface.update_leases(now, Arc::clone(&lease_view));
        }
    }

    /// Processes all queued frames before any timeout. Hellos are sent before ownership is published, so that the fence
    /// is open when the first address is announced; forwarding rules are published before it, too.
    fn process_queued(&mut self) {
        let Self { config, codec, interfaces, .. } = self;
        if config.hello.fence_time_rx.has_changed().unwrap_or(false) {
            let fence_time = *config.hello.fence_time_rx.borrow_and_update();
            interfaces.values_mut().for_each(|interface| interface.set_fence_time(fence_time));
        }
        for interface in interfaces.values_mut() {
            let now = config.clock.now();
            interface.maintain_socket(now, codec, config.clock);
            interface.receive(now, codec, &config.metrics);
        }
        let now = config.clock.now();
        interfaces.values_mut().for_each(|interface| interface.handle_timeout(now));
        // Before ownership is published: its receivers check the heartbeat.
        if !interfaces.values().any(|interface| interface.is_suspended(now)) {
            self.config.heartbeat.beat_until(self.next_timeout(now));
        }
        let Self { config, codec, interfaces, outputs, .. } = self;
        for (name, interface) in interfaces {
            for event in interface.execute_outputs(now, config.clock, codec, &config.metrics) {
                config.metrics.count_event(&event);
                send_event(outputs, InterfaceEvent { interface: name.clone(), event });
            }
        }
        self.publish_ownership();
        self.publish_heard_members();
        self.wake_at = self.next_timeout(self.config.clock.now());
    }

    fn publish_heard_members(&mut self) {
        let heard = || self.interfaces.values().filter_map(InterfaceElection::heard_members);
        let has_changed = heard().count() != self.published_heard.len()
            || heard().zip(&self.published_heard).any(|(one, other)| !Arc::ptr_eq(one, other));
        if has_changed {
            let by_interface = self
                .interfaces
                .iter()
                .filter_map(|(name, interface)| Some((name, interface.heard_members()?.as_ref())));
            let merged = HeardMembers::merge(by_interface);
            send_if_changed(&self.outputs.heard_tx, Arc::new(merged));
            self.published_heard = heard().cloned().collect();
        }
    }

    fn publish_ownership(&mut self) {
        let revisions = || {
            self.interfaces
                .iter()
                .filter_map(|(name, interface)| Some((name, interface.revision()?)))
        };
        if revisions().eq(self.published.iter().map(|(name, revision)| (name, *revision))) {
            return;
        }
        let published = revisions().map(|(name, revision)| (name.clone(), revision)).collect();
        let interfaces = self.interfaces.iter();
        let owned = interfaces
            .filter_map(|(name, interface)| Some((name.clone(), interface.ownership()?.clone())));
        self.outputs.ownership_tx.send_replace(Arc::new(owned.collect()));
        self.published = published;
    }

    /// Answers a request; the client may have disconnected.
    fn answer(&self, request: ElectionRequest) {
        let now = self.config.clock.now();
        let interfaces = self.interfaces.iter();
        match request {
            ElectionRequest::Reports(reply_tx) => {
                let reports = interfaces
                    .filter_map(|(name, interface)| Some((name.clone(), interface.report(now)?)));
                drop(reply_tx.send(reports.collect()));
            }
            ElectionRequest::UnownedGroups(reply_tx) => {
                let unowned = interfaces.filter_map(|(name, interface)| {
                    Some((name.clone(), interface.unowned_groups(now)?))
                });
                drop(reply_tx.send(unowned.collect()));
            }
            ElectionRequest::VipsOfOtherNodes(vips, reply_tx) => {
                let found =
                    interfaces.flat_map(|(_, interface)| interface.vips_of_other_nodes(now, &vips));
                drop(reply_tx.send(found.collect()));
            }
        }
    }
}

/// Events that do not fit into the queue are dropped: they are only for the log, ownership is published separately.
/// Single lost hellos are only counted.
fn send_event(outputs: &HelloThreadOutputs, event: InterfaceEvent) {
    if matches!(event.event, ElectionEvent::HellosLost(_)) {
        return;
    }
    if let Err(TrySendError::Full(event)) = outputs.events_tx.try_send(event) {
        tracing::debug!(?event, "event queue is full, dropping event");
    }
}
