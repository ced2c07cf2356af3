//! radvd from Debian on the host `router`: the IPv6 prefixes of a home network, which come, are deprecated and go. The nodes and
//! the client learn them, and a default route, beside their static addresses and routes. Its labs need `radvd` in `tests/suites.txt`.

use crate::lan::Lan;
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use crate::wait::{self, SOON};
use anyhow::{Result, ensure};

const HOST: &str = "router";

/// A prefix of 64 bits, as the router advertises it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Prefix {
    network: &'static str,
    is_preferred: bool,
    has_slaac: bool,
}

impl Prefix {
    /// A prefix in use, written like `2001:db8:a::`. The router has the address 1 in it.
    #[must_use]
    pub const fn preferred(network: &'static str) -> Self {
        Self { network, is_preferred: true, has_slaac: true }
    }

    /// A prefix that is still valid, with a preferred lifetime of zero. The router has no address in it.
    #[must_use]
    pub const fn deprecated(network: &'static str) -> Self {
        Self { network, is_preferred: false, has_slaac: true }
    }

    /// The same prefix as a route only: hosts make no address in it.
    #[must_use]
    pub const fn without_slaac(self) -> Self {
        Self { has_slaac: false, ..self }
    }

    fn config(self) -> String {
        let autonomous = if self.has_slaac { "on" } else { "off" };
        let (valid, preferred) = if self.is_preferred { (86_400, 14_400) } else { (7_200, 0) };
        format!(
            "prefix {}/64 {{ AdvAutonomous {autonomous}; AdvValidLifetime {valid}; AdvPreferredLifetime {preferred}; }};\n",
            self.network
        )
    }
}

/// The router. Its advertisements end with this value; the hosts keep what they have learnt.
pub struct Ipv6Router {
    lan: Lan,
    prefixes: Vec<Prefix>,
    radvd: Option<Running>,
    folder: ScratchFolder,
}

impl Ipv6Router {
    /// Has the nodes and the client accept router advertisements, and then does [`Self::advertise`].
    ///
    /// # Errors
    /// As there.
    pub async fn start(lan: &Lan, prefixes: &[Prefix]) -> Result<Self> {
        let mut router = Self {
            lan: lan.clone(),
            prefixes: Vec::new(),
            radvd: None,
            folder: ScratchFolder::new()?,
        };
        router.sysctl(HOST, "net.ipv6.conf.all.forwarding=1").await?;
        for host in router.hosts() {
            // With 1, a host that forwards ignores advertisements.
            router.sysctl(&host, "net.ipv6.conf.eth0.accept_ra=2").await?;
        }
        router.advertise(prefixes).await?;
        Ok(router)
    }

    /// Advertises these prefixes and no others from now on, and waits until the nodes and the client have learnt them. Hosts keep
    /// a prefix that is left out as it was, until [`Self::forget`].
    ///
    /// # Errors
    /// radvd does not start, or a host does not learn a prefix.
    pub async fn advertise(&mut self, prefixes: &[Prefix]) -> Result<()> {
        // Not by SIGTERM, at which radvd withdraws the default route.
        if let Some(mut radvd) = self.radvd.take() {
            radvd.kill().await?;
            // Its child may still hold the lock on the pid file. The next radvd would then log "started", and exit.
            self.folder = ScratchFolder::new()?;
        }
        let former = std::mem::replace(&mut self.prefixes, prefixes.to_vec());
        // A DHCP server on the router follows its addresses. It gives the new prefix before the hosts ask for it, and without
        // one it refuses the old prefix only when they know why.
        let has_uplink = prefixes.iter().any(|prefix| prefix.is_preferred);
        if has_uplink {
            self.set_own_addresses(&former).await?;
        }
        self.radvd = Some(self.start_radvd().await?);
        for host in self.hosts() {
            wait::answer(&format!("the router's prefixes on {host}"), SOON, || {
                self.check_learnt(&host)
            })
            .await?;
        }
        if !has_uplink {
            self.set_own_addresses(&former).await?;
        }
        Ok(())
    }

    /// Takes the addresses and the route of the prefix `network` from `host`, as a reboot or the end of its lifetime does.
    /// A VIP in the prefix stays.
    ///
    /// # Errors
    /// There is no such host.
    pub async fn forget(&self, host: &str, network: &str) -> Result<()> {
        let question = format!("-oneline address show dev eth0 to {network}/64");
        let listed = self.ip(host, &question).await?;
        // Privacy addresses go with the address that they were made from.
        let lines = listed.lines().filter(|line| !line.contains(" temporary "));
        let addresses = lines.flat_map(str::split_whitespace).filter(|word| word.ends_with("/64"));
        for address in addresses {
            self.lan.ip(host, &format!("address del {address} dev eth0\n")).await?;
        }
        self.ip(host, &format!("route flush {network}/64 dev eth0")).await.map(drop)
    }

    fn hosts(&self) -> Vec<String> {
        let mut hosts = self.lan.nodes().to_vec();
        hosts.push("client".to_owned());
        hosts
    }

    async fn set_own_addresses(&self, former_prefixes: &[Prefix]) -> Result<()> {
        let prefixes = &self.prefixes;
        let mut lines = Vec::new();
        for prefix in prefixes.iter().filter(|prefix| prefix.is_preferred) {
            lines.push(format!("address replace {}1/64 dev eth0 nodad\n", prefix.network));
        }
        for former in former_prefixes.iter().filter(|former| former.is_preferred) {
            if !prefixes.iter().any(|new| new.is_preferred && new.network == former.network) {
                lines.push(format!("address del {}1/64 dev eth0\n", former.network));
            }
        }
        self.lan.ip(HOST, &lines.concat()).await
    }

    async fn start_radvd(&self) -> Result<Running> {
        let prefixes: String = self.prefixes.iter().copied().map(Prefix::config).collect();
        let config = format!(
            "interface eth0 {{\nAdvSendAdvert on; AdvManagedFlag on; AdvDefaultLifetime 1800;\n\
             MinRtrAdvInterval 3; MaxRtrAdvInterval 4;\n{prefixes}}};\n"
        );
        std::fs::write(self.folder.join("radvd.conf"), config)?;
        let mut command = self.lan.on(HOST, "setpriv");
        command
            .args(["--pdeathsig", "KILL", "--", "radvd", "--nodaemon", "--logmethod=stderr"])
            .args(["--config=radvd.conf", "--pidfile=radvd.pid"])
            .current_dir(self.folder.path());
        let mut radvd = Running::start(command)?;
        radvd.line(0, |line| line.contains("started").then_some(()), "its start", SOON).await?;
        Ok(radvd)
    }

    async fn check_learnt(&self, host: &str) -> Result<()> {
        let routes = self.ip(host, "route show dev eth0").await?;
        ensure!(routes.contains("default via fe80:"), "no default route in {routes}");
        for Prefix { network, is_preferred, has_slaac } in &self.prefixes {
            ensure!(routes.contains(&format!("{network}/64 ")), "no {network} in {routes}");
            if *has_slaac {
                let question = format!("-oneline address show dev eth0 to {network}/64 -tentative");
                let addresses = self.ip(host, &question).await?;
                let is_learnt = |line: &str| {
                    line.contains(" mngtmpaddr ") && line.contains(" deprecated ") != *is_preferred
                };
                ensure!(addresses.lines().any(is_learnt), "addresses in {network}: {addresses}");
            }
        }
        Ok(())
    }

    /// Returns what `ip -6` prints on `host`.
    async fn ip(&self, host: &str, arguments: &str) -> Result<String> {
        let mut command = self.lan.on(host, "ip");
        command.arg("-6").args(arguments.split(' '));
        output(command).await
    }

    async fn sysctl(&self, host: &str, setting: &str) -> Result<()> {
        let mut command = self.lan.on(host, "sysctl");
        command.args(["-qw", setting]);
        output(command).await.map(drop)
    }
}
