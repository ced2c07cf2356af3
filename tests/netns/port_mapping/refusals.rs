//! Routers that do not grant what is asked for.

use crate::port_mapping::fixture::{
    ENABLED, Home, PUBLIC, annotated, await_public_status, await_record, await_warning, ingress,
};
use crate::port_mapping::router_double::{self, RouterDouble};
use announcer_core::port_mapping::record::Method;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::ipv4;
use types::annotations::{UPNP_ALLOW_OTHER_PORT, UPNP_LEASE_DURATION};

const FAILED: &str = "PortMappingFailed";

async fn port_taken(home: &Home, method: &str) -> Result<()> {
    let first = home.expose("first", &[ipv4(100)], &[80], json!({})).await?;
    await_record(&first, &format!("198.18.0.100:80/TCP {method} 80")).await?;
    let second = home.expose("second", &[ipv4(101)], &[80], json!({})).await?;
    await_warning(&second, FAILED, "keeps this port for 198.18.0.100").await?;
    home.await_open_ports(1).await?;
    second.change(&annotated(json!({UPNP_ALLOW_OTHER_PORT: "true"}))).await?;
    let status = await_public_status(&second, &format!("198.18.0.101:80/TCP {method} 81")).await?;
    assert_eq!(status, ["198.18.0.101 VIP [80]", "11.0.0.1 Proxy [81]"]);
    home.fetch(PUBLIC, 81).await?;
    second.delete().await?;
    home.await_open_ports(1).await?;
    home.fetch(PUBLIC, 80).await?;
    first.delete().await?;
    home.await_open_ports(0).await
}

#[tokio::test]
async fn events_name_taken_port_forbidden_port_and_double_nat() -> Result<()> {
    let mut home = Home::make(1).await?;
    let result = async {
        for method in Method::ALL {
            home.start_router(method, false).await?;
            home.segment.start_announcers(&[("enable_upnp", "true"), ("svc_election", "true")])?;
            port_taken(&home, method.name()).await?;
        }
        let ssh = home.expose("ssh", &[ipv4(102)], &[22], json!({})).await?;
        await_warning(&ssh, FAILED, "permit port sharing").await?;

        home.set_external_address("10.0.0.1").await?;
        home.start_router(Method::Pcp, true).await?;
        home.segment.start_announcers(&ENABLED)?;
        let web = home.expose("web", &[ipv4(103)], &[80], json!({})).await?;
        await_warning(&web, FAILED, "behind another NAT").await?;
        web.addresses().await?;
        assert_eq!(ingress(&web.now().await?), ["198.18.0.103 VIP [80]"]);
        Ok(())
    }
    .await;
    home.explained(result)
}

#[tokio::test]
async fn lease_time_adapts_to_the_router() -> Result<()> {
    let mut home = Home::make(1).await?;
    let router = RouterDouble::start(&home.segment)?;
    home.segment.start_announcers(&[("enable_upnp", "true"), ("vip_loglevel", "-4")])?;
    let cases = [
        (router_double::ONLY_PERMANENT, "1h", " permanent", "add 3600, add 0, read"),
        (router_double::ONLY_LIMITED, "0", "", "add 0, add 604800, read"),
        (router_double::DROPS_LIMITED, "1h", " permanent", "add 3600, read, add 0, read"),
    ];
    let result = async {
        for (port, lease, note, calls) in cases {
            let web = home
                .expose("web", &[ipv4(100)], &[port], json!({UPNP_LEASE_DURATION: lease}))
                .await?;
            await_record(&web, &format!("198.18.0.100:{port}/TCP UPnP {port}{note}")).await?;
            web.delete().await?;
            wait::answer("the deletion", SOON, || async {
                let made = router.calls(port);
                ensure!(made == format!("{calls}, read, delete"), "{made}");
                Ok(())
            })
            .await?;
        }
        let shut =
            home.expose("shut", &[ipv4(101)], &[router_double::DROPS_ALL], json!({})).await?;
        await_warning(&shut, FAILED, "reports success but does not keep").await?;
        let large = home
            .expose("large", &[ipv4(102)], &[router_double::ANSWERS_TOO_MUCH], json!({}))
            .await?;
        await_warning(&large, FAILED, "no router answers").await?;
        let log = home.segment.announcer("n1")?.lines().concat();
        ensure!(log.contains("length limit exceeded"), "the answer was refused for another reason");
        ensure!(!log.contains("request=Neighbor"), "the MAC of the router was not found");
        Ok(())
    }
    .await;
    home.explained(result)
}
