//! Services whose address cannot work: the command in each message heals them, or the provider does.

use super::fixture::Lab;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService, reported};
use tests::documents::commands;
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::binary;
use tests::process::run;
use tests::wait::{self, LATER};
use types::annotations::{LOADBALANCER_IPS, POOL, PROBLEM};

async fn create(lab: &Lab, name: &str, change: &serde_json::Value) -> Result<TestService> {
    lab.segment.create_endpoints(name, lab.segment.nodes()).await?;
    lab.segment.api.create(NAMESPACE, NewService::called(name).with(change)).await
}

async fn await_healing(lab: &Lab, name: &str, dead: IpAddr) -> Result<()> {
    let is_of_pool = |address| address != dead && (ipv4(200)..ipv4(250)).contains(&address);
    let address = lab.await_address(name, is_of_pool).await?;
    lab.await_answer(name, address).await
}

async fn event(service: &TestService, reason: &str) -> Result<String> {
    service.event(reason, LATER).await?.message.context("no message")
}

#[tokio::test]
async fn printed_command_heals_after_the_pool_is_corrected() -> Result<()> {
    let mut lab = Lab::empty().await?;
    let wrong = json!({"pool-old": "addresses: 198.51.100.1-198.51.100.9"});
    lab.segment.api.set_pools(&wrong).await?;
    lab.start_programs()?;
    let mut services = Vec::new();
    for name in ["by-provider", "by-node", "by-plugin", "by-describe", "web"] {
        // Its pool will be gone, so the command has to remove that request, too.
        let pool = if name == "by-provider" { json!({POOL: "old"}) } else { json!({}) };
        let service = create(&lab, name, &json!({"metadata": {"annotations": pool}})).await?;
        let dead = lab.await_address(name, |_| true).await?;
        services.push((service, dead));
    }
    lab.segment.api.await_pools(&json!({"range-global": super::fixture::POOL}), None).await?;

    let plugin = binary("kubectl-vip")?;
    for (service, dead) in &services {
        let message = match service.name.as_str() {
            "by-provider" => event(service, "OutsidePool").await?,
            "by-node" => event(service, "OutsideSubnets").await?,
            "by-plugin" => {
                let said = run(lab.command(&plugin, "status")).await?.stdout;
                let line = said.lines().find(|line| line.contains("patch service by-plugin"));
                line.with_context(|| said.clone())?.to_owned()
            }
            "web" => {
                let documented = commands("docs/guides/troubleshooting.md")?.into_iter();
                let mut texts = documented.map(|command| command.text);
                texts
                    .find(|text| text.starts_with("kubectl patch service web"))
                    .context("no patch")?
            }
            _ => service.now().await?.annotations().get(PROBLEM).context("no problem")?.clone(),
        };
        ensure!(service.addresses().await? == [*dead], "it has moved by itself");
        lab.run_printed_command(&message).await?;
        await_healing(&lab, &service.name, *dead).await?;
    }
    Ok(())
}

#[tokio::test]
async fn printed_command_heals_a_fixed_address_of_another_host_or_of_a_node() -> Result<()> {
    let lab = Lab::with_programs().await?;
    // The first of the pool, which the provider would choose again.
    let occupied = ipv4(200);
    lab.segment.ip("client", &format!("address add {occupied}/16 dev eth0\n")).await?;
    for (name, dead, reason) in [
        ("of-host", occupied, "AddressConflict"),
        ("of-node", ipv4(11), "StaticConflict"),
        ("of-node-again", ipv4(11), "AddressTaken"),
    ] {
        let fixed = json!({"metadata": {"annotations": {LOADBALANCER_IPS: dead}}});
        let service = create(&lab, name, &fixed).await?;
        lab.run_printed_command(&event(&service, reason).await?).await?;
        await_healing(&lab, name, dead).await?;
    }
    Ok(())
}

#[tokio::test]
async fn anycast_address_of_the_routers_is_replaced() -> Result<()> {
    let mut lab = Lab::empty().await?;
    let pool = format!("{},fd98:18::,{}", super::fixture::POOL, ipv6(200));
    lab.segment.api.set_pools(&json!({"range-global": pool})).await?;
    lab.start_programs()?;
    let web = create(&lab, "web", &json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}})).await?;
    let both = |now: &Service| Some(reported(now)).filter(|addresses| addresses.len() == 2);
    ensure!(web.becomes("both families", LATER, both).await? == [ipv4(200), ipv6(200)]);
    web.await_no_problem(LATER).await?;
    wait::answer("an answer", LATER, || tests::segment::curl(&lab.segment, ipv6(200), 80))
        .await
        .map(drop)
}
