//! Reads the fields of [`types::lost_nodes`].

use super::parse_port;
use super::service_without_managed_fields::ServiceObject;
use k8s_openapi::api::core::v1::ServiceSpec;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use std::collections::BTreeMap;
use types::annotations::AVOID_LOST_NODES;
use types::limits::{MAX_PORTS, MAX_SOURCE_RANGES};
use types::lost_nodes::{EndpointDetails, EndpointPort, HintName, LostNodeOptions, PortName};
use types::settings::parse_go_bool;

/// The label of the EndpointSlices of headless Services.
pub const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";
/// The label of objects that another proxy serves.
pub(super) const PROXY_NAME_LABEL: &str = "service.kubernetes.io/service-proxy-name";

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
    let mut options = LostNodeOptions {
        is_off: is_off(annotations, labels, spec),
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

/// Returns whether a connection to a pod of this Service, which has any type, may go to another of its pods.
#[must_use]
pub fn allows_redirects(object: &ServiceObject) -> bool {
    let Some(spec) = &object.spec else { return false };
    let none = BTreeMap::new();
    let annotations = object.metadata.annotations.as_ref().unwrap_or(&none);
    let labels = object.metadata.labels.as_ref().unwrap_or(&none);
    // The clients of these Services want one particular pod.
    let is_headless = matches!(spec.cluster_ip.as_deref(), None | Some("" | "None"));
    let has_affinity = spec.session_affinity.as_deref() == Some("ClientIP");
    !is_headless && !has_affinity && !is_off(annotations, labels, spec)
}

fn is_off(
    annotations: &BTreeMap<String, String>,
    labels: &BTreeMap<String, String>,
    spec: &ServiceSpec,
) -> bool {
    // The annotation exists to turn the feature off, so a misspelled value does that, too.
    let is_wanted = annotations
        .get(AVOID_LOST_NODES)
        .is_none_or(|text| matches!(parse_go_bool(text.trim()), Ok(true)));
    let is_ignored_by_proxy =
        labels.contains_key(PROXY_NAME_LABEL) || labels.contains_key(HEADLESS_LABEL);
    // Such endpoints stay ready, and kube-proxy chooses them also when it knows of the loss.
    let is_always_ready = spec.publish_not_ready_addresses == Some(true);
    !is_wanted || is_ignored_by_proxy || is_always_ready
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
    // kube-proxy ignores FQDN slices. Their names may look like IP addresses that the API server refuses in
    // other slices.
    if slice.address_type == "FQDN" {
        return Box::default();
    }
    if slice.metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(PROXY_NAME_LABEL)) {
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

/// Returns the details of each of `endpoints`; none if all have the default, as in most slices.
pub(super) fn endpoint_details<'a>(
    endpoints: impl Iterator<Item = &'a Endpoint>,
) -> Box<[EndpointDetails]> {
    let all: Box<[EndpointDetails]> = endpoints.map(details_of).collect();
    if all.iter().all(|details| *details == EndpointDetails::default()) {
        return Box::default();
    }
    all
}

fn details_of(endpoint: &Endpoint) -> EndpointDetails {
    let mut details = EndpointDetails::default();
    if let Some(conditions) = &endpoint.conditions {
        // For kube-proxy a missing `serving` is true, whatever `ready` says.
        details.is_draining =
            conditions.terminating == Some(true) && conditions.serving != Some(false);
    }
    if let Some(hints) = &endpoint.hints {
        let zones = hints.for_zones.iter().flatten();
        details.for_zones = zones.map(|zone| HintName::new(&zone.name)).collect();
        let nodes = hints.for_nodes.iter().flatten();
        details.for_nodes = nodes.map(|node| HintName::new(&node.name)).collect();
    }
    details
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
    fn service_whose_endpoints_stay_ready_is_left_alone() {
        assert!(read(json!({}), json!({"publishNotReadyAddresses": true})).unwrap().is_off);
    }

    #[test]
    fn service_whose_clients_want_one_pod_allows_no_redirects() {
        let opt_out = json!({"annotations": {AVOID_LOST_NODES: "false"}});
        let cases = [
            (json!({}), json!({"clusterIP": "10.96.0.7"}), true),
            (opt_out, json!({"clusterIP": "10.96.0.7"}), false),
            (json!({}), json!({"clusterIP": "None"}), false),
            (json!({}), json!({"type": "ExternalName"}), false),
            (json!({}), json!({"clusterIP": "10.96.0.7", "sessionAffinity": "ClientIP"}), false),
            (json!({}), json!({"clusterIP": "10.96.0.7", "publishNotReadyAddresses": true}), false),
        ];
        for (metadata, spec, expected) in cases {
            let object = serde_json::from_value(json!({"metadata": metadata, "spec": spec}));
            assert_eq!(allows_redirects(&object.unwrap()), expected, "{spec}");
        }
    }

    #[test]
    fn details_stay_beside_their_endpoints() {
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": ["invalid"], "conditions": {"terminating": true}},
                {"addresses": ["10.244.1.2"], "hints": {"forZones": [{"name": "a"}]}},
                {"addresses": ["10.244.2.2"], "conditions": {"ready": false, "terminating": true}},
            ],
        });
        let slice = crate::convert::convert_endpoint_slice(serde_json::from_value(slice).unwrap());
        let expected = [
            EndpointDetails { for_zones: [HintName::new("a")].into(), ..Default::default() },
            EndpointDetails { is_draining: true, ..Default::default() },
        ];
        assert_eq!(*slice.unwrap().addresses.details, expected);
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
