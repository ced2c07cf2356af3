//! The controller and the repository server of Argo CD with examples/argocd.yaml, from a local repository.

use super::fixture::{Lab, Tool, tool_path};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::path::Path;
use tests::process::{Running, output};
use tests::wait::{self, LATER};

const CHARTS: [&str; 2] = ["kube-vip-cloud-provider", "kube-vip"];
const REFRESH: &str = "argocd.argoproj.io/refresh";

struct ArgoCd<'a>(&'a Lab);

impl ArgoCd<'_> {
    async fn create(&self, object: Value) -> Result<()> {
        self.0.write("object.json", &object.to_string())?;
        self.0.kubectl("-n argocd create -f object.json").await.map(drop)
    }

    fn server(&self) -> String {
        format!("https://{}", self.0.segment.api.address())
    }

    /// The package has no manifests, so the definitions have no schema.
    async fn create_settings(&self) -> Result<()> {
        self.0.segment.api.make_namespace("argocd").await?;
        for (kind, plural) in [("Application", "applications"), ("AppProject", "appprojects")] {
            let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
            self.create(json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": format!("{plural}.argoproj.io")},
                "spec": {
                    "group": "argoproj.io", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                    "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}],
                },
            })).await?;
        }
        self.0.kubectl("wait --for condition=Established --all crd").await?;
        let labels = json!({"app.kubernetes.io/part-of": "argocd"});
        self.create(json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "argocd-cm", "labels": labels},
            "data": {"cluster.inClusterEnabled": "false"},
        })).await?;
        self.create(json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "argocd-secret", "labels": labels},
            "stringData": {"server.secretkey": "unused"},
        })).await?;
        let admin = self.0.json("config view --raw --flatten").await?;
        let tls = json!({"caData": admin["clusters"][0]["cluster"]["certificate-authority-data"]});
        let access =
            json!({"bearerToken": admin["users"][0]["user"]["token"], "tlsClientConfig": tls});
        self.create(json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": "cluster", "labels": {"argocd.argoproj.io/secret-type": "cluster"}},
            "stringData": {"name": "test", "server": self.server(), "config": access.to_string()},
        })).await?;
        self.create(json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": {"name": "default"},
            "spec": {
                "sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": "*"}],
                "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
            },
        })).await
    }

    async fn start_servers(&self) -> Result<Vec<Running>> {
        let (lab, home) = (self.0, self.0.folder.path());
        std::os::unix::fs::symlink(tool_path("helm").await?, home.join("helm"))?;
        std::os::unix::fs::symlink(tool_path("kustomize").await?, home.join("kustomize"))?;
        let redis = lab.command(&tool_path("redis-server").await?, "--bind 127.0.0.1");
        let mut servers = vec![Running::start(redis)?];
        for (name, flags, port) in [
            ("argocd-repo-server", "--disable-tls", 8081),
            (
                "argocd-application-controller",
                "--namespace argocd --repo-server 127.0.0.1:8081 --repo-server-plaintext",
                8082,
            ),
        ] {
            let mut command = lab
                .command(&tool_path("argocd").await?, &format!("--redis 127.0.0.1:6379 {flags}"));
            command.envs([("ARGOCD_BINARY_NAME", name), ("ARGOCD_GPG_ENABLED", "false")]);
            command.envs([("TMPDIR", home), ("ARGOCD_PLUGINSOCKFILEPATH", home)]);
            command.env("ARGOCD_ASK_PASS_SOCK", home.join("ask.sock"));
            command.env("PATH", format!("{}:{}", home.display(), std::env::var("PATH")?));
            servers.push(Running::start(command)?);
            let address = ([127, 0, 0, 1], port).into();
            wait::answer(name, LATER, || {
                tests::lan::netns_socket::connect(&lab.segment, "n1", address)
            })
            .await?;
        }
        Ok(servers)
    }

    async fn git(&self, words: &str) -> Result<String> {
        let words = format!("-c user.name=test -c user.email=test@example.com {words}");
        output(self.0.command(Path::new("git"), &words)).await
    }

    async fn apply_example(&self) -> Result<()> {
        for words in
            ["init --initial-branch=main", "add examples manifests", "commit --message=first"]
        {
            self.git(words).await?;
        }
        let text = std::fs::read_to_string(self.0.folder.join("examples/argocd.yaml"))?
            .replace(
                "https://git.example.com/kube-vip.git",
                &format!("file://{}", self.0.folder.path().display()),
            )
            .replace("https://kubernetes.default.svc", &self.server())
            .replace("192.168.0.", "198.18.0.");
        self.0.write("applications.yaml", &text)?;
        self.0.kubectl("apply -f applications.yaml").await.map(drop)
    }

    /// Has the Application compared again, and waits until it agrees with the last commit.
    async fn await_sync(&self, name: &str) -> Result<Value> {
        let head = self.git("rev-parse HEAD").await?;
        self.0
            .kubectl(&format!("-n argocd annotate --overwrite application {name} {REFRESH}=normal"))
            .await?;
        wait::answer(&format!("the sync of {name}"), LATER, || async {
            let application = self.0.json(&format!("-n argocd get application {name}")).await?;
            let status = &application["status"];
            ensure!(application["metadata"]["annotations"][REFRESH].is_null(), "not compared yet");
            ensure!(application["operation"].is_null(), "a sync is running");
            ensure!(
                status["sync"]["revision"] == head.trim() && status["sync"]["status"] == "Synced",
                "{status}"
            );
            Ok(status.clone())
        })
        .await
    }
}

impl Tool for ArgoCd<'_> {
    async fn apply(&self, address: &str) -> Result<()> {
        self.0.set_address_in_kustomization(address)?;
        self.git("commit --all --allow-empty --message=edit").await?;
        self.await_sync("web").await.map(drop)
    }

    async fn check_no_drift(&self, _: &str) -> Result<()> {
        let status = self.await_sync("web").await?;
        // Self-healing would hide drift. Argo CD also heals when its own cache lags, and then changes nothing.
        let heals = &status["operationState"]["operation"]["sync"]["autoHealAttemptsCount"];
        let result = &status["operationState"]["syncResult"]["resources"][0]["message"];
        ensure!(heals.is_null() || result == "service/web unchanged", "{status}");
        ensure!(status["health"]["status"] == "Healthy", "{status}");
        Ok(())
    }

    async fn prune(&self) -> Result<()> {
        // Argo CD prunes no Application down to nothing.
        self.0.write(
            "examples/kustomize/service.yaml",
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: other}\n",
        )?;
        // Deletion in the foreground needs the garbage collector, which does not run.
        let options =
            json!({"spec": {"syncPolicy": {"syncOptions": ["PrunePropagationPolicy=background"]}}});
        self.0
            .kubectl(&format!("-n argocd patch application web --type merge -p {options}"))
            .await?;
        self.git("commit --all --message=removal").await?;
        self.await_sync("web").await.map(drop)
    }
}

#[tokio::test]
async fn revert_takes_a_mistyped_address_back() -> Result<()> {
    let mut lab = Lab::for_charts().await?;
    let argo = ArgoCd(&lab);
    argo.create_settings().await?;
    let _servers = argo.start_servers().await?;
    argo.apply_example().await?;
    for chart in CHARTS {
        argo.await_sync(chart).await?;
    }
    lab.start_programs_of_charts().await?;
    lab.check_tool(&ArgoCd(&lab)).await
}
