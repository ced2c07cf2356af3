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
    let volumes = [
        json!({"name": "program", "hostPath": {"path": program, "type": "File"}}),
        // It may need the loader of the machine, which is in one of these.
        json!({"name": "lib", "hostPath": {"path": "/lib"}}),
        json!({"name": "lib64", "hostPath": {"path": "/lib64", "type": "DirectoryOrCreate"}}),
    ];
    append(pod, "volumes", volumes)?;
    let container = pod.pointer_mut("/containers/0").context("no container")?;
    let image =
        json!({"image": "docker.io/library/busybox:bed", "imagePullPolicy": "IfNotPresent"});
    super::merge(container, &image);
    let mounts = [
        json!({"name": "program", "mountPath": format!("/{name}"), "readOnly": true}),
        json!({"name": "lib", "mountPath": "/lib", "readOnly": true}),
        json!({"name": "lib64", "mountPath": "/lib64", "readOnly": true}),
    ];
    append(container, "volumeMounts", mounts)
}

/// Adds `items` to the list `key` of `object`. A merge would replace the volumes that a pod has of its own.
fn append(object: &mut Value, key: &str, items: [Value; 3]) -> Result<()> {
    let list = object.as_object_mut().context("no object")?.entry(key).or_insert(json!([]));
    list.as_array_mut().with_context(|| format!("{key} is no list"))?.extend(items);
    Ok(())
}
