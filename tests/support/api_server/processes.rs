//! The two processes of an API server, and the folder with their files.

use super::ports::Port;
use super::programs::{CERTIFICATE, ETCD_SOCKET, Programs, TOKEN_FILE};
use super::{Access, Stack};
use crate::cluster::{LATER, client_of, wait};
use crate::local::kubeconfig;
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use anyhow::{Context, Result, bail};
use hyper::Request;
use serde_json::json;
use std::path::PathBuf;
use tokio::process::Command;

/// Its users; the second has the rights of manifests/cloud-provider.yaml, the third those of manifests/announcer.yaml once
/// that is applied. (A ServiceAccount is its name: the API server's RBAC makes no difference between this and a real token.)
const TOKENS: &str = "\
admin,admin,admin,system:masters
provider,system:serviceaccount:kube-system:kube-vip-cloud-controller,provider,\"system:serviceaccounts,system:serviceaccounts:kube-system\"
announcer,system:serviceaccount:kube-system:kube-vip,announcer,\"system:serviceaccounts,system:serviceaccounts:kube-system\"
";

/// etcd and kube-apiserver. They end with this value, and with the thread that started them.
pub(super) struct Processes {
    pub(super) access: Access,
    stack: Stack,
    // Fields are dropped in this order: the API server stops before etcd, and both before their port and folder are released.
    pub(super) api_server: Running,
    pub(super) etcd: Running,
    port: Port,
    scratch: ScratchFolder,
}

impl Processes {
    /// Starts both, and waits until the API server is ready.
    pub(super) async fn start(programs: Programs, stack: Stack) -> Result<Self> {
        let scratch = ScratchFolder::new()?;
        let port = Port::free()?;
        std::fs::write(scratch.join(TOKEN_FILE), TOKENS).context("cannot write the tokens")?;
        let mut etcd = start_etcd(&programs, &scratch).await?;
        let mut api_server = Running::start(programs.api_server(&scratch, &port, stack))?;
        let access = Access {
            address: port.address(),
            admin: write_kubeconfig(&scratch, &port, "admin")?,
            provider: write_kubeconfig(&scratch, &port, "provider")?,
            announcer: write_kubeconfig(&scratch, &port, "announcer")?,
            folder: scratch.path().to_owned(),
            programs,
        };
        tokio::select! {
            ready = ready(&access) => {
                ready.with_context(|| format!("the API server said:\n{}", api_server.last_lines()))?;
            }
            ended = api_server.ended(LATER * 2) => {
                bail!("the API server ended: {}: {}", ended?, api_server.last_lines())
            }
            ended = etcd.ended(LATER * 2) => {
                bail!("etcd ended: {}: {}", ended?, etcd.last_lines())
            }
        }
        Ok(Self { access, stack, api_server, etcd, port, scratch })
    }

    /// Stops both, runs `script` in their folder, and starts them again.
    pub(super) async fn restart_after(&mut self, script: &str) -> Result<()> {
        self.api_server.kill().await?;
        self.etcd.signal("TERM").await?;
        self.etcd.ended(LATER).await?;
        let mut command = Command::new("sh");
        command
            .current_dir(self.scratch.path())
            .args(["-c", &format!("{script} && rm -f {ETCD_SOCKET}")]);
        output(command).await?;
        let programs = &self.access.programs;
        self.etcd = start_etcd(programs, &self.scratch).await?;
        self.api_server =
            Running::start(programs.api_server(&self.scratch, &self.port, self.stack))?;
        ready(&self.access).await
    }
}

fn write_kubeconfig(scratch: &ScratchFolder, port: &Port, token: &str) -> Result<PathBuf> {
    let cluster = json!({
        "server": format!("https://{}", port.address()),
        "certificate-authority": scratch.join(CERTIFICATE),
    });
    let path = scratch.join(&format!("{token}.conf"));
    std::fs::rename(kubeconfig(&cluster, &json!({"token": token}))?.path(), &path)?;
    Ok(path)
}

async fn start_etcd(programs: &Programs, scratch: &ScratchFolder) -> Result<Running> {
    let etcd = Running::start(programs.etcd(scratch))?;
    // An API server that finds no etcd tries again only a second later.
    wait::answer("the socket of etcd", LATER, || async {
        scratch.join(ETCD_SOCKET).exists().then_some(()).with_context(|| etcd.last_lines())
    })
    .await?;
    Ok(etcd)
}

/// Waits until the API server calls itself ready. It listens once its certificate is written.
async fn ready(access: &Access) -> Result<()> {
    wait::answer("an API server that listens", LATER, || async {
        Ok(tokio::net::TcpStream::connect(access.address).await.map(drop)?)
    })
    .await?;
    let client = client_of(&access.admin).await?;
    wait::answer("a ready API server", LATER, || async {
        Ok(client.request_text(Request::get("/readyz").body(Vec::new())?).await.map(drop)?)
    })
    .await
}
