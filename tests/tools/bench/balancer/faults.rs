//! A backend that is killed or stopped under 1,000 requests a second.

use super::{Program, Stage, front};
use crate::report::{Report, Table, Unit};
use anyhow::Result;
use std::time::Duration;
use tests::peers::backends::serve;
use tests::stats::now;

const PER_SECOND: usize = 1_000;
/// Time of the load before the fault, and after it.
const BEFORE: Duration = Duration::from_secs(1);
const AFTER: Duration = Duration::from_secs(4);

/// Returns the requests that have failed on the backend, and elsewhere.
async fn killed(stage: &mut Stage) -> Result<[f64; 2]> {
    let mut load = stage.load("requests", front(), PER_SECOND, BEFORE + AFTER)?;
    load.begun().await?;
    tokio::time::sleep(BEFORE).await;
    stage.backends[0].kill().await?;
    let gone = now();
    load.result().await?;
    stage.backends[0] = serve(&stage.peers.lan, "n2", 8001, "a").await?;
    let failures = load.failures();
    let on_it = failures.iter().filter(|(start, by)| *start < gone && by.as_deref() != Some("b"));
    let on_it = on_it.count();
    Ok([on_it as f64, (failures.len() - on_it) as f64])
}

/// Returns the time until our load balancer takes the backend out.
async fn stopped(stage: &mut Stage) -> Result<Duration> {
    let mut load = stage.load("requests", front(), PER_SECOND, BEFORE + AFTER)?;
    load.begun().await?;
    tokio::time::sleep(BEFORE).await;
    let since = now();
    stage.backends[0].signal("STOP").await?;
    stage.peers.logs("n1", &["backend is down", ":8001"]).await?;
    Ok(now().saturating_sub(since))
}

pub(super) async fn measure(stage: &mut Stage, report: &mut Report) -> Result<()> {
    stage.start((Program::Ours, true)).await?;
    let ours = killed(stage).await?;
    stage.start((Program::Haproxy, true)).await?;
    let theirs = killed(stage).await?;
    stage.start((Program::Ours, true)).await?;
    let out = stopped(stage).await?;
    let mut table =
        Table::new("A backend fails under 1,000 requests a second", &["ours", "HAProxy"]);
    table.line("killed: failed requests that were on it", Unit::Count, &[ours[0], theirs[0]]);
    table.bounded_line("killed: other failed requests", Unit::Count, &[ours[1], theirs[1]], 1.0);
    table.bounded_line("stopped: out after", Unit::Seconds, &[out.as_secs_f64()], 2.0);
    report.add(table);
    Ok(())
}
