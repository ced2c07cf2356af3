//! Leased addresses beside a network manager that configures every interface that it finds.

use super::shell;
use crate::dhcp::fixture::{IPV4, expose, leased, record, served_at, start, succeeds};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use tests::cluster::SOON;
use tests::dhcp_servers::DhcpServer;
use tests::l2_cluster::BareSegment;
use tests::process::{Running, run};

/// Starts systemd-networkd on `node` with a profile for all interfaces but its own, as Flatcar has one. With a read-only /sys it does not
/// wait for udev.
fn networkd(segment: &BareSegment, node: &str) -> Result<Running> {
    let script = r#"mount -t sysfs -o ro sysfs /sys; mkdir -p /run/systemd/network
        [ ! -d /etc/systemd ] || mount -t tmpfs none /etc/systemd
        printf '[Match]\nName=!eth0 lo\n[Network]\nDHCP=yes\n[DHCPv4]\nClientIdentifier=mac\n' >/run/systemd/network/zz-default.network
        SYSTEMD_LOG_TARGET=console exec timeout --signal KILL 120 systemd-networkd"#;
    let mut command = segment.on(node, concat!(env!("CARGO_MANIFEST_DIR"), "/setup/isolated.sh"));
    command.args(["sh", "-ec", script]);
    Running::start(command)
}

#[tokio::test]
async fn networkd_sees_lease_interface_only_on_holder() -> Result<()> {
    let segment = start(&[]).await?;
    let server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
    let service = expose(&segment, "web", IPV4, &[]).await?;
    let addresses = leased(&service, 1).await?;
    let lease = record(&service).await?;
    let (mac, mut holders) = (lease.mac.to_string(), Vec::new());
    let holder = served_at(&segment, addresses[0], &mac).await?;
    let managers = segment.nodes().iter().map(|node| Ok((node, networkd(&segment, node)?)));
    let mut managers = managers.collect::<Result<BTreeMap<_, _>>>()?;
    succeeds(&segment, &holder, &format!("ip address show {} | grep fe80", lease.macvlan)).await?;
    let found = run(segment.subcommand(&holder, "doctor", &[])?).await?.stdout;
    ensure!(found.contains("Unmanaged=yes"), "{found}");
    for _ in 0..2 {
        let holder = served_at(&segment, addresses[0], &mac).await?;
        ensure!(!holders.contains(&holder), "it has not moved");
        let configures =
            |line: &str| line.contains(&format!("{}: Configuring", lease.macvlan)).then_some(());
        managers
            .get_mut(&holder)
            .context("no manager")?
            .line(0, configures, "its profile", SOON)
            .await?;
        for node in segment.nodes().iter().filter(|node| **node != holder) {
            succeeds(&segment, node, &format!("! ip link show {}", lease.macvlan)).await?;
        }
        let learned =
            shell(&segment, "lan", &format!("bridge fdb show br br0 | grep {mac}")).await?;
        ensure!(learned.contains(&format!("p-{holder} ")), "{learned}");
        segment.set_cordoned(&holder, true).await?;
        succeeds(&segment, &holder, &format!("! ip link show {}", lease.macvlan)).await?;
        holders.push(holder);
    }
    assert_eq!(leased(&service, 1).await?, addresses);
    assert_eq!(server.count(&["DHCPRELEASE"]) + server.count(&["DHCPNAK"]), 0);
    Ok(())
}
