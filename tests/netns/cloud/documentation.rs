//! The guides for clouds, typed as they stand. No pod starts here, so nothing is sent to a cloud.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{PodSpec, Secret};
use kube::Api;
use std::fs;
use std::path::Path;
use tests::api_server::Bare;
use tests::cluster::SYSTEM;
use tests::documents::commands;
use tests::local::{binary, root};
use tests::process::output;
use tests::scratch::ScratchFolder;
use tokio::process::Command;

/// Types the commands of `page` in a folder with `manifests` and the file that the page has its reader save.
async fn type_page(api: &Bare, page: &str, file: &str, text: &str) -> Result<()> {
    let folder = ScratchFolder::new()?;
    std::os::unix::fs::symlink(root().join("manifests"), folder.join("manifests"))?;
    fs::write(folder.join(file), text)?;
    let programs = [api.kubectl(&[]).as_std().get_program().into(), binary("kube-vip")?];
    let folders = programs.map(|program| program.with_file_name("").display().to_string());
    let path = format!("{}:{}", folders.join(":"), std::env::var("PATH")?);
    for command in commands(page)? {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &command.text]).current_dir(folder.path());
        bash.env("PATH", &path).env("KUBECONFIG", api.admin());
        output(bash).await.with_context(|| command.text.clone())?;
    }
    Ok(())
}

/// Writes the Secrets that `pod` mounts below `root`, as a kubelet would.
async fn mount_secrets(api: &Bare, pod: &PodSpec, root: &Path) -> Result<()> {
    let secrets = Api::<Secret>::namespaced(api.client.clone(), SYSTEM);
    for mount in
        pod.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten())
    {
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == mount.name);
        let Some(source) = volume.and_then(|volume| volume.secret.as_ref()) else { continue };
        let name = source.secret_name.as_ref().context("a Secret without a name")?;
        if source.optional == Some(true) && secrets.get_opt(name).await?.is_none() {
            continue;
        }
        let directory = root.join(mount.mount_path.trim_start_matches('/'));
        fs::create_dir_all(&directory)?;
        for (file, contents) in secrets.get(name).await?.data.unwrap_or_default() {
            fs::write(directory.join(file), contents.0)?;
        }
    }
    Ok(())
}

/// Returns what `--dry-run` prints with the variables and the Secrets of the DaemonSet.
async fn dry_run(api: &Bare) -> Result<String> {
    let set = Api::<DaemonSet>::namespaced(api.client.clone(), SYSTEM).get("kube-vip-ds").await?;
    let pod = set.spec.and_then(|spec| spec.template.spec).context("no pod")?;
    let folder = ScratchFolder::new()?;
    mount_secrets(api, &pod, folder.path()).await?;
    let mut command = Command::new(binary("kube-vip")?);
    command.args(["manager", "--dry-run"]).env_clear();
    for variable in pod.containers.iter().flat_map(|container| container.env.iter().flatten()) {
        let in_folder =
            |path: &String| path.replace("/etc/", &format!("{}/etc/", folder.path().display()));
        command.envs(variable.value.iter().map(|value| (&variable.name, in_folder(value))));
    }
    output(command).await
}

#[tokio::test]
async fn cloud_api_guide_commands_work() -> Result<()> {
    let api = Bare::start().await?;
    type_page(&api, "docs/guides/cloud-api.md", "token", "s3cret\n").await?;
    let printed = dry_run(&api).await?;
    ensure!(printed.contains("/etc/kube-vip-cloud/api.yaml"), "{printed}");
    Ok(())
}

#[tokio::test]
async fn equinix_metal_guide_commands_work() -> Result<()> {
    let (api, page) = (Bare::start().await?, "docs/guides/equinix-metal.md");
    let text = fs::read_to_string(root().join(page))?;
    let settings =
        text.lines().find(|line| line.starts_with("{\"apiKey\"")).context("no settings")?;
    type_page(&api, page, "cloud-sa.json", settings).await?;
    let printed = dry_run(&api).await?;
    ensure!(printed.contains("/etc/cloud-sa/cloud-sa.json"), "{printed}");

    // An upgrade must not turn reservations off.
    api.apply(&root().join("manifests/cloud-provider.yaml")).await?;
    let sets = Api::<StatefulSet>::namespaced(api.client.clone(), SYSTEM);
    let set = sets.get("kube-vip-cloud-provider").await?;
    let (pod, folder) =
        (set.spec.and_then(|spec| spec.template.spec).context("no pod")?, ScratchFolder::new()?);
    mount_secrets(&api, &pod, folder.path()).await?;
    let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    let variable = variables.find(|variable| variable.name == "KUBEVIP_PROVIDER_CONFIG");
    let file = variable
        .and_then(|variable| variable.value.as_ref()?.strip_prefix('/'))
        .context("no file")?;
    ensure!(fs::read_to_string(folder.join(file))? == settings);
    Ok(())
}

#[tokio::test]
async fn reference_example_is_valid() -> Result<()> {
    let text = fs::read_to_string(root().join("docs/reference/cloud-api-file.md"))?;
    let example =
        text.split("```").find_map(|block| block.strip_prefix("yaml")).context("no example")?;
    let folder = ScratchFolder::new()?;
    fs::write(folder.join("api.yaml"), example)?;
    fs::write(folder.join("token"), "s3cret")?;
    let mut command = Command::new(binary("kube-vip")?);
    command
        .args(["manager", "--dry-run", "--services", "--cloudAPIFile"])
        .arg(folder.join("api.yaml"));
    ensure!(!output(command).await?.contains("s3cret"));
    Ok(())
}
