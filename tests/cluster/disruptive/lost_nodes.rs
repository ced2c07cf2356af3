//! A node with a pod is lost, beside the real kube-proxy. `make soak` also runs this in mode iptables, and the test of an ingress
//! controller with Flannel and Cilium.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::service::NewService;
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, SOON, SYSTEM, wait};
use tests::e2e_hosts::{NODES, authority};
use tests::lan::{JUDGE, Lan};
use tests::lost_nodes::{
    await_all_answering, await_avoided, await_controller_pod, await_pod_of_each_node, count_pods,
};
use tests::process::{kubectl, output, put_back, run};

/// Exit status of curl after a timeout.
const TIMED_OUT: i32 = 28;

/// The policy DROP for packets that a node forwards, until this is dropped.
struct ForwardDrop {
    namespace: String,
    undo: &'static str,
}

impl ForwardDrop {
    async fn set(lan: &Lan, node: &str) -> Result<Self> {
        let (script, undo) = if std::env::var("BED_PROXY")? == "iptables" {
            (
                "iptables -w -P FORWARD DROP && ip6tables -w -P FORWARD DROP",
                "iptables -w -P FORWARD ACCEPT && ip6tables -w -P FORWARD ACCEPT",
            )
        } else {
            // In this mode kube-proxy leaves it to the firewall to accept its packets.
            (
                "nft 'table inet firewall { chain forwarding { type filter hook forward priority 0; policy drop; \
                 ct state established,related accept; meta mark & 0x4000 != 0 accept; }; }'",
                "nft delete table inet firewall",
            )
        };
        let policy = Self { namespace: format!("--net={}", lan.path(node)), undo };
        let mut command = lan.on(node, "sh");
        command.args(["-c", script]);
        output(command).await?;
        Ok(policy)
    }
}

impl Drop for ForwardDrop {
    fn drop(&mut self) {
        put_back("nsenter", &[&self.namespace, "sh", "-c", self.undo]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admitted_clients_reach_only_live_pods_through_a_forward_policy_of_drop() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let lan: &Lan = &cluster.bed;
    let workspace = Workspace::empty(&cluster, "lost").await?;
    workspace
        .start_backend_with("web", 3, &json!({"tolerations": [{"operator": "Exists"}]}))
        .await?;
    assert_eq!(workspace.nodes_of("web").await?.len(), 3);
    let _pool = cluster
        .pool(&format!("cidr-{}", workspace.name), "198.18.0.147/32,fd98:18::1147/128")
        .await?;
    let only_client = json!({"spec": {
        "ipFamilyPolicy": "RequireDualStack",
        "loadBalancerSourceRanges": ["198.18.0.250/32", "fd98:18::250/128"],
    }});
    let service =
        workspace.create(NewService::called("web").with_echo().with(&only_client)).await?;
    let addresses = service.addresses_within(LATER).await?;
    assert_eq!(addresses.len(), 2);
    let owner = cluster.owner_on_a_worker().await?;
    let lost = if owner == "n2" { "n3" } else { "n2" };
    let _policy = ForwardDrop::set(lan, &owner).await?;
    for &address in &addresses {
        await_pod_of_each_node(lan, address).await?;
    }
    for node in NODES {
        await_all_answering(lan, node).await?;
    }
    // Earlier tests have pulled cables, too.
    let selector = format!("--field-selector=reason=NodeAvoided,involvedObject.name={lost}");
    output(kubectl(&["delete", "events", "-A", &selector])).await?;

    let cut = lan.cut(lost).await?;
    for node in NODES.into_iter().filter(|node| *node != lost) {
        await_avoided(lan, node, lost).await?;
    }
    for &address in &addresses {
        assert_eq!(count_pods(lan, address).await?, 2, "{address}");
        let mut refused = lan.on(JUDGE, "curl");
        refused.args(["--globoff", "--noproxy", "*", "--max-time", "1"]);
        refused.arg(format!("http://{}/", authority(address, 80)));
        assert_eq!(run(refused).await?.status.code(), Some(TIMED_OUT), "{address}");
    }
    // The rules are still there, so it was not Kubernetes that made the connections work.
    await_avoided(lan, &owner, lost).await?;
    wait::answer("the Event on the Node", LATER, || async {
        let events = output(kubectl(&["get", "events", "-A", "-o=name", &selector])).await?;
        ensure!(!events.trim().is_empty(), "there is none");
        Ok(())
    })
    .await?;

    cut.mend();
    for node in NODES {
        await_all_answering(lan, node).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_pods_alone_reach_a_live_backend_at_the_address_of_a_lost_one() -> Result<()> {
    // The setting names the namespace, so that comes first.
    let workspace = Workspace::empty(&Cluster::connect().await?, "lost").await?;
    let setting = format!("{}/controller", workspace.name);
    let tolerant = json!({"tolerations": [{"operator": "Exists"}]});
    let (cluster, (), ()) = tokio::try_join!(
        Cluster::with_setting("svc_avoid_lost_backends", &setting),
        workspace.start_backend_with("controller", 3, &tolerant),
        workspace.start_backend_with("web", 3, &tolerant),
    )?;
    let lan: &Lan = &cluster.bed;
    let _pool = cluster
        .pool(&format!("cidr-{}", workspace.name), "198.18.0.147/32,fd98:18::1147/128")
        .await?;
    workspace.create(dual_stack("web", "ClusterIP")).await?;
    workspace
        .create(dual_stack("controller", "LoadBalancer"))
        .await?
        .addresses_within(LATER)
        .await?;
    let owner = cluster.owner_on_a_worker().await?;
    if has_cilium(lan, &owner).await? {
        return await_doctor_warning(&cluster, &owner, "lostBackends").await;
    }

    let lost = if owner == "n2" { "n3" } else { "n2" };
    // The rules are also needed on a node that does not have the address.
    let survivors = [NODES[0], owner.as_str()];
    let lost_backend = pod_on(&workspace, "web", lost).await?;
    let addresses = addresses_of(&lost_backend)?;
    assert_eq!(addresses.len(), 2);
    let mut live_backends = Vec::new();
    for node in survivors {
        live_backends.push(pod_on(&workspace, "web", node).await?.name_any());
        await_controller_pod(lan, node).await?;
        await_all_answering(lan, node).await?;
    }
    let owner_controller = pod_on(&workspace, "controller", &owner).await?;
    await_own_answers(&owner_controller, &lost_backend).await?;

    let cut = lan.cut(lost).await?;
    for node in survivors {
        await_avoided(lan, node, lost).await?;
        let controller = pod_on(&workspace, "controller", node).await?;
        let other_pod = pod_on(&workspace, "web", node).await?;
        for &address in &addresses {
            let answering = answering_pod(&controller, address).await?;
            let answering =
                answering.with_context(|| format!("no page for {node} at {address}"))?;
            assert!(live_backends.contains(&answering), "{answering} answers {node} at {address}");
            assert_eq!(answering_pod(&other_pod, address).await?, None, "{node} at {address}");
        }
    }

    cut.mend();
    for node in NODES {
        await_all_answering(lan, node).await?;
    }
    await_own_answers(&owner_controller, &lost_backend).await
}

/// A Service of the type `kind` with both families, for the pods of the Deployment `name`.
fn dual_stack(name: &str, kind: &str) -> NewService {
    let spec =
        json!({"type": kind, "ipFamilyPolicy": "RequireDualStack", "selector": {"app": name}});
    NewService::called(name).with(&json!({"spec": spec}))
}

async fn has_cilium(lan: &Lan, node: &str) -> Result<bool> {
    let mut command = lan.on(node, "ip");
    command.args(["link", "show", "cilium_host"]);
    Ok(run(command).await?.status.success())
}

async fn await_doctor_warning(cluster: &Cluster, node: &str, check: &str) -> Result<()> {
    let pod = cluster.announcer_pod(node).await?.name_any();
    wait::answer(&format!("the warning {check}"), SOON, || async {
        let doctor =
            kubectl(&["-n", SYSTEM, "exec", &pod, "--", "/kube-vip", "doctor", "-o", "json"]);
        let report: Value = serde_json::from_str(&run(doctor).await?.stdout)?;
        let findings = report.get("findings").and_then(Value::as_array).context("no findings")?;
        let is_wanted =
            |finding: &Value| finding["check"] == check && finding["level"] == "warning";
        ensure!(findings.iter().any(is_wanted), "{report}");
        Ok(())
    })
    .await
}

/// The pod of the Deployment `name` on `node`.
async fn pod_on(workspace: &Workspace, name: &str, node: &str) -> Result<Pod> {
    let pods: Api<Pod> = Api::namespaced(workspace.cluster.client.clone(), &workspace.name);
    let selector = ListParams::default()
        .labels(&format!("app={name}"))
        .fields(&format!("spec.nodeName={node}"));
    pods.list(&selector).await?.items.pop().with_context(|| format!("no pod of {name} on {node}"))
}

fn addresses_of(pod: &Pod) -> Result<Vec<IpAddr>> {
    let addresses = pod.status.iter().flat_map(|status| status.pod_ips.iter().flatten());
    addresses.map(|address| Ok(address.ip.parse()?)).collect()
}

/// Waits for a page at each address of `backend`, which has to come from that very pod.
async fn await_own_answers(client: &Pod, backend: &Pod) -> Result<()> {
    for address in addresses_of(backend)? {
        let answering = wait::answer("a page", SOON, || async {
            answering_pod(client, address).await?.context("no pod answers")
        })
        .await?;
        assert_eq!(answering, backend.name_any(), "{address}");
    }
    Ok(())
}

/// The name of the pod that answers, if one does, when `client` connects to the backend's port of `address`.
async fn answering_pod(client: &Pod, address: IpAddr) -> Result<Option<String>> {
    let (namespace, name) = (client.namespace().unwrap_or_default(), client.name_any());
    let url = format!("http://{}/", authority(address, 8080));
    // The option -T crashes some builds of busybox.
    let script = format!("timeout 2 wget -q -O- {url:?} || true");
    let page =
        output(kubectl(&["-n", &namespace, "exec", &name, "--", "sh", "-c", &script])).await?;
    Ok(page.strip_prefix(GREETING).map(|name| name.trim().to_owned()))
}
