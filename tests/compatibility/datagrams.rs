//! Signed hellos with their optional fields, and the messages of direct server return and egress. `VERSION/signed-hellos/` and
//! `VERSION/dsr-messages.json` have UDP payloads of that version. Today's code has to read the same from them, and to encode them as they were.

use crate::facts::{Facts, files, read_json, recording, write};
use crate::host::{frames, octets};
use announcer_core::dsr::message::{Body, Message};
use announcer_core::election::frame::{self, HelloKey};
use announcer_core::model::hello::Hello;
use announcer_core::wire::dsr;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tests::cluster::SOON;
use tests::lan::Lan;
use tests::process::Running;

/// The contents of the key file of all recordings.
pub(crate) const KEY: &str = "the key of the recordings";

/// Captures the datagrams of one node until it is dropped.
pub(crate) struct Datagrams(Running);

impl Datagrams {
    pub(crate) async fn capture(lan: &Lan, node: &str) -> Result<Self> {
        let mut tcpdump = lan.on(node, "tcpdump");
        tcpdump.args(["-i", "eth0", "-n", "-l", "-xx", "ip and udp dst portrange 2119-2120"]);
        let mut running = Running::start(tcpdump)?;
        running
            .line(0, |line| line.contains("listening on").then_some(()), "its start", SOON)
            .await?;
        Ok(Self(running))
    }

    /// Returns the payloads that begin with `magic`.
    fn payloads(&self, magic: &[u8]) -> Result<Vec<Vec<u8>>> {
        /// Ethernet, IPv4 and UDP.
        const HEADERS_LENGTH: usize = 42;
        let mut frames = frames(&self.0.lines());
        // It may be half printed.
        frames.pop();
        let mut payloads = Vec::new();
        for frame in frames {
            payloads.push(octets(&frame)?.split_off(HEADERS_LENGTH));
        }
        payloads.retain(|payload| payload.starts_with(magic));
        Ok(payloads)
    }

    pub(crate) fn hellos(&self) -> Result<Vec<Hello>> {
        self.payloads(&frame::MAGIC)?.iter().map(|payload| decode_hello(payload)).collect()
    }

    pub(crate) fn dsr_messages(&self) -> Result<Vec<Message>> {
        self.payloads(&dsr::MAGIC)?.iter().map(|payload| decode_message(payload)).collect()
    }

    /// Writes the last hello of each node into `signed-hellos/NAME.json`.
    pub(crate) fn record_hellos(&self, name: &str) -> Result<()> {
        let mut by_node = BTreeMap::new();
        for payload in self.payloads(&frame::MAGIC)? {
            let hello = decode_hello(&payload)?;
            let entry = json!({"payload": hex(&payload), "meaning": hello_meaning(&hello)?});
            by_node.insert(hello.sender.node.0, entry);
        }
        write(&format!("signed-hellos/{name}.json"), &format!("{:#}\n", json!(by_node)))
    }

    /// Writes the last hello with each value of the byte of flags into `signed-hellos/NAME.json`.
    pub(crate) fn record_hellos_by_flags(&self, name: &str) -> Result<()> {
        /// After the magic and the version.
        const FLAGS: usize = 9;
        let mut by_flags = BTreeMap::new();
        for payload in self.payloads(&frame::MAGIC)? {
            let meaning = hello_meaning(&decode_hello(&payload)?)?;
            let entry = json!({"payload": hex(&payload), "meaning": meaning});
            by_flags.insert(format!("flags {:08b}", payload[FLAGS]), entry);
        }
        write(&format!("signed-hellos/{name}.json"), &format!("{:#}\n", json!(by_flags)))
    }

    /// Writes the last message of each kind into `dsr-messages.json`.
    pub(crate) fn record_dsr_messages(&self) -> Result<()> {
        let mut by_kind = BTreeMap::new();
        for payload in self.payloads(&dsr::MAGIC)? {
            let message = decode_message(&payload)?;
            let entry = json!({"payload": hex(&payload), "meaning": message_meaning(&message)});
            by_kind.insert(kind(&message), entry);
        }
        write("dsr-messages.json", &format!("{:#}\n", json!(by_kind)))
    }
}

fn key() -> HelloKey {
    HelloKey::new(KEY.as_bytes()).expect("it is long enough")
}

fn decode_hello(payload: &[u8]) -> Result<Hello> {
    Ok(frame::decode(payload, Some(&key()))?)
}

fn decode_message(payload: &[u8]) -> Result<Message> {
    Ok(Message::decode(payload, Some(&key().derive("dsr")))?)
}

fn hex(octets: &[u8]) -> String {
    octets.iter().map(|octet| format!("{octet:02x}")).collect()
}

/// Returns each field of `hello` as a line.
fn hello_meaning(hello: &Hello) -> Result<Vec<String>> {
    // By way of text, because `to_value` refuses numbers of 128 bits.
    let fields: Value = serde_json::from_str(&serde_json::to_string(hello)?)?;
    let mut facts = Facts::about("hello");
    facts.add_values("hello", &fields);
    Ok(facts.lines().map(str::to_owned).collect())
}

pub(crate) fn kind(message: &Message) -> String {
    match &message.body {
        Body::Hello(hello) => {
            format!("hello {:?} with kube-proxy {:?}", hello.state, hello.kube_proxy)
        }
        Body::Probe(_) => "probe".to_owned(),
        Body::ProbeReply(_) => "reply".to_owned(),
        Body::AnswerProbe(..) => "probe of egress".to_owned(),
    }
}

fn message_meaning(message: &Message) -> String {
    let body = match &message.body {
        Body::Hello(hello) => format!(
            "boot {:x}, sequence {}, next within {:?}, health {}, at {:?} and {:?}, offers {:x?}",
            hello.boot.0,
            hello.sequence,
            hello.interval,
            hello.health.0,
            hello.addresses.v4,
            hello.addresses.v6,
            Vec::from_iter(hello.offers.iter().map(|id| id.0)),
        ),
        Body::Probe(token) | Body::ProbeReply(token) => format!("token {token:x}"),
        Body::AnswerProbe(token, id, block) => {
            format!("token {token:x}, address {:x}, ports {:?}", id.0, block.ports())
        }
    };
    format!(
        "{} of node {:x} in cluster {:x}: {body}",
        kind(message),
        message.node.0,
        message.cluster
    )
}

/// Returns each payload in the recordings called `name`, with its meaning.
fn recorded(name: &str) -> Result<Vec<(Vec<u8>, Value)>> {
    let mut all = Vec::new();
    for (name, path) in files(name)? {
        let entries: BTreeMap<String, Value> = serde_json::from_value(read_json(&path)?)?;
        ensure!(entries.len() > 1, "{name} has {} payloads", entries.len());
        for entry in entries.values() {
            let payload = octets(entry["payload"].as_str().context("no payload")?)?;
            all.push((payload, entry["meaning"].clone()));
        }
    }
    Ok(all)
}

/// Returns the hellos in the recordings called `name`, as today's code reads them.
pub(crate) fn recorded_hellos(name: &str) -> Result<Vec<Hello>> {
    recorded(name)?.iter().map(|(payload, _)| decode_hello(payload)).collect()
}

/// Decoding with the key has checked the signature.
fn without_signature(payload: &[u8]) -> &[u8] {
    payload.split_last_chunk::<32>().map_or(payload, |(signed, _)| signed)
}

/// A hello of 0.8.0 ends with five bytes of the reserved type 3. Every other bit has to be sent as it was.
fn without_reserved_field(payload: &[u8]) -> &[u8] {
    match payload.split_last_chunk() {
        Some((before, [3, 5, _, _, _, _, _])) => before,
        _ => payload,
    }
}

#[test]
fn recorded_signed_hellos_round_trip() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for (payload, meaning) in recorded("signed-hellos")? {
        let hello = decode_hello(&payload)?;
        let fields = hello_meaning(&hello)?;
        for field in serde_json::from_value::<Vec<String>>(meaning)? {
            ensure!(fields.contains(&field), "{field} is not in {fields:#?}");
        }
        let encoded = frame::encode(&hello, Some(&key()))?;
        assert_eq!(
            hex(without_signature(&encoded)),
            hex(without_reserved_field(without_signature(&payload)))
        );
    }
    Ok(())
}

#[test]
fn recorded_dsr_messages_round_trip() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for (payload, meaning) in recorded("dsr-messages.json")? {
        let message = decode_message(&payload)?;
        assert_eq!(message_meaning(&message), meaning);
        assert_eq!(hex(&message.encode(Some(&key().derive("dsr")))), hex(&payload));
    }
    Ok(())
}
