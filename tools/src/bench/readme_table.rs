//! The table of the README in Markdown, from the files that the parts of one run have written.

use crate::compared::Program;
use crate::control_plane::compared as control_plane;
use crate::lost_node::compared::{CLUSTER_OTHER_NODE, CLUSTER_OWNER, FIRST_ANSWER, LOCAL_OWNER};
use crate::{bgp_clients, updates};
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::Path;

/// A row has the first column of the tables with these titles, and of several the highest value.
struct Row {
    label: &'static str,
    part: &'static str,
    titles: &'static [&'static str],
    /// The programs that have the feature.
    programs: &'static [Program],
    write: fn(f64) -> String,
}

const ROWS: [Row; 8] = [
    Row {
        label: "layer 2, `externalTrafficPolicy: Cluster`: time until all new connections work, after a node with one of three pods is lost",
        part: "lost-compared",
        titles: &[CLUSTER_OWNER, CLUSTER_OTHER_NODE],
        programs: &Program::ALL,
        write: seconds,
    },
    Row {
        label: "layer 2, `externalTrafficPolicy: Local`: time until all new connections from outside the cluster work, after the node with the address is lost",
        part: "lost-compared",
        titles: &[LOCAL_OWNER],
        programs: &Program::ALL,
        write: seconds,
    },
    Row {
        label: "layer 2, `externalTrafficPolicy: Cluster`: time until the address of a lost node answers again",
        part: "lost-compared",
        titles: &[FIRST_ANSWER],
        programs: &Program::ALL,
        write: seconds,
    },
    Row {
        label: "BGP without BFD, `externalTrafficPolicy: Local`: time until all new connections work after a node is lost",
        part: "bgp-compared",
        titles: &[bgp_clients::LOSS_TITLE],
        programs: &Program::ALL,
        write: seconds,
    },
    Row {
        label: "layer 2: open connections that an update of all nodes ends",
        part: "update-compared",
        titles: &[updates::TITLE],
        programs: &Program::ALL,
        write: |count| format!("{count} of {}", updates::OPEN_CONNECTIONS),
    },
    Row {
        label: "time until the control-plane address answers again after its node is lost",
        part: "cp-compared",
        titles: &[control_plane::TITLE],
        programs: &control_plane::PROGRAMS,
        write: seconds,
    },
    // The titles of these two are those of tools/memory-compared.sh.
    Row {
        label: "resident memory of the owner of 500 addresses",
        part: "memory",
        titles: &["VmRSS, nodes: 1"],
        programs: &Program::ALL,
        write: |mebibytes| format!("{mebibytes:.0} MiB"),
    },
    Row {
        label: "CPU use of three idle nodes with 500 addresses, together (100 % is one core)",
        part: "memory",
        titles: &["CPU, nodes: 3"],
        programs: &Program::ALL,
        write: |percent| format!("{} %", rounded(percent)),
    },
];

/// Prints the table for the results in `folder`.
pub(crate) async fn print(folder: &Path) -> Result<()> {
    let (original, metallb) = (version(Program::Original).await?, version(Program::Speaker).await?);
    println!(
        "| with default settings | this project | the original kube-vip {original} | MetalLB {metallb}, speaker |"
    );
    println!("| --- | --- | --- | --- |");
    for row in &ROWS {
        let report = read(&folder.join(format!("{}.json", row.part)))?;
        let cells = Program::ALL.map(|program| row.cell(&report, program));
        println!("| {} | {} |", row.label, cells.join(" | "));
    }
    Ok(())
}

impl Row {
    /// Bold marks where we lose.
    fn cell(&self, report: &Value, program: Program) -> String {
        if !self.programs.contains(&program) {
            return "not offered".to_owned();
        }
        let Some(figure) = self.figure(report, program) else { return "not measured".to_owned() };
        let text = (self.write)(figure);
        let mut all = self.programs.iter().filter_map(|other| self.figure(report, *other));
        let is_beaten = all.any(|other| other < figure && (self.write)(other) != text);
        if program == Program::This && is_beaten { format!("**{text}**") } else { text }
    }

    fn figure(&self, report: &Value, program: Program) -> Option<f64> {
        self.titles.iter().try_fold(0.0, |highest, title| {
            let table = find(report.get("tables")?, "title", title)?;
            let line = find(table.get("lines")?, "what", program.name())?;
            Some(line.pointer("/values/0")?.as_f64()?.max(highest))
        })
    }
}

fn find<'a>(list: &'a Value, key: &str, wanted: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|item| item.get(key).and_then(Value::as_str) == Some(wanted))
}

/// A part that has failed may have left no file.
fn read(file: &Path) -> Result<Value> {
    if !file.exists() {
        return Ok(Value::Null);
    }
    let cannot_read = || format!("cannot read {}", file.display());
    let text = std::fs::read_to_string(file).with_context(cannot_read)?;
    serde_json::from_str(&text).with_context(cannot_read)
}

/// tools/program.sh keeps a program in a folder whose name ends with its version.
async fn version(program: Program) -> Result<String> {
    let path = program.path().await?;
    let folder = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    let (_, version) =
        folder.rsplit_once('-').with_context(|| format!("{program} has no version"))?;
    Ok(version.to_owned())
}

fn seconds(value: f64) -> String {
    format!("{} s", rounded(value))
}

/// More than two digits would be noise.
fn rounded(value: f64) -> String {
    let decimals = match value {
        ..0.995 => 2,
        ..9.95 => 1,
        _ => 0,
    };
    format!("{value:.decimals$}")
}
