//! The pod c1 stands for an ingress controller, and connects to the addresses of other pods.

use super::fixture::{Lab, POD_PORT, WEB, addresses_of, names, node_of, ready};
use crate::dhcp::fixture::shell;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{Value, from_value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tests::cluster::service::NewService;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lost_nodes::await_all_answering;
use tests::peers::backends::Session;
use tests::process::run;
use tests::wait::{self, LATER};
use tokio::time::timeout;

const SETTINGS: [(&str, &str); 1] = [("svc_avoid_lost_backends", "default/ingress,default/host")];

/// Creates the Pod object of `pod`, as if it ran in `namespace`.
async fn create_pod(lab: &Lab, namespace: &str, pod: &str) -> Result<()> {
    let client = &lab.segment.api.client;
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), namespace);
    if accounts.get_opt("default").await?.is_none() {
        let account = from_value(json!({"metadata": {"name": "default"}}))?;
        accounts.create(&PostParams::default(), &account).await?;
    }
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let spec = json!({"nodeName": node_of(pod), "containers": [{"name": "c", "image": "c"}]});
    let object = from_value(json!({"metadata": {"name": pod}, "spec": spec}))?;
    pods.create(&PostParams::default(), &object).await?;
    let [v4, v6] = addresses_of(pod)?;
    let status = json!({"status": {"podIP": v4, "podIPs": [{"ip": v4}, {"ip": v6}]}});
    pods.patch_status(pod, &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}

async fn create_backend(lab: &Lab, namespace: &str, name: &str, spec: Value) -> Result<()> {
    let inside = json!({"spec": {"type": "ClusterIP"}});
    let service = NewService::called(name).with(&json!({"spec": spec})).with(&inside);
    lab.segment.api.create(namespace, service).await.map(drop)
}

/// Creates the pods and Services: a* are plain backends, b* have affinity, d* are also in a headless Service, and e2 is a tenant's.
async fn create_objects(lab: &Lab) -> Result<()> {
    lab.segment.api.make_namespace("tenant").await?;
    create_pod(lab, "tenant", "e2").await?;
    for pod in ["a1", "a2", "a3", "b2", "b3", "c1", "d2", "d3"] {
        create_pod(lab, NAMESPACE, pod).await?;
    }
    let backends: [(&str, &str, Value, &[&str]); 4] = [
        (NAMESPACE, "app", json!({}), &["a1", "a2", "a3"]),
        (NAMESPACE, "sticky", json!({"sessionAffinity": "ClientIP"}), &["b2", "b3"]),
        (NAMESPACE, "database", json!({}), &["d2", "d3"]),
        ("tenant", "app", json!({}), &["e2", "a3", "b3", "d3"]),
    ];
    for (namespace, name, spec, pods) in backends {
        create_backend(lab, namespace, name, spec).await?;
        lab.set_endpoints(namespace, name, &ready(pods)).await?;
    }
    create_backend(lab, NAMESPACE, "members", json!({"clusterIP": "None"})).await?;
    let headless =
        json!({"kubernetes.io/service-name": "members", "service.kubernetes.io/headless": ""});
    lab.set_slices(NAMESPACE, &headless, &ready(&["d2", "d3"])).await?;
    let in_host_network = from_value(json!({
        "metadata": {"name": "host", "labels": {"kubernetes.io/service-name": "host"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [ipv4(11)], "nodeName": "n1"}],
    }))?;
    let slices: Api<EndpointSlice> = Api::namespaced(lab.segment.api.client.clone(), NAMESPACE);
    slices.create(&PostParams::default(), &in_host_network).await?;
    // The controller comes last, so n1 has all of the above once it knows the controller.
    lab.expose_controller().await
}

impl Lab {
    async fn expose_controller(&self) -> Result<()> {
        self.set_endpoints(NAMESPACE, "ingress", &ready(&["c1"])).await?;
        self.expose("ingress", WEB, &json!({"spec": {"externalTrafficPolicy": "Local"}})).await?;
        wait::answer("n1 to know the controller", LATER, || async {
            let status = self.segment.status_of("n1").await?.lost_nodes.context("no lostNodes")?;
            let redirects = status.redirects.context("no redirects")?;
            ensure!(redirects.controller_pods.len() == 2, "{redirects:?}");
            Ok(())
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_alone_is_sent_to_other_pods_of_the_same_service() -> Result<()> {
    let lab = Lab::start(&["a1", "a2", "a3", "c1"], &SETTINGS).await?;
    create_objects(&lab).await?;
    await_all_answering(&lab.segment, "n1").await?;
    let doctor = run(lab.segment.subcommand("n1", "doctor", &SETTINGS)?).await?;
    ensure!(doctor.stdout.contains("default/host runs in the host's network"), "{}", doctor.stdout);
    // As a network policy would, this pod admits only the controller.
    let [v4, v6] = addresses_of("c1")?;
    let policy = format!(
        "tcp dport {POD_PORT} ip saddr != {v4} drop; tcp dport {POD_PORT} ip6 saddr != {v6} drop"
    );
    lab.filter("a2", "admission", &policy).await?;

    let _fault = lab.segment.detach("n3").await?;
    let lost = addresses_of("a3")?;
    lab.await_rules(&lost).await?;
    let mut kept = Vec::new();
    for address in lost {
        let target = SocketAddr::new(address, POD_PORT);
        assert_eq!(lab.pods_from("c1", target).await?, names(&["a1", "a2"]));
        let of_other_pod = Session::open_from(&lab.segment, "a1", target);
        let result = timeout(Duration::from_secs(1), of_other_pod).await;
        assert!(!matches!(result, Ok(Ok(_))), "a1 was redirected");
        kept.push(Session::open_from(&lab.segment, "c1", target).await?);
    }

    // The controller would use these connections for the requests of the pod that has the address now.
    create_pod(&lab, "tenant", "a3").await?;
    lab.await_rules(&[]).await?;
    for address in lost {
        wait::answer("the end of the redirected connections", LATER, || async {
            let list = format!("conntrack -L --orig-dst {address} --proto tcp --state ESTABLISHED");
            let entries = shell(&lab.segment, "n1", &list).await?;
            ensure!(entries.trim().is_empty(), "{entries}");
            Ok(())
        })
        .await?;
    }
    drop(kept);
    Ok(())
}
