//! A cluster is rolled from a released version to this one and back, and nodes of both stand side by side: addresses stay, and one node
//! at a time answers for them.

use announcer_core::dhcp::record::DhcpLeaseRecord;
use announcer_core::port_mapping::record::Method;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tests::cluster::programs::{ANNOUNCER, CLOUD_PROVIDER, MANIFESTS};
use tests::cluster::service::{ECHO, NewService, TestService, reported};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SYSTEM, apply, wait};
use tests::dhcp_servers::DhcpServer;
use tests::failover::Verdict;
use tests::failover::client_probes::{Mark, Watch};
use tests::failover::e2e::ClusterScenario;
use tests::failover::planned::{cordon, rest};
use tests::home_router::{HomeRouter, PUBLIC};
use tests::local::{ScratchFile, root};
use tests::process::{kubectl, output, put_back};
use tests::released::{self, LONGEST_GAP, LONGEST_OVERLAP};
use tests::segment::reachability::Reach;
use types::annotations::{DHCP_LEASE, FORWARD_UPNP, LOADBALANCER_IPS, PORT_MAPPINGS, VIP_HOST};

/// The version that clusters are rolled from: the last one, or that in `UPGRADE_FROM`.
fn version() -> String {
    std::env::var("UPGRADE_FROM").unwrap_or_else(|_| released::LAST.to_owned())
}

/// A cluster that knows the images of both versions; this version's manifests are applied when it is dropped.
struct Upgrade {
    cluster: Cluster,
}

impl Upgrade {
    async fn prepare() -> Result<Self> {
        let cluster = Cluster::ready().await?;
        let folder = released::folder(&version()).await?;
        let images = ["kube-vip.tar", "kube-vip-cloud-provider.tar"].map(|file| folder.join(file));
        let [announcer, provider] = images.each_ref().map(|path| path.to_string_lossy());
        cluster.bed.script(&["load", &announcer, &provider]).await?;
        Ok(Self { cluster })
    }

    /// Applies the announcer's manifest of one version, and waits until all nodes run it.
    async fn roll_announcers(&self, manifests: &Path) -> Result<()> {
        let mut manifest = std::fs::read_to_string(manifests.join("announcer.yaml"))?;
        if has_home_features() {
            let variable = "        env:\n        - {name: enable_upnp, value: \"true\"}\n";
            manifest = manifest.replace("        env:\n", variable);
        }
        apply(ScratchFile::with(&manifest)?.path()).await?;
        let set = format!("daemonset/{ANNOUNCER}");
        output(kubectl(&["-n", SYSTEM, "rollout", "status", &set, "--timeout=120s"])).await?;
        self.cluster.await_announcers().await
    }

    /// Has `node` alone run the image that the DaemonSet names now.
    async fn replace_on(&self, node: &str, image: &str) -> Result<()> {
        self.cluster.delete_announcer(node).await?;
        wait::answer(&format!("{image} on {node}"), LATER, || async {
            let pod = self.cluster.announcer_pod(node).await?;
            ensure!(image_of(&pod) == image && is_ready(&pod), "{:?}", pod.status);
            Ok(())
        })
        .await
    }
}

impl Drop for Upgrade {
    fn drop(&mut self) {
        for file in MANIFESTS {
            put_back("kubectl", &["apply", "-f", &today().join(file).to_string_lossy()]);
        }
        for set in [format!("daemonset/{ANNOUNCER}"), format!("statefulset/{CLOUD_PROVIDER}")] {
            put_back("kubectl", &["-n", SYSTEM, "rollout", "status", &set, "--timeout=120s"]);
        }
    }
}

fn today() -> PathBuf {
    root().join("manifests")
}

fn released() -> PathBuf {
    root().join("tests/compatibility").join(version())
}

fn image_of(pod: &Pod) -> &str {
    let container = pod.spec.as_ref().and_then(|spec| spec.containers.first());
    container.and_then(|container| container.image.as_deref()).unwrap_or_default()
}

fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions
        .into_iter()
        .flatten()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// No address was lost, and none had two owners, but for the moment in which one hands over to the other.
#[expect(clippy::print_stdout, reason = "what was measured is told also when all is well")]
fn judge(what: &str, verdict: &Verdict) -> Result<()> {
    println!("{what}: {}", verdict.told());
    ensure!(verdict.gap() < LONGEST_GAP, "{what}: an address was lost: {verdict:?}");
    ensure!(verdict.overlap < LONGEST_OVERLAP, "{what}: two owners: {verdict:?}");
    Ok(())
}

/// DHCP and port mapping came with 0.2.0.
fn has_home_features() -> bool {
    version() != "0.1.0"
}

/// A Service whose address is leased from the router, which also forwards its port.
struct LeasedService {
    service: TestService,
    ping: Reach,
    /// The Service and the mappings of the router, as they were at first.
    before: Value,
    server: DhcpServer,
    router: HomeRouter,
}

impl LeasedService {
    async fn create(workspace: &Workspace) -> Result<Self> {
        let bed = &workspace.cluster.bed;
        let mut router = HomeRouter::make(bed).await?;
        router.start_router(Method::Pcp, true).await?;
        let server = DhcpServer::dnsmasq(bed, 60..=69, "--no-ping").await?;
        let wanted = NewService::called("leased").annotated(LOADBALANCER_IPS, "0.0.0.0");
        let service = workspace.create(wanted.annotated(FORWARD_UPNP, "true")).await?;
        let mapped = |service: &Service| match reported(service)[..] {
            [leased, PUBLIC] if service.annotations().contains_key(PORT_MAPPINGS) => Some(leased),
            _ => None,
        };
        let mut ping = Reach::ping(bed, service.becomes("a mapping", LATER, mapped).await?)?;
        ping.first_answer(LATER).await?;
        let mut leased = Self { service, ping, before: Value::Null, server, router };
        leased.before = leased.state().await?;
        Ok(leased)
    }

    /// All that has to stay: not the owner, nor the times of the lease.
    async fn state(&self) -> Result<Value> {
        let mut service = self.service.now().await?;
        service.annotations_mut().remove(VIP_HOST);
        let record = service.annotations_mut().remove(DHCP_LEASE).context("no lease")?;
        let lease = DhcpLeaseRecord::parse(&record).context(record)?;
        let addresses: Vec<_> =
            lease.addresses.values().map(|leased| leased.address.ip()).collect();
        let rules = self.router.run("router", "nft", "list chain inet filter prerouting_miniupnpd");
        Ok(json!([
            allocation(&service),
            lease.mac.to_string(),
            lease.macvlan,
            addresses,
            rules.await?
        ]))
    }

    async fn is_unchanged(&self) -> Result<()> {
        let now = self.state().await?;
        ensure!(now == self.before, "it was {}, and is {now}", self.before);
        self.router.fetch(PUBLIC, 80).await?;
        ensure!(self.ping.worst(0) < LONGEST_GAP, "{:?}", self.ping.gaps());
        let log = self.server.log().join("\n");
        ensure!(["RELEASE", "DECLINE", "NAK"].iter().all(|word| !log.contains(word)), "{log}");
        ensure!(self.router.logged("mapping removed") == 0, "{}", self.router.last_lines());
        Ok(())
    }
}

async fn judge_since(
    what: &str,
    watch: &mut Watch,
    mark: &Mark,
    leased: Option<&LeasedService>,
) -> Result<()> {
    rest(watch, Duration::ZERO).await.with_context(|| what.to_owned())?;
    if let Some(leased) = leased {
        leased.is_unchanged().await.with_context(|| what.to_owned())?;
    }
    judge(what, &watch.since(mark))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn announcer_upgrade_and_rollback_keep_addresses() -> Result<()> {
    let upgrade = Upgrade::prepare().await?;
    let cluster = &upgrade.cluster;
    let new = image_of(&cluster.announcer_pod("n1").await?).to_owned();
    upgrade.roll_announcers(&released()).await?;
    let old = image_of(&cluster.announcer_pod("n1").await?).to_owned();
    ensure!(old != new, "both versions are {new}: nothing was rolled");
    let scene =
        ClusterScenario::set(cluster, "versions", "198.18.0.146/32,fd98:18::1146/128").await?;
    let mut watch = scene.watch().await?;
    watch.visit(80, ECHO).await?;
    let mut leased = None;
    if has_home_features() {
        leased = Some(LeasedService::create(&scene.workspace).await?);
    }

    // From here on nodes change one by one, and the owner hands over to the other version each time.
    let set = format!("daemonset/{ANNOUNCER}");
    let by_hand = json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}});
    output(kubectl(&["-n", SYSTEM, "patch", &set, "--patch", &by_hand.to_string()])).await?;
    output(kubectl(&["-n", SYSTEM, "set", "image", &set, &format!("*={new}")])).await?;
    for node in ["n3", "n2"] {
        let mark = watch.mark();
        upgrade.replace_on(node, &new).await?;
        let what = format!("{node} is of this version");
        judge_since(&what, &mut watch, &mark, leased.as_ref()).await?;
        for _ in 0..2 {
            let verdict = cordon(&mut watch).await?;
            judge("handed over between versions", &verdict)?;
            ensure!(verdict.moves == 1, "not one move: {verdict:?}");
        }
    }

    for (manifests, what) in [(today(), "on to this version"), (released(), "and back")] {
        let mark = watch.mark();
        upgrade.roll_announcers(&manifests).await?;
        judge_since(what, &mut watch, &mark, leased.as_ref()).await?;
        ensure!(scene.service.addresses().await? == scene.addresses, "the addresses have changed");
    }
    // While server and router are there to be told.
    if let Some(leased) = leased {
        leased.service.delete().await?;
        leased.router.await_open_ports(0).await?;
        leased.server.logs(&["DHCPRELEASE"], 1).await?;
    }
    Ok(())
}

/// Everything that names an address of `service`, and what the provider has written beside.
fn allocation(service: &Service) -> Value {
    let metadata = &service.metadata;
    let asked = service.spec.as_ref().and_then(|spec| spec.load_balancer_ip.as_ref());
    json!([metadata.annotations, metadata.labels, metadata.finalizers, asked, reported(service)])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_upgrade_and_rollback_keep_addresses() -> Result<()> {
    let upgrade = Upgrade::prepare().await?;
    let cluster = &upgrade.cluster;
    let workspace = Workspace::with_backend(cluster, "providers").await?;
    let pool = "198.18.0.168/29,fd98:18::1168/125";
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), pool).await?;
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let mut kept: Vec<(TestService, Value)> = Vec::new();
    for (manifests, name) in [(today(), "first"), (released(), "second"), (today(), "third")] {
        apply(&manifests.join("cloud-provider.yaml")).await?;
        cluster.await_cloud_provider().await?;
        // Whoever leads now gives this one an address that none of the others has.
        let service = workspace.create(NewService::called(name).with(&both)).await?;
        let addresses = service.addresses_within(LATER).await?;
        for (earlier, before) in &kept {
            let now = allocation(&earlier.now().await?);
            ensure!(now == *before, "{} had {before}, and has {now}", earlier.name);
            let others = earlier.addresses().await?;
            ensure!(
                others.iter().all(|address| !addresses.contains(address)),
                "{others:?} and {addresses:?}"
            );
        }
        let now = allocation(&service.now().await?);
        kept.push((service, now));
    }
    Ok(())
}
