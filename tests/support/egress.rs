//! Connections that pods open to a server behind the router, with both ends in this process.

use crate::cluster::workspace::Workspace;
use crate::cluster::{LATER, SOON, wait};
use crate::lan::Lan;
use crate::lan::netns_socket::{self, connect_in};
use crate::process::output;
use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod as PodObject;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// The first host behind the router.
pub const SERVER: &str = "server";
/// Its addresses.
pub const SERVER_IPS: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(198, 19, 1, 2)),
    IpAddr::V6(Ipv6Addr::new(0xfd98, 0x19, 1, 0, 0, 0, 0, 2)),
];
/// What the init container of the guide runs.
pub const WAIT_SCRIPT: &str =
    r#"until wget -qO- "http://$HOST_IP:2112/egress" | grep -qF "$POD_UID"; do sleep 1; done"#;

/// The network of a pod.
#[derive(Debug, Clone)]
pub struct Pod {
    /// Its name.
    pub name: String,
    /// Its node.
    pub node: String,
    /// The file of its network namespace.
    pub namespace: String,
}

/// Both ends of a TCP connection.
#[derive(Debug)]
pub struct Flow {
    /// The node of the pod.
    pub node: String,
    /// Whom the server sees.
    pub source: SocketAddr,
    /// The end in the pod.
    pub pod: TcpStream,
    /// The other one.
    pub server: TcpStream,
}

/// A port on all addresses of a host.
#[derive(Debug)]
pub struct Server(TcpListener);

impl Server {
    /// Listens on `port` of `host`.
    ///
    /// # Errors
    /// The port is taken.
    pub fn listen(lan: &Lan, host: &str, port: u16) -> Result<Self> {
        netns_socket::listen(lan, host, (Ipv6Addr::UNSPECIFIED, port).into()).map(Self)
    }

    /// Opens a connection from `pod` to this server's address `ip`; one at a time.
    ///
    /// # Errors
    /// It is not established within `deadline`.
    pub async fn try_open(&self, pod: &Pod, ip: IpAddr, deadline: Duration) -> Result<Flow> {
        let target = SocketAddr::new(ip, self.0.local_addr()?.port());
        let open = async {
            let stream = connect_in(&pod.namespace, target).await?;
            let (server, source) = self.0.accept().await?;
            let source = SocketAddr::new(source.ip().to_canonical(), source.port());
            anyhow::Ok(Flow { node: pod.node.clone(), source, pod: stream, server })
        };
        let opened = timeout(deadline, open).await.unwrap_or_else(|late| Err(late.into()));
        opened.with_context(|| format!("a connection of {}", pod.name))
    }

    /// The same for one that has to work.
    ///
    /// # Errors
    /// It does not.
    pub async fn open(&self, pod: &Pod, ip: IpAddr) -> Result<Flow> {
        self.try_open(pod, ip, SOON).await
    }

    /// Opens connections until one comes from `source`, and returns that.
    ///
    /// # Errors
    /// None does in time.
    pub async fn await_source(&self, pod: &Pod, ip: IpAddr, source: IpAddr) -> Result<Flow> {
        wait::answer(&format!("{} to connect from {source}", pod.name), SOON, || async {
            let flow = self.try_open(pod, ip, Duration::from_secs(2)).await?;
            ensure!(flow.source.ip() == source, "it comes from {}", flow.source);
            Ok(flow)
        })
        .await
    }
}

impl Flow {
    /// Has the server speak first, and the pod answer.
    ///
    /// # Errors
    /// It has ended, or hangs.
    pub async fn check(&mut self) -> Result<()> {
        let exchange = async {
            self.server.write_u8(1).await?;
            self.pod.read_u8().await?;
            self.pod.write_u8(2).await?;
            self.server.read_u8().await
        };
        let result = timeout(SOON, exchange).await.unwrap_or_else(|late| Err(late.into()));
        result
            .map(drop)
            .with_context(|| format!("a connection from {} on {}", self.source, self.node))
    }
}

/// Checks all `flows` at once.
///
/// # Errors
/// One has ended after `event`, or hangs.
pub async fn ensure_kept<'a>(
    flows: impl IntoIterator<Item = &'a mut Flow>,
    event: &str,
) -> Result<()> {
    let results = join_all(flows.into_iter().map(Flow::check)).await;
    let (all, broken) = (results.len(), results.iter().filter(|result| result.is_err()).count());
    ensure!(all > 0, "no connection to check after {event}");
    results
        .into_iter()
        .collect::<Result<()>>()
        .with_context(|| format!("{broken} of {all} broke after {event}"))
}

/// Returns the node that has `address`.
///
/// # Errors
/// None of `among` gets it.
pub async fn owner(lan: &Lan, address: IpAddr, among: &[&'static str]) -> Result<&'static str> {
    wait::answer(&format!("one of {among:?} to own {address}"), LATER, || async {
        for node in among {
            if lan.addresses(node).await?.contains(&address) {
                return Ok(*node);
            }
        }
        anyhow::bail!("none does")
    })
    .await
}

/// Returns what an HTTP endpoint of the announcer on `node` says.
///
/// # Errors
/// It does not answer.
pub async fn page(lan: &Lan, node: &str, path: &str) -> Result<String> {
    let mut curl = lan.on(node, "curl");
    curl.args(["--silent", &format!("127.0.0.1:2112{path}")]);
    output(curl).await
}

/// Returns the part of the spec of a pod that keeps it from starting before it is covered.
#[must_use]
pub fn waiting_pod() -> Value {
    let variable =
        |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    json!({"initContainers": [{
        "name": "wait-for-egress", "image": "docker.io/library/busybox:bed", "imagePullPolicy": "IfNotPresent",
        "command": ["/bin/sh", "-c", WAIT_SCRIPT],
        "env": [variable("HOST_IP", "status.hostIP"), variable("POD_UID", "metadata.uid")],
    }]})
}

/// Returns the ID of a process of the pod with this name.
///
/// # Errors
/// It has none.
pub fn process_in(pod: &str) -> Result<String> {
    let variable = format!("\0HOSTNAME={pod}\0");
    let is_in_pod = |pid: &String| {
        let environment = std::fs::read_to_string(format!("/proc/{pid}/environ"));
        environment.is_ok_and(|text| format!("\0{text}").contains(&variable))
    };
    let processes = std::fs::read_dir("/proc")?.flatten();
    processes
        .filter_map(|entry| entry.file_name().into_string().ok())
        .find(is_in_pod)
        .with_context(|| format!("{pod} has no process"))
}

impl Workspace {
    /// Returns the running pods with the label `app`.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn pod_networks(&self, app: &str) -> Result<Vec<Pod>> {
        let pods: Api<PodObject> = Api::namespaced(self.cluster.client.clone(), &self.name);
        let listed = pods.list(&ListParams::default().labels(&format!("app={app}"))).await?;
        let network = |pod: PodObject| {
            let name = pod.name_any();
            let node = pod.spec.and_then(|spec| spec.node_name).context("a pod without a node")?;
            Ok(Pod { namespace: format!("/proc/{}/ns/net", process_in(&name)?), name, node })
        };
        listed.into_iter().map(network).collect()
    }
}
