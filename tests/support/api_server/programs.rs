//! Command lines of etcd and kube-apiserver.

use super::Stack;
use super::ports::Port;
use crate::local::root;
use crate::process::{dies_with_us, output};
use crate::scratch::ScratchFolder;
use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// In the scratch folder: the tokens of the API server's users.
pub(super) const TOKEN_FILE: &str = "tokens.csv";
/// In the scratch folder: the API server's certificate, made and signed by itself.
pub(super) const CERTIFICATE: &str = "certs/apiserver.crt";
/// In the scratch folder: what the two programs asked for.
pub(super) const AUDIT_LOG: &str = "audit.log";
/// In the scratch folder: where etcd listens.
pub(super) const ETCD_SOCKET: &str = "client:0";
/// ClusterIPs for a million Services.
const CLUSTER_IPS_V4: &str = "10.96.0.0/12";
/// As many as the API server can count.
const CLUSTER_IPS_V6: &str = "fd96::/108";

impl Stack {
    fn cluster_ips(self) -> String {
        match self {
            Self::Dual => format!("{CLUSTER_IPS_V4},{CLUSTER_IPS_V6}"),
            Self::V4 => CLUSTER_IPS_V4.to_owned(),
            Self::V6 => CLUSTER_IPS_V6.to_owned(),
        }
    }

    /// Where the API server says it can be reached, in `default/kubernetes`. Loopback is not allowed there, so it is an
    /// address for documentation (RFC 5737, RFC 3849); nobody goes there.
    #[must_use]
    pub const fn advertised(self) -> &'static str {
        match self {
            Self::Dual | Self::V4 => "192.0.2.1",
            Self::V6 => "2001:db8:ffff::1",
        }
    }
}

/// The programs that the test cluster is made of.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Programs {
    folder: PathBuf,
    /// Further flags of the API server.
    pub(super) flags: Vec<String>,
}

impl Programs {
    /// Where the test cluster's own script says.
    pub(super) async fn built() -> Result<Self> {
        Self::of_bed(&[]).await
    }

    /// Those of the oldest version that is supported. A test cluster that is up would go on with its own, so this one has a name.
    pub(super) async fn oldest() -> Result<Self> {
        Self::of_bed(&[("BED_NAME", "old"), ("KUBERNETES_VERSION", "oldest")]).await
    }

    async fn of_bed(variables: &[(&str, &str)]) -> Result<Self> {
        let script = root().join("tests/bed/bed.sh");
        let mut ask = Command::new("bash");
        ask.envs(variables.iter().copied());
        ask.args(["-c", r#"eval "$("$0" env)" && printf %s "$BED_BIN""#]).arg(&script);
        let folder = PathBuf::from(output(ask).await?);
        for program in ["etcd", "kube-apiserver", "kubectl"] {
            let path = folder.join(program);
            ensure!(
                path.exists(),
                "{} is not there: run `tests/setup.sh fetch variants`",
                path.display()
            );
        }
        Ok(Self { folder, flags: Vec::new() })
    }

    pub(super) fn path(&self, program: &str) -> PathBuf {
        self.folder.join(program)
    }

    fn command(&self, program: &str) -> Command {
        dies_with_us(&self.path(program))
    }

    /// etcd; what it writes need not outlive the machine. It listens on Unix sockets: version 3.4 cannot share the port that a test
    /// holds, and takes their names in the form of host and port.
    pub(super) fn etcd(&self, scratch: &ScratchFolder) -> Command {
        let [client, peer] = [ETCD_SOCKET, "peer:0"].map(|name| format!("unix://{name}"));
        let mut command = self.command("etcd");
        command
            .current_dir(scratch.path())
            .args(["--data-dir=etcd", "--unsafe-no-fsync", "--logger=zap", "--log-level=warn"])
            // Alone, it would wait up to a second to elect itself.
            .args(["--heartbeat-interval=100", "--election-timeout=500"])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &format!("default={peer}")]);
        command
    }

    /// The API server.
    pub(super) fn api_server(&self, scratch: &ScratchFolder, own: &Port, stack: Stack) -> Command {
        let certificates = scratch.join("certs");
        // The key that it makes for its certificate serves for the tokens of ServiceAccounts, too.
        let key = certificates.join("apiserver.key");
        let mut command = self.command("kube-apiserver");
        // Half of its start would go into collecting garbage.
        command.env("GOGC", "400");
        command.args(&self.flags);
        let mut file = |flag: &str, path: &Path| {
            command.arg(format!("--{flag}={}", path.display()));
        };
        file("cert-dir", &certificates);
        file("service-account-key-file", &key);
        file("service-account-signing-key-file", &key);
        file("token-auth-file", &scratch.join(TOKEN_FILE));
        file("audit-policy-file", &root().join("tests/bed/config/audit-policy.yaml"));
        file("audit-log-path", &scratch.join(AUDIT_LOG));
        command.args([
            &format!("--etcd-servers=unix://{}", scratch.join(ETCD_SOCKET).display()),
            "--bind-address=127.0.0.1",
            &format!("--secure-port={}", own.address().port()),
            "--permit-port-sharing",
            &format!("--advertise-address={}", stack.advertised()),
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://kubernetes.default.svc",
            &format!("--service-cluster-ip-range={}", stack.cluster_ips()),
        ]);
        command
    }
}
