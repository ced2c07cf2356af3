//! Runs direct server return ([`announcer_core::dsr`]).
//!
//! ```text
//!   plan, DSR hellos, kube-proxy --> DSR thread --rules--> thread of the tables, which may wait for nftables
//!                                        `--request--> hello thread, which runs the rings
//! ```
//!
//! Both threads start with the first Service that asks for it. Tables stay when the process ends, so that a restart changes nothing.

mod socket;
pub(crate) mod status;
pub mod tables;

use crate::context::{Context, RingChannels};
use crate::daemon::Daemon;
use crate::dsr::socket::DsrSocket;
use crate::dsr::tables::{DsrMetrics, InstallResult, InstallResults, SteeringTables, WantedRules};
use crate::health::kube_proxy::endpoints::has_endpoint;
use announcer_core::dsr::message::{AddressId, Key, cluster_id};
use announcer_core::dsr::plan::{Admission, DsrServices, InterfacePlan, admit};
use announcer_core::dsr::report::{AddressReport, Problem, problems_to_report};
use announcer_core::dsr::{Input, Output, Steering, SteeringOptions};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::forwarding_advert::RingState;
use announcer_core::model::hello::{BootId, Sender};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::InterfaceInputs;
use announcer_core::model::port_blocks::{AnswerPlans, AnswerState};
use announcer_core::model::state::health::KubeProxyHealth;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use anyhow::Context as _;
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{send_if_changed, spawn_thread};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::watch;
use types::state_machine::{StateMachine, Time};

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let (config, metrics) = (&context.config, DsrMetrics::register(daemon.registry()));
    if !config.planner.services {
        return;
    }
    let (reports_tx, reports_rx) = watch::channel(Vec::new());
    let problems_rx =
        daemon.watch_derived("DSR reports", reports_rx.clone(), |reports: &Vec<_>| {
            problems_to_report(reports)
        });
    let to_event = |problems: &_| Event::Feature(FeatureEvent::Dsr(Clone::clone(problems)));
    daemon.spawn("DSR problems", context.report_changes(problems_rx, to_event));
    daemon.add_status_part(move |status| {
        let reports = reports_rx.borrow().clone();
        status.dsr = reports.iter().map(AddressReport::status).collect();
        status.add_problems(reports.iter().flat_map(AddressReport::node_problems));
        status.dsr.sort_by(|one, other| {
            (&one.service, one.address).cmp(&(&other.service, other.address))
        });
    });
    let settings = Settings {
        clock: context.clock,
        arp_budget: context.arp_budget.clone(),
        sender: config.hello.sender.clone(),
        interval: config.hello.interval.unwrap_or_default(),
        port: config.dsr_port(),
        key: context.files.hello_key.as_ref().map(|key| key.derive("dsr")),
    };
    let has_hellos = config.planner.hellos;
    let channels = Channels {
        answers_tx: context.answers.clone(),
        services_rx: daemon.watch_plan_part(move |plan, state| {
            let answers =
                if has_hellos { plan.features.egress.answers() } else { AnswerPlans::new() };
            let is_complete = !plan.incomplete && state.common.network.is_synced();
            let kube_proxy = state.common.health.kube_proxy.into();
            is_complete.then(|| Wanted {
                services: Arc::clone(&plan.features.dsr),
                answers,
                kube_proxy,
            })
        }),
        interfaces_rx: context.interfaces.subscribe(),
        rings: context.rings.clone(),
        reports_tx,
    };
    daemon.spawn_fallible("dsr", run_when_needed(settings, channels, metrics));
}

#[derive(Clone)]
struct Settings {
    clock: Clock,
    arp_budget: ArpBudget,
    sender: Sender,
    interval: Duration,
    /// UDP port of the messages.
    port: u16,
    key: Option<Key>,
}

/// What the plan asks of the steering tables.
#[derive(Clone, PartialEq, Default)]
struct Wanted {
    services: Arc<DsrServices>,
    answers: AnswerPlans,
    kube_proxy: KubeProxyHealth,
}

impl Wanted {
    fn interfaces(&self) -> BTreeSet<InterfaceName> {
        let of_answers = self.answers.values().map(|plan| &plan.interface);
        self.services
            .values()
            .map(|service| &service.interface)
            .chain(of_answers)
            .cloned()
            .collect()
    }
}

struct Channels {
    answers_tx: watch::Sender<AnswerState>,
    /// `None` until the Services are known.
    services_rx: watch::Receiver<Option<Wanted>>,
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    rings: RingChannels,
    reports_tx: watch::Sender<Vec<AddressReport>>,
}

/// Starts the threads if a Service asks for it, or there are tables to remove. Ends only if one of them has failed.
async fn run_when_needed(
    settings: Settings,
    mut channels: Channels,
    metrics: DsrMetrics,
) -> anyhow::Result<()> {
    let (sender, port) = (settings.sender.clone(), settings.port);
    let tables =
        tokio::task::spawn_blocking(move || SteeringTables::find(sender, port, metrics)).await?;
    let inherited = tables.inherited_interfaces();
    let first = channels.services_rx.wait_for(Option::is_some).await?.clone().unwrap_or_default();
    if inherited.is_empty() {
        channels
            .services_rx
            .wait_for(|known| known.as_ref().is_some_and(|all| !all.interfaces().is_empty()))
            .await?;
    }
    let (rules_tx, rules_rx) = watch::channel(WantedRules::new());
    let (results_tx, results_rx) = watch::channel(InstallResults::new());
    let run = move || {
        let driver = Driver {
            settings,
            channels,
            rules_tx,
            results_rx,
            inherited,
            in_first_plan: first.interfaces(),
            admission: Admission::default(),
            answers: AnswerPlans::new(),
            kube_proxy: KubeProxyHealth::Unknown,
            interfaces: BTreeMap::new(),
            checks: FuturesUnordered::new(),
        };
        driver.run()
    };
    let tables_thread = spawn_thread("dsr tables", || tables.run(rules_rx, results_tx))?;
    let dsr_thread = spawn_thread("dsr", run)?;
    tokio::select! {
        ended = tables_thread => ended.context("the thread of its tables has panicked"),
        ended = dsr_thread => ended.context("its thread has panicked"),
    }
}

/// The state machine of one interface, with the inputs that it has got last.
struct OnInterface {
    steering: Steering,
    socket: DsrSocket,
    plan: InterfacePlan,
    ring: RingState,
    install_result: Option<InstallResult>,
}

/// Gives the state machines their inputs, and carries out their outputs.
struct Driver {
    settings: Settings,
    channels: Channels,
    rules_tx: watch::Sender<WantedRules>,
    results_rx: watch::Receiver<InstallResults>,
    /// Interfaces without a state machine yet that have tables of the process before this one.
    inherited: BTreeSet<InterfaceName>,
    /// Those whose Services were there before this process.
    in_first_plan: BTreeSet<InterfaceName>,
    admission: Admission,
    answers: AnswerPlans,
    kube_proxy: KubeProxyHealth,
    interfaces: BTreeMap<InterfaceName, OnInterface>,
    checks: FuturesUnordered<ProxyCheck>,
}

impl Driver {
    async fn run(mut self) {
        let mut ring_states_rx = self.channels.rings.states.subscribe();
        self.channels.services_rx.mark_changed();
        loop {
            let timeouts = self.interfaces.values().filter_map(|one| one.steering.next_timeout());
            let timeout = timeouts.min().map(|time| self.settings.clock.instant(time));
            let sockets = std::future::poll_fn(|context| {
                let sockets = self.interfaces.values().map(|interface| &interface.socket);
                let ready =
                    sockets.filter(|socket| socket.poll_readable(context).is_ready()).count();
                if ready > 0 { Poll::Ready(()) } else { Poll::Pending }
            });
            let mut has_new_plan = false;
            tokio::select! {
                biased;
                changed = self.channels.services_rx.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let wanted = self.channels.services_rx.borrow_and_update().clone().unwrap_or_default();
                    self.admission = admit(&wanted.services);
                    self.answers = wanted.answers;
                    self.kube_proxy = wanted.kube_proxy;
                    for plan in self.answers.values() {
                        self.admission.by_interface.entry(plan.interface.clone()).or_default();
                    }
                    has_new_plan = true;
                }
                Ok(()) = self.channels.interfaces_rx.changed() => has_new_plan = true,
                Ok(()) = ring_states_rx.changed() => {}
                Ok(()) = self.results_rx.changed() => {}
                Some((name, id, has_endpoint)) = self.checks.next() => {
                    let (now, input) = (self.settings.clock.now(), Input::ProxyChecked(id, has_endpoint));
                    self.interfaces.entry(name).and_modify(|one| drop(one.steering.handle_input(now, input)));
                }
                () = sockets => {}
                () = sleep_until(timeout) => {}
            }
            if has_new_plan {
                self.apply_plan();
            }
            if self.process_queued() || has_new_plan {
                self.publish();
            }
        }
    }

    fn apply_plan(&mut self) {
        let (now, by_interface) = (self.settings.clock.now(), &self.admission.by_interface);
        for (_, unused) in
            self.interfaces.extract_if(.., |name, _| !by_interface.contains_key(name))
        {
            unused.socket.send(unused.steering.leave());
        }
        self.inherited.retain(|name| by_interface.contains_key(name));
        let inputs = Arc::clone(&self.channels.interfaces_rx.borrow_and_update());
        for (name, addresses) in by_interface {
            let Some(input) = inputs.get(name) else { continue };
            let Some(default_group) = input.forwarding.default_group else { continue };
            let plan = InterfacePlan {
                interface_index: input.index,
                own_addresses: input.forwarding.addresses,
                bond_failover_time: input.state.lower.bond_failover_time,
                cluster: cluster_id(default_group, self.settings.sender.instance_name()),
                health: input.desired.health_for_new_connections(),
                kube_proxy: self.kube_proxy,
                addresses: addresses.clone(),
                answers: (self.answers.iter().filter(|(_, plan)| plan.interface == *name))
                    .map(|(vip, plan)| (*vip, Arc::clone(plan)))
                    .collect(),
            };
            let interface = self.interfaces.entry(name.clone()).or_insert_with(|| {
                let options = SteeringOptions {
                    node: self.settings.sender.node.clone(),
                    boot: BootId(RandomState::new().hash_one(())),
                    interval: self.settings.interval,
                    port: self.settings.port,
                    has_inherited_tables: self.inherited.remove(name),
                    is_process_new: self.in_first_plan.remove(name),
                };
                OnInterface {
                    steering: Steering::new(now, options, plan.clone()),
                    socket: DsrSocket::new(name.clone(), self.settings.port, self.settings.key),
                    plan: plan.clone(),
                    ring: RingState::default(),
                    install_result: None,
                }
            });
            interface.socket.set_interface(input);
            interface.steering.share_budget(self.settings.arp_budget.on_interface(input.index));
            if interface.plan != plan {
                interface.plan = plan.clone();
                interface.steering.handle_input(now, Input::PlanChanged(plan));
            }
        }
    }

    /// Handles all received frames before any timeout. Returns whether the state machines have new results.
    fn process_queued(&mut self) -> bool {
        let (now, mut has_changed) = (self.settings.clock.now(), false);
        for (name, interface) in &mut self.interfaces {
            let ring = self.channels.rings.states.borrow().get(name).cloned().unwrap_or_default();
            let install_result = self.results_rx.borrow().get(name).cloned();
            let reports = Arc::clone(interface.steering.reports());
            for output in interface.step(now, ring, install_result) {
                match output {
                    Output::CheckProxy(id, listeners) => {
                        self.checks.push(check_proxy(name.clone(), id, listeners))
                    }
                    frame => interface.socket.send(frame),
                }
            }
            has_changed |= !Arc::ptr_eq(&reports, interface.steering.reports());
        }
        self.settings.arp_budget.mark_sent(now, self.settings.clock.now());
        has_changed
    }

    fn publish(&self) {
        let machines = || self.interfaces.iter().map(|(name, one)| (name.clone(), &one.steering));
        let requests =
            machines().map(|(name, steering)| (name, Arc::clone(steering.ring_request())));
        send_if_changed(&self.channels.rings.requests, requests.collect());
        let mut answers = AnswerState::default();
        for state in machines().map(|(_, steering)| steering.answer_state().clone()) {
            answers.confirmed.extend(state.confirmed);
            answers.unheard.extend(state.unheard);
            answers.refused.extend(state.refused);
        }
        send_if_changed(&self.channels.answers_tx, answers);
        let inherited = self.inherited.iter().map(|name| (name.clone(), None));
        let rules = machines().map(|(name, steering)| (name, steering.rules().cloned()));
        // Send an empty set even if the channel already holds one: the first removes inherited tables.
        let rules: WantedRules = inherited.chain(rules).collect();
        if rules.is_empty() || *self.rules_tx.borrow() != rules {
            self.rules_tx.send_replace(rules);
        }
        let refused = self.admission.refused.iter().flat_map(|(key, service)| {
            let is_owner = service.owner.as_ref() == Some(&self.settings.sender.node);
            service.vips.iter().map(move |vip| AddressReport {
                key: key.clone(),
                vip: *vip,
                distribution: None,
                problems: vec![(Problem::LimitExceeded, is_owner)],
            })
        });
        let reports = machines().flat_map(|(_, steering)| steering.reports().iter().cloned());
        send_if_changed(&self.channels.reports_tx, reports.chain(refused).collect());
    }
}

impl OnInterface {
    fn step(
        &mut self,
        now: Time,
        ring: RingState,
        install_result: Option<InstallResult>,
    ) -> Vec<Output> {
        let mut inputs = self.socket.receive();
        if ring != self.ring {
            self.ring = ring.clone();
            inputs.push(Input::RingChanged(ring));
        }
        if install_result != self.install_result {
            self.install_result.clone_from(&install_result);
            inputs.extend(install_result.map(Input::TablesInstalled));
        }
        let mut outputs: Vec<_> =
            inputs.into_iter().flat_map(|input| self.steering.handle_input(now, input)).collect();
        if self.steering.next_timeout().is_some_and(|at| at <= now) {
            outputs.extend(self.steering.handle_timeout(now));
        }
        outputs
    }
}

/// A question to kube-proxy: for which interface and address, and the answer.
type ProxyCheck = LocalBoxFuture<'static, (InterfaceName, AddressId, bool)>;

fn check_proxy(interface: InterfaceName, id: AddressId, listeners: Vec<SocketAddr>) -> ProxyCheck {
    Box::pin(async move { (interface, id, has_endpoint(&listeners).await == Some(true)) })
}
