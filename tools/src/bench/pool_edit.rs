//! How soon a Service that waits gets its address after the pool has grown.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use serde_json::json;
use std::time::Instant;
use tests::api_server::Bare;
use tests::cluster::LATER;
use tests::cluster::service::NewService;
use tests::local::cloud_provider;
use tests::stats::percentile;

const EDITS: u8 = 20;
/// No Service may wait as long, in milliseconds.
const LONGEST: f64 = 1_000.0;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let bare = Bare::start().await?;
    let pool_of = |size: u8| json!({"range-global": format!("198.51.100.1-198.51.100.{size}")});
    bare.set_pools(&pool_of(1)).await?;
    let provider = cloud_provider(bare.provider())?;
    let first = bare.create("default", NewService::called("first")).await?;
    first.allocated(LATER).await.with_context(|| provider.last_lines())?;
    let mut times = Vec::new();
    for edit in 1..=EDITS {
        let service = bare.create("default", NewService::called(&format!("web-{edit}"))).await?;
        service.event("Exhausted", LATER).await?;
        let start = Instant::now();
        bare.set_pools(&pool_of(1 + edit)).await?;
        service.allocated(LATER).await.with_context(|| provider.last_lines())?;
        times.push(start.elapsed());
    }
    let mut table = Table::new(format!("{EDITS} times a full pool grows"), &["worst", "median"]);
    let unit = Unit::Milliseconds;
    let values = [100, 50].map(|percent| unit.of(percentile(&times, percent)));
    table.bounded_line("edited -> the waiting Service has an address", unit, &values, LONGEST);
    report.add(table);
    Ok(())
}
