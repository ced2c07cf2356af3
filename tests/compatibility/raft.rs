//! Messages between raft peers. `VERSION/raft.json` has recorded requests and responses: a peer of today answers the requests here, and
//! a unit test in announcer/src/raft/wire.rs decodes both and encodes them again.

use crate::facts::{files, read_json, recording, write};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::ipv4;
use tests::failover::vip_owner::VipOwner;
use tests::lan::Lan;
use tests::lan::netns_socket::{connect, listen};
use tests::peers::{Peers, address_of};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const PREAMBLE: &[u8] = b"kube-vip raft 1\n";
const PORT: u16 = 10000;
/// A snapshot is made after 64 entries, of which the owner writes one a second.
const UNTIL_A_SNAPSHOT: Duration = Duration::from_secs(120);

/// The first message of each kind, by a name such as `request vote`.
type Messages = Arc<Mutex<BTreeMap<String, Value>>>;

async fn send(stream: &mut TcpStream, message: &Value) -> Result<()> {
    let text = message.to_string();
    stream.write_u32(text.len().try_into()?).await?;
    Ok(stream.write_all(text.as_bytes()).await?)
}

async fn receive(stream: &mut TcpStream) -> Result<Value> {
    let mut text = vec![0; stream.read_u32().await?.try_into()?];
    stream.read_exact(&mut text).await?;
    Ok(serde_json::from_slice(&text)?)
}

/// Connects to `node` as a peer does.
async fn open(lan: &Lan, node: &str) -> Result<TcpStream> {
    let mut stream = connect(lan, "router", SocketAddr::new(address_of(node), PORT)).await?;
    stream.write_all(PREAMBLE).await?;
    Ok(stream)
}

/// The variant of an enum in JSON, with that of its payload or its result where these are enums, too.
fn kind(message: &Value) -> String {
    let Some((name, body)) = message.as_object().and_then(|fields| fields.iter().next()) else {
        return message.as_str().unwrap_or_default().to_owned();
    };
    match (name.as_str(), body.pointer("/entries/0/payload")) {
        (_, Some(payload)) => format!("{name} {}", kind(payload)),
        ("append", None) if body.get("entries").is_none() => format!("{name} {}", kind(body)),
        _ => name.clone(),
    }
}

/// Passes the messages of one connection on to `node`, and keeps them.
async fn relay(mut from: TcpStream, lan: Lan, node: String, messages: Messages) -> Result<()> {
    let mut preamble = [0; PREAMBLE.len()];
    from.read_exact(&mut preamble).await?;
    ensure!(preamble == PREAMBLE);
    let mut to = open(&lan, &node).await?;
    loop {
        let request = receive(&mut from).await?;
        send(&mut to, &request).await?;
        let response = receive(&mut to).await?;
        send(&mut from, &response).await?;
        let mut messages = messages.lock().unwrap();
        messages.entry(format!("request {}", kind(&request["request"]))).or_insert(request);
        messages.entry(format!("response {}", kind(&response))).or_insert(response);
    }
}

/// Three peers talk through relays on the router; n3 comes so late that it needs a snapshot.
async fn record() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let messages = Messages::default();
    let mut files = Vec::new();
    for (node, port) in peers.lan.nodes().iter().cloned().zip(PORT + 1..) {
        let listener = listen(&peers.lan, "router", SocketAddr::new(ipv4(1), port))?;
        let relayed = |text: String, number: u16| {
            let direct = format!("0.{}', port: {PORT}}}", 10 + number);
            let through_router = format!("0.1', port: {}}}", PORT + number);
            if PORT + number == port { text } else { text.replace(&direct, &through_router) }
        };
        files.push((1..=3).fold(peers.peer_file(&node), relayed));
        let (lan, messages) = (peers.lan.clone(), Arc::clone(&messages));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(relay(stream, lan.clone(), node.clone(), Arc::clone(&messages)));
            }
        });
    }
    peers.start("n1", &files[0])?;
    peers.start("n2", &files[1])?;
    let seen = |name: &'static str| {
        wait::answer(name, UNTIL_A_SNAPSHOT, || async {
            messages.lock().unwrap().contains_key(name).then_some(()).context("not seen")
        })
    };
    seen("request append Normal").await?;
    // The owner hands over, so that one of the two has been the owner without being the leader.
    let owner = peers.status("n1", "an owner", |status| recorded_owner(status).is_some()).await?;
    let owner = recorded_owner(&owner).context("no owner")?;
    peers.replace(&owner).await?;
    // Nothing tells when the log has been replaced.
    tokio::time::sleep(UNTIL_A_SNAPSHOT * 3 / 4).await;
    peers.start("n3", &files[2])?;
    seen("request snapshot").await?;
    seen("request write").await?;
    let mut stranger = messages.lock().unwrap()["request vote"].clone();
    stranger["from"] = json!("stranger");
    let mut stream = open(&peers.lan, "n1").await?;
    send(&mut stream, &stranger).await?;
    let refusal = receive(&mut stream).await?;
    messages.lock().unwrap().insert(format!("response {}", kind(&refusal)), refusal);
    write("raft.json", &(serde_json::to_string_pretty(&*messages.lock().unwrap())? + "\n"))
}

fn recorded_owner(status: &types::node_status::Status) -> Option<String> {
    status.raft.as_ref()?.recorded_owner.clone()
}

#[tokio::test]
async fn peer_answers_recorded_requests() -> Result<()> {
    if recording() {
        return record().await;
    }
    for (name, path) in files("raft.json")? {
        let recorded = read_json(&path)?;
        let all = recorded.as_object().context("no messages")?;
        let requests: Vec<_> = all.iter().filter(|(kind, _)| kind.starts_with("request")).collect();
        ensure!(requests.len() >= 5, "{name} has {} kinds of request", requests.len());
        for (what, request) in requests {
            let mut peers = Peers::make(3).await?;
            let node = if request["from"] == "n3" { "n1" } else { "n3" };
            peers.start(node, &peers.peer_file(node))?;
            let mut stream = wait::answer("the raft port", SOON, || open(&peers.lan, node)).await?;
            send(&mut stream, request).await?;
            let response = receive(&mut stream).await.with_context(|| format!("{name}: {what}"))?;
            ensure!(kind(&response) != "refused", "{name}: {what}: {response}");
        }
    }
    Ok(())
}
