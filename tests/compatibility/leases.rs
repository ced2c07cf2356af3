//! The announcer of today goes on from the Leases that a released version has left.

use crate::facts::{files, read_json, recording, write};
use crate::host::told;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Api, ListParams, PostParams};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tests::cluster::{LATER, SOON, SYSTEM, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;

/// Services by the claims that they become: in the group of all, and one that moves alone.
const SETTINGS: [(&str, &str); 3] =
    [("cp_enable", "true"), ("svc_enable", "true"), ("address", "198.18.0.200")];

/// Services that two claims are made of, and the Node's endpoints of both.
async fn expose(segment: &BareSegment) -> Result<()> {
    let nodes = segment.nodes();
    segment.expose("web", &[ipv4(100)], nodes).await?;
    let alone =
        json!({"metadata": {"annotations": {"kube-vip.io/forcePerServiceElection": "true"}}});
    segment.expose_with("alone", &[ipv4(101)], nodes, &alone).await.map(drop)
}

/// The name of a group without the identity of its cluster.
fn without_cluster(group: &str) -> &str {
    let lease = group.starts_with("lease:").then(|| group.split_once('#')).flatten();
    lease.map_or(group, |(name, _)| name)
}

/// The epoch of each claim that `node` owns, as soon as there are `count`.
async fn epochs(segment: &BareSegment, node: &str, count: usize) -> Result<BTreeMap<String, u64>> {
    wait::answer(&format!("{count} claims of {node}"), LATER, || async {
        let status = told(segment, node, "status").await?;
        let ours =
            status["groups"].as_array().into_iter().flatten().filter(|claim| claim["ours"] == true);
        let epoch = |claim: &Value| {
            Some((without_cluster(claim["group"].as_str()?).to_owned(), claim["epoch"].as_u64()?))
        };
        let epochs: BTreeMap<_, _> = ours.filter_map(epoch).collect();
        ensure!(epochs.len() >= count, "{status}");
        Ok(epochs)
    })
    .await
    .with_context(|| segment.last_lines())
}

/// Two announcers meet, share, and part; then the last one dies, and its Leases stay as they are.
async fn record() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    expose(&segment).await?;
    segment.start_announcer("n1", &SETTINGS)?;
    epochs(&segment, "n1", 3).await?;
    segment.start_announcer("n2", &SETTINGS)?;
    wait::answer("n1 being heard", SOON, || async {
        let status = told(&segment, "n2", "status").await?;
        ensure!(
            status["members"].as_array().is_some_and(|members| !members.is_empty()),
            "{status}"
        );
        Ok(())
    })
    .await?;
    segment.announcer("n1")?.signal("TERM").await?;
    segment.announcer("n1")?.ended(SOON).await?;
    let owned = epochs(&segment, "n2", 3).await?;
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    // Until the record has followed.
    let kept = wait::answer("Leases of n2", LATER, || async {
        let all = leases.list(&ListParams::default()).await?.items;
        // One for each group that has a Lease, and one for all others.
        let held = |lease: &&Lease| {
            lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()) == Some("n2")
        };
        let held: Vec<_> = all.iter().filter(held).cloned().collect();
        ensure!(held.len() == owned.len(), "{all:?}");
        Ok(held)
    })
    .await?;
    segment.announcer("n2")?.kill().await?;
    let kept: Vec<_> = kept
        .iter()
        .map(|lease| json!({"metadata": {"name": lease.metadata.name, "annotations": lease.metadata.annotations}, "spec": lease.spec}))
        .collect();
    write(
        "leases.json",
        &serde_json::to_string_pretty(&json!({"epochs": owned, "leases": kept}))?,
    )?;
    Ok(())
}

#[tokio::test]
async fn announcer_resumes_from_recorded_leases() -> Result<()> {
    if recording() {
        return record().await;
    }
    for (version, path) in files("leases.json")? {
        let recorded = read_json(&path)?;
        let mut segment = BareSegment::make(1).await?;
        let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
        for lease in recorded["leases"].as_array().context("no Leases")? {
            leases.create(&PostParams::default(), &serde_json::from_value(lease.clone())?).await?;
        }
        expose(&segment).await?;
        segment.start_announcer("n1", &SETTINGS)?;
        let before: BTreeMap<String, u64> = serde_json::from_value(recorded["epochs"].clone())?;
        // A layer 2 takeover does not wait for the Leases. If they arrive after it, the epoch is raised then (E37).
        wait::answer("epochs above the recorded ones", LATER, || async {
            let now = epochs(&segment, "n1", before.len()).await?;
            for (claim, epoch) in &before {
                let taken = now
                    .get(claim)
                    .with_context(|| format!("{claim} of {version} is not in {now:?}"))?;
                ensure!(taken > epoch, "{claim}: {version} was at {epoch}, this is {taken}");
            }
            Ok(())
        })
        .await?;
    }
    Ok(())
}
