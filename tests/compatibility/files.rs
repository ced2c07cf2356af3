//! Configuration files of peers and load balancers, cloud API files, and what a cloud or a notify command is told.
//!
//! The files in `VERSION/files/` and `VERSION/cloud-api/` are as users of that version have them.

use crate::command_line::{facts_about, kube_vip, settings};
use crate::facts::{Facts, files};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use serde_json::json;
use simulation::cloud::double::API_KEY;
use simulation::cloud::metal_double::{BASE_PATH, MetalDouble, PROJECT_ID};
use simulation::cloud::other_doubles::Cloud;
use std::fs;
use tests::api_server::Bare;
use tests::cloud_api::{CloudServer, serve_for_peers, with_origin};
use tests::cluster::SOON;
use tests::cluster::service::NewService;
use tests::local::{ScratchFile, cloud_provider_command, root};
use tests::peers::{Peers, VIP};
use tests::process::{Running, output};
use tokio::process::Command;

#[tokio::test]
async fn peer_and_balancer_files_keep_their_meaning() -> Result<()> {
    let mut facts = facts_about("files").await?;
    for (name, path) in files("files")? {
        let words = ["start", "--dry-run", "-o", "json", "-c", &path.to_string_lossy()];
        let ended = kube_vip(&words, &[]).await?;
        ensure!(ended.status.success(), "{name}: {}", ended.stderr);
        // A key that is no longer known is a warning, and no error.
        let printed: serde_json::Value = serde_json::from_str(&ended.stdout)?;
        let warnings = printed["warnings"].as_array().context("no warnings")?;
        facts.add(format!("{name} has {} warnings", warnings.len()));
        for entry in printed["keys"].as_array().context("no keys")? {
            let key = entry["key"].as_str().context("no key")?;
            let origin = if entry["from"] == "default" { " by default" } else { "" };
            facts.add(format!("{name}: {key} = {}{origin}", entry["value"]));
        }
        for setting in settings(&ended)? {
            if let Some(("file", key)) = setting.said.as_ref().map(|(from, key)| (&**from, key)) {
                facts.add(format!("{name}: {key} is {} = {}", setting.name, setting.value));
            }
        }
    }
    facts.settle()
}

#[tokio::test]
async fn cloud_api_files_send_the_same_requests() -> Result<()> {
    let mut facts = Facts::about("cloud-api");
    for (name, path) in files("cloud-api")? {
        let cloud = match path.file_stem().and_then(|stem| stem.to_str()) {
            Some("hetzner") => Cloud::Hetzner,
            Some("digitalocean") => Cloud::DigitalOcean,
            Some("latitude") => Cloud::Latitude,
            _ => Cloud::Vultr,
        };
        let mut peers = Peers::make(1).await?;
        let (server, line) = serve_for_peers(&mut peers, cloud, [])?;
        let file = with_origin(&fs::read_to_string(&path)?, cloud, &server.origin)?;
        fs::write(peers.path("api.yaml"), file)?;
        let host = format!("vip: {VIP}\ninterface: eth0\nsingleNode: true\nvip_nodename: n1\n");
        peers.start("n1", &(host + &line))?;
        peers.logs("n1", &["cloud has assigned the address to this node"]).await?;
        for (_, call) in &server.state().calls {
            let is_ours = |(header, _): &&(String, String)| {
                header.starts_with("x-") || ["authorization", "content-type"].contains(&&**header)
            };
            let mut headers: Vec<_> = call.headers.iter().filter(is_ours).collect();
            headers.sort();
            facts.add(format!("{name}: {} {} {headers:?} {}", call.method, call.target, call.body));
        }
    }
    facts.settle()
}

#[tokio::test]
async fn reservation_has_the_same_tags() -> Result<()> {
    let api = Bare::start().await?;
    api.apply(&root().join("manifests/metal/rbac.yaml")).await?;
    let metal = CloudServer::on_loopback(MetalDouble::new(&["n1"])).await?;
    let url = format!("{}{BASE_PATH}", metal.origin);
    let config =
        json!({"apiKey": API_KEY, "projectId": PROJECT_ID, "base-url": url, "metro": "sv"});
    let config = ScratchFile::with(&config.to_string())?;
    let mut command = cloud_provider_command(api.provider())?;
    command.arg("--provider-config").arg(config.path());
    let provider = Running::start(command)?;
    let service = api.create("default", NewService::called("web")).await?;
    service.allocated(SOON).await.with_context(|| provider.last_lines())?;
    let system = Api::<Namespace>::all(api.client.clone()).get("kube-system").await?;
    let mut facts = Facts::about("reservations");
    facts.replace(&system.metadata.uid.context("no UID")?, "<UID of kube-system>");
    for tag in metal.state().double.blocks.iter().flat_map(|block| &block.tags) {
        facts.add(format!("default/web has the tag {tag}"));
    }
    facts.settle()
}

#[tokio::test]
async fn notify_command_gets_the_same_arguments() -> Result<()> {
    let mut peers = Peers::make(1).await?;
    let (script, log) = (peers.path("notify.sh"), peers.path("notify.log"));
    let text = "#!/bin/sh\n{ echo \"arguments $*\"; env | grep ^KUBE_VIP_; } >>\"${0%.sh}.log\"\n";
    fs::write(peers.path("text"), text)?;
    // Written by another process: a child of this one could inherit the open file, which then cannot be run.
    let mut install = Command::new("install");
    install.args(["-m", "755"]).arg(peers.path("text")).arg(&script);
    output(install).await?;
    let host = format!("vip: {VIP}\ninterface: eth0\nsingleNode: true\nvip_nodename: n1\n");
    peers.start("n1", &format!("{host}notifyCommand: {}\n", script.display()))?;
    peers.logs("n1", &["notify command succeeded", "MASTER"]).await?;
    peers.process("n1")?.signal("TERM").await?;
    peers.process("n1")?.ended(SOON).await?;
    let mut facts = Facts::about("notify");
    fs::read_to_string(log)?.lines().for_each(|line| facts.add(line));
    facts.settle()
}
