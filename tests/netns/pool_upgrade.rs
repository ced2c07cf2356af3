//! Both programs are rolled from the last release to this version and back, with named pools, a gateway and a peer from the ConfigMap.
//! They have the roles of that release throughout.
//!
//! ```text
//!   n1 kube-vip ---+--- router (BIRD, with a password) --- far     reaches the addresses with a route
//!   n2 kube-vip ---+--- client     the gateway of the pool dmz; it connects from a network that the nodes have no other route to
//! ```

#![allow(clippy::print_stdout, reason = "a failure shows the steps before it")]

use crate::dhcp::fixture::{shell, succeeds};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use kube::ResourceExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use tests::cluster::service::{NewService, TestService, reported};
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{binary, cloud_provider_command_of};
use tests::process::Running;
use tests::released;
use tests::routers::{Program, Router, neighbor, next_hops_in_kernel};
use tests::scratch::ScratchFolder;
use tests::segment::address_history::{AddressRecorder, only_holder};
use tests::segment::echo_clients::EchoClients;
use types::annotations::{POOL, SHARING_KEY, VIP_HOST};
use types::bgp::AsNumber;

const PASSWORD: &str = "s3cret";
const CLIENT_ADDRESSES: &str = "set -e
    ip address add 203.0.113.1/24 dev eth0
    ip address add 2001:db8:2::1/64 dev eth0 nodad
    ip address add 198.51.100.7/32 dev eth0
    ip address add 2001:db8:7::7/128 dev eth0 nodad";
/// The kernel accepts an IPv6 source a moment after it was added.
const CLIENT_ROUTES: &str = "set -e
    ip route replace 203.0.113.96/28 dev eth0 src 198.51.100.7
    ip route replace 2001:db8:2::100/124 dev eth0 src 2001:db8:7::7";

fn pools() -> Value {
    json!({
        "pool-lan": "addresses: 198.18.0.96/28",
        "pool-dmz": "addresses: 203.0.113.96/28, 2001:db8:2::100/124\n\
                     auto-assign: false\n\
                     gateway: 203.0.113.1/24, 2001:db8:2::1/64",
        "pool-both": "{addresses: 198.18.0.128/28, auto-assign: false, announce: both, peers: [tor]}",
        "pool-public": "{addresses: 192.0.2.16/28, auto-assign: false, announce: bgp, peers: [tor]}",
        "peer-tor": "{address: 198.18.0.1, as: 65002, local-as: 65001, password-file: tor}",
    })
}

/// The two programs of one version.
struct Version {
    name: &'static str,
    announcer: PathBuf,
    provider: PathBuf,
}

impl Version {
    async fn released() -> Result<Self> {
        let name = released::last();
        let folder = released::folder(name).await?;
        Ok(Self {
            name,
            announcer: folder.join("kube-vip"),
            provider: folder.join("kube-vip-cloud-provider"),
        })
    }

    fn today() -> Result<Self> {
        Ok(Self {
            name: "this version",
            announcer: binary("kube-vip")?,
            provider: binary("kube-vip-cloud-provider")?,
        })
    }
}

/// A Service, and what it had when it was first served.
struct Served {
    service: TestService,
    allocation: Value,
    addresses: Vec<IpAddr>,
}

/// Returns all that has to stay of `service`: not its owner.
async fn allocation(service: &TestService) -> Result<Value> {
    let mut now = service.now().await?;
    now.annotations_mut().remove(VIP_HOST);
    let in_spec = now.spec.as_ref().and_then(|spec| spec.load_balancer_ip.as_ref());
    Ok(json!([now.annotations(), now.labels(), now.finalizers(), in_spec, reported(&now)]))
}

/// What observes the addresses during one step.
struct Observers {
    recorder: AddressRecorder,
    connections: EchoClients,
    routes: Running,
}

struct Lab {
    segment: BareSegment,
    provider: Running,
    services: Vec<Served>,
    /// The addresses that one node answers ARP or NDP for.
    layer2: Vec<IpAddr>,
    /// The addresses with a route, and how many nodes announce each.
    routed: Vec<(IpAddr, usize)>,
    _router: Router,
    _secret: ScratchFolder,
}

impl Lab {
    /// Starts `version` with a Service of each pool, and with n1 as the owner of all.
    async fn start(version: &Version) -> Result<Self> {
        let mut segment = BareSegment::with_slow_hellos(2).await?;
        let manifests = released::recording();
        for file in ["announcer.yaml", "cloud-provider.yaml"] {
            segment.api.apply(&manifests.join(file)).await?;
        }
        segment.add_beyond("far").await?;
        shell(&segment, CLIENT, CLIENT_ADDRESSES).await?;
        succeeds(&segment, CLIENT, CLIENT_ROUTES).await?;
        let secret = ScratchFolder::new()?;
        std::fs::write(secret.join("tor"), PASSWORD)?;
        segment.link_into_etc(&secret, "/etc/kube-vip-bgp")?;
        let router = start_router(&segment).await?;
        segment.api.set_pools(&pools()).await?;
        let provider = start_provider(&segment, &version.provider)?;
        segment.program = Some(version.announcer.clone());
        segment.start_announcer("n1", &[])?;
        let mut lab = Self {
            segment,
            provider,
            services: Vec::new(),
            layer2: Vec::new(),
            routed: Vec::new(),
            _router: router,
            _secret: secret,
        };
        lab.create_services().await?;
        lab.segment.start_announcer("n2", &[])?;
        lab.await_rest("n1").await?;
        Ok(lab)
    }

    async fn create_services(&mut self) -> Result<()> {
        let from = |pool: &str| NewService::called(pool).with_echo().annotated(POOL, pool);
        let dual_stack = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
        let dmz = self.create(from("dmz").with(&dual_stack)).await?;
        let smtp = NewService::called("smtp").with_echo().annotated(SHARING_KEY, "mail");
        let shared = self.create(smtp).await?;
        let imap = NewService::called("imap").port(143).annotated(SHARING_KEY, "mail");
        ensure!(self.create(imap).await? == shared, "one sharing key has two addresses");
        let both = self.create(from("both")).await?;
        let public = self.create(from("public")).await?;
        let first = |addresses: &[IpAddr]| addresses.first().copied().context("no address");
        self.routed = vec![(first(&both)?, 1), (first(&public)?, 2)];
        self.layer2 = [dmz, shared, both].concat();
        Ok(())
    }

    /// Creates a Service with endpoints on both nodes, and returns the addresses in its status.
    async fn create(&mut self, wanted: NewService) -> Result<Vec<IpAddr>> {
        let service = self.segment.api.create(NAMESPACE, wanted).await?;
        self.segment.set_endpoints(&service.name, self.segment.nodes()).await?;
        let addresses = service.addresses_within(LATER).await;
        let addresses = addresses.with_context(|| self.provider.last_lines())?;
        service.await_no_problem(LATER).await?;
        self.segment.translate_like_kube_proxy(&addresses).await?;
        let allocation = allocation(&service).await?;
        self.services.push(Served { service, allocation, addresses: addresses.clone() });
        Ok(addresses)
    }

    /// Waits until the nodes agree, `owner` alone has the layer 2 addresses, and the router has all routes.
    async fn await_rest(&self, owner: &str) -> Result<()> {
        for node in self.segment.nodes() {
            wait::answer(&format!("{node} to be ready"), LATER, || {
                shell(&self.segment, node, "curl -sf --noproxy '*' http://127.0.0.1:2112/readyz")
            })
            .await?;
        }
        self.await_owner(owner).await?;
        self.segment.settled().await?;
        for (address, count) in &self.routed {
            let on_router = |program: &str| self.segment.on("router", program);
            next_hops_in_kernel(on_router, *address, *count, LATER).await?;
        }
        Ok(())
    }

    async fn await_owner(&self, owner: &str) -> Result<()> {
        wait::answer(&format!("all layer 2 addresses on {owner}"), LATER, || async {
            for address in &self.layer2 {
                let holder = only_holder(&self.segment, *address).await?;
                ensure!(holder == owner, "{holder} has {address}");
            }
            Ok(())
        })
        .await
    }

    async fn observe(&self) -> Result<Observers> {
        let mut monitor = self.segment.on("router", "ip");
        monitor.args(["-oneline", "monitor", "route"]);
        let routes = Running::start(monitor)?;
        self.await_monitor(&routes, "198.51.100.201").await?;
        let mut connections = EchoClients::default();
        connections.open(&self.segment, CLIENT, &self.layer2, 1).await?;
        let routed: Vec<_> = self.routed.iter().map(|(address, _)| *address).collect();
        connections.open(&self.segment, "far", &routed, 1).await?;
        let recorder = AddressRecorder::start(&self.segment, &self.layer2).await?;
        Ok(Observers { recorder, connections, routes })
    }

    /// Waits until `monitor` prints a route to `marker`: then it listens, and has printed all earlier changes.
    async fn await_monitor(&self, monitor: &Running, marker: &str) -> Result<()> {
        let change = format!("route add blackhole {marker}\nroute delete blackhole {marker}\n");
        wait::answer("the monitor of routes", SOON, || async {
            self.segment.ip("router", &change).await?;
            ensure!(monitor.lines().iter().any(|line| line.contains(marker)));
            Ok(())
        })
        .await
    }

    /// Checks that `step` has moved each layer 2 address `moves` times, to `owner`, and has lost and changed nothing.
    async fn check(&self, step: &str, seen: Observers, owner: &str, moves: usize) -> Result<()> {
        println!("{step}");
        self.await_rest(owner).await?;
        seen.connections.ensure_kept(step).await?;
        for history in seen.recorder.finish().await? {
            println!("  {history:?}");
            ensure!(history.moves() == moves, "not {moves} moves: {history:?}");
            history.ensure_served(moves)?;
            history.ensure_always_held()?;
        }
        self.await_monitor(&seen.routes, "198.51.100.202").await?;
        let changes = seen.routes.lines();
        for (address, _) in &self.routed {
            // When its owner changes, two nodes tell the router, and the withdrawal may arrive first.
            if moves > 0 && self.layer2.contains(address) {
                continue;
            }
            let deletion = format!("Deleted {address} ");
            let is_lost = changes.iter().any(|line| line.starts_with(&deletion));
            ensure!(!is_lost, "the router has lost its route to {address}: {changes:#?}");
        }
        for Served { service, allocation: before, .. } in &self.services {
            let now = allocation(service).await?;
            ensure!(now == *before, "{} had {before}, and has {now}", service.name);
        }
        Ok(())
    }

    /// Replaces the cloud provider. The new one has to give a Service called `name` addresses that no other has.
    async fn replace_provider(&mut self, version: &Version, name: &str) -> Result<()> {
        let observers = self.observe().await?;
        self.provider.signal("TERM").await?;
        self.provider.ended(SOON).await?;
        self.provider = start_provider(&self.segment, &version.provider)?;
        let used: BTreeSet<IpAddr> =
            self.services.iter().flat_map(|served| served.addresses.clone()).collect();
        let given =
            self.create(NewService::called(name).with_echo().annotated(POOL, "dmz")).await?;
        ensure!(given.iter().all(|address| !used.contains(address)), "{given:?} is in use");
        self.layer2.extend(given);
        self.check(&format!("the cloud provider of {}", version.name), observers, "n1", 0).await
    }

    async fn replace_announcer(&mut self, node: &str, version: &Version) -> Result<()> {
        let observers = self.observe().await?;
        let process = self.segment.announcer(node)?;
        process.signal("TERM").await?;
        ensure!(process.ended(LATER).await?.success(), "{}", process.last_lines());
        self.segment.program = Some(version.announcer.clone());
        self.segment.start_announcer(node, &[])?;
        self.check(&format!("the announcer of {} on {node}", version.name), observers, "n1", 0)
            .await
    }

    async fn hand_over(&self, from: &str, to: &str) -> Result<()> {
        let observers = self.observe().await?;
        self.segment.set_cordoned(from, true).await?;
        self.await_owner(to).await?;
        self.segment.set_cordoned(from, false).await?;
        self.check(&format!("the handover from {from} to {to}"), observers, to, 1).await
    }
}

async fn start_router(segment: &BareSegment) -> Result<Router> {
    let mut nodes = Vec::new();
    for address in [ipv4(11), ipv4(12)] {
        let mut node = neighbor(PeerName::Address(address), AsNumber(65_002), AsNumber(65_001));
        node.options.password = Some(PASSWORD.to_owned().into());
        nodes.push(node);
    }
    Router::start(Program::Bird, |program| segment.on("router", program), &nodes).await
}

fn start_provider(segment: &BareSegment, program: &Path) -> Result<Running> {
    Running::start(cloud_provider_command_of(program, segment.api.provider()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_and_rollback_keep_the_addresses_of_named_pools() -> Result<()> {
    let old = Version::released().await?;
    let new = Version::today()?;
    let mut lab = Lab::start(&old).await?;

    lab.replace_provider(&new, "after-upgrade").await?;
    lab.replace_announcer("n2", &new).await?;
    lab.hand_over("n1", "n2").await?;
    lab.hand_over("n2", "n1").await?;
    lab.replace_announcer("n1", &new).await?;

    lab.replace_provider(&old, "after-rollback").await?;
    lab.replace_announcer("n1", &old).await?;
    lab.replace_announcer("n2", &old).await
}
