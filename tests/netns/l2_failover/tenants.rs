//! Services of one namespace cannot disrupt other namespaces, nodes or the cluster.

use super::foreign_addresses::owner;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Api, ListParams, PostParams};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService, reported};
use tests::cluster::{LATER, SYSTEM, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::local::{ScratchFile, cloud_provider_with, program};
use tests::process::output;
use tests::segment::carrying;
use types::annotations::{
    ANNOUNCED_BY_POOL, FORWARD_UPNP, HWADDR, LEASE_NAME, LOADBALANCER_IPS, SERVICE_INTERFACE,
    WITHOUT_ENDPOINTS,
};

const TENANT: &str = "tenant";

/// Creates a Service of the tenant that needs no pods.
async fn create(
    segment: &BareSegment,
    name: &str,
    address: &str,
    port: u16,
    annotations: Value,
) -> Result<TestService> {
    let wanted = NewService::called(name)
        .port(port)
        .annotated(WITHOUT_ENDPOINTS, "true")
        .annotated(LOADBALANCER_IPS, address);
    segment
        .api
        .create(TENANT, wanted.with(&json!({"metadata": {"annotations": annotations}})))
        .await
}

async fn assert_refused(service: &TestService, reason: &str, part: &str) -> Result<()> {
    let message = service.event(reason, LATER).await?.message.unwrap_or_default();
    ensure!(message.contains(part), "{}: {message}", service.name);
    assert_eq!(reported(&service.now().await?), [] as [IpAddr; 0], "{}", service.name);
    Ok(())
}

#[tokio::test]
async fn tenant_cannot_move_vips_write_leases_or_take_cluster_addresses() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let (nodes, vip) = (segment.nodes().to_vec(), ipv4(100));
    segment.api.make_namespace(TENANT).await?;
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    let control_plane =
        json!({"name": "plndr-cp-lock", "annotations": {"kube-vip.io/address": ipv4(40)}});
    leases
        .create(
            &PostParams::default(),
            &serde_json::from_value(json!({"metadata": control_plane}))?,
        )
        .await?;
    let released = serde_json::from_value(json!({"metadata": {"name": "kube-scheduler"}}))?;
    let scheduler = leases.create(&PostParams::default(), &released).await?;
    // It is older than the Service whose address it asks for later.
    let guest = create(&segment, "guest", &ipv4(110).to_string(), 81, json!({})).await?;
    let web = segment.expose("web", &[vip], &nodes).await?;
    segment.start_announcers(&[])?;
    let first = owner(&segment, vip, "").await?;
    web.address().await?;

    guest.change(&json!({"metadata": {"annotations": {LOADBALANCER_IPS: vip, SERVICE_INTERFACE: "eth7"}}})).await?;
    guest.event("AddressShared", LATER).await?;
    let shared = ipv4(111).to_string();
    let grouped =
        create(&segment, "a", &shared, 80, json!({LEASE_NAME: "kube-system/kube-scheduler"}))
            .await?;
    create(&segment, "b", &shared, 81, json!({})).await?.address().await?;
    create(&segment, "c", &ipv4(112).to_string(), 80, json!({LEASE_NAME: "kube-system/new"}))
        .await?
        .address()
        .await?;
    grouped.address().await?;
    let cluster_ip =
        web.made.spec.clone().and_then(|spec| spec.cluster_ip).context("no cluster IP")?;
    let reserved = [
        ("node", "198.18.0.12".to_owned(), "address of a node"),
        ("api-server", segment.api.stack.advertised().to_owned(), "API server"),
        ("control-plane", ipv4(40).to_string(), "control-plane address"),
        ("cluster-ip", cluster_ip, "cluster IP"),
        ("broadcast", "198.18.0.255".to_owned(), "broadcast"),
    ];
    for (name, address, part) in reserved {
        assert_refused(
            &create(&segment, name, &address, 10_250, json!({})).await?,
            "AddressTaken",
            part,
        )
        .await?;
    }
    let forged = create(
        &segment,
        "forged",
        "198.18.0.113",
        80,
        json!({SERVICE_INTERFACE: "x\nFORGED \u{1b}[31m"}),
    )
    .await?;
    assert_refused(&forged, "InterfaceInvalid", "FORGED").await?;

    // A new process knows who was first, too.
    segment.start_announcer(nodes.iter().find(|node| **node != first).context("one node")?, &[])?;
    segment.set_cordoned(&first, true).await?;
    owner(&segment, vip, &first).await?;
    let conditions =
        guest.now().await?.status.and_then(|status| status.conditions).unwrap_or_default();
    assert_eq!(
        conditions.iter().map(|condition| condition.type_.as_str()).collect::<Vec<_>>(),
        ["kube-vip.io/SharedAddress", "kube-vip.io/Ready"]
    );
    assert_eq!([reported(&web.now().await?), reported(&guest.now().await?)], [[vip], [vip]]);
    assert_eq!(leases.get("kube-scheduler").await?, scheduler);
    let names = leases
        .list(&ListParams::default())
        .await?
        .items
        .into_iter()
        .filter_map(|lease| lease.metadata.name);
    ensure!(!names.into_iter().any(|name| name == "new"), "a Lease was created for a Service");
    let lines = segment.announcer(&first)?.lines();
    ensure!(
        !lines.iter().any(|line| line.starts_with("FORGED") || line.contains('\u{1b}')),
        "{lines:#?}"
    );
    Ok(())
}

/// Leaves the announcers with a role of before named pools.
async fn forbid_pools(segment: &BareSegment) -> Result<()> {
    output(segment.api.kubectl(&["-n", SYSTEM, "delete", "role", "kube-vip-pools"])).await?;
    let account = "--as=system:serviceaccount:kube-system:kube-vip";
    wait::answer("the loss of the right to read the pools", LATER, || async {
        let list = segment.api.kubectl(&["-n", SYSTEM, "auth", "can-i", "--list", account]);
        let rights = output(list).await?;
        ensure!(!rights.contains("configmaps"), "{rights}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn older_role_is_quiet_and_a_marked_service_has_the_pools_read_again() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let nodes = segment.nodes().to_vec();
    segment.api.make_namespace(TENANT).await?;
    let pools = json!({"pool-dmz": "{addresses: 198.18.0.110, announce: layer2}"});
    segment.api.set_pools(&pools).await?;
    forbid_pools(&segment).await?;
    segment.start_announcers(&[])?;
    let web = segment.expose("web", &[ipv4(100)], &nodes).await?;
    assert_eq!(web.addresses_within(LATER).await?, [ipv4(100)]);
    let lines = segment.announcer(&nodes[0])?.lines();
    let warns = |line: &String| line.contains("watch failed") && line.contains("ConfigMap");
    ensure!(!lines.iter().any(warns), "{lines:#?}");

    let mut manifest = program("kube-vip")?;
    manifest.args(["manifest", "rbac"]);
    segment.api.apply(ScratchFile::with(&output(manifest).await?)?.path()).await?;
    let mark = json!({ANNOUNCED_BY_POOL: "198.18.0.110"});
    let marked = create(&segment, "dmz", "198.18.0.110", 80, mark).await?;
    assert_eq!(marked.addresses_within(LATER).await?, [ipv4(110)]);
    Ok(())
}

#[tokio::test]
async fn isolated_tenants_get_only_their_configured_addresses() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let nodes = segment.nodes().to_vec();
    segment.api.make_namespace(TENANT).await?;
    let mut pools = json!({"range-default": "198.18.0.100-198.18.0.101", "range-tenant": "198.18.0.110-198.18.0.119"});
    segment.api.set_pools(&pools).await?;
    forbid_pools(&segment).await?;
    let on = [("tenant_isolation", "true")];
    segment.start_announcers(&on)?;
    let web = segment.expose("web", &[ipv4(100)], &nodes).await?;
    assert_refused(&web, "NotAllowed", "may not read the ConfigMap kube-system/kubevip").await?;
    let mut manifest = program("kube-vip")?;
    manifest.args(["manifest", "rbac", "--tenantIsolation"]);
    segment.api.apply(ScratchFile::with(&output(manifest).await?)?.path()).await?;
    segment.start_announcers(&on)?;
    assert_eq!(web.addresses().await?, [ipv4(100)]);

    let mut refused = Vec::new();
    for (name, address, annotations, part) in [
        ("beyond", "198.51.100.53", json!({}), "not in range-tenant"),
        ("free", "198.18.0.101", json!({}), "not in range-tenant"),
        ("shared", "198.18.0.100", json!({}), "not in range-tenant"),
        ("dhcp", "0.0.0.0", json!({}), "add dhcp to allow-features-tenant"),
        ("mac", "198.18.0.110", json!({HWADDR: "02:00:00:00:00:98"}), "mac-address"),
        ("mapped", "198.18.0.111", json!({FORWARD_UPNP: "true"}), "port-mapping"),
        ("interface", "198.18.0.112", json!({SERVICE_INTERFACE: "eth0"}), "add interface"),
    ] {
        refused.push(create(&segment, name, address, 81, annotations).await?);
        assert_refused(refused.last().context("none")?, "NotAllowed", part).await?;
    }
    let mut links = segment.on(&nodes[0], "ip");
    links.args(["link", "show", "type", "macvlan"]);
    assert_eq!(output(links).await?, "");

    // A refused request does not keep the address from the namespace that it belongs to.
    let _provider =
        cloud_provider_with(segment.api.provider(), &[(on[0].0.to_owned(), on[0].1.to_owned())])?;
    let second = segment.api.create("default", NewService::called("second")).await?;
    assert_eq!(second.addresses().await?, [ipv4(101)]);

    pools["allow-features-tenant"] = json!("interface");
    segment.api.set_pools(&pools).await?;
    let allowed = refused.last().context("none")?;
    assert_eq!(allowed.addresses().await?, [ipv4(112)]);
    pools["allow-features-tenant"] = json!("dhcp");
    segment.api.set_pools(&pools).await?;
    allowed.loses_its_addresses().await?;
    ensure!(carrying(&segment, ipv4(100)).await?.len() == 1, "web is not announced");
    Ok(())
}
