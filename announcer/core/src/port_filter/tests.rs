use super::*;
use crate::wire::netlink::recording::{parse_recording, split_messages};
use crate::wire::nftables::TableKind;
use std::net::Ipv6Addr;

fn name() -> TableName {
    TableName::new(TableKind::PortFilter, "svc", "eth0").unwrap()
}

fn batches(guarded: &AllowedPorts) -> Vec<Batch> {
    install_batches(&name(), guarded, None).collect()
}

fn ports(all: &[(Protocol, u16)]) -> Arc<BTreeSet<ServicePort>> {
    Arc::new(
        all.iter()
            .map(|(protocol, port)| ServicePort { protocol: *protocol, port: *port })
            .collect(),
    )
}

/// Returns `addresses` IPv6 addresses, each with `of_each` ports.
fn addresses_with_ports(addresses: u16, of_each: u16) -> AllowedPorts {
    let address = |number| IpAddr::from(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, number));
    let open: Vec<_> = (0..of_each).map(|port| (Protocol::Tcp, port)).collect();
    (0..addresses).map(|number| (address(number), ports(&open))).collect()
}

#[test]
#[cfg(target_endian = "little")]
fn install_batch_equals_nft_recording() {
    let guarded = AllowedPorts::from([
        ("192.0.2.7".parse().unwrap(), ports(&[(Protocol::Tcp, 80)])),
        ("fd00::7".parse().unwrap(), ports(&[(Protocol::Udp, 53)])),
    ]);
    let all = batches(&guarded);
    let [batch] = all.as_slice() else { panic!("one transaction: {all:?}") };
    assert_eq!(
        split_messages(&batch.encode(0)),
        split_messages(&parse_recording(include_str!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/testdata/nft_port_filter_install.hex"
        ))))
    );
}

#[test]
fn table_without_addresses_is_installed_empty() {
    let all = batches(&AllowedPorts::new());
    // 3 for the table, 4 sets, a chain, 10 rules.
    assert_eq!(all.iter().map(|batch| batch.last_sequence(0)).collect::<Vec<_>>(), [18]);
}

#[test]
fn dhcp_port_of_a_service_is_added_once() {
    let own = ports(&[(Protocol::Udp, 68)]);
    let ip = "192.0.2.7".parse().unwrap();
    let with = batches(&AllowedPorts::from([(ip, own)]));
    assert_eq!(with, batches(&AllowedPorts::from([(ip, Arc::default())])));
}

#[test]
fn two_thousand_addresses_fit_one_batch() {
    let mut guarded = addresses_with_ports(1_000, 2);
    let four =
        |number: u16| IpAddr::from([10, 0, number.to_be_bytes()[0], number.to_be_bytes()[1]]);
    guarded.extend((0..1_000).map(|number| (four(number), ports(&[(Protocol::Tcp, 80)]))));
    assert_eq!(batches(&guarded).len(), 1);
}

#[test]
fn batches_fit_socket_buffer_and_share_no_address() {
    let mut guarded = addresses_with_ports(1_000, 20);
    guarded.extend(addresses_with_ports(1, 7_998));
    let all = batches(&guarded);
    let parts = split_chunks(&guarded);
    assert_eq!(all.len(), parts.len());
    assert_eq!(parts.iter().map(Vec::len).sum::<usize>(), 1_000);
    assert!(all.len() > 3, "{}", all.len());
    for batch in all {
        let octets = batch.encode(1);
        assert!(octets.len() < 400 << 10, "{}", octets.len());
    }
}
