//! Load on a backend (`backend.rs`), directly or through a load balancer. Each kind ends by itself, with a line `result NUMBER...`.
//!
//! ```text
//! pages      COUNT clients, each a connection and a page after the other    pages a second
//! tls        the same with a TLS handshake before                           pages a second
//! download   COUNT connections that read without end                        bytes a second
//! latency    COUNT bytes there and back, also straight to the backend       added p50 and p99 in seconds
//! idle       COUNT connections that stay; `open` when all are               how many still answer in the end
//! requests   COUNT slow pages a second, whatever becomes of them            how many there were
//! ```
//!
//! Each request that fails is a line `failed START BACKEND`, with `-` if no backend has answered.

use crate::backend::END;
use crate::{now, say, written};
use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use socket2::SockRef;
use std::cell::Cell;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::time::Duration;
use tests::stats::percentile;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

/// Time before a rate is measured, in which windows and caches grow.
const WARM_UP: Duration = Duration::from_millis(300);
/// How long a request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Round trips on one way before the other has its turn.
const ROUND_TRIPS_PER_TURN: usize = 100;
/// Connections that are opened at once.
const AT_ONCE: usize = 64;

/// Runs the load of this `kind` for `time`.
pub(crate) async fn run(
    kind: &str,
    target: SocketAddr,
    count: usize,
    time: Duration,
) -> Result<()> {
    let result = match kind {
        "pages" => vec![pages(target, None, count, time).await?],
        "tls" => vec![pages(target, Some(crate::tls::client()?.into()), count, time).await?],
        "download" => vec![download(target, count, time).await?],
        "latency" => latency(target, count, time).await?,
        "idle" => vec![idle(target, count, time).await?],
        "requests" => vec![requests(target, count, time).await?],
        _ => bail!("there is no load {kind:?}"),
    };
    let numbers: Vec<_> = result.iter().map(ToString::to_string).collect();
    say(&format!("result {}", numbers.join(" ")));
    Ok(())
}

/// By how much `counter` grows in a second while `work` runs.
async fn rate(
    counter: &Cell<usize>,
    time: Duration,
    work: impl Future<Output = Result<Vec<()>>>,
) -> Result<f64> {
    let measure = async {
        sleep(WARM_UP).await;
        let (start, before) = (Instant::now(), counter.get());
        say("measures");
        sleep(time).await;
        (counter.get() - before) as f64 / start.elapsed().as_secs_f64()
    };
    tokio::select! {
        rate = measure => Ok(rate),
        ended = work => ended.and_then(|_| bail!("there is no connection")),
    }
}

async fn get(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    path: &str,
    page: &mut Vec<u8>,
) -> Result<()> {
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    // Read to EOF: the server then closes first, and the client has no sockets in TIME_WAIT.
    let ended = stream.read_to_end(page).await;
    ensure!(page.ends_with(END.as_bytes()), "the page is not whole: {ended:?}");
    Ok(())
}

async fn connect(target: SocketAddr) -> Result<TcpStream> {
    let stream = timeout(REQUEST_TIMEOUT, TcpStream::connect(target)).await??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn pages(
    target: SocketAddr,
    tls: Option<TlsConnector>,
    count: usize,
    time: Duration,
) -> Result<f64> {
    let done = Cell::new(0);
    let client = async || loop {
        let (stream, page) = (TcpStream::connect(target).await?, &mut Vec::with_capacity(256));
        match &tls {
            Some(tls) => {
                stream.set_nodelay(true)?;
                get(tls.connect(target.ip().into(), stream).await?, "/", page).await?;
            }
            None => get(stream, "/", page).await?,
        }
        done.set(done.get() + 1);
    };
    rate(&done, time, try_join_all((0..count).map(|_| client()))).await
}

async fn open(target: SocketAddr, count: usize, first: u8) -> Result<Vec<TcpStream>> {
    let one = async || {
        let mut stream = connect(target).await?;
        if first != b'D' {
            echo(&mut stream, &mut [first]).await?;
        }
        anyhow::Ok(stream)
    };
    stream::iter(0..count).map(|_| one()).buffer_unordered(AT_ONCE).try_collect().await
}

async fn echo(stream: &mut TcpStream, message: &mut [u8]) -> Result<()> {
    stream.write_all(message).await?;
    timeout(REQUEST_TIMEOUT, stream.read_exact(message)).await??;
    Ok(())
}

async fn download(target: SocketAddr, count: usize, time: Duration) -> Result<f64> {
    let (bytes, room) = (Cell::new(0), Cell::new(vec![MaybeUninit::uninit(); 1 << 20]));
    let discard = |stream: &TcpStream| {
        let mut buffer = room.take();
        // With this flag the kernel drops the data instead of copying it: tcp(7).
        let length = SockRef::from(stream).recv_with_flags(&mut buffer, nix::libc::MSG_TRUNC);
        room.set(buffer);
        length
    };
    let read = async |mut stream: TcpStream| -> Result<()> {
        stream.write_all(b"D").await?;
        SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
        loop {
            let length = stream.async_io(Interest::READABLE, || discard(&stream)).await?;
            ensure!(length > 0, "the download has ended");
            bytes.set(bytes.get() + length);
            tokio::task::yield_now().await;
        }
    };
    let streams = open(target, count, b'D').await?;
    let all = streams.into_iter().map(read).collect::<stream::FuturesUnordered<_>>();
    rate(&bytes, time, all.try_collect()).await
}

/// Alternates round trips through `target` and directly to its backend, so that changes of machine load affect both alike.
async fn latency(target: SocketAddr, count: usize, time: Duration) -> Result<Vec<f64>> {
    let (mut through, mut address) = (connect(target).await?, Vec::new());
    through.write_all(b"@").await?;
    while !address.ends_with(b"\n") {
        ensure!(timeout(REQUEST_TIMEOUT, through.read_buf(&mut address)).await?? > 0, "no backend");
    }
    let direct = connect(String::from_utf8(address)?.trim().parse()?).await?;
    let (mut ways, end) = ([(through, Vec::new()), (direct, Vec::new())], Instant::now() + time);
    let mut message = vec![b'.'; count];
    while Instant::now() < end {
        for (stream, times) in &mut ways {
            for _ in 0..ROUND_TRIPS_PER_TURN {
                let start = Instant::now();
                echo(stream, &mut message).await?;
                times.push(start.elapsed());
            }
        }
    }
    let [(_, through), (_, direct)] = ways;
    let added = |percent| {
        percentile(&through, percent).saturating_sub(percentile(&direct, percent)).as_secs_f64()
    };
    Ok([50, 99].map(added).to_vec())
}

async fn idle(target: SocketAddr, count: usize, time: Duration) -> Result<f64> {
    let streams = open(target, count, b'.').await?;
    say("open");
    sleep(time).await;
    let answers = stream::iter(streams).map(async |mut stream| {
        let answers = echo(&mut stream, &mut [b'.']).await.is_ok();
        answers && SockRef::from(&stream).set_linger(Some(Duration::ZERO)).is_ok()
    });
    Ok(answers
        .buffer_unordered(AT_ONCE)
        .filter(|succeeded| std::future::ready(*succeeded))
        .count()
        .await as f64)
}

async fn requests(target: SocketAddr, per_second: usize, time: Duration) -> Result<f64> {
    let period =
        Duration::from_secs(1).checked_div(per_second.try_into()?).context("no requests")?;
    let (mut ticks, end) = (tokio::time::interval(period), Instant::now() + time);
    let mut all = JoinSet::new();
    say("measures");
    while ticks.tick().await < end {
        all.spawn(async move {
            let (start, mut page) = (now(), Vec::new());
            let request = async { get(connect(target).await?, "/slow", &mut page).await };
            if !matches!(timeout(REQUEST_TIMEOUT, request).await, Ok(Ok(()))) {
                let page = String::from_utf8_lossy(&page);
                let backend = page.lines().find_map(|line| line.strip_prefix("Server: "));
                say(&format!("failed {} {}", written(start), backend.unwrap_or("-")));
            }
        });
    }
    Ok(all.join_all().await.len() as f64)
}
