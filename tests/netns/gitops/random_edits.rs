//! A working manifest, a random edit, and the first manifest again, in each way of applying. `SEED` chooses the edits.

use super::fixture::Lab;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::merge;
use tests::e2e_hosts::ipv4;
use types::annotations::{LOADBALANCER_IPS, POOL};
use types::hash::hash64;

const SERVICES: u8 = 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    ServerSide,
    ClientSide,
    Replace,
    HelmClientSide,
}

/// The fields in which a manifest has an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fields {
    Neither,
    Annotation,
    Spec,
    Both,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Edit {
    SameAddress,
    OtherAddress,
    OtherSubnet,
    AddressOfNode,
    Dhcp,
    Invalid,
    Port,
    DualStack,
    UnknownPool,
    Type,
}

#[derive(Debug)]
struct Case {
    number: u8,
    first: Fields,
    edited: Fields,
    edit: Edit,
}

impl Case {
    fn new(seed: &str, number: u8) -> Self {
        use Edit::{
            AddressOfNode, Dhcp, DualStack, Invalid, OtherAddress, OtherSubnet, Port, SameAddress,
            Type, UnknownPool,
        };
        use Fields::{Annotation, Both, Neither, Spec};
        let seed = format!("{seed} {number}");
        let first = pick(&seed, "first", &[Neither, Neither, Neither, Annotation, Spec, Both]);
        let edits = [
            SameAddress,
            SameAddress,
            OtherAddress,
            OtherSubnet,
            OtherSubnet,
            AddressOfNode,
            Dhcp,
            Invalid,
            Port,
            DualStack,
            UnknownPool,
            Type,
        ];
        let edit = pick(&seed, "edit", &edits);
        let edited = match edit {
            SameAddress => pick(&seed, "fields", &[Neither, Annotation, Spec, Both]),
            Port | DualStack | UnknownPool | Type => first,
            _ => pick(&seed, "fields", &[Annotation, Spec, Both]),
        };
        Self { number, first, edited, edit }
    }

    fn name(&self) -> String {
        format!("web-{}", self.number)
    }

    fn manifest(&self, fields: Fields, address: &str) -> Value {
        let mut service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": self.name()},
            "spec": {"type": "LoadBalancer", "ipFamilyPolicy": "SingleStack", "ports": [{"port": 80}]},
        });
        if matches!(fields, Fields::Annotation | Fields::Both) {
            service["metadata"]["annotations"] = json!({LOADBALANCER_IPS: address});
        }
        if matches!(fields, Fields::Spec | Fields::Both) {
            service["spec"]["loadBalancerIP"] = json!(address);
        }
        service
    }

    fn edited_address(&self, present: IpAddr) -> String {
        match self.edit {
            Edit::OtherAddress => ipv4(140 + self.number).to_string(),
            Edit::OtherSubnet => format!("198.51.100.{}", self.number),
            Edit::AddressOfNode => ipv4(11).to_string(),
            Edit::Dhcp => "0.0.0.0".to_owned(),
            Edit::Invalid => "198.18.0.300".to_owned(),
            _ => present.to_string(),
        }
    }

    fn edited_manifest(&self, present: IpAddr) -> Value {
        let mut service = self.manifest(self.edited, &self.edited_address(present));
        let change = match self.edit {
            Edit::Port => json!({"spec": {"ports": [{"port": 81}]}}),
            Edit::DualStack => json!({"spec": {"ipFamilyPolicy": "PreferDualStack"}}),
            Edit::UnknownPool => json!({"metadata": {"annotations": {POOL: "missing"}}}),
            Edit::Type => json!({"spec": {"type": "NodePort"}}),
            _ => json!({}),
        };
        merge(&mut service, &change);
        service
    }

    /// Without an applied manifest, a removed `spec.loadBalancerIP` may have moved to the annotation.
    fn needs_command_after_revert(&self, way: Way) -> bool {
        way == Way::HelmClientSide
            && (self.first, self.edited) == (Fields::Neither, Fields::Spec)
            && matches!(self.edit, Edit::OtherSubnet | Edit::Dhcp)
    }

    /// Returns whether the edit neither breaks the Service nor asks for another address.
    fn is_harmless(&self, way: Way) -> bool {
        // A Service that is left without both fields asks for an address of its pool.
        let loses_both_fields = self.edited == Fields::Neither
            && match self.first {
                Fields::Neither => false,
                Fields::Spec => way == Way::Replace,
                Fields::Annotation | Fields::Both => true,
            };
        !loses_both_fields
            && matches!(
                self.edit,
                Edit::SameAddress | Edit::Port | Edit::DualStack | Edit::UnknownPool
            )
    }
}

fn pick<T: Copy>(seed: &str, what: &str, choices: &[T]) -> T {
    let [.., high, low] = hash64(format!("{seed} {what}").as_bytes()).to_le_bytes();
    choices[usize::from(u16::from_le_bytes([high, low])) % choices.len()]
}

/// Sends `manifests`, and waits until the provider has seen them.
pub(super) async fn send(lab: &Lab, way: Way, manifests: &[Value]) -> Result<()> {
    let file = "examples/helm/templates/service.yaml";
    let documents = Vec::from_iter(manifests.iter().map(|manifest| format!("---\n{manifest:#}\n")));
    lab.write(file, &documents.concat())?;
    match way {
        Way::ServerSide => {
            lab.kubectl(&format!("apply --server-side --force-conflicts -f {file}")).await?
        }
        Way::ClientSide => lab.kubectl(&format!("apply -f {file}")).await?,
        Way::Replace => lab.kubectl(&format!("replace -f {file}")).await?,
        Way::HelmClientSide => {
            lab.helm("upgrade --install web examples/helm --server-side=false").await?
        }
    };
    // A move takes two writes.
    for _ in 0..2 {
        lab.segment.api.await_passage(None).await?;
    }
    Ok(())
}

async fn edit_and_revert(way: Way) -> Result<()> {
    let seed = std::env::var("SEED").unwrap_or_else(|_| "1".to_owned());
    let lab = Lab::with_programs().await?;
    let cases =
        Vec::from_iter((1..=SERVICES).map(|number| Case::new(&format!("{seed} {way:?}"), number)));
    let first = Vec::from_iter(
        cases.iter().map(|case| case.manifest(case.first, &ipv4(100 + case.number).to_string())),
    );
    for case in &cases {
        lab.segment.create_endpoints(&case.name(), lab.segment.nodes()).await?;
    }
    send(&lab, if way == Way::Replace { Way::ServerSide } else { way }, &first).await?;
    let mut served = Vec::new();
    for case in &cases {
        served.push((case, lab.await_address(&case.name(), |_| true).await?));
    }

    send(
        &lab,
        way,
        &Vec::from_iter(served.iter().map(|(case, before)| case.edited_manifest(*before))),
    )
    .await?;
    for (case, before) in &served {
        if case.is_harmless(way) || matches!(case.edit, Edit::OtherAddress | Edit::OtherSubnet) {
            let expected: IpAddr = case.edited_address(*before).parse()?;
            let found = lab.await_address(&case.name(), |address| address == expected).await;
            found.with_context(|| format!("seed {seed}, after the edit: {case:?}"))?;
        }
    }

    send(&lab, way, &first).await?;
    for (case, before) in served {
        if case.needs_command_after_revert(way) {
            let patch = json!({"metadata": {"annotations": {LOADBALANCER_IPS: null}}});
            lab.service(&case.name()).await?.change(&patch).await?;
        }
        let may_move = case.first == Fields::Neither && !case.is_harmless(way);
        let is_right =
            |address| address == before || (may_move && (ipv4(100)..ipv4(250)).contains(&address));
        let found = lab.await_address(&case.name(), is_right).await;
        let address = found.with_context(|| format!("seed {seed}, after the revert: {case:?}"))?;
        lab.await_answer(&case.name(), address).await?;
    }
    Ok(())
}

#[tokio::test]
async fn revert_by_server_side_apply_heals() -> Result<()> {
    edit_and_revert(Way::ServerSide).await
}

#[tokio::test]
async fn revert_by_client_side_apply_heals() -> Result<()> {
    edit_and_revert(Way::ClientSide).await
}

#[tokio::test]
async fn revert_by_replace_heals() -> Result<()> {
    edit_and_revert(Way::Replace).await
}

#[tokio::test]
async fn revert_by_helm_on_the_client_side_heals() -> Result<()> {
    edit_and_revert(Way::HelmClientSide).await
}
