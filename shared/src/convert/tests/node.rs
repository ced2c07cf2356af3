use crate::convert::*;
use serde_json::{Value, json};

/// Converts a Node as the API server sends it, with these conditions and some irrelevant ones.
fn read(labels: Value, unschedulable: Value, conditions: &[(&str, &str)]) -> Node {
    let others = [("MemoryPressure", "False"), ("DiskPressure", "True")];
    let conditions: Vec<_> = others
        .iter()
        .chain(conditions)
        .map(
            |(kind, status)| json!({"type": kind, "status": status, "reason": "r", "message": "m"}),
        )
        .collect();
    let object = json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": "n1", "uid": "u", "resourceVersion": "7", "labels": labels,
                     "annotations": {"a": "b"}, "managedFields": [{"manager": "kubelet"}]},
        "spec": {"podCIDR": "10.244.1.0/24", "unschedulable": unschedulable,
                 "taints": [{"effect": "NoSchedule", "key": "k"}]},
        "status": {"conditions": conditions, "images": [{"names": ["i"], "sizeBytes": 1}]},
    });
    convert_node(serde_json::from_value(object).unwrap())
}

#[test]
fn node_health_follows_conditions_labels_and_cordon() {
    let exclude = json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""});
    let none = json!({});
    let ready = ("Ready", "True");
    let cases = [
        (&none, json!(false), vec![ready], NodeHealth::HEALTHY),
        (&none, json!(false), vec![], NodeHealth::HEALTHY),
        (&none, json!(false), vec![ready, ("NetworkUnavailable", "False")], NodeHealth::HEALTHY),
        (&none, json!(true), vec![ready], NodeHealth::EXCLUDED),
        (&exclude, json!(false), vec![ready], NodeHealth::EXCLUDED),
        (&none, json!(false), vec![("Ready", "False")], NodeHealth::FAILING),
        (&none, json!(false), vec![("Ready", "Unknown")], NodeHealth::FAILING),
        (&none, json!(false), vec![ready, ("NetworkUnavailable", "True")], NodeHealth::FAILING),
        (&exclude, json!(true), vec![("Ready", "False")], NodeHealth::FAILING),
    ];
    for (labels, unschedulable, conditions, node_health) in cases {
        let node = read(labels.clone(), unschedulable, &conditions);
        assert_eq!(node.health, node_health, "{labels} {conditions:?}");
    }
}

#[test]
fn only_labels_of_announced_addresses_are_kept() {
    let labels = json!({
        "kubernetes.io/hostname": "n1", "service-provided.kube-vip.io": "x",
        "service-provided.kube-vip.io/web.shop": "192.0.2.1", "kube-vip.io/has-ip": "192.0.2.9",
    });
    let kept = read(labels, json!(false), &[]).service_labels;
    let expected = [
        ("service-provided.kube-vip.io/web.shop", "192.0.2.1"),
        ("kube-vip.io/has-ip", "192.0.2.9"),
    ];
    assert_eq!(kept, expected.map(|(k, v)| (k.to_owned(), v.to_owned())).into());
}

#[test]
fn selectors_see_many_labels_but_not_ours() {
    let mut labels = json!({"rack": "a", "kube-vip.io/has-ip": "192.0.2.9"});
    for number in 0..300 {
        labels[format!("feature.node.kubernetes.io/cpu-{number}")] = json!("true");
    }
    let labels = read(labels, json!(false), &[]).labels;
    assert_eq!(labels.get("rack"), Some("a"));
    assert_eq!(labels.get("kube-vip.io/has-ip"), None);
}

#[test]
fn only_cluster_network_addresses_are_kept() {
    let address = |kind: &str, address: &str| json!({"type": kind, "address": address});
    let addresses = [
        address("InternalIP", "192.0.2.11"),
        address("InternalIP", "2001:db8::11"),
        address("ExternalIP", "198.51.100.11"),
        address("Hostname", "n1"),
    ];
    let object = json!({"metadata": {"name": "n1"}, "status": {"addresses": addresses}});
    let node = convert_node(serde_json::from_value(object).unwrap());
    let kept: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
    assert_eq!(kept, ["192.0.2.11", "2001:db8::11"]);
}

#[test]
fn empty_node_is_healthy() {
    let bare: NodeObject = serde_json::from_value(json!({"metadata": {"name": "n1"}})).unwrap();
    assert_eq!(convert_node(bare).health, NodeHealth::HEALTHY);
}
