//! Traefik on the control-plane address, with static pods for the address and a DaemonSet for Services.

use super::pod_and_daemonset::Finally;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::cluster::install::announcer_manifest_with;
use tests::cluster::programs::{ANNOUNCER, CLOUD_PROVIDER};
use tests::cluster::service::TestService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{LATER, SOON, SYSTEM, apply, wait};
use tests::control_planes::static_pods::StaticPods;
use tests::control_planes::{ControlPlanes, PORT};
use tests::e2e_hosts::VIPS;
use tests::failover::cable::{Cut, pull_until};
use tests::failover::{Verdict, client_probes::Watch};
use tests::lan::Lan;
use tests::local::{ScratchFile, root};
use tests::process::put_back;
use tests::segment::reachability::Reach;
use tests::traefik::{self, await_pages, send_requests};
use tokio::time::Instant;
use types::annotations::LOADBALANCER_IPS;

fn ports(numbers: &[u16]) -> Value {
    let port =
        |number| json!({"name": format!("port-{number}"), "port": number, "targetPort": 8080});
    json!({"spec": {"ports": numbers.iter().map(port).collect::<Vec<_>>()}})
}

/// Returns what clients of the API server have seen during `action`.
async fn watching(watch: &Watch, action: impl Future<Output = Result<()>>) -> Result<Verdict> {
    let mark = watch.mark();
    action.await?;
    let verdict = watch.since(&mark);
    println!("API server: {}", verdict.told());
    ensure!(verdict.moves == 0, "a Service has moved the address: {verdict:?}");
    Ok(verdict)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_follows_the_address_and_never_moves_it() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let (cluster, bed) = (&control_planes.cluster, &control_planes.cluster.bed);
    let _programs = Finally(|| {
        let sets = [format!("daemonset/{ANNOUNCER}"), format!("statefulset/{CLOUD_PROVIDER}")];
        put_back("kubectl", &["-n", SYSTEM, "delete", "--cascade=foreground", &sets[0], &sets[1]]);
    });
    let workspace = Workspace::empty(cluster, "ingress").await?;
    let manifest = announcer_manifest_with("svc_control_plane_namespaces", &workspace.name)?;
    apply(ScratchFile::with(&manifest)?.path()).await?;
    apply(&root().join("manifests/cloud-provider.yaml")).await?;
    cluster.await_cloud_provider().await?;
    let request = json!({"metadata": {"annotations": {LOADBALANCER_IPS: VIPS[0]}}});
    let service = traefik::install(&workspace, &request).await?;
    await_pages(bed, VIPS[0]).await?;

    let mut watch = control_planes.watch().await?;
    let count_failures = async |_| Ok(send_requests(bed, VIPS[0], Instant::now(), 60).await.len());
    let (pulled, failed) =
        pull_until(&mut StaticPods(&control_planes), &mut watch, Cut::Cable, count_failures)
            .await?;
    println!("API server: {}; Traefik: {failed} of 60 requests failed", pulled.verdict.told());
    ensure!(pulled.verdict.moves == 1, "{:?}", pulled.verdict);
    // A third of Traefik's own connections go to the backend on the lost node.
    ensure!(failed < 45, "{failed} of 60 requests failed after the address had moved");
    await_pages(bed, VIPS[0]).await?;

    let edited = watching(&watch, add_port(bed, &service)).await?;
    ensure!(edited.all_visits().failed == 0, "{edited:?}");
    watching(&watch, ask_for_port_of_api_server(bed, &service)).await?;
    let deleted = watching(&watch, delete(bed, &service)).await?;
    ensure!(deleted.all_visits().failed == 0, "{deleted:?}");
    Ok(())
}

async fn add_port(lan: &Lan, service: &TestService) -> Result<()> {
    service.change(&ports(&[80, 8000])).await?;
    Reach::start(lan, VIPS[0], 8000)?.first_answer(LATER).await?;
    await_pages(lan, VIPS[0]).await
}

/// kube-proxy may serve that port until the status is emptied, so failed handshakes are only printed.
async fn ask_for_port_of_api_server(lan: &Lan, service: &TestService) -> Result<()> {
    service.change(&ports(&[80, PORT])).await?;
    service.loses_its_addresses().await?;
    let refusal = service.event("AddressTaken", SOON).await?.message.unwrap_or_default();
    ensure!(refusal.contains("for the API server"), "{refusal}");
    Reach::handshakes(lan, VIPS[0], PORT)?.first_answer(SOON).await?;
    service.change(&ports(&[80])).await?;
    await_pages(lan, VIPS[0]).await
}

async fn delete(lan: &Lan, service: &TestService) -> Result<()> {
    service.delete().await?;
    wait::answer("the removal of kube-proxy's rules", LATER, || async {
        let failures = send_requests(lan, VIPS[0], Instant::now(), 20).await;
        ensure!(failures.len() == 20, "Traefik still answers");
        Ok(())
    })
    .await
}
