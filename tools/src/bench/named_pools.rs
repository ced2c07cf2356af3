//! Allocation from many named pools, compared with one pool. Both get the same Services, on an API server of their own.
//!
//! The pools select Services by label, which costs more than a request by name.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use kube::runtime::watcher;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::api_server::Bare;
use tests::audit::entries;
use tests::cluster::service::{NewService, allocated};
use tests::cluster::{LATER, SOON, wait};
use tests::footprint::PodProcess;
use tests::local::cloud_provider;
use types::annotations::IMPLEMENTATION_LABEL;

const SERVICES: u16 = 10_000;
const POOLS: u16 = 200;
/// Requests to create a Service that are under way at a time.
const AT_ONCE: usize = 32;
const ALLOCATION_TIMEOUT: Duration = Duration::from_secs(300);
/// The time with many pools should be less than this multiple of the time with one.
const MAX_RATIO: f64 = 1.2;
const ACCOUNT: &str = "kube-vip-cloud-controller";
const NAMESPACE: &str = "default";

/// What it took to give every Service an address.
struct Allocation {
    seconds: f64,
    cpu_seconds: f64,
    writes_per_service: f64,
    /// By the name of the Service.
    addresses: BTreeMap<String, IpAddr>,
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\n{SERVICES} Services with one pool");
    let one = allocate(&json!({"cidr-global": "172.20.0.0/16"})).await?;
    println!("{SERVICES} Services with {POOLS} pools");
    let many = allocate(&named_pools()).await?;
    for number in 0..SERVICES {
        let name = format!("web-{number}");
        let address = many.addresses.get(&name).with_context(|| format!("{name} is missing"))?;
        let subnet = format!("172.20.{}.", number % POOLS);
        ensure!(address.to_string().starts_with(&subnet), "{name} has {address} of another pool");
    }

    let mut table = Table::new(format!("{SERVICES} waiting Services"), &["named", "one pool"]);
    let what = "from the start of the provider to the last address";
    table.line(what, Unit::Seconds, &[many.seconds, one.seconds]);
    table.line("CPU time of the provider", Unit::Seconds, &[many.cpu_seconds, one.cpu_seconds]);
    let writes = [many.writes_per_service, one.writes_per_service];
    table.line("writes for each Service", Unit::Count, &writes);
    report.add(table);

    let mut ratios = Table::new(format!("{POOLS} named pools, compared with one pool"), &["ratio"]);
    ratios.bounded_line("time", Unit::Count, &[many.seconds / one.seconds], MAX_RATIO);
    ratios.line("CPU time of the provider", Unit::Count, &[many.cpu_seconds / one.cpu_seconds]);
    report.add(ratios);
    Ok(())
}

fn named_pools() -> Value {
    let mut data = Map::new();
    for team in 0..POOLS {
        let pool = format!("addresses: 172.20.{team}.0/24\nservices: [team=t{team}]\n");
        data.insert(format!("pool-t{team}"), pool.into());
    }
    Value::Object(data)
}

/// Creates the Services first and starts the provider afterwards, so that their creation is not measured.
async fn allocate(pools: &Value) -> Result<Allocation> {
    let bare = Bare::start_own().await?;
    bare.set_pools(pools).await?;
    stream::iter(0..SERVICES)
        .map(|number| bare.create(NAMESPACE, service(number)))
        .buffer_unordered(AT_ONCE)
        .try_for_each(|_| async { Ok(()) })
        .await?;

    let start = Instant::now();
    let mut provider = cloud_provider(bare.provider())?;
    let addresses = await_addresses(&bare).await.with_context(|| provider.last_lines())?;
    let seconds = start.elapsed().as_secs_f64();
    let cpu_seconds = PodProcess::outside(provider.pid()?).processor_time()?.as_secs_f64();
    provider.signal("TERM").await?;
    provider.ended(LATER).await?;

    let distinct: BTreeSet<_> = addresses.values().collect();
    ensure!(distinct.len() == addresses.len(), "an address was given twice");
    let what = "a whole last line of the audit log";
    let requests = wait::answer(what, SOON, || async { entries(&bare.audit_log()) }).await?;
    let writes = requests.iter().filter(|entry| {
        entry.is_from(ACCOUNT) && entry.writes("services") && !entry.is_for_status()
    });
    let writes_per_service = f64::from(u32::try_from(writes.count())?) / f64::from(SERVICES);
    Ok(Allocation { seconds, cpu_seconds, writes_per_service, addresses })
}

fn service(number: u16) -> NewService {
    // With a given cluster IP, the API server does not have to search for a free one.
    let cluster_ip = format!("10.96.{}.{}", number / 250 + 1, number % 250 + 1);
    NewService::called(&format!("web-{number}")).with(&json!({
        "metadata": {"labels": {"team": format!("t{}", number % POOLS)}},
        "spec": {"allocateLoadBalancerNodePorts": false, "clusterIP": cluster_ip},
    }))
}

async fn await_addresses(bare: &Bare) -> Result<BTreeMap<String, IpAddr>> {
    let mut addresses = BTreeMap::new();
    let note = |service: Option<&Service>| {
        if let Some(service) = service
            && let Some(address) = allocated(service).first()
        {
            addresses.insert(service.name_any(), *address);
        }
        addresses.len() == usize::from(SERVICES)
    };
    // The label is written with the address. Without the selector, this watch would first read all waiting Services.
    let served = watcher::Config::default().labels(IMPLEMENTATION_LABEL);
    let what = "an address for every Service";
    wait::objects(bare.services(NAMESPACE), served, what, ALLOCATION_TIMEOUT, note).await?;
    Ok(addresses)
}
