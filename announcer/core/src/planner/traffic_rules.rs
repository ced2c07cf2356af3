//! Packet filter and conntrack rules that Services request.

use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::state::State;
use crate::model::traffic_rules::{OpenPorts, TrafficRules};
use std::sync::Arc;

/// Returns the rules of the VIPs of Services that some node announces.
pub(crate) fn traffic_rules(
    announced: &[EligibleService<'_>],
    state: &State,
    config: &Config,
) -> TrafficRules {
    let mut traffic_rules = TrafficRules::default();
    for eligible in announced.iter().filter(|eligible| eligible.announcement().is_announced()) {
        let options = &eligible.service.options;
        if options.flush_conntrack {
            traffic_rules.flush_conntrack.extend(eligible.own_vips());
        }
        if config.keep_connections && eligible.announcement().is_routed() {
            for vip in eligible.own_vips() {
                let is_here = eligible.is_routed_here(vip, state, config)
                    && !eligible.should_drain(vip, state);
                *traffic_rules.routed.entry(vip).or_default() |= is_here;
            }
        }
        for vip in eligible.vips().filter(|_| config.port_filter) {
            let ports = traffic_rules
                .open_ports
                .entry(vip)
                .or_insert_with(|| OpenPorts::Only(Arc::default()));
            match ports {
                _ if options.ignore_service_security
                    && eligible.own_vips().any(|own| own == vip) =>
                {
                    *ports = OpenPorts::All
                }
                OpenPorts::All => {}
                OpenPorts::Only(only) => {
                    Arc::make_mut(only).extend(eligible.service.ports.iter().copied())
                }
            }
        }
    }
    traffic_rules
}
