//! The time of a new TCP connection through the owner of an address: what the port filter adds, and what further addresses add.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};
use tests::cluster::{LATER, merge};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::on_host;
use tests::lost_nodes::nft;
use tests::stats::percentile;
use types::limits::{MAX_ADDRESSES, MAX_ENFORCED_SOURCE_RANGES};

const PORT: u16 = 90;
/// The owners take turns so often that all meet the same load of the machine.
const ROUNDS: usize = 200;
const CONNECTIONS_PER_ROUND: u32 = 100;
/// Further Services, which give the owner 513 addresses.
const OTHER_SERVICES: u8 = 16;

struct Owner {
    /// Its line in the table.
    name: String,
    segment: BareSegment,
    target: SocketAddr,
    listener: TcpListener,
}

pub(crate) async fn measure_port_filter(report: &mut Report) -> Result<()> {
    let others =
        (1..MAX_ENFORCED_SOURCE_RANGES).map(|n| format!("10.{}.{}.1/32", n / 256, n % 256));
    let ranges = Vec::from_iter(others.chain(["198.18.0.0/24".to_owned()]));
    let with_ranges = json!({"spec": {"loadBalancerSourceRanges": ranges}});
    let owners = [
        start_with_filter("without the port filter", "false", &json!({})).await?,
        start_with_filter("with the port filter", "true", &json!({})).await?,
        start_with_filter("with it, and with 1,024 source ranges", "true", &with_ranges).await?,
    ];
    report.add(compare("Time to open and close a connection", &owners)?);
    Ok(())
}

pub(crate) async fn measure_masquerade(report: &mut Report) -> Result<()> {
    for (family, address, pod) in [("IPv4", ipv4(100), ipv4(12)), ("IPv6", ipv6(100), ipv6(12))] {
        let owners = [
            start_masquerading(address, pod, 0).await?,
            start_masquerading(address, pod, OTHER_SERVICES).await?,
        ];
        let title = format!("Time to open and close a masqueraded connection, {family}");
        report.add(compare(&title, &owners)?);
    }
    Ok(())
}

/// Returns the median time of each owner, and what it takes more than the first.
fn compare(title: &str, owners: &[Owner]) -> Result<Table> {
    let mut times = vec![Vec::new(); owners.len()];
    for _ in 0..ROUNDS {
        for (owner, times) in owners.iter().zip(&mut times) {
            let (target, listener) = (owner.target, &owner.listener);
            times.push(on_host(&owner.segment, CLIENT, || time_round(target, listener))?);
        }
    }
    let median = |times: &[Duration]| {
        Unit::Microseconds.of(percentile(times, 50)) / f64::from(CONNECTIONS_PER_ROUND)
    };
    let medians = Vec::from_iter(times.iter().map(|times| median(times)));
    let first = *medians.first().context("no owner")?;
    let mut table = Table::new(title, &["median", "added"]);
    for (owner, time) in owners.iter().zip(medians) {
        table.line(owner.name.clone(), Unit::Microseconds, &[time, time - first]);
    }
    Ok(table)
}

/// Starts a node that translates the address of its Service, so conntrack and NAT are at work also without the filter.
async fn start_with_filter(name: &str, has_filter: &str, change: &Value) -> Result<Owner> {
    let target = SocketAddr::new(ipv4(100), PORT);
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.translate_like_kube_proxy(&[target.ip()]).await?;
    segment.start_announcers(&[("enable_service_security", has_filter)])?;
    expose(&segment, target.ip(), change, OTHER_SERVICES).await?;
    let listener = on_host(&segment, "n1", || Ok(TcpListener::bind(("0.0.0.0", PORT))?))?;
    Ok(Owner { name: name.to_owned(), segment, target, listener })
}

/// Starts a node that passes connections on to `pod`, an address of n2, as kube-proxy does with the policy Cluster.
async fn start_masquerading(address: IpAddr, pod: IpAddr, other_services: u8) -> Result<Owner> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let family = if address.is_ipv4() { "ip" } else { "ip6" };
    let rules = format!(
        "table {family} proxy {{
            chain services {{
                type nat hook prerouting priority dstnat
                {family} daddr {address} meta l4proto tcp dnat to {pod}
            }}
            chain to_other_nodes {{
                type nat hook postrouting priority srcnat
                ct status dnat masquerade
            }}
        }}"
    );
    nft(&segment, "n1", &rules).await?;
    segment.start_announcer("n1", &[])?;
    expose(&segment, address, &json!({}), other_services).await?;
    let listener = on_host(&segment, "n2", || Ok(TcpListener::bind((pod, PORT))?))?;
    let name = format!("addresses: {}", 1 + usize::from(other_services) * MAX_ADDRESSES);
    Ok(Owner { name, segment, target: SocketAddr::new(address, PORT), listener })
}

/// Creates the Service with `address` and `change`, and others with addresses of the same family. Waits until all are announced.
async fn expose(
    segment: &BareSegment,
    address: IpAddr,
    change: &Value,
    other_services: u8,
) -> Result<()> {
    let mut object = json!({"spec": {"ports": [{"port": PORT}]}});
    merge(&mut object, change);
    let nodes = segment.nodes();
    let mut services = vec![segment.expose_with("web", &[address], nodes, &object).await?];
    for number in 0..other_services {
        let other_address = |host: u8| match address {
            IpAddr::V4(_) => IpAddr::from([198, 19, number, host]),
            IpAddr::V6(_) => {
                IpAddr::from([0xfd98, 0x18, 0, 0, 0, 1, u16::from(number), u16::from(host)])
            }
        };
        let addresses = Vec::from_iter((1..).take(MAX_ADDRESSES).map(other_address));
        services.push(segment.expose(&format!("other-{number}"), &addresses, nodes).await?);
    }
    for service in services {
        service.addresses_within(LATER).await.with_context(|| segment.last_lines())?;
    }
    Ok(())
}

/// One thread is both ends, so no wake-up is measured. The server closes first, which leaves the ports of the client free.
fn time_round(target: SocketAddr, listener: &TcpListener) -> Result<Duration> {
    let start = Instant::now();
    for _ in 0..CONNECTIONS_PER_ROUND {
        let _client = TcpStream::connect_timeout(&target, LATER)?;
        drop(listener.accept()?);
    }
    Ok(start.elapsed())
}
