//! Reports the warnings of Services, in the log and as Events, and those of this Node as Events.

use announcer_core::model::problems::{NodeError, Warnings};
use announcer_core::planner::problems::warning_schedule::{DueWarning, WarningSchedule};
use shared::events::{
    EventDeduplicator, EventRecorder, EventRequest, Severity, Subject, timeout_event,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{NodeName, ServiceKey};
use types::ready::WARNING_REPEAT_INTERVAL;
use types::reason::Reason;
use types::state_machine::Time;

/// Pause while many Events wait to be written.
const QUEUE_DELAY: Duration = Duration::from_millis(500);

/// Reports each warning when it begins, and again before its Event expires.
pub(super) struct WarningReporter {
    recorder: EventRecorder,
    schedule: WarningSchedule,
    paused_until: Time,
    repeat_at: Time,
    /// Status updates that the API server rejects or does not answer, as long as they are wanted.
    rejections: BTreeMap<ServiceKey, EventRequest>,
    reported_rejections: EventDeduplicator,
}

impl WarningReporter {
    /// Creates a reporter that has reported nothing yet.
    #[must_use]
    pub(super) fn new(recorder: EventRecorder) -> Self {
        Self {
            reported_rejections: EventDeduplicator::new(recorder.clone()),
            recorder,
            schedule: WarningSchedule::default(),
            paused_until: Time::START,
            repeat_at: Time::START + WARNING_REPEAT_INTERVAL,
            rejections: BTreeMap::new(),
        }
    }

    /// Takes over the `warnings` of a plan. `has_update` tells whether it still changes the status of a Service.
    pub(super) fn update(
        &mut self,
        now: Time,
        warnings: Arc<Warnings>,
        has_update: impl Fn(&ServiceKey) -> bool,
    ) {
        self.schedule.update(now, warnings);
        self.rejections.retain(|service, _| has_update(service));
        self.reported_rejections.replace_all(self.rejections.clone());
    }

    /// Reports that the API server does not accept the new status of `service`, such as one that breaks an admission
    /// rule. That is one Event, although the update is tried again.
    pub(super) fn report_rejection(&mut self, service: ServiceKey, uid: String, error: &str) {
        let event = EventRequest {
            subject: Subject::Service { key: service.clone(), uid },
            severity: Severity::Warning,
            reason: Reason::StatusRejected,
            message: format!("the API server rejected the new status, trying again: {error}"),
        };
        self.report_once(service, event);
    }

    /// Reports that status updates of `service` keep timing out.
    pub(super) fn report_timeout(&mut self, service: ServiceKey, uid: String) {
        let event = timeout_event(&service, uid);
        self.report_once(service, event);
    }

    /// Reports a new problem of `node` as an Event, if the settings of the node cause it.
    pub(super) fn report_node_error(&self, node: &NodeName, error: &NodeError) {
        let (reason, topic) = match error {
            NodeError::VipIsNodeAddress(vip) => (Reason::VIPUsedAsNodeAddress, vip.to_string()),
            NodeError::TenantPoolsMissing(key) => (Reason::TenantsNotIsolated, key.to_string()),
            NodeError::ForeignControlPlaneAddress(_, address) => {
                (Reason::ForeignControlPlaneAddress, address.ip.to_string())
            }
            _ => return,
        };
        self.recorder.record(EventRequest {
            subject: Subject::Node { name: node.clone(), topic },
            severity: Severity::Warning,
            reason,
            message: error.to_string(),
        });
    }

    fn report_once(&mut self, service: ServiceKey, event: EventRequest) {
        self.reported_rejections.record_if_changed(&service, Some(event.clone()));
        self.rejections.insert(service, event);
    }

    /// Returns when to call [`Self::report_due`].
    #[must_use]
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.next_warning().into_iter().chain([self.repeat_at]).min()
    }

    fn next_warning(&self) -> Option<Time> {
        self.schedule.next_due().map(|due| due.max(self.paused_until))
    }

    /// Reports the warnings that are due. They wait here while the queue of Events is long, where they would be dropped.
    pub(super) fn report_due(&mut self, now: Time) {
        if now >= self.repeat_at {
            self.repeat_at = now + WARNING_REPEAT_INTERVAL;
            self.schedule.repeat_all(now);
            // The next attempt to write such a status reports it again.
            self.rejections.clear();
            self.reported_rejections.replace_all(BTreeMap::new());
        }
        while self.next_warning().is_some_and(|due| due <= now) {
            if !self.recorder.has_room_for_warnings() {
                self.paused_until = now + QUEUE_DELAY;
            } else if let Some(DueWarning { service: key, uid, warning }) =
                self.schedule.pop_due(now)
            {
                let (reason, message) = (warning.reason(), warning.to_string());
                tracing::warn!(service = %key, reason = reason.as_str(), event = %message, "Service event");
                self.recorder.record(EventRequest {
                    subject: Subject::ServiceTopic { key, uid, topic: message.clone() },
                    severity: Severity::Warning,
                    reason,
                    message,
                });
            }
        }
    }
}
