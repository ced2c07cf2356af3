//! Names that no lab of this folder brings out, such as the metrics of faults. They are read from the tables of the reference.

use crate::facts::{Facts, sources};
use anyhow::Result;

/// Returns the cells of each row that begins with a name, in the tables of a page.
fn rows(page: &str) -> Result<Vec<Vec<String>>> {
    let text = std::fs::read_to_string(sources().join("docs/reference").join(page))?;
    let cells = |row: &str| row.split('|').skip(1).map(|cell| cell.trim().to_owned()).collect();
    Ok(text.lines().filter(|line| line.starts_with("| `")).map(cells).collect())
}

fn names(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[test]
fn documented_metrics_annotations_and_events_match_recording() -> Result<()> {
    let mut facts = Facts::about("reference");
    // These tables are generated from the programs.
    for row in rows("metrics.md")? {
        let metric = row[0].trim_matches('`');
        facts.add(format!("{metric} is a {}", row[1]));
        facts.extend(names(&row[2]).map(|label| format!("{metric} has {label}")));
    }
    for page in ["annotations.md", "events.md"] {
        for row in rows(page)? {
            facts.extend(names(&row[0]).map(|name| format!("{page} has {name}")));
        }
    }
    facts.settle()
}
