//! A node with a pod, but without the address, crashes or is rebooted without a drain. For a while its kernel answers and its pod does
//! not, and all is over before Kubernetes would notice.

use super::{COLUMNS, Lost, OUR_ADDRESS, await_all_nodes_answering, await_rest};
use super::{percent, worst_and_median};
use crate::report::{Report, Table, Unit, worst_and_median_of};
use anyhow::{Result, ensure};
use futures::StreamExt;
use serde_json::json;
use std::pin::pin;
use std::time::Duration;
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, SOON, wait};
use tests::e2e_hosts::{Bed, CLIENT};
use tests::lost_nodes::await_pod_of_each_node;
use tests::lost_nodes::recovery::{Attempt, CONNECTION_INTERVAL, PROOF_TIME, connect_steadily};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};

const DEFAULT_RUNS: usize = 3;
/// From SIGTERM to the end of the kernel.
const SHUTDOWN_TIME: Duration = Duration::from_secs(5);
/// From the end of the kernel until the next one answers.
const OFF_TIME: Duration = Duration::from_secs(10);
/// From then to the start of the kubelet.
const BOOT_TIME: Duration = Duration::from_secs(20);
/// Failures that are closer to each other belong to one outage: while a third of all connections fail, 50 in a row do not work.
const MAX_OUTAGE_GAP: Duration = Duration::from_millis(500);
/// In per cent.
const CRASH_GOAL: f64 = 1.0;
/// In seconds.
const REBOOT_GOAL: f64 = 2.0;

#[derive(Debug, Clone, Copy)]
enum Stop {
    Crash,
    Reboot,
}

/// What the client saw from the stop of a node until its pod served again.
struct Run {
    attempts: Vec<Attempt>,
    returned_at: Instant,
}

impl Run {
    /// The per cent of connections that failed after the return of the kernel.
    fn share_after_return(&self) -> Result<f64> {
        let later = self.attempts.iter().filter(|attempt| attempt.began_at >= self.returned_at);
        percent(later.clone().filter(|attempt| !attempt.has_worked).count(), later.count())
    }

    /// Start and end of each time in which connections failed.
    fn outages(&self) -> Vec<(Instant, Instant)> {
        let mut outages: Vec<(Instant, Instant)> = Vec::new();
        for failure in self.attempts.iter().filter(|attempt| !attempt.has_worked) {
            let until = failure.began_at + CONNECTION_INTERVAL;
            match outages.last_mut() {
                Some((_, end)) if failure.began_at < *end + MAX_OUTAGE_GAP => {
                    *end = until.max(*end)
                }
                _ => outages.push((failure.began_at, until)),
            }
        }
        outages
    }

    fn outage_time(&self) -> Duration {
        self.outages().into_iter().map(|(start, end)| end - start).sum()
    }

    /// Its figures, with times in seconds since `stopped_at`.
    fn describe(&self, stopped_at: Instant) -> String {
        let seconds = |moment: Instant| moment.duration_since(stopped_at).as_secs_f64();
        let outages: Vec<_> = self
            .outages()
            .into_iter()
            .map(|(start, end)| format!("{:.2} to {:.2}", seconds(start), seconds(end)))
            .collect();
        format!(
            "{} of {} connections failed, at [{}] s; the kernel was back at {:.2} s",
            self.attempts.iter().filter(|attempt| !attempt.has_worked).count(),
            self.attempts.len(),
            outages.join(", "),
            seconds(self.returned_at)
        )
    }
}

/// Measures both stops with the defaults, and then with `svc_avoid_lost_nodes=false`.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let count = crate::runs(DEFAULT_RUNS)?;
    let cluster = Cluster::ready().await?;
    let workspace = start_pods(&cluster).await?;
    let _pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    workspace.expose("web").await?.addresses_within(LATER).await?;
    let mut crashes =
        Table::new(format!("A crash: failed after the return; runs: {count}"), &COLUMNS);
    let mut reboots =
        Table::new(format!("A reboot: connections fail for; runs: {count}"), &COLUMNS);

    let (shares, times) = measure_stops(&workspace, count, true).await?;
    crashes.bounded_line("default", Unit::Percent, &shares, CRASH_GOAL);
    reboots.bounded_line("default", Unit::Seconds, &times, REBOOT_GOAL);

    let label = "svc_avoid_lost_nodes=false";
    println!("\n{label}");
    Cluster::with_setting("svc_avoid_lost_nodes", "false").await?;
    let (shares, times) = measure_stops(&workspace, count, false).await?;
    crashes.line(label, Unit::Percent, &shares);
    reboots.line(label, Unit::Seconds, &times);
    report.add(crashes);
    report.add(reboots);
    Ok(())
}

/// Starts a pod on each node that ends at SIGTERM.
pub(crate) async fn start_pods(cluster: &Cluster) -> Result<Workspace> {
    let workspace = Workspace::empty(cluster, "lost").await?;
    // As the first process of its container, httpd would ignore SIGTERM.
    let script =
        format!("echo {GREETING} $HOSTNAME >/tmp/index.html; /bin/httpd -f -p 8080 -h /tmp & wait");
    let pod = json!({
        "tolerations": [{"operator": "Exists"}],
        "containers": [{
            "name": "httpd",
            "image": "docker.io/library/busybox:bed",
            "imagePullPolicy": "IfNotPresent",
            "command": ["/bin/sh", "-c", script],
        }],
    });
    workspace.start_backend_with("web", 3, &pod).await?;
    Ok(workspace)
}

/// Returns worst and median of the failed shares after crashes, and of the outages of reboots.
async fn measure_stops(
    workspace: &Workspace,
    count: usize,
    avoids_lost_nodes: bool,
) -> Result<([f64; 2], [f64; 2])> {
    let (mut shares, mut times) = (Vec::new(), Vec::new());
    for _ in 0..count {
        // All but the first stop come soon after a return, as when a machine boots twice.
        for stop in [Stop::Reboot, Stop::Crash] {
            await_rest(workspace, "web").await?;
            if avoids_lost_nodes {
                await_all_nodes_answering(&workspace.cluster.bed).await?;
            }
            let run = measure_stop(&workspace.cluster.bed, stop).await?;
            match stop {
                Stop::Crash => shares.push(run.share_after_return()?),
                Stop::Reboot => times.push(run.outage_time()),
            }
        }
    }
    Ok((worst_and_median_of(shares), worst_and_median(&times)))
}

async fn measure_stop(bed: &Bed, stop: Stop) -> Result<Run> {
    await_pod_of_each_node(bed, OUR_ADDRESS).await?;
    let node = Lost::OtherNode.choose(bed, OUR_ADDRESS).await?;
    // Otherwise the cut would wait for the nodes to settle.
    let _settled = bed.begin_fault().await?;
    let stopped_at = Instant::now();
    let mut restarted = pin!(restart(bed, node, stop));
    let mut connections = connect_steadily(bed, CLIENT, OUR_ADDRESS, stopped_at);
    let mut attempts = Vec::new();
    let returned_at = loop {
        tokio::select! {
            returned_at = &mut restarted => break returned_at?,
            Some(attempt) = connections.next() => attempts.push(attempt),
        }
    };
    let run = Run { attempts, returned_at };
    println!("{stop:?} of {node}: {}", run.describe(stopped_at));
    Ok(run)
}

/// Stops `node`, starts it again, and waits until its pod serves. Returns when its kernel was back.
async fn restart(bed: &Bed, node: &str, stop: Stop) -> Result<Instant> {
    let mut shut_down = None;
    if matches!(stop, Stop::Reboot) {
        let kernel_ends_at = Instant::now() + SHUTDOWN_TIME;
        shut_down = Some(bed.shut_down(node).await?);
        await_end_of_backend(bed, node).await?;
        sleep_until(kernel_ends_at).await;
    }
    let cable = bed.cut(node).await?;
    let returned_at = Instant::now() + OFF_TIME;
    let crashed = bed.crash(node).await?;
    await_end_of_backend(bed, node).await?;
    sleep_until(returned_at).await;
    cable.mend();
    sleep(BOOT_TIME).await;
    // That runs a script, which must not hold up the connections.
    spawn_blocking(move || drop((shut_down, crashed))).await?;
    await_pod_of_each_node(bed, OUR_ADDRESS).await?;
    // Connections that still wait for an answer are not counted yet.
    sleep(PROOF_TIME).await;
    Ok(returned_at)
}

async fn await_end_of_backend(bed: &Bed, node: &str) -> Result<()> {
    wait::answer(&format!("the end of the backend on {node}"), SOON, || async {
        let processes = bed.script(&["exec", node, "ps", "-eo", "args="]).await?;
        ensure!(!processes.lines().any(|line| line.starts_with("/bin/httpd")), "it still runs");
        Ok(())
    })
    .await
}
