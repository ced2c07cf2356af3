//! Addresses of nodes and of the control plane, from Nodes, Leases and the ConfigMap of kubeadm.

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::address::{Vip, parse_address_list};
use types::annotations::{CONTROL_PLANE_ADDRESS, CONTROL_PLANE_PORTS};
use types::kubernetes::{ServicePort, parse_port_list};

/// Name of a Node and the IP addresses in its status, without host names.
#[must_use]
pub fn node_addresses(object: Node) -> (String, BTreeSet<Vip>) {
    let listed = object.status.and_then(|status| status.addresses).unwrap_or_default();
    let is_address = |kind: &str| matches!(kind, "InternalIP" | "ExternalIP");
    let addresses = listed.iter().filter(|entry| is_address(&entry.type_));
    let addresses = addresses.filter_map(|entry| entry.address.parse().ok()).collect();
    (object.metadata.name.unwrap_or_default(), addresses)
}

/// Addresses of the control plane, as recorded on its Lease by the holder.
#[must_use]
pub fn control_plane_vips(object: &Lease) -> BTreeSet<Vip> {
    let annotations = object.metadata.annotations.as_ref();
    let annotation = annotations.and_then(|all| all.get(CONTROL_PLANE_ADDRESS));
    let list = annotation.and_then(|text| parse_address_list(text).ok()).unwrap_or_default();
    list.iter().filter_map(|request| request.vip()).collect()
}

/// Ports that kube-vip uses or checks on the control planes, as recorded on that Lease.
#[must_use]
pub fn control_plane_ports(object: &Lease) -> BTreeSet<ServicePort> {
    let list = object.metadata.annotations.as_ref().and_then(|all| all.get(CONTROL_PLANE_PORTS));
    list.into_iter().flat_map(|list| parse_port_list(list)).collect()
}

/// Control-plane endpoint configured in kubeadm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControlPlaneEndpoint {
    /// Not set, or a loopback address.
    Unset,
    /// An IP address.
    Address(Vip),
    /// A host name.
    Host(String),
    /// The configuration cannot be parsed, with the reason.
    Invalid(String),
}

/// The field in use of kubeadm's ClusterConfiguration.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterConfiguration {
    control_plane_endpoint: Option<String>,
}

/// Reads `controlPlaneEndpoint` from kubeadm's ConfigMap: a host, `host:port`, or `[address]:port`.
#[must_use]
pub fn control_plane_endpoint(object: &ConfigMap) -> ControlPlaneEndpoint {
    let data = object.data.as_ref();
    let Some(text) = data.and_then(|data| data.get("ClusterConfiguration")) else {
        return ControlPlaneEndpoint::Unset;
    };
    // Otherwise more than 32 lines of comments before a list are an error.
    let options = serde_saphyr::options! { emit_comments: false };
    match serde_saphyr::from_str_with_options::<ClusterConfiguration>(text, options) {
        Ok(configuration) => {
            parse_endpoint(configuration.control_plane_endpoint.unwrap_or_default().trim())
        }
        Err(error) => ControlPlaneEndpoint::Invalid(error.without_snippet().to_string()),
    }
}

fn parse_endpoint(text: &str) -> ControlPlaneEndpoint {
    let host = strip_port(text);
    if host.is_empty() {
        return ControlPlaneEndpoint::Unset;
    }
    match host.parse::<IpAddr>() {
        Ok(address) => {
            Vip::new(address).map_or(ControlPlaneEndpoint::Unset, ControlPlaneEndpoint::Address)
        }
        Err(_) => ControlPlaneEndpoint::Host(host.to_owned()),
    }
}

/// `text` without the port. IPv6 addresses without a port need no brackets.
fn strip_port(text: &str) -> &str {
    if let Some((address_part, _)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address_part;
    }
    match text.split_once(':') {
        Some((host_part, port)) if !port.contains(':') => host_part,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn set(addresses: &[&str]) -> BTreeSet<Vip> {
        addresses.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn read_endpoint(text: &str) -> ControlPlaneEndpoint {
        let object = json!({"metadata": {}, "data": {"ClusterConfiguration": text}});
        control_plane_endpoint(&serde_json::from_value(object).unwrap())
    }

    fn name(text: &str) -> ControlPlaneEndpoint {
        ControlPlaneEndpoint::Host(text.to_owned())
    }

    fn address(text: &str) -> ControlPlaneEndpoint {
        ControlPlaneEndpoint::Address(text.parse().unwrap())
    }

    #[test]
    fn node_reserves_only_its_status_addresses() {
        let object = json!({
            "metadata": {"name": "n1", "annotations": {"alpha.kubernetes.io/provided-node-ip": "192.0.2.9"}},
            "spec": {"podCIDR": "10.244.0.0/24"},
            "status": {"addresses": [
                {"type": "InternalIP", "address": "192.0.2.1"},
                {"type": "InternalIP", "address": "2001:db8::1"},
                {"type": "ExternalIP", "address": "198.51.100.1"},
                {"type": "Hostname", "address": "192.0.2.7"},
                {"type": "InternalDNS", "address": "n1.example"},
                {"type": "InternalIP", "address": "127.0.0.1"},
                {"type": "InternalIP", "address": "soon"},
            ]},
        });
        let (name, addresses) = node_addresses(serde_json::from_value(object).unwrap());
        assert_eq!(name, "n1");
        assert_eq!(addresses, set(&["192.0.2.1", "198.51.100.1", "2001:db8::1"]));
    }

    #[test]
    fn node_without_status_has_no_address() {
        let object = json!({"metadata": {"name": "n1"}});
        assert_eq!(node_addresses(serde_json::from_value(object).unwrap()).1, set(&[]));
    }

    #[test]
    fn lease_reserves_addresses_noted_by_holder() {
        let annotation = |annotations: Value| {
            let object = json!({"metadata": {"annotations": annotations}});
            control_plane_vips(&serde_json::from_value(object).unwrap())
        };
        let both = json!({"kube-vip.io/address": "192.0.2.10, 2001:db8::10"});
        assert_eq!(annotation(both), set(&["192.0.2.10", "2001:db8::10"]));
        for nothing in [
            json!(null),
            json!({"other": "192.0.2.10"}),
            json!({"kube-vip.io/address": ""}),
            json!({"kube-vip.io/address": "0.0.0.0"}),
            json!({"kube-vip.io/address": "vip.example"}),
        ] {
            assert_eq!(annotation(nothing.clone()), set(&[]), "{nothing}");
        }
    }

    #[test]
    fn endpoint_is_address_or_name_with_optional_port() {
        for (text, expected) in [
            ("192.0.2.10", address("192.0.2.10")),
            ("192.0.2.10:6443", address("192.0.2.10")),
            ("\"[2001:db8::10]:6443\"", address("2001:db8::10")),
            ("\"[2001:db8::10]\"", address("2001:db8::10")),
            ("2001:db8::10", address("2001:db8::10")),
            ("api.example", name("api.example")),
            ("api.example:6443", name("api.example")),
            ("127.0.0.1:6443", ControlPlaneEndpoint::Unset),
            ("\"\"", ControlPlaneEndpoint::Unset),
            ("", ControlPlaneEndpoint::Unset),
            ("\":6443\"", ControlPlaneEndpoint::Unset),
        ] {
            let text = format!(
                "apiServer: {{}}\ncontrolPlaneEndpoint: {text}\nkind: ClusterConfiguration\n"
            );
            assert_eq!(read_endpoint(&text), expected, "{text}");
        }
    }

    #[test]
    fn kubeadm_configuration_is_parsed() {
        let text = "apiServer: {}\napiVersion: kubeadm.k8s.io/v1beta4\ncaCertificateValidityPeriod: 87600h0m0s\n\
                    clusterName: kubernetes\ncontrolPlaneEndpoint: api.example:6443\ndns: {}\netcd:\n  local:\n    \
                    dataDir: /var/lib/etcd\nkind: ClusterConfiguration\nnetworking:\n  dnsDomain: cluster.local\n";
        assert_eq!(read_endpoint(text), name("api.example"));
    }

    #[test]
    fn config_map_without_endpoint_reserves_nothing() {
        assert_eq!(read_endpoint("kind: ClusterConfiguration"), ControlPlaneEndpoint::Unset);
        assert_eq!(control_plane_endpoint(&ConfigMap::default()), ControlPlaneEndpoint::Unset);
    }

    #[test]
    fn invalid_configuration_is_an_error() {
        for text in ["controlPlaneEndpoint: [1, 2]", "a: b: c", "- x", "a: 1\n---\nb: 2"] {
            assert!(matches!(read_endpoint(text), ControlPlaneEndpoint::Invalid(_)), "{text}");
        }
    }
}
