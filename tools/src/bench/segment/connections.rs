//! Established connections during planned moves: how many break, how long they stall, and what the added hop costs.

use super::{WORKERS, keepalived, keepalived_addresses, worst_and_median};
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::cluster::service::{ECHO, NewService};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SOON, wait};
use tests::e2e_hosts::CLIENT;
use tests::failover::e2e::{AnnouncerSetting, ClusterScenario};
use tests::failover::planned::{Cordoned, cordon, replace, roll};
use tests::process::{kubectl, output};
use tests::segment::carrying;
use tests::segment::echo_clients::{EchoClients, connect, round_trip, transfer};
use tests::segment::reachability::Reach;
use tests::stats::{percentile, written};

const CONNECTIONS: usize = 1_000;
const MOVES: usize = 20;
/// keepalived is moved less often: all connections have to be opened anew each time.
const KEEPALIVED_MOVES: usize = 3;
/// Services that are spread over the workers.
const SPREAD_SERVICES: usize = 8;
const SPREAD_POOL: &str = "198.18.0.160/29";
/// Spreading begins a minute after a node has joined.
const SPREADS_WITHIN: Duration = Duration::from_secs(300);
/// Longest pause without a move that a move is compared with.
const MAX_REST: Duration = Duration::from_secs(5);
const ROUND_TRIPS: usize = 5_000;

/// What clients saw of one kind of move.
#[derive(Default)]
struct Outcome {
    broken: usize,
    resent: usize,
    new_failed: usize,
    new_failed_at_rest: usize,
    /// Longest wait of any connection, for each move.
    waits: Vec<Duration>,
    /// The same in a pause after each move.
    waits_at_rest: Vec<Duration>,
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
pub(super) async fn measure(scene: &ClusterScenario, report: &mut Report) -> Result<()> {
    let cluster = &scene.workspace.cluster;
    let moves = crate::runs(MOVES)?;
    prefer_pods(&scene.workspace).await?;
    report.add(added_hop(scene).await?);
    let mut watch = scene.watch().await?;
    let cordon = async || {
        ensure!(cordon(&mut watch).await?.moves > 0, "nothing has moved");
        Ok(())
    };
    let mut kinds = vec![("cordons", under_load(cluster, &scene.addresses, moves, cordon).await?)];
    let roll = async || roll(cluster, &mut watch).await.map(drop);
    kinds.push(("rollouts", under_load(cluster, &scene.addresses, moves, roll).await?));
    drop(watch);
    kinds.push(("spreadings, each after a cordon", spreadings(cluster, moves).await?));
    kinds.extend(keepalived_moves(scene).await?);

    let title = format!("{CONNECTIONS} busy connections, 100 new ones a second");
    let mut counts = Table::new(title, &["broken", "resent", "new failed", "at rest"]);
    let columns = ["worst", "median", "rest worst", "rest med."];
    let mut waits = Table::new("Longest wait of any of them during a move", &columns);
    for (what, result) in kinds {
        let what = format!("{} {what}", result.waits.len());
        counts.line(
            &what,
            Unit::Count,
            &[result.broken, result.resent, result.new_failed, result.new_failed_at_rest]
                .map(|count| count as f64),
        );
        waits.line(
            what,
            Unit::Milliseconds,
            &[worst_and_median(&result.waits), worst_and_median(&result.waits_at_rest)].concat(),
        );
    }
    report.add(counts);
    report.add(waits);
    Ok(())
}

/// Requests processor time for the pods. Without a request they get next to none while kubectl or a kubelet is at work.
async fn prefer_pods(workspace: &Workspace) -> Result<()> {
    let (namespace, deployment) = (workspace.name.as_str(), "deployment/web");
    // A further pod could only go to the node that has none. That may be the control plane, which has room for one such request.
    let strategy = json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}});
    let patch = json!({"spec": {"strategy": strategy}}).to_string();
    output(kubectl(&["-n", namespace, "patch", deployment, "--patch", &patch])).await?;
    output(kubectl(&["-n", namespace, "set", "resources", deployment, "--requests=cpu=900m"]))
        .await?;
    output(kubectl(&["-n", namespace, "rollout", "status", deployment, "--timeout=60s"])).await?;
    wait::answer("the end of the former pods", LATER, || async {
        let pods = output(kubectl(&["-n", namespace, "get", "pods", "--output=name"])).await?;
        ensure!(pods.lines().count() == 2, "{pods}");
        Ok(())
    })
    .await
}

/// TCP segments that the client has sent again: unlike a long wait, they show that packets were lost or held up.
async fn retransmissions(cluster: &Cluster) -> Result<usize> {
    let mut command = cluster.bed.on(CLIENT, "nstat");
    command.args(["--ignore", "--noupdate", "--zeros", "TcpRetransSegs"]);
    Ok(output(command).await?.split_whitespace().nth(2).context("no counter")?.parse()?)
}

/// Makes a move `times` times, each followed by a pause, while clients are connected to `addresses`.
async fn under_load(
    cluster: &Cluster,
    addresses: &[IpAddr],
    times: usize,
    mut one_move: impl AsyncFnMut() -> Result<()>,
) -> Result<Outcome> {
    for address in addresses {
        wait::answer("the rules of kube-proxy", SOON, || connect(&cluster.bed, CLIENT, *address))
            .await?;
    }
    let open = async || {
        let mut clients = EchoClients::default();
        clients.open(&cluster.bed, CLIENT, addresses, CONNECTIONS / addresses.len()).await?;
        clients.report().await.map(|_| clients)
    };
    let mut clients = open().await?;
    let new =
        Reach::connections(&cluster.bed, *addresses.first().context("no address")?, 80, ECHO)?;
    let mut outcome = Outcome::default();
    for _ in 0..times {
        let resent = retransmissions(cluster).await?;
        let (start, mark) = (Instant::now(), new.mark());
        one_move().await?;
        let (moved, took) = (clients.report().await?, start.elapsed());
        outcome.new_failed += new.failed(mark);
        outcome.resent += retransmissions(cluster).await?.saturating_sub(resent);
        if moved.broken > 0 {
            drop(clients);
            clients = open().await?;
        }
        let mark = new.mark();
        tokio::time::sleep(took.min(MAX_REST)).await;
        let at_rest = clients.report().await?;
        outcome.new_failed_at_rest += new.failed(mark);
        let broken = moved.broken + at_rest.broken;
        println!(
            "  {broken} broken, longest wait {}, at rest {}",
            written(moved.longest_wait),
            written(at_rest.longest_wait)
        );
        if at_rest.broken > 0 {
            clients = open().await?;
        }
        outcome.broken += broken;
        outcome.waits.push(moved.longest_wait);
        outcome.waits_at_rest.push(at_rest.longest_wait);
    }
    Ok(outcome)
}

/// With an owner for each Service, a worker is emptied by a cordon and gets addresses back by spreading.
async fn spreadings(cluster: &Cluster, moves: usize) -> Result<Outcome> {
    let _setting = AnnouncerSetting::set(cluster, "svc_election", "true").await?;
    let workspace = Workspace::with_backend(cluster, "spread").await?;
    prefer_pods(&workspace).await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), SPREAD_POOL).await?;
    let mut addresses = Vec::new();
    for number in 0..SPREAD_SERVICES {
        let service = NewService::called(&format!("web{number}")).with_echo();
        let service =
            workspace.create(service.with(&json!({"spec": {"selector": {"app": "web"}}}))).await?;
        addresses.push(service.address().await?);
    }
    let await_addresses = async |node: &str, has_any: bool| {
        wait::answer(&format!("addresses on {node}: {has_any}"), SPREADS_WITHIN, || async {
            let present = cluster.bed.addresses(node).await?;
            ensure!(
                addresses.iter().any(|address| present.contains(address)) == has_any,
                "{present:?}"
            );
            Ok(())
        })
        .await
    };
    let mut workers = WORKERS.into_iter().cycle();
    let spread = async || {
        let node = workers.next().context("no worker")?;
        let cordoned = Cordoned::new(&cluster.bed, node).await?;
        await_addresses(node, false).await?;
        drop(cordoned);
        await_addresses(node, true).await?;
        // The other handovers follow 50 ms apart, and belong to this move.
        tokio::time::sleep(Duration::from_millis(500)).await;
        Ok(())
    };
    under_load(cluster, &addresses, moves, spread).await
}

/// keepalived in front of the same pods and the same kube-proxy.
async fn keepalived_moves(scene: &ClusterScenario) -> Result<[(&'static str, Outcome); 2]> {
    let (cluster, addresses) = (&scene.workspace.cluster, keepalived_addresses());
    scene.service.change(&json!({"spec": {"externalIPs": addresses}})).await?;
    let (mut keepalived, mut watch) = keepalived(cluster, "0.1").await?;
    let restart = async || replace(&mut keepalived, &mut watch).await.map(drop);
    let restarted = under_load(cluster, &addresses, KEEPALIVED_MOVES, restart).await?;
    let lower = async || {
        let owner = watch.owner().await?;
        keepalived.lower_priority(&owner, "0.1").await?;
        watch.next_owner(&owner, LATER).await.map(drop)
    };
    let lowered = under_load(cluster, &addresses, KEEPALIVED_MOVES, lower).await?;
    scene.service.change(&json!({"spec": {"externalIPs": null}})).await?;
    Ok([("restarts of keepalived", restarted), ("lowered priorities of keepalived", lowered)])
}

/// One connection, before and after its address has moved.
async fn added_hop(scene: &ClusterScenario) -> Result<Table> {
    let lan = &scene.workspace.cluster.bed;
    let mut table = Table::new("A connection through a former owner", &["direct", "forwarded"]);
    for address in &scene.addresses {
        drop(scene.watch().await?);
        let mut stream =
            wait::answer("the rules of kube-proxy", SOON, || connect(lan, CLIENT, *address))
                .await?;
        let mut times = async || -> Result<_> {
            let mut waits = Vec::new();
            for _ in 0..ROUND_TRIPS {
                waits.push(tokio::time::timeout(SOON, round_trip(&mut stream)).await??);
            }
            let start = Instant::now();
            transfer(&mut stream, 1024).await?;
            Ok((Unit::Microseconds.of(percentile(&waits, 50)), Unit::Seconds.of(start.elapsed())))
        };
        let (direct, first_owner) = (times().await?, carrying(lan, *address).await?);
        cordon(&mut scene.watch().await?).await?;
        let forwarded = times().await?;
        ensure!(carrying(lan, *address).await? != first_owner, "{address} has not moved");
        table.line(
            format!("{address}: round trip, median"),
            Unit::Microseconds,
            &[direct.0, forwarded.0],
        );
        table.line("  1 GiB there and back, compared", Unit::Seconds, &[direct.1, forwarded.1]);
    }
    Ok(table)
}
