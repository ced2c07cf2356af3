//! Direct server return on the cluster, with policy Local: lost nodes, rolling updates, evenness, round trips, and downloads beside
//! MetalLB's speaker.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, wait};
use tests::dsr::{
    Connection, DOWNLOAD, NAMED_ECHO, await_shares, count, include_control_plane, local_service,
    open,
};
use tests::e2e_hosts::{CLIENT, NODES, ipv4};
use tests::lan::Lan;
use tests::lan::netns_socket;
use tests::process::{Running, kubectl, output, put_back};
use tests::segment::echo_clients::round_trip;
use tests::speaker;
use tests::stats::percentile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};

const ROUNDS: usize = 20;
const CONNECTIONS: usize = 1_000;
/// For our Services, and the address of MetalLB's.
const POOL: &str = "198.18.0.144/31";
const THEIR_ADDRESS: IpAddr = ipv4(146);
/// Interval of new connections.
const PERIOD: Duration = Duration::from_millis(10);
/// Less than the second after which a lost SYN is sent again.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);

struct Scene {
    service: TestService,
    address: IpAddr,
    workspace: Workspace,
}

pub(crate) async fn measure(cluster: &Cluster, report: &mut Report) -> Result<()> {
    include_control_plane(true).await?;
    let result = measure_on_all_nodes(cluster, report).await;
    result.and(include_control_plane(false).await)
}

async fn measure_on_all_nodes(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let workspace = Workspace::empty(cluster, "dsr").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), POOL).await?;
    try_join_all(
        NODES.into_iter().zip(1..).map(|(node, pods)| workspace.place_pods(node, pods, 0)),
    )
    .await?;
    let plain = workspace
        .create(NewService::called("plain").with(&local_service()))
        .await?
        .address()
        .await?;
    let alone = median_round_trip(&mut first_connection(&cluster.bed, plain).await?).await?;
    let wanted =
        NewService::called("web").annotated("kube-vip.io/dsr", "true").with(&local_service());
    let service = workspace.create(wanted).await?;
    let scene = Scene { address: service.address().await?, service, workspace };
    scene.await_all().await?;
    report.add(scene.round_trips(plain, alone).await?);
    report.add(scene.evenness().await?);
    report.add(scene.downloads().await?);
    report.add(scene.rolling_updates().await?);
    // Last: after many pulled cables, kube-proxy waits half a minute before it watches endpoints again.
    report.add(scene.lost_nodes().await?);
    Ok(())
}

impl Scene {
    fn bed(&self) -> &Lan {
        &self.workspace.cluster.bed
    }

    fn echo(&self) -> SocketAddr {
        (self.address, NAMED_ECHO).into()
    }

    async fn await_all(&self) -> Result<()> {
        let service = format!("{}/web", self.workspace.name);
        try_join_all(NODES.map(|node| await_shares(self.bed(), node, &service, &NODES)))
            .await
            .map(drop)
    }

    async fn owner(&self) -> Result<&'static str> {
        wait::answer("an owner", LATER, || async {
            let lists = try_join_all(NODES.map(|node| self.bed().addresses(node))).await?;
            let owner = NODES.into_iter().zip(lists).find(|(_, list)| list.contains(&self.address));
            Ok(owner.context("no node has the address")?.0)
        })
        .await
    }

    /// The cable of n1 is that of the API server.
    async fn owner_on_a_worker(&self) -> Result<&'static str> {
        if self.owner().await? == "n1" {
            output(kubectl(&["cordon", "n1"])).await?;
            let moved = |service: &k8s_openapi::api::core::v1::Service| {
                service
                    .annotations()
                    .get("kube-vip.io/vipHost")
                    .is_some_and(|node| node != "n1")
                    .then_some(())
            };
            self.service.becomes("another owner", LATER, moved).await?;
            output(kubectl(&["uncordon", "n1"])).await?;
        }
        self.await_all().await?;
        self.owner().await
    }

    async fn round_trips(&self, plain: IpAddr, alone: Duration) -> Result<Table> {
        let owner = self.owner().await?;
        let all = open(self.bed(), CLIENT, self.echo(), 100).await?;
        let (mut direct, mut steered): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|one| one.node == owner);
        let direct = median_round_trip(direct.first_mut().context("none to the owner")?).await?;
        let steered =
            median_round_trip(steered.first_mut().context("none to another node")?).await?;
        let beside = median_round_trip(&mut first_connection(self.bed(), plain).await?).await?;
        let micros = |time| Unit::Microseconds.of(time);
        let mut table =
            Table::new("Direct server return: median round trip", &["added", "with", "without"]);
        let row = |with, without| [micros(with) - micros(without), micros(with), micros(without)];
        table.bounded_line(
            "a pod on another node than the owner",
            Unit::Microseconds,
            &row(steered, direct),
            30.0,
        );
        table.line(
            "a Service without the annotation, beside one with it",
            Unit::Microseconds,
            &row(beside, alone),
        );
        Ok(table)
    }

    async fn evenness(&self) -> Result<Table> {
        let mut pods = Vec::new();
        for _ in 0..3_000 {
            pods.push(page(self.bed().clone(), self.address).await?);
        }
        let counts = count(&pods);
        let deviation =
            counts.values().map(|count| count.abs_diff(500)).max().filter(|_| counts.len() == 6);
        let [least, most] = [counts.values().min(), counts.values().max()]
            .map(|count| number(*count.unwrap_or(&0)));
        let mut table = Table::new(
            "Direct server return: 3,000 connections to six pods placed 1:2:3",
            &["value"],
        );
        table.bounded_line(
            "largest deviation of a pod from its share",
            Unit::Percent,
            &[number(deviation.unwrap_or(500)) / 5.0],
            15.0,
        );
        table.line("fewest connections of a pod", Unit::Count, &[least]);
        table.line("most", Unit::Count, &[most]);
        Ok(table)
    }

    async fn downloads(&self) -> Result<Table> {
        let theirs = NewService::called("theirs")
            .annotated("kube-vip.io/ignore", "true")
            .annotated("kube-vip.io/loadbalancerIPs", &THEIR_ADDRESS.to_string())
            .with(&local_service());
        let theirs = self.workspace.create(theirs).await?;
        theirs
            .change_status(&json!({"loadBalancer": {"ingress": [{"ip": THEIR_ADDRESS}]}}))
            .await?;
        let program = speaker::prepare(kubectl, &format!("{THEIR_ADDRESS}/32")).await?;
        let kubeconfig = PathBuf::from(std::env::var_os("KUBECONFIG").context("no KUBECONFIG")?);
        let start =
            |node| Running::start(speaker::command(self.bed(), node, &program, &kubeconfig));
        let speakers = NODES.into_iter().map(start).collect::<Result<Vec<_>>>()?;
        first_connection(self.bed(), THEIR_ADDRESS)
            .await
            .with_context(|| speakers.iter().map(Running::last_lines).collect::<String>())?;
        let shaping = Shaping::start(self.bed()).await?;
        let mut table = Table::new(
            "Direct server return: download over links of 100 Mbit/s",
            &["ratio", "Mbit/s", "MetalLB's"],
        );
        // BBR keeps to the round trip that it saw first, and acknowledgements wait in the queue of the owner's link.
        for algorithm in ["cubic", "bbr"] {
            self.set_congestion_control(algorithm).await?;
            let ours = download(self.bed(), self.address).await?;
            let metallb = download(self.bed(), THEIR_ADDRESS).await?;
            let what = format!("pods use {algorithm}: ours by MetalLB's");
            table.line_of_at_least(what, Unit::Count, &[ours / metallb, ours, metallb], 2.7);
        }
        drop((shaping, speakers));
        theirs.delete().await?;
        speaker::remove(kubectl).await?;
        Ok(table)
    }

    async fn set_congestion_control(&self, algorithm: &str) -> Result<()> {
        let change = format!(
            "ip route change $(ip route show default | cut -d' ' -f1-5) congctl {algorithm}"
        );
        for pod in self.workspace.pod_networks("web").await? {
            let mut command = Command::new("nsenter");
            command.arg(format!("--net={}", pod.namespace)).args(["sh", "-c", &change]);
            output(command).await?;
        }
        Ok(())
    }

    async fn lost_nodes(&self) -> Result<Table> {
        let title = format!(
            "Direct server return: {CONNECTIONS} connections, a cable pulled {ROUNDS} times"
        );
        let (mut table, mut connections) = (Table::new(title, &["worst", "median"]), Vec::new());
        for (who, is_owner) in [("the owner", true), ("another node", false)] {
            let (mut outages, mut broken) = (Vec::new(), Vec::new());
            for _ in 0..ROUNDS {
                let owner = self.owner_on_a_worker().await?;
                let lost = if is_owner == (owner == "n2") { "n2" } else { "n3" };
                connections.extend(
                    open(self.bed(), CLIENT, self.echo(), CONNECTIONS - connections.len()).await?,
                );
                // Before the time starts, because it waits until the nodes have settled.
                let settled = self.bed().begin_fault().await?;
                let cut_at = Instant::now();
                let cable = self.bed().cut(lost).await?;
                drop(settled);
                let failed =
                    new_connections(self.bed(), self.address, sleep(Duration::from_millis(700)))
                        .await;
                let (mut own, others) = connections.into_iter().partition(|one| one.node == lost);
                let before = Vec::len(&others);
                connections = surviving(others).await.0;
                cable.mend();
                outages.push(
                    failed
                        .iter()
                        .map(|(at, _)| *at)
                        .max()
                        .map_or(Duration::ZERO, |last| last + PERIOD - cut_at),
                );
                broken.push(number(before - connections.len()));
                connections.append(&mut own);
                self.await_all().await?;
                connections = surviving(connections).await.0;
                println!(
                    "  {who}: {:?} without all new connections, {:?} broken",
                    outages.last(),
                    broken.last()
                );
            }
            let times =
                [100, 50].map(|percent| Unit::Milliseconds.of(percentile(&outages, percent)));
            table.bounded_line(
                format!("{who}: all new connections work after"),
                Unit::Milliseconds,
                &times,
                300.0,
            );
            broken.sort_by(f64::total_cmp);
            let counts =
                [broken.last(), broken.get(ROUNDS / 2)].map(|count| *count.unwrap_or(&0.0));
            table.bounded_line(
                format!("{who}: broken, of those to pods of other nodes"),
                Unit::Count,
                &counts,
                1.0,
            );
        }
        Ok(table)
    }

    async fn rolling_updates(&self) -> Result<Table> {
        let (mut connections, mut failed, mut broken) = (Vec::new(), 0, 0);
        let pods: Api<Pod> =
            Api::namespaced(self.workspace.cluster.client.clone(), &self.workspace.name);
        for (round, node) in (1..=ROUNDS).zip(NODES.into_iter().cycle()) {
            connections
                .extend(open(self.bed(), CLIENT, self.echo(), 200 - connections.len()).await?);
            let mut changed = Ok(());
            let change = async { changed = self.roll_scale_and_cordon(node, round).await };
            let start = Instant::now();
            for (at, error) in new_connections(self.bed(), self.address, change).await {
                println!("  {node}, after {:.2?}: {error:#}", at - start);
                failed += 1;
            }
            changed?;
            let (kept, ended) = surviving(connections).await;
            let running = pods.list(&ListParams::default()).await?.into_iter();
            let running = running.filter(|pod| pod.metadata.deletion_timestamp.is_none());
            let running: BTreeSet<_> = running.map(|pod| pod.name_any()).collect();
            broken += ended.iter().filter(|one| running.contains(&one.detail)).count();
            connections = kept;
            println!("  round {round}: {failed} failed and {broken} broken so far");
        }
        let mut table = Table::new(
            format!("Direct server return: {ROUNDS} rolling updates, scale-ups and cordons"),
            &["connections"],
        );
        table.bounded_line(
            "broken, but by the end of their pod",
            Unit::Count,
            &[number(broken)],
            1.0,
        );
        table.bounded_line(
            "new ones that failed, of 100 a second",
            Unit::Count,
            &[number(failed)],
            1.0,
        );
        Ok(table)
    }

    async fn roll_scale_and_cordon(&self, node: &str, version: usize) -> Result<()> {
        let service = format!("{}/web", self.workspace.name);
        let others: Vec<_> = NODES.into_iter().filter(|other| *other != node).collect();
        self.workspace.place_pods(node, 1, version).await?;
        self.workspace.place_pods(node, 0, version).await?;
        await_shares(self.bed(), node, &service, &others).await?;
        self.workspace.place_pods(node, 2, version).await?;
        self.await_all().await?;
        output(kubectl(&["cordon", node])).await?;
        await_shares(self.bed(), node, &service, &others).await?;
        output(kubectl(&["uncordon", node])).await?;
        self.await_all().await
    }
}

fn number(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}

async fn first_connection(bed: &Lan, address: IpAddr) -> Result<Connection> {
    let open = || async {
        timeout(CONNECT_TIMEOUT, Connection::open(bed, CLIENT, (address, NAMED_ECHO).into()))
            .await?
    };
    wait::answer(&format!("an answer of {address}"), LATER, open).await
}

async fn median_round_trip(connection: &mut Connection) -> Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..20_000 {
        times.push(round_trip(&mut connection.stream).await?);
    }
    Ok(percentile(&times, 50))
}

/// Returns the connections that answer, and the others.
async fn surviving(mut connections: Vec<Connection>) -> (Vec<Connection>, Vec<Connection>) {
    let mut results = join_all(connections.iter_mut().map(Connection::check)).await.into_iter();
    connections.into_iter().partition(|_| results.next().is_some_and(|result| result.is_ok()))
}

/// Returns the name of the pod that answers a new connection.
async fn page(bed: Lan, address: IpAddr) -> Result<String> {
    let (mut stream, mut page) =
        (netns_socket::connect(&bed, CLIENT, (address, 80).into()).await?, String::new());
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    stream.read_to_string(&mut page).await?;
    Ok(page.split_once(GREETING).context("no page")?.1.trim().to_owned())
}

/// Opens connections until `end`. Returns when those began that failed, and why.
async fn new_connections(
    bed: &Lan,
    address: IpAddr,
    end: impl Future<Output = ()>,
) -> Vec<(Instant, anyhow::Error)> {
    let (mut attempts, mut ticks) = (JoinSet::new(), interval(PERIOD));
    let attempt_all = async {
        loop {
            ticks.tick().await;
            let (start, attempt) =
                (Instant::now(), timeout(CONNECT_TIMEOUT, page(bed.clone(), address)));
            attempts.spawn(async move {
                let error = attempt.await.unwrap_or_else(|late| Err(late.into())).err()?;
                Some((start, error))
            });
        }
    };
    tokio::select! {
        () = end => {}
        () = attempt_all => {}
    }
    attempts.join_all().await.into_iter().flatten().collect()
}

/// Returns the Mbit/s that 30 connections get together.
async fn download(bed: &Lan, address: IpAddr) -> Result<f64> {
    const WARM_UP: Duration = Duration::from_secs(2);
    const TIME: Duration = Duration::from_secs(8);
    let mut streams = Vec::new();
    for _ in 0..30 {
        streams.push(netns_socket::connect(bed, CLIENT, (address, DOWNLOAD).into()).await?);
    }
    let start = Instant::now();
    let read = |mut stream: tokio::net::TcpStream| async move {
        let (mut buffer, mut bytes) = (vec![0; 1 << 16], 0);
        let end = (start + WARM_UP + TIME).into();
        while let Ok(read) = tokio::time::timeout_at(end, stream.read(&mut buffer)).await {
            bytes += if start.elapsed() >= WARM_UP { read? } else { read.map(|_| 0)? };
        }
        anyhow::Ok(number(bytes))
    };
    let bytes: f64 = try_join_all(streams.into_iter().map(read)).await?.into_iter().sum();
    Ok(bytes * 8.0 / TIME.as_secs_f64() / 1e6)
}

/// All nodes send 100 Mbit/s at most, until this is dropped.
struct Shaping<'a>(&'a Lan);

impl<'a> Shaping<'a> {
    async fn start(bed: &'a Lan) -> Result<Self> {
        let shaping = Self(bed);
        for node in NODES {
            let mut command = bed.on(node, "tc");
            command.args(
                "qdisc add dev eth0 root tbf rate 100mbit burst 128k latency 10ms".split(' '),
            );
            output(command).await?;
        }
        Ok(shaping)
    }
}

impl Drop for Shaping<'_> {
    fn drop(&mut self) {
        for node in NODES {
            put_back(
                "tc",
                &["-netns", &self.0.namespace(node), "qdisc", "delete", "dev", "eth0", "root"],
            );
        }
    }
}
