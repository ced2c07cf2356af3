//! The load balancer beside HAProxy: the same backends, the same clients, in turn.
//!
//! ```text
//!   client: the probe  -->  a host for each load balancer  -->  n2: two backends
//! ```
//!
//! Load balancers have the first half of the processors, clients and backends the other. The speed of a virtual machine changes
//! within seconds, so each figure is measured for all of them in a row, and ratios are taken within a run.

mod faults;

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::iter::repeat;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tests::footprint::PodProcess;
use tests::peers::backends::{Load, Session, serve};
use tests::peers::{Peers, address_of, haproxy};
use tests::process::Running;

/// Runs of each load balancer; the median counts. Each of the four is the first equally often.
const RUNS: usize = 20;
/// Time of one measurement.
const TIME: Duration = Duration::from_millis(600);
/// Clients that connect at once.
const CLIENTS: usize = 64;
/// Idle connections: as many as 20,000 open files allow, which is the limit in some containers.
const IDLE: usize = 8_000;
/// No figure may be worse than this share of HAProxy's.
const LEAST_RATIO: f64 = 0.97;
const GIB: f64 = (1_u64 << 30) as f64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Program {
    Ours,
    Haproxy,
}

/// A load balancer.
#[derive(Debug, Clone, Copy)]
struct Contender {
    program: Program,
    splices: bool,
    host: &'static str,
}

impl Contender {
    fn front(self) -> SocketAddr {
        SocketAddr::new(address_of(self.host), 80)
    }
}

const CONTENDERS: [Contender; 4] = [
    Contender { program: Program::Ours, splices: true, host: "n1" },
    Contender { program: Program::Haproxy, splices: true, host: "n3" },
    Contender { program: Program::Ours, splices: false, host: "n4" },
    Contender { program: Program::Haproxy, splices: false, host: "n5" },
];

/// What is measured in turn. Memory comes first, while the processes are new.
const STEPS: [Figure; 7] = [
    Figure::Memory,
    Figure::Latency(50),
    Figure::Connections,
    Figure::Handshakes,
    Figure::Bytes(1),
    Figure::Bytes(100),
    Figure::Bytes(1_000),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Figure {
    Connections,
    Handshakes,
    /// Over so many connections.
    Bytes(usize),
    /// This percentile.
    Latency(usize),
    Processor,
    Memory,
}

impl Figure {
    fn name_and_unit(self) -> (String, Unit) {
        match self {
            Self::Connections => ("new connections".to_owned(), Unit::WholePerSecond),
            Self::Handshakes => ("TLS handshakes".to_owned(), Unit::WholePerSecond),
            Self::Bytes(count) => (format!("bytes, {count} at once"), Unit::GibibytesPerSecond),
            Self::Latency(percent) => (format!("added latency, p{percent}"), Unit::Microseconds),
            Self::Processor => {
                ("processor time per GiB, 100 connections".to_owned(), Unit::Milliseconds)
            }
            Self::Memory => ("memory per 10,000 idle connections".to_owned(), Unit::Mebibytes),
        }
    }

    /// How many times better `ours` is than `theirs`.
    fn ratio(self, ours: f64, theirs: f64) -> f64 {
        match self {
            Self::Connections | Self::Handshakes | Self::Bytes(_) => ours / theirs,
            Self::Latency(_) | Self::Processor | Self::Memory => theirs / ours,
        }
    }
}

/// Keeps this thread, and what it starts, on some processors until it is dropped.
struct Pinned(CpuSet);

impl Pinned {
    fn to_half(first: bool) -> Result<Self> {
        let all = sched_getaffinity(Pid::from_raw(0))?;
        let numbers: Vec<_> =
            (0..CpuSet::count()).filter(|cpu| all.is_set(*cpu) == Ok(true)).collect();
        ensure!(numbers.len() > 1, "the benchmark of the load balancer takes two processors");
        let (lower, upper) = numbers.split_at(numbers.len() / 2);
        let mut half = CpuSet::new();
        (if first { lower } else { upper }).iter().try_for_each(|cpu| half.set(*cpu))?;
        sched_setaffinity(Pid::from_raw(0), &half)?;
        Ok(Self(all))
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let _ = sched_setaffinity(Pid::from_raw(0), &self.0);
    }
}

/// The segment, with the backends and the load balancers.
struct Stage {
    backends: [Running; 2],
    haproxies: BTreeMap<&'static str, Running>,
    peers: Peers,
}

/// As its manual advises for speed: one thread for each processor, no log, fewer packets, and large pipes or buffers. With
/// `splice-auto` it would not splice here.
fn haproxy_configuration(splices: bool) -> String {
    let (size, splice) = match splices {
        true => ("tune.pipesize 1048576", "option splice-request\n option splice-response"),
        false => ("tune.bufsize 262144", ""),
    };
    format!(
        "global\n maxconn {}\n maxpipes 1024\n {size}\n\
         defaults\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h\n timeout check 600ms\n \
         retries 2\n option redispatch 1\n option tcp-smart-accept\n option tcp-smart-connect\n {splice}\n\
         listen front\n bind :80\n balance leastconn\n default-server check inter 500ms rise 2 fall 2\n \
         server a 198.18.0.12:8001\n server b 198.18.0.12:8002\n",
        IDLE + 500
    )
}

impl Stage {
    async fn make() -> Result<Self> {
        let peers = Peers::make(5).await?;
        let _pinned = Pinned::to_half(false)?;
        let backends =
            [serve(&peers.lan, "n2", 8001, "a").await?, serve(&peers.lan, "n2", 8002, "b").await?];
        Ok(Self { backends, haproxies: BTreeMap::new(), peers })
    }

    /// Starts a new process of `contender`.
    async fn start(&mut self, contender: Contender) -> Result<PodProcess> {
        self.start_with_check(contender, "halfOpen").await
    }

    /// The same, and ours checks with this type.
    async fn start_with_check(&mut self, contender: Contender, check: &str) -> Result<PodProcess> {
        let Contender { program, splices, host } = contender;
        self.haproxies.remove(host);
        let pinned = Pinned::to_half(true)?;
        let pid = if program == Program::Haproxy {
            let started =
                haproxy::start(&self.peers.lan, host, &haproxy_configuration(splices)).await?;
            self.haproxies.entry(host).or_insert(started).pid()?
        } else {
            let backends =
                "[{address: 198.18.0.12, port: 8001}, {address: 198.18.0.12, port: 8002}]";
            let keys = format!(
                "port: 80, splice: {splices}, maxConnectionsPerClient: 50000, healthCheck: {{type: {check}}}, backends: {backends}"
            );
            self.peers.start(host, &format!("disableVIP: true\nloadBalancers: [{{{keys}}}]\n"))?;
            self.peers.logs(host, &["backend is up", ":8001"]).await?;
            self.peers.logs(host, &["backend is up", ":8002"]).await?;
            self.peers.process(host)?.pid()?
        };
        drop(pinned);
        Session::open(&self.peers.lan, contender.front()).await?;
        Ok(PodProcess::outside(pid))
    }

    fn load(&self, kind: &str, target: SocketAddr, count: usize, time: Duration) -> Result<Load> {
        let _pinned = Pinned::to_half(false)?;
        Load::start(&self.peers.lan, kind, target, count, time)
    }

    /// Measures the figure `step`, and those that come with it.
    async fn measure(
        &self,
        step: Figure,
        front: SocketAddr,
        process: &PodProcess,
    ) -> Result<Vec<(Figure, f64)>> {
        let rate = async |kind| first(self.load(kind, front, CLIENTS, TIME)?.result().await?);
        Ok(match step {
            Figure::Memory => vec![(step, self.memory(front, process).await?)],
            Figure::Connections => vec![(step, rate("pages").await?)],
            Figure::Handshakes => vec![(step, rate("tls").await?)],
            Figure::Latency(_) => {
                let added = self.load("latency", front, 64, TIME)?.result().await?;
                [50, 99]
                    .map(Figure::Latency)
                    .into_iter()
                    .zip(added.iter().map(|seconds| seconds * 1e6))
                    .collect()
            }
            Figure::Processor => Vec::new(),
            Figure::Bytes(count) => {
                let mut load = self.load("download", front, count, TIME)?;
                load.begun().await?;
                let (before, start) = (process.processor_time()?, Instant::now());
                tokio::time::sleep(TIME.mul_f64(0.9)).await;
                let used = process.processor_time()?.saturating_sub(before);
                let used = used.div_duration_f64(start.elapsed());
                let rate = first(load.result().await?)? / GIB;
                let processor = (count == 100).then_some((Figure::Processor, used * 1e3 / rate));
                processor.into_iter().chain([(step, rate)]).collect()
            }
        })
    }

    async fn memory(&self, front: SocketAddr, process: &PodProcess) -> Result<f64> {
        let before = process.memory()?.resident;
        let mut load = self.load("idle", front, IDLE, Duration::from_millis(200))?;
        load.begun().await?;
        let grown = process.memory()?.resident.saturating_sub(before);
        ensure!(first(load.result().await?)? == IDLE as f64, "idle connections were closed");
        Ok(grown as f64 * 10_000.0 / IDLE as f64 / f64::from(1 << 20))
    }

    /// One run: each figure of each contender, beginning with that at `first`.
    async fn run(&mut self, first: usize) -> Result<BTreeMap<Figure, [f64; 4]>> {
        let mut turns = Vec::new();
        for (column, contender) in CONTENDERS.into_iter().enumerate() {
            turns.push((column, contender, self.start(contender).await?));
        }
        // Rotate the order: sockets in TIME_WAIT from one measurement can slow down the next.
        turns.rotate_left(first % CONTENDERS.len());
        let mut figures: BTreeMap<_, [f64; 4]> = BTreeMap::new();
        for (step, (column, contender, process)) in
            STEPS.into_iter().flat_map(|step| repeat(step).zip(&turns))
        {
            let measured = self.measure(step, contender.front(), process).await;
            for (figure, value) in measured.with_context(|| format!("{step:?} of {contender:?}"))? {
                *figures.entry(figure).or_default().get_mut(*column).context("no column")? = value;
            }
        }
        Ok(figures)
    }
}

fn first(figures: Vec<f64>) -> Result<f64> {
    figures.first().copied().context("the load has no result")
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    let middle = values.get((values.len().max(1) - 1) / 2..=values.len() / 2).unwrap_or_default();
    middle.iter().sum::<f64>() / middle.len() as f64
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let runs = crate::runs(RUNS)?;
    println!("\nthe load balancer and HAProxy in turn, each with and without splice, {runs} runs");
    let mut stage = Stage::make().await?;
    let mut all: BTreeMap<Figure, Vec<[f64; 4]>> = BTreeMap::new();
    for run in 0..runs {
        for (figure, values) in stage.run(run).await? {
            all.entry(figure).or_default().push(values);
        }
    }
    let mut medians =
        Table::new("Load balancer, median", &["ours", "HAProxy", "ours, copy", "HAP., copy"]);
    let mut ratios =
        Table::new("Times better than HAProxy, median", &["the lower", "splice", "copy"]);
    for (figure, runs) in all {
        let (name, unit) = figure.name_and_unit();
        let values = [0, 1, 2, 3]
            .map(|column| median(runs.iter().filter_map(|run| run.get(column).copied())));
        medians.line(name.clone(), unit, &values);
        let spliced = median(runs.iter().map(|[ours, theirs, ..]| figure.ratio(*ours, *theirs)));
        let copied = median(runs.iter().map(|[ours, .., theirs]| figure.ratio(*ours, *theirs)));
        ratios.line_of_at_least(
            name,
            Unit::Count,
            &[spliced.min(copied), spliced, copied],
            LEAST_RATIO,
        );
    }
    report.add(medians);
    report.add(ratios);
    faults::measure(&mut stage, report).await
}
