//! VIPs beside network managers: one that configures every interface that it finds, and those that
//! configure the interface of the node anew.

use super::shell;
use crate::dhcp::fixture::{IPV4, expose, leased, record, served_at, start, succeeds};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::net::IpAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::process::{Running, output, run};
use tests::segment::echo_clients::{connect, round_trip};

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

/// Starts a system bus on which everything is allowed.
const BUS: &str = r#"mount -t sysfs -o ro sysfs /sys; mkdir /run/dbus
    echo '<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen>
        <policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/>
        <allow receive_sender="*"/></policy></busconfig>' >/run/dbus/config
    dbus-daemon --config-file=/run/dbus/config --fork --nopidfile"#;

/// A network manager with a profile for `eth0`.
struct Manager {
    /// Writes the profile, and starts the program.
    start: String,
    /// Succeeds once the interface is configured.
    is_done: &'static str,
    /// Has the interface configured anew.
    reconfigure: &'static str,
}

fn networkd_with(addresses: &str) -> Manager {
    let start = format!(
        "mkdir -p /run/systemd/network; [ ! -d /etc/systemd ] || mount -t tmpfs none /etc/systemd
        printf '[Match]\nName=eth0\n[Network]\nIPv6AcceptRA=no\n{addresses}\n' >/run/systemd/network/lan.network
        SYSTEMD_LOG_TARGET=console exec timeout --signal KILL 300 systemd-networkd"
    );
    let is_done = "networkctl list eth0 | grep -w configured";
    Manager { start, is_done, reconfigure: "networkctl reconfigure eth0" }
}

fn network_manager_with(addresses: &str) -> Manager {
    let start = format!(
        "cd /run; mkdir -p empty NetworkManager/system-connections; umask 077
        printf '[main]\nplugins=keyfile\ndns=none\nrc-manager=unmanaged\nhostname-mode=none\nauth-polkit=false\n\
        no-auto-default=*\n[keyfile]\npath=/run/empty\nunmanaged-devices=except:interface-name:eth0\n' >nm.conf
        printf '[connection]\nid=lan\ntype=ethernet\ninterface-name=eth0\n[ipv6]\nmethod=link-local\n\
        [ipv4]\n{addresses}\n' >NetworkManager/system-connections/lan.nmconnection
        exec timeout --signal KILL 300 NetworkManager --debug --config=nm.conf --config-dir=empty --system-config-dir=empty"
    );
    let is_done = "nmcli --get-values GENERAL.STATE device show eth0 | grep -w connected";
    Manager { start, is_done, reconfigure: "nmcli connection up lan" }
}

/// Runs `line` in the namespaces of the manager.
async fn beside(manager: &Running, line: &str) -> Result<String> {
    let (pid, mut command) = (manager.pid()?, tokio::process::Command::new("nsenter"));
    command.args([format!("--target={pid}"), format!("--pid=/proc/{pid}/ns/pid_for_children")]);
    command.args(["--mount", "--net", "sh", "-ec", line]);
    output(command).await.with_context(|| manager.last_lines())
}

/// Waits until `eth0` of n1 has the address of the node, and behind it exactly `vips`.
async fn await_own_address_first(segment: &BareSegment, vips: &[IpAddr]) -> Result<()> {
    wait::answer("the address of the node ahead of its VIPs", LATER, || async {
        let shown = shell(segment, "n1", "ip -4 -brief address show eth0").await?;
        let words = shown.split_whitespace();
        let mut order: Vec<IpAddr> =
            words.filter_map(|word| word.split_once('/')?.0.parse().ok()).collect();
        ensure!(order.first() == Some(&ipv4(11)), "{shown}");
        order.remove(0);
        order.sort();
        ensure!(order == vips, "{shown}");
        Ok(())
    })
    .await
}

/// Two instances have a VIP each on n1, and `manager` configures the interface anew.
async fn own_address_is_first_after_reconfiguration(manager: Manager) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _server = DhcpServer::dnsmasq(&segment, 11..=11, "--no-ping").await?;
    // The manager starts as at boot: systemd-networkd 252 may fail on addresses that it finds.
    segment.ip("n1", "address flush dev eth0 scope global\n").await?;
    // A DHCP client must not rename the machine.
    let mut command = segment.on("n1", "unshare");
    command.args(["--uts", concat!(env!("CARGO_MANIFEST_DIR"), "/setup/isolated.sh")]);
    command.args(["sh", "-ec", &format!("{BUS}\necho the bus is up\n{}", manager.start)]);
    let mut running = Running::start(command)?;
    running.line(0, |line| (line == "the bus is up").then_some(()), "the bus", LATER).await?;
    let configured =
        || wait::answer("a configured eth0", LATER, || beside(&running, manager.is_done));
    configured().await?;

    let (vips, nodes) = ([ipv4(100), ipv4(101)], segment.nodes().to_vec());
    let class = serde_json::json!({"spec": {"loadBalancerClass": "example.com/second"}});
    segment.expose_with_echo("first", &vips[..1], &nodes).await?;
    segment.expose_with("second", &vips[1..], &nodes, &class).await?;
    segment.start_announcer("n1", &[])?;
    let second = [
        ("lb_class_name", "example.com/second"),
        ("lb_class_only", "true"),
        ("svc_leasename", "second"),
        ("prometheus_server", ""),
    ];
    segment.start_announcer("n1/second", &second)?;
    await_own_address_first(&segment, &vips).await?;
    let mut connection = connect(&segment, CLIENT, vips[0]).await?;
    for _ in 0..2 {
        beside(&running, manager.reconfigure).await?;
        configured().await?;
        await_own_address_first(&segment, &vips).await?;
        tokio::time::timeout(LATER, round_trip(&mut connection)).await??;
    }
    Ok(())
}

#[tokio::test]
async fn static_address_of_networkd_stays_first() -> Result<()> {
    let manager = networkd_with("Address=198.18.0.11/24\nGateway=198.18.0.1");
    own_address_is_first_after_reconfiguration(manager).await
}

#[tokio::test]
async fn leased_address_of_networkd_stays_first() -> Result<()> {
    let manager = networkd_with("DHCP=ipv4\n[DHCPv4]\nClientIdentifier=mac");
    own_address_is_first_after_reconfiguration(manager).await
}

#[tokio::test]
async fn static_address_of_network_manager_stays_first() -> Result<()> {
    let manager = network_manager_with("method=manual\naddress1=198.18.0.11/24,198.18.0.1");
    own_address_is_first_after_reconfiguration(manager).await
}

#[tokio::test]
async fn leased_address_of_network_manager_stays_first() -> Result<()> {
    own_address_is_first_after_reconfiguration(network_manager_with("method=auto")).await
}
