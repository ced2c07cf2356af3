//! kube-vip gets SIGTERM, and what it has announced goes on serving or does not. The pods are in
//! the hosts' networks.

use super::health::{CONTROL_PLANE, await_owner, local_server};
use super::pauses::ensure_no_takeover;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, PostParams};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{ipv4, number_of};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lost_nodes::nft;
use tests::peers::backends::serve;
use tests::segment::{answering, carrying};

const POD_PORT: u16 = 9_000;
const INGRESS: IpAddr = ipv4(100);

/// Creates a Service with the policy Local and a pod on each node. Returns its health check port.
async fn expose_local(segment: &BareSegment, address: IpAddr, pod_port: u16) -> Result<u16> {
    let name = format!("port-{pod_port}");
    let mut endpoints = Vec::new();
    for node in segment.nodes() {
        endpoints.push(json!({"addresses": [ipv4(number_of(node)?)], "nodeName": node}));
    }
    let slice = serde_json::from_value(json!({
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": endpoints,
        "ports": [{"port": pod_port}],
    }))?;
    let slices: Api<EndpointSlice> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    slices.create(&PostParams::default(), &slice).await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let service = segment.create_service(&name, &[address], &local).await?;
    let port = service.now().await?.spec.and_then(|spec| spec.health_check_node_port);
    Ok(port.context("no healthCheckNodePort")?.try_into()?)
}

/// Starts the announcers so that n1 owns `addresses`.
async fn start_with_owner_n1(segment: &mut BareSegment, addresses: &[IpAddr]) -> Result<()> {
    segment.start_announcer("n1", &[])?;
    for address in addresses {
        await_owner(segment, *address, "n1").await?;
    }
    segment.start_announcer("n2", &[])?;
    segment.settled().await
}

async fn end_announcer(segment: &mut BareSegment, node: &str) -> Result<()> {
    let process = segment.announcer(node)?;
    process.signal("TERM").await?;
    ensure!(process.ended(LATER).await?.success(), "{}", process.last_lines());
    Ok(())
}

/// Waits until n2 has `addresses`, because its handshakes have failed.
async fn await_takeover_by_check(segment: &mut BareSegment, addresses: &[IpAddr]) -> Result<()> {
    let warning = "TCP handshakes with what served there fail";
    let is_logged = |line: &str| line.contains(warning).then_some(());
    segment.announcer("n2")?.line(0, is_logged, warning, SOON).await?;
    // SOON is over before the kernel of n1 would stop answering by itself.
    wait::answer("the addresses on n2", SOON, || async {
        for address in addresses {
            ensure!(carrying(segment, *address).await?.contains("n2"), "it lacks {address}");
        }
        Ok(())
    })
    .await
}

/// Waits until n2 has sent twice as many handshakes to `port` of n1 as a takeover needs.
async fn await_rounds(segment: &BareSegment, port: u16) -> Result<()> {
    let chain = format!("chain syn{port} {{ type filter hook prerouting priority raw;");
    let rule = format!("iifname eth0 tcp dport {port} tcp flags syn counter");
    nft(segment, "n1", &format!("table inet count {{ {chain} {rule}; }}; }}")).await?;
    wait::answer(&format!("handshakes with port {port}"), SOON, || async {
        let listing = nft(segment, "n1", &format!("list chain inet count syn{port}")).await?;
        let count = listing.split_whitespace().skip_while(|word| *word != "packets").nth(1);
        ensure!(count.context("no counter")?.parse::<u32>()? >= 8, "{listing}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn all_addresses_leave_a_node_whose_pods_end_with_kube_vip() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let owners_pod = serve(&segment, "n1", POD_PORT, "n1").await?;
    let _other_pod = serve(&segment, "n2", POD_PORT, "n2").await?;
    expose_local(&segment, INGRESS, POD_PORT).await?;
    segment.expose("web", &[ipv4(101)], segment.nodes()).await?;
    let addresses = [INGRESS, ipv4(101)];
    start_with_owner_n1(&mut segment, &addresses).await?;

    drop(owners_pod);
    end_announcer(&mut segment, "n1").await?;
    await_takeover_by_check(&mut segment, &addresses).await
}

#[tokio::test]
async fn restart_moves_nothing_for_a_dead_port_or_a_filter() -> Result<()> {
    let (dead_port, filtered_port) = (POD_PORT + 1, POD_PORT + 2);
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let mut pods = Vec::new();
    for node in segment.nodes() {
        for port in [POD_PORT, filtered_port] {
            pods.push(serve(&segment, node, port, node).await?);
        }
    }
    // As the network policies of kube-router do it.
    let reject = format!("iifname eth0 tcp dport {filtered_port} reject");
    let chain = format!("chain input {{ type filter hook input priority 0; {reject}; }}");
    nft(&segment, "n1", &format!("table inet network_policy {{ {chain}; }}")).await?;
    let addresses = [INGRESS, ipv4(101), ipv4(102)];
    for (address, port) in addresses.into_iter().zip([POD_PORT, dead_port, filtered_port]) {
        expose_local(&segment, address, port).await?;
    }
    start_with_owner_n1(&mut segment, &addresses).await?;

    // No kube-proxy answers on the health check ports, as during its upgrade.
    end_announcer(&mut segment, "n1").await?;
    tokio::try_join!(
        await_rounds(&segment, POD_PORT),
        await_rounds(&segment, dead_port),
        await_rounds(&segment, filtered_port),
    )?;
    for address in addresses {
        assert_eq!(carrying(&segment, address).await?, ["n1".to_owned()].into(), "{address}");
    }
    Ok(())
}

#[tokio::test]
async fn failed_pod_moves_the_addresses_when_kube_proxy_ends_too() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let _other_pod = serve(&segment, "n2", POD_PORT, "n2").await?;
    let health_check_port = expose_local(&segment, INGRESS, POD_PORT).await?;
    let proxy = serve(&segment, "n1", health_check_port, "kube-proxy").await?;
    start_with_owner_n1(&mut segment, &[INGRESS]).await?;

    end_announcer(&mut segment, "n1").await?;
    await_rounds(&segment, health_check_port).await?;
    assert_eq!(carrying(&segment, INGRESS).await?, ["n1".to_owned()].into());
    drop(proxy);
    await_takeover_by_check(&mut segment, &[INGRESS]).await
}

#[tokio::test]
async fn control_plane_address_leaves_when_the_api_server_ends_after_kube_vip() -> Result<()> {
    let address = ipv4(200);
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let (server, _uplink_of_n1) = local_server(&segment, "n1").await?;
    let _uplink_of_n2 = ApiUplink::open(&segment, "n2", server.address())?;
    // That server listens on loopback alone, so another one stands for it on the address.
    let checked_port = server.address().port();
    let owners_server = serve(&segment, "n1", POD_PORT, "API server").await?;
    let redirect = format!("tcp dport {checked_port} redirect to {POD_PORT}");
    let chain = format!("chain port {{ type nat hook prerouting priority dstnat; {redirect}; }}");
    nft(&segment, "n1", &format!("table ip api_server {{ {chain}; }}")).await?;
    let (port, kubeconfig) = (checked_port.to_string(), server.kubeconfig()?);
    let kubeconfig = kubeconfig.path().to_string_lossy();
    let mut settings = vec![("port", port.as_str()), ("KUBECONFIG", &*kubeconfig)];
    settings.extend(CONTROL_PLANE);
    for node in ["n1", "n2"] {
        segment.start_announcer(node, &settings)?;
        let healthy = "API server on this host is healthy";
        let is_logged = |line: &str| line.contains(healthy).then_some(());
        segment.announcer(node)?.line(0, is_logged, healthy, LATER).await?;
        await_owner(&segment, address, "n1").await?;
    }

    end_announcer(&mut segment, "n1").await?;
    await_rounds(&segment, checked_port).await?;
    assert_eq!(carrying(&segment, address).await?, ["n1".to_owned()].into());
    drop(owners_server);
    await_takeover_by_check(&mut segment, &[address]).await
}

#[tokio::test]
async fn address_stays_while_the_kubelet_goes_on_and_leaves_when_it_has_ended() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let kubelet = serve(&segment, "n1", 10_248, "kubelet").await?;
    let proxy = serve(&segment, "n1", 10_256, "kube-proxy").await?;
    segment.expose("web", &[INGRESS], segment.nodes()).await?;
    start_with_owner_n1(&mut segment, &[INGRESS]).await?;

    let is_seen = |line: &str| line.contains("kube-proxy on this host is healthy").then_some(());
    segment.announcer("n1")?.line(0, is_seen, "a check of kube-proxy", LATER).await?;
    // An upgrade of the cluster replaces both.
    drop(proxy);
    end_announcer(&mut segment, "n1").await?;
    segment.start_announcer("n1", &[])?;
    let is_back = |line: &str| line.contains("kube-vip restarted on this node").then_some(());
    segment.announcer("n1")?.line(0, is_back, "the end of the restart", LATER).await?;
    segment.settled().await?;
    ensure_no_takeover(&mut segment, "n2")?;

    drop(kubelet);
    end_announcer(&mut segment, "n1").await?;
    ensure!(!carrying(&segment, INGRESS).await?.contains("n1"), "it was left to the kernel");
    await_owner(&segment, INGRESS, "n2").await
}

#[tokio::test]
async fn killed_owner_is_replaced_before_its_fence_time_is_over() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let owners_pod = serve(&segment, "n1", POD_PORT, "n1").await?;
    let _other_pod = serve(&segment, "n2", POD_PORT, "n2").await?;
    expose_local(&segment, INGRESS, POD_PORT).await?;
    // The fence then lasts for 10 s.
    segment.start_announcer("n1", &[("vip_hello_interval", "1s")])?;
    await_owner(&segment, INGRESS, "n1").await?;
    segment.start_announcer("n2", &[])?;

    segment.announcer("n1")?.kill().await?;
    await_rounds(&segment, POD_PORT).await?;
    ensure_no_takeover(&mut segment, "n2")?;
    drop(owners_pod);
    await_takeover_by_check(&mut segment, &[INGRESS]).await?;
    wait::answer("an announcement of n2", SOON, || async {
        ensure!(answering(&segment, INGRESS).await?.contains("n2"));
        Ok(())
    })
    .await?;
    assert_eq!(Vec::from_iter(answering(&segment, INGRESS).await?), ["n2"]);
    Ok(())
}
