//! Services at every limit fit into the memory of the manifest, and one past a limit costs nothing.

use anyhow::{Context, Result, ensure};
use serde_json::{Map, Value, json};
use tests::cluster::LATER;
use tests::cluster::service::NewService;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::cloud_provider;
use tests::process::{Running, output};
use types::annotations::{LOADBALANCER_IPS, WITHOUT_ENDPOINTS};
use types::limits::{
    MAX_ADDRESS_LIST_LEN, MAX_ADDRESS_PORTS, MAX_ADDRESSES, MAX_ENFORCED_SOURCE_RANGES,
    MAX_FINALIZERS, MAX_PORTS,
};

/// The limit of both manifests.
const MEMORY_LIMIT_MIB: u64 = 128;
/// `make soak` has 200.
const DEFAULT_COUNT: usize = 12;

/// Returns a Service with these many addresses and ports, and with annotations and finalizers at their limits.
fn large(number: usize, addresses: usize, ports: usize) -> NewService {
    let list: Vec<_> = (0..addresses)
        .map(|index| format!("198.19.{}.{}", number + index / 250, index % 250 + 1))
        .collect();
    let ports: Vec<_> =
        (1..=ports).map(|port| json!({"name": format!("p{port}"), "port": port})).collect();
    let names = [
        "leaseName",
        "hwaddr",
        "requestedIP",
        "loadbalancerHostname",
        "macvlanName",
        "rp_filter",
        "dhcp-lease",
    ];
    let names = names.map(|name| format!("kube-vip.io/{name}")).into_iter();
    let names = names.chain(
        ["communities", "local-pref", "med", "prepend", "next-hop"]
            .map(|name| format!("bgp.kube-vip.io/{name}")),
    );
    let mut annotations: Map<String, Value> =
        names.map(|name| (name, json!("!".repeat(1_024)))).collect();
    annotations.insert("example.com/note".to_owned(), json!("!".repeat(190_000)));
    annotations.insert("kube-vip.io/port-mappings".to_owned(), json!("!".repeat(40_000)));
    // The cloud provider adds one.
    let finalizers: Vec<_> =
        (1..MAX_FINALIZERS).map(|index| format!("{}.example/{index}", "x".repeat(63))).collect();
    let ranges = (0..MAX_ENFORCED_SOURCE_RANGES).flat_map(|index| {
        [format!("10.{}.{}.1/32", index / 256, index % 256), format!("2001:db8:{index:x}::/64")]
    });
    let ranges: Vec<_> = ranges.collect();
    NewService::called(&format!("large-{number}"))
        .annotated(WITHOUT_ENDPOINTS, "true")
        .annotated(LOADBALANCER_IPS, &format!("{:MAX_ADDRESS_LIST_LEN$}", list.join(",")))
        .with(&json!({
            "metadata": {"annotations": annotations, "finalizers": finalizers},
            "spec": {"ports": ports, "allocateLoadBalancerNodePorts": false, "loadBalancerSourceRanges": ranges},
        }))
}

fn peak_mib(process: &Running) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid()?))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("no VmHWM")?;
    Ok(line.trim_end_matches("kB").trim().parse::<u64>()? / 1_024)
}

#[tokio::test]
async fn services_at_all_limits_fit_manifest_memory_limit() -> Result<()> {
    let count =
        std::env::var("SERVICES_AT_LIMITS").map_or(Ok(DEFAULT_COUNT), |text| text.parse())?;
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let nodes = segment.nodes().to_vec();
    let node = nodes.first().context("no node")?;
    let past = segment.api.create(NAMESPACE, large(250, 500, 500)).await?;
    let mut services = Vec::new();
    for number in 0..count {
        let addresses = if number % 2 == 0 { MAX_ADDRESSES } else { MAX_ADDRESS_PORTS / MAX_PORTS };
        services.push((
            segment
                .api
                .create(NAMESPACE, large(number, addresses, MAX_ADDRESS_PORTS / addresses))
                .await?,
            addresses,
        ));
    }
    let provider = cloud_provider(segment.api.provider())?;
    // The second process lists the Services with their statuses.
    for (name, host) in [("first", 100), ("second", 101)] {
        segment.start_announcers(&[])?;
        for (service, addresses) in &services {
            assert_eq!(
                service.addresses_within(LATER * 10).await?.len(),
                *addresses,
                "{}",
                service.name
            );
        }
        segment.expose(name, &[ipv4(host)], &nodes).await?.address().await?;
        let mut status = segment.on(node, &tests::local::binary("kube-vip")?.to_string_lossy());
        status.arg("status");
        output(status).await?;
        let peak = peak_mib(segment.announcer(node)?)?;
        println!("{count} Services at every limit: the {name} announcer had at most {peak} MiB");
        ensure!(peak < MEMORY_LIMIT_MIB, "{peak} MiB");
    }
    let peak = peak_mib(&provider)?;
    println!("the cloud provider had at most {peak} MiB");
    ensure!(peak < MEMORY_LIMIT_MIB, "{peak} MiB");
    let message = past.event("LimitExceeded", LATER).await?.message.unwrap_or_default();
    ensure!(message.contains("the limit is"), "{message}");
    Ok(())
}
