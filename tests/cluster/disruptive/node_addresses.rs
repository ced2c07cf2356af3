//! A pool with `addresses: nodes`, with the cloud provider alone and the real kube-proxy.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use tests::cluster::service::{NewService, TestService, reported};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, SOON, wait};
use tests::e2e_hosts::{CLIENT, NODES, ipv4, node_of, number_of};
use tests::lan::{Lan, netns_socket};
use tests::local::root;
use tests::process::{kubectl, output, put_back, run};
use tests::segment::curl;
use tests::segment::echo_clients::round_trip;
use tokio::net::TcpListener;
use types::host_ports;
use types::kubernetes::{Protocol, ServicePort};
use types::ready::READY;

/// The node is uncordoned when this is dropped.
struct Drained(String);

impl Drop for Drained {
    fn drop(&mut self) {
        put_back("kubectl", &["uncordon", &self.0]);
    }
}

fn ports(numbers: &[u16]) -> Value {
    let port =
        |number| json!({"name": format!("port-{number}"), "port": number, "targetPort": 8080});
    json!({"spec": {"ports": numbers.iter().map(port).collect::<Vec<_>>()}})
}

/// Stands in for sshd: repeats what it is told.
async fn echo(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let (mut reader, mut writer) = stream.split();
            tokio::io::copy(&mut reader, &mut writer).await
        });
    }
}

/// Waits until the status lists exactly `nodes`, and each of them serves the page.
async fn await_served_by(lan: &Lan, service: &TestService, nodes: &BTreeSet<String>) -> Result<()> {
    let addresses = service
        .becomes(&format!("the addresses of {nodes:?}"), LATER, |service| {
            let addresses = reported(service);
            let listed = addresses.iter().map(|address| node_of(*address));
            listed.eq(nodes.iter().map(|node| Some(node.as_str()))).then_some(addresses)
        })
        .await?;
    for address in addresses {
        let page =
            wait::answer("the rules of kube-proxy", LATER, || curl(lan, address, 80)).await?;
        ensure!(page.starts_with(GREETING), "{page}");
    }
    Ok(())
}

/// manifests/ports-policy.yaml is deleted when this is dropped.
struct Policy(String);

impl Drop for Policy {
    fn drop(&mut self) {
        put_back("kubectl", &["delete", "-f", &self.0]);
    }
}

/// Checks that the policy refuses an edit to all ports that the programs refuse, and no other edit.
async fn check_policy(service: &TestService) -> Result<()> {
    let policy = Policy(root().join("manifests/ports-policy.yaml").display().to_string());
    output(kubectl(&["apply", "-f", &policy.0])).await?;
    let mut reserved = Vec::new();
    for protocol in [Protocol::Tcp, Protocol::Udp] {
        let all = (1..=u16::MAX).map(|port| ServicePort { protocol, port });
        reserved.extend(all.filter(|port| host_ports::purpose(*port).is_some()));
    }
    let entry = |(index, it): (usize, &ServicePort)| json!({"name": format!("port-{index}"), "port": it.port, "protocol": it.protocol.to_string()});
    let edit =
        json!({"spec": {"ports": reserved.iter().enumerate().map(entry).collect::<Vec<_>>()}});
    let listed = reserved.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let patch = ["-n", &service.namespace, "patch", "service", &service.name, "--dry-run=server"];
    let try_edit =
        |edit: &Value| kubectl(&[&patch[..], &["--type=merge", "-p", &edit.to_string()]].concat());
    wait::answer("the refusal by the policy", SOON, || async {
        let said = run(try_edit(&edit)).await?.stderr;
        ensure!(said.contains(&format!("the nodes need port {listed} on")), "{said}");
        Ok(())
    })
    .await?;
    output(try_edit(&ports(&[80, 443]))).await.map(drop)
}

async fn await_login(lan: &Lan, address: IpAddr) -> Result<()> {
    wait::answer("a new connection to port 22", SOON, || async {
        let mut stream = netns_socket::connect(lan, CLIENT, SocketAddr::new(address, 22)).await?;
        Ok(round_trip(&mut stream).await.map(drop)?)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_follows_nodes_and_pods_and_port_22_stays_with_the_node() -> Result<()> {
    let cluster = Cluster::without_announcers().await?;
    let lan = &cluster.bed;
    let workspace = Workspace::with_backend(&cluster, "hosts").await?;
    let (namespace, mode) = (&workspace.name, std::env::var("BED_PROXY")?);
    let pool = format!("addresses: nodes\nkube-proxy-mode: {mode}\nnamespaces: [{namespace}]");
    let _pool = cluster.pool(&format!("pool-{namespace}"), &pool).await?;
    let with_pods = workspace.nodes_of("web").await?;
    let node = with_pods.last().context("no pod")?.clone();
    let ssh = SocketAddr::new(ipv4(number_of(&node)?), 22);
    tokio::spawn(echo(netns_socket::listen(lan, &node, ssh)?));
    let mut session = netns_socket::connect(lan, CLIENT, ssh).await?;

    let all = NODES.map(str::to_owned).into();
    let service = workspace.expose("web").await?;
    await_served_by(lan, &service, &all).await?;
    let ready = format!("--for=condition={READY}");
    output(kubectl(&["-n", namespace, "wait", &ready, "--timeout=20s", "service/web"])).await?;
    for (name, port, reason) in [("second", 80, "StaticConflict"), ("git", 22, "NotAllowed")] {
        let refused = workspace.create(NewService::called(name).port(port)).await?;
        refused.event(reason, SOON).await?;
        ensure!(reported(&refused.now().await?).is_empty(), "{name} has addresses");
        refused.delete().await?;
    }
    service.change(&ports(&[80, 22])).await?;
    service.loses_its_addresses().await?;
    await_login(lan, ssh.ip()).await?;
    service.change(&ports(&[80])).await?;
    await_served_by(lan, &service, &all).await?;

    service.change(&json!({"spec": {"externalTrafficPolicy": "Local"}})).await?;
    await_served_by(lan, &service, &with_pods).await?;
    let _drained = Drained(node.clone());
    output(kubectl(&["drain", &node, "--pod-selector=app=web", "--timeout=60s"])).await?;
    let remaining = wait::answer("two pods on other nodes", LATER, || async {
        let nodes = workspace.nodes_of("web").await?;
        ensure!(nodes.len() == 2 && !nodes.contains(&node), "they are on {nodes:?}");
        Ok(nodes)
    })
    .await?;
    await_served_by(lan, &service, &remaining).await?;

    check_policy(&service).await?;
    service.delete().await?;
    round_trip(&mut session).await.context("the connection to port 22 has ended")?;
    await_login(lan, ssh.ip()).await
}
