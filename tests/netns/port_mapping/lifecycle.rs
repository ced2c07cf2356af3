//! Mappings from creation to deletion, on miniupnpd in secure mode and with the port filter on.

use crate::port_mapping::fixture::{
    ENABLED, Home, PUBLIC, annotated, await_public_status, await_record, await_warning, ingress,
    with_ports,
};
use announcer_core::port_mapping::record::Method;
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use kube::ResourceExt;
use kube::api::{WatchEvent, WatchParams};
use serde_json::json;
use tests::cluster::service::TestService;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::binary;
use types::annotations::{
    FORWARD_UPNP, LOADBALANCER_IPS, PORT_MAPPINGS, UPNP_LEASE_DURATION, VIP_HOST,
};

/// What miniupnpd logs for a request to map, and for a removal.
const fn log_texts(method: Method) -> (&'static str, &'static str) {
    match method {
        Method::Pcp => ("PCP MAP: added mapping", "mapping removed"),
        Method::NatPmp => ("NAT-PMP port mapping request", "mapping removed"),
        Method::Upnp => ("#AddPortMapping", "#DeletePortMapping"),
    }
}

async fn await_owner(service: &TestService, node: &str) -> Result<()> {
    service
        .becomes("the new owner", SOON, |service| {
            (service.annotations().get(VIP_HOST)? == node).then_some(())
        })
        .await
}

async fn lifecycle(home: &mut Home, method: Method) -> Result<()> {
    let name = method.name();
    home.start_router(method, true).await?;
    home.segment.translate_like_kube_proxy(&[ipv4(100), ipv4(101)]).await?;
    home.segment.start_announcer("n1", &ENABLED)?;
    ensure!(home.fetch(PUBLIC, 80).await.is_err(), "open without a mapping");
    let web = home.expose("web", &[ipv4(100)], &[80, 53], json!({})).await?;
    let status = await_public_status(
        &web,
        &format!("198.18.0.100:80/TCP {name} 80, 198.18.0.100:53/UDP {name} 53"),
    )
    .await?;
    assert_eq!(status, ["198.18.0.100 VIP [80, 53]", "11.0.0.1 Proxy [80, 53]"]);
    await_owner(&web, "n1").await?;
    assert_eq!(home.fetch(PUBLIC, 80).await?, "n1");
    assert!(!home.segment.addresses("n1").await?.contains(&PUBLIC));
    let table = home.run("n1", &binary("kube-vip")?.to_string_lossy(), "status").await?;
    let row = ["default/web", "198.18.0.100:80/TCP", "11.0.0.1:80", name];
    ensure!(table.lines().any(|line| line.split_whitespace().eq(row)), "{table}");

    move_and_restart(home, &web, method).await?;

    web.change(&with_ports(&[80])).await?;
    await_record(&web, &format!("198.18.0.100:80/TCP {name} 80")).await?;
    home.await_open_ports(1).await?;
    web.change(&annotated(json!({LOADBALANCER_IPS: "198.18.0.101"}))).await?;
    await_record(&web, &format!("198.18.0.101:80/TCP {name} 80")).await?;
    assert_eq!(home.fetch(PUBLIC, 80).await?, "n2");
    assert_eq!(web.events("PortMappingFailed").await?, []);

    web.delete().await?;
    home.await_open_ports(0).await?;
    ensure!(home.fetch(PUBLIC, 80).await.is_err(), "open after the deletion");
    // Well before the time limit of a removal.
    wait::answer("the VIPs to go", SOON / 4, || async {
        let addresses = home.segment.addresses("n2").await?;
        ensure!(
            !addresses.contains(&ipv4(100)) && !addresses.contains(&ipv4(101)),
            "{addresses:?}"
        );
        Ok(())
    })
    .await
}

/// Neither removes anything on the router, and no version of the Service has another status or record.
async fn move_and_restart(home: &mut Home, web: &TestService, method: Method) -> Result<()> {
    let before = web.now().await?;
    let (mapped, removed) = log_texts(method);
    let requests = home.logged(mapped);
    home.segment.set_cordoned("n1", true).await?;
    home.segment.start_announcer("n2", &ENABLED)?;
    for restarts in [false, true] {
        if restarts {
            home.segment.announcer("n2")?.signal("TERM").await?;
            home.segment.announcer("n2")?.ended(SOON).await?;
            home.segment.start_announcer("n2", &ENABLED)?;
        }
        let renewed = |line: &str| {
            (line.contains("router forwards port") && line.contains(":53/UDP")).then_some(())
        };
        home.segment.announcer("n2")?.line(0, renewed, "the renewal", SOON).await?;
        await_owner(web, "n2").await?;
        assert_eq!(home.fetch(PUBLIC, 80).await?, "n2");
    }
    // A request is repeated if the router takes a quarter of a second.
    assert!(home.logged(mapped) - requests >= 4);
    assert_eq!(home.logged(removed), 0);
    let last = web.now().await?.resource_version();
    let (api, since) =
        (home.segment.api.services(NAMESPACE), before.resource_version().unwrap_or_default());
    let mut versions = api.watch(&WatchParams::default().timeout(20), &since).await?.boxed();
    loop {
        if let WatchEvent::Modified(service) =
            versions.try_next().await?.context("the watch ended")?
        {
            assert_eq!(ingress(&service), ingress(&before));
            assert_eq!(
                service.annotations().get(PORT_MAPPINGS),
                before.annotations().get(PORT_MAPPINGS)
            );
            if service.resource_version() == last {
                return Ok(());
            }
        }
    }
}

async fn run_lifecycle(method: Method) -> Result<()> {
    let mut home = Home::make(2).await?;
    let result = lifecycle(&mut home, method).await;
    home.explained(result)
}

#[tokio::test]
async fn external_client_reaches_service_by_pcp() -> Result<()> {
    run_lifecycle(Method::Pcp).await
}

#[tokio::test]
async fn external_client_reaches_service_by_nat_pmp() -> Result<()> {
    run_lifecycle(Method::NatPmp).await
}

#[tokio::test]
async fn external_client_reaches_service_by_upnp() -> Result<()> {
    run_lifecycle(Method::Upnp).await
}

#[tokio::test]
async fn mapping_survives_expiry_and_router_restart_until_disabled() -> Result<()> {
    let mut home = Home::make(1).await?;
    let result = async {
        let (record, (mapped, _)) = ("198.18.0.100:80/TCP UPnP 80", log_texts(Method::Upnp));
        home.start_router(Method::Upnp, true).await?;
        home.segment.start_announcers(&ENABLED)?;
        let web =
            home.expose("web", &[ipv4(100)], &[80], json!({UPNP_LEASE_DURATION: "5s"})).await?;
        await_record(&web, record).await?;
        home.await_more(mapped, 3).await?;
        home.fetch(PUBLIC, 80).await?;
        assert_eq!((home.logged("redirecting port 80"), home.logged("UPnPError")), (1, 0));

        home.start_router(Method::Upnp, false).await?;
        home.await_open_ports(1).await?;
        home.fetch(PUBLIC, 80).await?;

        web.change(&annotated(json!({FORWARD_UPNP: null, UPNP_LEASE_DURATION: "0"}))).await?;
        assert_eq!(await_record(&web, "").await?, ["198.18.0.100 VIP [80]"]);
        ensure!(home.fetch(PUBLIC, 80).await.is_err(), "open without the annotation");
        web.change(&annotated(json!({FORWARD_UPNP: "true"}))).await?;
        await_record(&web, record).await?;

        home.segment.start_announcers(&[])?;
        assert_eq!(await_record(&web, "").await?, ["198.18.0.100 VIP [80]"]);
        ensure!(home.fetch(PUBLIC, 80).await.is_err(), "open without the setting");
        await_warning(&web, "PortMappingIgnored", "enable_upnp").await
    }
    .await;
    home.explained(result)
}

#[tokio::test]
async fn external_client_reaches_ipv6_service_through_pinhole() -> Result<()> {
    let mut home = Home::make(1).await?;
    let result = async {
        let to_pod = "table ip6 proxy { chain services { type nat hook prerouting priority dstnat; \
                      tcp dport 8443 dnat to [fd98:18::11]:80; }; }";
        home.run("n1", "nft", to_pod).await?;
        // As learned from a router advertisement.
        home.run("n1", "ip", "-6 route replace default via fe80::ff:fe00:1 dev eth0").await?;
        for (method, grant) in [(Method::Pcp, "PCP 8443"), (Method::Upnp, "UPnP 8443 pinhole=1")] {
            home.start_router(method, true).await?;
            home.segment.start_announcers(&ENABLED)?;
            let web = home.expose("web", &[ipv6(100)], &[8443], json!({})).await?;
            let record = format!("[fd98:18::100]:8443/TCP {grant}");
            assert_eq!(await_record(&web, &record).await?, ["fd98:18::100 VIP [8443]"]);
            home.await_open_ports(1).await?;
            home.fetch(ipv6(100), 8443).await?;
            // miniupnpd 2.3.1 with nftables damages the nonce of a PCP pinhole when it renews it.
            if method == Method::Upnp {
                home.segment.start_announcers(&ENABLED)?;
                let renewed = |line: &str| line.contains("router forwards port").then_some(());
                home.segment.announcer("n1")?.line(0, renewed, "the renewal", SOON).await?;
                let change = annotated(json!({UPNP_LEASE_DURATION: "2h"}));
                tokio::try_join!(home.await_more("#UpdatePinhole", 1), web.change(&change))?;
                home.fetch(ipv6(100), 8443).await?;
            }
            web.delete().await?;
            home.await_open_ports(0).await?;
        }
        let low = home.expose("low", &[ipv6(101)], &[443], json!({})).await?;
        await_warning(&low, "PortMappingFailed", "below 1024").await
    }
    .await;
    home.explained(result)
}
