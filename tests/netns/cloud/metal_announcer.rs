//! Announcers in a cluster whose nodes do not hear each other's hellos, as in a cloud.

use crate::cloud::fixture::{check_key_is_not_logged, drop_hellos, logs, provider_config};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use simulation::cloud::double::{API_KEY, Double, Fault};
use simulation::cloud::metal_double::{BASE_PATH, MetalDouble, PROJECT_NAME};
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tests::cloud_api::{CloudServer, ready_file};
use tests::cluster::{SOON, wait};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::process::output;
use tests::routers::{Program, Router, neighbor};
use tests::scratch::ScratchFolder;
use types::annotations::{METALLB_DISABLED_POOL, METALLB_POOL};
use types::bgp::AsNumber;
use types::bgp::peer_options::PeerDistance;

const SERVICE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 9);
const CONTROL_PLANE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 10);
/// Longer than a Lease.
const FAILOVER: Duration = Duration::from_secs(30);

fn double(devices: &[&str]) -> MetalDouble {
    let mut double = MetalDouble::new(devices);
    double.page_size = 1;
    double.add_block(Ipv4Addr::new(203, 0, 113, 99), 32, &[]);
    double.add_block(Ipv4Addr::new(203, 0, 113, 8), 29, &[]);
    double
}

/// Routes `address` to `node` as the cloud would, and returns who answers a client there.
async fn answer_through(segment: &BareSegment, address: Ipv4Addr, node: &str) -> Result<String> {
    let mut route = segment.on("client", "ip");
    route.args([
        "route",
        "replace",
        &address.to_string(),
        "via",
        &tests::peers::address_of(node).to_string(),
    ]);
    output(route).await?;
    wait::answer("a page", SOON, || {
        let mut curl = segment.on("client", "curl");
        curl.args([
            "--silent",
            "--show-error",
            "--noproxy",
            "*",
            "--max-time",
            "1",
            &format!("http://{address}/"),
        ]);
        output(curl)
    })
    .await
}

#[tokio::test]
async fn elastic_ips_follow_owner_even_after_crash_during_move() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    follow_owner(&mut segment).await.with_context(|| segment.last_lines())
}

async fn follow_owner(segment: &mut BareSegment) -> Result<()> {
    let _no_hellos = drop_hellos(segment).await?;
    let metal = CloudServer::on_router(segment, double(&["n10", "n1", "n2", "n3"]))?;
    let (url, address, nodes) = (
        format!("{}{BASE_PATH}", metal.origin),
        CONTROL_PLANE.to_string(),
        segment.nodes().to_vec(),
    );
    let settings = [
        ("vip_packet", "true"),
        ("vip_packetproject", PROJECT_NAME),
        ("PACKET_AUTH_TOKEN", API_KEY),
        ("vip_metal_url", &url),
        ("cp_enable", "true"),
        ("address", &address),
        ("control_plane_health_check_address", "http://127.0.0.1/"),
        ("vip_loglevel", "-4"),
    ];
    let web = segment.expose("web", &[SERVICE.into()], &nodes).await?;
    let unknown = segment.expose("unknown", &["192.0.2.77".parse()?], &nodes).await?;
    let mirror = json!({"metadata": {"annotations": {METALLB_POOL: METALLB_DISABLED_POOL}}});
    let mirror = segment.expose_with("mirror", &["203.0.113.11".parse()?], &nodes, &mirror).await?;
    metal.spoil_next("GET", Fault::Rejected(401));
    metal.spoil_next("POST", Fault::ErrorAfterWork);
    segment.start_announcer("n1", &settings)?;
    logs(segment.announcer("n1")?, "vip_arp=true has no effect").await?;
    ensure!(web.addresses().await? == [IpAddr::from(SERVICE)]);
    ensure!(
        metal.state().double.server_of(SERVICE).as_deref() == Some("n1"),
        "the status was written too early"
    );
    ensure!(metal.assigned(CONTROL_PLANE, "", SOON).await? == "n1");
    let warning = unknown.event("CloudAssignmentFailed", SOON).await?;
    ensure!(warning.message.is_some_and(|message| {
        message.starts_with("cannot assign 192.0.2.77 to the node that owns it: ")
    }));
    unknown.delete().await?;
    for address in [SERVICE, CONTROL_PLANE] {
        ensure!(answer_through(segment, address, "n1").await?.contains("answered by n1"));
    }

    // A node that starts beside an owner leaves the addresses where they are.
    segment.start_announcer("n2", &settings)?;
    page_with(segment, "n2", "readyz", "").await?;
    ensure!(metal.state().writes() == ["POST ips", "POST ips"], "{:?}", metal.state().writes());

    // n2 dies between the two requests of its moves, so that both addresses are on no device. A lost response to the first would not
    // hold it there: it looks again when its provisional ownership is confirmed.
    let device = metal.state().double.device_id("n2").context("no device")?;
    metal.lose_calls_to(format!("/devices/{device}/ips"));
    check_key_is_not_logged(segment.announcer("n1")?)?;
    segment.announcer("n1")?.kill().await?;
    let is_unassigned = |double: &MetalDouble| {
        [SERVICE, CONTROL_PLANE].iter().all(|address| double.server_of(*address).is_none())
    };
    metal
        .until("both to be unassigned", FAILOVER, |state| {
            is_unassigned(&state.double).then_some(())
        })
        .await?;
    segment.announcer("n2")?.kill().await?;
    segment.start_announcer("n3", &settings)?;
    for address in [SERVICE, CONTROL_PLANE] {
        ensure!(metal.assigned(address, "", FAILOVER).await? == "n3");
        ensure!(answer_through(segment, address, "n3").await?.contains("answered by n3"));
    }
    ensure!(
        metal.state().writes()
            == ["POST ips", "POST ips", "DELETE", "DELETE", "POST ips", "POST ips"]
    );
    ensure!(metal.state().double.blocks.len() == 2);
    ensure!(
        mirror.now().await?.metadata.resource_version == mirror.made.metadata.resource_version,
        "it was written to"
    );
    Ok(())
}

#[tokio::test]
async fn api_outage_and_node_without_device_move_nothing() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    outage(&mut segment).await.with_context(|| segment.last_lines())
}

async fn outage(segment: &mut BareSegment) -> Result<()> {
    let _no_hellos = drop_hellos(segment).await?;
    let metal = CloudServer::on_router(segment, double(&["n1", "n2"]))?;
    let config = provider_config(&metal, &json!({}))?;
    let path = config.path().to_string_lossy();
    let settings = [("vip_metal", "true"), ("provider_config", &path)];
    let web = segment.expose("web", &[SERVICE.into()], segment.nodes()).await?;
    segment.start_announcer("n1", &settings)?;
    web.addresses().await?;
    segment.start_announcer("n2", &settings)?;
    segment.start_announcer("n3", &settings)?;
    for node in ["n2", "n3"] {
        page_with(segment, node, "readyz", "").await?;
    }
    logs(segment.announcer("n3")?, "cannot use the cloud API").await?;

    segment.api_way_of_all(Way::Refused).await?;
    page_with(segment, "n2", "status", "does not confirm that this node is the owner").await?;
    ensure!(metal.state().writes() == ["POST ips"], "{:?}", metal.state().writes());
    ensure!(segment.addresses("n1").await?.contains(&SERVICE.into()));
    ensure!(!segment.addresses("n3").await?.contains(&SERVICE.into()));

    segment.announcer("n1")?.kill().await?;
    segment.api_way_of_all(Way::Open).await?;
    ensure!(metal.assigned(SERVICE, "n1", FAILOVER).await? == "n2");

    // A released address that no healthy node takes gets an owner all the same, which reports its problem.
    segment.announcer("n2")?.signal("TERM").await?;
    web.event("CloudAssignmentFailed", FAILOVER).await?;
    page_with(segment, "n3", "status", r#""ours":true"#).await?;
    Ok(())
}

/// Waits until the announcer on `node` serves `path` with `text` in it.
async fn page_with(segment: &BareSegment, node: &str, path: &str, text: &str) -> Result<()> {
    wait::answer(&format!("/{path} of {node}"), FAILOVER, || async {
        let mut curl = segment.on(node, "curl");
        curl.args([
            "--silent",
            "--fail",
            "--noproxy",
            "*",
            &format!("http://127.0.0.1:2112/{path}"),
        ]);
        let page = output(curl).await?;
        ensure!(page.contains(text), "{page}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn bgp_is_configured_from_api_and_file_uses_provider_id() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    segment.expose("web", &[SERVICE.into()], &["n1".to_owned()]).await?;
    bgp_from_api(&mut segment).await.with_context(|| segment.last_lines())?;
    provider_id(&mut segment).await.with_context(|| segment.last_lines())
}

async fn bgp_from_api(segment: &mut BareSegment) -> Result<()> {
    let (ours, theirs, password) = (AsNumber(65_007), AsNumber(4_200_000_001), "Passw0rdOfBgp");
    let mut double = double(&["other-name"]);
    double.routers = (vec![Ipv4Addr::new(198, 18, 0, 12)], theirs.0);
    let metal = CloudServer::on_router(segment, double)?;
    let metadata = format!("{}/metadata/other-name", metal.origin);
    let config = provider_config(
        &metal,
        &json!({"localASN": ours.0, "bgpPass": password, "metadata-url": metadata}),
    )?;
    let mut peer = neighbor(PeerName::Address("198.18.0.11".parse()?), theirs, ours);
    (peer.options.password, peer.options.distance) =
        (Some(password.to_owned().into()), PeerDistance::Multihop(50));
    let router = Router::start(Program::Bird, |program| segment.on("n2", program), &[peer]).await?;
    metal.spoil_next("POST", Fault::ErrorAfterWork);
    metal.spoil_next("POST", Fault::ErrorAfterWork);
    let path = config.path().to_string_lossy();
    segment.start_announcer(
        "n1",
        &[
            ("vip_metal", "true"),
            ("bgp_enable", "true"),
            ("provider_config", &path),
            ("vip_loglevel", "-4"),
        ],
    )?;
    wait::answer("the route", SOON, || async {
        ensure!(router.paths(IpAddr::from(SERVICE).into()).await?.len() == 1, "there is none");
        Ok(())
    })
    .await?;
    ensure!(
        metal.state().writes() == ["POST bgp-configs", "POST sessions"],
        "{:?}",
        metal.state().writes()
    );
    ensure!(segment.announcer("n1")?.lines().iter().all(|line| !line.contains(password)));
    Ok(())
}

async fn provider_id(segment: &mut BareSegment) -> Result<()> {
    let hetzner = CloudServer::on_router(
        segment,
        CloudDouble::new(Cloud::Hetzner, &["first", "second"], [SERVICE]),
    )?;
    // The change that the guide describes for servers whose names differ from those of the Nodes.
    let ready = ready_file(Cloud::Hetzner, &hetzner.origin)?;
    let (head, rest) = ready.split_once("prepare:").context("no prepare")?;
    let file =
        format!("allowHTTP: true\n{head}look:{}", rest.split_once("look:").context("no look")?.1);
    let folder = ScratchFolder::new()?;
    std::fs::write(folder.join("token"), API_KEY)?;
    std::fs::write(
        folder.join("api.yaml"),
        file.replace("{server", "{providerID").replace("{providerID: ", "{server: "),
    )?;
    segment.start_announcer(
        "n1",
        &[("vip_cloud_api_file", &folder.join("api.yaml").to_string_lossy())],
    )?;
    logs(segment.announcer("n1")?, "this Node has no spec.providerID").await?;
    segment.change_node("n1", &json!({"spec": {"providerID": "hcloud://4701"}})).await?;
    ensure!(hetzner.assigned(SERVICE, "first", SOON).await? == "second");
    Ok(())
}
