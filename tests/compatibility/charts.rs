//! Values with which the charts render without a cluster, as for Argo CD, and the objects that they
//! make.

use crate::facts::{Facts, sources};
use anyhow::Result;
use serde_json::Value;
use tests::local::root;
use tests::process::{output, run};
use tokio::process::Command;

const ANNOUNCER_VALUES: &[&str] = &[
    "",
    "env.tenant_isolation=true",
    "extraArgs.tenantIsolation=true",
    "env.tenant_isolation=true,env.KUBEVIP_CONFIG_MAP=pools",
    "env.cp_enable=true,config.address=192.0.2.40",
    "env.svc_enable=false,env.cp_enable=true,config.address=192.0.2.40",
    "env.vip_arp=false,env.bgp_enable=true,env.bgp_peers=192.0.2.1:65000",
    "env.vip_arp=false,env.vip_routingtable=true",
    "env.svc_election=true,env.enable_node_labeling=true",
    "env.svc_namespace=shop",
    "env.lb_class_only=true,env.lb_class_name=example.com/lb",
    "envFrom[0].secretRef.name=passwords",
    "podMonitor.enabled=true",
    "fullnameOverride=lb,namespaceOverride=net",
    "serviceAccount.create=false,serviceAccount.name=own",
    "image.repository=registry.example.com/kube-vip,image.tag=v1",
    "env.svc_leasename=shop/lock,env.cp_enable=true,config.address=192.0.2.40",
    "dashboard.enabled=true,dashboard.labels.a=marker,dashboard.annotations.a=marker",
];
const PROVIDER_VALUES: &[&str] = &[
    "",
    "cm.data.cidr-global=192.0.2.0/28",
    "configMapName=kubevip",
    "extraEnv.tenant_isolation=true",
    "replicasCount=1",
    "nameOverride=provider",
    "namespaceOverride=net",
    "extraArgs.leader-elect-resource-namespace=shop",
];
const VALUES_OF_BOTH: &[&str] = &[
    "commonLabels.a=marker",
    "podLabels.a=marker,podAnnotations.a=marker",
    "podSecurityContext.seLinuxOptions.type=marker,securityContext.seLinuxOptions.type=marker",
    "podMonitor.enabled=true,podMonitor.labels.a=marker,podMonitor.annotations.a=marker",
    "prometheusRule.enabled=true,prometheusRule.labels.a=marker,prometheusRule.annotations.a=marker",
];
/// The end of a fact about a field that has the value `marker`. Those fields show where a value of the chart arrives.
const MARKED: &str = " = \"marker\"";

/// Adds the name of `object`, and its fields with the marker.
fn add_object(facts: &mut Facts, source: &str, object: &Value) {
    let name = format!("{source} has {} {}", object["kind"], object["metadata"]["name"]);
    let mut fields = Facts::about("");
    fields.add_values(&name, object);
    facts.extend(fields.lines().filter(|line| line.ends_with(MARKED)).map(str::to_owned));
    facts.add(name);
}

#[tokio::test]
async fn chart_values_of_the_last_release_render() -> Result<()> {
    let mut build = Command::new(root().join("tools/program.sh"));
    build.arg("helm");
    let helm = output(build).await?;
    let charts = sources().join("manifests/charts");
    let mut facts = Facts::about("charts");
    for (chart, all_values) in
        [("kube-vip", ANNOUNCER_VALUES), ("kube-vip-cloud-provider", PROVIDER_VALUES)]
    {
        for values in all_values.iter().chain(VALUES_OF_BOTH) {
            let mut command = Command::new(helm.trim());
            command
                .args([
                    "template",
                    "--kube-version=1.34.0",
                    "--namespace=kube-system",
                    "--set",
                    values,
                    "release",
                ])
                .arg(charts.join(chart));
            // Values that are refused have no facts, so the comparison names them.
            let objects: Vec<Option<Value>> =
                serde_saphyr::from_multiple(&run(command).await?.stdout)?;
            for object in objects.into_iter().flatten() {
                add_object(&mut facts, &format!("{chart} [{values}]"), &object);
            }
        }
    }
    facts.settle()
}

/// Users patch these objects by name, to give them the labels that their Prometheus selects.
#[test]
fn objects_for_the_prometheus_operator_keep_their_names() -> Result<()> {
    let text = std::fs::read_to_string(sources().join("manifests/monitoring/operator.yaml"))?;
    let mut facts = Facts::about("monitoring");
    for object in serde_saphyr::from_multiple::<Value>(&text)? {
        add_object(&mut facts, "operator.yaml", &object);
    }
    facts.settle()
}
