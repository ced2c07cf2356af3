//! How soon the API of a cloud is asked after a takeover. The time starts at a signal to the owner, so it includes the takeover.

use crate::report::{Report, Table, Unit};
use anyhow::{Result, ensure};
use simulation::cloud::double::Call;
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::time::{Duration, Instant};
use tests::cloud_api::{CloudServer, State, serve_for_peers};
use tests::cluster::SOON;
use tests::failover::vip_owner::HELLO_PORT;
use tests::lan::faults::Frames;
use tests::peers::{Peers, VIP_V4};
use tests::stats::percentile;

const ROUNDS: usize = 10;
/// No request may take as long, in milliseconds.
const LONGEST: f64 = 50.0;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nthree peers with the file for Hetzner Cloud, {ROUNDS} takeovers on each network");
    let unit = Unit::Milliseconds;
    let mut table = Table::new(
        "Cloud API: from SIGTERM to the owner until a request arrives",
        &["worst", "median"],
    );
    for (network, passes_hellos) in [("with hellos", true), ("without hellos", false)] {
        let (looks, moves): (Vec<_>, Vec<_>) = takeovers(passes_hellos).await?.into_iter().unzip();
        for (request, times) in [("look", looks), ("move", moves)] {
            let values = [100, 50].map(|it| unit.of(percentile(&times, it)));
            table.bounded_line(format!("{network}: {request}"), unit, &values, LONGEST);
        }
    }
    report.add(table);
    Ok(())
}

/// Returns for each round the times until the look of the next owner, and until its move.
async fn takeovers(passes_hellos: bool) -> Result<Vec<(Duration, Duration)>> {
    let mut peers = Peers::make(NODES.len()).await?;
    let _fault = match passes_hellos {
        true => None,
        false => Some(peers.lan.lose(100, Frames::Udp(HELLO_PORT)).await?),
    };
    let (server, line) = serve_for_peers(&mut peers, Cloud::Hetzner, [])?;
    peers.start_all(&line)?;
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let owner = server.assigned(VIP_V4, "", SOON).await?;
        peers.recorded(&NODES, &owner).await?;
        times.push(takeover(&mut peers, &server, &owner).await?);
        peers.start(&owner, &(peers.peer_file(&owner) + &line))?;
    }
    Ok(times)
}

async fn takeover(
    peers: &mut Peers,
    server: &CloudServer<CloudDouble>,
    owner: &str,
) -> Result<(Duration, Duration)> {
    let start = Instant::now();
    peers.process(owner)?.signal("TERM").await?;
    let look_and_move = |state: &State<CloudDouble>| {
        let is_move = |(_, call): &(Instant, Call)| call.method == "POST";
        let pair = state.calls.windows(2).rfind(|pair| pair.last().is_some_and(is_move))?;
        let time = |call: &(Instant, Call)| call.0.checked_duration_since(start);
        time(pair.first()?).zip(time(pair.last()?))
    };
    let times = server.until("the move", SOON, look_and_move).await?;
    ensure!(peers.process(owner)?.ended(SOON).await?.success());
    Ok(times)
}
