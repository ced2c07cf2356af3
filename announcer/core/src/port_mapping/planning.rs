//! Port mappings of announced Services, and what the answers of the router mean for their status and Events.

use crate::model::affected::{Affected, changed_keys};
use crate::model::config::Config;
use crate::model::eligible_service::{AnnotationChanges, Contribution, EligibleService};
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::traffic_rules::{OpenPorts, TrafficRules};
use crate::port_mapping::plan::{CLIENT_PORTS, PlannedMapping, PlannedMappings};
use crate::port_mapping::record::{
    DEFAULT_LEASE_SECONDS, Grant, MAX_MAPPINGS_PER_SERVICE, MappingKey, MappingSpec, Outcomes,
    Problem, format_record, is_public, lease_seconds, parse_record,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::annotations::{FORWARD_UPNP, PORT_MAPPINGS, UPNP_LEASE_DURATION};
use types::kubernetes::{Ingress, Protocol, Service, ServicePort};
use types::reason::Reason;

/// Returns all ports of a Service that a router could forward. An external port leads to one IPv4 address only.
fn forwardable_keys(eligible: &EligibleService<'_>) -> impl Iterator<Item = MappingKey> {
    let ipv4 = eligible.vips().find(|vip| vip.ip().is_ipv4());
    let vips = ipv4.into_iter().chain(eligible.vips().filter(|vip| vip.ip().is_ipv6()));
    vips.flat_map(|vip| eligible.service.ports.iter().map(move |&port| MappingKey { vip, port }))
}

fn wanted_keys(eligible: &EligibleService<'_>, config: &Config) -> BTreeSet<MappingKey> {
    let requested =
        eligible.service.options.port_mapping.as_ref().is_some_and(|options| options.requested);
    if !(requested && config.port_mapping && eligible.announcement().layer2) {
        return BTreeSet::new();
    }
    forwardable_keys(eligible).take(MAX_MAPPINGS_PER_SERVICE).collect()
}

/// Returns the record of a Service without entries for other addresses, as in a copied manifest.
fn recorded_grants(eligible: &EligibleService<'_>) -> BTreeMap<MappingKey, Grant> {
    if !eligible.announcement().layer2 {
        return BTreeMap::new();
    }
    let options = eligible.service.options.port_mapping.as_ref();
    let mut recorded = options.map(|options| parse_record(&options.record)).unwrap_or_default();
    recorded.retain(|key, _| eligible.vips().any(|vip| vip == key.vip));
    recorded
}

/// Returns the mappings that the `announced` Services want, and the removal of others that they record.
pub(crate) fn plan_mappings(
    announced: &[EligibleService<'_>],
    state: &State,
    config: &Config,
) -> PlannedMappings {
    let mut planned = PlannedMappings::new();
    for eligible in announced {
        let Some(options) = &eligible.service.options.port_mapping else { continue };
        let (wanted, recorded) = (wanted_keys(eligible, config), recorded_grants(eligible));
        let is_owner = !state.shutting_down && eligible.fully_announced_group(state).is_some();
        let mapping = |key: &MappingKey| PlannedMapping {
            spec: MappingSpec {
                cluster: state.cluster.uid().unwrap_or_default().to_owned(),
                service: eligible.service.key.clone(),
                lease_seconds: lease_seconds(options).unwrap_or(DEFAULT_LEASE_SECONDS),
                allow_other_port: options.allow_other_port,
                recorded: recorded.get(key).copied(),
                remove: !wanted.contains(key),
            },
            interface: eligible.group.as_ref().filter(|_| is_owner).map(|(name, _)| name.clone()),
        };
        planned.extend(wanted.iter().map(|key| (*key, mapping(key))));
        // Another Service with this VIP may want the port now.
        for key in recorded.keys() {
            planned.entry(*key).or_insert_with(|| mapping(key));
        }
    }
    planned
}

/// Replaces the mappings of `vips` by `new`. Keeps the allocation if they are the same.
pub(crate) fn replace_mappings_of_vips(
    known: &mut Arc<PlannedMappings>,
    vips: &BTreeSet<Vip>,
    new: PlannedMappings,
) {
    let old = vips.iter().flat_map(|&vip| {
        let first = MappingKey { vip, port: ServicePort { protocol: Protocol::Tcp, port: 0 } };
        known.range(first..).take_while(move |(key, _)| key.vip == vip)
    });
    if old.ne(&new) {
        let known = Arc::make_mut(known);
        known.retain(|key, _| !vips.contains(&key.vip));
        known.extend(new);
    }
}

/// Returns the ports on which the router answers.
pub(crate) fn client_ports() -> impl Iterator<Item = ServicePort> {
    let protocols = [Protocol::Tcp, Protocol::Udp].into_iter();
    protocols.flat_map(|protocol| CLIENT_PORTS.map(move |port| ServicePort { protocol, port }))
}

/// Lets the answers of the router pass the port filter. Those by TCP pass anyway.
pub(crate) fn open_client_ports(rules: &mut TrafficRules, vips: impl IntoIterator<Item = Vip>) {
    for vip in vips {
        if let Some(OpenPorts::Only(open)) = rules.open_ports.get_mut(&vip) {
            Arc::make_mut(open).extend(client_ports().filter(|it| it.protocol == Protocol::Udp));
        }
    }
}

/// Replaces what routers have answered.
pub(crate) fn apply_outcomes(known: &mut Outcomes, outcomes: Outcomes) -> Affected {
    Affected::by_replacing(known, outcomes, |known, new| {
        Affected::vips(changed_keys(known, new).map(|key| key.vip))
    })
}

/// Returns the public address of a Service, the record of its mappings, and their problems.
pub(crate) fn contribution(
    eligible: &EligibleService<'_>,
    outcomes: &Outcomes,
    config: &Config,
) -> Contribution {
    if eligible.service.options.port_mapping.is_none() {
        return Contribution::default();
    }
    let (public, record) = ingress_and_record(eligible, outcomes, config);
    let warning = |reason, message| ServiceWarning::OfFeature { reason, message };
    let ignored = ignored_option_message(eligible, config)
        .map(|detail| warning(Reason::PortMappingIgnored, format!("ignoring {detail}")));
    let failed = failure_message(eligible, outcomes, config)
        .map(|detail| warning(Reason::PortMappingFailed, detail));
    Contribution {
        ingress: public.into_iter().collect(),
        annotations: record
            .map(|record| (PORT_MAPPINGS, (!record.is_empty()).then_some(record)))
            .into_iter()
            .collect(),
        request_warnings: ignored.into_iter().collect(),
        local_warnings: failed.into_iter().collect(),
        ..Contribution::default()
    }
}

/// Returns the removal of the record of a Service that has no address.
pub(crate) fn record_removal(service: &Service) -> AnnotationChanges {
    let options = service.options.port_mapping.iter().filter(|options| !options.record.is_empty());
    options.map(|_| (PORT_MAPPINGS, None)).collect()
}

/// Returns the status entry for the public address, and the new record if it differs. What the Service says stays until
/// the router has answered this process, so a move or a restart changes neither.
fn ingress_and_record(
    eligible: &EligibleService<'_>,
    outcomes: &Outcomes,
    config: &Config,
) -> (Option<Ingress>, Option<String>) {
    let Some(options) = &eligible.service.options.port_mapping else { return (None, None) };
    let (wanted, mut grants) = (wanted_keys(eligible, config), recorded_grants(eligible));
    // Without endpoints the router has nothing, and a Service that has a public address shows what returns with one.
    let no_outcomes = Outcomes::new();
    let outcomes = if eligible.has_endpoints() { outcomes } else { &no_outcomes };
    grants.retain(|key, _| {
        eligible.has_endpoints()
            || wanted.contains(key) && !eligible.service.proxy_ingress.is_empty()
    });
    grants.retain(|key, _| outcomes.get(key).is_none_or(|outcome| outcome.grant.is_some()));
    grants.extend(wanted.iter().filter_map(|key| Some((*key, outcomes.get(key)?.grant?))));
    let mut address = eligible.service.proxy_ingress.first().map(|entry| entry.ip);
    let mut ports = Vec::new();
    for (key, grant) in
        grants.iter().filter(|(key, _)| key.vip.ip().is_ipv4() && wanted.contains(key))
    {
        ports.push(ServicePort { port: grant.external_port, ..key.port });
        if let Some(reported) = outcomes.get(key).and_then(|outcome| outcome.external_address) {
            // A firewall without NAT tells the VIP itself.
            address = (is_public(reported) && reported != key.vip.ip()).then_some(reported.into());
        }
    }
    // Without `ipMode`, kube-proxy and this program would take the router's address for one of the Service. Only an entry that
    // was written shows whether the API server keeps that field.
    let has_ip_mode = !eligible.service.ingress.is_empty() && !eligible.service.lacks_ip_mode;
    let address = address.filter(|_| has_ip_mode);
    let public =
        address.filter(|_| !ports.is_empty()).map(|ip| Ingress { ip, is_vip: false, ports });
    let record = format_record(&grants);
    (public, (record != options.record).then_some(record))
}

/// Describes the first port with a problem. Naming all would make one Event for each answer.
fn failure_message(
    eligible: &EligibleService<'_>,
    outcomes: &Outcomes,
    config: &Config,
) -> Option<String> {
    let (wanted, recorded) = (wanted_keys(eligible, config), recorded_grants(eligible));
    wanted.iter().chain(recorded.keys()).find_map(|key| {
        let outcome = outcomes.get(key)?;
        let problem = outcome.problem?;
        Some(if !wanted.contains(key) {
            format!("cannot remove the port mapping to {key}: {problem}")
        } else if outcome.grant.is_some() && problem != Problem::NoPublicAddress {
            format!("cannot renew the port mapping to {key}: {problem}")
        } else {
            format!("{key} is not reachable from outside: {problem}")
        })
    })
}

/// Describes what is wrong with the request for port mappings.
fn ignored_option_message(eligible: &EligibleService<'_>, config: &Config) -> Option<String> {
    let options =
        eligible.service.options.port_mapping.as_ref().filter(|options| options.requested)?;
    if !config.port_mapping {
        Some(format!("{FORWARD_UPNP}: set enable_upnp for kube-vip to allow port mappings"))
    } else if !eligible.announcement().layer2 && eligible.announcement().pool_mode().is_some() {
        Some(format!(
            "{FORWARD_UPNP}: port mappings need an address on the router's network, use a pool with \"announce: layer2\""
        ))
    } else if !eligible.announcement().layer2 {
        Some(format!(
            "{FORWARD_UPNP}: port mappings need an address on the router's network, enable ARP (vip_arp)"
        ))
    } else if lease_seconds(options).is_none() {
        Some(format!(
            "{UPNP_LEASE_DURATION} and using 1h: set a duration of up to 10 years, such as 30m, or 0"
        ))
    } else {
        let first = forwardable_keys(eligible).nth(MAX_MAPPINGS_PER_SERVICE)?;
        Some(format!(
            "{FORWARD_UPNP} from {first} on: a Service has at most {MAX_MAPPINGS_PER_SERVICE} port mappings"
        ))
    }
}
