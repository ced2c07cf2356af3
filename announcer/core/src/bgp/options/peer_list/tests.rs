use super::*;
use crate::model::bgp_peer::{NextHopMode, NextHops};
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::time::Duration;
use types::bgp::community::Community;
use types::bgp::peer_options::{BgpRole, MULTIHOP_DISTANCE, PeerDistance};
use types::bgp::{AsNumber, Password};

fn parse_peers(text: &str) -> Result<Vec<PeerSpec>, String> {
    super::parse_peers(text, &PeerFields::new())
}

fn one(text: &str) -> PeerSpec {
    let [peer] = parse_peers(text).unwrap().try_into().unwrap();
    peer
}

#[test]
fn examples_of_kube_vip_are_parsed() {
    let peers = parse_peers("192.168.0.10:65000::false,192.168.0.11:65001::false:190").unwrap();
    let peer_fields: Vec<_> =
        peers.iter().map(|peer| (peer.name.to_string(), peer.options.port)).collect();
    assert_eq!(peer_fields, [("192.168.0.10".to_owned(), 179), ("192.168.0.11".to_owned(), 190)]);
    assert_eq!(peers[1].options.peer_as, Some(AsNumber(65001)));
    let ipv6 = one("[fd00::2]:65000:secret:true");
    assert_eq!(
        (ipv6.name.to_string().as_str(), ipv6.options.distance),
        ("fd00::2", MULTIHOP_DISTANCE)
    );
    assert_eq!(ipv6.options.password.as_ref().map(Password::clear_text), Some("secret"));
    for form in ["::mpbgp_nexthop=auto_sourceif", "/mpbgp_nexthop=auto_sourceif"] {
        assert_eq!(one(&format!("[fd00::2]:65000::false{form}")).next_hops, NextHopMode::Auto);
    }
    let both = parse_peers("unnumbered:eth0,unnumbered:eth1:65000::true").unwrap();
    let peer_fields: Vec<_> =
        both.iter().map(|peer| (peer.name.to_string(), peer.options.peer_as)).collect();
    let expected = [("eth0", None), ("eth1", Some(AsNumber(65000)))];
    assert_eq!(peer_fields, expected.map(|(name, number)| (name.to_owned(), number)));
}

#[test]
fn bfd_and_next_hops_are_read_from_their_fields() {
    let peer = one("192.0.2.1:65000::::mpbgp_nexthop=fixed;mpbgp_ipv6=[fd00::7]:true;50;;4");
    let bfd = peer.options.bfd.unwrap();
    let millis = Duration::from_millis;
    assert_eq!(
        (bfd.receive, bfd.transmit, bfd.multiplier),
        (millis(50), millis(300), NonZeroU8::new(4).unwrap())
    );
    let fixed = NextHops { v4: None, v6: Some("fd00::7".parse().unwrap()) };
    assert_eq!(peer.next_hops, NextHopMode::Fixed(fixed));
    assert_eq!(one("192.0.2.1:65000:::::false;300;300;3").options.bfd, None);
}

#[test]
fn peer_may_have_its_own_options() {
    let options = "communities=[65000:100,no-export];med=10;prepend=2;ttl_security=1;\
                       graceful_notification=true;role=customer;next_hop=[192.0.2.9 2001:db8::9]";
    let peer = one(&format!("192.0.2.1:65000::::{options}"));
    assert_eq!((peer.options.attributes.med, peer.options.attributes.prepend), (Some(10), 2));
    assert!(peer.options.attributes.communities.contains(&Community::NO_EXPORT));
    assert_eq!(
        (peer.options.distance, peer.options.graceful_notification),
        (PeerDistance::TtlSecurity(1), true)
    );
    assert_eq!(peer.options.role, Some(BgpRole::CUSTOMER));
    let hops = ["192.0.2.9", "2001:db8::9"].map(|text| text.parse::<IpAddr>().unwrap());
    assert_eq!(peer.next_hops, NextHopMode::Explicit(hops.into_iter().collect()));
}

#[test]
fn json_lists_are_equivalent_and_allow_any_password() {
    let list = r#"[{"Address": "192.0.2.1", "AS": 65000, "Password": "a:b,c", "MultiHop": true,
            "BFDEnabled": true, "communities": ["65000:100", "no-export"]}, {"interface": "eth1"}]"#;
    let peers = parse_peers(list).unwrap();
    assert_eq!(peers[0].options.password.as_ref().map(Password::clear_text), Some("a:b,c"));
    assert_eq!(
        (peers[0].options.attributes.communities.len(), peers[0].options.distance),
        (2, MULTIHOP_DISTANCE)
    );
    assert!(peers[0].options.bfd.is_some());
    assert_eq!(peers[1].name.to_string(), "eth1");
}

#[test]
fn all_errors_are_reported_without_passwords() {
    let text = "192.0.2.1:x:s3cret,[fd00::1:65000:s3cret,192.0.2.3,192.0.2.4:1:s3cret:maybe";
    let error = parse_peers(text).unwrap_err();
    assert!(!error.contains("s3cret"), "{error}");
    for number in 1..5 {
        assert!(error.contains(&format!("peer {number}: ")), "{number}: {error}");
    }
    for text in [
        "",
        ",,",
        "192.0.2.1:65000::::mpbgp_nexthop",
        "192.0.2.1:65000::::nonsense=1",
        "192.0.2.1:65000:::::true;300;300",
        "192.0.2.1:65000:::0",
        "192.0.2.1:65000::::mpbgp_nexthop=fixed",
        "192.0.2.1:65000::true::ttl_security=1",
        "192.0.2.1:65000::::next_hop=[192.0.2.8 192.0.2.9]",
        "192.0.2.1:65000,192.0.2.1:65001",
        "unnumbered:",
        "[{\"address\": {}}]",
    ] {
        assert!(parse_peers(text).is_err(), "{text}");
    }
}

#[test]
fn passwords_in_peers_are_detected() {
    assert!(!contains_password("192.0.2.1:65000::false,unnumbered:eth0"));
    assert!(contains_password("192.0.2.1:65000::false,[fd00::1]:65000:x"));
    assert!(contains_password(r#"[{"address": "192.0.2.1", "password": "x"}]"#));
    assert!(contains_password("[{"), "it cannot be parsed");
}

#[test]
fn each_option_has_the_same_spelling_and_meaning_as_in_the_config_map() {
    for name in PEER_OPTIONS.into_iter().filter(|name| !matches!(*name, "as" | "bfd")) {
        let value = match name {
            "multihop" | "graceful-notification" => "true",
            "role" => "customer",
            "communities" => "no-export",
            "bfd-receive-interval" | "bfd-transmit-interval" => "50ms",
            _ => "2",
        };
        let yaml = format!("{{address: 192.0.2.1, as: 65000, bfd: true, {name}: {value}}}");
        let expected = types::pools::NamedPeer::parse("tor", &yaml).unwrap().options;
        assert_eq!(one(&format!("192.0.2.1:65000::::bfd=true;{name}={value}")).options, expected);
        assert_ne!(one("192.0.2.1:65000::::bfd=true").options, expected, "{name}");
    }
}

#[test]
fn values_and_names_of_earlier_versions_keep_their_meaning() {
    let options = one("unnumbered:eth0:0::T::local_pref=7;bfd_receive_interval=90000").options;
    assert_eq!((options.peer_as, options.distance, options.bfd), (None, MULTIHOP_DISTANCE, None));
    assert_eq!(options.attributes.local_preference, Some(7));
}

#[test]
fn password_in_the_place_of_another_field_is_not_quoted() {
    for text in ["192.0.2.1:s3cret", "192.0.2.1:1::s3cret", "192.0.2.1:1:::s3\"cret"] {
        let error = parse_peers(text).unwrap_err();
        assert!(!error.contains("cret"), "{error}");
    }
}
