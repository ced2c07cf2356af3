//! Two clusters whose nodes share a segment, with the same names for everything but their nodes; and what tells them apart.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use std::collections::BTreeSet;
use tests::api_server::Bare;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::local::{ScratchFile, root};
use tests::segment::answering;
use types::annotations::LEASE_UID;

/// The same Service as in the first cluster, at another address.
const SERVICE: &str = "
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: default
  annotations: {kube-vip.io/loadbalancerIPs: 198.18.0.130}
spec:
  type: LoadBalancer
  ports: [{port: 80}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: web
  namespace: default
  labels: {kubernetes.io/service-name: web}
addressType: IPv4
ports: [{port: 80}]
endpoints:
- addresses: [10.0.0.1]
  conditions: {ready: true}
";

#[tokio::test]
async fn clusters_on_one_segment_announce_only_their_own_vips() -> Result<()> {
    each_cluster_announces_its_own(false).await
}

#[tokio::test]
async fn cluster_with_restored_lease_is_another_cluster() -> Result<()> {
    each_cluster_announces_its_own(true).await
}

/// Copies the Lease for Services as backup tools do: without the fields that the API server sets.
async fn copy_lease(from: &Bare, to: &Bare) -> Result<()> {
    let leases = |api: &Bare| Api::<Lease>::namespaced(api.client.clone(), "kube-system");
    let Lease { metadata, spec } = wait::answer("the Lease of the owner", LATER, || async {
        let lease = leases(from).get("plndr-svcs-lock").await?;
        ensure!(lease.annotations().contains_key(LEASE_UID), "{lease:?}");
        Ok(lease)
    })
    .await?;
    let ObjectMeta { name, labels, annotations, .. } = metadata;
    let metadata = ObjectMeta { name, labels, annotations, ..ObjectMeta::default() };
    leases(to).create(&PostParams::default(), &Lease { metadata, spec }).await?;
    Ok(())
}

async fn each_cluster_announces_its_own(is_restored: bool) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(4).await?;
    let other = Bare::start().await?;
    other.apply(&root().join("manifests/announcer.yaml")).await?;
    let service = ScratchFile::with(SERVICE)?;
    other.apply(service.path()).await?;
    let nodes = segment.nodes().to_vec();
    let (ours, theirs) = nodes.split_at(2);
    let kubeconfig = other.announcer().to_string_lossy().into_owned();
    for node in ours {
        segment.start_announcer(node, &[])?;
    }
    segment.expose("web", &[ipv4(100)], ours).await?;
    if is_restored {
        copy_lease(&segment.api, &other).await?;
    }
    let gates = theirs.iter().map(|node| ApiUplink::open(&segment, node, other.address()));
    let _gates: Vec<_> = gates.collect::<Result<_>>()?;
    for node in theirs {
        segment.start_announcer(node, &[("KUBECONFIG", &kubeconfig)])?;
    }
    for (address, members) in [(ipv4(100), ours), (ipv4(130), theirs)] {
        wait::answer(&format!("an owner of {address}"), LATER, || async {
            let nodes = answering(&segment, address).await?;
            ensure!(nodes.len() == 1, "{nodes:?} answer; they said:\n{}", segment.last_lines());
            ensure!(nodes.iter().all(|node| members.contains(node)), "{nodes:?} answer");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn recreated_kubernetes_service_moves_no_address() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    segment.start_announcers(&[])?;
    segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    let owner = wait::answer("one owner", LATER, || async {
        let nodes = answering(&segment, ipv4(100)).await?;
        ensure!(nodes.len() == 1, "{nodes:?} answer; they said:\n{}", segment.last_lines());
        Ok(nodes)
    })
    .await?;
    let services: Api<Service> = Api::namespaced(segment.api.client.clone(), "default");
    let before = services.get("kubernetes").await?.uid();
    services.delete("kubernetes", &DeleteParams::default()).await?;
    wait::answer("another Service kubernetes", LATER, || async {
        let now = services.get_opt("kubernetes").await?.and_then(|service| service.uid());
        ensure!(now.is_some() && now != before, "there is {now:?}");
        Ok(())
    })
    .await?;
    // A process that starts now has never seen the Service that the others knew.
    let others: BTreeSet<_> =
        segment.nodes().iter().filter(|node| !owner.contains(*node)).collect();
    let other = others.first().context("another node")?.to_string();
    segment.announcer(&other)?.signal("TERM").await?;
    segment.announcer(&other)?.ended(LATER).await?;
    segment.start_announcer(&other, &[])?;
    for _ in 0..20 {
        let nodes = answering(&segment, ipv4(100)).await?;
        ensure!(nodes == owner, "{nodes:?} answer; they said:\n{}", segment.last_lines());
    }
    Ok(())
}
