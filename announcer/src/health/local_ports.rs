//! TCP ports of the control plane on this host: where its API server listens, and whether further
//! ports are open.

use crate::context::Context;
use announcer_core::health::access::CheckResult;
use announcer_core::health::local_addresses::local_addresses;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::InterfaceName;
use futures::future::join_all;
use shared::kube_client::ServerAddress;
use shared::kube_client::local_api_server::LocalApiServer;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

/// Time limit for trying one port at all addresses. It is shorter than the timeout of the whole
/// check, whose reason could not name the port.
const PORT_TIMEOUT: Duration = Duration::from_millis(400);

/// Finds open ports at the current addresses of this host.
#[derive(Clone)]
pub(super) struct LocalPorts {
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    vips_rx: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    interface: Option<InterfaceName>,
    /// The address in `kubernetes_addr`.
    configured: Option<IpAddr>,
}

impl LocalPorts {
    pub(super) fn new(context: &Context) -> Self {
        let control_plane = context.config.planner.control_plane.as_ref();
        let configured = context.config.kubeconfig_search.server.address.as_ref();
        Self {
            network_rx: context.network.subscribe(),
            vips_rx: context.control_plane.subscribe(),
            interface: control_plane.and_then(|control_plane| control_plane.interface.clone()),
            configured: configured.and_then(ServerAddress::ip),
        }
    }

    fn addresses(&self) -> Vec<IpAddr> {
        let network = Arc::clone(&self.network_rx.borrow());
        let vips = self.vips_rx.borrow().clone().unwrap_or_default();
        local_addresses(&network, self.interface.as_ref(), self.configured, &vips)
    }

    /// Returns the first address at which `port` accepts a connection.
    async fn find(&self, port: u16) -> Option<IpAddr> {
        let search = async {
            for ip in self.addresses() {
                if TcpStream::connect((ip, port)).await.is_ok() {
                    return Some(ip);
                }
            }
            None
        };
        timeout(PORT_TIMEOUT, search).await.ok().flatten()
    }

    /// Checks that all `ports` are open.
    pub(super) async fn check(self, ports: BTreeSet<u16>) -> CheckResult {
        let found = join_all(ports.iter().map(|port| self.find(*port))).await;
        match ports.iter().zip(found).find(|(_, ip)| ip.is_none()) {
            Some((port, _)) => {
                CheckResult::Failed(format!("port {port} on this host accepts no connection"))
            }
            None => CheckResult::Passed,
        }
    }

    /// Searches for `server` after each request that has failed: with `--bind-address` it does not
    /// listen on loopback. The probe does not wait for that, so a dead server is noticed as fast.
    pub(super) async fn follow_api_server(self, server: LocalApiServer) {
        loop {
            server.wait_for_failure().await;
            let known = server.address();
            if let Some(ip) = self.find(known.port()).await
                && ip != known.ip()
            {
                server.set_ip(ip);
                tracing::info!(address = %server.address(), "found the API server on this host");
            }
        }
    }
}
