//! The manifests and the rendered charts in a kustomization that sets a namespace.

use super::helm::Helm;
use super::{ANNOUNCER, CLOUD_PROVIDER, object};
use anyhow::Result;
use serde_json::{Value, json};
use tests::api_server::kubernetes_program;
use tests::local::root;
use tests::process::output;
use tests::scratch::ScratchFolder;
use tokio::process::Command;

#[tokio::test]
async fn manifests_and_rendered_charts_build_with_a_namespace() -> Result<()> {
    let (helm, folder) = (Helm::built().await?, ScratchFolder::new()?);
    std::os::unix::fs::symlink(root().join("manifests"), folder.join("manifests"))?;
    for namespace in ["kube-system", "lb"] {
        let env = json!({"cp_enable": true, "cp_namespace": "kube-system", "svc_leasename": "lb/services"});
        let of_announcer = json!({"namespaceOverride": namespace, "env": env, "config": {"address": "192.0.2.40"}});
        let mut items = Vec::new();
        for (chart, values) in
            [(ANNOUNCER, of_announcer), (CLOUD_PROVIDER, json!({"namespaceOverride": namespace}))]
        {
            items.extend(helm.render(chart, chart, &values).await?.map_err(anyhow::Error::msg)?);
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        std::fs::write(folder.join("charts.yaml"), list.to_string())?;
        for resource in ["manifests", "charts.yaml"] {
            let kustomization = json!({"namespace": namespace, "resources": [resource]});
            std::fs::write(folder.join("kustomization.yaml"), kustomization.to_string())?;
            let mut kubectl = Command::new(kubernetes_program("kubectl").await?);
            kubectl.arg("kustomize").arg(folder.path());
            let built: Vec<Value> = serde_saphyr::from_multiple(&output(kubectl).await?)?;
            assert_eq!(object(&built, "DaemonSet")?["metadata"]["namespace"], namespace);
        }
    }
    Ok(())
}
