//! The processes of the walk: an API server, two cloud providers, two routers, and kube-vip and
//! kube-proxy on each node.

use super::network::{self, POD_CIDRS, Pod, RouterName, is_in_dmz, node_address, pod_cidrs};
use super::objects::Objects;
use crate::dhcp::fixture::shell;
use crate::random_walk::plugin::Forecast;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Pod as PodObject, ServiceAccount};
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde::Serialize;
use serde_json::{from_value, json};
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::NODES;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::faults::Fault;
use tests::lan::settled::LastingFault;
use tests::local::{binary, cloud_provider_command_of, root};
use tests::process::Running;
use tests::released;
use tests::routers::{Program, Router};
use tokio::task::JoinSet;
use types::address::Family;

/// Gives kube-vip the capabilities of its DaemonSet.
const WRAPPER: [&str; 3] = ["setpriv", "--no-new-privs", "--bounding-set=-all,+net_admin,+net_raw"];
const ROUTER_CONFIG: &str = "
    protocol kernel { ipv4 { export all; }; merge paths on; }
    protocol kernel { ipv6 { export all; }; merge paths on; }
    template bgp node {
      local as 65000; direct; passive; error wait time 1, 2;
      ipv4 { import all; export none; }; ipv6 { import all; export none; };
    }
";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum Process {
    Announcer(&'static str),
    Provider(u8),
    Router(RouterName),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum Version {
    Today,
    Released,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Options {
    /// The version that starts. The roles stay those of its manifests.
    pub(super) version: Version,
    /// Whether the nodes have addresses of their own in the DMZ.
    pub(super) has_dmz_addresses: bool,
}

pub(super) struct Cluster {
    _tunnel: shared::tasks::AbortOnDrop<()>,
    pub(super) objects: Objects,
    pub(super) forecast: Forecast,
    pub(super) options: Options,
    /// By the name of the cable.
    pub(super) cable_faults: BTreeMap<String, Fault>,
    providers: BTreeMap<u8, Running>,
    routers: BTreeMap<RouterName, Router>,
    proxies: BTreeMap<&'static str, Running>,
    /// What the processes have said that have since been replaced.
    earlier_lines: BTreeMap<Process, Vec<String>>,
    _servers: JoinSet<Result<()>>,
    /// While a fault lasts, no other waits for the nodes to settle. A walk does not want to wait.
    _never_settled: LastingFault,
    pub(super) segment: BareSegment,
}

impl Process {
    pub(super) const PROVIDERS: [Self; 2] = [Self::Provider(1), Self::Provider(2)];

    /// Returns those that run one of our two programs.
    pub(super) fn ours() -> impl Iterator<Item = Self> {
        Self::PROVIDERS.into_iter().chain(NODES.map(Self::Announcer))
    }

    pub(super) fn all() -> impl Iterator<Item = Self> {
        RouterName::ALL.map(Self::Router).into_iter().chain(Self::ours())
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Announcer(node) => f.write_str(node),
            Self::Provider(number) => write!(f, "provider{number}"),
            Self::Router(router) => write!(f, "router-{}", router.peer()),
        }
    }
}

impl Version {
    async fn program(self, name: &str) -> Result<PathBuf> {
        match self {
            Self::Today => binary(name),
            Self::Released => Ok(released::folder(released::last()).await?.join(name)),
        }
    }
}

impl Cluster {
    /// Starts everything, without a ConfigMap and without Services.
    pub(super) async fn start(options: Options) -> Result<Self> {
        let (mut segment, tunnel) = super::pod_tunnel::segment_with_tunnel().await?;
        segment.wrapper = WRAPPER.map(Into::into).into();
        if options.version == Version::Released {
            let manifests = released::recording();
            for file in ["announcer.yaml", "cloud-provider.yaml"] {
                segment.api.apply(&manifests.join(file)).await?;
            }
        } else {
            // `check` reads the settings from the DaemonSet.
            segment.api.apply(&root().join("manifests/announcer.yaml")).await?;
        }
        let mut cluster = Self {
            objects: Objects::default(),
            forecast: Forecast::default(),
            options,
            cable_faults: BTreeMap::new(),
            providers: BTreeMap::new(),
            routers: BTreeMap::new(),
            proxies: BTreeMap::new(),
            earlier_lines: BTreeMap::new(),
            _servers: network::build(&mut segment, options.has_dmz_addresses).await?,
            _never_settled: segment.begin_fault().await?,
            _tunnel: tunnel,
            segment,
        };
        cluster.create_pods().await?;
        super::plugin::register_announcers(&cluster).await?;
        for node in NODES {
            cluster.start_proxy(node).await?;
        }
        for process in Process::all() {
            cluster.start_process(process, options.version).await?;
        }
        for node in NODES {
            cluster.await_ready(node).await?;
        }
        super::plugin::await_summaries(&cluster).await?;
        Ok(cluster)
    }

    /// Egress looks at the Pod objects.
    async fn create_pods(&self) -> Result<()> {
        let client = &self.segment.api.client;
        let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), NAMESPACE);
        let account = from_value(json!({"metadata": {"name": "default"}}))?;
        accounts.create(&PostParams::default(), &account).await?;
        let pods: Api<PodObject> = Api::namespaced(client.clone(), NAMESPACE);
        for pod in Pod::all() {
            let spec = json!({"nodeName": pod.node, "containers": [{"name": "c", "image": "c"}]});
            let object = from_value(json!({"metadata": {"name": pod.name()}, "spec": spec}))?;
            pods.create(&PostParams::default(), &object).await?;
            let [v4, v6] = pod.addresses()?;
            let status = json!({"status": {"podIP": v4, "podIPs": [{"ip": v4}, {"ip": v6}]}});
            pods.patch_status(&pod.name(), &PatchParams::default(), &Patch::Merge(status)).await?;
        }
        Ok(())
    }

    async fn start_proxy(&mut self, node: &'static str) -> Result<()> {
        let [v4, v6] = pod_cidrs(node)?;
        let spec = json!({"spec": {"podCIDR": v4, "podCIDRs": [v4, v6]}});
        self.segment.change_node(node, &spec).await?;
        let proxy = self.segment.start_kube_proxy(node, &["--cluster-cidr", POD_CIDRS])?;
        self.proxies.insert(node, proxy);
        Ok(())
    }

    /// Starts `process`, which must not be running. Routers have only one version.
    pub(super) async fn start_process(&mut self, process: Process, version: Version) -> Result<()> {
        let lines = self.lines(process);
        self.earlier_lines.insert(process, lines);
        match process {
            Process::Announcer(node) => {
                self.segment.program = Some(version.program("kube-vip").await?);
                self.segment.start_announcer(node, &[tests::node_process::SLOW_HELLOS])?;
            }
            Process::Provider(number) => {
                let program = version.program("kube-vip-cloud-provider").await?;
                let command = cloud_provider_command_of(&program, self.segment.api.provider());
                self.providers.insert(number, Running::start(command)?);
            }
            Process::Router(name) => {
                let on_host = |program: &str| self.segment.on(name.host(), program);
                let router =
                    Router::configured(Program::Bird, on_host, &router_config(name)?).await?;
                self.routers.insert(name, router);
            }
        }
        Ok(())
    }

    /// Sends `signal` to `process`, and waits for its end.
    pub(super) async fn stop_process(&mut self, process: Process, signal: &str) -> Result<()> {
        let running = self.running(process)?;
        running.signal(signal).await?;
        running.ended(LATER).await.map(drop)
    }

    pub(super) async fn signal_proxies(&self, signal: &str) -> Result<()> {
        for proxy in self.proxies.values() {
            proxy.signal(signal).await?;
        }
        Ok(())
    }

    pub(super) fn running(&mut self, process: Process) -> Result<&mut Running> {
        let running = match process {
            Process::Announcer(node) => Some(&mut **self.segment.announcer(node)?),
            Process::Provider(number) => self.providers.get_mut(&number),
            Process::Router(name) => self.routers.get_mut(&name).map(Router::process),
        };
        running.with_context(|| format!("{process} was never started"))
    }

    /// Returns whether the connections to `address` survive its move. For that the nodes need
    /// addresses of its family on its segment.
    pub(super) fn can_keep_connections(&self, address: IpAddr) -> bool {
        // IPv6 always has link-local ones.
        if address.is_ipv4() && is_in_dmz(address) {
            return self.options.has_dmz_addresses;
        }
        true
    }

    /// Returns the HTTP status of the readiness probe of kube-vip on `node`.
    pub(super) async fn readiness(&self, node: &str) -> Result<u16> {
        let curl = "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' 127.0.0.1:2112/readyz";
        Ok(shell(&self.segment, node, curl).await?.parse()?)
    }

    /// Waits for kube-vip and kube-proxy on `node`.
    pub(super) async fn await_ready(&self, node: &str) -> Result<()> {
        let curl = "curl -sS --fail-with-body --noproxy '*'";
        let both = format!("{curl} 127.0.0.1:2112/readyz && {curl} 127.0.0.1:10256/healthz");
        let what = format!("kube-vip and kube-proxy on {node} to be ready");
        wait::answer(&what, LATER * 2, || shell(&self.segment, node, &both)).await.map(drop)
    }

    /// Returns the log of `process`, with that of its predecessors.
    pub(super) fn lines(&mut self, process: Process) -> Vec<String> {
        let mut lines = self.earlier_lines.get(&process).cloned().unwrap_or_default();
        if let Ok(running) = self.running(process) {
            lines.extend(running.lines());
        }
        lines
    }

    pub(super) fn save_logs(&mut self, folder: &Path) -> Result<()> {
        std::fs::create_dir_all(folder)?;
        for process in Process::all() {
            std::fs::write(folder.join(format!("{process}.log")), self.lines(process).join("\n"))?;
        }
        for (node, proxy) in &self.proxies {
            std::fs::write(
                folder.join(format!("kube-proxy-{node}.log")),
                proxy.lines().join("\n"),
            )?;
        }
        Ok(())
    }
}

fn router_config(name: RouterName) -> Result<String> {
    let mut config = format!("router id {};{ROUTER_CONFIG}", name.address());
    for node in NODES {
        let address = node_address(node, Family::V4)?;
        writeln!(config, "protocol bgp {node} from node {{ neighbor {address} as 65001; }}")?;
    }
    Ok(config)
}
