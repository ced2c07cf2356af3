//! Converts an Endpoints object into EndpointSlices, for roles that allow only the former.

use super::lost_nodes::{HEADLESS_LABEL, PROXY_NAME_LABEL};
use k8s_openapi::api::core::v1::{EndpointAddress, EndpointSubset, Endpoints};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use types::kubernetes::ObjectKey;

/// Returns one slice for each subset and address family of `object`. Without addresses that is one empty
/// slice, as Kubernetes writes it.
pub(crate) fn to_slices(object: &Endpoints) -> Vec<EndpointSlice> {
    let mut slices = Vec::new();
    for subset in object.subsets.iter().flatten() {
        for address_type in ["IPv4", "IPv6"] {
            slices.extend(slice_of_subset(subset, address_type));
        }
    }
    if slices.is_empty() {
        slices.push(EndpointSlice::default());
    }
    // The other labels are those of the Service. They would be copied for each subset, and are not read.
    let mut labels = object.labels().clone();
    labels.retain(|name, _| name == HEADLESS_LABEL || name == PROXY_NAME_LABEL);
    labels.insert("kubernetes.io/service-name".to_owned(), object.name_any());
    let key = super::object_key(&object.metadata);
    for (index, slice) in slices.iter_mut().enumerate() {
        slice.metadata = ObjectMeta { labels: Some(labels.clone()), ..slice_metadata(&key, index) };
    }
    slices
}

/// Returns the name of the slice `index` of the Endpoints `key`. No real slice has a slash in its name.
pub(crate) fn slice_metadata(key: &ObjectKey, index: usize) -> ObjectMeta {
    ObjectMeta {
        namespace: Some(key.namespace.to_string()),
        name: Some(format!("{}/{index}", key.name)),
        ..ObjectMeta::default()
    }
}

fn slice_of_subset(subset: &EndpointSubset, address_type: &str) -> Option<EndpointSlice> {
    let mut endpoints = Vec::new();
    for (addresses, is_ready) in [(&subset.addresses, true), (&subset.not_ready_addresses, false)] {
        for address in addresses.iter().flatten() {
            if address.ip.contains(':') == (address_type == "IPv6") {
                endpoints.push(endpoint(address, is_ready));
            }
        }
    }
    if endpoints.is_empty() {
        return None;
    }
    let ports = subset.ports.iter().flatten().map(|port| EndpointPort {
        name: port.name.clone(),
        port: Some(port.port),
        protocol: port.protocol.clone(),
        app_protocol: None,
    });
    Some(EndpointSlice {
        address_type: address_type.to_owned(),
        endpoints,
        ports: Some(ports.collect()),
        ..EndpointSlice::default()
    })
}

fn endpoint(address: &EndpointAddress, is_ready: bool) -> Endpoint {
    Endpoint {
        addresses: vec![address.ip.clone()],
        node_name: address.node_name.clone(),
        conditions: Some(EndpointConditions {
            ready: Some(is_ready),
            ..EndpointConditions::default()
        }),
        ..Endpoint::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::{api_server_addresses, convert_endpoint_slice};
    use serde_json::{Value, from_value, json};

    fn slices(name: &str, subsets: &Value) -> Vec<EndpointSlice> {
        let metadata = json!({"namespace": "default", "name": name});
        to_slices(&from_value(json!({"metadata": metadata, "subsets": subsets})).unwrap())
    }

    #[test]
    fn endpoints_mean_the_same_as_their_slice() {
        let ports = json!([{"name": "http", "port": 8080, "protocol": "TCP"}]);
        let subsets = json!([{
            "addresses": [{"ip": "10.0.1.2", "nodeName": "n1"}],
            "notReadyAddresses": [{"ip": "10.0.2.2", "nodeName": "n2"}],
            "ports": ports,
        }]);
        let real = json!({
            "metadata": {"namespace": "default", "name": "web/0", "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": ["10.0.1.2"], "nodeName": "n1", "conditions": {"ready": true, "serving": true}},
                {"addresses": ["10.0.2.2"], "nodeName": "n2", "conditions": {"ready": false, "serving": false}},
            ],
            "ports": ports,
        });
        let converted: Vec<_> =
            slices("web", &subsets).into_iter().filter_map(convert_endpoint_slice).collect();
        assert_eq!(converted, [convert_endpoint_slice(from_value(real).unwrap()).unwrap()]);
    }

    #[test]
    fn each_subset_and_family_has_a_slice_and_no_address_has_one() {
        let subsets = json!([{"addresses": [{"ip": "fd00::2"}, {"ip": "10.0.1.2"}]}, {"addresses": [{"ip": "10.0.1.3"}]}]);
        let types: Vec<_> =
            slices("web", &subsets).into_iter().map(|slice| slice.address_type).collect();
        assert_eq!(types, ["IPv4", "IPv6", "IPv4"]);
        assert_eq!(slices("web", &Value::Null).len(), 1);
    }

    #[test]
    fn api_servers_are_found_in_their_endpoints() {
        let subsets = json!([{"addresses": [{"ip": "192.0.2.11"}], "ports": [{"port": 6443}]}]);
        let servers = api_server_addresses(&slices("kubernetes", &subsets)[0]);
        assert_eq!(servers, Some(vec!["192.0.2.11:6443".parse().unwrap()]));
    }
}
