//! The two programs at start: what they are told and cannot do ends them at once, with everything that is wrong in one
//! message. Needs the programs (KUBE_VIP_BIN_DIR) and no cluster.

mod commands;
mod dry_run;
mod help;

use anyhow::{Result, ensure};
use std::time::Duration;
use tests::local::program;
use tests::process::{Ended, run};
use tokio::process::Command;

/// Longest time in which a program has to give up.
const AT_ONCE: Duration = Duration::from_secs(10);

async fn end_of(command: Command) -> Result<Ended> {
    let Ok(ended) = tokio::time::timeout(AT_ONCE, run(command)).await else {
        anyhow::bail!("it still runs after {AT_ONCE:?}");
    };
    ended
}

/// It fails, and says all of `parts` on standard error, in one block of lines.
async fn refuses(command: Command, parts: &[&str]) -> Result<()> {
    let ended = end_of(command).await?;
    ensure!(
        !ended.status.success(),
        "it ended with success and said: {}{}",
        ended.stdout,
        ended.stderr
    );
    for part in parts {
        ensure!(ended.stderr.contains(part), "{part:?} is missing in: {}", ended.stderr);
    }
    Ok(())
}

#[tokio::test]
async fn announcer_reports_all_errors_at_once() -> Result<()> {
    let mut command = program("kube-vip")?;
    command
        .args(["manager", "--nope", "--services"])
        .env("vip_arp", "maybe")
        .env("vip_leaseduration", "2");
    command.env("bgp_enable", "true").env("vip_retryperiod", "soon");
    refuses(command, &["--nope", "vip_arp", "lease duration", "bgp", "vip_retryperiod"]).await
}

#[tokio::test]
async fn cloud_provider_reports_all_errors_at_once() -> Result<()> {
    let mut command = program("kube-vip-cloud-provider")?;
    command.args(["--nope", "--secure-port=high", "--leader-elect-renew-deadline=20s", "word"]);
    refuses(command, &["--nope", "--secure-port", "renew deadline", "word"]).await
}

#[tokio::test]
async fn missing_file_is_reported_with_other_errors_even_in_dry_run() -> Result<()> {
    for dry_run in ["--dry-run=false", "--dry-run"] {
        let mut command = program("kube-vip")?;
        command.args(["manager", "--services", "--port=no", "--helloKeyFile=/nowhere/key"]);
        command.arg(dry_run);
        refuses(command, &["--port", "cannot read /nowhere/key"]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn refused_manifest_leaves_stdout_empty() -> Result<()> {
    let mut command = program("kube-vip")?;
    command.args(["manifest", "pod", "--address=192.0.2.1", "--nope"]);
    let ended = end_of(command).await?;
    assert!(!ended.status.success(), "{ended:?}");
    assert_eq!(ended.stdout, "", "somebody's manifest is made of this");
    assert!(ended.stderr.contains("--nope"), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn unknown_command_is_refused() -> Result<()> {
    let mut command = program("kube-vip")?;
    command.arg("manger");
    refuses(command, &["manger"]).await
}

#[tokio::test]
async fn start_names_missing_config_file() -> Result<()> {
    let mut command = program("kube-vip")?;
    command.args(["start", "-c", "/nowhere/config.yaml"]);
    refuses(command, &["/nowhere/config.yaml", "No such file"]).await
}

#[tokio::test]
async fn missing_cluster_error_names_searched_locations() -> Result<()> {
    let mut announcer = program("kube-vip")?;
    announcer.args(["manager", "--arp", "--services"]).env("HOME", "/nowhere");
    refuses(announcer, &["KUBECONFIG"]).await?;
    let mut provider = program("kube-vip-cloud-provider")?;
    provider.env("HOME", "/nowhere");
    refuses(provider, &["KUBECONFIG"]).await
}

#[tokio::test]
async fn version_command_prints_the_version() -> Result<()> {
    let mut command = program("kube-vip")?;
    command.arg("version");
    let ended = end_of(command).await?;
    let version = concat!("kube-vip ", env!("CARGO_PKG_VERSION"), "\n");
    assert_eq!((ended.stdout.as_str(), ended.status.success()), (version, true), "{ended:?}");
    Ok(())
}

#[tokio::test]
async fn help_and_version_succeed() -> Result<()> {
    for name in ["kube-vip", "kube-vip-cloud-provider"] {
        for argument in ["--help", "--version"] {
            let mut command = program(name)?;
            command.arg(argument);
            let ended = end_of(command).await?;
            assert!(
                ended.status.success() && !ended.stdout.is_empty(),
                "{name} {argument}: {ended:?}"
            );
        }
    }
    Ok(())
}
