//! Addresses that several nodes or Services use at once: direct server return, egress, and two Services on one address. Nodes of different
//! versions have to agree on the hash, the IDs, the blocks of ports and the conditions.

use crate::datagrams::{Datagrams, KEY, kind};
use crate::facts::{Facts, recording};
use crate::host::{on, page, serve_health, told};
use crate::objects::{add_conditions, add_service};
use announcer_core::dsr::message::Body;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use tests::cluster::service::{TestService, reported};
use tests::cluster::{LATER, SOON, SYSTEM, wait};
use tests::dsr::await_shares;
use tests::e2e_hosts::{NODES, ipv4};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::ScratchFile;
use tests::process::run;
use types::hash::hash64;
use types::status_conditions::StatusConditions;

const DSR_VIP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 100);
const AFFINITY_VIP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 101);
const EGRESS_VIP: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 102);
const EGRESS_PORTS: &str = "kube-vip.io/egress-ports";
/// The node that starts first, and so owns all addresses.
const OWNER: &str = "n1";
/// Leads the health checks of kube-proxy to the web server of the node.
const HEALTH_CHECKS: &str = "table inet proxy { chain health { type nat hook output priority -100; \
                             tcp dport 30000-32767 redirect to :80; }; }";

/// Creates a Service with one, two and three endpoints on the nodes.
async fn expose_dsr(
    segment: &BareSegment,
    name: &str,
    vip: Ipv4Addr,
    affinity: &str,
) -> Result<TestService> {
    let change = json!({
        "metadata": {"annotations": {"kube-vip.io/dsr": "true"}},
        "spec": {"externalTrafficPolicy": "Local", "sessionAffinity": affinity},
    });
    let endpoints = ["n1", "n2", "n2", "n3", "n3", "n3"].map(str::to_owned);
    segment.expose_with(name, &[vip.into()], &endpoints, &change).await
}

/// Creates a Service with a pod on each node.
async fn expose_egress(segment: &BareSegment) -> Result<TestService> {
    // It may be there already.
    run(segment.api.kubectl(&["-n", NAMESPACE, "create", "serviceaccount", "default"])).await?;
    let pods: Api<Pod> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    for (node, number) in NODES.into_iter().zip(11..) {
        segment
            .change_node(node, &json!({"spec": {"podCIDR": format!("10.244.{number}.0/24")}}))
            .await?;
        let name = format!("mail-{node}");
        let spec = json!({"nodeName": node, "containers": [{"name": "c", "image": "c"}]});
        let pod = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec}))?;
        pods.create(&PostParams::default(), &pod).await?;
        let status = json!({"status": {"podIP": format!("10.244.{number}.2")}});
        pods.patch_status(&name, &PatchParams::default(), &Patch::Merge(status)).await?;
    }
    let change = json!({"metadata": {"annotations": {"kube-vip.io/egress": "true"}}});
    segment.expose_with("mail", &[EGRESS_VIP.into()], segment.nodes(), &change).await
}

/// Has the IDs that differ from cluster to cluster written as what they are made of, by docs/development/dsr-protocol.md.
fn replace_ids(facts: &mut Facts, default_group: u64, services: &[(&str, Ipv4Addr)]) {
    let cluster = hash64(&[&default_group.to_be_bytes()[..], b"svc"].concat());
    facts.replace(&format!("{cluster:016x}"), "<hash of default group and instance>");
    facts.replace(&format!("seed {:#x}", cluster & 0xffff_ffff | 1), "seed <from the cluster ID>");
    for (uid, vip) in services {
        let id = hash64(&[uid.as_bytes(), &vip.octets()].concat()) & 0xffff_ffff;
        facts.replace(&format!("{id:08x}"), &format!("<hash of UID and {vip}>"));
    }
}

/// Adds the IDs in the messages, once all nodes offer their addresses and the others probe their ports at the owner.
async fn add_messages(facts: &mut Facts, datagrams: &Datagrams) -> Result<()> {
    let lines = wait::answer("all offers and probes", SOON, || async {
        let (mut offers, mut probes) = (BTreeSet::new(), BTreeSet::new());
        let mut health = BTreeSet::new();
        for message in datagrams.dsr_messages()? {
            let sender = format!("node {:016x} of {:016x}", message.node.0, message.cluster);
            match message.body {
                Body::Hello(hello) => {
                    let ids = hello.offers.iter();
                    offers.extend(ids.map(|id| format!("{sender} offers {:08x}", id.0)));
                    health.insert(format!("DSR hellos have kube-proxy {:?}", hello.kube_proxy));
                }
                Body::AnswerProbe(_, id, block) => {
                    probes.insert(format!("{sender} probes {:?} of {:08x}", block.ports(), id.0));
                }
                Body::Probe(_) | Body::ProbeReply(_) => {}
            }
        }
        ensure!(offers.len() == 2 * NODES.len() + 1 && probes.len() == 2, "{offers:?} {probes:?}");
        Ok(offers.into_iter().chain(probes).chain(health))
    });
    facts.extend(lines.await?);
    Ok(())
}

/// Adds how the kernel of the owner hashes, and which buckets it passes to which node.
async fn add_steering(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let lines = wait::answer("a rule for each Service and other node", SOON, || async {
        let ruleset = on(segment, OWNER, "nft", "list ruleset netdev").await?;
        let mut lines = Vec::new();
        for rule in ruleset.lines().filter_map(|line| line.get(line.find("jhash")?..)) {
            let (hash, rest) = rule.split_once(" @shares_").context("no set")?;
            let (set, verdict) = rest.split_once(' ').context("no verdict")?;
            lines.push(format!("{hash}: {verdict} with {:?}", buckets(&ruleset, set)?));
        }
        ensure!(lines.len() == 4, "{ruleset}");
        let passing_on =
            ruleset.lines().filter(|line| line.contains("ip ttl") && !line.contains("udp"));
        let ttls = passing_on.filter_map(|line| line.get(line.find("ip ttl")?..));
        lines.extend(ttls.filter(|rule| rule.contains(" 30 ")).map(str::to_owned));
        Ok(lines)
    });
    facts.extend(lines.await?);
    Ok(())
}

/// Returns the elements of the set `shares_NAME`.
fn buckets(ruleset: &str, name: &str) -> Result<BTreeSet<u16>> {
    let (_, set) = ruleset.split_once(&format!("set shares_{name} ")).context("no such set")?;
    let (_, rest) = set.split_once("elements = {").context("no elements")?;
    let (elements, _) = rest.split_once('}').context("no end of the set")?;
    elements.split(',').map(|bucket| Ok(bucket.trim().parse()?)).collect()
}

/// Adds the names of the tables, by which the next process on the node finds them.
async fn add_tables(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let tables = on(segment, OWNER, "nft", "list tables").await?;
    let ours = tables.lines().filter(|line| line.contains(".dsr") || line.contains(".egress"));
    // A table is replaced by one with the other letter.
    facts.extend(ours.map(|line| line.replace(".a-", ".<a or b>-").replace(".b-", ".<a or b>-")));
    Ok(())
}

/// Adds the names of the groups of the three Services, as the Lease of the owner has them.
async fn add_owned_groups(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    let name = format!("plndr-svcs-lock-{OWNER}");
    let owned = |lease: Option<&Lease>| {
        let owned = lease?.annotations().get("kube-vip.io/owned")?;
        (owned.matches('=').count() == 3 && !owned.contains("=0")).then(|| owned.clone())
    };
    let owned = wait::object(leases, &name, "three groups on record", SOON, owned).await?;
    facts.add(format!("Lease {name} has the groups {owned}"));
    Ok(())
}

/// Adds the status and the metrics of both features on `node`, once that has its block of ports.
async fn add_reports(facts: &mut Facts, segment: &BareSegment, node: &str) -> Result<()> {
    let (status, metrics) = wait::answer(&format!("the ports of {node}"), SOON, || async {
        let status = told(segment, node, "status").await?;
        let address = &status["egress"][0]["addresses"][0];
        ensure!(address["portCount"] == 4_096, "{status}");
        ensure!(NODES.iter().all(|node| address["ranges"][node].is_array()), "{status}");
        ensure!(status["egress"][0]["problems"] == json!([]), "{status}");
        let metrics = page(segment, node, "/metrics").await?;
        let series = ["dsr_packets_total{", "egress_ports{", "egress_port_usage_ratio{"];
        ensure!(series.iter().all(|name| metrics.contains(name)), "{metrics}");
        Ok((status, metrics))
    })
    .await?;
    for feature in ["dsr", "egress"] {
        facts.add_fields(&format!("status.{feature}"), &status[feature]);
        facts.add_metrics_of(feature, &metrics);
    }
    let pods: Api<Pod> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    let uid = pods.get(&format!("mail-{node}")).await?.uid().context("no UID")?;
    wait::answer("the UID of the pod, which init containers wait for", SOON, || async {
        ensure!(page(segment, node, "/egress").await?.contains(&uid));
        Ok(())
    })
    .await
}

/// Adds the conditions that say who had an address or a DNS name first.
async fn add_later_service(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let nodes = segment.nodes();
    segment.expose("first", &[ipv4(103)], nodes).await?.addresses().await?;
    let other_port = json!({"spec": {"ports": [{"port": 81}]}});
    let later = segment.expose_with("later", &[ipv4(103)], nodes, &other_port).await?;
    let conditions = |service: &Service| {
        let conditions = service.status.as_ref()?.conditions.as_ref()?;
        (!reported(service).is_empty()).then(|| json!(conditions))
    };
    add_conditions(facts, "Service later", &later.becomes("a condition", SOON, conditions).await?);
    let both = StatusConditions {
        shared: vec!["192.0.2.1".parse()?, "2001:db8::1".parse()?],
        dns_group: Some("web.example.org".to_owned()),
        ..StatusConditions::default()
    };
    let encoded = both.to_json("2026-01-01T00:00:00Z");
    add_conditions(facts, "encoded", &encoded);
    assert_eq!(StatusConditions::parse(serde_json::from_value(encoded)?), Some(both));
    Ok(())
}

/// Records the messages, also those of a node that restarts, of one whose kube-proxy ends, and of nodes whose last Service goes.
async fn record_messages(
    segment: &mut BareSegment,
    datagrams: &Datagrams,
    settings: &[(&str, &str)],
    services: &[&TestService],
) -> Result<()> {
    let seen = |wanted: &'static str| {
        wait::answer(wanted, SOON, move || async move {
            let messages = datagrams.dsr_messages()?;
            ensure!(messages.iter().any(|message| kind(message).contains(wanted)));
            Ok(())
        })
    };
    datagrams.record_hellos("services")?;
    segment.announcer("n3")?.signal("TERM").await?;
    segment.announcer("n3")?.ended(SOON).await?;
    segment.start_announcer("n3", settings)?;
    seen("hello Restarting").await?;
    let kube_proxy = serve_health(segment, "n2", "127.0.0.1:10256")?;
    seen("kube-proxy Healthy").await?;
    kube_proxy.abort();
    seen("kube-proxy Failing").await?;
    for service in services {
        service.delete().await?;
    }
    seen("hello Leaving").await?;
    datagrams.record_dsr_messages()
}

/// Reading the captured datagrams takes long, and must not hold up the tasks that connect the nodes to the API server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dsr_egress_and_conditions_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(NODES.len()).await?;
    for node in NODES {
        on(&segment, node, "nft", &format!("-- {HEALTH_CHECKS}")).await?;
    }
    let web = expose_dsr(&segment, "web", DSR_VIP, "None").await?;
    let sticky = expose_dsr(&segment, "sticky", AFFINITY_VIP, "ClientIP").await?;
    let mail = expose_egress(&segment).await?;
    let datagrams = Datagrams::capture(&segment, OWNER).await?;
    let key = ScratchFile::with(KEY)?;
    let key = key.path().to_string_lossy();
    let settings = [("vip_hello_key", &*key)];
    segment.start_announcer(OWNER, &settings)?;
    for vip in [DSR_VIP, AFFINITY_VIP, EGRESS_VIP] {
        tests::egress::owner(&segment, vip.into(), &[OWNER])
            .await
            .with_context(|| segment.last_lines())?;
    }
    // One after the other, so that each gets the same block in every run.
    for node in ["n2", "n3"] {
        segment.start_announcer(node, &settings)?;
        let has_block = |service: &Service| {
            service.annotations().get(EGRESS_PORTS)?.contains(node).then_some(())
        };
        mail.becomes(&format!("ports for {node}"), LATER, has_block).await?;
    }

    let mut facts = Facts::about("shared-addresses");
    for node in NODES {
        await_shares(&segment, node, "default/web", &NODES).await?;
        await_shares(&segment, node, "default/sticky", &NODES).await?;
        add_reports(&mut facts, &segment, node).await?;
    }
    let hello = datagrams.hellos()?.pop().context("no hello")?;
    let default_group = hello.candidate_groups.services.context("no default group")?;
    replace_ids(&mut facts, default_group.0, &[(&web.uid, DSR_VIP), (&sticky.uid, AFFINITY_VIP)]);
    add_messages(&mut facts, &datagrams).await?;
    add_steering(&mut facts, &segment).await?;
    add_tables(&mut facts, &segment).await?;
    add_owned_groups(&mut facts, &segment).await?;
    for service in [&web, &mail] {
        service.addresses().await?;
        add_service(&mut facts, &service.now().await?)?;
    }
    add_later_service(&mut facts, &segment).await?;
    if recording() {
        record_messages(&mut segment, &datagrams, &settings, &[&web, &sticky, &mail]).await?;
    }
    facts.settle()
}
