//! docs/guides/bgp-routers.md says what was tried with which router; all of it is tried here. `UPDATE=1` writes the table anew.

use super::fixture::RouterFixture;
use super::interop_cases::ROWS;
use anyhow::{Context, Result};
use std::fmt::Write;
use tests::local::root;
use tests::routers::Program;

const BEGIN: &str = "<!-- routers: begin -->\n";
const END: &str = "<!-- routers: end -->";

#[tokio::test]
async fn announcer_interoperates_with_all_routers() -> Result<()> {
    let mut stage = RouterFixture::make().await?;
    let only = std::env::var("ONLY").unwrap_or_default();
    for row in ROWS.iter().filter(|row| row.about.contains(&only)) {
        let lacks = |program: &Program| row.lacks.is_some_and(|(lacking, _)| lacking == *program);
        let programs: Vec<_> = Program::ALL.into_iter().filter(|program| !lacks(program)).collect();
        (row.run)(&mut stage, &programs).await.context(row.about)?;
    }
    Ok(())
}

#[test]
fn documented_interop_table_matches_cases() -> Result<()> {
    let [first, second, third] = Program::ALL;
    let mut table = format!("| | {first} | {second} | {third} |\n| --- | --- | --- | --- |\n");
    for row in &ROWS {
        write!(table, "| {} |", row.about)?;
        for program in Program::ALL {
            match row.lacks {
                Some((lacking, why)) if lacking == program => write!(table, " {why} |")?,
                _ => write!(table, " yes |")?,
            }
        }
        table.push('\n');
    }
    let path = root().join("docs/guides/bgp-routers.md");
    let page = std::fs::read_to_string(&path)?;
    let (before, rest) = page.split_once(BEGIN).context("no place for the table")?;
    let (_, after) = rest.split_once(END).context("the table has no end")?;
    let expected = format!("{before}{BEGIN}{table}{END}{after}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &expected)?;
    }
    assert!(
        std::fs::read_to_string(&path)? == expected,
        "run UPDATE=1 cargo test --workspace --test netns bgp::interop_matrix"
    );
    Ok(())
}
