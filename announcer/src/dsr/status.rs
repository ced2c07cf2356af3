//! The table of direct server return in `kube-vip status`.

use shared::cli::format_table;
use types::node_status::features::DsrStatus;

/// Returns the table; `None` if no Service has direct server return.
pub(crate) fn render(addresses: &[DsrStatus]) -> Option<String> {
    let rows: Vec<_> = addresses.iter().map(row).collect();
    let notes = if rows.iter().all(|[.., note]| note.is_empty()) { "" } else { "NOTE" };
    (!rows.is_empty()).then(|| format_table(["SERVICE", "DSR ADDRESS", "SHARES", notes], &rows))
}

fn row(status: &DsrStatus) -> [String; 4] {
    let shares =
        status.shares.iter().map(|share| format!("{} {:.0} %", share.node, share.share * 100.0));
    let shares = shares.reduce(|list, next| format!("{list}, {next}"));
    [
        status.service.clone(),
        status.address.to_string(),
        shares.unwrap_or_else(|| "the owner alone".to_owned()),
        status.problems.join(". "),
    ]
}
