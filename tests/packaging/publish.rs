//! `make publish` to a real registry on loopback, with TLS and a password.

use crate::release::{release, stdout};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Command;
use tests::cluster::SOON;
use tests::local::root;
use tests::process::{Running, dies_with_us};
use tests::scratch::ScratchFolder;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const PASSWORD: &str = "password-of-the-test";
/// The user `team` with that password, by bcrypt.
const USERS: &str = "team:$2b$04$TvBboQqIzsu1NqqABYm7AeH/edwjAuf5E2FjDTNzcAkvdKaSQbXXG\n";

/// Starts a registry whose certificate is `cert.pem` in `folder`; returns it with its host and port.
async fn registry(folder: &ScratchFolder) -> Result<(Running, String)> {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem".split(' '));
    openssl.args(["-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1"]);
    stdout(openssl.current_dir(folder.path()))?;
    fs::write(folder.join("users"), USERS)?;
    let config = json!({
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": folder.join("storage")}},
        "auth": {"htpasswd": {"realm": "test", "path": "users"}},
        "http": {"addr": "127.0.0.1:0", "tls": {"certificate": "cert.pem", "key": "key.pem"}},
    });
    fs::write(folder.join("config.yaml"), config.to_string())?;
    let mut command = dies_with_us(Path::new("docker-registry"));
    command.args(["serve", "config.yaml"]).current_dir(folder.path());
    let mut running = Running::start(command)?;
    let address =
        |line: &str| Some(line.split_once("listening on ")?.1.split_once(',')?.0.to_owned());
    let address = running.line(0, address, "its port", SOON).await?;
    Ok((running, address))
}

// Another thread reads the log of the registry, which stops when that pipe is full.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn published_charts_and_manifests_name_the_published_images() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let (_registry, address) = registry(&folder).await?;
    let page = release(&folder, &format!("{address}/Team"))?;
    let trusting = |program: &Path| {
        let mut command = Command::new(program);
        command.env("SSL_CERT_FILE", folder.join("cert.pem")).env("NO_PROXY", "127.0.0.1");
        command
    };
    let publish = |team: &str, password: &str| {
        let mut command = trusting(&root().join("packaging/publish.sh"));
        command.arg(&page).env("REGISTRY", format!("{address}/{team}"));
        command.env("REGISTRY_USER", "team").env("REGISTRY_PASSWORD", password).output()
    };
    for (team, password, fault) in
        [("other", PASSWORD, "make release REGISTRY="), ("Team", "wrong", "username/password")]
    {
        let refused = publish(team, password)?;
        let said = String::from_utf8_lossy(&refused.stderr);
        ensure!(!refused.status.success() && said.contains(fault), "{refused:?}");
    }
    let published = publish("Team", PASSWORD)?;
    ensure!(published.status.success(), "{published:?}");
    ensure!(!format!("{published:?}").contains(PASSWORD));

    let helm = stdout(Command::new(root().join("tools/program.sh")).arg("helm"))?;
    let helm = String::from_utf8(helm)?;
    let manifests = fs::read_to_string(page.join(format!("manifests-v{VERSION}.yaml")))?;
    for program in ["kube-vip", "kube-vip-cloud-provider"] {
        let image = format!("{address}/team/{program}:v{VERSION}");
        let mut inspect = trusting(Path::new("skopeo"));
        inspect.args(["inspect", "--raw", "--creds", &format!("team:{PASSWORD}")]);
        let list: Value =
            serde_json::from_slice(&stdout(inspect.arg(format!("docker://{image}")))?)?;
        assert_eq!(list["manifests"].as_array().context("no platforms")?.len(), 3);

        let mut render = trusting(Path::new(helm.trim()));
        render.args(["template", &format!("oci://{address}/team/charts/{program}")]);
        render.args(["--version", VERSION, "--username", "team", "--password", PASSWORD]);
        let rendered = String::from_utf8(stdout(render.env("HOME", folder.path()))?)?;
        ensure!(rendered.contains(&image) && manifests.contains(&image), "{image}: {rendered}");
    }
    Ok(())
}
