//! Services are edited at random under a released cloud provider. The upgrade then moves none.

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use simulation::rng::Rng;
use std::collections::BTreeMap;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::local::{cloud_provider, cloud_provider_command_of};
use tests::process::Running;
use tests::released;
use tests::wait::LATER;
use types::annotations::LOADBALANCER_IPS;

const SERVICES: u64 = 60;
const ROUNDS: usize = 4;

/// Each Service has addresses of its own to ask for: two that wait for each other are now exchanged.
fn random_edit(rng: &mut Rng, number: u64) -> Value {
    let address = format!("10.1.{}.{}", number + 1, rng.between(1, 3));
    let annotation = |name: &str, value: Value| json!({"metadata": {"annotations": {name: value}}});
    match rng.between(0, 10) {
        0 | 1 => json!({"spec": {"loadBalancerIP": address}}),
        2 => json!({"spec": {"loadBalancerIP": null}}),
        3 => annotation(LOADBALANCER_IPS, json!(address)),
        4 => annotation("metallb.io/loadBalancerIPs", json!(address)),
        5 => annotation("metallb.io/address-pool", json!("lan")),
        6 => annotation("kube-vip.io/pool", json!("dmz")),
        7 => json!({"spec": {"externalIPs": [address]}}),
        8 => json!({"spec": {"ipFamilyPolicy": "SingleStack"}}),
        _ => json!({"spec": {"ipFamilyPolicy": "PreferDualStack"}}),
    }
}

/// Returns the addresses of the Services once the provider has served two further ones, and has
/// written none of these meanwhile.
async fn settled_addresses(bare: &Bare, stage: &str) -> Result<BTreeMap<String, Option<String>>> {
    let api: Api<Service> = Api::namespaced(bare.client.clone(), "default");
    let mut before = Vec::new();
    for attempt in 0..50 {
        for name in ["first", "second"] {
            let marker = NewService::called(&format!("{stage}-{attempt}-{name}"));
            bare.create("kube-public", marker).await?.allocated(LATER).await?;
        }
        let services = api.list(&ListParams::default()).await?.items;
        if services == before {
            return Ok(services
                .iter()
                .map(|service| {
                    (service.name_any(), service.annotations().get(LOADBALANCER_IPS).cloned())
                })
                .collect());
        }
        before = services;
    }
    anyhow::bail!("the provider keeps writing")
}

#[tokio::test]
async fn upgrade_moves_no_service_after_random_edits() -> Result<()> {
    let version = released::version_to_replace();
    let mut rng = Rng::new(std::env::var("SEED").map_or(Ok(1), |seed| seed.parse())?);
    let bare = Bare::start().await?;
    bare.set_pools(&json!({
        "range-global": "10.3.0.1-10.3.3.250,2001:db8:3::1-2001:db8:3::ff",
        "pool-lan": "addresses: 10.1.0.0/16, 2001:db8:1::/120",
        "pool-dmz": "{addresses: '10.2.0.0/24, 2001:db8:2::/120', auto-assign: false}",
    }))
    .await?;
    let program = released::folder(&version).await?.join("kube-vip-cloud-provider");
    let mut old = Running::start(cloud_provider_command_of(&program, bare.provider()))?;
    for number in 0..SERVICES {
        let service = NewService::called(&format!("s{number}"))
            .with(&random_edit(&mut rng, number))
            .with(&random_edit(&mut rng, number));
        bare.create("default", service).await?;
    }
    let api: Api<Service> = Api::namespaced(bare.client.clone(), "default");
    let created = settled_addresses(&bare, "created").await?;
    let mut before = created.clone();
    for round in 0..ROUNDS {
        for number in 0..SERVICES {
            api.patch(
                &format!("s{number}"),
                &PatchParams::default(),
                &Patch::Merge(random_edit(&mut rng, number)),
            )
            .await?;
        }
        before = settled_addresses(&bare, &format!("round{round}")).await?;
    }
    ensure!(before != created, "no edit had any effect");
    old.signal("TERM").await?;
    old.ended(LATER).await?;

    let _new = cloud_provider(bare.provider())?;
    let after = settled_addresses(&bare, "upgraded").await?;
    let moved: Vec<_> = before
        .iter()
        .zip(after.values())
        .filter(|((_, old), new)| old.is_some() && old != new)
        .collect();
    ensure!(moved.is_empty(), "the upgrade from {version} has moved {moved:?}");
    Ok(())
}
