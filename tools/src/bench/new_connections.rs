//! What the port filter adds to a new TCP connection through the owner of an address.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};
use tests::cluster::{LATER, merge};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::on_host;
use tests::stats::percentile;
use types::limits::{MAX_ADDRESSES, MAX_ENFORCED_SOURCE_RANGES};

const TARGET: SocketAddr = SocketAddr::new(ipv4(100), 90);
/// The owners take turns so often that all meet the same load of the machine.
const ROUNDS: usize = 200;
const CONNECTIONS_PER_ROUND: u32 = 100;
/// Further Services, which give the owner 513 addresses.
const OTHER_SERVICES: u8 = 16;

struct Owner {
    segment: BareSegment,
    listener: TcpListener,
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let others =
        (1..MAX_ENFORCED_SOURCE_RANGES).map(|n| format!("10.{}.{}.1/32", n / 256, n % 256));
    let ranges = Vec::from_iter(others.chain(["198.18.0.0/24".to_owned()]));
    let with_ranges = json!({"spec": {"loadBalancerSourceRanges": ranges}});
    let variants = [
        ("without the port filter", "false", json!({})),
        ("with the port filter", "true", json!({})),
        ("with it, and with 1,024 source ranges", "true", with_ranges),
    ];
    let mut owners = Vec::new();
    for (_, has_filter, change) in &variants {
        owners.push((start_owner(has_filter, change).await?, Vec::new()));
    }
    for _ in 0..ROUNDS {
        for (owner, times) in &mut owners {
            times.push(on_host(&owner.segment, CLIENT, || time_round(&owner.listener))?);
        }
    }
    let median = |times: &[Duration]| {
        Unit::Microseconds.of(percentile(times, 50)) / f64::from(CONNECTIONS_PER_ROUND)
    };
    let medians = Vec::from_iter(owners.iter().map(|(_, times)| median(times)));
    let without = *medians.first().context("no variant")?;
    let mut table = Table::new("Time to open and close a connection", &["median", "added"]);
    for ((name, ..), time) in variants.iter().zip(medians) {
        table.line(*name, Unit::Microseconds, &[time, time - without]);
    }
    report.add(table);
    Ok(())
}

/// Starts a node that translates the address of its Service, so conntrack and NAT are at work also without the filter.
async fn start_owner(has_filter: &str, change: &Value) -> Result<Owner> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.translate_like_kube_proxy(&[TARGET.ip()]).await?;
    segment.start_announcers(&[("enable_service_security", has_filter)])?;
    let mut object = json!({"spec": {"ports": [{"port": TARGET.port()}]}});
    merge(&mut object, change);
    let nodes = segment.nodes();
    let mut services = vec![segment.expose_with("web", &[TARGET.ip()], nodes, &object).await?];
    for number in 0..OTHER_SERVICES {
        let hosts = (1..).take(MAX_ADDRESSES);
        let addresses = Vec::from_iter(hosts.map(|host| [198, 19, number, host].into()));
        services.push(segment.expose(&format!("other-{number}"), &addresses, nodes).await?);
    }
    for service in services {
        service.addresses_within(LATER).await.with_context(|| segment.last_lines())?;
    }
    let listener = on_host(&segment, "n1", || Ok(TcpListener::bind(("0.0.0.0", TARGET.port()))?))?;
    Ok(Owner { segment, listener })
}

/// One thread is both ends, so no wake-up is measured. The server closes first, which leaves the ports of the client free.
fn time_round(listener: &TcpListener) -> Result<Duration> {
    let start = Instant::now();
    for _ in 0..CONNECTIONS_PER_ROUND {
        let _client = TcpStream::connect_timeout(&TARGET, LATER)?;
        drop(listener.accept()?);
    }
    Ok(start.elapsed())
}
