//! The control-plane address on API servers that keep their data in MariaDB, as those of k3s with MySQL do. kube-vip has the settings and the
//! rights that manifests/k3s.sh prints. `make soak PART=kine` runs this.
//!
//! ```text
//!   n1 kube-vip, kube-apiserver, kine ---+--- router: MariaDB
//!   n2 kube-vip, kube-apiserver, kine ---+--- client: kubectl, through the address
//! ```

use super::shell;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use tests::api_server::kubernetes_program;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::lan::netns_lan::MadeLan;
use tests::local::{ScratchFile, binary, kubeconfig, root};
use tests::node_process::SLOW_HELLOS;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tests::segment::address_history::{AddressRecorder, only_holder};
use tests::wait::{self, LATER};
use tokio::process::Command;

const VIP: IpAddr = ipv4(200);
const DATABASE_HOST: &str = "router";
const DATASTORE: &str = "mysql://k3s@tcp(198.18.0.1:3306)/kubernetes";
const TOKENS: &str = "admin,admin,admin,system:masters
announcer,system:serviceaccount:kube-system:kube-vip,announcer,system:serviceaccounts
";
/// One certificate for all servers. It has the VIP, as with `--tls-san`, and its key also signs the tokens of ServiceAccounts.
const CERTIFICATES: &str = "
    key='-newkey rsa:2048 -nodes'
    openssl req -x509 $key -subj /CN=ca -keyout ca.key -out ca.crt
    openssl req -x509 $key -subj /CN=server -keyout server.key -out server.crt -CA ca.crt -CAkey ca.key \
      -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:kubernetes,IP:127.0.0.1,IP:198.18.0.200";
/// The first API server writes hundreds of objects before it is ready.
const START: Duration = Duration::from_secs(180);
/// How the health of a node ends in `status` while it lacks its datastore.
const DOWN: &str = "control plane down";
const HEALTHY: &str = "healthy";

struct Servers {
    /// kine, the API servers and kube-vip.
    processes: Vec<Running>,
    database: Running,
    kubectl: PathBuf,
    /// The kubeconfig of kube-vip, for the API server of its own node.
    local: ScratchFile,
    folder: ScratchFolder,
    lan: MadeLan,
}

/// Returns the command for `program` on `host`, which ends with the test.
fn server_command(lan: &MadeLan, host: &str, program: &str) -> Command {
    let mut command = lan.on(host, "setpriv");
    command.args(["--pdeathsig", "KILL", "--", program]);
    command
}

async fn start_database(lan: &MadeLan, folder: &ScratchFolder) -> Result<Running> {
    let data = folder.join("mariadb");
    std::fs::create_dir_all(&data)?;
    let mut command = server_command(lan, DATABASE_HOST, "mariadbd");
    command.args(["--no-defaults", "--user=root", "--skip-grant-tables", "--skip-name-resolve"]);
    // Its data has to outlive the process, but not the machine.
    command.args([
        "--skip-ssl",
        "--innodb-flush-log-at-trx-commit=2",
        "--innodb-log-file-size=16M",
    ]);
    command.arg(format!("--datadir={}", data.display()));
    command.arg(format!("--socket={}/socket", data.display()));
    let mut running = Running::start(command)?;
    let is_ready = |line: &str| line.contains("ready for connections").then_some(());
    running.line(0, is_ready, "its start", LATER).await?;
    Ok(running)
}

impl Servers {
    async fn start() -> Result<Self> {
        let lan = MadeLan::make(2).await?;
        let folder = ScratchFolder::new()?;
        shell(&lan, CLIENT, &format!("cd {}{CERTIFICATES}", folder.path().display())).await?;
        std::fs::write(folder.join("tokens.csv"), TOKENS)?;
        let cluster = json!({
            "server": "https://127.0.0.1:6443", "certificate-authority": folder.join("ca.crt"),
        });
        let mut servers = Self {
            processes: Vec::new(),
            database: start_database(&lan, &folder).await?,
            kubectl: kubernetes_program("kubectl").await?,
            local: kubeconfig(&cluster, &json!({"token": "announcer"}))?,
            folder,
            lan,
        };
        // One after the other, because the first kine creates the table.
        for (node, address) in [("n1", ipv4(11)), ("n2", ipv4(12))] {
            servers.start_kine(node).await?;
            servers.start_api_server(node, address).await?;
        }
        let settings = servers.apply_manifest().await?;
        for node in ["n1", "n2"] {
            servers.start_announcer(node, &settings)?;
        }
        Ok(servers)
    }

    async fn start_kine(&mut self, node: &str) -> Result<()> {
        let mut script = Command::new(root().join("tools/program.sh"));
        script.arg("kine");
        let mut command = server_command(&self.lan, node, output(script).await?.trim());
        command.args(["--listen-address=127.0.0.1:2379", "--metrics-bind-address=0"]);
        command.args(["--endpoint", DATASTORE]);
        let mut kine = Running::start(command)?;
        let listens = |line: &str| line.contains("Kine available at").then_some(());
        kine.line(0, listens, "its start", LATER).await?;
        self.processes.push(kine);
        Ok(())
    }

    async fn start_api_server(&mut self, node: &str, address: IpAddr) -> Result<()> {
        let program = kubernetes_program("kube-apiserver").await?;
        let mut command = server_command(&self.lan, node, &program.to_string_lossy());
        command.current_dir(self.folder.path()).env("GOGC", "400").args([
            "--etcd-servers=http://127.0.0.1:2379",
            &format!("--advertise-address={address}"),
            "--tls-cert-file=server.crt",
            "--tls-private-key-file=server.key",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-key-file=server.key",
            "--service-account-signing-key-file=server.key",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-cluster-ip-range=10.43.0.0/16",
        ]);
        let server = Running::start(command)?;
        let ask = "curl --silent --fail --insecure --noproxy '*' https://127.0.0.1:6443/readyz";
        wait::answer(&format!("the API server of {node}"), START, || shell(&self.lan, node, ask))
            .await
            .with_context(|| server.last_lines())?;
        self.processes.push(server);
        Ok(())
    }

    /// Applies what manifests/k3s.sh prints, and returns the variables of its DaemonSet.
    async fn apply_manifest(&self) -> Result<Vec<(String, String)>> {
        let mut script = Command::new("sh");
        script.arg(root().join("manifests/k3s.sh"));
        script.env("vipAddress", VIP.to_string()).env("vipInterface", "eth0");
        let manifest = output(script).await?;
        std::fs::write(self.folder.join("vip.yaml"), &manifest)?;
        self.kubectl("n1", "127.0.0.1".parse()?, "apply --validate=false --filename vip.yaml")
            .await?;
        let objects: Vec<Value> = serde_saphyr::from_multiple(&manifest)?;
        let daemon_set = objects.iter().find(|object| object["kind"] == "DaemonSet");
        let variables =
            daemon_set.context("no DaemonSet")?.pointer("/spec/template/spec/containers/0/env");
        let mut settings = Vec::new();
        for variable in variables.and_then(Value::as_array).context("no variables")? {
            if let (Some(name), Some(value)) =
                (variable["name"].as_str(), variable["value"].as_str())
            {
                settings.push((name.to_owned(), value.to_owned()));
            }
        }
        Ok(settings)
    }

    fn start_announcer(&mut self, node: &str, settings: &[(String, String)]) -> Result<()> {
        // Its own /run and /sys, as a pod has them.
        let script =
            "mount -t tmpfs tmpfs /run && mount -t sysfs sysfs /sys && exec \"$0\" manager";
        let mut command = server_command(&self.lan, node, "unshare");
        command
            .args(["--mount", "--propagation", "private", "--", "sh", "-c", script])
            .arg(binary("kube-vip")?)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("KUBECONFIG", self.local.path())
            .env("vip_nodename", node)
            .envs(settings.iter().cloned())
            .envs([SLOW_HELLOS])
            // The labs read the status at the default port.
            .env_remove("prometheus_server");
        self.processes.push(Running::start(command)?);
        Ok(())
    }

    /// Runs kubectl on `host`, for the API server at `server`.
    async fn kubectl(&self, host: &str, server: IpAddr, words: &str) -> Result<String> {
        let mut command = self.lan.on(host, &self.kubectl.to_string_lossy());
        command.current_dir(self.folder.path()).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.args(["--certificate-authority=ca.crt", "--token=admin", "--cache-dir=cache"]);
        command.arg(format!("--server=https://{server}:6443")).arg("--request-timeout=5s");
        command.args(words.split(' '));
        output(command).await
    }

    /// Waits until the client can write through the VIP, and the Lease names `owner`.
    async fn await_served_by(&self, owner: &str) -> Result<()> {
        let write =
            format!("annotate namespace default --overwrite written-at={:?}", tests::stats::now());
        wait::answer("a write through the VIP", LATER, || self.kubectl(CLIENT, VIP, &write))
            .await?;
        let read = "get lease plndr-cp-lock -n kube-system -o jsonpath={.spec.holderIdentity}";
        wait::answer(&format!("{owner} in the Lease"), LATER, || async {
            let holder = self.kubectl(CLIENT, VIP, read).await?;
            ensure!(holder.trim() == owner, "it names {holder}");
            Ok(())
        })
        .await
    }

    async fn await_health(&self, node: &str, wanted: &str) -> Result<()> {
        wait::answer(&format!("{node} to be {wanted}"), LATER, || async {
            let status = self.lan.status_of(node).await?;
            let health = &status.interfaces.first().context("no interface")?.health;
            ensure!(health.ends_with(wanted), "it is {health}");
            Ok(())
        })
        .await
    }

    async fn await_health_of_all(&self, wanted: &str) -> Result<()> {
        for node in self.lan.nodes() {
            self.await_health(node, wanted).await?;
        }
        Ok(())
    }

    /// Checks that the VIP has moved `moves` times since `recorder` has started, and that `owner` serves it.
    async fn check(
        &self,
        step: &str,
        recorder: AddressRecorder,
        owner: &str,
        moves: usize,
    ) -> Result<()> {
        self.await_health_of_all(HEALTHY).await?;
        self.await_served_by(owner).await?;
        for history in recorder.finish().await? {
            println!("{step}: {history:?}");
            ensure!(history.moves() == moves, "not {moves} moves: {history:?}");
            history.ensure_served(moves)?;
        }
        Ok(())
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for process in &self.processes {
            println!("{}\n", process.last_lines());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_moves_only_when_its_owner_alone_loses_the_database() -> Result<()> {
    let mut servers = Servers::start().await?;
    servers.await_health_of_all(HEALTHY).await?;
    servers.lan.settled().await?;
    let owner = wait::answer("an owner", LATER, || only_holder(&servers.lan, VIP)).await?;
    let standby = if owner == "n1" { "n2" } else { "n1" };
    servers.await_served_by(&owner).await?;

    let recorder = AddressRecorder::start(&servers.lan, &[VIP]).await?;
    servers.database.signal("STOP").await?;
    servers.await_health_of_all(DOWN).await?;
    servers.database.signal("CONT").await?;
    servers.check("MariaDB hangs", recorder, &owner, 0).await?;

    let recorder = AddressRecorder::start(&servers.lan, &[VIP]).await?;
    // MariaDB cannot recover from a kill before it has first written out a new database.
    servers.database.signal("TERM").await?;
    servers.database.ended(LATER).await?;
    servers.await_health_of_all(DOWN).await?;
    servers.database = start_database(&servers.lan, &servers.folder).await?;
    servers.check("MariaDB is stopped", recorder, &owner, 0).await?;

    let recorder = AddressRecorder::start(&servers.lan, &[VIP]).await?;
    let fault = servers.lan.one_way(&owner, DATABASE_HOST).await?;
    servers.await_health(&owner, DOWN).await?;
    servers.await_served_by(standby).await?;
    fault.mend();
    servers.check("the owner alone loses MariaDB", recorder, standby, 1).await
}
