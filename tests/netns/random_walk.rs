//! A random walk of edits and faults through a cluster of real processes, for `make soak PART=walk`.
//!
//! The walk is made of rounds. After each round all faults end, and all promises have to hold. At
//! the end the cluster has to be silent, and in the same state as a fresh one with the same objects.
//!
//! ```text
//!   network, cluster   hosts and processes        choices, steps   what happens to them
//!   config, objects    what users have written    snapshot         what can be seen from outside
//!   promises           what holds after a round   history          what may change in a round
//!   steady             Services without edits     single_edit      what one edit may change
//!   silence            writes and logs at rest    comparison       the state beside a fresh cluster
//!   harmless           events that only look like a fault
//!   listeners          clients that send nothing go on, or learn of their end
//!   plugin             `check` foretells what goes dark, and `status` agrees with the clients
//! ```

#![allow(clippy::print_stdout, reason = "the steps are the output")]

mod choices;
mod cluster;
mod comparison;
mod config;
mod harmless;
mod history;
mod listeners;
mod network;
mod objects;
mod plugin;
mod pod_tunnel;
mod promises;
mod silence;
mod single_edit;
mod snapshot;
mod steady;
mod steps;

use anyhow::{Context, Result, bail, ensure};
use choices::{Chooser, GLOBAL_RANGES, Round, new_pool};
use cluster::{Cluster, Options, Process, Version};
use comparison::State;
use config::{Config, Peer};
use harmless::Harmless;
use history::History;
use listeners::{Listeners, Survivors};
use network::{APPS, RouterName, STEADY_APP};
use objects::{Endpoints, Node};
use promises::Violations;
use silence::AuditLog;
use snapshot::Snapshot;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use steady::{STEADY_POOL, SteadyClients};
use steps::{Step, Typo};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::NODES;
use tests::local::root;
use tests::released;
use tokio::time::sleep;
use types::node_status::problem::ServiceCause;

const STEPS_PER_ROUND: usize = 12;
const SINGLE_EDITS_PER_ROUND: usize = 5;
/// Milliseconds between two steps. Most come before the programs have finished with the last one.
const PAUSES: [u64; 8] = [0, 0, 0, 100, 200, 400, 800, 1_500];
/// Default of the longest wait for the promises. A replaced Service may keep an address for 90 s.
const SETTLE_SECONDS: u64 = 120;
/// Longest wait for the state of rest. Some records of former owners expire only after 90 seconds.
const REST_TIMEOUT: Duration = Duration::from_secs(150);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the walk looks for something that must not happen, and that no event would announce.
const OBSERVATION_TIME: Duration = Duration::from_secs(2);

struct Walk {
    seed: u64,
    settle_timeout: Duration,
    cluster: Cluster,
    chooser: Chooser,
    history: History,
    audit_log: AuditLog,
    /// Those of the current round.
    listeners: Listeners,
    /// The state at the last check.
    settled: Snapshot,
    steps: usize,
    faults: usize,
    checks: usize,
    violations: Violations,
}

/// Returns the time in UTC, as the programs log it.
fn time_of_day() -> String {
    let now = tests::stats::now();
    let seconds = now.as_secs();
    let (hour, minute) = (seconds / 3_600 % 24, seconds / 60 % 60);
    format!("{hour:02}:{minute:02}:{:02}.{:03}", seconds % 60, now.subsec_millis())
}

impl Walk {
    /// Every fifth seed begins with the last release.
    async fn start(seed: u64) -> Result<Self> {
        let version = if seed.is_multiple_of(5) { Version::Released } else { Version::Today };
        let options = Options { version, has_dmz_addresses: !seed.is_multiple_of(3) };
        let cluster = Cluster::start(options).await?;
        Ok(Self {
            seed,
            settle_timeout: Duration::from_secs(number_in("WALK_SETTLE_SECONDS", SETTLE_SECONDS)?),
            chooser: Chooser::new(seed, version == Version::Released),
            history: History::start(&cluster),
            audit_log: AuditLog::default(),
            listeners: Listeners::default(),
            settled: Snapshot::take(&cluster).await?,
            cluster,
            steps: 0,
            faults: 0,
            checks: 0,
            violations: Violations::new(),
        })
    }

    async fn run(&mut self, steps: usize) -> Result<()> {
        self.create_objects().await?;
        if self.cluster.options.version == Version::Released {
            self.upgrade().await?;
        } else {
            self.settle().await?;
        }
        self.start_with_invalid_pool().await?;
        self.rounds_until(steps / 2).await?;
        self.harmless_events().await?;
        self.rounds_until(steps).await?;
        self.compare_with_fresh_cluster().await
    }

    async fn rounds_until(&mut self, steps: usize) -> Result<()> {
        while self.steps < steps {
            match self.chooser.rng.between(0, 11) {
                10..=11 => self.edits_of_pools().await?,
                0..=2 => self.round(Round::Calm).await?,
                3..=6 => self.round(Round::Rough).await?,
                _ => self.single_edits().await?,
            }
        }
        Ok(())
    }

    async fn harmless_events(&mut self) -> Result<()> {
        self.say("round: harmless events");
        // A rough round may have rolled nodes back.
        if self.cluster.options.version == Version::Released {
            for node in NODES {
                self.apply(Step::RollOut(node)).await?;
            }
            self.settle().await?;
        }
        let clients = SteadyClients::start(&self.cluster, &self.settled).await;
        self.listeners = Listeners::start(&self.cluster, &self.settled).await?;
        for event in Harmless::all(|| self.chooser.pick(NODES).unwrap_or_default()) {
            self.step(Step::Harmless(event)).await?;
        }
        self.record_event(clients.finish().await?)?;
        self.settle().await?;
        self.check_listeners(Survivors::SteadyServices).await
    }

    fn say(&self, text: &str) {
        println!("{} seed {} {text}", time_of_day(), self.seed);
    }

    /// Makes a step that prepares or ends the walk, and does not count.
    async fn apply(&mut self, step: Step) -> Result<()> {
        let text = serde_json::to_string(&step)?;
        self.say(&format!("step {}: {text}", self.steps));
        self.history.note(&step);
        self.listeners.note(&step);
        self.cluster.forecast.note(&step);
        let is_api_restart = matches!(step, Step::RestartApiServer);
        step.apply(&mut self.cluster).await.context(text)?;
        // An API server that starts refuses requests until it has read the roles.
        if is_api_restart {
            self.audit_log.read(&self.cluster)?;
        }
        Ok(())
    }

    async fn step(&mut self, step: Step) -> Result<()> {
        self.steps += 1;
        self.faults += usize::from(step.is_fault());
        self.apply(step).await
    }

    async fn steps_with_pause(&mut self, steps: Vec<Step>) -> Result<()> {
        for step in steps {
            self.step(step).await?;
        }
        sleep(Duration::from_millis(self.chooser.pick(PAUSES).unwrap_or_default())).await;
        Ok(())
    }

    async fn create_objects(&mut self) -> Result<()> {
        let mut steps = vec![Step::GlobalRange(GLOBAL_RANGES[0])];
        for (node, rack) in NODES.into_iter().zip(["a", "a", "b"]) {
            steps.push(Step::Node(
                node,
                Node { labels: [("rack", rack)].into(), is_cordoned: false },
            ));
        }
        steps.extend(RouterName::ALL.map(|router| Step::Peer(router, Some(Peer::default()))));
        steps.extend(
            ["lan", "routed", "dmz"].map(|name| Step::Pool(name.to_owned(), new_pool(name))),
        );
        for app in APPS.into_iter().chain([STEADY_APP]) {
            steps.push(Step::Pods(app, Endpoints { ready: NODES.into(), ..Endpoints::default() }));
        }
        let has_dmz_addresses = self.cluster.options.has_dmz_addresses;
        steps.extend(steady::create(!self.seed.is_multiple_of(2), has_dmz_addresses));
        for step in steps {
            self.apply(step).await?;
        }
        for _ in 0..5 {
            for step in self.chooser.create(&self.cluster.objects).unwrap_or_default() {
                self.apply(step).await?;
            }
        }
        Ok(())
    }

    /// Replaces one process of the last release after the other, between edits. That release is
    /// held to no promise but that the steady Services answer.
    async fn upgrade(&mut self) -> Result<()> {
        self.say(&format!("upgrade from {}", released::last()));
        let is_steady = |key: &String| key.contains("steady");
        let (_, found) = self.await_promises(is_steady).await?;
        self.record(found)?;
        let mut snapshot = Snapshot::take(&self.cluster).await?;
        snapshot.services.retain(|service| service.manifest.is_steady());
        let clients = SteadyClients::start(&self.cluster, &snapshot).await;
        self.listeners = Listeners::start(&self.cluster, &snapshot).await?;
        let mut old: Vec<_> = Process::ours().collect();
        while let Some(process) = self.chooser.pick(old.clone()) {
            old.retain(|other| *other != process);
            let restart = match process {
                Process::Announcer(node) => Step::RollOut(node),
                _ => Step::Restart(process, Version::Today),
            };
            let mut steps = self.chooser.edit_of_service(&self.cluster.objects);
            steps.push(restart);
            self.steps_with_pause(steps).await?;
        }
        self.settle().await?;
        self.check_listeners(Survivors::SteadyServices).await?;
        self.record_event(clients.finish().await?)
    }

    /// A process that withholds addresses because their pool is invalid has to stop a rollout.
    async fn start_with_invalid_pool(&mut self) -> Result<()> {
        let node = self.chooser.pick(NODES).context("no node")?;
        let typo = self.chooser.pick([Typo::UnknownField, Typo::Syntax]).context("no typo")?;
        self.step(Step::Typo(format!("pool-{STEADY_POOL}"), typo)).await?;
        self.step(Step::Restart(Process::Announcer(node), Version::Today)).await?;
        wait::answer("the Services of the new process", LATER, || async {
            let services = self.cluster.segment.status_of(node).await?.services;
            ensure!(!services.is_empty(), "it has none");
            ensure!(
                services.iter().all(|it| it.cause != Some(ServiceCause::Starting)),
                "it starts"
            );
            Ok(())
        })
        .await?;
        sleep(OBSERVATION_TIME).await;
        if self.cluster.readiness(node).await? == 200 {
            let text = format!("it is ready, and has started while {STEADY_POOL} is invalid");
            self.record_event([(format!("readiness of {node}"), text)].into())?;
        }
        self.step(Step::RestoreConfigMap).await?;
        self.settle().await.map(drop)
    }

    async fn round(&mut self, round: Round) -> Result<()> {
        self.say(&format!("round: {round:?}"));
        let mut clients = None;
        if round == Round::Calm {
            clients = Some(SteadyClients::start(&self.cluster, &self.settled).await);
        }
        self.listeners = Listeners::start(&self.cluster, &self.settled).await?;
        let last = self.steps + STEPS_PER_ROUND;
        while self.steps < last {
            let steps = self.chooser.next(round, &self.cluster.objects);
            self.steps_with_pause(steps).await?;
        }
        // Longer than a Lease, or than the others wait for a restart.
        if self.chooser.has_faults() && self.chooser.rng.one_in(4) {
            let seconds = self.chooser.pick([6, 6, 6, 35]).unwrap_or_default();
            self.step(Step::Wait(seconds)).await?;
        }
        while let Some(steps) = self.chooser.end_fault() {
            self.steps_with_pause(steps).await?;
        }
        self.settle().await?;
        let Some(clients) = clients else { return self.check_listeners(Survivors::None).await };
        self.check_listeners(Survivors::SteadyServices).await?;
        self.record_event(clients.finish().await?)
    }

    /// With nothing else between two checks, every address that goes dark is due to the edit.
    async fn edits_of_pools(&mut self) -> Result<()> {
        self.say("round: edits of the ConfigMap");
        for _ in 0..SINGLE_EDITS_PER_ROUND {
            self.listeners = Listeners::start(&self.cluster, &self.settled).await?;
            for step in self.chooser.edit_of_config_map(&self.cluster.objects) {
                self.step(step).await?;
            }
            self.settle().await?;
            self.check_listeners(Survivors::None).await?;
        }
        Ok(())
    }

    async fn single_edits(&mut self) -> Result<()> {
        self.say("round: single edits");
        for _ in 0..SINGLE_EDITS_PER_ROUND {
            let Some(step) = single_edit::choose(&mut self.chooser, &self.settled) else { break };
            let connections = single_edit::connect(&self.cluster, &self.settled).await;
            self.listeners = Listeners::start(&self.cluster, &self.settled).await?;
            self.step(step).await?;
            sleep(OBSERVATION_TIME).await;
            let before = self.settle().await?;
            let found = single_edit::check(&before, &self.settled, connections).await;
            self.record_event(found)?;
            self.check_listeners(Survivors::All).await?;
        }
        Ok(())
    }

    /// Ends the listeners of a round, after the cluster has settled.
    async fn check_listeners(&mut self, survivors: Survivors) -> Result<()> {
        let fates = std::mem::take(&mut self.listeners).finish(&self.settled).await;
        self.say(&fates.summary());
        self.record_event(fates.violations(survivors))
    }

    /// Waits until the promises hold that `is_wanted` selects, and returns those that do not in time.
    async fn await_promises(
        &self,
        is_wanted: impl Fn(&String) -> bool,
    ) -> Result<(Snapshot, Violations)> {
        let start = Instant::now();
        let is_new = |key: &String| is_wanted(key) && !self.violations.contains_key(key);
        let mut last = Violations::new();
        loop {
            let is_late = start.elapsed() > self.settle_timeout;
            let snapshot = Snapshot::take(&self.cluster).await?;
            let found = promises::check(&self.cluster, &snapshot, is_new).await;
            if found.is_empty() || is_late {
                let seconds = start.elapsed().as_secs();
                self.say(&format!("checked after {seconds} s; waited for {:?}", last.keys()));
                return Ok((snapshot, found));
            }
            last = found;
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks all promises, and returns the snapshot of the check before.
    async fn settle(&mut self) -> Result<Snapshot> {
        for process in Process::all() {
            let running = self.cluster.running(process)?;
            if !running.is_running() {
                let status = running.ended(LATER).await?;
                bail!("{process} has ended with {status}:\n{}", running.last_lines());
            }
        }
        for node in NODES {
            self.cluster.await_ready(node).await?;
        }
        let (snapshot, mut found) = self.await_promises(|_| true).await?;
        self.checks += 1;
        let before = std::mem::replace(&mut self.settled, snapshot);
        found.extend(self.audit_log.forbidden(&self.cluster)?);
        self.record(found)?;
        let mut found = self.history.check(&before, &self.settled);
        let forecast = std::mem::take(&mut self.cluster.forecast);
        found.extend(forecast.misses(&before, &self.settled));
        self.record_event(found)?;
        Ok(before)
    }

    async fn compare_with_fresh_cluster(&mut self) -> Result<()> {
        self.say("comparison with a fresh cluster");
        loop {
            let names = comparison::services_with_a_past(&self.settled);
            if names.is_empty() {
                break;
            }
            for name in names {
                self.apply(Step::Delete(name)).await?;
            }
            self.settle().await?;
        }
        let options = Options { version: Version::Today, ..self.cluster.options };
        let (mut fresh, ()) = tokio::try_join!(Cluster::start(options), self.await_silence())?;
        for (name, node) in self.cluster.objects.nodes.clone() {
            Step::Node(name, node).apply(&mut fresh).await?;
        }
        let empty = comparison::state(&fresh).await?;
        comparison::copy_objects(&self.settled, &mut fresh).await?;
        // On a busy machine the fresh cluster has former owners, too. The next comparison shows that
        // these entries go.
        let is_ignored = comparison::is_about_forwarding;
        self.await_state(async || comparison::state(&fresh).await, is_ignored).await?;
        fresh.save_logs(&self.log_folder().join("fresh"))?;
        drop(fresh);

        self.say("comparison without objects");
        for name in self.cluster.objects.services.clone().into_keys() {
            self.apply(Step::Delete(name)).await?;
        }
        self.cluster.objects.config = Config::default();
        self.apply(Step::RestoreConfigMap).await?;
        self.settle().await?;
        self.await_state(async || Ok(empty.clone()), |_| false).await
    }

    async fn await_silence(&mut self) -> Result<()> {
        let start = Instant::now();
        loop {
            let found = silence::listen(&mut self.cluster, &mut self.audit_log).await?;
            if found.is_empty() || start.elapsed() > REST_TIMEOUT {
                self.checks += 1;
                return self.record(found);
            }
            self.say(&format!("not silent yet: {found:?}"));
        }
    }

    /// Waits until the cluster is in the `expected` state, but for each line that `is_ignored`.
    async fn await_state(
        &mut self,
        expected: impl AsyncFn() -> Result<State>,
        is_ignored: fn(&str) -> bool,
    ) -> Result<()> {
        let start = Instant::now();
        let mut last = Violations::new();
        loop {
            let is_late = start.elapsed() > REST_TIMEOUT;
            let mut expected = expected().await?;
            let mut walked = comparison::state(&self.cluster).await?;
            expected.retain(|line| !is_ignored(line));
            walked.retain(|line| !is_ignored(line));
            let found = comparison::differences(&walked, &expected);
            if found.is_empty() || is_late {
                let (facts, seconds) = (walked.len(), start.elapsed().as_secs());
                self.say(&format!(
                    "compared {facts} facts after {seconds} s; waited for {:?}",
                    last.keys()
                ));
                self.checks += 1;
                return self.record(found);
            }
            last = found;
            sleep(CHECK_INTERVAL * 3).await;
        }
    }

    /// Records violations that may last. Later checks do not wait for the same promise again.
    fn record(&mut self, found: Violations) -> Result<()> {
        if found.is_empty() {
            return Ok(());
        }
        for (key, text) in &found {
            self.say(&format!("VIOLATION after step {}: {key}: {text}", self.steps));
        }
        self.violations.extend(found);
        let folder = self.log_folder();
        self.cluster.save_logs(&folder)?;
        Ok(std::fs::write(
            folder.join(format!("step-{}.txt", self.steps)),
            self.settled.to_string(),
        )?)
    }

    /// Records violations that are over, and may happen again.
    fn record_event(&mut self, found: Violations) -> Result<()> {
        let dated =
            found.into_iter().map(|(key, text)| (format!("{key} (step {})", self.steps), text));
        self.record(dated.collect())
    }

    fn log_folder(&self) -> PathBuf {
        root().join(format!("target/soak/walk/{}", self.seed))
    }
}

fn number_in(variable: &str, default: u64) -> Result<u64> {
    let Ok(text) = std::env::var(variable) else { return Ok(default) };
    text.parse().with_context(|| format!("{variable} is not a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edits_and_faults_break_no_promise() -> Result<()> {
    let start = Instant::now();
    let steps = usize::try_from(number_in("WALK_STEPS", 150)?)?;
    let mut walk = Walk::start(number_in("SEED", 1)?).await?;
    let result = walk.run(steps).await;
    walk.cluster.save_logs(&walk.log_folder())?;
    let Walk { seed, steps, faults, checks, violations, .. } = &walk;
    let beside = match walk.cluster.options.version {
        Version::Released => format!(", beside {}", released::last()),
        Version::Today => String::new(),
    };
    let end = if result.is_ok() { "" } else { "; stopped by an error" };
    println!(
        "seed {seed}: {steps} steps, {faults} faults, {checks} checks, {} violations, \
         {} s{beside}{end}",
        violations.len(),
        start.elapsed().as_secs()
    );
    result?;
    ensure!(violations.is_empty(), "{violations:#?}");
    Ok(())
}
