//! Third-party programs as pods. Nothing can be pulled in the test cluster, so a pod mounts its program from the machine.

use crate::speaker;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::path::PathBuf;

/// Changes the spec `pod` so that its first container has the program `name` of tools/program.sh as `/NAME`.
///
/// # Errors
/// The program cannot be had, or there is no test cluster.
pub async fn mount(pod: &mut Value, name: &str) -> Result<()> {
    // The nodes see this folder of the machine.
    let state = PathBuf::from(std::env::var_os("BED_STATE").context("BED_STATE is not set")?);
    let program = state.join(format!("third-party-{name}"));
    if !program.exists() {
        std::fs::copy(speaker::build(name).await?, &program)?;
    }
    let volumes = json!([
        {"name": "program", "hostPath": {"path": program, "type": "File"}},
        // It may need the loader of the machine, which is in one of these.
        {"name": "lib", "hostPath": {"path": "/lib"}},
        {"name": "lib64", "hostPath": {"path": "/lib64", "type": "DirectoryOrCreate"}},
    ]);
    super::merge(pod, &json!({"volumes": volumes}));
    let container = json!({
        "image": "docker.io/library/busybox:bed",
        "imagePullPolicy": "IfNotPresent",
        "volumeMounts": [
            {"name": "program", "mountPath": format!("/{name}"), "readOnly": true},
            {"name": "lib", "mountPath": "/lib", "readOnly": true},
            {"name": "lib64", "mountPath": "/lib64", "readOnly": true},
        ],
    });
    super::merge(pod.pointer_mut("/containers/0").context("no container")?, &container);
    Ok(())
}
