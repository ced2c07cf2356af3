//! The files in examples/, with the addresses and the image of the test cluster.

use crate::quiet::Logs;
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use tests::cluster::pools::FormerPools;
use tests::cluster::programs::ANNOUNCER;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, SYSTEM, wait};
use tests::dhcp_servers::DhcpServer;
use tests::dsr::await_shares;
use tests::e2e_hosts::{NODES, ipv4, ipv6, number_of};
use tests::egress::{SERVER, SERVER_IPS, Server};
use tests::lan::remote_hosts::Beyond;
use tests::local::root;
use tests::process::{kubectl, output, put_back};
use tests::routers::{Program, Router, next_hops_in_kernel};
use tests::scratch::ScratchFolder;
use tests::segment::curl;
use types::annotations::LOADBALANCER_IPS;

const IMAGE: &str = "docker.io/library/busybox:bed";
/// What the examples have, and what the test cluster has instead.
const CHANGES: [(&str, &str); 4] = [
    ("192.168.0.", "198.18.0."),
    ("192.168.1.", "198.18.1."),
    ("fd00:1::", "fd98:18::"),
    ("busybox:1.37", IMAGE),
];

/// An example that is applied. Dropping it deletes its namespace, and then restores the pools.
struct Example {
    workspace: Workspace,
    _pools: Option<FormerPools>,
    earlier_logs: Logs,
}

impl Example {
    /// Applies the file or the kustomization `name`, whose objects are in `namespace`, to a cluster without pools.
    async fn apply(cluster: &Cluster, name: &str, namespace: &str) -> Result<Self> {
        let pools = cluster.without_pools().await?;
        Self::apply_with(cluster, name, namespace, Some(pools)).await
    }

    /// Applies a further one. `self` restores the pools of both.
    async fn apply_beside(&self, name: &str, namespace: &str) -> Result<Self> {
        Self::apply_with(&self.workspace.cluster, name, namespace, None).await
    }

    async fn apply_with(
        cluster: &Cluster,
        name: &str,
        namespace: &str,
        pools: Option<FormerPools>,
    ) -> Result<Self> {
        let copy = ScratchFolder::new()?;
        copy_adapted(&root().join("examples"), &copy.join("examples"))?;
        std::os::unix::fs::symlink(root().join("manifests"), copy.join("manifests"))?;
        let example = Self {
            _pools: pools,
            workspace: Workspace::named(cluster, namespace).await?,
            earlier_logs: Logs::read(cluster).await?,
        };
        let path = copy.join("examples").join(name);
        let flag = if path.is_dir() { "-k" } else { "-f" };
        output(kubectl(&["apply", flag, &path.to_string_lossy()])).await?;
        Ok(example)
    }

    async fn addresses(&self, service: &str) -> Result<Vec<IpAddr>> {
        let services = self.workspace.services();
        let made = services.get(service).await?;
        TestService::new(services, &made).addresses_within(LATER).await
    }

    /// Waits until a pod answers the client at `address`.
    async fn reach(&self, address: IpAddr, port: u16) -> Result<()> {
        wait::answer(&format!("a page from {address}"), LATER, || async {
            let page = curl(&self.workspace.cluster.bed, address, port).await?;
            ensure!(page.starts_with(GREETING), "{page}");
            Ok(())
        })
        .await
    }

    /// Waits until the Service `web` has the `expected` addresses, and answers on each.
    async fn reach_web(&self, expected: &[IpAddr]) -> Result<()> {
        assert_eq!(self.addresses("web").await?, expected);
        for address in expected {
            self.reach(*address, 80).await?;
        }
        Ok(())
    }

    async fn check_quiet(&self) -> Result<()> {
        self.earlier_logs.check_quiet_since(&self.workspace.cluster).await
    }

    async fn await_pods(&self) -> Result<()> {
        let namespace = &self.workspace.name;
        let wait = ["-n", namespace, "rollout", "status", "deployment/web", "--timeout=60s"];
        output(kubectl(&wait)).await.map(drop)
    }
}

pub(super) fn adapted(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path)?;
    Ok(CHANGES.iter().fold(text, |text, (from, to)| text.replace(from, to)))
}

fn copy_adapted(from: &Path, to: &Path) -> Result<()> {
    if !from.is_dir() {
        return Ok(fs::write(to, adapted(from)?)?);
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        copy_adapted(&entry.path(), &to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Writes the networks of pods into the Nodes, as most clusters have them. The test cluster has fixed ones, and allocates none.
async fn record_pod_networks() -> Result<()> {
    for node in NODES {
        let number = number_of(node)?;
        let networks = [format!("10.244.{number}.0/24"), format!("fd44:0:0:{number}::/64")];
        let patch = json!({"spec": {"podCIDR": networks[0], "podCIDRs": networks}});
        output(kubectl(&["patch", "node", node, "--patch", &patch.to_string()])).await?;
    }
    Ok(())
}

/// Removes the announcers of the tenants example when it is dropped.
struct RemoveAnnouncers;

impl Drop for RemoveAnnouncers {
    fn drop(&mut self) {
        put_back(
            "kubectl",
            &["-n", SYSTEM, "delete", "--cascade=foreground", "daemonset", ANNOUNCER],
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn layer2_dual_stack_dsr_and_egress_examples_work_side_by_side() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    record_pod_networks().await?;
    let _host = Beyond::make(&cluster.bed, SERVER, 1).await?;
    let server = Server::listen(&cluster.bed, SERVER, 443)?;
    let layer2 = Example::apply(&cluster, "layer2.yaml", "example-layer2").await?;
    // The next example has the same range, so this one has to get its address first.
    assert_eq!(layer2.addresses("web").await?, [ipv4(200)]);
    let dual_stack = layer2.apply_beside("dual-stack.yaml", "example-dual-stack").await?;
    let dsr = layer2.apply_beside("dsr.yaml", "example-dsr").await?;
    let egress = layer2.apply_beside("egress.yaml", "example-egress").await?;

    layer2.reach_web(&[ipv4(200)]).await?;
    dual_stack.reach_web(&[ipv4(201), ipv6(200)]).await?;

    // `cluster::services` tests these two features. Here it only counts that the files turn them on.
    dsr.await_pods().await?;
    // kubeadm has excluded n1 from load balancers.
    let [_, workers @ ..] = NODES;
    for node in workers {
        await_shares(&cluster.bed, node, "example-dsr/web", &workers).await?;
    }
    dsr.reach_web(&[ipv4(221)]).await?;
    egress.await_pods().await?;
    egress.reach_web(&[ipv4(222)]).await?;
    let mut sources = Vec::new();
    for pod in egress.workspace.pod_networks("web").await? {
        sources.push(server.open(&pod, SERVER_IPS[0]).await?.source.ip());
    }
    assert_eq!(sources, [ipv4(222); 2]);
    layer2.check_quiet().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_pools_example_answers_on_an_internal_and_a_shared_public_address() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let example = Example::apply(&cluster, "named-pools.yaml", "example-pools").await?;
    example.reach_web(&[ipv4(200)]).await?;
    for (service, port) in [("shop", 80), ("api", 8080)] {
        assert_eq!(example.addresses(service).await?, [ipv4(216)]);
        example.reach(ipv4(216), port).await?;
    }
    example.check_quiet().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dhcp_example_answers_on_a_leased_address() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let _server = DhcpServer::dnsmasq(&cluster.bed, 120..=120, "--no-ping").await?;
    let example = Example::apply(&cluster, "dhcp.yaml", "example-dhcp").await?;
    example.reach_web(&[ipv4(120)]).await?;
    example.check_quiet().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ingress_example_leads_to_both_ports_of_a_controller() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let example = Example::apply(&cluster, "ingress.yaml", "example-ingress").await?;
    let script = format!(
        "echo {GREETING} it >/tmp/index.html && httpd -p 8443 -h /tmp && exec httpd -f -p 8000 -h /tmp"
    );
    let ports =
        json!([{"name": "http", "containerPort": 8000}, {"name": "https", "containerPort": 8443}]);
    let controller = json!({
        "metadata": {"labels": {"app.kubernetes.io/name": "ingress-controller"}},
        "spec": {"containers": [{"name": "httpd", "image": IMAGE, "command": ["sh", "-c", script], "ports": ports}]},
    });
    example.workspace.start_backend_from("controller", 1, &controller).await?;
    assert_eq!(example.addresses("ingress").await?, [ipv4(223)]);
    example.reach(ipv4(223), 80).await?;
    example.reach(ipv4(223), 443).await?;
    example.check_quiet().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bgp_example_is_reached_through_its_router() -> Result<()> {
    let cluster = Cluster::without_announcers().await?;
    let _client = Beyond::make(&cluster.bed, "far", 1).await?;
    let on_router = |program: &str| cluster.bed.on("router", program);
    let config = adapted(&root().join("examples/bgp/frr.conf"))?;
    let _router = Router::configured(Program::Frr, on_router, &config).await?;
    let example = Example::apply(&cluster, "bgp", "example-bgp").await?;
    cluster.await_announcers().await?;
    let address = "192.168.10.1".parse()?;
    assert_eq!(example.addresses("web").await?, [address]);
    next_hops_in_kernel(on_router, address, 2, LATER).await?;
    let page = wait::answer("a page for the client behind the router", LATER, || {
        let mut curl = cluster.bed.on("far", "curl");
        curl.args(["--silent", "--show-error", "--max-time", "5", &format!("http://{address}/")]);
        output(curl)
    });
    ensure!(page.await?.starts_with(GREETING));
    example.check_quiet().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_example_keeps_the_tenant_in_its_pool() -> Result<()> {
    let cluster = Cluster::without_programs().await?;
    let _announcers = RemoveAnnouncers;
    let example = Example::apply(&cluster, "tenants", "example-shop").await?;
    cluster.await_cloud_provider().await?;
    cluster.await_announcers().await?;
    example.reach_web(&[ipv4(211)]).await?;
    example.check_quiet().await?;
    let wanted = NewService::called("foreign").annotated(LOADBALANCER_IPS, &ipv4(205).to_string());
    example.workspace.create(wanted).await?.event("NotAllowed", LATER).await.map(drop)
}
