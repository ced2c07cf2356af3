//! What needs the kernel of a distribution: `make soak` runs it in a virtual machine (tests/platforms/vm.sh).

use anyhow::{Context, Result};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, PostParams};
use serde_json::json;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{ScratchFile, cloud_provider};
use tests::network_scenario::{BACKEND_PORT, NetworkScenario, SERVICES};
use tests::peers::backends::serve;
use tests::process::{Running, output};

/// The machine is emulated.
const SLOW_HELLOS: [(&str, &str); 1] = [("vip_hello_interval", "500ms")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_answer_move_and_lease_with_ipvs_kube_proxy() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    // A host of the segment stands for the pod, so all packets to it are masqueraded.
    let _backend = serve(&segment, "judge", BACKEND_PORT, "judge").await?;
    let slices: Api<EndpointSlice> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    for (service, (family, address)) in SERVICES
        .into_iter()
        .flat_map(|service| [(service, ("IPv4", ipv4(251))), (service, ("IPv6", ipv6(251)))])
    {
        let ports = ["TCP", "UDP"]
            .map(|protocol| json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": BACKEND_PORT}));
        let slice = json!({
            "metadata": {"generateName": format!("{service}-"), "labels": {"kubernetes.io/service-name": service}},
            "addressType": family, "endpoints": [{"addresses": [address]}], "ports": ports,
        });
        slices.create(&PostParams::default(), &serde_json::from_value(slice)?).await?;
    }
    let config = json!({
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", "mode": "ipvs",
        "ipvs": {"strictARP": true}, "iptables": {"masqueradeAll": true}, "conntrack": {"maxPerCore": 0, "min": 0},
        "clientConnection": {"kubeconfig": segment.api.admin()},
    });
    let (config, mut proxies) = (ScratchFile::with(&config.to_string())?, Vec::new());
    for node in segment.nodes() {
        let mut command = segment.on(node, &segment.api.program("kube-proxy").to_string_lossy());
        command.arg("--config").arg(config.path()).args(["--hostname-override", node]);
        proxies.push(Running::start(command)?);
        wait::answer("kube-proxy", LATER * 2, || async {
            let mut command = segment.on(node, "ipvsadm");
            command.arg("-Ln");
            output(command).await?.contains("10.96.0.1:443").then_some(()).context("no rule yet")
        })
        .await
        .with_context(|| proxies.iter().map(Running::last_lines).collect::<String>())?;
    }
    let _provider = cloud_provider(segment.api.provider())?;
    segment.start_announcers(&SLOW_HELLOS)?;
    let scenario = NetworkScenario {
        lan: &segment,
        client: segment.api.client.clone(),
        namespace: NAMESPACE,
        keeps_connections: true,
    };
    scenario.play().await.with_context(|| segment.last_lines())
}
