//! The chart kube-vip grants the roles and capabilities of `kube-vip manifest`, whatever the settings.
//!
//! No list says which settings matter: each one that the program has is tried, and those that change the manifest's rights are given to
//! the chart.

/// A valid value for each setting; a new setting has to get one there.
#[path = "../../../announcer/src/config/options/examples.rs"]
#[expect(dead_code, reason = "the installations below stand for its prerequisites")]
mod examples;

use super::helm::Helm;
use super::{ANNOUNCER, arguments, container, object, rules, variables};
use announcer::commands::manifest::generate;
use announcer::config::options::SETTINGS;
use announcer::config::{Environment, other_options, parse_config};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use types::settings::{Setting, ValueKind};

/// Of the release; not kube-system, which is the default of several settings.
const NAMESPACE: &str = "edge";

/// The `env` of installations, chosen so that each rule of the manifests is one setting away from one of them.
fn installations() -> [Value; 4] {
    [
        json!({"tenant_isolation": true, "lb_port": 443, "bgp_listen": true, "bgp_peers": "192.0.2.1:65000",
               "address": "192.0.2.41", "vip_leasename": "control/lock", "KUBEVIP_CONFIG_MAP": "kubevip"}),
        json!({"svc_enable": false, "cp_enable": true, "address": "192.0.2.41", "tenant_isolation": true,
               "bgp_enable": true, "bgp_peers": "192.0.2.1:65000", "KUBEVIP_CONFIG_MAP": "kubevip"}),
        json!({"svc_enable": false, "cp_enable": null, "vip_address": "192.0.2.41", "lb_port": 443,
               "annotation": "example.com", "svc_leasename": "services/lock", "vip_leaderelection": "0"}),
        json!({"svc_enable": false, "cp_enable": true, "address": "192.0.2.41", "vip_cloud_api_file": "/etc/cloud/api.yaml"}),
    ]
}

fn values_to_try(setting: &Setting) -> [&'static str; 2] {
    const LOW_PORT: &str = "443";
    if setting.kind == ValueKind::Bool {
        ["true", "false"]
    } else if SETTINGS.contains(setting) && setting.variable != "config_file" {
        [examples::example_value(setting), LOW_PORT]
    } else {
        ["192.0.2.7:80", LOW_PORT]
    }
}

/// The flags and variables of an announcer.
#[derive(Clone)]
struct Invocation {
    flags: Vec<String>,
    environment: Environment,
}

impl Invocation {
    fn of(objects: &[Value]) -> Result<Self> {
        let container = container(object(objects, "DaemonSet")?);
        let environment = Environment {
            variables: variables(container),
            pod_namespace: Some(NAMESPACE.to_owned()),
            ..Environment::default()
        };
        Ok(Self { flags: arguments(container).split_off(1), environment })
    }

    fn with(&self, setting: &Setting, value: &str) -> Self {
        let mut changed = self.clone();
        if setting.flag.is_empty() {
            changed
                .environment
                .variables
                .insert(0, (setting.variable.to_owned(), value.to_owned()));
        } else {
            changed.flags.push(format!("--{}={value}", setting.flag));
        }
        changed
    }

    /// What `kube-vip manifest KIND` prints for a pod in the namespace of the release.
    fn manifest(&self, kind: &str) -> Result<String> {
        let mut arguments = vec![kind.to_owned()];
        arguments.extend(self.flags.iter().cloned());
        arguments.extend(["--inCluster".to_owned(), format!("--namespace={NAMESPACE}")]);
        Ok(generate("manifest", &arguments, &self.environment)?.yaml)
    }

    /// The roles and the added capabilities as text: parsing a thousand manifests would take long.
    fn printed_rights(&self) -> Result<String> {
        let pod = self.manifest("pod")?;
        let added = pod.lines().find(|line| line.contains("add: [")).context("no capabilities")?;
        Ok(self.manifest("rbac")? + added)
    }
}

async fn render(helm: &Helm, values: &Value) -> Result<Vec<Value>> {
    let mut values = values.clone();
    values["namespaceOverride"] = json!(NAMESPACE);
    helm.render(ANNOUNCER, ANNOUNCER, &values).await?.map_err(anyhow::Error::msg)
}

/// Compares the chart with the manifests for the flags and variables of its container, and returns these.
async fn compare(helm: &Helm, values: &Value) -> Result<Invocation> {
    let chart = render(helm, values).await?;
    let invocation = Invocation::of(&chart)?;
    let roles = invocation.manifest("rbac").with_context(|| values.to_string())?;
    assert_eq!(rules(&chart), rules(&serde_saphyr::from_multiple::<Value>(&roles)?), "{values}");
    let pod: Value = serde_saphyr::from_str(&invocation.manifest("pod")?)?;
    for key in ["securityContext", "resources"] {
        let expected = &pod["spec"]["containers"][0][key];
        assert_eq!(&container(object(&chart, "DaemonSet")?)[key], expected, "{values}");
    }
    Ok(invocation)
}

/// Where values can have `setting`: the section, and the name in it.
fn places(setting: &Setting) -> Vec<(&'static str, &'static str)> {
    let mut places = vec![("env", setting.variable), ("extraArgs", setting.flag)];
    places
        .extend(setting.aliases.iter().flat_map(|alias| [("env", *alias), ("extraArgs", *alias)]));
    places.retain(|(_, name)| !name.is_empty());
    places
}

#[tokio::test]
async fn chart_follows_every_setting_that_changes_the_rights_of_manifests() -> Result<()> {
    let helm = Helm::built().await?;
    let settings = SETTINGS.iter().chain(other_options());
    let trials: Vec<_> =
        settings.flat_map(|setting| values_to_try(setting).map(|value| (setting, value))).collect();
    let mut followed = BTreeSet::new();
    for env in installations() {
        let installation = compare(&helm, &json!({"env": env})).await?;
        let usual = installation.printed_rights()?;
        for (setting, value) in &trials {
            // An error means that the program refuses the value, here or everywhere.
            let rights = installation.with(setting, value).printed_rights();
            if !rights.is_ok_and(|rights| rights != usual) {
                continue;
            }
            let mut places = places(setting);
            // Each name of a setting is tried once.
            if !followed.insert(setting.variable) {
                places.truncate(1);
            }
            for (section, name) in places {
                let mut values = json!({"env": env});
                values[section][name] = json!(value);
                compare(&helm, &values).await?;
            }
        }
    }
    ensure!(followed.len() >= 16, "the search finds only {followed:?}");
    Ok(())
}

#[tokio::test]
async fn flags_may_be_bare_empty_or_templates() -> Result<()> {
    let values = json!({
        "env": {"svc_leasename": "overridden/lock", "enable_node_labeling": true},
        "extraArgs": {"tenantIsolation": null, "servicesLeaseName": "", "enableNodeLabeling": false,
                      "poolsConfigMap": "{{ .Release.Name }}-pools"},
    });
    compare(&Helm::built().await?, &values).await.map(drop)
}

/// Values written for the original's chart often have this line. Other Leases in kube-system elect the control plane.
#[tokio::test]
async fn cp_namespace_moves_neither_the_leases_of_a_pod_nor_its_rights() -> Result<()> {
    let values = json!({"env": {"cp_namespace": "kube-system"}});
    let invocation = compare(&Helm::built().await?, &values).await?;
    let config = parse_config(&invocation.flags, &invocation.environment)?;
    assert_eq!(config.planner.services_lease.to_string(), format!("{NAMESPACE}/plndr-svcs-lock"));
    Ok(())
}

#[tokio::test]
async fn settings_that_the_chart_cannot_read_keep_the_rights_for_services() -> Result<()> {
    let helm = Helm::built().await?;
    // With such settings the chart leaves the ConfigMap to the program's default.
    let usual = rules(&render(&helm, &json!({"env": {"KUBEVIP_CONFIG_MAP": "kubevip"}})).await?);
    for mut values in [
        json!({"envFrom": [{"configMapRef": {"name": "settings"}}]}),
        json!({"envValueFrom": {"svc_enable": {"configMapKeyRef": {"name": "settings", "key": "services"}}}}),
        json!({"extraArgs": {"config-file": "/etc/kube-vip/config.yaml"}}),
    ] {
        values["env"] = json!({"svc_enable": null});
        assert_eq!(rules(&render(&helm, &values).await?), usual, "{values}");
    }
    Ok(())
}
