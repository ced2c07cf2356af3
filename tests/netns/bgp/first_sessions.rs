//! A rollout goes on when the new pod is ready, so that has to wait for the sessions.

use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Event;
use kube::api::{Api, ListParams};
use tests::routed_segment::{ROUTER, RoutedSegment, VIP};
use tests::routers::{Program, Router};
use tests::wait::{self, LATER};

/// It knows only n1, and refuses that for longer than a missing session is awaited.
const BIRD: &str = "router id 198.18.0.1; protocol device {}
    protocol bgp n1 {
        local as 65000; neighbor 198.18.0.11 as 65001; passive; min hold time 20; error wait time 15, 15;
        ipv4 { import all; export none; };
    }";

async fn await_ready(lab: &RoutedSegment, node: &str) -> Result<String> {
    let probe = "curl -sS --fail --noproxy '*' 127.0.0.1:2112/readyz";
    wait::answer(&format!("{node} to be ready"), LATER, || shell(&lab.segment, node, probe)).await
}

#[tokio::test]
async fn pod_is_not_ready_while_a_router_refuses_it_for_its_hold_time() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let _router =
        Router::configured(Program::Bird, |program| lab.segment.on(ROUTER, program), BIRD).await?;
    lab.start_all()?;
    await_ready(&lab, "n1").await?;
    let sessions = shell(&lab.segment, "n1", "curl -sS --noproxy '*' 127.0.0.1:2112/bgp").await?;
    ensure!(sessions.contains(r#""state":"Established""#), "ready without a session: {sessions}");
    // A node that the router does not know holds up no rollout.
    await_ready(&lab, "n2").await?;

    let events: Api<Event> = Api::all(lab.segment.api.client.clone());
    wait::answer("a Warning that names the setting", LATER, || async {
        let warnings = events
            .list(&ListParams::default().fields("type=Warning,involvedObject.name=n1"))
            .await?;
        let messages: String = warnings.into_iter().filter_map(|event| event.message).collect();
        ensure!(messages.contains("bgp_hold_time"), "{messages}");
        Ok(())
    })
    .await
}
