//! Three nodes that masquerade their pods, a server behind the router, and a Service with egress.

use crate::dhcp::fixture::{annotated, shell};
use anyhow::{Context, Result};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use tests::cluster::merge;
use tests::cluster::service::TestService;
use tests::e2e_hosts::{NODES, ipv4, ipv6, number_of};
use tests::egress::{self, Flow, Pod, SERVER, SERVER_IPS, Server};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;

pub(super) const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
pub(super) const EVENT: &str = "EgressUnavailable";
/// What a network plugin has, at the usual priority.
pub(super) const MASQUERADE: &str = "nft 'table inet plugin; delete table inet plugin
    table inet plugin { chain out { type nat hook postrouting priority srcnat
        ip saddr 10.244.0.0/16 ip daddr != 10.244.0.0/16 masquerade
        ip6 saddr fd44::/48 ip6 daddr != fd44::/48 masquerade
    }; }'";

pub(super) struct Scene {
    pub(super) server: Server,
    pub(super) segment: BareSegment,
    addresses: BTreeMap<String, [IpAddr; 2]>,
}

/// Returns the addresses of `node` on the segment.
pub(super) fn node_ips(node: &str) -> Result<[IpAddr; 2]> {
    let number = number_of(node)?;
    Ok([ipv4(number), ipv6(number.into())])
}

impl Scene {
    /// The nodes, without announcers, pods and Services.
    pub(super) async fn make() -> Result<Self> {
        let mut segment = BareSegment::with_slow_hellos(NODES.len()).await?;
        segment.add_beyond(SERVER).await?;
        for (node, number) in NODES.into_iter().zip(11..) {
            let networks = [format!("10.244.{number}.0/24"), format!("fd44:0:0:{number:x}::/64")];
            segment
                .change_node(node, &json!({"spec": {"podCIDR": networks[0], "podCIDRs": networks}}))
                .await?;
            for other in NODES.into_iter().filter(|other| *other != node) {
                let [v4, v6] = &networks;
                let routes = format!(
                    "ip route add {v4} via 198.18.0.{number} && ip route add {v6} via fd98:18::{number}"
                );
                shell(&segment, other, &routes).await?;
            }
            shell(
                &segment,
                node,
                &format!("sysctl -qw net.ipv4.conf.all.rp_filter=1 && {MASQUERADE}"),
            )
            .await?;
        }
        Ok(Self {
            server: Server::listen(&segment, SERVER, 443)?,
            segment,
            addresses: BTreeMap::new(),
        })
    }

    /// The same with announcers, and the Service `mail` with a covered pod on each node.
    pub(super) async fn start(settings: &[(&str, &str)]) -> Result<(Self, TestService, Vec<Pod>)> {
        let mut scene = Self::make().await?;
        scene.segment.start_announcers(settings)?;
        let pods = scene.add_pods(&NODES).await?;
        let service = scene.expose("mail", &VIPS, &[], &pods).await?;
        scene.await_covered(&pods).await?;
        Ok((scene, service, pods))
    }

    pub(super) async fn add_pods(&mut self, nodes: &[&str]) -> Result<Vec<Pod>> {
        let mut pods = Vec::new();
        for node in nodes {
            pods.push(self.add_pod(NAMESPACE, node).await?);
        }
        Ok(pods)
    }

    /// Adds a pod called `p1`, `p2` and so on.
    pub(super) async fn add_pod(&mut self, namespace: &str, node: &str) -> Result<Pod> {
        let (subnet, host) = (number_of(node)?, u8::try_from(self.addresses.len() + 1)?);
        let name = format!("p{host}");
        let v6 = Ipv6Addr::new(0xfd44, 0, 0, subnet.into(), 0, 0, 0, host.into());
        let ips = [Ipv4Addr::new(10, 244, subnet, host).into(), v6.into()];
        self.segment.add_pod(&name, node, ips).await?;
        self.segment.create_pod_object(namespace, &name, node, &ips).await?;
        self.addresses.insert(name.clone(), ips);
        Ok(Pod { namespace: self.segment.path(&name), name, node: node.to_owned() })
    }

    pub(super) fn ips(&self, pod: &Pod) -> Result<[IpAddr; 2]> {
        self.addresses.get(&pod.name).copied().context("no such pod")
    }

    /// Creates a Service with egress and policy Cluster. The names of `annotations` lack their prefix.
    pub(super) async fn expose(
        &self,
        name: &str,
        vips: &[IpAddr],
        annotations: &[(&str, &str)],
        pods: &[Pod],
    ) -> Result<TestService> {
        let mut change = annotated(&[("egress", "true")]);
        merge(&mut change, &annotated(annotations));
        let service = self.segment.create_service(name, vips, &change).await?;
        self.select(name, pods).await?;
        Ok(service)
    }

    /// Makes `pods` the endpoints of the Service `name`. None of them is ready.
    pub(super) async fn select(&self, name: &str, pods: &[Pod]) -> Result<()> {
        let slices: Api<EndpointSlice> =
            Api::namespaced(self.segment.api.client.clone(), NAMESPACE);
        for (index, family) in ["IPv4", "IPv6"].into_iter().enumerate() {
            let endpoint = |pod: &Pod| {
                let ip = self.ips(pod)?.into_iter().nth(index);
                anyhow::Ok(
                    json!({"addresses": [ip], "nodeName": pod.node, "conditions": {"ready": false}}),
                )
            };
            let slice_name = format!("{name}-{}", family.to_lowercase());
            let slice = json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": family,
                "metadata": {"name": slice_name, "labels": {"kubernetes.io/service-name": name}},
                "endpoints": pods.iter().map(endpoint).collect::<Result<Vec<Value>>>()?,
            });
            slices
                .patch(&slice_name, &PatchParams::apply("tests").force(), &Patch::Apply(slice))
                .await?;
        }
        Ok(())
    }

    /// Waits until `pod` connects from `sources`, with IPv4 and IPv6.
    pub(super) async fn await_sources(&self, pod: &Pod, sources: [IpAddr; 2]) -> Result<Vec<Flow>> {
        let mut flows = Vec::new();
        for (server, source) in SERVER_IPS.into_iter().zip(sources) {
            let flow = self.server.await_source(pod, server, source).await;
            flows.push(flow.with_context(|| self.segment.last_lines())?);
        }
        Ok(flows)
    }

    /// Waits until all `pods` connect from [`VIPS`].
    pub(super) async fn await_covered(&self, pods: &[Pod]) -> Result<()> {
        for pod in pods {
            self.await_sources(pod, VIPS).await?;
        }
        Ok(())
    }

    /// Opens connections from `pods` in both families, each of which has to come from a VIP.
    pub(super) async fn connect(&self, pods: &[Pod]) -> Result<Vec<Flow>> {
        let mut flows = Vec::new();
        for pod in pods.iter().cycle().take(10 * pods.len()) {
            for (server, vip) in SERVER_IPS.into_iter().zip(VIPS) {
                let flow = self
                    .server
                    .open(pod, server)
                    .await
                    .with_context(|| self.segment.last_lines())?;
                anyhow::ensure!(flow.source.ip() == vip, "{} comes from {}", pod.name, flow.source);
                flows.push(flow);
            }
        }
        Ok(flows)
    }

    /// Returns the address from which `pod` connects to `server` at `ip`.
    pub(super) async fn source(server: &Server, pod: &Pod, ip: IpAddr) -> Result<IpAddr> {
        Ok(server.open(pod, ip).await?.source.ip())
    }

    pub(super) async fn owner(&self, among: &[&'static str]) -> Result<&'static str> {
        egress::owner(&self.segment, VIPS[0], among).await
    }
}

/// Returns the annotation `kube-vip.io/NAME` of a Service.
pub(super) fn annotation(
    service: &k8s_openapi::api::core::v1::Service,
    name: &str,
) -> Option<String> {
    service.metadata.annotations.as_ref()?.get(&format!("kube-vip.io/{name}")).cloned()
}
