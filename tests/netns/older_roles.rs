//! A newly printed DaemonSet under the roles of the last release and of the original kube-vip. The API server enforces them.

use crate::dhcp::fixture::shell;
use crate::l2_failover::health::await_owner;
use crate::l2_failover::summary::await_summary;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Endpoints, Pod, Service};
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::service::TestService;
use tests::cluster::{LATER, SYSTEM, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::local::{ScratchFile, program, root};
use tests::process::{output, run};
use tests::released;
use tests::routed_segment::{ROUTER, VIP, start_frr};
use tests::segment::carrying;

const SERVICES_FILE: &str = "announcer.yaml";
const CONTROL_PLANE_FILE: &str = "control-plane-rbac.yaml";
const CONTROL_PLANE: &str = "--controlplane --address 198.18.0.200 --taint";
const AS_ANNOUNCER: &str = "--as=system:serviceaccount:kube-system:kube-vip";

/// Resources with their API group, and verbs.
type Rights = &'static [(&'static str, &'static str)];

const READ_AND_UPDATE: &str = "get list watch update";
const LEASES: (&str, &str) = ("coordination.k8s.io:leases", "get list watch update create");
/// The original's guide until 2022, and its charts before 0.4.4.
const WITHOUT_ENDPOINTS: Rights = &[(":services services/status nodes", READ_AND_UPDATE), LEASES];
/// Its charts up to 0.6.5, its guide for 0.6, and its page on tenants.
const WITH_ENDPOINTS: Rights =
    &[(":services services/status nodes endpoints", READ_AND_UPDATE), LEASES];
/// Its charts 0.6.6 to 0.7.1.
const WITH_PODS: Rights =
    &[(":services services/status nodes endpoints pods", READ_AND_UPDATE), LEASES];
/// Its charts from 0.8.0 on. Its guide had the first four lines in December 2023, and has gained the others one by one.
const WITH_SLICES: Rights = &[
    (":services/status", "update"),
    (":services endpoints", READ_AND_UPDATE),
    (":nodes", "get list watch update patch"),
    LEASES,
    ("discovery.k8s.io:endpointslices", READ_AND_UPDATE),
    (":pods", "list"),
];

/// Returns the account with a role of `rights`, which hold in `namespace` or in all.
fn role_of_original(rights: Rights, namespace: Option<&str>) -> String {
    let mut rules = Vec::new();
    for (resources, verbs) in rights {
        let (group, resources) = resources.split_once(':').unwrap_or_default();
        rules.push(json!({"apiGroups": [group], "resources": Vec::from_iter(resources.split(' ')), "verbs": Vec::from_iter(verbs.split(' '))}));
    }
    let version = "rbac.authorization.k8s.io/v1";
    let binding = if namespace.is_some() { "RoleBinding" } else { "ClusterRoleBinding" };
    let items = json!([
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "kube-vip", "namespace": SYSTEM}},
        {"apiVersion": version, "kind": "ClusterRole", "metadata": {"name": "system:kube-vip-role"}, "rules": rules},
        {
            "apiVersion": version, "kind": binding, "metadata": {"name": "system:kube-vip-binding", "namespace": namespace},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "system:kube-vip-role"},
            "subjects": [{"kind": "ServiceAccount", "name": "kube-vip", "namespace": SYSTEM}],
        },
    ]);
    json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string()
}

async fn await_right(segment: &BareSegment, answer: &str) -> Result<()> {
    wait::answer("the change of the role", LATER, || async {
        let ended =
            run(segment.api.kubectl(&["auth", "can-i", "list", "leases", AS_ANNOUNCER])).await?;
        ensure!(ended.stdout.starts_with(answer), "{ended:?}");
        Ok(())
    })
    .await
}

/// Returns two nodes in a cluster that has only the accounts and roles of `manifest`.
async fn segment_with_roles(manifest: &str) -> Result<BareSegment> {
    let segment = BareSegment::with_slow_hellos(2).await?;
    let mut delete = segment.api.kubectl(&["delete", "--ignore-not-found", "--wait=false", "-f"]);
    delete.arg(root().join("manifests/announcer.yaml"));
    output(delete).await?;
    await_right(&segment, "no").await?;
    segment.api.apply(ScratchFile::with(manifest)?.path()).await?;
    await_right(&segment, "yes").await?;
    Ok(segment)
}

/// Prints a DaemonSet with `flags`, creates its pod, and starts a process with its settings on each node. A word `name=value` is a variable.
async fn start_printed(segment: &mut BareSegment, flags: &str) -> Result<()> {
    let mut print = program("kube-vip")?;
    print.args(["manifest", "daemonset", "--inCluster", "--interface=eth0"]);
    for word in flags.split(' ') {
        match word.split_once('=') {
            Some((name, value)) => print.env(name, value),
            None => print.arg(word),
        };
    }
    let printed: Value = serde_saphyr::from_str(&output(print).await?)?;
    let template = serde_json::from_value::<DaemonSet>(printed)?.spec.context("no spec")?.template;
    let mut pod =
        Pod { metadata: template.metadata.unwrap_or_default(), spec: template.spec, status: None };
    pod.metadata.name = Some("kube-vip".to_owned());
    // Admission refuses a pod whose account is missing.
    let pods: Api<Pod> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    let spec = pods.create(&PostParams::default(), &pod).await?.spec.context("no spec")?;
    ensure!(
        spec.service_account_name.as_deref() == Some("kube-vip"),
        "the lab has the token of no other account"
    );

    let port = segment.api.address().port().to_string();
    // Empty values undo the usual settings of a lab.
    let mut settings = vec![("vip_arp", ""), ("svc_enable", ""), ("vip_leaderelection", "")];
    for variable in spec.containers.iter().flat_map(|container| container.env.iter().flatten()) {
        settings.extend(variable.value.as_deref().map(|value| (variable.name.as_str(), value)));
    }
    settings.push(("port", &port));
    segment.start_announcers(&settings)
}

/// Writes both kinds of endpoints, as Kubernetes does.
async fn move_pod(segment: &BareSegment, node: &str) -> Result<()> {
    let subset =
        json!({"addresses": [{"ip": "10.244.11.2", "nodeName": node}], "ports": [{"port": 80}]});
    let object = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "web"}, "subsets": [subset]});
    let endpoints: Api<Endpoints> = Api::namespaced(segment.api.client.clone(), "default");
    endpoints.patch("web", &PatchParams::apply("tests"), &Patch::Apply(object)).await?;
    segment.set_endpoints("web", &[node.to_owned()]).await
}

async fn create_local_service(segment: &BareSegment, address: IpAddr) -> Result<TestService> {
    segment
        .create_service("web", &[address], &json!({"spec": {"externalTrafficPolicy": "Local"}}))
        .await
}

async fn check_layer2(roles: &str, flags: &str) -> Result<BareSegment> {
    let mut segment = segment_with_roles(roles).await?;
    let web = create_local_service(&segment, ipv4(100)).await?;
    start_printed(&mut segment, flags).await?;
    for node in ["n2", "n1"] {
        move_pod(&segment, node).await?;
        await_owner(&segment, ipv4(100), node).await?;
    }
    web.addresses_within(LATER).await?;
    web.await_no_problem(LATER).await?;
    Ok(segment)
}

async fn serves_bgp_and_routing_table(roles: Roles) -> Result<()> {
    let mut segment = segment_with_roles(&roles.manifest(SERVICES_FILE)?).await?;
    let web = create_local_service(&segment, VIP).await?;
    let _router = start_frr(&segment, "").await?;
    start_printed(
        &mut segment,
        "--services --table --bgp --localAS 65001 --bgppeers 198.18.0.1:65000",
    )
    .await?;
    for (node, next_hop, other) in [("n2", ipv4(12), "n1"), ("n1", ipv4(11), "n2")] {
        move_pod(&segment, node).await?;
        wait::answer(&format!("routes to {node} alone"), LATER, || async {
            let show = format!("ip route show table all {VIP}");
            let route = shell(&segment, ROUTER, &show).await?;
            ensure!(
                route.matches("via").count() == 1 && route.contains(&next_hop.to_string()),
                "{route}"
            );
            ensure!(shell(&segment, node, &show).await?.contains("table 198"));
            ensure!(!shell(&segment, other, &show).await?.contains("table 198"));
            Ok(())
        })
        .await?;
    }
    web.addresses_within(LATER).await.map(drop)
}

async fn await_control_plane(segment: &BareSegment) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    wait::answer("the control-plane address on the holder of its Lease", LATER, || async {
        let holder = leases.get("plndr-cp-lock").await?.spec.and_then(|spec| spec.holder_identity);
        let nodes = carrying(segment, ipv4(200)).await?;
        ensure!(nodes.len() == 1 && nodes.first() == holder.as_ref(), "{nodes:?}, {holder:?}");
        Ok(())
    })
    .await
}

async fn serves_services_and_control_plane_in_layer_2(roles: Roles) -> Result<()> {
    let flags = format!("--arp --services --servicesElection {CONTROL_PLANE}");
    await_control_plane(&check_layer2(&roles.manifest(SERVICES_FILE)?, &flags).await?).await
}

async fn serves_control_plane_alone(roles: Roles) -> Result<()> {
    let mut segment = segment_with_roles(&roles.manifest(CONTROL_PLANE_FILE)?).await?;
    start_printed(&mut segment, &format!("--arp --leaderElection {CONTROL_PLANE}")).await?;
    await_control_plane(&segment).await
}

enum Roles {
    LastRelease,
    Original(Rights),
}

impl Roles {
    /// Returns this `file` of the last release. The original has one role for all uses.
    fn manifest(&self, file: &str) -> Result<String> {
        match self {
            Self::LastRelease => Ok(std::fs::read_to_string(released::recording().join(file))?),
            Self::Original(rights) => Ok(role_of_original(rights, None)),
        }
    }
}

/// Makes a test of each mode under each of the roles. A loop would hold the API servers of all its labs until it ends.
macro_rules! tests_of_modes {
    ($($name:ident: $roles:expr => $($test:ident),+;)*) => {
        $(mod $name {
            use super::*;

            $(#[tokio::test]
            async fn $test() -> Result<()> {
                super::$test($roles).await
            })+
        })*
    };
}

tests_of_modes! {
    last_release: Roles::LastRelease =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
    original_with_endpoints: Roles::Original(WITH_ENDPOINTS) =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
    original_with_pods: Roles::Original(WITH_PODS) =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
    original_with_slices: Roles::Original(WITH_SLICES) =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
    original_guide_of_2023: Roles::Original(WITH_SLICES.split_at(4).0) =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
    original_guide_with_slices: Roles::Original(WITH_SLICES.split_at(5).0) =>
        serves_services_and_control_plane_in_layer_2, serves_bgp_and_routing_table, serves_control_plane_alone;
}

#[tokio::test]
async fn role_of_the_original_for_one_namespace_serves_it() -> Result<()> {
    let roles = role_of_original(WITH_ENDPOINTS, Some("default"));
    check_layer2(&roles, "--arp --services svc_namespace=default --namespace default")
        .await
        .map(drop)
}

#[tokio::test]
async fn role_with_endpoints_is_no_fault_and_is_replaced_without_a_restart() -> Result<()> {
    let segment = check_layer2(&role_of_original(WITH_ENDPOINTS, None), "--arp --services").await?;
    // Its endpoints cannot be seen under this role.
    let only_slices = segment.expose("only-slices", &[ipv4(101)], segment.nodes()).await?;
    only_slices.addresses_within(LATER).await?;
    only_slices.await_no_problem(LATER).await?;
    let doctor = run(segment.subcommand("n1", "doctor", &[])?).await?.stdout;
    ensure!(doctor.contains("cannot report problems as Events"), "{doctor}");
    let mut status = program("kubectl-vip")?;
    status.arg("status").env("KUBECONFIG", segment.api.admin());
    let status = run(status).await?.stdout;
    ensure!(status.contains("kube-system/kube-vip") && !status.contains("may not"), "{status}");

    segment.api.apply(&root().join("manifests/announcer.yaml")).await?;
    segment.set_endpoints("web", &["n2".to_owned()]).await?;
    await_owner(&segment, ipv4(100), "n2").await
}

#[tokio::test]
async fn missing_right_for_endpoints_is_named_until_it_is_granted() -> Result<()> {
    let mut segment = segment_with_roles(&role_of_original(WITHOUT_ENDPOINTS, None)).await?;
    let web = create_local_service(&segment, ipv4(100)).await?;
    move_pod(&segment, "n2").await?;
    start_printed(&mut segment, "--arp --services").await?;
    web.addresses_within(LATER).await?;
    let right = "may not list and watch endpointslices";
    let names_right = |now: &Service| json!(now.status).to_string().contains(right).then_some(());
    web.becomes("a condition that names the right", LATER, names_right).await?;
    await_summary(&segment, |summary| summary.warnings.concat().contains(right)).await?;

    segment.api.apply(&root().join("manifests/announcer.yaml")).await?;
    await_owner(&segment, ipv4(100), "n2").await?;
    web.await_no_problem(LATER).await
}
