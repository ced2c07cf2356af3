//! A home network: nodes, a router with NAT and a firewall, and a host outside.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::ops::{Deref, DerefMut};
use tests::cluster::service::TestService;
use tests::cluster::{SOON, merge};
use tests::home_router::HomeRouter;
pub(crate) use tests::home_router::PUBLIC;
use tests::l2_cluster::BareSegment;
use types::annotations::{FORWARD_UPNP, PORT_MAPPINGS};

pub(crate) const ENABLED: [(&str, &str); 2] =
    [("enable_upnp", "true"), ("enable_service_security", "true")];

pub(crate) struct Home {
    router: HomeRouter,
    pub(crate) segment: BareSegment,
}

impl Deref for Home {
    type Target = HomeRouter;

    fn deref(&self) -> &HomeRouter {
        &self.router
    }
}

impl DerefMut for Home {
    fn deref_mut(&mut self) -> &mut HomeRouter {
        &mut self.router
    }
}

impl Home {
    /// The network, without announcers and without a daemon on the router.
    pub(crate) async fn make(nodes: usize) -> Result<Self> {
        let segment = BareSegment::with_slow_hellos(nodes).await?;
        Ok(Self { router: HomeRouter::make(&segment).await?, segment })
    }

    /// Adds what the programs said to an error.
    pub(crate) fn explained(&self, result: Result<()>) -> Result<()> {
        result.with_context(|| {
            format!("{}\nrouter:\n{}", self.segment.last_lines(), self.router.last_lines())
        })
    }

    /// A Service that asks for port mappings.
    pub(crate) async fn expose(
        &self,
        name: &str,
        vips: &[IpAddr],
        ports: &[u16],
        annotations: Value,
    ) -> Result<TestService> {
        let mut change = with_ports(ports);
        merge(&mut change, &annotated(json!({FORWARD_UPNP: "true"})));
        merge(&mut change, &annotated(annotations));
        self.segment.expose_with(name, vips, self.segment.nodes(), &change).await
    }
}

pub(crate) fn annotated(annotations: Value) -> Value {
    json!({"metadata": {"annotations": annotations}})
}

/// Port 53 is for UDP.
pub(crate) fn with_ports(ports: &[u16]) -> Value {
    let port = |port: &u16| json!({"name": format!("p{port}"), "port": port, "protocol": if *port == 53 { "UDP" } else { "TCP" }});
    json!({"spec": {"ports": ports.iter().map(port).collect::<Vec<_>>()}})
}

/// The entries of the status, such as `11.0.0.1 Proxy [80]`.
pub(crate) fn ingress(service: &Service) -> Vec<String> {
    let entries =
        service.status.clone().and_then(|status| status.load_balancer?.ingress).unwrap_or_default();
    let texts = entries.into_iter().map(|entry| {
        let ports: Vec<_> = entry.ports.iter().flatten().map(|port| port.port).collect();
        format!("{} {} {ports:?}", entry.ip.unwrap_or_default(), entry.ip_mode.unwrap_or_default())
    });
    texts.collect()
}

/// Waits until the Service records these mappings, and returns its status.
pub(crate) async fn await_record(service: &TestService, record: &str) -> Result<Vec<String>> {
    let found = |service: &Service| {
        (service.annotations().get(PORT_MAPPINGS).map_or("", String::as_str) == record)
            .then(|| ingress(service))
    };
    service.becomes(&format!("the record {record:?}"), SOON, found).await
}

/// Waits until the Service records these mappings and has a public address, and returns its status. The record of a new Service can
/// come one write earlier, because kube-vip adds the public address only after it has seen that the API server keeps `ipMode`.
pub(crate) async fn await_public_status(
    service: &TestService,
    record: &str,
) -> Result<Vec<String>> {
    await_record(service, record).await?;
    let found = |service: &Service| {
        let status = ingress(service);
        status.iter().any(|entry| entry.contains("Proxy")).then_some(status)
    };
    service.becomes("a public address in the status", SOON, found).await
}

/// Checks that the first Warning with `reason` contains `text`.
pub(crate) async fn await_warning(service: &TestService, reason: &str, text: &str) -> Result<()> {
    let event = service.event(reason, SOON).await?;
    ensure!(
        event.type_.as_deref() == Some("Warning")
            && event.message.as_ref().is_some_and(|message| message.contains(text)),
        "expected {text:?}: {event:?}"
    );
    Ok(())
}
