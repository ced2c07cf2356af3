//! The Services that gateways make, each beside a stand-in for its controller that writes it again; and Traefik with a real Gateway.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::service::{TestService, allocated, reported};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{ANNOUNCER_LEASE, Cluster, LATER, SOON, apply_object, merge, wait};
use tests::e2e_hosts::ipv4;
use tests::process::{kubectl, output, put_back};
use tests::segment::address_log::AddressLog;
use tests::segment::{answering, curl};
use tests::{speaker, traefik};
use types::annotations::LOADBALANCER_IPS;

const NGINX_CLASS: &str = "gateway.nginx.org/nginx-gateway-controller";
const POOL: &str = "198.18.0.200-198.18.0.207";

/// Stands in for the controller of one gateway.
struct Controller<'a> {
    workspace: &'a Workspace,
    name: &'static str,
    manifest: Value,
    address: IpAddr,
}

impl<'a> Controller<'a> {
    fn new(workspace: &'a Workspace, name: &'static str, address: IpAddr, shape: &Value) -> Self {
        let mut manifest = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]},
        });
        merge(&mut manifest, shape);
        Self { workspace, name, manifest, address }
    }

    async fn apply(&self) -> Result<TestService> {
        let (api, forced) = (self.workspace.services(), PatchParams::apply(self.name).force());
        let made = api.patch(self.name, &forced, &Patch::Apply(&self.manifest)).await?;
        Ok(TestService::new(api, &made))
    }

    /// Writes the whole object, which removes the annotations and labels of others.
    async fn replace(&self) -> Result<()> {
        let api = self.workspace.services();
        wait::answer("an update without a conflict", SOON, || async {
            let mut wanted: Service = serde_json::from_value(self.manifest.clone())?;
            let stored = api.get(self.name).await?.metadata;
            wanted.metadata.resource_version = stored.resource_version;
            wanted.metadata.finalizers = stored.finalizers;
            Ok(api.replace(self.name, &PostParams::default(), &wanted).await.map(drop)?)
        })
        .await
    }

    async fn await_served(&self, service: &TestService) -> Result<()> {
        let is_served =
            |it: &Service| allocated(it) == [self.address] && reported(it) == [self.address];
        service.becomes("the wanted address", SOON, |it| is_served(it).then_some(())).await?;
        self.await_answer().await
    }

    async fn await_answer(&self) -> Result<()> {
        let lan = &self.workspace.cluster.bed;
        wait::answer(&format!("an answer of {}", self.name), LATER, || async {
            ensure!(answering(lan, self.address).await?.len() == 1, "not one node answers");
            // The proxy of Cilium is not here.
            if self.name != "cilium" {
                ensure!(curl(lan, self.address, 80).await?.starts_with(GREETING));
            }
            Ok(())
        })
        .await
    }

    async fn version(&self) -> Result<Option<String>> {
        Ok(self.workspace.services().get(self.name).await?.resource_version())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_of_each_gateway_keeps_its_address_when_it_is_written_again() -> Result<()> {
    let cluster = Cluster::with_setting("lb_classes_from_status", NGINX_CLASS).await?;
    let workspace = Workspace::with_backend(&cluster, "gateways").await?;
    let _pool = cluster.pool(&format!("range-{}", workspace.name), POOL).await?;
    let log = AddressLog::start(&cluster.bed)?;
    let envoy = json!({"spec": {"externalIPs": [ipv4(207)], "externalTrafficPolicy": "Local"}});
    let istio = json!({"spec": {"loadBalancerIP": ipv4(206)}});
    let cilium = json!({
        "metadata": {
            "labels": {"io.cilium.gateway/owning-gateway": "web"},
            "annotations": {LOADBALANCER_IPS: ipv4(205)},
        },
        "spec": {"selector": null, "externalTrafficPolicy": "Local"},
    });
    let shapes = [("envoy", 207, envoy), ("istio", 206, istio), ("cilium", 205, cilium)];
    let served =
        shapes.map(|(name, host, shape)| Controller::new(&workspace, name, ipv4(host), &shape));
    for controller in &served {
        let service = controller.apply().await?;
        controller.await_served(&service).await?;
        controller.replace().await?;
        controller.await_served(&service).await?;
    }

    let class =
        json!({"spec": {"loadBalancerClass": NGINX_CLASS, "externalTrafficPolicy": "Local"}});
    let nginx = Controller::new(&workspace, "nginx", ipv4(204), &class);
    let service = nginx.apply().await?;
    service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": nginx.address}]}})).await?;
    let written_by_nginx = nginx.version().await?;
    nginx.await_answer().await?;

    // Nobody undoes what another has written.
    let mut versions = Vec::new();
    for controller in &served {
        controller.apply().await?;
    }
    cluster.await_renewals(ANNOUNCER_LEASE, 2).await?;
    for controller in &served {
        versions.push(controller.version().await?);
        controller.apply().await?;
    }
    cluster.await_renewals(ANNOUNCER_LEASE, 2).await?;
    for (controller, before) in served.iter().zip(versions).chain([(&nginx, written_by_nginx)]) {
        assert_eq!(controller.version().await?, before, "{}", controller.name);
        assert_eq!(log.removals(controller.address), [""; 0], "{}", controller.name);
    }
    Ok(())
}

/// The CRDs of Gateway API, in the folder with this path, are deleted when this is dropped.
struct Definitions(String);

impl Drop for Definitions {
    fn drop(&mut self) {
        put_back("kubectl", &["delete", "--wait", "-f", &self.0]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traefik_serves_a_gateway_on_a_fixed_address() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let definitions = Definitions(speaker::build("gateway-api").await?.display().to_string());
    output(kubectl(&["apply", "--server-side", "-f", &definitions.0])).await?;
    output(kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=60s"]))
        .await?;
    let workspace = Workspace::empty(&cluster, "gateway").await?;
    let (namespace, address) = (&workspace.name, ipv4(203));
    let _pool = cluster.pool(&format!("range-{namespace}"), POOL).await?;
    let object = |kind: &str, spec: Value| {
        let metadata = json!({"name": "web", "namespace": namespace});
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
    };
    let listener = json!({"name": "web", "protocol": "HTTP", "port": 8080});
    let rule = json!({"backendRefs": [{"name": traefik::BACKEND, "port": 80}]});
    let items = [
        object("GatewayClass", json!({"controllerName": "traefik.io/gateway-controller"})),
        object("Gateway", json!({"gatewayClassName": "web", "listeners": [listener]})),
        object("HTTPRoute", json!({"parentRefs": [{"name": "web"}], "rules": [rule]})),
    ];
    apply_object(&json!({"apiVersion": "v1", "kind": "List", "items": items})).await?;
    let arguments = [
        "--providers.kubernetesgateway.statusaddress.service.name=traefik",
        &format!("--providers.kubernetesgateway.statusaddress.service.namespace={namespace}"),
    ];
    let as_in_the_guide = json!({
        "metadata": {"annotations": {LOADBALANCER_IPS: address}},
        "spec": {"externalTrafficPolicy": "Local"},
    });
    traefik::install_with(&workspace, &arguments, &as_in_the_guide).await?;
    traefik::await_pages(&cluster.bed, address).await?;
    let has_address = format!("--for=jsonpath={{.status.addresses[0].value}}={address}");
    output(kubectl(&["-n", namespace, "wait", &has_address, "--timeout=60s", "gateway/web"]))
        .await?;
    Ok(())
}
