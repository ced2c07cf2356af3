//! Asks an address over and over, and says when it begins to answer and how long it fell silent.
//!
//! ```text
//! probe web ADDRESS PORT                     a web page, every 20 ms
//! probe ping ADDRESS [MILLISECONDS]          ICMP echo, every 5 ms if not said otherwise
//! probe connections ADDRESS PORT ECHO-PORT   100 new connections a second, and ten that stay
//! probe tls ADDRESS PORT                     100 TLS handshakes a second
//! probe ask ADDRESS...                       who has these? every 8 ms; whoever listens hears the answers
//! probe serve ADDRESS PORT NAME              a backend for load balancers: backend.rs
//! probe load ADDRESS PORT KIND COUNT MILLISECONDS   load on such a backend: load.rs
//! probe without FEATURES COMMAND...          COMMAND on a kernel that lacks them: older_kernel.rs
//! ```
//!
//! Prints lines, with moments in seconds since 1970:
//!
//! ```text
//! answers 1700000000.000000                  the first answer
//! silent since 1700000010.000000             no answer for a while; this was the last one
//! gap 1700000010.000000 1700000013.200000    an answer again: the last one before, the first one after
//! failed 1700000010.010000 WHY               a new connection that came to nothing
//! broken 1700000010.020000 WHY               a connection that had stood, and ended
//! ```
//!
//! `ping`, `connections` and `tls` name the moment at which a question was asked that was answered, `web` that of the answer.

mod arp;
mod backend;
mod connections;
mod gaps;
mod load;
mod older_kernel;
mod ping;
mod tls;
mod web;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::io::Write;
use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Pause between two echo requests.
const PING_PERIOD: Duration = Duration::from_millis(5);

/// What the command line asks for.
enum Wanted {
    Web(SocketAddr),
    Ping(IpAddr, Duration),
    Connections { new: SocketAddr, lasting: SocketAddr },
    Tls(SocketAddr),
    Ask(Vec<IpAddr>),
    Serve(SocketAddr, String),
    Load { kind: String, target: SocketAddr, count: usize, time: Duration },
}

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let words: Vec<_> = arguments.iter().map(String::as_str).collect();
    if let ["without", features, command @ ..] = words.as_slice() {
        return exit_code(older_kernel::run(features, command));
    }
    let ended = match wanted(&words) {
        Some(Wanted::Web(target)) => {
            web::watch(target);
            Ok(())
        }
        Some(Wanted::Ping(address, period)) => ping::watch(address, period),
        Some(Wanted::Connections { new, lasting }) => connections::watch(new, lasting),
        Some(Wanted::Tls(target)) => tls::watch(target),
        Some(Wanted::Ask(addresses)) => arp::watch(&addresses),
        Some(Wanted::Serve(address, name)) => with_many_files(backend::serve(address, &name)),
        Some(Wanted::Load { kind, target, count, time }) => {
            with_many_files(load::run(&kind, target, count, time))
        }
        None => {
            eprintln!(
                "usage: probe web ADDRESS PORT | ping ADDRESS [MILLISECONDS] | connections ADDRESS PORT ECHO-PORT | tls ADDRESS PORT | ask ADDRESS... | serve ADDRESS PORT NAME | load ADDRESS PORT KIND COUNT MILLISECONDS | without FEATURES COMMAND..."
            );
            return ExitCode::from(2);
        }
    };
    exit_code(ended)
}

fn exit_code(ended: anyhow::Result<()>) -> ExitCode {
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("the probe ends: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn wanted(words: &[&str]) -> Option<Wanted> {
    let port = |address: IpAddr, port: &str| Some(SocketAddr::new(address, port.parse().ok()?));
    let address = words.get(1)?.parse().ok()?;
    Some(match words {
        ["web", _, web] => Wanted::Web(port(address, web)?),
        ["ping", _] => Wanted::Ping(address, PING_PERIOD),
        ["ping", _, millis] => {
            Wanted::Ping(address, Duration::from_millis(millis.parse::<u64>().ok()?.max(1)))
        }
        ["connections", _, new, lasting] => {
            Wanted::Connections { new: port(address, new)?, lasting: port(address, lasting)? }
        }
        ["tls", _, tls] => Wanted::Tls(port(address, tls)?),
        ["ask", addresses @ ..] => Wanted::Ask(
            addresses.iter().map(|address| address.parse()).collect::<Result<_, _>>().ok()?,
        ),
        ["serve", _, own, name] => Wanted::Serve(port(address, own)?, (*name).to_owned()),
        ["load", _, target, kind, count, millis] => Wanted::Load {
            kind: (*kind).to_owned(),
            target: port(address, target)?,
            count: count.parse().ok()?,
            time: Duration::from_millis(millis.parse().ok()?),
        },
        _ => return None,
    })
}

/// Runs `work` with as many open files as this process may have.
fn with_many_files(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn written(at: Duration) -> String {
    format!("{}.{:06}", at.as_secs(), at.subsec_micros())
}

fn say(line: &str) {
    // Whoever listens is gone: nothing is left to do.
    if writeln!(std::io::stdout(), "{line}").and_then(|()| std::io::stdout().flush()).is_err() {
        std::process::abort();
    }
}
