//! Sockets on another host: a socket belongs to the network that its thread was in when it was made.

use crate::lan::Lan;
use crate::wait::SOON;
use anyhow::{Context, Result, anyhow};
use nix::sched::{CloneFlags, setns};
use std::fs::File;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// A listener at `address` on the network of `host`, for a task of this process.
///
/// # Errors
/// There is no such host, or somebody listens there already.
pub fn listen(lan: &Lan, host: &str, address: SocketAddr) -> Result<TcpListener> {
    let listener = on_host(lan, host, || {
        std::net::TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"))
    })?;
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener)?)
}

/// A connection from `host` to `target`, for a task of this process.
///
/// # Errors
/// There is no such host, or nobody accepts in time.
pub async fn connect(lan: &Lan, host: &str, target: SocketAddr) -> Result<TcpStream> {
    connect_in(&lan.path(host), target).await
}

/// The same from the network namespace in the file `path`.
///
/// # Errors
/// There is no such file, or nobody accepts in time.
pub async fn connect_in(path: &str, target: SocketAddr) -> Result<TcpStream> {
    let open = if target.is_ipv4() { TcpSocket::new_v4 } else { TcpSocket::new_v6 };
    let socket = in_namespace(path, || Ok(open()?))?;
    socket.set_nodelay(true)?;
    let connected = tokio::time::timeout(SOON, socket.connect(target)).await;
    connected
        .unwrap_or_else(|late| Err(late.into()))
        .with_context(|| format!("cannot connect to {target}"))
}

/// Calls `open` on the network of `host`.
///
/// # Errors
/// There is no such host, or `open` fails.
pub fn on_host<T: Send>(
    lan: &Lan,
    host: &str,
    open: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    in_namespace(&lan.path(host), open)
}

fn in_namespace<T: Send>(path: &str, open: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let enter = move || {
        let namespace = File::open(path).with_context(|| format!("cannot open {path}"))?;
        setns(namespace, CloneFlags::CLONE_NEWNET)
            .with_context(|| format!("cannot enter {path}"))?;
        open()
    };
    let opened = std::thread::scope(|scope| scope.spawn(enter).join());
    opened.map_err(|_| anyhow!("nobody entered {path}"))?
}
