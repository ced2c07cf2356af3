//! Listens to hellos on an interface, and asks who answers for addresses, without taking part in the election.
#![allow(unsafe_code, reason = "tokio has to be promised that the descriptor stays the same")]

use crate::election::frame_codec::{
    DecodedFrame, HelloCodec, encode_ping, encode_probe, encode_request,
};
use crate::election::socket::HelloSocket;
use announcer_core::address_probes::{AddressProbes, ProbeOptions, Question};
use announcer_core::doctor::SegmentFacts;
use announcer_core::election::frame::HelloKey;
use announcer_core::election::{Input, NOBODY};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::forwarding_advert::NodeAddresses;
use announcer_core::model::interface::Interface;
use anyhow::Context as _;
use shared::clock::{Clock, sleep_until};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use types::address::{MacAddress, Vip};

/// Time to listen: nodes that own nothing send a hello every second.
const LISTEN_TIME: Duration = Duration::from_millis(2_500);
/// Time after which the addresses that have no result yet are left out.
const MAX_PROBE_TIME: Duration = Duration::from_secs(7);
/// Limit of the addresses that are asked for.
const MAX_PROBED: usize = 200;
/// Time for which a probe waits for answers.
const PROBE_INTERVAL: Duration = Duration::from_millis(600);
/// The usual hop limit: a router that answers by proxy has to pass the ping on.
const PING_TTL: u8 = 64;

/// A socket that sends probes, and receives their answers. Has to be created inside the runtime that waits for it.
pub(crate) struct ProbeSocket {
    socket: AsyncFd<HelloSocket>,
    /// Whether the last read stopped before the queue was empty.
    has_more: bool,
    codec: HelloCodec,
}

impl ProbeSocket {
    /// Opens a socket on the interface with the kernel's `index`.
    pub(crate) fn open(index: u32, clock: Clock) -> anyhow::Result<Self> {
        // Nothing is sent to port 0, so the socket gets no hellos.
        Self::with_hellos(index, HelloCodec { port: 0, key: None }, clock)
    }

    fn with_hellos(index: u32, codec: HelloCodec, clock: Clock) -> anyhow::Result<Self> {
        let socket = HelloSocket::open(index, codec.port, clock)?;
        // SAFETY: the socket owns its descriptor, never replaces it, and closes it on drop.
        let registered = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) };
        let socket = registered.map_err(std::io::Error::from).context("cannot wait for frames")?;
        Ok(Self { socket, has_more: false, codec })
    }

    /// Ready when a frame or an error is queued.
    pub(crate) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.has_more {
            return Poll::Ready(());
        }
        // Cleared before the socket is read, so that frames which arrive meanwhile are reported again. Without a driver
        // there is nothing to wait for, and reading returns the error.
        if let Ok(mut guard) = ready!(self.socket.poll_read_ready(context)) {
            guard.clear_ready();
        }
        Poll::Ready(())
    }

    /// Sends a `question` about `vip`, from `mac`.
    pub(crate) fn ask(&self, vip: Vip, mac: MacAddress, question: Question) -> anyhow::Result<()> {
        const OTHER_FAMILY: &str = "the source address is of another family";
        let (frame, permit) = match question {
            Question::ToAll(permit) => (encode_probe(vip.ip(), None, mac), permit),
            Question::ToNobody(permit) => (encode_probe(vip.ip(), Some(NOBODY), mac), permit),
            Question::ForGateway { gateway, source, permit } => {
                let own = match source {
                    IpAddr::V4(ip) => NodeAddresses { v4: Some(ip), v6: None },
                    IpAddr::V6(ip) => NodeAddresses { v4: None, v6: Some(ip) },
                };
                (encode_request(gateway, None, mac, own).context(OTHER_FAMILY)?, permit)
            }
            Question::Ping { source, to } => {
                let frame =
                    encode_ping(source, vip.ip(), PING_TTL, to, mac).context(OTHER_FAMILY)?;
                return Ok(self.socket.get_ref().send(&frame)?);
            }
        };
        Ok(self.socket.get_ref().send_neighbor(&frame, permit)?)
    }

    /// Returns what the frames since the last call say.
    pub(crate) fn receive_inputs(&mut self) -> anyhow::Result<Vec<Input>> {
        let mut inputs = Vec::new();
        self.receive(|frame| {
            if let DecodedFrame::Input(input) = frame {
                inputs.push(input);
            }
        })?;
        Ok(inputs)
    }

    /// Returns the addresses that hosts have named as their own since the last call.
    pub(crate) fn receive_answers(&mut self) -> anyhow::Result<Vec<Vip>> {
        self.receive(drop)
    }

    /// The same, and passes each frame to `on_frame`.
    fn receive(&mut self, mut on_frame: impl FnMut(DecodedFrame)) -> anyhow::Result<Vec<Vip>> {
        let mut answers = Vec::new();
        let is_empty = self.socket.get_mut().receive_queued(|_, frame| {
            let frame = self.codec.decode(frame);
            if let DecodedFrame::Input(Input::NeighborReceived { ip, .. }) = frame {
                answers.extend(Vip::new(ip));
            }
            on_frame(frame);
        })?;
        self.has_more = !is_empty;
        Ok(answers)
    }
}

/// Listens on `interface` for some seconds, to hellos on `port`, and asks for `vips` by ARP and NDP.
/// All users of the `budget` need the same `clock`.
pub async fn observe_segment(
    interface: &Interface,
    (port, key): (u16, Option<Arc<HelloKey>>),
    vips: &BTreeSet<Vip>,
    budget: ArpBudget,
    clock: Clock,
) -> SegmentFacts {
    let options = ProbeOptions { interval: PROBE_INTERVAL, repeat_after: None };
    let mut probes = AddressProbes::new(options, budget.clone());
    let probed = vips.iter().copied().take(MAX_PROBED).collect();
    let mut facts = SegmentFacts { probed, ..SegmentFacts::default() };
    probes.set_wanted(clock.now(), facts.probed.iter().map(|vip| (*vip, interface.index)));
    match observe(interface, HelloCodec { port, key }, &mut probes, &budget, clock, &mut facts)
        .await
    {
        Ok(()) => facts.probed = probes.results().into_keys().collect(),
        Err(error) => facts.error = Some(error.to_string()),
    }
    facts
}

async fn observe(
    interface: &Interface,
    codec: HelloCodec,
    probes: &mut AddressProbes,
    budget: &ArpBudget,
    clock: Clock,
    facts: &mut SegmentFacts,
) -> anyhow::Result<()> {
    let mut socket = ProbeSocket::with_hellos(interface.index, codec, clock)?;
    let mut listen_until = clock.now() + LISTEN_TIME;
    let deadline = clock.now() + MAX_PROBE_TIME;
    loop {
        let answers = socket.receive(|frame| record_frame(facts, frame))?;
        let now = clock.now();
        for vip in answers {
            probes.on_answer(now, interface.index, vip);
        }
        probes.send_due(now, |vip, question| {
            // After the first answer, a second host may still answer.
            listen_until = listen_until.max(now + PROBE_INTERVAL);
            interface.mac.is_some_and(|mac| socket.ask(vip, mac, question).is_ok())
        });
        budget.mark_sent(now, clock.now());
        let wake_at = probes.next_timeout().unwrap_or(listen_until).min(deadline);
        if wake_at <= now {
            return Ok(());
        }
        tokio::select! {
            () = poll_fn(|context| socket.poll_readable(context)) => {}
            () = sleep_until(Some(clock.instant(wake_at))) => {}
        }
    }
}

fn record_frame(facts: &mut SegmentFacts, frame: DecodedFrame) {
    match frame {
        DecodedFrame::Input(Input::HelloReceived { hello, mac, .. }) => {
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
