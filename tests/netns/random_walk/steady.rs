//! Services that no step edits, and clients that notice when a calm round interrupts one of them.

use super::choices::DMZ_GATEWAYS;
use super::cluster::Cluster;
use super::config::{Mode, Pool};
use super::network::{FAR, Pod, RouterName, SERVER_PORT, STEADY_APP};
use super::objects::{Families, FixedAddress, Manifest};
use super::promises::{Violations, traffic};
use super::snapshot::Snapshot;
use super::steps::Step;
use super::time_of_day;
use anyhow::Result;
use futures::future::join_all;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tests::dsr::Connection;
use tests::e2e_hosts::{NODES, ipv4, ipv6};
use tests::egress::SERVER_IPS;
use tests::lan::{Lan, netns_socket};
use tokio::task::JoinSet;
use types::address::Family;
use types::annotations::{DSR, EGRESS, POOL};

/// The pool of the Service with the same name. It says where it is announced.
pub(super) const STEADY_POOL: &str = "steady-pool";
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// Kernels make the handshake, so a busy machine does not delay it.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(400);
/// A handover may cost a packet or two.
const MAX_FAILURES_IN_A_ROW: usize = 2;

/// Returns the steps that create them. Without `with_features`, the cluster now and then loses its
/// last Service with egress or direct server return.
pub(super) fn create(with_features: bool, has_dmz_addresses: bool) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut in_own_pool = |name: &str, pool| {
        steps.push(Step::Pool(name.to_owned(), Some(pool)));
        steps.push(Step::Create(name.to_owned(), Manifest::new(STEADY_APP).annotated(POOL, name)));
    };
    let pool = |addresses, mode| Pool { addresses, announce: Some(mode), ..Pool::default() };
    in_own_pool(STEADY_POOL, pool("198.18.0.200", Mode::Layer2));
    let peers: Option<&[_]> = Some(&[RouterName::Main]);
    in_own_pool("steady-bgp", Pool { peers, ..pool("192.0.2.200", Mode::Bgp) });
    // Without such addresses, a handover in the DMZ ends connections.
    if has_dmz_addresses {
        let dmz = pool("203.0.113.200", Mode::Layer2);
        in_own_pool(
            "steady-dmz",
            Pool { interface: Some("eth1"), gateway: Some(DMZ_GATEWAYS), ..dmz },
        );
    }
    let at = |addresses: &[_]| Manifest {
        fixed: Some(FixedAddress::Annotation(addresses.to_vec())),
        ..Manifest::new(STEADY_APP)
    };
    let dual_stack =
        Manifest { families: Families::Require(Family::V4), ..at(&[ipv4(199), ipv6(199)]) };
    steps.push(Step::Create("steady".to_owned(), dual_stack));
    if with_features {
        let dsr = Manifest { is_local: true, ..at(&[ipv4(201)]) }.annotated(DSR, "true");
        steps.push(Step::Create("steady-dsr".to_owned(), dsr));
        steps.push(Step::Create(
            "steady-egress".to_owned(),
            at(&[ipv4(202)]).annotated(EGRESS, "true"),
        ));
    }
    steps
}

/// Clients that keep some connections open, and open new ones all the time.
pub(super) struct SteadyClients {
    open: Vec<(String, Connection)>,
    probes: JoinSet<Result<Violations>>,
    is_over: Arc<AtomicBool>,
}

impl SteadyClients {
    pub(super) async fn start(cluster: &Cluster, snapshot: &Snapshot) -> Self {
        let mut clients =
            Self { open: Vec::new(), probes: JoinSet::new(), is_over: Arc::default() };
        for service in snapshot.services.iter().filter(|service| service.manifest.is_steady()) {
            for address in &service.addresses {
                let target = SocketAddr::new(*address, service.manifest.port);
                clients.add(cluster, format!("{} at {address}", service.name), FAR, target).await;
            }
            for node in NODES.into_iter().filter(|_| service.manifest.has_egress()) {
                let pod = Pod { app: STEADY_APP, node }.name();
                let target = SocketAddr::new(SERVER_IPS[0], SERVER_PORT);
                clients.add(cluster, format!("{} from {pod}", service.name), &pod, target).await;
            }
        }
        clients
    }

    async fn add(&mut self, cluster: &Cluster, name: String, host: &str, target: SocketAddr) {
        for connection in traffic::open(cluster, host, target, 4).await {
            self.open.push((name.clone(), connection));
        }
        let lan = Lan::clone(&cluster.segment);
        let host = host.to_owned();
        let is_over = Arc::clone(&self.is_over);
        self.probes.spawn_blocking(move || {
            netns_socket::on_host(&lan, &host, || Ok(probe(&name, target, &is_over)))
        });
    }

    pub(super) async fn finish(mut self) -> Result<Violations> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut found = ended_connections(&mut self.open).await;
        while let Some(result) = self.probes.join_next().await {
            found.extend(result??);
        }
        Ok(found)
    }
}

impl Drop for SteadyClients {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Exchanges a byte on each connection. Each has the name of what it leads to.
pub(super) async fn ended_connections(open: &mut [(String, Connection)]) -> Violations {
    let checks = open.iter_mut().map(|(name, connection)| async move {
        let error = connection.check().await.err()?;
        Some((format!("open connections of {name}"), format!("{error:#}")))
    });
    join_all(checks).await.into_iter().flatten().collect()
}

fn probe(name: &str, target: SocketAddr, is_over: &AtomicBool) -> Violations {
    let mut found = Violations::new();
    let mut failures = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        match TcpStream::connect_timeout(&target, HANDSHAKE_TIMEOUT) {
            Ok(_) => failures.clear(),
            Err(error) => failures.push((time_of_day(), error.kind())),
        }
        if failures.len() > MAX_FAILURES_IN_A_ROW {
            let text = format!("{} in a row fail, first {:?}", failures.len(), failures.first());
            found.insert(format!("new connections of {name}"), text);
        }
        std::thread::sleep(PROBE_INTERVAL);
    }
    found
}
