//! What has to work with every proxy, network plugin and version of Kubernetes: an address from the pool, TCP and UDP through it, a closed
//! port, kept connections, a DHCP lease, and a pulled cable.
#![allow(clippy::print_stdout, reason = "the measured gaps belong in the output of the test")]

use crate::cluster::service::{ECHO, NewService, TestService};
use crate::cluster::{LATER, SYSTEM, wait};
use crate::dhcp_servers::DhcpServer;
use crate::e2e_hosts::CLIENT;
use crate::lan::Lan;
use crate::lan::netns_socket::{self, on_host};
use crate::segment::echo_clients::{EchoClients, connect};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, Node, Service};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::json;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::timeout;
use types::annotations::{LOADBALANCER_IPS, VIP_HOST};

/// Port on which `probe serve` has to be the endpoint of the Services.
pub const BACKEND_PORT: u16 = 8082;
const KUBELET_PORT: u16 = 10_250;
/// Names of the Services.
pub const SERVICES: [&str; 2] = ["pooled", "leased"];

/// A cluster of the nodes n1 to n3 with both programs. The endpoints are not on n2 or n3.
pub struct NetworkScenario<'a> {
    /// The segment.
    pub lan: &'a Lan,
    /// A client with every right.
    pub client: Client,
    /// Where the Services are made.
    pub namespace: &'a str,
    /// Packets pass netfilter. Otherwise connections may end at a move, but must not hang.
    pub keeps_connections: bool,
}

impl NetworkScenario<'_> {
    /// Plays it, and prints each step that has passed.
    ///
    /// # Errors
    /// A step fails.
    pub async fn play(&self) -> Result<()> {
        let [pooled, leased] = SERVICES;
        self.set_cordoned("n1", true).await?;
        let pools = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip"},
            "data": {"cidr-global": "198.18.0.100/32,fd98:18::100/128"}});
        let config_maps: Api<ConfigMap> = Api::namespaced(self.client.clone(), SYSTEM);
        config_maps
            .patch("kubevip", &PatchParams::apply("tests").force(), &Patch::Apply(&pools))
            .await?;
        let (service, addresses) = self.expose(NewService::called(pooled)).await?;
        self.reach(&addresses, "the main job").await?;
        self.await_closed_port(&addresses).await?;

        let owner = next_owner(&service, "n1").await?;
        let mut clients = EchoClients::default();
        clients.open(self.lan, CLIENT, &addresses, 5).await?;
        self.set_cordoned(&owner, true).await?;
        let next = next_owner(&service, &owner).await?;
        self.await_removal(&owner, &addresses).await?;
        self.reach(&addresses, "a cordon").await?;
        self.await_closed_port(&addresses).await?;
        if self.keeps_connections {
            clients.ensure_kept("a cordon").await?;
            println!("passed: kept connections");
        } else {
            println!("passed: no connection hangs, {} have ended", clients.report().await?.broken);
        }
        drop(clients);
        self.set_cordoned(&owner, false).await?;

        let _server = DhcpServer::dnsmasq(self.lan, 120..=140, "--no-ping").await?;
        let any: Vec<_> = addresses
            .iter()
            .map(|address| if address.is_ipv4() { "0.0.0.0" } else { "::" })
            .collect();
        let (_, leases) = self
            .expose(NewService::called(leased).annotated(LOADBALANCER_IPS, &any.join(",")))
            .await?;
        self.reach(&leases, "a DHCP lease").await?;

        let _cable = self.lan.cut(&next).await?;
        self.reach(&[addresses, leases].concat(), "a pulled cable").await
    }

    /// Creates a Service with all families of the cluster, and waits for an address of each.
    async fn expose(&self, wanted: NewService) -> Result<(TestService, Vec<IpAddr>)> {
        let port = |protocol: &str| json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": ECHO, "targetPort": BACKEND_PORT});
        let spec = json!({"spec": {"ipFamilyPolicy": "PreferDualStack", "ports": [port("TCP"), port("UDP")]}});
        let services: Api<Service> = Api::namespaced(self.client.clone(), self.namespace);
        let made = services
            .create(
                &PostParams::default(),
                &serde_json::from_value(wanted.with(&spec).into_json())?,
            )
            .await?;
        let service = TestService::new(services, &made);
        let count = made.spec.and_then(|spec| spec.ip_families).context("no families")?.len();
        let all = |service: &Service| {
            Some(crate::cluster::service::reported(service))
                .filter(|addresses| addresses.len() == count)
        };
        let addresses = service.becomes("an address of each family", LATER, all).await?;
        Ok((service, addresses))
    }

    async fn set_cordoned(&self, node: &str, unschedulable: bool) -> Result<()> {
        let patch = Patch::Merge(json!({"spec": {"unschedulable": unschedulable}}));
        Ok(Api::<Node>::all(self.client.clone())
            .patch(node, &PatchParams::default(), &patch)
            .await
            .map(drop)?)
    }

    async fn await_removal(&self, node: &str, addresses: &[IpAddr]) -> Result<()> {
        wait::answer(&format!("{node} to give the addresses away"), LATER, || async {
            let has = self.lan.addresses_on_segment(node).await?;
            (!addresses.iter().any(|address| has.contains(address)))
                .then_some(())
                .context("it has them")
        })
        .await
    }

    /// Waits until the port of the kubelet is silent on each address. Without the port filter it would accept or refuse.
    async fn await_closed_port(&self, addresses: &[IpAddr]) -> Result<()> {
        for address in addresses.iter().copied() {
            let kubelet = SocketAddr::new(address, KUBELET_PORT);
            wait::answer(&format!("silence at {kubelet}"), LATER, || async {
                let attempt = netns_socket::connect(self.lan, CLIENT, kubelet);
                let answer = timeout(Duration::from_secs(1), attempt).await;
                ensure!(answer.is_err(), "{answer:?}");
                Ok(())
            })
            .await?;
        }
        println!("passed: a closed port, {addresses:?}");
        Ok(())
    }

    /// Waits until the backend answers the client on each address, by TCP and by UDP.
    async fn reach(&self, addresses: &[IpAddr], step: &str) -> Result<()> {
        for address in addresses.iter().copied() {
            wait::answer(&format!("TCP and UDP to {address}, for {step}"), LATER, || async {
                timeout(Duration::from_secs(3), connect(self.lan, CLIENT, address)).await??;
                let socket =
                    on_host(self.lan, CLIENT, || Ok(std::net::UdpSocket::bind("[::]:0")?))?;
                socket.set_nonblocking(true)?;
                let socket = UdpSocket::from_std(socket)?;
                socket.connect((address, ECHO)).await?;
                socket.send(b"?").await?;
                Ok(timeout(Duration::from_secs(1), socket.recv(&mut [0; 64])).await?.map(drop)?)
            })
            .await?;
        }
        println!("passed: {step}, {addresses:?}");
        Ok(())
    }
}

/// Waits until a worker other than `node` owns the addresses of `service`.
async fn next_owner(service: &TestService, node: &str) -> Result<String> {
    let other = |service: &Service| {
        service
            .metadata
            .annotations
            .as_ref()?
            .get(VIP_HOST)
            .filter(|host| *host != node && *host != "n1")
            .cloned()
    };
    service.becomes("another owner", LATER, other).await
}
