//! The charts in manifests/charts/: their version, and values with the names and defaults of kube-vip's own charts.

use super::read;
use anyhow::{Context, Result};
use serde_json::Value;
use tests::local::root;

const CHARTS: [&str; 2] = ["kube-vip", "kube-vip-cloud-provider"];

/// A file of YAML below the top of the workspace.
fn yaml(path: &str) -> Result<Value> {
    serde_saphyr::from_str(&read(&root().join(path))?).with_context(|| format!("{path} is no YAML"))
}

#[test]
fn charts_have_the_version_of_the_programs() -> Result<()> {
    for chart in CHARTS {
        let about = yaml(&format!("manifests/charts/{chart}/Chart.yaml"))?;
        for field in ["version", "appVersion"] {
            assert_eq!(about[field], env!("CARGO_PKG_VERSION"), "{chart}: {field}");
        }
    }
    Ok(())
}

#[test]
fn chart_values_have_the_names_and_defaults_of_the_original_charts() -> Result<()> {
    for chart in CHARTS {
        let mut expected = yaml(&format!("tests/golden/charts/{chart}/values.yaml"))?;
        expected["image"]["repository"] = format!("localhost/{chart}").into();
        if let Some(added) = expected.pointer_mut("/securityContext/capabilities/add") {
            *added = serde_json::json!(["NET_ADMIN", "NET_RAW", "IPC_LOCK"]);
        }
        assert_eq!(yaml(&format!("manifests/charts/{chart}/values.yaml"))?, expected, "{chart}");
    }
    Ok(())
}
