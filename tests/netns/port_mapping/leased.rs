//! One router that leases the address and forwards its port.

use crate::port_mapping::fixture::{ENABLED, Home, PUBLIC, await_public_status};
use announcer_core::port_mapping::record::Method;
use anyhow::Result;
use serde_json::json;
use tests::dhcp_servers::DhcpServer;

#[tokio::test]
async fn mapping_is_removed_before_dhcp_lease_is_released() -> Result<()> {
    let mut home = Home::make(1).await?;
    home.start_router(Method::Upnp, true).await?;
    let server = DhcpServer::dnsmasq(&home.segment, 100..=100, "--no-ping").await?;
    home.segment.start_announcers(&ENABLED)?;
    let web = home.expose("web", &["0.0.0.0".parse()?], &[80], json!({})).await?;
    let status = await_public_status(&web, "198.18.0.100:80/TCP UPnP 80").await?;
    assert_eq!(status, ["198.18.0.100 VIP [80]", "11.0.0.1 Proxy [80]"]);
    assert_eq!(home.fetch(PUBLIC, 80).await?, "n1");
    web.delete().await?;
    server.logs(&["DHCPRELEASE"], 1).await?;
    assert!(
        !home.run("router", "nft", "list chain inet filter miniupnpd").await?.contains("accept")
    );
    Ok(())
}
