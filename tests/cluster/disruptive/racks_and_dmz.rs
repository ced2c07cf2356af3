//! examples/two-racks.yaml and examples/dmz.yaml at once, with the shipped manifests. tests/bed/racks.sh has the network.
//!
//! Each layer 2 address has one candidate at a time. With the default hello interval, a second one would rightly take the address
//! from a process that gets no CPU time.

mod client;

use super::examples::adapted;
use crate::quiet::Logs;
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Result, ensure};
use client::{reach, undisturbed};
use kube::ResourceExt;
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::pools::POOLS;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SYSTEM, wait};
use tests::lan::Lan;
use tests::local::{ScratchFile, root};
use tests::process::{kubectl, output, put_back};
use tests::routers::{Path, Program, Router, neighbor};
use tests::segment::carrying;
use types::address::Family;
use types::annotations::POOL;
use types::bgp::AsNumber;
use types::bgp::community::Community;

const NODES_AS: AsNumber = AsNumber(64_500);
const BACKEND: &str = "echo";

/// The network of the test. Dropping it puts all nodes on one segment again, and removes their labels.
struct Racks;

impl Racks {
    async fn make() -> Result<Self> {
        let bed = Cluster::connect().await?.bed;
        // Made first, so that a failure half-way is undone, too.
        let racks = Self;
        bed.script(&["racks", "up"]).await?;
        // The routers exchange no routes. The last hop to the pool `partner` comes from BGP.
        bed.ip("router", "route add 192.168.30.0/24 via 198.19.12.2\n").await?;
        bed.ip("router-b", "route add blackhole 192.168.30.0/24\n").await?;
        Ok(racks)
    }
}

impl Drop for Racks {
    fn drop(&mut self) {
        put_back(&root().join("tests/bed/bed.sh").to_string_lossy(), &["racks", "down"]);
    }
}

/// A Service of each pool, with an echo port.
struct Services {
    rack_a: IpAddr,
    rack_b: IpAddr,
    /// From a key `range-`, in the subnet of rack b.
    unnamed: IpAddr,
    routed: IpAddr,
    partner: IpAddr,
    /// Both families with both traffic policies.
    dmz: Vec<IpAddr>,
    dmz_service: TestService,
}

impl Services {
    async fn create(workspace: &Workspace) -> Result<Self> {
        let in_pool = |pool: &str| new_service(pool).annotated(POOL, pool);
        let dmz_service = workspace.create(in_dmz("cluster", "Cluster")).await?;
        let local = workspace.create(in_dmz("local", "Local")).await?;
        let mut dmz = dmz_service.addresses_within(LATER).await?;
        dmz.extend(local.addresses_within(LATER).await?);
        ensure!(dmz.len() == 4, "the two dual-stack Services have {dmz:?}");
        Ok(Self {
            rack_a: workspace.create(in_pool("rack-a")).await?.address().await?,
            rack_b: workspace.create(in_pool("rack-b")).await?.address().await?,
            unnamed: workspace.create(new_service("unnamed")).await?.address().await?,
            routed: workspace.create(in_pool("routed")).await?.address().await?,
            partner: workspace.create(in_pool("partner")).await?.address().await?,
            dmz,
            dmz_service,
        })
    }

    fn all_but(&self, edited: &[IpAddr]) -> Vec<IpAddr> {
        let mut all = vec![self.rack_a, self.rack_b, self.unnamed, self.routed, self.partner];
        all.extend(&self.dmz);
        all.retain(|address| !edited.contains(address));
        all
    }
}

fn new_service(name: &str) -> NewService {
    NewService::called(name).with_echo().with(&json!({"spec": {"selector": {"app": BACKEND}}}))
}

fn in_dmz(name: &str, policy: &str) -> NewService {
    let spec = json!({"ipFamilyPolicy": "RequireDualStack", "externalTrafficPolicy": policy});
    new_service(name).annotated(POOL, "dmz").with(&json!({"spec": spec}))
}

async fn start_bird(lan: &Lan, host: &str, own_as: u32, node: &str) -> Result<Router> {
    let node = neighbor(PeerName::Address(node.parse()?), AsNumber(own_as), NODES_AS);
    Router::start(Program::Bird, |program| lan.on(host, program), &[node]).await
}

/// Applies an example with a field manager of its own, so that the ConfigMap keeps the keys of the other one.
async fn apply_example(cluster: &Cluster, name: &str) -> Result<Workspace> {
    let file = ScratchFile::with(&adapted(&root().join(format!("examples/{name}.yaml")))?)?;
    let workspace = Workspace::named(cluster, &format!("example-{name}")).await?;
    let mut command = kubectl(&["apply", "--server-side", "--field-manager", name, "-f"]);
    command.arg(file.path());
    output(command).await?;
    Ok(workspace)
}

async fn reach_service(workspace: &Workspace, name: &str) -> Result<()> {
    let made = workspace.services().get(name).await?;
    let addresses = TestService::new(workspace.services(), &made).addresses_within(LATER).await?;
    reach(&workspace.cluster.bed, &addresses).await
}

async fn label_node(node: &str, change: &str) -> Result<()> {
    output(kubectl(&["label", "node", node, change])).await.map(drop)
}

async fn patch_pools(data: Value) -> Result<()> {
    let mut command = kubectl(&["-n", SYSTEM, "patch", "configmap", POOLS, "--type=merge", "-p"]);
    command.arg(json!({"data": data}).to_string());
    output(command).await.map(drop)
}

/// Waits until exactly `nodes` have `addresses`.
async fn await_holders(lan: &Lan, addresses: &[IpAddr], nodes: &[&str]) -> Result<()> {
    wait::answer(&format!("{addresses:?} on {nodes:?}"), LATER, || async {
        for address in addresses {
            let holders = Vec::from_iter(carrying(lan, *address).await?);
            ensure!(holders == nodes, "{holders:?} have {address}");
        }
        Ok(())
    })
    .await
}

/// Waits until `router` has one path to `address`, and `is_expected` accepts that.
async fn await_path(
    router: &Router,
    address: IpAddr,
    is_expected: impl Fn(&Path) -> bool,
) -> Result<()> {
    wait::answer(&format!("the route to {address}"), LATER, || async {
        let paths = router.paths(address.into()).await?;
        ensure!(paths.len() == 1 && paths.iter().all(&is_expected), "the router has {paths:?}");
        Ok(())
    })
    .await
}

struct Scenario<'a> {
    cluster: &'a Cluster,
    router_a: &'a Router,
    router_b: &'a Router,
    services: &'a Services,
}

impl Scenario<'_> {
    async fn check_announcements(&self) -> Result<()> {
        let lan = &self.cluster.bed;
        let services = self.services;
        await_holders(lan, &[services.rack_a], &["n2"]).await?;
        await_holders(lan, &[services.rack_b, services.unnamed], &["n3"]).await?;
        await_holders(lan, &services.dmz, &["n2"]).await?;
        reach(lan, &services.all_but(&[])).await?;

        // A router gets no layer 2 address, and no pool of another peer.
        let expected = [
            (self.router_a, vec![services.routed]),
            (self.router_b, vec![services.routed, services.partner]),
        ];
        for (router, addresses) in expected {
            await_path(router, services.routed, |path| path.as_path == [NODES_AS]).await?;
            let prefixes = router.prefixes(Family::V4).await?;
            let mut routed = services.all_but(&[]);
            routed.retain(|address| prefixes.iter().any(|prefix| prefix.contains(address)));
            assert_eq!(routed, addresses);
        }
        Ok(())
    }

    /// The new community also shows that n3 has read the invalid pool, whose last valid form it has to keep.
    async fn add_community_and_mistype_a_pool(&self) -> Result<()> {
        let partner = "{addresses: 192.168.30.1-192.168.30.20, auto-assign: false, announce: bgp, \
                       peers: [tor-b], communities: [no-export]}";
        let mistyped = "{addresses: 198.18.1.200-198.18.1.210, node: [rack=b]}";
        patch_pools(json!({"pool-partner": partner, "pool-rack-b": mistyped})).await?;
        let has_community = |path: &Path| path.communities.contains(&Community::NO_EXPORT);
        await_path(self.router_b, self.services.partner, has_community).await
    }

    async fn edit_peer_of_rack_a(&self) -> Result<()> {
        let peer = "{address: gateway, as: 64501, local-as: 64500, nodes: [rack=a], hold-time: 60, med: 50}";
        patch_pools(json!({"peer-tor-a": peer})).await?;
        await_path(self.router_a, self.services.routed, |path| path.med == Some(50)).await?;
        reach(&self.cluster.bed, &[self.services.routed]).await
    }

    async fn select_another_node_in_rack_a(&self) -> Result<()> {
        let pool = "{addresses: 198.18.0.200-198.18.0.210, nodes: [kubernetes.io/hostname=n1]}";
        patch_pools(json!({"pool-rack-a": pool})).await?;
        await_holders(&self.cluster.bed, &[self.services.rack_a], &["n1"]).await?;
        reach(&self.cluster.bed, &[self.services.rack_a]).await
    }

    async fn move_dmz_label_to_rack_b(&self) -> Result<()> {
        let lan = &self.cluster.bed;
        label_node("n2", "dmz-").await?;
        await_holders(lan, &self.services.dmz, &[]).await?;
        self.services.dmz_service.event("NotAnnounced", LATER).await?;
        label_node("n3", "dmz=true").await?;
        await_holders(lan, &self.services.dmz, &["n3"]).await?;
        reach(lan, &self.services.dmz).await
    }

    /// Its addresses must not fall back to `eth0`.
    async fn remove_dmz_pool(&self) -> Result<()> {
        let lan = &self.cluster.bed;
        patch_pools(json!({"pool-dmz": null})).await?;
        for node in lan.nodes() {
            wait::answer(&format!("no policy routing on {node}"), LATER, || async {
                let mut command = lan.on(node, "ip");
                command.arg("rule");
                let rules = output(command).await?;
                ensure!(!rules.contains("fwmark"), "{rules}");
                Ok(())
            })
            .await?;
        }
        await_holders(lan, &self.services.dmz, &[]).await
    }

    async fn sessions_established_by(&self, node: &str) -> Result<usize> {
        let pod = self.cluster.announcer_pod(node).await?.name_any();
        let log = output(kubectl(&["-n", SYSTEM, "logs", &pod])).await?;
        Ok(log.matches("BGP session established").count())
    }

    async fn edit_under_traffic(&self) -> Result<()> {
        let lan = &self.cluster.bed;
        let services = self.services;
        let sessions = self.sessions_established_by("n3").await?;
        ensure!(sessions > 0, "the log of n3 shows no BGP session");
        let all = services.all_but(&[]);
        undisturbed(lan, &all, "a community", self.add_community_and_mistype_a_pool()).await?;
        let others = services.all_but(&[services.routed]);
        undisturbed(lan, &others, "an edit of a peer", self.edit_peer_of_rack_a()).await?;
        let others = services.all_but(&[services.rack_a]);
        undisturbed(lan, &others, "another selector", self.select_another_node_in_rack_a()).await?;
        let others = services.all_but(&services.dmz);
        undisturbed(lan, &others, "other labels", self.move_dmz_label_to_rack_b()).await?;
        undisturbed(lan, &others, "the removal of a pool", self.remove_dmz_pool()).await?;
        // No edit was about the peer of rack b.
        assert_eq!(self.sessions_established_by("n3").await?, sessions);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pools_work_side_by_side_and_edits_disturb_no_other_pool() -> Result<()> {
    // Dropped last: the Services need the cloud provider to be deleted.
    let _network = Racks::make().await?;
    let cluster = Cluster::ready().await?;
    let router_a = start_bird(&cluster.bed, "router", 64_501, "198.18.0.12").await?;
    let router_b = start_bird(&cluster.bed, "router-b", 64_502, "198.18.1.13").await?;
    label_node("n2", "rack=a").await?;
    label_node("n3", "rack=b").await?;
    label_node("n2", "dmz=true").await?;
    // As the example asks. n3 takes the DMZ over later, and shows that it also works without.
    cluster.bed.ip("n2", "address add 203.0.113.12/24 dev eth1\n").await?;

    let _pools = cluster.without_pools().await?;
    let earlier_logs = Logs::read(&cluster).await?;
    let racks = apply_example(&cluster, "two-racks").await?;
    let dmz = apply_example(&cluster, "dmz").await?;
    patch_pools(json!({"range-example-dmz": "198.18.1.150-198.18.1.151"})).await?;
    // One pod in each rack, in the only namespace that may use all pools.
    dmz.start_backend_off(BACKEND, 2, "n1").await?;
    let services = Services::create(&dmz).await?;
    cluster.await_proxies().await?;
    for name in ["rack-a", "rack-b", "routed", "partner"] {
        reach_service(&racks, name).await?;
    }
    reach_service(&dmz, "web").await?;

    let scenario = Scenario {
        cluster: &cluster,
        router_a: &router_a,
        router_b: &router_b,
        services: &services,
    };
    scenario.check_announcements().await?;
    earlier_logs.check_quiet_since(&cluster).await?;
    scenario.edit_under_traffic().await
}
