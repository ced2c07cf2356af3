//! What announcers share or inherit for pools: the names of groups, the Leases of subnets, the routing to a gateway, and the files with the
//! passwords of peers.

use crate::facts::Facts;
use crate::host::{on, told};
use crate::objects::add_leases;
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{ANNOUNCER_LEASE, LATER, SOON, SYSTEM, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::routers::{Program, Router, neighbor};
use tests::scratch::ScratchFolder;
use types::bgp::AsNumber;

fn leases(segment: &BareSegment) -> Api<Lease> {
    Api::namespaced(segment.api.client.clone(), SYSTEM)
}

/// Moves n2 to a segment of its own, with the subnet 198.19.7.0/24.
async fn move_to_second_subnet(segment: &BareSegment) -> Result<()> {
    segment.ip("lan", "link add br1 up type bridge\nlink set p-n2 master br1\n").await?;
    let addresses = "address flush dev eth0 scope global\n\
                     address add 198.19.7.12/24 dev eth0\n\
                     route replace default via 198.19.7.1\n";
    segment.ip("n2", addresses).await?;
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    let status =
        json!({"status": {"addresses": [{"type": "InternalIP", "address": "198.19.7.12"}]}});
    nodes.patch_status("n2", &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}

/// Adds the name of the group of each Service, once n1 has them all on record. Hellos carry the hash of that name.
async fn add_groups(facts: &mut Facts, segment: &BareSegment, count: usize) -> Result<()> {
    let lines = wait::answer("the groups of n1 in its Lease", LATER, || async {
        let status = segment.status_of("n1").await?;
        // Until the Leases of the subnets have arrived, the groups have other names.
        let mut candidates = status.candidates.iter().filter_map(|entry| entry.nodes.as_ref());
        ensure!(candidates.any(|nodes| *nodes == ["n2"]), "{:?}", status.candidates);
        let lease = leases(segment).get(&format!("{ANNOUNCER_LEASE}-n1")).await?;
        let owned = lease.annotations().get("kube-vip.io/owned").context("no groups")?;
        let mut lines = Vec::new();
        for group in status.groups.iter().filter(|group| group.ours) {
            for service in group.addresses.iter().flat_map(|address| &address.services) {
                ensure!(owned.contains(&format!("{}=", group.group)), "{owned} lacks {service}");
                lines.push(format!("Service {service} is in the group {}", group.group));
            }
        }
        ensure!(lines.len() == count, "{lines:?}");
        Ok(lines)
    });
    facts.extend(lines.await?);
    Ok(())
}

/// Has the identity of the cluster written as a placeholder, and adds where the Lease for Services notes its own UID.
async fn add_identity(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let with_uid = |lease: Option<&Lease>| {
        let lease = lease?;
        (lease.annotations().get("kube-vip.io/lease-uid") == lease.metadata.uid.as_ref())
            .then_some(())
    };
    wait::object(leases(segment), ANNOUNCER_LEASE, "its own UID", LATER, with_uid).await?;
    facts.add(format!("Lease {ANNOUNCER_LEASE} has its UID in kube-vip.io/lease-uid"));
    let status = told(segment, "n1", "status").await?.to_string();
    let (_, rest) = status.split_once("plndr-svcs-lock#").context("no identity")?;
    facts.replace(rest.get(..8).context("a short identity")?, "<cluster>");
    Ok(())
}

#[tokio::test]
async fn group_names_and_subnet_leases_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    move_to_second_subnet(&segment).await?;
    let pools = json!({
        "pool-edge": "{addresses: 203.0.113.96/28, nodes: [kubernetes.io/hostname=n1]}",
        "pool-lan": "{addresses: 198.18.0.112/29, announce: layer2}",
        "pool-auto": "{addresses: 198.18.0.120/29, interface: auto}",
    });
    segment.api.set_pools(&pools).await?;
    let of_n1 = [
        ("in-subnet", ipv4(100), json!({})),
        ("auto", ipv4(101), json!({"kube-vip.io/serviceInterface": "auto"})),
        ("pool", "203.0.113.100".parse()?, json!({})),
        ("pool-and-lease", "203.0.113.101".parse()?, json!({"kube-vip.io/leaseName": "own"})),
        (
            "pool-and-alone",
            "203.0.113.102".parse()?,
            json!({"kube-vip.io/forcePerServiceElection": "true"}),
        ),
        ("pool-in-subnet", ipv4(113), json!({})),
        ("pool-auto", ipv4(121), json!({})),
    ];
    let others = [
        ("other-subnet", "198.19.7.100".parse()?, json!({})),
        ("refused", ipv4(102), json!({"kube-vip.io/refused-addresses": "198.18.0.102"})),
        ("unknown-pool", ipv4(103), json!({"kube-vip.io/announced-by-pool": "198.18.0.103"})),
    ];
    for (name, address, annotations) in of_n1.iter().chain(&others) {
        let change = json!({"metadata": {"annotations": annotations}});
        segment.expose_with(name, &[*address], segment.nodes(), &change).await?;
    }
    segment.start_announcers(&[])?;

    let mut facts = Facts::about("pool-groups");
    add_identity(&mut facts, &segment).await?;
    add_groups(&mut facts, &segment, of_n1.len()).await?;
    let mut status = told(&segment, "n1", "status").await?;
    for entry in status["candidates"].as_array_mut().into_iter().flatten() {
        // Its keys are sentences.
        *entry.get_mut("lacking").context("no field lacking")? = json!({});
    }
    facts.add_fields("status.candidates", &status["candidates"]);
    for service in segment.status_of("n1").await?.services {
        if let Some(cause) = service.cause {
            facts.add(format!("Service {} is not announced by n1: {cause}", service.service));
        }
    }
    for node in segment.nodes() {
        let name = format!("{ANNOUNCER_LEASE}.subnets.{node}");
        let lease = leases(&segment).get(&name).await?;
        facts.add_values(&format!("Lease {name} labels"), &json!(lease.labels()));
        let subnets = lease.annotations().get("kube-vip.io/subnets").context("no subnets")?;
        facts.add(format!("Lease {name} has the subnets {subnets}"));
        add_leases(&mut facts, &segment.api.client, &[&name]).await?;
    }
    facts.settle()
}

/// Returns what the kernel of n1 has for a gateway. The next process finds its marks, and the former `rp_filter`, in the rules and routes.
async fn gateway_routing(segment: &BareSegment) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for family in ["-4", "-6"] {
        let rules = on(segment, "n1", "ip", &format!("{family} rule")).await?;
        let ours = rules.lines().filter(|rule| rule.contains("fwmark"));
        lines.extend(ours.map(|rule| format!("rule {family} {rule}")));
        let routes = on(segment, "n1", "ip", &format!("{family} route show table all")).await?;
        let ours = routes.lines().filter(|route| route.contains("table 2119"));
        lines.extend(ours.map(|route| format!("route {route}")));
    }
    let tables = on(segment, "n1", "nft", "list tables").await?;
    for table in tables.lines().filter(|table| table.contains("gateway")) {
        // A table is replaced by one with the other letter.
        lines.push(table.replace(".a-", ".<a or b>-").replace(".b-", ".<a or b>-"));
        // Open connections keep their mark through an upgrade.
        let rules = on(segment, "n1", "nft", &format!("list {table}")).await?;
        let marks = rules.lines().filter_map(|rule| rule.get(rule.find("ct mark set")?..));
        lines.extend(marks.map(str::to_owned));
    }
    let addresses = on(segment, "n1", "ip", "-4 -brief address show to-client scope host").await?;
    lines.extend(addresses.split_whitespace().skip(2).map(|own| format!("address {own}")));
    lines.push(on(segment, "n1", "sysctl", "net.ipv4.conf.to-client.rp_filter").await?);
    let squeeze = |line: &String| Vec::from_iter(line.split_whitespace()).join(" ");
    Ok(lines.iter().map(squeeze).collect())
}

#[tokio::test]
async fn gateway_routing_and_peer_password_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.connect("n1", "client").await?;
    on(&segment, "n1", "sysctl", "-qw net.ipv4.conf.to-client.rp_filter=1").await?;
    let secret = ScratchFolder::new()?;
    // As an editor or `echo` leaves it.
    std::fs::write(secret.join("tor"), "s3cret\n")?;
    segment.link_into_etc(&secret, "/etc/kube-vip-bgp")?;
    let mut node = neighbor(PeerName::Address(ipv4(11)), AsNumber(65_002), AsNumber(65_001));
    node.options.password = Some("s3cret".to_owned().into());
    let router = Router::start(Program::Bird, |name| segment.on("router", name), &[node]).await?;
    let pools = json!({
        "pool-dmz": "addresses: 203.0.113.96/28, 2001:db8:2::100/124\n\
                     interface: to-client\n\
                     gateway: 203.0.113.1/24, 2001:db8:2::1/64",
        "pool-lan": "{addresses: 198.51.100.96/28, gateway: 198.51.100.1/24}",
        "pool-public": "{addresses: 192.0.2.0/28, announce: bgp, peers: [tor], communities: [65000:7], aggregation: 28}",
        "peer-tor": "{address: 198.18.0.1, as: 65002, local-as: 65001, password-file: tor, med: 20, prepend: 2}",
    });
    segment.api.set_pools(&pools).await?;
    let vips: [IpAddr; 2] = ["203.0.113.100".parse()?, "2001:db8:2::100".parse()?];
    let dmz = segment.expose("dmz", &vips, segment.nodes()).await?;
    segment.expose("public", &["192.0.2.7".parse()?], segment.nodes()).await?;
    segment.start_announcers(&[])?;
    dmz.addresses_within(LATER).await?;

    let mut facts = Facts::about("pool-networks");
    let routing = wait::answer("the routing for three gateways", SOON, || async {
        let lines = gateway_routing(&segment).await?;
        let count = |start: &str| lines.iter().filter(|line| line.starts_with(start)).count();
        ensure!([count("rule "), count("route "), count("table ")] == [6, 6, 3], "{lines:#?}");
        Ok(lines)
    });
    facts.extend(routing.await?);
    let path = wait::answer("the route at the router", LATER, || async {
        router.paths("192.0.2.0/28".parse()?).await?.pop().context("it has none")
    })
    .await?;
    facts.add(format!(
        "with the password in /etc/kube-vip-bgp/tor, 192.0.2.0/28 has the AS path {:?}, MED {:?} and communities {:?}",
        Vec::from_iter(path.as_path.iter().map(|number| number.0)),
        path.med,
        Vec::from_iter(path.communities.iter().map(ToString::to_string)),
    ));
    facts.settle()
}
