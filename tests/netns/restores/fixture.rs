//! Two clusters, each with an API server, a cloud provider and a pool.
//!
//! ```text
//!   production:  n1, n2 ---+
//!                          +--- router (BIRD, if started), client
//!   test:        n3 -------+
//! ```

use crate::bgp::fixture::{OURS, THEIRS};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Node, Service};
use kube::api::{Api, DeleteParams, ObjectMeta, PostParams};
use serde_json::json;
use std::net::IpAddr;
use tests::api_server::Bare;
use tests::cluster::service::{NewService, TestService};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{cloud_provider, root};
use tests::process::{Running, output};
use tests::routers::{Program, Router, neighbor};
use tests::wait::{self, LATER};
use types::annotations::{ALLOCATION, LOADBALANCER_IPS};

pub(super) const PRODUCTION: [&str; 2] = ["n1", "n2"];
pub(super) const TEST_NODE: &str = "n3";
/// Settings with which all nodes advertise to the router.
pub(super) const BGP: [(&str, &str); 6] = [
    ("vip_arp", "false"),
    ("vip_leaderelection", "false"),
    ("bgp_enable", "true"),
    ("bgp_as", "65001"),
    ("bgp_peers", "198.18.0.1:65002"),
    ("bgp_attach_ip_to_interface", "true"),
];
const REQUESTS: usize = 20;

pub(super) struct TwoClusters {
    production_provider: Option<Running>,
    test_provider: Option<Running>,
    router: Option<Router>,
    _uplink: ApiUplink,
    /// Its API server is that of production.
    pub(super) segment: BareSegment,
    pub(super) test: Bare,
}

impl TwoClusters {
    /// Makes both API servers with these ranges as their pools, and starts no program.
    pub(super) async fn make(production_pool: &str, test_pool: &str) -> Result<Self> {
        let mut segment = BareSegment::with_slow_hellos(3).await?;
        let nodes = Api::<Node>::all(segment.api.client.clone());
        nodes.delete(TEST_NODE, &DeleteParams::default()).await?;
        segment.api.set_pools(&json!({"range-global": production_pool})).await?;
        let mut test = Bare::start().await?;
        test.apply(&root().join("manifests/announcer.yaml")).await?;
        test.set_pools(&json!({"range-global": test_pool})).await?;
        std::mem::swap(&mut segment.api, &mut test);
        segment.add_node_object(TEST_NODE).await?;
        std::mem::swap(&mut segment.api, &mut test);
        let uplink = ApiUplink::open(&segment, TEST_NODE, test.address())?;
        Ok(Self {
            production_provider: None,
            test_provider: None,
            router: None,
            _uplink: uplink,
            segment,
            test,
        })
    }

    pub(super) async fn start_router(&mut self) -> Result<()> {
        // Each connection finds a way of its own, not each client.
        let mut spread = self.segment.on("router", "sysctl");
        spread.args(["-qw", "net.ipv4.fib_multipath_hash_policy=1"]);
        output(spread).await?;
        let peers = [11, 12, 13].map(|node| neighbor(PeerName::Address(ipv4(node)), THEIRS, OURS));
        let on_router = |program: &str| self.segment.on("router", program);
        self.router = Some(Router::start(Program::Bird, on_router, &peers).await?);
        Ok(())
    }

    pub(super) fn start_production(&mut self, settings: &[(&str, &str)]) -> Result<()> {
        self.production_provider = Some(cloud_provider(self.segment.api.provider())?);
        PRODUCTION.iter().try_for_each(|node| self.segment.start_announcer(node, settings))
    }

    pub(super) async fn start_test_cluster(&mut self, settings: &[(&str, &str)]) -> Result<()> {
        let kubeconfig = self.test.announcer().to_string_lossy().into_owned();
        self.segment
            .start_announcer(TEST_NODE, &[settings, &[("KUBECONFIG", &kubeconfig)]].concat())?;
        self.start_test_provider().await
    }

    /// Returns when the provider leads, because it has to see a copy arrive.
    pub(super) async fn start_test_provider(&mut self) -> Result<()> {
        self.test_provider = Some(cloud_provider(self.test.provider())?);
        self.test.await_passage(None).await
    }

    pub(super) async fn stop_test_provider(&mut self) -> Result<()> {
        let mut provider = self.test_provider.take().context("no provider runs")?;
        provider.signal("TERM").await?;
        provider.ended(LATER).await?;
        Ok(())
    }

    /// Returns a new Service of production that asks for no address, and the one at which it answers.
    pub(super) async fn serve_in_production(&self, name: &str) -> Result<(TestService, IpAddr)> {
        self.segment.create_endpoints(name, &PRODUCTION.map(str::to_owned)).await?;
        let service = self.segment.api.create(NAMESPACE, NewService::called(name)).await?;
        let address = *service.addresses_within(LATER).await?.first().context("no address")?;
        self.await_answers_by(address, &PRODUCTION).await?;
        Ok((service, address))
    }

    pub(super) async fn add_test_pod(&mut self, service: &str) -> Result<()> {
        std::mem::swap(&mut self.segment.api, &mut self.test);
        let result = self.segment.create_endpoints(service, &[TEST_NODE.to_owned()]).await;
        std::mem::swap(&mut self.segment.api, &mut self.test);
        result
    }

    /// Creates in the test cluster what a backup has of a Service with `address` from a pool.
    pub(super) async fn restore_chosen(&self, name: &str, address: &str) -> Result<TestService> {
        let saved = NewService::called(name)
            .annotated(LOADBALANCER_IPS, address)
            .annotated(ALLOCATION, &format!("addresses={address};from=pool"))
            .with(&json!({
                "metadata": {"labels": {"implementation": "kube-vip"}},
                "spec": {"loadBalancerIP": address},
            }));
        self.test.create(NAMESPACE, saved).await
    }

    /// Fails unless `nodes` answer all of some requests, each of a client without a neighbor entry.
    pub(super) async fn ensure_answers_by(&self, address: IpAddr, nodes: &[&str]) -> Result<()> {
        let request =
            format!("ip neigh flush to {address}; curl -sS --max-time 2 http://{address}/");
        let mut command = self.segment.on("router", "sh");
        command.args(["-ec", &format!("for _ in $(seq {REQUESTS}); do {request}; echo; done")]);
        let said = output(command).await?;
        let right = said.split_whitespace().filter(|node| nodes.contains(node)).count();
        ensure!(right == REQUESTS, "{nodes:?} should answer at {address}: {said}");
        Ok(())
    }

    pub(super) async fn await_answers_by(&self, address: IpAddr, nodes: &[&str]) -> Result<()> {
        let what = format!("answers of {nodes:?} at {address}");
        wait::answer(&what, LATER, || self.ensure_answers_by(address, nodes)).await
    }

    pub(super) async fn await_no_route_to_test_node(&self, address: IpAddr) -> Result<()> {
        wait::answer("the end of the route", LATER, || async {
            let mut command = self.segment.on("router", "ip");
            command.args(["route", "show", &address.to_string()]);
            let route = output(command).await?;
            ensure!(!route.contains(&format!("via {} ", ipv4(13))), "{route}");
            Ok(())
        })
        .await
    }
}

/// Returns what Velero saves of `service`, and can create elsewhere.
pub(super) async fn backup(service: &TestService) -> Result<Service> {
    let Service { metadata, spec, .. } = service.now().await?;
    let ObjectMeta { name, labels, annotations, finalizers, managed_fields, .. } = metadata;
    let mut spec = spec.context("no spec")?;
    (spec.cluster_ip, spec.cluster_ips) = (None, None);
    for port in spec.ports.iter_mut().flatten() {
        port.node_port = None;
    }
    let metadata =
        ObjectMeta { name, labels, annotations, finalizers, managed_fields, ..Default::default() };
    Ok(Service { metadata, spec: Some(spec), status: None })
}

/// Restores a Service as Velero does: first the object, then its field managers.
pub(super) async fn restore(cluster: &Bare, mut saved: Service) -> Result<TestService> {
    let managers = saved.metadata.managed_fields.take();
    let services = cluster.services(NAMESPACE);
    let made = services.create(&PostParams::default(), &saved).await?;
    let copy = TestService::new(services, &made);
    copy.change(&json!({"metadata": {"managedFields": managers}})).await?;
    Ok(copy)
}
