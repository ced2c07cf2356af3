//! A single node with one load balancer, and backends on a second node.

use anyhow::{Context, Result};
use std::net::SocketAddr;
use tests::cluster::{SOON, wait};
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::Running;
use types::node_status::Status;
use types::node_status::features::{BackendState, LoadBalancerStatus};

/// Where clients connect.
pub(crate) const FRONT: SocketAddr = SocketAddr::new(VIP, 80);
/// The backends `a` and `b` of [`Single::start`].
pub(crate) const BOTH: &str =
    "backends: [{address: 198.18.0.12, port: 8001}, {address: 198.18.0.12, port: 8002}]";

/// The file of a single node; `keys` are those of its load balancer on port 80, separated by commas.
pub(crate) fn file(keys: &str) -> String {
    format!(
        "vip: {VIP}\ninterface: eth0\nsingleNode: true\nloadBalancers:\n- {{port: 80, {keys}}}\n"
    )
}

/// The load balancer runs on n1; `a` and `b` listen on the ports 8001 and 8002 of n2.
pub(crate) struct Single {
    pub(crate) a: Running,
    pub(crate) b: Running,
    pub(crate) peers: Peers,
}

impl Single {
    /// Starts the backends, and nothing on n1.
    pub(crate) async fn backends() -> Result<Self> {
        let peers = Peers::with_slow_hellos(2).await?;
        let a = serve(&peers.lan, "n2", 8001, "a").await?;
        let b = serve(&peers.lan, "n2", 8002, "b").await?;
        Ok(Self { a, b, peers })
    }

    /// Starts all, and waits until the VIP is there and every backend was checked.
    pub(crate) async fn start(keys: &str) -> Result<Self> {
        let mut single = Self::backends().await?;
        single.start_balancer(keys).await?;
        Ok(single)
    }

    pub(crate) async fn start_balancer(&mut self, keys: &str) -> Result<()> {
        self.peers.start("n1", &file(keys))?;
        wait::answer("the VIP", SOON, || async {
            self.peers.lan.addresses("n1").await?.contains(&VIP).then_some(()).context("not there")
        })
        .await?;
        let is_checked = |balancer: &LoadBalancerStatus| {
            !balancer.listeners.is_empty()
                && balancer.backends.iter().all(|backend| backend.state != BackendState::Unchecked)
        };
        self.balancer("the first checks", is_checked).await.map(drop)
    }

    /// Waits until the first load balancer is as `wanted`.
    pub(crate) async fn balancer(
        &self,
        what: &str,
        wanted: impl Fn(&LoadBalancerStatus) -> bool,
    ) -> Result<LoadBalancerStatus> {
        let is_wanted = |status: &Status| status.load_balancers.first().is_some_and(&wanted);
        Ok(self.peers.status("n1", what, is_wanted).await?.load_balancers.remove(0))
    }

    /// Waits until these backends are up, and the others down.
    pub(crate) async fn up(&self, expected: &[bool]) -> Result<LoadBalancerStatus> {
        let state = |is_up: &bool| if *is_up { BackendState::Up } else { BackendState::Down };
        let are_so = |balancer: &LoadBalancerStatus| {
            let accepts = balancer.accepting == expected.contains(&true);
            accepts
                && balancer
                    .backends
                    .iter()
                    .map(|backend| backend.state)
                    .eq(expected.iter().map(state))
        };
        self.balancer(&format!("backends up: {expected:?}"), are_so).await
    }

    pub(crate) async fn open(&self, count: usize) -> Result<Vec<Session>> {
        Session::open_many(&self.peers.lan, FRONT, count).await
    }

    /// The line of /metrics that begins with `start`.
    pub(crate) async fn metric(&self, start: &str) -> Result<f64> {
        let mut command = self.peers.lan.on("n1", "curl");
        command.args(["--silent", "--noproxy", "*", "http://127.0.0.1:2112/metrics"]);
        let text = tests::process::output(command).await?;
        let value = text.lines().find_map(|line| line.strip_prefix(start)?.trim().parse().ok());
        value.with_context(|| format!("{start} is missing in {text}"))
    }
}

/// How many of `sessions` each of `a` and `b` has.
pub(crate) fn shares(sessions: &[Session]) -> [usize; 2] {
    ["a", "b"].map(|name| sessions.iter().filter(|session| session.backend == name).count())
}
