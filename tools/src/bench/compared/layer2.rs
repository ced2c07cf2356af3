//! A Service with a pod on each of three nodes, which one of the compared programs announces by ARP.

use super::announcers::Announcers;
use super::{Program, metallb};
use crate::pod_on_each_node::{Policy, await_endpoints, start_pods};
use anyhow::{Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{NODES, ipv4};
use tests::lan::Lan;
use tests::segment::{answering, forget};
use types::annotations::LOADBALANCER_IPS;

pub(crate) const ADDRESS: IpAddr = ipv4(148);
/// For `manifest daemonset` of both kube-vips.
pub(crate) const FLAGS: [&str; 3] = ["--interface=eth0", "--arp", "--leaderElection"];

/// Starts the pods, in a cluster without a load balancer.
pub(crate) async fn prepare() -> Result<Workspace> {
    let cluster = Cluster::without_programs().await?;
    metallb::prepare(&cluster, &subnet()).await?;
    start_pods(&cluster).await
}

fn subnet() -> String {
    format!("{ADDRESS}/32")
}

/// The Service and the processes of one trial. Both are new, so that no earlier trial counts.
pub(crate) struct Announced<'a> {
    pub(crate) announcers: Announcers<'a>,
    lan: &'a Lan,
    service: TestService,
    policy: Policy,
}

impl<'a> Announced<'a> {
    /// Returns when a worker has the address, and the other nodes could take it over.
    pub(crate) async fn start(
        workspace: &'a Workspace,
        program: Program,
        policy: Policy,
    ) -> Result<Self> {
        let lan: &Lan = &workspace.cluster.bed;
        let service = expose(workspace, program, policy).await?;
        await_endpoints(workspace, "web").await?;
        let mut flags = FLAGS.to_vec();
        // Otherwise the original chooses the owner without regard to the pods.
        if program == Program::Original && matches!(policy, Policy::Local) {
            flags.push("--servicesElection");
        }
        let settings = program.settings(&flags).await?;
        let mut announcers = Announcers::new(&workspace.cluster, program, settings).await?;
        // The original would also take the address on the control plane, whose cable cannot be pulled.
        let [control_plane, workers @ ..] = NODES;
        for worker in workers {
            announcers.start(worker).await?;
        }
        await_one_owner(lan)
            .await
            .or_else(|error| announcers.ensure_running(None).and(Err(error)))?;
        announcers.start(control_plane).await?;
        let mut announced = Self { announcers, lan, service, policy };
        announced.await_rest().await?;
        Ok(announced)
    }

    /// Waits until all processes take part, one node has the address, and the client reaches the pods.
    pub(crate) async fn await_rest(&mut self) -> Result<()> {
        self.announcers.await_candidates().await?;
        await_one_owner(self.lan).await?;
        self.policy.await_pods(self.lan, ADDRESS).await
    }

    pub(crate) async fn remove(self) -> Result<()> {
        self.announcers.remove(&subnet()).await?;
        self.service.delete().await?;
        forget(self.lan, ADDRESS).await
    }
}

/// Creates the Service, and gives it its address as the program's own allocator would.
async fn expose(workspace: &Workspace, program: Program, policy: Policy) -> Result<TestService> {
    let wanted = NewService::called("web").with_echo().with(&policy.change());
    if program != Program::Speaker {
        return workspace.create(wanted.annotated(LOADBALANCER_IPS, &ADDRESS.to_string())).await;
    }
    let service = workspace.create(wanted).await?;
    service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": ADDRESS}]}})).await?;
    Ok(service)
}

async fn await_one_owner(lan: &Lan) -> Result<()> {
    wait::answer("one owner of the address", LATER, || async {
        let owners = answering(lan, ADDRESS).await?;
        ensure!(owners.len() == 1, "{owners:?} answer");
        Ok(())
    })
    .await
}
