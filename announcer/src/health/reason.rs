//! Tells the planner why a check fails, for readiness and the status.

use announcer_core::model::state::health::{HealthEvent, Need};
use announcer_core::planner::state::Event;
use tokio::sync::mpsc;
use types::text::printable;

/// Limit of a reason in bytes; it may quote a response.
const MAX_REASON_LEN: usize = 256;

/// Reports the reasons of one check.
pub(super) struct ReasonReporter {
    need: Need,
    events_tx: mpsc::Sender<Event>,
    reported: String,
}

impl ReasonReporter {
    pub(super) fn new(need: Need, events_tx: &mpsc::Sender<Event>) -> Self {
        Self { need, events_tx: events_tx.clone(), reported: String::new() }
    }

    /// Sends `reason` if it differs from the last one, and returns whether it does. Waits while the queue is full.
    pub(super) async fn report(&mut self, reason: &str) -> bool {
        let reason = printable(reason, MAX_REASON_LEN).into_owned();
        if reason == self.reported {
            return false;
        }
        self.reported.clone_from(&reason);
        // The receiver is dropped at shutdown.
        let _ =
            self.events_tx.send(Event::Health(HealthEvent::ReasonChanged(self.need, reason))).await;
        true
    }
}
