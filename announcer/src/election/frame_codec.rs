//! Encodes and decodes hello, ARP and NDP frames.

use announcer_core::election::frame::headers::{HelloFrame, MULTICAST_GROUP, MULTICAST_MAC};
use announcer_core::election::frame::{self, HelloKey};
use announcer_core::election::{Input, Output};
use announcer_core::model::forwarding_advert::NodeAddresses;
use announcer_core::model::hello::Hello;
use announcer_core::wire::arp::ArpMessage;
use announcer_core::wire::echo;
use announcer_core::wire::ethernet::{EtherType, Header};
use announcer_core::wire::ndp::{self, NdpMessage};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use types::address::MacAddress;

/// Port and key of hellos.
#[derive(Debug, Clone)]
pub(super) struct HelloCodec {
    pub(super) port: u16,
    pub(super) key: Option<Arc<HelloKey>>,
}

/// Source addresses of the frames on one interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameSource {
    pub(super) mac: MacAddress,
    pub(super) ip: Ipv4Addr,
}

/// Result of decoding a frame.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "lives on the stack, for one frame")]
pub(super) enum DecodedFrame {
    /// An input for the state machine.
    Input(Input),
    /// An invalid hello, with the reason. The frame still shows that its sender is alive.
    InvalidHello(MacAddress, String),
    /// An invalid ARP or NDP message. The frame still shows that its sender is alive.
    InvalidMessage(MacAddress),
    /// Not an Ethernet frame.
    NotEthernet,
}

impl HelloCodec {
    /// Decodes `frame`.
    pub(super) fn decode(&self, frame: &[u8]) -> DecodedFrame {
        let Ok((header, payload)) = Header::decode(frame) else { return DecodedFrame::NotEthernet };
        if let Some((kind, ip)) = echo::decode(header.ether_type, payload) {
            return DecodedFrame::Input(match kind {
                echo::Kind::Reply => Input::EchoReceived { ip, mac: header.source },
                echo::Kind::Other => Input::FrameReceived(header.source),
            });
        }
        let is_unicast = header.destination.is_unicast();
        match header.ether_type {
            EtherType::ARP => decode_arp(header.source, is_unicast, payload),
            EtherType::IPV6 => decode_ndp(header.source, is_unicast, payload),
            _ => self.decode_hello(header.source, is_unicast, frame),
        }
    }

    fn decode_hello(&self, mac: MacAddress, is_unicast: bool, frame: &[u8]) -> DecodedFrame {
        let payload = match HelloFrame::decode(frame, self.port) {
            Ok((_, payload)) => payload,
            Err(error) => return DecodedFrame::InvalidHello(mac, error.to_string()),
        };
        match frame::decode(payload, self.key.as_deref()) {
            Ok(hello) => DecodedFrame::Input(Input::HelloReceived { hello, mac, is_unicast }),
            Err(error) => DecodedFrame::InvalidHello(mac, error.to_string()),
        }
    }

    /// Encodes the frame for `output`, sent from `source`; `None` if the output is not a frame.
    pub(super) fn encode(&self, output: &Output, source: FrameSource) -> Option<Vec<u8>> {
        match output {
            Output::SendHello { hello, to } => {
                self.encode_hello(hello, *to, MULTICAST_GROUP, source)
            }
            Output::SendProbe { ip, to, .. } => Some(encode_probe(*ip, *to, source.mac)),
            Output::SendPing { from, ip, to, ttl } => {
                encode_ping(*from, *ip, *ttl, *to, source.mac)
            }
            Output::Report(_) => None,
        }
    }

    /// Encodes the frame of a hello to `destination_ip`, and to the hardware address `to` or by multicast.
    pub(super) fn encode_hello(
        &self,
        hello: &Hello,
        to: Option<MacAddress>,
        destination_ip: Ipv4Addr,
        source: FrameSource,
    ) -> Option<Vec<u8>> {
        let payload = frame::encode(hello, self.key.as_deref())
            .inspect_err(|error| tracing::error!(%error, "cannot encode hello, not sending it"))
            .ok()?;
        let envelope = HelloFrame {
            destination_mac: to.unwrap_or(MULTICAST_MAC),
            source_mac: source.mac,
            source_ip: source.ip,
            destination_ip,
            port: self.port,
            is_owner: hello.owned_count > 0,
        };
        Some(envelope.encode(&payload))
    }
}

/// Encodes a probe for `ip` from `mac`, to the hardware address `to` or to all hosts.
pub(super) fn encode_probe(ip: IpAddr, to: Option<MacAddress>, mac: MacAddress) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => {
            ArpMessage::probe(ip, mac).frame(to.unwrap_or(MacAddress::BROADCAST)).to_vec()
        }
        IpAddr::V6(ip) => ndp::probe(ip, mac, to),
    }
}

/// Encodes a ping of `ip` from the addresses `from` and `mac`, to the hardware address `to`; `None` if the families differ.
pub(super) fn encode_ping(
    from: IpAddr,
    ip: IpAddr,
    ttl: u8,
    to: MacAddress,
    mac: MacAddress,
) -> Option<Vec<u8>> {
    let (ether_type, packet) = echo::request(from, ip, ttl)?;
    let header = Header { destination: to, source: mac, ether_type };
    Some([header.encode().as_slice(), &packet].concat())
}

/// Encodes an ordinary ARP request or neighbor solicitation for `ip`; `None` if `own` has no address of its family. A host that
/// is booting would take a probe for its address as the sign of a duplicate (RFC 5227 section 2.1.1, RFC 4862 section 5.4.3).
pub(super) fn encode_request(
    ip: IpAddr,
    to: Option<MacAddress>,
    mac: MacAddress,
    own: NodeAddresses,
) -> Option<Vec<u8>> {
    Some(match ip {
        IpAddr::V4(ip) => {
            let destination = to.unwrap_or(MacAddress::BROADCAST);
            ArpMessage::request(ip, own.v4?, mac).frame(destination).to_vec()
        }
        IpAddr::V6(ip) => ndp::request(ip, own.v6?, mac, to),
    })
}

/// An ARP message tells where its sender is. A probe has no sender address, and tells what its host wants.
fn decode_arp(mac: MacAddress, is_unicast: bool, payload: &[u8]) -> DecodedFrame {
    let Ok(message) = ArpMessage::decode(payload) else { return DecodedFrame::InvalidMessage(mac) };
    DecodedFrame::Input(if message.sender_ip.is_unspecified() {
        Input::ProbeReceived { ip: message.target_ip.into(), mac, is_unicast }
    } else {
        Input::NeighborReceived {
            ip: message.sender_ip.into(),
            mac: message.sender_mac,
            gratuitous: message.is_gratuitous(),
        }
    })
}

/// An advertisement tells where its target is. A reply to a solicitation from `::` goes to all nodes, just as an
/// unsolicited one does.
fn decode_ndp(mac: MacAddress, is_unicast: bool, payload: &[u8]) -> DecodedFrame {
    let Ok(message) = NdpMessage::decode(payload) else { return DecodedFrame::InvalidMessage(mac) };
    DecodedFrame::Input(match message {
        NdpMessage::Solicitation(probe) if probe.source.is_unspecified() => {
            Input::ProbeReceived { ip: probe.target.into(), mac, is_unicast }
        }
        NdpMessage::Solicitation(_) => Input::FrameReceived(mac),
        NdpMessage::Advertisement(advertisement) => Input::NeighborReceived {
            ip: advertisement.target.into(),
            mac: advertisement.target_mac.unwrap_or(mac),
            gratuitous: !advertisement.solicited,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use announcer_core::model::hello::{BootId, CandidateGroups, HelloKind, Sender};
    use announcer_core::wire::ndp::{
        self, NeighborAdvertisement, NeighborSolicitation, solicited_node_address,
    };
    use std::net::Ipv6Addr;
    use std::time::Duration;
    use types::kubernetes::{NodeHealthByRole, NodeName};

    const MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 0x0a]);
    const OWN_MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 0x0b]);
    const IPV4: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);
    const IPV6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 7);
    const OTHER_IPV6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 9);
    const CODEC: HelloCodec = HelloCodec { port: 2119, key: None };

    fn ipv6_frame(packet: &[u8]) -> Vec<u8> {
        let header = Header { destination: OWN_MAC, source: MAC, ether_type: EtherType::IPV6 };
        [&header.encode()[..], packet].concat()
    }

    fn neighbor_seen(ip: impl Into<IpAddr>, gratuitous: bool) -> DecodedFrame {
        DecodedFrame::Input(Input::NeighborReceived { ip: ip.into(), mac: MAC, gratuitous })
    }

    fn hello(owned: u32) -> Hello {
        Hello {
            sender: Sender { node: NodeName("n1".to_owned()), instance: "svc".to_owned() },
            process_start: BootId(1),
            sequence: 1,
            interval: Duration::from_millis(50),
            health: NodeHealthByRole::default(),
            candidate_groups: CandidateGroups::default(),
            kind: HelloKind::Regular,
            macs: vec![MAC],
            recent_senders: Vec::new(),
            owned_count: owned,
            statements: Vec::new(),
            forwarding: None,
            answer_time: Duration::from_millis(500),
            candidacies: Vec::new(),
            fence_yields: false,
        }
    }

    #[test]
    fn arp_yields_sender_address_and_gratuitous_flag() {
        let announced = ArpMessage::gratuitous_request(IPV4, MAC);
        assert_eq!(
            CODEC.decode(&announced.frame(MacAddress::BROADCAST)),
            neighbor_seen(IPV4, true)
        );
        let asked = ArpMessage { target_ip: Ipv4Addr::new(192, 0, 2, 9), ..announced };
        assert_eq!(CODEC.decode(&asked.frame(MacAddress::BROADCAST)), neighbor_seen(IPV4, false));
    }

    #[test]
    fn probe_yields_the_address_that_is_asked_for() {
        for ip in [IpAddr::from(IPV4), IpAddr::from(IPV6)] {
            for to in [None, Some(OWN_MAC)] {
                let expected = DecodedFrame::Input(Input::ProbeReceived {
                    ip,
                    mac: MAC,
                    is_unicast: to.is_some(),
                });
                assert_eq!(CODEC.decode(&encode_probe(ip, to, MAC)), expected);
            }
        }
    }

    #[test]
    fn ndp_advertisement_yields_target_and_solicitation_does_not() {
        assert_eq!(
            CODEC.decode(&ndp::unsolicited_advertisement(IPV6, MAC)),
            neighbor_seen(IPV6, true)
        );
        let answer = NeighborAdvertisement {
            source: IPV6,
            destination: OTHER_IPV6,
            target: IPV6,
            router: false,
            solicited: true,
            overrides: true,
            target_mac: None,
        };
        assert_eq!(CODEC.decode(&ipv6_frame(&answer.encode())), neighbor_seen(IPV6, false));
        let question = NeighborSolicitation {
            source: OTHER_IPV6,
            destination: solicited_node_address(IPV6),
            target: IPV6,
            source_mac: Some(MAC),
        };
        assert_eq!(
            CODEC.decode(&ipv6_frame(&question.encode())),
            DecodedFrame::Input(Input::FrameReceived(MAC))
        );
    }

    #[test]
    fn request_for_a_peer_comes_from_an_own_address() {
        let own = NodeAddresses { v4: Some(IPV4), v6: Some(IPV6) };
        let frame = encode_request(IpAddr::from([192, 0, 2, 9]), None, MAC, own).unwrap();
        assert_eq!(CODEC.decode(&frame), neighbor_seen(IPV4, false));
        let frame = encode_request(OTHER_IPV6.into(), None, MAC, own).unwrap();
        let expected = NeighborSolicitation {
            source: IPV6,
            destination: solicited_node_address(OTHER_IPV6),
            target: OTHER_IPV6,
            source_mac: Some(MAC),
        };
        let (_, packet) = Header::decode(&frame).unwrap();
        assert_eq!(NdpMessage::decode(packet), Ok(NdpMessage::Solicitation(expected)));
    }

    #[test]
    fn kinds_of_invalid_frames_are_distinguished() {
        let envelope = HelloFrame {
            destination_mac: OWN_MAC,
            source_mac: MAC,
            source_ip: IPV4,
            destination_ip: MULTICAST_GROUP,
            port: 2119,
            is_owner: false,
        };
        for hello in [envelope.encode(b"something else"), {
            let mut routed = envelope.encode(b"");
            routed[22] = 64;
            routed
        }] {
            assert!(matches!(CODEC.decode(&hello), DecodedFrame::InvalidHello(MAC, _)));
        }
        let short = &ArpMessage::probe(IPV4, MAC).frame(OWN_MAC)[..40];
        assert_eq!(CODEC.decode(short), DecodedFrame::InvalidMessage(MAC));
        assert_eq!(CODEC.decode(&ipv6_frame(&[0; 40])), DecodedFrame::InvalidMessage(MAC));
        assert_eq!(CODEC.decode(&[0; 13]), DecodedFrame::NotEthernet);
    }

    #[test]
    fn hello_is_accepted_only_with_same_key() {
        let key = |text: &str| Some(Arc::new(HelloKey::new(text.as_bytes()).unwrap()));
        let codec = HelloCodec { port: 2119, key: key("0123456789abcdef") };
        let source = FrameSource { mac: MAC, ip: Ipv4Addr::UNSPECIFIED };
        for (owned, port) in [(0, 2120_u16), (1, 2119)] {
            let output = Output::SendHello { hello: hello(owned), to: None };
            let frame = codec.encode(&output, source).unwrap();
            assert_eq!(frame[34..36], port.to_be_bytes(), "an owner speaks from the port itself");
            let decoded = DecodedFrame::Input(Input::HelloReceived {
                hello: hello(owned),
                mac: MAC,
                is_unicast: false,
            });
            assert_eq!(codec.decode(&frame), decoded);
            let other = HelloCodec { port: 2119, key: key("0123456789abcdeg") };
            assert!(matches!(other.decode(&frame), DecodedFrame::InvalidHello(MAC, _)));
        }
    }
}
