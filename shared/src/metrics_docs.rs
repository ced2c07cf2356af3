//! Generates the table of metrics in docs/reference/metrics.md from the Prometheus exposition format.

use prometheus_client::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Returns a row for each metric in `registry`: name, type, labels, help.
///
/// # Errors
/// The registry cannot be encoded.
pub fn metrics_markdown(registry: &Registry) -> Result<String, fmt::Error> {
    let mut exposition = String::new();
    prometheus_client::encoding::text::encode(&mut exposition, registry)?;
    Ok(format_metrics_table(&exposition))
}

fn format_metrics_table(exposition: &str) -> String {
    let comments = |word: &'static str| {
        exposition.lines().filter_map(move |line| line.strip_prefix(word)?.split_once(' '))
    };
    let helps: BTreeMap<_, _> = comments("# HELP ").collect();
    let lines = comments("# TYPE ").map(|(name, kind)| {
        let sample_name = match kind {
            "counter" => format!("{name}_total"),
            "info" => format!("{name}_info"),
            _ => name.to_owned(),
        };
        let samples = exposition.lines().filter(|line| line.starts_with(name));
        let labels: BTreeSet<_> =
            samples.flat_map(label_names).filter(|label| *label != "le").collect();
        let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
        let help = helps.get(name).map_or("", |help| help.trim_end_matches('.'));
        format!("| `{sample_name}` | {kind} | {} | {help} |\n", labels.join(", "))
    });
    let lines: String = lines.collect::<BTreeSet<_>>().into_iter().collect();
    format!("| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n{lines}")
}

/// Label names of a sample, such as `name{a="1",b="2"} 3`.
fn label_names(sample: &str) -> impl Iterator<Item = &str> {
    let inside = sample.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
    let pairs = inside.into_iter().flat_map(|(inside, _)| inside.split("\","));
    pairs.filter_map(|pair| pair.split_once("=\"").map(|(name, _)| name))
}
