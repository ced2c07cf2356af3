//! Active health checks of one backend.

use crate::balancer::connection::{is_local_shortage, proxy_header};
use crate::net::tls;
use announcer_core::balancer::{CheckKind, HealthCheck, LoadBalancerConfig, ProxyProtocol};
use rustls::pki_types::ServerName;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

/// Limit of what is read of an HTTP response.
const MAX_RESPONSE: u64 = 64 << 10;
/// Wait for the rest of a response after its status. A server whose response is not read logs a reset.
const LINGER_TIME: Duration = Duration::from_millis(50);

/// Everything that a check depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CheckTarget {
    pub(super) check: HealthCheck,
    address: SocketAddr,
    /// Name of the backend, for SNI and the Host header.
    name: Option<String>,
    proxy_protocol: Option<ProxyProtocol>,
}

impl CheckTarget {
    /// Returns the check of `backend`; `None` where checks are off.
    pub(super) fn new(
        config: &LoadBalancerConfig,
        backend: SocketAddr,
        name: Option<&str>,
    ) -> Option<Self> {
        let check = config.health_check.clone();
        let address = SocketAddr::new(backend.ip(), check.port.unwrap_or(backend.port()));
        // Another port belongs to another server, which expects no header.
        let proxy_protocol = config.proxy_protocol.filter(|_| address == backend);
        (check.kind != CheckKind::None).then(|| Self {
            check,
            address,
            name: name.map(str::to_owned),
            proxy_protocol,
        })
    }
}

/// Checks a backend again and again.
#[derive(Debug)]
pub(super) struct Checker {
    target: CheckTarget,
    next_at: Instant,
    /// The backend has reacted to a closed connection before, so it hangs if it does not.
    reacts_to_close: bool,
    was_healthy: bool,
}

impl Checker {
    pub(super) fn new(target: CheckTarget) -> Self {
        Self { target, next_at: Instant::now(), reacts_to_close: false, was_healthy: false }
    }

    /// Waits for the time of the next check, and returns its result.
    pub(super) async fn next_result(&mut self) -> Result<(), String> {
        let HealthCheck { interval, timeout, .. } = self.target.check;
        let mut is_logged = false;
        loop {
            tokio::time::sleep_until(self.next_at).await;
            let now = Instant::now();
            self.next_at = now + interval;
            let result = self.check(now + timeout).await;
            match result {
                // Only for a healthy backend: EADDRNOTAVAIL also means that this host has no address of that family.
                Err(error) if self.was_healthy && is_local_shortage(&error) => {
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::warn!(
                            backend = %self.target.address, %error,
                            "no source port or file is left for a backend; see net.ipv4.tcp_tw_reuse and ip_local_port_range"
                        );
                    }
                }
                result => {
                    self.was_healthy = result.is_ok();
                    return result.map_err(|error| match error.kind() {
                        io::ErrorKind::TimedOut => format!("no answer within {timeout:?}"),
                        _ => error.to_string(),
                    });
                }
            }
        }
    }

    async fn check(&mut self, deadline: Instant) -> io::Result<()> {
        let CheckTarget { check, address, proxy_protocol, .. } = &self.target;
        let mut stream = timeout_at(deadline, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        if let Some(version) = proxy_protocol {
            stream.write_all(&proxy_header(*version, None)).await?;
        }
        match check.kind {
            CheckKind::None | CheckKind::Connect => Ok(()),
            CheckKind::Tcp => {
                // Data, the end of the stream and a reset all show that the process runs.
                let _ = stream.shutdown().await;
                let has_reacted = timeout_at(deadline, stream.read(&mut [0; 512])).await.is_ok();
                self.reacts_to_close |= has_reacted;
                if has_reacted == self.reacts_to_close {
                    Ok(())
                } else {
                    Err(io::ErrorKind::TimedOut.into())
                }
            }
            CheckKind::Http => self.check_http_status(stream, deadline).await,
            CheckKind::Tls | CheckKind::Https => {
                let name =
                    self.target.name.clone().and_then(|name| ServerName::try_from(name).ok());
                let name = name.unwrap_or_else(|| address.ip().into());
                let connector = tls::unverified_connector()?;
                let mut stream = timeout_at(deadline, connector.connect(name, stream)).await??;
                if check.kind == CheckKind::Https {
                    return self.check_http_status(stream, deadline).await;
                }
                let _ = timeout_at(deadline, stream.shutdown()).await;
                Ok(())
            }
        }
    }

    async fn check_http_status(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        deadline: Instant,
    ) -> io::Result<()> {
        let CheckTarget { check, address, name, .. } = &self.target;
        let host =
            name.as_ref().map_or(address.to_string(), |name| format!("{name}:{}", address.port()));
        let request = format!(
            "GET {} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: kube-vip\r\nConnection: close\r\n\r\n",
            check.path
        );
        let mut start = [0; "HTTP/1.1 200".len()];
        let exchange = async {
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            stream.read_exact(&mut start).await
        };
        timeout_at(deadline, exchange).await??;
        let (mut rest, mut sink) = (stream.take(MAX_RESPONSE), tokio::io::sink());
        let _ = tokio::time::timeout(LINGER_TIME, tokio::io::copy(&mut rest, &mut sink)).await;
        match parse_status(&start) {
            Some(status) if check.expect_status.iter().any(|range| range.contains(&status)) => {
                Ok(())
            }
            Some(status) => {
                Err(io::Error::other(format!("GET {} has status {status}", check.path)))
            }
            None => Err(io::Error::other("the answer is not HTTP/1")),
        }
    }
}

/// Returns the status at the start of a response (RFC 9112 section 4).
fn parse_status(start: &[u8]) -> Option<u16> {
    let (version, status) = std::str::from_utf8(start).ok()?.split_once(' ')?;
    status.parse().ok().filter(|_| version.starts_with("HTTP/1."))
}
