//! A node without kube-vip is lost while the API server is away. The pods are in the hosts' networks, and a mock of kube-proxy with
//! an unusual mark chooses the one on that node for every connection.

use anyhow::{Result, ensure};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, PostParams};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::{Lan, netns_socket};
use tests::lost_nodes::{await_all_answering, await_avoided, mock_proxy_pages, nft};
use tests::peers::backends::{Session, serve};
use tests::process::output;
use tests::wait::{self, LATER, SOON};
use tokio::net::UdpSocket;
use tokio::time::timeout;

const ANNOUNCERS: [&str; 2] = ["n1", "n2"];
const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
const PORT: u16 = 90;
const POD_PORT: u16 = 9_000;

fn proxy_rules() -> String {
    let [v4, v6] = VIPS;
    let marked = format!("meta l4proto {{ tcp, udp }} th dport {PORT} meta mark set 8");
    format!(
        "table inet proxy {{
           chain services {{
             type nat hook prerouting priority dstnat
             ip daddr {v4} {marked} dnat ip to 198.18.0.13:{POD_PORT}
             ip6 daddr {v6} {marked} dnat ip6 to [fd98:18::13]:{POD_PORT}
           }}
           chain forwarding {{
             type filter hook forward priority filter
             ct state new meta mark != 8 drop
           }}
           chain masquerading {{
             type nat hook postrouting priority srcnat
             meta mark 8 masquerade
           }}
         }}"
    )
}

async fn create_slices(segment: &BareSegment) -> Result<()> {
    let slices: Api<EndpointSlice> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    for (family, prefix) in [("IPv4", "198.18.0.1"), ("IPv6", "fd98:18::1")] {
        let endpoints = [1, 2, 3].map(|number| json!({"addresses": [format!("{prefix}{number}")], "nodeName": format!("n{number}")}));
        let slice = serde_json::from_value(json!({
            "metadata": {"generateName": "web-", "labels": {"kubernetes.io/service-name": "web"}},
            "addressType": family,
            "endpoints": endpoints,
            "ports": [{"name": "udp", "port": POD_PORT, "protocol": "UDP"}, {"name": "tcp", "port": POD_PORT}],
        }))?;
        slices.create(&PostParams::default(), &slice).await?;
    }
    Ok(())
}

/// Creates the Service, and waits until both announcers have seen its status.
async fn expose(segment: &BareSegment) -> Result<()> {
    let ports =
        json!([{"name": "tcp", "port": PORT}, {"name": "udp", "port": PORT, "protocol": "UDP"}]);
    let service = segment.create_service("web", &VIPS, &json!({"spec": {"ports": ports}})).await?;
    ensure!(service.addresses().await?.len() == VIPS.len(), "the status lacks an address");
    // A watch delivers in order.
    segment.expose("later", &[ipv4(101)], &["n1".to_owned()]).await?.addresses().await?;
    for node in ANNOUNCERS {
        wait::answer("the later Service", SOON, || async {
            ensure!(segment.status_of(node).await?.services.len() == 2, "{node} lacks it");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

fn open_flow(lan: &Lan, vip: IpAddr) -> Result<UdpSocket> {
    let any = if vip.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = netns_socket::on_host(lan, CLIENT, || Ok(std::net::UdpSocket::bind(any)?))?;
    socket.connect((vip, PORT))?;
    socket.set_nonblocking(true)?;
    Ok(UdpSocket::from_std(socket)?)
}

async fn await_answer_from(flow: &UdpSocket, nodes: &[&str]) -> Result<()> {
    wait::answer(&format!("a datagram from one of {nodes:?}"), SOON, || async {
        flow.send(b"?").await?;
        let mut name = Vec::<u8>::with_capacity(64);
        timeout(Duration::from_millis(500), flow.recv_buf(&mut name)).await??;
        let name = String::from_utf8(name)?;
        ensure!(nodes.contains(&name.trim()), "{name} has answered");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_node_gets_no_new_traffic_and_keeps_its_tcp_connections() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let mut pods = Vec::new();
    for node in segment.nodes() {
        pods.push(serve(&segment, node, POD_PORT, node).await?);
    }
    create_slices(&segment).await?;
    let _proxies = mock_proxy_pages(&segment)?;
    for node in ANNOUNCERS {
        nft(&segment, node, &proxy_rules()).await?;
        segment.start_announcer(node, &[])?;
    }
    expose(&segment).await?;
    for node in ANNOUNCERS {
        await_all_answering(&segment, node).await?;
    }
    segment.api_way_of_all(Way::Refused).await?;
    let mut flows = Vec::new();
    let mut sessions = Vec::new();
    for vip in VIPS {
        let flow = open_flow(&segment, vip)?;
        await_answer_from(&flow, &["n3"]).await?;
        flows.push(flow);
        sessions.push(Session::open(&segment, SocketAddr::new(vip, PORT)).await?);
    }

    let fault = segment.detach("n3").await?;
    for node in ANNOUNCERS {
        await_avoided(&segment, node, "n3").await?;
    }
    for vip in VIPS {
        let new = Session::open_many(&segment, SocketAddr::new(vip, PORT), 40).await?;
        let backends: BTreeSet<&str> = new.iter().map(|session| session.backend.as_str()).collect();
        assert_eq!(backends, BTreeSet::from(ANNOUNCERS), "{vip}");
    }
    for flow in &flows {
        await_answer_from(flow, &ANNOUNCERS).await?;
    }
    let metrics = segment.metrics_of("n1").await?;
    ensure!(metrics.contains("node_avoided_since_seconds{lost_node=\"n3\"}"), "{metrics}");
    let rules = nft(&segment, "n1", "list ruleset ip").await?;
    ensure!(
        rules.contains("198.18.0.100 timeout 15s"),
        "the rules would outlast the process: {rules}"
    );

    fault.mend();
    for node in ANNOUNCERS {
        await_all_answering(&segment, node).await?;
    }
    for session in &mut sessions {
        assert_eq!(session.backend, "n3");
        session.echo().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_nodes_blames_the_other_only_while_it_reaches_the_api() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let _proxies = mock_proxy_pages(&segment)?;
    create_slices(&segment).await?;
    segment.start_announcer("n1", &[])?;
    let ports = json!({"spec": {"ports": [{"name": "tcp", "port": PORT}]}});
    segment.create_service("web", &VIPS, &ports).await?.addresses_within(LATER).await?;
    await_all_answering(&segment, "n1").await?;
    let selector = "--field-selector=reason=NodeAvoided";
    let events = || output(segment.api.kubectl(&["get", "events", "-A", "-o=name", selector]));

    // This is what n1 sees when it is cut off itself. An Event would wait in its queue.
    segment.api_way("n1", Way::Silent).await?;
    let cut = segment.detach("n2").await?;
    await_avoided(&segment, "n1", "n2").await?;
    cut.mend();
    await_all_answering(&segment, "n1").await?;
    segment.api_way("n1", Way::Open).await?;
    segment
        .expose("later", &[ipv4(101)], &["n1".to_owned()])
        .await?
        .addresses_within(LATER)
        .await?;
    assert_eq!(events().await?.trim(), "");

    let _loss = segment.detach("n2").await?;
    wait::answer("the Event", LATER, || async {
        ensure!(!events().await?.trim().is_empty(), "there is none");
        Ok(())
    })
    .await
}
