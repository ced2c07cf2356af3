//! What is monitored, and what can go wrong with it.
//!
//! ```text
//!   n1 kube-vip ---+--- n3 FRR, kube-vip-cloud-provider
//!   n2 kube-vip ---+--- client: Prometheus, and the address that the Service "taken" asks for
//! ```

use super::prometheus::Prometheus;
use super::promtool::{Scrape, samples};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use std::process::Stdio;
use tests::cluster::programs::{ANNOUNCER, CLOUD_PROVIDER};
use tests::cluster::service::{NewService, TestService};
use tests::cluster::{SOON, SYSTEM, wait};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::binary;
use tests::process::{Running, output};
use tests::routers::{Program, Router, neighbor};
use tokio::io::AsyncWriteExt;
use tokio::process::Child;
use types::bgp::AsNumber;

const OURS: AsNumber = AsNumber(65_001);
const THEIRS: AsNumber = AsNumber(65_002);
/// The address of the Service `web`.
const VIP: &str = "198.18.0.100";
/// The only address of a pool that all nodes announce by BGP.
const ROUTED_VIP: &str = "198.19.0.1";
/// Holds the fence of n2, so that kube-vip cannot change it.
const FENCE_OF_ANOTHER: &[u8] =
    b"delete table netdev kube-vip-svc/eth0; add table netdev kube-vip-svc/eth0 { flags owner; }\n";
/// Where the pods are, and the ports of their metrics.
const PODS: [(&str, &str, &str); 3] =
    [("n1", "198.18.0.11", "2112"), ("n2", "198.18.0.12", "2112"), ("n3", "198.18.0.13", "10258")];

/// Two announcers with a BGP session each, a cloud provider, and a Prometheus that scrapes them.
pub(crate) struct Monitored {
    pub(crate) prometheus: Prometheus,
    router: Option<Router>,
    _owner_of_fence: Option<Child>,
    provider: Running,
    pub(crate) segment: BareSegment,
}

impl Monitored {
    pub(crate) async fn start() -> Result<Self> {
        let mut segment = BareSegment::make(PODS.len()).await?;
        let pools = json!({
            "pool-lan": "addresses: 198.18.0.100-198.18.0.101",
            "pool-routed": format!("addresses: {ROUTED_VIP}/32\nannounce: bgp\nauto-assign: false"),
        });
        segment.api.set_pools(&pools).await?;
        let peer = |node: &str| -> Result<_> {
            Ok(neighbor(PeerName::Address(node.parse()?), THEIRS, OURS))
        };
        let peers = [peer("198.18.0.11")?, peer("198.18.0.12")?];
        let router =
            Router::start(Program::Frr, |program| segment.on("n3", program), &peers).await?;
        for node in ["n1", "n2"] {
            start_announcer(&mut segment, node)?;
        }
        let provider = binary("kube-vip-cloud-provider")?;
        let mut command = segment.on("n3", "setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(provider).arg("--OutSideCluster");
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("KUBECONFIG", segment.api.provider());
        let provider = Running::start(command)?;
        let nodes = ["n1", "n2"].map(str::to_owned);
        let dsr = json!({"metadata": {"annotations": {"kube-vip.io/dsr": "true"}}});
        segment.expose_with("web", &[VIP.parse()?], &nodes, &dsr).await?;
        add_pods(&segment).await?;
        let prometheus = Prometheus::start(&segment).await?;
        Ok(Self { prometheus, router: Some(router), _owner_of_fence: None, provider, segment })
    }

    /// What the programs said last, for a sentence about a failure.
    pub(crate) fn last_lines(&self) -> String {
        let (prometheus, provider) = (self.prometheus.last_lines(), self.provider.last_lines());
        format!(
            "{}\ncloud provider:\n{provider}\nPrometheus:\n{prometheus}",
            self.segment.last_lines()
        )
    }

    /// What all programs answer now.
    pub(crate) async fn scrape(&self) -> Result<Scrape> {
        let mut all = Scrape::new();
        for (node, _, port) in PODS {
            let mut command = self.segment.on(node, "curl");
            command.args([
                "--silent",
                "--show-error",
                "--fail",
                "--noproxy",
                "*",
                "--max-time",
                "5",
            ]);
            command.arg(format!("http://127.0.0.1:{port}/metrics"));
            all.extend(samples(&output(command).await?, node));
        }
        Ok(all)
    }

    /// The nodes that own the address, as Prometheus knows it.
    async fn owners(&self) -> Result<Vec<String>> {
        let query = format!(
            "kube_vip_address_takeover_time_seconds{{address=\"{VIP}\"}} * on (job, instance) group_left (node) kube_vip_build_info"
        );
        let rows = self.prometheus.query(&query).await?;
        let node = |row: &Value| row["metric"]["node"].as_str().map(str::to_owned);
        rows.iter().map(|row| node(row).context("no node")).collect()
    }

    /// Cordons the owner of the address, and waits until Prometheus has seen the next one.
    pub(crate) async fn move_the_address(&self) -> Result<()> {
        // A scrape that times out leaves a node out.
        let owner = &wait::answer("one owner", SOON, || async {
            let owners = self.owners().await?;
            let [owner] = owners.as_slice() else { anyhow::bail!("{owners:?} own {VIP}") };
            Ok(owner.clone())
        })
        .await?;
        self.segment.set_cordoned(owner, true).await?;
        wait::answer("the next owner", SOON, || async {
            let owners = self.owners().await?;
            ensure!(owners.len() == 1 && owners.first() != Some(owner), "{owners:?}");
            Ok(())
        })
        .await?;
        self.segment.set_cordoned(owner, false).await
    }

    /// Creates a Service with the policy Local and an address by BGP, whose only pod is on `node`.
    pub(crate) async fn expose_by_bgp(&self, name: &str, node: &str) -> Result<TestService> {
        let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
        self.segment.expose_with(name, &[ROUTED_VIP.parse()?], &[node.to_owned()], &local).await
    }

    /// Kills each announcer in turn, and starts it again.
    pub(crate) async fn restart_announcers(&mut self) -> Result<()> {
        for node in ["n1", "n2"] {
            self.segment.announcer(node)?.kill().await?;
            start_announcer(&mut self.segment, node)?;
        }
        self.segment.settled().await
    }

    /// Causes the faults of BGP, a fence, an address and a pool.
    pub(crate) async fn break_everything(&mut self) -> Result<()> {
        drop(self.router.take());
        let mut command = self.segment.on("n2", "nft");
        command.arg("--interactive").stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true);
        let mut nft = command.spawn().context("nft (Debian package nftables)")?;
        nft.stdin.as_mut().context("no input")?.write_all(FENCE_OF_ANOTHER).await?;
        self._owner_of_fence = Some(nft);
        let nodes = ["n1", "n2"].map(str::to_owned);
        self.segment.expose("taken", &["198.18.0.250".parse()?], &nodes).await?;
        // One gets the last address of the pool, the other none.
        for name in ["last", "late"] {
            self.segment.api.create(NAMESPACE, NewService::called(name)).await?;
        }
        Ok(())
    }
}

fn start_announcer(segment: &mut BareSegment, node: &str) -> Result<()> {
    let (own, peer) = (OURS.to_string(), format!("198.18.0.13:{THEIRS}"));
    let bgp = [("bgp_enable", "true"), ("bgp_as", own.as_str()), ("bgp_peers", peer.as_str())];
    segment.start_announcer(node, &bgp)
}

/// Writes the pods that the controllers of a cluster would make of manifests/, and that kubelets would run.
async fn add_pods(segment: &BareSegment) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    for (node, ip, port) in PODS {
        let workload = match port {
            "2112" => format!("daemonset/{ANNOUNCER}"),
            _ => format!("statefulset/{CLOUD_PROVIDER}"),
        };
        let get = ["get", &workload, "--namespace", SYSTEM, "--output", "json"];
        let workload: Value = serde_json::from_str(&output(segment.api.kubectl(&get)).await?)?;
        let mut pod = workload["spec"]["template"].clone();
        pod["metadata"]["name"] = json!(format!("kube-vip-{node}"));
        pod["spec"]["nodeName"] = json!(node);
        pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;
        let status = json!({"status": {
            "phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "hostIP": ip, "hostIPs": [{"ip": ip}],
        }});
        let patch = Patch::Merge(status);
        pods.patch_status(&format!("kube-vip-{node}"), &PatchParams::default(), &patch).await?;
    }
    Ok(())
}
