//! A node with a pod is lost, beside the real kube-proxy. `make soak` also runs this in mode iptables.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{NODES, authority};
use tests::lan::{JUDGE, Lan};
use tests::lost_nodes::{await_all_answering, await_avoided, await_pod_of_each_node, count_pods};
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
