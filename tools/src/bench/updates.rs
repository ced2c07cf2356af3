//! Open connections to a layer 2 address while the process of each node is replaced in turn.

use crate::compared::layer2::{self, ADDRESS, Announced};
use crate::compared::{COLUMNS, DEFAULT_TRIALS, Program};
use crate::pod_on_each_node::Policy;
use crate::report::{Report, Table, Unit, worst_and_median_of};
use anyhow::Result;
use tests::cluster::workspace::Workspace;
use tests::e2e_hosts::{CLIENT, NODES};
use tests::segment::echo_clients::EchoClients;

pub(crate) const TITLE: &str = "Open connections that an update of all nodes ends";
pub(crate) const OPEN_CONNECTIONS: usize = 60;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let trials = crate::runs(DEFAULT_TRIALS)?;
    let workspace = layer2::prepare().await?;
    let mut table = Table::new(TITLE, &COLUMNS);
    for program in Program::ALL {
        let mut counts = Vec::new();
        for _ in 0..trials {
            counts.push(run_trial(&workspace, program).await?);
        }
        table.line(program.name(), Unit::Count, &worst_and_median_of(counts));
    }
    report.add(table);
    Ok(())
}

async fn run_trial(workspace: &Workspace, program: Program) -> Result<f64> {
    let mut announced = Announced::start(workspace, program, Policy::Cluster).await?;
    let mut clients = EchoClients::default();
    clients.open(&workspace.cluster.bed, CLIENT, &[ADDRESS], OPEN_CONNECTIONS).await?;
    for node in NODES {
        announced.announcers.update(node).await?;
        announced.await_rest().await?;
    }
    let ended = count_ended(&clients).await?;
    announced.announcers.ensure_running(None)?;
    println!("{program}: {ended} of {OPEN_CONNECTIONS} connections have ended");
    // While the address is still there, so that the pods learn of it.
    drop(clients);
    announced.remove().await?;
    Ok(ended)
}

pub(crate) async fn count_ended(clients: &EchoClients) -> Result<f64> {
    Ok(f64::from(u32::try_from(clients.report().await?.broken)?))
}
