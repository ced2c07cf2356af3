//! The values that the charts of the original lack: monitoring, labels, annotations and security context.

use super::helm::Helm;
use super::{ANNOUNCER, CLOUD_PROVIDER, container, object};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use tests::local::root;

const WORKLOADS: [(&str, &str); 2] = [(ANNOUNCER, "DaemonSet"), (CLOUD_PROVIDER, "Deployment")];

fn monitoring_file(name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(root().join("manifests/monitoring").join(name))?)
}

fn alerts(objects: &[Value]) -> Result<Vec<String>> {
    let rules = object(objects, "PrometheusRule")?["spec"]["groups"][0]["rules"].as_array();
    Ok(rules.context("no alerts")?.iter().map(Value::to_string).collect())
}

#[tokio::test]
async fn charts_bring_each_alert_once_and_do_not_collide_with_the_files() -> Result<()> {
    let helm = Helm::built().await?;
    let of_file: Vec<Value> = serde_saphyr::from_multiple(&monitoring_file("operator.yaml")?)?;
    let values = json!({"podMonitor": {"enabled": true}, "prometheusRule": {"enabled": true}});
    let mut found = Vec::new();
    for (chart, kind) in WORKLOADS {
        let objects = helm.render(chart, chart, &values).await?.map_err(anyhow::Error::msg)?;
        found.extend(alerts(&objects)?);
        let (monitor, workload) =
            (&object(&objects, "PodMonitor")?["spec"], object(&objects, kind)?);
        assert_eq!(monitor["selector"], workload["spec"]["selector"]);
        assert_eq!(
            monitor["podMetricsEndpoints"][0]["port"],
            container(workload)["ports"][0]["name"]
        );
        for kind in ["PodMonitor", "PrometheusRule"] {
            assert_ne!(
                object(&objects, kind)?["metadata"]["name"],
                object(&of_file, kind)?["metadata"]["name"]
            );
        }
    }
    let mut expected = alerts(&of_file)?;
    expected.sort();
    found.sort();
    assert_eq!(found, expected);

    let values = json!({"dashboard": {"enabled": true}});
    let objects = helm.render(ANNOUNCER, ANNOUNCER, &values).await?.map_err(anyhow::Error::msg)?;
    assert_eq!(
        object(&objects, "ConfigMap")?["data"]["kube-vip.json"],
        monitoring_file("dashboard.json")?
    );
    Ok(())
}

#[tokio::test]
async fn both_charts_take_labels_annotations_and_security_context() -> Result<()> {
    let helm = Helm::built().await?;
    let values = json!({
        "commonLabels": {"team": "net", "app.kubernetes.io/name": "other"},
        "podLabels": {"tier": "edge"}, "podAnnotations": {"example.com/note": "a: b"},
        "podSecurityContext": {"runAsGroup": 1_000_660_000}, "securityContext": {"readOnlyRootFilesystem": false},
    });
    for (chart, kind) in WORKLOADS {
        let objects = helm.render(chart, chart, &values).await?.map_err(anyhow::Error::msg)?;
        assert!(objects.iter().all(|object| object["metadata"]["labels"]["team"] == "net"));
        let workload = object(&objects, kind)?;
        let pod = &workload["spec"]["template"];
        assert_eq!(pod["metadata"]["labels"]["app.kubernetes.io/name"], chart);
        assert_eq!(pod["metadata"]["labels"]["tier"], "edge");
        assert_eq!(pod["metadata"]["annotations"]["example.com/note"], "a: b");
        assert_eq!(pod["spec"]["securityContext"]["runAsGroup"], 1_000_660_000);
        assert_eq!(container(workload)["securityContext"]["readOnlyRootFilesystem"], false);
        assert_eq!(container(workload)["securityContext"]["allowPrivilegeEscalation"], false);
    }
    Ok(())
}
