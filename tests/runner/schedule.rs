//! What runs beside what. The queues follow each other, because addresses rightly move on a segment without processor time. Only the queues
//! `idle` and `lint` run beside them, with the time that they leave.

use crate::kernel_log::{self, KernelLog};
use crate::process::{self, Outcome};
use crate::report::Report;
use crate::suites::{Job, Part, Queue};
use crate::times::{Stopwatch, TimeTable};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tests::api_server::pool::{Pool, SOCKET_VARIABLE};
use tests::process::put_back;
use tests::waited::DETAILS_VARIABLE;
use tokio::signal::unix::{SignalKind, signal};

/// Labs wait for timers much of the time. With five, processors were saturated, and API servers missed the timeouts of their clients.
const LABS_PER_PROCESSOR: usize = 3;
/// Each may have an API server, which takes a third of a GiB.
const MAX_LABS: usize = 16;
const TESTS_ON_SHARED_CLUSTER: usize = 3;
/// Every wait in a test has a deadline; this ends one that hangs all the same.
const TIME_LIMIT: Duration = Duration::from_mins(10);
/// Those of the queues `idle` and `lint` may get no processor until all others have ended.
const IDLE_TIME_LIMIT: Duration = Duration::from_mins(60);
const BED: &str = "tests/bed/bed.sh";

struct Schedule<'a> {
    jobs: &'a [Job],
    logs: PathBuf,
    report: &'a Report,
    times: &'a TimeTable,
    kernel_log: RefCell<KernelLog>,
    processors: usize,
}

/// Runs `jobs`, until all have ended or a signal comes. Their logs replace those in the folder `logs`.
pub(crate) async fn run(
    jobs: &[Job],
    logs: &str,
    report: &Report,
    times: &TimeTable,
) -> Result<()> {
    // The pods of a cluster that is up would be those of an earlier build.
    if jobs.iter().any(|job| job.queue.part() == Part::Clusters) {
        let is_up = Command::new(BED).arg("status").output()?.status.success();
        ensure!(!is_up, "a test cluster is up; remove it with `{BED} down`");
    }
    if std::fs::exists(logs)? {
        std::fs::remove_dir_all(logs)?;
    }
    std::fs::create_dir_all(logs)?;
    let processors = std::thread::available_parallelism()?.get();
    let kernel_log = RefCell::new(KernelLog::open(Path::new(kernel_log::DEVICE)));
    let schedule = Schedule { jobs, logs: logs.into(), report, times, kernel_log, processors };
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::select! {
        ended = schedule.all() => ended,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
        _ = hangup.recv() => Ok(()),
    }
}

impl Schedule<'_> {
    async fn all(&self) -> Result<()> {
        let stopwatch = Stopwatch::start();
        let idle = absolute("tests/idle.sh")?;
        let (lints, pure) = (self.jobs_of(&[Queue::Lint]), self.jobs_of(&[Queue::Idle]));
        let wrapper = [idle.as_str()];
        tokio::try_join!(
            // They wait for each other's lock on the folder that cargo builds in.
            self.queue(&lints, 1, &wrapper),
            self.queue(&pure, self.processors, &wrapper),
            self.in_real_time(),
        )?;
        // A host may pause a virtual machine that keeps its processors busy, also with tests of the lowest priority.
        self.queue(&self.jobs_of(&[Queue::Quiet]), self.processors, &[]).await?;
        self.report.add_kernel_warnings(self.kernel_log.borrow_mut().new_reports());
        self.times.add_total(&stopwatch);
        Ok(())
    }

    async fn in_real_time(&self) -> Result<()> {
        self.labs().await?;
        let with_one = self.jobs_of(&[Queue::Cluster, Queue::ClusterShared]);
        let with_three = self.jobs_of(&[Queue::ControlPlanes]);
        // Both clusters have the same name, so only the last one can stay.
        let keeps = std::env::var_os("KEEP_BED").is_some();
        self.cluster(1, &with_one, keeps && with_three.is_empty()).await?;
        self.cluster(3, &with_three, keeps).await
    }

    async fn labs(&self) -> Result<()> {
        let width = match std::env::var("LABS") {
            Ok(text) => text.parse().ok().filter(|width| *width > 0).context("LABS is a number")?,
            Err(_) => (self.processors * LABS_PER_PROCESSOR).min(MAX_LABS),
        };
        let pool = Pool::new()?;
        let variable = format!("{SOCKET_VARIABLE}={}", pool.socket().display());
        let queues = async {
            self.queue(&self.jobs_of(&[Queue::Lab]), width, &[&variable]).await?;
            self.queue(&self.jobs_of(&[Queue::Heavy]), self.processors, &[&variable]).await
        };
        tokio::select! {
            ended = queues => ended?,
            Err(error) = pool.serve() => return Err(error),
        }
        if pool.lent() > 0 {
            self.report.say(&format!(
                "API servers: {} started, {} lent",
                pool.started(),
                pool.lent()
            ));
        }
        Ok(())
    }

    async fn cluster(&self, control_planes: usize, jobs: &[&Job], keeps: bool) -> Result<()> {
        if jobs.is_empty() {
            return Ok(());
        }
        self.report.say(&format!("starting a cluster, control planes: {control_planes}"));
        let _cluster = ClusterGuard { keeps };
        let mut start = Command::new("bash");
        let script = r#"packaging/images.sh "$KUBE_VIP_IMAGES" "$KUBE_VIP_BIN_DIR" &&
            KEEP_BED=1 "$0" run tests/on-bed.sh true"#;
        start.args(["-c", script, BED]);
        start.env("BED_CONTROL_PLANES", control_planes.to_string());
        let name = if control_planes == 1 { "start of cluster" } else { "start of control-planes" };
        let stopwatch = Stopwatch::start();
        let started = self.run_watching_kernel(name, start, self.new_log("cluster")).await?;
        self.times.add(name, &stopwatch, 0, started.processor_time);
        if !started.has_passed {
            for job in jobs {
                self.report.add(&job.test.name, Outcome { log: started.log.clone(), ..started });
            }
            return Ok(());
        }
        let wrapper = [&absolute(BED)?, "exec", "admin", &absolute("tests/on-bed.sh")?, "--loaded"];
        for run in jobs.chunk_by(|one, other| one.queue == other.queue) {
            let is_shared = run.iter().all(|job| job.queue == Queue::ClusterShared);
            let width = if is_shared { TESTS_ON_SHARED_CLUSTER } else { 1 };
            self.queue(run, width, &wrapper).await?;
        }
        Ok(())
    }

    fn jobs_of(&self, queues: &[Queue]) -> Vec<&Job> {
        self.jobs.iter().filter(|job| queues.contains(&job.queue)).collect()
    }

    /// Runs `width` of `jobs` at once, which are of one queue. `wrapper` is the arguments of `env` before each command.
    async fn queue(&self, jobs: &[&Job], width: usize, wrapper: &[&str]) -> Result<()> {
        let Some(first) = jobs.first() else { return Ok(()) };
        let stopwatch = Stopwatch::start();
        let running = stream::iter(jobs).map(|job| self.job(job, wrapper));
        let times: Vec<Duration> = running.buffer_unordered(width).try_collect().await?;
        self.times.add(first.queue.name(), &stopwatch, jobs.len(), times.iter().sum());
        Ok(())
    }

    /// Returns the processor time of `job`.
    async fn job(&self, job: &Job, wrapper: &[&str]) -> Result<Duration> {
        let test = &job.test;
        let mut command = Command::new("env");
        command.args(wrapper).args(&test.command).current_dir(&test.folder);
        command.env(DETAILS_VARIABLE, "1");
        let log = self.new_log(&test.name);
        let outcome = match job.queue {
            // These leave the network alone.
            Queue::Idle | Queue::Lint => process::run(command, log, IDLE_TIME_LIMIT).await?,
            _ => self.run_watching_kernel(&test.name, command, log).await?,
        };
        let processor_time = outcome.processor_time;
        self.report.add(&test.name, outcome);
        Ok(processor_time)
    }

    async fn run_watching_kernel(
        &self,
        name: &str,
        command: Command,
        log: PathBuf,
    ) -> Result<Outcome> {
        self.report.add_kernel_warnings(self.kernel_log.borrow_mut().start(name));
        let outcome = process::run(command, log, TIME_LIMIT).await;
        self.report.add_kernel_warnings(self.kernel_log.borrow_mut().end(name));
        outcome
    }

    /// A test that is repeated gets a log for each time.
    fn new_log(&self, name: &str) -> PathBuf {
        let name = name.replace("::", ".");
        let mut path = self.logs.join(format!("{name}.log"));
        let mut number = 1;
        while path.exists() {
            number += 1;
            path = self.logs.join(format!("{name}.{number}.log"));
        }
        path
    }
}

fn absolute(path: &str) -> Result<String> {
    Ok(std::path::absolute(path)?.to_string_lossy().into_owned())
}

/// Removes the test cluster when it is dropped, unless it is to be kept.
struct ClusterGuard {
    keeps: bool,
}

impl Drop for ClusterGuard {
    fn drop(&mut self) {
        if !self.keeps {
            put_back(BED, &["down"]);
        }
    }
}
