//! What health checks send, and which servers pass them.

use crate::standalone::fixture::{BOTH, Single};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use tests::cluster::SOON;
use tests::lan::netns_socket::listen;
use tests::peers::haproxy;
use tests::process::{Running, output};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

/// Writes a key of this kind and its certificate into `file`.
async fn make_certificate(file: &Path, kind: &str) -> Result<()> {
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -nodes -subj /CN=test -days 2 -keyout - -newkey".split(' '));
    openssl.args(kind.split(' '));
    Ok(std::fs::write(file, output(openssl).await?)?)
}

async fn tls_server(single: &Single, port: u16, kind: &str, options: &str) -> Result<Running> {
    let file = single.peers.path(&format!("{port}.pem"));
    make_certificate(&file, kind).await?;
    let mut command = single.peers.lan.on("n2", "setpriv");
    let words = format!("--pdeathsig KILL -- openssl s_server -www -accept {port} {options} -cert");
    command.args(words.split_whitespace()).arg(file);
    let mut server = Running::start(command)?;
    server.line(0, |line| (line == "ACCEPT").then_some(()), "its socket", SOON).await?;
    Ok(server)
}

#[tokio::test]
async fn tls_check_passes_servers_with_rare_keys_and_old_ciphers() -> Result<()> {
    const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
    const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
    let mut single = Single::backends().await?;
    let _servers = tokio::try_join!(
        tls_server(&single, 7001, P521, ""),
        tls_server(&single, 7002, P521, "-tls1_2"),
        tls_server(&single, 7003, P256, "-tls1_2 -cipher ECDHE-ECDSA-AES256-SHA384"),
        // No cipher fits its key, so no client can use it.
        tls_server(&single, 7004, P256, "-tls1_2 -cipher ECDHE-RSA-AES256-SHA384"),
    )?;
    let backends =
        [7001, 7002, 7003, 7004].map(|port| format!("{{address: 198.18.0.12, port: {port}}}"));
    let keys = |kind| {
        format!("healthCheck: {{type: {kind}, timeout: 5s}}, backends: [{}]", backends.join(", "))
    };
    single.start_balancer(&keys("tls")).await?;
    single.up(&[true, true, true, false]).await?;
    single.start_balancer(&keys("https")).await?;
    single.up(&[true, false, false, false]).await?;
    single.peers.logs("n1", &["backend is down", ":7002", "a key other than P-521"]).await?;
    single.peers.logs("n1", &["backend is down", ":7003", "a request needs TLS 1.3"]).await
}

#[tokio::test]
async fn http_check_sends_method_host_and_server_name_and_reads_the_body() -> Result<()> {
    let mut single = Single::backends().await?;
    let file = single.peers.path("server.pem");
    make_certificate(&file, "ed25519").await?;
    let configuration = format!(
        "defaults\n mode http\n timeout client 10s\nfrontend f\n bind :8003 ssl crt {}\n \
         http-request return status 200 content-type text/plain lf-string \"<%[method] %[hdr(host)] %[ssl_fc_sni]>\"\n",
        file.display()
    );
    let _haproxy = haproxy::start(&single.peers.lan, "n2", &configuration).await?;
    for (keys, is_up) in [
        ("host: 'web.example:8443', expect: '<GET web.example:8443 web.example>'", true),
        (
            "method: OPTIONS, host: a.example, sni: b.example, expect: '<OPTIONS a.example b.example>'",
            true,
        ),
        ("expect: web.example", false),
        ("expect: text/plain", false),
    ] {
        let backends = "backends: [{address: 198.18.0.12, port: 8003}]";
        single.start_balancer(&format!("healthCheck: {{type: https, {keys}}}, {backends}")).await?;
        single.up(&[is_up]).await.context(keys)?;
    }
    Ok(())
}

#[tokio::test]
async fn binary_send_and_expect_work_with_and_without_tls() -> Result<()> {
    let mut single = Single::backends().await?;
    for kind in ["tcp", "tls"] {
        // The backends answer a question mark with their name.
        let check = format!(r"healthCheck: {{type: {kind}, send: '\x3f', expect: 'b\n'}}");
        single.start_balancer(&format!("{check}, {BOTH}")).await?;
        single.up(&[false, true]).await.context(kind)?;
    }
    Ok(())
}

#[tokio::test]
async fn check_with_proxy_protocol_v1_names_its_own_addresses() -> Result<()> {
    let mut single = Single::backends().await?;
    let backend = listen(&single.peers.lan, "n2", "198.18.0.12:8003".parse()?)?;
    let keys = "proxyProtocol: v1, healthCheck: {type: connect}, backends: [{address: 198.18.0.12, port: 8003}]";
    single.start_balancer(keys).await?;
    let (stream, from) = timeout(SOON, backend.accept()).await??;
    let header = timeout(SOON, BufReader::new(stream).lines().next_line()).await??;
    let expected = format!("PROXY TCP4 {} 198.18.0.12 {} 8003", from.ip(), from.port());
    ensure!(header.as_ref() == Some(&expected), "{header:?}");
    Ok(())
}
