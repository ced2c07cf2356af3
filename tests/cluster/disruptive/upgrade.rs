//! A cluster is rolled from the last release to this one and back, and nodes of both stand side by side: addresses stay, and one node
//! at a time answers for them.

use announcer_core::dhcp::record::DhcpLeaseRecord;
use announcer_core::port_mapping::record::Method;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt;
use kube::api::DeleteParams;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use tests::cluster::install::SLOW_HELLO_INTERVAL;
use tests::cluster::service::{NewService, TestService, reported};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SOON, apply, apply_object, merge, wait};
use tests::dhcp_servers::DhcpServer;
use tests::dsr::{self, Connection, NAMED_ECHO, local_service};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::egress::{self, Flow, Server};
use tests::failover::planned::Cordoned;
use tests::home_router::{HomeRouter, PUBLIC};
use tests::lan::Lan;
use tests::local::root;
use tests::released;
use tests::segment::address_history::{AddressHistory, AddressRecorder, only_holder};
use tests::segment::echo_clients::{self, EchoClients};
use types::annotations::{
    DHCP_LEASE, DSR, EGRESS, FORWARD_UPNP, LEASE_NAME, LOADBALANCER_IPS, PORT_MAPPINGS, VIP_HOST,
};

/// Announcers read this Lease to find nodes of the original kube-vip, which the shipped role allows only in their own namespace.
const GROUP: &str = "kube-system/group";

/// The nodes that own addresses: kubeadm excludes n1 from load balancers.
const WORKERS: [&str; 2] = ["n2", "n3"];
/// Connections after which each worker has had one, in all but one of 500 million runs.
const DSR_CONNECTIONS: usize = 30;

/// A cluster that knows the images of both versions.
struct Upgrade {
    cluster: Cluster,
}

impl Upgrade {
    async fn prepare(cluster: Cluster) -> Result<Self> {
        let folder = released::folder(released::last()).await?;
        let images = ["kube-vip.tar", "kube-vip-cloud-provider.tar"].map(|file| folder.join(file));
        let [announcer, provider] = images.each_ref().map(|path| path.to_string_lossy());
        cluster.bed.script(&["load", &announcer, &provider]).await?;
        Ok(Self { cluster })
    }

    /// Applies `manifest`, and waits until all nodes run its image.
    async fn roll(&self, manifest: &AnnouncerManifest) -> Result<()> {
        manifest.apply("RollingUpdate").await?;
        for node in NODES {
            self.await_image(node, manifest).await?;
        }
        self.cluster.await_announcers().await
    }

    /// Applies `manifest` to `node` alone.
    async fn replace_on(&self, node: &str, manifest: &AnnouncerManifest) -> Result<()> {
        manifest.apply("OnDelete").await?;
        let pod = self.cluster.announcer_pod(node).await?;
        self.cluster.pods().delete(&pod.name_any(), &DeleteParams::default()).await?;
        self.await_image(node, manifest).await
    }

    async fn await_image(&self, node: &str, manifest: &AnnouncerManifest) -> Result<()> {
        let image = manifest.image()?;
        wait::answer(&format!("{image} on {node}"), LATER, || async {
            let pod = self.cluster.announcer_pod(node).await?;
            ensure!(image_of(&pod) == image && is_ready(&pod), "{:?}", pod.status);
            Ok(())
        })
        .await
    }
}

/// The objects in the file `announcer.yaml` of one version.
struct AnnouncerManifest {
    daemon_set: Value,
    others: Vec<Value>,
}

impl AnnouncerManifest {
    const CONTAINER: &str = "/spec/template/spec/containers/0";

    fn read(folder: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(folder.join("announcer.yaml"))?;
        let mut others: Vec<Value> = serde_saphyr::from_multiple(&text)?;
        let index = others.iter().position(|object| object["kind"] == "DaemonSet");
        Ok(Self { daemon_set: others.remove(index.context("no DaemonSet")?), others })
    }

    /// The same with slow hellos, port mapping, and a frequent readiness probe: a rollout waits for that on each node.
    fn for_rollout(folder: &Path) -> Result<Self> {
        let mut manifest = Self::read(folder)?;
        let container = manifest.daemon_set.pointer_mut(Self::CONTAINER).context("no container")?;
        merge(container, &json!({"readinessProbe": {"periodSeconds": 1}}));
        let variables = container["env"].as_array_mut().context("no variables")?;
        variables.push(json!({"name": "vip_hello_interval", "value": SLOW_HELLO_INTERVAL}));
        variables.push(json!({"name": "enable_upnp", "value": "true"}));
        Ok(manifest)
    }

    fn image(&self) -> Result<&str> {
        let container = self.daemon_set.pointer(Self::CONTAINER).context("no container")?;
        container["image"].as_str().context("no image")
    }

    async fn apply(&self, update_strategy: &str) -> Result<()> {
        let mut daemon_set = self.daemon_set.clone();
        merge(&mut daemon_set, &json!({"spec": {"updateStrategy": {"type": update_strategy}}}));
        let items: Vec<_> = self.others.iter().chain([&daemon_set]).collect();
        apply_object(&json!({"apiVersion": "v1", "kind": "List", "items": items})).await
    }
}

fn today() -> PathBuf {
    root().join("manifests")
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

/// A Service whose address is leased from the router, which also forwards its port.
struct LeasedService {
    service: TestService,
    address: IpAddr,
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
        let address = service.becomes("a mapping", LATER, mapped).await?;
        let mut leased = Self { service, address, before: Value::Null, server, router };
        wait::answer("kube-proxy to know the address", SOON, || leased.router.fetch(PUBLIC, 80))
            .await?;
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
        let log = self.server.log().join("\n");
        ensure!(["RELEASE", "DECLINE", "NAK"].iter().all(|word| !log.contains(word)), "{log}");
        ensure!(self.router.logged("mapping removed") == 0, "{}", self.router.last_lines());
        Ok(())
    }
}

/// Connections to a Service with direct server return, and of pods with egress. All have to last to the end of the test.
struct Traffic {
    /// As `namespace/name`.
    dsr_service: String,
    dsr_target: SocketAddr,
    connections: Vec<Connection>,
    egress_address: IpAddr,
    pods: Vec<egress::Pod>,
    server: Server,
    flows: Vec<Flow>,
}

impl Traffic {
    async fn prepare(
        workspace: &Workspace,
        dsr: &TestService,
        egress: &TestService,
    ) -> Result<Self> {
        let traffic = Self {
            dsr_service: format!("{}/{}", dsr.namespace, dsr.name),
            dsr_target: SocketAddr::new(dsr.address().await?, NAMED_ECHO),
            connections: Vec::new(),
            egress_address: egress.address().await?,
            pods: workspace.pod_networks("web").await?,
            server: Server::listen(&workspace.cluster.bed, "router", 443)?,
            flows: Vec::new(),
        };
        for pod in &traffic.pods {
            traffic.server.await_source(pod, PUBLIC, traffic.egress_address).await?;
        }
        Ok(traffic)
    }

    /// Opens more connections through both workers, and checks all.
    async fn check(&mut self, lan: &Lan, step: &str) -> Result<()> {
        for node in NODES {
            dsr::await_shares(lan, node, &self.dsr_service, &WORKERS).await?;
        }
        let new = dsr::open(lan, CLIENT, self.dsr_target, DSR_CONNECTIONS).await?;
        let counts = dsr::count(new.iter().map(|connection| &connection.node));
        ensure!(counts.keys().eq(&WORKERS), "connections have reached {counts:?}");
        self.connections.extend(new);
        for pod in &self.pods {
            let flow = self.server.open(pod, PUBLIC).await?;
            ensure!(flow.source.ip() == self.egress_address, "{pod:?} comes from {}", flow.source);
            self.flows.push(flow);
        }
        dsr::ensure_kept(&mut self.connections, step).await?;
        egress::ensure_kept(&mut self.flows, step).await
    }
}

/// A Service of each kind.
struct Services {
    lan: Lan,
    /// Those with addresses of the pool, and what they got at first.
    from_pool: Vec<(TestService, Vec<IpAddr>)>,
    leased: LeasedService,
    traffic: Traffic,
}

impl Services {
    async fn create(workspace: &Workspace) -> Result<Self> {
        let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
        let mut all = vec![workspace.create(NewService::called("static").with(&both)).await?];
        for name in ["grouped-1", "grouped-2"] {
            all.push(
                workspace.create(NewService::called(name).annotated(LEASE_NAME, GROUP)).await?,
            );
        }
        let leased = LeasedService::create(workspace).await?;
        let dsr = NewService::called("dsr").annotated(DSR, "true").with(&local_service());
        let dsr = workspace.create(dsr).await?;
        let egress =
            workspace.create(NewService::called("egress").annotated(EGRESS, "true")).await?;
        let traffic = Traffic::prepare(workspace, &dsr, &egress).await?;
        all.extend([dsr, egress]);
        let mut from_pool = Vec::new();
        for service in all {
            let addresses = service.addresses_within(LATER).await?;
            from_pool.push((service, addresses));
        }
        Ok(Self { lan: Lan::clone(&workspace.cluster.bed), from_pool, leased, traffic })
    }

    fn addresses(&self) -> Vec<IpAddr> {
        let from_pool = self.from_pool.iter().flat_map(|(_, addresses)| addresses).copied();
        from_pool.chain([self.leased.address]).collect()
    }

    /// Waits until each address is on one of `owners` alone, and all announcers hear each other and name that node.
    async fn settled(&self, owners: &[&str]) -> Result<()> {
        wait::answer(&format!("all addresses to rest on {owners:?}"), LATER, || async {
            let mut statuses = Vec::new();
            for node in NODES {
                statuses.push(status_with_all_members(&self.lan, node).await?);
            }
            for address in self.addresses() {
                let holder = only_holder(&self.lan, address).await?;
                ensure!(owners.contains(&holder.as_str()), "{holder} has {address}");
                let named: Vec<_> =
                    statuses.iter().map(|status| owner_in(status, address)).collect();
                let is_agreed = named.iter().all(|owner| *owner == Some(holder.as_str()));
                ensure!(is_agreed, "{holder} has {address}, and the nodes name {named:?}");
            }
            Ok(())
        })
        .await
    }

    /// Cordons the worker `from` until all addresses are on the worker `to`.
    async fn hand_over(&self, from: &str, to: &str) -> Result<()> {
        let before = status_with_all_members(&self.lan, to).await?;
        let cordoned = Cordoned::new(&self.lan, from).await?;
        self.settled(&[to]).await?;
        drop(cordoned);
        wait::answer(&format!("{from} to be healthy again"), SOON, || async {
            let now = status_with_all_members(&self.lan, to).await?;
            ensure!(health_of_members(&now) == health_of_members(&before), "{now}");
            Ok(())
        })
        .await
    }

    async fn record(&self) -> Result<AddressRecorder> {
        AddressRecorder::start(&self.lan, &self.addresses()).await
    }

    /// Checks that `step` has lost and changed nothing, and has moved no address more than `max_moves` times.
    #[expect(clippy::print_stdout, reason = "a failure shows the steps before it")]
    async fn check(
        &mut self,
        step: &str,
        recorder: AddressRecorder,
        max_moves: usize,
    ) -> Result<Vec<AddressHistory>> {
        println!("{step}");
        self.settled(&WORKERS).await?;
        self.traffic.check(&self.lan, step).await?;
        self.leased.is_unchanged().await?;
        for (service, before) in &self.from_pool {
            let now = reported(&service.now().await?);
            ensure!(now == *before, "{} had {before:?}, and has {now:?}", service.name);
        }
        let histories = recorder.finish().await?;
        histories.iter().for_each(|history| println!("  {history:?}"));
        for history in &histories {
            history.ensure_served(max_moves)?;
            history.ensure_always_held()?;
        }
        Ok(histories)
    }
}

/// Returns the status of `node` if that hears all others.
async fn status_with_all_members(lan: &Lan, node: &str) -> Result<Value> {
    let status: Value = serde_json::from_str(&egress::page(lan, node, "/status").await?)?;
    let heard = items(&status, "members").filter(|member| member["silent"] == false);
    let heard: BTreeSet<_> = heard.filter_map(|member| member["node"].as_str()).collect();
    ensure!(heard.len() == NODES.len() - 1, "{node} hears {heard:?}");
    ensure!(items(&status, "interfaces").all(|link| link["settled"] == true), "{node} is starting");
    Ok(status)
}

fn health_of_members(status: &Value) -> Vec<&Value> {
    items(status, "members").map(|member| &member["health"]).collect()
}

/// Returns the owner of `address`, unless that is silent or provisional.
fn owner_in(status: &Value, address: IpAddr) -> Option<&str> {
    let has_address =
        |group: &&Value| items(group, "addresses").any(|entry| entry["address"] == json!(address));
    let group = items(status, "groups").find(has_address)?;
    if group["ownerSilent"] == true || group["epoch"] == 0 {
        return None;
    }
    group["owner"].as_str()
}

fn items<'a>(object: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> {
    object[field].as_array().into_iter().flatten()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn announcer_upgrade_and_rollback_keep_addresses() -> Result<()> {
    let upgrade = Upgrade::prepare(Cluster::without_announcers().await?).await?;
    let cluster = &upgrade.cluster;
    let old = AnnouncerManifest::for_rollout(&released::recording())?;
    let new = AnnouncerManifest::for_rollout(&today())?;
    ensure!(old.image()? != new.image()?, "both versions have one image");
    let workspace = Workspace::empty(cluster, "versions").await?;
    let range = "198.18.0.230-198.18.0.234,fd98:18::1146-fd98:18::1146";
    let _pool = cluster.pool(&format!("range-{}", workspace.name), range).await?;
    tokio::try_join!(
        upgrade.roll(&old),
        workspace.place_pods("n2", 1, 0),
        workspace.place_pods("n3", 1, 0),
    )?;
    let mut services = Services::create(&workspace).await?;
    services.settled(&WORKERS).await?;
    services.hand_over("n3", "n2").await?;

    let recorder = services.record().await?;
    upgrade.replace_on("n3", &new).await?;
    services.check("the upgrade of a standby", recorder, 0).await?;

    for (from, to) in [("n2", "n3"), ("n3", "n2")] {
        let recorder = services.record().await?;
        services.hand_over(from, to).await?;
        let step = format!("the handover between versions from {from} to {to}");
        for history in services.check(&step, recorder, 1).await? {
            ensure!(history.moves() == 1, "not one move: {history:?}");
        }
    }

    for (manifest, step) in [(&new, "the upgrade"), (&old, "the rollback")] {
        let recorder = services.record().await?;
        upgrade.roll(manifest).await?;
        services.check(step, recorder, 0).await?;
    }

    // While server and router are there to be told.
    let leased = services.leased;
    leased.service.delete().await?;
    leased.router.await_open_ports(0).await?;
    leased.server.logs(&["DHCPRELEASE"], 1).await
}

/// Everything that names an address of `service`, and what the provider has written beside.
fn allocation(service: &Service) -> Value {
    let metadata = &service.metadata;
    let asked = service.spec.as_ref().and_then(|spec| spec.load_balancer_ip.as_ref());
    json!([metadata.annotations, metadata.labels, metadata.finalizers, asked, reported(service)])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_upgrade_and_rollback_keep_addresses() -> Result<()> {
    let upgrade = Upgrade::prepare(Cluster::with_slow_hellos().await?).await?;
    let cluster = &upgrade.cluster;
    let workspace = Workspace::with_backend(cluster, "providers").await?;
    let pool = "198.18.0.168/29,fd98:18::1168/125";
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), pool).await?;
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let mut kept: Vec<(TestService, Value)> = Vec::new();
    let mut clients = EchoClients::default();
    for (manifests, name) in
        [(today(), "first"), (released::recording(), "second"), (today(), "third")]
    {
        apply(&manifests.join("cloud-provider.yaml")).await?;
        cluster.await_cloud_provider().await?;
        // Whoever leads now gives this one an address that none of the others has.
        let service = workspace.create(NewService::called(name).with_echo().with(&both)).await?;
        let addresses = service.addresses_within(LATER).await?;
        service.await_no_problem(LATER).await?;
        for address in &addresses {
            let attempt = || echo_clients::connect(&cluster.bed, CLIENT, *address);
            wait::answer("the rules of kube-proxy", LATER, attempt).await?;
        }
        clients.open(&cluster.bed, CLIENT, &addresses, 1).await?;
        for (earlier, before) in &kept {
            let now = allocation(&earlier.now().await?);
            ensure!(now == *before, "{} had {before}, and has {now}", earlier.name);
            let others = earlier.addresses().await?;
            ensure!(
                others.iter().all(|address| !addresses.contains(address)),
                "{others:?} and {addresses:?}"
            );
            clients.open(&cluster.bed, CLIENT, &others, 1).await?;
        }
        clients.ensure_kept(&format!("the start of the {name} provider")).await?;
        let now = allocation(&service.now().await?);
        kept.push((service, now));
    }
    Ok(())
}
