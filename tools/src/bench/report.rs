//! Tables: printed as soon as they are known, and kept for the JSON file.

use anyhow::{Context, Result};
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// All tables of one benchmark.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    tables: Vec<Table>,
}

/// Figures about one subject.
#[derive(Debug, Serialize)]
pub(crate) struct Table {
    title: String,
    columns: Vec<&'static str>,
    lines: Vec<Line>,
}

#[derive(Debug, Serialize)]
struct Line {
    what: String,
    unit: Unit,
    /// One for each column.
    values: Vec<f64>,
    /// The first value should be less than this.
    asked_under: Option<f64>,
    /// The first value should be at least this.
    #[serde(skip_serializing_if = "Option::is_none")]
    asked_at_least: Option<f64>,
}

/// What a figure counts.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) enum Unit {
    #[serde(rename = "us")]
    Microseconds,
    #[serde(rename = "ms")]
    Milliseconds,
    #[serde(rename = "s")]
    Seconds,
    #[serde(rename = "MiB")]
    Mebibytes,
    #[serde(rename = "KiB/s")]
    KibibytesPerSecond,
    #[serde(rename = "1/s")]
    PerSecond,
    #[serde(rename = "1/s")]
    WholePerSecond,
    #[serde(rename = "GiB/s")]
    GibibytesPerSecond,
    #[serde(rename = "%")]
    Percent,
    #[serde(rename = "1")]
    Count,
    #[serde(rename = "instructions")]
    Instructions,
}

impl Unit {
    /// `time` in this unit of time.
    pub(crate) fn of(self, time: Duration) -> f64 {
        match self {
            Self::Microseconds => time.as_secs_f64() * 1_000_000.0,
            Self::Milliseconds => time.as_secs_f64() * 1000.0,
            _ => time.as_secs_f64(),
        }
    }

    const fn sign(self) -> &'static str {
        match self {
            Self::Microseconds => "µs",
            Self::Milliseconds => "ms",
            Self::Seconds => "s",
            Self::Mebibytes => "MiB",
            Self::KibibytesPerSecond => "KiB/s",
            Self::PerSecond | Self::WholePerSecond => "/s",
            Self::GibibytesPerSecond => "GiB/s",
            Self::Percent => "%",
            Self::Count | Self::Instructions => "",
        }
    }

    const fn decimals(self) -> usize {
        match self {
            Self::Milliseconds | Self::WholePerSecond | Self::Instructions => 0,
            Self::Mebibytes | Self::KibibytesPerSecond | Self::PerSecond => 1,
            Self::Microseconds
            | Self::Seconds
            | Self::GibibytesPerSecond
            | Self::Percent
            | Self::Count => 2,
        }
    }
}

impl Table {
    pub(crate) fn new(title: impl Into<String>, columns: &[&'static str]) -> Self {
        Self { title: title.into(), columns: columns.to_vec(), lines: Vec::new() }
    }

    /// A line with one value for each column.
    pub(crate) fn line(&mut self, what: impl Into<String>, unit: Unit, values: &[f64]) {
        self.lines.push(Line::new(what, unit, values));
    }

    /// The same, where the first value should be less than `bound`.
    pub(crate) fn bounded_line(
        &mut self,
        what: impl Into<String>,
        unit: Unit,
        values: &[f64],
        bound: f64,
    ) {
        self.lines.push(Line { asked_under: Some(bound), ..Line::new(what, unit, values) });
    }

    /// The same, where the first value should be at least `bound`.
    pub(crate) fn line_of_at_least(
        &mut self,
        what: impl Into<String>,
        unit: Unit,
        values: &[f64],
        bound: f64,
    ) {
        self.lines.push(Line { asked_at_least: Some(bound), ..Line::new(what, unit, values) });
    }

    fn print(&self) {
        let columns: String = self.columns.iter().map(|column| format!("{column:>11}")).collect();
        println!("\n{:<56}{columns}", self.title);
        println!("{}", "-".repeat(56 + columns.len() + 24));
        for line in &self.lines {
            println!("  {:<54}{}{}", line.what, line.written_values(), line.verdict());
        }
    }
}

impl Line {
    fn new(what: impl Into<String>, unit: Unit, values: &[f64]) -> Self {
        Self {
            what: what.into(),
            unit,
            values: values.to_vec(),
            asked_under: None,
            asked_at_least: None,
        }
    }

    fn written_values(&self) -> String {
        let (decimals, sign) = (self.unit.decimals(), self.unit.sign());
        self.values
            .iter()
            .map(|value| format!("{:>11}", format!("{value:.decimals$} {sign}").trim_end()))
            .collect()
    }

    fn verdict(&self) -> String {
        let (relation, bound, is_met) =
            match (self.asked_under, self.asked_at_least, self.values.first()) {
                (Some(bound), _, Some(value)) => ("<", bound, *value < bound),
                (_, Some(bound), Some(value)) => (">=", bound, *value >= bound),
                _ => return String::new(),
            };
        // A bound may be a measured value.
        let bound = (bound * 100.0).round() / 100.0;
        let missed = if is_met { "" } else { ": MISSED" };
        format!("   asked: {relation} {bound} {}{missed}", self.unit.sign())
    }
}

impl Report {
    /// Prints `table` and keeps it.
    pub(crate) fn add(&mut self, table: Table) {
        table.print();
        self.tables.push(table);
    }

    /// Writes all tables as JSON.
    pub(crate) fn save(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        std::fs::write(path, text + "\n")
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

/// The highest of `values`, and their median.
pub(crate) fn worst_and_median_of(mut values: Vec<f64>) -> [f64; 2] {
    values.sort_by(f64::total_cmp);
    let median = values.get(values.len().saturating_sub(1) / 2);
    [values.last(), median].map(|value| value.copied().unwrap_or_default())
}
