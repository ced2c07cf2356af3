//! Our two programs as processes of this machine, where a test can kill them between two of their requests.

use crate::process::{Running, dies_with_us, kubectl};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::process::Command;

/// Names the folder with the programs under test, if they are not those that cargo has built with the tests.
const FOLDER: &str = "KUBE_VIP_BIN_DIR";

/// The variables of an announcer of Services by ARP, with kube-vip's own Lease timings (5, 3 and 1 s).
pub const ANNOUNCER_SETTINGS: [(&str, &str); 8] = [
    ("vip_arp", "true"),
    ("svc_enable", "true"),
    ("vip_interface", "eth0"),
    ("vip_leaderelection", "true"),
    ("vip_leaseduration", "5"),
    ("vip_renewdeadline", "3"),
    ("vip_retryperiod", "1"),
    ("cp_namespace", "kube-system"),
];

/// The binary of `program`.
///
/// # Errors
/// It is not built.
pub fn binary(program: &str) -> Result<PathBuf> {
    let folder = match std::env::var_os(FOLDER) {
        Some(folder) => PathBuf::from(folder),
        None => cargo_folder()?,
    };
    let path = folder.join(program);
    anyhow::ensure!(path.exists(), "{} is not there: run `tests/build.sh`", path.display());
    std::path::absolute(path).context("the current folder is gone")
}

/// Where cargo has put the programs of the build that this process is from. Tests are one folder deeper.
fn cargo_folder() -> Result<PathBuf> {
    let mut folder = std::env::current_exe()?;
    folder.pop();
    if folder.ends_with("deps") {
        folder.pop();
    }
    Ok(folder)
}

/// A command that starts `program` with nothing of this process's environment but the way to find programs. It does not
/// outlive the thread that starts it.
///
/// # Errors
/// It is not built.
pub fn program(program: &str) -> Result<Command> {
    Ok(program_at(&binary(program)?))
}

/// `kubectl` with these arguments, which finds the plugin under test.
///
/// # Errors
/// It is not built.
pub fn kubectl_with_plugin(arguments: &[&str]) -> Result<Command> {
    let mut folders = vec![binary("kubectl-vip")?.with_file_name("")];
    folders.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    let mut command = kubectl(arguments);
    command.env("PATH", std::env::join_paths(folders)?);
    Ok(command)
}

fn program_at(path: &Path) -> Command {
    let mut command = dies_with_us(path);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command
}

/// Starts a cloud provider on this host, with a Lease that runs out in seconds.
///
/// # Errors
/// It cannot be started.
pub fn cloud_provider(kubeconfig: &Path) -> Result<Running> {
    cloud_provider_with(kubeconfig, &[])
}

/// The same, with these variables in its environment.
///
/// # Errors
/// It cannot be started.
pub fn cloud_provider_with(kubeconfig: &Path, environment: &[(String, String)]) -> Result<Running> {
    let mut command = cloud_provider_command(kubeconfig)?;
    command.envs(environment.iter().map(|(name, value)| (name, value)));
    Running::start(command)
}

/// The command that starts it, for more arguments.
///
/// # Errors
/// It is not built.
pub fn cloud_provider_command(kubeconfig: &Path) -> Result<Command> {
    Ok(cloud_provider_command_of(&binary("kube-vip-cloud-provider")?, kubeconfig))
}

/// The same for the program at `path`, such as that of a release.
#[must_use]
pub fn cloud_provider_command_of(path: &Path, kubeconfig: &Path) -> Command {
    let mut command = program_at(path);
    command.env("KUBECONFIG", kubeconfig).args([
        "--OutSideCluster",
        "--secure-port=0",
        "--leader-elect-lease-duration=3s",
        "--leader-elect-renew-deadline=2s",
        "--leader-elect-retry-period=500ms",
    ]);
    command
}

/// A kubeconfig for `cluster` and `user`, written as JSON, which is YAML too.
///
/// # Errors
/// It cannot be written.
pub fn kubeconfig(cluster: &Value, user: &Value) -> Result<ScratchFile> {
    let content = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    });
    ScratchFile::with(&content.to_string())
}

/// A file that goes when this is dropped.
#[derive(Debug)]
pub struct ScratchFile {
    path: PathBuf,
}

impl ScratchFile {
    /// A new file with this content.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn with(content: &str) -> Result<Self> {
        static NUMBER: AtomicUsize = AtomicUsize::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let path =
            std::env::temp_dir().join(format!("kube-vip-test-{}-{number}", std::process::id()));
        std::fs::write(&path, content)
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self { path })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // Somebody else's tidying was faster: nothing is lost.
        drop(std::fs::remove_file(&self.path));
    }
}

/// The top of the workspace.
#[must_use]
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}
