//! Drives the [`Detector`].

use crate::lost_nodes::kube_proxy::MarkReceiver;
use crate::lost_nodes::socket::PingSockets;
use crate::net::handshake;
use announcer_core::lost_nodes::detector::{Detector, Input, Reachability, Targets};
use announcer_core::lost_nodes::report::OffReason;
use announcer_core::model::handshake::Handshake;
use announcer_core::model::heard_members::HeardMembers;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use shared::clock::{Clock, sleep_until};
use shared::tasks::send_if_changed;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::state_machine::StateMachine;

/// Firewalls between nodes most often leave the kubelet's port open. Nothing has to listen there: a reset is an answer, too.
const KUBELET_PORT: u16 = 10_250;
/// Less than the kernel waits before it repeats a SYN.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(400);

/// The inputs and outputs of the task.
pub(super) struct Pinger {
    pub(super) clock: Clock,
    pub(super) targets_rx: watch::Receiver<Result<Targets, OffReason>>,
    pub(super) mark_rx: MarkReceiver,
    pub(super) heard_rx: watch::Receiver<Arc<HeardMembers>>,
    pub(super) flows_waiting_rx: watch::Receiver<bool>,
    pub(super) reachability_tx: watch::Sender<Reachability>,
    pub(super) off_tx: watch::Sender<Option<OffReason>>,
}

impl Pinger {
    /// Pings the other nodes while the feature is on; never returns.
    pub(super) async fn run(mut self) {
        let mut detector = Detector::default();
        let mut sockets = PingSockets::new();
        let mut heard = Arc::new(HeardMembers::default());
        let mut handshakes = FuturesUnordered::new();
        self.update_targets(&mut detector);
        loop {
            let timeout = detector.next_timeout().map(|time| self.clock.instant(time));
            // Replies wake nobody, so a round costs two wake-ups with any number of nodes.
            tokio::select! {
                // An answer that has arrived counts, even if this task wakes up after the timeout.
                biased;
                Some(answered) = handshakes.next() => {
                    if let Some(from) = answered {
                        detector.handle_input(self.clock.now(), Input::HandshakeAnswered(from));
                    }
                    continue;
                }
                Ok(()) = self.flows_waiting_rx.changed() => {
                    let are_waiting = *self.flows_waiting_rx.borrow_and_update();
                    detector.handle_input(self.clock.now(), Input::FlowsWaiting(are_waiting));
                }
                Ok(()) = self.targets_rx.changed() => self.update_targets(&mut detector),
                Ok(()) = self.mark_rx.changed() => self.update_targets(&mut detector),
                Ok(()) = self.heard_rx.changed() => {}
                () = sleep_until(timeout) => {}
            }
            let now = self.clock.now();
            for from in sockets.receive() {
                detector.handle_input(now, Input::ReplyReceived(from));
            }
            let heard_now = Arc::clone(&self.heard_rx.borrow_and_update());
            for node in heard.running_nodes.difference(&heard_now.running_nodes) {
                detector.handle_input(now, Input::HellosStopped(node.clone()));
            }
            for node in heard_now.running_nodes.difference(&heard.running_nodes) {
                detector.handle_input(now, Input::HellosResumed(node.clone()));
            }
            heard = heard_now;
            for ping in detector.handle_timeout(now) {
                sockets.send(ping);
                if ping.with_handshake {
                    handshakes.push(try_handshake(ping.to));
                }
            }
            if let Some(reachability) = detector.take_change() {
                send_if_changed(&self.reachability_tx, reachability);
            }
        }
    }

    fn update_targets(&self, detector: &mut Detector) {
        let targets = self.targets();
        send_if_changed(&self.off_tx, targets.as_ref().err().copied());
        detector.handle_input(self.clock.now(), Input::TargetsChanged(targets.unwrap_or_default()));
    }

    fn targets(&self) -> Result<Targets, OffReason> {
        let targets = self.targets_rx.borrow().clone()?;
        let mark = *self.mark_rx.borrow();
        mark.and(Ok(targets))
    }
}

/// Returns `node` if its kernel answers.
async fn try_handshake(node: IpAddr) -> Option<IpAddr> {
    match handshake::attempt(SocketAddr::new(node, KUBELET_PORT), HANDSHAKE_TIMEOUT).await {
        Handshake::Accepted | Handshake::Refused => Some(node),
        Handshake::Unanswered => None,
    }
}
