//! The load balancer beside HAProxy: the same backends, the same clients, in turn.
//!
//! ```text
//!   client: the probe  -->  n1: the load balancer  -->  n2: two backends
//! ```
//!
//! The load balancer has the first half of the processors, clients and backends the other.

mod faults;

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tests::footprint::PodProcess;
use tests::peers::backends::{Load, Session, serve};
use tests::peers::{Peers, address_of, haproxy};
use tests::process::Running;

/// Runs of each load balancer; the median counts.
const RUNS: usize = 10;
/// Time of one measurement.
const TIME: Duration = Duration::from_secs(1);
/// Clients that connect at once.
const CLIENTS: usize = 64;
/// Idle connections: as many as 20,000 open files allow, which is the limit in some containers.
const IDLE: usize = 8_000;
/// No figure may be worse than this share of HAProxy's.
const LEAST_RATIO: f64 = 0.95;
const GIB: f64 = (1_u64 << 30) as f64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Program {
    Ours,
    Haproxy,
}

/// A program, and whether it splices.
type Contender = (Program, bool);

const CONTENDERS: [Contender; 4] = [
    (Program::Ours, true),
    (Program::Haproxy, true),
    (Program::Ours, false),
    (Program::Haproxy, false),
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
            Self::Bytes(count) => {
                (format!("bytes over {count} connections"), Unit::GibibytesPerSecond)
            }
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
            (0..CpuSet::count()).filter(|it| all.is_set(*it) == Ok(true)).collect();
        ensure!(numbers.len() > 1, "the benchmark of the load balancer takes two processors");
        let (lower, upper) = numbers.split_at(numbers.len() / 2);
        let mut half = CpuSet::new();
        (if first { lower } else { upper }).iter().try_for_each(|it| half.set(*it))?;
        sched_setaffinity(Pid::from_raw(0), &half)?;
        Ok(Self(all))
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let _ = sched_setaffinity(Pid::from_raw(0), &self.0);
    }
}

/// The segment, with the backends and whichever load balancer has its turn.
struct Stage {
    backends: [Running; 2],
    haproxy: Option<Running>,
    peers: Peers,
}

fn front() -> SocketAddr {
    SocketAddr::new(address_of("n1"), 80)
}

/// As its manual advises for speed: one thread for each processor, no log, fewer packets, and large pipes for splice.
fn haproxy_configuration(splice: bool) -> String {
    let splice = if splice { "option splice-auto" } else { "" };
    format!(
        "global\n maxconn {}\n maxpipes 1024\n tune.pipesize 524288\n\
         defaults\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h\n timeout check 600ms\n \
         retries 2\n option redispatch 1\n option tcp-smart-accept\n option tcp-smart-connect\n {splice}\n\
         listen front\n bind :80\n balance leastconn\n default-server check inter 500ms rise 2 fall 2\n \
         server a 198.18.0.12:8001\n server b 198.18.0.12:8002\n",
        IDLE + 500
    )
}

impl Stage {
    async fn make() -> Result<Self> {
        let peers = Peers::make(2).await?;
        let _pinned = Pinned::to_half(false)?;
        let backends =
            [serve(&peers.lan, "n2", 8001, "a").await?, serve(&peers.lan, "n2", 8002, "b").await?];
        Ok(Self { backends, haproxy: None, peers })
    }

    /// Replaces the load balancer by a new process of `contender`.
    async fn start(&mut self, (program, splice): Contender) -> Result<PodProcess> {
        self.haproxy = None;
        self.peers.stop("n1");
        let pinned = Pinned::to_half(true)?;
        let pid = if program == Program::Haproxy {
            let started =
                haproxy::start(&self.peers.lan, "n1", &haproxy_configuration(splice)).await?;
            self.haproxy.insert(started).pid()?
        } else {
            let backends =
                "[{address: 198.18.0.12, port: 8001}, {address: 198.18.0.12, port: 8002}]";
            let keys = format!(
                "port: 80, splice: {splice}, maxConnectionsPerClient: 50000, backends: {backends}"
            );
            self.peers.start("n1", &format!("disableVIP: true\nloadBalancers: [{{{keys}}}]\n"))?;
            self.peers.logs("n1", &["backend is up", ":8001"]).await?;
            self.peers.logs("n1", &["backend is up", ":8002"]).await?;
            self.peers.process("n1")?.pid()?
        };
        drop(pinned);
        Session::open(&self.peers.lan, front()).await?;
        Ok(PodProcess::outside(pid))
    }

    fn load(&self, kind: &str, target: SocketAddr, count: usize, time: Duration) -> Result<Load> {
        let _pinned = Pinned::to_half(false)?;
        Load::start(&self.peers.lan, kind, target, count, time)
    }

    async fn figure(&self, kind: &str, count: usize) -> Result<f64> {
        first(self.load(kind, front(), count, TIME)?.result().await?)
    }

    /// One run of one load balancer.
    async fn run(&mut self, contender: Contender) -> Result<Vec<(Figure, f64)>> {
        let process = self.start(contender).await?;
        let mut figures = vec![(Figure::Memory, self.memory(&process).await?)];
        let direct = SocketAddr::new(address_of("n2"), 8001);
        let direct = self.load("latency", direct, 1, TIME / 2)?.result().await?;
        let through = self.load("latency", front(), 1, TIME)?.result().await?;
        let added = through.iter().zip(direct).map(|(through, direct)| (through - direct) * 1e6);
        figures.extend([50, 99].map(Figure::Latency).into_iter().zip(added));
        figures.push((Figure::Connections, self.figure("pages", CLIENTS).await?));
        figures.push((Figure::Handshakes, self.figure("tls", CLIENTS).await?));
        for count in [1, 100, 1_000] {
            let mut load = self.load("download", front(), count, TIME)?;
            load.begun().await?;
            let before = process.processor_time()?;
            let rate = first(load.result().await?)? / GIB;
            let used = process.processor_time()?.saturating_sub(before).div_duration_f64(TIME);
            figures.push((Figure::Bytes(count), rate));
            figures.extend((count == 100).then_some((Figure::Processor, used * 1e3 / rate)));
        }
        Ok(figures)
    }

    async fn memory(&self, process: &PodProcess) -> Result<f64> {
        let before = process.memory()?.resident;
        let mut load = self.load("idle", front(), IDLE, Duration::from_millis(200))?;
        load.begun().await?;
        let grown = process.memory()?.resident.saturating_sub(before);
        ensure!(first(load.result().await?)? == IDLE as f64, "idle connections were closed");
        Ok(grown as f64 * 10_000.0 / IDLE as f64 / f64::from(1 << 20))
    }
}

fn first(figures: Vec<f64>) -> Result<f64> {
    figures.first().copied().context("the load has no result")
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.get((values.len().max(1) - 1) / 2..=values.len() / 2).unwrap_or_default();
    middle.iter().sum::<f64>() / middle.len() as f64
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nthe load balancer and HAProxy in turn, each with and without splice, {RUNS} runs");
    let mut stage = Stage::make().await?;
    let mut all: BTreeMap<Figure, BTreeMap<Contender, Vec<f64>>> = BTreeMap::new();
    for run in 0..RUNS {
        // Whoever comes after another finds what that one has left in the kernel.
        for contender in CONTENDERS.into_iter().cycle().skip(run).take(CONTENDERS.len()) {
            for (figure, value) in
                stage.run(contender).await.with_context(|| format!("{contender:?}"))?
            {
                all.entry(figure).or_default().entry(contender).or_default().push(value);
            }
        }
    }
    let mut medians =
        Table::new("Load balancer, median", &["ours", "HAProxy", "ours, copy", "HAP., copy"]);
    let mut ratios = Table::new("Times better than HAProxy with or without splice", &["ratio"]);
    for (figure, mut runs) in all {
        let values = CONTENDERS.map(|it| median(runs.remove(&it).unwrap_or_default()));
        let ([ours, spliced, _, copied], (name, unit)) = (values, figure.name_and_unit());
        medians.line(name.clone(), unit, &values);
        let ratio = figure.ratio(ours, spliced).min(figure.ratio(ours, copied));
        ratios.line_of_at_least(name, Unit::Count, &[ratio], LEAST_RATIO);
    }
    report.add(medians);
    report.add(ratios);
    faults::measure(&mut stage, report).await
}
