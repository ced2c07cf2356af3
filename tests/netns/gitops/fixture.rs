//! One node with an API server, a copy of the examples, and the steps that each tool has to get right.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use tests::api_server::Bare;
use tests::cluster::service::{TestService, allocated, reported};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{ScratchFile, cloud_provider_command, kubeconfig, root};
use tests::node_process::SLOW_HELLOS;
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tests::segment::curl;
use tests::wait::{self, LATER};
use tokio::process::Command;
use types::annotations::ALLOCATION;

pub(super) const POOL: &str = "198.18.0.200-198.18.0.249";

pub(super) struct Lab {
    pub(super) provider: Option<Running>,
    pub(super) segment: BareSegment,
    /// The home and the working directory of the tools, with examples/ and manifests/.
    pub(super) folder: ScratchFolder,
    kubeconfigs: Vec<ScratchFile>,
}

/// A tool that manages the Service `web`.
pub(super) trait Tool {
    /// Applies it with this fixed address; empty: without one.
    async fn apply(&self, address: &str) -> Result<()>;
    /// Takes the fixed address back.
    async fn revert(&self) -> Result<()> {
        self.apply("").await
    }
    /// Fails if the tool would change anything, after it has applied `address`.
    async fn check_no_drift(&self, address: &str) -> Result<()>;
    async fn prune(&self) -> Result<()>;
}

/// Returns the path of a program of tools/program.sh.
pub(super) async fn tool_path(name: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tools/program.sh"));
    script.arg(name);
    Ok(output(script).await?.trim().into())
}

impl Lab {
    /// Starts the API server, but neither program.
    pub(super) async fn empty() -> Result<Self> {
        let segment = BareSegment::make_around(Bare::start_own(), 1).await?;
        let folder = ScratchFolder::new()?;
        let mut copy = Command::new("cp");
        copy.current_dir(root()).args(["-r", "examples", "manifests"]).arg(folder.path());
        output(copy).await?;
        Ok(Self { provider: None, segment, folder, kubeconfigs: Vec::new() })
    }

    /// The same without the accounts and roles of the manifests, for a tool that installs the charts.
    pub(super) async fn for_charts() -> Result<Self> {
        let lab = Self::empty().await?;
        lab.kubectl("delete -k manifests --wait=false").await?;
        Ok(lab)
    }

    pub(super) async fn with_programs() -> Result<Self> {
        let mut lab = Self::empty().await?;
        let pool = format!("{POOL},fd98:18::200-fd98:18::249");
        lab.segment.api.set_pools(&json!({"range-global": pool})).await?;
        lab.start_programs()?;
        Ok(lab)
    }

    pub(super) fn start_programs(&mut self) -> Result<()> {
        self.provider = Some(Running::start(cloud_provider_command(self.segment.api.provider())?)?);
        self.segment.start_announcers(&[SLOW_HELLOS])
    }

    /// Starts both programs with the accounts and the settings of the installed charts. There is no kubelet.
    pub(super) async fn start_programs_of_charts(&mut self) -> Result<()> {
        let (account, container) = self.pod_of("deployment", "kube-vip-cloud-provider").await?;
        let mut provider = cloud_provider_command(Path::new(&account))?;
        provider.args(serde_json::from_value::<Vec<String>>(container["args"].clone())?);
        provider.envs(variables(&container));
        self.provider = Some(Running::start(provider)?);
        let (account, container) = self.pod_of("daemonset", "kube-vip").await?;
        let mut settings = variables(&container);
        settings.extend([("KUBECONFIG", account.as_str()), SLOW_HELLOS]);
        self.segment.start_announcers(&settings)
    }

    /// Returns the path of a kubeconfig for the account of a workload, and its container.
    async fn pod_of(&mut self, kind: &str, name: &str) -> Result<(String, Value)> {
        let workload = self.json(&format!("-n kube-system get {kind} {name}")).await?;
        let token = self.kubectl(&format!("-n kube-system create token {name}")).await?;
        let config = self.json("config view --raw").await?;
        let file = kubeconfig(&config["clusters"][0]["cluster"], &json!({"token": token.trim()}))?;
        let path = file.path().display().to_string();
        self.kubeconfigs.push(file);
        Ok((path, workload["spec"]["template"]["spec"]["containers"][0].clone()))
    }

    /// Returns a command on the node, where it reaches only the API server, and has ports of its own.
    pub(super) fn command(&self, program: &Path, words: &str) -> Command {
        let mut command = self.segment.on("n1", &program.to_string_lossy());
        command.args(words.split_whitespace()).current_dir(self.folder.path());
        command.env("HOME", self.folder.path()).env("KUBECONFIG", self.segment.api.admin());
        command
    }

    pub(super) async fn kubectl(&self, words: &str) -> Result<String> {
        output(self.command(&self.segment.api.program("kubectl"), words)).await
    }

    /// Runs the `kubectl patch` with which `message` ends, in a shell.
    pub(super) async fn run_printed_command(&self, message: &str) -> Result<()> {
        let (_, words) = message.split_once("kubectl patch").with_context(|| message.to_owned())?;
        let kubectl = self.segment.api.program("kubectl");
        let mut shell = self.command(Path::new("sh"), "-ec");
        shell.arg(format!("{} patch{words}", kubectl.display()));
        output(shell).await.map(drop)
    }

    pub(super) async fn helm(&self, words: &str) -> Result<String> {
        output(self.command(&tool_path("helm").await?, words)).await
    }

    pub(super) async fn json(&self, words: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.kubectl(&format!("{words} -o json")).await?)?)
    }

    pub(super) fn write(&self, file: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.folder.join(file), text)?)
    }

    /// Edits examples/kustomize as its comment says.
    pub(super) fn set_address_in_kustomization(&self, address: &str) -> Result<()> {
        let file = "examples/kustomize/service.yaml";
        let mut text = std::fs::read_to_string(root().join(file))?;
        if !address.is_empty() {
            text = text.replace("# annotations", "annotations").replace("192.168.0.230", address);
        }
        self.write(file, &text)
    }

    pub(super) async fn service(&self, name: &str) -> Result<TestService> {
        let api = self.segment.api.services(NAMESPACE);
        let service = wait::object(api.clone(), name, name, LATER, |found| found.cloned()).await?;
        Ok(TestService::new(api, &service))
    }

    /// Waits until the Service has an address that `is_wanted`, in its record and in its status.
    pub(super) async fn await_address(
        &self,
        name: &str,
        is_wanted: impl Fn(IpAddr) -> bool,
    ) -> Result<IpAddr> {
        let settled = |service: &Service| {
            let address = *reported(service).first()?;
            let record = service.annotations().get(ALLOCATION)?;
            let is_recorded = record.contains(&address.to_string()) && !record.contains("pending");
            (is_recorded && allocated(service) == reported(service) && is_wanted(address))
                .then_some(address)
        };
        let service = self.service(name).await?;
        let found = service.becomes("the right address", LATER, settled).await;
        let now = service.now().await?;
        found.with_context(|| format!("{:?}, status {:?}", now.annotations(), reported(&now)))
    }

    pub(super) async fn await_answer(&self, name: &str, address: IpAddr) -> Result<()> {
        self.await_address(name, |found| found == address).await?;
        wait::answer("an answer", LATER, || curl(&self.segment, address, 80)).await.map(drop)
    }

    /// Installs the Service, gives it a mistyped and a right address, reverts each, and prunes it.
    pub(super) async fn check_tool(&self, tool: &impl Tool) -> Result<()> {
        let (from_pool, mistyped, fixed) = (ipv4(200), "198.51.100.50", ipv4(50));
        self.segment.set_endpoints("web", self.segment.nodes()).await?;
        tool.apply("").await?;
        self.await_answer("web", from_pool).await?;
        tool.check_no_drift("").await?;

        tool.apply(mistyped).await?;
        self.await_address("web", |found| found.to_string() == mistyped).await?;
        tool.revert().await?;
        self.await_answer("web", from_pool).await?;
        let web = self.service("web").await?;
        let warning = web.event("AddressReplaced", LATER).await?.message.unwrap_or_default();
        ensure!(
            warning.starts_with(&format!("{mistyped} was replaced by {from_pool}")),
            "{warning}"
        );
        tool.check_no_drift("").await?;

        tool.apply(&fixed.to_string()).await?;
        self.await_answer("web", fixed).await?;
        tool.check_no_drift(&fixed.to_string()).await?;
        tool.revert().await?;
        let is_removed = |service: &Service| {
            service.annotations().get(ALLOCATION)?.ends_with("request=removed").then_some(())
        };
        web.becomes("the removed request", LATER, is_removed).await?;
        self.await_answer("web", fixed).await?;
        tool.check_no_drift("").await?;

        tool.prune().await?;
        let api = self.segment.api.services(NAMESPACE);
        wait::object(api, "web", "its removal", LATER, |found| found.is_none().then_some(())).await
    }
}

fn variables(container: &Value) -> Vec<(&str, &str)> {
    let entries = container["env"].as_array().into_iter().flatten();
    entries.filter_map(|entry| entry["name"].as_str().zip(entry["value"].as_str())).collect()
}
