//! TCP connections to the echo port of a Service that stay open and exchange a byte every 50 ms.

use crate::lan::Lan;
use crate::lan::netns_socket;
use crate::wait::{self, LATER, SOON};
use anyhow::{Context, Result, ensure};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

const PERIOD: Duration = Duration::from_millis(50);

/// The port at which a Service repeats what it is sent.
pub const ECHO: u16 = 7;

/// Connections; they are closed when this is dropped.
#[derive(Debug, Default)]
pub struct EchoClients {
    states: Vec<Arc<Mutex<ClientState>>>,
    tasks: JoinSet<()>,
}

#[derive(Debug, Default)]
struct ClientState {
    /// When the last byte that came back was sent.
    answered: Option<Instant>,
    longest_wait: Duration,
    error: Option<io::ErrorKind>,
}

/// What has become of the connections.
#[derive(Debug, Clone, Copy, Default)]
pub struct EchoReport {
    /// Number of those that have ended.
    pub broken: usize,
    /// Longest wait for an answer since the last report.
    pub longest_wait: Duration,
}

impl EchoClients {
    /// Opens `count` more connections from `host` to each of `addresses`.
    ///
    /// # Errors
    /// One is not answered.
    pub async fn open(
        &mut self,
        lan: &Lan,
        host: &str,
        addresses: &[IpAddr],
        count: usize,
    ) -> Result<()> {
        for address in addresses.iter().flat_map(|address| std::iter::repeat_n(*address, count)) {
            let stream = connect(lan, host, address).await?;
            let state = Arc::default();
            self.tasks.spawn(talk(stream, Arc::clone(&state)));
            self.states.push(state);
        }
        Ok(())
    }

    /// Waits until each connection has got one more answer, or has ended.
    ///
    /// # Errors
    /// One hangs.
    pub async fn report(&self) -> Result<EchoReport> {
        let start = Some(Instant::now());
        wait::answer("an answer or a reset on each connection", SOON, || async {
            let hanging = self
                .states()
                .filter(|state| state.error.is_none() && state.answered < start)
                .count();
            ensure!(hanging == 0, "{hanging} of {} hang", self.states.len());
            Ok(())
        })
        .await?;
        let waits = self.states().map(|mut state| std::mem::take(&mut state.longest_wait));
        let longest_wait = waits.max().unwrap_or_default();
        Ok(EchoReport {
            broken: self.states().filter(|state| state.error.is_some()).count(),
            longest_wait,
        })
    }

    /// Checks that all connections work after `event`.
    ///
    /// # Errors
    /// One has ended, or hangs.
    pub async fn ensure_kept(&self, event: &str) -> Result<()> {
        let broken = self.report().await.with_context(|| format!("after {event}"))?.broken;
        ensure!(
            broken == 0,
            "{broken} of {} connections have ended after {event}",
            self.states.len()
        );
        Ok(())
    }

    /// Waits until all connections were reset.
    ///
    /// # Errors
    /// One goes on, or hangs.
    pub async fn await_resets(&self, event: &str) -> Result<()> {
        wait::answer(&format!("resets after {event}"), SOON, || async {
            let others: Vec<_> = self
                .states()
                .filter(|state| state.error != Some(io::ErrorKind::ConnectionReset))
                .map(|state| (state.error, state.answered.map(|at| at.elapsed())))
                .collect();
            ensure!(
                others.is_empty(),
                "{} of {} were not reset; their errors and the times since their last answers: {others:?}",
                others.len(),
                self.states.len()
            );
            Ok(())
        })
        .await
    }

    fn states(&self) -> impl Iterator<Item = MutexGuard<'_, ClientState>> {
        self.states.iter().map(|state| state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

async fn talk(mut stream: TcpStream, state: Arc<Mutex<ClientState>>) {
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        ticks.tick().await;
        let sent_at = Instant::now();
        let answer = round_trip(&mut stream).await;
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        state.error = answer.as_ref().err().map(io::Error::kind);
        let Ok(wait) = answer else { return };
        (state.answered, state.longest_wait) = (Some(sent_at), state.longest_wait.max(wait));
    }
}

/// Opens a connection from `host` to the echo port of `address`, and exchanges a first byte.
///
/// # Errors
/// It is not answered.
pub async fn connect(lan: &Lan, host: &str, address: IpAddr) -> Result<TcpStream> {
    let mut stream = netns_socket::connect(lan, host, SocketAddr::new(address, ECHO)).await?;
    timeout(SOON, round_trip(&mut stream)).await.context("no first answer")??;
    Ok(stream)
}

/// Sends a byte, and returns the time until it is back.
///
/// # Errors
/// The connection has ended.
pub async fn round_trip(stream: &mut TcpStream) -> io::Result<Duration> {
    let start = Instant::now();
    stream.write_u8(b'.').await?;
    stream.read_u8().await?;
    Ok(start.elapsed())
}

/// Sends so many mebibytes, and compares what comes back.
///
/// # Errors
/// It differs, or the connection ends or hangs.
pub async fn transfer(stream: &mut TcpStream, mebibytes: usize) -> Result<()> {
    const MEBIBYTE: usize = 1 << 20;
    // Each block begins at another place of the pattern.
    let pattern: Vec<u8> = (0..251).cycle().take(MEBIBYTE + mebibytes).collect();
    let mut received = vec![0; MEBIBYTE];
    let (mut reader, mut writer) = stream.split();
    for (number, block) in pattern.windows(MEBIBYTE).take(mebibytes).enumerate() {
        let both =
            async { tokio::try_join!(writer.write_all(block), reader.read_exact(&mut received)) };
        timeout(LATER, both).await.with_context(|| format!("mebibyte {number} hangs"))??;
        ensure!(received == block, "mebibyte {number} has come back changed");
    }
    Ok(())
}
