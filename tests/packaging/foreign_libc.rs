//! Both programs on hosts with another glibc: they resolve names as the host does, and load none of its libraries.

use crate::debian_host::DebianHost;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use tests::cluster::SOON;
use tests::lan::netns_socket::listen;
use tests::local::{binary, root};
use tests::peers::VIP;
use tests::process::Running;
use tokio::time::timeout;

/// No DNS server knows it. The module `myhostname` gives it 127.0.0.1.
const NAME: &str = "server.localhost";
/// Its address in /etc/hosts, where it is there.
const IN_HOSTS_FILE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const BACKEND_PORT: u16 = 8001;
const PEER_PORT: u16 = 8002;
const CLOUD_PORT: u16 = 8003;
const API_SERVER_PORT: u16 = 8004;

const START: &str = "/usr/bin/kube-vip start -c /peer.yaml";
/// Command lines, and the ports of [`NAME`] that each connects to.
const CLIENTS: [(&str, &[u16]); 4] = [
    (START, &[BACKEND_PORT, PEER_PORT]),
    ("/usr/bin/kube-vip start -c /in-cloud.yaml", &[CLOUD_PORT]),
    ("/usr/bin/kube-vip manager --services --interface eth0 --nodeName n1", &[API_SERVER_PORT]),
    ("/kube-vip-cloud-provider --OutSideCluster --secure-port=0", &[API_SERVER_PORT]),
];

fn write_files(host: &DebianHost) -> Result<()> {
    fs::copy(binary("kube-vip-cloud-provider")?, host.path("/kube-vip-cloud-provider"))?;
    host.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")?;

    let common = format!("vip: {VIP}\ninterface: eth0\nprometheusHTTPServer: {NAME}:2112");
    let peer = format!(
        "{common}
localPeer: {{id: n1, address: 198.18.0.11}}
remotePeers: [{{id: n2, address: {NAME}, port: {PEER_PORT}}}]
loadBalancers:
- {{port: 80, healthCheck: {{type: http}}, backends: [{{address: {NAME}, port: {BACKEND_PORT}}}]}}"
    );
    host.write("/peer.yaml", &peer)?;

    host.write("/in-cloud.yaml", &format!("{common}\nsingleNode: true\ncloudAPIFile: /api.yaml"))?;
    let api = format!(
        "url: https://{NAME}:{CLOUD_PORT}
look: {{name: look, url: '/{{address}}', done: {{/server: '{{node}}'}}}}
move: [{{name: move, method: POST, url: '/{{address}}/{{node}}'}}]"
    );
    host.write("/api.yaml", &api)?;
    let authority = fs::read_to_string(root().join("shared/testdata/ca.pem"))?;
    host.write("/etc/ssl/certs/ca-certificates.crt", &authority)?;

    // Without HOME, the programs find this folder by a lookup in `passwd`.
    host.write("/etc/passwd", "root:x:0:0::/home/admin:/bin/sh\n")?;
    let kubeconfig = format!(
        "clusters: [{{name: a, cluster: {{server: 'https://{NAME}:{API_SERVER_PORT}'}}}}]
users: [{{name: a, user: {{token: a}}}}]
contexts: [{{name: a, context: {{cluster: a, user: a}}}}]
current-context: a"
    );
    host.write("/home/admin/.kube/config", &kubeconfig)
}

fn set_sources(host: &DebianHost, sources: &str) -> Result<()> {
    host.write("/etc/nsswitch.conf", &format!("passwd: compat\nhosts: {sources}\n"))
}

/// Runs `line` until it has connected to all `ports` of `ip`, and checks that it has loaded no library.
async fn check_connects(host: &DebianHost, line: &str, ip: Ipv4Addr, ports: &[u16]) -> Result<()> {
    let listeners = ports.iter().map(|port| listen(&host.lan, "n1", SocketAddr::from((ip, *port))));
    let listeners = listeners.collect::<Result<Vec<_>>>()?;
    let mut program = Running::start(host.command(line))?;
    let mut connections = Vec::new();
    for (listener, port) in listeners.iter().zip(ports) {
        let accepted = timeout(SOON, listener.accept()).await;
        let failure = || format!("{line} does not reach {ip}:{port}:\n{}", program.last_lines());
        connections.push(accepted.with_context(failure)??);
    }
    let maps = fs::read_to_string(format!("/proc/{}/maps", program.pid()?))?;
    ensure!(maps.contains("kube-vip") && !maps.contains(".so"), "{line} has mapped:\n{maps}");
    program.kill().await
}

async fn check_names_resolve(release: &str) -> Result<()> {
    let host = DebianHost::with_package(release).await?;
    write_files(&host)?;

    // All three modules, with the rules that their packages write.
    let modules = "mdns4_minimal [NOTFOUND=return] resolve [!UNAVAIL=return] dns myhostname";
    set_sources(&host, &format!("files {modules}"))?;
    for (line, ports) in CLIENTS {
        check_connects(&host, line, Ipv4Addr::LOCALHOST, ports).await?;
    }

    // Of two sources that know the name, the first counts.
    host.write("/etc/hosts", &format!("{IN_HOSTS_FILE} {NAME}\n"))?;
    check_connects(&host, START, IN_HOSTS_FILE, &[BACKEND_PORT]).await?;
    set_sources(&host, "myhostname files")?;
    check_connects(&host, START, Ipv4Addr::LOCALHOST, &[BACKEND_PORT]).await?;

    // Without a getent that can be run, the modules are left out.
    host.write("/usr/bin/getent", "")?;
    check_connects(&host, START, IN_HOSTS_FILE, &[BACKEND_PORT]).await
}

#[tokio::test]
async fn names_resolve_on_debian_11_without_its_libraries() -> Result<()> {
    check_names_resolve("11").await
}

#[tokio::test]
async fn names_resolve_on_debian_13_without_its_libraries() -> Result<()> {
    check_names_resolve("13").await
}
