//! A client that watches the API with kubectl, and keeps making new connections to a Service.

use anyhow::{Context, Result, ensure};
use std::fmt;
use std::net::IpAddr;
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tests::cluster::{SYSTEM, wait};
use tests::control_planes::LONG;
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::lan::{Lan, netns_socket};
use tests::process::kubectl;
use tests::segment::echo_clients::{ECHO, connect};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The router, which repeats what it is sent.
pub(super) const BACKEND: IpAddr = ipv4(1);
const PERIOD: Duration = Duration::from_millis(100);
/// A lost SYN is repeated after a second, and counts as a failure.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
/// What a step sets off may take some seconds to reach the client.
const AFTERMATH: Duration = Duration::from_secs(8);

/// What the client has seen since the last step.
#[derive(Default)]
pub(super) struct Cost {
    pub(super) failed: usize,
    pub(super) watch_silence: Duration,
    connected: usize,
    watches_ended: usize,
    last_event_at: Option<Instant>,
    last_connection_at: Option<Instant>,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { failed, watch_silence, connected, watches_ended, .. } = self;
        write!(f, "Service: {failed} of {:>4} new connections failed; ", failed + connected)?;
        write!(
            f,
            "watch: ended {watches_ended} times, silent for {:.1} s",
            watch_silence.as_secs_f64()
        )
    }
}

#[derive(Clone, Default)]
struct SharedCost(Arc<Mutex<Cost>>);

impl SharedCost {
    fn lock(&self) -> MutexGuard<'_, Cost> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Client {
    cost: SharedCost,
    _tasks: JoinSet<Result<()>>,
}

impl Client {
    pub(super) fn start(lan: &Lan, service: IpAddr) -> Result<Self> {
        let cost = SharedCost::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(echo(netns_socket::listen(lan, "router", (BACKEND, ECHO).into())?));
        tasks.spawn(watch_leases(cost.clone()));
        tasks.spawn(connect_anew(lan.clone(), service, cost.clone()));
        Ok(Self { cost, _tasks: tasks })
    }

    /// Waits until the watch and the Service work, and returns the cost since the last call.
    pub(super) async fn await_recovery(&self) -> Result<Cost> {
        let since = Some(Instant::now() + AFTERMATH);
        wait::answer("an event and a connection", LONG, || async {
            let mut cost = self.cost.lock();
            ensure!(cost.last_event_at > since && cost.last_connection_at > since, "{cost}");
            Ok(std::mem::take(&mut *cost))
        })
        .await
    }
}

async fn echo(listener: TcpListener) -> Result<()> {
    loop {
        let (mut reader, mut writer) = listener.accept().await?.0.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

/// Some Lease of that namespace is renewed every second.
async fn watch_leases(cost: SharedCost) -> Result<()> {
    let mut last_event_at = Instant::now();
    loop {
        let mut command = kubectl(&["-n", SYSTEM, "get", "leases", "--watch-only", "-o", "name"]);
        let mut watch =
            command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(watch.stdout.take().context("no output")?).lines();
        while lines.next_line().await?.is_some() {
            let mut cost = cost.lock();
            cost.watch_silence = cost.watch_silence.max(last_event_at.elapsed());
            last_event_at = Instant::now();
            cost.last_event_at = Some(last_event_at);
        }
        cost.lock().watches_ended += 1;
        sleep(PERIOD).await;
    }
}

async fn connect_anew(lan: Lan, service: IpAddr, cost: SharedCost) -> Result<()> {
    loop {
        if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, connect(&lan, CLIENT, service)).await {
            let mut cost = cost.lock();
            cost.connected += 1;
            cost.last_connection_at = Some(Instant::now());
        } else {
            cost.lock().failed += 1;
        }
        sleep(PERIOD).await;
    }
}
