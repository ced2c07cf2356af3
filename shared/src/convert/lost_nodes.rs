//! Reads the fields of [`types::lost_nodes`].

use super::parse_port;
use k8s_openapi::api::core::v1::ServiceSpec;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use std::collections::BTreeMap;
use types::annotations::AVOID_LOST_NODES;
use types::limits::{MAX_PORTS, MAX_SOURCE_RANGES};
use types::lost_nodes::{EndpointPort, LostNodeOptions, PortName};
use types::settings::parse_go_bool;

/// kube-proxy ignores a Service with this label.
const PROXY_NAME_LABEL: &str = "service.kubernetes.io/service-proxy-name";

/// Returns the options of a Service; `None` if they are the default, or do not apply to it.
pub(super) fn options(
    annotations: &BTreeMap<String, String>,
    labels: &BTreeMap<String, String>,
    spec: &ServiceSpec,
) -> Option<Box<LostNodeOptions>> {
    if spec.type_.as_deref() != Some("LoadBalancer")
        || spec.external_traffic_policy.as_deref() == Some("Local")
    {
        return None;
    }
    // The annotation exists to turn the feature off, so a misspelled value does that, too.
    let is_wanted = annotations
        .get(AVOID_LOST_NODES)
        .is_none_or(|text| matches!(parse_go_bool(text.trim()), Ok(true)));
    let mut options = LostNodeOptions {
        is_off: !is_wanted || labels.contains_key(PROXY_NAME_LABEL),
        port_names: port_names(spec),
        source_ranges: None,
    };
    if let Some(ranges) = &spec.load_balancer_source_ranges
        && !ranges.is_empty()
    {
        // Leaving a range out admits nobody: kube-proxy decides about its clients.
        let valid = ranges.iter().filter_map(|text| text.trim().parse().ok());
        options.source_ranges =
            Some(valid.take(MAX_SOURCE_RANGES).collect::<Vec<_>>().into_boxed_slice());
    }
    if options == LostNodeOptions::default() {
        return None;
    }
    Some(Box::new(options))
}

fn port_names(spec: &ServiceSpec) -> Box<[PortName]> {
    let ports = spec.ports.iter().flatten();
    let valid = ports.filter(|port| parse_port(port.protocol.as_deref(), port.port).is_some());
    let names: Box<[PortName]> = valid.map(|port| PortName::new(port.name.as_deref())).collect();
    if names.iter().all(|name| *name == PortName::default()) {
        return Box::default();
    }
    names
}

/// Returns the ports of `slice` that kube-proxy uses.
pub(super) fn endpoint_ports(slice: &EndpointSlice) -> Box<[EndpointPort]> {
    // kube-proxy ignores such a slice. Its names may look like addresses that the API server refuses in others.
    if slice.address_type == "FQDN" {
        return Box::default();
    }
    let mut ports = Vec::new();
    for port in slice.ports.iter().flatten().take(MAX_PORTS) {
        if let Some(number @ 1..) = port.port
            && let Some(target) = parse_port(port.protocol.as_deref(), number)
        {
            ports.push(EndpointPort { name: PortName::new(port.name.as_deref()), target });
        }
    }
    ports.into_boxed_slice()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::convert_service;
    use serde_json::{Value, json};

    fn read(metadata: Value, mut spec: Value) -> Option<Box<LostNodeOptions>> {
        spec["type"] = json!("LoadBalancer");
        let object = json!({"metadata": metadata, "spec": spec});
        convert_service(serde_json::from_value(object).unwrap()).options.lost_nodes
    }

    #[test]
    fn annotation_or_another_proxy_turns_it_off() {
        let annotated = |value: &str| json!({"annotations": {AVOID_LOST_NODES: value}});
        assert_eq!(read(annotated("true"), json!({"ports": [{"port": 80}]})), None);
        let labelled = json!({"labels": {PROXY_NAME_LABEL: "other"}});
        for metadata in [annotated("false"), annotated("off"), labelled] {
            assert!(read(metadata, json!({})).unwrap().is_off);
        }
    }

    #[test]
    fn invalid_source_range_does_not_admit_everybody() {
        for (range, count) in [(" 192.0.2.0/24 ", 1), ("nonsense", 0)] {
            let options = read(json!({}), json!({"loadBalancerSourceRanges": [range]})).unwrap();
            assert_eq!(options.source_ranges.unwrap().len(), count);
        }
    }

    #[test]
    fn slice_of_dns_names_has_no_ports() {
        for (kind, count) in [("IPv4", 1), ("FQDN", 0)] {
            let slice = json!({"addressType": kind, "endpoints": [], "ports": [{"port": 80}, {}]});
            assert_eq!(endpoint_ports(&serde_json::from_value(slice).unwrap()).len(), count);
        }
    }
}
