//! Applies [`types::limits`] to a Service before it is converted.

use crate::convert::service_without_managed_fields::ServiceObject;
use k8s_openapi::api::core::v1::LoadBalancerIngress;
use types::address::{AddressSource, parse_address_sources};
use types::annotations::LOADBALANCER_IPS;
use types::limits::{
    MAX_ADDRESS_LIST_LEN, MAX_ADDRESS_PORTS, MAX_ADDRESSES, MAX_DNS_NAMES, MAX_FINALIZERS,
    MAX_PORTS, check_limit, max_annotation_len,
};

/// Removes what exceeds a limit, and returns the message about the first such thing. All else stays, so that the Service
/// has the same address and DHCP lease once it is corrected.
pub(super) fn enforce_limits(object: &mut ServiceObject) -> Option<String> {
    let mut exceeded = None;
    let mut passes = |result: Result<(), String>| {
        result.map_err(|message| exceeded.get_or_insert(message)).is_ok()
    };
    let annotations = object.metadata.annotations.get_or_insert_default();
    annotations.retain(|name, value| {
        let limit = max_annotation_len(name).unwrap_or(usize::MAX);
        passes(check_limit(name, value.len(), "bytes", limit))
            && (name != LOADBALANCER_IPS || passes(check_addresses(name, value)))
    });
    let spec = object.spec.get_or_insert_default();
    spec.load_balancer_ip.take_if(|text| {
        let field = "spec.loadBalancerIP";
        !passes(
            check_limit(field, text.len(), "bytes", MAX_ADDRESS_LIST_LEN)
                .and(check_addresses(field, text)),
        )
    });
    let list = annotations.get(LOADBALANCER_IPS).or(spec.load_balancer_ip.as_ref());
    let addresses = list.map_or(1, |text| elements(text).count().max(1));
    if let Some(ports) = &mut spec.ports {
        let (count, unit) = (ports.len(), "ports on all its addresses together");
        passes(check_limit("the Service", count, "ports", MAX_PORTS));
        passes(check_limit("the Service", count * addresses, unit, MAX_ADDRESS_PORTS));
        ports.truncate(MAX_PORTS.min(MAX_ADDRESS_PORTS / addresses));
    }
    let finalizers = &mut object.metadata.finalizers;
    finalizers.take_if(|finalizers| {
        !passes(check_limit("the Service", finalizers.len(), "finalizers", MAX_FINALIZERS))
    });
    let status = object.status.as_mut().and_then(|status| status.load_balancer.as_mut());
    status.and_then(|balancer| balancer.ingress.as_mut()).into_iter().for_each(limit_status);
    exceeded
}

fn elements(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').filter(|element| !element.trim().is_empty())
}

fn check_addresses(field: &str, list: &str) -> Result<(), String> {
    check_limit(field, elements(list).count(), "addresses and names", MAX_ADDRESSES)?;
    let sources = parse_address_sources(list).unwrap_or_default();
    let names = sources.iter().filter(|source| matches!(source, AddressSource::DnsName(_)));
    check_limit(field, names.count(), "DNS names", MAX_DNS_NAMES)
}

/// Cuts a status that no Service within the limits gets. A name stands for an address of each family, and a router adds one.
fn limit_status(ingress: &mut Vec<LoadBalancerIngress>) {
    ingress.truncate(MAX_ADDRESSES + MAX_DNS_NAMES + 1);
    let mut left = 2 * MAX_ADDRESS_PORTS + MAX_PORTS;
    for ports in ingress.iter_mut().filter_map(|entry| entry.ports.as_mut()) {
        ports.truncate(left);
        left -= ports.len();
    }
}

#[cfg(test)]
mod tests {
    use crate::convert::convert_service;
    use serde_json::{Value, json};
    use types::kubernetes::Service;

    fn service(addresses: &str, ports: u16, metadata: Value) -> Service {
        let ports: Vec<_> = (1..=ports).map(|port| json!({"port": port})).collect();
        let mut object = json!({"metadata": metadata, "spec": {"ports": ports}});
        object["metadata"]["annotations"]["kube-vip.io/loadbalancerIPs"] = json!(addresses);
        convert_service(serde_json::from_value(object).unwrap())
    }

    fn list(count: usize, element: fn(usize) -> String) -> String {
        (1..=count).map(element).collect::<Vec<_>>().join(",")
    }

    #[test]
    fn service_at_limit_is_kept_and_excess_names_the_limit() {
        type ServiceOfSize<'a> = &'a dyn Fn(usize) -> Service;
        let addresses = |count| list(count, |index| format!("192.0.2.{index}"));
        let names = |count| list(count, |index| format!("n{index}.example"));
        let annotated = |name: &str, len| json!({"annotations": {name: "x".repeat(len)}});
        let none = || json!({});
        let cases: [(ServiceOfSize<'_>, usize, &str); 8] = [
            (&|count| service(&addresses(count), 1, none()), 32, "33 addresses and names"),
            (&|count| service(&names(count), 1, none()), 8, "9 DNS names"),
            (&|length| service(&" ".repeat(length), 1, none()), 4_096, "4097 bytes"),
            (
                &|count| service("", count as u16, none()),
                2_048,
                "2049 ports, and the limit is 2048",
            ),
            (
                &|count| service(&addresses(32), count as u16, none()),
                128,
                "4128 ports on all its addresses",
            ),
            (
                &|length| service("", 1, annotated("kube-vip.io/leaseName", length)),
                1_024,
                "leaseName has 1025",
            ),
            (
                &|length| service("", 1, annotated("bgp.kube-vip.io/med", length)),
                1_024,
                "med has 1025",
            ),
            (
                &|count| service("", 1, json!({"finalizers": vec!["a/b"; count]})),
                64,
                "65 finalizers",
            ),
        ];
        for (with, limit, message) in cases {
            assert_eq!(with(limit).exceeded_limit, None, "{message}");
            let exceeded = with(limit + 1).exceeded_limit.unwrap_or_default();
            assert!(exceeded.contains(message), "{exceeded}");
        }
    }

    #[test]
    fn excess_is_not_stored_but_address_is() {
        let annotations =
            json!({"annotations": {"kube-vip.io/serviceInterface": "x".repeat(250_000)}});
        let service = service("192.0.2.1", 20_000, annotations);
        assert_eq!((service.interface, service.ports.len()), (None, 2_048));
        assert_eq!(service.loadbalancer_ips.as_deref(), Some("192.0.2.1"));
    }

    #[test]
    fn annotations_of_other_programs_have_no_limit() {
        let annotations = json!({"annotations": {"example.com/note": "x".repeat(250_000)}});
        assert_eq!(service("", 1, annotations).exceeded_limit, None);
    }
}
