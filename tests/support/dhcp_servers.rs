//! DHCP servers from Debian on the host `router`, with the DNS servers that publish their names under [`DOMAIN`].

use crate::cluster::{SOON, wait};
use crate::lan::Lan;
use crate::process::{Running, output};
use crate::scratch::ScratchFolder;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::ops::RangeInclusive;

/// The domain of all names.
pub const DOMAIN: &str = "dhcp.test";
const HOST: &str = "router";
/// Seconds of leases of Kea and ISC dhcpd; those of dnsmasq last two minutes at least.
pub const SHORT_LEASE: u64 = 20;

/// A DHCP server with its helpers. It ends with this value, and its table with it.
pub struct DhcpServer {
    processes: Vec<Running>,
    folder: ScratchFolder,
}

impl DhcpServer {
    /// Servers do not listen on an interface whose link-local address is still tentative.
    async fn prepare(lan: &Lan) -> Result<Self> {
        wait::answer("the link-local address of the router", SOON, || async {
            let mut command = lan.on(HOST, "ip");
            command.args("-6 address show dev eth0 scope link -tentative".split(' '));
            ensure!(output(command).await?.contains("fe80"));
            Ok(())
        })
        .await?;
        Ok(Self { processes: Vec::new(), folder: ScratchFolder::new()? })
    }

    /// Starts the command `line` in the folder, and waits until it prints `ready`.
    async fn start(&mut self, lan: &Lan, line: &str, ready: &str) -> Result<()> {
        let mut command = lan.on(HOST, "setpriv");
        command
            .args(["--pdeathsig", "KILL", "--"])
            .args(line.split_whitespace())
            .current_dir(self.folder.path());
        for name in ["KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR", "KEA_DHCP_DATA_DIR"] {
            command.env(name, self.folder.path());
        }
        let mut process = Running::start(command)?;
        process.line(0, |line| line.contains(ready).then_some(()), ready, SOON).await?;
        self.processes.push(process);
        Ok(())
    }

    fn write(&self, name: &str, text: &str) -> Result<()> {
        Ok(std::fs::write(self.folder.join(name), text)?)
    }

    /// dnsmasq for both families and DNS, with the last numbers of its addresses, and more `options`.
    ///
    /// # Errors
    /// It does not start.
    pub async fn dnsmasq(lan: &Lan, pool: RangeInclusive<u8>, options: &str) -> Result<Self> {
        let (first, last) = pool.into_inner();
        let options = format!(
            "--dhcp-range=198.18.0.{first},198.18.0.{last},1h --dhcp-range=fd98:18::d:{first},fd98:18::d:{last},64,1h {options}"
        );
        Self::dnsmasq_with_ranges(lan, &options).await
    }

    /// dnsmasq with only the ranges that `options` name by `--dhcp-range`.
    ///
    /// # Errors
    /// It does not start.
    pub async fn dnsmasq_with_ranges(lan: &Lan, options: &str) -> Result<Self> {
        let mut server = Self::prepare(lan).await?;
        let line = format!(
            "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --interface=eth0 --dhcp-leasefile=leases --domain={DOMAIN} \
             --local=/#/ {options}"
        );
        server.start(lan, &line, "cleared cache").await?;
        Ok(server)
    }

    /// Kea for both families, whose D2 updates a zone of BIND.
    ///
    /// # Errors
    /// One of them does not start.
    pub async fn kea(lan: &Lan) -> Result<Self> {
        let mut server = Self::prepare(lan).await?;
        server.write("zone", "$TTL 1\n@ SOA ns admin 1 60 60 600 1\n@ NS ns\nns A 198.18.0.1\n")?;
        server.write("named.conf", &format!(
            "options {{ pid-file none; session-keyfile none; recursion no; dnssec-validation no; notify no; }};\ncontrols {{}};\n\
             zone \"{DOMAIN}\" {{ type primary; file \"zone\"; allow-update {{ 127.0.0.1; }}; }};\n"
        ))?;
        server.start(lan, "named -g -n 1 -c named.conf", "all zones loaded").await?;
        let domain =
            json!({"name": format!("{DOMAIN}."), "dns-servers": [{"ip-address": "127.0.0.1"}]});
        let subnet = |subnet, pool| json!([{"id": 1, "subnet": subnet, "interface": "eth0", "pools": [{"pool": pool}]}]);
        let four = kea_config([("subnet4", subnet("198.18.0.0/24", "198.18.0.100-198.18.0.120"))]);
        let six = kea_config([
            ("subnet6", subnet("fd98:18::/64", "fd98:18::d:100-fd98:18::d:120")),
            ("preferred-lifetime", json!(SHORT_LEASE)),
            ("server-id", json!({"type": "LL", "persist": false})),
        ]);
        for (program, config) in [
            ("kea-dhcp-ddns", json!({"DhcpDdns": {"forward-ddns": {"ddns-domains": [domain]}}})),
            ("kea-dhcp4", json!({"Dhcp4": four})),
            ("kea-dhcp6", json!({"Dhcp6": six})),
        ] {
            server.write(&format!("{program}.json"), &config.to_string())?;
            server.start(lan, &format!("{program} -c {program}.json"), "_STARTED").await?;
        }
        Ok(server)
    }

    /// ISC dhcpd for both families.
    ///
    /// # Errors
    /// It does not start.
    pub async fn isc(lan: &Lan) -> Result<Self> {
        let mut server = Self::prepare(lan).await?;
        for (family, subnet) in [
            (4, "subnet 198.18.0.0 netmask 255.255.255.0 { range 198.18.0.100 198.18.0.120; }"),
            (6, "subnet6 fd98:18::/64 { range6 fd98:18::d:100 fd98:18::d:120; }"),
        ] {
            let times = ["min", "default", "max"]
                .map(|kind| format!("{kind}-lease-time {SHORT_LEASE};\n"))
                .concat();
            server.write(
                &format!("config{family}"),
                &format!("{times}dhcp-cache-threshold 0;\n{subnet}\n"),
            )?;
            server.write(&format!("leases{family}"), "")?;
            let line =
                format!("dhcpd -{family} -d --no-pid -cf config{family} -lf leases{family} eth0");
            server.start(lan, &line, "Server starting service").await?;
        }
        Ok(server)
    }

    /// The addresses in the lease file of dnsmasq.
    ///
    /// # Errors
    /// This is another server.
    pub fn leases(&self) -> Result<Vec<IpAddr>> {
        let text = std::fs::read_to_string(self.folder.join("leases"))?;
        Ok(text.lines().filter_map(|line| line.split(' ').nth(2)?.parse().ok()).collect())
    }

    /// Everything that it has logged.
    #[must_use]
    pub fn log(&self) -> Vec<String> {
        self.processes.iter().flat_map(Running::lines).collect()
    }

    /// Number of the lines of its log that contain all `words`, in any letter case.
    #[must_use]
    pub fn count(&self, words: &[&str]) -> usize {
        self.log()
            .iter()
            .filter(|line| {
                words.iter().all(|word| line.to_lowercase().contains(&word.to_lowercase()))
            })
            .count()
    }

    /// Waits until [`Self::count`] has reached `count`.
    ///
    /// # Errors
    /// It does not.
    pub async fn logs(&self, words: &[&str], count: usize) -> Result<()> {
        wait::answer(&format!("{count} lines of the DHCP server with {words:?}"), SOON, || async {
            ensure!(self.count(words) >= count, "{}", self.log().join("\n"));
            Ok(())
        })
        .await
    }

    /// Ends it, and waits until its ports are free.
    ///
    /// # Errors
    /// A process cannot be killed.
    pub async fn stop(mut self) -> Result<()> {
        for process in &mut self.processes {
            process.kill().await?;
        }
        Ok(())
    }
}

fn kea_config(of_family: impl IntoIterator<Item = (&'static str, Value)>) -> Value {
    let common = [
        ("interfaces-config", json!({"interfaces": ["eth0"]})),
        ("lease-database", json!({"type": "memfile", "persist": false})),
        ("valid-lifetime", json!(SHORT_LEASE)),
        ("renew-timer", json!(6)),
        ("rebind-timer", json!(12)),
        ("dhcp-ddns", json!({"enable-updates": true})),
        ("ddns-qualifying-suffix", json!(DOMAIN)),
        // The client identifier of kube-vip is no DUID, so the two families would be two clients that want one name.
        ("ddns-use-conflict-resolution", json!(false)),
    ];
    common.into_iter().chain(of_family).collect()
}

/// The addresses that the router's DNS server has for `host`, IPv4 first.
///
/// # Errors
/// It does not answer.
pub async fn resolve(lan: &Lan, host: &str) -> Result<Vec<IpAddr>> {
    let (mut command, name) = (lan.on(HOST, "dig"), format!("{host}.{DOMAIN}"));
    command.args(["+short", "@198.18.0.1", &name, "A", &name, "AAAA"]);
    output(command).await?.lines().map(|line| Ok(line.parse()?)).collect()
}
