//! The raft group in `kube-vip status`.

use announcer_core::raft::RaftStatus;
use shared::cli::format_table;

/// Returns the table, followed by a line for each problem.
pub(crate) fn render(raft: &RaftStatus) -> String {
    let row = [
        raft.leader.clone().unwrap_or_else(|| "(none)".to_owned()),
        raft.term.to_string(),
        raft.recorded_owner.clone().unwrap_or_else(|| "(none)".to_owned()),
        if raft.encrypted { "yes" } else { "no" }.to_owned(),
        raft.peers.join(","),
    ];
    let table =
        format_table(["RAFT LEADER", "TERM", "RECORDED OWNER", "ENCRYPTED", "PEERS"], &[row]);
    raft.problems.iter().fold(table, |text, problem| text + problem + "\n")
}
