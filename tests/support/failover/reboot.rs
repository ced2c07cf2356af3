//! The owner of an ingress is rebooted without a drain: all its processes get SIGTERM at once, and
//! its kernel goes on answering.

use crate::cluster::pools::Pool;
use crate::cluster::service::{NewService, TestService};
use crate::cluster::workspace::Workspace;
use crate::cluster::{Cluster, LATER, wait};
use crate::e2e_hosts::{NODES, ipv4, ipv6, number_of};
use crate::segment::address_history::only_holder;
use crate::segment::curl;
use anyhow::{Result, ensure};
use serde_json::json;
use std::net::IpAddr;

/// A Service with the policy Local, and a pod on each worker.
pub struct Ingress {
    /// The Service.
    pub service: TestService,
    /// Its addresses, one of each family.
    pub addresses: Vec<IpAddr>,
    _pool: Pool,
    workspace: Workspace,
}

impl Ingress {
    /// Creates it.
    ///
    /// # Errors
    /// The cluster refuses, or no address is given.
    pub async fn create(cluster: &Cluster) -> Result<Self> {
        let workspace = Workspace::empty(cluster, "reboot").await?;
        let on_workers =
            json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [NODES[0]]});
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [on_workers]}]});
        let pod = json!({
            "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}},
            // As process 1 the server would ignore SIGTERM.
            "shareProcessNamespace": true,
        });
        workspace.start_backend_with("web", 2, &pod).await?;
        let key = format!("cidr-{}", workspace.name);
        let pool = cluster.pool(&key, "198.18.0.148/32,fd98:18::1148/128").await?;
        let local = json!({"spec": {
            "externalTrafficPolicy": "Local", "ipFamilyPolicy": "RequireDualStack",
        }});
        let service = workspace.create(NewService::called("web").with_echo().with(&local)).await?;
        let addresses = service.addresses_within(LATER).await?;
        ensure!(addresses.len() == 2, "{addresses:?} are not of both families");
        Ok(Self { service, addresses, _pool: pool, workspace })
    }

    /// Waits until both workers can serve it, also after a reboot. Returns its owner, and the other
    /// worker.
    ///
    /// # Errors
    /// It is not so in time.
    pub async fn await_ready(&self) -> Result<[&'static str; 2]> {
        let cluster = &self.workspace.cluster;
        // After a reboot the API lists the old pods as ready until the kubelet has replaced them.
        for node in ["n2", "n3"] {
            for address in &self.addresses {
                let what = format!("kube-proxy on {node} to lead {address} to a running pod");
                wait::answer(&what, LATER, || self.fetch_page_through(node, *address)).await?;
            }
        }
        cluster.settled().await?;
        let mut workers = ["n2", "n3"];
        if let Some(address) = self.addresses.first()
            && only_holder(&cluster.bed, *address).await? == "n3"
        {
            workers.reverse();
        }
        Ok(workers)
    }

    /// Asks the node port of `node`, in the family of `address`.
    async fn fetch_page_through(&self, node: &str, address: IpAddr) -> Result<()> {
        let ports = self.service.now().await?.spec.and_then(|spec| spec.ports).unwrap_or_default();
        let node_port = ports.iter().find(|port| port.port == 80).and_then(|port| port.node_port);
        let number = number_of(node)?;
        let node_address = if address.is_ipv4() { ipv4(number) } else { ipv6(number.into()) };
        let bed = &self.workspace.cluster.bed;
        curl(bed, node_address, node_port.unwrap_or_default().try_into()?).await?;
        Ok(())
    }
}
