//! How soon the API of a cloud is asked after a takeover, in a cluster and by raft peers.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use simulation::cloud::double::{API_KEY, Call, Double};
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};
use tests::cloud_api::{CloudServer, State, ready_file, serve_for_peers};
use tests::cluster::{SOON, wait};
use tests::failover::vip_owner::HELLO_PORT;
use tests::l2_cluster::BareSegment;
use tests::lan::Lan;
use tests::lan::faults::{Fault, Frames};
use tests::lan::netns_socket;
use tests::peers::{Peers, VIP, VIP_V4};
use tests::process::Running;
use tests::scratch::ScratchFolder;
use tests::stats::percentile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use types::node_status::Status;

const ROUNDS: usize = 10;
/// No request may take as long, in milliseconds.
const LONGEST: f64 = 50.0;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Times from a takeover until the look of the new owner has arrived, and its move.
type Round = (Duration, Duration);

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nthree nodes with the file for Hetzner Cloud, {ROUNDS} takeovers in each line");
    let unit = Unit::Milliseconds;
    let columns = ["move", "median", "look", "median"];
    let mut table = Table::new(
        "Cloud API: from a takeover until a request arrives, worst and median",
        &columns,
    );
    for (network, passes_hellos) in [("with hellos", true), ("without hellos", false)] {
        for (nodes, rounds) in [
            ("cluster", in_cluster(passes_hellos).await?),
            ("raft peers, TLS", of_peers(passes_hellos).await?),
        ] {
            let (looks, moves): (Vec<_>, Vec<_>) = rounds.into_iter().unzip();
            let values = [moves, looks]
                .map(|times| [100, 50].map(|percent| unit.of(percentile(&times, percent))));
            table.bounded_line(format!("{nodes}, {network}"), unit, values.as_flattened(), LONGEST);
        }
    }
    report.add(table);
    Ok(())
}

async fn filter(lan: &Lan, passes_hellos: bool) -> Result<Option<Fault>> {
    Ok(if passes_hellos { None } else { Some(lan.lose(100, Frames::Udp(HELLO_PORT)).await?) })
}

async fn in_cluster(passes_hellos: bool) -> Result<Vec<Round>> {
    let (mut segment, folder) = (BareSegment::make(NODES.len()).await?, ScratchFolder::new()?);
    let _filter = filter(&segment, passes_hellos).await?;
    let double = CloudDouble::new(Cloud::Hetzner, &["other", "n1", "n2", "n3"], [VIP_V4]);
    let (server, path) = (CloudServer::on_router(&segment, double)?, folder.join("api.yaml"));
    std::fs::write(&path, ready_file(Cloud::Hetzner, &server.origin)? + "allowHTTP: true\n")?;
    std::fs::write(folder.join("token"), API_KEY)?;
    let settings = [("vip_cloud_api_file", path.to_str().context("the path is not UTF-8")?)];
    segment.expose("web", &[VIP], segment.nodes()).await?;
    segment.start_announcers(&settings)?;
    let (mut owner, mut rounds) = (server.assigned(VIP_V4, "other", SOON).await?, Vec::new());
    for _ in 0..ROUNDS {
        let arrivals = stop(segment.announcer(&owner)?, &server).await?;
        segment.start_announcer(&owner, &settings)?;
        owner = server.assigned(VIP_V4, &owner, SOON).await?;
        rounds.push(since_takeover(&segment, &owner, arrivals).await?);
    }
    Ok(rounds)
}

async fn of_peers(passes_hellos: bool) -> Result<Vec<Round>> {
    let mut peers = Peers::make(NODES.len()).await?;
    let _filter = filter(&peers.lan, passes_hellos).await?;
    let (server, line) = serve_for_peers(&mut peers, Cloud::Hetzner, [])?;
    let other = server.state().double.server_of(VIP_V4).unwrap_or_default();
    peers.start_all(&line)?;
    let (mut owner, mut rounds) = (server.assigned(VIP_V4, &other, SOON).await?, Vec::new());
    for _ in 0..ROUNDS {
        peers.recorded(&NODES, &owner).await?;
        let arrivals = stop(peers.process(&owner)?, &server).await?;
        peers.start(&owner, &(peers.peer_file(&owner) + &line))?;
        owner = server.assigned(VIP_V4, &owner, SOON).await?;
        rounds.push(since_takeover(&peers.lan, &owner, arrivals).await?);
    }
    Ok(rounds)
}

/// When the two requests of a move reached the API.
#[derive(Clone, Copy)]
struct Arrivals {
    look: Instant,
    moved: Instant,
}

/// Stops the owner, and returns when the next move and the look before it have arrived.
async fn stop(owner: &mut Running, server: &CloudServer<CloudDouble>) -> Result<Arrivals> {
    let stopped_at = Instant::now();
    owner.signal("TERM").await?;
    let look_and_move = |state: &State<CloudDouble>| {
        let is_move = |(at, call): &(Instant, Call)| call.method == "POST" && *at > stopped_at;
        let pair = state.calls.windows(2).find(|pair| pair.last().is_some_and(is_move))?;
        Some(Arrivals { look: pair.first()?.0, moved: pair.last()?.0 })
    };
    let arrivals = server.until("the move", SOON, look_and_move).await?;
    ensure!(owner.ended(SOON).await?.success());
    Ok(arrivals)
}

/// The time of the takeover is taken from the status of `owner`. The duration of that request is added to both results.
async fn since_takeover(lan: &Lan, owner: &str, arrivals: Arrivals) -> Result<Round> {
    let Arrivals { look, moved } = arrivals;
    let taken_at = wait::answer("the time of the takeover", SOON, || async {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 2112));
        let mut stream = netns_socket::connect(lan, owner, address).await?;
        let (asked_at, mut response) = (Instant::now(), String::new());
        stream.write_all(b"GET /status HTTP/1.0\r\n\r\n").await?;
        stream.read_to_string(&mut response).await?;
        let status: Status =
            serde_json::from_str(response.split_once("\r\n\r\n").context("no body")?.1)?;
        let seconds =
            status.groups.iter().find(|group| group.ours).and_then(|group| group.since_seconds);
        asked_at
            .checked_sub(Duration::try_from_secs_f64(seconds.context("not the owner")?)?)
            .context("too long ago")
    });
    let taken_at = taken_at.await?;
    ensure!(look >= taken_at, "the look came before the takeover");
    Ok((look - taken_at, moved - taken_at))
}
