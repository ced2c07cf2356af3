//! What a node with problems reports: `problems` in its status, the findings of `doctor`, Events, and the condition for a missing right.

use crate::conditions::{add_parsed_parts, await_reasons, conditions_of};
use crate::facts::Facts;
use crate::host::{on, told};
use crate::objects::await_event;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{Api, PostParams};
use serde_json::{Value, json};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::process::run;
use types::node_status::problem::ProblemKind;

async fn forbid_endpoint_slices(segment: &BareSegment) -> Result<()> {
    let roles: Api<ClusterRole> = Api::all(segment.api.client.clone());
    let mut role = roles.get("system:kube-vip-role").await?;
    let rules = role.rules.as_mut().context("no rules")?;
    rules.retain(|rule| !rule.resources.iter().flatten().any(|name| name == "endpointslices"));
    roles.replace("system:kube-vip-role", &PostParams::default(), &role).await?;
    wait::answer("the change of the role", LATER, || async {
        let account = "--as=system:serviceaccount:kube-system:kube-vip";
        let question = ["auth", "can-i", "list", "endpointslices.discovery.k8s.io", account];
        let ended = run(segment.api.kubectl(&question)).await?;
        ensure!(ended.stdout.starts_with("no"), "{ended:?}");
        Ok(())
    })
    .await
}

/// Returns the entries of `list` whose JSON has `text`. The others depend on the machine.
fn entries_about(list: &Value, text: &str) -> Result<Value> {
    let entries = list.as_array().into_iter().flatten();
    let found = Vec::from_iter(entries.filter(|entry| entry.to_string().contains(text)));
    ensure!(!found.is_empty(), "nothing is about {text} in {list}");
    Ok(json!(found))
}

#[tokio::test]
async fn problems_in_status_and_doctor_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    on(&segment, CLIENT, "ip", "address add 198.18.0.121/32 dev eth0").await?;
    on(&segment, "n1", "ip", "address add 198.18.0.200/32 dev eth0 preferred_lft 0").await?;
    segment.expose("occupied", &[ipv4(121)], segment.nodes()).await?;
    // No API server listens on the port of the control plane.
    segment.start_announcer("n1", &[("cp_enable", "true"), ("address", "198.18.0.200")])?;
    await_event(&segment.api.client, "ForeignControlPlaneAddress").await?;

    let mut facts = Facts::about("problems");
    let problems = wait::answer("a failed check of the API server", LATER, || async {
        entries_about(&told(&segment, "n1", "status").await?["problems"], "API server")
    });
    facts.add_fields("status: problems", &problems.await?);
    let findings = wait::answer("a finding for the occupied address", LATER, || async {
        let mut doctor = segment.subcommand("n1", "doctor", &[])?;
        doctor.args(["-o", "json"]);
        let doctor = run(doctor).await?;
        let printed: Value = serde_json::from_str(&doctor.stdout)?;
        entries_about(&printed["findings"], r#""addresses":["198.18.0.121"]"#)
    });
    facts.add_fields("doctor: findings", &findings.await?);
    facts.settle()
}

#[tokio::test]
async fn condition_for_a_missing_right_matches_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    forbid_endpoint_slices(&segment).await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let service = segment.expose_with("local", &[ipv4(100)], segment.nodes(), &local).await?;
    segment.start_announcer("n1", &[])?;
    let reported = await_reasons(&service, &["MissingRights"]).await?;
    let mut facts = Facts::about("missing-rights");
    add_parsed_parts(&mut facts, "Service local", &conditions_of(&reported));
    facts.settle()
}

/// The plugin reads the kinds from nodes of the last release, too, and takes one that it does not know for that of a later version.
#[test]
fn released_kinds_of_problems_are_understood() -> Result<()> {
    let names = "failedCheck packetLoss bgpPeer cloudAssignment firewall loadBalancer dsr dsrExcluded egress lostBackends notAnnounced";
    for name in names.split(' ') {
        let kind: ProblemKind = serde_json::from_value(json!(name))?;
        assert_eq!(json!(kind), name);
    }
    Ok(())
}
