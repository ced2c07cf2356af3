mod arp_budget;
mod many_leases;

use super::frames::{Incoming, Outgoing};
use super::*;
use crate::dhcp::plan::ClientSpec;
use dhcproto::Decodable;
use dhcproto::v4::OptionCode;
use proptest::prelude::*;
use std::net::IpAddr;

const MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 1]);
const ACK: [u8; 9] = [53, 1, 5, 54, 4, 192, 0, 2, 1];

fn vip(text: &str) -> Vip {
    text.parse().unwrap()
}

fn reply_v4(options: &[u8], file: &[u8], sname: &[u8]) -> Option<Reply> {
    let mut octets = vec![0; 236];
    for (at, field) in [(0, &[2, 1, 6][..]), (16, &[192, 0, 2, 7]), (44, sname), (108, file)] {
        octets[at..at + field.len()].copy_from_slice(field);
    }
    v4::decode(&[&octets, &[99, 130, 83, 99][..], options].concat(), MAC)
        .map(|message| message.reply)
}

fn times(reply: Option<Reply>) -> [u64; 3] {
    let Some(Reply::Ack(Grant { t1, t2, valid, .. })) = reply else { panic!("{reply:?}") };
    [t1, t2, valid].map(|duration| duration.as_secs())
}

#[test]
fn dhcpv4_messages_have_the_fields_of_rfc_2131_table_5() {
    use MessageKind::*;
    let spec = ClientSpec {
        hostname: Some("web".to_owned()),
        ..ClientSpec::new("uid", String::new(), [].into())
    };
    for (kind, has_server, has_ciaddr, is_unicast, expected) in [
        (Discover, false, false, false, &[12, 50, 53, 55, 57, 61][..]),
        (Request, true, false, false, &[12, 50, 53, 54, 55, 57, 61]),
        (Confirm, false, false, false, &[12, 50, 53, 55, 57, 61]),
        (Renew, true, true, true, &[12, 53, 55, 57, 61]),
        (Rebind, false, true, false, &[12, 53, 55, 57, 61]),
        (Decline, true, false, false, &[50, 53, 54, 61]),
        (Release, true, true, true, &[53, 54, 61]),
    ] {
        let server = has_server.then(|| Server { id: vec![192, 0, 2, 1], next_hop: MAC });
        let message = ClientMessage {
            family: Family::V4,
            kind,
            xid: 7,
            elapsed: Duration::ZERO,
            address: Some(vip("192.0.2.7")),
            server,
        };
        let frame = Outgoing::Message(message).encode(&spec, spec.mac).unwrap();
        let decoded = dhcproto::v4::Message::from_bytes(&frame[42..]).unwrap();
        let codes: Vec<u8> = decoded.opts().iter().map(|(code, _)| (*code).into()).collect();
        assert_eq!(codes, expected, "{kind:?}");
        assert_eq!(
            (!decoded.ciaddr().is_unspecified(), frame[..6] == MAC.octets()),
            (has_ciaddr, is_unicast),
            "{kind:?}"
        );
        assert_eq!(decoded.chaddr(), &frame[6..12]);
        let id = [&[255, 0, 0, 0, 1, 0, 3, 0, 1], decoded.chaddr()].concat();
        assert_eq!(
            decoded.opts().get(OptionCode::ClientIdentifier),
            Some(&dhcproto::v4::DhcpOption::ClientIdentifier(id))
        );
    }
}

fn discover(family: Family, spec: &ClientSpec) -> Vec<u8> {
    let (kind, elapsed) = (MessageKind::Discover, Duration::ZERO);
    let message = ClientMessage { family, kind, xid: 7, elapsed, address: None, server: None };
    match family {
        Family::V4 => v4::encode(&message, spec, spec.mac).unwrap(),
        Family::V6 => v6::encode(&message, spec).unwrap(),
    }
}

fn discover_options(spec: &ClientSpec) -> Vec<u8> {
    let decoded = dhcproto::v4::Message::from_bytes(&discover(Family::V4, spec)).unwrap();
    decoded.opts().iter().map(|(code, _)| (*code).into()).collect()
}

#[test]
fn full_name_is_sent_in_option_81_alone() {
    let hostname = Some("web.example.com".to_owned());
    let spec = ClientSpec { hostname, ..ClientSpec::new("uid", String::new(), [].into()) };
    assert_eq!(discover_options(&spec), [53, 55, 57, 61, 81]);
}

#[test]
fn client_that_is_known_by_its_mac_sends_no_identifier() {
    let spec =
        ClientSpec { is_known_by_mac: true, ..ClientSpec::new("uid", String::new(), [].into()) };
    assert_eq!(discover_options(&spec), [53, 55, 57]);
    let spec = ClientSpec { uses_node_mac: true, ..spec };
    assert_eq!((discover_options(&spec), v4::client_mac(&spec, MAC)), (vec![53, 55, 57], spec.mac));
}

#[test]
fn solicit_asks_for_sol_max_rt() {
    let solicit = discover(Family::V6, &ClientSpec::new("uid", String::new(), [].into()));
    assert!(solicit.windows(6).any(|window| window == option(6, &[0, 82])), "{solicit:?}");
}

#[test]
fn dhcpv6_address_is_the_asked_one_else_a_global_one() {
    let [local, global, old] = ["fd00::9", "2001:db8:1::9", "2001:db8:2::9"].map(vip);
    let lifetimes = [(local, 200), (global, 100), (old, 0)].map(|(address, preferred)| {
        let IpAddr::V6(ip) = address.ip() else { panic!() };
        option(5, &[&ip.octets()[..], &[0, 0, 0, preferred, 0, 0, 0, 200]].concat())
    });
    let association = option(3, &[&[0, 0, 0, 1][..], &[0; 8], &lifetimes.concat()].concat());
    let options = [option(1, &[1]), option(2, &[2]), option(82, &[0, 0, 0, 90]), association];
    let message = v6::decode(&[vec![7, 0, 0, 1], options.concat()].concat(), MAC).unwrap();
    let reply_for = |asked| message.reply_for(|address| Some(address) == asked);
    let chosen = [None, Some(local), Some(old)].map(|asked| match reply_for(asked) {
        Reply::Ack(grant) => grant.address,
        other => panic!("{other:?}"),
    });
    assert_eq!(chosen, [global, local, global]);
    assert_eq!(message.max_solicit_interval, Some(Duration::from_secs(90)));
}

#[test]
fn parts_of_an_option_are_joined_across_overloaded_fields() {
    let options = [&[51, 1, 0, 81, 0, 52, 1, 3], &ACK[..], &[0, 51, 1, 0, 255]].concat();
    assert_eq!(times(reply_v4(&options, &[51, 1, 1, 255], &[51, 1, 64, 255])), [160, 280, 320]);
}

#[test]
fn dhcpv4_times_are_checked() {
    let reply = |options: &[u8]| reply_v4(&[&ACK, options].concat(), &[], &[]);
    assert_eq!(
        times(reply(&[51, 4, 0, 0, 0, 80, 58, 4, 0, 0, 0, 20, 59, 4, 0, 0, 0, 30])),
        [20, 30, 80]
    );
    assert_eq!(
        times(reply(&[51, 4, 0, 0, 0, 80, 58, 4, 0, 0, 0, 99, 59, 4, 0, 0, 0, 90])),
        [40, 70, 80]
    );
    assert_eq!(times(reply(&[51, 4, 255, 255, 255, 255]))[2], u64::from(u32::MAX));
    for options in [&[][..], &[51, 4, 0, 0, 0, 0]] {
        assert!(matches!(reply(options), Some(Reply::Unusable(_))));
    }
}

#[test]
fn server_text_has_no_control_characters() {
    let options = [53, 1, 6, 54, 4, 192, 0, 2, 1, 56, 4, b'n', 0x1b, b'\n', b'o'];
    assert_eq!(reply_v4(&options, &[], &[]), Some(Reply::Nak("no".to_owned())));
}

fn option(code: u8, value: &[u8]) -> Vec<u8> {
    [&[0, code, 0, u8::try_from(value.len()).unwrap()], value].concat()
}

fn address(preferred: u8, valid: u8, options: &[u8]) -> Vec<u8> {
    option(5, &[&[0x20; 16][..], &[0, 0, 0, preferred, 0, 0, 0, valid], options].concat())
}

fn reply_v6(in_association: &[u8]) -> Option<Reply> {
    let association = option(3, &[&[0, 0, 0, 1][..], &[0; 8], in_association].concat());
    v6::decode(&[vec![7, 0, 0, 1], option(1, &[1]), option(2, &[2]), association].concat(), MAC)
        .map(|message| message.reply)
}

#[test]
fn dhcpv6_address_without_preferred_lifetime_is_deprecated() {
    for (preferred, expected) in [(0, true), (100, false)] {
        let Some(Reply::Ack(grant)) = reply_v6(&address(preferred, 200, &[])) else { panic!() };
        assert_eq!(grant.is_deprecated, expected);
    }
}

#[test]
fn dhcpv6_lifetimes_and_status_are_read_at_every_level() {
    assert_eq!(times(reply_v6(&address(100, 200, &[]))), [50, 80, 200]);
    assert_eq!(
        times(reply_v6(&[address(0, 200, &[]), address(0, 0, &[])].concat())),
        [100, 160, 200]
    );
    assert!(matches!(reply_v6(&address(0, 0, &[])), Some(Reply::Nak(_))));
    assert_eq!(reply_v6(&option(13, &[0, 3])), Some(Reply::NoBinding));
    assert_eq!(reply_v6(&address(100, 200, &option(13, &[0, 2]))), Some(Reply::NoAddresses));
    assert_eq!(reply_v6(&[address(200, 100, &[]), option(13, &[])].concat()), Some(Reply::Success));
}

proptest! {
    #[test]
    fn random_options_give_ordered_times_or_no_lease(
        options in prop::collection::vec((prop_oneof![0..16_u8, 50..62_u8, any::<u8>()], prop::collection::vec(any::<u8>(), 0..26)), 0..8),
    ) {
        let four = options.iter().flat_map(|(code, value)| [&[*code, u8::try_from(value.len()).unwrap()], &value[..]].concat());
        let four: Vec<u8> = ACK.into_iter().chain(four).collect();
        let six: Vec<u8> = options.iter().flat_map(|(code, value)| option(*code, value)).collect();
        for reply in [reply_v4(&four, &[], &[]), reply_v6(&six)] {
            if let Some(Reply::Ack(Grant { t1, t2, valid, .. })) = reply {
                prop_assert!(!t1.is_zero() && t1 <= t2 && t2 < valid);
            }
        }
        for ether_type in [[8, 0], [0x86, 0xdd]] {
            prop_assert_eq!(Incoming::decode(&[&[0; 12][..], &ether_type, &six].concat()), None);
        }
    }
}
