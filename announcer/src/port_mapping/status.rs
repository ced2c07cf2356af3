//! The table of port mappings in `kube-vip status`.

use shared::cli::format_table;
use std::net::SocketAddr;
use types::node_status::ServiceStatus;
use types::node_status::features::PortMappingStatus;

/// Returns the table; `None` if there are no port mappings.
pub(crate) fn render(services: &[ServiceStatus]) -> Option<String> {
    // The record of a Service without endpoints stays, although its mappings are removed.
    let rows = services.iter().filter(|service| !service.is_refused()).flat_map(|service| {
        service.port_mappings.iter().map(|mapping| row(&service.service, mapping))
    });
    let rows: Vec<_> = rows.collect();
    let notes = if rows.iter().all(|[.., note]| note.is_empty()) { "" } else { "NOTE" };
    (!rows.is_empty())
        .then(|| format_table(["SERVICE", "PORT", "FORWARDED FROM", "BY", notes], &rows))
}

fn row(service: &str, mapping: &PortMappingStatus) -> [String; 5] {
    let external = match (mapping.external_address, mapping.external_port) {
        (Some(ip), Some(port)) => SocketAddr::new(ip, port).to_string(),
        (None, Some(port)) => format!("port {port}"),
        (_, None) => "-".to_owned(),
    };
    [
        service.to_owned(),
        mapping.internal.clone(),
        external,
        mapping.method.clone().unwrap_or_else(|| "-".to_owned()),
        mapping.problem.clone().unwrap_or_default(),
    ]
}
