//! Whatever a router answers, the client does not panic and asks no other host.

#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what a fuzzer looks for")]

use announcer_core::port_mapping::client::{Client, Input, Output};
use announcer_core::port_mapping::record::{MappingKey, MappingSpec, parse_record};
use announcer_core::port_mapping::{Link, Reply, Request, igd, is_pcp_or_nat_pmp_answer, ssdp};
use libfuzzer_sys::fuzz_target;
use std::net::{IpAddr, Ipv4Addr};
use types::kubernetes::ServiceKey;
use types::state_machine::{StateMachine, Time};

const GATEWAY: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
/// Follows the random answer to a search, so that descriptions are reached.
const FOUND: &str = "HTTP/1.1 200 OK\r\nST: urn:schemas-upnp-org:device:InternetGatewayDevice:1\r\n\
                     USN: uuid:1\r\nLOCATION: http://192.0.2.1/\r\n\r\n";

fuzz_target!(|input: (u32, bool, bool, String, Vec<&[u8]>)| {
    let (lease_seconds, allow_other_port, remove, record, answers) = input;
    let recorded = parse_record(&record).into_values().next();
    let service = ServiceKey::new("shop", "web");
    let spec = MappingSpec {
        cluster: String::new(),
        service,
        lease_seconds,
        allow_other_port,
        recorded,
        remove,
    };
    let specs = [(MappingKey::parse("192.0.2.10:80/TCP").unwrap(), spec)].into();
    let link = Link { gateway: Some(GATEWAY), subnets: Vec::new() };
    let (mut client, mut now) = (Client::default(), Time::START);
    let mut outputs = client.handle_input(now, Input::Planned(link.clone(), specs));
    for answer in answers {
        drop(igd::Answer::decode(answer));
        let reply = match outputs.pop() {
            Some(Output::Send(Request::Search)) => {
                let mut search = ssdp::Search::default();
                if !search.add_response(GATEWAY, answer, &link) {
                    search.add_response(GATEWAY, FOUND.as_bytes(), &link);
                }
                Reply::Devices(search.finish())
            }
            Some(Output::Send(Request::Http { url, .. })) => {
                assert_eq!(url.server.ip(), GATEWAY);
                Reply::Data(answer.to_vec())
            }
            Some(Output::Send(Request::Datagram { payload, .. }))
                if !is_pcp_or_nat_pmp_answer(&payload, answer) =>
            {
                Reply::None
            }
            Some(_) => Reply::Data(answer.to_vec()),
            None => {
                now = client.next_timeout().unwrap_or(now);
                outputs = client.handle_timeout(now);
                continue;
            }
        };
        outputs = client.handle_input(now, Input::Replied(reply));
    }
});
