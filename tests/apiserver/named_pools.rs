//! Named pools, sharing keys and Services from MetalLB, from the objects in the API server to what the provider writes.
//! The package `ipam` tests the single rules.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Event, Service};
use kube::runtime::watcher;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tests::api_server::Bare;
use tests::cluster::service::{NewService, TestService, allocated};
use tests::cluster::{LATER, SYSTEM, wait};
use tests::local::cloud_provider;
use types::annotations::{
    ALLOCATED_FROM, CLEANUP_FINALIZER, IMPLEMENTATION_LABEL, LOADBALANCER_IPS, POOL,
    REFUSED_ADDRESSES, SHARING_KEY,
};

const DEFAULT: &str = "default";
const SHOP: &str = "shop";

fn addresses(service: &Service) -> String {
    allocated(service).iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Waits until the Service has the `expected` addresses, and returns it.
async fn gets(service: &TestService, expected: &str) -> Result<Service> {
    let found = |now: &Service| (addresses(now) == expected).then(|| now.clone());
    service.becomes(&format!("the address {expected}"), LATER, found).await
}

/// Waits for a Warning Event about the object `name` that has all `words`, and returns its message.
async fn warning(bare: &Bare, namespace: &str, name: &str, words: &[&str]) -> Result<String> {
    let events: Api<Event> = Api::namespaced(bare.client.clone(), namespace);
    let fields = format!("involvedObject.name={name},type=Warning");
    let config = watcher::Config::default().fields(&fields).any_semantic();
    let what = format!("a Warning about {name} with {words:?}");
    let mut last = String::new();
    let has_words = |event: Option<&Event>| {
        if let Some(message) = event.and_then(|event| event.message.clone()) {
            last = message;
        }
        words.iter().all(|word| last.contains(word))
    };
    let waited = wait::objects(events, config, &what, LATER, has_words).await;
    waited.with_context(|| format!("the last Warning was {last:?}"))?;
    Ok(last)
}

fn dual_stack() -> Value {
    json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}})
}

#[tokio::test]
async fn pool_is_chosen_by_name_namespace_and_label() -> Result<()> {
    let bare = Bare::start().await?;
    bare.make_namespace(SHOP).await?;
    let pools = json!({
        "range-global": "198.51.100.10-198.51.100.20",
        "pool-labelled": "{addresses: 198.51.100.10, services: [tier=public], priority: 1}",
        "pool-store": "addresses: 198.51.100.32/30, 2001:db8::32\nnamespaces: [shop]\npriority: 2",
        "pool-manual": "addresses:  198.51.100.40 \r\nautoAssign: false\r\nnamespaces: default\r\n",
    });
    bare.set_pools(&pools).await?;
    let _provider = cloud_provider(bare.provider())?;

    let plain = bare.create(DEFAULT, NewService::called("plain")).await?;
    gets(&plain, "198.51.100.11").await?;
    let label = json!({"metadata": {"labels": {"tier": "public"}}});
    let public = bare.create(SHOP, NewService::called("public").with(&label)).await?;
    gets(&public, "198.51.100.10").await?;
    let dual = bare.create(SHOP, NewService::called("dual").with(&dual_stack())).await?;
    let served = gets(&dual, "198.51.100.32,2001:db8::32").await?;
    assert_eq!(served.annotations()[ALLOCATED_FROM], "store");

    let fixed = NewService::called("fixed").annotated(LOADBALANCER_IPS, "198.51.100.33");
    let fixed = bare.create(DEFAULT, fixed).await?;
    fixed.event("NotAllowed", LATER).await?;
    let refused = |now: &Service| now.annotations().get(REFUSED_ADDRESSES).cloned();
    assert_eq!(fixed.becomes("a refused address", LATER, refused).await?, "198.51.100.33");
    assert!(fixed.now().await?.finalizers().is_empty());

    let typo = bare.create(DEFAULT, NewService::called("typo").annotated(POOL, "nowhere")).await?;
    let message = warning(&bare, DEFAULT, "typo", &["nowhere", "manual"]).await?;
    assert!(!message.contains("store"), "{message}");
    assert_eq!(addresses(&typo.now().await?), "");
    let to_manual = json!({"metadata": {"annotations": {POOL: "manual"}}});
    typo.change(&to_manual).await?;
    gets(&typo, "198.51.100.40").await?;

    // The pool is full, so the Service keeps its old address until there is a new one.
    plain.change(&to_manual).await?;
    warning(&bare, DEFAULT, "plain", &["manual"]).await?;
    assert_eq!(addresses(&plain.now().await?), "198.51.100.11");
    typo.delete().await?;
    let moved = gets(&plain, "198.51.100.40").await?;
    assert_eq!(moved.annotations()[ALLOCATED_FROM], "manual");
    Ok(())
}

#[tokio::test]
async fn sharing_key_gives_one_address_of_each_family() -> Result<()> {
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"pool-lan": "addresses: 198.51.100.8/29, 2001:db8::10/124"})).await?;
    let _provider = cloud_provider(bare.provider())?;
    for (name, app, port, expected) in [
        ("first", "dns", 53, "198.51.100.8,2001:db8::10"),
        ("other-port", "dns", 853, "198.51.100.8,2001:db8::10"),
        ("same-port", "dns", 53, "198.51.100.9,2001:db8::11"),
        ("other-pods", "web", 80, "198.51.100.10,2001:db8::12"),
    ] {
        let local = json!({"spec": {"externalTrafficPolicy": "Local", "selector": {"app": app}}});
        let wanted = NewService::called(name).port(port).annotated(SHARING_KEY, "dns");
        let service = bare.create(DEFAULT, wanted.with(&local).with(&dual_stack())).await?;
        gets(&service, expected).await?;
    }
    Ok(())
}

#[tokio::test]
async fn services_from_metallb_keep_their_addresses_and_annotations_work() -> Result<()> {
    let bare = Bare::start().await?;
    let pools = json!({
        "pool-lan": "addresses: 198.51.100.0/25",
        "pool-dmz": "{addresses: 198.51.100.200/30, auto-assign: false}",
    });
    bare.set_pools(&pools).await?;
    let sharing =
        |name: &str| NewService::called(name).annotated("metallb.universe.tf/allow-shared-ip", "a");
    let mut existing = Vec::new();
    for (wanted, address) in [
        (NewService::called("zero"), "198.51.100.0"),
        (sharing("http"), "198.51.100.24"),
        (sharing("https").port(443), "198.51.100.24"),
    ] {
        let service = bare.create(DEFAULT, wanted).await?;
        service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": address}]}})).await?;
        existing.push((service, address));
    }
    let mut provider = cloud_provider(bare.provider())?;
    for (service, address) in &existing {
        gets(service, address).await?;
    }

    for (name, annotation, value, expected) in [
        ("old-pool", "metallb.universe.tf/address-pool", "dmz", "198.51.100.200"),
        ("new-pool", "metallb.io/address-pool", "dmz", "198.51.100.201"),
        ("new-key", "metallb.io/allow-shared-ip", "a", "198.51.100.24"),
    ] {
        let wanted = NewService::called(name).port(8080).annotated(annotation, value);
        gets(&bare.create(DEFAULT, wanted).await?, expected).await?;
    }

    for (name, annotation, first, second) in [
        ("old-fixed", "metallb.universe.tf/loadBalancerIPs", "198.51.100.40", "198.51.100.41"),
        ("new-fixed", "metallb.io/loadBalancerIPs", "198.51.100.50", "198.51.100.51"),
    ] {
        let wanted = NewService::called(name).annotated(annotation, first);
        let service = bare.create(DEFAULT, wanted).await?;
        gets(&service, first).await?;
        service.change(&json!({"metadata": {"annotations": {annotation: second}}})).await?;
        let moved = gets(&service, second).await?;
        // MetalLB refuses a Service that has this field beside its annotation.
        assert_eq!(moved.spec.and_then(|spec| spec.load_balancer_ip), None);
    }

    // The way back, as in the guide.
    let web = bare.create(DEFAULT, NewService::called("web")).await?;
    let served = gets(&web, "198.51.100.1").await?;
    assert_eq!(served.metadata.finalizers.unwrap_or_default(), [CLEANUP_FINALIZER]);
    provider.kill().await?;
    let patch = json!({"metadata": {"$deleteFromPrimitiveList/finalizers": [CLEANUP_FINALIZER]}});
    tests::process::output(bare.kubectl(&["patch", "service", "web", "-p", &patch.to_string()]))
        .await?;
    assert_eq!(web.now().await?.metadata.finalizers, None);
    Ok(())
}

#[tokio::test]
async fn leftover_annotations_of_metallb_take_no_address_away() -> Result<()> {
    let bare = Bare::start().await?;
    bare.set_pools(&json!({"range-global": "198.51.100.10-198.51.100.20"})).await?;
    let as_served_by_0_3_0 = json!({
        "metadata": {
            "labels": {IMPLEMENTATION_LABEL: "kube-vip"},
            "finalizers": [CLEANUP_FINALIZER],
            "annotations": {
                LOADBALANCER_IPS: "198.51.100.10",
                "metallb.universe.tf/loadBalancerIPs": "198.51.100.15",
                "metallb.universe.tf/address-pool": "gone",
            },
        },
        "spec": {"loadBalancerIP": "198.51.100.10"},
    });
    let old = bare.create(DEFAULT, NewService::called("old").with(&as_served_by_0_3_0)).await?;
    let _provider = cloud_provider(bare.provider())?;

    let new = NewService::called("new").annotated("metallb.io/address-pool", "gone");
    gets(&bare.create(DEFAULT, new).await?, "198.51.100.11").await?;
    warning(&bare, DEFAULT, "new", &["gone"]).await?;
    bare.await_passage(None).await?;
    assert_eq!(addresses(&old.now().await?), "198.51.100.10");
    Ok(())
}

#[tokio::test]
async fn invalid_pool_is_reported_and_keeps_its_addresses() -> Result<()> {
    let pools = |field: &str| {
        json!({
            "range-global": "198.51.100.8-198.51.100.20",
            "pool-dmz": format!("addresses: 198.51.100.8/30\n{field}: [shop]"),
        })
    };
    let bare = Bare::start().await?;
    bare.make_namespace(SHOP).await?;
    bare.set_pools(&pools("namespaces")).await?;
    let mut provider = cloud_provider(bare.provider())?;
    let early = bare.create(SHOP, NewService::called("early").annotated(POOL, "dmz")).await?;
    gets(&early, "198.51.100.8").await?;

    bare.set_pools(&pools("namspaces")).await?;
    let words = ["pool-dmz", "namspaces", "namespaces"];
    let has_words = |line: &str| words.iter().all(|word| line.contains(word)).then_some(());
    provider.line(0, has_words, "the error of the pool", LATER).await?;
    warning(&bare, SYSTEM, "kubevip", &words).await?;
    let late = bare.create(SHOP, NewService::called("late").annotated(POOL, "dmz")).await?;
    warning(&bare, SHOP, "late", &words).await?;
    let plain = bare.create(DEFAULT, NewService::called("plain")).await?;
    gets(&plain, "198.51.100.12").await?;
    assert_eq!(addresses(&early.now().await?), "198.51.100.8");

    bare.set_pools(&pools("namespaces")).await?;
    gets(&late, "198.51.100.9").await?;
    Ok(())
}
