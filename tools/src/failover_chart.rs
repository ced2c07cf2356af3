//! `failover-chart FILE`: draws the failover times in the JSON file of `make bench PART=cables` as an SVG, on standard output.

#![allow(clippy::print_stdout, reason = "the chart is the output")]

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::fmt::Write;

/// Beginning of the title of the table.
const TABLE: &str = "The owner's cable pulled";
/// Where the bars begin, and the length of the longest.
const BAR_START: f64 = 270.0;
const BAR_LENGTH: f64 = 320.0;
const ROW_HEIGHT: usize = 42;

#[derive(Deserialize)]
struct Report {
    tables: Vec<Table>,
}

#[derive(Deserialize)]
struct Table {
    title: String,
    columns: Vec<String>,
    lines: Vec<Line>,
}

#[derive(Deserialize)]
struct Line {
    what: String,
    /// JSON has `null` for an infinite time.
    values: Vec<Option<f64>>,
}

/// One line of the table, in milliseconds, of the slower address family.
struct Bar {
    label: String,
    median: f64,
    worst: f64,
}

fn bars(json: &str) -> Result<Vec<Bar>> {
    let report: Report = serde_json::from_str(json)?;
    let is_wanted = |table: &&Table| {
        table.title.starts_with(TABLE) && table.columns.contains(&"v4 worst".into())
    };
    let table = report.tables.iter().find(is_wanted).context("the part `cables` has not run")?;
    ensure!(
        table.lines.iter().all(|line| !line.values.contains(&None)),
        "a failover has not ended"
    );
    let highest = |line: &Line, kind: &str| {
        let cells = table.columns.iter().zip(line.values.iter().flatten());
        cells.filter(|(column, _)| column.ends_with(kind)).fold(0.0, |max, cell| cell.1.max(max))
    };
    let bar = |line: &Line| Bar {
        label: line.what.replace("ours", "kube-vip"),
        median: highest(line, "median"),
        worst: highest(line, "worst"),
    };
    Ok(table.lines.iter().map(bar).collect())
}

fn chart(bars: &[Bar]) -> Result<String> {
    let longest = bars.iter().fold(0.0, |max, bar| bar.worst.max(max));
    ensure!(longest > 0.0, "the table has no times");
    let (scale, height) = (BAR_LENGTH / longest, 84 + bars.len() * ROW_HEIGHT);
    let mut svg = format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="720" height="{height}" viewBox="0 0 720 {height}" font-family="system-ui, Helvetica, Arial, sans-serif" font-size="16" fill="#1f2933">
<rect width="100%" height="100%" rx="10" fill="#fbfcfd" stroke="#c9d1d9"/>
<title>Failover times of kube-vip and keepalived</title>
<text x="20" y="32" font-weight="600">Time without an answer after the owner's cable is pulled</text>
<text x="20" y="56" fill="#52606d">Dark: median. Light: worst. Shorter is better.</text>
"##
    );
    for (row, Bar { label, median, worst }) in bars.iter().enumerate() {
        let (top, baseline) = (76 + row * ROW_HEIGHT, 95 + row * ROW_HEIGHT);
        let (dark, light) = if label.starts_with("kube-vip") {
            ("#2563eb", "#bfdbfe")
        } else {
            ("#52606d", "#cbd2d9")
        };
        let label = label.replace('&', "&amp;").replace('<', "&lt;");
        writeln!(svg, r#"<text x="20" y="{baseline}">{label}</text>"#)?;
        for (time, color) in [(worst, light), (median, dark)] {
            let width = time * scale;
            writeln!(
                svg,
                r#"<rect x="{BAR_START}" y="{top}" width="{width:.0}" height="28" fill="{color}"/>"#
            )?;
        }
        let end = BAR_START + worst * scale + 8.0;
        writeln!(svg, r#"<text x="{end:.0}" y="{baseline}">{median:.0} / {worst:.0} ms</text>"#)?;
    }
    Ok(svg + "</svg>")
}

fn main() -> Result<()> {
    let path = std::env::args().nth(1).context("usage: failover-chart FILE")?;
    let json = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    println!("{}", chart(&bars(&json)?)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_are_to_scale_and_show_the_slower_family() -> Result<()> {
        let json = r#"{"tables": [{"title": "The owner's cable pulled, 20 times",
            "columns": ["v4 worst", "v4 median", "v6 worst", "v6 median"],
            "lines": [{"what": "ours", "values": [150, 100, 200, 90]}, {"what": "keepalived", "values": [400, 300, 1, 1]}]},
            {"title": "Another", "columns": ["after"], "lines": [{"what": "never", "values": [null]}]}]}"#;
        let svg = chart(&bars(json)?)?;
        let widths = svg.split(r#"" width=""#).skip(2).filter_map(|rest| rest.split('"').next());
        assert_eq!(widths.collect::<Vec<_>>(), ["160", "80", "320", "240"]);
        assert!(svg.contains(">kube-vip<") && svg.contains(">100 / 200 ms<"), "{svg}");
        assert!(bars(r#"{"tables": []}"#).is_err());
        Ok(())
    }
}
