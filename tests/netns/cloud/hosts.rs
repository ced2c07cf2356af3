//! Hosts outside a cluster: the ready files of four clouds, and the notify command.

use crate::cloud::fixture::{check_key_is_not_logged, drop_hellos};
use anyhow::{Context, Result, ensure};
use simulation::cloud::double::{Double, Fault};
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::net::Ipv4Addr;
use std::time::Duration;
use tests::cloud_api::{CloudServer, ROUTER, serve_for_peers};
use tests::cluster::{SOON, wait};
use tests::peers::{Peers, VIP, VIP_V4};
use tests::process::output;

/// Serves a double of `cloud`, with the VIP at the end of a long list.
fn serve(peers: &mut Peers, cloud: Cloud) -> Result<(CloudServer<CloudDouble>, String)> {
    serve_for_peers(peers, cloud, (1..=220).map(|number| Ipv4Addr::new(203, 0, 113, number)))
}

/// Starts a single node, and checks that it moves the VIP to itself with the requests `expected`, whatever the first one says.
async fn takes_its_address(cloud: Cloud, expected: &[&str]) -> Result<()> {
    let mut peers = Peers::make(1).await?;
    let (server, line) = serve(&mut peers, cloud)?;
    server.spoil_next("GET", Fault::Rejected(401));
    server
        .spoil_next(if cloud == Cloud::Latitude { "PATCH" } else { "POST" }, Fault::Rejected(429));
    peers.start(
        "n1",
        &format!("vip: {VIP}\ninterface: eth0\nsingleNode: true\nvip_nodename: n1\n{line}"),
    )?;
    peers.logs("n1", &["cloud has assigned the address to this node"]).await?;
    ensure!(
        server.state().double.server_of(VIP_V4).as_deref() == Some("n1"),
        "it is reported before it is done"
    );
    ensure!(server.state().writes() == expected, "{:?}", server.state().writes());
    let calls = server.state().calls.clone();
    let mut after_rejection = calls.iter().skip_while(|(_, call)| call.method == "GET");
    let (rejected, next) =
        after_rejection.next().zip(after_rejection.next()).context("no calls")?;
    ensure!(
        next.1.method == "GET" && next.0 - rejected.0 >= Duration::from_secs(2),
        "Retry-After was not kept: {next:?}"
    );
    ensure!(peers.lan.addresses("n1").await?.contains(&VIP));
    check_key_is_not_logged(peers.process("n1")?)
}

#[tokio::test]
async fn hetzner_config_moves_address() -> Result<()> {
    takes_its_address(Cloud::Hetzner, &["POST assign"; 2]).await
}

#[tokio::test]
async fn digitalocean_config_moves_address() -> Result<()> {
    takes_its_address(Cloud::DigitalOcean, &["POST actions"; 2]).await
}

#[tokio::test]
async fn vultr_config_moves_address() -> Result<()> {
    takes_its_address(Cloud::Vultr, &["POST detach", "POST detach", "POST attach"]).await
}

#[tokio::test]
async fn latitude_config_moves_address() -> Result<()> {
    takes_its_address(Cloud::Latitude, &["PATCH 220"; 2]).await
}

#[tokio::test]
async fn api_key_is_not_sent_to_untrusted_server() -> Result<()> {
    let mut peers = Peers::make(1).await?;
    let (server, line) = serve(&mut peers, Cloud::Hetzner)?;
    peers.variables.clear();
    peers.start("n1", &format!("vip: {VIP}\ninterface: eth0\nsingleNode: true\n{line}"))?;
    let has_note = |status: &types::node_status::Status| {
        status.notes.iter().any(|note| note.contains("invalid peer certificate"))
    };
    peers.status("n1", "the problem", has_note).await?;
    ensure!(server.state().calls.is_empty());
    Ok(())
}

#[tokio::test]
async fn raft_moves_address_without_hellos_or_arp() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let _no_hellos = drop_hellos(&peers.lan).await?;
    let (server, line) = serve(&mut peers, Cloud::Vultr)?;
    let mut tcpdump = peers.lan.on("client", "tcpdump");
    tcpdump.args(["-lni", "eth0", "arp"]);
    let mut arp = tests::process::Running::start(tcpdump)?;
    crate::cloud::fixture::logs(&mut arp, "listening on eth0").await?;
    peers.start_all(&format!("gratuitousARP: true\n{line}"))?;
    let owner = agreed_owner(&peers, &server, &["n1", "n2", "n3"]).await?;
    // All three take over at start, and only the one that the raft log names may move it.
    ensure!(
        server.state().writes() == ["POST detach", "POST attach"],
        "{:?}",
        server.state().writes()
    );
    let others: Vec<_> = ["n1", "n2", "n3"].into_iter().filter(|node| *node != owner).collect();
    let _cable = peers.lan.cut(&owner).await?;
    ensure!(agreed_owner(&peers, &server, &others).await? != owner);
    // An ARP request for the router proves that the capture works.
    crate::cloud::fixture::logs(&mut arp, &format!("who-has {ROUTER} ")).await?;
    ensure!(
        arp.lines().iter().all(|line| !line.contains(&VIP.to_string())),
        "{}",
        arp.last_lines()
    );
    Ok(())
}

/// Waits until exactly one of `nodes` has the VIP, and the cloud has assigned it to that one.
async fn agreed_owner(
    peers: &Peers,
    server: &CloudServer<CloudDouble>,
    nodes: &[&str],
) -> Result<String> {
    let agreed = wait::answer("one owner", SOON, || async {
        let mut owners = Vec::new();
        for node in nodes {
            owners.extend(
                peers.lan.addresses(node).await?.contains(&VIP).then(|| (*node).to_owned()),
            );
        }
        let assigned = server.state().double.server_of(VIP_V4).context("on no server")?;
        ensure!(
            owners == [assigned.clone()],
            "{owners:?} have it, and it is assigned to {assigned}"
        );
        Ok(assigned)
    });
    agreed.await.with_context(|| peers.last_lines())
}

#[tokio::test]
async fn notify_command_follows_owner_and_retries_until_success() -> Result<()> {
    let mut peers = Peers::make(2).await?;
    let (script, log) = (peers.path("notify.sh"), peers.path("notify.log"));
    let text = "#!/bin/sh\ncd \"${0%/*}\"\n[ -e tried ] || { touch tried; exit 1; }\necho \"$KUBE_VIP_NODE $*\" >>notify.log\n";
    std::fs::write(peers.path("text"), text)?;
    let mut install = tokio::process::Command::new("install");
    install.args(["-m", "755"]).arg(peers.path("text")).arg(&script);
    output(install).await?;
    let line = format!("notifyCommand: {}\n", script.display());
    peers.start("n1", &(peers.peer_file("n1") + &line + "startAsLeader: true\n"))?;
    peers.logs("n1", &["notify command failed", "exit status: 1"]).await?;
    peers.logs("n1", &["notify command succeeded", "MASTER"]).await?;
    peers.start("n2", &(peers.peer_file("n2") + &line))?;
    peers.recorded(&["n1", "n2"], "n1").await?;
    peers.process("n1")?.signal("TERM").await?;
    ensure!(peers.process("n1")?.ended(SOON).await?.success());
    peers.logs("n2", &["notify command succeeded", "MASTER"]).await?;
    let mut lines: Vec<_> = std::fs::read_to_string(log)?.lines().map(str::to_owned).collect();
    // The two nodes run their commands at the same time.
    lines.get_mut(1..).unwrap_or_default().sort();
    let expected = [("n1", "MASTER"), ("n1", "BACKUP"), ("n2", "MASTER")]
        .map(|(node, state)| format!("{node} INSTANCE {VIP} {state}"));
    ensure!(lines == expected, "{lines:?}");
    Ok(())
}
