//! The table of DHCP leases in `kube-vip status`.

use k8s_openapi::jiff::Timestamp;
use shared::cli::format_table;
use types::node_status::features::DhcpLeaseStatus;

/// Returns the table; `None` without leases.
pub(crate) fn render(leases: &[DhcpLeaseStatus]) -> Option<String> {
    let problems = if leases.iter().any(|lease| lease.problem.is_some()) { "PROBLEM" } else { "" };
    let rows: Vec<_> = leases.iter().map(row).collect();
    (!rows.is_empty()).then(|| {
        format_table(
            ["DHCP LEASE OF", "MAC", "ADDRESS", "LEASED UNTIL", "CLIENT ID", problems],
            &rows,
        )
    })
}

fn row(lease: &DhcpLeaseStatus) -> [String; 6] {
    let until =
        lease.expires_at.and_then(|seconds| Timestamp::from_second(seconds.try_into().ok()?).ok());
    [
        if lease.services.is_empty() {
            "(control plane)".to_owned()
        } else {
            lease.services.join(",")
        },
        lease.mac.clone().unwrap_or_else(|| "(of the node)".to_owned()),
        lease
            .address
            .map_or_else(|| format!("(no {})", lease.family), |address| address.to_string()),
        until.map_or_else(|| "-".to_owned(), |time| time.to_string()),
        lease.client_id.clone().unwrap_or_else(|| "-".to_owned()),
        lease.problem.clone().unwrap_or_default(),
    ]
}
