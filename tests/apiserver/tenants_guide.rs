//! docs/guides/tenants.md, typed as it stands. No pod starts here; tests/netns/l2_failover/tenants.rs runs the programs.

use anyhow::{Context, Result};
use tests::api_server::Bare;
use tests::cluster::SYSTEM;
use tests::documents::commands;
use tests::local::{binary, root};
use tests::process::output;
use tokio::process::Command;

#[tokio::test]
async fn guide_commands_enable_isolation_in_both_programs() -> Result<()> {
    let bare = Bare::start().await?;
    bare.apply(&root().join("manifests/announcer.yaml")).await?;
    let mut path = std::env::var("PATH")?;
    for program in [bare.kubectl(&[]).as_std().get_program().into(), binary("kube-vip")?] {
        let folder = program.parent().context("no folder")?;
        path = format!("{}:{path}", folder.display());
    }
    for command in commands("docs/guides/tenants.md")? {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &command.text]);
        bash.env("PATH", &path).env("KUBECONFIG", bare.admin());
        output(bash).await.with_context(|| command.text.clone())?;
    }
    let query = "jsonpath={.items[*].spec.template.spec.containers[0].env[?(@.name=='tenant_isolation')].value}";
    let values = bare.kubectl(&["-n", SYSTEM, "get", "daemonsets,statefulsets", "--output", query]);
    assert_eq!(output(values).await?, "true true");
    let account = "--as=system:serviceaccount:kube-system:kube-vip";
    let may_read =
        bare.kubectl(&["-n", SYSTEM, "auth", "can-i", "watch", "configmaps/kubevip", account]);
    assert_eq!(output(may_read).await?.trim(), "yes");
    Ok(())
}
