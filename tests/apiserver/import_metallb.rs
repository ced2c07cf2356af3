//! `import metallb` reads a cluster. The golden files in `tests/golden/import/` test the conversion.

use anyhow::Result;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use serde_json::{Value, json};
use std::path::Path;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, wait};
use tests::local::{ScratchFile, program};
use tests::process::{Ended, output, run};

const NAMESPACE: &str = "lb";

async fn import(kubeconfig: &Path) -> Result<Ended> {
    let mut command = program("kube-vip-cloud-provider")?;
    command.args(["import", "metallb"]).env("KUBECONFIG", kubeconfig);
    run(command).await
}

/// Validation would take most of kubectl's time.
async fn create(bare: &Bare, manifest: &str) -> Result<()> {
    let file = ScratchFile::with(manifest)?;
    let mut command = bare.kubectl(&["create", "--validate=false", "--filename"]);
    command.arg(file.path());
    output(command).await.map(drop)
}

/// Defines `kind` with any fields, and creates one such object with the name `main`.
async fn create_resource(bare: &Bare, api_version: &str, kind: &str, spec: Value) -> Result<()> {
    let (group, version) = api_version.split_once('/').unwrap_or_default();
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{}.{group}", resource.plural)},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": resource.plural},
            "versions": [{"name": version, "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    });
    create(bare, &definition.to_string()).await?;
    let api: Api<DynamicObject> = Api::namespaced_with(bare.client.clone(), NAMESPACE, &resource);
    let object = DynamicObject::new("main", &resource).data(json!({"spec": spec}));
    wait::answer(&format!("the kind {kind} to be served"), LATER, || async {
        api.patch("main", &PatchParams::apply("tests"), &Patch::Apply(&object)).await?;
        Ok(())
    })
    .await
}

#[tokio::test]
async fn import_reads_legacy_config_map_resources_and_services() -> Result<()> {
    let bare = Bare::start_own().await?;
    bare.make_namespace(NAMESPACE).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    web.change_status(&json!({"loadBalancer": {"ingress": [{"ip": "198.51.100.21"}]}})).await?;
    let before = web.now().await?;

    let config = "address-pools: [{name: old, protocol: layer2, addresses: [198.51.100.20/30]}]";
    let legacy = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "config", "namespace": NAMESPACE},
        "data": {"config": config},
    });
    create(&bare, &legacy.to_string()).await?;
    let ended = import(bare.admin()).await?;
    assert!(ended.status.success() && ended.stdout.contains("pool-old:"), "{ended:?}");
    assert!(!ended.stderr.contains("default/web"), "{ended:?}");

    let selector = json!({"matchLabels": {"kubernetes.io/metadata.name": "default"}});
    let pool = json!({"addresses": ["198.51.100.40/30"], "serviceAllocation": {"namespaceSelectors": [selector]}});
    let peer = json!({"myASN": 65010, "peerASN": 65020, "peerAddress": "192.0.2.1", "password": "hunter2"});
    let pod = json!({"nodeSelector": {"edge": "true"}, "containers": [{"name": "speaker", "image": "metallb/speaker"}]});
    let labels = json!({"component": "speaker"});
    let speakers = json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "speaker", "namespace": NAMESPACE},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    });
    let node = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "tainted", "labels": {"edge": "true"}},
        "spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]},
    });
    let others = json!({"apiVersion": "v1", "kind": "List", "items": [speakers, node]}).to_string();
    tokio::try_join!(
        create_resource(&bare, "metallb.io/v1beta1", "IPAddressPool", pool),
        create_resource(&bare, "metallb.io/v1beta2", "BGPPeer", peer),
        create_resource(&bare, "frrk8s.metallb.io/v1beta1", "FRRConfiguration", json!({})),
        create(&bare, &others),
    )?;
    let ended = import(bare.admin()).await?;
    let data = "data:
  peer-main: |
    address: 192.0.2.1
    as: 65020
    local-as: 65010
    nodes: [\"edge=true\"]
    hold-time: 90
    multihop: true
    password-file: main
  pool-main: |
    addresses: [198.51.100.40/30]
    namespaces: [default]
    announce: none
";
    assert!(ended.status.success() && ended.stdout.ends_with(data), "{ended:?}");
    let change = "Service default/web would change from 198.51.100.21 to 198.51.100.40";
    assert!(ended.stderr.contains(change), "{ended:?}");
    assert!(ended.stderr.contains("FRRConfiguration main is not carried over"), "{ended:?}");
    assert!(ended.stderr.contains("off the nodes tainted"), "{ended:?}");
    assert!(!ended.stderr.contains("hunter2"), "{ended:?}");
    assert_eq!(web.now().await?, before);
    // This would fail if the command had created the ConfigMap itself.
    create(&bare, &ended.stdout).await?;

    // A missing right must not look like a missing resource.
    let ended = import(bare.provider()).await?;
    assert_eq!((ended.status.code(), ended.stdout.as_str()), (Some(1), ""), "{ended:?}");
    assert!(ended.stderr.contains("cannot read ipaddresspools.metallb.io"), "{ended:?}");
    Ok(())
}
