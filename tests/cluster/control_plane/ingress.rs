//! Traefik on the control-plane address, with static pods for the address and a DaemonSet for Services.

use super::pod_and_daemonset::Finally;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::cell::Cell;
use tests::cluster::install::announcer_manifest_with;
use tests::cluster::programs::{ANNOUNCER, CLOUD_PROVIDER};
use tests::cluster::service::TestService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{LATER, SOON, SYSTEM, apply, wait};
use tests::control_planes::static_pods::StaticPods;
use tests::control_planes::{ControlPlanes, PORT};
use tests::e2e_hosts::{CLIENT, VIPS, authority};
use tests::failover::cable::{Cut, pull_until};
use tests::failover::client_probes::Watch;
use tests::lan::Lan;
use tests::local::{ScratchFile, root};
use tests::process::{put_back, run};
use tests::segment::reachability::Reach;
use tests::traefik::{self, await_pages, send_requests};
use tokio::time::Instant;
use types::annotations::LOADBALANCER_IPS;

fn ports(numbers: &[u16]) -> Value {
    let port =
        |number| json!({"name": format!("port-{number}"), "port": number, "targetPort": 8080});
    json!({"spec": {"ports": numbers.iter().map(port).collect::<Vec<_>>()}})
}

/// Asks the API server on a new connection each time, until `is_done`. Returns the number of requests, and of failed ones.
///
/// The handshakes of a `Watch` would not do: they also count an API server that is slow for a moment.
async fn ask_api_server(lan: &Lan, is_done: &Cell<bool>) -> Result<(usize, usize)> {
    let url = format!("https://{}/version", authority(VIPS[0], PORT));
    let (mut requests, mut failed) = (0, 0);
    while !is_done.get() {
        let mut curl = lan.on(CLIENT, "curl");
        curl.args(["--silent", "--insecure", "--fail", "--max-time", "10", &url]);
        // Reading the CAs of the system would take most of the time.
        curl.args(["--cacert", "/dev/null", "--capath", "/dev/null"]);
        requests += 1;
        failed += usize::from(!run(curl).await?.status.success());
    }
    Ok((requests, failed))
}

/// Returns how many requests to the API server have failed during `action`, which must not move the address.
#[expect(clippy::print_stdout, reason = "the counts are the result")]
async fn count_failures(
    lan: &Lan,
    watch: &Watch,
    action: impl Future<Output = Result<()>>,
) -> Result<usize> {
    let (mark, is_done) = (watch.mark(), Cell::new(false));
    let acting = async {
        action.await?;
        is_done.set(true);
        Ok(())
    };
    let ((), (requests, failed)) = tokio::try_join!(acting, ask_api_server(lan, &is_done))?;
    println!("API server: {failed} of {requests} requests failed");
    let verdict = watch.since(&mark);
    ensure!(verdict.moves == 0, "a Service has moved the address: {verdict:?}");
    Ok(failed)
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
    let ask_traefik = async |_| Ok(send_requests(bed, VIPS[0], Instant::now(), 60).await.len());
    let (pulled, failed) =
        pull_until(&mut StaticPods(&control_planes), &mut watch, Cut::Cable, ask_traefik).await?;
    println!("API server: {}; Traefik: {failed} of 60 requests failed", pulled.verdict.told());
    ensure!(pulled.verdict.moves == 1, "{:?}", pulled.verdict);
    // A third of Traefik's own connections go to the backend on the lost node.
    ensure!(failed < 45, "{failed} of 60 requests failed after the address had moved");
    await_pages(bed, VIPS[0]).await?;

    assert_eq!(count_failures(bed, &watch, add_port(bed, &service)).await?, 0);
    count_failures(bed, &watch, ask_for_port_of_api_server(bed, &service)).await?;
    assert_eq!(count_failures(bed, &watch, delete(bed, &service)).await?, 0);
    Ok(())
}

async fn add_port(lan: &Lan, service: &TestService) -> Result<()> {
    service.change(&ports(&[80, 8000])).await?;
    Reach::start(lan, VIPS[0], 8000)?.first_answer(LATER).await?;
    await_pages(lan, VIPS[0]).await
}

/// kube-proxy may serve that port until the status is emptied, so failed requests are only printed.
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
