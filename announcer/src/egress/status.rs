//! The table of egress in `kube-vip status`.

use shared::cli::format_table;
use types::node_status::features::{EgressAddressStatus, EgressStatus};
use types::text::short_list;

/// Returns the table; `None` if no Service has egress.
pub(crate) fn render(services: &[EgressStatus]) -> Option<String> {
    let rows: Vec<_> = services.iter().flat_map(rows).collect();
    let notes = if rows.iter().all(|[.., note]| note.is_empty()) { "" } else { "NOTE" };
    let head = ["SERVICE", "EGRESS ADDRESS", "PODS HERE", "PORTS", "IN USE", "ALL NODES", notes];
    (!rows.is_empty()).then(|| format_table(head, &rows))
}

fn rows(status: &EgressStatus) -> Vec<[String; 7]> {
    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let row = |[address, ports, usage, ranges]: [String; 4]| {
        let (service, pods) = (status.service.clone(), short_list(&status.pods));
        let [address, pods, ports, usage, ranges] =
            [address, pods, ports, usage, ranges].map(or_dash);
        [service, address, pods, ports, usage, ranges, status.problems.join(". ")]
    };
    let none = status.addresses.is_empty().then(Default::default);
    status.addresses.iter().map(cells).chain(none).map(row).collect()
}

fn cells(status: &EgressAddressStatus) -> [String; 4] {
    let usage = status.ports.as_ref().map(|_| format!("{:.0} %", status.usage * 100.0));
    let ranges = status.ranges.iter().map(|(node, ranges)| format!("{node} {}", ranges.join(" ")));
    let ports = status.ports.clone().unwrap_or_default();
    [
        status.address.to_string(),
        ports,
        usage.unwrap_or_default(),
        Vec::from_iter(ranges).join(", "),
    ]
}
