//! The charts of manifests/charts/ with Helm, and docs/guides/install.md as it stands: rendered, installed, upgraded from a release of
//! kube-vip's own charts, and removed. There are no nodes, so no pod starts; the cloud provider runs beside the API server, with the
//! flags, variables and rights of its chart.

mod helm;
mod kustomize;
mod optional_values;
mod rights;
mod surroundings;

use announcer::config::{Environment, parse_config};
use anyhow::{Context, Result, ensure};
use helm::{Helm, folder};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::read_to_string;
use std::net::IpAddr;
use std::path::Path;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, SYSTEM};
use tests::documents::{commands, commands_of_section};
use tests::local::{ScratchFile, kubeconfig, program, root};
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tokio::process::Command;
use types::pools::Pools;

const ANNOUNCER: &str = "kube-vip";
const CLOUD_PROVIDER: &str = "kube-vip-cloud-provider";
const PAGE: &str = "docs/guides/install.md";
const HELM_PAGE: &str = "docs/guides/helm.md";
const KUSTOMIZATION_PAGE: &str = "docs/guides/gitops.md";
const MIGRATION_PAGE: &str = "docs/guides/migrate-from-kube-vip.md";

fn object<'a>(objects: &'a [Value], kind: &str) -> Result<&'a Value> {
    objects.iter().find(|object| object["kind"] == kind).with_context(|| format!("no {kind}"))
}

/// The container of a DaemonSet or Deployment.
fn container(workload: &Value) -> &Value {
    &workload["spec"]["template"]["spec"]["containers"][0]
}

fn arguments(container: &Value) -> Vec<String> {
    let arguments = container["args"].as_array().into_iter().flatten();
    arguments.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Names and values; what a node or a Secret would say is made up.
fn variables(container: &Value) -> Vec<(String, String)> {
    let text = |variable: &Value| {
        let path = variable.pointer("/valueFrom/fieldRef/fieldPath").and_then(Value::as_str);
        match (path, variable["value"].as_str()) {
            (Some("spec.nodeName"), _) => "n1",
            (Some(_), _) => "192.0.2.9",
            (None, value) => value.unwrap_or("from a Secret"),
        }
        .to_owned()
    };
    let variables = container["env"].as_array().into_iter().flatten();
    variables
        .map(|variable| (variable["name"].as_str().unwrap_or_default().to_owned(), text(variable)))
        .collect()
}

/// Values as people have them, and variables that have to come of them.
fn common_values() -> Vec<(Value, Vec<(&'static str, &'static str)>)> {
    let on_control_planes = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [
            {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]}]}}});
    vec![
        (json!({}), vec![("vip_nodename", "n1"), ("svc_enable", "true")]),
        (
            json!({"config": {"address": "192.0.2.40"}, "env": {"cp_enable": true}}),
            vec![("lb_enable", "true"), ("lb_port", "6443")],
        ),
        (
            json!({"env": {"vip_arp": false, "bgp_enable": true, "bgp_peers": "192.0.2.1:65000"}}),
            vec![("bgp_enable", "true")],
        ),
        (
            json!({
                "config": {"address": "192.0.2.40"},
                "env": {"vip_interface": "eth0", "vip_cidr": 24, "port": 6443, "dns_mode": "first", "cp_enable": true,
                        "cp_namespace": SYSTEM, "vip_leaderelection": true, "vip_leasename": "plndr-cp-lock",
                        "vip_leaseduration": 5, "vip_renewdeadline": 3, "vip_retryperiod": 1, "lb_enable": null,
                        "lb_port": null},
                "envValueFrom": {"vip_nodename": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
                "nodeSelector": {"node-role.kubernetes.io/control-plane": ""},
                "affinity": on_control_planes,
            }),
            vec![("address", "192.0.2.40"), ("cp_enable", "true"), ("vip_leaseduration", "5")],
        ),
        (
            json!({
                "env": {"vip_arp": false, "bgp_enable": true, "bgp_as": 4_200_000_001_u32, "bgp_peeras": 64512,
                        "bgp_peeraddress": "192.0.2.1", "enable_node_labeling": "true"},
                "envValueFrom": {"bgp_routerid": {"fieldRef": {"fieldPath": "status.podIP"}},
                                 "bgp_peerpass": {"secretKeyRef": {"name": "bgp", "key": "password"}}},
                "envFrom": [{"secretRef": {"name": "bgp"}}],
                "extraArgs": {"prometheusHTTPServer": "127.0.0.1:2113", "log": -4, "servicesElection": null},
                "podMonitor": {"enabled": true, "labels": {"release": "prometheus"}},
                "securityContext": {"privileged": true},
                "tolerations": [{"operator": "Exists"}],
                "global": {"site": "lab"},
            }),
            vec![("bgp_as", "4200000001"), ("bgp_peeras", "64512"), ("bgp_routerid", "192.0.2.9")],
        ),
    ]
}

#[tokio::test]
async fn announcer_accepts_settings_rendered_from_common_values() -> Result<()> {
    let helm = Helm::built().await?;
    for (values, expected) in common_values() {
        let rendered = helm.render(ANNOUNCER, ANNOUNCER, &values).await?;
        let objects = rendered.map_err(anyhow::Error::msg)?;
        let container = container(object(&objects, "DaemonSet")?);
        let variables = variables(container);
        for (name, value) in expected {
            let found: Vec<_> = variables.iter().filter(|(key, _)| key == name).collect();
            assert_eq!(found, [&(name.to_owned(), value.to_owned())], "{values}");
        }
        let around = Environment {
            variables,
            pod_namespace: Some(SYSTEM.to_owned()),
            ..Environment::default()
        };
        let arguments = arguments(container);
        let config = parse_config(arguments.get(1..).unwrap_or_default(), &around)?;
        let mut warnings = config.warnings;
        warnings.retain(|warning| !warning.starts_with("vip_cidr is deprecated"));
        // Beside envFrom the defaults of the chart stay, also where they have no effect.
        if values.get("envFrom").is_some() {
            warnings.retain(|warning| !warning.ends_with("effect: enableLoadBalancer, lbPort"));
        }
        ensure!(warnings.is_empty(), "{values}: {warnings:?}");
    }
    Ok(())
}

#[tokio::test]
async fn invalid_values_are_named() -> Result<()> {
    let helm = Helm::built().await?;
    for (chart, values, says) in [
        (ANNOUNCER, json!({"tolerationss": []}), "tolerationss"),
        (ANNOUNCER, json!({"config": {"adress": "192.0.2.40"}}), "adress"),
        (ANNOUNCER, json!({"env": {"vip_interface": {"name": "eth0"}}}), "vip_interface"),
        (ANNOUNCER, json!({"env": {"cp_enable": true}}), "config.address"),
        (
            ANNOUNCER,
            json!({"image": {"repository": "ghcr.io/kube-vip/kube-vip"}}),
            "image.repository",
        ),
        (CLOUD_PROVIDER, json!({"cm": {"cidr-global": "192.0.2.0/24"}}), "cidr-global"),
        (CLOUD_PROVIDER, json!({"cm": {"data": {"pool-dmz": {"priority": 1}}}}), "addresses"),
        (CLOUD_PROVIDER, json!({"replicaCount": 2}), "replicaCount"),
    ] {
        let refusal = helm.render(chart, chart, &values).await?.err();
        let refusal = refusal.with_context(|| format!("{chart} accepts {values}"))?;
        ensure!(refusal.contains(says), "{chart} with {values}: {refusal}");
    }
    Ok(())
}

#[tokio::test]
async fn named_pool_in_values_is_a_mapping_or_text() -> Result<()> {
    let dmz = json!({
        "addresses": ["192.0.2.16/28", "2001:db8::/124"], "auto-assign": false,
        "namespaces": ["shop"], "services": ["!internal", "tier in (a,b)"], "priority": 10,
    });
    let lab = "addresses: 192.0.2.32/28\npriority: 1\n";
    let tor = json!({"address": "gateway", "as": 4_200_000_001_u32});
    let values = json!({"cm": {"data": {"pool-dmz": dmz, "pool-lab": lab, "peer-tor": tor}}});
    let rendered = Helm::built().await?.render(CLOUD_PROVIDER, CLOUD_PROVIDER, &values).await?;
    let objects = rendered.map_err(anyhow::Error::msg)?;
    let data: BTreeMap<String, String> =
        serde_json::from_value(object(&objects, "ConfigMap")?["data"].clone())?;
    assert_eq!(serde_saphyr::from_str::<Value>(&data["pool-dmz"])?, dmz);
    assert_eq!(data["pool-lab"], lab);
    assert_eq!(Pools::parse(&data).valid().count(), 2, "{data:?}");
    assert_eq!(serde_saphyr::from_str::<Value>(&data["peer-tor"])?, tor);
    Ok(())
}

/// The variables by which a chart names the ConfigMap with the pools.
async fn pools_variables(
    helm: &Helm,
    chart: &str,
    values: &Value,
) -> Result<BTreeMap<String, String>> {
    let objects = helm.render(chart, chart, values).await?.map_err(anyhow::Error::msg)?;
    let kind = if chart == ANNOUNCER { "DaemonSet" } else { "Deployment" };
    let mut found = variables(container(object(&objects, kind)?));
    found.retain(|(name, _)| name == "KUBEVIP_NAMESPACE" || name == "KUBEVIP_CONFIG_MAP");
    Ok(found.into_iter().collect())
}

#[tokio::test]
async fn both_charts_read_one_config_map_unless_tenants_may_be_isolated() -> Result<()> {
    let helm = Helm::built().await?;
    let usual = json!({"namespaceOverride": "edge"});
    let of_provider = pools_variables(&helm, CLOUD_PROVIDER, &usual).await?;
    assert_eq!(pools_variables(&helm, ANNOUNCER, &usual).await?, of_provider);
    let unknown = json!({"envFrom": [{"configMapRef": {"name": "settings"}}]});
    assert_eq!(pools_variables(&helm, ANNOUNCER, &unknown).await?, BTreeMap::new());
    Ok(())
}

#[tokio::test]
async fn isolation_without_a_named_config_map_uses_the_default_one() -> Result<()> {
    let (helm, bare) = (Helm::built().await?, Bare::start().await?);
    let chart = folder(ANNOUNCER);
    let install = ["install", ANNOUNCER, &chart, "--set", "env.tenant_isolation=true"];
    let notes = helm.on(&bare, &install).await?;
    ensure!(notes.contains("kube-system/kubevip"), "{notes}");
    let objects: Vec<_> = released(&bare).await?.into_values().collect();
    let found = variables(container(object(&objects, "DaemonSet")?));
    ensure!(!found.iter().any(|(name, _)| name.starts_with("KUBEVIP_")), "{found:?}");
    Ok(())
}

/// All rules of roles, each with the namespace where it counts.
fn rules(objects: &[Value]) -> BTreeSet<String> {
    let roles = objects
        .iter()
        .filter(|object| ["Role", "ClusterRole"].iter().any(|kind| object["kind"] == *kind));
    let rules = roles.flat_map(|role| {
        let rules = role["rules"].as_array().into_iter().flatten();
        rules.map(|rule| format!("{}: {rule}", role["metadata"]["namespace"]))
    });
    rules.collect()
}

#[tokio::test]
async fn charts_grant_what_the_manifests_grant() -> Result<()> {
    let helm = Helm::built().await?;
    // The names that the manifest has for the ConfigMap and the Lease.
    let names =
        json!({"configMapName": "kubevip", "fullnameOverride": "kube-vip-cloud-controller"});
    let pools = json!({"env": {"KUBEVIP_CONFIG_MAP": "kubevip"}});
    for (file, chart, values) in
        [("announcer.yaml", ANNOUNCER, pools), ("cloud-provider.yaml", CLOUD_PROVIDER, names)]
    {
        let manifest = read_to_string(root().join("manifests").join(file))?;
        let expected = rules(&serde_saphyr::from_multiple::<Value>(&manifest)?);
        ensure!(expected.len() > 5, "{file} has {} rules", expected.len());
        let objects = helm.render(chart, chart, &values).await?.map_err(anyhow::Error::msg)?;
        assert_eq!(rules(&objects), expected, "{chart}");
    }
    Ok(())
}

#[tokio::test]
async fn charts_default_to_resources_and_priority_of_manifests() -> Result<()> {
    let helm = Helm::built().await?;
    let settings = |objects: &[Value], kind: &str| -> Result<[Value; 2]> {
        let workload = object(objects, kind)?;
        Ok([
            workload["spec"]["template"]["spec"]["priorityClassName"].clone(),
            container(workload)["resources"].clone(),
        ])
    };
    let of_manifest = |file: &str, kind| {
        let manifest = read_to_string(root().join("manifests").join(file))?;
        settings(&serde_saphyr::from_multiple::<Value>(&manifest)?, kind)
    };
    let own = json!({"requests": {"cpu": "1"}});
    for (values, expected) in [
        (json!({}), of_manifest("announcer.yaml", "DaemonSet")?),
        (json!({"priorityClassName": "low", "resources": own}), [json!("low"), own]),
        (json!({"priorityClassName": null, "resources": null}), [Value::Null, json!({})]),
    ] {
        let objects =
            helm.render(ANNOUNCER, ANNOUNCER, &values).await?.map_err(anyhow::Error::msg)?;
        assert_eq!(settings(&objects, "DaemonSet")?, expected, "{values}");
    }
    let objects = helm
        .render(CLOUD_PROVIDER, CLOUD_PROVIDER, &json!({}))
        .await?
        .map_err(anyhow::Error::msg)?;
    assert_eq!(
        settings(&objects, "Deployment")?[0],
        of_manifest("cloud-provider.yaml", "StatefulSet")?[0]
    );
    Ok(())
}

#[tokio::test]
async fn prometheus_finds_chart_pods_like_manifest_pods() -> Result<()> {
    let helm = Helm::built().await?;
    let pod = |objects: &[Value], kind: &str| -> Result<Value> {
        Ok(object(objects, kind)?["spec"]["template"]["metadata"].clone())
    };
    for (file, workload, chart, of_chart) in [
        ("announcer.yaml", "DaemonSet", ANNOUNCER, "DaemonSet"),
        ("cloud-provider.yaml", "StatefulSet", CLOUD_PROVIDER, "Deployment"),
    ] {
        let manifest = read_to_string(root().join("manifests").join(file))?;
        let expected = pod(&serde_saphyr::from_multiple::<Value>(&manifest)?, workload)?;
        ensure!(expected["annotations"]["prometheus.io/port"].is_string(), "{file}: {expected}");
        let objects = helm.render(chart, chart, &json!({})).await?.map_err(anyhow::Error::msg)?;
        let found = pod(&objects, of_chart)?;
        assert_eq!(found["annotations"], expected["annotations"], "{chart}");
        assert_eq!(
            found["labels"]["app.kubernetes.io/part-of"],
            expected["labels"]["app.kubernetes.io/part-of"]
        );
    }
    let own = json!({"podAnnotations": {"prometheus.io/scrape": "false"}});
    let objects = helm.render(ANNOUNCER, ANNOUNCER, &own).await?.map_err(anyhow::Error::msg)?;
    assert_eq!(pod(&objects, "DaemonSet")?["annotations"]["prometheus.io/scrape"], "false");
    Ok(())
}

/// Kinds that the charts create.
const KINDS: &str = "serviceaccounts,clusterroles,clusterrolebindings,roles,rolebindings,configmaps,daemonsets,deployments";

/// All objects of releases: kind and name, and the object.
async fn released(bare: &Bare) -> Result<BTreeMap<String, Value>> {
    let printed =
        output(bare.kubectl(&["get", KINDS, "--all-namespaces", "--output", "json"])).await?;
    let mut list: Value = serde_json::from_str(&printed)?;
    let items = list["items"].as_array_mut().context("no list")?;
    let objects = items
        .drain(..)
        .filter(|item| item.pointer("/metadata/annotations/meta.helm.sh~1release-name").is_some());
    let name = |object: &Value| {
        format!(
            "{} {}/{}",
            object["kind"], object["metadata"]["namespace"], object["metadata"]["name"]
        )
    };
    Ok(objects.map(|object| (name(&object), object)).collect())
}

/// Starts the cloud provider as `deployment` has it, with the rights of its ServiceAccount.
async fn start_cloud_provider(bare: &Bare, deployment: &Value) -> Result<(Running, ScratchFile)> {
    let view = ["config", "view", "--raw", "--output", "jsonpath={.clusters[0].cluster}"];
    let cluster = serde_json::from_str(&output(bare.kubectl(&view)).await?)?;
    let account = &deployment["spec"]["template"]["spec"]["serviceAccountName"];
    let account = account.as_str().context("no ServiceAccount")?;
    let namespace = deployment["metadata"]["namespace"].as_str().context("no namespace")?;
    let token =
        output(bare.kubectl(&["create", "token", "--namespace", namespace, account])).await?;
    let kubeconfig = kubeconfig(&cluster, &json!({"token": token.trim()}))?;
    let mut command = program(CLOUD_PROVIDER)?;
    command.args(arguments(container(deployment))).args(["--OutSideCluster", "--secure-port=0"]);
    command.envs(variables(container(deployment))).env("KUBECONFIG", kubeconfig.path());
    Ok((Running::start(command)?, kubeconfig))
}

#[tokio::test]
async fn upstream_chart_releases_can_be_upgraded() -> Result<()> {
    let helm = Helm::built().await?;
    let bare = Bare::start().await?;
    for (chart, value) in [
        (ANNOUNCER, "env.svc_election=true"),
        (CLOUD_PROVIDER, "cm.data.cidr-global=198.51.100.8/30"),
    ] {
        let theirs = format!("tests/golden/charts/{chart}");
        helm.on(&bare, &["install", chart, &theirs, "--set", value]).await?;
    }
    let before = released(&bare).await?;
    ensure!(before.len() == 11, "{:?}", before.keys());
    for chart in [ANNOUNCER, CLOUD_PROVIDER] {
        let upgrade = ["upgrade", chart, &folder(chart)];
        let old_image = helm.on(&bare, &[&upgrade[..], &["--reuse-values"]].concat()).await.err();
        let refusal = old_image.context("the image of another program is accepted")?.to_string();
        ensure!(refusal.contains("--reset-then-reuse-values"), "{refusal}");
        helm.on(&bare, &[&upgrade[..], &["--reset-then-reuse-values"]].concat()).await?;
    }
    let after = released(&bare).await?;
    for (name, object) in &before {
        let upgraded = after.get(name).with_context(|| format!("{name} is gone"))?;
        assert_eq!(upgraded["metadata"]["uid"], object["metadata"]["uid"], "{name}");
    }
    let objects: Vec<_> = after.into_values().collect();
    for (kind, chart) in [("DaemonSet", ANNOUNCER), ("Deployment", CLOUD_PROVIDER)] {
        let image = format!("localhost/{chart}:v{}", env!("CARGO_PKG_VERSION"));
        assert_eq!(container(object(&objects, kind)?)["image"], image);
    }
    let kept = ("svc_election".to_owned(), "true".to_owned());
    ensure!(
        variables(container(object(&objects, "DaemonSet")?)).contains(&kept),
        "a value is lost"
    );

    let deployment = object(&objects, "Deployment")?;
    let (provider, _kubeconfig) = start_cloud_provider(&bare, deployment).await?;
    let web = bare.create("default", NewService::called("web")).await?;
    let given = web.allocated(LATER).await.with_context(|| provider.last_lines())?;
    assert_eq!(given, ["198.51.100.8".parse::<IpAddr>()?]);
    let log = provider.lines().join("\n");
    ensure!(log.contains(concat!("version=\"", env!("CARGO_PKG_VERSION"))), "{log}");
    ensure!(!log.contains(" WARN ") && !log.contains(" ERROR "), "{log}");

    helm.on(&bare, &["uninstall", ANNOUNCER, CLOUD_PROVIDER]).await?;
    let left = released(&bare).await?;
    ensure!(left.is_empty(), "{:?}", left.keys());
    Ok(())
}

/// Renders the kustomization that the page shows, in a folder where the repository is beside it.
async fn check_own_kustomization(bare: &Bare) -> Result<()> {
    let text = read_to_string(root().join(KUSTOMIZATION_PAGE))?;
    let mut blocks = text.split("```yaml\n").filter_map(|rest| rest.split("```").next());
    let shown = blocks.find(|block| block.starts_with("apiVersion: kustomize"));
    let folder = ScratchFolder::new()?;
    std::fs::write(folder.join("kustomization.yaml"), shown.context("no kustomization")?)?;
    std::os::unix::fs::symlink(root().canonicalize()?, folder.join("kube-vip"))?;
    let rendered = output(bare.kubectl(&["kustomize", &folder.path().to_string_lossy()])).await?;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&rendered)?;
    let container = container(object(&objects, "DaemonSet")?);
    let image = format!("registry.example.com/kube-vip:v{}", env!("CARGO_PKG_VERSION"));
    assert_eq!(container["image"], image);
    ensure!(variables(container).contains(&("svc_election".to_owned(), "true".to_owned())));
    Ok(())
}

#[tokio::test]
async fn installation_page_commands_work() -> Result<()> {
    type_the_page_of_installation(Bare::start().await?).await
}

#[tokio::test]
async fn installation_page_commands_work_on_oldest_kubernetes() -> Result<()> {
    type_the_page_of_installation(Bare::start_oldest().await?).await
}

async fn type_the_page_of_installation(bare: Bare) -> Result<()> {
    let helm = Helm::built().await?;
    let kubectl = bare.kubectl(&[]);
    let kubectl = Path::new(kubectl.as_std().get_program()).parent().context("no folder")?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = [kubectl.to_owned(), helm.folder().to_owned()].into_iter();
    let path = std::env::join_paths(folders.chain(std::env::split_paths(&path)))?;
    let mut typed = commands(PAGE)?;
    // The upgrades need the releases, so they come before their removal.
    let removal = typed.iter().position(|command| command.text.starts_with("helm uninstall"));
    let removal = removal.context("the page removes no release")?;
    let upgrades = [commands(HELM_PAGE)?, commands_of_section(MIGRATION_PAGE, "Helm")?];
    typed.splice(removal..removal, upgrades.concat());
    // Helm takes over no objects of kubectl, so those are deleted before it installs.
    let deletion = typed.iter().position(|command| command.text.starts_with("kubectl delete"));
    let deletion = typed.remove(deletion.context("the page deletes no manifests")?);
    let release = typed.iter().position(|command| command.text.starts_with("helm install"));
    typed.insert(release.context("the page installs no release")?, deletion);
    for command in typed.into_iter().filter(|command| !command.not_run) {
        // It needs nodes, so cluster::disruptive::make_install runs it.
        if command.text.starts_with("make install") {
            continue;
        }
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &command.text]).current_dir(root());
        bash.env("PATH", &path).env("KUBECONFIG", bare.admin());
        helm.at_home(&mut bash);
        output(bash).await?;
    }
    check_own_kustomization(&bare).await
}
