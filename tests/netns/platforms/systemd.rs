//! The host n1 runs a real systemd, and networkd gets its address by DHCP. At a reboot that address goes long before the kernel does.

use crate::l2_failover::health::await_owner;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::fs;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::lan::Lan;
use tests::local::{binary, root};
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tests::segment::carrying;
use tests::segment::echo_clients::{connect, round_trip};
use tokio::process::Command;
use tokio::time::{sleep, timeout};

const VIP: IpAddr = ipv4(100);
/// Exit status of systemd-nspawn after a reboot.
const REBOOTED: i32 = 133;

struct Machine {
    folder: ScratchFolder,
    lan: Lan,
    _dhcp_server: Running,
}

impl Machine {
    /// Its root has the package at `/kube-vip.deb`.
    async fn make(lan: &Lan) -> Result<Self> {
        let mut dnsmasq = lan.on("router", "dnsmasq");
        dnsmasq.args([
            "--no-daemon",
            "--conf-file=/dev/null",
            "--port=0",
            "--leasefile-ro",
            "--no-ping",
        ]);
        dnsmasq.args([
            "--dhcp-range=198.18.0.0,static",
            &format!("--dhcp-host={},{}", lan.mac("n1").await?, ipv4(11)),
        ]);
        let machine = Self {
            folder: ScratchFolder::new()?,
            lan: lan.clone(),
            _dhcp_server: Running::start(dnsmasq)?,
        };
        lan.ip("n1", "address flush dev eth0 scope global").await?;
        output(machine.script("copy")).await?;
        fs::write(
            machine.path("etc/systemd/network/eth0.network"),
            "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nIPv6AcceptRA=no\n",
        )?;
        let mut pack = Command::new(root().join("packaging/deb.sh"));
        pack.arg(binary("kube-vip")?.with_file_name(""))
            .arg(machine.folder.path())
            .env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
        fs::rename(output(pack).await?.trim(), machine.path("kube-vip.deb"))?;
        Ok(machine)
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.join("root").join(path)
    }

    fn script(&self, verb: &str) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "TERM", "--"]).arg(root().join("tests/platforms/systemd.sh"));
        command.arg(verb).arg(self.folder.join("root"));
        command
    }

    async fn run(&self, line: &str) -> Result<String> {
        let mut command = self.script("exec");
        command.args(["sh", "-ec", line]);
        output(command).await
    }

    async fn boot(&self) -> Result<Running> {
        let mut command = self.script("boot");
        command.arg(self.lan.path("n1"));
        let systemd = Running::start(command)?;
        let line = "systemctl enable --now systemd-networkd; /lib/systemd/systemd-networkd-wait-online --ipv4 --timeout 5";
        wait::answer("the network of n1", LATER, || self.run(line))
            .await
            .with_context(|| systemd.last_lines())?;
        Ok(systemd)
    }

    async fn reboot(&self, mut systemd: Running) -> Result<()> {
        self.run("systemctl --no-block start reboot.target").await?;
        ensure!(systemd.ended(LATER).await?.code() == Some(REBOOTED), "{}", systemd.last_lines());
        Ok(())
    }
}

/// Returns the longest time without a new connection to [`VIP`] during `event`.
async fn longest_gap(lan: &Lan, event: impl Future<Output = Result<()>>) -> Result<Duration> {
    let (mut connected_at, mut gap) = (Instant::now(), Duration::ZERO);
    let client = async {
        loop {
            if let Ok(Ok(_)) = timeout(Duration::from_millis(200), connect(lan, CLIENT, VIP)).await
            {
                gap = gap.max(connected_at.elapsed());
                connected_at = Instant::now();
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        result = event => result?,
        () = client => {}
    }
    Ok(gap.max(connected_at.elapsed()))
}

/// Units stand for the kubelet and for containers. `order` is a property of that of kube-vip.
async fn reboot_owner(order: &str) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.expose_with_echo("web", &[VIP], segment.nodes()).await?;
    segment.translate_like_kube_proxy(&[VIP]).await?;
    let machine = Machine::make(&segment).await?;
    let mut flatten = segment.api.kubectl(&["config", "view", "--flatten", "--kubeconfig"]);
    flatten.arg(segment.api.announcer());
    fs::write(machine.path("kubeconfig"), output(flatten).await?)?;
    let systemd = machine.boot().await?;
    // The lab takes processes with the same path for one cluster.
    let kubeconfig = segment.api.announcer().display().to_string();
    let settings =
        "vip_nodename=n1 vip_interface=eth0 vip_arp=true svc_enable=true vip_hello_interval=250ms";
    for line in [
        "dpkg --install /kube-vip.deb",
        &format!("install -D /kubeconfig {kubeconfig}"),
        "systemd-run --unit kubelet -p After=network.target systemd-socket-activate --listen 127.0.0.1:10248 --accept true",
        "systemd-run --unit slow-container -p KillSignal=CONT -p TimeoutStopSec=15 sleep infinity",
        &format!(
            "systemd-run --unit announcer -p {order} env KUBECONFIG={kubeconfig} {settings} kube-vip manager"
        ),
    ] {
        machine.run(line).await?;
    }
    if let Err(error) = await_owner(&segment, VIP, "n1").await {
        return Err(error.context(machine.run("journalctl --unit announcer").await?));
    }
    segment.start_announcer("n2", &[])?;
    segment.settled().await?;

    for unit in ["kubelet", "announcer"] {
        machine.run(&format!("systemctl restart {unit}")).await?;
        wait::answer("the next process", LATER, || {
            machine.run("kube-vip status | grep 198.18.0.100")
        })
        .await?;
        segment.settled().await?;
        assert_eq!(
            Vec::from_iter(carrying(&segment, VIP).await?),
            ["n1"],
            "after a restart of {unit}"
        );
    }

    let gap = longest_gap(&segment, machine.reboot(systemd)).await?;
    println!("a reboot with {order}: no new connection for {gap:.2?}");
    ensure!(!segment.addresses("n1").await?.contains(&ipv4(11)), "networkd has left its address");
    // An address that was left to the kernel would still be there.
    assert_eq!(Vec::from_iter(carrying(&segment, VIP).await?), ["n2"]);
    Ok(())
}

#[tokio::test]
async fn owner_hands_over_at_a_reboot() -> Result<()> {
    reboot_owner("After=network.target").await
}

#[tokio::test]
async fn owner_hands_over_at_a_reboot_after_its_network_has_gone() -> Result<()> {
    reboot_owner("Before=systemd-networkd.service").await
}

#[tokio::test]
async fn package_serves_from_installation_to_purge() -> Result<()> {
    let segment = BareSegment::make(1).await?;
    let machine = Machine::make(&segment).await?;
    let configure = |vip: IpAddr| {
        let config = json!({"localPeer": {"id": "n1", "address": ipv4(11)}, "interface": "eth0", "vip": vip});
        fs::write(machine.path("etc/kube-vip/config.yaml"), config.to_string())
    };
    let await_served = |vip| {
        let segment = &segment;
        wait::answer("a connection to the VIP", LATER, move || connect(segment, CLIENT, vip))
    };
    let systemd = machine.boot().await?;
    machine.run("dpkg --install /kube-vip.deb; ! systemctl is-active kube-vip").await?;
    configure(ipv4(101))?;
    machine.run("systemctl start kube-vip").await?;
    await_served(ipv4(101)).await?;

    configure(VIP)?;
    machine.run("systemctl reload kube-vip").await?;
    let mut idle = await_served(VIP).await?;

    let main_pid = || machine.run("systemctl show -p MainPID kube-vip");
    let before = main_pid().await?;
    machine.run("dpkg --install /kube-vip.deb").await?;
    assert_ne!(main_pid().await?, before, "an upgrade restarts it");
    await_served(VIP).await?;
    timeout(SOON, round_trip(&mut idle)).await?.context("the only peer has reset its client")?;

    machine.reboot(systemd).await?;
    ensure!(carrying(&segment, VIP).await?.is_empty());
    let systemd = machine.boot().await?;
    await_served(VIP).await?;

    machine.run("dpkg --purge kube-vip; ! systemctl is-active kube-vip").await?;
    ensure!(carrying(&segment, VIP).await?.is_empty());
    assert_eq!(machine.run("find /etc/systemd /usr -name 'kube-vip*'").await?.trim(), "");
    machine.reboot(systemd).await
}
