//! Listens to hellos on an interface, and asks who answers for addresses, without taking part in the election.

use crate::election::frame_codec::{DecodedFrame, FrameSource, HelloCodec};
use crate::election::socket::HelloSocket;
use announcer_core::doctor::SegmentFacts;
use announcer_core::election::frame::HelloKey;
use announcer_core::election::{Input, Output};
use announcer_core::model::interface::Interface;
use announcer_core::model::state::ownership::ProbeResults;
use shared::clock::Clock;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use types::address::Vip;

/// Time to listen: nodes that own nothing send a hello every second.
const LISTEN_TIME: Duration = Duration::from_millis(2_500);
/// Probes for an address that nobody answers for; three, so that a lost frame does not matter.
const PROBES: u32 = 3;
/// Time between them.
const PROBE_INTERVAL: Duration = Duration::from_millis(600);
/// The same where the status of a Service waits for the result.
const QUICK_PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Limit of addresses that are asked for. More would be a burst that switches may drop.
const MAX_PROBED: usize = 200;

/// Listens on `interface` for some seconds, to hellos on `port`, and asks for `vips` by ARP and NDP.
pub async fn observe_segment(
    interface: &Interface,
    port: u16,
    key: Option<Arc<HelloKey>>,
    vips: &BTreeSet<Vip>,
) -> SegmentFacts {
    observe(interface, HelloCodec { port, key }, vips, PROBE_INTERVAL, LISTEN_TIME).await
}

/// Asks quickly for the first of `vips`, and returns for each of those whether a host answers.
pub async fn probe_addresses(interface: &Interface, vips: &BTreeSet<Vip>) -> ProbeResults {
    let listen_time = QUICK_PROBE_INTERVAL * PROBES;
    // Nothing is sent to port 0, so the socket gets no hellos.
    let codec = HelloCodec { port: 0, key: None };
    let facts = observe(interface, codec, vips, QUICK_PROBE_INTERVAL, listen_time).await;
    if let Some(error) = &facts.error {
        tracing::warn!(interface = %interface.name, error, "failed to probe addresses, assuming that no other host uses them");
    }
    facts.probed.iter().map(|vip| (*vip, facts.answers.contains_key(&vip.ip()))).collect()
}

async fn observe(
    interface: &Interface,
    codec: HelloCodec,
    vips: &BTreeSet<Vip>,
    probe_interval: Duration,
    listen_time: Duration,
) -> SegmentFacts {
    let mut facts = SegmentFacts {
        probed: vips.iter().copied().take(MAX_PROBED).collect(),
        ..SegmentFacts::default()
    };
    let mut socket = match HelloSocket::open(interface.index, codec.port, Clock::start()) {
        Ok(socket) => socket,
        Err(error) => {
            facts.error = Some(error.to_string());
            return facts;
        }
    };
    let start = Instant::now();
    let mut rounds = 0;
    loop {
        tokio::select! {
            () = poll_fn(|context| socket.poll_readable(context)) => {
                let read = socket.receive_queued(|_, frame| record_frame(&mut facts, codec.decode(frame)));
                if let Err(error) = read {
                    facts.error = Some(error.to_string());
                    return facts;
                }
            }
            () = sleep_until(start + probe_interval * rounds), if rounds < PROBES => {
                send_probes(&socket, interface, &codec, &facts);
                rounds += 1;
            }
            () = sleep_until(start + listen_time) => return facts,
        }
    }
}

/// Asks for all addresses that nobody has answered for yet.
fn send_probes(
    socket: &HelloSocket,
    interface: &Interface,
    codec: &HelloCodec,
    facts: &SegmentFacts,
) {
    let Some(mac) = interface.mac else { return };
    let source = FrameSource { mac, ip: Ipv4Addr::UNSPECIFIED };
    for vip in facts.probed.iter().filter(|vip| !facts.answers.contains_key(&vip.ip())) {
        let probe = Output::SendProbe { ip: vip.ip(), to: None };
        if let Some(frame) = codec.encode(&probe, source) {
            // A frame that the interface does not take now is sent again in the next round.
            drop(socket.send(&frame));
        }
    }
}

fn record_frame(facts: &mut SegmentFacts, frame: DecodedFrame) {
    match frame {
        DecodedFrame::Input(Input::HelloReceived { hello, mac }) => {
            let macs = facts.members.entry(hello.sender).or_default();
            macs.extend(hello.macs.into_iter().chain([mac]));
        }
        DecodedFrame::Input(Input::NeighborReceived { ip, mac, .. })
            if facts.probed.iter().any(|vip| vip.ip() == ip) =>
        {
            facts.answers.entry(ip).or_default().insert(mac);
        }
        DecodedFrame::InvalidHello(mac, reason) => {
            facts.refused.insert(mac, reason);
        }
        _ => {}
    }
}
