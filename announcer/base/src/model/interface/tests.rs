use crate::model::interface::*;

fn interface(name: &str) -> InterfaceName {
    InterfaceName(name.to_owned())
}

fn wanted(vips: &[(&str, &str)]) -> BTreeSet<InterfaceVip> {
    vips.iter()
        .map(|(name, vip)| InterfaceVip { interface: interface(name), vip: vip.parse().unwrap() })
        .collect()
}

fn installed(name: &str, ip: &str, prefix_len: u8, owner: AddressOwner) -> HostAddress {
    HostAddress {
        interface: interface(name),
        ip: ip.parse().unwrap(),
        prefix_len,
        owner,
        is_temporary: false,
        is_permanent: false,
    }
}

fn index_of(name: &InterfaceName) -> Option<u32> {
    match name.0.as_str() {
        "eth0" => Some(2),
        "eth1" => Some(3),
        _ => None,
    }
}

fn formatted(list: &[InterfaceAddress]) -> Vec<String> {
    list.iter().map(|a| format!("{} {} {}/{}", a.index, a.interface, a.ip, a.prefix_len)).collect()
}

#[test]
fn missing_address_is_added_as_a_host_prefix() {
    let diff =
        diff_addresses(&wanted(&[("eth0", "192.0.2.7"), ("eth1", "2001:db8::7")]), &[], index_of);
    assert_eq!(formatted(&diff.to_add), ["2 eth0 192.0.2.7/32", "3 eth1 2001:db8::7/128"]);
    assert!(diff.to_remove.is_empty());
}

#[test]
fn installed_address_is_not_changed() {
    let present = [
        installed("eth0", "192.0.2.7", 32, AddressOwner::ThisProgram),
        installed("eth0", "192.0.2.8", 32, AddressOwner::OtherProgram),
        installed("eth0", "2001:db8::8", 64, AddressOwner::OtherProgram),
    ];
    let wanted = wanted(&[("eth0", "192.0.2.7"), ("eth0", "192.0.2.8"), ("eth0", "2001:db8::8")]);
    assert_eq!(diff_addresses(&wanted, &present, index_of), AddressDiff::default());
}

#[test]
fn same_address_on_other_interface_does_not_count() {
    let present = [installed("eth1", "192.0.2.7", 32, AddressOwner::OtherProgram)];
    let diff = diff_addresses(&wanted(&[("eth0", "192.0.2.7")]), &present, index_of);
    assert_eq!(formatted(&diff.to_add), ["2 eth0 192.0.2.7/32"]);
}

#[test]
fn wider_ipv4_prefix_does_not_replace_host_prefix() {
    let present = [installed("eth0", "192.0.2.7", 24, AddressOwner::OtherProgram)];
    let diff = diff_addresses(&wanted(&[("eth0", "192.0.2.7")]), &present, index_of);
    assert_eq!(formatted(&diff.to_add), ["2 eth0 192.0.2.7/32"]);
}

#[test]
fn only_own_addresses_are_removed() {
    let present = [
        installed("eth0", "192.0.2.1", 24, AddressOwner::OtherProgram),
        installed("eth0", "192.0.2.7", 32, AddressOwner::ThisProgram),
        installed("eth0", "192.0.2.8", 32, AddressOwner::OtherProgram),
        installed("eth1", "2001:db8::7", 128, AddressOwner::ThisProgram),
    ];
    let diff = diff_addresses(&BTreeSet::new(), &present, index_of);
    assert!(diff.to_add.is_empty());
    assert_eq!(formatted(&diff.to_remove), ["2 eth0 192.0.2.7/32", "3 eth1 2001:db8::7/128"]);
}

#[test]
fn own_address_with_wrong_prefix_length_is_replaced() {
    let present = [installed("eth0", "2001:db8::7", 64, AddressOwner::ThisProgram)];
    let diff = diff_addresses(&wanted(&[("eth0", "2001:db8::7")]), &present, index_of);
    assert_eq!(formatted(&diff.to_remove), ["2 eth0 2001:db8::7/64"]);
    assert_eq!(formatted(&diff.to_add), ["2 eth0 2001:db8::7/128"]);
}

#[test]
fn removed_interface_is_ignored() {
    let present = [installed("gone0", "192.0.2.7", 32, AddressOwner::ThisProgram)];
    assert_eq!(
        diff_addresses(&wanted(&[("gone0", "192.0.2.8")]), &present, index_of),
        AddressDiff::default()
    );
}

#[test]
fn applied_diff_leaves_no_diff() {
    let wanted = wanted(&[("eth0", "192.0.2.7"), ("eth0", "2001:db8::7"), ("eth1", "192.0.2.9")]);
    let mut present: BTreeSet<HostAddress> = [
        installed("eth0", "192.0.2.1", 24, AddressOwner::OtherProgram),
        installed("eth0", "192.0.2.6", 32, AddressOwner::ThisProgram),
        installed("eth1", "192.0.2.9", 24, AddressOwner::ThisProgram),
    ]
    .into();
    let diff = diff_addresses(&wanted, &present, index_of);
    present.retain(|a| {
        !diff
            .to_remove
            .iter()
            .any(|r| r.interface == a.interface && r.ip == a.ip && r.prefix_len == a.prefix_len)
    });
    present.extend(diff.to_add.into_iter().map(|a| HostAddress {
        interface: a.interface,
        ip: a.ip,
        prefix_len: a.prefix_len,
        owner: AddressOwner::ThisProgram,
        is_temporary: false,
        is_permanent: false,
    }));
    assert_eq!(diff_addresses(&wanted, &present, index_of), AddressDiff::default());
    assert_eq!(present.len(), 4);
}

#[test]
fn interface_name_follows_linux_rules() {
    for text in ["eth0", "enp0s31f6", "br-lan", "eth0.100", "x", "fifteen-letters"] {
        assert_eq!(text.parse(), Ok(InterfaceName(text.to_owned())));
    }
    for text in ["", "--arp", "eth0,eth1", "sixteen--letters", "a/b", "a b", "eth0:1", ".", ".."] {
        assert!(text.parse::<InterfaceName>().is_err(), "{text}");
    }
}
