//! BGP from the ConfigMap alone, in a process with the settings of layer 2.
//!
//! ```text
//!   n1 kube-vip ---+--- n2 BIRD, peer "plain"
//!                  +--- n3 BIRD, peer "signed", with a password
//! ```

use super::fixture::{NODE, OURS, SOON, THEIRS, none, one, told};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use tests::l2_cluster::BareSegment;
use tests::routers::{Program, Router, neighbor};
use tests::scratch::ScratchFolder;
use tests::wait;
use types::bgp::community::Community;
use types::pools::PASSWORD_DIRECTORY;

const INTERNAL: &str = "192.0.2.7";
const BOTH: &str = "fd98:18::107";
const PUBLIC: &str = "203.0.113.7";

async fn start_bird(segment: &BareSegment, host: &str, password: Option<&str>) -> Result<Router> {
    let mut node = neighbor(PeerName::Address("198.18.0.11".parse()?), THEIRS, OURS);
    node.options.password = password.map(|text| text.to_owned().into());
    Router::start(Program::Bird, |program| segment.on(host, program), &[node]).await
}

/// Replaces the file at once, as the kubelet does.
fn set_password(secret: &ScratchFolder, password: &str) -> Result<()> {
    std::fs::write(secret.join("next"), password)?;
    std::fs::rename(secret.join("next"), secret.join("tor"))?;
    Ok(())
}

async fn logs(segment: &mut BareSegment, text: &str) -> Result<()> {
    let has_text = |line: &str| line.contains(text).then_some(());
    segment.announcer(NODE)?.line(0, has_text, text, SOON).await
}

#[tokio::test]
async fn each_peer_gets_its_pool_and_edits_reset_no_other_session() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let secret = ScratchFolder::new()?;
    segment.link_into_etc(&secret, PASSWORD_DIRECTORY)?;
    let plain = start_bird(&segment, "n2", None).await?;
    let signed = start_bird(&segment, "n3", Some("first-s3cret")).await?;
    let mut data = json!({
        "pool-internal": "{addresses: 192.0.2.0/28, announce: bgp, peers: [plain]}",
        "pool-public": "{addresses: 203.0.113.0/28, announce: bgp, peers: [signed]}",
        "pool-lan": "{addresses: 'fd98:18::100/124', announce: both, peers: [plain]}",
        "peer-signed": "{address: 198.18.0.13, as: 65002, local-as: 65001, password-file: tor}",
    });
    segment.api.set_pools(&data).await?;
    segment.expose("internal", &[INTERNAL.parse()?], &[NODE.to_owned()]).await?;
    segment.expose("public", &[PUBLIC.parse()?], &[NODE.to_owned()]).await?;
    let both: IpAddr = BOTH.parse()?;
    segment.expose("lan", &[both], &[NODE.to_owned()]).await?;
    segment.start_announcer(NODE, &[])?;
    logs(&mut segment, "session not started").await?;
    wait::answer("the layer 2 address, which needs no session", SOON, || async {
        let addresses = segment.addresses(NODE).await?;
        ensure!(addresses.contains(&both), "{addresses:?}");
        Ok(())
    })
    .await?;

    data["peer-plain"] = json!("{address: 198.18.0.12, as: 65002, local-as: 65001}");
    segment.api.set_pools(&data).await?;
    told(&plain, INTERNAL, one).await.with_context(|| segment.last_lines())?;
    told(&plain, BOTH, one).await.with_context(|| segment.last_lines())?;

    set_password(&secret, "first-s3cret")?;
    told(&signed, PUBLIC, one).await.with_context(|| segment.last_lines())?;
    none(&signed.paths(format!("{INTERNAL}/32").parse()?).await?)?;
    none(&plain.paths(format!("{PUBLIC}/32").parse()?).await?)?;

    set_password(&secret, "second-s3cret")?;
    logs(&mut segment, "BGP session closed").await?;

    data["pool-internal"] =
        json!("{addresses: 192.0.2.0/28, announce: bgp, peers: [plain], communities: [no-export]}");
    segment.api.set_pools(&data).await?;
    told(&plain, INTERNAL, |paths| {
        ensure!(one(paths)?.communities.contains(&Community::NO_EXPORT), "{paths:?}");
        Ok(())
    })
    .await?;

    let lines = segment.announcer(NODE)?.lines();
    let sessions = lines
        .iter()
        .filter(|line| line.contains("BGP session established") && line.contains("198.18.0.12"));
    ensure!(sessions.count() == 1, "{lines:#?}");
    ensure!(lines.iter().all(|line| !line.contains("s3cret")), "the log has a password");
    Ok(())
}
