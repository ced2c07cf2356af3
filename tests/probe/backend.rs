//! A backend for load balancers. The first byte of a connection says what it does:
//!
//! ```text
//! a TLS handshake   the same again inside
//! GET /status/503   a web page with that status; its header `Server` is the name of this backend
//! GET /slow         the same with 200, and the last line follows 20 ms later
//! D                 data without end
//! ?                 its name in a line, then as below
//! @                 its address and port in a line, then as below
//! anything else     repeats what it gets
//! ```
//!
//! A UDP datagram is answered with the name.

use crate::say;
use anyhow::Result;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use socket2::SockRef;
use std::fs::File;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio_rustls::TlsAcceptor;

/// The first byte of a TLS handshake (RFC 8446 section 5.1).
const HANDSHAKE: u8 = 22;
/// Size of the file that is sent over and over.
const DOWNLOAD: usize = 1 << 20;
/// The last line of every page.
pub(crate) const END: &str = "end\n";

struct Backend {
    name: String,
    tls: TlsAcceptor,
    download: File,
}

/// Serves for ever.
pub(crate) async fn serve(address: SocketAddr, name: &str) -> Result<()> {
    let backend = Arc::new(Backend { name: name.to_owned(), tls: tls()?, download: download()? });
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_nodelay(true)?;
    socket.bind(address)?;
    let (listener, udp) = (socket.listen(65_535)?, UdpSocket::bind(address).await?);
    say("listens");
    let mut datagram = [0; 64];
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(dispatch(accepted?.0, Arc::clone(&backend)))),
            Ok((_, client)) = udp.recv_from(&mut datagram) => drop(udp.send_to(name.as_bytes(), client).await),
        }
    }
}

fn tls() -> Result<TlsAcceptor> {
    let chain = CertificateDer::from_pem_slice(include_bytes!("../../shared/testdata/server.pem"));
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("../../shared/testdata/server-key.pem"));
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions()?.with_no_client_auth();
    let mut config = config.with_single_cert(vec![chain?], key?)?;
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config).into())
}

/// A file in memory: sendfile(2) copies nothing, which leaves the processors to the load balancer.
fn download() -> Result<File> {
    let mut file =
        File::from(nix::sys::memfd::memfd_create("download", nix::sys::memfd::MFdFlags::empty())?);
    file.write_all(&vec![b'x'; DOWNLOAD])?;
    Ok(file)
}

async fn dispatch(mut stream: TcpStream, backend: Arc<Backend>) -> io::Result<()> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    match first {
        [HANDSHAKE] => {
            Box::pin(async { converse(backend.tls.accept(stream).await?, &backend.name).await })
                .await
        }
        [b'D'] => loop {
            let send = || {
                SockRef::from(&stream).sendfile(&backend.download, 0, NonZeroUsize::new(DOWNLOAD))
            };
            stream.async_io(Interest::WRITABLE, send).await?;
            tokio::task::yield_now().await;
        },
        [b'@'] => {
            let own = stream.local_addr()?;
            stream.read_u8().await?;
            stream
                .write_all(
                    format!("{}\n", SocketAddr::new(own.ip().to_canonical(), own.port()))
                        .as_bytes(),
                )
                .await?;
            converse(stream, &backend.name).await
        }
        _ => converse(stream, &backend.name).await,
    }
}

async fn converse(mut stream: impl AsyncRead + AsyncWrite + Unpin, name: &str) -> io::Result<()> {
    let mut buffer = vec![0; 512];
    let mut length = stream.read(&mut buffer).await?;
    if let Some(path) = buffer.get(..length).and_then(|request| request.strip_prefix(b"GET ")) {
        let status =
            path.strip_prefix(b"/status/").and_then(|rest| rest.get(..3)).unwrap_or(b"200");
        let mut page =
            format!("HTTP/1.0 {} -\r\nServer: {name}\r\n\r\n", String::from_utf8_lossy(status));
        if path.starts_with(b"/slow") {
            stream.write_all(std::mem::take(&mut page).as_bytes()).await?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        stream.write_all((page + END).as_bytes()).await?;
        return stream.flush().await;
    }
    if buffer.starts_with(b"?") {
        stream.write_all(format!("{name}\n").as_bytes()).await?;
        length = stream.read(&mut buffer).await?;
    }
    while length > 0 {
        stream.write_all(buffer.get(..length).unwrap_or_default()).await?;
        if length == buffer.len() {
            buffer.resize(64 << 10, 0);
        }
        length = stream.read(&mut buffer).await?;
    }
    Ok(())
}
