//! The same cables with each of the compared programs.

use super::{Lost, await_all_nodes_answering, restart_agents, worst_and_median};
use crate::compared::layer2::{self, ADDRESS, Announced};
use crate::compared::{COLUMNS, DEFAULT_TRIALS, Program, wait_for_random_part};
use crate::pod_on_each_node::{Policy, ready_nodes};
use crate::report::{Report, Table, Unit};
use anyhow::Result;
use std::pin::pin;
use std::time::Duration;
use tests::cluster::workspace::Workspace;
use tests::lost_nodes::recovery::{PROOF_TIME, Recovery, pull_cable};
use tests::stats::written;
use tokio::time::{Instant, sleep};

/// Titles of the tables.
pub(crate) const LOCAL_OWNER: &str = "Local, the owner is lost: all connections work after";
pub(crate) const CLUSTER_OWNER: &str = "Cluster, the owner is lost: all work after";
pub(crate) const CLUSTER_OTHER_NODE: &str = "Cluster, another node is lost: all work after";
pub(crate) const FIRST_ANSWER: &str = "Cluster, the owner is lost: the first works after";

/// Between two heartbeats of a kubelet. The programs renew a Lease, probe a node or repeat an announcement more often.
const TIMER_PERIOD: Duration = Duration::from_secs(10);
const SLICE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The trials of each program.
type Trials = Vec<(Program, Vec<Recovery>)>;

/// Measures one Service with each policy.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let count = crate::runs(DEFAULT_TRIALS)?;
    let workspace = layer2::prepare().await?;
    let all_work = |recovery: &Recovery| recovery.after;

    let trials = run_trials(&workspace, Policy::Local, Lost::Owner, count).await?;
    report.add(table(LOCAL_OWNER, &trials, all_work));

    let trials = run_trials(&workspace, Policy::Cluster, Lost::Owner, count).await?;
    report.add(table(CLUSTER_OWNER, &trials, all_work));
    // No connection works before the address has moved, and two of three do right afterwards.
    let first_works = |recovery: &Recovery| recovery.first_answer.unwrap_or(recovery.after);
    report.add(table(FIRST_ANSWER, &trials, first_works));

    let trials = run_trials(&workspace, Policy::Cluster, Lost::OtherNode, count).await?;
    report.add(table(CLUSTER_OTHER_NODE, &trials, all_work));
    Ok(())
}

fn table(title: &str, trials: &Trials, time: impl Fn(&Recovery) -> Duration) -> Table {
    let mut table = Table::new(title, &COLUMNS);
    for (program, recoveries) in trials {
        let times: Vec<_> = recoveries.iter().map(&time).collect();
        table.line(program.name(), Unit::Seconds, &worst_and_median(&times));
    }
    table
}

async fn run_trials(
    workspace: &Workspace,
    policy: Policy,
    lost: Lost,
    count: usize,
) -> Result<Trials> {
    let mut trials = Trials::new();
    for program in Program::ALL {
        let mut recoveries = Vec::new();
        for _ in 0..count {
            recoveries.push(run_trial(workspace, program, policy, lost).await?);
        }
        trials.push((program, recoveries));
    }
    Ok(trials)
}

/// Also prints when the address answered again and when Kubernetes gave the pod up, which tells whose time it is.
async fn run_trial(
    workspace: &Workspace,
    program: Program,
    policy: Policy,
    lost: Lost,
) -> Result<Recovery> {
    let lan = &workspace.cluster.bed;
    let mut announced = Announced::start(workspace, program, policy).await?;
    if program == Program::This && matches!(policy, Policy::Cluster) {
        await_all_nodes_answering(lan).await?;
    }
    wait_for_random_part(TIMER_PERIOD).await;
    let node = lost.choose(lan, ADDRESS).await?;
    let mut pulled = pin!(pull_cable(lan, node, ADDRESS, PROOF_TIME));
    let (removed_at, (recovery, cable)) = tokio::select! {
        removed_at = await_removal(workspace, node) => (Some(removed_at?), pulled.await?),
        recovered = &mut pulled => (None, recovered?),
    };
    announced.announcers.ensure_running(Some(node))?;
    cable.mend();
    announced.remove().await?;
    if removed_at.is_some() {
        restart_agents(lan, node).await?;
    }
    let removal = removed_at.map(|removed_at| removed_at.duration_since(recovery.cut_at));
    let [first_answer, removal] =
        [recovery.first_answer, removal].map(|time| time.map_or_else(|| "-".to_owned(), written));
    println!(
        "{program}, {policy:?}: {} ({node}): {} connections failed in {}; first answer: {first_answer}; EndpointSlice changed: {removal}",
        lost.label(),
        recovery.failed,
        written(recovery.after)
    );
    Ok(recovery)
}

/// Returns when the endpoint on `node` ceased to be ready.
async fn await_removal(workspace: &Workspace, node: &str) -> Result<Instant> {
    while ready_nodes(workspace, "web").await?.contains(node) {
        sleep(SLICE_POLL_INTERVAL).await;
    }
    Ok(Instant::now())
}
