//! The cloud provider reserves addresses, against a real API server.

use crate::cloud::fixture::{check_key_is_not_logged, logs, provider_config};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, DeleteParams};
use serde_json::json;
use simulation::cloud::double::Fault;
use simulation::cloud::metal_double::{Block, BlockAssignment, MetalDouble};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tests::api_server::Bare;
use tests::cloud_api::CloudServer;
use tests::cluster::SOON;
use tests::cluster::service::{NewService, TestService};
use tests::local::{ScratchFile, cloud_provider_command, root};
use tests::process::Running;
use types::annotations::{CLEANUP_FINALIZER, METAL_METRO, METALLB_DISABLED_POOL, METALLB_POOL};

const USAGE: &str = "usage=cloud-provider-equinix-metal-auto";
/// A new leader waits 30 s for requests of the one before.
const AFTER_A_CRASH: Duration = Duration::from_secs(60);

struct Fixture {
    api: Bare,
    metal: CloudServer<MetalDouble>,
    config: ScratchFile,
    cluster_tag: String,
}

impl Fixture {
    async fn start() -> Result<Self> {
        let (api, mut double) = (Bare::start().await?, MetalDouble::new(&["n1"]));
        double.page_size = 2;
        double.add_block(
            Ipv4Addr::new(203, 0, 113, 1),
            32,
            &[USAGE, "service=web", "cluster=other"],
        );
        let metal = CloudServer::on_loopback(double).await?;
        let config = provider_config(
            &metal,
            &json!({"metadata-url": format!("{}/metadata/n1", metal.origin), "eipTag": "x"}),
        )?;
        let uid = Api::<Namespace>::all(api.client.clone()).get("kube-system").await?.metadata.uid;
        Ok(Self { api, metal, config, cluster_tag: format!("cluster={}", uid.unwrap_or_default()) })
    }

    fn provider(&self, arguments: &[&str]) -> Result<Running> {
        let mut command = cloud_provider_command(self.api.provider())?;
        command.arg("--provider-config").arg(self.config.path()).arg("--v=4").args(arguments);
        Running::start(command)
    }

    fn reservations(&self) -> Vec<Block> {
        self.metal.state().double.tagged(&self.cluster_tag).cloned().collect()
    }

    /// Waits for the address of `service`, and returns its reservation.
    async fn reservation_of(&self, service: &TestService, deadline: Duration) -> Result<Block> {
        let addresses = service.allocated(deadline).await?;
        let found = self
            .reservations()
            .into_iter()
            .find(|reservation| addresses == [IpAddr::from(reservation.address)]);
        found.with_context(|| format!("{addresses:?} is not reserved"))
    }

    async fn warning(&self, service: &TestService) -> Result<String> {
        Ok(service.event("CloudRequestFailed", SOON).await?.message.unwrap_or_default())
    }
}

#[tokio::test]
async fn reservations_follow_their_services_and_the_key_is_not_logged() -> Result<()> {
    let fixture = Fixture::start().await?;
    let mut provider = fixture.provider(&[])?;
    reserve_and_release(&fixture).await.with_context(|| provider.last_lines())?;
    logs(&mut provider, "keys without effect").await?;
    check_key_is_not_logged(&provider)
}

async fn reserve_and_release(fixture: &Fixture) -> Result<()> {
    let Fixture { api, metal, .. } = fixture;
    metal.spoil_next("GET", Fault::Rejected(401));
    metal.spoil_next("POST", Fault::ErrorAfterWork);
    let web = api.create("default", NewService::called("web")).await?;
    ensure!(fixture.warning(&web).await?.contains("apply manifests/metal/rbac.yaml"));
    api.apply(&root().join("manifests/metal/rbac.yaml")).await?;
    let reservation = fixture.reservation_of(&web, SOON).await?;
    ensure!(
        metal.state().writes() == ["POST ips"],
        "status 500 after the work was done must not lead to a second one"
    );
    ensure!(
        reservation.metro == "sv" && reservation.tags.iter().any(|tag| tag == USAGE),
        "{reservation:?}"
    );

    api.make_namespace("pooled").await?;
    api.set_pools(&json!({"cidr-pooled": "192.0.2.0/28"})).await?;
    let pooled = api
        .create(
            "pooled",
            NewService::called("web").annotated(types::annotations::LOADBALANCER_IPS, "192.0.2.5"),
        )
        .await?;
    let mirror = NewService::called("mirror").annotated(METALLB_POOL, METALLB_DISABLED_POOL);
    let mirror = api.create("default", mirror).await?;

    metal.state().double.quota = 2;
    let second =
        api.create("default", NewService::called("second").annotated(METAL_METRO, "fr")).await?;
    ensure!(fixture.warning(&second).await?.contains("status 422: this request needs an approval"));
    metal.state().double.quota = 10;
    ensure!(fixture.reservation_of(&second, SOON).await?.metro == "fr");
    ensure!(
        mirror.now().await?.metadata.resource_version == mirror.made.metadata.resource_version,
        "it was written to"
    );

    // An announcer has assigned the address, and the API does not delete it before that is undone.
    for block in metal.state().double.blocks.iter_mut().filter(|block| block.id == reservation.id) {
        block.assignments.push(BlockAssignment {
            id: "assigned".to_owned(),
            address: block.address,
            device: 0,
        });
    }
    metal.spoil_next("DELETE", Fault::Rejected(429));
    web.delete().await?;
    pooled.delete().await?;
    ensure!(fixture.reservations().len() == 1, "the Service is gone before its reservation");
    second.change(&json!({"spec": {"type": "ClusterIP"}})).await?;
    second
        .becomes("no finalizer", SOON, |service| {
            service.metadata.finalizers.as_ref().is_none_or(Vec::is_empty).then_some(())
        })
        .await?;
    ensure!(fixture.reservations().is_empty() && metal.state().double.blocks.len() == 1);
    Ok(())
}

#[tokio::test]
async fn reservations_survive_crash_and_unused_are_freed_on_request() -> Result<()> {
    let fixture = Fixture::start().await?;
    let Fixture { api, metal, cluster_tag, .. } = &fixture;
    api.apply(&root().join("manifests/metal/rbac.yaml")).await?;
    metal.state().double.add_block(
        Ipv4Addr::new(203, 0, 113, 2),
        32,
        &[USAGE, "service=gone", cluster_tag],
    );
    let mut provider = fixture.provider(&[])?;
    logs(&mut provider, "belongs to no Service and costs money; delete it, or set --free-unused-reservations address=203.0.113.2").await?;
    let leaving = api.create("default", NewService::called("leaving")).await?;
    fixture.reservation_of(&leaving, SOON).await?;

    metal.spoil_next("POST", Fault::ResponseLost);
    let web = api.create("default", NewService::called("web")).await?;
    metal
        .until("the second reservation", SOON, |state| (state.writes().len() == 2).then_some(()))
        .await?;
    provider.kill().await?;
    api.services("default").delete("leaving", &DeleteParams::default()).await?;
    ensure!(leaving.now().await?.metadata.finalizers == Some(vec![CLEANUP_FINALIZER.to_owned()]));

    let provider = fixture.provider(&["--free-unused-reservations"])?;
    let reservation =
        fixture.reservation_of(&web, AFTER_A_CRASH).await.with_context(|| provider.last_lines())?;
    metal.until("two releases", SOON, |state| (state.writes().len() == 4).then_some(())).await?;
    ensure!(metal.state().writes() == ["POST ips", "POST ips", "DELETE", "DELETE"]);
    ensure!(
        fixture.reservations() == [reservation]
            && metal.state().double.tagged("cluster=other").count() == 1
    );
    ensure!(api.services("default").get_opt("leaving").await?.is_none());
    Ok(())
}
