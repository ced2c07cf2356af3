//! The commands for people against a real API server: `pools` with the rights of the provider's own role, as in its pod,
//! and `check` of a file against what exists.

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod, Service};
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use tests::api_server::Bare;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::{LATER, SYSTEM};
use tests::local::{ScratchFile, cloud_provider, program, root};
use tests::process::{Ended, run};
use types::annotations::{LOADBALANCER_IPS, SOURCE_RANGES};

/// The program, told these words, as the user of `kubeconfig`.
async fn ask(kubeconfig: &Path, words: &[&str], environment: &[(&str, &str)]) -> Result<Ended> {
    let mut command = program("kube-vip-cloud-provider")?;
    command.args(words).env("KUBECONFIG", kubeconfig).envs(environment.iter().copied());
    run(command).await
}

/// A node that nobody runs on, with this address.
async fn make_node(bare: &Bare, name: &str, address: &str) -> Result<()> {
    let nodes: Api<Node> = Api::all(bare.client.clone());
    let node = serde_json::from_value(json!({"metadata": {"name": name}}))?;
    nodes.create(&PostParams::default(), &node).await?;
    let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}});
    nodes.patch_status(name, &PatchParams::default(), &Patch::Merge(&status)).await?;
    Ok(())
}

/// A control plane that kubeadm made, reached at one address, and kube-vip announces at another.
async fn make_control_plane(bare: &Bare, endpoint: &str, vip: &str) -> Result<()> {
    let config_maps: Api<ConfigMap> = Api::namespaced(bare.client.clone(), SYSTEM);
    let kubeadm = json!({
        "metadata": {"name": "kubeadm-config"},
        "data": {"ClusterConfiguration": format!("controlPlaneEndpoint: {endpoint}\n")},
    });
    config_maps.create(&PostParams::default(), &serde_json::from_value(kubeadm)?).await?;
    let leases: Api<Lease> = Api::namespaced(bare.client.clone(), SYSTEM);
    let lease =
        json!({"metadata": {"name": "plndr-cp-lock", "annotations": {"kube-vip.io/address": vip}}});
    leases.create(&PostParams::default(), &serde_json::from_value(lease)?).await?;
    Ok(())
}

fn config_map(data: &Value) -> Result<ScratchFile> {
    let metadata = json!({"name": "kubevip", "namespace": SYSTEM});
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    ScratchFile::with(&object.to_string())
}

#[tokio::test]
async fn pools_lists_allocations_with_provider_role() -> Result<()> {
    let bare = Bare::start().await?;
    make_node(&bare, "n1", "198.51.100.9").await?;
    make_control_plane(&bare, "198.51.100.10:6443", "198.51.100.11").await?;
    let provider = cloud_provider(bare.provider())?;
    bare.set_pools(&json!({"cidr-global": "198.51.100.8/30", "cidr-shop": "2001:db8::/64"}))
        .await?;
    let web = bare.create("default", NewService::called("web")).await?;
    web.allocated(LATER).await.with_context(|| provider.last_lines())?;
    bare.create("default", NewService::called("late")).await?;
    let own = json!({"metadata": {"annotations": {LOADBALANCER_IPS: "203.0.113.5"}}});
    bare.create("default", NewService::called("own").with(&own)).await?;
    let ended = ask(bare.provider(), &["pools"], &[]).await?;
    let expected = "\
POOL          FAMILY   SIZE   USED   FREE
cidr-global   IPv4     4      4      0
cidr-shop     IPv6     2^64   0      2^64

ADDRESS         POOL          HOLDER                                     PORTS
198.51.100.8    cidr-global   default/web
198.51.100.9    cidr-global   node n1
198.51.100.10   cidr-global   the control plane (controlPlaneEndpoint)
198.51.100.11   cidr-global   the control plane (its VIP)
203.0.113.5     (none)        default/own

WAITING        REASON      MESSAGE
default/late   Exhausted   cidr-global has 4 of 4 IPv4 addresses in use, 3 of them by nodes and the control plane: \
                    add addresses to it, or delete a Service that uses one
";
    assert_eq!((ended.stdout.as_str(), ended.stderr.as_str()), (expected, ""));
    assert!(ended.status.success(), "{ended:?}");
    let ended = ask(bare.provider(), &["pools", "-o", "json"], &[]).await?;
    let answer: Value = serde_json::from_str(&ended.stdout)?;
    assert_eq!(answer["pools"][0]["reserved"], 3);
    assert_eq!(answer["pools"][1]["free"], "18446744073709551616");
    assert_eq!(
        answer["addresses"][0]["services"][0],
        json!({
            "namespace": "default", "name": "web", "ports": [{"protocol": "TCP", "port": 80}],
        })
    );
    Ok(())
}

/// As on kind, where only containers resolve the name of the control plane.
#[tokio::test]
async fn endpoint_that_this_machine_cannot_resolve_is_no_error() -> Result<()> {
    let bare = Bare::start().await?;
    make_control_plane(&bare, "control-plane.invalid:6443", "198.51.100.11").await?;
    bare.set_pools(&json!({"cidr-global": "198.51.100.8/30"})).await?;
    let ended = ask(bare.provider(), &["pools"], &[]).await?;
    assert!(ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
    assert!(ended.stdout.contains("the control plane (its VIP)"), "{ended:?}");

    // A configuration that cannot be understood is a fault of the cluster, wherever it is read.
    let config_maps: Api<ConfigMap> = Api::namespaced(bare.client.clone(), SYSTEM);
    let invalid = json!({"data": {"ClusterConfiguration": "controlPlaneEndpoint: [\n"}});
    config_maps.patch("kubeadm-config", &PatchParams::default(), &Patch::Merge(&invalid)).await?;
    let ended = ask(bare.provider(), &["pools"], &[]).await?;
    assert!(ended.stderr.contains("invalid ClusterConfiguration"), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn forbidden_read_is_named_and_the_rest_is_used() -> Result<()> {
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"cidr-global": "198.51.100.8/30"})).await?;
    let foreign = [("KUBEVIP_NAMESPACE", "default"), ("KUBEVIP_CONFIG_MAP", "other")];
    let ended = ask(bare.provider(), &["pools"], &foreign).await?;
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(
        ended.stderr.starts_with(
            "cannot read the ConfigMap default/other, so the address pools are unknown: "
        ),
        "{ended:?}"
    );
    assert_eq!(ended.stdout, "No address pools.\n");
    let file = config_map(&json!({"cidr-global": "198.51.100.8/30"}))?;
    let name = file.path().to_string_lossy();
    let ended = ask(bare.provider(), &["check", "-f", &name], &[]).await?;
    assert!(ended.status.success(), "{ended:?}");
    assert!(ended.stderr.starts_with("cannot read the namespaces: "), "{ended:?}");
    assert_eq!(ended.stdout, format!("{name}: 0 errors, 0 warnings\n"));
    Ok(())
}

#[tokio::test]
async fn check_evaluates_file_against_existing_services() -> Result<()> {
    let bare = Bare::start().await?;
    make_node(&bare, "n1", "198.51.100.9").await?;
    let provider = cloud_provider(bare.provider())?;
    bare.set_pools(&json!({"cidr-global": "198.51.100.8"})).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    web.allocated(LATER).await.with_context(|| provider.last_lines())?;
    bare.create("default", NewService::called("late")).await?;
    for (data, rules, passes) in [
        (json!({"cidr-global": "198.51.100.8,198.51.100.12"}), vec![], true),
        (
            json!({"cidr-global": "198.51.100.8-198.51.100.9"}),
            vec!["PoolTooSmall", "AddressReserved"],
            false,
        ),
        (json!({"cidr-global": "198.51.100.12"}), vec!["AddressKept"], true),
        (
            json!({"cidr-shop": "198.51.100.12"}),
            vec!["NoPoolFits", "AddressKept", "NamespaceUnknown"],
            true,
        ),
    ] {
        let file = config_map(&data)?;
        let name = file.path().to_string_lossy();
        let ended = ask(bare.admin(), &["check", "-o=json", "--filename", &name], &[]).await?;
        let answer: Value = serde_json::from_str(&ended.stdout)?;
        let found: Vec<_> = answer["findings"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|finding| finding["rule"].clone())
            .collect();
        assert_eq!(
            (found, ended.status.success()),
            (rules.iter().map(|rule| json!(rule)).collect(), passes),
            "{data}: {answer}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn service_list_includes_all_pages() -> Result<()> {
    const COUNT: usize = 510;
    let bare = Bare::start().await?;
    let services: Api<Service> = bare.services("default");
    for number in 0..COUNT {
        let own = format!("198.51.{}.{}", number / 250, number % 250 + 1);
        let wanted = json!({
            "metadata": {"name": format!("s{number}"), "annotations": {LOADBALANCER_IPS: own}},
            "spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": [{"port": 80}]},
        });
        services.create(&PostParams::default(), &serde_json::from_value(wanted)?).await?;
    }
    let ended = ask(bare.admin(), &["pools", "-o", "json"], &[]).await?;
    let answer: Value = serde_json::from_str(&ended.stdout)?;
    let held = answer["addresses"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|entry| entry["address"].as_str());
    assert_eq!(held.collect::<BTreeSet<_>>().len(), COUNT, "{}", ended.stderr);
    Ok(())
}

#[tokio::test]
async fn check_predicts_the_named_pools_that_pools_then_shows() -> Result<()> {
    let bare = Bare::start().await?;
    let example = root().join("examples/named-pools.yaml");
    let name = example.to_string_lossy();
    let ended = ask(bare.admin(), &["check", "-o=json", "-f", &name], &[]).await?;
    assert!(ended.status.success(), "{ended:?}");
    let checked: Value = serde_json::from_str(&ended.stdout)?;
    let predictions = checked["services"].as_array().context("no Services")?;
    assert_eq!(predictions.len(), 3, "{checked}");

    bare.apply(&example).await?;
    let provider = cloud_provider(bare.provider())?;
    let services = bare.services("example-pools");
    for prediction in predictions {
        let made = services.get(prediction["name"].as_str().context("no name")?).await?;
        let given = TestService::new(services.clone(), &made).allocated(LATER).await;
        let given = given.with_context(|| provider.last_lines())?;
        assert_eq!(prediction["addresses"], json!(given), "{prediction}");
    }
    let ended = ask(bare.provider(), &["pools", "--summary"], &[]).await?;
    let expected = "\
POOL            FAMILY   SIZE   USED   FREE
pool-internal   IPv4     11     1      10
pool-public     IPv4     4      1      3
";
    assert_eq!(ended.stdout, expected);
    Ok(())
}

/// The shipped DaemonSet, with a pod on each of `nodes`.
pub(crate) async fn install_announcer(bare: &Bare, nodes: &[&str]) -> Result<()> {
    bare.apply(&root().join("manifests/announcer.yaml")).await?;
    let daemon_sets: Api<DaemonSet> = Api::namespaced(bare.client.clone(), SYSTEM);
    let template = daemon_sets.get("kube-vip-ds").await?.spec.context("no spec")?.template;
    let pods: Api<Pod> = Api::namespaced(bare.client.clone(), SYSTEM);
    for node in nodes {
        let mut pod = json!(template);
        pod["metadata"]["name"] = json!(format!("kube-vip-{node}"));
        pod["spec"]["nodeName"] = json!(node);
        pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;
    }
    Ok(())
}

#[tokio::test]
async fn check_names_the_services_that_source_ranges_close_also_without_pools() -> Result<()> {
    let bare = Bare::start().await?;
    let wanted = NewService::called("db")
        .annotated(LOADBALANCER_IPS, "198.51.100.8")
        .annotated(SOURCE_RANGES, "192.0.2.0/24");
    let status = json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.8"}]}});
    bare.create("default", wanted).await?.change_status(&status).await?;
    let ended = ask(bare.admin(), &["check"], &[]).await?;
    assert!(ended.stdout.contains("of default/db, which kube-proxy alone admits"), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn check_without_a_file_shows_the_nodes_of_the_live_pools_and_peers() -> Result<()> {
    let bare = Bare::start().await?;
    let ended = ask(bare.admin(), &["check"], &[]).await?;
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(ended.stdout.contains("[NoConfigMap]"), "{ended:?}");
    let ended = ask(bare.provider(), &["check"], &[("KUBEVIP_CONFIG_MAP", "other")]).await?;
    assert_eq!(ended.status.code(), Some(2), "{ended:?}");

    let nodes: Api<Node> = Api::all(bare.client.clone());
    for (name, rack) in [("n1", "a"), ("n2", "b"), ("without-pod", "a")] {
        let node = json!({"metadata": {"name": name, "labels": {"rack": rack}}});
        nodes.create(&PostParams::default(), &serde_json::from_value(node)?).await?;
    }
    install_announcer(&bare, &["n1", "n2"]).await?;
    let pools = json!({
        "pool-lan": "{addresses: 198.51.100.8, preferred-nodes: rack=b, peers: tor}",
        "pool-routed": "{addresses: 203.0.113.8, announce: bgp}",
        "peer-tor": "{address: 192.0.2.1, as: 64501, nodes: [rack=a]}",
    });
    bare.set_pools(&pools).await?;
    let ended = ask(bare.admin(), &["check"], &[]).await?;
    let expected = "
POOL          NODES   PREFERRED
pool-lan      n1,n2   n2
pool-routed   n1

PEER       ADDRESS     AS      NODES
peer-tor   192.0.2.1   64501   n1

ConfigMap kube-system/kubevip: warning: pool-lan: peers: the field has no effect, since kube-vip \
runs without bgp_enable; write announce: bgp or both, or remove it [PeersUnused]
ConfigMap kube-system/kubevip: 0 errors, 1 warning
";
    assert!(ended.status.success() && ended.stdout.ends_with(expected), "{}", ended.stdout);
    let ended = ask(bare.admin(), &["check", "-o=json"], &[]).await?;
    let answer: Value = serde_json::from_str(&ended.stdout)?;
    assert_eq!(answer["pools"][0]["nodes"], json!({"count": 2, "names": ["n1", "n2"]}));
    assert_eq!(answer["peers"][0]["nodes"], json!({"count": 1, "names": ["n1"]}));
    Ok(())
}

#[tokio::test]
async fn check_reads_tenant_isolation_from_the_daemon_set() -> Result<()> {
    let bare = Bare::start().await?;
    install_announcer(&bare, &[]).await?;
    let provider = cloud_provider(bare.provider())?;
    bare.set_pools(&json!({"range-global": "198.51.100.8"})).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    web.allocated(LATER).await.with_context(|| provider.last_lines())?;
    let file = config_map(&json!({"range-global": "198.51.100.9"}))?;
    let name = file.path().to_string_lossy();
    let ended = ask(bare.admin(), &["check", "-f", &name], &[]).await?;
    assert!(ended.status.success() && ended.stdout.contains("[AddressKept]"), "{ended:?}");

    let isolate = ["-n", SYSTEM, "set", "env", "daemonset/kube-vip-ds", "tenant_isolation=true"];
    tests::process::output(bare.kubectl(&isolate)).await?;
    let ended = ask(bare.admin(), &["check", "-f", &name], &[]).await?;
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert!(ended.stdout.contains("will not be announced (default/web 198.51.100.8)"), "{ended:?}");
    assert!(ended.stdout.ends_with("1 error, 0 warnings\n"), "{ended:?}");
    let ended = ask(bare.admin(), &["check", "--tenant-isolation=false", "-f", &name], &[]).await?;
    assert!(ended.status.success(), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn check_counts_the_nodes_of_static_pods_alone_and_beside_a_daemon_set() -> Result<()> {
    let bare = Bare::start().await?;
    let nodes: Api<Node> = Api::all(bare.client.clone());
    for name in ["control-plane", "worker", "without-pod"] {
        nodes
            .create(
                &PostParams::default(),
                &serde_json::from_value(json!({"metadata": {"name": name}}))?,
            )
            .await?;
    }
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "control-plane", "uid": "1"});
    let container =
        json!({"name": "kube-vip", "image": "kube-vip", "args": ["manager", "--services"]});
    let mirror = json!({
        "metadata": {"name": "kube-vip-control-plane", "ownerReferences": [owner], "annotations": {"kubernetes.io/config.mirror": "1"}},
        "spec": {"nodeName": "control-plane", "hostNetwork": true, "containers": [container]},
    });
    let pods: Api<Pod> = Api::namespaced(bare.client.clone(), SYSTEM);
    pods.create(&PostParams::default(), &serde_json::from_value(mirror)?).await?;
    bare.set_pools(&json!({"pool-lan": "{addresses: 198.51.100.8, announce: layer2}"})).await?;
    let announcing = async || {
        let answer: Value =
            serde_json::from_str(&ask(bare.admin(), &["check", "-o=json"], &[]).await?.stdout)?;
        anyhow::Ok(answer["pools"][0]["nodes"]["names"].clone())
    };
    assert_eq!(announcing().await?, json!(["control-plane"]));
    install_announcer(&bare, &["worker"]).await?;
    assert_eq!(announcing().await?, json!(["control-plane", "worker"]));
    Ok(())
}
