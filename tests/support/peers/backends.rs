//! Backends of a load balancer, and their clients: the probe (tests/probe), and connections of this process.

use crate::cluster::{LATER, SOON};
use crate::e2e_hosts::CLIENT;
use crate::lan::Lan;
use crate::lan::netns_socket::connect;
use crate::process::Running;
use crate::process::dies_with_us;
use crate::segment::reachability::probe;
use anyhow::{Context, Result, ensure};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

fn start_probe(lan: &Lan, host: &str, arguments: &[&str]) -> Result<Running> {
    let mut command = lan.on(host, "setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(probe()?).args(arguments);
    Running::start(command)
}

/// Like [`serve`], in the network of the process `pid`.
///
/// # Errors
/// The port is taken.
pub async fn serve_beside(pid: &str, port: u16) -> Result<Running> {
    let mut command = dies_with_us(Path::new("nsenter"));
    command.arg(format!("--net=/proc/{pid}/ns/net")).arg(probe()?).args([
        "serve",
        "::",
        &port.to_string(),
        "pod",
    ]);
    let mut backend = Running::start(command)?;
    backend.line(0, |line| (line == "listens").then_some(()), "its socket", SOON).await?;
    Ok(backend)
}

/// Starts a backend called `name` on `port` of all addresses of `host`, and waits until it listens.
///
/// # Errors
/// The port is taken.
pub async fn serve(lan: &Lan, host: &str, port: u16, name: &str) -> Result<Running> {
    let mut backend = start_probe(lan, host, &["serve", "::", &port.to_string(), name])?;
    backend.line(0, |line| (line == "listens").then_some(()), "its socket", SOON).await?;
    Ok(backend)
}

/// A load of the probe on the client.
#[derive(Debug)]
pub struct Load(Running);

impl Load {
    /// Starts the load of this `kind`.
    ///
    /// # Errors
    /// The probe is not built.
    pub fn start(
        lan: &Lan,
        kind: &str,
        target: SocketAddr,
        count: usize,
        time: Duration,
    ) -> Result<Self> {
        let words =
            format!("load {} {} {kind} {count} {}", target.ip(), target.port(), time.as_millis());
        start_probe(lan, CLIENT, &words.split(' ').collect::<Vec<_>>()).map(Self)
    }

    /// Waits until it has begun to measure, or has opened all connections.
    ///
    /// # Errors
    /// It fails before.
    pub async fn begun(&mut self) -> Result<()> {
        let has_begun = |line: &str| ["measures", "open"].contains(&line).then_some(());
        self.0.line(0, has_begun, "the begin of the load", LATER).await
    }

    /// Waits for its end, and returns its figures.
    ///
    /// # Errors
    /// It fails before.
    pub async fn result(&mut self) -> Result<Vec<f64>> {
        let numbers = |line: &str| {
            line.strip_prefix("result ")?.split(' ').map(|number| number.parse().ok()).collect()
        };
        self.0.line(0, numbers, "the result of the load", LATER).await
    }

    /// The requests that have failed: when each began, since 1970, and the backend that had begun to answer it.
    #[must_use]
    pub fn failures(&self) -> Vec<(Duration, Option<String>)> {
        let failure = |line: &String| {
            let (start, backend) = line.strip_prefix("failed ")?.split_once(' ')?;
            let start = Duration::try_from_secs_f64(start.parse().ok()?).ok()?;
            Some((start, (backend != "-").then(|| backend.to_owned())))
        };
        self.0.lines().iter().filter_map(failure).collect()
    }
}

/// A connection to a backend that stays.
#[derive(Debug)]
pub struct Session {
    /// Its socket.
    pub stream: TcpStream,
    /// The name of the backend.
    pub backend: String,
}

impl Session {
    /// Connects from the client.
    ///
    /// # Errors
    /// No backend answers.
    pub async fn open(lan: &Lan, target: SocketAddr) -> Result<Self> {
        Self::open_from(lan, CLIENT, target).await
    }

    /// Connects from `host`.
    ///
    /// # Errors
    /// No backend answers.
    pub async fn open_from(lan: &Lan, host: &str, target: SocketAddr) -> Result<Self> {
        let mut stream = connect(lan, host, target).await?;
        stream.write_all(b"?").await?;
        let mut name = Vec::new();
        while !name.ends_with(b"\n") {
            let length = timeout(SOON, stream.read_buf(&mut name)).await.context("no answer")??;
            ensure!(length > 0, "the connection was closed");
        }
        Ok(Self { stream, backend: String::from_utf8(name)?.trim().to_owned() })
    }

    /// Opens `count` of them, one after the other.
    ///
    /// # Errors
    /// One is not answered.
    pub async fn open_many(lan: &Lan, target: SocketAddr, count: usize) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for _ in 0..count {
            all.push(Self::open(lan, target).await?);
        }
        Ok(all)
    }

    /// Sends a byte, and waits until it is back.
    ///
    /// # Errors
    /// The connection has ended.
    pub async fn echo(&mut self) -> Result<()> {
        self.stream.write_all(b".").await?;
        timeout(SOON, self.stream.read_u8()).await.context("no answer")??;
        Ok(())
    }

    /// Waits until the other side ends the connection; nothing is sent meanwhile.
    ///
    /// # Errors
    /// It stays open.
    pub async fn closed(&mut self) -> Result<()> {
        let read = timeout(SOON, self.stream.read_u8()).await.context("it stays open")?;
        ensure!(read.is_err(), "something was sent");
        Ok(())
    }
}
