//! The charts as dependencies, in another namespace, and with a cloud.

use super::helm::{Helm, folder};
use super::{
    ANNOUNCER, CLOUD_PROVIDER, container, object, released, rules, start_cloud_provider, variables,
};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Api, PostParams};
use serde_json::{Value, json};
use std::fs::read_to_string;
use std::net::IpAddr;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, SYSTEM};
use tests::local::root;

#[tokio::test]
async fn switch_of_a_parent_chart_and_empty_values_change_nothing() -> Result<()> {
    let helm = Helm::built().await?;
    let common = json!({"enabled": true, "extraArgs": [], "nodeSelector": [], "annotations": [], "imagePullSecrets": {}});
    for (chart, usual, mut loose) in [
        (ANNOUNCER, json!({}), json!({"envValueFrom": [], "podAnnotations": [], "volumes": {}})),
        (
            CLOUD_PROVIDER,
            json!({"replicasCount": 2}),
            json!({"replicasCount": "2", "extraEnv": []}),
        ),
    ] {
        tests::cluster::merge(&mut loose, &common);
        let expected = helm.render(chart, chart, &usual).await?.map_err(anyhow::Error::msg)?;
        assert_eq!(helm.render(chart, chart, &loose).await?, Ok(expected), "{chart}");
        let list = helm.render(chart, chart, &json!({"extraArgs": ["--v=4"]})).await?;
        ensure!(list.is_err_and(|refusal| refusal.contains("extraArgs")), "{chart}");
    }
    Ok(())
}

#[tokio::test]
async fn equinix_metal_gets_what_the_patch_and_its_role_give() -> Result<()> {
    let helm = Helm::built().await?;
    let values = json!({"equinixMetal": {"secretName": "metal-cloud-config"}});
    let objects =
        helm.render(CLOUD_PROVIDER, CLOUD_PROVIDER, &values).await?.map_err(anyhow::Error::msg)?;
    let manifest = |file| read_to_string(root().join("manifests/metal").join(file));
    let role = rules(&serde_saphyr::from_multiple::<Value>(&manifest("rbac.yaml")?)?);
    ensure!(!role.is_empty() && role.is_subset(&rules(&objects)), "{role:?}");
    let patch: Value = serde_saphyr::from_str(&manifest("cloud-provider-patch.yaml")?)?;
    let deployment = object(&objects, "Deployment")?;
    let found = variables(container(deployment));
    ensure!(
        variables(container(&patch)).iter().all(|variable| found.contains(variable)),
        "{found:?}"
    );
    for field in [
        "securityContext/fsGroup",
        "containers/0/volumeMounts",
        "volumes/0/name",
        "volumes/0/secret/secretName",
    ] {
        let pointer = format!("/spec/template/spec/{field}");
        assert_eq!(deployment.pointer(&pointer), Some(patch.pointer(&pointer).context(field)?));
    }
    Ok(())
}

#[tokio::test]
async fn release_in_another_namespace_reserves_the_control_plane_address_of_both() -> Result<()> {
    let (helm, bare) = (Helm::built().await?, Bare::start().await?);
    bare.make_namespace("network").await?;
    for (namespace, address) in [(SYSTEM, "198.51.100.8"), ("network", "198.51.100.9")] {
        let metadata =
            json!({"name": "plndr-cp-lock", "annotations": {"kube-vip.io/address": address}});
        let lease = serde_json::from_value(json!({"metadata": metadata}))?;
        Api::<Lease>::namespaced(bare.client.clone(), namespace)
            .create(&PostParams::default(), &lease)
            .await?;
    }
    let values = "namespaceOverride=network,cm.data.cidr-global=198.51.100.8/30";
    helm.on(&bare, &["install", CLOUD_PROVIDER, &folder(CLOUD_PROVIDER), "--set", values]).await?;
    let objects: Vec<_> = released(&bare).await?.into_values().collect();
    let (provider, _kubeconfig) =
        start_cloud_provider(&bare, object(&objects, "Deployment")?).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    let given = web.allocated(LATER).await.with_context(|| provider.last_lines())?;
    assert_eq!(given, ["198.51.100.10".parse::<IpAddr>()?]);
    Ok(())
}

#[tokio::test]
async fn list_of_capabilities_stays_as_the_user_has_set_it() -> Result<()> {
    let helm = Helm::built().await?;
    for (capabilities, expected) in [
        (json!({}), json!(["NET_ADMIN", "NET_RAW", "IPC_LOCK"])),
        (json!({"add": ["NET_RAW", "NET_ADMIN"]}), json!(["NET_RAW", "NET_ADMIN"])),
    ] {
        let values = json!({"securityContext": {"capabilities": capabilities}});
        let objects =
            helm.render(ANNOUNCER, ANNOUNCER, &values).await?.map_err(anyhow::Error::msg)?;
        let context = &container(object(&objects, "DaemonSet")?)["securityContext"];
        assert_eq!(context["capabilities"]["add"], expected, "{values}");
    }
    Ok(())
}
