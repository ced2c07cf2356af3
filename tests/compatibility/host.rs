//! What announcers tell on the wire, keep in the kernel and say about themselves: hellos, tables, marks, routes, metrics, JSON. The control
//! plane's address needs no API server, so hosts on a segment are enough; needs root.

use crate::facts::{Facts, files, read_json, recording, write};
use announcer_core::election::frame::decode;
use announcer_core::election::frame::headers::HelloFrame;
use announcer_core::model::hello::{HelloKind, ReportedState};
use anyhow::{Context, Result, anyhow, ensure};
use futures::TryStreamExt;
use nix::sched::{CloneFlags, setns};
use rtnetlink::packet_route::address::{AddressAttribute, AddressMessage, AddressProtocol};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::File;
use tests::cluster::{LATER, SOON, wait};
use tests::lan::Lan;
use tests::lan::netns_lan::MadeLan;
use tests::lan::netns_socket::listen;
use tests::local::{ScratchFile, binary, kubeconfig};
use tests::process::{Running, output};
use tests::routers::{Program, Router};
use tests::scratch::ScratchFolder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;

/// The port of metrics and probes.
const PAGES: u16 = 2112;
const HELLO_PORT: u16 = 2119;
/// Where a node says that its control plane serves.
const HEALTH: &str = "127.0.0.1:8080";
/// Where BIRD runs.
const ROUTER: &str = "router";
/// What it is told: it takes every route of AS 65001.
const BIRD: &str = "router id 10.0.0.1;
protocol bgp node {
  local as 65002; neighbor range 198.18.0.0/24 as 65001;
  ipv4 { import all; export none; }; ipv6 { import all; export none; };
}
";
/// Addresses of a control plane that nobody else announces.
const CONTROL_PLANE: [(&str, &str); 4] = [
    ("cp_enable", "true"),
    ("svc_enable", "false"),
    ("address", "198.18.0.200,fd98:18::200"),
    ("vip_interface", "eth0"),
];

/// An announcer on a host of a segment, with a `/run` of its own; both end with this value.
struct Announcer {
    running: Running,
    _run: ScratchFolder,
    _nowhere: ScratchFile,
}

impl Announcer {
    /// Starts one whose API server refuses every connection.
    fn start(lan: &Lan, node: &str, settings: &[(&str, &str)]) -> Result<Self> {
        let nowhere =
            kubeconfig(&json!({"server": "https://127.0.0.1:1"}), &json!({"token": "t"}))?;
        let run = ScratchFolder::new()?;
        let script = "mount --bind \"$0\" /run && mount -t sysfs sysfs /sys && exec \"$@\"";
        let mut command = lan.on(node, "unshare");
        command
            .args(["--mount", "--propagation", "private", "--"])
            .args(["setpriv", "--pdeathsig", "KILL", "--", "sh", "-c", script])
            .arg(run.path())
            .arg(binary("kube-vip")?)
            .arg("manager")
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("KUBECONFIG", nowhere.path())
            .env("vip_nodename", node)
            .envs(CONTROL_PLANE)
            .envs(settings.iter().copied());
        Ok(Self { running: Running::start(command)?, _run: run, _nowhere: nowhere })
    }
}

/// What `program` prints on `node`.
pub(crate) async fn on(lan: &Lan, node: &str, program: &str, words: &str) -> Result<String> {
    let mut command = lan.on(node, program);
    command.args(words.split_whitespace());
    output(command).await
}

/// The same, where it prints JSON.
pub(crate) async fn json_on(lan: &Lan, node: &str, program: &str, words: &str) -> Result<Value> {
    let text = on(lan, node, program, words).await?;
    if text.trim().is_empty() { Ok(Value::Null) } else { Ok(serde_json::from_str(&text)?) }
}

/// What the announcer on `node` says about itself: `kube-vip status`, or `kube-vip bgp`.
pub(crate) async fn told(lan: &Lan, node: &str, words: &str) -> Result<Value> {
    json_on(lan, node, &binary("kube-vip")?.to_string_lossy(), &format!("{words} -o json")).await
}

/// Adds what an announcer keeps in the kernel of `node`: tables of the packet filter, marks on addresses, routes, names of sockets.
pub(crate) async fn add_kernel(facts: &mut Facts, lan: &Lan, node: &str) -> Result<()> {
    let ruleset = json_on(lan, node, "nft", "-j list ruleset").await?;
    for entry in ruleset["nftables"].as_array().into_iter().flatten() {
        for (kind, made) in
            entry.as_object().into_iter().flatten().filter(|(kind, _)| *kind != "metainfo")
        {
            let text = |name: &str| made[name].as_str().unwrap_or_default();
            let name = if kind == "table" { String::new() } else { format!(" {}", text("name")) };
            let table = if kind == "table" { text("name") } else { text("table") };
            if kind != "rule" {
                facts.add(format!("nftables {kind} {} {table}{name}", text("family")));
            }
        }
    }
    marks(lan, node)?.into_iter().for_each(|mark| facts.add(mark));
    for family in ["-4", "-6"] {
        let routes =
            json_on(lan, node, "ip", &format!("-j -d {family} route show table 198")).await;
        for route in routes.unwrap_or_default().as_array().into_iter().flatten() {
            let mut kept = route.clone();
            if let Some(fields) = kept.as_object_mut() {
                fields.retain(|name, _| {
                    ["type", "dst", "protocol", "dev", "scope", "metric"].contains(&name.as_str())
                });
            }
            facts.add(format!("route {kept}"));
        }
    }
    for line in on(lan, node, "cat", "/proc/net/unix").await?.lines() {
        if let Some(name) = line.split(' ').next_back().filter(|name| name.contains("kube-vip")) {
            facts.add(format!("socket {name}"));
        }
    }
    Ok(())
}

/// Every address of `node` that somebody but the kernel has marked: its protocol (`IFA_PROTO`), which older `ip` do not show, and its metric.
fn marks(lan: &Lan, node: &str) -> Result<Vec<String>> {
    let path = lan.path(node);
    let thread = std::thread::spawn(move || {
        setns(File::open(path)?, CloneFlags::CLONE_NEWNET)?;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let (connection, handle, _) = rtnetlink::new_connection()?;
            tokio::spawn(connection);
            let all: Vec<_> = handle.address().get().execute().try_collect().await?;
            anyhow::Ok(all.iter().filter_map(mark).flatten().collect())
        })
    });
    thread.join().map_err(|_| anyhow!("nobody entered the network of {node}"))?
}

fn mark(message: &AddressMessage) -> Option<[String; 2]> {
    let protocol = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Protocol(AddressProtocol::Other(protocol)) => Some(protocol),
        _ => None,
    })?;
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Address(address) => Some(address),
        _ => None,
    })?;
    let (length, scope) = (message.header.prefix_len, u8::from(message.header.scope));
    let metric = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::RoutePriority(metric) => Some(*metric),
        _ => None,
    });
    Some([
        format!("address {address}/{length} has protocol {protocol} and scope {scope}"),
        format!("address {address}/{length} has metric {}", metric.unwrap_or_default()),
    ])
}

/// What the announcer on `node` answers at `path`.
pub(crate) async fn page(lan: &Lan, node: &str, path: &str) -> Result<String> {
    let mut command = lan.on(node, "curl");
    command.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "5"]);
    command.arg(format!("http://127.0.0.1:{PAGES}{path}"));
    output(command).await
}

/// Waits until `node` owns the control plane's address, and has it on its link where it is announced there.
async fn owns(lan: &Lan, node: &str, on_link: bool) -> Result<Value> {
    wait::answer(&format!("the address at {node}"), LATER, || async {
        let status = told(lan, node, "status").await?;
        let claim = &status["groups"][0];
        let mut addresses = claim["addresses"].as_array().into_iter().flatten();
        let placed = addresses.all(|address| address["here"] == on_link);
        ensure!(claim["ours"] == true && placed, "{status}");
        Ok(status)
    })
    .await
}

/// Waits until `node` has heard of the other announcer on its link.
async fn meets(lan: &Lan, node: &str) -> Result<Value> {
    wait::answer(&format!("another process that {node} knows"), LATER, || async {
        let status = told(lan, node, "status").await?;
        ensure!(
            status["members"].as_array().is_some_and(|members| !members.is_empty()),
            "{status}"
        );
        Ok(status)
    })
    .await
}

/// Serves a health check on `node` at `address` that succeeds until the task is aborted.
pub(crate) fn serve_health(lan: &Lan, node: &str, address: &str) -> Result<JoinHandle<()>> {
    let listener = listen(lan, node, address.parse()?)?;
    let task = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut question = [0; 1024];
            let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            if let Ok(1..) = stream.read(&mut question).await {
                // Errors of a client that disconnects early do not matter.
                drop(stream.write_all(answer).await);
            }
        }
    });
    Ok(task)
}

#[tokio::test]
async fn announcer_pair_on_segment_matches_recording() -> Result<()> {
    let lan = MadeLan::make(2).await?;
    let mut facts = Facts::about("segment");
    lan.nodes().iter().for_each(|node| facts.replace(node, "<node>"));
    let mut first = Announcer::start(&lan, "n1", &[])?;
    owns(&lan, "n1", true).await.with_context(|| first.running.last_lines())?;
    let second = Announcer::start(&lan, "n2", &[])?;
    facts.add_fields("status", &meets(&lan, "n1").await?);
    facts.add_fields("status", &meets(&lan, "n2").await?);
    for node in lan.nodes() {
        facts.add_fields("bgp", &told(&lan, node, "bgp").await?);
        facts.add_metrics(&page(&lan, node, "/metrics").await?);
        add_kernel(&mut facts, &lan, node).await?;
    }
    for path in ["/", "/livez", "/healthz", "/status", "/bgp"] {
        page(&lan, "n1", path).await.with_context(|| path.to_owned())?;
        facts.add(format!("page {path}"));
    }
    first.running.kill().await?;
    let taken = owns(&lan, "n2", true).await.with_context(|| second.running.last_lines())?;
    facts.add_fields("status", &taken);
    facts.add_metrics(&page(&lan, "n2", "/metrics").await?);
    facts.settle()
}

#[tokio::test]
async fn bgp_announcer_matches_recording() -> Result<()> {
    let lan = MadeLan::make(1).await?;
    let _router =
        Router::configured(Program::Bird, |program| lan.on(ROUTER, program), BIRD).await?;
    serve_health(&lan, "n1", HEALTH)?;
    let health = format!("http://{HEALTH}/");
    let settings = [
        ("vip_arp", "false"),
        ("vip_leaderelection", "false"),
        ("bgp_enable", "true"),
        ("bgp_as", "65001"),
        ("bgp_routerid", "10.0.0.2"),
        ("bgp_peers", "198.18.0.1:65002"),
        ("vip_routingtable", "true"),
        // The address of an unhealthy control plane is not advertised.
        ("control_plane_health_check_address", health.as_str()),
    ];
    let announcer = Announcer::start(&lan, "n1", &settings)?;
    let mut facts = Facts::about("router");
    facts.replace("n1", "<node>");
    let told = wait::answer("two routes that were told", LATER, || async {
        let told = told(&lan, "n1", "bgp").await?;
        ensure!(
            told["peers"][0]["routes"].as_array().is_some_and(|routes| routes.len() == 2),
            "{told}"
        );
        Ok(told)
    })
    .await
    .with_context(|| announcer.running.last_lines())?;
    facts.add_fields("bgp", &told);
    facts.add_fields("status", &owns(&lan, "n1", false).await?);
    facts.add_metrics(&page(&lan, "n1", "/metrics").await?);
    add_kernel(&mut facts, &lan, "n1").await?;
    facts.settle()
}

/// What a frame says, but for what is drawn by chance or counted.
fn meaning(frame: &[u8]) -> Result<String> {
    let (envelope, payload) = HelloFrame::decode(frame, HELLO_PORT)?;
    let hello = decode(payload, None)?;
    let wish = match hello.kind {
        HelloKind::Regular => "",
        HelloKind::Solicit => ", calls the roll",
        HelloKind::Goodbye => ", says farewell",
    };
    let mut text = format!(
        "{}/{} at {} and {:?}{wish}, next within {:?}, owner {}, owns {}, has heard {}, would take {:x?} {:x?}",
        hello.sender.node.0,
        hello.sender.instance,
        envelope.source_ip,
        hello.macs.iter().map(ToString::to_string).collect::<Vec<_>>(),
        hello.interval,
        envelope.is_owner,
        hello.owned_count,
        hello.recent_senders.len(),
        hello.candidate_groups.services.map(|groups| groups.0),
        hello.candidate_groups.control_plane.map(|groups| groups.0),
    );
    for statement in &hello.statements {
        let says = match statement.state {
            ReportedState::Acquiring => "takes",
            ReportedState::Owned => "owns",
            ReportedState::HandingOver(_) => "gives",
            ReportedState::Released => "released",
            ReportedState::NotOwned => "knows",
        };
        text.push_str(&format!("; {says} {:x} in {}", statement.group.0, statement.epoch.0));
    }
    Ok(text)
}

pub(crate) fn octets(hex: &str) -> Result<Vec<u8>> {
    let digits: Vec<_> = hex.chars().collect();
    let pairs = digits.chunks(2).map(|pair| pair.iter().collect::<String>());
    pairs.map(|pair| Ok(u8::from_str_radix(&pair, 16)?)).collect()
}

/// The frames that `tcpdump -xx` has printed, in hex.
pub(crate) fn frames(lines: &[String]) -> Vec<String> {
    let mut frames = Vec::new();
    for line in lines {
        let shown = line.trim_start().strip_prefix("0x").and_then(|rest| rest.split_once(':'));
        let Some((offset, words)) = shown else { continue };
        if offset == "0000" {
            frames.push(String::new());
        }
        if let Some(frame) = frames.last_mut() {
            frame.push_str(&words.replace(' ', ""));
        }
    }
    frames
}

/// Two announcers meet, and the one that owns the address leaves: hellos of all kinds.
async fn record() -> Result<()> {
    let lan = MadeLan::make(2).await?;
    let mut listen = lan.on("n2", "tcpdump");
    listen.args(["-i", "eth0", "-n", "-l", "-xx", "udp", "port", &HELLO_PORT.to_string()]);
    let mut listening = Running::start(listen)?;
    let begins = |line: &str| line.contains("listening on").then_some(());
    listening.line(0, begins, "its start", SOON).await?;
    let mut first = Announcer::start(&lan, "n1", &[])?;
    owns(&lan, "n1", true).await.with_context(|| first.running.last_lines())?;
    let _second = Announcer::start(&lan, "n2", &[])?;
    meets(&lan, "n1").await?;
    first.running.signal("TERM").await?;
    first.running.ended(SOON).await?;
    owns(&lan, "n2", true).await?;
    let mut heard = BTreeMap::new();
    for frame in frames(&listening.lines()) {
        // The last one may be half printed.
        if let Ok(meaning) = meaning(&octets(&frame)?) {
            heard.entry(meaning).or_insert(frame);
        }
    }
    let heard: Vec<_> = heard
        .into_iter()
        .map(|(meaning, frame)| json!({"frame": frame, "meaning": meaning}))
        .collect();
    write("hellos.json", &(serde_json::to_string_pretty(&heard)? + "\n"))
}

#[tokio::test]
async fn recorded_hellos_are_understood() -> Result<()> {
    if recording() {
        return record().await;
    }
    for (version, path) in files("hellos.json")? {
        let hellos = read_json(&path)?;
        let hellos = hellos.as_array().context("no hellos")?;
        ensure!(hellos.len() > 3, "{} hellos of {version}", hellos.len());
        for hello in hellos {
            let text = |name: &str| hello[name].as_str().context(name.to_owned());
            let frame = octets(text("frame")?)?;
            assert_eq!(meaning(&frame)?, text("meaning")?, "a hello of {version}");
        }
    }
    Ok(())
}
