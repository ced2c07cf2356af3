use super::*;
use proptest::prelude::*;

fn fence(instance: &str, interface: &str) -> Result<TableName, TableNameError> {
    TableName::new(TableKind::Fence, instance, interface)
}

#[test]
fn name_contains_instance_and_interface() {
    assert_eq!(fence("svc", "eth0").unwrap().table(), "kube-vip-svc/eth0");
    assert_eq!(
        TableName::parse(TableKind::Fence, "svc", "kube-vip-svc/eth0"),
        Some(fence("svc", "eth0").unwrap())
    );
    assert_eq!(TableName::parse(TableKind::Fence, "cp", "kube-vip-svc/eth0"), None);
    assert_eq!(TableName::parse(TableKind::Fence, "svc", "kube-vip-svc-2/eth0"), None);
    assert_eq!(TableName::parse(TableKind::Fence, "svc", "kube-vip-svc"), None);
    assert_eq!(TableName::parse(TableKind::Fence, "svc", "kube-vip-svc/"), None);
}

#[test]
fn invalid_names_are_rejected() {
    for interface in ["", "a/b", "a b", "sixteen-octets-0", "a\0"] {
        assert_eq!(fence("svc", interface), Err(TableNameError::Interface(interface.to_owned())));
    }
    let long = "n".repeat(250);
    for instance in ["", "a\0", &long] {
        let refused = TableNameError::Instance(instance.to_owned());
        assert_eq!(fence(instance, "eth0"), Err(refused));
    }
}

fn kind() -> impl Strategy<Value = TableKind> {
    prop_oneof![Just(TableKind::Fence), Just(TableKind::PortFilterA)]
}

proptest! {
    #[test]
    fn name_is_unique_per_kind_instance_and_interface(
        one in "[a-z./-]{1,8}", interface in "[a-z.-]{1,6}", kind in kind(),
        other in "[a-z./-]{1,8}", other_interface in "[a-z.-]{1,6}", other_kind in kind(),
    ) {
        let named = TableName::new(kind, &one, &interface).unwrap();
        let others = TableName::new(other_kind, &other, &other_interface).unwrap();
        let same = (&one, &interface, kind) == (&other, &other_interface, other_kind);
        prop_assert_eq!(named.table() == others.table(), same);
        let parsed = TableName::parse(kind, &one, others.table());
        prop_assert_eq!(parsed.is_some(), one == other && kind == other_kind);
        let instance = TableName::instance_of(kind, others.table());
        prop_assert_eq!(instance, (kind == other_kind).then_some(other.as_str()));
    }
}
