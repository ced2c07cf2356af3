//! A home network: nodes, a router with NAT and a firewall, and a host outside.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use tests::cluster::service::TestService;
use tests::cluster::{SOON, merge, wait};
use tests::l2_cluster::{BareSegment, netns_socket};
use tests::process::{Running, output};
use tests::scratch::ScratchFolder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use types::annotations::{FORWARD_UPNP, PORT_MAPPINGS};
use types::port_mapping::Method;

/// miniupnpd takes addresses for documentation as private. This one exists only between two namespaces.
pub(crate) const PUBLIC: IpAddr = IpAddr::V4(Ipv4Addr::new(11, 0, 0, 1));
pub(crate) const ENABLED: [(&str, &str); 2] =
    [("enable_upnp", "true"), ("enable_service_security", "true")];

const FIREWALL: &str = r#"table inet filter {
    chain miniupnpd { }
    chain prerouting_miniupnpd { }
    chain postrouting_miniupnpd { }
    chain input { type filter hook input priority 0; }
    chain forward { type filter hook forward priority 0; ct state established,related accept; jump miniupnpd; reject; }
    chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
    chain postrouting { type nat hook postrouting priority 100; meta nfproto ipv4 oifname "to-outside" masquerade; }
}"#;

pub(crate) struct Home {
    daemon: Option<Running>,
    pub(crate) segment: BareSegment,
    folder: ScratchFolder,
}

impl Home {
    /// The network, without announcers and without a daemon on the router.
    pub(crate) async fn make(nodes: usize) -> Result<Self> {
        let mut segment = BareSegment::make(nodes).await?;
        segment.add_beyond("outside").await?;
        let home = Self { daemon: None, segment, folder: ScratchFolder::new()? };
        home.set_external_address("11.0.0.1").await?;
        home.run("outside", "ip", "addr add 11.0.0.2/24 dev eth0").await?;
        home.run("router", "nft", FIREWALL).await?;
        Ok(home)
    }

    pub(crate) async fn run(&self, host: &str, program: &str, arguments: &str) -> Result<String> {
        let mut command = self.segment.on(host, program);
        if program == "nft" {
            command.arg(arguments)
        } else {
            command.args(arguments.split(' '))
        };
        output(command).await
    }

    pub(crate) async fn set_external_address(&self, address: &str) -> Result<()> {
        self.run("router", "ip", "-4 addr flush dev to-outside").await?;
        self.run("router", "ip", &format!("addr add {address}/24 dev to-outside")).await.map(drop)
    }

    /// Starts miniupnpd with an empty table, so that `method` is the first that works. Port 22 is forbidden.
    pub(crate) async fn start_router(&mut self, method: Method, secure: bool) -> Result<()> {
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
        let mut command = self.segment.on("router", "setpriv");
        command
            .args(["--pdeathsig", "KILL", "--", "miniupnpd", "-d", "-f"])
            .arg(self.folder.join("config"));
        command.arg("-P").arg(self.folder.join("pid"));
        self.daemon = Some(Running::start(command)?);
        wait::answer("the last socket of miniupnpd", SOON, || async {
            let sockets = self.run("router", "ss", "-lun").await?;
            ensure!(sockets.contains("[::]:5351"), "{sockets}");
            Ok(())
        })
        .await
    }

    /// How many lines of miniupnpd contain `text`.
    pub(crate) fn logged(&self, text: &str) -> usize {
        self.daemon.iter().flat_map(Running::lines).filter(|line| line.contains(text)).count()
    }

    /// Waits for `count` more such lines.
    pub(crate) async fn await_more(&self, text: &str, count: usize) -> Result<()> {
        let expected = self.logged(text) + count;
        wait::answer(text, SOON, || async {
            (self.logged(text) >= expected).then_some(()).context("too few")
        })
        .await
    }

    /// Adds what the programs said to an error.
    pub(crate) fn explained(&self, result: Result<()>) -> Result<()> {
        result.with_context(|| {
            let router = self.daemon.as_ref().map(Running::last_lines).unwrap_or_default();
            format!("{}\nrouter:\n{router}", self.segment.last_lines())
        })
    }

    /// A Service that asks for port mappings.
    pub(crate) async fn expose(
        &self,
        name: &str,
        vips: &[IpAddr],
        ports: &[u16],
        annotations: Value,
    ) -> Result<TestService> {
        let mut change = with_ports(ports);
        merge(&mut change, &annotated(json!({FORWARD_UPNP: "true"})));
        merge(&mut change, &annotated(annotations));
        self.segment.expose_with(name, vips, self.segment.nodes(), &change).await
    }

    /// The node that answers the host outside.
    pub(crate) async fn fetch(&self, address: IpAddr, port: u16) -> Result<String> {
        let mut stream =
            netns_socket::connect(&self.segment, "outside", (address, port).into()).await?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
        let mut page = String::new();
        tokio::time::timeout(SOON, stream.read_to_string(&mut page)).await??;
        Ok(page.split_once("answered by ").context("no page")?.1.trim().to_owned())
    }

    /// Waits until the firewall lets `count` ports in.
    pub(crate) async fn await_open_ports(&self, count: usize) -> Result<()> {
        wait::answer(&format!("{count} open ports"), SOON, || async {
            let rules = self.run("router", "nft", "list chain inet filter miniupnpd").await?;
            ensure!(rules.matches("accept").count() == count, "{rules}");
            Ok(())
        })
        .await
    }
}

pub(crate) fn annotated(annotations: Value) -> Value {
    json!({"metadata": {"annotations": annotations}})
}

/// Port 53 is for UDP.
pub(crate) fn with_ports(ports: &[u16]) -> Value {
    let port = |port: &u16| json!({"name": format!("p{port}"), "port": port, "protocol": if *port == 53 { "UDP" } else { "TCP" }});
    json!({"spec": {"ports": ports.iter().map(port).collect::<Vec<_>>()}})
}

/// The entries of the status, such as `11.0.0.1 Proxy [80]`.
pub(crate) fn ingress(service: &Service) -> Vec<String> {
    let entries =
        service.status.clone().and_then(|it| it.load_balancer?.ingress).unwrap_or_default();
    let texts = entries.into_iter().map(|it| {
        let ports: Vec<_> = it.ports.iter().flatten().map(|it| it.port).collect();
        format!("{} {} {ports:?}", it.ip.unwrap_or_default(), it.ip_mode.unwrap_or_default())
    });
    texts.collect()
}

/// Waits until the Service records these mappings, and returns its status.
pub(crate) async fn await_record(service: &TestService, record: &str) -> Result<Vec<String>> {
    let found = |it: &Service| {
        (it.annotations().get(PORT_MAPPINGS).map_or("", String::as_str) == record)
            .then(|| ingress(it))
    };
    service.becomes(&format!("the record {record:?}"), SOON, found).await
}

/// Checks that the first Warning with `reason` contains `text`.
pub(crate) async fn await_warning(service: &TestService, reason: &str, text: &str) -> Result<()> {
    let event = service.event(reason, SOON).await?;
    ensure!(
        event.type_.as_deref() == Some("Warning")
            && event.message.as_ref().is_some_and(|it| it.contains(text)),
        "expected {text:?}: {event:?}"
    );
    Ok(())
}
