//! Messages, also those that no router should send.

use super::router::{GATEWAY, link, search_answer, service};
use crate::port_mapping::igd::{self, Answer, CONNECTION_SERVICES, Call, IP_CONNECTION_2, Url};
use crate::port_mapping::record::MappingKey;
use crate::port_mapping::{is_pcp_or_nat_pmp_answer, pcp, ssdp};
use types::address::Family;

#[test]
fn pcp_answer_must_repeat_stable_nonce() {
    let request = pcp::encode_map_request(
        "uid",
        MappingKey::parse("192.0.2.10:80/TCP").unwrap(),
        81,
        3600,
        true,
    );
    let hex: String = request.iter().map(|octet| format!("{octet:02x}")).collect();
    let expected = "0201000000000e1000000000000000000000ffffc000020a\
                    4b0e00779518b1f96f50742c060000000050005100000000000000000000ffff00000000\
                    02000000";
    assert_eq!(hex, expected);
    let mut answer = request.clone();
    assert!(!is_pcp_or_nat_pmp_answer(&request, &answer));
    answer[1] |= 128;
    assert!(is_pcp_or_nat_pmp_answer(&request, &answer));
    assert!((0..42).all(|length| !is_pcp_or_nat_pmp_answer(&request, &answer[..length])));
    answer[30] ^= 1;
    assert!(!is_pcp_or_nat_pmp_answer(&request, &answer));
}

fn found(answers: &[(&str, &str, &str)]) -> Vec<String> {
    let mut search = ssdp::Search::default();
    for (sender, location, uuid) in answers {
        search.add_response(sender.parse().unwrap(), &search_answer(location, uuid, 1), &link());
    }
    search.finish().iter().map(|device| device.location.server.to_string()).collect()
}

#[test]
fn description_is_read_only_from_answering_local_host() {
    let refused = [
        ("192.0.2.2", "http://192.0.2.3/", "a"),
        ("192.0.2.2", "http://192.0.2.2@192.0.2.3/", "b"),
        ("192.0.2.2", "http://router.example/", "c"),
        ("192.0.2.2", "ftp://192.0.2.2/", "d"),
        ("198.51.100.1", "http://198.51.100.1/", "e"),
    ];
    assert_eq!(found(&refused), [""; 0]);
    assert_eq!(found(&[("fe80::1", "http://[2001:db8::1]:5000/", "a")]), ["[fe80::1]:5000"]);
}

#[test]
fn device_counts_once_and_default_gateway_wins() {
    let first = ("192.0.2.2", "http://192.0.2.2/2", "a");
    assert_eq!(found(&[first, ("192.0.2.2", "http://192.0.2.2/1", "a")]), ["192.0.2.2:80"]);
    assert_eq!(found(&[first, ("192.0.2.1", "http://192.0.2.1:81/", "b")]), ["192.0.2.1:81"]);
}

#[test]
fn answer_to_a_search_may_lack_the_empty_line() {
    let answer = search_answer("http://192.0.2.1/", "a", 1);
    assert!(ssdp::Search::default().add_response(GATEWAY, &answer[..answer.len() - 2], &link()));
}

fn control_urls(content: &str) -> Vec<String> {
    let location = Url::parse("http://192.0.2.1:5000/igd/root.xml").unwrap();
    let description = format!("<root xmlns=\"urn:schemas-upnp-org:device-1-0\">{content}</root>");
    let services = igd::parse_control_services(description.as_bytes(), &location, Family::V4);
    services.iter().map(|service| format!("{}{}", service.url.server, service.url.path)).collect()
}

#[test]
fn control_urls_stay_on_router() {
    let urls = |base: &str, control| {
        control_urls(&format!("<URLBase>{base}</URLBase>{}", service(IP_CONNECTION_2, control)))
    };
    assert_eq!(urls("", "ctl?a=1&amp;b"), ["192.0.2.1:5000/igd/ctl?a=1&b"]);
    assert_eq!(urls("http://192.0.2.9/", "/ctl"), ["192.0.2.1:5000/ctl"]);
    assert_eq!(urls("", "http://192.0.2.9:1/ctl"), ["192.0.2.1:5000/ctl"]);
    assert_eq!(urls("http://192.0.2.1:81", "/ctl"), ["192.0.2.1:81/ctl", "192.0.2.1:5000/ctl"]);
    assert_eq!(urls("", "/a\nHeader: b"), [""; 0]);
}

#[test]
fn igd_version_2_is_preferred() {
    let both = service(CONNECTION_SERVICES[2], "/ppp") + &service(IP_CONNECTION_2, "/2");
    assert_eq!(control_urls(&both), ["192.0.2.1:5000/2", "192.0.2.1:5000/ppp"]);
}

#[test]
fn xml_entities_and_deep_nesting_are_rejected() {
    let entity = "<!DOCTYPE a [<!ENTITY b \"1\">]><errorCode>&b;</errorCode>";
    for body in [entity, &"<a>".repeat(20_000), "<html>moved</html>", ""] {
        assert_eq!(Answer::decode(body.as_bytes()), Answer::Missing);
    }
}

#[test]
fn soap_arguments_are_escaped() {
    let text = "</A><B>&amp;]]>";
    let call = Call::new(IP_CONNECTION_2, "AResponse", &[("A", &text)]);
    assert_eq!(
        Answer::decode(call.body.as_bytes()),
        Answer::Values([("A".to_owned(), text.to_owned())].into())
    );
}
