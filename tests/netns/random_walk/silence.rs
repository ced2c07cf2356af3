//! What the programs ask of the API server, and what they log.

use super::cluster::{Cluster, Process};
use super::promises::Violations;
use anyhow::Result;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::time::Duration;
use tests::audit::AuditEntry;

/// Longer than the ten seconds after which some problems are reported.
const SILENT_TIME: Duration = Duration::from_secs(12);

/// Reads the audit log piece by piece.
#[derive(Default)]
pub(super) struct AuditLog {
    offset: u64,
}

impl AuditLog {
    /// Returns the requests since the last call.
    pub(super) fn read(&mut self, cluster: &Cluster) -> Result<Vec<AuditEntry>> {
        let mut file = BufReader::new(std::fs::File::open(cluster.segment.api.audit_log())?);
        file.seek(SeekFrom::Start(self.offset))?;
        let mut entries = Vec::new();
        let mut line = String::new();
        while file.read_line(&mut line)? > 0 && line.ends_with('\n') {
            // An API server that was killed may have left half a line.
            entries.extend(serde_json::from_str(&line));
            self.offset = file.stream_position()?;
            line.clear();
        }
        Ok(entries)
    }

    /// Returns the requests since the last call that no role allows.
    pub(super) fn forbidden(&mut self, cluster: &Cluster) -> Result<Violations> {
        let entries = self.read(cluster)?.into_iter().filter(AuditEntry::is_forbidden);
        Ok(entries
            .map(|entry| (format!("right to {entry}"), "it is forbidden".to_owned()))
            .collect())
    }
}

/// Watches for a while, and returns all warnings, and all writes but those of Leases.
pub(super) async fn listen(cluster: &mut Cluster, audit_log: &mut AuditLog) -> Result<Violations> {
    let mut found = audit_log.forbidden(cluster)?;
    let counts: Vec<_> = Process::ours().map(|it| (it, cluster.lines(it).len())).collect();
    tokio::time::sleep(SILENT_TIME).await;
    for entry in audit_log.read(cluster)? {
        let resources = ["services", "events", "nodes", "configmaps", "endpointslices"];
        if resources.iter().any(|resource| entry.writes(resource)) {
            found.insert(format!("silence: {entry}"), "it is written at rest".to_owned());
        }
    }
    for (process, count) in counts {
        let mut lines = cluster.lines(process).into_iter().skip(count);
        if let Some(line) = lines.find(|line| line.contains("WARN") || line.contains("ERROR")) {
            found.insert(format!("silence of {process}"), line);
        }
    }
    Ok(found)
}
