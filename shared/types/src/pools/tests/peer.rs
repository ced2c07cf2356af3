//! Keys of BGP peers.

use crate::bgp::AsNumber;
use crate::pools::{NamedPeer, PeerAddress, PeerSource};
use std::time::Duration;

#[test]
fn fields_are_read_with_their_units() {
    let text = "{address: gateway, as: 4200000001, localAS: 64500, source: eth1, hold-time: 1m30s, keepalive: 20, bfd-receive-interval: 50, password-file: tor.a}";
    let peer = NamedPeer::parse("tor", text).unwrap();
    assert_eq!(peer.address, PeerAddress::Gateway);
    assert_eq!(peer.options.peer_as, Some(AsNumber(4_200_000_001)));
    assert_eq!(peer.local_as, Some(AsNumber(64_500)));
    assert_eq!(peer.source, Some(PeerSource::Interface("eth1".to_owned())));
    assert_eq!(peer.hold_time, Some(Duration::from_secs(90)));
    assert_eq!(peer.keepalive, Some(Duration::from_secs(20)));
    assert_eq!(peer.password_file.as_deref(), Some("tor.a"));
    let bfd = peer.options.bfd.unwrap();
    assert_eq!((bfd.receive.as_millis(), bfd.transmit.as_millis()), (50, 300));
}

#[test]
fn error_names_the_field_and_never_a_password() {
    for (field, expected) in [
        ("myASN: 1", "did you mean local-as?"),
        ("interface: eth1", "write source: eth1"),
        ("source: 192.0.2.300", "source: "),
        ("source: '2001:db8::1'", "one family"),
        ("hold-time: 2", "hold-time: "),
        ("keepalive: 1500ms", "keepalive: "),
        ("bfd-transmit-interval: 9", "bfd-transmit-interval: "),
        ("multihop: true, ttl-security: 2", "remove multihop"),
        ("password: s3cret", "password-file"),
        ("password:s3cret", "password-file"),
        ("password-file: ../s3cret", "without a directory"),
        ("password-file: /s3cret", "without a directory"),
    ] {
        let text = format!("{{address: 192.0.2.1, as: 64501, {field}}}");
        let error = NamedPeer::parse("tor", &text).unwrap_err();
        assert!(error.contains(expected) && !error.contains("s3cret"), "{field}: {error}");
    }
}

#[test]
fn only_an_unnumbered_peer_needs_no_as() {
    assert!(NamedPeer::parse("tor", "interface: eth1").is_ok());
    assert!(NamedPeer::parse("tor", "address: 127.0.0.1").unwrap_err().starts_with("as: "));
}
