//! Metrics of the hello election.

use announcer_core::election::{ElectionEvent, Input, Output, ReleaseReason};
use announcer_core::model::vip_groups::TakeoverReason;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

/// Histogram buckets for `takeover_time`, in seconds.
const TAKEOVER_BUCKETS: [f64; 10] = [0.02, 0.035, 0.05, 0.1, 0.15, 0.2, 0.3, 0.5, 1.0, 2.0];

/// Metrics of the hello thread.
#[derive(Debug, Clone)]
pub struct HelloMetrics {
    taken_over: Family<CauseLabel, Counter>,
    released: Family<CauseLabel, Counter>,
    takeover_time: Histogram,
    missed: Counter,
    conflicts: Counter,
    sent: Counter,
    received: Counter,
    probes: Counter,
    /// Hellos that cannot be decoded or have a wrong signature.
    pub(super) invalid_hellos: Counter,
    /// ARP and NDP messages that cannot be decoded.
    pub(super) invalid_messages: Counter,
    /// Frames that could not be sent.
    pub(super) send_errors: Counter,
    /// Timers of the thread that expired late.
    pub(super) late_timers: Counter,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CauseLabel {
    cause: &'static str,
}

/// Creates a counter for each of `causes`, starting at zero, so that the first event shows as an increase.
fn counter_by_cause(causes: &[&'static str]) -> Family<CauseLabel, Counter> {
    let family = Family::default();
    causes.iter().for_each(|cause| drop(family.get_or_create(&CauseLabel { cause })));
    family
}

impl HelloMetrics {
    /// Creates and registers the metrics.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let counter = Counter::default;
        let metrics = Self {
            taken_over: counter_by_cause(&TakeoverReason::LABELS),
            released: counter_by_cause(&ReleaseReason::LABELS),
            takeover_time: Histogram::new(TAKEOVER_BUCKETS),
            missed: counter(),
            conflicts: counter(),
            sent: counter(),
            received: counter(),
            probes: counter(),
            invalid_hellos: counter(),
            invalid_messages: counter(),
            send_errors: counter(),
            late_timers: counter(),
        };
        metrics.register_moves(registry);
        metrics.register_frames(registry);
        metrics
    }

    fn register_moves(&self, registry: &mut Registry) {
        registry.register(
            "groups_taken_over",
            "VIP groups taken over, by cause",
            self.taken_over.clone(),
        );
        registry.register(
            "groups_released",
            "VIP groups released, by cause",
            self.released.clone(),
        );
        registry.register_with_unit(
            "takeover",
            "Time from the last hello of a failed owner to the takeover of its VIPs",
            Unit::Seconds,
            self.takeover_time.clone(),
        );
        registry.register(
            "address_conflicts",
            "Address conflicts seen: a host outside the cluster answers for an address of a Service",
            self.conflicts.clone(),
        );
    }

    fn register_frames(&self, registry: &mut Registry) {
        registry.register(
            "hellos_missed",
            "Hellos of other nodes that were lost, by gaps in their sequence numbers",
            self.missed.clone(),
        );
        registry.register("hellos_sent", "Hellos sent, multicast and unicast", self.sent.clone());
        registry.register(
            "hellos_heard",
            "Hellos received from other nodes",
            self.received.clone(),
        );
        registry.register(
            "hellos_refused",
            "Hellos dropped because they are malformed or not signed with our key",
            self.invalid_hellos.clone(),
        );
        registry.register(
            "segment_probes",
            "ARP probes and neighbor solicitations sent to find out who answers for an address",
            self.probes.clone(),
        );
        registry.register(
            "segment_frames_malformed",
            "Malformed ARP and neighbor discovery messages received",
            self.invalid_messages.clone(),
        );
        registry.register(
            "segment_send_errors",
            "Hellos and probes that could not be sent",
            self.send_errors.clone(),
        );
        registry.register("segment_late_wakeups",
            "Timers of the hello thread that expired more than 10 milliseconds late, for lack of CPU",
            self.late_timers.clone(),
        );
    }

    /// Counts an event. Unlike the log, this misses none.
    pub(crate) fn count_event(&self, event: &ElectionEvent) {
        match event {
            ElectionEvent::TakenOver { reason, owner_silence, .. } => {
                self.taken_over.get_or_create(&CauseLabel { cause: reason.label() }).inc();
                if !owner_silence.is_zero() {
                    self.takeover_time.observe(owner_silence.as_secs_f64());
                }
            }
            ElectionEvent::Released { reason, .. } => {
                self.released.get_or_create(&CauseLabel { cause: reason.label() }).inc();
            }
            ElectionEvent::HellosLost(count) => drop(self.missed.inc_by(*count)),
            ElectionEvent::AddressConflict { .. } => drop(self.conflicts.inc()),
            ElectionEvent::DuplicateNodeName(_)
            | ElectionEvent::AddressInOtherGroup { .. }
            | ElectionEvent::HelloIntervalRaised(_)
            | ElectionEvent::NetworkSplit(_) => {}
        }
    }

    /// Returns the number of hellos sent.
    #[must_use]
    pub fn sent(&self) -> u64 {
        self.sent.get()
    }

    /// Returns the number of hellos received.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.received.get()
    }

    /// Returns the number of invalid hellos.
    #[must_use]
    pub fn invalid_hellos(&self) -> u64 {
        self.invalid_hellos.get()
    }

    pub(super) fn count_received(&self, input: &Input) {
        if matches!(input, Input::HelloReceived { .. }) {
            self.received.inc();
        }
    }

    pub(super) fn count_sent(&self, output: &Output) {
        match output {
            Output::SendHello { .. } => self.sent.inc(),
            Output::SendProbe { .. } | Output::SendPing { .. } => self.probes.inc(),
            Output::Report(_) => return,
        };
    }

    /// Counts an ARP or NDP probe that was sent.
    pub(super) fn count_probe(&self) {
        self.probes.inc();
    }
}
