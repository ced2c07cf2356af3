//! The host `router` as a home router: NAT, a firewall and miniupnpd, and a host `outside` behind it.

use crate::cluster::{SOON, wait};
use crate::lan::Lan;
use crate::lan::netns_socket;
use crate::lan::remote_hosts::Beyond;
use crate::process::{Running, output, put_back};
use crate::scratch::ScratchFolder;
use announcer_core::port_mapping::record::Method;
use anyhow::{Context, Result, ensure};
use std::net::{IpAddr, Ipv4Addr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// miniupnpd takes addresses for documentation as private. This one exists only between two namespaces.
pub const PUBLIC: IpAddr = IpAddr::V4(Ipv4Addr::new(11, 0, 0, 1));

const FIREWALL: &str = r#"table inet filter {
    chain miniupnpd { }
    chain prerouting_miniupnpd { }
    chain postrouting_miniupnpd { }
    chain input { type filter hook input priority 0; }
    chain forward { type filter hook forward priority 0; ct state established,related accept; jump miniupnpd; reject; }
    chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
    chain postrouting { type nat hook postrouting priority 100; meta nfproto ipv4 oifname "to-outside" masquerade; }
}"#;

/// The router. Its daemon, its firewall and the host outside go with this value.
pub struct HomeRouter {
    daemon: Option<Running>,
    lan: Lan,
    folder: ScratchFolder,
    _outside: Beyond,
}

impl HomeRouter {
    /// Sets it up, without a daemon.
    ///
    /// # Errors
    /// The segment has one already.
    pub async fn make(lan: &Lan) -> Result<Self> {
        let (folder, _outside) = (ScratchFolder::new()?, Beyond::make(lan, "outside", 1).await?);
        let router = Self { daemon: None, lan: lan.clone(), folder, _outside };
        router.set_external_address("11.0.0.1").await?;
        router.run("outside", "ip", "addr add 11.0.0.2/24 dev eth0").await?;
        router.run("router", "nft", FIREWALL).await?;
        Ok(router)
    }

    /// What `program` prints on `host`.
    ///
    /// # Errors
    /// It fails.
    pub async fn run(&self, host: &str, program: &str, arguments: &str) -> Result<String> {
        let mut command = self.lan.on(host, program);
        if program == "nft" {
            command.arg(arguments)
        } else {
            command.args(arguments.split(' '))
        };
        output(command).await
    }

    /// Replaces its public address.
    ///
    /// # Errors
    /// It is no address.
    pub async fn set_external_address(&self, address: &str) -> Result<()> {
        self.run("router", "ip", "-4 addr flush dev to-outside").await?;
        self.run("router", "ip", &format!("addr add {address}/24 dev to-outside")).await.map(drop)
    }

    /// Starts miniupnpd with an empty table, so that `method` is the first that works. Port 22 is forbidden.
    ///
    /// # Errors
    /// It does not start.
    pub async fn start_router(&mut self, method: Method, secure: bool) -> Result<()> {
        if let Some(mut daemon) = self.daemon.take() {
            daemon.kill().await?;
        }
        for chain in ["input", "miniupnpd", "prerouting_miniupnpd"] {
            self.run("router", "nft", &format!("flush chain inet filter {chain}")).await?;
        }
        // One option enables both protocols, and PCP over IPv6 ignores it. The first octet tells them apart.
        let verdict = match method {
            Method::Pcp => "accept",
            Method::NatPmp => "drop",
            Method::Upnp => "reject",
        };
        self.run(
            "router",
            "nft",
            &format!("add rule inet filter input udp dport 5351 @th,64,8 2 {verdict}"),
        )
        .await?;
        let [datagrams, secure] =
            [method != Method::Upnp, secure].map(|on| if on { "yes" } else { "no" });
        // Without http_port, each start has another.
        let config = format!(
            "ext_ifname=to-outside\nlistening_ip=eth0\nenable_upnp=yes\nenable_natpmp={datagrams}\nsecure_mode={secure}\n\
             min_lifetime=5\nuuid=00000000-0000-4000-8000-000000000001\nminissdpdsocket={}\ndeny 0-65535 0.0.0.0/0 22\n\
             allow 1-65535 198.18.0.0/24 1-65535\ndeny 0-65535 0.0.0.0/0 0-65535\n",
            self.folder.join("unused").display()
        );
        std::fs::write(self.folder.join("config"), config)?;
        let mut command = self.lan.on("router", "setpriv");
        command
            .args(["--pdeathsig", "KILL", "--", "miniupnpd", "-d", "-f"])
            .arg(self.folder.join("config"));
        command.arg("-P").arg(self.folder.join("pid"));
        self.daemon = Some(Running::start(command)?);
        wait::answer("the last socket of miniupnpd", SOON, || async {
            let sockets = self.run("router", "ss", "-lun").await?;
            // Newer versions bind it to the interface.
            ensure!(sockets.replace("%eth0", "").contains("[::]:5351"), "{sockets}");
            Ok(())
        })
        .await
    }

    /// What miniupnpd has logged.
    #[must_use]
    pub fn log(&self) -> Vec<String> {
        self.daemon.iter().flat_map(Running::lines).collect()
    }

    /// How many lines of miniupnpd contain `text`.
    #[must_use]
    pub fn logged(&self, text: &str) -> usize {
        self.log().iter().filter(|line| line.contains(text)).count()
    }

    /// The end of its log, for error messages.
    #[must_use]
    pub fn last_lines(&self) -> String {
        self.daemon.as_ref().map(Running::last_lines).unwrap_or_default()
    }

    /// Waits for `count` more such lines.
    ///
    /// # Errors
    /// They do not come.
    pub async fn await_more(&self, text: &str, count: usize) -> Result<()> {
        let expected = self.logged(text) + count;
        wait::answer(text, SOON, || async {
            (self.logged(text) >= expected).then_some(()).context("too few")
        })
        .await
    }

    /// The node that answers the host outside.
    ///
    /// # Errors
    /// Nobody does.
    pub async fn fetch(&self, address: IpAddr, port: u16) -> Result<String> {
        let mut stream =
            netns_socket::connect(&self.lan, "outside", (address, port).into()).await?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
        let mut page = String::new();
        tokio::time::timeout(SOON, stream.read_to_string(&mut page)).await??;
        Ok(page.split_once("answered by ").context("no page")?.1.trim().to_owned())
    }

    /// Waits until the firewall lets `count` ports in.
    ///
    /// # Errors
    /// It does not in time.
    pub async fn await_open_ports(&self, count: usize) -> Result<()> {
        wait::answer(&format!("{count} open ports"), SOON, || async {
            let rules = self.run("router", "nft", "list chain inet filter miniupnpd").await?;
            ensure!(rules.matches("accept").count() == count, "{rules}");
            Ok(())
        })
        .await
    }
}

impl Drop for HomeRouter {
    fn drop(&mut self) {
        let network = format!("--net={}", self.lan.path("router"));
        put_back("nsenter", &[&network, "nft", "delete table inet filter"]);
    }
}
