use crate::controller::*;

#[test]
fn one_patch_has_all_changes_and_nothing_else() {
    let write = ServiceWrite {
        uid: "u".to_owned(),
        version: ResourceVersion("7".to_owned()),
        annotation: Edit::Set("10.0.0.1".to_owned()),
        load_balancer_ip: Edit::Keep,
        interface: Edit::Set("eth1".to_owned()),
        label: Edit::Remove,
        fence: Edit::Remove,
        allocated_from: Edit::Set("dmz".to_owned()),
        allocated_for: Edit::Remove,
        record: Edit::Set("addresses=10.0.0.1".to_owned()),
        replacement_warning: None,
        refused_addresses: Edit::Keep,
        pool_mark: Edit::Keep,
        finalizers: Some(vec!["f".to_owned()]),
        pool: None,
    };
    let expected = json!({"metadata": {
        "uid": "u",
        "annotations": {
            "kube-vip.io/loadbalancerIPs": "10.0.0.1",
            "kube-vip.io/serviceInterface": "eth1",
            "kube-vip.io/fence": null,
            "kube-vip.io/allocated-from-pool": "dmz",
            "kube-vip.io/allocated-for": null,
            "kube-vip.io/allocation": "addresses=10.0.0.1",
        },
        "labels": {"implementation": null},
        "finalizers": ["f"],
    }});
    let patch = AddressPatch { write: Box::new(write), changed_at: Time::START };
    assert_eq!(patch.merge_patch(), expected);
}
