//! The keys `pool-NAME` and `peer-NAME` in `VERSION/config-map.yaml`, and what the cloud provider writes on Services of named pools.

use crate::command_line::{cloud_provider, facts_about};
use crate::facts::{Facts, files};
use crate::objects::add_service;
use anyhow::{Context, Result, anyhow, ensure};
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::ResourceExt;
use serde_json::{Value, json};
use tests::api_server::Bare;
use tests::cluster::SOON;
use tests::cluster::service::NewService;
use tests::local;
use types::bgp::peer_options::{BGP_PORT, BgpRole, PeerDistance};
use types::pools::NamedPeer;

/// Returns what each field of `peer` is taken for. No command prints that without a session.
fn peer_meaning(peer: &NamedPeer) -> Value {
    let ttl_security = match peer.options.distance {
        PeerDistance::TtlSecurity(hops) => Some(hops),
        _ => None,
    };
    let role = peer.options.role.map(|role| match role {
        BgpRole::CUSTOMER => "Customer",
        BgpRole::ROUTE_SERVER_CLIENT => "RouteServerClient",
        _ => "another",
    });
    let bfd = peer.options.bfd.map(|bfd| {
        format!("{:?} out, {:?} in, {} times", bfd.transmit, bfd.receive, bfd.multiplier)
    });
    json!({
        "address": format!("{:?}", peer.address),
        "as": peer.options.peer_as.map(|number| number.0),
        "local-as": peer.local_as.map(|number| number.0),
        "nodes": Vec::from_iter(peer.nodes.iter().map(ToString::to_string)),
        "source": peer.source.as_ref().map(|source| format!("{source:?}")),
        "router-id": peer.router_id,
        "port": Some(peer.options.port).filter(|port| *port != BGP_PORT),
        "hold-time": peer.hold_time.map(|time| time.as_secs()),
        "keepalive": peer.keepalive.map(|time| time.as_secs()),
        "password-file": peer.password_file,
        "bfd": bfd,
        "multihop": matches!(peer.options.distance, PeerDistance::Multihop(_)),
        "ttl-security": ttl_security,
        "next-hop": peer.next_hops,
        "graceful-notification": peer.options.graceful_notification,
        "role": role,
        "attributes": peer.options.attributes,
    })
}

#[tokio::test]
async fn pools_and_peers_keep_their_meaning() -> Result<()> {
    let mut facts = facts_about("config-map").await?;
    for (name, path) in files("config-map.yaml")? {
        let words = ["check", "--offline", "-o", "json", "-f", &path.to_string_lossy()];
        let ended = cloud_provider(&words).await?;
        ensure!(ended.status.success(), "{name}: {}{}", ended.stdout, ended.stderr);
        let report: Value = serde_json::from_str(&ended.stdout)?;
        for pool in report["pools"].as_array().context("no pools")? {
            let key = pool["pool"].as_str().context("no key")?;
            facts.add_values(&format!("{name}: {key}"), pool);
        }
        let config_map: ConfigMap = serde_saphyr::from_str(&std::fs::read_to_string(&path)?)?;
        for (key, value) in config_map.data.context("no data")? {
            let Some(peer) = key.strip_prefix("peer-") else { continue };
            let peer = NamedPeer::parse(peer, &value).map_err(|error| anyhow!("{key}: {error}"))?;
            facts.add_values(&format!("{name}: {key}"), &peer_meaning(&peer));
        }
    }
    facts.settle()
}

/// Services in the order of their creation, with their port and annotations. The names of these are written out, so that a change of the
/// programs' constants shows.
fn services() -> [(&'static str, u16, Value); 10] {
    [
        ("any", 80, json!({})),
        ("by-pool", 80, json!({"kube-vip.io/pool": "dmz"})),
        ("fixed", 80, json!({"kube-vip.io/loadbalancerIPs": "203.0.113.100"})),
        ("sharing-1", 80, json!({"kube-vip.io/sharing-key": "mail"})),
        ("sharing-2", 81, json!({"kube-vip.io/sharing-key": "mail"})),
        ("metallb-pool", 80, json!({"metallb.io/address-pool": "dmz"})),
        ("metallb-old-prefix", 80, json!({"metallb.universe.tf/address-pool": "dmz"})),
        ("metallb-fixed", 80, json!({"metallb.io/loadBalancerIPs": "198.51.100.14"})),
        ("metallb-sharing-1", 80, json!({"metallb.io/allow-shared-ip": "dns"})),
        ("metallb-sharing-2", 81, json!({"metallb.io/allow-shared-ip": "dns"})),
    ]
}

fn has_annotation(service: &Service, name: &str) -> Option<()> {
    service.annotations().contains_key(name).then_some(())
}

#[tokio::test]
async fn provider_writes_for_named_pools_match_recording() -> Result<()> {
    let bare = Bare::start().await?;
    let pools = json!({
        "pool-lan": "addresses: 198.51.100.8/29",
        "pool-dmz": "{addresses: '203.0.113.96/28, 2001:db8:2::100/124', auto-assign: false, announce: layer2}",
        "pool-private": "{addresses: 192.0.2.16/28, namespaces: [bank]}",
        "range-shop": "192.0.2.40-192.0.2.41",
    });
    bare.set_pools(&pools).await?;
    bare.make_namespace("shop").await?;
    let provider = local::cloud_provider(bare.provider())?;
    let mut wanted = Vec::new();
    for (name, port, annotations) in services() {
        let change = json!({"metadata": {"annotations": annotations}});
        wanted.push(("default", NewService::called(name).port(port).with(&change)));
    }
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let both = NewService::called("both").annotated("kube-vip.io/pool", "dmz").with(&both);
    wanted.extend([("default", both), ("shop", NewService::called("by-namespace"))]);
    let mut created = Vec::new();
    for (namespace, service) in wanted {
        let service = bare.create(namespace, service).await?;
        let is_served = |now: &Service| has_annotation(now, "kube-vip.io/allocated-from-pool");
        service.becomes("a pool", SOON, is_served).await.with_context(|| provider.last_lines())?;
        created.push(service);
    }
    let refused =
        NewService::called("refused").annotated("kube-vip.io/loadbalancerIPs", "192.0.2.17");
    let refused = bare.create("default", refused).await?;
    let is_refused = |now: &Service| has_annotation(now, "kube-vip.io/refused-addresses");
    refused.becomes("a refusal", SOON, is_refused).await?;
    created.push(refused);
    let mut facts = Facts::about("named-pools");
    for service in &created {
        add_service(&mut facts, &service.now().await?)?;
    }
    facts.settle()
}
