//! Active health checks of one backend.

use crate::balancer::connection::{is_local_shortage, proxy_header};
use crate::net::tls;
use announcer_core::balancer::tls_hello::{self, client_hello, is_server_hello};
use announcer_core::balancer::{CheckKind, HealthCheck, LoadBalancerConfig, ProxyProtocol};
use rustls::pki_types::ServerName;
use socket2::SockRef;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::client::TlsStream;

/// Limit of what is read of an answer.
const MAX_ANSWER: u64 = 64 << 10;
/// Wait for the rest of an answer after what was expected. A server whose answer is not read logs a reset.
const LINGER_TIME: Duration = Duration::from_millis(50);

/// Everything that a check depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CheckTarget {
    pub(super) check: HealthCheck,
    address: SocketAddr,
    /// Name of the backend, for SNI and the Host header.
    name: Option<String>,
    proxy_protocol: Option<ProxyProtocol>,
}

impl CheckTarget {
    /// Returns the check of `backend`; `None` where there is no active one.
    pub(crate) fn new(
        config: &LoadBalancerConfig,
        backend: SocketAddr,
        name: Option<&str>,
    ) -> Option<Self> {
        let check = config.health_check.clone();
        let address = SocketAddr::new(backend.ip(), check.port.unwrap_or(backend.port()));
        // Another port belongs to another server, which expects no header.
        let proxy_protocol = config.proxy_protocol.filter(|_| address == backend);
        check.kind.is_active().then(|| Self {
            check,
            address,
            name: name.map(str::to_owned),
            proxy_protocol,
        })
    }
}

/// Checks a backend again and again.
#[derive(Debug)]
pub(crate) struct Checker {
    target: CheckTarget,
    next_at: Instant,
    /// The backend has reacted to a closed connection before, so it hangs if it does not.
    reacts_to_close: bool,
    /// The backend speaks a TLS that rustls does not, so a handshake is only begun.
    has_other_tls: bool,
    was_healthy: bool,
}

impl Checker {
    pub(crate) fn new(target: CheckTarget) -> Self {
        Self {
            target,
            next_at: Instant::now(),
            reacts_to_close: false,
            has_other_tls: false,
            was_healthy: false,
        }
    }

    /// Waits for the time of the next check, and returns its result.
    pub(crate) async fn next_result(&mut self) -> Result<(), String> {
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
                            "no source port or file descriptor is left for a backend; check \
                             net.ipv4.tcp_tw_reuse, ip_local_port_range and ulimit -n"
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
        let target = &self.target;
        match target.check.kind {
            CheckKind::None | CheckKind::Passive => Ok(()),
            CheckKind::HalfOpen => connect_half_open(target.address, deadline).await,
            CheckKind::Connect => target.connect(deadline).await.map(drop),
            CheckKind::Tcp if target.check.expect.is_empty() => self.check_reaction(deadline).await,
            CheckKind::Tls if target.check.expect.is_empty() => {
                self.check_handshake(deadline).await
            }
            CheckKind::Tcp | CheckKind::Http => {
                target.exchange(target.connect(deadline).await?, deadline).await
            }
            CheckKind::Tls | CheckKind::Https => {
                let stream = target.connect_tls(deadline).await.map_err(explain_incompatible)?;
                target.exchange(stream, deadline).await
            }
        }
    }

    /// Checks that the server reacts to a closed connection, if it has done so before.
    async fn check_reaction(&mut self, deadline: Instant) -> io::Result<()> {
        let mut stream = self.target.connect(deadline).await?;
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

    async fn check_handshake(&mut self, deadline: Instant) -> io::Result<()> {
        if !self.has_other_tls {
            match self.target.connect_tls(deadline).await {
                Ok(mut stream) => {
                    let _ = timeout_at(deadline, stream.shutdown()).await;
                    return Ok(());
                }
                Err(error) if tls::is_incompatible(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let result = self.target.exchange_hellos(deadline).await;
        self.has_other_tls = result.is_ok();
        result
    }
}

impl CheckTarget {
    fn server_name(&self) -> ServerName<'static> {
        let name = self.check.server_name().or(self.name.as_deref());
        let name = name.and_then(|name| ServerName::try_from(name.to_owned()).ok());
        name.unwrap_or_else(|| self.address.ip().into())
    }

    async fn connect(&self, deadline: Instant) -> io::Result<TcpStream> {
        let mut stream = timeout_at(deadline, TcpStream::connect(self.address)).await??;
        stream.set_nodelay(true)?;
        if let Some(version) = self.proxy_protocol {
            // Version 1 has no header for a local connection, and servers may refuse UNKNOWN (section 2.1 of its specification).
            let own =
                (version == ProxyProtocol::V1).then_some((stream.local_addr()?, self.address));
            stream.write_all(&proxy_header(version, own)).await?;
        }
        Ok(stream)
    }

    async fn connect_tls(&self, deadline: Instant) -> io::Result<TlsStream<TcpStream>> {
        let (stream, connector) = (self.connect(deadline).await?, tls::unverified_connector()?);
        timeout_at(deadline, connector.connect(self.server_name(), stream)).await?
    }

    /// Checks that the server begins a TLS handshake.
    async fn exchange_hellos(&self, deadline: Instant) -> io::Result<()> {
        let (mut stream, name) = (self.connect(deadline).await?, self.server_name());
        let name = matches!(name, ServerName::DnsName(_)).then(|| name.to_str());
        stream.write_all(&client_hello(name.as_deref())).await?;
        let mut answer = [0; tls_hello::ANSWER_LENGTH];
        timeout_at(deadline, stream.read_exact(&mut answer)).await??;
        let refused = || io::Error::other("the server refuses the TLS handshake");
        is_server_hello(answer).then_some(()).ok_or_else(refused)
    }

    /// Sends the HTTP request, or the text of `send`, and judges the answer.
    async fn exchange(
        &self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        deadline: Instant,
    ) -> io::Result<()> {
        let Self { check, address, name, .. } = self;
        let is_http = check.kind.is_http();
        let backend =
            name.as_ref().map_or(address.to_string(), |name| format!("{name}:{}", address.port()));
        let request = is_http.then(|| check.http_request(&backend));
        let mut start = vec![0; if is_http { "HTTP/1.1 200".len() } else { 0 }];
        let begin = async {
            stream.write_all(request.as_ref().map_or(&check.send, String::as_bytes)).await?;
            stream.flush().await?;
            if is_http { stream.read_exact(&mut start).await } else { Ok(0) }
        };
        timeout_at(deadline, begin).await??;
        let (mut rest, mut sink) = (stream.take(MAX_ANSWER), tokio::io::sink());
        let result = match is_http.then(|| check.check_status(&start)) {
            Some(Err(error)) => Err(io::Error::other(error)),
            _ => read_expected(&mut rest, check, start, deadline).await,
        };
        let _ = tokio::time::timeout(LINGER_TIME, tokio::io::copy(&mut rest, &mut sink)).await;
        result
    }
}

/// Waits for the SYN-ACK of `address`, and answers it with a reset.
async fn connect_half_open(address: SocketAddr, deadline: Instant) -> io::Result<()> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // The kernel holds the last ACK of the handshake back for 200 ms, and the socket is closed long before.
    SockRef::from(&socket).set_tcp_quickack(false)?;
    SockRef::from(&socket).set_linger(Some(Duration::ZERO))?;
    timeout_at(deadline, socket.connect(address)).await?.map(drop)
}

/// Reads more of `answer` until it has what `check` expects. The error does not quote it: it may repeat a password of the request.
async fn read_expected(
    stream: &mut (impl AsyncRead + Unpin),
    check: &HealthCheck,
    mut answer: Vec<u8>,
    deadline: Instant,
) -> io::Result<()> {
    let part = if check.kind.is_http() { "body" } else { "answer" };
    while !check.is_expected_in(&answer) {
        answer.reserve(4 << 10);
        match timeout_at(deadline, stream.read_buf(&mut answer)).await {
            Ok(Ok(1..)) => {}
            Ok(Err(error)) if answer.is_empty() => return Err(error),
            Err(elapsed) if answer.is_empty() => return Err(elapsed.into()),
            _ => {
                let expected = check.expect.escape_ascii();
                return Err(io::Error::other(format!("the {part} does not contain {expected}")));
            }
        }
    }
    Ok(())
}

fn explain_incompatible(error: io::Error) -> io::Error {
    if !tls::is_incompatible(&error) {
        return error;
    }
    io::Error::other(format!(
        "{error}; a request needs TLS 1.3, or 1.2 with ECDHE, GCM or ChaCha20, and a key other \
         than P-521; for other servers use the type tls without expect"
    ))
}
