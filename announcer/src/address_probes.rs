//! Asks by ARP and NDP whether another host has an address: before one that no election probes goes into
//! the status of a Service, and while an announced one is disputed.

pub(crate) mod inherited;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::election::observer::ProbeSocket;
use announcer_core::address_probes::{AddressProbes, Answer, ProbeOptions};
use announcer_core::election::Input;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::state::ownership::{OwnershipEvent, ProbeResults, WantedProbes};
use announcer_core::planner::state::Event;
use shared::clock::{Clock, sleep_until};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use types::address::Vip;
use types::log_once::LogOnce;

/// The interval is short, because the status of a Service waits for the result.
const OPTIONS: ProbeOptions = ProbeOptions {
    interval: Duration::from_millis(100),
    repeat_after: Some(Duration::from_secs(3)),
};

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let wanted_rx = daemon.watch_plan_part(|plan, _| plan.features.probes.clone());
    let driver = Driver {
        clock: context.clock,
        budget: context.arp_budget.clone(),
        probes: AddressProbes::new(OPTIONS, context.arp_budget.clone()),
        wanted: WantedProbes::new(),
        heard_rx: context.heard.subscribe(),
        sockets: BTreeMap::new(),
        errors: LogOnce::new(),
    };
    daemon.spawn("address probes", driver.run(wanted_rx, context.events_tx.clone()));
}

/// Gives the probes their sockets.
struct Driver {
    clock: Clock,
    budget: ArpBudget,
    probes: AddressProbes,
    wanted: WantedProbes,
    heard_rx: watch::Receiver<Arc<HeardMembers>>,
    /// By interface index. Each is open only while answers matter.
    sockets: BTreeMap<u32, ProbeSocket>,
    errors: LogOnce<String>,
}

impl Driver {
    /// Probes the wanted addresses and reports the results, until a channel is closed.
    async fn run(
        mut self,
        mut wanted_rx: watch::Receiver<WantedProbes>,
        events_tx: mpsc::Sender<Event>,
    ) {
        let mut reported = ProbeResults::new();
        wanted_rx.mark_changed();
        loop {
            let timeout = self.probes.next_timeout().map(|time| self.clock.instant(time));
            let is_readable = poll_fn(|context| {
                let mut sockets = self.sockets.values();
                let is_ready = sockets.any(|socket| socket.poll_readable(context).is_ready());
                if is_ready { Poll::Ready(()) } else { Poll::Pending }
            });
            tokio::select! {
                changed = wanted_rx.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.set_wanted(wanted_rx.borrow_and_update().clone());
                }
                () = is_readable => {}
                () = sleep_until(timeout) => {}
            }
            self.receive_answers();
            self.send_due();
            let results = self.results();
            if results != reported {
                reported = results.clone();
                let event = Event::Ownership(OwnershipEvent::AddressesProbed(results));
                if events_tx.send(event).await.is_err() {
                    return;
                }
            }
        }
    }

    fn set_wanted(&mut self, wanted: WantedProbes) {
        let on_ethernet = wanted.iter().filter(|(_, probe)| probe.interface.mac.is_some());
        let probes =
            on_ethernet.map(|(vip, probe)| (*vip, probe.interface.index, probe.checks.clone()));
        self.probes.set_wanted_with_checks(self.clock.now(), probes);
        self.wanted = wanted;
    }

    /// A socket that fails is closed, and opened again for the next probe.
    fn receive_answers(&mut self) {
        let now = self.clock.now();
        let heard = Arc::clone(&self.heard_rx.borrow());
        self.sockets.retain(|index, socket| {
            let Ok(inputs) = socket.receive_inputs() else { return false };
            for input in inputs {
                if let Input::NeighborReceived { ip, mac, .. } = input {
                    let answer = Answer { ip, mac, is_from_node: heard.node_macs.contains(&mac) };
                    self.probes.on_unchecked_answer(now, *index, answer);
                } else if let Input::EchoReceived { ip, .. } = input
                    && let Ok(vip) = Vip::new(ip)
                {
                    self.probes.on_echo(now, *index, vip);
                }
            }
            true
        });
    }

    fn send_due(&mut self) {
        let now = self.clock.now();
        let mut attempts = Vec::new();
        self.probes.send_due(now, |vip, question| {
            let Some(wanted) = self.wanted.get(&vip) else { return false };
            let Some(mac) = wanted.interface.mac else { return false };
            let socket = open_once(&mut self.sockets, wanted.interface.index, self.clock);
            let result = socket.and_then(|socket| socket.ask(vip, mac, question));
            let is_sent = result.is_ok();
            attempts.push(result);
            is_sent
        });
        if !attempts.is_empty() {
            self.budget.mark_sent(now, self.clock.now());
            let errors = attempts.into_iter().filter_map(Result::err);
            for error in self.errors.update(errors.map(|error| error.to_string())) {
                tracing::warn!(
                    error,
                    "failed to probe addresses, their Services wait for a status; retrying"
                );
            }
        }
        let in_use = self.probes.interfaces();
        self.sockets.retain(|index, _| in_use.contains(index));
    }

    fn results(&self) -> ProbeResults {
        let mut results = self.probes.results();
        // An interface without a hardware address has no neighbors that could be asked.
        let without_neighbors =
            self.wanted.iter().filter(|(_, probe)| probe.interface.mac.is_none());
        results.extend(without_neighbors.map(|(vip, _)| (*vip, false)));
        results
    }
}

/// Returns the socket of the interface `index`, and opens it if there is none.
fn open_once(
    sockets: &mut BTreeMap<u32, ProbeSocket>,
    index: u32,
    clock: Clock,
) -> anyhow::Result<&mut ProbeSocket> {
    match sockets.entry(index) {
        Entry::Occupied(open) => Ok(open.into_mut()),
        Entry::Vacant(entry) => Ok(entry.insert(ProbeSocket::open(index, clock)?)),
    }
}
