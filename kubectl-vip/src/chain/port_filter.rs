//! What the port filter has dropped at the addresses of a Service. That breaks no link: every port scan causes it.

use crate::chain::{Chain, Diagnosis, LinkName, Subject};
use crate::output::count;
use types::annotations::IGNORE_SERVICE_SECURITY;

pub(super) fn add_dropped_packets(
    diagnosis: &Diagnosis<'_>,
    subject: &Subject<'_>,
    chain: &mut Chain,
) {
    let Some(link) = chain.links.get_mut(&LinkName::Address) else { return };
    let packets = |number: u64| count(usize::try_from(number).unwrap_or(usize::MAX), "packet");
    for (node, status) in &diagnosis.statuses {
        for dropped in subject.addresses.iter().filter_map(|ip| status.dropped_packets.get(ip)) {
            let address = dropped.address;
            if dropped.to_closed_ports > 0 {
                link.details.push(format!(
                    "the port filter on {node} has dropped {} to closed ports of {address}: add the port to the Service, \
                     reach a program of the node at the node's own address, or open all ports with the annotation {IGNORE_SERVICE_SECURITY}: \"true\"",
                    packets(dropped.to_closed_ports)
                ));
            }
            // The counter is that of the address, which a Service without ranges may share.
            if dropped.outside_source_ranges > 0
                && let Some(ranges) = &subject.facts.service.options.source_ranges
            {
                link.details.push(format!(
                    "the port filter on {node} has dropped {} to {address} from outside the source ranges: see {}",
                    packets(dropped.outside_source_ranges),
                    ranges.origin()
                ));
            }
        }
    }
}
